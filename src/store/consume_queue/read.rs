//! Reads the entries of a consume queue: from memory, from a mapped window, or from its file.

use std::fs::File;
use std::sync::Arc;

use super::{ConsumeQueue, QueueSpace, UNIT_BYTES, WINDOW_BYTES, decode_unit};
use crate::os::FileExt as _;
use crate::store::mapped_file::MappedFile;
use crate::store::{Error, QueueEntry};

/// Single reads in a row within one window after which it is mapped; more than a binary search makes there.
const SINGLE_READS_MAX: u32 = 16;

/// A run of entries, for reading.
pub(crate) enum Units {
    /// Bytes of a mapping.
    Mapped(Arc<MappedFile>, std::ops::Range<usize>),
    /// Bytes read from the file.
    Copied(Vec<u8>),
}

impl Units {
    /// Returns the entries in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = QueueEntry> + Clone {
        let bytes = match self {
            Self::Mapped(file, range) => &file.bytes()[range.clone()],
            Self::Copied(bytes) => bytes.as_slice(),
        };
        bytes.as_chunks::<UNIT_BYTES>().0.iter().map(decode_unit)
    }
}

impl ConsumeQueue {
    /// Returns entries from `from` on, at most `count`, and fewer where a file or window ends; `None` when the queue
    /// has none there. `sequential` says that the caller will read on behind them, so that a window is worth mapping.
    pub(crate) fn units(
        &self,
        space: &QueueSpace,
        from: i64,
        count: usize,
        sequential: bool,
    ) -> Result<Option<Units>, Error> {
        let max = self.max();
        let count = max.saturating_sub(from).min(i64::try_from(count).unwrap_or(i64::MAX));
        if from < 0 || count <= 0 {
            return Ok(None);
        }
        let byte = from * UNIT_BYTES as i64;
        let mut files = self.files();
        if files.first.is_none_or(|first| byte < first) {
            return Ok(None);
        }
        let bytes = count as usize * UNIT_BYTES;
        if files.memory.is_some() {
            return Ok(files.units_in_memory(byte, bytes, sequential));
        }
        let within = |file: &Arc<MappedFile>| {
            let at = usize::try_from(byte - file.offset()).ok()?;
            let end = file.published().min(at + bytes);
            (at < end).then(|| Units::Mapped(Arc::clone(file), at..end))
        };
        let mapped = files.window.as_ref().and_then(|window| within(window.file()));
        if let Some(units) = mapped.or_else(|| files.reading.as_ref().and_then(within)) {
            return Ok(Some(units));
        }
        let in_file = byte as u64 % space.file_bytes;
        let copy = |file: &File| {
            let mut copied = vec![0; bytes.min((space.file_bytes - in_file) as usize)];
            file.read_exact_at(&mut copied, in_file).map_err(self.io_error("read", space, byte))?;
            Ok(Some(Units::Copied(copied)))
        };
        if !sequential
            && let Some(kept) = files.kept.as_ref().filter(|kept| kept.start == byte - in_file as i64)
        {
            return copy(&kept.file);
        }
        let Ok(file) = self.open(space, byte) else {
            // The volume may be read-only; a window would need a writable file.
            drop(files);
            return copy(&self.open_to_read(space, byte)?);
        };
        let (window_at, (last_at, reads)) = (byte - (in_file % WINDOW_BYTES) as i64, files.single_reads);
        let reads = if window_at == last_at { reads + 1 } else { 1 };
        files.single_reads = (window_at, reads % SINGLE_READS_MAX);
        if sequential || reads == SINGLE_READS_MAX {
            files.reading = self
                .map(space, &file, byte, max * UNIT_BYTES as i64, space.usual_window_limit())?
                .map(|window| Arc::clone(window.file()));
            if let Some(units) = files.reading.as_ref().and_then(within) {
                return Ok(Some(units));
            }
        }
        drop(files);
        copy(&file)
    }

    /// Returns the entry at `index`, if the queue has it.
    pub(crate) fn unit(&self, space: &QueueSpace, index: i64) -> Result<Option<QueueEntry>, Error> {
        if index < 0 {
            return Ok(None);
        }
        Ok(self.units(space, index, 1, false)?.and_then(|units| units.iter().next()))
    }

    /// Returns the first index in `low..high` for whose entry `is_right` returns true; `high` when there is none. It
    /// must then be true for all later entries, too.
    pub(crate) fn partition(
        &self,
        space: &QueueSpace,
        (mut low, mut high): (i64, i64),
        is_right: impl Fn(&QueueEntry) -> bool,
    ) -> Result<i64, Error> {
        while low < high {
            let middle = low + (high - low) / 2;
            if self.unit(space, middle)?.is_some_and(|entry| is_right(&entry)) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        Ok(low)
    }
}
