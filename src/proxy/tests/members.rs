//! Clients as members of their groups, and what happens when they leave.

use std::sync::Arc;

use futures_util::FutureExt as _;
use tokio::sync::mpsc;

use super::*;
use crate::proxy::caller::Caller;
use crate::proxy::clients::Client;

/// Returns client `c`, which is known from then on.
fn client(endpoint: &Endpoint) -> Arc<Client> {
    endpoint.proxy.client(&Caller::of(&call("c", ())).unwrap()).unwrap()
}

fn subscribing(group: &str, topic: &str) -> v2::Settings {
    v2::Settings {
        client_type: Some(v2::ClientType::PushConsumer.into()),
        pub_sub: Some(v2::settings::PubSub::Subscription(v2::Subscription {
            group: resource(group),
            subscriptions: vec![v2::SubscriptionEntry { topic: resource(topic), expression: None }],
            ..v2::Subscription::default()
        })),
        ..v2::Settings::default()
    }
}

/// A message stays invisible while its push consumer works on it, however long that takes, and is acknowledged with the
/// handle that came with it. When the consumer is gone others get its messages at once.
#[tokio::test]
async fn kept_while_the_client_lives() {
    let endpoint = Endpoint::start(&[]).await;
    endpoint.sent(vec![message("T", "1", "long"), message("T", "2", "lost")]).await;
    let client = client(&endpoint);
    telemetry::take_settings(&endpoint.proxy, &client, subscribing("g", "T")).unwrap();
    assert!(endpoint.kit.is_member("g", "c"));
    let renewing = |request: &mut v2::ReceiveMessageRequest| request.auto_renew = true;
    let (_, got) = endpoint.receive("c", "T", renewing).await;
    assert_eq!(got.len(), 2);
    for _ in 0..10 {
        endpoint.kit.clock.travel_in_order(Duration::from_secs(600)).await;
        assert_eq!(endpoint.receive("other", "T", |_| {}).await.1, Vec::new());
    }
    assert_eq!(endpoint.kit.broker.delayed_messages(9).total, 0, "what is prolonged is no retry");
    let long = got.iter().find(|message| message.body == "long").unwrap();
    assert_eq!(endpoint.ack("T", &handle(long)).await, (Code::Ok, "OK".to_owned()));
    assert_eq!(endpoint.leave("c").await.0, Code::Ok);
    assert!(!endpoint.kit.is_member("g", "c"));
    assert_eq!(texts(&endpoint.receive("other", "T", waiting).await.1), ["lost"]);
    let beat = v2::HeartbeatRequest { group: resource("g"), client_type: 0 };
    let unknown = endpoint.proxy.heartbeat(call("c", beat)).await.unwrap().into_inner();
    assert_eq!(
        said(unknown.status),
        (Code::UnrecognizedClientType, "cannot find client settings for this client".to_owned())
    );
}

/// A push consumer whose answer was lost repeats its receive, and gets the same messages; a new receive gets others.
#[tokio::test]
async fn a_repeated_receive() {
    let endpoint = Endpoint::start(&[]).await;
    endpoint.sent(vec![message("T", "1", "x")]).await;
    let attempt = |id: &str, waits: bool| {
        let id = id.to_owned();
        move |request: &mut v2::ReceiveMessageRequest| {
            (request.auto_renew, request.attempt_id) = (true, Some(id));
            if waits {
                waiting(request);
            }
        }
    };
    for _ in 0..2 {
        assert_eq!(texts(&endpoint.receive("c", "T", attempt("a", true)).await.1), ["x"]);
    }
    assert_eq!(endpoint.receive("c", "T", attempt("b", false)).await.1, Vec::new());
}

/// A client that says goodbye ends its telemetry stream itself; that of a client which was silent for too long is ended, so
/// that it connects again if it lives.
#[tokio::test(start_paused = true)]
async fn ends_of_telemetry_streams() {
    let endpoint = Endpoint::start(&[]).await;
    let open = || {
        let (client, (commands, written)) = (client(&endpoint), mpsc::channel(4));
        telemetry::take_settings(&endpoint.proxy, &client, subscribing("g", "T")).unwrap();
        (endpoint.proxy.stream_opened(&client, commands.clone()), client, commands, written)
    };
    let (_, _, _commands, mut written) = open();
    assert_eq!(endpoint.leave("c").await.0, Code::Ok);
    assert!(written.try_recv().is_err(), "nothing is written, and the stream is open");
    let (_, client, _commands, mut written) = open();
    client.peer.close();
    let ended = written.recv().await.unwrap().unwrap_err();
    assert_eq!(ended.code(), tonic::Code::Ok);
}

/// A client that leaves while it waits for messages gets none of those that come later.
#[tokio::test]
async fn a_client_that_leaves_takes_nothing() {
    let endpoint = Endpoint::start(&[]).await;
    let client = client(&endpoint);
    telemetry::take_settings(&endpoint.proxy, &client, subscribing("g", "T")).unwrap();
    let leaving = async {
        tokio::task::yield_now().await;
        assert_eq!(endpoint.leave("c").await.0, Code::Ok);
    };
    let (((code, text), got), ()) = tokio::join!(endpoint.receive("c", "T", waiting), leaving);
    assert_eq!((code, got), (Code::UnrecognizedClientType, Vec::new()), "{text}");
    endpoint.sent(vec![message("T", "1", "x")]).await;
    assert_eq!(endpoint.bodies("T").await, ["x"]);
}

/// A client without settings that count is told why.
#[tokio::test]
async fn refused_settings() {
    let endpoint = Endpoint::start(&[]).await;
    let client = client(&endpoint);
    let pull =
        v2::Settings { client_type: Some(v2::ClientType::PullConsumer.into()), ..subscribing("g", "T") };
    for (settings, code, text) in [
        (
            v2::Settings::default(),
            Code::BadRequest,
            "there is no publishing or subscription data in settings",
        ),
        (subscribing("", "T"), Code::IllegalConsumerGroup, "the specified group is blank"),
        (pull, Code::InternalServerError, "Client type is not consumer, type: PULL_CONSUMER"),
    ] {
        let failure = telemetry::take_settings(&endpoint.proxy, &client, settings).unwrap_err();
        assert_eq!((failure.code, &*failure.message), (code, text));
    }
}

#[tokio::test]
async fn a_disconnected_consumer_delays_no_advance_and_ends_with_a_reset() {
    let endpoint = Endpoint::start(&[]).await;
    let (broker, client, (commands, _written)) = (&endpoint.kit.broker, client(&endpoint), mpsc::channel(4));
    let stream = endpoint.proxy.stream_opened(&client, commands);
    telemetry::take_settings(&endpoint.proxy, &client, subscribing("g", "T")).unwrap();
    endpoint.sent(vec![message("T", "1", "x")]).await;
    assert_eq!(endpoint.bodies("T").await, ["x"]);
    let is_awaited =
        || crate::broker::unanswered::Answers::of(broker.clone()).come().now_or_never().is_none();
    assert!(is_awaited());
    endpoint.proxy.stream_ended(&client, stream);
    assert!(!is_awaited());
    assert_eq!(broker.unanswered().0.len(), 1, "its message is still reported");
    broker.reset(&[]).unwrap().1.delete();
    assert!(!endpoint.kit.is_member("g", "c"));

    // The Go client goes on without a stream for minutes.
    endpoint.proxy.heartbeat(call("c", v2::HeartbeatRequest::default())).await.unwrap();
    broker.reset(&[]).unwrap().1.delete();
    assert!(endpoint.kit.is_member("g", "c"));
}

#[tokio::test]
async fn a_transaction_check_waits_for_a_telemetry_stream() {
    for topics in [Vec::new(), Vec::from_iter(resource("T"))] {
        let endpoint = Endpoint::start(&[]).await;
        let producer = endpoint.proxy.client(&Caller::of(&call("p", ())).unwrap()).unwrap();
        let stream = endpoint.proxy.stream_opened(&producer, mpsc::channel(4).0);
        let publishing = v2::settings::PubSub::Publishing(v2::Publishing { topics, ..Default::default() });
        let settings = v2::Settings { pub_sub: Some(publishing), ..Default::default() };
        telemetry::take_settings(&endpoint.proxy, &producer, settings.clone()).unwrap();
        endpoint.sent(vec![half(message("T", "1", "x"))]).await;
        endpoint.proxy.stream_ended(&producer, stream);
        // Past the broker's first round of checks, which comes after 30 s.
        endpoint.kit.clock.travel_in_order(Duration::from_secs(31)).await;
        assert_eq!(endpoint.kit.broker.done_when_due().1, 0);
        let (commands, mut written) = mpsc::channel(4);
        endpoint.proxy.stream_opened(&producer, commands);
        telemetry::take_settings(&endpoint.proxy, &producer, settings).unwrap();
        let _settings = written.recv().await;
        let check = tokio::time::timeout(Duration::from_secs(60), written.recv()).await;
        let command = check.expect("the producer is asked").unwrap().unwrap().command.unwrap();
        assert!(matches!(command, v2::telemetry_command::Command::RecoverOrphanedTransactionCommand(_)));
    }
}

#[tokio::test]
async fn no_acknowledgement_succeeds_after_the_last_save() {
    let endpoint = Endpoint::start(&[]).await;
    let overtaken = endpoint.proxy.committed(async {
        endpoint.kit.broker.stop_saving();
        Ok(())
    });
    assert_eq!(overtaken.await.unwrap_err().code, Code::InternalServerError);
    assert!(endpoint.proxy.broker().is_err());
}

#[tokio::test]
async fn a_new_master_gets_the_connected_clients_without_a_heartbeat() {
    let (kit, next, life) = (Kit::start(&[]).await, Kit::start(&[]).await, Lifecycle::new());
    let master = Arc::new(arc_swap::ArcSwapOption::new(Some(kit.broker.clone())));
    let found = master.clone();
    let options = ProxyOptions {
        broker: Arc::new(move || found.load_full()),
        advertised: None,
        clock: kit.clock.clone(),
    };
    let endpoint = Endpoint { proxy: Proxy::new(options, &life), kit, life };
    tokio::task::yield_now().await;
    let (client, (commands, _stream)) = (client(&endpoint), mpsc::channel(4));
    endpoint.proxy.stream_opened(&client, commands);
    telemetry::take_settings(&endpoint.proxy, &client, subscribing("g", "T")).unwrap();
    master.store(Some(next.broker.clone()));
    let joined = async {
        while !next.is_member("g", "c") {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), joined).await.expect("the client joins");
    assert_eq!(endpoint.leave("c").await.0, Code::Ok);
    assert_eq!([&endpoint.kit, &next].map(|kit| kit.is_member("g", "c")), [false; 2]);
}

#[tokio::test]
async fn a_member_has_the_version_of_its_library() {
    let known = [("5.2.0", "V5_2_0"), ("5.0.7-rc1", "V5_0_7"), ("5.9.9", "V5_9_9")];
    for (version, name) in known.into_iter().chain([("5.0.10", "V5_3_3"), ("", "V5_3_3")]) {
        let endpoint = Endpoint::start(&[]).await;
        let user_agent = Some(v2::Ua { version: version.to_owned(), ..v2::Ua::default() });
        let settings = v2::Settings { user_agent, ..subscribing("g", "T") };
        telemetry::take_settings(&endpoint.proxy, &client(&endpoint), settings).unwrap();
        let code = crate::wire::code::request::GET_CONSUMER_CONNECTION_LIST;
        let answer = endpoint.kit.client().await.call(code, &[("consumerGroup", "g")], "").await;
        let listed: serde_json::Value = serde_json::from_slice(&answer.body).unwrap();
        let ordinal = listed["connectionSet"][0]["version"].as_i64().unwrap();
        assert_eq!(crate::wire::code::version_name(ordinal as i32), name);
    }
}

#[tokio::test]
async fn the_timers_of_a_receive_are_no_events() {
    use crate::broker::message::feed::{Feed, Interest};
    let endpoint = Endpoint::start(&[]).await;
    endpoint.sent(vec![message("T", "1", "body")]).await;
    let mut feed = Feed::new(&endpoint.kit.broker, Interest::default(), None);
    let (_, got) = endpoint.receive("c", "T", |_| {}).await;
    assert_eq!(endpoint.ack("T", &handle(&got[0])).await.0, Code::Ok);
    let happened = feed.read(&endpoint.kit.broker).happened;
    assert_eq!(happened.iter().map(|(_, it)| it.step.what).collect::<Vec<_>>(), ["delivered", "consumed"]);
}
