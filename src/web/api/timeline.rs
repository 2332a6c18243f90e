//! `/timeline`: what happened to single messages.

use axum::extract::State;
use axum::http::Method;
use axum::response::Response;
use serde::Deserialize;

use super::conditions::respond;
use super::extract::InQuery;
use super::{Resource, Shared, running_broker};
use rmq_lite_admin::Problem;

pub(super) fn resource() -> Resource {
    Resource::new().on(
        Method::GET,
        "/timeline",
        "What happened to the messages with a key or an id, at most 64 of them",
        timeline,
    )
}

/// Which messages are asked about.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct TimelineQuery {
    /// A key, the id that the producer gave the message, or its offset message id.
    key: String,
    /// The topic; without it every topic is looked through.
    topic: Option<String>,
}

/// Tells what happened to the messages with a key or an id.
async fn timeline(State(shown): Shared, InQuery(query): InQuery<TimelineQuery>) -> Result<Response, Problem> {
    if query.key.trim().is_empty() {
        return Err(Problem::bad_request("the key is empty; say which message, by a key or an id: ?key=…"));
    }
    let broker = running_broker(&shown)?;
    respond(move |output| output.write(&broker.timeline_reports(query.topic.as_deref(), &query.key))).await
}
