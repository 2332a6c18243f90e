//! A lite consumer that stays connected while tests clean up.

use super::*;

async fn post(server: &Server, route: &str, body: &str) {
    let (status, answer) = web::post(server, &format!("/api/v1/{route}"), body).await;
    assert_eq!(status, 200, "{route}: {answer}");
}

#[tokio::test]
async fn emptying_the_parent_unblocks_its_lite_topics() {
    let (server, proxy) = start(&[], json!({})).await;
    proxy.sync("c", "PARTIAL_ADD", &["a"]).await;
    for body in ["a0", "a1"] {
        proxy.send(&[body]).await;
        assert_eq!(attempts(&proxy.receive("c").await), [(body, 1)]);
        post(&server, "topics/P/empty", "{}").await;
    }
    server.stop().await;
}

#[tokio::test]
async fn under_a_frozen_clock_an_old_receipt_misses_the_next_message() {
    for deleted in [PARENT, "%LMQ%$P$a"] {
        let (server, proxy) = start(&[], json!({})).await;
        post(&server, "clock", r#"{"freeze":true}"#).await;
        proxy.sync("c", "PARTIAL_ADD", &["a"]).await;
        proxy.send(&["a0"]).await;
        let old = proxy.receive("c").await;
        proxy.ok(request(code::DELETE_TOPIC_IN_BROKER, &[("topic", deleted)])).await;
        proxy.ok(create_parent("+message.type=LITE")).await;
        proxy.send(&["a1"]).await;
        assert_eq!(proxy.receive("c").await[0].offset, old[0].offset);
        proxy.ack(&old).await;
        run(&server, "clock advance 10m").await;
        assert_eq!(attempts(&proxy.receive("c").await), [("a1", 2)], "{deleted}");
        server.stop().await;
    }
}

#[tokio::test]
async fn a_reset_keeps_only_the_lite_topics_that_clients_depend_on() {
    for (is_pulled, expected) in [(false, ["1", "0"]), (true, ["1", "1"])] {
        let (server, proxy) = start(&[], json!({})).await;
        proxy.join(GROUP).await;
        if is_pulled {
            let heartbeat = json!({"clientID": "c", "consumerDataSet": [{"groupName": "unsubscribed"}]});
            proxy.ok(request(code::HEART_BEAT, &[]).with_body(heartbeat.to_string())).await;
        }
        proxy.sync("c", "PARTIAL_ADD", &["a", "b"]).await;
        proxy.send(&["a0", "b0"]).await;
        assert_eq!(proxy.consume("c").await, ["a0", "b0"]);
        proxy.sync("c", "PARTIAL_REMOVE", &["b"]).await;
        post(&server, "reset", "{}").await;
        proxy.send(&["a1", "b1"]).await;
        proxy.sync("c", "PARTIAL_ADD", &["b"]).await;
        let received = proxy.receive("c").await;
        assert_eq!(bodies(&received), ["a1", "b1"]);
        assert_eq!([&*received[0].offset, &*received[1].offset], expected);
        server.stop().await;
    }
}

#[tokio::test]
async fn idle_sees_a_backlog_after_a_restore_from_before_the_binding() {
    let (server, proxy) = start_with(choices(&[])).await;
    proxy.ok(create_parent("+message.type=LITE")).await;
    proxy.ok(create_group(&json!({}))).await;
    post(&server, "snapshot", r#"{"name":"s"}"#).await;
    proxy.sync("c", "PARTIAL_ADD", &["a"]).await;
    proxy.join(GROUP).await;
    post(&server, "restore", r#"{"name":"s"}"#).await;
    proxy.send(&["a0"]).await;
    assert_eq!(web::post(&server, "/api/v1/idle", r#"{"timeout":"1ms"}"#).await.0, 408);
    assert_eq!(proxy.consume("c").await, ["a0"]);
    post(&server, "idle", "{}").await;
    server.stop().await;
}

#[tokio::test]
async fn a_connected_wildcard_group_stays_one_after_a_reset() {
    let (server, proxy) = start(&[], json!({"+lite.sub.wildcard": "true"})).await;
    proxy.join(GROUP).await;
    proxy.sync("c", "COMPLETE_ADD", &[]).await;
    post(&server, "reset", "{}").await;
    proxy.send(&["a0"]).await;
    assert_eq!(web::post(&server, "/api/v1/idle", r#"{"timeout":"1ms"}"#).await.0, 408);
    assert_eq!(proxy.consume("c").await, ["a0"]);
    server.stop().await;
}
