//! The tags that each member of a consumer group subscribes to.
//!
//! The broker filters by the group's latest subscription, and a client then drops every message that lacks one of its own
//! tags. So where members disagree, a message can be pulled and committed without reaching the application.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::broker::filter::is_tag;
use crate::collect::CollectTree as _;
use crate::wire::body::heartbeat::SubscriptionData;

/// Tag expressions by topic, without those that select all messages.
type ByTopic = BTreeMap<String, String>;

/// The tag expressions of members, by the number of their connection. Members that agree share them.
#[derive(Clone, Debug, Default)]
pub(super) struct MemberTags(BTreeMap<u64, Arc<ByTopic>>);

fn selects_tags(subscription: &SubscriptionData) -> bool {
    is_tag(&subscription.expression_type) && !matches!(subscription.sub_string.trim(), "" | "*")
}

impl MemberTags {
    pub(super) fn set(&mut self, peer: u64, subscriptions: &[SubscriptionData]) {
        let filtered = subscriptions.iter().filter(|it| selects_tags(it));
        let own: ByTopic = filtered.map(|it| (it.topic.clone(), it.sub_string.clone())).collect_tree();
        let shared = self.0.values().next().filter(|first| ***first == own).cloned();
        self.0.insert(peer, shared.unwrap_or_else(|| Arc::new(own)));
    }

    /// Changes a member's expression for one topic.
    pub(super) fn update(&mut self, peer: u64, subscription: &SubscriptionData) {
        let Some(own) = self.0.get_mut(&peer).map(Arc::make_mut) else { return };
        if selects_tags(subscription) {
            own.insert(subscription.topic.clone(), subscription.sub_string.clone());
        } else {
            own.remove(&subscription.topic);
        }
    }

    pub(super) fn remove(&mut self, peer: u64) {
        self.0.remove(&peer);
    }

    /// Returns a member's expression for a topic, empty for all messages; `None` for a connection that is no member.
    pub(super) fn of(&self, peer: u64, topic: &str) -> Option<&str> {
        Some(self.0.get(&peer)?.get(topic).map_or("", String::as_str))
    }
}
