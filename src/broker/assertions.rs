//! What a test's assertion needs to search for messages and to wait for them.

use std::sync::Arc;

use super::filter::{Filter, FilterError};
use super::hold::Held;
use super::{Broker, name};

impl Broker {
    /// Returns whether the topic exists.
    pub(crate) fn has_topic(&self, topic: &str) -> bool {
        self.topics.get(topic).is_some()
    }

    /// Returns whether a consumer of the group is online.
    pub(crate) fn has_consumers(&self, group: &str) -> bool {
        self.consumers.with_group(group, |_| ()).is_some()
    }

    /// Returns the names of all topics except the system's.
    pub(crate) fn application_topic_names(&self) -> Vec<String> {
        let names = self.topics.all().into_iter().map(|config| config.topic_name.clone());
        names.filter(|name| !self.topics.is_system(name)).collect()
    }

    /// Compiles an SQL92 filter, or takes it from the cache.
    pub(crate) fn compile_sql(&self, sql: &str) -> Result<Arc<Filter>, FilterError> {
        self.filter_cache.compile("SQL92", sql)
    }

    /// Registers for the next message in any queue of a topic. Each `waiter` needs its own name, because an arrival wakes
    /// only one waiter per name.
    pub(crate) fn next_arrival(&self, topic: &str, waiter: &str) -> Held {
        self.hold.hold_pop(topic, waiter, -1, Arc::new(Filter::ALL))
    }

    /// Responds to the held pulls of a topic and of its groups' retry topics. A 4.x push consumer commits its offsets with
    /// its next pull.
    pub(crate) fn prompt_offset_commits(&self, topic: &str) {
        self.hold.wake_topic(topic);
        for group in self.consumers.groups_of_topic(topic) {
            self.hold.wake_topic(&name::retry_topic(&group));
        }
    }
}
