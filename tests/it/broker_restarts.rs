//! A test's view of a broker that restarts inside the server, on request or as part of a reset.

use std::fs::File;
use std::io::Write as _;

use rmq_lite::wire::code::response;
use serde_json::json;

use crate::cli::Home;
use crate::figures::http;
use crate::kit::{LIMIT, Rig, log_files, send_request};
use crate::verdicts::{get, post, post_ok, rig_in};
use crate::{ha, web};

async fn steer_master(rig: &Rig, action: &str) {
    post_ok(rig, "replication", json!({action: "master"})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_send_finds_the_slave_connected() {
    let rig = ha::pair(&[("brokerRole", "SYNC_MASTER")]).await;
    let send = async |after: &str| {
        let sent = rig.client().await.call(send_request("T", 0, "").with_body("m"), LIMIT).await.unwrap();
        assert_eq!(sent.code, response::SUCCESS, "after {after}");
    };
    post_ok(&rig, "snapshot", json!({"name": "a"})).await;
    for _ in 0..10 {
        for (path, body) in [("reset", json!({})), ("restore", json!({"name": "a"}))] {
            post_ok(&rig, path, body).await;
            send(path).await;
        }
    }
    for broker in ["slave", "master"] {
        post_ok(&rig, "replication", json!({"stop": broker})).await;
        post_ok(&rig, "replication", json!({"start": broker})).await;
        send(broker).await;
    }
    rig.server.stop().await;
}

#[tokio::test]
async fn a_reset_reports_no_damage_on_the_slave() {
    let home = Home::new();
    let server = home.start(&["--slave", "--slave-port", "0", "--set", "brokerRole=SYNC_MASTER"]);
    home.says("rmq-lite send T m");
    // A slave that misses the reset rebuilds its queues.
    home.says("rmq-lite replication stop slave");
    let address = server.text("web").strip_prefix("http://").unwrap();
    assert_eq!(http(address, "POST", "reset", &json!({})).await.0, 200);
    home.says("rmq-lite replication start slave");
    let (_, _, log) = server.terminate();
    assert!(!log.contains("are missing"), "{log}");
}

#[tokio::test]
async fn snapshots_outlive_the_master() {
    let directory = tempfile::tempdir().unwrap();
    for rig in [web::rig().await, rig_in(directory.path()).await] {
        rig.send("T", 0, "kept", "").await;
        post_ok(&rig, "snapshot", json!({"name": "a"})).await;
        rig.send("T", 0, "dropped", "").await;
        for _ in 0..2 {
            steer_master(&rig, "stop").await;
            steer_master(&rig, "start").await;
            post_ok(&rig, "restore", json!({"name": "a"})).await;
            let found = get(&rig, "messages?topic=T").await;
            let bodies: Vec<_> = found["messages"].as_array().unwrap().iter().map(|it| &it["body"]).collect();
            assert_eq!(bodies, ["kept"]);
        }
        rig.server.stop().await;
    }
}

#[tokio::test]
async fn snapshots_of_a_damaged_log_are_dropped() {
    let rig = web::rig().await;
    rig.send("T", 0, "lost", "").await;
    post_ok(&rig, "snapshot", json!({"name": "a"})).await;
    steer_master(&rig, "stop").await;
    let files = log_files(&rig.server.endpoints().data_dir.join("broker/commitlog")).unwrap();
    File::options().write(true).open(&files[0]).unwrap().write_all(&[0; 8]).unwrap();
    steer_master(&rig, "start").await;
    assert_eq!(post(&rig, "restore", json!({"name": "a"})).await.1["code"], "snapshot-not-found");
    rig.server.stop().await;
}

#[tokio::test]
async fn an_interrupted_wait_is_no_timeout() {
    let rig = web::rig().await;
    rig.send("T", 0, "later", "DELAY\u{1}18\u{2}").await;
    for (path, body) in [
        ("await", json!({"topic": "T", "timeout": "1m"})),
        ("idle", json!({"delayed": "wait", "timeout": "1m"})),
    ] {
        // A request that the stop overtakes finds no broker, and is tried again.
        for attempt in 1.. {
            let stop = async {
                get(&rig, "overview").await;
                steer_master(&rig, "stop").await;
            };
            let ((status, problem), ()) = tokio::join!(post(&rig, path, body.clone()), stop);
            steer_master(&rig, "start").await;
            if status == 503 && problem["code"] == "expectation-interrupted" {
                break;
            }
            assert!(status != 408 && attempt < 20, "{path}: {problem}");
        }
    }
    rig.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reset_keeps_the_offsets_of_a_consumer_that_has_not_reconnected() {
    let rig = Rig::with(crate::verdicts::settings()).await;
    for topic in ["read", "unread"] {
        assert_eq!(rig.send(topic, 0, "old", "").await.code, response::SUCCESS);
    }
    web::join(&rig, "g", "read").await;
    steer_master(&rig, "stop").await;
    steer_master(&rig, "start").await;
    post_ok(&rig, "reset", json!({})).await;
    for (topic, offset) in [("read", "1"), ("unread", "0")] {
        let sent = rig.client().await.call(send_request(topic, 0, "").with_body("new"), LIMIT).await.unwrap();
        assert_eq!(sent.fields.get("queueOffset"), Some(offset), "{topic}");
    }
    rig.server.stop().await;
}
