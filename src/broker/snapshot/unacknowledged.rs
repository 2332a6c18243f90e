//! Finds the messages that groups have popped and not acknowledged, from the check points and acknowledgements in the store.
//!
//! The table of check points in memory is not enough for that: a check point from before the last start stays a timer
//! message until its invisible time ends.

use std::collections::{BTreeMap, HashMap};

use serde::{Deserialize, Serialize};

use crate::broker::pop::log_record::{Key, LogRecord};
use crate::wire::message::MessageRecord;

/// The messages of one queue that a group has received but not acknowledged, although its committed offset is past them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Unacknowledged {
    pub(crate) topic: String,
    pub(crate) group: String,
    pub(crate) queue_id: i32,
    /// Queue offsets, ascending.
    pub(crate) offsets: Vec<i64>,
}

/// Check points and acknowledgements, added in any order.
#[derive(Default)]
pub(crate) struct PopLedger {
    popped: HashMap<Key, Vec<i64>>,
    /// Acknowledgements that came before their check point.
    acked: HashMap<Key, Vec<i64>>,
}

impl PopLedger {
    /// Starts with the check points in memory, which take precedence over their records.
    pub(crate) fn with(popped: Vec<(Key, Vec<i64>)>) -> Self {
        Self { popped: popped.into_iter().collect(), acked: HashMap::new() }
    }

    /// Adds a record of the revive log, or the timer message that will become one.
    pub(crate) fn add(&mut self, record: &MessageRecord<'_>) {
        match LogRecord::decode(record) {
            Some(LogRecord::CheckPoint { key, offsets, .. }) => {
                self.popped.entry(key).or_insert(offsets);
            }
            Some(LogRecord::Ack { key, offsets }) => match self.popped.get_mut(&key) {
                Some(open) => open.retain(|offset| !offsets.contains(offset)),
                None => self.acked.entry(key).or_default().extend(offsets),
            },
            None => {}
        }
    }

    /// Drops the check point in this record, whose messages were all acknowledged or retried.
    pub(crate) fn settle(&mut self, record: &MessageRecord<'_>) {
        if let Some(LogRecord::CheckPoint { key, .. }) = LogRecord::decode(record) {
            self.popped.remove(&key);
        }
    }

    /// Returns the unacknowledged messages by topic, group and queue.
    pub(crate) fn finish(self) -> Vec<Unacknowledged> {
        let mut queues = BTreeMap::<_, Vec<i64>>::new();
        for (key, mut offsets) in self.popped {
            if let Some(acked) = self.acked.get(&key) {
                offsets.retain(|offset| !acked.contains(offset));
            }
            if !offsets.is_empty() {
                queues.entry((key.topic, key.group, key.queue_id)).or_default().extend(offsets);
            }
        }
        let queues = queues.into_iter().map(|((topic, group, queue_id), mut offsets)| {
            offsets.sort_unstable();
            offsets.dedup();
            Unacknowledged { topic: topic.to_string(), group: group.to_string(), queue_id, offsets }
        });
        queues.collect()
    }
}
