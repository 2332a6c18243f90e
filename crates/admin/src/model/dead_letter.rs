//! Dead-letter queues. A dead letter is *open* until it is resent or purged; it stays in its queue until it expires.

use std::collections::BTreeSet;

use rmq_lite_text::CodedText;
use serde::{Deserialize, Serialize};

/// The dead-letter queue of a group.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DeadLetters {
    pub topic: String,
    pub group: String,
    /// Null until `rmq-lite console` has fetched it.
    pub messages: Option<i64>,
    /// Dead letters that were neither resent nor purged. `rmq-lite console` counts all from the first open one on.
    pub open: Option<i64>,
    pub last_stored_ms: Option<i64>,
}

/// The open dead letters of a group, by their original topic.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DeadLetterOrigins {
    pub group: String,
    pub open: Option<i64>,
    /// The original topics of all open dead letters, except those counted in `unread`.
    pub origins: Vec<Origin>,
    /// The number of open dead letters that were not read. Only in `rmq-lite console`, which reads at most 10,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unread: Option<i64>,
}

/// The original topic of some dead letters.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Origin {
    /// Null for dead letters without an original topic, which can be resent only to their own group.
    pub topic: Option<String>,
    pub letters: usize,
    /// The groups that consume the topic. Each of them receives resent dead letters again.
    pub groups: BTreeSet<String>,
}

/// Which dead letters to resend, and where to.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ResendRequest {
    /// The maximum number to resend. Default: all open dead letters.
    pub max: Option<usize>,
    /// Resends them to their group's retry topic instead of to their original topics.
    #[serde(default)]
    pub only_to_group: bool,
    /// Only the open dead letters that match. Not in `rmq-lite console`.
    pub like: Option<DeadLetterFilter>,
    /// Only the dead letters with these offset message IDs, whether they are open or not; at most 1,000. Not with `like` or
    /// `max`.
    pub offset_ids: Option<Vec<String>>,
}

/// Conditions that a dead letter must meet; all of them apply.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DeadLetterFilter {
    /// The message ID, or text in the keys, the tag or the body; the case of ASCII letters is ignored.
    pub search: Option<String>,
    pub tag: Option<String>,
    /// A key, or the message ID.
    pub key: Option<String>,
    pub body_contains: Option<String>,
    /// A path in a JSON body, such as `order.id=42`.
    pub json: Option<String>,
    /// An SQL92 expression over the properties.
    pub sql: Option<String>,
    /// The `next` of an earlier response.
    pub after: Option<String>,
}

/// The result of resending dead letters.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Resent {
    pub group: String,
    /// Dead letters that were resent.
    pub resent: usize,
    /// Dead letters that are still open.
    pub open: i64,
    /// With `like` and `max`: the value of `like.after` that finds further matches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// Why fewer were resent than requested, or why the result could not be saved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// `problem` with its code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem_text: Option<CodedText>,
}

/// The result of purging dead letters.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Purged {
    pub group: String,
    /// Dead letters that were open.
    pub purged: i64,
}
