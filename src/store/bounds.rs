//! The first and last offsets of queues, for callers that read those of thousands.

use smallvec::{SmallVec, smallvec};

use super::consume_queue::ConsumeQueue;
use super::lmq::is_lmq;
use super::{MessageStore, PhysicalOffset};

/// Where a queue begins and ends; all zeros if it never had a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct QueueBounds {
    pub(crate) min: i64,
    pub(crate) max: i64,
    /// How many of the offsets between them compaction has removed.
    pub(crate) compacted: i64,
}

impl QueueBounds {
    fn of(queue: &ConsumeQueue) -> Self {
        let max = queue.max();
        let min = queue.min().clamp(0, max);
        let gaps = queue.gaps.get().filter(|_| min < max);
        Self { min, max, compacted: gaps.map_or(0, |gaps| gaps.count(&(min..max))) }
    }

    /// Returns how many messages can be read.
    pub(crate) fn messages(self) -> i64 {
        self.max - self.min - self.compacted
    }
}

impl MessageStore {
    /// Prefetches what [`MessageStore::topic_bounds`] reads of these topics.
    pub(crate) fn prefetch_bounds(&self, topics: &[&str]) {
        self.queues.prefetch_bounds(topics);
    }

    /// Returns a physical offset that is past every message in a topic's queues. Not for LMQs.
    pub(crate) fn topic_end(&self, topic: &str) -> PhysicalOffset {
        let mut end = 0;
        let visited = self.queues.for_each_of_topic(topic, |queue| {
            end = match queue.max_physical() {
                // The last entry is blank, so the end is unknown.
                0 if queue.max() > 0 => i64::MAX,
                known => end.max(known),
            };
        });
        PhysicalOffset(if visited.is_ok() { end } else { i64::MAX })
    }

    /// Returns the ID and the bounds of each of a topic's stored queues, in order from `first_id` on. Not for LMQs.
    pub(crate) fn bounds_from(&self, topic: &str, first_id: i32) -> Vec<(i32, QueueBounds)> {
        let mut all = Vec::new();
        let visited = self.queues.for_each_of_topic(topic, |queue| {
            if queue.queue_id >= first_id {
                all.push((queue.queue_id, QueueBounds::of(queue)));
            }
        });
        if let Err(error) = visited {
            tracing::error!(%error, topic, "cannot read a consume queue");
        }
        all
    }

    /// Returns the bounds of one queue.
    pub(crate) fn queue_bounds(&self, topic: &str, queue_id: i32) -> QueueBounds {
        if queue_id == 0 && is_lmq(topic) {
            return self.topic_bounds(topic, 1)[0];
        }
        let queue = self.queues.get(topic, queue_id).unwrap_or_else(|error| {
            tracing::error!(%error, topic, queue_id, "cannot read a consume queue");
            None
        });
        queue.as_deref().map_or_default(QueueBounds::of)
    }

    /// Returns the bounds of a topic's first `count` queues, with one look-up for all of them.
    pub(crate) fn topic_bounds(&self, topic: &str, count: usize) -> SmallVec<[QueueBounds; 8]> {
        let mut all = smallvec![QueueBounds::default(); count];
        let visited = self.queues.for_each_of_topic(topic, |queue| {
            if let Some(bounds) = all.get_mut(queue.queue_id as usize) {
                *bounds = QueueBounds::of(queue);
            }
        });
        if let Err(error) = visited {
            tracing::error!(%error, topic, "cannot read a consume queue");
        }
        if is_lmq(topic)
            && let (Some(first), Some(view)) = (all.first_mut(), self.lmqs.view(topic))
        {
            *first =
                QueueBounds { min: view.min.clamp(0, view.max.max(0)), max: view.max.max(0), compacted: 0 };
        }
        all
    }
}
