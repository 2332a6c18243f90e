//! Frees the commit log of a temporary store after a reset, so that its size does not grow with the number of tests.
//!
//! Physical offsets never go back, so the log continues in its next file, and all earlier files are deleted. Snapshots and
//! responses in flight keep their mappings. Apache has no counterpart.

use std::sync::PoisonError;
use std::sync::atomic::Ordering;

use super::{Error, MessageStore, RunningFlag};

/// A shorter log is kept, because a new file costs more than a small reset.
pub(super) const FREED_BYTES_MIN: i64 = 16 << 20;

impl MessageStore {
    /// Deletes the log of a temporary store if it is long and holds only cleared messages. The caller makes sure that no slave
    /// follows it. The pages are freed in the background.
    pub(crate) fn free_cleared_log(&self) {
        if !self.is_temporary() || self.log.written() - self.log.min() < FREED_BYTES_MIN {
            return;
        }
        let _alone = self.deleting.lock().unwrap_or_else(PoisonError::into_inner);
        if self.begin_next_file()
            && let Err(error) = self.delete_earlier_files()
        {
            tracing::warn!(%error, "cannot delete the commit log files from before the reset");
        }
    }

    /// Continues the log in its next file if all its messages are cleared and dispatched; says whether it did.
    fn begin_next_file(&self) -> bool {
        let mut dispatcher = self.hold_dispatch();
        let _no_flush = self.flushed.hold();
        let Ok(mut tail) = self.log.lock() else { return false };
        let end = self.log.written();
        // Under SYNC_FLUSH, an undispatched message has a sender that waits for its flush.
        if self.cleared.load(Ordering::Relaxed) < end
            || dispatcher.at < end
            || self.is_refused(RunningFlag::Stopped)
            || self.is_refused(RunningFlag::Poisoned)
        {
            return false;
        }
        if let Err(error) = tail.begin_next_file(&self.log) {
            tracing::warn!(%error, "cannot begin a new commit log file, so the old messages keep their disk space");
            return false;
        }
        let next = self.log.written();
        // The unused rest of the file must not count as waiting for a flush or for dispatch.
        self.flushed.begin_at(next);
        dispatcher.at = next;
        self.dispatched.publish(&dispatcher);
        // A reset before the log's beginning would be forgotten, and a start would take its messages for expired ones.
        self.cleared.store(next, Ordering::Relaxed);
        self.deleted().clear(next);
        true
    }

    fn delete_earlier_files(&self) -> Result<(), Error> {
        self.deleted().write(&*self.disk)?;
        let (files, cleared) = (self.log.files(), self.cleared.load(Ordering::Relaxed));
        // While this thread holds the files, it does not unmap them, which takes time in proportion to their size.
        let held = Vec::clone(&files.files());
        while self.log.min() < cleared && files.remove_first()? {}
        drop(held);
        self.threads.make_room();
        self.trim_to_log()
    }
}
