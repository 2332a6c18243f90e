//! Moves the progress in the broker's own queues past the records that a reset or restore has hidden.
//!
//! This broker never reads before a queue's first offset, so it needs none of this. An Apache broker that takes over the
//! store sees the hidden records again, and would deliver, check or retry those that the saved progress has not passed.

use super::name::{TRANS_HALF_TOPIC, TRANS_OP_HALF_TOPIC};
use super::pop::revive::REVIVE_GROUP;
use super::{Broker, transaction};
use crate::store::QueueOffset;

impl Broker {
    /// Call it before the progress is saved. A slave has its master's progress.
    pub(super) fn pass_hidden_records(&self) {
        if self.is_slave() {
            return;
        }
        self.schedule.pass_hidden(&self.store, self.clock.now_ms());
        for topic in [TRANS_HALF_TOPIC, TRANS_OP_HALF_TOPIC] {
            self.commit_past_hidden(transaction::GROUP, topic, 0, 0);
        }
        let (topic, queues) = self.pop.log.unread(self);
        for queue_id in 0..queues.len() as i32 {
            // This group commits the last record that it has handled, not the next one.
            self.commit_past_hidden(REVIVE_GROUP, topic, queue_id, -1);
        }
    }

    fn commit_past_hidden(&self, group: &str, topic: &str, queue_id: i32, shift: i64) {
        let first = self.store.min_offset_in_queue(topic, queue_id).0;
        let wanted = QueueOffset(first + shift);
        if first > 0 && self.offsets.query(group, topic, queue_id).is_none_or(|committed| committed < wanted)
        {
            self.offsets.commit(group, topic, queue_id, wanted);
        }
    }
}
