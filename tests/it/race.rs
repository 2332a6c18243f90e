//! Resets, restores and waits among busy clients: nobody waits in vain, and nothing of before is seen afterwards.
//!
//! `make race` runs more rounds (`RACE_ROUNDS`) against the release build (`RACE_PROGRAM`).

use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use rmq_lite::clock::Clock;
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::remoting::client::Client;
use rmq_lite::wire::code::{request as code, response};
use rmq_lite::wire::message::MessageRecord;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::sync::Notify;

use crate::cli::Home;
use crate::kit::{LIMIT, request, send_request};
use crate::web;

/// Rounds without `RACE_ROUNDS`; each takes some 15 ms without optimisation.
const ROUNDS: u64 = 1_000;
/// Consumers and producers of each kind; with the test itself that is one more client.
const CLIENTS: usize = 4;
const TOPIC: &str = "T";

/// What the clients know of each other.
#[derive(Default)]
struct Race {
    /// The round of the last reset or restore that has been answered.
    cleared: AtomicU64,
    /// The last marked message that each consumer got.
    got: [AtomicU64; CLIENTS],
    news: Notify,
    is_over: AtomicBool,
}

/// An ephemeral server process, which ends when this is dropped.
struct Server {
    process: Child,
    endpoints: Value,
    life: Lifecycle,
}

impl Server {
    async fn start(home: &Home) -> Self {
        let program = std::env::var_os("RACE_PROGRAM").unwrap_or(env!("CARGO_BIN_EXE_rmq-lite").into());
        let words = ["start", "--ephemeral", "--free-ports", "--json", "--until-stdin-closes"];
        let mut command = Command::from(home.called(program.as_ref(), &words));
        command.env("RMQ_LITE_LOG", "error");
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(process.stdout.as_mut().unwrap()).lines();
        let line = tokio::time::timeout(LIMIT, lines.next_line()).await.unwrap().unwrap().unwrap();
        Self { process, endpoints: serde_json::from_str(&line).unwrap(), life: Lifecycle::new() }
    }

    async fn client(&self) -> Client {
        Client::connect(self.endpoints["broker"].as_str().unwrap(), &Clock::new(), &self.life).await.unwrap()
    }

    async fn http(&self, method: &str, path: &str, body: &str) -> Value {
        let address = self.endpoints["web"].as_str().unwrap().trim_start_matches("http://");
        let (status, answer) =
            web::exchange(TcpStream::connect(address).await.unwrap(), method, path, body).await;
        assert_eq!(status, 200, "{path} {body}: {answer}");
        serde_json::from_str(&answer).unwrap()
    }

    async fn post(&self, path: &str, body: Value) -> Value {
        self.http("POST", path, &body.to_string()).await
    }

    async fn stop(mut self) {
        drop(self.process.stdin.take());
        assert!(tokio::time::timeout(LIMIT, self.process.wait()).await.unwrap().unwrap().success());
    }
}

async fn send(client: &Client, topic: &str, body: &str) {
    let answer = client.call(send_request(topic, 0, "").with_body(body.to_owned()), LIMIT).await.unwrap();
    assert_eq!(answer.code, response::SUCCESS, "{:?}", answer.remark);
}

/// Consumes one queue as a push consumer does, in a group of its own: each pull goes on where the answer to the last one says.
async fn consume(race: Arc<Race>, client: Client, number: usize) {
    let group = format!("g{number}");
    let heartbeat = json!({"clientID": format!("c{number}"), "consumerDataSet": [{
        "groupName": group, "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING",
        "consumeFromWhere": "CONSUME_FROM_FIRST_OFFSET",
        "subscriptionDataSet": [{"topic": TOPIC, "subString": "*", "subVersion": 1}],
    }]});
    let (mut next, mut pulls) = (0, 0);
    while !race.is_over.load(Ordering::SeqCst) {
        // A silent client would be let go after two minutes.
        if pulls % 100 == 0 {
            let heartbeat = request(code::HEART_BEAT, &[]).with_body(heartbeat.to_string());
            assert_eq!(client.call(heartbeat, LIMIT).await.unwrap().code, response::SUCCESS);
        }
        pulls += 1;
        let cleared = race.cleared.load(Ordering::SeqCst);
        let offset = next.to_string();
        let pull = request(
            code::PULL_MESSAGE,
            &[
                ("consumerGroup", &*group),
                ("topic", TOPIC),
                ("queueId", "0"),
                ("queueOffset", &*offset),
                ("maxMsgNums", "32"),
                ("sysFlag", "3"),
                ("commitOffset", &*offset),
                ("suspendTimeoutMillis", "1000"),
                ("subscription", "*"),
                ("subVersion", "1"),
            ],
        );
        let answer = client.call(pull, LIMIT).await.unwrap();
        assert_ne!(answer.code, response::SYSTEM_ERROR, "{:?}", answer.remark);
        let mut rest = &answer.body[..];
        while answer.code == response::SUCCESS && !rest.is_empty() {
            let record = MessageRecord::decode(rest).unwrap();
            if let Some(round) = std::str::from_utf8(record.body).unwrap().strip_prefix("marked ") {
                let round = round.parse().unwrap();
                assert!(round > cleared, "{group} got message {round} after reset {cleared}");
                race.got[number].fetch_max(round, Ordering::SeqCst);
                race.news.notify_one();
            }
            rest = &rest[record.total_size as usize..];
        }
        next = answer.fields.get("nextBeginOffset").unwrap().parse().unwrap();
    }
}

/// Sends one message after the other, also to topics that come and go.
async fn produce(race: Arc<Race>, client: Client, number: usize) {
    let topics = [TOPIC.to_owned(), format!("other{number}")];
    for topic in topics.iter().cycle() {
        if race.is_over.load(Ordering::SeqCst) {
            return;
        }
        send(&client, topic, "busy").await;
        // Without a pause the test would measure how fast the machine is.
        tokio::time::sleep(std::time::Duration::from_millis(2)).await;
    }
}

/// In each round a message is waited for that is sent at the same time, every consumer gets it, and a reset, or each fifth time
/// a restore, takes it away again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resets_among_busy_clients() {
    let rounds = std::env::var("RACE_ROUNDS").map_or(ROUNDS, |rounds| rounds.parse().unwrap());
    let home = Home::new();
    let (server, race) = (Server::start(&home).await, Arc::new(Race::default()));
    let sender = server.client().await;
    send(&sender, TOPIC, "first").await;
    server.post("/api/v1/snapshot", json!({"name": "first"})).await;
    let mut clients = tokio::task::JoinSet::new();
    for number in 0..CLIENTS {
        clients.spawn(consume(race.clone(), server.client().await, number));
        clients.spawn(produce(race.clone(), server.client().await, number));
    }
    for round in 1..=rounds {
        let body = format!("marked {round}");
        let query = json!({"topic": TOPIC, "body_contains": body, "timeout": "20s"});
        let (found, ()) = tokio::join!(server.post("/api/v1/await", query), send(&sender, TOPIC, &body));
        assert_eq!(found["messages"][0]["body"], *body);
        let got = async {
            while race.got.iter().any(|got| got.load(Ordering::SeqCst) < round) {
                race.news.notified().await;
            }
        };
        tokio::select! {
            () = got => {}
            ended = clients.join_next() => panic!("a client has ended: {ended:?}"),
            () = tokio::time::sleep(LIMIT) => panic!("round {round}: consumers got {:?}", race.got),
        }
        if round % 5 == 0 {
            server.post("/api/v1/restore", json!({"name": "first"})).await;
        } else {
            server.post("/api/v1/reset", json!({})).await;
        }
        race.cleared.store(round, Ordering::SeqCst);
        let left =
            server.http("GET", &format!("/api/v1/topics/{TOPIC}/messages?body_contains=marked"), "").await;
        assert_eq!(left["messages"], json!([]), "round {round}");
    }
    race.is_over.store(true, Ordering::SeqCst);
    send(&sender, TOPIC, "last").await;
    while let Some(ended) = clients.join_next().await {
        ended.unwrap();
    }
    server.stop().await;
}
