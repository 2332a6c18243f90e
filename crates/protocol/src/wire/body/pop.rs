//! Bodies of POP: check points and acknowledgements in the revive log, batch acknowledgements, assignments of queues.
//!
//! Mirrors `PopCheckPoint`, `AckMsg`, `BatchAckMsg`, `BatchAckMessageRequestBody`, `QueryAssignmentRequestBody`,
//! `QueryAssignmentResponseBody`, `SetMessageRequestModeRequestBody` and `ConsumerOrderInfoManager.OrderInfo`, whose
//! short names are the ones on the wire. A bit set is base64 over its bytes, least significant bit first.

#![allow(missing_docs)] // fields are just the Java names, long names beside the short ones

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use serde::{Deserialize, Serialize};

use super::heartbeat::MessageModel;
use super::message_queue::MessageQueue;

/// What one pop gave out of one queue; body of a `ck` message in the revive log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PopCheckPoint {
    /// Bit set of the acknowledged messages; 0 in the log.
    #[serde(rename = "bm")]
    pub bit_map: i32,
    #[serde(rename = "bn")]
    pub broker_name: String,
    #[serde(rename = "c")]
    pub c_id: String,
    /// Distance of each message's queue offset from the start offset.
    #[serde(rename = "d")]
    pub queue_offset_diff: Vec<i32>,
    /// Milliseconds.
    #[serde(rename = "it")]
    pub invisible_time: i64,
    #[serde(rename = "n")]
    pub num: i8,
    #[serde(rename = "pt")]
    pub pop_time: i64,
    #[serde(rename = "q")]
    pub queue_id: i32,
    #[serde(rename = "reviveTime")]
    pub revive_time: i64,
    #[serde(rename = "ro")]
    pub revive_offset: i64,
    /// How often the check point was written again because its messages could not be revived.
    #[serde(rename = "rp", skip_serializing_if = "Option::is_none")]
    pub re_put_times: Option<String>,
    #[serde(rename = "so")]
    pub start_offset: i64,
    #[serde(rename = "t")]
    pub topic: String,
}

impl PopCheckPoint {
    /// Returns the queue offsets of the messages; older brokers leave the list out where there are no gaps.
    pub fn offsets(&self) -> Vec<i64> {
        if self.queue_offset_diff.is_empty() {
            return (0..i64::from(self.num.max(0))).map(|at| self.start_offset.saturating_add(at)).collect();
        }
        let diffs = self.queue_offset_diff.iter();
        diffs.map(|diff| self.start_offset.saturating_add(i64::from(*diff))).collect()
    }
}

/// Acknowledgement by a client; body of an `ack` message in the revive log or, with the list, of a `bAck` message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AckMsg {
    #[serde(rename = "ao", alias = "ackOffset")]
    pub ack_offset: i64,
    #[serde(rename = "aol", alias = "ackOffsetList", skip_serializing_if = "Vec::is_empty")]
    pub ack_offset_list: Vec<i64>,
    #[serde(rename = "bn", alias = "brokerName")]
    pub broker_name: String,
    #[serde(rename = "c", alias = "consumerGroup")]
    pub consumer_group: String,
    #[serde(rename = "pt", alias = "popTime")]
    pub pop_time: i64,
    #[serde(rename = "q", alias = "queueId")]
    pub queue_id: i32,
    #[serde(rename = "so", alias = "startOffset")]
    pub start_offset: i64,
    #[serde(rename = "t", alias = "topic")]
    pub topic: String,
}

/// Body of BATCH_ACK_MESSAGE (200151).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BatchAckMessageRequestBody {
    pub acks: Vec<BatchAck>,
    pub broker_name: String,
}

/// Acknowledgements of messages from one check point.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BatchAck {
    /// Base64 of a bit set; bit i stands for the start offset + i.
    #[serde(rename = "b", alias = "bitSet")]
    pub bit_set: String,
    #[serde(rename = "c", alias = "consumerGroup")]
    pub consumer_group: String,
    #[serde(rename = "it", alias = "invisibleTime")]
    pub invisible_time: i64,
    #[serde(rename = "pt", alias = "popTime")]
    pub pop_time: i64,
    #[serde(rename = "q", alias = "queueId")]
    pub queue_id: i32,
    /// `0` the topic itself, `1` or `2` its retry topic.
    #[serde(rename = "r", alias = "retry")]
    pub retry: String,
    #[serde(rename = "rq", alias = "reviveQueueId")]
    pub revive_queue_id: i32,
    #[serde(rename = "so", alias = "startOffset")]
    pub start_offset: i64,
    #[serde(rename = "t", alias = "topic")]
    pub topic: String,
}

impl BatchAck {
    /// Returns the numbers of the bits that are set; `None` when the text is not base64. An iterator, because a list
    /// would take up to fifty times the text's length.
    pub fn bits(&self) -> Option<impl Iterator<Item = i64>> {
        let bytes = BASE64.decode(&self.bit_set).ok()?;
        Some((0_i64..).zip(bytes).flat_map(|(at, byte)| {
            (0..8).filter(move |bit| byte >> bit & 1 == 1).map(move |bit| at * 8 + bit)
        }))
    }
}

/// Base64 as Java reads it: padded or not.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// How the members of a group get a topic's messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum MessageRequestMode {
    #[default]
    Pull,
    Pop,
}

/// Body of SET_MESSAGE_REQUEST_MODE (401), and an entry of `messageRequestMode.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SetMessageRequestModeRequestBody {
    pub consumer_group: String,
    pub mode: MessageRequestMode,
    /// Number of other members from whose queues each member pops, too; 0: all.
    pub pop_share_queue_num: i32,
    pub topic: String,
}

/// Content of `messageRequestMode.json`, and answer to GET_ALL_MESSAGE_REQUEST_MODE (402): by topic, then group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MessageRequestModeSerializeWrapper {
    pub message_request_mode_map: BTreeMap<String, BTreeMap<String, SetMessageRequestModeRequestBody>>,
}

/// Body of QUERY_ASSIGNMENT (400).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct QueryAssignmentRequestBody {
    pub client_id: String,
    pub consumer_group: String,
    pub message_model: MessageModel,
    pub strategy_name: String,
    pub topic: String,
}

/// Answer to QUERY_ASSIGNMENT; no list where group, topic or strategy is unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct QueryAssignmentResponseBody {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_queue_assignments: Option<Vec<MessageQueueAssignment>>,
}

/// One queue of a member; queue -1: every queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MessageQueueAssignment {
    pub message_queue: MessageQueue,
    pub mode: MessageRequestMode,
}

/// Content of `consumerOrderInfo.json`: by `topic@group`, then queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ConsumerOrderInfoTable {
    pub table: BTreeMap<String, BTreeMap<i32, OrderInfo>>,
}

/// What an orderly consumer holds of one queue. Times are milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OrderInfo {
    #[serde(rename = "a", skip_serializing_if = "Option::is_none")]
    pub attempt_id: Option<String>,
    /// Bit set of the acknowledged messages.
    #[serde(rename = "cm")]
    pub commit_offset_bit: i64,
    #[serde(rename = "i")]
    pub invisible_time: i64,
    #[serde(rename = "l")]
    pub last_consume_timestamp: i64,
    /// The first queue offset, then the distance of each other one from it.
    #[serde(rename = "o")]
    pub offset_list: Vec<i64>,
    /// How often each message was delivered before.
    #[serde(rename = "oc")]
    pub offset_consumed_count: BTreeMap<i64, i32>,
    /// Times at which single messages become visible again, where they differ from the others.
    #[serde(rename = "ot")]
    pub offset_next_visible_time: BTreeMap<i64, i64>,
    #[serde(rename = "popTime")]
    pub pop_time: i64,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{body, fastjson};

    /// Check points and acknowledgements print as in Apache; the long names are read, too.
    #[test]
    fn golden() {
        let text = r#"{"bm":0,"bn":"broker-a","c":"g","d":[0,2],"it":60000,"n":2,"pt":1700000000000,"q":1,"reviveTime":1700000060000,"ro":0,"so":7,"t":"T"}"#;
        let point: PopCheckPoint = body::decode("a check point", text.as_bytes()).unwrap();
        assert_eq!(point.offsets(), [7, 9]);
        assert_eq!(fastjson::to_string(&point), text);
        let old: PopCheckPoint = body::decode("a check point", br#"{"so":7,"n":3}"#).unwrap();
        assert_eq!(old.offsets(), [7, 8, 9]);
        let text = r#"{"ao":9,"bn":"broker-a","c":"g","pt":1700000000000,"q":1,"so":7,"t":"T"}"#;
        let ack: AckMsg = body::decode("an acknowledgement", text.as_bytes()).unwrap();
        assert_eq!(fastjson::to_string(&ack), text);
        let long = br#"{"acks":[{"consumerGroup":"g","topic":"T","retry":"1","startOffset":5,"queueId":1,"reviveQueueId":2,"popTime":3,"invisibleTime":4,"bitSet":"BQE="}],"brokerName":"b"}"#;
        let batch: BatchAckMessageRequestBody = body::decode("acknowledgements", long).unwrap();
        assert_eq!((batch.acks[0].bits().unwrap().collect(), &*batch.acks[0].retry), (vec![0, 2, 8], "1"));
    }

    /// Bit sets of any length are read; a text that is not base64 is refused.
    #[test]
    fn bit_sets() {
        let bits = |text: &str| {
            let ack = BatchAck { bit_set: text.to_owned(), ..BatchAck::default() };
            ack.bits().map(Iterator::collect::<Vec<_>>)
        };
        assert_eq!(bits(""), Some(vec![]));
        assert_eq!(bits("AQ=="), Some(vec![0]));
        assert_eq!(bits("/////w==").map(|bits| bits.len()), Some(32));
        assert_eq!(bits("AAAB"), Some(vec![16]));
        assert_eq!((bits("A"), bits("A!=="), bits("\u{e4}")), (None, None, None));
    }
}
