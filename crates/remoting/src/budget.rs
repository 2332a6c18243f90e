//! Bounds what all connections of a process together keep of requests that have not arrived whole, and of gRPC answers that
//! nobody reads.
//!
//! A frame of up to 16 MiB is kept until its last byte arrives, and a peer may never send that byte. Each connection
//! reports how much it keeps, and so does each call of the gRPC endpoint; when the sum is too large, those whose requests
//! have been incomplete longest are closed. Apache has no such bound.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;

/// Most bytes of unfinished frames that a process keeps.
pub const UNFINISHED_BYTES_MAX: usize = 256 << 20;

/// Bytes that a connection may keep uncounted, so that small requests cost nothing here. The system keeps more per
/// socket.
const UNCOUNTED_BYTES: usize = 16 << 10;

/// A bound that connections share.
pub struct FrameBudget {
    bytes_max: usize,
    kept: Mutex<Kept>,
}

#[derive(Default)]
struct Kept {
    bytes: usize,
    /// Incomplete frames by number; the oldest has the lowest.
    frames: BTreeMap<u64, Unfinished>,
    next: u64,
}

struct Unfinished {
    holder: Arc<dyn Holder>,
    bytes: usize,
}

/// Whoever keeps an unfinished request.
#[doc(hidden)]
pub trait Holder: Send + Sync + 'static {
    /// Makes the holder look at its [`Share`] again, find that it is gone, and give the request up.
    fn close(&self);
}

/// One connection's part of the budget; given back when dropped.
#[derive(Default)]
#[doc(hidden)]
pub struct Share {
    /// `None` for connections that we opened: only answers to our own requests arrive there.
    budget: Option<Arc<FrameBudget>>,
    /// Number of the frame that is counted.
    frame: Option<u64>,
    /// Whether that frame has arrived whole, so that the bytes kept now belong to a later one.
    done: bool,
}

/// The connection must be closed: the budget is used up, and its frame has been incomplete longest.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "partial requests and unread responses exceeded {0} MiB in total, and this connection was the slowest"
)]
#[doc(hidden)]
pub struct TooSlow(usize);

impl FrameBudget {
    /// Makes a budget apart from the shared one.
    pub fn new(bytes_max: usize) -> Arc<Self> {
        Arc::new(Self { bytes_max, kept: Mutex::default() })
    }

    /// Returns the budget that all listeners of this process share.
    pub fn of_process() -> Arc<Self> {
        static SHARED: LazyLock<Arc<FrameBudget>> = LazyLock::new(|| FrameBudget::new(UNFINISHED_BYTES_MAX));
        SHARED.clone()
    }

    /// Returns how many bytes are kept now.
    pub fn kept(&self) -> usize {
        self.kept.lock().bytes
    }
}

impl Share {
    #[doc(hidden)]
    pub fn of(budget: Arc<FrameBudget>) -> Self {
        Self { budget: Some(budget), frame: None, done: false }
    }

    /// Notes that a frame has been served.
    #[inline]
    #[doc(hidden)]
    pub fn frame_done(&mut self) {
        self.done = true;
    }

    /// Reports how many bytes the connection keeps now; fails when the connection must be closed to make room.
    #[inline]
    #[doc(hidden)]
    pub fn keep(&mut self, bytes: usize, holder: &Arc<impl Holder>) -> Result<(), TooSlow> {
        if self.frame.is_none() && bytes < UNCOUNTED_BYTES { Ok(()) } else { self.count(bytes, holder) }
    }

    fn count(&mut self, bytes: usize, holder: &Arc<impl Holder>) -> Result<(), TooSlow> {
        let Some(budget) = &self.budget else { return Ok(()) };
        let too_slow = TooSlow(budget.bytes_max >> 20);
        let mut kept = budget.kept.lock();
        if let Some(frame) = self.frame {
            let Some(unfinished) = kept.frames.get_mut(&frame) else { return Err(too_slow) };
            let former = std::mem::replace(&mut unfinished.bytes, bytes);
            kept.bytes = kept.bytes - former + bytes;
            if self.done || bytes < UNCOUNTED_BYTES {
                kept.remove(frame);
                self.frame = None;
            }
        }
        self.done = false;
        if self.frame.is_none() && bytes >= UNCOUNTED_BYTES {
            let frame = kept.next;
            kept.next += 1;
            kept.bytes += bytes;
            kept.frames.insert(frame, Unfinished { holder: holder.clone(), bytes });
            self.frame = Some(frame);
        }
        while kept.bytes > budget.bytes_max
            && let Some((frame, slowest)) = kept.frames.pop_first()
        {
            kept.bytes -= slowest.bytes;
            if self.frame == Some(frame) {
                return Err(too_slow);
            }
            slowest.holder.close();
        }
        Ok(())
    }
}

impl Kept {
    fn remove(&mut self, frame: u64) {
        if let Some(gone) = self.frames.remove(&frame) {
            self.bytes -= gone.bytes;
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        if let (Some(budget), Some(frame)) = (&self.budget, self.frame) {
            budget.kept.lock().remove(frame);
        }
    }
}
