//! `rmq-lite dlq` against a running server: letters are listed, shown, sent again without a consumer, and purged.

use std::io::BufRead as _;

use rmq_lite::config::Settings;
use rmq_lite::wire::body::register::RegisterBrokerBody;
use rmq_lite::wire::body::topic::TopicConfig;
use rmq_lite::wire::code::request as code;
use rmq_lite::wire::message::MessageRecord;
use serde_json::Value;

use crate::kit::{LIMIT, Rig, pull_request, request};
use crate::web;

/// Runs the program and returns whether it succeeded and what it printed.
async fn run(rig: &Rig, words: &[&str]) -> (bool, String) {
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_rmq-lite"));
    command.arg("dlq").args(words).args(["-n", rig.server.namesrv()]);
    // The server runs on this thread; it must not wait for the program.
    let output = tokio::task::spawn_blocking(move || command.output()).await.unwrap().unwrap();
    let text = if output.status.success() { output.stdout } else { output.stderr };
    (output.status.success(), String::from_utf8(text).unwrap())
}

async fn json(rig: &Rig, words: &[&str]) -> Value {
    let (well, text) = run(rig, words).await;
    assert!(well, "{text}");
    serde_json::from_str(&text).unwrap()
}

/// Sends messages and turns them into dead letters of a group at once.
pub async fn make_letters(rig: &Rig, topic: &str, group: &str, bodies: &[&str]) {
    for body in bodies {
        let properties =
            format!("TAGS\u{1}a\u{2}KEYS\u{1}k\u{2}UNIQ_KEY\u{1}ID{body}\u{2}colour\u{1}blue\u{2}");
        let sent = rig.send(topic, 0, body, &properties).await;
        assert_eq!(sent.code, 0, "{:?}", sent.remark);
        let offset = i64::from_str_radix(&sent.fields.get("msgId").unwrap()[16..], 16).unwrap().to_string();
        let back = [("offset", offset.as_str()), ("group", group), ("delayLevel", "-1")];
        let answer = rig.ask(request(code::CONSUMER_SEND_MSG_BACK, &back)).await;
        assert_eq!(answer.code, 0, "{:?}", answer.remark);
    }
}

async fn bodies(rig: &Rig, topic: &str) -> Vec<String> {
    let mut all = Vec::new();
    for queue_id in 0..4 {
        let pulled = rig.ask(pull_request(topic, queue_id, 0, "*", 0)).await;
        let records = MessageRecord::decode_all(&pulled.body);
        all.extend(records.map(|record| String::from_utf8(record.unwrap().body.to_vec()).unwrap()));
    }
    all.sort();
    all
}

/// Letters are open, are sent again once with their id and properties, and are then shown only with --all.
#[tokio::test]
async fn sent_again() {
    let rig = Rig::start().await;
    assert_eq!(json(&rig, &["list", "--json"]).await, serde_json::json!([]));
    make_letters(&rig, "Orders", "g", &["one", "two", "three"]).await;
    let listed = json(&rig, &["list", "--json"]).await;
    let wanted = serde_json::json!([{"group": "g", "topic": "%DLQ%g", "messages": 3, "open": 3}]);
    assert_eq!(listed, wanted);
    let shown = json(&rig, &["show", "g", "--json"]).await;
    assert_eq!(shown.as_array().unwrap().len(), 3);
    assert_eq!(json(&rig, &["show", "g", "--max", "1", "--json"]).await.as_array().unwrap().len(), 1);
    assert_eq!(json(&rig, &["show", "g", "--max", "0", "--json"]).await, serde_json::json!([]));
    assert_eq!(run(&rig, &["export", "g", "--max", "0"]).await, (true, String::new()));
    for (name, value) in [("body", "one"), ("msg_id", "IDone"), ("origin_topic", "Orders")] {
        assert_eq!(shown[0][name], value, "{shown}");
    }
    assert_eq!(
        (&shown[0]["reconsume_times"], &shown[0]["properties"]["colour"]),
        (&1.into(), &"blue".into())
    );

    let sent = json(&rig, &["resend", "g", "--max", "2", "--json"]).await;
    assert_eq!(sent["resent"], 2);
    assert_eq!(json(&rig, &["list", "--json"]).await[0]["open"], 1);
    let (_, text) = run(&rig, &["resend", "g"]).await;
    assert_eq!(text, "resent 1 dead letter\n");
    assert_eq!(json(&rig, &["resend", "g", "--json"]).await["resent"], 0);
    assert_eq!(bodies(&rig, "Orders").await, ["one", "one", "three", "three", "two", "two"]);
    let pulled = rig.ask(pull_request("Orders", 0, 0, "*", 0)).await;
    let records: Vec<_> = MessageRecord::decode_all(&pulled.body).map(Result::unwrap).collect();
    for record in records {
        assert_eq!((record.reconsume_times, record.property("TAGS")), (0, Some("a")));
        assert!(record.property("UNIQ_KEY").unwrap().starts_with("ID"));
        assert_eq!((record.property("RETRY_TOPIC"), record.property("DELAY")), (None, None));
    }

    let (_, text) = run(&rig, &["show", "g"]).await;
    assert_eq!(text, "no open dead letters; add --all to include resent and purged ones\n");
    assert_eq!(json(&rig, &["show", "g", "--all", "--json"]).await.as_array().unwrap().len(), 3);
    assert_eq!(json(&rig, &["resend", "g", "--offset", "1", "--to", "ByHand", "--json"]).await["resent"], 1);
    assert_eq!(bodies(&rig, "ByHand").await, ["two"]);
    rig.server.stop().await;
}

#[tokio::test]
async fn a_dead_letter_resent_in_order_by_its_offset_is_not_counted_as_open() {
    let rig = Rig::start().await;
    make_letters(&rig, "Orders", "g", &["one", "two", "three"]).await;
    assert_eq!(json(&rig, &["resend", "g", "--offset", "0", "--json"]).await["resent"], 1);
    assert_eq!(json(&rig, &["list", "--json"]).await[0]["open"], 2);
    rig.server.stop().await;
}

#[tokio::test]
async fn a_dead_letter_resent_out_of_order_is_not_resent_with_the_rest() {
    let rig = Rig::start().await;
    make_letters(&rig, "Orders", "g", &["one", "two", "three"]).await;
    assert_eq!(json(&rig, &["resend", "g", "--offset", "1", "--json"]).await["resent"], 1);
    let open = json(&rig, &["show", "g", "--json"]).await;
    let offsets: Vec<_> = open.as_array().unwrap().iter().map(|letter| &letter["queue_offset"]).collect();
    assert_eq!(offsets, [0, 2]);
    assert_eq!(json(&rig, &["resend", "g", "--json"]).await["resent"], 2);
    assert_eq!(bodies(&rig, "Orders").await, ["one", "one", "three", "three", "two", "two"]);
    assert_eq!(json(&rig, &["list", "--json"]).await[0]["open"], 0);
    rig.server.stop().await;
}

/// A group whose letters cannot be counted is listed with the reason, and the others as always.
#[tokio::test]
async fn letters_of_brokers_that_are_away() {
    let rig = Rig::start().await;
    make_letters(&rig, "Orders", "g", &["one"]).await;
    let register = async |code: i32, name: &str, id: &str, address: &str| {
        let mut body = RegisterBrokerBody::default();
        let table = &mut body.topic_config_serialize_wrapper.topic_config_table;
        for topic in [format!("%DLQ%{name}"), format!("{name}Orders")] {
            table.insert(topic.clone(), TopicConfig::new(topic, 1, 6));
        }
        let fields = [
            ("brokerName", name),
            ("brokerId", id),
            ("brokerAddr", address),
            ("haServerAddr", ""),
            ("clusterName", "C"),
        ];
        let answer = rig.namesrv.call(request(code, &fields).with_body(body.encode(false)), LIMIT).await;
        assert_eq!(answer.unwrap().code, 0, "{name} {id}");
    };
    register(code::REGISTER_BROKER, "dead", "0", "127.0.0.1:1").await;
    register(code::REGISTER_BROKER, "headless", "0", "127.0.0.1:2").await;
    register(code::REGISTER_BROKER, "headless", "1", "127.0.0.1:3").await;
    register(code::UNREGISTER_BROKER, "headless", "0", "127.0.0.1:2").await;
    let listed = json(&rig, &["list", "--json"]).await;
    assert_eq!(listed.as_array().unwrap().len(), 3, "{listed}");
    for (at, group, messages, problem) in [
        (0, "dead", Value::Null, "cannot connect to 127.0.0.1:1"),
        (1, "g", 1.into(), ""),
        (2, "headless", Value::Null, "cannot connect to 127.0.0.1:3"),
    ] {
        assert_eq!((&listed[at]["group"], &listed[at]["messages"]), (&group.into(), &messages), "{listed}");
        assert!(listed[at]["problem"].as_str().unwrap_or_default().starts_with(problem), "{listed}");
    }
    let (_, text) = run(&rig, &["list"]).await;
    assert!(text.contains("\n         1          1  g\n"), "{text}");
    assert!(text.contains("\n         ?          ?  headless (cannot connect to "), "{text}");
    let (well, text) = run(&rig, &["show", "headless"]).await;
    assert!(!well && text.contains("cannot connect to 127.0.0.1:3"), "{text}");
    rig.server.stop().await;
}

/// Purged letters still exist, deleted ones do not; an export has one object per line.
#[tokio::test]
async fn exported_and_purged() {
    let rig = Rig::start().await;
    make_letters(&rig, "Orders", "g", &["one", "two"]).await;
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    let (well, text) = run(&rig, &["export", "g", "--output", path]).await;
    assert!(well && text.starts_with("exported 2 dead letters to "), "{text}");
    let lines = std::fs::read_to_string(path).unwrap();
    let bodies: Vec<Value> =
        lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()["body"].take()).collect();
    assert_eq!(bodies, ["one", "two"]);
    assert_eq!(json(&rig, &["purge", "g", "--json"]).await["purged"], 2);
    let listed = json(&rig, &["list", "--json"]).await;
    assert_eq!((&listed[0]["messages"], &listed[0]["open"]), (&2.into(), &0.into()));
    make_letters(&rig, "Orders", "g", &["three"]).await;
    assert_eq!(json(&rig, &["list", "--json"]).await[0]["open"], 1);
    assert_eq!(json(&rig, &["purge", "g", "--delete", "--yes", "--json"]).await["purged"], 3);
    assert_eq!(json(&rig, &["list", "--json"]).await, serde_json::json!([]));
    make_letters(&rig, "Orders", "g", &["four"]).await;
    assert_eq!(json(&rig, &["show", "g", "--json"]).await[0]["body"], "four");
    rig.server.stop().await;
}

/// Letters can be sent again over HTTP, too, and the command sees that; one that cannot be is reported and stays open.
#[tokio::test]
async fn sent_again_over_http() {
    let rig = Rig::with(Settings { web_port: Some(0), ..Settings::for_test() }).await;
    let resend = async |group: &str, wish: &str| {
        let (status, text) =
            web::post(&rig.server, &format!("/api/v1/dead-letters/{group}/resend"), wish).await;
        (status, serde_json::from_str::<Value>(&text).unwrap())
    };
    make_letters(&rig, "Orders", "g", &["one", "two", "three"]).await;
    let open = async || web::json(&rig.server, "/api/v1/groups/g").await["dead_letters"].as_i64();
    assert_eq!(open().await, Some(3));
    let wanted = serde_json::json!({"group": "g", "resent": 2, "open": 1});
    assert_eq!(resend("g", r#"{"max":2}"#).await, (200, wanted));
    assert_eq!(open().await, Some(1), "the others were sent again");
    assert_eq!(json(&rig, &["list", "--json"]).await[0]["open"], 1);
    assert_eq!(json(&rig, &["resend", "g", "--json"]).await["resent"], 1);
    assert_eq!(resend("g", "{}").await.1, serde_json::json!({"group": "g", "resent": 0, "open": 0}));
    assert_eq!(bodies(&rig, "Orders").await, ["one", "one", "three", "three", "two", "two"]);
    for queue_id in 0..4 {
        let pulled = rig.ask(pull_request("Orders", queue_id, 0, "*", 0)).await;
        for record in MessageRecord::decode_all(&pulled.body).map(Result::unwrap) {
            assert_eq!((record.reconsume_times, record.property("TAGS")), (0, Some("a")));
            assert!(record.property("UNIQ_KEY").unwrap().starts_with("ID"));
            assert_eq!((record.property("RETRY_TOPIC"), record.property("DELAY")), (None, None));
            assert_eq!(record.property("MSG_REGION"), Some("DefaultRegion"));
        }
    }

    // A letter that was put there by hand has no topic of origin.
    assert_eq!(rig.send("%DLQ%g", 0, "stray", "").await.code, 0);
    let (status, stuck) = resend("g", "{}").await;
    assert_eq!((status, &stuck["resent"], &stuck["open"]), (200, &0.into(), &1.into()));
    assert!(
        stuck["problem"].as_str().unwrap().contains(r#"dead letter 3 in "%DLQ%g" has no original topic"#)
    );
    for (group, wish, status) in
        [("nobody", "{}", 404), ("g", r#"{"max":-1}"#, 400), ("g", r#"{"all":1}"#, 400)]
    {
        assert_eq!(resend(group, wish).await.0, status, "{group} {wish}");
    }
    rig.server.stop().await;
}

/// A refusal is one line with the reason, and changes nothing.
#[tokio::test]
async fn refusals() {
    let rig = Rig::start().await;
    make_letters(&rig, "Orders", "g", &["one"]).await;
    for (words, said) in [
        (
            &["show", "nobody"][..],
            r#"group "nobody" has no dead letters: the NameServer has no topic "%DLQ%nobody""#,
        ),
        (
            &["resend", "g", "--offset", "7"],
            r#"dead letter 7 not found: "%DLQ%g" has min offset 0 and max offset 1"#,
        ),
        (&["resend", "g", "--to", "SCHEDULE_TOPIC_XXXX"], "Sending message to topic[SCHEDULE_TOPIC_XXXX]"),
        (
            &["resend", "g", "--broker", "other"],
            r#"broker "other" is not registered, or does not have topic "%DLQ%g""#,
        ),
    ] {
        let (well, text) = run(&rig, words).await;
        assert!(!well && text.contains(said), "{text}");
        assert_eq!(text.lines().count(), 1, "{text}");
    }
    assert_eq!(json(&rig, &["list", "--json"]).await[0]["open"], 1);
    rig.server.stop().await;
}

/// Commands find the NameServer of the server that runs here by its data directory, without its port.
#[test]
fn finds_the_server_that_runs_here() {
    let dir = tempfile::tempdir().unwrap();
    let program = || {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_rmq-lite"));
        command.env("RMQ_LITE_DATA_DIR", dir.path()).env_remove("NAMESRV_ADDR");
        command
    };
    let start = ["start", "--json", "--headless", "--namesrv-port", "0", "--broker-port", "0"];
    let mut server = program().args(start).stdout(std::process::Stdio::piped()).spawn().unwrap();
    let mut ready = String::new();
    std::io::BufReader::new(server.stdout.as_mut().unwrap()).read_line(&mut ready).unwrap();
    let listed = program().args(["dlq", "list", "--json"]).output().unwrap();
    let stopped = program().arg("stop").output().unwrap();
    assert!(server.wait().unwrap().success(), "{ready}");
    assert_eq!(
        String::from_utf8_lossy(&listed.stdout),
        "[]\n",
        "{}",
        String::from_utf8_lossy(&listed.stderr)
    );
    assert!(stopped.status.success());
}

#[tokio::test]
async fn a_dead_letter_is_not_resent_to_another_topic_twice() {
    let rig = Rig::start().await;
    make_letters(&rig, "T", "g", &["one", "two"]).await;
    for flags in [&["--offset", "1"][..], &[]] {
        let words = [&["resend", "g", "--to", "review", "--json"], flags].concat();
        assert_eq!(json(&rig, &words).await["resent"], 1);
    }
    assert_eq!(bodies(&rig, "review").await, ["one", "two"]);
}

/// Both ways of resending put an ordered dead letter into its original's queue, whatever selected that queue.
#[tokio::test]
async fn ordered_dead_letters_return_to_their_queue() {
    let rig = Rig::with(Settings { web_port: Some(0), ..Settings::for_test() }).await;
    let bodies: Vec<_> = (0..12).map(|number| format!("m{number}")).collect();
    for (topic, mark) in
        [("ByKey", "__SHARDINGKEY\u{1}order-42"), ("ByConsumer", "MAX_RECONSUME_TIMES\u{1}2")]
    {
        for body in &bodies {
            let sent = rig.send(topic, 2, body, &format!("UNIQ_KEY\u{1}ID{body}\u{2}{mark}\u{2}")).await;
            let offset =
                i64::from_str_radix(&sent.fields.get("msgId").unwrap()[16..], 16).unwrap().to_string();
            let back = [("offset", offset.as_str()), ("group", topic), ("delayLevel", "-1")];
            assert_eq!(rig.ask(request(code::CONSUMER_SEND_MSG_BACK, &back)).await.code, 0);
        }
        let path = format!("/api/v1/dead-letters/{topic}/resend");
        assert_eq!(web::post(&rig.server, &path, r#"{"max":6}"#).await.0, 200);
        assert_eq!(json(&rig, &["resend", topic, "--json"]).await["resent"], 6);
        let pulled = rig.ask(pull_request(topic, 2, 12, "*", 0)).await;
        let resent = MessageRecord::decode_all(&pulled.body).map(|record| record.unwrap().body);
        assert!(resent.eq(bodies.iter().map(String::as_bytes)), "{topic}");
    }
    // Without an original there, the message group selects the queue.
    assert!(rig.send("Other", 0, "first", "").await.code == 0);
    assert_eq!(json(&rig, &["resend", "ByKey", "--all", "--to", "Other", "--json"]).await["resent"], 12);
    let pulled = rig.ask(pull_request("Other", 3, 0, "*", 0)).await;
    assert_eq!(MessageRecord::decode_all(&pulled.body).count(), 12);
    rig.server.stop().await;
}
