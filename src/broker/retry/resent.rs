//! Tells which dead letters were resent.
//!
//! A resent copy names its dead letter in the property `DLQ_RESENT_FROM`. So the fact is in the commit log: it survives a restart,
//! reaches slaves and Raft followers, and includes what `rmq-lite dlq resend` sends over the wire. [`ResentFinder`] looks the
//! copy up; [`ResentCache`] keeps the results for open dead letters, because they are counted every second.

use std::collections::{HashMap, HashSet};
use std::ops::Range;

use bytes::Bytes;
use parking_lot::Mutex;
use rmq_lite_protocol::dead_letter::{resent_from, resent_mark, resent_topics};

use crate::broker::Broker;
use crate::broker::topic::queue_ids;
use crate::store::{PhysicalOffset, QueueOffset};
use crate::wire::message::{MessageRecord, property_name};

/// Most records with a dead letter's ID that are read from one topic, the newest first.
const SAME_ID_MAX: usize = 64;
/// The newest records of each queue that are searched for the copy of a dead letter that the index cannot find.
const UNINDEXED_MAX: i64 = 2_000;
/// Most dead letters of a queue that one count looks up; the next count continues with the others.
const LOOKUPS_MAX: i64 = 10_000;
/// Most resent dead letters that are cached for a queue; further ones count as open.
const CACHED_MAX: usize = 100_000;

/// The resent dead letters after the first open one, by topic and queue. Its lock is taken before those of the offsets, the
/// topics and the store.
#[derive(Default)]
pub(crate) struct ResentCache(Mutex<HashMap<(String, i32), QueueCache>>);

#[derive(Default)]
struct QueueCache {
    /// From the first open dead letter to the max offset, at the last use.
    range: Range<i64>,
    /// The physical offset and store time of the last dead letter then. They differ after the topic was deleted or restored.
    last: Option<(PhysicalOffset, i64)>,
    /// The first queue offset that was not looked up.
    checked_to: i64,
    resent: HashSet<i64>,
}

/// Finds the resent copies of a batch of dead letters.
pub(crate) struct ResentFinder<'a> {
    broker: &'a Broker,
    /// No dead letter of the batch is before this offset.
    since: PhysicalOffset,
    /// The physical offsets of the newest copies, by topic and `DLQ_RESENT_FROM`.
    unindexed: HashMap<String, HashMap<String, i64>>,
}

impl<'a> ResentFinder<'a> {
    pub(crate) fn new(broker: &'a Broker, since: PhysicalOffset) -> Self {
        Self { broker, since, unindexed: HashMap::new() }
    }

    /// Says whether a dead letter was resent, and updates the count of open ones.
    pub(crate) fn is_resent(&mut self, letter: &MessageRecord<'_>) -> bool {
        self.broker.is_known_as_resent(letter.topic, letter.queue_id, letter.queue_offset)
            || self.copy_of(letter).is_some()
    }

    /// Returns the latest resent copy of a dead letter, and updates the count of open ones.
    pub(crate) fn copy_of(&mut self, letter: &MessageRecord<'_>) -> Option<Bytes> {
        let copy = self.find(letter)?;
        self.broker.note_resent(letter);
        self.broker.record_at(copy)
    }

    /// Returns the physical offset of the latest resent copy.
    fn find(&mut self, letter: &MessageRecord<'_>) -> Option<i64> {
        let (broker, mark) = (self.broker, resent_from(letter.topic, letter.queue_id, letter.queue_offset));
        let id = letter.property(property_name::UNIQ_KEY).filter(|_| broker.keys().message_index_enable);
        let topics = resent_topics(letter.topic, letter.property(property_name::RETRY_TOPIC))
            .into_iter()
            .filter(|topic| broker.topics.get(topic).is_some());
        let copies = topics.filter_map(|topic| {
            let Some(id) = id else {
                let since = self.since;
                let marks = self.unindexed.entry(topic);
                return marks
                    .or_insert_with_key(|topic| newest_copies(broker, topic, since))
                    .get(&mark)
                    .copied();
            };
            let records = broker.store.query_message(&topic, id, SAME_ID_MAX, 0, i64::MAX).records;
            let records = records.iter().filter_map(|bytes| MessageRecord::decode(bytes).ok());
            records.filter(|copy| resent_mark(copy) == Some(&mark)).map(|copy| copy.physical_offset).max()
        });
        // An earlier copy is that of a dead letter whose topic was deleted since.
        copies.max().filter(|copy| *copy > letter.physical_offset)
    }
}

fn newest_copies(broker: &Broker, topic: &str, since: PhysicalOffset) -> HashMap<String, i64> {
    let mut copies = HashMap::new();
    for queue_id in broker.topics.get(topic).map_or(0..0, |config| queue_ids(&config)) {
        let (min, max) = broker.queue_bounds(topic, queue_id);
        let from = min.max(max - UNINDEXED_MAX);
        for entry in broker.store.queue_entries(topic, queue_id, QueueOffset(from), (max - from) as usize) {
            let at = entry.physical_offset;
            if at > since
                && let Some(bytes) = broker.record_at(at.0)
                && let Ok(record) = MessageRecord::decode(&bytes)
                && let Some(mark) = resent_mark(&record)
            {
                copies.entry(mark.to_owned()).and_modify(|known| *known = at.0.max(*known)).or_insert(at.0);
            }
        }
    }
    copies
}

impl Broker {
    /// Counts the resent dead letters of a queue from an offset on, without those before the first open one. Reads the store
    /// for dead letters that are new to it.
    pub(crate) fn count_resent(&self, topic: &str, queue_id: i32, from: i64) -> i64 {
        let count = self.with_resent(topic, queue_id, |cache| {
            let unchecked = cache.checked_to..cache.range.end.min(cache.checked_to + LOOKUPS_MAX);
            cache.checked_to = unchecked.end;
            let mut finder = None;
            for bytes in unchecked.filter_map(|offset| self.record_in_queue(topic, queue_id, offset)) {
                let Ok(letter) = MessageRecord::decode(&bytes) else { continue };
                let since = PhysicalOffset(letter.physical_offset);
                if finder.get_or_insert_with(|| ResentFinder::new(self, since)).find(&letter).is_some() {
                    cache.insert(letter.queue_offset);
                }
            }
            cache.resent.iter().filter(|offset| **offset >= from).count() as i64
        });
        count.unwrap_or(0)
    }

    /// Says whether a dead letter after the first open one is counted as resent.
    pub(crate) fn is_known_as_resent(&self, topic: &str, queue_id: i32, offset: i64) -> bool {
        self.with_resent(topic, queue_id, |cache| cache.resent.contains(&offset)) == Some(true)
    }

    pub(super) fn note_resent(&self, letter: &MessageRecord<'_>) {
        self.with_resent(letter.topic, letter.queue_id, |cache| cache.insert(letter.queue_offset));
    }

    /// Returns the record at a queue offset.
    pub(crate) fn record_in_queue(&self, topic: &str, queue_id: i32, offset: i64) -> Option<Bytes> {
        let entry = self.store.queue_entries(topic, queue_id, QueueOffset(offset), 1).pop()?;
        self.record_at(entry.physical_offset.0)
    }

    /// Calls `work` with the up-to-date cache of a queue; `None` if the queue has no open dead letters.
    fn with_resent<T>(
        &self,
        topic: &str,
        queue_id: i32,
        work: impl FnOnce(&mut QueueCache) -> T,
    ) -> Option<T> {
        let mut queues = self.resent_letters.0.lock();
        let (key, marks) = ((topic.to_owned(), queue_id), self.dead_letter_marks(topic, queue_id));
        let range = marks.first_open.0..marks.end.0;
        if range.is_empty() {
            queues.remove(&key);
            return None;
        }
        if !queues.contains_key(&key) {
            queues.retain(|(topic, _), _| self.topics.get(topic).is_some());
        }
        let last_before = |end: i64| {
            let offset = QueueOffset((end - 1).max(0));
            let entry = self.store.queue_entries(topic, queue_id, offset, 1).pop()?;
            Some((entry.physical_offset, self.store.store_timestamp_at(topic, queue_id, offset)?))
        };
        let cache = queues.entry(key).or_default();
        if range.start < cache.range.start || cache.last != last_before(cache.range.end) {
            *cache = QueueCache::default();
        }
        if range != cache.range {
            cache.resent.retain(|offset| range.contains(offset));
            cache.checked_to = cache.checked_to.clamp(range.start, range.end);
            (cache.last, cache.range) = (last_before(range.end), range);
        }
        Some(work(cache))
    }
}

impl QueueCache {
    fn insert(&mut self, offset: i64) {
        if self.range.contains(&offset) && self.resent.len() < CACHED_MAX {
            self.resent.insert(offset);
        }
    }
}
