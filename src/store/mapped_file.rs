//! A mapped part of a file: one appender writes at its end, any thread reads below that.
//!
//! The only unsafe code outside `os`. Mirrors `DefaultMappedFile`, without its manual reference counting: a reader
//! holds an [`Arc`], so the mapping lives until the last reader is done, even when the file is deleted.
//!
//! Why it is sound: bytes below `published` are never written again through any mapping while they can be read, and
//! bytes from there on are touched only through the one [`Appender`]. This does not cover what another process does to
//! the file; the lock file keeps other brokers away. The one exception is the uncommitted end of a Raft member's log, which
//! may be cut and written again through a new mapping: only the task that cuts it reads it, and keeps no slice of it.
#![allow(unsafe_code)]

use std::fs::File;
use std::io;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use memmap2::{MmapOptions, MmapRaw};

use crate::os;

/// Shortest flush that is worth [`os::prepare_flush`].
const LARGE_FLUSH_BYTES: usize = 512 << 10;

/// Mappings of consume-queue windows in this process, over all its stores: the kernel's limit is per process.
static WINDOWS: AtomicUsize = AtomicUsize::new(0);

/// A mapped part of a file.
#[derive(Debug)]
pub(crate) struct MappedFile {
    map: MmapRaw,
    /// Position of its first byte in the endless log or queue.
    offset: i64,
    /// Bytes from the start that may be read.
    published: AtomicUsize,
    /// Whether it counts as a window.
    window: bool,
    /// Whether large flushes call [`os::prepare_flush`].
    prepares_flushes: bool,
}

impl MappedFile {
    /// Maps `len` bytes of `file` from `file_at` (a multiple of the page size) on. The first `published` of them
    /// hold valid content already.
    pub(crate) fn map(
        file: &File,
        file_at: u64,
        len: usize,
        offset: i64,
        published: usize,
    ) -> io::Result<Appender> {
        Self::map_as(file, file_at, len, offset, published, false)
    }

    /// Does the same for a window of a consume queue, if fewer than `limit` windows are mapped.
    pub(crate) fn map_window(
        file: &File,
        file_at: u64,
        len: usize,
        offset: i64,
        published: usize,
        limit: usize,
    ) -> io::Result<Option<Appender>> {
        if WINDOWS.fetch_add(1, Ordering::Relaxed) >= limit {
            WINDOWS.fetch_sub(1, Ordering::Relaxed);
            return Ok(None);
        }
        let mapped = Self::map_as(file, file_at, len, offset, published, true);
        if mapped.is_err() {
            WINDOWS.fetch_sub(1, Ordering::Relaxed);
        }
        mapped.map(Some)
    }

    fn map_as(
        file: &File,
        file_at: u64,
        len: usize,
        offset: i64,
        published: usize,
        window: bool,
    ) -> io::Result<Appender> {
        assert!(published <= len, "published bytes lie within the mapping");
        let map = MmapOptions::new().offset(file_at).len(len).map_raw(file)?;
        if window {
            scattered(os::advise_random(&map));
        }
        let published = AtomicUsize::new(published);
        let prepares_flushes = len >= LARGE_FLUSH_BYTES && os::flush_protects_pages(file);
        Ok(Appender { file: Arc::new(Self { map, offset, published, window, prepares_flushes }) })
    }

    /// Returns the position of the first byte in the endless log or queue.
    pub(crate) fn offset(&self) -> i64 {
        self.offset
    }

    /// Returns the length of the mapping in bytes.
    pub(crate) fn len(&self) -> usize {
        self.map.len()
    }

    /// Returns how many bytes may be read.
    #[inline]
    pub(crate) fn published(&self) -> usize {
        self.published.load(Ordering::Acquire)
    }

    /// Returns the bytes that may be read.
    #[inline]
    pub(crate) fn bytes(&self) -> &[u8] {
        let len = self.published();
        // SAFETY: the mapping has at least `published` bytes (asserted when it is raised), lives as long as
        // `self`, and its bytes below `published` are never written again: the appender writes above only.
        unsafe { std::slice::from_raw_parts(self.map.as_ptr(), len) }
    }

    /// Returns the bytes that may be read as a buffer that keeps the mapping alive; one allocation, and none
    /// for slices of it.
    pub(crate) fn view(self: &Arc<Self>) -> Bytes {
        struct View(Arc<MappedFile>);
        impl AsRef<[u8]> for View {
            fn as_ref(&self) -> &[u8] {
                self.0.bytes()
            }
        }
        Bytes::from_owner(View(Arc::clone(self)))
    }

    /// Returns once bytes `from..to` of the mapping are on the disk. Blocks.
    pub(crate) fn flush(&self, from: usize, to: usize) -> io::Result<()> {
        let bytes = to.saturating_sub(from);
        if self.prepares_flushes && bytes >= LARGE_FLUSH_BYTES {
            // SAFETY: `map_raw` maps a file as shared.
            unsafe { os::prepare_flush(&self.map, from..to) };
        }
        self.map.flush_range(from, bytes)
    }

    /// Assigns memory to the pages of `from..to` of the mapping, so that writes to them cause no page faults. Their
    /// content does not change.
    pub(crate) fn populate(&self, from: usize, to: usize, pages: Pages) -> io::Result<()> {
        match pages {
            Pages::Small => os::populate_small(&self.map, from, to - from),
            Pages::Large => os::populate(&self.map, from, to - from),
        }
    }
}

/// The size of the units in which the kernel caches a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pages {
    /// Single pages, so that a flush writes little more than the changed bytes.
    Small,
    /// As large as the kernel chooses, which takes less CPU per byte.
    Large,
}

impl Drop for MappedFile {
    fn drop(&mut self) {
        if self.window {
            WINDOWS.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// The one writer of a mapped part.
#[derive(Debug)]
pub(crate) struct Appender {
    file: Arc<MappedFile>,
}

impl Appender {
    /// Returns the mapped part for reading.
    pub(crate) fn file(&self) -> &Arc<MappedFile> {
        &self.file
    }

    /// Returns the bytes behind the published ones, for writing.
    #[inline]
    pub(crate) fn rest(&mut self) -> &mut [u8] {
        let at = self.file.published.load(Ordering::Relaxed);
        // SAFETY: `at` is at most the mapping's length. No other code reads or writes from `at` on: readers stop at
        // `published`, there is one appender per mapping, and `&mut self` makes this the only slice of it.
        unsafe { std::slice::from_raw_parts_mut(self.file.map.as_mut_ptr().add(at), self.file.len() - at) }
    }

    /// Makes the next `len` bytes readable; a thread that sees the new length also sees what was written to them.
    #[inline]
    pub(crate) fn publish(&mut self, len: usize) {
        let published = self.file.published.load(Ordering::Relaxed) + len;
        assert!(published <= self.file.len(), "no more is published than is mapped");
        self.file.published.store(published, Ordering::Release);
    }
}

/// A whole mapped file with one owner, which reads and writes anywhere in it.
#[derive(Debug)]
pub(crate) struct OwnedMap(Arc<MmapRaw>);

/// Flushes an [`OwnedMap`] without the lock that its writers need.
#[derive(Debug)]
pub(crate) struct MapFlusher(Arc<MmapRaw>);

impl OwnedMap {
    /// Maps a file that has no other mapping in this process.
    pub(crate) fn new(file: &File, len: usize) -> io::Result<Self> {
        let map = MmapOptions::new().len(len).map_raw(file)?;
        scattered(os::advise_random(&map));
        Ok(Self(Arc::new(map)))
    }

    pub(crate) fn flusher(&self) -> MapFlusher {
        MapFlusher(Arc::clone(&self.0))
    }
}

impl Deref for OwnedMap {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        // SAFETY: the mapping lives as long as `self`. A flusher never accesses its bytes, so the borrow checker orders
        // all access; other brokers are kept away by the lock file.
        unsafe { std::slice::from_raw_parts(self.0.as_ptr(), self.0.len()) }
    }
}

impl DerefMut for OwnedMap {
    #[inline]
    fn deref_mut(&mut self) -> &mut [u8] {
        // SAFETY: as in `deref`, and `&mut self` makes this the only slice.
        unsafe { std::slice::from_raw_parts_mut(self.0.as_mut_ptr(), self.0.len()) }
    }
}

impl MapFlusher {
    /// Returns once everything that was written before is on the disk. Blocks.
    pub(crate) fn flush(&self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Logs that the kernel refused the advice not to read around a page fault. Without it, one entry in a sparse file
/// costs a hundred pages of zeros, but the file can be used.
fn scattered(advised: io::Result<()>) {
    if let Err(error) = advised {
        tracing::debug!(%error, "madvise failed");
    }
}
