//! Opens a store: finds the end of the log and what is missing from queues and index; mirrors
//! `DefaultMessageStore.load` and `recover`, `CommitLog.recoverNormally` and `recoverAbnormally`.
//!
//! There are three ways, from quick to thorough:
//! 1. **By the checkpoint's hint.** After a clean stop, and after a kill of the process (the abort file names the
//!    present boot of the system, so the page cache lost nothing), the log is checked from the last record that is
//!    known to be dispatched. What follows is dispatched again, which changes nothing where that was done before.
//!    Queues are loaded only when they are used, so the time does not depend on the number of messages. After a clean
//!    stop the names of their files are compared with those at that stop (see `queue_inventory`).
//! 2. **Clean, but without a good hint, or after another broker**: all queues are loaded. The log is checked
//!    from the last file that one of them reaches, and dispatched from the end of the last message that is in a queue.
//! 3. **After a power cut**, and after another broker was killed: only what the checkpoint guarantees is trusted. The
//!    log is checked from the last file that it guarantees; queues and index lose every entry of a message from there
//!    on, whatever it looks like, and get it again by dispatch. The same is done after a failed flush, because the
//!    system may take for written what is not; then the log is also written over itself.
//!
//! In each case the messages behind the end of the index are looked at. If one should be in the index, index files were
//! damaged or are gone, and dispatch begins where the index ends.
//!
//! Messages of deleted topics are skipped (see `deleted`). The log ends at the first record that is not whole. A record
//! is whole when its lengths, its place and its checksum are right. After a power cut, records behind the offset up to
//! which the checkpoint guarantees whole records must also not look torn (see `commit_log::looks_torn`).
//!
//! If there is data behind the end, the log is cut there: the data is cleared, so that no stale record can follow a new
//! one, and every queue and the index lose their entries for it, so that new messages can take their places. After a
//! kill or a power cut the keeper thread flushes the whole volume before the checkpoint guarantees anything again,
//! because it is unknown whether what the former process left in memory, and what recovery changed, is on the disk.

use std::collections::{BTreeSet, HashSet};
use std::fs::File;
use std::io::{Read as _, Write};
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};
use std::sync::{Arc, Mutex};

use arc_swap::{ArcSwap, ArcSwapOption};

use super::abort_file::LastExit;
use super::checkpoint::{Checkpoint, Field};
use super::commit_log::{CommitLog, Found, inspect, looks_torn};
use super::deleted::DeletedTopics;
use super::disk::{
    FileSystem, NamedFile, file_name, has_data_from, list_dirs, list_offsets, list_topics, open_or_make,
};
use super::dispatch::{Dispatched, Dispatcher, Targets};
use super::flush::{Flushed, Threads};
use super::index_file::Index;
use super::lmq;
use super::mapped_file::Appender;
use super::mapped_queue::MappedQueue;
use super::opening::Opening;
use super::progress::{self, RecoveryListener, RecoveryProgress};
use super::put_gate::PutGate;
use super::queue_inventory::{self, QueueName};
use super::queues::Queues;
use super::quorum::{FindBounds, LogBounds, Quorum};
use super::receipt::Confirmed;
use super::replica::WrittenSignal;
use super::temporary::Directory;
use super::{Error, FlushDiskType, MessageStore, ReadCounters, RunningFlags, StoreOptions};
use crate::clock::Clock;
use crate::faults::Faults;
use crate::os::{self, FileLock};
use crate::wire::message::MessageRecord;

/// Assumed when the system does not say how much memory it has.
const USUAL_MEMORY_BYTES: u64 = 4 << 30;
/// Bytes of the log behind the end of the index in which a missing message is looked for. Few messages have no key.
const INDEX_LOOK_BYTES: i64 = 64 << 20;

/// What lies in the store's directories.
struct OnDisk {
    disk: Arc<dyn FileSystem>,
    files: MappedQueue,
    /// Of the log's files; nothing is published yet.
    appenders: Vec<Appender>,
    queues: Queues,
    index: Index,
    checkpoint: Checkpoint,
    deleted: DeletedTopics,
    last_exit: LastExit,
    /// Queues whose files have disappeared since the last clean stop.
    missing: BTreeSet<QueueName>,
    /// The LMQs that have a directory in Apache's format.
    lmq_dirs: HashSet<String>,
    /// Whether another broker may have used the store last.
    after_apache: bool,
    log_min: i64,
}

/// Where a recovery begins.
#[derive(Clone, Copy, Debug)]
struct Beginning {
    /// The log is checked from here on.
    from: i64,
    /// Queues and index have all messages before here.
    reached: i64,
    /// Whether the hint is used, so that queues are not loaded.
    by_hint: bool,
}

/// The result of checking the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Walked {
    /// The end of the last good record.
    end: i64,
    /// Where the last good record begins, -1 when there was none.
    last: i64,
    /// Store timestamp of the last good record, 0 when there was none.
    timestamp: i64,
}

/// Opens and recovers a store, except for the last step; with `bounds` that of a member of a Raft group.
pub(crate) fn open(
    disk: Arc<dyn FileSystem>,
    options: StoreOptions,
    clock: Clock,
    faults: Faults,
    listener: RecoveryListener<'_>,
    bounds: Option<FindBounds<'_>>,
) -> Result<Opening, Error> {
    let options = options.checked()?;
    let lock = lock(&options.root.join("lock"))?;
    let temporary = Directory::of_store(&options).or_else(|| Directory::for_tests(&options));
    // That mark is recovered from like a power cut, but does not say whether there was one.
    let is_exit_unknown = super::abort_file::is_rebuilding(&options.abort_file);
    let mut found = OnDisk::load(Arc::clone(&disk), &options)?;
    let beginning = found.beginning(&options)?;
    let Beginning { from, reached, by_hint } = beginning;
    // How much of the last file is used is not known yet.
    let ends = found.appenders.last().map_or(from, |last| last.file().offset() + last.file().len() as i64);
    let progress = RecoveryProgress::new(&clock, listener, &progress::CHECKING, from, ends);
    let mut walked = found.walk(from, options.check_crc_on_recover, progress);
    let last_walked = (walked.end, walked.timestamp);
    let bounds = bounds.map(|of| of(walked.end));
    if let Some(LogBounds { end, .. }) = bounds {
        found.check_member_end(&options, end, reached, walked.end)?;
        walked.end = end;
    }
    let from = from.min(walked.end);
    let uncleared = found.first_uncleared(walked.end);
    let appender = found.cut(beginning, walked.end)?;
    let OnDisk { files, mut queues, index, checkpoint, deleted, last_exit, missing, log_min, .. } = found;

    let log = CommitLog::new(files, appender, walked.end, walked.timestamp);
    if last_exit == LastExit::FlushFailed {
        tracing::warn!(
            from,
            to = walked.end,
            "a flush failed in the previous run; rewriting that part of the commit log"
        );
        log.rewrite(&*disk, from, walked.end)?;
    }
    let flushed = flush(&*disk, &options, &log, &checkpoint, last_exit, from)?;
    let dispatched = reached.min(walked.end);
    if !missing.is_empty() {
        let range = uncleared.min(dispatched)..dispatched;
        let progress = RecoveryProgress::new(&clock, listener, &progress::REBUILDING, range.start, range.end);
        queue_inventory::rebuild(&options, &log, &queues, &missing, &deleted, range, progress)?;
    }
    let what = &*progress::DISPATCHING;
    if dispatched < from && last_exit == LastExit::Clean {
        // A power cut could tear what is entered now, and a start after a clean stop would not look for that.
        super::abort_file::mark_rebuilding(&*disk, &options.abort_file)?;
    }
    let lmq_dirs = (found.lmq_dirs, found.after_apache && checkpoint.lmq().is_some());
    let lmqs = lmq::Recovery::begin(&disk, &options, &checkpoint, (log_min, walked.end), lmq_dirs)?;
    lmqs.index.log_begins_at(log_min, log_min.max(deleted.cleared()))?;
    let until = bounds.map_or(walked.end, |bounds| bounds.committed.max(dispatched).max(from));
    let targets = Targets {
        log: &log,
        queues: Some(&queues),
        lmqs: &lmqs.index,
        checkpoint: &checkpoint,
        index: options.message_index_enable.then_some(&index),
        likely: None,
        delay_level_ms: &options.message_delay_level_ms,
        now_ms: log.last_timestamp(),
        announce: false,
        deleted: Some(&deleted),
        index_filled: &|end_timestamp| checkpoint.set(Field::Index, end_timestamp),
    };
    let replay_from = lmqs.replay_from.max(uncleared);
    if replay_from < dispatched {
        let progress = RecoveryProgress::new(&clock, listener, what, replay_from, dispatched);
        redispatch(&Targets { queues: None, index: None, ..targets }, replay_from..dispatched, progress)?;
    }
    let progress = RecoveryProgress::new(&clock, listener, what, dispatched, log.written());
    let mut dispatcher = redispatch(&targets, dispatched..until, progress)?;
    match last_walked {
        (end, timestamp) if end == dispatched && timestamp != 0 => dispatcher.previous_ms = timestamp,
        // A hint's record was compared with the one before it. Otherwise that is unknown; a needless setback does no harm.
        _ if !by_hint && dispatched > log_min => checkpoint.note_setback(dispatched),
        _ => {}
    }
    let (lmqs, must_save_lmqs) = lmqs.finish(queues.space(), &deleted, clock.now_ms());
    // What is dispatched later may be of a deleted topic.
    dispatcher.deleted_until = walked.end;
    deleted.emptied().iter().try_for_each(|(topic, end)| queues.begin_behind(topic, *end))?;
    if dispatched < from {
        // The checkpoint guarantees these entries already.
        index.flush()?;
    }
    if found.after_apache && (0..dispatcher.at).contains(&walked.last) {
        // Replaces the old hint even if no message comes, so that the next start does not use it either.
        dispatcher.last_record = dispatcher.last_record.max(walked.last);
    }
    tracing::info!(
        last_exit = %if is_exit_unknown { "Unclean".to_owned() } else { format!("{last_exit:?}") },
        used_hint = by_hint,
        min_offset = log_min,
        checked_from = from,
        max_offset = walked.end,
        dispatched = dispatcher.dispatched,
        "store recovered"
    );
    if temporary.is_some() {
        queues.keep_new_ones_in_memory();
    }
    // An earlier run may have had the index turned off.
    index.may_lack_before(if options.message_index_enable { log.written() } else { i64::MAX });
    // The store's counters leave out what recovery did.
    (dispatcher.dispatched, dispatcher.failures) = (0, 0);
    let store = Arc::new(MessageStore {
        written: WrittenSignal::default(),
        confirmed: Confirmed::new(options.slaves_wanted),
        quorum: bounds.map(|_| Quorum::new(until)),
        sync_flush: AtomicBool::new(options.flush_disk_type == FlushDiskType::Sync),
        sync_flush_from: AtomicI64::new(0),
        options: ArcSwap::from_pointee(options),
        clock,
        faults,
        disk,
        temporary,
        log,
        queues,
        lmqs,
        index,
        checkpoint,
        dispatched: Dispatched::new(&dispatcher),
        cleared: AtomicI64::new(deleted.cleared()),
        deleted: Mutex::new(deleted),
        dispatcher: Mutex::new(dispatcher),
        listener: ArcSwapOption::empty(),
        flushed: Flushed::new(flushed, last_exit != LastExit::Clean),
        threads: Threads::default(),
        running_flags: RunningFlags::default(),
        gate: PutGate::default(),
        log_hold: Mutex::default(),
        pin: super::pinned::Pin::default(),
        deleting: Mutex::default(),
        keeping: Mutex::default(),
        checkpointing: Mutex::default(),
        put_failures: AtomicU64::new(0),
        reads: ReadCounters::default(),
        memory_bytes: memory_bytes(),
        link: std::sync::OnceLock::new(),
        _lock: lock,
    });
    if must_save_lmqs && let Err(error) = store.save_lmqs() {
        store.poison(&error);
        tracing::warn!(%error, "cannot save the index of the LMQs");
    }
    Ok(Opening(store))
}

impl OnDisk {
    /// Opens every file except those of the queues. If the log is gone, deletes queues and index.
    fn load(disk: Arc<dyn FileSystem>, options: &StoreOptions) -> Result<Self, Error> {
        let key = "mappedFileSizeCommitLog";
        let (files, appenders) = MappedQueue::load(
            &options.commit_log_dir,
            options.commit_log_file_bytes,
            key,
            Arc::clone(&disk),
        )?;
        let queue_dir = options.consume_queue_dir.clone();
        let queues = Queues::new(queue_dir, options.consume_queue_file_bytes, Arc::clone(&disk));
        check_queue_file(options)?;
        let (slots, entries) = (options.max_hash_slot_num, options.max_index_num);
        let index = Index::load(options.index_dir.clone(), slots, entries, Arc::clone(&disk))?;
        let checkpoint = Checkpoint::open(&options.checkpoint_file, &*disk)?;
        let last_exit = LastExit::read(&options.abort_file);
        let log_min = appenders.first().map_or(0, |first| first.file().offset());
        let mut topics = list_topics(&options.consume_queue_dir)?;
        let lmq_dirs = lmq::directories(&options.consume_queue_dir, &topics);
        topics.retain(|topic| !lmq_dirs.contains(topic));
        let has_inventory = last_exit == LastExit::Clean && queue_inventory::is_current(options, &checkpoint);
        if !has_inventory {
            queue_inventory::discard(&*disk, options)?;
        }
        let after_apache = match last_exit {
            LastExit::Clean => !has_inventory,
            other => other == LastExit::OtherBroker,
        };
        let missing = match last_exit {
            LastExit::Clean if !appenders.is_empty() => queue_inventory::missing(options, &checkpoint),
            _ => BTreeSet::new(),
        };
        if !missing.is_empty() {
            queue_inventory::clear(&*disk, options, &checkpoint, &missing)?;
        }
        let deleted = DeletedTopics::load(options);
        queues.note_topics(topics, log_min.max(deleted.cleared()));
        if appenders.is_empty() {
            if !queues.topics().is_empty() {
                tracing::warn!("the commit log is missing; deleting its consume queues");
            }
            queues.delete_all()?;
            index.delete_all()?;
        }
        Ok(Self {
            disk,
            files,
            appenders,
            queues,
            index,
            checkpoint,
            deleted,
            last_exit,
            missing,
            lmq_dirs,
            after_apache,
            log_min,
        })
    }

    /// Refuses the `end` that Raft's files give a member's log if it is outside the log, or would cut off what the queues
    /// have `reached` although the last exit lost nothing.
    fn check_member_end(
        &self,
        options: &StoreOptions,
        end: i64,
        reached: i64,
        log_end: i64,
    ) -> Result<(), Error> {
        if end > log_end || end < self.log_min || end < reached && self.last_exit.lost_nothing() {
            let what = format!(
                "the files in raft/ say that the commit log ends at this byte, but it covers {} to \
                 {log_end}; move this member's data directory away, and the member will resync from its \
                 group",
                self.log_min
            );
            return Err(Error::Corrupt { path: options.commit_log_dir.clone(), position: end as u64, what });
        }
        Ok(())
    }

    /// Decides from where on the log is checked, by the quickest way that the last exit allows.
    fn beginning(&mut self, options: &StoreOptions) -> Result<Beginning, Error> {
        let hint = self.checkpoint.get(Field::Confirm);
        // Apache leaves the hint as it was. Dispatch from there would bring back the topics that Apache has deleted.
        if self.last_exit.lost_nothing() && !self.after_apache && self.is_good_hint(hint)? {
            let reached = self.indexed_until(hint, options);
            return Ok(Beginning { from: hint, reached, by_hint: true });
        }
        if self.queues.is_empty() {
            // After a kill during the rebuild, the hint could pass for a good one.
            self.checkpoint.set(Field::Confirm, 0);
        }
        if self.last_exit == LastExit::Clean {
            self.queues.load_all()?;
            let mut queues = Vec::new();
            self.queues.for_each(|queue| queues.push((queue.max_physical(), Arc::clone(queue))));
            queues.sort_unstable_by_key(|(end, _)| std::cmp::Reverse(*end));
            let mut reached = queues.first().map_or(0, |(end, _)| *end).max(self.log_min);
            let from = file_start(&self.appenders, reached);
            // Entries that point past the log will be dropped. If they are damaged, their messages are still there.
            for (end, queue) in queues {
                let mut size_at = |at| record_at(&mut self.appenders, at).map(|record| record.total_size);
                let intact = queue.intact_until(self.queues.space(), &mut size_at)?.max(self.log_min);
                if intact >= end {
                    break;
                }
                reached = reached.min(intact);
            }
            return Ok(Beginning { from, reached: self.indexed_until(reached, options), by_hint: false });
        }
        let mut from = abnormal_start(&mut self.appenders, &self.checkpoint, options.check_crc_on_recover);
        if from > self.log_min.max(self.deleted.cleared()) && self.queues.is_empty() {
            // The queues that the checkpoint guarantees are gone. Another kill must not make it count again.
            self.checkpoint.distrust_queues();
            self.checkpoint.flush(&*self.disk)?;
            from = self.log_min;
        }
        // Dispatch would not enter cleared messages again, so a queue without them would begin at offset 0, below the
        // offsets that its readers have saved.
        let safe = if self.last_exit.lost_nothing() { from.max(self.deleted.cleared()) } else { from };
        drop_entries_from(safe, &mut self.appenders, &self.queues, &self.index)?;
        Ok(Beginning { from, reached: self.indexed_until(from, options), by_hint: false })
    }

    /// Says whether a whole record is at `hint`, and its queue has it, is about to be built again, or was deleted while
    /// others remain.
    fn is_good_hint(&mut self, hint: i64) -> Result<bool, Error> {
        if hint <= 0 {
            // A checkpoint that never had a hint has 0 there.
            return Ok(false);
        }
        let Some(bytes) = bytes_at(&mut self.appenders, hint) else { return Ok(false) };
        let Found::Record(record) = inspect(bytes, true) else { return Ok(false) };
        let is_known = hint < self.deleted.cleared()
            || self.deleted.covers(record.topic, hint) && !self.queues.is_empty()
            || self.missing.contains(&(record.topic.to_owned(), record.queue_id))
            || points_back(&self.queues, &record)?;
        Ok(record.physical_offset == hint && is_known)
    }

    /// Returns from where the log up to `end` must be read for the messages that no reset has hidden.
    fn first_uncleared(&mut self, end: i64) -> i64 {
        let cleared = self.deleted.cleared().min(end);
        // A slave has this offset from its master, whose log may differ.
        if cleared == end || record_at(&mut self.appenders, cleared).is_some() {
            cleared
        } else {
            file_start(&self.appenders, cleared)
        }
    }

    /// Returns `reached`, up to which the queues have the log. When the index lacks a message before there, because index
    /// files were damaged or are gone, returns where the index ends.
    fn indexed_until(&mut self, reached: i64, options: &StoreOptions) -> i64 {
        let Self { appenders, index, deleted, .. } = self;
        if !options.message_index_enable {
            return reached;
        }
        let end = index.last_update().1.0.clamp(self.log_min, reached);
        let mut at = end;
        let mut left = INDEX_LOOK_BYTES;
        while at < reached && left > 0 {
            let Some(bytes) = bytes_at(appenders, at) else { break };
            match inspect(bytes, false) {
                Found::Record(record) => {
                    let bytes = i64::from(record.total_size);
                    if !deleted.covers(record.topic, at) {
                        let hashes = super::dispatch::index_hashes_of(&record);
                        if !hashes.into_iter().all(|hash| index.has(hash, at)) {
                            tracing::warn!(
                                from = end,
                                to = reached,
                                "messages are missing from the index; reindexing them"
                            );
                            return end;
                        }
                        left -= bytes;
                    }
                    at += bytes;
                }
                Found::Blank => at += bytes.len() as i64,
                Found::Nothing => break,
            }
        }
        reached
    }

    /// Checks the log from `from` on, up to the first record that is not whole.
    fn walk(&mut self, from: i64, check_crc: bool, mut progress: RecoveryProgress<'_>) -> Walked {
        let may_be_torn = match self.last_exit {
            LastExit::PowerCut | LastExit::FlushFailed => self.checkpoint.whole(),
            // Nothing was lost, or the checkpoint does not say which records of the other broker are whole.
            LastExit::Clean | LastExit::Killed | LastExit::OtherBroker => None,
        };
        let is_whole = |record: &MessageRecord<'_>, at: i64| {
            let (total, topic) = (record.total_size as usize, record.topic.as_bytes());
            (self.last_exit == LastExit::Clean || record.physical_offset == at)
                && (may_be_torn.is_none_or(|whole| at < whole)
                    || !looks_torn(at, total, topic, record.properties))
        };
        let mut walked = Walked { end: from, last: -1, timestamp: 0 };
        while let Some(bytes) = bytes_at(&mut self.appenders, walked.end) {
            progress.at(walked.end);
            match inspect(bytes, check_crc) {
                Found::Record(record) if is_whole(&record, walked.end) => {
                    walked.last = walked.end;
                    walked.end += i64::from(record.total_size);
                    walked.timestamp = record.store_timestamp;
                }
                Found::Blank => {
                    let next = walked.end + bytes.len() as i64;
                    if bytes_at(&mut self.appenders, next).is_none() {
                        break;
                    }
                    walked.end = next;
                }
                Found::Record(_) | Found::Nothing => break,
            }
        }
        walked
    }

    /// Makes the log, the queues and the index end at `end`; returns the appender of the log's last file.
    fn cut(&mut self, beginning: Beginning, end: i64) -> Result<Option<Appender>, Error> {
        let is_cut = self.has_data_behind(end)?;
        if is_cut {
            tracing::warn!(end, "truncating the commit log after its last complete message");
            self.queues.load_all()?;
            self.index.after_cut(end, &mut stored_in(&mut self.appenders))?;
        }
        if is_cut || !beginning.by_hint {
            let mut truncated = Ok(());
            self.queues.for_each(|queue| {
                if truncated.is_ok() {
                    truncated = queue.truncate(self.queues.space(), end);
                }
            });
            truncated?;
        }
        let mut open = None;
        for mut appender in std::mem::take(&mut self.appenders) {
            let (start, len) = (appender.file().offset(), appender.file().len());
            if start > end {
                drop(appender);
                self.files.remove_from(start)?;
                break;
            }
            let used = ((end - start) as usize).min(len);
            appender.publish(used);
            if used < len {
                if is_cut || !self.last_exit.lost_nothing() {
                    self.files.clear_from(end)?;
                }
                open = Some(appender);
            }
        }
        self.deleted.log_ends_at(&*self.disk, end)?;
        Ok(open)
    }

    /// Says whether anything was written behind `end`.
    fn has_data_behind(&self, end: i64) -> Result<bool, Error> {
        let Some(last) = self.appenders.last().map(Appender::file) else { return Ok(false) };
        if last.offset() > end {
            return Ok(true);
        }
        if end >= last.offset() + last.len() as i64 {
            return Ok(false);
        }
        let path = self.files.path(last.offset());
        let file = File::open(&path).map_err(Error::io("open", &path))?;
        has_data_from(&file, (end - last.offset()) as u64).map_err(Error::io("read", &path))
    }
}

/// Flushes the log under SYNC_FLUSH, notes in the checkpoint which records are whole, and returns the offset up to
/// which the log is on the disk. `from` is where checking the log began.
fn flush(
    disk: &dyn FileSystem,
    options: &StoreOptions,
    log: &CommitLog,
    checkpoint: &Checkpoint,
    last_exit: LastExit,
    from: i64,
) -> Result<i64, Error> {
    let end = log.written();
    let mut flushed = match last_exit {
        LastExit::Clean => end,
        LastExit::Killed => checkpoint.safe().filter(|&safe| safe <= end).unwrap_or(0).max(log.min()),
        _ => from,
    };
    // Under ASYNC_FLUSH what was checked is in the page cache, and the flush thread will flush it.
    if options.flush_disk_type == FlushDiskType::Sync && flushed < end {
        log.flush(disk, flushed, end)?;
        flushed = end;
    }
    let (safe, whole) = (checkpoint.safe(), checkpoint.whole());
    if safe.is_some_and(|safe| safe > end) {
        // What will be written behind the end is not what the checkpoint guaranteed there.
        checkpoint.set_safe(end);
    }
    match whole {
        Some(whole) if last_exit != LastExit::OtherBroker => {
            checkpoint.set_whole(whole.max(flushed).min(end));
        }
        _ if flushed == end => checkpoint.set_whole(end),
        // It is unknown until the first flush whether the records of another broker are whole.
        _ => checkpoint.forget_whole(),
    }
    // An empty log has nothing to dispatch, so the flush at the end of the opening is soon enough.
    if end > 0 && (safe, whole) != (checkpoint.safe(), checkpoint.whole()) {
        checkpoint.flush(disk)?;
    }
    Ok(flushed)
}

/// Locks the directory against an Apache broker and every other store, also one in this process.
fn lock(path: &Path) -> Result<FileLock, Error> {
    let file = open_or_make(path).map_err(Error::io("open", path))?;
    let lock = FileLock::take(file, true).map_err(Error::io("lock", path))?;
    let lock = lock.ok_or_else(|| Error::Locked { path: path.to_owned() })?;
    if lock.file().metadata().map_err(Error::io("read the metadata of", path))?.len() == 0 {
        lock.file().write_all(b"lock").map_err(Error::io("write", path))?;
    }
    Ok(lock)
}

/// Refuses options that are impossible or do not match the files. Ignores empty files, which a crash leaves.
pub(super) fn check_files(options: StoreOptions) -> Result<(), Error> {
    let options = options.checked()?;
    let expected = options.commit_log_file_bytes;
    let wrong = |file: &NamedFile| file.bytes != expected && file.bytes != 0;
    let files = list_offsets(&options.commit_log_dir)?;
    if let Some(file) = files.iter().find(|file| wrong(file)) {
        let path = options.commit_log_dir.join(file_name(file.offset));
        return Err(Error::wrong_size(path, file.bytes, expected, "mappedFileSizeCommitLog", &files));
    }
    super::index_file::names_of(&options.index_dir, options.max_hash_slot_num, options.max_index_num)?;
    check_queue_file(&options)
}

/// Says whether the commit log of a store that is not open begins with a record; false if it cannot be read.
pub(crate) fn has_records(options: &StoreOptions) -> bool {
    let files = list_offsets(&options.commit_log_dir).unwrap_or_default();
    let mut size = [0; 4];
    files.first().is_some_and(|first| {
        let file = File::open(options.commit_log_dir.join(file_name(first.offset)));
        file.and_then(|mut file| file.read_exact(&mut size)).is_ok() && size != [0; 4]
    })
}

/// Checks the consume-queue file size against the first queue that has a file, because queues are loaded later.
fn check_queue_file(options: &StoreOptions) -> Result<(), Error> {
    for topic in list_dirs(&options.consume_queue_dir)? {
        let topic_dir = options.consume_queue_dir.join(topic);
        for queue in list_dirs(&topic_dir)? {
            if queue.parse::<i32>().is_err() {
                continue;
            }
            let dir = topic_dir.join(queue);
            let files = list_offsets(&dir)?;
            let Some(first) = files.first().filter(|file| file.bytes > 0) else { continue };
            if first.bytes != options.consume_queue_file_bytes {
                let (path, key) = (dir.join(file_name(first.offset)), "mappedFileSizeConsumeQueue");
                let expected = options.consume_queue_file_bytes;
                return Err(Error::wrong_size(path, first.bytes, expected, key, &files));
            }
            return Ok(());
        }
    }
    Ok(())
}

fn memory_bytes() -> u64 {
    os::memory_bytes().unwrap_or(USUAL_MEMORY_BYTES)
}

/// Returns the bytes from `at` to the end of their file.
fn bytes_at(appenders: &mut [Appender], at: i64) -> Option<&[u8]> {
    let first = appenders.first()?.file();
    let number = usize::try_from(at.checked_sub(first.offset())?).ok()? / first.len();
    let appender = appenders.get_mut(number)?;
    let start = (at - appender.file().offset()) as usize;
    Some(&appender.rest()[start..])
}

fn points_back(queues: &Queues, record: &MessageRecord<'_>) -> Result<bool, Error> {
    let Some(queue) = queues.get(record.topic, record.queue_id)? else { return Ok(false) };
    let entry = queue.unit(queues.space(), record.queue_offset)?;
    Ok(entry.is_some_and(|entry| entry.physical_offset.0 == record.physical_offset))
}

/// Returns where the file that holds `at` begins, or the last file if that is earlier.
fn file_start(appenders: &[Appender], at: i64) -> i64 {
    let starts = appenders.iter().map(|appender| appender.file().offset());
    starts.clone().rfind(|&start| start <= at).or_else(|| starts.clone().next()).unwrap_or(0)
}

/// Loads the queues, and removes the entries of messages at or behind `safe` from queues and index.
fn drop_entries_from(
    safe: i64,
    appenders: &mut [Appender],
    queues: &Queues,
    index: &Index,
) -> Result<(), Error> {
    let log_min = appenders.first().map_or(0, |first| first.file().offset());
    queues.load_all_after_cut(safe, &mut |topic, queue_id, at, entry| {
        let physical = entry.physical_offset.0;
        physical < log_min
            || record_at(appenders, physical).is_some_and(|record| {
                (record.topic, record.queue_id, record.queue_offset, record.total_size)
                    == (topic, queue_id, at, entry.size)
            })
    })?;
    index.after_cut(safe, &mut stored_in(appenders))
}

/// Returns a function that returns when the message at an offset was stored, if it has a key with this hash.
fn stored_in(appenders: &mut [Appender]) -> impl FnMut(i64, i32) -> Option<i64> {
    |physical, hash| {
        record_at(appenders, physical)
            .filter(|record| super::dispatch::index_hashes_of(record).contains(&hash))
            .map(|record| record.store_timestamp)
    }
}

fn record_at(appenders: &mut [Appender], at: i64) -> Option<MessageRecord<'_>> {
    match inspect(bytes_at(appenders, at)?, false) {
        Found::Record(record) if record.physical_offset == at => Some(record),
        _ => None,
    }
}

/// Returns the beginning of the last file that the checkpoint guarantees, by the store timestamp of its first record
/// and by its offset; without one, the beginning of the first file.
fn abnormal_start(appenders: &mut [Appender], checkpoint: &Checkpoint, check_crc: bool) -> i64 {
    let vouched = checkpoint.min_timestamp();
    let safe = checkpoint.safe().unwrap_or(i64::MAX);
    let starts: Vec<_> = appenders.iter().map(|appender| appender.file().offset()).collect();
    let is_vouched = |&start: &i64| {
        let Some(Found::Record(record)) = bytes_at(appenders, start).map(|bytes| inspect(bytes, check_crc))
        else {
            return false;
        };
        record.store_timestamp != 0 && record.store_timestamp <= vouched && start <= safe
    };
    starts.iter().copied().rfind(is_vouched).or_else(|| starts.first().copied()).unwrap_or(0)
}

/// Dispatches a part of the log. Messages that are in their queue already stay there once.
fn redispatch(
    targets: &Targets<'_>,
    Range { start, end }: Range<i64>,
    mut progress: RecoveryProgress<'_>,
) -> Result<Dispatcher, Error> {
    let mut dispatcher = Dispatcher::starting_at(start);
    while dispatcher.at < end {
        dispatcher.step(targets, end)?;
        progress.at(dispatcher.at);
    }
    Ok(dispatcher)
}
