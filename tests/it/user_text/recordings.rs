//! `/requests`, `record` and `replay`: no credentials get out, and a recording cannot do harm.

use std::fs;
use std::io::BufRead as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use rmq_lite::proxy::v2;
use rmq_lite::wire::code::request;
use serde_json::{Value, json};

use super::{ServerProcess, succeed};
use crate::http_limits::Http;
use crate::kit::{LIMIT, request};

const SECRET: &str = "hunter2";

fn line(at_ms: i64, request: &str, fields: Value, body: &[u8]) -> Value {
    json!({"at_ms": at_ms, "client": "c", "request": request, "fields": fields, "body": STANDARD.encode(body)})
}

fn write_recording(server: &ServerProcess, lines: &[Value]) {
    let lines: Vec<String> = lines.iter().map(Value::to_string).collect();
    fs::write(server.home.path("recording"), lines.join("\n")).unwrap();
}

fn send_fields(properties: &str) -> Value {
    json!({"a": "p", "b": "T", "c": "TBW102", "d": "4", "e": "0", "f": "0", "g": "0", "h": "0", "i": properties})
}

#[test]
fn listeners_get_no_credentials() {
    let server = ServerProcess::start(&[]);
    let properties = format!("colour\u{1}green\u{2}SecurityToken\u{1}{SECRET}\u{2}");
    let mut signed = send_fields(&properties);
    for name in ["AccessKey", "Signature", "SecurityToken"] {
        signed[name] = SECRET.into();
    }
    let lengths = [23 + properties.len() as u32, 0, 0, 0, 1].map(u32::to_be_bytes).concat();
    let batch =
        [&lengths[..], b"m", &(properties.len() as u16).to_be_bytes(), properties.as_bytes()].concat();
    let message = v2::Message {
        topic: Some(v2::Resource { name: "T".to_owned(), ..v2::Resource::default() }),
        user_properties: [("colour", "green"), ("password", SECRET)]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into(),
        body: "m".into(),
        ..v2::Message::default()
    };
    let grpc = v2::SendMessageRequest { messages: vec![message] }.encode_to_vec();
    let config = format!("regionId=green\ninnerClientAuthenticationCredentials={SECRET}");
    let mut flagged_as_batch = send_fields("");
    flagged_as_batch["m"] = "true".into();
    let requests = [
        line(0, "SEND_MESSAGE_V2", flagged_as_batch, &batch),
        line(0, "SEND_MESSAGE_V2", signed, b"m"),
        line(0, "SEND_BATCH_MESSAGE", send_fields(""), &batch),
        line(0, "SendMessage", json!({"x-mq-client-id": "c", "x-mq-session-token": SECRET}), &grpc),
        line(0, "UPDATE_BROKER_CONFIG", json!({}), config.as_bytes()),
        line(
            0,
            "AUTH_CREATE_USER",
            json!({"username": "green"}),
            json!({"password": SECRET}).to_string().as_bytes(),
        ),
        line(0, "50", json!({"secretKey": SECRET, "topicPerms": "green"}), b""),
    ];
    write_recording(&server, &requests);
    let listener = Http::get(&server, "/api/v1/requests");
    server.home.says("rmq-lite replay recording --admin");
    let mut seen = 0;
    for line in listener.rest.lines().map(Result::unwrap).filter(|line| line.starts_with('{')) {
        let recorded: Value = serde_json::from_str(&line).unwrap();
        let body = STANDARD.decode(recorded["body"].as_str().unwrap_or_default()).unwrap();
        let shown = line + &*String::from_utf8_lossy(&body);
        assert!(!shown.contains(SECRET), "{shown}");
        if recorded["request"].is_string() {
            assert!(shown.contains("green"), "everything else stays: {shown}");
            seen += 1;
        }
        if seen == requests.len() {
            break;
        }
    }
    assert_eq!(seen, requests.len());
}

#[test]
fn configured_secrets_are_shown_nowhere() {
    let credentials = format!("innerClientAuthenticationCredentials={SECRET}");
    let user = format!("initAuthenticationUser={SECRET}");
    let server = ServerProcess::start(&[
        "--web-token",
        SECRET,
        "--set",
        &credentials,
        "--set",
        &user,
        "--log",
        "debug",
    ]);
    let config = server.home.says("rmq-lite broker show broker-a --config");
    assert!(config.contains("innerClientAuthenticationCredentials") && !config.contains(SECRET), "{config}");
    for line in
        ["mqadmin getBrokerConfig -c DefaultCluster", "mqadmin getNamesrvConfig", "status --json", "env"]
    {
        assert!(!server.home.says(&format!("rmq-lite {line}")).contains(SECRET), "{line}");
    }
    for path in ["/api/v1/overview", "/api/v1/cluster", "/api/v1/replication", "/api/v1/export", "/metrics"] {
        assert!(!Http::get(&server, path).body().contains(SECRET), "{path}");
    }
    assert!(!server.log().contains(SECRET));
}

#[tokio::test]
async fn replay_sends_admin_requests_only_on_request() {
    let server = ServerProcess::start(&[]);
    // More one-way sends than a connection buffers, and none after them that is awaited.
    let mut send = line(0, "SEND_MESSAGE_V2", send_fields(""), b"m");
    let mut lines = vec![
        send.clone(),
        line(0, "DELETE_TOPIC_IN_BROKER", json!({"topic": "T"}), b""),
        line(0, "215", json!({"topic": "T"}), b""),
    ];
    send["oneway"] = true.into();
    lines.extend(std::iter::repeat_n(send, 1_100));
    write_recording(&server, &lines);
    let said = server.home.says("rmq-lite replay recording 2>&1");
    assert!(
        said.contains("skipped admin requests: 215 (1), DELETE_TOPIC_IN_BROKER (1). Add --admin"),
        "{said}"
    );
    // The queue's index is written a moment after the log.
    let (client, max_offset) =
        (server.client().await, request(request::GET_MAX_OFFSET, &[("topic", "T"), ("queueId", "0")]));
    let all_stored =
        async { while succeed(&client, max_offset.clone()).await.fields.get("offset") != Some("1101") {} };
    tokio::time::timeout(LIMIT, all_stored).await.expect("every send is stored");

    write_recording(&server, &lines[1..2]);
    server.home.says("rmq-lite replay --admin recording");
    assert_eq!(Http::get(&server, "/api/v1/topics/T").status, 404);
}

/// A later connection can have the address of an earlier one, and numbers its requests from the start.
#[test]
fn replay_compares_each_request_with_its_own_response() {
    let server = ServerProcess::start(&[]);
    let send = line(0, "SEND_MESSAGE_V2", send_fields(""), b"m");
    let answer = |code| json!({"answers": 0, "client": "c", "code": code, "took_ms": 0});
    write_recording(&server, &[send.clone(), answer("SYSTEM_BUSY"), send, answer("SUCCESS")]);
    let said = server.home.says("rmq-lite replay recording");
    let differences: Vec<_> = said.lines().filter(|line| line.contains("was recorded")).collect();
    assert_eq!(
        differences,
        ["request 1, SEND_MESSAGE_V2: the response is SUCCESS, but SYSTEM_BUSY was recorded"]
    );
}

#[test]
fn replay_checks_the_whole_file_first() {
    let server = ServerProcess::start(&[]);
    let send = |at_ms| line(at_ms, "SEND_MESSAGE_V2", send_fields(""), b"m");
    let bad_body = json!({"at_ms": 0, "client": "c", "request": "10", "body": "?"});
    for (first_ms, second, flags, wanted) in [
        (
            0,
            send(1_000),
            "--speed 1e-300",
            "line 2: the pause before this request would be longer than 365 days",
        ),
        (0, send(1_000), "--speed nan", "a number above 0"),
        (i64::MIN, send(i64::MAX), "", "longer than 365 days"),
        (0, send(i64::MAX), "--speed 1", "longer than 365 days"),
        (0, line(0, "NO_SUCH", json!({}), b""), "", "line 2: unknown request \"NO_SUCH\""),
        (0, line(0, "10", json!({}), &vec![0; 16 << 20]), "", "at most 16777216 bytes"),
        (0, bad_body, "", "line 2: \"body\" is not base64"),
        (0, json!({"lost": 3}), "", "line 2: this is not a line that `rmq-lite record` writes"),
    ] {
        write_recording(&server, &[send(first_ms), second]);
        let said = server.home.refuses(&format!("rmq-lite replay recording {flags}"));
        assert!(said.contains(wanted), "{said}");
    }
    if cfg!(unix) {
        let said = server.home.refuses("rmq-lite replay /dev/zero");
        assert!(said.contains("a line may have at most 67108864 bytes"));
    }
    assert_eq!(Http::get(&server, "/api/v1/topics/T").status, 404, "nothing was sent");

    // Time may run backwards, and an editor may add a byte order mark and empty lines.
    fs::write(
        server.home.path("recording"),
        format!("\u{feff}{}\r\n\r\n{}\r\n", send(i64::MAX), send(i64::MIN)),
    )
    .unwrap();
    assert_eq!(server.home.says("rmq-lite replay recording --speed inf").trim(), "2  SUCCESS");
}
