//! The waiting timers: their order, which are cancelled, and which were delivered before the start.
//!
//! Flows in: the records of the timer topic in their order. Flows out: the queue offsets of those that are due, in the
//! order of their times. Uses neither clock nor store. Mirrors what `TimerMessageStore` reads from its slots.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashSet};

use foldhash::HashMap;

use crate::broker::name::is_system_topic;
use crate::collect::CollectTree as _;
use crate::store::timer::TimerProgress;
use crate::wire::message::MessageRecord;
use crate::wire::message::property_name::{
    REAL_TOPIC, TIMER_DEL_UNIQKEY, TIMER_DELAY_MS, TIMER_DELAY_SEC, TIMER_DELIVER_MS, TIMER_OUT_MS,
    TIMER_ROLL_TIMES, UNIQ_KEY,
};

/// Apache's slots begin at multiples of this, whatever its precision.
const APACHE_STEP_MS: i64 = 100;
/// Longest slot of an Apache broker.
const APACHE_SLOT_MS: i64 = 1_000;
/// Only timers further away than this may have copies: Apache stores far ones again, by default after two days.
const FAR_MS: i64 = 3_600_000;

/// A timer: when it is due, and its place in the timer topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Timer {
    pub(super) due_ms: i64,
    pub(super) offset: i64,
}

/// What the files say about the time before the start.
#[derive(Debug)]
pub(super) enum Before {
    /// Nothing: all that is in the topic waits.
    Nothing,
    /// Files of ours; after a clean stop with the physical offsets of the messages that waited. Without these the order
    /// of times decides, which is right unless the clock was moved.
    Ours(TimerProgress, Option<HashSet<i64>>),
    /// Files of an Apache broker: of the messages before `next_unread`, those with earlier times are delivered.
    Apache { next_unread: i64, last_read_time_ms: i64 },
}

/// The timers that wait.
#[derive(Debug)]
pub(super) struct Waiting {
    heap: BinaryHeap<Reverse<Timer>>,
    next_unread: i64,
    before: Before,
    /// Messages before this one were read before the start.
    restored_until: i64,
    slot_ms: i64,
    /// Keys of cancelling messages that wait, each with the slot in which it cancels.
    cancelled: HashSet<(String, i64)>,
    /// While restoring: queue offsets of far timers by time and key, to find those that were stored again.
    far: HashMap<String, i64>,
    /// Queue offsets of timers that have a later copy.
    put_again: HashSet<i64>,
    /// Timers by topic: how many, and when this changed.
    counts: BTreeMap<String, (i64, i64)>,
    /// The broker's own timers, two for each pop, which lists skip without reading them: bit `offset % 64` of entry
    /// `offset / 64`.
    internal: HashMap<i64, u64>,
}

impl Waiting {
    /// Starts reading a topic with the queue offsets `min..max`, for slots of `slot_ms`.
    pub(super) fn new(before: Before, min: i64, max: i64, slot_ms: i64) -> Self {
        let (next_unread, restored_until) = match &before {
            Before::Nothing => (min, min),
            Before::Ours(progress, _) => {
                (progress.first_waiting.clamp(min, max), progress.next_unread.clamp(min, max))
            }
            Before::Apache { next_unread, .. } => (min, (*next_unread).clamp(min, max)),
        };
        Self {
            heap: BinaryHeap::new(),
            next_unread,
            before,
            restored_until,
            slot_ms,
            cancelled: HashSet::new(),
            far: HashMap::default(),
            put_again: HashSet::new(),
            counts: BTreeMap::new(),
            internal: HashMap::default(),
        }
    }

    /// Returns the queue offset of the next message to read.
    pub(super) fn next_unread(&self) -> i64 {
        self.next_unread
    }

    /// Notes that everything before `offset` is read.
    pub(super) fn read_until(&mut self, offset: i64) {
        self.next_unread = offset;
        if self.is_restored() && !matches!(self.before, Before::Nothing) {
            self.far = HashMap::default();
            self.before = Before::Nothing;
        }
    }

    /// Says whether every message from before the start is read.
    pub(super) fn is_restored(&self) -> bool {
        self.next_unread >= self.restored_until
    }

    pub(super) fn len(&self) -> usize {
        self.heap.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.heap.is_empty()
    }

    /// Returns when the first timer is due.
    pub(super) fn first_ms(&self) -> Option<i64> {
        self.heap.peek().map(|first| first.0.due_ms)
    }

    /// Returns the queue offsets of all waiting timers, in ascending order.
    pub(super) fn offsets(&self) -> Vec<i64> {
        let mut offsets: Vec<_> = self.heap.iter().map(|timer| timer.0.offset).collect();
        offsets.retain(|offset| !self.put_again.contains(offset));
        offsets.sort_unstable();
        offsets
    }

    /// Returns the timers of users' messages, in no order. Cancelled ones are among them.
    pub(super) fn of_users(&self) -> impl Iterator<Item = Timer> {
        self.heap.iter().map(|timer| timer.0).filter(|timer| !self.is_internal(timer.offset))
    }

    /// Says whether a waiting timer is the broker's own, or cancels another.
    pub(super) fn is_internal(&self, offset: i64) -> bool {
        self.internal.get(&(offset / 64)).is_some_and(|bits| (bits >> (offset % 64)) & 1 == 1)
    }

    /// Counts all timers that are due at `until_ms`.
    pub(super) fn count_due(&self, until_ms: i64) -> usize {
        self.heap.iter().filter(|timer| timer.0.due_ms <= until_ms).count()
    }

    /// Returns the timers by topic: how many, and when this changed.
    pub(super) fn counts(&self) -> &BTreeMap<String, (i64, i64)> {
        &self.counts
    }

    /// Returns the progress that a restart needs.
    pub(super) fn progress_from(&self, first_waiting: Option<i64>) -> TimerProgress {
        let first = self.heap.peek().map(|first| (first.0.due_ms, first.0.offset));
        let search = || self.heap.iter().map(|timer| timer.0.offset).min();
        TimerProgress {
            next_unread: self.next_unread,
            first_waiting: first.and(first_waiting).or_else(search).unwrap_or(self.next_unread),
            delivered: first.unwrap_or_default(),
        }
    }

    /// Adds a message of the topic, unless it was delivered before the start.
    pub(super) fn take(&mut self, record: &MessageRecord<'_>, now_ms: i64) {
        let Some(out_ms) = out_ms(record) else {
            let physical_offset = record.physical_offset;
            tracing::error!(physical_offset, "skipped a scheduled message without a delivery time");
            return;
        };
        let offset = record.queue_offset;
        let cancels = record.property(TIMER_DEL_UNIQKEY);
        let due_ms = match cancels {
            // Due after every timer that it may cancel.
            Some(_) => self.slot(out_ms).saturating_add(self.slot_ms),
            None => due_ms(record, out_ms),
        };
        let restoring = offset < self.restored_until;
        if restoring && self.is_delivered(record, due_ms, out_ms) {
            return;
        }
        if let Some(key) = cancels {
            self.cancelled.insert((key.to_owned(), self.slot(out_ms)));
        } else {
            self.count(record, 1, now_ms);
        }
        if restoring
            && out_ms.saturating_sub(record.born_timestamp) >= FAR_MS
            && let Some(key) = record.property(UNIQ_KEY)
        {
            let former = self.far.insert(format!("{out_ms} {key}"), offset);
            if let Some(former) = former.filter(|_| record.property(TIMER_ROLL_TIMES).is_some()) {
                self.put_again.insert(former);
            }
        }
        if cancels.is_some() || record.property(REAL_TOPIC).is_some_and(is_system_topic) {
            self.mark_internal(offset);
        }
        self.heap.push(Reverse(Timer { due_ms, offset }));
    }

    /// Adds the next unread message without its record. It is new, cancels nothing, and `topic` is a system topic.
    pub(super) fn take_own(&mut self, timer: Timer, topic: &str, now_ms: i64) {
        self.count_for(topic, 1, now_ms);
        self.mark_internal(timer.offset);
        self.heap.push(Reverse(timer));
        self.read_until(timer.offset + 1);
    }

    fn mark_internal(&mut self, offset: i64) {
        *self.internal.entry(offset / 64).or_default() |= 1 << (offset % 64);
    }

    fn is_delivered(&self, record: &MessageRecord<'_>, due_ms: i64, out_ms: i64) -> bool {
        let offset = record.queue_offset;
        match &self.before {
            Before::Nothing => false,
            Before::Ours(progress, waiting) => {
                offset < progress.next_unread
                    && match waiting {
                        Some(waiting) => !waiting.contains(&record.physical_offset),
                        None => (due_ms, offset) < progress.delivered,
                    }
            }
            Before::Apache { next_unread, last_read_time_ms } => {
                offset < *next_unread && out_ms < *last_read_time_ms
            }
        }
    }

    /// Returns the queue offsets of users' timers that [`Waiting::is_wanted`] may reject. A cancellation names a key and
    /// a slot, so only the records can tell whether it hits a timer, and of which topic.
    pub(super) fn maybe_unwanted(&self) -> Vec<i64> {
        if self.cancelled.is_empty() && self.put_again.is_empty() {
            return Vec::new();
        }
        let slots: BTreeSet<i64> = self.cancelled.iter().map(|(_, slot)| *slot).collect_tree();
        let is_suspect = |timer: &Timer| {
            let earliest_slot = timer.due_ms.saturating_sub(self.slot_ms + APACHE_SLOT_MS);
            self.put_again.contains(&timer.offset)
                || slots.range(earliest_slot..=timer.due_ms).next().is_some()
        };
        self.of_users().filter(is_suspect).map(|timer| timer.offset).collect()
    }

    /// Removes and returns the first timer if it is due.
    pub(super) fn pop_due(&mut self, now_ms: i64) -> Option<Timer> {
        self.first_ms().filter(|first_ms| *first_ms <= now_ms)?;
        self.heap.pop().map(|first| first.0)
    }

    /// Puts back a timer that could not be delivered.
    pub(super) fn put_back(&mut self, timer: Timer) {
        self.heap.push(Reverse(timer));
    }

    /// Says whether the message of a due timer is to be delivered: not if it cancels others, is cancelled, or has a
    /// later copy.
    pub(super) fn is_wanted(&self, record: &MessageRecord<'_>) -> bool {
        if record.property(TIMER_DEL_UNIQKEY).is_some() || self.put_again.contains(&record.queue_offset) {
            return false;
        }
        let (Some(key), false) = (record.property(UNIQ_KEY), self.cancelled.is_empty()) else { return true };
        let Some(out_ms) = out_ms(record) else { return true };
        let (topic, slot) = (record.property(REAL_TOPIC).unwrap_or_default(), self.slot(out_ms));
        // Only 5.3 has the topic in the property.
        let names = [format!("{topic}+{key}"), key.to_owned()];
        names.into_iter().all(|name| !self.cancelled.contains(&(name, slot)))
    }

    /// Drops what is kept about a timer that was delivered or discarded.
    pub(super) fn done(&mut self, record: &MessageRecord<'_>, now_ms: i64) {
        if let Some(key) = record.property(TIMER_DEL_UNIQKEY) {
            // All timers of the slot came before it.
            self.cancelled.remove(&(key.to_owned(), self.slot(out_ms(record).unwrap_or_default())));
        } else {
            self.count(record, -1, now_ms);
        }
        let offset = record.queue_offset;
        self.put_again.remove(&offset);
        if let Some(bits) = self.internal.get_mut(&(offset / 64)) {
            *bits &= !(1 << (offset % 64));
            if *bits == 0 {
                self.internal.remove(&(offset / 64));
            }
        }
    }

    pub(super) fn slot(&self, out_ms: i64) -> i64 {
        out_ms.div_euclid(self.slot_ms).saturating_mul(self.slot_ms)
    }

    fn count(&mut self, record: &MessageRecord<'_>, change: i64, now_ms: i64) {
        if let Some(topic) = record.property(REAL_TOPIC) {
            self.count_for(topic, change, now_ms);
        }
    }

    fn count_for(&mut self, topic: &str, change: i64, now_ms: i64) {
        if let Some(known) = self.counts.get_mut(topic) {
            *known = (known.0 + change, now_ms);
            if known.0 <= 0 {
                self.counts.remove(topic);
            }
        } else if change > 0 {
            self.counts.insert(topic.to_owned(), (change, now_ms));
        }
    }
}

fn out_ms(record: &MessageRecord<'_>) -> Option<i64> {
    record.property(TIMER_OUT_MS)?.parse().ok()
}

/// Returns when a message is due. Ours has the exact time in `TIMER_OUT_MS`. If Apache has rounded that to a slot, the
/// time that the sender asked for counts, clamped to the slot.
fn due_ms(record: &MessageRecord<'_>, out_ms: i64) -> i64 {
    let exact = out_ms.saturating_add(1);
    if out_ms % APACHE_STEP_MS != 0 {
        return exact;
    }
    let wish = |name| record.property(name).and_then(|text| text.parse::<i64>().ok());
    let asked = if let Some(seconds) = wish(TIMER_DELAY_SEC) {
        record.store_timestamp.saturating_add(seconds.saturating_mul(1_000))
    } else if let Some(span_ms) = wish(TIMER_DELAY_MS) {
        record.store_timestamp.saturating_add(span_ms)
    } else {
        wish(TIMER_DELIVER_MS).unwrap_or(exact)
    };
    asked.clamp(exact, exact.saturating_add(APACHE_SLOT_MS - 1))
}
