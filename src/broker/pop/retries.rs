//! Retries of POP and gRPC consumers, for people: messages whose invisible time a consumer has changed.
//!
//! Only the new receipt is kept here, in memory, so that a person can use it in the consumer's place. Whether it still
//! counts is asked of [`super::revive`] and [`super::order`] at each look, which costs an acknowledgement nothing. What
//! the proxy prolongs for a consumer at work is not among them. Apache has no counterpart.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use super::ack::{ack, change_invisible_time};
use super::log_record::{Key, Redelivery};
use super::order::GroupQueue;
use super::points::Met;
use super::receipt::{ORDERLY, ReceiptHandle};
use super::revive::revive;
use crate::broker::{Broker, name};
use crate::remoting::Refusal;
use crate::store::QueueOffset;
use crate::wire::message::MessageRecord;

/// The receipts of retries, and about as many that no longer wait.
///
/// Lock order: before all other locks of pops, and before those of the store.
#[derive(Default)]
pub(crate) struct Retries(Mutex<State>);

#[derive(Default)]
struct State {
    all: ByTime,
    /// How many were left when those that no longer wait were last dropped.
    left: usize,
}

/// By the time when they are due, and a number that orders those of one time.
type ByTime = BTreeMap<(i64, i64), Arc<Retry>>;

/// A message that a group gets again.
pub(crate) struct Retry {
    key: Key,
    receipt: ReceiptHandle,
    queue_offset: i64,
}

impl Retries {
    /// Keeps the receipt that a consumer has got for a change of the invisible time.
    pub(crate) fn add(
        &self,
        broker: &Broker,
        queue: GroupQueue<'_>,
        receipt: ReceiptHandle,
        queue_offset: i64,
    ) {
        let retry = Arc::new(Retry { key: Key::new(queue, &receipt), receipt, queue_offset });
        let due_ms = receipt.revive_time_ms();
        let State { all, left } = &mut *self.0.lock();
        // A consumer that asks for hours and then acknowledges would otherwise leave its receipts here for hours.
        if all.len() > 2 * *left {
            all.retain(|_, former| former.waits(broker));
            *left = all.len();
        }
        if receipt.revive_queue_id == ORDERLY {
            // `waits` hides a replaced receipt unless it is due at the same time.
            all.extract_if((due_ms, 0)..(due_ms, i64::MAX), |_, former| retry.replaces(former))
                .for_each(drop);
        }
        let last = all.range((due_ms, 0)..(due_ms, i64::MAX)).next_back();
        let number = last.map_or(0, |((_, number), _)| number + 1);
        all.insert((due_ms, number), retry);
    }

    /// Counts the receipts in memory.
    #[cfg(test)]
    pub(super) fn kept(&self) -> usize {
        self.0.lock().all.len()
    }
}

/// Returns the retries that wait now; takes time in proportion to them.
pub(crate) fn waiting(broker: &Broker) -> ByTime {
    let mut all = broker.pop.retries.0.lock().all.clone();
    all.retain(|_, retry| retry.waits(broker));
    all
}

/// Ends the wait of a group's retry: it is never delivered, or with `deliver` now. `None` when no such message waits.
/// Reads the store, and may wait for it.
pub(crate) fn end_wait(
    broker: &Broker,
    topic: &str,
    id: &str,
    group: &str,
    deliver: bool,
) -> Result<Option<()>, Refusal> {
    let has_id = |bytes: Bytes| MessageRecord::decode(&bytes).is_ok_and(|record| record.message_id() == id);
    let found = waiting(broker).into_values().find(|retry| {
        retry.group() == group && retry.topic() == topic && retry.record(broker).is_some_and(has_id)
    });
    let _one_at_a_time = broker.pop.retries.0.lock();
    let Some(retry) = found.filter(|retry| retry.waits(broker)) else { return Ok(None) };
    let Retry { key, receipt, queue_offset } = &*retry;
    if deliver && receipt.revive_queue_id == ORDERLY {
        return change_invisible_time(
            broker,
            retry.group_queue(),
            receipt,
            *queue_offset,
            0,
            Redelivery::Counted,
        )
        .map(|_| Some(()));
    }
    if deliver {
        // A new check point would be revived only after this call.
        let _copying = broker.copying();
        revive(broker, key, *queue_offset)?;
    }
    ack(broker, retry.group_queue(), receipt, &[*queue_offset]).map(|_| Some(()))
}

impl Retry {
    /// Returns the group that gets it.
    pub(crate) fn group(&self) -> &str {
        &self.key.group
    }

    /// Returns the topic that it was first sent to.
    pub(crate) fn topic(&self) -> &str {
        name::normal_topic(&self.key.topic, &self.key.group)
    }

    /// Reads its record.
    pub(crate) fn record(&self, broker: &Broker) -> Option<Bytes> {
        let Key { topic, queue_id, .. } = &self.key;
        let entry = broker.store.queue_entries(topic, *queue_id, QueueOffset(self.queue_offset), 1).pop()?;
        broker.store.read_record(entry.physical_offset).ok()?
    }

    /// Returns how often the group has had it.
    pub(crate) fn times(&self, broker: &Broker, record: &MessageRecord<'_>) -> i32 {
        self.in_order(broker).map_or(record.reconsume_times, |(_, times)| times).saturating_add(1)
    }

    /// Says whether an orderly retry ends another one: a queue is held by one pop, which has one time for each message.
    fn replaces(&self, former: &Self) -> bool {
        let (new, old) = (&self.key, &former.key);
        former.receipt.revive_queue_id == ORDERLY
            && (new.queue_id, &new.topic, &new.group) == (old.queue_id, &old.topic, &old.group)
            && (new.pop_time_ms != old.pop_time_ms || self.queue_offset == former.queue_offset)
    }

    fn waits(&self, broker: &Broker) -> bool {
        let Self { key, receipt, queue_offset } = self;
        let due_ms = receipt.revive_time_ms();
        let is_open = || match receipt.revive_queue_id {
            ORDERLY => self.in_order(broker).is_some_and(|(visible_ms, _)| visible_ms == due_ms),
            queue_id => broker.pop.log.meets(queue_id, key, *queue_offset) == Met::Open,
        };
        let is_stored = || {
            let (begin, end) = broker.queue_bounds(&key.topic, key.queue_id);
            (begin..end).contains(queue_offset)
        };
        due_ms > broker.clock.now_ms() && is_open() && is_stored() && broker.groups.get(&key.group).is_some()
    }

    fn in_order(&self, broker: &Broker) -> Option<(i64, i32)> {
        broker.pop.orders.put_off(self.group_queue(), self.queue_offset, self.receipt.pop_time_ms)
    }

    fn group_queue(&self) -> GroupQueue<'_> {
        GroupQueue { topic: &self.key.topic, group: &self.key.group, queue_id: self.key.queue_id }
    }
}
