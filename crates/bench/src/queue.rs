//! The progress of a load in one queue.

use super::load::Outcome;

/// One queue's progress.
#[derive(Clone, Debug)]
#[expect(clippy::struct_field_names, reason = "queue_id is RocketMQ's noun")]
pub(super) struct Queue {
    /// The topic.
    pub(super) topic: String,
    /// The queue.
    pub(super) queue_id: u32,
    /// The next offset to ask for.
    pub(super) offset: i64,
    /// Messages that were read since the beginning of the queue.
    pub(super) seen: u64,
    /// Offset that is consumed and not committed yet; only orderly consumers commit.
    pub(super) consumed: Option<i64>,
}

impl Queue {
    /// Starts at `offset`.
    pub(super) fn new(topic: String, queue_id: u32, offset: i64) -> Self {
        Self { topic, queue_id, offset, seen: 0, consumed: None }
    }

    /// Advances to `next`; returns how many messages the server has examined on the way. The queue has none before `first`.
    pub(super) fn looked_at(&mut self, first: i64, next: i64, outcome: &mut Outcome) -> u64 {
        let count = (next - self.offset.max(first)).max(0).unsigned_abs();
        outcome.messages += count;
        self.seen += count;
        self.offset = next;
        count
    }
}
