//! Pulls: a filtered range of a queue, and the wait for the next message.
//!
//! Flows in: PULL_MESSAGE (11) and LITE_PULL_MESSAGE (361). Flows out: records exactly as they are stored, as slices of
//! the mapped file. A pull that finds nothing new is held until a message arrives, its time-out expires or the server
//! stops. It then reads once more, with the expression that its group has by then; one that filters by SQL92 keeps
//! waiting while no new message matches. Mirrors `PullMessageProcessor` and `DefaultPullMessageResultHandler`.

mod expression;
pub mod hold;
pub(super) mod lite;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use bytestring::ByteString;

use super::Broker;
use super::client::Subscription;
use super::event::QueueRead;
use super::filter::{Filter, is_tag};
use super::name;
use super::offset::{Moved, ToldReset};
use super::refusal::{filter_not_supported, group_not_exist, subscription_parse_failed};
use super::rejected_reads::Restriction;
use super::topic::{Topic, perm};
use crate::remoting::{Call, Outcome, Refusal};
use crate::store::{GetMessageStatus, QueueOffset, QueueSlot, ReadLimits, ReadOutcome, RecordFilter};
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::body::heartbeat::MessageModel;
use crate::wire::body::topic::TopicConfig;
use crate::wire::code::{request, response};
use crate::wire::command::{Body, Reply};
use crate::wire::fields::{FieldText, detached};
use crate::wire::header::pull::PullMessageRequestHeader;
use rmq_lite_protocol::version::V5_0_0;
use rmq_lite_text::coded;

/// Bits of a pull's `sysFlag` (`PullSysFlag`).
mod sys_flag {
    pub(super) const COMMIT_OFFSET: i32 = 1;
    pub(super) const SUSPEND: i32 = 1 << 1;
    pub(super) const SUBSCRIPTION: i32 = 1 << 2;
}

/// Most messages that one pull gets, whatever it asks for.
const BATCH_MAX: i32 = 1024;
/// A held pull never waits longer, whatever it asks for.
const SUSPEND_MS_MAX: i64 = 600_000;

/// PULL_MESSAGE (11) and LITE_PULL_MESSAGE (361).
pub(super) fn pull_message(broker: &Arc<Broker>, call: Call<PullMessageRequestHeader>) -> Outcome {
    broker.chaos_around_pull(call, |call| {
        start(broker, call, true).unwrap_or_else(|refusal| Outcome::Now(Err(refusal)))
    })
}

fn pull_with_newer_expression(broker: &Arc<Broker>, mut call: Call<PullMessageRequestHeader>) -> Outcome {
    let broker = broker.clone();
    // Detached as in `hold`. The filter comes from the group, so the pull's own expression is dropped.
    let header = &mut call.header;
    (header.consumer_group, header.topic) = (detached(&header.consumer_group), detached(&header.topic));
    (header.subscription, header.proxy_froward_client_id) = (None, None);
    header.expression_type = header.expression_type.as_ref().map(detached);
    (call.body, call.remark) = (Bytes::new(), None);
    Outcome::later(async move {
        expression::learn(&broker, &call).await;
        match start(&broker, call, false)? {
            Outcome::Now(answer) => answer,
            Outcome::Later(answer) => answer.await,
        }
    })
}

/// A pull whose checks have passed.
struct Pull {
    /// Whether the filter comes from the group's heartbeats, so that a later one can change it.
    follows_group: bool,
    /// Clients before 5.0.0, such as Go's and Java 4.x, notice a closed connection only when a request times out.
    misses_disconnect: bool,
    group: ByteString,
    topic: ByteString,
    queue_id: i32,
    offset: QueueOffset,
    limits: ReadLimits,
    filter: Arc<Filter>,
    /// The subscription as text; empty for all messages.
    expression: ByteString,
    /// See [`QueueRead::client_tags`].
    client_tags: ByteString,
    topic_sys_flag: i32,
    group_sys_flag: i32,
    /// Ids of the broker that the group pulls from, and of the one that it uses when far behind.
    broker_ids: (i64, i64),
    came_ms: i64,
    client: SocketAddr,
    /// The number of the client's connection.
    peer: u64,
}

/// Serves a pull; a `patient` one waits until the broker knows its expression.
fn start(
    broker: &Arc<Broker>,
    call: Call<PullMessageRequestHeader>,
    patient: bool,
) -> Result<Outcome, Refusal> {
    let guard = broker.topics.guard();
    let known = broker.topics.find(&call.header.topic, &guard);
    let Some(pull) = check(broker, &call, known, patient)? else {
        return Ok(pull_with_newer_expression(broker, call));
    };
    let header = &call.header;
    let slot = known.and_then(|topic| topic.queue(pull.queue_id));
    let found = pull.read(broker, slot);
    let may_wait = header.sys_flag & sys_flag::SUSPEND != 0 && header.suspend_timeout_millis > 0;
    let answers =
        !(may_wait && waits_for_more(found.status, pull.offset)) || belongs_to_master(broker, &found);
    let commits = header.sys_flag & sys_flag::COMMIT_OFFSET != 0 && header.commit_offset >= 0;
    let commit = commits.then_some(QueueOffset(header.commit_offset));
    let next = answers.then_some(found.next_begin_offset);
    let queue = (&*pull.group, &*pull.topic, pull.queue_id);
    let replaced = match broker.offsets.pull_by(Some(pull.peer), queue, pull.offset, commit, next) {
        Ok(replaced) => replaced,
        Err(moved) => {
            if let Moved::ByReset(to) = moved {
                let reset =
                    ToldReset { peer: pull.peer, from: pull.offset, to, at_ms: broker.clock.liveness_ms() };
                broker.offsets.note_told(&pull.group, &pull.topic, pull.queue_id, reset);
            }
            return Ok(Outcome::Now(Ok(pull.moved_reply(broker, moved))));
        }
    };
    if let Some(offset) = commit {
        broker.events.committed(pull.came_ms, queue, offset, replaced);
        broker.saving.soon();
    }
    if answers {
        return Ok(Outcome::Now(Ok(pull.reply(broker, found, known))));
    }
    let keys = broker.keys();
    let limit_ms = if keys.long_polling_enable {
        header.suspend_timeout_millis.min(SUSPEND_MS_MAX)
    } else {
        keys.short_polling_time_mills
    };
    Ok(hold(broker, pull, Duration::from_millis(limit_ms.unsigned_abs())))
}

/// Says whether this broker is a slave that sends the reader back to its master, which it can reach.
fn belongs_to_master(broker: &Broker, found: &ReadOutcome) -> bool {
    !found.suggest_pulling_from_slave && broker.hears_master()
}

/// Says whether a read found nothing only because nothing has come yet (PULL_NOT_FOUND).
fn waits_for_more(status: GetMessageStatus, offset: QueueOffset) -> bool {
    match status {
        GetMessageStatus::OffsetOverflowOne | GetMessageStatus::OffsetFoundNull => true,
        GetMessageStatus::NoMessageInQueue | GetMessageStatus::NoMatchedLogicQueue => {
            offset == QueueOffset(0)
        }
        _ => false,
    }
}

fn hold(broker: &Arc<Broker>, mut pull: Pull, limit: Duration) -> Outcome {
    let broker = broker.clone();
    // The names are slices of the connection's read buffer, which they would keep alive.
    (pull.group, pull.topic) = (detached(&pull.group), detached(&pull.topic));
    let from = pull.offset;
    let mut held = broker.hold.hold(&pull.topic, pull.queue_id, pull.offset, pull.filter.clone());
    // A message that arrived between the read and the hold did not wake this pull.
    let mut arrived = broker.store.max_offset_in_queue(&pull.topic, pull.queue_id) > pull.offset;
    Outcome::later(async move {
        let time_over = broker.clock.sleep(limit);
        tokio::pin!(time_over);
        loop {
            let mut is_over = broker.is_stopping();
            if !arrived && !is_over {
                tokio::select! {
                    () = held.woken() => {}
                    () = &mut time_over => is_over = true,
                }
            }
            drop(held);
            if pull.take_newer_filter(&broker) {
                pull.offset = from;
            }
            let found = pull.read(&broker, None);
            let nothing_matched =
                found.status == GetMessageStatus::NoMatchedMessage && pull.filter.needs_record();
            if broker.is_stopping() && pull.ends_with_error(&broker, &found) {
                return Err(Refusal::new(response::SERVICE_NOT_AVAILABLE, "the broker is stopping"));
            }
            if is_over || broker.is_stopping() || !nothing_matched {
                let next = found.next_begin_offset;
                let moved = broker.offsets.pulled(&pull.group, &pull.topic, pull.queue_id, pull.offset, next);
                return Ok(match moved {
                    Some(moved) => pull.moved_reply(&broker, moved),
                    None => pull.reply(&broker, found, None),
                });
            }
            // None of the new messages matches: skip them and keep waiting.
            pull.record(&broker, &found, broker.clock.now_ms());
            pull.offset = found.next_begin_offset;
            held = broker.hold.hold(&pull.topic, pull.queue_id, pull.offset, pull.filter.clone());
            arrived = broker.store.max_offset_in_queue(&pull.topic, pull.queue_id) > pull.offset;
        }
    })
}

/// The part of a group's configuration that a pull needs.
#[derive(Clone, Copy)]
struct GroupFacts {
    consume_enable: bool,
    consume_broadcast_enable: bool,
    sys_flag: i32,
    broker_ids: (i64, i64),
}

impl GroupFacts {
    fn of(config: &SubscriptionGroupConfig) -> Self {
        Self {
            consume_enable: config.consume_enable,
            consume_broadcast_enable: config.consume_broadcast_enable,
            sys_flag: config.group_sys_flag,
            broker_ids: (config.broker_id, config.which_broker_when_consume_slowly),
        }
    }
}

/// Checks a pull; `known` is its topic, if it was found without counting a reference. Returns `None` when the pull has
/// to wait for its expression, see [`filter_of`].
fn check(
    broker: &Arc<Broker>,
    call: &Call<PullMessageRequestHeader>,
    known: Option<&Topic>,
    patient: bool,
) -> Result<Option<Pull>, Refusal> {
    let header = &call.header;
    let keys = broker.keys();
    let no_permission = |remark: String| Refusal::new(response::NO_PERMISSION, remark);
    if keys.broker_permission & perm::READ == 0 {
        return Err(no_permission(format!(
            "the broker[{}] pulling message is forbidden",
            broker.address().host()
        )));
    }
    if call.code == request::LITE_PULL_MESSAGE && !keys.lite_pull_message_enable {
        broker.read_rejected(Restriction::LitePullDisabled, &header.consumer_group, &header.topic);
        return Err(no_permission(format!(
            "the broker[{}] for lite pull consumer is forbidden",
            broker.address().host()
        )));
    }
    if broker.hears_master() && !keys.slave_read_enable {
        return Err(super::refusal::rejected(&coded!(
            "slave-read-disabled",
            "this broker is a slave and its master is online; read from the master, or set \
             slaveReadEnable=true"
        ))
        .into());
    }
    let (group, topic) = (&header.consumer_group, &header.topic);
    let group_config = match broker.groups.with(group, GroupFacts::of) {
        Some(known) => known,
        None => broker
            .groups
            .get_or_create(group, keys.auto_create_subscription_group)
            .map(|made| GroupFacts::of(&made))
            .ok_or_else(|| match broker.groups.check_case(group) {
                Ok(()) => group_not_exist(group),
                Err(reason) => Refusal::new(response::SUBSCRIPTION_GROUP_NOT_EXIST, reason),
            })?,
    };
    if !group_config.consume_enable {
        broker.read_rejected(Restriction::GroupDisabled, group, topic);
        return Err(no_permission(format!("subscription group no permission, {group}")));
    }
    let counted;
    let topic_config: &TopicConfig = if let Some(known) = known {
        &known.config
    } else {
        counted = broker.readable_topic(topic).ok_or_else(|| super::refusal::topic_not_exist(topic))?;
        &counted
    };
    if topic_config.perm & perm::READ == 0 {
        return Err(no_permission(format!("the topic[{topic}] pulling message is forbidden")));
    }
    if !(0..topic_config.read_queue_nums).contains(&header.queue_id) {
        let remark = format!(
            "queueId[{}] is illegal, topic:[{topic}] topicConfig.readQueueNums:[{}] consumer:[{}]",
            header.queue_id,
            topic_config.read_queue_nums,
            call.peer.address()
        );
        return Err(Refusal::new(response::INVALID_PARAMETER, remark));
    }
    if keys.reject_pull_consumer_enable && !name::is_system_group(group) {
        let member = broker.consumers.with_group(group, |it| it.members.contains_key(&call.peer.id()));
        if member != Some(true) {
            return Err(super::refusal::pull_consumer_rejected());
        }
    }
    let broadcast_allowed = group_config.consume_broadcast_enable;
    let Some(PullFilter { filter, expression, client_tags, follows_group }) =
        filter_of(broker, call, broadcast_allowed, patient)?
    else {
        return Ok(None);
    };
    Ok(Some(Pull {
        follows_group,
        misses_disconnect: call.version < V5_0_0,
        filter,
        expression,
        client_tags,
        group: group.clone(),
        topic: topic.clone(),
        queue_id: header.queue_id,
        offset: QueueOffset(header.queue_offset),
        limits: ReadLimits::messages(header.max_msg_nums.clamp(1, BATCH_MAX) as usize),
        topic_sys_flag: topic_config.topic_sys_flag,
        group_sys_flag: group_config.sys_flag,
        broker_ids: group_config.broker_ids,
        came_ms: broker.clock.now_ms(),
        client: call.peer.address(),
        peer: call.peer.id(),
    }))
}

/// The fields of [`Pull`] that come from a subscription.
struct PullFilter {
    filter: Arc<Filter>,
    expression: ByteString,
    client_tags: ByteString,
    follows_group: bool,
}

/// Copies an expression, unless it asks for all messages.
fn expression_text(expression: &str) -> ByteString {
    if matches!(expression, "" | "*") { ByteString::new() } else { expression.into() }
}

/// Copies a member's tags if they are not those of its group.
fn differing_tags(known: &Subscription, own: Option<&str>) -> ByteString {
    own.filter(|own| *own != known.data.sub_string).map_or_else(ByteString::new, expression_text)
}

/// Returns the filter; `None` when a `patient` pull has a newer subscription than its group, and either is SQL92.
fn filter_of(
    broker: &Broker,
    call: &Call<PullMessageRequestHeader>,
    broadcast_allowed: bool,
    patient: bool,
) -> Result<Option<PullFilter>, Refusal> {
    let header = &call.header;
    let carried = header.subscription.as_deref().unwrap_or_default();
    if header.sys_flag & sys_flag::SUBSCRIPTION != 0 {
        let kind = header.expression_type.as_deref().unwrap_or_default();
        refuse_unserved(broker, kind)?;
        let filter = broker.filter_cache.compile(kind, carried).map_err(subscription_parse_failed)?;
        let (expression, client_tags) = (expression_text(carried), ByteString::new());
        return Ok(Some(PullFilter { filter, expression, client_tags, follows_group: false }));
    }
    // Nearly every subscription filters by tags, and then the name of its kind need not be copied.
    let look = |known: &Subscription, message_model, own: Option<&str>| {
        let of_tags = is_tag(&known.data.expression_type);
        let kind = if of_tags { String::new() } else { known.data.expression_type.clone() };
        let texts = if known.data.sub_version < header.sub_version {
            // Only the client filters then.
            let group_tags = if of_tags { known.data.sub_string.as_str() } else { "" };
            (expression_text(own.unwrap_or(group_tags)), ByteString::new())
        } else {
            (expression_text(&known.data.sub_string), differing_tags(known, own))
        };
        (kind, known.data.sub_version, known.filter.clone(), texts, message_model)
    };
    let (kind, sub_version, filter, (expression, client_tags), message_model) = broker
        .consumers
        .with_member_subscription(&header.consumer_group, &header.topic, call.peer.id(), look)?;
    if message_model == MessageModel::Broadcasting && !broadcast_allowed {
        broker.read_rejected(Restriction::BroadcastingDisabled, &header.consumer_group, &header.topic);
        let remark =
            format!("the consumer group[{}] can not consume by broadcast way", header.consumer_group);
        return Err(Refusal::new(response::NO_PERMISSION, remark));
    }
    if broker.groups.is_forbidden(&header.consumer_group, &header.topic) {
        broker.read_rejected(Restriction::TopicForbidden, &header.consumer_group, &header.topic);
        let remark =
            format!("the consumer group[{}] is forbidden for topic[{}]", header.consumer_group, header.topic);
        return Err(Refusal::new(response::NO_PERMISSION, remark));
    }
    refuse_unserved(broker, &kind)?;
    // The client's subscription is newer than its last heartbeat. Apache refuses such pulls until the next one, up to 30 s.
    if sub_version < header.sub_version {
        let by_tags = header.expression_type.as_deref().is_none_or(is_tag);
        if patient && !(by_tags && is_tag(&kind)) {
            return Ok(None);
        }
        if by_tags {
            // Sending everything loses nothing, because clients filter by tags again.
            let filter = Arc::new(Filter::ALL);
            return Ok(Some(PullFilter { filter, expression, client_tags, follows_group: false }));
        }
        return Err(Refusal::new(
            response::SUBSCRIPTION_NOT_LATEST,
            "the consumer's subscription not latest",
        ));
    }
    let filter = filter.map_err(|cause| {
        let remark =
            format!("The broker's consumer filter data is not exist!Your expression may be wrong! {cause}");
        Refusal::new(response::FILTER_DATA_NOT_EXIST, remark)
    })?;
    Ok(Some(PullFilter { filter, expression, client_tags, follows_group: true }))
}

fn refuse_unserved(broker: &Broker, kind: &str) -> Result<(), Refusal> {
    if is_tag(kind) || broker.keys().enable_property_filter {
        return Ok(());
    }
    Err(filter_not_supported(kind))
}

impl Pull {
    /// Takes over the filter that the group has now; says whether it is another one.
    fn take_newer_filter(&mut self, broker: &Broker) -> bool {
        if !self.follows_group {
            return false;
        }
        let newer = broker.consumers.with_member_subscription(
            &self.group,
            &self.topic,
            self.peer,
            |known, _, own| {
                self.client_tags = differing_tags(known, own);
                let filter =
                    known.filter.as_ref().ok().filter(|filter| !Arc::ptr_eq(filter, &self.filter))?;
                Some((filter.clone(), expression_text(&known.data.sub_string)))
            },
        );
        let Ok(Some(newer)) = newer else { return false };
        (self.filter, self.expression) = newer;
        true
    }

    /// Says whether a stop ends this held pull with an error. After an empty response an older client would pull again at once,
    /// and lose that pull with the connection. A group without an offset needs that response, from which its client commits one.
    fn ends_with_error(&self, broker: &Broker, found: &ReadOutcome) -> bool {
        self.misses_disconnect
            && found.status != GetMessageStatus::Found
            && broker.offsets.query(&self.group, &self.topic, self.queue_id).is_some()
    }

    /// Records the range that a read has passed, and how many of its messages the client gets.
    fn record(&self, broker: &Broker, found: &ReadOutcome, at_ms: i64) {
        let read = QueueRead {
            at_ms,
            group: &self.group,
            topic: &self.topic,
            queue_id: self.queue_id,
            offsets: self.offset.0..found.next_begin_offset.0,
            gaps: &broker.gaps_passed(&self.topic, self.queue_id, self.offset, found),
            client: self.client,
            filter: &self.filter,
            expression: &self.expression,
            client_tags: &self.client_tags,
        };
        broker.events.pulled(&read, found.message_count);
    }

    /// Reads from the store; `slot` is the queue's, if the topic was looked up already.
    fn read(&self, broker: &Broker, slot: Option<&QueueSlot>) -> ReadOutcome {
        let by_code = |code| self.filter.matches_code(code);
        let by_record = |record: &[u8]| self.filter.matches_record(record);
        let by_record: Option<RecordFilter<'_>> = self.filter.needs_record().then_some(&by_record);
        let (topic, queue_id, limits) = (&self.topic, self.queue_id, &self.limits);
        let mut found = match slot {
            Some(slot) => {
                broker.store.read_in(slot, topic, queue_id, self.offset, limits, &by_code, by_record)
            }
            None => broker.store.read(topic, queue_id, self.offset, limits, &by_code, by_record),
        };
        if self.offset > found.max_offset && broker.member().is_some() && broker.is_slave() {
            // The client has had from the leader what is not known to be committed here; it must not be sent back.
            (found.status, found.next_begin_offset) = (GetMessageStatus::OffsetOverflowOne, self.offset);
        }
        broker.chaos_cut_pull(&self.group, topic, &mut found);
        found
    }

    /// Answers with what a read found; the code says what the client should do next.
    fn reply(&self, broker: &Broker, found: ReadOutcome, known: Option<&Topic>) -> Reply {
        use GetMessageStatus::{
            Found, MessageWasRemoving, NoMatchedLogicQueue, NoMatchedMessage, NoMessageInQueue,
            OffsetFoundNull, OffsetOverflowBadly, OffsetOverflowOne, OffsetTooSmall,
        };
        let (code, name) = match found.status {
            Found => (response::SUCCESS, "FOUND"),
            NoMatchedMessage => (response::PULL_RETRY_IMMEDIATELY, "NO_MATCHED_MESSAGE"),
            MessageWasRemoving => (response::PULL_RETRY_IMMEDIATELY, "MESSAGE_WAS_REMOVING"),
            OffsetFoundNull => (response::PULL_NOT_FOUND, "OFFSET_FOUND_NULL"),
            OffsetOverflowOne => (response::PULL_NOT_FOUND, "OFFSET_OVERFLOW_ONE"),
            OffsetOverflowBadly => (response::PULL_OFFSET_MOVED, "OFFSET_OVERFLOW_BADLY"),
            OffsetTooSmall => (response::PULL_OFFSET_MOVED, "OFFSET_TOO_SMALL"),
            NoMessageInQueue if self.offset == QueueOffset(0) => {
                (response::PULL_NOT_FOUND, "NO_MESSAGE_IN_QUEUE")
            }
            NoMessageInQueue => (response::PULL_OFFSET_MOVED, "NO_MESSAGE_IN_QUEUE"),
            NoMatchedLogicQueue if self.offset == QueueOffset(0) => {
                (response::PULL_NOT_FOUND, "NO_MATCHED_LOGIC_QUEUE")
            }
            NoMatchedLogicQueue => (response::PULL_OFFSET_MOVED, "NO_MATCHED_LOGIC_QUEUE"),
        };
        let code = if found.status != Found && belongs_to_master(broker, &found) {
            response::PULL_RETRY_IMMEDIATELY
        } else {
            code
        };
        let suggested = self.suggested_broker(broker, &found);
        let next = broker.chaos_next_offset(&self.group, &self.topic, self.peer, &found);
        let mut reply = self.head(suggested, code, name, next, found.min_offset, found.max_offset);
        if found.status == Found {
            let waited_ms = broker.clock.now_ms() - self.came_ms;
            let (messages, bytes, waiting_ms) = (found.message_count, found.message_bytes, waited_ms as u64);
            match known {
                Some(known) => {
                    let stats = known.stats.get_or_init(|| broker.stats.topic(&self.topic));
                    stats.got(&self.group, messages, bytes, waiting_ms);
                }
                None => broker.stats.got(&self.group, &self.topic, messages, bytes, waiting_ms),
            }
            self.record(broker, &found, self.came_ms + waited_ms);
            reply.body = Body::Many(found.records);
        } else {
            if found.status == NoMatchedMessage {
                self.record(broker, &found, self.came_ms);
            } else if found.status == OffsetOverflowBadly && code == response::PULL_OFFSET_MOVED {
                broker.offset_overflowed((&self.group, &self.topic, self.queue_id), self.offset, next);
            }
            broker.stats.missed(&self.group, &self.topic);
        }
        reply
    }

    /// Answers that the client should continue elsewhere.
    fn moved_reply(&self, broker: &Broker, moved: Moved) -> Reply {
        let (min, max) = broker.queue_bounds(&self.topic, self.queue_id);
        let (code, name, offset) = match moved {
            Moved::ByReset(offset) => (response::PULL_OFFSET_MOVED, "OFFSET_RESET", offset),
            // The first code would make a 4.x client pause for ten seconds.
            Moved::ByRestore(offset) => (response::PULL_RETRY_IMMEDIATELY, "NO_MATCHED_MESSAGE", offset),
        };
        self.head(0, code, name, offset, QueueOffset(min), QueueOffset(max))
    }

    /// Returns the id of the broker that the client should pull from next.
    fn suggested_broker(&self, broker: &Broker, found: &ReadOutcome) -> i64 {
        if !broker.keys().slave_read_enable || belongs_to_master(broker, found) {
            return 0;
        }
        let (usual, when_slow) = self.broker_ids;
        if found.suggest_pulling_from_slave { when_slow } else { usual }
    }

    fn head(
        &self,
        suggested: i64,
        code: i32,
        name: &'static str,
        next: QueueOffset,
        min: QueueOffset,
        max: QueueOffset,
    ) -> Reply {
        let mut reply = Reply::with_code(code).remark(name);
        for (name, value) in [
            ("suggestWhichBrokerId", suggested),
            ("nextBeginOffset", next.0),
            ("minOffset", min.0),
            ("maxOffset", max.0),
            ("topicSysFlag", self.topic_sys_flag.into()),
            ("groupSysFlag", self.group_sys_flag.into()),
        ] {
            reply.fields.push(name, FieldText::Int(value));
        }
        reply
    }
}

#[cfg(test)]
mod tests;
