//! An acknowledged message can be read at once, while other clients send too.

use bytes::BytesMut;
use futures_util::future::join_all;
use rmq_lite::remoting::client::Client;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::ha::{self, Group, bodies};
use crate::kit::{next_frame, pull_request, send_request};

/// Sends to a queue that nobody else uses, and pulls each message without waiting.
async fn send_and_pull(client: Client, topic: String) {
    for offset in 0..100 {
        let body = offset.to_string();
        assert_eq!(ha::call(&client, send_request(&topic, 0, "").with_body(body.clone())).await.code, 0);
        assert_eq!(bodies(&ha::call(&client, pull_request(&topic, 0, offset, "*", 0)).await), [body]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 8)]
async fn a_pull_finds_the_message_that_was_just_acknowledged() {
    for flush in ["ASYNC_FLUSH", "SYNC_FLUSH"] {
        let group = Group::start().await;
        let master =
            group.broker("master", 0, &[("flushDiskType", flush), ("syncFlushTimeout", "600000")]).await;
        let mut clients = Vec::new();
        for number in 0..16 {
            clients.push(send_and_pull(group.client(&master).await, format!("T{number}")));
        }
        join_all(clients).await;
        master.stop().await;
    }
}

/// Sends that arrive in one read are dispatched together, whatever follows them.
#[tokio::test(flavor = "multi_thread")]
async fn a_pull_finds_a_burst_of_sends() {
    const BODIES: [&str; 3] = ["a", "b", "c"];
    let group = Group::start().await;
    let master = group.broker("master", 0, &[]).await;
    let reader = group.client(&master).await;
    for ending in ["nothing", "pull", "partial", "malformed"] {
        assert_eq!(ha::call(&reader, send_request(ending, 0, "").with_body("creates")).await.code, 0);
        let (pull, mut frames) = (pull_request(ending, 0, 1, "*", 0), BytesMut::new());
        for (opaque, body) in (0..).zip(BODIES) {
            send_request(ending, 0, "").with_body(body).encode(opaque, false, &mut frames);
        }
        match ending {
            "pull" => pull.encode(3, false, &mut frames),
            "partial" => frames.extend_from_slice(&[0, 0, 1, 0, 0]),
            "malformed" => frames.extend_from_slice(b"GET / HTTP/1.1\r\n\r\n"),
            _ => {}
        }
        let mut stream = TcpStream::connect(master.endpoints().broker.clone().unwrap()).await.unwrap();
        stream.write_all(&frames).await.unwrap();
        for _ in BODIES {
            assert_eq!(next_frame(&mut stream).await.code, 0, "{ending}");
        }
        let found =
            if ending == "pull" { next_frame(&mut stream).await } else { ha::call(&reader, pull).await };
        assert_eq!(bodies(&found), BODIES, "{ending}");
    }
    master.stop().await;
}
