//! Directories that end with their server, and the file system for them, which never waits for the disk.
//!
//! A store in such a directory skips what only a later process needs: it flushes nothing, keeps small consume queues in
//! memory (see `consume_queue::in_memory`), and writes nothing when its server stops. Flushes still advance the flushed
//! offset, so SYNC_FLUSH and injected flush faults behave as usual. A broker that stops before its directory is discarded writes
//! all its files. The directory of a killed process opens as after a power failure: its queues are built again from the log.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::RwLock;

use super::{Disk, DiskSpace, Error, FileSystem, StoreOptions};

/// The marked directories of this process. Configuration files are saved by path, from many places.
static MARKED: RwLock<Vec<Arc<Directory>>> = RwLock::new(Vec::new());

/// A directory whose files need not outlive this process.
#[derive(Debug)]
pub(crate) struct Directory {
    path: PathBuf,
    is_discarded: AtomicBool,
}

impl Directory {
    /// Returns the marked directory that holds `path`.
    pub(crate) fn of(path: &Path) -> Option<Arc<Self>> {
        MARKED.read().iter().find(|marked| path.starts_with(&marked.path)).cloned()
    }

    /// Returns the marked directory that holds every file of a store.
    pub(crate) fn of_store(options: &StoreOptions) -> Option<Arc<Self>> {
        let StoreOptions {
            commit_log_dir, consume_queue_dir, index_dir, checkpoint_file, abort_file, ..
        } = options;
        let places = [commit_log_dir, consume_queue_dir, index_dir, checkpoint_file, abort_file];
        Self::of(&options.root).filter(|marked| places.iter().all(|place| place.starts_with(&marked.path)))
    }

    /// Returns a directory that is not marked for anybody else, to run tests of persistent stores on temporary ones.
    pub(super) fn for_tests(options: &StoreOptions) -> Option<Arc<Self>> {
        is_tested().then(|| Arc::new(Self { path: options.root.clone(), is_discarded: false.into() }))
    }

    /// Says whether nothing will read the files again.
    pub(crate) fn is_discarded(&self) -> bool {
        self.is_discarded.load(Ordering::Acquire)
    }
}

/// Says whether the unit tests were told to make every store temporary, with every queue in memory at first.
pub(super) fn is_tested() -> bool {
    cfg!(test) && std::env::var_os("RMQ_LITE_TEST_TEMPORARY").is_some()
}

/// Marks a directory as temporary until it is dropped.
#[derive(Debug)]
pub(crate) struct Mark(Arc<Directory>);

impl Mark {
    pub(crate) fn new(path: &Path) -> Self {
        let directory = Arc::new(Directory { path: path.to_owned(), is_discarded: false.into() });
        MARKED.write().push(Arc::clone(&directory));
        Self(directory)
    }

    /// Announces that the directory is about to be removed, so that stopping brokers save nothing.
    pub(crate) fn discard(&self) {
        self.0.is_discarded.store(true, Ordering::Release);
    }
}

impl Drop for Mark {
    fn drop(&mut self) {
        MARKED.write().retain(|marked| !Arc::ptr_eq(marked, &self.0));
    }
}

/// Returns the file system for a store.
pub(crate) fn disk_for(options: &StoreOptions) -> Arc<dyn FileSystem> {
    if Directory::of_store(options).is_some() { Arc::new(TemporaryDisk) } else { Arc::new(Disk) }
}

/// The operating system's file system, without flushes.
#[derive(Clone, Copy, Debug)]
pub(super) struct TemporaryDisk;

impl FileSystem for TemporaryDisk {
    fn create(&self, path: &Path, bytes: u64) -> io::Result<File> {
        Disk.create(path, bytes)
    }

    fn open(&self, path: &Path) -> io::Result<File> {
        Disk.open(path)
    }

    fn sync(&self, _: &File) -> io::Result<()> {
        Ok(())
    }

    fn sync_mapped(&self, _: &Path, _: Range<u64>, _: &dyn Fn() -> io::Result<()>) -> io::Result<()> {
        Ok(())
    }

    fn sync_dir(&self, _: &Path) -> Result<(), Error> {
        Ok(())
    }

    fn sync_volume(&self, _: &Path) -> Result<(), Error> {
        Ok(())
    }

    fn clear(&self, file: &File, at: u64, bytes: u64) -> io::Result<()> {
        Disk.clear(file, at, bytes)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        Disk.remove(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        Disk.remove_dir(path)
    }

    fn space(&self, path: &Path) -> io::Result<DiskSpace> {
        Disk.space(path)
    }
}
