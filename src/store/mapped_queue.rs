//! A growing list of mapped files of one size, named by the offset of their first byte; mirrors `MappedFileQueue`.
//!
//! The list is a snapshot that is replaced when a file is added at the end or removed at the front, so that finding a
//! file takes no lock.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use arc_swap::{ArcSwap, Guard};

use super::Error;
use super::disk::{FileSystem, file_name, list_offsets, make_dirs};
use super::mapped_file::{Appender, MappedFile};

/// The files of a log.
#[derive(Debug)]
pub(crate) struct MappedQueue {
    dir: PathBuf,
    file_bytes: u64,
    disk: Arc<dyn FileSystem>,
    files: ArcSwap<Vec<Arc<MappedFile>>>,
    /// The names and lengths of files that begin below it are on the disk.
    named: AtomicI64,
    /// Deleted files that readers still hold. Unmapping one can take a second, which no connection's thread may spend.
    retired: parking_lot::Mutex<Vec<Arc<MappedFile>>>,
}

impl MappedQueue {
    /// Maps every file of `dir`. Returns an appender for each, in order and with nothing published: the caller finds
    /// out what each file holds. An empty last file, left by a crash while it was made, is deleted, unless it is the
    /// only one.
    pub(crate) fn load(
        dir: &Path,
        file_bytes: u64,
        key: &'static str,
        disk: Arc<dyn FileSystem>,
    ) -> Result<(Self, Vec<Appender>), Error> {
        let mut named = list_offsets(dir)?;
        match named.as_mut_slice() {
            // The files before it were deleted because they were old: its name says where the log continues.
            [only] if only.bytes == 0 && only.offset > 0 => {
                let path = dir.join(file_name(only.offset));
                disk.create(&path, file_bytes).map_err(Error::io("create", &path))?;
                only.bytes = file_bytes;
            }
            [.., last] if last.bytes == 0 => {
                let path = dir.join(file_name(last.offset));
                disk.remove(&path).map_err(Error::io("delete", &path))?;
                named.pop();
            }
            _ => {}
        }
        let mut appenders: Vec<Appender> = Vec::with_capacity(named.len());
        for file in &named {
            let path = dir.join(file_name(file.offset));
            if file.bytes != file_bytes {
                return Err(Error::wrong_size(path, file.bytes, file_bytes, key, &named));
            }
            let expected =
                appenders.last().map_or(file.offset, |last| last.file().offset() + file_bytes as i64);
            if file.offset != expected || !(file.offset as u64).is_multiple_of(file_bytes) {
                let what =
                    format!("the file before it should be {}", file_name(file.offset - file_bytes as i64));
                return Err(Error::Corrupt { path, position: 0, what });
            }
            let opened = disk.open(&path).map_err(Error::io("open", &path))?;
            let mapped = MappedFile::map(&opened, 0, file_bytes as usize, file.offset, 0);
            appenders.push(mapped.map_err(Error::io("map", &path))?);
        }
        let files = appenders.iter().map(|appender| Arc::clone(appender.file())).collect();
        let files = ArcSwap::from_pointee(files);
        // Unknown after a kill, so the first flush syncs the names.
        let named = AtomicI64::new(i64::MIN);
        let queue = Self {
            dir: dir.to_owned(),
            file_bytes,
            disk,
            files,
            named,
            retired: parking_lot::Mutex::default(),
        };
        Ok((queue, appenders))
    }

    /// Returns the length of every file in bytes.
    pub(crate) fn file_bytes(&self) -> u64 {
        self.file_bytes
    }

    /// Returns the path of the file that begins at `offset`.
    pub(crate) fn path(&self, offset: i64) -> PathBuf {
        self.dir.join(file_name(offset))
    }

    /// Returns the files in order, as they are now.
    #[inline]
    pub(crate) fn files(&self) -> Guard<Arc<Vec<Arc<MappedFile>>>> {
        self.files.load()
    }

    /// Returns the file that holds the byte at `offset`.
    #[inline]
    pub(crate) fn find(files: &[Arc<MappedFile>], offset: i64) -> Option<&Arc<MappedFile>> {
        let first = files.first()?;
        let at = usize::try_from(offset.checked_sub(first.offset())?).ok()? / first.len();
        files.get(at)
    }

    /// Makes the file that begins at `offset` and adds it at the end. If the file before it was never flushed, it is
    /// flushed first, so that after a power cut at most the last file is missing or empty.
    pub(crate) fn create(&self, offset: i64) -> Result<Appender, Error> {
        let path = self.path(offset);
        self.flush_last_file()?;
        let file = self.disk.create(&path, self.file_bytes).map_err(Error::io("create", &path))?;
        let appender = MappedFile::map(&file, 0, self.file_bytes as usize, offset, 0)
            // The log may continue in the file before it.
            .inspect_err(|_| _ = self.disk.remove(&path))
            .map_err(Error::io("map", &path))?;
        self.add(&appender);
        Ok(appender)
    }

    /// Returns once the last file is on the disk with its length and its name, if it was never flushed.
    fn flush_last_file(&self) -> Result<(), Error> {
        if let Some(last) = self.files.load().last().map(|last| last.offset())
            && last >= self.named.load(Ordering::Acquire)
        {
            let file = self.open(last)?;
            self.disk.sync(&file).map_err(Error::io("flush", &self.path(last)))?;
            self.sync_names(i64::MAX)?;
        }
        Ok(())
    }

    /// Returns once the names of all files that begin below `until` are on the disk. The caller has flushed the files.
    pub(crate) fn sync_names(&self, until: i64) -> Result<(), Error> {
        let Some(last) = self.files.load().last().map(|last| last.offset()) else { return Ok(()) };
        let last = last.min(until - 1);
        if last < self.named.load(Ordering::Acquire) {
            return Ok(());
        }
        for dir in [Some(self.dir.as_path()), self.dir.parent()].into_iter().flatten() {
            self.disk.sync_dir(dir)?;
        }
        self.named.fetch_max(last + 1, Ordering::Release);
        Ok(())
    }

    fn sync_dir(&self) -> Result<(), Error> {
        self.disk.sync_dir(&self.dir)
    }

    fn add(&self, appender: &Appender) {
        self.files.rcu(|files| {
            let mut files = Vec::clone(files);
            files.push(Arc::clone(appender.file()));
            files
        });
    }

    /// Removes the first file from the list and deletes it; readers that hold it can still read it. The last file
    /// stays. Only one thread at a time may call this.
    pub(crate) fn remove_first(&self) -> Result<bool, Error> {
        let files = self.files.load();
        let Some(first) = files.first().filter(|_| files.len() > 1) else { return Ok(false) };
        // The last file's name says where the log continues, so it must be on the disk before this one is deleted.
        self.flush_last_file()?;
        let path = self.path(first.offset());
        self.disk.remove(&path).map_err(Error::io("delete", &path))?;
        self.files.rcu(|files| files[1..].to_vec());
        self.retired.lock().push(Arc::clone(first));
        drop(files);
        self.unmap_retired();
        // Synced after every file, so that a power cut leaves no gap.
        self.sync_dir()?;
        Ok(true)
    }

    /// Unmaps the deleted files that no reader holds any more, which frees their space. Blocks.
    pub(crate) fn unmap_retired(&self) {
        self.retired.lock().retain(|file| Arc::strong_count(file) > 1);
    }

    /// Removes every file from the list and moves it, oldest first, to another directory of the same volume.
    pub(crate) fn move_to(&self, dir: &Path) -> Result<(), Error> {
        make_dirs(dir).map_err(Error::io("create", dir))?;
        self.named.store(i64::MIN, Ordering::Release);
        for file in self.files.load().iter() {
            let path = self.path(file.offset());
            let to = dir.join(file_name(file.offset()));
            self.disk.rename(&path, &to).map_err(Error::io("move", &path))?;
            self.files.rcu(|files| files[1..].to_vec());
            // Synced after every file, so that a power cut leaves no gap; the new place first, so that it loses none.
            for dir in dir.ancestors().take(2).chain([&*self.dir]) {
                self.disk.sync_dir(dir)?;
            }
        }
        Ok(())
    }

    /// Removes every file from `offset` on from the list and deletes it.
    pub(crate) fn remove_from(&self, offset: i64) -> Result<(), Error> {
        for file in self.files.load().iter().rev().filter(|file| file.offset() >= offset) {
            let path = self.path(file.offset());
            self.disk.remove(&path).map_err(Error::io("delete", &path))?;
            self.sync_dir()?;
        }
        self.named.fetch_min(offset, Ordering::AcqRel);
        self.files
            .rcu(|files| files.iter().filter(|file| file.offset() < offset).cloned().collect::<Vec<_>>());
        Ok(())
    }

    /// Removes everything from `end` on, and returns a new appender of the file in which that lies. The file is mapped anew,
    /// because what a mapping has published is never taken back.
    pub(crate) fn truncate(&self, end: i64) -> Result<Appender, Error> {
        let kept = end as u64 % self.file_bytes;
        let begin = end - kept as i64;
        self.remove_from(begin + self.file_bytes as i64)?;
        let appender = MappedFile::map(&self.open(begin)?, 0, self.file_bytes as usize, begin, kept as usize)
            .map_err(Error::io("map", &self.path(begin)))?;
        self.files.rcu(|files| {
            let before = files.iter().filter(|file| file.offset() < begin);
            before.chain([appender.file()]).cloned().collect::<Vec<_>>()
        });
        self.clear_from(end)?;
        Ok(appender)
    }

    /// Opens the file that begins at `offset`, in addition to its mapping.
    pub(crate) fn open(&self, offset: i64) -> Result<File, Error> {
        let path = self.path(offset);
        self.disk.open(&path).map_err(Error::io("open", &path))
    }

    /// Allocates space on the volume for a range of a file.
    pub(crate) fn allocate(&self, file: &File, at: u64, bytes: u64) -> io::Result<()> {
        self.disk.allocate(file, at, bytes)
    }

    /// Makes a range of the file that begins at `offset` read as zeros and take no space.
    pub(crate) fn clear(&self, offset: i64, at: u64, bytes: u64) -> Result<(), Error> {
        let path = self.path(offset);
        let file = self.open(offset)?;
        self.disk.clear(&file, at, bytes).map_err(Error::io("clear the end of", &path))
    }

    /// Makes everything from `offset` to the end of its file read as zeros; returns once that is on the disk.
    pub(crate) fn clear_from(&self, offset: i64) -> Result<(), Error> {
        let within = offset as u64 % self.file_bytes;
        let begin = offset - within as i64;
        self.clear(begin, within, self.file_bytes - within)?;
        self.disk.sync(&self.open(begin)?).map_err(Error::io("flush", &self.path(begin)))
    }
}
