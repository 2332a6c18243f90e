//! `await` and `idle` while the leader of a Raft group changes or is missing.

use rmq_lite::server::Server;
use serde_json::{Value, json};

use crate::dledger::{directory, run, start, until};
use crate::web;

async fn post(server: &Server, path: &str, body: Value) -> (u16, String) {
    web::post(server, &format!("/api/v1/{path}"), &body.to_string()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn waits_follow_the_leader() {
    wait_during("raft transfer").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn waits_outlast_the_leader() {
    wait_during("replication stop leader").await;
}

async fn wait_during(change: &str) {
    let dir = directory();
    let server = start(dir.path(), Some(3), &[]).await;
    for words in ["send T now", "send Later m --delay 1h"] {
        run(&server, words).await;
    }
    let idle = post(&server, "idle", json!({"topic": "Later", "delayed": "wait", "timeout": "2m"}));
    let consumed =
        post(&server, "await", json!({"topic": "T", "group": "g", "state": "consumed", "timeout": "1m"}));
    let consume = async {
        run(&server, change).await;
        run(&server, "consume T --group g --count 1").await;
    };
    let mut idle = Box::pin(idle);
    tokio::select! {
        early = &mut idle => panic!("idle with a waiting timer: {early:?}"),
        ((status, text), ()) = async { tokio::join!(consumed, consume) } => assert_eq!(status, 200, "{text}"),
    }
    assert_eq!(post(&server, "clock", json!({"advance": "2h"})).await.0, 200);
    assert_eq!(idle.await.0, 200);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_without_a_leader_is_not_idle() {
    let dir = directory();
    let server = start(dir.path(), Some(3), &[]).await;
    for words in ["send T m --delay 1h", "replication stop n1", "replication stop n2"] {
        run(&server, words).await;
    }
    until("the leader has stepped down", async || {
        let (status, text) = post(&server, "idle", json!({"delayed": "wait", "timeout": "20ms"})).await;
        assert_ne!(status, 200, "{text}");
        text.contains("idle-needs-leader").then_some(())
    })
    .await;
    server.stop().await;
}
