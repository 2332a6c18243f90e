//! The commands and `rmq-lite console` on a cluster in which a registered master fails to respond.

use serde_json::{Value, json};
use tokio::process::Child;

use crate::cli::{Home, Started};
use crate::dlq::make_letters;
use crate::figures::{console, http};
use crate::kit::Rig;
use crate::verdicts::post_ok;
use crate::web;

/// Two masters. Both have the topic `both` and the group `g`; `lost` names a topic and a group of the missing master, and `kept`
/// a topic of `broker-b`.
struct Cluster {
    missing: Rig,
    console: String,
    _processes: (Child, Started),
    home: Home,
}

impl Cluster {
    async fn start() -> Self {
        let (missing, home) = (web::rig().await, Home::new());
        make_letters(&missing, "lost", "lost", &["one"]).await;
        let namesrv = missing.server.namesrv();
        let flags =
            "--json --bind 127.0.0.1 --set listenPort=0 --set brokerName=broker-b --set storePathRootDir=b";
        let second = Started::of(home.shell(&format!("exec rmq-lite broker -n {namesrv} {flags}")));
        home.says(&format!(
            "export NAMESRV_ADDR={namesrv}; rmq-lite mqadmin updateTopic -b {} -t kept && \
             rmq-lite topic create both --queues 1 && rmq-lite group create g",
            second.text("broker")
        ));
        let fault = json!({"name": "busy", "at": {"request": "GET_ALL_TOPIC_CONFIG"}, "then": {"code": "SYSTEM_BUSY"}});
        post_ok(&missing, "faults", fault).await;
        let (process, console) = console(&missing).await;
        Self { missing, console, _processes: (process, second), home }
    }

    fn command(&self, words: &str) -> String {
        format!("rmq-lite {words} -n {}", self.missing.server.namesrv())
    }

    async fn expect(&self, status: u16, method: &str, path: &str, body: Value) -> Value {
        let (actual, response) = http(&self.console, method, path, &body).await;
        assert_eq!(actual, status, "{method} {path}: {response}");
        response
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_that_may_concern_it_is_rejected_whole() {
    let cluster = Cluster::start().await;
    let state = || {
        ["topic list --json", "group list --json", "group show g --json"]
            .map(|words| cluster.home.says(&cluster.command(words)))
    };
    let before = state();
    for (method, path, body) in [
        ("DELETE", "topics/both", Value::Null),
        ("PUT", "topics/both", json!({"queues": 2})),
        ("PUT", "topics/lost", json!({})),
        ("DELETE", "groups/g", Value::Null),
        ("PUT", "groups/g", json!({"retries": 1})),
        ("PUT", "groups/new", json!({})),
        ("POST", "groups/g/clone", json!({"to": "copy"})),
        ("POST", "groups/g/offsets", json!({"topic": "both", "to": "end"})),
        ("POST", "groups/g/offsets", json!({"topic": "both", "offsets": {"0": 0}})),
        ("POST", "groups/g/offsets", json!({"topic": "both", "offsets": {"broker-a:0": 0}})),
        ("POST", "messages", json!({"topic": "lost", "body": "m"})),
        ("POST", "messages", json!({"topic": "both", "body": "m", "order_key": "k"})),
    ] {
        assert_eq!(cluster.expect(503, method, path, body).await["code"], "change-needs-broker");
    }
    for words in [
        "topic delete both --yes",
        "topic create lost",
        "offset reset g --topic both --queue broker-a:0 --to earliest --yes",
        "offset reset g --topic both --to earliest --yes",
    ] {
        let error = cluster.home.refuses(&cluster.command(words));
        assert!(error.contains("nothing was changed") && error.contains("busy"), "{words}: {error}");
    }
    assert_eq!(state(), before);
    cluster.missing.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn its_contents_are_not_reported_as_absent() {
    let cluster = Cluster::start().await;
    for path in [
        "topics/lost",
        "topics/lost/messages?newest=true",
        "groups/lost",
        "dead-letters/lost",
        "messages/IDone",
        "timeline?key=IDone",
    ] {
        assert_eq!(cluster.expect(503, "GET", path, Value::Null).await["code"], "lookup-needs-broker");
    }
    assert_eq!(cluster.expect(200, "GET", "groups/g", Value::Null).await["health"], "unknown");
    cluster.missing.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_queues_of_other_brokers_can_still_be_changed() {
    let cluster = Cluster::start().await;
    for words in [
        "offset reset g --topic both --queue broker-b:0 --to earliest --yes",
        "offset reset g --topic kept --to earliest --yes",
        "topic set kept --queues 2",
        "topic create new",
    ] {
        cluster.home.says(&cluster.command(words));
    }
    assert_eq!(cluster.expect(200, "GET", "topics/kept", Value::Null).await["write_queues"], 2);
    for topic in ["both", "newer"] {
        cluster.expect(200, "POST", "messages", json!({"topic": topic, "body": "m"})).await;
    }
    cluster.expect(200, "DELETE", "topics/kept", Value::Null).await;
    cluster.expect(404, "GET", "topics/kept", Value::Null).await;
    cluster.missing.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slave_that_lacks_a_topic_does_not_stand_in_for_its_master() {
    let cluster = Cluster::start().await;
    // The master's faults keep the slave from copying its topics and groups.
    let fault = json!({"name": "groups", "at": {"request": "GET_ALL_SUBSCRIPTIONGROUP_CONFIG"}, "then": {"code": "SYSTEM_BUSY"}});
    post_ok(&cluster.missing, "faults", fault).await;
    let flags = "--json --bind 127.0.0.1 --set listenPort=0 --set brokerName=broker-a --set brokerId=1 \
                 --set brokerRole=SLAVE --set storePathRootDir=s";
    let _slave =
        Started::of(cluster.home.shell(&format!("exec {}", cluster.command(&format!("broker {flags}")))));
    cluster.home.says(&cluster.command("replication stop master"));
    for words in ["topic set both --queues 2", "topic delete both --yes"] {
        let error = cluster.home.refuses(&cluster.command(words));
        assert!(error.contains("its slave has not copied topic"), "{words}: {error}");
    }
    let error = cluster.home.refuses(&cluster.command("group set g --retries 3"));
    assert!(error.contains("start the master first"), "{error}");
    let listed = cluster.home.says(&format!("{} 2>&1", cluster.command("topic list")));
    assert!(listed.contains("broker \"broker-a\" has no master; its slave answered"), "{listed}");
    cluster.missing.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_overview_does_not_wait_for_it_once_per_part() {
    let cluster = Cluster::start().await;
    let hang =
        json!({"name": "busy", "at": {"request": "GET_ALL_TOPIC_CONFIG"}, "then": {"no_answer": true}});
    post_ok(&cluster.missing, "faults", hang).await;
    let overview = cluster.expect(200, "GET", "overview", Value::Null).await;
    assert!(overview["broker"]["refusal"].as_str().unwrap().contains("is not responding"), "{overview}");
    // An overview has three parts.
    let faults = web::json(&cluster.missing.server, "/api/v1/faults").await;
    assert!((1..3).contains(&faults["faults"][0]["hits"].as_i64().unwrap()), "{faults}");
    cluster.missing.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_say_that_they_leave_a_broker_out() {
    let cluster = Cluster::start().await;
    post_ok(
        &cluster.missing,
        "faults",
        json!({"name": "busy", "at": {"request": "QUERY_MESSAGE"}, "then": {"code": "SYSTEM_BUSY"}}),
    )
    .await;
    for (words, warning) in [
        ("offset reset lost --topic both --to latest --yes", "broker \"broker-b\" is skipped"),
        ("offset reset lost --topic both --to latest --dry-run", "broker \"broker-b\" is skipped"),
        ("status", "one of 2 brokers"),
    ] {
        let said = cluster.home.says(&format!("{} 2>&1", cluster.command(words)));
        assert!(said.contains(warning), "{words}: {said}");
    }
    cluster.missing.server.stop().await;
}
