//! Duplicate deliveries of popped messages under `rmq-lite run --chaos`.
//!
//! The broker acts as if an acknowledgement had been lost and the invisible time were over: the message comes again at once,
//! as a retry or, for an orderly group, as the next one of its queue.

use std::borrow::Cow;

use rmq_lite_system::chaos::{Chaos, Delivery, Kind};

use super::ack::{Changed, change_invisible_time};
use super::log_record::{Key, Redelivery};
use super::order::GroupQueue;
use super::points::Met;
use super::receipt::{ORDERLY, ReceiptHandle};
use super::revive::revive;
use crate::broker::Broker;
use crate::broker::chaos::record_duplicate;
use crate::broker::event::ReadOutcome;
use crate::store::QueueOffset;
use crate::wire::message::MessageRecord;

impl Broker {
    /// Duplicates the picked messages among those that a client acknowledges; returns the offsets to acknowledge.
    #[inline]
    pub(super) fn chaos_before_ack<'a>(
        &self,
        queue: GroupQueue<'_>,
        receipt: &ReceiptHandle,
        offsets: &'a [i64],
    ) -> Cow<'a, [i64]> {
        let Some(chaos) = self.faults.chaos() else { return Cow::Borrowed(offsets) };
        // An unordered message is acknowledged all the same, because its duplicate is a copy in the retry topic.
        let is_acknowledged = |offset: &i64| {
            duplicate(self, chaos, queue, receipt, *offset).is_none() || receipt.revive_queue_id != ORDERLY
        };
        offsets.iter().copied().filter(is_acknowledged).collect()
    }
}

/// Delivers a message again if it is picked; `None` if it is not.
#[cold]
fn duplicate(
    broker: &Broker,
    chaos: &Chaos,
    queue: GroupQueue<'_>,
    receipt: &ReceiptHandle,
    offset: i64,
) -> Option<()> {
    let GroupQueue { topic, group, queue_id } = queue;
    let entry = broker.store.queue_entries(topic, queue_id, QueueOffset(offset), 1).pop()?;
    let bytes = broker.store.read_record(entry.physical_offset).ok()??;
    let record = MessageRecord::decode(&bytes).ok()?;
    let read = broker.events.entry(group, &record);
    if read.is_repeated || broker.chaos_for(group, topic).is_none() {
        chaos.set_duplicate_pending(group, &record.message_id(), false);
        return None;
    }
    // A duplicate counts as a retry, and must not turn a consumed message into a dead letter.
    let has_retry_left = record.reconsume_times < broker.group_config_or_default(group).retry_max_times;
    if !has_retry_left || read.outcome != Some(ReadOutcome::Popped) || read.is_discarded(&record) {
        return None;
    }
    let ordinal = broker.ordinal(&record);
    let delivery = || Delivery { group: group.to_owned(), member: None, topic: topic.to_owned(), ordinal };
    if !chaos.picks(Kind::Duplicate, ordinal) || !chaos.affects_once(Kind::Duplicate, &delivery(), 0) {
        return None;
    }
    // Set first: another consumer may acknowledge the duplicate at once.
    chaos.set_duplicate_pending(group, &record.message_id(), true);
    let is_repeated = if receipt.revive_queue_id == ORDERLY {
        matches!(
            change_invisible_time(broker, queue, receipt, offset, 0, Redelivery::Counted),
            Ok(Changed::To(_))
        )
    } else {
        let (key, _copying) = (Key::new(queue, receipt), broker.copying());
        broker.pop.log.meets(receipt.revive_queue_id, &key, offset) == Met::Open
            && revive(broker, &key, offset).is_ok()
    };
    if !is_repeated {
        chaos.set_duplicate_pending(group, &record.message_id(), false);
        return None;
    }
    record_duplicate(chaos, group, ordinal, &record);
    Some(())
}
