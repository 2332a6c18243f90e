//! Reads several queues as one: in the order in which their messages were stored, or backwards.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use crate::broker::Broker;
use crate::store::{PhysicalOffset, QueueOffset};

/// Most entries of a queue that are read at a time.
const BATCH: i64 = 256;

/// The places of messages in several queues, in the order of the log.
pub(super) struct LogOrder<'a> {
    broker: &'a Broker,
    /// Whether the latest message comes first.
    backwards: bool,
    /// What is left of each queue, by its next message. The queue's name sets apart entries that are blank.
    queues: BTreeMap<(PhysicalOffset, &'a str, i32), Rest>,
}

/// Where a message is.
pub(super) struct Place {
    pub(super) queue_id: i32,
    pub(super) queue_offset: i64,
    pub(super) physical_offset: PhysicalOffset,
}

/// What is left of one queue.
struct Rest {
    /// Queue offsets whose entries are not read yet.
    unread: Range<i64>,
    /// Entries that are, by their queue offsets.
    read: VecDeque<(i64, PhysicalOffset)>,
    /// How many are read next. It grows, because of thousands of queues most are asked for one entry only.
    batch: i64,
}

impl<'a> LogOrder<'a> {
    pub(super) fn new(broker: &'a Broker, backwards: bool) -> Self {
        Self { broker, backwards, queues: BTreeMap::new() }
    }

    /// Adds a queue, of which these offsets are read.
    pub(super) fn add(&mut self, topic: &'a str, queue_id: i32, offsets: Range<i64>) {
        self.put(topic, queue_id, Rest { unread: offsets, read: VecDeque::new(), batch: 1 });
    }

    fn put(&mut self, topic: &'a str, queue_id: i32, mut rest: Rest) {
        while rest.read.is_empty() && !rest.unread.is_empty() {
            self.fill(topic, queue_id, &mut rest);
        }
        let next = if self.backwards { rest.read.back() } else { rest.read.front() };
        if let Some((_, at)) = next.copied() {
            self.queues.insert((at, topic, queue_id), rest);
        }
    }

    fn fill(&self, topic: &str, queue_id: i32, rest: &mut Rest) {
        let Range { start, end } = rest.unread;
        let batch = rest.batch;
        rest.batch = BATCH.min(batch * 4);
        let part = if self.backwards { start.max(end - batch)..end } else { start..end.min(start + batch) };
        rest.unread = if self.backwards { start..part.start } else { part.end..end };
        let (from, count) = (QueueOffset(part.start), (part.end - part.start).max(0) as usize);
        let entries = self.broker.store.queue_entries(topic, queue_id, from, count);
        if entries.is_empty() {
            rest.unread = 0..0;
        }
        let store = &self.broker.store;
        let has_gaps = store.compacted_in(topic, queue_id, part.clone()) > 0;
        rest.read = part.zip(entries.into_iter().map(|entry| entry.physical_offset)).collect();
        if has_gaps {
            rest.read.retain(|(offset, _)| !store.is_compacted_away(topic, queue_id, *offset));
        }
    }
}

impl Iterator for LogOrder<'_> {
    type Item = Place;

    fn next(&mut self) -> Option<Place> {
        let ((_, topic, queue_id), mut rest) =
            if self.backwards { self.queues.pop_last() } else { self.queues.pop_first() }?;
        let next = if self.backwards { rest.read.pop_back() } else { rest.read.pop_front() };
        self.put(topic, queue_id, rest);
        next.map(|(queue_offset, physical_offset)| Place { queue_id, queue_offset, physical_offset })
    }
}
