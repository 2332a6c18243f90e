//! Makes room in a record's properties for those that the server adds.
//!
//! A record holds at most 32,767 bytes of properties, and a client may use them all. The server still has to add its
//! own when a message is delayed, retried, checked or becomes a dead letter. It first drops those of its notes that no
//! delivery depends on. If that is not enough, a waiting copy drops its longest properties and refers to the message it
//! was copied from, which supplies them again on delivery. The reference refuses such copies: there a popped message
//! never comes again, and a retried one stays with its consumer.

use std::borrow::Cow;
use std::collections::HashSet;

use bytes::Bytes;

use crate::store::{MessageStore, PhysicalOffset};
use crate::wire::message::property_name::{
    DELAY, FIRST_POP_TIME, ORIGIN_MESSAGE_ID, REAL_QID, REAL_TOPIC, RETRY_TOPIC, TIMER_OUT_MS, UNIQ_KEY, WAIT,
};
use crate::wire::message::{
    MessageRecord, PROPERTIES_BYTES_MAX, append_property, properties, property, remove_property,
};

/// Properties that the server adds for information only, the least useful first.
const NOTES: [&str; 9] = [
    WAIT,
    "TIMER_ENQUEUE_MS",
    "TIMER_DEQUEUE_MS",
    FIRST_POP_TIME,
    ORIGIN_MESSAGE_ID,
    "__transactionId__",
    "TRACE_ON",
    "MSG_REGION",
    "CLUSTER",
];
/// On a copy that waits: physical offset of the message that has all of its properties.
const PROPERTIES_AT: &str = "PROPERTIES_AT";
/// Properties without which a waiting copy could not be delivered.
const NEEDED: [&str; 6] = [REAL_TOPIC, REAL_QID, DELAY, TIMER_OUT_MS, RETRY_TOPIC, PROPERTIES_AT];
/// Most messages with the same ID that are searched in one topic for the source of a waiting copy.
const CANDIDATES_MAX: usize = 32;

/// Drops notes until the properties and `more` further bytes fit into a record; returns whether they do.
pub(super) fn make_room(text: &mut String, more: usize) -> bool {
    let mut notes = NOTES.iter();
    while text.len() + more > PROPERTIES_BYTES_MAX {
        let Some(note) = notes.next() else { return false };
        *text = remove_property(text, note);
    }
    true
}

/// Drops the topic that a message first came from if the properties do not fit otherwise: the message matters more.
pub(super) fn forget_origin(text: &mut String) {
    if !make_room(text, 0) {
        *text = remove_property(text, RETRY_TOPIC);
    }
}

/// Drops the longest properties of a waiting copy until they fit, and notes which message has them all.
pub(super) fn lean_on(text: &mut String, source: i64) {
    append_property(text, PROPERTIES_AT, &source.to_string());
    while text.len() > PROPERTIES_BYTES_MAX {
        let spare = properties(text).filter(|(name, _)| !NEEDED.contains(name));
        let Some((longest, _)) = spare.max_by_key(|(_, value)| value.len()) else { return };
        *text = remove_property(text, longest);
    }
}

/// Returns the properties with which a message that waited is delivered: its own or, if some were dropped, those of the
/// message it was copied from.
pub(super) fn whole<'a>(store: &MessageStore, waited: &MessageRecord<'_>, text: &'a str) -> Cow<'a, str> {
    let Some(at) = property(text, PROPERTIES_AT) else { return Cow::Borrowed(text) };
    let bytes = source_of(store, waited, text, at);
    let source = bytes.as_ref().and_then(|bytes| MessageRecord::decode(bytes).ok());
    let Some(source) = source.and_then(|source| source.properties_str().ok()) else {
        let physical_offset = waited.physical_offset;
        tracing::warn!(
            physical_offset,
            at,
            "delivering a message without some of its properties: the original record that holds them \
             cannot be read"
        );
        return Cow::Owned(remove_property(text, PROPERTIES_AT));
    };
    let mut whole = source.to_owned();
    if let Some(origin) = property(text, RETRY_TOPIC).filter(|_| property(source, RETRY_TOPIC).is_none()) {
        append_property(&mut whole, RETRY_TOPIC, origin);
    }
    forget_origin(&mut whole);
    Cow::Owned(whole)
}

/// Returns the record that a waiting copy was made from: the one at the physical offset `at` or, if a restore has moved it, one with
/// the same message ID.
fn source_of(store: &MessageStore, waited: &MessageRecord<'_>, text: &str, at: &str) -> Option<Bytes> {
    let named = at.parse().ok().and_then(|at| store.read_record(PhysicalOffset(at)).ok().flatten());
    let topics = [REAL_TOPIC, RETRY_TOPIC].into_iter().filter_map(|name| property(text, name));
    let moved = topics
        .filter_map(|topic| {
            Some(store.query_message(topic, property(text, UNIQ_KEY)?, CANDIDATES_MAX, 0, i64::MAX))
        })
        .flat_map(|found| found.records.into_iter().rev());
    named
        .into_iter()
        .chain(moved)
        .find(|bytes| MessageRecord::decode(bytes).is_ok_and(|it| is_source(&it, waited, text)))
}

/// Says whether a record has everything that a waiting copy has kept of its source. Another message may stand at the source's offset, or
/// have its ID.
fn is_source(source: &MessageRecord<'_>, waited: &MessageRecord<'_>, text: &str) -> bool {
    let all: HashSet<_> = properties(source.properties_str().unwrap_or_default()).collect();
    let mut kept = properties(text).filter(|(name, _)| !NEEDED.contains(name) && !NOTES.contains(name));
    (source.born_timestamp, source.body) == (waited.born_timestamp, waited.body)
        && source.property(PROPERTIES_AT).is_none()
        && kept.all(|property| all.contains(&property))
}

#[cfg(test)]
mod tests;
