//! Topics and their queues.

use serde::{Deserialize, Serialize};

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
    /// `NORMAL`, `FIFO`, `DELAY`, `TRANSACTION` or `MIXED`.
    pub message_type: String,
    /// Whether it keeps its order across brokers.
    pub order: bool,
    pub readable: bool,
    pub writable: bool,
    /// On each broker, as is `write_queues`.
    pub read_queues: i32,
    pub write_queues: i32,
    /// Messages that can be read; null while `rmq-lite console` does not know it.
    pub messages: Option<i64>,
    /// Messages stored since the broker started.
    pub messages_in: Option<u64>,
}

/// A topic with its queues and the groups that read it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TopicDetail {
    #[serde(flatten)]
    pub topic: Topic,
    /// Created because a client requested its route, and deleted unless it is used. Lists leave such topics out.
    pub provisional: bool,
    /// Messages delivered to all groups since the broker started; not from `rmq-lite console`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages_out: Option<u64>,
    pub queues: Vec<Queue>,
    pub groups: Vec<Reader>,
}

/// A queue of a topic. Its figures are null while `rmq-lite console` does not know them.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Queue {
    pub queue_id: i32,
    pub min_offset: Option<i64>,
    /// One past the last message.
    pub max_offset: Option<i64>,
    pub messages: Option<i64>,
    pub last_stored_ms: Option<i64>,
    /// Only from `rmq-lite console`, when several brokers have the topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker_name: Option<String>,
}

/// A group that reads a topic.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Reader {
    pub group: String,
    pub online: bool,
    pub lag: Option<i64>,
}

/// Settings of a topic. A setting that is left out keeps its value, or has its default in a new topic.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TopicRequest {
    /// Queues that producers write to; 4 in a new topic by default. After a decrease the other queues are still read.
    #[cfg_attr(feature = "schema", schemars(range(min = 1)))]
    pub queues: Option<i32>,
    pub message_type: Option<MessageType>,
    pub readable: Option<bool>,
    pub writable: Option<bool>,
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
