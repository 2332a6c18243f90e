//! What Linux and macOS do alike: permissions, file locks, signals, sockets and terminals.
#![allow(unsafe_code)]

use std::ffi::{OsStr, OsString};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::net::TcpStream;
use std::os::fd::{AsFd as _, AsRawFd as _};
pub use std::os::unix::fs::FileExt;
use std::os::unix::fs::{DirBuilderExt as _, FileTypeExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::process::{Pid, Resource, Rlimit, getrlimit, kill_process, setrlimit, test_kill_process};
use rustix::termios::{self, LocalModes, OptionalActions, SpecialCodeIndex, Termios};
use tokio::net::{TcpListener, TcpSocket};
use tokio::signal::unix::{self as signals, SignalKind, signal};

use super::{Process, Signal, Volume};

/// Whether a file can be deleted or shortened while it is mapped.
pub const CHANGES_MAPPED_FILES: bool = true;

/// Returns the permission bits of a file or directory.
pub fn mode_of(path: &Path) -> Option<u32> {
    Some(fs::metadata(path).ok()?.permissions().mode() & 0o777)
}

/// Creates a directory and its parents with these permission bits, less the umask.
pub fn create_dirs(dir: &Path, mode: u32) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(mode).create(dir)
}

/// Sets the permission bits of a file that `options` creates.
pub fn set_mode(options: &mut OpenOptions, mode: u32) {
    options.mode(mode);
}

/// Takes all permissions for a file or directory away from its group and others.
#[doc(hidden)]
pub fn make_private(path: &Path) -> io::Result<()> {
    let mode = fs::metadata(path)?.permissions().mode();
    let private = mode & !0o077;
    if private == mode { Ok(()) } else { fs::set_permissions(path, fs::Permissions::from_mode(private)) }
}

/// Sets the length of a file; new bytes take no space.
pub fn set_sparse_len(file: &File, bytes: u64) -> io::Result<()> {
    file.set_len(bytes)
}

/// Deletes a file that may be mapped; its readers can go on.
pub fn remove_file(path: &Path) -> io::Result<()> {
    fs::remove_file(path)
}

/// Deletes the files of a directory that [`remove_file`] had to leave. Here there are none.
pub fn finish_deletions(_dir: &Path) {}

/// Renames a file or directory in one step.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)
}

/// Opens a directory for [`sync_dir`]; `None` on a system that cannot sync directories.
pub fn open_dir(dir: &Path) -> io::Result<Option<File>> {
    File::open(dir).map(Some)
}

/// Returns once the names in a directory are on the disk.
pub fn sync_dir(dir: &File) -> io::Result<()> {
    dir.sync_all()
}

/// Asks the file system for the first byte from `at` on that is not in a hole.
pub(super) fn seek_data(file: &File, at: u64) -> Option<u64> {
    match rustix::fs::seek(file, rustix::fs::SeekFrom::Data(at)) {
        Ok(data) => Some(data),
        Err(Errno::NXIO) => None,
        Err(_) => Some(at),
    }
}

/// Returns where the first hole from `at` on begins, if the file system says so.
pub fn next_hole(file: &File, at: u64) -> Option<u64> {
    rustix::fs::seek(file, rustix::fs::SeekFrom::Hole(at)).ok()
}

/// Describes the volume that holds `path`.
pub fn volume(path: &Path) -> io::Result<Volume> {
    let stat = rustix::fs::statvfs(path)?;
    Ok(Volume {
        total_bytes: stat.f_blocks * stat.f_frsize,
        free_bytes: stat.f_bavail * stat.f_frsize,
        used_bytes: (stat.f_blocks - stat.f_bfree) * stat.f_frsize,
        read_only: stat.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY),
    })
}

/// Returns a number that a file keeps when it is renamed.
#[cfg(any(test, feature = "test-support"))]
pub fn file_id(file: &File) -> io::Result<u64> {
    Ok(std::os::unix::fs::MetadataExt::ino(&file.metadata()?))
}

/// Says whether a path is a pipe, which can be read only once.
pub fn is_pipe(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|file| file.file_type().is_fifo())
}

/// Says whether the process or the system has too many open files.
pub fn is_out_of_descriptors(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

/// Raises the limit of open files as far as possible and returns it; `None` for no limit.
pub fn raise_descriptor_limit() -> Option<u64> {
    let limit = getrlimit(Resource::Nofile);
    let most = limit.maximum.into_iter().chain(super::descriptor_cap()).min();
    let raised = setrlimit(Resource::Nofile, Rlimit { current: most, maximum: limit.maximum });
    if raised.is_ok() { most } else { limit.current }
}

/// A lock on a whole file, released when it is dropped.
///
/// It belongs to the open file, not to the process. So this one lock conflicts both with the `fcntl` lock of an Apache broker
/// and with a second store in this process. An `flock` beside an `fcntl` lock would conflict with it on macOS and NFS.
#[derive(Debug)]
pub struct FileLock(File);

impl FileLock {
    /// Locks `file`, which is open for writing if `exclusive`; `None` if another lock is in the way.
    pub fn take(file: File, exclusive: bool) -> io::Result<Option<Self>> {
        match set_lock(&file, if exclusive { libc::F_WRLCK } else { libc::F_RDLCK }) {
            Ok(()) => Ok(Some(Self(file))),
            Err(error) if matches!(Errno::from_io_error(&error), Some(Errno::AGAIN | Errno::ACCESS)) => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    pub fn file(&self) -> &File {
        &self.0
    }
}

impl Drop for FileLock {
    fn drop(&mut self) {
        // Closing is not enough: a child process shares the open file until its program starts.
        let _ = set_lock(&self.0, libc::F_UNLCK);
    }
}

fn set_lock(file: &File, kind: impl Into<i32>) -> io::Result<()> {
    // SAFETY: `flock` holds only integers. Zeros mean the whole file, and the process id that this kind of lock requires.
    let mut lock: libc::flock = unsafe { std::mem::zeroed() };
    lock.l_type = kind.into() as libc::c_short;
    // SAFETY: the descriptor is open, and the call only reads `lock`.
    match unsafe { libc::fcntl(file.as_raw_fd(), libc::F_OFD_SETLK, &raw const lock) } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}

/// Returns the user's home directory.
pub fn home() -> Option<String> {
    std::env::var("HOME").ok().filter(|home| !home.is_empty())
}

/// Returns the directory in which the user's programs keep their data.
pub fn data_home() -> Option<PathBuf> {
    home().map(|home| Path::new(&home).join(".local/share"))
}

pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

fn pid_of(id: u32) -> Option<Pid> {
    i32::try_from(id).ok().and_then(Pid::from_raw)
}

/// Describes a process whose start time cannot be read.
pub(super) fn hidden_or_ended(id: u32) -> Process {
    let exists = pid_of(id).is_some_and(|pid| test_kill_process(pid) != Err(Errno::SRCH));
    if exists { Process::Hidden } else { Process::Ended }
}

/// Sends [`Signal::Terminate`] to an rmq-lite process.
pub fn terminate(id: u32) -> io::Result<()> {
    Ok(kill_process(pid_of(id).ok_or(Errno::SRCH)?, rustix::process::Signal::TERM)?)
}

/// Returns the exit code of a process; for a signal, 128 plus its number, as shells do.
pub fn exit_code(status: ExitStatus) -> u8 {
    status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or(0)) as u8
}

/// Returns what to execute for a command's name. The system searches `PATH` by itself.
pub fn find_program(name: &OsStr) -> OsString {
    name.to_owned()
}

/// A child process and its descendants.
pub struct ProcessTree(u32);

impl ProcessTree {
    pub fn of(child: &tokio::process::Child) -> Option<Self> {
        child.id().map(Self)
    }

    /// Asks the child to stop; it stops its own children.
    pub fn terminate(&self) {
        let _ = terminate(self.0);
    }
}

/// The requests to stop that reach this process.
pub struct Signals {
    interrupt: signals::Signal,
    terminate: signals::Signal,
    /// `None` under `nohup`, which must keep working.
    hangup: Option<signals::Signal>,
}

impl Signals {
    pub fn new() -> io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: (!ignores_hangup()).then(|| signal(SignalKind::hangup())).transpose()?,
        })
    }

    pub async fn next(&mut self) -> Signal {
        tokio::select! {
            _ = self.interrupt.recv() => Signal::Interrupt,
            _ = self.terminate.recv() => Signal::Terminate,
            Some(()) = async { self.hangup.as_mut()?.recv().await } => Signal::Hangup,
        }
    }
}

fn ignores_hangup() -> bool {
    // SAFETY: zeros are a valid `sigaction`, and without a new action the call only writes the current one there.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(libc::SIGHUP, std::ptr::null(), &raw mut action) == 0
            && action.sa_sigaction == libc::SIG_IGN
    }
}

/// Lets a restarted server bind its port at once, although connections of the last one may linger.
pub fn allow_rebinding(socket: &TcpSocket) -> io::Result<()> {
    socket.set_reuseaddr(true)
}

/// Returns a second handle of a listening socket.
pub fn duplicate(socket: &TcpListener) -> io::Result<TcpListener> {
    TcpListener::from_std(socket.as_fd().try_clone_to_owned()?.into())
}

/// Waits at most `limit` for something to read; says whether there is.
pub fn readable_within(stream: &TcpStream, limit: Duration) -> io::Result<bool> {
    let timeout = Timespec::try_from(limit).ok();
    match poll(&mut [PollFd::new(stream, PollFlags::IN)], timeout.as_ref()) {
        Ok(ready) => Ok(ready > 0),
        Err(Errno::INTR) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Returns the columns and rows of the terminal on standard output; zeros if it does not know them.
pub fn terminal_size() -> Option<(usize, usize)> {
    let size = termios::tcgetwinsize(io::stdout()).ok()?;
    Some((size.ws_col.into(), size.ws_row.into()))
}

/// While this lives, the terminal on standard input passes on each key at once and does not show it.
pub struct SingleKeys(Termios);

impl SingleKeys {
    /// The byte that the Enter key sends.
    pub const ENTER: u8 = b'\n';

    /// Returns `None` if standard input is no terminal.
    pub fn enable() -> Option<Self> {
        let former = termios::tcgetattr(io::stdin()).ok()?;
        let mut modes = former.clone();
        modes.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO);
        modes.special_codes[SpecialCodeIndex::VMIN] = 1;
        termios::tcsetattr(io::stdin(), OptionalActions::Now, &modes).ok()?;
        Some(Self(former))
    }
}

impl Drop for SingleKeys {
    fn drop(&mut self) {
        // The terminal may be gone.
        let _ = termios::tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
    }
}

/// Advises the kernel not to read around a page fault in this mapping.
pub fn advise_random(map: &memmap2::MmapRaw) -> io::Result<()> {
    map.advise(memmap2::Advice::Random)
}
