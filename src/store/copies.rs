//! Appends the records of a snapshot again, for a restore that has the store to itself.
//!
//! Tests restore one snapshot many times, so a [`CopyPlan`] examines its records once. Most are then copied byte for byte,
//! with two new offsets, and dispatched without being read again. The others are put as messages.

use std::sync::Arc;
use std::sync::atomic::{Ordering, compiler_fence};

use bytes::Bytes;

use super::commit_log::Tail;
use super::consume_queue::ConsumeQueue;
use super::deferred::DEFERRED_MAX;
use super::dispatch::{Digest, KnownRecord};
use super::lmq::{Listing, is_lmq};
use super::{MessageStore, NewMessage, PutError};
use crate::wire::message::{MAGIC_V1, MessageRecord, store_timestamp_position, sys_flag};

const QUEUE_OFFSET_AT: usize = 20;
const PHYSICAL_OFFSET_AT: usize = 28;
const SYS_FLAG_AT: usize = 36;
/// In place of a queue's number: the record is put as a message.
const NOT_VERBATIM: u32 = u32::MAX;
/// After each this many bytes the flush thread is woken, so that the disk works during the copy and not only after it.
const FLUSH_AHEAD_BYTES: i64 = 8 << 20;

/// What a restore must know about a list of records.
#[derive(Clone, Debug, Default)]
pub(crate) struct CopyPlan {
    queues: Vec<CopiedQueue>,
    /// For each record: the number of its queue, or [`NOT_VERBATIM`].
    numbers: Vec<u32>,
    /// For each record: what dispatch needs, unless it must read the copy.
    digests: Vec<Option<Digest>>,
    /// Positions of the records that stand for all in a check: the first of each queue, and the largest ones.
    samples: Vec<usize>,
}

/// A queue that has records in a [`CopyPlan`].
#[derive(Clone, Debug)]
pub(crate) struct CopiedQueue {
    pub(crate) topic: Box<str>,
    pub(crate) queue_id: i32,
    /// The queue offsets of its records, ascending.
    pub(crate) offsets: Vec<i64>,
}

impl CopyPlan {
    /// Examines records, which come with their ascending positions in the list.
    pub(crate) fn of<'a>(records: impl Iterator<Item = (usize, MessageRecord<'a>)>) -> Self {
        let (mut plan, mut numbers) = (Self::default(), foldhash::HashMap::default());
        let (mut largest_body, mut largest_record) = (None, None);
        for (position, record) in records {
            let MessageRecord { topic, queue_id, .. } = record;
            let number = *numbers.entry((topic, queue_id)).or_insert_with(|| {
                plan.samples.push(position);
                plan.queues.push(CopiedQueue { topic: topic.into(), queue_id, offsets: Vec::new() });
                plan.queues.len() - 1
            });
            plan.queues[number].offsets.push(record.queue_offset);
            plan.numbers.resize(position, NOT_VERBATIM);
            plan.numbers.push(if is_verbatim(&record) { number as u32 } else { NOT_VERBATIM });
            plan.digests.resize(position, None);
            plan.digests.push(Digest::of(&record));
            largest_body = largest_body.max(Some((record.body.len(), position)));
            largest_record = largest_record.max(Some((record.total_size as usize, position)));
        }
        plan.samples.extend(largest_body.into_iter().chain(largest_record).map(|(_, position)| position));
        plan
    }

    pub(crate) fn queues(&self) -> &[CopiedQueue] {
        &self.queues
    }

    fn verbatim_queue(&self, position: usize) -> Option<usize> {
        self.numbers.get(position).filter(|number| **number != NOT_VERBATIM).map(|number| *number as usize)
    }
}

/// Says whether a put of the record's copy would change nothing but its two offsets, and need no other work.
fn is_verbatim(record: &MessageRecord<'_>) -> bool {
    // A zero byte can make a record look torn.
    let has_zero = |text: &[u8]| memchr::memchr(0, text).is_some();
    record.magic == MAGIC_V1
        && record.prepared_transaction_offset == 0
        && sys_flag::is_queued(record.sys_flag)
        && !is_lmq(record.topic)
        && !has_zero(record.topic.as_bytes())
        && !has_zero(record.properties)
        && record.properties_str().is_ok()
        && !with_copy(record, Listing::is_mentioned)
}

/// Calls `with` with a copy of a record, for the same queue.
fn with_copy<T>(record: &MessageRecord<'_>, with: impl FnOnce(&NewMessage<'_>) -> T) -> T {
    let properties = [record.properties_str().unwrap_or_default()];
    with(&NewMessage::copy_of(record, record.topic, record.queue_id, &properties))
}

/// The progress of [`MessageStore::put_copies`].
struct Copying<'a> {
    records: &'a [Bytes],
    plan: &'a CopyPlan,
    /// The handles of the plan's queues, from their first use on.
    queues: Vec<Option<Arc<ConsumeQueue>>>,
    copied: usize,
}

impl MessageStore {
    /// Fails as a put would because of the size or the fields of one of the plan's records.
    pub(crate) fn check_copies(&self, records: &[Bytes], plan: &CopyPlan) -> Result<(), PutError> {
        let mut samples = plan.samples.iter().filter_map(|at| MessageRecord::decode(&records[*at]).ok());
        samples.try_for_each(|record| with_copy(&record, |copy| self.check_message(copy)))
    }

    /// Appends a copy of each of the plan's records to its queue, with its store time and checksum. The caller holds
    /// [`MessageStore::exclusive_puts`]. An error comes with the number of copies before it.
    pub(crate) fn put_copies(&self, records: &[Bytes], plan: &CopyPlan) -> Result<(), (usize, PutError)> {
        self.check_copies(records, plan).map_err(|error| (0, error))?;
        let mut copying = Copying { records, plan, queues: vec![None; plan.queues.len()], copied: 0 };
        let mut flush_asked_at = self.log.written();
        while copying.copied < records.len() {
            if !self.is_temporary() && self.log.written() - flush_asked_at >= FLUSH_AHEAD_BYTES {
                flush_asked_at = self.log.written();
                self.threads.wake_flush();
            }
            let appended = self.append_batch(&mut copying);
            self.announce_deferred();
            appended.map_err(|error| (copying.copied, error))?;
        }
        Ok(())
    }

    /// Appends as many records as one dispatch takes.
    fn append_batch(&self, copying: &mut Copying<'_>) -> Result<(), PutError> {
        let end = copying.records.len().min(copying.copied + DEFERRED_MAX);
        while copying.copied < end {
            // Only a put asks the Raft group.
            if let Some(number) =
                copying.plan.verbatim_queue(copying.copied).filter(|_| self.quorum.is_none())
            {
                self.append_verbatim(copying, number, end).inspect_err(|error| self.note_failure(error))?;
                continue;
            }
            if let Ok(record) = MessageRecord::decode(&copying.records[copying.copied]) {
                with_copy(&record, |copy| self.put_copy(copy, record.store_timestamp, record.body_crc))?;
            }
            copying.copied += 1;
        }
        Ok(())
    }

    /// Appends and dispatches the next record, which is for the queue `number`, and those after it up to position `end`. Stops at one
    /// that must be put as a message, or whose queue has no handle yet.
    fn append_verbatim(&self, copying: &mut Copying<'_>, number: usize, end: usize) -> Result<(), PutError> {
        let Copying { records, plan, queues, copied } = copying;
        let mut known = Vec::with_capacity(end - *copied);
        let mut tail = self.log.lock()?;
        self.check_writeable()?;
        if queues[number].as_ref().is_none_or(|queue| queue.is_dead()) {
            let CopiedQueue { topic, queue_id, .. } = &plan.queues[number];
            queues[number] = Some(self.queue_for_put(topic, *queue_id)?);
        }
        // An atomic update in this loop, such as cloning a handle, would wait until the last copy has reached the cache.
        while *copied < end
            && let Some(queue) = plan.verbatim_queue(*copied).and_then(|number| queues[number].as_ref())
            && !queue.is_dead()
        {
            queue.prefetch_end();
            let digest = plan.digests[*copied].as_ref();
            known.extend(self.write_verbatim(&mut tail, queue, &records[*copied], digest)?);
            *copied += 1;
        }
        drop(tail);
        self.dispatch_known(&known);
        Ok(())
    }

    /// Appends a copy of a record, and describes it for dispatch if it has a digest.
    #[inline]
    fn write_verbatim<'a>(
        &self,
        tail: &mut Tail,
        queue: &'a Arc<ConsumeQueue>,
        record: &[u8],
        digest: Option<&'a Digest>,
    ) -> Result<Option<KnownRecord<'a>>, PutError> {
        fn field<const BYTES: usize>(record: &[u8], at: usize) -> [u8; BYTES] {
            *record[at..].first_chunk().expect("the plan has decoded the record")
        }
        let length = field(record, 0);
        let total = i32::from_be_bytes(length) as usize;
        let (physical, out) = tail.reserve(&self.log, total)?;
        let queue_offset = queue.next.load(Ordering::Relaxed);
        out[length.len()..].copy_from_slice(&record[length.len()..total]);
        out[QUEUE_OFFSET_AT..][..8].copy_from_slice(&queue_offset.to_be_bytes());
        out[PHYSICAL_OFFSET_AT..][..8].copy_from_slice(&physical.to_be_bytes());
        // The length comes last, so that a kill leaves the whole record or none.
        compiler_fence(Ordering::Release);
        out[..length.len()].copy_from_slice(&length);
        queue.next.store(queue_offset + 1, Ordering::Relaxed);
        let stored_at = store_timestamp_position(i32::from_be_bytes(field(record, SYS_FLAG_AT)));
        let store_timestamp = i64::from_be_bytes(field(record, stored_at));
        tail.commit(&self.log, total, 1, store_timestamp);
        Ok(digest.map(|digest| KnownRecord {
            digest,
            queue,
            queue_offset,
            physical_offset: physical,
            size: total as i32,
            store_timestamp,
        }))
    }
}
