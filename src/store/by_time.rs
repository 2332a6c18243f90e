//! Searches a queue by store time; mirrors `getOffsetInQueueByTime`.
//!
//! Store times ascend, except at a *setback*: a record that is older than the one before it, as after a clock reset or a
//! restore. Dispatch notes these in the checkpoint. They divide a queue into runs, and each run is searched by bisection.
//! Apache bisects the whole queue, so its result after a setback is arbitrary.

use std::ops::Range;

use smallvec::SmallVec;

use super::any_queue::QueueRef;
use super::{Boundary, MessageStore, QueueEntry, QueueOffset};

/// Consecutive messages of a queue.
struct Run {
    offsets: Range<i64>,
    /// False for the messages before the oldest setback that the checkpoint still has room for.
    is_ordered: bool,
}

impl MessageStore {
    /// Finds a message by the time it was stored; within the queue's bounds, 0 when there is no such queue.
    ///
    /// The lower boundary follows the last message that was stored before that time, so messages that were stored
    /// earlier, while the clock was ahead, do not count as later ones.
    pub fn offset_by_time(
        &self,
        topic: &str,
        queue_id: i32,
        timestamp_ms: i64,
        boundary: Boundary,
    ) -> QueueOffset {
        let Some(queue) = self.queue(topic, queue_id) else { return QueueOffset(0) };
        let queue = queue.as_ref();
        let (min, max) = (queue.min(), queue.max());
        let first_from = |timestamp_ms: i64| {
            let in_run = |Run { offsets, .. }| {
                Some(self.bisect(queue, &offsets, timestamp_ms)).filter(|first| *first > offsets.start)
            };
            self.runs_backwards(queue, min..max).find_map(in_run).unwrap_or(min)
        };
        QueueOffset(match boundary {
            Boundary::Lower => first_from(timestamp_ms),
            Boundary::Upper => (first_from(timestamp_ms.saturating_add(1)) - 1).max(min),
        })
    }

    /// Returns ascending ranges that have all messages among `offsets` that were stored in `times_ms`. They may have
    /// others too, so the caller checks each record.
    pub(crate) fn offsets_stored_in(
        &self,
        topic: &str,
        queue_id: i32,
        offsets: Range<i64>,
        times_ms: &Range<i64>,
    ) -> SmallVec<[Range<i64>; 1]> {
        let Some(queue) = self.queue(topic, queue_id) else { return SmallVec::new() };
        let queue = queue.as_ref();
        let narrow = |Run { offsets, is_ordered }| {
            let first_from = |timestamp_ms| self.bisect(queue, &offsets, timestamp_ms);
            if is_ordered { first_from(times_ms.start)..first_from(times_ms.end) } else { offsets }
        };
        let runs = self.runs_backwards(queue, offsets.start.max(queue.min())..offsets.end.min(queue.max()));
        let mut ranges: SmallVec<[_; 1]> = runs.map(narrow).filter(|range| !range.is_empty()).collect();
        ranges.reverse();
        ranges
    }

    /// Returns the first offset of a run whose message was stored at this time or later.
    fn bisect(&self, queue: QueueRef<'_>, run: &Range<i64>, timestamp_ms: i64) -> i64 {
        let found = queue.partition(self.queues.space(), (run.start, run.end), |entry| {
            self.log.store_timestamp(entry.physical_offset.0).is_some_and(|stored| stored >= timestamp_ms)
        });
        found.unwrap_or(run.start)
    }

    /// Divides `rest` at the setbacks, and returns the newest run first.
    fn runs_backwards(&self, queue: QueueRef<'_>, mut rest: Range<i64>) -> impl Iterator<Item = Run> {
        let (mut setbacks, is_complete) = self.checkpoint.setbacks();
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            if !setbacks.is_empty() {
                let Some(last) = self.entry(queue, rest.end - 1) else {
                    return Some(Run { offsets: std::mem::take(&mut rest), is_ordered: false });
                };
                setbacks.truncate(setbacks.partition_point(|at| *at <= last.physical_offset.0));
            }
            let Some(setback) = setbacks.pop() else {
                return Some(Run { offsets: std::mem::take(&mut rest), is_ordered: is_complete });
            };
            let is_after = |entry: &QueueEntry| entry.physical_offset.0 >= setback;
            let Ok(start) = queue.partition(self.queues.space(), (rest.start, rest.end), is_after) else {
                return Some(Run { offsets: std::mem::take(&mut rest), is_ordered: false });
            };
            let offsets = start..rest.end;
            rest.end = start;
            Some(Run { offsets, is_ordered: true })
        })
    }
}
