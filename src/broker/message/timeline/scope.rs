//! The topics that are searched for the records of a message, including waiting ones, retries and dead letters.

use super::{HIDDEN, is_of_traces};
use crate::broker::name::{DLQ_PREFIX, RETRY_PREFIX};
use crate::broker::topic::{ListedTopic, SortedTopics};
use crate::store::{MessageStore, TopicHash};

pub(super) struct Scope<'a> {
    /// Topics of traces among these are ignored.
    pub(super) listed: Vec<&'a ListedTopic>,
    /// Topics that are searched in any case, as the hidden ones are.
    pub(super) named: Vec<&'a str>,
}

impl<'a> Scope<'a> {
    /// Covers the messages of one topic or of all, and the topic `also`.
    pub(super) fn new(topics: &'a SortedTopics, topic: Option<&str>, also: Option<&'a str>) -> Self {
        let named = topic.and_then(|name| topics.get(name)).map(ListedTopic::name).into_iter().chain(also);
        let listed =
            if topic.is_some() { group_topics(topics).collect() } else { topics.all().iter().collect() };
        Self { listed, named: named.collect() }
    }

    /// Returns the topics in which the index may have a key, sorted.
    pub(super) fn topics_with_key(&self, store: &MessageStore, key: &str) -> Vec<&'a str> {
        let mut found = store.topics_with_key(&[&HIDDEN[..], &self.named].concat(), TopicHash::new, key);
        let listed = store.topics_with_key(&self.listed, |topic| topic.hash, key);
        found.extend(listed.into_iter().map(ListedTopic::name).filter(|name| !is_of_traces(name)));
        found.sort_unstable();
        found.dedup();
        found
    }
}

/// Returns the topics of retries and dead letters.
pub(super) fn group_topics(topics: &SortedTopics) -> impl Iterator<Item = &ListedTopic> {
    topics.with_prefix(DLQ_PREFIX).iter().chain(topics.with_prefix(RETRY_PREFIX))
}
