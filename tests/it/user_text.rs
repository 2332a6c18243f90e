//! Text that clients choose stays text in terminals, logs and suggested commands, and their credentials are shown nowhere.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Stdio};

use rmq_lite::clock::Clock;
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::remoting::client::Client;
use rmq_lite::wire::code::request;
use rmq_lite::wire::command::{Command, Request};
use serde_json::{Value, json};

use crate::cli::Home;
use crate::kit::{LIMIT, pull_request, request, send_request};
#[cfg(unix)]
use crate::pty::Terminal;

mod recordings;

/// Sets the title of a terminal, clears it by the one-character form of `ESC [`, and reverses the direction of text.
#[cfg(unix)]
const STEERING: &str = "\u{1b}]0;title\u{7}\u{9b}2J\u{202e}";

/// A server process with its log in a file. Commands in its home find it.
pub struct ServerProcess {
    pub home: Home,
    pub child: Child,
    endpoints: Value,
    life: Lifecycle,
}

impl ServerProcess {
    pub fn start(flags: &[&str]) -> Self {
        let home = Home::new();
        let words = [&["start", "--json", "--free-ports"], flags].concat();
        let mut command = home.called(Path::new(env!("CARGO_BIN_EXE_rmq-lite")), &words);
        let log = File::create(home.path("log")).unwrap();
        let mut child = command.stdout(Stdio::piped()).stderr(log).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let endpoints = serde_json::from_str(&line).unwrap_or_default();
        let server = Self { home, child, endpoints, life: Lifecycle::new() };
        assert!(server.endpoints.is_object(), "{}", server.log());
        server
    }

    pub fn endpoint(&self, name: &str) -> &str {
        self.endpoints[name].as_str().unwrap()
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.home.path("log")).unwrap()
    }

    pub async fn client(&self) -> Client {
        Client::connect(self.endpoint("broker"), &Clock::new(), &self.life).await.unwrap()
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// Sends a request that must succeed.
pub async fn succeed(client: &Client, request: Request) -> Command {
    let answer = client.call(request, LIMIT).await.unwrap();
    assert_eq!(answer.code, 0, "{:?}", answer.remark);
    answer
}

/// Builds the heartbeat of a push consumer from its topics and tag expressions.
pub fn heartbeat(client_id: &str, group: &str, subscriptions: &[(&str, &str)]) -> Request {
    let subscription = |(topic, tags): &(&str, &str)| json!({"topic": topic, "subString": tags, "expressionType": "TAG", "subVersion": 1});
    let consumer = json!({
        "groupName": group, "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING",
        "consumeFromWhere": "CONSUME_FROM_FIRST_OFFSET", "subscriptionDataSet": subscriptions.iter().map(subscription).collect::<Vec<_>>(),
    });
    let body = json!({"clientID": client_id, "consumerDataSet": [consumer], "producerDataSet": [{"groupName": "p"}]});
    request(request::HEART_BEAT, &[]).with_body(body.to_string())
}

/// Makes the first message of the log a dead letter of a group.
async fn dead_letter(client: &Client, group: &str) {
    succeed(client, request(request::GET_SUBSCRIPTIONGROUP_CONFIG, &[("group", group)])).await;
    succeed(
        client,
        request(request::CONSUMER_SEND_MSG_BACK, &[("offset", "0"), ("group", group), ("delayLevel", "-1")]),
    )
    .await;
}

#[cfg(unix)]
fn assert_harmless(what: &str, output: &str) {
    assert!(output.contains("title"), "{what} does not show the client's text: {output:?}");
    assert!(
        !output.contains(['\u{7}', '\u{9b}', '\u{202e}']) && !output.contains("\u{1b}]"),
        "{what}: {output:?}"
    );
    assert!(!output.contains("\nFORGED"), "{what}: {output:?}");
}

#[cfg(unix)]
#[tokio::test]
async fn no_command_lets_a_client_steer_the_terminal_or_the_log() {
    let server = ServerProcess::start(&[]);
    let text = format!("{STEERING}\nFORGED");
    let (one, other) = (server.client().await, server.client().await);
    let properties =
        format!("UNIQ_KEY\u{1}ID\u{2}TAGS\u{1}t{text}\u{2}KEYS\u{1}k {text}\u{2}n{text}\u{1}v{text}\u{2}");
    let body = json!({"a": STEERING}).to_string();
    succeed(&one, send_request("T", 0, &properties).with_body(body)).await;
    succeed(&one, send_request("B", 0, "UNIQ_KEY\u{1}BODY\u{2}").with_body(STEERING)).await;
    succeed(&one, heartbeat(&format!("c{text}"), "g", &[("T", &format!("s{text}"))])).await;
    succeed(&other, heartbeat("d", "g", &[("T", &format!("u{text}"))])).await;
    succeed(&one, pull_request("T", 0, 0, "*", 0)).await;
    succeed(&one, pull_request("B", 0, 0, "*", 0)).await;
    dead_letter(&one, "g").await;
    let recording = server.home.path("recording");
    let lines = [
        json!({"at_ms": 0, "client": "c", "request": "GET_MAX_OFFSET"}),
        json!({"answers": 0, "client": "c", "code": text, "took_ms": 0}),
    ];
    fs::write(&recording, format!("{}\n{}\n", lines[0], lines[1])).unwrap();

    let own = [
        "doctor",
        "tail T",
        "tail B",
        "consume T --group h --peek",
        "message list --topic T",
        "message show ID",
        "message show BODY",
        "group show g",
        "client list",
        "dlq show g",
    ];
    let directory = format!("--data-dir {}", server.endpoint("data_dir"));
    let mut commands: Vec<String> =
        own.iter().flat_map(|line| ["", " --json"].map(|form| format!("{line}{form} {directory}"))).collect();
    commands.extend(
        ["", " --json"].map(|form| format!("store dump --body{form} {}", server.endpoint("data_dir"))),
    );
    commands.push(format!("mqadmin producer -b {}", server.endpoint("broker")));
    commands.push(format!("replay {} {directory}", recording.display()));
    // Errors repeat the argument.
    commands.extend(
        ["topic show ", "client show ", "tail --"].map(|line| format!("{line}{STEERING} {directory}")),
    );
    commands.push(format!("replay {STEERING} {directory}"));
    for line in [
        "consumerConnection -g g",
        "producerConnection -g p -t T",
        "printMsg -t T",
        "printMsg -t B",
        "consumeMessage -t B",
    ] {
        commands.push(format!("mqadmin {line} -n {}", server.endpoint("namesrv")));
    }
    for line in commands {
        let mut terminal = Terminal::run(&line, 500);
        terminal.end("");
        // The argument parser drops whole escape sequences from its messages.
        let shown = if line.starts_with("tail --") { "title" } else { "" };
        assert_harmless(&format!("{line:?}"), &(terminal.output.clone() + shown));
    }
    assert_harmless("the log", &server.log());

    // A pipe may end at a terminal, too; and a program that reads JSON gets the text back.
    let piped = server.home.says("rmq-lite tail T --json");
    assert_harmless("a pipe", &piped);
    assert_eq!(serde_json::from_str::<Value>(&piped).unwrap()["tag"], format!("t{text}"));
    assert!(server.home.says("rmq-lite mqadmin printMsg -t B").contains(STEERING), "as with Apache's tool");
}

#[tokio::test]
async fn suggested_commands_can_be_pasted() {
    const CONVENIENCES: &str = "Conveniences that clients relied on:";
    let server = ServerProcess::start(&[]);
    let client = server.client().await;
    succeed(&client, send_request("-t|u", 0, "").with_body("m")).await;
    succeed(&client, pull_request("-t|u", 0, 0, "*", 0)).await;
    for group in ["a|b", "-g"] {
        dead_letter(&client, group).await;
    }
    let beyond_the_end =
        [("consumerGroup", "a|b"), ("topic", "-t|u"), ("queueId", "0"), ("commitOffset", "9")];
    succeed(&client, request(request::UPDATE_CONSUMER_OFFSET, &beyond_the_end)).await;
    let mut more_consumers_than_queues = Vec::new();
    for id in ["1", "2", "3", "4", "5"] {
        let member = server.client().await;
        succeed(&member, heartbeat(id, "many", &[("-t|u", "*")])).await;
        more_consumers_than_queues.push(member);
    }
    let advice = server.home.says("rmq-lite doctor");
    let (problems, _) = advice.split_once(CONVENIENCES).unwrap();
    assert_eq!(problems.matches('`').count(), 2 * 6, "{advice}");
    let commands: Vec<&str> = advice.split('`').skip(1).step_by(2).collect();
    // The commands for production come first, because they repeat today's number of queues.
    for command in commands[6..].iter().chain(&commands[..6]) {
        server.home.says(&command.replace("mqadmin", "rmq-lite mqadmin"));
    }
    let details = advice.lines().find_map(|line| line.strip_prefix("  details: ")).unwrap();
    let explanation = server.home.says(details);
    assert!(explanation.starts_with("offset-outside-queue: A committed offset"), "{explanation}");
    let after = server.home.says("rmq-lite doctor");
    assert!(!after.split(CONVENIENCES).next().unwrap().contains('`'), "{after}");

    let completed =
        server.home.says("_RMQ_LITE_COMPLETE=bash _CLAP_COMPLETE_INDEX=3 rmq-lite -- rmq-lite group show a");
    assert_eq!(completed.trim(), r"a\|b");
}
