//! Each kind of finding is provoked, and a server on which all is well has none.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use rmq_lite_protocol::extension::progress::GroupCondition;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use super::*;
use crate::broker::name::TRANS_CHECK_MAX_TIME_TOPIC;
use crate::broker::tests::kit::{Kit, RawClient};
use crate::broker::topic::perm;
use crate::namesrv::Neighbour as _;
use crate::remoting::Peer;
use crate::store::{Announce, NewMessage};
use crate::wire::body::message_queue::MessageQueue;
use crate::wire::code::request;

mod blocked;
mod focus;
mod overflows;

/// Returns the sentences of this kind.
fn told(findings: Vec<Finding>, id: &str) -> Vec<String> {
    findings.into_iter().filter(|finding| finding.id == id).map(|finding| finding.detail).collect()
}

fn ids(findings: &[Finding]) -> Vec<&'static str> {
    findings.iter().map(|finding| finding.id).collect()
}

impl Kit {
    fn told(&self, id: &str) -> Vec<String> {
        told(self.broker.findings(PATIENCE), id)
    }

    /// Makes a topic and stores messages in its first queue.
    fn topic(&self, topic: &str, queues: i32, bodies: &[&str], properties: &str) {
        self.broker.topics.create_in_send("TBW102", topic, queues).unwrap();
        self.put(topic, 0, bodies, properties);
    }

    /// Stores a message of a client that is not like others.
    fn put_strange(&self, topic: &str, properties: &str, change: impl FnOnce(&mut NewMessage<'_>)) {
        let client = "127.0.0.1:5".parse().unwrap();
        let mut message = NewMessage {
            topic,
            queue_id: 0,
            flag: 0,
            sys_flag: 0,
            born_timestamp: self.clock.now_ms(),
            born_host: client,
            store_host: client,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body: b"strange",
            properties: &[properties],
            wait_store: false,
        };
        change(&mut message);
        self.broker.put(&message, &self.broker.keys(), Announce::Now).unwrap();
    }
}

impl RawClient {
    /// Joins group `g` as a push consumer of one topic.
    async fn subscribe(&mut self, client_id: &str, topic: &str, (kind, text): (&str, &str), model: &str) {
        // A subscription replaces only older ones.
        static NEXT_VERSION: AtomicI64 = AtomicI64::new(1);
        let version = NEXT_VERSION.fetch_add(1, Ordering::Relaxed);
        let subscription = format!(
            r#"{{"topic":"{topic}","expressionType":"{kind}","subString":"{text}","subVersion":{version}}}"#
        );
        let group = format!(
            r#"{{"groupName":"g","consumeType":"CONSUME_PASSIVELY","messageModel":"{model}","subscriptionDataSet":[{subscription}]}}"#
        );
        let body = format!(r#"{{"clientID":"{client_id}","consumerDataSet":[{group}]}}"#);
        assert_eq!(self.call(request::HEART_BEAT, &[], body).await.code, 0);
    }

    async fn send_back(&mut self, offset: i64, level: &str) {
        let offset = offset.to_string();
        let fields = [("offset", &*offset), ("group", "g"), ("delayLevel", level)];
        assert_eq!(self.call(request::CONSUMER_SEND_MSG_BACK, &fields, "").await.code, 0);
    }
}

/// The page has a row for each kind, below the heading of its severity, and no other.
#[test]
fn the_page_has_every_kind() {
    let page = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/doctor.md")).unwrap();
    let (mut heading, mut sections) = ("", Vec::new());
    for line in page.lines() {
        heading = line.strip_prefix("## ").unwrap_or(heading);
        sections.extend(line.strip_prefix("| `").and_then(|row| Some((heading, row.split_once('`')?.0))));
    }
    let heading = |severity| match severity {
        Severity::Error => "Errors",
        Severity::Warning => "Warnings",
        Severity::Note => "Notes",
    };
    let kinds = KINDS.iter().map(|kind| (heading(kind.severity), kind.id));
    let kinds: Vec<_> = kinds.chain(apache::kinds().map(|id| ("Conveniences", id))).collect();
    assert_eq!(sections, kinds);
}

/// Nothing is found on an unused server, nor while and after clients exchange messages as they should.
#[tokio::test]
async fn all_is_well() {
    let kit = Kit::start(&[]).await;
    assert_eq!(ids(&kit.broker.findings(PATIENCE)), Vec::<&str>::new());
    let (mut producer, mut consumer) = (kit.client().await, kit.client().await);
    consumer.join("c", "g", "T").await;
    for body in ["one", "two"] {
        assert_eq!(producer.send_message("T", 0, body, "TAGS\u{1}paid\u{2}").await.code, 0);
    }
    assert_eq!(ids(&kit.broker.findings(PATIENCE)), Vec::<&str>::new());
    assert_eq!(consumer.pull("T", 0, 0).await.code, 0);
    assert_eq!(ids(&kit.broker.findings(PATIENCE)), Vec::<&str>::new());
    let commit = [("consumerGroup", "g"), ("topic", "T"), ("queueId", "0"), ("commitOffset", "2")];
    assert_eq!(consumer.call(request::UPDATE_CONSUMER_OFFSET, &commit, "").await.code, 0);
    assert_eq!(ids(&kit.broker.findings(PATIENCE)), Vec::<&str>::new());
    assert_eq!(ids(&kit.broker.findings_at_the_end()), Vec::<&str>::new());
}

/// Members that do not fit together are named, as long as both are there; and after the end of all clients if they were there
/// together.
#[tokio::test]
async fn members() {
    let kit = Kit::start(&[]).await;
    let (mut one, mut two) = (kit.client().await, kit.client().await);
    kit.topic("T", 4, &[], "");
    one.subscribe("c1", "T", ("TAG", "paid"), "CLUSTERING").await;
    two.subscribe("c2", "T", ("TAG", "shipped"), "CLUSTERING").await;
    let differ = [
        "the consumers in group \"g\" have different subscriptions: \"c1\" subscribes to T (paid) and \"c2\" subscribes to T (shipped)",
    ];
    assert_eq!(kit.told("subscriptions-differ"), differ);
    assert_eq!(kit.broker.group_conditions(&["g"]), [Some(GroupCondition::Inconsistent)]);
    two.subscribe("c2", "T", ("TAG", "paid"), "BROADCASTING").await;
    assert!(kit.told("subscriptions-differ").is_empty());
    assert_eq!(kit.told("message-models-differ").len(), 1);
    two.subscribe("c2", "T", ("TAG", "shipped"), "CLUSTERING").await;
    assert!(kit.told("message-models-differ").is_empty());
    drop((one, two));
    while kit.broker.consumers.group("g").is_some() {
        tokio::task::yield_now().await;
    }
    assert!(kit.told("subscriptions-differ").is_empty());
    assert_eq!(told(kit.broker.findings_at_the_end(), "subscriptions-differ"), differ);
}

/// Two consumers with one client id are told from one that has connected anew, and consumers without a queue are counted.
#[tokio::test]
async fn too_many_members() {
    let kit = Kit::start(&[]).await;
    let (mut one, mut two) = (kit.client().await, kit.client().await);
    kit.topic("T", 1, &[], "");
    one.join("c", "g", "T").await;
    two.join("c", "g", "T").await;
    assert!(kit.told("client-id-shared").is_empty(), "the first may be gone");
    while kit.told("client-id-shared").is_empty() {
        one.join("c", "g", "T").await;
    }
    assert!(kit.told("idle-consumers").is_empty());
    two.join("other", "g", "T").await;
    assert_eq!(
        kit.told("idle-consumers"),
        ["group \"g\" has 2 consumers, but topic \"T\" has only 1 queue, so 1 consumer is idle"]
    );
}

#[tokio::test]
async fn idle_consumers_always_name_the_same_of_equal_topics() {
    let kit = Kit::start(&[]).await;
    let subscriptions = ["T", "U", "V", "W"].map(|topic| {
        kit.topic(topic, 1, &[], "");
        serde_json::json!({"topic": topic, "subString": "*"})
    });
    let group = serde_json::json!({
        "groupName": "g", "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING", "subscriptionDataSet": subscriptions,
    });
    let heartbeat = serde_json::json!({"clientID": "other", "consumerDataSet": [group]});
    let (mut one, mut two) = (kit.client().await, kit.client().await);
    one.join("c", "g", "T").await;
    for _ in 0..10 {
        assert_eq!(two.call(request::HEART_BEAT, &[], heartbeat.to_string()).await.code, 0);
        assert!(kit.told("idle-consumers")[0].contains("topic \"W\""));
    }
}

/// Clients at the wrong port are counted by what they want, and forgotten after an hour.
#[tokio::test]
async fn mistaken_clients() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    client.call(request::GET_ROUTEINFO_BY_TOPIC, &[("topic", "T")], "").await;
    client.call(request::GET_ROUTEINFO_BY_TOPIC, &[("topic", "T")], "").await;
    let address = kit.broker.address().registered();
    let mut grpc = TcpStream::connect(&address).await.unwrap();
    grpc.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
    let mut findings = kit.told("wrong-port");
    while findings.len() < 2 {
        tokio::task::yield_now().await;
        findings = kit.told("wrong-port");
    }
    assert!(findings[0].contains("(2 times, most recently from 127.0.0.1:"), "{findings:?}");
    assert!(findings[1].contains("a gRPC client (HTTP/2) connected to the broker port"), "{findings:?}");

    let (elsewhere, local) = ("203.0.113.9:7".parse().unwrap(), "203.0.113.5:10911".parse().unwrap());
    let (peer, _outbox) = Peer::inside(elsewhere, local, &kit.clock);
    assert_eq!(kit.broker.reachable_address(&address, &peer), Some(address.clone()));
    let misled = format!(
        "client 203.0.113.9 is on another machine and cannot reach the advertised broker address {address}"
    );
    assert_eq!(kit.told("broker-out-of-reach"), [misled]);
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(3_601)).await;
    assert!(kit.told("wrong-port").is_empty() && kit.told("broker-out-of-reach").is_empty());
}

/// A topic that is read under a misspelt name is found with the one that was meant; names of a series are not taken for each
/// other.
#[tokio::test]
async fn topics_of_two_names() {
    let kit = Kit::start(&[]).await;
    kit.topic("orders", 1, &["one"], "");
    assert_eq!(
        kit.told("unread-topic"),
        ["topic \"orders\" has 1 message that no consumer group has read yet"]
    );
    let mut client = kit.client().await;
    client.join("c", "g", "ordres").await;
    let misspelt = "group \"g\" subscribes to the empty topic \"ordres\", while topic \"orders\" has messages and no consumer; one name is probably misspelled";
    assert_eq!(kit.told("misspelt-topic"), [misspelt]);
    client.join("c", "g", "orders2").await;
    assert!(kit.told("misspelt-topic").is_empty());
    assert_eq!(
        kit.told("empty-topic"),
        ["group \"g\" subscribes to topic \"orders2\", which has not received a message yet"]
    );
    client.send_message("orders2", 0, "later", "DELAY\u{1}18\u{2}").await;
    assert!(kit.told("empty-topic").is_empty(), "one is on its way");
    for (name, others, near) in [
        ("ordres", &["orders", "refunds"][..], Some("orders")),
        ("canceled", &["paid", "cancelled"], Some("cancelled")),
        ("Orders", &["orders"], Some("orders")),
        ("订单已支付", &["订单己支付"], Some("订单己支付")),
        ("TagA", &["TagB"], None),
        ("shard-1", &["shard-2", "shard-12"], None),
        ("created", &["deleted"], None),
    ] {
        assert_eq!(meant(name, others.iter().copied()), near, "{name}");
    }
}

/// A filter that lets nothing pass is told with what the messages have, and with the tag or property that was meant.
#[tokio::test]
async fn filters() {
    let kit = Kit::start(&[("enablePropertyFilter", "true")]).await;
    let mut client = kit.client().await;
    kit.topic("T", 2, &["one", "two"], "TAGS\u{1}cancelled\u{2}colour\u{1}red\u{2}");
    client.subscribe("c", "T", ("TAG", "canceled"), "CLUSTERING").await;
    let misspelt = "group \"g\" filters on \"canceled\", but the producer sets \"cancelled\", so the filter does not match the 2 messages in topic \"T\"";
    assert_eq!(kit.told("misspelt-filter"), [misspelt]);
    client.subscribe("c", "T", ("TAG", "refunded"), "CLUSTERING").await;
    assert!(kit.told("misspelt-filter").is_empty());
    let nothing = "the filter \"refunded\" of group \"g\" does not match the 2 messages in topic \"T\"; tags found: \"cancelled\"";
    assert_eq!(kit.told("filter-without-match"), [nothing]);
    client.subscribe("c", "T", ("SQL92", "color = 'red'"), "CLUSTERING").await;
    assert!(kit.told("misspelt-filter")[0].contains("on \"color\", but the producer sets \"colour\""));
    client.subscribe("c", "T", ("SQL92", "colour = 'red'"), "CLUSTERING").await;
    let found = ids(&kit.broker.findings(PATIENCE));
    assert_eq!(found, Vec::<&str>::new(), "the key was set, so Apache would have it, too");
}

/// SQL92 filters without the key, and gRPC clients that send what their topic is not made for, would fail with Apache.
#[tokio::test]
async fn what_apache_refuses() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    kit.topic("T", 1, &[], "");
    client.subscribe("c", "T", ("SQL92", "a = 1"), "CLUSTERING").await;
    assert!(kit.told("sql-filter-needs-key").is_empty(), "with Apache's defaults this broker rejects it too");
    kit.broker.allows(crate::broker::strict::Convenience::SqlFilter, "c", "T");
    assert_eq!(kit.told("sql-filter-needs-key").len(), 1);

    kit.put_strange("T", "__SHARDINGKEY\u{1}a\u{2}", |_| ());
    assert!(kit.told("topic-needs-type").is_empty(), "a remoting client sent it");
    kit.broker.allows(crate::broker::strict::Convenience::AnyMessageType, "T", "FIFO");
    assert!(kit.told("topic-needs-type")[0].contains("FIFO messages to topic \"T\""));
}

/// A group that stands still for a minute is found, with what holds it up.
#[tokio::test]
async fn standstill() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    client.join("c", "g", "T").await;
    kit.topic("T", 3, &["0"], "");
    kit.put("T", 1, &["1", "behind it"], "");
    kit.put("T", 2, &["2"], "");
    for queue in 0..2 {
        assert_eq!(client.pull("T", queue, 0).await.code, 0);
    }
    kit.broker.note_standstill();
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(30)).await;
    assert_eq!(ids(&kit.broker.findings(PATIENCE)), Vec::<&str>::new());
    tokio::time::advance(Duration::from_secs(35)).await;
    let queues = BTreeSet::from([MessageQueue::new("T", "b", 1)]);
    kit.broker.locks.lock("g", "c", queues, kit.clock.now_ms());
    let told = kit.told("ordered-queue-blocked");
    assert!(
        told[0].starts_with("orderly consumer \"c\" in group \"g\" has been blocked at offset 0 in queue 1 of topic \"T\" for 6"),
        "{told:?}"
    );
    assert!(told[0].ends_with("; 2 messages are pending"), "{told:?}");
    let told = kit.told("consumer-stands-still");
    assert!(
        told[0].contains(" in group \"g\" has been stuck at offset 0 in queue 0 of topic \"T\" for 6"),
        "{told:?}"
    );
    let told = kit.told("queue-without-consumer");
    assert!(
        told[0].starts_with("no consumer in group \"g\" (1 online) has read queue 2 of topic \"T\" for 6"),
        "{told:?}"
    );
    let queues = BTreeSet::from([MessageQueue::new("T", "b", 0)]);
    kit.broker.locks.lock("g", "c", queues, kit.clock.now_ms());
    let told = kit.told("ordered-queue-blocked");
    assert!(told[0].ends_with("; 3 messages are pending"), "both queues count: {told:?}");
    for queue_id in 0..3 {
        kit.broker.offsets.commit("g", "T", queue_id, QueueOffset(2));
    }
    let found = ids(&kit.broker.findings(PATIENCE));
    assert!(!found.iter().any(|id| id.contains("queue-") || id.contains("still")), "{found:?}");
}

/// The message that blocks the queue follows one that the filter skips, and nothing but the requests takes samples.
#[tokio::test]
async fn a_group_without_progress_is_stalled_then_blocked() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    kit.topic("T", 1, &["skipped"], "TAGS\u{1}other\u{2}");
    kit.put("T", 0, &["fails"], "TAGS\u{1}paid\u{2}");
    client.subscribe("c", "T", ("TAG", "paid"), "CLUSTERING").await;
    kit.broker.offsets.commit("g", "T", 0, QueueOffset(0));
    kit.broker.note_standstill();
    let condition = || kit.broker.group_conditions(&["g"])[0].unwrap();
    assert_eq!(condition(), GroupCondition::Working);
    tokio::time::pause();
    for (seconds, expected) in [(20, GroupCondition::Stalled), (45, GroupCondition::Blocked)] {
        let version = kit.broker.standstill_version();
        tokio::time::advance(Duration::from_secs(seconds)).await;
        assert_eq!(condition(), expected);
        assert_ne!(kit.broker.standstill_version(), version, "open pages must load the group again");
    }
    kit.broker.offsets.commit("g", "T", 0, QueueOffset(2));
    assert_eq!(condition(), GroupCondition::Working, "without waiting for the next sample");
}

/// Each queue keeps its own time while others join the sample, move or leave it.
#[tokio::test]
async fn the_worst_queue_decides_the_condition() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    kit.topic("T", 3, &[], "");
    client.join("c", "g", "T").await;
    let commit = |queue_id, offset| kit.broker.offsets.commit("g", "T", queue_id, QueueOffset(offset));
    let condition = || kit.broker.group_conditions(&["g"])[0].unwrap();
    tokio::time::pause();
    for (queue_id, seconds) in [(1, 45), (2, 10), (0, 10)] {
        kit.put("T", queue_id, &["first", "second"], "");
        commit(queue_id, 0);
        kit.broker.note_standstill();
        tokio::time::advance(Duration::from_secs(seconds)).await;
    }
    assert_eq!(condition(), GroupCondition::Blocked);
    assert_eq!(kit.broker.standstill_version(), (1, 1));
    commit(1, 1);
    assert_eq!(condition(), GroupCondition::Stalled);
    commit(2, 2);
    assert_eq!(condition(), GroupCondition::Working);
    tokio::time::advance(Duration::from_secs(10)).await;
    assert_eq!(condition(), GroupCondition::Stalled, "queue 0");
    assert_eq!(kit.broker.standstill_version(), (1, 0));
}

#[tokio::test]
async fn groups_with_many_stuck_queues_hide_no_other() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    kit.topic("T", 70, &[], "");
    (0..70).for_each(|queue_id| kit.put("T", queue_id, &["unread"], ""));
    for group in ["a", "b", "c", "d", "e"] {
        client.join("c", group, "T").await;
    }
    kit.broker.all_dispatched().await;
    kit.broker.note_standstill();
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(65)).await;
    let told = kit.told("queue-without-consumer");
    assert_eq!(told.len(), 5, "{told:?}");
}

/// A consumer that polls, as gRPC's simple consumer does, blocks a FIFO queue too.
#[tokio::test]
async fn an_orderly_pop_blocks_its_queue() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    kit.topic("T", 1, &["fails", "waits"], "");
    let heartbeat = r#"{"clientID":"c","consumerDataSet":[{"groupName":"g","consumeType":"CONSUME_ACTIVELY",
        "messageModel":"CLUSTERING","subscriptionDataSet":[{"topic":"T","expressionType":"TAG","subString":"*"}]}]}"#;
    assert_eq!(client.call(request::HEART_BEAT, &[], heartbeat).await.code, 0);
    let pop = [
        ("consumerGroup", "g"),
        ("topic", "T"),
        ("queueId", "0"),
        ("maxMsgNums", "1"),
        ("invisibleTime", "600000"),
        ("pollTime", "0"),
        ("bornTime", "0"),
        ("initMode", "0"),
        ("order", "true"),
    ];
    assert_eq!(client.call(request::POP_MESSAGE, &pop, "").await.code, 0);
    kit.broker.note_standstill();
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(65)).await;
    assert_eq!(kit.broker.group_conditions(&["g"]), [Some(GroupCondition::Blocked)]);
    assert_eq!(kit.told("ordered-queue-blocked").len(), 1);
}

/// What a group leaves behind is told when its consumers have gone; messages that fail and dead letters at once.
#[tokio::test]
async fn groups_that_do_not_finish() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    client.join("c", "g", "T").await;
    kit.topic("T", 1, &["one", "two"], "UNIQ_KEY\u{1}K\u{2}");
    assert_eq!(client.pull("T", 0, 0).await.code, 0);
    assert!(kit.told("unfinished-messages").is_empty(), "it works on them");
    let open = told(kit.broker.findings_at_the_end(), "unfinished-messages");
    assert_eq!(open, ["group \"g\" has no consumer online; pending: 2 messages, 2 in flight"]);

    let before = kit.broker.store.max_physical_offset().0;
    kit.put_strange("T", "UNIQ_KEY\u{1}K2\u{2}", |message| message.reconsume_times = 1);
    client.send_back(before, "0").await;
    assert!(kit.told("retries-fail").is_empty());
    let before = kit.broker.store.max_physical_offset().0;
    kit.put_strange("T", "UNIQ_KEY\u{1}K3\u{2}", |message| message.reconsume_times = 2);
    client.send_back(before, "0").await;
    let failing = kit.told("retries-fail");
    let beginning =
        "group \"g\" has failed 3 times to consume message K3 from topic \"T\" (recently on \"127.0.0.1:";
    assert!(
        failing[0].starts_with(beginning)
            && failing[0].ends_with("; at least 1 message failed 3 times or more"),
        "{failing:?}"
    );
    client.send_back(before, "-1").await;
    assert_eq!(kit.told("dead-letters"), ["group \"g\" has 1 message in its dead-letter queue \"%DLQ%g\""]);
}

/// A group whose offset is behind the end of its queue is found, and one that began behind messages.
#[tokio::test]
async fn offsets() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    kit.topic("T", 1, &["one", "two"], "");
    client.join("c", "g", "T").await;
    client.pull("T", 0, 2).await;
    let before = "group \"g\" started at the latest offset of topic \"T\" and skipped 2 messages";
    assert_eq!(kit.told("messages-before-group"), [before]);
    kit.broker.offsets.commit("g", "T", 0, QueueOffset(2));
    assert!(kit.told("offset-outside-queue").is_empty());
    kit.broker.offsets.commit("g", "T", 0, QueueOffset(5));
    let beyond = "group \"g\" has committed offset 5 in queue 0 of topic \"T\", but the max offset is 2, so it would skip the next 3 messages";
    assert_eq!(kit.told("offset-outside-queue"), [beyond]);
}

/// Half messages are found when nobody can decide them, and when the producer that was asked is silent.
#[tokio::test]
async fn transactions() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    client.join("p1", "tx", "T").await;
    let half = "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}tx_p\u{2}UNIQ_KEY\u{1}K\u{2}";
    assert_eq!(client.send_message("T", 0, "half", half).await.code, 0);
    kit.clock.travel(Duration::from_secs(60));
    client.asked(request::CHECK_TRANSACTION_STATE).await;
    assert!(!ids(&kit.broker.findings(PATIENCE)).iter().any(|id| id.starts_with("transaction")));
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(3)).await;
    let silent = kit.told("transaction-check-unanswered");
    assert!(
        silent[0]
            .starts_with("producer \"p1\" in group \"tx_p\" has not responded to a transaction check for 3 s; the same producer sent"),
        "{silent:?}"
    );
    tokio::time::resume();
    drop(client);
    while kit.told("transaction-without-producer").is_empty() {
        tokio::task::yield_now().await;
    }
    kit.broker.topics.create_internal(TRANS_CHECK_MAX_TIME_TOPIC, 1, perm::READ | perm::WRITE, false);
    kit.put(TRANS_CHECK_MAX_TIME_TOPIC, 0, &["given up"], "");
    assert_eq!(kit.told("transaction-given-up").len(), 1);
}

/// The latest messages tell of a clock that is ahead, and of sizes near the limit.
#[tokio::test]
async fn messages() {
    let kit = Kit::start(&[("maxMessageSize", "1000")]).await;
    kit.topic("T", 1, &["small"], "");
    assert!(kit.told("message-near-limit").is_empty() && kit.told("client-clock-ahead").is_empty());
    kit.put("T", 0, &[&"x".repeat(900)], "");
    assert_eq!(kit.told("message-near-limit").len(), 1);
    kit.put_strange("T", "", |message| message.born_timestamp += 7_200_000);
    let ahead = kit.told("client-clock-ahead");
    assert!(
        ahead[0].starts_with("the clock of client 127.0.0.1:5 is ahead: it sent a message to topic \"T\" with a born time 2h in the future"),
        "{ahead:?}"
    );
    kit.clock.travel(Duration::from_secs(1));
    assert!(kit.told("client-clock-ahead").is_empty(), "a moved clock proves nothing");
}

#[tokio::test]
async fn reads_do_not_grow_with_healthy_topics_and_groups() {
    let kit = Kit::start(&[]).await;
    let reads = [0..1, 1..20].map(|numbers| {
        for name in numbers.map(|number| format!("n{number}")) {
            let retries = crate::broker::name::retry_topic(&name);
            kit.topic(&name, 1, &["body"], "");
            kit.broker.topics.create_internal(&retries, 1, perm::READ | perm::WRITE, false);
            kit.broker.offsets.commit(&name, &retries, 0, QueueOffset(0));
            kit.broker.groups.get_or_create(&name, true).unwrap();
        }
        crate::store::tests::reads::count_reads(|| kit.broker.findings_at_the_end()).1
    });
    assert_eq!(reads[0], reads[1]);
}

#[tokio::test]
async fn the_earliest_born_time_is_not_ahead() {
    let kit = Kit::start(&[]).await;
    kit.topic("T", 1, &[], "");
    kit.put_strange("T", "", |message| message.born_timestamp = i64::MIN);
    assert!(kit.told("client-clock-ahead").is_empty());
}

/// A finding is logged once: at once when somebody asks, and by housekeeping when it has lasted from one look to the next.
#[tokio::test]
async fn logged_once() {
    let kit = Kit::start(&[]).await;
    let (mut one, mut two) = (kit.client().await, kit.client().await);
    let logged = || kit.broker.doctor.logged.lock().done.len();
    one.subscribe("c1", "T", ("TAG", "a"), "CLUSTERING").await;
    two.subscribe("c2", "T", ("TAG", "b"), "CLUSTERING").await;
    kit.broker.look_after_clients();
    assert_eq!(logged(), 0, "it may be a change that is under way");
    kit.broker.look_after_clients();
    assert_eq!(logged(), 1);
    let count = kit.broker.findings(PATIENCE).len();
    assert!(count > 1, "the topic is empty, too");
    assert_eq!(logged(), count);
    kit.broker.findings(PATIENCE);
    assert_eq!(logged(), count);
}
