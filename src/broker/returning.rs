//! Consumers that were connected when a broker of this process stopped, and have not registered again.
//!
//! They still know their queue offsets. A reset that let their queues begin at 0 would make them skip the next messages.

use std::collections::{HashMap, HashSet};

use parking_lot::Mutex;

use super::Broker;

/// How long after the next start a group is expected: two of Apache's heartbeat intervals.
const RETURN_MS: i64 = 60_000;

/// The absent groups, by name. Its lock is a leaf.
#[derive(Default)]
pub(in crate::broker) struct ReturningGroups(Mutex<HashMap<String, ReturningGroup>>);

struct ReturningGroup {
    topics: HashSet<String>,
    /// On [`crate::clock::Clock::liveness_ms`]; `None` until a broker starts.
    until_ms: Option<i64>,
}

impl ReturningGroups {
    /// Notes that a member of the group has registered.
    pub(in crate::broker) fn returned(&self, group: &str) {
        self.0.lock().remove(group);
    }

    /// Returns the topics of the groups that are still expected.
    pub(in crate::broker) fn topics(&self, now_ms: i64) -> HashSet<String> {
        let mut groups = self.0.lock();
        groups.retain(|_, group| group.until_ms.is_none_or(|until_ms| now_ms < until_ms));
        groups.values().flat_map(|group| group.topics.iter().cloned()).collect()
    }
}

impl Broker {
    /// Remembers the online groups. Call it before the broker's connections close.
    pub(crate) fn remember_consumers(&self) {
        for group in self.consumers.names() {
            let returning = ReturningGroup { topics: self.topics_known_to(&group), until_ms: None };
            self.siblings().returning.0.lock().insert(group, returning);
        }
    }

    /// Starts the time in which the remembered groups may return.
    pub(crate) fn expect_consumers(&self) {
        let until_ms = self.clock.liveness_ms() + RETURN_MS;
        for group in self.siblings().returning.0.lock().values_mut() {
            group.until_ms.get_or_insert(until_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::tests::kit::Kit;

    #[tokio::test]
    async fn a_group_is_expected_until_it_returns_or_its_time_ends() {
        let kit = Kit::start(&[]).await;
        let (broker, mut client) = (&kit.broker, kit.client().await);
        client.join("c", "g", "T").await;
        let is_expected = |after_ms| {
            broker.siblings().returning.topics(broker.clock.liveness_ms() + after_ms).contains("T")
        };
        broker.remember_consumers();
        assert!(is_expected(2 * RETURN_MS), "no broker has started yet");
        broker.expect_consumers();
        assert_eq!([is_expected(0), is_expected(RETURN_MS)], [true, false]);
        broker.remember_consumers();
        kit.client().await.join("c", "g", "T").await;
        assert!(!is_expected(0));
    }
}
