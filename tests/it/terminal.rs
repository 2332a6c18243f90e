//! `topic`, `group`, `offset` and the other commands about a cluster, each as a process beside a running server.

use std::process::{Command, Output, Stdio};

use rmq_lite::server::Server;
use serde_json::{Value, json};

use crate::cli::Home;
use crate::environment;
use crate::kit::{Rig, present};
use crate::web;

/// Runs a line as a shell does, without a terminal.
pub async fn shell(server: &Server, line: &str) -> Output {
    let mut command = Command::new("sh");
    let path = environment::path_with_program();
    environment::clear(&mut command)
        .args(["-c", line])
        .env("PATH", path)
        .env("TZ", "UTC")
        .stdin(Stdio::null());
    command.env("NAMESRV_ADDR", server.namesrv());
    command.env("RMQ_LITE_WEB", server.endpoints().web.as_deref().unwrap());
    // The server runs on this thread; it must not wait for the program.
    tokio::task::spawn_blocking(move || command.output()).await.unwrap().unwrap()
}

/// Returns what a command prints that succeeds.
pub async fn text(rig: &Rig, words: &str) -> String {
    let output = shell(&rig.server, &format!("rmq-lite {words}")).await;
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success() && said.is_empty(), "{words}: {said}");
    String::from_utf8(output.stdout).unwrap()
}

async fn json(rig: &Rig, words: &str) -> Value {
    serde_json::from_str(&text(rig, &format!("{words} --json")).await).unwrap()
}

/// Returns the one line with which a command fails.
async fn refusal(rig: &Rig, words: &str) -> String {
    let output = shell(&rig.server, &format!("rmq-lite {words}")).await;
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!((output.status.code(), said.lines().count()), (Some(1), 1), "{words}: {said}");
    assert!(output.stdout.is_empty(), "{words}");
    said
}

/// Says whether a table has a line with these cells.
fn has(table: &str, cells: &[&str]) -> bool {
    table
        .lines()
        .any(|line| line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).eq(cells.iter().copied()))
}

/// A server with a topic of four queues, ten messages in each, and a group that has consumed four of each.
async fn rig() -> Rig {
    let rig = web::rig().await;
    for number in 0..40 {
        let properties = format!("TAGS\u{1}new\u{2}KEYS\u{1}order-{number}\u{2}UNIQ_KEY\u{1}ID{number}\u{2}");
        rig.send("orders", number % 4, &format!("{{\"number\":{number}}}"), &properties).await;
    }
    web::join(&rig, "billing", "orders").await;
    for queue_id in 0..4 {
        web::commit(&rig, "billing", "orders", queue_id, 4).await;
    }
    rig
}

/// Topics are made, listed, changed and deleted, and both forms tell the same.
#[tokio::test]
async fn topics() {
    let rig = rig().await;
    let listed = text(&rig, "topic list").await;
    assert!(has(&listed, &["topic", "type", "queues", "messages", "readable", "writable"]), "{listed}");
    assert!(has(&listed, &["orders", "NORMAL", "4", "40", "yes", "yes"]), "{listed}");
    assert_eq!(listed.lines().count(), 2, "only what people made: {listed}");
    let listed = json(&rig, "topic list").await;
    assert_eq!((listed.as_array().unwrap().len(), &listed[0]["name"]), (1, &"orders".into()));
    assert!(json(&rig, "topic list --all").await.as_array().unwrap().len() > 5);

    let shown = text(&rig, "topic show orders").await;
    assert!(has(&shown, &["billing", "yes", "24"]), "{shown}");
    assert!(shown.lines().filter(|line| line.trim_start().starts_with(['0', '1', '2', '3'])).count() == 4);

    let made = json(&rig, "topic create made --queues 3 --type fifo").await;
    assert_eq!((&made["write_queues"], &made["message_type"]), (&3.into(), &"FIFO".into()));
    let again = refusal(&rig, "topic create made").await;
    assert!(again.contains("already exists; update it with `rmq-lite topic set`"), "{again}");
    let changed = text(&rig, "topic set made --writable false").await;
    assert!(has(&changed, &["writable", "no"]) && has(&changed, &["type", "FIFO"]), "{changed}");
    for words in ["show ordres", "set ordres --queues 2", "delete ordres --yes"] {
        let said = refusal(&rig, &format!("topic {words}")).await;
        assert_eq!(said, "rmq-lite: topic \"ordres\" does not exist; did you mean \"orders\"?\n");
    }
    let said = refusal(&rig, "topic delete orders").await;
    assert!(
        said.contains("topic \"orders\" will be deleted with 40 messages (consumer groups: 1)"),
        "{said}"
    );
    assert!(said.contains("nothing was changed, add --yes to confirm"), "{said}");
    assert_eq!(json(&rig, "topic show orders").await["messages"], 40);
    assert_eq!(json(&rig, "topic delete orders --yes").await, json!({"topic": "orders", "messages": 40}));
    let said = refusal(&rig, "topic show orders").await;
    assert_eq!(
        said,
        "rmq-lite: topic \"orders\" does not exist; run `rmq-lite topic list` to see all topics\n"
    );
    rig.server.stop().await;
}

/// Groups are made, listed, changed and deleted.
#[tokio::test]
async fn groups() {
    let rig = rig().await;
    let listed = text(&rig, "group list").await;
    assert!(has(&listed, &["billing", "1", "24", "0", "0"]), "{listed}");
    let shown = text(&rig, "group show billing").await;
    assert!(has(&shown, &["orders", "a || b", "24"]) && has(&shown, &["max retries", "16"]), "{shown}");

    let made = json(&rig, "group create archive --retries 3").await;
    assert_eq!(
        (&made["name"], &made["retries"], &made["enabled"]),
        (&"archive".into(), &3.into(), &true.into())
    );
    assert!(refusal(&rig, "group create archive").await.contains("update it with `rmq-lite group set`"));
    let changed = json(&rig, "group set archive --enabled false --ordered true").await;
    assert_eq!(
        (&changed["retries"], &changed["enabled"], &changed["ordered"]),
        (&3.into(), &false.into(), &true.into())
    );
    for words in
        ["group show archiv", "group set archiv --retries 1", "group delete archiv", "offset show archiv"]
    {
        let said = refusal(&rig, words).await;
        assert_eq!(said, "rmq-lite: consumer group \"archiv\" does not exist; did you mean \"archive\"?\n");
    }
    assert!(refusal(&rig, "group delete archive").await.contains("add --yes to confirm"));
    assert_eq!(text(&rig, "group delete archive --yes").await, "deleted group \"archive\"\n");
    assert!(refusal(&rig, "group delete billing --yes").await.contains("stop them first"));
    assert_eq!(json(&rig, "group list").await.as_array().unwrap().len(), 1);
    rig.server.stop().await;
}

/// A group goes on where it is told to; a preview, and a question without an answer, change nothing.
#[tokio::test]
async fn offsets() {
    let rig = rig().await;
    let lag = async || json(&rig, "group show billing").await["lag"].clone();
    assert!(has(&text(&rig, "offset list").await, &["billing", "orders", "24"]));
    let shown = text(&rig, "offset show billing --topic orders").await;
    assert!(has(&shown, &["topic", "queue", "min offset", "max offset", "committed", "lag"]), "{shown}");
    assert!(has(&shown, &["orders", "3", "0", "10", "4", "6"]), "{shown}");
    assert_eq!(json(&rig, "offset show billing").await[0]["committed"], 4);

    let reset = "offset reset billing --topic orders --to";
    let seen = text(&rig, &format!("{reset} begin --dry-run")).await;
    assert!(has(&seen, &["queue", "old offset", "new offset"]) && has(&seen, &["1", "4", "0"]), "{seen}");
    let said = refusal(&rig, &format!("{reset} begin")).await;
    assert!(
        said.contains(
            "\"billing\" will consume 16 messages of topic \"orders\" again and skip 0; nothing was changed"
        ),
        "{said}"
    );
    assert_eq!(lag().await, 24);
    let done = json(&rig, &format!("{reset} 7 --queue 1 --yes")).await;
    assert_eq!(done["queues"], json!([{"queue_id": 1, "before": 4, "after": 7}]));
    assert_eq!(lag().await, 21);
    for (to, left) in [
        ("latest", 0),
        ("earliest", 40),
        ("end", 0),
        ("begin", 40),
        ("2h", 40),
        ("2000-01-01T00:00:00Z", 40),
        ("end --queue 2", 30),
    ] {
        text(&rig, &format!("{reset} {to} --yes")).await;
        assert_eq!(lag().await, left, "{to}");
    }
    for (to, said) in [
        ("7 --yes", "\"orders\" has 4 queues, each with its own offsets; select one with --queue"),
        ("11 --queue 1 --yes", "offset 11 is past the max offset 10 of queue 1"),
        ("end --queue 9 --yes", "has no queue 9"),
        ("soon --yes", "invalid value \"soon\" for --to; use earliest, latest, a timestamp"),
    ] {
        let told = refusal(&rig, &format!("{reset} {to}")).await;
        assert!(told.contains(said), "{told}");
    }
    rig.server.stop().await;
}

/// Messages are found in both forms, and one is shown with its body and with what its server knows of its way.
#[tokio::test]
async fn messages() {
    let rig = rig().await;
    let listed = text(&rig, "message list --topic orders --max 3").await;
    assert!(
        listed.contains("ID39  {\"number\":39}") && listed.contains("\nfor older messages, add: --before "),
        "{listed}"
    );
    let (_, place) = listed.trim().rsplit_once(' ').unwrap();
    let older = json(&rig, &format!("message list --topic orders --max 1 --before {place}")).await;
    assert_eq!(older["messages"][0]["id"], "ID36");
    for wish in ["--key order-7", "--key ID7", "--json-body number=7", "--contains :7}"] {
        let found = json(&rig, &format!("message list --topic orders {wish}")).await;
        let ids: Vec<_> = found["messages"].as_array().unwrap().iter().map(|found| &found["id"]).collect();
        assert_eq!(ids, ["ID7"], "{wish}");
    }
    let shown = text(&rig, "message show ID0").await;
    assert!(has(&shown, &["keys", "order-0"]) && shown.ends_with("\n{\n  \"number\": 0\n}\n"), "{shown}");
    let shown = json(&rig, "message show ID0").await;
    let steps: Vec<_> = shown["timeline"].as_array().unwrap().iter().map(|step| &step["what"]).collect();
    assert!(steps.contains(&&"offset passed".into()), "only the server itself knows this: {shown}");
    // Without its HTTP interface there is what any broker tells.
    let output = shell(&rig.server, "RMQ_LITE_WEB=127.0.0.1:1 rmq-lite message show ID0 --json").await;
    let shown: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(shown["timeline"].as_array().unwrap().len(), 2, "{shown}");
    assert!(refusal(&rig, "message show nothing").await.contains("no message has the ID or key \"nothing\""));
    assert!(refusal(&rig, "message list --topic order").await.contains("did you mean \"orders\"?"));
    rig.server.stop().await;
}

#[tokio::test]
async fn messages_are_found_by_topic_argument_and_by_key() {
    let rig = rig().await;
    assert_eq!(text(&rig, "message list orders").await, text(&rig, "message list --topic orders").await);
    assert_eq!(json(&rig, "message show order-7").await["id"], "ID7");
    let newest = json(&rig, "send orders again --key order-7").await;
    let output = shell(&rig.server, "rmq-lite message show order-7 --json").await;
    assert_eq!(serde_json::from_slice::<Value>(&output.stdout).unwrap()["id"], newest["id"]);
    let warning = String::from_utf8(output.stderr).unwrap();
    assert!(warning.contains("2 messages have the key \"order-7\"; showing the newest"), "{warning}");
    let suggested = warning.trim().rsplit_once(": rmq-lite ").unwrap().1;
    assert_eq!(json(&rig, suggested).await["messages"].as_array().unwrap().len(), 2);
    rig.server.stop().await;
}

#[tokio::test]
async fn messages_are_found_outside_their_topic() {
    let rig = rig().await;
    for (key, flags, last_step, stored_in) in [
        ("k1", "--delay 1h", "delayed", Some("rmq_sys_wheel_timer")),
        ("k2", "--transaction pending", "half", Some("RMQ_SYS_TRANS_HALF_TOPIC")),
        ("k3", "--transaction rollback", "rolled back", Some("RMQ_SYS_TRANS_HALF_TOPIC")),
        ("k4", "--transaction commit", "stored", None),
    ] {
        let sent = json(&rig, &format!("send orders m --key {key} {flags}")).await;
        let shown = text(&rig, &format!("message show {key}")).await;
        let named = shown.lines().find_map(|line| line.strip_prefix("stored in"));
        assert_eq!(named.map(str::trim), stored_in, "{shown}");
        for name in [key, sent["id"].as_str().unwrap()] {
            let shown = json(&rig, &format!("message show {name}")).await;
            assert_eq!(shown["id"], sent["id"]);
            assert_eq!(shown["timeline"].as_array().unwrap().last().unwrap()["what"], last_step);
        }
    }
    rig.server.stop().await;
}

#[tokio::test]
async fn a_message_delayed_by_a_property_has_no_offset_yet() {
    let rig = rig().await;
    for (property, is_delayed) in
        [("DELAY=18", true), ("TIMER_DELAY_SEC=600", true), ("DELAY=0", false), ("TIMER_DELAY_SEC=0", false)]
    {
        let send = format!("send orders m --property {property}");
        assert_eq!(text(&rig, &send).await.starts_with("sent delayed message"), is_delayed, "{property}");
        assert_eq!(json(&rig, &send).await["queue_offset"].is_i64(), !is_delayed, "{property}");
    }
    rig.server.stop().await;
}

#[tokio::test]
async fn illegal_names_say_why() {
    let rig = rig().await;
    let long = "a".repeat(128);
    for (words, reason) in [
        ("send my.topic x", "invalid topic name \"my.topic\": it contains illegal characters such as \".\""),
        ("topic create 'my topic'", "illegal characters such as \" \""),
        (&format!("send {long} x"), "it has 128 characters; use at most 127"),
        ("dlq resend billing --to a/b", "invalid topic name \"a/b\""),
        ("group create a.b", "invalid group name \"a.b\""),
        ("consume orders -g ''", "invalid group name \"\": it is empty"),
    ] {
        let error = refusal(&rig, words).await;
        assert!(error.contains(reason) && !error.contains("topic create"), "{words}: {error}");
    }
    rig.server.stop().await;
}

#[test]
fn replication_reports_paused_down_and_missing_slaves() {
    let home = Home::new();
    let _alone = home.start(&["--name", "alone"]);
    for change in ["pause", "lag 500"] {
        let error = home.refuses(&format!("rmq-lite replication {change} --name alone"));
        assert!(error.contains("has no slave") && error.contains("rmq-lite start --slave"), "{error}");
    }
    assert!(!home.says("rmq-lite replication --name alone").contains("paused"));

    let server = home.start(&["--slave"]);
    home.says(&format!("rmq-lite bench catch-up -b {}", server.text("broker")));
    for command in ["replication pause", "status"] {
        let output = home.says(&format!("rmq-lite {command}"));
        assert!(output.contains("paused") && !output.contains("in sync"), "{output}");
    }
    assert!(home.says("rmq-lite replication stop slave").contains("slave    down\n"));
    assert!(home.says("rmq-lite replication stop master").contains("master   down\n"));
    assert!(home.refuses("rmq-lite status").contains(" is down"));

    let _group = home.start(&["--raft", "3", "--name", "group"]);
    let output = home.says("rmq-lite replication stop n2 --name group");
    assert!(output.lines().any(|line| line.starts_with("n2 ") && line.contains(" down ")), "{output}");
}

/// A body in gzip is shown unpacked, unless it is broken or huge; then, like other bytes, in hexadecimal.
#[tokio::test]
async fn bodies_are_decoded() {
    let rig = rig().await;
    let packed = |text: &str| {
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        std::io::Write::write_all(&mut gzip, text.as_bytes()).unwrap();
        gzip.finish().unwrap()
    };
    for (id, body, wanted) in [
        ("JSON", packed("[1]"), "decompressed from gzip:\n[\n  1\n]\n"),
        ("ESCAPE", packed("a\u{1b}b"), "decompressed from gzip:\na b\n"),
        ("BROKEN", packed("[1]")[..12].to_vec(), "It starts with:\n1f 8b 08"),
        ("HUGE", packed(&"a".repeat(5 << 20)), "It starts with:\n1f 8b 08"),
        ("BYTES", vec![0xff, 0], "It starts with:\nff 00\n"),
    ] {
        let sent = rig
            .ask(crate::kit::send_request("orders", 0, &format!("UNIQ_KEY\u{1}{id}\u{2}")).with_body(body))
            .await;
        let shown = text(&rig, &format!("message show {}", sent.fields.get("msgId").unwrap())).await;
        assert!(shown.contains(wanted), "{id}: {shown}");
    }
    rig.server.stop().await;
}

/// A rate of 0 is not taken for "as fast as possible".
#[test]
fn rates_are_positive() {
    let home = tempfile::tempdir().unwrap();
    let ended = environment::command("send orders 1 --rate 0", home.path()).output().unwrap();
    assert!(String::from_utf8_lossy(&ended.stderr).contains("a number above 0"), "{ended:?}");
}

/// Clients, clusters and brokers are listed and shown, and a broker's configuration is changed.
#[tokio::test]
async fn clients_and_brokers() {
    let rig = rig().await;
    let listed = json(&rig, "client list").await;
    assert_eq!((&listed[0]["client_id"], &listed[0]["role"]), (&"c@1".into(), &"consumer".into()));
    assert!(text(&rig, "client list --group billing").await.contains("c@1     consumer  billing"));
    assert_eq!(text(&rig, "client list --group other").await, "no client is connected\n");
    assert!(text(&rig, "client show c@1").await.contains("billing"));
    assert!(
        refusal(&rig, "client show c@2")
            .await
            .contains("client \"c@2\" is not connected; did you mean \"c@1\"?")
    );

    let clusters = json(&rig, "cluster list").await;
    assert_eq!((&clusters[0]["masters"], &clusters[0]["slaves"]), (&1.into(), &0.into()), "{clusters}");
    let cluster = clusters[0]["cluster"].as_str().unwrap();
    assert!(has(&text(&rig, "cluster list").await, &[cluster, "1", "0"]));
    let brokers = json(&rig, &format!("cluster show {cluster}")).await;
    assert_eq!(brokers[0]["address"], rig.server.endpoints().broker.as_deref().unwrap());
    assert_eq!(json(&rig, "broker list").await[0]["name"], *present(&brokers[0], "name"));
    assert!(text(&rig, "broker list").await.contains("messages in today"));
    let name = brokers[0]["name"].as_str().unwrap();
    assert!(json(&rig, &format!("broker show {name}")).await["putTps"].is_string());
    assert!(has(&text(&rig, &format!("broker show {name} --config")).await, &["brokerName", name]));
    assert!(has(&text(&rig, &format!("broker set {name} deleteWhen=05")).await, &["deleteWhen", "05"]));
    assert_eq!(json(&rig, &format!("broker show {name} --config")).await["deleteWhen"], "05");
    for (words, said) in [
        ("cluster show nowhere", "cluster \"nowhere\" does not exist; run `rmq-lite cluster list`"),
        ("tail nowhere", "topic \"nowhere\" does not exist; run `rmq-lite topic list`"),
        ("tail no.where", "invalid topic name \"no.where\""),
        (
            &*format!("broker show {name}x"),
            &*format!("broker \"{name}x\" not found; did you mean \"{name}\"?"),
        ),
    ] {
        assert!(refusal(&rig, words).await.contains(said), "{words}");
    }
    rig.server.stop().await;
}

/// `consume --from` begins where it is told, also after a reset, and with `--peek` leaves the group where it is.
#[tokio::test]
async fn consume_from() {
    let rig = rig().await;
    let count =
        async |flags: &str| text(&rig, &format!("consume orders -g billing {flags}")).await.lines().count();
    for (from, messages) in [("begin", 40), ("end", 0), ("9", 4), ("2h", 40), ("2000-01-01T00:00:00Z", 40)] {
        assert_eq!(count(&format!("--peek --from {from}")).await, messages, "{from}");
    }
    assert_eq!((count("--ack").await, count("").await), (24, 0));
    text(&rig, "offset reset billing --topic orders --to begin --yes").await;
    assert_eq!((count("--from 8").await, count("").await), (8, 0));
    assert!(refusal(&rig, "consume orders -g billing --from soon").await.contains("\"soon\" for --from"));
    rig.server.stop().await;
}

#[tokio::test]
async fn consume_does_not_commit_each_message() {
    let rig = rig().await;
    let events = || rig.server.broker().unwrap().subscribe().position();
    let before = events();
    assert_eq!(text(&rig, "consume orders -g billing").await.lines().count(), 24);
    assert!(events() - before < 24, "each commit is an event");
    assert_eq!(text(&rig, "consume orders -g billing --from begin --count 33").await.lines().count(), 33);
    assert_eq!(text(&rig, "consume orders -g billing").await.lines().count(), 7);
    rig.server.stop().await;
}

#[tokio::test]
async fn consume_records_which_messages_of_a_pull_were_filtered() {
    let rig = web::rig().await;
    text(&rig, "topic create jobs --queues 1").await;
    for tag in ["no", "yes", "no", "no", "yes", "no"] {
        text(&rig, &format!("send jobs x --tag {tag}")).await;
    }
    assert_eq!(text(&rig, "consume jobs -g g --tag yes").await.lines().count(), 2);
    let listed = json(&rig, "message list jobs").await;
    let messages = listed["messages"].as_array().unwrap();
    assert_eq!(messages.len(), 6);
    for message in messages {
        let state = if message["tag"] == "yes" { "consumed" } else { "filtered" };
        assert_eq!(message["groups"][0]["state"], state, "{message}");
    }
    rig.server.stop().await;
}

#[tokio::test]
async fn send_explains_its_flags() {
    let rig = web::rig().await;
    for (flags, hint) in
        [("--key 'order 1'", "a space separates keys"), ("--property a", "such as region=eu")]
    {
        let said = shell(&rig.server, &format!("rmq-lite send jobs x {flags}")).await.stderr;
        assert!(String::from_utf8(said).unwrap().contains(hint), "{flags}");
    }
    rig.server.stop().await;
}

/// `--tag` takes what a consumer subscribes with.
#[tokio::test]
async fn tag_expressions() {
    let rig = web::rig().await;
    for flags in ["--tag a", "--tag b", "--tag c", ""] {
        text(&rig, &format!("send jobs x {flags}")).await;
    }
    for command in ["tail jobs", "consume jobs -g g --peek"] {
        for (tags, count) in [("a", 1), ("a || c", 2), ("*", 4), ("d", 0)] {
            assert_eq!(
                text(&rig, &format!("{command} --tag '{tags}'")).await.lines().count(),
                count,
                "{tags}"
            );
        }
    }
    rig.server.stop().await;
}

/// `tail` shows retries and dead letters; these are deleted only after a yes, and a misspelt group gets a near name.
#[tokio::test]
async fn retries_and_dead_letters() {
    let rig = web::rig().await;
    let nack = "consume jobs -g workers --nack --count 1";
    for words in ["group create workers --retries 1", "send jobs poison", nack, "clock advance 1m", nack] {
        text(&rig, words).await;
    }
    let all = text(&rig, "tail").await;
    assert!(all.contains("%RETRY%workers/0@0") && all.contains("%DLQ%workers/0@0"), "{all}");
    assert!(refusal(&rig, "dlq show worker").await.contains("did you mean \"workers\"?"));
    let said = refusal(&rig, "dlq purge workers --delete").await;
    assert!(
        said.contains("1 dead letter of group \"workers\" will be permanently deleted; nothing was changed"),
        "{said}"
    );
    assert_eq!(json(&rig, "dlq list").await[0]["messages"], 1);
    rig.server.stop().await;
}

/// Two flags that name a server are refused; a flag wins over a variable.
#[test]
fn one_server_is_meant() {
    let home = Home::new();
    let server = home.start(&["--name", "own", "--strict-topics"]);
    for words in ["topic list", "send t x", "tail", "consume t -g g", "dlq list", "bench consumer", "console"]
    {
        let said = home.refuses(&format!("rmq-lite {words} --name own -n 127.0.0.1:1"));
        assert!(said.contains("-n and --name both select a server"), "{said}");
    }
    home.says("NAMESRV_ADDR=127.0.0.1:1 rmq-lite topic create orders --name own");
    let said =
        home.refuses(&format!("RMQ_LITE_NAME=other rmq-lite send ordres x -n {}", server.text("namesrv")));
    assert!(said.contains("did you mean \"orders\"?"), "{said}");
}

/// An error names its cause, and gives no advice that cannot work.
#[test]
fn errors_name_their_cause() {
    let home = Home::new();
    let server = home.start(&[]);
    let said = home.refuses("rmq-lite send my.topic x");
    assert!(said.contains("illegal characters") && !said.contains("topic create"), "{said}");
    let said = home.refuses("touch a-file; rmq-lite run --keep-on-fail a-file -- false");
    assert!(said.contains("--keep-on-fail a-file: "), "{said}");

    let mut record = home.shell("rmq-lite record r.jsonl");
    let record = record.stderr(Stdio::piped()).spawn().unwrap();
    while std::fs::metadata(home.path("r.jsonl")).map_or(true, |file| file.len() == 0) {
        home.says("rmq-lite send orders x");
    }
    // Killed, because a request during a clean stop would end the recording in an orderly way.
    drop(server);
    let said = String::from_utf8(record.wait_with_output().unwrap().stderr).unwrap();
    assert!(said.contains("the server has stopped") && said.contains("requests to r.jsonl"), "{said}");
}

/// While the master is stopped everything is read from the slave, and changes are refused with the reason.
#[test]
fn the_slave_is_read_without_its_master() {
    let home = Home::new();
    let server = home.start(&["--slave"]);
    home.says("rmq-lite group create billing && rmq-lite send orders books --key k");
    home.says(&format!("rmq-lite bench catch-up -b {}", server.text("broker")));
    home.says("rmq-lite topic create %DLQ%billing && rmq-lite send %DLQ%billing lost");
    // The stop gives the slave the current topics and groups.
    home.says("rmq-lite replication stop master");
    for words in [
        "topic create new",
        "topic set orders --queues 1",
        "topic delete orders --yes",
        "group create new",
        "group set billing --retries 1",
        "group delete billing --yes",
        "offset reset billing --topic orders --to end --yes",
        "send orders x",
        "dlq purge billing",
        "consume orders --group new",
    ] {
        let said = home.refuses(&format!("rmq-lite {words}"));
        assert!(said.contains("start the master first"), "{words}: {said}");
    }
    for (words, shown) in [
        ("topic list", "orders"),
        ("group show billing", "retries"),
        ("message list --topic orders --key k", "books"),
        ("tail", "books"),
        ("consume orders -g billing", "books"),
        ("offset list", "billing"),
        ("mqadmin printMsg -t orders", "books"),
    ] {
        let said = home.says(&format!("rmq-lite {words}"));
        assert!(said.contains(shown), "{words}: {said}");
    }
}

/// `send` takes the queues in turn, as a producer does, unless a key picks one.
#[tokio::test]
async fn sends_take_queues_in_turn() {
    let rig = web::rig().await;
    text(&rig, "topic create jobs --queues 4").await;
    for (flags, step) in [("", 1), ("--order-key k", 0)] {
        let sent = text(&rig, &format!("send jobs x --count 20 --json {flags}")).await;
        let queue = |line| serde_json::from_str::<Value>(line).unwrap()["queue_id"].as_u64().unwrap();
        let queues: Vec<_> = sent.lines().map(queue).collect();
        assert_eq!(queues, (0..20).map(|at| (queues[0] + at * step) % 4).collect::<Vec<_>>());
    }
}

/// Without a terminal a lesson runs through in plain lines, and ends quietly when nobody reads them.
#[test]
fn lesson_without_a_terminal() {
    let home = tempfile::tempdir().unwrap();
    let plain =
        String::from_utf8(environment::command("demo pop --code go", home.path()).output().unwrap().stdout)
            .unwrap();
    assert!(plain.contains("All claims held") && !plain.contains('\u{1b}'), "{plain}");
    assert!(plain.contains("\n  Go  ") && !plain.contains("\n  Java  "), "{plain}");
    for line in ["demo", "demo ordered"] {
        let (_, closed) = std::io::pipe().unwrap();
        let ended = environment::command(line, home.path()).stdout(closed).output().unwrap();
        assert_eq!((ended.status.code(), &*ended.stderr), (Some(0), &b""[..]), "{line}");
    }
    assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 0, "it leaves something behind");
}
