//! A search's position in a queue. A reset or a deletion makes the queue use its offsets again, which voids the position.

use std::ops::Range;

use crate::broker::Broker;
use crate::store::{PhysicalOffset, QueueOffset};

#[derive(Clone, Copy, Debug)]
pub(super) struct QueueCursor {
    /// The first unread queue offset.
    pub(super) next: i64,
    /// The messages before `next` are before this physical offset, and those of a later queue are not.
    pub(super) log_end: PhysicalOffset,
}

impl QueueCursor {
    /// Says whether the queue still has the message before the cursor. If not, none of its messages has been read.
    pub(super) fn is_valid(self, broker: &Broker, topic: &str, queue_id: i32) -> bool {
        let (min, max) = broker.queue_bounds(topic, queue_id);
        let last_read = || broker.store.queue_entries(topic, queue_id, QueueOffset(self.next - 1), 1).pop();
        (min + 1..=max).contains(&self.next)
            && last_read().is_none_or(|entry| entry.physical_offset < self.log_end)
    }
}

/// Returns the first offset of a queue whose message was stored from `since` on.
pub(super) fn first_from(
    broker: &Broker,
    topic: &str,
    queue_id: i32,
    offsets: Range<i64>,
    since: i64,
) -> i64 {
    let (mut low, mut high) = (offsets.start, offsets.end);
    while since > 0 && low < high {
        let middle = low + (high - low) / 2;
        let entry = broker.store.queue_entries(topic, queue_id, QueueOffset(middle), 1);
        if entry.first().is_some_and(|entry| entry.physical_offset < PhysicalOffset(since)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    low
}
