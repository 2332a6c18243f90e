//! Consumers that were connected when the master of this process stopped, and have not registered again.
//!
//! They still know their queue offsets. A reset that let their queues begin at 0 would make them skip the next messages.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;

use super::Broker;

/// How long the master runs before it stops expecting a consumer: two of Apache's heartbeat intervals.
const RETURN_MS: i64 = 60_000;

/// The absent consumers. Its lock is a leaf.
#[derive(Default)]
pub(in crate::broker) struct ReturningConsumers(Mutex<Table>);

/// Times are on [`crate::clock::Clock::liveness_ms`].
#[derive(Default)]
struct Table {
    /// By group and client ID.
    consumers: HashMap<(String, String), Expected>,
    /// When the master stopped, if it has not started since.
    stopped_ms: Option<i64>,
}

#[derive(Clone)]
struct Expected {
    topics: Arc<HashSet<String>>,
    until_ms: i64,
}

impl ReturningConsumers {
    /// Returns the topics of the consumers that are still expected.
    pub(in crate::broker) fn topics(&self, now_ms: i64) -> HashSet<String> {
        let table = self.0.lock();
        let expected = table.consumers.values().filter(|it| now_ms < it.until_ms);
        expected.flat_map(|it| it.topics.iter().cloned()).collect()
    }
}

impl Broker {
    /// Returns the table, except for a slave or a Raft member, whose consumers stay connected to another broker.
    fn returning(&self) -> Option<&Mutex<Table>> {
        (self.slave().is_none() && self.member().is_none()).then(|| &self.siblings().returning.0)
    }

    /// Remembers the online consumers. Call it before the broker's connections close.
    pub(crate) fn remember_consumers(&self) {
        let Some(table) = self.returning() else { return };
        let (now_ms, mut online) = (self.clock.liveness_ms(), Vec::new());
        for (name, group) in self.online_consumer_groups() {
            let expected =
                Expected { topics: Arc::new(self.topics_known_to(&name)), until_ms: now_ms + RETURN_MS };
            online.extend(
                group.members.values().map(|it| ((name.clone(), it.client_id.clone()), expected.clone())),
            );
        }
        let mut table = table.lock();
        table.consumers.retain(|_, it| now_ms < it.until_ms);
        table.consumers.extend(online);
        table.stopped_ms = Some(now_ms);
    }

    /// Extends the time of the remembered consumers by that for which the master was down.
    pub(crate) fn expect_consumers(&self) {
        let Some(mut table) = self.returning().map(Mutex::lock) else { return };
        let down_ms = table.stopped_ms.take().map_or(0, |stopped_ms| self.clock.liveness_ms() - stopped_ms);
        table.consumers.values_mut().for_each(|it| it.until_ms += down_ms);
    }

    /// Notes that a consumer has registered.
    pub(in crate::broker) fn consumer_returned(&self, group: &str, client_id: &str) {
        if let Some(table) = self.returning() {
            table.lock().consumers.remove(&(group.to_owned(), client_id.to_owned()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::tests::kit::Kit;

    fn is_expected(broker: &Broker, after_ms: i64) -> bool {
        broker.siblings().returning.topics(broker.clock.liveness_ms() + after_ms).contains("T")
    }

    #[tokio::test]
    async fn each_consumer_is_expected_until_it_returns_or_its_time_ends() {
        let kit = Kit::start(&[]).await;
        let (broker, mut clients) = (&kit.broker, [kit.client().await, kit.client().await]);
        clients[0].join("first", "g", "T").await;
        clients[1].join("second", "g", "T").await;
        broker.remember_consumers();
        assert_eq!([is_expected(broker, 0), is_expected(broker, RETURN_MS)], [true, false]);
        *broker.siblings().returning.0.lock().stopped_ms.as_mut().unwrap() -= 10 * RETURN_MS;
        broker.expect_consumers();
        assert!(is_expected(broker, 10 * RETURN_MS), "the time for which the master was down does not count");
        for (client_id, is_still_expected) in [("first", true), ("second", false)] {
            kit.client().await.join(client_id, "g", "T").await;
            assert_eq!(is_expected(broker, 0), is_still_expected);
        }
    }

    #[tokio::test]
    async fn a_slave_remembers_no_consumers() {
        let kit = Kit::start(&[("brokerRole", "SLAVE"), ("brokerId", "1")]).await;
        let mut client = kit.client().await;
        client.join("c", "g", "T").await;
        kit.broker.remember_consumers();
        assert!(!is_expected(&kit.broker, 0));
    }
}
