//! Receipts and retries that outlive their pop, topic or group. The clock stands still unless a test moves it.

use super::*;
use crate::broker::{group, topic};

const ORDERED: &[(&str, &str)] = &[("order", "true")];

/// All pops share one queue of the revive log, so that their receipts can be equal.
async fn with_messages(bodies: &[&str]) -> (Kit, RawClient) {
    let kit = Kit::start(&[("reviveQueueNum", "1")]).await;
    fill(&kit, bodies);
    let client = kit.client().await;
    (kit, client)
}

fn fill(kit: &Kit, bodies: &[&str]) {
    kit.broker.topics.create_internal("T", 1, 6, false);
    kit.put("T", 0, bodies, "");
}

/// Counts the messages in flight, once the revive log is read to its end.
async fn in_flight(kit: &Kit) -> usize {
    let (broker, log) = (&kit.broker, &kit.broker.pop.log);
    log.load_earlier_pops(broker);
    loop {
        tokio::task::yield_now().await;
        let (topic, unread) = log.unread(broker);
        if broker.timers.has_delivered(&broker.store, kit.clock.now_ms())
            && unread[0] == broker.store.max_offset_in_queue(topic, 0).0
        {
            return log.all_out().iter().map(|(_, offsets)| offsets.len()).sum();
        }
    }
}

#[tokio::test]
async fn an_unknown_ordered_receipt_skips_nothing() {
    let (kit, mut client) = with_messages(&["a", "b"]).await;
    let old = pop(&mut client, ORDERED).await;
    topic::delete(&kit.broker, "T").unwrap();
    fill(&kit, &["x", "y"]);
    let kit = kit.restart(&[]).await;
    let mut client = kit.client().await;
    ack(&mut client, &old[1]).await;
    assert_eq!(bodies(&pop(&mut client, ORDERED).await), ["x", "y"]);
}

#[tokio::test]
async fn an_old_receipt_does_not_settle_the_next_pop_of_its_offset() {
    let changes: [fn(&Kit); 4] = [
        |kit| topic::delete(&kit.broker, "T").map(|()| fill(kit, &["a"])).unwrap(),
        |kit| kit.broker.reset(&[]).map(|_| fill(kit, &["a"])).unwrap(),
        |kit| group::delete_group(&kit.broker, "g", true).unwrap(),
        |kit| kit.broker.reset_offsets("g", "T", &BTreeMap::from([(0, 0)])),
    ];
    for (number, change) in changes.iter().enumerate() {
        for order in [&[], ORDERED] {
            let (kit, mut client) = with_messages(&["a"]).await;
            let old = pop(&mut client, order).await;
            change(&kit);
            assert_eq!(bodies(&pop(&mut client, order).await), ["a"], "{number} {order:?}");
            ack(&mut client, &old[0]).await;
            kit.clock.travel(Duration::from_mins(1));
            if order.is_empty() {
                kit.records(RETRY, 0, 1).await;
            }
            assert_eq!(bodies(&pop(&mut client, order).await), ["a"], "{number} {order:?}");
        }
    }
}

#[tokio::test]
async fn a_restart_does_not_repeat_a_retry_behind_an_open_pop() {
    let (kit, mut client) = with_messages(&["a", "b"]).await;
    let got = pop(&mut client, &[]).await;
    change(&mut client, &got[0], "1000").await;
    change(&mut client, &got[1], "0").await;
    let retry = pop_some(&mut client).await;
    assert_eq!(bodies(&retry), ["b"]);
    ack(&mut client, &retry[0]).await;
    assert_eq!(in_flight(&kit.restart(&[]).await).await, 1);
}

#[tokio::test]
async fn an_acknowledged_receipt_stays_void_in_its_last_second() {
    let (kit, mut client) = with_messages(&["a"]).await;
    let got = pop(&mut client, &[("invisibleTime", "800")]).await;
    assert_eq!(in_flight(&kit).await, 1);
    ack(&mut client, &got[0]).await;
    assert_eq!(change(&mut client, &got[0], "5000").await.code, response::NO_MESSAGE);
}

#[tokio::test]
async fn a_deleted_group_leaves_neither_retries_nor_pops() {
    let (kit, mut client) = with_messages(&["a"]).await;
    pop(&mut client, &[("invisibleTime", "0")]).await;
    kit.records(RETRY, 0, 1).await;
    kit.put("T", 0, &["b"], "");
    pop(&mut client, &[]).await;
    let (pulled, shared) = ("%RETRY%g", "%RETRY%g_U");
    for (group, topic) in [("g", pulled), ("g", shared), ("g_U", shared)] {
        crate::broker::retry::begin(&kit.broker, group, topic, 1);
        kit.put(topic, 0, &["c"], "");
    }
    group::delete_group(&kit.broker, "g", true).unwrap();
    let kit = kit.restart(&[]).await;
    assert_eq!(in_flight(&kit).await, 0);
    assert_eq!([pulled, shared].map(|topic| kit.broker.queue_bounds(topic, 0)), [(1, 1), (0, 2)]);
    assert_eq!(bodies(&pop(&mut kit.client().await, &[]).await), ["a", "b"]);
}

#[tokio::test]
async fn a_held_pop_gives_a_deleted_topic_no_offsets() {
    let (kit, mut client) = with_messages(&[]).await;
    let opaque = hold_pop(&kit, &mut client).await;
    topic::delete(&kit.broker, "T").unwrap();
    kit.broker.abort();
    client.answer(opaque).await;
    assert_eq!(kit.broker.offsets.query("g", "T", 0), None);
}

async fn hold_pop(kit: &Kit, client: &mut RawClient) -> i32 {
    let opaque = send_pop(client, "30000", &[]).await;
    while kit.broker.hold.pops("T", "g", -1) == 0 {
        tokio::task::yield_now().await;
    }
    opaque
}

#[tokio::test]
async fn a_pop_held_across_a_reset_is_retried() {
    let (kit, mut client) = with_messages(&[]).await;
    let opaque = hold_pop(&kit, &mut client).await;
    kit.broker.reset(&[]).unwrap().1.delete();
    fill(&kit, &["a"]);
    assert_eq!(bodies(&got(&client.answer(opaque).await)), ["a"]);
    kit.clock.travel(Duration::from_mins(1));
    assert_eq!(kit.records(RETRY, 0, 1).await.len(), 1);
}

#[tokio::test]
async fn an_ordered_receipt_does_not_undo_a_rewind_after_a_restart() {
    let (kit, mut client) = with_messages(&["a"]).await;
    let old = pop(&mut client, ORDERED).await;
    kit.broker.reset_offsets("g", "T", &BTreeMap::from([(0, 0)]));
    let kit = kit.restart(&[]).await;
    let mut client = kit.client().await;
    ack(&mut client, &old[0]).await;
    assert_eq!(bodies(&pop(&mut client, ORDERED).await), ["a"]);
}

#[tokio::test]
async fn the_next_master_repeats_no_receipt() {
    let (kit, mut client) = with_messages(&["a"]).await;
    pop(&mut client, &[]).await;
    group::delete_group(&kit.broker, "g", true).unwrap();
    let kit = kit.restart(&[]).await;
    assert_eq!(in_flight(&kit).await, 0);
    assert_eq!(bodies(&pop(&mut kit.client().await, &[]).await), ["a"]);
    assert_eq!(in_flight(&kit.restart(&[]).await).await, 1);
}

#[tokio::test]
async fn a_first_retry_outlives_unsaved_tables() {
    let (kit, mut client) = with_messages(&["a"]).await;
    pop(&mut client, &[("invisibleTime", "0")]).await;
    kit.records(RETRY, 0, 1).await;
    assert_eq!(in_flight(&kit).await, 0);
    // As a kill does.
    kit.broker.offsets.replace(BTreeMap::new());
    kit.broker.topics.delete(RETRY).unwrap();
    let kit = kit.restart(&[]).await;
    assert_eq!(in_flight(&kit).await, 0);
    assert_eq!(kit.broker.outstanding(&["g"])[0].messages, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_group_leaves_the_retries_of_a_group_without_offsets() {
    // In the last case `g` cannot own the retries, because no topic `U` exists.
    for (deleted, other, topic, bounds) in
        [("g", "g_T", RETRY, (0, 1)), ("g_T", "g", RETRY, (0, 1)), ("g_U", "g", "%RETRY%g_U", (1, 1))]
    {
        let (kit, _client) = with_messages(&["a"]).await;
        kit.broker.groups.get_or_create(other, true).unwrap();
        crate::broker::retry::begin(&kit.broker, deleted, topic, 1);
        kit.put(topic, 0, &["retry"], "");
        group::delete_group(&kit.broker, deleted, true).unwrap();
        assert_eq!(kit.broker.queue_bounds(topic, 0), bounds, "{deleted}");
    }
}
