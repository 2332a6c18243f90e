//! Converts LMQs to and from Apache's format, in which each is a consume queue in `consumequeue/<name>/0`.
//!
//! A clean stop writes the directories of the LMQs that have changed, and leaves flushing them to the operating system. A
//! running store does not read them. After Apache has used the store, the entries come from the commit log, and the
//! directories only say which LMQs Apache has deleted and where those without messages end.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::entries::LmqView;
use super::index::LmqIndex;
use super::name::{is_lite, is_lmq, is_valid};
use super::table::Row;
use crate::os::FileExt as _;
use crate::store::consume_queue::{BLANK, ConsumeQueue, QueueSpace, UNIT_BYTES, encode_unit};
use crate::store::disk::{FileSystem, file_name, list_topics, topic_dir};
use crate::store::{Error, PhysicalOffset, QueueEntry, StoreOptions};

/// Entries that a stop writes at most, for each LMQ that it may write.
const ENTRIES_PER_LMQ: i64 = 10_000;

/// Returns those of the `topics` with a directory in `queues` that are LMQs. A user can give an ordinary topic a name with the same
/// prefix; then it is in `topics.json`.
pub(crate) fn directories(queues: &Path, topics: &[String]) -> HashSet<String> {
    let mut configured = None;
    let mut is_topic = |name: &str| {
        let read =
            || std::fs::read_to_string(queues.with_file_name("config/topics.json")).unwrap_or_default();
        let names = configured.get_or_insert_with(|| {
            read().split('"').filter(|word| is_lmq(word)).map(str::to_owned).collect::<HashSet<_>>()
        });
        names.contains(name)
    };
    topics.iter().filter(|name| is_lmq(name) && (is_lite(name) || !is_topic(name))).cloned().collect()
}

/// Brings the directories up to date, unless that would delay the stop. Nothing is dispatched any more.
pub(super) fn export(index: &LmqIndex, options: &StoreOptions, log_min: i64) -> Result<(), Error> {
    let mut obsolete = directories(&options.consume_queue_dir, &list_topics(&options.consume_queue_dir)?);
    let (mut changed, mut entries) = (Vec::new(), 0);
    for row in index.table().rows().filter(|row| row.max > 0) {
        if !obsolete.remove(&*row.name) || !row.is_exported {
            changed.push((Arc::clone(&row.name), row.last_physical));
            entries += row.max - row.min;
        }
    }
    let lmqs = changed.len() + obsolete.len();
    let needed = lmqs.max((entries / ENTRIES_PER_LMQ) as usize);
    if needed > index.export_limit.load(Ordering::Relaxed) {
        tracing::info!(
            lmqs,
            "did not write the LMQs in Apache's format; before running Apache on this store, start and stop \
             rmq-lite once with `--set maxLmqExportNum={needed}`"
        );
        return Ok(());
    }
    for name in obsolete.iter().map(String::as_str).chain(changed.iter().map(|(name, _)| &**name)) {
        let dir = topic_dir(&options.consume_queue_dir, name);
        index.disk.remove_dir(&dir).map_err(Error::io("delete", &dir))?;
    }
    for (name, last_physical) in changed {
        let Some(view) = index.view(&name) else { continue };
        let expired = (last_physical < log_min && log_min > 0).then_some(last_physical.max(0));
        let is_exported = write_queue(&*index.disk, options, &name, &view, expired)?;
        index
            .table()
            .update(&name, |row| std::mem::replace(&mut row.is_exported, is_exported) != is_exported);
    }
    Ok(())
}

/// Writes one LMQ as a consume queue; says whether there was an entry to write. Apache finds a queue's end by its last
/// entry, so an empty LMQ gets one too, which points to `expired` if the message has left the log.
fn write_queue(
    disk: &dyn FileSystem,
    options: &StoreOptions,
    name: &str,
    view: &LmqView,
    expired: Option<i64>,
) -> Result<bool, Error> {
    let file_bytes = options.consume_queue_file_bytes;
    let per_file = (file_bytes / UNIT_BYTES as u64) as i64;
    let (dir, blank) = (topic_dir(&options.consume_queue_dir, name).join("0"), encode_unit(BLANK));
    let mut from = view.min.min(view.max - 1);
    while from < view.max {
        let start = from - from % per_file;
        let mut units = blank.repeat((from - start) as usize);
        match expired {
            Some(at) => {
                units.extend(encode_unit(QueueEntry {
                    physical_offset: PhysicalOffset(at),
                    size: 1,
                    tags_code: 0,
                }));
            }
            None => units.extend(view.units(from, (start + per_file - from) as usize)),
        }
        if view.min == view.max && units.ends_with(&blank) {
            return Ok(false);
        }
        let path = dir.join(file_name(start * UNIT_BYTES as i64));
        let file = disk.create(&path, file_bytes).map_err(Error::io("create", &path))?;
        file.write_all_at(&units, 0).map_err(Error::io("write", &path))?;
        from = start + per_file;
    }
    Ok(true)
}

/// Takes over what Apache did to LMQs besides adding messages. Apache has written the log from `from` on.
pub(super) fn import(index: &LmqIndex, space: &QueueSpace, dirs: &HashSet<String>, from: i64, now_ms: i64) {
    let mut table = index.table();
    table.retain(&mut |row| dirs.contains(&*row.name) || !row.is_exported && row.last_physical < from);
    for name in dirs.iter().filter(|name| is_valid(name)) {
        let (min, max) = match ConsumeQueue::load(space, name.as_str().into(), 0, table.floor) {
            Ok(queue) => (queue.min(), queue.max()),
            Err(error) => {
                tracing::warn!(%error, name, "cannot read an LMQ of Apache; using only its messages in the commit log");
                continue;
            }
        };
        match table.get(name) {
            Some(row) if row.max == max && row.last_physical >= from => {
                table.update(name, |row| !std::mem::replace(&mut row.is_exported, true));
            }
            // Its messages have all left the log. Otherwise the directory is older than the LMQ's deletion here.
            None if max > 0 && min == max => {
                let mut row = Row::empty(name.as_str().into(), max);
                (row.is_exported, row.last_store_ms) = (true, now_ms);
                table.insert(row);
            }
            _ => {}
        }
    }
}
