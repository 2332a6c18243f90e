//! `rmq-lite export` against rmq-lite, and `start --seed` with its output. `tests/handover/Export.java` does the same with Apache.

use std::fs;

use rmq_lite::wire::code::request;
use serde_json::{Value, json};

use crate::cli::{Home, Started, ask};

const SEED: &str = "
topics: [{name: orders, queues: 2}, {name: steps, queues: 1, message_type: FIFO}]
groups: [{name: billing, max_retries: 3}, {name: audit}, {name: other}]
messages:
  - {topic: orders, body: o1}
  - {topic: orders, body: o2}
  - {topic: orders, body: o3}
  - {topic: steps, body: secret-body, message_group: secret-customer, keys: secret-key}
  - {topic: steps, body: secret-body, message_group: secret-customer, keys: [secret-key, k], tag: paid, properties: {mail: secret-mail}}
  - {topic: orders, body: o4}
  - {topic: orders, body: o5}
  - {topic: orders, body: o6}
  - {topic: orders, body: later, delay: 20h}
  - {topic: orders, body: undecided, transaction: pending}
offsets:
  - {group: billing, topic: orders, queue_id: 0, offset: 3}
  - {group: billing, topic: orders, queue_id: 1, offset: 2}
  - {group: audit, topic: orders, queue_id: 0, offset: 0}
  - {group: audit, topic: orders, queue_id: 1, offset: 1}
  - {group: other, topic: steps, offset: 1}
";

fn start(home: &Home, seed: &str, flags: &[&str]) -> Started {
    home.start(&[&["--ephemeral", "--log", "off", "--seed", seed], flags].concat())
}

fn source(home: &Home, flags: &[&str]) -> Started {
    fs::write(home.path("source.yaml"), SEED).unwrap();
    start(home, "source.yaml", flags)
}

/// Runs an export to `out.jsonl`; returns its lines and its notes.
fn export(home: &Home, server: &Started, flags: &str) -> (Vec<Value>, String) {
    let notes =
        home.says(&format!("rmq-lite export -n {} {flags} -o out.jsonl 2>&1", server.text("namesrv")));
    let text = fs::read_to_string(home.path("out.jsonl")).unwrap();
    (text.lines().map(|line| serde_json::from_str(line).unwrap()).collect(), notes)
}

/// Returns one member of all lines of a kind.
fn column(lines: &[Value], kind: &str, pointer: &str) -> Value {
    lines
        .iter()
        .filter(|line| line["kind"] == kind)
        .map(|line| line.pointer(pointer).unwrap().clone())
        .collect()
}

/// Returns the bodies that a group has not consumed, sorted.
fn unread(home: &Home, server: &Started, group: &str) -> String {
    let lines =
        home.says(&format!("rmq-lite consume orders -g {group} --peek --json -n {}", server.text("namesrv")));
    let body = |line| serde_json::from_str::<Value>(line).unwrap()["body"].as_str().unwrap().to_owned();
    let mut bodies: Vec<_> = lines.lines().map(body).collect();
    bodies.sort();
    bodies.join(" ")
}

/// Returns the broker's topics, groups and offsets, with the versions of these tables.
async fn tables(server: &Started) -> Vec<bytes::Bytes> {
    let mut tables = Vec::new();
    for code in [request::GET_ALL_TOPIC_CONFIG, request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG] {
        tables.push(ask(server.text("broker"), code, &[]).await.body);
    }
    let offsets = ask(server.text("broker"), request::GET_ALL_CONSUMER_OFFSET, &[]).await.body;
    tables.push(offsets.slice(String::from_utf8_lossy(&offsets).find("offsetTable").unwrap()..));
    tables
}

#[tokio::test]
async fn a_seed_reproduces_the_unread_messages_and_the_cluster_is_unchanged() {
    let home = Home::new();
    let server = source(&home, &[]);
    let before = tables(&server).await;
    let (lines, notes) = export(&home, &server, "");
    assert_eq!(column(&lines, "topic", "/config/topicName"), json!(["orders", "steps"]));
    assert_eq!(column(&lines, "topic", "/config/attributes")[1], json!({"message.type": "FIFO"}));
    assert_eq!(column(&lines, "group", "/config/retryMaxTimes"), json!([16, 3, 16]));
    let bodies = json!(["o1", "o2", "o3", "secret-body", "secret-body", "o4", "o5", "o6"]);
    assert_eq!(column(&lines, "message", "/text"), bodies);
    for part in
        ["exported 8 messages, 2 topics, 3 groups and 5 offsets", "half messages (at most 1)", "POP state"]
    {
        assert!(notes.contains(part), "{notes}");
    }
    let copy = start(&home, "out.jsonl", &["--name", "all"]);
    assert_eq!([unread(&home, &copy, "billing"), unread(&home, &copy, "audit")], ["o6", "o1 o3 o4 o5 o6"]);
    home.says("rmq-lite store import out.jsonl imported");

    let (lines, notes) = export(&home, &server, "--topic orders --last 3");
    assert_eq!(column(&lines, "message", "/text"), json!(["o4", "o5", "o6"]));
    assert_eq!(column(&lines, "group", "/config/groupName"), json!(["audit", "billing"]));
    assert!(notes.contains("older unread messages: 2 of group \"audit\" in \"orders\""), "{notes}");
    let copy = start(&home, "out.jsonl", &["--name", "last"]);
    assert_eq!([unread(&home, &copy, "billing"), unread(&home, &copy, "audit")], ["o6", "o4 o5 o6"]);

    assert_eq!(column(&export(&home, &server, "--last 0").0, "message", "/text"), json!([]));
    let error =
        home.refuses(&format!("rmq-lite export -n {} --topic ordres -o x.jsonl", server.text("namesrv")));
    assert!(error.contains("topic \"ordres\" does not exist") && error.contains("\"orders\""), "{error}");
    assert_eq!(tables(&server).await, before);
}

#[test]
fn since_counts_back_and_a_topic_brings_its_own_retries() {
    let home = Home::new();
    let line = |topic: &str, text: &str, origin: &str, stored_ms: i64| {
        let properties = [["RETRY_TOPIC", origin]];
        json!({"kind": "message", "topic": topic, "queueId": 0, "text": text, "properties": properties, "storeTimestamp": stored_ms})
    };
    let lines = [
        json!({"kind": "group", "config": {"groupName": "billing"}}),
        json!({"kind": "offset", "topic": "orders", "group": "billing", "queueId": 0, "offset": 0}),
        line("orders", "old", "-", 1_700_000_000_000),
        line("orders", "new", "-", 0),
        line("%RETRY%billing", "order", "orders", 0),
        line("%RETRY%billing", "step", "steps", 0),
        line("%DLQ%billing", "dead", "%RETRY%billing_orders", 0),
    ];
    fs::write(home.path("source.jsonl"), lines.map(|line| line.to_string()).join("\n")).unwrap();
    let server = start(&home, "source.jsonl", &[]);
    for flags in ["--since 1h", "--since 2024-01-01T00:00:00Z", "--last 1"] {
        let (lines, _) = export(&home, &server, &format!("--topic orders {flags}"));
        assert_eq!(column(&lines, "message", "/text"), json!(["new", "order", "dead"]), "{flags}");
    }
    let error = home.refuses(&format!("rmq-lite export -n {} --since 5", server.text("namesrv")));
    assert!(error.contains("invalid value \"5\" for --since"), "{error}");
}

#[test]
fn handled_dead_letters_stay_handled() {
    let (home, copy_home) = (Home::new(), Home::new());
    let server = home.start(&["--ephemeral"]);
    let fail =
        |body: &str| format!("rmq-lite send orders {body} && rmq-lite consume orders -g billing --nack");
    home.says(&format!(
        "export NAMESRV_ADDR={} && rmq-lite group create billing --retries 0 && {} && rmq-lite dlq purge billing && {}",
        server.text("namesrv"),
        fail("purged"),
        fail("unhandled")
    ));
    for flags in ["", "--topic orders", "--last 1"] {
        export(&home, &server, flags);
        let copy = start(&copy_home, home.path("out.jsonl").to_str().unwrap(), &[]);
        let open = copy_home.says(&format!("rmq-lite dlq show billing -n {}", copy.text("namesrv")));
        assert!(open.contains("unhandled") && !open.contains("purged"), "{flags}: {open}");
    }
}

#[test]
fn the_queues_of_several_brokers_stay_apart() {
    let home = Home::new();
    let server = source(&home, &[]);
    let namesrv = server.text("namesrv");
    let flags =
        "--json --bind 127.0.0.1 --set listenPort=0 --set brokerName=broker-b --set storePathRootDir=b";
    let second = Started::of(home.shell(&format!("exec rmq-lite broker -n {namesrv} {flags}")));
    let broker = second.text("broker");
    home.says(&format!(
        "rmq-lite mqadmin updateTopic -n {namesrv} -b {broker} -t orders -r 1 -w 1 && \
         for body in b1 b2; do rmq-lite mqadmin sendMessage -n {namesrv} -t orders -b broker-b -i 0 -p $body || exit 1; done && \
         rmq-lite consume orders -g billing --count 2 -n {namesrv}"
    ));
    assert_eq!(unread(&home, &server, "billing"), "b2");
    let (lines, notes) = export(&home, &server, "--topic orders --last 4");
    assert_eq!(column(&lines, "topic", "/config/readQueueNums"), json!([3]));
    assert_eq!(column(&lines, "message", "/queueId"), json!([0, 1, 2, 2]));
    assert!(notes.contains("numbered consecutively"), "{notes}");
    assert_eq!(unread(&home, &start(&home, "out.jsonl", &["--name", "copy"]), "billing"), "b2");
}

#[test]
fn redaction_keeps_sizes_and_equality() {
    let home = Home::new();
    let server = source(&home, &[]);
    let (lines, _) = export(&home, &server, "--topic steps --redact");
    assert!(!fs::read_to_string(home.path("out.jsonl")).unwrap().contains("secret"), "{lines:?}");
    let value = |index: usize, name: &str| {
        let properties = &column(&lines, "message", "/properties")[index];
        properties.as_array().unwrap().iter().find(|pair| pair[0] == name).unwrap()[1]
            .as_str()
            .unwrap()
            .to_owned()
    };
    let bodies = column(&lines, "message", "/text");
    assert_eq!((&bodies[0], bodies[0].as_str().unwrap().len()), (&bodies[1], "secret-body".len()));
    assert_eq!(value(0, "__SHARDINGKEY"), value(1, "__SHARDINGKEY"));
    assert_eq!(value(1, "KEYS").strip_prefix(&value(0, "KEYS")).map(str::len), Some(1 + 8));
    assert_eq!((value(1, "TAGS"), value(1, "mail").len()), ("paid".to_owned(), "secret-mail".len()));
    assert_ne!(column(&export(&home, &server, "--topic steps --redact").0, "message", "/text"), bodies);
    start(&home, "out.jsonl", &["--name", "copy"]);
}

#[test]
fn credentials_and_tls_apply_and_no_partial_file_passes_for_a_whole_one() {
    let (its_home, home) = (Home::new(), Home::new());
    fs::write(its_home.path("acl.yml"), "users: [{name: reader, password: reader-secret}]\n").unwrap();
    let server = source(&its_home, &["--user", "root:root-secret", "--acl", "acl.yml", "--tls", "enforcing"]);
    fs::copy(server.said["env"]["RMQ_LITE_TLS_CA"].as_str().unwrap(), home.path("ca.pem")).unwrap();
    let command = format!("rmq-lite export -n {} --tls --tls-ca ca.pem", server.text("namesrv"));
    fs::write(home.path("out.jsonl"), "before").unwrap();
    let error = home.refuses(&format!("{command} --user reader:reader-secret -o out.jsonl"));
    assert!(error.contains("permission"), "{error}");
    assert_eq!(fs::read_to_string(home.path("out.jsonl")).unwrap(), "before");
    assert!(!home.says("ls -a").contains(".rmq-lite-export"));

    let whole = home.says(&format!("{command} --user root:root-secret"));
    let (cut, _) = whole.rsplit_once("{\"kind\":\"message\"").unwrap();
    fs::write(home.path("cut.jsonl"), cut).unwrap();
    let error = home.refuses("rmq-lite run --seed cut.jsonl -- true");
    assert!(error.contains("the export is incomplete"), "{error}");
}

/// A pull returns fewer of these than were asked for.
#[test]
fn the_last_large_messages_are_found_and_progress_is_shown() {
    let home = Home::new();
    let server = home.start(&["--ephemeral", "--log", "off"]);
    let namesrv = server.text("namesrv");
    home.says(&format!(
        "rmq-lite topic create large --queues 3 -n {namesrv} && \
         rmq-lite bench producer -n {namesrv} -t large --messages 200 --size 20000 --quiet"
    ));
    let progress = home.says(&format!(
        "RMQ_LITE_PROGRESS_DELAY=0 rmq-lite export -n {namesrv} --last 150 -o out.jsonl 2>&1"
    ));
    assert!(progress.contains("exporting: ") && progress.contains("exported 150 messages"), "{progress}");
}

#[tokio::test]
async fn no_export_brings_back_expired_lite_topics_or_compacted_messages() {
    let home = Home::new();
    let seed = "
topics: [{name: chats, type: lite, queues: 2}, {name: prices, compacted: true, queues: 1}]
messages:
  - {topic: chats, body: m, lite_topic: old}
  - {topic: chats, body: m, lite_topic: again}
  - {topic: chats, body: m, lite_topic: again}
  - {topic: chats, body: m, lite_topic: kept}
  - {topic: prices, body: 1, key: tea}
  - {topic: prices, body: 2, key: tea}
";
    fs::write(home.path("seed.yaml"), seed).unwrap();
    let server = home.start(&["--data-dir", "data", "--log", "off", "--seed", "seed.yaml"]);
    for lmq in ["%LMQ%$chats$old", "%LMQ%$chats$again"] {
        assert_eq!(
            ask(server.text("broker"), request::DELETE_TOPIC_IN_BROKER, &[("topic", lmq)]).await.code,
            0
        );
    }
    home.says("rmq-lite send chats new --lite-topic again && rmq-lite compact prices");
    export(&home, &server, "");
    home.says("rmq-lite stop && rmq-lite store export data/broker --output stopped.jsonl");
    for (name, file) in [("running", "out.jsonl"), ("stopped", "stopped.jsonl")] {
        let (copy, mut ends) = (start(&home, file, &["--name", name]), Vec::new());
        for topic in ["%LMQ%$chats$old", "%LMQ%$chats$again", "%LMQ%$chats$kept", "prices"] {
            let fields = [("topic", topic), ("queueId", "0")];
            let response = ask(copy.text("broker"), request::GET_MAX_OFFSET, &fields).await;
            ends.push(response.fields.get("offset").unwrap().to_owned());
        }
        assert_eq!(ends, ["0", "1", "1", "1"], "{name}");
    }
}

#[tokio::test]
async fn an_offset_counts_from_where_its_lite_topic_began_again() {
    let (home, lmq) = (Home::new(), "%LMQ%$chats$x");
    let message = |offset: &str| {
        let properties =
            [["__LITE_TOPIC", "x"], ["INNER_MULTI_DISPATCH", lmq], ["INNER_MULTI_QUEUE_OFFSET", offset]];
        json!({"kind": "message", "topic": "chats", "queueId": 0, "text": "m", "properties": properties})
    };
    let offset = json!({"kind": "offset", "topic": lmq, "group": "g", "queueId": 0, "offset": 1});
    let lines = [message("0"), message("1"), message("2"), message("0"), offset];
    fs::write(home.path("seed.jsonl"), lines.map(|line| line.to_string()).join("\n")).unwrap();
    let server = start(&home, "seed.jsonl", &[]);
    let fields = [("consumerGroup", "g"), ("topic", lmq), ("queueId", "0")];
    let response = ask(server.text("broker"), request::QUERY_CONSUMER_OFFSET, &fields).await;
    assert_eq!(response.fields.get("offset"), Some("4"));
}

#[tokio::test]
async fn a_restore_keeps_the_messages_and_offsets_of_removed_queues() {
    let home = Home::new();
    let server = home.start(&["--log", "off"]);
    let resize = |queues| {
        home.says(&format!("rmq-lite mqadmin updateTopic -c DefaultCluster -t T -r {queues} -w {queues}"))
    };
    resize(4);
    let send =
        |body| home.says(&format!(r#"echo '{{"body":"{body}","queue":3}}' | rmq-lite send T --json-lines"#));
    send("read");
    home.says("rmq-lite consume T --group g --from earliest --count 1");
    send("unread");
    resize(1);
    for path in ["/api/v1/snapshot", "/api/v1/restore"] {
        rmq_lite_client::http::post::<Value>(server.text("web"), path, &json!({"name": "s"})).await.unwrap();
    }
    resize(4);
    assert_eq!(home.says("rmq-lite tail T").lines().count(), 2);
    let next = home.says("rmq-lite consume T --group g --count 1");
    assert!(next.contains("unread"), "{next}");
}
