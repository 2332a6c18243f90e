//! The beginning and the end of a consume queue: found when the queue is loaded, moved when the log is cut or its
//! oldest files are deleted. Nothing is appended here. Mirrors `ConsumeQueue.recover`, `truncateDirtyLogicFiles` and
//! `correctMinOffset`.

use std::sync::atomic::Ordering;

use super::{ConsumeQueue, QueueSpace, UNIT_BYTES, decode_unit, is_blank, is_valid};
use crate::os::FileExt as _;
use crate::store::{Error, QueueEntry};

impl ConsumeQueue {
    /// Finds the end by binary search: used entries come before unused ones.
    pub(super) fn search_end(&self, space: &QueueSpace, from: i64, end: i64) -> Result<i64, Error> {
        let path = self.path(space, from);
        let file = self.open_to_read(space, from)?;
        let (mut low, mut high) = (from / UNIT_BYTES as i64, end / UNIT_BYTES as i64);
        while low < high {
            let middle = low + (high - low) / 2;
            let mut unit = [0; UNIT_BYTES];
            let at = (middle * UNIT_BYTES as i64 - from) as u64;
            file.read_exact_at(&mut unit, at).map_err(Error::io("read", &path))?;
            if is_valid(&decode_unit(&unit)) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Ok(low)
    }

    /// Sets the queue's end.
    pub(super) fn set_end(&self, space: &QueueSpace, max: i64) -> Result<(), Error> {
        self.max.store(max, Ordering::Release);
        self.next.store(max, Ordering::Relaxed);
        let last = self.unit(space, max - 1)?.filter(|entry| !is_blank(entry));
        self.files().max_physical = last.map_or(0, |entry| entry.record_end());
        Ok(())
    }

    /// Returns where the record of the last intact entry ends, or 0. `size_at` returns the size of the record at an offset.
    pub(crate) fn intact_until(
        &self,
        space: &QueueSpace,
        size_at: &mut dyn FnMut(i64) -> Option<i32>,
    ) -> Result<i64, Error> {
        for index in (self.min()..self.max()).rev() {
            if let Some(entry) = self.unit(space, index)?
                && size_at(entry.physical_offset.0) == Some(entry.size)
            {
                return Ok(entry.record_end());
            }
        }
        // A reset leaves entries before the queue's beginning.
        Ok(if self.min() == self.max() { self.max_physical() } else { 0 })
    }

    /// Forgets how far into the log the queue reaches, until the next entry is appended.
    pub(crate) fn forget_max_physical(&self) {
        self.files().max_physical = 0;
    }

    /// Removes the entries of records that end behind `log_end`, and clears their bytes so that they do not come back.
    pub(crate) fn truncate(&self, space: &QueueSpace, log_end: i64) -> Result<(), Error> {
        let old = self.max();
        if self.max_physical() <= log_end {
            return Ok(());
        }
        let first = self.files().first.unwrap_or(0) / UNIT_BYTES as i64;
        let max =
            self.partition(space, (first, old), |entry| !is_blank(entry) && entry.record_end() > log_end)?;
        tracing::warn!(topic = %self.topic, queue_id = self.queue_id, from = max, to = old, "dropped consume queue entries that have no message");
        {
            let mut files = self.files();
            self.write_out_locked(space, &mut files)?;
            (files.window, files.reading, files.kept) = (None, None, None);
        }
        let mut byte = max * UNIT_BYTES as i64;
        while byte < old * UNIT_BYTES as i64 {
            let in_file = byte as u64 % space.file_bytes;
            let left = space.file_bytes - in_file;
            let path = self.path(space, byte);
            let file = self.open(space, byte)?;
            space.disk.clear(&file, in_file, left).map_err(Error::io("clear the end of", &path))?;
            byte += left as i64;
        }
        self.remove_files_after(space, max)?;
        self.flushed.fetch_min(max, Ordering::Relaxed);
        self.min.fetch_min(max, Ordering::Relaxed);
        self.set_end(space, max)
    }

    /// Deletes the files behind the one in which the entry at `max` belongs: a start searches the end only in the last
    /// file.
    pub(super) fn remove_files_after(&self, space: &QueueSpace, max: i64) -> Result<(), Error> {
        let mut files = self.files();
        let file_bytes = space.file_bytes as i64;
        let keep_to = (max * UNIT_BYTES as i64 / file_bytes + 1) * file_bytes;
        while files.end > keep_to {
            let path = self.path(space, files.end - file_bytes);
            space.disk.remove(&path).map_err(Error::io("delete", &path))?;
            files.end -= file_bytes;
        }
        Ok(())
    }

    /// Moves the queue's beginning to the first entry whose record is at or behind `log_min`.
    pub(crate) fn correct_min(&self, space: &QueueSpace, log_min: i64) -> Result<(), Error> {
        let max = self.max();
        let Some(first) = self.files().first else { return Ok(()) };
        let from = self.min().max(first / UNIT_BYTES as i64);
        let is_left = |entry: &QueueEntry| is_blank(entry) || entry.physical_offset.0 < log_min;
        let min = match self.unit(space, from)? {
            Some(entry) if is_left(&entry) => self.partition(space, (from, max), |entry| !is_left(entry))?,
            _ => from,
        };
        self.min.store(min.min(max), Ordering::Release);
        Ok(())
    }

    /// Deletes files all of whose messages are gone from the log, oldest first, so that there is never a gap; the last
    /// file stays. Returns how many.
    pub(crate) fn delete_old_files(&self, space: &QueueSpace) -> Result<usize, Error> {
        let min_byte = self.min() * UNIT_BYTES as i64;
        let mut deleted = 0;
        loop {
            let mut files = self.files();
            let Some(first) = files.first else { return Ok(deleted) };
            let next = first + space.file_bytes as i64;
            if next > min_byte || next >= files.end {
                return Ok(deleted);
            }
            let path = self.path(space, first);
            // The slow part of a deletion comes with the last close, which is then outside the lock that puts need.
            let open = cfg!(unix).then(|| space.disk.open(&path));
            space.disk.remove(&path).map_err(Error::io("delete", &path))?;
            files.first = Some(next);
            let reading = files.reading.take();
            drop(files);
            drop((open, reading));
            deleted += 1;
        }
    }
}
