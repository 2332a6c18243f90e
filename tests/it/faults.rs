//! Faults that are ordered over HTTP, as clients see them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rmq_lite::remoting::client::Client;
use rmq_lite::remoting::peer::CallError;
use rmq_lite::remoting::routes::Lane;
use rmq_lite::remoting::{Answer, Call, Peer, Routes, Service};
use rmq_lite::wire::code::{request as code, response};
use rmq_lite::wire::command::{Reply, Request};
use rmq_lite::wire::header::client::NotifyConsumerIdsChangedRequestHeader;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::ha;
use crate::kit::{LIMIT, Rig, request, send_request};
use crate::web::{self, rig};

/// Orders a fault and returns how it is shown.
async fn order(rig: &Rig, fault: &str) -> Value {
    let (status, body) = web::post(&rig.server, "/api/v1/faults", fault).await;
    assert_eq!(status, 200, "{fault}: {body}");
    serde_json::from_str(&body).unwrap()
}

/// Removes what is below this path of the resource; returns how many faults there were.
async fn remove(rig: &Rig, name: &str) -> Value {
    let (status, body) = web::change(&rig.server, "DELETE", &format!("/api/v1/faults{name}"), "").await;
    assert_eq!(status, 200, "{name}: {body}");
    serde_json::from_str::<Value>(&body).unwrap()["removed"].clone()
}

fn send() -> Request {
    send_request("T", 0, "UNIQ_KEY\u{1}K\u{2}").with_body("m")
}

/// Returns how many messages the queue has.
async fn stored(client: &Client) -> i64 {
    let question = request(code::GET_MAX_OFFSET, &[("topic", "T"), ("queueId", "0")]);
    let answer = client.call(question, LIMIT).await.unwrap();
    answer.fields.get("offset").unwrap().parse().unwrap()
}

fn heartbeat(client_id: &str, group: &str) -> Request {
    let body = json!({"clientID": client_id, "consumerDataSet": [{
        "groupName": group, "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING",
        "consumeFromWhere": "CONSUME_FROM_FIRST_OFFSET",
        "subscriptionDataSet": [{"topic": "T", "subString": "*", "subVersion": 1}],
    }]});
    request(code::HEART_BEAT, &[]).with_body(body.to_string())
}

/// Each fault of a send has its effect on the answer, on the connection and on what is stored; the next send is served
/// as ever.
#[tokio::test]
async fn sends_that_go_wrong() {
    let rig = rig().await;
    let mut count = 0;
    for (then, answered, more) in [
        (json!({"code": "SYSTEM_BUSY", "remark": "later"}), Ok((response::SYSTEM_BUSY, Some("later"))), 0),
        (json!({"lose": true}), Ok((response::SUCCESS, None)), 0),
        (json!({"duplicate": 2}), Ok((response::SUCCESS, None)), 3),
        (json!({"close": "before"}), Err(CallError::Unreachable), 0),
        (json!({"close": "after"}), Err(CallError::Unreachable), 1),
    ] {
        let at = json!({"request": "SEND_MESSAGE", "topic": "T", "queue_id": 0});
        let fault = json!({"name": "f", "at": at, "when": {"times": 1}, "then": then});
        assert_eq!(order(&rig, &fault.to_string()).await["hits"], 0);
        let answer = rig.client().await.call(send(), LIMIT).await;
        let told = answer.as_ref().map(|it| (it.code, it.remark.as_deref())).map_err(|cause| *cause);
        assert_eq!(told, answered, "{then}");
        if let Ok(answer) = answer
            && answer.code == response::SUCCESS
        {
            assert_eq!(answer.fields.get("transactionId"), Some("K"), "{then}");
            let offset = if more == 0 { count } else { count + more - 1 };
            assert_eq!(answer.fields.get("queueOffset"), Some(&*offset.to_string()), "{then}");
            assert_eq!(answer.fields.get("msgId").unwrap().len(), 32, "{then}");
        }
        count += more;
        assert_eq!(stored(&rig.broker).await, count, "{then}");
        assert_eq!(rig.ask(send()).await.code, response::SUCCESS, "{then}");
        count += 1;
    }
    let faults = web::json(&rig.server, "/api/v1/faults").await;
    let [fault] = &faults["faults"].as_array().unwrap()[..] else {
        panic!("one replaces the other: {faults}")
    };
    let hit = &fault["last_hits"][0];
    assert_eq!(
        (&fault["hits"], &hit["request"], &hit["topic"]),
        (&json!(1), &json!("SEND_MESSAGE_V2"), &json!("T"))
    );
    assert_eq!((remove(&rig, "/f").await, remove(&rig, "").await), (json!(1), json!(0)));
    assert_eq!(web::change(&rig.server, "DELETE", "/api/v1/faults/f", "").await.0, 404);
    rig.server.stop().await;
}

/// A request that is never answered has its effect, and later answers come; a late answer is as late as was said.
#[tokio::test]
async fn answers_that_do_not_come_or_late() {
    let rig = rig().await;
    order(&rig, r#"{"name":"f","at":{"request":"SEND_MESSAGE_V2"},"then":{"no_answer":true}}"#).await;
    let count = tokio::select! {
        biased;
        answer = rig.broker.call(send(), LIMIT) => panic!("it is answered: {answer:?}"),
        count = stored(&rig.broker) => count,
    };
    assert_eq!(count, 1);
    order(&rig, r#"{"name":"f","then":{"delay":"50ms"}}"#).await;
    let began = Instant::now();
    assert_eq!(rig.ask(send()).await.code, response::SUCCESS);
    assert!(began.elapsed() >= Duration::from_millis(50), "{:?}", began.elapsed());
    rig.server.stop().await;
}

/// A fault is for one client, or for the clients of one group, also where the request's header does not name them.
#[tokio::test]
async fn faults_of_some_clients() {
    let rig = rig().await;
    let (one, other) = (rig.client().await, rig.client().await);
    for (client, id, group) in [(&one, "one", "G"), (&other, "other", "H")] {
        assert_eq!(client.call(heartbeat(id, group), LIMIT).await.unwrap().code, response::SUCCESS);
    }
    for at in [json!({"client_id": "one"}), json!({"group": "G"})] {
        let fault = json!({"name": "f", "at": at, "then": {"code": "SYSTEM_ERROR"}});
        order(&rig, &fault.to_string()).await;
        for (client, id, group, code) in
            [(&one, "one", "G", response::SYSTEM_ERROR), (&other, "other", "H", response::SUCCESS)]
        {
            let answer = client.call(heartbeat(id, group), LIMIT).await.unwrap();
            assert_eq!(answer.code, code, "{at}: {id}, {:?}", answer.remark);
        }
        let hit = web::json(&rig.server, "/api/v1/faults").await["faults"][0]["last_hits"][0].clone();
        assert_eq!((&hit["client"], &hit["request"]), (&json!("one"), &json!("HEART_BEAT")));
    }
    rig.server.stop().await;
}

/// While the disk counts as full no message is taken, not even one that is sent over HTTP.
#[tokio::test]
async fn a_disk_that_counts_as_full() {
    let rig = rig().await;
    order(&rig, r#"{"name":"full","then":{"disk_full":true}}"#).await;
    let answer = rig.ask(send()).await;
    assert_eq!(answer.code, response::SERVICE_NOT_AVAILABLE);
    assert!(answer.remark.as_deref().unwrap().contains("the broker's disk is full"), "{:?}", answer.remark);
    let message = r#"{"topic":"T","body":"m"}"#;
    assert_eq!(web::post(&rig.server, "/api/v1/messages", message).await.0, 503);
    assert_eq!(web::json(&rig.server, "/api/v1/faults").await["faults"][0]["hits"], 2);
    rig.server.faults().clear();
    assert_eq!(rig.ask(send()).await.code, response::SUCCESS);
    assert_eq!(web::post(&rig.server, "/api/v1/messages", message).await.0, 200);
    rig.server.stop().await;
}

/// A consumer that hears that its group has changed.
struct Consumer(mpsc::UnboundedSender<String>);

impl Service for Consumer {
    fn disconnected(&self, _: &Arc<Peer>) {}
}

fn notified(consumer: &Arc<Consumer>, call: Call<NotifyConsumerIdsChangedRequestHeader>) -> Answer {
    consumer.0.send(call.header.consumer_group.to_string()).unwrap();
    Ok(Reply::success())
}

/// The members of a group are told at once that their queues change; a group without members is refused.
#[tokio::test]
async fn a_group_is_rebalanced() {
    let rig = rig().await;
    let (sender, mut heard) = mpsc::unbounded_channel();
    let routes = Arc::new(Routes::new().on(code::NOTIFY_CONSUMER_IDS_CHANGED, Lane::Client, notified));
    let broker = rig.server.endpoints().broker.clone().unwrap();
    let client = Client::connect_serving(broker, routes, Arc::new(Consumer(sender)), &rig.clock, &rig.life);
    let client = client.await.unwrap();
    let fault = r#"{"name":"f","at":{"group":"G"},"then":{"rebalance":true}}"#;
    let (status, problem) = web::post(&rig.server, "/api/v1/faults", fault).await;
    assert!(status == 404 && problem.contains("it has no consumers online in clustering mode"), "{problem}");
    client.call(heartbeat("c", "G"), LIMIT).await.unwrap();
    let mut hear = async || tokio::time::timeout(LIMIT, heard.recv()).await.unwrap();
    assert_eq!(hear().await.as_deref(), Some("G"), "it has joined");
    assert_eq!(order(&rig, fault).await["hits"], 1);
    assert_eq!(hear().await.as_deref(), Some("G"));
    rig.server.stop().await;
}

/// While replication is cut a send under SYNC_MASTER waits for the slave in vain; afterwards the slave catches up.
#[tokio::test(flavor = "multi_thread")]
async fn replication_is_cut() {
    let rig = ha::pair(&[("brokerRole", "SYNC_MASTER")]).await;
    assert_eq!(rig.ask(send()).await.code, response::SUCCESS);
    order(&rig, r#"{"name":"cut","then":{"cut_replication":true}}"#).await;
    assert_eq!(ha::send_unconfirmed(&rig.broker, "cut".to_owned()).await, response::FLUSH_SLAVE_TIMEOUT);
    assert_eq!(web::json(&rig.server, "/api/v1/replication").await["master"]["paused"], true);
    assert_eq!(remove(&rig, "/cut").await, 1);
    assert_eq!(rig.ask(send()).await.code, response::SUCCESS);
    rig.server.stop().await;
}
