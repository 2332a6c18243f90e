//! Loads the pops of the previous run, so that their unacknowledged messages count as in flight after a start.
//!
//! Until its invisible time is nearly over, a check point and its acknowledgements exist only as timers. They are read
//! once, before the revive log is followed; the first caller that needs the table loads it, and the others wait.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use super::{Points, ReviveLog, is_valid, restored_due_ms};
use crate::broker::name::TIMER_TOPIC;
use crate::broker::pop::log_record::{CHECK_POINT_TAG, LogRecord};
use crate::broker::{Broker, name, retry};
use crate::lifecycle::blocking;
use crate::store::QueueOffset;
use crate::wire::message::{MessageRecord, property_name};

/// Whether earlier pops are still to be loaded.
///
/// Lock order: `loading` comes before the locks of the timers and of the tables.
#[derive(Default)]
pub(super) struct EarlierPops {
    is_pending: AtomicBool,
    loading: Mutex<()>,
}

impl EarlierPops {
    /// Notes that the broker starts, or becomes the leader.
    pub(super) fn expect(&self, broker: &Broker) {
        let (min, max) = broker.queue_bounds(TIMER_TOPIC, 0);
        self.is_pending.store(min < max, Ordering::SeqCst);
    }

    /// Ends a load that may be running. Call it before the tables are cleared.
    pub(super) fn discard(&self) {
        self.is_pending.store(false, Ordering::SeqCst);
    }

    fn is_pending(&self) -> bool {
        self.is_pending.load(Ordering::SeqCst)
    }
}

impl ReviveLog {
    /// Returns when the pops from before the start are in the tables. Blocks only just after a start.
    pub(crate) fn load_earlier_pops(&self, broker: &Broker) {
        if !self.earlier.is_pending() {
            return;
        }
        blocking(|| {
            let _loading = self.earlier.loading.lock();
            if self.earlier.is_pending() {
                self.load(broker);
                self.earlier.discard();
            }
        });
    }

    fn load(&self, broker: &Broker) {
        let (waiting, end) = broker.timers.internal(broker);
        let now_ms = broker.clock.now_ms();
        let mut acks = Vec::new();
        for offset in waiting {
            self.with_timer(broker, offset, |points, record| {
                if record.property(property_name::TAGS) != Some(CHECK_POINT_TAG) {
                    acks.push(offset);
                } else if let Some(LogRecord::CheckPoint { key, offsets, visible_ms }) =
                    LogRecord::decode(record)
                    && is_valid(&offsets)
                {
                    broker.pop.times.advance_past(key.pop_time_ms, now_ms);
                    points.add_earlier(&key, &offsets, restored_due_ms(visible_ms, now_ms));
                }
            });
        }
        // An acknowledgement that came during the first pass may have missed its check point.
        let stored_since = (end.0..broker.store.max_offset_in_queue(TIMER_TOPIC, 0).0).map(QueueOffset);
        for offset in acks.into_iter().chain(stored_since) {
            self.with_timer(broker, offset, |points, record| {
                if let Some(LogRecord::Ack { key, offsets }) = LogRecord::decode(record) {
                    broker.pop.times.advance_past(key.pop_time_ms, now_ms);
                    points.ack_all(&key, &offsets);
                }
            });
        }
    }

    /// Calls `apply` with a timer of this log and the table of its queue.
    fn with_timer(
        &self,
        broker: &Broker,
        offset: QueueOffset,
        apply: impl FnOnce(&mut Points, &MessageRecord<'_>),
    ) {
        if let Some(entry) = broker.store.queue_entries(TIMER_TOPIC, 0, offset, 1).pop()
            && let Ok(Some(bytes)) = broker.store.read_record(entry.physical_offset)
            && let Ok(record) = MessageRecord::decode(&bytes)
            && self.is_for(&record)
            && let Some(queue_id) = record.property(property_name::REAL_QID).and_then(|id| id.parse().ok())
            && let Some(queue) = self.queue(queue_id)
        {
            let mut points = queue.points.lock();
            // Checked under the table's lock: nothing is added to a table that a reset has cleared.
            if self.earlier.is_pending() {
                apply(&mut points, &record);
            }
        }
    }
}

/// Restores the retry topics and offsets of an earlier pop's group. A kill can lose them right after its first retry.
pub(super) fn restore_retry_topics(broker: &Broker, group: &str, popped_topic: &str) {
    let _no_reset = broker.copying();
    if broker.groups.get(group).is_none() {
        return;
    }
    let has_messages = |topic: &str| {
        let (min, max) = broker.queue_bounds(topic, 0);
        min < max
    };
    let topics = name::retry_topics(name::normal_topic(popped_topic, group), group);
    for topic in topics.iter().filter(|topic| has_messages(topic)) {
        retry::begin(broker, group, topic, 1);
    }
}
