//! What the HTTP API tells of who reads a queue.

use rmq_lite::wire::code::{request, response};
use serde_json::json;

use crate::kit::{Rig, request};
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
