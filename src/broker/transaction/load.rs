//! Finds the undecided half messages at a start, by reading both queues from the saved offsets to their ends.
//!
//! Flows in: the half messages and the records of decisions in the store, written by us or by an Apache broker of any
//! version. Flows out: the table. A half message that was committed but not recorded, because the process was killed
//! between the two, is found by its unique key in the index, and recorded now.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};

use super::{GROUP, HalfTable, QUEUE_ID, SAME_KEY_MAX, Stored};
use crate::broker::Broker;
use crate::broker::name::{SCHEDULE_TOPIC, TIMER_TOPIC, TRANS_HALF_TOPIC, TRANS_OP_HALF_TOPIC};
use crate::store::{GetMessageStatus, QueueOffset, ReadLimits};
use crate::wire::message::property_name::{REAL_TOPIC, UNIQ_KEY};
use crate::wire::message::{MessageRecord, sys_flag};

/// Most messages that are read from a queue at once.
const READ_MAX: usize = 256;

impl Broker {
    /// Fills the table from the store.
    pub(in super::super) fn load_transactions(&self) {
        self.load_transactions_locked(&mut self.transactions.lock());
    }

    /// Does the same for a caller that holds the lock.
    pub(in super::super) fn load_transactions_locked(&self, state: &mut super::State) {
        state.started_ms = self.clock.now_ms();
        state.asleep_until_ms = i64::MAX;
        // A member of a Raft group may have led before, and its last decisions may have been truncated since.
        (state.outcomes, state.resends) = Default::default();
        for counts in state.counts.values_mut() {
            counts.undecided = 0;
        }
        if self.slave().is_some() {
            return;
        }
        let (half_from, op_from) =
            (self.kept_offset(TRANS_HALF_TOPIC), self.kept_offset(TRANS_OP_HALF_TOPIC));
        let mut table = HalfTable::starting_at(half_from, op_from);
        let mut done = HashSet::new();
        self.each_of_queue(TRANS_OP_HALF_TOPIC, op_from, |op| {
            let named: Vec<i64> = named_offsets(op.body).filter(|offset| *offset >= half_from).collect();
            table.op_written(op.queue_offset, named.iter().copied().max().unwrap_or(-1));
            done.extend(named);
        });
        let mut unrecorded = Vec::new();
        // By hash, because there may be a million keys of 32 KB each.
        let (hasher, mut by_key) = (RandomState::new(), HashMap::<u64, i64>::new());
        let keys = self.keys();
        self.each_of_queue(TRANS_HALF_TOPIC, half_from, |record| {
            let stored = Stored::of(record);
            // A copy made by Apache has the number of checks, but does not name the half message that it replaces.
            let key = hasher.hash_one((record.property(UNIQ_KEY).unwrap_or_default(), record.born_timestamp));
            if stored.check_times > 0
                && stored.origin == record.queue_offset
                && let Some(former) = by_key.remove(&key)
            {
                table.remove(former);
            }
            if done.contains(&record.queue_offset) {
                table.passed(record.queue_offset);
            } else if is_committed(self, &record, stored.origin) {
                table.passed(record.queue_offset);
                unrecorded.push((record.queue_offset, record.store_host));
            } else {
                table.add(record.queue_offset, stored.half(stored.due_ms(&keys, state.started_ms)));
                by_key.insert(key, record.queue_offset);
            }
        });
        for (_, half) in table.all() {
            // Reading every record again is cheap, because a start finds few undecided ones.
            let bytes = super::read(self, half.physical_offset).ok().flatten();
            let record = bytes.as_ref().and_then(|bytes| MessageRecord::decode(bytes).ok());
            let topic = record.as_ref().and_then(|record| record.property(REAL_TOPIC));
            state.count(topic, |counts| counts.undecided += 1);
        }
        state.table = table;
        for (queue_offset, store_host) in unrecorded {
            tracing::info!(queue_offset, "recovered a transaction that was committed just before a crash");
            if let Err(refusal) = super::write_op(self, state, queue_offset, store_host) {
                tracing::warn!(queue_offset, remark = refusal.remark, "cannot record a transaction commit");
            }
        }
        if state.table.len() > 0 {
            tracing::info!(undecided = state.table.len(), "loaded half messages of open transactions");
        }
        // The task that checks runs already when a snapshot was brought back.
        self.transactions.alarm.ring();
    }

    /// Returns the offset from which a queue is to be read: the saved one, within the queue's bounds.
    fn kept_offset(&self, topic: &str) -> i64 {
        let (min, max) = self.queue_bounds(topic, QUEUE_ID);
        match self.offsets.query(GROUP, topic, QUEUE_ID) {
            // The saved offset can be past messages that never reached the disk.
            Some(kept) if kept.0 > max => {
                self.offsets.commit(GROUP, topic, QUEUE_ID, QueueOffset(max));
                self.saving.soon();
                max
            }
            Some(kept) => kept.0.max(min),
            None => min,
        }
    }

    fn each_of_queue(&self, topic: &str, from: i64, mut visit: impl FnMut(MessageRecord<'_>)) {
        let mut next = QueueOffset(from);
        loop {
            let limits = ReadLimits::messages(READ_MAX);
            let outcome = self.store.read(topic, QUEUE_ID, next, &limits, &|_| true, None);
            for bytes in &outcome.records {
                for record in MessageRecord::decode_all(bytes).flatten() {
                    visit(record);
                }
            }
            let goes_on = matches!(
                outcome.status,
                GetMessageStatus::Found
                    | GetMessageStatus::MessageWasRemoving
                    | GetMessageStatus::OffsetTooSmall
            );
            if !goes_on || outcome.next_begin_offset <= next {
                return;
            }
            next = outcome.next_begin_offset;
        }
    }
}

/// Reads the queue offsets in a record of decisions: one number (4.x) or several, each followed by a comma.
fn named_offsets(body: &[u8]) -> impl Iterator<Item = i64> + '_ {
    let numbers = body.split(|byte| *byte == b',');
    numbers.filter_map(|text| std::str::from_utf8(text).ok()?.parse().ok())
}

/// Says whether any copy of a half message was committed: its message is in the log, delivered, delayed or deleted.
pub(super) fn is_committed(broker: &Broker, half: &MessageRecord<'_>, origin: i64) -> bool {
    let (Some(topic), Some(key)) = (half.property(REAL_TOPIC), half.property(UNIQ_KEY)) else { return false };
    [topic, SCHEDULE_TOPIC, TIMER_TOPIC].into_iter().any(|topic| {
        broker.store.ever_indexed(topic, key, 2 * SAME_KEY_MAX).any(|bytes| {
            MessageRecord::decode(&bytes).is_ok_and(|message| {
                message.property(UNIQ_KEY) == Some(key)
                    && sys_flag::transaction_type(message.sys_flag) == sys_flag::TRANSACTION_COMMIT
                    && origin_of(broker, message.prepared_transaction_offset) == Some(origin)
            })
        })
    })
}

fn origin_of(broker: &Broker, at: i64) -> Option<i64> {
    let bytes = super::read(broker, at).ok().flatten()?;
    let record = MessageRecord::decode(&bytes).ok().filter(|record| record.topic == TRANS_HALF_TOPIC)?;
    Some(Stored::of(record).origin)
}
