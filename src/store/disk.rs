//! The interface to the file system: the store makes, opens, flushes and deletes its files through here.
//!
//! [`Disk`] is the operating system's. A test gives the store another [`FileSystem`] whose flushes fail, whose volume
//! is full, or which records what a power cut could leave. Reads and writes of open files and mappings are not part of
//! the interface.
//!
//! What the store assumes of a disk: a sector of 512 bytes is written whole or not at all; sectors that were not synced
//! may be on the disk or not, in any combination; a name that was made or removed is certain only after
//! [`FileSystem::sync_dir`], and a length only after a sync of its file.

use std::fmt::Debug;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::{DiskSpace, Error};
use crate::os::{self, FileExt as _};

/// The operations that the store needs of a file system.
pub trait FileSystem: Debug + Send + Sync {
    /// Opens a file for reading and writing; makes it, and its directory, when it is not there, and gives it
    /// this length (sparse).
    fn create(&self, path: &Path, bytes: u64) -> io::Result<File>;

    /// Opens an existing file for reading and writing.
    fn open(&self, path: &Path) -> io::Result<File>;

    /// Returns once the file's contents are on the disk.
    fn sync(&self, file: &File) -> io::Result<()>;

    /// Runs `flush`, which flushes these bytes of the file at `path` through a mapping; a test's file system may fail
    /// instead.
    fn sync_mapped(
        &self,
        path: &Path,
        bytes: Range<u64>,
        flush: &dyn Fn() -> io::Result<()>,
    ) -> io::Result<()> {
        let _ = bytes;
        flush()?;
        os::finish_mapped_sync(path)
    }

    /// Returns once the names in a directory are on the disk, so that new files stay and deleted ones do not come back.
    /// A missing directory is no error. The error says whether opening or flushing the directory failed, because only a
    /// failed flush loses something.
    fn sync_dir(&self, dir: &Path) -> Result<(), Error>;

    /// Returns once everything on the volume of this directory is on the disk; fails as [`FileSystem::sync_dir`] does.
    fn sync_volume(&self, dir: &Path) -> Result<(), Error>;

    /// Allocates space on the volume for a range of a file without changing its content; fails when the volume is full.
    /// Does nothing on a file system that cannot do so.
    fn allocate(&self, file: &File, at: u64, bytes: u64) -> io::Result<()> {
        os::allocate(file, at, bytes)
    }

    /// Makes a range of a file read as zeros again.
    fn clear(&self, file: &File, at: u64, bytes: u64) -> io::Result<()>;

    /// Writes the bytes that the file has already, so that the next sync writes them to the disk even if the last one
    /// failed.
    fn rewrite(&self, file: &File, at: u64, bytes: &[u8]) -> io::Result<()> {
        file.write_all_at(bytes, at)
    }

    /// Renames a file within its volume, in one step; replaces a file that has the new name.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        os::rename(from, to)
    }

    /// Deletes a file; one that is not there is no error.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Deletes a directory with all it holds; one that is not there is no error.
    fn remove_dir(&self, path: &Path) -> io::Result<()>;

    /// Returns the space on the volume that holds `path` or its nearest existing parent.
    fn space(&self, path: &Path) -> io::Result<DiskSpace>;
}

/// The file system of the operating system.
#[derive(Clone, Copy, Debug, Default)]
pub struct Disk;

impl FileSystem for Disk {
    fn create(&self, path: &Path, bytes: u64) -> io::Result<File> {
        let file = open_or_make(path)?;
        if file.metadata()?.len() != bytes {
            os::set_sparse_len(&file, bytes)?;
        }
        Ok(file)
    }

    fn open(&self, path: &Path) -> io::Result<File> {
        OpenOptions::new().read(true).write(true).open(path)
    }

    fn sync(&self, file: &File) -> io::Result<()> {
        file.sync_data()
    }

    fn sync_dir(&self, dir: &Path) -> Result<(), Error> {
        match os::open_dir(dir) {
            Ok(opened) => opened.as_ref().map_or(Ok(()), os::sync_dir).map_err(Error::io("flush", dir)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(Error::io("open", dir)(error)),
        }
    }

    fn sync_volume(&self, dir: &Path) -> Result<(), Error> {
        let opened = os::open_dir(dir).map_err(Error::io("open", dir))?;
        os::sync_tree(dir, opened.as_ref()).map_err(Error::io("flush", dir))
    }

    fn clear(&self, file: &File, at: u64, bytes: u64) -> io::Result<()> {
        if bytes == 0 { Ok(()) } else { os::clear(file, at, bytes) }
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        absent_is_fine(os::remove_file(path))
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        absent_is_fine(fs::remove_dir_all(path))
    }

    fn space(&self, path: &Path) -> io::Result<DiskSpace> {
        let mut at = path;
        loop {
            match os::volume(at) {
                Ok(os::Volume { total_bytes, free_bytes, used_bytes, read_only }) => {
                    return Ok(DiskSpace { total_bytes, free_bytes, used_bytes, read_only });
                }
                Err(error) => match at.parent() {
                    Some(parent) if !parent.as_os_str().is_empty() => at = parent,
                    _ => return Err(error),
                },
            }
        }
    }
}

/// Opens a file for reading and writing; makes it, and its directory, when it is not there.
pub(super) fn open_or_make(path: &Path) -> io::Result<File> {
    let dir = path.parent().unwrap_or(Path::new("."));
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false);
    let mode = access(dir);
    os::set_mode(&mut options, mode & 0o666);
    options.open(path).or_else(|error| {
        if error.kind() != io::ErrorKind::NotFound {
            return Err(error);
        }
        os::create_dirs(dir, mode)?;
        options.open(path)
    })
}

/// Makes a directory, with those above it.
pub(super) fn make_dirs(dir: &Path) -> io::Result<()> {
    os::create_dirs(dir, access(dir))
}

/// Returns the permissions for new files and directories in `dir`: those of `dir` or its nearest existing parent, to
/// which the umask is applied. So a private data directory stays private, and one that is open to a group stays open.
fn access(dir: &Path) -> u32 {
    dir.ancestors().chain([Path::new(".")]).find_map(os::mode_of).unwrap_or_default() | 0o700
}

/// Replaces a file so that a power cut leaves the old one or the new one, whole. Returns once the new one is on the
/// disk; blocks. With `backup` the old file is renamed to that, and for a moment there is no file at `path`.
pub fn replace(disk: &dyn FileSystem, path: &Path, bytes: &[u8], backup: Option<&Path>) -> Result<(), Error> {
    let dir = path.parent().unwrap_or(Path::new("."));
    // The names of new directories are certain only once the directories above them are flushed.
    let made: Vec<_> = dir.ancestors().take_while(|dir| !dir.exists()).collect();
    let mut fresh = path.as_os_str().to_owned();
    fresh.push(".tmp");
    let fresh = Path::new(&fresh);
    let file = disk.create(fresh, bytes.len() as u64).map_err(Error::io("create", fresh))?;
    file.write_all_at(bytes, 0).map_err(Error::io("write", fresh))?;
    disk.sync(&file).map_err(Error::io("flush", fresh))?;
    drop(file);
    if let Some(backup) = backup {
        absent_is_fine(disk.rename(path, backup)).map_err(Error::io("rename", path))?;
    }
    disk.rename(fresh, path).map_err(Error::io("rename", fresh))?;
    disk.sync_dir(dir)?;
    for parent in made.iter().filter_map(|dir| dir.parent()) {
        disk.sync_dir(parent)?;
    }
    Ok(())
}

fn absent_is_fine(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// One file of a directory whose file names are offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NamedFile {
    /// The offset in its name.
    pub(crate) offset: i64,
    /// Its length in bytes.
    pub(crate) bytes: u64,
}

impl Error {
    /// Makes the error for a log or queue file whose length is not the configured one. It names the value of `key` that
    /// suits the `files` of the directory, if there is one.
    pub(crate) fn wrong_size(
        path: PathBuf,
        actual: u64,
        expected: u64,
        key: &'static str,
        files: &[NamedFile],
    ) -> Self {
        let suits = |file: &NamedFile| file.bytes == actual && (file.offset as u64).is_multiple_of(actual);
        let remedy = if files.iter().all(suits) {
            format!("set {key}={actual}, the value that the store was created with")
        } else {
            "the other files in its directory have a different size, so this one is damaged; run \
             `rmq-lite store check` for details"
                .to_owned()
        };
        Self::WrongSize { path, actual, expected, key, remedy }
    }
}

/// Returns the name of the file that begins at `offset`.
pub(crate) fn file_name(offset: i64) -> String {
    format!("{offset:020}")
}

/// Lists the files of a directory whose names are decimal offsets, in order; sub-directories are skipped.
/// A directory that is not there is empty. Any other name is an error, as in Apache, except a file manager's.
pub(crate) fn list_offsets(dir: &Path) -> Result<Vec<NamedFile>, Error> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(Error::io("list", dir)(error)),
    };
    let mut files = Vec::new();
    for entry in entries {
        let entry = entry.map_err(Error::io("list", dir))?;
        if os::is_ignored_file(&entry.file_name()) {
            continue;
        }
        // Not the entry's own metadata: on Windows that is stale while the file is open.
        let meta =
            fs::symlink_metadata(entry.path()).map_err(Error::io("read the metadata of", &entry.path()))?;
        if meta.is_dir() {
            continue;
        }
        let offset = entry.file_name().to_str().and_then(|name| name.parse::<i64>().ok());
        match offset {
            Some(offset) if offset >= 0 => files.push(NamedFile { offset, bytes: meta.len() }),
            _ => {
                return Err(Error::Corrupt {
                    path: entry.path(),
                    position: 0,
                    what: "unexpected file, not named after an offset; move it out of this directory"
                        .to_owned(),
                });
            }
        }
    }
    files.sort_unstable_by_key(|file| file.offset);
    Ok(files)
}

/// Says whether a file has any byte but zeros from `at` on. Skips holes, so that a file that is mostly unused costs
/// nothing.
pub(crate) fn has_data_from(file: &File, at: u64) -> io::Result<bool> {
    const PIECE_BYTES: u64 = 64 << 10;
    let end = file.metadata()?.len();
    let next_data = |at| os::next_data(file, at).filter(|data| *data < end);
    // Listed before the first read, because allocated space counts as data once the kernel has read ahead into it.
    let pieces: Vec<u64> =
        std::iter::successors(next_data(at), |data| next_data(data + PIECE_BYTES)).collect();
    let (mut buffer, zeros) = (vec![0; PIECE_BYTES as usize], vec![0; PIECE_BYTES as usize]);
    for data in pieces {
        let len = (end - data).min(PIECE_BYTES) as usize;
        file.read_exact_at(&mut buffer[..len], data)?;
        if buffer[..len] != zeros[..len] {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the directory of a topic's queues below `queues`.
pub(crate) fn topic_dir(queues: &Path, topic: &str) -> PathBuf {
    queues.join(&*os::dir_name(topic))
}

/// Lists the topics that have a directory below `queues`.
pub(crate) fn list_topics(queues: &Path) -> Result<Vec<String>, Error> {
    Ok(list_dirs(queues)?.into_iter().map(os::name_of_dir).collect())
}

/// Lists the sub-directories of a directory by name; one that is not there is empty.
pub(crate) fn list_dirs(dir: &Path) -> Result<Vec<String>, Error> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(Error::io("list", dir)(error)),
    };
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry.map_err(Error::io("list", dir))?;
        let is_dir = entry.file_type().is_ok_and(|kind| kind.is_dir());
        if is_dir && let Ok(name) = entry.file_name().into_string() {
            names.push(name);
        }
    }
    Ok(names)
}
