//! The brokers of a cluster one by one: their registration, traffic and configuration.

use std::collections::BTreeMap;

use anyhow::Context as _;
use futures_util::future::try_join_all;
use rmq_lite_client::Cluster;
use rmq_lite_client::denial::is_denial;
use rmq_lite_protocol::properties;
use rmq_lite_protocol::wire::body::kv::KVTable;
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::fields::NoHeader;
use rmq_lite_text::suggest::did_you_mean;
use serde::Serialize;

use crate::model::RegisteredBroker;

/// A broker with today's traffic, or with the reason why it did not report that.
#[derive(Debug, Serialize)]
#[allow(missing_docs)] // fields that their names explain
pub struct BrokerTraffic {
    pub cluster: String,
    pub name: String,
    pub id: Option<i64>,
    /// Its name in its Raft group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    pub address: String,
    pub version: Option<String>,
    pub in_today: Option<i64>,
    pub out_today: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// Returns every broker that the NameServer knows, sorted by name and ID.
pub async fn registered(cluster: &Cluster) -> anyhow::Result<Vec<RegisteredBroker>> {
    let mut registered = Vec::new();
    for broker in cluster.brokers().await?.broker_addr_table.into_values() {
        registered.extend(broker.broker_addrs.into_iter().map(|(id, address)| RegisteredBroker {
            cluster: broker.cluster.clone(),
            name: broker.broker_name.clone(),
            id: Some(id),
            address,
            silent_ms: None,
            member: None,
        }));
    }
    Ok(registered)
}

/// Returns the address of the broker with this address or name; a name means the master.
pub async fn address_of(cluster: &Cluster, name: &str) -> anyhow::Result<String> {
    let brokers = registered(cluster).await?;
    let found = brokers.iter().find(|broker| broker.name == name || broker.address == name);
    let suggestion = || did_you_mean(name, brokers.iter().map(|broker| &*broker.name));
    Ok(found.with_context(|| format!("broker \"{name}\" not found{}", suggestion()))?.address.clone())
}

/// Requests the traffic of each broker.
pub async fn traffic(
    cluster: &Cluster,
    brokers: Vec<RegisteredBroker>,
) -> anyhow::Result<Vec<BrokerTraffic>> {
    let requests = brokers.into_iter().map(async |broker| {
        let (mut info, problem) = match runtime_info(cluster, &broker.address).await {
            Ok(info) => (info, None),
            Err(cause) if is_denial(&cause) => return Err(cause),
            Err(cause) => (BTreeMap::new(), Some(format!("{cause:#}"))),
        };
        let version = info.remove("brokerVersionDesc");
        let member = info.remove("raftSelfId");
        let figure = |key: &str| info.get(key)?.parse::<i64>().ok();
        let today = |now, morning| Some(figure(now)? - figure(morning)?);
        let in_today = today("msgPutTotalTodayNow", "msgPutTotalTodayMorning");
        let out_today = today("msgGetTotalTodayNow", "msgGetTotalTodayMorning");
        let RegisteredBroker { cluster, name, id, address, .. } = broker;
        Ok(BrokerTraffic { cluster, name, id, member, address, version, in_today, out_today, problem })
    });
    try_join_all(requests).await
}

/// Returns a broker's runtime info.
pub async fn runtime_info(cluster: &Cluster, address: &str) -> anyhow::Result<BTreeMap<String, String>> {
    Ok(cluster.read::<KVTable>(address, request::GET_BROKER_RUNTIME_INFO, &NoHeader).await?.table)
}

/// Returns a broker's configuration.
pub async fn config(cluster: &Cluster, address: &str) -> anyhow::Result<BTreeMap<String, String>> {
    let response = cluster.ask(address, Request::new(request::GET_BROKER_CONFIG, &NoHeader)).await?;
    Ok(properties::parse(&response.body)?
        .effective()
        .map(|one| (one.key.clone(), one.value.clone()))
        .collect())
}

/// Changes a broker's configuration, and returns its remark, for example that a key needs a restart.
pub async fn update_config(
    cluster: &Cluster,
    address: &str,
    keys: &[(String, String)],
) -> anyhow::Result<Option<String>> {
    let text = properties::write(keys.iter().map(|(key, value)| (&**key, &**value)));
    let response =
        cluster.ask(address, Request::new(request::UPDATE_BROKER_CONFIG, &NoHeader).with_body(text)).await?;
    Ok(response.remark.as_deref().filter(|remark| !remark.is_empty()).map(str::to_owned))
}
