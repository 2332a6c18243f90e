//! Counts the messages that wait in the delay levels, by the topic that they will be stored in.
//!
//! A level's queue says when a message is due, but not for which topic. So each message is read once, at the first query
//! after it came; without queries nothing is read. Eight bytes are kept for each message that waits, and 16 more for a retry.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::broker::Broker;
use crate::broker::name::SCHEDULE_TOPIC;
use crate::store::{MessageStore, QueueEntry, QueueOffset};
use crate::wire::message::{MessageRecord, property_name};

/// Entries of a delay level that are read at a time.
const BATCH: usize = 1_000;

/// Its lock is taken before those of the schedule and the store.
#[derive(Debug, Default)]
pub(crate) struct LevelCounts(Mutex<(BTreeMap<i32, Level>, TopicCounts)>);

/// The topics that have waiting messages, each with the name that these share, and their number.
#[derive(Debug, Default)]
pub(crate) struct TopicCounts(HashMap<String, (Arc<String>, usize)>);

/// The waiting messages of one level.
#[derive(Debug, Default)]
struct Level {
    /// Queue offset of the first message.
    from: i64,
    /// The topic of each message; `None` if it does not count.
    topics: VecDeque<Option<Arc<String>>>,
    failures: VecDeque<Failure>,
    /// The queue entry of the last message. It differs after the queue was replaced.
    last: Option<QueueEntry>,
}

/// A waiting message that has failed.
#[derive(Debug)]
struct Failure {
    queue_offset: i64,
    times: i32,
    /// Checksum of the topic to which it was first sent.
    origin: u32,
}

impl LevelCounts {
    /// Calls `read` with the current counts. Reads the store, and may wait for it.
    pub(crate) fn read<R>(&self, broker: &Broker, read: impl FnOnce(&TopicCounts) -> R) -> R {
        let (levels, counts) = &mut *self.0.lock();
        update(broker, levels, counts);
        read(counts)
    }

    /// Returns the level and queue offset of the messages for some topics that have failed at least `failures_min` times: the
    /// newest `max` of each topic in each level. Those that were first sent to `origin` are counted separately.
    pub(crate) fn failed(
        &self,
        broker: &Broker,
        is_meant: &dyn Fn(&str) -> bool,
        origin: Option<&str>,
        failures_min: i32,
        max: usize,
    ) -> Vec<(i32, i64)> {
        let (levels, counts) = &mut *self.0.lock();
        update(broker, levels, counts);
        let (mut found, origin) = (Vec::new(), origin.map(|topic| crc32fast::hash(topic.as_bytes())));
        for (level, waiting) in levels {
            let mut taken = HashMap::<(&str, bool), usize>::new();
            for failure in waiting.failures.iter().rev().filter(|failure| failure.times >= failures_min) {
                let topic = waiting.topics[(failure.queue_offset - waiting.from) as usize].as_deref();
                let Some(topic) = topic.filter(|topic| is_meant(topic)) else { continue };
                let taken = taken.entry((topic, Some(failure.origin) == origin)).or_default();
                if *taken < max {
                    *taken += 1;
                    found.push((*level, failure.queue_offset));
                }
            }
        }
        found
    }
}

fn update(broker: &Broker, levels: &mut BTreeMap<i32, Level>, counts: &mut TopicCounts) {
    let mut former = std::mem::take(levels);
    let skipped = broker.schedule.snapshot().skipped_table;
    for backlog in broker.schedule.waiting(&broker.store) {
        let mut level = former.remove(&backlog.level).unwrap_or_default();
        level.follow(&broker.store, backlog.level - 1, backlog.offsets(), counts);
        // These were delivered early or cancelled.
        for offset in skipped.get(&backlog.level).into_iter().flatten() {
            let topic = usize::try_from(offset - level.from).ok().and_then(|at| level.topics.get_mut(at));
            if let Some(topic) = topic.and_then(Option::take) {
                counts.remove(&topic);
            }
        }
        levels.insert(backlog.level, level);
    }
    for topic in former.into_values().flat_map(|level| level.topics).flatten() {
        counts.remove(&topic);
    }
}

impl Level {
    fn end(&self) -> i64 {
        self.from + self.topics.len() as i64
    }

    /// Makes the messages at these queue offsets the counted ones.
    fn follow(&mut self, store: &MessageStore, queue_id: i32, waiting: Range<i64>, counts: &mut TopicCounts) {
        let entries =
            |from: i64, count| store.queue_entries(SCHEDULE_TOPIC, queue_id, QueueOffset(from), count);
        // A slave's progress can go back with its master's.
        let continues =
            (self.from..self.end()).contains(&waiting.start) && entries(self.end() - 1, 1).pop() == self.last;
        let gone = if continues { (waiting.start - self.from) as usize } else { self.topics.len() };
        for topic in self.topics.drain(..gone).flatten() {
            counts.remove(&topic);
        }
        let first_kept = self.from + gone as i64;
        self.failures.drain(..self.failures.partition_point(|failure| failure.queue_offset < first_kept));
        self.from = waiting.start;
        while self.end() < waiting.end {
            let batch = entries(self.end(), BATCH);
            let Some(last) = batch.last() else { break };
            self.last = Some(*last);
            for entry in &batch {
                let bytes = store.read_record(entry.physical_offset).ok().flatten();
                let record = bytes.as_ref().and_then(|bytes| MessageRecord::decode(bytes).ok());
                if let Some(retry) = record.as_ref().filter(|record| record.reconsume_times > 0) {
                    let origin = retry.property(property_name::RETRY_TOPIC).unwrap_or_default();
                    self.failures.push_back(Failure {
                        queue_offset: self.end(),
                        times: retry.reconsume_times,
                        origin: crc32fast::hash(origin.as_bytes()),
                    });
                }
                let topic = record.as_ref().and_then(|record| record.property(property_name::REAL_TOPIC));
                self.topics.push_back(topic.map(|topic| counts.add(topic)));
            }
        }
    }
}

impl TopicCounts {
    pub(crate) fn of(&self, topic: &str) -> usize {
        self.0.get(topic).map_or(0, |(_, count)| *count)
    }

    pub(crate) fn sum_where(&self, is_counted: &dyn Fn(&str) -> bool) -> usize {
        self.0.iter().filter(|(topic, _)| is_counted(topic)).map(|(_, (_, count))| count).sum()
    }

    fn add(&mut self, topic: &str) -> Arc<String> {
        let (name, count) = self.0.entry(topic.to_owned()).or_insert_with(|| (Arc::new(topic.to_owned()), 0));
        *count += 1;
        name.clone()
    }

    fn remove(&mut self, topic: &str) {
        match self.0.get_mut(topic) {
            Some((_, count)) if *count > 1 => *count -= 1,
            _ => drop(self.0.remove(topic)),
        }
    }
}
