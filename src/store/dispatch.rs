//! Dispatch: enters the records of the commit log in consume queues and index, and announces arrivals; mirrors
//! `ReputMessageService` and the `CommitLogDispatcher`s.
//!
//! It has no thread of its own: the thread that moved the confirmed end of the log (with a put, or with a flush under
//! SYNC_FLUSH) takes the dispatcher's lock and dispatches up to there, so an acknowledged message can be read at once.
//! Several puts can share one dispatch (`deferred`). Recovery uses the same [`Dispatcher::step`].
//!
//! A record that cannot be used is counted and skipped. Dispatch stops only when a queue or the index cannot be
//! written; the store then refuses puts, and the keeper thread tries again.

mod known;

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, MutexGuard, PoisonError};

use smallvec::SmallVec;
use tokio::sync::Notify;

pub(super) use self::known::{Digest, KnownRecord};
use super::checkpoint::Checkpoint;
use super::commit_log::{CommitLog, Found, inspect};
use super::consume_queue::{Appended, ConsumeQueue};
use super::deleted::DeletedTopics;
use super::index_file::{Index, TopicHash};
use super::lmq::{DELETIONS_TOPIC, LmqIndex};
use super::queues::Queues;
use super::{
    Arrival, Error, FlushDiskType, MessageStore, PhysicalOffset, QueueEntry, QueueOffset, RunningFlag,
};
use crate::wire::message::{MessageRecord, for_each_property, sys_flag, tags_code};
use rmq_lite_text::{CodedText, coded};

/// Topic of messages that wait for a delay level; their tag code is the time of delivery.
pub use rmq_lite_protocol::name::SCHEDULE_TOPIC;
/// Delay when the table has no levels, milliseconds.
const UNKNOWN_LEVEL_DELAY_MS: i64 = 1_000;
/// Most arrivals that are announced together.
const ARRIVALS_MAX: usize = 64;

/// Returns the probable queue of the record at a physical offset. It is called with ascending offsets.
pub(super) type LikelyQueue<'a, 'queue> = &'a mut dyn FnMut(i64) -> Option<&'queue Arc<ConsumeQueue>>;

/// The progress of dispatch along the log.
#[derive(Debug, Default)]
pub(crate) struct Dispatcher {
    /// The next byte to look at.
    pub(crate) at: i64,
    /// Where the last record begins that reached a queue or that a reset hid; -1 when there was none.
    pub(crate) last_record: i64,
    /// Store timestamp of the last record looked at.
    pub(crate) timestamp: i64,
    /// The same, but also known after a start that dispatched nothing.
    pub(super) previous_ms: i64,
    /// Records that reached their queue.
    pub(crate) dispatched: u64,
    /// Records that could not be used.
    pub(crate) failures: u64,
    /// Where the log ended when a topic was deleted last: messages before it may be of a deleted topic.
    pub(crate) deleted_until: i64,
    arrivals: Vec<Arrival>,
}

/// What dispatch reads and writes.
#[derive(Clone, Copy)]
pub(crate) struct Targets<'a> {
    pub(crate) log: &'a CommitLog,
    /// `None` while only the LMQs catch up.
    pub(crate) queues: Option<&'a Queues>,
    pub(crate) lmqs: &'a LmqIndex,
    pub(crate) checkpoint: &'a Checkpoint,
    pub(crate) index: Option<&'a Index>,
    /// The queue to which the next record probably belongs, to save the look-up.
    pub(crate) likely: Option<&'a Arc<ConsumeQueue>>,
    pub(crate) delay_level_ms: &'a [u64],
    pub(crate) now_ms: i64,
    /// Whether arrivals are announced.
    pub(crate) announce: bool,
    /// Deleted topics, whose messages are skipped.
    pub(crate) deleted: Option<&'a DeletedTopics>,
    /// Called with the end timestamp of an index file that became full.
    pub(crate) index_filled: &'a dyn Fn(i64),
}

/// The properties of a record that dispatch uses.
#[derive(Default)]
struct Wanted<'a> {
    tags: &'a [u8],
    keys: &'a [u8],
    unique_key: &'a [u8],
    delay: &'a [u8],
    lmq_names: &'a [u8],
    lmq_offsets: &'a [u8],
}

impl<'a> Wanted<'a> {
    #[inline]
    fn of(record: &MessageRecord<'a>) -> Self {
        let mut wanted = Self::default();
        for_each_property(record.properties, |name, value| match name {
            b"TAGS" => wanted.tags = value,
            b"KEYS" => wanted.keys = value,
            b"UNIQ_KEY" => wanted.unique_key = value,
            b"DELAY" => wanted.delay = value,
            b"INNER_MULTI_DISPATCH" => wanted.lmq_names = value,
            b"INNER_MULTI_QUEUE_OFFSET" => wanted.lmq_offsets = value,
            _ => {}
        });
        wanted
    }
}

/// Returns the entry that a record gets in its queue; `None` for half messages and rollback records.
pub(crate) fn entry_of(record: &MessageRecord<'_>, delay_level_ms: &[u64]) -> Option<QueueEntry> {
    sys_flag::is_queued(record.sys_flag).then(|| QueueEntry {
        physical_offset: PhysicalOffset(record.physical_offset),
        size: record.total_size,
        tags_code: entry_tags_code(record, &Wanted::of(record), delay_level_ms),
    })
}

/// Returns the hashes under which a record is entered in the index.
pub(crate) fn index_hashes_of(record: &MessageRecord<'_>) -> SmallVec<[i32; 8]> {
    if sys_flag::transaction_type(record.sys_flag) == sys_flag::TRANSACTION_ROLLBACK {
        return SmallVec::new();
    }
    index_hashes(record.topic, &Wanted::of(record))
}

impl Dispatcher {
    /// Makes a dispatcher that begins at `at`.
    pub(crate) fn starting_at(at: i64) -> Self {
        Self { at, last_record: -1, ..Self::default() }
    }

    /// Dispatches the record at `at`, or passes the end of the file there, and moves on; `until` is where the confirmed
    /// log ends. After an error it is where it was.
    pub(crate) fn step(&mut self, targets: &Targets<'_>, until: i64) -> Result<(), Error> {
        let at = self.at;
        let outcome = targets.log.at(at, |bytes| match inspect(bytes, false) {
            Found::Record(record) => {
                self.record(targets, &record).map(|()| at + i64::from(record.total_size))
            }
            Found::Blank => Ok(targets.log.next_file(at)),
            Found::Nothing => {
                self.failures += 1;
                let next = skip_from(bytes, at, until).unwrap_or_else(|| targets.log.next_file(at));
                tracing::error!(physical_offset = at, next, "skipped invalid data in the commit log");
                Ok(next)
            }
        });
        // The file is gone: continue where the log begins now.
        self.at = outcome.unwrap_or_else(|| Ok(targets.log.min().max(at + 1)))?.min(until.max(at));
        Ok(())
    }

    fn record(&mut self, targets: &Targets<'_>, record: &MessageRecord<'_>) -> Result<(), Error> {
        self.check_time_order(targets, record.store_timestamp);
        if let Some(deleted) = targets.deleted.filter(|deleted| deleted.covers(record.topic, self.at)) {
            if self.at >= deleted.cleared() {
                let wanted = Wanted::of(record);
                self.list(targets, record, &wanted, true)?;
                // Only this record tells a commit from a rollback. Queries skip it.
                if let Some(index) = targets.index
                    && sys_flag::transaction_type(record.sys_flag) == sys_flag::TRANSACTION_COMMIT
                {
                    index_record(targets, index, record, &wanted, self.at)?;
                }
            } else {
                self.last_record = self.at;
            }
            self.timestamp = record.store_timestamp;
            return Ok(());
        }
        let wanted = Wanted::of(record);
        if let Some(queues) = targets.queues.filter(|_| sys_flag::is_queued(record.sys_flag)) {
            self.queue(targets, queues, record, &wanted)?;
        }
        self.list(targets, record, &wanted, false)?;
        self.timestamp = record.store_timestamp;
        if let Some(index) = targets.index
            && sys_flag::transaction_type(record.sys_flag) != sys_flag::TRANSACTION_ROLLBACK
        {
            index_record(targets, index, record, &wanted, self.at)?;
        }
        Ok(())
    }

    /// Notes a setback if the record at `at` has one. Call it before a reader can find the record.
    #[inline]
    fn check_time_order(&mut self, targets: &Targets<'_>, store_timestamp: i64) {
        if store_timestamp < self.previous_ms {
            targets.checkpoint.note_setback(self.at);
        }
        self.previous_ms = store_timestamp;
    }

    /// Enters a record in its LMQs, or deletes those that it names.
    #[inline]
    fn list(
        &mut self,
        targets: &Targets<'_>,
        record: &MessageRecord<'_>,
        wanted: &Wanted<'_>,
        is_topic_deleted: bool,
    ) -> Result<(), Error> {
        if wanted.lmq_offsets.is_empty() && record.topic != DELETIONS_TOPIC
            || !sys_flag::is_queued(record.sys_flag)
        {
            return Ok(());
        }
        let entry = QueueEntry {
            physical_offset: PhysicalOffset(self.at),
            size: record.total_size,
            tags_code: entry_tags_code(record, wanted, targets.delay_level_ms),
        };
        let (listed, arrivals) =
            ((wanted.lmq_names, wanted.lmq_offsets), targets.announce.then_some(&mut self.arrivals));
        targets.lmqs.dispatch(targets.checkpoint, (record, entry), listed, is_topic_deleted, arrivals)
    }

    fn queue(
        &mut self,
        targets: &Targets<'_>,
        queues: &Queues,
        record: &MessageRecord<'_>,
        wanted: &Wanted<'_>,
    ) -> Result<(), Error> {
        let looked_up;
        let likely = targets.likely.filter(|queue| {
            queue.queue_id == record.queue_id && *queue.topic == *record.topic && !queue.is_dead()
        });
        let queue = if likely.is_some() {
            likely
        } else {
            looked_up = queues.get_or_new(record.topic, record.queue_id)?;
            looked_up.as_ref()
        };
        let Some(queue) = queue else {
            self.failures += 1;
            tracing::error!(physical_offset = self.at, topic = ?record.topic, queue_id = record.queue_id, "skipped a message with an invalid topic or queue ID");
            return Ok(());
        };
        let entry = QueueEntry {
            physical_offset: PhysicalOffset(self.at),
            size: record.total_size,
            tags_code: entry_tags_code(record, wanted, targets.delay_level_ms),
        };
        match queues.append(queue, record.queue_offset, entry)? {
            Appended::Yes => {
                self.note_appended(targets, queue, (record.queue_offset, entry), record.store_timestamp);
            }
            Appended::Already
                if record.queue_offset == queue.max() && ignore_damaged_end(queue, queues, targets.log)? =>
            {
                return self.queue(targets, queues, record, wanted);
            }
            Appended::Already => self.last_record = self.at,
            Appended::Impossible => {
                self.failures += 1;
                tracing::error!(
                    physical_offset = self.at,
                    topic = record.topic,
                    queue_id = record.queue_id,
                    queue_offset = record.queue_offset,
                    "skipped a message with an invalid queue offset"
                );
            }
        }
        Ok(())
    }

    /// Counts the record at `at`, whose entry has got this queue offset, and notes its arrival.
    #[inline]
    fn note_appended(
        &mut self,
        targets: &Targets<'_>,
        queue: &ConsumeQueue,
        (queue_offset, entry): (i64, QueueEntry),
        store_timestamp: i64,
    ) {
        self.dispatched += 1;
        self.last_record = self.at;
        if targets.announce {
            self.arrivals.push(Arrival {
                topic: Arc::clone(&queue.topic),
                queue_id: queue.queue_id,
                max_offset: QueueOffset(queue_offset + 1),
                physical_offset: entry.physical_offset,
                tags_code: entry.tags_code,
                store_timestamp,
            });
        }
    }
}

/// If the last entry does not point to its record, forgets how far into the log the queue reaches, and returns true.
/// Otherwise every new record before that place would count as dispatched already.
#[cold]
fn ignore_damaged_end(queue: &ConsumeQueue, queues: &Queues, log: &CommitLog) -> Result<bool, Error> {
    let last = queue.max() - 1;
    let Some(entry) = queue.unit(queues.space(), last)?.filter(|entry| !entry.is_blank()) else {
        return Ok(false);
    };
    let is_its_record = |record: MessageRecord<'_>| {
        (record.topic, record.queue_id, record.queue_offset, record.total_size)
            == (&*queue.topic, queue.queue_id, last, entry.size)
    };
    if log.at(entry.physical_offset.0, |bytes| MessageRecord::decode(bytes).is_ok_and(is_its_record))
        == Some(true)
    {
        return Ok(false);
    }
    tracing::error!(
        topic = ?queue.topic,
        queue_id = queue.queue_id,
        queue_offset = last,
        "a consume queue entry is damaged, so its message cannot be read; stop the server and run \
         `rmq-lite store check --repair`"
    );
    queue.forget_max_physical();
    Ok(true)
}

/// Returns where to continue behind bytes that are no record: where their size field points, if something valid is
/// there.
fn skip_from(bytes: &[u8], at: i64, until: i64) -> Option<i64> {
    let size = i32::from_be_bytes(*bytes.first_chunk()?);
    let next = at + i64::from(size);
    let follows = bytes.get(usize::try_from(size).ok()?..)?;
    let good = size > 0 && next <= until && !matches!(inspect(follows, false), Found::Nothing);
    good.then_some(next)
}

fn entry_tags_code(record: &MessageRecord<'_>, wanted: &Wanted<'_>, delay_level_ms: &[u64]) -> i64 {
    if record.topic == SCHEDULE_TOPIC
        && let Some(level) = std::str::from_utf8(wanted.delay).ok().and_then(|text| text.parse::<i64>().ok())
        && level > 0
    {
        let level = level.min(delay_level_ms.len() as i64);
        let delay_ms = delay_level_ms.get((level - 1) as usize);
        let delay_ms = delay_ms.map_or(UNKNOWN_LEVEL_DELAY_MS, |&delay_ms| delay_ms as i64);
        return record.store_timestamp.saturating_add(delay_ms);
    }
    std::str::from_utf8(wanted.tags).map_or(0, tags_code)
}

fn index_record(
    targets: &Targets<'_>,
    index: &Index,
    record: &MessageRecord<'_>,
    wanted: &Wanted<'_>,
    physical: i64,
) -> Result<(), Error> {
    if wanted.unique_key.is_empty() && wanted.keys.is_empty() {
        return Ok(());
    }
    put_in_index(targets, index, &index_hashes(record.topic, wanted), physical, record.store_timestamp)
}

#[inline]
fn put_in_index(
    targets: &Targets<'_>,
    index: &Index,
    hashes: &[i32],
    physical: i64,
    store_timestamp: i64,
) -> Result<(), Error> {
    static LOGGED: AtomicBool = AtomicBool::new(false);
    match index.put(hashes, physical, store_timestamp, targets.now_ms) {
        Ok(Some(end_timestamp)) => (targets.index_filled)(end_timestamp),
        // Dispatch stops here and tries again, so that the message is indexed once there is space.
        Err(error) if error.is_passing() || error.is_failed_flush() => return Err(error),
        // The message itself is stored and in its queue: only finding it by key fails.
        Err(error) => {
            index.may_lack_before(physical + 1);
            if !LOGGED.swap(true, Ordering::Relaxed) {
                tracing::error!(%error, "cannot index messages");
            }
        }
        Ok(None) => {}
    }
    Ok(())
}

#[inline]
fn index_hashes(topic: &str, wanted: &Wanted<'_>) -> SmallVec<[i32; 8]> {
    let topic = TopicHash::new(topic);
    let mut hashes = SmallVec::new();
    let mut enter = |key: &[u8]| {
        if let Ok(key) = std::str::from_utf8(key)
            && !key.is_empty()
        {
            hashes.push(topic.key(key));
        }
    };
    enter(wanted.unique_key);
    wanted.keys.split(|&byte| byte == b' ').for_each(enter);
    hashes
}

/// The progress of dispatch, read without a lock, so that readers cannot delay dispatch.
#[derive(Debug)]
pub(crate) struct Dispatched {
    at: AtomicI64,
    last_record: AtomicI64,
    messages: AtomicU64,
    failures: AtomicU64,
    /// Whether a task waits until dispatch moves on.
    awaited: AtomicBool,
    moved: Notify,
}

impl Dispatched {
    /// Begins with the progress of this dispatcher.
    pub(crate) fn new(dispatcher: &Dispatcher) -> Self {
        let dispatched = Self {
            at: AtomicI64::new(0),
            last_record: AtomicI64::new(-1),
            messages: AtomicU64::new(0),
            failures: AtomicU64::new(0),
            awaited: AtomicBool::new(false),
            moved: Notify::new(),
        };
        dispatched.publish(dispatcher);
        dispatched
    }

    /// Copies the dispatcher's progress. The caller holds the dispatcher's lock.
    #[inline]
    pub(crate) fn publish(&self, dispatcher: &Dispatcher) {
        self.last_record.store(dispatcher.last_record, Ordering::Relaxed);
        self.messages.store(dispatcher.dispatched, Ordering::Relaxed);
        self.failures.store(dispatcher.failures, Ordering::Relaxed);
        self.at.store(dispatcher.at, Ordering::Release);
        // Whoever waits sets this first and then looks at the progress under the lock that the caller holds.
        if self.awaited.load(Ordering::Relaxed) {
            self.awaited.store(false, Ordering::Relaxed);
            self.moved.notify_waiters();
        }
    }

    /// Returns the offset up to which the log is dispatched.
    #[inline]
    pub(crate) fn at(&self) -> i64 {
        self.at.load(Ordering::Acquire)
    }

    /// Returns where the last record begins that reached a queue or that a reset hid; -1 when there was none.
    pub(crate) fn last_record(&self) -> i64 {
        self.last_record.load(Ordering::Relaxed)
    }

    /// Returns how many records reached their queue, and how many could not be used.
    pub(crate) fn counts(&self) -> (u64, u64) {
        (self.messages.load(Ordering::Relaxed), self.failures.load(Ordering::Relaxed))
    }
}

impl MessageStore {
    /// Returns the end of what consumers may see: the written log, under SYNC_FLUSH the flushed one, in a Raft group the
    /// committed one.
    #[inline]
    pub(crate) fn confirmed(&self) -> i64 {
        if let Some(quorum) = &self.quorum {
            return quorum.committed();
        }
        match self.flush_disk_type() {
            FlushDiskType::Async => self.log.written(),
            FlushDiskType::Sync => {
                self.flushed.get().max(self.sync_flush_from.load(Ordering::Relaxed)).min(self.log.written())
            }
        }
    }

    /// Waits for the dispatcher's lock and dispatches up to the confirmed end of the log.
    pub(crate) fn dispatch(&self) {
        self.dispatch_held(&mut self.hold_dispatch());
    }

    /// Returns once the messages before `end` are in their queues, unless `end` is not confirmed yet or dispatch fails.
    #[inline]
    pub(crate) fn dispatch_until(&self, end: PhysicalOffset) {
        self.dispatch_put(end, &mut |_| None);
    }

    /// Does the same after puts whose queues are known.
    #[inline]
    pub(super) fn dispatch_put(&self, PhysicalOffset(end): PhysicalOffset, likely: LikelyQueue<'_, '_>) {
        if self.dispatched.at() < end && end <= self.confirmed() {
            let mut dispatcher = self.hold_dispatch();
            if dispatcher.at < end {
                self.dispatch_before(&mut dispatcher, end, likely, &[]);
            }
        }
    }

    /// Dispatches the messages that are confirmed now, and says whether it could. Unlike [`Self::has_dispatched`], it also
    /// becomes true under constant sends.
    pub(crate) fn dispatch_confirmed(&self) -> bool {
        let end = self.confirmed();
        self.dispatch_until(PhysicalOffset(end));
        self.has_applied(end)
    }

    /// Returns once every message that was put before is in its queue; under SYNC_FLUSH that takes a flush. Not for a
    /// member of a Raft group, which dispatches only committed messages.
    pub(crate) fn dispatch_all(&self) -> Result<(), Error> {
        let flushed = if self.flush_disk_type() == FlushDiskType::Sync { self.flush_all() } else { Ok(()) };
        self.dispatch();
        flushed
    }

    /// Returns where the messages end that are in their queues, with every one that was announced. May wait for another
    /// thread that enters some.
    pub fn dispatched_end(&self) -> PhysicalOffset {
        if !self.has_dispatched() {
            self.dispatch();
        }
        PhysicalOffset(self.dispatched.at())
    }

    /// Resolves once that end is another one than `end`.
    pub async fn dispatched_end_moved(&self, end: PhysicalOffset) {
        loop {
            let moved = self.dispatched.moved.notified();
            tokio::pin!(moved);
            moved.as_mut().enable();
            self.dispatched.awaited.store(true, Ordering::Relaxed);
            self.dispatch();
            if self.dispatched.at() != end.0 {
                return;
            }
            moved.await;
        }
    }

    /// Stops dispatch for as long as the guard lives. Puts wait meanwhile, so the caller must not put.
    pub(crate) fn hold_dispatch(&self) -> MutexGuard<'_, Dispatcher> {
        // A thread that panicked left the dispatcher at the step that it did not finish; the next thread repeats that step.
        self.dispatcher.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Dispatches up to the confirmed end of the log.
    pub(super) fn dispatch_held(&self, dispatcher: &mut Dispatcher) {
        self.dispatch_before(dispatcher, i64::MAX, &mut |_| None, &[]);
    }

    /// Dispatches the confirmed records that begin before `end`.
    fn dispatch_before(
        &self,
        dispatcher: &mut Dispatcher,
        end: i64,
        likely: LikelyQueue<'_, '_>,
        mut known: &[KnownRecord<'_>],
    ) {
        let options = self.options.load();
        let listener = self.listener.load();
        let index_filled =
            |end_timestamp| self.checkpoint.set(super::checkpoint::Field::Index, end_timestamp);
        // No topic is deleted meanwhile, because that takes the dispatcher's lock, too.
        let deleted = (dispatcher.at < dispatcher.deleted_until)
            .then(|| self.deleted.lock().unwrap_or_else(PoisonError::into_inner));
        let mut targets = Targets {
            log: &self.log,
            queues: Some(&self.queues),
            lmqs: &self.lmqs,
            checkpoint: &self.checkpoint,
            index: options.message_index_enable.then_some(&self.index),
            likely: None,
            delay_level_ms: &options.message_delay_level_ms,
            now_ms: self.log.last_timestamp(),
            announce: listener.is_some(),
            deleted: deleted.as_deref(),
            index_filled: &index_filled,
        };
        let mut stuck = false;
        loop {
            let until = self.confirmed();
            let end = end.min(until);
            if dispatcher.at >= end {
                break;
            }
            let from = dispatcher.at;
            while dispatcher.at < end && dispatcher.arrivals.len() < ARRIVALS_MAX && !stuck {
                targets.likely = likely(dispatcher.at);
                let is_done =
                    if known.is_empty() { Ok(false) } else { dispatcher.step_known(&targets, &mut known) };
                let stepped = is_done
                    .and_then(|is_done| if is_done { Ok(()) } else { dispatcher.step(&targets, until) });
                if let Err(error) = stepped {
                    if error.is_failed_flush() {
                        self.poison(&error);
                    }
                    self.refuse(RunningFlag::QueueError, || {
                        coded!(
                            "queue-write-failed",
                            "cannot write a consume queue or the index: {cause}",
                            cause = CodedText::of_error(&error)
                        )
                    });
                    stuck = true;
                }
            }
            if let Some(deleted) = targets.deleted {
                self.hide_late_arrivals(deleted, from..dispatcher.at);
            }
            if let Some(listener) = &*listener
                && !dispatcher.arrivals.is_empty()
            {
                listener(&dispatcher.arrivals);
            }
            dispatcher.arrivals.clear();
            self.dispatched.publish(dispatcher);
            self.wake_idle_keeper();
            if stuck {
                return;
            }
        }
        self.accept(RunningFlag::QueueError);
    }
}
