//! Everything that depends on the operating system. No other module names `rustix`, `libc`, `std::os` or `/proc`.
//!
//! `linux`, `macos` and `windows` offer the same functions, and `unix` holds those that the first two share. `portable`
//! replaces what a system or volume lacks with plain reads and writes. `RMQ_LITE_TEST_PORTABLE=1` makes the unit tests on
//! Linux take these paths too.

use std::ffi::OsStr;

mod names;
pub mod network;
mod portable;
mod prefetch;

#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "macos")]
mod macos;
#[cfg(all(target_os = "linux", target_arch = "x86_64", any(target_env = "musl", test)))]
pub mod memory;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(target_os = "linux")]
pub use linux::*;
#[cfg(target_os = "macos")]
pub use macos::*;
pub use names::{dir_name, name_of_dir};
pub use prefetch::{PrefetchHint, prefetch};
#[cfg(unix)]
pub use unix::*;
#[cfg(windows)]
pub use windows::*;

/// Ends the name of a file that Windows could not delete yet, because it was mapped.
const DELETE_LATER: &str = ".delete-later";

/// Says whether a file in one of the store's directories is no part of the store: a file manager wrote it, or it awaits
/// deletion. Data directories move between systems, so every system knows all of these names.
pub fn is_ignored_file(name: &OsStr) -> bool {
    let Some(name) = name.to_str() else { return false };
    [".DS_Store", "Thumbs.db", "desktop.ini"].iter().any(|known| name.eq_ignore_ascii_case(known))
        || name.starts_with("._")
        || name.ends_with(DELETE_LATER)
}

/// A request to stop, numbered as Unix numbers its signals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// The terminal was closed.
    Hangup = 1,
    /// Ctrl-C.
    Interrupt = 2,
    /// `rmq-lite stop`, or a supervisor.
    Terminate = 15,
}

/// What the system says about a process id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Process {
    /// It runs; the text differs for every process that has had the id.
    Started(String),
    /// It runs, but its start time cannot be read.
    Hidden,
    Ended,
}

/// The size and free space of a volume.
#[derive(Clone, Copy, Debug)]
pub struct Volume {
    pub total_bytes: u64,
    /// Bytes that this user may still fill.
    pub free_bytes: u64,
    pub used_bytes: u64,
    pub read_only: bool,
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;

    #[test]
    fn a_lock_excludes_this_process_and_survives_a_read_of_its_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lock");
        let lock = |exclusive| {
            let file = File::options().read(true).write(true).create(true).truncate(false).open(&path);
            FileLock::take(file.unwrap(), exclusive).unwrap()
        };
        let first = lock(true).unwrap();
        drop(File::open(&path).unwrap());
        assert!(lock(true).is_none() && lock(false).is_none());
        drop(first);
        let readers = [lock(false).unwrap(), lock(false).unwrap()];
        assert!(lock(true).is_none());
        drop(readers);
        assert!(lock(true).is_some());
    }

    #[test]
    fn the_system_describes_this_process() {
        let own = std::process::id();
        assert!(matches!(process(own), Process::Started(_)));
        assert_eq!(process(own), process(own));
        assert_eq!([process(0), process(u32::MAX)], [Process::Ended, Process::Ended]);
        assert!(cpu_us(own).is_ok() && anonymous_kib(own).unwrap() > 0);
        assert!(memory_bytes().unwrap() > 1 << 20);
    }
}
