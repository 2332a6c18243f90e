//! Opens the LMQs of a store: loads the saved table, and applies the records of the commit log that came after it.
//!
//! The same steps follow a clean stop, a kill and a power failure, because the table is replaced in one step, after the
//! entries and the log that it refers to are on the disk. If the files are missing or damaged, or the log was cut before
//! the table's end, the whole log is read.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use super::apache;
use super::entries;
use super::index::{ENTRIES_DIR, LmqIndex, TABLE_FILE, dir};
use super::table::{Header, Row, Table};
use crate::store::checkpoint::{Checkpoint, Field, LmqMark};
use crate::store::consume_queue::QueueSpace;
use crate::store::deleted::{DeletedTopics, DeletionKind};
use crate::store::disk::FileSystem;
use crate::store::{Error, StoreOptions};

/// The version in the checkpoint while the LMQs of a store that Apache created are not saved yet.
const IMPORTING: i64 = -1;

/// LMQs that are being recovered.
pub(crate) struct Recovery {
    pub(crate) index: LmqIndex,
    /// From where on the log has to be dispatched to the LMQs.
    pub(crate) replay_from: i64,
    /// The directories that Apache left, if it has used the store since the last stop.
    apache_dirs: Option<HashSet<String>>,
    is_rebuilt: bool,
}

impl Recovery {
    /// Loads what is saved for the log in `log_min..log_end`. `dirs` are the LMQs in Apache's format, and `after_apache` says
    /// whether another broker has used the store.
    pub(crate) fn begin(
        disk: &Arc<dyn FileSystem>,
        options: &StoreOptions,
        checkpoint: &Checkpoint,
        (log_min, log_end): (i64, i64),
        (dirs, after_apache): (HashSet<String>, bool),
    ) -> Result<Self, Error> {
        let (dir, mark) = (dir(options), checkpoint.lmq());
        // Otherwise a missing directory does not mean that Apache has deleted the LMQ.
        let was_closed = checkpoint.get(Field::LmqClosed) != 0;
        let path = dir.join(TABLE_FILE);
        let bytes = match std::fs::read(&path) {
            Ok(bytes) => Some(bytes),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
            Err(error) => return Err(Error::io("read", &path)(error)),
        };
        let is_import =
            bytes.is_none() && !dirs.is_empty() && mark.is_none_or(|mark| mark.version == IMPORTING);
        let saved = bytes.as_deref().and_then(Table::decode);
        // The header of a usable table, and from where on the log has more.
        let usable = match (&saved, mark) {
            _ if is_import => None,
            (None, None) if bytes.is_none() => Some((Header::default(), log_end)),
            (None, Some(LmqMark { version: 0, replay_from })) if bytes.is_none() => {
                Some((Header::default(), replay_from))
            }
            (Some((header, _)), Some(mark))
                if header.version >= mark.version && header.log_end <= log_end =>
            {
                let is_noted = header.version == mark.version;
                Some((*header, if is_noted { mark.replay_from.max(header.log_end) } else { header.log_end }))
            }
            _ => None,
        };
        let mut table = saved.map_or_default(|(_, table)| table);
        let (entries_dir, file_bytes) = (dir.join(ENTRIES_DIR), 2 * options.consume_queue_file_bytes);
        let mut loaded = None;
        if let Some((header, from)) = usable {
            match entries::load(&entries_dir, file_bytes, header.entries_end, disk) {
                Ok(files) => loaded = Some((files, LmqMark { version: header.version, replay_from: from })),
                Err(error @ Error::Io { .. }) => return Err(error),
                Err(error) => tracing::warn!(%error, "cannot load the entries of the LMQs"),
            }
        }
        let is_rebuilt = loaded.is_none();
        let ((files, tail), mut new_mark) = if let Some(loaded) = loaded {
            loaded
        } else {
            tracing::info!("building the index of the LMQs from the commit log");
            // The version in a damaged checkpoint must leave room to count up.
            let version = table.version.max(mark.map_or(0, |mark| mark.version.min(i64::MAX / 2))) + 1;
            let mark = LmqMark { version: if is_import { IMPORTING } else { version }, replay_from: log_min };
            discard(&**disk, &dir, checkpoint, mark)?;
            table = beginnings(&table, log_min, log_end);
            table.version = version + 1;
            (entries::load(&entries_dir, file_bytes, 0, disk)?, mark)
        };
        new_mark.replay_from = new_mark.replay_from.min(log_end);
        let is_used = is_rebuilt || mark.is_some();
        if is_used && (was_closed || checkpoint.lmq() != Some(new_mark)) {
            // Before new records take the place of those that were cut.
            checkpoint.set_lmq(Some(new_mark));
            checkpoint.flush(&**disk)?;
        }
        table.tail = tail;
        table.loaded_until = if mark.is_some() { new_mark.replay_from } else { 0 };
        Ok(Self {
            index: LmqIndex::new(dir, Arc::clone(disk), (files, table), new_mark.version, is_used),
            replay_from: new_mark.replay_from.max(log_min),
            apache_dirs: (is_used && (is_import || after_apache && was_closed && !is_rebuilt) && log_end > 0)
                .then_some(dirs),
            is_rebuilt,
        })
    }

    /// Applies what the log does not say, after it was dispatched. Also returns whether to save the LMQs at once.
    pub(crate) fn finish(self, space: &QueueSpace, deleted: &DeletedTopics, now_ms: i64) -> (LmqIndex, bool) {
        if let Some(dirs) = &self.apache_dirs {
            apache::import(&self.index, space, dirs, self.replay_from, now_ms);
        }
        if self.index.is_used() {
            let mut parents = HashSet::new();
            for row in self.index.table().rows() {
                if let Some(parent) = super::name::parent_of(&row.name).filter(|it| !parents.contains(*it)) {
                    parents.insert(parent.to_owned());
                }
            }
            for deletion in deleted.all().filter(|deletion| parents.contains(&deletion.topic)) {
                match deletion.kind {
                    DeletionKind::Topic => self.index.delete_parent(&deletion.topic, deletion.before),
                    DeletionKind::Messages => self.index.empty_parent(&deletion.topic, deletion.before),
                }
            }
        }
        (self.index, self.is_rebuilt || self.apache_dirs.is_some())
    }
}

/// Deletes the files, after noting a version that no table has, so that an interrupted start is repeated.
fn discard(disk: &dyn FileSystem, dir: &Path, checkpoint: &Checkpoint, mark: LmqMark) -> Result<(), Error> {
    checkpoint.set_lmq(Some(mark));
    checkpoint.flush(disk)?;
    disk.remove_dir(dir).map_err(Error::io("delete", dir))?;
    dir.parent().map_or(Ok(()), |root| disk.sync_dir(root))
}

/// Returns a table in which each LMQ of `former` ends where its messages in the log begin. The log cannot say that of
/// an LMQ without messages.
fn beginnings(former: &Table, log_min: i64, log_end: i64) -> Table {
    let mut table = Table::default();
    for row in former.rows().filter(|_| log_end > 0) {
        let first = if row.last_physical < log_min { row.max } else { row.min };
        if first > 0 {
            let mut empty = Row::empty(Arc::clone(&row.name), first);
            (empty.last_store_ms, empty.is_cleared) = (row.last_store_ms, row.is_cleared);
            table.insert(empty);
        }
    }
    table
}
