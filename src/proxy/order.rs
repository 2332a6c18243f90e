//! Which groups get the messages of a topic in order.
//!
//! Those that are configured so, and every group if the topic's type is FIFO or if there are message groups in the topic:
//! nobody has to know three switches before the first orderly message.
//!
//! Whether a topic has message groups is not stored. A sample of its messages decides at first, and an unordered receive
//! that meets a FIFO message switches the topic to ordered before it takes that message. So the order holds however the
//! message got there: before a restart, by a seed or a restore, on a former leader, or over another protocol.

use std::sync::atomic::{AtomicBool, Ordering};

use super::{Proxy, telemetry};
use crate::broker::Broker;
use crate::store::QueueOffset;
use crate::wire::body::topic::TopicConfig;
use crate::wire::message::{MessageRecord, property_name};

/// Messages that are sampled at the end of each queue, and where the group reads next.
const SAMPLE: i64 = 32;

/// Says whether a group gets the messages of a topic in order.
pub(super) fn is_orderly(broker: &Broker, group: &str, config: &TopicConfig) -> bool {
    broker.groups.get(group).is_some_and(|group| group.consume_message_orderly)
        || config.attributes.get("message.type").is_some_and(|kind| kind == "FIFO")
        || broker.topics.message_groups(&config.topic_name).is_some_and(|known| {
            known.get_or_init(|| has_message_group(broker, group, config).into()).load(Ordering::Relaxed)
        })
        // The group has not committed what it received in order before a restart.
        || broker.pop.orders.has_blocked(&config.topic_name, group, broker.clock().now_ms())
}

impl Proxy {
    /// Notes that a topic gets a message with a message group. If that is the first one, receives that wait begin again, and
    /// consumers are told.
    pub(super) fn message_group_comes(&self, broker: &Broker, topic: &str) {
        let Some(known) = broker.topics.message_groups(topic) else { return };
        let known = known.get_or_init(AtomicBool::default);
        if !known.load(Ordering::Relaxed) && !known.swap(true, Ordering::Relaxed) {
            self.order_began.notify_waiters();
            telemetry::order_begins(self, broker, topic);
        }
    }
}

/// Searches a sample of each queue for a message group, so that consumers usually learn of the order when they start.
fn has_message_group(broker: &Broker, group: &str, config: &TopicConfig) -> bool {
    let topic = &config.topic_name;
    let has_group = |physical_offset| {
        let bytes = broker.store().read_record(physical_offset).ok().flatten();
        let record = bytes.as_ref().and_then(|bytes| MessageRecord::decode(bytes).ok());
        record.is_some_and(|record| record.property(property_name::SHARDING_KEY).is_some())
    };
    (0..config.read_queue_nums).any(|queue_id| {
        let end = broker.store().max_offset_in_queue(topic, queue_id).0;
        let next = broker.offsets.query(group, topic, queue_id).unwrap_or(QueueOffset(0));
        [QueueOffset((end - SAMPLE).max(0)), next].into_iter().any(|first| {
            let entries = broker.store().queue_entries(topic, queue_id, first, SAMPLE as usize);
            entries.into_iter().any(|entry| has_group(entry.physical_offset))
        })
    })
}
