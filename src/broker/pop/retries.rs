//! Retries of POP and gRPC consumers, for people: messages whose invisible time a consumer has changed.
//!
//! Only the new receipt is kept here, in memory, so that a person can use it in the consumer's place. Whether it still
//! counts is asked of [`super::revive`] and [`super::order`] at each look, which costs an acknowledgement nothing. What
//! the proxy prolongs for a consumer at work is not among them. Apache has no counterpart.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use compact_str::CompactString;
use foldhash::HashSet;
use parking_lot::Mutex;

use super::ack::{ack, change_invisible_time};
use super::log_record::{Key, Redelivery};
use super::order::GroupQueue;
use super::points::Met;
use super::receipt::{ORDERLY, ReceiptHandle};
use super::revive::revive;
use crate::broker::{Broker, name};
use crate::clock::{Alarm, NEVER_MS};
use crate::remoting::Refusal;
use crate::store::QueueOffset;
use crate::wire::message::MessageRecord;

/// The receipts of retries, and about as many that no longer wait.
///
/// Lock order: before all other locks of pops, and before those of the store.
#[derive(Default)]
pub(crate) struct Retries {
    state: Mutex<State>,
    /// An ordered retry was added.
    alarm: Alarm,
}

#[derive(Default)]
struct State {
    all: ByTime,
    /// Those of them that block a queue, until they are due.
    ordered: ByTime,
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
        let State { all, ordered, left } = &mut *self.state.lock();
        // A consumer that asks for hours and then acknowledges would otherwise leave its receipts here for hours.
        if all.len() > 2 * *left {
            all.retain(|_, former| former.waits(broker));
            ordered.retain(|_, former| former.is_open(broker));
            *left = all.len();
        }
        if receipt.revive_queue_id == ORDERLY {
            // `waits` hides a replaced receipt unless it is due at the same time.
            for table in [&mut *all, &mut *ordered] {
                table
                    .extract_if((due_ms, 0)..(due_ms, i64::MAX), |_, former| retry.replaces(former))
                    .for_each(drop);
            }
            insert(ordered, retry.clone());
            self.alarm.ring();
        }
        insert(all, retry);
    }

    /// Counts the receipts in memory.
    #[cfg(test)]
    pub(super) fn kept(&self) -> usize {
        self.state.lock().all.len()
    }
}

fn insert(table: &mut ByTime, retry: Arc<Retry>) {
    let due_ms = retry.receipt.revive_time_ms();
    let last = table.range((due_ms, 0)..(due_ms, i64::MAX)).next_back();
    let number = last.map_or(0, |((_, number), _)| number + 1);
    table.insert((due_ms, number), retry);
}

/// Counts each ordered retry when it is due. It stays in its queue, so nothing else makes a clock advance stop there and wait for
/// the consumer.
pub(in crate::broker) async fn count_ordered_when_due(broker: Arc<Broker>) {
    let retries = &broker.pop.retries;
    let mut sleeper = retries.alarm.sleeper(&broker.clock);
    loop {
        let next_ms = {
            let ordered = &mut retries.state.lock().ordered;
            let later = ordered.split_off(&(broker.clock.now_ms() + 1, 0));
            for _ in std::mem::replace(ordered, later).values().filter(|it| it.has_come_due(&broker)) {
                broker.due.delivered();
            }
            ordered.first_key_value().map_or(NEVER_MS, |((due_ms, _), _)| *due_ms)
        };
        sleeper.sleep_until(next_ms).await;
    }
}

/// The messages whose ordered retries wait, by group, topic, queue and offset.
pub(crate) struct OrderedRetries(HashSet<(CompactString, CompactString, i32, i64)>);

impl OrderedRetries {
    pub(crate) fn of(broker: &Broker) -> Self {
        let state = broker.pop.retries.state.lock();
        let place = |Retry { key, queue_offset, .. }: &Retry| {
            (key.group.clone(), key.topic.clone(), key.queue_id, *queue_offset)
        };
        Self(state.ordered.values().filter(|it| it.waits(broker)).map(|it| place(it)).collect())
    }

    pub(crate) fn has(&self, GroupQueue { group, topic, queue_id }: GroupQueue<'_>, offset: i64) -> bool {
        !self.0.is_empty() && self.0.contains(&(group.into(), topic.into(), queue_id, offset))
    }
}

/// Returns the retries that wait now; takes time in proportion to them.
pub(crate) fn waiting(broker: &Broker) -> ByTime {
    let mut all = broker.pop.retries.state.lock().all.clone();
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
    let _one_at_a_time = broker.pop.retries.state.lock();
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
        let is_stored = || {
            let (begin, end) = broker.queue_bounds(&key.topic, key.queue_id);
            (begin..end).contains(queue_offset)
        };
        receipt.revive_time_ms() > broker.clock.now_ms()
            && self.is_open(broker)
            && is_stored()
            && broker.groups.get(&key.group).is_some()
    }

    /// Says whether its receipt is still the message's latest one, and unacknowledged.
    fn is_open(&self, broker: &Broker) -> bool {
        let due_ms = self.receipt.revive_time_ms();
        match self.receipt.revive_queue_id {
            ORDERLY => self.in_order(broker).is_some_and(|(visible_ms, _)| visible_ms == due_ms),
            queue_id => broker.pop.log.meets(queue_id, &self.key, self.queue_offset) == Met::Open,
        }
    }

    /// Says whether an ordered retry lasted until its time. A waiting pop may have taken the message already.
    fn has_come_due(&self, broker: &Broker) -> bool {
        let Key { group, topic, queue_id, .. } = &self.key;
        let due_ms = self.receipt.revive_time_ms();
        self.in_order(broker).is_none_or(|(visible_ms, _)| visible_ms == due_ms)
            && broker.offsets.query(group, topic, *queue_id).is_some_and(|next| next.0 <= self.queue_offset)
    }

    fn in_order(&self, broker: &Broker) -> Option<(i64, i32)> {
        broker.pop.orders.put_off(self.group_queue(), self.queue_offset, self.receipt.pop_time_ms)
    }

    fn group_queue(&self) -> GroupQueue<'_> {
        GroupQueue { topic: &self.key.topic, group: &self.key.group, queue_id: self.key.queue_id }
    }
}
