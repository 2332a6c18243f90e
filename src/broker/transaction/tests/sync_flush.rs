//! Transactions while the disk is slower than the producer.

use super::*;

/// Each check stores a copy of the half message. While that waits for the disk it is checked again, and an answer counts.
#[tokio::test]
async fn checks_need_not_wait_for_the_disk() {
    let kit = Kit::start(&[("flushDiskType", "SYNC_FLUSH")]).await;
    let mut client = kit.client().await;
    client.join("p1", "tx", "T").await;
    let mut latest = half(&mut client, "yes", "").await;
    kit.faults.order(Fault::at(FaultPoint::Flush));
    for _ in 0..2 {
        {
            let mut state = kit.broker.transactions.lock();
            state.table.answered(latest.queue_offset);
            state.table.put_off(latest.queue_offset, kit.clock.now_ms(), false);
            kit.broker.transactions.wake_before(&mut state, kit.clock.now_ms());
        }
        latest = asked_about(&client.asked(request::CHECK_TRANSACTION_STATE).await);
    }
    assert!(kit.broker.store.flushed_offset().0 <= latest.physical);
    let answer = end(&mut client, &latest, COMMIT, true).await;
    assert_eq!(answer.code, 0, "{:?}", answer.remark);
    kit.faults.clear();
    // The kit has no flush thread; a read dispatches what is flushed.
    kit.broker.store.flush_all().unwrap();
    assert!(super::super::read(&kit.broker, latest.physical).unwrap().is_some());
    assert_eq!((bodies(&kit, "T"), undecided(&kit)), (vec!["yes".to_owned()], 0));
}
