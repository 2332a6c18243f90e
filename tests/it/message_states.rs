//! The state of a message for each consumer group, as waits, lists and timelines report it.

mod client_filters;
mod compaction;
mod dead_letters;
mod findings;
mod inspection;
mod offline_groups;
mod receipts;
mod verdicts;

use rmq_lite::config::{Choices, Role, Settings};
use rmq_lite::wire::code::{request, response};
use rmq_lite::wire::message::MessageRecord;
use serde_json::{Value, json};

use crate::grpc_limits::client::{
    Grpc, MessageExt as _, message, receive_request, sql_filter, tag_filter, v2,
};
use crate::kit::{Rig, request};
use crate::web::{change, commit, json, post, rig};

async fn call(rig: &Rig, path: &str, body: Value) -> (u16, Value) {
    let (status, text) = post(&rig.server, &format!("/api/v1/{path}"), &body.to_string()).await;
    (status, serde_json::from_str(&text).unwrap())
}

async fn ok(rig: &Rig, path: &str, body: Value) -> Value {
    let (status, response) = call(rig, path, body).await;
    assert_eq!(status, 200, "{path}: {response}");
    response
}

/// Sends a message to queue 0 of `T`.
async fn send(rig: &Rig, id: &str, tag: &str) {
    let sent = rig.send("T", 0, id, &format!("UNIQ_KEY\u{1}{id}\u{2}TAGS\u{1}{tag}\u{2}")).await;
    assert_eq!(sent.code, response::SUCCESS);
}

async fn subscribe(rig: &Rig, group: &str, model: &str, kind: &str, expression: &str) {
    // Every subscription replaces the one before it.
    static VERSION: std::sync::atomic::AtomicI64 = std::sync::atomic::AtomicI64::new(1);
    let version = VERSION.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    let subscription =
        json!({"topic": "T", "subString": expression, "expressionType": kind, "subVersion": version});
    let consumer = json!({"groupName": group, "messageModel": model, "subscriptionDataSet": [subscription]});
    let body = json!({"clientID": "c", "consumerDataSet": [consumer]}).to_string();
    assert_eq!(rig.ask(request(request::HEART_BEAT, &[]).with_body(body)).await.code, response::SUCCESS);
}

/// Pulls from queue 0 with an expression, or else with the group's subscription. Returns the physical offsets of the
/// messages and the next queue offset.
async fn pull(rig: &Rig, group: &str, topic: &str, offset: i64, expression: Option<&str>) -> (Vec<i64>, i64) {
    let fields = [
        ("consumerGroup", group),
        ("topic", topic),
        ("queueId", "0"),
        ("queueOffset", &offset.to_string()),
        ("maxMsgNums", "32"),
        ("sysFlag", if expression.is_some() { "4" } else { "0" }),
        ("commitOffset", "0"),
        ("suspendTimeoutMillis", "0"),
        ("subscription", expression.unwrap_or_default()),
        ("subVersion", "0"),
    ];
    let pulled = rig.ask(request(request::PULL_MESSAGE, &fields)).await;
    let next = pulled.fields.get("nextBeginOffset").unwrap_or_else(|| panic!("{:?}", pulled.remark));
    let offsets = MessageRecord::decode_all(&pulled.body).map(|record| record.unwrap().physical_offset);
    (offsets.collect(), next.parse().unwrap())
}

/// Pulls once and commits, as a push consumer does whose listener succeeds.
async fn consume(rig: &Rig, group: &str, topic: &str, offset: i64, expression: Option<&str>) {
    let (_, next) = pull(rig, group, topic, offset, expression).await;
    commit(rig, group, topic, 0, next).await;
}

/// Sends a message back for a retry after a second, or as a dead letter.
async fn send_back(rig: &Rig, group: &str, physical_offset: i64, dead: bool) {
    let level = if dead { "-1" } else { "1" };
    let fields = [("offset", &*physical_offset.to_string()), ("group", group), ("delayLevel", level)];
    assert_eq!(rig.ask(request(request::CONSUMER_SEND_MSG_BACK, &fields)).await.code, response::SUCCESS);
}

async fn reset_offset(rig: &Rig, group: &str, offset: i64) {
    ok(rig, &format!("groups/{group}/offsets"), json!({"topic": "T", "offsets": {"0": offset}})).await;
}

fn state_in<'a>(message: &'a Value, group: &str) -> &'a str {
    let found = message["groups"].as_array().unwrap().iter().find(|it| it["group"] == group);
    found.unwrap_or_else(|| panic!("{group} is not in {message}"))["state"].as_str().unwrap()
}

/// Asserts that the list, the message's own resource, its timeline and `await` all give this state for a group.
async fn assert_state(rig: &Rig, id: &str, group: &str, state: &str) {
    let list = json(&rig.server, &format!("/api/v1/topics/T/messages?key={id}&newest=true&max=1")).await;
    let own = json(&rig.server, &format!("/api/v1/messages/{id}")).await;
    let timelines = json(&rig.server, &format!("/api/v1/timeline?key={id}")).await;
    for message in [&list["messages"][0], &own, &timelines[0]] {
        assert_eq!(state_in(message, group), state, "{message}");
    }
    let wait = |state| json!({"topic": "T", "key": id, "group": group, "state": state, "timeout": "1ms"});
    ok(rig, "await", wait(state)).await;
    if state != "consumed" {
        assert_eq!(call(rig, "await", wait("consumed")).await.0, 408, "{id} is {state}");
    }
}

async fn steps(rig: &Rig, id: &str) -> (Vec<String>, Value) {
    let message = json(&rig.server, &format!("/api/v1/messages/{id}")).await;
    let steps = message["timeline"].as_array().unwrap().iter();
    (steps.map(|step| step["what"].as_str().unwrap().to_owned()).collect(), message)
}

/// A message that a filter excludes is filtered out, by the filter that the group had when it read the message.
#[tokio::test]
async fn filtered_messages_are_not_consumed() {
    let rig = rig().await;
    // The tags Aa and BB have the same hash, so the client filters the second one.
    for (id, tag) in [("upper", "PAID"), ("wanted", "Aa"), ("collision", "BB")] {
        send(&rig, id, tag).await;
    }
    subscribe(&rig, "shipping", "CLUSTERING", "TAG", "paid").await;
    assert_state(&rig, "upper", "shipping", "pending").await;
    consume(&rig, "shipping", "T", 0, None).await;
    let wait = json!({"topic": "T", "group": "shipping", "state": "delivered", "timeout": "1ms"});
    let (status, problem) = call(&rig, "await", wait).await;
    let detail = problem["detail"].as_str().unwrap();
    assert_eq!((status, &problem["findings"][0]["id"]), (408, &json!("misspelt-filter")), "{problem}");
    assert!(detail.contains(r#"subscribed to "paid", but the message has tag "PAID""#), "{detail}");
    assert!(detail.contains(problem["findings"][0]["detail"].as_str().unwrap()), "{detail}");
    assert_eq!(steps(&rig, "upper").await.0, ["sent", "stored", "filtered", "offset passed"]);

    subscribe(&rig, "shipping", "CLUSTERING", "TAG", "PAID").await;
    consume(&rig, "tags", "T", 0, Some("Aa")).await;
    subscribe(&rig, "sql", "CLUSTERING", "SQL92", "TAGS = 'BB'").await;
    consume(&rig, "sql", "T", 0, None).await;
    for (id, group, state) in [
        ("upper", "shipping", "filtered"),
        ("wanted", "tags", "consumed"),
        ("collision", "tags", "filtered"),
        ("wanted", "sql", "filtered"),
        ("collision", "sql", "consumed"),
    ] {
        assert_state(&rig, id, group, state).await;
    }
    assert_eq!(steps(&rig, "upper").await.1["state"], "filtered");
    assert_eq!(steps(&rig, "wanted").await.1["state"], "consumed", "another group's filter is no failure");
    rig.server.stop().await;
}

/// Retries count until the last one succeeds, and a dead letter stays dead whatever other groups do, until it is resent.
#[tokio::test]
async fn retries_and_dead_letters() {
    let rig = rig().await;
    send(&rig, "flaky", "a").await;
    send(&rig, "poison", "a").await;
    rig.send("T", 0, "without an id", "").await;
    let (offsets, next) = pull(&rig, "mailer", "T", 0, Some("*")).await;
    assert_state(&rig, "flaky", "mailer", "in_flight").await;
    for (offset, dead) in offsets.into_iter().zip([false, true, false]) {
        send_back(&rig, "mailer", offset, dead).await;
    }
    commit(&rig, "mailer", "T", 0, next).await;
    consume(&rig, "other", "T", 0, Some("*")).await;
    let list = async || {
        let list = json(&rig.server, "/api/v1/topics/T/messages").await;
        list["messages"].as_array().unwrap().iter().map(|it| it["state"].clone()).collect::<Vec<_>>()
    };
    assert_eq!(list().await, ["retried", "dead", "retried"]);
    assert_state(&rig, "poison", "other", "consumed").await;
    assert_eq!(
        call(&rig, "await", json!({"topic": "T", "state": "consumed", "timeout": "1ms"})).await.0,
        408
    );

    ok(&rig, "clock", json!({"advance": "1s"})).await;
    ok(&rig, "await", json!({"topic": "%RETRY%mailer", "count": 2, "timeout": "20s"})).await;
    assert_state(&rig, "flaky", "mailer", "retrying").await;
    consume(&rig, "mailer", "%RETRY%mailer", 0, Some("*")).await;
    assert_eq!(list().await, ["consumed", "dead", "consumed"]);
    ok(&rig, "await", json!({"topic": "T", "key": "flaky", "state": "retried", "timeout": "1ms"})).await;

    ok(&rig, "dead-letters/mailer/resend", json!({"only_to_group": true})).await;
    assert_state(&rig, "poison", "mailer", "pending").await;
    consume(&rig, "mailer", "%RETRY%mailer", 2, Some("*")).await;
    assert_state(&rig, "poison", "mailer", "consumed").await;
    rig.server.stop().await;
}

/// A group without retry queues drops a message that fails, which is no success either.
#[tokio::test]
async fn a_dropped_failure_is_not_consumed() {
    let rig = rig().await;
    let group = json!({"groupName": "g", "retryQueueNums": 0}).to_string();
    let created = rig.ask(request(request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[]).with_body(group)).await;
    assert_eq!(created.code, response::SUCCESS, "{:?}", created.remark);
    send(&rig, "m", "a").await;
    let (offsets, next) = pull(&rig, "g", "T", 0, Some("*")).await;
    send_back(&rig, "g", offsets[0], false).await;
    commit(&rig, "g", "T", 0, next).await;
    assert_state(&rig, "m", "g", "dead").await;
    rig.server.stop().await;
}

/// An ordered consumer writes its dead letters itself and then commits, which is no success.
#[tokio::test]
async fn a_dead_letter_written_by_the_client() {
    let rig = rig().await;
    send(&rig, "poison", "a").await;
    pull(&rig, "ordered", "T", 0, Some("*")).await;
    rig.send("%DLQ%ordered", 0, "poison", "UNIQ_KEY\u{1}poison\u{2}RETRY_TOPIC\u{1}T\u{2}").await;
    commit(&rig, "ordered", "T", 0, 1).await;
    assert_state(&rig, "poison", "ordered", "dead").await;
    reset_offset(&rig, "ordered", 0).await;
    consume(&rig, "ordered", "T", 0, Some("*")).await;
    assert_state(&rig, "poison", "ordered", "consumed").await;
    rig.server.stop().await;
}

/// A reset forward skips messages, also those in flight; a reset back makes them pending; a late group skips the older ones.
#[tokio::test]
async fn offset_resets_skip_and_replay() {
    let rig = rig().await;
    send(&rig, "first", "a").await;
    consume(&rig, "g", "T", 0, Some("*")).await;
    send(&rig, "second", "a").await;
    pull(&rig, "g", "T", 1, Some("*")).await;
    send(&rig, "third", "a").await;
    let fields = [("topic", "T"), ("group", "g"), ("timestamp", "-1"), ("isForce", "true")];
    assert_eq!(
        rig.ask(request(request::INVOKE_BROKER_TO_RESET_OFFSET, &fields)).await.code,
        response::SUCCESS
    );
    consume(&rig, "g", "T", 3, Some("*")).await;
    for (id, state) in [("first", "consumed"), ("second", "skipped"), ("third", "skipped")] {
        assert_state(&rig, id, "g", state).await;
    }
    assert_eq!(steps(&rig, "third").await.0, ["sent", "stored", "skipped"]);

    reset_offset(&rig, "g", 0).await;
    assert_state(&rig, "first", "g", "pending").await;
    consume(&rig, "g", "T", 0, Some("*")).await;
    assert_state(&rig, "third", "g", "consumed").await;

    consume(&rig, "late", "T", 3, Some("*")).await;
    assert_state(&rig, "first", "late", "skipped").await;
    rig.server.stop().await;
}

#[tokio::test]
async fn consume_reads_on_after_a_reset_past_messages_in_flight() {
    let rig = rig().await;
    send(&rig, "skipped", "a").await;
    send(&rig, "wanted", "a").await;
    pull(&rig, "g", "T", 0, Some("*")).await;
    reset_offset(&rig, "g", 1).await;
    assert!(crate::terminal::shell(&rig.server, "rmq-lite consume T -g g").await.status.success());
    assert_state(&rig, "skipped", "g", "skipped").await;
    assert_state(&rig, "wanted", "g", "consumed").await;
    rig.server.stop().await;
}

/// Java's lite-pull consumer goes on with the messages that it has, and commits them.
#[tokio::test]
async fn a_client_undoes_a_reset() {
    let rig = rig().await;
    send(&rig, "pulled", "a").await;
    pull(&rig, "g", "T", 0, Some("*")).await;
    send(&rig, "unread", "a").await;
    reset_offset(&rig, "g", 2).await;
    for offset in [1, 2] {
        pull(&rig, "g", "T", offset, Some("*")).await;
    }
    for (offset, states) in [(0, ["in_flight", "pending"]), (2, ["consumed", "skipped"])] {
        commit(&rig, "g", "T", 0, offset).await;
        assert_state(&rig, "pulled", "g", states[0]).await;
        assert_state(&rig, "unread", "g", states[1]).await;
    }
    rig.server.stop().await;
}

/// Broadcasting consumers report nothing, and a message whose only consumer has left is pending again.
#[tokio::test]
async fn consumers_that_report_nothing() {
    let rig = rig().await;
    send(&rig, "m", "a").await;
    for (group, model) in [("tills", "BROADCASTING"), ("gone", "CLUSTERING")] {
        subscribe(&rig, group, model, "TAG", "*").await;
        pull(&rig, group, "T", 0, None).await;
    }
    assert_state(&rig, "m", "tills", "unknown").await;
    ok(&rig, "await", json!({"topic": "T", "group": "tills", "state": "delivered"})).await;
    assert_state(&rig, "m", "gone", "in_flight").await;
    rig.ask(request(request::UNREGISTER_CLIENT, &[("clientID", "c"), ("consumerGroup", "gone")])).await;
    assert_state(&rig, "m", "gone", "pending").await;
    rig.server.stop().await;
}

#[tokio::test]
async fn waiting_for_a_rollback_does_not_deny_plain_messages() {
    let rig = rig().await;
    send(&rig, "m", "a").await;
    let (_, problem) =
        call(&rig, "await", json!({"topic": "T", "state": "rolled_back", "timeout": "1ms"})).await;
    assert!(
        problem["detail"].as_str().unwrap().contains("received no messages in transactions"),
        "{problem}"
    );
    rig.server.stop().await;
}

/// A Java consumer reads its offsets from a file, which a reset leaves as it is.
#[tokio::test]
async fn a_broadcasting_consumer_may_have_kept_its_offsets() {
    let rig = rig().await;
    send(&rig, "m", "a").await;
    subscribe(&rig, "tills", "BROADCASTING", "TAG", "*").await;
    pull(&rig, "tills", "T", 1, None).await;
    // The broker remembers the members of only 50 groups that have left.
    let others = (0..51).map(|test| format!("g{test}")).collect();
    for leaving in [vec![], vec!["tills".to_owned()], others] {
        for group in &leaving {
            subscribe(&rig, group, "BROADCASTING", "TAG", "*").await;
            let fields = [("clientID", "c"), ("consumerGroup", group)];
            assert_eq!(rig.ask(request(request::UNREGISTER_CLIENT, &fields)).await.code, response::SUCCESS);
        }
        let awaited =
            json!({"topic": "T", "tag": "a", "group": "tills", "state": "delivered", "timeout": "1ms"});
        let (_, problem) = call(&rig, "await", awaited).await;
        assert!(
            problem["detail"].as_str().unwrap().contains("offsets that it saved in an earlier test"),
            "{leaving:?}: {problem}"
        );
    }
    ok(&rig, "reset", json!({})).await;
    send(&rig, "later", "a").await;
    consume(&rig, "tills", "T", 1, Some("*")).await;
    let awaited = json!({"topic": "T", "group": "tills", "state": "delivered", "timeout": "1ms"});
    let (_, problem) = call(&rig, "await", awaited).await;
    assert!(problem["detail"].as_str().unwrap().contains("was reset past it"), "{problem}");
    rig.server.stop().await;
}

/// After a restart or a restore a passed offset is unknown and a dead letter is dead; new deliveries count as ever.
#[tokio::test]
async fn history_before_a_restart_is_unknown() {
    let dir = tempfile::tempdir().unwrap();
    let settings = || {
        let (any, data_dir) = (Some(0), Some(dir.path().to_owned()));
        let choices = Choices {
            namesrv_port: any,
            broker_port: any,
            grpc_port: any,
            web_port: any,
            data_dir,
            ..Choices::default()
        };
        Settings::resolve(Role::Everything, choices).unwrap()
    };
    let rig = Rig::with(settings()).await;
    send(&rig, "poison", "a").await;
    send(&rig, "old", "b").await;
    let (offsets, next) = pull(&rig, "g", "T", 0, Some("a")).await;
    send_back(&rig, "g", offsets[0], true).await;
    commit(&rig, "g", "T", 0, next).await;
    send(&rig, "new", "a").await;
    rig.server.stop().await;

    let rig = Rig::with(settings()).await;
    commit(&rig, "g", "T", 0, next).await;
    consume(&rig, "g", "T", next, Some("a")).await;
    for (id, state) in [("poison", "dead"), ("old", "unknown"), ("new", "consumed")] {
        assert_state(&rig, id, "g", state).await;
    }
    let (kinds, old) = steps(&rig, "old").await;
    assert_eq!((kinds.len(), &old["history"]), (2, &json!("not_recorded")), "{old}");
    ok(&rig, "snapshot", json!({"name": "s"})).await;
    ok(&rig, "restore", json!({"name": "s"})).await;
    assert_state(&rig, "new", "g", "unknown").await;
    rig.server.stop().await;
}

/// A new topic with the name of a deleted one does not inherit its states.
#[tokio::test]
async fn a_deleted_topic_leaves_no_states() {
    let rig = rig().await;
    send(&rig, "old", "a").await;
    consume(&rig, "g", "T", 0, Some("*")).await;
    assert!(change(&rig.server, "DELETE", "/api/v1/topics/T", "").await.0 < 300);
    send(&rig, "new", "a").await;
    subscribe(&rig, "g", "CLUSTERING", "TAG", "*").await;
    assert_state(&rig, "new", "g", "pending").await;
    rig.server.stop().await;
}

/// States outlast the events. The timeline says that steps were evicted, and does not show a later commit in their place.
#[tokio::test]
async fn evicted_steps_leave_the_state() {
    let rig = rig().await;
    send(&rig, "m", "a").await;
    consume(&rig, "g", "T", 0, Some("*")).await;
    let (kinds, message) = steps(&rig, "m").await;
    assert_eq!(kinds, ["sent", "stored", "delivered", "offset passed"]);
    assert_eq!(message["history"], "complete");
    // Every pull of an idle push consumer repeats its commit.
    let idle = [
        ("consumerGroup", "g"),
        ("topic", "T"),
        ("queueId", "0"),
        ("queueOffset", "1"),
        ("maxMsgNums", "1"),
        ("sysFlag", "5"),
        ("commitOffset", "1"),
        ("suspendTimeoutMillis", "0"),
        ("subscription", "*"),
        ("subVersion", "0"),
    ];
    for _ in 0..200 {
        futures_util::future::join_all((0..100).map(|_| rig.ask(request(request::PULL_MESSAGE, &idle))))
            .await;
    }
    assert_state(&rig, "m", "g", "consumed").await;
    let (kinds, message) = steps(&rig, "m").await;
    assert_eq!(kinds, ["sent", "stored"]);
    assert_eq!(message["history"], "evicted");
    rig.server.stop().await;
}

/// gRPC consumers: filters, acknowledgements, an expired invisible time, and the dead-letter queue.
#[tokio::test]
async fn states_of_popped_messages() {
    let rig = Rig::with(Settings { web_port: Some(0), grpc_port: Some(0), ..Settings::for_test() }).await;
    let grpc = Grpc::connect(rig.server.endpoints().grpc.as_ref().unwrap()).await;
    for (id, tag) in [("good", "Aa"), ("collision", "BB"), ("other", "x"), ("poison", "Aa"), ("slow", "Aa")] {
        grpc.send(message("T", id, id).tag(tag)).await.unwrap();
    }
    let receive = async |group: &str, filter_expression| {
        let request = v2::ReceiveMessageRequest { filter_expression, ..receive_request("T", group) };
        grpc.receive_with(&request).await.unwrap()
    };
    let received = receive("g", tag_filter("Aa")).await;
    let handle = |id: &str| &received.iter().find(|it| it.id == id).unwrap().handle;
    grpc.ack("T", "g", handle("good")).await.unwrap();
    grpc.forward_to_dlq("T", "g", handle("poison")).await.unwrap();
    assert!(receive("sql", sql_filter("TAGS = 'none'")).await.is_empty());
    for (id, group, state) in [
        ("good", "g", "consumed"),
        ("collision", "g", "filtered"),
        ("other", "g", "filtered"),
        ("poison", "g", "dead"),
        ("slow", "g", "in_flight"),
        ("good", "sql", "filtered"),
    ] {
        assert_state(&rig, id, group, state).await;
    }
    assert!(!steps(&rig, "poison").await.0.contains(&"consumed".to_owned()));
    rig.clock.travel(std::time::Duration::from_secs(61));
    ok(&rig, "await", json!({"topic": "T", "key": "slow", "state": "retrying", "timeout": "20s"})).await;
    grpc.ack("T", "g", &receive("g", tag_filter("Aa")).await[0].handle).await.unwrap();
    assert_state(&rig, "slow", "g", "consumed").await;
    rig.server.stop().await;
}

/// Returns, for each delay or failure of a message, whether its timeline says that it is still due.
async fn due_waits(rig: &Rig, id: &str) -> Vec<bool> {
    let (_, message) = steps(rig, id).await;
    assert_eq!(
        json(&rig.server, &format!("/api/v1/timeline?key={id}")).await[0]["steps"],
        message["timeline"]
    );
    let steps = message["timeline"].as_array().unwrap().iter();
    let waits = steps.filter(|step| step["what"] == "delayed" || step["what"] == "failed");
    waits.map(|step| step["due_ms"].is_i64()).collect()
}

#[tokio::test]
async fn an_ended_wait_is_no_longer_due() {
    let rig = rig().await;
    let delay = async |id: &str, property: &str| {
        let sent = rig.send("T", 0, id, &format!("UNIQ_KEY\u{1}{id}\u{2}{property}\u{2}")).await;
        assert_eq!(sent.code, response::SUCCESS);
    };
    for (offset, end) in [(0, "cancel"), (1, "deliver")] {
        let id = format!("retry-{end}");
        send(&rig, &id, "a").await;
        let physical_offset = pull(&rig, "g", "T", offset, Some("*")).await.0[0].to_string();
        let fields = [("offset", &*physical_offset), ("group", "g"), ("delayLevel", "18")];
        assert_eq!(rig.ask(request(request::CONSUMER_SEND_MSG_BACK, &fields)).await.code, response::SUCCESS);
        assert_eq!(due_waits(&rig, &id).await, [true]);
        ok(&rig, &format!("delayed/{id}"), json!({"topic": "T", "group": "g", "end": end})).await;
        assert_eq!(due_waits(&rig, &id).await, [false], "{id}");
    }
    for end in ["cancel", "deliver"] {
        for (kind, property) in [("level", "DELAY\u{1}18"), ("timer", "TIMER_DELAY_SEC\u{1}3600")] {
            let id = format!("{kind}-{end}");
            delay(&id, property).await;
            assert_eq!(due_waits(&rig, &id).await, [true]);
            ok(&rig, &format!("delayed/{id}"), json!({"topic": "T", "end": end})).await;
            assert_eq!(due_waits(&rig, &id).await, [false], "{id}");
        }
    }
    // A producer that repeats a send stores two timers.
    delay("twice", "TIMER_DELAY_SEC\u{1}3600").await;
    delay("twice", "TIMER_DELAY_SEC\u{1}3610").await;
    ok(&rig, "delayed/twice", json!({"topic": "T", "end": "cancel"})).await;
    assert_eq!(due_waits(&rig, "twice").await, [false, true]);
    for (id, words) in [("twice", "has not been delivered"), ("timer-cancel", "recalled or canceled")] {
        let shown = crate::terminal::shell(&rig.server, &format!("rmq-lite message show {id}")).await;
        let shown = String::from_utf8(shown.stdout).unwrap();
        assert!(shown.contains(words), "{shown}");
    }
    // A cancellation is for one topic.
    let at = format!("TIMER_DELIVER_MS\u{1}{}", jiff::Timestamp::now().as_millisecond() + 3_600_000);
    delay("forwarded", &at).await;
    assert_eq!(
        rig.send("U", 0, "m", &format!("UNIQ_KEY\u{1}forwarded\u{2}{at}\u{2}")).await.code,
        response::SUCCESS
    );
    ok(&rig, "delayed/forwarded", json!({"topic": "T", "end": "cancel"})).await;
    assert_eq!(due_waits(&rig, "forwarded").await, [false, true]);
    // A cancellation that has passed does not apply to a later timer, and an ended level stays ended.
    ok(&rig, "clock", json!({"advance": "3h", "wait": false})).await;
    ok(&rig, "clock", json!({"reset": true})).await;
    delay("forwarded", &at).await;
    assert_eq!(due_waits(&rig, "forwarded").await, [false, false, true]);
    assert_eq!(due_waits(&rig, "level-cancel").await, [false]);
    rig.server.stop().await;
}

#[tokio::test]
async fn retries_and_dead_letters_keep_their_states_when_the_original_is_gone() {
    let rig = rig().await;
    ok(&rig, "clock", json!({"advance": "1h", "wait": false})).await;
    send(&rig, "m", "a").await;
    let original = pull(&rig, "billing", "T", 0, Some("*")).await.0[0];
    send_back(&rig, "billing", original, false).await;
    ok(&rig, "clock", json!({"advance": "2s", "wait": false})).await;
    ok(&rig, "await", json!({"topic": "%RETRY%billing"})).await;
    // The dead letter gets an earlier time than the retry.
    ok(&rig, "clock", json!({"reset": true})).await;
    send_back(&rig, "billing", pull(&rig, "billing", "%RETRY%billing", 0, Some("*")).await.0[0], true).await;
    let fields = [("offset", &*original.to_string()), ("group", "shipping"), ("delayLevel", "18")];
    assert_eq!(rig.ask(request(request::CONSUMER_SEND_MSG_BACK, &fields)).await.code, response::SUCCESS);
    ok(&rig, "topics/T/empty", json!({})).await;
    let (_, message) = steps(&rig, "m").await;
    let states =
        [message["state"].as_str().unwrap(), state_in(&message, "billing"), state_in(&message, "shipping")];
    assert_eq!(states, ["dead", "dead", "retrying"]);
    rig.server.stop().await;
}
