//! Finds messages over the remoting protocol alone, as `rmq-lite console` does with any cluster.

use rmq_lite::wire::code::request as code;
use serde_json::{Value, json};

use crate::cli::Home;
use crate::dlq::make_letters;
use crate::figures::{console, http};
use crate::kit::{Rig, request};
use crate::terminal::shell;
use crate::verdicts::{post_ok, rig_in};
use crate::web;

async fn get(console: &str, path: &str) -> Value {
    let (status, response) = http(console, "GET", path, &Value::Null).await;
    assert_eq!(status, 200, "{path}: {response}");
    response
}

/// Sends a message with the key `k`, and returns its ID.
async fn send(rig: &Rig, flags: &str) -> String {
    let output = shell(&rig.server, &format!("rmq-lite send T m --key k --json {flags}")).await;
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["id"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn delayed_and_half_messages_are_found_once() {
    let rig = web::rig().await;
    let mut expected = Vec::new();
    for (flags, step, state) in [
        ("--transaction commit", "stored", "stored"),
        ("--delay 1h", "delayed", "unknown"),
        ("--transaction pending", "half", "unknown"),
        ("--transaction rollback", "half", "unknown"),
    ] {
        expected.push(json!([send(&rig, flags).await, step, state]));
        post_ok(&rig, "await", json!({"topic": "T", "timeout": "20s"})).await;
    }
    assert!(shell(&rig.server, "rmq-lite group create g").await.status.success());
    web::commit(&rig, "g", "T", 0, 0).await;
    let (_process, console) = console(&rig).await;
    for message in &expected {
        let found = get(&console, &format!("messages/{}", message[0].as_str().unwrap())).await;
        assert_eq!(json!([found["id"], found["timeline"][1]["what"], found["state"]]), *message);
    }
    let by_key = get(&console, "timeline?topic=T&key=k").await;
    let found =
        by_key.as_array().unwrap().iter().map(|it| json!([it["id"], it["steps"][1]["what"], it["state"]]));
    assert_eq!(found.collect::<Vec<_>>(), expected);
    rig.server.stop().await;
}

#[tokio::test]
async fn dead_letters_are_dead_until_resent() {
    let rig = web::rig().await;
    make_letters(&rig, "T", "g", &["one", "two"]).await;
    web::commit(&rig, "g", "T", 0, 2).await;
    let (_process, console) = console(&rig).await;
    let list = async || get(&console, "topics/%25DLQ%25g/messages?newest=true").await["messages"].take();
    let second = list().await[1]["offset_id"].take();
    post_ok(&rig, "dead-letters/g/resend", json!({"offset_ids": [second]})).await;
    post_ok(&rig, "await", json!({"topic": "T", "count": 3, "timeout": "20s"})).await;
    let letters = list().await;
    for (letter, state) in [(&letters[0], "dead"), (&letters[1], "unknown")] {
        assert_eq!(letter["groups"], json!([{"group": "g", "state": state}]));
        let found = get(&console, &format!("messages/{}", letter["id"].as_str().unwrap())).await;
        assert_eq!(found["state"], state);
        let timelines = get(&console, &format!("timeline?key={}", letter["id"].as_str().unwrap())).await;
        assert_eq!(timelines[0]["state"], state);
    }
    rig.server.stop().await;
}

#[tokio::test]
async fn a_failed_query_is_not_an_empty_result() {
    let rig = web::rig().await;
    make_letters(&rig, "T", "g", &["one"]).await;
    let (_process, console) = console(&rig).await;
    let offset_id = get(&console, "messages/IDone").await["offset_id"].as_str().unwrap().to_owned();
    for (request, command) in [
        ("VIEW_MESSAGE_BY_ID", format!("message show {offset_id}")),
        ("QUERY_MESSAGE", "message show IDone".to_owned()),
        ("QUERY_MESSAGE", "message list T --key k".to_owned()),
        ("GET_CONSUMER_CONNECTION_LIST", "group show g".to_owned()),
    ] {
        let fault = json!({"name": "busy", "at": {"request": request}, "then": {"code": "SYSTEM_BUSY"}});
        post_ok(&rig, "faults", fault).await;
        let output = shell(&rig.server, &format!("rmq-lite {command}")).await;
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && error.contains("busy"), "{command}: {error}");
    }
    rig.server.stop().await;
}

#[tokio::test]
async fn a_group_whose_consumers_are_unknown_is_not_taken_for_offline() {
    let rig = web::rig().await;
    make_letters(&rig, "T", "g", &["one"]).await;
    let (_process, console) = console(&rig).await;
    let at = json!({"request": "GET_CONSUMER_CONNECTION_LIST"});
    for (then, code) in [
        (json!({"delay": "30s"}), "consumers-not-reported"),
        (json!({"code": "SYSTEM_BUSY"}), "consumers-unreadable"),
    ] {
        let elsewhere = json!({"name": "f", "at": {"request": "QUERY_MESSAGE"}, "then": then});
        post_ok(&rig, "faults", elsewhere).await;
        assert_eq!(get(&console, "groups/g").await["health"], "dead_letters");
        post_ok(&rig, "faults", json!({"name": "f", "at": at, "then": then})).await;
        // The console has seen the group offline, but a consumer may have started since.
        let (status, problem) = http(&console, "DELETE", "groups/g", &Value::Null).await;
        assert_eq!((status, &problem["code"]), (503, &json!(code)));
        assert_eq!(get(&console, "groups?name=g").await[0]["health"], "unknown");
    }
    let (status, created) = http(&console, "PUT", "groups/new", &json!({})).await;
    assert_eq!((status, &created["health"]), (200, &json!("unknown")));

    let output = shell(&rig.server, "rmq-lite group list --json").await;
    let warning = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success() && warning.contains("may wrongly appear offline"), "{warning}");
    assert!(String::from_utf8(output.stdout).unwrap().contains("\"unknown\""));
    rig.server.stop().await;
}

#[tokio::test]
async fn apaches_exception_for_an_offset_inside_a_record_means_not_found() {
    let rig = web::rig().await;
    let sent = rig.send("T", 0, "m", "").await;
    let then = json!({"code": "SYSTEM_ERROR", "remark": "java.lang.IllegalArgumentException: newLimit < 0"});
    post_ok(&rig, "faults", json!({"name": "f", "at": {"request": "VIEW_MESSAGE_BY_ID"}, "then": then}))
        .await;
    let (_process, console) = console(&rig).await;
    let path = format!("messages/{}{:016X}", &sent.fields.get("msgId").unwrap()[..16], 4);
    assert_eq!(http(&console, "GET", &path, &Value::Null).await.0, 404);
    rig.server.stop().await;
}

#[tokio::test]
async fn a_discarded_transaction_replaces_its_half_message() {
    let rig = web::rig().await;
    let id = send(&rig, "--transaction pending").await;
    // Without a producer to check it, it is discarded after `fileReservedTime`.
    post_ok(&rig, "clock", json!({"advance": "100h"})).await;
    let (_process, console) = console(&rig).await;
    assert_eq!(get(&console, &format!("messages/{id}")).await["timeline"][1]["what"], "given up");
    assert_eq!(get(&console, "timeline?key=k").await[0]["steps"][1]["what"], "given up");
    rig.server.stop().await;
}

#[test]
fn a_denied_system_topic_hides_only_its_own_messages() {
    let home = Home::new();
    let acl = "users:
      - name: u
        password: u-secret
        policies:
          - {resources: ['*'], actions: [All]}
          - {resources: ['Topic:TRANS_CHECK_MAX_TIME_TOPIC'], actions: [All], decision: Deny}";
    std::fs::write(home.path("acl.yml"), acl).unwrap();
    let _server = home.start(&["--user", "root:root-secret", "--acl", "acl.yml"]);
    home.says("rmq-lite send T tomorrow --key k --delay 1h");
    assert!(home.says("rmq-lite message show k --user u:u-secret").contains("tomorrow"));
}

/// Apache gives all messages of a batch one ID.
#[tokio::test]
async fn a_key_selects_one_of_the_messages_with_an_id() {
    let rig = web::rig().await;
    for key in ["first", "second"] {
        assert_eq!(rig.send("T", 0, key, &format!("UNIQ_KEY\u{1}ID\u{2}KEYS\u{1}{key}\u{2}")).await.code, 0);
    }
    for key in ["first", "second"] {
        let shown = shell(&rig.server, &format!("rmq-lite message show {key} --json")).await.stdout;
        assert_eq!(serde_json::from_slice::<Value>(&shown).unwrap()["body"], key);
    }
    rig.server.stop().await;
}

#[tokio::test]
async fn offsets_say_nothing_about_a_broadcasting_group() {
    let directory = tempfile::tempdir().unwrap();
    let config = directory.path().join("broker/config");
    std::fs::create_dir_all(&config).unwrap();
    // As Apache saves it for such a group.
    std::fs::write(config.join("consumerOffset.json"), r#"{"offsetTable":{"T@all@broadcast":{0:0}}}"#)
        .unwrap();
    let rig = rig_in(directory.path()).await;
    let id = send(&rig, "").await;
    let consumer = json!({"groupName": "all", "messageModel": "BROADCASTING", "subscriptionDataSet": [{"topic": "T", "subString": "*"}]});
    let heartbeat = json!({"clientID": "c", "consumerDataSet": [consumer]}).to_string();
    assert_eq!(rig.ask(request(code::HEART_BEAT, &[]).with_body(heartbeat)).await.code, 0);
    let offsets = rig.ask(request(code::GET_ALL_CONSUMER_OFFSET, &[])).await.body;
    assert!(String::from_utf8_lossy(&offsets).contains("@broadcast"));
    let (_process, console) = console(&rig).await;
    assert_eq!(
        get(&console, &format!("messages/{id}")).await["groups"],
        json!([{"group": "all", "state": "unknown"}])
    );
    rig.server.stop().await;
}

#[tokio::test]
async fn offsets_of_the_parent_topic_say_nothing_about_a_lite_group() {
    let rig = web::rig().await;
    let create = "rmq-lite topic create T --type lite && rmq-lite group create g --bind-topic T";
    assert!(shell(&rig.server, create).await.status.success());
    let id = send(&rig, "--lite-topic a").await;
    let (_process, console) = console(&rig).await;
    assert_eq!(
        get(&console, &format!("messages/{id}")).await["groups"],
        json!([{"group": "g", "state": "unknown"}])
    );
    rig.server.stop().await;
}

#[test]
fn apaches_own_topics_are_not_the_users() {
    let home = Home::new();
    let server = home.start(&[]);
    for topic in ["orders", "RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC", "DefaultHeartBeatSyncerTopic"] {
        home.says(&format!("rmq-lite topic create {topic}"));
    }
    home.says("rmq-lite group create billing && rmq-lite group create CID_DefaultHeartBeatSyncerTopic");
    for (command, wanted) in [("topic list", "orders"), ("group list", "billing"), ("export", "billing")] {
        let text = home.says(&format!("rmq-lite {command} -n {}", server.text("namesrv")));
        assert!(text.contains(wanted) && !text.contains("ROCKSDB") && !text.contains("Syncer"), "{text}");
    }
}

#[test]
fn a_waiting_message_is_not_said_to_lack_subscribers() {
    let home = Home::new();
    let _server = home.start(&[]);
    for (key, flags, reason) in [
        ("later", "--delay 1h", "has not been delivered to its topic"),
        ("open", "--transaction pending", "until its transaction is committed"),
        ("undone", "--transaction rollback", "was rolled back"),
        ("plain", "", "no consumer group subscribes"),
    ] {
        home.says(&format!("rmq-lite send T m --key {key} {flags}"));
        let text = home.says(&format!("rmq-lite message show {key}"));
        assert!(text.contains(reason), "{text}");
    }
}

#[test]
fn a_discarded_transaction_is_not_said_to_await_its_commit() {
    let home = Home::new();
    let _server = home.start(&["--set", "fileReservedTime=1"]);
    home.says("rmq-lite send T m --key lost --transaction pending && rmq-lite clock advance 2h");
    let text = home.says("rmq-lite message show lost");
    assert!(text.contains("the transaction was discarded"), "{text}");
}
