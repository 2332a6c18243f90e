//! LMQs over the wire: pull, POP and offsets straight at the broker, on a slave, and over a change of the Raft leader.

use rmq_lite::wire::code::{request, response};
use rmq_lite::wire::command::{Command, Request};

use crate::dledger;
use crate::ha::{self, Group, bodies};
use crate::kit::{LIMIT, pull_request, request, send_request};
use crate::web;

const LMQ: &str = "%LMQ%device";
const TO_LMQ: &str = "INNER_MULTI_DISPATCH\u{1}%LMQ%device\u{2}";
const LITE: &str = "%LMQ%$P$x";
const TO_LITE: &str = "__LITE_TOPIC\u{1}x\u{2}";

fn offset_request(code: i32, group: &str, topic: &str) -> Request {
    request(code, &[("consumerGroup", group), ("topic", topic), ("queueId", "0"), ("commitOffset", "1")])
}

fn max_offset(topic: &str) -> Request {
    request(request::GET_MAX_OFFSET, &[("topic", topic), ("queueId", "0")])
}

fn offset(answer: &Command) -> Option<&str> {
    answer.fields.get("offset")
}

fn pop(topic: &str, poll_ms: &str) -> Request {
    let fields = [
        ("consumerGroup", "%LMQ%g"),
        ("topic", topic),
        ("queueId", "-1"),
        ("maxMsgNums", "32"),
        ("invisibleTime", "600000"),
        ("pollTime", poll_ms),
        ("bornTime", "0"),
        ("initMode", "0"),
    ];
    request(request::POP_MESSAGE, &fields)
}

#[tokio::test]
async fn an_lmq_and_its_group_exist_without_being_listed() {
    let rig = web::rig().await;
    rig.send("P", 2, "other", "").await;
    let client = rig.client().await;
    let held = client.call(pull_request(LMQ, 0, 0, "*", 15_000), LIMIT);
    let (pulled, _) = tokio::join!(held, rig.send("P", 2, "m", TO_LMQ));
    assert_eq!(bodies(&pulled.unwrap()), ["m"]);
    assert_eq!(rig.ask(pull_request(LMQ, 1, 0, "*", 0)).await.code, response::INVALID_PARAMETER);
    assert_eq!(rig.ask(offset_request(request::UPDATE_CONSUMER_OFFSET, "%LMQ%g", LMQ)).await.code, 0);
    assert_eq!(
        offset(&rig.ask(offset_request(request::QUERY_CONSUMER_OFFSET, "%LMQ%g", LMQ)).await),
        Some("1")
    );

    let query =
        r#"{"topic":"%LMQ%device","consumerGroup":"%LMQ%g","clientId":"c","messageModel":"BROADCASTING"}"#;
    let assigned = rig.ask(request(request::QUERY_ASSIGNMENT, &[]).with_body(query)).await;
    assert_eq!(String::from_utf8_lossy(&assigned.body).matches(r#""queueId":0"#).count(), 1);
    let route = rig.namesrv.call(request(request::GET_ROUTEINFO_BY_TOPIC, &[("topic", LMQ)]), LIMIT).await;
    assert_eq!(route.unwrap().code, response::TOPIC_NOT_EXIST);
    for code in [request::GET_ALL_TOPIC_CONFIG, request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG] {
        assert!(!String::from_utf8_lossy(&rig.ask(request(code, &[])).await.body).contains("%LMQ%"));
    }
}

#[tokio::test]
async fn pop_counts_in_the_lmq_and_retries_only_what_is_unacknowledged() {
    let rig = web::rig().await;
    for (body, properties) in [("other", ""), ("done", TO_LMQ), ("open", TO_LMQ)] {
        rig.send("P", 2, body, properties).await;
    }
    let popped = rig.ask(pop(LMQ, "0")).await;
    assert_eq!(
        (bodies(&popped), popped.fields.get("msgOffsetInfo")),
        (vec!["done".into(), "open".into()], Some("0 0 0,1"))
    );
    let [time, queue] = ["popTime", "reviveQid"].map(|name| popped.fields.get(name).unwrap());
    let receipt = format!("0 {time} 600000 {queue} 0 broker-a 0 0");
    let ack = [
        ("consumerGroup", "%LMQ%g"),
        ("topic", LMQ),
        ("queueId", "0"),
        ("offset", "0"),
        ("extraInfo", &receipt),
    ];
    assert_eq!(rig.ask(request(request::ACK_MESSAGE, &ack)).await.code, 0);
    dledger::run(&rig.server, "clock advance 11m").await;
    assert_eq!(bodies(&rig.ask(pop(LMQ, "15000")).await), ["open"]);
    assert_eq!(offset(&rig.ask(max_offset(LMQ)).await), Some("2"));
    assert_eq!(rig.ask(pop(LITE, "0")).await.code, response::INVALID_PARAMETER);
}

#[tokio::test]
async fn a_restore_retries_an_unacknowledged_message() {
    let rig = web::rig().await;
    rig.send("P", 0, "other", "").await;
    rig.send("P", 0, "open", TO_LMQ).await;
    assert_eq!(bodies(&rig.ask(pop(LMQ, "0")).await), ["open"]);
    for route in ["/api/v1/snapshot", "/api/v1/restore"] {
        assert_eq!(web::post(&rig.server, route, r#"{"name":"s"}"#).await.0, 200);
    }
    assert_eq!(bodies(&rig.ask(pop(LMQ, "0")).await), ["open"]);
}

#[tokio::test]
async fn a_transaction_is_listed_once_when_it_is_committed() {
    let rig = web::rig().await;
    let half =
        rig.send("P", 0, "m", &format!("{TO_LITE}TRAN_MSG\u{1}true\u{2}PGROUP\u{1}producers\u{2}")).await;
    assert_eq!(offset(&rig.ask(max_offset(LITE)).await), Some("0"));
    let id = half.fields.get("msgId").unwrap();
    let physical = i64::from_str_radix(&id[id.len() - 16..], 16).unwrap().to_string();
    let end = [
        ("producerGroup", "producers"),
        ("tranStateTableOffset", half.fields.get("queueOffset").unwrap()),
        ("commitLogOffset", &physical),
        ("commitOrRollback", "8"),
        ("msgId", id),
    ];
    assert_eq!(rig.ask(request(request::END_TRANSACTION, &end)).await.code, 0);
    assert_eq!(bodies(&rig.ask(pull_request(LITE, 0, 0, "*", 15_000)).await), ["m"]);
    let (_, metrics) = web::get(&rig.server, "/metrics").await;
    assert!(metrics.lines().any(|line| line.starts_with("rocketmq_lmq_number{") && line.ends_with(" 1")));
}

#[tokio::test]
async fn a_slave_has_the_lite_topics_and_loses_them_with_their_parent() {
    let group = Group::start().await;
    let (master, slave) =
        (group.broker("master", 0, &[("flushDiskType", "SYNC_FLUSH")]).await, group.slave().await);
    let (to_master, to_slave) = (group.client(&master).await, group.client(&slave).await);
    assert_eq!(ha::call(&to_master, send_request("P", 0, TO_LITE).with_body("m")).await.code, 0);
    ha::until("the slave has it", &to_slave, || max_offset(LITE), |answer| offset(answer) == Some("1")).await;
    assert_eq!(
        ha::call(&to_master, request(request::DELETE_TOPIC_IN_BROKER, &[("topic", "P")])).await.code,
        0
    );
    ha::until("the slave has lost it", &to_slave, || max_offset(LITE), |answer| offset(answer) == Some("0"))
        .await;
    slave.stop().await;
    master.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_raft_leader_continues_lite_topics_and_offsets() {
    let dir = dledger::directory();
    let server = dledger::start(dir.path(), Some(3), &[]).await;
    // Each step may be repeated, because an election can fail it at any time.
    let done = async |request: Request| {
        let succeeds = async || Some(dledger::ask(&server, request.clone()).await).filter(|it| it.code == 0);
        dledger::until("the request succeeds", succeeds).await
    };
    for parent in ["P", "Gone"] {
        done(send_request(parent, 0, TO_LITE).with_body("before")).await;
    }
    done(request(request::DELETE_TOPIC_IN_BROKER, &[("topic", "Gone")])).await;
    let before = bodies(&done(pull_request(LITE, 0, 0, "*", 0)).await);
    // An unplanned election may lose an offset that was not replicated yet.
    let keeps_offset = async || {
        done(offset_request(request::UPDATE_CONSUMER_OFFSET, "%LMQ%g", LITE)).await;
        crate::terminal::shell(&server, "rmq-lite raft transfer").await.status.success().then_some(())?;
        let queried =
            dledger::ask(&server, offset_request(request::QUERY_CONSUMER_OFFSET, "%LMQ%g", LITE)).await;
        (offset(&queried) == Some("1")).then_some(())
    };
    dledger::until("another member leads, and has the offset", keeps_offset).await;
    done(send_request("P", 0, TO_LITE).with_body("after")).await;
    let all = bodies(&done(pull_request(LITE, 0, 0, "*", 0)).await);
    assert!(all.starts_with(&before) && all.last().unwrap() == "after", "{all:?}");
    assert_eq!(offset(&done(max_offset("%LMQ%$Gone$x")).await), Some("0"));
    server.stop().await;
}
