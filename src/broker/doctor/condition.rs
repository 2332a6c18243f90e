//! The part of a consumer group's health that only its broker knows: whether it makes progress, and whether its consumers agree.

use rmq_lite_protocol::extension::progress::GroupCondition;

use crate::broker::Broker;
use crate::broker::client::ConsumerGroup;

impl Broker {
    /// Returns the condition of each of these groups; `None` on a slave, which does not see all consumption.
    pub(crate) fn group_conditions(&self, groups: &[&str]) -> Vec<Option<GroupCondition>> {
        groups.iter().copied().map(self.condition_reader()).collect()
    }

    /// Returns a function that gives the same for one group.
    pub(crate) fn condition_reader(&self) -> impl Fn(&str) -> Option<GroupCondition> {
        let worst_condition = (!self.is_slave()).then(|| self.worst_conditions());
        move |group| {
            let worst_condition = worst_condition.as_ref()?;
            Some(match self.consumers.with_group(group, is_inconsistent) {
                Some(true) => GroupCondition::Inconsistent,
                Some(false) => worst_condition(group),
                None => GroupCondition::Working,
            })
        }
    }
}

/// Says whether a group's consumers differ in their subscriptions or message model.
fn is_inconsistent(group: &ConsumerGroup) -> bool {
    // Spares a list of groups the cache misses of reading each one's only member.
    if group.members.len() < 2 {
        return false;
    }
    let mut subscriptions = group.members.values().filter_map(|member| member.wish.as_ref());
    let Some(first) = subscriptions.next() else { return false };
    subscriptions.any(|other| other.hash != first.hash || other.message_model != first.message_model)
}
