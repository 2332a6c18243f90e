//! A Raft follower passes a change of users on to its leader.
//!
//! `mqadmin -c CLUSTER` sends a change to the members one after another, in any order, and stops at the first error. So a follower
//! can neither reject the change nor wait for it. It checks the caller, and sends the change under the members' own credentials.

use std::time::Duration;

use crate::broker::Broker;
use crate::lifecycle::Lifecycle;
use crate::remoting::client::{Client, ClientOptions};
use crate::remoting::{Answer, Refusal};
use crate::wire::body::route::ClusterInfo;
use crate::wire::code::{request, response};
use crate::wire::command::{Command, Reply, Request};
use crate::wire::fastjson;
use crate::wire::fields::NoHeader;

/// Limit of each call; longer than a leader waits for a majority.
const CALL_LIMIT: Duration = Duration::from_secs(3);
/// How long a change waits for a leader; longer than an election takes.
const LEADER_LIMIT: Duration = Duration::from_secs(2);
/// The pause before the NameServers are asked again for a leader that has not registered yet.
const LOOKUP_PAUSE: Duration = Duration::from_millis(20);

/// Returns the leader's response to a request.
pub(super) async fn to_leader(broker: &Broker, request: Request) -> Answer {
    if let Some(member) = broker.member() {
        // A group is ready once a majority follows the leader, so this member may not have heard from it yet.
        let _ = tokio::time::timeout(LEADER_LIMIT, member.watch().wait_for(|status| status.leader.is_some()))
            .await;
    }
    let status = broker.member().map_or_default(|member| member.status());
    let Some(leader) = status.leader.filter(|leader| *leader != status.id) else {
        return Err(broker.not_leader().into());
    };
    let failed = |cause: String| {
        let remark =
            format!("the Raft leader {leader} did not confirm the change ({cause}); send it to the leader");
        Refusal::new(response::SYSTEM_ERROR, remark)
    };
    let (options, address) = broker.member_client(&leader);
    let address = match address {
        Some(address) => address,
        None => await_master(broker).await.ok_or_else(|| failed("no NameServer lists it".to_owned()))?,
    };
    let response = call(broker, &address, &options, request).await.map_err(failed)?;
    if response.code == response::SUCCESS {
        return Ok(Reply::success());
    }
    Err(Refusal::new(response.code, response.remark.as_deref().unwrap_or_default().to_owned()))
}

/// A leader registers after its election, so its followers can know it before a NameServer does.
async fn await_master(broker: &Broker) -> Option<String> {
    let listed = async {
        loop {
            if let Some(master) = registered_master(broker).await {
                return master;
            }
            tokio::time::sleep(LOOKUP_PAUSE).await;
        }
    };
    // One NameServer that does not respond must not use up the time.
    tokio::time::timeout(CALL_LIMIT + LEADER_LIMIT, listed).await.ok()
}

async fn registered_master(broker: &Broker) -> Option<String> {
    // The lookup is public, and a signature could be replayed.
    let options = ClientOptions { credentials: None, ..broker.name_server_client() };
    for server in broker.registration.servers() {
        let request = Request::new(request::GET_BROKER_CLUSTER_INFO, &NoHeader);
        let Ok(response) = call(broker, server, &options, request).await else { continue };
        let mut cluster: ClusterInfo = fastjson::from_slice(&response.body).unwrap_or_default();
        let own = cluster.broker_addr_table.remove(&broker.name());
        if let Some(master) = own.and_then(|mut own| own.broker_addrs.remove(&0)) {
            return Some(master);
        }
    }
    None
}

async fn call(
    broker: &Broker,
    address: &str,
    options: &ClientOptions,
    request: Request,
) -> Result<Command, String> {
    // Dropping the client ends its tasks.
    let client = Client::connect_with(address, options, &broker.clock, &Lifecycle::new()).await;
    client
        .map_err(|cause| cause.to_string())?
        .call(request, CALL_LIMIT)
        .await
        .map_err(|cause| cause.to_string())
}
