//! The server, its brokers, and the totals of its topics and groups.

use rmq_lite_text::CodedText;
use serde::{Deserialize, Serialize};

use super::access::Session;
use super::dead_letter::DeadLetters;
use super::group::Group;
use super::topic::Topic;

/// When to return the overview, and how much of it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct OverviewQuery {
    /// The `position` of an earlier response: waits until messages, clients or transactions have changed since then.
    /// Administrative changes do not end the wait.
    pub since: Option<String>,
    /// The maximum wait, in real time, such as `10s`.
    pub wait: Option<String>,
    /// `false` omits `topics`, `groups` and `dead_letters`, which have their own paginated resources.
    pub lists: Option<bool>,
}

/// The server, its brokers, and its topics and groups.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Overview {
    /// The value for `since`; null if no master is running.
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
    /// Absent while access control is off. Without Get on the cluster, the broker's counters and store are left out, and only the
    /// consumers of visible groups count as clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<Session>,
}

/// The server and its brokers, without topics and groups.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Cluster"))]
pub struct ClusterState {
    pub server: ServerState,
    pub broker: Option<BrokerState>,
    /// All brokers registered with the NameServer, including those of other processes.
    pub brokers: Vec<RegisteredBroker>,
    /// This process's master and slave, or the members of its Raft group, including those that are down. Absent from
    /// `rmq-lite console` and from a process that runs only a NameServer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub local_brokers: Vec<LocalBroker>,
}

/// A broker of this process, or a member of its Raft group.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LocalBroker {
    /// `master`, `slave`, or a Raft member's name such as `n0`.
    pub name: String,
    /// Null for a Raft member that is down or whose state is unknown.
    pub role: Option<BrokerRole>,
    pub state: BrokerHealth,
    /// Whether a Raft member is a voter; null for other brokers.
    pub voter: Option<bool>,
    /// Bytes of the commit log that it has not replicated yet, if known.
    pub lag_bytes: Option<i64>,
    /// Its name in `stop` and `start` of `POST /replication`; null for a member in another process.
    pub control_name: Option<String>,
    /// Its address for clients, `host:port`; null for a member in another process.
    pub address: Option<String>,
}

/// The role of a broker in replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum BrokerRole {
    Master,
    Slave,
    Leader,
    Follower,
    Learner,
}

/// The health of a broker. A master reports `paused`, `delayed` and `behind` only if no slave runs in its process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum BrokerHealth {
    /// Running, with no known problem.
    Healthy,
    /// Stopped or unreachable.
    Down,
    /// A Raft member that has failed or was removed from its group.
    Failed,
    /// Replication is paused.
    Paused,
    /// Replication is delayed on purpose.
    Delayed,
    /// A slave is not in sync, or a Raft learner is catching up.
    Behind,
    /// A slave without a connection to its master, or a Raft member without a leader.
    Disconnected,
    /// A Raft member in another process, whose state only the leader knows.
    Unknown,
}

/// The server process.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Server"))]
pub struct ServerState {
    pub version: String,
    /// The server's clock, milliseconds since 1970.
    pub now_ms: i64,
    /// How far the clock is ahead of the machine's, in milliseconds.
    pub skew_ms: i64,
    /// The clock's speed relative to the machine's; 0 if it is frozen.
    pub scale: f64,
    /// The NameServer for clients on this machine, `host:port`.
    pub namesrv: Option<String>,
    /// The gRPC endpoint for 5.x clients, `host:port`; null if there is none. Apache brokers do not report one.
    #[serde(default)]
    pub grpc: Option<String>,
    /// Only from `rmq-lite console`: the NameServers of the cluster that it shows. Values that brokers do not report are null.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// True once the open file limit has rejected a connection, until an eighth of the allowed ones are free; absent otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rejects_connections: bool,
}

/// The broker in this process. `rmq-lite console` adds up all masters.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Broker"))]
pub struct BrokerState {
    pub cluster: String,
    pub name: String,
    /// 0 is the master.
    pub id: i64,
    /// As registered with NameServers, `host:port`.
    pub address: String,
    pub started_ms: Option<i64>,
    pub accepts_messages: bool,
    /// Why messages are rejected.
    pub refusal: Option<String>,
    /// `refusal` with its code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal_text: Option<CodedText>,
    /// Connected producers, each client counted once.
    pub producers: usize,
    /// Connected consumers, each client counted once.
    pub consumers: usize,
    /// Long-polling pull requests that are waiting for messages.
    pub held_pulls: Option<usize>,
    /// Since the broker started, excluding system topics. The same applies to `messages_out`, `bytes_in` and `bytes_out`.
    pub messages_in: Option<u64>,
    pub messages_out: Option<u64>,
    pub bytes_in: Option<u64>,
    pub bytes_out: Option<u64>,
    pub store: StoreState,
}

/// The broker's message store.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Store"))]
pub struct StoreState {
    /// Empty in `rmq-lite console`.
    pub path: String,
    pub log_bytes: Option<i64>,
    pub flush_behind_bytes: Option<i64>,
    pub dispatch_behind_bytes: Option<i64>,
    pub disk_total_bytes: Option<u64>,
    pub disk_free_bytes: Option<u64>,
    pub oldest_message_ms: Option<i64>,
}

/// A broker that is registered with the NameServer.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RegisteredBroker {
    pub cluster: String,
    pub name: String,
    /// 0 is the master; null when another address has taken over the ID.
    pub id: Option<i64>,
    pub address: String,
    /// Time since the last heartbeat; null in `rmq-lite console`.
    pub silent_ms: Option<i64>,
    /// Its name in its Raft group, such as `n0`, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
}

/// Totals of all non-system topics and groups. Unknown values are left out.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Totals {
    pub topics: usize,
    pub groups: usize,
    /// Including retries and dead letters.
    pub messages: i64,
    /// Pending messages.
    pub outstanding: i64,
    /// Pending messages that have failed at least once.
    pub failed: i64,
    /// Groups with pending messages.
    pub groups_behind: usize,
    /// Groups whose `health` is `blocked`.
    #[serde(default)]
    pub groups_blocked: usize,
    /// Groups whose `health` is `lagging`, `dead_letters`, `offline`, `stalled` or `inconsistent`.
    #[serde(default)]
    pub groups_unhealthy: usize,
}
