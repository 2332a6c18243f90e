//! Pops: messages of any queue of a topic, each lent to a consumer for a time, whoever owns the queue.
//!
//! Flows in: POP_MESSAGE (200050). Flows out: records as they are stored, those of the group's retry topics under the
//! name of the topic itself and with their receipt; beside them the lists from which a client makes the receipts of the
//! rest ([`answer`]). A pop is recorded in [`revive`], for orderly groups in [`order`], before the committed offset passes
//! its messages; acknowledgements are in [`ack`], modes and assignments in [`assignment`], and requests that take nothing
//! in [`peek`]. A request that finds nothing is held as a pull is. Mirrors `PopMessageProcessor` and
//! `PopLongPollingService`, without the service in RocksDB and the buffer that spares check points.

use std::hash::BuildHasher;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use bytestring::ByteString;
use foldhash::fast::RandomState;
use parking_lot::{Mutex, MutexGuard};
use smallvec::SmallVec;

use self::assignment::RequestModes;
use self::check::check;
pub(super) use self::check::check_invisible;
use self::order::{GroupQueue, OrderTable};
use self::receipt::{PopHandle, ReceiptHandle, TopicKind};
use self::retries::Retries;
use self::revive::ReviveLog;
use self::times::{PopTime, PopTimes};
use super::filter::Filter;
use super::persist::PersistError;
use super::priority::QueueOrder;
use super::{Broker, name};
use crate::remoting::{Call, Outcome, Refusal};
use crate::store::{PhysicalOffset, QueueOffset, ReadOutcome, lmq};
use crate::wire::code::response;
use crate::wire::fields::detached;
use crate::wire::header::pop::PopMessageRequestHeader;
use crate::wire::message::MessageRecord;

pub(super) mod ack;
mod answer;
pub(super) mod assignment;
mod check;
mod fifo;
mod handle;
mod joined_acks;
pub(super) mod log_record;
mod lost_ack;
pub(crate) mod order;
pub(super) mod peek;
mod points;
pub(crate) mod receipt;
pub(crate) mod retries;
pub(crate) mod revive;
mod scan;
mod take;
pub(super) mod times;
mod wait;

#[cfg(test)]
mod tests;

/// Messages that one pop may ask for.
const BATCH_MAX: i32 = 32;
/// Start of a group without an offset at the last message (`ConsumeInitMode.MAX`).
const INIT_MAX: i32 = 1;
/// A pop reads no further queue once it has this many bytes, so that its response fits into a frame of 16 MiB.
const BATCH_BYTES_MAX: usize = 4 << 20;
/// Locks that the queues share.
pub(super) const LOCKS: usize = 64;

/// What a broker knows about popping.
///
/// Lock order: a queue's lock is taken before every other lock of the broker but that of `retries`, and held while the
/// queue is read, its check point stored and its offset committed; its holder waits for nothing but the store.
pub struct Pop {
    pub(super) log: ReviveLog,
    pub(crate) retries: Retries,
    pub(crate) orders: OrderTable,
    pub(super) modes: RequestModes,
    pub(super) times: PopTimes,
    acks: joined_acks::JoinedAcks,
    locks: [Mutex<()>; LOCKS],
    hasher: RandomState,
}

impl Pop {
    /// Reads what is kept of it.
    pub fn load(config_dir: &Path, cluster: &str, revive_queue_nums: i32) -> Result<Self, PersistError> {
        Ok(Self {
            log: ReviveLog::new(cluster, revive_queue_nums),
            retries: Retries::default(),
            orders: OrderTable::load(config_dir)?,
            modes: RequestModes::load(config_dir)?,
            times: PopTimes::default(),
            acks: joined_acks::JoinedAcks::default(),
            locks: [const { Mutex::new(()) }; LOCKS],
            hasher: RandomState::default(),
        })
    }

    /// Locks all queues: nothing is popped while these live.
    pub(super) fn hold(&self) -> [MutexGuard<'_, ()>; LOCKS] {
        self.locks.each_ref().map(|lock| lock.lock())
    }

    /// Forgets every check point and what orderly groups hold.
    pub(super) fn clear(&self) {
        self.times.advance();
        self.log.reset();
        self.orders.clear_all();
    }

    /// Locks a group's queue against other pops and orderly acknowledgements.
    pub(super) fn lock(&self, queue: GroupQueue<'_>) -> MutexGuard<'_, ()> {
        let hash = self.hasher.hash_one((queue.topic, queue.group, queue.queue_id));
        self.locks[hash as usize % LOCKS].lock()
    }
}

/// POP_MESSAGE (200050).
pub(super) fn pop_message(broker: &Arc<Broker>, call: Call<PopMessageRequestHeader>) -> Outcome {
    let request = match check(broker, &call) {
        Ok(request) => request,
        Err(refusal) => return Outcome::Now(Err(refusal)),
    };
    let popped = request.pop(broker);
    if !popped.taken.is_empty() {
        request.count(broker, &popped);
        return Outcome::Now(Ok(request.found(broker, popped)));
    }
    if !popped.has_unread && request.poll_limit(broker).is_none() {
        return Outcome::Now(Ok(request.nothing(&popped, response::POLLING_TIMEOUT)));
    }
    if !popped.has_unread && request.is_polling_full(broker) {
        return Outcome::Now(Ok(request.nothing(&popped, response::POLLING_FULL)));
    }
    let (broker, request) = (broker.clone(), request.detached());
    Outcome::later(async move {
        let mut popped = request.pop_to_end(&broker, popped).await;
        if popped.taken.is_empty()
            && let Some(limit) = request.poll_limit(&broker)
        {
            if request.is_polling_full(&broker) {
                return Ok(request.nothing(&popped, response::POLLING_FULL));
            }
            popped = request.pop_in_time(&broker, limit).await;
        }
        if popped.taken.is_empty() {
            return Ok(request.nothing(&popped, response::POLLING_TIMEOUT));
        }
        request.count(&broker, &popped);
        Ok(request.found(&broker, popped))
    })
}

/// What another part of this process has popped for its client.
pub(crate) struct PoppedBatch {
    pub(crate) messages: Vec<PoppedMessage>,
    /// Whether an unordered pop stopped before a FIFO message, which only an ordered pop may take.
    pub(crate) met_fifo: bool,
}

/// A message that another part of this process has popped for its client.
pub(crate) struct PoppedMessage {
    /// The record as it is stored.
    pub(crate) record: Bytes,
    /// Where the record is in the commit log.
    pub(crate) physical_offset: PhysicalOffset,
    pub(crate) handle: PopHandle,
    /// How often an orderly group has got it by now, this time included; a retry counts that itself.
    pub(crate) deliveries: Option<i32>,
}

/// Pops as POP_MESSAGE does, and returns when that would be answered. Orderly groups get their retries, too: messages may
/// wait for one that were taken before the topic had an order. With `queues`, only from those and from retries.
pub(crate) async fn pop(
    broker: &Arc<Broker>,
    call: &Call<PopMessageRequestHeader>,
    queues: Option<Vec<i32>>,
) -> Result<PoppedBatch, Refusal> {
    let stops_at_fifo = broker.offers(super::strict::Convenience::FifoWithoutOrderlyGroup);
    let request = Request { with_retries: true, stops_at_fifo, queues, ..check(broker, call)? };
    let mut popped = request.pop_to_end(broker, request.pop(broker)).await;
    if !popped.is_final()
        && let Some(limit) = request.poll_limit(broker)
    {
        if request.is_polling_full(broker) {
            return Err(Refusal::new(response::POLLING_FULL, "polling full"));
        }
        popped = request.pop_in_time(broker, limit).await;
    }
    if !popped.taken.is_empty() {
        request.count(broker, &popped);
    }
    let messages = popped.taken.iter().flat_map(Taken::messages).collect();
    Ok(PoppedBatch { messages, met_fifo: popped.met_fifo })
}

fn polling_max(broker: &Broker) -> usize {
    usize::try_from(broker.keys().pop_polling_size).unwrap_or_default()
}

/// A request whose checks have passed.
#[derive(Clone)]
struct Request {
    group: ByteString,
    topic: ByteString,
    /// -1: any.
    queue_id: i32,
    queue_nums: i32,
    /// The queues of the topic to pop from, in ascending order, if not all.
    queues: Option<Vec<i32>>,
    max: usize,
    invisible_ms: i64,
    /// When it is to be answered by the client's reckoning, by [`crate::clock::Clock::unskewed_ms`].
    poll_until_ms: i64,
    init_mode: i32,
    order: bool,
    attempt: Option<ByteString>,
    filter: Arc<Filter>,
    /// The filter as text.
    expression: ByteString,
    came_ms: i64,
    client: SocketAddr,
    /// Whether the group's retries of the topic are popped, too.
    with_retries: bool,
    /// Whether FIFO messages are left for an ordered pop.
    stops_at_fifo: bool,
}

impl Request {
    /// Lets go of the buffer that it was read from, for a long wait.
    fn detached(self) -> Self {
        Self {
            group: detached(&self.group),
            topic: detached(&self.topic),
            expression: detached(&self.expression),
            attempt: self.attempt.as_ref().map(detached),
            ..self
        }
    }

    /// Returns the topics of the group's retries of this one, and how many queues each has.
    fn retries(&self, broker: &Broker) -> [(String, i32); 2] {
        name::retry_topics(&self.topic, &self.group).map(|topic| {
            let queues = broker.topics.get(&topic).map_or(0, |config| config.read_queue_nums);
            (topic, queues)
        })
    }

    fn group_queue<'a>(&'a self, topic: &'a str, queue_id: i32) -> GroupQueue<'a> {
        GroupQueue { topic, group: &self.group, queue_id }
    }

    /// Counts what was given out, and wakes who can have the rest.
    fn count(&self, broker: &Broker, popped: &Popped) {
        let waited_ms = (broker.clock.now_ms() - self.came_ms).max(0);
        broker.stats.got(&self.group, &self.topic, popped.count, popped.bytes, waited_ms as u64);
        if popped.rest > 0 {
            // An arrival wakes one consumer of the group, which wakes the next one for the messages that it leaves.
            broker.hold.wake_pop(&self.topic, &self.group);
        }
    }
}

/// What one pop gives out.
#[derive(Default)]
struct Popped {
    time: PopTime,
    /// Queue of the revive log for what is not taken in order.
    revive_queue_id: i32,
    taken: Vec<Taken>,
    count: usize,
    bytes: usize,
    /// Messages that are left.
    rest: i64,
    /// Whether a read found no match and stopped before the end of its queue.
    has_unread: bool,
    /// Whether a queue was left alone because its next messages include a FIFO message.
    met_fifo: bool,
    queue_order: QueueOrder,
    /// Whether no further queue is read, because messages with a higher priority are left.
    is_closed: bool,
}

impl Popped {
    /// Says whether the request ends with this result, whatever is left of its poll time.
    fn is_final(&self) -> bool {
        !self.taken.is_empty() || self.met_fifo
    }
}

/// The messages that a pop takes from one queue.
struct Taken {
    /// Name and kind of the topic in which they are.
    topic: Box<str>,
    kind: TopicKind,
    queue_id: i32,
    receipt: ReceiptHandle,
    offsets: Offsets,
    /// How often an orderly group got each of `offsets` before, if it did.
    counts: Option<Vec<(i64, i32)>>,
    found: ReadOutcome,
}

/// Queue offsets of popped messages.
type Offsets = SmallVec<[i64; BATCH_MAX as usize]>;

impl Taken {
    fn messages(&self) -> impl Iterator<Item = PoppedMessage> {
        records(&self.found).map(|(bytes, record)| {
            let before = |counts: &Vec<(i64, i32)>| {
                counts
                    .iter()
                    .find(|(offset, _)| *offset == record.queue_offset)
                    .map_or(0, |(_, count)| *count)
            };
            PoppedMessage {
                record: bytes,
                physical_offset: PhysicalOffset(record.physical_offset),
                handle: PopHandle {
                    receipt: self.receipt,
                    kind: self.kind,
                    queue_id: self.queue_id,
                    queue_offset: QueueOffset(record.queue_offset),
                },
                deliveries: self.counts.as_ref().map(|counts| before(counts) + 1),
            }
        })
    }
}

/// Returns each record of a read with its bytes, without damaged ones.
fn records(found: &ReadOutcome) -> impl Iterator<Item = (Bytes, MessageRecord<'_>)> {
    found.records.iter().flat_map(|piece| {
        MessageRecord::decode_with_bytes(piece)
            .filter_map(|(bytes, record)| Some((piece.slice_ref(bytes), record.ok()?)))
    })
}

impl Broker {
    /// Returns the offset of a group's next pop; with `init`, sets one for a group that has none, and applies a reset.
    fn pop_offset(&self, queue: GroupQueue<'_>, init_mode: i32, init: bool) -> QueueOffset {
        let GroupQueue { topic, group, queue_id } = queue;
        if init && let Some(reset) = self.offsets.take_reset(group, topic, queue_id) {
            self.pop.orders.clear(queue);
            self.pop_committed(queue, reset);
            return reset;
        }
        if let Some(offset) = self.offsets.query(group, topic, queue_id) {
            return offset;
        }
        let min = self.store.min_offset_in_queue(topic, queue_id);
        let offset = if init_mode != INIT_MAX || topic.starts_with(name::RETRY_PREFIX) {
            min
        } else if self.keys().init_pop_offset_by_check_msg_in_mem
            && let Some(begin) = self.store.young_begin(topic, queue_id)
        {
            begin
        } else {
            // As on the reference a group that begins at the end gets the last message.
            QueueOffset((self.store.max_offset_in_queue(topic, queue_id).0 - 1).max(0))
        };
        // A held request can outlive its topic.
        if init && (lmq::is_lmq(topic) || self.topics.get(topic).is_some()) {
            self.pop_committed(queue, offset);
        }
        offset
    }

    fn pop_committed(&self, queue: GroupQueue<'_>, offset: QueueOffset) {
        self.offsets.commit(queue.group, queue.topic, queue.queue_id, offset);
        self.saving.soon();
    }
}
