//! Processes on Windows. A named event stands in for SIGTERM, and a job object holds a command's descendants.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::windows::io::{AsRawHandle as _, FromRawHandle as _, OwnedHandle};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::ptr::null;

use tokio::signal::windows::{CtrlBreak, CtrlC, CtrlClose, ctrl_break, ctrl_c, ctrl_close};
use tokio::sync::mpsc;
use windows_sys::Win32::Foundation::{FILETIME, HANDLE, WAIT_OBJECT_0};
use windows_sys::Win32::System::JobObjects::{
    AssignProcessToJobObject, CreateJobObjectW, TerminateJobObject,
};
use windows_sys::Win32::System::ProcessStatus::{K32GetProcessMemoryInfo, PROCESS_MEMORY_COUNTERS};
use windows_sys::Win32::System::Threading::{
    CreateEventW, EVENT_MODIFY_STATE, GetProcessTimes, INFINITE, OpenEventW, OpenProcess,
    PROCESS_QUERY_LIMITED_INFORMATION, PROCESS_SYNCHRONIZE, SetEvent, WaitForSingleObject,
};

use super::check;
use crate::os::{Process, Signal};

/// Takes ownership of the handle that a Win32 call has just returned; null is the error that it set.
fn owned(handle: HANDLE) -> io::Result<OwnedHandle> {
    if handle.is_null() {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: every caller passes a new handle, which nothing else closes.
    Ok(unsafe { OwnedHandle::from_raw_handle(handle) })
}

fn open(id: u32) -> io::Result<OwnedHandle> {
    // SAFETY: the call takes no pointer.
    owned(unsafe { OpenProcess(PROCESS_QUERY_LIMITED_INFORMATION | PROCESS_SYNCHRONIZE, 0, id) })
}

fn is_signalled_within(handle: &OwnedHandle, ms: u32) -> bool {
    // SAFETY: the handle is open.
    unsafe { WaitForSingleObject(handle.as_raw_handle(), ms) == WAIT_OBJECT_0 }
}

/// Returns the times of creation and exit, and the kernel and user time, in units of 100 ns.
fn times(process: &OwnedHandle) -> io::Result<[u64; 4]> {
    let mut times = [FILETIME::default(); 4];
    let [created, exited, kernel, user] = &mut times;
    // SAFETY: the handle is open, and the call writes the four structures.
    check(unsafe { GetProcessTimes(process.as_raw_handle(), created, exited, kernel, user) })?;
    Ok(times.map(|time| u64::from(time.dwHighDateTime) << 32 | u64::from(time.dwLowDateTime)))
}

pub fn process(id: u32) -> Process {
    match open(id) {
        Ok(process) if is_signalled_within(&process, 0) => Process::Ended,
        Ok(process) => {
            times(&process).map_or(Process::Hidden, |[created, ..]| Process::Started(created.to_string()))
        }
        // Another user's process is an rmq-lite only if it has the event.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => match open_stop_event(id) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Process::Ended,
            _ => Process::Hidden,
        },
        Err(_) => Process::Ended,
    }
}

pub fn cpu_us(id: u32) -> io::Result<u64> {
    let [_, _, kernel, user] = times(&open(id)?)?;
    Ok((kernel + user) / 10)
}

pub fn anonymous_kib(id: u32) -> io::Result<u64> {
    let (process, mut counters) = (open(id)?, PROCESS_MEMORY_COUNTERS::default());
    let size = size_of_val(&counters) as u32;
    // SAFETY: the handle is open, and the call writes at most `size` bytes.
    check(unsafe { K32GetProcessMemoryInfo(process.as_raw_handle(), &raw mut counters, size) })?;
    Ok(counters.PagefileUsage as u64 >> 10)
}

/// Returns the name of the event that asks a process to stop, with its closing zero.
fn stop_event(id: u32) -> Vec<u16> {
    format!("Global\\rmq-lite-stop-{id}\0").encode_utf16().collect()
}

fn open_stop_event(id: u32) -> io::Result<OwnedHandle> {
    let name = stop_event(id);
    // SAFETY: the name ends with a zero.
    owned(unsafe { OpenEventW(EVENT_MODIFY_STATE, 0, name.as_ptr()) })
}

pub fn terminate(id: u32) -> io::Result<()> {
    let event = open_stop_event(id)?;
    // SAFETY: the handle is open.
    check(unsafe { SetEvent(event.as_raw_handle()) })
}

/// Exit codes have 32 bits here; a failure never becomes 0.
pub fn exit_code(status: ExitStatus) -> u8 {
    status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(1)
}

/// Rust's own search finds only `.exe` files, but `mvn`, `npm` and `gradlew` are `.cmd` or `.bat` files.
pub fn find_program(name: &OsStr) -> OsString {
    let dirs: Vec<PathBuf> = if Path::new(name).file_name() == Some(name) {
        std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()).collect()
    } else {
        vec![PathBuf::new()]
    };
    let candidates =
        |dir: &PathBuf| ["com", "exe", "bat", "cmd"].map(|end| dir.join(name).with_added_extension(end));
    let found = dirs.iter().flat_map(candidates).find(|path| path.is_file());
    found
        .and_then(|path| std::path::absolute(path).ok())
        .map_or_else(|| name.to_owned(), PathBuf::into_os_string)
}

pub struct ProcessTree(OwnedHandle);

impl ProcessTree {
    pub fn of(child: &tokio::process::Child) -> Option<Self> {
        // SAFETY: null asks for default security and no name.
        let job = owned(unsafe { CreateJobObjectW(null(), null()) }).ok()?;
        // SAFETY: both handles are open.
        check(unsafe { AssignProcessToJobObject(job.as_raw_handle(), child.raw_handle()?) }).ok()?;
        Some(Self(job))
    }

    /// Ends all of them, because Windows cannot ask one process to stop.
    pub fn terminate(&self) {
        // SAFETY: the handle is open.
        unsafe { TerminateJobObject(self.0.as_raw_handle(), 128 + Signal::Terminate as u32) };
    }
}

pub struct Signals {
    interrupt: CtrlC,
    broken: CtrlBreak,
    closed: CtrlClose,
    stop: mpsc::Receiver<()>,
}

impl Signals {
    /// Call it once in a process: each request to stop reaches only one listener.
    pub fn new() -> io::Result<Self> {
        let name = stop_event(std::process::id());
        // SAFETY: the name ends with a zero, and null asks for default security.
        let event = owned(unsafe { CreateEventW(null(), 0, 0, name.as_ptr()) })?;
        let (request, stop) = mpsc::channel(1);
        std::thread::spawn(move || {
            while is_signalled_within(&event, INFINITE) && request.blocking_send(()).is_ok() {}
        });
        Ok(Self { interrupt: ctrl_c()?, broken: ctrl_break()?, closed: ctrl_close()?, stop })
    }

    pub async fn next(&mut self) -> Signal {
        tokio::select! {
            _ = self.interrupt.recv() => Signal::Interrupt,
            _ = self.broken.recv() => Signal::Interrupt,
            _ = self.closed.recv() => Signal::Hangup,
            Some(()) = self.stop.recv() => Signal::Terminate,
        }
    }
}
