//! The responses of every HTTP operation to long and oversized input, and the memory that they take.
//!
//! [`OPERATIONS`] has a row for each operation of the OpenAPI document; an operation without one fails the first test. Parameters
//! and members of bodies are taken from the document, so new ones are tried without a change here.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use serde_json::{Value, json};

use crate::kit::{LIMIT, pull_request, send_request};
use crate::user_text::{ServerProcess, heartbeat, succeed};

/// By how much one operation may raise the peak of the server's memory.
const ROOM_KB: usize = 64 << 10;

/// Method, path, and a body that does not make the server wait. Operations that remove the test's data come last.
const OPERATIONS: &[(&str, &str, &str)] = &[
    ("GET", "/healthz", ""),
    ("GET", "/readyz", ""),
    ("GET", "/metrics", ""),
    ("GET", "/api/v1/openapi.json", ""),
    ("GET", "/api/v1/overview", ""),
    ("GET", "/api/v1/cluster", ""),
    ("GET", "/api/v1/doctor", ""),
    ("GET", "/api/v1/topics", ""),
    ("GET", "/api/v1/topics/{topic}", ""),
    ("GET", "/api/v1/topics/{topic}/messages", ""),
    ("GET", "/api/v1/groups", ""),
    ("GET", "/api/v1/groups/{group}", ""),
    ("GET", "/api/v1/groups/{group}/clients/{client}", ""),
    ("GET", "/api/v1/clients", ""),
    ("GET", "/api/v1/dead-letters", ""),
    ("GET", "/api/v1/dead-letters/{group}", ""),
    ("GET", "/api/v1/messages", ""),
    ("GET", "/api/v1/messages/{id}", ""),
    ("GET", "/api/v1/messages/{id}/record", ""),
    ("GET", "/api/v1/timeline", ""),
    ("GET", "/api/v1/events", ""),
    ("GET", "/api/v1/requests", ""),
    ("GET", "/api/v1/lesson", ""),
    ("GET", "/api/v1/lessons", ""),
    ("GET", "/api/v1/locks", ""),
    ("GET", "/api/v1/acl/explain", ""),
    ("GET", "/api/v1/acl/recordings/stream", ""),
    ("GET", "/api/v1/acl/recordings/{id}", ""),
    ("GET", "/api/v1/history", ""),
    ("GET", "/api/v1/transactions", ""),
    ("GET", "/api/v1/delayed", ""),
    ("GET", "/api/v1/clock", ""),
    ("GET", "/api/v1/faults", ""),
    ("GET", "/api/v1/replication", ""),
    ("GET", "/api/v1/snapshots", ""),
    ("GET", "/api/v1/export", ""),
    ("GET", "/api/v1/session", ""),
    ("POST", "/api/v1/session", r#"{"name": "s", "password": "p"}"#),
    ("DELETE", "/api/v1/session", ""),
    ("POST", "/api/v1/acl/users", r#"{"name": "s", "password": "p"}"#),
    ("PUT", "/api/v1/acl/users/{name}", "{}"),
    ("POST", "/api/v1/acl/users/{name}/policies", r#"{"policies": [{"resource": "*", "actions": ["Pub"]}]}"#),
    ("GET", "/api/v1/acl/users", ""),
    ("DELETE", "/api/v1/acl/users/{name}/policies", ""),
    ("DELETE", "/api/v1/acl/users/{name}", ""),
    ("GET", "/api/v1/acl", ""),
    ("GET", "/api/v1/acl/denials", ""),
    ("DELETE", "/api/v1/acl/denials", ""),
    ("POST", "/api/v1/await", r#"{"topic": "T", "timeout": "1ms"}"#),
    ("POST", "/api/v1/expect", r#"{"topic": "T", "min": 1, "settle": "1ms", "timeout": "1ms"}"#),
    ("POST", "/api/v1/idle", r#"{"timeout": "1ms"}"#),
    ("POST", "/api/v1/messages", r#"{"topic": "T", "body": "m"}"#),
    ("POST", "/api/v1/lesson", r#"{"name": "n", "title": "t", "language": "en", "steps": [], "parts": []}"#),
    ("POST", "/api/v1/lesson/control", r#"{"action": "stop"}"#),
    ("POST", "/api/v1/transactions/{id}", r#"{"topic": "T", "decision": "commit"}"#),
    ("POST", "/api/v1/delayed/{id}", r#"{"topic": "T", "end": "deliver"}"#),
    ("POST", "/api/v1/dead-letters/{group}/resend", "{}"),
    ("POST", "/api/v1/dead-letters/{group}/purge", "{}"),
    ("POST", "/api/v1/groups/{group}/clone", r#"{"to": "copy"}"#),
    ("POST", "/api/v1/groups/{group}/offsets", r#"{"topic": "T", "to": "begin"}"#),
    ("POST", "/api/v1/groups/{group}/clients/{client}/consume", r#"{"id": "ID"}"#),
    ("DELETE", "/api/v1/groups/{group}/clients/{client}", ""),
    ("PUT", "/api/v1/groups/{group}", "{}"),
    ("GET", "/api/v1/topics/{topic}/lite-topics", ""),
    ("PUT", "/api/v1/topics/{topic}", "{}"),
    (
        "POST",
        "/api/v1/faults",
        r#"{"name": "f", "at": {"request": "PEEK_MESSAGE"}, "then": {"delay": "1ms"}}"#,
    ),
    ("DELETE", "/api/v1/faults/{name}", ""),
    ("DELETE", "/api/v1/faults", ""),
    ("POST", "/api/v1/replication", "{}"),
    ("POST", "/api/v1/clock", "{}"),
    ("POST", "/api/v1/snapshot", r#"{"name": "s"}"#),
    ("POST", "/api/v1/restore", r#"{"name": "s"}"#),
    ("DELETE", "/api/v1/snapshots/{name}", ""),
    ("POST", "/api/v1/seed", r#"{"topic": "T", "body": "m"}"#),
    ("POST", "/api/v1/topics/{topic}/compact", "{}"),
    ("POST", "/api/v1/topics/{topic}/empty", "{}"),
    ("DELETE", "/api/v1/groups/{group}", ""),
    ("DELETE", "/api/v1/topics/{topic}", ""),
    ("POST", "/api/v1/reset", "{}"),
];

/// A response whose head has been read.
pub struct Http {
    pub status: u16,
    head: String,
    pub rest: BufReader<TcpStream>,
}

impl Http {
    pub fn get(server: &ServerProcess, target: &str) -> Self {
        Self::send(server, "GET", target, "", "")
    }

    /// Uses HTTP/1.0, whose responses have no chunks and end with the connection.
    fn send(server: &ServerProcess, method: &str, target: &str, headers: &str, body: &str) -> Self {
        let mut stream = TcpStream::connect(server.endpoint("web").trim_start_matches("http://")).unwrap();
        stream.set_read_timeout(Some(LIMIT)).unwrap();
        let length = if headers.contains("Content-Length") {
            String::new()
        } else {
            format!("Content-Length: {}\r\n", body.len())
        };
        let request = format!(
            "{method} {target} HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json\r\n{length}{headers}\r\n{body}"
        );
        stream.write_all(request.as_bytes()).unwrap();
        let (mut rest, mut head) = (BufReader::new(stream), String::new());
        while !head.ends_with("\r\n\r\n") {
            let read = rest.read_line(&mut head);
            assert!(matches!(read, Ok(1..)), "no response to {method} {target:.80} {body:.200}: {read:?}");
        }
        Self { status: head.split(' ').nth(1).unwrap().parse().unwrap(), head, rest }
    }

    pub fn body(mut self) -> String {
        let mut body = Vec::new();
        self.rest.read_to_end(&mut body).unwrap();
        String::from_utf8_lossy(&body).into_owned()
    }

    /// Returns the status and the detail of a response that must be a problem.
    fn problem(self, what: &str) -> (u16, String) {
        assert!(self.head.contains("application/problem+json"), "{what}: {}", self.head);
        let status = self.status;
        let problem: Value = serde_json::from_str(&self.body()).unwrap();
        let mut texts = problem["params"].as_object().unwrap().values().filter_map(Value::as_str);
        assert!(texts.all(|text| text.len() <= 2_048 + '…'.len_utf8()), "{what}: a parameter is not cut");
        (status, problem["detail"].as_str().unwrap().to_owned())
    }

    fn assert_names_limit(self, what: &str, wanted_status: u16, limit: usize) {
        let (status, detail) = self.problem(what);
        assert!(
            status == wanted_status
                && ["at most", "limit of"].iter().any(|words| detail.contains(&format!("{words} {limit} "))),
            "{what}: {status} {detail}"
        );
    }
}

/// Returns the highest memory use that the server has had, where the system reports it.
fn peak_kb(server: &ServerProcess) -> usize {
    if !cfg!(target_os = "linux") {
        return 0;
    }
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.child.id())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.trim().trim_end_matches(" kB").parse().unwrap()
}

fn resolved<'a>(document: &'a Value, part: &'a Value) -> &'a Value {
    part["$ref"].as_str().map_or(part, |place| document.pointer(&place[1..]).unwrap())
}

/// Returns the names of the members that a body of this schema may have.
fn members(document: &Value, schema: &Value) -> BTreeSet<String> {
    let schema = resolved(document, schema);
    let own = schema["properties"].as_object().into_iter().flat_map(|members| members.keys().cloned());
    let choices = ["oneOf", "anyOf"].into_iter().filter_map(|key| schema[key].as_array()).flatten();
    own.chain(choices.flat_map(|one| members(document, one))).collect()
}

/// Fills the names into a path. The client does not exist, so that the server does not wait for it.
fn filled(path: &str) -> String {
    let names = [("{topic}", "T"), ("{group}", "g"), ("{client}", "nobody"), ("{id}", "ID"), ("{name}", "s")];
    names.iter().fold(path.to_owned(), |path, (name, value)| path.replace(name, value))
}

/// Returns targets and bodies within the limits of a request, in each of which one value is as long or as large as can be.
fn extreme_requests(document: &Value, method: &str, path: &str, body: &str) -> Vec<(String, String)> {
    let operation = &document["paths"][path][method.to_lowercase()];
    let (target, long) = (filled(path), "x".repeat(15_000));
    let mut requests = Vec::new();
    for parameter in operation["parameters"].as_array().into_iter().flatten().map(|it| resolved(document, it))
    {
        let name = parameter["name"].as_str().unwrap();
        for value in [&*long, "9223372036854775807", "-9223372036854775808", "%00%ff"] {
            let target = match parameter["in"].as_str() {
                Some("path") => filled(&path.replace(&format!("{{{name}}}"), value)),
                _ => format!("{target}?{name}={value}"),
            };
            requests.push((target, body.to_owned()));
        }
    }
    if body.is_empty() {
        requests.push((format!("{target}?{}", "a=b&".repeat(3_500)), String::new()));
        return requests;
    }
    let values = [
        json!("x".repeat(60_000)),
        json!("(".repeat(60_000)),
        json!("9223372036854775807d"),
        json!(i64::MAX),
        json!(i32::MAX),
        json!(vec!["k"; 15_000]),
        Value::Object((0..5_000).map(|number| (number.to_string(), "v".into())).collect()),
    ];
    for name in members(document, &operation["requestBody"]["content"]["application/json"]["schema"]) {
        for value in &values {
            let mut body: Value = serde_json::from_str(body).unwrap();
            body[&name] = value.clone();
            requests.push((target.clone(), body.to_string()));
        }
    }
    let malformed = ["[".repeat(60_000), "{\"a\":".repeat(12_000), format!("[{}{{}}]", "{},".repeat(20_000))];
    requests.extend(malformed.map(|body| (target.clone(), body)));
    requests
}

#[tokio::test]
async fn every_operation_bounds_its_input() {
    let server = ServerProcess::start(&[]);
    let document: Value = serde_json::from_str(&Http::get(&server, "/api/v1/openapi.json").body()).unwrap();
    let paths = document["paths"].as_object().unwrap().iter();
    let described: BTreeSet<_> = paths
        .flat_map(|(path, methods)| {
            methods.as_object().unwrap().keys().map(move |method| format!("{} {path}", method.to_uppercase()))
        })
        .collect();
    let table: BTreeSet<_> = OPERATIONS.iter().map(|(method, path, _)| format!("{method} {path}")).collect();
    assert!(
        table == described,
        "OPERATIONS and the document differ in {:?}",
        table.symmetric_difference(&described)
    );

    let client = server.client().await;
    let properties = format!("UNIQ_KEY\u{1}ID\u{2}TAGS\u{1}{}\u{2}", "t".repeat(15_000));
    succeed(&client, send_request("T", 0, &properties).with_body("m")).await;
    succeed(&client, heartbeat("c", "g", &[("T", &"s".repeat(15_000))])).await;
    let (oversized, many_headers) = ("x".repeat(100_000), "A: b\r\n".repeat(65));
    let mut faults = Vec::new();
    for (method, path, body) in OPERATIONS {
        let (what, target, before_kb) = (format!("{method} {path}"), filled(path), peak_kb(&server));
        let send =
            |target: &str, headers: &str, body: &str| Http::send(&server, method, target, headers, body);
        send(&format!("{target}?{}", &oversized[..20_000]), "", "").assert_names_limit(&what, 431, 16_384);
        send(&target, &many_headers, "").assert_names_limit(&what, 431, 64);
        let body_bytes_max = if path.ends_with("/seed") { 64 << 20 } else { 64 << 10 };
        let announced = "Content-Length: 1000000000000\r\nExpect: 100-continue\r\n";
        send(&target, announced, "").assert_names_limit(&what, 413, body_bytes_max);
        if oversized.len() > body_bytes_max {
            send(&target, "", &oversized).assert_names_limit(&what, 413, body_bytes_max);
        }
        for (target, body) in extreme_requests(&document, method, path, body) {
            let (what, response) = (format!("{method} {target:.80} {body:.120}"), send(&target, "", &body));
            if response.status >= 400 {
                let (status, detail) = response.problem(&what);
                faults.extend((status >= 500).then(|| format!("{what}: {status} {detail:.200}")));
            }
        }
        let grown_kb = peak_kb(&server).saturating_sub(before_kb);
        faults.extend((grown_kb > ROOM_KB).then(|| format!("{what}: {grown_kb} KB")));
    }
    faults.extend(server.log().lines().filter(|line| line.contains("panicked")).map(str::to_owned));
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[tokio::test]
async fn listeners_of_requests_are_bounded_in_number_and_bytes() {
    let server = ServerProcess::start(&[]);
    let listeners: Vec<_> = (0..16).map(|_| Http::get(&server, "/api/v1/requests")).collect();
    assert!(listeners.iter().all(|listener| listener.status == 200));
    Http::get(&server, "/api/v1/requests").assert_names_limit("one more listener", 503, 16);
    // The topic is forbidden, so the store's files do not count as memory.
    let send = send_request("rmq_sys_wheel_timer", 0, "").with_body(vec![b'x'; 2 << 20]);
    let (client, before_kb) = (server.client().await, peak_kb(&server));
    for _ in 0..80 {
        client.call(send.clone(), LIMIT).await.unwrap();
    }
    let grown_kb = peak_kb(&server).saturating_sub(before_kb);
    assert!(grown_kb < 160 << 10, "{grown_kb} KB");
}

/// Comparing each pair of these tags letter by letter would outlast the limit of a call many times.
#[tokio::test]
async fn the_doctor_bounds_its_work_and_says_so() {
    let server = ServerProcess::start(&[]);
    let client = server.client().await;
    let tag = |number: usize| {
        format!("{}-{}", "t".repeat(30_000), char::from(b'a' + number as u8).to_string().repeat(9))
    };
    for number in 0..20 {
        succeed(&client, send_request("T", 0, &format!("TAGS\u{1}{}\u{2}", tag(number))).with_body("m"))
            .await;
    }
    succeed(&client, pull_request("T", 0, 19, "*", 0)).await;
    let findings = || {
        let body = Http::get(&server, "/api/v1/doctor").body();
        assert!(body.len() < 100_000, "{} bytes", body.len());
        body
    };
    succeed(&client, heartbeat("c", "g", &[("T", &format!("x{}", tag(3)))])).await;
    let found = findings();
    assert!(found.contains("misspelt-filter") && !found.contains("check-incomplete"), "{found}");

    let many: Vec<String> = (0..100).map(|number| format!("{number:03}{}", tag(25))).collect();
    succeed(&client, heartbeat("c", "a", &[("T", &many.join("||"))])).await;
    assert!(findings().contains("did not check all subscriptions"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_clock_request_is_not_logged_as_a_change() {
    let mut server = crate::model::process::Process::start(&[]).await;
    assert_eq!(server.try_http("POST", "clock", r#"{"advance": "5"}"#.to_owned()).await.0, 400);
    server.advance("7s").await;
    server.stop();
    let log = server.log();
    let changes: Vec<_> = log.lines().filter(|line| line.contains(r#"{"advance""#)).collect();
    assert!(matches!(changes[..], [only] if only.contains("7s")), "{log}");
}
