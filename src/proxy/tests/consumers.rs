//! Consumers: waiting, receipt handles, order, dead letters.

use super::*;
use crate::wire::body::topic::TopicConfig;
use crate::wire::code::request;

/// A receive that waits is answered as soon as there is something, also when that is a retry; one that finds nothing says so.
#[tokio::test]
async fn waiting_for_a_message() {
    let endpoint = Endpoint::start(&[]).await;
    let nothing = endpoint.receive("c", "T", |_| {}).await;
    assert_eq!(nothing, ((Code::MessageNotFound, "no new message".to_owned()), Vec::new()));
    let sending = async {
        tokio::task::yield_now().await;
        endpoint.sent(vec![message("T", "ID", "x")]).await;
    };
    let ((_, got), ()) = tokio::join!(endpoint.receive("c", "T", waiting), sending);
    assert_eq!(texts(&got), ["x"]);
    assert_eq!(endpoint.change("T", &handle(&got[0]), 5).await.0.0, Code::Ok);
    let passing = async {
        tokio::task::yield_now().await;
        endpoint.kit.clock.travel(Duration::from_secs(6));
    };
    let ((_, again), ()) = tokio::join!(endpoint.receive("c", "T", waiting), passing);
    assert_eq!(again[0].system_properties.as_ref().unwrap().delivery_attempt, Some(2));
}

/// A receive is answered before its client gives up, however long it wants to wait.
#[tokio::test(start_paused = true)]
async fn an_answer_in_time() {
    let endpoint = Endpoint::start(&[]).await;
    let mut request = v2::ReceiveMessageRequest {
        group: resource("g"),
        message_queue: Some(v2::MessageQueue { topic: resource("T"), ..v2::MessageQueue::default() }),
        invisible_duration: Some(Span { seconds: 30, nanos: 0 }),
        ..v2::ReceiveMessageRequest::default()
    };
    let long = Some(Span { seconds: 100, nanos: 0 });
    for (polling, deadline, code, answered_ms) in [
        (long, "3S", Code::MessageNotFound, 2_800),
        (None, "3S", Code::MessageNotFound, 1_500),
        (None, "40S", Code::MessageNotFound, 20_000),
        (long, "100m", Code::IllegalPollingTime, 0),
    ] {
        request.long_polling_timeout = polling;
        let mut call = call("c", request.clone());
        call.metadata_mut().insert("grpc-timeout", deadline.parse().unwrap());
        let began = tokio::time::Instant::now();
        let answer = endpoint.proxy.receive_message(call).await.unwrap().into_inner().next().await;
        let Some(Content::Status(status)) = answer.unwrap().unwrap().content else { panic!("no status") };
        assert_eq!(status.code(), code, "{}", status.message);
        let took = began.elapsed().as_millis();
        assert!((answered_ms..answered_ms + 20).contains(&took), "{took} ms, not {answered_ms}");
    }
}

type Change = Box<dyn FnOnce(&mut v2::ReceiveMessageRequest)>;

/// Bad names and times are refused before anything is looked for.
#[tokio::test]
async fn refused_receives() {
    let endpoint = Endpoint::start(&[]).await;
    let invisible = |seconds| Some(Span { seconds, nanos: 0 });
    let cases: [(Change, Code, &str); 5] = [
        (Box::new(|it| it.group = None), Code::IllegalConsumerGroup, "the specified group is blank"),
        (
            Box::new(|it| it.group = resource("a/b")),
            Code::IllegalConsumerGroup,
            "the specified group[a/b] contains",
        ),
        (
            Box::new(|it| it.group = resource("CID_RMQ_SYS_x")),
            Code::IllegalConsumerGroup,
            "cannot use system",
        ),
        (
            Box::new(move |it| it.invisible_duration = invisible(9)),
            Code::IllegalInvisibleTime,
            "the invisibleTime is too small. min is 10000",
        ),
        (
            Box::new(move |it| it.invisible_duration = invisible(43_201)),
            Code::IllegalInvisibleTime,
            "the invisibleTime is too large. max is 43200000",
        ),
    ];
    for (change, code, text) in cases {
        let ((said, message), _) = endpoint.receive("c", "T", change).await;
        assert!(said == code && message.starts_with(text), "{said:?} {message}");
    }
    let sql = |it: &mut v2::ReceiveMessageRequest| {
        it.filter_expression =
            Some(v2::FilterExpression { r#type: v2::FilterType::Sql.into(), expression: "a >".into() });
    };
    let ((said, message), _) = endpoint.receive("c", "T", sql).await;
    assert!(matches!(said, Code::IllegalFilterExpression | Code::InternalServerError), "{said:?} {message}");
}

/// A handle counts until its message is acknowledged, offered again or dead; whatever else comes is refused in a way that
/// ends the client's tries.
#[tokio::test]
async fn receipt_handles() {
    let endpoint = Endpoint::start(&[]).await;
    endpoint
        .sent(vec![message("T", "1", "acked"), message("T", "2", "changed"), message("T", "3", "dead")])
        .await;
    let (_, messages) = endpoint.receive("c", "T", |_| {}).await;
    let of = |body: &str| handle(messages.iter().find(|message| message.body == body.as_bytes()).unwrap());
    for _ in 0..2 {
        assert_eq!(endpoint.ack("T", &of("acked")).await.0, Code::Ok);
    }
    let (status, newer) = endpoint.change("T", &of("changed"), 20).await;
    assert!(status.0 == Code::Ok && newer != of("changed"));
    let ((stale, _), same) = endpoint.change("T", &of("changed"), 20).await;
    assert_eq!(
        (stale, same),
        (Code::InvalidReceiptHandle, of("changed")),
        "clients keep the handle of the answer"
    );
    let retries = || endpoint.kit.broker.delayed_messages(9).messages;
    assert_eq!(retries().iter().map(|retry| &*retry.message.id).collect::<Vec<_>>(), ["2"]);
    assert_eq!(endpoint.ack("T", &newer).await.0, Code::Ok);
    assert!(retries().is_empty());
    for _ in 0..2 {
        assert_eq!(endpoint.forward("T", &of("dead")).await.0, Code::Ok);
    }
    assert_eq!(endpoint.kit.broker.store().max_offset_in_queue("%DLQ%g", 0).0, 1, "there is one dead letter");
    let (_, dead) = endpoint.receive("c", "%DLQ%g", |_| {}).await;
    let letter = dead[0].system_properties.as_ref().unwrap().dead_letter_queue.clone().unwrap();
    assert_eq!((&*letter.topic, &*letter.message_id), ("T", "3"));
    let foreign = &of("dead").replace(" b ", " another ");
    for text in ["", "x", "0 1 2", "a b c d e f g h", &"9".repeat(2_000), foreign] {
        for (code, message) in [
            endpoint.ack("T", text).await,
            endpoint.change("T", text, 5).await.0,
            endpoint.forward("T", text).await,
        ] {
            assert_eq!(code, Code::InvalidReceiptHandle, "{text}: {message}");
        }
    }
    endpoint.kit.clock.travel(Duration::from_secs(60));
    assert_eq!(endpoint.ack("T", &of("acked")).await.0, Code::InvalidReceiptHandle, "it is expired");
    assert!(endpoint.bodies("T").await.is_empty());
}

/// An ordered message that has used up its group's retries becomes a dead letter, and the next one is delivered.
#[tokio::test]
async fn an_ordered_message_gets_the_retries_of_its_group() {
    let endpoint = Endpoint::start(&[]).await;
    let group = r#"{"groupName":"g","retryMaxTimes":2}"#;
    let mut admin = endpoint.kit.client().await;
    assert_eq!(admin.call(request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[], group).await.code, 0);
    endpoint.sent(["a", "b"].map(|body| in_group(message("T", body, body), "group")).into()).await;
    let one = |request: &mut v2::ReceiveMessageRequest| request.batch_size = 1;
    let dead_letters = || endpoint.kit.broker.store().max_offset_in_queue("%DLQ%g", 0).0;
    for attempt in 1..=3 {
        let (_, received) = endpoint.receive("c", "T", one).await;
        assert_eq!((texts(&received), dead_letters()), (vec!["a".to_owned()], 0));
        assert_eq!(received[0].system_properties.as_ref().unwrap().delivery_attempt, Some(attempt));
        endpoint.kit.clock.travel(Duration::from_secs(3_600));
    }
    assert_eq!(texts(&endpoint.receive("c", "T", one).await.1), ["b"]);
    assert_eq!(dead_letters(), 1);
}

/// Message groups are consumed in order by a group that nobody has configured: while one message of a queue is out, no other
/// comes.
#[tokio::test]
async fn in_order() {
    let endpoint = Endpoint::start(&[]).await;
    endpoint.sent(["a", "b", "c"].map(|body| in_group(message("T", body, body), "group")).into()).await;
    let one = |request: &mut v2::ReceiveMessageRequest| request.batch_size = 1;
    for body in ["a", "b", "c"] {
        let (_, got) = endpoint.receive("c", "T", one).await;
        assert_eq!(texts(&got), [body]);
        assert_eq!(got[0].user_properties["__SHARDINGKEY"], "group", "as Apache shows it");
        assert!(endpoint.bodies("T").await.is_empty(), "the queue is closed");
        assert_eq!(endpoint.ack("T", &handle(&got[0])).await.0, Code::Ok);
    }
    let endpoint = endpoint.restart().await;
    endpoint.sent(vec![message("T", "d", "d"), message("T", "e", "e")]).await;
    let config = endpoint.kit.broker.routable_topic("T").unwrap();
    let is_orderly = |config| endpoint.kit.broker.delivers_in_order("g", config);
    assert!(is_orderly(&config), "also after a start");
    endpoint.kit.update_topic(TopicConfig { perm: 4, ..TopicConfig::clone(&config) });
    assert!(is_orderly(&config), "also after a change");
    let mut client = endpoint.kit.client().await;
    client.call(request::DELETE_TOPIC_IN_BROKER, &[("topic", "T")], "").await;
    endpoint.sent(vec![message("T", "f", "f"), message("T", "g", "g")]).await;
    assert!(!is_orderly(&config), "a topic that is made again has no order");
}

/// What a group already had when a topic gets its first message group comes again, and a receive that waits then is orderly.
#[tokio::test]
async fn an_order_begins() {
    let endpoint = Endpoint::start(&[]).await;
    endpoint.sent(vec![message("T", "early", "early")]).await;
    let (_, got) = endpoint.receive("c", "T", |_| {}).await;
    assert_eq!(endpoint.change("T", &handle(&got[0]), 5).await.0.0, Code::Ok);
    let sending = async {
        tokio::task::yield_now().await;
        endpoint.sent(["a", "b"].map(|body| in_group(message("T", body, body), "group")).into()).await;
    };
    let ((_, got), ()) = tokio::join!(endpoint.receive("c", "T", waiting), sending);
    assert_eq!(texts(&got)[0], "a");
    assert!(endpoint.bodies("T").await.is_empty(), "the queue is closed");
    for message in &got {
        assert_eq!(endpoint.ack("T", &handle(message)).await.0, Code::Ok);
    }
    let (status, _) = endpoint.change("T", &handle(&got[0]), 5).await;
    assert_eq!(status.0, Code::InvalidReceiptHandle, "it is acknowledged");
    let passing = async {
        tokio::task::yield_now().await;
        endpoint.kit.clock.travel(Duration::from_secs(6));
    };
    let ((_, got), ()) = tokio::join!(endpoint.receive("c", "T", waiting), passing);
    assert_eq!(texts(&got), ["early"]);
}

/// A consumer gets the messages with its tag, and none whose tag has the same hash code.
#[tokio::test]
async fn tags_with_one_hash_code() {
    let endpoint = Endpoint::start(&[]).await;
    let tagged = |tag: &str| with(message("T", tag, tag), |system| system.tag = Some(tag.to_owned()));
    assert_eq!(java_string_hash("Aa"), java_string_hash("BB"));
    endpoint.sent(vec![tagged("Aa"), tagged("BB")]).await;
    let by_tag = |request: &mut v2::ReceiveMessageRequest| {
        request.filter_expression =
            Some(v2::FilterExpression { r#type: v2::FilterType::Tag.into(), expression: "c || BB".into() });
    };
    assert_eq!(texts(&endpoint.receive("c", "T", by_tag).await.1), ["BB"]);
    endpoint.kit.clock.travel(Duration::from_secs(31));
    let (_, again) = endpoint.receive("c", "T", waiting).await;
    assert_eq!(texts(&again), ["BB"], "the other one is done with");
}

/// Dead letters that are resent to their group alone come to those who pop, with all their tries.
#[tokio::test]
async fn resent_dead_letters() {
    let endpoint = Endpoint::start(&[]).await;
    let resend = || endpoint.kit.broker.resend_dead_letters("g", 10, true).unwrap().unwrap().count;
    endpoint.sent(vec![message("T", "1", "x")]).await;
    let (_, got) = endpoint.receive("c", "T", |_| {}).await;
    assert_eq!(endpoint.forward("T", &handle(&got[0])).await.0, Code::Ok);
    assert_eq!(resend(), 1);
    let (_, got) = endpoint.receive("c", "T", waiting).await;
    assert_eq!((texts(&got), got[0].topic.clone()), (vec!["x".to_owned()], resource("T")));
    assert_eq!(got[0].system_properties.as_ref().unwrap().delivery_attempt, Some(1));
    assert_eq!(endpoint.ack("T", &handle(&got[0])).await.0, Code::Ok);
    // One that is given up as a retry.
    endpoint.sent(vec![message("T", "2", "y")]).await;
    let (_, got) = endpoint.receive("c", "T", |_| {}).await;
    assert_eq!(endpoint.change("T", &handle(&got[0]), 5).await.0.0, Code::Ok);
    endpoint.kit.clock.travel(Duration::from_secs(6));
    let (_, got) = endpoint.receive("c", "T", waiting).await;
    assert_eq!(endpoint.forward("T", &handle(&got[0])).await.0, Code::Ok);
    let origins = endpoint.kit.broker.origins_of_dead_letters("g");
    assert_eq!(origins, [(Some("T".to_owned()), 1)].into(), "not its retry topic");
    assert_eq!(resend(), 1);
    assert_eq!(texts(&endpoint.receive("c", "T", waiting).await.1), ["y"]);
}

/// Messages whose answer the client does not take are offered again at once.
#[tokio::test]
async fn an_answer_that_nobody_reads() {
    let endpoint = Endpoint::start(&[]).await;
    endpoint.sent(vec![message("T", "1", "a"), message("T", "2", "b")]).await;
    let request = v2::ReceiveMessageRequest {
        group: resource("g"),
        message_queue: Some(v2::MessageQueue { topic: resource("T"), ..v2::MessageQueue::default() }),
        batch_size: 32,
        auto_renew: true,
        ..v2::ReceiveMessageRequest::default()
    };
    let mut answer = endpoint.proxy.receive_message(call("c", request)).await.unwrap().into_inner();
    for _ in 0..2 {
        assert!(answer.next().await.is_some());
    }
    drop(answer);
    let mut again = Vec::new();
    while again.len() < 2 {
        again.extend(texts(&endpoint.receive("other", "T", waiting).await.1));
    }
    again.sort_unstable();
    assert_eq!(again, ["a", "b"]);
}

/// The endpoint renews a push consumer's message without giving it the new handle, and forgets that handle at a restart.
#[tokio::test]
async fn an_ordered_message_is_acknowledged_with_its_first_handle_while_it_is_renewed() {
    let endpoint = Endpoint::start(&[]).await;
    endpoint.sent(["a", "b"].map(|body| in_group(message("T", body, body), "group")).into()).await;
    let (_, got) = endpoint.receive("c", "T", |_| {}).await;
    assert_eq!(endpoint.change("T", &handle(&got[0]), 300).await.0.0, Code::Ok);
    let endpoint = endpoint.restart().await;
    endpoint.kit.clock.travel(Duration::from_secs(60));
    assert_eq!(endpoint.ack("T", &handle(&got[1])).await.0, Code::InvalidReceiptHandle);
    assert_eq!(endpoint.ack("T", &handle(&got[0])).await.0, Code::Ok);
    assert_eq!(endpoint.bodies("T").await, ["b"]);
}
