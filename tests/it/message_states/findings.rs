//! The doctor's findings in a failed `await` or `idle`.

use rmq_lite::config::Settings;
use serde_json::{Value, json};

use super::{call, ok, pull, send, send_back};
use crate::grpc_limits::client::{Grpc, MessageExt as _, message, receive_request};
use crate::kit::Rig;
use crate::web::{commit, join, rig};

/// Returns the evidence of the findings of one kind that a failed wait for the consumption of a message shows.
async fn evidence(rig: &Rig, tag: &str, id: &str) -> Vec<Value> {
    let (status, problem) =
        call(rig, "await", json!({"topic": "T", "tag": tag, "state": "consumed", "timeout": "1ms"})).await;
    assert_eq!(status, 408, "{problem}");
    let findings = problem["findings"].as_array().unwrap().iter();
    findings.filter(|it| it["id"] == id).map(|it| it["evidence"].clone()).collect()
}

#[tokio::test]
async fn begin_with_the_group_that_fails_the_message() {
    let rig = rig().await;
    for (offset, group) in (0..).zip(["a", "b", "c", "z"]) {
        send(&rig, group, group).await;
        join(&rig, group, "T").await;
        let (pulled, next) = pull(&rig, group, "T", offset, Some("*")).await;
        send_back(&rig, group, pulled[0], true).await;
        commit(&rig, group, "T", 0, next).await;
    }
    ok(&rig, "await", json!({"topic": "T", "tag": "z", "state": "dead"})).await;
    let found = evidence(&rig, "z", "dead-letters").await;
    assert_eq!(found.iter().map(|it| &it["group"]).collect::<Vec<_>>(), ["z", "a", "b"]);
    for group in ["a", "b"] {
        commit(&rig, group, "T", 0, 4).await;
    }
    let (status, problem) = call(&rig, "idle", json!({"timeout": "1ms"})).await;
    assert_eq!(status, 408, "{problem}");
    let groups: Vec<_> =
        problem["findings"].as_array().unwrap().iter().map(|it| &it["evidence"]["group"]).collect();
    assert_eq!(groups, ["c", "a", "b"], "only c has pending messages");
    rig.server.stop().await;
}

#[tokio::test]
async fn name_the_topic_of_a_popped_retry() {
    let rig = Rig::with(Settings { web_port: Some(0), grpc_port: Some(0), ..Settings::for_test() }).await;
    let grpc = Grpc::connect(rig.server.endpoints().grpc.as_ref().unwrap()).await;
    grpc.send(message("T", "poison", "poison").tag("a")).await.unwrap();
    for _ in 0..4 {
        assert_eq!(grpc.receive_with(&receive_request("T", "g")).await.unwrap().len(), 1);
        ok(&rig, "clock", json!({"advance": "70s"})).await;
    }
    let found = evidence(&rig, "a", "retries-fail").await;
    assert_eq!(found.iter().map(|it| &it["topic"]).collect::<Vec<_>>(), ["T"]);
    rig.server.stop().await;
}
