//! What the HTTP API tells of who reads a queue.

use rmq_lite::wire::code::{request, response};
use serde_json::json;

use crate::kit::{LIMIT, Rig, pull_request, request};
use crate::web::{join, json, post, rig};

/// Pops queue 1 of `T` in order, and holds it for five minutes.
async fn pop(rig: &Rig, group: &str) {
    let fields = [
        ("consumerGroup", group),
        ("topic", "T"),
        ("queueId", "1"),
        ("maxMsgNums", "32"),
        ("invisibleTime", "300000"),
        ("pollTime", "0"),
        ("bornTime", "0"),
        ("initMode", "0"),
        ("order", "true"),
    ];
    assert_eq!(rig.ask(request(request::POP_MESSAGE, &fields)).await.code, response::SUCCESS);
}

/// An orderly pop is a lock of its client until its time is over.
#[tokio::test]
async fn an_orderly_pop_is_a_lock() {
    let rig = rig().await;
    rig.send("T", 1, "one", "TAGS\u{1}a\u{2}").await;
    join(&rig, "G", "T").await;
    pop(&rig, "G").await;
    pop(&rig, "strangers").await;
    let locks = json(&rig.server, "/api/v1/locks").await;
    let popped_ms = locks[0]["renewed_ms"].as_i64().unwrap();
    let wanted = json!({
        "group": "G", "topic": "T", "queue_id": 1, "client_id": "c@1",
        "renewed_ms": popped_ms, "expires_ms": popped_ms + 300_000,
    });
    assert_eq!(locks[0], wanted);
    assert_eq!(locks[1]["client_id"], json(&rig.server, "/api/v1/groups/G").await["clients"][0]["address"]);
    assert_eq!(post(&rig.server, "/api/v1/clock", r#"{"advance": "5m"}"#).await.0, 200);
    assert_eq!(json(&rig.server, "/api/v1/locks").await, json!([]));
    rig.server.stop().await;
}

/// A member reads the queues that it got messages from, until another client pulls them.
#[tokio::test]
async fn members_have_their_queues() {
    let rig = rig().await;
    let reads = async |group: &str| {
        let member = &json(&rig.server, &format!("/api/v1/groups/{group}")).await["clients"][0];
        json!([member["pops"], member["last_read"]])
    };
    for queue_id in 0..3 {
        rig.send("T", queue_id, "one", "TAGS\u{1}a\u{2}").await;
    }
    join(&rig, "pullers", "T").await;
    assert_eq!(reads("pullers").await, json!([false, {}]));
    for queue_id in [2, 0] {
        rig.ask(pull_request("T", queue_id, 0, "*", 0)).await;
    }
    assert_eq!(reads("pullers").await, json!([false, {"T": [0, 2]}]));
    rig.client().await.call(pull_request("T", 0, 0, "*", 0), LIMIT).await.unwrap();
    assert_eq!(reads("pullers").await, json!([false, {"T": [2]}]));
    join(&rig, "G", "T").await;
    pop(&rig, "G").await;
    assert_eq!(reads("G").await, json!([true, {"T": [1]}]));
    assert_eq!(json(&rig.server, "/api/v1/topics/T").await["messages_out"], 4, "three pulls and a pop");
    rig.server.stop().await;
}
