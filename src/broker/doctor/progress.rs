//! What consumer groups have not done, and what they could not do.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::{Look, Symptom, listed_names, queues_of, subject};
use crate::broker::event::{Event, EventSnapshot, Names, What};
use crate::broker::lag::InvisibleMessages;
use crate::broker::message::timeline::meant_for;
use crate::broker::name::{RETRY_PREFIX, dlq_topic, normal_topic};
use crate::broker::outstanding::messages;
use crate::collect::CollectTree as _;
use crate::escape::{shell_operand, shell_word};
use crate::store::QueueOffset;
use crate::wire::body::heartbeat::{ConsumeFromWhere, ConsumeType, MessageModel};
use crate::wire::message::MessageRecord;
use rmq_lite_text::{CodedText, coded};

/// Failures after which a message will hardly succeed.
const FAILURES: i32 = 3;
/// Most retries of a group that are read from one delay level, apart from as many of an assertion's topic.
pub(super) const RETRIES_MAX: usize = 200;
/// Most failures of a group in which the clients of one message are searched.
const FAILURES_READ_MAX: usize = 1_000;
/// Clients that are named as those that failed.
const CLIENTS_MAX: usize = 5;

/// Groups that have messages to consume and no consumer.
pub(super) fn unfinished_messages(look: &Look<'_>) -> Vec<Symptom> {
    let broker = look.broker;
    let left: Vec<&str> = look
        .groups
        .iter()
        .filter(|group| look.is_left(group) && counts_here(look, group))
        .map(String::as_str)
        .collect();
    let open = left
        .iter()
        .zip(broker.outstanding(&left))
        .filter(|(group, open)| open.messages > broker.chaos_extra_messages(group));
    open.map(|(group, open)| Symptom {
        subject: subject::group(group),
        detail: coded!(
            "unfinished-messages",
            "group \"{group}\" has no consumer online; pending: {pending}",
            group,
            pending = open.text()
        ),
        remedy: coded!(
            "remedy-start-consumer",
            "start a consumer in group \"{group}\", or find out why it stopped early",
            group
        ),
        evidence: json!({
            "group": group,
            "messages": open.messages,
            "in_flight": open.in_flight,
            "retrying": open.retrying,
            "delayed": open.delayed,
        }),
    })
    .collect()
}

/// Says whether the broker knows how far a group is: its members share the messages and report what they have consumed.
fn counts_here(look: &Look<'_>, group: &str) -> bool {
    let broker = look.broker;
    let reports = || !broker.committed_topics(group).is_empty();
    broker.consumers.lately(group, broker.clock.liveness_ms()).map_or_else(reports, |known| {
        known.message_model == MessageModel::Clustering
            && (known.consume_type != ConsumeType::ConsumeActively || reports())
    })
}

/// How a committed offset misses the messages of its queue.
#[derive(Debug, PartialEq, Eq)]
enum Miss {
    /// It is so far behind the last message.
    Beyond(i64),
    /// So many messages were deleted before the group had read them.
    Expired(i64),
}

fn miss(committed: i64, begin: i64, end: i64) -> Option<Miss> {
    if committed > end {
        return Some(Miss::Beyond(committed - end));
    }
    (committed < begin).then(|| Miss::Expired(begin - committed))
}

/// Groups that would go on where their queue has no message.
pub(super) fn offset_outside_queue(look: &Look<'_>) -> Vec<Symptom> {
    let mut all = Vec::new();
    for group in &look.groups {
        look.broker.prefetch_group(group);
        let progress: BTreeMap<_, _> = look.broker.offsets.of_group(group).into_iter().collect_tree();
        for (topic, progress) in progress {
            let Some(config) = look.broker.topics.get(&topic) else { continue };
            let bounds = look.broker.topic_bounds(&config);
            let misses = progress.committed.iter().find_map(|(queue_id, committed)| {
                let known = bounds.get(*queue_id as usize).map(|bounds| (bounds.min, bounds.max));
                let (begin, end) = known.unwrap_or_else(|| look.broker.queue_bounds(&topic, *queue_id));
                Some((*queue_id, *committed, begin, end, miss(*committed, begin, end)?))
            });
            let Some((queue_id, committed, begin, end, miss)) = misses else { continue };
            let queue = queues_of(&topic, &[queue_id]);
            let detail = match miss {
                Miss::Beyond(count) => coded!(
                    "committed-offset-beyond-queue",
                    "group \"{group}\" has committed offset {committed} in {queue}, but the max offset is \
                     {end}, so it would skip the next {messages}",
                    group,
                    committed,
                    queue,
                    end,
                    messages = messages(count)
                ),
                Miss::Expired(count) => {
                    coded!(
                        "committed-offset-before-queue",
                        "the broker deleted {messages} from {queue} before group \"{group}\" had consumed \
                         that far",
                        group,
                        messages = messages(count),
                        queue
                    )
                }
            };
            all.push(Symptom {
                subject: subject::group_and_topic(group, &topic),
                detail,
                remedy: coded!(
                    "remedy-reset-offsets",
                    "reset the offsets with `mqadmin resetOffsetByTime -g {group} -t {topic} -s now`, or \
                     use -s 0 to start from the earliest message",
                    group = shell_word(group),
                    topic = shell_word(&topic)
                ),
                evidence: json!({
                    "group": group, "topic": *topic, "queue_id": queue_id, "committed": committed, "begin": begin, "end": end,
                }),
            });
        }
    }
    all
}

/// Messages that have failed again and again.
pub(super) fn retries_fail(look: &Look<'_>) -> Vec<Symptom> {
    // How often each message has failed, and what it is; by group.
    let mut failing: BTreeMap<String, Vec<(i32, String, String)>> = BTreeMap::new();
    // A popped one is still in its retry topic, and is found there.
    for delayed in look.broker.failing_retries(
        &|group| look.concerns_group(group),
        look.asserted_topic,
        FAILURES,
        RETRIES_MAX,
    ) {
        if let Some(group) = delayed.group {
            failing.entry(group).or_default().push((
                delayed.times,
                delayed.message.id,
                delayed.message.topic,
            ));
        }
    }
    let popped = look.broker.popped();
    for group in &look.groups {
        let come_back = come_back(look, group, &popped);
        if !come_back.is_empty() {
            failing.entry(group.clone()).or_default().extend(come_back);
        }
    }
    let events = LazyCell::new(|| look.broker.events.snapshot());
    let failures = LazyCell::new(|| failures(&events));
    let found = |(group, mut failing): (String, Vec<(i32, String, String)>)| {
        failing.retain(|(times, ..)| *times >= FAILURES);
        let count = failing.len() as i64;
        // The group may have failed more often in the topic of an earlier test.
        let relevance = |topic: &str| {
            (
                look.asserted_topic == Some(topic),
                look.focus.as_ref().is_some_and(|topics| topics.contains(topic)),
            )
        };
        let (_, (times, id, topic)) = failing.into_iter().map(|it| (relevance(&it.2), it)).max()?;
        let clients = failures.get(&*group).map_or_default(|all| failed_clients(look, all, &topic, &id));
        let by = if clients.is_empty() {
            CodedText::default()
        } else {
            coded!("last-failed-clients", " (recently on {clients})", clients = listed_names(&clients))
        };
        Some(Symptom {
            subject: subject::group(&group),
            detail: coded!(
                "retries-fail",
                "group \"{group}\" has failed {times} times to consume message {id} from topic \
                 \"{topic}\"{clients}; at least {messages} failed {threshold} times or more",
                group,
                times,
                id,
                topic,
                clients = by,
                messages = messages(count),
                threshold = FAILURES
            ),
            remedy: coded!(
                "remedy-read-consumer-log",
                "find the cause in the consumer's log; log and acknowledge a message that can never \
                 succeed instead of retrying it"
            ),
            evidence: json!({
                "group": group, "topic": topic, "message": id, "attempts": times, "messages": count, "clients": clients,
            }),
        })
    };
    failing.into_iter().filter_map(found).collect()
}

/// Returns the first message of each queue of retries that a group has to consume: how often it failed, its id and topic.
fn come_back(look: &Look<'_>, group: &str, popped: &InvisibleMessages) -> Vec<(i32, String, String)> {
    let (broker, mut all) = (look.broker, Vec::new());
    let retries = broker.topics_read_by(group).into_iter().map(|read| read.config);
    for config in retries.filter(|config| config.topic_name.starts_with(RETRY_PREFIX)) {
        let lags = broker.queue_lags(popped, group, &config);
        all.extend(lags.into_iter().filter_map(|(queue_id, lag)| {
            let first = QueueOffset(lag.first?);
            let entry = broker.store.queue_entries(&config.topic_name, queue_id, first, 1).pop()?;
            let bytes = look.record(&entry)?;
            let record = MessageRecord::decode(&bytes).ok()?;
            Some((
                record.reconsume_times,
                record.message_id(),
                normal_topic(meant_for(&record), group).to_owned(),
            ))
        }));
    }
    all
}

/// A message that a client has sent back: the event and its names.
type Failure<'a> = (&'a Event, &'a Names);

/// Returns the newest failures of each group, the newest first.
fn failures(events: &EventSnapshot) -> BTreeMap<&str, Vec<Failure<'_>>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for (event, names) in events.all().rev().filter(|(event, _)| matches!(event.what, What::Failed { .. })) {
        let of_group = all.entry(&*names.group).or_default();
        if of_group.len() < FAILURES_READ_MAX {
            of_group.push((event, names));
        }
    }
    all
}

/// Returns the clients that last sent one message or its retries back, sorted.
fn failed_clients(look: &Look<'_>, failures: &[Failure<'_>], topic: &str, id: &str) -> Vec<String> {
    let is_of_message = |(event, names): &&Failure<'_>| {
        let bytes = look.broker.record_in_queue(&names.topic, event.queue_id, event.from);
        bytes.as_ref().and_then(|bytes| MessageRecord::decode(bytes).ok()).is_some_and(|record| {
            // A topic that was deleted and created again uses its queue offsets again.
            record.physical_offset < event.log_end
                && record.message_id() == id
                && normal_topic(meant_for(&record), &names.group) == topic
        })
    };
    let mut clients = BTreeSet::new();
    for (_, names) in failures.iter().filter(is_of_message) {
        if clients.len() < CLIENTS_MAX {
            clients.insert(names.client.to_string());
        }
    }
    Vec::from_iter(clients)
}

/// Groups with messages that they have given up.
pub(super) fn dead_letters(look: &Look<'_>) -> Vec<Symptom> {
    let found = |group: &String| {
        let count = look.broker.unhandled_dead_letters(group);
        let operand = shell_operand(group);
        (count > 0).then(|| Symptom {
            subject: subject::group(group),
            detail: coded!(
                "dead-letters",
                "group \"{group}\" has {messages} in its dead-letter queue \"{dlq}\"",
                group,
                messages = messages(count),
                dlq = dlq_topic(group)
            ),
            remedy: coded!(
                "remedy-resend-dead-letters",
                "list them with `rmq-lite dlq show {group_argument}`, fix the consumer, then resend them \
                 with `rmq-lite dlq resend {group_argument}`",
                group_argument = operand
            ),
            evidence: json!({"group": group, "messages": count}),
        })
    };
    look.groups.iter().filter_map(found).collect()
}

/// Groups that began at the end of a topic, behind messages that were there before them.
pub(super) fn messages_before_group(look: &Look<'_>) -> Vec<Symptom> {
    look.in_groups(|name, group| {
        let begins_at_end = group.consume_type != ConsumeType::ConsumeActively
            && group.message_model == MessageModel::Clustering
            && group.consume_from_where == ConsumeFromWhere::ConsumeFromLastOffset;
        let progress = look.broker.offsets.of_group(name);
        let skipped = |topic: &String| {
            let queues = progress.get(topic.as_str())?.begun.iter().filter(|(_, begun)| **begun > 0);
            let before = queues.map(|(id, begun)| (begun - look.broker.queue_bounds(topic, *id).0).max(0));
            Some((before.sum::<i64>(), topic.clone())).filter(|(count, _)| *count > 0)
        };
        let own = group.subscriptions.keys().filter(|topic| begins_at_end && look.is_own(topic));
        let (count, topic) = own.filter_map(skipped).max()?;
        Some(Symptom {
            subject: subject::group_and_topic(name, &topic),
            detail: coded!(
                "messages-before-group",
                "group \"{group}\" started at the latest offset of topic \"{topic}\" and skipped \
                 {messages}",
                group = name,
                topic,
                messages = messages(count)
            ),
            remedy: coded!(
                "remedy-consume-from-first",
                "to consume every message, set CONSUME_FROM_FIRST_OFFSET before the group first starts, \
                 or reset its offsets"
            ),
            evidence: json!({"group": name, "topic": topic, "messages": count}),
        })
    })
}
