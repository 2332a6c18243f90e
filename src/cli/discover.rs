//! Finds the addresses of a server that has no server file on this machine, from its NameServer or its console.
//!
//! A container's ports may be mapped, so a port that a server reports can belong to another server here. The start time of the
//! broker shows whether a NameServer and a console belong together.

use std::time::Duration;

use anyhow::{Context as _, bail};
use futures_util::future::try_join_all;
use rmq_lite_acl::recording::Lookup;
use rmq_lite_client::access::Access;
use rmq_lite_client::denial::unless_failed;
use rmq_lite_client::{Cluster, http};
use serde::Deserialize;

use super::address::host_and_port;
use crate::broker::{CONSOLE_PORT_KEY, GRPC_PORT_KEY};
use crate::server::{self, Endpoints};
use crate::wire::body::kv::KVTable;
use crate::wire::code::request;

/// Time that a broker, or a console that the user did not name, has to respond.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The part of `/api/v1/cluster` that identifies a server.
#[derive(Deserialize)]
pub(super) struct Console {
    server: ConsoleServer,
    broker: Option<ConsoleBroker>,
}

#[derive(Deserialize)]
struct ConsoleServer {
    namesrv: Option<String>,
    /// The NameServers of `rmq-lite console`.
    cluster: Option<String>,
}

#[derive(Deserialize)]
struct ConsoleBroker {
    started_ms: Option<i64>,
}

impl Console {
    /// Requests the identity of the server at a console's URL.
    pub(super) async fn at(web: &str) -> Result<Self, http::Error> {
        http::get(web, "/api/v1/cluster").await
    }

    /// Does the same without credentials, for a port that may not be a console's.
    pub(super) async fn probe(web: &str) -> Result<Self, http::Error> {
        http::probe(web, "/api/v1/cluster").await
    }

    /// Returns the address of its NameServer, on the host of `web`.
    pub(super) fn name_servers(&self, web: &str) -> Option<String> {
        let own = |namesrv: &String| format!("{}:{}", host_and_port(web).0, host_and_port(namesrv).1);
        self.server.cluster.clone().or_else(|| self.server.namesrv.as_ref().map(own))
    }

    /// Says whether its broker is one of these; true while it has no running broker to compare.
    fn has_one_of(&self, brokers: &[RegisteredBroker]) -> bool {
        let started_ms = self.broker.as_ref().and_then(|broker| broker.started_ms).map(|ms| ms.to_string());
        started_ms.is_none()
            || brokers.iter().any(|broker| broker.info("bootTimestamp") == started_ms.as_ref())
    }
}

struct RegisteredBroker {
    name: String,
    id: i64,
    address: String,
    /// Empty if it does not respond.
    runtime: KVTable,
}

impl RegisteredBroker {
    fn info(&self, key: &str) -> Option<&String> {
        self.runtime.table.get(key)
    }

    /// Returns the address of the port that its runtime info has under `key`.
    fn port(&self, key: &str) -> Option<String> {
        Some(format!("{}:{}", host_and_port(&self.address).0, self.info(key)?))
    }
}

/// Returns the addresses of the server with these NameServers.
pub(super) async fn from_name_servers(name_servers: &str) -> anyhow::Result<Endpoints> {
    let brokers = registered(name_servers).await?;
    let url = |at: String| {
        let has_tls = Access::to(&at).is_ok_and(|access| access.tls.is_some());
        format!("{}://{at}", if has_tls { "https" } else { "http" })
    };
    let mut web = brokers.iter().find_map(|broker| broker.port(CONSOLE_PORT_KEY)).map(url);
    if let Some(url) = &web {
        let console = tokio::time::timeout(TIMEOUT, Console::at(url)).await;
        let is_own = |console: Console| console.server.cluster.is_none() && console.has_one_of(&brokers);
        web = web.filter(|_| console.is_ok_and(|console| console.is_ok_and(is_own)));
    }
    Ok(endpoints(name_servers, &brokers, web))
}

/// Returns the addresses of the server with this console.
pub(super) async fn from_web(web: &str) -> anyhow::Result<Endpoints> {
    let console = Console::at(web).await?;
    let name_servers =
        console.name_servers(web).with_context(|| format!("the server at {web} has no NameServer"))?;
    let unreachable =
        || format!("cannot use the NameServer of the console at {web}; select it with -n instead");
    let brokers = registered(&name_servers).await.with_context(unreachable)?;
    if console.server.cluster.is_none() && !console.has_one_of(&brokers) {
        bail!("{}: {name_servers} belongs to another server", unreachable());
    }
    Ok(endpoints(&name_servers, &brokers, Some(web.to_owned())))
}

async fn registered(name_servers: &str) -> anyhow::Result<Vec<RegisteredBroker>> {
    let cluster = &Cluster::behind(name_servers);
    let mut requests = Vec::new();
    for (name, members) in cluster.brokers().await?.broker_addr_table {
        for (id, address) in members.broker_addrs {
            let name = name.clone();
            requests.push(async move {
                let response = cluster.read(&address, request::GET_BROKER_RUNTIME_INFO, &Lookup);
                let runtime = tokio::time::timeout(TIMEOUT, response).await;
                let runtime = runtime.map_or(Ok(None), unless_failed)?.unwrap_or_default();
                Ok(RegisteredBroker { name, id, address, runtime })
            });
        }
    }
    try_join_all(requests).await
}

/// Describes the brokers of one name: those beside the console, or else the first. The fields about the process stay empty.
fn endpoints(name_servers: &str, brokers: &[RegisteredBroker], web: Option<String>) -> Endpoints {
    let main = brokers.iter().find(|broker| broker.info(CONSOLE_PORT_KEY).is_some()).or(brokers.first());
    let members = || brokers.iter().filter(|broker| main.is_some_and(|main| main.name == broker.name));
    let is_raft = members().any(|broker| broker.info("raftRole").is_some());
    let address = |broker: &RegisteredBroker| broker.address.clone();
    let mut endpoints = Endpoints {
        pid: 0,
        name: String::new(),
        namesrv: Some(name_servers.to_owned()),
        broker: members().find(|broker| broker.id == 0).map(address),
        broker_fast: None,
        broker_ha: None,
        slave: members().find(|broker| broker.id != 0 && !is_raft).map(address),
        members: members().filter(|_| is_raft).map(address).collect(),
        grpc: members().find_map(|broker| broker.port(GRPC_PORT_KEY)),
        web,
        data_dir: std::path::PathBuf::new(),
        ephemeral: false,
        startup_ms: 0,
        env: std::collections::BTreeMap::new(),
    };
    endpoints.env = server::environment(&endpoints);
    endpoints
}
