//! Snapshot, restore, export, seed and reset are atomic and lose nothing that was acknowledged.

use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::Command as Program;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use rmq_lite::wire::code::{request as code, response};
use serde_json::{Value, json};

use crate::grpc_limits::client::{MessageExt as _, message};
use crate::kit::{LIMIT, request, send_request};
use crate::model::pop;
use crate::model::process::{self, Process, SYNC_FLUSH};

/// Returns a seed file with `count` messages in queue 0 of the topic `T`.
fn seed_of(count: usize, body: &str) -> String {
    format!("{}\n", json!({"kind": "message", "topic": "T", "queueId": 0, "text": body})).repeat(count)
}

/// Receives until nothing comes, without acknowledging; returns the bodies, sorted.
async fn received(server: &Process, topic: &str, group: &str) -> Vec<String> {
    let mut bodies = Vec::new();
    for _ in 0..10 {
        bodies.extend(pop::receive(server, topic, group, 32).await.into_iter().map(|message| message.body));
    }
    bodies.sort();
    bodies
}

/// Leaves `a` and `c` in flight for the group `g`, and `b` acknowledged.
async fn pop_three_and_ack_one(server: &Process) {
    for body in ["a", "b", "c"] {
        server.send("T", 0, body, &[]).await;
    }
    server.post("await", json!({"topic": "T", "count": 3, "timeout": "20s"})).await;
    let popped = pop::receive(server, "T", "g", 32).await;
    assert_eq!(popped.len(), 3);
    server.running.grpc.ack("T", "g", &popped[1].handle).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_under_sync_flush_keeps_half_messages_and_pops_over_a_kill() {
    let mut server = Process::start(&[SYNC_FLUSH]).await;
    pop_three_and_ack_one(&server).await;
    server.running.grpc.send(message("T", "half", "half").transactional()).await.unwrap();
    server.post("snapshot", json!({"name": "a"})).await;
    server.post("restore", json!({"name": "a"})).await;
    assert_eq!(server.get("transactions").await["total"], 1);
    server.kill();
    server.start_again().await;
    assert_eq!(server.get("transactions").await["total"], 1);
    assert_eq!(received(&server, "T", "g").await, ["a", "c"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exports_keep_pops_from_before_a_restart() {
    let mut server = Process::start(&[]).await;
    pop_three_and_ack_one(&server).await;
    server.stop();
    let offline = server.folder.path().join("offline.jsonl");
    let store = |verb: &str, dir: &std::path::Path, rest: &[&str]| {
        let mut command = Program::new(env!("CARGO_BIN_EXE_rmq-lite"));
        let output = command.args(["store", verb]).args(rest).arg(&offline).arg(dir).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    };
    store("export", &server.store(), &["--output"]);
    server.start_again().await;
    for export in [server.export().await, std::fs::read_to_string(&offline).unwrap()] {
        server.seed(&export).await;
        assert_eq!(received(&server, "T", "g").await, ["a", "c"], "{export}");
    }

    // An imported store has no check points, so the group continues at the first unacknowledged message.
    server.stop();
    std::fs::remove_dir_all(server.store()).unwrap();
    store("import", &server.store(), &[]);
    server.start_again().await;
    assert_eq!(received(&server, "T", "g").await, ["a", "b", "c"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kill_after_a_reset_does_not_bring_back_offsets() {
    let mut server = Process::start(&[]).await;
    server.seed(&seed_of(10, "old")).await;
    let (_, end) = server.unread("g", "T", 0).await;
    server.commit("g", "T", 0, end).await;
    server.post("reset", json!({"keep": ["topics"]})).await;
    for _ in 0..15 {
        server.send("T", 0, "new", &[]).await;
    }
    server.kill();
    server.start_again().await;
    assert_eq!(server.unread("g", "T", 0).await.0.len(), 15);
}

/// Without a checkpoint the start builds the queues again, from a log in which every message is cleared.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queue_offsets_continue_after_a_reset_and_a_kill() {
    let mut server = Process::start(&[]).await;
    server.join("g", "T").await;
    for _ in 0..3 {
        server.send("T", 0, "old", &[("DELAY", "16")]).await;
    }
    server.advance("31m").await;
    let (_, end) = server.unread("g", "T", 0).await;
    server.commit("g", "T", 0, end).await;
    server.post("reset", json!({})).await;
    server.kill();
    std::fs::remove_file(server.store().join("checkpoint")).unwrap();
    server.start_again().await;
    let sent = server.send("T", 0, "new", &[]).await;
    assert_eq!(sent.fields.get("queueOffset").unwrap(), "3");
    server.send("T", 0, "delayed", &[("DELAY", "16")]).await;
    server.kill();
    server.start_again().await;
    server.advance("31m").await;
    assert_eq!(server.unread("g", "T", 0).await.0.len(), 2);
    // A new group begins at the first message, as it does without the restart.
    assert_eq!(received(&server, "T", "new").await, ["delayed", "new"]);
}

/// Posts a seed or restore, and kills the server once its journal exists or it has finished. Returns the journal's path.
fn kill_during(server: &mut Process, path: &'static str, body: String) -> PathBuf {
    let (web, journal) = (server.web(), server.store().join("restore.journal"));
    let request = tokio::spawn(async move { process::http(&web, "POST", path, body).await });
    let began = Instant::now();
    while !journal.exists() && !request.is_finished() {
        assert!(began.elapsed() < LIMIT * 3, "the {path} does not begin");
        std::thread::yield_now();
    }
    server.kill();
    journal
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_start_completes_a_restore_that_was_killed() {
    const MESSAGES: usize = 10_000;
    let mut server = Process::start(&[]).await;
    server.send("before", 0, "x", &[]).await;
    let file = seed_of(MESSAGES, "x")
        + r#"{"kind": "offset", "topic": "T", "group": "g", "queueId": 0, "offset": 9990}"#;
    let journal = kill_during(&mut server, "seed", file);
    let was_interrupted = journal.exists();
    server.start_again().await;
    assert_eq!(server.get("topics/T").await["messages"], MESSAGES);
    assert_eq!(server.unread("g", "T", 0).await.0.len(), 10);
    assert!(server.bodies("before").await.is_empty() && !journal.exists());
    assert_eq!(server.log().contains("stopped during a reset or restore"), was_interrupted);
}

/// The journal of a snapshot refers to the commit log, unlike that of a seed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_start_completes_a_snapshot_restore_that_was_killed() {
    const MESSAGES: usize = 5_000;
    for flags in [&[][..], &[SYNC_FLUSH], &["--slave"]] {
        let mut server = Process::start(&[flags, &["--set=mappedFileSizeCommitLog=262144"]].concat()).await;
        server.seed(&seed_of(MESSAGES, "x")).await;
        server.running.grpc.send(message("T", "half", "half").transactional()).await.unwrap();
        let popped = pop::receive(&server, "T", "g", 1).await;
        assert_eq!(popped.len(), 1);
        server.post("snapshot", json!({"name": "a"})).await;
        server.send("later", 0, "x", &[]).await;
        let journal = kill_during(&mut server, "restore", json!({"name": "a"}).to_string());
        server.start_again().await;
        assert_eq!(server.get("topics/T").await["messages"], MESSAGES, "{flags:?}");
        assert_eq!(server.get("transactions").await["total"], 1, "{flags:?}");
        assert_eq!(server.bodies("%RETRY%g_T").await, ["x"], "{flags:?}");
        assert!(server.bodies("later").await.is_empty() && !journal.exists(), "{flags:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sends_during_a_restore_come_after_the_restored_messages() {
    const MESSAGES: usize = 5_000;
    let server = Process::start(&[]).await;
    let offset = json!({"kind": "offset", "topic": "T", "group": "g", "queueId": 0, "offset": MESSAGES});
    server.seed(&format!("{}{offset}", seed_of(MESSAGES, "old"))).await;
    server.post("snapshot", json!({"name": "a"})).await;
    let (producer, is_restored) = (server.connect("broker").await, AtomicBool::new(false));
    let send = async {
        while !is_restored.load(Ordering::Relaxed) {
            let sent = producer.call(send_request("T", 0, "").with_body("new"), LIMIT).await.unwrap();
            assert_eq!(sent.code, response::SUCCESS, "{:?}", sent.remark);
        }
    };
    let restore = async {
        server.post("restore", json!({"name": "a"})).await;
        is_restored.store(true, Ordering::Relaxed);
    };
    tokio::join!(send, restore);
    let (unread, _) = server.unread("g", "T", 0).await;
    assert!(unread.iter().all(|message| message.body == "new"));
    assert_eq!(server.get("topics/T").await["messages"], MESSAGES + unread.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn seed_takes_everything_that_an_export_has() {
    let source = Process::start(&["--set=traceTopicEnable=true"]).await;
    source.seed(&seed_of(1, "")).await;
    source.send("T", 0, &"x".repeat(3 << 20), &[]).await;
    source.send("T", 2, "level", &[("DELAY", "16")]).await;
    source.send("T", 2, "timer", &[("TIMER_DELAY_SEC", "1800")]).await;
    let half = [("TRAN_MSG", "true"), ("PGROUP", "p"), ("UNIQ_KEY", "half"), ("TIMER_DELAY_SEC", "1800")];
    source.send("T", 3, "half", &half).await;
    source.send("%DLQ%g", 0, "dead", &[]).await;
    source.send("RMQ_SYS_TRACE_TOPIC", 0, "trace", &[]).await;
    for (topic, queue_id) in [("RMQ_SYS_TRACE_TOPIC", 0), ("SCHEDULE_TOPIC_XXXX", 15)] {
        let (_, end) = source.unread("g", topic, queue_id).await;
        source.commit("g", topic, queue_id, end).await;
    }
    let mode = json!({"topic": "T", "consumerGroup": "g", "mode": "POP", "popShareQueueNum": 2});
    source.ok(request(code::SET_MESSAGE_REQUEST_MODE, &[]).with_body(mode.to_string())).await;
    let forbid = [("group", "g"), ("topic", "T"), ("readable", "false")];
    source.ok(request(code::UPDATE_AND_GET_GROUP_FORBIDDEN, &forbid)).await;

    // A seed gives a message an id if it has none, and the time of an export is not state.
    let lines = |export: &str| -> Vec<Value> {
        let mut lines: Vec<Value> =
            export.lines().skip(1).map(|line| serde_json::from_str(line).unwrap()).collect();
        for pairs in lines.iter_mut().filter_map(|line| line.get_mut("properties")?.as_array_mut()) {
            pairs.retain(|pair| pair[0] != "UNIQ_KEY");
        }
        lines
    };
    let (export, target) = (source.export().await, Process::start(&[]).await);
    let kinds = |kind: &str| lines(&export).iter().filter(|line| line["kind"] == kind).count();
    assert_eq!(["message", "offset", "requestMode", "forbidden"].map(kinds), [7, 1, 1, 1]);
    target.seed(&export).await;
    let again = target.export().await;
    assert_eq!(lines(&again).len(), lines(&export).len());
    for (ours, theirs) in lines(&again).into_iter().zip(lines(&export)) {
        assert!(ours == theirs, "{:.500}\n{:.500}", ours.to_string(), theirs.to_string());
    }
    target.post("transactions/half", json!({"topic": "T", "decision": "commit"})).await;
    assert_eq!(target.bodies("T").await.len(), 2, "the committed message is delayed");
    target.advance("31m").await;
    assert_eq!(target.bodies("T").await.len(), 5);

    // Earlier releases exported offsets in the broker's own topics.
    target
        .seed(r#"{"kind":"offset","topic":"SCHEDULE_TOPIC_XXXX","group":"g","queueId":15,"offset":1}"#)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn message_group_stays_in_order_after_a_seed() {
    let server = Process::start(&[]).await;
    server.send("T", 0, "plain", &[]).await;
    // The server now takes the topic for one without message groups.
    assert_eq!(received(&server, "T", "g").await, ["plain"]);
    server.join("reader", "T").await;
    let source = Process::start(&[]).await;
    for body in ["1", "2"] {
        source.running.grpc.send(message("T", body, body).fifo("order")).await.unwrap();
    }
    server.seed(&source.export().await).await;
    assert_eq!(pop::receive(&server, "T", "g", 1).await[0].body, "1");
    assert!(pop::receive(&server, "T", "g", 1).await.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_restore_changes_nothing() {
    let server = Process::start(&[]).await;
    server.send("T", 0, &"x".repeat(5_000), &[]).await;
    server.post("snapshot", json!({"name": "large"})).await;
    server.seed(&seed_of(1, "kept")).await;
    server.ok(request(code::UPDATE_BROKER_CONFIG, &[]).with_body("maxMessageSize=4096")).await;
    let far = json!({"kind": "clock", "aheadMs": i64::MAX}).to_string();
    for (path, body, status, reason) in
        [("restore", r#"{"name": "large"}"#.to_owned(), 503, "at most 4096"), ("seed", far, 400, "line 1")]
    {
        let refusal = server.try_http("POST", path, body).await;
        assert!(refusal.0 == status && refusal.1.contains(reason), "{refusal:?}");
        assert_eq!(server.bodies("T").await, ["kept"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_exports_are_bounded_and_block_nothing() {
    let server = Process::start(&[]).await;
    // More than the sockets' buffers take, so that no export ends before it is read.
    let body = "x".repeat(1 << 20);
    for _ in 0..24 {
        server.send("T", 0, &body, &[]).await;
    }
    let web = server.web();
    let exports = (0..17).map(|_| process::http(&web, "GET", "export", String::new()));
    let mut exports: Vec<_> =
        futures_util::future::join_all(exports).await.into_iter().map(Result::unwrap).collect();
    exports.sort_by_key(http::Response::status);
    let refusal = exports.pop().unwrap();
    assert_eq!(refusal.status(), 503);
    assert!(process::text(refusal).await.contains("the limit is 16"));
    assert!(exports.iter().all(|export| export.status() == 200));
    drop(exports);

    let export = loop_until_accepted(&web).await;
    server.post("reset", json!({})).await;
    let export = process::text(export).await;
    assert_eq!(export.lines().filter(|line| line.len() > body.len()).count(), 24);
    assert!(export.lines().last().unwrap().starts_with(r#"{"kind":"end","messages":24"#));
}

/// Starts an export as soon as the server has noticed that the earlier clients are gone.
async fn loop_until_accepted(web: &str) -> http::Response<axum::body::Body> {
    let accepted = async {
        loop {
            let response = process::http(web, "GET", "export", String::new()).await.unwrap();
            if response.status() == 200 {
                return response;
            }
        }
    };
    tokio::time::timeout(LIMIT, accepted).await.expect("ended exports free their permits")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reset_returns_to_the_seed_of_the_start() {
    let mut seed = String::new();
    for line in [json!({"topic": "T", "body": "now"}), json!({"topic": "T", "body": "later", "delay": "30m"})]
    {
        writeln!(seed, "{line}").unwrap();
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, seed).unwrap();
    let server = Process::start(&["--seed", file.path().to_str().unwrap()]).await;
    // The server has read it once and for all.
    drop(file);
    for keep in [json!([]), json!(["clock"]), json!(["topics", "groups"])] {
        server.send("T", 3, "of a test", &[]).await;
        server.advance("2h").await;
        server.post("reset", json!({"keep": keep})).await;
        let skew_ms = server.get("clock").await["skew_ms"].as_i64().unwrap();
        assert_eq!(skew_ms > 3_600_000, keep == json!(["clock"]));
        server.advance("29m").await;
        assert_eq!(server.bodies("T").await, ["now"], "{keep}");
        server.advance("2m").await;
        assert_eq!(server.bodies("T").await, ["now", "later"], "{keep}");
    }
    server.post("reset", json!({"seed": false})).await;
    server.advance("1h").await;
    assert!(server.bodies("T").await.is_empty());
    server.post("reset", json!({})).await;
    assert_eq!(server.bodies("T").await, ["now"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slave_that_was_stopped_during_a_restore_gets_only_the_restored_messages() {
    let server = Process::start(&["--slave"]).await;
    server.join("g", "T").await;
    server.send("T", 0, "restored", &[]).await;
    server.post("snapshot", json!({"name": "a"})).await;
    server.post("replication", json!({"stop": "slave"})).await;
    server.send("T", 0, "discarded", &[]).await;
    server.post("restore", json!({"name": "a"})).await;
    server.send("T", 0, "last", &[]).await;
    server.post("replication", json!({"start": "slave"})).await;
    let slave = server.connect("slave").await;
    let copied = async {
        loop {
            let (messages, _) = process::pull(&slave, "TOOLS_CONSUMER", "T", 0, 0).await;
            if messages.last().is_some_and(|message| message.body == "last") {
                return messages.into_iter().map(|message| message.body).collect::<Vec<_>>();
            }
        }
    };
    assert_eq!(tokio::time::timeout(LIMIT, copied).await.unwrap(), ["restored", "last"]);
}
