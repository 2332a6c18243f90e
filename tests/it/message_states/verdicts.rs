//! `await`, `expect` and searches past the bounds of one scan and of one response.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::ZlibEncoder;
use rmq_lite::wire::code::{request, response};
use serde_json::{Value, json};

use super::{call, ok, pull, send};
use crate::kit::{Rig, request};
use crate::web::{commit, json, rig};

/// Sends a body to queue 0 of `T` as it is, with a system flag, and perhaps as a batch.
async fn send_raw(rig: &Rig, body: Vec<u8>, sys_flag: &str, is_batch: bool) {
    let fields = [
        ("a", "producers"),
        ("b", "T"),
        ("c", "TBW102"),
        ("d", "1"),
        ("e", "0"),
        ("f", sys_flag),
        ("g", "1700000000000"),
        ("h", "0"),
        ("m", if is_batch { "true" } else { "false" }),
    ];
    let code = if is_batch { request::SEND_BATCH_MESSAGE } else { request::SEND_MESSAGE_V2 };
    let sent = rig.ask(request(code, &fields).with_body(body)).await;
    assert_eq!(sent.code, response::SUCCESS, "{:?}", sent.remark);
}

/// Sends messages whose bodies are these numbers.
async fn send_numbers(rig: &Rig, numbers: std::ops::Range<i32>) {
    let mut batch = Vec::new();
    for body in numbers.map(|number| number.to_string()) {
        let length = body.len() as i32;
        batch.extend([22 + length, 0, 0, 0, length].into_iter().flat_map(i32::to_be_bytes));
        batch.extend(body.bytes().chain([0, 0]));
    }
    send_raw(rig, batch, "0", true).await;
}

fn zlib(body: &[u8]) -> Vec<u8> {
    let mut encoder = ZlibEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(body).unwrap();
    encoder.finish().unwrap()
}

/// Returns the `detail` of an `expect` that must fail.
async fn violation(rig: &Rig, mut conditions: Value) -> String {
    (conditions["topic"], conditions["settle"], conditions["timeout"]) =
        (json!("T"), json!("1ms"), json!("60s"));
    let (status, problem) = call(rig, "expect", conditions).await;
    assert_eq!(status, 409, "{problem}");
    problem["detail"].as_str().unwrap().to_owned()
}

/// Counts, duplicates, single messages and states are right among more messages than one scan or page reads.
#[tokio::test]
async fn verdicts_among_many_messages() {
    let rig = rig().await;
    send(&rig, "oldest", "rare").await;
    for start in (0..21_000).step_by(1_000) {
        send_numbers(&rig, start..start + 1_000).await;
    }
    let all = json!({"topic": "T", "count": 21_001, "unique": "body", "settle": "1ms", "timeout": "60s"});
    assert_eq!(ok(&rig, "expect", all).await["matched"], 21_001);
    send(&rig, "0", "last").await;
    assert!(violation(&rig, json!({"unique": "body"})).await.contains("have the same body"));
    assert!(
        violation(&rig, json!({"none": true, "tag": "last"}))
            .await
            .contains("expected 0, but found 1 message")
    );
    let found = json(&rig.server, "/api/v1/topics/T/messages?newest=true&tag=rare").await;
    assert_eq!(found["messages"][0]["id"], "oldest");

    // Only the last message is consumed, behind thousands that never will be.
    let (_, next) = pull(&rig, "g", "T", 21_001, Some("*")).await;
    commit(&rig, "g", "T", 0, next).await;
    let consumed = json!({"topic": "T", "group": "g", "state": "consumed", "timeout": "60s"});
    assert_eq!(ok(&rig, "await", consumed).await["messages"][0]["id"], "0");
    rig.server.stop().await;
}

/// A body that cannot be read to its end never counts as one without the text.
#[tokio::test]
async fn unreadable_bodies_fail_an_expectation() {
    let rig = rig().await;
    send_raw(&rig, zlib(br#"{"order": {"id": 42}}"#), "1", false).await;
    ok(&rig, "await", json!({"topic": "T", "json": "order.id=42"})).await;
    ok(&rig, "expect", json!({"topic": "T", "none": true, "body_contains": "secret", "settle": "1ms"})).await;
    // The flag says LZ4.
    send_raw(&rig, b"packed".to_vec(), "257", false).await;
    let mut long = vec![b' '; 16 << 20];
    long.extend(b"secret");
    send_raw(&rig, zlib(&long), "1", false).await;
    let detail = violation(&rig, json!({"none": true, "body_contains": "secret"})).await;
    assert!(detail.contains("2 messages could not be checked") && detail.contains("16 MiB"), "{detail}");
    assert!(violation(&rig, json!({"unique": "body"})).await.contains("cannot be compared"));
    assert_eq!(json(&rig.server, "/api/v1/topics/T/messages?body_contains=secret").await["unchecked"], 2);
    rig.server.stop().await;
}

/// Sequence numbers are compared exactly, and `NaN` is in no order.
#[tokio::test]
async fn order_compares_numbers_exactly() {
    let rig = rig().await;
    let order = json!({"by": "key", "ascending_by": "property:n"});
    for n in ["9007199254740992", "9007199254740993"] {
        rig.send("T", 0, "x", &format!("KEYS\u{1}k\u{2}n\u{1}{n}\u{2}")).await;
    }
    ok(&rig, "expect", json!({"topic": "T", "order": order, "settle": "1ms"})).await;
    rig.send("T", 0, "x", "KEYS\u{1}k\u{2}n\u{1}NaN\u{2}").await;
    assert!(violation(&rig, json!({"order": order})).await.contains("has no numeric"));
    rig.server.stop().await;
}

/// `expect` ends, and fails, while a producer goes on.
#[tokio::test]
async fn expect_ends_while_messages_keep_arriving() {
    let rig = rig().await;
    send(&rig, "first", "a").await;
    let producer = async {
        for _ in 0..1_000_000 {
            rig.send("T", 0, "x", "").await;
        }
    };
    let conditions = json!({"topic": "T", "min": 1, "settle": "30s", "timeout": "1ms"});
    tokio::select! {
        (status, problem) = call(&rig, "expect", conditions) => assert_eq!(status, 409, "{problem}"),
        () = producer => panic!("expect outlasted the producer"),
    }
    rig.server.stop().await;
}

/// A failed wait for a misspelt topic names the topic that has the messages.
#[tokio::test]
async fn a_failure_names_the_similar_topic() {
    let rig = rig().await;
    rig.send("orders", 0, "x", "").await;
    crate::web::join(&rig, "billing", "ordres").await;
    for (path, least) in [("await", "count"), ("expect", "min")] {
        let (_, problem) = call(&rig, path, json!({"topic": "ordres", least: 1, "timeout": "1ms"})).await;
        let detail = problem["detail"].as_str().unwrap();
        assert!(
            detail.contains("did you mean topic \"orders\"") && detail.contains("misspelt-topic"),
            "{detail}"
        );
        assert_eq!(problem["findings"][0]["evidence"]["near"], "orders");
    }
    rig.server.stop().await;
}

/// Messages that do not fit into one response are left for the next one, in either direction.
#[tokio::test]
async fn large_messages_come_in_parts() {
    let rig = rig().await;
    // JSON takes six bytes for each of these, so two such messages fit and three do not.
    let body = zlib(&vec![1; 4 << 20]);
    for _ in 0..3 {
        send_raw(&rig, body.clone(), "1", false).await;
    }
    let offsets = |page: &Value| {
        page["messages"].as_array().unwrap().iter().map(|it| it["queue_offset"].clone()).collect::<Vec<_>>()
    };
    let newest = json(&rig.server, "/api/v1/messages?topic=T&newest=true").await;
    assert_eq!(offsets(&newest), [1, 2]);
    let older = newest["older"].as_str().unwrap();
    assert_eq!(offsets(&json(&rig.server, &format!("/api/v1/messages?topic=T&before={older}")).await), [0]);
    let awaited = ok(&rig, "await", json!({"topic": "T", "count": 3, "timeout": "60s"})).await;
    assert_eq!(
        (offsets(&awaited).len(), &awaited["matched"], &awaited["truncated"]),
        (2, &json!(3), &json!(true))
    );
    assert_eq!(
        awaited["cursor"].as_str().unwrap().parse::<i64>().unwrap(),
        older.parse::<i64>().unwrap() + 1
    );
    rig.server.stop().await;
}
