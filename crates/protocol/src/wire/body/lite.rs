//! Lite topics: changes of subscriptions, and the responses to the admin requests.
//!
//! Mirrors the package `common.lite` and the `Get…Lite…ResponseBody` classes.

#![allow(missing_docs)] // fields are just the Java names

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::stats::{OffsetWrapper, TopicOffset};

/// Body of LITE_SUBSCRIPTION_CTL (200071).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LiteSubscriptionCtlRequestBody {
    pub subscription_set: Vec<LiteSubscriptionDto>,
}

/// One change of one client's subscriptions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LiteSubscriptionDto {
    pub action: Option<LiteAction>,
    pub client_id: String,
    pub group: String,
    pub lite_topic_set: Vec<String>,
    pub offset_option: Option<LiteOffsetOption>,
    pub topic: String,
}

/// How a request changes the lite topics of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum LiteAction {
    PartialAdd,
    PartialRemove,
    /// Replaces all of them.
    CompleteAdd,
    /// Removes the client.
    CompleteRemove,
}

/// Where the group continues in a lite topic that a client adds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LiteOffsetOption {
    pub r#type: LiteOffsetType,
    pub value: i64,
}

/// The meaning of an offset option's value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum LiteOffsetType {
    /// 0: the group's offset; 1: the min offset; 2: the max offset.
    #[default]
    Policy,
    Offset,
    TailN,
    Timestamp,
}

/// Response to GET_BROKER_LITE_INFO (200074).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GetBrokerLiteInfoResponseBody {
    pub cq_table_size: usize,
    pub current_lmq_num: usize,
    pub event_map_size: usize,
    /// The bound groups of each parent topic.
    pub group_meta: BTreeMap<String, Vec<String>>,
    pub lite_subscription_count: usize,
    pub max_lmq_num: i32,
    pub offset_table_size: usize,
    pub order_info_count: usize,
    pub store_type: String,
    /// The expiration of each parent topic, in minutes.
    pub topic_meta: BTreeMap<String, i64>,
}

/// Response to GET_PARENT_TOPIC_INFO (200075).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GetParentTopicInfoResponseBody {
    pub groups: Option<Vec<String>>,
    pub lite_topic_count: usize,
    /// Of the whole broker.
    pub lmq_num: usize,
    pub topic: String,
    /// Minutes.
    pub ttl: i64,
}

/// Response to GET_LITE_TOPIC_INFO (200076).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GetLiteTopicInfoResponseBody {
    pub lite_topic: String,
    pub parent_topic: String,
    pub sharding_to_broker: bool,
    pub subscriber: Vec<ClientGroup>,
    pub topic_offset: TopicOffset,
}

/// A subscriber; the client of a wildcard group is `*`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientGroup {
    pub client_id: String,
    pub group: String,
}

/// Response to GET_LITE_CLIENT_INFO (200077).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GetLiteClientInfoResponseBody {
    pub client_id: String,
    pub group: String,
    pub last_access_time: i64,
    pub last_consume_time: i64,
    /// -1 for an unknown client.
    pub lite_topic_count: i64,
    /// LMQ names.
    pub lite_topic_set: Option<Vec<String>>,
    pub parent_topic: String,
}

/// Response to GET_LITE_GROUP_INFO (200078).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GetLiteGroupInfoResponseBody {
    /// -1 if there is no lag.
    pub earliest_unconsumed_timestamp: i64,
    pub group: String,
    pub lag_count_top_k: Option<Vec<LiteLagInfo>>,
    pub lag_timestamp_top_k: Option<Vec<LiteLagInfo>>,
    pub lite_topic: Option<String>,
    pub lite_topic_offset_wrapper: Option<OffsetWrapper>,
    pub parent_topic: String,
    pub total_lag_count: i64,
}

/// A group's lag in one lite topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LiteLagInfo {
    pub earliest_unconsumed_timestamp: i64,
    pub lag_count: i64,
    pub lite_topic: String,
}
