//! Messages that reach a client, and not its application.

use rmq_lite::wire::code::{request, response};
use serde_json::json;

use super::{assert_state, call, consume, ok, pull, send, steps, subscribe};
use crate::kit::{LIMIT, Rig, request};
use crate::terminal::shell;
use crate::web::rig;

async fn consume_in_terminal(rig: &Rig, flags: &str) {
    let output = shell(&rig.server, &format!("rmq-lite consume T {flags}")).await;
    assert!(output.status.success(), "{flags}: {}", String::from_utf8_lossy(&output.stderr));
}

/// The broker filters by the group's latest subscription, and the member that pulls filters again by its own.
#[tokio::test]
async fn members_with_different_subscriptions() {
    let rig = rig().await;
    for tag in ["a", "b", "c"] {
        send(&rig, tag, tag).await;
    }
    subscribe(&rig, "g", "CLUSTERING", "TAG", "a || c").await;
    let subscription = json!({"topic": "T", "subString": "b || c", "subVersion": i64::MAX});
    let consumer = json!({"groupName": "g", "subscriptionDataSet": [subscription]});
    let body = json!({"clientID": "second", "consumerDataSet": [consumer]}).to_string();
    let second = rig.client().await;
    let joined = second.call(request(request::HEART_BEAT, &[]).with_body(body), LIMIT).await;
    assert_eq!(joined.unwrap().code, response::SUCCESS);
    consume(&rig, "g", "T", 0, None).await;
    for (id, state) in [("a", "filtered"), ("b", "filtered"), ("c", "consumed")] {
        assert_state(&rig, id, "g", state).await;
    }
    let wait = json!({"topic": "T", "key": "b", "group": "g", "state": "delivered", "timeout": "1ms"});
    let (status, problem) = call(&rig, "await", wait).await;
    assert_eq!(status, 408);
    assert!(problem["detail"].as_str().unwrap().contains("have different subscriptions"), "{problem}");
    rig.server.stop().await;
}

/// `rmq-lite consume` consumes only the messages that it prints.
#[tokio::test]
async fn the_terminal_consumes_only_printed_messages() {
    let rig = rig().await;
    for tag in ["a", "b", "c"] {
        send(&rig, tag, tag).await;
    }
    consume_in_terminal(&rig, "--group tag --tag b").await;
    consume_in_terminal(&rig, "--group key --key b --count 1").await;
    for (id, group, state) in [
        ("a", "tag", "filtered"),
        ("b", "tag", "consumed"),
        ("c", "tag", "filtered"),
        ("a", "key", "filtered"),
        ("b", "key", "consumed"),
        ("c", "key", "pending"),
    ] {
        assert_state(&rig, id, group, state).await;
    }
    pull(&rig, "key", "T", 2, Some("*")).await;
    consume_in_terminal(&rig, "--group key --from end").await;
    assert_state(&rig, "c", "key", "skipped").await;
    consume_in_terminal(&rig, "--group key --from begin").await;
    assert_state(&rig, "a", "key", "consumed").await;
    rig.server.stop().await;
}

/// Moving to the start position delivers nothing, whether or not a reset is pending.
#[tokio::test]
async fn the_terminal_gets_each_message_once_from_its_start_position() {
    for is_reset in [false, true] {
        let rig = rig().await;
        for tag in ["a", "b", "c"] {
            send(&rig, tag, tag).await;
        }
        if is_reset {
            subscribe(&rig, "g", "CLUSTERING", "TAG", "*").await;
            let reset = shell(&rig.server, "rmq-lite offset reset g --topic T --to earliest --yes").await;
            assert!(reset.status.success(), "{}", String::from_utf8_lossy(&reset.stderr));
        }
        consume_in_terminal(&rig, "--group g --from 1 --count 1").await;
        for (id, state, expected) in [
            ("a", "skipped", &["sent", "stored", "skipped"][..]),
            ("b", "consumed", &["sent", "stored", "delivered", "offset passed"]),
            ("c", "pending", &["sent", "stored"]),
        ] {
            assert_state(&rig, id, "g", state).await;
            assert_eq!(steps(&rig, id).await.0, expected, "{id}, reset: {is_reset}");
        }
        rig.server.stop().await;
    }
}

/// A message that will never be consumed does not hold the cursor back, which would count later messages twice.
#[tokio::test]
async fn the_cursor_passes_filtered_messages() {
    let rig = rig().await;
    send(&rig, "other", "a").await;
    send(&rig, "wanted", "b").await;
    consume(&rig, "g", "T", 0, Some("b")).await;
    let mut wait = json!({"topic": "T", "group": "g", "state": "consumed", "timeout": "1ms"});
    wait["since"] = ok(&rig, "await", wait.clone()).await["cursor"].clone();
    assert_eq!(call(&rig, "await", wait).await.0, 408);
    rig.server.stop().await;
}
