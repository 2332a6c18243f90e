//! gRPC clients in front of two masters.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::time::Duration;

use prost::Message as _;
use rmq_lite_protocol::signature::Credentials;
use rmq_lite_tls::Protocol;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use super::{Cluster, TOPIC, bounded, until};
use crate::grpc_limits::client::v2::telemetry_command::Command;
use crate::grpc_limits::client::{
    Code, Error, Grpc, MessageExt as _, Received, Responses, SERVICE, duration, framed, message, ok,
    producer_settings, receive_request, resource, v2,
};
use crate::security::tls::kit::{Pki, client_tls, encrypted, grpc_over};

async fn route(client: &Grpc, topic: &str) -> Result<Vec<v2::MessageQueue>, Error> {
    let request = v2::QueryRouteRequest { topic: resource(topic), endpoints: None };
    let response: v2::QueryRouteResponse = client.call("QueryRoute", &request).await?;
    ok(response.status).map(|()| response.message_queues)
}

/// Returns the broker of each queue, such as "abab".
fn brokers(queues: &[v2::MessageQueue]) -> String {
    queues.iter().map(|queue| queue.broker.clone().unwrap().name).collect()
}

async fn until_route(client: &Grpc, topic: &str, expected: &str) {
    until(expected, async || (brokers(&route(client, topic).await.ok()?) == expected).then_some(())).await;
}

fn from_broker(topic: &str, group: &str, broker: &str) -> v2::ReceiveMessageRequest {
    let mut request = receive_request(topic, group);
    request.message_queue.as_mut().unwrap().broker =
        Some(v2::Broker { name: broker.to_owned(), ..Default::default() });
    request
}

/// Receives and acknowledges all that a master has, through `client`, and waits until that is at least `least` messages.
async fn drain(client: &Grpc, topic: &str, broker: &str, least: usize) -> Vec<Received> {
    let mut all = Vec::new();
    until("the messages arrive", async || {
        let received = client.receive_with(&from_broker(topic, "drain", broker)).await.unwrap();
        let is_done = received.is_empty() && all.len() >= least;
        for one in received {
            client.ack(topic, "drain", &one.handle).await.unwrap();
            all.push(one);
        }
        is_done.then_some(())
    })
    .await;
    all
}

async fn next_command(telemetry: &mut Responses) -> Command {
    v2::TelemetryCommand::decode(telemetry.next().await.unwrap().unwrap()).unwrap().command.unwrap()
}

async fn introduce(client: &Grpc, settings: &v2::TelemetryCommand) -> Responses {
    let mut telemetry = client.telemetry(framed(&settings.encode_to_vec(), false)).await.unwrap();
    assert!(matches!(next_command(&mut telemetry).await, Command::Settings(_)));
    telemetry
}

fn consumer_settings(kind: v2::ClientType, topic: &str, group: &str) -> v2::TelemetryCommand {
    let subscriptions = vec![v2::SubscriptionEntry { topic: resource(topic), expression: None }];
    let subscription = v2::Subscription { group: resource(group), subscriptions, ..Default::default() };
    let settings = v2::Settings {
        client_type: Some(kind.into()),
        pub_sub: Some(v2::settings::PubSub::Subscription(subscription)),
        ..Default::default()
    };
    v2::TelemetryCommand { status: None, command: Some(Command::Settings(settings)) }
}

async fn heartbeat(client: &Grpc) -> Result<(), Error> {
    ok(client.call::<v2::HeartbeatResponse>("Heartbeat", &v2::HeartbeatRequest::default()).await?.status)
}

#[tokio::test]
async fn routes_and_sends_cover_both_masters() {
    bounded(async {
        let cluster = Cluster::of_two().await;
        cluster.create("b", "only-b", "").await;
        let (proxy, other) = (cluster.proxy(&[]), cluster.proxy(&[]));
        let client = proxy.client().await;
        until_route(&client, TOPIC, "abab").await;
        for queue in route(&client, TOPIC).await.unwrap() {
            let address = &queue.broker.unwrap().endpoints.unwrap().addresses[0];
            assert_eq!(format!("{}:{}", address.host, address.port), proxy.grpc());
        }
        let request =
            v2::QueryAssignmentRequest { topic: resource(TOPIC), group: resource("push"), endpoints: None };
        until("both masters are assigned", async || {
            let response: v2::QueryAssignmentResponse =
                client.call("QueryAssignment", &request).await.unwrap();
            let assigned: Vec<_> =
                response.assignments.into_iter().filter_map(|it| it.message_queue).collect();
            (brokers(&assigned) == "ab").then_some(())
        })
        .await;

        for id in ["1", "2", "3", "4"] {
            client.send(message(TOPIC, id, "plain")).await.unwrap();
            client.send(message("only-b", id, "plain")).await.unwrap();
        }
        assert_eq!(
            (drain(&client, TOPIC, "a", 2).await.len(), drain(&client, TOPIC, "b", 2).await.len()),
            (2, 2)
        );
        assert_eq!(drain(&client, "only-b", "b", 4).await.len(), 4);
        until_route(&client, "only-b", "bb").await;

        // Each message group stays on one master: alone, in a mixed batch, compressed, and through another proxy.
        let (second, groups) = (other.client().await, (0..8).map(|number| format!("g{number}")));
        until_route(&second, TOPIC, "abab").await;
        let fifo = |group: &str, round: &str| message(TOPIC, &format!("{group}-{round}"), group).fifo(group);
        for group in groups.clone() {
            second.send(fifo(&group, "alone")).await.unwrap();
            let mut packer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            packer
                .write_all(&v2::SendMessageRequest { messages: vec![fifo(&group, "gzip")] }.encode_to_vec())
                .unwrap();
            client
                .raw(&format!("{SERVICE}SendMessage"), framed(&packer.finish().unwrap(), true))
                .await
                .unwrap();
        }
        let entries =
            client.send_all(groups.clone().map(|group| fifo(&group, "batch")).collect()).await.unwrap();
        assert!(
            entries.iter().map(|it| it.message_id.clone()).eq(groups.map(|group| format!("{group}-batch")))
        );
        let mut counts = BTreeMap::<(&str, String), usize>::new();
        until("every FIFO message arrives", async || {
            for master in ["a", "b"] {
                for received in drain(&client, TOPIC, master, 0).await {
                    *counts.entry((master, received.body)).or_default() += 1;
                }
            }
            (counts.values().sum::<usize>() >= 8 * 3).then_some(())
        })
        .await;
        let masters: BTreeSet<_> = counts.keys().map(|(master, _)| master).collect();
        assert!(masters.len() == 2 && counts.values().all(|count| *count == 3), "{counts:?}");

        // A new topic appears on both, and a broker reports what the proxy cannot read.
        until_route(&client, "new", "abababab").await;
        assert!(matches!(route(&client, "no good").await, Err(Error::Status(Code::IllegalTopic, _))));
        let (path, direct) = (format!("{SERVICE}SendMessage"), cluster.direct("a").await);
        for body in [framed(&[0xff; 3], false), framed(b"no gzip", true), vec![0, 0x7f, 0, 0, 0], Vec::new()]
        {
            assert_eq!(client.raw(&path, body.clone()).await, direct.raw(&path, body).await);
        }
    })
    .await;
}

#[tokio::test]
async fn handles_and_transactions_reach_their_master() {
    bounded(async {
        let cluster = Cluster::of_two().await;
        let proxy = cluster.proxy(&[]);
        let client = proxy.client().await;
        until_route(&client, TOPIC, "abab").await;
        let mut entries = Vec::new();
        for master in ["b", "a"] {
            let direct = cluster.direct(master).await;
            for id in ["1", "2"] {
                direct.send(message(TOPIC, &format!("{master}{id}"), master)).await.unwrap();
            }
            let received = client.receive_with(&from_broker(TOPIC, "billing", master)).await.unwrap();
            assert!(received.len() == 2 && received.iter().all(|it| it.body == master), "{received:?}");
            let changed =
                client.change_invisible(TOPIC, "billing", &received[0].handle, Duration::from_secs(99)).await;
            entries.push(v2::AckMessageEntry { receipt_handle: changed.unwrap(), ..Default::default() });
            client.forward_to_dlq(TOPIC, "billing", &received[1].handle).await.unwrap();
            assert_eq!(drain(&direct, "%DLQ%billing", master, 1).await[0].id, received[1].id);

            let id = format!("{master}-half");
            direct.send(message(TOPIC, &id, "committed").transactional()).await.unwrap();
            client.end_transaction(TOPIC, &id, true).await.unwrap();
            assert!(drain(&direct, TOPIC, master, 3).await.iter().any(|received| received.id == id));
            let conflict = client.end_transaction(TOPIC, &id, false).await;
            assert!(matches!(&conflict, Err(Error::Status(_, text)) if text.contains("already committed")));

            let at_ms = rmq_lite::clock::Clock::new().now_ms() + 3_600_000;
            let recall_handle =
                direct.send(message(TOPIC, master, "late").deliver_at(at_ms)).await.unwrap().recall_handle;
            let request = v2::RecallMessageRequest { topic: resource(TOPIC), recall_handle };
            let recalled: v2::RecallMessageResponse = client.call("RecallMessage", &request).await.unwrap();
            assert_eq!((ok(recalled.status), &*recalled.message_id), (Ok(()), master));
        }
        entries.insert(1, v2::AckMessageEntry { receipt_handle: "broken".to_owned(), ..Default::default() });
        let request = v2::AckMessageRequest { group: resource("billing"), topic: resource(TOPIC), entries };
        let response: v2::AckMessageResponse = client.call("AckMessage", &request).await.unwrap();
        let codes: Vec<_> =
            response.entries.iter().map(|entry| entry.status.clone().unwrap().code()).collect();
        assert_eq!(codes, [Code::Ok, Code::InvalidReceiptHandle, Code::Ok]);
        assert_eq!(response.status.unwrap().code(), Code::MultipleResults);
        let unknown = client.end_transaction(TOPIC, "nobody's", true).await;
        assert!(matches!(unknown, Err(Error::Status(Code::InvalidTransactionId, _))));
    })
    .await;
}

#[tokio::test]
async fn clients_follow_masters_that_appear_die_and_return() {
    bounded(async {
        let mut cluster = Cluster::new();
        let proxy = cluster.proxy(&[]);
        let client = proxy.client().await;
        let health = client.raw("/grpc.health.v1.Health/Check", framed(&[], false)).await.unwrap();
        assert_eq!(health, [&[8, 2][..]], "NOT_SERVING");
        cluster.start("a", &[]);
        cluster.create("a", TOPIC, "").await;
        let mut telemetry = introduce(&client, &producer_settings(&[TOPIC])).await;

        // The new master knows the producer, and checks its transaction on the same stream.
        let checks = ["transactionTimeOut=1", "transactionCheckInterval=100", "transactionCheckMax=100000"];
        cluster.start("b", checks.map(|key| ["--set", key]).as_flattened());
        cluster.create("b", TOPIC, "").await;
        until_route(&client, TOPIC, "abab").await;
        let direct = cluster.direct("b").await.named(&client.client_id);
        until("b has the settings", async || heartbeat(&direct).await.ok()).await;
        direct.named("other").send(message(TOPIC, "half", "checked").transactional()).await.unwrap();
        while !matches!(next_command(&mut telemetry).await, Command::RecoverOrphanedTransactionCommand(_)) {}
        client
            .end_transaction_as(v2::TransactionSource::SourceServerCheck, TOPIC, "half", true)
            .await
            .unwrap();
        assert_eq!(drain(&client, TOPIC, "b", 1).await.len(), 1);

        cluster.masters.remove("a");
        until_route(&client, TOPIC, "bb").await;
        for id in ["1", "2"] {
            client.send(message(TOPIC, id, "while a is down")).await.unwrap();
        }
        heartbeat(&client).await.unwrap();
        // A simple consumer still has "a" in its route.
        assert_eq!(drain(&client, TOPIC, "a", 2).await.len(), 2);
        let unknown = client.end_transaction(TOPIC, "perhaps on a", true).await;
        assert!(matches!(unknown, Err(Error::Grpc(tonic::Code::Unavailable, _))), "{unknown:?}");

        cluster.start("a", &[]);
        until_route(&client, TOPIC, "abab").await;
        let direct = cluster.direct("a").await.named(&client.client_id);
        until("a has the settings again", async || heartbeat(&direct).await.ok()).await;
        let request = v2::NotifyClientTerminationRequest::default();
        client
            .call::<v2::NotifyClientTerminationResponse>("NotifyClientTermination", &request)
            .await
            .unwrap();
        for master in ["a", "b"] {
            let direct = cluster.direct(master).await.named(&client.client_id);
            until("the client has left", async || heartbeat(&direct).await.err()).await;
        }
    })
    .await;
}

#[tokio::test]
async fn sends_go_on_while_the_name_server_does_not_list_the_masters() {
    bounded(async {
        let cluster = Cluster::of_two().await;
        let proxy = cluster.proxy(&[]);
        let client = proxy.client().await;
        until_route(&client, TOPIC, "abab").await;
        for name in ["a", "b"] {
            crate::registration::unregister(cluster.namesrv(), name, cluster.address(name)).await;
        }
        for id in ["1", "2"] {
            until_route(&client, TOPIC, "abab").await;
            client.send(message(TOPIC, id, "unlisted")).await.unwrap();
        }
    })
    .await;
}

#[tokio::test]
async fn lite_consumer_gets_its_topics_from_a_master_that_appears_later() {
    bounded(async {
        let mut cluster = Cluster::new();
        cluster.start("a", &[]);
        cluster.create("a", TOPIC, " -a +message.type=LITE").await;
        let proxy = cluster.proxy(&[]);
        let client = proxy.client().await;
        let _telemetry =
            introduce(&client, &consumer_settings(v2::ClientType::LiteSimpleConsumer, TOPIC, "chat")).await;
        let names: Vec<String> = (0..8).map(|number| format!("room{number}")).collect();
        for (action, names) in [
            (v2::LiteSubscriptionAction::CompleteAdd, &names[..4]),
            (v2::LiteSubscriptionAction::PartialAdd, &names[4..]),
            (v2::LiteSubscriptionAction::PartialRemove, &names[..1]),
        ] {
            let (topic, group, lite_topic_set) = (resource(TOPIC), resource("chat"), names.to_vec());
            let request = v2::SyncLiteSubscriptionRequest {
                action: action.into(),
                topic,
                group,
                lite_topic_set,
                ..Default::default()
            };
            let response: v2::SyncLiteSubscriptionResponse =
                client.call("SyncLiteSubscription", &request).await.unwrap();
            ok(response.status).unwrap();
        }
        cluster.start("b", &[]);
        cluster.create("b", TOPIC, " -a +message.type=LITE").await;
        until_route(&client, TOPIC, "abab").await;
        for name in &names {
            let lite = message(TOPIC, name, name).with(|system| system.lite_topic = Some(name.clone()));
            client.named("producer").send(lite).await.unwrap();
        }
        let (mut bodies, mut masters) = (BTreeSet::new(), BTreeSet::new());
        until("all subscribed lite topics arrive", async || {
            for received in client.receive_with(&from_broker(TOPIC, "chat", "a")).await.ok()? {
                masters.insert(received.handle.split(' ').nth(5).unwrap().to_owned());
                bodies.insert(received.body);
            }
            (bodies.len() >= 7).then_some(())
        })
        .await;
        assert!(bodies.iter().eq(&names[1..]) && masters.len() == 2, "{bodies:?} from {masters:?}");
    })
    .await;
}

#[tokio::test]
async fn proxy_without_credentials_says_that_its_own_request_was_denied() {
    bounded(async {
        let mut cluster = Cluster::new();
        cluster.start("a", &["--user", "root:root-secret"]);
        let proxy = cluster.proxy(&[]);
        let client = proxy.client().await;
        until("the error names the proxy's own request", async || {
            let error = client.send(message(TOPIC, "0", "x")).await.err()?;
            format!("{error:?}").contains("the proxy's own request was denied").then_some(())
        })
        .await;
    })
    .await;
}

#[tokio::test]
async fn masters_check_the_signature_and_address_of_a_tls_client() {
    bounded(async {
        let mut cluster = Cluster::new();
        for name in ["a", "b"] {
            cluster.start(name, &["--user", "root:root-secret", "--trusted-proxy", "127.0.0.1"]);
        }
        let proxy = cluster.proxy(&["--user", "root:root-secret"]);
        // A load balancer in front of the proxy; the address in its header is only text.
        let mut stream = TcpStream::connect(proxy.grpc()).await.unwrap();
        stream.write_all(b"PROXY TCP4 192.0.2.7 127.0.0.1 4000 8081\r\n").await.unwrap();
        let stream = client_tls(None, None).connect(proxy.grpc(), stream, Protocol::Http2).await.unwrap();
        let mut client = grpc_over(stream).await;
        let denied = client.send(message(TOPIC, "0", "unsigned")).await;
        assert!(matches!(denied, Err(Error::Status(Code::Unauthorized, _))), "{denied:?}");
        let settings = framed(&producer_settings(&[TOPIC]).encode_to_vec(), false);
        let denied = client.telemetry(settings).await.unwrap().next().await;
        assert!(matches!(denied, Err(Error::Grpc(tonic::Code::PermissionDenied, _))), "{denied:?}");

        let root: Credentials =
            serde_json::from_str(r#"{"accessKey":"root","secretKey":"root-secret"}"#).unwrap();
        let date = "20260101T000000Z";
        client.headers =
            vec![("x-mq-date-time", date.to_owned()), ("authorization", root.grpc_authorization(date))];
        until_route(&client, TOPIC, "abababab").await;
        for id in ["1", "2"] {
            client.send(message(TOPIC, id, "signed")).await.unwrap();
        }
        for master in ["a", "b"] {
            let request = v2::ReceiveMessageRequest {
                long_polling_timeout: duration(Duration::from_secs(20)),
                ..from_broker(TOPIC, "g", master)
            };
            let received = client.receive_with(&request).await.unwrap().remove(0);
            assert_eq!(received.message.system_properties.unwrap().born_host, "192.0.2.7");
        }
    })
    .await;
}

#[tokio::test]
async fn tls_passes_through_to_the_only_master_with_a_certificate() {
    bounded(async {
        let (mut cluster, pki) = (Cluster::new(), Pki::new());
        let pair = pki.server("broker");
        cluster.start("a", &["--tls-cert", &pair.certificate, "--tls-key", &pair.key]);
        let proxy = cluster.proxy(&[]);
        let stream = encrypted(proxy.grpc(), &client_tls(Some(&pki.ca), None), Protocol::Http2).await;
        let client = grpc_over(stream).await;
        client.send(message(TOPIC, "1", "verified")).await.unwrap();
        // The client must not go on seeing only one master.
        cluster.start("b", &[]);
        until("the connection ends", async || route(&client, TOPIC).await.err()).await;

        // Masters that have gone do not count, such as a container that came back under another host name.
        cluster.masters.clear();
        cluster.start("c", &["--tls-cert", &pair.certificate, "--tls-key", &pair.key]);
        let tls = client_tls(Some(&pki.ca), None);
        until("the broker's certificate is back", async || {
            let stream = TcpStream::connect(proxy.grpc()).await.unwrap();
            tls.connect(proxy.grpc(), stream, Protocol::Http2).await.ok()
        })
        .await;
    })
    .await;
}
