//! Checks the saved LMQs against the commit log without opening the store, for `store check`.
//!
//! Both the walk along the log and the walk along an LMQ's links add up a hash of each message's offset, place and size. So
//! the check needs memory for each LMQ but none for each message.

use std::collections::HashMap;
use std::fs::File;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::entries::{ENTRY_BYTES, Entry, NONE, skip_target};
use super::index::{ENTRIES_DIR, TABLE_FILE, dir};
use super::listing::entries_of;
use super::table::{Row, Table};
use crate::os::FileExt as _;
use crate::store::disk::{NamedFile, file_name, list_offsets};
use crate::store::{Error, StoreOptions};
use crate::wire::message::MessageRecord;

/// The messages of one LMQ that the log has.
#[derive(Default)]
struct Listed {
    last_offset: Option<i64>,
    sum: u64,
}

/// The saved LMQs of a store.
#[derive(Default)]
pub(crate) struct SavedLmqs {
    dir: PathBuf,
    table: Table,
    /// The table's file, if it exists but cannot be used.
    pub(crate) unreadable: Option<PathBuf>,
    listed: HashMap<Arc<str>, Listed>,
}

/// The result of a check.
pub(crate) struct Checked {
    /// The directory of the entries.
    pub(crate) dir: PathBuf,
    pub(crate) lmqs: usize,
    pub(crate) entries: u64,
    /// The LMQs whose entries do not match the log, sorted.
    pub(crate) damaged: Vec<Arc<str>>,
}

impl SavedLmqs {
    /// Reads the table, if there is one.
    pub(crate) fn load(options: &StoreOptions) -> Result<Self, Error> {
        let mut saved = Self { dir: dir(options), ..Self::default() };
        let path = saved.dir.join(TABLE_FILE);
        match std::fs::read(&path).map(|bytes| Table::decode(&bytes)) {
            Ok(Some((_, table))) => saved.table = table,
            Ok(None) => saved.unreadable = Some(path),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => return Err(Error::io("read", &path)(error)),
        }
        Ok(saved)
    }

    /// Notes the next record of the log.
    pub(crate) fn add(&mut self, record: &MessageRecord<'_>) {
        if self.table.len() == 0 {
            return;
        }
        let at = record.physical_offset;
        for (name, offset) in entries_of(record) {
            let Some(row) = self.table.get(name).filter(|row| at <= row.last_physical) else { continue };
            let listed = self.listed.entry(Arc::clone(&row.name)).or_default();
            if listed.last_offset.replace(offset).is_some_and(|last| offset <= last) {
                // The earlier messages are from before the LMQ was deleted.
                listed.sum = 0;
            }
            if (row.min..row.max).contains(&offset) {
                listed.sum = listed.sum.wrapping_add(hash(offset, at, record.total_size));
            }
        }
    }

    /// Compares the entries with the records of a log that begins at `log_min`.
    pub(crate) fn check(&self, log_min: i64) -> Result<Checked, Error> {
        let dir = self.dir.join(ENTRIES_DIR);
        let files = if self.table.len() == 0 { Vec::new() } else { list_offsets(&dir).unwrap_or_default() };
        let mut reader = Reader { dir: &dir, files, open: None };
        let (mut entries, mut damaged) = (0, Vec::new());
        for row in self.table.rows() {
            entries += row.max.abs_diff(row.min);
            let wanted = self.listed.get(&row.name).map_or(0, |listed| listed.sum);
            if reader.sum(row, log_min)? != Some(wanted) {
                damaged.push(Arc::clone(&row.name));
            }
        }
        damaged.sort_unstable();
        Ok(Checked { dir, lmqs: self.table.len(), entries, damaged })
    }
}

fn hash(offset: i64, physical: i64, size: i32) -> u64 {
    let mut hasher = DefaultHasher::new();
    (offset, physical, size).hash(&mut hasher);
    hasher.finish()
}

/// Reads entries with system calls.
struct Reader<'a> {
    dir: &'a Path,
    files: Vec<NamedFile>,
    /// The file that was read last, and the position at which it begins.
    open: Option<(i64, File)>,
}

impl Reader<'_> {
    /// Returns the sum over an LMQ's entries; `None` if a link is wrong.
    fn sum(&mut self, row: &Row, log_min: i64) -> Result<Option<u64>, Error> {
        let (mut position, mut sum) = (row.head, 0_u64);
        // The second links that lead further back, the nearest last.
        let mut skips: Vec<(i64, i64)> = Vec::new();
        for offset in (row.min..row.max).rev() {
            while let Some((_, linked)) = skips.pop_if(|(target, _)| *target == offset) {
                if linked != position {
                    return Ok(None);
                }
            }
            // Its file may have expired after the table was saved; otherwise the sum differs.
            let Some(entry) = self.read(position)? else { break };
            if entry.offset_bits != offset as u32 {
                return Ok(None);
            }
            if entry.unit.size > 0 && entry.unit.physical_offset.0 >= log_min {
                sum = sum.wrapping_add(hash(offset, entry.unit.physical_offset.0, entry.unit.size));
            }
            if entry.skip != NONE && offset > 0 {
                skips.push((skip_target(offset), entry.skip));
            }
            position = entry.previous;
        }
        Ok(Some(sum))
    }

    fn read(&mut self, position: i64) -> Result<Option<Entry>, Error> {
        let before = self.files.partition_point(|file| file.offset <= position);
        let holds = |file: &&NamedFile| position.abs_diff(file.offset) + ENTRY_BYTES as u64 <= file.bytes;
        let Some(start) = self.files[..before].last().filter(holds).map(|file| file.offset) else {
            return Ok(None);
        };
        let path = || self.dir.join(file_name(start));
        let file = match self.open.take().filter(|(open, _)| *open == start) {
            Some((_, file)) => file,
            None => File::open(path()).map_err(Error::io("open", &path()))?,
        };
        let mut bytes = [0; ENTRY_BYTES];
        file.read_exact_at(&mut bytes, position.abs_diff(start))
            .map_err(|error| Error::io("read", &path())(error))?;
        self.open = Some((start, file));
        Ok(Some(Entry::decode(&bytes)))
    }
}
