//! Stored messages, their timelines, and sent messages.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rmq_lite_protocol::message_type::{lite_topic_of, priority_of};
use rmq_lite_protocol::name::{
    SCHEDULE_TOPIC, TIMER_TOPIC, TRANS_CHECK_MAX_TIME_TOPIC, TRANS_HALF_TOPIC, is_group_topic,
};
use rmq_lite_protocol::wire::message::{MessageRecord, properties, property_name};
use serde::{Deserialize, Serialize};

/// Which messages to return.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MessagesQuery {
    /// The topic, unless the path names it. Default: all topics except system, retry and dead-letter topics.
    pub topic: Option<String>,
    /// Its message ID, or text in its keys, tag or body; the case of ASCII letters is ignored.
    pub search: Option<String>,
    pub tag: Option<String>,
    /// A message key, or the message ID.
    pub key: Option<String>,
    /// Only messages with this priority.
    pub priority: Option<i32>,
    /// Only messages of this lite topic.
    pub lite_topic: Option<String>,
    pub body_contains: Option<String>,
    /// A path in its JSON body, such as `order.lines[0].sku`; optionally followed by `=` and a value.
    pub json: Option<String>,
    /// An SQL92 filter on the message properties, such as `price > 10`.
    pub sql: Option<String>,
    /// The `cursor` of an earlier response: returns only messages after it.
    pub since: Option<String>,
    /// The maximum number of messages to return. Default: 100.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 1000)))]
    pub max: Option<usize>,
    /// Whether to return the newest and not the oldest when there are more than `max`; true by default with `before` or `until`.
    pub newest: Option<bool>,
    /// The `older` of an earlier response: returns the newest messages before those.
    pub before: Option<String>,
    /// Only messages that were stored at this time or later.
    #[cfg_attr(feature = "schema", schemars(extend("format" = "date-time")))]
    pub from: Option<String>,
    /// Only messages that were stored before this time.
    #[cfg_attr(feature = "schema", schemars(extend("format" = "date-time")))]
    pub until: Option<String>,
    /// How long to wait for the first message if there is none, in real time, such as `500ms` or `10s`. Default: no wait.
    /// Requires the topic in the path.
    pub wait: Option<String>,
}

/// A page of messages.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Messages {
    /// Each with its current `state` and `groups`; at most 64 MiB of them, and then `newer` or `older` leads to the rest.
    pub messages: Vec<Message>,
    #[serde(flatten)]
    pub cursors: MessageCursors,
}

/// Where a page of messages ends.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MessageCursors {
    /// The value of `since` that continues after these messages; empty from `rmq-lite console`.
    pub cursor: String,
    /// The value of `before` that continues with older messages; null if there are none, or if the oldest were requested. A page
    /// of `/messages` may be empty although older messages match, because a request reads at most 20,000.
    pub older: Option<String>,
    /// The value of `since` that continues with newer messages; null if there are none, or if the newest were requested.
    pub newer: Option<String>,
    /// Present if messages could not be compared with the conditions: damaged records, and bodies that are compressed but not
    /// with zlib, or that unpack to more than 16 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unchecked: Option<usize>,
}

/// A stored message.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Message {
    /// The message ID; the offset message ID if it has none.
    pub id: String,
    /// The offset message ID, as used by mqadmin.
    pub offset_id: String,
    /// The topic that it was sent to.
    pub topic: String,
    /// With `queue_offset`, where it is stored. For a delayed or half message, a retry or a dead letter, that can be outside `topic`.
    pub queue_id: i32,
    pub queue_offset: i64,
    /// The born time, milliseconds since 1970.
    pub born_ms: i64,
    /// The store time, milliseconds since 1970.
    pub stored_ms: i64,
    pub tag: Option<String>,
    pub keys: Vec<String>,
    /// Only for a priority message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<i32>,
    /// Only for a message of a lite topic; `queue_id` and `queue_offset` are those in the parent topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lite_topic: Option<String>,
    pub properties: BTreeMap<String, String>,
    /// The body, decompressed if necessary.
    pub body: String,
    pub body_encoding: BodyEncoding,
    /// Present and true if `body` is truncated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body_truncated: Option<bool>,
    /// How many times its consumption has failed.
    pub reconsume_times: i32,
    pub state: MessageState,
    /// The state for each consumer group that reads the topic, the worst first, at most 100.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<Vec<GroupState>>,
    /// Only in a list of the messages of a dead-letter queue; from `rmq-lite console` only for the newest 100 of a page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dead_letter: Option<DeadLetterState>,
    /// Only in `rmq-lite console`, when several brokers have the topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker_name: Option<String>,
    /// Where its record begins in the commit log.
    #[serde(skip)]
    pub physical_offset: i64,
}

impl Message {
    /// Describes a record with its unpacked body, without states.
    pub fn new(record: &MessageRecord<'_>, body: &[u8]) -> Self {
        let text = std::str::from_utf8(body).ok();
        let properties = properties(record.properties_str().unwrap_or_default());
        Self {
            id: record.message_id(),
            offset_id: record.offset_message_id(),
            topic: meant_for(record).to_owned(),
            queue_id: record.queue_id,
            queue_offset: record.queue_offset,
            born_ms: record.born_timestamp,
            stored_ms: record.store_timestamp,
            tag: record.property(property_name::TAGS).map(str::to_owned),
            keys: keys_of(record).map(str::to_owned).collect(),
            priority: priority_of(record),
            lite_topic: lite_topic_of(record).map(str::to_owned),
            properties: properties.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            body: text.map_or_else(|| STANDARD.encode(body), str::to_owned),
            body_encoding: if text.is_some() { BodyEncoding::Text } else { BodyEncoding::Base64 },
            body_truncated: None,
            reconsume_times: record.reconsume_times,
            state: MessageState::Stored,
            groups: None,
            dead_letter: None,
            broker_name: None,
            physical_offset: record.physical_offset,
        }
    }
}

/// Topics in which messages for other topics wait.
pub const HIDDEN: [&str; 4] = [SCHEDULE_TOPIC, TIMER_TOPIC, TRANS_HALF_TOPIC, TRANS_CHECK_MAX_TIME_TOPIC];

/// Returns the topic that a message was sent to, also while it waits or is retried in another one.
pub fn meant_for<'a>(record: &MessageRecord<'a>) -> &'a str {
    let real = HIDDEN.contains(&record.topic).then(|| record.property(property_name::REAL_TOPIC)).flatten();
    let topic = real.unwrap_or(record.topic);
    if is_group_topic(topic) {
        return record.property(property_name::RETRY_TOPIC).unwrap_or(topic);
    }
    topic
}

/// Returns the keys of a message. Only a space separates them, as in the index.
pub fn keys_of<'a>(record: &MessageRecord<'a>) -> impl Iterator<Item = &'a str> + use<'a> {
    record.property(property_name::KEYS).unwrap_or_default().split(' ').filter(|key| !key.is_empty())
}

/// The encoding of a body: plain text if it is valid UTF-8, otherwise base64.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum BodyEncoding {
    Text,
    Base64,
}

/// The state for the requested group, otherwise for the worst one. `stored` is pending, `delivered` is in flight, and
/// `retried` is retrying.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum MessageState {
    Stored,
    Delivered,
    Retried,
    Consumed,
    Dead,
    RolledBack,
    Filtered,
    Skipped,
    Unknown,
}

/// The state of a message for one group.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupState {
    pub group: String,
    pub state: ConsumptionState,
}

/// The consumption state of a message for one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ConsumptionState {
    RolledBack,
    Dead,
    Retrying,
    Skipped,
    Pending,
    InFlight,
    Unknown,
    Consumed,
    Filtered,
}

/// What has happened to a dead letter.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DeadLetterState {
    pub status: DeadLetterStatus,
    /// The topic of its latest resent copy; null if none was found.
    pub resent_to: Option<String>,
    /// The store time of that copy, milliseconds since 1970.
    pub resent_ms: Option<i64>,
    /// The state of that copy for the dead letter's group; null from `rmq-lite console`.
    pub resent_state: Option<ConsumptionState>,
    /// A group that is known to have consumed it from the dead-letter queue; null from `rmq-lite console`.
    pub consumed_by: Option<String>,
}

impl DeadLetterState {
    /// Describes a dead letter that has this resent copy or none; `is_open` says whether it is the first open one or later.
    pub fn new(copy: Option<&MessageRecord<'_>>, is_open: bool) -> Self {
        let status = match (copy, is_open) {
            (Some(_), _) => DeadLetterStatus::Resent,
            (None, true) => DeadLetterStatus::Open,
            (None, false) => DeadLetterStatus::Closed,
        };
        Self {
            status,
            resent_to: copy.map(|copy| copy.topic.to_owned()),
            resent_ms: copy.map(|copy| copy.store_timestamp),
            resent_state: None,
            consumed_by: None,
        }
    }
}

/// A dead letter is `open` until it is `resent` to its original topic or its group, or `closed`: purged, or resent without a copy
/// that the server can find.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DeadLetterStatus {
    Open,
    Resent,
    Closed,
}

/// A message with its timeline.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MessageWithTimeline {
    #[serde(flatten)]
    pub message: Message,
    /// The events, oldest first.
    pub timeline: Vec<Step>,
    pub history: History,
}

/// Whether a timeline is `complete`, deliveries and commits were `evicted` from it, or they were `not_recorded`: before a
/// restart or restore, or on another broker. Steps that are records in the store are never missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum History {
    Complete,
    Evicted,
    NotRecorded,
}

/// The timeline of one message.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Timeline {
    /// The message ID; the offset message ID if it has none.
    pub id: String,
    /// The topic that it was sent to.
    pub topic: String,
    pub tag: Option<String>,
    /// Its keys, separated by spaces.
    pub keys: Option<String>,
    /// The start of the body; null if it is not text.
    pub body: Option<String>,
    /// The length of its body as it is stored.
    pub body_bytes: usize,
    /// The events, oldest first.
    pub steps: Vec<Step>,
    pub state: MessageState,
    /// The state for each consumer group that reads the topic, the worst first, at most 100.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<Vec<GroupState>>,
    pub history: History,
    /// Whether more messages have this key than the response lists.
    pub truncated: bool,
}

/// One event in the timeline of a message.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[derive(Default)]
pub struct Step {
    /// Milliseconds since 1970.
    pub at_ms: i64,
    /// `offset passed`: a group committed an offset past the message, and `groups` says whether it was consumed. `filtered`: the
    /// group's subscription excluded it. `skipped`: an offset reset passed it. `delay canceled`: the message was recalled, canceled or
    /// delivered early. The last five occur only in `/events`; `stopping` is the broker.
    #[cfg_attr(feature = "schema", schemars(extend("enum" = ["sent", "half", "checked", "committed", "rolled back", "given up", "delayed", "delay canceled", "stored", "delivered", "filtered", "skipped", "consumed", "offset passed", "failed", "retry", "dead", "consumer joined", "consumer left", "producer joined", "producer left", "stopping"])))]
    pub what: String,
    /// The topic of the event.
    pub topic: String,
    pub queue_id: i32,
    pub queue_offset: i64,
    /// The group of the event.
    pub group: Option<String>,
    /// The address of the client involved, as `host:port`.
    pub client: Option<String>,
    /// When the next step is due, milliseconds since 1970. A timeline has null for a wait that was canceled or cut short.
    pub due_ms: Option<i64>,
    /// How many times its consumption had failed by then, or how many transaction checks there were.
    pub times: Option<i32>,
}

/// A message to send. The request body may also be JSON Lines or YAML, with comments, or an object with a list `messages`. A
/// number is taken as written where text is expected. A message as GET returns it is sent as a copy. An error names the `line`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "NewMessage"))]
pub struct MessageDocument {
    pub topic: String,
    /// An object or a list is sent as compact JSON.
    pub body: serde_json::Value,
    /// The encoding of `body`. Default: `text`.
    pub body_encoding: Option<BodyEncoding>,
    pub tag: Option<String>,
    pub keys: Option<Vec<String>>,
    /// One key, instead of `keys`.
    pub key: Option<String>,
    pub properties: Option<BTreeMap<String, String>>,
    /// The delay before it is delivered, such as 500ms or 2h.
    pub delay: Option<String>,
    /// The time at which it is delivered.
    #[cfg_attr(feature = "schema", schemars(extend("format" = "date-time")))]
    pub deliver_at: Option<String>,
    /// Messages with the same sharding key go to the same queue: the one that Java's `SelectMessageQueueByHash` selects.
    pub sharding_key: Option<String>,
    /// Another name for `sharding_key`.
    pub message_group: Option<String>,
    /// Like `sharding_key`, but selects the queue that gRPC producers use for this message group.
    pub grpc_message_group: Option<String>,
    /// The queue; the server selects one by default.
    #[cfg_attr(feature = "schema", schemars(range(min = 0)))]
    pub queue_id: Option<i32>,
    /// Sends it in a transaction, which is committed or rolled back at once, or left pending.
    #[cfg_attr(feature = "schema", schemars(extend("enum" = ["commit", "rollback", "pending", null])))]
    pub transaction: Option<String>,
    /// Its priority, which selects the queue. In a `PRIORITY` topic, 5.x and POP consumers receive higher ones first.
    #[cfg_attr(feature = "schema", schemars(range(min = 0)))]
    pub priority: Option<i32>,
    /// The lite topic inside `topic`. A message with this or `priority` can have no other of the two, and no delay, sharding key
    /// or transaction.
    pub lite_topic: Option<String>,
}

/// A message that was sent.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SentMessage {
    /// The message ID, by which `/await` and `/timeline` find it.
    pub id: String,
    pub topic: String,
    /// The queue offset. For a delayed or half message, this is the offset in the system topic that holds it.
    pub queue_offset: Option<i64>,
}

/// The messages that were sent, in order.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SentMessages {
    pub messages: Vec<SentMessage>,
}

/// Additional fields of the error when messages cannot be sent.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PartlySent {
    /// The line of an invalid message. In that case nothing was sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
    /// The messages that were sent before one was rejected; also with other statuses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent: Option<Vec<SentMessage>>,
}
