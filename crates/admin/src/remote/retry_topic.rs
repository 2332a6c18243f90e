//! Checks that a group reads `%RETRY%group` before dead letters are resent to it.
//!
//! Push consumers of the remoting protocol subscribe to that topic. POP and gRPC consumers never read it: they have a
//! retry topic for each topic, which only the broker can set up. A message sent there would be marked as resent, and lost.

use super::parts;
use crate::broker::name::{self, DLQ_PREFIX};
use crate::cli::args::ResendArgs;
use crate::wire::body::connection::ConsumerConnection;
use crate::wire::body::heartbeat::ConsumeType;
use crate::wire::body::kv::KVTable;
use crate::wire::code::{request, response};
use crate::wire::command::Request;
use crate::wire::fastjson;
use crate::wire::header::client::GetConsumerConnectionListRequestHeader;
use rmq_lite_client::{Cluster, Queue};
use rmq_lite_protocol::extension::progress::{ProgressReport, RuntimeInfoRequestHeader};

/// Returns why a resend to the group's own retry topic must be refused; `None` if it may go ahead, or goes elsewhere.
pub(in crate::cli) async fn why_undeliverable(
    cluster: &Cluster,
    args: &ResendArgs,
) -> anyhow::Result<Option<String>> {
    let group = args.group.strip_prefix(DLQ_PREFIX).unwrap_or(&args.group);
    let topic = name::retry_topic(group);
    if args.to.as_ref() != Some(&topic) {
        return Ok(None);
    }
    for part in parts(cluster, group, args.broker.as_deref()).await? {
        let queue = Queue { topic: topic.clone(), queue_id: 0, ..part.queue };
        if !reads(cluster, group, &queue).await? {
            return Ok(Some(format!(
                "group \"{group}\" does not read {topic} (POP and gRPC consumers never do), so nothing was resent; \
                 resend to the original topic, or use the console of the rmq-lite server itself"
            )));
        }
    }
    Ok(None)
}

async fn reads(cluster: &Cluster, group: &str, retries: &Queue) -> anyhow::Result<bool> {
    let header = GetConsumerConnectionListRequestHeader { consumer_group: group.into() };
    let members = Request::new(request::GET_CONSUMER_CONNECTION_LIST, &header);
    let members = cluster.call(&retries.address, members).await?;
    if members.code != response::SUCCESS {
        // The group is offline, and only its progress tells.
        return Ok(cluster.committed(retries, group).await?.is_some());
    }
    let members: ConsumerConnection = fastjson::from_slice(&members.body)?;
    if members.subscription_table.contains_key(&retries.topic) {
        return Ok(true);
    }
    // A push consumer that pulls will subscribe. One that uses gRPC looks the same, except to an rmq-lite broker.
    let header = RuntimeInfoRequestHeader { progress_of: Some(group.into()) };
    let mut runtime: KVTable =
        cluster.read(&retries.address, request::GET_BROKER_RUNTIME_INFO, &header).await?;
    let pops =
        ProgressReport::take_from(&mut runtime.table).and_then(|report| report.groups.get(group)?.pops);
    Ok(members.consume_type == ConsumeType::ConsumePassively && pops == Some(false))
}
