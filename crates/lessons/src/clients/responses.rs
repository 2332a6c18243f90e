//! The fields that lessons read in responses of the HTTP API. A renamed field is an error, not a zero.

use serde::Deserialize;

/// `GET /clock`.
#[derive(Deserialize)]
pub(crate) struct ClockState {
    pub(crate) now_ms: i64,
}

/// `GET /transactions` and `GET /delayed`.
#[derive(Deserialize)]
pub(crate) struct WaitingMessages {
    pub(crate) messages: Vec<WaitingMessage>,
}

#[derive(Deserialize)]
pub(crate) struct WaitingMessage {
    pub(crate) keys: Option<String>,
    pub(crate) due_ms: i64,
}

/// `GET /replication` while the master of a pair runs.
#[derive(Deserialize)]
pub(crate) struct Replication {
    pub(crate) master: Master,
}

#[derive(Deserialize)]
pub(crate) struct Master {
    pub(crate) log_ends: i64,
    pub(crate) in_sync: usize,
    pub(crate) slaves: Vec<Slave>,
}

#[derive(Deserialize)]
pub(crate) struct Slave {
    pub(crate) acked: i64,
}

/// `GET /replication` of a Raft group; `raft` is absent while no member runs.
#[derive(Deserialize)]
pub(crate) struct RaftReplication {
    pub(crate) raft: Option<RaftGroup>,
}

#[derive(Deserialize)]
pub(crate) struct RaftGroup {
    pub(crate) leader: Option<String>,
    pub(crate) term: i64,
}
