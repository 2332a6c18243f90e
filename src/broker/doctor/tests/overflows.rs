//! Consumers that pull from beyond a queue's end.

use super::*;
use crate::wire::code::response;

const KIND: &str = "stale-consumer-offset";

/// Pulls from offset 10, and commits the queue's end as a client then does.
async fn overflow(kit: &Kit, client: &mut RawClient, queue_id: i32, end: i64) {
    assert_eq!(client.pull("T", queue_id, 10).await.code, response::PULL_OFFSET_MOVED);
    kit.broker.offsets.commit("g", "T", queue_id, QueueOffset(end));
}

#[tokio::test]
async fn is_reported_once_per_topic_until_the_messages_are_read() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    kit.topic("T", 2, &["one", "two"], "");
    kit.put("T", 1, &["three"], "");
    client.join("c", "g", "T").await;
    overflow(&kit, &mut client, 0, 2).await;
    overflow(&kit, &mut client, 1, 1).await;
    for (queue_id, end) in [(1, 1), (0, 2)] {
        let [detail] = &kit.told(KIND)[..] else { panic!("{:?}", kit.told(KIND)) };
        let expected =
            format!("offset 10 in queue {queue_id} of topic \"T\", where the max offset was {end},");
        assert!(detail.contains(&expected), "{detail}");
        assert_eq!(client.pull("T", queue_id, 0).await.code, response::SUCCESS);
    }
    assert!(kit.told(KIND).is_empty());
}

#[tokio::test]
async fn is_not_reported_if_nothing_was_skipped() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    kit.topic("T", 2, &["one"], "");
    client.join("c", "g", "T").await;
    assert_eq!(client.pull("T", 0, 0).await.code, response::SUCCESS);
    overflow(&kit, &mut client, 0, 1).await;
    overflow(&kit, &mut client, 1, 0).await;
    assert!(kit.told(KIND).is_empty());
}

#[tokio::test]
async fn does_not_outlive_its_topic() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    kit.topic("T", 1, &["one"], "");
    client.join("c", "g", "T").await;
    overflow(&kit, &mut client, 0, 1).await;
    assert_eq!(kit.told(KIND).len(), 1);
    assert_eq!(client.call(request::DELETE_TOPIC_IN_BROKER, &[("topic", "T")], "").await.code, 0);
    assert!(kit.told(KIND).is_empty());
    kit.update_topic(TopicConfig::new("T", 1, perm::READ | perm::WRITE));
    kit.put("T", 0, &["another"], "");
    kit.broker.offsets.commit("g", "T", 0, QueueOffset(1));
    assert!(kit.told(KIND).is_empty());
}

#[tokio::test]
async fn a_broadcasting_group_is_not_told_to_reset_its_offsets() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    kit.topic("T", 1, &["one"], "");
    client.subscribe("c", "T", ("TAG", "*"), "BROADCASTING").await;
    assert_eq!(client.pull("T", 0, 10).await.code, response::PULL_OFFSET_MOVED);
    let finding = kit.broker.findings(PATIENCE).into_iter().find(|finding| finding.id == KIND).unwrap();
    assert!(finding.remedy.contains("new group name"), "{}", finding.remedy);
}
