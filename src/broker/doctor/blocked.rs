//! Findings about messages that the broker itself keeps from being sent or read: a store that rejects writes, permissions, and
//! queues beyond a topic's read queues.

use rmq_lite_text::{CodedText, coded};
use serde_json::json;

use super::{Look, OF_A_KIND_MAX, Symptom, queues_of, subject};
use crate::broker::Broker;
use crate::broker::client::ConsumerGroup;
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
    let accepts_from_ms = broker.keys().start_accept_send_request_time_stamp;
    let (reason, remedy) = if let Some(reason) = broker.store.refusal() {
        (reason, coded!("remedy-remove-store-problem", "fix that cause; the server's log has the details"))
    } else if accepts_from_ms > broker.clock.now_ms() {
        let reason = coded!(
            "accept-time-in-future",
            "startAcceptSendRequestTimeStamp is {until_ms}, which is in the future",
            until_ms = accepts_from_ms
        );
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
            "brokerPermission is {permission}, so producers find no writable queue on this broker",
            permission
        ),
        (false, true) => coded!(
            "broker-write-only",
            "brokerPermission is {permission}, so consumers cannot read from this broker",
            permission
        ),
        (false, false) => coded!(
            "broker-closed",
            "brokerPermission is {permission}, so producers and consumers cannot use this broker",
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

fn set_key(broker: &Broker, key: &str, value: i32) -> CodedText {
    coded!(
        "remedy-set-broker-key",
        "run `mqadmin updateBrokerConfig -c {cluster} -k {key} -v {value}`, and correct the key in the \
         configuration that the server starts with",
        cluster = shell_word(&broker.keys().broker_cluster_name).to_string(),
        key,
        value
    )
}

/// The setting that keeps an online group from reading a topic.
#[derive(Clone, Copy)]
enum Restriction {
    GroupDisabled,
    BroadcastingDisabled,
    TopicUnreadable,
    TopicForbidden,
}

fn restriction(broker: &Broker, group: &str, online: &ConsumerGroup, topic: &str) -> Option<Restriction> {
    let (is_enabled, may_broadcast) = broker
        .groups
        .with(group, |it| (it.consume_enable, it.consume_broadcast_enable))
        .unwrap_or((true, true));
    // As on Apache, the last two settings apply only to pulls that do not carry their subscription.
    let is_push = online.consume_type == ConsumeType::ConsumePassively && online.has_remoting_members();
    if !is_enabled {
        Some(Restriction::GroupDisabled)
    } else if broker.topics.with(topic, |known| known.config.perm & perm::READ == 0) == Some(true) {
        Some(Restriction::TopicUnreadable)
    } else if is_push && online.message_model == MessageModel::Broadcasting && !may_broadcast {
        Some(Restriction::BroadcastingDisabled)
    } else {
        (is_push && broker.groups.is_forbidden(group, topic)).then_some(Restriction::TopicForbidden)
    }
}

/// Says whether a finding of this file explains why a group does not read a queue.
pub(super) fn explains_unread_queue(look: &Look<'_>, group: &str, topic: &str, queue_id: i32) -> bool {
    let broker = look.broker;
    let is_beyond = || broker.topics.with(topic, |known| queue_id >= known.config.read_queue_nums);
    broker.keys().broker_permission & perm::READ == 0
        || look.group(group).is_some_and(|online| restriction(broker, group, online, topic).is_some())
        || look.is_own(topic) && is_beyond() == Some(true)
}

/// Online groups whose reads are rejected because of a setting of the group or of a topic.
pub(super) fn consumption_forbidden(look: &Look<'_>) -> Vec<Symptom> {
    let mut all = Vec::new();
    for group in &look.groups {
        let Some(online) = look.group(group) else { continue };
        for topic in online.topics() {
            let Some(found) = restriction(look.broker, group, online, topic) else { continue };
            all.push(describe(look.broker, found, group, topic));
            if all.len() == OF_A_KIND_MAX {
                return all;
            }
            if matches!(found, Restriction::GroupDisabled | Restriction::BroadcastingDisabled) {
                break;
            }
        }
    }
    all
}

fn describe(broker: &Broker, restriction: Restriction, group: &str, topic: &str) -> Symptom {
    let of_group = |detail, remedy| Symptom {
        subject: subject::group(group),
        detail,
        remedy,
        evidence: json!({"group": group}),
    };
    let of_both = |detail, remedy| Symptom {
        subject: subject::group_and_topic(group, topic),
        detail,
        remedy,
        evidence: json!({"group": group, "topic": topic}),
    };
    match restriction {
        Restriction::GroupDisabled => of_group(
            coded!(
                "group-disabled",
                "group \"{group}\" is disabled, so its consumers receive nothing",
                group
            ),
            coded!(
                "remedy-enable-group",
                "run `rmq-lite group set --enabled true {group_argument}`",
                group_argument = shell_operand(group)
            ),
        ),
        Restriction::BroadcastingDisabled => of_group(
            coded!(
                "broadcasting-disabled",
                "group \"{group}\" does not allow broadcasting, so its broadcasting consumers receive nothing",
                group
            ),
            coded!(
                "remedy-enable-broadcasting",
                "run `mqadmin updateSubGroup -c {cluster} -g {group} -d true` with the group's other settings",
                cluster = shell_word(&broker.keys().broker_cluster_name).to_string(),
                group = shell_word(group).to_string()
            ),
        ),
        Restriction::TopicUnreadable => of_both(
            coded!(
                "topic-unreadable",
                "group \"{group}\" subscribes to topic \"{topic}\", which is not readable",
                group,
                topic
            ),
            coded!(
                "remedy-make-topic-readable",
                "run `rmq-lite topic set --readable true {topic_argument}`",
                topic_argument = shell_operand(topic)
            ),
        ),
        Restriction::TopicForbidden => of_both(
            coded!(
                "topic-forbidden-for-group",
                "group \"{group}\" is forbidden to pull from topic \"{topic}\"",
                group,
                topic
            ),
            coded!(
                "remedy-allow-topic-for-group",
                "allow it with the Java admin client's updateAndGetGroupReadForbidden"
            ),
        ),
    }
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
    let (mut queue_ids, mut pending) = (Vec::from_iter(read_queues..write_queues), 0);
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

/// Topics whose route has no writable queue. Producers fail without a request to the broker, so the cause is easy to miss.
pub(super) fn topic_read_only(look: &Look<'_>) -> Vec<Symptom> {
    let found = |topic: &str| Symptom {
        subject: subject::topic(topic),
        detail: coded!(
            "topic-read-only",
            "topic \"{topic}\" is not writable, so producers find no queue to send to",
            topic
        ),
        remedy: coded!(
            "remedy-make-topic-writable",
            "unless that is intended, run `rmq-lite topic set --writable true {topic_argument}`",
            topic_argument = shell_operand(topic)
        ),
        evidence: json!({"topic": topic}),
    };
    let read_only = look.own_topics().filter(|config| config.perm & perm::WRITE == 0);
    read_only.take(OF_A_KIND_MAX).map(|config| found(&config.topic_name)).collect()
}
