//! `/locks`: the queues that orderly consumers hold.

use axum::extract::State;
use axum::http::Method;

use super::{JsonResult, Resource, Shared, of_broker};
use crate::broker::Broker;
use crate::broker::held_queues::QueueLock;

pub(super) fn resource() -> Resource {
    let summary = "Lists the queues that ordered consumers hold, through a lock or through unacknowledged POP \
         messages";
    Resource::new().on(Method::GET, "/locks", summary, locks)
}

async fn locks(State(state): Shared) -> JsonResult<Vec<QueueLock>> {
    of_broker(state, Broker::queue_locks).await
}
