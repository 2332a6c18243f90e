//! The topics and groups that can explain a failed assertion. On a server that many tests share, the others would use up the
//! doctor's limits and most of its time.

use std::collections::BTreeSet;

use super::spelling::are_confusable;
use super::{Broker, is_system_group};
use crate::broker::name::is_group_topic;
use crate::collect::CollectTree as _;

/// Most empty topics of a group for which similar names are searched.
const COMPARED_MAX: usize = 100;

/// The part of a broker that the doctor checks for one assertion.
pub(super) struct Focus {
    /// The assertion's topics, and those whose names may be confused with them. Some may not exist.
    pub(super) topics: BTreeSet<String>,
    /// Sorted.
    pub(super) groups: Vec<String>,
}

impl Focus {
    /// Returns `None` for an assertion about all topics and groups.
    pub(super) fn new(broker: &Broker, topic: Option<&str>, group: Option<&str>) -> Option<Self> {
        let mut named = BTreeSet::from_iter(topic.map(str::to_owned));
        if topic.is_none() {
            broker.consumers.with_group(group?, |online| named.extend(online.topics().map(str::to_owned)));
            named.extend(broker.committed_topics(group?));
        }
        // A topic that the group reads can be the wrong one only if it is empty.
        let is_suspect = |name: &&String| {
            topic.is_some()
                || !is_group_topic(name)
                    && broker.topics.get(name).is_none_or(|config| broker.message_count(&config) == 0)
        };
        let suspects: Vec<&String> = named.iter().filter(is_suspect).take(COMPARED_MAX).collect();
        let (existing, subscribed) = (broker.topics.sorted(), broker.consumers.topics());
        let all =
            existing.configs().map(|config| &*config.topic_name).chain(subscribed.iter().map(|it| &**it));
        let is_similar = |other: &&str| suspects.iter().any(|name| are_confusable(name, other));
        let similar: Vec<String> = all.filter(is_similar).map(str::to_owned).collect();
        let topics: BTreeSet<String> = named.into_iter().chain(similar).collect_tree();
        let groups: BTreeSet<String> = match group {
            Some(group) => BTreeSet::from_iter(is_checked(broker, group).then(|| group.to_owned())),
            None => topics.iter().flat_map(|topic| readers(broker, topic)).collect_tree(),
        };
        Some(Self { topics, groups: Vec::from_iter(groups) })
    }
}

/// Returns the groups of applications that subscribe to a topic or have read it, sorted.
pub(super) fn readers(broker: &Broker, topic: &str) -> Vec<String> {
    let groups: BTreeSet<String> = broker.groups_of_topic(topic).collect_tree();
    groups.into_iter().filter(|group| is_checked(broker, group)).collect()
}

pub(super) fn is_checked(broker: &Broker, group: &str) -> bool {
    !is_system_group(group) && broker.knows_group(group)
}
