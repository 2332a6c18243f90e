//! Windows: what stands in for signals, permissions, sparse files and directory syncs.
//!
//! `unix.rs` and `linux.rs` document the functions.
#![allow(unsafe_code)]

use std::io;
use std::net::TcpStream;
use std::os::windows::io::{AsRawSocket as _, AsSocket as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::net::{TcpListener, TcpSocket};
use windows_sys::Win32::Networking::WinSock::{POLLRDNORM, WSAPOLLFD, WSAPoll};
use windows_sys::Win32::System::Console::{
    ENABLE_ECHO_INPUT, ENABLE_LINE_INPUT, GetConsoleMode, GetStdHandle, STD_INPUT_HANDLE, SetConsoleMode,
};
use windows_sys::Win32::System::SystemInformation::{GlobalMemoryStatusEx, MEMORYSTATUSEX};

mod files;
mod processes;

pub use files::*;
pub use processes::*;

/// Turns the result of a Win32 call into the error that it set.
fn check(succeeded: i32) -> io::Result<()> {
    if succeeded == 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

pub const SHADOWS_PORTS: bool = true;
pub const RESERVES_PORTS: bool = false;

pub(super) fn escapes_names() -> bool {
    true
}

pub fn home() -> Option<String> {
    std::env::var("USERPROFILE").ok().filter(|home| !home.is_empty())
}

pub fn data_home() -> Option<PathBuf> {
    let local = std::env::var_os("LOCALAPPDATA").map(PathBuf::from).filter(|path| path.is_absolute());
    local.or_else(|| home().map(|home| Path::new(&home).join(r"AppData\Local")))
}

pub fn host_name() -> String {
    std::env::var("COMPUTERNAME").unwrap_or_else(|_| "localhost".to_owned())
}

pub fn coarse_ms() -> Option<u64> {
    None
}

/// Windows has none, so a start after a kill checks the store as after a power cut.
pub fn boot_id() -> String {
    String::new()
}

pub fn memory_bytes() -> Option<u64> {
    let mut status = MEMORYSTATUSEX { dwLength: size_of::<MEMORYSTATUSEX>() as u32, ..Default::default() };
    // SAFETY: the structure has its length set, as the call requires.
    check(unsafe { GlobalMemoryStatusEx(&raw mut status) }).ok()?;
    Some(status.ullTotalPhys)
}

pub fn raise_descriptor_limit() -> Option<u64> {
    None
}

/// Does nothing: lingering connections block no port, and `SO_REUSEADDR` would let two servers share one.
pub fn allow_rebinding(_socket: &TcpSocket) -> io::Result<()> {
    Ok(())
}

pub fn duplicate(socket: &TcpListener) -> io::Result<TcpListener> {
    let second = std::net::TcpListener::from(socket.as_socket().try_clone_to_owned()?);
    second.set_nonblocking(true)?;
    TcpListener::from_std(second)
}

pub fn readable_within(stream: &TcpStream, limit: Duration) -> io::Result<bool> {
    let mut socket = WSAPOLLFD { fd: stream.as_raw_socket() as usize, events: POLLRDNORM, revents: 0 };
    // SAFETY: the array has the one element that is declared.
    match unsafe { WSAPoll(&raw mut socket, 1, limit.as_millis().try_into().unwrap_or(i32::MAX)) } {
        ..0 => Err(io::Error::last_os_error()),
        ready => Ok(ready > 0),
    }
}

pub fn terminal_size() -> Option<(usize, usize)> {
    let terminal = console::Term::stdout();
    // The question also switches escape sequences on.
    let (rows, columns) = terminal.size_checked().filter(|_| terminal.features().colors_supported())?;
    Some((columns.into(), rows.into()))
}

pub struct SingleKeys(u32);

impl SingleKeys {
    pub const ENTER: u8 = b'\r';

    pub fn enable() -> Option<Self> {
        let mut former = 0;
        // SAFETY: the call writes one integer, and fails for a handle that is no console.
        check(unsafe { GetConsoleMode(GetStdHandle(STD_INPUT_HANDLE), &raw mut former) }).ok()?;
        set_input_mode(former & !(ENABLE_LINE_INPUT | ENABLE_ECHO_INPUT)).ok()?;
        Some(Self(former))
    }
}

impl Drop for SingleKeys {
    fn drop(&mut self) {
        // The console may be gone.
        let _ = set_input_mode(self.0);
    }
}

fn set_input_mode(mode: u32) -> io::Result<()> {
    // SAFETY: the call takes no pointer, and fails for a handle that is no console.
    check(unsafe { SetConsoleMode(GetStdHandle(STD_INPUT_HANDLE), mode) })
}
