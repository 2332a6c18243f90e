//! The entries of all LMQs, in the order of the commit log, in one sequence of mapped files.
//!
//! | bytes | entry |
//! |---|---|
//! | 0–19 | as in a consume queue; size 0 if the message is missing from the log |
//! | 20–23 | the low bits of its offset n in its LMQ |
//! | 24–31 | position of entry n − 1 of that LMQ, or −1 |
//! | 32–39 | position of entry n & (n − 1), or −1 |
//!
//! An LMQ needs only the position of its last entry. The second link finds any other entry in O(log² n) steps, and takes
//! one step on average to compute. An entry never changes, so readers take no lock.

use std::path::Path;
use std::sync::Arc;

use crate::store::consume_queue::{BLANK, UNIT_BYTES, decode_unit, encode_unit};
use crate::store::disk::{FileSystem, file_name, list_offsets};
use crate::store::mapped_file::{Appender, MappedFile};
use crate::store::mapped_queue::MappedQueue;
use crate::store::{Error, QueueEntry};

/// Bytes of one entry.
pub(super) const ENTRY_BYTES: usize = 40;
/// The position of an entry that does not exist.
pub(super) const NONE: i64 = -1;
/// Bytes of the volume allocated at a time.
const SPACE_BYTES: usize = 8_192 * ENTRY_BYTES;

type Files = [Arc<MappedFile>];

/// One entry.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub(super) unit: QueueEntry,
    pub(super) offset_bits: u32,
    pub(super) previous: i64,
    pub(super) skip: i64,
}

impl Entry {
    pub(super) fn decode(bytes: &[u8; ENTRY_BYTES]) -> Self {
        let (unit, rest) = bytes.split_first_chunk::<UNIT_BYTES>().expect("40 bytes");
        let (offset_bits, rest) = rest.split_first_chunk::<4>().expect("20 bytes");
        let (previous, skip) = rest.split_first_chunk::<8>().expect("16 bytes");
        Self {
            unit: decode_unit(unit),
            offset_bits: u32::from_be_bytes(*offset_bits),
            previous: i64::from_be_bytes(*previous),
            skip: i64::from_be_bytes(*skip.first_chunk().expect("8 bytes")),
        }
    }

    fn encode(&self, out: &mut [u8]) {
        out[..20].copy_from_slice(&encode_unit(self.unit));
        out[20..24].copy_from_slice(&self.offset_bits.to_be_bytes());
        out[24..32].copy_from_slice(&self.previous.to_be_bytes());
        out[32..40].copy_from_slice(&self.skip.to_be_bytes());
    }
}

/// Returns the offset to which the second link of the entry at `offset` leads.
pub(super) fn skip_target(offset: i64) -> i64 {
    offset & (offset - 1)
}

/// Returns the entry at `position`, if its file is there and it has this offset in its LMQ.
fn read(files: &Files, position: i64, offset: i64) -> Option<Entry> {
    let file = MappedQueue::find(files, position)?;
    let bytes = file.bytes().get((position - file.offset()) as usize..)?.first_chunk()?;
    Some(Entry::decode(bytes)).filter(|entry| offset >= 0 && entry.offset_bits == offset as u32)
}

/// Returns the position of the entry at `wanted`, given the position and the offset of a later one.
fn seek(files: &Files, (mut position, mut offset): (i64, i64), wanted: i64) -> Option<i64> {
    while offset > wanted {
        let entry = read(files, position, offset)?;
        (position, offset) = if skip_target(offset) >= wanted && entry.skip != NONE {
            (entry.skip, skip_target(offset))
        } else {
            (entry.previous, offset - 1)
        };
    }
    Some(position)
}

/// Returns the position for the second link of a new entry at `offset`, which follows the one at `head`.
fn find_skip(files: &Files, head: i64, offset: i64) -> i64 {
    let (mut position, mut at) = (head, offset - 1);
    while at > skip_target(offset) {
        let Some(entry) = read(files, position, at) else { return NONE };
        (position, at) = (entry.skip, skip_target(at));
    }
    position
}

/// Returns the offset of the first entry whose record begins at `floor` or later; `max` if there is none.
pub(super) fn first_from(files: &Files, head: i64, max: i64, floor: i64) -> i64 {
    let later = |position, offset| {
        let entry = read(files, position, offset).filter(|entry| entry.unit.physical_offset.0 >= floor);
        entry.map(|entry| (entry, offset))
    };
    let (mut first, mut next) = (max, later(head, max - 1));
    while let Some((entry, offset)) = next.take() {
        first = offset;
        if offset > 0 {
            next = later(entry.skip, skip_target(offset)).or_else(|| later(entry.previous, offset - 1));
        }
    }
    first
}

/// Says whether the first file holds only entries of records before `log_min`.
pub(super) fn is_first_file_expired(files: &Files, log_min: i64) -> bool {
    let last = files.first().and_then(|file| file.bytes().last_chunk());
    last.is_some_and(|last| Entry::decode(last).unit.physical_offset.0 < log_min)
}

/// One LMQ as it was at one moment.
#[derive(Debug)]
pub(crate) struct LmqView {
    pub(super) files: Arc<Vec<Arc<MappedFile>>>,
    pub(super) head: i64,
    pub(crate) min: i64,
    pub(crate) max: i64,
    /// Where the LMQ ended when it was emptied, if it still begins there; otherwise 0.
    pub(crate) cleared: i64,
}

impl LmqView {
    /// Returns at most `count` entries from `from` on, in the format of a consume queue. Those that are gone are blank.
    pub(crate) fn units(&self, from: i64, count: usize) -> Vec<u8> {
        let count = self.max.saturating_sub(from).clamp(0, i64::try_from(count).unwrap_or(i64::MAX));
        if from < 0 || count == 0 {
            return Vec::new();
        }
        let mut units = encode_unit(BLANK).repeat(count as usize);
        let mut position = seek(&self.files, (self.head, self.max - 1), from + count - 1).unwrap_or(NONE);
        for (number, unit) in units.as_chunks_mut::<UNIT_BYTES>().0.iter_mut().enumerate().rev() {
            let Some(entry) = read(&self.files, position, from + number as i64) else { break };
            if entry.unit.size > 0 {
                *unit = encode_unit(entry.unit);
            }
            position = entry.previous;
        }
        units
    }
}

/// The end of the entries, for the dispatcher.
#[derive(Debug, Default)]
pub(super) struct Tail {
    appender: Option<Appender>,
    /// The position of the next entry.
    pub(super) end: i64,
    /// The end of the allocated space. A write behind it could kill the process, if the volume is full.
    space: i64,
}

impl Tail {
    /// Appends the entry at `offset` of the LMQ whose last entry is at `head`; returns its position.
    pub(super) fn append(
        &mut self,
        files: &MappedQueue,
        head: i64,
        offset: i64,
        unit: QueueEntry,
    ) -> Result<i64, Error> {
        let appender = match &mut self.appender {
            Some(appender) => appender,
            none => none.insert(files.create(self.end)?),
        };
        if self.end >= self.space {
            let (start, bytes) = (appender.file().offset(), SPACE_BYTES.min(appender.rest().len()));
            let allocated = files.allocate(&files.open(start)?, (self.end - start) as u64, bytes as u64);
            allocated.map_err(Error::io("allocate space in", &files.path(start)))?;
            self.space = self.end + bytes as i64;
        }
        let skip =
            if offset % 2 == 1 || head == NONE { head } else { find_skip(&files.files(), head, offset) };
        let rest = appender.rest();
        let is_last = rest.len() == ENTRY_BYTES;
        Entry { unit, offset_bits: offset as u32, previous: head, skip }.encode(rest);
        appender.publish(ENTRY_BYTES);
        if is_last {
            self.appender = None;
        }
        self.end += ENTRY_BYTES as i64;
        Ok(self.end - ENTRY_BYTES as i64)
    }
}

/// Maps the files up to `end`. What follows may be torn; it is overwritten, or deleted with its file.
pub(super) fn load(
    dir: &Path,
    file_bytes: u64,
    end: i64,
    disk: &Arc<dyn FileSystem>,
) -> Result<(MappedQueue, Tail), Error> {
    for file in list_offsets(dir)?.iter().rev().filter(|file| file.offset >= end) {
        let path = dir.join(file_name(file.offset));
        disk.remove(&path).map_err(Error::io("delete", &path))?;
    }
    let (files, appenders) =
        MappedQueue::load(dir, file_bytes, "mappedFileSizeConsumeQueue", Arc::clone(disk))?;
    let mut tail = Tail { appender: None, end, space: end };
    let mut reached = 0;
    for mut appender in appenders {
        let (start, len) = (appender.file().offset(), appender.file().len());
        let used = ((end - start) as usize).min(len);
        appender.publish(used);
        reached = start + used as i64;
        tail.appender = (used < len).then_some(appender);
    }
    if reached != end {
        let what = format!("its files should reach byte {end}");
        return Err(Error::Corrupt { path: dir.to_owned(), position: reached as u64, what });
    }
    Ok((files, tail))
}

/// Returns once the entries in `from..to` are on the disk, with the names of their files.
pub(super) fn flush(files: &MappedQueue, disk: &dyn FileSystem, from: i64, to: i64) -> Result<(), Error> {
    for file in files.files().iter() {
        let (start, end) = ((from - file.offset()).max(0), (to - file.offset()).min(file.len() as i64));
        if start < end {
            let path = files.path(file.offset());
            disk.sync_mapped(&path, start as u64..end as u64, &|| file.flush(start as usize, end as usize))
                .map_err(Error::io("flush", &path))?;
        }
    }
    files.sync_names(to)
}
