//! Ends the pops of a deleted topic or group. They would count as in flight, block FIFO queues, and revive whichever
//! messages have their offsets when the name is used again.

use super::{Key, acknowledge};
use crate::broker::Broker;

impl Broker {
    /// Ends the pops of a topic whose messages are gone.
    pub(crate) fn discard_pops(&self, topic: &str) {
        self.acknowledge_open(&|key| *key.topic == *topic, &|key| match self.topics.get(topic) {
            // An emptied topic may have a new message in flight already.
            Some(_) => self.store.min_offset_in_queue(topic, key.queue_id).0,
            None => i64::MAX,
        });
        self.pop.orders.clear_topic(topic);
        self.lite.forget_topic(topic);
        self.saving.soon();
    }

    /// Ends the pops of a deleted group, which has read these topics.
    pub(crate) fn discard_pops_of_group(&self, group: &str, topics: &[String]) {
        self.acknowledge_open(&|key| *key.group == *group, &|_| i64::MAX);
        self.pop.orders.clear_group(group, topics);
    }

    /// Acknowledges the selected pops' messages before the offset that `end` returns, in the log too.
    fn acknowledge_open(&self, is_selected: &dyn Fn(&Key) -> bool, end: &dyn Fn(&Key) -> i64) {
        self.pop.times.advance();
        self.pop.log.load_earlier_pops(self);
        for (queue_id, queue) in (0..).zip(&self.pop.log.queues) {
            let open = queue.points.lock().out_where(is_selected);
            let mut refusal = None;
            for (key, mut offsets, due_ms) in open {
                let end = end(&key);
                offsets.retain(|offset| *offset < end);
                if let Err(cause) = acknowledge(self, queue_id, &key, &offsets, due_ms) {
                    queue.points.lock().ack_all(&key, &offsets);
                    refusal = Some(cause);
                }
            }
            if let Some(refusal) = refusal {
                tracing::warn!(
                    cause = refusal.remark,
                    "cannot acknowledge the POP messages of a deleted topic or group; a restart may redeliver them"
                );
            }
        }
    }
}
