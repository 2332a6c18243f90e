//! The abort file, which exists while a store is in use: a start that finds it knows that the last process did not stop
//! cleanly. Mirrors `abort` of `DefaultMessageStore`, which only checks whether the file exists.
//!
//! Its content here is `<process id> <what>`, where `what` is the boot id of the operating system, or one of the words
//! below. The reference writes the process id alone, or nothing.

use std::path::Path;

use super::Error;
use super::disk::FileSystem;
use crate::os::{FileExt as _, boot_id};

/// Queues whose files have disappeared are being built again, or a temporary store has queues in memory.
const REBUILDING: &str = "rebuilding";
/// A flush failed.
const FLUSH_FAILED: &str = "flush-failed";

/// How the last process left the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LastExit {
    Clean,
    /// The process died but the system kept running, so the page cache has everything that was written.
    Killed,
    /// The system may have died, or queues were being built again.
    PowerCut,
    /// A flush failed: the system may have dropped data that it should have written.
    FlushFailed,
    /// Another broker did not stop cleanly, and it is unknown whether the system kept running.
    OtherBroker,
}

impl LastExit {
    /// Reads the abort file.
    pub(crate) fn read(path: &Path) -> Self {
        let Ok(text) = std::fs::read_to_string(path) else {
            return if path.exists() { Self::PowerCut } else { Self::Clean };
        };
        let boot = boot_id();
        match text.split_once(' ').map(|(_, what)| what.trim()) {
            None => Self::OtherBroker,
            Some(FLUSH_FAILED) => Self::FlushFailed,
            Some(what) if !boot.is_empty() && what == boot => Self::Killed,
            Some(_) => Self::PowerCut,
        }
    }

    /// Says whether everything that was written can be read, on the disk or in the system's memory.
    pub(crate) fn lost_nothing(self) -> bool {
        matches!(self, Self::Clean | Self::Killed)
    }
}

/// Marks the store as used by this process. Returns once the mark is on the disk, because a start without it trusts all
/// files.
pub(crate) fn mark_in_use(disk: &dyn FileSystem, path: &Path) -> Result<(), Error> {
    mark(disk, path, &boot_id())
}

/// Makes the next start trust no more than after a power cut, even if the system keeps running, and write the log
/// again.
pub(crate) fn mark_flush_failed(disk: &dyn FileSystem, path: &Path) -> Result<(), Error> {
    mark(disk, path, FLUSH_FAILED)
}

/// Makes the next start trust only what the checkpoint guarantees.
pub(crate) fn mark_rebuilding(disk: &dyn FileSystem, path: &Path) -> Result<(), Error> {
    mark(disk, path, REBUILDING)
}

/// Says whether the file has the mark of [`mark_rebuilding`], so that missing queues are no damage.
pub(crate) fn is_rebuilding(path: &Path) -> bool {
    std::fs::read_to_string(path).is_ok_and(|text| text.split(' ').nth(1) == Some(REBUILDING))
}

fn mark(disk: &dyn FileSystem, path: &Path, what: &str) -> Result<(), Error> {
    let text = format!("{} {what}", std::process::id());
    let file = disk.create(path, text.len() as u64).map_err(Error::io("create", path))?;
    file.write_all_at(text.as_bytes(), 0).map_err(Error::io("write", path))?;
    disk.sync(&file).map_err(Error::io("flush", path))?;
    let dir = path.parent().unwrap_or(Path::new("."));
    disk.sync_dir(dir)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Disk;

    /// Each mark is recognized, and so are those of other brokers.
    #[test]
    fn marks() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("abort");
        assert_eq!(LastExit::read(&path), LastExit::Clean);
        mark_in_use(&Disk, &path).unwrap();
        assert_eq!(LastExit::read(&path), if cfg!(windows) { LastExit::PowerCut } else { LastExit::Killed });
        mark_flush_failed(&Disk, &path).unwrap();
        assert_eq!(LastExit::read(&path), LastExit::FlushFailed);
        mark_rebuilding(&Disk, &path).unwrap();
        assert_eq!(LastExit::read(&path), LastExit::PowerCut);
        for (text, exit) in [
            ("", LastExit::OtherBroker),
            ("4711", LastExit::OtherBroker),
            ("4711 another-start-of-the-system", LastExit::PowerCut),
            // A system without boot ids.
            ("4711 ", LastExit::PowerCut),
        ] {
            std::fs::write(&path, text).unwrap();
            assert_eq!(LastExit::read(&path), exit, "{text:?}");
        }
    }
}
