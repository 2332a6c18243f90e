//! The commands and flags of the program, one by one, each with a real process.
//!
//! How flags are parsed is tested beside `src/cli/args.rs`; this tests their effect.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _};
#[cfg(unix)]
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Output, Stdio};

#[cfg(unix)]
use base64::Engine as _;
#[cfg(unix)]
use base64::engine::general_purpose::STANDARD;
#[cfg(unix)]
use prost::Message as _;
use rmq_lite::clock::Clock;
use rmq_lite::lifecycle::Lifecycle;
#[cfg(unix)]
use rmq_lite::proxy::v2;
use rmq_lite::remoting::client::Client;
use rmq_lite::wire::body::route::TopicRouteData;
use rmq_lite::wire::code::{request, response};
use rmq_lite::wire::command;
use rmq_lite::wire::fastjson;
use serde_json::Value;

use crate::environment::{self, BASH, SHELL, program_in_shell, with_slashes};
use crate::kit::{LIMIT, left_out, present, request};

/// The environment variables that every server provides for its clients.
const ENVIRONMENT: [&str; 5] =
    ["NAMESRV_ADDR", "ROCKETMQ_NAMESRV_ADDR", "ROCKETMQ_NAME_SERVER", "RMQ_LITE_BROKER", "RMQ_LITE_WEB"];

const FREE_PORTS: [&str; 1] = ["--free-ports"];

/// The program in a home directory of its own, without the environment of the test run.
pub struct Home(tempfile::TempDir);

impl Home {
    pub fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    /// Returns a home for a Raft group; see [`crate::dledger::directory`].
    pub fn in_memory() -> Self {
        Self(crate::dledger::directory())
    }

    /// Returns a path in this directory, written with the system's separator.
    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name).components().collect()
    }

    fn program(&self, words: &[&str]) -> Command {
        self.called(Path::new(env!("CARGO_BIN_EXE_rmq-lite")), words)
    }

    /// The program under another name, by a link such as `mqbroker`.
    pub fn called(&self, program: &Path, words: &[&str]) -> Command {
        let mut command = Command::new(program);
        environment::isolate(&mut command, self.0.path()).args(words).env("PATH", environment::system_path());
        command
    }

    /// A shell that runs a line, and finds the program by its name.
    pub fn shell(&self, line: &str) -> Command {
        let mut shell = self.called(Path::new(SHELL), &["-c", line]);
        shell.env("PATH", environment::path_with_program());
        shell
    }

    /// Returns what a line prints that succeeds.
    pub fn says(&self, line: &str) -> String {
        let done = self.shell(line).output().unwrap();
        assert!(done.status.success(), "{line}: {}{}", out(&done), err(&done));
        out(&done)
    }

    /// Returns why a line fails.
    pub fn refuses(&self, line: &str) -> String {
        let done = self.shell(line).output().unwrap();
        assert!(matches!(done.status.code(), Some(1 | 2)), "{line}: {}{}", out(&done), err(&done));
        err(&done)
    }

    fn run(&self, words: &[&str]) -> Output {
        self.program(words).output().unwrap()
    }

    /// Starts a server with `start`, free ports and these flags, and waits until it says that it is ready.
    pub fn start(&self, flags: &[&str]) -> Started {
        Started::of(self.program(&[&["start", "--json"], &FREE_PORTS[..], flags].concat()))
    }
}

/// A server that printed its JSON object.
pub struct Started {
    pub child: Child,
    stdout: BufReader<ChildStdout>,
    pub said: Value,
}

impl Started {
    pub fn of(mut command: Command) -> Self {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut stdout = BufReader::new(child.stdout.take().unwrap());
        let mut line = String::new();
        stdout.read_line(&mut line).unwrap();
        assert!(!line.is_empty(), "it did not start: {}", rest(child.stderr.take().unwrap()));
        let said = serde_json::from_str(&line).unwrap();
        Self { child, stdout, said }
    }

    pub fn text(&self, name: &str) -> &str {
        self.said[name].as_str().unwrap_or_else(|| panic!("no {name} in {}", self.said))
    }

    /// Stops it by SIGTERM, or on Windows by `stop`; returns its exit code, its standard output after the first line, and
    /// its standard error.
    pub fn terminate(mut self) -> (Option<i32>, String, String) {
        #[cfg(unix)]
        signal(self.child.id(), "TERM");
        if cfg!(windows) {
            let stopped = Home::new().run(&["stop", "--data-dir", self.text("data_dir")]);
            assert!(stopped.status.success(), "{}", err(&stopped));
        }
        let code = self.child.wait().unwrap().code();
        let (mut out, err) = (String::new(), rest(self.child.stderr.take().unwrap()));
        self.stdout.read_to_string(&mut out).unwrap();
        (code, out, err)
    }
}

impl Drop for Started {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn rest(mut from: impl std::io::Read) -> String {
    let mut text = String::new();
    from.read_to_string(&mut text).unwrap();
    text
}

#[cfg(unix)]
pub fn signal(process: u32, name: &str) {
    assert!(
        Command::new("kill").args([&format!("-{name}"), &process.to_string()]).status().unwrap().success()
    );
}

fn out(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn err(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Asks a server as a client does.
pub async fn ask(address: &str, code: i32, fields: &[(&'static str, &str)]) -> command::Command {
    let life = Lifecycle::new();
    let client = Client::connect(address, &Clock::new(), &life).await.unwrap();
    client.call(request(code, fields), LIMIT).await.unwrap()
}

async fn route(namesrv: &str, topic: &str) -> TopicRouteData {
    let answer = ask(namesrv, request::GET_ROUTEINFO_BY_TOPIC, &[("topic", topic)]).await;
    fastjson::from_slice(&answer.body).unwrap()
}

/// Waits until a NameServer answers a request for the route of `TBW102` with this code.
#[cfg(unix)]
async fn until(namesrv: &str, code: i32) {
    let life = Lifecycle::new();
    let client = Client::connect(namesrv, &Clock::new(), &life).await.unwrap();
    let answered = async {
        let ask = || request(request::GET_ROUTEINFO_BY_TOPIC, &[("topic", "TBW102")]);
        while client.call(ask(), LIMIT).await.unwrap().code != code {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(LIMIT, answered).await.unwrap_or_else(|_| panic!("code {code} from {namesrv}"));
}

/// The keys of a running broker.
async fn broker_config(broker: &str) -> BTreeMap<String, String> {
    let answer = ask(broker, request::GET_BROKER_CONFIG, &[]).await;
    properties(std::str::from_utf8(&answer.body).unwrap())
}

fn properties(text: &str) -> BTreeMap<String, String> {
    let pair = |line: &str| line.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned()));
    text.lines().filter_map(pair).collect()
}

/// `start --json --ports-file --data-dir`: standard output and the file have the same object, and the file exists only
/// while the server runs. Commands for a running server find it by its directory.
#[tokio::test]
async fn a_server_is_found_while_it_runs() {
    let home = Home::new();
    let dir = ["--data-dir", "data"];
    let absent = home.run(&["ready", "--data-dir", "data"]);
    assert_eq!(absent.status.code(), Some(1));
    assert!(
        err(&absent).contains("is not running; start it with `rmq-lite start --data-dir "),
        "{}",
        err(&absent)
    );

    let server = home.start(&["--data-dir", "data", "--ports-file", "ports.json"]);
    let file: Value =
        serde_json::from_str(&std::fs::read_to_string(home.path("ports.json")).unwrap()).unwrap();
    assert_eq!(file, server.said);
    assert_eq!(
        (present(&file, "slave"), present(&file["env"], "ROCKETMQ_ENDPOINTS"), &file["ephemeral"]),
        (&Value::Null, &file["grpc"], &Value::Bool(false))
    );
    assert_eq!(file["pid"], server.child.id());
    assert!(file["startup_ms"].as_u64().is_some());
    for name in ENVIRONMENT {
        assert!(file["env"][name].is_string(), "{name} in {file}");
    }
    assert_eq!(
        route(server.text("namesrv"), "TBW102").await.broker_datas[0].broker_addrs[&0],
        server.text("broker")
    );

    let ready = home.run(&[&["ready", "--wait", "5"], &dir[..]].concat());
    assert_eq!(
        (ready.status.code(), out(&ready)),
        (Some(0), format!("ready: NameServer {}\n", server.text("namesrv")))
    );
    let ready = home.run(&[&["ready", "--json"], &dir[..]].concat());
    assert_eq!(serde_json::from_str::<Value>(&out(&ready)).unwrap(), file);
    let status = home.run(&[&["status", "--json"], &dir[..]].concat());
    let status: Value = serde_json::from_str(&out(&status)).unwrap();
    assert_eq!((&status["broker"], status["runtime"]["putTps"].is_string()), (&file["broker"], true));
    let status = out(&home.run(&[&["status"], &dir[..]].concat()));
    assert!(status.contains(server.text("broker")) && status.contains("disk used"), "{status}");

    // The output of `env` can be evaluated by a shell.
    let shell = format!(
        "{} && echo $NAMESRV_ADDR $RMQ_LITE_BROKER",
        out(&home.run(&[&["env"], &dir[..]].concat())).trim().replace('\n', " && ")
    );
    let told = environment::clear(&mut Command::new(SHELL)).args(["-ec", &shell]).output().unwrap();
    assert_eq!(out(&told), format!("{} {}\n", server.text("namesrv"), server.text("broker")));
    let told: Value =
        serde_json::from_str(&out(&home.run(&[&["env", "--json"], &dir[..]].concat()))).unwrap();
    assert_eq!(told, file["env"]);

    // A second server in the same directory would damage the first one's data.
    let second = home.run(&[&["start"], &FREE_PORTS[..], &dir[..]].concat());
    assert_eq!(second.status.code(), Some(2));
    assert!(err(&second).lines().count() == 1 && err(&second).contains("data"), "{}", err(&second));

    let stopped = home.run(&[&["stop"], &dir[..]].concat());
    assert_eq!((stopped.status.code(), out(&stopped)), (Some(0), "stopped\n".to_owned()));
    assert!(!home.path("ports.json").exists() && home.path("data/broker").exists());
    assert_eq!(home.run(&[&["status"], &dir[..]].concat()).status.code(), Some(1));
    assert_eq!(home.run(&[&["stop"], &dir[..]].concat()).status.code(), Some(1));
    let mut server = server;
    assert!(server.child.wait().unwrap().success());
}

/// A killed server leaves its file behind. Another process may have its id by then, and must not be stopped.
#[test]
fn a_stranger_is_not_stopped() {
    let home = Home::new();
    let mut server = home.start(&["--data-dir", "data"]);
    server.child.kill().unwrap();
    // On Unix the process stays a zombie, which must not count as running either.
    #[cfg(unix)]
    {
        use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
        let process = WaitId::Pid(Pid::from_child(&server.child));
        waitid(process, WaitIdOptions::EXITED | WaitIdOptions::NOWAIT).unwrap();
    }
    if cfg!(not(unix)) {
        server.child.wait().unwrap();
    }
    let file = home.path("data/server.json");
    let mut left: Value = serde_json::from_str(&std::fs::read_to_string(&file).unwrap()).unwrap();
    for words in [["stop", "--data-dir", "data"], ["status", "--data-dir", "data"]] {
        let told = home.run(&words);
        assert!(err(&told).contains("was killed; start it again"), "{words:?}: {}", err(&told));
    }
    let mut stranger = Command::new("sleep").arg("1000").spawn().unwrap();
    left["pid"] = stranger.id().into();
    std::fs::write(&file, left.to_string()).unwrap();
    let told = home.run(&["stop", "--data-dir", "data"]);
    let lives = stranger.try_wait().unwrap().is_none();
    stranger.kill().unwrap();
    stranger.wait().unwrap();
    assert_eq!((told.status.code(), lives), (Some(1), true), "{}", err(&told));
    assert!(err(&told).contains("was killed"), "{}", err(&told));
    assert!(home.start(&["--data-dir", "data"]).terminate().0 == Some(0) && !file.exists());
}

/// A server is found by its name, wherever its data is. Of several with one name the first is found.
#[test]
fn a_server_is_found_by_its_name() {
    let home = Home::new();
    let found = |words: &[&str]| {
        let told = home.run(&[words, &["--json"]].concat());
        assert!(told.status.success(), "{words:?}: {}", err(&told));
        let lines = out(&told);
        let one = |line| serde_json::from_str::<Value>(line).unwrap()["pid"].as_u64().unwrap();
        lines.lines().map(one).collect::<Vec<_>>()
    };
    assert_eq!(home.run(&["ready", "--any"]).status.code(), Some(1));
    let ci = home.start(&["--ephemeral", "--name", "ci"]);
    let pid = u64::from(ci.child.id());
    assert_eq!(
        (found(&["ready", "--name", "ci"]), found(&["status", "--name", "ci"])),
        (vec![pid], vec![pid])
    );
    assert_eq!(found(&["status", "--data-dir", ci.text("data_dir")]), [pid]);
    assert!(out(&home.run(&["env", "--name", "ci"])).contains(ci.text("namesrv")));
    let unnamed = home.run(&["status"]);
    assert!(err(&unnamed).contains("select a running one with --name: ci"), "{}", err(&unnamed));
    let second = home.start(&["--ephemeral", "--name", "ci"]);
    assert_eq!((found(&["ready", "--name", "ci"]), found(&["ready", "--any"])), (vec![pid], vec![pid]));
    let (_, _, log) = second.terminate();
    assert!(log.contains("is already named \"ci\""), "{log}");
    assert_eq!(found(&["ready", "--name", "ci"]), [pid], "the second one took only its own sign along");

    let kept = home.start(&["--data-dir", "elsewhere", "--name", "kept"]);
    assert_eq!(found(&["ready", "--name", "kept"]), [u64::from(kept.child.id())]);
    let alone = ["--json", "--bind", "127.0.0.1", "--set", "listenPort=0"];
    let namesrv = Started::of(home.program(&[&["namesrv"], &alone[..]].concat()));
    assert_eq!(found(&["status", "--name", "namesrv"]), [u64::from(namesrv.child.id())]);
    std::fs::write(home.path("b.conf"), "brokerName=b\nbrokerId=1\nstorePathRootDir=b\n").unwrap();
    let broker = [&["broker", "-c", "b.conf", "-n", namesrv.text("namesrv")], &alone[..]].concat();
    let broker = Started::of(home.program(&broker));
    assert_eq!(found(&["ready", "--name", "b-1"]), [u64::from(broker.child.id())]);
    let told = home.run(&["ready", "--name", "b-1"]);
    assert_eq!(out(&told), format!("ready: broker {}\n", broker.text("broker")));
    assert_eq!(found(&["ready", "--any"]).len(), 4);
    let stopped =
        ["b-1", "namesrv", "kept", "ci"].map(|name| home.run(&["stop", "--name", name]).status.code());
    assert_eq!(stopped, [Some(0); 4]);
    assert!(!home.path(".local").exists());
}

/// Only sends are rejected until then, so the clock can be advanced to that time.
#[test]
fn a_broker_is_not_ready_before_its_accept_time() {
    let home = Home::new();
    let key = format!("startAcceptSendRequestTimeStamp={}", Clock::new().now_ms() + 3_600_000);
    let server = home.start(&["--ephemeral", "--set", &key]);
    for words in [&["ready"][..], &["status"], &["send", "T", "early"]] {
        assert_eq!(home.run(words).status.code(), Some(1), "{words:?}");
    }
    let reason = err(&home.run(&["ready"]));
    assert!(reason.contains("not accepting messages: startAcceptSendRequestTimeStamp is "), "{reason}");
    for words in [&["clock", "advance", "2h"][..], &["ready"], &["status"], &["send", "T", "in time"]] {
        let done = home.run(words);
        assert!(done.status.success(), "{words:?}: {}", err(&done));
    }
    server.terminate();
}

/// `ready` and `status` agree with `/readyz`: a broker whose volume is full answers requests but accepts no messages.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs tmpfs")]
fn a_full_volume_is_not_ready() {
    struct Mounted(PathBuf);
    impl Drop for Mounted {
        fn drop(&mut self) {
            let _ = Command::new("umount").arg("-l").arg(&self.0).output();
        }
    }
    let home = Home::new();
    let volume = Mounted(home.path("small"));
    std::fs::create_dir(&volume.0).unwrap();
    let mut mount = Command::new("mount");
    mount.args(["-t", "tmpfs", "-o", "size=64m", "tmpfs"]).arg(&volume.0);
    if !mount.output().is_ok_and(|done| done.status.success()) {
        left_out("a full volume is not ready, because only root can mount a volume");
        return;
    }
    let server = home.start(&["--data-dir", "small", "--headless"]);
    let ready = home.run(&["ready", "--data-dir", "small"]);
    assert_eq!(ready.status.code(), Some(1), "{}", out(&ready));
    let reason = err(&ready);
    assert!(
        reason.contains("the broker is not accepting messages: the volume of ")
            && reason.contains("MiB free"),
        "{reason}"
    );
    let status = home.run(&["status", "--data-dir", "small"]);
    assert_eq!((status.status.code(), err(&status)), (Some(1), reason));
    assert!(out(&status).contains(server.text("broker")), "{}", out(&status));
    assert!(home.run(&["env", "--data-dir", "small"]).status.success());
    server.terminate();
}

#[tokio::test]
async fn bench_times_held_pulls_and_counts_only_existing_messages() {
    let home = Home::new();
    let server = home.start(&[]);
    let bench = |words: &str| {
        serde_json::from_str::<Value>(&home.says(&format!("rmq-lite bench {words} -t b --json"))).unwrap()
    };
    bench("producer --messages 50");
    let web = server.text("web").strip_prefix("http://").unwrap();
    assert_eq!(crate::figures::http(web, "POST", "topics/b/empty", &serde_json::json!({})).await.0, 200);
    bench("producer --messages 10");
    let filtered = bench("consumer --sql 'a is null'");
    assert!(
        filtered["passed"].as_u64() >= Some(10) && filtered["messages"] == filtered["passed"],
        "{filtered}"
    );
    let held = bench("consumer --duration 60 --messages 10");
    assert!(held["p50_us"].as_f64() > Some(0.0), "{held}");
}

/// `bench` finds the server that runs here, or the one of NAMESRV_ADDR; each load completes and reports its latencies.
#[test]
fn bench_measures() {
    let home = Home::new();
    let here = home.start(&[]);
    let elsewhere = home.start(&["--ephemeral", "--name", "elsewhere"]);
    let both = format!("127.0.0.1:1;{}", elsewhere.text("namesrv"));
    let bench = |words: &[&str], namesrv: Option<&str>| {
        let mut command = home.program(&[&["bench"], words, &["--messages", "1000", "--json"]].concat());
        let done = command.envs(namesrv.map(|list| ("NAMESRV_ADDR", list))).output().unwrap();
        assert!(done.status.success(), "{words:?}: {}", err(&done));
        let told: Value = serde_json::from_str(&out(&done)).unwrap();
        assert_eq!((&told["messages"], &told["errors"]), (&1000.into(), &0.into()), "{words:?}: {told}");
        let of =
            |part: &Value| ["p50_us", "p99_us", "p999_us", "max_us"].map(|key| part[key].as_f64().unwrap());
        let times = of(&told);
        assert!(times[0] > 0.0 && times.is_sorted(), "{words:?}: {told}");
        if words[0] == "latency" {
            let times = of(&told["acknowledged"]);
            assert!(times[0] > 0.0 && times.is_sorted(), "{words:?}: {told}");
        }
        err(&done)
    };
    for namesrv in [None, Some(both.as_str())] {
        bench(&["producer"], namesrv);
        bench(&["consumer"], namesrv);
    }
    // This load takes more than a second, so it prints its progress.
    let latency = ["latency", "--rate", "800", "-t", "other"];
    let progress = bench(&latency, None);
    assert!(
        progress.lines().count() > 0 && progress.lines().all(|line| line.contains(" msg/s, errors 0")),
        "{progress}"
    );
    assert_eq!(bench(&[&latency[..], &["--quiet"]].concat(), Some(&both)), "");
    elsewhere.terminate();
    here.terminate();
}

/// `start` keeps its data below the user's data directory, under `--name`, and prints a banner with all addresses and
/// with the lines by which scripts know Apache's servers.
#[tokio::test]
async fn a_banner_says_where_everything_is() {
    let home = Home::new();
    let mut command = home.program(&[&["start", "--name", "lesson"], &FREE_PORTS[..]].concat());
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let waited = home.run(&["ready", "--wait", "20", "--name", "lesson", "--json"]);
    let said: Value = serde_json::from_str(&out(&waited)).unwrap();
    let (namesrv, broker) = (said["namesrv"].as_str().unwrap(), said["broker"].as_str().unwrap());
    let dir = home.path(".local/share/rmq-lite/lesson");
    assert_eq!((said["name"].as_str(), said["data_dir"].as_str()), (Some("lesson"), dir.to_str()));
    assert_eq!(home.run(&["status"]).status.code(), Some(1), "that would be the one called default");
    assert!(home.run(&["stop", "--name", "lesson"]).status.success());
    let banner = rest(child.stdout.take().unwrap());
    assert!(child.wait().unwrap().success());
    for line in [
        format!("  NameServer {namesrv}"),
        format!("  broker     {broker}   ("),
        format!("  console    {}", said["web"].as_str().unwrap()),
        format!("  store      {}   (persistent)", dir.join("broker").display()),
        format!("  process    {}", said["pid"]),
        format!("  export NAMESRV_ADDR={namesrv}"),
        format!("The Name Server boot success. serializeType=JSON, address {namesrv}"),
        "The broker[".to_owned(),
        format!(", {broker}] boot success. serializeType=JSON and name server is {namesrv}"),
    ] {
        assert!(banner.contains(&line), "no {line:?} in\n{banner}");
    }
}

/// The banner comes before the log lines of the start. These are not lost if the start fails, and are not held back once it takes
/// long enough to show its progress.
#[test]
fn banner_comes_before_the_log() {
    let home = Home::new();
    let start = "rmq-lite start --free-ports --until-stdin-closes 2>&1 < /dev/null";
    let output = home.says(&format!("RMQ_LITE_PROGRESS_DELAY=3600 {start}"));
    let (banner, log) = output.split_once("  export ROCKETMQ_ENDPOINTS=127.0.0.1:").unwrap();
    assert!(banner.starts_with("rmq-lite ") && !banner.contains(" INFO "), "{output}");
    assert!(log.contains(" last_exit="), "{output}");

    let output = home.says(&format!("RMQ_LITE_PROGRESS_DELAY=0 {start}"));
    assert!(output.lines().next().unwrap().contains(" INFO "), "{output}");

    // The server file is written after the store has logged its recovery.
    std::fs::create_dir_all(home.path("data/server.json")).unwrap();
    let output = home.says(&format!("! RMQ_LITE_PROGRESS_DELAY=3600 {start} --data-dir data"));
    let last = output.lines().last().unwrap();
    assert!(output.contains(" last_exit=") && last.starts_with("rmq-lite: cannot write"), "{output}");
}

#[test]
fn banner_shows_the_advertised_host() {
    let home = Home::new();
    for (flags, expected) in [
        (
            "--advertise localhost:4000",
            "advertised localhost, port 4000   (clients connect to the broker there)",
        ),
        (
            "--set brokerIP1=192.0.2.7",
            "advertised 192.0.2.7   (clients connect there, but the broker listens only on",
        ),
    ] {
        let banner =
            home.says(&format!("rmq-lite start --free-ports --until-stdin-closes {flags} < /dev/null"));
        assert!(banner.contains(expected), "{banner}");
    }
}

/// A command whose output is closed, as by `head`, prints no error and keeps its exit code.
#[test]
fn closed_pipe_is_silent() {
    let home = Home::new();
    let server = home.start(&["--slave"]);
    let run = |line: &str| {
        let (_, closed) = std::io::pipe().unwrap();
        let ended = environment::command(line, home.0.path()).stdout(closed).output().unwrap();
        assert_eq!((ended.status.code(), err(&ended)), (Some(0), String::new()), "{line}");
    };
    for line in [
        "--help",
        "--version",
        "completions bash",
        "man pages",
        "broker -p",
        "ready",
        "status",
        "env",
        "clock",
        "replication",
        "doctor",
        "send orders x",
        "message list orders",
        "topic list",
        "dlq list",
        "mqadmin topicList",
        "bench producer --messages 1 --quiet",
    ] {
        run(line);
    }
    server.terminate();
    for line in ["store check", "store dump", "store export -o all.jsonl"] {
        run(line);
    }
}

/// On a terminal the lines for scripts are in the log, not in the banner.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs `script` of util-linux")]
fn a_banner_for_a_person() {
    let home = Home::new();
    let program = program_in_shell();
    let start = format!("{program} start --ephemeral --free-ports --log error");
    // `script` gives it a terminal.
    let mut terminal = home.called(Path::new("script"), &["-qec", &start, "/dev/null"]);
    let mut child = terminal.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
    assert!(home.run(&["ready", "--wait", "20"]).status.success());
    assert!(home.run(&["stop"]).status.success());
    let banner = rest(child.stdout.take().unwrap());
    assert!(child.wait().unwrap().success());
    assert!(banner.contains("export NAMESRV_ADDR=") && !banner.contains("boot success"), "{banner}");
}

/// Flags that select a server may come before or after the subcommand. A clock that was moved stays moved when the
/// server starts again on the same data, and the banner says so.
#[test]
fn time_that_passed_stays_passed() {
    let home = Home::new();
    let server = home.start(&["--data-dir", "data", "--name", "lesson"]);
    let skew_ms = |words: &[&str]| {
        let told = home.run(words);
        assert!(told.status.success(), "{words:?}: {}", err(&told));
        serde_json::from_str::<Value>(&out(&told)).unwrap()["skew_ms"].as_i64().unwrap()
    };
    assert_eq!(skew_ms(&["clock", "advance", "5h", "--name", "lesson", "--json"]), 18_000_000);
    assert_eq!(skew_ms(&["clock", "--json", "--name", "lesson", "advance", "1h"]), 21_600_000);
    let told = out(&home.run(&["clock", "advance", "--data-dir", "data", "1ms"]));
    assert!(
        told.contains(", advanced by 6h")
            && told.contains("0 clock steps, 0 deliveries, 0 transaction checks"),
        "{told}"
    );
    for words in [["dlq", "list", "--name", "lesson"], ["dlq", "--name", "lesson", "list"]] {
        let mut command = home.program(&words);
        let told = command.env("NAMESRV_ADDR", "127.0.0.1:1").output().unwrap();
        assert_eq!(out(&told), "no group has dead letters\n", "{words:?}: {}", err(&told));
    }
    server.terminate();

    let mut command = home.program(&["start", "--data-dir", "data", "--free-ports"]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    assert!(home.run(&["ready", "--wait", "20", "--data-dir", "data"]).status.success());
    assert_eq!(skew_ms(&["clock", "--json", "--data-dir", "data"]), 21_600_001);
    assert!(home.run(&["stop", "--data-dir", "data"]).status.success());
    let banner = rest(child.stdout.take().unwrap());
    assert!(child.wait().unwrap().success());
    assert!(banner.contains("  clock      6h"), "{banner}");
}

/// `--ephemeral` leaves nothing behind, `--headless` has no console, `--bind` sets the address to listen on, and
/// `--advertise` the one that clients get.
#[tokio::test]
#[cfg_attr(target_os = "macos", ignore = "macOS has only one loopback address")]
async fn where_it_listens() {
    let home = Home::new();
    let server =
        home.start(&["--ephemeral", "--headless", "--bind", "127.0.0.3", "--advertise", "broker.example:77"]);
    assert_eq!((present(&server.said, "web"), &server.said["ephemeral"]), (&Value::Null, &Value::Bool(true)));
    assert!(present(&server.said, "env").get("RMQ_LITE_WEB").is_none());
    let (namesrv, dir) = (server.text("namesrv").to_owned(), PathBuf::from(server.text("data_dir")));
    assert!(namesrv.starts_with("127.0.0.3:") && dir.starts_with(home.0.path()) && dir.exists());
    assert_eq!(route(&namesrv, "TBW102").await.broker_datas[0].broker_addrs[&0], "broker.example:77");
    let elsewhere = namesrv.replace("127.0.0.3", "127.0.0.4"); // on which no other test listens
    assert!(Client::connect(&elsewhere, &Clock::new(), &Lifecycle::new()).await.is_err());
    let (code, more, _) = server.terminate();
    assert_eq!((code, more.as_str()), (Some(0), ""), "one line is all");
    assert!(!dir.exists(), "{}", dir.display());
}

/// `-c`, `RMQ_LITE_<key>`, a flag's variable, the flag and `--set`: the later one wins; `--timings` sets only defaults.
#[tokio::test]
async fn configuration_from_everywhere() {
    let home = Home::new();
    let file =
        "brokerName=from-file\nbrokerClusterName=file-cluster\nfileReservedTime=11\ntransactionCheckMax=3\n";
    std::fs::write(home.path("broker.conf"), file).unwrap();
    let mut command = home.program(
        &[
            &[
                "start",
                "--json",
                "-c",
                "broker.conf",
                "--set",
                "fileReservedTime=33",
                "--timings",
                "apache",
                "--ephemeral",
            ],
            &FREE_PORTS[..],
        ]
        .concat(),
    );
    command.env("RMQ_LITE_fileReservedTime", "22").env("RMQ_LITE_brokerClusterName", "of-the-environment");
    command.env("RMQ_LITE_NAME", "named").env("RMQ_LITE_HEADLESS", "true");
    let server = Started::of(command);
    assert_eq!((server.text("name"), present(&server.said, "web")), ("named", &Value::Null));
    let keys = broker_config(server.text("broker")).await;
    for (key, value) in [
        ("brokerName", "from-file"),
        ("brokerClusterName", "of-the-environment"),
        ("fileReservedTime", "33"),
        ("transactionCheckMax", "3"),
        ("transactionTimeOut", "6000"),
        ("traceTopicEnable", "false"),
    ] {
        assert_eq!(keys.get(key).map(String::as_str), Some(value), "{key}");
    }
    server.terminate();
    let fast = home.start(&["--ephemeral"]);
    let keys = broker_config(fast.text("broker")).await;
    assert_eq!((&*keys["transactionTimeOut"], &*keys["traceTopicEnable"]), ("2000", "true"));
}

/// With `--strict-topics` a route request creates no topic, and the log names the topic that was probably meant.
#[tokio::test]
async fn strict_topics() {
    let home = Home::new();
    let server = home.start(&["--ephemeral", "--strict-topics"]);
    let create = [
        ("topic", "Orders"),
        ("defaultTopic", "TBW102"),
        ("readQueueNums", "1"),
        ("writeQueueNums", "1"),
        ("perm", "6"),
        ("topicFilterType", "SINGLE_TAG"),
        ("order", "false"),
    ];
    assert_eq!(ask(server.text("broker"), request::UPDATE_AND_CREATE_TOPIC, &create).await.code, 0);
    let answer = ask(server.text("namesrv"), request::GET_ROUTEINFO_BY_TOPIC, &[("topic", "Oders")]).await;
    assert_eq!(answer.code, response::TOPIC_NOT_EXIST);
    let (_, _, log) = server.terminate();
    assert!(log.contains("did you mean \"Orders\"?"), "{log}");
}

/// `--log` and its variable select the lines on standard error; an invalid filter is reported, and `info` is used.
#[tokio::test]
async fn the_log_has_levels() {
    let home = Home::new();
    let told = |flags: &[&str], variable: Option<&str>| {
        let mut command =
            home.program(&[&["start", "--json", "--ephemeral"], &FREE_PORTS[..], flags].concat());
        command.envs(variable.map(|level| ("RMQ_LITE_LOG", level)));
        Started::of(command).terminate().2
    };
    let (info, error) = (told(&[], None), told(&["--log", "error"], None));
    assert!(info.contains(" INFO ") && !info.contains("DEBUG"), "{info}");
    assert_eq!(error, "");
    for debug in [told(&["--log", "debug"], None), told(&[], Some("rmq_lite=debug"))] {
        assert!(debug.contains("DEBUG") && debug.contains(" INFO "), "{debug}");
    }
    let wrong = told(&["--log", "rmq_lite=loud"], None);
    assert!(wrong.contains("invalid log filter \"rmq_lite=loud\"") && wrong.contains(" INFO "), "{wrong}");
    for level in ["warning", "inf0"] {
        let wrong = told(&["--log", level], None);
        assert!(
            wrong.contains(&format!("\"{level}\" is not a log level")) && wrong.contains(" INFO "),
            "{wrong}"
        );
    }
}

/// An error that the user can correct before trying again is one line and exit code 2, and leaves nothing behind.
#[test]
fn refused_starts() {
    let home = Home::new();
    let server = home.start(&["--ephemeral"]);
    let port_of = |name| server.text(name).rsplit_once(':').unwrap().1.to_owned();
    let (namesrv, broker, web) = (port_of("namesrv"), port_of("broker"), port_of("web"));
    let already = format!("the server \"default\" (process {}, started 2", server.child.id());
    std::fs::write(home.path("plain-file"), "").unwrap();
    std::fs::write(home.path("bad.conf"), "brokerName=b\n\nlistenPort=ten\n").unwrap();
    std::fs::create_dir(home.path("directory")).unwrap();
    let cases: [(&[&str], &[&str]); 9] = [
        (&["--namesrv-port", &namesrv], &[&namesrv, "--namesrv-port", &already, "`rmq-lite stop`"]),
        (&["--namesrv-port", "0", "--broker-port", &broker], &[&broker, "--broker-port"]),
        (&["--namesrv-port", "0", "--broker-port", "0", "--web-port", &web], &[&web, "--web-port"]),
        (&["--data-dir", "plain-file/data"], &["plain-file/data", "--data-dir"]),
        (&["-c", "absent.conf"], &["absent.conf"]),
        (&["-c", "bad.conf"], &["bad.conf:3", "listenPort=ten"]),
        (&["--set", "flushDiskType=SOMETIMES"], &["flushDiskType=SOMETIMES", "SYNC_FLUSH"]),
        (
            &["--ports-file", "no/such/dir/ports.json"],
            &["no/such/dir/ports.json", "directory no/such/dir does not exist"],
        ),
        (&["--ports-file", "directory"], &["cannot write directory"]),
    ];
    for (flags, named) in cases {
        let free = if flags.contains(&"--namesrv-port") { &[][..] } else { &FREE_PORTS[..] };
        let data = if flags.contains(&"--data-dir") { &[][..] } else { &["--data-dir", "fresh"][..] };
        let refused = home.run(&[&["start"], flags, free, data].concat());
        let told = err(&refused);
        assert_eq!((refused.status.code(), out(&refused).as_str()), (Some(2), ""), "{flags:?}: {told}");
        let complaint: Vec<&str> = told.lines().filter(|line| line.starts_with("rmq-lite: ")).collect();
        assert_eq!(complaint.len(), 1, "{flags:?}: {told}");
        assert!(named.iter().all(|word| with_slashes(complaint[0]).contains(word)), "{named:?}: {told}");
        assert!(!home.path("fresh").exists(), "{flags:?} leaves something behind");
    }
    // An unknown key causes only a warning; the server starts.
    let strange = home.start(&["--ephemeral", "--set", "brokerNmae=x"]);
    let (code, _, told) = strange.terminate();
    assert_eq!(code, Some(0));
    assert!(told.contains("unknown key \"brokerNmae\" is ignored; did you mean \"brokerName\"?"), "{told}");
}

/// `make start` runs the program that cargo has built, wherever that is.
#[test]
#[cfg_attr(windows, ignore = "needs Unix tools and paths")]
fn make_finds_what_was_built() {
    let mut make = Command::new("make");
    make.args(["-n", "start"]).current_dir(env!("CARGO_MANIFEST_DIR")).env("CARGO_TARGET_DIR", "/else/where");
    // These tests may have been started by `make` for another target.
    make.env_remove("BUILD_TARGET").env_remove("MAKEFLAGS");
    let Ok(told) = make.output() else {
        left_out("make start is not looked at, because there is no make");
        return;
    };
    assert!(out(&told).contains("exec /else/where/release/rmq-lite start"), "{}{}", out(&told), err(&told));
}

/// `run` starts a server for one command, which finds it through its environment, and exits as the command does.
#[test]
fn run_around_a_command() {
    let home = Home::new();
    let script = format!("for name in {}; do eval echo $name=\\$$name; done; exit 7", ENVIRONMENT.join(" "));
    let ran = home.run(&["run", "--", "sh", "-ec", &script]);
    assert_eq!(ran.status.code(), Some(7), "{}", err(&ran));
    assert_eq!(err(&ran), "", "what the command does not write is not there");
    let told = properties(&out(&ran));
    let addresses: Vec<&str> = ENVIRONMENT.iter().map(|name| told[*name].as_str()).collect();
    assert!(addresses.iter().all(|address| address.contains("127.0.0.1:")), "{told:?}");
    assert_eq!((addresses[0], addresses[0]), (addresses[1], addresses[2]));
    let left: Vec<_> = std::fs::read_dir(home.0.path()).unwrap().collect();
    assert!(left.is_empty(), "{left:?}");

    // The command can use the server, and can run a second one beside it.
    let program = program_in_shell();
    let nested =
        format!("{program} run -- sh -ec 'echo $NAMESRV_ADDR'; echo $NAMESRV_ADDR; {program} dlq list");
    let ran = home.run(&["run", "--timings", "apache", "--", "sh", "-ec", &nested]);
    assert_eq!(ran.status.code(), Some(0), "{}", err(&ran));
    let lines = out(&ran);
    let mut lines = lines.lines();
    assert_ne!(lines.next().unwrap(), lines.next().unwrap());

    // What a command that fails has left undone is told; one that succeeds may leave what it likes. The doctor says the same
    // while the server runs, and that it is no error.
    for (code, is_told) in [("0", false), ("7", true)] {
        let sends = format!(
            "{program} bench producer -t orders --messages 1 -q > /dev/null; {program} doctor && exit {code}"
        );
        let ran = home.run(&["run", "--", "sh", "-c", &sends]);
        let finding = "topic \"orders\" has 1 message that no consumer group has read yet";
        assert_eq!(ran.status.code(), code.parse().ok(), "{}", err(&ran));
        assert!(out(&ran).contains(&format!("note: {finding}\n")), "{}", out(&ran));
        assert_eq!(err(&ran).contains(&format!("  - {finding}\n")), is_told, "{}", err(&ran));
        assert!(is_told || err(&ran).is_empty(), "{}", err(&ran));
    }

    let strange = ["run", "--set", "brokerNmae=x"];
    let quiet = err(&home.run(&[&strange[..], &["--", "true"]].concat()));
    assert!(quiet.contains("did you mean \"brokerName\"?") && !quiet.contains(" INFO "), "{quiet}");
    let told = err(&home.run(&[&strange[..], &["--verbose", "--", "true"]].concat()));
    assert!(told.contains("did you mean \"brokerName\"?") && told.contains(" INFO "), "{told}");

    if cfg!(unix) {
        let killed = home.run(&["run", "--", "sh", "-c", "kill -9 $$"]);
        assert_eq!(killed.status.code(), Some(137), "as a shell says it");
    }
    let absent = home.run(&["run", "--", "no-such-program"]);
    assert_eq!(absent.status.code(), Some(2));
    assert!(err(&absent).contains("cannot run no-such-program"), "{}", err(&absent));
}

/// Twenty suites at once have twenty servers, each with its own messages only, and leave nothing.
#[test]
fn twenty_runs_at_once() {
    let home = Home::new();
    let program = program_in_shell();
    let script = |number: usize| {
        let send = format!("{program} bench producer -t t{number} --messages 5 -q > /dev/null");
        format!("{send} && {program} doctor")
    };
    let runs: Vec<Child> = (0..20)
        .map(|number| {
            let mut run = home.program(&["run", "--", "sh", "-c", &script(number)]);
            run.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
        })
        .collect();
    for (number, run) in runs.into_iter().enumerate() {
        let ran = run.wait_with_output().unwrap();
        let (said, found) = (out(&ran), format!("topic \"t{number}\" has 5 messages"));
        assert!(ran.status.success() && said.contains(&found), "{said} {}", err(&ran));
        assert_eq!(said.matches("no consumer group has read").count(), 1, "{said}");
    }
    let left: Vec<_> = std::fs::read_dir(home.0.path()).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert!(left.is_empty(), "{left:?}");
}

/// What a command needs and leaves: faults are there before it begins, and after a failure everything that the server knew.
#[test]
fn run_keeps_the_evidence() {
    let home = Home::new();
    let program = program_in_shell();
    let sends = format!("{program} bench producer -t orders --messages 1 -q > /dev/null");
    std::fs::write(home.path("faults.json"), r#"[{"name":"full","then":{"disk_full":true}}]"#).unwrap();
    let flags =
        ["run", "--keep-on-fail", "kept/here", "--junit", "report.xml", "--fault", "faults.json", "--"];
    let succeeds = home.run(&[&flags[..], &["sh", "-c", &format!("! {sends} 2> /dev/null")]].concat());
    assert_eq!((succeeds.status.code(), &*err(&succeeds)), (Some(0), ""));
    assert!(std::fs::read_to_string(home.path("report.xml")).unwrap().contains("failures=\"0\""));
    assert_eq!(std::fs::read_dir(home.path("kept/here")).unwrap().count(), 0);

    let flags = ["run", "--keep-on-fail", "kept", "--junit", "report.xml", "--", "sh", "-c"];
    let mut fails = home.program(&[&flags[..], &[&format!("{sends}; exit 3")]].concat());
    fails.env("GITHUB_ACTIONS", "true").env("GITHUB_STEP_SUMMARY", home.path("summary.md"));
    let fails = fails.output().unwrap();
    assert_eq!(fails.status.code(), Some(3), "{}", err(&fails));
    let finding = "1 message that no consumer group has read yet";
    for file in ["report.xml", "summary.md"] {
        let text = std::fs::read_to_string(home.path(file)).unwrap();
        assert!(text.contains(finding), "{file}: {text}");
    }
    let said = err(&fails);
    let kept =
        home.path(said.trim_end().rsplit_once("state was saved in ").unwrap_or_else(|| panic!("{said}")).1);
    let read = |name: &str| std::fs::read_to_string(kept.join(name)).unwrap();
    assert!(read("findings.txt").contains(finding) && read("server.log").contains(" INFO "));
    let messages = read("messages.txt");
    assert!(messages.starts_with("orders ") && messages.contains("Z stored\n"), "{messages}");
    assert!(kept.join("data/broker/commitlog").is_dir());
    let state = kept.join("state.jsonl");
    home.run(&["run", "--seed", state.to_str().unwrap(), "--keep-on-fail", "again", "--", "false"]);
    let again = std::fs::read_dir(home.path("again")).unwrap().next().unwrap().unwrap().path();
    let first = |text: &str| text.lines().next().unwrap().to_owned();
    assert_eq!(first(&std::fs::read_to_string(again.join("messages.txt")).unwrap()), first(&messages));

    std::fs::write(home.path("faults.json"), r#"{"name":"f","then":{"lse":true}}"#).unwrap();
    let wrong = home.run(&["run", "--fault", "faults.json", "--", "true"]);
    assert_eq!(wrong.status.code(), Some(2));
    assert!(err(&wrong).contains("cannot inject the faults in faults.json: ") && err(&wrong).contains("lse"));
}

/// Messages are sent, watched and consumed by hand: what a group is done with does not come again, and what it sends back does.
#[test]
fn messages_by_hand() {
    let home = Home::new();
    let server = home.start(&["--ephemeral"]);
    let run = |words: &[&str]| home.run(&[words, &["-n", server.text("namesrv")]].concat());
    let said = |words: &[&str]| {
        let ran = run(words);
        assert!(ran.status.success(), "{words:?}: {}", err(&ran));
        out(&ran)
    };
    let sent = said(&["send", "orders", "two books", "--tag", "new", "--key", "order-1", "--order-key", "a"]);
    assert!(sent.contains(" to topic \"orders\", queue "), "{sent}");
    assert!(said(&["send", "orders", "never", "--transaction", "rollback"]).contains("was rolled back"));
    said(&["send", "orders", "at once", "--transaction", "commit", "--property", "colour=red"]);
    let mut lines =
        home.program(&["send", "orders", "-", "--json-lines", "--json", "-n", server.text("namesrv")]);
    let mut lines = lines.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let text = "{\"body\": \"{\\\"id\\\": 7}\"}\n{\"body\": \"last\", \"tag\": \"old\"}\n";
    std::io::Write::write_all(&mut lines.stdin.take().unwrap(), text.as_bytes()).unwrap();
    let ended = lines.wait_with_output().unwrap();
    assert_eq!((ended.status.code(), out(&ended).lines().count()), (Some(0), 2));

    let bodies = |text: &str| {
        let mut bodies: Vec<String> =
            text.lines().map(|line| line.rsplit("  ").next().unwrap().to_owned()).collect();
        bodies.sort();
        bodies
    };
    let tail = said(&["tail", "orders"]);
    assert!(tail.contains("[new] order-1  two books"), "{tail}");
    assert_eq!(tail.lines().count(), 4, "{tail}");
    assert_eq!(said(&["tail", "--last", "1"]).lines().count(), 1);
    for (filter, count) in [
        (["--tag", "new"], 1),
        (["--sql", "colour = 'red'"], 1),
        (["--json-body", "id=7"], 1),
        (["--key", "x"], 0),
    ] {
        assert_eq!(said(&[&["tail", "orders"], &filter[..]].concat()).lines().count(), count, "{filter:?}");
    }
    let misspelt = run(&["tail", "order"]);
    assert!(err(&misspelt).contains("did you mean \"orders\"?"), "{}", err(&misspelt));

    let consume = ["consume", "orders", "--group", "billing"];
    let more = |flags: &[&str]| said(&[&consume, flags].concat());
    let all = bodies(&more(&["--peek"]));
    assert_eq!(all.len(), 4);
    assert_eq!(more(&["--count", "1", "--nack"]).lines().count(), 1);
    assert_eq!(more(&[]).lines().count(), 3, "it is behind the one that was sent back");
    assert_eq!(more(&[]), "");
    let none = run(&[&consume[..], &["--count", "1", "--timeout", "1ms"]].concat());
    assert_eq!(none.status.code(), Some(1));
    assert!(home.run(&["clock", "advance", "1m"]).status.success());
    assert_eq!(more(&["--count", "1"]).lines().count(), 1, "it comes again");
    said(&["offset", "reset", "billing", "--topic", "orders", "--to", "begin", "--yes"]);
    assert_eq!(more(&["--peek"]).lines().count(), 4, "who only looks leaves them to the group");
    assert_eq!(more(&[]).lines().count(), 4);
    assert_eq!(more(&[]), "", "it goes on where it was told to once");

    assert_eq!(more(&["--count", "0"]), "");
    let misspelt = run(&["consume", "order", "--group", "billing"]);
    assert!(!misspelt.status.success() && err(&misspelt).contains("did you mean \"orders\"?"));
    assert!(said(&["send", "orders", "later", "--delay", "2h"]).contains("sent delayed message"));
    // Whoever has seen enough closes the output, which is no failure.
    let mut tail = home.program(&["tail", "orders", "-n", server.text("namesrv")]);
    let mut tail = tail.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    drop(tail.stdout.take());
    let ended = tail.wait_with_output().unwrap();
    assert_eq!((ended.status.code(), err(&ended)), (Some(0), String::new()));
}

/// Whoever watches everything also sees topics that come later, and a topic that goes keeps nobody from the others.
#[test]
fn watching_everything() {
    let home = Home::new();
    let server = home.start(&["--ephemeral"]);
    let namesrv = ["-n", server.text("namesrv")];
    let send = |topic: &str, body: &str| {
        let sent = home.run(&[&["send", topic, body], &namesrv[..]].concat());
        assert!(sent.status.success(), "{}", err(&sent));
    };
    send("first", "one");
    let mut tail = home.program(&[&["tail", "-f"], &namesrv[..]].concat());
    let mut tail = tail.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(tail.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.next().unwrap().ends_with("  one"));
    assert!(home.run(&[&["topic", "delete", "first", "--yes"], &namesrv[..]].concat()).status.success());
    send("second", "two");
    assert!(lines.next().unwrap().ends_with("  two"));
    #[cfg(unix)]
    signal(tail.id(), "TERM");
    if cfg!(windows) {
        tail.kill().unwrap();
    }
    let _ = tail.wait();
}

/// A recording of one call by gRPC: a message to `orders`.
#[cfg(unix)]
fn grpc_call() -> String {
    let system = v2::SystemProperties { message_id: "m".to_owned(), ..v2::SystemProperties::default() };
    let message = v2::Message {
        topic: Some(v2::Resource { name: "orders".to_owned(), ..v2::Resource::default() }),
        system_properties: Some(system),
        body: "secret".into(),
        ..v2::Message::default()
    };
    let body = STANDARD.encode(v2::SendMessageRequest { messages: vec![message] }.encode_to_vec());
    let fields = serde_json::json!({"x-mq-client-id": "c"});
    let call = serde_json::json!({"at_ms": 0, "client": "c", "request": "SendMessage", "fields": fields, "body": body});
    call.to_string()
}

/// What clients asked is asked again of another server, where it leads to the same messages at the same times, without bodies
/// if these are nobody's business.
#[cfg(unix)]
#[test]
fn recorded_and_replayed() {
    for stop in ["INT", "TERM"] {
        record_and_replay(stop);
    }
}

#[cfg(unix)]
fn record_and_replay(stop: &str) {
    let home = Home::new();
    let server = home.start(&["--ephemeral", "--name", "first"]);
    let mut record = home.program(&["record", "--name", "first", "--redact", "bug.jsonl"]).spawn().unwrap();
    let clock = |words: &[&str]| home.run(&[&["clock", "--name", "first"], words].concat());
    let sends = |body_bytes: &str| {
        let namesrv = server.text("namesrv");
        let words = [
            "bench",
            "producer",
            "-n",
            namesrv,
            "-t",
            "orders",
            "--messages",
            "3",
            "-q",
            "--size",
            body_bytes,
        ];
        let sent = home.run(&words);
        assert!(sent.status.success(), "{}", err(&sent));
    };
    // The recorder may need a moment to be heard.
    while !home.path("bug.jsonl").exists() || std::fs::metadata(home.path("bug.jsonl")).unwrap().len() == 0 {
        sends("10");
    }
    std::fs::write(home.path("call.jsonl"), grpc_call()).unwrap();
    let called = home.run(&["replay", "--name", "first", "call.jsonl"]);
    assert!(out(&called).contains(" OK"), "{}", err(&called));
    // What it has not read yet when it is ended is in the file, too.
    signal(record.id(), "STOP");
    clock(&["advance", "2h"]);
    sends("77");
    signal(record.id(), stop);
    signal(record.id(), "CONT");
    assert!(record.wait().unwrap().success());
    let text = std::fs::read_to_string(home.path("bug.jsonl")).unwrap();
    assert!(text.contains("SEND_MESSAGE"), "{text}");
    assert!(text.contains(r#""code":"SUCCESS","took_ms":"#), "{text}");
    let body = STANDARD.encode([b'x'; 77]);
    assert_eq!(text.matches(&body).count(), 3, "{text}");
    let replay = format!("{} replay bug.jsonl", env!("CARGO_BIN_EXE_rmq-lite"));
    let again = home.run(&["run", "--keep-on-fail", "kept", "--", "sh", "-c", &format!("{replay}; exit 1")]);
    let sent = text.lines().filter(|line| line.contains("\"SEND_") || line.contains("\"SendMessage")).count();
    assert!(out(&again).contains(" SUCCESS"), "{} {}", out(&again), err(&again));
    let kept = std::fs::read_dir(home.path("kept")).unwrap().next().unwrap().unwrap().path();
    let messages = std::fs::read_to_string(kept.join("messages.txt")).unwrap();
    let bodies: Vec<&str> = messages.lines().filter(|line| line.starts_with("orders ")).collect();
    assert_eq!(bodies.len(), sent, "{messages}");
    assert!(bodies.iter().all(|line| line.trim_end_matches('x').ends_with(": ")), "{messages}");
    let state = std::fs::read_to_string(kept.join("state.jsonl")).unwrap();
    let ahead = state.lines().find_map(|line| line.split_once("\"aheadMs\":")).unwrap().1;
    assert!(ahead.trim_end_matches('}').parse::<i64>().unwrap() >= 7_200_000, "{ahead}");
}

/// The action for CI runs a command as its file says, once the program is installed.
#[test]
fn action_for_ci() {
    let home = Home::new();
    let action = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("action.yml")).unwrap();
    let step = action.lines().find_map(|line| line.trim().strip_prefix("- run: rmq-lite ")).unwrap();
    let mut bash = Command::new(BASH);
    bash.args(["-ec", &format!("{} {step}", program_in_shell())]).current_dir(home.0.path());
    bash.env("RUNNER_TEMP", home.0.path()).env("RUN", "echo at $NAMESRV_ADDR; exit 4");
    let ran = bash.output().unwrap();
    assert_eq!(ran.status.code(), Some(4), "{}", err(&ran));
    assert!(out(&ran).starts_with("at 127.0.0.1:"), "{}", out(&ran));
}

/// The commands of the page on testing do what it says, in its order.
#[test]
#[cfg_attr(windows, ignore = "needs Unix tools and paths")]
fn page_on_testing() {
    if !Path::new("/usr/bin/curl").exists() {
        return left_out("the commands of docs/testing.md need curl");
    }
    let home = Home::new();
    let page =
        std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/testing.md")).unwrap();
    let blocks: Vec<&str> =
        page.split("```sh\n").skip(1).map(|rest| rest.split("```").next().unwrap()).collect();
    assert!(blocks.len() > 5);
    let ran = home.run(&["run", "--", "sh", "-exc", &blocks.concat()]);
    assert_eq!(ran.status.code(), Some(0), "{}{}", out(&ran), err(&ran));
    assert!(std::fs::read_to_string(home.path("state.jsonl")).unwrap().contains("due in 2030"));
}

/// `run` passes a supervisor's SIGTERM on to its command, which can still use the server until it ends.
#[cfg(unix)]
#[test]
fn run_passes_the_signal_on() {
    let home = Home::new();
    let script = format!(
        "trap '{} dlq list && echo bye && exit 5' TERM; echo up; while :; do sleep 0.02; done",
        env!("CARGO_BIN_EXE_rmq-lite")
    );
    let mut command = home.program(&["run", "--", "sh", "-c", &script]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0).spawn().unwrap();
    let mut stdout = BufReader::new(child.stdout.take().unwrap());
    let mut line = String::new();
    stdout.read_line(&mut line).unwrap();
    assert_eq!(line, "up\n");
    signal(child.id(), "TERM");
    assert_eq!(child.wait().unwrap().code(), Some(5), "{}", rest(child.stderr.take().unwrap()));
    assert!(rest(stdout).ends_with("bye\n"));
}

/// A NameServer or a broker alone, by its subcommand and by the name of Apache's script: two NameServers both know the
/// broker, and Apache's ready lines and the lists of keys are printed.
#[cfg(unix)]
#[tokio::test]
async fn roles_by_the_names_of_scripts() {
    let home = Home::new();
    for name in ["mqnamesrv", "mqbroker", "mqproxy"] {
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_rmq-lite"), home.path(name)).unwrap();
    }
    let script = |name: &str, words: &[&str]| home.called(&home.path(name), words);
    std::fs::write(home.path("ns.conf"), "kvConfigPath=kv/one.json\norderMessageEnable=true\nlistenPort=0\n")
        .unwrap();
    let one = Started::of(script(
        "mqnamesrv",
        &["-c", "ns.conf", "--json", "--bind", "127.0.0.1", "-n", "without:1"],
    ));
    let other = Started::of(home.program(&[
        "namesrv",
        "--port",
        "0",
        "--json",
        "--bind",
        "127.0.0.1",
        "--set",
        "kvConfigPath=kv/other.json",
    ]));
    assert!(present(&one.said, "broker").is_null() && present(&one.said, "web").is_null());
    let config = ask(one.text("namesrv"), request::GET_NAMESRV_CONFIG, &[]).await;
    let config = properties(std::str::from_utf8(&config.body).unwrap());
    assert_eq!((&*config["orderMessageEnable"], &*config["kvConfigPath"]), ("true", "kv/one.json"));

    let both = format!("{};{}", one.text("namesrv"), other.text("namesrv"));
    std::fs::write(
        home.path("broker.conf"),
        "brokerName=b\nlistenPort=0\nstorePathRootDir=store\nbrokerIP1=127.0.0.1\n",
    )
    .unwrap();
    let mut broker = script("mqbroker", &["-c", "broker.conf", "--bind", "127.0.0.1", "-n", &both])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(broker.stdout.take().unwrap()).lines().map(Result::unwrap);
    let boot = lines.find(|line| line.contains("boot success")).expect("the line that scripts wait for");
    assert!(boot.starts_with("The broker[b, 127.0.0.1:"), "{boot}");
    assert!(
        boot.ends_with(&format!("] boot success. serializeType=JSON and name server is {both}")),
        "{boot}"
    );
    // The broker is ready when the first of the two knows it.
    for namesrv in [&one, &other] {
        until(namesrv.text("namesrv"), response::SUCCESS).await;
        assert_eq!(route(namesrv.text("namesrv"), "TBW102").await.queue_datas[0].broker_name, "b");
    }
    // A proxy that serves others leads 5.x clients to the broker.
    let mut proxy = script("mqproxy", &["--bind", "127.0.0.1", "--grpc-port", "0", "-n", &both]);
    let mut proxy = proxy.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(proxy.stdout.take().unwrap()).lines().map(Result::unwrap);
    let leads = lines.next().unwrap();
    std::fs::write(home.path("call.jsonl"), grpc_call()).unwrap();
    let mut replay = home.program(&["replay", "call.jsonl"]);
    replay.env("ROCKETMQ_ENDPOINTS", leads.split(' ').next().unwrap());
    let called = replay.env("RMQ_LITE_WEB", "-").env("RMQ_LITE_BROKER", "-").output().unwrap();
    assert!(out(&called).contains(" OK"), "{leads}: {}", err(&called));
    signal(proxy.id(), "TERM");
    assert!(proxy.wait().unwrap().success());

    signal(broker.id(), "TERM");
    assert!(broker.wait().unwrap().success());
    for namesrv in [&one, &other] {
        until(namesrv.text("namesrv"), response::TOPIC_NOT_EXIST).await;
    }

    let cores = std::thread::available_parallelism().unwrap().get();
    let all = properties(&out(&script("mqbroker", &["-c", "broker.conf", "-p"]).output().unwrap()));
    let important = properties(&out(&script("mqbroker", &["-c", "broker.conf", "-m"]).output().unwrap()));
    assert_eq!(
        (&*all["brokerName"], &*all["pullMessageThreadPoolNums"], &*all["fileReservedTime"]),
        ("b", &*(16 + 2 * cores).to_string(), "72")
    );
    assert_eq!((&*important["fileReservedTime"], important.get("pullMessageThreadPoolNums")), ("72", None));
    let keys = properties(&out(&script("mqnamesrv", &["-c", "ns.conf", "-p"]).output().unwrap()));
    assert_eq!(
        (&*keys["orderMessageEnable"], &*keys["deleteTopicWithBrokerRegistration"]),
        ("true", "false")
    );
    let refused = script("mqbroker", &["-c", "absent.conf"]).output().unwrap();
    assert_eq!(refused.status.code(), Some(2));
    assert!(err(&refused).starts_with("rmq-lite: cannot read the configuration file"), "{}", err(&refused));
}
