//! The `order` and `unique` conditions of `/expect`, checked one message at a time.
//!
//! Only digests and offsets are kept, so memory does not depend on the size of keys and bodies.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::fmt;

use md5::{Digest as _, Md5};
use serde::Deserialize;

use crate::broker::Broker;
use crate::broker::message::body::{BODY_BYTES_MAX, Extent, Unpacker};
use crate::wire::fields::shorten;
use crate::wire::message::{MessageRecord, property_name};
use rmq_lite_admin::Problem;
use rmq_lite_text::coded;

/// Most distinct values that a condition remembers.
const VALUES_MAX: usize = 100_000;
/// Most violations that are described.
const VIOLATIONS_MAX: usize = 100;

/// Messages with the same value of `by` must be in one queue, in the order of `ascending_by`.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, schemars(rename = "ExpectedOrder"))]
pub(super) struct Order {
    /// `key` (the first one), `sharding_key`, `lite_topic` or `property:<name>`.
    by: String,
    /// `queue_offset` (the default), or `property:<name>` for a numeric property.
    ascending_by: Option<String>,
}

impl Order {
    pub(super) fn validate(&self) -> Result<(), Problem> {
        let is_known =
            |by: &str| ["key", "sharding_key", "lite_topic"].contains(&by) || by.starts_with("property:");
        let ascending_by = self.ascending_by();
        if is_known(&self.by) && (ascending_by == "queue_offset" || ascending_by.starts_with("property:")) {
            return Ok(());
        }
        Err(Problem::bad_request(coded!(
            "invalid-expected-order",
            "invalid order: `by` must be key, sharding_key, lite_topic or property:<name>, and `ascending_by` must be \
             queue_offset or property:<name>"
        )))
    }

    fn ascending_by(&self) -> &str {
        self.ascending_by.as_deref().unwrap_or("queue_offset")
    }
}

#[derive(Clone, Copy, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
#[cfg_attr(test, schemars(inline))]
pub(super) enum Unique {
    Key,
    Body,
}

/// A message's position in an order. Integers are compared exactly: sequence numbers often exceed a float's precision.
#[derive(Clone, Copy)]
enum Rank {
    Integer(i64),
    Float(f64),
}

impl Rank {
    fn parse(text: &str) -> Option<Self> {
        let float = || text.parse().ok().filter(|number: &f64| number.is_finite()).map(Self::Float);
        text.parse().ok().map(Self::Integer).or_else(float)
    }

    fn is_after(self, other: Self) -> bool {
        let float = |rank| match rank {
            Self::Integer(number) => number as f64,
            Self::Float(number) => number,
        };
        match (self, other) {
            (Self::Integer(own), Self::Integer(other)) => own > other,
            _ => float(self).partial_cmp(&float(other)) == Some(Ordering::Greater),
        }
    }
}

impl fmt::Display for Rank {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Integer(number) => number.fmt(f),
            Self::Float(number) => number.fmt(f),
        }
    }
}

/// The conditions of one request, and their results so far.
#[derive(Default)]
pub(super) struct Checks {
    order: Option<Order>,
    unique: Option<Unique>,
    /// The last message with each value of `by`: physical offset, queue and rank.
    last: HashMap<[u8; 16], (i64, i32, Rank)>,
    /// The physical offset of the last message with each key or body.
    seen: HashMap<[u8; 16], i64>,
    violations: Vec<String>,
    /// Violations past [`VIOLATIONS_MAX`].
    more_violations: usize,
    /// Whether a value was left out because of [`VALUES_MAX`].
    has_overflowed: bool,
}

impl Checks {
    pub(super) fn new(order: Option<Order>, unique: Option<Unique>) -> Self {
        Self { order, unique, ..Self::default() }
    }

    /// Forgets the messages that were checked.
    pub(super) fn restart(&mut self) {
        *self = Self::new(self.order.take(), self.unique);
    }

    pub(super) fn needs_body(&self) -> bool {
        matches!(self.unique, Some(Unique::Body))
    }

    /// Checks the next message in the order of the log, and returns how many bytes it unpacked.
    pub(super) fn add(
        &mut self,
        broker: &Broker,
        record: &MessageRecord<'_>,
        unpacker: &mut Unpacker,
    ) -> usize {
        self.has_overflowed |= self.last.len().max(self.seen.len()) > VALUES_MAX;
        if self.has_overflowed {
            return 0;
        }
        let mut unpacked = 0;
        let found =
            [self.check_order(broker, record), self.check_unique(broker, record, unpacker, &mut unpacked)];
        for violation in found.into_iter().flatten() {
            if self.violations.len() < VIOLATIONS_MAX {
                self.violations.push(violation);
            } else {
                self.more_violations += 1;
            }
        }
        unpacked
    }

    /// Returns the violations; a condition that could not be checked to the end is one.
    pub(super) fn violations(&self) -> Vec<String> {
        let mut violations = self.violations.clone();
        if self.more_violations > 0 {
            violations.push(format!("{} more violations are not listed", self.more_violations));
        }
        if self.has_overflowed {
            violations.push(format!(
                "`order` and `unique` can compare at most {VALUES_MAX} distinct values; add a filter or \
                 `since`"
            ));
        }
        violations
    }

    fn check_order(&mut self, broker: &Broker, record: &MessageRecord<'_>) -> Option<String> {
        let order = self.order.as_ref()?;
        let Some(value) = value_of(record, &order.by) else {
            return Some(format!("message {} has no {}", id_of(record), shorten(&order.by)));
        };
        let rank = match order.ascending_by() {
            "queue_offset" => Some(Rank::Integer(record.queue_offset)),
            by => value_of(record, by).and_then(Rank::parse),
        };
        let by = shorten(order.ascending_by());
        let Some(rank) = rank else { return Some(format!("message {} has no numeric {by}", id_of(record))) };
        let own = (record.physical_offset, record.queue_id, rank);
        let (former, queue_id, before) = self.last.insert(Md5::digest(value).into(), own)?;
        let value = shorten(value);
        if queue_id != record.queue_id {
            return Some(format!(
                "messages with \"{value}\" are in different queues, {queue_id} and {}",
                record.queue_id
            ));
        }
        (!rank.is_after(before)).then(|| {
            let (id, former) = (id_of(record), id_at(broker, former));
            format!(
                "messages with \"{value}\" are out of order: {id} with {by} {rank} was stored after \
                 {former} with {before}"
            )
        })
    }

    fn check_unique(
        &mut self,
        broker: &Broker,
        record: &MessageRecord<'_>,
        unpacker: &mut Unpacker,
        unpacked: &mut usize,
    ) -> Option<String> {
        let (what, digest) = match self.unique? {
            Unique::Key => match value_of(record, "key") {
                Some(key) => ("key", Md5::digest(key)),
                None => return Some(format!("message {} has no key", id_of(record))),
            },
            Unique::Body => {
                let body = unpacker.unpack(record, BODY_BYTES_MAX);
                *unpacked = body.bytes.len();
                if body.extent != Extent::Whole {
                    let (id, limit) = (id_of(record), BODY_BYTES_MAX >> 20);
                    return Some(format!(
                        "the body of message {id} cannot be compared: only zlib is decompressed, up to \
                         {limit} MiB"
                    ));
                }
                ("body", Md5::digest(body.bytes))
            }
        };
        let former = self.seen.insert(digest.into(), record.physical_offset)?;
        Some(format!("{} and {} have the same {what}", id_at(broker, former), id_of(record)))
    }
}

/// Returns a message's first key, its sharding key, or a property.
fn value_of<'a>(record: &MessageRecord<'a>, by: &str) -> Option<&'a str> {
    match by.strip_prefix("property:") {
        Some(name) => record.property(name),
        None if by == "sharding_key" => record.property(property_name::SHARDING_KEY),
        None if by == "lite_topic" => record.property(property_name::LITE_TOPIC),
        None => rmq_lite_admin::model::keys_of(record).next(),
    }
}

fn id_of(record: &MessageRecord<'_>) -> String {
    shorten(&record.message_id()).to_owned()
}

fn id_at(broker: &Broker, offset: i64) -> String {
    let id =
        broker.record_at(offset).and_then(|bytes| MessageRecord::decode(&bytes).ok().map(|it| id_of(&it)));
    id.unwrap_or_else(|| "a deleted message".to_owned())
}
