//! Says what an export lacks: unread messages outside the selection, and the state that no request can read in full.

use std::collections::BTreeMap;

use rmq_lite_client::{Cluster, Queue};
use rmq_lite_protocol::name::{SCHEDULE_TOPIC, TRANS_HALF_TOPIC};
use rmq_lite_protocol::wire::body::offset::DelayOffsetSerializeWrapper;
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::fields::NoHeader;
use serde::Deserialize;

use super::messages::QueueRange;
use super::plan::{Broker, Plan, listed};

/// The row of the offset table that says up to where half messages are resolved.
const HALF_PROGRESS: &str = "RMQ_SYS_TRANS_HALF_TOPIC@CID_RMQ_SYS_TRANS";

/// Apache's `TimerMetricsSerializeWrapper`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct TimerMetrics {
    timing_count: BTreeMap<String, TimerCount>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct TimerCount {
    count: i64,
}

/// Names the groups that have unread messages before the exported ones.
pub(super) fn unread_messages(plan: &Plan, ranges: &[QueueRange<'_>]) -> Option<String> {
    let mut missing: BTreeMap<(&str, &str), i64> = BTreeMap::new();
    for range in ranges.iter().filter(|range| !range.source.is_filtered()) {
        let topic = &range.source.queue.topic;
        for (group, offset) in
            plan.offsets.get(&(topic.clone(), range.source.seed_queue_id)).into_iter().flatten()
        {
            let count = range.offsets.start - range.min.max(*offset);
            if count > 0 {
                *missing.entry((group, topic)).or_default() += count;
            }
        }
    }
    let items =
        missing.iter().map(|((group, topic), count)| format!("{count} of group \"{group}\" in \"{topic}\""));
    (!missing.is_empty()).then(|| format!("not exported: older unread messages: {}", listed(items.collect())))
}

/// Describes the messages that wait inside the brokers, with their numbers as far as these are known.
pub(super) async fn waiting_messages(cluster: &Cluster, plan: &Plan) -> [String; 2] {
    let (mut timers, mut levels, mut halves) = (Some(0), Some(0), Some(0));
    let add = |sum: Option<i64>, count: Option<i64>| Some(sum? + count?);
    for broker in &plan.brokers {
        timers = add(timers, count_timers(cluster, broker, plan).await);
        levels = add(levels, count_levels(cluster, broker).await);
        let resolved = broker.offsets.get(HALF_PROGRESS).and_then(|queues| queues.get(&0));
        halves = add(halves, count_from(cluster, broker, TRANS_HALF_TOPIC, 0, resolved).await);
    }
    // The brokers count the last two for all topics together, and half messages only up to the first open one.
    let number = |count: Option<i64>, prefix: &str| match count {
        Some(0) => "none".to_owned(),
        Some(count) => format!("{prefix}{count}"),
        None => "number unknown".to_owned(),
    };
    [
        format!(
            "not exported: pending timer messages ({}), messages and retries that wait in a delay level ({}), half messages ({})",
            number(timers, ""),
            number(levels, "at most "),
            number(halves, "at most ")
        ),
        "not exported: POP state (a message that was received and not acknowledged counts as consumed), offsets of broadcasting \
         consumers and of LMQs that are no lite topics, users and policies"
            .to_owned(),
    ]
}

async fn count_timers(cluster: &Cluster, broker: &Broker, plan: &Plan) -> Option<i64> {
    let metrics: TimerMetrics =
        cluster.read(&broker.address, request::GET_TIMER_METRICS, &NoHeader).await.ok()?;
    let of_topics = metrics.timing_count.iter().filter(|(topic, _)| plan.topics.contains_key(*topic));
    Some(of_topics.map(|(_, timers)| timers.count.max(0)).sum())
}

async fn count_levels(cluster: &Cluster, broker: &Broker) -> Option<i64> {
    let delivered: DelayOffsetSerializeWrapper =
        cluster.read(&broker.address, request::GET_ALL_DELAY_OFFSET, &NoHeader).await.ok()?;
    let mut count = 0;
    for level in 1..=broker.topics.get(SCHEDULE_TOPIC)?.read_queue_nums {
        count += count_from(cluster, broker, SCHEDULE_TOPIC, level - 1, delivered.offset_table.get(&level))
            .await?;
    }
    Some(count)
}

/// Counts the messages of a queue from an offset on.
async fn count_from(
    cluster: &Cluster,
    broker: &Broker,
    topic: &str,
    queue_id: i32,
    from: Option<&i64>,
) -> Option<i64> {
    let queue = Queue {
        topic: topic.to_owned(),
        broker_name: String::new(),
        address: broker.address.clone(),
        queue_id,
    };
    let (min, max) = cluster.bounds(&queue).await.ok()?;
    Some((max - from.map_or(min, |from| min.max(*from))).max(0))
}
