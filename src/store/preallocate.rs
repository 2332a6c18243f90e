//! Room for the end of the commit log: disk space and memory, prepared before a put needs them; mirrors
//! `AllocateMappedFileService` and `MappedFile.warmMappedFile`.
//!
//! Making a page of a new file costs the kernel far more than filling it: it takes space on the volume, memory and
//! zeros. So a thread prepares some pages behind the end of the log; a put does so itself only when that thread is late
//! or not running. Space is allocated first, so that a full volume is an error here, which refuses the put, and not a
//! signal that kills the process. The amount prepared grows with what is written, so that a store with few messages
//! stays small; a stop gives back what is left over.
//!
//! A restore announces its size, and that is prepared at once. Only the last file is prepared.
//! Lock order: the put lock, `handover`, `making`.

use std::fs::File;
use std::io;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::Error;
use super::mapped_file::{MappedFile, Pages};
use super::mapped_queue::MappedQueue;

/// Bytes of memory prepared ahead, at first and at most.
const AHEAD_BYTES: (usize, usize) = (32 << 10, 4 << 20);
/// Bytes prepared at a time; a put may have to wait for that long. Few, because the kernel then takes memory that was
/// in use lately; for 256 KiB it takes memory that a hypervisor has to provide again first.
const PIECE_BYTES: usize = 32 << 10;
/// Bytes of the volume allocated at a time, at first and at most.
const SPACE_BYTES: (usize, usize) = (128 << 10, 64 << 20);
/// Most bytes that are prepared because they were announced.
const EXPECTED_BYTES_MAX: u64 = 128 << 20;
const PAGE_BYTES: usize = 4_096;
/// The largest unit of the page cache. A write to one page may allocate space for its whole unit.
const FOLIO_BYTES: usize = 2 << 20;
/// While flushes are shorter than this, the log gets [`Pages::Small`].
const SMALL_FLUSH_BYTES: i64 = 512 << 10;

/// What is ready behind the end of the log. Positions are those of the log.
#[derive(Debug)]
pub(crate) struct Preallocation {
    /// Up to where pages are ready.
    ready: AtomicI64,
    /// More is wanted once the log is longer than this.
    low: AtomicI64,
    /// Up to where the log is about to be written; see [`Preallocation::announce`].
    expected: AtomicI64,
    /// Pages are small while the log is shorter than this.
    small_until: AtomicI64,
    making: Mutex<Making>,
    handover: parking_lot::Mutex<Handover>,
    /// Wakes a put when its pages are ready, or the thread has stopped working.
    progressed: parking_lot::Condvar,
}

/// Lets a put sleep while the thread prepares its pages. A put that prepares them itself holds the lock.
#[derive(Debug, Default)]
struct Handover {
    is_thread_working: bool,
    /// Up to where a sleeping put needs pages.
    awaited: i64,
}

/// Marks the thread as working until it is dropped, also by an error or a panic.
struct Working<'a>(&'a Preallocation);

impl<'a> Working<'a> {
    fn begin(room: &'a Preallocation) -> Self {
        room.handover.lock().is_thread_working = true;
        Self(room)
    }

    fn wake_ready_put(&self) {
        if self.0.is_ready(self.0.handover.lock().awaited) {
            self.0.progressed.notify_all();
        }
    }
}

impl Drop for Working<'_> {
    fn drop(&mut self) {
        self.0.handover.lock().is_thread_working = false;
        self.0.progressed.notify_all();
    }
}

/// The file that room is made in.
#[derive(Debug, Default)]
struct Making {
    mapped: Option<Arc<MappedFile>>,
    /// The same file for taking space; opened when first needed.
    file: Option<File>,
    /// Bytes from the file's start that are ready.
    ready: usize,
    /// Bytes from the file's start that have space on the volume.
    space: usize,
    ahead_step: usize,
    space_step: usize,
}

impl Preallocation {
    /// Begins behind the published bytes of `mapped`, if there is a file.
    pub(crate) fn new(mapped: Option<&Arc<MappedFile>>) -> Self {
        let making = Making { ahead_step: AHEAD_BYTES.0, space_step: SPACE_BYTES.0, ..Making::default() };
        let (ready, low, expected) = (AtomicI64::new(0), AtomicI64::new(i64::MAX), AtomicI64::new(0));
        let (small_until, handover, progressed) = Default::default();
        let room =
            Self { ready, low, expected, small_until, making: Mutex::new(making), handover, progressed };
        if let Some(mapped) = mapped {
            room.begin(mapped);
        }
        room
    }

    fn making(&self) -> MutexGuard<'_, Making> {
        // Every change of `Making` is complete before anything can panic.
        self.making.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Continues behind the published bytes of this file.
    pub(crate) fn begin(&self, mapped: &Arc<MappedFile>) {
        let mut making = self.making();
        making.ready = mapped.published() & !(PAGE_BYTES - 1);
        making.space = making.ready;
        making.file = None;
        making.mapped = Some(Arc::clone(mapped));
        self.publish(&making);
    }

    /// Ends the work on the present file, which is not part of the log any more.
    pub(crate) fn forget(&self) {
        let mut making = self.making();
        (making.mapped, making.file, making.ready, making.space) = (None, None, 0, 0);
        self.low.store(i64::MAX, Ordering::Relaxed);
        self.ready.store(0, Ordering::Release);
    }

    fn publish(&self, making: &Making) {
        let Some(mapped) = &making.mapped else { return };
        let low = if making.ready >= mapped.len() {
            i64::MAX
        } else if mapped.offset() + (making.ready as i64) < self.expected.load(Ordering::Relaxed) {
            i64::MIN
        } else {
            mapped.offset() + making.ready.saturating_sub(making.ahead_step / 2) as i64
        };
        self.low.store(low, Ordering::Relaxed);
        self.ready.store(mapped.offset() + making.ready as i64, Ordering::Release);
    }

    /// Lets the thread prepare for this many bytes after `end`, at most [`EXPECTED_BYTES_MAX`], without waiting for their puts.
    pub(crate) fn announce(&self, end: i64, bytes: u64) {
        let making = self.making();
        self.expected.store(end + bytes.min(EXPECTED_BYTES_MAX) as i64, Ordering::Relaxed);
        self.publish(&making);
    }

    /// Notes a flush of `from..to`. The next pages are prepared for flushes of that size.
    pub(crate) fn note_flush(&self, from: i64, to: i64) {
        let small_until = if to - from < SMALL_FLUSH_BYTES { to + SMALL_FLUSH_BYTES } else { 0 };
        self.small_until.store(small_until, Ordering::Relaxed);
    }

    /// Returns the kind of pages to prepare while the log ends at `end`.
    fn pages(&self, end: i64) -> Pages {
        let end = end.max(self.expected.load(Ordering::Relaxed));
        if end < self.small_until.load(Ordering::Relaxed) { Pages::Small } else { Pages::Large }
    }

    /// Says whether pages are ready up to `end`.
    #[inline]
    pub(crate) fn is_ready(&self, end: i64) -> bool {
        self.ready.load(Ordering::Acquire) >= end
    }

    /// Says whether more should be made ready while the log ends at `end`.
    #[inline]
    pub(crate) fn is_low(&self, end: i64) -> bool {
        end > self.low.load(Ordering::Relaxed)
    }

    /// Makes pages ready up to `end`, which lies in the last file.
    pub(crate) fn make(&self, files: &MappedQueue, end: i64) -> Result<(), Error> {
        let mut handover = self.handover.lock();
        while !self.is_ready(end) {
            if handover.is_thread_working {
                // Whoever slept at `making` would find it taken again for the next piece.
                handover.awaited = end;
                self.progressed.wait(&mut handover);
                continue;
            }
            let mut making = self.making();
            making.piece(files, end, self.pages(end))?;
            self.publish(&making);
        }
        Ok(())
    }

    /// Prepares pages ahead of `end`, each time twice as many up to a limit. A put waits only for its own pages.
    pub(crate) fn make_ahead(&self, files: &MappedQueue, end: i64) -> Result<(), Error> {
        let (working, mut until) = (Working::begin(self), 0);
        while self.is_low(end) || !self.is_ready(until) {
            let mut making = self.making();
            let Some(mapped) = &making.mapped else { return Ok(()) };
            let file_end = mapped.offset() + mapped.len() as i64;
            if !(mapped.offset()..file_end).contains(&end) {
                // The log has gone on to another file meanwhile.
                return Ok(());
            }
            if until == 0 {
                making.ahead_step = (making.ahead_step * 2).min(AHEAD_BYTES.1);
                until = (end + making.ahead_step as i64).min(file_end);
            }
            until = until.max(self.expected.load(Ordering::Relaxed).min(file_end));
            making.piece(files, until, self.pages(end))?;
            self.publish(&making);
            drop(making);
            working.wake_ready_put();
        }
        Ok(())
    }

    /// Gives back the space that was allocated behind `end`. Call only after the last put to this file.
    pub(crate) fn give_back(&self, files: &MappedQueue, end: i64) -> Result<(), Error> {
        let mut making = self.making();
        let Some(mapped) = making.mapped.take() else { return Ok(()) };
        let from = ((end - mapped.offset()) as usize).next_multiple_of(PAGE_BYTES);
        let to = making.space.max(making.ready).next_multiple_of(FOLIO_BYTES).min(mapped.len());
        let bytes = to.saturating_sub(from);
        if bytes == 0 {
            return Ok(());
        }
        files.clear(mapped.offset(), from as u64, bytes as u64)
    }
}

impl Making {
    /// Makes the next piece ready, not further than the page of `end`.
    fn piece(&mut self, files: &MappedQueue, end: i64, pages: Pages) -> Result<(), Error> {
        let Some(mapped) = &self.mapped else { return Ok(()) };
        let wanted = ((end - mapped.offset()) as usize).next_multiple_of(PAGE_BYTES).min(mapped.len());
        let to = wanted.min(self.ready + PIECE_BYTES);
        if to <= self.ready {
            // A put has meanwhile prepared more than the thread was going to.
            return Ok(());
        }
        let failed = |source| Error::io("allocate space in", &files.path(mapped.offset()))(source);
        if to > self.space {
            if self.file.is_none() {
                self.file = Some(files.open(mapped.offset())?);
            }
            let Some(file) = &self.file else { unreachable!("opened above") };
            let space = to.max(self.space + self.space_step).min(mapped.len());
            let take = |space: usize| files.allocate(file, self.space as u64, (space - self.space) as u64);
            self.space = match take(space) {
                Ok(()) => space,
                // When the volume is nearly full, only what is needed now is allocated.
                Err(error) if error.kind() == io::ErrorKind::StorageFull && space > to => {
                    take(to).map_err(failed)?;
                    to
                }
                Err(error) => return Err(failed(error)),
            };
            self.space_step = (self.space_step * 2).min(SPACE_BYTES.1);
        }
        mapped.populate(self.ready, to, pages).map_err(failed)?;
        self.ready = to;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Disk;

    /// A put sleeps while the thread works. It continues when its pages are ready, or prepares them if the thread gives up.
    #[test]
    fn a_put_sleeps_until_the_thread_wakes_it() {
        const END: i64 = PIECE_BYTES as i64;
        for gives_up in [false, true] {
            let dir = tempfile::tempdir().unwrap();
            let (files, _) = MappedQueue::load(dir.path(), 1 << 20, "size", Arc::new(Disk)).unwrap();
            let room = Preallocation::new(Some(files.create(0).unwrap().file()));
            std::thread::scope(|scope| {
                let working = Working::begin(&room);
                let put = scope.spawn(|| room.make(&files, END));
                while room.handover.lock().awaited != END {
                    assert!(!put.is_finished());
                    std::thread::yield_now();
                }
                assert!(!room.is_ready(END));
                if gives_up {
                    drop(working);
                } else {
                    room.making().piece(&files, END, Pages::Large).unwrap();
                    room.publish(&room.making());
                    working.wake_ready_put();
                }
                put.join().unwrap().unwrap();
            });
            assert!(room.is_ready(END));
        }
    }
}
