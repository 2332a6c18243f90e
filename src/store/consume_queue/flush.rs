//! Flushes a consume queue, and tracks which of its entries and file names are on the disk.

use std::path::PathBuf;
use std::sync::atomic::Ordering;

use super::{ConsumeQueue, QueueSpace, UNIT_BYTES};
use crate::store::Error;

impl ConsumeQueue {
    /// Flushes the present entries if at least `least_pages` pages of them wait; returns whether none of them waits any
    /// more.
    pub(crate) fn flush(&self, space: &QueueSpace, least_pages: u32) -> Result<bool, Error> {
        let max = self.max();
        let flushed = self.flushed.load(Ordering::Relaxed);
        let page = |index: i64| index * UNIT_BYTES as i64 / 4_096;
        if max <= flushed || self.is_dead() || page(max) - page(flushed) < i64::from(least_pages) {
            return Ok(max <= flushed || self.is_dead());
        }
        let mut byte = flushed * UNIT_BYTES as i64;
        while byte < max * UNIT_BYTES as i64 {
            let path = self.path(space, byte);
            match space.disk.open(&path) {
                Ok(file) => space.disk.sync(&file).map_err(Error::io("flush", &path))?,
                // Deleted meanwhile, with its topic or because it is old.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                Err(error) => return Err(Error::io("open", &path)(error)),
            }
            byte += space.file_bytes as i64 - byte.rem_euclid(space.file_bytes as i64);
        }
        self.flushed.fetch_max(max, Ordering::Relaxed);
        Ok(true)
    }

    /// Notes that everything before `end` was flushed by other means, with the names of the files before `files_end`.
    pub(crate) fn set_flushed(&self, (end, files_end): (i64, i64)) {
        self.flushed.fetch_max(end, Ordering::Relaxed);
        self.set_named(files_end);
    }

    /// Returns the queue's directory and one past its last file, if the names of some of its files may not be on the
    /// disk.
    pub(crate) fn unnamed(&self, space: &QueueSpace) -> Option<(PathBuf, i64)> {
        let files = self.files();
        (files.end > files.named).then(|| (self.dir(space), files.end))
    }

    /// Says whether all its entries and the names of its files are flushed.
    pub(in crate::store) fn is_on_disk(&self) -> bool {
        let files = self.files();
        self.max() <= self.flushed.load(Ordering::Relaxed) && files.end <= files.named
    }

    /// Notes that the names of all files before `files_end` are on the disk.
    pub(crate) fn set_named(&self, files_end: i64) {
        let mut files = self.files();
        files.named = files.named.max(files_end.min(files.end));
    }
}
