//! The threads that serve gRPC connections: one for every two cores.
//!
//! Tokio wakes another thread whenever two connections are ready. That costs about as much as a call, and takes a core from
//! the clients, which usually run on the same machine (ADR 23).

use std::io;
use std::sync::OnceLock;

use tokio::net::TcpStream;
use tokio::runtime::Runtime;

/// Lasts as long as the process, because a call may spawn a task of the broker. A program that embeds the server has none, so
/// that all tasks end with its own runtime.
static RUNTIME: OnceLock<Runtime> = OnceLock::new();

/// Starts half as many threads as `server` has, if that pays off. Otherwise those of `server` serve gRPC too.
#[cfg(feature = "cli")]
pub(crate) fn start_threads(server: &Runtime, settings: &crate::config::Settings) -> io::Result<()> {
    use crate::config::keys::{BrokerRole, FlushDiskType};

    let (keys, workers) = (&settings.broker, server.metrics().num_workers());
    // A send that involves the flush or a replica would have to wake more threads than it saves.
    let is_replicated = settings.slave.is_some()
        || settings.members.is_some()
        || keys.enable_dledger_commit_log
        || keys.broker_role != BrokerRole::AsyncMaster;
    let sends_alone = !is_replicated && keys.flush_disk_type == FlushDiskType::AsyncFlush;
    if settings.grpc_port.is_some() && sends_alone && workers > 1 && RUNTIME.get().is_none() {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(workers.div_ceil(2)).thread_name("grpc").enable_all().build()?;
        RUNTIME.get_or_init(|| runtime);
    }
    Ok(())
}

/// Calls `spawn` with an accepted connection, inside the runtime that is to serve it.
pub(super) fn hand_over(stream: TcpStream, spawn: impl FnOnce(TcpStream)) -> io::Result<()> {
    let Some(runtime) = RUNTIME.get() else {
        spawn(stream);
        return Ok(());
    };
    let _entered = runtime.enter();
    TcpStream::from_std(stream.into_std()?).map(spawn)
}
