//! [`Marks`]: what the broker has noticed about a topic. They are in memory, and end when the topic is configured again.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use super::{Topic, TopicTable};
use crate::wire::body::topic::TopicConfig;

/// A set of marks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Marks(u8);

impl Marks {
    /// A client's first use created the topic, so nobody has chosen its number of queues.
    pub(crate) const FIRST_USE: Self = Self(1);
    /// It has a message with a priority.
    pub(crate) const PRIORITY: Self = Self(2);
    /// A priority had no queue of its own.
    pub(crate) const PRIORITY_CAPPED: Self = Self(4);
    /// A delayed, FIFO or transactional message lost its priority.
    pub(crate) const PRIORITY_REMOVED: Self = Self(8);
    /// A message in a batch had a priority.
    pub(crate) const PRIORITY_IN_BATCH: Self = Self(16);

    pub(crate) fn has(self, mark: Self) -> bool {
        self.0 & mark.0 != 0
    }

    /// Says whether any message had a priority.
    pub(crate) fn has_any_priority(self) -> bool {
        self.0 & !Self::FIRST_USE.0 != 0
    }
}

impl Topic {
    /// Describes a topic that a client's first use creates.
    pub(super) fn on_first_use(config: Arc<TopicConfig>) -> Self {
        Self { marks: AtomicU8::new(Marks::FIRST_USE.0), ..Self::new(config) }
    }

    #[inline]
    pub(crate) fn marks(&self) -> Marks {
        Marks(self.marks.load(Ordering::Relaxed))
    }
}

impl TopicTable {
    /// Calls `look` with a topic, also a provisional one.
    #[inline]
    pub(crate) fn with<T>(&self, topic: &str, look: impl FnOnce(&Topic) -> T) -> Option<T> {
        self.topics.pin().get(topic).map(look)
    }

    /// Returns the topics that `is_wanted` selects, in no order.
    pub(crate) fn matching(&self, is_wanted: &dyn Fn(&TopicConfig, Marks) -> bool) -> Vec<Arc<TopicConfig>> {
        let topics = self.topics.pin();
        let wanted = topics.values().filter(|topic| is_wanted(&topic.config, topic.marks()));
        wanted.map(|topic| topic.config.clone()).collect()
    }

    /// Adds marks to a topic.
    pub(crate) fn mark(&self, topic: &str, marks: Marks) {
        self.with(topic, |topic| topic.marks.fetch_or(marks.0, Ordering::Relaxed));
    }

    /// Removes the marks that messages have left.
    pub(crate) fn clear_message_marks(&self) {
        for topic in self.topics.pin().values() {
            topic.marks.fetch_and(Marks::FIRST_USE.0, Ordering::Relaxed);
        }
    }

    /// Gives a topic at least this many queues, and keeps its marks.
    pub(crate) fn ensure_queues(&self, topic: &str, queue_nums: i32) {
        let mut state = self.state.lock();
        let Some((known, marks)) = self.with(topic, |topic| (topic.config.clone(), topic.marks())) else {
            return;
        };
        if known.write_queue_nums.min(known.read_queue_nums) >= queue_nums {
            return;
        }
        let config = Arc::new(TopicConfig {
            read_queue_nums: known.read_queue_nums.max(queue_nums),
            write_queue_nums: known.write_queue_nums.max(queue_nums),
            ..TopicConfig::clone(&known)
        });
        self.put_locked(&mut state, std::slice::from_ref(&config));
        self.mark(topic, marks);
        drop(state);
        self.tell(&super::Change::Put(config));
    }
}
