//! Checks that a group reads `%RETRY%group` before dead letters are resent to it.
//!
//! Push consumers of the remoting protocol subscribe to that topic. POP and gRPC consumers never read it: they have a
//! retry topic for each topic, which only the broker can set up. A message sent there would be marked as resent, and lost.

use rmq_lite_client::{Cluster, Queue};
use rmq_lite_protocol::extension::progress::{ProgressReport, RuntimeInfoRequestHeader};
use rmq_lite_protocol::wire::body::heartbeat::ConsumeType;
use rmq_lite_protocol::wire::body::kv::KVTable;
use rmq_lite_protocol::wire::code::request;

/// Says whether a group reads this queue of its retry topic.
pub(super) async fn is_read(cluster: &Cluster, group: &str, retries: &Queue) -> anyhow::Result<bool> {
    let Some(consumers) = cluster.consumers(&retries.address, group).await? else {
        return Ok(cluster.committed(retries, group).await?.is_some());
    };
    if consumers.subscription_table.contains_key(&retries.topic) {
        return Ok(true);
    }
    // A push consumer that pulls will subscribe. One that uses gRPC looks the same, except to an rmq-lite broker.
    let header = RuntimeInfoRequestHeader { progress_of: Some(group.into()), lite_topics: None };
    let mut runtime: KVTable =
        cluster.read(&retries.address, request::GET_BROKER_RUNTIME_INFO, &header).await?;
    let pops =
        ProgressReport::take_from(&mut runtime.table).and_then(|report| report.groups.get(group)?.pops);
    Ok(consumers.consume_type == ConsumeType::ConsumePassively && pops == Some(false))
}
