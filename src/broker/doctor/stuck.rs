//! Findings about queues in which an online group makes no progress: no member reads the queue, an orderly consumer does not get
//! past a message, or another consumer has it for too long.

use std::collections::BTreeMap;

use serde_json::json;

use super::standstill::{Sample, Stand};
use super::{Look, Symptom, queues_of, restrictions, subject};
use crate::broker::event::What;
use crate::escape::shell_word;
use crate::store::QueueOffset;
use crate::wire::message::MessageRecord;
use rmq_lite_text::{CodedText, coded};

/// Most queues whose standstill is explained in one look.
const LOOKED_AT_MAX: usize = 200;

/// What holds a queue up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    /// No member reads the queue.
    Unread,
    /// An orderly consumer has it locked.
    Locked,
    /// A consumer has the message.
    Held,
}

/// A queue that is held up.
pub(super) struct Stuck {
    cause: Cause,
    group: String,
    stand: Stand,
    /// The client that has the queue or the message, if it is known.
    client: Option<String>,
}

/// Returns the queues without progress since `latest_ms`. The groups take turns, so that one with many queues hides no other.
fn looked_at(sample: &Sample, latest_ms: i64) -> Vec<(&String, &Stand)> {
    let mut old = Vec::new();
    for (group, stands) in &sample.stands {
        let stands = stands.iter().filter(|stand| stand.since_ms <= latest_ms).take(LOOKED_AT_MAX);
        old.extend(stands.enumerate().map(|(turn, stand)| (turn, group, stand)));
    }
    if old.len() > LOOKED_AT_MAX {
        old.select_nth_unstable_by_key(LOOKED_AT_MAX, |(turn, group, _)| (*turn, *group));
    }
    old.into_iter().take(LOOKED_AT_MAX).map(|(_, group, stand)| (group, stand)).collect()
}

/// Returns the queues that are held up.
fn stuck(look: &Look<'_>) -> Vec<Stuck> {
    let broker = look.broker;
    let latest_ms = broker.clock.liveness_ms() - look.patience.as_millis() as i64;
    let sample = broker.doctor.standstill.latest();
    let old = looked_at(&sample, latest_ms);
    if old.is_empty() {
        return Vec::new();
    }
    let (popped, locks, events) =
        (broker.pop.log.unanswered(), broker.queue_locks(), broker.events.snapshot());
    let judge = |(group, stand): (&String, &Stand)| {
        if !broker.is_still_at(group, stand, &popped) {
            return None;
        }
        let Stand { topic, queue_id, .. } = stand;
        let owner = locks
            .iter()
            .find(|lock| lock.group == *group && *lock.topic == **topic && lock.queue_id == *queue_id);
        let receiver = |at: i64| {
            let latest = events.all().rfind(|(event, names)| {
                event.what == What::Delivered
                    && event.queue_id == *queue_id
                    && (event.from..event.to).contains(&at)
                    && *names.group == **group
                    && *names.topic == **topic
            });
            latest.map(|(_, names)| names.client.to_string())
        };
        let receiver = stand.at.and_then(receiver);
        // The event may be too old to be known.
        let is_given_out = receiver.is_some()
            || stand.at.is_some_and(|at| {
                let pulled = broker.offsets.last_pulled(group, topic, *queue_id);
                pulled.is_some_and(|end| end.0 > at)
                    || popped.of(group, topic, *queue_id).is_some_and(|out| out.first == at)
            });
        let (cause, client) = match owner.map(|lock| &lock.client_id) {
            // An orderly pop whose client is no longer known.
            Some(None) => (Cause::Held, receiver),
            _ if !is_given_out && restrictions::explains_unread_queue(look, group, topic, *queue_id) => {
                return None;
            }
            _ if !is_given_out => (Cause::Unread, None),
            Some(Some(client)) => (Cause::Locked, Some(client.clone())),
            None => (Cause::Held, receiver),
        };
        Some(Stuck { cause, group: group.clone(), stand: stand.clone(), client })
    };
    old.into_iter().filter_map(judge).collect()
}

/// Makes one finding for each group and topic of the queues that this holds up. `say` gets the queue that has stood longest, the names
/// of all, its seconds, and how many messages wait in all.
fn found(
    look: &Look<'_>,
    wanted: Cause,
    say: impl Fn(&Stuck, &CodedText, i64, CodedText) -> (CodedText, CodedText),
) -> Vec<Symptom> {
    let now_ms = look.broker.clock.liveness_ms();
    let mut by_topic: BTreeMap<(String, String), Vec<&Stuck>> = BTreeMap::new();
    for stuck in look.stuck.get_or_init(|| stuck(look)).iter().filter(|stuck| stuck.cause == wanted) {
        by_topic.entry((stuck.group.clone(), stuck.stand.topic.to_string())).or_default().push(stuck);
    }
    let of_topic = |((group, topic), mut stuck): ((String, String), Vec<&Stuck>)| {
        stuck.sort_by_key(|stuck| stuck.stand.queue_id);
        let oldest = stuck.iter().min_by_key(|stuck| stuck.stand.since_ms)?;
        let seconds = (now_ms - oldest.stand.since_ms) / 1_000;
        let ids: Vec<i32> = stuck.iter().map(|stuck| stuck.stand.queue_id).collect();
        let queues = queues_of(&topic, &ids);
        let waiting = waits(stuck.iter().map(|stuck| stuck.stand.waiting).sum());
        let (detail, remedy) = say(oldest, &queues, seconds, waiting);
        let evidence: Vec<_> = stuck
            .iter()
            .map(|Stuck { stand, client, .. }| {
                let message = stand.at.and_then(|at| message_id(look, stand, at));
                json!({
                    "queue_id": stand.queue_id, "at": stand.at, "waiting": stand.waiting, "client": client, "message": message,
                })
            })
            .collect();
        Some(Symptom {
            subject: subject::group_and_topic(&group, &topic),
            detail,
            remedy,
            evidence: json!({"group": group, "topic": topic, "seconds": seconds, "queues": evidence}),
        })
    };
    by_topic.into_iter().filter_map(of_topic).collect()
}

fn message_id(look: &Look<'_>, stand: &Stand, offset: i64) -> Option<String> {
    let entry =
        look.broker.store.queue_entries(&stand.topic, stand.queue_id, QueueOffset(offset), 1).pop()?;
    let bytes = look.record(&entry)?;
    let record = MessageRecord::decode(&bytes).ok()?;
    Some(record.message_id())
}

/// Queues with messages that no member of an online group reads.
pub(super) fn queue_without_consumer(look: &Look<'_>) -> Vec<Symptom> {
    found(look, Cause::Unread, |stuck, queues, seconds, _| {
        let group = &stuck.group;
        let members =
            look.broker.consumers.with_group(group, |group| group.members.len()).unwrap_or_default();
        (
            coded!(
                "queue-without-consumer",
                "no consumer in group \"{group}\" ({members} online) has read {queues} for {seconds} s",
                group,
                queues,
                seconds,
                members
            ),
            coded!(
                "remedy-check-members",
                "check that every consumer subscribes to the topic and that none is suspended; restarting \
                 them triggers a rebalance"
            ),
        )
    })
}

/// Queues in which an orderly consumer tries one message again and again.
pub(super) fn ordered_queue_blocked(look: &Look<'_>) -> Vec<Symptom> {
    found(look, Cause::Locked, |stuck, queues, seconds, waiting| {
        let (client, at) = (stuck.client.as_deref().unwrap_or_default(), stuck.stand.at.unwrap_or_default());
        (
            coded!(
                "ordered-queue-blocked",
                "orderly consumer \"{client}\" in group \"{group}\" has been blocked at offset {offset} \
                 in {queues} for {seconds} s; {waiting}",
                client,
                group = stuck.group,
                offset = at,
                queues,
                seconds,
                waiting
            ),
            coded!(
                "remedy-unblock-ordered-queue",
                "an orderly consumer retries a failing message until it succeeds: fix the listener, or \
                 set maxReconsumeTimes so that the message moves to the dead-letter queue"
            ),
        )
    })
}

/// Queues in which a consumer has one message for too long.
pub(super) fn consumer_stands_still(look: &Look<'_>) -> Vec<Symptom> {
    found(look, Cause::Held, |stuck, queues, seconds, waiting| {
        let (group, at) = (&stuck.group, stuck.stand.at.unwrap_or_default());
        let client = match &stuck.client {
            Some(client) => coded!("client-named", "consumer \"{client}\"", client),
            None => coded!("client-unknown", "a consumer"),
        };
        (
            coded!(
                "consumer-stands-still",
                "{client} in group \"{group}\" has been stuck at offset {offset} in {queues} for \
                 {seconds} s; {waiting}",
                client,
                group,
                offset = at,
                queues,
                seconds,
                waiting
            ),
            coded!(
                "remedy-check-thread-stacks",
                "check its thread stacks with `mqadmin consumerStatus -g {group} -s`; a message that is \
                 not consumed in time is redelivered",
                group = shell_word(group)
            ),
        )
    })
}

fn waits(count: i64) -> CodedText {
    if count == 1 {
        coded!("one-message-waiting", "1 message is pending")
    } else {
        coded!("messages-waiting", "{count} messages are pending", count)
    }
}
