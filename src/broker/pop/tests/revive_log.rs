//! What pops and acknowledgements store, and what the next start makes of it.

use super::*;
use crate::broker::name::TIMER_TOPIC;
use crate::broker::pop::revive;
use crate::lifecycle::Lifecycle;

async fn with_one_popped() -> (Kit, RawClient, Got) {
    let (kit, mut client) = start(1).await;
    assert_eq!(client.send_message("T", 0, "a", "").await.code, 0);
    let got = pop(&mut client, &[("invisibleTime", "900000")]).await.remove(0);
    (kit, client, got)
}

#[tokio::test]
async fn a_unique_key_names_the_pop() {
    let (kit, mut client, got) = with_one_popped().await;
    assert_eq!(ack(&mut client, &got).await.code, 0);
    let pop_time = got.receipt.split(' ').nth(1).unwrap();
    for (record, tag) in kit.records(TIMER_TOPIC, 0, 2).await.iter().zip(["ck", "ack"]) {
        let key = MessageRecord::decode(record).unwrap().property(property_name::UNIQ_KEY);
        assert_eq!(key.unwrap(), format!("T@0@0@g@{pop_time}@b@{tag}"));
    }
}

#[tokio::test]
async fn a_group_name_cannot_add_properties() {
    let (kit, mut client, got) = with_one_popped().await;
    let log_end = kit.broker.store.max_physical_offset();
    let own = [("consumerGroup", "g\u{2}DELAY\u{1}1\u{2}"), ("invisibleTime", "900000")];
    for code in [request::ACK_MESSAGE, request::CHANGE_MESSAGE_INVISIBLETIME] {
        let answer = client.call(code, &[&own[..], &ack_fields(&got)[1..]].concat(), "").await;
        assert_eq!(answer.code, response::MESSAGE_ILLEGAL);
    }
    assert_eq!(kit.broker.store.max_physical_offset(), log_end);
    assert_eq!(kit.broker.pop.log.all_out().len(), 1);
}

/// A new Raft leader starts a master's tasks while it still counts as a slave.
#[tokio::test]
async fn earlier_pops_are_loaded_before_the_role_changes() {
    let (kit, _, _) = with_one_popped().await;
    let in_flight = kit.broker.pop.log.all_out();
    let kit = kit.restart(&[("brokerRole", "SLAVE"), ("brokerId", "1")]).await;
    assert!(kit.broker.is_slave());
    revive::start(&kit.broker, &Lifecycle::new());
    kit.broker.pop.log.load_earlier_pops(&kit.broker);
    assert_eq!((in_flight.len(), kit.broker.pop.log.all_out()), (1, in_flight));
}

#[tokio::test]
async fn saved_progress_passes_a_checkpoint_that_a_reset_hides() {
    let (kit, _client, _) = with_one_popped().await;
    // The checkpoint enters the log one second before the message is due.
    kit.clock.travel_in_order(std::time::Duration::from_millis(899_500)).await;
    kit.broker.reset(&[]).unwrap().1.delete();
    let (topic, queues) = kit.broker.pop.log.unread(&kit.broker);
    let passed = (0..queues.len() as i32).filter_map(|queue_id| {
        let first = kit.broker.store.min_offset_in_queue(topic, queue_id).0;
        let committed = kit.committed_offset(revive::REVIVE_GROUP, topic, queue_id);
        (first > 0).then_some((first, committed.map(|offset| offset.0)))
    });
    assert_eq!(passed.collect::<Vec<_>>(), [(1, Some(0))]);
}
