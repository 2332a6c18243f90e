//! The table of conveniences. Strict mode, `docs/strict.md` and the doctor's findings all come from it.

use crate::config::keys::BrokerKeys;
use crate::config::strict::ApacheVersion::{self, V5_3, V5_5};

/// Something that works here and may not on Apache. Each says what `name` and `value` of its uses are; "" if nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Convenience {
    /// A route request or a gRPC send creates a topic. Name: the topic.
    TopicOnFirstUse,
    /// A consumer creates its group. Name: the group.
    GroupOnFirstUse,
    /// A topic without `message.type` takes a gRPC message that is not NORMAL. Name: the topic; value: `FIFO`, `LITE`, ….
    AnyMessageType,
    /// A gRPC consumer gets a message group in order without `consumeMessageOrderly`. Name: the group.
    FifoWithoutOrderlyGroup,
    /// A gRPC message is delayed by more than a day. Name: the topic.
    LongDelay,
    /// A consumer filters with SQL92. Name: the group; value: the topic.
    SqlFilter,
    /// A client writes message traces.
    TraceTopic,
    /// A group's name has more than 120 characters. Name: the group.
    LongGroupName,
    /// A lite topic or LMQ is used without `enableLmq` and `enableMultiDispatch`.
    LiteWithoutLmq,
    /// A lite consumer binds its group. Name: the group; value: the parent topic.
    LiteGroupBinding,
    /// A lite subscription has the offset option `timestamp`, which Apache ignores. Name: the group.
    LiteOffsetByTimestamp,
    /// A lite topic with unread messages does not expire. Name: the parent topic.
    UnreadLiteTopicKept,
    /// POP orders the messages of a topic without `message.type` by priority. Name: the topic.
    PriorityOnUntypedTopic,
    /// A topic is compacted sooner than Apache would. Name: the topic.
    EarlyCompaction,
    /// A gRPC receive waits for less than 5 s or more than 20 s. Name: the group.
    AnyPollingTime,
    /// A gRPC producer ends a transaction more than 30 s after its send or its last check. Name: the topic.
    LateEndTransaction,
    /// A disconnected gRPC client is dropped after 12 s instead of two minutes. Name: the group.
    EarlyClientExpiry,
    /// A message has a priority, or a topic the type PRIORITY. Name: the topic.
    PriorityMessages,
    /// A message has a lite topic, a topic the type LITE, or a client is a lite consumer. Name: the parent topic.
    LiteTopics,
    /// A change of the invisible time has `suspend`. Name: the group.
    Suspend,
    /// Messages are queried by tag. Name: the topic.
    QueryByTag,
    /// A request has a code that 5.3 does not know. Name: the name of the code.
    NewerRequest,
}

impl Convenience {
    pub(super) const fn bit(self) -> u64 {
        1 << self as u32
    }

    pub(super) fn is_off_with_strict_topics(self) -> bool {
        matches!(self, Self::TopicOnFirstUse | Self::AnyMessageType | Self::PriorityOnUntypedTopic)
    }
}

pub(super) struct Row {
    pub(super) convenience: Convenience,
    /// The Apache versions on which it works with the default configuration.
    pub(super) works_on: &'static [ApacheVersion],
    /// The broker keys that make it work on Apache if all are true.
    pub(super) keys: &'static [&'static str],
}

impl Row {
    /// Says whether the user has set the keys with which it works on Apache too.
    pub(super) fn is_configured(&self, keys: &BrokerKeys) -> bool {
        let is_on = |key: &&str| keys.is_explicit(key) && keys.get(key).as_deref() == Some("true");
        !self.keys.is_empty() && self.keys.iter().all(is_on)
    }
}

const fn row(
    convenience: Convenience,
    works_on: &'static [ApacheVersion],
    keys: &'static [&'static str],
) -> Row {
    Row { convenience, works_on, keys }
}

pub(super) static ROWS: &[Row] = &[
    row(Convenience::TopicOnFirstUse, &[], &[]),
    row(Convenience::GroupOnFirstUse, &[V5_3, V5_5], &["autoCreateSubscriptionGroup"]),
    row(Convenience::AnyMessageType, &[], &[]),
    row(Convenience::FifoWithoutOrderlyGroup, &[], &[]),
    row(Convenience::LongDelay, &[], &[]),
    row(Convenience::SqlFilter, &[], &["enablePropertyFilter"]),
    row(Convenience::TraceTopic, &[], &["traceTopicEnable"]),
    row(Convenience::LongGroupName, &[V5_3], &[]),
    row(Convenience::LiteWithoutLmq, &[], &["enableLmq", "enableMultiDispatch"]),
    row(Convenience::LiteGroupBinding, &[], &[]),
    row(Convenience::LiteOffsetByTimestamp, &[], &[]),
    row(Convenience::UnreadLiteTopicKept, &[], &[]),
    row(Convenience::PriorityOnUntypedTopic, &[], &[]),
    row(Convenience::EarlyCompaction, &[], &[]),
    row(Convenience::AnyPollingTime, &[], &[]),
    row(Convenience::LateEndTransaction, &[], &[]),
    row(Convenience::EarlyClientExpiry, &[], &[]),
    row(Convenience::PriorityMessages, &[V5_5], &[]),
    row(Convenience::LiteTopics, &[V5_5], &[]),
    row(Convenience::Suspend, &[V5_5], &[]),
    row(Convenience::QueryByTag, &[V5_5], &[]),
    row(Convenience::NewerRequest, &[V5_5], &[]),
];
