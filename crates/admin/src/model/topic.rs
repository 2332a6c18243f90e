//! Topics and their queues.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use super::health::GroupHealth;

/// The purpose of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum TopicKind {
    Normal,
    Retry,
    DeadLetter,
    System,
}

/// A topic.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Topic {
    pub name: String,
    pub kind: TopicKind,
    /// `NORMAL`, `FIFO`, `DELAY`, `TRANSACTION`, `PRIORITY`, `LITE` or `MIXED`.
    pub message_type: Cow<'static, str>,
    /// Present and true if compaction keeps only the newest message of each key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compacted: Option<bool>,
    /// Present if lite topics expire: the minutes after their last message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lite_expiration_minutes: Option<i32>,
    /// Whether it is an ordered topic across brokers.
    pub order: bool,
    pub readable: bool,
    pub writable: bool,
    /// Per broker, like `write_queues`.
    pub read_queues: i32,
    pub write_queues: i32,
    /// Messages that are still stored; null until `rmq-lite console` has fetched the count.
    pub messages: Option<i64>,
    /// Messages stored since the broker started.
    pub messages_in: Option<u64>,
    /// Consumer groups that subscribe to the topic or have committed offsets in it, except the broker's own.
    #[serde(default)]
    pub group_count: usize,
    /// The names of the first three of these groups.
    #[serde(default)]
    pub first_groups: Vec<String>,
    /// The largest lag among these groups; null if it is unknown, or if the broker keeps offsets for none of them.
    pub lag: Option<i64>,
    /// The store time of the newest message; null if the topic is empty or the time is unknown.
    pub last_stored_ms: Option<i64>,
}

/// A topic with its queues and the groups that read it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TopicDetail {
    #[serde(flatten)]
    pub topic: Topic,
    /// Created because a client requested its route, and deleted unless it is used. Lists omit such topics.
    pub provisional: bool,
    /// Present and true if its type is `LITE`, or it has lite topics or lite groups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lite_parent: Option<bool>,
    /// Messages delivered to all groups since the broker started; not available in `rmq-lite console`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages_out: Option<u64>,
    pub queues: Vec<Queue>,
    pub groups: Vec<Reader>,
}

/// A queue of a topic. Its figures are null until `rmq-lite console` has fetched them.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Queue {
    pub queue_id: i32,
    pub min_offset: Option<i64>,
    /// The offset that the next message will get.
    pub max_offset: Option<i64>,
    pub messages: Option<i64>,
    pub last_stored_ms: Option<i64>,
    /// Only in `rmq-lite console`, when several brokers have the topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker_name: Option<String>,
}

/// A group that reads a topic.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Reader {
    pub group: String,
    pub online: bool,
    /// The health of the whole group, not only in this topic.
    #[serde(default)]
    pub health: GroupHealth,
    pub lag: Option<i64>,
}

/// Settings of a topic. An omitted setting keeps its value, or gets its default in a new topic.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TopicRequest {
    /// The number of write queues; 4 by default. After a decrease, consumers still read the other queues. In a `PRIORITY` topic, the
    /// number of priority levels.
    #[cfg_attr(feature = "schema", schemars(range(min = 1)))]
    pub queues: Option<i32>,
    pub message_type: Option<MessageType>,
    pub readable: Option<bool>,
    pub writable: Option<bool>,
    /// Whether compaction keeps only the newest message of each key. It can be set only when the topic is created.
    pub compacted: Option<bool>,
    /// The minutes after its last message at which a lite topic expires; 0 for never.
    #[cfg_attr(feature = "schema", schemars(range(min = 0, max = 43200)))]
    pub lite_expiration_minutes: Option<i32>,
}

/// The type of the messages in a topic, as 5.x clients see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "UPPERCASE")]
pub enum MessageType {
    Normal,
    Fifo,
    Delay,
    Transaction,
    Priority,
    Lite,
    Mixed,
}

/// A topic that was deleted or emptied.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DeletedTopic {
    pub topic: String,
    /// How many messages it had; null if a broker did not report that.
    pub messages: Option<i64>,
}
