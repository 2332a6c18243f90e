//! The figures of consumer groups that Apache's admin requests cannot give, for `rmq-lite group` and `rmq-lite console`.
//!
//! Committed offsets say nothing about unacknowledged pops and waiting retries. So these commands add a field to
//! GET_BROKER_RUNTIME_INFO (28), and a master of rmq-lite adds a [`ProgressReport`] to its response. Apache ignores the
//! field, and the commands then show those figures as unknown.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::header;
use crate::wire::command::FRAME_BYTES_MAX;
use crate::wire::fields::ByteString;

/// Key of the report in the response's table; the value is JSON.
const KEY: &str = "rmqLiteProgress";
/// Key of a page of lite topics in the response's table; the value is JSON.
pub const LITE_TOPICS_KEY: &str = "rmqLiteLiteTopics";
/// Asks for every group.
pub const ALL_GROUPS: &str = "*";
/// A longer report is left out, because it would not fit into a frame once it is quoted.
const REPORT_BYTES_MAX: usize = FRAME_BYTES_MAX / 2;

header! {
    /// GET_BROKER_RUNTIME_INFO (28).
    RuntimeInfoRequestHeader {
        /// The group to report on, or `*`.
        "rmqLiteProgress" => progress_of: Option<ByteString>,
        /// A request for a page of lite topics, as JSON.
        "rmqLiteLiteTopics" => lite_topics: Option<ByteString>,
    }
}

/// What only the broker itself knows about its groups.
#[derive(Debug, Serialize, Deserialize)]
pub struct ProgressReport {
    /// How far the broker's clock is ahead of its machine's.
    pub skew_ms: i64,
    /// How fast the broker's clock runs.
    pub scale: f64,
    /// The figures of each group that was asked for.
    pub groups: BTreeMap<String, GroupProgress>,
    /// Messages stored in each topic since the broker started.
    pub messages_in: BTreeMap<String, u64>,
    /// The topics that have lite topics; missing from the reports of earlier releases.
    #[serde(default)]
    pub lite_parents: BTreeSet<String>,
    /// The messages that compaction has removed between the min and the max offset, by compacted topic and queue.
    #[serde(default)]
    pub compacted_away: BTreeMap<String, BTreeMap<i32, i64>>,
}

/// The figures of one group.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupProgress {
    /// Pending messages: lag, in flight, retrying and delayed.
    pub messages: i64,
    /// Delivered, but neither committed nor acknowledged.
    pub in_flight: i64,
    /// Failed before, and can be consumed again now.
    pub retrying: i64,
    /// Failed before, and waiting for the next retry.
    pub delayed: i64,
    /// Messages delivered to the group since the broker started.
    pub messages_out: u64,
    /// Lag by topic and queue, with unacknowledged pops; queues without lag are left out.
    pub lags: BTreeMap<String, BTreeMap<i32, i64>>,
    /// Whether a member uses POP or gRPC. Only in a report on one group.
    pub pops: Option<bool>,
    /// Missing from the reports of earlier releases.
    pub condition: Option<GroupCondition>,
    /// Of a lite group: the lag in all of its lite topics.
    pub lite_lag: Option<i64>,
}

/// What a broker sees of a group's consumers, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GroupCondition {
    /// None of the others, or no consumer is online.
    Working,
    /// A queue with pending messages has not moved for 15 seconds.
    Stalled,
    /// The same for a minute.
    Blocked,
    /// The consumers differ in their subscriptions or message model.
    Inconsistent,
}

impl ProgressReport {
    /// Takes the report out of a response's table; `None` if the broker gave none.
    pub fn take_from(table: &mut BTreeMap<String, String>) -> Option<Self> {
        serde_json::from_str(&table.remove(KEY)?).ok()
    }

    /// Puts the report into a response's table, unless it is too long.
    pub fn put_into(&self, table: &mut BTreeMap<String, String>) {
        if let Some(text) = serde_json::to_string(self).ok().filter(|text| text.len() <= REPORT_BYTES_MAX) {
            table.insert(KEY.to_owned(), text);
        }
    }
}
