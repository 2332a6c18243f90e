//! `run --chaos`: each kind of event on a server in this process, and the reports of the command.
//!
//! `tests/clients/go/chaos_test.go` has the proof with an unmodified client.

use std::sync::Arc;
use std::time::Duration;

use rmq_lite::config::{Choices, Role, Settings};
use rmq_lite::remoting::client::Client;
use rmq_lite::remoting::routes::Lane;
use rmq_lite::remoting::{Answer, Call, Peer, Routes, Service};
use rmq_lite::server::Server;
use rmq_lite::wire::code::{request, response};
use rmq_lite::wire::command::{Command, Reply, Request};
use rmq_lite::wire::fields::NoHeader;
use rmq_lite::wire::message::MessageRecord;
use rmq_lite_system::chaos::{Chaos, Kind};
use tokio::sync::mpsc;

use crate::cli::Home;
use crate::dledger;
use crate::grpc_limits::client::{self as grpc, Grpc, MessageExt as _, Received};
use crate::kit::{LIMIT, Rig, pull_request, request, send_request};

/// Returns the first seed with which each of these kinds picks this ordinal.
fn seed_with(picks: &[(Kind, u64)]) -> u64 {
    let fits = |chaos: Chaos| picks.iter().all(|(kind, ordinal)| chaos.picks(*kind, *ordinal));
    (0..100_000).find(|seed| fits(Chaos::new(*seed))).unwrap()
}

async fn start() -> Rig {
    Rig::with(Settings { grpc_port: Some(0), ..Settings::for_test() }).await
}

/// Stores one message for each of these queues, with its ordinal as the body, and then turns on chaos.
async fn prepare(rig: &Rig, queues: &[i32], properties: &str, picks: &[(Kind, u64)]) {
    for (ordinal, queue_id) in queues.iter().enumerate() {
        assert_eq!(rig.send("orders", *queue_id, &ordinal.to_string(), properties).await.code, 0);
    }
    rig.server.faults().start_chaos(Chaos::new(seed_with(picks)));
}

/// Counts the events of one kind since the last reset.
fn injected(rig: &Rig, kind: &str) -> usize {
    let events = rig.server.faults().chaos().unwrap().since_reset().latest;
    events.iter().filter(|event| event.starts_with(kind)).count()
}

/// Sets how long messages are held back and an extra member stays.
fn hold(rig: &Rig, hours: u64) {
    rig.server.faults().chaos().unwrap().set_hold(Duration::from_hours(hours));
}

async fn until(condition: impl Fn() -> bool) {
    let polls = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(LIMIT, polls).await.unwrap();
}

async fn join(client: &Client, id: &str, model: &str) {
    let heartbeat = format!(
        r#"{{"clientID":"{id}","consumerDataSet":[{{"groupName":"pullers","consumeType":"CONSUME_PASSIVELY",
        "messageModel":"{model}","subscriptionDataSet":[{{"topic":"orders","subString":"*"}}]}}]}}"#
    );
    let joined = client.call(request(request::HEART_BEAT, &[]).with_body(heartbeat), LIMIT).await;
    assert_eq!(joined.unwrap().code, 0);
}

fn bodies(response: &Command) -> String {
    let records = MessageRecord::decode_all(&response.body);
    records.map(|record| String::from_utf8_lossy(record.unwrap().body).into_owned()).collect()
}

/// Pulls a queue to its end as a client does, and returns the bodies.
async fn pull_all(client: &Client, queue_id: i32, mut offset: i64) -> String {
    let mut all = String::new();
    for _ in 0..20 {
        let response = client.call(pull_request("orders", queue_id, offset, "*", 0), LIMIT).await.unwrap();
        if response.code != response::SUCCESS {
            return all;
        }
        all += &bodies(&response);
        offset = response.fields.get("nextBeginOffset").unwrap().parse().unwrap();
    }
    panic!("the pulls do not end: {all}");
}

async fn connect(rig: &Rig) -> Grpc {
    Grpc::connect(rig.server.endpoints().grpc.as_ref().unwrap()).await
}

/// Receives and acknowledges so many messages.
async fn consume(client: &Grpc, group: &str, count: usize) -> Vec<Received> {
    let waiting = grpc::v2::ReceiveMessageRequest {
        long_polling_timeout: grpc::duration(LIMIT),
        ..grpc::receive_request("orders", group)
    };
    let mut all = Vec::new();
    while all.len() < count {
        let received = client.receive_with(&waiting).await.unwrap();
        assert!(!received.is_empty(), "only {all:?}");
        for message in &received {
            client.ack("orders", group, &message.handle).await.unwrap();
        }
        all.extend(received);
    }
    all
}

fn text(received: &[Received]) -> String {
    received.iter().map(|message| &*message.body).collect()
}

/// Passes on the codes of the requests that the broker sends.
struct Listener(mpsc::UnboundedSender<i32>);

impl Service for Listener {
    fn disconnected(&self, _: &Arc<Peer>) {}
}

async fn listening_client(rig: &Rig) -> (Client, mpsc::UnboundedReceiver<i32>) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let forward = |listener: &Arc<Listener>, call: Call<NoHeader>| {
        let _ = listener.0.send(call.code);
        Answer::Ok(Reply::success())
    };
    let routes = Routes::new().on(request::CHECK_TRANSACTION_STATE, Lane::Client, forward);
    let routes = Arc::new(routes.on(request::NOTIFY_CONSUMER_IDS_CHANGED, Lane::Client, forward));
    let address = rig.server.endpoints().broker.clone().unwrap();
    let client = Client::connect_serving(&address, routes, Arc::new(Listener(sender)), &rig.clock, &rig.life);
    (client.await.unwrap(), receiver)
}

async fn next(requests: &mut mpsc::UnboundedReceiver<i32>) -> i32 {
    tokio::time::timeout(LIMIT, requests.recv()).await.unwrap().unwrap()
}

#[test]
fn every_seed_picks_one_message_of_each_block_and_no_neighbours() {
    let picks =
        |seed, kind| (0..124).filter(|ordinal| Chaos::new(seed).picks(kind, *ordinal)).collect::<Vec<u64>>();
    for seed in 0..50 {
        let picked = picks(seed, Kind::LostResponse);
        assert_eq!(picked.len(), 5, "seed {seed}");
        for (ordinal, block) in picked.iter().zip([0..4, 5..12, 13..28, 29..60, 61..124]) {
            assert!(block.contains(ordinal), "seed {seed}: {picked:?}");
        }
    }
    assert_ne!(picks(1, Kind::Duplicate), picks(2, Kind::Duplicate));
    assert_ne!(picks(1, Kind::Duplicate), picks(1, Kind::Reorder));
}

#[tokio::test]
async fn a_pulled_duplicate_follows_its_original_and_a_reset_starts_over() {
    let rig = start().await;
    prepare(&rig, &[0; 4], "", &[(Kind::Duplicate, 1), (Kind::LostResponse, 3)]).await;
    assert_eq!(pull_all(&rig.broker, 0, 0).await, "0123", "a tool is no member of its group");
    join(&rig.broker, "a", "CLUSTERING").await;
    assert_eq!(pull_all(&rig.broker, 0, 0).await, "01123");
    assert_eq!(pull_all(&rig.broker, 0, 0).await, "0123", "only once");
    assert_eq!(injected(&rig, "duplicate delivery: message 2 of topic \"orders\""), 1);

    rig.server.broker().unwrap().reset(&[]).unwrap().1.delete();
    for body in ["a", "b", "c"] {
        assert_eq!(rig.send("orders", 0, body, "").await.code, 0);
    }
    assert_eq!(pull_all(&rig.broker, 0, 4).await, "abbc");
    assert_eq!(injected(&rig, "duplicate"), 1);
}

#[tokio::test]
async fn each_broadcasting_consumer_gets_the_duplicate() {
    let rig = start().await;
    prepare(&rig, &[0, 1, 0, 1], "", &[(Kind::Duplicate, 2)]).await;
    for (client, id) in [(&rig.broker, "a"), (&rig.client().await, "b")] {
        join(client, id, "BROADCASTING").await;
        assert_eq!((pull_all(client, 0, 0).await, pull_all(client, 1, 0).await), ("022".into(), "13".into()));
    }
}

#[tokio::test]
async fn an_acknowledged_message_comes_again_and_the_doctor_does_not_blame_the_group() {
    let rig = start().await;
    prepare(&rig, &[0; 4], "", &[(Kind::Duplicate, 3), (Kind::Reorder, 0)]).await;
    let (client, broker) = (connect(&rig).await, rig.server.broker().unwrap());
    let first = consume(&client, "billing", 4).await;
    assert_eq!(text(&first), "0123");
    let is_blamed = || broker.findings_at_the_end().iter().any(|found| found.id == "unfinished-messages");
    assert_eq!((broker.outstanding(&["billing"])[0].messages, is_blamed()), (1, false));
    let again = consume(&client, "billing", 1).await;
    assert_eq!((&again[0].id, again[0].attempt), (&first[3].id, 2));
    assert_eq!((broker.outstanding(&["billing"])[0].messages, injected(&rig, "duplicate")), (0, 1));
    let oneway = send_request("orders", 0, "").with_body("unread");
    rig.broker.oneway(oneway);
    until(is_blamed).await;
}

#[tokio::test]
async fn a_duplicate_keeps_fifo_order() {
    let rig = start().await;
    prepare(&rig, &[0; 4], "__SHARDINGKEY\u{1}k\u{2}", &[(Kind::Duplicate, 1), (Kind::Reorder, 3)]).await;
    assert_eq!(text(&consume(&connect(&rig).await, "billing", 5).await), "01123");
    assert_eq!(rig.server.broker().unwrap().outstanding(&["billing"])[0].messages, 0);
}

#[tokio::test]
async fn a_duplicate_never_becomes_a_dead_letter() {
    let rig = start().await;
    prepare(&rig, &[0], "", &[(Kind::Duplicate, 0), (Kind::Reorder, 3)]).await;
    let group = Request::new(request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &NoHeader);
    assert_eq!(rig.ask(group.with_body(r#"{"groupName":"once","retryMaxTimes":0}"#)).await.code, 0);
    let client = connect(&rig).await;
    consume(&client, "once", 1).await;
    // A client also acknowledges a message that it has moved to the dead-letter queue.
    let handle = client.receive("orders", "failing").await.unwrap().remove(0).handle;
    client.forward_to_dlq("orders", "failing", &handle).await.unwrap();
    assert_eq!(injected(&rig, "duplicate"), 0);
    assert_eq!(rig.server.broker().unwrap().queue_bounds("%DLQ%once", 0), (0, 0));
}

#[tokio::test]
async fn other_queues_overtake_a_held_message() {
    let rig = start().await;
    prepare(&rig, &[0, 1, 0], "", &[(Kind::Reorder, 0), (Kind::Duplicate, 3), (Kind::Rebalance, 3)]).await;
    let client = connect(&rig).await;
    hold(&rig, 1);
    assert_eq!(text(&consume(&client, "billing", 1).await), "1");
    hold(&rig, 0);
    assert_eq!(text(&consume(&client, "billing", 2).await), "02");

    hold(&rig, 1);
    join(&rig.broker, "a", "CLUSTERING").await;
    let overtaking = async {
        until(|| injected(&rig, "reordering: message 1 of") == 2).await;
        pull_all(&rig.broker, 1, 0).await
    };
    tokio::select! {
        held = pull_all(&rig.broker, 0, 0) => panic!("{held} was not held back"),
        other = overtaking => assert_eq!(other, "1"),
    }
    hold(&rig, 0);
    assert_eq!(pull_all(&rig.broker, 0, 0).await, "02");
}

#[tokio::test]
async fn a_reset_discards_a_held_message() {
    let rig = Rig::with(Settings { web_port: Some(0), ..Settings::for_test() }).await;
    prepare(&rig, &[0], "", &[(Kind::Reorder, 0), (Kind::Duplicate, 3), (Kind::Rebalance, 3)]).await;
    hold(&rig, 1);
    join(&rig.broker, "a", "CLUSTERING").await;
    let reset = async {
        until(|| injected(&rig, "reordering") == 1).await;
        crate::verdicts::post_ok(&rig, "reset", serde_json::json!({})).await;
    };
    let (held, ()) = tokio::join!(rig.ask(pull_request("orders", 0, 0, "*", 0)), reset);
    assert_eq!((held.code, bodies(&held)), (response::PULL_RETRY_IMMEDIATELY, String::new()));
    assert_eq!(held.fields.get("nextBeginOffset"), Some("1"));
    rig.server.stop().await;
}

#[tokio::test]
async fn a_wait_names_chaos_as_a_cause_of_a_retry() {
    let rig = Rig::with(Settings { web_port: Some(0), grpc_port: Some(0), ..Settings::for_test() }).await;
    prepare(&rig, &[0], "", &[(Kind::Duplicate, 0), (Kind::Reorder, 3)]).await;
    consume(&connect(&rig).await, "billing", 1).await;
    let wait = |state| serde_json::json!({"topic": "orders", "state": state, "timeout": "1ms"});
    let (status, problem) = crate::verdicts::post(&rig, "await", wait("consumed")).await;
    assert_eq!(status, 408);
    assert!(problem["detail"].as_str().unwrap().contains("`--chaos` redelivers"), "{problem}");
    rig.server.stop().await;
}

#[tokio::test]
async fn a_send_whose_response_is_lost_is_stored_and_its_retry_succeeds() {
    let rig = start().await;
    prepare(&rig, &[], "", &[(Kind::LostResponse, 1)]).await;
    let mut codes = Vec::new();
    for id in ["A", "B", "B"] {
        codes.push(rig.send("orders", 0, id, &format!("UNIQ_KEY\u{1}{id}\u{2}")).await.code);
    }
    assert_eq!(codes, [response::SUCCESS, response::SYSTEM_ERROR, response::SUCCESS]);
    assert_eq!(pull_all(&rig.broker, 0, 0).await, "ABB");

    let client = connect(&rig).await;
    let send = |id| client.send(grpc::message("steps", id, id).fifo("k"));
    send("A").await.unwrap();
    let lost = send("B").await.unwrap_err();
    assert!(matches!(&lost, grpc::Error::Status(_, text) if text.contains("--chaos")), "{lost:?}");
    assert_eq!(send("B").await.unwrap().offset, 2);
    assert_eq!(injected(&rig, "lost send response: send 2 to"), 2);
}

#[tokio::test]
async fn a_transaction_is_checked_at_once_without_using_up_its_checks() {
    let mut settings = Settings::for_test();
    settings.broker.transaction_time_out = 3_600_000;
    let rig = Rig::with(settings).await;
    prepare(&rig, &[], "", &[(Kind::EarlyCheck, 0), (Kind::LostResponse, 0)]).await;
    let (client, mut requests) = listening_client(&rig).await;
    let half = "UNIQ_KEY\u{1}A\u{2}TRAN_MSG\u{1}true\u{2}PGROUP\u{1}producers\u{2}";
    let sent = client.call(send_request("orders", 0, half).with_body("x"), LIMIT).await.unwrap();
    assert_eq!((sent.code, next(&mut requests).await), (response::SUCCESS, request::CHECK_TRANSACTION_STATE));
    assert_eq!(injected(&rig, "early transaction check: transaction 1 of"), 1);
    // A check that counts stores a copy.
    assert_eq!(rig.server.broker().unwrap().queue_bounds("RMQ_SYS_TRANS_HALF_TOPIC", 0), (0, 1));
}

#[tokio::test]
async fn another_member_joins_and_leaves_and_no_queue_loses_its_position() {
    let rig = start().await;
    prepare(&rig, &[0], "", &[(Kind::Rebalance, 0), (Kind::Duplicate, 3), (Kind::Reorder, 3)]).await;
    let (client, mut requests) = listening_client(&rig).await;
    join(&client, "a", "CLUSTERING").await;
    assert_eq!(next(&mut requests).await, request::NOTIFY_CONSUMER_IDS_CHANGED, "for its own joining");
    hold(&rig, 1);
    for queue_id in (0..4).rev() {
        pull_all(&client, queue_id, 0).await;
    }
    for expected in [r#"["a","0.0.0.0@rmq-lite-chaos"]"#, r#"["a"]"#] {
        assert_eq!(next(&mut requests).await, request::NOTIFY_CONSUMER_IDS_CHANGED);
        let list = request(request::GET_CONSUMER_LIST_BY_GROUP, &[("consumerGroup", "pullers")]);
        let members = client.call(list, LIMIT).await.unwrap().body;
        assert_eq!(String::from_utf8_lossy(&members), format!(r#"{{"consumerIdList":{expected}}}"#));
        until(|| injected(&rig, "rebalance") == 1).await;
        hold(&rig, 0);
    }
    let fields =
        [("consumerGroup", "pullers"), ("topic", "orders"), ("queueId", "0"), ("setZeroIfNotFound", "false")];
    assert_eq!(
        rig.ask(request(request::QUERY_CONSUMER_OFFSET, &fields)).await.fields.get("offset"),
        Some("0")
    );
    assert_eq!(injected(&rig, "rebalance"), 1);
}

#[test]
fn a_run_without_a_seed_prints_its_own_and_commands_are_not_affected() {
    let home = Home::new();
    let command = "sh -c 'for n in 1 2 3 4; do rmq-lite send orders $n || exit 9; done; exit 1'";
    let stderr =
        home.refuses(&format!("rmq-lite run --chaos --user root:hunter2 --web-token hunter3 -- {command}"));
    let seed = stderr.lines().find_map(|line| line.strip_prefix("rmq-lite: the chaos seed is ")).unwrap();
    assert!(stderr.contains(&format!("chaos seed {seed} injected 0 events")), "{stderr}");
    let repeat = format!(
        "to repeat the run: rmq-lite run --chaos={seed} --user root:SECRET --web-token SECRET -- {command}\n"
    );
    assert!(stderr.contains(&repeat), "{stderr}");
    assert!(!home.refuses("rmq-lite run -- sh -c 'exit 1' --chaos").contains("chaos"));
    assert!(home.refuses("rmq-lite run --chaos=x -- true").contains("invalid value 'x'"));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_message_is_lost_with_replication_and_synchronous_flushes() {
    let usual = Settings::ephemeral().choices;
    let set = [("flushDiskType", "SYNC_FLUSH"), ("brokerRole", "SYNC_MASTER")]
        .map(|(key, value)| (key.into(), value.into()));
    for choices in [
        Choices { slave: true, slave_port: Some(0), set: set.into(), ..usual.clone() },
        Choices { raft: Some(3), ..usual },
    ] {
        let server = Server::start(Settings::resolve(Role::Everything, choices).unwrap()).await.unwrap();
        server.faults().start_chaos(Chaos::new(seed_with(&[(Kind::Duplicate, 0), (Kind::LostResponse, 1)])));
        let client = Grpc::connect(server.endpoints().grpc.as_ref().unwrap()).await;
        // An election can fail any call, so each is repeated.
        for id in ["A", "B", "C"] {
            dledger::until("the send succeeds", async || {
                client.send(grpc::message("orders", id, id)).await.ok()
            })
            .await;
        }
        let request = grpc::v2::ReceiveMessageRequest {
            invisible_duration: grpc::duration(Duration::from_secs(10)),
            ..grpc::receive_request("orders", "billing")
        };
        let seen = std::sync::Mutex::new(Vec::new());
        dledger::until("A and B have come twice", async || {
            for message in client.receive_with(&request).await.ok()? {
                seen.lock().unwrap().push(message.body.clone());
                client.ack("orders", "billing", &message.handle).await.ok()?;
            }
            let count = |body: &str| seen.lock().unwrap().iter().filter(|it| *it == body).count();
            (count("A") >= 2 && count("B") >= 2 && count("C") >= 1).then_some(())
        })
        .await;
        server.stop().await;
    }
}
