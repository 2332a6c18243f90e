//! The part of a consumer group's health that only its broker knows: whether it makes progress, and whether its consumers agree.

use rmq_lite_protocol::extension::progress::GroupCondition;

use crate::broker::Broker;
use crate::broker::client::ConsumerGroup;

impl Broker {
    /// Returns the condition of each of these groups; `None` on a slave, which does not see all consumption.
    pub(crate) fn group_conditions(&self, groups: &[&str]) -> Vec<Option<GroupCondition>> {
        if self.is_slave() {
            return vec![None; groups.len()];
        }
        let worst_condition = self.worst_conditions();
        let condition = |group: &&str| match self.consumers.with_group(group, is_inconsistent) {
            Some(true) => GroupCondition::Inconsistent,
            Some(false) => worst_condition(group),
            None => GroupCondition::Working,
        };
        groups.iter().map(condition).map(Some).collect()
    }
}

/// Says whether a group's consumers differ in their subscriptions or message model.
fn is_inconsistent(group: &ConsumerGroup) -> bool {
    let mut subscriptions = group.members.values().filter_map(|member| member.wish.as_ref());
    let Some(first) = subscriptions.next() else { return false };
    subscriptions.any(|other| other.hash != first.hash || other.message_model != first.message_model)
}
