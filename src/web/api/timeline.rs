//! `/timeline`: what happened to single messages.

use axum::extract::State;
use axum::http::Method;
use axum::response::Response;
use serde::Deserialize;

use super::conditions::respond;
use super::extract::InQuery;
use super::resource::JSON;
use super::{Caller, Resource, Shared, running_broker, visible};
use crate::broker::message::timeline::TimelineReport;
use rmq_lite_admin::Problem;
use rmq_lite_text::coded;

pub(super) fn resource() -> Resource {
    Resource::new()
        .on(
            Method::GET,
            "/timeline",
            "Returns the timelines of the messages with a key or ID; at most 64",
            timeline,
        )
        .returns::<Vec<TimelineReport>>(JSON)
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct TimelineQuery {
    /// A key, a message ID, or an offset message ID.
    pub(super) key: String,
    /// The topic to search. Default: all except those of message traces.
    pub(super) topic: Option<String>,
}

impl TimelineQuery {
    pub(super) fn check(&self) -> Result<(), Problem> {
        if self.key.trim().is_empty() {
            return Err(Problem::bad_request(coded!(
                "timeline-key-empty",
                "`key` is empty; specify a message key or ID: ?key=…"
            )));
        }
        Ok(())
    }
}

async fn timeline(
    State(state): Shared,
    caller: Caller,
    InQuery(query): InQuery<TimelineQuery>,
) -> Result<Response, Problem> {
    query.check()?;
    let broker = running_broker(&state)?;
    respond(move |output| {
        output
            .write(&visible::timelines(broker.timeline_reports(query.topic.as_deref(), &query.key), &caller))
    })
    .await
}
