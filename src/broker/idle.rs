//! Finds the work that consumer groups have not finished, for tests that wait until the server is idle.
//!
//! The methods of [`Broker`] here read the store, and may block.

use rmq_lite_text::suggest::edit_distance_within;

use super::doctor::differ_only_in_digits;
use super::outstanding::Outstanding;
use super::{Broker, name};
use crate::collect::CollectTree as _;

/// The work that must be finished.
#[derive(Clone)]
pub(crate) struct IdleScope {
    /// `None` for all groups of applications.
    pub(crate) group: Option<String>,
    /// Only groups that read this topic, and only half and delayed messages for it.
    pub(crate) topic: Option<String>,
    pub(crate) includes_retries: bool,
    pub(crate) includes_delayed: bool,
}

/// The work in an [`IdleScope`] that is not finished.
#[derive(Default)]
pub(crate) struct UnfinishedWork {
    /// Groups with pending messages.
    pub(crate) groups: Vec<(String, Outstanding)>,
    /// Groups, each with a topic that it has not started to read.
    pub(crate) unstarted: Vec<(String, String)>,
    pub(crate) half_messages: usize,
    pub(crate) delayed: usize,
    /// The topics that the groups in the scope read.
    pub(crate) topics: Vec<String>,
    /// Groups without pending messages.
    pub(crate) idle_groups: Vec<String>,
}

impl UnfinishedWork {
    pub(crate) fn is_empty(&self) -> bool {
        !self.has_busy_group() && self.half_messages + self.delayed == 0
    }

    pub(crate) fn has_busy_group(&self) -> bool {
        !self.groups.is_empty() || !self.unstarted.is_empty()
    }
}

impl IdleScope {
    /// Returns this scope for only one of the groups that have `work`, if it covers several. While that group is busy, the others
    /// need not be counted.
    pub(crate) fn of_busy_group(&self, work: &UnfinishedWork) -> Option<Self> {
        let busiest = work.groups.iter().max_by_key(|(_, pending)| pending.messages).map(|(group, _)| group);
        let group = busiest.or(work.unstarted.first().map(|(group, _)| group))?;
        self.group.is_none().then(|| Self { group: Some(group.clone()), ..self.clone() })
    }
}

impl Broker {
    /// Counts the half messages and delayed messages in a scope.
    pub(crate) fn undelivered_work(&self, scope: &IdleScope) -> UnfinishedWork {
        let topic = scope.topic.as_deref();
        UnfinishedWork {
            half_messages: match topic {
                Some(topic) => self.undecided_for(topic),
                None => self.half_messages(0).total,
            },
            delayed: if scope.includes_delayed { self.delayed_for(topic) } else { 0 },
            ..UnfinishedWork::default()
        }
    }

    /// Adds the pending messages of the groups in a scope to `work`.
    pub(crate) fn with_work_of_groups(&self, mut work: UnfinishedWork, scope: &IdleScope) -> UnfinishedWork {
        // After a kill, a new group may exist only in its pop checkpoints.
        let popped = scope.group.as_deref().map_or_else(|| self.popped(), |group| self.popped_by(&[group]));
        let mut names = if let Some(group) = &scope.group {
            vec![group.clone()]
        } else {
            let mut all = match &scope.topic {
                Some(topic) => {
                    let readers = self.groups_of_topic(topic).chain(popped.groups().map(str::to_owned));
                    readers.filter(|group| self.knows_group(group)).collect_tree()
                }
                None => self.group_names(),
            };
            let lost = popped.groups().filter(|group| self.offsets.topics_of_group(group).is_empty());
            all.extend(lost.map(str::to_owned));
            all.into_iter().filter(|group| !name::is_system_group(group)).collect()
        };
        names.retain(|group| {
            let topics = self.topics_read_by(group);
            let is_in_scope = scope.topic.as_ref().is_none_or(|topic| {
                topics.iter().any(|read| read.config.topic_name == *topic)
                    || popped.topics_of(group).any(|out| out == topic)
            });
            if !is_in_scope || !self.keeps_offsets_of(group) {
                return false;
            }
            for read in topics {
                let topic = &read.config.topic_name;
                if read.subscription.is_some() && !self.has_begun(group, &read.config) {
                    work.unstarted.push((group.clone(), topic.clone()));
                }
                work.topics.push(topic.clone());
            }
            true
        });
        let outstanding = self.outstanding(&names.iter().map(String::as_str).collect::<Vec<_>>());
        for (group, mut pending) in names.into_iter().zip(outstanding) {
            if !scope.includes_retries {
                pending.messages -= pending.retrying + pending.delayed;
            }
            if pending.messages > 0 {
                work.groups.push((group, pending));
            } else {
                work.idle_groups.push(group);
            }
        }
        work
    }

    /// Returns a topic with pending messages whose name is one typo away from `missing`. Names that differ only in digits
    /// are assumed to belong to different tests.
    pub(crate) fn similar_topic_with_lag(&self, missing: &str) -> Option<String> {
        let lower = missing.to_lowercase();
        let is_typo = |topic: &&str| {
            topic.len().abs_diff(lower.len()) <= 1
                && !differ_only_in_digits(topic, missing)
                && edit_distance_within(&topic.to_lowercase(), &lower, 1).is_some()
        };
        // Names are much cheaper than lags.
        self.topics.sorted().configs().map(|config| &*config.topic_name).find(is_typo)?;
        let lags = self.lags();
        let busy = lags.iter().filter(|lag| lag.messages > 0 && !name::is_system_group(&lag.group));
        busy.map(|lag| &*lag.topic).find(is_typo).map(str::to_owned)
    }
}
