//! Every HTTP operation responds as the OpenAPI document says.

use std::collections::BTreeSet;
use std::sync::Arc;

use rmq_lite::remoting::client::{Client, Nothing};
use rmq_lite::remoting::routes::Lane;
use rmq_lite::remoting::{Answer, Call, Routes};
use rmq_lite::wire::code::{request, response};
use rmq_lite::wire::command::Reply;
use rmq_lite::wire::fields::NoHeader;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use crate::kit::{LIMIT, Rig, pull_request, request};
use crate::web::{change, commit, connect, get, json};

pub mod schema;

const JSON: &str = "application/json";

/// Calls operations, validates what goes in and out, and notes what it has seen.
struct Checker<'a> {
    rig: &'a Rig,
    document: Value,
    succeeded: BTreeSet<String>,
    /// Lists in responses to GET by their place: those that were empty, and those that had rows.
    lists: [BTreeSet<String>; 2],
}

impl Checker<'_> {
    /// Calls `operation`, such as `POST /groups/{group}/clone`, with the fixture's names in its path.
    async fn call(&mut self, operation: &str, body: Value) -> Value {
        let (method, target) = operation.split_once(' ').unwrap();
        let (status, text) = if body.is_null() {
            change(&self.rig.server, method, &filled(target), "").await
        } else {
            schema::assert_valid(&self.document, &pointer(operation, "requestBody", JSON), &body);
            change(&self.rig.server, method, &filled(target), &body.to_string()).await
        };
        assert_eq!(status, 200, "{operation}: {text}");
        self.check(operation, JSON, &text)
    }

    fn check(&mut self, operation: &str, media_type: &str, text: &str) -> Value {
        let value =
            serde_json::from_str(text).unwrap_or_else(|cause| panic!("{operation}: {cause} in {text}"));
        schema::assert_valid(&self.document, &pointer(operation, "responses/200", media_type), &value);
        self.succeeded.insert(operation.split('?').next().unwrap().to_owned());
        value
    }

    /// Notes the lists of a response. An empty list would hide a wrong type of its rows.
    fn note_lists(&mut self, place: &str, value: &Value) {
        match value {
            Value::Array(rows) => {
                self.lists[usize::from(!rows.is_empty())].insert(place.to_owned());
                for row in rows {
                    self.note_lists(&format!("{place}[]"), row);
                }
            }
            Value::Object(fields) => {
                for (name, field) in fields {
                    self.note_lists(&format!("{place}.{name}"), field);
                }
            }
            _ => {}
        }
    }

    /// Opens a stream, by HTTP/1.0, whose responses have no chunks.
    async fn open(&self, target: &str) -> BufReader<TcpStream> {
        let mut stream = connect(&self.rig.server).await;
        let head = format!("GET {} HTTP/1.0\r\nHost: localhost\r\n\r\n", filled(target));
        stream.write_all(head.as_bytes()).await.unwrap();
        let mut lines = BufReader::new(stream);
        assert!(line(&mut lines).await.contains(" 200 "), "{target}");
        while line(&mut lines).await != "\r\n" {}
        lines
    }

    /// Validates `count` items of a stream, or all of one that ends before; at least one.
    async fn read(&mut self, target: &str, media_type: &str, mut lines: BufReader<TcpStream>, count: usize) {
        let mut seen = 0;
        while seen < count {
            let line = line(&mut lines).await;
            let item = line.trim_start_matches("data:").trim();
            if item.starts_with('{') {
                self.check(&format!("GET {target}"), media_type, item);
                seen += 1;
            } else if line.is_empty() {
                assert!(seen > 0, "{target} is empty");
                return;
            }
        }
    }
}

async fn line(lines: &mut BufReader<TcpStream>) -> String {
    let mut line = String::new();
    tokio::time::timeout(LIMIT, lines.read_line(&mut line)).await.expect("a line in time").unwrap();
    line
}

/// Returns the path in the document of a path below `/api/v1`.
fn described_path(target: &str) -> String {
    let is_probe = ["/healthz", "/readyz", "/metrics"].contains(&target);
    format!("{}{target}", if is_probe { "" } else { "/api/v1" })
}

fn filled(target: &str) -> String {
    let id = match target.split('/').nth(1) {
        Some("transactions") => "HALF",
        Some("delayed") => "LATER",
        _ => "ID",
    };
    let names = [("{topic}", "T"), ("{group}", "G"), ("{client}", "c@1"), ("{id}", id), ("{name}", "s")];
    names.iter().fold(described_path(target), |path, (name, value)| path.replace(name, value))
}

fn pointer(operation: &str, part: &str, media_type: &str) -> String {
    let (method, target) = operation.split('?').next().unwrap().split_once(' ').unwrap();
    let [path, media_type] = [&described_path(target), media_type].map(|key| key.replace('/', "~1"));
    format!("/paths/{path}/{}/{part}/content/{media_type}/schema", method.to_lowercase())
}

/// Connects a member of group `G` that responds to the broker's requests.
async fn consumer(rig: &Rig) -> Client {
    fn running(_: &Arc<Nothing>, _: Call<NoHeader>) -> Answer {
        let queue = r#"{"brokerName":"broker-a","queueId":0,"topic":"T"}:{"cachedMsgCount":1}"#;
        Ok(Reply::success().body(format!(r#"{{"properties":{{"a":"b"}},"mqTable":{{{queue}}}}}"#)))
    }
    fn consume(_: &Arc<Nothing>, _: Call<NoHeader>) -> Answer {
        Ok(Reply::success().body(r#"{"consumeResult":"CR_SUCCESS","spentTimeMills":1}"#))
    }
    let routes = Routes::new().on(request::GET_CONSUMER_RUNNING_INFO, Lane::Client, running);
    let routes = Arc::new(routes.on(request::CONSUME_MESSAGE_DIRECTLY, Lane::Client, consume));
    let broker = rig.server.endpoints().broker.clone().unwrap();
    let client =
        Client::connect_serving(broker, routes, Arc::new(Nothing), &rig.clock, &rig.life).await.unwrap();
    let subscription = json!({"topic": "T", "subString": "*", "subVersion": 1, "expressionType": "TAG"});
    let group = json!({
        "groupName": "G",
        "consumeType": "CONSUME_PASSIVELY",
        "messageModel": "CLUSTERING",
        "consumeFromWhere": "CONSUME_FROM_FIRST_OFFSET",
        "subscriptionDataSet": [subscription],
    });
    let heartbeat =
        json!({"clientID": "c@1", "consumerDataSet": [group], "producerDataSet": [{"groupName": "shop"}]});
    let lock = r#"{"clientId":"c@1","consumerGroup":"G","mqSet":[{"brokerName":"broker-a","queueId":0,"topic":"T"}]}"#;
    for (code, body) in
        [(request::HEART_BEAT, heartbeat.to_string()), (request::LOCK_BATCH_MQ, lock.to_owned())]
    {
        let response = client.call(request(code, &[]).with_body(body), LIMIT).await.unwrap();
        assert_eq!(response.code, response::SUCCESS, "{:?}", response.remark);
    }
    client
}

#[tokio::test]
async fn every_operation_matches_the_openapi_document() {
    let rig = crate::ha::pair(&[]).await;
    let document = json(&rig.server, "/api/v1/openapi.json").await;
    let mut checker = Checker { rig: &rig, document, succeeded: BTreeSet::new(), lists: Default::default() };
    let mut streams = Vec::new();
    for (target, media_type, count) in [
        ("/events", "text/event-stream", 3),
        ("/events?preview=true", "text/event-stream", 3),
        ("/events?changes=true", "text/event-stream", 1),
        ("/lesson", "text/event-stream", 1),
        ("/requests", "application/jsonl", 6),
        ("/acl/recordings/stream", "application/jsonl", 1),
    ] {
        streams.push((target, media_type, checker.open(target).await, count));
    }
    let _recording = checker.open("/acl/recordings/stream?id=ID").await;

    rig.send("T", 0, "body", "KEYS\u{1}K\u{2}UNIQ_KEY\u{1}ID\u{2}").await;
    rig.send("T", 1, "lite", "__LITE_TOPIC\u{1}L\u{2}UNIQ_KEY\u{1}LITE\u{2}").await;
    rig.send("T", 0, "later", "DELAY\u{1}18\u{2}KEYS\u{1}K\u{2}UNIQ_KEY\u{1}LATER\u{2}").await;
    rig.send("T", 0, "half", "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}p\u{2}UNIQ_KEY\u{1}HALF\u{2}").await;
    for _ in 0..2 {
        rig.send("%DLQ%G", 0, "body", "RETRY_TOPIC\u{1}T\u{2}KEYS\u{1}D\u{2}").await;
    }
    let _consumer = consumer(&rig).await;
    commit(&rig, "G", "T", 0, 0).await;
    rig.ask(pull_request("T", 0, 0, "*", 0)).await;
    change(&rig.server, "PUT", "/api/v1/groups/lite", r#"{"bind_topic": "T"}"#).await;
    crate::surfaces::subscribe(&rig, "lite", "T", &["L"]).await;
    let fault = json!({"name": "s", "at": {"request": "GET_MAX_OFFSET"}, "then": {"delay": "1ms"}});
    checker.call("POST /faults", fault).await;
    rig.ask(request(request::GET_MAX_OFFSET, &[("topic", "T"), ("queueId", "0")])).await;
    checker.call("POST /snapshot", json!({"name": "s"})).await;
    let slide = json!({"name": "n", "title": "t", "language": "en", "steps": ["one"], "parts": []});
    checker.call("POST /lesson", slide).await;
    streams.push(("/export", "application/jsonl", checker.open("/export").await, usize::MAX));
    for (target, media_type, lines, count) in streams {
        checker.read(target, media_type, lines, count).await;
    }

    let policy = |resource| json!({"resource": resource, "actions": ["Pub"], "source_ips": ["127.0.0.1"]});
    for (path, body) in [
        ("/api/v1/acl/users", json!({"name": "u", "password": "p"})),
        ("/api/v1/acl/users/u/policies", json!({"policies": [policy("Topic:T"), policy("*")]})),
    ] {
        assert_eq!(change(&rig.server, "POST", path, &body.to_string()).await.0, 200);
    }
    let mut described = BTreeSet::new();
    for (path, operations) in checker.document["paths"].as_object().unwrap().clone() {
        let target = path.trim_start_matches("/api/v1");
        // These need access control; `security/web/users.rs` validates them.
        if ["/session", "/acl", "/acl/denials"].contains(&target) || target.starts_with("/acl/users") {
            continue;
        }
        described.extend(
            operations.as_object().unwrap().keys().map(|it| format!("{} {target}", it.to_uppercase())),
        );
        if operations["get"]["responses"]["200"]["content"].get(JSON).is_some() {
            let query = match target {
                "/timeline" => "?key=K",
                "/acl/explain" => "?user=u&resource=Topic:T&action=Pub",
                _ => "",
            };
            let response = checker.call(&format!("GET {target}{query}"), Value::Null).await;
            checker.note_lists(target, if target == "/openapi.json" { &Value::Null } else { &response });
        }
    }
    let [empty, filled_lists] = &checker.lists;
    assert!(empty.is_subset(filled_lists), "no example of {:?}", empty.difference(filled_lists));
    for target in ["/metrics", "/messages/{id}/record"] {
        assert_eq!(get(&rig.server, &filled(target)).await.0, 200);
        checker.succeeded.insert(format!("GET {target}"));
    }

    for (operation, body) in [
        ("GET /topics?page=true", Value::Null),
        ("GET /groups?page=true", Value::Null),
        ("GET /dead-letters?page=true", Value::Null),
        ("GET /clock?unanswered=true", Value::Null),
        ("POST /messages", json!({"topic": "U", "body": "b", "tag": "t", "keys": ["k"]})),
        ("POST /await", json!({"topic": "U"})),
        ("POST /expect", json!({"topic": "U", "min": 1, "settle": "1ms"})),
        ("POST /transactions/{id}", json!({"topic": "T", "decision": "commit"})),
        ("POST /delayed/{id}", json!({"topic": "T", "end": "deliver"})),
        ("POST /dead-letters/{group}/resend", json!({"max": 1})),
        ("POST /dead-letters/{group}/purge", Value::Null),
        ("POST /groups/{group}/offsets", json!({"topic": "T", "to": "begin"})),
        ("POST /groups/{group}/clients/{client}/consume", json!({"id": "ID"})),
        ("POST /groups/{group}/clone", json!({"to": "copy"})),
        ("DELETE /groups/{group}/clients/{client}", Value::Null),
        ("PUT /groups/{group}", json!({"bind_topic": "T"})),
        ("PUT /topics/{topic}", json!({"queues": 8})),
        ("DELETE /faults/{name}", Value::Null),
        ("DELETE /faults", Value::Null),
        ("POST /replication", json!({"paused": false})),
        ("POST /clock", json!({"advance": "1s", "wait": false})),
        ("POST /restore", json!({"name": "s"})),
        ("DELETE /snapshots/{name}", Value::Null),
        ("POST /topics/{topic}/empty", Value::Null),
        ("DELETE /topics/{topic}", Value::Null),
        ("POST /seed", json!({"topic": "T", "body": "m"})),
        ("POST /reset", json!({})),
        ("POST /idle", json!({})),
        ("POST /lesson/control", json!({"action": "stop"})),
    ] {
        checker.call(operation, body).await;
    }
    let group =
        request(request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[]).with_body(r#"{"groupName":"offline"}"#);
    assert_eq!(rig.ask(group).await.code, response::SUCCESS);
    let (_, deleted) = change(&rig.server, "DELETE", "/api/v1/groups/offline", "").await;
    checker.check("DELETE /groups/{group}", JSON, &deleted);
    let queues = [("readQueueNums", "1"), ("writeQueueNums", "1"), ("perm", "6"), ("order", "false")];
    let names = [("topic", "C"), ("defaultTopic", "TBW102"), ("topicFilterType", "SINGLE_TAG")];
    let fields = [&queues[..], &names, &[("attributes", "+cleanup.policy=COMPACTION")]].concat();
    assert_eq!(rig.ask(request(request::UPDATE_AND_CREATE_TOPIC, &fields)).await.code, response::SUCCESS);
    let (_, compacted) = change(&rig.server, "POST", "/api/v1/topics/C/compact", "").await;
    checker.check("POST /topics/{topic}/compact", JSON, &compacted);
    assert!(checker.succeeded == described, "not called: {:?}", described.difference(&checker.succeeded));

    for (path, body, evidence_type) in [
        ("await", r#"{"topic": "T", "timeout": "1ms"}"#, "AwaitEvidence"),
        ("expect", r#"{"topic": "T", "min": 1, "settle": "1ms", "timeout": "1ms"}"#, "ExpectEvidence"),
    ] {
        let (status, text) = change(&rig.server, "POST", &format!("/api/v1/{path}"), body).await;
        assert!(status >= 400, "{text}");
        let members: serde_json::Map<String, Value> = serde_json::from_str(&text).unwrap();
        let is_standard =
            |name: &str| ["type", "title", "status", "code", "params", "detail"].contains(&name);
        let (problem, evidence) = members.into_iter().partition(|(name, _)| is_standard(name));
        for (name, members) in [("Problem", problem), (evidence_type, evidence)] {
            schema::assert_valid(
                &checker.document,
                &format!("/components/schemas/{name}"),
                &Value::Object(members),
            );
        }
    }
    drop(checker);
    rig.server.stop().await;
}
