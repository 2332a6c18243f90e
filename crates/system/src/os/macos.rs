//! macOS: full syncs, and what `sysctl` and `libproc` say about processes and the machine.
//!
//! `linux.rs` documents the functions. Rust's `File::sync_all` and `sync_data` use `F_FULLFSYNC` here.
#![allow(unsafe_code)]

use std::ffi::CStr;
use std::fs::File;
use std::io;
use std::mem::zeroed;
use std::path::Path;

use memmap2::MmapRaw;

use super::{Process, portable, unix};

pub const SHADOWS_PORTS: bool = true;
pub const RESERVES_PORTS: bool = false;

pub(super) fn escapes_names() -> bool {
    false
}

/// Does nothing: `F_PREALLOCATE` cannot fill a hole, and rustix's `fallocate` would cut the file to the range's end.
pub fn allocate(_file: &File, _at: u64, _bytes: u64) -> io::Result<()> {
    Ok(())
}

pub fn clear(file: &File, at: u64, bytes: u64) -> io::Result<()> {
    portable::clear(file, at, bytes)
}

/// APFS may report a hole where a mapping has written pages that are not on the disk yet, so the file is synced before a
/// hole is believed.
pub fn next_data(file: &File, at: u64) -> Option<u64> {
    if unix::seek_data(file, at) == Some(at) || rustix::fs::fsync(file).is_err() {
        return Some(at);
    }
    unix::seek_data(file, at)
}

/// A plain `fsync` hands each file to the drive, and one full sync empties the drive's cache for all of them.
pub fn sync_tree(dir: &Path, opened: Option<&File>) -> io::Result<()> {
    portable::sync_tree(dir, |file| Ok(rustix::fs::fsync(file)?))?;
    opened.map_or(Ok(()), File::sync_all)
}

/// `msync` leaves the pages in the drive's cache; `F_FULLFSYNC` empties that.
pub fn finish_mapped_sync(path: &Path) -> io::Result<()> {
    match File::open(path) {
        Ok(file) => file.sync_all(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

pub fn populate(_map: &MmapRaw, _at: usize, _bytes: usize) -> io::Result<()> {
    Ok(())
}

pub fn flush_protects_pages(_file: &File) -> bool {
    false
}

/// # Safety
/// As on Linux, `map` must be a shared mapping of a file.
pub unsafe fn prepare_flush(_map: &MmapRaw, _range: std::ops::Range<usize>) {}

pub fn populate_small(_map: &MmapRaw, _at: usize, _bytes: usize) -> io::Result<()> {
    Ok(())
}

/// Only `msync` is promised to write what a mapping has changed.
pub fn synced_mappings_max() -> usize {
    0
}

pub fn coarse_ms() -> Option<u64> {
    None
}

/// The hard limit is usually "unlimited", but asking for more than this fails.
pub(super) fn descriptor_cap() -> Option<u64> {
    sysctl_number(c"kern.maxfilesperproc")
}

pub fn boot_id() -> String {
    let bytes = sysctl::<64>(c"kern.bootsessionuuid").unwrap_or([0; 64]);
    CStr::from_bytes_until_nul(&bytes).map_or_default(|id| id.to_string_lossy().into_owned())
}

pub fn memory_bytes() -> Option<u64> {
    sysctl_number(c"hw.memsize")
}

/// Reads a number of 32 or 64 bits; every Mac is little-endian.
fn sysctl_number(name: &CStr) -> Option<u64> {
    sysctl(name).map(u64::from_le_bytes)
}

/// Reads a value of at most `N` bytes, padded with zeros.
fn sysctl<const N: usize>(name: &CStr) -> Option<[u8; N]> {
    let (mut value, mut len) = ([0; N], N);
    let no_new_value = std::ptr::null_mut();
    // SAFETY: the name ends with a zero, and the call writes at most `len` bytes to `value`.
    let code = unsafe {
        libc::sysctlbyname(name.as_ptr(), value.as_mut_ptr().cast(), &raw mut len, no_new_value, 0)
    };
    (code == 0).then_some(value)
}

pub fn process(id: u32) -> Process {
    let Some(pid) = i32::try_from(id).ok().filter(|pid| *pid > 0) else { return Process::Ended };
    let size = size_of::<libc::proc_bsdinfo>() as i32;
    // SAFETY: the structure holds only integers, and the call writes at most `size` bytes to it.
    let (written, info) = unsafe {
        let mut info: libc::proc_bsdinfo = zeroed();
        (libc::proc_pidinfo(pid, libc::PROC_PIDTBSDINFO, 0, (&raw mut info).cast(), size), info)
    };
    if written == size && info.pbi_status != libc::SZOMB {
        Process::Started(format!("{}/{}.{}", boot_id(), info.pbi_start_tvsec, info.pbi_start_tvusec))
    } else if written == size || io::Error::last_os_error().raw_os_error() == Some(libc::ESRCH) {
        // The call does not find a zombie, which a signal would still reach.
        Process::Ended
    } else {
        unix::hidden_or_ended(id)
    }
}

pub fn cpu_us(id: u32) -> io::Result<u64> {
    // Times are in ticks of the time base: nanoseconds on Intel, 24 MHz on Apple silicon.
    let ticks_per_second = sysctl_number(c"hw.tbfrequency").filter(|ticks| *ticks > 0);
    let ticks_per_second = ticks_per_second.ok_or(io::ErrorKind::Unsupported)?;
    let usage = usage(id)?;
    let ticks = u128::from(usage.ri_user_time + usage.ri_system_time);
    Ok((ticks * 1_000_000 / u128::from(ticks_per_second)) as u64)
}

pub fn anonymous_kib(id: u32) -> io::Result<u64> {
    Ok(usage(id)?.ri_phys_footprint >> 10)
}

#[cfg(any(test, feature = "test-support"))]
pub fn path_of(file: &File) -> io::Result<std::path::PathBuf> {
    Ok(rustix::fs::getpath(file)?.to_string_lossy().into_owned().into())
}

fn usage(id: u32) -> io::Result<libc::rusage_info_v2> {
    // SAFETY: the structure holds only integers, and is the one that this flavour of the call fills.
    let (code, usage) = unsafe {
        let mut usage: libc::rusage_info_v2 = zeroed();
        (libc::proc_pid_rusage(id as i32, libc::RUSAGE_INFO_V2, (&raw mut usage).cast()), usage)
    };
    if code == 0 { Ok(usage) } else { Err(io::Error::last_os_error()) }
}
