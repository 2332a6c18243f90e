//! Recent reads that a setting has rejected, for the doctor. Clients only write that to their own logs.
//!
//! Some settings apply only to certain requests, which a heartbeat does not tell apart.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use super::Broker;
use super::name::{is_system_group, validate_group, validate_topic};
use super::topic::perm;

/// How long a rejection counts, in milliseconds: twice the interval of a client's heartbeats.
const RECENT_MS: i64 = 60_000;
/// Most rejections that are kept.
const REJECTIONS_MAX: usize = 200;

/// A setting that keeps a group from reading a topic.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Restriction {
    GroupMissing,
    GroupDisabled,
    BroadcastingDisabled,
    LitePullDisabled,
    TopicUnreadable,
    TopicForbidden,
}

impl Restriction {
    /// Says whether the setting is in force now.
    pub(super) fn holds(self, broker: &Broker, group: &str, topic: &str) -> bool {
        match self {
            Self::GroupMissing => {
                !broker.keys().auto_create_subscription_group && broker.groups.get(group).is_none()
            }
            Self::GroupDisabled => broker.groups.with(group, |it| it.consume_enable) == Some(false),
            Self::BroadcastingDisabled => {
                broker.groups.with(group, |it| it.consume_broadcast_enable) == Some(false)
            }
            Self::LitePullDisabled => !broker.keys().lite_pull_message_enable,
            Self::TopicUnreadable => broker.topics.with(topic, |it| it.config.perm & perm::READ) == Some(0),
            Self::TopicForbidden => broker.groups.is_forbidden(group, topic),
        }
    }

    pub(super) fn is_of_topic(self) -> bool {
        matches!(self, Self::TopicUnreadable | Self::TopicForbidden)
    }
}

/// A group, its restriction, and a topic that it tried to read.
pub(super) type Rejection = (String, Restriction, String);

/// The time of each recent rejection, by [`crate::clock::Clock::liveness_ms`].
#[derive(Default)]
pub(super) struct RejectedReads(Mutex<BTreeMap<Rejection, i64>>);

impl RejectedReads {
    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }
}

impl Broker {
    /// Records that a setting has kept a group from reading a topic.
    #[cold]
    pub(super) fn read_rejected(&self, restriction: Restriction, group: &str, topic: &str) {
        if is_system_group(group) || validate_group(group).and_then(|()| validate_topic(topic)).is_err() {
            return;
        }
        let (now_ms, rejection) =
            (self.clock.liveness_ms(), (group.to_owned(), restriction, topic.to_owned()));
        let mut all = self.rejected_reads.0.lock();
        all.retain(|_, at_ms| *at_ms >= now_ms - RECENT_MS);
        if all.len() < REJECTIONS_MAX || all.contains_key(&rejection) {
            all.insert(rejection, now_ms);
        }
    }
}

/// Returns the recent rejections whose setting has not changed.
pub(super) fn rejections(broker: &Broker) -> Vec<Rejection> {
    let (all, oldest_ms) = (broker.rejected_reads.0.lock().clone(), broker.clock.liveness_ms() - RECENT_MS);
    let recent = all.into_iter().filter(|(_, at_ms)| *at_ms >= oldest_ms).map(|(rejection, _)| rejection);
    recent.filter(|(group, restriction, topic)| restriction.holds(broker, group, topic)).collect()
}
