//! Which gRPC consumer groups get the messages of a topic in order.
//!
//! A group does if it is configured as orderly, if the topic's type is FIFO, or if the topic has messages with a message
//! group. So ordered delivery needs no configuration. In strict mode only the group's configuration counts.
//!
//! Whether a topic has message groups is not stored. A sample of its messages decides at first, and an unordered receive
//! that meets a FIFO message switches the topic to ordered before it takes that message. So the order holds however the
//! message got there: before a restart, by a seed or a restore, on a former leader, or over another protocol.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::broker::Broker;
use crate::broker::strict::Convenience;
use crate::store::QueueOffset;
use crate::wire::body::topic::TopicConfig;
use crate::wire::message::{MessageRecord, property_name};

/// Messages that are sampled at the end of each queue, and where the group reads next.
const SAMPLE: i64 = 32;

impl Broker {
    /// Says whether a group gets the messages of a topic in order.
    pub(crate) fn delivers_in_order(&self, group: &str, topic: &TopicConfig) -> bool {
        self.is_orderly_group(group)
            || self.offers(Convenience::FifoWithoutOrderlyGroup) && self.has_message_groups(group, topic)
            // The group has not committed what it received in order before a restart.
            || self.pop.orders.has_blocked(&topic.topic_name, group, self.clock.now_ms())
    }

    /// Says whether a consumer of these topics must consume in order. It has one setting for all of them.
    pub(crate) fn consumes_in_order<'a>(&self, group: &str, topics: impl Iterator<Item = &'a str>) -> bool {
        let mut topics = topics.filter_map(|topic| self.topics.get(topic));
        self.is_orderly_group(group) || topics.any(|topic| self.delivers_in_order(group, &topic))
    }

    /// Says whether a group is configured as orderly.
    pub(crate) fn is_orderly_group(&self, group: &str) -> bool {
        self.groups.get(group).is_some_and(|group| group.consume_message_orderly)
    }

    fn has_message_groups(&self, group: &str, topic: &TopicConfig) -> bool {
        topic.attributes.get("message.type").is_some_and(|kind| kind == "FIFO")
            || self.topics.message_groups(&topic.topic_name).is_some_and(|known| {
                known
                    .get_or_init(|| self.sample_has_message_group(group, topic).into())
                    .load(Ordering::Relaxed)
            })
    }

    /// Records that a topic has a message with a message group; says whether that was unknown so far.
    pub(crate) fn mark_topic_ordered(&self, topic: &str) -> bool {
        if !self.offers(Convenience::FifoWithoutOrderlyGroup) {
            return false;
        }
        let Some(known) = self.topics.message_groups(topic) else { return false };
        let known = known.get_or_init(AtomicBool::default);
        !known.load(Ordering::Relaxed) && !known.swap(true, Ordering::Relaxed)
    }

    /// Searches a sample of each queue for a message group, so that consumers usually learn of the order when they start.
    fn sample_has_message_group(&self, group: &str, config: &TopicConfig) -> bool {
        let topic = &config.topic_name;
        let has_group = |physical_offset| {
            let bytes = self.store.read_record(physical_offset).ok().flatten();
            let record = bytes.as_ref().and_then(|bytes| MessageRecord::decode(bytes).ok());
            record.is_some_and(|record| record.property(property_name::SHARDING_KEY).is_some())
        };
        (0..config.read_queue_nums).any(|queue_id| {
            let end = self.store.max_offset_in_queue(topic, queue_id).0;
            let next = self.offsets.query(group, topic, queue_id).unwrap_or(QueueOffset(0));
            [QueueOffset((end - SAMPLE).max(0)), next].into_iter().any(|first| {
                let entries = self.store.queue_entries(topic, queue_id, first, SAMPLE as usize);
                entries.into_iter().any(|entry| has_group(entry.physical_offset))
            })
        })
    }
}
