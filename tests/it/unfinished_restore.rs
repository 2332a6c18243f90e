//! A restore that has failed half-way: whatever opens the store next completes it or says so.

use serde_json::{Value, json};

use crate::cli::Home;
use crate::dledger::until;
use crate::model::process::Process;

const MESSAGES: usize = 200;
const FILE_BYTES: usize = 65_536;

/// Starts a server, and lets a restore of [`MESSAGES`] fail when it needs its second new log file.
async fn after_failed_restore(flags: &[&str]) -> Process {
    let server =
        Process::start(&[flags, &[&format!("--set=mappedFileSizeCommitLog={FILE_BYTES}")]].concat()).await;
    let line = json!({"kind": "message", "topic": "T", "queueId": 0, "text": "x".repeat(1_000)});
    server.seed(&format!("{line}\n").repeat(MESSAGES)).await;
    server.post("snapshot", json!({"name": "a"})).await;
    let log = server.store().join("commitlog");
    let files = std::fs::read_dir(&log).unwrap().count();
    let obstacle = log.join(format!("{:020}", (files + 1) * FILE_BYTES));
    std::fs::create_dir(&obstacle).unwrap();
    let (status, text) = server.try_http("POST", "restore", json!({"name": "a"}).to_string()).await;
    assert!(status == 503 && text.contains("messages were restored"), "{status}: {text}");
    std::fs::remove_dir(obstacle).unwrap();
    server
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restart_of_the_master_completes_it() {
    for flags in [&[][..], &["--slave"]] {
        let mut server = after_failed_restore(flags).await;
        for action in ["stop", "start"] {
            server.post("replication", json!({action: "master"})).await;
        }
        assert_eq!(server.get("topics/T").await["messages"], MESSAGES, "{flags:?}");
        server.running.broker = server.connect("broker").await;
        server.send("later", 0, "kept", &[]).await;
        server.kill();
        server.start_again().await;
        assert_eq!(server.bodies("later").await, ["kept"], "{flags:?}");
        assert_eq!(server.bodies("T").await.len(), MESSAGES, "{flags:?}");
    }
}

/// The restore waits for the lagging slave, and keeps the stopped master's store open meanwhile.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn start_of_the_master_waits_for_one_that_is_running() {
    let server = after_failed_restore(&["--slave"]).await;
    server.post("restore", json!({"name": "a"})).await;
    server.post("replication", json!({"lag_ms": 60_000})).await;
    server.send("T", 0, "not replicated", &[]).await;
    let restart = async {
        let journal = server.store().join("restore.journal");
        for _ in 0..10_000 {
            if journal.exists() {
                break;
            }
            server.get("clock").await;
        }
        for action in ["stop", "start"] {
            server.post("replication", json!({action: "master"})).await;
        }
    };
    tokio::join!(server.try_http("POST", "restore", json!({"name": "a"}).to_string()), restart);
    assert_eq!(server.get("topics/T").await["messages"], MESSAGES);
}

/// The restore waits for the lagging slave, and its client disconnects meanwhile.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_that_disconnects_leaves_none() {
    let server = Process::start(&["--slave"]).await;
    server.send("T", 0, "restored", &[]).await;
    server.post("snapshot", json!({"name": "a"})).await;
    server.post("replication", json!({"lag_ms": 60_000})).await;
    server.send("T", 0, "dropped", &[]).await;
    let journal = server.store().join("restore.journal");
    let state = async || {
        let (_, topic) = server.try_http("GET", "topics/T", String::new()).await;
        (journal.exists(), serde_json::from_str::<Value>(&topic).unwrap()["messages"] == 1)
    };
    // Dropping the request closes its connection.
    tokio::select! {
        (status, text) = server.try_http("POST", "restore", json!({"name": "a"}).to_string()) => assert_eq!(status, 200, "{text}"),
        () = until("the restore begins", async || (state().await != (false, false)).then_some(())) => {}
    }
    until("the restore ends", async || (state().await == (false, true)).then_some(())).await;
    server.send("T", 0, "later", &[]).await;
    assert_eq!(server.bodies("T").await, ["restored", "later"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_commands_and_raft_say_so() {
    const REASON: &str = "stopped during a reset or restore";
    let mut server = after_failed_restore(&[]).await;
    server.stop();
    let (home, folder) = (Home::new(), server.folder.path().display().to_string());
    let checked = home.says(&format!("rmq-lite store check '{folder}/data'"));
    assert!(checked.contains(REASON) && checked.ends_with(" notes above\n"), "{checked}");
    for line in [
        format!("rmq-lite store export '{folder}/data' -o '{folder}/export'"),
        format!("rmq-lite store import '{folder}/export' '{folder}/data'"),
        format!(
            "rmq-lite start --raft 3 --free-ports --until-stdin-closes --data-dir '{folder}/data' \
             --set mappedFileSizeCommitLog={FILE_BYTES} < /dev/null"
        ),
    ] {
        let refusal = home.refuses(&line);
        assert!(refusal.contains(REASON), "{line}: {refusal}");
    }
    server.start_again().await;
    assert_eq!(server.bodies("T").await.len(), MESSAGES);
}

/// An earlier release let such a store join a Raft group, and any store can be configured as a slave.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slave_or_raft_member_abandons_it() {
    let journal = std::fs::read(after_failed_restore(&[]).await.store().join("restore.journal")).unwrap();
    for (flags, store) in [(&["--slave"][..], "data/slave"), (&["--raft", "3"], "data/broker")] {
        let mut server = Process::start(flags).await;
        server.stop();
        let path = server.folder.path().join(store).join("restore.journal");
        std::fs::write(&path, &journal).unwrap();
        server.start_again().await;
        assert!(!path.exists(), "{flags:?}");
        assert!(server.log().contains("was interrupted and stays incomplete"), "{}", server.log());
    }
}
