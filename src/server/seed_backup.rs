//! Saves the data that `--seed` is about to replace in a persistent store, unless the last start was seeded too.

use std::fs::{self, File};
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;

use crate::broker::Broker;
use crate::broker::name::is_system_group;
use crate::broker::snapshot::Snapshot;
use crate::inspect::seed;
use crate::store::{Disk, FileSystem as _};

/// Exists in the data directory if the last start had `--seed`.
const MARKER_FILE: &str = "seeded";

/// Makes the next seeded start save the data of this start, which has no seed.
pub(super) fn note_unseeded_start(data_dir: &Path) {
    let _ = fs::remove_file(data_dir.join(MARKER_FILE));
}

/// Exports a broker that has not started yet, and returns a warning that names the file; `None` if there is nothing to save.
/// Blocks.
pub(super) fn save(broker: &Broker, data_dir: &Path) -> anyhow::Result<Option<String>> {
    let marker = data_dir.join(MARKER_FILE);
    if marker.exists() {
        return Ok(None);
    }
    let snapshot = broker.take_snapshot_before_start();
    let path = has_data(&snapshot).then(|| export(broker, &snapshot, data_dir)).transpose().context(
        "the store is unchanged, because its data could not be saved first; free disk space, or use --ephemeral",
    )?;
    File::create(&marker).with_context(|| format!("cannot create {}", marker.display()))?;
    Ok(path.map(|path| {
        format!(
            "--seed replaced the data in {}. To get it back, start once with `--seed {}`; use --ephemeral to leave a store alone",
            data_dir.display(),
            rmq_lite_text::escape::shell_word(&path.to_string_lossy())
        )
    }))
}

fn has_data(snapshot: &Snapshot) -> bool {
    snapshot.messages() > 0
        || !snapshot.topics.is_empty()
        || snapshot.groups.iter().any(|group| !is_system_group(&group.group_name))
}

/// Writes a new private file, which is removed again if that fails.
fn export(broker: &Broker, snapshot: &Snapshot, data_dir: &Path) -> anyhow::Result<PathBuf> {
    let prefix = jiff::Zoned::now().strftime("before-seed-%Y%m%d-%H%M%S-").to_string();
    let file = tempfile::Builder::new().prefix(&prefix).suffix(".jsonl").tempfile_in(data_dir)?;
    let mut writer = BufWriter::new(file.as_file());
    seed::print(snapshot, &broker.store().options().message_delay_level_ms, &mut writer)?;
    writer.flush()?;
    drop(writer);
    file.as_file().sync_all()?;
    Disk.sync_dir(data_dir)?;
    Ok(file.keep()?.1)
}
