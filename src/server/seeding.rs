//! Applies `--seed` at a start, without losing the data of a persistent store.

use std::path::Path;
use std::sync::Arc;

use rmq_lite_text::escape::shell_word;

use super::brokers::{BrokerSlots, blocking};
use super::seed_file::SEED_WARNINGS;
use crate::broker::Broker;
use crate::broker::snapshot::Snapshot;
use crate::inspect::{seed_backup, seed_marker};
use crate::web::Which;

/// Replaces the state of a starting server with the seed from `path`. Returns a warning if that replaced data, which it saves.
pub(super) async fn apply(
    slots: &BrokerSlots,
    seed: Snapshot,
    path: &Path,
) -> Result<Option<String>, String> {
    let seed = Arc::new(seed);
    // A seed that the restore will reject needs no backup.
    let replaces_files = |master: &Arc<Broker>| {
        !slots.is_group && !master.store().is_temporary() && master.check_restorable(&seed, &[]).is_ok()
    };
    let Some(master) = slots.broker_of(Which::Master).filter(replaces_files) else {
        slots.restore_now(seed).await?;
        return Ok(None);
    };
    let root = master.store().options().root.clone();
    let backup = blocking(move || seed_backup::save(&master)).await.map_err(|cause| {
        format!(
            "nothing was changed, because the data in {} cannot be saved first: {cause:#}",
            root.display()
        )
    })?;
    let advice = backup.map(|file| {
        format!(
            "to get the former data back, start once with `--seed {}`",
            shell_word(&file.to_string_lossy())
        )
    });
    if let Err(cause) = slots.restore_now(seed).await {
        return Err(advice.map_or_else(|| cause.to_string(), |advice| format!("{cause}; {advice}")));
    }
    // A backup holds the user's own data, which the next seed must save again.
    if seed_backup::is_backup(path) {
        seed_marker::remove(&root);
    } else {
        seed_marker::create(&root);
    }
    let warning = advice.map(|advice| format!("--seed replaced the data in {}; {advice}", root.display()));
    Ok(warning.inspect(|warning| tracing::warn!(target: SEED_WARNINGS, "{warning}")))
}

/// Records that a server starts without a seed, so that a later seed saves its data.
pub(super) fn note_absence(slots: &BrokerSlots) {
    for running in slots.all.iter().filter_map(|slot| slot.running()) {
        let store = running.broker.store();
        if !store.is_temporary() {
            seed_marker::remove(&store.options().root);
        }
    }
}
