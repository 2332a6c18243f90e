//! A message as a search returns it, with its state.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::broker::message::body::{Body, Extent};
use crate::broker::message::state::{Goal, MessageStates, State};
use crate::wire::message::{MessageRecord, property_name};

/// Bytes that a key or a property takes in memory besides its text.
const STRING_OVERHEAD: usize = 64;

/// What can have become of a message for a consumer group, or for its producer. A message that is filtered out, skipped or
/// in an unknown state counts as [`MessageState::Stored`] here; its JSON form tells them apart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MessageState {
    /// It can be consumed.
    #[default]
    Stored,
    /// A consumer has it.
    Delivered,
    /// A consumer failed, and it comes again or has done so.
    Retried,
    /// It is done with.
    Consumed,
    /// It is a dead letter.
    Dead,
    /// Its transaction was rolled back.
    RolledBack,
}

impl MessageState {
    fn of(state: State) -> Self {
        match state {
            State::Pending | State::Filtered | State::Skipped | State::Unknown => Self::Stored,
            State::InFlight => Self::Delivered,
            State::Retrying => Self::Retried,
            State::Consumed => Self::Consumed,
            State::Dead => Self::Dead,
            State::RolledBack => Self::RolledBack,
        }
    }

    pub(super) fn goal(self) -> Goal {
        match self {
            Self::Stored => Goal::Stored,
            Self::Delivered => Goal::Delivered,
            Self::Retried => Goal::Retried,
            Self::Consumed => Goal::Consumed,
            Self::Dead => Goal::Dead,
            Self::RolledBack => Goal::RolledBack,
        }
    }
}

/// A stored message.
#[derive(Clone, Debug, Serialize)]
pub struct FoundMessage {
    /// The message ID; the offset message ID if it has none.
    pub id: String,
    /// The offset message ID, as used by mqadmin.
    pub offset_id: String,
    /// The topic that it was sent to.
    pub topic: String,
    /// The queue.
    pub queue_id: i32,
    /// Its queue offset.
    pub queue_offset: i64,
    /// The born time, in milliseconds since 1970.
    pub born_ms: i64,
    /// The store time, in milliseconds since 1970.
    pub stored_ms: i64,
    /// The message tag.
    pub tag: Option<String>,
    /// Its keys.
    pub keys: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    priority: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lite_topic: Option<String>,
    /// All its properties.
    pub properties: BTreeMap<String, String>,
    /// Its body, inflated if it was compressed.
    pub body: String,
    /// `base64` if the body is not text.
    pub body_encoding: &'static str,
    /// Present and true if `body` is truncated.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    body_truncated: bool,
    /// How many times its consumption has failed.
    pub reconsume_times: i32,
    /// What became of it.
    #[serde(skip)]
    pub state: MessageState,
    /// The same in full, and for each group.
    #[serde(flatten)]
    pub(crate) states: MessageStates,
    /// Where it begins in the commit log.
    #[serde(skip)]
    pub physical_offset: i64,
    /// Whether it has been in the state that is waited for.
    #[serde(skip)]
    pub(super) was_there: bool,
}

impl FoundMessage {
    /// Shows a record with its unpacked body.
    pub(crate) fn of(record: &MessageRecord<'_>, body: &[u8]) -> Self {
        let message = rmq_lite_admin::model::Message::new(record, body);
        Self {
            id: message.id,
            offset_id: message.offset_id,
            topic: message.topic,
            queue_id: message.queue_id,
            queue_offset: message.queue_offset,
            born_ms: message.born_ms,
            stored_ms: message.stored_ms,
            tag: message.tag,
            keys: message.keys,
            priority: message.priority,
            lite_topic: message.lite_topic,
            properties: message.properties,
            body: message.body,
            body_encoding: match message.body_encoding {
                rmq_lite_admin::model::BodyEncoding::Text => "text",
                rmq_lite_admin::model::BodyEncoding::Base64 => "base64",
            },
            reconsume_times: message.reconsume_times,
            body_truncated: false,
            state: MessageState::Stored,
            states: MessageStates::default(),
            physical_offset: record.physical_offset,
            was_there: false,
        }
    }

    /// Shows a record with as much of its body as was read.
    pub(crate) fn with_body(record: &MessageRecord<'_>, body: Body<'_>) -> Self {
        Self { body_truncated: body.extent == Extent::Truncated, ..Self::of(record, body.bytes) }
    }

    pub(crate) fn is_body_truncated(&self) -> bool {
        self.body_truncated
    }

    pub(crate) fn set_states(&mut self, states: MessageStates) {
        (self.state, self.states) = (MessageState::of(states.state), states.shortened());
    }

    /// Estimates the memory that it takes.
    pub(super) fn memory_bytes(&self) -> usize {
        let properties = self.properties.iter().flat_map(|(name, value)| [name, value]);
        let texts = properties.chain(&self.keys).chain(&self.tag).chain([&self.id, &self.body]);
        size_of::<Self>() + texts.map(|text| text.len() + STRING_OVERHEAD).sum::<usize>()
    }

    /// Returns the value by which messages are put in order: `key`, `sharding_key` or `property:<name>`.
    pub fn value(&self, of: &str) -> Option<&str> {
        match of.strip_prefix("property:") {
            Some(name) => self.properties.get(name).map(String::as_str),
            None if of == "sharding_key" => {
                self.properties.get(property_name::SHARDING_KEY).map(String::as_str)
            }
            None => self.keys.first().map(String::as_str),
        }
    }
}
