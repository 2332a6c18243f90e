//! `replication`: shows the progress of a running server's slaves, delays replication, stops and starts its brokers.

use std::process::ExitCode;

use rmq_lite_client::http;

use super::args::{ReplicationArgs, ReplicationCommand};
use super::target::Target;
use crate::web::api::replication::{MasterState, Replication, ReplicationRequest, SlaveOfMaster, SlaveState};

const PATH: &str = "/api/v1/replication";

/// `rmq-lite replication [status|pause|resume|lag MS|stop WHICH|start WHICH]`.
pub(super) async fn replication(args: ReplicationArgs, target: &Target) -> anyhow::Result<ExitCode> {
    let web = target.web().await?;
    let empty = ReplicationRequest::default();
    let request = match args.wish {
        None | Some(ReplicationCommand::Status) => None,
        Some(ReplicationCommand::Pause) => Some(ReplicationRequest { paused: Some(true), ..empty }),
        Some(ReplicationCommand::Resume) => {
            Some(ReplicationRequest { paused: Some(false), lag_ms: Some(0), ..empty })
        }
        Some(ReplicationCommand::Lag { ms }) => Some(ReplicationRequest { lag_ms: Some(ms), ..empty }),
        Some(ReplicationCommand::Stop { which }) => Some(ReplicationRequest { stop: Some(which), ..empty }),
        Some(ReplicationCommand::Start { which }) => Some(ReplicationRequest { start: Some(which), ..empty }),
    };
    if request.as_ref().is_some_and(|request| request.paused == Some(true) || request.lag_ms > Some(0)) {
        require_slave(&http::get(&web, PATH).await?)?;
    }
    let state: Replication = match request {
        Some(request) => http::post(&web, PATH, &request).await?,
        None => http::get(&web, PATH).await?,
    };
    if args.json {
        println!("{}", serde_json::to_string(&state)?);
    } else {
        print!("{}", text(&state));
    }
    Ok(ExitCode::SUCCESS)
}

/// Fails if a running master has no slave, in this process or connected from another.
fn require_slave(state: &Replication) -> anyhow::Result<()> {
    let master = state.master.as_ref().and_then(|master| master.state.as_ref());
    if state.raft.is_none() && state.slave.is_none() && master.is_some_and(|master| master.slaves.is_empty())
    {
        anyhow::bail!(
            "the broker has no slave, so there is no replication to pause or delay; start the server with `rmq-lite start --slave`"
        );
    }
    Ok(())
}

fn text(state: &Replication) -> String {
    if let Some(group) = &state.raft {
        return super::raft::text(group);
    }
    let mut lines = Vec::new();
    let mut line = |name: &str, value: String| lines.push(format!("{name:<9}{value}\n"));
    match state.master.as_ref().map(|master| &master.state) {
        Some(Some(MasterState { role, log_ends, paused, lag_ms, slaves, .. })) => {
            let throttle = match (paused, lag_ms) {
                (true, _) => ", replication paused".to_owned(),
                (false, 0) => String::new(),
                (false, ms) => format!(", replication delayed by {ms} ms"),
            };
            line("master", format!("{role}, commit log offset {log_ends}{throttle}"));
            for SlaveOfMaster { address, in_sync, lag_bytes, lag_ms, .. } in slaves {
                let sync = if *paused {
                    "paused"
                } else if *in_sync {
                    "in sync"
                } else {
                    "not in sync"
                };
                line("", format!("slave {address}: {sync}, lag {lag_bytes} bytes ({lag_ms} ms)"));
            }
            if slaves.is_empty() {
                line("", "no slave is connected".to_owned());
            }
        }
        Some(None) => line("master", "down".to_owned()),
        None => {}
    }
    match state.slave.as_ref().map(|slave| &slave.state) {
        Some(Some(SlaveState { log_ends, master, connected, .. })) => {
            let following = match (connected, master) {
                (true, Some(master)) => format!("connected to master {master}"),
                (false, Some(master)) => format!("disconnected from master {master}"),
                (_, None) => "waiting for the master's address".to_owned(),
            };
            line("slave", format!("commit log offset {log_ends}, {following}"));
        }
        Some(None) => line("slave", "down".to_owned()),
        None => {}
    }
    lines.concat()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_broker_and_slave_has_a_line() {
        let text = |state| text(&serde_json::from_value(state).unwrap());
        let state = json!({
            "master": {"running": true, "role": "SYNC_MASTER", "log_ends": 90, "paused": true, "lag_ms": 5, "wanted": 1,
                "in_sync": 1, "slaves": [
                {"address": "127.0.0.1:5", "in_sync": true, "lag_bytes": 7, "lag_ms": 3, "acked": 83, "bytes_per_second": 0}]},
            "slave": {"running": true, "log_ends": 83, "master": "127.0.0.1:10912", "connected": true, "bytes_per_second": 0},
        });
        assert_eq!(
            text(state),
            "master   SYNC_MASTER, commit log offset 90, replication paused\n         slave 127.0.0.1:5: paused, lag 7 bytes (3 ms)\n\
             slave    commit log offset 83, connected to master 127.0.0.1:10912\n"
        );
        let state = json!({"master": {"running": false}, "slave": null});
        assert_eq!(text(state), "master   down\n");
    }
}
