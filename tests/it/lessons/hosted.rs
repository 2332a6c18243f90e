//! Lessons that are controlled over HTTP, as the console does it: on an ordinary server, and beside `rmq-lite demo`.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::ASKED;
use crate::cli::Home;
use crate::kit::LIMIT;
use crate::pty::Terminal;

/// The console of a server, by its URL.
struct Console(String);

impl Console {
    /// Uses HTTP/1.0, whose responses have no chunks.
    fn send(&self, request: &str, body: &str) -> BufReader<TcpStream> {
        let mut stream = TcpStream::connect(self.0.trim_start_matches("http://")).unwrap();
        stream.set_read_timeout(Some(LIMIT)).unwrap();
        let head =
            format!("Host: localhost\r\nContent-Type: application/json\r\nContent-Length: {}", body.len());
        stream.write_all(format!("{request} HTTP/1.0\r\n{head}\r\n\r\n{body}").as_bytes()).unwrap();
        BufReader::new(stream)
    }

    fn call(&self, request: &str, body: &str) -> Value {
        let mut response = String::new();
        self.send(request, body).read_to_string(&mut response).unwrap();
        serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
    }

    fn control(&self, request: &Value) -> Value {
        self.call("POST /api/v1/lesson/control", &request.to_string())
    }

    fn click(&self, action: &str) {
        assert_eq!(self.control(&json!({"action": action})), json!({}));
    }

    fn start(&self, name: &str, language: &str) {
        assert_eq!(self.control(&json!({"action": "start", "name": name, "language": language})), json!({}));
    }

    /// Returns the first slide, from the current one on, that satisfies a condition.
    fn slide(&self, is_wanted: impl Fn(&Value) -> bool) -> Value {
        // Keep-alive lines prevent the read timeout.
        let deadline = std::time::Instant::now() + LIMIT;
        let lines = self.send("GET /api/v1/lesson", "").lines().map(Result::unwrap);
        let lines = lines.take_while(|_| std::time::Instant::now() < deadline);
        let mut slides = lines.filter_map(|line| serde_json::from_str(line.strip_prefix("data:")?).ok());
        slides.find(|slide| is_wanted(slide)).unwrap()
    }

    /// Waits until a step of the lesson with this title is complete.
    fn step(&self, title: &str, number: usize) -> Value {
        self.slide(|slide| {
            slide["title"] == title
                && slide["steps"].as_array().unwrap().len() == number
                && slide["state"] != "running"
        })
    }
}

/// Starts a server that stops when its input closes.
fn start(home: &Home) -> (Child, Console) {
    let mut shell = home.shell("exec rmq-lite start --free-ports --json --log off --until-stdin-closes");
    let mut server = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(server.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let endpoints: Value = serde_json::from_str(&line).unwrap();
    (server, Console(endpoints["web"].as_str().unwrap().to_owned()))
}

/// Returns the process and the data directory of the lesson's server.
fn lesson_server(home: &Home) -> (Pid, std::path::PathBuf) {
    let status: Value = serde_json::from_str(&home.says("rmq-lite status --json --name demo")).unwrap();
    let pid = Pid::from_raw(status["pid"].as_i64().unwrap() as i32).unwrap();
    (pid, status["data_dir"].as_str().unwrap().into())
}

/// A lesson that freezes and advances its clock leaves the server's topics and clock alone, and only one runs at a time.
#[test]
fn a_server_runs_a_lesson_beside_its_own_data() {
    let home = Home::new();
    let (mut server, console) = start(&home);
    home.says("rmq-lite send mine later --delay 1h");
    let topics = home.says("rmq-lite mqadmin topicList");
    assert_eq!(console.call("GET /api/v1/lessons", "")["lessons"].as_array().unwrap().len(), 13);
    assert_eq!(console.control(&json!({"action": "next"}))["code"], "lesson-not-running");
    assert_eq!(console.control(&json!({"action": "start", "name": "--help"}))["code"], "lesson-not-found");

    console.start("delay", "en");
    // One click more than there are steps: the console cannot end a lesson by accident.
    for _ in 0..5 {
        console.click("next");
    }
    let last = console.step("Delayed messages", 5);
    assert_eq!((&last["state"], &last["step_count"]), (&json!("finished"), &json!(5)), "{last}");
    assert_eq!(console.call("GET /api/v1/lessons", "")["running"], "delay");
    assert_eq!(console.call("GET /api/v1/clock", "")["skew_ms"], 0);
    assert_eq!(console.call("GET /api/v1/delayed", "")["messages"].as_array().unwrap().len(), 1);
    assert_eq!(home.says("rmq-lite mqadmin topicList"), topics);

    let (pid, first_dir) = lesson_server(&home);
    console.click("back");
    console.step("Delayed messages", 4);
    assert!(!first_dir.exists());
    console.start("delay", "zh");
    console.step("延时消息", 4);
    console.click("restart");
    console.step("延时消息", 1);
    console.start("pop", "en");
    console.step("POP consumption", 1);
    let (same_pid, dir) = lesson_server(&home);
    assert_eq!(same_pid, pid);

    console.click("stop");
    assert!(!dir.exists() && console.slide(|_| true).is_null());
    console.start("pop", "en");
    console.step("POP consumption", 1);
    let (_, dir) = lesson_server(&home);
    drop(server.stdin.take());
    assert!(server.wait().unwrap().success() && !dir.exists());
}

/// A lesson whose process is killed says so and can be restarted; one whose server is killed exits by itself.
#[test]
fn crashes_leave_no_lesson_behind() {
    let home = Home::new();
    let (mut server, console) = start(&home);
    console.start("pop", "en");
    console.step("POP consumption", 1);
    kill_process(lesson_server(&home).0, Signal::KILL).unwrap();
    assert!(console.slide(|slide| slide["state"] == "failed").to_string().contains("exited unexpectedly"));
    console.click("restart");
    let slide = console.slide(|slide| slide["state"] == "waiting");

    let mut stream = Console(slide["console"].as_str().unwrap().to_owned()).send("GET /api/v1/lesson", "");
    stream.read_line(&mut String::new()).unwrap();
    server.kill().and_then(|()| server.wait()).unwrap();
    let ending = stream.lines().take(100).find_map(Result::err);
    assert!(ending.is_none_or(|cause| cause.kind() == std::io::ErrorKind::ConnectionReset));
}

/// The console advances a lesson at a terminal, and a second lesson suggests commands for its own server.
#[test]
fn the_console_controls_a_terminal() {
    let mut terminal = Terminal::run("demo delay --fast --step --lang en", 80);
    let shown = terminal.answer("", ASKED);
    let console = Console(shown.split_whitespace().last().unwrap().to_owned());
    console.click("next");
    assert!(terminal.answer("", ASKED).contains("step 2 of 5"));

    let second = crate::environment::command("demo delay --lang en", terminal.home.path()).output().unwrap();
    assert!(String::from_utf8(second.stdout).unwrap().contains("advance 1m --name demo-2\n"));
    console.click("back");
    let again = terminal.answer("", ASKED);
    assert!(again.contains("step 1 of 5") && again.contains("advance 1m --name demo\n"), "{again}");
    assert_eq!(terminal.end("q"), Some(0));
}
