//! Finds the messages whose lite topic has expired. They stay in the parent topic with their old properties, so a seed would
//! bring the lite topic back.

use std::collections::HashMap;

use rmq_lite_client::{Cluster, Queue};
use rmq_lite_protocol::lite::split_lmq_name;
use rmq_lite_protocol::message_type::lmq_positions_of;
use rmq_lite_protocol::name::TOOLS_CONSUMER_GROUP;
use rmq_lite_protocol::wire::body::lite::GetLiteTopicInfoResponseBody;
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::header::lite::GetLiteTopicInfoRequestHeader;
use rmq_lite_protocol::wire::message::MessageRecord;

use super::plan::Source;

/// Where the first message of each lite topic is in the commit log, by broker address and LMQ.
#[derive(Default)]
pub(super) struct LiteTopics(HashMap<(String, String), i64>);

impl LiteTopics {
    /// Says whether a message was in a lite topic and no longer is; false if its broker does not tell.
    pub(super) async fn has_dropped(
        &mut self,
        cluster: &Cluster,
        source: &Source,
        record: &MessageRecord<'_>,
    ) -> bool {
        let [(lmq, Some(_))] = lmq_positions_of(record).collect::<Vec<_>>()[..] else { return false };
        let key = (source.queue.address.clone(), lmq.to_owned());
        if !self.0.contains_key(&key) {
            let queue = Queue { topic: lmq.to_owned(), queue_id: 0, ..source.queue.clone() };
            self.0.insert(key.clone(), first_message(cluster, &queue).await.unwrap_or(0));
        }
        record.physical_offset < self.0[&key]
    }
}

/// Returns where a lite topic's first message is in the log; `i64::MAX` if it has none.
async fn first_message(cluster: &Cluster, queue: &Queue) -> Option<i64> {
    let (parent, name) = split_lmq_name(&queue.topic)?;
    // A pull alone would create the queue on Apache.
    let header = GetLiteTopicInfoRequestHeader { parent_topic: parent.into(), lite_topic: name.into() };
    let info: GetLiteTopicInfoResponseBody =
        cluster.read(&queue.address, request::GET_LITE_TOPIC_INFO, &header).await.ok()?;
    let min = info.topic_offset.min_offset.max(0);
    if min >= info.topic_offset.max_offset {
        return Some(i64::MAX);
    }
    let pulled = cluster.pull_at_most(TOOLS_CONSUMER_GROUP, queue, min, Some(1)).await.ok()?;
    Some(MessageRecord::decode(&pulled.records).ok()?.physical_offset)
}
