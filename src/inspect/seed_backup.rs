//! Saves the data that `--seed` is about to replace in a persistent store, unless it stems from a seeded start itself.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::seed::Printer;
use super::seed_marker;
use crate::broker::Broker;
use crate::broker::name::is_system_group;
use crate::broker::snapshot::Snapshot;
use crate::store::{Disk, FileSystem as _};

const BACKUP_PREFIX: &str = "before-seed-";
/// A backup gets its name when it is complete, because a truncated one would load without an error.
const PARTIAL_FILE: &str = "before-seed.partial";

/// Says whether a seed file is such a backup.
pub(crate) fn is_backup(file: &Path) -> bool {
    file.file_name().is_some_and(|name| name.to_string_lossy().starts_with(BACKUP_PREFIX))
}

/// Exports a broker that has not started yet into its store's root, and returns the file; `None` if there is nothing to save.
/// Blocks.
pub(crate) fn save(broker: &Broker) -> anyhow::Result<Option<PathBuf>> {
    let options = broker.store().options();
    if seed_marker::exists(&options.root) {
        return Ok(None);
    }
    let mut snapshot = broker.take_snapshot_before_start();
    // The passwords of stored users are on the disk already; those of configured ones must not get there.
    snapshot.users = snapshot.stored_users.iter().flat_map(|users| users.values().cloned()).collect();
    has_data(&snapshot).then(|| export(&snapshot, &options.message_delay_level_ms, &options.root)).transpose()
}

fn has_data(snapshot: &Snapshot) -> bool {
    snapshot.messages() > 0
        || !snapshot.topics.is_empty()
        || !snapshot.users.is_empty()
        || snapshot.groups.iter().any(|group| !is_system_group(&group.group_name))
}

/// Writes a new file in `root` that only its owner can read.
fn export(snapshot: &Snapshot, delay_level_ms: &[u64], root: &Path) -> anyhow::Result<PathBuf> {
    let _ = fs::remove_file(root.join(PARTIAL_FILE));
    let mut file = tempfile::Builder::new().prefix(PARTIAL_FILE).rand_bytes(0).tempfile_in(root)?;
    Printer::new(true).write_all(snapshot, delay_level_ms, &mut file)?;
    file.as_file().sync_all()?;
    let time = jiff::ZonedDateTime::now().strftime("%Y%m%d-%H%M%S%.3f").to_string();
    let path = root.join(format!("{BACKUP_PREFIX}{time}.jsonl"));
    file.persist_noclobber(&path).map_err(io::Error::from)?;
    Disk.sync_dir(root)?;
    Ok(path)
}
