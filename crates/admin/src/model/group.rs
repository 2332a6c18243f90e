//! Consumer groups and their offsets.

use std::collections::{BTreeMap, BTreeSet};

use rmq_lite_protocol::wire::body::heartbeat::{ConsumeType, MessageModel};
use serde::{Deserialize, Serialize};

use super::client::Client;
use super::health::GroupHealth;
use super::lite::{LiteBinding, LiteModel};
use super::topic::TopicKind;

/// A consumer group.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Group {
    pub name: String,
    pub system: bool,
    pub online: bool,
    #[serde(default)]
    pub health: GroupHealth,
    /// Connected clients.
    pub members: usize,
    /// Null when the group is offline.
    pub consume_type: Option<ConsumeType>,
    /// Null when the group is offline.
    pub message_model: Option<MessageModel>,
    /// Messages past the committed offsets, as Apache counts them: a failed message does not count while it waits for its
    /// retry. Null when the clients keep the offsets (broadcasting).
    pub lag: Option<i64>,
    /// Pending messages, including retries but not dead letters. Null when the clients keep the
    /// offsets. This and the next four are also null when `rmq-lite console` cannot get them from a broker.
    pub outstanding: Option<i64>,
    /// Pending messages that a client has received, and has neither committed nor acknowledged.
    pub in_flight: Option<i64>,
    /// Pending messages that failed before and can be consumed again now.
    pub retrying: Option<i64>,
    /// Pending messages that failed before and wait for their next retry.
    pub delayed: Option<i64>,
    /// Dead letters that were neither resent nor purged.
    pub dead_letters: Option<i64>,
    /// Messages delivered to the group since the broker started; not available from Apache brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages_out: Option<u64>,
    /// Only for a lite group. Its figures are those of the lite topics that it subscribes to or has an offset in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lite: Option<LiteBinding>,
    pub topics: Vec<GroupTopic>,
}

/// A topic that a group subscribes to.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupTopic {
    pub topic: String,
    pub kind: TopicKind,
    /// The filter of the group's clients; null when the group is offline.
    pub subscription: Option<String>,
    pub lag: Option<i64>,
}

/// A group with its clients and its progress in each queue.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupDetail {
    #[serde(flatten)]
    pub group: Group,
    pub clients: Vec<GroupMember>,
    /// A lite group has none in its parent topic; see `/topics/{topic}/lite-topics`.
    pub queues: Vec<GroupQueue>,
}

/// A connected consumer.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupMember {
    #[serde(flatten)]
    pub client: Client,
    /// The topics and filters of this client, such as `orders (paid), refunds`; null for one that assigns its own queues, and from
    /// `rmq-lite console`.
    pub subscriptions: Option<String>,
    /// Whether it uses gRPC or POP; not from `rmq-lite console`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pops: Option<bool>,
    /// By topic, the queues from which it received messages within the broker's last 20,000 events, except those that another
    /// consumer has taken over since; not from `rmq-lite console`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_read: Option<BTreeMap<String, BTreeSet<i32>>>,
}

/// The progress of a group in one queue.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupQueue {
    pub topic: String,
    pub queue_id: i32,
    pub min_offset: Option<i64>,
    pub max_offset: Option<i64>,
    /// The offset of the next message to consume; null before the first commit.
    pub committed: Option<i64>,
    pub lag: Option<i64>,
    /// The first pending message; always null in `rmq-lite console`.
    pub waiting: Option<FirstPendingMessage>,
    /// Only in `rmq-lite console`, when several brokers have the topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker_name: Option<String>,
}

/// The first message of a queue that a group has not finished.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FirstPendingMessage {
    pub id: String,
    pub stored_ms: i64,
}

/// Settings of a group. An omitted setting keeps its value, or gets its default in a new group.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct GroupSettings {
    /// Retries before a message becomes a dead letter.
    pub retries: Option<i32>,
    pub enabled: Option<bool>,
    pub ordered: Option<bool>,
    /// Makes it a lite group, which consumes the lite topics of this parent topic; an empty name makes it an ordinary group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bind_topic: Option<String>,
    /// Only for a lite group. Default: `shared`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lite_model: Option<LiteModel>,
}

/// The group to create.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CloneGroupRequest {
    /// The name of the new group.
    pub to: String,
}

/// The offsets to which a group is reset in one topic.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ResetOffsetsRequest {
    pub topic: String,
    /// The lite topic inside `topic`, which has the one queue 0. Required for a lite group, and only for that.
    pub lite_topic: Option<String>,
    /// `begin` (earliest), `end` (latest), or a timestamp such as 2027-01-01T00:00:00Z for the position after the last message stored before it.
    pub to: Option<String>,
    /// Only this queue, on every broker; all queues by default.
    pub queue_id: Option<i32>,
    /// The new offset of each queue, instead of `to`. A key is a queue such as `3`, or `broker-a:3` when several brokers have
    /// the topic.
    pub offsets: Option<BTreeMap<String, i64>>,
    /// Only reports what would change.
    #[serde(default)]
    pub dry_run: bool,
}

/// The offsets of a group before and after a reset.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MovedOffsets {
    pub group: String,
    pub topic: String,
    /// Whether this was only a preview.
    pub dry_run: bool,
    pub queues: Vec<MovedOffset>,
}

/// The offset in one queue before and after a reset.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MovedOffset {
    pub queue_id: i32,
    /// The previous committed offset; null if the group has consumed nothing of the queue.
    pub before: Option<i64>,
    pub after: i64,
    /// Only in `rmq-lite console`, when several brokers have the topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker_name: Option<String>,
}

impl MovedOffset {
    /// Returns the queue's key in [`ResetOffsetsRequest::offsets`].
    pub fn key(&self) -> String {
        let queue_id = self.queue_id;
        self.broker_name
            .as_ref()
            .map_or_else(|| queue_id.to_string(), |broker| format!("{broker}:{queue_id}"))
    }
}
