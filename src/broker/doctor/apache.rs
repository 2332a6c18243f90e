//! What works here and would not on an Apache broker with its defaults.

use std::collections::BTreeSet;

use serde_json::json;

use super::{Look, Symptom, subject};
use crate::broker::filter::is_tag;
use crate::collect::CollectTree as _;
use crate::escape::shell_word;
use crate::remoting::Protocol;
use crate::wire::message::{MessageRecord, property_name};
use rmq_lite_text::coded;

/// The key that lets consumers filter by SQL92.
const FILTER_KEY: &str = "enablePropertyFilter";
/// Latest messages of a topic whose type is looked at.
const RECORDS_MAX: usize = 32;

/// Filters by SQL92, which are on here unless told otherwise.
pub(super) fn sql_filter_needs_key(look: &Look<'_>) -> Vec<Symptom> {
    if look.broker.keys().is_explicit(FILTER_KEY) {
        return Vec::new();
    }
    look.in_groups(|name, group| {
        let by_sql = group.subscriptions.iter().filter(|(_, it)| !is_tag(&it.data.expression_type));
        let topic = by_sql.map(|(topic, _)| topic).min()?;
        Some(Symptom {
            subject: subject::group(name),
            detail: coded!(
                "sql-filter-needs-key",
                "group \"{group}\" filters topic \"{topic}\" with SQL92, which an Apache broker rejects \
                 by default",
                group = name,
                topic
            ),
            remedy: coded!(
                "remedy-enable-sql-filter",
                "set {key}=true in your production broker.conf; set it here too to dismiss this note",
                key = FILTER_KEY
            ),
            evidence: json!({"group": name, "topic": topic, "key": FILTER_KEY}),
        })
    })
}

/// Topics to which gRPC clients send ordered, delayed or transactional messages, and whose type nobody has set.
pub(super) fn topic_needs_type(look: &Look<'_>) -> Vec<Symptom> {
    let mut all = Vec::new();
    if look.broker.has_strict_topics() {
        return all;
    }
    for config in look.own_topics().filter(|config| !config.attributes.contains_key("message.type")) {
        let topic = &config.topic_name;
        // The producer group of a gRPC client is its topic.
        let members = look.broker.producers.members(topic).into_iter();
        let senders: BTreeSet<_> = members
            .filter(|it| it.peer.protocol() == Protocol::Grpc)
            .map(|it| it.peer.address())
            .collect_tree();
        if senders.is_empty() {
            continue;
        }
        let kind = look.latest(&config, RECORDS_MAX).into_iter().find_map(|entry| {
            let bytes = look.record(&entry)?;
            let record = MessageRecord::decode(&bytes).ok().filter(|it| senders.contains(&it.born_host))?;
            let types = [
                (property_name::TRAN_MSG, "TRANSACTION"),
                (property_name::TIMER_DELIVER_MS, "DELAY"),
                (property_name::SHARDING_KEY, "FIFO"),
            ];
            types.into_iter().find(|(name, _)| record.property(name).is_some()).map(|(_, kind)| kind)
        });
        let Some(kind) = kind else { continue };
        all.push(Symptom {
            subject: subject::topic(topic),
            detail: coded!(
                "topic-needs-type",
                "a gRPC client sends {kind} messages to topic \"{topic}\"; Apache RocketMQ rejects them \
                 unless the topic has that type",
                kind,
                topic
            ),
            remedy: coded!(
                "remedy-set-topic-type",
                "set the topic's type, here and in production: `mqadmin updateTopic -c {cluster} -t \
                 {topic} -a +message.type={kind}`",
                cluster = shell_word(&look.broker.cluster()),
                topic = shell_word(topic),
                kind
            ),
            evidence: json!({"topic": topic, "type": kind}),
        });
    }
    all
}
