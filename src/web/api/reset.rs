//! `/reset`: returns the server to its initial state for the next test, without a restart.

use axum::Json;
use axum::extract::State;
use axum::http::Method;
use serde::{Deserialize, Serialize};

use super::extract::JsonBody;
use super::{JsonResult, Resource, Shared};
use crate::broker::reset::Kept;
use crate::web::unavailable;

pub(super) fn resource() -> Resource {
    Resource::new().on(
        Method::POST,
        "/reset",
        "Resets the server: deletes all messages, offsets and faults, and resets the clock. Clients stay \
         connected and continue with the next message; consumers finish the messages that they already \
         have. A server started with `--seed` reloads that file, and the faults of `rmq-lite run --fault` \
         are injected again. The reset is atomic, and is on disk before the response, unless the server is temporary",
        reset,
    )
}

/// The options of a reset.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ResetRequest {
    /// The parts that are not reset. `topics` and `groups` mean their configuration.
    #[serde(default)]
    keep: Vec<Kept>,
    /// `false` leaves a server that was started with `--seed` empty. Default: `true`.
    seed: Option<bool>,
}

/// The result of a reset.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ResetResult {
    /// The number of messages that the server had before the reset.
    messages: i64,
}

async fn reset(State(state): Shared, JsonBody(request): JsonBody<ResetRequest>) -> JsonResult<ResetResult> {
    let ResetRequest { keep, seed } = request;
    tracing::info!(?keep, "resetting the server");
    let messages = state.control().reset_state(keep, seed.unwrap_or(true)).await.map_err(unavailable)?;
    Ok(Json(ResetResult { messages }))
}
