//! Reading: messages of a queue, single records, searches by key.
//!
//! Nothing is copied: a record is a slice of its mapped file and keeps it mapped. Mirrors `getMessage`,
//! `queryMessage` and `selectOneMessageByOffset` of `DefaultMessageStore`. Unlike on the
//! reference, a physical offset from a client is accepted only if the queue that the record names points back to it,
//! and a query returns no messages that merely share a hash.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use smallvec::SmallVec;

use super::any_queue::{AnyQueue, QueueRef};
use super::commit_log::{Found, begins_record, inspect};
use super::consume_queue::{UNIT_BYTES, is_blank};
use super::gaps::Gaps;
use super::index_file::TopicHash;
use super::lmq::is_lmq;
use super::mapped_file::MappedFile;
use super::mapped_queue::MappedQueue;
use super::{
    Error, GetMessageStatus, MessageStore, PhysicalOffset, QueryOutcome, QueueEntry, QueueOffset, QueueSlot,
    ReadLimits, ReadOutcome,
};
use crate::wire::message::{MessageRecord, property_name, sys_flag};

/// Records that clients ask for at a time by default.
const BATCH_USUAL: usize = 32;

/// Bytes of records that one read passes to a filter; the next read continues behind them. Limited, because a filter
/// may be slow and other requests wait for the thread.
const FILTERED_BYTES_MAX: usize = 1 << 20;

/// Decides by its whole record whether a message is wanted.
pub type RecordFilter<'a> = &'a dyn Fn(&[u8]) -> bool;

/// Gathers records as few pieces: neighbours in the log become one.
struct Gathered<'a> {
    files: &'a [Arc<MappedFile>],
    /// Offset and readable bytes of the file read last.
    view: Option<(i64, Bytes)>,
    /// Start and end of the piece that is growing, as positions in `view`.
    piece: Range<usize>,
    /// Finished pieces of `view`. They are sliced together, because each slice waits for all earlier reads of memory.
    pieces: SmallVec<[Range<usize>; BATCH_USUAL]>,
    records: Vec<Bytes>,
    count: usize,
    bytes: usize,
    /// Where the last record ends in the log.
    end: i64,
}

impl<'a> Gathered<'a> {
    fn new(files: &'a [Arc<MappedFile>], records_max: usize) -> Self {
        let records = Vec::with_capacity(records_max.min(BATCH_USUAL));
        Self { files, view: None, piece: 0..0, pieces: SmallVec::new(), records, count: 0, bytes: 0, end: 0 }
    }

    /// Prefetches the start of these records, as far as they are in one file, so that [`Gathered::add`] does not wait for each
    /// in turn. Unlike a read, this loads no page from the disk for a record that is not wanted.
    fn prefetch(&self, first_at: i64, entries: impl Iterator<Item = QueueEntry>) {
        let Some(file) = MappedQueue::find(self.files, first_at) else { return };
        let (bytes, offset) = (file.bytes(), file.offset());
        let first_byte = |entry: QueueEntry| {
            bytes.get(usize::try_from(entry.physical_offset.0.checked_sub(offset)?).ok()?)
        };
        entries.map_while(first_byte).for_each(crate::os::prefetch);
    }

    /// Adds the record of `entry` if it is there and wanted; `None` when it is not there.
    #[inline]
    fn add(&mut self, entry: &QueueEntry, filter: Option<RecordFilter<'_>>) -> Option<bool> {
        let at = entry.physical_offset.0;
        let size = usize::try_from(entry.size).ok()?;
        // Neighbours in a queue are in the same file nearly always.
        let known = |(offset, view): &(i64, Bytes)| at >= *offset && at - offset < view.len() as i64;
        if !self.view.as_ref().is_some_and(known) {
            let file = MappedQueue::find(self.files, at)?;
            self.finish_view();
            self.view = Some((file.offset(), file.view()));
        }
        let (offset, view) = self.view.as_ref()?;
        let start = (at - offset) as usize;
        let bytes = view.get(start..start.checked_add(size)?)?;
        if !begins_record(bytes, size) {
            return None;
        }
        if filter.is_some_and(|filter| !filter(bytes)) {
            return Some(false);
        }
        if self.piece.end != start || self.piece.is_empty() {
            self.finish_piece();
            self.piece = start..start;
        }
        self.piece.end += size;
        self.count += 1;
        self.bytes += size;
        self.end = at + size as i64;
        Some(true)
    }

    #[inline]
    fn finish_piece(&mut self) {
        let piece = std::mem::take(&mut self.piece);
        if !piece.is_empty() {
            self.pieces.push(piece);
        }
    }

    /// Moves all pieces of the present view to `records`.
    fn finish_view(&mut self) {
        self.finish_piece();
        if let Some((_, view)) = &self.view {
            self.records.extend(self.pieces.drain(..).map(|piece| view.slice(piece)));
        }
    }
}

impl MessageStore {
    /// Reads messages of a queue from `offset` on. `filter` sees each entry's tag code; `record_filter` then sees the
    /// whole record. Never waits for messages; may wait for the disk when they are old.
    pub fn read(
        &self,
        topic: &str,
        queue_id: i32,
        offset: QueueOffset,
        limits: &ReadLimits,
        filter: &dyn Fn(i64) -> bool,
        record_filter: Option<RecordFilter<'_>>,
    ) -> ReadOutcome {
        let queue = match self.find_queue(topic, queue_id) {
            Ok(Some(queue)) => queue,
            Ok(None) => {
                self.reads.missed.fetch_add(1, Ordering::Relaxed);
                return nothing(GetMessageStatus::NoMatchedLogicQueue, 0, 0, 0);
            }
            Err(error) => {
                tracing::error!(%error, topic, queue_id, "cannot read a consume queue");
                return nothing(GetMessageStatus::OffsetFoundNull, offset.0, 0, 0);
            }
        };
        self.read_queue(queue.as_ref(), offset, limits, filter, record_filter)
    }

    /// Does the same where `slot` is always that of this topic and queue id.
    #[allow(clippy::too_many_arguments, reason = "those of `read` and the slot")]
    pub fn read_in(
        &self,
        slot: &QueueSlot,
        topic: &str,
        queue_id: i32,
        offset: QueueOffset,
        limits: &ReadLimits,
        filter: &dyn Fn(i64) -> bool,
        record_filter: Option<RecordFilter<'_>>,
    ) -> ReadOutcome {
        match slot.get() {
            Some(queue) => self.read_queue(QueueRef::Ordinary(queue), offset, limits, filter, record_filter),
            None => self.read(topic, queue_id, offset, limits, filter, record_filter),
        }
    }

    #[inline]
    fn read_queue(
        &self,
        queue: QueueRef<'_>,
        offset: QueueOffset,
        limits: &ReadLimits,
        filter: &dyn Fn(i64) -> bool,
        record_filter: Option<RecordFilter<'_>>,
    ) -> ReadOutcome {
        let (min, max) = (queue.min(), queue.max());
        let status_next = match offset.0 {
            _ if max == 0 => Some((GetMessageStatus::NoMessageInQueue, 0)),
            // A reader from before the store was cleared goes on at once; for a 4.x client the next line is a pause.
            at if (0..queue.cleared()).contains(&at) => Some((GetMessageStatus::MessageWasRemoving, min)),
            at if at < min => Some((GetMessageStatus::OffsetTooSmall, min)),
            at if at == max => Some((GetMessageStatus::OffsetOverflowOne, at)),
            at if at > max => Some((GetMessageStatus::OffsetOverflowBadly, max)),
            _ => None,
        };
        if let Some((status, next)) = status_next {
            self.reads.missed.fetch_add(1, Ordering::Relaxed);
            return nothing(status, next, min, max);
        }
        let began_ms = self.clock.tick_ms();
        let files = self.log.files().files();
        let mut gathered = Gathered::new(&files, limits.max_messages);
        let mut gather =
            |from, end| self.gather(queue, from, end, limits, filter, record_filter, &mut gathered);
        let (status, next) = match queue.gaps() {
            None => gather(offset.0, max),
            Some(gaps) => gather_between(&gaps, offset.0..max, limits.max_messages, &mut gather),
        };
        gathered.finish_view();
        let found = status == GetMessageStatus::Found;
        let counter = if found { &self.reads.found } else { &self.reads.missed };
        counter.fetch_add(1, Ordering::Relaxed);
        let took_ms = self.clock.tick_ms().saturating_sub(began_ms);
        if took_ms > 0 {
            self.reads.longest_ms.fetch_max(took_ms, Ordering::Relaxed);
        }
        if found {
            self.reads.messages.fetch_add(gathered.count as u64, Ordering::Relaxed);
        }
        let behind = if found { self.log.written() - gathered.end } else { 0 };
        ReadOutcome {
            status,
            next_begin_offset: QueueOffset(next),
            min_offset: QueueOffset(min),
            max_offset: QueueOffset(max),
            message_count: gathered.count,
            message_bytes: gathered.bytes,
            records: gathered.records,
            suggest_pulling_from_slave: behind > self.memory_for_messages(),
        }
    }

    #[allow(clippy::too_many_arguments)]
    #[inline]
    fn gather(
        &self,
        queue: QueueRef<'_>,
        from: i64,
        max: i64,
        limits: &ReadLimits,
        filter: &dyn Fn(i64) -> bool,
        record_filter: Option<RecordFilter<'_>>,
        gathered: &mut Gathered<'_>,
    ) -> (GetMessageStatus, i64) {
        let options = self.options.load();
        let scan = (options.max_filter_message_bytes / UNIT_BYTES).max(limits.max_messages);
        let scan_end = max.min(from.saturating_add(i64::try_from(scan).unwrap_or(i64::MAX)));
        let (log_min, log_max) = (self.log.min(), self.log.written());
        let memory = self.memory_for_messages();
        let mut status = GetMessageStatus::NoMatchedMessage;
        let mut next = from;
        let (mut filtered_bytes, mut is_first) = (0, gathered.count == 0);
        while next < scan_end && filtered_bytes <= FILTERED_BYTES_MAX {
            let units = match queue.units(self.queues.space(), next, (scan_end - next) as usize, true) {
                Ok(Some(units)) => units,
                Ok(None) => break,
                Err(error) => {
                    tracing::error!(%error, "cannot read a consume queue");
                    if gathered.count > 0 {
                        break;
                    }
                    if error.is_missing_file() {
                        let per_file = (self.queues.space().file_bytes / UNIT_BYTES as u64) as i64;
                        next = (next / per_file + 1) * per_file;
                    }
                    // A client continues at the returned offset. A file is skipped only if it is gone: one that cannot
                    // be read for lack of descriptors or memory may be readable in a moment.
                    return (GetMessageStatus::OffsetFoundNull, next);
                }
            };
            let mut entries = units.iter();
            while let Some(entry) = entries.next() {
                let at = entry.physical_offset.0;
                if at < log_min || is_blank(&entry) {
                    status = GetMessageStatus::MessageWasRemoving;
                } else if filter(entry.tags_code) {
                    let (bytes, count) = if log_max - at <= memory {
                        (options.max_transfer_bytes_in_memory, options.max_transfer_count_in_memory)
                    } else {
                        (options.max_transfer_bytes_in_disk, options.max_transfer_count_in_disk)
                    };
                    // A damaged entry can have a negative size.
                    let size = usize::try_from(entry.size).unwrap_or(0);
                    let is_full = gathered.count >= limits.max_messages.min(count)
                        || gathered.bytes + size > limits.max_bytes.min(bytes);
                    if gathered.count > 0 && is_full {
                        return (GetMessageStatus::Found, next);
                    }
                    if std::mem::take(&mut is_first) {
                        let fitting = limits.max_bytes.min(bytes) / size.max(1);
                        let batch = limits.max_messages.min(fitting).min(BATCH_USUAL);
                        gathered.prefetch(at, entries.clone().take(batch.saturating_sub(1)));
                    }
                    if gathered.add(&entry, record_filter).is_none() {
                        status = GetMessageStatus::MessageWasRemoving;
                    }
                    if record_filter.is_some() {
                        filtered_bytes += size;
                        if filtered_bytes > FILTERED_BYTES_MAX {
                            next += 1;
                            break;
                        }
                    }
                }
                next += 1;
            }
        }
        if gathered.count > 0 {
            status = GetMessageStatus::Found;
        }
        (status, next)
    }

    /// Returns how far from the log's end a message still counts as being in memory, bytes.
    fn memory_for_messages(&self) -> i64 {
        let ratio = self.options.load().access_message_in_memory_max_ratio.min(100);
        (self.memory_bytes / 100 * u64::from(ratio)) as i64
    }

    /// Returns the record at a physical offset, if a whole record is there and the queue that it names has an entry
    /// that points back to it. So it returns no record that was planted in a message's body, and none of a transaction
    /// kind that has no entry (5.x brokers write none).
    pub fn read_record(&self, offset: PhysicalOffset) -> Result<Option<Bytes>, Error> {
        #[cfg(test)]
        super::tests::reads::count_one();
        let found = self.find_record(offset.0)?;
        if found.is_some() || offset.0 < self.dispatched.at() {
            return Ok(found);
        }
        // Another thread may just have put it and not dispatched it yet.
        self.dispatch();
        self.find_record(offset.0)
    }

    fn find_record(&self, at: i64) -> Result<Option<Bytes>, Error> {
        if self.is_uncommitted(at) {
            return Ok(None);
        }
        let size = self.log.at(at, |bytes| -> Result<Option<usize>, Error> {
            let Ok(record) = MessageRecord::decode(bytes) else { return Ok(None) };
            if record.physical_offset != at || !sys_flag::is_queued(record.sys_flag) {
                return Ok(None);
            }
            let Some(queue) = self.queues.get(record.topic, record.queue_id)? else { return Ok(None) };
            if record.queue_offset < queue.min() {
                return Ok(None);
            }
            let entry = queue.unit(self.queues.space(), record.queue_offset)?;
            let same =
                entry.is_some_and(|entry| entry.physical_offset.0 == at && entry.size == record.total_size);
            Ok(same.then_some(record.total_size as usize))
        });
        Ok(size.transpose()?.flatten().and_then(|size| self.log.record(at, size)))
    }

    /// Returns the first message that begins in the log from `at` on and before `end`, whatever its topic, also if it is in
    /// no queue. What is damaged is passed over with the rest of its file.
    pub fn first_record(&self, at: PhysicalOffset, end: PhysicalOffset) -> Option<Bytes> {
        let mut at = at.0.max(self.log.min());
        while at < end.0 {
            let size = self.log.at(at, |bytes| match inspect(bytes, false) {
                Found::Record(record) if record.physical_offset == at => Some(record.total_size as usize),
                _ => None,
            });
            if let Some(size) = size.flatten() {
                return self.log.record(at, size);
            }
            at = self.log.next_file(at).max(self.log.min());
        }
        None
    }

    #[inline]
    fn find_queue(&self, topic: &str, queue_id: i32) -> Result<Option<AnyQueue>, Error> {
        if queue_id == 0
            && is_lmq(topic)
            && let Some(view) = self.lmqs.view(topic)
        {
            return Ok(Some(AnyQueue::Lmq(view)));
        }
        Ok(self.queues.get(topic, queue_id)?.map(AnyQueue::Ordinary))
    }

    /// Returns a queue; one that cannot be read is reported in the log and treated as absent.
    pub(super) fn queue(&self, topic: &str, queue_id: i32) -> Option<AnyQueue> {
        self.find_queue(topic, queue_id).unwrap_or_else(|error| {
            tracing::error!(%error, topic, queue_id, "cannot read a consume queue");
            None
        })
    }

    pub(super) fn entry(&self, queue: QueueRef<'_>, index: i64) -> Option<QueueEntry> {
        queue.unit(self.queues.space(), index).ok().flatten().filter(|entry| !is_blank(entry))
    }

    /// Says whether the queue ever had a message.
    pub fn has_queue(&self, topic: &str, queue_id: i32) -> bool {
        self.queue(topic, queue_id).is_some_and(|queue| queue.as_ref().max() > 0)
    }

    /// Returns one past the last message of a queue; 0 when there is no such queue.
    pub fn max_offset_in_queue(&self, topic: &str, queue_id: i32) -> QueueOffset {
        QueueOffset(self.queue(topic, queue_id).map_or(0, |queue| queue.as_ref().max()))
    }

    /// Returns the first message of a queue that is still there; 0 when there is no such queue.
    pub fn min_offset_in_queue(&self, topic: &str, queue_id: i32) -> QueueOffset {
        QueueOffset(self.queue(topic, queue_id).map_or(0, |queue| queue.as_ref().min()))
    }

    /// Returns when a message was stored, milliseconds.
    pub fn store_timestamp_at(&self, topic: &str, queue_id: i32, offset: QueueOffset) -> Option<i64> {
        let queue = self.queue(topic, queue_id)?;
        let queue = queue.as_ref();
        let entry = self.entry(queue, offset.0)?;
        self.log.store_timestamp(entry.physical_offset.0)
    }

    /// Returns a message's born time minus its store time. Reads only the head of its record.
    pub(crate) fn born_ahead_ms(&self, entry: &QueueEntry) -> Option<i64> {
        self.log.timestamps(entry.physical_offset.0).map(|(born, stored)| born.saturating_sub(stored))
    }

    /// Returns when the first message of a queue that is still there was stored, milliseconds.
    pub fn earliest_message_time(&self, topic: &str, queue_id: i32) -> Option<i64> {
        let queue = self.queue(topic, queue_id)?;
        let queue = queue.as_ref();
        let entry = self.entry(queue, queue.min())?;
        self.log.store_timestamp(entry.physical_offset.0)
    }

    /// Returns where the queue begins if it still has its first message and that is recent enough to be in memory, or if it
    /// never had one; then a new group begins there whatever it asked for (QUERY_CONSUMER_OFFSET). The first message after
    /// [`MessageStore::clear`] counts as the first.
    pub fn young_begin(&self, topic: &str, queue_id: i32) -> Option<QueueOffset> {
        let Some(queue) = self.queue(topic, queue_id) else { return Some(QueueOffset(0)) };
        let queue = queue.as_ref();
        let min = queue.min();
        // After a start only `topics.deleted` says that the earlier messages were hidden, and did not expire.
        if min > queue.cleared() && !self.has_deletion(topic) {
            return None;
        }
        let is_young = queue.max() == min
            || self.entry(queue, min).is_some_and(|entry| {
                let at = entry.physical_offset.0;
                at >= self.log.min() && self.log.written() - at <= self.memory_for_messages()
            });
        is_young.then_some(QueueOffset(min))
    }

    /// Returns entries of a queue from `from` on, at most `count`.
    pub fn queue_entries(
        &self,
        topic: &str,
        queue_id: i32,
        from: QueueOffset,
        count: usize,
    ) -> Vec<QueueEntry> {
        let mut entries = Vec::new();
        let Some(queue) = self.queue(topic, queue_id) else { return entries };
        let queue = queue.as_ref();
        let from = from.0.max(queue.min());
        while entries.len() < count {
            let at = from + entries.len() as i64;
            let Ok(Some(units)) = queue.units(self.queues.space(), at, count - entries.len(), false) else {
                break;
            };
            entries.extend(units.iter());
        }
        entries
    }

    /// Returns the newest `max` candidates for a key since the last reset, also of deleted, emptied and compacted topics.
    /// Some may only share the key's hash.
    pub(crate) fn ever_indexed(&self, topic: &str, key: &str, max: usize) -> impl Iterator<Item = Bytes> {
        let cleared = self.deleted().cleared();
        let found = self.index.query(TopicHash::new(topic).key(key), max, 0, i64::MAX);
        found.into_iter().filter(move |at| *at >= cleared).filter_map(|at| {
            let size = self.log.at(at, |bytes| Some(MessageRecord::decode(bytes).ok()?.total_size))??;
            self.log.record(at, size as usize)
        })
    }

    /// Returns an outcome that has only the index's last update.
    pub(crate) fn empty_query_outcome(&self) -> QueryOutcome {
        let (index_last_update_timestamp, index_last_update_phyoffset) = self.index.last_update();
        QueryOutcome { records: Vec::new(), index_last_update_timestamp, index_last_update_phyoffset }
    }

    /// Finds messages by a key of their topic: the newest `max` of those stored in `begin_ms..=end_ms`, in log order.
    pub fn query_message(
        &self,
        topic: &str,
        key: &str,
        max: usize,
        begin_ms: i64,
        end_ms: i64,
    ) -> QueryOutcome {
        let empty = self.empty_query_outcome();
        let hash = TopicHash::new(topic).key(key);
        let deleted_end = self.deleted().end_of(topic);
        // Twice as many, because some may only share the hash.
        let needed = max.saturating_mul(2);
        let (mut requested, mut mistimed) = (needed, 0_usize);
        let (mut checked, mut found) = (foldhash::HashSet::default(), Vec::new());
        // The index knows times only roughly, so messages from other times must not use up the candidates.
        loop {
            let candidates = self.index.query(hash, requested, begin_ms, end_ms);
            for &at in candidates.iter().filter(|at| **at >= deleted_end && checked.insert(**at)) {
                let wanted = self.log.at(at, |bytes| {
                    let record = MessageRecord::decode(bytes).ok()?;
                    let is_in_time = (begin_ms..=end_ms).contains(&record.store_timestamp);
                    mistimed += usize::from(!is_in_time);
                    let matches = record.topic == topic
                        && is_in_time
                        && has_key(&record, key)
                        && !self.is_compacted_away(topic, record.queue_id, record.queue_offset);
                    matches.then_some(record.total_size as usize)
                });
                if let Some(record) = wanted.flatten().and_then(|size| self.log.record(at, size)) {
                    found.push((at, record));
                }
                if found.len() >= max {
                    break;
                }
            }
            let is_exhausted = candidates.len() < requested || requested >= needed.saturating_add(mistimed);
            if found.len() >= max || is_exhausted {
                break;
            }
            requested = requested.saturating_mul(2);
        }
        // A later round may have found a message that arrived meanwhile.
        found.sort_unstable_by_key(|(at, _)| *at);
        QueryOutcome { records: found.into_iter().map(|(_, record)| record).collect(), ..empty }
    }
}

/// Calls `gather` for the runs of offsets that compaction has left, until it ends one early. Each run yields a message
/// unless a filter rejects it, so their number is bounded like that of messages.
#[cold]
fn gather_between(
    gaps: &Gaps,
    offsets: Range<i64>,
    messages_max: usize,
    gather: &mut dyn FnMut(i64, i64) -> (GetMessageStatus, i64),
) -> (GetMessageStatus, i64) {
    let (mut status, mut next) = (GetMessageStatus::NoMatchedMessage, offsets.start);
    for _ in 0..messages_max.max(BATCH_USUAL) {
        let run = gaps.kept_from(next);
        let end = run.end.min(offsets.end);
        if run.start >= end {
            return (status, offsets.end);
        }
        let (last_status, last_next) = gather(run.start, end);
        (status, next) = (last_status, last_next);
        if next < end {
            break;
        }
    }
    (status, next)
}

fn has_key(record: &MessageRecord<'_>, key: &str) -> bool {
    record.property(property_name::UNIQ_KEY) == Some(key)
        || record.property(property_name::KEYS).is_some_and(|keys| keys.split(' ').any(|one| one == key))
}

fn nothing(status: GetMessageStatus, next: i64, min: i64, max: i64) -> ReadOutcome {
    ReadOutcome {
        status,
        next_begin_offset: QueueOffset(next),
        min_offset: QueueOffset(min),
        max_offset: QueueOffset(max),
        records: Vec::new(),
        message_count: 0,
        message_bytes: 0,
        suggest_pulling_from_slave: false,
    }
}
