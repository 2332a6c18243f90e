//! `/locks`: queues that clients of orderly groups hold.

use std::collections::HashMap;
use std::net::SocketAddr;

use axum::extract::State;
use axum::http::Method;
use serde::Serialize;

use super::{Found, Resource, Shared, of_broker};
use crate::broker::Broker;
use crate::broker::event::What;
use crate::broker::pop::order::BlockedQueue;

pub(super) fn resource() -> Resource {
    Resource::new().on(Method::GET, "/locks", "Queues that clients of orderly groups hold: by a lock, or by messages that they have popped and not finished", locks)
}

/// Lists the queues that orderly consumers hold.
async fn locks(State(shown): Shared) -> Found<Vec<QueueLock>> {
    of_broker(shown, queue_locks).await
}

/// A queue that only one client of an orderly group may consume for now.
#[derive(Debug, Hash, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct QueueLock {
    group: String,
    topic: String,
    queue_id: i32,
    client_id: Option<String>,
    renewed_ms: i64,
    expires_ms: i64,
}

/// Reads every queue lock that has not expired, sorted by group, topic and queue.
pub(super) fn queue_locks(broker: &Broker) -> Vec<QueueLock> {
    let now_ms = broker.clock().now_ms();
    let mut locks: Vec<QueueLock> = broker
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
        .chain(pop_locks(broker, now_ms))
        .collect();
    locks.sort_unstable_by(|one, other| {
        let key = |lock: &QueueLock| (lock.group.clone(), lock.topic.clone(), lock.queue_id);
        key(one).cmp(&key(other))
    });
    locks
}

/// Returns the queues that orderly pops hold. Their table names no client, so the event of the delivery has to.
fn pop_locks(broker: &Broker, now_ms: i64) -> Vec<QueueLock> {
    let blocked = broker.pop.orders.blocked(now_ms);
    let Some(oldest_ms) = blocked.iter().map(|queue| queue.pop_time_ms).min() else { return Vec::new() };
    let events = broker.events.snapshot();
    let receivers: HashMap<_, _> = events
        .all()
        .filter(|(event, _)| event.what == What::Delivered && event.at_ms >= oldest_ms)
        .map(|(event, names)| ((&*names.group, &*names.topic, event.queue_id, event.at_ms), names.client))
        .collect();
    let lock = |BlockedQueue { topic, group, queue_id, pop_time_ms, until_ms }| {
        let receiver = receivers.get(&(&*group, &*topic, queue_id, pop_time_ms));
        let client_id = receiver.map(|address| client_name(broker, &group, *address));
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
