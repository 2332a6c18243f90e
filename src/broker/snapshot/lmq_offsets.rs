//! Translates a snapshot's consumer offsets in LMQs, such as lite topics, into those of the restored queues.

use std::collections::HashMap;

use rmq_lite_protocol::lite::lmq_name;

use super::Snapshot;
use crate::broker::offset::split_key;
use crate::store::lmq::{entries_of, is_lmq};
use crate::store::{MessageStore, QueueOffset};
use crate::wire::message::property_name::{INNER_MULTI_DISPATCH, INNER_MULTI_QUEUE_OFFSET, LITE_TOPIC};

/// Returns group, LMQ, queue and new offset of each. Call it before the messages are stored.
pub(super) fn renumber<'a>(
    snapshot: &'a Snapshot,
    store: &MessageStore,
) -> Vec<(&'a str, &'a str, i32, QueueOffset)> {
    let progress = snapshot.progress.iter().filter(|(key, _)| is_lmq(key));
    let progress: Vec<_> =
        progress.filter_map(|(key, queues)| Some((split_key(key)?, *queues.get(&0)?))).collect();
    if progress.is_empty() {
        return Vec::new();
    }
    // The offsets that the snapshot's messages have in each LMQ, ascending.
    let mut listed: HashMap<&str, Vec<i64>> =
        progress.iter().map(|((lmq, _), _)| (*lmq, Vec::new())).collect();
    let mut add = |lmq: &str, offset: Option<i64>| {
        if let Some(offsets) = listed.get_mut(lmq) {
            if offset.zip(offsets.last()).is_some_and(|(offset, last)| offset <= *last) {
                // The LMQ expired and began again, so its groups are past the earlier messages.
                offsets.fill(-1);
            }
            // The messages of a seed file have no offsets, and count from 0.
            offsets.push(offset.unwrap_or_else(|| offsets.last().map_or(0, |last| last + 1)));
        }
    };
    for record in snapshot.decoded() {
        if record.property(INNER_MULTI_QUEUE_OFFSET).is_some() {
            entries_of(&record).for_each(|(lmq, offset)| add(lmq, Some(offset)));
        } else if let Some(name) = record.property(LITE_TOPIC) {
            add(&lmq_name(record.topic, name), None);
        } else if let Some(names) = record.property(INNER_MULTI_DISPATCH) {
            let is_waiting = super::destination(&record) != record.topic;
            names.split(',').filter(|_| !is_waiting).for_each(|lmq| add(lmq, None));
        }
    }
    let renumbered = progress.iter().filter_map(|&((lmq, group), offset)| {
        let (first, offsets) = (store.max_offset_in_queue(lmq, 0).0, &listed[lmq]);
        let consumed = offsets.partition_point(|other| *other < offset) as i64;
        (first > 0 || !offsets.is_empty()).then_some((group, lmq, 0, QueueOffset(first + consumed)))
    });
    renumbered.collect()
}
