//! Messages and events over HTTP: looked up, listed, and told as they happen.

use rmq_lite::server::Server;
use rmq_lite::wire::code::{request, response};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::contract::schema::assert_valid;
use crate::dlq::make_letters;
use crate::kit::{LIMIT, present, pull_request, request};
use crate::web::{commit, connect, get, join, json, post, rig};

/// A client of `/events`.
struct Listener {
    status: u16,
    lines: BufReader<TcpStream>,
}

/// What came with one event; all three are empty when the server has ended the stream.
#[derive(Debug, Default)]
struct Told {
    id: String,
    kind: String,
    data: Value,
}

impl Listener {
    /// Asks by HTTP/1.0, whose answers have no chunks.
    async fn start(server: &Server, query: &str, last_id: &str) -> Self {
        let mut stream = connect(server).await;
        let ask = format!(
            "GET /api/v1/events{query} HTTP/1.0\r\nHost: localhost\r\nLast-Event-ID: {last_id}\r\n\r\n"
        );
        stream.write_all(ask.as_bytes()).await.unwrap();
        let mut listener = Self { status: 0, lines: BufReader::new(stream) };
        let first = listener.line().await;
        listener.status = first.split(' ').nth(1).unwrap().parse().unwrap();
        while !listener.line().await.is_empty() {}
        listener
    }

    async fn line(&mut self) -> String {
        let mut line = String::new();
        tokio::time::timeout(LIMIT, self.lines.read_line(&mut line)).await.expect("a line in time").unwrap();
        line.trim_end().to_owned()
    }

    async fn next(&mut self) -> Told {
        let mut told = Told::default();
        loop {
            let line = self.line().await;
            match line.split_once(": ") {
                Some(("id", id)) => id.clone_into(&mut told.id),
                Some(("event", kind)) => kind.clone_into(&mut told.kind),
                Some(("data", data)) => told.data = serde_json::from_str(data).unwrap(),
                _ => return told,
            }
        }
    }
}

/// A listener is told what happens when it happens, goes on where it was when it comes back, and is let go at the end.
#[tokio::test]
async fn told_as_they_happen() {
    let rig = rig().await;
    let mut listener = Listener::start(&rig.server, "", "").await;
    assert_eq!(listener.status, 200);
    let start = listener.next().await;
    assert!(!start.id.is_empty() && start.data.is_null(), "{start:?}");
    rig.send("T", 0, "one", "UNIQ_KEY\u{1}ID1\u{2}").await;
    let stored = listener.next().await;
    assert_eq!((&stored.data["what"], &stored.data["id"]), (&"stored".into(), &"ID1".into()));
    assert_eq!(rig.ask(pull_request("T", 0, 0, "*", 0)).await.code, response::SUCCESS);
    let delivered = listener.next().await;
    assert_eq!((&delivered.data["what"], &delivered.data["messages"]), (&"delivered".into(), &1.into()));
    let document = json(&rig.server, "/api/v1/openapi.json").await;
    for told in [&stored, &delivered] {
        assert_valid(&document, "/components/schemas/Happening", &told.data);
    }
    drop(listener);
    rig.send("T", 0, "two", "UNIQ_KEY\u{1}ID2\u{2}").await;
    let mut listener = Listener::start(&rig.server, "?what=stored,stopping", &stored.id).await;
    assert_eq!(listener.next().await.id, stored.id);
    assert_eq!(listener.next().await.data["id"], "ID2");
    let mut other = Listener::start(&rig.server, "?topic=U", "1-2-3").await;
    let gap = other.next().await;
    assert_eq!((&*gap.kind, gap.data), ("gap", json!({"missed": null})));
    rig.server.stop().await;
    assert_eq!(listener.next().await.data["what"], "stopping");
    for listener in [&mut listener, &mut other] {
        assert_eq!(listener.next().await.id, "", "the end");
    }
}

/// A page is told of changes that are no events of messages, and not of what idle consumers repeat.
#[tokio::test]
async fn changes_are_told() {
    let rig = rig().await;
    assert_eq!(get(&rig.server, "/api/v1/events?changes=true&topic=T").await.0, 400);
    rig.send("T", 0, "one", "").await;
    assert_eq!(rig.ask(pull_request("T", 0, 0, "*", 0)).await.code, response::SUCCESS);
    join(&rig, "G", "T").await;
    commit(&rig, "G", "T", 0, 1).await;
    let mut listener = Listener::start(&rig.server, "?changes=true", "").await;
    let first = listener.next().await;
    assert_eq!((&*first.kind, &first.data["what"]), ("changed", &json!(["figures", "clients", "findings"])));
    commit(&rig, "G", "T", 0, 0).await;
    assert_eq!(listener.next().await.data["what"][0], "figures");

    commit(&rig, "G", "T", 0, 0).await;
    join(&rig, "G", "T").await;
    assert_eq!(listener.next().await.data["what"][0], "clients", "and no figures before them");

    let deleted = rig.ask(request(request::DELETE_TOPIC_IN_BROKER, &[("topic", "T")])).await;
    assert_eq!(deleted.code, response::SUCCESS);
    let told = listener.next().await.data;
    assert_eq!([&told["news"][0]["what"], &told["news"][0]["name"]], ["deleted", "T"]);
    let document = json(&rig.server, "/api/v1/openapi.json").await;
    assert_valid(&document, "/components/schemas/Changed", &told);
    rig.server.stop().await;
}

/// The first event has the news of the last minute, and no older ones.
#[tokio::test]
async fn changes_begin_with_the_last_minute() {
    let rig = rig().await;
    make_letters(&rig, "old", "G", &["a"]).await;
    join(&rig, "early", "old").await;
    assert_eq!(post(&rig.server, "/api/v1/clock", r#"{"advance": "61s"}"#).await.0, 200);
    make_letters(&rig, "new", "G", &["b", "c"]).await;
    join(&rig, "G", "new").await;
    rig.ask(request(request::UNREGISTER_CLIENT, &[("clientID", "c@1"), ("consumerGroup", "G")])).await;
    rig.ask(request(request::DELETE_TOPIC_IN_BROKER, &[("topic", "old")])).await;
    let first = Listener::start(&rig.server, "?changes=true", "").await.next().await.data;
    let news = first["news"].as_array().unwrap().iter();
    let mut news: Vec<_> = news.map(|one| json!([one["what"], one["name"], one["count"]])).collect();
    // Several may share a millisecond.
    news.sort_by_key(|one| one[0].to_string());
    let wanted = [
        ("dead", "G", 2),
        ("deleted", "old", 0),
        ("made", "new", 0),
        ("members", "G", 0),
        ("members", "G", 1),
    ];
    assert_eq!(json!(news), json!(wanted));
    rig.server.stop().await;
}

/// A request that cannot be served is told why; listeners have so many places, which are free again when they go.
#[tokio::test]
async fn listeners_are_few() {
    let rig = rig().await;
    assert_eq!(get(&rig.server, "/api/v1/events?what=eaten").await.0, 400);
    assert_eq!(Listener::start(&rig.server, "", "nonsense").await.status, 400);
    let mut listeners = Vec::new();
    while listeners.len() < 64 {
        listeners.push(Listener::start(&rig.server, "", "").await);
        assert_eq!(listeners.last().unwrap().status, 200);
    }
    assert_eq!(Listener::start(&rig.server, "", "").await.status, 503);
    listeners.pop();
    let free = async { while Listener::start(&rig.server, "", "").await.status != 200 {} };
    tokio::time::timeout(LIMIT, free).await.expect("a place is free again");
    rig.server.stop().await;
}

/// Those who listen for changes take the same places, and give them back.
#[tokio::test]
async fn listeners_for_changes_are_few() {
    let rig = rig().await;
    let mut listeners = Vec::new();
    while listeners.len() < 64 {
        listeners.push(Listener::start(&rig.server, "?changes=true", "").await);
    }
    for query in ["", "?changes=true"] {
        assert_eq!(Listener::start(&rig.server, query, "").await.status, 503);
    }
    listeners.pop();
    let free = async { while Listener::start(&rig.server, "?changes=true", "").await.status != 200 {} };
    tokio::time::timeout(LIMIT, free).await.expect("a place is free again");
    rig.server.stop().await;
}

/// A topic's messages are listed page by page, in the state in which they are; a request can wait for the first.
#[tokio::test]
async fn messages_are_looked_up() {
    let rig = rig().await;
    let path = "/api/v1/topics/orders/messages";
    assert_eq!(get(&rig.server, path).await.0, 404);
    let waiting = format!("{path}?wait=20s");
    let sending = rig.send("orders", 1, "one", "KEYS\u{1}42\u{2}UNIQ_KEY\u{1}ID1\u{2}TAGS\u{1}new\u{2}");
    let (first, _) = tokio::join!(json(&rig.server, &waiting), sending);
    assert_eq!(first["messages"][0]["body"], "one");
    for (queue_id, body) in [(0, "two"), (1, "three")] {
        rig.send("orders", queue_id, body, "").await;
    }
    let sending = rig.send("orders", 0, "later", "DELAY\u{1}18\u{2}");
    let (delayed, _) = tokio::join!(json(&rig.server, "/api/v1/delayed?wait=20s"), sending);
    assert_eq!(delayed["total"], 1);
    assert_eq!(json(&rig.server, "/api/v1/transactions?wait=1ms").await["total"], 0);
    let cursor = first["cursor"].as_str().unwrap();
    for (query, bodies) in [
        ("?max=2", &["one", "two"][..]),
        ("?max=2&newest=true", &["two", "three"]),
        (&format!("?since={cursor}"), &["two", "three"]),
        ("?key=42&tag=new", &["one"]),
        ("?body_contains=hre&wait=20s", &["three"]),
        ("?tag=old&wait=1ms", &[]),
        ("?sql=TAGS%20IN%20('new','old')%20AND%20KEYS%20IS%20NOT%20NULL", &["one"]),
        ("?sql=price%20%3E%203&wait=1ms", &[]),
    ] {
        let page = json(&rig.server, &format!("{path}{query}")).await;
        let found = page["messages"].as_array().unwrap().iter().map(|it| it["body"].as_str().unwrap());
        assert_eq!(found.collect::<Vec<_>>(), bodies, "{query}");
    }
    assert_eq!(rig.ask(pull_request("orders", 1, 0, "new", 0)).await.code, response::SUCCESS);
    assert_eq!(json(&rig.server, &format!("{path}?max=1")).await["messages"][0]["state"], "delivered");
    let message = json(&rig.server, "/api/v1/messages/ID1").await;
    assert_eq!((&message["body"], &message["state"]), (&"one".into(), &"delivered".into()));
    let steps = message["timeline"].as_array().unwrap().iter().map(|step| step["what"].as_str().unwrap());
    assert_eq!(steps.collect::<Vec<_>>(), ["sent", "stored", "delivered"]);
    let offset_id = message["offset_id"].as_str().unwrap();
    assert_eq!(json(&rig.server, &format!("/api/v1/messages/{offset_id}")).await, message);
    for (path, status) in [
        ("/api/v1/messages/42", 404),
        ("/api/v1/topics/orders/messages?max=0", 400),
        ("/api/v1/topics/orders/messages?limit=5", 400),
        ("/api/v1/topics/orders/messages?sql=price%20%3E", 400),
        ("/api/v1/topics/orders/messages?since=yesterday", 400),
    ] {
        assert_eq!(get(&rig.server, path).await.0, status, "{path}");
    }
    rig.server.stop().await;
}

/// Follows a list to its end, and returns one field of each message; `next` of an answer is `after` of the next request.
async fn pages(server: &Server, path: &str, (next, after): (&str, &str), field: &str) -> String {
    let (mut found, mut further) = (String::new(), String::new());
    loop {
        let page = json(server, &format!("/api/v1/{path}{further}")).await;
        found.extend(page["messages"].as_array().unwrap().iter().map(|it| it[field].as_str().unwrap()));
        let Some(next) = page[next].as_str() else { return found };
        further = format!("&{after}={next}");
    }
}

/// All topics are searched as one, in both directions and between two times; the broker's copies are left out.
#[tokio::test]
async fn all_topics_are_searched() {
    let rig = rig().await;
    for (topic, queue_id, body) in
        [("A", 0, "1"), ("B", 0, "2"), ("%DLQ%g", 0, "x"), ("A", 1, "3"), ("B", 0, "4")]
    {
        rig.send(topic, queue_id, body, "").await;
    }
    for (query, wanted) in [
        ("", "1234"),
        ("&topic=B", "24"),
        ("&body_contains=3", "3"),
        ("&from=2001-01-01T00:00:00Z&until=2999-01-01T00:00:00Z", "1234"),
        ("&from=2999-01-01T00:00:00Z", ""),
        ("&until=2001-01-01T00:00:00Z", ""),
    ] {
        let path = format!("messages?max=1{query}&newest=");
        let ahead = pages(&rig.server, &format!("{path}false"), ("newer", "since"), "body").await;
        let back = pages(&rig.server, &format!("{path}true"), ("older", "before"), "body").await;
        assert_eq!((&*ahead, &*back.chars().rev().collect::<String>()), (wanted, wanted), "{query}");
    }
    for (query, status) in [("topic=C", 404), ("from=noon", 400), ("wait=1s", 400)] {
        assert_eq!(get(&rig.server, &format!("/api/v1/messages?{query}")).await.0, status, "{query}");
    }
    rig.server.stop().await;
}

/// What waits is listed page by page in the order of its times, for one topic or all.
#[tokio::test]
async fn what_waits_has_pages() {
    let rig = rig().await;
    let half = "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}p\u{2}CHECK_IMMUNITY_TIME_IN_SECONDS\u{1}600";
    for (topic, key, wait) in [
        ("A", 3, "DELAY\u{1}18"),
        ("B", 4, "DELAY\u{1}18"),
        ("A", 1, "DELAY\u{1}17"),
        ("B", 2, "TIMER_DELAY_SEC\u{1}5000"),
        ("A", 5, half),
        ("B", 6, half),
        ("A", 7, half),
    ] {
        rig.send(topic, 0, "body", &format!("{wait}\u{2}KEYS\u{1}{key}\u{2}")).await;
    }
    while present(&json(&rig.server, "/api/v1/delayed").await, "total") != 4 {
        tokio::task::yield_now().await;
    }
    for (path, wanted) in [
        ("delayed?max=1", "1234"),
        ("delayed?max=1&topic=B", "24"),
        ("transactions?max=2", "567"),
        ("transactions?max=1&topic=A", "57"),
    ] {
        assert_eq!(pages(&rig.server, path, ("next", "after"), "keys").await, wanted, "{path}");
    }
    assert_eq!(get(&rig.server, "/api/v1/delayed?after=soon").await.0, 400);
    rig.server.stop().await;
}
