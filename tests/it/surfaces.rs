//! Priority messages, lite topics and compacted topics in the terminal, the HTTP API, assertions, seeds and the doctor.

use rmq_lite::wire::code::{request as code, response};
use rmq_lite::wire::message::MessageRecord;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::cli::Home;

use crate::figures::{console, http};
use crate::kit::{Rig, pull_request, request};
use crate::terminal::shell;
use crate::verdicts::{get, post_ok, settings};
use crate::web;

/// Lite group `agents` has consumed one of Ann's three messages. Bob's has no reader.
const SEED: &str = "
topics:
  - {name: chats, type: lite, queues: 2, lite_expiration_minutes: 60}
  - {name: alerts, type: priority, queues: 3}
  - {name: prices, compacted: true}
groups:
  - {name: agents, bind_topic: chats, lite_model: exclusive}
messages:
  - {topic: chats, body: hello, key: ann-0, lite_topic: ann}
  - {topic: chats, body: hello, key: bob-0, lite_topic: bob}
  - {topic: chats, body: hello, key: ann-1, lite_topic: ann}
  - {topic: chats, body: hello, key: ann-2, lite_topic: ann}
  - {topic: alerts, body: low, priority: 0}
  - {topic: alerts, body: high, priority: 9}
  - {topic: prices, body: 1, key: tea}
  - {topic: prices, body: 2, key: tea}
offsets:
  - {group: agents, topic: chats, lite_topic: ann, offset: 1}
";

async fn seed(rig: &Rig, text: &str) -> (u16, Value) {
    let (status, response) = web::post(&rig.server, "/api/v1/seed", text).await;
    (status, serde_json::from_str(&response).unwrap())
}

async fn seeded() -> Rig {
    let rig = Rig::with(settings()).await;
    post_ok(&rig, "clock", json!({"freeze": true})).await;
    let (status, response) = seed(&rig, SEED).await;
    assert_eq!(status, 200, "{response}");
    rig
}

fn address(rig: &Rig) -> &str {
    rig.server.endpoints().web.as_ref().unwrap().trim_start_matches("http://")
}

/// Subscribes client `c` to lite topics.
pub async fn subscribe(rig: &Rig, group: &str, topic: &str, names: &[&str]) {
    let change = json!({"action": "COMPLETE_ADD", "clientId": "c", "group": group, "topic": topic, "liteTopicSet": names});
    let body = json!({"subscriptionSet": [change]}).to_string();
    let response = rig.ask(request(code::LITE_SUBSCRIPTION_CTL, &[]).with_body(body)).await;
    assert_eq!(response.code, response::SUCCESS, "{:?}", response.remark);
}

/// Receives one message of `chats` for `agents`; returns its key and the time of the delivery.
async fn receive(rig: &Rig) -> (String, String) {
    let fields = [
        ("clientId", "c"),
        ("consumerGroup", "agents"),
        ("topic", "chats"),
        ("maxMsgNum", "1"),
        ("invisibleTime", "600000"),
        ("pollTime", "15000"),
    ];
    let response = rig.ask(request(code::POP_LITE_MESSAGE, &fields)).await;
    assert_eq!(response.code, response::SUCCESS, "{:?}", response.remark);
    let key = MessageRecord::decode(&response.body).unwrap().property("KEYS").unwrap().to_owned();
    (key, response.fields.get("popTime").unwrap().to_owned())
}

/// Acknowledges the first message of lite topic `ann` that `agents` has not consumed.
async fn acknowledge(rig: &Rig, time: &str) {
    let offset =
        get(rig, "topics/chats/lite-topics").await["lite_topics"][0]["groups"][0]["committed"].to_string();
    let receipt = format!("0 {time} 600000 999 0 broker-a 0 {offset}");
    let fields = [
        ("consumerGroup", "agents"),
        ("topic", "chats"),
        ("liteTopic", "ann"),
        ("queueId", "0"),
        ("offset", &offset),
        ("extraInfo", &receipt),
    ];
    assert_eq!(rig.ask(request(code::ACK_MESSAGE, &fields)).await.code, response::SUCCESS);
}

/// Returns the keys of `chats` with their states for `agents`; `-` if the message does not concern that group.
async fn states(rig: &Rig) -> String {
    let page = get(rig, "topics/chats/messages").await;
    let state = |it: &Value| {
        format!("{}={}", it["keys"][0].as_str().unwrap(), it["groups"][0]["state"].as_str().unwrap_or("-"))
    };
    page["messages"].as_array().unwrap().iter().map(state).collect::<Vec<_>>().join(" ")
}

async fn figures(rig: &Rig) -> Value {
    let group = get(rig, "groups/agents").await;
    json!([group["lag"], group["outstanding"], group["in_flight"]])
}

async fn findings(rig: &Rig) -> Vec<Value> {
    get(rig, "doctor").await["findings"].as_array().unwrap().clone()
}

async fn says(rig: &Rig, line: &str) -> String {
    let output = shell(&rig.server, line).await;
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

async fn refuses(rig: &Rig, line: &str, reason: &str) {
    let output = shell(&rig.server, line).await;
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains(reason), "{line}: {error}");
}

#[tokio::test]
async fn the_terminal_sends_shows_and_filters_the_types() {
    let rig = Rig::with(settings()).await;
    let line = "rmq-lite topic create alerts --type priority --queues 3 && rmq-lite send alerts low --priority 0 && \
                rmq-lite send alerts high --priority 7";
    assert!(says(&rig, line).await.ends_with("queue 2, offset 0\n"));
    let line = "rmq-lite topic create chats --type lite --lite-expiration 30 && rmq-lite send chats hi --lite-topic ann && \
                rmq-lite send chats ho --lite-topic bob && rmq-lite group create agents --bind-topic chats --lite-model wildcard";
    let shown = says(&rig, line).await;
    assert!(
        ["30 minutes", "lite topic \"bob\"", "wildcard"].iter().all(|text| shown.contains(text)),
        "{shown}"
    );
    for (topic, count) in [("alerts", 2), ("chats", 2)] {
        post_ok(&rig, "await", json!({"topic": topic, "count": count, "timeout": "20s"})).await;
    }
    let pending =
        json!({"topic": "chats", "group": "agents", "state": "pending", "count": 2, "timeout": "20s"});
    post_ok(&rig, "await", pending).await;
    for (line, wanted, unwanted) in [
        ("tail alerts --priority 7", "priority=7  high", "low"),
        ("tail chats --lite-topic ann", "lite=ann  hi", "bob"),
        ("consume alerts -g pagers --priority 0", "low", "high"),
        ("message list chats --lite-topic bob", "lite topic", "ann"),
        ("topic lite chats --max 1", "--after", "bob"),
        ("topic lite chats --after ann", "bob", "--after"),
        ("topic list --all", "LITE", "%LMQ%"),
        ("offset list", "agents", "%LMQ%"),
        ("offset show agents", "rmq-lite topic lite chats", "%LMQ%"),
        ("group set agents --bind-topic ''", "agents", "wildcard"),
        (
            "tail chats --lite-topic ann --json | rmq-lite send copies --json-lines",
            "\"ann\" of topic \"copies\"",
            "bob",
        ),
    ] {
        let shown = says(&rig, &format!("rmq-lite {line}")).await;
        assert!(shown.contains(wanted) && !shown.contains(unwanted), "{line}: {shown}");
    }
    let copy =
        post_ok(&rig, "await", json!({"topic": "copies", "lite_topic": "ann", "timeout": "20s"})).await;
    assert_eq!(copy["messages"][0]["properties"]["INNER_MULTI_DISPATCH"], "%LMQ%$copies$ann");

    says(&rig, "rmq-lite topic create prices --compacted && rmq-lite topic set prices --queues 5").await;
    let sent = says(&rig, "rmq-lite send prices 1 --key tea --count 3 --json").await;
    let queues: Vec<Value> =
        sent.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()["queue_id"].clone()).collect();
    assert!(queues.iter().all(|queue| *queue == queues[0]), "a key stays in one queue: {sent}");

    for (line, reason) in [
        ("send alerts x --priority 1 --delay 1s", "both `priority` and `delay`"),
        ("send alerts x --priority -1", "-1 is not in 0.."),
        ("send chats x --lite-topic a/b", "not a valid name"),
        ("group create plain --lite-model exclusive", "not a lite group"),
    ] {
        refuses(&rig, &format!("rmq-lite {line}"), reason).await;
    }
    rig.server.stop().await;
}

#[tokio::test]
async fn figures_and_states_of_a_lite_group_come_from_its_lite_offsets() {
    let rig = seeded().await;
    refuses(&rig, "rmq-lite consume chats -g agents", "consumes lite topics").await;
    assert_eq!(figures(&rig).await, json!([2, 2, 0]));
    assert_eq!(states(&rig).await, "ann-0=unknown bob-0=- ann-1=pending ann-2=pending");

    subscribe(&rig, "agents", "chats", &["ann"]).await;
    let (key, time) = receive(&rig).await;
    assert_eq!((&*key, figures(&rig).await), ("ann-1", json!([2, 2, 1])));
    assert_eq!(states(&rig).await, "ann-0=unknown bob-0=- ann-1=in_flight ann-2=pending");
    assert_eq!(http(address(&rig), "POST", "idle", &json!({"timeout": "1ms"})).await.0, 408);
    acknowledge(&rig, &time).await;
    acknowledge(&rig, &receive(&rig).await.1).await;
    let wanted =
        json!({"topic": "chats", "lite_topic": "ann", "group": "agents", "state": "consumed", "count": 2});
    let consumed = post_ok(&rig, "await", wanted).await;
    assert_eq!(figures(&rig).await, json!([0, 0, 0]));
    post_ok(&rig, "idle", json!({"timeout": "20s"})).await;
    post_ok(&rig, "expect", json!({"topic": "chats", "order": {"by": "lite_topic"}, "settle": "1ms"})).await;
    let message = get(&rig, &format!("messages/{}", consumed["messages"][0]["id"].as_str().unwrap())).await;
    let steps: Vec<_> = message["timeline"].as_array().unwrap().iter().map(|step| &step["what"]).collect();
    assert_eq!(steps, ["sent", "stored", "delivered", "consumed"]);

    let wanted =
        json!({"topic": "chats", "key": "bob-0", "group": "agents", "state": "consumed", "timeout": "1ms"});
    let (_, problem) = http(address(&rig), "POST", "await", &wanted).await;
    assert!(problem["detail"].as_str().unwrap().contains("subscribes to lite topic \"bob\""), "{problem}");

    refuses(&rig, "rmq-lite offset reset agents --topic chats --to earliest --yes", "`--lite-topic`").await;
    says(&rig, "rmq-lite offset reset agents --topic chats --lite-topic ann --to earliest --yes").await;
    assert_eq!(states(&rig).await, "ann-0=pending bob-0=- ann-1=pending ann-2=pending");
    assert_eq!(receive(&rig).await.0, "ann-0");
    post_ok(&rig, "groups/agents/offsets", json!({"topic": "chats", "lite_topic": "ann", "to": "end"})).await;
    assert_eq!(figures(&rig).await, json!([0, 0, 0]));
    rig.server.stop().await;
}

#[tokio::test]
async fn both_backends_agree_on_lite_topics() {
    let rig = seeded().await;
    subscribe(&rig, "agents", "chats", &["ann"]).await;
    receive(&rig).await;
    let (_console, remote) = console(&rig).await;
    let both = async |method: &str, path: &str, body: Value| {
        let mut responses =
            [http(address(&rig), method, path, &body).await, http(&remote, method, path, &body).await];
        for (_, response) in &mut responses {
            response.as_object_mut().map(|fields| fields.remove("messages_out"));
        }
        assert_eq!(responses[0], responses[1], "{method} {path}");
        responses[0].1.clone()
    };
    let page = both("GET", "topics/chats/lite-topics?max=1", Value::Null).await;
    assert_eq!(
        json!([page["total"], page["next"], page["lite_topics"][0]["name"]]),
        json!([2, "ann", "ann"])
    );
    let reader = &page["lite_topics"][0]["groups"][0];
    assert_eq!(json!([reader["lag"], reader["in_flight"], reader["subscribers"]]), json!([2, 1, ["c"]]));
    let page = both("GET", "topics/chats/lite-topics?after=ann&contains=b", Value::Null).await;
    assert_eq!(
        json!([page["matches"], page["next"], page["lite_topics"][0]["groups"]]),
        json!([1, null, []])
    );
    let topic = both("GET", "topics/chats", Value::Null).await;
    assert_eq!(json!([topic["lite_parent"], topic["lag"], topic["groups"][0]["lag"]]), json!([true, 2, 2]));
    let group = both("GET", "groups/agents", Value::Null).await;
    assert_eq!(
        json!([group["lite"], group["queues"]]),
        json!([{"topic": "chats", "model": "exclusive"}, []])
    );
    assert!(!both("GET", "topics", Value::Null).await.to_string().contains("%LMQ%"));

    let reset = |name: &str| json!({"topic": "chats", "lite_topic": name, "to": "end", "dry_run": true});
    both("POST", "groups/agents/offsets", reset("ann")).await;
    for (method, path, body, code) in [
        ("POST", "groups/agents/offsets", reset("nobody"), "lite-topic-not-found"),
        ("POST", "groups/agents/clone", json!({"to": "copy"}), "lite-group-not-cloned"),
        ("PUT", "topics/chats", json!({"compacted": true}), "compaction-fixed"),
        ("PUT", "topics/chats", json!({"lite_expiration_minutes": -1}), "lite-expiration-out-of-range"),
        ("GET", "topics/chats/lite-topics?max=1001", Value::Null, "count-out-of-range"),
        ("GET", "topics/nothing/lite-topics", Value::Null, "topic-not-found"),
    ] {
        assert_eq!(both(method, path, body).await["code"], code);
    }
    assert_eq!(
        both("PUT", "groups/agents", json!({"lite_model": "shared"})).await["lite"]["model"],
        "shared"
    );
    rig.server.stop().await;
}

async fn export(rig: &Rig) -> String {
    let mut stream = web::connect(&rig.server).await;
    stream.write_all(b"GET /api/v1/export HTTP/1.0\r\nHost: localhost\r\n\r\n").await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response.split_once("\r\n\r\n").unwrap().1.to_owned()
}

/// Checks that the server holds what [`SEED`] describes.
async fn assert_seeded(rig: &Rig, round: &str) {
    let page = get(rig, "topics/chats/lite-topics").await;
    let messages = |row: &Value| row["max_offset"].as_i64().unwrap() - row["min_offset"].as_i64().unwrap();
    let rows: Vec<_> = page["lite_topics"].as_array().unwrap().iter().map(messages).collect();
    assert_eq!((rows, figures(rig).await), (vec![3, 1], json!([2, 2, 0])), "{round}");
    assert_eq!(get(rig, "groups/agents").await["lite"]["model"], "exclusive", "{round}");
    assert_eq!(get(rig, "topics/chats").await["lite_expiration_minutes"], 60, "{round}");
    assert_eq!(get(rig, "topics/prices").await["compacted"], true, "{round}");
    let high = &get(rig, "topics/alerts/messages?priority=9").await["messages"][0];
    assert_eq!(json!([high["body"], high["priority"], high["queue_id"]]), json!(["high", 9, 2]), "{round}");
}

#[tokio::test]
async fn seeds_exports_and_snapshots_carry_the_types() {
    let rig = seeded().await;
    assert_seeded(&rig, "typed").await;
    post_ok(&rig, "snapshot", json!({"name": "s"})).await;
    // While a consumer is online, the offsets of its lite topics go on counting.
    web::join(&rig, "agents", "chats").await;
    subscribe(&rig, "agents", "chats", &["ann"]).await;
    acknowledge(&rig, &receive(&rig).await.1).await;
    post_ok(&rig, "restore", json!({"name": "s"})).await;
    assert_seeded(&rig, "restored").await;
    let exported = export(&rig).await;
    assert_eq!(seed(&rig, &exported).await.0, 200);
    assert_seeded(&rig, "exported").await;
    assert_eq!(receive(&rig).await.0, "ann-1");

    let (_, response) =
        seed(&rig, &SEED.replace("lite_topic: ann, offset: 1", "lite_topic: ann, offset: 4")).await;
    assert!(response.to_string().contains("ends at 3"), "{response}");
    let (status, response) = seed(&rig, &SEED.replace("body: 2, key: tea", "body: 2")).await;
    assert!(status == 400 && response.to_string().contains("needs a key"), "{response}");
    rig.server.stop().await;

    let home = Home::new();
    std::fs::write(home.path("all.jsonl"), exported).unwrap();
    let (file, first, second) = (home.path("all.jsonl"), home.path("first"), home.path("second"));
    let [file, first, second] = [&file, &first, &second].map(|path| path.display().to_string());
    home.says(&format!(
        "rmq-lite store import '{file}' '{first}/broker' && rmq-lite store export '{first}/broker' -o '{file}.2' && \
         rmq-lite store import '{file}.2' '{second}/broker'"
    ));
    let rig = crate::verdicts::rig_in(&home.path("second")).await;
    assert_seeded(&rig, "imported").await;
    rig.server.stop().await;
}

#[tokio::test]
async fn compacted_messages_are_not_pending() {
    let rig = seeded().await;
    let queue = &get(&rig, "topics/prices/messages").await["messages"][0];
    let queue_id = i32::try_from(queue["queue_id"].as_i64().unwrap()).unwrap();
    assert!(http(address(&rig), "PUT", "groups/shops", &json!({})).await.0 < 300);
    web::commit(&rig, "shops", "prices", queue_id, 0).await;
    post_ok(&rig, "topics/prices/compact", json!({})).await;
    let (group, topic) = (get(&rig, "groups/shops").await, get(&rig, "topics/prices").await);
    assert_eq!(json!([group["lag"], group["outstanding"], topic["messages"]]), json!([1, 1, 1]));
    assert!(findings(&rig).await.iter().all(|finding| finding["id"] != "offset-outside-queue"));
    rig.server.stop().await;
}

#[tokio::test]
async fn the_doctor_explains_lite_topics_and_priorities() {
    let rig = seeded().await;
    web::join(&rig, "agents", "chats").await;
    subscribe(&rig, "agents", "chats", &["ann"]).await;
    receive(&rig).await;
    web::post(&rig.server, "/api/v1/messages", r#"{"topic": "alerts", "body": "x", "priority": 1}"#).await;
    web::join(&rig, "pullers", "alerts").await;
    rig.ask(pull_request("alerts", 0, 0, "*", 0)).await;
    let about_types = async || {
        let mut found = findings(&rig).await;
        found
            .retain(|finding| ["chats", "alerts"].iter().any(|topic| finding["evidence"]["topic"] == *topic));
        // `web::join` subscribes to tags that no message has.
        found.retain(|finding| finding["id"] != "filter-without-match");
        // Conveniences.
        found.retain(|finding| finding["evidence"]["commands"].is_null());
        found
    };
    let kinds =
        |found: &[Value]| found.iter().map(|it| it["id"].as_str().unwrap().to_owned()).collect::<Vec<_>>();
    let found = about_types().await;
    assert_eq!(kinds(&found), ["priority-ignored", "lite-topic-unsubscribed"]);
    assert_eq!(found[1]["evidence"]["lite_topics"], json!(["bob"]));

    post_ok(&rig, "clock", json!({"advance": "61s", "wait": false})).await;
    let blocked = about_types().await.remove(0);
    assert_eq!(json!([blocked["id"], blocked["evidence"]["waiting"]]), json!(["lite-topic-blocked", 1]));
    let remedy = blocked["remedy"].as_str().unwrap().split('`').nth(1).unwrap();
    says(&rig, &format!("{remedy} --yes")).await;
    assert_eq!(receive(&rig).await.0, "ann-2");
    subscribe(&rig, "agents", "chats", &["ann", "bob"]).await;
    assert_eq!(kinds(&about_types().await), ["priority-ignored"]);
    rig.server.stop().await;
}
