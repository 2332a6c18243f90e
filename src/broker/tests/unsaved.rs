//! What cannot be written: whoever asked for it hears why, and it is written as soon as it can be.

use super::kit::{Kit, refusal};
use crate::broker::{GROUPS_FILE, OFFSETS_FILE, REQUEST_MODES_FILE, TOPICS_FILE};
use crate::faults::{Fault, FaultPoint};
use crate::wire::code::{request, response};

const FILES: [&str; 4] = [TOPICS_FILE, GROUPS_FILE, OFFSETS_FILE, REQUEST_MODES_FILE];

/// Commits, resets, and changes of topics, groups and modes are refused with the reason while their files cannot be written;
/// other files do not matter. Everything is in the files when they can be.
#[tokio::test]
async fn refused_with_the_reason() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    for body in ["a", "b", "c"] {
        assert_eq!(client.send_message("T", 0, body, "").await.code, 0);
    }
    client.join("c", "g", "T").await;
    let commit =
        |offset| [("consumerGroup", "g"), ("topic", "T"), ("queueId", "0"), ("commitOffset", offset)];
    assert_eq!(client.call(request::UPDATE_CONSUMER_OFFSET, &commit("1"), "").await.code, 0);

    kit.block_files(&[GROUPS_FILE]).await;
    assert_eq!(client.call(request::UPDATE_CONSUMER_OFFSET, &commit("2"), "").await.code, 0);
    kit.unblock_files(&[GROUPS_FILE]);

    kit.block_files(&FILES).await;
    let topic = [
        ("topic", "New"),
        ("defaultTopic", "TBW102"),
        ("readQueueNums", "4"),
        ("writeQueueNums", "4"),
        ("perm", "6"),
        ("topicFilterType", "SINGLE_TAG"),
        ("order", "false"),
    ];
    let reset = [
        ("topic", "T"),
        ("group", "g"),
        ("queueId", "0"),
        ("offset", "1"),
        ("timestamp", "-1"),
        ("isForce", "true"),
    ];
    let forbid = [("group", "g"), ("topic", "T"), ("readable", "false")];
    let mode = r#"{"topic":"T","consumerGroup":"g","mode":"POP","popShareQueueNum":0}"#;
    let asked = [
        (request::UPDATE_CONSUMER_OFFSET, &commit("3")[..], "", OFFSETS_FILE),
        (request::INVOKE_BROKER_TO_RESET_OFFSET, &reset, "", OFFSETS_FILE),
        (request::UPDATE_AND_CREATE_TOPIC, &topic, "", TOPICS_FILE),
        (request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[], r#"{"groupName":"new"}"#, GROUPS_FILE),
        (request::UPDATE_AND_GET_GROUP_FORBIDDEN, &forbid, "", GROUPS_FILE),
        (request::SET_MESSAGE_REQUEST_MODE, &[], mode, REQUEST_MODES_FILE),
    ];
    // A retry changes nothing in memory, but its change is still not saved.
    for (code, fields, body, file) in asked.into_iter().flat_map(|request| [request; 2]) {
        let answer = client.call(code, fields, body).await;
        let (refused, remark) = refusal(&answer);
        assert_eq!(refused, response::SYSTEM_ERROR, "{code}: {remark}");
        assert!(remark.contains("but not saved") && remark.contains(file), "{code}: {remark}");
    }
    kit.unblock_files(&[TOPICS_FILE]);
    assert_eq!(client.call(request::UPDATE_AND_CREATE_TOPIC, &topic, "").await.code, 0);
    kit.unblock_files(&[GROUPS_FILE, OFFSETS_FILE, REQUEST_MODES_FILE]);
    kit.broker.topics_saving.now(&FILES).await.unwrap();
    kit.broker.saving.now(&FILES).await.unwrap();
    for (file, part) in [
        (TOPICS_FILE, "\"New\""),
        (GROUPS_FILE, "\"new\""),
        (OFFSETS_FILE, "\"T@g\":{0:1"),
        (REQUEST_MODES_FILE, "\"POP\""),
    ] {
        let text = std::fs::read_to_string(kit.config_path(file)).unwrap();
        let text: String = text.split_whitespace().collect();
        assert!(text.contains(part), "{text}");
    }
}

/// An offset is not written while the messages before it are not on the disk, and its commit says so.
#[tokio::test]
async fn the_log_cannot_be_flushed() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    kit.faults.order(Fault::at(FaultPoint::Flush));
    assert_eq!(client.send_message("T", 0, "a", "").await.code, 0);
    client.join("c", "g", "T").await;
    let commit = [("consumerGroup", "g"), ("topic", "T"), ("queueId", "0"), ("commitOffset", "1")];
    let answer = client.call(request::UPDATE_CONSUMER_OFFSET, &commit, "").await;
    let (code, remark) = refusal(&answer);
    assert_eq!(code, response::SYSTEM_ERROR);
    assert!(remark.ends_with("cannot flush the latest messages"), "{remark}");
    kit.faults.clear();
    assert_eq!(client.call(request::UPDATE_CONSUMER_OFFSET, &commit, "").await.code, 0);
}

/// A send gets its response only when its topic is saved, also if a consumer created the topic.
#[tokio::test]
async fn a_send_waits_for_a_topic_that_a_consumer_created() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    for topic in ["A", "B", "C"] {
        kit.broker.topics.provisional(topic, 4).unwrap();
        client.join("c", "g", topic).await;
        assert_eq!(client.send_message(topic, 0, "a", "").await.code, 0);
        let text = std::fs::read_to_string(kit.config_path(TOPICS_FILE)).unwrap_or_default();
        assert!(text.contains(&format!("\"{topic}\"")), "{topic} is not in {text}");
    }
}
