//! Lite consumers: settings, subscriptions, receipts and renewal.

use std::time::Duration;

use rmq_lite::server::Server;
use rmq_lite_acl::Credentials;

use self::v2::ClientType::{LitePushConsumer, LiteSimpleConsumer, PushConsumer};
use self::v2::LiteSubscriptionAction::{CompleteAdd, PartialAdd, PartialRemove};
use super::{
    Command, bodies, code, connect, in_lite_topic, join, mqadmin, next_command, settings, start, suspend,
    sync, system, waiting,
};
use crate::grpc_limits::client::{
    Code, Error, Grpc, MessageExt as _, Received, ok, receive_request, resource, tag_filter, v2,
};
use crate::kit::LIMIT;

/// The group and its parent topic.
const BOUND: (&str, &str) = ("g", "P");

async fn send(grpc: &Grpc, lite_topic: &str, all: &[&str]) {
    grpc.send_all(all.iter().map(|body| in_lite_topic("P", lite_topic, body)).collect()).await.unwrap();
}

async fn ack(grpc: &Grpc, received: &Received) -> Result<(), Error> {
    let entry = v2::AckMessageEntry {
        message_id: received.id.clone(),
        receipt_handle: received.handle.clone(),
        lite_topic: system(received).lite_topic.clone(),
    };
    let request = v2::AckMessageRequest { group: resource("g"), topic: resource("P"), entries: vec![entry] };
    ok(grpc.call::<v2::AckMessageResponse>("AckMessage", &request).await?.status)
}

async fn receive_one(grpc: &Grpc) -> Received {
    let request = v2::ReceiveMessageRequest { batch_size: 1, ..waiting("P", "g") };
    grpc.receive_with(&request).await.unwrap().pop().expect("a message")
}

fn renewing() -> v2::ReceiveMessageRequest {
    v2::ReceiveMessageRequest { auto_renew: true, ..receive_request("P", "g") }
}

#[tokio::test]
async fn a_lite_consumer_gets_its_lite_topics_without_setup() {
    let dir = tempfile::tempdir().unwrap();
    let (server, grpc) = start(dir.path(), &[]).await;
    send(&grpc, "other", &["x", "y"]).await;
    send(&grpc, "mine", &["1", "2", "3"]).await;
    let (_stream, answered) = join(&grpc, LiteSimpleConsumer, "g", "P").await.unwrap();
    assert_eq!((answered.lite_subscription_quota, answered.max_lite_topic_size), (Some(2_000), Some(64)));
    assert_eq!(answered.fifo, Some(true));
    let request = v2::QueryAssignmentRequest { topic: resource("P"), group: resource("g"), endpoints: None };
    let assigned: v2::QueryAssignmentResponse = grpc.call("QueryAssignment", &request).await.unwrap();
    assert_eq!(
        assigned.assignments.iter().map(|it| it.message_queue.as_ref().unwrap().id).collect::<Vec<_>>(),
        [-1]
    );
    sync(&grpc, PartialAdd, BOUND, &["mine"]).await.unwrap();
    for (offset, body) in [(0, "1"), (1, "2")] {
        let received = receive_one(&grpc).await;
        let properties = system(&received);
        assert_eq!((&*received.body, properties.queue_id, properties.queue_offset), (body, 0, Some(offset)));
        assert_eq!((properties.message_type(), properties.lite_topic()), (v2::MessageType::Lite, "mine"));
        assert!(!received.message.user_properties.contains_key("__LITE_TOPIC"));
        // Without its lite topic an acknowledgement has no effect, as on Apache.
        grpc.ack("P", "g", &received.handle).await.unwrap();
        assert!(
            grpc.receive("P", "g").await.unwrap().is_empty(),
            "the lite topic waits for the acknowledgement"
        );
        ack(&grpc, &received).await.unwrap();
    }
    sync(&grpc, PartialRemove, BOUND, &["mine"]).await.unwrap();
    assert!(grpc.receive("P", "g").await.unwrap().is_empty());
    assert_eq!(
        grpc.named("regular").receive("P", "readers").await.unwrap().len(),
        5,
        "the parent has them all"
    );
    server.stop().await;
}

#[tokio::test]
async fn wrong_settings_and_subscriptions_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let (server, grpc) = start(dir.path(), &[]).await;
    mqadmin(&server, "updateSubGroup -g g --attributes +lite.bind.topic=P,+lite.sub.client.quota=1").await;
    for (client_type, topic, reason) in [
        (PushConsumer, "P", "lite group must use LITE mode: g"),
        (LitePushConsumer, "Q", "lite group g is expected to bind topic P, but actual is Q"),
    ] {
        let rejected = join(&grpc, client_type, "g", topic).await.err();
        assert!(
            matches!(rejected, Some(Error::Grpc(tonic::Code::InvalidArgument, text)) if text.ends_with(reason))
        );
        let findings = server.broker().unwrap().findings(LIMIT);
        assert!(
            findings.iter().any(|it| it.id == "settings-rejected" && it.detail.ends_with(reason)),
            "{findings:?}"
        );
    }
    assert_eq!(code(sync(&grpc, PartialAdd, ("g", "Q"), &["a"]).await), Code::IllegalTopic);
    assert_eq!(code(sync(&grpc, PartialAdd, BOUND, &["a.b"]).await), Code::IllegalLiteTopic);
    assert_eq!(code(sync(&grpc, CompleteAdd, BOUND, &[&"a".repeat(256)]).await), Code::IllegalLiteTopic);
    assert_eq!(code(sync(&grpc, CompleteAdd, BOUND, &["a"; 301]).await), Code::Ok);
    assert_eq!(code(sync(&grpc, CompleteAdd, BOUND, &["a"; 302]).await), Code::LiteSubscriptionQuotaExceeded);
    server.stop().await;
}

#[tokio::test]
async fn an_evicted_client_gets_the_unsubscribe_command() {
    let dir = tempfile::tempdir().unwrap();
    let (server, former) = start(dir.path(), &[]).await;
    mqadmin(&server, "updateSubGroup -g g --attributes +lite.bind.topic=P,+lite.sub.model=Exclusive").await;
    let (mut stream, _) = join(&former, LitePushConsumer, "g", "P").await.unwrap();
    // More than the telemetry stream queues.
    let mut names: Vec<_> = (0..100).map(|number| format!("n{number:03}")).collect();
    for client in [former.clone(), former.named("latter")] {
        sync(&client, PartialAdd, BOUND, &names.iter().map(String::as_str).collect::<Vec<_>>())
            .await
            .unwrap();
    }
    while !names.is_empty() {
        let Ok(Command::NotifyUnsubscribeLiteCommand(command)) = next_command(&mut stream).await else {
            panic!("{names:?}")
        };
        names.retain(|name| *name != command.lite_topic);
    }
    server.stop().await;
}

#[tokio::test]
async fn suspended_filtered_and_dead_messages() {
    let dir = tempfile::tempdir().unwrap();
    let (server, grpc) = start(dir.path(), &[]).await;
    send(&grpc, "a", &["poison", "untagged"]).await;
    grpc.send(in_lite_topic("P", "a", "tagged").tag("red")).await.unwrap();
    sync(&grpc, PartialAdd, BOUND, &["a"]).await.unwrap();
    for _ in 0..3 {
        let received = receive_one(&grpc).await;
        assert_eq!((&*received.body, received.attempt), ("poison", 1));
        suspend(&grpc, BOUND, &received).await.unwrap();
    }
    let request = v2::ForwardMessageToDeadLetterQueueRequest {
        group: resource("g"),
        topic: resource("P"),
        receipt_handle: receive_one(&grpc).await.handle,
        lite_topic: Some("a".to_owned()),
        ..v2::ForwardMessageToDeadLetterQueueRequest::default()
    };
    for _ in 0..2 {
        let response: v2::ForwardMessageToDeadLetterQueueResponse =
            grpc.call("ForwardMessageToDeadLetterQueue", &request).await.unwrap();
        ok(response.status).unwrap();
    }
    assert_eq!(bodies(&grpc.receive("%DLQ%g", "operators").await.unwrap()), ["poison"]);
    let red = v2::ReceiveMessageRequest {
        batch_size: 1,
        filter_expression: tag_filter("red"),
        ..waiting("P", "g")
    };
    let received = grpc.receive_with(&red).await.unwrap();
    assert_eq!(bodies(&received), ["tagged"]);
    ack(&grpc, &received[0]).await.unwrap();
    assert!(grpc.receive("P", "g").await.unwrap().is_empty(), "the dead letter did not return");
    server.stop().await;
}

#[tokio::test]
async fn a_push_consumer_keeps_its_messages_until_it_leaves() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut worker) = start(dir.path(), &[]).await;
    let other = worker.named("other");
    worker.headers.push(("x-rmq-lite-limits", "maxLiteRenewNumPerChannel=1".to_owned()));
    send(&other, "a", &["long"]).await;
    send(&other, "b", &["left"]).await;
    let (_stream, _) = join(&worker, LitePushConsumer, "g", "P").await.unwrap();
    sync(&worker, CompleteAdd, BOUND, &["a", "b"]).await.unwrap();
    let held = worker.receive_with(&renewing()).await.unwrap();
    assert_eq!(held.len(), 2);
    assert_eq!(code(worker.receive_with(&renewing()).await), Code::Forbidden);
    server.clock().travel_in_order(Duration::from_secs(100)).await;
    sync(&other, CompleteAdd, BOUND, &["a", "b"]).await.unwrap();
    assert!(other.receive("P", "g").await.unwrap().is_empty(), "both were renewed");
    ack(&worker, held.iter().find(|it| it.body == "long").unwrap()).await.unwrap();
    assert_eq!(code(worker.receive_with(&renewing()).await), Code::Ok);
    let goodbye = v2::NotifyClientTerminationRequest { group: resource("g") };
    ok(worker
        .call::<v2::NotifyClientTerminationResponse>("NotifyClientTermination", &goodbye)
        .await
        .unwrap()
        .status)
    .unwrap();
    assert_eq!(bodies(&other.receive_with(&waiting("P", "g")).await.unwrap()), ["left"]);
    server.stop().await;
}

#[tokio::test]
async fn a_receive_before_the_settings_never_gets_the_parent() {
    let dir = tempfile::tempdir().unwrap();
    let (server, grpc) = start(dir.path(), &[]).await;
    send(&grpc, "other", &["x"]).await;
    send(&grpc, "a", &["1", "2"]).await;
    sync(&grpc, PartialAdd, BOUND, &["a"]).await.unwrap();
    ack(&grpc, &receive_one(&grpc).await).await.unwrap();
    server.stop().await;
    let (server, grpc) = start(dir.path(), &[]).await;
    assert!(grpc.receive("P", "g").await.unwrap().is_empty());
    sync(&grpc, CompleteAdd, BOUND, &["a"]).await.unwrap();
    assert_eq!(bodies(&grpc.receive_with(&waiting("P", "g")).await.unwrap()), ["2"]);
    server.stop().await;
}

#[tokio::test]
async fn a_lite_consumer_resumes_after_a_raft_failover() {
    // In memory if possible: a busy disk would make members miss their leader.
    let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
    let server = Server::start(settings(dir.path(), &[], Some(3))).await.unwrap();
    // An election can fail any call, so each step is repeated, and a message may be stored twice.
    let deliver = async |body: &str| {
        let attempt = async || {
            let grpc = connect(&server).await;
            sync(&grpc, CompleteAdd, BOUND, &["a"]).await?;
            grpc.send_all(vec![in_lite_topic("P", "other", "x"), in_lite_topic("P", "a", body)]).await?;
            let mut has_arrived = false;
            for received in grpc.receive("P", "g").await? {
                assert_eq!(system(&received).lite_topic(), "a");
                ack(&grpc, &received).await?;
                has_arrived |= received.body == body;
            }
            Ok::<_, Error>(has_arrived)
        };
        let repeated = async { while attempt().await != Ok(true) {} };
        tokio::time::timeout(3 * LIMIT, repeated).await.expect("a delivery");
    };
    deliver("before").await;
    let stop = async {
        while !crate::terminal::shell(&server, "rmq-lite replication stop leader").await.status.success() {}
    };
    tokio::time::timeout(LIMIT, stop).await.expect("a leader to stop");
    deliver("after").await;
    server.stop().await;
}

#[tokio::test]
async fn a_subscription_needs_both_permissions() {
    const ACL: &str = "
users:
  - {name: admin, password: secret-secret, type: Super}
  - {name: topic, password: secret-secret, policies: {resource: 'Topic:P', actions: Sub}}
  - {name: group, password: secret-secret, policies: {resource: 'Group:g', actions: Sub}}
  - name: both
    password: secret-secret
    policies: [{resource: 'Topic:P', actions: Sub}, {resource: 'Group:g', actions: Sub}]
";
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("acl.yml");
    std::fs::write(&file, ACL).unwrap();
    let (server, mut grpc) =
        start(&dir.path().join("data"), &[("RMQ_LITE_ACL", file.to_str().unwrap())]).await;
    let date = "20260101T000000Z";
    for (user, expected) in [("topic", Code::Unauthorized), ("group", Code::Unauthorized), ("both", Code::Ok)]
    {
        let signature = Credentials::new(user, "secret-secret").grpc_authorization(date);
        grpc.headers = vec![("x-mq-date-time", date.to_owned()), ("authorization", signature)];
        assert_eq!(code(sync(&grpc, CompleteAdd, BOUND, &[]).await), expected, "{user}");
    }
    server.stop().await;
}
