//! Temporary servers with more queues than get files: in combination with restarts of a broker, SYNC_FLUSH, a slave and
//! snapshots.

use std::path::Path;

use rmq_lite::config::{Choices, Role, Settings};
use rmq_lite::remoting::client::Client;
use rmq_lite::wire::code::response;
use rmq_lite::wire::message::MessageRecord;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::kit::{LIMIT, Rig, log_files, pull_request};
use crate::web;

const TOPICS: usize = 60;

async fn start(slave: bool, set: &[(&str, &str)]) -> Rig {
    let choices = Choices {
        slave,
        slave_port: Some(0),
        web_port: Some(0),
        set: set.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
        ..Settings::ephemeral().choices
    };
    Rig::with(Settings::resolve(Role::Everything, choices).unwrap()).await
}

async fn send_to_all(rig: &Rig, body: &str) {
    for topic in 0..TOPICS {
        let sent = rig.send(&format!("T{topic}"), 1, body, "").await;
        assert_eq!(sent.code, response::SUCCESS, "{:?}", sent.remark);
    }
}

async fn assert_all_have(client: &Client, wanted: &[&str]) {
    for topic in 0..TOPICS {
        let pulled = client.call(pull_request(&format!("T{topic}"), 1, 0, "*", 5_000), LIMIT).await.unwrap();
        let records = MessageRecord::decode_all(&pulled.body).map(|record| record.unwrap());
        let bodies: Vec<_> = records.map(|record| str::from_utf8(record.body).unwrap()).collect();
        assert_eq!(bodies, wanted, "T{topic}: {:?}", pulled.remark);
    }
}

async fn post(rig: &Rig, path: &str, body: &'static str) {
    let (status, response) = web::post(&rig.server, path, body).await;
    assert!(status < 300, "{path}: {status} {response}");
}

fn topics_with_files(store: &Path) -> usize {
    std::fs::read_dir(store.join("consumequeue")).unwrap().count()
}

#[tokio::test]
async fn a_restarted_master_has_its_topics_messages_and_offsets() {
    let keys = [("flushDiskType", "SYNC_FLUSH"), ("brokerRole", "SYNC_MASTER")];
    let rig = start(true, &keys).await;
    let directory = rig.server.endpoints().data_dir.clone();
    send_to_all(&rig, "one").await;
    web::join(&rig, "g", "T59").await;
    web::commit(&rig, "g", "T59", 1, 1).await;
    assert!(topics_with_files(&directory.join("broker")) < TOPICS);
    for step in
        [r#"{"stop":"slave"}"#, r#"{"stop":"master"}"#, r#"{"start":"master"}"#, r#"{"start":"slave"}"#]
    {
        post(&rig, "/api/v1/replication", step).await;
    }
    assert_all_have(&rig.client().await, &["one"]).await;
    let topic = web::json(&rig.server, "/api/v1/topics/T59").await;
    assert_eq!((&topic["write_queues"], &topic["groups"][0]["lag"]), (&4.into(), &0.into()), "{topic}");
    let slave = rig.server.slave().unwrap();
    assert!((0..TOPICS).all(|topic| slave.queue_bounds(&format!("T{topic}"), 1) == (0, 1)));
    rig.server.stop().await;
    assert!(!directory.exists());
}

#[tokio::test]
async fn a_snapshot_of_queues_in_memory_is_restored() {
    let rig = start(false, &[]).await;
    send_to_all(&rig, "kept").await;
    let broker = rig.server.broker().unwrap();
    let snapshot = broker.take_snapshot();
    send_to_all(&rig, "dropped").await;
    broker.restore(&snapshot).unwrap().delete();
    send_to_all(&rig, "later").await;
    assert_all_have(&rig.broker, &["kept", "later"]).await;
}

/// Sends enough for a reset to free the log.
async fn send_ballast(rig: &Rig) {
    for _ in 0..6 {
        assert_eq!(rig.send("ballast", 0, &"x".repeat(3 << 20), "").await.code, response::SUCCESS);
    }
}

async fn log_bytes(rig: &Rig) -> i64 {
    web::json(&rig.server, "/api/v1/overview").await["broker"]["store"]["log_bytes"].as_i64().unwrap()
}

#[tokio::test]
async fn restores_do_not_make_the_log_grow() {
    for flush in ["ASYNC_FLUSH", "SYNC_FLUSH"] {
        let rig = start(false, &[("flushDiskType", flush)]).await;
        send_to_all(&rig, "kept").await;
        send_ballast(&rig).await;
        let first = log_bytes(&rig).await;
        post(&rig, "/api/v1/snapshot", r#"{"name":"fixture"}"#).await;
        for _ in 0..3 {
            send_to_all(&rig, "dropped").await;
            post(&rig, "/api/v1/restore", r#"{"name":"fixture"}"#).await;
            assert_all_have(&rig.broker, &["kept"]).await;
            assert_eq!(log_bytes(&rig).await, first);
        }
        assert_eq!(log_files(&rig.server.endpoints().data_dir.join("broker/commitlog")).unwrap().len(), 1);
        post(&rig, "/api/v1/reset", "{}").await;
        for step in [r#"{"stop":"master"}"#, r#"{"start":"master"}"#] {
            post(&rig, "/api/v1/replication", step).await;
        }
        assert_eq!(log_bytes(&rig).await, 0);
        post(&rig, "/api/v1/restore", r#"{"name":"fixture"}"#).await;
        assert_all_have(&rig.client().await, &["kept"]).await;
    }
}

#[tokio::test]
async fn a_reset_keeps_the_log_for_a_stopped_slave() {
    let rig = start(true, &[]).await;
    send_ballast(&rig).await;
    for step in [r#"{"stop":"slave"}"#, r#"{"stop":"master"}"#, r#"{"start":"master"}"#] {
        post(&rig, "/api/v1/replication", step).await;
    }
    let before = log_bytes(&rig).await;
    post(&rig, "/api/v1/reset", "{}").await;
    assert_eq!(log_bytes(&rig).await, before);
}

#[tokio::test]
async fn a_reset_keeps_the_log_for_a_slave_in_another_process() {
    let rig = start(false, &[]).await;
    let mut slave = TcpStream::connect(rig.server.endpoints().broker_ha.as_ref().unwrap()).await.unwrap();
    slave.write_i64(0).await.unwrap();
    assert_eq!(slave.read_i64().await.unwrap(), 0, "the master's first heartbeat");
    drop(slave);
    send_ballast(&rig).await;
    let before = log_bytes(&rig).await;
    post(&rig, "/api/v1/reset", "{}").await;
    assert_eq!(log_bytes(&rig).await, before);
}

/// Only the temporary directory is thrown away, and so only it may skip anything.
#[tokio::test]
async fn a_store_elsewhere_stays_persistent() {
    let elsewhere = tempfile::tempdir().unwrap();
    let rig = start(false, &[("storePathRootDir", elsewhere.path().to_str().unwrap())]).await;
    send_to_all(&rig, "one").await;
    assert_eq!(topics_with_files(elsewhere.path()), TOPICS);
    let topics = std::fs::read_to_string(elsewhere.path().join("config/topics.json")).unwrap();
    assert!(topics.contains("T59"));
}

/// A copy of a running server's files is what a kill leaves; this one has no configuration yet.
#[tokio::test]
async fn store_tools_read_queues_that_were_in_memory() {
    fn copy(from: &Path, to: &Path) {
        std::fs::create_dir_all(to).unwrap();
        for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
            let (from, to) = (entry.path(), to.join(entry.file_name()));
            if from.is_dir() && !from.ends_with("config") {
                copy(&from, &to);
            } else if from.is_file() && !from.ends_with("lock") {
                std::fs::copy(from, to).unwrap();
            }
        }
    }
    let keys = [
        ("mappedFileSizeCommitLog", "65536"),
        ("mappedFileSizeConsumeQueue", "2000"),
        ("messageIndexEnable", "false"),
    ];
    let (rig, killed) = (start(false, &keys).await, tempfile::tempdir().unwrap());
    send_to_all(&rig, "left-behind").await;
    copy(&rig.server.endpoints().data_dir.join("broker"), &killed.path().join("store"));
    let run = |arguments: &[&str]| {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_rmq-lite"));
        let output = command.current_dir(killed.path()).arg("store").args(arguments).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    assert!(run(&["check", "store"]).contains("the next start will rebuild it"));
    run(&["export", "store", "-o", "all.jsonl"]);
    let exported = std::fs::read_to_string(killed.path().join("all.jsonl")).unwrap();
    assert_eq!(exported.matches("left-behind").count(), TOPICS);
}

#[test]
fn a_killed_server_reports_no_power_cut() {
    let home = crate::cli::Home::new();
    let mut killed = home.start(&["--ephemeral"]);
    home.says("rmq-lite send T x");
    killed.child.kill().unwrap();
    killed.child.wait().unwrap();
    let (_, _, log) = home.start(&["--data-dir", killed.text("data_dir")]).terminate();
    std::fs::remove_dir_all(killed.text("data_dir")).unwrap();
    assert!(log.contains(" last_exit=Unclean "), "{log}");
}
