//! Producers: what is taken, what is refused, topics, transactions.

use super::*;
use crate::proxy::caller::Ends;
use crate::wire::body::topic::TopicConfig;

/// What a producer says of a message its consumer is told.
#[tokio::test]
async fn a_message_comes_as_it_was_sent() {
    let endpoint = Endpoint::start(&[]).await;
    let mut sent = with(message("T", "ID1", "hello"), |system| {
        system.tag = Some("a".to_owned());
        system.keys = vec!["k1".to_owned(), "k2".to_owned()];
        system.trace_context = Some("trace".to_owned());
        system.born_host = "somewhere".to_owned();
        system.born_timestamp = Some(Timestamp { seconds: 5, nanos: 6_000_000 });
    });
    sent.user_properties.insert("colour".to_owned(), "red".to_owned());
    let entries = endpoint.sent(vec![sent.clone()]).await;
    assert_eq!((&*entries[0].message_id, entries[0].offset), ("ID1", 0));
    let (status, messages) = endpoint.receive("c", "T", |_| {}).await;
    assert_eq!(status, (Code::Ok, "OK".to_owned()));
    let [got] = &messages[..] else { panic!("{messages:?}") };
    assert_eq!(
        (&got.user_properties, &got.body, &got.topic),
        (&sent.user_properties, &sent.body, &sent.topic)
    );
    let (asked, system) = (sent.system_properties.unwrap(), got.system_properties.clone().unwrap());
    assert_eq!((&system.tag, &system.keys, &system.message_id), (&asked.tag, &asked.keys, &asked.message_id));
    assert_eq!((&system.trace_context, &system.born_host), (&asked.trace_context, &asked.born_host));
    assert_eq!((system.born_timestamp, system.message_type()), (asked.born_timestamp, MessageType::Normal));
    assert_eq!(system.store_timestamp.unwrap().seconds, START_MS / 1_000);
    assert_eq!((system.queue_offset, system.delivery_attempt), (Some(0), Some(1)));
    assert_eq!(system.body_digest.unwrap().checksum, "5D41402ABC4B2A76B9719D911017C592");
}

/// Messages that break a limit are refused with Apache's code and words, and nothing is stored of their request.
#[tokio::test]
async fn refused_messages() {
    let endpoint = Endpoint::start(&[]).await;
    endpoint.sent(vec![message("T", "first", "x")]).await;
    let end = endpoint.kit.broker.store().max_physical_offset();
    let property = |key: &str, value: &str| {
        let mut message = message("T", "ID", "x");
        message.user_properties.insert(key.to_owned(), value.to_owned());
        message
    };
    let many = (0..129).fold(message("T", "ID", "x"), |mut message, number| {
        message.user_properties.insert(number.to_string(), String::new());
        message
    });
    let changed = |change: fn(&mut v2::SystemProperties)| with(message("T", "ID", "x"), change);
    let far = Some(Timestamp { seconds: START_MS / 1_000 + 4 * 86_400, nanos: 0 });
    for (messages, code, text) in [
        (vec![], Code::MessageCorrupted, "no message to send"),
        (vec![message("", "ID", "x")], Code::IllegalTopic, "The specified topic is blank"),
        (
            vec![message("a b", "ID", "x")],
            Code::IllegalTopic,
            "The specified topic[a b] contains illegal characters",
        ),
        (
            vec![message(&"t".repeat(128), "ID", "x")],
            Code::IllegalTopic,
            "The specified topic is longer than topic max length 127.",
        ),
        (vec![message("rmq_sys_x", "ID", "x")], Code::IllegalTopic, "cannot access system topic"),
        (vec![message("b", "ID", "x")], Code::IllegalTopic, "cannot access system topic"),
        (
            vec![message("T", "1", "x"), message("U", "2", "x")],
            Code::MessageCorrupted,
            "topic in message is not same",
        ),
        (
            vec![message("T", "1", "x"), message("T", "2", "")],
            Code::MessageBodyEmpty,
            "message body cannot be empty",
        ),
        (
            vec![message("T", "ID", &"x".repeat((4 << 20) + 1))],
            Code::MessageBodyTooLarge,
            "message body cannot exceed the max 4194304",
        ),
        (vec![many], Code::MessagePropertiesTooLarge, "too many user properties, max is 128"),
        (vec![property("TAGS", "x")], Code::IllegalMessagePropertyKey, "property is used by system: TAGS"),
        (
            vec![property("__CRC32#", "x")],
            Code::IllegalMessagePropertyKey,
            "property is used by system: __CRC32#",
        ),
        (
            vec![property("a\u{1}", "x")],
            Code::IllegalMessagePropertyKey,
            "the key of property cannot contain control character",
        ),
        (
            vec![property("a", "\u{2}DELAY\u{1}1")],
            Code::IllegalMessagePropertyKey,
            "the value of property cannot contain control character",
        ),
        (
            vec![property("a", &"x".repeat(16_384))],
            Code::MessagePropertiesTooLarge,
            "the total size of user property is too large, max is 16384",
        ),
        (
            vec![changed(|it| it.tag = Some(" ".into()))],
            Code::IllegalMessageTag,
            "tag cannot be the char sequence of whitespace",
        ),
        (vec![changed(|it| it.tag = Some("a|b".into()))], Code::IllegalMessageTag, "tag cannot contain '|'"),
        (
            vec![changed(|it| it.keys = vec!["\n".into()])],
            Code::IllegalMessageKey,
            "key cannot be the char sequence of whitespace",
        ),
        (
            vec![changed(|it| it.keys = vec!["a\nb".into()])],
            Code::IllegalMessageKey,
            "key cannot contain control character",
        ),
        (vec![message("T", " ", "x")], Code::IllegalMessageId, "message id cannot be empty"),
        (
            vec![message("T", "a\u{2}DELAY\u{1}1", "x")],
            Code::IllegalMessageId,
            "message id and trace context cannot contain",
        ),
        (
            vec![with(message("T", "ID", "x"), |it| it.delivery_timestamp = far)],
            Code::IllegalDeliveryTime,
            "the max delay time of message is too large",
        ),
        (
            vec![in_group(message("T", "ID", "x"), &"g".repeat(64))],
            Code::IllegalMessageGroup,
            "message group exceed the max size 64",
        ),
        (
            vec![changed(|it| {
                it.body_digest =
                    Some(v2::Digest { r#type: v2::DigestType::Md5.into(), checksum: "00".into() });
            })],
            Code::MessageCorrupted,
            "the message body does not match its digest",
        ),
        (
            vec![changed(|it| {
                it.orphaned_transaction_recovery_duration = Some(Span { seconds: 3_601, nanos: 0 });
            })],
            Code::BadRequest,
            "the max transaction recovery time of message is too large, max is 3600",
        ),
    ] {
        let (said, message) = said(endpoint.send(messages).await.status);
        assert!(said == code && message.starts_with(text), "{code:?} {text}: {said:?} {message}");
    }
    assert_eq!(endpoint.kit.broker.store().max_physical_offset(), end, "nothing was stored");
    let unnamed = endpoint.proxy.send_message(Request::new(v2::SendMessageRequest::default())).await.unwrap();
    assert_eq!(
        said(unnamed.into_inner().status),
        (Code::ClientIdRequired, "client id cannot be empty".to_owned())
    );
}

/// The messages of one request get an entry each, in order; those of one group go to one queue.
#[tokio::test]
async fn several_messages() {
    let endpoint = Endpoint::start(&[]).await;
    let ids: Vec<String> = (0..10).map(|number| number.to_string()).collect();
    let messages = ids.iter().map(|id| in_group(message("T", id, id), "order-1")).collect();
    let entries = endpoint.sent(messages).await;
    assert!(
        entries
            .iter()
            .zip(&ids)
            .enumerate()
            .all(|(at, (entry, id))| entry.message_id == *id && entry.offset == at as i64)
    );
    assert_eq!(endpoint.kit.broker.store().max_offset_in_queue("T", 3).0, 10);
}

/// A message group is in the queue in which Apache has it.
#[test]
fn queues_of_message_groups() {
    for (group, expected) in [
        ("", [0, 0, 0, 0]),
        ("a", [0, 0, 0, 0]),
        ("order-1", [0, 3, 3, 3]),
        ("order-2", [0, 2, 2, 11]),
        ("group", [0, 0, 0, 8]),
        ("客户", [0, 3, 3, 3]),
    ] {
        let found = [1, 4, 8, 16]
            .map(|queues| rmq_lite_protocol::message_type::consistent_hash(java_string_hash(group), queues));
        assert_eq!(found, expected, "{group}");
    }
}

/// A topic appears when it is first asked for, and takes every type of message; one that was given a type takes no other.
#[tokio::test]
async fn topics_and_their_types() {
    let endpoint = Endpoint::start(&[]).await;
    let queues = endpoint.route("New").await.unwrap();
    assert_eq!(queues.iter().map(|queue| queue.id).collect::<Vec<_>>(), [0, 1, 2, 3]);
    assert!(queues.iter().all(
        |queue| queue.accept_message_types.len() == 6 && queue.permission() == v2::Permission::ReadWrite
    ));
    let config = TopicConfig {
        attributes: [("+message.type".to_owned(), "FIFO".to_owned())].into(),
        ..TopicConfig::new("Fifo", 2, 6)
    };
    endpoint.kit.update_topic(config);
    let queues = endpoint.route("Fifo").await.unwrap();
    assert_eq!((queues.len(), &queues[0].accept_message_types), (2, &vec![i32::from(MessageType::Fifo)]));
    let (code, text) = said(endpoint.send(vec![message("Fifo", "ID", "x")]).await.status);
    assert_eq!(code, Code::MessagePropertyConflictWithType);
    assert!(
        text.starts_with(
            "TopicMessageType validate failed, the expected type is FIFO, but actual type is NORMAL"
        ),
        "{text}"
    );
    endpoint.sent(vec![in_group(message("Fifo", "ID", "x"), "a")]).await;
    let endpoint = Endpoint::start(&[("autoCreateTopicEnable", "false")]).await;
    let (code, text) = endpoint.route("New").await.unwrap_err();
    assert!(code == Code::TopicNotFound && text.contains("mqadmin updateTopic -c C -t New"), "{text}");
}

/// A message can be delayed for as long as the broker's timers allow.
#[tokio::test]
async fn a_delay_of_days() {
    let endpoint = Endpoint::start(&[]).await;
    let at = Some(Timestamp { seconds: START_MS / 1_000 + 2 * 86_400, nanos: 0 });
    endpoint.sent(vec![with(message("T", "ID", "x"), |it| it.delivery_timestamp = at)]).await;
    endpoint.kit.clock.travel_in_order(Duration::from_secs(2 * 86_400 - 1)).await;
    assert!(endpoint.bodies("T").await.is_empty());
    endpoint.kit.clock.travel_in_order(Duration::from_secs(1)).await;
    assert_eq!(texts(&endpoint.receive("c", "T", waiting).await.1), ["x"]);
}

/// The route names the address by which the client came, so that it also works through mapped ports.
#[tokio::test]
async fn the_address_in_the_route() {
    let endpoint = Endpoint::start(&[]).await;
    let asked = v2::Endpoints {
        scheme: v2::AddressScheme::DomainName.into(),
        addresses: vec![v2::Address { host: "mapped".to_owned(), port: 18_081 }],
    };
    let local = "10.1.2.3:8081".parse().unwrap();
    for (endpoints, expected) in [(Some(asked), ("mapped", 18_081)), (None, ("10.1.2.3", 8_081))] {
        let mut request = call("p", v2::QueryRouteRequest { topic: resource("T"), endpoints });
        request.extensions_mut().insert(Ends::new(local, local));
        let route = endpoint.proxy.query_route(request).await.unwrap().into_inner();
        let addresses = route.message_queues[0].broker.clone().unwrap().endpoints.unwrap().addresses;
        assert_eq!((&*addresses[0].host, addresses[0].port), expected);
    }
}

#[tokio::test]
async fn an_advertised_host_keeps_the_mapped_port() {
    let endpoint = Endpoint::start(&[]).await;
    let broker = endpoint.kit.broker.clone();
    let options = ProxyOptions {
        broker: std::sync::Arc::new(move || Some(broker.clone())),
        advertised: Some(("dev".to_owned(), 8_081)),
        clock: endpoint.kit.clock.clone(),
    };
    let proxy = Proxy::new(options, &endpoint.life);
    for (configured, expected) in [
        (&[("localhost", 18_081)][..], 18_081),
        (&[("a", 18_081), ("b", 18_081)], 18_081),
        (&[("other", 28_081), ("DEV", 18_081)], 18_081),
        (&[("a", 18_081), ("b", 28_081)], 8_081),
        (&[("a", 0)], 8_081),
        (&[("a", 65_536)], 8_081),
        (&[], 8_081),
    ] {
        let addresses = configured.iter().map(|&(host, port)| v2::Address { host: host.to_owned(), port });
        let endpoints = Some(v2::Endpoints { addresses: addresses.collect(), ..v2::Endpoints::default() });
        let request = call("p", v2::QueryRouteRequest { topic: resource("T"), endpoints });
        let route = proxy.query_route(request).await.unwrap().into_inner();
        let addresses = route.message_queues[0].broker.clone().unwrap().endpoints.unwrap().addresses;
        assert_eq!(addresses, [v2::Address { host: "dev".to_owned(), port: expected }], "{configured:?}");
    }
}

/// Transactions are decided by their id for as long as they are open, also after a restart, and only once.
#[tokio::test]
async fn transactions() {
    let endpoint = Endpoint::start(&[]).await;
    endpoint.sent(["yes", "no", "later"].map(|id| half(message("T", id, id))).into()).await;
    assert!(endpoint.bodies("T").await.is_empty());
    assert_eq!(endpoint.end("later", TransactionResolution::Unspecified).await.0, Code::Ok);
    assert_eq!(endpoint.end("yes", TransactionResolution::Commit).await.0, Code::Ok);
    assert_eq!(endpoint.end("no", TransactionResolution::Rollback).await.0, Code::Ok);
    assert_eq!(endpoint.end("yes", TransactionResolution::Commit).await.0, Code::Ok);
    for id in ["no", "unknown", " "] {
        assert_eq!(
            endpoint.end(id, TransactionResolution::Commit).await.0,
            Code::InvalidTransactionId,
            "{id}"
        );
    }
    assert_eq!(endpoint.bodies("T").await, ["yes"]);
    let endpoint = endpoint.restart().await;
    assert_eq!(endpoint.end("later", TransactionResolution::Commit).await.0, Code::Ok);
    assert_eq!(endpoint.bodies("T").await, ["later"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_stays_committed_when_its_message_is_deleted() {
    for (is_emptied, is_killed) in [(true, false), (false, false), (false, true)] {
        let endpoint = Endpoint::start(&[]).await;
        endpoint.sent(vec![half(message("T", "1", "x"))]).await;
        assert_eq!(endpoint.end("1", TransactionResolution::Commit).await.0, Code::Ok);
        if is_emptied {
            endpoint.kit.broker.delete_messages("T").unwrap();
        } else {
            let code = crate::wire::code::request::DELETE_TOPIC_IN_BROKER;
            assert_eq!(endpoint.kit.client().await.call(code, &[("topic", "T")], "").await.code, 0);
        }
        let endpoint = if is_killed {
            Endpoint::over(endpoint.stopped().await.killed().await).await
        } else {
            endpoint.restart().await
        };
        assert_eq!(endpoint.end("1", TransactionResolution::Commit).await.0, Code::Ok);
        assert_eq!(endpoint.end("1", TransactionResolution::Rollback).await.0, Code::InvalidTransactionId);
    }
}
