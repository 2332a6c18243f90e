//! Receipt handles that no longer hold their message, and unfinished work that `idle` and the clock must not overlook.

use std::time::Duration;

use serde_json::json;

use super::{assert_state, call, ok, send};
use crate::grpc_limits::client::{Grpc, MessageExt as _, message};
use crate::kit::Rig;
use crate::verdicts::{grpc, rig_in, settings};
use crate::web::change;

const MINUTE: Duration = Duration::from_mins(1);

/// Receives the only message of `T` for group `g`, and returns its receipt handle.
async fn receive(grpc: &Grpc) -> String {
    let mut received = grpc.receive("T", "g").await.unwrap();
    assert_eq!(received.len(), 1);
    received.remove(0).handle
}

async fn is_idle(rig: &Rig) -> bool {
    call(rig, "idle", json!({"topic": "T", "timeout": "1ms"})).await.0 == 200
}

#[tokio::test]
async fn a_replaced_receipt_does_not_consume() {
    let rig = Rig::with(settings()).await;
    let grpc = grpc(&rig.server).await;
    send(&rig, "m", "a").await;
    let old = receive(&grpc).await;
    let new = grpc.change_invisible("T", "g", &old, MINUTE).await.unwrap();
    grpc.ack("T", "g", &old).await.unwrap();
    assert_state(&rig, "m", "g", "in_flight").await;
    grpc.ack("T", "g", &new).await.unwrap();
    assert_state(&rig, "m", "g", "consumed").await;
    rig.server.stop().await;
}

/// A consumer of the previous test reports its result late, when another message has the offset.
#[tokio::test]
async fn a_receipt_from_before_a_reset_is_void() {
    let rig = Rig::with(settings()).await;
    let grpc = grpc(&rig.server).await;
    send(&rig, "old", "a").await;
    let old = receive(&grpc).await;
    ok(&rig, "reset", json!({})).await;
    send(&rig, "new", "a").await;
    grpc.ack("T", "g", &old).await.unwrap();
    let wait = json!({"topic": "T", "group": "g", "state": "consumed", "timeout": "1ms"});
    assert_eq!(call(&rig, "await", wait).await.0, 408);
    grpc.change_invisible("T", "g", &old, MINUTE).await.unwrap_err();
    grpc.ack("T", "g", &receive(&grpc).await).await.unwrap();
    assert!(is_idle(&rig).await, "the message would come again");
    rig.server.stop().await;
}

/// An acknowledgement of an ordered message commits an offset, which must not pass restored messages.
#[tokio::test]
async fn an_ordered_receipt_from_before_a_restore_skips_nothing() {
    let rig = Rig::with(settings()).await;
    let grpc = grpc(&rig.server).await;
    rig.send("T", 0, "step", "UNIQ_KEY\u{1}m\u{2}__SHARDINGKEY\u{1}order\u{2}").await;
    ok(&rig, "snapshot", json!({"name": "s"})).await;
    let old = receive(&grpc).await;
    ok(&rig, "restore", json!({"name": "s"})).await;
    grpc.ack("T", "g", &old).await.unwrap();
    receive(&grpc).await;
    rig.server.stop().await;
}

/// Messages in flight end with their topic's messages.
#[tokio::test]
async fn deleted_messages_are_not_in_flight() {
    let rig = Rig::with(settings()).await;
    let grpc = grpc(&rig.server).await;
    send(&rig, "deleted", "a").await;
    let old = receive(&grpc).await;
    assert!(change(&rig.server, "DELETE", "/api/v1/topics/T", "").await.0 < 300);
    grpc.send(message("T", "first", "x").tag("a")).await.unwrap();
    grpc.ack("T", "g", &receive(&grpc).await).await.unwrap();
    assert!(is_idle(&rig).await, "the check point of the deleted message would revive another one");
    send(&rig, "emptied", "a").await;
    receive(&grpc).await;
    grpc.ack("T", "g", &old).await.unwrap();
    assert_state(&rig, "emptied", "g", "in_flight").await;
    ok(&rig, "topics/T/empty", json!({})).await;
    assert!(is_idle(&rig).await);
    rig.server.stop().await;
}

/// A kill just after a group's first pop leaves the check point, and neither the group nor its offsets.
#[tokio::test]
async fn a_check_point_alone_keeps_the_server_busy() {
    let directory = tempfile::tempdir().unwrap();
    let rig = rig_in(directory.path()).await;
    send(&rig, "m", "a").await;
    receive(&grpc(&rig.server).await).await;
    rig.server.stop().await;
    for name in ["consumerOffset.json", "subscriptionGroup.json"] {
        let config = directory.path().join("broker/config");
        std::fs::remove_file(config.join(name)).unwrap();
        let _ = std::fs::remove_file(config.join(format!("{name}.bak")));
    }
    let rig = rig_in(directory.path()).await;
    assert!(!is_idle(&rig).await);
    rig.server.stop().await;
}

/// `idle` refuses a misspelt topic, but not one that has yet to be created.
#[tokio::test]
async fn idle_refuses_a_misspelt_topic() {
    let rig = Rig::with(settings()).await;
    rig.send("orders-1", 0, "m", "").await;
    grpc(&rig.server).await.receive("orders-1", "g").await.unwrap();
    let (status, problem) = call(&rig, "idle", json!({"topic": "odrers-1", "timeout": "1ms"})).await;
    assert_eq!(status, 404, "{problem}");
    assert!(problem["detail"].as_str().unwrap().contains("did you mean \"orders-1\"?"), "{problem}");
    for topic in ["orders-2", "refunds"] {
        ok(&rig, "idle", json!({"topic": topic, "timeout": "1ms"})).await;
    }
    rig.server.stop().await;
}

/// A stopped broker cannot deliver what becomes due.
#[tokio::test]
async fn an_advance_fails_when_the_stopped_broker_has_work_due() {
    let rig = Rig::with(settings()).await;
    ok(&rig, "messages", json!({"topic": "T", "body": "later", "delay": "2h"})).await;
    ok(&rig, "replication", json!({"stop": "master"})).await;
    ok(&rig, "clock", json!({"advance": "1h"})).await;
    let (status, problem) = call(&rig, "clock", json!({"advance": "2h"})).await;
    assert_eq!(status, 503, "{problem}");
    assert!(problem["detail"].as_str().unwrap().contains("the broker is stopped"), "{problem}");
    rig.server.stop().await;
}
