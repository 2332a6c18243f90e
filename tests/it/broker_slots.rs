//! Starts of brokers that fail or take long, in a process whose other parts work on.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;

use rmq_lite::config::{Choices, Role, Settings};
use rmq_lite::server::Server;

use crate::kit::LIMIT;
use crate::web;

/// A master and a slave whose data lie in this directory.
fn settings(dir: &Path) -> Settings {
    let choices = Choices {
        namesrv_port: Some(0),
        broker_port: Some(0),
        slave_port: Some(0),
        web_port: Some(0),
        data_dir: Some(dir.to_owned()),
        slave: true,
        ..Choices::default()
    };
    Settings::resolve(Role::Everything, choices).unwrap()
}

/// When the slave cannot start, the master, which already serves, is stopped too: its ports are closed, its files are
/// written, and its store is free for the next start.
#[tokio::test]
async fn a_failed_start_leaves_nothing_behind() {
    let dir = tempfile::tempdir().unwrap();
    // The slave cannot write its abort file, which is the first thing that a broker does when it starts to serve.
    let mark = dir.path().join("slave").join("abort");
    std::fs::create_dir_all(&mark).unwrap();
    let started = tokio::time::timeout(LIMIT, Server::start(settings(dir.path()))).await.expect("an end");
    let cause = started.err().expect("the slave's failure").to_string();
    assert!(cause.contains("abort"), "{cause}");
    assert!(dir.path().join("broker/config/topics.json").exists());

    std::fs::remove_dir(&mark).unwrap();
    let server = Server::start(settings(dir.path())).await.unwrap();
    assert!(server.broker().is_some() && server.slave().is_some());
    server.stop().await;
}

/// While a broker is built again, everything else in the process works on, even with few threads.
#[tokio::test]
#[cfg_attr(windows, ignore = "needs a FIFO")]
async fn others_go_on_while_a_broker_is_built() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(settings(dir.path())).await.unwrap();
    let steer = |wish: &'static str| web::post(&server, "/api/v1/replication", wish);
    assert_eq!(steer(r#"{"stop":"master"}"#).await.0, 200);
    // Reading this file blocks until the test writes to it.
    let file = dir.path().join("broker/config/delayOffset.json");
    let _ = std::fs::remove_file(&file);
    assert!(Command::new("mkfifo").args(["-m", "600"]).arg(&file).status().unwrap().success());
    let (answered, wait) = channel::<()>();
    let in_vain = Arc::new(AtomicBool::new(false));
    let writer = std::thread::spawn({
        let in_vain = in_vain.clone();
        move || {
            in_vain.store(wait.recv_timeout(LIMIT).is_err(), Ordering::SeqCst);
            std::fs::write(file, r#"{"offsetTable":{}}"#).unwrap();
        }
    });
    let others = async {
        for _ in 0..3 {
            assert_eq!(web::get(&server, "/api/v1/replication").await.0, 200);
        }
        let _ = answered.send(());
    };
    let ((status, body), ()) = tokio::join!(steer(r#"{"start":"master"}"#), others);
    assert_eq!(status, 200, "{body}");
    assert!(!in_vain.load(Ordering::SeqCst), "nothing was answered while the broker was built");
    writer.join().unwrap();
    server.stop().await;
}

/// A server that begins with a file can have a slave.
#[tokio::test]
async fn a_seed_and_a_slave() {
    let (dir, rig) = (tempfile::tempdir().unwrap(), web::rig().await);
    rig.send("T", 0, "seeded", "").await;
    let seed = dir.path().join("seed.jsonl");
    std::fs::write(&seed, web::get(&rig.server, "/api/v1/export").await.1).unwrap();
    rig.server.stop().await;
    let server = Server::start(Settings { seed: Some(seed), ..settings(dir.path()) }).await.unwrap();
    let log_end = async |role: &str| {
        let state = web::json(&server, "/api/v1/replication").await;
        state[role]["log_ends"].as_i64().unwrap_or_else(|| panic!("the {role} has no log end: {state}"))
    };
    let seeded_end = log_end("master").await;
    assert!(seeded_end > 0, "the master has the message");
    let copied = async { while log_end("slave").await < seeded_end {} };
    tokio::time::timeout(LIMIT, copied).await.expect("the slave gets the message");
    server.stop().await;
}
