//! `/reset`: a server as good as new for the next test, without a restart.

use axum::Json;
use axum::extract::State;
use axum::http::Method;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};

use super::extract::JsonBody;
use super::{Found, Resource, Shared};
use crate::broker::reset::Kept;
use rmq_lite_admin::Problem;

pub(super) fn resource() -> Resource {
    Resource::new().on(Method::POST, "/reset", "Forgets everything as if the server were new: messages, what waits, progress of groups, ordered failures, and how far the clock was moved. Clients stay connected and go on with the next message; what consumers hold already they finish. A server started with `--seed` returns to that file, and the faults of `rmq-lite run --fault` are injected again. The reset is atomic, and on the disk when it is answered", reset)
}

/// What stays as it is.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct ResetRequest {
    #[serde(default)]
    keep: Vec<Kept>,
    /// Whether a server that was started with a seed file returns to it; it does unless this is false.
    seed: Option<bool>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Reset {
    /// How many messages there were.
    messages: i64,
}

/// POST /reset
async fn reset(State(shown): Shared, JsonBody(request): JsonBody<ResetRequest>) -> Found<Reset> {
    let ResetRequest { keep, seed } = request;
    tracing::info!(?keep, "everything is forgotten");
    let brokers = shown.brokers.clone();
    let reset = if seed == Some(false) { brokers.reset_without_seed(keep) } else { brokers.reset(keep) };
    reset
        .await
        .map(|messages| Json(Reset { messages }))
        .map_err(|cause| Problem::new(StatusCode::SERVICE_UNAVAILABLE, cause))
}
