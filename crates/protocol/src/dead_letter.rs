//! The properties that a dead letter loses and gains when it is resent.

use bytes::Bytes;

use crate::message_type::consistent_hash;
use crate::name::{self, DLQ_PREFIX};
use crate::wire::message::{self, MessageRecord, PROPERTIES_BYTES_MAX, property_name};

/// The property in which a resent copy names its dead letter: `<topic>:<queue ID>:<queue offset>`. Apache does not set it.
pub const RESENT_FROM: &str = "DLQ_RESENT_FROM";
/// Bytes that [`RESENT_FROM`] leaves for the properties that a broker adds.
const RESERVED_BYTES: usize = 1_024;

/// Properties that a message got on its way to the dead letters, or gets anew from the broker; they are not sent again.
/// An orderly consumer writes its dead letters itself, with what its client had noted on the message
/// (`ConsumeMessageOrderlyService.sendMessageBack`).
const DELIVERY_PROPERTIES: [&str; 24] = [
    RESENT_FROM,
    property_name::DELAY,
    property_name::RETRY_TOPIC,
    property_name::ORIGIN_MESSAGE_ID,
    property_name::REAL_TOPIC,
    property_name::REAL_QID,
    property_name::WAIT,
    property_name::TIMER_DELAY_SEC,
    property_name::TIMER_DELAY_MS,
    property_name::TIMER_DELIVER_MS,
    property_name::TIMER_OUT_MS,
    "TIMER_ENQUEUE_MS",
    "TIMER_DEQUEUE_MS",
    property_name::TRAN_MSG,
    "MSG_REGION",
    "TRACE_ON",
    "CLUSTER",
    "MAX_RECONSUME_TIMES",
    "RECONSUME_TIME",
    "CONSUME_START_TIME",
    "MIN_OFFSET",
    "MAX_OFFSET",
    property_name::POP_CK,
    property_name::FIRST_POP_TIME,
];

/// Returns the properties with which a dead letter is sent again.
pub fn properties_of_resent(properties: &str) -> String {
    let mut kept = String::with_capacity(properties.len());
    for (name, value) in message::properties(properties) {
        if !DELIVERY_PROPERTIES.contains(&name) {
            message::append_property(&mut kept, name, value);
        }
    }
    kept
}

/// Returns the value of [`RESENT_FROM`] for the copies of a dead letter.
pub fn resent_from(dlq: &str, queue_id: i32, queue_offset: i64) -> String {
    format!("{dlq}:{queue_id}:{queue_offset}")
}

/// Returns [`RESENT_FROM`] of a resent copy; `None` for its retries, which inherit the property.
pub fn resent_mark<'r>(record: &MessageRecord<'r>) -> Option<&'r str> {
    record.property(RESENT_FROM).filter(|_| record.reconsume_times == 0)
}

/// Returns the properties of a dead letter's copy: [`properties_of_resent`], and [`RESENT_FROM`] if there is room for it.
pub fn properties_of_copy(letter: &MessageRecord<'_>, properties: &str) -> String {
    let mut kept = properties_of_resent(properties);
    if kept.len() + RESERVED_BYTES <= PROPERTIES_BYTES_MAX {
        let mark = resent_from(letter.topic, letter.queue_id, letter.queue_offset);
        message::append_property(&mut kept, RESENT_FROM, &mark);
    }
    kept
}

/// Says whether a dead letter has a message group or comes from an orderly consumer, so that its copy's queue matters.
pub fn is_ordered(letter: &MessageRecord<'_>) -> bool {
    [property_name::SHARDING_KEY, "MAX_RECONSUME_TIMES"]
        .into_iter()
        .any(|name| letter.property(name).is_some())
}

/// Returns the queue for the copy of an ordered dead letter: that of its original, or else that of its message group.
///
/// `same_id` are the target topic's records that the index has for the dead letter's ID.
pub fn queue_of_copy(letter: &MessageRecord<'_>, same_id: &[Bytes], write_queues: i32) -> Option<i32> {
    let id = letter.property(property_name::UNIQ_KEY);
    let records = same_id.iter().filter_map(|bytes| MessageRecord::decode(bytes).ok());
    let original = records
        .filter(|it| {
            it.property(property_name::UNIQ_KEY) == id && it.physical_offset < letter.physical_offset
        })
        .max_by_key(|it| it.physical_offset);
    original.map(|it| it.queue_id).filter(|queue_id| *queue_id < write_queues).or_else(|| {
        let group = letter.property(property_name::SHARDING_KEY)?;
        (write_queues > 0).then(|| consistent_hash(message::java_string_hash(group), write_queues))
    })
}

/// Returns the topics that a dead letter is resent to unless another one is named: its original topic and its group's retry
/// topics.
pub fn resent_topics(dlq: &str, origin: Option<&str>) -> Vec<String> {
    let group = dlq.strip_prefix(DLQ_PREFIX).unwrap_or(dlq);
    let mut topics = vec![name::retry_topic(group)];
    if let Some(origin) = origin {
        topics.push(origin.to_owned());
        topics.extend(name::retry_topics(name::normal_topic(origin, group), group));
    }
    topics
}
