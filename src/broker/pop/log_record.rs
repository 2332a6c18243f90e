//! The records of the revive log: check points and their acknowledgements, written by this broker or by Apache's.

use compact_str::CompactString;

use super::order::GroupQueue;
use super::receipt::ReceiptHandle;
use crate::wire::body::pop::{AckMsg, PopCheckPoint};
use crate::wire::fastjson;
use crate::wire::message::{MessageRecord, property_name};

/// Tag of a check point.
pub(super) const CHECK_POINT_TAG: &str = "ck";
/// Tag of the acknowledgement of one message.
pub(super) const ACK_TAG: &str = "ack";
/// Tag of the acknowledgement of several messages.
pub(super) const BATCH_ACK_TAG: &str = "bAck";

/// Identity of a check point.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Key {
    pub(crate) topic: CompactString,
    pub(crate) group: CompactString,
    pub(crate) queue_id: i32,
    pub(crate) start_offset: i64,
    pub(crate) pop_time_ms: i64,
}

impl Key {
    /// Returns the identity of the check point that a receipt belongs to.
    pub(super) fn new(queue: GroupQueue<'_>, receipt: &ReceiptHandle) -> Self {
        Self {
            topic: queue.topic.into(),
            group: queue.group.into(),
            queue_id: queue.queue_id,
            start_offset: receipt.start_offset,
            pop_time_ms: receipt.pop_time_ms,
        }
    }
}

/// Whether the next delivery of a check point's messages is a new attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Redelivery {
    Counted,
    /// The consumer has asked for `suspend`.
    Suspended,
}

/// The field of a check point with [`Redelivery::Suspended`]. JSON escapes the quotes in any name.
pub(super) const SUSPENDED: &str = r#""sp":true"#;

impl Redelivery {
    /// Reads it from the body of a check point.
    pub(super) fn of(body: &[u8]) -> Self {
        let is_suspended = std::str::from_utf8(body).is_ok_and(|json| json.contains(SUSPENDED));
        if is_suspended { Self::Suspended } else { Self::Counted }
    }
}

/// A decoded record. `offsets` are queue offsets of the popped messages.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LogRecord {
    /// A pop, whose messages are invisible until `visible_ms`.
    CheckPoint { key: Key, offsets: Vec<i64>, visible_ms: i64 },
    /// The acknowledgement of some messages of a pop.
    Ack { key: Key, offsets: Vec<i64> },
}

impl LogRecord {
    /// Decodes a record of the revive log, or the timer message that will become one.
    pub(crate) fn decode(record: &MessageRecord<'_>) -> Option<Self> {
        Self::parse(record.property(property_name::TAGS)?, record.body)
    }

    fn parse(tag: &str, body: &[u8]) -> Option<Self> {
        match tag {
            CHECK_POINT_TAG => {
                let point: PopCheckPoint = fastjson::from_slice(body).ok()?;
                let offsets = point.offsets();
                let visible_ms = point.pop_time.saturating_add(point.invisible_time);
                let key = Key {
                    topic: point.topic.into(),
                    group: point.c_id.into(),
                    queue_id: point.queue_id,
                    start_offset: point.start_offset,
                    pop_time_ms: point.pop_time,
                };
                Some(Self::CheckPoint { key, offsets, visible_ms })
            }
            ACK_TAG | BATCH_ACK_TAG => {
                let ack: AckMsg = fastjson::from_slice(body).ok()?;
                let key = Key {
                    topic: ack.topic.into(),
                    group: ack.consumer_group.into(),
                    queue_id: ack.queue_id,
                    start_offset: ack.start_offset,
                    pop_time_ms: ack.pop_time,
                };
                // In a batch `ack_offset` means nothing, and may be 0, which is a valid offset.
                let offsets =
                    if ack.ack_offset_list.is_empty() { vec![ack.ack_offset] } else { ack.ack_offset_list };
                Some(Self::Ack { key, offsets })
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_acknowledges_only_its_list() {
        let acked = |tag, ack: AckMsg| match LogRecord::parse(tag, fastjson::to_string(&ack).as_bytes()) {
            Some(LogRecord::Ack { offsets, .. }) => offsets,
            other => panic!("{other:?}"),
        };
        assert_eq!(acked(ACK_TAG, AckMsg { ack_offset: 0, ..AckMsg::default() }), [0]);
        let batch = AckMsg { ack_offset: 0, ack_offset_list: vec![1, 2], ..AckMsg::default() };
        assert_eq!(acked(BATCH_ACK_TAG, batch), [1, 2]);
    }
}
