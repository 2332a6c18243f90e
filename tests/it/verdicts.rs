//! `idle` and `clock` see everything that is pending, however much of it there is.

use std::path::Path;

use rmq_lite::config::Settings;
use rmq_lite::server::Server;
use serde_json::{Value, json};

use crate::grpc_limits::client::{Grpc, message};
use crate::kit::{LIMIT, Rig, present};
use crate::terminal::text;
use crate::web;

mod clock;
mod conditions;

const HALF: &str = "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}p\u{2}CHECK_IMMUNITY_TIME_IN_SECONDS\u{1}";

pub fn settings() -> Settings {
    Settings { web_port: Some(0), grpc_port: Some(0), ..Settings::for_test() }
}

/// Starts a server whose data outlives it.
pub async fn rig_in(directory: &Path) -> Rig {
    let flags =
        ["rmq-lite", "start", "--free-ports", "--log", "off", "--data-dir", directory.to_str().unwrap()];
    let cli = <rmq_lite::cli::Cli as clap::Parser>::parse_from(flags);
    let rmq_lite::cli::Command::Start(args) = cli.command else { panic!("not a start") };
    Rig::with(args.settings().unwrap()).await
}

pub async fn grpc(server: &Server) -> Grpc {
    Grpc::connect(server.endpoints().grpc.as_deref().unwrap()).await
}

pub async fn post(rig: &Rig, path: &str, body: Value) -> (u16, Value) {
    let (status, response) = web::post(&rig.server, &format!("/api/v1/{path}"), &body.to_string()).await;
    (status, serde_json::from_str(&response).unwrap())
}

pub async fn post_ok(rig: &Rig, path: &str, body: Value) -> Value {
    let (status, response) = post(rig, path, body).await;
    assert_eq!(status, 200, "{path}: {response}");
    response
}

pub async fn get(rig: &Rig, path: &str) -> Value {
    web::json(&rig.server, &format!("/api/v1/{path}")).await
}

async fn is_idle(rig: &Rig, topic: &str) -> bool {
    let (status, response) =
        post(rig, "idle", json!({"topic": topic, "delayed": "wait", "timeout": "1ms"})).await;
    assert!(matches!(status, 200 | 408), "{response}");
    status == 200
}

/// Sends messages with the properties that a function of their number gives, many at a time.
pub async fn send_many(rig: &Rig, topic: &str, count: usize, properties: impl Fn(usize) -> String) {
    let properties: Vec<_> = (0..count).map(properties).collect();
    for batch in properties.chunks(100) {
        let sends = batch.iter().map(|properties| rig.send(topic, 0, "x", properties));
        for sent in futures_util::future::join_all(sends).await {
            assert_eq!(sent.code, 0, "{:?}", sent.remark);
        }
    }
}

#[tokio::test]
async fn idle_sees_a_message_behind_many_of_another_topic() {
    let rig = Rig::with(settings()).await;
    post_ok(&rig, "clock", json!({"freeze": true})).await;
    for (topic, earlier, later) in [
        ("timer", "TIMER_DELAY_SEC\u{1}600".to_owned(), "TIMER_DELAY_SEC\u{1}3600".to_owned()),
        ("level", "DELAY\u{1}17".to_owned(), "DELAY\u{1}17".to_owned()),
        ("half", format!("{HALF}600"), format!("{HALF}3600")),
    ] {
        send_many(&rig, "other", 1_100, |_| format!("{earlier}\u{2}")).await;
        assert!(is_idle(&rig, topic).await, "{topic}");
        send_many(&rig, topic, 1, |_| format!("{later}\u{2}")).await;
        assert!(!is_idle(&rig, topic).await, "{topic}");
    }
    rig.server.stop().await;
}

#[tokio::test]
async fn idle_waits_for_the_other_groups_after_the_busiest() {
    let rig = Rig::with(settings()).await;
    send_many(&rig, "T", 3, |_| String::new()).await;
    let groups = [("busiest", 0), ("second", 1), ("third", 2)];
    for (group, offset) in groups {
        text(&rig, &format!("group create {group}")).await;
        web::commit(&rig, group, "T", 0, offset).await;
    }
    let busy = std::cell::Cell::new(groups.len());
    let waiting = async {
        let idle = post_ok(&rig, "idle", json!({"timeout": "10m"}));
        tokio::time::timeout(LIMIT, idle).await.unwrap();
        assert_eq!(busy.get(), 0);
    };
    let consuming = async {
        for (group, _) in groups {
            assert!(!is_idle(&rig, "T").await);
            busy.set(busy.get() - 1);
            if group == "busiest" {
                // Its offsets stay.
                text(&rig, "mqadmin deleteSubGroup -c DefaultCluster -g busiest").await;
            } else {
                web::commit(&rig, group, "T", 0, 3).await;
            }
        }
    };
    tokio::join!(waiting, consuming);
    rig.server.stop().await;
}

#[tokio::test]
async fn cancelled_timer_hides_no_other_message() {
    let rig = Rig::with(settings()).await;
    let at = format!("TIMER_DELIVER_MS\u{1}{}\u{2}", rig.clock.now_ms() + 3_600_000);
    for topic in ["kept", "cancelled"] {
        send_many(&rig, topic, 1, |_| format!("{at}UNIQ_KEY\u{1}{topic}-id\u{2}")).await;
    }
    for key in ["cancelled+cancelled-id", "cancelled+no-such-id"] {
        send_many(&rig, "cancelled", 1, |_| format!("{at}TIMER_DEL_UNIQKEY\u{1}{key}\u{2}")).await;
    }
    assert_eq!((is_idle(&rig, "kept").await, is_idle(&rig, "cancelled").await), (false, true));
    assert_eq!(get(&rig, "delayed").await["total"], 1);
    rig.server.stop().await;
}

#[tokio::test]
async fn next_message_is_found_behind_many_others() {
    let rig = Rig::with(settings()).await;
    let start_ms = post_ok(&rig, "clock", json!({"freeze": true})).await["now_ms"].as_i64().unwrap();
    send_many(&rig, "other", 10_100, |_| "TIMER_DELAY_SEC\u{1}5\u{2}".to_owned()).await;
    send_many(&rig, "rare", 1, |_| "TIMER_DELAY_SEC\u{1}1800\u{2}".to_owned()).await;
    let page = get(&rig, "delayed?topic=rare").await;
    assert_eq!(
        (&page["messages"][0]["due_ms"], present(&page, "next")),
        (&json!(start_ms + 1_800_000), &Value::Null)
    );
    web::join(&rig, "g", "other").await;
    send_many(&rig, "%RETRY%g", 1, |_| "DELAY\u{1}3\u{2}".to_owned()).await;
    let broker = rig.server.broker().unwrap();
    assert_eq!(broker.next_due_ms(rmq_lite::broker::Waiting::Retry), Some(start_ms + 10_000));
    rig.server.stop().await;
}

#[tokio::test]
async fn unacknowledged_messages_are_pending_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let rig = rig_in(directory.path()).await;
    post_ok(&rig, "clock", json!({"freeze": true})).await;
    let client = grpc(&rig.server).await;
    for id in ["a", "b", "c"] {
        client.send(message("T", id, id)).await.unwrap();
    }
    let received = client.receive("T", "g").await.unwrap();
    client.ack("T", "g", &received[0].handle).await.unwrap();
    drop(client);
    rig.server.stop().await;

    let rig = rig_in(directory.path()).await;
    post_ok(&rig, "clock", json!({"freeze": true})).await;
    let group = get(&rig, "groups/g").await;
    assert_eq!([&group["lag"], &group["outstanding"], &group["in_flight"]], [2, 2, 2], "{group}");
    assert!(!is_idle(&rig, "T").await);
    let client = grpc(&rig.server).await;
    client.ack("T", "g", &received[1].handle).await.unwrap();
    assert_eq!(get(&rig, "groups/g").await["lag"], 1);
    post_ok(&rig, "clock", json!({"advance": "2m", "wait": false})).await;
    let again = client.receive("T", "g").await.unwrap();
    assert_eq!(again.iter().map(|again| &again.id).collect::<Vec<_>>(), [&received[2].id]);
    rig.server.stop().await;
}
