//! Messages that are delivered later: by a delay level, or at a time to the millisecond.
//!
//! [`schedule`] serves Apache's delay levels (a topic with one queue per level), [`timer`] its timer messages; both run
//! in the loop of [`due`]. Before `put` stores a message, each of the two may redirect it to the topic where it waits.

mod due;
pub(crate) mod schedule;
pub(crate) mod timer;
