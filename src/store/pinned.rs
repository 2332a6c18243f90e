//! Lets a file outside the store refer to records in the commit log instead of copying them.
//!
//! The log is *pinned* from the first such record on: retention deletes none of its files from there. The pin is only in
//! memory, so the owner of that file sets it again before the store starts. Apache has no counterpart.

use std::sync::PoisonError;
use std::sync::atomic::{AtomicI64, Ordering};

use bytes::Bytes;

use super::mapped_file::MappedFile;
use super::mapped_queue::MappedQueue;
use super::{MessageStore, PhysicalOffset};

const NOT_PINNED: i64 = i64::MAX;

/// The offset from which the log is pinned.
#[derive(Debug)]
pub(super) struct Pin(AtomicI64);

impl Default for Pin {
    fn default() -> Self {
        Self(AtomicI64::new(NOT_PINNED))
    }
}

impl Pin {
    /// Says whether the log is pinned anywhere before `end`.
    pub(super) fn begins_before(&self, end: i64) -> bool {
        self.0.load(Ordering::SeqCst) < end
    }
}

/// Consecutive records of a list that are neighbours in the log, or that are not in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stretch {
    /// Where they are in the log.
    pub(crate) offset: Option<PhysicalOffset>,
    pub(crate) records: usize,
    pub(crate) bytes: usize,
}

/// Returns the log offset of `record` if it is a slice of this mapping. Does not read it.
fn offset_in(file: &MappedFile, record: &[u8]) -> Option<i64> {
    Some(file.offset() + file.bytes().element_offset(record.first()?)? as i64)
}

impl MessageStore {
    /// Finds the records that are slices of the flushed log, and pins them. What was pinned before stays pinned.
    pub(crate) fn pin_flushed(&self, records: &[Bytes]) -> Vec<Stretch> {
        let _no_deletion = self.deleting.lock().unwrap_or_else(PoisonError::into_inner);
        let (files, flushed) = (self.log.files().files(), self.flushed.get());
        let mut by_address: Vec<&MappedFile> = files.iter().map(|file| &**file).collect();
        by_address.sort_unstable_by_key(|file| file.bytes().as_ptr());
        let locate = |record: &Bytes| {
            let after = by_address.partition_point(|file| file.bytes().as_ptr() <= record.as_ptr());
            let offset = offset_in(by_address[..after].last()?, record)?;
            (offset + record.len() as i64 <= flushed).then_some(PhysicalOffset(offset))
        };
        let mut stretches: Vec<Stretch> = Vec::new();
        for record in records {
            let offset = locate(record);
            // A record never ends with its file, so a stretch stays within one.
            match stretches.last_mut() {
                Some(last) if last.offset.map(|it| PhysicalOffset(it.0 + last.bytes as i64)) == offset => {
                    last.records += 1;
                    last.bytes += record.len();
                }
                _ => stretches.push(Stretch { offset, records: 1, bytes: record.len() }),
            }
        }
        if let Some(first) = stretches.iter().filter_map(|stretch| stretch.offset).min() {
            self.pin.0.fetch_min(first.0, Ordering::SeqCst);
        }
        stretches
    }

    /// Returns the offset from which the log is pinned.
    pub(crate) fn pinned_from(&self) -> Option<PhysicalOffset> {
        Some(self.pin.0.load(Ordering::SeqCst)).filter(|from| *from != NOT_PINNED).map(PhysicalOffset)
    }

    /// Moves or removes the pin. Once the store has started, only [`Self::pin_flushed`] may move it back.
    pub(crate) fn pin_from(&self, from: Option<PhysicalOffset>) {
        self.pin.0.store(from.map_or(NOT_PINNED, |from| from.0), Ordering::SeqCst);
    }

    /// Returns bytes of one log file without copying them, even if a reset has hidden their messages.
    pub(crate) fn log_bytes(&self, offset: PhysicalOffset, bytes: usize) -> Option<Bytes> {
        let files = self.log.files().files();
        let file = MappedQueue::find(&files, offset.0)?;
        let (view, start) = (file.view(), (offset.0 - file.offset()) as usize);
        let end = start.checked_add(bytes).filter(|end| *end <= view.len())?;
        Some(view.slice(start..end))
    }
}
