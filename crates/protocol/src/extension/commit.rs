//! The header of a commit, with the field in which `rmq-lite consume` reports messages that it passed without consuming
//! them. Apache ignores that field.

use crate::header;
use crate::wire::fields::ByteString;

/// The message before the offset did not match the consumer's own filter.
pub const FILTERED: &str = "filtered";
/// The consumer starts at the offset, wherever its group was.
pub const MOVED: &str = "moved";

header! {
    /// UPDATE_CONSUMER_OFFSET (15).
    CommitRequestHeader {
        "consumerGroup" => consumer_group: ByteString,
        "topic" => topic: ByteString,
        "queueId" => queue_id: i32,
        "commitOffset" => commit_offset: i64,
        /// `filtered` or `moved`; absent if the messages were consumed.
        "rmqLiteReason" => reason: Option<ByteString>,
    }
}
