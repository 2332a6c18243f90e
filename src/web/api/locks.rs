//! `/locks`: queues that clients of orderly groups hold.

use axum::extract::State;
use axum::routing::get;
use serde::Serialize;

use super::{Found, Resource, Shared, of_broker};
use crate::broker::Broker;

pub(super) fn resource() -> Resource {
    Resource { routes: vec![("/locks", get(locks))], openapi: OPENAPI }
}

/// Lists the queues that orderly consumers hold.
async fn locks(State(shown): Shared) -> Found<Vec<QueueLock>> {
    of_broker(shown, queue_locks).await
}

/// A queue that only one client of an orderly group may consume for now.
#[derive(Debug, Hash, Serialize)]
pub(super) struct QueueLock {
    group: String,
    topic: String,
    queue_id: i32,
    client_id: String,
    renewed_ms: i64,
    expires_ms: i64,
}

/// Reads every queue lock that has not expired, sorted by group, topic and queue.
pub(super) fn queue_locks(broker: &Broker) -> Vec<QueueLock> {
    let now_ms = broker.clock.now_ms();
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
            client_id: lock.client_id.to_string(),
        })
        .filter(|lock| lock.expires_ms >= now_ms)
        .collect();
    locks.sort_unstable_by(|one, other| {
        let key = |lock: &QueueLock| (lock.group.clone(), lock.topic.clone(), lock.queue_id);
        key(one).cmp(&key(other))
    });
    locks
}

/// This resource's part of the OpenAPI document.
const OPENAPI: &str = r##"{
  "paths": {
    "/locks": {
      "get": {
        "summary": "Queues that clients of orderly groups hold",
        "responses": {
          "200": {
            "description": "OK",
            "content": {
              "application/json": {"schema": {"type": "array", "items": {"$ref": "#/components/schemas/QueueLock"}}}
            }
          }
        }
      }
    }
  },
  "schemas": {
    "QueueLock": {
      "type": "object",
      "required": ["group", "topic", "queue_id", "client_id", "renewed_ms", "expires_ms"],
      "properties": {
        "group": {"type": "string"},
        "topic": {"type": "string"},
        "queue_id": {"type": "integer", "format": "int32"},
        "client_id": {"type": "string", "description": "the client that alone consumes the queue"},
        "renewed_ms": {
          "type": "integer",
          "format": "int64",
          "description": "when it was last renewed, milliseconds since 1970"
        },
        "expires_ms": {"type": "integer", "format": "int64", "description": "until when it holds unless it is renewed"}
      }
    }
  }
}"##;
