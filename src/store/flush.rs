//! Flushes the commit log, starts the store's threads, and stops the store; mirrors `FlushRealTimeService` and
//! `GroupCommitService`.
//!
//! The flush thread flushes the commit log: at intervals under ASYNC_FLUSH, as soon as something is written under
//! SYNC_FLUSH, where one flush serves every put before it. It sleeps while nothing is written; a put wakes it, and no
//! wake-up is lost (see `sleeper`).
//!
//! The room thread makes room ahead of the log's end (see `preallocate`). If it misses a wake-up, the next put only
//! takes longer, and wakes it again. It also unmaps the files that a reset has deleted (see `cleared_log`).
//!
//! After a failed flush it is unknown what the disk holds: the system may take the pages for written, and a second
//! flush would succeed without writing them. So the store is poisoned: it refuses puts, flushes nothing more and leaves
//! the checkpoint alone, but serves reads. Its mark of a store in use makes the next start write everything again that
//! the checkpoint does not guarantee. An injected fault ([`FaultPoint::Flush`]) fails one flush without poisoning the
//! store.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::thread::Thread;
use std::time::Duration;

use tokio::sync::watch;

use super::checkpoint::Field;
use super::sleeper::Sleeper;
use super::{Error, FlushDiskType, MessageStore, RunningFlag};
use crate::faults::{Event, FaultPoint};
use crate::lifecycle::Lifecycle;
use rmq_lite_text::{CodedText, coded};

/// Announced by [`Flushed`] when nothing will be flushed any more.
pub(crate) const FAILED: i64 = i64::MIN;
/// Pause after a failed attempt to flush or to make room.
const FAULT_PAUSE: Duration = Duration::from_millis(10);
/// Time that a stop spends on flushing queues, each of which waits for the disk; the rest is left to the operating
/// system.
const STOP_FLUSH_NS: u64 = 80_000_000;
const PAGE_BYTES: i64 = 4_096;

/// The offset up to which the commit log is on the disk, to be read or waited for.
#[derive(Debug)]
pub(crate) struct Flushed {
    at: AtomicI64,
    count: AtomicU64,
    changed: watch::Sender<i64>,
    /// One flush at a time.
    lock: Mutex<()>,
    /// Whether the flush thread's last try failed.
    failing: AtomicBool,
    /// Whether data from before this start may not be on the disk: what a killed process left in memory, or what
    /// recovery changed.
    pub(crate) earlier_unsynced: AtomicBool,
}

impl Flushed {
    /// Begins with a log that is flushed up to `at`; `earlier_unsynced` says that other data may not be on the disk either.
    pub(crate) fn new(at: i64, earlier_unsynced: bool) -> Self {
        let changed = watch::Sender::new(at);
        Self {
            at: AtomicI64::new(at),
            count: AtomicU64::new(0),
            changed,
            lock: Mutex::new(()),
            failing: AtomicBool::new(false),
            earlier_unsynced: AtomicBool::new(earlier_unsynced),
        }
    }

    #[inline]
    pub(crate) fn get(&self) -> i64 {
        self.at.load(Ordering::Acquire)
    }

    /// Returns how many flushes there were.
    pub(crate) fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    /// Returns a receiver of the positions of later flushes.
    pub(crate) fn subscribe(&self) -> watch::Receiver<i64> {
        self.changed.subscribe()
    }

    fn advance(&self, at: i64) {
        self.at.store(at, Ordering::Release);
        self.count.fetch_add(1, Ordering::Relaxed);
        self.changed.send_replace(at);
    }

    /// Prevents flushes of the log for as long as the guard lives.
    pub(crate) fn hold(&self) -> std::sync::MutexGuard<'_, ()> {
        self.lock.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Begins again with a new log, which begins at `at`. The caller prevents flushes.
    pub(crate) fn begin_at(&self, at: i64) {
        self.at.store(at, Ordering::Release);
        self.changed.send_replace(at);
    }

    fn fail(&self) {
        self.changed.send_replace(FAILED);
    }
}

/// Decides when everything is flushed, however little it is.
#[derive(Debug)]
pub(crate) struct FlushInterval {
    thorough_ns: u64,
}

impl FlushInterval {
    /// Begins to count now.
    pub(crate) fn new(now_ns: u64) -> Self {
        Self { thorough_ns: now_ns }
    }

    /// Returns how many pages must wait for a flush to be worth it now: `usual`, but 0 once in `thorough_interval_ms`.
    pub(crate) fn least_pages(&mut self, now_ns: u64, thorough_interval_ms: u64, usual: u32) -> u32 {
        if now_ns - self.thorough_ns < thorough_interval_ms.saturating_mul(1_000_000) {
            return usual;
        }
        self.thorough_ns = now_ns;
        0
    }
}

/// The store's threads, for waking them.
#[derive(Debug, Default)]
pub(crate) struct Threads {
    flush: OnceLock<Thread>,
    keeper: OnceLock<Thread>,
    room: OnceLock<Thread>,
    /// Whether the room thread was woken and has not looked yet.
    room_called: AtomicBool,
    sleeper: Sleeper,
    /// Set while the keeper thread sleeps until its next search for old files, because no queue waits for the disk.
    pub(super) keeper_idle: AtomicBool,
    stopping: AtomicBool,
}

impl Threads {
    /// Wakes the flush thread if it sleeps because there was nothing to do.
    #[inline]
    pub(crate) fn wake_if_asleep(&self) {
        if self.sleeper.must_be_woken() {
            self.wake_flush();
        }
    }

    /// Wakes the room thread, unless it was woken already.
    pub(crate) fn make_room(&self) {
        if !self.room_called.swap(true, Ordering::AcqRel)
            && let Some(thread) = self.room.get()
        {
            thread.unpark();
        }
    }

    pub(super) fn wake_keeper(&self) {
        if let Some(thread) = self.keeper.get() {
            thread.unpark();
        }
    }

    pub(super) fn wake_flush(&self) {
        if let Some(thread) = self.flush.get() {
            thread.unpark();
        }
    }

    /// Wakes every thread.
    pub(crate) fn wake(&self) {
        for thread in [&self.flush, &self.keeper, &self.room] {
            if let Some(thread) = thread.get() {
                thread.unpark();
            }
        }
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::SeqCst)
    }
}

/// Starts the flush, the room and the keeper thread.
pub(crate) fn start_threads(store: &Arc<MessageStore>, lifecycle: &Lifecycle) -> Result<(), Error> {
    // Also checked here, because the keeper thread first does so later, and the first put must be refused if there is
    // no space.
    store.check_disk_space();
    let no_thread = |name: &str| Error::io("start a thread for", std::path::Path::new(name));
    let flushing = Arc::clone(store);
    let body = move || {
        let _ = flushing.threads.flush.set(std::thread::current());
        flushing.flush_loop();
    };
    lifecycle.thread("store-flush", body).map_err(no_thread("the commit log"))?;
    let making = Arc::clone(store);
    let body = move || {
        let _ = making.threads.room.set(std::thread::current());
        making.room_loop();
    };
    lifecycle.thread("store-room", body).map_err(no_thread("commit log preallocation"))?;
    let keeping = Arc::clone(store);
    let body = move || {
        let _ = keeping.threads.keeper.set(std::thread::current());
        keeping.keeper_loop();
    };
    lifecycle.thread("store-keeper", body).map_err(no_thread("the consume queues"))
}

/// Ends the store's work. See [`MessageStore::stop`].
pub(crate) fn stop(store: &MessageStore) {
    stop_within(store, STOP_FLUSH_NS);
}

/// Does the same with another time limit for flushing queues.
pub(crate) fn stop_within(store: &MessageStore, flush_ns: u64) {
    if store.threads.stopping.swap(true, Ordering::SeqCst) {
        return;
    }
    store.refuse(RunningFlag::Stopped, || coded!("store-stopping", "the broker is stopping"));
    // The thread that holds the put lock now does the last put: each put checks for a refusal again under the lock.
    drop(store.log.lock());
    store.threads.wake();
    if store.is_discarded() {
        return;
    }
    if let Err(error) = store.log.give_back_room() {
        tracing::warn!(%error, "cannot release preallocated disk space");
    }
    let finished = finish(store, flush_ns);
    if let Err(error) = &finished {
        store.poison(error);
        tracing::error!(%error, "cannot close the store cleanly; the next start will recover it");
    }
    let abort_file = store.options.load().abort_file.clone();
    let behind = store.dispatch_behind_bytes();
    match finished {
        Ok(0) if behind == 0 && !store.is_refused(RunningFlag::Poisoned) => {
            if let Err(error) = super::queue_inventory::write(store) {
                tracing::warn!(%error, "cannot write the queue list; the next start will not detect missing queues");
            }
            if let Err(error) = store.disk.remove(&abort_file) {
                tracing::error!(%error, path = %abort_file.display(), "cannot remove the abort file");
            }
        }
        Ok(left) if behind == 0 && !store.is_refused(RunningFlag::Poisoned) => {
            tracing::info!(
                queues = left,
                "left some consume queues for the operating system to flush; they will be checked if it crashes first"
            );
        }
        _ => {
            tracing::warn!(behind, "keeping the abort file; the next start will recover the store");
        }
    }
}

/// Flushes the log, and the queues as far as time allows; returns how many queues are left to the operating system.
/// These are in the page cache, and the mark of a store in use names the present boot of the system: a start in the
/// same boot trusts them, a start after another boot checks them.
fn finish(store: &MessageStore, flush_ns: u64) -> Result<usize, Error> {
    // Later updates of the checkpoint see the stop.
    drop(store.checkpointing.lock());
    store.check_poison()?;
    store.flush_commit_log(0)?;
    store.dispatch();
    store.close_lmqs()?;
    store.index.link()?;
    if store.is_temporary() {
        store.queues.write_out()?;
        store.sync_earlier_writes()?;
    }
    if store.flushed.earlier_unsynced.load(Ordering::SeqCst) {
        // Only a flush of the whole volume would help, which can take long.
        return Ok(1);
    }
    drop(store.note_dispatched());
    // A concurrent `keep` may have taken queues from the list of waiting ones without having flushed them yet.
    let mut waiting = Vec::new();
    store.queues.for_each(|queue| waiting.extend((!queue.is_on_disk()).then(|| queue.clone())));
    let timestamp = store.log.last_timestamp();
    let began_ns = store.clock.elapsed_ns();
    for (done, queue) in waiting.iter().enumerate() {
        if !store.is_temporary() && store.clock.elapsed_ns() - began_ns >= flush_ns {
            return Ok(waiting.len() - done);
        }
        queue.flush(store.queues.space(), 0)?;
    }
    store.queues.sync_names(&waiting)?;
    store.index.flush()?;
    store.checkpoint.set(Field::Logics, timestamp);
    store.checkpoint.set_safe(store.flushed.get().min(store.dispatched.at()));
    store.checkpoint.flush(&*store.disk)?;
    Ok(0)
}

impl MessageStore {
    /// Flushes the commit log if at least `least_pages` pages wait; says whether it did.
    pub(crate) fn flush_commit_log(&self, least_pages: u32) -> Result<bool, Error> {
        let _one = self.flushed.lock.lock().unwrap_or_else(PoisonError::into_inner);
        // The timestamp is read first: it must not be that of a record written after `end` was read.
        let timestamp = self.log.last_timestamp();
        let (from, end) = (self.flushed.get(), self.log.written());
        if from >= end || end / PAGE_BYTES - from / PAGE_BYTES < i64::from(least_pages) {
            return Ok(false);
        }
        self.check_poison()?;
        if self.faults.strikes(FaultPoint::Flush, Event::default) {
            return Ok(false);
        }
        let flushed = self.log.flush(&*self.disk, from, end).and_then(|()| {
            self.checkpoint.set(Field::Physic, timestamp);
            self.checkpoint.set_whole(end);
            if self.log.has_doubtful(from) { self.checkpoint.flush(&*self.disk) } else { Ok(()) }
        });
        if let Err(error) = flushed {
            self.poison(&error);
            return Err(error);
        }
        self.flushed.advance(end);
        Ok(true)
    }

    /// Returns once everything that was put before is on the disk; blocks. After an error nothing that depends on these
    /// messages may be saved: after a power cut it could still be there without them.
    ///
    /// The caller may hold a lock that the arrival listener needs. So under SYNC_FLUSH the flush thread dispatches what
    /// is flushed here.
    pub fn flush_all(&self) -> Result<(), Error> {
        let end = self.log.written();
        if self.flushed.get() < end && self.flush_commit_log(0)? {
            self.threads.wake_flush();
            return Ok(());
        }
        // The log of a member of a Raft group may have been cut meanwhile.
        if self.flushed.get() < end.min(self.log.written()) { Err(Error::Unflushed) } else { Ok(()) }
    }

    /// Fails once a flush has failed.
    pub(crate) fn check_poison(&self) -> Result<(), Error> {
        if self.is_refused(RunningFlag::Poisoned) {
            let reason = self.refusal_reason().unwrap_or_default();
            return Err(Error::Poisoned { reason });
        }
        Ok(())
    }

    /// Poisons the store if the error is a failed flush. Any other error, such as a file that cannot be opened for lack
    /// of descriptors, has lost nothing, and the next attempt may succeed.
    pub(crate) fn poison(&self, error: &Error) {
        if !error.is_failed_flush() || self.is_refused(RunningFlag::Poisoned) {
            return;
        }
        self.refuse(RunningFlag::Poisoned, || {
            coded!(
                "flush-failed",
                "a flush failed, so the data on disk may be incomplete; restart the broker: {cause}",
                cause = CodedText::of_error(error)
            )
        });
        self.flushed.fail();
        if let Err(error) = super::abort_file::mark_flush_failed(&*self.disk, &self.options.load().abort_file)
        {
            tracing::error!(%error, "cannot record the failed flush for the next start");
        }
    }

    fn flush_loop(&self) {
        let mut flush_interval = FlushInterval::new(self.clock.elapsed_ns());
        while !self.threads.is_stopping() {
            if self.flush_disk_type() == FlushDiskType::Sync && self.dispatched.at() < self.confirmed() {
                // Another thread flushed, in `flush_all`, or the flush came before the change to SYNC_FLUSH.
                self.dispatch();
            }
            let poisoned = self.is_refused(RunningFlag::Poisoned);
            if poisoned || self.flushed.get() >= self.log.written() {
                self.sleep_until_written(poisoned);
                continue;
            }
            if self.flush_disk_type() == FlushDiskType::Sync {
                if self.try_flush(0) {
                    self.dispatch();
                } else {
                    std::thread::park_timeout(FAULT_PAUSE);
                }
            } else {
                let pause_ms = self.options.load().flush_interval_commit_log_ms.max(1);
                std::thread::park_timeout(Duration::from_millis(pause_ms));
                self.flush_at_interval(&mut flush_interval);
            }
        }
    }

    /// Does what is due after each `flushIntervalCommitLog` under ASYNC_FLUSH.
    pub(crate) fn flush_at_interval(&self, flush_interval: &mut FlushInterval) {
        let options = self.options.load();
        let thorough_ms = options.flush_commit_log_thorough_interval_ms;
        let usual = options.flush_commit_log_least_pages;
        let least_pages = flush_interval.least_pages(self.clock.elapsed_ns(), thorough_ms, usual);
        self.try_flush(least_pages);
    }

    /// Flushes, and says whether it did; logs only the first of consecutive failures.
    fn try_flush(&self, least_pages: u32) -> bool {
        let flushed = self.flush_commit_log(least_pages);
        if let Err(error) = &flushed
            && !self.flushed.failing.load(Ordering::Relaxed)
        {
            tracing::error!(%error, "cannot flush the commit log");
        }
        self.flushed.failing.store(flushed.is_err(), Ordering::Relaxed);
        flushed.unwrap_or(false)
    }

    /// Sleeps until a put wakes the thread; returns at once if there is something to flush.
    fn sleep_until_written(&self, poisoned: bool) {
        let is_written = || !poisoned && self.flushed.get() < self.log.written();
        self.threads.sleeper.sleep(|| is_written() || self.threads.is_stopping(), std::thread::park);
    }

    fn room_loop(&self) {
        while !self.threads.is_stopping() {
            self.threads.room_called.store(false, Ordering::Release);
            if self.is_temporary() {
                // First, so that a restore gets the pages that its reset has freed.
                self.log.files().unmap_retired();
            }
            if self.log.wants_room()
                && let Err(error) = self.log.make_room()
            {
                // The put that needs the room tries again and reports the error to its client.
                tracing::debug!(%error, "cannot preallocate commit log space");
                std::thread::park_timeout(FAULT_PAUSE);
            }
            if !self.log.wants_room() {
                std::thread::park();
            }
        }
    }
}
