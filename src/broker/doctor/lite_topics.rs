//! Lite topics that nobody reads or that one message blocks.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use rmq_lite_protocol::lite::lmq_name;
use rmq_lite_protocol::message_type::lite_topic_of;
use rmq_lite_text::coded;
use serde_json::json;

use super::{Look, Symptom, listed_names, subject};
use crate::broker::event::What;
use crate::broker::outstanding::messages;
use crate::escape::{shell_operand, shell_word};
use crate::store::QueueOffset;
use crate::wire::body::topic::TopicConfig;
use crate::wire::message::MessageRecord;

/// The latest messages of a topic that are read.
const RECORDS_MAX: usize = 400;
/// Deliveries after which a message will hardly succeed.
const ATTEMPTS: i32 = 3;
/// Most lite topics of a group whose messages in flight are examined.
const IN_FLIGHT_MAX: usize = 1_000;

impl Look<'_> {
    fn each_latest(&self, config: &TopicConfig, visit: &mut dyn FnMut(&MessageRecord<'_>)) {
        for bytes in self.latest(config, RECORDS_MAX).iter().filter_map(|entry| self.record(entry)) {
            MessageRecord::decode(&bytes).iter().for_each(&mut *visit);
        }
    }
}

/// Lite topics with messages that no group has consumed and no client subscribes to, although their parent has a lite group.
pub(super) fn lite_topic_unsubscribed(look: &Look<'_>) -> Vec<Symptom> {
    let (broker, mut parents) = (look.broker, BTreeSet::new());
    parents.extend(look.groups.iter().filter_map(|group| broker.parent_topic_of(group)));
    let found = |topic: &String| {
        let mut names = BTreeSet::new();
        look.each_latest(&*broker.topics.get(topic)?, &mut |record| {
            names.extend(lite_topic_of(record).map(str::to_owned));
        });
        let (mut unread, mut count) = (Vec::new(), 0);
        for view in broker.lite_topics(topic, &names) {
            let least_lag = view.groups.iter().map(|progress| progress.lag).min();
            let waiting = least_lag.unwrap_or(view.max_offset - view.min_offset);
            // Where a group has an offset and no consumer at all, `unfinished-messages` says so.
            let is_read = view.groups.iter().any(|it| !it.subscribers.is_empty() || look.is_left(&it.group));
            if waiting > 0 && !is_read {
                count += waiting;
                unread.push(view.name);
            }
        }
        (count > 0).then(|| Symptom {
            subject: subject::topic(topic),
            detail: coded!(
                "lite-topic-unsubscribed",
                "topic \"{topic}\" has {messages} in lite topics that no client subscribes to: {names}",
                topic,
                messages = messages(count),
                names = listed_names(&unread)
            ),
            remedy: coded!(
                "remedy-subscribe-lite",
                "call subscribeLite with each name, or use a wildcard group; `rmq-lite topic lite {topic_argument}` \
                 lists the lite topics",
                topic_argument = shell_operand(topic)
            ),
            evidence: json!({"topic": topic, "lite_topics": unread, "messages": count}),
        })
    };
    parents.iter().filter_map(found).collect()
}

/// Lite topics in which later messages wait behind one that is not acknowledged.
pub(super) fn lite_topic_blocked(look: &Look<'_>) -> Vec<Symptom> {
    let broker = look.broker;
    let found = |group: &String| {
        let topic = broker.parent_topic_of(group)?;
        let mut firsts = BTreeMap::new();
        for message in broker.lite_in_flight(group) {
            let first = firsts.entry(message.lite_topic).or_insert((i64::MAX, 0, String::new()));
            if message.offset < first.0 {
                *first = (message.offset, message.attempt, message.client_id);
            }
        }
        let delivered = if firsts.is_empty() { return None } else { first_deliveries(look, group) };
        let latest_ms = broker.clock.now_ms() - look.patience.as_millis() as i64;
        let mut blocked =
            firsts.into_iter().take(IN_FLIGHT_MAX).filter_map(|(name, (offset, attempt, client))| {
                let lmq = lmq_name(&topic, &name);
                let behind = broker.queue_bounds(&lmq, 0).1 - offset - 1;
                let bytes =
                    look.record(&broker.store.queue_entries(&lmq, 0, QueueOffset(offset), 1).pop()?)?;
                let record = MessageRecord::decode(&bytes).ok()?;
                let since_ms = delivered.by_position.get(&(record.queue_id, record.queue_offset));
                let is_old =
                    since_ms.or(delivered.oldest_event_ms.as_ref()).is_some_and(|ms| *ms <= latest_ms);
                (behind > 0 && (is_old || attempt >= ATTEMPTS))
                    .then(|| (name, offset, attempt, client, record.message_id(), behind))
            });
        let (name, offset, attempt, client, id, behind) = blocked.next()?;
        let count = 1 + blocked.count();
        Some(Symptom {
            subject: subject::group_and_topic(group, &topic),
            detail: coded!(
                "lite-topic-blocked",
                "consumer \"{client}\" in group \"{group}\" has not acknowledged message {id} (delivery {attempt}), \
                 which blocks {messages} in lite topic \"{name}\"; blocked lite topics of \"{topic}\": {count}",
                client,
                group,
                id,
                attempt,
                messages = messages(behind),
                name,
                topic,
                count
            ),
            remedy: coded!(
                "remedy-unblock-lite-topic",
                "a lite topic is consumed in order: fix the listener, or skip the message with `rmq-lite offset reset \
                 --topic {topic} --lite-topic={name} --to {next} {group_argument}`",
                topic = shell_word(&topic),
                name = shell_word(&name),
                next = offset + 1,
                group_argument = shell_operand(group)
            ),
            evidence: json!({
                "group": group, "topic": topic, "lite_topic": name, "at": offset, "message": id, "client": client,
                "attempts": attempt, "waiting": behind, "lite_topics": count,
            }),
        })
    };
    look.groups.iter().filter_map(found).collect()
}

/// When a group first received the messages that it has not acknowledged.
struct FirstDeliveries {
    /// By queue and offset in the parent topic.
    by_position: HashMap<(i32, i64), i64>,
    /// A delivery that has no event any more was before this.
    oldest_event_ms: Option<i64>,
}

fn first_deliveries(look: &Look<'_>, group: &str) -> FirstDeliveries {
    let (events, mut by_position) = (look.broker.events.snapshot(), HashMap::new());
    for (event, _) in events.all().filter(|(_, names)| *names.group == *group) {
        match event.what {
            What::Delivered => drop(by_position.entry((event.queue_id, event.from)).or_insert(event.at_ms)),
            What::Acknowledged => drop(by_position.remove(&(event.queue_id, event.from))),
            _ => {}
        }
    }
    let oldest_event_ms = events.all().next().map(|(event, _)| event.at_ms);
    FirstDeliveries { by_position, oldest_event_ms }
}
