//! Asks the processor to load memory into its cache, so that several cache misses overlap with each other and with work.
//!
//! A prefetch changes no result. It does nothing on processors other than x86-64, where its effect is not measured.

use std::sync::atomic::{AtomicUsize, Ordering};

const CACHE_LINE_BYTES: usize = 64;

/// Starts to load all of a small value.
#[inline]
pub fn prefetch<T: ?Sized>(value: &T) {
    let (address, bytes) = (std::ptr::from_ref(value).addr(), size_of_val(value));
    for offset in (0..bytes).step_by(CACHE_LINE_BYTES) {
        prefetch_line(address + offset);
    }
    prefetch_line(address + bytes.saturating_sub(1));
}

/// The address of memory behind a lock, which can be prefetched without that lock. It may be outdated or unmapped.
#[derive(Debug, Default)]
pub struct PrefetchHint(AtomicUsize);

impl PrefetchHint {
    /// Remembers this address.
    #[inline]
    pub fn set<T>(&self, pointer: *const T) {
        self.0.store(pointer.addr(), Ordering::Relaxed);
    }

    /// Starts to load the byte at `offset` from the address.
    #[inline]
    pub fn prefetch(&self, offset: usize) {
        let address = self.0.load(Ordering::Relaxed);
        if address != 0 {
            prefetch_line(address.wrapping_add(offset));
        }
    }
}

#[cfg(target_arch = "x86_64")]
#[allow(unsafe_code)]
#[inline]
fn prefetch_line(address: usize) {
    use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
    // SAFETY: every x86-64 processor has SSE, and the instruction accepts any address without a fault.
    unsafe { _mm_prefetch::<_MM_HINT_T0>(std::ptr::without_provenance(address)) }
}

#[cfg(not(target_arch = "x86_64"))]
#[inline]
fn prefetch_line(_address: usize) {}
