//! `/doctor`: what is wrong with the way in which clients use the server.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::http::Method;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use super::conditions::span;
use super::extract::InQuery;
use super::{Found, Resource, Shared, of_broker};
use crate::broker::doctor::{CodedFinding, PATIENCE};

pub(super) fn resource() -> Resource {
    // One examination at a time, so that many requests cannot occupy the threads that the broker needs.
    let turns = Extension(Arc::new(Semaphore::new(1)));
    Resource::new()
        .on(
            Method::GET,
            "/doctor",
            "What is wrong with the way in which clients use the server; nothing, if all is well",
            doctor,
        )
        .wrap(|route| route.route_layer(turns))
}

/// What the doctor says.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Findings {
    /// The worst first.
    findings: Vec<CodedFinding>,
}

/// How the doctor is to look.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct DoctorQuery {
    /// How long a consumer may be at one message.
    patience: Option<String>,
}

/// GET /doctor
async fn doctor(
    State(shown): Shared,
    Extension(turns): Extension<Arc<Semaphore>>,
    InQuery(query): InQuery<DoctorQuery>,
) -> Found<Findings> {
    let patience = span("patience", query.patience.as_deref(), PATIENCE)?;
    let turn = turns.acquire_owned().await;
    of_broker(shown, move |broker| {
        // The permit goes with the work, which continues when the client disconnects.
        let _turn = turn;
        Findings { findings: broker.coded_findings(patience) }
    })
    .await
}
