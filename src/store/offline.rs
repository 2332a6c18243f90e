//! Reads a store's files without opening the store: piece by piece, changing nothing and trusting nothing.
//!
//! Flows in: the directories named by [`StoreOptions`]. Flows out: pieces of the commit log with what is wrong with
//! them, entries of consume queues, entries of index files, fields of the checkpoint. The formats are read by the same
//! functions that the running store uses. The caller, the command `rmq-lite store`, explains the pieces to a person.
//! Apache has no counterpart: its broker can only read a store by starting on it.
//!
//! Files are read with system calls, not mapped, so that a file that is cut short meanwhile causes an error and not a
//! signal. File sizes are taken from the files, not from the options, which may not match.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

pub(crate) use super::abort_file::is_rebuilding;
use super::checkpoint::Field;
pub use super::deleted::DeletedTopics;
use super::disk::file_name;
use super::{Error, StoreOptions};
use crate::os::{self, FileLock};

mod index;
mod log;
mod queue;

pub(crate) use index::tag_hash_of;
pub use index::{IndexEntry, IndexReader, IndexSizes, index_hashes_of, index_sizes, list_index};
pub use log::{Damage, LogPiece, LogReader, describe};
pub use queue::{QueueReader, QueueTable, entry_of};

/// A file whose name is the offset of its first byte.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirFile {
    /// Where it is.
    pub path: PathBuf,
    /// The offset in its name.
    pub offset: i64,
    /// Its length in bytes.
    pub bytes: u64,
}

impl DirFile {
    /// Returns the offset behind its last byte.
    pub fn end(&self) -> i64 {
        self.offset.saturating_add_unsigned(self.bytes)
    }
}

/// The files of one directory of a log or queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// Those named by their offset, in order.
    pub files: Vec<DirFile>,
    /// Everything else.
    pub foreign_files: Vec<PathBuf>,
}

/// Lists a directory whose files are named by their offset; one that is not there is empty.
pub fn list(dir: &Path) -> Result<Listing, Error> {
    let mut listing = Listing::default();
    let entries = match std::fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(listing),
        Err(error) => return Err(Error::io("list", dir)(error)),
    };
    for entry in entries {
        let entry = entry.map_err(Error::io("list", dir))?;
        if os::is_ignored_file(&entry.file_name()) {
            continue;
        }
        let path = entry.path();
        let meta = std::fs::metadata(&path).map_err(Error::io("read the metadata of", &path))?;
        let name = entry.file_name();
        let offset = name.to_str().and_then(|name| name.parse::<i64>().ok()).filter(|offset| *offset >= 0);
        match offset.filter(|offset| meta.is_file() && name.to_str() == Some(&file_name(*offset))) {
            Some(offset) => listing.files.push(DirFile { path, offset, bytes: meta.len() }),
            None => listing.foreign_files.push(path),
        }
    }
    listing.files.sort_unstable_by_key(|file| file.offset);
    listing.foreign_files.sort_unstable();
    Ok(listing)
}

/// Keeps brokers out of a store's directory for as long as it lives; several readers may do so at the same time.
#[derive(Debug)]
pub struct Hold {
    _lock: Option<FileLock>,
}

/// Locks a store's directory without writing anything: exclusively if `alone`, otherwise together with other readers.
/// Fails while a broker uses the directory.
pub fn hold(options: &StoreOptions, alone: bool) -> Result<Hold, Error> {
    let path = options.root.join("lock");
    let file = match File::options().read(true).write(alone).open(&path) {
        Ok(file) => file,
        // No broker has used the directory since it was copied or restored.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Hold { _lock: None }),
        Err(error) => return Err(Error::io("open", &path)(error)),
    };
    match FileLock::take(file, alone).map_err(Error::io("lock", &path))? {
        Some(lock) => Ok(Hold { _lock: Some(lock) }),
        None => Err(Error::Locked { path }),
    }
}

fn files_in(dir: &Path) -> Result<Vec<PathBuf>, Error> {
    let listed = match std::fs::read_dir(dir) {
        Ok(listed) => listed,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(Error::io("list", dir)(error)),
    };
    let mut found = Vec::new();
    for entry in listed {
        let entry = entry.map_err(Error::io("list", dir))?;
        let is_dir =
            entry.file_type().is_ok_and(|kind| kind.is_dir()) && entry.file_name().to_str().is_some();
        if !is_dir && !os::is_ignored_file(&entry.file_name()) {
            found.push(entry.path());
        }
    }
    found.sort_unstable();
    Ok(found)
}

/// The fields of a checkpoint file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckpointFields {
    /// Length of the file in bytes.
    pub bytes: u64,
    /// Store timestamp up to which the log is on the disk, milliseconds.
    pub physic_msg_timestamp: i64,
    /// Store timestamp up to which the queues are on the disk, milliseconds.
    pub logics_msg_timestamp: i64,
    /// Store timestamp of the last message of the last full index file, milliseconds.
    pub index_msg_timestamp: i64,
    /// Where the last dispatched record begins; 0 when it was never noted.
    pub confirm_phy_offset: i64,
}

impl CheckpointFields {
    /// Reads a checkpoint file; `None` when there is none. What a short file lacks is 0.
    pub fn load(path: &Path) -> Result<Option<Self>, Error> {
        let mut file = match File::open(path) {
            Ok(file) => file,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(Error::io("open", path)(error)),
        };
        let bytes = file.metadata().map_err(Error::io("read the metadata of", path))?.len();
        let mut head = Vec::new();
        file.by_ref().take(64).read_to_end(&mut head).map_err(Error::io("read", path))?;
        let field = |field: Field| {
            let at = head.get(field as usize..).and_then(|from| from.first_chunk());
            at.map_or(0, |eight| i64::from_be_bytes(*eight))
        };
        Ok(Some(Self {
            bytes,
            physic_msg_timestamp: field(Field::Physic),
            logics_msg_timestamp: field(Field::Logics),
            index_msg_timestamp: field(Field::Index),
            confirm_phy_offset: field(Field::Confirm),
        }))
    }
}
