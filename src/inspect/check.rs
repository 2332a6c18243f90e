//! Checks everything below a store's directory, without changing anything.
//!
//! In come the readers of [`crate::store::offline`]; out comes a [`Report`] with the findings, each with file,
//! position, what was expected and what is there. Damage is what a start would not repair by itself, or only by
//! dropping something; a note is what a person may want to know. One walk along the log compares every message with its
//! entry in its queue; then every queue and index file is read, and the messages of unmatched entries are looked up.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::broker::name::SCHEDULE_TOPIC;
use crate::collect::CollectTree as _;
use crate::store::lmq::SavedLmqs;
use crate::store::offline::{
    CheckpointFields, DeletedTopics, DirFile, Listing, LogPiece, LogReader, QueueReader, QueueTable,
    entry_of, index_hashes_of, list,
};
use crate::store::{Error, QueueEntry, StoreOptions};
use crate::wire::message::MessageRecord;

mod config;
mod index;
mod report;

pub(crate) use report::{BadRange, Figures, Finding, Report, Severity};

/// Findings of one kind in one queue or index file that are reported singly; further ones are only counted.
const DETAILS_MAX: u64 = 3;
/// How much earlier than the checkpoint's time a recovery begins, milliseconds.
const CHECKPOINT_MARGIN_MS: i64 = 3_000;

/// How the messages of one queue match its entries.
#[derive(Debug, Default)]
struct Tally {
    messages: u64,
    /// Messages whose entry is right.
    matched: u64,
    /// Messages whose queue does not exist.
    absent: u64,
    /// Physical offset of the first of those.
    first_absent: Option<i64>,
    /// Messages without an entry.
    missing: u64,
    /// Physical offset and queue offset of the first message without an entry.
    first_missing: Option<(i64, i64)>,
    /// Messages whose place a later message has taken, because the topic was deleted and created again.
    superseded: u64,
    /// Messages whose entry is wrong.
    wrong: u64,
    /// Queue offset and physical offset of the last message.
    last: Option<(i64, i64)>,
    /// Where in the log the queue's offsets begin anew, because its topic was deleted and created again.
    restarted_at: Option<i64>,
}

struct Check<'a> {
    listener: super::Listener<'a>,
    options: &'a StoreOptions,
    report: Report,
    queues: QueueTable,
    lmqs: SavedLmqs,
    tallies: BTreeMap<(String, i32), Tally>,
    /// Deleted topics, whose older messages are skipped, and how many were skipped of each.
    deleted: DeletedTopics,
    of_deleted: BTreeMap<String, u64>,
    /// Whether the log has a removed message of a queue that may have kept its entries.
    has_hidden_entries: bool,
    /// Topics in topics.json; `None` when there is no such file that can be read.
    topics: Option<BTreeSet<String>>,
    checkpoint: Option<CheckpointFields>,
    unclean: bool,
    /// In a Raft member's store: where the last record begins that it is known to have dispatched.
    member_dispatched: Option<i64>,
    /// Messages at the end of a Raft member's log that it has not dispatched.
    uncommitted: u64,
    log: Vec<DirFile>,
    last_keyed: Option<i64>,
    log_min: i64,
    log_end: i64,
}

/// Checks a whole store. Fails only on errors of the operating system.
pub(crate) fn check(options: &StoreOptions, listener: super::Listener<'_>) -> Result<Report, Error> {
    let report = Report {
        root: options.root.clone(),
        log_file_bytes: options.commit_log_file_bytes,
        clean: true,
        damages: 0,
        findings: Vec::new(),
        more_findings: 0,
        figures: Figures::default(),
        bad_ranges: Vec::new(),
    };
    let mut check = Check {
        listener,
        options,
        report,
        queues: QueueTable::load(&options.consume_queue_dir)?,
        lmqs: SavedLmqs::load(options)?,
        tallies: BTreeMap::new(),
        deleted: DeletedTopics::load(options),
        of_deleted: BTreeMap::new(),
        has_hidden_entries: false,
        topics: None,
        checkpoint: CheckpointFields::load(&options.checkpoint_file)?,
        unclean: options.abort_file.exists(),
        member_dispatched: None,
        uncommitted: 0,
        log: Vec::new(),
        last_keyed: None,
        log_min: 0,
        log_end: 0,
    };
    if check.unclean {
        let what = "the server did not shut down cleanly; the next start will recover the store";
        check.report.note(&options.abort_file, what);
    }
    if super::has_unfinished_restore(options) {
        check.report.note(&options.restore_journal(), super::UNFINISHED_RESTORE);
    }
    if options.root.join(crate::raft::DIRECTORY).is_dir() {
        check.member_dispatched = check.last_dispatched()?;
    }
    check.config()?;
    check.log()?;
    check.checkpoint_file();
    check.queues()?;
    check.lmqs()?;
    check.index()?;
    check.offsets()?;
    check.timers()?;
    let figures = &mut check.report.figures;
    figures.topics = check.tallies.keys().map(|(topic, _)| topic).collect_tree::<BTreeSet<_>>().len();
    Ok(check.report)
}

impl Check<'_> {
    fn log(&mut self) -> Result<(), Error> {
        let dir = &self.options.commit_log_dir;
        let listing = list(dir)?;
        let key = "mappedFileSizeCommitLog";
        self.files(&listing, self.options.commit_log_file_bytes, key);
        if let Some(first) = listing.files.first()
            && self.options.commit_log_file_bytes != StoreOptions::default().commit_log_file_bytes
        {
            let bytes = self.options.commit_log_file_bytes;
            self.report.note(&first.path, format!("a broker needs {key}={bytes} to open this commit log"));
        }
        self.report.figures.log_files = listing.files.len();
        self.log.clone_from(&listing.files);
        let Some(first) = listing.files.first() else {
            if !self.queues.queues.is_empty() {
                self.report.damage(
                    dir,
                    None,
                    "consume queues exist without a commit log; the next start will delete them",
                );
            }
            return Ok(());
        };
        self.log_min = first.offset;
        self.report.figures.log_begins = first.offset;
        let mut reader = LogReader::new(listing.files.clone(), true);
        let mut looking = LogReader::new(listing.files, false);
        let mut at = self.log_min;
        let mut end = at;
        let mut before_ms = 0;
        // Damage since the last message. It is the end of the log, unless another message follows.
        let mut pending: Vec<(BadRange, String, String, String)> = Vec::new();
        let all_bytes = reader.written_bytes();
        loop {
            (self.listener)("checking messages", at.abs_diff(self.log_min), all_bytes);
            let file = reader.file_of(at).cloned();
            let Some(file) = file else {
                let next = reader.files().iter().map(|file| file.offset).find(|&offset| offset > at);
                let Some(next) = next else { break };
                at = next;
                continue;
            };
            match reader.piece(at)? {
                None => break,
                Some(LogPiece::Message(record)) => {
                    let size = i64::from(record.total_size);
                    before_ms = record.store_timestamp;
                    for (range, what, expected, found) in pending.drain(..) {
                        bad_range(&mut self.report, &looking, range, &what, expected, found);
                    }
                    self.message(&record, &file)?;
                    at += size;
                    end = at;
                }
                Some(LogPiece::Blank { end: next }) => {
                    at = next;
                    end = end.max(at);
                }
                Some(LogPiece::Zeros { end: next }) => {
                    if !looking.has_data_behind(next)? {
                        break;
                    }
                    let range = BadRange { from: at, to: next, before_ms };
                    let found = format!("{} bytes of zeros, followed by more data", next - at);
                    pending.push((
                        range,
                        "a gap in the commit log".to_owned(),
                        "a message".to_owned(),
                        found,
                    ));
                    at = next;
                }
                Some(LogPiece::Damaged { end: next, damage }) => {
                    let whole = at == file.offset && next == file.end();
                    let what = if whole { "not a commit log file" } else { "incomplete or corrupt message" };
                    pending.push((
                        BadRange { from: at, to: next, before_ms },
                        what.to_owned(),
                        damage.expected,
                        damage.found,
                    ));
                    at = next;
                }
            }
        }
        if self.uncommitted > 0 {
            let what = format!(
                "{} messages at the end are not in a consume queue yet; the Raft group will commit or drop them",
                self.uncommitted
            );
            self.report.note(dir, what);
        }
        self.log_end = end;
        self.report.figures.log_ends = end;
        for (range, what, expected, found) in pending {
            if self.unclean && range.from == end {
                let file = looking.file_of(range.from).map_or(dir.clone(), |file| file.path.clone());
                let what =
                    format!("incomplete message at physical offset {end}; the next start will truncate it");
                self.report.note(&file, what);
            } else {
                bad_range(&mut self.report, &looking, range, &what, expected, found);
            }
        }
        Ok(())
    }

    /// Compares names and lengths of the files of a log or queue with the length that they should have.
    fn files(&mut self, listing: &Listing, expected: u64, key: &str) {
        for foreign_file in &listing.foreign_files {
            if !foreign_file.is_dir() {
                let what = "unexpected file, not named after a 20-digit offset; the server will not start until it is moved away";
                self.report.damage(foreign_file, None, what);
            }
        }
        let files = &listing.files;
        for (number, file) in files.iter().enumerate() {
            if file.bytes == 0 && number + 1 == files.len() {
                self.report.note(&file.path, "empty file left by a crash; the next start will delete it");
            } else if file.bytes != expected {
                let what =
                    if file.bytes < expected { "the file is truncated" } else { "the file is too long" };
                let found = format!("{} bytes", file.bytes);
                self.report.differs(&file.path, None, what, format!("{expected} bytes ({key})"), found);
            }
            let should = files[0].offset.saturating_add_unsigned(number as u64 * expected);
            let before =
                number.checked_sub(1).map(|before| files[before].offset.saturating_add_unsigned(expected));
            if before.is_some_and(|before| before != file.offset) {
                let expected = format!("{:020}", before.unwrap_or(should));
                let found = file.path.file_name().unwrap_or_default().to_string_lossy().into_owned();
                self.report.differs(&file.path, None, "the previous file is missing", expected, found);
            }
        }
    }

    fn message(&mut self, record: &MessageRecord<'_>, file: &DirFile) -> Result<(), Error> {
        let at = record.physical_offset;
        let position = Some((at - file.offset) as u64);
        let figures = &mut self.report.figures;
        figures.messages += 1;
        let stamp = record.store_timestamp;
        figures.oldest_ms = Some(figures.oldest_ms.map_or(stamp, |oldest| oldest.min(stamp)));
        figures.newest_ms = Some(figures.newest_ms.map_or(stamp, |newest| newest.max(stamp)));
        if record.properties_str().is_err() {
            self.report.damage(&file.path, position, "the message's properties are not UTF-8");
        }
        self.lmqs.add(record);
        self.has_hidden_entries |= at < self.deleted.cleared()
            || self.deleted.emptied().get(record.topic).is_some_and(|end| at < *end);
        if self.deleted.covers(record.topic, at) {
            *self.of_deleted.entry(record.topic.to_owned()).or_default() += 1;
            return Ok(());
        }
        if self.awaits_commit(record)? {
            self.uncommitted += 1;
            return Ok(());
        }
        if !index_hashes_of(record).is_empty() {
            self.last_keyed = Some(at);
        }
        let Some(wanted) = entry_of(record, &self.options.message_delay_level_ms) else { return Ok(()) };
        if record.queue_id < 0
            || record.queue_offset < 0
            || record.topic.is_empty()
            || record.topic.contains('/')
        {
            let found = format!(
                "topic {:?}, queue {}, offset {}",
                record.topic, record.queue_id, record.queue_offset
            );
            self.report.differs(
                &file.path,
                position,
                "the message has an invalid topic, queue ID or offset",
                "a valid queue position",
                found,
            );
            return Ok(());
        }
        let key = (record.topic.to_owned(), record.queue_id);
        let tally = self.tallies.entry(key.clone()).or_default();
        tally.messages += 1;
        let index = record.queue_offset;
        if tally.last.is_some_and(|(last, _)| index <= last) {
            // The topic was created again, so entries that earlier messages lack are no damage.
            tally.superseded += tally.missing + tally.absent;
            (tally.missing, tally.absent, tally.first_missing, tally.first_absent) = (0, 0, None, None);
            tally.restarted_at = Some(at);
        }
        tally.last = Some((index, at));
        let Some(queue) = self.queues.queues.get_mut(&key) else {
            tally.absent += 1;
            tally.first_absent.get_or_insert(at);
            return Ok(());
        };
        let entry = queue.entry(index)?;
        let Some(entry) = entry.filter(|entry| !entry.is_unused() && !entry.is_blank()) else {
            tally.missing += 1;
            tally.first_missing.get_or_insert((at, index));
            return Ok(());
        };
        if entry == wanted || is_delayed(record, &entry, &wanted) {
            tally.matched += 1;
        } else if entry.physical_offset > wanted.physical_offset {
            tally.superseded += 1;
        } else {
            tally.wrong += 1;
            if tally.wrong <= DETAILS_MAX {
                let (path, position) = place(queue, index);
                let what = format!("entry {index} does not match its message");
                self.report.differs(&path, Some(position), &what, tell(&wanted), tell(&entry));
            }
        }
        Ok(())
    }

    /// Returns where the last dispatched record begins, by the checkpoint's hint or else by the queues; -1 if there is none.
    fn last_dispatched(&mut self) -> Result<Option<i64>, Error> {
        let hint = self.checkpoint.map(|checkpoint| checkpoint.confirm_phy_offset);
        if hint != Some(0) {
            return Ok(hint);
        }
        let mut last = -1;
        for queue in self.queues.queues.values_mut() {
            let mut from = queue.first();
            while let Some((index, entry)) = queue.next_entry(from)? {
                (from, last) = (index + 1, last.max(entry.physical_offset.0));
            }
            queue.forget();
        }
        Ok(Some(last))
    }

    /// Says whether a Raft member has stored this message, but stopped before it dispatched it.
    fn awaits_commit(&mut self, record: &MessageRecord<'_>) -> Result<bool, Error> {
        if self.member_dispatched.is_none_or(|last| record.physical_offset <= last) {
            return Ok(false);
        }
        Ok(match self.queues.queues.get_mut(&(record.topic.to_owned(), record.queue_id)) {
            _ if record.queue_offset < 0 => false,
            Some(queue) => queue.entry(record.queue_offset)?.is_none_or(|entry| entry.is_unused()),
            None => true,
        })
    }

    fn checkpoint_file(&mut self) {
        let path = &self.options.checkpoint_file;
        let Some(checkpoint) = self.checkpoint else {
            if self.report.figures.messages > 0 {
                self.report
                    .note(path, "the checkpoint is missing; the next start will check the whole store");
            }
            return;
        };
        if checkpoint.bytes < 40 {
            let found = format!("{} bytes", checkpoint.bytes);
            self.report.differs(path, None, "the checkpoint is truncated", "4096 bytes", found);
        }
        let confirmed = checkpoint.confirm_phy_offset;
        if confirmed < 0 || (confirmed > 0 && confirmed >= self.log_end) {
            let expected = format!("an offset before the end of the commit log at {}", self.log_end);
            let what = "the checkpoint refers to messages that are not in the commit log";
            self.report.differs(path, Some(32), what, expected, confirmed.to_string());
        }
        if [checkpoint.physic_msg_timestamp, checkpoint.logics_msg_timestamp, checkpoint.index_msg_timestamp]
            .iter()
            .any(|&stamp| stamp < 0)
        {
            self.report.damage(path, Some(0), "a timestamp is negative");
        }
    }

    fn queues(&mut self) -> Result<(), Error> {
        let mut table = std::mem::take(&mut self.queues);
        for foreign_file in &table.foreign_files {
            self.report.note(foreign_file, "not a consume queue; skipped");
        }
        self.report.figures.queues = table.queues.len();
        let mut looking = LogReader::new(self.log.clone(), false);
        for (key, queue) in &mut table.queues {
            let listing = std::mem::take(&mut queue.listing);
            self.files(&listing, self.options.consume_queue_file_bytes, "mappedFileSizeConsumeQueue");
            queue.listing = listing;
            let matched = self.tallies.get(key).map_or(0, |tally| tally.matched);
            let (entries, live) = self.entries(queue)?;
            self.report.figures.queue_entries += entries;
            if live != matched {
                self.lost_entries(queue, &mut looking)?;
            }
            queue.forget();
        }
        for (topic, count) in &self.of_deleted {
            let dir = self.options.consume_queue_dir.join(topic);
            let text = format!(
                "the commit log has {count} messages of topic \"{topic}\" from before the topic was deleted"
            );
            self.report.note(&dir, text);
        }
        if self.has_hidden_entries {
            self.report.note(
                &self.options.root.join("topics.deleted"),
                "Apache RocketMQ ignores this file, so it may serve messages that a reset or restore, or the emptying of their \
                 topic, has removed; `store export` leaves them out, but also delayed and half messages",
            );
        }
        let mut restarted: BTreeMap<&str, i64> = BTreeMap::new();
        for ((topic, _), tally) in &self.tallies {
            if let Some(at) = tally.restarted_at {
                let first = restarted.entry(topic).or_insert(at);
                *first = at.min(*first);
            }
        }
        let will_rebuild = crate::store::offline::is_rebuilding(&self.options.abort_file);
        for ((topic, queue_id), tally) in &self.tallies {
            let name = format!("topic \"{topic}\" queue {queue_id}");
            let dir = self.options.consume_queue_dir.join(topic).join(queue_id.to_string());
            if tally.absent > 0 {
                let text = format!("{} messages of {name}", tally.absent);
                match &self.topics {
                    _ if will_rebuild && tally.last.is_some_and(|(_, at)| self.is_dispatched_again(at))
                        || tally.first_absent.is_some_and(|at| self.may_await_dispatch(at)) =>
                    {
                        self.report.note(
                            &dir,
                            format!("{text} have no consume queue; the next start will rebuild it"),
                        );
                    }
                    Some(topics) if !topics.contains(topic) => {
                        self.report
                            .note(&dir, format!("{text} are in the commit log, but the topic was deleted"));
                    }
                    _ if tally.last.is_some_and(|(_, at)| {
                        restarted.get(topic.as_str()).is_some_and(|&new| at < new)
                    }) =>
                    {
                        self.report.note(
                            &dir,
                            format!("{text} are from before the topic was deleted and recreated"),
                        );
                    }
                    _ => self.report.damage(
                        &dir,
                        None,
                        format!("the consume queue is missing, so {text} cannot be read"),
                    ),
                }
            }
            if tally.superseded > 0 && tally.restarted_at.is_some() {
                let text = format!("{} messages of {name}", tally.superseded);
                self.report.note(&dir, format!("{text} are from before the topic was deleted and recreated"));
            }
            if let Some((physical, index)) = tally.first_missing {
                let text = format!(
                    "{} messages of {name} have no consume queue entry; the first is offset {index} at \
                     physical offset {physical}",
                    tally.missing
                );
                if self.unclean && self.is_dispatched_again(physical) {
                    self.report.note(&dir, format!("{text}; the next start will rebuild the entries"));
                } else {
                    self.report.damage(&dir, None, text);
                }
            }
            if tally.wrong > DETAILS_MAX {
                let text = format!("{} entries of {name} do not match their messages", tally.wrong);
                self.report.damage(&dir, None, text);
            }
        }
        self.queues = table;
        Ok(())
    }

    fn lmqs(&mut self) -> Result<(), Error> {
        if let Some(path) = &self.lmqs.unreadable {
            self.report.note(path, "the table of LMQs is damaged; the next start will rebuild it");
        }
        let checked = self.lmqs.check(self.log_min)?;
        self.report.figures.queues += checked.lmqs;
        self.report.figures.queue_entries += checked.entries;
        if let Some(first) = checked.damaged.first() {
            let what = format!(
                "the entries of {} of {} LMQs do not match the commit log; the first is {first:?}",
                checked.damaged.len(),
                checked.lmqs
            );
            self.report.damage(&checked.dir, None, what);
        }
        Ok(())
    }

    /// Says whether a crash may have come between storing a message and creating its queue.
    fn may_await_dispatch(&self, physical: i64) -> bool {
        let last_dispatched = self.checkpoint.map(|it| it.confirm_phy_offset).filter(|&at| at > 0);
        self.unclean
            && last_dispatched.is_none_or(|last| physical > last)
            && self.is_dispatched_again(physical)
    }

    /// Says whether a start after a crash would dispatch a message again.
    fn is_dispatched_again(&self, physical: i64) -> bool {
        let Some(checkpoint) = self.checkpoint else { return true };
        if checkpoint.confirm_phy_offset > 0 && physical > checkpoint.confirm_phy_offset {
            return true;
        }
        let stamp = checkpoint.physic_msg_timestamp.min(checkpoint.logics_msg_timestamp);
        let mut reader = LogReader::new(self.log.clone(), false);
        matches!(reader.piece(physical), Ok(Some(LogPiece::Message(record)))
            if record.store_timestamp >= stamp - CHECKPOINT_MARGIN_MS)
    }

    /// Reads a queue from its first place to its last entry; returns how many entries it has, and how many of them
    /// point to messages that should still be in the log.
    fn entries(&mut self, queue: &mut QueueReader) -> Result<(u64, u64), Error> {
        let (mut entries, mut live, mut last) = (0, 0, i64::MIN);
        let mut index = queue.first();
        let mut disorder = 0;
        while index < queue.end() {
            // A place in a missing file; `files` reports that file.
            let Some(entry) = queue.entry(index)? else {
                index += 1;
                continue;
            };
            if entry.is_unused() {
                let Some(next) = queue.next_used(index)? else { break };
                let (path, position) = place(queue, index);
                let what = format!("{} entries starting at entry {index} are all zeros", next - index);
                self.report.damage(&path, Some(position), what);
                index = next;
                continue;
            }
            entries += 1;
            if !entry.is_blank() {
                let physical = entry.physical_offset.0;
                if physical <= last || entry.size <= 0 {
                    disorder += 1;
                    if disorder <= DETAILS_MAX {
                        let (path, position) = place(queue, index);
                        let expected = format!("a physical offset after {last} and a valid size");
                        let what = format!("entry {index} is out of order");
                        self.report.differs(&path, Some(position), &what, expected, tell(&entry));
                    }
                }
                // `lost_entries` reports one past the log; those that follow it may be right.
                if physical < self.log_end {
                    last = last.max(physical);
                }
                live += u64::from(physical >= self.log_min);
            }
            index += 1;
        }
        Ok((entries, live))
    }

    /// Reports the entries of a queue that point to no message of it.
    fn lost_entries(&mut self, queue: &mut QueueReader, looking: &mut LogReader) -> Result<(), Error> {
        let (mut lost, mut beyond, mut from) = (0, 0, queue.first());
        let last_message =
            self.tallies.get(&(queue.topic.clone(), queue.queue_id)).and_then(|tally| tally.last);
        while let Some((index, entry)) = queue.next_entry(from)? {
            from = index + 1;
            let physical = entry.physical_offset.0;
            if !entry.is_blank() && physical >= self.log_min {
                let message = looking.message(physical, usize::try_from(entry.size).unwrap_or(usize::MAX))?;
                let fits = message.is_some_and(|message| {
                    message.topic == queue.topic
                        && message.queue_id == queue.queue_id
                        && message.queue_offset == index
                });
                let is_message_gone = last_message.is_none_or(|(last, _)| index > last);
                if !fits && self.unclean && physical >= self.log_end && is_message_gone {
                    beyond += 1;
                } else if !fits {
                    lost += 1;
                    if lost <= DETAILS_MAX {
                        let found = message.map_or_else(
                            || "no such message".to_owned(),
                            |message| {
                                let (topic, queue_id) = (message.topic, message.queue_id);
                                format!(
                                    "a message of topic \"{topic}\" queue {queue_id} offset {}",
                                    message.queue_offset
                                )
                            },
                        );
                        let expected = format!("a message of this queue with offset {index}");
                        let what = format!("entry {index} points to {physical} with {} bytes", entry.size);
                        let (path, position) = place(queue, index);
                        self.report.differs(&path, Some(position), &what, expected, found);
                    }
                }
            }
        }
        let dir = self.options.consume_queue_dir.join(&queue.topic).join(queue.queue_id.to_string());
        if lost > DETAILS_MAX {
            self.report.damage(&dir, None, format!("{lost} entries do not point to a message of this queue"));
        }
        if beyond > 0 {
            let what = format!(
                "{beyond} entries point past the end of the commit log; the next start will drop them"
            );
            self.report.note(&dir, what);
        }
        Ok(())
    }
}

fn bad_range(
    report: &mut Report,
    log: &LogReader,
    range: BadRange,
    what: &str,
    expected: String,
    found: String,
) {
    if let Some(file) = log.file_of(range.from) {
        let position = (range.from - file.offset) as u64;
        let what = format!(
            "{what}; {} bytes starting at physical offset {} are unusable",
            range.to - range.from,
            range.from
        );
        report.differs(&file.path, Some(position), &what, expected, found);
    }
    report.bad_ranges.push(range);
}

/// Says whether an entry differs from the expected one only in its time of delivery. That follows the broker's own
/// delay levels, which may not be known here.
fn is_delayed(record: &MessageRecord<'_>, entry: &QueueEntry, wanted: &QueueEntry) -> bool {
    record.topic == SCHEDULE_TOPIC
        && entry.physical_offset == wanted.physical_offset
        && entry.size == wanted.size
        && entry.tags_code >= record.store_timestamp
}

fn tell(entry: &QueueEntry) -> String {
    format!("physical offset {}, {} bytes, tag code {}", entry.physical_offset.0, entry.size, entry.tags_code)
}

fn place(queue: &QueueReader, index: i64) -> (PathBuf, u64) {
    queue.place(index).map_or_else(Default::default, |(file, at)| (file.path.clone(), at))
}

#[cfg(test)]
pub(crate) mod tests;
