//! The real program on a data directory of its own, with a client for each of its three protocols.

use std::io::BufRead as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command as Program, Stdio};

use axum::body::Body;
use hyper_util::rt::TokioIo;
use rmq_lite::clock::Clock;
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::remoting::client::Client;
use rmq_lite::wire::code::{request as code, response};
use rmq_lite::wire::command::{Command, Request};
use rmq_lite::wire::message::MessageRecord;
use serde_json::{Value, json};
use tokio::net::TcpStream;

use crate::grpc_limits::client::Grpc;
use crate::kit::{LIMIT, request, send_request};

pub const SYNC_FLUSH: &str = "--set=flushDiskType=SYNC_FLUSH";
pub const ASYNC_FLUSH: &str = "--set=flushDiskType=ASYNC_FLUSH";
/// Queues of a topic that a send creates.
pub const QUEUES: i32 = 4;

/// A server process that can be stopped, killed and started again on the same data.
pub struct Process {
    pub folder: tempfile::TempDir,
    flags: Vec<String>,
    pub running: Running,
}

/// One run of the program; it is killed when this is dropped.
pub struct Running {
    child: Child,
    pub endpoints: Value,
    pub broker: Client,
    pub grpc: Grpc,
    life: Lifecycle,
}

/// A message that a pull returned.
#[derive(Clone, Debug)]
pub struct Pulled {
    pub body: String,
    pub physical_offset: i64,
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Running {
    async fn start(folder: &Path, flags: &[String]) -> Self {
        let log = std::fs::File::options().create(true).append(true).open(folder.join("log")).unwrap();
        let mut command = Program::new(env!("CARGO_BIN_EXE_rmq-lite"));
        command.args(["start", "--json", "--free-ports", "--until-stdin-closes"]).args(flags);
        // No transaction check interferes, however far a test moves the clock.
        command.args(["--set=transactionTimeOut=200000000", "--set=transactionCheckInterval=200000000"]);
        command.arg("--data-dir").arg(folder.join("data"));
        // Otherwise the log is held back until just after the first line of output.
        command.env("RMQ_LITE_PROGRESS_DELAY", "0");
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).spawn().unwrap();
        let stdout = child.stdout.take().unwrap();
        let line = tokio::task::spawn_blocking(|| std::io::BufReader::new(stdout).lines().next());
        let line = tokio::time::timeout(LIMIT * 3, line).await.expect("the server starts").unwrap();
        let line = line.unwrap_or_else(|| panic!("{}", std::fs::read_to_string(folder.join("log")).unwrap()));
        let endpoints: Value = serde_json::from_str(&line.unwrap()).unwrap();
        let life = Lifecycle::new();
        let broker =
            Client::connect(endpoints["broker"].as_str().unwrap(), &Clock::new(), &life).await.unwrap();
        let grpc = Grpc::connect(endpoints["grpc"].as_str().unwrap()).await;
        Self { child, endpoints, broker, grpc, life }
    }
}

/// Sends an HTTP request to `/api/v1/<path>`; returns the response with its body unread.
pub async fn http(web: &str, method: &str, path: &str, body: String) -> hyper::Result<http::Response<Body>> {
    let stream = TcpStream::connect(web.trim_start_matches("http://")).await.unwrap();
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let request = http::Request::builder().method(method).uri(format!("/api/v1/{path}"));
    let request = request.header("host", "localhost").header("content-type", "application/json");
    Ok(sender.send_request(request.body(Body::from(body)).unwrap()).await?.map(Body::new))
}

/// Reads the body of a response.
pub async fn text(response: http::Response<Body>) -> String {
    String::from_utf8(axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap().into()).unwrap()
}

/// Joins names and values as a message's properties.
pub fn properties(pairs: &[(&str, &str)]) -> String {
    pairs.iter().flat_map(|(name, value)| [*name, "\u{1}", *value, "\u{2}"]).collect()
}

impl Process {
    pub async fn start(flags: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let flags: Vec<_> = flags.iter().map(ToString::to_string).collect();
        let running = Running::start(folder.path(), &flags).await;
        Self { folder, flags, running }
    }

    /// Ends the process as `kill -9` does.
    pub fn kill(&mut self) {
        self.running.child.kill().unwrap();
        self.running.child.wait().unwrap();
    }

    /// Stops the process cleanly.
    pub fn stop(&mut self) {
        self.running.life.cancel();
        drop(self.running.child.stdin.take());
        let child = &mut self.running.child;
        assert!(tokio::task::block_in_place(|| child.wait()).unwrap().success(), "{}", self.log());
    }

    /// Starts a process that has ended again.
    pub async fn start_again(&mut self) {
        self.running = Running::start(self.folder.path(), &self.flags).await;
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.folder.path().join("log")).unwrap()
    }

    /// Returns the master's store directory.
    pub fn store(&self) -> PathBuf {
        self.folder.path().join("data/broker")
    }

    pub fn web(&self) -> String {
        self.running.endpoints["web"].as_str().unwrap().to_owned()
    }

    /// Connects to the `broker` or the `slave`.
    pub async fn connect(&self, which: &str) -> Client {
        let address = self.running.endpoints[which].as_str().unwrap();
        Client::connect(address, &Clock::new(), &self.running.life).await.unwrap()
    }

    /// Returns the status and the body of an HTTP request.
    pub async fn try_http(&self, method: &str, path: &str, body: String) -> (u16, String) {
        let exchange = async {
            let response = http(&self.web(), method, path, body).await.unwrap();
            (response.status().as_u16(), text(response).await)
        };
        tokio::time::timeout(LIMIT * 3, exchange).await.unwrap_or_else(|_| panic!("{path} is not answered"))
    }

    /// Returns the body of an HTTP request that must succeed.
    pub async fn http(&self, method: &str, path: &str, body: String) -> String {
        let (status, text) = self.try_http(method, path, body).await;
        assert_eq!(status, 200, "{method} {path}: {text}");
        text
    }

    pub async fn get(&self, path: &str) -> Value {
        serde_json::from_str(&self.http("GET", path, String::new()).await).unwrap()
    }

    pub async fn post(&self, path: &str, body: Value) -> Value {
        serde_json::from_str(&self.http("POST", path, body.to_string()).await).unwrap()
    }

    pub async fn export(&self) -> String {
        self.http("GET", "export", String::new()).await
    }

    pub async fn seed(&self, file: &str) {
        self.http("POST", "seed", file.to_owned()).await;
    }

    pub async fn advance(&self, span: &str) {
        self.post("clock", json!({"advance": span})).await;
    }

    pub async fn call(&self, request: Request) -> Command {
        self.running.broker.call(request, LIMIT * 2).await.unwrap()
    }

    /// Sends a remoting request that must succeed.
    pub async fn ok(&self, request: Request) -> Command {
        let request_code = request.code;
        let response = self.call(request).await;
        assert_eq!(response.code, response::SUCCESS, "request {request_code}: {:?}", response.remark);
        response
    }

    pub async fn send(&self, topic: &str, queue_id: i32, body: &str, pairs: &[(&str, &str)]) -> Command {
        self.ok(send_request(topic, queue_id, &properties(pairs)).with_body(body.to_owned())).await
    }

    /// Pulls one queue from `offset` to its end; returns the messages and the next offset.
    pub async fn pull(&self, group: &str, topic: &str, queue_id: i32, offset: i64) -> (Vec<Pulled>, i64) {
        pull(&self.running.broker, group, topic, queue_id, offset).await
    }

    /// Returns the bodies in a topic, queue after queue.
    pub async fn bodies(&self, topic: &str) -> Vec<String> {
        let mut bodies = Vec::new();
        for queue_id in 0..QUEUES {
            let (messages, _) = self.pull("TOOLS_CONSUMER", topic, queue_id, 0).await;
            bodies.extend(messages.into_iter().map(|message| message.body));
        }
        bodies
    }

    /// Pulls one queue from the group's offset to its end.
    pub async fn unread(&self, group: &str, topic: &str, queue_id: i32) -> (Vec<Pulled>, i64) {
        let queue = queue_id.to_string();
        let fields = [("consumerGroup", group), ("topic", topic), ("queueId", &queue)];
        let response = self.call(request(code::QUERY_CONSUMER_OFFSET, &fields)).await;
        let offset = response.fields.get("offset").map_or(0, |offset| offset.parse().unwrap());
        self.pull(group, topic, queue_id, offset).await
    }

    /// Commits an offset; it is on the disk afterwards. The group must have pulled before.
    pub async fn commit(&self, group: &str, topic: &str, queue_id: i32, offset: i64) {
        let (queue, offset) = (queue_id.to_string(), offset.to_string());
        let fields =
            [("consumerGroup", group), ("topic", topic), ("queueId", &queue), ("commitOffset", &offset)];
        self.ok(request(code::UPDATE_CONSUMER_OFFSET, &fields)).await;
    }

    /// Registers a pull consumer, so that the queue offsets of the topic continue over a reset.
    pub async fn join(&self, group: &str, topic: &str) {
        let heartbeat = json!({"clientID": "c", "consumerDataSet": [{
            "groupName": group, "consumeType": "CONSUME_ACTIVELY", "messageModel": "CLUSTERING",
            "subscriptionDataSet": [{"topic": topic, "subString": "*", "subVersion": 1}],
        }]});
        self.ok(request(code::HEART_BEAT, &[]).with_body(heartbeat.to_string())).await;
    }

    /// Waits until the progress that the server otherwise writes half a second later is on the disk.
    pub async fn save_progress(&self) {
        let group = r#"{"groupName": "saved"}"#;
        self.ok(request(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[]).with_body(group)).await;
    }
}

/// Pulls one queue from `offset` to its end, following the broker's corrections.
pub async fn pull(
    client: &Client,
    group: &str,
    topic: &str,
    queue_id: i32,
    mut offset: i64,
) -> (Vec<Pulled>, i64) {
    let mut messages = Vec::new();
    for _ in 0..100_000 {
        let (queue, from) = (queue_id.to_string(), offset.to_string());
        let fields = [
            ("consumerGroup", group),
            ("topic", topic),
            ("queueId", &queue),
            ("queueOffset", &from),
            ("maxMsgNums", "32"),
            ("sysFlag", "4"),
            ("commitOffset", "0"),
            ("suspendTimeoutMillis", "0"),
            ("subscription", "*"),
            ("subVersion", "0"),
            ("expressionType", "TAG"),
        ];
        let response = client.call(request(code::PULL_MESSAGE, &fields), LIMIT).await.unwrap();
        if response.code == response::SUCCESS {
            messages.extend(MessageRecord::decode_all(&response.body).map(Result::unwrap).map(|record| {
                Pulled {
                    body: String::from_utf8_lossy(record.body).into_owned(),
                    physical_offset: record.physical_offset,
                }
            }));
        }
        // A missing topic or queue has no next offset.
        let next = response.fields.get("nextBeginOffset").map_or(offset, |next| next.parse().unwrap());
        if next <= offset {
            return (messages, offset);
        }
        offset = next;
    }
    panic!("queue {queue_id} of {topic} has no end");
}
