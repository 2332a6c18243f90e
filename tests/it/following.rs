//! `tail --follow` and `consume --count` while their topic changes. The command is suspended during the change, so that it
//! happens between two polls.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Stdio};
use std::sync::mpsc::{Receiver, channel};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rmq_lite::wire::code::{request, response};
use serde_json::{Value, json};

use crate::cli::{Home, Started, ask, signal};
use crate::environment::kill_exec;
use crate::kit::LIMIT;

const READERS: [&str; 3] = [
    "tail orders --follow",
    "consume orders --group billing --count 100 --timeout 10m",
    "consume orders --group billing --count 100 --timeout 10m --peek",
];

/// A server with the topic `orders`, and a command that has read its messages `old-0` and `old-1`.
struct Following {
    command: Child,
    bodies: Receiver<String>,
    line: String,
    server: Started,
    home: Home,
}

impl Following {
    fn start(line: &str) -> Self {
        let home = Home::new();
        let server = home.start(&["--ephemeral"]);
        Self::on(home, server, line, |_| ())
    }

    fn on(home: Home, server: Started, line: &str, prepare: impl FnOnce(&Started)) -> Self {
        home.says("rmq-lite topic create orders --queues 1");
        prepare(&server);
        home.says("rmq-lite send orders old-0 && rmq-lite send orders old-1");
        let mut command =
            home.shell(&format!("exec rmq-lite {line} --json")).stdout(Stdio::piped()).spawn().unwrap();
        let (output, (sender, bodies)) = (BufReader::new(command.stdout.take().unwrap()), channel());
        std::thread::spawn(move || {
            for line in output.lines() {
                let message: Value = serde_json::from_str(&line.unwrap()).unwrap();
                let _ = sender.send(message["body"].as_str().unwrap().to_owned());
            }
        });
        let following = Self { command, bodies, line: line.to_owned(), server, home };
        following.expect(&["old-0", "old-1"]);
        if line.starts_with("consume") && !line.contains("--peek") {
            following.await_commit();
        }
        following
    }

    fn await_commit(&self) {
        let lag =
            || serde_json::from_str::<Value>(&self.home.says("rmq-lite group show billing --json")).unwrap();
        assert!((0..1_000).any(|_| lag()["lag"] == 0), "{}", lag());
    }

    #[track_caller]
    fn expect(&self, bodies: &[impl AsRef<str>]) {
        for body in bodies {
            assert_eq!(self.bodies.recv_timeout(LIMIT).as_deref(), Ok(body.as_ref()), "{}", self.line);
        }
    }

    /// Makes a change and sends messages between two polls, and expects those messages and no others.
    #[track_caller]
    fn expect_after(&self, change: impl FnOnce(), count: usize) {
        signal(self.command.id(), "STOP");
        change();
        let bodies: Vec<_> = (0..count).map(|index| format!("new-{index}")).collect();
        for body in &bodies {
            self.home.says(&format!("rmq-lite send orders {body}"));
        }
        signal(self.command.id(), "CONT");
        self.expect(&bodies);
        self.home.says("rmq-lite send orders last");
        self.expect(&["last"]);
    }

    fn create_again(&self) {
        self.home.says("rmq-lite topic delete orders --yes && rmq-lite topic create orders --queues 1");
    }
}

impl Drop for Following {
    fn drop(&mut self) {
        kill_exec(&mut self.command);
    }
}

fn post(server: &Started, path: &str, body: &Value) {
    post_with(server, path, body, "");
}

fn post_with(server: &Started, path: &str, body: &Value, headers: &str) {
    let (address, body) = (server.text("web").trim_start_matches("http://"), body.to_string());
    let (mut stream, mut response) = (TcpStream::connect(address).unwrap(), String::new());
    let headers = format!("{headers}Host: {address}\r\nConnection: close\r\nContent-Type: application/json");
    write!(
        stream,
        "POST /api/v1/{path} HTTP/1.1\r\n{headers}\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
    .unwrap();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 20"), "{response}");
}

#[test]
fn a_topic_is_created_again_with_fewer_as_many_or_more_messages() {
    for line in READERS {
        for count in 1..=3 {
            let following = Following::start(line);
            following.expect_after(|| following.create_again(), count);
        }
    }
}

#[test]
fn the_server_is_reset() {
    for line in READERS {
        let following = Following::start(line);
        let reset = || {
            post(&following.server, "reset", &json!({}));
            following.home.says("rmq-lite topic create orders --queues 1");
        };
        following.expect_after(reset, 3);
    }
}

#[test]
fn a_snapshot_is_restored_under_a_frozen_clock() {
    let home = Home::new();
    let server = home.start(&["--ephemeral"]);
    let following = Following::on(home, server, READERS[0], |server| {
        post(server, "clock", &json!({"freeze": true}));
        post(server, "snapshot", &json!({"name": "empty"}));
    });
    following.expect_after(|| post(&following.server, "restore", &json!({"name": "empty"})), 2);
}

#[test]
fn a_new_server_has_an_earlier_clock() {
    let (home, new_home) = (Home::new(), Home::new());
    let (server, new_server) = (home.start(&["--ephemeral"]), new_home.start(&["--ephemeral"]));
    let line = format!("{} -n '{};{}'", READERS[0], server.text("namesrv"), new_server.text("namesrv"));
    let mut following =
        Following::on(home, server, &line, |server| post(server, "clock", &json!({"advance": "2h"})));
    signal(following.command.id(), "STOP");
    (following.server, following.home) = (new_server, new_home);
    following.expect_after(|| drop(following.home.says("rmq-lite topic create orders --queues 1")), 3);
}

#[test]
fn a_new_compacted_topic_has_no_message_at_the_position() {
    for line in READERS {
        let following = Following::start(line);
        signal(following.command.id(), "STOP");
        following.home.says(
            "rmq-lite topic delete orders --yes && rmq-lite topic create orders --queues 1 --compacted && \
             rmq-lite send orders kept --key a && rmq-lite send orders replaced --key b && \
             rmq-lite send orders newest --key b && rmq-lite compact orders",
        );
        signal(following.command.id(), "CONT");
        following.expect(&["kept", "newest"]);
    }
}

#[test]
fn consume_needs_no_retry_topic_and_creates_none() {
    let home = Home::new();
    let server = home.start(&["--ephemeral"]);
    home.says("rmq-lite send orders one && rmq-lite consume orders -g billing --peek && rmq-lite consume orders -g billing");
    assert!(!home.says("rmq-lite mqadmin topicList").contains("%RETRY%"));
    home.says("rmq-lite mqadmin updateTopic -c DefaultCluster -t %RETRY%billing");
    post(&server, "reset", &json!({}));
    assert!(home.says("rmq-lite send orders two && rmq-lite consume orders -g billing").contains("two"));
}

#[test]
fn a_user_with_few_permissions_follows_a_topic_that_is_created_again() {
    const ACL: &str = "users:
  - {name: reader, password: reader-secret, policies: [{resources: ['Topic:orders', 'Group:billing'], actions: [Sub]}]}
  - {name: tailer, password: tailer-secret, policies: [{resources: ['Topic:orders', 'Group:TOOLS_CONSUMER'], actions: [Sub]}]}
";
    for (line, user) in [(READERS[0], "tailer"), (READERS[1], "reader")] {
        let home = Home::new();
        std::fs::write(home.path("acl.yml"), ACL).unwrap();
        let server = home.start(&["--user", "root:root-secret", "--acl", "acl.yml"]);
        let following = Following::on(home, server, &format!("{line} --user {user}:{user}-secret"), |_| ());
        following.expect_after(|| following.create_again(), 2);
        assert!(!following.home.says("rmq-lite doctor --json || true").contains("denied"));
    }
}

/// Each poll reads `orders` before the retry topic.
#[test]
fn a_waiting_consume_does_not_undo_a_reset() {
    let home = Home::new();
    let server = home.start(&["--user", "root:root-secret"]);
    home.says("rmq-lite topic create orders --queues 1");
    let line = "exec rmq-lite consume orders --group billing --count 1 --timeout 10m --user root:root-secret";
    let consume = home.shell(line).stdout(Stdio::piped()).spawn().unwrap();
    assert!((0..1_000).any(|_| home.says("rmq-lite offset list").contains("orders")));
    post_with(
        &server,
        "reset",
        &json!({}),
        &format!("Authorization: Basic {}\r\n", STANDARD.encode("root:root-secret")),
    );
    home.says("rmq-lite mqadmin updateTopic -c DefaultCluster -t %RETRY%billing -r 1 -w 1");
    home.says("rmq-lite mqadmin sendMessage -t %RETRY%billing -p retried");
    assert!(consume.wait_with_output().unwrap().status.success());
    assert!(!home.says("rmq-lite topic list").contains("orders"));
}

#[test]
fn a_topic_gets_more_queues() {
    for line in READERS {
        let following = Following::start(line);
        following.home.says("rmq-lite topic set orders --queues 2");
        following.home.says("rmq-lite mqadmin sendMessage -t orders -p added -b broker-a -i 1");
        following.expect(&["added"]);
    }
}

#[tokio::test]
async fn a_slave_is_read_while_its_master_is_down() {
    let home = Home::new();
    let server = home.start(&["--slave", "--set", "brokerRole=SYNC_MASTER"]);
    let following = Following::on(home, server, READERS[0], |_| ());
    let is_copied = async {
        let stats =
            || ask(following.server.text("slave"), request::GET_TOPIC_STATS_INFO, &[("topic", "orders")]);
        while stats().await.code != response::SUCCESS {}
    };
    tokio::time::timeout(LIMIT, is_copied).await.unwrap();
    signal(following.command.id(), "STOP");
    following.home.says("rmq-lite send orders copied && rmq-lite replication stop master");
    signal(following.command.id(), "CONT");
    following.expect(&["copied"]);
}

#[test]
fn following_does_not_create_a_deleted_topic_again() {
    let following = Following::start("tail --follow");
    following.home.says("rmq-lite topic delete orders --yes");
    // A new topic is found after the routes of the known ones were requested.
    for topic in ["first", "second"] {
        following.home.says(&format!("rmq-lite send {topic} {topic}"));
        following.expect(&[topic]);
    }
    assert!(!following.home.says("rmq-lite topic list").contains("orders"));
}
