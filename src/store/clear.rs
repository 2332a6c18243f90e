//! Clears a store, or one topic: queues are empty at once, while clients go on reading and writing.
//!
//! The commit log stays as it is, for slaves follow it; `topics.deleted` says that what it holds by now is deleted. Only
//! `cleared_log` frees it early. The files of queues are moved away, because deleting thousands of them can take seconds.
//! Apache has no counterpart.

use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{MutexGuard, PoisonError};

use super::deleted::{self, DeletedTopics};
use super::disk::{make_dirs, replace};
use super::{DeletionKind, Error, FileSystem, MessageStore, PhysicalOffset, StoreOptions};
use crate::wire::message::MessageRecord;

/// Name of the directory beside that of the queues in which the files of former queues wait to be deleted.
const AWAY: &str = "consumequeue.deleted";
/// Name of the directory in [`AWAY`] for all queues of a stopped slave.
const ALL_QUEUES: &str = "all";

/// Files of queues that are no more.
#[derive(Debug)]
#[must_use = "the files use disk space until they are deleted"]
pub struct Leftovers {
    own: PathBuf,
    of_slave: Option<PathBuf>,
}

impl Leftovers {
    /// Deletes them. Blocks, for seconds if there were thousands of queues.
    pub fn delete(self) {
        for path in [self.own].into_iter().chain(self.of_slave) {
            if let Err(error) = std::fs::remove_dir_all(&path)
                && error.kind() != std::io::ErrorKind::NotFound
            {
                tracing::warn!(%error, path = %path.display(), "cannot delete the files of old queues");
            }
        }
    }

    /// Says whether the slave in this process was cleared, too. Otherwise it needs [`clear_like`].
    pub(crate) fn includes_slave(&self) -> bool {
        self.of_slave.is_some()
    }
}

/// Clears the stopped store of a slave like that of its `master`: with the next start it builds its queues again from its
/// log, of which the master's deletions hide the same part. Blocks for the disk.
pub fn clear_like(slave: &StoreOptions, master: &StoreOptions) -> Result<(), Error> {
    clear_like_on(&*super::temporary::disk_for(slave), slave, master)
}

/// Copies the deletions last. If it is interrupted, the slave has still missed them, and its next start repeats this.
pub(super) fn clear_like_on(
    disk: &dyn FileSystem,
    slave: &StoreOptions,
    master: &StoreOptions,
) -> Result<(), Error> {
    let (from, queues) = (deleted::path(master), &slave.consume_queue_dir);
    let deletions = std::fs::read(&from).map_err(Error::io("read", &from))?;
    super::lmq::remove_files(disk, slave)?;
    let leftovers = queues.with_file_name(AWAY);
    let away = leftovers.join(ALL_QUEUES);
    if queues.exists() {
        disk.remove_dir(&away).map_err(Error::io("remove", &away))?;
        make_dirs(&leftovers).map_err(Error::io("create", &leftovers))?;
        // In one step, because a start would take half-deleted queues for damaged ones.
        disk.rename(queues, &away).map_err(Error::io("move away", queues))?;
    }
    [queues.parent(), Some(&slave.root)].into_iter().flatten().try_for_each(|dir| disk.sync_dir(dir))?;
    replace(disk, &deleted::path(slave), &deletions, None)?;
    disk.remove_dir(&away).map_err(Error::io("remove", &away))
}

impl MessageStore {
    /// Hides every message that was put so far. Queues of topics for which `goes` is true begin again at offset 0; the others
    /// go on with the next offset, so that readers need not notice. Blocks for the disk once.
    pub fn clear(&self, goes: &dyn Fn(&str) -> bool) -> Result<Leftovers, Error> {
        self.clear_by_name(&|name| goes(super::lmq::parent_of(name).unwrap_or(name)))
    }

    /// As [`MessageStore::clear`], but `goes` gets the name of each lite topic instead of its parent's.
    pub(crate) fn clear_by_name(&self, goes: &dyn Fn(&str) -> bool) -> Result<Leftovers, Error> {
        let away = self.options.load().consume_queue_dir.with_file_name(AWAY);
        let away = away.join(self.clock.elapsed_ns().to_string());
        let mut dispatcher = self.hold_dispatch();
        // It fails only after a put has panicked, and then no more follow.
        let tail = self.log.lock().ok();
        self.dispatch_held(&mut dispatcher);
        let end = self.log.written();
        // Under SYNC_FLUSH some messages may not be flushed yet, and so not dispatched.
        dispatcher.deleted_until = end;
        self.cleared.store(end, Ordering::Relaxed);
        self.deleted().clear(end);
        let cleared = self.queues.clear(&away, goes);
        self.lmqs.clear(end, goes);
        let of_slave = self.clear_slave(end, goes).map(|leftovers| leftovers.own);
        drop(tail);
        drop(dispatcher);
        let written = self.deleted().write(&*self.disk);
        // Only their table says which LMQs go on with their offsets.
        cleared.and(written).and_then(|()| self.save_lmqs()).map(|()| Leftovers { own: away, of_slave })
    }

    /// Hides every message of one topic that could be read so far. Its queues go on with the next offset, so that readers need
    /// not notice. Blocks for the disk once. In a Raft group it happens when a majority knows of it.
    pub fn empty_topic(&self, topic: &str) -> Result<(), Error> {
        if self.quorum.is_some() {
            return self.ask_for_deletion(topic, DeletionKind::Messages);
        }
        let mut dispatcher = self.hold_dispatch();
        self.dispatch_held(&mut dispatcher);
        self.deleted().empty(&*self.disk, topic, self.log.min(), dispatcher.at)?;
        self.lmqs.empty_parent(topic, dispatcher.at);
        self.queues.empty_topic(topic)
    }

    /// Hides a topic's dispatched messages from before this byte. The caller holds the dispatcher's lock.
    pub(super) fn hide_emptied(&self, topic: &str, before: i64) -> Result<(), Error> {
        self.lmqs.empty_parent(topic, before);
        self.queues.begin_behind(topic, before)
    }

    /// Says whether this topic was deleted, emptied or cleared, and no later message has left the log.
    pub(crate) fn has_deletion(&self, topic: &str) -> bool {
        self.deleted().end_of(topic) >= self.log.min().max(1)
    }

    /// Says whether a topic's message at this offset is from before the topic was deleted, emptied or cleared.
    pub(crate) fn is_removed(&self, topic: &str, PhysicalOffset(at): PhysicalOffset) -> bool {
        at < self.deleted().end_of(topic)
    }

    /// Returns the files of former queues that an earlier process did not get to delete.
    pub(crate) fn earlier_leftovers(&self) -> Vec<Leftovers> {
        let away = self.options.load().consume_queue_dir.with_file_name(AWAY);
        let names = super::disk::list_dirs(&away).unwrap_or_default();
        names.into_iter().map(|name| Leftovers { own: away.join(name), of_slave: None }).collect()
    }

    pub(super) fn deleted(&self) -> MutexGuard<'_, DeletedTopics> {
        self.deleted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Says whether what begins here in the log was hidden by [`MessageStore::clear`] or [`MessageStore::empty_topic`].
    pub fn is_cleared(&self, PhysicalOffset(at): PhysicalOffset) -> bool {
        let is_emptied = |bytes: &[u8]| {
            let Ok(record) = MessageRecord::decode(bytes) else { return false };
            let end = self.deleted().emptied().get(record.topic).copied();
            record.physical_offset == at && end.is_some_and(|end| at < end)
        };
        (0..self.cleared.load(Ordering::Relaxed)).contains(&at)
            || !self.is_uncommitted(at) && self.log.at(at, is_emptied).unwrap_or(false)
    }
}
