//! What has happened to each dead letter, and when the doctor stops warning of it.

use std::path::Path;

use super::*;
use crate::dlq::make_letters;

async fn start_in(dir: &Path) -> Rig {
    let (any, data_dir) = (Some(0), Some(dir.to_owned()));
    let choices = Choices {
        namesrv_port: any,
        broker_port: any,
        grpc_port: any,
        web_port: any,
        data_dir,
        ..Choices::default()
    };
    Rig::with(Settings::resolve(Role::Everything, choices).unwrap()).await
}

/// Returns the dead letters of group `g`, once there are `count`.
async fn letters(rig: &Rig, count: usize) -> Vec<Value> {
    ok(rig, "await", json!({"topic": "%DLQ%g", "count": count, "timeout": "20s"})).await;
    json(&rig.server, "/api/v1/messages?topic=%25DLQ%25g").await["messages"].as_array().unwrap().clone()
}

async fn statuses(rig: &Rig, count: usize) -> Vec<Value> {
    letters(rig, count).await.iter().map(|letter| letter["dead_letter"]["status"].clone()).collect()
}

async fn open(rig: &Rig) -> Value {
    json(&rig.server, "/api/v1/dead-letters").await[0]["open"].clone()
}

/// Returns the number of dead letters that the doctor warns of.
async fn warned_of(rig: &Rig) -> i64 {
    let doctor = json(&rig.server, "/api/v1/doctor").await;
    let finding = doctor["findings"].as_array().unwrap().iter().find(|it| it["id"] == "dead-letters");
    finding.map_or(0, |it| it["evidence"]["messages"].as_i64().unwrap())
}

#[tokio::test]
async fn a_resent_dead_letter_is_resent_after_a_restart_and_is_not_resent_twice() {
    let dir = tempfile::tempdir().unwrap();
    let rig = start_in(dir.path()).await;
    make_letters(&rig, "T", "g", &["one", "two"]).await;
    rig.send("%DLQ%g", 0, "without an ID", "RETRY_TOPIC\u{1}T\u{2}").await;
    let all = letters(&rig, 3).await;
    // A group with an offset in its retry topic is known to read it.
    commit(&rig, "g", "%RETRY%g", 0, 0).await;
    let request = json!({"offset_ids": [all[1]["offset_id"], all[2]["offset_id"], all[1]["offset_id"]], "only_to_group": true});
    assert_eq!(
        ok(&rig, "dead-letters/g/resend", request).await,
        json!({"group": "g", "resent": 2, "open": 1})
    );
    assert_eq!(statuses(&rig, 3).await, ["open", "resent", "resent"]);
    ok(&rig, "await", json!({"topic": "%RETRY%g", "count": 2, "timeout": "20s"})).await;
    consume(&rig, "g", "%RETRY%g", 0, Some("*")).await;
    let state = &letters(&rig, 3).await[1]["dead_letter"];
    assert_eq!(json!([state["resent_to"], state["resent_state"]]), json!(["%RETRY%g", "consumed"]));
    assert_eq!(warned_of(&rig).await, 1);
    rig.server.stop().await;

    let rig = start_in(dir.path()).await;
    assert_eq!(open(&rig).await, 1);
    assert_eq!(statuses(&rig, 3).await, ["open", "resent", "resent"]);
    assert_eq!(json(&rig.server, "/api/v1/dead-letters/g").await["origins"][0]["letters"], 1);
    assert_eq!(
        ok(&rig, "dead-letters/g/resend", json!({})).await,
        json!({"group": "g", "resent": 1, "open": 0})
    );
    assert_eq!(warned_of(&rig).await, 0);
    rig.server.stop().await;
}

#[tokio::test]
async fn a_new_dead_letter_queue_does_not_inherit_what_was_resent() {
    let rig = rig().await;
    for _ in 0..2 {
        make_letters(&rig, "T", "g", &["one", "two"]).await;
        let all = letters(&rig, 2).await;
        assert_eq!(open(&rig).await, 2);
        assert_eq!(statuses(&rig, 2).await, ["open", "open"]);
        ok(&rig, "dead-letters/g/resend", json!({"offset_ids": [all[1]["offset_id"]]})).await;
        assert_eq!(change(&rig.server, "DELETE", "/api/v1/topics/%25DLQ%25g", "").await.0, 200);
    }
    rig.server.stop().await;
}

#[tokio::test]
async fn only_dead_letters_of_the_group_are_resent_by_id() {
    let rig = rig().await;
    make_letters(&rig, "T", "g", &["one"]).await;
    let id = letters(&rig, 1).await[0]["offset_id"].clone();
    let original = json(&rig.server, "/api/v1/messages/IDone").await["offset_id"].clone();
    for (request, status) in [
        (json!({"offset_ids": [id, original]}), 404),
        (json!({"offset_ids": ["x"]}), 404),
        (json!({"offset_ids": []}), 400),
        (json!({"offset_ids": vec![&id; 1_001]}), 400),
        (json!({"offset_ids": [id], "max": 1}), 400),
    ] {
        assert_eq!(call(&rig, "dead-letters/g/resend", request).await.0, status);
    }
    assert_eq!(ok(&rig, "dead-letters/g/purge", json!({})).await["purged"], 1);
    assert_eq!(statuses(&rig, 1).await, ["closed"]);
    rig.server.stop().await;
}

#[tokio::test]
async fn consuming_the_dead_letter_queue_ends_the_warning() {
    let dir = tempfile::tempdir().unwrap();
    let rig = start_in(dir.path()).await;
    make_letters(&rig, "T", "g", &["one", "two"]).await;
    letters(&rig, 2).await;
    // Looking at them, filtering them out and skipping them do not count.
    pull(&rig, "TOOLS_CONSUMER", "%DLQ%g", 0, Some("*")).await;
    consume(&rig, "choosy", "%DLQ%g", 0, Some("other")).await;
    pull(&rig, "late", "%DLQ%g", 2, Some("*")).await;
    commit(&rig, "late", "%DLQ%g", 0, 2).await;
    assert_eq!(warned_of(&rig).await, 2);
    pull(&rig, "g", "%DLQ%g", 0, Some("*")).await;
    commit(&rig, "g", "%DLQ%g", 0, 1).await;
    assert_eq!(warned_of(&rig).await, 1);
    consume(&rig, "auditors", "%DLQ%g", 0, Some("*")).await;
    assert_eq!(warned_of(&rig).await, 0);
    assert_eq!(letters(&rig, 2).await[1]["dead_letter"]["consumed_by"], "auditors");
    assert_eq!(open(&rig).await, 2, "they can still be resent");
    rig.server.stop().await;

    let rig = start_in(dir.path()).await;
    assert_eq!(warned_of(&rig).await, 0);
    rig.server.stop().await;
}
