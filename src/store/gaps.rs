//! [`Gaps`]: the queue offsets that compaction has removed from one queue.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// The removed offsets of a queue; 24 bytes for each run of them.
#[derive(Debug, Default)]
pub(super) struct Gaps {
    /// The messages before this offset were compacted.
    pub(super) until: i64,
    /// Ascending, and never adjacent.
    runs: Vec<Run>,
}

#[derive(Debug)]
struct Run {
    offsets: Range<i64>,
    /// Removed offsets in earlier runs.
    before: i64,
}

impl Gaps {
    /// Returns the gaps between the `kept` offsets, which ascend, within `range`.
    pub(super) fn between(range: Range<i64>, kept: &[i64]) -> Self {
        let (mut runs, mut start, mut before) = (Vec::new(), range.start, 0);
        for &end in kept.iter().chain([&range.end]) {
            if start < end {
                runs.push(Run { offsets: start..end, before });
                before += end - start;
            }
            start = end + 1;
        }
        Self { until: range.end, runs }
    }

    /// Returns the first run of offsets from `offset` on that are not removed.
    pub(super) fn kept_from(&self, offset: i64) -> Range<i64> {
        let mut later = self.runs[self.runs.partition_point(|run| run.offsets.end <= offset)..].iter();
        match later.next() {
            None => offset..i64::MAX,
            Some(run) if offset < run.offsets.start => offset..run.offsets.start,
            Some(run) => run.offsets.end..later.next().map_or(i64::MAX, |next| next.offsets.start),
        }
    }

    /// Returns the runs of removed offsets in a range, cut to it.
    pub(super) fn within(&self, range: &Range<i64>) -> Vec<Range<i64>> {
        let later = self.runs[self.runs.partition_point(|run| run.offsets.end <= range.start)..].iter();
        later
            .map(|run| run.offsets.start.max(range.start)..run.offsets.end.min(range.end))
            .take_while(|offsets| !offsets.is_empty())
            .collect()
    }

    /// Counts the removed offsets in a range.
    pub(super) fn count(&self, range: &Range<i64>) -> i64 {
        (self.count_before(range.end) - self.count_before(range.start)).max(0)
    }

    fn count_before(&self, offset: i64) -> i64 {
        let earlier = &self.runs[..self.runs.partition_point(|run| run.offsets.start < offset)];
        earlier.last().map_or(0, |run| run.before + run.offsets.end.min(offset) - run.offsets.start)
    }
}

/// Holds a queue's gaps. Reading it costs one load if there are none.
#[derive(Debug, Default)]
#[repr(C)] // the flag first, next to the queue's bounds
pub(super) struct GapSlot {
    is_set: AtomicBool,
    gaps: Mutex<Option<Arc<Gaps>>>,
}

impl GapSlot {
    #[inline]
    pub(super) fn get(&self) -> Option<Arc<Gaps>> {
        if !self.is_set.load(Ordering::Acquire) {
            return None;
        }
        self.gaps.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn set(&self, gaps: Option<Gaps>) {
        let mut slot = self.gaps.lock().unwrap_or_else(PoisonError::into_inner);
        self.is_set.store(gaps.is_some(), Ordering::Release);
        *slot = gaps.map(Arc::new);
    }
}
