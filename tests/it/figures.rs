//! The terminal, `console -n` and the HTTP API report the same figures.

use std::process::Stdio;
use std::time::Duration;

use rmq_lite::wire::code::request as code;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

use crate::cli::Home;
use crate::dlq::make_letters;
use crate::grpc_limits::client::message;
use crate::kit::{Rig, present, request};
use crate::terminal::{shell, text};
use crate::verdicts::{get, grpc, post_ok, send_many, settings};
use crate::web;

/// Sends a request below `/api/v1` to `host:port`, and returns status and body.
pub async fn http(address: &str, method: &str, path: &str, body: &Value) -> (u16, Value) {
    let (mut stream, body) = (TcpStream::connect(address).await.unwrap(), body.to_string());
    let request = format!(
        "{method} /api/v1/{path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), serde_json::from_str(body).unwrap())
}

/// Starts `rmq-lite console -n`, and returns its address.
pub async fn console(rig: &Rig) -> (Child, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_rmq-lite"));
    command.args(["console", "-n", rig.server.namesrv(), "--port", "0"]);
    let mut process = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(process.stdout.take().unwrap()).read_line(&mut line).await.unwrap();
    (process, line.trim().split_once("http://").unwrap().1.to_owned())
}

async fn terminal(rig: &Rig, words: &str) -> Value {
    serde_json::from_str(&text(rig, &format!("{words} --json")).await).unwrap()
}

async fn refusal(rig: &Rig, words: &str) -> String {
    let output = shell(&rig.server, &format!("rmq-lite {words}")).await;
    assert!(!output.status.success(), "{words}");
    String::from_utf8(output.stderr).unwrap()
}

/// Asserts that each value that both sides have is equal, null too, except three that are always null remotely.
fn assert_same(remote: &Value, own: &Value, place: &str) {
    match (remote, own) {
        (Value::Object(remote), Value::Object(own)) => {
            let shared = remote.iter().filter(|(key, _)| {
                own.contains_key(*key)
                    && !["last_heard_ms", "subscriptions", "waiting"].contains(&key.as_str())
            });
            shared.for_each(|(key, value)| assert_same(value, &own[key], &format!("{place}.{key}")));
        }
        (Value::Array(remote), Value::Array(own)) if remote.len() == own.len() => {
            remote.iter().zip(own).for_each(|(remote, own)| assert_same(remote, own, place));
        }
        _ => assert_eq!(remote, own, "{place}"),
    }
}

/// Group `popping` has one message in each state, and group `pulling` a waiting retry and a dead letter.
async fn rig_with_every_state() -> Rig {
    let rig = Rig::with(settings()).await;
    post_ok(&rig, "clock", json!({"freeze": true})).await;
    let client = grpc(&rig.server).await;
    for id in ["acknowledged", "dead", "retrying", "postponed", "in flight"] {
        client.send(message("T", &id.replace(' ', "-"), id)).await.unwrap();
    }
    let received = client.receive("T", "popping").await.unwrap();
    let handle = |body: &str| &*received.iter().find(|one| one.body == body).unwrap().handle;
    client.ack("T", "popping", handle("acknowledged")).await.unwrap();
    client.forward_to_dlq("T", "popping", handle("dead")).await.unwrap();
    for (body, seconds) in [("retrying", 2), ("postponed", 600)] {
        client.change_invisible("T", "popping", handle(body), Duration::from_secs(seconds)).await.unwrap();
    }
    post_ok(&rig, "clock", json!({"advance": "5s", "wait": false})).await;
    client.send(message("T", "new", "new")).await.unwrap();

    make_letters(&rig, "U", "pulling", &["dead"]).await;
    let sent = rig.send("U", 0, "fails", "").await;
    let offset = i64::from_str_radix(&sent.fields.get("msgId").unwrap()[16..], 16).unwrap().to_string();
    let back = [("offset", offset.as_str()), ("group", "pulling"), ("delayLevel", "0")];
    assert_eq!(rig.ask(request(code::CONSUMER_SEND_MSG_BACK, &back)).await.code, 0);
    web::commit(&rig, "pulling", "U", 0, 2).await;
    rig
}

#[tokio::test]
async fn figures_agree_for_messages_in_every_state() {
    let rig = rig_with_every_state().await;
    let (_process, console) = console(&rig).await;
    let keys = ["lag", "outstanding", "in_flight", "retrying", "delayed", "dead_letters"];
    for (group, figures) in [("popping", [4, 4, 2, 1, 0, 1]), ("pulling", [0, 1, 0, 0, 1, 1])] {
        let (shown, own) = (
            terminal(&rig, &format!("group show {group}")).await,
            get(&rig, &format!("groups/{group}")).await,
        );
        assert_eq!(keys.map(|key| shown[key].as_i64().unwrap()), figures, "{shown}");
        assert_same(&shown, &own, group);
        assert_same(&terminal(&rig, &format!("offset show {group}")).await, &own["queues"], group);
    }
    for (words, path) in [
        ("group list --all", "groups"),
        ("topic list --all", "topics"),
        ("topic show T", "topics/T"),
        ("dlq list", "dead-letters"),
    ] {
        assert_same(&terminal(&rig, words).await, &get(&rig, path).await, words);
    }
    for path in ["groups", "groups/popping", "topics/T", "dead-letters", "dead-letters/popping"] {
        assert_same(&http(&console, "GET", path, &Value::Null).await.1, &get(&rig, path).await, path);
    }
    let overview = http(&console, "GET", "overview", &Value::Null).await.1;
    assert_eq!(overview["totals"], get(&rig, "overview").await["totals"]);

    let list = text(&rig, "group list").await;
    let words = |start| {
        list.lines()
            .find(|line| line.starts_with(start))
            .unwrap()
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ")
    };
    assert_eq!(words("group"), "group consumers lag retrying dead letters retry scheduled pending");
    assert_eq!(words("pulling"), "pulling 0 0 0 1 1 1");

    for (words, warning) in [
        ("group delete popping", "it has not consumed 4 messages, 2 in flight;"),
        ("group delete pulling", "it has not consumed 1 message, 1 waiting for a retry;"),
        ("offset reset pulling --topic T --to end", "and skip 6;"),
    ] {
        let printed = refusal(&rig, words).await;
        assert!(printed.contains(warning), "{printed}");
    }
    rig.server.stop().await;
}

#[tokio::test]
async fn dead_letter_is_not_resent_to_a_topic_that_its_group_never_reads() {
    let rig = rig_with_every_state().await;
    let (_process, console) = console(&rig).await;
    let resend = async |group: &str, alone: bool| {
        http(&console, "POST", &format!("dead-letters/{group}/resend"), &json!({"only_to_group": alone}))
            .await
    };
    assert_eq!(resend("popping", true).await.0, 409);
    let printed = refusal(&rig, "dlq resend popping --to %RETRY%popping").await;
    assert!(printed.contains("nothing was resent"), "{printed}");
    assert_eq!(get(&rig, "groups/popping").await["dead_letters"], 1);

    assert_eq!(resend("popping", false).await.1["resent"], 1);
    let received = grpc(&rig.server).await.receive("T", "popping").await.unwrap();
    assert!(received.iter().any(|one| one.body == "dead"));

    web::commit(&rig, "pulling", "%RETRY%pulling", 0, 0).await;
    assert_eq!(resend("pulling", true).await.1["resent"], 1);
    let pulled = rig.ask(crate::kit::pull_request("%RETRY%pulling", 0, 0, "*", 0)).await;
    let record = rmq_lite::wire::message::MessageRecord::decode(&pulled.body).unwrap();
    assert_eq!(record.property("RETRY_TOPIC"), Some("U"), "the consumer sees the original topic");
    rig.server.stop().await;
}

#[tokio::test]
async fn every_dead_letter_is_counted() {
    let rig = Rig::with(settings()).await;
    send_many(&rig, "%DLQ%g", 1_101, |n| {
        format!("RETRY_TOPIC\u{1}{}\u{2}", if n < 1_100 { "common" } else { "rare" })
    })
    .await;
    let own = get(&rig, "dead-letters/g").await;
    assert_eq!((&own["open"], &own["origins"][1]["topic"]), (&json!(1_101), &json!("rare")));
    let (_process, console) = console(&rig).await;
    assert_eq!(http(&console, "GET", "dead-letters/g", &Value::Null).await.1, own);
    rig.server.stop().await;
}

#[tokio::test]
async fn dead_letter_json_has_both_spellings() {
    let rig = Rig::with(settings()).await;
    make_letters(&rig, "T", "g", &["one"]).await;
    for letter in [terminal(&rig, "dlq show g").await[0].take(), terminal(&rig, "dlq export g").await] {
        assert_eq!([&letter["msgId"], &letter["originTopic"]], ["IDone", "T"]);
        for (camel, snake) in [
            ("brokerName", "broker_name"),
            ("queueId", "queue_id"),
            ("queueOffset", "queue_offset"),
            ("offsetMsgId", "offset_msg_id"),
            ("bornTimestamp", "born_timestamp"),
            ("storeTimestamp", "store_timestamp"),
            ("reconsumeTimes", "reconsume_times"),
        ] {
            assert!(!letter[camel].is_null() && letter[camel] == letter[snake], "{camel}: {letter}");
        }
    }
    rig.server.stop().await;
}

/// A slave, like an Apache broker, has only offsets.
#[test]
fn figures_that_a_broker_cannot_report_are_unknown() {
    let home = Home::new();
    let _server = home.start(&["--slave", "--slave-port", "0"]);
    home.says("rmq-lite replication stop master");
    // Every broker has this group.
    let shown: Value = serde_json::from_str(&home.says("rmq-lite group show TOOLS_CONSUMER --json")).unwrap();
    assert_eq!(
        ["outstanding", "in_flight", "delayed"].map(|key| present(&shown, key)),
        [&Value::Null; 3],
        "{shown}"
    );
    assert!(home.says("rmq-lite group show TOOLS_CONSUMER").contains("pending          unknown"));
    let printed = home.refuses("rmq-lite group delete TOOLS_CONSUMER");
    assert!(printed.contains("in flight or waiting for a retry is unknown"), "{printed}");
}

#[tokio::test]
async fn status_counts_no_system_messages_in_its_rates() {
    let rig = Rig::with(settings()).await;
    text(&rig, "send T later --delay 1h --count 20").await;
    let status = text(&rig, "status").await;
    let expected = "0 since the start; 0.0/s over 10 s, 0.0/s over 1 min, 0.0/s over 10 min";
    assert!(status.contains(expected), "{status}");
    text(&rig, "send T now --count 200").await;
    let status = text(&rig, "status").await;
    assert!(status.contains("200 since the start") && !status.contains(" 0.0/s over 10 min"), "{status}");
    rig.server.stop().await;
}

#[tokio::test]
async fn looking_at_messages_is_no_delivery() {
    let rig = Rig::with(settings()).await;
    for words in ["send T body --count 6", "consume T -g g --count 6", "tail T --last 6", "message list T"] {
        text(&rig, words).await;
    }
    let (_process, console) = console(&rig).await;
    assert_eq!(get(&rig, "overview").await["broker"]["messages_out"], 6);
    assert_eq!(http(&console, "GET", "overview", &Value::Null).await.1["broker"]["messages_out"], 6);
    assert_eq!(get(&rig, "topics/T").await["messages_out"], 6);
    rig.server.stop().await;
}

#[tokio::test]
async fn the_newest_message_is_last_after_the_clock_went_back() {
    let rig = Rig::with(settings()).await;
    text(&rig, "clock advance 1h").await;
    text(&rig, "send T old --key k --count 8").await;
    text(&rig, "clock reset").await;
    text(&rig, "send T newest --key k").await;
    let tailed = text(&rig, "tail T --last 1").await;
    assert!(tailed.contains("newest") && !tailed.contains("old"), "{tailed}");
    let (_process, console) = console(&rig).await;
    for path in ["topics/T/messages?newest=true&max=1", "topics/T/messages?newest=true&max=1&key=k"] {
        assert_eq!(get(&rig, path).await["messages"][0]["body"], "newest", "{path}");
        assert_eq!(
            http(&console, "GET", path, &Value::Null).await.1["messages"][0]["body"],
            "newest",
            "{path}"
        );
    }
    rig.server.stop().await;
}

#[tokio::test]
async fn the_doctor_suggests_no_producer_for_a_half_message_of_send() {
    let rig = Rig::with(settings()).await;
    text(&rig, "send T half --transaction pending").await;
    let findings = text(&rig, "doctor").await;
    assert!(findings.contains("commit or roll back in the console"), "{findings}");
    assert!(!findings.contains("start a producer"), "{findings}");
    rig.server.stop().await;
}
