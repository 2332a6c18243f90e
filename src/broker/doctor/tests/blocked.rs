//! The doctor names the settings and failures that keep messages from being sent or read.

use super::*;
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::code::response;

const OPEN: i32 = perm::READ | perm::WRITE;

impl Kit {
    fn configure_queues(&self, read_queue_nums: i32, write_queue_nums: i32, perm: i32) {
        self.update_topic(TopicConfig {
            read_queue_nums,
            write_queue_nums,
            ..TopicConfig::new("T", 1, perm)
        });
    }

    fn configure_group(&self, change: impl FnOnce(&mut SubscriptionGroupConfig)) {
        let mut config = (*self.broker.groups.get_or_create("g", true).unwrap()).clone();
        change(&mut config);
        self.broker.groups.update(config).unwrap();
    }
}

#[tokio::test]
async fn a_store_that_rejects_messages_is_an_error() {
    let kit = Kit::start(&[]).await;
    kit.broker.store.forbid_puts(Some("the volume is full"));
    let found = kit.broker.findings(PATIENCE);
    assert_eq!((ids(&found), found[0].severity), (vec!["messages-rejected"], Severity::Error));
    assert_eq!(found[0].detail, "the broker rejects all messages: the volume is full");
    kit.broker.store.forbid_puts(None);
    assert_eq!(ids(&kit.broker.findings(PATIENCE)), Vec::<&str>::new());
}

#[tokio::test]
async fn a_later_accept_time_is_an_error_until_it_comes() {
    let kit = Kit::start(&[("startAcceptSendRequestTimeStamp", "9000000000000")]).await;
    assert_ne!(kit.client().await.send_message("T", 0, "early", "").await.code, 0);
    assert!(kit.told("messages-rejected")[0].ends_with("is 9000000000000, which is in the future"));
    let kit = kit.restart(&[("startAcceptSendRequestTimeStamp", "1")]).await;
    assert_eq!(kit.told("messages-rejected"), Vec::<String>::new());
}

#[tokio::test]
async fn a_limited_broker_permission_explains_a_failed_assertion() {
    for (permission, victims) in [("4", "producers find"), ("2", "consumers cannot"), ("0", "producers and")]
    {
        let kit = Kit::start(&[("brokerPermission", permission)]).await;
        let found = kit.broker.diagnose(Some("T"), None).findings;
        let start = format!("the broker has brokerPermission={permission}, so {victims}");
        assert!(found.len() == 1 && found[0].finding.detail.starts_with(&start), "{found:?}");
    }
    let kit = Kit::start(&[("brokerPermission", "7")]).await;
    assert_eq!(ids(&kit.broker.findings(PATIENCE)), Vec::<&str>::new());
}

/// The finding appears exactly while pulls are rejected, and replaces the advice to restart the consumers.
#[tokio::test]
async fn a_rejected_consumer_gets_the_setting_that_rejects_it() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    kit.topic("T", 1, &["waits"], "");
    client.subscribe("c", "T", ("TAG", "*"), "CLUSTERING").await;
    kit.broker.note_standstill();
    tokio::time::pause();
    tokio::time::advance(PATIENCE).await;
    tokio::time::resume();
    assert_eq!(ids(&kit.broker.findings(PATIENCE)), ["queue-without-consumer"]);
    let is_rejected_with = async |client: &mut RawClient, detail: &str| {
        // Without a subscription of its own, as a push consumer pulls.
        let pull = [
            ("consumerGroup", "g"),
            ("topic", "T"),
            ("queueId", "0"),
            ("queueOffset", "0"),
            ("maxMsgNums", "1"),
            ("sysFlag", "0"),
            ("commitOffset", "0"),
            ("suspendTimeoutMillis", "0"),
            ("subVersion", "0"),
        ];
        assert_eq!(client.call(request::PULL_MESSAGE, &pull, "").await.code, response::NO_PERMISSION);
        let mut found = ids(&kit.broker.findings(PATIENCE));
        found.retain(|id| *id != "topic-permission-limited");
        assert_eq!(found, ["consumption-forbidden"]);
        assert_eq!(kit.told("consumption-forbidden"), [detail]);
    };
    kit.configure_group(|group| group.consume_enable = false);
    is_rejected_with(&mut client, "group \"g\" is disabled, so its consumers receive nothing").await;
    kit.configure_group(|group| group.consume_enable = true);
    kit.configure_queues(1, 1, perm::WRITE);
    is_rejected_with(&mut client, "group \"g\" subscribes to topic \"T\", which is not readable").await;
    kit.configure_queues(1, 1, OPEN);
    kit.broker.groups.set_forbidden("g", "T", true);
    assert_eq!(kit.told("consumption-forbidden"), Vec::<String>::new(), "a pop would be served");
    is_rejected_with(&mut client, "group \"g\" is forbidden to pull from topic \"T\"").await;
    kit.broker.groups.set_forbidden("g", "T", false);
    kit.configure_group(|group| group.consume_broadcast_enable = false);
    client.subscribe("c", "T", ("TAG", "*"), "BROADCASTING").await;
    assert_eq!(kit.told("consumption-forbidden"), Vec::<String>::new());
    let detail = "group \"g\" does not allow broadcasting, so its broadcasting consumers receive nothing";
    is_rejected_with(&mut client, detail).await;
}

#[tokio::test]
async fn a_rejection_explains_a_group_that_is_not_online() {
    let kit = Kit::start(&[("autoCreateSubscriptionGroup", "false")]).await;
    let mut client = kit.client().await;
    kit.topic("T", 1, &["waits"], "");
    client.join("c", "g", "T").await;
    let found = kit.broker.diagnose(Some("T"), None).findings;
    assert!(found[0].finding.detail.starts_with("group \"g\" does not exist"), "{found:?}");
    kit.configure_group(|group| group.consume_enable = false);
    assert_eq!(kit.told("consumption-forbidden"), Vec::<String>::new());
    assert_eq!(client.pull("T", 0, 0).await.code, response::NO_PERMISSION);
    assert_eq!(kit.told("consumption-forbidden").len(), 1);
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(61)).await;
    assert_eq!(kit.told("consumption-forbidden"), Vec::<String>::new());
}

#[tokio::test]
async fn a_group_without_a_retry_queue_is_reported_while_it_consumes() {
    let kit = Kit::start(&[]).await;
    kit.configure_group(|group| group.retry_queue_nums = 0);
    assert_eq!(kit.told("retries-disabled"), Vec::<String>::new());
    let mut client = kit.client().await;
    client.subscribe("c", "T", ("TAG", "*"), "CLUSTERING").await;
    assert!(kit.told("retries-disabled")[0].starts_with("group \"g\" has no retry queue"));
}

#[tokio::test]
async fn queues_beyond_the_read_queues_are_reported_while_they_matter() {
    let kit = Kit::start(&[]).await;
    kit.configure_queues(2, 4, OPEN);
    assert_eq!(
        kit.told("queues-unreadable"),
        [
            "producers send to queues 2 and 3 of topic \"T\", which consumers cannot read, because readQueueNums is 2"
        ]
    );
    kit.put("T", 3, &["one", "two", "three"], "");
    kit.configure_queues(2, 2, OPEN);
    let kit = kit.restart(&[]).await;
    let unreadable = |count| {
        [format!("consumers cannot read {count} in queue 3 of topic \"T\", because readQueueNums is 2")]
    };
    assert_eq!(kit.told("queues-unreadable"), unreadable("3 messages"));
    let found = kit.broker.findings(PATIENCE);
    assert!(found[0].remedy.starts_with("run `rmq-lite topic set --queues 4 T`"), "{found:?}");
    kit.broker.offsets.commit("g", "T", 3, QueueOffset(2));
    kit.broker.offsets.commit("faster", "T", 3, QueueOffset(3));
    kit.broker.offsets.commit("newer", "T", 0, QueueOffset(0));
    assert_eq!(kit.told("queues-unreadable"), unreadable("1 message"));
    kit.broker.offsets.commit("g", "T", 3, QueueOffset(3));
    assert_eq!(kit.told("queues-unreadable"), Vec::<String>::new());
    kit.configure_queues(2, 4, OPEN);
    kit.broker.groups.get_or_create("lite", true).unwrap();
    kit.broker.groups.bind("lite", "T").unwrap();
    assert_eq!(kit.told("queues-unreadable"), Vec::<String>::new(), "lite consumers read no queue");
    kit.broker.groups.delete("lite").unwrap();
    // The first step of removing queues safely.
    kit.configure_queues(4, 2, OPEN);
    assert_eq!(kit.told("queues-unreadable"), Vec::<String>::new());
}

#[tokio::test]
async fn a_read_only_topic_is_a_note_that_explains_a_failed_assertion() {
    let kit = Kit::start(&[]).await;
    kit.configure_queues(1, 2, perm::READ);
    let found = kit.broker.findings(PATIENCE);
    assert_eq!((ids(&found), found[0].severity), (vec!["topic-permission-limited"], Severity::Note));
    assert_eq!(kit.broker.diagnose(Some("T"), None).findings.len(), 1);
    assert_eq!(kit.broker.diagnose(Some("other"), None).findings.len(), 0);
    for (write_queues, perm, flag) in [(2, perm::WRITE, "--readable true"), (0, OPEN, "--queues 2")] {
        kit.configure_queues(2, write_queues, perm);
        assert!(kit.broker.findings(PATIENCE)[0].remedy.ends_with(&format!("topic set {flag} T`")), "{flag}");
    }
}
