//! A consume queue or an LMQ, so that one piece of code reads both.

use std::sync::Arc;

use super::consume_queue::{ConsumeQueue, QueueSpace, Units, decode_unit, is_blank};
use super::gaps::Gaps;
use super::lmq::LmqView;
use super::{Error, QueueEntry};

/// Entries of an LMQ that are collected at a time for a read of messages, which mostly needs only the first 33.
const LMQ_RUN: usize = 40;

/// A queue of either kind.
pub(super) enum AnyQueue {
    Ordinary(Arc<ConsumeQueue>),
    Lmq(LmqView),
}

/// A borrowed queue of either kind. Its methods are those of [`ConsumeQueue`].
#[derive(Clone, Copy)]
pub(super) enum QueueRef<'a> {
    Ordinary(&'a ConsumeQueue),
    Lmq(&'a LmqView),
}

impl AnyQueue {
    #[inline]
    pub(super) fn as_ref(&self) -> QueueRef<'_> {
        match self {
            Self::Ordinary(queue) => QueueRef::Ordinary(queue),
            Self::Lmq(view) => QueueRef::Lmq(view),
        }
    }
}

impl QueueRef<'_> {
    #[inline]
    pub(super) fn min(self) -> i64 {
        match self {
            Self::Ordinary(queue) => queue.min(),
            Self::Lmq(view) => view.min,
        }
    }

    #[inline]
    pub(super) fn max(self) -> i64 {
        match self {
            Self::Ordinary(queue) => queue.max(),
            Self::Lmq(view) => view.max,
        }
    }

    #[inline]
    pub(super) fn cleared(self) -> i64 {
        match self {
            Self::Ordinary(queue) => queue.cleared(),
            Self::Lmq(view) => view.cleared,
        }
    }

    /// Returns the offsets that compaction has removed.
    #[inline]
    pub(super) fn gaps(self) -> Option<Arc<Gaps>> {
        match self {
            Self::Ordinary(queue) => queue.gaps.get(),
            Self::Lmq(_) => None,
        }
    }

    #[inline]
    pub(super) fn units(
        self,
        space: &QueueSpace,
        from: i64,
        count: usize,
        sequential: bool,
    ) -> Result<Option<Units>, Error> {
        match self {
            Self::Ordinary(queue) => queue.units(space, from, count, sequential),
            Self::Lmq(view) => {
                let units = view.units(from, if sequential { count.min(LMQ_RUN) } else { count });
                Ok((!units.is_empty()).then_some(Units::Copied(units)))
            }
        }
    }

    pub(super) fn unit(self, space: &QueueSpace, index: i64) -> Result<Option<QueueEntry>, Error> {
        match self {
            Self::Ordinary(queue) => queue.unit(space, index),
            Self::Lmq(view) => Ok(view.units(index, 1).first_chunk().map(decode_unit)),
        }
    }

    pub(super) fn partition(
        self,
        space: &QueueSpace,
        (mut low, mut high): (i64, i64),
        is_right: impl Fn(&QueueEntry) -> bool,
    ) -> Result<i64, Error> {
        if let Self::Ordinary(queue) = self {
            return queue.partition(space, (low, high), is_right);
        }
        while low < high {
            let middle = low + (high - low) / 2;
            if self.unit(space, middle)?.is_some_and(|entry| !is_blank(&entry) && is_right(&entry)) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        Ok(low)
    }
}
