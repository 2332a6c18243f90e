//! The lite topics of a parent topic, and the groups that are bound to it.

use rmq_lite_protocol::group_attributes::{is_lite_exclusive, is_lite_wildcard, lite_bind_topic};
use rmq_lite_protocol::wire::body::group::SubscriptionGroupConfig;
use serde::{Deserialize, Serialize};

/// How the consumers of a lite group divide the lite topics. `shared`: several may subscribe to one. `exclusive`: the latest
/// subscriber takes it over. `wildcard`: the group receives all of them without subscribing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LiteModel {
    Shared,
    Exclusive,
    Wildcard,
}

/// The settings of a lite group.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LiteBinding {
    /// The parent topic.
    pub topic: String,
    pub model: LiteModel,
}

impl LiteBinding {
    /// Reads a group's attributes; `None` if it is not a lite group.
    pub fn of(config: &SubscriptionGroupConfig) -> Option<Self> {
        let topic = lite_bind_topic(config)?.to_owned();
        let model = if is_lite_wildcard(config) {
            LiteModel::Wildcard
        } else if is_lite_exclusive(config) {
            LiteModel::Exclusive
        } else {
            LiteModel::Shared
        };
        Some(Self { topic, model })
    }
}

/// Which lite topics to return.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LiteTopicsQuery {
    /// Only names that contain this text.
    pub contains: Option<String>,
    /// The `next` of an earlier response.
    pub after: Option<String>,
    /// The maximum number of lite topics to return. Default: 100.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 1000)))]
    pub max: Option<usize>,
}

impl LiteTopicsQuery {
    /// The most lite topics of one response.
    pub const PAGE_MAX: usize = 1_000;

    /// Returns how many lite topics a page has.
    pub fn page_size(&self) -> usize {
        self.max.unwrap_or(100).clamp(1, Self::PAGE_MAX)
    }

    /// Selects a page from sorted names. Returns it with the number of all matches, and whether more follow it.
    pub fn select<'a>(&self, names: &mut dyn Iterator<Item = &'a str>) -> (Vec<&'a str>, usize, bool) {
        let (mut page, mut matches, mut has_more) = (Vec::new(), 0, false);
        for name in names.filter(|name| self.contains.as_deref().is_none_or(|text| name.contains(text))) {
            matches += 1;
            if self.after.as_deref().is_some_and(|after| name <= after) {
                continue;
            }
            has_more = page.len() == self.page_size();
            if !has_more {
                page.push(name);
            }
        }
        (page, matches, has_more)
    }
}

/// A page of the lite topics of a parent topic, sorted by name.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LiteTopics {
    /// How many lite topics the parent has.
    pub total: usize,
    /// How many of the listed ones match `contains`, on all pages.
    pub matches: usize,
    pub lite_topics: Vec<LiteTopic>,
    /// Pass it as `after` for the next page; null on the last page.
    pub next: Option<String>,
    /// Whether only lite topics in which a group has an offset are listed, because Apache brokers cannot list the others.
    pub partial: bool,
}

/// A lite topic: one ordered queue inside its parent topic. It exists from its first message on.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LiteTopic {
    pub name: String,
    pub min_offset: i64,
    /// The offset that the next message will get.
    pub max_offset: i64,
    /// The store time of the newest message.
    pub last_stored_ms: Option<i64>,
    /// The lite groups that subscribe to it or have an offset in it.
    pub groups: Vec<LiteReader>,
    /// Only in `rmq-lite console`, when several brokers have the parent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker_name: Option<String>,
}

/// The progress of a group in one lite topic.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LiteReader {
    pub group: String,
    /// The offset of the next message to consume; null before the first one.
    pub committed: Option<i64>,
    /// Messages that are not consumed, including those in flight.
    pub lag: i64,
    /// Messages that are delivered and not acknowledged; they block the later ones. Null from Apache brokers.
    pub in_flight: Option<i64>,
    /// The client IDs of its subscribers, at most 20.
    pub subscribers: Vec<String>,
}

impl LiteReader {
    /// The most subscribers that are listed.
    pub const SUBSCRIBERS_MAX: usize = 20;
}

/// What a tool sends to a broker of rmq-lite to get [`LiteTopics`].
#[derive(Debug, Serialize, Deserialize)]
pub struct LiteTopicsRequest {
    pub topic: String,
    pub query: LiteTopicsQuery,
}
