//! Connected producers and consumers.

use std::collections::BTreeMap;

use rmq_lite_protocol::wire::body::running::{CMResult, ConsumeMessageDirectlyResult, ConsumerRunningInfo};
use serde::{Deserialize, Serialize};

/// A connected client.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Client {
    pub client_id: String,
    pub address: String,
    pub language: String,
    pub version: String,
    /// Not available in `rmq-lite console`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocol: Option<ClientProtocol>,
    /// The time of the last heartbeat; null in `rmq-lite console`.
    pub last_heard_ms: Option<i64>,
}

/// The protocol of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum ClientProtocol {
    #[serde(rename = "remoting")]
    Remoting,
    #[serde(rename = "gRPC")]
    Grpc,
}

/// A client in one of its groups.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Membership {
    #[serde(flatten)]
    pub client: Client,
    pub group: String,
    pub role: ClientRole,
}

/// The role of a client in a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ClientRole {
    Consumer,
    Producer,
}

/// A connected client with its groups.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ConnectedClient {
    #[serde(flatten)]
    pub client: Client,
    /// Its producer groups.
    pub produces: Vec<String>,
    /// Its consumer groups.
    pub consumes: Vec<String>,
}

/// The running state that a consumer reports.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RunningClient {
    pub client_id: String,
    /// The consumer's settings, under Apache's property names.
    pub properties: BTreeMap<String, String>,
    pub queues: Vec<AssignedQueue>,
    /// The stack trace of each thread; null if the client does not report them.
    pub threads: Option<String>,
}

/// A queue that is assigned to a consumer.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AssignedQueue {
    pub topic: String,
    pub queue_id: i32,
    /// Messages that the consumer has received and not finished.
    pub messages: i32,
    /// Whether the consumer has locked the queue for ordered consumption.
    pub locked: bool,
}

impl RunningClient {
    pub(crate) fn new(client_id: &str, info: ConsumerRunningInfo) -> Self {
        let queues = info.mq_table.into_iter().map(|(queue, state)| AssignedQueue {
            topic: queue.topic,
            queue_id: queue.queue_id,
            messages: state.cached_msg_count,
            locked: state.locked,
        });
        Self {
            client_id: client_id.to_owned(),
            properties: info.properties,
            queues: queues.collect(),
            threads: info.jstack.filter(|threads| !threads.is_empty()),
        }
    }
}

/// A client whose connection was closed.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DisconnectedClient {
    pub client_id: String,
    pub address: String,
}

/// The message to deliver to a consumer.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ConsumeRequest {
    /// The message ID or offset message ID, as in `/messages/{id}`.
    pub id: String,
}

/// The result of a consumer's listener.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ConsumeResult {
    /// Whether the listener reported success.
    pub consumed: bool,
    /// The name of an Apache `CMResult` value.
    pub result: Option<CMResult>,
    /// The exception that the listener threw, if any.
    pub remark: Option<String>,
    pub took_ms: i64,
}

impl From<ConsumeMessageDirectlyResult> for ConsumeResult {
    fn from(response: ConsumeMessageDirectlyResult) -> Self {
        Self {
            consumed: matches!(response.consume_result, Some(CMResult::CrSuccess | CMResult::CrCommit)),
            result: response.consume_result,
            remark: response.remark,
            took_ms: response.spent_time_mills,
        }
    }
}
