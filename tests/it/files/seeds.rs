//! What a typed seed file puts into the server.

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{example, get, post, stored};
use crate::kit::{Rig, present};
use crate::web::{self, rig};

async fn export(rig: &Rig) -> String {
    // HTTP/1.0 has no chunks.
    let mut stream = web::connect(&rig.server).await;
    stream.write_all(b"GET /api/v1/export HTTP/1.0\r\nHost: localhost\r\n\r\n").await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response.split_once("\r\n\r\n").unwrap().1.to_owned()
}

/// Returns the first line of an export that contains `text`.
fn line_with(export: &str, text: &str) -> Value {
    serde_json::from_str(export.lines().find(|line| line.contains(text)).expect(text)).unwrap()
}

#[tokio::test]
async fn the_documented_seed_loads() {
    let rig = rig().await;
    let before_ms = get(&rig, "/clock").await["now_ms"].as_i64().unwrap();
    post(&rig, "/seed", example("seed")).await;
    let after_ms = get(&rig, "/clock").await["now_ms"].as_i64().unwrap();
    let orders = stored(&rig, "orders", 2).await;
    assert_eq!(orders[1]["body"], r#"{"id":42,"items":["book","pen"]}"#);
    assert_eq!((&orders[1]["tag"], &orders[1]["keys"]), (&json!("paid"), &json!(["007"])));

    let export = export(&rig).await;
    assert_eq!(line_with(&export, r#""topicName":"orders""#)["config"]["writeQueueNums"], 1);
    assert_eq!(line_with(&export, r#""topicName":"steps""#)["config"]["attributes"]["message.type"], "FIFO");
    assert_eq!(line_with(&export, r#""groupName":"billing""#)["config"]["retryMaxTimes"], 3);
    assert_eq!(line_with(&export, r#""group":"billing""#)["offset"], *present(&orders[1], "queue_offset"));
    assert_eq!(line_with(&export, "undecided")["half"], true);
    let seeded_ms = line_with(&export, "pay now")["deliverMs"].as_i64().unwrap() - 30 * 60_000;
    assert!((before_ms..=after_ms).contains(&seeded_ms), "{before_ms} {seeded_ms} {after_ms}");

    // A message that is sent later joins the seeded one of its group.
    post(&rig, "/messages", "{topic: steps, body: shipped, sharding_key: order-42}").await;
    let steps = stored(&rig, "steps", 2).await;
    assert_eq!(present(&steps[0], "queue_id"), &steps[1]["queue_id"]);
    post(&rig, "/clock", r#"{"advance": "31m"}"#).await;
    assert_eq!(stored(&rig, "reminders", 1).await[0]["body"], "pay now");
    rig.server.stop().await;
}

#[tokio::test]
async fn topics_may_follow_their_messages_and_be_short() {
    let rig = rig().await;
    for topics in ["topics: {T: {queues: 2}, other: }", "topics: [other, {name: T, queues: '2'}]"] {
        let seed = format!(
            "messages:\n{}- {{topic: T, body: never, transaction: rollback}}\n{topics}\ngroups: [billing]\n",
            "- {topic: T, body: x, transaction: commit}\n".repeat(3)
        );
        post(&rig, "/seed", seed).await;
        let queues: Value = stored(&rig, "T", 3).await.iter().map(|it| it["queue_id"].clone()).collect();
        assert_eq!(queues, json!([0, 1, 0]));
        for path in ["/api/v1/topics/other", "/api/v1/groups/billing"] {
            assert_eq!(web::get(&rig.server, path).await.0, 200, "{path}");
        }
    }
    let response = post(&rig, "/seed", "topics: [my_orders]\nmessages: [{topic: my-orders, body: x}]").await;
    assert_eq!(
        response["warnings"][0],
        "line 2: this message creates topic \"my-orders\"; did you mean \"my_orders\"?"
    );
    rig.server.stop().await;
}

#[tokio::test]
async fn a_typed_body_is_never_silently_base64() {
    let rig = rig().await;
    for (fields, body, encoding, warns) in [
        (r#""body": "book""#, "book", "text", false),
        (r#""kind": "message", "body": "book""#, "book", "text", true),
        (r#""kind": "message", "body": "Test""#, "Test", "text", true),
        (r#""kind": "message", "body": "two books""#, "two books", "text", false),
        (r#""kind": "message", "body": "PAID", "tag": "t", "flag": 1"#, "PAID", "text", false),
        (r#""kind": "message", "body": "Zm9v""#, "foo", "text", true),
        (r#""kind": "message", "body": "//79""#, "//79", "base64", true),
        (r#""kind": "message", "body": "/w==""#, "/w==", "base64", false),
        (r#""kind": "message", "body": "book", "body_encoding": "base64""#, "book", "base64", false),
    ] {
        let response = post(&rig, "/seed", format!(r#"{{"topic": "T", {fields}}}"#)).await;
        assert_eq!(response["warnings"].to_string().contains("base64"), warns, "{fields}: {response}");
        let message = &stored(&rig, "T", 1).await[0];
        assert_eq!(
            (&message["body"], &message["body_encoding"]),
            (&json!(body), &json!(encoding)),
            "{fields}"
        );
    }

    // The last one is now three bytes that an export writes as "book".
    let export = export(&rig).await;
    assert_eq!(line_with(&export, r#""kind":"message""#)["body"], "book");
    let pretty = |line: &str| format!("{:#}\n", serde_json::from_str::<Value>(line).unwrap());
    for export in [export.clone(), export.lines().map(pretty).collect()] {
        let response =
            post(&rig, "/seed", format!("{export}# added\n{{\"topic\": \"U\", \"body\": \"book\"}}")).await;
        assert!(response["warnings"].is_null(), "{response}");
        assert_eq!(stored(&rig, "T", 1).await[0]["body_encoding"], "base64");
        assert_eq!(stored(&rig, "U", 1).await[0]["body_encoding"], "text");
    }
    rig.server.stop().await;
}

#[tokio::test]
async fn an_offset_that_points_at_nothing_gets_a_warning() {
    let rig = rig().await;
    for (fields, warning) in [
        ("topic: T, offset: 1", None),
        ("topic: T, queue: 3, offset: 0", None),
        ("topic: T, offset: 2", Some("line 2: `offset` is 2, but queue 0 of topic \"T\" ends at 1")),
        (
            "topic: T, queue: 4, offset: 0",
            Some("line 2: this offset is ignored because topic \"T\" has 4 queues"),
        ),
        ("topic: U, offset: 0", Some("line 2: this offset is ignored because the file has no topic \"U\"")),
    ] {
        let messages = "messages: [{topic: T, body: a}, {topic: T, body: b}]";
        let response = post(&rig, "/seed", format!("offsets:\n- {{group: g, {fields}}}\n{messages}")).await;
        let found = response["warnings"][0].as_str().map(|text| text.split(';').next().unwrap());
        assert_eq!(found.is_some(), warning.is_some(), "{fields}: {response}");
        assert!(found.unwrap_or_default().starts_with(warning.unwrap_or_default()), "{fields}: {response}");
    }
    rig.server.stop().await;
}

#[tokio::test]
async fn a_priority_above_the_last_queue_gets_a_warning() {
    let rig = rig().await;
    let messages = "messages: [{topic: T, body: a, priority: 3}, {topic: T, body: b, priority: 5}, {topic: T, body: c, priority: 9}]";
    let response = post(&rig, "/seed", messages.to_owned()).await;
    assert_eq!(response["warnings"].as_array().unwrap().len(), 1, "{response}");
    assert!(response["warnings"][0].as_str().unwrap().contains("priority 5 counts as 3"), "{response}");
    let response = post(&rig, "/seed", format!("topics: [{{name: T, queues: 10}}]\n{messages}")).await;
    assert!(response["warnings"].is_null(), "{response}");
    rig.server.stop().await;
}
