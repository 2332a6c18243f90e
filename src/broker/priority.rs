//! Priority messages: which queue a send chooses, and when a POP reads the queues from the highest priority down.
//!
//! A priority is a queue number. Mirrors these parts of `SendMessageProcessor` and `PopMessageProcessor`, with two
//! conveniences: a topic without `message.type` is read in priority order once it has such a message, and one that was
//! created on first use gains the queues that its priorities need. A priority without effect leaves a mark on its topic,
//! which the doctor reports.

use super::Broker;
use super::group::attributes::priority_factor;
use super::strict::Convenience;
use super::topic::{Marks, Topic};
use crate::wire::body::topic::TopicConfig;

/// Most queues that priorities give to a topic that was created on first use. Every POP looks at each.
const FIRST_USE_LEVELS_MAX: i32 = 128;

/// Reads the value of the priority property; a negative one counts as absent.
#[inline]
pub(super) fn parse(value: &[u8]) -> Option<i32> {
    std::str::from_utf8(value).ok()?.parse().ok().filter(|priority| *priority >= 0)
}

/// What a priority means for a send.
pub(super) enum Placement {
    /// The message goes to this queue.
    Queue(i32),
    /// It loses the property.
    Removed,
    /// The property is one like any other, as in RocketMQ 5.3.
    Unsupported,
}

/// How a POP that is not orderly reads the queues of a topic.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum QueueOrder {
    /// From a random queue on.
    #[default]
    Random,
    /// The same, but the topic changes to [`QueueOrder::Priority`] at its first message with a priority.
    RandomUntilPriority,
    /// From the highest priority down.
    Priority,
}

impl Broker {
    /// Decides where a message with a priority goes. `known` is its topic, if that was looked up already;
    /// `has_other_type` says that the message is delayed, FIFO or transactional.
    #[inline]
    pub(super) fn place_by_priority(
        &self,
        config: &TopicConfig,
        known: Option<&Topic>,
        priority: i32,
        has_other_type: bool,
    ) -> Placement {
        if !self.offers(Convenience::PriorityMessages) {
            return Placement::Unsupported;
        }
        let topic = &config.topic_name;
        if has_other_type {
            self.topics.mark(topic, Marks::PRIORITY_REMOVED);
            return Placement::Removed;
        }
        let marks =
            known.map(Topic::marks).or_else(|| self.topics.with(topic, Topic::marks)).unwrap_or_default();
        if !marks.has(Marks::PRIORITY) {
            self.note_priority(topic);
        }
        let highest = (config.write_queue_nums - 1).max(0);
        if priority <= highest || marks.has(Marks::PRIORITY_CAPPED) {
            return Placement::Queue(priority.min(highest));
        }
        Placement::Queue(self.queue_beyond(config, marks, priority).unwrap_or(highest))
    }

    /// Adds queues for a priority that has none, if the topic allows that; returns the message's queue.
    #[cold]
    fn queue_beyond(&self, config: &TopicConfig, marks: Marks, priority: i32) -> Option<i32> {
        let topic = &config.topic_name;
        // A pulling consumer would find a new queue only with its next route, and message groups would change queues.
        let may_grow = marks.has(Marks::FIRST_USE)
            && config.write_queue_nums < FIRST_USE_LEVELS_MAX
            && !self.consumers.groups_of_topic(topic).iter().any(|group| self.pulls(group, topic))
            && !self.is_known_as_fifo(topic)
            && self.allows(Convenience::PriorityOnUntypedTopic, topic, "");
        let queue_id = may_grow.then(|| priority.min(FIRST_USE_LEVELS_MAX - 1));
        if let Some(queue_id) = queue_id {
            self.topics.ensure_queues(topic, queue_id + 1);
            tracing::info!(topic, queues = queue_id + 1, "added queues to the topic, one for each priority");
        }
        if queue_id != Some(priority) {
            self.topics.mark(topic, Marks::PRIORITY_CAPPED);
        }
        queue_id
    }

    fn is_known_as_fifo(&self, topic: &str) -> bool {
        let known = self.topics.message_groups(topic);
        known.is_some_and(|known| {
            known.get().is_some_and(|has| has.load(std::sync::atomic::Ordering::Relaxed))
        })
    }

    /// Says whether connected members of a group pull a topic instead of popping it.
    pub(super) fn pulls(&self, group: &str, topic: &str) -> bool {
        self.consumers.with_group(group, super::client::ConsumerGroup::has_remoting_members) == Some(true)
            && !self.is_set_to_pop(topic, group)
    }

    /// Records that a topic has a message with a priority.
    #[cold]
    pub(super) fn note_priority(&self, topic: &str) {
        self.allows(Convenience::PriorityMessages, topic, "");
        self.topics.mark(topic, Marks::PRIORITY);
    }

    /// Returns the order in which a topic offers its queues.
    pub(super) fn queue_order_of(&self, config: &TopicConfig, marks: Marks) -> QueueOrder {
        match config.attributes.get("message.type") {
            _ if !self.offers(Convenience::PriorityMessages) => QueueOrder::Random,
            Some(kind) if kind == "PRIORITY" => QueueOrder::Priority,
            None if self.offers(Convenience::PriorityOnUntypedTopic) => {
                if marks.has(Marks::PRIORITY) {
                    QueueOrder::Priority
                } else {
                    QueueOrder::RandomUntilPriority
                }
            }
            _ => QueueOrder::Random,
        }
    }

    /// Returns the order for one POP of a group, and the number of queues that the topic has now.
    pub(super) fn queue_order(&self, topic: &str, group: &str) -> Option<(QueueOrder, i32)> {
        let (order, queue_nums, is_untyped) = self.topics.with(topic, |known| {
            let config = &known.config;
            let order = self.queue_order_of(config, known.marks());
            (order, config.read_queue_nums, !config.attributes.contains_key("message.type"))
        })?;
        if order != QueueOrder::Priority {
            return Some((order, queue_nums));
        }
        if is_untyped {
            self.allows(Convenience::PriorityOnUntypedTopic, topic, "");
        }
        let is_chosen = self.groups.with(group, |config| fastrand::i32(0..100) < priority_factor(config));
        Some((if is_chosen == Some(false) { QueueOrder::Random } else { order }, queue_nums))
    }
}
