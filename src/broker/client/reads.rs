//! Which queues the members of a group read.
//!
//! Clients share the queues among themselves and do not tell the broker, so this is taken from the deliveries among the
//! latest events. Apache has no counterpart.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::net::SocketAddr;

use crate::broker::Broker;
use crate::broker::event::{Delivery, NOBODY};

/// What one client was given.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reads {
    /// Whether it has popped the latest messages that it got of a queue.
    pub(crate) pops: bool,
    /// Queues by topic.
    pub(crate) queues: BTreeMap<String, BTreeSet<i32>>,
}

impl Broker {
    /// Returns what the clients of a group read, by their addresses. A queue that is pulled counts only for the client
    /// that got its latest messages, unless the group broadcasts. [`NOBODY`] stands for the clients that have left.
    pub(crate) fn reads_of(&self, group: &str) -> HashMap<SocketAddr, Reads> {
        let (events, broadcasts) = (self.events.snapshot(), !self.keeps_offsets_of(group));
        let deliveries = events.deliveries().filter(|delivery| *delivery.names.group == *group);
        let (mut all, mut seen) = (HashMap::<_, Reads>::new(), HashSet::new());
        for Delivery { event, names, has_left, .. } in deliveries {
            let is_latest = seen.insert((&names.topic, event.queue_id));
            if is_latest || broadcasts || event.popped {
                let reads = all.entry(if has_left { NOBODY } else { names.client }).or_default();
                let is_new = reads.queues.entry(names.topic.to_string()).or_default().insert(event.queue_id);
                reads.pops |= is_new && event.popped;
            }
        }
        all
    }
}
