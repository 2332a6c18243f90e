//! Compacts a queue: of the messages with one key, only the newest stays visible.
//!
//! No file changes. The removed offsets are in memory ([`Gaps`]) and follow from the log and the offset up to which the
//! queue was compacted, so the caller only has to keep that offset. Apache's `CompactionLog` copies the messages instead.

use std::collections::HashMap;
use std::ops::Range;

use super::consume_queue::{ConsumeQueue, is_blank};
use super::gaps::Gaps;
use super::{Error, MessageStore, PhysicalOffset, QueueEntry};
use crate::wire::message::{MessageRecord, property_name};

/// Entries that are read at a time.
const BATCH: i64 = 4_096;

/// Returns the whole text of a message's `KEYS`, which is one key here.
pub(crate) fn compaction_key<'a>(record: &MessageRecord<'a>) -> Option<&'a str> {
    record.property(property_name::KEYS).filter(|key| !key.trim().is_empty())
}

impl MessageStore {
    /// Makes the messages before offset `until` the compacted part of a queue; returns how many more are removed now.
    /// A message without a key stays. Reads every visible message of that part, unless `until` is unchanged.
    pub(crate) fn compact_queue(&self, topic: &str, queue_id: i32, until: i64) -> Result<i64, Error> {
        let Some(queue) = self.queues.get(topic, queue_id)? else { return Ok(0) };
        let range = queue.min()..until.min(queue.max());
        if range.is_empty() {
            queue.gaps.set(None);
            return Ok(0);
        }
        let former = queue.gaps.get().filter(|gaps| gaps.until <= range.end).unwrap_or_default();
        if former.until == range.end {
            return Ok(0);
        }
        let gaps = Gaps::between(range.clone(), &self.newest_by_key(&queue, &range, &former)?);
        let removed = gaps.count(&range) - former.count(&range);
        queue.gaps.set(Some(gaps));
        Ok(removed)
    }

    /// Returns the offsets in `range` that a compaction keeps, ascending.
    fn newest_by_key(
        &self,
        queue: &ConsumeQueue,
        range: &Range<i64>,
        former: &Gaps,
    ) -> Result<Vec<i64>, Error> {
        let (mut newest, mut kept) = (HashMap::<Box<str>, i64>::new(), Vec::new());
        let mut run = former.kept_from(range.start);
        while run.start < range.end {
            let (mut offset, count) = (run.start, (run.end.min(range.end) - run.start).min(BATCH));
            let Some(units) = queue.units(self.queues.space(), offset, count as usize, true)? else {
                // Its file has just expired, or the topic was deleted.
                kept.extend(offset..range.end);
                break;
            };
            for entry in units.iter() {
                if let Some(key) = self.key_of(&entry) {
                    newest.insert(key, offset);
                } else {
                    kept.push(offset);
                }
                offset += 1;
            }
            run = former.kept_from(offset);
        }
        kept.extend(newest.into_values());
        kept.sort_unstable();
        Ok(kept)
    }

    fn key_of(&self, entry: &QueueEntry) -> Option<Box<str>> {
        if is_blank(entry) {
            return None;
        }
        self.log.at(entry.physical_offset.0, |bytes| {
            compaction_key(&MessageRecord::decode(bytes).ok()?).map(Into::into)
        })?
    }

    /// Counts the messages in a range of a queue that compaction has removed.
    pub(crate) fn compacted_in(&self, topic: &str, queue_id: i32, offsets: Range<i64>) -> i64 {
        let queue = self.queues.get(topic, queue_id).ok().flatten();
        queue.and_then(|queue| queue.gaps.get()).map_or(0, |gaps| gaps.count(&offsets))
    }

    /// Returns the offsets in a range of a queue that compaction has removed, ascending.
    pub(crate) fn gaps_in(&self, topic: &str, queue_id: i32, offsets: &Range<i64>) -> Vec<Range<i64>> {
        let queue = self.queues.get(topic, queue_id).ok().flatten();
        queue.and_then(|queue| queue.gaps.get()).map_or_else(Vec::new, |gaps| gaps.within(offsets))
    }

    /// Says whether compaction has removed a message. Its entry and its record can still be read by their offsets.
    pub(crate) fn is_compacted_away(&self, topic: &str, queue_id: i32, offset: i64) -> bool {
        self.compacted_in(topic, queue_id, offset..offset.saturating_add(1)) > 0
    }

    /// Returns the first offset from `offset` on that compaction has not removed.
    pub(crate) fn skip_compacted(&self, topic: &str, queue_id: i32, offset: i64) -> i64 {
        let queue = self.queues.get(topic, queue_id).ok().flatten();
        queue.and_then(|queue| queue.gaps.get()).map_or(offset, |gaps| gaps.kept_from(offset).start)
    }

    /// Returns up to `max` messages of a queue that are visible, have a key, and begin before `end` in the log. The search
    /// starts at offset `from`.
    pub(crate) fn current_before(
        &self,
        (topic, queue_id): (&str, i32),
        from: i64,
        end: PhysicalOffset,
        max: usize,
    ) -> Result<Vec<PhysicalOffset>, Error> {
        let mut found = Vec::new();
        self.visit_visible(topic, queue_id, from, &mut |entry| {
            if entry.physical_offset < end && self.key_of(entry).is_some() {
                found.push(entry.physical_offset);
            }
            found.len() < max && (is_blank(entry) || entry.physical_offset < end)
        })?;
        Ok(found)
    }

    /// Returns the bytes that the visible messages of a queue take in the log.
    pub(crate) fn visible_bytes(&self, topic: &str, queue_id: i32) -> Result<i64, Error> {
        let mut bytes = 0;
        self.visit_visible(topic, queue_id, 0, &mut |entry| {
            bytes += if is_blank(entry) { 0 } else { i64::from(entry.size) };
            true
        })?;
        Ok(bytes)
    }

    /// Passes the visible entries from offset `from` on to `goes_on`, until it returns false.
    fn visit_visible(
        &self,
        topic: &str,
        queue_id: i32,
        from: i64,
        goes_on: &mut dyn FnMut(&QueueEntry) -> bool,
    ) -> Result<(), Error> {
        let Some(queue) = self.queues.get(topic, queue_id)? else { return Ok(()) };
        let (gaps, end) = (queue.gaps.get().unwrap_or_default(), queue.max());
        let mut run = gaps.kept_from(from.max(queue.min()));
        while run.start < end {
            let (mut offset, count) = (run.start, (run.end.min(end) - run.start).min(BATCH));
            let Some(units) = queue.units(self.queues.space(), offset, count as usize, true)? else { break };
            for entry in units.iter() {
                if !goes_on(&entry) {
                    return Ok(());
                }
                offset += 1;
            }
            run = gaps.kept_from(offset);
        }
        Ok(())
    }
}
