//! Lite topics over remoting, as Apache's proxy uses them: subscriptions, receiving, expiry, administration, and restarts.

use std::sync::Arc;

use rmq_lite::clock::Clock;
use rmq_lite::config::{Choices, Role, Settings};
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::remoting::client::Client;
use rmq_lite::remoting::routes::{Call, Lane};
use rmq_lite::remoting::{Answer, Peer, Routes, Service};
use rmq_lite::server::Server;
use rmq_lite::wire::body::route::TopicRouteData;
use rmq_lite::wire::code::{request as code, response};
use rmq_lite::wire::command::{Command, Reply, Request};
use rmq_lite::wire::fastjson;
use rmq_lite::wire::header::lite::NotifyUnsubscribeLiteRequestHeader;
use rmq_lite::wire::message::MessageRecord;
use rmq_lite_acl::Credentials;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::cli::Home;
use crate::kit::{LIMIT, pull_request, request, send_request};
use crate::terminal::shell;
use crate::web;

mod between_tests;

const PARENT: &str = "P";
const GROUP: &str = "g";

/// A connection that stands for Apache's proxy.
struct Proxy {
    client: Client,
    /// Client ID and lite topic of each eviction.
    evictions: mpsc::UnboundedReceiver<(String, String)>,
    _life: Lifecycle,
}

struct Evictions(mpsc::UnboundedSender<(String, String)>);

impl Service for Evictions {
    fn disconnected(&self, _: &Arc<Peer>) {}
}

#[derive(Debug)]
struct Received {
    body: String,
    lite_topic: String,
    offset: String,
    attempt: i32,
    receipt: String,
    physical_offset: i64,
}

fn bodies(messages: &[Received]) -> Vec<&str> {
    messages.iter().map(|message| &*message.body).collect()
}

fn attempts(messages: &[Received]) -> Vec<(&str, i32)> {
    messages.iter().map(|message| (&*message.body, message.attempt)).collect()
}

fn outcome(response: &Command) -> (i32, &str) {
    (response.code, response.remark.as_deref().unwrap_or_default())
}

fn send(lite_topic: &str, body: &str) -> Request {
    send_request(PARENT, 0, &format!("__LITE_TOPIC\u{1}{lite_topic}\u{2}")).with_body(body.to_owned())
}

fn sync(client_id: &str, action: &str, names: &[&str], option: &Value) -> Request {
    let entry = json!({
        "action": action, "clientId": client_id, "group": GROUP, "topic": PARENT, "liteTopicSet": names, "offsetOption": option,
    });
    request(code::LITE_SUBSCRIPTION_CTL, &[]).with_body(json!({"subscriptionSet": [entry]}).to_string())
}

fn pop(client_id: &str, max: &str, poll_ms: &str, attempt_id: &str) -> Request {
    let fields = [
        ("clientId", client_id),
        ("consumerGroup", GROUP),
        ("topic", PARENT),
        ("maxMsgNum", max),
        ("invisibleTime", "600000"),
        ("pollTime", poll_ms),
        ("attemptId", attempt_id),
    ];
    request(code::POP_LITE_MESSAGE, &fields)
}

fn about(code: i32, message: &Received, more: &[(&'static str, &str)]) -> Request {
    let fields = [
        ("consumerGroup", GROUP),
        ("topic", PARENT),
        ("queueId", "0"),
        ("liteTopic", &*message.lite_topic),
        ("offset", &*message.offset),
        ("extraInfo", &*message.receipt),
    ];
    request(code, &[&fields[..], more].concat())
}

fn create_group(attributes: &Value) -> Request {
    let config = json!({"groupName": GROUP, "attributes": attributes});
    request(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[]).with_body(config.to_string())
}

fn create_parent(attributes: &str) -> Request {
    let fields = [
        ("topic", PARENT),
        ("defaultTopic", "TBW102"),
        ("readQueueNums", "2"),
        ("writeQueueNums", "2"),
        ("perm", "6"),
        ("topicFilterType", "SINGLE_TAG"),
        ("attributes", attributes),
    ];
    request(code::UPDATE_AND_CREATE_TOPIC, &fields)
}

fn messages(response: &Command) -> Vec<Received> {
    let field = |name| response.fields.get(name).unwrap_or_default();
    let records = MessageRecord::decode_all(&response.body).map(Result::unwrap);
    let received = records.zip(field("orderCountInfo").split(';')).map(|(record, retries)| {
        let offset = record.property("INNER_MULTI_QUEUE_OFFSET").unwrap().to_owned();
        Received {
            body: String::from_utf8_lossy(record.body).into(),
            lite_topic: record.property("__LITE_TOPIC").unwrap().to_owned(),
            attempt: retries.parse::<i32>().unwrap() + 1,
            receipt: format!(
                "0 {} {} 999 0 b 0 {offset} {}",
                field("popTime"),
                field("invisibleTime"),
                record.physical_offset
            ),
            physical_offset: record.physical_offset,
            offset,
        }
    });
    received.collect()
}

impl Proxy {
    async fn connect(address: &str) -> Self {
        let (sender, evictions) = mpsc::unbounded_channel();
        let evicted = |to: &Arc<Evictions>, call: Call<NotifyUnsubscribeLiteRequestHeader>| {
            let _ = to.0.send((call.header.client_id.to_string(), call.header.lite_topic.to_string()));
            Answer::Ok(Reply::success())
        };
        let routes = Arc::new(Routes::new().on(code::NOTIFY_UNSUBSCRIBE_LITE, Lane::Client, evicted));
        let (clock, life) = (Clock::new(), Lifecycle::new());
        let client = Client::connect_serving(address, routes, Arc::new(Evictions(sender)), &clock, &life);
        Self { client: client.await.unwrap(), evictions, _life: life }
    }

    async fn call(&self, request: Request) -> Command {
        self.client.call(request, LIMIT).await.unwrap()
    }

    async fn ok(&self, request: Request) -> Command {
        let response = self.call(request).await;
        assert_eq!(response.code, response::SUCCESS, "{:?}", response.remark);
        response
    }

    async fn json(&self, code: i32, fields: &[(&'static str, &str)]) -> Value {
        serde_json::from_slice(&self.ok(request(code, fields)).await.body).unwrap()
    }

    /// Sends each body to the lite topic that its first letter names.
    async fn send(&self, bodies: &[&str]) {
        for body in bodies {
            self.ok(send(&body[..1], body)).await;
        }
    }

    async fn sync(&self, client_id: &str, action: &str, names: &[&str]) {
        self.ok(sync(client_id, action, names, &Value::Null)).await;
    }

    async fn join(&self, group: &str) {
        let consumer =
            json!({"groupName": group, "subscriptionDataSet": [{"topic": PARENT, "subString": "*"}]});
        let heartbeat = json!({"clientID": "c", "consumerDataSet": [consumer]});
        self.ok(request(code::HEART_BEAT, &[]).with_body(heartbeat.to_string())).await;
    }

    /// Returns what a client can get now.
    async fn receive(&self, client_id: &str) -> Vec<Received> {
        let response = self.call(pop(client_id, "32", "0", "")).await;
        assert!(matches!(response.code, response::SUCCESS | response::POLLING_TIMEOUT), "{response:?}");
        messages(&response)
    }

    async fn ack(&self, messages: &[Received]) {
        for message in messages {
            self.ok(about(code::ACK_MESSAGE, message, &[])).await;
        }
    }

    /// Receives and acknowledges what a client can get now.
    async fn consume(&self, client_id: &str) -> Vec<String> {
        let messages = self.receive(client_id).await;
        self.ack(&messages).await;
        messages.into_iter().map(|message| message.body).collect()
    }

    async fn max_offset(&self, lite_topic: &str) -> Value {
        let fields = [("parentTopic", PARENT), ("liteTopic", lite_topic)];
        self.json(code::GET_LITE_TOPIC_INFO, &fields).await["topicOffset"]["maxOffset"].take()
    }

    async fn eviction(&mut self) -> (String, String) {
        tokio::time::timeout(LIMIT, self.evictions.recv()).await.unwrap().unwrap()
    }
}

fn choices(keys: &[(&str, &str)]) -> Choices {
    let all = [("brokerName", "b")].iter().chain(keys);
    Choices {
        set: all.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
        namesrv_port: Some(0),
        broker_port: Some(0),
        web_port: Some(0),
        ..Settings::ephemeral().choices
    }
}

async fn start_with(choices: Choices) -> (Server, Proxy) {
    let server = Server::start(Settings::resolve(Role::Everything, choices).unwrap()).await.unwrap();
    let proxy = Proxy::connect(server.endpoints().broker.as_deref().unwrap()).await;
    (server, proxy)
}

/// Starts a server with the parent topic, and with the group bound to it.
async fn start(keys: &[(&str, &str)], mut attributes: Value) -> (Server, Proxy) {
    let (server, proxy) = start_with(choices(keys)).await;
    attributes["+lite.bind.topic"] = PARENT.into();
    proxy.ok(create_parent("+message.type=LITE")).await;
    proxy.ok(create_group(&attributes)).await;
    (server, proxy)
}

async fn run(server: &Server, words: &str) -> String {
    let output = shell(server, &format!("rmq-lite {words}")).await;
    assert!(output.status.success(), "{words}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

async fn until<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let found = async {
        loop {
            if let Some(found) = look().await {
                return found;
            }
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(LIMIT, found).await.unwrap_or_else(|_| panic!("timed out before {what}"))
}

/// Sends a request that must wait, does something once it waits, and returns its response.
async fn woken_by(
    server: &Server,
    proxy: &Proxy,
    waiting: Request,
    action: impl Future<Output = ()>,
) -> Command {
    let action = async {
        until("the request waits", async || (server.broker()?.held_pulls() > 0).then_some(())).await;
        action.await;
    };
    tokio::join!(proxy.ok(waiting), action).0
}

#[tokio::test]
async fn each_lite_topic_is_delivered_in_order_to_its_subscribers() {
    let (server, proxy) = start(&[], json!({})).await;
    proxy.send(&["a0", "b0", "a1", "z0"]).await;
    proxy.sync("one", "PARTIAL_ADD", &["a", "b"]).await;
    proxy.sync("two", "COMPLETE_ADD", &["a"]).await;
    let first = proxy.receive("one").await;
    assert_eq!(bodies(&first), ["a0", "a1", "b0"]);

    proxy.send(&["a2", "b1"]).await;
    proxy.ack(&first[1..]).await;
    assert!(proxy.receive("two").await.is_empty(), "a0 blocks its lite topic for the whole group");
    assert_eq!(proxy.consume("one").await, ["b1"]);
    proxy.ack(&first[..1]).await;
    assert_eq!(proxy.consume("two").await, ["a2"]);
    assert!(proxy.receive("one").await.is_empty());

    proxy.sync("one", "COMPLETE_ADD", &["z"]).await;
    proxy.sync("two", "COMPLETE_REMOVE", &[]).await;
    proxy.send(&["a3", "b2"]).await;
    assert_eq!(proxy.consume("one").await, ["z0"]);
    assert!(proxy.receive("two").await.is_empty());
    proxy.sync("two", "PARTIAL_ADD", &["a", "b"]).await;
    proxy.sync("two", "PARTIAL_REMOVE", &["b"]).await;
    assert_eq!(proxy.consume("two").await, ["a3"]);
    server.stop().await;
}

#[tokio::test]
async fn a_long_poll_ends_when_a_message_can_be_received() {
    let (server, proxy) = start(&[], json!({})).await;
    let wait = || pop("c", "1", "500000", "");
    proxy.send(&["a0", "a1"]).await;
    let first =
        messages(&woken_by(&server, &proxy, wait(), proxy.sync("c", "PARTIAL_ADD", &["a", "b"])).await);
    let second = messages(&woken_by(&server, &proxy, wait(), proxy.ack(&first)).await);
    assert_eq!((bodies(&first), bodies(&second)), (vec!["a0"], vec!["a1"]));

    let fields = [
        ("consumerGroup", GROUP),
        ("topic", PARENT),
        ("queueId", "-1"),
        ("pollTime", "500000"),
        ("isLiteConsumer", "true"),
        ("clientId", "c"),
    ];
    let notified =
        woken_by(&server, &proxy, request(code::NOTIFICATION, &fields), proxy.send(&["z0", "b0"])).await;
    assert_eq!(notified.fields.get("hasMsg"), Some("true"));
    assert_eq!(proxy.consume("c").await, ["b0"]);
    let third = messages(&woken_by(&server, &proxy, wait(), proxy.send(&["b1"])).await);
    assert_eq!(bodies(&third), ["b1"]);
    server.stop().await;
}

/// Acknowledgements race with the receives of other clients, which is how a lite topic gets stuck on Apache.
#[tokio::test(flavor = "multi_thread")]
async fn concurrent_clients_get_every_message_once_and_in_order() {
    const COUNT: usize = 600;
    let (server, proxy) = start(&[("flushDiskType", "SYNC_FLUSH")], json!({})).await;
    let received = std::sync::Mutex::new(Vec::new());
    let consume = async |client_id| {
        let proxy = Proxy::connect(server.endpoints().broker.as_deref().unwrap()).await;
        proxy.sync(client_id, "COMPLETE_ADD", &["a", "b", "c"]).await;
        while received.lock().unwrap().len() < COUNT {
            let batch = messages(&proxy.call(pop(client_id, "5", "100", "")).await);
            received
                .lock()
                .unwrap()
                .extend(batch.iter().map(|it| (it.lite_topic.clone(), it.offset.clone())));
            proxy.ack(&batch).await;
        }
    };
    let sends =
        futures_util::future::join_all((0..COUNT).map(|at| proxy.ok(send(["a", "b", "c"][at % 3], "m"))));
    let all = async { tokio::join!(sends, consume("one"), consume("two"), consume("three")) };
    tokio::time::timeout(LIMIT, all).await.expect("no lite topic is stuck");
    let received = received.into_inner().unwrap();
    for name in ["a", "b", "c"] {
        let offsets = received.iter().filter(|(lite_topic, _)| lite_topic == name).map(|(_, at)| at.clone());
        assert!(offsets.eq((0..COUNT / 3).map(|at| at.to_string())), "{received:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn invisible_times_and_attempts() {
    let (server, proxy) = start(&[], json!({})).await;
    proxy.sync("c", "PARTIAL_ADD", &["a"]).await;
    proxy.send(&["a0", "a1"]).await;
    for _ in 0..2 {
        let repeated = messages(&proxy.ok(pop("c", "32", "0", "lost")).await);
        assert_eq!(attempts(&repeated), [("a0", 1), ("a1", 1)]);
    }
    proxy.send(&["a2"]).await;
    let (_, advanced) = web::post(&server, "/api/v1/clock", r#"{"advance":"11m"}"#).await;
    assert_eq!(serde_json::from_str::<Value>(&advanced).unwrap()["deliveries"], 1, "{advanced}");
    let second = proxy.receive("c").await;
    assert_eq!(attempts(&second), [("a0", 2), ("a1", 2), ("a2", 1)]);

    let suspend = [("invisibleTime", "3600000"), ("suspend", "true")];
    proxy.ok(about(code::CHANGE_MESSAGE_INVISIBLETIME, &second[0], &suspend)).await;
    run(&server, "clock advance 30m").await;
    assert!(proxy.receive("c").await.is_empty());
    run(&server, "clock advance 31m").await;
    let third = proxy.receive("c").await;
    assert_eq!(attempts(&third), attempts(&second));

    proxy.ack(&second).await;
    proxy.ack(&third[1..]).await;
    assert!(proxy.receive("c").await.is_empty(), "an old receipt acknowledges nothing");
    proxy.ok(about(code::CHANGE_MESSAGE_INVISIBLETIME, &third[0], &[("invisibleTime", "0")])).await;
    assert_eq!(attempts(&proxy.receive("c").await), [("a0", 3), ("a1", 3), ("a2", 2)]);
    server.stop().await;
}

#[tokio::test]
async fn a_dead_letter_returns_only_when_it_is_resent() {
    let (server, proxy) = start(&[], json!({})).await;
    proxy.sync("c", "PARTIAL_ADD", &["a"]).await;
    proxy.send(&["a0"]).await;
    let failed = proxy.receive("c").await;
    let offset = failed[0].physical_offset.to_string();
    let fields = [("offset", &*offset), ("group", GROUP), ("delayLevel", "-1")];
    proxy.ok(request(code::CONSUMER_SEND_MSG_BACK, &fields)).await;
    proxy.ack(&failed).await;
    proxy.ok(pull_request("%DLQ%g", 0, 0, "*", 5_000)).await;
    assert_eq!(proxy.max_offset("a").await, 1);
    let (_, refused) = web::post(&server, "/api/v1/dead-letters/g/resend", r#"{"only_to_group":true}"#).await;
    assert!(refused.contains("lite-group-has-no-retry-topic"), "{refused}");
    run(&server, "dlq resend g").await;
    assert_eq!(bodies(&messages(&proxy.ok(pop("c", "32", "5000", "")).await)), ["a0"]);
    server.stop().await;
}

#[tokio::test]
async fn only_sends_to_the_parent_enter_its_lite_topics() {
    let (server, proxy) = start(&[], json!({})).await;
    for topic in ["Q", PARENT] {
        proxy
            .ok(send_request(topic, 0, "INNER_MULTI_DISPATCH\u{1}%LMQ%$P$a,%LMQ%plain\u{2}").with_body(topic))
            .await;
    }
    proxy.sync("c", "PARTIAL_ADD", &["a"]).await;
    let received = proxy.ok(pop("c", "32", "0", "")).await;
    let topics: Vec<_> =
        MessageRecord::decode_all(&received.body).map(|record| record.unwrap().topic).collect();
    assert_eq!(topics, [PARENT]);
    assert_eq!(proxy.ok(pull_request("%LMQ%plain", 0, 0, "*", 0)).await.fields.get("maxOffset"), Some("2"));
    server.stop().await;
}

#[tokio::test]
async fn a_lite_topic_is_unreadable_if_its_parent_is() {
    let (server, proxy) = start(&[], json!({})).await;
    proxy.send(&["a0"]).await;
    let pull = || pull_request("%LMQ%$P$a", 0, 0, "*", 0);
    proxy.ok(pull()).await;
    run(&server, "mqadmin updateTopicPerm -c DefaultCluster -t P -p 2").await;
    assert_eq!(proxy.call(pull()).await.code, response::NO_PERMISSION);
    server.stop().await;
}

#[tokio::test]
async fn a_lite_consumer_does_not_bind_a_group_with_offsets() {
    let (server, proxy) = start_with(choices(&[])).await;
    proxy.send(&["a0"]).await;
    proxy.ok(create_group(&json!({}))).await;
    let commit = [("consumerGroup", GROUP), ("topic", PARENT), ("queueId", "0"), ("commitOffset", "1")];
    proxy.ok(request(code::UPDATE_CONSUMER_OFFSET, &commit)).await;
    let refused = proxy.call(sync("c", "PARTIAL_ADD", &["a"], &Value::Null)).await;
    assert_eq!(outcome(&refused), (response::INVALID_PARAMETER, "regular group cannot use LITE mode: g"));
    server.stop().await;
}

#[tokio::test]
async fn a_delayed_message_without_room_for_its_offsets_reaches_its_topic() {
    let (server, proxy) = start(&[], json!({})).await;
    let names: Vec<_> = (1_000..4_000).map(|number| format!("%LMQ%{number}")).collect();
    for delay in ["DELAY\u{1}5", "TIMER_DELAY_SEC\u{1}60"] {
        let properties = format!("{delay}\u{2}INNER_MULTI_DISPATCH\u{1}{}\u{2}", names.join(","));
        proxy.ok(send_request(PARENT, 0, &properties).with_body("m")).await;
    }
    run(&server, "clock advance 2m").await;
    assert_eq!(proxy.ok(pull_request(PARENT, 0, 0, "*", 0)).await.fields.get("maxOffset"), Some("2"));
    server.stop().await;
}

#[tokio::test]
async fn one_lite_topic_is_deleted_by_its_full_name() {
    let (server, proxy) = start(&[], json!({})).await;
    proxy.sync("c", "PARTIAL_ADD", &["a", "b"]).await;
    proxy.send(&["a0", "b0"]).await;
    assert_eq!(proxy.receive("c").await.len(), 2);
    proxy.ok(request(code::DELETE_TOPIC_IN_BROKER, &[("topic", "%LMQ%$P$a")])).await;
    assert_eq!([proxy.max_offset("a").await, proxy.max_offset("b").await], [0, 1]);
    proxy.send(&["a1"]).await;
    assert_eq!(attempts(&proxy.receive("c").await), [("a1", 1)]);
    server.stop().await;
}

#[tokio::test]
async fn offset_options_move_the_group() {
    let (server, proxy) = start(&[], json!({"+lite.sub.reset.offset.unsubscribe": "true"})).await;
    proxy.send(&["a0", "a1"]).await;
    run(&server, "clock advance 1h").await;
    let between_ms = server.clock().now_ms() - 60_000;
    proxy.send(&["a2", "a3"]).await;
    for (kind, value, expected) in [
        ("POLICY", 2, &[][..]),
        ("TAIL_N", 1, &["a3"]),
        ("POLICY", 0, &[]),
        ("TIMESTAMP", between_ms, &["a2", "a3"]),
        ("OFFSET", 1, &["a1", "a2", "a3"]),
        ("OFFSET", 99, &[]),
        ("POLICY", 1, &["a0", "a1", "a2", "a3"]),
    ] {
        proxy.ok(sync("c", "PARTIAL_ADD", &["a"], &json!({"type": kind, "value": value}))).await;
        assert_eq!(proxy.consume("c").await, expected, "{kind} {value}");
    }
    proxy.sync("c", "PARTIAL_REMOVE", &["a"]).await;
    proxy.sync("c", "PARTIAL_ADD", &["a"]).await;
    assert_eq!(proxy.receive("c").await.len(), 4);
    proxy.ok(sync("c", "PARTIAL_ADD", &["a"], &json!({"type": "OFFSET", "value": 3}))).await;
    assert_eq!(proxy.consume("c").await, ["a3"], "a new offset drops the messages in flight");
    server.stop().await;
}

#[tokio::test]
async fn an_exclusive_group_evicts_the_previous_subscriber() {
    let attributes = json!({"+lite.sub.model": "Exclusive", "+lite.sub.reset.offset.exclusive": "true"});
    let (server, mut proxy) = start(&[], attributes).await;
    proxy.sync("old", "PARTIAL_ADD", &["a"]).await;
    proxy.send(&["a0"]).await;
    assert_eq!(proxy.consume("old").await, ["a0"]);
    proxy.sync("new", "PARTIAL_ADD", &["a"]).await;
    assert_eq!(proxy.eviction().await, ("old".into(), "a".into()));
    proxy.sync("old", "COMPLETE_ADD", &["a"]).await;
    assert_eq!(proxy.eviction().await, ("old".into(), "a".into()));
    assert!(proxy.receive("old").await.is_empty());
    assert_eq!(proxy.consume("new").await, ["a0"]);

    proxy.sync("old", "PARTIAL_ADD", &["a"]).await;
    assert_eq!(proxy.eviction().await, ("new".into(), "a".into()));
    assert_eq!(proxy.consume("old").await, ["a0"]);
    server.stop().await;
}

#[tokio::test]
async fn a_wildcard_group_gets_every_lite_topic() {
    let (server, proxy) = start(&[], json!({"+lite.sub.wildcard": "true"})).await;
    proxy.send(&["a0", "b0"]).await;
    let refused = proxy.call(sync("one", "PARTIAL_ADD", &["a"], &Value::Null)).await;
    assert_eq!(refused.code, response::ILLEGAL_OPERATION);
    let waiting = pop("one", "1", "500000", "");
    let first = messages(&woken_by(&server, &proxy, waiting, proxy.sync("one", "COMPLETE_ADD", &[])).await);
    assert_eq!(bodies(&first), ["a0"]);
    proxy.sync("two", "COMPLETE_ADD", &[]).await;
    proxy.send(&["a1", "c0"]).await;
    assert_eq!(proxy.consume("two").await, ["b0", "c0"]);
    proxy.ack(&first).await;
    assert_eq!(proxy.consume("two").await, ["a1"]);
    server.stop().await;
}

#[tokio::test]
async fn attributes_bindings_and_quotas_are_checked() {
    let (server, proxy) = start_with(choices(&[("maxLiteSubscriptionCount", "2")])).await;
    for (key, value, remark) in [
        ("+priority.factor", "101", "value is not in range(0, 100)"),
        ("+lite.sub.model", "exclusive", "value is not in set: [Shared, Exclusive]"),
        ("+nothing", "1", "unsupported key: nothing"),
    ] {
        assert_eq!(outcome(&proxy.call(create_group(&json!({key: value}))).await), (1, remark));
    }
    proxy.send(&["a0"]).await;
    proxy.sync("c", "PARTIAL_ADD", &["a", "b"]).await;
    assert_eq!(proxy.consume("c").await, ["a0"], "neither topic nor group needs a configuration");
    let config = proxy.json(code::GET_SUBSCRIPTIONGROUP_CONFIG, &[("group", GROUP)]).await;
    assert_eq!(config["attributes"], json!({"lite.bind.topic": PARENT}));
    assert_eq!(config["consumeMessageOrderly"], true);
    let add = |name| sync("c", "PARTIAL_ADD", &[name], &Value::Null);
    assert_eq!(outcome(&proxy.call(add("third")).await), (2018, "lite subscription quota exceeded 2"));
    assert_eq!(proxy.call(add("")).await.code, response::INVALID_PARAMETER);
    assert_eq!(proxy.call(pop("c", "33", "0", "")).await.code, response::INVALID_PARAMETER);
    assert_eq!(proxy.call(request(code::ACK_LITE_MESSAGE, &[])).await.code, 3);

    proxy.ok(create_group(&json!({"+lite.bind.topic": "Q"}))).await;
    let remark = "lite group g is expected to bind topic Q, but actual is P";
    assert_eq!(outcome(&proxy.call(add("a")).await), (response::INVALID_PARAMETER, remark));
    proxy.ok(create_group(&json!({"-lite.bind.topic": ""}))).await;
    proxy.ok(create_parent("+message.type=FIFO")).await;
    let refused = proxy.call(pop("c", "1", "0", "")).await;
    assert_eq!(outcome(&refused), (response::INVALID_PARAMETER, "the topic [P] message type not match"));
    server.stop().await;
}

#[tokio::test]
async fn strict_mode_refuses_what_apache_refuses() {
    for (version, expected) in [("5.3", 3), ("5.5", response::INVALID_PARAMETER)] {
        let environment = vec![("RMQ_LITE_STRICT".into(), version.into())];
        let (server, proxy) = start_with(Choices { environment, ..choices(&[]) }).await;
        assert_eq!(proxy.call(sync("c", "COMPLETE_ADD", &[], &Value::Null)).await.code, expected);
        let created = proxy.call(create_group(&json!({"+lite.bind.topic": PARENT}))).await;
        assert_eq!(created.code, i32::from(version == "5.3"));
        server.stop().await;
    }
}

#[tokio::test]
async fn a_silent_client_loses_its_subscriptions() {
    let (server, proxy) = start(&[("liteSubscriptionCheckTimeoutMills", "1")], json!({})).await;
    proxy.sync("c", "PARTIAL_ADD", &["a"]).await;
    until("the subscription is gone", async || {
        server.clock().travel(std::time::Duration::from_secs(5));
        (proxy.json(code::GET_BROKER_LITE_INFO, &[]).await["liteSubscriptionCount"] == 0).then_some(())
    })
    .await;
    server.stop().await;
}

#[tokio::test]
async fn a_lite_topic_expires_once_it_is_consumed() {
    let (server, proxy) = start(&[], json!({})).await;
    proxy.ok(create_parent("+lite.topic.expiration=30")).await;
    proxy.sync("c", "PARTIAL_ADD", &["a"]).await;
    proxy.send(&["a0", "a1", "b0"]).await;
    assert_eq!(proxy.consume("c").await.len(), 2);
    run(&server, "clock advance 20m").await;
    assert_eq!(proxy.max_offset("a").await, 2);
    run(&server, "clock advance 11m").await;
    assert_eq!([proxy.max_offset("a").await, proxy.max_offset("b").await], [0, 1]);
    proxy.send(&["a2"]).await;
    let again = proxy.receive("c").await;
    assert_eq!((bodies(&again), &*again[0].offset), (vec!["a2"], "0"));
    server.stop().await;
}

#[tokio::test]
async fn deletions_and_resets_leave_nothing_blocked() {
    let (server, proxy) = start(&[], json!({})).await;
    proxy.sync("c", "PARTIAL_ADD", &["a"]).await;
    proxy.send(&["a0"]).await;
    proxy.consume("c").await;
    proxy.send(&["a1"]).await;
    let before = proxy.receive("c").await;
    assert_eq!(web::post(&server, "/api/v1/snapshot", r#"{"name":"s"}"#).await.0, 200);

    assert_eq!(web::post(&server, "/api/v1/reset", r#"{"keep":["topics","groups"]}"#).await.0, 200);
    proxy.send(&["a2", "a3"]).await;
    proxy.ack(&before).await;
    assert_eq!(bodies(&proxy.receive("c").await), ["a2", "a3"]);
    assert_eq!(web::post(&server, "/api/v1/restore", r#"{"name":"s"}"#).await.0, 200);
    assert_eq!(bodies(&proxy.receive("c").await), ["a1"]);

    proxy.ok(request(code::DELETE_TOPIC_IN_BROKER, &[("topic", PARENT)])).await;
    proxy.ok(create_parent("+message.type=LITE")).await;
    proxy.send(&["a4"]).await;
    assert_eq!(proxy.consume("c").await, ["a4"]);

    proxy.ok(request(code::DELETE_SUBSCRIPTIONGROUP, &[("groupName", GROUP)])).await;
    assert!(proxy.receive("c").await.is_empty());
    proxy.sync("c", "PARTIAL_ADD", &["a"]).await;
    assert_eq!(proxy.consume("c").await, ["a4"], "a deleted lite group loses its offsets");
    server.stop().await;
}

#[tokio::test]
async fn a_restore_keeps_the_position_in_a_lite_topic_that_keeps_counting() {
    let (server, proxy) = start(&[], json!({})).await;
    // A connected group keeps the offsets of its topics from restarting at 0.
    proxy.join(GROUP).await;
    proxy.sync("c", "PARTIAL_ADD", &["a"]).await;
    proxy.send(&["a0"]).await;
    proxy.consume("c").await;
    proxy.send(&["a1"]).await;
    assert_eq!(web::post(&server, "/api/v1/snapshot", r#"{"name":"s"}"#).await.0, 200);
    for offset in ["3", "5"] {
        assert_eq!(web::post(&server, "/api/v1/restore", r#"{"name":"s"}"#).await.0, 200);
        let restored = proxy.receive("c").await;
        assert_eq!((bodies(&restored), &*restored[0].offset), (vec!["a1"], offset));
    }
    server.stop().await;
}

#[tokio::test]
async fn pulls_and_searches_read_a_lite_topic() {
    let (server, proxy) = start(&[], json!({})).await;
    let pull = |offset, suspend_ms| {
        let mut pull = pull_request(PARENT, 0, offset, "*", suspend_ms);
        pull.fields.push("liteTopic", "a".into());
        pull
    };
    proxy.send(&["b0", "b1", "a0"]).await;
    let pulled = woken_by(&server, &proxy, pull(1, 500_000), proxy.send(&["b2", "a1"])).await;
    assert_eq!(MessageRecord::decode(&pulled.body).unwrap().body, b"a1");
    assert_eq!(pulled.fields.get("nextBeginOffset"), Some("2"));
    assert_eq!(proxy.call(pull(2, 0)).await.code, response::PULL_NOT_FOUND);
    let fields = [("topic", PARENT), ("queueId", "0"), ("timestamp", "99999999999999"), ("liteTopic", "a")];
    assert_eq!(
        proxy.ok(request(code::SEARCH_OFFSET_BY_TIMESTAMP, &fields)).await.fields.get("offset"),
        Some("2")
    );
    server.stop().await;
}

#[tokio::test]
async fn mqadmin_prints_as_apache_does() {
    let (server, proxy) = start(&[], json!({})).await;
    proxy.sync("c", "PARTIAL_ADD", &["a", "b"]).await;
    proxy.send(&["a0", "b0", "b1"]).await;
    proxy.ack(&proxy.receive("c").await[1..2]).await;
    proxy.send(&["b2"]).await;
    for (words, expected) in [
        ("getBrokerLiteInfo --cluster DefaultCluster -d", r#"Topic Meta: {"P":-1} Group Meta: {"P":["g"]}"#),
        ("getBrokerLiteInfo -c DefaultCluster", " default 20000 2 2 2 "),
        ("getParentTopicInfo -p P", "[P] #Broker Name #TTL #Lite Count #LMQ NUM #GROUPS b -1 2 2 [g]"),
        ("getLiteTopicInfo -p P -l b -s", "#Sharding #SubClientCount b 0 3 20"),
        ("getLiteTopicInfo -p P -l none -s", "b 0 0 - true 0 []"),
        ("getLiteClientInfo -p P -g g -c c -s", "N/A Lite Topics: [%LMQ%$P$a, %LMQ%$P$b]"),
        ("getLiteClientInfo -p P -g g -c other", "b N/A N/A N/A"),
        ("getLiteGroupInfo -p P -g g", "Total Lag Count: 3"),
        (
            "getLiteGroupInfo -p P -g g -k 1",
            "count----- NO Lite Topic Lag Count UnconsumedTimestamp 1 b 2 20",
        ),
        ("getLiteGroupInfo -p P -g g -l b", "#LagCount #LastUpdate b 3 1 2 20"),
        ("triggerLiteDispatch -p P -g g", "Group And Topic Info: [g] [P] b dispatched"),
    ] {
        let printed = run(&server, &format!("mqadmin {words}")).await;
        assert!(
            printed.split_whitespace().collect::<Vec<_>>().join(" ").contains(expected),
            "{words}: {printed}"
        );
    }
    for (code, field, expected) in [
        (code::GET_PARENT_TOPIC_INFO, ("topic", "T"), (17, "Topic [T] not exist.")),
        (code::GET_LITE_GROUP_INFO, ("group", "G"), (26, "Group [G] not exist.")),
        (
            code::TRIGGER_LITE_DISPATCH,
            ("group", "TOOLS_CONSUMER"),
            (29, "Group [TOOLS_CONSUMER] is not a LITE group."),
        ),
    ] {
        assert_eq!(outcome(&proxy.call(request(code, &[field])).await), expected);
    }
    server.stop().await;
}

#[tokio::test]
async fn requests_need_the_parent_topic_and_the_group() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("acl.yml");
    let user = |name: &str, topic: &str| {
        let policies = [format!("Topic:{topic}"), "Group:g".to_owned()];
        let policies = policies.map(|resource| json!({"resource": resource, "actions": ["Sub", "Get"]}));
        json!({"name": name, "password": "long-secret", "policies": policies})
    };
    std::fs::write(&file, json!({"users": [user("app", PARENT), user("other", "%*")]}).to_string()).unwrap();
    let environment = vec![("RMQ_LITE_ACL".into(), file.display().to_string())];
    let (server, proxy) = start_with(Choices { environment, ..choices(&[]) }).await;
    let info = [("parentTopic", PARENT), ("liteTopic", "a"), ("group", GROUP), ("clientId", "c")];
    for request in [
        sync("c", "COMPLETE_ADD", &[], &Value::Null),
        pop("c", "1", "0", ""),
        request(code::GET_LITE_TOPIC_INFO, &info),
        request(code::GET_LITE_CLIENT_INFO, &info),
        request(
            code::QUERY_CONSUMER_OFFSET,
            &[("consumerGroup", GROUP), ("topic", "%LMQ%$P$a"), ("queueId", "0")],
        ),
    ] {
        for (user, is_denied) in [("app", false), ("other", true)] {
            let response = proxy.call(Credentials::new(user, "long-secret").sign(request.clone())).await;
            assert_eq!(response.code == response::NO_PERMISSION, is_denied, "{user}: {response:?}");
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn offsets_and_the_binding_survive_a_kill() {
    let home = Home::new();
    let flags = ["--set", "brokerName=b", "--log", "off"];
    let server = home.start(&flags);
    let proxy = Proxy::connect(server.text("broker")).await;
    proxy.send(&["a0", "a1"]).await;
    proxy.sync("c", "PARTIAL_ADD", &["a"]).await;
    let before = proxy.receive("c").await;
    proxy.ack(&before[..1]).await;
    // This is answered once the configuration files are written.
    proxy.ok(request(code::DELETE_SUBSCRIPTIONGROUP, &[("groupName", "none")])).await;
    drop(server);

    let server = home.start(&flags);
    let proxy = Proxy::connect(server.text("broker")).await;
    assert_eq!(proxy.json(code::GET_LITE_GROUP_INFO, &[("group", GROUP)]).await["totalLagCount"], 1);
    proxy.sync("c", "COMPLETE_ADD", &["a"]).await;
    assert_eq!(attempts(&proxy.receive("c").await), [("a1", 1)]);
}

/// Connects to the broker with this ID, if the route has one.
async fn broker_with_id(server: &Server, wanted: i64) -> Option<Proxy> {
    let route = request(code::GET_ROUTEINFO_BY_TOPIC, &[("topic", "TBW102")]);
    let route = Proxy::connect(server.namesrv()).await.call(route).await;
    let route: TopicRouteData = fastjson::from_slice(&route.body).ok()?;
    Some(Proxy::connect(route.broker_datas.first()?.broker_addrs.get(&wanted)?).await)
}

#[tokio::test]
async fn a_slave_shows_lite_topics_and_refuses_their_consumers() {
    let (server, proxy) = start_with(Choices { slave: true, ..choices(&[]) }).await;
    proxy.send(&["a0"]).await;
    proxy.sync("c", "PARTIAL_ADD", &["a"]).await;
    proxy.receive("c").await;
    let slave = until("the slave has the lag", async || {
        let slave = broker_with_id(&server, 1).await?;
        let info = slave.call(request(code::GET_LITE_GROUP_INFO, &[("group", GROUP)])).await;
        (serde_json::from_slice::<Value>(&info.body).ok()?["totalLagCount"] == 1).then_some(slave)
    })
    .await;
    assert_eq!(
        slave.call(sync("c", "COMPLETE_ADD", &["a"], &Value::Null)).await.code,
        response::NO_PERMISSION
    );
    server.stop().await;
}

/// Every step is repeated until it succeeds, because an election can happen at any time.
#[tokio::test(flavor = "multi_thread")]
async fn the_next_raft_leader_continues_at_the_offset() {
    let (server, _) = start_with(Choices { raft: Some(3), ..choices(&[]) }).await;
    let receive = async || {
        let leader = broker_with_id(&server, 0).await?;
        leader.call(sync("c", "COMPLETE_ADD", &["a"], &Value::Null)).await;
        let received = messages(&leader.call(pop("c", "1", "100", "again")).await).pop()?;
        Some((leader, received))
    };
    for body in ["a0", "a1"] {
        until("the message is stored", async || {
            (broker_with_id(&server, 0).await?.call(send("a", body)).await.code == 0).then_some(())
        })
        .await;
    }
    until("the second message is in flight", async || {
        let (leader, received) = receive().await?;
        if received.offset == "0" {
            leader.call(about(code::ACK_MESSAGE, &received, &[])).await;
            return None;
        }
        // Answered once a majority has every change so far.
        let postponed = about(code::CHANGE_MESSAGE_INVISIBLETIME, &received, &[("invisibleTime", "600000")]);
        (leader.call(postponed).await.code == 0).then_some(())
    })
    .await;
    until("the leader is stopped", async || {
        shell(&server, "rmq-lite replication stop leader").await.status.success().then_some(())
    })
    .await;
    let (_, received) = until("the next leader delivers", receive).await;
    assert_eq!((&*received.offset, received.attempt), ("1", 1));
    server.stop().await;
}
