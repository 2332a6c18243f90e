//! Pulls whose subscription is newer than their group's.

use super::*;

/// Starts a broker with the messages "six" and "seven", and a member whose subscription has version 0.
async fn subscribed(kind: &str, expression: &str) -> (Kit, RawClient) {
    let (kit, mut client) = start().await;
    kit.put("T", 0, &["six"], "n\u{1}6\u{2}TAGS\u{1}a\u{2}");
    kit.put("T", 0, &["seven"], "n\u{1}7\u{2}TAGS\u{1}b\u{2}");
    client.call(request::HEART_BEAT, &[], heartbeat(expression, 0).replace("SQL92", kind)).await;
    (kit, client)
}

/// Lets the pulls that a client has sent give up waiting for a heartbeat.
async fn miss_heartbeat(kit: &Kit, client: &mut RawClient) {
    // The second call is read after the connection has polled those pulls.
    for _ in 0..2 {
        client.call(request::GET_MAX_OFFSET, &[("topic", "T"), ("queueId", "0")], "").await;
    }
    kit.clock.travel(Duration::from_secs(1));
}

fn running_info(topic: &str, expression: &str, version: i64) -> Reply {
    Reply::success().body(format!(
        r#"{{"mqTable":{{{{"brokerName":"b","queueId":0,"topic":"T"}}:{{"commitOffset":0}}}},"subscriptionSet":[{{"topic":"{topic}","subString":"{expression}","expressionType":"SQL92","subVersion":{version}}}]}}"#
    ))
}

#[tokio::test]
async fn waits_for_the_heartbeat_with_its_expression() {
    for (kind, expression) in [("SQL92", "n = 6"), ("TAG", "a")] {
        let (kit, mut client) = subscribed(kind, expression).await;
        let opaque = pull(&mut client, "0", "0", &[]).await;
        client.call(request::GET_MAX_OFFSET, &[("topic", "T"), ("queueId", "0")], "").await;
        client.call(request::HEART_BEAT, &[], heartbeat("n = 7", 1)).await;
        assert_eq!(bodies(&client.answer(opaque).await), ["seven"], "{kind}");
        assert_eq!(kit.broker.consumers.group("g").unwrap().expression("T"), Some("n = 7"));
    }
}

/// One response serves all waiting pulls and later ones, and the heartbeat that was under way does not undo it.
#[tokio::test]
async fn asks_the_client_if_no_heartbeat_comes() {
    for (kind, expression) in [("SQL92", "n = 6"), ("TAG", "a")] {
        let (kit, mut client) = subscribed(kind, expression).await;
        let waiting = [pull(&mut client, "0", "0", &[]).await, pull(&mut client, "0", "0", &[]).await];
        miss_heartbeat(&kit, &mut client).await;
        let asked = client.asked(request::GET_CONSUMER_RUNNING_INFO).await;
        client.reply(asked.opaque, running_info("T", "n = 7", 1)).await;
        for opaque in waiting {
            assert_eq!(bodies(&client.answer(opaque).await), ["seven"], "{kind}");
        }
        let group = kit.broker.consumers.group("g").unwrap();
        assert_eq!(group.expression("T"), Some("n = 7"));
        let peer = *group.members.keys().next().unwrap();
        let own_tags =
            kit.broker.consumers.with_member_subscription("g", "T", peer, |_, _, own| own.map(str::to_owned));
        assert_eq!(own_tags.unwrap().as_deref(), Some(""));
        client.call(request::HEART_BEAT, &[], heartbeat(expression, 0).replace("SQL92", kind)).await;
        let opaque = pull(&mut client, "0", "0", &[]).await;
        assert_eq!(bodies(&client.answer(opaque).await), ["seven"], "{kind}");
    }
}

#[tokio::test]
async fn is_rejected_if_the_client_does_not_tell() {
    let not_latest = (response::SUBSCRIPTION_NOT_LATEST, "the consumer's subscription not latest");
    let (kit, mut client) = subscribed("SQL92", "n = 6").await;
    for reply in [
        Reply::with_code(response::SYSTEM_ERROR),
        Reply::success().body("no JSON".to_owned()),
        running_info("other", "n = 7", 1),
        running_info("T", "n = 7", 0),
    ] {
        let opaque = pull(&mut client, "0", "0", &[]).await;
        miss_heartbeat(&kit, &mut client).await;
        let asked = client.asked(request::GET_CONSUMER_RUNNING_INFO).await;
        client.reply(asked.opaque, reply).await;
        assert_eq!(refusal(&client.answer(opaque).await), not_latest);
    }
    assert_eq!(kit.broker.consumers.group("g").unwrap().filters(), [("T".to_owned(), "n = 6".to_owned())]);
}

/// The second client has sent no heartbeat, as after a restart.
#[tokio::test]
async fn a_silent_client_holds_up_neither_another_nor_a_stop() {
    let (kit, mut silent) = subscribed("SQL92", "n = 6").await;
    let unserved = pull(&mut silent, "0", "0", &[("subVersion", "2")]).await;
    miss_heartbeat(&kit, &mut silent).await;
    silent.asked(request::GET_CONSUMER_RUNNING_INFO).await;
    let mut other = kit.client().await;
    let opaque = pull(&mut other, "0", "0", &[]).await;
    miss_heartbeat(&kit, &mut other).await;
    let asked = other.asked(request::GET_CONSUMER_RUNNING_INFO).await;
    other.reply(asked.opaque, running_info("T", "n = 7", 1)).await;
    assert_eq!(bodies(&other.answer(opaque).await), ["seven"]);
    let (_folder, answer) = tokio::join!(kit.stopped(), silent.answer(unserved));
    assert_eq!(answer.code, response::SUBSCRIPTION_NOT_LATEST);
}

/// The client filters by tags itself.
#[tokio::test]
async fn gets_everything_while_its_tags_are_unknown() {
    let (_kit, mut client) = subscribed("TAG", "a").await;
    let opaque = pull(&mut client, "0", "0", &[("expressionType", "TAG")]).await;
    assert_eq!(bodies(&client.answer(opaque).await), ["six", "seven"]);
    let (kit, mut client) = subscribed("SQL92", "n = 6").await;
    let opaque = pull(&mut client, "0", "0", &[("expressionType", "TAG")]).await;
    miss_heartbeat(&kit, &mut client).await;
    let asked = client.asked(request::GET_CONSUMER_RUNNING_INFO).await;
    client.reply(asked.opaque, Reply::with_code(response::SYSTEM_ERROR)).await;
    assert_eq!(bodies(&client.answer(opaque).await), ["six", "seven"]);
}
