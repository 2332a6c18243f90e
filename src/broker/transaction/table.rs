//! The undecided half messages, and how far both queues are done with: a state machine without clock, store or network.
//!
//! For each check a copy of the half message is stored, with one more check counted, so it has several queue offsets
//! over time. `origin`, the first of them, identifies it. Progress is where a restart begins to read: before it there
//! is no undecided half message, and no record of a decision that is still needed.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, LazyLock};

use crate::broker::delay::DuePosition;
use crate::collect::CollectTree as _;
use crate::store::QueueOffset;

/// Hashes of a transaction's topic and id, which may be 32 KB long. Clients cannot predict them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct TransactionKey {
    /// 0 if other properties name the topic that the message was first sent to, as in a retry.
    pub(super) topic: u64,
    pub(super) topic_and_id: u64,
}

impl TransactionKey {
    pub(super) fn new(topic: Option<&str>, id: &str) -> Self {
        static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
        let ordinary = topic.filter(|topic| !topic.starts_with('%'));
        Self {
            topic: ordinary.map_or(0, |topic| HASHER.hash_one(topic)),
            topic_and_id: HASHER.hash_one((topic, id)),
        }
    }
}

/// One undecided half message: its latest copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Half {
    /// Queue offset of the first copy.
    pub(super) origin: i64,
    pub(super) key: TransactionKey,
    /// Where the latest copy is in the commit log.
    pub(crate) physical_offset: i64,
    /// How often its producers were asked.
    pub(crate) check_times: i32,
    /// When the latest copy was stored, milliseconds.
    pub(super) stored_ms: i64,
    /// When something is to be done about it, milliseconds.
    pub(crate) due_ms: i64,
    /// Whether a check is counted whose question no producer has received.
    pub(super) unsent: bool,
    /// The group for whose producer it waits, if none is connected; shared by its half messages.
    pub(crate) parked: Option<Arc<str>>,
}

/// A question to a producer, which it has not answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Question {
    /// Number of the connection that took it.
    pub(crate) peer: u64,
    /// When, by [`crate::clock::Clock::liveness_ms`].
    pub(crate) at_ms: i64,
}

/// Where a restart may begin to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RestartOffsets {
    /// In the queue of half messages.
    pub(super) half: QueueOffset,
    /// In the queue of decisions.
    pub(super) op: QueueOffset,
}

/// The table.
#[derive(Debug, Default)]
pub(super) struct HalfTable {
    /// By queue offset of the latest copy.
    halves: BTreeMap<i64, Half>,
    /// Where the latest copy is, for those that have several; by origin.
    moved: HashMap<i64, i64>,
    due: BTreeSet<(i64, i64)>,
    /// The queue offsets of `halves` by key.
    by_key: BTreeSet<(TransactionKey, i64)>,
    /// Those that wait for a producer of their group.
    parked: HashMap<Arc<str>, BTreeSet<i64>>,
    /// Those about which a producer was asked and has not answered; by queue offset.
    asked: BTreeMap<i64, Question>,
    /// One past the last half message.
    half_end: i64,
    /// Records of decisions that a restart may need: queue offset, and the last half message they name.
    ops: VecDeque<(i64, i64)>,
    /// One past the last record of decisions.
    op_end: i64,
}

impl HalfTable {
    /// Makes a table of queues in which everything before these offsets is done with.
    pub(super) fn starting_at(half_offset: i64, op_offset: i64) -> Self {
        Self { half_end: half_offset, op_end: op_offset, ..Self::default() }
    }

    /// Adds a half message, replacing an earlier copy of it, whose queue offset is returned.
    pub(super) fn add(&mut self, queue_offset: i64, half: Half) -> Option<i64> {
        self.passed(queue_offset);
        let former = self.latest(half.origin);
        if let Some(former) = former {
            self.remove(former);
        }
        if half.origin != queue_offset {
            self.moved.insert(half.origin, queue_offset);
        }
        self.due.insert((half.due_ms, queue_offset));
        self.by_key.insert((half.key, queue_offset));
        self.halves.insert(queue_offset, half);
        former
    }

    /// Notes that the queue has a half message at this offset.
    pub(super) fn passed(&mut self, queue_offset: i64) {
        self.half_end = self.half_end.max(queue_offset + 1);
    }

    /// Says whether the table has seen the half message at this offset, decided or not.
    pub(super) fn has_passed(&self, queue_offset: i64) -> bool {
        queue_offset < self.half_end
    }

    /// Returns the undecided half messages with this key, the latest first.
    pub(super) fn with_key(&self, key: TransactionKey) -> impl Iterator<Item = &Half> {
        let found = self.by_key.range((key, i64::MIN)..=(key, i64::MAX)).rev();
        found.filter_map(|(_, queue_offset)| self.halves.get(queue_offset))
    }

    /// Returns the undecided half messages that may be for a topic.
    pub(super) fn candidates_for(&self, topic: &str) -> impl Iterator<Item = &Half> {
        self.candidate_offsets(topic).filter_map(|queue_offset| self.halves.get(&queue_offset))
    }

    fn candidate_offsets(&self, topic: &str) -> impl Iterator<Item = i64> {
        let hashes = BTreeSet::from([0, TransactionKey::new(Some(topic), "").topic]);
        let found = hashes.into_iter().flat_map(|topic| {
            let from = self.by_key.range((TransactionKey { topic, topic_and_id: 0 }, i64::MIN)..);
            from.take_while(move |(key, _)| key.topic == topic)
        });
        found.map(|(_, queue_offset)| *queue_offset)
    }

    /// Returns the queue offset of the latest copy of an undecided half message.
    pub(super) fn latest(&self, origin: i64) -> Option<i64> {
        let queue_offset = self.moved.get(&origin).copied().unwrap_or(origin);
        self.halves.get(&queue_offset).is_some_and(|half| half.origin == origin).then_some(queue_offset)
    }

    /// Returns an undecided half message by the queue offset of its latest copy.
    pub(super) fn get(&self, queue_offset: i64) -> Option<&Half> {
        self.halves.get(&queue_offset)
    }

    /// Removes a half message that was decided or given up.
    pub(super) fn remove(&mut self, queue_offset: i64) -> Option<Half> {
        let half = self.halves.remove(&queue_offset)?;
        self.asked.remove(&queue_offset);
        self.due.remove(&(half.due_ms, queue_offset));
        self.by_key.remove(&(half.key, queue_offset));
        self.moved.remove(&half.origin);
        if let Some(group) = &half.parked
            && let Some(waiting) = self.parked.get_mut(group)
        {
            waiting.remove(&queue_offset);
            if waiting.is_empty() {
                self.parked.remove(group);
            }
        }
        Some(half)
    }

    /// Notes that a producer was asked about a half message.
    pub(super) fn asked(&mut self, queue_offset: i64, question: Question) {
        if self.halves.contains_key(&queue_offset) {
            self.asked.insert(queue_offset, question);
        }
    }

    /// Notes that a producer has answered, whatever it said.
    pub(super) fn answered(&mut self, queue_offset: i64) {
        self.asked.remove(&queue_offset);
    }

    /// Returns the number of half messages about which a producer was asked and has not answered.
    pub(super) fn unanswered(&self) -> usize {
        self.asked.len()
    }

    /// Returns the half messages about which a producer was asked and has not answered, each with the question.
    pub(super) fn questions(&self) -> impl Iterator<Item = (&Half, Question)> {
        self.asked
            .iter()
            .filter_map(|(queue_offset, question)| Some((self.halves.get(queue_offset)?, *question)))
    }

    /// Returns those of [`Self::questions`] that may be for one of the topics.
    pub(super) fn questions_for(&self, topics: &BTreeSet<String>) -> impl Iterator<Item = (&Half, Question)> {
        let offsets: BTreeSet<i64> =
            topics.iter().flat_map(|topic| self.candidate_offsets(topic)).collect_tree();
        offsets.into_iter().filter_map(|offset| Some((self.halves.get(&offset)?, *self.asked.get(&offset)?)))
    }

    /// Sets when to look at a half message again, and whether its question is still to be sent.
    pub(super) fn put_off(&mut self, queue_offset: i64, due_ms: i64, unsent: bool) {
        if let Some(half) = self.halves.get_mut(&queue_offset) {
            self.due.remove(&(half.due_ms, queue_offset));
            half.due_ms = due_ms;
            half.unsent = unsent;
            self.due.insert((due_ms, queue_offset));
        }
    }

    /// Lets a half message wait for a producer of `group`, at most until `limit_ms`.
    pub(super) fn park(&mut self, queue_offset: i64, group: &str, limit_ms: i64) {
        if let Some(half) = self.halves.get_mut(&queue_offset) {
            let known = self.parked.get_key_value(group);
            let group = known.map_or_else(|| Arc::from(group), |(known, _)| known.clone());
            half.parked = Some(group.clone());
            let unsent = half.unsent;
            self.put_off(queue_offset, limit_ms, unsent);
            self.parked.entry(group).or_default().insert(queue_offset);
        }
    }

    /// Makes all half messages due that wait for a producer of `group`; says whether there were any.
    pub(super) fn unpark(&mut self, group: &str, now_ms: i64) -> bool {
        let Some(waiting) = self.parked.remove(group) else { return false };
        for queue_offset in waiting {
            if let Some(half) = self.halves.get_mut(&queue_offset) {
                half.parked = None;
                let unsent = half.unsent;
                self.put_off(queue_offset, now_ms, unsent);
            }
        }
        true
    }

    /// Returns the half message that is due next.
    pub(super) fn next_due(&self) -> Option<DuePosition> {
        self.due.first().map(|&(due_ms, offset)| DuePosition { due_ms, queue_offset: QueueOffset(offset) })
    }

    /// Returns the half messages after a position, with their queue offsets, in the order in which they are due.
    pub(super) fn due_after(&self, after: DuePosition) -> impl Iterator<Item = (QueueOffset, &Half)> {
        let after = (after.due_ms, after.queue_offset.0);
        let later = self.due.range(after..).skip_while(move |due| **due == after);
        later.filter_map(|(_, offset)| Some((QueueOffset(*offset), self.halves.get(offset)?)))
    }

    /// Notes a record of decisions; `last_half` is the last half message that it names.
    pub(super) fn op_written(&mut self, op_offset: i64, last_half: i64) {
        self.op_end = self.op_end.max(op_offset + 1);
        self.ops.push_back((op_offset, last_half));
    }

    /// Returns where a restart may begin in the half queue and in the queue of decisions.
    pub(super) fn progress(&mut self) -> RestartOffsets {
        let half_offset = self.halves.first_key_value().map_or(self.half_end, |(first, _)| *first);
        while self.ops.front().is_some_and(|(_, last_half)| *last_half < half_offset) {
            self.ops.pop_front();
        }
        let op_offset = self.ops.front().map_or(self.op_end, |(op_offset, _)| *op_offset);
        RestartOffsets { half: QueueOffset(half_offset), op: QueueOffset(op_offset) }
    }

    /// Returns the first half message if more than `ops_max` records of decisions are kept because of it. The
    /// limit grows with the table, because all half messages may have to move before those records are freed.
    pub(super) fn in_the_way(&mut self, ops_max: usize) -> Option<i64> {
        self.progress();
        let (first, _) = self.halves.first_key_value()?;
        (self.ops.len() > ops_max.max(2 * self.halves.len())).then_some(*first)
    }

    /// Returns every undecided half message with the queue offset of its latest copy.
    pub(super) fn all(&self) -> impl Iterator<Item = (i64, &Half)> {
        self.halves.iter().map(|(queue_offset, half)| (*queue_offset, half))
    }

    /// Returns the number of undecided half messages.
    pub(super) fn len(&self) -> usize {
        self.halves.len()
    }
}
