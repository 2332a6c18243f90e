//! A message that compaction has removed keeps its history, and a read that passes its gap adds nothing to that.

use rmq_lite::config::Settings;
use serde_json::json;

use super::{call, consume, ok, pull, send_back, state_in, steps};
use crate::grpc_limits::client::{Grpc, receive_request, tag_filter, v2};
use crate::kit::Rig;
use crate::terminal::shell;
use crate::web::{get, json};

async fn compacted_rig() -> Rig {
    let rig = Rig::with(Settings { web_port: Some(0), grpc_port: Some(0), ..Settings::for_test() }).await;
    assert!(shell(&rig.server, "rmq-lite topic create T --compacted --queues 1").await.status.success());
    rig
}

/// Sends a message whose key is the first letter of its ID, and returns its offset message ID.
async fn send(rig: &Rig, id: &str) -> String {
    let properties = format!("UNIQ_KEY\u{1}{id}\u{2}KEYS\u{1}{}\u{2}TAGS\u{1}t\u{2}", &id[..1]);
    rig.send("T", 0, id, &properties).await.fields.get("msgId").unwrap().to_owned()
}

#[tokio::test]
async fn a_read_across_a_gap_does_not_deliver_it() {
    let rig = compacted_rig().await;
    let mut offset_ids = Vec::new();
    for id in ["a1", "b1", "c1", "a2", "c2"] {
        offset_ids.push((id, send(&rig, id).await));
    }
    consume(&rig, "early", "T", 0, Some("*")).await;
    // The consumer that pulls here never commits.
    pull(&rig, "again", "T", 0, Some("*")).await;
    assert_eq!(ok(&rig, "topics/T/compact", json!({})).await["removed"], 2);
    for group in ["pull", "again"] {
        consume(&rig, group, "T", 0, Some("*")).await;
    }
    let grpc = Grpc::connect(rig.server.endpoints().grpc.as_ref().unwrap()).await;
    for (group, tags) in [("pop", "*"), ("tags", "t")] {
        let request =
            v2::ReceiveMessageRequest { filter_expression: tag_filter(tags), ..receive_request("T", group) };
        for message in grpc.receive_with(&request).await.unwrap() {
            grpc.ack("T", group, &message.handle).await.unwrap();
        }
    }
    for (id, offset_id) in &offset_ids {
        let (steps, message) = steps(&rig, offset_id).await;
        let (state, deliveries) = if ["a1", "c1"].contains(id) { ("skipped", 2) } else { ("consumed", 6) };
        let states = ["early", "pull", "again", "pop", "tags"].map(|group| state_in(&message, group));
        assert_eq!(states, ["consumed", state, state, state, state], "{id}");
        assert_eq!(steps.iter().filter(|step| *step == "delivered").count(), deliveries, "{id}");
    }
    assert_eq!(get(&rig.server, "/api/v1/messages/a1").await.0, 404, "only its offset message ID finds it");
    let wait = json!({"topic": "T", "group": "pull", "state": "delivered", "count": 4, "timeout": "1ms"});
    assert_eq!(call(&rig, "await", wait).await.0, 408);
    rig.server.stop().await;
}

#[tokio::test]
async fn the_retry_of_a_removed_message_is_not_the_newest_of_its_key() {
    let rig = compacted_rig().await;
    for id in ["a1", "a2"] {
        send(&rig, id).await;
    }
    send_back(&rig, "g", pull(&rig, "g", "T", 0, Some("*")).await.0[0], true).await;
    ok(&rig, "topics/T/compact", json!({})).await;
    let shown = shell(&rig.server, "rmq-lite message show a --json").await;
    assert_eq!(serde_json::from_slice::<serde_json::Value>(&shown.stdout).unwrap()["id"], "a2");
    let removed = json(&rig.server, "/api/v1/messages/a1").await;
    assert_eq!((&removed["topic"], state_in(&removed, "g")), (&json!("T"), "dead"));
    rig.server.stop().await;
}
