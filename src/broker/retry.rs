//! Retries and dead letters: messages that a group could not consume, sent back by the broker or by the client.
//!
//! Flows in: CONSUMER_SEND_MSG_BACK (36), which names a stored message, and sends to `%RETRY%<group>`, by which a
//! client stores the retry itself. Flows out: a copy in `%RETRY%<group>`, after its delay level, or, after the last
//! retry, in `%DLQ%<group>`, which is created when first needed, with one readable queue. Either copy names its origin
//! in `RETRY_TOPIC` and `ORIGIN_MESSAGE_ID`.
//!
//! Mirrors `AbstractSendMessageProcessor.consumerSendMsgBack` and `SendMessageProcessor.handleRetryAndDLQ`. Unlike
//! there, an offset names a message only if its queue confirms it, a group whose retry topic has fewer queues than its
//! configuration gets its retries where it reads them, and the request need not name the origin's topic.

pub(crate) mod dead_letter;
pub(crate) mod resent;

use std::sync::Arc;

use super::Broker;
use super::inner::InnerMessage;
use super::name::{self, RETRY_PREFIX, SCHEDULE_TOPIC, normal_topic};
use super::topic::perm;
use crate::remoting::{Answer, Call, Outcome, Refusal};
use crate::store::{PhysicalOffset, QueueOffset};
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::body::topic::TopicConfig;
use crate::wire::code::response;
use crate::wire::command::Reply;
use crate::wire::fields::shown;
use crate::wire::header::send::{ConsumerSendMsgBackRequestHeader, SendMessageRequestHeader};
use crate::wire::message::{MessageRecord, property_name};

#[cfg(test)]
mod tests;

/// First client version whose own limit of retries counts (`MQVersion.V3_4_9`).
const VERSION_3_4_9: i32 = 121;
/// Delay level of the first retry, 10 s with the reference's ladder.
const FIRST_LEVEL: i32 = 3;
/// Queues of a group's dead letters (`DLQ_NUMS_PER_GROUP`).
const DLQ_QUEUE_NUMS: i32 = 1;

/// CONSUMER_SEND_MSG_BACK (36): stores a copy of the message for a retry, or as a dead letter.
pub(crate) fn consumer_send_msg_back(
    broker: &Arc<Broker>,
    call: Call<ConsumerSendMsgBackRequestHeader>,
) -> Outcome {
    broker.answer_when_topics_are_saved(Outcome::Now(send_back(broker, &call)))
}

fn send_back(broker: &Arc<Broker>, call: &Call<ConsumerSendMsgBackRequestHeader>) -> Answer {
    broker.takes_messages()?;
    let header = &call.header;
    let group: &str = &header.group;
    let config = group_of(broker, group)?;
    let keys = broker.keys();
    if keys.broker_permission & perm::WRITE == 0 {
        let remark = format!("the broker[{}] sending message is forbidden", broker.address().host());
        return Err(Refusal::new(response::NO_PERMISSION, remark));
    }
    if config.retry_queue_nums <= 0 {
        // The message is dropped for good, which must not count as consumed.
        let bytes = broker.record_at(header.offset);
        if let Some(record) = bytes.as_ref().and_then(|bytes| MessageRecord::decode(bytes).ok()) {
            let (now_ms, client) = (broker.clock.now_ms(), call.peer.address());
            broker.events.failed(
                now_ms,
                group,
                record.topic,
                record.queue_id,
                record.queue_offset,
                true,
                client,
            );
        }
        return Ok(Reply::success());
    }
    let retry_topic = name::retry_topic(group);
    let retry =
        broker.retry_topic(group, config.retry_queue_nums).ok_or_else(|| topic_missing(&retry_topic))?;
    if retry.perm & perm::WRITE == 0 {
        let remark = format!("the topic[{retry_topic}] sending message is forbidden");
        return Err(Refusal::new(response::NO_PERMISSION, remark));
    }
    let _copying = broker.copying();
    if broker.store.is_cleared(PhysicalOffset(header.offset)) {
        // Refused, a 4.x consumer would send the message again itself.
        return Ok(Reply::success());
    }
    let bytes = broker.store.read_record(PhysicalOffset(header.offset))?;
    let bytes = bytes.ok_or_else(|| no_message_at(broker, header.offset))?;
    let record = MessageRecord::decode(&bytes).map_err(|_| no_message_at(broker, header.offset))?;
    // Messages in the broker's own topics wait there. No client consumes them, least of all undecided half messages.
    if name::is_sending_forbidden(record.topic) {
        return Err(no_message_at(broker, header.offset));
    }
    let unreadable = |cause| Refusal::new(response::SYSTEM_ERROR, cause);
    let mut message = InnerMessage::of_record(&bytes, &record).map_err(unreadable)?;

    if message.property(property_name::RETRY_TOPIC).is_none() {
        // A popped retry is in a topic of its own, which Apache names.
        message.set_property(property_name::RETRY_TOPIC, normal_topic(record.topic, group));
    }
    message.set_property(property_name::WAIT, "false");
    let retries_max = retries_max(&config, call.version, header.max_reconsume_times);
    let dead = record.reconsume_times >= retries_max || header.delay_level < 0;
    if dead {
        message.topic.clone_from(&dlq_topic(broker, group)?.topic_name);
        message.queue_id = 0;
        message.set_property(property_name::DELAY, "0");
    } else {
        let queues = retry.write_queue_nums.min(retry.read_queue_nums).min(config.retry_queue_nums);
        message.topic = retry_topic;
        message.queue_id = fastrand::i32(0..queues.max(1));
        let level = match header.delay_level {
            0 => FIRST_LEVEL.saturating_add(record.reconsume_times),
            asked => asked,
        };
        message.set_property(property_name::DELAY, &level.to_string());
    }
    if message.property(property_name::ORIGIN_MESSAGE_ID).is_none_or(|id| id.trim().is_empty()) {
        message.set_property(property_name::ORIGIN_MESSAGE_ID, &record.offset_message_id());
    }
    message.store_host = broker.address().store_host(&call.peer);
    message.reconsume_times = record.reconsume_times.saturating_add(1);
    message.prepared_transaction_offset = 0;
    let origin = message.property(property_name::RETRY_TOPIC).unwrap_or(record.topic).to_owned();
    broker.put_inner(message)?;
    if dead {
        tracing::info!(
            group,
            origin,
            physical_offset = header.offset,
            "message moved to the dead-letter queue"
        );
    }
    count(broker, group, &origin, dead);
    let (now_ms, client) = (broker.clock.now_ms(), call.peer.address());
    let (topic, queue_id, offset) = (record.topic, record.queue_id, record.queue_offset);
    broker.events.failed(now_ms, group, topic, queue_id, offset, dead, client);
    Ok(Reply::success())
}

/// Returns the dead letter topic if a send to a retry topic belongs there: after the last retry, or while members of
/// the group hold queue locks, because an orderly consumer sends only messages that it has given up.
pub(super) fn dead_letters_of_send(
    broker: &Arc<Broker>,
    call: &Call<SendMessageRequestHeader>,
) -> Result<Option<Arc<TopicConfig>>, Refusal> {
    let header = &call.header;
    let Some(group) = header.topic.strip_prefix(RETRY_PREFIX) else { return Ok(None) };
    let config = group_of(broker, group)?;
    let retries_max = retries_max(&config, call.version, header.max_reconsume_times);
    let over = header.reconsume_times.unwrap_or(0) > retries_max;
    if !over && !broker.locks.any_live(group, broker.clock.now_ms()) {
        return Ok(None);
    }
    dlq_topic(broker, group).map(Some)
}

/// Makes a topic for a group's retries, if it is missing, and lets the group begin at its start.
pub(super) fn begin(broker: &Broker, group: &str, topic: &str, queue_nums: i32) {
    if broker.topics.get(topic).is_none() {
        broker.topics.create_internal(topic, queue_nums.max(1), perm::READ | perm::WRITE, false);
    }
    if broker.offsets.query(group, topic, 0).is_none() {
        broker.offsets.commit(group, topic, 0, QueueOffset(0));
    }
}

/// Logs and counts a dead letter that a client sent, once it is stored.
pub(super) fn dead_letter_stored(broker: &Broker, header: &SendMessageRequestHeader) {
    let group = header.topic.strip_prefix(RETRY_PREFIX).unwrap_or_default();
    let properties = header.properties.as_deref().unwrap_or_default();
    let origin = crate::wire::message::property(properties, property_name::RETRY_TOPIC).unwrap_or_default();
    tracing::info!(group, origin, "message moved to the dead-letter queue");
    count(broker, group, origin, true);
}

/// Turns a message on its way to a retry topic into a dead letter.
pub(super) fn make_dead_letter(message: &mut InnerMessage, dlq: &TopicConfig) {
    message.topic.clone_from(&dlq.topic_name);
    message.queue_id = 0;
    message.set_property(property_name::DELAY, "-1");
}

fn group_of(broker: &Broker, group: &str) -> Result<Arc<SubscriptionGroupConfig>, Refusal> {
    let allowed = broker.keys().auto_create_subscription_group;
    broker.groups.get_or_create(group, allowed).ok_or_else(|| {
        let illegal = name::check_group(group).and_then(|()| broker.groups.check_case(group));
        let illegal = illegal.err().unwrap_or_default();
        let remark = format!("subscription group not exist, {} {illegal}", shown(group));
        Refusal::new(response::SUBSCRIPTION_GROUP_NOT_EXIST, remark)
    })
}

fn retries_max(config: &SubscriptionGroupConfig, version: i32, asked: Option<i32>) -> i32 {
    asked.filter(|_| version >= VERSION_3_4_9).unwrap_or(config.retry_max_times)
}

/// Finds or makes the topic of a group's dead letters.
pub(super) fn dlq_topic(broker: &Broker, group: &str) -> Result<Arc<TopicConfig>, Refusal> {
    let topic = name::dlq_topic(group);
    let made = broker.topics.create_internal(&topic, DLQ_QUEUE_NUMS, perm::READ | perm::WRITE, false);
    made.ok_or_else(|| topic_missing(&topic))
}

fn topic_missing(topic: &str) -> Refusal {
    let illegal =
        name::validate_topic(topic).err().map(|problem| format!(", and cannot be created: {problem}"));
    let remark = format!("topic[{}] not exist{}", shown(topic), illegal.unwrap_or_default());
    Refusal::new(response::SYSTEM_ERROR, remark)
}

fn no_message_at(broker: &Broker, offset: i64) -> Refusal {
    let (begin, end) = (broker.store.min_physical_offset().0, broker.store.max_physical_offset().0);
    let remark = format!(
        "look message by offset failed, {offset}: no message starts at this offset; the commit log spans \
         {begin} to {end}"
    );
    Refusal::new(response::SYSTEM_ERROR, remark)
}

/// Counts a message that was sent back under the topic that it first came from, if that exists.
fn count(broker: &Broker, group: &str, origin: &str, dead: bool) {
    if broker.topics.get(origin).is_some() && origin != SCHEDULE_TOPIC {
        broker.stats.topic(origin).group(group).sent_back(dead);
    }
}
