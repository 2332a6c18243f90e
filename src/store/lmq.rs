//! Light message queues (LMQs): further queues that list a message besides the queue of its topic. A lite topic is an
//! LMQ. Mirrors `LmqDispatch` and `MultiDispatchUtils`, but not their files.
//!
//! A put writes the names and offsets into the record ([`listing`]), so the commit log alone determines every LMQ.
//! Deletions are records too, and so reach slaves and Raft followers in the right order. Dispatch appends the entries
//! of all LMQs to one sequence of files ([`entries`]) and keeps one row per LMQ in memory ([`table`]). The keeper thread
//! saves the rows, and a start reads the log from there on ([`recovery`]). [`apache`] converts to and from Apache's
//! directories.
//!
//! Lock order: the store's locks, then `saved`, then the table.

mod apache;
mod entries;
mod index;
mod listing;
mod name;
mod offline;
mod recovery;
mod table;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;

pub(super) use apache::directories;
pub(super) use entries::LmqView;
pub(crate) use index::dir;
pub(super) use index::{LmqIndex, remove_files};
pub(super) use listing::Listing;
pub(crate) use listing::{Admit, admit_all, entries_of, for_copy, offset_in, offset_when_read_from};
pub(crate) use name::{DELETIONS_TOPIC, LmqDeletion, is_lite, is_lmq, is_valid, parent_of};
pub(crate) use offline::SavedLmqs;
pub(super) use recovery::Recovery;

use super::checkpoint::Field;
use super::{Error, MessageStore, NewMessage, PutError, QueueOffset};
use crate::wire::message::MessageRecord;

/// Most LMQs of one store, whatever the configuration says.
pub(crate) const LMQS_MAX: usize = 1_000_000;

/// The state of one LMQ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LmqInfo {
    /// The full name, with its prefix.
    pub(crate) name: Arc<str>,
    /// The first message that is still in the log.
    pub(crate) min_offset: i64,
    /// One past the last message.
    pub(crate) max_offset: i64,
    /// When the last message was stored, milliseconds.
    pub(crate) last_store_ms: i64,
}

impl MessageStore {
    /// Returns an LMQ that has had a message.
    pub(crate) fn lmq(&self, name: &str) -> Option<LmqInfo> {
        self.lmqs.table().get(name).map(info)
    }

    /// Returns the number of LMQs.
    pub(crate) fn lmq_count(&self) -> usize {
        self.lmqs.table().len()
    }

    /// Returns the number of LMQs whose names begin with `prefix`.
    pub(crate) fn lmq_count_with_prefix(&self, prefix: &str) -> usize {
        self.lmqs.table().names(prefix, None).count()
    }

    /// Returns the names that begin with `prefix`, sorted.
    pub(crate) fn lmq_names(&self, prefix: &str) -> Vec<Arc<str>> {
        self.lmqs.table().names(prefix, None).cloned().collect()
    }

    /// Returns at most `max` LMQs whose names begin with `prefix` and sort after `after`.
    pub(crate) fn lmq_page(&self, prefix: &str, after: Option<&str>, max: usize) -> Vec<LmqInfo> {
        let table = self.lmqs.table();
        table.names(prefix, after).take(max).filter_map(|name| table.get(name)).map(info).collect()
    }

    /// Says whether the next message of an LMQ would get this offset. Reliable only under
    /// [`MessageStore::exclusive_puts`].
    pub(crate) fn lmq_ends_at(&self, name: &str, max_offset: i64) -> bool {
        self.lmqs.table().get(name).is_some_and(|row| row.next == max_offset)
    }

    /// Says whether a topic has lite topics, including those whose first message is not dispatched yet.
    pub(crate) fn has_lite_topics(&self, parent: &str) -> bool {
        !self.lmqs.table().lite_topics(parent).is_empty()
    }

    /// Deletes LMQs by a record in the log, and returns its offset in [`DELETIONS_TOPIC`]. The caller holds
    /// [`MessageStore::exclusive_puts`].
    pub(crate) fn delete_lmqs(&self, deletion: LmqDeletion<'_>) -> Result<QueueOffset, PutError> {
        let (flag, body) = deletion.encode();
        let plain = NewMessage::plain(DELETIONS_TOPIC, 0, self.options.load().store_host, body.as_bytes());
        let born_timestamp = self.clock.now_ms();
        let receipt = self.put(&NewMessage { flag, born_timestamp, wait_store: false, ..plain })?;
        self.lmqs.table().hide(deletion, receipt.physical_offset.0);
        Ok(receipt.queue_offset)
    }

    /// Returns a record such that a copy of it is listed only in the LMQs that still list the original.
    pub(crate) fn without_deleted_lmqs(&self, bytes: Bytes) -> Bytes {
        let rewritten = MessageRecord::decode(&bytes).ok().and_then(|record| {
            let lists = |name: &str, offset| {
                let entry = self.queue_entries(name, 0, QueueOffset(offset), 1).pop();
                entry.is_some_and(|entry| entry.physical_offset.0 == record.physical_offset)
            };
            let properties = for_copy(&record, &lists)?;
            let pieces = [properties.as_str()];
            let new = record.rewritten(record.topic, &pieces);
            let mut encoded = vec![0; new.encoded_len().ok()?];
            new.encode(encoded.len(), &mut encoded);
            Some(Bytes::from(encoded))
        });
        rewritten.unwrap_or(bytes)
    }

    /// Sets how many changed LMQs a stop writes in Apache's format.
    pub(crate) fn set_lmq_export_limit(&self, limit: usize) {
        self.lmqs.export_limit.store(limit, Ordering::Relaxed);
    }

    /// Returns once the LMQs are on the disk as far as the log is dispatched. The caller flushes the checkpoint.
    pub(super) fn save_lmqs(&self) -> Result<(), Error> {
        if !self.lmqs.is_used() {
            return Ok(());
        }
        let dispatcher = self.hold_dispatch();
        let mut image = self.lmqs.image(dispatcher.at);
        drop(dispatcher);
        if image.bytes.is_some() {
            // No saved entry may point past the end of the log that a power failure leaves.
            self.flush_all()?;
        } else {
            image.log_end = image.log_end.min(self.flushed.get());
        }
        self.lmqs.save(image, &self.checkpoint)
    }

    /// Writes the LMQs for Apache and saves them, after the last put. The next start replays what could not be saved.
    pub(super) fn close_lmqs(&self) -> Result<(), Error> {
        if !self.lmqs.is_used() {
            return Ok(());
        }
        if let Err(error) = apache::export(&self.lmqs, &self.options.load(), self.log.min()) {
            tracing::warn!(%error, "cannot write the LMQs in Apache's format, so an Apache broker would not find them");
        }
        match self.save_lmqs() {
            Err(error) if !error.is_failed_flush() => {
                tracing::warn!(%error, "cannot save the LMQs; the next start will read them from the commit log");
                Ok(())
            }
            saved => saved.map(|()| self.checkpoint.set(Field::LmqClosed, 1)),
        }
    }
}

/// Says whether a message may name an LMQ or a lite topic.
pub(crate) fn names_lmqs(message: &NewMessage<'_>) -> bool {
    Listing::is_mentioned(message)
}

fn info(row: &table::Row) -> LmqInfo {
    LmqInfo {
        name: Arc::clone(&row.name),
        min_offset: row.min,
        max_offset: row.max,
        last_store_ms: row.last_store_ms,
    }
}
