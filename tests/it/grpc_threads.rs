//! The executable serves gRPC on threads of its own, which work together with those of the broker.

use std::fs;
use std::path::Path;
use std::time::Duration;

use rmq_lite::clock::Clock;
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::remoting::client::Client;

use crate::cli::{Home, Started};
use crate::grpc_limits::client::{Grpc, duration, message, receive_request, v2};
use crate::kit::send_request;

const LIMIT: Duration = Duration::from_secs(60);
/// With these flags gRPC shares the server's threads.
const SHARED: [&[&str]; 3] = [&["--set", "flushDiskType=SYNC_FLUSH"], &["--slave"], &["--raft=3"]];

/// Starts a server as on a machine with this many cores.
fn start(home: &Home, cores: usize, flags: &[&str]) -> Started {
    let words = [&["start", "--json", "--free-ports", "--data-dir", "data"], flags].concat();
    let mut command = home.called(Path::new(env!("CARGO_BIN_EXE_rmq-lite")), &words);
    command.env("TOKIO_WORKER_THREADS", cores.to_string());
    Started::of(command)
}

/// Returns how often each gRPC thread has given up or lost its core.
fn context_switches(server: &Started) -> Vec<u64> {
    let threads = fs::read_dir(format!("/proc/{}/task", server.child.id())).unwrap();
    let statuses = threads.filter_map(|thread| fs::read_to_string(thread.ok()?.path().join("status")).ok());
    let switches = |status: String| {
        let counts = status.lines().filter_map(|line| line.split_once("voluntary_ctxt_switches:"));
        counts.map(|(_, count)| count.trim().parse::<u64>().unwrap()).sum()
    };
    statuses.filter(|status| status.starts_with("Name:\tgrpc\n")).map(switches).collect()
}

#[tokio::test]
async fn calls_run_on_one_thread_for_every_two_cores() {
    let alone = [(1, &[][..], 0), (2, &[], 1), (5, &[], 3)];
    for (cores, flags, expected) in alone.into_iter().chain(SHARED.map(|flags| (2, flags, 0))) {
        let home = Home::new();
        let server = start(&home, cores, flags);
        let grpc = Grpc::connect(server.text("grpc")).await;
        for sent in 0.. {
            grpc.send(message("orders", &format!("id{sent}"), "body")).await.unwrap();
            let switches = context_switches(&server);
            if switches.len() == expected && switches.iter().sum::<u64>() >= 20 * expected as u64 {
                break;
            }
            assert!(sent < 2_000, "with {cores} cores and {flags:?} the threads switched {switches:?} times");
        }
    }
}

#[tokio::test]
async fn a_receive_gets_the_sends_of_both_protocols() {
    for flags in [&[][..]].into_iter().chain(SHARED) {
        let home = Home::new();
        let server = start(&home, 2, flags);
        let producer = Grpc::connect(server.text("grpc")).await;
        let consumer = Grpc::connect(server.text("grpc")).await.named("consumer");
        let life = Lifecycle::new();
        let remoting = Client::connect(server.text("broker"), &Clock::new(), &life).await.unwrap();
        let request = v2::ReceiveMessageRequest {
            long_polling_timeout: duration(LIMIT),
            ..receive_request("orders", "billing")
        };
        let receive = async || -> Vec<String> {
            consumer.receive_with(&request).await.unwrap().into_iter().map(|it| it.body).collect()
        };
        producer.send(message("orders", "first", "first")).await.unwrap();
        assert_eq!(receive().await, ["first"], "{flags:?}");
        // A connection starts its calls in order, so the receive is waiting when this call has ended.
        let until_waiting = async || drop(consumer.send(message("other", "id", "body")).await.unwrap());
        for round in 0..10 {
            let body = format!("gRPC {round}");
            let send = async {
                until_waiting().await;
                producer.send(message("orders", &format!("id{round}"), &body)).await.unwrap();
            };
            assert_eq!(tokio::join!(receive(), send).0, [body], "{flags:?}");

            let body = format!("remoting {round}");
            let send = async {
                until_waiting().await;
                remoting
                    .call(send_request("orders", 0, "").with_body(body.clone()), LIMIT)
                    .await
                    .unwrap()
                    .code
            };
            assert_eq!(tokio::join!(receive(), send), (vec![body], 0), "{flags:?}");
        }
        // The clients must go on answering while the server closes their connections.
        let (code, _, log) = tokio::task::spawn_blocking(|| server.terminate()).await.unwrap();
        assert_eq!(code, Some(0), "{flags:?}: {log}");
    }
}
