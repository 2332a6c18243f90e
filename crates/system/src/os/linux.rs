//! Linux: `fallocate`, `syncfs`, the coarse clock, and what `/proc` says about processes and the machine.

use std::fs::{self, File};
use std::io;
use std::mem::MaybeUninit;
use std::path::Path;
use std::sync::LazyLock;

use memmap2::MmapRaw;
use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;

use super::{Process, portable, unix};

mod remap;

pub use remap::{flush_protects_pages, prepare_flush};

/// Says whether the unit tests were told to do without what only Linux has.
pub fn is_portable() -> bool {
    static IS_SET: LazyLock<bool> = LazyLock::new(|| std::env::var_os("RMQ_LITE_TEST_PORTABLE").is_some());
    cfg!(any(test, feature = "test-support")) && *IS_SET
}

pub(super) fn escapes_names() -> bool {
    is_portable()
}

/// Whether a port can be bound on one address while another program listens there on all addresses.
pub const SHADOWS_PORTS: bool = false;

/// Whether a socket that is only bound refuses connections, and lets another socket listen on its port.
pub const RESERVES_PORTS: bool = true;

/// Allocates space for a range of a file without changing its content or length. Does nothing where that is impossible.
pub fn allocate(file: &File, at: u64, bytes: u64) -> io::Result<()> {
    if is_portable() {
        return Ok(());
    }
    match fallocate(file, FallocateFlags::KEEP_SIZE, at, bytes) {
        Err(Errno::OPNOTSUPP | Errno::NOSYS) => Ok(()),
        other => Ok(other?),
    }
}

/// Makes a range of a file read as zeros, and frees its space where the volume has holes.
pub fn clear(file: &File, at: u64, bytes: u64) -> io::Result<()> {
    let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    if !is_portable() && fallocate(file, flags, at, bytes).is_ok() {
        return Ok(());
    }
    portable::clear(file, at, bytes)
}

/// Returns an offset from `at` on before which the file has only zeros; `None` if it has only zeros to its end.
pub fn next_data(file: &File, at: u64) -> Option<u64> {
    if is_portable() { Some(at) } else { unix::seek_data(file, at) }
}

/// Returns once everything below `dir` is on the disk. `opened` is what [`unix::open_dir`] returned for it.
pub fn sync_tree(dir: &Path, opened: Option<&File>) -> io::Result<()> {
    match opened {
        Some(opened) if !is_portable() => Ok(rustix::fs::syncfs(opened)?),
        _ => portable::sync_tree(dir, File::sync_all),
    }
}

/// Completes the flush of a mapping of the file at `path`. On Linux `msync` has done all of it.
pub fn finish_mapped_sync(_path: &Path) -> io::Result<()> {
    Ok(())
}

/// Assigns memory to a range of a mapping, so that writes to it cause no page faults.
pub fn populate(map: &MmapRaw, at: usize, bytes: usize) -> io::Result<()> {
    if is_portable() {
        return Ok(());
    }
    match map.advise_range(memmap2::Advice::PopulateWrite, at, bytes) {
        // A kernel before 5.14 does not know the advice; then pages fault in one by one.
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
        other => other,
    }
}

/// As [`populate`], but with pages that are flushed one by one. Read-ahead would join them into folios of up to 2 MiB,
/// and a flush writes the whole folio of a changed byte. Resets the mapping's advice.
pub fn populate_small(map: &MmapRaw, at: usize, bytes: usize) -> io::Result<()> {
    // The advice only affects speed. It covers the whole mapping, because advice for a range would split it.
    let _ = map.advise(memmap2::Advice::Random);
    let populated = populate(map, at, bytes);
    let _ = map.advise(memmap2::Advice::Normal);
    populated
}

/// Returns how many mappings a process may have whose writes a sync of their file makes durable.
pub fn synced_mappings_max() -> usize {
    const USUAL: usize = 65_530;
    if is_portable() {
        return 0;
    }
    fs::read_to_string("/proc/sys/vm/max_map_count").unwrap_or_default().trim().parse().unwrap_or(USUAL)
}

/// Returns milliseconds of a monotonic clock that is cheaper than the exact one, if there is one.
#[inline]
pub fn coarse_ms() -> Option<u64> {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::MonotonicCoarse);
    Some(now.tv_sec as u64 * 1000 + now.tv_nsec as u64 / 1_000_000)
}

/// Returns a limit of open files that holds beside the hard limit.
pub(super) fn descriptor_cap() -> Option<u64> {
    None
}

/// Returns a text that changes when the machine restarts; empty if there is none.
pub fn boot_id() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
}

/// Returns the size of the machine's memory.
pub fn memory_bytes() -> Option<u64> {
    kib_of(&fs::read_to_string("/proc/meminfo").ok()?, "MemTotal:").map(|kib| kib << 10)
}

/// Says whether a process runs, and since when.
pub fn process(id: u32) -> Process {
    // Of the main thread, because qemu invents the process's own `stat`, with another start time.
    match fs::read_to_string(format!("/proc/{id}/task/{id}/stat")) {
        Ok(stat) => {
            start_of(&stat).map_or(Process::Ended, |ticks| Process::Started(format!("{}/{ticks}", boot_id())))
        }
        // It is another user's, or /proc is not mounted.
        Err(_) => unix::hidden_or_ended(id),
    }
}

/// Returns the user and system time that a process has used, in microseconds.
#[allow(unsafe_code)]
pub fn cpu_us(id: u32) -> io::Result<u64> {
    let mut clock = 0;
    // SAFETY: the call writes only the clock's ID.
    let code = unsafe { libc::clock_getcpuclockid(id as libc::pid_t, &raw mut clock) };
    if code != 0 {
        return Err(io::Error::from_raw_os_error(code));
    }
    let mut time = MaybeUninit::uninit();
    // SAFETY: the call writes only `time`, and has filled it if it returns 0.
    let time = unsafe { (libc::clock_gettime(clock, time.as_mut_ptr()) == 0).then(|| time.assume_init()) };
    let time = time.ok_or_else(io::Error::last_os_error)?;
    Ok(time.tv_sec as u64 * 1_000_000 + time.tv_nsec as u64 / 1_000)
}

/// Returns the memory of a process in KiB: heap and stacks, not mapped files.
pub fn anonymous_kib(id: u32) -> io::Result<u64> {
    let status = fs::read_to_string(format!("/proc/{id}/status"))?;
    kib_of(&status, "RssAnon:").ok_or_else(|| io::ErrorKind::InvalidData.into())
}

/// Returns the path of an open file.
#[cfg(any(test, feature = "test-support"))]
pub fn path_of(file: &File) -> io::Result<std::path::PathBuf> {
    fs::read_link(format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(file)))
}

/// Returns a field of `/proc/PID/stat` behind the name, numbered as in proc_pid_stat(5).
fn field(stat: &str, number: usize) -> Option<&str> {
    // The name, field 2, is in parentheses and may hold anything, also more of them.
    stat.rsplit_once(") ")?.1.split(' ').nth(number - 3)
}

/// Returns the clock ticks from the boot to the start of a process; `None` once all its threads have ended.
fn start_of(stat: &str) -> Option<&str> {
    // The main thread becomes a zombie at once, but the process keeps its locks and ports until its last thread has ended.
    let has_ended = matches!(field(stat, 3), Some("Z" | "X")) && matches!(field(stat, 20), Some("0" | "1"));
    field(stat, 22).filter(|_| !has_ended)
}

fn kib_of(text: &str, label: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(label))?.split_ascii_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_that_of_the_process_clock() {
        let clock_us = || {
            let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
            time.tv_sec as u64 * 1_000_000 + time.tv_nsec as u64 / 1_000
        };
        assert!([clock_us(), cpu_us(std::process::id()).unwrap(), clock_us()].is_sorted());
        assert!(cpu_us(1 << 23).is_err(), "no process has this ID");
    }

    #[test]
    fn anonymous_memory_is_read_from_its_line() {
        assert_eq!(kib_of("VmRSS:\t 9 kB\nRssAnon:\t  8123 kB\n", "RssAnon:"), Some(8_123));
        assert_eq!(kib_of("Name:\tkthreadd\n", "RssAnon:"), None);
    }

    /// A process that its parent has not waited for yet has ended, whatever its name looks like.
    #[test]
    fn zombies_have_ended() {
        let fields = "1 1 1 0 -1 4194560 1 0 0 0 0 0 0 0 20 0 1 0 4711 0 0";
        assert_eq!(start_of(&format!("7 (a) Z (b) S {fields}")), Some("4711"));
        assert_eq!(start_of(&format!("7 (a) S (b) Z {fields}")), None);
        assert_eq!(start_of("7"), None);
    }

    #[test]
    fn process_runs_until_its_last_thread_has_ended() {
        assert_eq!(start_of("7 (a) Z 1 1 1 0 -1 4194560 1 0 0 0 0 0 0 0 20 0 2 0 4711 0 0"), Some("4711"));
    }
}
