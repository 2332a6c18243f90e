//! Recent pulls from beyond a queue's end, for the doctor. The response moves such a consumer to that end, past messages that it may
//! never have received, and afterwards its offsets look right.

use std::collections::VecDeque;

use parking_lot::Mutex;

use super::Broker;
use super::name::is_system_group;
use crate::store::{PhysicalOffset, QueueOffset};

/// Most pulls that are kept; the oldest give way.
const OVERFLOWS_MAX: usize = 200;

/// A pull from beyond the end of its queue.
#[derive(Clone)]
pub(super) struct OffsetOverflow {
    pub(super) group: String,
    pub(super) topic: String,
    pub(super) queue_id: i32,
    pub(super) requested: QueueOffset,
    /// The queue's max offset at that time.
    pub(super) end: QueueOffset,
    /// The log's end at that time, which tells the queue's messages from those of a recreated topic.
    pub(super) log_end: PhysicalOffset,
}

/// The latest such pull of each group and queue, oldest first.
#[derive(Default)]
pub(super) struct OffsetOverflows(Mutex<VecDeque<OffsetOverflow>>);

impl OffsetOverflows {
    pub(super) fn all(&self) -> Vec<OffsetOverflow> {
        self.0.lock().iter().cloned().collect()
    }

    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }
}

impl Broker {
    /// Records that a consumer has asked for the offset `requested`, and is moved back to `end`.
    #[cold]
    pub(super) fn offset_overflowed(
        &self,
        (group, topic, queue_id): (&str, &str, i32),
        requested: QueueOffset,
        end: QueueOffset,
    ) {
        if is_system_group(group) {
            return;
        }
        let log_end = self.store.max_physical_offset();
        let mut all = self.offset_overflows.0.lock();
        all.retain(|old| (&*old.group, &*old.topic, old.queue_id) != (group, topic, queue_id));
        if all.len() == OVERFLOWS_MAX {
            all.pop_front();
        }
        let (group, topic) = (group.to_owned(), topic.to_owned());
        all.push_back(OffsetOverflow { group, topic, queue_id, requested, end, log_end });
    }
}
