//! Finds the offsets of a snapshot's messages in LMQs, such as lite topics.

use std::collections::HashMap;

use rmq_lite_protocol::lite::lmq_name;

use super::Snapshot;
use crate::broker::offset::split_key;
use crate::store::lmq::{entries_of, is_lmq};
use crate::wire::message::property_name::{INNER_MULTI_DISPATCH, INNER_MULTI_QUEUE_OFFSET, LITE_TOPIC};

/// Returns them, ascending, for each LMQ in which a group has an offset or an unacknowledged message.
pub(super) fn listed(snapshot: &Snapshot) -> HashMap<&str, Vec<i64>> {
    let read = snapshot.progress.keys().filter_map(|key| Some(split_key(key)?.0));
    let popped = snapshot.unacknowledged.iter().map(|queue| &*queue.topic);
    let mut listed: HashMap<&str, Vec<i64>> =
        read.chain(popped).filter(|name| is_lmq(name)).map(|lmq| (lmq, Vec::new())).collect();
    if listed.is_empty() {
        return listed;
    }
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
    listed
}
