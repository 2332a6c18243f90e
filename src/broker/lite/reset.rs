//! Lite topics and groups at a reset or restore, while their clients stay connected.

use std::sync::Arc;

use foldhash::HashSet;
use rmq_lite_protocol::lite::split_lmq_name;

use crate::broker::Broker;

impl Broker {
    /// Returns a test for the lite topics that no client depends on, although lite consumers use their parent. It takes no lock.
    pub(in crate::broker) fn unused_lite_topics(&self) -> impl Fn(&str) -> bool {
        let table = self.lite.table.lock();
        let mut parents: HashSet<Box<str>> = table.groups().map(|group| group.parent.clone()).collect();
        let used: HashSet<Arc<str>> = table.groups().flat_map(|group| group.used().cloned()).collect();
        drop(table);
        // A pull consumer may know an offset in any lite topic of its topic.
        parents.retain(|parent| {
            let groups = self.consumers.groups_of_topic(parent);
            groups.iter().all(|group| self.is_bound_to(group, parent) || !self.pulls(group, parent))
        });
        move |lmq| {
            split_lmq_name(lmq).is_some_and(|(parent, _)| parents.contains(parent)) && !used.contains(lmq)
        }
    }

    /// Binds the groups of connected lite consumers again, after a restore from before their binding.
    pub(in crate::broker) fn rebind_lite_groups(&self) {
        let bindings = self.lite.table.lock().bindings();
        for (group, parent) in bindings.iter().filter(|(group, _)| self.groups.get(group).is_some()) {
            // The client's next receive gets the same refusal.
            let _ = self.bound_group(group, parent);
        }
    }
}
