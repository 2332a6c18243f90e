//! `/doctor`: what is wrong with the way in which clients use the server.

use std::sync::Arc;

use axum::extract::State;
use axum::http::Method;
use axum::{Extension, Json};
use rmq_lite_admin::Problem;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use super::conditions::span;
use super::extract::InQuery;
use super::{Caller, JsonResult, Resource, Shared};
use crate::broker::doctor::{CodedFinding, PATIENCE, Severity, brokers};
use crate::web::{Which, health, no_broker, read};

pub(super) fn resource() -> Resource {
    // One examination at a time, so that many requests cannot occupy the threads that the broker needs.
    let turns = Extension(Arc::new(Semaphore::new(1)));
    Resource::new()
        .on(
            Method::GET,
            "/doctor",
            "Lists the doctor's findings: mistakes in how clients use the server",
            doctor,
        )
        .wrap(|route| route.route_layer(turns))
}

/// The doctor's findings.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Findings {
    /// Sorted by severity, errors first.
    pub(crate) findings: Vec<CodedFinding>,
    /// With `provision=true`: a shell script that sets up Apache RocketMQ for the conveniences that clients relied on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) provision: Option<String>,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct DoctorQuery {
    /// How long a consumer may take for one message before it counts as stuck, such as `5s`. Default: `1m`.
    patience: Option<String>,
    /// Also lists the conveniences that Apache RocketMQ 5.5 has by default, such as auto-created groups.
    #[serde(default)]
    all: bool,
    /// Adds the script of `rmq-lite doctor --provision`.
    #[serde(default)]
    provision: bool,
}

async fn doctor(
    State(state): Shared,
    caller: Caller,
    Extension(turns): Extension<Arc<Semaphore>>,
    InQuery(query): InQuery<DoctorQuery>,
) -> JsonResult<Findings> {
    let patience = span("patience", query.patience.as_deref(), PATIENCE)?;
    let turn = turns.acquire_owned().await;
    let broker = state.broker();
    if broker.is_none() && !state.brokers.has(Which::Master) {
        return Err(Problem::not_found(no_broker()));
    }
    let findings = read(move || {
        // The permit goes with the work, which continues when the client disconnects.
        let _turn = turn;
        let mut findings = brokers::findings(&health::local_brokers(&state));
        let wiped = state.name_server.iter().flat_map(|name_server| name_server.wiped_brokers());
        findings.extend(wiped.filter_map(|name| brokers::write_permission_wiped(&name)));
        findings.extend(broker.iter().flat_map(|broker| broker.coded_findings(patience)));
        findings.extend(
            broker.iter().filter(|_| query.all).flat_map(|broker| broker.convenience_findings(false)),
        );
        let provision = (broker.as_ref().filter(|_| query.provision))
            .map(|broker| broker.provision_script(&|evidence| caller.sees_finding(evidence)));
        findings.retain(|coded| caller.sees_finding(&coded.finding.evidence));
        let with =
            |severity| findings.iter().filter(move |coded| coded.finding.severity == severity).cloned();
        let findings =
            [Severity::Error, Severity::Warning, Severity::Note].into_iter().flat_map(with).collect();
        Findings { findings, provision }
    });
    Ok(Json(findings.await?))
}
