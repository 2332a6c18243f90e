//! The messages of one broker on disk: storing, reading, searching, and the offsets of queues; mirrors
//! `DefaultMessageStore`.
//!
//! A message is appended to the commit log (`put`, `commit_log`), becomes visible in its consume queue and in the index
//! (`dispatch`), and is flushed to the disk (`flush`). `recover` finds out after a start what is there, `retention`
//! deletes old files. The formats are exactly Apache's, so that either broker starts on the other's store; only `lmq` has
//! files of its own, which it converts.
//!
//! Calls are synchronous. A put does not wait for its flush; [`Receipt::durable`] does. The store does not know brokers
//! or clients: it announces arrivals to a listener.
//!
//! Locks, in the order in which they may be taken: `deleting`, `keeping`, `checkpointing`, the dispatcher, the flush
//! (`flushed.lock`), the put lock (the log's tail), `making` of the room ahead of it, the deleted topics, the table of topics
//! that are not loaded yet, the queues by topic, the files of one queue or the LMQs. Only the flush lock and those before the
//! dispatcher are held while waiting for the disk, except while files are made or deleted.

mod abort_file;
mod any_queue;
mod bounds;
mod by_time;
mod checkpoint;
mod clear;
mod cleared_log;
mod commit_log;
mod compaction;
mod consume_queue;
mod copies;
mod deferred;
mod deleted;
mod disk;
mod dispatch;
mod error;
mod flush;
mod gaps;
mod group_topics;
mod index_file;
mod keeper;
mod key_candidates;
pub(crate) mod lmq;
mod mapped_file;
mod mapped_queue;
mod new_queues;
pub mod offline;
mod opening;
mod options;
pub mod persist;
mod pinned;
mod preallocate;
mod progress;
mod put;
mod put_gate;
mod queue_inventory;
mod queues;
mod quorum;
mod read;
pub(crate) mod reason;
mod receipt;
mod recover;
mod replica;
mod retention;
mod slave_link;
mod sleeper;
pub(crate) mod temporary;
pub mod timer;
mod types;

/// The atomics that `sleeper` uses; `tests/model.rs` compiles it with loom's instead.
mod sync {
    pub(super) use std::sync::atomic::{AtomicBool, Ordering, fence};
}

#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::{ArcSwap, ArcSwapOption};

pub(crate) use bounds::QueueBounds;
pub use clear::{Leftovers, clear_like};
pub(crate) use compaction::compaction_key;
pub(crate) use copies::CopyPlan;
pub(crate) use deferred::Announce;
pub use deleted::{Deletion, DeletionKind};
pub use disk::{Disk, FileSystem, replace};
pub(crate) use disk::{file_name, list_offsets};
pub use dispatch::SCHEDULE_TOPIC;
pub use error::{Error, PutError};
pub(crate) use index_file::TopicHash;
pub(crate) use key_candidates::KeyCandidates;
pub use options::{FlushDiskType, StoreOptions};
pub(crate) use pinned::Stretch;
pub use progress::{RecoveryLine, RecoveryListener};
pub use put::QueueSlot;
pub use quorum::{FindBounds, LogBounds};
pub use read::RecordFilter;
pub use receipt::Receipt;
pub(crate) use recover::has_records;
pub use replica::ReplicaError;
pub(crate) use retention::LogHolder;
pub(crate) use slave_link::SlaveLink;
pub use types::*;

use crate::clock::Clock;
use crate::faults::Faults;
use crate::lifecycle::Lifecycle;
use rmq_lite_text::CodedText;

/// The messages of one broker on disk.
pub struct MessageStore {
    options: ArcSwap<StoreOptions>,
    clock: Clock,
    faults: Faults,
    disk: Arc<dyn FileSystem>,
    /// The store's directory, if it ends with the server.
    temporary: Option<Arc<temporary::Directory>>,
    log: commit_log::CommitLog,
    queues: queues::Queues,
    lmqs: lmq::LmqIndex,
    index: index_file::Index,
    checkpoint: checkpoint::Checkpoint,
    dispatcher: Mutex<dispatch::Dispatcher>,
    deleted: Mutex<deleted::DeletedTopics>,
    dispatched: dispatch::Dispatched,
    /// Where the log ended when the store was cleared last: what is before is hidden.
    cleared: AtomicI64,
    listener: ArcSwapOption<ArrivalListener>,
    flushed: flush::Flushed,
    threads: flush::Threads,
    written: replica::WrittenSignal,
    confirmed: receipt::Confirmed,
    /// What a member of a Raft group has beside.
    quorum: Option<quorum::Quorum>,
    /// `flush_disk_type` of the options, for the hot path.
    sync_flush: AtomicBool,
    /// Where the log ended at the last change to SYNC_FLUSH. Earlier messages were acknowledged without a flush.
    sync_flush_from: AtomicI64,
    running_flags: RunningFlags,
    gate: put_gate::PutGate,
    log_hold: Mutex<retention::LogHold>,
    pin: pinned::Pin,
    /// Held while old files are deleted.
    deleting: Mutex<()>,
    /// Held by [`Self::keep`]. A concurrent call would find no waiting queues, and write the checkpoint too early.
    keeping: Mutex<()>,
    /// Held while such a call updates the checkpoint. A stop waits only for this part.
    checkpointing: Mutex<()>,
    put_failures: AtomicU64,
    link: std::sync::OnceLock<slave_link::LinkEnd>,
    reads: ReadCounters,
    memory_bytes: u64,
    /// Holds the lock on the directory.
    _lock: crate::os::FileLock,
}

impl std::fmt::Debug for MessageStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MessageStore")
            .field("log_begins", &self.log.min())
            .field("log_ends", &self.log.written())
            .finish_non_exhaustive()
    }
}

/// A reason to refuse puts; the number is its bit. Mirrors `RunningFlags`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum RunningFlag {
    Stopped = 1,
    Poisoned = 2,
    QueueError = 4,
    DiskFull = 8,
    Forbidden = 16,
    UnfinishedRestore = 32,
}

#[derive(Debug, Default)]
struct RunningFlags {
    bits: AtomicU32,
    reasons: Mutex<BTreeMap<RunningFlag, CodedText>>,
}

#[derive(Debug, Default)]
struct ReadCounters {
    found: AtomicU64,
    missed: AtomicU64,
    messages: AtomicU64,
    longest_ms: AtomicU64,
}

impl MessageStore {
    /// Opens the store under the options' paths and recovers it; blocks. Makes the root directory and the lock file,
    /// and changes nothing else when the directory is in use or a file has a wrong length.
    pub fn open(options: StoreOptions, clock: Clock, faults: Faults) -> Result<Arc<Self>, Error> {
        Self::open_on(temporary::disk_for(&options), options, clock, faults)
    }

    /// Fails as [`MessageStore::open`] does when these options are impossible or existing files were made with others.
    /// Opens no store and changes nothing.
    pub fn check_files(options: StoreOptions) -> Result<(), Error> {
        recover::check_files(options)
    }

    /// Opens the store and reports the progress of its recovery to `listener`.
    pub fn open_telling(
        options: StoreOptions,
        clock: Clock,
        faults: Faults,
        listener: RecoveryListener<'_>,
    ) -> Result<Arc<Self>, Error> {
        Self::begin_opening(options, clock, faults, listener)?.finish()
    }

    /// Does the same, except for the last step.
    pub(crate) fn begin_opening(
        options: StoreOptions,
        clock: Clock,
        faults: Faults,
        listener: RecoveryListener<'_>,
    ) -> Result<opening::Opening, Error> {
        recover::open(temporary::disk_for(&options), options, clock, faults, listener, None)
    }

    /// Opens the store of a member of a Raft group, which takes puts only in a term as leader.
    pub fn open_for_member(
        disk: Arc<dyn FileSystem>,
        options: StoreOptions,
        clock: Clock,
        faults: Faults,
        listener: RecoveryListener<'_>,
        bounds: FindBounds<'_>,
    ) -> Result<Arc<Self>, Error> {
        recover::open(disk, options, clock, faults, listener, Some(bounds))?.finish()
    }

    /// Opens the store on another file system than the operating system's.
    pub fn open_on(
        disk: Arc<dyn FileSystem>,
        options: StoreOptions,
        clock: Clock,
        faults: Faults,
    ) -> Result<Arc<Self>, Error> {
        recover::open(disk, options, clock, faults, &|_| {}, None)?.finish()
    }

    /// Marks the store as in use and starts its three threads.
    pub fn start(self: &Arc<Self>, lifecycle: &Lifecycle) -> Result<(), Error> {
        // Replaces a hint that recovery has rejected, before a kill could make it count.
        drop(self.note_dispatched());
        // A kill loses the queues that a temporary store has in memory.
        let mark = if self.is_temporary() { abort_file::mark_rebuilding } else { abort_file::mark_in_use };
        mark(&*self.disk, &self.options.load().abort_file)?;
        flush::start_threads(self, lifecycle)
    }

    /// Refuses puts from now on, dispatches and flushes everything, writes the checkpoint and removes the mark of a
    /// store in use; the mark stays if something is left undone. Blocks. Reads still work. A second call does nothing.
    pub fn stop(&self) {
        flush::stop(self);
    }

    /// Says whether the store ends with its server.
    #[inline]
    pub(crate) fn is_temporary(&self) -> bool {
        self.temporary.is_some()
    }

    /// Says whether the store is temporary and its server is stopping.
    pub(crate) fn is_discarded(&self) -> bool {
        self.temporary.as_ref().is_some_and(|directory| directory.is_discarded())
    }

    /// Returns the options in force.
    pub fn options(&self) -> Arc<StoreOptions> {
        self.options.load_full()
    }

    /// Changes the options, except paths and file sizes, which stay as they are.
    pub fn set_options(&self, options: StoreOptions) {
        let old = self.options.load_full();
        let new = StoreOptions {
            root: old.root.clone(),
            commit_log_dir: old.commit_log_dir.clone(),
            consume_queue_dir: old.consume_queue_dir.clone(),
            index_dir: old.index_dir.clone(),
            checkpoint_file: old.checkpoint_file.clone(),
            abort_file: old.abort_file.clone(),
            commit_log_file_bytes: old.commit_log_file_bytes,
            consume_queue_file_bytes: old.consume_queue_file_bytes,
            max_hash_slot_num: old.max_hash_slot_num,
            max_index_num: old.max_index_num,
            ..options
        };
        if !new.message_index_enable {
            self.index.may_lack_before(i64::MAX);
        }
        self.confirmed.want_slaves(new.slaves_wanted);
        // With the put lock, each put is wholly before or after the change.
        let tail = self.log.lock().ok();
        if self.flush_disk_type() == FlushDiskType::Async {
            self.sync_flush_from.store(self.log.written(), Ordering::Relaxed);
        }
        self.sync_flush.store(new.flush_disk_type == FlushDiskType::Sync, Ordering::SeqCst);
        drop(tail);
        self.options.store(Arc::new(new));
        self.threads.wake();
        self.dispatch();
    }

    #[inline]
    fn flush_disk_type(&self) -> FlushDiskType {
        if self.sync_flush.load(Ordering::Acquire) { FlushDiskType::Sync } else { FlushDiskType::Async }
    }

    /// Sets the listener that is called for arrivals; it replaces a former one.
    pub fn on_arrival(&self, listener: ArrivalListener) {
        self.listener.store(Some(Arc::new(listener)));
    }

    /// Returns the file system that the store works on, for other files that belong with the store.
    pub fn disk(&self) -> &dyn FileSystem {
        &*self.disk
    }

    /// Returns where the commit log begins.
    pub fn min_physical_offset(&self) -> PhysicalOffset {
        PhysicalOffset(self.log.min())
    }

    /// Returns where the commit log ends.
    pub fn max_physical_offset(&self) -> PhysicalOffset {
        PhysicalOffset(self.log.written())
    }

    /// Returns the offset up to which the commit log is on the disk.
    pub fn flushed_offset(&self) -> PhysicalOffset {
        PhysicalOffset(self.flushed.get())
    }

    /// Returns how many bytes of the commit log wait for dispatch.
    pub fn dispatch_behind_bytes(&self) -> i64 {
        (self.log.written() - self.dispatched.at()).max(0)
    }

    /// Says whether every message that consumers may see by now is in its queue. Another thread may still be entering one.
    pub fn has_dispatched(&self) -> bool {
        self.dispatched.at() >= self.confirmed()
    }

    /// Returns when the first record of the commit log was stored, milliseconds.
    pub fn earliest_store_timestamp(&self) -> Option<i64> {
        self.log.store_timestamp(self.log.min())
    }

    /// Returns the space on the volumes of the commit log and of the consume queues; zeros when unknown.
    pub fn disk_space(&self) -> (DiskSpace, DiskSpace) {
        let options = self.options.load();
        let space = |path| self.disk.space(path).unwrap_or_default();
        (space(&options.commit_log_dir), space(&options.consume_queue_dir))
    }

    /// Returns every topic that has queues with messages, and their ids in order. May list directories.
    pub fn topics_with_queues(&self) -> Vec<(Arc<str>, Vec<i32>)> {
        self.queues.topics()
    }

    /// Removes every queue of a topic; new messages begin at offset 0. The old records stay in the log until its files
    /// are deleted, but no start puts them back into queues. In a Raft group it happens when a majority knows of it.
    pub fn delete_topic(&self, topic: &str) -> Result<(), Error> {
        if self.quorum.is_some() {
            return self.ask_for_deletion(topic, DeletionKind::Topic);
        }
        let mut dispatcher = self.hold_dispatch();
        self.dispatch_held(&mut dispatcher);
        // No put may assign offsets in a queue that is being removed. The lock fails only after a put has panicked;
        // then no more follow.
        let _tail = self.log.lock().ok();
        if !self.queues.has_topic(topic) {
            return Ok(());
        }
        let mut deleted = self.deleted.lock().unwrap_or_else(PoisonError::into_inner);
        deleted.add(&*self.disk, topic, self.log.min(), self.log.written())?;
        drop(deleted);
        // Under SYNC_FLUSH some of its messages may not be flushed yet, and so not dispatched.
        dispatcher.deleted_until = self.log.written();
        self.lmqs.delete_parent(topic, self.log.written());
        if let Err(cause) = self.delete_on_slave(topic, DeletionKind::Topic) {
            tracing::error!(topic, "the slave keeps the deleted messages until its next start: {cause}");
        }
        self.queues.delete_topic(topic)
    }

    /// Makes a queue that never had a message begin at this offset; returns whether it does. Used to fill a new store
    /// with the messages of another one.
    pub fn begin_queue_at(&self, topic: &str, queue_id: i32, first: QueueOffset) -> Result<bool, Error> {
        let _tail = self.log.lock().ok();
        let Some(queue) = self.queues.get_or_new(topic, queue_id)? else { return Ok(false) };
        let next = &queue.next;
        let unused = queue.max() == 0 && next.load(Ordering::Relaxed) == 0;
        if unused {
            next.store(first.0, Ordering::Relaxed);
        }
        Ok(unused)
    }

    /// Removes queues whose messages are all gone from the log, except those of topics for which `keep` returns true;
    /// returns how many were removed. The reference keeps system topics. A member of a Raft group keeps all, because
    /// the others would go on with offsets that begin at 0 again here.
    pub fn clean_expired_consume_queues(&self, keep: &dyn Fn(&str) -> bool) -> Result<usize, Error> {
        if self.quorum.is_some() {
            return Ok(0);
        }
        self.queues.load_all()?;
        let log_min = self.log.min();
        let mut expired = Vec::new();
        self.queues.for_each(|queue| {
            if queue.max() > 0 && queue.max_physical() <= log_min && !keep(&queue.topic) {
                expired.push(Arc::clone(queue));
            }
        });
        let _dispatcher = self.hold_dispatch();
        let _tail = self.log.lock().ok();
        let mut removed = 0;
        for queue in expired {
            if queue.max_physical() <= log_min && queue.max() == queue.next.load(Ordering::Relaxed) {
                self.queues.delete_queue(&queue)?;
                removed += 1;
            }
        }
        Ok(removed)
    }

    /// Says whether puts are accepted.
    pub fn is_writeable(&self) -> bool {
        self.running_flags.bits.load(Ordering::Relaxed) == 0
    }

    /// Returns why puts are refused, in words for a person.
    pub fn refusal_reason(&self) -> Option<String> {
        self.refusal().map(String::from)
    }

    /// As [`Self::refusal_reason`], with a code.
    pub(crate) fn refusal(&self) -> Option<CodedText> {
        let reasons = self.running_flags.reasons.lock().unwrap_or_else(PoisonError::into_inner);
        reasons.values().next().cloned()
    }

    /// Refuses puts because of the broker's own state, such as being a slave, or accepts them again with `None`.
    pub fn forbid_puts(&self, reason: Option<&str>) {
        match reason {
            Some(reason) => self.refuse(RunningFlag::Forbidden, || reason::with_code(reason)),
            None => self.accept(RunningFlag::Forbidden),
        }
    }

    /// Rejects puts while a failed restore has left only a part of its messages, or accepts them again with `None`.
    pub(crate) fn set_unfinished_restore(&self, reason: Option<CodedText>) {
        match reason {
            Some(reason) => self.refuse(RunningFlag::UnfinishedRestore, || reason),
            None => self.accept(RunningFlag::UnfinishedRestore),
        }
    }

    fn refuse(&self, refusal: RunningFlag, reason: impl FnOnce() -> CodedText) {
        let mut reasons = self.running_flags.reasons.lock().unwrap_or_else(PoisonError::into_inner);
        let bits = self.running_flags.bits.fetch_or(refusal as u32, Ordering::SeqCst);
        let reason = reason();
        if bits & refusal as u32 == 0 && !matches!(refusal, RunningFlag::Stopped | RunningFlag::Forbidden) {
            tracing::error!(%reason, "the store is rejecting new messages");
        }
        reasons.insert(refusal, reason);
    }

    #[inline]
    fn accept(&self, refusal: RunningFlag) {
        if self.is_refused(refusal) {
            let mut reasons = self.running_flags.reasons.lock().unwrap_or_else(PoisonError::into_inner);
            self.running_flags.bits.fetch_and(!(refusal as u32), Ordering::SeqCst);
            reasons.remove(&refusal);
        }
    }

    #[inline]
    fn is_refused(&self, refusal: RunningFlag) -> bool {
        self.running_flags.bits.load(Ordering::Relaxed) & refusal as u32 != 0
    }

    /// Returns sums since the store was opened. Takes the put lock for a moment.
    pub fn counters(&self) -> StoreCounters {
        let mut counters = StoreCounters {
            put_failures: self.put_failures.load(Ordering::Relaxed),
            reads_found: self.reads.found.load(Ordering::Relaxed),
            reads_missed: self.reads.missed.load(Ordering::Relaxed),
            read_messages: self.reads.messages.load(Ordering::Relaxed),
            longest_read_ms: self.reads.longest_ms.load(Ordering::Relaxed),
            flushes: self.flushed.count(),
            ..StoreCounters::default()
        };
        if let Ok(tail) = self.log.lock() {
            (counters.put_messages, counters.put_bytes) = tail.sums();
        }
        (counters.dispatched_messages, counters.dispatch_failures) = self.dispatched.counts();
        counters
    }
}
