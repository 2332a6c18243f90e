//! A file system that fails on request, and records what was flushed and what was written again.

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Barrier;

use super::*;

// On Windows: ERROR_IO_DEVICE, ERROR_NOT_ENOUGH_MEMORY, ERROR_TOO_MANY_OPEN_FILES, ERROR_DISK_FULL, ERROR_WRITE_PROTECT.
pub(super) const EIO: i32 = if cfg!(windows) { 1_117 } else { 5 };
pub(super) const ENOMEM: i32 = if cfg!(windows) { 8 } else { 12 };
pub(super) const ENFILE: i32 = if cfg!(windows) { 4 } else { 23 };
pub(super) const EMFILE: i32 = if cfg!(windows) { 4 } else { 24 };
pub(super) const ENOSPC: i32 = if cfg!(windows) { 112 } else { 28 };
pub(super) const EROFS: i32 = if cfg!(windows) { 19 } else { 30 };

/// Returns the system's text for an error number.
pub(super) fn error_text(errno: i32) -> String {
    io::Error::from_raw_os_error(errno).to_string()
}

/// A kind of call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Call {
    /// Making and opening files for writing, taking space, clearing, deleting, writing again.
    Write,
    /// Everything that waits for the disk.
    Flush,
    /// Whatever takes a descriptor.
    Open,
    /// Opening a directory to flush it or its volume.
    OpenDir,
}

/// The file system.
#[derive(Debug)]
pub(super) struct Moody {
    /// Calls that fail: their kind, a part of their path, and the error number.
    orders: Mutex<Vec<(Call, &'static str, i32)>>,
    pub(super) free_bytes: AtomicU64,
    pub(super) read_only: AtomicBool,
    /// Byte of a file behind which there is no space; 0 for enough of it.
    pub(super) space_end: AtomicU64,
    /// What was written again: file, place, bytes.
    pub(super) rewritten: Mutex<Vec<(PathBuf, u64, usize)>>,
    /// Paths that were flushed, in order.
    pub(super) flushed: Mutex<Vec<PathBuf>>,
    /// The thread of the latest flush.
    pub(super) last_flusher: Mutex<Option<std::thread::ThreadId>>,
    /// Waited for twice by the next flush of a queue.
    pause: Mutex<Option<Arc<Barrier>>>,
}

impl Default for Moody {
    fn default() -> Self {
        Self {
            orders: Mutex::default(),
            free_bytes: AtomicU64::new(50 << 30),
            read_only: AtomicBool::new(false),
            space_end: AtomicU64::new(0),
            rewritten: Mutex::default(),
            flushed: Mutex::default(),
            last_flusher: Mutex::default(),
            pause: Mutex::default(),
        }
    }
}

fn path_of(file: &File) -> PathBuf {
    crate::os::path_of(file).unwrap()
}

impl Moody {
    /// Makes calls of a kind fail from now on for paths that contain `path`.
    pub(super) fn order(&self, call: Call, path: &'static str, errno: i32) {
        self.orders.lock().unwrap().push((call, path, errno));
    }

    /// Makes everything work again.
    pub(super) fn forgive(&self) {
        self.orders.lock().unwrap().clear();
    }

    /// Runs `flush` on another thread, and `observe` while that flushes its first queue.
    pub(super) fn during_queue_flush<T>(
        &self,
        flush: impl FnOnce() + Send,
        observe: impl FnOnce() -> T,
    ) -> T {
        let pause = self.pause.lock().unwrap().insert(Arc::new(Barrier::new(2))).clone();
        std::thread::scope(|scope| {
            scope.spawn(flush);
            pause.wait();
            let observed = observe();
            pause.wait();
            observed
        })
    }

    fn check(&self, call: Call, path: &Path) -> io::Result<()> {
        let text = with_slashes(&path.to_string_lossy());
        let orders = self.orders.lock().unwrap();
        match orders.iter().find(|(which, part, _)| *which == call && text.contains(part)) {
            Some((_, _, errno)) => Err(io::Error::from_raw_os_error(*errno)),
            None => Ok(()),
        }
    }

    fn open_dir(&self, dir: &Path) -> Result<(), Error> {
        let opened = self.check(Call::Open, dir).and_then(|()| self.check(Call::OpenDir, dir));
        opened.map_err(Error::io("open", dir))
    }

    fn flush(&self, path: &Path) -> io::Result<()> {
        let pause = self.pause.lock().unwrap().take_if(|_| path.to_string_lossy().contains("consumequeue"));
        if let Some(pause) = pause {
            pause.wait();
            pause.wait();
        }
        self.check(Call::Flush, path)?;
        self.flushed.lock().unwrap().push(path.to_owned());
        *self.last_flusher.lock().unwrap() = Some(std::thread::current().id());
        Ok(())
    }
}

impl FileSystem for Moody {
    fn create(&self, path: &Path, bytes: u64) -> io::Result<File> {
        self.check(Call::Open, path)?;
        self.check(Call::Write, path)?;
        Disk.create(path, bytes)
    }
    fn open(&self, path: &Path) -> io::Result<File> {
        self.check(Call::Open, path)?;
        self.check(Call::Write, path)?;
        Disk.open(path)
    }
    fn sync(&self, file: &File) -> io::Result<()> {
        self.flush(&path_of(file))?;
        Disk.sync(file)
    }
    fn sync_mapped(&self, path: &Path, _: Range<u64>, flush: &dyn Fn() -> io::Result<()>) -> io::Result<()> {
        self.flush(path)?;
        flush()
    }
    fn sync_dir(&self, dir: &Path) -> Result<(), Error> {
        self.open_dir(dir)?;
        self.flush(dir).map_err(Error::io("flush", dir))?;
        Disk.sync_dir(dir)
    }
    fn sync_volume(&self, dir: &Path) -> Result<(), Error> {
        self.open_dir(dir)?;
        self.flush(&dir.join("the volume")).map_err(Error::io("flush", dir))?;
        Disk.sync_volume(dir)
    }
    fn allocate(&self, file: &File, at: u64, bytes: u64) -> io::Result<()> {
        self.check(Call::Write, &path_of(file))?;
        let space_end = self.space_end.load(Ordering::SeqCst);
        if space_end > 0 && at + bytes > space_end {
            return Err(io::Error::from(io::ErrorKind::StorageFull));
        }
        Disk.allocate(file, at, bytes)
    }
    fn clear(&self, file: &File, at: u64, bytes: u64) -> io::Result<()> {
        self.check(Call::Write, &path_of(file))?;
        Disk.clear(file, at, bytes)
    }
    fn rewrite(&self, file: &File, at: u64, bytes: &[u8]) -> io::Result<()> {
        self.check(Call::Write, &path_of(file))?;
        self.rewritten.lock().unwrap().push((path_of(file), at, bytes.len()));
        Disk.rewrite(file, at, bytes)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.check(Call::Write, to)?;
        Disk.rename(from, to)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        self.check(Call::Write, path)?;
        Disk.remove(path)
    }
    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.check(Call::Write, path)?;
        Disk.remove_dir(path)
    }
    fn space(&self, _: &Path) -> io::Result<DiskSpace> {
        Ok(DiskSpace {
            total_bytes: 100 << 30,
            free_bytes: self.free_bytes.load(Ordering::SeqCst),
            used_bytes: (100 << 30) - self.free_bytes.load(Ordering::SeqCst),
            read_only: self.read_only.load(Ordering::SeqCst),
        })
    }
}

/// A store on such a file system.
pub(super) fn moody(
    change: impl FnOnce(&mut StoreOptions),
) -> (TempDir, Arc<Moody>, Arc<MessageStore>, Faults, Clock) {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(Moody::default());
    let (faults, clock) = (Faults::default(), Clock::new());
    let mut options = options(dir.path());
    change(&mut options);
    let store = MessageStore::open_on(disk.clone(), options, clock.clone(), faults.clone()).unwrap();
    (dir, disk, store, faults, clock)
}
