//! The inventory of the queues: which files each consume queue has at a clean stop. The next start compares it with the
//! directory, and builds queues whose files have disappeared since then again from the log.
//!
//! Apache has no counterpart: there a queue whose files are gone stays empty, or begins again at an offset that it had
//! before. `queues.inventory` lies beside the checkpoint. Its first line names the checkpoint it belongs to, so that it
//! is ignored once another broker has used the store; each other line is a queue: topic, queue id, byte at which its
//! first file begins, byte at which its last one ends, with tabs between.
//!
//! The comparison looks for two file names per queue and reads no queue. Other missing files, and damaged content, are
//! found when the queue is loaded, or by `store check`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::checkpoint::{Checkpoint, Field};
use super::commit_log::{CommitLog, Found, inspect};
use super::deleted::DeletedTopics;
use super::disk::{FileSystem, file_name, list_dirs, list_offsets, replace, topic_dir};
use super::dispatch::entry_of;
use super::progress::RecoveryProgress;
use super::queues::Queues;
use super::{Error, MessageStore, StoreOptions};
use crate::collect::CollectTree as _;

const FORMAT: &str = "rmq-lite queues 1";

/// A topic and a queue id.
pub(crate) type QueueName = (String, i32);

/// Queues with the byte at which their first file begins and the one at which their last file ends.
type Inventory = BTreeMap<QueueName, (i64, i64)>;

fn path(options: &StoreOptions) -> PathBuf {
    options.root.join("queues.inventory")
}

fn stamp(checkpoint: &Checkpoint) -> String {
    let [confirm, physic, logics] =
        [Field::Confirm, Field::Physic, Field::Logics].map(|at| checkpoint.get(at));
    format!("{FORMAT} {confirm} {physic} {logics}")
}

/// Reads the first line and the queues of an inventory; what is missing or cannot be read is empty.
fn read(path: &Path) -> (String, Inventory) {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let mut lines = text.lines();
    let stamp = lines.next().unwrap_or_default().to_owned();
    let row = |line: &str| {
        let mut parts = line.split('\t');
        let mut next = || parts.next();
        let name = (next()?.to_owned(), next()?.parse().ok()?);
        Some((name, (next()?.parse().ok()?, next()?.parse().ok()?)))
    };
    let inventory: Option<Inventory> = lines.map(row).collect();
    (stamp, inventory.unwrap_or_default())
}

/// Writes the inventory of a stopped store whose checkpoint is written. Queues that were never loaded are copied from
/// the inventory of the last stop.
pub(crate) fn write(store: &MessageStore) -> Result<(), Error> {
    let options = store.options.load();
    let (_, old) = read(&path(&options));
    let mut inventory = Inventory::new();
    for topic in store.queues.unloaded_topics() {
        let mut known = old.range((topic.to_string(), i32::MIN)..=(topic.to_string(), i32::MAX)).peekable();
        if known.peek().is_some() {
            inventory.extend(known.map(|(name, files)| (name.clone(), *files)));
        } else {
            list(&options, &topic, &mut inventory)?;
        }
    }
    store.queues.for_each(|queue| {
        if let Some(files) = queue.files_range() {
            inventory.insert((queue.topic.to_string(), queue.queue_id), files);
        }
    });
    let mut text = stamp(&store.checkpoint) + "\n";
    for ((topic, queue_id), (first, end)) in inventory {
        if !topic.contains(['\t', '\n']) {
            let _ = writeln!(text, "{topic}\t{queue_id}\t{first}\t{end}");
        }
    }
    replace(&*store.disk, &path(&options), text.as_bytes(), None)
}

fn list(options: &StoreOptions, topic: &str, inventory: &mut Inventory) -> Result<(), Error> {
    let dir = topic_dir(&options.consume_queue_dir, topic);
    for name in list_dirs(&dir)? {
        let Some(queue_id) = name.parse().ok().filter(|id: &i32| id.to_string() == name) else { continue };
        let files = list_offsets(&dir.join(name))?;
        if let (Some(first), Some(last)) = (files.first(), files.last()) {
            let end = last.offset + options.consume_queue_file_bytes as i64;
            inventory.insert((topic.to_owned(), queue_id), (first.offset, end));
        }
    }
    Ok(())
}

/// Says whether the checkpoint is as the last clean stop left it, so that no other broker has used the store since.
pub(crate) fn is_current(options: &StoreOptions, checkpoint: &Checkpoint) -> bool {
    let first_line =
        File::open(path(options)).ok().and_then(|file| BufReader::new(file).lines().next()?.ok());
    first_line == Some(stamp(checkpoint))
}

/// Deletes an inventory that may lack queues, so that [`write`] does not copy from it.
pub(super) fn discard(disk: &dyn FileSystem, options: &StoreOptions) -> Result<(), Error> {
    let path = path(options);
    if path.is_file() { disk.remove(&path).map_err(Error::io("delete", &path)) } else { Ok(()) }
}

/// Returns the queues whose first or last file has disappeared since the last clean stop; none when the inventory
/// belongs to another checkpoint.
pub(crate) fn missing(options: &StoreOptions, checkpoint: &Checkpoint) -> BTreeSet<QueueName> {
    let (written, inventory) = read(&path(options));
    if written != stamp(checkpoint) {
        return BTreeSet::new();
    }
    let is_gone = |(topic, queue_id): &QueueName, (first, end): (i64, i64)| {
        let dir = topic_dir(&options.consume_queue_dir, topic).join(queue_id.to_string());
        let last = end - options.consume_queue_file_bytes as i64;
        !dir.join(file_name(first)).exists() || last != first && !dir.join(file_name(last)).exists()
    };
    let gone = inventory.into_iter().filter(|(name, files)| is_gone(name, *files));
    gone.map(|(name, _)| name).collect_tree()
}

/// Deletes what is left of queues that are to be built again; call it before they are loaded. If this start does not
/// finish, the next one builds all queues again.
pub(crate) fn clear(
    disk: &dyn FileSystem,
    options: &StoreOptions,
    checkpoint: &Checkpoint,
    missing: &BTreeSet<QueueName>,
) -> Result<(), Error> {
    checkpoint.distrust_queues();
    checkpoint.flush(disk)?;
    super::abort_file::mark_rebuilding(disk, &options.abort_file)?;
    // No sign of damage: a reset deletes a slave's whole directory, and so do operators who want it rebuilt.
    if !options.consume_queue_dir.exists() {
        tracing::info!(queues = missing.len(), "rebuilding all consume queues from the commit log");
        return Ok(());
    }
    for (topic, queue_id) in missing {
        tracing::warn!(%topic, queue_id, "consume queue files are missing; rebuilding the queue from the commit log");
        let dir = topic_dir(&options.consume_queue_dir, topic).join(queue_id.to_string());
        disk.remove_dir(&dir).map_err(Error::io("delete", &dir))?;
    }
    Ok(())
}

/// Builds the `missing` queues from the messages in a range of the log. If no queue is left, builds all: the inventory
/// of an earlier release may be incomplete.
pub(crate) fn rebuild(
    options: &StoreOptions,
    log: &CommitLog,
    queues: &Queues,
    missing: &BTreeSet<QueueName>,
    deleted: &DeletedTopics,
    range: Range<i64>,
    mut progress: RecoveryProgress<'_>,
) -> Result<(), Error> {
    let (mut at, builds_all) = (range.start, queues.is_empty());
    while at < range.end {
        progress.at(at);
        let next = log.at(at, |bytes| match inspect(bytes, false) {
            Found::Record(record) => {
                if (builds_all || missing.contains(&(record.topic.to_owned(), record.queue_id)))
                    && !deleted.covers(record.topic, at)
                    && let Some(entry) = entry_of(&record, &options.message_delay_level_ms)
                    && let Some(queue) = queues.get_or_new(record.topic, record.queue_id)?
                {
                    queues.append(&queue, record.queue_offset, entry)?;
                }
                Ok(at + i64::from(record.total_size))
            }
            Found::Blank | Found::Nothing => Ok(log.next_file(at)),
        });
        at = next.unwrap_or_else(|| Ok(log.next_file(at)))?;
    }
    Ok(())
}
