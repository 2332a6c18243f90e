//! Lists the queues that orderly consumers hold: by a lock, or by popped messages that are not acknowledged yet.

use std::collections::HashMap;
use std::net::SocketAddr;

use serde::Serialize;

use super::Broker;
use super::pop::order::BlockedQueue;

/// A queue that is reserved for one consumer of a group, for ordered consumption.
#[derive(Debug, Hash, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct QueueLock {
    pub(crate) group: String,
    pub(super) topic: String,
    pub(super) queue_id: i32,
    /// The client that holds the queue. For POP consumption, this is its address if it is not a registered consumer, and
    /// null if the delivery is no longer recorded.
    pub(super) client_id: Option<String>,
    /// When the lock was last renewed or the queue was last popped, in milliseconds since 1970.
    renewed_ms: i64,
    /// When the lock expires unless it is renewed, in milliseconds since 1970.
    expires_ms: i64,
}

impl Broker {
    /// Reads every queue lock that has not expired, sorted by group, topic and queue.
    pub(crate) fn queue_locks(&self) -> Vec<QueueLock> {
        let now_ms = self.clock().now_ms();
        let mut locks: Vec<QueueLock> = self
            .locks
            .all()
            .into_iter()
            .map(|(group, queue, lock)| QueueLock {
                group,
                topic: queue.topic,
                queue_id: queue.queue_id,
                renewed_ms: lock.last_update_ms,
                expires_ms: lock.expires_ms(),
                client_id: Some(lock.client_id.to_string()),
            })
            .filter(|lock| lock.expires_ms >= now_ms)
            .chain(pop_locks(self, now_ms))
            .collect();
        locks.sort_unstable_by(|one, other| {
            let key = |lock: &QueueLock| (lock.group.clone(), lock.topic.clone(), lock.queue_id);
            key(one).cmp(&key(other))
        });
        locks
    }
}

/// Returns the queues that orderly pops hold. Their table names no client, so the last orderly delivery has to.
fn pop_locks(broker: &Broker, now_ms: i64) -> Vec<QueueLock> {
    let blocked = broker.pop.orders.blocked(now_ms);
    let Some(oldest_ms) = blocked.iter().map(|queue| queue.pop_time_ms).min() else { return Vec::new() };
    let events = broker.events.snapshot();
    let receivers: HashMap<_, _> = events
        .orderly_pops()
        .filter(|(event, _)| event.at_ms >= oldest_ms)
        .map(|(event, names)| ((&*names.group, &*names.topic, event.queue_id), (event.at_ms, names.client)))
        .collect();
    let lock = |BlockedQueue { topic, group, queue_id, pop_time_ms, until_ms }| {
        let receiver =
            receivers.get(&(&*group, &*topic, queue_id)).filter(|(at_ms, _)| *at_ms >= pop_time_ms);
        let client_id = receiver.map(|(_, address)| client_name(broker, &group, *address));
        QueueLock { group, topic, queue_id, client_id, renewed_ms: pop_time_ms, expires_ms: until_ms }
    };
    blocked.into_iter().map(lock).collect()
}

/// Returns the id of the group's member at an address, or the address if there is none.
fn client_name(broker: &Broker, group: &str, address: SocketAddr) -> String {
    let id = broker.consumers.with_group(group, |online| {
        let member = online.members.values().find(|member| member.peer.address() == address);
        member.map(|member| member.client_id.clone())
    });
    id.flatten().unwrap_or_else(|| address.to_string())
}
