//! Message types, the limits of `rmq-proxy.json`, and strict mode.

use std::time::Duration;

use super::{
    bodies, code, in_lite_topic, join, mqadmin, prioritized, route, start, suspend, sync, system, waiting,
};
use crate::grpc_limits::client::{Code, Error, MessageExt as _, message, v2};

const DAY_MS: i64 = 86_400_000;

#[tokio::test]
async fn priority_messages_arrive_highest_first_with_their_priority() {
    let dir = tempfile::tempdir().unwrap();
    let (server, grpc) = start(dir.path(), &[]).await;
    mqadmin(&server, "updateTopic -t P -r 4 -w 4 -a +message.type=PRIORITY").await;
    assert_eq!(route(&grpc, "P", None).await.accept_message_types, [6]);
    grpc.send_all([1, 0, 99, 2].map(|priority| prioritized("P", priority)).into()).await.unwrap();
    let received = grpc.receive("P", "g").await.unwrap();
    assert_eq!(bodies(&received), ["99", "2", "1", "0"]);
    for one in &received {
        assert_eq!(system(one).priority, one.body.parse().ok());
        assert_eq!(system(one).message_type(), v2::MessageType::Priority);
        assert!(one.message.user_properties.is_empty());
    }
    assert_eq!(code(grpc.send(prioritized("P", -1)).await), Code::InternalServerError);
    for wrong in [message("P", "id", "x"), prioritized("P", 1).fifo("orders"), in_lite_topic("P", "a", "x")] {
        assert_eq!(code(grpc.send(wrong).await), Code::MessagePropertyConflictWithType);
    }
    server.stop().await;
}

#[tokio::test]
async fn a_route_lists_only_the_types_that_a_client_can_decode() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut grpc) = start(dir.path(), &[]).await;
    for (language, version, last_type) in [
        ("JAVA", "5.0.7", 4),
        ("JAVA", "unknown", 4),
        ("JAVA", "5.1.0", 5),
        ("JAVA", "5.2.0-SNAPSHOT", 6),
        ("JAVA", "5.10.0", 6),
        ("DOTNET", "5.2.0-rc1", 4),
        ("DOTNET", "5.2.1+37cbdf60", 6),
        ("GO", "5.0.1-rc1", 6),
    ] {
        grpc.headers = vec![("x-mq-language", language.into()), ("x-mq-client-version", version.into())];
        let listed = route(&grpc, "Untyped", None).await.accept_message_types;
        assert_eq!(listed, (1..=last_type).collect::<Vec<_>>(), "{language} {version}");
    }
    server.stop().await;
}

#[tokio::test]
async fn lite_messages_are_checked() {
    let dir = tempfile::tempdir().unwrap();
    let (server, grpc) = start(dir.path(), &[]).await;
    assert_eq!(route(&grpc, "Untyped", None).await.accept_message_types, [1, 2, 3, 4, 5, 6]);
    mqadmin(&server, "updateTopic -t L -a +message.type=LITE").await;
    assert_eq!(route(&grpc, "L", None).await.accept_message_types, [5]);
    assert_eq!(code(grpc.send(in_lite_topic("L", &"a".repeat(64), "x")).await), Code::Ok);
    for name in [" ", "a$b", "a,b", "a\u{2}", &"a".repeat(65)] {
        assert_eq!(code(grpc.send(in_lite_topic("L", name, "x")).await), Code::IllegalLiteTopic, "{name:?}");
    }
    for wrong in [in_lite_topic("L", "", "x"), in_lite_topic("L", "a", "x").fifo("orders")] {
        assert_eq!(code(grpc.send(wrong).await), Code::MessagePropertyConflictWithType);
    }
    for property in ["__LITE_TOPIC", "_SYS_MSG_PRIORITY_", "ORIGIN_GROUP"] {
        let mut sent = message("Untyped", "id", "x");
        sent.user_properties.insert(property.to_owned(), "1".to_owned());
        assert_eq!(code(grpc.send(sent).await), Code::IllegalMessagePropertyKey);
    }
    server.stop().await;
}

#[tokio::test]
async fn a_suspended_message_returns_as_the_same_attempt() {
    let dir = tempfile::tempdir().unwrap();
    let (server, grpc) = start(dir.path(), &[]).await;
    grpc.send(message("T", "id", "x")).await.unwrap();
    for _ in 0..3 {
        let received = grpc.receive_with(&waiting("T", "g")).await.unwrap().remove(0);
        assert_eq!((received.attempt, received.message.user_properties.len()), (1, 0));
        suspend(&grpc, ("g", "T"), &received).await.unwrap();
    }
    server.stop().await;
}

#[tokio::test]
async fn the_limits_of_a_proxy_apply() {
    let dir = tempfile::tempdir().unwrap();
    let (server, direct) = start(dir.path(), &[]).await;
    mqadmin(&server, "updateTopic -t N -a +message.type=NORMAL").await;
    let mut proxied = direct.named("proxied");
    let limits =
        "enableTopicMessageTypeCheck=false,maxMessageSize=5,maxDelayTimeMills=60000,maxLiteTopicSize=2";
    proxied.headers.push(("x-rmq-lite-limits", limits.to_owned()));
    let in_an_hour = server.clock().now_ms() + 3_600_000;
    for (sent, with_defaults, with_limits) in [
        (message("N", "id", "x").fifo("orders"), Code::MessagePropertyConflictWithType, Code::Ok),
        (message("N", "id", "123456"), Code::Ok, Code::MessageBodyTooLarge),
        (message("T", "id", "x").deliver_at(in_an_hour), Code::Ok, Code::IllegalDeliveryTime),
        (in_lite_topic("T", "abc", "x"), Code::Ok, Code::IllegalLiteTopic),
    ] {
        assert_eq!(
            (code(direct.send(sent.clone()).await), code(proxied.send(sent).await)),
            (with_defaults, with_limits)
        );
    }
    let (_stream, settings) = join(&proxied, v2::ClientType::PushConsumer, "g", "T").await.unwrap();
    assert_eq!(settings.max_lite_topic_size, Some(2));
    server.stop().await;
}

#[tokio::test]
async fn strict_mode_answers_as_apache_5_5() {
    let dir = tempfile::tempdir().unwrap();
    let (server, grpc) = start(dir.path(), &[("RMQ_LITE_STRICT", "5.5")]).await;
    mqadmin(&server, "updateTopic -t Untyped").await;
    mqadmin(&server, "updateTopic -t M -a +message.type=MIXED").await;
    assert_eq!(route(&grpc, "Untyped", None).await.accept_message_types, [1]);
    assert_eq!(route(&grpc, "M", None).await.accept_message_types, [1, 2, 3, 4]);
    assert_eq!(code(grpc.send(prioritized("Untyped", 1)).await), Code::MessagePropertyConflictWithType);
    let in_two_days = server.clock().now_ms() + 2 * DAY_MS;
    assert_eq!(
        code(grpc.send(message("M", "id", "x").deliver_at(in_two_days)).await),
        Code::IllegalDeliveryTime
    );
    assert_eq!(code(grpc.receive("M", &"g".repeat(121)).await), Code::IllegalConsumerGroup);
    let mut hasty = grpc.clone();
    hasty.headers.push(("grpc-timeout", "4S".to_owned()));
    assert_eq!(code(hasty.receive("M", "g").await), Code::IllegalPollingTime);
    for id in ["twice", "late"] {
        grpc.send(message("M", id, "x").transactional()).await.unwrap();
    }
    grpc.end_transaction("M", "twice", true).await.unwrap();
    assert_eq!(code(grpc.end_transaction("M", "twice", true).await), Code::InternalServerError);
    server.clock().travel_in_order(Duration::from_secs(31)).await;
    assert_eq!(code(grpc.end_transaction("M", "late", true).await), Code::InternalServerError);
    let refused = join(&grpc, v2::ClientType::LitePushConsumer, "unbound", "M").await.err();
    assert!(
        matches!(refused, Some(Error::Grpc(tonic::Code::InvalidArgument, text)) if text.contains("regular group"))
    );
    server.stop().await;
}

#[tokio::test]
async fn strict_mode_for_5_3_knows_no_new_type() {
    let dir = tempfile::tempdir().unwrap();
    let (server, grpc) = start(dir.path(), &[("RMQ_LITE_STRICT", "5.3")]).await;
    mqadmin(&server, "updateTopic -t N -r 1 -w 1 -a +message.type=NORMAL").await;
    grpc.send_all(vec![prioritized("N", 1), in_lite_topic("N", "a", "x")]).await.unwrap();
    let received = grpc.receive("N", &"g".repeat(121)).await.unwrap();
    assert_eq!(
        received.iter().map(|one| system(one).message_type()).collect::<Vec<_>>(),
        [v2::MessageType::Normal; 2]
    );
    let synced = sync(&grpc, v2::LiteSubscriptionAction::CompleteAdd, ("g", "N"), &[]).await;
    assert!(matches!(synced, Err(Error::Grpc(tonic::Code::Unimplemented, _))));
    let joined = join(&grpc, v2::ClientType::LitePushConsumer, "g", "N").await.err();
    assert!(matches!(joined, Some(Error::Grpc(tonic::Code::Internal, _))));
    server.stop().await;
}

#[tokio::test]
async fn strict_mode_orders_only_for_an_orderly_group() {
    let dir = tempfile::tempdir().unwrap();
    let (server, grpc) = start(dir.path(), &[("RMQ_LITE_STRICT", "5.5")]).await;
    mqadmin(&server, "updateTopic -t F -a +message.type=FIFO").await;
    grpc.send_all(["1", "2"].map(|body| message("F", body, body).fifo("orders")).into()).await.unwrap();
    let one = v2::ReceiveMessageRequest { batch_size: 1, ..waiting("F", "g") };
    for body in ["1", "2"] {
        assert_eq!(bodies(&grpc.receive_with(&one).await.unwrap()), [body], "no acknowledgement is needed");
    }
    server.stop().await;
}
