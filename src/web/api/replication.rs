//! `/replication`: how far slaves or the members of a Raft group are; delays replication, and stops and starts brokers.
//!
//! For teaching and tests: what senders and consumers see when a slave lags, or when the master or the slave is down.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::Method;
use axum::http::StatusCode;
use futures_util::future::select_all;
use serde::{Deserialize, Serialize};

use super::conditions::{Deadline, span};
use super::extract::{InQuery, JsonBody};
use super::{JsonResult, Resource, Shared};
use crate::broker::Broker;
use crate::collect::CollectTree as _;
use crate::ha::throttle::LAG_MS_MAX;
use crate::raft::{GroupStatus, Role};
use crate::web::{AppState, Which, health};
use rmq_lite_admin::Problem;
use rmq_lite_text::{CodedText, coded};

pub(super) fn resource() -> Resource {
    Resource::new()
        .on(
            Method::GET,
            "/replication",
            "Returns the state of this process's brokers, and the lag of slaves and Raft members",
            replication,
        )
        .on(
            Method::POST,
            "/replication",
            "Pauses, resumes or delays replication, or stops or starts a broker; responds when that is done",
            change,
        )
}

/// Replication within this process.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Replication {
    /// The broker of the process; null if it runs only a NameServer.
    pub(crate) master: Option<BrokerState<MasterState>>,
    /// The slave started by `--slave`.
    pub(crate) slave: Option<BrokerState<SlaveState>>,
    /// The Raft group, if the brokers are in one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) raft: Option<GroupStatus>,
    /// The `trouble` of each Raft member with its code, by member `id`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    trouble_texts: BTreeMap<String, CodedText>,
    /// Changes whenever `raft` does.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<u32>,
}

/// A broker of this process.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Replicating{T}"))]
pub(crate) struct BrokerState<T> {
    /// Whether the broker is running. If not, the other fields are absent.
    running: bool,
    #[serde(flatten)]
    pub(crate) state: Option<T>,
}

#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Master"))]
pub(crate) struct MasterState {
    /// Its `brokerRole`.
    pub(crate) role: String,
    /// The max offset of its commit log, in bytes.
    pub(crate) log_ends: i64,
    /// Whether replication is paused.
    pub(crate) paused: bool,
    /// The injected replication delay, in milliseconds.
    pub(crate) lag_ms: u64,
    /// How many slaves a send waits for.
    wanted: usize,
    /// How many slaves are in sync.
    in_sync: usize,
    /// The connected slaves.
    pub(crate) slaves: Vec<SlaveOfMaster>,
}

/// A slave as its master sees it.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct SlaveOfMaster {
    pub(crate) address: String,
    /// The commit log offset that it has acknowledged.
    acked: i64,
    pub(crate) in_sync: bool,
    /// Bytes of the commit log that it has not replicated yet.
    pub(crate) lag_bytes: i64,
    /// The age of the first message that it has not replicated, in milliseconds.
    pub(crate) lag_ms: i64,
    /// Bytes sent in the last whole second.
    bytes_per_second: u64,
}

#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Slave"))]
pub(crate) struct SlaveState {
    /// The max offset of its commit log, in bytes.
    pub(crate) log_ends: i64,
    /// The replication address of the master that it follows.
    pub(crate) master: Option<String>,
    pub(crate) connected: bool,
    /// Bytes received in the last whole second.
    bytes_per_second: u64,
}

/// A change to replication. At least one field is required.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ReplicationRequest {
    /// Pauses or resumes replication.
    pub(crate) paused: Option<bool>,
    /// Delays replication by this many milliseconds.
    #[cfg_attr(test, schemars(range(max = 600_000)))]
    pub(crate) lag_ms: Option<u64>,
    /// Stops a broker, which keeps its ports and data: `master` or `slave`; in a Raft group `leader`, or `n0`, `n1` …
    pub(crate) stop: Option<String>,
    /// Starts a stopped broker: `master` or `slave`; in a Raft group `n0`, `n1` …
    pub(crate) start: Option<String>,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ReplicationQuery {
    /// The `version` of an earlier response.
    since: Option<u32>,
    /// The maximum wait for a new version, such as `30s`.
    wait: Option<String>,
}

async fn replication(
    State(state): Shared,
    InQuery(query): InQuery<ReplicationQuery>,
) -> JsonResult<Replication> {
    let deadline = Deadline::after(&state.clock, span("wait", query.wait.as_deref(), Duration::ZERO)?);
    let mut members = state.brokers.members();
    members.retain_mut(|status| status.borrow_and_update().role != Role::Away);
    if query.since.is_some() && query.since == replication_state(&state).version && !members.is_empty() {
        tokio::select! {
            _ = select_all(members.iter_mut().map(|status| Box::pin(status.changed()))) => {}
            () = deadline.come() => {}
        }
    }
    Ok(Json(replication_state(&state)))
}

/// Stops, starts, then sets the throttle.
async fn change(
    State(state): Shared,
    JsonBody(request): JsonBody<ReplicationRequest>,
) -> JsonResult<Replication> {
    let parse =
        |name: Option<String>| name.as_deref().map(Which::parse).transpose().map_err(Problem::bad_request);
    let (stop, start) = (parse(request.stop)?, parse(request.start)?);
    let throttles = request.paused.is_some() || request.lag_ms.is_some();
    let conflict = |text: CodedText| Problem::new(StatusCode::CONFLICT, text);
    if !throttles && stop.is_none() && start.is_none() {
        let text = coded!(
            "replication-request-empty",
            "the request is empty; set `paused`, `lag_ms`, `stop` or `start`"
        );
        return Err(Problem::bad_request(text));
    }
    if let Some(lag_ms) = request.lag_ms.filter(|lag_ms| *lag_ms > LAG_MS_MAX) {
        let text = coded!(
            "replication-lag-out-of-range",
            "`lag_ms` must be between 0 and {max}, but is {lag_ms}",
            lag_ms,
            max = LAG_MS_MAX
        );
        return Err(Problem::bad_request(text));
    }
    if let Some(which) = stop.into_iter().chain(start).find(|which| !state.brokers.has(*which)) {
        return Err(Problem::not_found(which.not_found()));
    }
    if throttles && !state.brokers.members().is_empty() {
        return Err(conflict(coded!(
            "raft-throttle-unsupported",
            "replication in a Raft group cannot be paused or delayed; stop a member instead"
        )));
    }
    let has_no_leader = || state.broker().is_none_or(|broker| broker.is_slave());
    if state.brokers.has(Which::Member(0))
        && (start == Some(Which::Master) || stop == Some(Which::Master) && has_no_leader())
    {
        return Err(conflict(coded!(
            "raft-leader-not-elected",
            "`leader` can only name a running, elected leader; specify a member, such as `n0`"
        )));
    }
    if let Some(which) = stop {
        // In a Raft group, `master` and `leader` stand for a member.
        let member = state.brokers.running(which).and_then(|broker| Some(broker.member()?.status().id));
        tracing::info!(broker = %member.unwrap_or_else(|| which.to_string()), "stopping a broker on request");
        state.brokers.stop(which).await;
    }
    if let Some(which) = start {
        tracing::info!(broker = %which, "starting a broker on request");
        state.control().start_broker(which).await.map_err(conflict)?;
    }
    if throttles {
        let master = state.broker().ok_or_else(|| {
            conflict(coded!("master-stopped", "the master is down; run `rmq-lite replication start master`"))
        })?;
        master.throttle_replication(request.paused, request.lag_ms);
    }
    Ok(Json(replication_state(&state)))
}

/// Returns a hash of which brokers run and how far each has replicated, without the figures that change with time alone.
pub(super) fn progress(state: &AppState) -> u64 {
    let Replication { master, slave, version, .. } = replication_state(state);
    let master = master.and_then(|broker| broker.state).map(|master| {
        let slaves: Vec<_> = master.slaves.iter().map(|slave| (slave.acked, slave.in_sync)).collect();
        (master.role, master.paused, slaves)
    });
    let is_connected = slave.and_then(|broker| broker.state).map(|slave| slave.connected);
    BuildHasherDefault::<DefaultHasher>::default().hash_one((version, master, is_connected))
}

fn replication_state(state: &AppState) -> Replication {
    let views = health::raft_views(state);
    let raft = health::raft_group(&views);
    let trouble_of = |number| {
        let broker =
            state.brokers.running(Which::Member(number)).or_else(|| state.brokers.running(Which::Master))?;
        let member = broker.member()?;
        Some((member.status().id, member.trouble()?))
    };
    Replication {
        trouble_texts: (0..views.len()).filter_map(trouble_of).collect_tree(),
        version: raft.as_ref().map(|group| crc32fast::hash(format!("{group:?}").as_bytes())),
        raft,
        master: broker_state(state, Which::Master, master_state),
        slave: broker_state(state, Which::Slave, slave_state),
    }
}

fn broker_state<T>(
    state: &AppState,
    which: Which,
    read_state: impl FnOnce(&Broker) -> T,
) -> Option<BrokerState<T>> {
    let current = state.brokers.running(which).map(|broker| read_state(&broker));
    state.brokers.has(which).then_some(BrokerState { running: current.is_some(), state: current })
}

fn master_state(broker: &Broker) -> MasterState {
    let (slaves, throttling) = (broker.connected_slaves(), broker.replication_throttling());
    MasterState {
        role: broker.keys().get("brokerRole").unwrap_or_default(),
        log_ends: broker.store().max_physical_offset().0,
        paused: throttling.paused,
        lag_ms: throttling.lag_ms,
        wanted: broker.store().slaves_wanted(),
        in_sync: slaves.iter().filter(|slave| slave.in_sync).count(),
        slaves: slaves
            .into_iter()
            .map(|slave| SlaveOfMaster {
                address: slave.address.to_string(),
                acked: slave.acked,
                in_sync: slave.in_sync,
                lag_bytes: slave.lag_bytes,
                lag_ms: slave.lag_ms,
                bytes_per_second: slave.bytes_per_second,
            })
            .collect(),
    }
}

fn slave_state(broker: &Broker) -> SlaveState {
    let view = broker.slave().map_or_default(|slave| slave.replica.view());
    SlaveState {
        log_ends: broker.store().max_physical_offset().0,
        master: view.master,
        connected: view.connected,
        bytes_per_second: view.bytes_per_second,
    }
}
