//! How brokers keep NameServers up to date: several at once, independently, periodically, and after one was stopped.

use std::path::Path;
use std::time::Duration;

use bytes::BytesMut;
use rmq_lite::clock::Clock;
use rmq_lite::config::{Choices, Role, Settings};
use rmq_lite::faults::{Fault, FaultPoint};
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::remoting::client::Client;
use rmq_lite::server::Server;
use rmq_lite::wire::body::route::{ClusterInfo, TopicRouteData};
use rmq_lite::wire::body::topic::{TopicConfig, TopicList};
use rmq_lite::wire::code::{request, response};
use rmq_lite::wire::command::{Command, Reply};
use rmq_lite::wire::fastjson;
use rmq_lite::wire::message::parse_offset_message_id;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};

use crate::kit::{LIMIT, Rig, next_frame, request, send_request};

async fn ask(address: &str, code: i32, fields: &[(&'static str, &str)]) -> Command {
    let life = Lifecycle::new();
    let client = Client::connect(address, &Clock::new(), &life).await.unwrap();
    client.call(request(code, fields), LIMIT).await.unwrap()
}

pub async fn unregister(namesrv: &str, name: &str, address: &str) {
    let fields =
        [("brokerName", name), ("brokerAddr", address), ("clusterName", "DefaultCluster"), ("brokerId", "0")];
    assert_eq!(ask(namesrv, request::UNREGISTER_BROKER, &fields).await.code, response::SUCCESS);
}

/// Waits until a NameServer knows a topic, or does not.
async fn until(namesrv: &str, topic: &str, known: bool) {
    let life = Lifecycle::new();
    let client = Client::connect(namesrv, &Clock::new(), &life).await.unwrap();
    let told = async {
        let ask = || request(request::GET_ROUTEINFO_BY_TOPIC, &[("topic", topic)]);
        while (client.call(ask(), LIMIT).await.unwrap().code == response::SUCCESS) != known {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(LIMIT, told).await.unwrap_or_else(|_| panic!("{topic} at {namesrv}: not {known}"));
}

/// An address that only this test uses, so that no other process takes the port while its NameServer is stopped.
/// macOS has only one loopback address.
const HOST: &str = if cfg!(target_os = "macos") { "127.0.0.1" } else { "127.83.12.9" };

async fn name_server(dir: &Path, name: &str, port: u16) -> Server {
    name_server_with(dir, name, port, &[]).await
}

async fn name_server_with(dir: &Path, name: &str, port: u16, keys: &[(&str, &str)]) -> Server {
    let kept = dir.join(name);
    let keys = [&[("kvConfigPath", kept.to_str().unwrap())], keys].concat();
    let choices = Choices {
        bind: Some(HOST.parse().unwrap()),
        namesrv_port: Some(port),
        set: keys.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
        ..Choices::default()
    };
    Server::start(Settings::resolve(Role::NameServer, choices).unwrap()).await.unwrap()
}

async fn broker(dir: &Path, name: &str, namesrv: &str) -> Server {
    let set = [
        ("brokerName", name.to_owned()),
        ("storePathRootDir", dir.join(name).to_str().unwrap().to_owned()),
        ("listenPort", "0".to_owned()),
        ("brokerIP1", HOST.to_owned()),
    ];
    let choices = Choices {
        bind: Some(HOST.parse().unwrap()),
        namesrv_addr: Some(namesrv.to_owned()),
        set: set.map(|(key, value)| (key.to_owned(), value)).into(),
        ..Choices::default()
    };
    Server::start(Settings::resolve(Role::Broker, choices).unwrap()).await.unwrap()
}

/// A registration that fails is repeated until it succeeds, then with all changes; until then the NameServer has no
/// broker.
#[tokio::test]
async fn a_registration_that_fails() {
    let dir = tempfile::tempdir().unwrap();
    let namesrv = name_server(dir.path(), "one", 0).await;
    let address = namesrv.namesrv().to_owned();
    let broker = broker(dir.path(), "a", &address).await;
    until(&address, "a", true).await;
    broker.faults().order(Fault::at(FaultPoint::NameServerRegister));
    let life = Lifecycle::new();
    let client =
        Client::connect(broker.endpoints().broker.as_ref().unwrap(), broker.clock(), &life).await.unwrap();
    let sent = client.call(send_request("T", 0, "").with_body("m"), LIMIT);
    let (sent, ()) = tokio::join!(sent, async {
        until(&address, "a", false).await;
        broker.faults().clear();
        broker.clock().travel(Duration::from_secs(1));
        until(&address, "a", true).await;
        until(&address, "T", true).await;
    });
    assert_eq!(sent.unwrap().code, response::SUCCESS);
    broker.stop().await;
    namesrv.stop().await;
}

/// Two brokers register at two NameServers that do not know each other, and both know everything. While one is stopped
/// the other one works on, and the first gets the changes when it returns. Both remove a broker at once when it stops.
#[tokio::test]
async fn several_name_servers() {
    let dir = tempfile::tempdir().unwrap();
    let (one, other) = (name_server(dir.path(), "one", 0).await, name_server(dir.path(), "other", 0).await);
    let addresses = [one.namesrv().to_owned(), other.namesrv().to_owned()];
    let both = addresses.join(";");
    let (a, b) = (broker(dir.path(), "a", &both).await, broker(dir.path(), "b", &both).await);
    let address = a.endpoints().broker.clone().unwrap();
    for namesrv in &addresses {
        until(namesrv, "a", true).await;
        until(namesrv, "b", true).await;
        let cluster = ask(namesrv, request::GET_BROKER_CLUSTER_INFO, &[]).await;
        let cluster: ClusterInfo = fastjson::from_slice(&cluster.body).unwrap();
        assert_eq!(cluster.broker_addr_table.keys().collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!(cluster.broker_addr_table["a"].broker_addrs[&0], address);
    }
    let life = Lifecycle::new();
    let client = Client::connect(&address, &Clock::new(), &life).await.unwrap();
    let create = |topic: &str| client.call(send_request(topic, 0, "").with_body("m"), LIMIT);
    assert_eq!(create("Before").await.unwrap().code, response::SUCCESS);
    for namesrv in &addresses {
        until(namesrv, "Before", true).await;
    }

    // The broker gets a NameServer's order configuration with the answer to its next registration.
    let item = [("namespace", "ORDER_TOPIC_CONFIG"), ("key", "Before"), ("value", "a:4")];
    assert_eq!(ask(&addresses[0], request::PUT_KV_CONFIG, &item).await.code, response::SUCCESS);
    assert_eq!(create("Next").await.unwrap().code, response::SUCCESS);
    let marked = async {
        loop {
            let answer = ask(&address, request::GET_TOPIC_CONFIG, &[("topic", "Before")]).await;
            let config: TopicConfig = fastjson::from_slice(&answer.body).unwrap();
            if config.order {
                return config;
            }
        }
    };
    let config = tokio::time::timeout(LIMIT, marked).await.expect("the topic is ordered");
    assert_eq!(config.topic_name, "Before");

    other.stop().await;
    assert_eq!(create("Meanwhile").await.unwrap().code, response::SUCCESS);
    until(&addresses[0], "Meanwhile", true).await;
    let port = addresses[1].rsplit_once(':').unwrap().1.parse().unwrap();
    let other = name_server(dir.path(), "other", port).await;
    for topic in ["Before", "Meanwhile", "b"] {
        until(&addresses[1], topic, true).await;
    }
    b.stop().await;
    for namesrv in &addresses {
        until(namesrv, "b", false).await;
        until(namesrv, "Before", true).await;
    }
    a.stop().await;
    one.stop().await;
    other.stop().await;
}

/// A stopping broker still serves requests, and a change that they make must not put it back into the routes.
#[tokio::test]
async fn a_stopping_broker_does_not_register_again() {
    let dir = tempfile::tempdir().unwrap();
    let namesrv = name_server(dir.path(), "one", 0).await;
    let server = broker(dir.path(), "a", namesrv.namesrv()).await;
    until(namesrv.namesrv(), "a", true).await;
    let (stopping, life) = (server.broker().unwrap(), Lifecycle::new());
    stopping.stop(&life).await;
    // The broker's own request may time out on a busy machine.
    let address = server.endpoints().broker.as_deref().unwrap();
    unregister(namesrv.namesrv(), "a", address).await;

    let client = Client::connect(address, server.clock(), &life).await.unwrap();
    let change = request(request::UPDATE_BROKER_CONFIG, &[]).with_body("brokerPermission=4");
    assert_eq!(client.call(change, LIMIT).await.unwrap().code, response::SUCCESS);
    assert!(stopping.registration_settled(LIMIT).await, "no request waits for a registration");
    until(namesrv.namesrv(), "a", false).await;
    server.stop().await;
    namesrv.stop().await;
}

#[tokio::test]
async fn a_registration_that_ends_after_the_stop_is_undone() {
    async fn confirm(stream: &mut TcpStream, registration: Command) {
        assert_eq!(registration.code, request::REGISTER_BROKER);
        let mut frame = BytesMut::new();
        Reply::success().encode_head(registration.opaque, &mut frame);
        stream.write_all(&frame).await.unwrap();
    }
    let (dir, life) = (tempfile::tempdir().unwrap(), Lifecycle::new());
    let namesrv = TcpListener::bind((HOST, 0)).await.unwrap();
    let address = namesrv.local_addr().unwrap().to_string();
    let (server, mut stream) = tokio::join!(broker(dir.path(), "a", &address), async {
        let (mut stream, _) = tokio::time::timeout(LIMIT, namesrv.accept()).await.unwrap().unwrap();
        let first = next_frame(&mut stream).await;
        confirm(&mut stream, first).await;
        stream
    });
    let client =
        Client::connect(server.endpoints().broker.as_ref().unwrap(), server.clock(), &life).await.unwrap();
    assert!(client.oneway(request(request::UPDATE_BROKER_CONFIG, &[]).with_body("brokerPermission=4")));
    let slow = next_frame(&mut stream).await;

    server.broker().unwrap().stop(&life).await;
    confirm(&mut stream, slow).await;
    assert_eq!(next_frame(&mut stream).await.code, request::UNREGISTER_BROKER);

    // The NameServer responds no more, so a further registration would never settle.
    let change = request(request::UPDATE_BROKER_CONFIG, &[]).with_body("brokerPermission=6");
    assert_eq!(client.call(change, LIMIT).await.unwrap().code, response::SUCCESS);
    assert!(server.broker().unwrap().registration_settled(LIMIT).await);
    server.stop().await;
}

/// A NameServer that has lost a broker, for example by an administrator's request, knows it again after half a minute.
#[tokio::test]
async fn again_every_half_minute() {
    let rig = Rig::start().await;
    let broker = rig.server.endpoints().broker.clone().unwrap();
    let namesrv = rig.server.namesrv().to_owned();
    for _ in 0..2 {
        unregister(&namesrv, "broker-a", &broker).await;
        until(&namesrv, "TBW102", false).await;
        rig.clock.travel(Duration::from_secs(31));
        until(&namesrv, "TBW102", true).await;
        // The next registration must not wait for the time that the clock has shown.
        rig.clock.return_to(0);
        rig.clock.set_pace(0.0);
    }
    rig.server.stop().await;
}

/// A server that listens on all addresses gives each client the one that the client used, in routes and in message ids.
#[tokio::test]
#[cfg_attr(target_os = "macos", ignore = "macOS has only one loopback address")]
async fn each_client_is_told_the_address_it_came_by() {
    let settings = Settings { bind: "0.0.0.0".parse().unwrap(), ..Settings::for_test() };
    let server = Server::start(settings).await.unwrap();
    let port = |address: &str| address.rsplit_once(':').unwrap().1.to_owned();
    let (namesrv, broker) = (port(server.namesrv()), port(server.endpoints().broker.as_ref().unwrap()));
    for host in ["127.0.0.5", "127.0.0.6"] {
        let life = Lifecycle::new();
        let client = Client::connect(&format!("{host}:{broker}"), &Clock::new(), &life).await.unwrap();
        let sent = client.call(send_request("T", 0, "").with_body("m"), LIMIT).await.unwrap();
        let (store_host, _) = parse_offset_message_id(sent.fields.get("msgId").unwrap()).unwrap();
        assert_eq!(store_host.to_string(), format!("{host}:{broker}"));
        until(&format!("{host}:{namesrv}"), "T", true).await;
        let route =
            ask(&format!("{host}:{namesrv}"), request::GET_ROUTEINFO_BY_TOPIC, &[("topic", "T")]).await;
        let route: TopicRouteData = fastjson::from_slice(&route.body).unwrap();
        assert_eq!(route.broker_datas[0].broker_addrs[&0], format!("{host}:{broker}"));
    }
    server.stop().await;
}

/// A container recipe starts both servers at once, changes the broker's address and permission, and then starts a client.
#[tokio::test]
async fn a_configuration_change_is_routed_before_its_response() {
    let dir = tempfile::tempdir().unwrap();
    let mut namesrv = name_server(dir.path(), "one", 0).await;
    let address = namesrv.namesrv().to_owned();
    let port = address.rsplit_once(':').unwrap().1.parse().unwrap();
    let broker = broker(dir.path(), "a", &address).await;
    let life = Lifecycle::new();
    let client =
        Client::connect(broker.endpoints().broker.as_ref().unwrap(), broker.clock(), &life).await.unwrap();
    let update = || {
        let keys = "listenPort=30000\nbrokerPermission=4\n";
        client.call(request(request::UPDATE_BROKER_CONFIG, &[]).with_body(keys), LIMIT)
    };
    for round in ["new values", "the same values"] {
        namesrv.stop().await;
        namesrv = name_server(dir.path(), "one", port).await;
        assert_eq!(update().await.unwrap().code, response::SUCCESS);
        let route = ask(&address, request::GET_ROUTEINFO_BY_TOPIC, &[("topic", "TBW102")]).await;
        assert_eq!(route.code, response::SUCCESS, "{round}");
        let route: TopicRouteData = fastjson::from_slice(&route.body).unwrap();
        assert_eq!(route.broker_datas[0].broker_addrs[&0], format!("{HOST}:30000"));
        assert_eq!(route.queue_datas[0].perm, 4);
    }
    namesrv.stop().await;
    assert_eq!(update().await.unwrap().code, response::SUCCESS, "without a NameServer");
    broker.stop().await;
}

#[tokio::test]
async fn unchanged_values_repair_the_routes() {
    let dir = tempfile::tempdir().unwrap();
    let namesrv = name_server(dir.path(), "one", 0).await;
    let address = namesrv.namesrv();
    let broker = broker(dir.path(), "a", address).await;
    let life = Lifecycle::new();
    let client =
        Client::connect(broker.endpoints().broker.as_ref().unwrap(), broker.clock(), &life).await.unwrap();
    let succeed =
        async |request| assert_eq!(client.call(request, LIMIT).await.unwrap().code, response::SUCCESS);
    let permission = async || {
        let route = ask(address, request::GET_ROUTEINFO_BY_TOPIC, &[("topic", "T")]).await;
        (route.code == response::SUCCESS)
            .then(|| fastjson::from_slice::<TopicRouteData>(&route.body).unwrap().queue_datas[0].perm)
    };
    let topic = [
        ("topic", "T"),
        ("defaultTopic", "TBW102"),
        ("readQueueNums", "4"),
        ("writeQueueNums", "4"),
        ("perm", "6"),
        ("topicFilterType", "SINGLE_TAG"),
        ("order", "false"),
    ];
    succeed(request(request::UPDATE_AND_CREATE_TOPIC, &topic)).await;
    ask(address, request::DELETE_TOPIC_IN_NAMESRV, &[("topic", "T")]).await;
    assert_eq!(permission().await, None);
    succeed(request(request::UPDATE_AND_CREATE_TOPIC, &topic)).await;
    assert_eq!(permission().await, Some(6));

    ask(address, request::WIPE_WRITE_PERM_OF_BROKER, &[("brokerName", "a")]).await;
    for (keys, wanted) in [("traceOn=false", 4), ("brokerPermission=6", 6)] {
        succeed(request(request::UPDATE_BROKER_CONFIG, &[]).with_body(keys)).await;
        assert_eq!(permission().await, Some(wanted), "{keys}");
    }
    broker.stop().await;
    namesrv.stop().await;
}

#[tokio::test]
async fn a_name_server_that_deletes_missing_topics_keeps_the_unchanged_ones() {
    let dir = tempfile::tempdir().unwrap();
    let namesrv =
        name_server_with(dir.path(), "one", 0, &[("deleteTopicWithBrokerRegistration", "true")]).await;
    let broker = broker(dir.path(), "a", namesrv.namesrv()).await;
    let life = Lifecycle::new();
    let client =
        Client::connect(broker.endpoints().broker.as_ref().unwrap(), broker.clock(), &life).await.unwrap();
    let update = request(request::UPDATE_BROKER_CONFIG, &[]).with_body("enableSingleTopicRegister=true");
    for request in [update, send_request("T", 0, "").with_body("m")] {
        assert_eq!(client.call(request, LIMIT).await.unwrap().code, response::SUCCESS);
    }
    until(namesrv.namesrv(), "T", true).await;
    let route = ask(namesrv.namesrv(), request::GET_ROUTEINFO_BY_TOPIC, &[("topic", "TBW102")]).await;
    assert_eq!(route.code, response::SUCCESS);
    broker.stop().await;
    namesrv.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn topic_is_listed_as_soon_as_a_send_has_created_it() {
    let rig = Rig::start().await;
    let lists = [request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER, request::GET_TOPICS_BY_CLUSTER];
    for (number, code) in lists.into_iter().cycle().take(200).enumerate() {
        let topic = format!("T{number}");
        assert_eq!(rig.send(&topic, 0, "m", "").await.code, response::SUCCESS);
        let list = rig.namesrv.call(request(code, &[("cluster", "DefaultCluster")]), LIMIT).await.unwrap();
        let list: TopicList = fastjson::from_slice(&list.body).unwrap();
        assert!(list.topic_list.contains(&topic), "{topic} is missing from the response to {code}");
    }
    rig.server.stop().await;
}
