//! A server on free ports and a client of our own, for the tests beside this file.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::BytesMut;
use rmq_lite::clock::Clock;
use rmq_lite::config::Settings;
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::remoting::client::Client;
use rmq_lite::server::Server;
use rmq_lite::wire::code::request;
use rmq_lite::wire::command::{Command, Request};
use rmq_lite::wire::fields::{FieldList, FieldText};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;

/// Limit of one call; reached only when something is broken.
pub const LIMIT: Duration = Duration::from_secs(20);

/// Returns the value of a key that must exist. `object[key]` is null for a missing key, so a comparison with null, or with
/// the same key elsewhere, would pass after a rename.
#[track_caller]
pub fn present<'a>(object: &'a serde_json::Value, key: &str) -> &'a serde_json::Value {
    let Some(value) = object.get(key) else { panic!("there is no key {key} in {object}") };
    value
}

/// Reports what a test skips, also when the output of passing tests is captured; with STRICT=1 that is a failure.
pub fn left_out(reason: &str) {
    assert!(std::env::var_os("STRICT").is_none_or(|strict| strict != "1"), "{reason}");
    std::io::stderr().write_all(format!("skipped: {reason}\n").as_bytes()).unwrap();
}

/// Lists the files of a commit log in order. Windows keeps a deleted file under another name while it is mapped.
pub fn log_files(dir: &Path) -> std::io::Result<Vec<PathBuf>> {
    let is_deleted =
        |path: &PathBuf| cfg!(windows) && path.extension().is_some_and(|end| end == "delete-later");
    let paths = std::fs::read_dir(dir)?.map(|entry| entry.unwrap().path());
    let mut files: Vec<_> = paths.filter(|path| !is_deleted(path)).collect();
    files.sort();
    Ok(files)
}

/// A server and a connection to each of its ports.
pub struct Rig {
    pub server: Server,
    pub broker: Client,
    pub namesrv: Client,
    pub life: Lifecycle,
    pub clock: Clock,
}

impl Rig {
    /// Starts a throw-away server.
    pub async fn start() -> Self {
        Self::with(Settings::for_test()).await
    }

    /// Starts a server with these settings.
    pub async fn with(settings: Settings) -> Self {
        let server = Server::start(settings).await.unwrap();
        let (life, clock) = (Lifecycle::new(), server.clock().clone());
        let broker = server.endpoints().broker.clone().unwrap();
        let broker = Client::connect(&broker, &clock, &life).await.unwrap();
        let namesrv = Client::connect(server.namesrv(), &clock, &life).await.unwrap();
        Self { server, broker, namesrv, life, clock }
    }

    /// Opens a further connection to the broker.
    pub async fn client(&self) -> Client {
        let address = self.server.endpoints().broker.clone().unwrap();
        Client::connect(&address, &self.clock, &self.life).await.unwrap()
    }

    /// Asks the broker.
    pub async fn ask(&self, request: Request) -> Command {
        self.broker.call(request, LIMIT).await.unwrap()
    }

    /// Sends a message and returns the answer.
    pub async fn send(&self, topic: &str, queue_id: i32, body: &str, properties: &str) -> Command {
        self.ask(send_request(topic, queue_id, properties).with_body(body.to_owned())).await
    }
}

/// Makes a request from names and values.
pub fn request(code: i32, fields: &[(&'static str, &str)]) -> Request {
    let mut list = FieldList::default();
    for (name, value) in fields {
        list.push(name, FieldText::Shared((*value).into()));
    }
    Request { code, fields: list, ..Request::default() }
}

/// Makes a send as the Java client writes it.
pub fn send_request(topic: &str, queue_id: i32, properties: &str) -> Request {
    request(
        request::SEND_MESSAGE_V2,
        &[
            ("a", "producers"),
            ("b", topic),
            ("c", "TBW102"),
            ("d", "4"),
            ("e", &queue_id.to_string()),
            ("f", "0"),
            ("g", "1700000000000"),
            ("h", "0"),
            ("i", properties),
            ("j", "0"),
            ("k", "false"),
            ("m", "false"),
        ],
    )
}

/// Makes a pull that carries its own subscription and may be held for `suspend_ms`.
pub fn pull_request(topic: &str, queue_id: i32, offset: i64, expression: &str, suspend_ms: i64) -> Request {
    let sys_flag = if suspend_ms > 0 { 4 | 2 } else { 4 };
    request(
        request::PULL_MESSAGE,
        &[
            ("consumerGroup", "pullers"),
            ("topic", topic),
            ("queueId", &queue_id.to_string()),
            ("queueOffset", &offset.to_string()),
            ("maxMsgNums", "32"),
            ("sysFlag", &sys_flag.to_string()),
            ("commitOffset", "0"),
            ("suspendTimeoutMillis", &suspend_ms.to_string()),
            ("subscription", expression),
            ("subVersion", "0"),
            ("expressionType", "TAG"),
        ],
    )
}

/// Reads one request or response.
pub async fn next_frame(stream: &mut TcpStream) -> Command {
    let length = tokio::time::timeout(LIMIT, stream.read_u32()).await.unwrap().unwrap();
    let mut frame = BytesMut::from(&length.to_be_bytes()[..]);
    frame.resize(4 + length as usize, 0);
    stream.read_exact(&mut frame[4..]).await.unwrap();
    Command::decode(frame).unwrap()
}
