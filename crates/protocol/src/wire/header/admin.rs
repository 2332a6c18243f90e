//! Headers of requests of admin tools about statistics and consume queues.
//!
//! Mirrors `ViewBrokerStatsDataRequestHeader`, `QueryConsumeQueueRequestHeader` and similar classes.

use super::super::fields::ByteString;
use crate::header;

header! {
    /// GET_BROKER_CONSUME_STATS (317).
    GetConsumeStatsInBrokerHeader {
        "isOrder" => is_order: bool,
    }
}

header! {
    /// VIEW_BROKER_STATS_DATA (315).
    ViewBrokerStatsDataRequestHeader {
        "statsName" => stats_name: ByteString,
        "statsKey" => stats_key: ByteString,
    }
}

header! {
    /// QUERY_CONSUME_QUEUE (321).
    QueryConsumeQueueRequestHeader {
        "topic" => topic: ByteString,
        "queueId" => queue_id: i32,
        /// First index in the queue.
        "index" => index: i64,
        "count" => count: i32,
        "consumerGroup" => consumer_group: Option<ByteString>,
    }
}

#[doc(hidden)]
#[deprecated(note = "use `wire::header::transaction::ResumeCheckHalfMessageRequestHeader`")]
pub type ResumeCheckHalfMessageRequestHeader = super::transaction::ResumeCheckHalfMessageRequestHeader;
