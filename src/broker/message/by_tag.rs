//! Finds messages by tag. Apache gives every tagged message an index entry; here the consume queues, which have the
//! tags' hash codes, are searched instead, so that sends cost nothing more and older messages are found too.

use std::collections::BinaryHeap;
use std::ops::{Range, RangeInclusive};

use bytes::Bytes;

use crate::broker::Broker;
use crate::broker::topic::queue_ids;
use crate::store::{PhysicalOffset, QueueEntry, QueueOffset};
use crate::wire::message::{MessageRecord, property_name, tags_code};

/// Entries that are read at a time.
const BATCH: i64 = 4_096;

/// A search for a tag.
pub(super) struct TagQuery<'a> {
    pub(super) topic: &'a str,
    pub(super) tag: &'a str,
    pub(super) stored_ms: RangeInclusive<i64>,
    pub(super) max: usize,
    /// If set, the oldest messages behind this place in the log are wanted, else the newest.
    pub(super) after: Option<i64>,
}

impl TagQuery<'_> {
    /// Returns the records in the order of the log. Takes time in proportion to the messages that it passes.
    pub(super) fn run(&self, broker: &Broker) -> Vec<Bytes> {
        let Some(config) = broker.topics.get(self.topic) else { return Vec::new() };
        // The least wanted match is on top.
        let mut best = BinaryHeap::new();
        for queue_id in queue_ids(&config) {
            for at in self.in_queue(broker, queue_id) {
                best.push(if self.after.is_some() { at } else { -at });
                if best.len() > self.max {
                    best.pop();
                }
            }
        }
        let mut places: Vec<i64> = best.into_iter().map(i64::abs).collect();
        places.sort_unstable();
        places.into_iter().filter_map(|at| broker.store.read_record(PhysicalOffset(at)).ok()?).collect()
    }

    /// Returns where the best `max` matches of a queue are in the log.
    fn in_queue(&self, broker: &Broker, queue_id: i32) -> Vec<i64> {
        let times_ms = *self.stored_ms.start()..self.stored_ms.end().saturating_add(1);
        let mut ranges = broker.store.offsets_stored_in(self.topic, queue_id, 0..i64::MAX, &times_ms);
        if self.after.is_none() {
            ranges.reverse();
        }
        let mut found = Vec::new();
        for offsets in ranges {
            self.add_matches(broker, queue_id, offsets, &mut found);
        }
        found
    }

    fn add_matches(&self, broker: &Broker, queue_id: i32, mut rest: Range<i64>, found: &mut Vec<i64>) {
        let code = tags_code(self.tag);
        while !rest.is_empty() && found.len() < self.max {
            let count = (rest.end - rest.start).min(BATCH);
            let from = if self.after.is_some() { rest.start } else { rest.end - count };
            rest = if self.after.is_some() { from + count..rest.end } else { rest.start..from };
            let mut entries =
                broker.store.queue_entries(self.topic, queue_id, QueueOffset(from), count as usize);
            if self.after.is_none() {
                entries.reverse();
            }
            let matches =
                entries.iter().filter(|entry| entry.tags_code == code && self.matches(broker, entry));
            found.extend(matches.take(self.max - found.len()).map(|entry| entry.physical_offset.0));
        }
    }

    fn matches(&self, broker: &Broker, entry: &QueueEntry) -> bool {
        if self.after.is_some_and(|after| entry.physical_offset.0 <= after) {
            return false;
        }
        let Ok(Some(bytes)) = broker.store.read_record(entry.physical_offset) else { return false };
        MessageRecord::decode(&bytes).is_ok_and(|record| {
            record.property(property_name::TAGS) == Some(self.tag)
                && self.stored_ms.contains(&record.store_timestamp)
                && !broker.store.is_compacted_away(record.topic, record.queue_id, record.queue_offset)
        })
    }
}
