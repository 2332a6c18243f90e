//! Check points of popped messages: which are out, which were acknowledged, and which are offered again.
//!
//! A pop leaves a check point here and, as a timer message, in the revive log (`rmq_sys_REVIVE_LOG_<cluster>`); an
//! acknowledgement marks it here and goes to the log, too. When the invisible time is over, what was not acknowledged
//! goes to the group's retry topic for the topic, or to its dead letters after the last retry. The table in memory
//! decides; the log is for the next start and for an Apache broker, which reads nothing else: timers bring the check
//! point a second before its time and the acknowledgements at it, and one task per queue of the log reads along.
//! A check point that only the log knows is from before the start; it is given [`LOG_SLACK_MS`] for its
//! acknowledgements to arrive, and longer while the timers are behind with them. Progress in the log is the offset of
//! group `CID_RMQ_SYS_REVIVE_GROUP`: it waits at the first open check point, so a revived message is acknowledged there too.
//! A crash between a retry and that acknowledgement repeats the retry.
//! Mirrors `PopReviveService` and `PopBufferMergeService`; unlike there nothing is revived late, and consumers that were
//! switched to pulling get their retries where they read them.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, AtomicI64, Ordering};

use compact_str::CompactString;
use foldhash::HashSet;
use parking_lot::Mutex;

use super::log_record::{ACK_TAG, BATCH_ACK_TAG, CHECK_POINT_TAG, Key, LogRecord, Redelivery, SUSPENDED};
use super::points::{Met, Points};
use super::receipt::ReceiptHandle;
use crate::broker::delay::timer;
use crate::broker::inner::InnerMessage;
use crate::broker::strict::ApacheVersion;
use crate::broker::{Broker, name, retry};
use crate::clock::{Alarm, NEVER_MS};
use crate::joined::Joined;
use crate::remoting::Refusal;
use crate::store::{Arrival, QueueOffset, ReadLimits};
use crate::wire::body::pop::{AckMsg, MessageRequestMode, PopCheckPoint};
use crate::wire::code::response;
use crate::wire::fastjson;
use crate::wire::message::{MessageRecord, append_property, property_name};

mod discard;
mod earlier;

/// Group whose offsets are the progress in the revive log.
pub(in crate::broker) const REVIVE_GROUP: &str = "CID_RMQ_SYS_REVIVE_GROUP";
/// How much earlier than its acknowledgements a check point comes out of the timer (`ackTimeInterval`).
const CHECK_POINT_AHEAD_MS: i64 = 1_000;
/// How long a check point from before the start waits for acknowledgements from before the start.
const LOG_SLACK_MS: i64 = 2_000;
/// Pause after a message that could not be put into the retry topic.
const AGAIN_MS: i64 = 10_000;
/// Records of the log, or due check points, that are handled before others may run.
const BATCH_MAX: usize = 512;
/// Room for the properties of a record of the log besides its unique key, with those that the timer adds.
const PROPERTIES_BYTES_USUAL: usize = 192;

/// The messages of one queue that a group has popped and not acknowledged, whose time is not over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Out {
    /// How many.
    pub messages: i64,
    /// Queue offset of the first.
    pub first: i64,
}

/// What is out of every queue at a moment. It lacks what orderly groups hold, which they have not committed.
#[derive(Debug, Default)]
pub struct InvisibleMessages {
    /// By group, topic and queue.
    groups: HashMap<CompactString, HashMap<CompactString, OutOfQueues>>,
}

/// By queue.
type OutOfQueues = HashMap<i32, Out>;

impl InvisibleMessages {
    /// Returns what a group has of one queue.
    pub fn of(&self, group: &str, topic: &str, queue_id: i32) -> Option<Out> {
        self.groups.get(group)?.get(topic)?.get(&queue_id).copied()
    }

    /// Returns the groups that have messages out.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &str> {
        self.groups.keys().map(|group| &**group)
    }

    /// Returns the topics of which a group has messages out, retry topics included.
    pub(crate) fn topics_of(&self, group: &str) -> impl Iterator<Item = &str> {
        self.groups.get(group).into_iter().flat_map(HashMap::keys).map(|topic| &**topic)
    }
}

/// The revive log of one broker and what is out of each of its queues.
///
/// Lock order: the lock of `points` is a leaf.
pub struct ReviveLog {
    topic: String,
    queues: Vec<Queue>,
    /// Queue of the next pop.
    next: AtomicI32,
    earlier: earlier::EarlierPops,
}

#[derive(Default)]
struct Queue {
    points: Mutex<Points>,
    /// Offset up to which the log is in `points`.
    followed: AtomicI64,
    /// Something came into the log, or is due earlier than all else.
    alarm: Alarm,
}

impl ReviveLog {
    /// Makes the tables of a cluster's log with this many queues.
    pub fn new(cluster: &str, queue_nums: i32) -> Self {
        let queues = (0..queue_nums.max(1)).map(|_| Queue::default()).collect();
        Self {
            topic: format!("rmq_sys_REVIVE_LOG_{cluster}"),
            queues,
            next: AtomicI32::new(0),
            earlier: earlier::EarlierPops::default(),
        }
    }

    /// Returns the number of queues.
    pub(super) fn queue_nums(&self) -> i32 {
        self.queues.len() as i32
    }

    /// Forgets every check point.
    pub(crate) fn clear(&self) {
        self.replace_tables(Points::default);
    }

    /// Does the same when the log is emptied too, which voids every receipt.
    pub(super) fn reset(&self) {
        self.replace_tables(Points::after_reset);
    }

    fn replace_tables(&self, table: fn() -> Points) {
        self.earlier.discard();
        for queue in &self.queues {
            *queue.points.lock() = table();
            queue.alarm.ring();
        }
    }

    /// Returns what is out: the messages of each check point that were not acknowledged.
    pub(crate) fn all_out(&self) -> Vec<(Key, Vec<i64>)> {
        self.queues.iter().flat_map(|queue| queue.points.lock().all_out()).collect()
    }

    /// Returns the log's topic and, by queue, the first offset that is not reflected in [`ReviveLog::all_out`] yet.
    pub(crate) fn unread(&self, broker: &Broker) -> (&str, Vec<i64>) {
        let first = |(queue_id, queue): (i32, &Queue)| {
            let committed = broker.offsets.query(REVIVE_GROUP, &self.topic, queue_id);
            queue.followed.load(Ordering::Relaxed).max(committed.map_or(0, |offset| offset.0 + 1))
        };
        (&self.topic, (0..).zip(&self.queues).map(first).collect())
    }

    /// Lets a group have messages again at once that it had popped.
    pub(crate) fn offer_again(&self, key: Key, offsets: &[i64], now_ms: i64) {
        if let Some(queue) = self.queues.first() {
            queue.points.lock().add(key, offsets, now_ms);
            queue.alarm.ring();
        }
    }

    /// Returns the queue for the next pop.
    pub(super) fn next_queue(&self) -> i32 {
        self.next.fetch_add(1, Ordering::Relaxed).rem_euclid(self.queue_nums())
    }

    /// Notes the end of the log after new arrivals.
    pub fn arrived(&self, arrivals: &[Arrival]) {
        for arrival in arrivals.iter().filter(|arrival| *arrival.topic == *self.topic) {
            if let Some(queue) = self.queues.get(arrival.queue_id as usize) {
                queue.alarm.ring();
            }
        }
    }

    /// Returns what is out now; after a pop or an acknowledgement, takes time in proportion to it.
    pub(crate) fn out(&self) -> InvisibleMessages {
        self.popped(true, None)
    }

    /// Returns the same for these groups only.
    pub(crate) fn out_of(&self, groups: &HashSet<&str>) -> InvisibleMessages {
        self.popped(true, Some(groups))
    }

    /// Returns what is out now and was not put off by the client.
    pub(crate) fn unanswered(&self) -> InvisibleMessages {
        self.popped(false, None)
    }

    /// Returns the same for these groups only.
    pub(crate) fn unanswered_of(&self, groups: &HashSet<&str>) -> InvisibleMessages {
        self.popped(false, Some(groups))
    }

    fn popped(&self, also_put_off: bool, only: Option<&HashSet<&str>>) -> InvisibleMessages {
        #[cfg(test)]
        crate::store::tests::reads::count_one();
        let mut groups = HashMap::<CompactString, HashMap<CompactString, OutOfQueues>>::new();
        for queue in &self.queues {
            queue.points.lock().for_each_out(also_put_off, |key, count, first| {
                if only.is_some_and(|only| !only.contains(&*key.group)) {
                    return;
                }
                let topics = groups.entry(key.group.clone()).or_default();
                let queues = topics.entry(key.topic.clone()).or_default();
                let out = queues.entry(key.queue_id).or_insert(Out { messages: 0, first });
                *out = Out { messages: out.messages + count, first: out.first.min(first) };
            });
        }
        InvisibleMessages { groups }
    }

    fn queue(&self, queue_id: i32) -> Option<&Queue> {
        self.queues.get(usize::try_from(queue_id).ok()?)
    }

    /// Notes that the client has asked for the messages of a check point at another time.
    pub(super) fn put_off(&self, queue_id: i32, key: &Key) {
        if let Some(queue) = self.queue(queue_id) {
            queue.points.lock().put_off(key);
        }
    }

    /// Says whether a timer's message is one of this log.
    pub(crate) fn is_for(&self, timer: &MessageRecord<'_>) -> bool {
        timer.property(property_name::REAL_TOPIC) == Some(&*self.topic)
    }

    /// Says what an acknowledgement would meet.
    pub(super) fn meets(&self, queue_id: i32, key: &Key, offset: i64) -> Met {
        self.queue(queue_id).map_or(Met::Unknown, |queue| queue.points.lock().meets(key, offset))
    }
}

/// Leaves a check point: in memory, and in the log for the next start. The invisible time counts from `now_ms`.
/// Refuses what the timer refuses.
pub(super) fn check_point(
    broker: &Broker,
    receipt: &ReceiptHandle,
    key: &Key,
    offsets: &[i64],
    redelivery: Redelivery,
    now_ms: i64,
) -> Result<(), Refusal> {
    let ReceiptHandle { revive_queue_id, invisible_ms, .. } = *receipt;
    let revive_time_ms = key.pop_time_ms.saturating_add(invisible_ms);
    let diff = |offset: &i64| (offset - key.start_offset) as i32;
    let point = PopCheckPoint {
        broker_name: broker.keys().broker_name.clone(),
        c_id: key.group.as_str().to_owned(),
        queue_offset_diff: offsets.iter().map(diff).collect(),
        invisible_time: invisible_ms,
        num: offsets.len() as i8,
        pop_time: key.pop_time_ms,
        queue_id: key.queue_id,
        revive_time: revive_time_ms,
        start_offset: key.start_offset,
        topic: key.topic.as_str().to_owned(),
        ..PopCheckPoint::default()
    };
    let log = &broker.pop.log;
    let Some(queue) = log.queue(revive_queue_id) else { return Ok(()) };
    let mut body = fastjson::to_string(&point);
    // The log must not bring the check point before it is known, and does so at once if its time is over.
    let mut points = queue.points.lock();
    let due_ms = now_ms.saturating_add(invisible_ms);
    points.add(key.clone(), offsets, due_ms);
    if redelivery == Redelivery::Suspended {
        points.suspend(key);
        body.insert_str(body.len() - 1, &format!(",{SUSPENDED}"));
    }
    let is_first = points.next_due_ms() == Some(due_ms);
    drop(points);
    let unique_key = unique_key(key, key.start_offset, &point.broker_name, "ck");
    let put = put(broker, revive_queue_id, CHECK_POINT_TAG, body, &unique_key, due_ms - CHECK_POINT_AHEAD_MS);
    if put.is_err() {
        queue.points.lock().remove(key);
    }
    if is_first {
        queue.alarm.ring();
    }
    put
}

/// Acknowledges messages of a check point, in the log and in memory. Returns those that were still out.
pub(super) fn acknowledge(
    broker: &Broker,
    revive_queue_id: i32,
    key: &Key,
    offsets: &[i64],
    revive_time_ms: i64,
) -> Result<Vec<i64>, Refusal> {
    let Some(queue) = broker.pop.log.queue(revive_queue_id) else { return Ok(Vec::new()) };
    let points = queue.points.lock();
    let open = |offset: &i64| match points.meets(key, *offset) {
        Met::Open => true,
        Met::Settled => false,
        // It can only be from before the start; once its time is over, the acknowledgement is too late.
        Met::Unknown => revive_time_ms > broker.clock.now_ms(),
    };
    let open: Vec<i64> = offsets.iter().copied().filter(open).collect();
    drop(points);
    if !open.is_empty() {
        put_ack(broker, revive_queue_id, key, &open, revive_time_ms)?;
        queue.points.lock().ack_all(key, &open);
    }
    Ok(open)
}

fn put_ack(
    broker: &Broker,
    queue_id: i32,
    key: &Key,
    offsets: &[i64],
    deliver_ms: i64,
) -> Result<(), Refusal> {
    let (tag, ack_offset, ack_offset_list) = match *offsets {
        [] => return Ok(()),
        [offset] => (ACK_TAG, offset, Vec::new()),
        _ => (BATCH_ACK_TAG, -1, offsets.to_vec()),
    };
    let ack = AckMsg {
        ack_offset,
        ack_offset_list,
        broker_name: broker.keys().broker_name.clone(),
        consumer_group: key.group.as_str().to_owned(),
        pop_time: key.pop_time_ms,
        queue_id: key.queue_id,
        start_offset: key.start_offset,
        topic: key.topic.as_str().to_owned(),
    };
    let unique_key = unique_key(key, ack_offset, &ack.broker_name, "ack");
    put(broker, queue_id, tag, fastjson::to_string(&ack), &unique_key, deliver_ms)
}

fn unique_key(key: &Key, offset: i64, broker_name: &str, tag: &str) -> String {
    Joined::by('@')
        .text(&key.topic)
        .number(key.queue_id)
        .number(offset)
        .text(&key.group)
        .number(key.pop_time_ms)
        .text(broker_name)
        .text(tag)
        .finish()
}

/// Refuses a group that would add properties to a record. Its name comes unchecked from an acknowledgement.
pub(super) fn check_separators(text: &str) -> Result<(), Refusal> {
    if memchr::memchr2(1, 2, text.as_bytes()).is_some() {
        let remark = "a consumer group's name must not contain U+0001 or U+0002";
        return Err(Refusal::new(response::MESSAGE_ILLEGAL, remark));
    }
    Ok(())
}

fn put(
    broker: &Broker,
    queue_id: i32,
    tag: &str,
    body: String,
    unique_key: &str,
    deliver_ms: i64,
) -> Result<(), Refusal> {
    check_separators(unique_key)?;
    let host = broker.store.options().store_host;
    let now_ms = broker.clock.now_ms();
    let mut message = InnerMessage::own(&broker.pop.log.topic, queue_id, host, now_ms, body.into());
    message.properties.reserve(unique_key.len() + PROPERTIES_BYTES_USUAL);
    append_property(&mut message.properties, property_name::TAGS, tag);
    append_property(&mut message.properties, property_name::UNIQ_KEY, unique_key);
    Ok(timer::put_own(broker, &broker.pop.log.topic, &mut message, deliver_ms)?)
}

/// Follows one queue of the log and revives what is due; ends with the broker.
pub(crate) async fn run(broker: Arc<Broker>, queue_id: i32) {
    let log = &broker.pop.log;
    let Some(queue) = log.queue(queue_id) else { return };
    log.load_earlier_pops(&broker);
    let committed = broker.offsets.query(REVIVE_GROUP, &log.topic, queue_id).map_or(-1, |offset| offset.0);
    let min = broker.store.min_offset_in_queue(&log.topic, queue_id).0;
    let mut read = min.max(committed + 1);
    let mut written = committed;
    let mut sleeper = queue.alarm.sleeper(&broker.clock);
    loop {
        let now_ms = broker.clock.now_ms();
        // Asked before the log is read: if true, the read finds everything that the timers had to bring.
        let all_brought = broker.timers.has_delivered(&broker.store, now_ms);
        let came = follow(&broker, queue, queue_id, &mut read);
        let all_read = all_brought && !came;
        if all_read {
            queue.points.lock().set_complete();
        }
        let revived = revive_due(&broker, queue, queue_id, now_ms, all_read);
        let settled = queue.points.lock().settled_before(read) - 1;
        if settled > written {
            written = settled;
            broker.offsets.commit(REVIVE_GROUP, &log.topic, queue_id, QueueOffset(settled));
            broker.saving.soon();
        }
        if came || revived {
            tokio::task::yield_now().await;
            continue;
        }
        let next_look_ms = queue.points.lock().next_look_ms(now_ms, all_brought);
        sleeper.sleep_until(next_look_ms.unwrap_or(NEVER_MS)).await;
    }
}

/// Reads on in the log; says whether there may be more.
fn follow(broker: &Broker, queue: &Queue, queue_id: i32, read: &mut i64) -> bool {
    let topic = &broker.pop.log.topic;
    if broker.store.max_offset_in_queue(topic, queue_id).0 <= *read {
        return false;
    }
    let limits = ReadLimits::messages(BATCH_MAX);
    let found = broker.store.read(topic, queue_id, QueueOffset(*read), &limits, &|_| true, None);
    let now_ms = broker.clock.now_ms();
    let mut points = queue.points.lock();
    let mut earlier_pops = HashSet::default();
    for bytes in &found.records {
        for record in MessageRecord::decode_all(bytes).flatten() {
            match LogRecord::decode(&record) {
                Some(LogRecord::CheckPoint { key, offsets, visible_ms }) => {
                    if is_valid(&offsets) {
                        let suspended =
                            (Redelivery::of(record.body) == Redelivery::Suspended).then(|| key.clone());
                        points.log(key, &offsets, restored_due_ms(visible_ms, now_ms), record.queue_offset);
                        if let Some(key) = suspended {
                            points.suspend(&key);
                        }
                    }
                }
                Some(LogRecord::Ack { key, offsets }) => {
                    points.ack_all(&key, &offsets);
                    earlier_pops.extend((!points.is_complete()).then_some((key.group, key.topic)));
                }
                None => tracing::warn!(
                    queue_id,
                    offset = record.queue_offset,
                    "the revive log has a record that is not a checkpoint"
                ),
            }
        }
    }
    let before = *read;
    *read = found.next_begin_offset.0.max(*read);
    queue.followed.store(*read, Ordering::Relaxed);
    drop(points);
    for (group, topic) in &earlier_pops {
        earlier::restore_retry_topics(broker, group, topic);
    }
    *read > before
}

fn is_valid(offsets: &[i64]) -> bool {
    (1..=64).contains(&offsets.len())
}

/// Returns when the messages of a check point from before the start are revived.
fn restored_due_ms(visible_ms: i64, now_ms: i64) -> i64 {
    visible_ms.max(now_ms).saturating_add(LOG_SLACK_MS)
}

/// Revives what is due now; says whether there may be more.
fn revive_due(broker: &Broker, queue: &Queue, queue_id: i32, now_ms: i64, all_read: bool) -> bool {
    for _ in 0..BATCH_MAX {
        let _copying = broker.copying();
        let Some((key, offsets)) = queue.points.lock().take_due(now_ms, all_read) else { return false };
        let (failed, revived): (Vec<i64>, Vec<i64>) = offsets.iter().partition(|&&offset| match revive(broker, &key, offset) {
            Ok(()) => false,
            Err(refusal) => {
                let Key { topic, group, queue_id, .. } = &key;
                tracing::warn!(%topic, %group, queue_id, offset, cause = refusal.remark, "cannot redeliver an unacknowledged POP message; will retry");
                true
            }
        });
        // It must follow its check point, so it takes the way through the timers while that is still there.
        let delay_ms = if queue.points.lock().is_logged(&key) { 0 } else { CHECK_POINT_AHEAD_MS };
        if let Err(refusal) = put_ack(broker, queue_id, &key, &revived, now_ms + delay_ms) {
            tracing::warn!(cause = refusal.remark, "cannot record a POP retry; a restart may repeat it");
        }
        queue.points.lock().revived(&key, &failed, now_ms + AGAIN_MS);
    }
    true
}

/// Offers one message again; nothing is left to do when message, topic or group are gone. The caller holds
/// [`Broker::copying`].
pub(crate) fn revive(broker: &Broker, key: &Key, offset: i64) -> Result<(), Refusal> {
    let topic = name::normal_topic(&key.topic, &key.group);
    let Some(group) = broker.groups.get(&key.group) else { return Ok(()) };
    let Some(config) = broker.readable_topic(topic) else { return Ok(()) };
    let limits = ReadLimits::messages(1);
    let found = broker.store.read(&key.topic, key.queue_id, QueueOffset(offset), &limits, &|_| true, None);
    let Some(bytes) = found.records.first() else { return Ok(()) };
    let Ok(record) = MessageRecord::decode(bytes) else { return Ok(()) };
    if crate::store::lmq::offset_when_read_from(&key.topic, &record) != offset {
        return Ok(());
    }
    let Ok(mut message) = InnerMessage::of_record(bytes, &record) else { return Ok(()) };
    let mut queue_nums = 1;
    message.queue_id = 0;
    let is_suspended = broker.pop.log.queues.iter().any(|queue| queue.points.lock().is_suspended(key));
    let dead = !is_suspended && record.reconsume_times >= group.retry_max_times;
    let mut is_pop_retry = false;
    message.topic = if dead {
        note_origin(&mut message, topic, &record);
        retry::dlq_topic(broker, &key.group)?.topic_name.clone()
    } else if broker.pop.modes.explicit(topic, &key.group) == Some(MessageRequestMode::Pull)
        || name::validate_popped(&key.group, topic).is_err()
    {
        // The group does not pop this topic any more, or did on an Apache broker; its own retry topic is what it reads.
        note_origin(&mut message, topic, &record);
        queue_nums = group.retry_queue_nums;
        name::retry_topic(&key.group)
    } else if *key.topic == *topic {
        is_pop_retry = true;
        let [first_form, second_form] = name::retry_topics(topic, &key.group);
        if broker.keys().enable_retry_topic_v2 { second_form } else { first_form }
    } else {
        is_pop_retry = true;
        key.topic.as_str().to_owned()
    };
    let host = broker.store.options().store_host;
    (message.born_host, message.store_host) = (host, host);
    message.reconsume_times = record.reconsume_times.saturating_add(i32::from(!is_suspended));
    if record.reconsume_times == 0 || message.property(property_name::FIRST_POP_TIME).is_none() {
        message.set_property(property_name::FIRST_POP_TIME, &key.pop_time_ms.to_string());
    }
    if !dead {
        retry::begin(broker, &key.group, &message.topic, queue_nums);
    }
    if is_pop_retry && broker.strict() != Some(ApacheVersion::V5_3) {
        message.set_property(property_name::ORIGIN_GROUP, &key.group);
        if broker.keys().use_separate_retry_queue {
            message.queue_id = key.queue_id;
            broker.topics.ensure_queues(&message.topic, config.write_queue_nums.max(key.queue_id + 1));
            if broker.offsets.query(&key.group, &message.topic, key.queue_id).is_none() {
                broker.offsets.commit(&key.group, &message.topic, key.queue_id, QueueOffset(0));
            }
        }
    }
    // Not by way of delay levels and timers: a delayed message that has come once does not wait again.
    broker.put_as_it_is(&mut message)?;
    broker.due.delivered();
    if dead {
        broker.stats.topic(topic).group(&key.group).gave_up();
    }
    Ok(())
}

fn note_origin(message: &mut InnerMessage, topic: &str, record: &MessageRecord<'_>) {
    message.set_property(property_name::RETRY_TOPIC, topic);
    if message.property(property_name::ORIGIN_MESSAGE_ID).is_none() {
        message.set_property(property_name::ORIGIN_MESSAGE_ID, &record.offset_message_id());
    }
}

/// Starts the tasks.
pub(crate) fn start(broker: &Arc<Broker>, life: &crate::lifecycle::Lifecycle) {
    broker.pop.log.earlier.expect(broker);
    for queue_id in 0..broker.pop.log.queue_nums() {
        life.spawn_until_cancelled("revive popped messages", run(broker.clone(), queue_id));
    }
}
