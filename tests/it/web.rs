//! The console's port of a real server: figures, metrics, and peers that behave badly.

use std::collections::BTreeSet;

use rmq_lite::config::Settings;
use rmq_lite::server::Server;
use rmq_lite::wire::code::{request, response};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::kit::{Rig, present, request};

/// A throw-away server with a console.
pub async fn rig() -> Rig {
    Rig::with(Settings { web_port: Some(0), ..Settings::for_test() }).await
}

pub async fn connect(server: &Server) -> TcpStream {
    let address = server.endpoints().web.as_ref().unwrap().strip_prefix("http://").unwrap();
    TcpStream::connect(address).await.unwrap()
}

async fn read_to_end(stream: &mut TcpStream) -> String {
    let mut bytes = Vec::new();
    // A reset counts as an end here.
    let _ = stream.read_to_end(&mut bytes).await;
    // Files need not be text.
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Asks with raw bytes and returns the status and the body.
pub async fn get(server: &Server, path: &str) -> (u16, String) {
    let mut stream = connect(server).await;
    let ask = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    stream.write_all(ask.as_bytes()).await.unwrap();
    let answer = read_to_end(&mut stream).await;
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
}

pub async fn json(server: &Server, path: &str) -> Value {
    let (status, body) = get(server, path).await;
    assert_eq!(status, 200, "{path}: {body}");
    serde_json::from_str(&body).unwrap()
}

pub async fn commit(rig: &Rig, group: &str, topic: &str, queue_id: i32, offset: i64) {
    let (queue_id, offset) = (queue_id.to_string(), offset.to_string());
    let fields =
        [("consumerGroup", group), ("topic", topic), ("queueId", &*queue_id), ("commitOffset", &*offset)];
    let answer = rig.ask(request(request::UPDATE_CONSUMER_OFFSET, &fields)).await;
    assert_eq!(answer.code, response::SUCCESS, "{:?}", answer.remark);
}

/// Registers a group by the heartbeat of a client that stays connected.
pub async fn join(rig: &Rig, group: &str, topic: &str) {
    let body = format!(
        r#"{{"clientID":"c@1","consumerDataSet":[{{"consumeFromWhere":"CONSUME_FROM_FIRST_OFFSET","consumeType":"CONSUME_PASSIVELY",
        "groupName":"{group}","messageModel":"CLUSTERING","subscriptionDataSet":[{{"topic":"{topic}","subString":"a || b",
        "subVersion":1,"expressionType":"TAG","tagsSet":["a","b"],"codeSet":[97,98],"classFilterMode":false}}],"unitMode":false}}],
        "producerDataSet":[]}}"#
    );
    let answer = rig.ask(request(request::HEART_BEAT, &[]).with_body(body)).await;
    assert_eq!(answer.code, response::SUCCESS, "{:?}", answer.remark);
}

pub fn named<'a>(rows: &'a Value, key: &str, name: &str) -> &'a Value {
    rows.as_array()
        .unwrap()
        .iter()
        .find(|row| row[key] == name)
        .unwrap_or_else(|| panic!("no {name} in {rows}"))
}

/// A list has the rows of the last overview only if its request accepts their age.
#[tokio::test]
async fn lists_reuse_the_overview_on_request() {
    let rig = rig().await;
    rig.send("orders", 1, "one", "").await;
    join(&rig, "billing", "orders").await;
    commit(&rig, "billing", "orders", 1, 0).await;
    json(&rig.server, "/api/v1/overview?lists=false").await;
    rig.send("orders", 1, "two", "").await;
    for (list, figure) in [("topics?name=orders", "messages_in"), ("groups?name=billing", "lag")] {
        for (header, wanted) in
            [("Cache-Control: max-age=3600", 1), ("Cache-Control: max-age=0", 2), ("Accept: */*", 2)]
        {
            let mut stream = connect(&rig.server).await;
            let head = format!(
                "GET /api/v1/{list} HTTP/1.1\r\nHost: localhost\r\n{header}\r\nConnection: close\r\n\r\n"
            );
            stream.write_all(head.as_bytes()).await.unwrap();
            let response = read_to_end(&mut stream).await;
            let rows: Value = serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();
            assert_eq!(rows[0][figure], wanted, "{list} with {header}");
            if list.starts_with("topics") {
                assert_eq!([&rows[0]["lag"], &rows[0]["messages"]], [2, 2], "with {header}");
            }
        }
    }
}

/// An overview overwrites the rows of the last one, and counts finished groups after the others.
#[tokio::test]
async fn overviews_have_only_current_rows_in_order() {
    let rig = rig().await;
    for (name, committed) in [("a", 1), ("m", 0), ("z", 1)] {
        rig.send(name, 1, "one", "").await;
        join(&rig, name, name).await;
        commit(&rig, name, name, 1, committed).await;
    }
    let overview = json(&rig.server, "/api/v1/overview").await;
    assert!(overview["groups"].as_array().unwrap().is_sorted_by_key(|group| group["name"].as_str()));
    for (method, topic) in [("DELETE", "m"), ("PUT", "another"), ("DELETE", "z")] {
        assert_eq!(change(&rig.server, method, &format!("/api/v1/topics/{topic}"), "{}").await.0, 200);
        let overview = json(&rig.server, "/api/v1/overview").await;
        assert_eq!(overview["topics"], json(&rig.server, "/api/v1/topics").await, "{method} {topic}");
    }
}

/// The API shows sent messages and committed offsets at once.
#[tokio::test]
async fn figures_follow_the_messages() {
    let rig = rig().await;
    for body in ["one", "two", "three"] {
        rig.send("orders", 1, body, "").await;
    }
    join(&rig, "billing", "orders").await;
    commit(&rig, "billing", "orders", 1, 1).await;
    rig.send("%DLQ%billing", 0, "hopeless", "").await;

    let overview = json(&rig.server, "/api/v1/overview").await;
    let topic = named(&overview["topics"], "name", "orders");
    assert_eq!(
        (&topic["messages"], &topic["messages_in"], &topic["kind"]),
        (&3.into(), &3.into(), &"normal".into())
    );
    assert_eq!(overview["broker"]["messages_in"], 4);
    assert_eq!(overview["server"]["namesrv"], rig.server.namesrv());
    assert_eq!(overview["brokers"][0]["id"], 0);
    let group = named(&overview["groups"], "name", "billing");
    assert_eq!((&group["online"], &group["members"], &group["lag"]), (&true.into(), &1.into(), &2.into()));
    assert_eq!(group["dead_letters"], 1);
    let dead = named(&overview["dead_letters"], "group", "billing");
    assert_eq!(dead["messages"], 1);
    assert!(dead["last_stored_ms"].is_i64());

    let topic = json(&rig.server, "/api/v1/topics/orders").await;
    let queue = &topic["queues"][1];
    assert_eq!((&queue["min_offset"], &queue["max_offset"]), (&0.into(), &3.into()));
    assert_eq!(named(&topic["groups"], "group", "billing")["lag"], 2);
    let group = json(&rig.server, "/api/v1/groups/billing").await;
    assert_eq!(group["clients"][0]["client_id"], "c@1");
    assert_eq!(named(&group["topics"], "topic", "orders")["subscription"], "a || b");
    let queues: Vec<_> =
        group["queues"].as_array().unwrap().iter().filter(|queue| queue["topic"] == "orders").collect();
    assert_eq!((&queues[1]["committed"], &queues[1]["lag"]), (&1.into(), &2.into()));
    assert_eq!(
        (&group["outstanding"], &group["in_flight"], &group["retrying"], &group["delayed"]),
        (&2.into(), &0.into(), &0.into(), &0.into())
    );
    assert_eq!((present(queues[0], "committed"), &queues[0]["lag"]), (&Value::Null, &0.into()));
    // A queue counts before the group's first commit there.
    rig.send("orders", 0, "four", "").await;
    let group = json(&rig.server, "/api/v1/groups/billing").await;
    assert_eq!((&group["lag"], &group["outstanding"]), (&3.into(), &3.into()));
    let names = json(&rig.server, "/api/v1/topics/%25DLQ%25billing").await;
    assert_eq!(names["kind"], "dead_letter");
    assert_eq!(get(&rig.server, "/api/v1/topics/nothing").await.0, 404);
    assert_eq!(get(&rig.server, "/readyz").await.0, 200);
    rig.server.stop().await;
}

pub async fn post(server: &Server, path: &str, body: &str) -> (u16, String) {
    change(server, "POST", path, body).await
}

/// Sends a request that may change something.
pub async fn change(server: &Server, method: &str, path: &str, body: &str) -> (u16, String) {
    exchange(connect(server).await, method, path, body).await
}

/// Sends the only request of a connection, and returns the status and the body.
pub async fn exchange(mut stream: TcpStream, method: &str, path: &str, body: &str) -> (u16, String) {
    let ask = format!(
        "{method} {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(ask.as_bytes()).await.unwrap();
    let answer = read_to_end(&mut stream).await;
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
}

/// A client that only consumes is not counted as a producer, although it registers the group by which it sends messages
/// back. The timeline requires a key.
#[tokio::test]
async fn what_the_console_asks_for() {
    let rig = rig().await;
    let body = r#"{"clientID":"c@1","consumerDataSet":[],"producerDataSet":[{"groupName":"CLIENT_INNER_PRODUCER"}]}"#;
    let answer = rig.ask(request(request::HEART_BEAT, &[]).with_body(body)).await;
    assert_eq!(answer.code, response::SUCCESS, "{:?}", answer.remark);
    assert_eq!(json(&rig.server, "/api/v1/overview").await["broker"]["producers"], 0);
    for path in ["/api/v1/timeline", "/api/v1/timeline?key=", "/api/v1/timeline?key=%20"] {
        assert_eq!(get(&rig.server, path).await.0, 400, "{path}");
    }
    rig.server.stop().await;
}

/// Only the dead letters that match a filter are resent, and are no longer open then.
#[tokio::test]
async fn some_dead_letters_go() {
    let rig = rig().await;
    rig.send("orders", 0, "first", "").await;
    for (body, tag) in [("a", "x"), ("b", "y"), ("c", "x")] {
        rig.send("%DLQ%billing", 0, body, &format!("RETRY_TOPIC\u{1}orders\u{2}TAGS\u{1}{tag}\u{2}")).await;
    }
    let resend = "/api/v1/dead-letters/billing/resend";
    let (status, answer) = post(&rig.server, resend, r#"{"like":{"tag":"x"}}"#).await;
    assert_eq!((status, &*answer), (200, r#"{"group":"billing","resent":2,"open":1}"#));
    let orders = json(&rig.server, "/api/v1/topics/orders/messages").await;
    let bodies =
        orders["messages"].as_array().unwrap().iter().map(|message| message["body"].as_str().unwrap());
    assert_eq!(bodies.collect::<BTreeSet<_>>(), BTreeSet::from(["first", "a", "c"]));
    assert_eq!(
        post(&rig.server, resend, r#"{"like":{"tag":"z"}}"#).await.1,
        r#"{"group":"billing","resent":0,"open":1}"#
    );
    for wrong in [r#"{"like":{}}"#, r#"{"like":{"colour":"x"}}"#, r#"{"like":{"sql":"price >"}}"#] {
        assert_eq!(post(&rig.server, resend, wrong).await.0, 400, "{wrong}");
    }
    rig.server.stop().await;
}

/// Dead letters are sent again to every group that reads their topic of origin, or on request to their own group alone.
#[tokio::test]
async fn dead_letters_go_to_whom_one_says() {
    let rig = rig().await;
    rig.send("orders", 0, "one", "").await;
    for group in ["billing", "archive"] {
        join(&rig, group, "orders").await;
        for queue_id in 0..4 {
            commit(&rig, group, "orders", queue_id, i64::from(queue_id == 0)).await;
        }
    }
    for body in ["a", "b"] {
        rig.send("%DLQ%billing", 0, body, "RETRY_TOPIC\u{1}orders\u{2}").await;
    }
    let letters = json(&rig.server, "/api/v1/dead-letters/billing").await;
    assert_eq!((&letters["open"], &letters["origins"][0]["letters"]), (&2.into(), &2.into()));
    assert_eq!(letters["origins"][0]["groups"], serde_json::json!(["archive", "billing"]));
    let outstanding = async |group: &str| {
        json(&rig.server, &format!("/api/v1/groups/{group}")).await["outstanding"].clone()
    };
    for (wish, billing, archive) in [(r#"{"max":1,"only_to_group":true}"#, 1, 0), (r#"{"max":1}"#, 2, 1)] {
        let (status, answer) = post(&rig.server, "/api/v1/dead-letters/billing/resend", wish).await;
        assert_eq!(status, 200, "{answer}");
        assert_eq!(
            (outstanding("billing").await, outstanding("archive").await),
            (billing.into(), archive.into()),
            "{wish}"
        );
    }
    assert_eq!(get(&rig.server, "/api/v1/dead-letters/nobody").await.0, 404);
    rig.server.stop().await;
}

/// The clock is moved on request, clients stay connected, and an invalid time span moves nothing.
#[tokio::test]
async fn the_clock_is_moved() {
    let rig = rig().await;
    join(&rig, "G", "T").await;
    let before = json(&rig.server, "/api/v1/clock").await;
    assert_eq!(before["skew_ms"], 0);
    let (status, after) = post(&rig.server, "/api/v1/clock", r#"{"advance":"2h 30m"}"#).await;
    let after: Value = serde_json::from_str(&after).unwrap();
    assert_eq!((status, &after["skew_ms"]), (200, &9_000_000.into()));
    assert!(after["now_ms"].as_i64().unwrap() - before["now_ms"].as_i64().unwrap() >= 9_000_000);
    assert_eq!(json(&rig.server, "/api/v1/groups/G").await["clients"].as_array().unwrap().len(), 1);
    for (wish, detail) in [
        (r#"{"advance":"-2h"}"#, "use 1ms to 365d"),
        (r#"{"advance":"soon"}"#, "use 1ms to 365d"),
        (r#"{"advance":7}"#, "expected a string"),
        (r#"{"freez":true}"#, "`freez`; did you mean `freeze`?"),
        (r#"{"scale":-1}"#, "scale must be between 0 and 100000, not -1"),
        (r#"{"to":"2020-01-01T00:00:00Z"}"#, "not a time within the next year"),
        (r#"{"to":"soon"}"#, "not a time within the next year"),
        (r#"{"advance":"#, "unexpected end of input"),
    ] {
        let (status, problem) = post(&rig.server, "/api/v1/clock", wish).await;
        assert_eq!(status, 400, "{wish}: {problem}");
        assert!(problem.contains(detail), "{wish}: {problem}");
    }
    assert_eq!(json(&rig.server, "/api/v1/clock").await["skew_ms"], 9_000_000);
    let (status, problem) = post(&rig.server, "/api/v1/clock", r#"{"advance_to_next":"check"}"#).await;
    assert!(status == 409 && problem.contains("no half message"), "{problem}");
    let now_ms = json(&rig.server, "/api/v1/clock").await["now_ms"].as_i64().unwrap();
    let later = jiff::Timestamp::from_millisecond(now_ms + 86_400_000).unwrap();
    let (status, after) = post(&rig.server, "/api/v1/clock", &format!(r#"{{"to":"{later}"}}"#)).await;
    assert_eq!(status, 200, "{after}");
    let after: Value = serde_json::from_str(&after).unwrap();
    assert!(after["now_ms"].as_i64().unwrap() >= now_ms + 86_400_000, "{after}");
    let (_, still) = post(&rig.server, "/api/v1/clock", r#"{"freeze":true}"#).await;
    let still: Value = serde_json::from_str(&still).unwrap();
    let (_, later) = post(&rig.server, "/api/v1/clock", r#"{"advance":"1s"}"#).await;
    let later: Value = serde_json::from_str(&later).unwrap();
    assert_eq!(later["now_ms"].as_i64().unwrap(), still["now_ms"].as_i64().unwrap() + 1_000);
    assert_eq!((&still["scale"], &later["scale"]), (&0.0.into(), &0.0.into()));
    rig.server.stop().await;
}

/// Metrics have Apache's names and labels; two servers in one process do not see each other's messages.
#[tokio::test]
async fn metrics_are_each_servers_own() {
    let (one, other) = tokio::join!(rig(), rig());
    one.send("T", 0, "body", "").await;
    one.send("T", 0, "body", "").await;
    other.send("T", 0, "body", "").await;
    join(&one, "G", "T").await;
    commit(&one, "G", "T", 0, 1).await;
    let (_, text) = get(&one.server, "/metrics").await;
    let node = r#"cluster="DefaultCluster",node_type="broker",node_id="#;
    for (name, labels, value) in [
        ("rocketmq_messages_in_total", r#"topic="T",is_system="false""#, "2"),
        ("rocketmq_broker_permission", "", "6"),
        ("rocketmq_consumer_connections", r#"language="java","#, "1"),
        (
            "rocketmq_consumer_lag_messages",
            r#"is_retry="false",is_system="false",topic="T",consumer_group="G""#,
            "1",
        ),
        (
            "rocketmq_consumer_inflight_messages",
            r#"is_retry="false",is_system="false",topic="T",consumer_group="G""#,
            "0",
        ),
        ("rocketmq_consumer_ready_messages", r#"topic="T",consumer_group="G""#, "1"),
        ("rocketmq_consumer_outstanding_messages", r#"consumer_group="G",is_system="false""#, "1"),
        ("rocketmq_consumer_delayed_messages", r#"consumer_group="G""#, "0"),
        ("rocketmq_consumer_retrying_messages", r#"consumer_group="G""#, "0"),
        ("rocketmq_consumer_dead_messages", r#"consumer_group="G""#, "0"),
        ("rocketmq_storage_dispatch_behind_bytes", r#"storage_type="local",storage_medium="disk""#, "0"),
    ] {
        let line = text.lines().find(|line| line.starts_with(&format!("{name}{{")) && line.contains(labels));
        let line = line.unwrap_or_else(|| panic!("no {name} with {labels} in\n{text}"));
        assert!(line.contains(node) && line.ends_with(&format!("}} {value}")), "{line}");
    }
    for name in [
        "rocketmq_consumer_lag_latency_milliseconds{",
        "rocketmq_consumer_queueing_latency_milliseconds{",
        "rocketmq_throughput_in_total{",
        "rocketmq_processor_watermark{",
        "rocketmq_topic_number{",
        "rocketmq_consumer_group_number{",
        "rocketmq_storage_size_bytes{",
        "rocketmq_storage_flush_behind_bytes{",
        "rocketmq_storage_message_reserve_time_milliseconds{",
    ] {
        assert!(text.contains(&format!("\n{name}")), "no {name} in\n{text}");
    }
    assert!(text.ends_with("# EOF\n"));
    let (_, text) = get(&other.server, "/metrics").await;
    assert!(
        text.lines().any(|line| line.starts_with("rocketmq_messages_in_total{") && line.ends_with(" 1")),
        "{text}"
    );
    one.server.stop().await;
    other.server.stop().await;
}

/// RocketMQ frames, garbage and endless heads are refused or disconnected, and other clients are not affected.
#[tokio::test]
async fn bytes_that_are_no_http_end_the_connection() {
    let rig = rig().await;
    for bytes in [
        &b"\x00\x00\x01\x02\x00\x00\x00\x10{\"code\":34}"[..],
        b"GET / HTTP/9.9\r\n\r\n",
        b"\r\n\r\n\r\n garbage\r\n\r\n",
        &vec![b'a'; 40_000],
        &[b"GET / HTTP/1.1\r\nHost: localhost\r\n".as_slice(), &b"X: y\r\n".repeat(5_000)].concat(),
    ] {
        let mut stream = connect(&rig.server).await;
        let _ = stream.write_all(bytes).await;
        let answer = read_to_end(&mut stream).await;
        assert!(answer.is_empty() || answer.starts_with("HTTP/1.1 4"), "{answer}");
    }
    assert_eq!(get(&rig.server, "/healthz").await.0, 200);
    rig.server.stop().await;
}

/// However many clients send nothing, or half a request, the next one is answered; the one that was silent longest is
/// disconnected. They do not delay the stop.
#[tokio::test]
async fn silent_clients_hold_up_nothing() {
    let rig = rig().await;
    let mut silent = vec![connect(&rig.server).await];
    let post = b"POST /api/v1/clock HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 99\r\n\r\n{";
    for beginning in [&post[..], b"GET /api/v1/overview HTTP/1.1\r\nHost: loc"] {
        for _ in 0..128 {
            let mut stream = connect(&rig.server).await;
            stream.write_all(beginning).await.unwrap();
            silent.push(stream);
        }
    }
    for path in ["/healthz", "/readyz", "/metrics", "/api/v1/overview"] {
        assert_eq!(get(&rig.server, path).await.0, 200, "{path}");
    }
    assert_eq!(read_to_end(&mut silent[0]).await, "", "it was silent longest");
    rig.server.stop().await;
    for stream in &mut silent {
        read_to_end(stream).await;
    }
}
