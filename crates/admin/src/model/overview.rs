//! The server, its brokers, and the totals of its topics and groups.

use rmq_lite_text::CodedText;
use serde::{Deserialize, Serialize};

use super::dead_letter::DeadLetters;
use super::group::Group;
use super::topic::Topic;

/// When to return the overview, and how much of it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct OverviewQuery {
    /// The `position` of an earlier response: waits until something has happened since then to messages, clients or
    /// transactions. Changes by administrators do not count.
    pub since: Option<String>,
    /// How long to wait for that, in real time, such as 10s.
    pub wait: Option<String>,
    /// `false` leaves out `topics`, `groups` and `dead_letters`, whose own resources have pages.
    pub lists: Option<bool>,
}

/// Everything that the console's first page shows.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Overview {
    /// The value for `since`; null without a broker.
    pub position: Option<String>,
    #[serde(flatten)]
    pub cluster: ClusterState,
    pub totals: Totals,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topics: Option<Vec<Topic>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<Vec<Group>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dead_letters: Option<Vec<DeadLetters>>,
}

/// The server and its brokers, without topics and groups.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Cluster"))]
pub struct ClusterState {
    pub server: ServerState,
    pub broker: Option<BrokerState>,
    /// Every broker that the NameServer knows, in this process or not.
    pub brokers: Vec<RegisteredBroker>,
}

/// The process.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Server"))]
pub struct ServerState {
    pub version: String,
    /// The server's clock, milliseconds since 1970.
    pub now_ms: i64,
    /// How far the clock was moved, milliseconds.
    pub skew_ms: i64,
    /// How many times as fast as the machine's clock it runs; 0 if it is frozen.
    pub scale: f64,
    /// The NameServer for clients on this machine, `host:port`.
    pub namesrv: Option<String>,
    /// Only from `rmq-lite console`: the NameServers of the cluster that it shows. Figures that brokers do not report are null.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
}

/// The broker in this process. `rmq-lite console` adds up all masters.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Broker"))]
pub struct BrokerState {
    pub cluster: String,
    pub name: String,
    /// 0 is the master.
    pub id: i64,
    /// As registered at NameServers, `host:port`.
    pub address: String,
    pub started_ms: Option<i64>,
    pub accepts_messages: bool,
    /// Why messages are rejected.
    pub refusal: Option<String>,
    /// `refusal` with its code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal_text: Option<CodedText>,
    /// Connected clients that produce, each counted once.
    pub producers: usize,
    /// Connected clients that consume, each counted once.
    pub consumers: usize,
    /// Pulls that wait for messages.
    pub held_pulls: Option<usize>,
    /// Since the start, without system topics; the next three count likewise.
    pub messages_in: Option<u64>,
    pub messages_out: Option<u64>,
    pub bytes_in: Option<u64>,
    pub bytes_out: Option<u64>,
    pub store: StoreState,
}

/// The broker's message store.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Store"))]
pub struct StoreState {
    /// Empty from `rmq-lite console`.
    pub path: String,
    pub log_bytes: Option<i64>,
    pub flush_behind_bytes: Option<i64>,
    pub dispatch_behind_bytes: Option<i64>,
    pub disk_total_bytes: Option<u64>,
    pub disk_free_bytes: Option<u64>,
    pub oldest_message_ms: Option<i64>,
}

/// A broker that is registered at the NameServer.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RegisteredBroker {
    pub cluster: String,
    pub name: String,
    /// 0 is the master; null when another address has taken over the ID.
    pub id: Option<i64>,
    pub address: String,
    /// Time since its last heartbeat; null from `rmq-lite console`.
    pub silent_ms: Option<i64>,
}

/// Sums over the users' topics and groups, as far as their figures are known.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Totals {
    pub topics: usize,
    pub groups: usize,
    /// With retries and dead letters.
    pub messages: i64,
    /// Pending messages.
    pub outstanding: i64,
    /// Pending messages that have failed before.
    pub failed: i64,
    /// Groups with pending messages.
    pub groups_behind: usize,
}
