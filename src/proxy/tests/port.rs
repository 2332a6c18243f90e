//! Peers of the port that mean harm, and harm that is ordered, with a raw HTTP/2 client.

use std::net::SocketAddr;

use axum::body::{Body, to_bytes};
use futures_util::FutureExt as _;
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::faults::{Fault, FaultPoint, Mishap, Scope};
use crate::wire::code::response;

/// A message without fields.
const EMPTY: &str = "\0\0\0\0\0";
/// Calls that are begun and given up at once.
const CANCELLED: usize = 2_000;

async fn serve(endpoint: &Endpoint) -> SocketAddr {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    crate::proxy::serve(socket, endpoint.proxy.clone());
    address
}

async fn connect(address: SocketAddr) -> SendRequest<Body> {
    let stream = TokioIo::new(TcpStream::connect(address).await.unwrap());
    let (sender, connection) = http2::handshake(TokioExecutor::new(), stream).await.unwrap();
    tokio::spawn(connection);
    sender
}

fn check(address: SocketAddr, metadata: usize) -> http::Request<Body> {
    http::Request::post(format!("http://{address}/grpc.health.v1.Health/Check"))
        .header("content-type", "application/grpc")
        .header("x-mq-client-id", "c".repeat(metadata))
        .body(EMPTY.into())
        .unwrap()
}

async fn is_served(client: &mut SendRequest<Body>, address: SocketAddr) -> bool {
    client.send_request(check(address, 1)).await.is_ok_and(|answer| answer.status() == http::StatusCode::OK)
}

/// Who begins calls only to give them up (CVE-2023-44487), or sends endless metadata, is refused or sent away, and others are
/// served all the while.
#[tokio::test]
async fn floods() {
    let endpoint = Endpoint::start(&[]).await;
    let address = serve(&endpoint).await;
    let (mut good, mut hostile) = (connect(address).await, connect(address).await);
    assert!(is_served(&mut good, address).await);
    for number in 0..CANCELLED {
        let mut begun = Box::pin(hostile.send_request(check(address, 1)));
        if (&mut begun).now_or_never().is_some_and(|answer| answer.is_err()) {
            // It was sent away.
            break;
        }
        // Lets the call go out before it is given up.
        tokio::task::yield_now().await;
        drop(begun);
        if number % 100 == 0 {
            assert!(is_served(&mut good, address).await);
        }
    }
    let mut hostile = connect(address).await;
    let refused = hostile.send_request(check(address, 1 << 20)).await;
    assert!(refused.is_err() || refused.is_ok_and(|answer| answer.status().is_client_error()));
    assert!(is_served(&mut good, address).await);
}

/// A TLS handshake that does not go on is ended, and so is a connection that says nothing.
#[tokio::test(start_paused = true)]
async fn half_open() {
    let endpoint = Endpoint::start(&[]).await;
    let address = serve(&endpoint).await;
    for begun in [&b""[..], &b"PR"[..], &[crate::remoting::tls::HANDSHAKE, 3, 1], b"PROXY TCP4 "] {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(begun).await.unwrap();
        let mut rest = Vec::new();
        let _ = stream.read_to_end(&mut rest).await;
    }
    assert!(is_served(&mut connect(address).await, address).await);
}

/// A client is served also when its first bytes come together with the header of whoever passes the connection on.
#[tokio::test]
async fn passed_on() {
    let endpoint = Endpoint::start(&[]).await;
    let mut stream = TcpStream::connect(serve(&endpoint).await).await.unwrap();
    let settings = b"\0\0\0\x04\0\0\0\0\0";
    let header = b"PROXY TCP4 192.168.0.7 10.0.0.1 4660 8081\r\n";
    stream.write_all(&[&header[..], b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", settings].concat()).await.unwrap();
    let mut answer = [0; 4];
    stream.read_exact(&mut answer).await.unwrap();
    assert_eq!(answer[3], settings[3], "the server's settings come first");
}

/// Calls a method; `None` when the connection ends instead of an answer, and when there is no message in it.
async fn ask<A: prost::Message + Default>(
    client: &mut SendRequest<Body>,
    address: SocketAddr,
    message: &impl prost::Message,
    method: &str,
) -> Option<A> {
    let message = message.encode_to_vec();
    let body = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat();
    let request =
        http::Request::post(format!("http://{address}/apache.rocketmq.v2.MessagingService/{method}"))
            .header("content-type", "application/grpc")
            .header("x-mq-client-id", "p")
            .body(body.into())
            .unwrap();
    let answer = client.send_request(request).await.ok()?;
    let body = to_bytes(Body::new(answer.into_body()), 1 << 20).await.ok()?;
    Some(A::decode(body.get(5..)?).unwrap())
}

/// Ordered faults strike calls by gRPC as they strike requests of the remoting protocol.
#[tokio::test]
async fn ordered_faults() {
    let endpoint = Endpoint::start(&[]).await;
    let address = serve(&endpoint).await;
    let faults = &endpoint.kit.broker.faults();
    let order = |request: &str, mishap| {
        let only = Scope {
            request: Some(request.to_owned()),
            topic: Some("T".to_owned()),
            client_id: Some("p".to_owned()),
            ..Scope::default()
        };
        faults.order(Fault { name: "f".to_owned(), only, ..Fault::at(FaultPoint::Request(mishap)) }.times(1));
    };
    let mut client = connect(address).await;
    let send = async |client: &mut SendRequest<Body>, id: &str| {
        let request = v2::SendMessageRequest { messages: vec![message("T", id, id)] };
        ask::<v2::SendMessageResponse>(client, address, &request, "SendMessage").await
    };
    let sent = |response: Option<v2::SendMessageResponse>| said(response.unwrap().status);

    let refuse = || Mishap::Refuse { code: response::SYSTEM_BUSY, remark: "for a test".to_owned() };
    order("SEND_MESSAGE", refuse());
    assert_eq!(sent(send(&mut client, "refused").await), (Code::TooManyRequests, "for a test".to_owned()));
    order("SEND_MESSAGE", Mishap::Delay(Duration::from_millis(1)));
    assert_eq!(sent(send(&mut client, "late").await).0, Code::Ok);
    order("SEND_MESSAGE", Mishap::Repeat(1));
    assert_eq!(sent(send(&mut client, "twice").await).0, Code::Ok);
    order("SEND_MESSAGE", Mishap::Lose);
    let lost = send(&mut client, "lost").await.unwrap();
    assert_eq!((lost.entries[0].message_id.as_str(), said(lost.status).0), ("lost", Code::Ok));
    for (mishap, id) in [(Mishap::CloseBefore, "before"), (Mishap::CloseAfter, "after")] {
        order("SEND_MESSAGE", mishap);
        assert!(send(&mut client, id).await.is_none(), "the connection is closed");
        client = connect(address).await;
    }
    let mut bodies = endpoint.bodies("T").await;
    bodies.sort();
    assert_eq!(bodies, ["after", "late", "twice", "twice"]);

    // It takes effect, and whoever sent it waits.
    order("SEND_MESSAGE", Mishap::NoAnswer);
    let (_, received) = tokio::select! {
        answer = send(&mut client, "unanswered") => panic!("{answer:?}"),
        received = endpoint.receive("c", "T", waiting) => received,
    };
    assert_eq!(texts(&received), ["unanswered"]);

    // Clients keep the handle of this answer, whatever its status says.
    order("CHANGE_MESSAGE_INVISIBLETIME", refuse());
    let request = v2::ChangeInvisibleDurationRequest {
        topic: resource("T"),
        group: resource("g"),
        receipt_handle: handle(&received[0]),
        ..v2::ChangeInvisibleDurationRequest::default()
    };
    let changed: v2::ChangeInvisibleDurationResponse =
        ask(&mut client, address, &request, "ChangeInvisibleDuration").await.unwrap();
    assert_eq!(said(changed.status).0, Code::TooManyRequests);
    assert_eq!(changed.receipt_handle, request.receipt_handle);
    assert_eq!(faults.all()[0].hits, 1);
    // What is no message is refused as ever.
    let broken = v2::HeartbeatRequest { group: resource("\u{1}"), ..v2::HeartbeatRequest::default() };
    assert!(ask::<v2::SendMessageResponse>(&mut client, address, &broken, "SendMessage").await.is_none());
    assert_eq!(sent(send(&mut client, "last").await).0, Code::Ok);
}

/// An injected fault of another topic sends calls through tonic's service, which must respond as the direct path does.
#[tokio::test]
async fn direct_calls_respond_as_the_service_does() {
    use prost::Message as _;

    let send =
        |topic| v2::SendMessageRequest { messages: vec![message(topic, "id", "body")] }.encode_to_vec();
    let entries = vec![v2::AckMessageEntry { receipt_handle: "bad".to_owned(), ..Default::default() }];
    let ack = v2::AckMessageRequest { group: resource("g"), topic: resource("T"), entries }.encode_to_vec();
    // The name of a group that is not UTF-8.
    let malformed = vec![0x0a, 3, 0x12, 1, 0xff];
    let calls = [
        ("SendMessage", send("T"), "c", "identity"),
        ("SendMessage", send("T"), "c", "gzip"),
        ("SendMessage", send("T"), "c", "snappy"),
        ("SendMessage", send("T"), "", "identity"),
        ("SendMessage", send("bad name"), "c", "identity"),
        ("AckMessage", ack, "c", "identity"),
        ("AckMessage", malformed, "c", "identity"),
    ];
    let mut responses = [Vec::new(), Vec::new()];
    for (has_fault, responses) in [false, true].into_iter().zip(&mut responses) {
        let endpoint = Endpoint::start(&[]).await;
        if has_fault {
            let only = Scope { topic: Some("other".to_owned()), ..Scope::default() };
            endpoint.kit.faults.order(Fault { only, ..Fault::at(FaultPoint::Request(Mishap::Lose)) });
        }
        let address = serve(&endpoint).await;
        let mut client = connect(address).await;
        for (method, message, client_id, encoding) in &calls {
            let request =
                http::Request::post(format!("http://{address}/apache.rocketmq.v2.MessagingService/{method}"))
                    .header("content-type", "application/grpc")
                    .header("grpc-encoding", *encoding)
                    .header("x-mq-client-id", *client_id)
                    .body([&[0][..], &(message.len() as u32).to_be_bytes(), message].concat().into());
            let (head, mut body) = client.send_request(request.unwrap()).await.unwrap().into_parts();
            let (mut data, mut trailers) = (Vec::new(), None);
            while let Some(frame) = std::future::poll_fn(|context| {
                hyper::body::Body::poll_frame(std::pin::Pin::new(&mut body), context)
            })
            .await
            {
                match frame.unwrap().into_data() {
                    Ok(bytes) => data.extend(bytes),
                    Err(frame) => trailers = frame.into_trailers().ok(),
                }
            }
            responses.push((head.status, head.headers, data, trailers));
        }
    }
    assert_eq!(responses[0], responses[1]);
    assert_eq!(responses[0][0].3.as_ref().unwrap()["grpc-status"], "0");
    assert_eq!(responses[0][6].1["grpc-status"], "13");
}
