//! The commit log: every message of the broker in one endless sequence; mirrors `CommitLog`.
//!
//! A record lies whole in one file. When it does not fit with eight bytes to spare, the file ends with a BLANK (int32
//! bytes left, int32 magic) and the record begins the next file. [`Tail`] is the state behind the put lock: only the
//! thread that holds the lock writes at the end. Other threads read below the published length without a lock.

use std::sync::Mutex;
use std::sync::atomic::{AtomicI64, Ordering, compiler_fence};

use bytes::Bytes;

use super::Error;
use super::deferred::DeferredPuts;
use super::disk::FileSystem;
use super::error::PutError;
use super::mapped_file::Appender;
use super::mapped_queue::MappedQueue;
use super::preallocate::Preallocation;
use crate::wire::message::{
    MAGIC_BLANK, MAGIC_V1, MAGIC_V2, MessageRecord, RecordError, store_timestamp_position,
};

/// Bytes that a BLANK takes and that every record leaves free behind it in its file.
pub(crate) const BLANK_BYTES: usize = 8;

/// The files of the commit log and how far they are written.
#[derive(Debug)]
pub(crate) struct CommitLog {
    files: MappedQueue,
    /// Where the log ends.
    written: AtomicI64,
    /// Store timestamp of the last record, or of one shortly before it, because it is stored after `written`.
    last_timestamp: AtomicI64,
    /// End of the last record that a start after a power cut could take for a torn one; stored before `written`.
    doubtful: AtomicI64,
    room: Preallocation,
    tail: Mutex<Tail>,
}

/// The end of the log, for the thread that holds the put lock.
#[derive(Debug)]
pub(crate) struct Tail {
    appender: Option<Appender>,
    at: i64,
    messages: u64,
    bytes: u64,
    pub(super) deferred: DeferredPuts,
}

/// What is found at a place in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Found<'a> {
    /// A record and its bytes.
    Record(MessageRecord<'a>),
    /// The end of a file.
    Blank,
    /// Unused or damaged bytes.
    Nothing,
}

/// Bytes that a disk writes whole or not at all.
const SECTOR_BYTES: usize = 512;

/// Says whether the record of `total` bytes at `at` has a zero byte in its topic or properties where a sector or the
/// text ends.
///
/// A record that lost a sector in a power cut looks like this: a sector that never reached the disk reads as zeros, and
/// only the body has a checksum. A client may also send such bytes. So before such a record counts as flushed, the
/// checkpoint notes that it is whole, and recovery uses this check only for records behind the place noted there.
#[inline]
pub(crate) fn looks_torn(at: i64, total: usize, topic: &[u8], properties: &[u8]) -> bool {
    // Behind the body: the topic's length, the topic, two bytes for the length of the properties, the properties.
    let properties_at = at as usize + total - properties.len();
    let topic_at = properties_at - 2 - topic.len();
    let has_zero = |start: usize, text: &[u8]| {
        let first_end = SECTOR_BYTES - 1 - start % SECTOR_BYTES;
        text.last() == Some(&0) || text.iter().skip(first_end).step_by(SECTOR_BYTES).any(|&byte| byte == 0)
    };
    has_zero(topic_at, topic) || has_zero(properties_at, properties)
}

/// Returns what `bytes` begin with; checks lengths and, if asked, the body's checksum.
pub(crate) fn inspect(bytes: &[u8], check_crc: bool) -> Found<'_> {
    match MessageRecord::decode(bytes) {
        Ok(record) if !check_crc || record.check_body().is_ok() => Found::Record(record),
        Err(RecordError::Magic(MAGIC_BLANK)) => Found::Blank,
        _ => Found::Nothing,
    }
}

impl CommitLog {
    /// Makes a log of loaded files that ends at `end`, in the file of `appender`. It is unknown which of the records
    /// that are not flushed yet look torn, so all of them count as doubtful.
    pub(crate) fn new(files: MappedQueue, appender: Option<Appender>, end: i64, last_timestamp: i64) -> Self {
        let room = Preallocation::new(appender.as_ref().map(Appender::file));
        Self {
            files,
            written: AtomicI64::new(end),
            last_timestamp: AtomicI64::new(last_timestamp),
            doubtful: AtomicI64::new(end),
            room,
            tail: Mutex::new(Tail { appender, at: end, messages: 0, bytes: 0, deferred: Vec::new() }),
        }
    }

    /// Returns the files.
    pub(crate) fn files(&self) -> &MappedQueue {
        &self.files
    }

    /// Returns where the log begins.
    pub(crate) fn min(&self) -> i64 {
        self.files.files().first().map_or_else(|| self.written(), |first| first.offset())
    }

    /// Returns where the log ends.
    #[inline]
    pub(crate) fn written(&self) -> i64 {
        self.written.load(Ordering::Acquire)
    }

    /// Returns the store timestamp of the last record or of one shortly before it; 0 when there is none.
    pub(crate) fn last_timestamp(&self) -> i64 {
        self.last_timestamp.load(Ordering::Acquire)
    }

    /// Notes that the record that ends at `end`, and is committed next, looks like a torn one.
    pub(crate) fn doubt(&self, end: i64) {
        self.doubtful.store(end, Ordering::Relaxed);
    }

    /// Says whether a record behind `flushed` looks torn, so that the checkpoint must be flushed before it counts as
    /// flushed. Call only after reading the log's end.
    pub(crate) fn has_doubtful(&self, flushed: i64) -> bool {
        self.doubtful.load(Ordering::Relaxed) > flushed
    }

    /// Takes the put lock; fails after a put has panicked while holding it.
    pub(crate) fn lock(&self) -> Result<std::sync::MutexGuard<'_, Tail>, PutError> {
        self.tail.lock().map_err(|_| PutError::NotWriteable {
            reason: "a write panicked; restart the broker to recover the commit log".to_owned(),
        })
    }

    /// Says whether [`CommitLog::make_room`] has something to do.
    #[inline]
    pub(crate) fn wants_room(&self) -> bool {
        self.room.is_low(self.written())
    }

    /// Announces records of this many bytes, which [`CommitLog::make_room`] then prepares for.
    pub(crate) fn announce(&self, bytes: u64) {
        self.room.announce(self.written(), bytes);
    }

    /// Makes room for coming records, so that puts need not.
    pub(crate) fn make_room(&self) -> Result<(), Error> {
        self.room.make_ahead(&self.files, self.written())
    }

    /// Makes sure that the last file can be written to up to `end`: a write to a mapping for which the volume has no
    /// space would kill the process.
    #[inline]
    fn need_room(&self, end: i64) -> Result<(), PutError> {
        if self.room.is_ready(end) {
            return Ok(());
        }
        self.room.make(&self.files, end).map_err(|error| PutError::NotWriteable {
            reason: format!("no disk space for more messages: {error}"),
        })
    }

    /// Gives back the room that was made ahead. Call only after the last put.
    pub(crate) fn give_back_room(&self) -> Result<(), Error> {
        self.room.give_back(&self.files, self.written())
    }

    /// Forgets the room that was made ahead, because its file leaves the log.
    pub(crate) fn forget_room(&self) {
        self.room.forget();
    }

    /// Calls `look` with the readable bytes from `at` to the end of its file.
    #[inline]
    pub(crate) fn at<R>(&self, at: i64, look: impl FnOnce(&[u8]) -> R) -> Option<R> {
        let files = self.files.files();
        let file = MappedQueue::find(&files, at)?;
        file.bytes().get((at - file.offset()) as usize..).map(look)
    }

    /// Returns the record of `size` bytes at `at`, uncopied, if its size field and magic number are right.
    pub(crate) fn record(&self, at: i64, size: usize) -> Option<Bytes> {
        let files = self.files.files();
        let file = MappedQueue::find(&files, at)?;
        let start = (at - file.offset()) as usize;
        let bytes = file.bytes().get(start..start.checked_add(size)?)?;
        begins_record(bytes, size).then(|| file.view().slice(start..start + size))
    }

    /// Returns the store timestamp of the record at `at`, if there is one.
    pub(crate) fn store_timestamp(&self, at: i64) -> Option<i64> {
        self.timestamps(at).map(|(_, stored)| stored)
    }

    /// Returns the born and the store timestamp of the record at `at`, if there is one.
    pub(super) fn timestamps(&self, at: i64) -> Option<(i64, i64)> {
        self.at(at, |bytes| {
            let magic = i32::from_be_bytes(bytes.get(4..8)?.try_into().ok()?);
            let flags = i32::from_be_bytes(bytes.get(36..40)?.try_into().ok()?);
            let born = i64::from_be_bytes(bytes.get(40..48)?.try_into().ok()?);
            let from = store_timestamp_position(flags);
            let stored = i64::from_be_bytes(bytes.get(from..from + 8)?.try_into().ok()?);
            (magic == MAGIC_V1 || magic == MAGIC_V2).then_some((born, stored))
        })
        .flatten()
    }

    /// Returns where the file after the one that holds `at` begins.
    pub(crate) fn next_file(&self, at: i64) -> i64 {
        let file_bytes = self.files.file_bytes() as i64;
        at - at.rem_euclid(file_bytes) + file_bytes
    }

    /// Returns once `from..to` is on the disk, with the names of its files. Deleted files are skipped.
    pub(crate) fn flush(&self, disk: &dyn FileSystem, from: i64, to: i64) -> Result<(), Error> {
        for file in self.files.files().iter() {
            let start = from.max(file.offset());
            let end = to.min(file.offset() + file.len() as i64);
            if start < end {
                let (start, end) = ((start - file.offset()) as usize, (end - file.offset()) as usize);
                let path = self.files.path(file.offset());
                // A temporary store never calls this closure, so it keeps large pages.
                let flush = || {
                    self.room.note_flush(from, to);
                    file.flush(start, flush_end(start, end).min(file.len()))
                };
                disk.sync_mapped(&path, start as u64..end as u64, &flush)
                    .map_err(Error::io("flush", &path))?;
            }
        }
        self.files.sync_names(to)
    }
}

/// Returns how far to flush a file for its bytes `start..end`. A short flush includes the next prepared pages: the first
/// write to a block also changes the file's metadata, which the following flushes then need not write.
fn flush_end(start: usize, end: usize) -> usize {
    const SHORT_BYTES: usize = 16 << 10;
    const AHEAD_BYTES: usize = 256 << 10;
    if end - start < SHORT_BYTES { end.next_multiple_of(AHEAD_BYTES) } else { end }
}

/// Bytes rewritten at a time.
const REWRITE_BYTES: usize = 1 << 20;

impl CommitLog {
    /// Writes `from..to` over itself, so that the next flush writes it to the disk even if the system takes it for
    /// written. Nothing else may write meanwhile.
    pub(crate) fn rewrite(&self, disk: &dyn FileSystem, from: i64, to: i64) -> Result<(), Error> {
        let (mut at, mut copy) = (from, Vec::with_capacity(REWRITE_BYTES));
        while at < to {
            copy.clear();
            let until = (at + REWRITE_BYTES as i64).min(to).min(self.next_file(at));
            self.at(at, |bytes| copy.extend_from_slice(&bytes[..(until - at) as usize]));
            let begin = at - at.rem_euclid(self.files.file_bytes() as i64);
            let path = self.files.path(begin);
            disk.rewrite(&self.files.open(begin)?, (at - begin) as u64, &copy)
                .map_err(Error::io("write", &path))?;
            at = until;
        }
        Ok(())
    }
}

/// Says whether `bytes` begin with the size and a magic number of a record of `size` bytes.
#[inline]
pub(crate) fn begins_record(bytes: &[u8], size: usize) -> bool {
    let (Some(total), Some(magic)) = (bytes.first_chunk::<4>(), bytes.get(4..8)) else { return false };
    i64::from(i32::from_be_bytes(*total)) == size as i64
        && (magic == MAGIC_V1.to_be_bytes() || magic == MAGIC_V2.to_be_bytes())
}

impl Tail {
    /// Reserves `total` bytes in one file, and begins a new file when they do not fit in the present one. Returns their
    /// position in the log and the memory to write them to.
    #[inline]
    pub(crate) fn reserve(&mut self, log: &CommitLog, total: usize) -> Result<(i64, &mut [u8]), PutError> {
        let file_bytes = log.files.file_bytes() as usize;
        if total + BLANK_BYTES > file_bytes {
            let limit = file_bytes - BLANK_BYTES;
            return Err(PutError::TooLong { field: "message", bytes: total, limit });
        }
        if self
            .appender
            .as_ref()
            .is_some_and(|appender| appender.file().published() + total + BLANK_BYTES > file_bytes)
        {
            self.end_file(log)?;
        }
        // A BLANK may have to follow, so room is needed for its eight bytes, too.
        Ok((self.at, &mut self.room_for(log, total + BLANK_BYTES)?[..total]))
    }

    /// Ends the present file, however little it holds, and creates the next one. After an error the log is as it was.
    pub(crate) fn begin_next_file(&mut self, log: &CommitLog) -> Result<(), PutError> {
        if self.appender.is_none() {
            return self.room_for(log, 0).map(drop);
        }
        let used = self.at + BLANK_BYTES as i64;
        log.need_room(used)?;
        let next = log.files.create(log.next_file(self.at)).map_err(PutError::CreateMappedFile)?;
        self.end_file(log).expect("the BLANK has its room");
        // A snapshot may keep the file for long.
        if let Err(error) = log.room.give_back(&log.files, used) {
            tracing::debug!(%error, "cannot release preallocated disk space");
        }
        log.room.begin(next.file());
        self.appender = Some(next);
        Ok(())
    }

    /// Returns messages and bytes committed so far.
    pub(crate) fn sums(&self) -> (u64, u64) {
        (self.messages, self.bytes)
    }

    /// Makes the reserved bytes, to which `messages` messages were written, part of the log.
    #[inline]
    pub(crate) fn commit(&mut self, log: &CommitLog, total: usize, messages: usize, store_timestamp: i64) {
        self.messages += messages as u64;
        self.bytes += total as u64;
        self.appender.as_mut().expect("reserve made it").publish(total);
        self.at += total as i64;
        log.written.store(self.at, Ordering::Release);
        // After `written`, so that a flush that reads the stamp first covers the record.
        log.last_timestamp.store(store_timestamp, Ordering::Release);
    }

    /// Makes a log without files begin, and end, at `at`.
    pub(crate) fn begin_at(&mut self, log: &CommitLog, at: i64) {
        self.appender = None;
        self.at = at;
        log.doubt(at);
        log.written.store(at, Ordering::Release);
    }

    /// Makes the log end at `end`, which lies in one of its files; returns once the rest is gone from the disk. Nobody may
    /// read the rest meanwhile or later. After an error it must be called again before anything is appended.
    pub(crate) fn truncate(&mut self, log: &CommitLog, end: i64) -> Result<(), Error> {
        self.appender = None;
        log.room.forget();
        let appender = log.files.truncate(end)?;
        log.room.begin(appender.file());
        self.begin_at(log, end);
        self.appender = Some(appender);
        Ok(())
    }

    /// Appends whole records of a log with the same layout, all in one file. Like a put it writes the first length
    /// last, so that a kill leaves all of them or none.
    pub(crate) fn append_raw(
        &mut self,
        log: &CommitLog,
        bytes: &[u8],
        messages: usize,
        store_timestamp: i64,
    ) -> Result<(), PutError> {
        let rest = self.room_for(log, bytes.len())?;
        let (length, others) = bytes.split_at(size_of::<i32>());
        rest[length.len()..bytes.len()].copy_from_slice(others);
        compiler_fence(Ordering::Release);
        rest[..length.len()].copy_from_slice(length);
        self.commit(log, bytes.len(), messages, store_timestamp);
        Ok(())
    }

    /// Ends the file with a BLANK, as the copied log does; returns the length of the BLANK.
    pub(crate) fn append_blank(&mut self, log: &CommitLog) -> Result<usize, PutError> {
        let left = self.room_for(log, BLANK_BYTES)?.len();
        self.end_file(log)?;
        Ok(left)
    }

    /// Makes room for so many bytes and returns the rest of the file.
    #[inline]
    fn room_for(&mut self, log: &CommitLog, bytes: usize) -> Result<&mut [u8], PutError> {
        if self.appender.is_none() {
            let appender = log.files.create(self.at).map_err(PutError::CreateMappedFile)?;
            log.room.begin(appender.file());
            self.appender = Some(appender);
        }
        let Some(appender) = &mut self.appender else { unreachable!("made above") };
        log.need_room(self.at + bytes as i64)?;
        Ok(appender.rest())
    }

    fn end_file(&mut self, log: &CommitLog) -> Result<(), PutError> {
        // After a start there may be no room for the BLANK yet.
        log.need_room(self.at + BLANK_BYTES as i64)?;
        let Some(mut appender) = self.appender.take() else { return Ok(()) };
        let rest = appender.rest();
        let left = rest.len();
        rest[..4].copy_from_slice(&(left as i32).to_be_bytes());
        rest[4..BLANK_BYTES].copy_from_slice(&MAGIC_BLANK.to_be_bytes());
        appender.publish(left);
        self.at += left as i64;
        log.written.store(self.at, Ordering::Release);
        Ok(())
    }
}
