//! Access control of the HTTP API: every operation needs credentials and its permission, and shows nothing of other topics.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use base64::Engine as _;
use rmq_lite::config::{Choices, Role, Settings, WebChanges};
use rmq_lite::wire::code::request;
use rmq_lite_acl::Credentials;
use serde_json::{Value, json};

use crate::kit::{LIMIT, pull_request, request};
use crate::user_text::{ServerProcess, heartbeat, succeed};

mod sessions;
mod users;

const ACL: &str = "
users:
  - {name: admin, password: admin-secret, type: Super}
  - {name: nobody, password: nobody-secret}
  - name: operator
    password: operator-secret
    policies: {resource: 'Cluster:*', actions: [Get, Update]}
  - name: app
    password: app-secret
    policies:
      - {resource: Topic:orders, actions: [Pub, Sub]}
      - {resource: Group:billing, actions: Sub}
  - name: almost
    password: almost-secret
    policies:
      - {resource: '*', actions: All}
      - {resource: Topic:private, actions: All, decision: Deny}
      - {resource: 'Topic:%DLQ%auditors', actions: All, decision: Deny}
      - {resource: Group:auditors, actions: All, decision: Deny}
";

/// In the body, tag, key and a property of every message of the topic `private`.
const MARKER: &str = "MARKER";

struct Api {
    server: ServerProcess,
    _directory: tempfile::TempDir,
}

/// A response whose head has been read.
struct Response {
    status: u16,
    head: String,
    rest: BufReader<TcpStream>,
}

impl Response {
    fn text(mut self) -> String {
        let mut body = Vec::new();
        self.rest.read_to_end(&mut body).unwrap();
        String::from_utf8_lossy(&body).into_owned()
    }

    /// Returns the status with the problem's code, such as `403 permission-denied`, or `200`.
    fn outcome(self) -> String {
        let status = self.status;
        if status == 200 {
            return status.to_string();
        }
        let problem: Value = serde_json::from_str(&self.text()).unwrap();
        format!("{status} {}", problem["code"].as_str().unwrap())
    }

    /// Returns a stream up to the first line with `text`.
    fn read_until(&mut self, text: &str) -> String {
        let mut read = String::new();
        while !read.contains(text) {
            assert!(self.rest.read_line(&mut read).unwrap() > 0, "the stream ended without {text}: {read}");
        }
        read
    }
}

fn basic(name: &str, password: &str) -> String {
    format!("Basic {}", base64::engine::general_purpose::STANDARD.encode(format!("{name}:{password}")))
}

impl Api {
    fn start(flags: &[&str]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("acl.yml");
        std::fs::write(&file, ACL).unwrap();
        let server = ServerProcess::start(&[&["--acl", file.to_str().unwrap()], flags].concat());
        Self { server, _directory: directory }
    }

    fn without_file(flags: &[&str]) -> Self {
        Self { server: ServerProcess::start(flags), _directory: tempfile::tempdir().unwrap() }
    }

    /// Sends `operation`, such as `GET /topics`, by HTTP/1.0, whose responses have no chunks. `sender` is a user of [`ACL`], the
    /// value of an `Authorization` header, or empty.
    fn send(&self, sender: &str, operation: &str, body: impl AsRef<[u8]>) -> Response {
        let (method, target) = operation.split_once(' ').unwrap();
        let prefix = if ["/healthz", "/readyz", "/metrics", "/"].contains(&target) { "" } else { "/api/v1" };
        let authorization = match sender {
            "" => String::new(),
            _ if sender.contains(' ') => format!("Authorization: {sender}\r\n"),
            user => format!("Authorization: {}\r\n", basic(user, &format!("{user}-secret"))),
        };
        let head = format!(
            "{method} {prefix}{target} HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json\r\n\
             {authorization}Content-Length: {}\r\n\r\n",
            body.as_ref().len()
        );
        let mut stream =
            TcpStream::connect(self.server.endpoint("web").trim_start_matches("http://")).unwrap();
        stream.set_read_timeout(Some(LIMIT)).unwrap();
        stream.write_all(&[head.as_bytes(), body.as_ref()].concat()).unwrap();
        let (mut rest, mut head) = (BufReader::new(stream), String::new());
        while !head.ends_with("\r\n\r\n") {
            assert!(rest.read_line(&mut head).unwrap() > 0, "no response to {operation}");
        }
        Response { status: head.split(' ').nth(1).unwrap().parse().unwrap(), head, rest }
    }

    fn outcome(&self, sender: &str, operation: &str, body: &str) -> String {
        self.send(sender, operation, body).outcome()
    }

    #[track_caller]
    fn ok(&self, sender: &str, operation: &str, body: &str) -> Value {
        let response = self.send(sender, operation, body);
        let (status, text) = (response.status, response.text());
        assert_eq!(status, 200, "{sender} {operation}: {text}");
        serde_json::from_str(&text).unwrap()
    }

    /// Returns every operation of the OpenAPI document, as `GET /topics/{topic}`.
    fn operations(&self) -> Vec<String> {
        let document = self.ok("admin", "GET /openapi.json", "");
        let of_path = |(path, methods): (&String, &Value)| {
            let methods = methods.as_object().unwrap().keys();
            methods
                .map(|it| format!("{} {}", it.to_uppercase(), path.trim_start_matches("/api/v1")))
                .collect()
        };
        let operations: Vec<Vec<String>> =
            document["paths"].as_object().unwrap().iter().map(of_path).collect();
        operations.concat()
    }

    /// Stores a plain, a delayed and a half message in a topic, and a dead letter of a group. Returns the four.
    fn fill(&self, topic: &str, group: &str, text: &str) -> Vec<Value> {
        let message = |further: Value| {
            let mut message = json!({"topic": topic, "body": text, "tag": text, "keys": [text, "shared"], "properties": {"p": text}});
            message.as_object_mut().unwrap().extend(further.as_object().unwrap().clone());
            message
        };
        let dead = json!({"topic": format!("%DLQ%{group}"), "properties": {"RETRY_TOPIC": topic}});
        let all = [json!({}), json!({"delay": "1h"}), json!({"transaction": "pending"}), dead].map(message);
        let sent = self.ok("admin", "POST /messages", &json!(all).to_string());
        let id = |sent: &Value| format!("GET /messages/{}", sent["id"].as_str().unwrap());
        sent["messages"].as_array().unwrap().iter().map(|sent| self.ok("admin", &id(sent), "")).collect()
    }
}

/// Returns a body that names the topic `private` and the group `auditors`, and that the operation accepts.
fn body_for(operation: &str, id: &str) -> String {
    let body = match operation.split_once(' ').unwrap().1 {
        _ if operation.starts_with("GET") || operation.starts_with("DELETE") => return String::new(),
        "/messages" => json!({"topic": "private", "body": "b"}),
        "/await" | "/idle" => json!({"topic": "private", "timeout": "1ms"}),
        "/expect" => json!({"topic": "private", "none": true, "settle": "1ms"}),
        "/groups/{group}/offsets" => json!({"topic": "private", "to": "begin"}),
        "/groups/{group}/clone" => json!({"to": "copy"}),
        "/groups/{group}/clients/{client}/consume" => json!({"id": id}),
        "/transactions/{id}" => json!({"topic": "private", "decision": "commit"}),
        "/delayed/{id}" => json!({"topic": "private", "end": "deliver"}),
        _ => json!({}),
    };
    body.to_string()
}

fn filled(operation: &str, id: &str) -> String {
    let names =
        [("{topic}", "private"), ("{group}", "auditors"), ("{client}", "c"), ("{id}", id), ("{name}", "app")];
    let target = names.iter().fold(operation.to_owned(), |path, (name, value)| path.replace(name, value));
    if operation == "GET /timeline" { format!("{target}?key=shared") } else { target }
}

#[tokio::test]
async fn every_operation_needs_credentials_and_a_permission() {
    const OPEN: [&str; 3] = ["GET /healthz", "GET /readyz", "POST /session"];
    const FOR_EVERY_USER: [&str; 14] = [
        "GET /openapi.json",
        "GET /session",
        "DELETE /session",
        "GET /acl/users",
        "GET /overview",
        "GET /topics",
        "GET /groups",
        "GET /dead-letters",
        "GET /locks",
        "GET /messages",
        "GET /timeline",
        "GET /transactions",
        "GET /delayed",
        "GET /events",
    ];
    let api = Api::start(&[]);
    let id = api.fill("private", "auditors", MARKER)[0]["id"].as_str().unwrap().to_owned();
    let client = api.server.client().await;
    let admin = Credentials::new("admin", "admin-secret");
    succeed(&client, admin.sign(heartbeat("c", "auditors", &[("private", "*")]))).await;
    let lock = r#"{"clientId":"c","consumerGroup":"auditors","mqSet":[{"brokerName":"broker-a","queueId":0,"topic":"private"}]}"#;
    succeed(&client, admin.sign(request(request::LOCK_BATCH_MQ, &[]).with_body(lock))).await;
    assert_eq!(api.ok("admin", "GET /locks", "")[0]["group"], "auditors");

    let operations = api.operations();
    assert!(operations.len() > 70, "{operations:?}");
    for operation in operations.iter().filter(|operation| !OPEN.contains(&operation.as_str())) {
        let (target, body) = (filled(operation, &id), body_for(operation, &id));
        let anonymous = api.send("", &target, &body);
        // With `Basic`, a browser would open its own dialog.
        assert!(anonymous.head.contains("www-authenticate: Bearer"), "{operation}: {}", anonymous.head);
        assert_eq!(anonymous.outcome(), "401 sign-in-required", "{operation}");
        let response = api.send("nobody", &target, &body);
        if !FOR_EVERY_USER.contains(&operation.as_str()) {
            let outcome = response.outcome();
            let is_denied = ["403 permission-denied", "403 super-user-required"].contains(&&*outcome);
            assert!(is_denied, "{operation}: {outcome}");
            continue;
        }
        assert_eq!(response.status, 200, "{operation}");
        if !["GET /events", "GET /openapi.json"].contains(&operation.as_str()) {
            let text = response.text();
            assert!(
                [MARKER, "private", "auditors", "admin"].iter().all(|it| !text.contains(it)),
                "{operation}: {text}"
            );
        }
    }
    for (operation, status) in
        [("GET /healthz", 200), ("GET /readyz", 200), ("GET /", 200), ("HEAD /topics", 401)]
    {
        assert_eq!(api.send("", operation, "").status, status, "{operation}");
    }
    for operation in
        ["GET /export", "GET /export?secrets=true", "GET /requests", "POST /seed", "POST /restore"]
    {
        assert_eq!(api.outcome("almost", operation, "{}"), "403 super-user-required", "{operation}");
    }
    let overview = api.ok("nobody", "GET /overview", "");
    assert_eq!(
        (&overview["broker"]["store"]["path"], &overview["totals"]["messages"]),
        (&json!(""), &json!(0))
    );
    assert_eq!(overview["access"]["user"], "nobody");
    for operation in ["GET /metrics", "GET /doctor", "GET /clients", "GET /history", "DELETE /faults"] {
        assert_eq!(api.outcome("operator", operation, ""), "200", "{operation}");
    }
}

#[tokio::test]
async fn no_response_has_a_message_of_another_topic() {
    let api = Api::start(&[]);
    let mut streams = ["app", "almost"].map(|user| api.send(user, "GET /events?preview=true", ""));
    let private = api.fill("private", "auditors", MARKER);
    api.fill("orders", "billing", "visible");
    for stream in &mut streams {
        let events = stream.read_until("%DLQ%billing");
        assert!(events.contains("visible") && !events.contains("private"), "{events}");
    }
    let news = api.send("app", "GET /events?changes=true", "").read_until("news");
    assert!(news.contains("orders") && !news.contains("private") && !news.contains("auditors"), "{news}");

    // The doctor quotes the tags that a subscription misses.
    let (client, admin) = (api.server.client().await, Credentials::new("admin", "admin-secret"));
    succeed(&client, admin.sign(heartbeat("c", "auditors", &[("private", "marker")]))).await;
    succeed(&client, admin.sign(pull_request("private", 0, 0, "*", 0))).await;
    assert!(api.ok("admin", "GET /doctor", "").to_string().contains(MARKER));

    let mut requests = Vec::new();
    let ids = private.iter().flat_map(|message| [&message["id"], &message["offset_id"]]);
    for id in ids.map(|id| id.as_str().unwrap()) {
        for target in
            ["/messages/{}", "/messages/{}/record", "/timeline?key={}", "/timeline?topic=orders&key={}"]
        {
            requests.push((format!("GET {}", target.replace("{}", id)), String::new()));
        }
    }
    let is_read =
        |it: &String| it.starts_with("GET") || ["POST /await", "POST /expect", "POST /idle"].contains(&&**it);
    let is_stream =
        |it: &String| ["GET /events", "GET /lesson", "GET /acl/recordings/stream"].contains(&&**it);
    for operation in api.operations().iter().filter(|it| is_read(it) && !is_stream(it)) {
        requests.push((filled(operation, "ID"), body_for(operation, "ID")));
    }
    for topic in [
        "%70rivate",
        "%25DLQ%25auditors",
        "rmq_sys_wheel_timer",
        "SCHEDULE_TOPIC_XXXX",
        "RMQ_SYS_TRANS_HALF_TOPIC",
    ] {
        for target in
            ["/messages?topic={}", "/messages?topic=orders&topic={}", "/topics/{}/messages?topic=orders"]
        {
            requests.push((format!("GET {}", target.replace("{}", topic)), String::new()));
        }
    }
    for target in
        ["/messages?topic=", "/messages?%74opic=private", "/messages?key=shared", "/delayed?topic=private"]
    {
        requests.push((format!("GET {target}"), String::new()));
    }
    for body in [
        r#"{"topic": "orders", "topic": "private"}"#,
        r#"{"\u0074opic": "private"}"#,
        r#"{"topic": "rmq_sys_wheel_timer"}"#,
        r#"["private"]"#,
    ] {
        requests.push(("POST /await".to_owned(), body.to_owned()));
    }
    for user in ["app", "almost", "operator"] {
        for (operation, body) in &requests {
            let text = api.send(user, operation, body).text();
            assert!(!text.contains(MARKER), "{user} {operation} {body}: {text}");
        }
    }
    let utf16 = "\u{feff}{\"topic\": \"private\"}".encode_utf16().flat_map(u16::to_le_bytes);
    assert_eq!(api.send("app", "POST /await", utf16.collect::<Vec<_>>()).outcome(), "403 permission-denied");
}

#[test]
fn a_normal_user_works_with_its_own_topics() {
    let api = Api::start(&[]);
    api.fill("private", "auditors", MARKER);
    let own = api.fill("orders", "billing", "visible");
    let id = |at: usize| own[at]["id"].as_str().unwrap();
    for target in
        ["/messages", "/topics/orders/messages", "/timeline?key=shared", "/delayed", "/transactions"]
    {
        assert!(api.ok("app", &format!("GET {target}"), "").to_string().contains("visible"), "{target}");
    }
    let topics = api.ok("app", "GET /topics?page=true", "");
    assert_eq!((&topics["rows"][0]["name"], &topics["total"]), (&json!("orders"), &json!(1)));
    assert_eq!(api.ok("app", "GET /dead-letters", "")[0]["group"], "billing");
    for (operation, body) in [
        ("GET /topics/orders", ""),
        ("GET /history?topic=orders", ""),
        (&format!("GET /messages/{}", id(0)), ""),
        (&format!("GET /messages/{}/record", id(0)), ""),
        ("POST /messages", "topic: orders\nbody: b"),
        ("POST /await", r#"{"topic": "orders"}"#),
        (&format!("POST /delayed/{}", id(1)), r#"{"topic": "orders", "end": "cancel"}"#),
        (&format!("POST /transactions/{}", id(2)), r#"{"topic": "orders", "decision": "commit"}"#),
    ] {
        assert_eq!(api.outcome("app", operation, body), "200", "{operation}");
    }
    for (operation, body) in [
        ("DELETE /topics/orders", ""),
        ("POST /topics/orders/empty", "{}"),
        ("POST /topics/orders/compact", "{}"),
        ("POST /groups/billing/offsets", r#"{"topic": "orders", "to": "end"}"#),
        ("POST /messages", "- {topic: orders, body: denied}\n- {topic: private, body: b}"),
        ("POST /messages", r#"{"messages": [{"topic": "%RETRY%auditors", "body": "b"}]}"#),
        ("POST /await", r#"{"topic": "orders", "group": "auditors"}"#),
        ("POST /idle", "{}"),
    ] {
        assert_eq!(api.outcome("app", operation, body), "403 permission-denied", "{operation} {body}");
    }
    assert_eq!(api.ok("admin", "GET /messages?body_contains=denied", "")["messages"], json!([]));
    let problem: Value =
        serde_json::from_str(&api.send("app", "GET /messages?topic=private", "").text()).unwrap();
    let detail = "user \"app\" needs the permission Sub or Get on Topic:private; an administrator can add it";
    assert_eq!(problem["detail"], detail);
}

/// The sender of a dead letter chooses its original topic.
#[test]
fn resending_needs_the_permission_to_send_to_each_original_topic() {
    let api = Api::start(&[]);
    api.fill("orders", "billing", "visible");
    assert_eq!(api.ok("almost", "POST /dead-letters/billing/resend", "{}")["resent"], 1);
    let forged = api.fill("private", "billing", MARKER).remove(3);
    let by_id = json!({"offset_ids": [forged["offset_id"]]}).to_string();
    for body in ["{}", r#"{"max": 1}"#, r#"{"like": {"key": "shared"}}"#, &by_id] {
        assert_eq!(
            api.outcome("almost", "POST /dead-letters/billing/resend", body),
            "403 permission-denied",
            "{body}"
        );
    }
    assert_eq!(
        api.ok("almost", "POST /dead-letters/billing/resend", r#"{"only_to_group": true}"#)["resent"],
        1
    );
}

#[test]
fn delivering_a_message_to_a_consumer_needs_its_topic() {
    let api = Api::start(&[]);
    let body = json!({"id": api.fill("private", "auditors", MARKER)[0]["id"]}).to_string();
    assert_eq!(api.outcome("app", "POST /groups/billing/clients/c/consume", &body), "403 permission-denied");
}

#[test]
fn policies_replace_the_read_only_rule_for_other_machines() {
    let resolve = |web_changes| {
        let choices = Choices {
            bind: Some([0, 0, 0, 0].into()),
            environment: vec![("RMQ_LITE_USERS".to_owned(), "app:secret".to_owned())],
            web_changes,
            ..Settings::ephemeral().choices
        };
        Settings::resolve(Role::Everything, choices).unwrap()
    };
    let settings = resolve(WebChanges::Allowed);
    assert_eq!(settings.web_changes, WebChanges::Allowed);
    assert!(!settings.warnings.concat().contains("read-only"), "{:?}", settings.warnings);
    assert_eq!(resolve(WebChanges::Refused).web_changes, WebChanges::Refused);
}
