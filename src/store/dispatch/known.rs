//! Dispatch of records that were examined before, which a restore copies many times.

use std::sync::Arc;

use super::{Dispatcher, SCHEDULE_TOPIC, Targets, Wanted, entry_tags_code, index_hashes, put_in_index};
use crate::store::consume_queue::{Appended, ConsumeQueue};
use crate::store::lmq::DELETIONS_TOPIC;
use crate::store::{Error, MessageStore, PhysicalOffset, QueueEntry};
use crate::wire::message::{MessageRecord, sys_flag};

/// Most keys in a [`Digest`], the unique one included.
const KEYS_MAX: usize = 3;

/// What dispatch derives from a record's topic and properties. It is the same for every copy.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Digest {
    tags_code: i64,
    hashes: [i32; KEYS_MAX],
    keys: u8,
}

impl Digest {
    /// Returns `None` if dispatch must read the record itself.
    pub(crate) fn of(record: &MessageRecord<'_>) -> Option<Self> {
        let wanted = Wanted::of(record);
        let is_plain = sys_flag::is_queued(record.sys_flag)
            && wanted.lmq_offsets.is_empty()
            && ![SCHEDULE_TOPIC, DELETIONS_TOPIC].contains(&record.topic);
        let (all, mut hashes) = (index_hashes(record.topic, &wanted), [0; KEYS_MAX]);
        hashes.get_mut(..all.len()).filter(|_| is_plain)?.copy_from_slice(&all);
        Some(Self { tags_code: entry_tags_code(record, &wanted, &[]), hashes, keys: all.len() as u8 })
    }
}

/// A record in the log, with all that dispatch would read from it.
pub(crate) struct KnownRecord<'a> {
    pub(crate) digest: &'a Digest,
    pub(crate) queue: &'a Arc<ConsumeQueue>,
    pub(crate) queue_offset: i64,
    pub(crate) physical_offset: i64,
    pub(crate) size: i32,
    pub(crate) store_timestamp: i64,
}

impl Dispatcher {
    /// Does what [`Dispatcher::step`] does if the next record is among `known`, and its entry simply follows the last one in its
    /// queue. Otherwise changes nothing and returns false. Drops the earlier records from `known`.
    #[inline(never)]
    pub(super) fn step_known(
        &mut self,
        targets: &Targets<'_>,
        known: &mut &[KnownRecord<'_>],
    ) -> Result<bool, Error> {
        while known.first().is_some_and(|record| record.physical_offset < self.at) {
            known.split_off_first();
        }
        let (Some(record), Some(queues), None) = (known.first(), targets.queues, targets.deleted) else {
            return Ok(false);
        };
        let KnownRecord { digest, queue, queue_offset, physical_offset, size, store_timestamp } = *record;
        let entry =
            QueueEntry { physical_offset: PhysicalOffset(self.at), size, tags_code: digest.tags_code };
        if physical_offset != self.at || queue.is_dead() || queue_offset != queue.max() {
            return Ok(false);
        }
        self.check_time_order(targets, store_timestamp);
        if queues.append(queue, queue_offset, entry)? != Appended::Yes {
            return Ok(false);
        }
        self.note_appended(targets, queue, (queue_offset, entry), store_timestamp);
        self.timestamp = store_timestamp;
        if let Some(index) = targets.index {
            put_in_index(targets, index, &digest.hashes[..digest.keys.into()], self.at, store_timestamp)?;
        }
        self.at += i64::from(size);
        Ok(true)
    }
}

impl MessageStore {
    /// Dispatches the confirmed log without reading these records, which are in its order.
    pub(crate) fn dispatch_known(&self, known: &[KnownRecord<'_>]) {
        self.dispatch_before(&mut self.hold_dispatch(), i64::MAX, &mut |_| None, known);
    }
}
