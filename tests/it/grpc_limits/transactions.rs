//! A producer and its transaction checker may both report a decision.

use std::collections::BTreeSet;
use std::time::Duration;

use prost::Message as _;
use rmq_lite::server::Server;

use super::client::v2::TransactionSource::{SourceClient, SourceServerCheck};
use super::client::v2::telemetry_command::Command;
use super::client::{Code, Error, Grpc, MessageExt as _, Responses, framed, message, producer_settings, v2};
use super::start;
use crate::kit::LIMIT;

fn rejected(text: &str) -> Result<(), Error> {
    Err(Error::Status(Code::InvalidTransactionId, text.to_owned()))
}

/// Repeats and contradicts the decisions about the transactions `yes` and `no`.
async fn assert_decided(grpc: &Grpc, topic: &str) {
    for source in [SourceClient, SourceServerCheck] {
        let end = async |id, commit| grpc.end_transaction_as(source, topic, id, commit).await;
        assert_eq!((end("yes", true).await, end("no", false).await), (Ok(()), Ok(())));
        let text = format!(
            "transaction \"yes\" of topic \"{topic}\" was already committed and cannot be rolled back"
        );
        assert_eq!(end("yes", false).await, rejected(&text));
        let text = format!(
            "transaction \"no\" of topic \"{topic}\" was already rolled back and cannot be committed"
        );
        assert_eq!(end("no", true).await, rejected(&text));
        let text =
            format!("cannot found transaction data: topic \"{topic}\" has no pending transaction \"other\"");
        assert_eq!(end("other", false).await, rejected(&text));
    }
}

#[tokio::test]
async fn a_second_decision_succeeds_if_it_agrees() {
    for keys in [&[][..], &[("flushDiskType", "SYNC_FLUSH")], &[("messageIndexEnable", "false")]] {
        let dir = tempfile::tempdir().unwrap();
        let (server, grpc) = start(dir.path(), keys).await;
        let cases = [("ByProducer", SourceClient), ("ByChecker", SourceServerCheck)];
        for (topic, first) in cases {
            for (id, commit) in [("yes", true), ("no", false)] {
                grpc.send(message(topic, id, id).transactional()).await.unwrap();
                grpc.end_transaction_as(first, topic, id, commit).await.unwrap();
            }
            assert_decided(&grpc, topic).await;
        }
        server.stop().await;
        let (server, grpc) = start(dir.path(), keys).await;
        for (topic, _) in cases {
            if keys.iter().all(|(key, _)| *key != "messageIndexEnable") {
                assert_decided(&grpc, topic).await;
            }
            let delivered = grpc.receive(topic, "g").await.unwrap();
            assert_eq!(delivered.iter().map(|one| &*one.body).collect::<Vec<_>>(), ["yes"], "{keys:?}");
        }
        server.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn simultaneous_commits_both_succeed_and_deliver_once() {
    let dir = tempfile::tempdir().unwrap();
    let (server, producer) = start(dir.path(), &[]).await;
    let checker = super::connect(&server).await;
    for id in (0..30).map(|id| id.to_string()) {
        producer.send(message("T", &id, "x").transactional()).await.unwrap();
        let by_checker = checker.end_transaction_as(SourceServerCheck, "T", &id, true);
        assert_eq!(tokio::join!(producer.end_transaction("T", &id, true), by_checker), (Ok(()), Ok(())));
    }
    assert_eq!(producer.receive("T", "g").await.unwrap().len(), 30);
    server.stop().await;
}

/// Registers a producer of topic `T`, and returns its telemetry stream.
async fn producer(grpc: &Grpc) -> Responses {
    let mut stream = grpc.telemetry(framed(&producer_settings(&["T"]).encode_to_vec(), false)).await.unwrap();
    stream.next().await.unwrap().expect("the server's settings");
    stream
}

async fn advance(server: &Server, seconds: u64) {
    server.clock().travel_in_order(Duration::from_secs(seconds)).await;
}

#[tokio::test]
async fn a_discarded_transaction_cannot_be_committed() {
    let dir = tempfile::tempdir().unwrap();
    let (server, grpc) = start(dir.path(), &[("transactionCheckMax", "1")]).await;
    let stream = producer(&grpc).await;
    grpc.send(message("T", "id", "x").transactional()).await.unwrap();
    advance(&server, 600).await;
    let check = async |grpc: &Grpc| {
        let text = "transaction \"id\" of topic \"T\" was discarded after its last transaction check and cannot be committed";
        assert_eq!(grpc.end_transaction("T", "id", true).await, rejected(text));
        assert_eq!(grpc.end_transaction("T", "id", false).await, Ok(()));
    };
    check(&grpc).await;
    drop(stream);
    server.stop().await;
    let (server, grpc) = start(dir.path(), &[]).await;
    check(&grpc).await;
    server.stop().await;
}

/// More checks are due at once than a telemetry stream queues, and none is counted without reaching the producer.
#[tokio::test]
async fn every_counted_check_reaches_the_producer() {
    const HALVES: usize = 500;
    let dir = tempfile::tempdir().unwrap();
    let keys = [("transactionTimeOut", "3600000"), ("transactionCheckInterval", "3600000")];
    let (server, grpc) = start(dir.path(), &keys).await;
    let mut stream = producer(&grpc).await;
    // Together the checks are larger than the connection's window.
    let body = "x".repeat(10_000);
    let halves = (0..HALVES).map(|id| message("T", &id.to_string(), &body).transactional());
    grpc.send_all(halves.collect()).await.unwrap();
    advance(&server, 7_300).await;
    let mut checked = BTreeSet::new();
    while checked.len() < HALVES {
        let next = tokio::time::timeout(LIMIT, stream.next()).await;
        let next = next.unwrap_or_else(|_| panic!("only {} checks arrived", checked.len())).unwrap().unwrap();
        if let Some(Command::RecoverOrphanedTransactionCommand(check)) =
            v2::TelemetryCommand::decode(next).unwrap().command
        {
            checked.insert(check.transaction_id);
        }
    }
    drop(stream);
    server.stop().await;
}
