//! `/replication`: how far slaves or the members of a Raft group are; delays replication, and stops and starts brokers.
//!
//! For teaching and tests: what senders and consumers see when a slave lags, or when master or slave is away.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::Method;
use axum::http::StatusCode;
use futures_util::future::select_all;
use serde::{Deserialize, Serialize};

use super::Resource;
use super::changes::fingerprint;
use super::conditions::{Deadline, span};
use super::extract::{InQuery, JsonBody};
use crate::broker::Broker;
use crate::ha::throttle::{LAG_MS_MAX, Throttling};
use crate::raft::{GroupStatus, Role, Status};
use crate::web::{Shown, Which};
use rmq_lite_admin::Problem;

pub(super) fn resource() -> Resource {
    Resource::new()
        .on(
            Method::GET,
            "/replication",
            "How far the slaves are, and what the brokers of this process do",
            replication,
        )
        .on(
            Method::POST,
            "/replication",
            "Holds replication back or lets it go, stops and starts a broker; answers when it is so",
            steer,
        )
}

/// Replication within this process.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Replication {
    /// The broker of the process, unless it is a NameServer alone.
    master: Option<Slot<MasterState>>,
    /// The slave beside it, if one was asked for.
    slave: Option<Slot<SlaveState>>,
    /// The Raft group, if the brokers are in one.
    #[serde(skip_serializing_if = "Option::is_none")]
    raft: Option<GroupStatus>,
    /// A checksum of `raft`.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<u32>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Slot<T> {
    /// Whether the broker runs; when not, nothing else is known.
    running: bool,
    #[serde(flatten)]
    state: Option<T>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct MasterState {
    role: String,
    log_ends: i64,
    /// Whether the log is held back.
    paused: bool,
    /// By how many milliseconds the log is sent later.
    lag_ms: u64,
    /// Slaves that a send waits for.
    wanted: usize,
    in_sync: usize,
    slaves: Vec<SlaveOfMaster>,
}

/// A slave as its master sees it.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct SlaveOfMaster {
    address: String,
    acked: i64,
    in_sync: bool,
    lag_bytes: i64,
    lag_ms: i64,
    bytes_per_second: u64,
}

/// The slave as it sees itself.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct SlaveState {
    log_ends: i64,
    /// The master's replication address.
    master: Option<String>,
    connected: bool,
    bytes_per_second: u64,
}

/// What to change; at least one field must be given.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct ReplicationRequest {
    /// Pause replication, or resume it.
    paused: Option<bool>,
    /// Send the log this many milliseconds later.
    lag_ms: Option<u64>,
    /// Stop a broker; it keeps its ports and data.
    stop: Option<Which>,
    /// Start a broker that was stopped.
    start: Option<Which>,
}

/// A wish to be answered only when the Raft group has changed.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Changes {
    /// The `version` of a former answer.
    since: Option<u32>,
    wait: Option<String>,
}

async fn replication(
    State(shown): State<Arc<Shown>>,
    InQuery(query): InQuery<Changes>,
) -> Result<Json<Replication>, Problem> {
    let deadline = Deadline::after(&shown.clock, span("wait", query.wait.as_deref(), Duration::ZERO)?);
    let mut members = shown.brokers.members();
    members.retain_mut(|status| status.borrow_and_update().role != Role::Away);
    if query.since.is_some() && query.since == state(&shown).version && !members.is_empty() {
        tokio::select! {
            _ = select_all(members.iter_mut().map(|status| Box::pin(status.changed()))) => {}
            () = deadline.come() => {}
        }
    }
    Ok(Json(state(&shown)))
}

/// Stops, starts, then sets the throttle; answers when all of that is done.
async fn steer(
    State(shown): State<Arc<Shown>>,
    JsonBody(wish): JsonBody<ReplicationRequest>,
) -> Result<Json<Replication>, Problem> {
    if wish.paused.is_none() && wish.lag_ms.is_none() && wish.stop.is_none() && wish.start.is_none() {
        return Err(Problem::bad_request("nothing is asked for: say paused, lag_ms, stop or start"));
    }
    if let Some(lag_ms) = wish.lag_ms.filter(|lag_ms| *lag_ms > LAG_MS_MAX) {
        return Err(Problem::bad_request(format!("lag_ms is {lag_ms}; 0 to {LAG_MS_MAX} are possible")));
    }
    for which in [wish.stop, wish.start].into_iter().flatten() {
        if !shown.brokers.has(which) {
            return Err(Problem::not_found(format!(
                "no {which} belongs to this process; start has --slave and --raft"
            )));
        }
    }
    if !shown.brokers.members().is_empty() && (wish.paused.is_some() || wish.lag_ms.is_some()) {
        return Err(Problem::new(
            StatusCode::CONFLICT,
            "a Raft group's log is not held back; stop a member instead",
        ));
    }
    let has_no_leader = || shown.broker().is_none_or(|broker| broker.is_slave());
    if shown.brokers.has(Which::Member(0))
        && (wish.start == Some(Which::Master) || wish.stop == Some(Which::Master) && has_no_leader())
    {
        return Err(Problem::new(
            StatusCode::CONFLICT,
            "the group has yet to elect that leader; name a member, such as n0",
        ));
    }
    if let Some(which) = wish.stop {
        tracing::info!(%which, "stopped by order");
        shown.brokers.stop(which).await;
    }
    if let Some(which) = wish.start {
        tracing::info!(%which, "started by order");
        let started = shown.brokers.start(which).await;
        started.map_err(|cause| Problem::new(StatusCode::CONFLICT, cause))?;
    }
    if wish.paused.is_some() || wish.lag_ms.is_some() {
        let Some(master) = shown.brokers.running(Which::Master) else {
            return Err(Problem::new(StatusCode::CONFLICT, "the master does not run"));
        };
        let throttling = master.ha.throttle.get();
        let throttling = Throttling {
            paused: wish.paused.unwrap_or(throttling.paused),
            lag_ms: wish.lag_ms.unwrap_or(throttling.lag_ms),
        };
        tracing::info!(throttling.paused, throttling.lag_ms, "replication is steered");
        master.ha.throttle.set(throttling);
    }
    Ok(Json(state(&shown)))
}

/// Returns a fingerprint of who runs and how far each one is, without the figures that change by time alone.
pub(super) fn progress(shown: &Shown) -> u64 {
    let Replication { master, slave, version, .. } = state(shown);
    let master = master.and_then(|slot| slot.state).map(|master| {
        let slaves: Vec<_> = master.slaves.iter().map(|slave| (slave.acked, slave.in_sync)).collect();
        (master.role, master.paused, slaves)
    });
    fingerprint((version, master, slave.and_then(|slot| slot.state).map(|slave| slave.connected)))
}

fn state(shown: &Shown) -> Replication {
    let views: Vec<_> = shown.brokers.members().iter().map(|status| status.borrow().clone()).collect();
    let raft = Status::of_group(&views);
    Replication {
        version: raft.as_ref().map(|group| crc32fast::hash(format!("{group:?}").as_bytes())),
        raft,
        master: slot(shown, Which::Master, master_state),
        slave: slot(shown, Which::Slave, slave_state),
    }
}

fn slot<T>(shown: &Shown, which: Which, look: impl FnOnce(&Broker) -> T) -> Option<Slot<T>> {
    let state = shown.brokers.running(which).map(|broker| look(&broker));
    shown.brokers.has(which).then_some(Slot { running: state.is_some(), state })
}

fn master_state(broker: &Broker) -> MasterState {
    let slaves = broker.ha.slaves();
    let throttling = broker.ha.throttling();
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
    let view = broker.slave().map(|slave| slave.replica.view()).unwrap_or_default();
    SlaveState {
        log_ends: broker.store().max_physical_offset().0,
        master: view.master,
        connected: view.connected,
        bytes_per_second: view.bytes_per_second,
    }
}
