//! `--redact`: replaces users' data with random-looking text, so that equal values stay equal within one export.
//!
//! The text comes from a keyed hash whose key is random and is not saved. So nobody can test a guess against the file.

use std::hash::{BuildHasher as _, RandomState};

use rmq_lite_protocol::wire::message::{PROPERTIES_BYTES_MAX, property_name as name};

/// Properties that RocketMQ sets and that a reproduction needs. Any other one counts as a user property.
const KEPT: [&str; 32] = [
    name::TAGS,
    name::UNIQ_KEY,
    name::WAIT,
    name::DELAY,
    name::TIMER_DELAY_SEC,
    name::TIMER_DELAY_MS,
    name::TIMER_DELIVER_MS,
    name::TIMER_OUT_MS,
    name::TIMER_ROLL_TIMES,
    name::TRAN_MSG,
    name::PGROUP,
    name::REAL_TOPIC,
    name::REAL_QID,
    name::RETRY_TOPIC,
    name::ORIGIN_MESSAGE_ID,
    name::ORIGIN_GROUP,
    name::FIRST_POP_TIME,
    name::PRIORITY,
    name::LITE_TOPIC,
    name::INNER_MULTI_DISPATCH,
    name::INNER_MULTI_QUEUE_OFFSET,
    "TIMER_ENQUEUE_MS",
    "TIMER_DEQUEUE_MS",
    "TRANSACTION_CHECK_TIMES",
    "__transactionId__",
    "RECONSUME_TIME",
    "MAX_RECONSUME_TIMES",
    "CLUSTER",
    "MSG_REGION",
    "TRACE_ON",
    "INNER_NUM",
    "TTL",
];
/// Shorter values become this long, so that different ones stay different.
const VALUE_BYTES_MIN: usize = 8;
const ALPHABET: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";

#[derive(Default)]
pub(super) struct Redactor(RandomState);

impl Redactor {
    /// Returns a replacement of the same length.
    pub(super) fn body(&self, body: &[u8]) -> String {
        self.replacement(body, body.len())
    }

    /// Replaces the values of all properties but [`KEPT`].
    pub(super) fn properties<'a>(&self, properties: &[(&'a str, String)]) -> Vec<(&'a str, String)> {
        let replaced = |bytes_min: usize| -> Vec<_> {
            let word = |word: &str| self.replacement(word.as_bytes(), word.len().max(bytes_min));
            let value_of = |key: &str, value: &str| match key {
                _ if KEPT.contains(&key) => value.to_owned(),
                name::KEYS => {
                    let keys =
                        value.split(' ').map(|key| if key.is_empty() { String::new() } else { word(key) });
                    keys.collect::<Vec<_>>().join(" ")
                }
                _ => word(value),
            };
            properties.iter().map(|(key, value)| (*key, value_of(key, value))).collect()
        };
        let padded = replaced(VALUE_BYTES_MIN);
        let bytes: usize = padded.iter().map(|(key, value)| key.len() + value.len() + 2).sum();
        if bytes <= PROPERTIES_BYTES_MAX { padded } else { replaced(0) }
    }

    fn replacement(&self, original: &[u8], bytes: usize) -> String {
        let digest = self.0.hash_one(original);
        let words = (0_u64..).map(|counter| self.0.hash_one((digest, counter)));
        let letters =
            words.flat_map(|word| (0..12).map(move |at| ALPHABET[(word >> (5 * at)) as usize % 32]));
        letters.take(bytes).map(char::from).collect()
    }
}
