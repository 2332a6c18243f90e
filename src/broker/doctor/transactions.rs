//! Half messages that nobody decides, and producers that do not answer for them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::limits::Skipped;
use super::{Look, Symptom};
use crate::broker::message::timeline::meant_for;
use crate::broker::name::TRANS_CHECK_MAX_TIME_TOPIC;
use crate::broker::outstanding::messages;
use crate::broker::transaction;
use crate::collect::CollectTree as _;
use crate::remoting::Protocol;
use crate::store::PhysicalOffset;
use crate::wire::message::{MessageRecord, property_name};
use rmq_lite_text::coded;

/// Most half messages that are looked at when all topics are checked.
pub(super) const HALVES_MAX: usize = 1_000;
/// How long a producer may take to answer, milliseconds: it only has to look up what became of a transaction.
const SILENCE_MS: i64 = 2_000;

/// Returns the topics whose half messages are all checked; `None` if the first [`HALVES_MAX`] of any topic are.
fn checked_topics<'a>(look: &'a Look<'_>) -> Option<&'a BTreeSet<String>> {
    look.focus.as_ref().filter(|_| !look.has_all_transactions)
}

/// Returns the producer group and the topic of each half message that is checked, and whether others were left out.
fn groups_and_topics(look: &Look<'_>) -> (Vec<(String, String)>, bool) {
    let broker = look.broker;
    let Some(topics) = checked_topics(look) else {
        let page = broker.half_messages(HALVES_MAX);
        let halves = page.messages.into_iter().map(|half| (half.group, half.message.topic));
        return (halves.collect(), page.next.is_some());
    };
    let candidates: BTreeSet<PhysicalOffset> =
        topics.iter().flat_map(|topic| transaction::candidates_for(broker, topic)).collect_tree();
    let read = |at| {
        let bytes = broker.store.read_record(at).ok()??;
        let record = MessageRecord::decode(&bytes).ok()?;
        let (group, topic) = (record.property(property_name::PGROUP).unwrap_or_default(), meant_for(&record));
        topics.contains(topic).then(|| (group.to_owned(), topic.to_owned()))
    };
    (candidates.into_iter().filter_map(read).collect(), false)
}

/// Half messages of groups without a producer that could be asked.
pub(super) fn without_producer(look: &Look<'_>) -> Vec<Symptom> {
    let mut open: BTreeMap<(String, String), i64> = BTreeMap::new();
    let (halves, is_sample) = groups_and_topics(look);
    if is_sample {
        look.skip(Skipped::HalfMessages);
    }
    let counted = |count| {
        let messages = messages(count);
        if is_sample { coded!("count-at-least", "at least {messages}", messages) } else { messages }
    };
    for (group, topic) in halves {
        if look.is_over || !look.broker.has_producer(&group) {
            *open.entry((group, topic)).or_default() += 1;
        }
    }
    let found = |((group, topic), count): ((String, String), i64)| Symptom {
        subject: coded!(
            "subject-producer-group-and-topic",
            "producer group {group}, topic {topic}",
            group,
            topic
        ),
        detail: coded!(
            "transaction-without-producer",
            "producer group \"{group}\" has not committed or rolled back {messages} for topic \
             \"{topic}\", and has no producer online for the transaction check",
            messages = counted(count),
            topic,
            group
        ),
        remedy: if group == rmq_lite_client::message::GROUP {
            coded!(
                "remedy-end-transaction-by-hand",
                "commit or roll back in the console, or with POST /api/v1/transactions/ID; `rmq-lite send` and the \
                 HTTP API answer no transaction checks"
            )
        } else {
            coded!(
                "remedy-start-producer",
                "start a producer in group \"{group}\" with a TransactionListener; `rmq-lite clock advance \
                 1m` triggers the check at once",
                group
            )
        },
        evidence: json!({"group": group, "topic": topic, "messages": count}),
    };
    open.into_iter().map(found).collect()
}

/// Producers that were asked about a half message and do not answer.
pub(super) fn check_unanswered(look: &Look<'_>) -> Vec<Symptom> {
    let broker = look.broker;
    let mut all: BTreeMap<(String, u64), Symptom> = BTreeMap::new();
    let topics = checked_topics(look);
    for (half, question) in broker.silent_questions(SILENCE_MS, topics, HALVES_MAX) {
        let Ok(Some(bytes)) = broker.store.read_record(PhysicalOffset(half.physical_offset)) else {
            continue;
        };
        let Ok(record) = MessageRecord::decode(&bytes) else { continue };
        let group = record.property(property_name::PGROUP).unwrap_or_default();
        let topic = record.property(property_name::REAL_TOPIC).unwrap_or_default();
        if topics.is_some_and(|topics| !topics.contains(topic)) {
            continue;
        }
        let members = broker.producers.members(group);
        // A gRPC client does not answer when it does not know yet.
        let asked =
            members.iter().find(|it| it.peer.id() == question.peer && it.peer.protocol() != Protocol::Grpc);
        let Some(asked) = asked else { continue };
        let (client, sender) = (&asked.client_id, record.born_host);
        let seconds = (broker.clock.liveness_ms() - question.at_ms) / 1_000;
        let from = if sender == asked.peer.address() {
            coded!("sender-itself", "the same producer")
        } else {
            coded!("sender-address", "{sender}", sender)
        };
        all.entry((group.to_owned(), question.peer)).or_insert_with(|| Symptom {
            subject: coded!("subject-producer-group", "producer group {group}", group),
            detail: coded!(
                "transaction-check-unanswered",
                "producer \"{client}\" in group \"{group}\" has not responded to a transaction check for \
                 {seconds} s; {sender} sent the half message to topic \"{topic}\"",
                client,
                group,
                seconds,
                topic,
                sender = from
            ),
            remedy: coded!(
                "remedy-answer-transaction-checks",
                "any producer in the group can receive a check: move producers without a \
                 TransactionListener to their own group, and make sure that checkLocalTransaction does \
                 not hang"
            ),
            evidence: json!({
                "group": group, "topic": topic, "client": client, "seconds": seconds, "sender": sender,
            }),
        });
    }
    all.into_values().collect()
}

/// Half messages that were given up after too many questions.
pub(super) fn given_up(look: &Look<'_>) -> Vec<Symptom> {
    let config = look.broker.topics.get(TRANS_CHECK_MAX_TIME_TOPIC);
    let count = config.map_or(0, |config| look.broker.message_count(&config));
    let found = || Symptom {
        subject: coded!("subject-transactions", "transactions"),
        detail: coded!(
            "transaction-given-up",
            "the broker moved {messages} to topic \"{topic}\" because no transaction check ended in a \
             commit or rollback",
            messages = messages(count),
            topic = TRANS_CHECK_MAX_TIME_TOPIC
        ),
        remedy: coded!(
            "remedy-decide-transactions",
            "make checkLocalTransaction eventually return commit or rollback"
        ),
        evidence: json!({"messages": count, "topic": TRANS_CHECK_MAX_TIME_TOPIC}),
    };
    (count > 0).then(found).into_iter().collect()
}
