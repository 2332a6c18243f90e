//! Queries one broker's index of keys and IDs.

use bytes::Bytes;
use rmq_lite_client::Cluster;
use rmq_lite_protocol::wire::code::{request, response};
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::header::pull::QueryMessageRequestHeader;
use rmq_lite_protocol::wire::message::MessageRecord;

/// The most records with one key that a broker returns.
pub(super) const SAME_KEY_MAX: usize = 64;

/// Returns the records of a topic that have a key or an ID.
pub(super) async fn query(
    cluster: &Cluster,
    address: &str,
    topic: &str,
    key: &str,
) -> anyhow::Result<Vec<Bytes>> {
    let header = QueryMessageRequestHeader {
        topic: topic.into(),
        key: key.into(),
        max_num: SAME_KEY_MAX as i32,
        begin_timestamp: 0,
        end_timestamp: i64::MAX,
        unique_key_query: false,
    };
    let response = cluster.call(address, Request::new(request::QUERY_MESSAGE, &header)).await?;
    if response.code != response::SUCCESS {
        return Ok(Vec::new());
    }
    let found = MessageRecord::decode_with_bytes(&response.body).filter(|(_, record)| record.is_ok());
    Ok(found.map(|(bytes, _)| response.body.slice_ref(bytes)).collect())
}
