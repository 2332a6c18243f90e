//! What tools read of priority messages, lite topics and compacted topics: the properties of a message, and the attributes of
//! a topic.

use crate::wire::body::topic::TopicConfig;
use crate::wire::message::{MessageRecord, property_name};

/// The topic attribute that holds its message type.
pub const MESSAGE_TYPE: &str = "message.type";
/// The topic attribute that is [`COMPACTION`] for a compacted topic.
pub const CLEANUP_POLICY: &str = "cleanup.policy";
/// The value of [`CLEANUP_POLICY`] for a compacted topic.
pub const COMPACTION: &str = "COMPACTION";
/// The topic attribute with the minutes after which an unused lite topic expires.
pub const LITE_EXPIRATION: &str = "lite.topic.expiration";
/// The largest value of [`LITE_EXPIRATION`]: 30 days.
pub const LITE_EXPIRATION_MINUTES_MAX: i32 = 43_200;
/// The longest name of a lite topic that 5.x clients can subscribe to (`maxLiteTopicSize`).
pub const LITE_TOPIC_BYTES_MAX: usize = 64;

/// Returns a message's priority; a value that is negative or not a number counts as none, as at the broker.
pub fn priority_of(record: &MessageRecord<'_>) -> Option<i32> {
    record.property(property_name::PRIORITY)?.parse().ok().filter(|priority| *priority >= 0)
}

/// Returns the name of a message's lite topic.
pub fn lite_topic_of<'a>(record: &MessageRecord<'a>) -> Option<&'a str> {
    record.property(property_name::LITE_TOPIC).filter(|name| !name.is_empty())
}

/// Says whether 5.x clients can use this name for a lite topic.
pub fn is_lite_topic_name(name: &str) -> bool {
    (1..=LITE_TOPIC_BYTES_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-'))
}

/// Returns the LMQs that a message's properties name, each with the message's offset there if it has one.
pub fn lmq_positions<'a>(
    names: Option<&'a str>,
    offsets: Option<&'a str>,
) -> impl Iterator<Item = (&'a str, Option<i64>)> {
    let mut offsets = offsets.unwrap_or_default().split(',');
    let names = names.into_iter().flat_map(|names| names.split(','));
    let positions = names.map(move |name| (name, offsets.next().and_then(|offset| offset.parse().ok())));
    positions.filter(|(name, _)| is_lmq(name))
}

/// As [`lmq_positions`], for a record.
pub fn lmq_positions_of<'a>(
    record: &MessageRecord<'a>,
) -> impl Iterator<Item = (&'a str, Option<i64>)> + use<'a> {
    let names = record.property(property_name::INNER_MULTI_DISPATCH);
    lmq_positions(names, names.and_then(|_| record.property(property_name::INNER_MULTI_QUEUE_OFFSET)))
}

/// Says whether a name is that of an LMQ, such as a lite topic.
pub fn is_lmq(name: &str) -> bool {
    name.starts_with("%LMQ%")
}

/// Returns a topic's message type, such as `PRIORITY`.
pub fn type_of(config: &TopicConfig) -> &str {
    config.attributes.get(MESSAGE_TYPE).map_or("NORMAL", String::as_str)
}

/// Says whether a topic keeps only the newest message of each key.
pub fn is_compacted(config: &TopicConfig) -> bool {
    config.attributes.get(CLEANUP_POLICY).is_some_and(|policy| policy == COMPACTION)
}

/// Maps a number to one of `buckets`, so that few move when there are more of them (Guava's `Hashing.consistentHash`, with
/// which Apache finds the queue of a message group or a lite topic).
pub fn consistent_hash(input: i32, buckets: i32) -> i32 {
    let (mut state, mut candidate) = (i64::from(input), 0);
    loop {
        state = state.wrapping_mul(2_862_933_555_777_941_757).wrapping_add(1);
        let drawn = f64::from((((state as u64) >> 33) as i32).wrapping_add(1)) / f64::from(1_u32 << 31);
        let next = (f64::from(candidate + 1) / drawn) as i32;
        if !(0..buckets).contains(&next) {
            return candidate;
        }
        candidate = next;
    }
}
