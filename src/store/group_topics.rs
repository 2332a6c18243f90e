//! Orders the retry and dead-letter topics by their latest message.
//!
//! A copy of a message always follows it in the log. So the copies of a recent message are found without a query of every
//! topic that earlier consumer groups have left behind.

use std::collections::BTreeSet;
use std::sync::{Arc, Once};

use parking_lot::Mutex;
use rmq_lite_protocol::name::is_group_topic;

use super::{MessageStore, PhysicalOffset};

/// Where each retry and dead-letter topic ends in the log. Its lock is a leaf.
#[derive(Debug)]
pub(super) struct GroupTopics {
    ends: Mutex<Ends>,
    /// Adds the topics from before the start at the first query, because a start does not load their queues.
    earlier: Once,
}

#[derive(Debug, Default)]
struct Ends {
    by_topic: foldhash::HashMap<Arc<str>, PhysicalOffset>,
    sorted: BTreeSet<(PhysicalOffset, Arc<str>)>,
}

impl GroupTopics {
    pub(super) fn new() -> Self {
        Self { ends: Mutex::default(), earlier: Once::new() }
    }

    /// Records that a topic reaches at least to `end`.
    #[cold]
    pub(super) fn extend(&self, topic: &Arc<str>, end: PhysicalOffset) {
        let Ends { by_topic, sorted } = &mut *self.ends.lock();
        let known = by_topic.entry(topic.clone()).or_insert(end);
        sorted.remove(&(*known, topic.clone()));
        *known = end.max(*known);
        sorted.insert((*known, topic.clone()));
    }

    pub(super) fn remove(&self, topic: &str) {
        let mut ends = self.ends.lock();
        if let Some((topic, end)) = ends.by_topic.remove_entry(topic) {
            ends.sorted.remove(&(end, topic));
        }
    }
}

impl MessageStore {
    /// Returns the retry and dead-letter topics that may have a message from a physical offset on, the latest first.
    pub(crate) fn group_topics_from(&self, at: PhysicalOffset) -> Vec<Arc<str>> {
        let topics = &self.queues.group_topics;
        topics.earlier.call_once(|| {
            for topic in self.queues.topic_names().iter().filter(|topic| is_group_topic(topic)) {
                topics.extend(topic, self.topic_end(topic));
            }
        });
        let ends = topics.ends.lock();
        ends.sorted.iter().rev().take_while(|(end, _)| *end > at).map(|(_, topic)| topic.clone()).collect()
    }
}
