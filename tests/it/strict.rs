//! Strict mode, the doctor's notes about conveniences, `doctor --provision`, and unsupported request codes.

use rmq_lite::broker::doctor::PATIENCE;
use rmq_lite::config::{Choices, Role, Settings};
use rmq_lite::testing::TestServer;
use rmq_lite::wire::code::{request, response};
use serde_json::{Value, json};

use crate::cli::{Home, Started, ask};
use crate::grpc_limits::client::{Grpc, MessageExt as _, message, receive_request, sql_filter};
use crate::kit::{LIMIT, Rig, request};
use crate::web;

fn strict_settings(version: &str, keys: &[(&str, &str)]) -> Settings {
    let choices = Choices {
        environment: vec![("RMQ_LITE_STRICT".to_owned(), version.to_owned())],
        set: keys.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
        ..Settings::ephemeral().choices
    };
    Settings::resolve(Role::Everything, choices).unwrap()
}

async fn create_group(rig: &Rig, group: &str) -> i32 {
    let body = json!({"groupName": group}).to_string();
    rig.ask(request(request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[]).with_body(body)).await.code
}

fn ids(doctor: &Value) -> Vec<&str> {
    doctor["findings"].as_array().unwrap().iter().map(|finding| finding["id"].as_str().unwrap()).collect()
}

#[test]
fn strict_mode_has_apaches_defaults_and_explicit_keys_win() {
    let keys = strict_settings("5.5", &[("brokerRole", "SYNC_MASTER")]).broker;
    assert_eq!((keys.enable_property_filter, keys.trace_topic_enable), (false, false));
    assert_eq!((keys.transaction_time_out, keys.slaves_wanted()), (6_000, 0));
    assert!(strict_settings("5.3", &[("enablePropertyFilter", "true")]).broker.enable_property_filter);
}

#[tokio::test]
async fn versions_differ_in_group_names_and_both_create_through_the_default_topic() {
    for (version, code) in [("5.3", response::SUCCESS), ("5.5", response::INVALID_PARAMETER)] {
        let rig = Rig::with(strict_settings(version, &[])).await;
        assert_eq!(create_group(&rig, &"g".repeat(120)).await, response::SUCCESS);
        assert_eq!(create_group(&rig, &"g".repeat(121)).await, code, "{version}");
        let on_first_use = request(request::GET_SUBSCRIPTIONGROUP_CONFIG, &[("group", &"h".repeat(121))]);
        assert_eq!(rig.ask(on_first_use).await.code == response::SUCCESS, version == "5.3");
        for topic in ["orders", "%RETRY%g", "%DLQ%g"] {
            let route = request(request::GET_ROUTEINFO_BY_TOPIC, &[("topic", topic), ("ReqT", "0")]);
            assert_eq!(rig.namesrv.call(route, LIMIT).await.unwrap().code, response::TOPIC_NOT_EXIST);
        }
        assert_eq!(rig.send("orders", 0, "m", "").await.code, response::SUCCESS);
        assert_eq!(ids(&web::json(&rig.server, "/api/v1/doctor?all=true").await), ["unread-topic"]);
        rig.server.stop().await;
    }
}

#[tokio::test]
async fn the_rust_fixture_can_be_strict() {
    let rmq = TestServer::start_strict("5.5").await;
    assert!(Grpc::connect(rmq.grpc()).await.send(message("orders", "1", "m")).await.is_err());
    rmq.stop().await;
}

#[test]
fn commands_say_that_the_mode_is_on() {
    let home = Home::new();
    let server = home.start(&["--strict=5.3"]);
    assert_eq!(server.text("strict"), "5.3");
    assert!(home.says("rmq-lite status").contains("strict     behaves as Apache RocketMQ 5.3"));
    assert!(home.says("rmq-lite status --json").contains(r#""strict":"5.3""#));
    server.terminate();
    assert!(home.refuses("rmq-lite start --strict=4.9").contains("expected 5.3 or 5.5"));
    let inside = home.says("rmq-lite run --strict -- sh -c 'echo $RMQ_LITE_STRICT; rmq-lite status'");
    assert!(inside.starts_with("5.5\n") && inside.contains("RocketMQ 5.5"), "{inside}");
}

/// A 5.x application that sets nothing up. Returns for each step whether it behaved as the application expects.
async fn application(server: &Started) -> [bool; 5] {
    let client = Grpc::connect(server.text("grpc")).await;
    let sent = async |message| client.send(message).await.is_ok();
    let has_types = sent(message("a|b", "1", "plain")).await
        && sent(message("a|b", "2", "half").transactional()).await
        && client.end_transaction("a|b", "2", true).await.is_ok();
    let has_fifo = sent(message("steps", "3", "first").fifo("42")).await
        && sent(message("steps", "4", "second").fifo("42")).await;
    let mut one = receive_request("steps", "workers");
    one.batch_size = 1;
    let first = client.receive_with(&one).await.unwrap_or_default();
    // The second message waits for the first one's acknowledgement, which is not worth a long poll in strict mode.
    let group =
        ask(server.text("broker"), request::GET_SUBSCRIPTIONGROUP_CONFIG, &[("group", "workers")]).await;
    let is_ordered = server.said["strict"].is_null()
        || String::from_utf8_lossy(&group.body).contains(r#""consumeMessageOrderly":true"#);
    let mut filtered = receive_request("a|b", "auditors");
    filtered.filter_expression = sql_filter("missing IS NULL");
    let is_filtered = client.receive_with(&filtered).await.is_ok_and(|received| !received.is_empty());
    [has_types, has_fifo, first.len() == 1, is_ordered, is_filtered]
}

#[tokio::test]
async fn the_script_of_a_run_makes_it_pass_in_strict_mode() {
    let home = Home::new();
    let server = home.start(&["--ephemeral"]);
    assert_eq!(application(&server).await, [true; 5]);
    let doctor = home.says("rmq-lite doctor");
    for command in [
        "mqadmin updateTopic -c DefaultCluster -t steps -r 4 -w 4 -a +message.type=FIFO`",
        "mqadmin updateTopic -c DefaultCluster -t 'a|b' -r 4 -w 4 -a +message.type=MIXED`",
        "mqadmin updateSubGroup -c DefaultCluster -g workers -d true -o true`",
        "enablePropertyFilter=true",
    ] {
        assert!(doctor.contains(command), "{command}\n{doctor}");
    }
    // A fixture resets the server before each test: the notes go, and the script still covers the whole run.
    rmq_lite_client::http::post::<Value>(server.text("web"), "/api/v1/reset", &json!({})).await.unwrap();
    assert_eq!(home.says("rmq-lite doctor"), "no problems found\n");
    home.says("rmq-lite doctor --provision > provision.sh");
    server.terminate();

    let production = ["--ephemeral", "--strict", "--set", "autoCreateSubscriptionGroup=false"];
    let server = home.start(&production);
    assert_eq!(application(&server).await, [false; 5]);
    let namesrv = server.text("namesrv");
    home.says(&format!(
        r#"export NAMESRV_ADDR={namesrv}; mqadmin() {{ rmq-lite mqadmin "$@"; }}; . ./provision.sh"#
    ));
    assert_eq!(application(&server).await, [true; 5]);
    assert!(home.says("rmq-lite doctor --provision").contains("relied on no convenience"));
}

#[tokio::test]
async fn what_apache_does_by_default_is_listed_only_on_request() {
    let rig = web::rig().await;
    rig.send("orders", 0, "m", "").await;
    web::join(&rig, "billing", "orders").await;
    let is_convenience = |id: &&str| id.ends_with("-created");
    assert!(!ids(&web::json(&rig.server, "/api/v1/doctor").await).iter().any(is_convenience));
    let all = web::json(&rig.server, "/api/v1/doctor?all=true").await;
    let conveniences: Vec<_> = ids(&all).into_iter().filter(is_convenience).collect();
    assert_eq!(conveniences, ["topic-auto-created", "group-auto-created"]);
    rig.server.stop().await;
}

#[tokio::test]
async fn the_doctor_shows_unsupported_codes() {
    let rig = Rig::start().await;
    for client in [&rig.broker, &rig.broker, &rig.namesrv] {
        let response = client.call(request(7_777, &[]), LIMIT).await.unwrap();
        assert_eq!(response.code, response::REQUEST_CODE_NOT_SUPPORTED);
    }
    let findings = || rig.server.broker().unwrap().findings(PATIENCE);
    let found: Vec<_> =
        findings().iter().map(|it| json!([it.id, it.evidence["server"], it.evidence["count"]])).collect();
    assert_eq!(
        found,
        [json!(["request-unsupported", "broker", 2]), json!(["request-unsupported", "NameServer", 1])]
    );
    for code in 8_000..8_300 {
        rig.ask(request(code, &[])).await;
    }
    let ids: Vec<_> = findings().iter().map(|it| it.id).collect();
    assert_eq!(ids, [&["request-unsupported"; 50][..], &["check-incomplete"]].concat());
    rig.server.stop().await;
}

#[tokio::test]
async fn an_unsupported_code_is_logged_once() {
    let home = Home::new();
    let server = home.start(&["--ephemeral"]);
    for port in ["broker", "broker_fast", "namesrv", "namesrv"] {
        ask(server.text(port), 7_777, &[]).await;
    }
    home.says("rmq-lite doctor");
    let (.., log) = server.terminate();
    assert_eq!(log.matches("7777").count(), 2, "{log}");
}

#[test]
fn strict_mode_works_with_a_slave_with_raft_and_with_users() {
    for flags in ["--slave", "--raft 3", "--user root:root-secret"] {
        // A send may meet an election.
        let send = "for try in 1 2 3 4 5; do rmq-lite send orders hello && break; done";
        let script = format!(
            "rmq-lite topic create orders && {send} && rmq-lite consume orders -g g --peek && rmq-lite status"
        );
        let output = Home::new().says(&format!("rmq-lite run --strict {flags} -- sh -c '{script}'"));
        assert!(output.contains("hello") && output.contains("RocketMQ 5.5"), "{flags}: {output}");
    }
}
