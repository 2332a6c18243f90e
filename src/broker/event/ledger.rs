//! The ledger: which offsets of each queue a consumer group has read, with which filter, and with which outcome.
//!
//! A committed offset alone does not say whether a message was consumed, filtered out, sent back or skipped, and the ring of
//! events is too short to say it. The ledger keeps ranges of offsets, so a group that consumes without failures takes two
//! entries per queue however many messages pass. It is in memory only. [`crate::broker::message`] turns it into states.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use foldhash::HashMap;

use super::filters::{DROPPED_BY_CLIENT, Filters, NO_FILTER, ReadFilter};
use super::read::QueueRead;
use super::spans::Spans;
use crate::broker::name::GROUP_BYTES_MAX;
use crate::broker::name_index::NameIndex;
use crate::wire::message::MessageRecord;

/// Ranges in all queues together; past that, queues with many of them lose their older half.
const SPANS_MAX: usize = 250_000;
/// A queue with no more ranges than this never loses any.
const SPANS_KEPT: usize = 16;
/// Pairs of a group and a queue; past that, [`Ledger::drop_older_queues`] makes room.
const QUEUES_MAX: usize = 100_000;
/// Backward offset resets that are remembered per queue.
const REWINDS_MAX: usize = 16;
/// Rollbacks that are remembered.
const ROLLBACKS_MAX: usize = 250_000;

/// The last thing that a group did with a message that passes its filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadOutcome {
    Pulled,
    /// Pulled, and then passed by a committed offset.
    Committed,
    Popped,
    Acknowledged,
    /// Sent back for a retry, or to the dead-letter queue.
    Failed {
        dead: bool,
    },
    /// Passed by an offset reset at this time, when the commit log ended here.
    Skipped {
        /// Whether a consumer had pulled the message.
        was_pulled: bool,
        at_ms: i64,
        log_end: i64,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Mark {
    outcome: ReadOutcome,
    filter: u32,
    /// Whether it was popped again from the same offset, which is how ordered groups retry.
    is_repeated: bool,
}

impl Mark {
    fn new(outcome: ReadOutcome, filter: u32) -> Self {
        Self { outcome, filter, is_repeated: false }
    }

    /// Returns `old` with another outcome.
    fn changed(old: Option<Self>, outcome: ReadOutcome) -> Self {
        old.map_or(Self::new(outcome, NO_FILTER), |old| Self { outcome, ..old })
    }
}

/// The ledger's knowledge of one message and one group.
#[derive(Clone, Debug)]
pub(crate) struct LedgerEntry {
    /// `None` if the group has not read the message, or if that is not recorded.
    pub(crate) outcome: Option<ReadOutcome>,
    pub(crate) filter: ReadFilter,
    pub(crate) is_repeated: bool,
    /// Whether a read may have been dropped for lack of room.
    pub(crate) is_evicted: bool,
    /// Whether the group's last commit is at or before the message.
    pub(crate) is_uncommitted: bool,
    /// Where the commit log ended when an offset reset last moved the group back to this message; 0 if none did.
    pub(crate) rewound_at: i64,
}

impl LedgerEntry {
    /// Says whether an acknowledgement only disposed of a message that was filtered out or had been sent back.
    pub(crate) fn is_discarded(&self, record: &MessageRecord<'_>) -> bool {
        matches!(self.outcome, Some(ReadOutcome::Failed { .. })) || self.filter.admits(record) == Some(false)
    }
}

/// One group in one queue.
#[derive(Debug)]
struct QueueLedger {
    spans: Spans<Mark>,
    /// The last committed offset; -1 before the first commit.
    committed: i64,
    /// No span before this offset is [`ReadOutcome::Pulled`].
    pulled_from: i64,
    evicted_before: i64,
    /// Backward resets as queue offset and end of the commit log; both ascend.
    rewinds: Vec<(i64, i64)>,
    /// The value of [`Ledger::changes`] at its last change.
    changed: u64,
}

impl QueueLedger {
    /// Says whether it has no open delivery and no backward reset, of which offsets and copies give no sign.
    fn is_finished(&self) -> bool {
        let is_open = |mark: &Mark| matches!(mark.outcome, ReadOutcome::Pulled | ReadOutcome::Popped);
        self.rewinds.is_empty() && !self.spans.values().any(is_open)
    }
}

type Queues = BTreeMap<i32, QueueLedger>;

/// The reads of all groups of one broker.
#[derive(Debug)]
pub(super) struct Ledger {
    /// By topic, then by group.
    topics: HashMap<Box<str>, BTreeMap<Arc<str>, Queues>>,
    topics_by_group: NameIndex,
    queue_count: usize,
    /// Whether a queue was dropped because of [`QUEUES_MAX`].
    has_overflowed: bool,
    span_count: usize,
    /// The number of spans at which some are evicted next.
    span_limit: usize,
    filters: Filters,
    /// How often a queue was changed.
    changes: u64,
    /// Physical offsets of half messages that were rolled back.
    rollbacks: BTreeSet<i64>,
    /// Rollbacks before this physical offset may have been evicted.
    rollbacks_from: i64,
    /// Everything that happened to messages from this physical offset on was seen by this process.
    pub(super) observed_from: i64,
}

impl Default for Ledger {
    fn default() -> Self {
        Self {
            topics: HashMap::default(),
            topics_by_group: NameIndex::default(),
            queue_count: 0,
            has_overflowed: false,
            span_count: 0,
            span_limit: SPANS_MAX,
            filters: Filters::default(),
            changes: 0,
            rollbacks: BTreeSet::new(),
            rollbacks_from: 0,
            observed_from: i64::MAX,
        }
    }
}

/// Group, topic and queue id.
pub(super) type GroupQueue<'a> = (&'a str, &'a str, i32);

impl Ledger {
    /// Records a pull, and returns the number of its filter.
    pub(super) fn pulled(&mut self, read: &QueueRead<'_>) -> u32 {
        let filter = self.filters.number(read);
        let pulled = Mark::new(ReadOutcome::Pulled, filter);
        self.change((read.group, read.topic, read.queue_id), |queue| {
            // A second read of committed messages with the same filter changes nothing for the group.
            let is_settled =
                |old: &Mark| old.filter == filter && !matches!(old.outcome, ReadOutcome::Skipped { .. });
            for Range { start, end } in read.runs() {
                let uncommitted = queue.committed.min(end).max(start);
                queue.spans.update(start..uncommitted, |old| old.filter(is_settled).or(Some(pulled)));
                queue.spans.update(uncommitted..end, |_| Some(pulled));
            }
            // An earlier consumer that pulled these has not finished them, so the next commit must not.
            for gap in read.gaps {
                queue
                    .spans
                    .update(gap.offsets.clone(), |old| old.filter(|old| old.outcome != ReadOutcome::Pulled));
            }
            queue.pulled_from = queue.pulled_from.min(read.offsets.start);
        });
        filter
    }

    /// Records a pop that handed out the messages at `taken`, and returns the number of its filter.
    pub(super) fn popped(&mut self, read: &QueueRead<'_>, taken: &[i64]) -> u32 {
        let filter = self.filters.number(read);
        let pop = |old: Option<Mark>| {
            let is_repeated = old.is_some_and(|old| old.outcome == ReadOutcome::Popped);
            Some(Mark { outcome: ReadOutcome::Popped, filter, is_repeated })
        };
        self.change((read.group, read.topic, read.queue_id), |queue| {
            if filter == NO_FILTER {
                read.runs().for_each(|run| queue.spans.update(run, pop));
                return;
            }
            // The filter decides the state of the messages in between. With this outcome they merge with their neighbours.
            let passed = |_| Some(Mark::new(ReadOutcome::Acknowledged, filter));
            let mut taken = taken.iter().copied().peekable();
            for Range { start: mut next, end } in read.runs() {
                while let Some(offset) = taken.next_if(|offset| *offset < end) {
                    queue.spans.update(next..offset, passed);
                    next = offset + 1;
                    queue.spans.update(offset..next, pop);
                }
                queue.spans.update(next..end, passed);
            }
        });
        filter
    }

    /// Records a client's commit, and returns the one before it; -1 if there was none.
    pub(super) fn committed(&mut self, place: GroupQueue<'_>, offset: i64) -> i64 {
        let mut before = -1;
        self.change(place, |queue| {
            before = std::mem::replace(&mut queue.committed, offset);
            if offset < before {
                // A client that undoes a reset goes on with the messages that it had pulled.
                let is_undone = Cell::new(false);
                queue.spans.update(offset..before, |old| match old?.outcome {
                    ReadOutcome::Skipped { was_pulled: true, .. } => {
                        is_undone.set(true);
                        Some(Mark::changed(old, ReadOutcome::Pulled))
                    }
                    _ => old,
                });
                if is_undone.get() {
                    queue.pulled_from = queue.pulled_from.min(offset);
                }
            }
            queue.spans.update(queue.pulled_from..offset, |old| match old?.outcome {
                ReadOutcome::Pulled => Some(Mark::changed(old, ReadOutcome::Committed)),
                _ => old,
            });
            queue.pulled_from = queue.pulled_from.max(offset);
        });
        before
    }

    pub(super) fn acknowledged(&mut self, place: GroupQueue<'_>, offset: i64) {
        self.change(place, |queue| {
            queue.spans.update(offset..offset + 1, |old| match old.map(|old| old.outcome) {
                // A client also acknowledges a message after sending it back.
                Some(ReadOutcome::Failed { .. }) => old,
                _ => Some(Mark::changed(old, ReadOutcome::Acknowledged)),
            });
        });
    }

    pub(super) fn dropped_by_client(&mut self, place: GroupQueue<'_>, offset: i64) {
        let dropped = Mark::new(ReadOutcome::Committed, DROPPED_BY_CLIENT);
        self.change(place, |queue| queue.spans.update(offset..offset + 1, |_| Some(dropped)));
    }

    pub(super) fn failed(&mut self, place: GroupQueue<'_>, offset: i64, dead: bool) {
        let failed = Mark::new(ReadOutcome::Failed { dead }, NO_FILTER);
        self.change(place, |queue| queue.spans.update(offset..offset + 1, |_| Some(failed)));
    }

    /// Records an offset reset from `moved.start` to `moved.end`, which may be smaller.
    pub(super) fn reset(&mut self, place: GroupQueue<'_>, moved: Range<i64>, at_ms: i64, log_end: i64) {
        self.change(place, |queue| {
            queue.committed = moved.end;
            queue.spans.update(moved.clone(), |old| match old.map(|old| old.outcome) {
                outcome @ (None | Some(ReadOutcome::Pulled | ReadOutcome::Popped)) => {
                    let was_pulled = outcome == Some(ReadOutcome::Pulled);
                    Some(Mark::changed(old, ReadOutcome::Skipped { was_pulled, at_ms, log_end }))
                }
                _ => old,
            });
            // The group reads everything from here on again.
            queue.spans.update(moved.end..i64::MAX, |_| None);
            if moved.end < moved.start {
                queue.rewinds.retain(|(offset, _)| *offset < moved.end);
                if queue.rewinds.len() == REWINDS_MAX {
                    queue.rewinds.remove(0);
                }
                queue.rewinds.push((moved.end, log_end));
            }
        });
    }

    pub(super) fn rolled_back(&mut self, half: i64) {
        self.rollbacks.insert(half);
        if self.rollbacks.len() > ROLLBACKS_MAX {
            self.rollbacks_from = self.rollbacks.pop_first().map_or(0, |first| first + 1);
        }
    }

    /// Says whether the half message at a physical offset was rolled back; `None` if that is not known.
    pub(super) fn is_rolled_back(&self, half: i64) -> Option<bool> {
        let is_there = self.rollbacks.contains(&half);
        (is_there || half >= self.rollbacks_from.max(self.observed_from)).then_some(is_there)
    }

    fn queue(&self, (group, topic, queue_id): GroupQueue<'_>) -> Option<&QueueLedger> {
        self.topics.get(topic)?.get(group)?.get(&queue_id)
    }

    pub(super) fn entry(&self, place: GroupQueue<'_>, offset: i64) -> LedgerEntry {
        let queue = self.queue(place);
        let mark = queue.and_then(|queue| queue.spans.get(offset));
        let rewind = queue.and_then(|queue| queue.rewinds.iter().rfind(|(from, _)| *from <= offset));
        LedgerEntry {
            outcome: mark.map(|mark| mark.outcome),
            filter: self.filter(mark.map_or(NO_FILTER, |mark| mark.filter)),
            is_repeated: mark.is_some_and(|mark| mark.is_repeated),
            is_evicted: mark.is_none()
                && queue.map_or(self.has_overflowed, |queue| offset < queue.evicted_before),
            is_uncommitted: queue.is_none_or(|queue| queue.committed <= offset),
            rewound_at: rewind.map_or(0, |(_, log_end)| *log_end),
        }
    }

    /// Returns the filter with a number that this ledger gave out.
    pub(super) fn filter(&self, number: u32) -> ReadFilter {
        self.filters.get(number)
    }

    /// Returns the offset from which nothing is recorded for a group in a queue.
    pub(super) fn read_end(&self, place: GroupQueue<'_>) -> i64 {
        self.queue(place).map_or(0, |queue| queue.spans.end())
    }

    /// Returns the groups that have read a topic.
    pub(super) fn readers(&self, topic: &str) -> Vec<Arc<str>> {
        self.topics.get(topic).into_iter().flat_map(BTreeMap::keys).cloned().collect()
    }

    pub(super) fn forget_topic(&mut self, topic: &str) {
        for (group, queues) in self.topics.remove(topic).into_iter().flatten() {
            self.topics_by_group.remove(&group, topic);
            self.uncount(&queues);
        }
    }

    pub(super) fn forget_group(&mut self, group: &str) {
        for topic in self.topics_by_group.take(group) {
            if let Some(queues) = self.topics.get_mut(&*topic).and_then(|groups| groups.remove(group)) {
                self.uncount(&queues);
            }
        }
    }

    /// Forgets everything, because all messages are gone.
    pub(super) fn clear(&mut self) {
        *self = Self { observed_from: self.observed_from, ..Self::default() };
    }

    fn uncount(&mut self, queues: &Queues) {
        self.queue_count -= queues.len();
        self.span_count -= queues.values().map(|queue| queue.spans.len()).sum::<usize>();
    }

    fn change(&mut self, place: GroupQueue<'_>, change: impl FnOnce(&mut QueueLedger)) {
        let (group, topic, queue_id) = place;
        self.changes += 1;
        let known = self.topics.get_mut(topic).and_then(|groups| groups.get_mut(group)?.get_mut(&queue_id));
        let queue = match known {
            Some(queue) => queue,
            None if group.len() > GROUP_BYTES_MAX => return,
            None => {
                if self.queue_count >= QUEUES_MAX {
                    self.drop_older_queues();
                }
                self.queue_count += 1;
                self.topics_by_group.insert(group, topic);
                let queues = self.topics.entry(topic.into()).or_default().entry(group.into()).or_default();
                queues.entry(queue_id).or_insert(QueueLedger {
                    spans: Spans::default(),
                    committed: -1,
                    pulled_from: i64::MAX,
                    // Its earlier reads may be among those that were dropped.
                    evicted_before: if self.has_overflowed { i64::MAX } else { 0 },
                    rewinds: Vec::new(),
                    changed: 0,
                })
            }
        };
        queue.changed = self.changes;
        self.span_count -= queue.spans.len();
        change(queue);
        self.span_count += queue.spans.len();
        if self.span_count > self.span_limit {
            self.evict();
        }
    }

    #[cold]
    fn evict(&mut self) {
        self.span_count = 0;
        for queue in self.topics.values_mut().flat_map(BTreeMap::values_mut).flat_map(Queues::values_mut) {
            if queue.spans.len() > SPANS_KEPT {
                queue.evicted_before = queue.evicted_before.max(queue.spans.drop_lower_half());
            }
            self.span_count += queue.spans.len();
        }
        // Leaves room even if little could be dropped, so that this pass stays rare.
        self.span_limit = SPANS_MAX.max(self.span_count + SPANS_MAX / 2);
    }

    /// Drops the finished queues, except among the quarter that changed last. If they are few, the oldest tenth of all goes too.
    #[cold]
    fn drop_older_queues(&mut self) {
        let all = self.topics.values().flat_map(BTreeMap::values).flat_map(Queues::values);
        let mut all: Vec<(u64, bool)> = all.map(|queue| (queue.changed, queue.is_finished())).collect();
        all.sort_unstable();
        let (older, tenth) = (all.len() * 3 / 4, all.len() / 10);
        let finished_count = all[..older].iter().filter(|(_, is_finished)| *is_finished).count();
        let (finished_before, any_before) =
            (all[older].0, if finished_count < tenth { all[tenth].0 } else { 0 });
        let is_dropped = |queue: &QueueLedger| {
            queue.changed < any_before || queue.changed < finished_before && queue.is_finished()
        };
        self.topics.retain(|topic, groups| {
            groups.retain(|group, queues| {
                for (_, queue) in queues.extract_if(.., |_, queue| is_dropped(queue)) {
                    self.queue_count -= 1;
                    self.span_count -= queue.spans.len();
                }
                if queues.is_empty() {
                    self.topics_by_group.remove(group, topic);
                }
                !queues.is_empty()
            });
            !groups.is_empty()
        });
        self.has_overflowed = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::event::NOBODY;
    use crate::broker::filter::Filter;

    const PLACE: GroupQueue<'static> = ("g", "T", 0);

    fn read<'a>(offsets: Range<i64>, filter: &'a Arc<Filter>, expression: &'a str) -> QueueRead<'a> {
        QueueRead {
            at_ms: 0,
            group: "g",
            topic: "T",
            queue_id: 0,
            offsets,
            gaps: &[],
            client: NOBODY,
            filter,
            expression,
            client_tags: "",
        }
    }

    /// Pulls and filtered pops without failures leave one span, however many messages pass.
    #[test]
    fn ordinary_consumption_takes_constant_memory() {
        let (mut pulls, mut pops, filter) = (Ledger::default(), Ledger::default(), Arc::new(Filter::ALL));
        for offset in (0..30_000).step_by(3) {
            pulls.pulled(&read(offset..offset + 3, &filter, "*"));
            pulls.committed(PLACE, offset + 3);
            pops.popped(&read(offset..offset + 3, &filter, "paid"), &[offset + 1]);
            pops.acknowledged(PLACE, offset + 1);
        }
        assert_eq!((pulls.span_count, pops.span_count), (1, 1));
        assert_eq!(pulls.entry(PLACE, 0).outcome, Some(ReadOutcome::Committed));
    }

    #[test]
    fn unused_queues_make_room_for_new_ones() {
        let (mut ledger, failed) = (Ledger::default(), Some(ReadOutcome::Failed { dead: false }));
        ledger.failed(PLACE, 0, false);
        let (in_flight, rewound) = (("g", "T", 1), ("g", "T", 2));
        ledger.pulled(&QueueRead { queue_id: 1, ..read(0..1, &Arc::new(Filter::ALL), "*") });
        ledger.reset(rewound, Range { start: 1, end: 0 }, 0, 7);
        for test in 0..=QUEUES_MAX / 100 {
            let name = test.to_string();
            for queue_id in 0..100 {
                ledger.failed((&name, &name, queue_id), 0, false);
                assert_eq!(ledger.entry((&name, &name, queue_id), 0).outcome, failed);
            }
            ledger.committed(PLACE, 1);
        }
        assert_eq!(ledger.entry(PLACE, 0).outcome, failed);
        assert_eq!(ledger.entry(in_flight, 0).outcome, Some(ReadOutcome::Pulled));
        assert_eq!(ledger.entry(rewound, 0).rewound_at, 7);
        let oldest = ledger.entry(("0", "0", 0), 0);
        assert_eq!((oldest.outcome, oldest.is_evicted), (None, true));
        assert!(ledger.queue_count < QUEUES_MAX && ledger.span_count == ledger.queue_count - 1);
        assert_eq!(ledger.topics_by_group.len(), ledger.topics.len());
    }

    #[test]
    fn unfinished_queues_do_not_keep_out_new_ones() {
        let (mut ledger, filter) = (Ledger::default(), Arc::new(Filter::ALL));
        for queue_id in 0..=QUEUES_MAX as i32 {
            ledger.pulled(&QueueRead { queue_id, ..read(0..1, &filter, "*") });
            assert_eq!(ledger.entry(("g", "T", queue_id), 0).outcome, Some(ReadOutcome::Pulled));
        }
        assert!(ledger.entry(PLACE, 0).is_evicted);
        assert_eq!(ledger.queue_count, QUEUES_MAX * 9 / 10 + 1);
    }

    /// Past its limits the ledger says that it does not know.
    #[test]
    fn dropped_history_is_marked() {
        let (mut ledger, filter) = (Ledger::default(), Arc::new(Filter::ALL));
        let last = 2 * SPANS_MAX as i64;
        (0..=last).step_by(2).for_each(|offset| ledger.failed(PLACE, offset, false));
        assert!(ledger.span_count <= SPANS_MAX);
        let (oldest, newest) = (ledger.entry(PLACE, 0), ledger.entry(PLACE, last));
        assert_eq!((oldest.outcome, oldest.is_evicted), (None, true));
        assert_eq!((newest.outcome, newest.is_evicted), (Some(ReadOutcome::Failed { dead: false }), false));
        ledger.pulled(&read(0..1, &filter, &"x".repeat(2 << 20)));
        assert!(matches!(ledger.entry(PLACE, 0).filter, ReadFilter::Unrecorded));
        ledger.forget_group("g");
        assert_eq!((ledger.span_count, ledger.queue_count), (0, 0));
        ledger.failed(PLACE, 0, false);
        ledger.forget_topic("T");
        assert_eq!((ledger.queue_count, ledger.topics_by_group.len()), (0, 0));
    }
}
