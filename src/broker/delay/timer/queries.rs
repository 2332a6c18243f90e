//! Lists and counts the waiting timers. Each query first reads the timers that the task has not read yet, so a message
//! counts as soon as it is stored, also just after a start. All of them may wait for the store.

use parking_lot::MutexGuard;
use std::collections::BTreeMap;

use super::{State, Timers, read_new};
use crate::broker::Broker;
use crate::broker::delay::DuePosition;
use crate::broker::name::{TIMER_TOPIC, is_system_topic};
use crate::collect::CollectTree as _;
use crate::store::QueueOffset;
use crate::wire::message::{MessageRecord, property_name};

impl Timers {
    /// Returns each timer of a user's message, in no order; cancelled ones too.
    pub(crate) fn of_users(&self, broker: &Broker) -> Vec<DuePosition> {
        self.up_to_date(broker)
            .waiting
            .of_users()
            .map(|timer| DuePosition { due_ms: timer.due_ms, queue_offset: QueueOffset(timer.offset) })
            .collect()
    }

    /// Says whether a user's timer still waits, and is not cancelled.
    pub(crate) fn will_deliver(&self, broker: &Broker, record: &MessageRecord<'_>) -> bool {
        let waiting = &self.up_to_date(broker).waiting;
        waiting.is_wanted(record) && waiting.of_users().any(|timer| timer.offset == record.queue_offset)
    }

    /// Returns the queue offsets of the broker's own timers, and the first offset that is not read yet. Reads them in any
    /// role, because a new Raft leader asks before it counts as the master.
    pub(crate) fn internal(&self, broker: &Broker) -> (Vec<QueueOffset>, QueueOffset) {
        let waiting = &self.read_while(broker, || true).waiting;
        let offsets = waiting.offsets().into_iter().filter(|offset| waiting.is_internal(*offset));
        (offsets.map(QueueOffset).collect(), QueueOffset(waiting.next_unread()))
    }

    /// Counts users' messages that will be delivered, by the topic that they will be stored in.
    pub(crate) fn by_topic(&self, broker: &Broker) -> BTreeMap<String, usize> {
        self.by_topic_where(broker, &|_| true)
    }

    /// Does the same for some topics. If they have no timers, no record is read, however many were recalled elsewhere.
    pub(crate) fn by_topic_where(
        &self,
        broker: &Broker,
        is_meant: &dyn Fn(&str) -> bool,
    ) -> BTreeMap<String, usize> {
        let state = self.up_to_date(broker);
        let counts =
            state.waiting.counts().iter().filter(|(topic, _)| !is_system_topic(topic) && is_meant(topic));
        let mut counts: BTreeMap<String, usize> = counts
            .map(|(topic, (count, _))| (topic.clone(), usize::try_from(*count).unwrap_or(0)))
            .collect_tree();
        if counts.is_empty() {
            return counts;
        }
        for offset in state.waiting.maybe_unwanted() {
            if let Some(entry) = broker.store.queue_entries(TIMER_TOPIC, 0, QueueOffset(offset), 1).pop()
                && let Ok(Some(bytes)) = broker.store.read_record(entry.physical_offset)
                && let Ok(record) = MessageRecord::decode(&bytes)
                && !state.waiting.is_wanted(&record)
                && let Some(count) =
                    record.property(property_name::REAL_TOPIC).and_then(|it| counts.get_mut(it))
            {
                *count = count.saturating_sub(1);
            }
        }
        counts
    }

    /// Counts the timers that are due at `until_ms` and not delivered: those of users, and the broker's own.
    pub(crate) fn overdue(&self, broker: &Broker, until_ms: i64) -> (usize, usize) {
        let waiting = &self.up_to_date(broker).waiting;
        if waiting.first_ms().is_none_or(|first_ms| first_ms > until_ms) {
            return (0, 0);
        }
        let of_users = waiting.of_users().filter(|timer| timer.due_ms <= until_ms).count();
        (of_users, waiting.count_due(until_ms) - of_users)
    }

    /// Locks the state, which on a master has every stored timer. A slave takes its progress from its master.
    fn up_to_date(&self, broker: &Broker) -> MutexGuard<'_, State> {
        self.read_while(broker, || !broker.is_slave())
    }

    /// Reads the timers that are stored now, a batch at a time, and locks the state.
    fn read_while(&self, broker: &Broker, may_read: impl Fn() -> bool) -> MutexGuard<'_, State> {
        let end = broker.store.max_offset_in_queue(TIMER_TOPIC, 0).0;
        loop {
            let mut state = self.lock();
            // Nothing may change after the last save.
            let is_active = self.enabled && may_read() && !broker.is_stopping();
            if !is_active || state.waiting.next_unread() >= end {
                return state;
            }
            // The arrival of these timers has woken the task already.
            if !read_new(&mut state, broker, broker.clock.now_ms()).1 {
                return state;
            }
        }
    }
}
