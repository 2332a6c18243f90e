//! The bodies of the requests that delete several topics or groups.
//!
//! Mirrors `DeleteTopicListRequestBody` and `DeleteSubscriptionGroupListRequestBody`.

use serde::Deserialize;

/// Body of DELETE_TOPIC_IN_BROKER_LIST (5002).
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TopicDeletions {
    /// The topics.
    pub topic_list: Vec<String>,
}

/// Body of DELETE_SUBSCRIPTION_GROUP_LIST (5003).
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GroupDeletions {
    /// The groups.
    pub group_name_list: Vec<String>,
    /// Whether their offsets are deleted too.
    pub clean_offset: bool,
}
