//! Findings about messages that the broker itself keeps from being sent or read: a store that rejects writes, permissions, and
//! queues beyond a topic's read queues.

use std::sync::Arc;

use rmq_lite_protocol::message_type::type_of;
use rmq_lite_text::{CodedText, coded};
use serde_json::json;

use super::{Look, OF_A_KIND_MAX, Symptom, queues_of, subject};
use crate::broker::Broker;
use crate::broker::outstanding::messages;
use crate::broker::topic::perm;
use crate::escape::{shell_operand, shell_word};
use crate::wire::body::heartbeat::{ConsumeType, MessageModel};
use crate::wire::body::topic::TopicConfig;

/// A master that rejects every send.
pub(super) fn messages_rejected(look: &Look<'_>) -> Vec<Symptom> {
    let broker = look.broker;
    if broker.is_slave() || broker.is_stopping() {
        return Vec::new();
    }
    let (reason, remedy) = if let Some(reason) = broker.store.refusal() {
        (reason, coded!("remedy-remove-store-problem", "fix that cause; the server's log has the details"))
    } else if let Some(reason) = broker.accept_time_in_future() {
        (reason, set_key(broker, "startAcceptSendRequestTimeStamp", 0))
    } else {
        return Vec::new();
    };
    vec![Symptom {
        subject: subject::broker(&broker.name()),
        evidence: json!({"broker": broker.name(), "reason": reason.code()}),
        detail: coded!("messages-rejected", "the broker rejects all messages: {reason}", reason),
        remedy,
    }]
}

/// A broker whose routes offer no queue to producers, or to consumers.
pub(super) fn broker_permission_limited(look: &Look<'_>) -> Vec<Symptom> {
    let (broker, permission) = (look.broker, look.broker.keys().broker_permission);
    let detail = match (permission & perm::READ != 0, permission & perm::WRITE != 0) {
        (true, true) => return Vec::new(),
        (true, false) => coded!(
            "broker-read-only",
            "the broker has brokerPermission={permission}, so producers find no writable queue",
            permission
        ),
        (false, true) => coded!(
            "broker-write-only",
            "the broker has brokerPermission={permission}, so consumers cannot read from it",
            permission
        ),
        (false, false) => coded!(
            "broker-closed",
            "the broker has brokerPermission={permission}, so producers and consumers cannot use it",
            permission
        ),
    };
    vec![Symptom {
        subject: subject::broker(&broker.name()),
        detail,
        remedy: set_key(broker, "brokerPermission", perm::READ | perm::WRITE),
        evidence: json!({"broker": broker.name(), "permission": permission}),
    }]
}

/// Returns the remedy that changes a key on the master and its replicas.
pub(super) fn set_key(broker: &Broker, key: &str, value: impl ToString) -> CodedText {
    coded!(
        "remedy-set-broker-key",
        "run `mqadmin updateBrokerConfig -c {cluster} -k {key} -v {value} -a true`, and correct the key in the \
         configuration that the server starts with",
        cluster = shell_word(&broker.keys().broker_cluster_name).to_string(),
        key,
        value = value.to_string()
    )
}

/// Online groups whose failed messages are dropped.
pub(super) fn retries_disabled(look: &Look<'_>) -> Vec<Symptom> {
    let broker = look.broker;
    look.in_groups(|group, online| {
        // gRPC and POP consumers retry through other topics.
        let sends_back = online.message_model == MessageModel::Clustering
            && online.consume_type == ConsumeType::ConsumePassively
            && online.has_remoting_members();
        (sends_back && broker.groups.with(group, |it| it.retry_queue_nums <= 0)?).then(|| Symptom {
            subject: subject::group(group),
            detail: coded!(
                "retries-disabled",
                "group \"{group}\" has no retry queue, so a message that its concurrent consumers send back is \
                 dropped without a dead letter",
                group
            ),
            remedy: coded!(
                "remedy-add-retry-queue",
                "run `mqadmin updateSubGroup -c {cluster} -g {group} -q 1` with the group's other settings",
                cluster = shell_word(&broker.keys().broker_cluster_name).to_string(),
                group = shell_word(group).to_string()
            ),
            evidence: json!({"group": group}),
        })
    })
}

/// Topics with queues that consumers do not read, although producers write to them or they have pending messages.
pub(super) fn queues_unreadable(look: &Look<'_>) -> Vec<Symptom> {
    look.own_topics()
        .filter_map(|config| unreadable_queues(look.broker, &config))
        .take(OF_A_KIND_MAX)
        .collect()
}

fn unreadable_queues(broker: &Broker, config: &TopicConfig) -> Option<Symptom> {
    let (topic, read_queues) = (&config.topic_name, config.read_queue_nums.max(0));
    let write_queues = if config.perm & perm::WRITE == 0 { 0 } else { config.write_queue_nums };
    let (mut queue_ids, mut pending) = ((read_queues..write_queues).collect::<Vec<_>>(), 0);
    let mut groups = None;
    for (queue_id, bounds) in broker.store.bounds_from(topic, read_queues) {
        let groups = groups.get_or_insert_with(|| broker.offsets.groups_of_topic(topic));
        // A group that was created after the queue's removal has no offset in it, and misses nothing.
        let slowest = groups.iter().filter_map(|group| broker.offsets.query(group, topic, queue_id)).min();
        let left = slowest.map_or(i64::MAX, |offset| bounds.max - offset.0).min(bounds.messages());
        if left > 0 {
            pending += left;
            queue_ids.extend((queue_id >= write_queues).then_some(queue_id));
        }
    }
    queue_ids.sort_unstable();
    let (needed, queues) = (queue_ids.last()? + 1, queues_of(topic, &queue_ids));
    if type_of(config) == "LITE" || !broker.groups.bound_to(topic).is_empty() {
        // Lite consumers read no queue of the parent topic.
        return None;
    }
    let detail = if pending > 0 {
        coded!(
            "messages-beyond-read-queues",
            "consumers cannot read {messages} in {queues}, because readQueueNums is {read_queues}",
            messages = messages(pending),
            queues,
            read_queues
        )
    } else {
        coded!(
            "writes-beyond-read-queues",
            "producers send to {queues}, which consumers cannot read, because readQueueNums is {read_queues}",
            queues,
            read_queues
        )
    };
    Some(Symptom {
        subject: subject::topic(topic),
        detail,
        remedy: coded!(
            "remedy-add-read-queues",
            "run `rmq-lite topic set --queues {needed} {topic_argument}`; to remove queues, lower \
             writeQueueNums first, and readQueueNums once they are consumed",
            needed,
            topic_argument = shell_operand(topic)
        ),
        evidence: json!({
            "topic": topic, "queues": queue_ids, "messages": pending,
            "read_queues": read_queues, "write_queues": config.write_queue_nums,
        }),
    })
}

/// Topics whose route has no queue for producers or for consumers. Clients then fail without a request to the broker.
pub(super) fn topic_permission_limited(look: &Look<'_>) -> Vec<Symptom> {
    let found = |config: Arc<TopicConfig>| {
        let topic = &config.topic_name;
        let (detail, flag) = if config.perm & perm::READ == 0 {
            (
                coded!(
                    "topic-write-only",
                    "topic \"{topic}\" is not readable, so consumers receive nothing",
                    topic
                ),
                "--readable true".to_owned(),
            )
        } else if config.perm & perm::WRITE == 0 {
            (
                coded!(
                    "topic-read-only",
                    "topic \"{topic}\" is not writable, so producers find no queue to send to",
                    topic
                ),
                "--writable true".to_owned(),
            )
        } else if config.write_queue_nums <= 0 {
            (
                coded!(
                    "topic-without-write-queues",
                    "topic \"{topic}\" has no write queues, so producers cannot send to it",
                    topic
                ),
                format!("--queues {}", config.read_queue_nums.max(1)),
            )
        } else {
            return None;
        };
        let remedy = coded!(
            "remedy-open-topic",
            "unless that is intended, run `rmq-lite topic set {flag} {topic_argument}`",
            flag,
            topic_argument = shell_operand(topic)
        );
        Some(Symptom { subject: subject::topic(topic), detail, remedy, evidence: json!({"topic": topic}) })
    };
    look.own_topics().filter_map(found).take(OF_A_KIND_MAX).collect()
}
