//! Topics created by a request for their route: usable at once, in no list, removed after a minute unless used.

use std::time::Duration;

use rmq_lite::broker::doctor::PATIENCE;
use rmq_lite::config::Settings;
use rmq_lite::remoting::client::Client;
use rmq_lite::wire::body::heartbeat::{ConsumerData, HeartbeatData, SubscriptionData};
use rmq_lite::wire::body::route::TopicRouteData;
use rmq_lite::wire::body::topic::TopicList;
use rmq_lite::wire::code::{request, response};
use rmq_lite::wire::command::Command;
use rmq_lite::wire::fastjson;

use crate::kit::{LIMIT, Rig, pull_request, request};
use crate::web;

/// Asks as a pull consumer does.
async fn route(client: &Client, topic: &str) -> Command {
    client
        .call(request(request::GET_ROUTEINFO_BY_TOPIC, &[("topic", topic), ("ReqT", "0")]), LIMIT)
        .await
        .unwrap()
}

/// Asks as a Java admin client, producer or push consumer does.
async fn exists(client: &Client, topic: &str) -> bool {
    let response = client.call(request(request::GET_ROUTEINFO_BY_TOPIC, &[("topic", topic)]), LIMIT).await;
    response.unwrap().code == response::SUCCESS
}

async fn until_registered(rig: &Rig) {
    assert!(rig.server.broker().unwrap().registration_settled(LIMIT).await);
}

async fn listed(rig: &Rig) -> Vec<String> {
    let all = request(request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER, &[]);
    let answer = rig.namesrv.call(all, LIMIT).await.unwrap();
    let list: TopicList = fastjson::from_slice(&answer.body).unwrap();
    list.topic_list.into_iter().collect()
}

async fn known_to_the_broker(rig: &Rig, topic: &str) -> bool {
    rig.ask(pull_request(topic, 0, 0, "*", 0)).await.code != response::TOPIC_NOT_EXIST
}

/// A consumer may start first: it gets a route with as many queues as a send would create, and the topic is not listed.
#[tokio::test]
async fn a_consumer_may_come_first() {
    let rig = Rig::start().await;
    let answer = route(&rig.namesrv, "Later").await;
    let found: TopicRouteData = fastjson::from_slice(&answer.body).unwrap();
    assert_eq!((found.queue_datas[0].read_queue_nums, found.queue_datas[0].perm), (4, 6));
    assert_eq!(Some(&found.broker_datas[0].broker_addrs[&0]), rig.server.endpoints().broker.as_ref());
    assert!(!listed(&rig).await.contains(&"Later".to_owned()));

    let heartbeat = HeartbeatData {
        client_id: "c".into(),
        consumer_data_set: vec![ConsumerData {
            group_name: "g".into(),
            subscription_data_set: vec![SubscriptionData {
                topic: "Later".into(),
                sub_string: "*".into(),
                ..SubscriptionData::default()
            }],
            ..ConsumerData::default()
        }],
        ..HeartbeatData::default()
    };
    let beat = request(request::HEART_BEAT, &[]).with_body(fastjson::to_string(&heartbeat));
    assert_eq!(rig.ask(beat).await.code, response::SUCCESS);
    assert!(rig.server.broker().unwrap().registration_settled(LIMIT).await);
    let listed = listed(&rig).await;
    assert!(listed.contains(&"Later".to_owned()) && listed.contains(&"%RETRY%g".to_owned()));
    rig.server.stop().await;
}

/// A misspelt topic is removed after a minute; a deleted, internal or invalid one is never created.
#[tokio::test]
async fn a_typo_leaves_nothing_behind() {
    let rig = Rig::start().await;
    assert_eq!(route(&rig.namesrv, "Tpyo").await.code, response::SUCCESS);
    assert!(known_to_the_broker(&rig, "Tpyo").await);
    rig.clock.travel(Duration::from_secs(70));
    let gone = async {
        while known_to_the_broker(&rig, "Tpyo").await {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(LIMIT, gone).await.expect("the topic stays");

    rig.send("Short", 0, "m", "").await;
    assert_eq!(rig.ask(request(request::DELETE_TOPIC_IN_BROKER, &[("topic", "Short")])).await.code, 0);
    let delete = request(request::DELETE_TOPIC_IN_NAMESRV, &[("topic", "Short")]);
    assert_eq!(rig.namesrv.call(delete, LIMIT).await.unwrap().code, 0);
    for topic in ["Short", "%DLQ%", "a b", "../x", "", "rmq_sys_other"] {
        assert_eq!(route(&rig.namesrv, topic).await.code, response::TOPIC_NOT_EXIST, "{topic}");
    }
    rig.server.stop().await;
}

/// With strict topics a route request creates no topic; a send still does.
#[tokio::test]
async fn strict_topics() {
    let rig = Rig::with(Settings { strict_topics: true, ..Settings::for_test() }).await;
    assert_eq!(route(&rig.namesrv, "Later").await.code, response::TOPIC_NOT_EXIST);
    assert_eq!(rig.send("Later", 0, "m", "").await.code, response::SUCCESS);
    assert!(rig.server.broker().unwrap().registration_settled(LIMIT).await);
    assert_eq!(route(&rig.namesrv, "Later").await.code, response::SUCCESS);
    rig.server.stop().await;
}

/// A producer's `fetchPublishMessageQueues` asks once and does not fall back to `TBW102`; a broadcasting consumer must know
/// its queues before the first send.
#[tokio::test]
async fn a_java_clients_first_request_gets_the_topic() {
    let rig = Rig::start().await;
    for topic in ["Partitioned", "Another"] {
        assert!(exists(&rig.namesrv, topic).await && known_to_the_broker(&rig, topic).await);
    }
    rig.server.stop().await;
}

/// rmq-lite's own tools say that they only check.
#[tokio::test]
async fn a_check_by_our_own_client_creates_nothing() {
    let rig = Rig::start().await;
    let cluster = rmq_lite_client::Cluster::behind(rig.server.namesrv());
    for _ in 0..2 {
        assert!(cluster.route("Missing").await.unwrap().is_none());
    }
    rig.server.stop().await;
}

/// An admin client that creates each topic unless it exists, and checks its work, is told the truth every time.
#[tokio::test]
async fn a_check_for_existence_creates_nothing() {
    let rig = Rig::start().await;
    listed(&rig).await;
    for topic in ["First", "Second"] {
        assert!(!exists(&rig.namesrv, topic).await);
        let fields = [
            ("topic", topic),
            ("defaultTopic", "TBW102"),
            ("readQueueNums", "16"),
            ("writeQueueNums", "16"),
            ("perm", "6"),
            ("topicFilterType", "SINGLE_TAG"),
            ("order", "false"),
        ];
        assert_eq!(rig.ask(request(request::UPDATE_AND_CREATE_TOPIC, &fields)).await.code, response::SUCCESS);
        until_registered(&rig).await;
        assert!(exists(&rig.namesrv, topic).await && exists(&rig.namesrv, topic).await);
    }
    // After an administrative request nothing counts as a sign of a consumer.
    assert!(exists(&rig.namesrv, "%RETRY%g").await);
    assert!(!exists(&rig.namesrv, "Third").await && !exists(&rig.namesrv, "Third").await);
    rig.server.stop().await;
}

/// A push consumer that shares its connection with an admin client is refused, and gets its topic by its heartbeat.
#[tokio::test]
async fn a_refused_consumer_gets_its_topic() {
    let rig = Rig::start().await;
    listed(&rig).await;
    assert!(!exists(&rig.namesrv, "Later").await);
    assert!(exists(&rig.namesrv, "%RETRY%g").await);
    web::join(&rig, "g", "Later").await;
    until_registered(&rig).await;
    assert!(listed(&rig).await.contains(&"Later".to_owned()));
    let findings = rig.server.broker().unwrap().findings(PATIENCE);
    assert!(
        findings.iter().any(|it| it.id == "topic-created-on-first-use" && it.evidence["topic"] == "Later")
    );
    rig.server.stop().await;
}

/// A listener gets the one queue in which the first dead letter will be.
#[tokio::test]
async fn a_listener_may_precede_the_first_dead_letter() {
    let rig = Rig::start().await;
    assert!(!exists(&rig.namesrv, "%DLQ%g").await);
    let found: TopicRouteData = fastjson::from_slice(&route(&rig.namesrv, "%DLQ%g").await.body).unwrap();
    assert_eq!((found.queue_datas[0].read_queue_nums, found.queue_datas[0].perm), (1, 6));
    assert!(known_to_the_broker(&rig, "%DLQ%g").await);
    rig.server.stop().await;
}

/// The doctor names a topic that a Go client was given and another client then used.
#[tokio::test]
async fn the_doctor_reports_a_guess() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    let rig = Rig::start().await;
    let header =
        r#"{"code":105,"language":"GO","version":317,"opaque":1,"flag":0,"extFields":{"topic":"Checked"}}"#;
    let length = u32::try_from(header.len()).unwrap();
    let frame = [&(length + 4).to_be_bytes(), &length.to_be_bytes(), header.as_bytes()].concat();
    let mut go = tokio::net::TcpStream::connect(rig.server.namesrv()).await.unwrap();
    go.write_all(&frame).await.unwrap();
    tokio::time::timeout(LIMIT, go.read_u32()).await.unwrap().unwrap();
    assert!(exists(&rig.namesrv, "Checked").await);
    rig.send("Checked", 0, "m", "").await;
    let findings = rig.server.broker().unwrap().findings(PATIENCE);
    assert!(findings.iter().any(|it| it.id == "topic-check-ambiguous"), "{findings:?}");
    rig.server.stop().await;
}

/// A route that stayed would lead consumers to a topic that the broker no longer has, and would never be offered again.
#[tokio::test]
async fn a_reset_or_restore_removes_the_routes_of_its_topics() {
    let rig = web::rig().await;
    rig.send("Kept", 0, "m", "").await;
    assert_eq!(web::post(&rig.server, "/api/v1/snapshot", r#"{"name": "s"}"#).await.0, 200);
    for (path, body, is_kept) in [("restore", r#"{"name": "s"}"#, true), ("reset", "{}", false)] {
        rig.send("Removed", 0, "m", "").await;
        until_registered(&rig).await;
        assert!(listed(&rig).await.contains(&"Removed".to_owned()));
        assert_eq!(web::post(&rig.server, &format!("/api/v1/{path}"), body).await.0, 200);
        until_registered(&rig).await;
        let topics = listed(&rig).await;
        let are_listed = ["Removed", "Kept", "TBW102"].map(|name| topics.iter().any(|topic| topic == name));
        assert_eq!(are_listed, [false, is_kept, true], "{path}");
    }
    assert_eq!(route(&rig.namesrv, "Removed").await.code, response::SUCCESS);
    assert!(known_to_the_broker(&rig, "Removed").await);
    rig.server.stop().await;
}

/// A producer that outlives a reset asks again for the routes that it has.
#[tokio::test]
async fn a_renewed_route_is_no_check() {
    let rig = web::rig().await;
    let connect = async || Client::connect(rig.server.namesrv(), &rig.clock, &rig.life).await.unwrap();
    let (earlier, later) = (connect().await, connect().await);
    assert!(exists(&earlier, "T").await);
    rig.send("T", 0, "m", "").await;
    assert_eq!(web::post(&rig.server, "/api/v1/reset", "{}").await.0, 200);
    until_registered(&rig).await;
    assert!(exists(&earlier, "T").await && exists(&later, "T").await);
    rig.send("T", 0, "m", "").await;
    let findings = rig.server.broker().unwrap().findings(PATIENCE);
    assert!(findings.iter().all(|it| it.id != "topic-check-ambiguous"), "{findings:?}");

    assert_eq!(route(&earlier, "%DLQ%g").await.code, response::SUCCESS);
    assert!(!exists(&earlier, "%DLQ%g").await);
    rig.server.stop().await;
}

/// A consumer that starts after a check does not hide it, and consumers that start together are no checks.
#[tokio::test]
async fn the_doctor_tells_a_check_from_a_second_consumer() {
    let rig = Rig::start().await;
    let connect = async || Client::connect(rig.server.namesrv(), &rig.clock, &rig.life).await.unwrap();
    assert!(exists(&rig.namesrv, "Checked").await);
    for consumer in [connect().await, connect().await] {
        for topic in ["Shared", "Checked", "%RETRY%g"] {
            assert!(exists(&consumer, topic).await);
        }
    }
    web::join(&rig, "g", "Shared").await;
    web::join(&rig, "g", "Checked").await;
    let findings = rig.server.broker().unwrap().findings(PATIENCE);
    let ambiguous = findings.iter().filter(|it| it.id == "topic-check-ambiguous");
    assert_eq!(ambiguous.map(|it| &it.evidence["topic"]).collect::<Vec<_>>(), ["Checked"]);
    rig.server.stop().await;
}
