//! Where lite groups are in the lite topic of a message.
//!
//! The ledger has deliveries and acknowledgements under the message's place in the parent topic. But a lite group has no offsets
//! there, so its offset in the lite topic says whether it has passed the message.

use std::collections::HashMap;
use std::sync::Arc;

use rmq_lite_protocol::lite::lmq_name;
use rmq_lite_protocol::message_type::{lite_topic_of, lmq_positions_of};

use crate::broker::Broker;
use crate::broker::event::ReadOutcome;
use crate::store::QueueOffset;
use crate::wire::message::MessageRecord;

/// The most messages of one lite topic in a delivery.
const BATCH_MAX: i64 = 32;

/// Where a lite group is, relative to one message of its parent topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LitePosition {
    /// The message is in no lite topic, so the group never receives it.
    Outside,
    /// The group neither subscribes to the lite topic nor has an offset in it.
    Unsubscribed,
    /// The group has yet to receive the message.
    Before,
    /// The message may be in the batch that is in flight.
    InBatch,
    /// The group's offset is past the message, or the lite topic has expired.
    Past,
}

impl LitePosition {
    /// Drops an outcome from the ledger that an offset reset or the end of an invisible time has undone.
    pub(super) fn current(self, outcome: Option<ReadOutcome>) -> Option<ReadOutcome> {
        outcome.filter(|outcome| match outcome {
            // `rmq-lite consume` pulls from the parent's queues, whatever the group is.
            ReadOutcome::Pulled | ReadOutcome::Committed => true,
            ReadOutcome::Popped => self == Self::InBatch,
            _ => matches!(self, Self::InBatch | Self::Past),
        })
    }
}

/// Finds the positions of lite groups for a batch of messages.
pub(super) struct LitePositions<'a> {
    broker: &'a Broker,
    parents: HashMap<Arc<str>, Option<String>>,
}

impl<'a> LitePositions<'a> {
    pub(super) fn new(broker: &'a Broker) -> Self {
        Self { broker, parents: HashMap::new() }
    }

    /// Returns `None` unless the group is bound to the message's topic.
    pub(super) fn of(&mut self, group: &Arc<str>, record: &MessageRecord<'_>) -> Option<LitePosition> {
        let broker = self.broker;
        let parent = self.parents.entry(group.clone()).or_insert_with(|| broker.parent_topic_of(group));
        if parent.as_deref() != Some(record.topic) {
            return None;
        }
        let Some(name) = lite_topic_of(record) else { return Some(LitePosition::Outside) };
        let lmq = lmq_name(record.topic, name);
        let Some((_, Some(offset))) = lmq_positions_of(record).find(|(other, _)| *other == lmq) else {
            return Some(LitePosition::Outside);
        };
        let entry = broker.store.queue_entries(&lmq, 0, QueueOffset(offset), 1).pop();
        if entry.is_none_or(|entry| entry.physical_offset.0 != record.physical_offset) {
            return Some(LitePosition::Past);
        }
        let view = broker.lite_topic_for(record.topic, name, vec![group.to_string()]);
        let Some(progress) = view.groups.first() else {
            return Some(LitePosition::Unsubscribed);
        };
        Some(match offset - progress.offset.unwrap_or(view.min_offset) {
            ..0 => LitePosition::Past,
            0..BATCH_MAX if progress.in_flight > 0 => LitePosition::InBatch,
            _ => LitePosition::Before,
        })
    }
}
