//! Priority messages, compacted topics, and the smaller requests and fields of RocketMQ 5.4 and 5.5.

use std::path::Path;
use std::time::Duration;

use rmq_lite::clock::Clock;
use rmq_lite::config::{Choices, Role, Settings};
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::remoting::client::Client;
use rmq_lite::server::Server;
use rmq_lite::wire::body::group::SubscriptionGroupWrapper;
use rmq_lite::wire::body::route::TopicRouteData;
use rmq_lite::wire::body::topic::TopicConfigSerializeWrapper;
use rmq_lite::wire::code::{request as code, response};
use rmq_lite::wire::command::{Command, Request};
use rmq_lite::wire::fastjson;
use rmq_lite::wire::message::MessageRecord;

use crate::cli::Home;
use crate::kit::{LIMIT, log_files, pull_request, request, send_request};
use crate::terminal::shell;
use crate::web;

const COMPACTED: &str = "+cleanup.policy=COMPACTION";
const PRIORITY: &str = "+message.type=PRIORITY";

async fn start(choices: Choices, keys: &[(&str, &str)]) -> Server {
    let small = [("mappedFileSizeCommitLog", "65536"), ("maxHashSlotNum", "99"), ("maxIndexNum", "9999")];
    let set = small.iter().chain(keys).map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    let (port, ephemeral) = (Some(0), choices.data_dir.is_none());
    let choices = Choices {
        namesrv_port: port,
        broker_port: port,
        web_port: port,
        grpc_port: port,
        slave_port: port.filter(|_| choices.slave),
        ephemeral,
        set,
        ..choices
    };
    Server::start(Settings::resolve(Role::Everything, choices).unwrap()).await.unwrap()
}

fn in_directory(dir: &Path) -> Choices {
    Choices { data_dir: Some(dir.to_owned()), ..Choices::default() }
}

fn strict(version: &str) -> Choices {
    Choices { environment: vec![("RMQ_LITE_STRICT".into(), version.into())], ..Choices::default() }
}

async fn run(server: &Server, words: &str) -> String {
    let output = shell(server, &format!("rmq-lite {words}")).await;
    assert!(output.status.success(), "{words}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

async fn post(server: &Server, path: &str, body: &str) -> serde_json::Value {
    let (status, text) = web::post(server, &format!("/api/v1{path}"), body).await;
    assert_eq!(status, 200, "{path}: {text}");
    serde_json::from_str(&text).unwrap()
}

async fn advance(server: &Server, span: &str) {
    post(server, "/clock", &format!(r#"{{"advance": "{span}", "wait": false}}"#)).await;
}

/// Returns the evidence of the doctor's findings of one kind.
fn findings(server: &Server, kind: &str) -> Vec<serde_json::Value> {
    let all = server.broker().unwrap().findings(Duration::from_hours(1));
    all.into_iter().filter(|finding| finding.id == kind).map(|finding| finding.evidence).collect()
}

async fn until<T>(what: &str, look: impl AsyncFn() -> Option<T>) -> T {
    let found = async {
        loop {
            if let Some(found) = look().await {
                return found;
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(LIMIT, found).await.unwrap_or_else(|_| panic!("timed out waiting until {what}"))
}

async fn call(address: &str, request: Request) -> Option<Command> {
    let life = Lifecycle::new();
    Client::connect(address, &Clock::new(), &life).await.ok()?.call(request, LIMIT).await.ok()
}

fn bodies(answer: &Command) -> Vec<String> {
    let records = MessageRecord::decode_all(&answer.body);
    records.map(|record| String::from_utf8_lossy(record.unwrap().body).into()).collect()
}

fn create_request(code: i32, topic: &str, queues: i32, attributes: &str) -> Request {
    let queues = queues.to_string();
    request(
        code,
        &[
            ("topic", topic),
            ("defaultTopic", "TBW102"),
            ("readQueueNums", &queues),
            ("writeQueueNums", &queues),
            ("perm", "6"),
            ("topicFilterType", "SINGLE_TAG"),
            ("order", "false"),
            ("attributes", attributes),
        ],
    )
}

/// A client that finds the brokers through the NameServer at this address.
struct Cluster(String);

impl Cluster {
    fn of(server: &Server) -> Self {
        Self(server.namesrv().to_owned())
    }

    /// Returns the address of the master, or of another broker.
    async fn address(&self, is_master: bool) -> Option<String> {
        let route = call(&self.0, request(code::GET_ROUTEINFO_BY_TOPIC, &[("topic", "TBW102")])).await?;
        let route: TopicRouteData = fastjson::from_slice(&route.body).ok()?;
        let mut brokers = route.broker_datas.into_iter().flat_map(|broker| broker.broker_addrs);
        brokers.find(|(id, _)| (*id == 0) == is_master).map(|(_, address)| address)
    }

    async fn ask(&self, request: Request) -> Command {
        until("a master answers", async || {
            let answer = call(&self.address(true).await?, request.clone()).await?;
            (answer.code != response::SYSTEM_BUSY).then_some(answer)
        })
        .await
    }

    async fn done(&self, request: Request) -> Command {
        let answer = self.ask(request).await;
        assert_eq!(answer.code, response::SUCCESS, "{:?}", answer.remark);
        answer
    }

    async fn create(&self, topic: &str, queues: i32, attributes: &str) {
        self.done(create_request(code::UPDATE_AND_CREATE_TOPIC, topic, queues, attributes)).await;
    }

    /// Sends to queue 0 with properties written as `name=value;…`, and returns the queue that the broker chose.
    async fn send(&self, topic: &str, body: &str, properties: &str) -> i32 {
        let properties = properties.replace('=', "\u{1}").replace(';', "\u{2}");
        let answer = self.done(send_request(topic, 0, &properties).with_body(body.to_owned())).await;
        answer.fields.get("queueId").unwrap().parse().unwrap()
    }

    /// Sends messages whose body is their priority.
    async fn send_priorities(&self, topic: &str, priorities: &[i32]) {
        for priority in priorities {
            self.send(topic, &priority.to_string(), &format!("_SYS_MSG_PRIORITY_={priority}")).await;
        }
    }

    /// Sends messages whose key is the first letter of their body.
    async fn send_keyed(&self, topic: &str, bodies: &[&str]) {
        for body in bodies {
            self.send(topic, body, &format!("KEYS={};TAGS=t", &body[..1])).await;
        }
    }

    async fn pop(&self, group: &str, topic: &str, max: i32) -> Command {
        let fields = [
            ("consumerGroup", group),
            ("topic", topic),
            ("queueId", "-1"),
            ("maxMsgNums", &max.to_string()),
            ("invisibleTime", "600000"),
            ("pollTime", "0"),
        ];
        self.ask(request(code::POP_MESSAGE, &fields)).await
    }

    /// Pulls queue 0 from its start, and returns each message as `offset:body`.
    async fn pull(&self, topic: &str) -> Vec<String> {
        let (mut found, mut next) = (Vec::new(), 0);
        loop {
            let answer = self.ask(pull_request(topic, 0, next, "*", 0)).await;
            let offsets = MessageRecord::decode_all(&answer.body).map(|record| record.unwrap().queue_offset);
            found.extend(offsets.zip(bodies(&answer)).map(|(offset, body)| format!("{offset}:{body}")));
            let before =
                std::mem::replace(&mut next, answer.fields.get("nextBeginOffset").unwrap().parse().unwrap());
            if next == before {
                return found;
            }
        }
    }

    async fn query(&self, topic: &str, key: &str, more: &[(&'static str, &str)]) -> Command {
        let end = i64::MAX.to_string();
        let fields = [
            ("topic", topic),
            ("key", key),
            ("maxNum", "2"),
            ("beginTimestamp", "0"),
            ("endTimestamp", &end),
        ];
        self.ask(request(code::QUERY_MESSAGE, &[&fields, more].concat())).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_priority_chooses_the_queue() {
    let server = start(Choices::default(), &[]).await;
    let cluster = Cluster::of(&server);
    cluster.create("P", 4, PRIORITY).await;
    for (priority, queue_id) in [("2", 2), ("-1", 0), ("high", 0)] {
        assert_eq!(cluster.send("P", "m", &format!("_SYS_MSG_PRIORITY_={priority}")).await, queue_id);
    }
    assert!(findings(&server, "priority-ignored").is_empty());
    assert_eq!(cluster.send("P", "m", "_SYS_MSG_PRIORITY_=99").await, 3);
    let capped = cluster.ask(pull_request("P", 3, 0, "*", 0)).await;
    assert_eq!(MessageRecord::decode(&capped.body).unwrap().property("_SYS_MSG_PRIORITY_"), Some("99"));

    cluster.create("F", 4, PRIORITY).await;
    assert_eq!(cluster.send("F", "m", "_SYS_MSG_PRIORITY_=2;__SHARDINGKEY=a").await, 0);
    let fifo = cluster.ask(pull_request("F", 0, 0, "*", 0)).await;
    assert_eq!(MessageRecord::decode(&fifo.body).unwrap().property("_SYS_MSG_PRIORITY_"), None);

    cluster.create("N", 4, "+message.type=NORMAL").await;
    assert_eq!(cluster.send("N", "m", "_SYS_MSG_PRIORITY_=2").await, 2);
    let reasons: Vec<_> =
        findings(&server, "priority-ignored").iter().map(|it| it["reason"].clone()).collect();
    assert_eq!(reasons, ["message", "topic", "levels"]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pop_delivers_the_highest_priority_first_and_retries_last() {
    let server = start(Choices::default(), &[("maxTransferCountOnMessageInMemory", "2")]).await;
    let cluster = Cluster::of(&server);
    cluster.create("P", 8, PRIORITY).await;
    cluster.send_priorities("P", &[1, 7, 0, 7, 4, 7]).await;
    assert_eq!(bodies(&cluster.pop("g", "P", 32).await), ["7", "7"], "no lower one overtakes the third");
    assert_eq!(bodies(&cluster.pop("g", "P", 32).await), ["7", "4", "1", "0"]);
    advance(&server, "11m").await;
    cluster.send_priorities("P", &[0]).await;
    let popped = cluster.pop("g", "P", 2).await;
    let records: Vec<_> = MessageRecord::decode_all(&popped.body).map(Result::unwrap).collect();
    assert_eq!((records[0].reconsume_times, records[1].reconsume_times), (0, 1));
    assert_eq!(records[1].property("ORIGIN_GROUP"), Some("g"));

    let group = r#"{"groupName":"fair","attributes":{"+priority.factor":"0"}}"#;
    cluster.done(request(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[]).with_body(group)).await;
    cluster.create("Q", 2, PRIORITY).await;
    cluster.send_priorities("Q", &[0]).await;
    cluster.send_priorities("Q", &[1; 60]).await;
    let mut before_the_lowest = 0;
    while bodies(&cluster.pop("fair", "Q", 1).await) == ["1"] {
        before_the_lowest += 1;
    }
    assert!(before_the_lowest < 60, "a factor of 0 begins at a random queue");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_change_the_order_of_priorities_and_retries() {
    let keys = [
        ("priorityOrderAsc", "false"),
        ("useSeparateRetryQueue", "true"),
        ("popFromRetryProbabilityForPriority", "100"),
    ];
    let server = start(Choices::default(), &keys).await;
    let cluster = Cluster::of(&server);
    cluster.create("P", 8, PRIORITY).await;
    for priority in [5, 2, 7] {
        cluster.send_priorities("P", &[priority]).await;
        cluster.pop("g", "P", 1).await;
        advance(&server, "1s").await;
    }
    advance(&server, "11m").await;
    cluster.send_priorities("P", &[3, 0]).await;
    assert_eq!(bodies(&cluster.pop("g", "P", 32).await), ["2", "5", "7", "0", "3"]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_created_on_first_use_has_priority_order() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(in_directory(dir.path()), &[]).await;
    let cluster = Cluster::of(&server);
    cluster.send_priorities("T", &[5, 0, 20, 9, 3]).await;
    assert_eq!(bodies(&cluster.pop("g", "T", 32).await), ["20", "9", "5", "3", "0"]);
    cluster.create("Chosen", 4, "").await;
    assert_eq!(
        cluster.send("Chosen", "m", "_SYS_MSG_PRIORITY_=9").await,
        3,
        "an administrator's queues stay"
    );
    server.stop().await;

    let server = start(in_directory(dir.path()), &[]).await;
    assert_eq!(bodies(&Cluster::of(&server).pop("later", "T", 32).await), ["20", "9", "5", "3", "0"]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn strict_mode_has_no_conveniences_and_no_newer_features() {
    let server = start(strict("5.5"), &[]).await;
    let cluster = Cluster::of(&server);
    assert_eq!(cluster.send("T", "m", "_SYS_MSG_PRIORITY_=9").await, 3);
    assert_eq!(findings(&server, "priority-ignored")[0]["reason"], "topic");
    cluster.create("C", 1, COMPACTED).await;
    cluster.send_keyed("C", &["a1", "a2"]).await;
    advance(&server, "1h").await;
    assert_eq!(cluster.pull("C").await, ["0:a1", "1:a2"]);
    server.stop().await;

    let server = start(strict("5.3"), &[]).await;
    let cluster = Cluster::of(&server);
    assert_eq!(cluster.send("T", "m", "_SYS_MSG_PRIORITY_=2;TAGS=t").await, 0);
    assert_eq!(cluster.query("T", "t", &[("indexType", "T")]).await.code, response::QUERY_NOT_FOUND);
    let typed = cluster.ask(create_request(code::UPDATE_AND_CREATE_TOPIC, "P", 4, PRIORITY)).await;
    assert_eq!(typed.code, response::SYSTEM_ERROR);
    let newer = cluster.ask(request(code::SWITCH_TIMER_ENGINE, &[("E_T", "F")])).await;
    assert_eq!(newer.code, response::REQUEST_CODE_NOT_SUPPORTED);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn compaction_keeps_the_newest_message_of_each_key() {
    let server = start(Choices::default(), &[]).await;
    let cluster = Cluster::of(&server);
    cluster.create("C", 1, COMPACTED).await;
    let keyless = cluster.ask(send_request("C", 0, "KEYS\u{1} \u{2}").with_body("m")).await;
    assert_eq!((keyless.code, keyless.remark.as_deref()), (13, Some("Required message key is missing")));
    cluster.send_keyed("C", &["a1", "b1", "a2", "a3", "c1", "c2"]).await;
    let commit = [("consumerGroup", "pullers"), ("topic", "C"), ("queueId", "0"), ("commitOffset", "2")];
    cluster.pull("C").await;
    cluster.done(request(code::UPDATE_CONSUMER_OFFSET, &commit)).await;

    assert_eq!(run(&server, "compact C").await, "compacted topic \"C\": 3 removed, 3 remaining\n");
    assert_eq!(cluster.pull("C").await, ["1:b1", "3:a3", "5:c2"]);
    assert_eq!(bodies(&cluster.query("C", "a", &[]).await), ["a3"]);
    assert_eq!(bodies(&cluster.query("C", "t", &[("indexType", "T")]).await), ["a3", "c2"]);
    let listed = web::json(&server, "/api/v1/topics/C/messages").await;
    assert_eq!(listed["messages"].as_array().unwrap().len(), 3);
    assert_eq!(server.broker().unwrap().lags().iter().map(|lag| lag.messages).sum::<i64>(), 2);
    let topic = web::json(&server, "/api/v1/topics/C").await;
    assert_eq!(topic["groups"].as_array().unwrap().len(), 1, "{topic}");
    assert_eq!(topic["messages"], 3);
    assert_eq!(topic["groups"][0]["lag"], 2);
    let shown: serde_json::Value = serde_json::from_str(&run(&server, "topic show C --json").await).unwrap();
    assert_eq!((&shown["groups"], &shown["messages"]), (&topic["groups"], &topic["messages"]));
    assert_eq!(bodies(&cluster.pop("g", "C", 2).await), ["b1", "a3"]);
    assert_eq!(bodies(&cluster.pop("g", "C", 2).await), ["c2"]);

    cluster.send("C", "both", "KEYS=a b").await;
    cluster.send_keyed("C", &["b2"]).await;
    assert_eq!(post(&server, "/topics/C/compact", "{}").await["removed"], 1);
    assert_eq!(cluster.pull("C").await, ["3:a3", "5:c2", "6:both", "7:b2"]);

    cluster.done(request(code::DELETE_TOPIC_IN_BROKER, &[("topic", "C")])).await;
    cluster.create("C", 1, COMPACTED).await;
    cluster.send_keyed("C", &["a1", "a2"]).await;
    assert_eq!(cluster.pull("C").await, ["0:a1", "1:a2"], "a new topic has no gaps");
    cluster.send("Plain", "m", "").await;
    assert_eq!(web::post(&server, "/api/v1/topics/Plain/compact", "{}").await.0, 409);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_compactions_match_a_model() {
    let seed = fastrand::u64(..);
    println!("seed {seed}");
    let mut random = fastrand::Rng::with_seed(seed);
    let server = start(Choices::default(), &[]).await;
    let cluster = Cluster::of(&server);
    cluster.create("C", 1, COMPACTED).await;
    let (mut model, mut offsets) = (Vec::<(i32, String)>::new(), 0..);
    for _ in 0..4 {
        for offset in offsets.by_ref().take(random.usize(1..80)) {
            let key = format!("k{}", random.u8(0..50));
            cluster.send("C", &key, &format!("KEYS={key}")).await;
            model.retain(|(_, other)| *other != key);
            model.push((offset, key));
        }
        assert_eq!(post(&server, "/topics/C/compact", "{}").await["messages"], model.len());
        let expected: Vec<_> = model.iter().map(|(offset, key)| format!("{offset}:{key}")).collect();
        assert_eq!(cluster.pull("C").await, expected);
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_clock_compacts_and_snapshots_keep_the_result() {
    let server = start(Choices::default(), &[]).await;
    let cluster = Cluster::of(&server);
    cluster.create("C", 1, COMPACTED).await;
    advance(&server, "10m").await;
    cluster.send_keyed("C", &["a1", "a2", "b1"]).await;
    advance(&server, "10m").await;
    assert_eq!(cluster.pull("C").await.len(), 3);
    advance(&server, "5m").await;
    assert_eq!(cluster.pull("C").await, ["1:a2", "2:b1"]);

    cluster.send_keyed("C", &["b2"]).await;
    post(&server, "/snapshot", r#"{"name": "s"}"#).await;
    advance(&server, "15m").await;
    assert_eq!(cluster.pull("C").await, ["1:a2", "3:b2"]);
    post(&server, "/restore", r#"{"name": "s"}"#).await;
    assert_eq!(cluster.pull("C").await, ["0:a2", "1:b1", "2:b2"]);
    advance(&server, "16m").await;
    assert_eq!(cluster.pull("C").await, ["0:a2", "2:b2"]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compaction_survives_a_kill() {
    let home = Home::new();
    let flags = ["--name", "killed", "--log", "off", "--set", "flushDiskType=SYNC_FLUSH"];
    let server = home.start(&flags);
    let cluster = Cluster(server.text("namesrv").to_owned());
    cluster.create("C", 1, COMPACTED).await;
    cluster.send_keyed("C", &["a1", "a2"]).await;
    home.says("rmq-lite compact C --name killed");
    cluster.send_keyed("C", &["a3"]).await;
    drop(server);
    let server = home.start(&flags);
    assert_eq!(Cluster(server.text("namesrv").to_owned()).pull("C").await, ["1:a2", "2:a3"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn slaves_and_followers_repeat_a_compaction() {
    for choices in
        [Choices { slave: true, ..Choices::default() }, Choices { raft: Some(3), ..Choices::default() }]
    {
        let server = start(choices, &[("slaveReadEnable", "true")]).await;
        let cluster = Cluster::of(&server);
        // An election can make a request fail after it took effect, so each step bears repetition.
        cluster.ask(create_request(code::UPDATE_AND_CREATE_TOPIC, "C", 1, COMPACTED)).await;
        cluster.send_keyed("C", &["a1", "b1", "a2"]).await;
        until("the topic is compacted", async || {
            (web::post(&server, "/api/v1/topics/C/compact", "{}").await.0 == 200).then_some(())
        })
        .await;
        // Shortens the slave's pause between two copies.
        server.clock().travel(Duration::from_secs(3));
        until("the other broker hides the replaced message", async || {
            let pulled = call(&cluster.address(false).await?, pull_request("C", 0, 0, "*", 0)).await?;
            (bodies(&pulled) == ["b1", "a2"]).then_some(())
        })
        .await;
        server.stop().await;
    }
}

/// Fills so many commit log files with messages that may expire.
async fn fill_log(cluster: &Cluster, files: usize) {
    for _ in 0..files {
        cluster.send("Plain", &"x".repeat(40_000), "").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn current_messages_are_copied_before_their_file_expires() {
    for flush in ["ASYNC_FLUSH", "SYNC_FLUSH"] {
        let (dir, keys) =
            (tempfile::tempdir().unwrap(), [("fileReservedTime", "0"), ("flushDiskType", flush)]);
        let server = start(in_directory(dir.path()), &keys).await;
        let cluster = Cluster::of(&server);
        cluster.create("C", 1, COMPACTED).await;
        cluster.send_keyed("C", &["a1", "b1", "a2"]).await;
        cluster.send("C", "lite", "KEYS=l;__LITE_TOPIC=x").await;
        fill_log(&cluster, 3).await;
        cluster.send_keyed("C", &["c1"]).await;
        fill_log(&cluster, 2).await;
        cluster.send_keyed("C", &["b2"]).await;
        advance(&server, "1m").await;
        cluster.done(request(code::DELETE_EXPIRED_COMMITLOG, &[])).await;
        assert_eq!(log_files(&dir.path().join("broker/commitlog")).unwrap().len(), 1);
        assert!(findings(&server, "compacted-topic-holds-log").is_empty());
        assert_eq!(server.broker().unwrap().queue_bounds("%LMQ%$C$x", 0).1, 1);
        server.stop().await;
        let server = start(in_directory(dir.path()), &keys).await;
        assert_eq!(Cluster::of(&server).pull("C").await, ["5:b2", "6:a2", "7:lite", "8:c1"]);
        server.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_cleanups_lose_no_key_and_leave_no_gap() {
    let (dir, keys) = (tempfile::tempdir().unwrap(), [("fileReservedTime", "0")]);
    let server = start(in_directory(dir.path()), &keys).await;
    let cluster = Cluster::of(&server);
    cluster.create("C", 1, COMPACTED).await;
    for key in ["a", "b", "c", "d", "e", "f"] {
        fill_log(&cluster, 5).await;
        cluster.send_keyed("C", &[key]).await;
        fill_log(&cluster, 2).await;
        let cleanups = (0..4).map(|_| cluster.done(request(code::DELETE_EXPIRED_COMMITLOG, &[])));
        futures_util::future::join_all(cleanups).await;
    }
    server.stop().await;
    let server = start(in_directory(dir.path()), &keys).await;
    let mut kept: Vec<_> =
        Cluster::of(&server).pull("C").await.iter().filter_map(|it| it.chars().last()).collect();
    kept.sort_unstable();
    kept.dedup();
    assert_eq!(kept, ['a', 'b', 'c', 'd', 'e', 'f']);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_of_mostly_current_messages_is_kept() {
    let server = start(Choices::default(), &[("fileReservedTime", "0")]).await;
    let cluster = Cluster::of(&server);
    cluster.create("C", 1, COMPACTED).await;
    cluster.send_keyed("C", &[&"a".repeat(60_000), &"b".repeat(60_000)]).await;
    advance(&server, "1m").await;
    cluster.done(request(code::DELETE_EXPIRED_COMMITLOG, &[])).await;
    assert_eq!(server.broker().unwrap().queue_bounds("C", 0), (0, 2));
    assert_eq!(findings(&server, "compacted-topic-holds-log")[0]["topic"], "C");
    run(&server, "topic delete C --yes").await;
    assert!(findings(&server, "compacted-topic-holds-log").is_empty());
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_never_replaces_a_newer_message() {
    let hours = (0..24).map(|hour| hour.to_string()).collect::<Vec<_>>().join(";");
    let keys = [("fileReservedTime", "0"), ("deleteWhen", &hours), ("cleanResourceInterval", "1")];
    for choices in [
        Choices::default(),
        Choices { slave: true, ..Choices::default() },
        Choices { raft: Some(3), ..Choices::default() },
    ] {
        let server = start(choices, &keys).await;
        let cluster = Cluster::of(&server);
        // An election can fail a request after it took effect, so each step bears repetition.
        let done = async |request: Request| {
            until("the request succeeds", async || {
                (cluster.ask(request.clone()).await.code == 0).then_some(())
            })
            .await;
        };
        until("the topic is a compacted one", async || {
            cluster.ask(create_request(code::UPDATE_AND_CREATE_TOPIC, "C", 1, COMPACTED)).await;
            (web::post(&server, "/api/v1/topics/C/compact", "{}").await.0 == 200).then_some(())
        })
        .await;
        done(send_request("C", 0, "KEYS\u{1}old\u{2}").with_body("old")).await;
        for round in 0..20 {
            done(send_request("C", 0, "KEYS\u{1}busy\u{2}").with_body(round.to_string())).await;
            done(send_request("Plain", 0, "").with_body("x".repeat(40_000))).await;
            let cleanup = cluster.ask(request(code::DELETE_EXPIRED_COMMITLOG, &[]));
            let newest = format!("{round}+");
            tokio::join!(cleanup, done(send_request("C", 0, "KEYS\u{1}busy\u{2}").with_body(newest.clone())));
            let is_newest = |message: &String| message.ends_with(&format!(":{newest}"));
            let has_newest = async || Some(cluster.pull("C").await).filter(|it| it.iter().any(is_newest));
            let pulled = until("the newest value is read", has_newest).await;
            assert!(pulled.iter().rfind(|it| !it.ends_with("old")).is_some_and(is_newest), "{pulled:?}");
        }
        until("the old key has only its copy", async || {
            let pulled = cluster.pull("C").await;
            let first = pulled.iter().find(|it| it.ends_with(":old"))?;
            (first != "0:old").then_some(())
        })
        .await;
        server.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_suspended_message_keeps_its_attempt_across_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let mut server = start(in_directory(dir.path()), &[]).await;
    for (topic, restarts) in [("T", false), ("U", true)] {
        let cluster = Cluster::of(&server);
        cluster.send(topic, "m", "").await;
        let popped = cluster.pop("g", topic, 1).await;
        let field = |name| popped.fields.get(name).unwrap();
        let receipt = format!("0 {} 600000 {} 0 broker-a 0 0", field("popTime"), field("reviveQid"));
        let fields = [
            ("consumerGroup", "g"),
            ("topic", topic),
            ("queueId", "0"),
            ("extraInfo", &receipt),
            ("offset", "0"),
            ("invisibleTime", "60000"),
            ("suspend", "true"),
        ];
        cluster.done(request(code::CHANGE_MESSAGE_INVISIBLETIME, &fields)).await;
        if restarts {
            server.stop().await;
            server = start(in_directory(dir.path()), &[]).await;
        }
        for (span, reconsume_times) in [("2m", 0), ("11m", 1)] {
            advance(&server, span).await;
            let again = Cluster::of(&server).pop("g", topic, 1).await;
            assert_eq!(
                MessageRecord::decode(&again.body).unwrap().reconsume_times,
                reconsume_times,
                "{topic}"
            );
        }
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_are_queried_by_tag_and_in_pages() {
    let server = start(Choices::default(), &[]).await;
    let cluster = Cluster::of(&server);
    // "Aa" and "BB" have the same hash code. The priorities spread the messages over the queues.
    for (number, tag) in ["Aa", "BB", "Aa", "Aa", "BB"].into_iter().enumerate() {
        let properties = format!("TAGS={tag};KEYS=k;_SYS_MSG_PRIORITY_={}", number % 3);
        cluster.send("T", &number.to_string(), &properties).await;
    }
    assert_eq!(bodies(&cluster.query("T", "Aa", &[("indexType", "T")]).await), ["2", "3"]);
    assert_eq!(cluster.query("T", "Aa", &[]).await.code, response::QUERY_NOT_FOUND);
    assert_eq!(cluster.query("T", "k", &[("lastKey", "x")]).await.code, response::INVALID_PARAMETER);

    run(&server, "mqadmin updateBrokerConfig -c DefaultCluster -k indexRocksDBEnable -v true").await;
    let first = run(&server, "mqadmin queryMsgByKey -t T -k Aa -p T -m 2").await;
    let last_key = first.split_whitespace().last().unwrap();
    assert_eq!(bodies(&cluster.query("T", "Aa", &[("indexType", "T"), ("lastKey", last_key)]).await), ["3"]);
    assert_eq!(bodies(&cluster.query("T", "k", &[("lastKey", last_key)]).await), ["3", "4"]);

    for (topic, expected) in
        [("T", response::SUCCESS), ("", response::SUCCESS), ("U", response::NO_PERMISSION)]
    {
        let view = request(code::VIEW_MESSAGE_BY_ID, &[("offset", "0"), ("topic", topic)]);
        assert_eq!(cluster.ask(view).await.code, expected, "{topic}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_notification_applies_the_tag_filter_to_a_short_backlog() {
    let server = start(Choices::default(), &[("maxMessageFilterNumForNotification", "2")]).await;
    let cluster = Cluster::of(&server);
    let notify = async |kind, expression| {
        let names = [("consumerGroup", "g"), ("topic", "T"), ("queueId", "-1"), ("pollTime", "0")];
        let fields = [&names[..], &[("expType", kind), ("exp", expression)]].concat();
        cluster.ask(request(code::NOTIFICATION, &fields)).await
    };
    cluster.send("T", "m", "TAGS=a").await;
    assert_eq!(notify("TAG", "a").await.fields.get("hasMsg"), Some("true"));
    assert_eq!(notify("TAG", "b").await.fields.get("hasMsg"), Some("false"));
    assert_eq!(notify("SQL92", "a >").await.code, response::SUBSCRIPTION_PARSE_FAILED);
    cluster.send("T", "m", "TAGS=a").await;
    assert_eq!(notify("TAG", "b").await.fields.get("hasMsg"), Some("true"));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_and_groups_are_listed_in_pages_and_deleted_in_lists() {
    let server = start(Choices::default(), &[]).await;
    let cluster = Cluster::of(&server);
    let topics = async |fields: &[(&'static str, &str)]| {
        let answer = cluster.done(request(code::GET_ALL_TOPIC_CONFIG, fields)).await;
        let table: TopicConfigSerializeWrapper = fastjson::from_slice(&answer.body).unwrap();
        (table.topic_config_table.into_keys().collect::<Vec<_>>(), fastjson::to_string(&table.data_version))
    };
    let groups = async |fields: &[(&'static str, &str)]| {
        let answer = cluster.done(request(code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, fields)).await;
        let table: SubscriptionGroupWrapper = fastjson::from_slice(&answer.body).unwrap();
        table.subscription_group_table.into_keys().collect::<Vec<_>>()
    };
    for name in ["x", "y"] {
        cluster.create(name, 1, "").await;
        cluster.pop(name, name, 1).await;
    }
    let (all, version) = topics(&[]).await;
    let page = [("topicSeq", "2"), ("maxTopicNum", "3"), ("dataVersion", &version)];
    assert_eq!(topics(&page).await.0, all[2..5]);
    let near_the_end = (all.len() - 3).to_string();
    assert_eq!(topics(&[("topicSeq", &near_the_end), ("maxTopicNum", "2")]).await.0.len(), 3);
    assert_eq!(groups(&[("groupSeq", "1"), ("maxGroupNum", "2")]).await, groups(&[]).await[1..3]);

    let delete = async |code, body: &'static str| cluster.ask(request(code, &[]).with_body(body)).await.code;
    for body in [r#"{"topicList":[]}"#, r#"{"topicList":["x"," "]}"#, r#"{"topicList":["x","TBW102"]}"#] {
        assert_eq!(delete(code::DELETE_TOPIC_IN_BROKER_LIST, body).await, response::INVALID_PARAMETER);
    }
    assert_eq!(topics(&[]).await.0, all);
    assert_eq!(delete(code::DELETE_TOPIC_IN_BROKER_LIST, r#"{"topicList":["x","y","x"]}"#).await, 0);
    assert_eq!(topics(&[]).await.0, all[..all.len() - 2]);
    assert_eq!(topics(&page).await.0, all[..3], "a changed table is listed from its start");
    assert_eq!(delete(code::DELETE_SUBSCRIPTION_GROUP_LIST, r#"{"groupNameList":["x","y"]}"#).await, 0);
    assert!(groups(&[]).await.iter().all(|group| group.len() > 1));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_file_timer_engine_and_static_topics_on_one_broker_exist() {
    let server = start(Choices::default(), &[]).await;
    let cluster = Cluster::of(&server);
    assert!(
        run(&server, "mqadmin switchTimerEngine -c DefaultCluster -e F")
            .await
            .contains("FILE_TIME_WHEEL success")
    );
    let rocks = cluster.ask(request(code::SWITCH_TIMER_ENGINE, &[("E_T", "R")])).await;
    assert_eq!(rocks.code, response::INVALID_PARAMETER);

    for (total, expected) in [(2, response::INVALID_PARAMETER), (1, response::SUCCESS)] {
        let mapping = format!(r#"{{"totalQueues":{total},"hostedQueues":{{0:[{{"bname":"broker-a"}}]}}}}"#);
        let create = create_request(code::UPDATE_AND_CREATE_STATIC_TOPIC, "S", 1, "").with_body(mapping);
        assert_eq!(cluster.ask(create).await.code, expected);
    }
    cluster.done(request(code::GET_TOPIC_CONFIG, &[("topic", "S")])).await;
    server.stop().await;
}
