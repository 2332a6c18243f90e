//! Remoting clients that have the proxy as their NameServer.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use rmq_lite::clock::Clock;
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::remoting::client::Client;
use rmq_lite::remoting::routes::Lane;
use rmq_lite::remoting::{Answer, Call, Peer, Routes, Service};
use rmq_lite::wire::body::route::TopicRouteData;
use rmq_lite::wire::code::{request, response};
use rmq_lite::wire::command::{Command, Reply, Request};
use rmq_lite::wire::fastjson;
use rmq_lite::wire::fields::NoHeader;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpSocket;
use tokio::time::timeout;

use super::{Cluster, TOPIC, bounded, until};
use crate::cli::ask;
use crate::grpc_limits::client::{Grpc, message};
use crate::kit::{LIMIT, pull_request, request, send_request};
use crate::security::tls::kit::{call, client_tls, connect};

const HEARTBEAT: &str = r#"{"clientID":"one","consumerDataSet":[{"groupName":"billing","consumeType":"CONSUME_PASSIVELY",
    "messageModel":"CLUSTERING","consumeFromWhere":"CONSUME_FROM_LAST_OFFSET","subscriptionDataSet":[]}]}"#;

fn with(mut request: Request, name: &'static str, value: &str) -> Request {
    request.fields.push(name, value.into());
    request
}

fn send_to(broker: &str) -> Request {
    with(send_request(TOPIC, 0, ""), "n", broker).with_body(format!("for-{broker}"))
}

async fn called(client: &Client, request: Request) -> Command {
    client.call(request, LIMIT).await.unwrap()
}

async fn has_consumer(address: &str) -> bool {
    let response = ask(address, request::GET_CONSUMER_LIST_BY_GROUP, &[("consumerGroup", "billing")]).await;
    response.body == r#"{"consumerIdList":["one"]}"#
}

#[tokio::test]
async fn requests_reach_the_master_that_they_name() {
    bounded(async {
        let cluster = Cluster::of_two().await;
        let proxy = cluster.proxy(&["--set", "remotingAccessAddr=localhost"]);
        let client = connect(proxy.remoting(), Some(&client_tls(None, None))).await.unwrap();
        let route = called(&client, request(request::GET_ROUTEINFO_BY_TOPIC, &[("topic", TOPIC)])).await;
        let route: TopicRouteData = fastjson::from_slice(&route.body).unwrap();
        let addresses: Vec<_> =
            route.broker_datas.iter().map(|broker| broker.broker_addrs[&0].clone()).collect();
        let access = proxy.remoting().replace("127.0.0.1", "localhost");
        assert_eq!((addresses, route.queue_datas.len()), (vec![access.clone(), access], 2));

        for master in ["b", "a"] {
            assert_eq!(called(&client, send_to(master)).await.code, response::SUCCESS);
            let pull = with(pull_request(TOPIC, 0, 0, "*", 10_000), "bname", master);
            let pulled = called(&client, pull.clone()).await.body;
            assert!(String::from_utf8_lossy(&pulled).contains(&format!("for-{master}")));
            assert_eq!(pulled, call(cluster.address(master), None, pull).await.unwrap().body);
            let queue = format!(r#"{{"brokerName":"{master}","queueId":0,"topic":"{TOPIC}"}}"#);
            let lock = |client: &str| {
                let body =
                    format!(r#"{{"clientId":"{client}","consumerGroup":"billing","mqSet":[{queue}]}}"#);
                request(request::LOCK_BATCH_MQ, &[]).with_body(body)
            };
            called(&client, lock("one")).await;
            let taken = call(cluster.address(master), None, lock("two")).await.unwrap();
            assert_eq!(taken.body, r#"{"lockOKMQSet":[]}"#);
        }
        for (request, code) in [
            (send_request(TOPIC, 0, "").with_body("whose?"), response::VERSION_NOT_SUPPORTED),
            (send_to("c"), response::SYSTEM_ERROR),
            (request(request::GET_ROUTEINFO_BY_TOPIC, &[("topic", "absent")]), response::TOPIC_NOT_EXIST),
            (request(request::GET_BROKER_CONFIG, &[("bname", "a")]), response::REQUEST_CODE_NOT_SUPPORTED),
        ] {
            assert_eq!(called(&client, request).await.code, code);
        }
        Grpc::connect(proxy.remoting()).await.send(message(TOPIC, "1", "gRPC on this port")).await.unwrap();
    })
    .await;
}

struct Consumer;

impl Service for Consumer {
    fn disconnected(&self, _: &Arc<Peer>) {}
}

fn running_info(_: &Arc<Consumer>, _: Call<NoHeader>) -> Answer {
    Ok(Reply::success().body(r#"{"jstack":"from the client"}"#))
}

#[tokio::test]
async fn every_master_knows_the_client_and_can_call_it() {
    bounded(async {
        let mut cluster = Cluster::of_two().await;
        let proxy = cluster.proxy(&[]);
        let routes =
            Arc::new(Routes::new().on(request::GET_CONSUMER_RUNNING_INFO, Lane::Client, running_info));
        let (clock, life) = (Clock::new(), Lifecycle::new());
        let client = Client::connect_serving(proxy.remoting(), routes, Arc::new(Consumer), &clock, &life)
            .await
            .unwrap();
        let heartbeat = request(request::HEART_BEAT, &[]).with_body(HEARTBEAT);
        assert_eq!(called(&client, heartbeat).await.code, response::SUCCESS);
        assert!(has_consumer(proxy.remoting()).await);
        for master in ["a", "b"] {
            until("the master has the heartbeat", async || {
                has_consumer(cluster.address(master)).await.then_some(())
            })
            .await;
            let fields = [("consumerGroup", "billing"), ("clientId", "one"), ("jstackEnable", "true")];
            let info = ask(cluster.address(master), request::GET_CONSUMER_RUNNING_INFO, &fields).await;
            assert!(String::from_utf8_lossy(&info.body).contains("from the client"), "{info:?}");
        }

        // A held pull fails when its master dies, and the other master goes on.
        let pull = client.call(with(pull_request(TOPIC, 1, 0, "*", 60_000), "bname", "a"), LIMIT);
        let (pulled, ()) = tokio::join!(biased; pull, async {
            assert_eq!(called(&client, send_to("a")).await.code, response::SUCCESS);
            cluster.masters.remove("a");
        });
        assert_eq!(pulled.unwrap().code, response::SYSTEM_ERROR);
        assert_eq!(called(&client, send_to("b")).await.code, response::SUCCESS);

        // The restarted master gets the last heartbeat before the next request.
        cluster.start("a", &[]);
        until("a takes sends", async || {
            (called(&client, send_to("a")).await.code == response::SUCCESS).then_some(())
        })
        .await;
        until("a has the heartbeat", async || has_consumer(cluster.address("a")).await.then_some(())).await;
        client.close();
        for master in ["a", "b"] {
            until("the client has left", async || {
                (!has_consumer(cluster.address(master)).await).then_some(())
            })
            .await;
        }
    })
    .await;
}

#[tokio::test]
async fn a_client_that_does_not_read_is_no_longer_read() {
    bounded(async {
        let cluster = Cluster::of_two().await;
        let proxy = cluster.proxy(&[]);
        let mut batch = BytesMut::new();
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(4_096).unwrap();
        socket.set_send_buffer_size(4_096).unwrap();
        let mut stream = socket.connect(proxy.remoting().parse().unwrap()).await.unwrap();
        let (route, mut sent) = (request(request::GET_ROUTEINFO_BY_TOPIC, &[("topic", TOPIC)]), 0);
        // A slow machine only ends this loop sooner. The sockets' buffers hold fewer requests than the bound.
        loop {
            batch.clear();
            (sent..sent + 1_000).for_each(|opaque| route.encode(opaque, false, &mut batch));
            if timeout(Duration::from_secs(1), stream.write_all(&batch)).await.is_err() {
                break;
            }
            sent += 1_000;
            assert!(sent < 500_000, "the proxy keeps reading");
        }
        assert_eq!(ask(proxy.remoting(), request::GET_ROUTEINFO_BY_TOPIC, &[("topic", TOPIC)]).await.code, 0);
    })
    .await;
}
