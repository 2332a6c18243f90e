//! `await` and `expect` do not pass because a condition was misread, or because of messages that are gone.

use rmq_lite::wire::code::request::GET_CONSUME_STATS;
use serde_json::json;

use super::{post, post_ok, send_many, settings};
use crate::dledger::until;
use crate::kit::Rig;
use crate::terminal::shell;

#[tokio::test]
async fn json_condition_finds_a_value_as_the_body_has_it() {
    let rig = Rig::with(settings()).await;
    let body = r#"{"price": 10.50, "id": 18446744073709551617, "status": "paid"}"#;
    assert_eq!(rig.send("T", 0, body, "").await.code, 0);
    for condition in
        ["price=10.50", "price=10.5", "id=18446744073709551617", r#"status="paid""#, "status == paid"]
    {
        post_ok(&rig, "await", json!({"topic": "T", "json": condition, "timeout": "1ms"})).await;
    }
    let (status, problem) =
        post(&rig, "await", json!({"topic": "T", "json": "price=11", "timeout": "1ms"})).await;
    assert_eq!(status, 408);
    assert!(problem["detail"].as_str().unwrap().contains("is 10.50, not 11"), "{problem}");
    rig.server.stop().await;
}

#[tokio::test]
async fn unsupported_json_condition_proves_no_absence() {
    let rig = Rig::with(settings()).await;
    assert_eq!(rig.send("T", 0, r#"{"age>18": true}"#, "").await.code, 0);
    let comparisons =
        ["a!=b", "a<>b", "a > 10", "a>1 && a<5", "a<=b", "a=>1", "a =< 1.5", "a=>=1", "a=*", "a=1 && b=2"];
    for condition in comparisons.into_iter().chain(["a[*].b=c", "a.*.b", "a[].b", "$..a", "$['a']=b"]) {
        let request = json!({"topic": "T", "json": condition, "none": true, "settle": "1ms"});
        let (status, problem) = post(&rig, "expect", request).await;
        assert_eq!(
            (status, &problem["type"]),
            (400, &json!("urn:rmq-lite:unsupported-json-condition")),
            "{condition}"
        );
    }
    post_ok(&rig, "expect", json!({"topic": "T", "json": "age>18=true", "count": 1, "settle": "1ms"})).await;
    for condition in ["List<String>=x", "html=<p>", r#"age="<18""#] {
        post_ok(&rig, "expect", json!({"topic": "T", "json": condition, "none": true, "settle": "1ms"}))
            .await;
    }
    assert_eq!(crate::web::get(&rig.server, "/api/v1/topics/T/messages?json=a%3E1").await.0, 400);
    let (_, problem) = post(&rig, "await", json!({"topic": "T", "json": "a>1", "timeout": "1ms"})).await;
    assert!(problem["detail"].as_str().unwrap().contains("supports only"), "{problem}");
    for line in ["rmq-lite message list T --json-body 'a>1'", "rmq-lite consume T -g g --json-body 'a>1'"] {
        let printed = String::from_utf8(shell(&rig.server, line).await.stderr).unwrap();
        assert!(printed.contains("supports only"), "{line}: {printed}");
    }
    let delivered = json!({"topic": "T", "group": "g", "state": "delivered", "timeout": "1ms"});
    assert_eq!(post(&rig, "await", delivered).await.0, 408);
    // That condition has left the message to the group. One that matches consumes it, however it looks.
    for expected in [1, 0] {
        let printed = shell(&rig.server, "rmq-lite consume T -g g --json-body 'age>18=true'").await.stdout;
        assert_eq!(String::from_utf8(printed).unwrap().lines().count(), expected);
    }
    rig.server.stop().await;
}

#[tokio::test]
async fn mistyped_json_filter_skips_nothing_that_arrives_after_the_latest() {
    let rig = Rig::with(settings()).await;
    assert_eq!(rig.send("T", 0, "{}", "").await.code, 0);
    let line = "rmq-lite consume T -g g --json-body 'age>18=true' --from latest --count 1";
    let consume = shell(&rig.server, line);
    let send = async {
        let reaches = async |group: &str, text: &str| {
            let fields = [("consumerGroup", group), ("topic", "T")];
            let stats = rig.ask(crate::kit::request(GET_CONSUME_STATS, &fields)).await.body;
            String::from_utf8_lossy(&stats).contains(text).then_some(())
        };
        until("the group is at the end", async || reaches("g", r#""consumerOffset":1"#).await).await;
        assert_eq!(rig.send("T", 0, "{}", "").await.code, 0);
        until("the peek has read it", async || reaches("TOOLS_CONSUMER", r#""pullOffset":2"#).await).await;
        assert!(reaches("g", r#""consumerOffset":1"#).await.is_some());
        assert_eq!(rig.send("T", 0, r#"{"age>18": true}"#, "").await.code, 0);
    };
    let (output, ()) = tokio::join!(consume, send);
    assert_eq!(String::from_utf8(output.stdout).unwrap().lines().count(), 1);
    rig.server.stop().await;
}

#[tokio::test]
async fn tag_may_be_a_subscription_expression() {
    let rig = Rig::with(settings()).await;
    let tag_of = |n| ["paid", "new", "paid || new"].get(n).unwrap_or(&"other");
    send_many(&rig, "T", 100, |n| format!("TAGS\u{1}{}\u{2}", tag_of(n))).await;
    send_many(&rig, "T", 20, |_| String::new()).await;
    for (tag, count) in [("paid", 1), ("new||paid", 2), ("paid || new", 3), ("paid ||", 1), ("*", 120)] {
        post_ok(&rig, "expect", json!({"topic": "T", "tag": tag, "count": count, "settle": "1ms"})).await;
    }
    rig.server.stop().await;
}

#[tokio::test]
async fn expect_says_that_it_omits_messages() {
    let rig = Rig::with(settings()).await;
    for (added, matched, truncated) in [(1_000, 1_000, false), (1, 1_001, true)] {
        send_many(&rig, "T", added, |_| String::new()).await;
        let found = post_ok(&rig, "expect", json!({"topic": "T", "count": matched, "settle": "1ms"})).await;
        assert_eq!(found["messages"].as_array().unwrap().len(), 1_000);
        assert_eq!(found["truncated"], truncated);
    }
    assert_eq!(post_ok(&rig, "await", json!({"topic": "T", "count": 2})).await["truncated"], false);
    rig.server.stop().await;
}
