//! Lists the queues that orderly consumers hold: by a lock, or by popped messages that are not acknowledged yet.

use std::collections::HashMap;

use serde::Serialize;

use super::Broker;
use super::event::Delivery;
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
    let mut latest = HashMap::new();
    for it in events.deliveries().filter(|it| it.is_orderly_pop && it.event.at_ms >= oldest_ms) {
        latest.entry((&*it.names.group, &*it.names.topic, it.event.queue_id)).or_insert(it);
    }
    let lock = |BlockedQueue { topic, group, queue_id, pop_time_ms, until_ms }| {
        let delivery = latest.get(&(&*group, &*topic, queue_id)).filter(|it| it.event.at_ms >= pop_time_ms);
        let client_id = delivery.map(|delivery| receiver_name(broker, delivery));
        QueueLock { group, topic, queue_id, client_id, renewed_ms: pop_time_ms, expires_ms: until_ms }
    };
    blocked.into_iter().map(lock).collect()
}

/// Returns the client ID of a delivery's receiver, or its address if it is no member of the group.
fn receiver_name(broker: &Broker, delivery: &Delivery<'_>) -> String {
    let address = delivery.names.client;
    let id = broker.consumers.with_group(&delivery.names.group, |online| {
        let member = online.members.values().find(|member| member.peer.address() == address);
        member.filter(|_| !delivery.has_left).map(|member| member.client_id.clone())
    });
    id.flatten().unwrap_or_else(|| address.to_string())
}
