//! The keeper thread: flushes the consume queues, links and flushes the index, writes the checkpoint, releases the
//! mappings and files of idle queues, and deletes old files; mirrors `FlushConsumeQueueService`, and the timers of
//! `DefaultMessageStore`.
//!
//! While queues wait for the disk it runs every `flushIntervalConsumeQueue`, otherwise every `cleanResourceInterval`,
//! unless dispatch wakes it. The checkpoint guarantees only what was flushed without a failure: a failed flush
//! poisons the store (see `flush`). A queue that cannot be opened waits for the next round.

use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use super::checkpoint::Field;
use super::consume_queue::ConsumeQueue;
use super::dispatch::Dispatcher;
use super::flush::FlushInterval;
use super::{Error, MessageStore, RunningFlag};

/// Number of waiting queues above which the whole volume is flushed: flushing a file costs the disk more than writing
/// its page.
const QUEUES_KEPT_SINGLY_MAX: usize = 1_024;
/// Time without appends after which a queue gives its window to others. Making one costs more than many puts.
const IDLE_NS: u64 = 60_000_000_000;

/// When the keeper thread last did what is not due in every round.
#[derive(Debug)]
pub(crate) struct Rounds {
    flush_interval: FlushInterval,
    idle_ns: u64,
    retention_ns: u64,
}

impl Rounds {
    /// Begins to count now.
    pub(crate) fn new(now_ns: u64) -> Self {
        Self { flush_interval: FlushInterval::new(now_ns), idle_ns: now_ns, retention_ns: now_ns }
    }
}

/// The queues that wait for the disk, and how far dispatch was at that moment.
pub(crate) struct DirtyQueues {
    pub(crate) queues: Vec<Arc<ConsumeQueue>>,
    /// Store timestamp of the last message that was dispatched.
    timestamp: i64,
    /// The offset up to which the log was dispatched: entries of all messages before it are in these queues, or on the
    /// disk.
    dispatched: i64,
}

impl MessageStore {
    /// Runs the keeper thread until the store stops.
    pub(crate) fn keeper_loop(&self) {
        let mut rounds = Rounds::new(self.clock.elapsed_ns());
        // Done before the checkpoint guarantees anything, and so that a stop need not wait for it.
        if let Err(error) = self.sync_earlier_writes() {
            self.poison(&error);
        }
        while !self.threads.is_stopping() {
            let options = self.options.load_full();
            let busy = !self.mark_keeper_idle();
            let pause_ms = if busy {
                options.flush_interval_consume_queue_ms
            } else {
                options.clean_resource_interval_ms
            };
            std::thread::park_timeout(Duration::from_millis(pause_ms.max(10)));
            let woken = !busy && !self.threads.keeper_idle.swap(false, Ordering::SeqCst);
            if woken && self.has_to_keep() {
                // The queues that are to be flushed now have their own interval.
                continue;
            }
            if !self.threads.is_stopping() {
                self.keep_round(&mut rounds);
            }
        }
    }

    /// Marks the keeper thread as idle unless it has work, and says whether it did.
    pub(super) fn mark_keeper_idle(&self) -> bool {
        // Under this lock, a dispatch either has left its work or will see the mark.
        let _dispatcher = self.hold_dispatch();
        let is_idle = !self.has_to_keep();
        self.threads.keeper_idle.store(is_idle, Ordering::SeqCst);
        is_idle
    }

    /// Wakes the keeper thread if it is idle and has work now. The caller holds the dispatcher's lock.
    #[inline]
    pub(super) fn wake_idle_keeper(&self) {
        if self.threads.keeper_idle.load(Ordering::Relaxed) && self.has_to_keep() {
            self.threads.keeper_idle.store(false, Ordering::SeqCst);
            self.threads.wake_keeper();
        }
    }

    fn has_to_keep(&self) -> bool {
        let waiting = self.queues.is_dirty() || self.is_refused(RunningFlag::QueueError);
        waiting && !self.is_refused(RunningFlag::Poisoned)
    }

    /// Does what is due after each interval.
    pub(crate) fn keep_round(&self, rounds: &mut Rounds) {
        let options = self.options.load_full();
        let now_ns = self.clock.elapsed_ns();
        if self.is_refused(RunningFlag::QueueError) {
            self.dispatch();
        }
        if let Err(error) = self.index.link_unless_busy() {
            // Look-ups find these entries anyway, and the next flush reports the error.
            tracing::debug!(%error, "cannot link index entries");
        }
        let thorough_ms = options.flush_consume_queue_thorough_interval_ms;
        let usual = options.flush_consume_queue_least_pages;
        let least_pages = rounds.flush_interval.least_pages(now_ns, thorough_ms, usual);
        if self.has_to_keep()
            && let Err(error) = self.keep(least_pages)
        {
            tracing::error!(%error, "cannot flush consume queues");
        }
        if now_ns - rounds.idle_ns >= IDLE_NS {
            rounds.idle_ns = now_ns;
            self.queues.unmap_idle();
        }
        self.log.files().unmap_retired();
        self.lmqs.unmap_retired();
        self.check_disk_space();
        if now_ns - rounds.retention_ns >= options.clean_resource_interval_ms.saturating_mul(1_000_000) {
            rounds.retention_ns = now_ns;
            self.retain();
        }
    }

    /// Completes the hash chains in the index files now, for someone who reads their bytes.
    #[cfg(feature = "cli")]
    pub(crate) fn link_index(&self) -> Result<(), Error> {
        self.index.link()
    }

    /// Flushes queues with at least `least_pages` pages waiting; with 0 all of them, the index and the checkpoint. A
    /// failed flush poisons the store.
    pub(crate) fn keep(&self, least_pages: u32) -> Result<(), Error> {
        let _alone = self.keeping.lock().unwrap_or_else(PoisonError::into_inner);
        self.check_poison()?;
        self.keep_unpoisoned(least_pages).inspect_err(|error| {
            if error.is_failed_flush() {
                self.poison(error);
            }
            // The queues wait again, and the keeper thread may have become idle while they were taken.
            let _dispatcher = self.hold_dispatch();
            self.wake_idle_keeper();
        })
    }

    fn keep_unpoisoned(&self, least_pages: u32) -> Result<(), Error> {
        let DirtyQueues { queues, timestamp, dispatched } = self.take_waiting_queues();
        if !self.is_temporary() {
            self.queues.flush(queues, least_pages, QUEUES_KEPT_SINGLY_MAX)?;
            if least_pages == 0 {
                self.index.flush()?;
                self.sync_earlier_writes()?;
            }
        }
        if least_pages == 0 { self.update_checkpoint(timestamp, dispatched) } else { Ok(()) }
    }

    /// Saves the LMQs and notes how far the queues are flushed, unless a stop has begun, which writes newer values.
    fn update_checkpoint(&self, timestamp: i64, dispatched: i64) -> Result<(), Error> {
        let _alone = self.checkpointing.lock().unwrap_or_else(PoisonError::into_inner);
        if self.threads.is_stopping() {
            return Ok(());
        }
        self.save_lmqs()?;
        if self.is_temporary() {
            // The checkpoint must not vouch for queues that are only in memory.
            return Ok(());
        }
        self.checkpoint.set(Field::Logics, timestamp);
        self.checkpoint.set_safe(dispatched.min(self.flushed.get()));
        self.checkpoint.flush(&*self.disk)
    }

    /// Flushes, once, what was written before this process began and what recovery changed.
    pub(crate) fn sync_earlier_writes(&self) -> Result<(), Error> {
        if self.flushed.earlier_unsynced.load(Ordering::SeqCst) {
            let options = self.options.load();
            for dir in
                [&options.root, &options.commit_log_dir, &options.consume_queue_dir, &options.index_dir]
            {
                if dir.exists() {
                    self.disk.sync_volume(dir)?;
                }
            }
            self.flushed.earlier_unsynced.store(false, Ordering::SeqCst);
        }
        Ok(())
    }

    /// Notes in the checkpoint how far dispatch is, and returns the dispatcher's lock.
    pub(super) fn note_dispatched(&self) -> MutexGuard<'_, Dispatcher> {
        let dispatcher = self.hold_dispatch();
        if dispatcher.last_record >= 0 {
            self.checkpoint.set(Field::Confirm, dispatcher.last_record);
        }
        dispatcher
    }

    /// Takes the queues that wait for a flush, and notes in the checkpoint how far dispatch is.
    pub(crate) fn take_waiting_queues(&self) -> DirtyQueues {
        let dispatcher = self.note_dispatched();
        DirtyQueues {
            queues: self.queues.take_dirty(),
            timestamp: dispatcher.timestamp,
            dispatched: dispatcher.at,
        }
    }
}
