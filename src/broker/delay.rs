//! Messages that are delivered later: by a delay level, or at a time to the millisecond.
//!
//! [`schedule`] serves Apache's delay levels (a topic with one queue per level), [`timer`] its timer messages; both run
//! in the loop of [`due`]. Before `put` stores a message, each of the two may redirect it to the topic where it waits.

use crate::store::QueueOffset;

mod due;
pub(super) mod engine;
pub(super) mod level_counts;
pub(crate) mod schedule;
pub(crate) mod timer;

/// A waiting message's position in the order of due times; the queue offset orders those of one time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DuePosition {
    /// Milliseconds since 1970.
    pub(crate) due_ms: i64,
    pub(crate) queue_offset: QueueOffset,
}
