//! [`GroupHealth`], and the one rule that derives it for every backend.

use rmq_lite_protocol::extension::progress::GroupCondition;
use serde::{Deserialize, Serialize};

/// Pending messages from which a group is lagging. `ui/health.js` colours a lag from the same number.
const LAGGING: i64 = 100;

/// The health of a consumer group. If several apply, it is the one that is listed last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum GroupHealth {
    /// Online and keeping up.
    Healthy,
    /// Offline, with no pending messages.
    Idle,
    /// The broker cannot report the group's progress: the group uses broadcasting, or the broker is a slave or Apache's.
    /// With `rmq-lite console`, also when a broker did not report the group's consumers; the group may then be online.
    #[default]
    Unknown,
    /// At least 100 messages are pending.
    Lagging,
    /// Failed messages are being retried.
    Retrying,
    /// It has dead letters that were neither resent nor purged.
    DeadLetters,
    /// Offline, with pending messages.
    Offline,
    /// Online, but a queue with pending messages has not moved for 15 seconds.
    Stalled,
    /// Online, but a queue with pending messages has not moved for a minute.
    Blocked,
    /// Its consumers differ in their subscriptions or message model, so messages are lost.
    Inconsistent,
}

/// The figures from which a group's health follows; `None` is unknown.
#[derive(Clone, Copy)]
pub(crate) struct HealthFacts {
    pub(crate) is_online: bool,
    pub(crate) condition: Option<GroupCondition>,
    pub(crate) pending: Option<i64>,
    /// Messages that failed and will be retried.
    pub(crate) failed: i64,
    pub(crate) dead_letters: Option<i64>,
}

impl GroupHealth {
    pub(crate) fn of(facts: HealthFacts) -> Self {
        let HealthFacts { is_online, condition, pending, failed, dead_letters } = facts;
        match condition {
            Some(GroupCondition::Inconsistent) => Self::Inconsistent,
            Some(GroupCondition::Blocked) => Self::Blocked,
            Some(GroupCondition::Stalled) => Self::Stalled,
            _ if !is_online && pending > Some(0) => Self::Offline,
            _ if dead_letters > Some(0) => Self::DeadLetters,
            _ if failed > 0 => Self::Retrying,
            _ if pending >= Some(LAGGING) => Self::Lagging,
            _ if pending.is_none() || dead_letters.is_none() => Self::Unknown,
            // Only the broker could say whether these messages move.
            None if pending > Some(0) => Self::Unknown,
            _ if is_online => Self::Healthy,
            _ => Self::Idle,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_group_that_is_known_to_keep_up_is_healthy() {
        let condition = Some(GroupCondition::Working);
        let fine =
            HealthFacts { is_online: true, condition, pending: Some(1), failed: 0, dead_letters: Some(0) };
        for (facts, health) in [
            (fine, GroupHealth::Healthy),
            (HealthFacts { pending: Some(200), ..fine }, GroupHealth::Lagging),
            (HealthFacts { failed: 1, ..fine }, GroupHealth::Retrying),
            (HealthFacts { dead_letters: Some(1), ..fine }, GroupHealth::DeadLetters),
            (HealthFacts { is_online: false, ..fine }, GroupHealth::Offline),
            (HealthFacts { is_online: false, pending: Some(0), ..fine }, GroupHealth::Idle),
            (HealthFacts { condition: Some(GroupCondition::Blocked), ..fine }, GroupHealth::Blocked),
            (HealthFacts { condition: None, ..fine }, GroupHealth::Unknown),
            (HealthFacts { condition: None, pending: Some(0), ..fine }, GroupHealth::Healthy),
            (HealthFacts { pending: None, ..fine }, GroupHealth::Unknown),
        ] {
            assert_eq!(GroupHealth::of(facts), health);
        }
    }
}
