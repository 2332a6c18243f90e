//! Pops of a topic whose queues are mostly drained or not needed.

use std::collections::BTreeMap;

use super::{bodies, got, pop, send_pop, start};
use crate::broker::tests::kit::{Kit, RawClient};
use crate::wire::body::topic::TopicConfig;

const QUEUES: i32 = 200;

/// Starts with a group that has consumed one message of every second queue.
async fn drained() -> (Kit, RawClient) {
    let (kit, mut client) = start(1).await;
    let config = TopicConfig::clone(&kit.broker.topics.get("T").unwrap());
    kit.update_topic(TopicConfig { read_queue_nums: QUEUES, write_queue_nums: QUEUES, ..config });
    for queue_id in (0..QUEUES).step_by(2) {
        kit.put("T", queue_id, &["old"], "");
    }
    while !pop(&mut client, &[]).await.is_empty() {}
    (kit, client)
}

#[tokio::test]
async fn drained_queues_are_not_read() {
    let (kit, mut client) = drained().await;
    kit.put("T", 7, &["a"], "");
    kit.put("T", 150, &["b"], "");
    let before = kit.broker.store.counters().reads_missed;
    assert_eq!(bodies(&pop(&mut client, &[]).await), ["a", "b"]);
    assert!(pop(&mut client, &[]).await.is_empty());
    assert_eq!(kit.broker.store.counters().reads_missed, before);
}

#[tokio::test]
async fn a_full_pop_reports_the_backlog_of_the_other_queues() {
    let (kit, mut client) = drained().await;
    for queue_id in [0, 1, 99, 198] {
        kit.put("T", queue_id, &["a", "b"], "");
    }
    for (count, rest) in [(3, "5"), (3, "2"), (2, "0")] {
        let opaque = send_pop(&mut client, "0", &[("maxMsgNums", "3")]).await;
        let answer = client.answer(opaque).await;
        assert_eq!((got(&answer).len(), answer.fields.get("restNum")), (count, Some(rest)));
    }
}

/// A waiting reset would reject the group's commits.
#[tokio::test]
async fn a_pop_applies_resets_in_drained_queues() {
    let (kit, mut client) = drained().await;
    kit.broker.reset_offsets("g", "T", &BTreeMap::from([(0, 0), (2, 1)]));
    assert_eq!(bodies(&pop(&mut client, &[]).await), ["old"]);
    assert_eq!(kit.broker.offsets.take_reset("g", "T", 2), None);
}
