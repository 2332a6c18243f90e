//! The effects of `rmq-lite run --chaos` on sends, pulls, pops and the list of a group's members.
//!
//! [`Chaos`] picks the messages. Each hook here costs one load without it. Only topics and groups of applications are
//! affected. Lost acknowledgements, which duplicate popped messages, are in `pop/lost_ack.rs`. Apache has no counterpart.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use rmq_lite_system::chaos::{Chaos, Delivery, Kind};
use rmq_lite_text::coded;

use super::Broker;
use super::name::{RETRY_PREFIX, is_group_topic, is_system_group};
use super::topic::queue_ids;
use crate::remoting::{Answer, Call, CodedRefusal, Outcome, Peer, Protocol};
use crate::store::{PhysicalOffset, QueueOffset, ReadOutcome};
use crate::wire::body::heartbeat::{ConsumeType, MessageModel};
use crate::wire::code::{request, response};
use crate::wire::command::{Body, Reply};
use crate::wire::fields::shorten;
use crate::wire::header::pull::PullMessageRequestHeader;
use crate::wire::header::send::SendMessageRequestHeader;
use crate::wire::message::{MessageRecord, property, property_name};

/// Time for a client to answer an early check, or to finish a message before its duplicate arrives.
const HEAD_START: Duration = Duration::from_millis(100);
/// How often a waiting pop, a held response or a rebalance looks again.
const POLL: Duration = Duration::from_millis(20);
/// How many times [`Chaos::hold`] a rebalance waits at each step. Java clients rebalance at most once a second.
const PATIENCE: u32 = 10;
/// The client ID of the extra member. It sorts first, so it gets the first queues and the retry queue.
const EXTRA_MEMBER: &str = "0.0.0.0@rmq-lite-chaos";
/// How the producer groups of rmq-lite's own commands begin; these do not retry.
const OWN_PRODUCERS: &str = "rmq-lite";
/// The bit of a pull's `sysFlag` that lite pull consumers set.
const LITE_PULL: i32 = 1 << 4;

/// A picked send.
struct PickedSend {
    kind: Kind,
    topic: String,
    id: String,
    ordinal: u64,
}

/// A member of a group that pulls a topic.
struct Puller {
    group: String,
    topic: String,
    /// See [`Delivery::member`].
    member: Option<u64>,
    is_push: bool,
}

impl Puller {
    fn delivery(&self, ordinal: u64) -> Delivery {
        Delivery { group: self.group.clone(), member: self.member, topic: self.topic.clone(), ordinal }
    }
}

/// Sends.
impl Broker {
    /// Returns the response to a remoting send, or what chaos makes of it.
    #[inline]
    pub(super) fn chaos_after_send(
        self: &Arc<Self>,
        call: &Call<SendMessageRequestHeader>,
        outcome: Outcome,
    ) -> Outcome {
        if self.faults.chaos().is_none() || matches!(outcome, Outcome::Now(Err(_))) {
            return outcome;
        }
        let Some(send) = self.pick_send(call) else { return outcome };
        let broker = self.clone();
        Outcome::later(async move {
            let reply = outcome.answer().await?;
            broker.disturb_send(send).await?;
            Ok(reply)
        })
    }

    /// Does the same for a message that was stored for a gRPC client.
    pub(super) async fn chaos_after_grpc_send(
        &self,
        call: &Call<SendMessageRequestHeader>,
    ) -> Result<(), CodedRefusal> {
        match self.faults.chaos().and_then(|_| self.pick_send(call)) {
            Some(send) => Box::pin(self.disturb_send(send)).await,
            None => Ok(()),
        }
    }

    #[cold]
    fn pick_send(&self, call: &Call<SendMessageRequestHeader>) -> Option<PickedSend> {
        let header = &call.header;
        let is_own = call.peer.protocol() == Protocol::InProcess
            || call.peer.protocol() == Protocol::Remoting && header.producer_group.starts_with(OWN_PRODUCERS);
        if call.oneway || is_own {
            return None;
        }
        let chaos = self.chaos_for("", &header.topic)?;
        let value = |name| property(header.properties.as_deref().unwrap_or_default(), name);
        // A half message that is sent again would leave the first one open until its regular check.
        let is_half = value(property_name::TRAN_MSG).is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let kind = if is_half { Kind::EarlyCheck } else { Kind::LostResponse };
        let ordinal = chaos.picks_send(kind, &header.topic)?;
        if is_half && value("CHECK_IMMUNITY_TIME_IN_SECONDS").is_some() {
            return None;
        }
        let id = value(property_name::UNIQ_KEY).map_or_else(|| format!("#{}", ordinal + 1), str::to_owned);
        Some(PickedSend { kind, topic: header.topic.to_string(), id, ordinal })
    }

    async fn disturb_send(&self, send: PickedSend) -> Result<(), CodedRefusal> {
        let Some(chaos) = self.faults.chaos() else { return Ok(()) };
        let (topic, number, id) = (&send.topic, send.ordinal + 1, shorten(&send.id));
        if send.kind == Kind::EarlyCheck {
            if self.check_transaction_early(topic, &send.id) {
                chaos.record(format!(
                    "early transaction check: transaction {number} of topic \"{topic}\" (ID {id}) was checked before its \
                     producer had decided"
                ));
                // The producer starts its local transaction when it gets the response.
                tokio::time::sleep(HEAD_START).await;
            }
        } else if chaos.loses_once(topic, id) {
            chaos.record(format!(
                "lost send response: send {number} to topic \"{topic}\" (ID {id}) was stored, but its producer got an error"
            ));
            let remark = coded!(
                "chaos-response-lost",
                "`rmq-lite run --chaos` dropped the response to this send; send the message again"
            );
            return Err(CodedRefusal::new(response::SYSTEM_ERROR, remark));
        }
        Ok(())
    }
}

/// Pulls.
impl Broker {
    /// Serves a pull with `serve`; chaos may delay the response and start a rebalance.
    #[inline]
    pub(super) fn chaos_around_pull(
        self: &Arc<Self>,
        call: Call<PullMessageRequestHeader>,
        serve: impl FnOnce(Call<PullMessageRequestHeader>) -> Outcome,
    ) -> Outcome {
        let header = &call.header;
        let puller = self
            .faults
            .chaos()
            .and_then(|_| self.puller(&header.consumer_group, &header.topic, call.peer.id()));
        let is_lite = call.code == request::LITE_PULL_MESSAGE || header.sys_flag & LITE_PULL != 0;
        let outcome = serve(call);
        match puller {
            Some(puller) => self.disturb_pull(puller, is_lite, outcome),
            None => outcome,
        }
    }

    #[cold]
    fn disturb_pull(self: &Arc<Self>, puller: Puller, is_lite: bool, outcome: Outcome) -> Outcome {
        let broker = self.clone();
        Outcome::later(async move {
            let mut answer = outcome.answer().await;
            let delay = broker.after_pull(&puller, is_lite, &answer).filter(|delay| !delay.is_zero());
            if let (Some(delay), Ok(reply)) = (delay, &mut answer) {
                broker.hold_response(reply, delay).await;
            }
            answer
        })
    }

    /// Waits with a pull's response, but drops its messages as soon as a reset has removed them.
    async fn hold_response(&self, reply: &mut Reply, delay: Duration) {
        let Body::Many(pieces) = &reply.body else { return };
        let Some(Ok(first)) = pieces.first().map(|piece| MessageRecord::decode(piece)) else { return };
        let at = PhysicalOffset(first.physical_offset);
        let removed = async {
            while !self.store.is_cleared(at) {
                tokio::time::sleep(POLL).await;
            }
        };
        if tokio::time::timeout(delay, removed).await.is_err() && !self.store.is_cleared(at) {
            return;
        }
        (reply.code, reply.remark) = (response::PULL_RETRY_IMMEDIATELY, Some("MESSAGE_WAS_REMOVING".into()));
        reply.body = Body::default();
    }

    /// Starts a rebalance if a pulled message calls for one, and returns how long the response is held back.
    fn after_pull(self: &Arc<Self>, puller: &Puller, is_lite: bool, answer: &Answer) -> Option<Duration> {
        let chaos = self.faults.chaos()?;
        let Body::Many(pieces) = &answer.as_ref().ok()?.body else { return None };
        let messages = self.numbered(chaos, pieces);
        let is_orderly = self.locks.any_live(&puller.group, self.clock.now_ms());
        // Some orderly clients keep the lock of a queue that they give up for 20 s or longer.
        if (puller.is_push || is_lite) && puller.member.is_none() && !is_orderly {
            let is_due = |ordinal: u64| {
                chaos.picks(Kind::Rebalance, ordinal)
                    && chaos.affects_once(Kind::Rebalance, &puller.delivery(ordinal), 0)
            };
            if let Some((ordinal, record)) = messages.iter().find(|(ordinal, _)| is_due(*ordinal)) {
                let (broker, group) = (Arc::downgrade(self), puller.group.clone());
                let task = rebalance(broker, chaos.clone(), group, describe(*ordinal, record));
                chaos.life.spawn("chaos rebalance", task);
            }
        }
        let (ordinal, first) = messages.first()?;
        // An orderly client discards the duplicate of a message that it has not started yet.
        let pause =
            if is_orderly && chaos.picks(Kind::Duplicate, *ordinal) { HEAD_START } else { Duration::ZERO };
        Some(pause.max(self.hold_back(chaos, &puller.delivery(*ordinal), first)))
    }

    /// Shortens the result of a pull, so that a duplicate is its last message and a held one its first.
    #[inline]
    pub(super) fn chaos_cut_pull(&self, group: &str, topic: &str, found: &mut ReadOutcome) {
        if let Some(chaos) = self.chaos_for(group, topic) {
            self.shorten_read(chaos, found, true);
        }
    }

    /// Returns where a client continues after a pull: at the last message once more, if that is to be duplicated.
    #[inline]
    pub(super) fn chaos_next_offset(
        &self,
        group: &str,
        topic: &str,
        peer: u64,
        found: &ReadOutcome,
    ) -> QueueOffset {
        let repeated =
            self.faults.chaos().and_then(|chaos| self.repeat_last(chaos, group, topic, peer, found));
        repeated.unwrap_or(found.next_begin_offset)
    }

    #[cold]
    fn repeat_last(
        &self,
        chaos: &Chaos,
        group: &str,
        topic: &str,
        peer: u64,
        found: &ReadOutcome,
    ) -> Option<QueueOffset> {
        // A lite pull consumer that has one offset twice in its cache commits nothing for it.
        let puller = self.puller(group, topic, peer).filter(|puller| puller.is_push)?;
        let (ordinal, last) = self.numbered(chaos, &found.records).pop()?;
        let repeats = chaos.picks(Kind::Duplicate, ordinal)
            && chaos.affects_once(Kind::Duplicate, &puller.delivery(ordinal), 0);
        repeats.then(|| {
            record_duplicate(chaos, group, ordinal, &last);
            QueueOffset(last.queue_offset)
        })
    }

    /// Returns `None` unless the connection is a member of the group, as that of a tool is not.
    #[cold]
    fn puller(&self, group: &str, topic: &str, peer: u64) -> Option<Puller> {
        self.chaos_for(group, topic)?;
        self.consumers.with_group(group, |online| {
            online.members.contains_key(&peer).then(|| Puller {
                group: group.to_owned(),
                topic: topic.to_owned(),
                member: (online.message_model == MessageModel::Broadcasting).then_some(peer),
                is_push: online.consume_type != ConsumeType::ConsumeActively,
            })
        })?
    }
}

/// Pops.
impl Broker {
    /// Shortens what a pop has read from a queue; says whether the pop must leave the queue alone for now.
    #[inline]
    pub(super) fn chaos_holds_pop(
        &self,
        group: &str,
        topic: &str,
        in_order: bool,
        found: &mut ReadOutcome,
    ) -> bool {
        self.chaos_for(group, topic).is_some_and(|chaos| {
            self.shorten_read(chaos, found, in_order);
            self.numbered(chaos, &found.records).first().is_some_and(|(ordinal, first)| {
                let delivery = Delivery {
                    group: group.to_owned(),
                    member: None,
                    topic: topic.to_owned(),
                    ordinal: *ordinal,
                };
                !self.hold_back(chaos, &delivery, first).is_zero()
            })
        })
    }

    /// Resolves when a waiting pop should look for messages that were held back; never without chaos.
    pub(super) async fn chaos_release(&self) {
        if self.faults.chaos().is_none() {
            return std::future::pending().await;
        }
        Box::pin(tokio::time::sleep(POLL)).await;
    }
}

/// Groups.
impl Broker {
    /// Returns the extra member that a real member sees in its group during a rebalance.
    pub(super) fn chaos_extra_member(&self, group: &str, peer: &Peer) -> Option<String> {
        let chaos = self.faults.chaos()?;
        let is_member = self.consumers.with_group(group, |online| online.members.contains_key(&peer.id()))?;
        (is_member && chaos.show_extra_member(group)).then(|| EXTRA_MEMBER.to_owned())
    }

    /// Returns how many of a group's pending messages may be due to chaos.
    pub(super) fn chaos_extra_messages(&self, group: &str) -> i64 {
        let count = |chaos: &Arc<Chaos>| chaos.extra_messages(group, &self.offsets.topics_of_group(group));
        self.faults.chaos().map_or(0, count) as i64
    }

    /// Commits where a group began in each queue without an offset, because a client that gets such a queue back would
    /// start at its end. Returns false, and commits nothing, while the group cannot rebalance without that risk.
    fn prepare_rebalance(&self, group: &str) -> bool {
        let Some(online) = self.consumers.group(group) else { return false };
        let mut starts = Vec::new();
        for config in online.subscriptions.keys().filter_map(|topic| self.topics.get(topic)) {
            let topic = &config.topic_name;
            for queue_id in
                (0..config.read_queue_nums).filter(|id| self.offsets.query(group, topic, *id).is_none())
            {
                match self.offsets.begun(group, topic, queue_id) {
                    Some(begun) => starts.push((config.clone(), queue_id, begun)),
                    None if topic.starts_with(RETRY_PREFIX) => {}
                    None => return false,
                }
            }
        }
        let can_rebalance =
            online.members.values().all(|member| member.peer.protocol() == Protocol::Remoting)
                && self.group_config_or_default(group).notify_consumer_ids_changed_enable;
        for (config, queue_id, begun) in starts.into_iter().filter(|_| can_rebalance) {
            self.offsets.commit(group, &config.topic_name, queue_id, begun);
        }
        can_rebalance
    }
}

/// Lets an extra member join a group and leave again; `cause` is the message that triggered it.
async fn rebalance(broker: Weak<Broker>, chaos: Arc<Chaos>, group: String, cause: String) {
    let notify = || broker.upgrade().map(|broker| broker.notify_consumers(&group));
    let is_prepared =
        until(&chaos, PATIENCE, &|| broker.upgrade().is_some_and(|broker| broker.prepare_rebalance(&group)))
            .await;
    if !is_prepared || !chaos.add_extra_member(&group) {
        return;
    }
    notify();
    if until(&chaos, PATIENCE, &|| chaos.is_extra_member_seen(&group)).await {
        chaos.record(format!("rebalance: another consumer briefly joined group \"{group}\" after {cause}"));
        until(&chaos, 1, &|| false).await;
    }
    chaos.remove_extra_member(&group);
    notify();
}

/// Waits for a condition for at most `holds` times [`Chaos::hold`]; says whether it came true.
async fn until(chaos: &Chaos, holds: u32, condition: &(dyn Fn() -> bool + Sync)) -> bool {
    let mut waited = Duration::ZERO;
    while waited < chaos.hold() * holds {
        if condition() {
            return true;
        }
        tokio::time::sleep(POLL).await;
        waited += POLL;
    }
    false
}

/// Messages.
impl Broker {
    /// Returns the server's chaos, if it has one that applies to this group and topic.
    #[inline]
    pub(super) fn chaos_for(&self, group: &str, topic: &str) -> Option<&Arc<Chaos>> {
        self.faults.chaos().filter(|_| self.is_of_application(group, topic))
    }

    #[cold]
    fn is_of_application(&self, group: &str, topic: &str) -> bool {
        !is_group_topic(topic)
            && !is_system_group(group)
            && !self.topics.is_system(topic)
            && self.topics.get(topic).is_some()
    }

    /// Counts the messages that a record's topic has stored before it, in all queues. Unlike a counter of sends, this also
    /// covers seeded, delayed and committed messages.
    pub(super) fn ordinal(&self, record: &MessageRecord<'_>) -> u64 {
        let Some(config) = self.topics.get(record.topic) else { return 0 };
        let earlier_in = |queue_id| {
            let (min, max) = self.queue_bounds(record.topic, queue_id);
            let (mut low, mut high) = (min, max);
            while low < high {
                let middle = low + (high - low) / 2;
                let entry = self.store.queue_entries(record.topic, queue_id, QueueOffset(middle), 1).pop();
                if entry.is_some_and(|entry| entry.physical_offset.0 < record.physical_offset) {
                    low = middle + 1;
                } else {
                    high = middle;
                }
            }
            low.abs_diff(min)
        };
        queue_ids(&config).map(earlier_in).sum()
    }

    /// Returns the records of a read with their ordinals, or nothing if no kind can pick any of them.
    #[cold]
    fn numbered<'a>(&self, chaos: &Chaos, pieces: &'a [Bytes]) -> Vec<(u64, MessageRecord<'a>)> {
        let records: Vec<_> =
            pieces.iter().flat_map(|piece| MessageRecord::decode_all(piece).flatten()).collect();
        let (Some(first), Some(last)) = (records.first(), records.last()) else { return Vec::new() };
        let ordinals = self.ordinal(first)..=self.ordinal(last);
        let kinds = [Kind::Duplicate, Kind::Reorder, Kind::Rebalance];
        if !kinds.into_iter().any(|kind| chaos.picks_any(kind, ordinals.clone())) {
            return Vec::new();
        }
        records.into_iter().map(|record| (self.ordinal(&record), record)).collect()
    }

    /// Ends a read before a message that is to be held back and, with `after_duplicate`, after one that is to be
    /// duplicated. So the effect does not depend on how messages are batched, and a duplicate follows its original directly.
    #[cold]
    fn shorten_read(&self, chaos: &Chaos, found: &mut ReadOutcome, after_duplicate: bool) {
        let messages = self.numbered(chaos, &found.records);
        let ends_between = |pair: &[(u64, MessageRecord<'_>)]| {
            after_duplicate && chaos.picks(Kind::Duplicate, pair[0].0)
                || chaos.picks(Kind::Reorder, pair[1].0)
        };
        let Some(last) = messages.windows(2).position(ends_between) else { return };
        let next = QueueOffset(messages[last].1.queue_offset + 1);
        let records = found.records.iter().flat_map(|piece| {
            let intact = MessageRecord::decode_with_bytes(piece).filter(|(_, record)| record.is_ok());
            intact.map(|(bytes, _)| piece.slice_ref(bytes))
        });
        found.records = records.take(last + 1).collect();
        found.message_count = found.records.len();
        found.message_bytes = found.records.iter().map(Bytes::len).sum();
        found.next_begin_offset = next;
    }

    /// Returns for how much longer a message is held back. Its queue waits behind it.
    fn hold_back(&self, chaos: &Chaos, delivery: &Delivery, record: &MessageRecord<'_>) -> Duration {
        let can_reorder = || {
            self.topics.get(record.topic).is_some_and(|config| {
                // The queues of a priority topic are its priorities.
                config.read_queue_nums > 1
                    && config.attributes.get("message.type").is_none_or(|kind| kind != "PRIORITY")
            }) && record.property(property_name::PRIORITY).is_none()
        };
        if !chaos.picks(Kind::Reorder, delivery.ordinal) || !can_reorder() {
            return Duration::ZERO;
        }
        let now_ns = self.clock.elapsed_ns();
        if chaos.affects_once(Kind::Reorder, delivery, now_ns) {
            let (message, group) = (describe(delivery.ordinal, record), &delivery.group);
            chaos.record(format!(
                "reordering: {message} and the rest of its queue were held back from group \"{group}\" for {} ms",
                chaos.hold().as_millis()
            ));
        }
        let left =
            |since_ns| chaos.hold().saturating_sub(Duration::from_nanos(now_ns.saturating_sub(since_ns)));
        chaos.affected_at_ns(Kind::Reorder, delivery).map_or(Duration::ZERO, left)
    }
}

/// Lists a duplicate delivery among the injected events.
pub(super) fn record_duplicate(chaos: &Chaos, group: &str, ordinal: u64, record: &MessageRecord<'_>) {
    let message = describe(ordinal, record);
    chaos.record(format!("duplicate delivery: {message} was delivered again to group \"{group}\""));
}

fn describe(ordinal: u64, record: &MessageRecord<'_>) -> String {
    format!("message {} of topic \"{}\" (ID {})", ordinal + 1, record.topic, shorten(&record.message_id()))
}
