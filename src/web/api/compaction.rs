//! `/topics/{topic}/compact`: compacts a topic on demand.

use axum::Json;
use axum::extract::State;
use axum::http::{Method, StatusCode};
use rmq_lite_admin::Problem;
use rmq_lite_admin::errors::topic_not_found;
use serde::{Deserialize, Serialize};

use super::extract::InPath;
use super::{JsonResult, Resource, Shared, broker_to_change};

pub(super) fn resource() -> Resource {
    Resource::new().on(
        Method::POST,
        "/topics/{topic}/compact",
        "Compacts a topic that has `cleanup.policy=COMPACTION` now: in each queue, only the newest message \
         of each key remains. Offsets do not change. The result is on disk before the response, unless the server is temporary",
        compact,
    )
}

/// The result of a compaction.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct CompactedTopic {
    /// The topic.
    pub(crate) topic: String,
    /// The number of messages that this compaction removed.
    pub(crate) removed: i64,
    /// The number of messages that remain.
    pub(crate) messages: i64,
}

async fn compact(State(state): Shared, InPath(topic): InPath<String>) -> JsonResult<CompactedTopic> {
    let broker = broker_to_change(&state)?;
    let config = broker.real_topic(&topic).ok_or_else(|| topic_not_found(&topic, &[]))?;
    let removed = broker.compact_now(config.clone()).await;
    let removed = removed.map_err(|cause| Problem::new(StatusCode::CONFLICT, cause))?;
    Ok(Json(CompactedTopic { topic, removed, messages: broker.message_count(&config) }))
}
