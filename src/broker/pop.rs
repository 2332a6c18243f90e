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
use std::time::Duration;

use bytes::Bytes;
use bytestring::ByteString;
use foldhash::fast::RandomState;
use parking_lot::{Mutex, MutexGuard};
use smallvec::SmallVec;

use self::assignment::RequestModes;
use self::log_record::{Key, Redelivery};
use self::order::{GroupQueue, OrderTable};
use self::receipt::{ORDERLY, PopHandle, ReceiptHandle, TopicKind};
use self::retries::Retries;
use self::revive::{ReviveLog, check_point};
use self::scan::Scan;
use self::times::{PopTime, PopTimes};
use super::event::QueueRead;
use super::filter::{Filter, is_tag};
use super::persist::PersistError;
use super::priority::QueueOrder;
use super::refusal::{
    filter_not_supported, group_not_exist, not_endless, subscription_parse_failed, topic_not_exist,
};
use super::topic::perm;
use super::{Broker, name};
use crate::clock::NEVER_MS;
use crate::remoting::{Call, Outcome, Refusal};
use crate::store::lmq;
use crate::store::{GetMessageStatus, PhysicalOffset, QueueOffset, ReadLimits, ReadOutcome, RecordFilter};
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::body::pop::MessageRequestMode;
use crate::wire::body::topic::TopicConfig;
use crate::wire::code::response;
use crate::wire::fields::detached;
use crate::wire::header::pop::PopMessageRequestHeader;
use crate::wire::message::MessageRecord;

pub(super) mod ack;
mod answer;
pub(super) mod assignment;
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
mod times;

#[cfg(test)]
mod tests;

/// Messages that one pop may ask for.
const BATCH_MAX: i32 = 32;
/// How much later than its time a request may come (`isTimeoutTooMuch`), milliseconds.
const LATE_MS: i64 = 500;
/// A held pop never waits longer, whatever it asks for, milliseconds.
const POLL_MS_MAX: i64 = 600_000;
/// How long a pop that finds nothing is held when its group is set to pull.
const PULL_MODE_WAIT: Duration = Duration::from_secs(1);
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

/// What a held request does after it has checked its queues.
enum Poll {
    /// It responds.
    Done,
    /// It checks them again, because it has not reached their ends.
    Again,
    /// It waits for new messages.
    Wait,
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

fn check(broker: &Arc<Broker>, call: &Call<PopMessageRequestHeader>) -> Result<Request, Refusal> {
    let header = &call.header;
    let keys = broker.keys();
    let host = || broker.address().host().to_owned();
    // A client measures by its own clock, which does not move when ours is advanced.
    let now_ms = broker.clock.unskewed_ms();
    let born_ms = if header.born_time > 0 { header.born_time } else { now_ms };
    let poll_until_ms = born_ms.saturating_add(header.poll_time);
    if now_ms.saturating_sub(poll_until_ms) > LATE_MS {
        let remark = format!("the broker[{}] pop message is timeout too much", host());
        return Err(Refusal::new(response::POLLING_TIMEOUT, remark));
    }
    if broker.is_slave() {
        // A check point is a message, and a slave stores none of its own.
        let remark = format!("the broker[{}] is a slave and does not serve POP requests", host());
        return Err(Refusal::new(response::NO_PERMISSION, remark));
    }
    if keys.broker_permission & perm::READ == 0 {
        let remark = format!("the broker[{}] pop message is forbidden", host());
        return Err(Refusal::new(response::NO_PERMISSION, remark));
    }
    let invalid = |remark: String| Refusal::new(response::INVALID_PARAMETER, remark);
    if header.max_msg_nums > BATCH_MAX {
        return Err(invalid(format!("the broker[{}] pop message's num is greater than {BATCH_MAX}", host())));
    }
    if header.max_msg_nums < 1 {
        return Err(invalid(format!(
            "maxMsgNums must be between 1 and {BATCH_MAX}, not {}",
            header.max_msg_nums
        )));
    }
    check_invisible(broker, header.invisible_time)?;
    if !keys.timer_wheel_enable {
        let remark =
            format!("the broker[{}] pop message is forbidden because timerWheelEnable is false", host());
        return Err(Refusal::new(response::SYSTEM_ERROR, remark));
    }
    let (topic, _) = check_names(broker, call, &header.consumer_group, &header.topic, header.queue_id)?;
    if let Err(problem) = name::validate_popped(&header.consumer_group, &header.topic) {
        broker.groups.complain(&header.consumer_group, &problem);
        return Err(invalid(problem));
    }
    if !header.order && lmq::is_lmq(&header.topic) {
        // The name becomes part of that of a retry topic.
        name::validate_topic(&header.topic).map_err(invalid)?;
    }
    // An orderly pop stores it with each queue.
    not_endless("attemptId", header.attempt_id.as_deref().unwrap_or_default())?;
    let filter =
        match (header.exp.as_deref().unwrap_or_default(), header.exp_type.as_deref().unwrap_or_default()) {
            ("", _) => Arc::new(Filter::ALL),
            (_, kind)
                if !is_tag(kind) && !broker.allows_sql_filter(&header.consumer_group, &header.topic) =>
            {
                return Err(filter_not_supported(kind));
            }
            (expression, kind) => {
                broker.filter_cache.compile(kind, expression).map_err(subscription_parse_failed)?
            }
        };
    Ok(Request {
        group: header.consumer_group.clone(),
        topic: header.topic.clone(),
        queue_id: header.queue_id.max(-1),
        queue_nums: topic.read_queue_nums,
        queues: None,
        max: header.max_msg_nums as usize,
        invisible_ms: header.invisible_time,
        poll_until_ms: if header.poll_time > 0 { poll_until_ms } else { i64::MIN },
        init_mode: header.init_mode,
        order: header.order,
        attempt: header.attempt_id.clone().filter(|attempt| !attempt.is_empty()),
        filter,
        expression: header.exp.clone().unwrap_or_default(),
        came_ms: broker.clock.now_ms(),
        client: call.peer.address(),
        with_retries: !header.order,
        stops_at_fifo: false,
    })
}

pub(super) fn check_invisible(broker: &Broker, invisible_ms: i64) -> Result<(), Refusal> {
    let max_ms = broker.timer_delay_ms_max();
    if (0..=max_ms).contains(&invisible_ms) {
        return Ok(());
    }
    let remark = format!("invisibleTime must be between 0 and {max_ms} ms, not {invisible_ms}");
    Err(Refusal::new(response::INVALID_PARAMETER, remark))
}

type Names = (Arc<TopicConfig>, Arc<SubscriptionGroupConfig>);

fn check_names<H>(
    broker: &Broker,
    call: &Call<H>,
    group: &str,
    topic: &str,
    queue_id: i32,
) -> Result<Names, Refusal> {
    let config = broker.readable_topic(topic).ok_or_else(|| topic_not_exist(topic))?;
    if config.perm & perm::READ == 0 {
        let remark = format!("the topic[{topic}] peeking message is forbidden");
        return Err(Refusal::new(response::NO_PERMISSION, remark));
    }
    if queue_id >= config.read_queue_nums {
        let remark = format!(
            "queueId[{queue_id}] is illegal, topic:[{topic}] topicConfig.readQueueNums:[{}] consumer:[{}]",
            config.read_queue_nums,
            call.peer.address()
        );
        return Err(Refusal::new(response::INVALID_PARAMETER, remark));
    }
    let allowed = broker.keys().auto_create_subscription_group;
    let group_config =
        broker.groups.get_or_create(group, allowed).ok_or_else(|| match broker.groups.check_case(group) {
            Err(problem) => Refusal::new(response::SUBSCRIPTION_GROUP_NOT_EXIST, problem),
            Ok(()) => group_not_exist(group),
        })?;
    if !group_config.consume_enable {
        let remark = format!("subscription group no permission, {group}");
        return Err(Refusal::new(response::NO_PERMISSION, remark));
    }
    Ok((config, group_config))
}

impl Request {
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

    /// Returns for how long the request may be held.
    fn poll_limit(&self, broker: &Broker) -> Option<Duration> {
        let left_ms = self.poll_until_ms.saturating_sub(broker.clock.unskewed_ms());
        let held = left_ms > 0 && !broker.is_stopping() && broker.keys().long_polling_enable;
        held.then(|| Duration::from_millis(left_ms.min(POLL_MS_MAX) as u64))
    }

    fn is_polling_full(&self, broker: &Broker) -> bool {
        broker.hold.pops(&self.topic, &self.group, self.queue_id) >= polling_max(broker)
    }

    /// Continues a pop until it finds a match or reaches the end of every queue. One read covers a limited range, and other
    /// tasks run between the reads.
    async fn pop_to_end(&self, broker: &Broker, mut popped: Popped) -> Popped {
        while popped.has_unread && !popped.is_final() {
            tokio::task::yield_now().await;
            if broker.is_stopping() || broker.has_lost_lease() {
                break;
            }
            popped = self.pop(broker);
        }
        popped
    }

    /// Waits for messages, at most for `limit`, and pops them.
    async fn pop_in_time(&self, broker: &Arc<Broker>, limit: Duration) -> Popped {
        let mut popped = Popped::default();
        let waited = self.wait(broker, limit, |is_over| {
            popped = self.pop(broker);
            if popped.is_final() {
                Poll::Done
            } else if popped.has_unread && !broker.is_stopping() {
                Poll::Again
            } else if is_over {
                Poll::Done
            } else {
                Poll::Wait
            }
        });
        waited.await;
        if !popped.taken.is_empty() {
            // A reset may have removed the group meanwhile, and a missing group gets no retries.
            broker.groups.get_or_create(&self.group, broker.keys().auto_create_subscription_group);
        }
        popped
    }

    /// Waits until `look`, which is told when the time is over, returns [`Poll::Done`]. It is called whenever there may be
    /// something new.
    async fn wait(&self, broker: &Arc<Broker>, limit: Duration, mut look: impl FnMut(bool) -> Poll) {
        let retry_topics = name::retry_topics(&self.topic, &self.group);
        let time_over = broker.clock.sleep(limit);
        tokio::pin!(time_over);
        let (mut is_over, mut was_woken) = (false, false);
        loop {
            if broker.pop.modes.explicit(&self.topic, &self.group) == Some(MessageRequestMode::Pull) {
                // The group is set to pull: its client would ignore what a held pop takes now.
                broker.clock.sleep(limit.min(PULL_MODE_WAIT)).await;
                return;
            }
            // A woken request nearly always finds a message, and then need not be held again.
            if std::mem::take(&mut was_woken)
                && (broker.has_lost_lease() || matches!(look(broker.is_stopping()), Poll::Done))
            {
                return;
            }
            let mut held = broker.hold.hold_pop(&self.topic, &self.group, self.queue_id, self.filter.clone());
            let [mut first, mut second] = retry_topics
                .each_ref()
                .map(|topic| broker.hold.hold_pop(topic, &self.group, -1, Arc::new(Filter::ALL)));
            // A message that arrived just before the wait began has woken no one, so look again here; unless the
            // broker has ceased to lead its group meanwhile.
            if broker.has_lost_lease() {
                return;
            }
            match look(is_over || broker.is_stopping()) {
                Poll::Done => return,
                Poll::Again => {
                    tokio::task::yield_now().await;
                    continue;
                }
                Poll::Wait => {}
            }
            let freed = broker.clock.appoint(self.free_ms(broker).unwrap_or(NEVER_MS));
            tokio::select! {
                () = held.woken() => was_woken = true,
                () = first.woken(), if self.with_retries => {}
                () = second.woken(), if self.with_retries => {}
                () = freed.come() => {}
                () = broker.chaos_release() => {}
                () = &mut time_over => is_over = true,
            }
        }
    }

    /// Returns when the first of the queues that are blocked now becomes free, for an orderly request.
    fn free_ms(&self, broker: &Broker) -> Option<i64> {
        if !self.order {
            return None;
        }
        let now_ms = broker.clock.now_ms();
        let queues = if self.queue_id < 0 { 0..self.queue_nums } else { self.queue_id..self.queue_id + 1 };
        let until = |queue_id| {
            broker.pop.orders.blocked_until_ms(
                self.group_queue(&self.topic, queue_id),
                self.attempt.as_deref(),
                now_ms,
            )
        };
        queues.filter_map(until).min()
    }

    /// Takes what there is, up to the number asked for.
    fn pop(&self, broker: &Broker) -> Popped {
        // Priorities may have added queues while the request was held.
        let (queue_order, queue_nums) = if self.order {
            (QueueOrder::Random, self.queue_nums)
        } else {
            broker.queue_order(&self.topic, &self.group).unwrap_or((QueueOrder::Random, self.queue_nums))
        };
        let mut popped = Popped {
            queue_order,
            time: broker.pop.times.next(&broker.clock, None),
            revive_queue_id: broker.pop.log.next_queue(),
            ..Popped::default()
        };
        let chance = fastrand::i32(0..100);
        let (retry_percent, from) = match queue_order {
            QueueOrder::Priority => (broker.keys().pop_from_retry_probability_for_priority, 0),
            _ => (broker.keys().pop_from_retry_probability, chance),
        };
        let retry_first = self.order || chance < retry_percent;
        let retries = if self.with_retries { self.retries(broker) } else { Default::default() };
        let pop_retries = |popped: &mut Popped| {
            for (topic, queues) in &retries {
                self.pop_queues(broker, topic, *queues, from, popped);
            }
        };
        if retry_first {
            pop_retries(&mut popped);
        }
        if self.queue_id < 0 {
            self.pop_queues(broker, &self.topic, queue_nums, from, &mut popped);
        } else {
            self.pop_queue(broker, &self.topic, self.queue_id, &mut popped);
        }
        if !retry_first {
            pop_retries(&mut popped);
        }
        popped
    }

    fn pop_queues(&self, broker: &Broker, topic: &str, queue_nums: i32, from: i32, popped: &mut Popped) {
        let is_meant = |queue_id: &i32| {
            *topic != *self.topic
                || self.queues.as_ref().is_none_or(|queues| queues.binary_search(queue_id).is_ok())
        };
        let is_downwards = broker.keys().priority_order_asc;
        let places = (0..queue_nums).map(|at| if is_downwards { queue_nums - 1 - at } else { at });
        for queue_id in places.map(|at| (from + at) % queue_nums).filter(is_meant) {
            self.pop_queue(broker, topic, queue_id, popped);
        }
    }

    fn pop_queue(&self, broker: &Broker, topic: &str, queue_id: i32, popped: &mut Popped) {
        let queue = self.group_queue(topic, queue_id);
        let in_order = self.order && *topic == *self.topic;
        let _lock = broker.pop.lock(queue);
        let mut offset = broker.pop_offset(queue, self.init_mode, true);
        if in_order {
            let (attempt, now_ms) = (self.attempt.as_deref(), popped.time.clock_ms);
            if broker.pop.orders.blocked_until_ms(queue, attempt, now_ms).is_some() {
                return;
            }
        }
        let left = self.max - popped.count;
        if left == 0 || popped.bytes >= BATCH_BYTES_MAX || popped.is_closed {
            popped.rest += (broker.store.max_offset_in_queue(topic, queue_id).0 - offset.0).max(0);
            return;
        }
        let mut found = self.read(broker, queue, offset, left);
        if matches!(
            found.status,
            GetMessageStatus::OffsetTooSmall
                | GetMessageStatus::OffsetOverflowBadly
                | GetMessageStatus::OffsetFoundNull
        ) {
            offset = found.next_begin_offset;
            broker.pop_committed(queue, offset);
            found = self.read(broker, queue, offset, left);
        }
        let (mut scan, scanned) = (Scan::of(topic, &found), found.message_count);
        if self.stops_at_fifo && !self.order && *topic == *self.topic && scan.has_fifo {
            popped.met_fifo = true;
            return;
        }
        if broker.chaos_holds_pop(&self.group, topic, in_order, &mut found) {
            return;
        }
        if found.message_count != scanned {
            // Chaos has shortened the read.
            scan = Scan::of(topic, &found);
        }
        if popped.queue_order == QueueOrder::RandomUntilPriority && scan.has_priority {
            // From before a restart, a seed or a former leader. The next round reads in priority order.
            broker.note_priority(&self.topic);
            popped.rest += (found.max_offset.0 - offset.0).max(0);
            (popped.is_closed, popped.has_unread) = (true, true);
            return;
        }
        let next = found.next_begin_offset;
        popped.is_closed =
            popped.queue_order == QueueOrder::Priority && offset < next && next < found.max_offset;
        let offsets = scan.offsets;
        // Recorded before the committed offset passes the messages, which would look skipped otherwise.
        let read = || QueueRead {
            // A message can be stored after the pop began.
            at_ms: broker.clock.now_ms(),
            group: &self.group,
            topic,
            queue_id,
            offsets: offset.0..next.0,
            client: self.client,
            filter: &self.filter,
            expression: &self.expression,
            client_tags: "",
        };
        if !offsets.is_empty() {
            // Timed before the checkpoint, whose retry may follow at once.
            let read = read();
            let receipt = ReceiptHandle {
                start_offset: offset.0,
                pop_time_ms: popped.time.receipt_ms,
                invisible_ms: self.invisible_ms,
                revive_queue_id: if in_order { ORDERLY } else { popped.revive_queue_id },
            };
            let counts = if in_order {
                let (attempt, time_ms) = (self.attempt.as_deref(), popped.time.receipt_ms);
                let invisible_ms = popped.time.clock_ms + self.invisible_ms - time_ms;
                let counts = broker.pop.orders.popped(queue, attempt, time_ms, invisible_ms, &offsets);
                broker.events.popped_in_order(&read, &offsets);
                broker.saving.soon();
                Some(counts)
            } else if leave_check_point(broker, queue, &receipt, &offsets, popped.time.clock_ms) {
                broker.events.popped(&read, &offsets);
                broker.pop_committed(queue, next);
                None
            } else {
                popped.rest += found.message_count as i64;
                return;
            };
            popped.count += found.message_count;
            popped.bytes += found.message_bytes;
            popped.rest += (found.max_offset.0 - next.0).max(0);
            // A retry topic that is popped by its own name is a topic like any other.
            let kind = if *topic == *self.topic { TopicKind::Normal } else { TopicKind::of(topic) };
            popped.taken.push(Taken { topic: topic.into(), kind, queue_id, receipt, offsets, counts, found });
        } else if matches!(
            found.status,
            // Found messages are damaged, all of them.
            GetMessageStatus::Found
                | GetMessageStatus::NoMatchedMessage
                | GetMessageStatus::MessageWasRemoving
        ) {
            if found.status == GetMessageStatus::NoMatchedMessage {
                broker.events.popped(&read(), &[]);
            }
            broker.pop_committed(queue, next);
            popped.rest += (found.max_offset.0 - next.0).max(0);
            // Only after progress, or the next read would be the same one.
            let has_moved =
                broker.offsets.query(&self.group, topic, queue_id).is_some_and(|now| now > offset);
            popped.has_unread |= has_moved && next < found.max_offset;
        }
    }

    fn read(&self, broker: &Broker, queue: GroupQueue<'_>, offset: QueueOffset, count: usize) -> ReadOutcome {
        let by_code = |code| self.filter.matches_code(code);
        let by_record = |record: &[u8]| self.filter.matches_record(record);
        let by_record: Option<RecordFilter<'_>> = self.filter.needs_record().then_some(&by_record);
        let limits = ReadLimits::messages(count);
        broker.store.read(queue.topic, queue.queue_id, offset, &limits, &by_code, by_record)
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

/// Records what is about to be given out; says whether that succeeded.
fn leave_check_point(
    broker: &Broker,
    queue: GroupQueue<'_>,
    receipt: &ReceiptHandle,
    offsets: &[i64],
    now_ms: i64,
) -> bool {
    let key = Key::new(queue, receipt);
    if let Err(refusal) = check_point(broker, receipt, &key, offsets, Redelivery::Counted, now_ms) {
        let (topic, group) = (queue.topic, queue.group);
        tracing::warn!(
            topic,
            group,
            cause = refusal.remark,
            "cannot store the POP checkpoint, so no messages were delivered"
        );
        return false;
    }
    broker.stats.topic(queue.topic).group(queue.group).check_pointed();
    true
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
