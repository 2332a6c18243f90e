//! `rmq-lite run`: the server around a command, its reports and its evidence.
//!
//! The command only prints its environment and waits, and the test acts as its workers. The libraries in `clients/` have
//! their own tests with real test runners.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use rmq_lite::testing::TestServer;
use serde_json::{Value, json};

use crate::cli::Home;
use crate::environment::with_slashes;
use crate::kit::LIMIT;

const PROGRAM: &str = env!("CARGO_BIN_EXE_rmq-lite");
const START_STATE: &str = "--seed seed.yaml --fault faults.yaml";

/// A home directory with the files of [`START_STATE`].
fn home() -> Home {
    let home = Home::new();
    fs::write(home.path("seed.yaml"), "- topic: orders\n  body: seeded\n").unwrap();
    fs::write(home.path("faults.yaml"), "- name: busy\n  then: {code: SYSTEM_BUSY}\n").unwrap();
    home
}

/// A `run` whose command waits for [`Run::finish`].
struct Run {
    child: Child,
    web: String,
    control: String,
    token: String,
}

impl Run {
    fn start(home: &Home, flags: &str) -> Self {
        Self::in_shell(home, &format!("exec rmq-lite run {flags}"))
    }

    fn in_shell(home: &Home, run: &str) -> Self {
        // A Windows program passes on only the three standard streams.
        let input = if cfg!(windows) { 0 } else { 3 };
        let command = format!("echo \"$RMQ_LITE_RUN $RMQ_LITE_WEB\"; read code <&{input}; exit $code");
        let mut shell = home.shell(&format!("exec 3<&0; {run} -- sh -c '{command}'"));
        let mut child =
            shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        assert!(!line.is_empty(), "{:?}", child.wait_with_output());
        let (variable, web) = line.split_once(' ').unwrap();
        let (control, token) = variable.split_once('/').unwrap();
        Self { child, web: web.trim().to_owned(), control: control.to_owned(), token: token.to_owned() }
    }

    fn send_line(&self, line: &str) -> Worker {
        let mut stream = TcpStream::connect(&self.control).unwrap();
        stream.set_read_timeout(Some(LIMIT)).unwrap();
        stream.write_all(line.as_bytes()).unwrap();
        let mut response = String::new();
        BufReader::new(&stream).read_line(&mut response).unwrap();
        let response: Value = serde_json::from_str(&response).unwrap();
        Worker { web: response["server"]["web"].as_str().unwrap_or_default().to_owned(), response, stream }
    }

    fn request(&self, request: &str) -> Worker {
        self.send_line(&format!("{}\n", json!({"token": self.token, "request": request})))
    }

    fn report_failed(&self, test: &str, web: &str) {
        let request = json!({"token": self.token, "request": "failed", "test": test, "web": web});
        assert_eq!(self.send_line(&format!("{request}\n")).response, json!({}));
    }

    /// Lets the command exit with this code, and returns the standard error of `run`.
    fn finish(mut self, code: i32) -> String {
        writeln!(self.child.stdin.as_ref().unwrap(), "{code}").unwrap();
        drop(self.child.stdin.take());
        let output = self.child.wait_with_output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(code), "{stderr}");
        stderr
    }
}

struct Worker {
    stream: TcpStream,
    response: Value,
    web: String,
}

impl Worker {
    /// Ends the lease, and waits until `run` has noticed.
    fn release(mut self) {
        self.stream.shutdown(Shutdown::Write).unwrap();
        assert_eq!(self.stream.read(&mut [0]).unwrap(), 0);
    }
}

/// Calls the HTTP API; with a null body by GET.
fn call(web: &str, path: &str, body: &Value) -> Value {
    let address = web.strip_prefix("http://").unwrap();
    let (method, body) = if body.is_null() { ("GET", String::new()) } else { ("POST", body.to_string()) };
    let mut stream = TcpStream::connect(address).unwrap();
    let headers =
        format!("Host: {address}\r\nContent-Type: application/json\r\nContent-Length: {}", body.len());
    stream
        .write_all(format!("{method} /api/v1/{path} HTTP/1.0\r\n{headers}\r\n\r\n{body}").as_bytes())
        .unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    assert!(head.contains(" 200 "), "{response}");
    serde_json::from_str(body).unwrap()
}

fn send(web: &str, body: &str) {
    call(web, "messages", &json!({"topic": "orders", "body": body}));
}

fn bodies(web: &str) -> Vec<String> {
    let found = call(web, "expect", &json!({"topic": "orders", "settle": "1ms"}));
    found["messages"].as_array().unwrap().iter().map(|it| it["body"].as_str().unwrap().to_owned()).collect()
}

fn assert_start_state(web: &str) {
    assert_eq!(bodies(web), ["seeded"]);
    assert_eq!(call(web, "faults", &Value::Null)["faults"][0]["name"], "busy");
}

fn names_in(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

/// Returns the one directory that `--keep-on-fail kept` has created.
fn evidence(home: &Home) -> PathBuf {
    let [name] = &names_in(&home.path("kept"))[..] else { panic!("one directory is expected") };
    home.path("kept").join(name)
}

#[test]
fn parallel_workers_are_isolated_and_all_get_the_seed_and_the_faults() {
    let home = home();
    let run = Run::start(&home, START_STATE);
    let (first, second) = (run.request("join"), run.request("join"));
    assert_eq!(first.web, run.web);
    assert_ne!(second.web, run.web);
    assert_start_state(&first.web);
    assert_start_state(&second.web);
    send(&first.web, "first");
    send(&second.web, "second");
    call(&second.web, "reset", &json!({}));
    assert_start_state(&second.web);
    assert_eq!(bodies(&first.web), ["seeded", "first"]);

    // A worker that exits frees its server, and the next one finds nothing of it.
    first.release();
    let third = run.request("join");
    assert_eq!(third.web, run.web);
    assert_start_state(&third.web);
    let data = PathBuf::from(second.response["server"]["data_dir"].as_str().unwrap());
    assert!(data.exists());
    second.release();
    assert!(!data.exists());

    // A lease that is still open does not outlive the command.
    let separate = run.request("separate");
    assert_start_state(&separate.web);
    assert_eq!(run.finish(0), "");
    assert_eq!(names_in(&home.path("")), ["faults.yaml", "seed.yaml"]);
}

#[test]
#[cfg_attr(windows, ignore = "needs /dev/stdin")]
fn a_copy_has_the_keys_but_not_the_files_of_the_original() {
    let home = home();
    let keys = "--set brokerName=mine --set storePathRootDir=$HOME/store --set storePathCommitLog=$HOME/log";
    let run = Run::in_shell(&home, &format!("cat seed.yaml | rmq-lite run {keys} --slave --seed /dev/stdin"));
    let (first, second) = (run.request("join"), run.request("join"));
    assert_eq!(first.web, run.web);
    send(&first.web, "first");
    assert_eq!(bodies(&second.web), ["seeded"], "a seed from a pipe reaches every copy");
    assert!(second.response["server"]["slave"].is_string());
    let address = second.response["server"]["namesrv"].as_str().unwrap();
    assert!(home.says(&format!("rmq-lite broker list -n {address}")).contains("mine"));
    run.finish(0);
}

#[test]
fn fixtures_never_get_a_store_that_had_data_before() {
    let home = home();
    home.says("rmq-lite run --data-dir data --seed seed.yaml -- true");
    let run = Run::start(&home, "--data-dir data");
    let worker = run.request("join");
    assert_ne!(worker.web, run.web);
    call(&worker.web, "reset", &json!({}));
    assert_eq!(bodies(&run.web), ["seeded"]);
    assert!(run.finish(0).contains("test fixtures will use temporary servers"));
}

#[test]
fn libraries_start_their_own_server_where_run_has_nothing_to_offer() {
    let home = home();
    let run = Run::start(&home, "");
    assert_eq!(run.request("separate").response, json!({}));
    assert_eq!(run.finish(0), "");
    for (flags, reason) in
        [("--headless", "`--headless` turns off"), ("--raft 1", "a Raft group cannot be reset")]
    {
        let run = Run::start(&home, flags);
        assert_eq!(run.request("join").response, json!({}));
        assert!(run.finish(0).contains(reason));
    }
}

#[test]
fn bad_requests_are_refused() {
    let home = home();
    let run = Run::start(&home, "--keep-on-fail kept");
    let other_token = json!({"token": "other", "request": "failed", "test": "t", "web": run.web});
    for (line, error) in [
        (format!("{other_token}\n"), "the token belongs to another run"),
        ("POST / HTTP/1.1\n".to_owned(), "cannot parse the request"),
        ("x".repeat(64 << 10), "at most 65536 bytes"),
    ] {
        let response = run.send_line(&line).response;
        assert!(response["error"].as_str().unwrap().contains(error), "{response}");
    }
    run.report_failed("on a server that is not of this run", "unknown");
    run.finish(1);
    assert!(!evidence(&home).join("tests").exists());
}

#[test]
fn evidence_of_each_failed_test_survives_the_next_reset() {
    let home = home();
    let run = Run::start(&home, "--keep-on-fail kept --junit report.xml");
    let (first, second) = (run.request("join"), run.request("join"));
    let long = "订单".repeat(200);
    let tests = [
        ("tests/test_a.py::test_b[1]", "tests-test_a.py-test_b-1"),
        ("tests/test_a.py::test_b(1)", "tests-test_a.py-test_b-1-2"),
        ("../../up", "up"),
        ("/..", "test"),
        ("a\n\0\u{1b}[2J", "a-2J"),
        (&*long, &long[..120]),
    ];
    for (number, (test, _)) in tests.iter().enumerate() {
        let worker = [&first, &second][number % 2];
        send(&worker.web, &format!("body {number}\nforged"));
        run.report_failed(test, &worker.web);
        call(&worker.web, "reset", &json!({}));
    }
    send(&second.web, "before the crash");
    drop(second.stream);
    let stderr = run.finish(1);

    let kept = evidence(&home);
    assert_eq!(names_in(&kept.join("tests")).len(), 6);
    for (number, (_, directory)) in tests.iter().enumerate() {
        let read = |name: &str| fs::read_to_string(kept.join("tests").join(directory).join(name)).unwrap();
        assert!(
            read("messages.txt").contains(&format!(": body {number}\\nforged\n")),
            "{}",
            read("messages.txt")
        );
        assert_eq!(read("messages.txt").matches("forged").count(), 1);
        assert!(read("findings.txt").contains("orders") && read("state.jsonl").contains("orders"));
        assert!(with_slashes(&stderr).contains(&format!("/tests/{directory}\n")), "{stderr}");
    }
    assert_eq!(fs::read_to_string(kept.join("tests/up/test.txt")).unwrap(), "../../up\n");
    assert!(fs::read_to_string(kept.join("workers/1/messages.txt")).unwrap().contains("before the crash"));
    assert!(stderr.contains("  after the failed test ../../up\n  - "), "{stderr}");
    assert!(fs::read_to_string(home.path("report.xml")).unwrap().contains("name=\"../../up: "));
}

/// Adds up the lengths of the files below a path, as an upload or an archive does.
fn apparent_bytes(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| apparent_bytes(&entry.unwrap().path())).sum(),
        Err(_) => fs::metadata(path).unwrap().len(),
    }
}

#[test]
fn the_kept_store_is_small_and_usable() {
    for (flags, brokers) in
        [("", 1), ("--slave", 2), ("--raft 3", 3), ("-c broker.conf --set maxIndexNum=500", 1)]
    {
        let home = home();
        fs::write(home.path("broker.conf"), "fileReservedTime=11\n").unwrap();
        let run = Run::start(&home, &format!("--keep-on-fail kept {flags}"));
        call(&run.web, "messages", &json!({"topic": "orders", "body": "early", "keys": ["k1"]}));
        call(&run.web, "messages", &json!({"topic": "orders", "body": "late", "delay": "47h"}));
        let stderr = run.finish(1);
        assert!(!stderr.contains("cannot shrink"), "{flags}: {stderr}");
        let bytes = apparent_bytes(&evidence(&home));
        assert!(bytes < brokers * (11 << 20), "{flags}: {bytes} bytes");

        fs::rename(evidence(&home).join("data"), home.path("data")).unwrap();
        let report = home.says("rmq-lite store check data");
        assert_eq!(report.matches("clean: ").count() as u64, brokers, "{flags}: {report}");
        let flags = if brokers > 1 { flags } else { "" };
        let again = Run::start(&home, &format!("--data-dir data --log warn {flags}"));
        let found = home.says("rmq-lite message list --data-dir data --topic orders --key k1");
        assert!(found.contains("early"), "{flags}: {found}");
        call(&again.web, "clock", &json!({"advance": "48h"}));
        call(&again.web, "await", &json!({"topic": "orders", "count": 2}));
        let stderr = again.finish(0);
        assert!(!stderr.contains("rebuilding the queue"), "{flags}: {stderr}");
    }
}

/// Choosing small files reads the configuration again, which would find a pipe empty.
#[test]
#[cfg_attr(windows, ignore = "needs /dev/stdin")]
fn keep_on_fail_applies_a_piped_configuration() {
    let home = home();
    let run = "echo brokerName=piped | rmq-lite run --keep-on-fail kept -c /dev/stdin";
    let stderr = home.refuses(&format!("{run} -- sh -c 'rmq-lite broker list > brokers.txt; exit 1'"));
    let brokers = fs::read_to_string(home.path("brokers.txt")).unwrap();
    assert!(brokers.contains("piped"), "{brokers}{stderr}");
    assert!(evidence(&home).join("data/broker/checkpoint").is_file(), "{stderr}");
}

#[test]
fn a_kept_log_longer_than_the_minimum_loses_nothing() {
    let home = home();
    let run = Run::start(&home, "--keep-on-fail kept");
    for _ in 0..200 {
        send(&run.web, &"x".repeat(50 << 10));
    }
    run.finish(1);
    assert!(apparent_bytes(&evidence(&home).join("data")) < 14 << 20);
    let report = home.says("rmq-lite store check kept/*/data");
    assert!(report.contains(" 200 messages in ") && report.contains("clean: "), "{report}");
}

#[test]
fn a_reset_frees_the_log_of_a_store_that_is_kept_later() {
    for count in [0, 200] {
        let home = home();
        let run = Run::start(&home, "--keep-on-fail kept");
        for _ in 0..400 {
            send(&run.web, &"x".repeat(50 << 10));
        }
        call(&run.web, "reset", &json!({}));
        let log = evidence(&home).join("data/broker/commitlog");
        assert!(!log.join(format!("{:020}", 0)).exists());
        for _ in 0..count {
            send(&run.web, &"y".repeat(50 << 10));
        }
        let stderr = run.finish(1);
        assert!(apparent_bytes(&log) <= 16 << 20, "{stderr}");

        fs::rename(evidence(&home).join("data"), home.path("data")).unwrap();
        let report = home.says("rmq-lite store check data");
        assert!(report.contains(&format!(" {count} messages in ")) && report.contains("clean: "), "{report}");
        let again = Run::start(&home, "--data-dir data");
        send(&again.web, "later");
        call(&again.web, "expect", &json!({"topic": "orders", "count": count + 1, "settle": "1ms"}));
        again.finish(0);
    }
}

/// A temporary store has most queues only in memory, and writes its tables later.
#[test]
fn a_kept_store_has_all_queues_and_groups() {
    for flags in ["", "--slave --set flushDiskType=SYNC_FLUSH", "--raft 3"] {
        let home = home();
        let run = Run::start(&home, &format!("--keep-on-fail kept {flags}"));
        for number in 0..50 {
            call(&run.web, "messages", &json!({"topic": format!("t{number}"), "body": "one"}));
        }
        home.says("rmq-lite consume t49 --group g --count 1 --data-dir kept/*/data");
        run.finish(1);

        fs::rename(evidence(&home).join("data"), home.path("data")).unwrap();
        let report = home.says("rmq-lite store check data");
        assert!(report.contains("clean: "), "{flags}: {report}");
        let again = Run::start(&home, &format!("--data-dir data {flags}"));
        for number in 0..50 {
            call(&again.web, "await", &json!({"topic": format!("t{number}"), "count": 1}));
        }
        let topic = call(&again.web, "topics/t49", &Value::Null);
        assert_eq!(
            (&topic["groups"][0]["group"], &topic["groups"][0]["lag"]),
            (&json!("g"), &json!(0)),
            "{flags}: {topic}"
        );
        again.finish(0);
    }
}

#[cfg(unix)]
#[test]
fn signals_do_not_interrupt_the_saving_of_a_kept_store() {
    use rustix::process::{Pid, Signal, kill_process};

    let home = home();
    let mut run = Run::start(&home, "--keep-on-fail kept");
    for number in 0..200 {
        call(&run.web, "messages", &json!({"topic": format!("t{number}"), "body": "one"}));
    }
    writeln!(run.child.stdin.as_ref().unwrap(), "1").unwrap();
    let began = std::time::Instant::now();
    while run.child.try_wait().unwrap().is_none() {
        assert!(began.elapsed() < LIMIT, "`run` does not end");
        kill_process(Pid::from_child(&run.child), Signal::INT).unwrap();
        std::thread::yield_now();
    }
    let stderr = String::from_utf8(run.child.wait_with_output().unwrap().stderr).unwrap();
    assert!(!stderr.contains("stopped without waiting"), "{stderr}");
    let topics = fs::read_to_string(evidence(&home).join("data/broker/config/topics.json")).unwrap();
    assert!(topics.contains("\"t199\"") && !evidence(&home).join("data/broker/abort").exists());
}

#[cfg(unix)]
#[test]
fn the_store_of_a_killed_run_opens() {
    let home = home();
    let mut run = Run::start(&home, "--keep-on-fail kept");
    send(&run.web, "one");
    run.child.kill().unwrap();
    run.child.wait().unwrap();

    fs::rename(evidence(&home).join("data"), home.path("data")).unwrap();
    let again = Run::start(&home, "--data-dir data");
    call(&again.web, "expect", &json!({"topic": "orders", "count": 1, "settle": "1ms"}));
    again.finish(0);
}

#[test]
fn a_store_outside_the_evidence_keeps_its_file_sizes() {
    let home = home();
    let run = Run::start(&home, "--keep-on-fail kept --data-dir data");
    send(&run.web, "hello");
    run.finish(1);
    assert_eq!(apparent_bytes(&home.path("data/broker/commitlog")), 1 << 30);
    assert!(!home.path("data/broker/config/broker.properties").exists());
}

#[test]
fn users_text_stays_text_in_every_report() {
    let home = home();
    let github = "GITHUB_ACTIONS=true GITHUB_STEP_SUMMARY=summary.md";
    let run =
        Run::in_shell(&home, &format!("{github} rmq-lite run --junit new/report.xml --keep-on-fail kept"));
    send(&run.web, "unread");
    run.report_failed(
        "a\n::error::b\r::error::c ##[error]d \u{1b}[2J \u{ffff} <img> | [e](f) & \"",
        &run.web,
    );
    let stderr = run.finish(1);
    let is_forged = |line: &str| line.trim_start().starts_with("::error::") || line.contains("##[");
    assert!(!stderr.split(['\n', '\r']).any(is_forged) && !stderr.contains('\u{1b}'), "{stderr}");
    let summary = fs::read_to_string(home.path("summary.md")).unwrap();
    assert!(summary.contains(r"&lt;img&gt; \| \[e\]\(f) &amp;"), "{summary}");
    assert!(summary.lines().skip(3).all(|row| row.starts_with('|') && row.ends_with('|')), "{summary}");
    let junit = fs::read_to_string(home.path("new/report.xml")).unwrap();
    assert!(junit.contains(r"\u001b[2J \uffff &lt;img&gt; | [e](f) &amp; &quot;: "), "{junit}");
}

#[test]
fn an_inherited_name_does_not_lead_commands_to_another_server() {
    let home = Home::new();
    let named = home.start(&["--name", "laptop"]);
    let data_dir = named.text("data_dir");
    let selections = [
        "RMQ_LITE_NAME=laptop rmq-lite run".to_owned(),
        format!("RMQ_LITE_DATA_DIR='{data_dir}' rmq-lite run --data-dir other"),
    ];
    for run in selections {
        home.says(&format!("{run} -- rmq-lite clock advance 2h"));
    }
    let clock: Value = serde_json::from_str(&home.says("rmq-lite clock --name laptop --json")).unwrap();
    assert_eq!(clock["skew_ms"], 0, "{clock}");
}

#[test]
fn spring_finds_the_server_and_gets_no_simple_consumer() {
    let home = home();
    for command in ["env", "rmq-lite env --data-dir data"] {
        let output = home.says(&format!("rmq-lite run --data-dir data -- {command}"));
        let value = |name: &str| {
            output
                .lines()
                .find_map(|line| line.trim_start_matches("export ").strip_prefix(name)?.strip_prefix('='))
        };
        for (spring, plain) in [
            ("SPRING_CLOUD_STREAM_ROCKETMQ_BINDER_NAME_SERVER", "NAMESRV_ADDR"),
            ("ROCKETMQ_PRODUCER_ENDPOINTS", "ROCKETMQ_ENDPOINTS"),
            ("ROCKETMQ_PUSH_CONSUMER_ENDPOINTS", "ROCKETMQ_ENDPOINTS"),
        ] {
            assert_eq!(value(spring), Some(value(plain).unwrap()), "{command}: {spring}");
        }
        // With this one the v5 starter fails in an application that has no simple consumer.
        assert_eq!(value("ROCKETMQ_SIMPLE_CONSUMER_ENDPOINTS"), None);
    }
}

#[test]
fn configuration_warnings_are_shown_without_the_log() {
    let stderr = Run::start(&home(), "--set brokerNmae=x").finish(0);
    assert!(stderr.contains("did you mean \"brokerName\"?") && !stderr.contains(" INFO "), "{stderr}");
}

#[test]
fn seed_and_fault_warnings_are_shown_once() {
    let home = home();
    fs::write(home.path("seed.yaml"), r#"{"kind": "message", "topic": "orders", "body": "PAID"}"#).unwrap();
    fs::write(home.path("faults.yaml"), "- {name: a, then: {lose: true}}\n".repeat(2)).unwrap();
    for log in ["", "--verbose"] {
        let run = Run::start(&home, &format!("{START_STATE} {log}"));
        run.request("separate").release();
        let stderr = run.finish(0);
        for warning in [
            "seed.yaml: line 1: `body` \"PAID\" is read as base64",
            "faults.yaml: line 2: fault \"a\" replaces the one on line 1",
        ] {
            assert_eq!(stderr.matches(warning).count(), 1, "{stderr}");
        }
    }
}

/// Runs itself under `run`, where it is a failing test with a [`TestServer`].
#[tokio::test]
async fn test_server_gets_the_seed_and_the_faults_and_leaves_evidence() {
    const NAME: &str = "run::test_server_gets_the_seed_and_the_faults_and_leaves_evidence";
    fn is_send<T: Send>(future: T) -> T {
        future
    }
    if std::env::var_os("IS_INNER_TEST").is_some() {
        let rmq = TestServer::start().await;
        rmq.ask("reset", json!({})).await;
        let web = rmq.server.endpoints().web.clone().unwrap();
        tokio::task::spawn_blocking(move || assert_start_state(&web)).await.unwrap();
        is_send(rmq.ask("await", json!({"topic": "orders", "count": 2, "timeout": "1ms"}))).await;
        return;
    }
    let (home, tests) = (home(), std::env::current_exe().unwrap());
    let mut words = vec!["run", "--keep-on-fail", "kept"];
    words.extend(START_STATE.split(' '));
    words.extend(["--", tests.to_str().unwrap(), "--exact", NAME, "--test-threads", "2"]);
    let output = home.called(Path::new(PROGRAM), &words).env("IS_INNER_TEST", "1").output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("1 of 2 matching messages"), "{output:?}");
    let messages = evidence(&home).join("tests").join(NAME.replace("::", "-")).join("messages.txt");
    assert!(fs::read_to_string(messages).unwrap().contains("seeded"));
}

#[test]
fn warnings_about_the_seed_are_shown_without_the_log() {
    let home = home();
    fs::write(home.path("old.jsonl"), "{\"kind\":\"message\",\"topic\":\"orders\",\"body\":\"book\"}\n")
        .unwrap();
    let stderr = Run::start(&home, "--seed old.jsonl").finish(0);
    assert!(stderr.starts_with("rmq-lite: old.jsonl: ") && stderr.contains("base64"), "{stderr}");
}

/// Sends four messages with a remoting client, so that chaos loses one response.
async fn send_four(worker: &Worker, topic: &str) {
    let (clock, life) = (rmq_lite::clock::Clock::new(), rmq_lite::lifecycle::Lifecycle::new());
    let address = worker.response["server"]["broker"].as_str().unwrap();
    let client = rmq_lite::remoting::client::Client::connect(address, &clock, &life).await.unwrap();
    for _ in 0..4 {
        client.call(crate::kit::send_request(topic, 0, "").with_body("x"), LIMIT).await.unwrap();
    }
}

#[tokio::test]
async fn chaos_applies_to_every_server_and_is_in_every_report() {
    let home = Home::new();
    let flags = "--chaos=7 --junit junit.xml --keep-on-fail kept";
    let line = format!("GITHUB_ACTIONS=true GITHUB_STEP_SUMMARY=summary.md exec rmq-lite run {flags}");
    let run = Run::in_shell(&home, &line);
    let (own, copy) = (run.request("join"), run.request("separate"));
    send_four(&own, "first").await;
    send_four(&copy, "second").await;
    assert_eq!(run.request("start_state").response["chaos"], 7);
    run.report_failed("pays", &copy.web);
    let stderr = run.finish(1);
    let read = |path: PathBuf| fs::read_to_string(path).unwrap();
    let kept = fs::read_dir(home.path("kept")).unwrap().next().unwrap().unwrap().path();
    let (junit, summary) = (read(home.path("junit.xml")), read(home.path("summary.md")).replace('\\', ""));
    for report in [&stderr, &junit, &summary] {
        assert!(report.contains("chaos seed 7 injected 2 events"), "{report}");
        assert!(report.contains(&format!("rmq-lite run {flags} -- sh -c")), "{report}");
        assert_eq!(report.matches("lost send response").count(), 1, "{report}");
        assert!(report.contains("pays: lost send response"), "{report}");
    }
    assert!(stderr.contains("::notice title=rmq-lite chaos::chaos seed 7"), "{stderr}");
    let all = read(kept.join("chaos.txt"));
    assert!(
        ["--chaos=7", "topic \"first\"", "topic \"second\""].iter().all(|part| all.contains(part)),
        "{all}"
    );
    assert!(read(kept.join("tests/pays/injected.txt")).contains("topic \"second\""));
}
