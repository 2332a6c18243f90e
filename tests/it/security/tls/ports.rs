//! TLS on the ports of a running server, and on its own connections.

use bytes::BytesMut;
use rmq_lite::config::{Choices, Role};
use rmq_lite::remoting::tls::TLS_REQUIRED;
use rmq_lite::server::Server;
use rmq_lite::wire::code::{request, response};
use rmq_lite::wire::command::Request;
use rmq_lite_tls::authority::certificate_path;
use rmq_lite_tls::{ClientTls, Protocol};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio_rustls::rustls::{CipherSuite, version};

use super::kit::{
    CLIENT_CA, ENFORCING, MODE, Pki, SAN, assert_has, call, choices, client_tls, connect, encrypted,
    exchange, grpc_over, handshake, http, ports, served, standard_client, start, start_as, until,
};
use crate::grpc_limits::client::{self as grpc, message};
use crate::kit::{LIMIT, pull_request, request, send_request};

const PROXY_HEADER: &[u8] = b"PROXY TCP4 192.0.2.7 192.0.2.1 4660 10911\r\n";

fn send() -> Request {
    send_request("orders", 0, "").with_body("body")
}

fn route() -> Request {
    request(request::GET_ROUTEINFO_BY_TOPIC, &[("topic", "TBW102")])
}

fn own_ca(server: &Server) -> String {
    certificate_path(&server.endpoints().data_dir).display().to_string()
}

async fn plain(address: &str) -> TcpStream {
    TcpStream::connect(address).await.unwrap()
}

async fn https(address: &str, tls: &ClientTls, host: &str) -> String {
    exchange(encrypted(address, tls, Protocol::Http1).await, &http("GET /api/v1/topics", host, "")).await
}

#[tokio::test]
async fn the_ca_is_created_on_first_use_and_verifies_every_port_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let persistent =
        |pairs| Choices { ephemeral: false, data_dir: Some(directory.path().into()), ..choices(pairs) };
    let server = start_as(Role::Everything, persistent(&[])).await;
    assert!(!directory.path().join("tls").exists());
    call(server.namesrv(), Some(&client_tls(None, None)), route()).await.unwrap();
    let ca = directory.path().join("copy.pem").display().to_string();
    std::fs::copy(own_ca(&server), &ca).unwrap();
    server.stop().await;

    let advertise = Some("advertised.example".parse().unwrap());
    let server =
        start_as(Role::Everything, Choices { advertise, ..persistent(&[(SAN, "*.mq.test\n192.0.2.9")]) })
            .await;
    for address in ports(&server) {
        for host in ["localhost", "127.0.0.1", "::1", "advertised.example", "a.mq.test", "192.0.2.9"] {
            served(&address, &ca, host).await.unwrap_or_else(|cause| panic!("{address} as {host}: {cause}"));
        }
        assert!(served(&address, &ca, "other.example").await.is_err());
    }
    assert!(server.endpoints().web.as_ref().unwrap().starts_with("http://"));
    assert_eq!(call(server.namesrv(), None, route()).await.unwrap().code, response::SUCCESS);
    server.stop().await;
}

#[tokio::test]
async fn plaintext_is_never_executed_when_tls_is_enforced() {
    let server = start(&[ENFORCING]).await;
    let ([namesrv, broker, fast, endpoint, console], tls) =
        (ports(&server), client_tls(Some(&own_ca(&server)), None));
    let post = http("POST /api/v1/messages", "localhost", r#"{"topic": "orders", "body": "body"}"#);
    assert_eq!(call(&namesrv, Some(&tls), route()).await.unwrap().code, response::SUCCESS);
    for address in [&broker, &fast] {
        assert_eq!(call(address, Some(&tls), send()).await.unwrap().code, response::SUCCESS);
    }
    let client = grpc_over(encrypted(&endpoint, &tls, Protocol::Http2).await).await;
    client.send(message("orders", "1", "body")).await.unwrap();
    assert_has(&exchange(encrypted(&console, &tls, Protocol::Http1).await, &post).await, &["HTTP/1.1 20"]);
    let stored = async || {
        let runtime =
            call(&broker, Some(&tls), request(request::GET_BROKER_RUNTIME_INFO, &[])).await.unwrap();
        let runtime: serde_json::Value = serde_json::from_slice(&runtime.body).unwrap();
        runtime["table"]["commitLogMaxOffset"].as_str().unwrap().to_owned()
    };
    let before = stored().await;
    assert_ne!(before, "0");

    for address in [&namesrv, &broker, &fast] {
        let rejected = call(address, None, send()).await.unwrap();
        assert_eq!((rejected.code, rejected.remark.as_deref()), (response::SYSTEM_ERROR, Some(TLS_REQUIRED)));
    }
    for header in [&b""[..], PROXY_HEADER] {
        for (body_bytes, is_oneway) in [(4, false), (4, true), (100_000, false)] {
            let mut bytes = BytesMut::from(header);
            (0..3).for_each(|opaque| {
                send().with_body("x".repeat(body_bytes)).encode(opaque, is_oneway, &mut bytes);
            });
            exchange(plain(&broker).await, &bytes).await;
        }
        let mut stream = plain(&endpoint).await;
        stream.write_all(header).await.unwrap();
        let rejected = grpc_over(stream).await.send(message("orders", "2", "body")).await;
        assert!(matches!(rejected, Err(grpc::Error::Connection(_))), "{rejected:?}");
        exchange(plain(&console).await, &[header, &post].concat()).await;
    }
    assert_has(&exchange(plain(&endpoint).await, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await, &[TLS_REQUIRED]);
    for (path, status) in
        [("/healthz", 200), ("/readyz", 200), ("/metrics", 400), ("/", 400), ("/healthz/../", 400)]
    {
        let response = exchange(plain(&console).await, &http(&format!("GET {path}"), "localhost", "")).await;
        assert_has(
            &response,
            &[&format!("HTTP/1.1 {status}"), if status == 400 { "use https://" } else { "" }],
        );
    }
    assert_eq!(stored().await, before);

    let mut stream = plain(&endpoint).await;
    stream.write_all(PROXY_HEADER).await.unwrap();
    let client = grpc_over(tls.connect(&endpoint, stream, Protocol::Http2).await.unwrap()).await;
    client.send(message("orders", "3", "body")).await.unwrap();
    assert_eq!(server.endpoints().web, Some(format!("https://{console}")));
    assert_eq!(server.endpoints().env["RMQ_LITE_TLS_CA"], own_ca(&server));
    server.stop().await;
}

#[tokio::test]
async fn disabled_tls_is_rejected_on_every_port() {
    let server = start(&[(MODE, "disabled")]).await;
    for address in ports(&server) {
        let error = connect(&address, Some(&client_tls(None, None))).await.err().unwrap();
        assert_has(&error.to_string(), &["check that it has TLS"]);
    }
    assert!(!server.endpoints().data_dir.join("tls").exists());
    server.stop().await;
}

#[tokio::test]
async fn a_changed_pair_is_served_while_connections_stay_open() {
    let pki = Pki::new();
    let (pair, next) = (pki.server("served"), pki.server("next"));
    let (server, first, tls) = (start(&pair.flags()).await, pair.der(), client_tls(Some(&pki.ca), None));
    let addresses = ports(&server);
    let remoting = connect(&addresses[1], Some(&tls)).await.unwrap();
    let endpoint = grpc_over(encrypted(&addresses[3], &tls, Protocol::Http2).await).await;
    let console = encrypted(&addresses[4], &tls, Protocol::Http1).await;
    let certificate_of = async |address: &str| served(address, &pki.ca, "localhost").await.unwrap();
    for address in &addresses {
        assert_eq!(certificate_of(address).await, first);
    }
    std::fs::copy(&next.certificate, &pair.certificate).unwrap();
    std::fs::copy(&next.key, &pair.key).unwrap();
    let send_both = async || {
        assert_eq!(remoting.call(send(), LIMIT).await.unwrap().code, response::SUCCESS);
        endpoint.send(message("orders", "1", "body")).await.unwrap();
    };
    until("the new certificate", async || {
        send_both().await;
        certificate_of(&addresses[0]).await == next.der()
    })
    .await;
    for address in &addresses {
        assert_eq!(certificate_of(address).await, next.der());
    }
    send_both().await;
    assert_has(&exchange(console, &http("GET /api/v1/topics", "localhost", "")).await, &["orders"]);
    server.stop().await;
}

#[tokio::test]
async fn large_messages_pass_in_both_directions() {
    let server = start(&[ENFORCING]).await;
    let client = connect(&ports(&server)[1], Some(&client_tls(None, None))).await.unwrap();
    let body = "x".repeat(3 << 20);
    assert_eq!(client.call(send().with_body(body.clone()), LIMIT).await.unwrap().code, response::SUCCESS);
    assert!(
        client.call(pull_request("orders", 0, 0, "*", 10_000), LIMIT).await.unwrap().body.len() > body.len()
    );
    server.stop().await;
}

#[tokio::test]
async fn the_console_answers_under_the_names_of_its_certificate() {
    let pki = Pki::new();
    let server = start(&pki.server("server").flags()).await;
    let ([.., console], tls) = (ports(&server), client_tls(Some(&pki.ca), None));
    assert_has(&https(&console, &tls, "mq.example.com").await, &["HTTP/1.1 200"]);
    assert_has(&https(&console, &tls, "other.example.com").await, &["HTTP/1.1 421"]);
    let plaintext = exchange(plain(&console).await, &http("GET /api/v1/topics", "mq.example.com", "")).await;
    assert_has(&plaintext, &["HTTP/1.1 421"]);
    let wrong_host = tls.connect("other.example.com:1", plain(&console).await, Protocol::Http1).await;
    assert_has(&wrong_host.unwrap_err().to_string(), &["does not name this host"]);
    server.stop().await;
}

#[tokio::test]
async fn client_certificates_are_required_on_every_port() {
    let (pki, other) = (Pki::new(), Pki::new());
    let server =
        start(&[&pki.server("server").flags()[..], &[ENFORCING, (CLIENT_CA, &pki.ca)]].concat()).await;
    let [namesrv, broker, fast, endpoint, console] = ports(&server);
    for (tls, problem) in [
        (client_tls(Some(&pki.ca), Some(&pki.client("good"))), None),
        (ClientTls::local(&server.endpoints().data_dir).unwrap(), None),
        (client_tls(None, None), Some("the server requires a client certificate")),
        (
            client_tls(None, Some(&other.client("stranger"))),
            Some("the server rejected the client certificate"),
        ),
        (
            client_tls(None, Some(&pki.server("not-a-client"))),
            Some("the server rejected the client certificate"),
        ),
    ] {
        for (address, request) in [(&namesrv, route()), (&broker, send()), (&fast, send())] {
            match (call(address, Some(&tls), request).await, problem) {
                (Ok(response), None) => assert_eq!(response.code, response::SUCCESS),
                (Err(error), Some(problem)) => assert_has(&error, &[problem]),
                unexpected => panic!("{unexpected:?}"),
            }
        }
        let client = grpc_over(encrypted(&endpoint, &tls, Protocol::Http2).await).await;
        assert_eq!(client.send(message("orders", "1", "body")).await.is_ok(), problem.is_none());
        assert_eq!(https(&console, &tls, "localhost").await.contains("orders"), problem.is_none());
    }
    let distrustful = client_tls(Some(&other.ca), None);
    assert_has(
        &call(&namesrv, Some(&distrustful), route()).await.unwrap_err(),
        &["certificate is not trusted"],
    );
    server.stop().await;
}

#[tokio::test]
async fn apaches_keys_choose_protocols_ciphers_and_optional_client_certificates() {
    let (pki, other) = (Pki::new(), Pki::new());
    let pair = pki.server("server");
    let server = start(&[
        ("tls.test.mode.enable", "false"),
        ("tls.server.certPath", &pair.certificate),
        ("tls.server.keyPath", &pair.key),
        ("tls.server.need.client.auth", "optional"),
        ("tls.server.authClient", "true"),
        ("tls.server.trustCertPath", &pki.ca),
        ("tls.protocols", "TLSv1.2"),
        ("tls.ciphers", "TLS_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256"),
    ])
    .await;
    let with = |version| handshake(server.namesrv(), "localhost", standard_client(&pki.ca, version));
    assert!(with(&version::TLS13).await.is_err());
    let suite = with(&version::TLS12).await.unwrap().get_ref().1.negotiated_cipher_suite().unwrap().suite();
    assert_eq!(suite, CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256);
    for (pair, is_served) in
        [(None, true), (Some(pki.client("good")), true), (Some(other.client("bad")), false)]
    {
        assert_eq!(
            call(server.namesrv(), Some(&client_tls(None, pair.as_ref())), route()).await.is_ok(),
            is_served
        );
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slaves_and_raft_members_work_with_required_client_certificates() {
    let pki = Pki::new();
    let (pair, tls) = (pki.server("server"), client_tls(None, Some(&pki.client("client"))));
    let generated = choices(&[ENFORCING, (CLIENT_CA, &pki.ca)]);
    let given = choices(&[&pair.flags()[..], &[ENFORCING, (CLIENT_CA, &pki.ca)]].concat());
    for choices in [Choices { slave: true, ..given }, Choices { raft: Some(3), ..generated }] {
        let server = start_as(Role::Everything, choices).await;
        let endpoints = server.endpoints();
        let brokers: Vec<_> =
            [&endpoints.broker, &endpoints.slave].into_iter().flatten().chain(&endpoints.members).collect();
        for broker in &brokers {
            assert_eq!(call(broker, None, send()).await.unwrap().remark.as_deref(), Some(TLS_REQUIRED));
        }
        let namesrv = connect(server.namesrv(), Some(&tls)).await.unwrap();
        until("all brokers in the route", async || {
            let route = namesrv.call(route(), LIMIT).await.unwrap();
            brokers.iter().all(|broker| String::from_utf8_lossy(&route.body).contains(*broker))
        })
        .await;
        until("a stored message", async || {
            let mut codes = Vec::new();
            for broker in &brokers {
                codes.push(call(broker, Some(&tls), send()).await.unwrap().code);
            }
            codes.contains(&response::SUCCESS)
        })
        .await;
        // A slave learns of the topic only through its own requests to the master.
        for broker in &brokers {
            let client = connect(broker, Some(&tls)).await.unwrap();
            until("the topic on every broker", async || {
                let topics = client.call(request(request::GET_ALL_TOPIC_CONFIG, &[]), LIMIT).await.unwrap();
                String::from_utf8_lossy(&topics.body).contains("orders")
            })
            .await;
        }
        server.stop().await;
    }
}

#[tokio::test]
async fn a_separate_broker_registers_with_its_client_certificate() {
    let (pki, other) = (Pki::new(), Pki::new());
    let (pair, client) = (pki.server("server"), pki.client("broker"));
    let (kv, local) = (pki.path("namesrv/kv.json"), ("bindAddress", "127.0.0.1"));
    let pairs =
        [&pair.flags()[..], &[ENFORCING, (CLIENT_CA, &pki.ca), local, ("kvConfigPath", &kv)]].concat();
    let namesrv = start_as(Role::NameServer, choices(&pairs)).await;
    let by_keys = [
        ("tls.enable", "true"),
        ("tls.test.mode.enable", "false"),
        ("tls.client.certPath", &client.certificate),
        ("tls.client.keyPath", &client.key),
        ("tls.client.authServer", "true"),
        ("tls.client.trustCertPath", &pki.ca),
    ];
    for (name, pairs) in
        [("by-keys", by_keys.to_vec()), ("same-pair", [&pair.flags()[..], &[ENFORCING]].concat())]
    {
        let store = pki.path(name);
        let own =
            [local, ("storePathRootDir", &store), ("brokerName", name), ("namesrvAddr", namesrv.namesrv())];
        let broker = start_as(Role::Broker, choices(&[&pairs[..], &own].concat())).await;
        let route = call(namesrv.namesrv(), Some(&client_tls(None, Some(&client))), route()).await.unwrap();
        assert_has(&String::from_utf8_lossy(&route.body), &[name]);
        broker.stop().await;
    }
    let distrustful =
        super::kit::load(pki.directory(), &[&by_keys[..], &[(by_keys[5].0, &other.ca)]].concat());
    let rejected = call(namesrv.namesrv(), distrustful.unwrap().client().as_ref(), route()).await;
    assert_has(&rejected.unwrap_err(), &["certificate is not trusted"]);
    namesrv.stop().await;
}

/// A load balancer passes the client's bytes on, which may begin with a header of their own.
#[tokio::test]
async fn a_client_cannot_replace_the_address_in_a_trusted_proxys_header() {
    let pki = Pki::new();
    let policy = "{resource: 'Topic:*', actions: Pub, sourceIps: [192.0.2.8]}";
    let acl =
        pki.write("acl.yml", &format!("users: [{{name: app, password: secret, policies: [{policy}]}}]"));
    let server = start(&[("RMQ_LITE_ACL", &acl), ("RMQ_LITE_TRUSTED_PROXIES", "127.0.0.1")]).await;
    let (credentials, date) = (rmq_lite_acl::Credentials::new("app", "secret"), "20260101T000000Z");
    let allowed = b"PROXY TCP4 192.0.2.8 192.0.2.1 4660 8081\r\n";
    let from_proxy = b"PROXY TCP4 127.0.0.1 127.0.0.1 4660 8081\r\n";
    for (first, is_allowed) in [(&from_proxy[..], true), (PROXY_HEADER, false)] {
        let mut stream = plain(&ports(&server)[3]).await;
        stream.write_all(&[first, allowed].concat()).await.unwrap();
        let mut client = grpc_over(stream).await;
        client.headers = vec![
            ("x-mq-date-time", date.to_owned()),
            ("authorization", credentials.grpc_authorization(date)),
        ];
        let sent = client.send(message("orders", "1", "body")).await;
        assert_eq!(
            !matches!(sent, Err(grpc::Error::Status(grpc::Code::Unauthorized, _))),
            is_allowed,
            "{sent:?}"
        );
    }
    let mut stream = plain(&ports(&server)[1]).await;
    stream.write_all(PROXY_HEADER).await.unwrap();
    // The round trip lets the server read the first header alone.
    call(server.namesrv(), None, route()).await.unwrap();
    let mut bytes = BytesMut::from(&allowed[..]);
    credentials.sign(send()).encode(1, false, &mut bytes);
    assert_eq!(exchange(stream, &bytes).await, "");
    server.stop().await;
}
