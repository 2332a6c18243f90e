//! Searches by time after clock resets, which leave store times out of order.

use rmq_lite::server::Server;
use rmq_lite::wire::code::request as code;
use rmq_lite::wire::message::MessageRecord;
use serde_json::{Value, json};

use crate::dledger::{ask, directory, run, start};
use crate::figures::{console, http};
use crate::kit::request;
use crate::web;

async fn post(server: &Server, path: &str, body: Value) {
    let (status, text) = web::post(server, &format!("/api/v1/{path}"), &body.to_string()).await;
    assert_eq!(status, 200, "{path}: {text}");
}

/// Sends `a` and `e` to `h` at the machine's time, and `B`, `C` and `D` a day ahead. Returns a time between the two kinds.
async fn send_out_of_order(server: &Server) -> jiff::Timestamp {
    for body in "aBCDefgh".chars() {
        match body {
            'B' => post(server, "clock", json!({"advance": "24h"})).await,
            'e' => post(server, "clock", json!({"reset": true})).await,
            // Gives `g` a later time than `f`.
            'g' => post(server, "clock", json!({"advance": "1h"})).await,
            _ => {}
        }
        let message = json!({"topic": "T", "queue_id": 0, "tag": "t", "keys": ["k"], "body": body});
        post(server, "messages", message).await;
    }
    jiff::Timestamp::now() + jiff::SignedDuration::from_hours(12)
}

fn bodies(page: &Value) -> String {
    page["messages"].as_array().unwrap().iter().map(|message| message["body"].as_str().unwrap()).collect()
}

async fn assert_searches(server: &Server, between: jiff::Timestamp) {
    for path in ["topics/T/messages?", "messages?topic=T&", "messages?tag=t&newest=true&"] {
        for (bound, wanted) in [("from", "BCD"), ("until", "aefgh")] {
            let page = web::json(server, &format!("/api/v1/{path}{bound}={between}")).await;
            assert_eq!(bodies(&page), wanted, "{path}{bound}");
        }
    }
    let (between_ms, end_ms) = (between.as_millisecond().to_string(), i64::MAX.to_string());
    for (index, key) in [("T", "t"), ("K", "k")] {
        for (begin, end, wanted) in [(&*between_ms, &*end_ms, "BCD"), ("0", &*between_ms, "aefgh")] {
            let fields = [
                ("topic", "T"),
                ("key", key),
                ("indexType", index),
                ("maxNum", "32"),
                ("beginTimestamp", begin),
                ("endTimestamp", end),
            ];
            let found = ask(server, request(code::QUERY_MESSAGE, &fields)).await;
            let found =
                MessageRecord::decode_all(&found.body).map(|record| char::from(record.unwrap().body[0]));
            assert_eq!(found.collect::<String>(), wanted, "{index} from {begin}");
        }
    }
    let before_g = (between - jiff::SignedDuration::from_mins(11 * 60 + 30)).as_millisecond().to_string();
    let search = [("topic", "T"), ("queueId", "0"), ("timestamp", &*before_g)];
    let found = ask(server, request(code::SEARCH_OFFSET_BY_TIMESTAMP, &search)).await;
    assert_eq!(found.fields.get("offset"), Some("6"));
}

#[tokio::test(flavor = "multi_thread")]
async fn searches_are_exact_after_a_restart_and_a_restore() {
    let (dir, keys) = (directory(), [("flushDiskType", "SYNC_FLUSH")]);
    let server = start(dir.path(), None, &keys).await;
    let between = send_out_of_order(&server).await;
    assert_searches(&server, between).await;
    server.stop().await;

    let server = start(dir.path(), None, &keys).await;
    assert_searches(&server, between).await;
    for path in ["snapshot", "restore"] {
        post(&server, path, json!({"name": "s"})).await;
    }
    assert_searches(&server, between).await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn searches_are_exact_on_a_new_raft_leader() {
    let dir = directory();
    let server = start(dir.path(), Some(3), &[]).await;
    let between = send_out_of_order(&server).await;
    run(&server, "raft transfer").await;
    post(&server, "await", json!({"topic": "T", "count": 8})).await;
    assert_searches(&server, between).await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_remote_console_leaves_out_later_times() {
    let rig = web::rig().await;
    let between = send_out_of_order(&rig.server).await;
    let (_process, address) = console(&rig).await;
    let (_, page) = http(&address, "GET", &format!("topics/T/messages?until={between}"), &Value::Null).await;
    assert_eq!(bodies(&page), "aefgh");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_remote_console_pages_through_the_messages_with_a_key() {
    let rig = web::rig().await;
    let between = send_out_of_order(&rig.server).await;
    let (_process, address) = console(&rig).await;
    let mut before = String::new();
    for wanted in ["gh", "ef", "a"] {
        let path = format!("topics/T/messages?key=k&max=2&until={between}{before}");
        let (_, page) = http(&address, "GET", &path, &Value::Null).await;
        assert_eq!((&*bodies(&page), page["older"].is_null()), (wanted, wanted == "a"));
        before = format!("&before={}", page["older"].as_str().unwrap_or_default());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_has_the_order_of_the_log() {
    let dir = directory();
    let server = start(dir.path(), None, &[]).await;
    post(&server, "clock", json!({"advance": "24h"})).await;
    post(&server, "messages", json!({"topic": "T", "queue_id": 1, "body": "A"})).await;
    post(&server, "clock", json!({"reset": true})).await;
    for body in ["b", "c"] {
        post(&server, "messages", json!({"topic": "T", "queue_id": 0, "body": body})).await;
    }
    for (flags, wanted) in [("", "Abc"), ("--last 1", "c"), ("--last 2", "bc")] {
        let export = run(&server, &format!("export --topic T {flags}")).await;
        let lines: Vec<Value> = export.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        let bodies: String = lines.iter().filter_map(|line| line["text"].as_str()).collect();
        assert_eq!(bodies, wanted, "{flags}: {export}");
    }
    server.stop().await;
}
