//! The LMQs of one store: the table and the entries under one lock, and their files.
//!
//! The checkpoint says whether the store has LMQs, which version of the table is on the disk, and from where on the log has
//! records that this table does not reflect. So a store without LMQs has no files for them, and a table that has not
//! changed is not written again.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::entries::{self, LmqView};
use super::listing::{Listing, pairs};
use super::name::{DELETIONS_TOPIC, LmqDeletion, is_lite, lite_prefix, parent_of};
use super::table::{Row, Table};
use crate::store::checkpoint::{Checkpoint, LmqMark};
use crate::store::disk::{FileSystem, replace};
use crate::store::mapped_queue::MappedQueue;
use crate::store::{Arrival, Error, QueueEntry, QueueOffset, StoreOptions};
use crate::wire::message::MessageRecord;

/// Name of the table's file.
pub(super) const TABLE_FILE: &str = "table";
/// Name of the directory of the entries.
pub(super) const ENTRIES_DIR: &str = "entries";
/// The default of `maxLmqExportNum`.
const EXPORT_LIMIT: usize = 1_000;

/// Returns the directory of a store's LMQs.
pub(crate) fn dir(options: &StoreOptions) -> PathBuf {
    options.root.join("lmq")
}

/// Deletes the files of a stopped store's LMQs, so that its next start builds them from the log.
pub(crate) fn remove_files(disk: &dyn FileSystem, options: &StoreOptions) -> Result<(), Error> {
    let dir = dir(options);
    // Without the table, a start ignores what is left of the entries.
    let table = dir.join(TABLE_FILE);
    disk.remove(&table).map_err(Error::io("delete", &table))?;
    disk.sync_dir(&dir)?;
    disk.remove_dir(&dir).map_err(Error::io("remove", &dir))
}

/// The LMQs of one store.
#[derive(Debug)]
pub(crate) struct LmqIndex {
    dir: PathBuf,
    pub(super) disk: Arc<dyn FileSystem>,
    files: MappedQueue,
    table: Mutex<Table>,
    /// Whether the checkpoint says that the store has LMQs.
    is_used: AtomicBool,
    /// Where the entries that are on the disk end. Held while files are written.
    saved: Mutex<i64>,
    /// The version of the table that is on the disk; changed under `saved`.
    saved_version: AtomicI64,
    /// How many changed LMQs a stop writes in Apache's format.
    pub(super) export_limit: AtomicUsize,
}

/// The table at one moment, to be saved.
pub(super) struct Image {
    version: i64,
    pub(super) log_end: i64,
    entries_end: i64,
    /// `None` if the file has these rows.
    pub(super) bytes: Option<Vec<u8>>,
}

impl LmqIndex {
    /// Makes the index of a table whose entries are on the disk, as is its own `saved_version`.
    pub(super) fn new(
        dir: PathBuf,
        disk: Arc<dyn FileSystem>,
        (files, table): (MappedQueue, Table),
        saved_version: i64,
        is_used: bool,
    ) -> Self {
        Self {
            dir,
            disk,
            files,
            saved: Mutex::new(table.tail.end),
            table: Mutex::new(table),
            is_used: AtomicBool::new(is_used),
            saved_version: AtomicI64::new(saved_version),
            export_limit: AtomicUsize::new(EXPORT_LIMIT),
        }
    }

    pub(super) fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Says whether the store has ever had an LMQ.
    pub(crate) fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Relaxed)
    }

    /// Returns an LMQ for reading.
    pub(crate) fn view(&self, name: &str) -> Option<LmqView> {
        let table = self.table();
        let &Row { head, min, max, is_cleared, .. } = table.get(name)?;
        let cleared = if is_cleared { min } else { 0 };
        Some(LmqView { files: Arc::clone(&self.files.files()), head, min, max, cleared })
    }

    /// Assigns a message's offsets and appends their property; false if that would exceed the quota. The caller holds the
    /// put lock.
    pub(crate) fn assign(&self, listing: &mut Listing, limit: usize, log_end: i64) -> bool {
        listing.properties.push_str("INNER_MULTI_QUEUE_OFFSET\u{1}");
        let is_assigned = self.table().assign(&listing.names, limit, log_end, &mut listing.properties);
        listing.properties.push('\u{2}');
        is_assigned
    }

    /// Takes back [`LmqIndex::assign`], under the same put lock.
    pub(crate) fn unassign(&self, listing: &Listing) {
        self.table().unassign(&listing.names);
    }

    /// Frees the offsets of records that were cut from the log before their dispatch.
    pub(crate) fn forget_puts(&self) {
        self.table().forget_puts();
    }

    /// Dispatches a record that has offsets in LMQs or deletes some; `names` and `offsets` are its two properties. A record
    /// of a deleted topic stays in other LMQs than the topic's own lite topics.
    pub(crate) fn dispatch(
        &self,
        checkpoint: &Checkpoint,
        (record, unit): (&MessageRecord<'_>, QueueEntry),
        (names, offsets): (&[u8], &[u8]),
        is_topic_deleted: bool,
        mut arrivals: Option<&mut Vec<Arrival>>,
    ) -> Result<(), Error> {
        let at = unit.physical_offset.0;
        let mut table = self.table();
        if at < table.loaded_until {
            return Ok(());
        }
        if record.topic == DELETIONS_TOPIC {
            table.delete(LmqDeletion::decode(record), at);
            return Ok(());
        }
        for (name, offset) in pairs(record.topic, names, offsets) {
            if is_topic_deleted && is_lite(name) {
                continue;
            }
            if !self.is_used() {
                checkpoint.set_lmq(Some(LmqMark { version: 0, replay_from: at }));
                self.is_used.store(true, Ordering::Relaxed);
            }
            let added = table.add(&self.files, (name, offset), unit, record.store_timestamp)?;
            if let (Some(topic), Some(arrivals)) = (added, &mut arrivals) {
                arrivals.push(Arrival {
                    topic,
                    queue_id: 0,
                    max_offset: QueueOffset(offset + 1),
                    physical_offset: unit.physical_offset,
                    tags_code: unit.tags_code,
                    store_timestamp: record.store_timestamp,
                });
            }
        }
        Ok(())
    }

    /// Removes the lite topics of a parent that was deleted when the log ended at `end`.
    pub(crate) fn delete_parent(&self, parent: &str, end: i64) {
        let mut table = self.table();
        if !table.lite_topics(parent).is_empty() {
            table.retain(&mut |row| row.last_physical >= end || parent_of(&row.name) != Some(parent));
        }
    }

    /// Hides the messages before `end` in the lite topics of a parent.
    pub(crate) fn empty_parent(&self, parent: &str, end: i64) {
        self.hide_before(&lite_prefix(parent), end, true);
    }

    /// Removes the LMQs for which `goes` is true, and empties the others.
    pub(crate) fn clear(&self, end: i64, goes: &dyn Fn(&str) -> bool) {
        let mut table = self.table();
        table.retain(&mut |row| {
            (row.min, row.is_cleared) = (row.max, true);
            !row.is_being_deleted() && !goes(&row.name)
        });
        table.floor = end;
        table.version += 1;
    }

    /// Lets every LMQ begin at `floor`, and deletes the files that hold only entries before `log_min`.
    pub(crate) fn log_begins_at(&self, log_min: i64, floor: i64) -> Result<(), Error> {
        if !self.is_used() {
            return Ok(());
        }
        if self.table().floor != floor {
            self.hide_before("", floor, floor > log_min);
            let mut table = self.table();
            table.floor = floor;
            table.version += 1;
        }
        let _saving = self.saved.lock().unwrap_or_else(PoisonError::into_inner);
        while entries::is_first_file_expired(&self.files.files(), log_min) && self.files.remove_first()? {}
        Ok(())
    }

    /// See [`MappedQueue::unmap_retired`].
    pub(crate) fn unmap_retired(&self) {
        self.files.unmap_retired();
    }

    /// Locks the table for one LMQ at a time, because old entries may have to be read from the disk.
    fn hide_before(&self, prefix: &str, floor: i64, is_cleared: bool) {
        let names: Vec<_> = self.table().names(prefix, None).cloned().collect();
        for name in names {
            self.table().update(&name, |row| {
                let first = entries::first_from(&self.files.files(), row.head, row.max, floor);
                let moves = first > row.min;
                if moves {
                    (row.min, row.is_cleared) = (first, is_cleared);
                }
                moves
            });
        }
    }

    /// Deletes every LMQ of a log that is gone. The caller stops dispatch, and flushes the checkpoint.
    pub(crate) fn delete_all(&self, checkpoint: &Checkpoint) -> Result<(), Error> {
        if !self.is_used() {
            self.forget_puts();
            return Ok(());
        }
        let mut saved = self.saved.lock().unwrap_or_else(PoisonError::into_inner);
        let mut table = self.table();
        let version = table.version + 1;
        *table = Table::default();
        table.version = version;
        *saved = 0;
        self.saved_version.store(version, Ordering::Relaxed);
        let path = self.dir.join(TABLE_FILE);
        self.disk.remove(&path).map_err(Error::io("delete", &path))?;
        self.disk.sync_dir(&self.dir)?;
        self.files.remove_from(0)?;
        checkpoint.set_lmq(None);
        self.is_used.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Copies the table. The caller stops dispatch, which has reached `dispatched`.
    pub(super) fn image(&self, dispatched: i64) -> Image {
        let table = self.table();
        let log_end = dispatched.max(table.loaded_until);
        let is_saved = table.version == self.saved_version.load(Ordering::Relaxed);
        let bytes = (!is_saved).then(|| table.encode(log_end));
        Image { version: table.version, log_end, entries_end: table.tail.end, bytes }
    }

    /// Writes the entries and the table, unless a later image was written meanwhile, and notes it in the checkpoint. The log
    /// must be on the disk up to the image's end.
    pub(super) fn save(&self, image: Image, checkpoint: &Checkpoint) -> Result<(), Error> {
        let mut saved = self.saved.lock().unwrap_or_else(PoisonError::into_inner);
        if image.version < self.saved_version.load(Ordering::Relaxed) || !self.is_used() {
            return Ok(());
        }
        if let Some(mut bytes) = image.bytes {
            entries::flush(&self.files, &*self.disk, *saved, image.entries_end)?;
            let crc = crc32fast::hash(&bytes);
            bytes.extend_from_slice(&crc.to_be_bytes());
            replace(&*self.disk, &self.dir.join(TABLE_FILE), &bytes, None)?;
            // The directory itself may be new.
            self.dir.parent().map_or(Ok(()), |root| self.disk.sync_dir(root))?;
            *saved = image.entries_end;
            self.saved_version.store(image.version, Ordering::Relaxed);
        }
        checkpoint.set_lmq(Some(LmqMark { version: image.version, replay_from: image.log_end }));
        Ok(())
    }
}
