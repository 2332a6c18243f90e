//! `rmq-lite console`, which asks brokers as an admin tool does, beside the console of the very server that it shows.

use std::process::Stdio;

use rmq_lite::server::Server;
use rmq_lite::wire::code::request as code;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

use crate::kit::{Rig, request};
use crate::web;

/// A console of a cluster; it ends with this.
struct Console {
    address: String,
    _process: Child,
}

impl Console {
    async fn of(name_servers: &str) -> Self {
        let mut process = Command::new(env!("CARGO_BIN_EXE_rmq-lite"))
            .args(["console", "-n", name_servers, "--port", "0"])
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut line).await.unwrap();
        let (_, address) = line.trim().split_once("http://").unwrap();
        Self { address: address.to_owned(), _process: process }
    }

    /// Returns the status, the type and the body of an answer.
    async fn ask(&self, method: &str, path: &str, kind: &str, body: &str) -> (u16, String, Value) {
        let mut stream = TcpStream::connect(&self.address).await.unwrap();
        let ask = format!(
            "{method} {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Type: {kind}\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(ask.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        let kind = head.lines().find_map(|line| line.strip_prefix("content-type: ")).unwrap_or_default();
        (status, kind.to_owned(), serde_json::from_str(body).unwrap_or(Value::Null))
    }

    async fn get(&self, path: &str) -> Value {
        let (status, _, answer) = self.ask("GET", &format!("/api/v1/{path}"), "", "").await;
        assert_eq!(status, 200, "{path}: {answer}");
        answer
    }

    async fn change(&self, method: &str, path: &str, wish: Value) -> Value {
        let path = format!("/api/v1/{path}");
        let (status, _, answer) = self.ask(method, &path, "application/json", &wish.to_string()).await;
        assert_eq!(status, 200, "{method} {path}: {answer}");
        answer
    }
}

async fn own(server: &Server, path: &str) -> Value {
    web::json(server, &format!("/api/v1/{path}")).await
}

pub async fn fill(rig: &Rig) {
    for number in 0..40 {
        let tag = if number % 2 == 0 { "even" } else { "odd" };
        let properties = format!(
            "TAGS\u{1}{tag}\u{2}KEYS\u{1}key{number}\u{2}UNIQ_KEY\u{1}ID{number}\u{2}n\u{1}{number}\u{2}"
        );
        rig.send("orders", number % 4, &format!("body {number}"), &properties).await;
    }
    web::join(rig, "billing", "orders").await;
    for queue_id in 0..4 {
        web::commit(rig, "billing", "orders", queue_id, 4).await;
    }
    rig.send("%DLQ%billing", 0, "hopeless", "RETRY_TOPIC\u{1}orders\u{2}UNIQ_KEY\u{1}IDdead\u{2}").await;
}

/// `backends` compares whole responses; this checks what only the remote backend does.
#[tokio::test]
async fn messages_are_paged_backwards_and_have_states_from_offsets() {
    let rig = web::rig().await;
    fill(&rig).await;
    let console = Console::of(rig.server.namesrv()).await;

    assert_eq!(console.get("overview").await["server"]["cluster"], rig.server.namesrv());
    assert_eq!(console.get("messages/ID0").await["state"], "unknown", "an offset does not say why it passed");
    assert_eq!(console.get("messages/ID39").await["state"], "stored");

    // Page by page to the first one, each message once.
    let (mut seen, mut before) = (Vec::new(), String::new());
    loop {
        let page = console.get(&format!("topics/orders/messages?newest=true&max=9{before}")).await;
        let ids = page["messages"].as_array().unwrap().iter().rev().map(|message| message["id"].clone());
        seen.extend(ids);
        let Some(older) = page["older"].as_str() else { break };
        before = format!("&before={older}");
    }
    assert_eq!(seen, (0..40).rev().map(|number| Value::from(format!("ID{number}"))).collect::<Vec<_>>());
    rig.server.stop().await;
}

/// What is changed from there is changed at the broker.
#[tokio::test]
async fn changes_take_effect() {
    let rig = web::rig().await;
    fill(&rig).await;
    let console = Console::of(rig.server.namesrv()).await;

    let made = console.change("PUT", "topics/made", json!({"queues": 3, "message_type": "FIFO"})).await;
    assert_eq!((&made["write_queues"], &made["message_type"]), (&3.into(), &"FIFO".into()));
    assert_eq!(own(&rig.server, "topics/made").await["write_queues"], 3);
    let sent = console
        .change(
            "POST",
            "messages",
            json!({"topic": "made", "body": "hello", "keys": ["k"], "sharding_key": "s"}),
        )
        .await;
    let id = sent["messages"][0]["id"].as_str().unwrap();
    assert_eq!(own(&rig.server, &format!("messages/{id}")).await["body"], "hello");
    assert_eq!(console.get("timeline?key=k").await[0]["id"], id);

    let lag = async || own(&rig.server, "groups/billing").await["lag"].clone();
    assert_eq!(lag().await, 24);
    let wish = |wish: Value| console.change("POST", "groups/billing/offsets", wish);
    let seen = wish(json!({"topic": "orders", "to": "begin", "dry_run": true})).await;
    assert_eq!(seen["queues"][1], json!({"queue_id": 1, "before": 4, "after": 0}));
    assert_eq!(lag().await, 24);
    wish(json!({"topic": "orders", "to": "end"})).await;
    assert_eq!(lag().await, 0);
    wish(json!({"topic": "orders", "offsets": {"1": 7}})).await;
    assert_eq!(lag().await, 3);

    for (alone, resent) in [(true, 1), (false, 0)] {
        let answer =
            console.change("POST", "dead-letters/billing/resend", json!({"only_to_group": alone})).await;
        assert_eq!((&answer["resent"], &answer["open"]), (&resent.into(), &0.into()), "{answer}");
    }
    assert_eq!(own(&rig.server, "groups/billing").await["retrying"], 1);
    assert_eq!(console.change("POST", "dead-letters/billing/purge", json!({})).await["purged"], 0);

    assert_eq!(console.change("DELETE", "topics/made", json!({})).await["messages"], 1);
    assert_eq!(web::get(&rig.server, "/api/v1/topics/made").await.0, 404);
    let path = "/api/v1/groups/billing";
    assert_eq!(console.ask("DELETE", path, "application/json", "").await.0, 409, "it has a member");
    let group =
        request(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[]).with_body("{\"groupName\":\"archive\"}");
    assert_eq!(rig.ask(group).await.code, 0);
    console.change("DELETE", "groups/archive", json!({})).await;
    assert_eq!(web::get(&rig.server, "/api/v1/groups/archive").await.0, 404);
    rig.server.stop().await;
}

/// Mistakes and a cluster that is not there are told as problems.
#[tokio::test]
async fn problems() {
    let rig = web::rig().await;
    rig.send("orders", 0, "", "").await;
    let console = Console::of(rig.server.namesrv()).await;
    let json = "application/json";
    for (method, path, kind, body, wanted) in [
        ("GET", "topics/nothing", "", "", 404),
        ("GET", "topics/nothing/messages?newest=true", "", "", 404),
        ("GET", "topics/orders/messages?newest=true&before=x", "", "", 400),
        ("GET", "topics/orders/messages?newest=true&sql=%3D", "", "", 400),
        ("GET", "topics/orders/messages?newest=true&colour=blue", "", "", 400),
        ("GET", "messages/nothing", "", "", 404),
        ("GET", "groups/nothing", "", "", 404),
        ("GET", "overview?since=x", "", "", 400),
        ("GET", "topics?sort=colour", "", "", 400),
        ("GET", "events?topic=orders", "", "", 404),
        ("GET", "doctor", "", "", 404),
        ("PUT", "topics/new", "text/plain", "{}", 415),
        ("PUT", "topics/new", json, "{\"queues\": 0}", 400),
        ("PUT", "topics/new", json, "{", 400),
        ("PUT", "topics/a%20b", json, "{}", 400),
        ("POST", "messages", json, "{\"topic\": \"orders\"}", 400),
        ("POST", "groups/nothing/offsets", json, "{\"topic\": \"orders\", \"to\": \"end\"}", 404),
        ("POST", "overview", json, "{}", 405),
    ] {
        let (status, told, answer) = console.ask(method, &format!("/api/v1/{path}"), kind, body).await;
        assert_eq!((status, &*told), (wanted, "application/problem+json"), "{method} {path}: {answer}");
        assert!(answer["detail"].as_str().is_some_and(|detail| detail.len() > 10), "{answer}");
    }
    assert_eq!(console.ask("GET", "/", "", "").await.0, 200, "the page");
    rig.server.stop().await;

    let nowhere = Console::of("127.0.0.1:1").await;
    for path in ["overview", "topics/orders", "topics/orders/messages?newest=true"] {
        let (status, kind, answer) = nowhere.ask("GET", &format!("/api/v1/{path}"), "", "").await;
        assert_eq!((status, &*kind), (502, "application/problem+json"), "{answer}");
        assert!(answer["detail"].as_str().unwrap().contains("127.0.0.1:1"), "{answer}");
    }
}
