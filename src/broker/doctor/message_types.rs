//! Priorities that have no effect, and compacted topics that keep the commit log from expiring.

use rmq_lite_text::{CodedText, coded};
use serde_json::json;

use super::{Look, Symptom, subject};
use crate::broker::priority::QueueOrder;
use crate::broker::topic::{Marks, Topic};
use crate::escape::shell_word;
use crate::wire::body::topic::TopicConfig;

/// Topics with messages whose priority does not decide when they are delivered.
pub(super) fn priority_ignored(look: &Look<'_>) -> Vec<Symptom> {
    let all = &look.broker.topics;
    let has_priority =
        |topic: &&String| all.with(topic, |known| known.marks().has_any_priority()) == Some(true);
    let mut topics = match &look.focus {
        Some(focus) => focus.iter().filter(has_priority).filter_map(|topic| all.get(topic)).collect(),
        None => all.matching(&|_, marks| marks.has_any_priority()),
    };
    topics.retain(|config| look.is_own(&config.topic_name));
    topics.sort_by(|one, other| one.topic_name.cmp(&other.topic_name));
    let of_topic = |config: &TopicConfig| {
        let topic = &config.topic_name;
        let (reason, detail, remedy) = cause(look, config, look.broker.topics.with(topic, Topic::marks)?)?;
        let evidence = json!({"topic": topic, "reason": reason});
        Some(Symptom { subject: subject::topic(topic), detail, remedy, evidence })
    };
    topics.iter().filter_map(|config| of_topic(config)).collect()
}

/// Returns the first reason that applies: its name, the problem and the remedy.
fn cause(
    look: &Look<'_>,
    config: &TopicConfig,
    marks: Marks,
) -> Option<(&'static str, CodedText, CodedText)> {
    let (broker, topic) = (look.broker, &config.topic_name);
    let create = || {
        coded!(
            "remedy-priority-topic",
            "give the topic the type PRIORITY and one queue for each priority: `mqadmin updateTopic -c {cluster} \
             -t {topic} -r LEVELS -w LEVELS -a +message.type=PRIORITY`",
            cluster = shell_word(&broker.cluster()),
            topic = shell_word(topic)
        )
    };
    if marks.has(Marks::PRIORITY_REMOVED) || marks.has(Marks::PRIORITY_IN_BATCH) {
        let detail = coded!(
            "priority-on-other-message",
            "a batched, delayed, FIFO or transactional message for topic \"{topic}\" has a priority, which \
             has no effect on such messages",
            topic
        );
        let remedy =
            coded!("remedy-send-priority-alone", "send priority messages one by one, with no other type");
        return Some(("message", detail, remedy));
    }
    if broker.queue_order_of(config, marks) != QueueOrder::Priority {
        let detail = coded!(
            "priority-on-other-topic",
            "topic \"{topic}\" has messages with a priority, but its type is not PRIORITY, so they are not \
             delivered in priority order",
            topic
        );
        return Some(("topic", detail, create()));
    }
    let is_unordered =
        |group: &&String| broker.pulls(group, topic) || broker.delivers_in_order(group, config);
    if let Some(group) = broker.consumers.groups_of_topic(topic).iter().find(is_unordered) {
        let detail = coded!(
            "priority-with-other-consumer",
            "group \"{group}\" pulls topic \"{topic}\" or consumes it in FIFO order, so it does not get the \
             messages in priority order",
            group,
            topic
        );
        let remedy = coded!(
            "remedy-pop-priority",
            "use a group that is not ordered, with a gRPC consumer or with `mqadmin setConsumeMode -c {cluster} \
             -t {topic} -g {group} -m POP`",
            cluster = shell_word(&broker.cluster()),
            topic = shell_word(topic),
            group = shell_word(group)
        );
        return Some(("consumer", detail, remedy));
    }
    marks.has(Marks::PRIORITY_CAPPED).then(|| {
        let detail = coded!(
            "priority-capped",
            "topic \"{topic}\" has no queue for priorities above {highest}, so they all count as {highest}",
            topic,
            highest = config.write_queue_nums - 1
        );
        ("levels", detail, create())
    })
}

/// The compacted topic whose oldest message is in a commit log file that the last cleanup would have deleted.
pub(super) fn compacted_topic_holds_log(look: &Look<'_>) -> Vec<Symptom> {
    let topic = look.broker.store.topic_holding_log().filter(|topic| look.broker.topics.get(topic).is_some());
    let symptom = |topic: String| Symptom {
        subject: subject::topic(&topic),
        detail: coded!(
            "compacted-topic-holds-log",
            "old commit log files are not deleted, because the oldest has a current message of compacted \
             topic \"{topic}\"; the log keeps growing",
            topic
        ),
        remedy: coded!(
            "remedy-release-log",
            "the master copies such messages forward while it accepts sends and they are at most half of the log; \
             to free the space now, delete the topic with `rmq-lite topic delete {topic}`",
            topic = shell_word(&topic)
        ),
        evidence: json!({"topic": topic}),
    };
    topic.map(symptom).into_iter().collect()
}
