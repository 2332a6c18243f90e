//! Rules out messages by key or tag without reading them, so that a search does not read what earlier tests left in a topic.

use std::cell::OnceCell;
use std::ops::Range;

use rmq_lite_admin::filter::Wanted;

use super::queue_cursor::first_from;
use crate::broker::Broker;
use crate::store::{KeyCandidates, PhysicalOffset, QueueOffset};
use crate::wire::message::tags_code;

/// Fewer unread messages of a queue are simply read.
const UNREAD_MIN: i64 = 16;
/// Most index entries that are read for a key, the newest first.
const SAME_KEY_MAX: usize = 1_024;
/// Queue entries that are compared with a tag at a time. Batches grow while nothing matches, because each may open a file.
const BATCH_MIN: i64 = 256;
const BATCH_MAX: i64 = 4_096;
/// Queue entries after which one pass over a topic stops comparing.
const ENTRIES_MAX: usize = 1 << 17;

/// One pass over the queues of a topic.
pub(super) struct Prefilter<'a> {
    broker: &'a Broker,
    wanted: &'a Wanted,
    /// Messages from here on are left for the next pass; they may not be in the index yet.
    dispatched: PhysicalOffset,
    by_key: OnceCell<KeyCandidates>,
    entries_read: usize,
}

impl<'a> Prefilter<'a> {
    pub(super) fn new(broker: &'a Broker, wanted: &'a Wanted, dispatched: PhysicalOffset) -> Self {
        Self { broker, wanted, dispatched, by_key: OnceCell::new(), entries_read: 0 }
    }

    /// Returns a queue offset before which none of the `unread` messages matches.
    pub(super) fn first_candidate(&mut self, queue_id: i32, unread: Range<i64>) -> i64 {
        if unread.end - unread.start < UNREAD_MIN {
            return unread.start;
        }
        let first = self.by_key(queue_id, unread.clone()).unwrap_or(unread.start);
        self.by_tag(queue_id, first..unread.end).unwrap_or(first)
    }

    fn by_key(&self, queue_id: i32, unread: Range<i64>) -> Option<i64> {
        let (store, topic, key) = (&self.broker.store, &*self.wanted.topic, self.wanted.key.as_deref()?);
        let found = self.by_key.get_or_init(|| store.key_candidates(topic, key, SAME_KEY_MAX));
        let first = store.queue_entries(topic, queue_id, QueueOffset(unread.start), 1).pop()?;
        let candidate = found.first_from(first.physical_offset).min(self.dispatched);
        Some(first_from(self.broker, topic, queue_id, unread, candidate.0))
    }

    fn by_tag(&mut self, queue_id: i32, mut unread: Range<i64>) -> Option<i64> {
        let code = tags_code(self.wanted.single_tag()?);
        // A wider value is no hash, but a delivery time or an address in Apache's extension file.
        let differs = |other: i64| other != code && i32::try_from(other).is_ok();
        let mut batch = BATCH_MIN;
        while !unread.is_empty() && self.entries_read < ENTRIES_MAX {
            let (from, count) = (QueueOffset(unread.start), batch.min(unread.end - unread.start) as usize);
            let entries = self.broker.store.queue_entries(&self.wanted.topic, queue_id, from, count);
            let passed = entries
                .iter()
                .take_while(|it| it.physical_offset < self.dispatched && differs(it.tags_code))
                .count();
            self.entries_read += count;
            unread.start += passed as i64;
            if passed < count {
                break;
            }
            batch = BATCH_MAX.min(batch * 4);
        }
        Some(unread.start)
    }
}
