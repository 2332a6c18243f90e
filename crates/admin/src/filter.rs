//! Conditions on stored messages.

use rmq_lite_protocol::UNPACKED_BODY_BYTES_MAX;
use rmq_lite_protocol::filter::tag::asks_for;
use rmq_lite_protocol::filter::{Filter, FilterError};
use rmq_lite_protocol::wire::message::MessageRecord;

use crate::errors::check_count;
use crate::model::{Message, MessagesQuery};
use crate::problem::Problem;

mod json_path;
mod json_value;
mod text;
mod wanted;

pub use text::TextSearch;
pub use wanted::Wanted;

/// The most messages of one response, and the default.
const PAGE_MAX: usize = 1_000;
const PAGE_DEFAULT: usize = 100;

impl MessagesQuery {
    /// Returns how many messages are requested; rejects a number that is out of range.
    pub fn page_size(&self) -> Result<usize, Problem> {
        let max = self.max.unwrap_or(PAGE_DEFAULT);
        check_count("max", max as i128, PAGE_MAX).map(|()| max)
    }

    /// Returns the conditions on each message.
    pub fn conditions(&self) -> Wanted {
        let Self { topic, tag, key, priority, lite_topic, body_contains, json, sql, .. } = self.clone();
        Wanted { topic: topic.unwrap_or_default(), tag, key, body_contains, json, sql, ..Wanted::default() }
            .of_type(priority, lite_topic)
    }
}

/// Compiled conditions, for records that were read from a cluster. The default matches every message.
#[derive(Default)]
pub struct MessageFilter {
    wanted: Wanted,
    sql: Option<Filter>,
    tags: Option<String>,
    text: Option<TextSearch>,
}

impl MessageFilter {
    /// Compiles conditions; `tags` is a tag expression such as `new || paid`.
    pub fn new(wanted: Wanted, tags: Option<String>) -> Result<Self, FilterError> {
        let sql = wanted.sql.as_deref().map(|sql| Filter::compile("SQL92", sql)).transpose()?;
        Ok(Self { wanted, sql, tags, text: None })
    }

    /// Adds a free-text search.
    pub(crate) fn with_text(self, text: Option<&str>) -> Self {
        Self { text: TextSearch::new(text), ..self }
    }

    /// Matches the messages with this key or ID.
    pub(crate) fn by_key(key: &str) -> Self {
        Self { wanted: Wanted { key: Some(key.to_owned()), ..Wanted::default() }, ..Self::default() }
    }

    /// Says whether the JSON condition seems to use unsupported syntax.
    pub(crate) fn seems_mistyped(&self) -> bool {
        self.wanted.check_json().is_err()
    }

    /// Returns the message of a record, if it matches.
    pub(crate) fn apply(&self, bytes: &[u8]) -> Option<Message> {
        let record = MessageRecord::decode(bytes).ok()?;
        let body = record.unpacked_body(UNPACKED_BODY_BYTES_MAX);
        let matches = self.wanted.difference(&record, &body).is_none()
            && self.text.as_ref().is_none_or(|text| text.is_in_header(&record) || text.is_in(&body))
            && self.sql.as_ref().is_none_or(|sql| sql.matches_record(bytes));
        let message = matches.then(|| Message::new(&record, &body))?;
        self.tags.as_ref().is_none_or(|tags| asks_for(tags, message.tag.as_deref())).then_some(message)
    }
}
