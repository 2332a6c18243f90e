//! Puts messages: checks before the put lock, offsets and copying under it, dispatch after it; mirrors
//! `CommitLog.asyncPutMessage`.

use std::borrow::Cow;
use std::sync::atomic::{Ordering, fence};
use std::sync::{Arc, OnceLock};

use smallvec::SmallVec;

use super::commit_log::{Tail, looks_torn};
use super::consume_queue::ConsumeQueue;
use super::deferred::{Announce, DEFERRED_MAX};
use super::dispatch::LikelyQueue;
use super::lmq::{self, Admit, LMQS_MAX, Listing, admit_all};
use super::quorum::Quorum;
use super::{
    MessageStore, NewMessage, PhysicalOffset, PhysicalOffsets, PutError, QueueOffset, Receipt, RunningFlag,
};
use crate::faults::{Event, FaultPoint};
use crate::wire::message::{NewRecord, RecordError, body_crc, sys_flag};

/// Bytes that a record may have beyond the longest body.
const RECORD_OVERHEAD_BYTES_MAX: usize = 64 << 10;
/// When the log's last timestamp is ahead of a put's clock by less than this, another put was faster; otherwise the
/// clock was set back. Milliseconds.
const RACE_MS_MAX: i64 = 1_000;
/// Bytes that every file of the commit log keeps free for its end marker.
const FILE_END_BYTES: usize = 8;
/// Longest topic, in bytes, except for retry and dead-letter topics.
const TOPIC_BYTES_MAX: usize = 127;

/// Caches the handle of one queue, so that frequent puts and reads need not look it up by name.
#[derive(Debug, Default)]
pub struct QueueSlot(OnceLock<Arc<ConsumeQueue>>);

impl QueueSlot {
    /// Prefetches the queue's handle.
    #[inline]
    pub(crate) fn prefetch(&self) {
        if let Some(queue) = self.0.get() {
            crate::os::prefetch(&**queue);
        }
    }

    /// Returns the queue, if a put has filled the slot and the queue was not deleted since.
    #[inline]
    pub(crate) fn get(&self) -> Option<&Arc<ConsumeQueue>> {
        self.0.get().filter(|queue| !queue.is_dead())
    }
}

/// What a put computes about a message before it takes the put lock.
struct Checked {
    body_crc: i32,
    total: usize,
}

/// Where a put has written its records.
struct Written {
    physical: i64,
    physical_offsets: PhysicalOffsets,
    size: usize,
    queue_offset: i64,
    store_timestamp: i64,
}

/// What a put does after it has released the put lock.
enum Next<'a> {
    /// Announces its own records, which belong to this queue.
    Announce(Cow<'a, Arc<ConsumeQueue>>),
    AnnounceDeferred,
    Defer,
}

impl MessageStore {
    /// Appends a message and dispatches it, under SYNC_FLUSH after its flush. Blocks for locks, and while a new file is
    /// made.
    pub fn put(&self, message: &NewMessage<'_>) -> Result<Receipt, PutError> {
        self.put_one(message, None, None, &admit_all, Announce::Now)
    }

    /// As [`MessageStore::put`], for a copy of a message that is to have been stored at `stored_ms`.
    pub fn put_as_of(&self, message: &NewMessage<'_>, stored_ms: i64) -> Result<Receipt, PutError> {
        self.put_one(message, None, Some(stored_ms), &admit_all, Announce::Now)
    }

    /// Appends a copy of a message with its store time and checksum. The caller announces deferred puts.
    pub(super) fn put_copy(
        &self,
        copy: &NewMessage<'_>,
        stored_ms: i64,
        body_crc: i32,
    ) -> Result<(), PutError> {
        if Listing::is_mentioned(copy) {
            return self.put_as_of(copy, stored_ms).map(drop);
        }
        let copies = std::slice::from_ref(copy);
        self.measure(copy, copies, |_| body_crc)
            .and_then(|checked| {
                self.append_checked(copies, &checked, None, Some(stored_ms), None, Announce::Deferred)
            })
            .map(drop)
            .inspect_err(|error| self.note_failure(error))
    }

    /// Appends a message whose topic and queue id are always those of `slot`.
    pub fn put_in(&self, slot: &QueueSlot, message: &NewMessage<'_>) -> Result<Receipt, PutError> {
        self.put_one(message, Some(slot), None, &admit_all, Announce::Now)
    }

    /// Does any of these, and lets `admit` decide whether the message is listed in the LMQs that it names.
    /// `announce` says when it is dispatched.
    #[inline]
    pub(crate) fn put_one(
        &self,
        message: &NewMessage<'_>,
        slot: Option<&QueueSlot>,
        stored_ms: Option<i64>,
        admit: Admit<'_>,
        announce: Announce,
    ) -> Result<Receipt, PutError> {
        let is_topic = |name: &str| matches!(self.queues.get(name, 0), Ok(Some(_)));
        let mut listing = Listing::is_mentioned(message).then(|| Listing::of(message, admit, &is_topic));
        self.append(std::slice::from_ref(message), slot, stored_ms, listing.as_mut(), announce)
    }

    /// Appends messages of one topic and queue: all or none, in one file, with consecutive queue offsets. As on
    /// Apache, they are listed in no LMQ.
    pub fn put_batch(&self, messages: &[NewMessage<'_>]) -> Result<Receipt, PutError> {
        if !messages.iter().any(Listing::is_mentioned) {
            return self.append(messages, None, None, None, Announce::Now);
        }
        // A message that a client has consumed and sends on still has its old offsets.
        let listings: Vec<_> =
            messages.iter().map(|message| Listing::of(message, &|_| None, &|_| false)).collect();
        let pieces: Vec<_> = listings.iter().map(|listing| [listing.properties.as_str()]).collect();
        let unlisted: Vec<_> = messages
            .iter()
            .zip(&pieces)
            .map(|(message, properties)| NewMessage { properties, ..*message })
            .collect();
        self.append(&unlisted, None, None, None, Announce::Now)
    }

    fn append(
        &self,
        messages: &[NewMessage<'_>],
        slot: Option<&QueueSlot>,
        stored_ms: Option<i64>,
        listing: Option<&mut Listing>,
        announce: Announce,
    ) -> Result<Receipt, PutError> {
        let began_ms = self.clock.tick_ms();
        let appended = self
            .check(messages)
            .and_then(|checked| self.append_checked(messages, &checked, slot, stored_ms, listing, announce));
        let (mut receipt, next) = appended.inspect_err(|error| self.note_failure(error))?;
        match next {
            Next::Announce(queue) => self.announce(receipt.end(), &mut |_| Some(&queue)),
            Next::AnnounceDeferred => self.announce_deferred(),
            Next::Defer => {}
        }
        receipt.took_ms = self.clock.tick_ms().saturating_sub(began_ms);
        Ok(receipt)
    }

    /// Dispatches the log up to `end`, and wakes the threads and slaves that wait for it.
    #[inline]
    pub(super) fn announce(&self, end: PhysicalOffset, likely: LikelyQueue<'_, '_>) {
        // A waiter sets its flag and then reads the log's end, so it sees the new end or this thread sees the flag.
        fence(Ordering::SeqCst);
        self.dispatch_put(end, likely);
        self.written.wake();
        self.threads.wake_if_asleep();
        if self.log.wants_room() {
            self.threads.make_room();
        }
    }

    #[cold]
    pub(super) fn note_failure(&self, error: &PutError) {
        // Before a new file is made, the last one is flushed; that may have failed.
        if let PutError::CreateMappedFile(error) = error
            && error.is_failed_flush()
        {
            self.poison(error);
        }
        self.put_failures.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn check_writeable(&self) -> Result<(), PutError> {
        if self.is_writeable() {
            return Ok(());
        }
        Err(PutError::NotWriteable { reason: self.refusal_reason().unwrap_or_default() })
    }

    fn check(&self, messages: &[NewMessage<'_>]) -> Result<SmallVec<[Checked; 2]>, PutError> {
        self.check_writeable()?;
        let Some(first) = messages.first() else { return Err(PutError::Illegal { what: "an empty batch" }) };
        let put = || Event { at_ms: self.clock.now_ms(), topic: Some(first.topic), ..Event::default() };
        if !self.gate.is_owned() && self.faults.strikes(FaultPoint::BeforeAppend, put) {
            let reason = super::reason::DISK_FULL_FAULT.to_string();
            return Err(PutError::NotWriteable { reason });
        }
        self.measure(first, messages, body_crc)
    }

    /// Fails as a put of this message would because of its size or its fields.
    pub(super) fn check_message(&self, message: &NewMessage<'_>) -> Result<(), PutError> {
        let bytes = self.measure(message, std::slice::from_ref(message), |_| 0)?[0].total;
        let limit = (self.options.load().commit_log_file_bytes as usize).saturating_sub(FILE_END_BYTES);
        if bytes > limit { Err(PutError::TooLong { field: "message", bytes, limit }) } else { Ok(()) }
    }

    /// Fails if a restore could not write this many bytes now.
    pub(crate) fn check_room(&self, bytes: u64) -> Result<(), PutError> {
        if self.running_flags.bits.load(Ordering::Relaxed) & !(RunningFlag::UnfinishedRestore as u32) != 0 {
            self.check_writeable()?;
        }
        let (space, _) = self.disk_space();
        let free = space.free_bytes.saturating_sub(self.options.load().disk_full_free_bytes);
        if space.total_bytes > 0 && free < bytes {
            let reason =
                format!("the messages need {bytes} bytes, but only {free} bytes of disk space are available");
            return Err(PutError::NotWriteable { reason });
        }
        Ok(())
    }

    /// Starts to prepare the log for this many bytes, so that their pages are ready when a restore writes them.
    pub(crate) fn prepare_room(&self, bytes: u64) {
        self.log.announce(bytes);
        self.threads.make_room();
    }

    #[inline]
    fn measure(
        &self,
        first: &NewMessage<'_>,
        messages: &[NewMessage<'_>],
        body_crc: impl Fn(&[u8]) -> i32,
    ) -> Result<SmallVec<[Checked; 2]>, PutError> {
        if first.topic.len() > TOPIC_BYTES_MAX && !first.topic.starts_with(['%']) {
            let (bytes, limit) = (first.topic.len(), TOPIC_BYTES_MAX);
            return Err(PutError::TooLong { field: "topic", bytes, limit });
        }
        if first.queue_id < 0 {
            return Err(PutError::Illegal { what: "a negative queue ID" });
        }
        let body_max = self.options.load().max_message_bytes;
        let records_max = body_max + RECORD_OVERHEAD_BYTES_MAX;
        let (mut bodies, mut records) = (0, 0);
        let mut checked = SmallVec::with_capacity(messages.len());
        for message in messages {
            if message.topic != first.topic || message.queue_id != first.queue_id {
                return Err(PutError::Illegal { what: "a batch that spans several queues" });
            }
            bodies += message.body.len();
            if bodies > body_max {
                return Err(PutError::TooLong { field: "body", bytes: bodies, limit: body_max });
            }
            let body_crc = body_crc(message.body);
            let total = record_len(message)?;
            // The sum is limited, because a batch has its properties once in its request but again in every record.
            records += total;
            if records > records_max {
                return Err(PutError::TooLong { field: "message", bytes: records, limit: records_max });
            }
            checked.push(Checked { body_crc, total });
        }
        Ok(checked)
    }

    /// Returns the queue that a put appends to, and creates its handle if necessary.
    pub(super) fn queue_for_put(&self, topic: &str, queue_id: i32) -> Result<Arc<ConsumeQueue>, PutError> {
        if lmq::is_lmq(topic) && self.lmqs.view(topic).is_some() {
            return Err(PutError::Illegal { what: super::reason::TOPIC_IS_LMQ.as_str() });
        }
        let queue = self.queues.get_or_new(topic, queue_id).map_err(PutError::CreateMappedFile)?;
        queue.ok_or(PutError::Illegal { what: "the topic is not a valid directory name" })
    }

    fn append_checked<'a>(
        &self,
        messages: &[NewMessage<'_>],
        checked: &[Checked],
        slot: Option<&'a QueueSlot>,
        stored_ms: Option<i64>,
        listing: Option<&mut Listing>,
        announce: Announce,
    ) -> Result<(Receipt, Next<'a>), PutError> {
        let first = &messages[0];
        let queue_of = || self.queue_for_put(first.topic, first.queue_id);
        let mut queue = match slot.map(|slot| (slot, slot.0.get())) {
            Some((_, Some(queue))) => Cow::Borrowed(queue),
            Some((slot, None)) => {
                let queue = queue_of()?;
                Cow::Borrowed(slot.0.get_or_init(|| queue))
            }
            None => Cow::Owned(queue_of()?),
        };
        queue.prefetch_end();
        // Read before taking the lock, which is held for hardly longer than reading the clock takes.
        let now_ms = self.clock.now_ms();
        let mut tail = self.log.lock()?;
        while self.gate.blocks() {
            drop(tail);
            drop(self.gate.wait());
            tail = self.log.lock()?;
        }
        // The store may have been stopped since the check; a stop clears the space behind the log's end.
        self.check_writeable()?;
        while queue.is_dead() {
            // It was deleted since it was looked up.
            queue = Cow::Owned(queue_of()?);
        }
        let admit = |quorum: &Quorum| quorum.admit(first.topic, self.log.written());
        let majority = self.quorum.as_ref().map(admit).transpose()?;
        let Written { physical, physical_offsets, size, queue_offset, store_timestamp } = match listing {
            None => self.write(&mut tail, &queue, (messages, checked), now_ms, stored_ms),
            Some(listing) => {
                let write = |message: &NewMessage<'_>| {
                    let checked = [Checked { total: record_len(message)?, ..checked[0] }];
                    self.write(
                        &mut tail,
                        &queue,
                        (std::slice::from_ref(message), &checked),
                        now_ms,
                        stored_ms,
                    )
                };
                self.with_lmq_offsets(first, listing, write)
            }
        }?;
        let next = match announce {
            Announce::Now => Next::Announce(queue),
            Announce::Deferred => {
                tail.deferred.push((physical, queue.into_owned()));
                if tail.deferred.len() < DEFERRED_MAX { Next::Defer } else { Next::AnnounceDeferred }
            }
        };
        drop(tail);
        let receipt = Receipt {
            physical_offset: PhysicalOffset(physical),
            physical_offsets,
            size,
            queue_offset: QueueOffset(queue_offset),
            store_timestamp,
            msg_num: messages.len(),
            took_ms: 0,
            flush: self.flush_wait(first, physical + size as i64),
            confirmation: majority.unwrap_or_else(|| self.confirmation_wait(first, physical + size as i64)),
        };
        Ok((receipt, next))
    }

    /// Assigns a message's offsets in its LMQs, and calls `write` with its final properties. The caller holds the put lock.
    fn with_lmq_offsets(
        &self,
        message: &NewMessage<'_>,
        listing: &mut Listing,
        write: impl FnOnce(&NewMessage<'_>) -> Result<Written, PutError>,
    ) -> Result<Written, PutError> {
        let (is_listed, limit) = (!listing.names.is_empty(), listing.limit.min(LMQS_MAX));
        if is_listed && !self.lmqs.assign(listing, limit, self.log.written()) {
            return Err(PutError::Illegal { what: super::reason::LMQ_QUOTA.as_str() });
        }
        let written = write(&NewMessage { properties: &[&listing.properties], ..*message });
        if is_listed && written.is_err() {
            self.lmqs.unassign(listing);
        }
        written
    }

    /// Copies the records into the log.
    #[inline]
    fn write(
        &self,
        tail: &mut Tail,
        queue: &ConsumeQueue,
        (messages, checked): (&[NewMessage<'_>], &[Checked]),
        now_ms: i64,
        stored_ms: Option<i64>,
    ) -> Result<Written, PutError> {
        let size = checked.iter().map(|message| message.total).sum();
        let queued = sys_flag::is_queued(messages[0].sys_flag);
        let (physical, out) = tail.reserve(&self.log, size)?;
        // Another put may have read the clock later but locked first; then its time counts. A clock that was set back
        // is followed.
        let last_ms = self.log.last_timestamp();
        let fresh_ms =
            if last_ms.saturating_sub(now_ms) < RACE_MS_MAX { now_ms.max(last_ms) } else { now_ms };
        let store_timestamp = stored_ms.unwrap_or(fresh_ms);
        let queue_offset = if queued { queue.next.load(Ordering::Relaxed) } else { 0 };
        let mut physical_offsets = PhysicalOffsets::new();
        let (mut at, mut index) = (0, queue_offset);
        for (message, checked) in messages.iter().zip(checked) {
            let mut record = record(message, checked.body_crc);
            record.queue_offset = index;
            record.physical_offset = physical + at as i64;
            record.store_timestamp = store_timestamp;
            record.encode(checked.total, &mut out[at..]);
            physical_offsets.push(PhysicalOffset(record.physical_offset));
            at += checked.total;
            let properties_len: usize = message.properties.iter().map(|piece| piece.len()).sum();
            let properties = &out[at - properties_len..at];
            if looks_torn(record.physical_offset, checked.total, message.topic.as_bytes(), properties) {
                self.log.doubt(physical + at as i64);
            }
            index += i64::from(queued);
        }
        if queued {
            queue.next.store(index, Ordering::Relaxed);
        }
        tail.commit(&self.log, size, messages.len(), store_timestamp);
        Ok(Written { physical, physical_offsets, size, queue_offset, store_timestamp })
    }
}

#[inline]
fn record_len(message: &NewMessage<'_>) -> Result<usize, PutError> {
    record(message, 0).encoded_len().map_err(|error| match error {
        RecordError::TooLong { field, bytes, limit } => PutError::TooLong { field, bytes, limit },
        _ => PutError::Illegal { what: super::reason::FIELD_TOO_LARGE.as_str() },
    })
}

#[inline]
fn record<'a>(message: &NewMessage<'a>, body_crc: i32) -> NewRecord<'a> {
    NewRecord {
        body_crc,
        queue_id: message.queue_id,
        flag: message.flag,
        queue_offset: 0,
        physical_offset: 0,
        sys_flag: message.sys_flag,
        born_timestamp: message.born_timestamp,
        born_host: message.born_host,
        store_timestamp: 0,
        store_host: message.store_host,
        reconsume_times: message.reconsume_times,
        prepared_transaction_offset: message.prepared_transaction_offset,
        body: message.body,
        topic: message.topic,
        properties: message.properties,
    }
}
