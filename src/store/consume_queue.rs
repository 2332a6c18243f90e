//! One consume queue: where the messages of one queue of a topic are in the commit log; mirrors `ConsumeQueue`.
//!
//! | bytes | entry |
//! |---|---|
//! | 0–7 | physical offset |
//! | 8–11 | record size |
//! | 12–19 | tag code |
//!
//! Entry i stands at byte 20·i of an endless sequence of files. Where the first entry of a queue is not the
//! first of its file, the bytes before it are filled with blank entries (0, 2147483647, 0).
//!
//! There can be more queues than a process may have mappings. So a queue maps only a window of [`WINDOW_BYTES`] at its
//! end, and none before its first message. When the process has too many windows, the queue writes and reads through
//! its file, which stays open if the process has descriptors to spare. It asks for a window again with each new page,
//! and a few windows are reserved for that. Windows of many queues also share page tables, which whole files would not.
//!
//! Lock order: the dispatcher's lock, then a queue's `files`. Only the dispatcher appends.

pub(crate) mod after_cut;
mod ends;
mod flush;
pub(super) mod in_memory;
mod read;

use std::fs::File;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub(crate) use read::Units;

use super::disk::{FileSystem, file_name, list_offsets};
use super::gaps::GapSlot;
use super::mapped_file::{Appender, MappedFile};
use super::{Error, PhysicalOffset, QueueEntry};
use crate::os::{self, FileExt as _, PrefetchHint};

/// Bytes of one entry.
pub(crate) const UNIT_BYTES: usize = 20;
/// Bytes of a mapped window: a multiple of the page and of the entry.
const WINDOW_BYTES: u64 = 4 * 20_480;
const PAGE_BYTES: u64 = 4_096;
/// Bytes of the volume allocated at a time for a queue, after its first page.
const SPACE_BYTES: u64 = 16_384;
/// The share of the windows that only busy queues get.
const BUSY_WINDOWS_ONE_IN: usize = 128;
/// Size field of a blank entry.
const BLANK_SIZE: i32 = i32::MAX;
/// The entry in place of a message that is not there.
pub(crate) const BLANK: QueueEntry =
    QueueEntry { physical_offset: PhysicalOffset(0), size: BLANK_SIZE, tags_code: 0 };
/// Most blank entries that are written in place of messages that are missing from the log.
const GAP_UNITS_MAX: i64 = 300_000;
/// Largest queue offset that is accepted.
const QUEUE_OFFSET_MAX: i64 = i64::MAX / UNIT_BYTES as i64 - GAP_UNITS_MAX;

/// Files kept open in this process, over all its stores: the kernel's limit is per process.
static KEPT_FILES: AtomicUsize = AtomicUsize::new(0);

/// What all queues of a store have in common.
#[derive(Debug)]
pub(crate) struct QueueSpace {
    /// Directory of all queues.
    pub(crate) dir: PathBuf,
    /// Bytes of one file, a multiple of [`UNIT_BYTES`].
    pub(crate) file_bytes: u64,
    /// The file system.
    pub(crate) disk: Arc<dyn FileSystem>,
    /// How many windows this process may map.
    pub(crate) window_limit: usize,
    /// How many files of queues this process may keep open.
    pub(crate) file_limit: usize,
    /// Set when a queue wanted a window and there was none left.
    pub(crate) windows_wanted: AtomicBool,
    /// In a temporary store: how many more queues begin with a file. Later ones begin in memory.
    pub(crate) queues_with_files: Option<AtomicUsize>,
}

impl QueueSpace {
    /// Leaves a few windows for busy queues, which would otherwise wait until idle ones release theirs.
    fn usual_window_limit(&self) -> usize {
        self.window_limit - self.window_limit / BUSY_WINDOWS_ONE_IN
    }

    /// Returns the limit for a queue that appends at this byte of a file. The first entry of each later page may use all windows.
    pub(super) fn window_limit_at(&self, in_file: u64) -> usize {
        if begins_later_page(in_file) { self.window_limit } else { self.usual_window_limit() }
    }
}

/// Says whether the entry at this byte of a file is the first in a page, other than the file's first page.
fn begins_later_page(in_file: u64) -> bool {
    in_file >= PAGE_BYTES && in_file % PAGE_BYTES < UNIT_BYTES as u64
}

/// One consume queue. The fields for its bounds come first and together, because lists read those of every queue.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct ConsumeQueue {
    /// One past the last entry that may be read.
    max: AtomicI64,
    /// The first entry whose message is still in the log.
    min: AtomicI64,
    /// The queue's number.
    pub(crate) queue_id: i32,
    /// Whether it waits for a flush.
    pub(crate) dirty: AtomicBool,
    /// Whether an entry was appended since the last search for idle queues.
    touched: AtomicBool,
    /// Whether it was deleted; the holder of the handle must then look the queue up again.
    dead: AtomicBool,
    /// The offsets that compaction has removed.
    pub(super) gaps: GapSlot,
    /// The topic.
    pub(crate) topic: Arc<str>,
    /// The next queue offset to assign; changed under the put lock, and by the dispatcher for records that no put of
    /// this process made.
    pub(crate) next: AtomicI64,
    /// Where the queue ended when the store was cleared last, by this process.
    cleared: AtomicI64,
    /// One past the last entry that is on the disk.
    flushed: AtomicI64,
    files: Mutex<Files>,
    /// Where the next entry is probably written.
    next_unit: PrefetchHint,
    /// The [`MappedFile`] of the window.
    window: PrefetchHint,
}

#[derive(Debug, Default)]
struct Files {
    /// Byte at which the first file begins; `None` before the first message.
    first: Option<i64>,
    /// One past the last file.
    end: i64,
    /// The names of files before it are on the disk.
    named: i64,
    /// Physical end of the last entry's record.
    max_physical: i64,
    /// Where the dispatcher writes.
    window: Option<Appender>,
    /// The end of the space allocated for the window. A write behind it could kill the process, if the volume is full.
    space: i64,
    /// The window for a reader that is far behind.
    reading: Option<Arc<MappedFile>>,
    /// The byte at which the window of the last single reads from the file begins, and how many there were in a row.
    single_reads: (i64, u32),
    /// The last file, kept open while there is no window.
    kept: Option<KeptFile>,
    /// All entries, while the queue's first file does not exist yet; see [`in_memory`].
    memory: Option<Vec<u8>>,
}

/// A file that stays open; one of a limited number.
#[derive(Debug)]
struct KeptFile {
    /// The byte of the queue at which it begins.
    start: i64,
    file: File,
}

impl KeptFile {
    fn new(start: i64, file: File, limit: usize) -> Option<Self> {
        if KEPT_FILES.fetch_add(1, Ordering::Relaxed) >= limit {
            KEPT_FILES.fetch_sub(1, Ordering::Relaxed);
            return None;
        }
        Some(Self { start, file })
    }
}

impl Drop for KeptFile {
    fn drop(&mut self) {
        KEPT_FILES.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The result of appending an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Appended {
    /// It is visible.
    Yes,
    /// It, or a later one in its place, was there already.
    Already,
    /// Its queue offset is impossible.
    Impossible,
}

/// Reads one entry.
#[inline]
pub(crate) fn decode_unit(unit: &[u8; UNIT_BYTES]) -> QueueEntry {
    let (physical, rest) = unit.split_first_chunk::<8>().expect("20 bytes");
    let (size, tags) = rest.split_first_chunk::<4>().expect("12 bytes");
    QueueEntry {
        physical_offset: PhysicalOffset(i64::from_be_bytes(*physical)),
        size: i32::from_be_bytes(*size),
        tags_code: i64::from_be_bytes(*tags.first_chunk().expect("8 bytes")),
    }
}

/// Writes one entry.
pub(crate) fn encode_unit(entry: QueueEntry) -> [u8; UNIT_BYTES] {
    let mut unit = [0; UNIT_BYTES];
    unit[..8].copy_from_slice(&entry.physical_offset.0.to_be_bytes());
    unit[8..12].copy_from_slice(&entry.size.to_be_bytes());
    unit[12..].copy_from_slice(&entry.tags_code.to_be_bytes());
    unit
}

/// Says whether an entry only fills the place of a message that is not there.
pub(crate) fn is_blank(entry: &QueueEntry) -> bool {
    entry.size == BLANK_SIZE && entry.physical_offset.0 == 0
}

fn is_valid(entry: &QueueEntry) -> bool {
    entry.physical_offset.0 >= 0 && entry.size > 0
}

impl ConsumeQueue {
    /// Prefetches the fields for the bounds, which can span two cache lines.
    pub(super) fn prefetch_bounds(&self) {
        crate::os::prefetch(&self.max);
        crate::os::prefetch(&self.gaps);
    }

    /// Makes the handle of a queue that has no files.
    pub(crate) fn new(topic: Arc<str>, queue_id: i32) -> Self {
        Self {
            topic,
            queue_id,
            next: AtomicI64::new(0),
            max: AtomicI64::new(0),
            min: AtomicI64::new(0),
            cleared: AtomicI64::new(0),
            flushed: AtomicI64::new(0),
            dirty: AtomicBool::new(false),
            touched: AtomicBool::new(false),
            dead: AtomicBool::new(false),
            gaps: GapSlot::default(),
            files: Mutex::default(),
            next_unit: PrefetchHint::default(),
            window: PrefetchHint::default(),
        }
    }

    /// Loads a queue; finds its end in its last file by binary search.
    pub(crate) fn load(
        space: &QueueSpace,
        topic: Arc<str>,
        queue_id: i32,
        log_min: i64,
    ) -> Result<Self, Error> {
        let queue = Self::new(topic, queue_id);
        let dir = queue.dir(space);
        let mut named = list_offsets(&dir)?;
        if let Some(last) = named.last().filter(|file| file.bytes == 0) {
            let path = dir.join(file_name(last.offset));
            space.disk.remove(&path).map_err(Error::io("delete", &path))?;
            named.pop();
        }
        let mut expected = named.first().map_or(0, |file| file.offset);
        for file in &named {
            let path = dir.join(file_name(file.offset));
            if file.bytes != space.file_bytes {
                let (actual, expected) = (file.bytes, space.file_bytes);
                let key = "mappedFileSizeConsumeQueue";
                return Err(Error::wrong_size(path, actual, expected, key, &named));
            }
            if file.offset != expected || !(file.offset as u64).is_multiple_of(space.file_bytes) {
                let what = format!("its name should be {}", file_name(expected));
                return Err(Error::Corrupt { path, position: 0, what });
            }
            expected += space.file_bytes as i64;
        }
        let (Some(first), Some(last)) = (named.first(), named.last()) else { return Ok(queue) };
        {
            let mut files = queue.files();
            (files.first, files.end, files.named) = (Some(first.offset), expected, expected);
        }
        let max = queue.search_end(space, last.offset, expected)?;
        queue.set_end(space, max)?;
        queue.flushed.store(max, Ordering::Relaxed);
        queue.correct_min(space, log_min)?;
        Ok(queue)
    }

    /// Returns one past the last entry.
    #[inline]
    pub(crate) fn max(&self) -> i64 {
        self.max.load(Ordering::Acquire)
    }

    /// Returns the first entry whose message is still in the log.
    #[inline]
    pub(crate) fn min(&self) -> i64 {
        self.min.load(Ordering::Acquire)
    }

    /// Returns where the queue ended when the store was cleared last; 0 if it was not.
    pub(crate) fn cleared(&self) -> i64 {
        self.cleared.load(Ordering::Acquire)
    }

    /// Makes the queue empty; the next entry gets the next index.
    pub(crate) fn clear(&self) {
        self.cleared.store(self.max(), Ordering::Release);
        self.min.store(self.max(), Ordering::Release);
    }

    /// Forgets the queue's files, which the caller has moved away, and marks the handle as dead.
    pub(crate) fn abandon(&self) {
        *self.files() = Files::default();
        self.dead.store(true, Ordering::Release);
    }

    /// Says whether the queue was deleted.
    #[inline]
    pub(crate) fn is_dead(&self) -> bool {
        self.dead.load(Ordering::Acquire)
    }

    /// Returns the physical end of the last entry's record; 0 when there is none.
    pub(crate) fn max_physical(&self) -> i64 {
        self.files().max_physical
    }

    fn files(&self) -> MutexGuard<'_, Files> {
        // Every change of `Files` is complete before anything can panic.
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn dir(&self, space: &QueueSpace) -> PathBuf {
        let mut dir = super::disk::topic_dir(&space.dir, &self.topic);
        dir.push(self.queue_id.to_string());
        dir
    }

    fn path(&self, space: &QueueSpace, byte: i64) -> PathBuf {
        let mut path = self.dir(space);
        path.push(file_name(byte - byte.rem_euclid(space.file_bytes as i64)));
        path
    }

    /// As [`Error::io`] for the file that holds `byte`, but builds its path only after a failure.
    fn io_error(
        &self,
        action: &'static str,
        space: &QueueSpace,
        byte: i64,
    ) -> impl FnOnce(std::io::Error) -> Error {
        move |error| Error::io(action, &self.path(space, byte))(error)
    }

    fn open(&self, space: &QueueSpace, byte: i64) -> Result<File, Error> {
        let path = self.path(space, byte);
        space.disk.open(&path).map_err(Error::io("open", &path))
    }

    fn open_to_read(&self, space: &QueueSpace, byte: i64) -> Result<File, Error> {
        let path = self.path(space, byte);
        File::open(&path).map_err(Error::io("open", &path))
    }

    /// Prefetches what the next append touches.
    #[inline]
    pub(super) fn prefetch_end(&self) {
        self.next_unit.prefetch(0);
        self.next_unit.prefetch(UNIT_BYTES - 1);
        self.window.prefetch(0);
        self.window.prefetch(size_of::<MappedFile>() - 1);
        os::prefetch(&*self.topic);
    }

    /// Appends the entry of a message whose record has the queue offset `index`. Blocks only when a new file or window
    /// is needed.
    pub(crate) fn append(
        &self,
        space: &QueueSpace,
        index: i64,
        entry: QueueEntry,
    ) -> Result<Appended, Error> {
        let max = self.max.load(Ordering::Relaxed);
        let mut files = self.files();
        if index != max || entry.physical_offset.0 < files.max_physical {
            match self.place(space, &mut files, index, max, entry)? {
                Place::Here => {}
                Place::Nowhere(appended) => return Ok(appended),
            }
        }
        self.write(space, &mut files, index, &encode_unit(entry))?;
        files.max_physical = entry.record_end();
        drop(files);
        self.max.store(index + 1, Ordering::Release);
        if self.next.load(Ordering::Relaxed) <= index {
            self.next.fetch_max(index + 1, Ordering::Relaxed);
        }
        if !self.touched.load(Ordering::Relaxed) {
            self.touched.store(true, Ordering::Relaxed);
        }
        Ok(Appended::Yes)
    }

    /// Decides what to do with an entry that does not simply follow the last one. This happens when records are
    /// dispatched again after a crash, when a queue begins after its first messages are gone from the log, and when a
    /// topic was deleted and made again: then one log holds the same queue offset twice, and the later record counts.
    fn place(
        &self,
        space: &QueueSpace,
        files: &mut Files,
        index: i64,
        max: i64,
        entry: QueueEntry,
    ) -> Result<Place, Error> {
        let physical = entry.physical_offset.0;
        if !(0..=QUEUE_OFFSET_MAX).contains(&index) {
            return Ok(Place::Nowhere(Appended::Impossible));
        }
        if files.first.is_some() && physical < files.max_physical {
            return Ok(Place::Nowhere(Appended::Already));
        }
        if index < max {
            // The topic was deleted after these entries were made, and begins again.
            self.remove_files(space, files)?;
            self.next.store(0, Ordering::Relaxed);
        }
        let max = self.max.load(Ordering::Relaxed);
        if files.first.is_none() {
            let byte = index * UNIT_BYTES as i64;
            let start = byte - byte.rem_euclid(space.file_bytes as i64);
            self.fill(space, files, start / UNIT_BYTES as i64, index)?;
            self.min.store(index, Ordering::Release);
        } else if index > max {
            if index - max > GAP_UNITS_MAX {
                return Ok(Place::Nowhere(Appended::Impossible));
            }
            // An empty queue has no gap: a reset may have hidden its last messages before their dispatch.
            if self.min() < max {
                tracing::warn!(topic = %self.topic, queue_id = self.queue_id, from = max, to = index, "messages are missing from the commit log; their queue offsets stay empty");
            }
            self.fill(space, files, max, index)?;
            // A queue without messages begins with this one: a power cut may have left a part of the blanks before its first.
            let _ = self.min.compare_exchange(max, index, Ordering::Release, Ordering::Relaxed);
        }
        Ok(Place::Here)
    }

    /// Fills entries `from..to` with blanks.
    fn fill(&self, space: &QueueSpace, files: &mut Files, from: i64, to: i64) -> Result<(), Error> {
        self.write_out_locked(space, files)?;
        let piece = encode_unit(BLANK).repeat(4_096);
        let mut at = from;
        while at < to {
            let byte = at * UNIT_BYTES as i64;
            let in_file =
                (space.file_bytes as i64 - byte.rem_euclid(space.file_bytes as i64)) / UNIT_BYTES as i64;
            let count = in_file.min(to - at).min(4_096);
            let file = self.file_for_writing(space, files, byte)?;
            file.write_all_at(&piece[..count as usize * UNIT_BYTES], byte as u64 % space.file_bytes)
                .map_err(self.io_error("write", space, byte))?;
            at += count;
        }
        files.window = None;
        files.kept = None;
        self.max.store(to, Ordering::Release);
        Ok(())
    }

    #[inline]
    fn write(
        &self,
        space: &QueueSpace,
        files: &mut Files,
        index: i64,
        unit: &[u8; UNIT_BYTES],
    ) -> Result<(), Error> {
        if files.append_in_memory(space, index, unit) {
            self.next_unit.set(files.memory.as_deref().unwrap_or_default().as_ptr_range().end);
            return Ok(());
        }
        self.write_out_locked(space, files)?;
        let byte = index * UNIT_BYTES as i64;
        let in_file = byte as u64 % space.file_bytes;
        if let Some(kept) = files.kept.as_ref().filter(|kept| kept.start == byte - in_file as i64) {
            let window = begins_later_page(in_file).then(|| self.map_kept_file(space, &kept.file, byte));
            let Some((window, end)) = window.flatten() else {
                return kept.file.write_all_at(unit, in_file).map_err(self.io_error("write", space, byte));
            };
            (files.window, files.space, files.kept) = (Some(window), end, None);
        }
        let window = if let Some(window) = &mut files.window {
            if byte + UNIT_BYTES as i64 > files.space {
                files.space = self.take_space(space, &self.open(space, byte)?, byte)?;
            }
            window
        } else {
            let file = self.file_for_writing(space, files, byte)?;
            let Some(window) = self.map(space, &file, byte, byte, space.window_limit_at(in_file))? else {
                space.windows_wanted.store(true, Ordering::Relaxed);
                // Unlike a mapping, a write reports a full volume, so it needs no space in advance.
                file.write_all_at(unit, in_file).map_err(self.io_error("write", space, byte))?;
                files.kept = KeptFile::new(byte - in_file as i64, file, space.file_limit);
                return Ok(());
            };
            files.space = self.take_space(space, &file, byte)?;
            files.window.insert(window)
        };
        let window_end = window.file().offset() + window.file().published() as i64;
        assert_eq!(window_end, byte, "an entry is written where the queue ends");
        let rest = window.rest();
        rest[..UNIT_BYTES].copy_from_slice(unit);
        let full = rest.len() == UNIT_BYTES;
        self.next_unit.set(rest[UNIT_BYTES..].as_ptr());
        self.window.set(Arc::as_ptr(window.file()));
        window.publish(UNIT_BYTES);
        if full {
            files.window = None;
        }
        Ok(())
    }

    /// Returns a window for the entry at `byte` and the end of its allocated space, if both can be had now.
    #[cold]
    fn map_kept_file(&self, space: &QueueSpace, file: &File, byte: i64) -> Option<(Appender, i64)> {
        let Ok(Some(window)) = self.map(space, file, byte, byte, space.window_limit) else {
            space.windows_wanted.store(true, Ordering::Relaxed);
            return None;
        };
        Some((window, self.take_space(space, file, byte).ok()?))
    }

    /// Does the slow part of a new queue's first append: creates and maps its file. The caller holds the dispatcher's lock.
    pub(super) fn create_first_file(&self, space: &QueueSpace) -> Result<(), Error> {
        let mut files = self.files();
        if files.first.is_some() || self.is_dead() {
            return Ok(());
        }
        let file = self.file_for_writing(space, &mut files, 0)?;
        if let Some(window) = self.map(space, &file, 0, 0, space.usual_window_limit())? {
            files.space = self.take_space(space, &file, 0)?;
            // Takes the page fault.
            files.window.insert(window).rest()[0] = 0;
        }
        Ok(())
    }

    /// Allocates space for the entry at `byte` and some more; returns its end. For the first entries of a file it is
    /// one page, which they take anyway.
    fn take_space(&self, space: &QueueSpace, file: &File, byte: i64) -> Result<i64, Error> {
        let in_file = byte as u64 % space.file_bytes;
        let from = in_file - in_file % PAGE_BYTES;
        let ahead = if in_file < PAGE_BYTES { 0 } else { SPACE_BYTES - PAGE_BYTES };
        let to = (in_file + UNIT_BYTES as u64).next_multiple_of(PAGE_BYTES) + ahead;
        let take = |to: u64| space.disk.allocate(file, from, to.min(space.file_bytes) - from);
        let taken = match take(to) {
            // When the volume is nearly full, only what is needed now is allocated.
            Err(error) if error.kind() == std::io::ErrorKind::StorageFull && ahead > 0 => {
                take(to - ahead).map(|()| to - ahead)
            }
            taken => taken.map(|()| to),
        };
        let to = taken.map_err(self.io_error("allocate space in", space, byte))?;
        Ok(byte - in_file as i64 + to as i64)
    }

    /// Maps the window that holds `byte`, readable below `end`, if fewer than `limit` are mapped.
    fn map(
        &self,
        space: &QueueSpace,
        file: &File,
        byte: i64,
        end: i64,
        limit: usize,
    ) -> Result<Option<Appender>, Error> {
        let in_file = byte as u64 % space.file_bytes;
        let window_at = in_file - in_file % WINDOW_BYTES;
        let len = WINDOW_BYTES.min(space.file_bytes - window_at);
        let offset = byte - (in_file - window_at) as i64;
        let published = (end - offset).min(len as i64) as usize;
        MappedFile::map_window(file, window_at, len as usize, offset, published, limit)
            .map_err(self.io_error("map", space, byte))
    }

    fn file_for_writing(&self, space: &QueueSpace, files: &mut Files, byte: i64) -> Result<File, Error> {
        if files.first.is_some() && byte < files.end {
            return self.open(space, byte);
        }
        let path = self.path(space, byte);
        let file = space.disk.create(&path, space.file_bytes).map_err(Error::io("create", &path))?;
        let start = byte - byte.rem_euclid(space.file_bytes as i64);
        files.first.get_or_insert(start);
        files.end = start + space.file_bytes as i64;
        Ok(file)
    }

    /// Returns how far the queue goes: one past its last entry, and one past its last file.
    pub(crate) fn ends(&self) -> (i64, i64) {
        (self.max(), self.files().end)
    }

    /// Returns the bytes at which the queue's first file begins and its last one ends, if it has files.
    pub(crate) fn files_range(&self) -> Option<(i64, i64)> {
        let files = self.files();
        files.first.map(|first| (first, files.end))
    }

    /// Releases the windows and the open file of a queue to which nothing was appended since the last call.
    pub(crate) fn unmap_if_idle(&self) {
        if !self.touched.swap(false, Ordering::Relaxed) {
            self.close_files();
        }
    }

    /// Releases the windows and the open file. Windows cannot rename a directory in which a file is open.
    pub(crate) fn close_files(&self) {
        let mut files = self.files();
        (files.window, files.reading, files.kept) = (None, None, None);
    }

    /// Deletes the queue's files and marks the handle as dead. The caller holds the dispatcher's lock and, when
    /// puts are running, the put lock.
    pub(crate) fn destroy(&self, space: &QueueSpace) -> Result<(), Error> {
        self.remove_files(space, &mut self.files())?;
        self.dead.store(true, Ordering::Release);
        Ok(())
    }

    /// Deletes the queue's files: all of them, or none when it fails. They are moved out of the way first.
    fn remove_files(&self, space: &QueueSpace, files: &mut Files) -> Result<(), Error> {
        let dir = self.dir(space);
        let away = dir.with_extension("deleted");
        // Windows cannot rename a directory in which a file is open.
        files.kept = None;
        space.disk.remove_dir(&away).map_err(Error::io("delete", &away))?;
        match space.disk.rename(&dir, &away) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(Error::io("delete", &dir)(error));
            }
            _ => {}
        }
        if let Err(error) = space.disk.remove_dir(&away) {
            tracing::warn!(%error, path = %away.display(), "cannot delete the files of a deleted queue");
        }
        *files = Files::default();
        self.gaps.set(None);
        self.max.store(0, Ordering::Release);
        self.min.store(0, Ordering::Release);
        self.flushed.store(0, Ordering::Relaxed);
        Ok(())
    }
}

enum Place {
    Here,
    Nowhere(Appended),
}
