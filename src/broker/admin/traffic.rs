//! [`TrafficMeter`]: how many messages went in and out since its last reading, and the lag, by topic and by group.
//!
//! It reads the counters that the broker keeps anyway, so nothing is added to the path of a message.

use std::any::Any;
use std::collections::HashMap;
use std::sync::Arc;

use crate::broker::Broker;
use crate::broker::name::{BENCHMARK_TOPIC, is_system_group};

/// The traffic of a topic, a group or the broker between two readings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Traffic {
    /// Messages stored; for a group, in the topics that it reads.
    pub(crate) stored: u64,
    pub(crate) delivered: u64,
    /// The lag at the second reading; for a topic, the largest of its groups'. `None` for a group whose clients keep their own offsets.
    pub(crate) lag: Option<i64>,
}

impl Traffic {
    const NONE: Self = Self { stored: 0, delivered: 0, lag: Some(0) };

    fn add_lag(&mut self, lag: i64) {
        self.lag = self.lag.map(|sum| sum + lag);
    }
}

/// The traffic of every topic and group that exists.
#[derive(Debug, Default)]
pub(crate) struct Reading {
    /// Without the system's topics and groups.
    pub(crate) total: Traffic,
    pub(crate) topics: HashMap<String, Traffic>,
    pub(crate) groups: HashMap<String, Traffic>,
}

/// Counts by the address of their owner. The owner is kept alive, so a topic or group that is deleted and created again has
/// another address and starts from zero.
type Counts = HashMap<usize, (Arc<dyn Any + Send + Sync>, u64)>;

/// The counters of one broker at the last reading.
#[derive(Default)]
pub(crate) struct TrafficMeter {
    counts: Counts,
    stored: u64,
    delivered: u64,
}

impl TrafficMeter {
    /// Returns the traffic since the last call, or since the broker started. May block.
    pub(crate) fn read(&mut self, broker: &Broker) -> Reading {
        // Halfway through a restore, messages exist without their consumer offsets.
        let _no_restore = broker.snapshots.exclude_restores();
        let mut reading = Reading { total: Traffic::NONE, ..Reading::default() };
        reading.topics.extend(broker.topics.all().iter().map(|it| (it.topic_name.clone(), Traffic::NONE)));
        reading.groups.extend(broker.group_names().into_iter().map(|group| (group, Traffic::NONE)));
        self.count_messages(broker, &mut reading);
        add_lags(broker, &mut reading);
        reading
    }

    fn count_messages(&mut self, broker: &Broker, reading: &mut Reading) {
        let before = std::mem::take(&mut self.counts);
        let mut growth = |owner: Arc<dyn Any + Send + Sync>, count: u64| {
            let address = Arc::as_ptr(&owner).addr();
            self.counts.insert(address, (owner, count));
            count.saturating_sub(before.get(&address).map_or(0, |(_, count)| *count))
        };
        for (topic, stats) in broker.stats.topics() {
            let mut traffic = Traffic { stored: growth(stats.clone(), stats.stored().0), ..Traffic::NONE };
            for (group, stats) in stats.groups() {
                let delivered = growth(stats.clone(), stats.delivered().0);
                traffic.delivered += delivered;
                if let Some(group) = reading.groups.get_mut(&*group) {
                    group.delivered += delivered;
                }
            }
            // The topic of load generators belongs to the system, but its messages do not.
            if &*topic == BENCHMARK_TOPIC {
                reading.total = traffic;
            }
            if let Some(known) = reading.topics.get_mut(&*topic) {
                *known = traffic;
            }
        }
        // The totals include topics that were deleted since the last reading.
        let totals = broker.stats.totals();
        reading.total.stored += totals.put_messages_of_users.saturating_sub(self.stored);
        reading.total.delivered += totals.get_messages_of_users.saturating_sub(self.delivered);
        (self.stored, self.delivered) = (totals.put_messages_of_users, totals.get_messages_of_users);
    }
}

/// Adds each group's lag, and the messages stored in its topics.
fn add_lags(broker: &Broker, reading: &mut Reading) {
    let popped = broker.popped();
    for (group, traffic) in &mut reading.groups {
        traffic.lag = broker.keeps_offsets_of(group).then_some(0);
        for read in broker.topics_read_by(group) {
            let Some(topic) = reading.topics.get_mut(&read.config.topic_name) else { continue };
            traffic.stored += topic.stored;
            if traffic.lag.is_none() {
                continue;
            }
            let lag = broker.lag(&popped, group, &read.config);
            traffic.add_lag(lag);
            if !is_system_group(group) {
                topic.lag = topic.lag.max(Some(lag));
                reading.total.add_lag(lag);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::tests::kit::Kit;

    #[tokio::test]
    async fn each_message_is_counted_once_even_if_its_topic_is_created_again() {
        let kit = Kit::start(&[]).await;
        let (mut client, mut meter) = (kit.client().await, TrafficMeter::default());
        let traffic = |stored, delivered, lag| Traffic { stored, delivered, lag: Some(lag) };
        client.join("c", "g", "T").await;
        for body in ["1", "2"] {
            client.send_message("T", 0, body, "").await;
        }
        client.pull("T", 0, 0).await;
        let reading = meter.read(&kit.broker);
        assert_eq!([reading.total, reading.topics["T"], reading.groups["g"]], [traffic(2, 2, 2); 3]);
        assert_eq!(meter.read(&kit.broker).total, traffic(0, 0, 2));

        client.send_message("T", 0, "3", "").await;
        kit.broker.stats.forget_topic("T");
        for _ in 0..4 {
            kit.broker.stats.put("T", 1, 1);
        }
        let reading = meter.read(&kit.broker);
        assert_eq!((reading.total.stored, reading.topics["T"].stored), (5, 4));
    }
}
