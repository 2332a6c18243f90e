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
            "no producer has decided about {messages} for {topic}, and none of group {group} is there to be \
             asked",
            messages = messages(count),
            topic,
            group
        ),
        remedy: coded!(
            "remedy-start-producer",
            "start a producer of {group} with its TransactionListener; `rmq-lite clock advance 1m` has it \
             asked at once",
            group
        ),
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
            coded!("sender-itself", "itself")
        } else {
            coded!("sender-address", "{sender}", sender)
        };
        all.entry((group.to_owned(), question.peer)).or_insert_with(|| Symptom {
            subject: coded!("subject-producer-group", "producer group {group}", group),
            detail: coded!(
                "transaction-check-unanswered",
                "{client} of {group} was asked {seconds} s ago about a half message for {topic}, which came \
                 from {sender}, and has not answered so far",
                client,
                group,
                seconds,
                topic,
                sender = from
            ),
            remedy: coded!(
                "remedy-answer-transaction-checks",
                "any producer of a group may be asked: one without a TransactionListener needs a group of \
                 its own, and one with it may hang in checkLocalTransaction"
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
            "{messages} of transactions were given up, because no producer decided about them; {topic} has \
             them",
            messages = messages(count),
            topic = TRANS_CHECK_MAX_TIME_TOPIC
        ),
        remedy: coded!(
            "remedy-decide-transactions",
            "let checkLocalTransaction commit or roll back in the end"
        ),
        evidence: json!({"messages": count, "topic": TRANS_CHECK_MAX_TIME_TOPIC}),
    };
    (count > 0).then(found).into_iter().collect()
}
