//! `/history`: the last hour of rates and lag, as [`crate::web::history`] records them.

use std::sync::Arc;

use axum::Extension;
use axum::Json;
use axum::extract::State;
use axum::http::Method;
use rmq_lite_admin::Problem;
use rmq_lite_admin::errors::{group_not_found, topic_not_found};
use rmq_lite_text::coded;
use serde::{Deserialize, Serialize};

use super::extract::InQuery;
use super::{JsonResult, Resource, Shared};
use crate::web::history::{History, PERIOD, Subject};
use crate::web::{AppState, read};

pub(super) fn resource() -> Resource {
    Resource::new().on(
        Method::GET,
        "/history",
        "Returns the last hour of message rates and lag for the server, a topic or a consumer group",
        history,
    )
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct HistoryQuery {
    /// Only this topic.
    topic: Option<String>,
    /// Only this consumer group. Cannot be combined with `topic`.
    group: Option<String>,
}

/// Samples in columns of equal length, the oldest first. They are kept in memory only. A value is null if no master was
/// running, the master changed, or the topic or group did not exist yet.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "TrafficHistory"))]
struct HistoryColumns {
    /// The shortest time between two samples.
    period_ms: u64,
    /// The time of each sample in milliseconds since 1970, on the machine's clock. Advancing the server's clock has no effect.
    at_ms: Vec<i64>,
    /// Messages stored per second since the previous sample. For a group: in the topics that it consumes.
    in_per_second: Vec<Option<f32>>,
    /// Messages delivered to consumers per second since the previous sample.
    out_per_second: Vec<Option<f32>>,
    /// The lag: the sum for the server or a group, and the largest of its groups' for a topic. Null for a broadcasting group.
    lag: Vec<Option<u32>>,
    /// Whether older values were dropped because all topics and groups together reached the limit of 500,000 changes.
    truncated: bool,
    /// Whether the next samples will repeat the last one until something changes.
    idle: bool,
}

async fn history(
    State(state): Shared,
    Extension(history): Extension<Arc<History>>,
    InQuery(query): InQuery<HistoryQuery>,
) -> JsonResult<HistoryColumns> {
    read(move || columns(&state, &history, &query)).await?.map(Json)
}

fn columns(state: &AppState, history: &History, query: &HistoryQuery) -> Result<HistoryColumns, Problem> {
    // Without a running broker, names cannot be checked.
    let view = state.broker().map(crate::broker::Broker::admin_view);
    let subject = match (query.topic.as_deref(), query.group.as_deref(), view) {
        (Some(_), Some(_), _) => {
            let text = coded!("history-topic-and-group", "`topic` and `group` cannot be combined");
            return Err(Problem::bad_request(text));
        }
        (Some(topic), _, Some(view)) if view.topic(topic).is_none() => {
            return Err(topic_not_found(topic, &view.topic_names()));
        }
        (_, Some(group), Some(view)) if !view.has_group(group, None) => {
            return Err(group_not_found(group, &view.group_names()));
        }
        (Some(topic), ..) => Subject::Topic(topic),
        (_, Some(group), _) => Subject::Group(group),
        _ => Subject::Server,
    };
    let (samples, idle) = history.samples(state, subject);
    let values = || samples.all.iter().map(|(_, values)| *values);
    Ok(HistoryColumns {
        period_ms: PERIOD.as_millis() as u64,
        at_ms: samples.all.iter().map(|(at_ms, _)| state.clock.unskewed_ms_of_liveness(*at_ms)).collect(),
        in_per_second: values().map(|values| Some(values?.in_per_second)).collect(),
        out_per_second: values().map(|values| Some(values?.out_per_second)).collect(),
        lag: values().map(|values| values?.lag()).collect(),
        truncated: samples.is_truncated,
        idle,
    })
}
