//! Bounds the memory and CPU time that calls take beyond what their clients sent.
//!
//! Gzip expands a thousandfold, and an empty element of two bytes decodes into a struct. Each call has its own limits;
//! a [`MemoryBudget`] bounds all calls together, and large inflations run one at a time outside the network threads. Large
//! bodies that are delivered or hashed leave those threads through [`aside`].

use std::io::Read as _;
use std::sync::Arc;

use bytes::Bytes;
use flate2::read::GzDecoder;
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};

use crate::lifecycle::{blocking, spawn_blocking};

/// Size of each budget, in bytes.
const BUDGET_BYTES: usize = 64 << 20;
/// Memory that a request may take uncharged: this many bytes, and [`FREE_FACTOR`] times its size on the wire.
const FREE_BYTES: usize = 4 << 10;
const FREE_FACTOR: usize = 8;
/// Memory that one decoded element of a repeated field takes beside its text, roughly.
pub(super) const ELEMENT_BYTES: usize = 128;
/// Most bytes that are inflated or hashed while a network thread's other connections wait.
pub(super) const INLINE_BYTES_MAX: usize = 64 << 10;
const ASIDE_MAX: usize = 8;

/// Memory that many calls or clients share.
pub(super) struct MemoryBudget {
    /// What takes the memory, for the error message.
    subject: &'static str,
    free: Arc<Semaphore>,
}

/// A part of a [`MemoryBudget`], returned when dropped.
#[derive(Default)]
pub(super) struct Charge(Option<OwnedSemaphorePermit>);

/// A budget is used up.
#[derive(Debug, thiserror::Error)]
#[error("{0} may use at most {mib} MiB of memory in total; try again later", mib = BUDGET_BYTES >> 20)]
pub(super) struct BudgetExceeded(&'static str);

impl MemoryBudget {
    pub(super) fn new(subject: &'static str) -> Self {
        Self { subject, free: Arc::new(Semaphore::new(BUDGET_BYTES)) }
    }

    /// Raises `charge` to cover `memory_bytes` that came from `wire_bytes`. A charge never shrinks, because the buffers of
    /// a stream do not.
    pub(super) fn cover(
        &self,
        charge: &mut Charge,
        memory_bytes: usize,
        wire_bytes: usize,
    ) -> Result<(), BudgetExceeded> {
        let charged = charge.0.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        let missing = memory_bytes.saturating_sub(FREE_BYTES + FREE_FACTOR * wire_bytes + charged);
        if missing == 0 {
            return Ok(());
        }
        let more =
            u32::try_from(missing).ok().and_then(|it| self.free.clone().try_acquire_many_owned(it).ok());
        let mut more = more.ok_or(BudgetExceeded(self.subject))?;
        if let Some(former) = charge.0.take() {
            more.merge(former);
        }
        charge.0 = Some(more);
        Ok(())
    }
}

/// Why gzip data was not inflated.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum InflateError {
    Corrupt,
    TooLarge,
}

/// Inflates gzip data for all calls.
#[derive(Default)]
pub(super) struct Inflater(Arc<Mutex<()>>);

impl Inflater {
    /// Inflates at most `bytes_max` bytes for a call that has inflated `inflated_before` already.
    pub(super) async fn inflate(
        &self,
        packed: Bytes,
        bytes_max: usize,
        inflated_before: usize,
    ) -> Result<Bytes, InflateError> {
        let inline_max = INLINE_BYTES_MAX.saturating_sub(inflated_before).min(bytes_max);
        if packed.len() <= inline_max {
            match gunzip(&packed, inline_max) {
                Err(InflateError::TooLarge) if inline_max < bytes_max => {}
                done => return done,
            }
        }
        // The thread holds the lock, so a cancelled call does not let the next one start early.
        let turn = self.0.clone().lock_owned().await;
        let inflating = spawn_blocking(move || {
            let _turn = turn;
            gunzip(&packed, bytes_max)
        });
        inflating.await.unwrap_or(Err(InflateError::Corrupt))
    }
}

/// Runs `work` while another thread takes over this one's other connections. Each large body takes a thread and memory, so
/// beyond [`ASIDE_MAX`] at a time the connections wait.
pub(super) fn aside<T>(work: impl FnOnce() -> T) -> T {
    static PLACES: Semaphore = Semaphore::const_new(ASIDE_MAX);
    match PLACES.try_acquire() {
        Ok(_place) => blocking(work),
        Err(_) => work(),
    }
}

fn gunzip(packed: &[u8], bytes_max: usize) -> Result<Bytes, InflateError> {
    let mut whole = Vec::new();
    let read = GzDecoder::new(packed).take(bytes_max as u64 + 1).read_to_end(&mut whole);
    if read.map_err(|_| InflateError::Corrupt)? > bytes_max {
        return Err(InflateError::TooLarge);
    }
    whole.shrink_to_fit();
    Ok(whole.into())
}
