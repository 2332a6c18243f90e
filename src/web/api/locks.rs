//! `/locks`: the queues that orderly consumers hold.

use axum::extract::State;
use axum::http::Method;

use super::{Caller, JsonResult, Resource, Shared, of_broker};
use crate::broker::held_queues::QueueLock;

pub(super) fn resource() -> Resource {
    let summary = "Lists the queues that ordered consumers hold, through a lock or through unacknowledged POP \
         messages";
    Resource::new().on(Method::GET, "/locks", summary, locks)
}

async fn locks(State(state): Shared, caller: Caller) -> JsonResult<Vec<QueueLock>> {
    of_broker(state, move |broker| {
        broker.queue_locks().into_iter().filter(|lock| caller.sees_group(&lock.group)).collect()
    })
    .await
}
