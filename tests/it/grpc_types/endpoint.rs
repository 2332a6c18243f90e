//! The port itself: health, calls that outlive the master or expire during a pause, and the port in a route.

use std::io;

use axum::body::Body;
use futures_util::stream;
use prost::Message as _;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use super::{route, start};
use crate::grpc_limits::client::{Error, Grpc, Responses, framed, message, v2};
use crate::kit::LIMIT;

const SERVICE: &str = "apache.rocketmq.v2.MessagingService";

async fn ask_health(grpc: &Grpc, method: &str, service: &str) -> Result<Responses, Error> {
    let request = HealthCheckRequest { service: service.to_owned() }.encode_to_vec();
    grpc.open(&format!("/grpc.health.v1.Health/{method}"), framed(&request, false).into()).await
}

async fn next_status(responses: &mut Responses) -> ServingStatus {
    let bytes = tokio::time::timeout(LIMIT, responses.next()).await.unwrap().unwrap().unwrap();
    HealthCheckResponse::decode(bytes).unwrap().status()
}

#[tokio::test]
async fn health_knows_the_service_and_follows_the_master() {
    let dir = tempfile::tempdir().unwrap();
    let (server, grpc) = start(dir.path(), &[]).await;
    let first =
        async |method, service| next_status(&mut ask_health(&grpc, method, service).await.unwrap()).await;
    assert_eq!([first("Check", "").await, first("Check", SERVICE).await], [ServingStatus::Serving; 2]);
    assert!(matches!(
        ask_health(&grpc, "Check", "other").await.err(),
        Some(Error::Grpc(tonic::Code::NotFound, _))
    ));
    assert_eq!(first("Watch", "other").await, ServingStatus::ServiceUnknown);
    let mut watch = ask_health(&grpc, "Watch", SERVICE).await.unwrap();
    assert_eq!(next_status(&mut watch).await, ServingStatus::Serving);
    let stopped = crate::terminal::shell(&server, "rmq-lite replication stop master").await;
    assert!(stopped.status.success(), "{}", String::from_utf8_lossy(&stopped.stderr));
    assert_eq!(next_status(&mut watch).await, ServingStatus::NotServing);
    assert_eq!([first("Check", "").await, first("Check", SERVICE).await], [ServingStatus::NotServing; 2]);
    server.stop().await;
}

/// One call has only its headers, and a fault withholds the response of another.
#[tokio::test]
async fn waiting_calls_end_with_the_master_and_let_it_restart() {
    let dir = tempfile::tempdir().unwrap();
    let (server, grpc) = start(dir.path(), &[]).await;
    let web = server.endpoints().web.as_ref().unwrap().strip_prefix("http://").unwrap();
    let post = async |path, body| {
        let (status, response) = crate::figures::http(web, "POST", path, &body).await;
        assert!(status < 300, "{path}: {response:?}");
    };
    route(&grpc, "T", None).await;
    let at = json!({"request": "SEND_MESSAGE"});
    post("faults", json!({"name": "f", "at": at, "when": {"times": 1}, "then": {"no_answer": true}})).await;
    let (path, endless) = (format!("/{SERVICE}/SendMessage"), stream::pending::<io::Result<Vec<u8>>>());
    let stored =
        || (0..8).map(|queue_id| server.broker().unwrap().queue_bounds("T", queue_id).1).sum::<i64>();
    let restart = async {
        while stored() == 0 {
            tokio::task::yield_now().await;
        }
        post("replication", json!({"stop": "master"})).await;
        post("replication", json!({"start": "master"})).await;
    };
    let (unfinished, unanswered, ()) = tokio::join!(
        biased;
        grpc.open(&path, Body::from_stream(endless)),
        grpc.send(message("T", "first", "first")),
        restart
    );
    for error in [unfinished.err(), unanswered.err()] {
        assert!(matches!(error, Some(Error::Grpc(tonic::Code::Unavailable, _))), "{error:?}");
    }
    grpc.send(message("T", "second", "second")).await.unwrap();
    assert_eq!(stored(), 2);
    server.stop().await;
}

fn http2_frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// After a pause the server reads each call together with its cancellation.
#[tokio::test]
async fn calls_that_expired_during_a_pause_leave_the_connection_open() {
    const HEADERS: u8 = 1;
    const RST_STREAM: u8 = 3;
    const SETTINGS: u8 = 4;
    const GOAWAY: u8 = 7;
    const END_OF_HEADERS_AND_STREAM: u8 = 5;
    const CANCEL: [u8; 4] = [0, 0, 0, 8];
    // POST, http and / from the static table, and the authority `x`.
    const REQUEST: &[u8] = b"\x83\x86\x84\x01\x01x";
    let dir = tempfile::tempdir().unwrap();
    let (server, _) = start(dir.path(), &[]).await;
    let mut bytes = [&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &http2_frame(SETTINGS, 0, 0, &[])].concat();
    let last = 201;
    for stream in (1..last).step_by(2) {
        bytes.extend(http2_frame(HEADERS, END_OF_HEADERS_AND_STREAM, stream, REQUEST));
        bytes.extend(http2_frame(RST_STREAM, 0, stream, &CANCEL));
    }
    bytes.extend(http2_frame(HEADERS, END_OF_HEADERS_AND_STREAM, last, REQUEST));
    let mut socket = TcpStream::connect(server.endpoints().grpc.as_ref().unwrap()).await.unwrap();
    socket.write_all(&bytes).await.unwrap();
    let until_last_response = async {
        loop {
            let mut head = [0; 9];
            socket.read_exact(&mut head).await.unwrap();
            let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
            socket.read_exact(&mut payload).await.unwrap();
            assert_ne!(head[3], GOAWAY, "{}", payload.escape_ascii());
            if head[3] == HEADERS && head[5..] == last.to_be_bytes() {
                return;
            }
        }
    };
    tokio::time::timeout(LIMIT, until_last_response).await.unwrap();
    drop(socket);
    server.stop().await;
}

#[tokio::test]
async fn a_route_replaces_port_0_with_the_listening_port() {
    let dir = tempfile::tempdir().unwrap();
    let (server, grpc) = start(dir.path(), &[]).await;
    let addresses = vec![v2::Address { host: "127.0.0.1".to_owned(), port: 0 }];
    let queue =
        route(&grpc, "T", Some(v2::Endpoints { scheme: v2::AddressScheme::IPv4.into(), addresses })).await;
    let v2::Address { host, port } = queue.broker.unwrap().endpoints.unwrap().addresses.remove(0);
    assert_eq!(Some(format!("{host}:{port}")), server.endpoints().grpc);
    server.stop().await;
}
