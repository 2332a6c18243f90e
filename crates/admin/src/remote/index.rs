//! Asks one broker for records by key, ID or physical offset.

use bytes::Bytes;
use rmq_lite_client::{Cluster, Refused};
use rmq_lite_protocol::wire::code::{request, response};
use rmq_lite_protocol::wire::command::{Command, Request};
use rmq_lite_protocol::wire::header::pull::{QueryMessageRequestHeader, ViewMessageRequestHeader};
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
    let result = cluster.ask(address, Request::new(request::QUERY_MESSAGE, &header)).await;
    let body = body_of(result, |it| it.refusal.code == response::QUERY_NOT_FOUND)?;
    let found = MessageRecord::decode_with_bytes(&body).filter(|(_, record)| record.is_ok());
    Ok(found.map(|(bytes, _)| body.slice_ref(bytes)).collect())
}

/// Returns the record at a physical offset; empty if there is none.
pub(super) async fn record_at(cluster: &Cluster, address: &str, offset: i64) -> anyhow::Result<Bytes> {
    let header = ViewMessageRequestHeader { topic: None, offset };
    let result = cluster.ask(address, Request::new(request::VIEW_MESSAGE_BY_ID, &header)).await;
    // The code is SYSTEM_ERROR, as for a failure. Apache throws if the bytes at the offset read as a negative size.
    body_of(result, |it| {
        ["can not find message", "java.lang.IllegalArgumentException"]
            .iter()
            .any(|start| it.refusal.remark.starts_with(start))
    })
}

/// Returns an empty body if the broker has no such record. Any other rejection leaves that open, so it is an error.
fn body_of(result: anyhow::Result<Command>, is_not_found: fn(&Refused) -> bool) -> anyhow::Result<Bytes> {
    match result {
        Err(cause) if cause.downcast_ref().is_some_and(is_not_found) => Ok(Bytes::new()),
        result => Ok(result?.body),
    }
}
