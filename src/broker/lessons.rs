//! What lessons and exercises need from a broker, and no client or HTTP operation can request.

use super::Broker;
use super::event::EventSnapshot;
use crate::wire::body::heartbeat::SubscriptionData;

impl Broker {
    /// Returns a copy of the events that are still in the ring.
    pub(crate) fn recent_events(&self) -> EventSnapshot {
        self.events.snapshot()
    }

    /// Returns a group's subscription to a topic, while one of its consumers is online.
    pub(crate) fn online_subscription(&self, group: &str, topic: &str) -> Option<SubscriptionData> {
        self.consumers.with_subscription(group, topic, |subscription, _| subscription.data.clone()).ok()
    }

    /// Makes the held pulls of a topic read again and respond.
    pub(crate) fn wake_held_pulls(&self, topic: &str) {
        self.hold.wake_topic(topic);
    }
}
