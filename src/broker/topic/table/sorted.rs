//! The topics in the order of their names, without the provisional ones. Readers share one list.

use std::sync::Arc;

use super::TopicTable;
use crate::os;
use crate::store::TopicHash;
use crate::wire::body::topic::TopicConfig;

/// Most changes that are applied to the list one by one; after more it is sorted again.
const CHANGES_MAX: usize = 64;

/// A topic with its hash in the index, so that a search in all topics need not read their names.
#[derive(Clone)]
pub(crate) struct ListedTopic {
    pub(crate) config: Arc<TopicConfig>,
    pub(crate) hash: TopicHash,
}

impl ListedTopic {
    fn new(config: Arc<TopicConfig>) -> Self {
        Self { hash: TopicHash::new(&config.topic_name), config }
    }

    pub(crate) fn name(&self) -> &str {
        &self.config.topic_name
    }
}

/// All topics at one moment.
#[derive(Clone)]
pub(crate) struct SortedTopics(Arc<Vec<ListedTopic>>);

impl SortedTopics {
    pub(crate) fn all(&self) -> &[ListedTopic] {
        &self.0
    }

    /// Returns each topic's configuration, and prefetches those that follow.
    pub(crate) fn configs(&self) -> impl Iterator<Item = &Arc<TopicConfig>> {
        self.0.iter().enumerate().map(|(at, topic)| {
            // The address of a name is in the configuration, which is therefore fetched earlier.
            if let Some([near, .., far]) = self.0.get(at + 2..at + 6) {
                os::prefetch(near.name());
                os::prefetch(&*far.config);
            }
            &topic.config
        })
    }

    pub(crate) fn get(&self, name: &str) -> Option<&ListedTopic> {
        self.with_prefix(name).first().filter(|topic| topic.name() == name)
    }

    pub(crate) fn with_prefix(&self, prefix: &str) -> &[ListedTopic] {
        let rest = &self.0[self.0.partition_point(|topic| topic.name() < prefix)..];
        &rest[..rest.partition_point(|topic| topic.name().starts_with(prefix))]
    }
}

/// The last list, and the topics that have changed since.
#[derive(Default)]
pub(super) struct Cache {
    list: Option<SortedTopics>,
    changed: Vec<String>,
}

impl Cache {
    pub(super) fn mark_changed(&mut self, topic: &str) {
        if self.changed.len() < CHANGES_MAX {
            self.changed.push(topic.to_owned());
        } else {
            self.list = None;
        }
    }
}

impl TopicTable {
    /// Returns every topic in the order of names, without the provisional ones.
    pub fn all(&self) -> Vec<Arc<TopicConfig>> {
        self.sorted().configs().cloned().collect()
    }

    /// Returns the names of the topics that begin with `prefix`.
    pub(crate) fn names_with(&self, prefix: &str) -> Vec<String> {
        self.sorted().with_prefix(prefix).iter().map(|topic| topic.name().to_owned()).collect()
    }

    /// Returns the shared list. It is copied only if it changes while a reader holds it.
    pub(crate) fn sorted(&self) -> SortedTopics {
        let state = &mut *self.state.lock();
        let mut list = state.sorted.list.take().unwrap_or_else(|| {
            SortedTopics(Arc::new(self.all_locked(state).into_iter().map(ListedTopic::new).collect()))
        });
        for name in state.sorted.changed.drain(..) {
            let found = list.0.binary_search_by(|topic| topic.name().cmp(&name));
            let current = self.get(&name).filter(|_| !state.provisional.contains_key(&name));
            let replaced = found.map_or_else(|at| at..at, |at| at..at + 1);
            Arc::make_mut(&mut list.0).splice(replaced, current.map(ListedTopic::new));
        }
        state.sorted.list.insert(list).clone()
    }
}
