//! The first entries of a temporary store's queue, kept in memory: a file and its two directories cost more than a
//! thousand sends, and removing them costs as much again.
//!
//! A queue gets its file when it outgrows [`UNITS_MAX`] entries, when anything but an append changes it, and when its
//! broker stops. The first queues of a store have files from the start, for people and lessons that look at them.

use std::sync::atomic::Ordering;

use super::{ConsumeQueue, Files, QueueSpace, UNIT_BYTES, Units};
use crate::os::FileExt as _;
use crate::store::Error;

/// Most entries of a queue in memory.
const UNITS_MAX: usize = 1_024;
/// Queues of a temporary store that have files from their first entry on.
pub(in crate::store) const QUEUES_WITH_FILES: usize = 32;
/// Most entries that a read of messages copies at a time; it mostly needs only the first 33.
const RUN_UNITS: usize = 40;

impl Files {
    /// Appends the entry at `index` in memory, if that is where the queue is or may begin; says whether it did.
    #[inline]
    pub(super) fn append_in_memory(
        &mut self,
        space: &QueueSpace,
        index: i64,
        unit: &[u8; UNIT_BYTES],
    ) -> bool {
        if index == 0 && self.first.is_none() && space.begins_in_memory() {
            (self.first, self.end, self.memory) = (Some(0), space.file_bytes as i64, Some(Vec::new()));
        }
        let Some(memory) = &mut self.memory else { return false };
        let has_room = memory.len() < (UNITS_MAX * UNIT_BYTES).min(space.file_bytes as usize);
        if has_room {
            memory.extend_from_slice(unit);
        }
        has_room
    }

    /// Returns up to `bytes` of entries from `byte` on, if the queue is in memory.
    pub(super) fn units_in_memory(&self, byte: i64, bytes: usize, sequential: bool) -> Option<Units> {
        let rest = self.memory.as_ref()?.get(byte as usize..)?;
        let bytes = if sequential { bytes.min(RUN_UNITS * UNIT_BYTES) } else { bytes };
        Some(Units::Copied(rest[..bytes.min(rest.len())].to_vec()))
    }
}

impl QueueSpace {
    /// Decides where a new queue begins.
    fn begins_in_memory(&self) -> bool {
        let take_one = |left: usize| left.checked_sub(1);
        let files_left = self.queues_with_files.as_ref();
        files_left
            .is_some_and(|left| left.try_update(Ordering::Relaxed, Ordering::Relaxed, take_one).is_err())
    }
}

impl ConsumeQueue {
    /// Says whether the queue has entries but no file.
    pub(crate) fn is_in_memory(&self) -> bool {
        self.files().memory.is_some()
    }

    /// Gives a queue that is in memory its file. After an error it is still in memory.
    pub(crate) fn write_out(&self, space: &QueueSpace) -> Result<(), Error> {
        self.write_out_locked(space, &mut self.files())
    }

    #[inline]
    pub(super) fn write_out_locked(&self, space: &QueueSpace, files: &mut Files) -> Result<(), Error> {
        let Some(memory) = &files.memory else { return Ok(()) };
        let path = self.path(space, 0);
        let file = space.disk.create(&path, space.file_bytes).map_err(Error::io("create", &path))?;
        file.write_all_at(memory, 0).map_err(Error::io("write", &path))?;
        files.memory = None;
        Ok(())
    }
}
