//! Users and policies over restarts, on slaves and Raft members, and in seeds, exports and snapshots.

use std::io::BufRead as _;
use std::path::Path;
use std::process::Stdio;

use rmq_lite::clock::Clock;
use rmq_lite::config::{Choices, Role, Settings};
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::remoting::client::Client;
use rmq_lite::server::Server;
use rmq_lite::wire::code::{request, response};
use rmq_lite::wire::command::{Command, Request};
use rmq_lite_acl::Credentials;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::cli::Home;
use crate::kit::{LIMIT, pull_request, request, send_request};

mod raft;
mod seeds;
mod slaves;

const ADMIN: (&str, &str) = ("RMQ_LITE_USERS", "admin:admin-secret");
const SWITCHES: [(&str, &str); 2] = [("authenticationEnabled", "true"), ("authorizationEnabled", "true")];

/// A directory in memory, if possible: a busy disk would make Raft members miss their leader.
fn directory() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

fn owned(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

/// Chooses free ports, small files, and these variables and keys.
fn choices(dir: &Path, variables: &[(&str, &str)], keys: &[(&str, &str)]) -> Choices {
    let small = [("mappedFileSizeCommitLog", "1048576"), ("maxHashSlotNum", "99"), ("maxIndexNum", "9999")];
    Choices {
        namesrv_port: Some(0),
        broker_port: Some(0),
        web_port: Some(0),
        data_dir: Some(dir.to_owned()),
        environment: owned(variables),
        set: owned(&[&small[..], keys].concat()),
        ..Choices::default()
    }
}

async fn start(choices: Choices) -> Server {
    Server::start(Settings::resolve(Role::Everything, choices).unwrap()).await.unwrap()
}

/// Starts a broker as if in a process of its own.
async fn start_broker(
    dir: &Path,
    namesrv: &str,
    variables: &[(&str, &str)],
    keys: &[(&str, &str)],
) -> Server {
    let own =
        [("storePathRootDir", dir.to_str().unwrap()), ("brokerName", "broker-a"), ("namesrvAddr", namesrv)];
    let choices = Choices {
        data_dir: None,
        bind: keys.iter().all(|(key, _)| *key != "bindAddress").then_some([127, 0, 0, 1].into()),
        ..choices(dir, variables, &[&own[..], keys].concat())
    };
    Server::start(Settings::resolve(Role::Broker, choices).unwrap()).await.unwrap()
}

fn address(server: &Server) -> &str {
    server.endpoints().broker.as_deref().unwrap()
}

/// Sends a request signed by a user whose password is `NAME-secret`; unsigned for the empty name.
async fn call(address: &str, user: &str, request: Request) -> Command {
    let credentials = Credentials::new(user, format!("{user}-secret"));
    let request = if user.is_empty() { request } else { credentials.sign(request) };
    let life = Lifecycle::new();
    Client::connect(address, &Clock::new(), &life).await.unwrap().call(request, LIMIT).await.unwrap()
}

async fn done(address: &str, request: Request) -> Command {
    let response = call(address, "admin", request).await;
    assert_eq!(response.code, response::SUCCESS, "{:?}", response.remark);
    response
}

/// Tries again and again, a round trip each time.
async fn until(what: &str, is_so: impl AsyncFn() -> bool) {
    let reached = tokio::time::timeout(LIMIT, async { while !is_so().await {} }).await;
    assert!(reached.is_ok(), "timed out waiting until {what}");
}

fn create_user(name: &str, user_type: &str) -> Request {
    let user = json!({"username": name, "password": format!("{name}-secret"), "userType": user_type});
    request(request::AUTH_CREATE_USER, &[("username", name)]).with_body(user.to_string())
}

fn allow_reading(name: &str) -> Request {
    let entry = |resource| json!({"resource": resource, "actions": ["Sub"], "decision": "Allow"});
    let entries = [entry("Topic:T"), entry("Topic:a|b"), entry("Group:pullers")];
    let acl = json!({"subject": format!("User:{name}"), "policies": [{"entries": entries}]});
    request(request::AUTH_CREATE_ACL, &[]).with_body(acl.to_string())
}

fn delete_user(name: &str) -> Request {
    request(request::AUTH_DELETE_USER, &[("username", name)])
}

async fn add_reader(address: &str, name: &str) {
    done(address, create_user(name, "Normal")).await;
    done(address, allow_reading(name)).await;
}

fn send() -> Request {
    send_request("T", 0, "").with_body("body")
}

async fn pull(address: &str, user: &str) -> i32 {
    call(address, user, pull_request("T", 0, 0, "*", 0)).await.code
}

async fn may_read(address: &str, user: &str) -> bool {
    // A broker that lacks the topic says so only to a user who may read it.
    ![response::NO_PERMISSION, response::SYSTEM_ERROR].contains(&pull(address, user).await)
}

/// Calls the HTTP API as `admin`.
async fn http(server: &Server, method: &str, path: &str, body: &str) -> (u16, String) {
    let mut stream = crate::web::connect(server).await;
    let head = format!(
        "{method} /api/v1{path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Type: application/json\r\n\
         Authorization: Basic YWRtaW46YWRtaW4tc2VjcmV0\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all((head + body).as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
}

async fn post(server: &Server, path: &str, body: &str) -> Value {
    let (status, body) = http(server, "POST", path, body).await;
    assert_eq!(status, 200, "{path}: {body}");
    serde_json::from_str(&body).unwrap()
}

#[track_caller]
fn assert_private(path: &Path) {
    let mode = rmq_lite_system::os::mode_of(path);
    assert!(path.exists() && mode.is_none_or(|mode| mode & 0o700 == mode), "{}: {mode:?}", path.display());
}

fn program(words: &[&str]) -> std::process::Command {
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_rmq-lite"));
    command.args(words);
    command
}

/// A server in a process of its own, which is killed when this is dropped.
struct Process(std::process::Child, String);

impl Process {
    fn start(dir: &Path) -> Self {
        let mut command = program(&["start", "--free-ports", "--json", "--user", ADMIN.1, "--data-dir"]);
        command.arg(dir);
        Self::of(command)
    }

    /// Runs a command with `--json`, and waits until it is ready.
    fn of(mut command: std::process::Command) -> Self {
        let child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let (mut process, mut ready) = (Self(child, String::new()), String::new());
        std::io::BufReader::new(process.0.stdout.as_mut().unwrap()).read_line(&mut ready).unwrap();
        serde_json::from_str::<Value>(&ready).unwrap()["broker"].as_str().unwrap().clone_into(&mut process.1);
        process
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test]
async fn acknowledged_changes_survive_a_kill() {
    let dir = directory();
    let server = Process::start(dir.path());
    add_reader(&server.1, "app").await;
    add_reader(&server.1, "former").await;
    done(&server.1, delete_user("former")).await;
    drop(server);
    let server = Process::start(dir.path());
    assert!(may_read(&server.1, "app").await && !may_read(&server.1, "former").await);
    let file = dir.path().join("broker/config/acl.json");
    assert_private(&file);
    assert!(!std::fs::read_to_string(file).unwrap().contains("admin-secret"));
}

#[tokio::test(flavor = "multi_thread")]
async fn server_without_access_control_withholds_stored_passwords() {
    let dir = directory();
    let [server, other] = [
        start(choices(dir.path(), &[], &[])).await,
        start(choices(&dir.path().join("other"), &[], &[])).await,
    ];
    assert_eq!(http(&server, "GET", "/export?secrets=true", "").await.0, 200);
    done(address(&server), create_user("app", "Normal")).await;
    for code in [request::AUTH_GET_USER, request::AUTH_LIST_USER] {
        let body = call(address(&server), "app", request(code, &[("username", "app")])).await.body;
        let body = String::from_utf8_lossy(&body);
        assert!(body.contains("app") && !body.contains("password"), "{body}");
    }
    let (status, problem) = http(&server, "GET", "/export?secrets=true", "").await;
    assert!(status == 409 && problem.contains("store export --secrets"), "{problem}");
    assert_eq!(http(&server, "GET", "/export", "").await.0, 200);

    let copy = format!("rmq-lite mqadmin copyUser -f {} -t {}", address(&server), address(&other));
    let refused = Home::new().refuses(&copy);
    assert!(refused.contains("cannot copy user \"app\"") && refused.contains("no password"), "{refused}");
    assert!(done(address(&other), request(request::AUTH_LIST_USER, &[])).await.body.is_empty());
    server.stop().await;
    other.stop().await;
}
