//! Finds what a pop needs to know about the records that it has read, and decodes each of them once for that.

use super::Offsets;
use crate::broker::priority;
use crate::store::{ReadOutcome, lmq};
use crate::wire::message::{MessageRecord, property_name};

/// Describes the records of one read, without damaged ones.
#[derive(Default)]
pub(super) struct Scan {
    pub(super) offsets: Offsets,
    pub(super) has_fifo: bool,
    pub(super) has_priority: bool,
}

impl Scan {
    /// Scans what was read from a queue of `topic`.
    pub(super) fn of(topic: &str, found: &ReadOutcome) -> Self {
        let mut scan = Self::default();
        for record in found.records.iter().flat_map(|piece| MessageRecord::decode_all(piece).flatten()) {
            scan.offsets.push(lmq::offset_when_read_from(topic, &record));
            scan.has_fifo |= record.property(property_name::SHARDING_KEY).is_some();
            let priority = record.property(property_name::PRIORITY);
            scan.has_priority |= priority.is_some_and(|value| priority::parse(value.as_bytes()).is_some());
        }
        scan
    }
}
