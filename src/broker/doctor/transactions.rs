//! Half messages that nobody decides, and producers that do not answer for them.

use std::collections::BTreeMap;

use serde_json::json;

use super::{Look, Symptom};
use crate::broker::name::TRANS_CHECK_MAX_TIME_TOPIC;
use crate::broker::outstanding::messages;
use crate::remoting::Protocol;
use crate::store::PhysicalOffset;
use crate::wire::message::{MessageRecord, property_name};
use rmq_lite_text::coded;

/// Most half messages that are looked at.
const HALVES_MAX: usize = 1_000;
/// How long a producer may take to answer, milliseconds: it only has to look up what became of a transaction.
const SILENCE_MS: i64 = 2_000;

/// Half messages of groups without a producer that could be asked.
pub(super) fn without_producer(look: &Look<'_>) -> Vec<Symptom> {
    let mut open: BTreeMap<(String, String), i64> = BTreeMap::new();
    for half in look.broker.half_messages(HALVES_MAX).messages {
        if look.is_over || !look.broker.has_producer(&half.group) {
            *open.entry((half.group, half.message.topic)).or_default() += 1;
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
            messages = messages(count),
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
    for (half, question) in broker.silent_questions(SILENCE_MS, HALVES_MAX) {
        let Ok(Some(bytes)) = broker.store.read_record(PhysicalOffset(half.physical_offset)) else {
            continue;
        };
        let Ok(record) = MessageRecord::decode(&bytes) else { continue };
        let group = record.property(property_name::PGROUP).unwrap_or_default();
        let topic = record.property(property_name::REAL_TOPIC).unwrap_or_default();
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
