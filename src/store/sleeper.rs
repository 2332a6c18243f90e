//! Lets a thread sleep until the end of the log moves, without losing a wake-up.
//!
//! `tests/model.rs` runs this source over loom's atomics, which tries the possible orders of steps.

use super::sync::{AtomicBool, Ordering, fence};

/// Lets one thread sleep until another thread has written something.
///
/// The writer writes and then reads `asleep`; the sleeper sets `asleep` and then looks for something written. A full
/// fence stands between the two steps on either side.
#[derive(Debug, Default)]
pub(crate) struct Sleeper {
    asleep: AtomicBool,
}

impl Sleeper {
    /// Sleeps by `park` until the thread is woken, unless `is_due` finds something to do.
    pub(crate) fn sleep(&self, is_due: impl FnOnce() -> bool, park: impl FnOnce()) {
        self.asleep.store(true, Ordering::SeqCst);
        fence(Ordering::SeqCst);
        if !is_due() {
            park();
        }
        self.asleep.store(false, Ordering::SeqCst);
    }

    /// Says whether the thread sleeps and the caller must wake it, because no other thread will. The caller must have
    /// passed a full fence since it wrote.
    #[inline]
    pub(crate) fn must_be_woken(&self) -> bool {
        self.asleep.load(Ordering::Relaxed) && self.asleep.swap(false, Ordering::SeqCst)
    }
}
