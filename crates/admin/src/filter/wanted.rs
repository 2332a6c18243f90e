//! What a search asks of a message, and in words why one does not match.

use std::collections::BTreeMap;

use memchr::memmem;
use rmq_lite_protocol::filter::tag::asks_for;
use rmq_lite_protocol::wire::fields::shorten;
use rmq_lite_protocol::wire::message::{MessageRecord, property_name};
use rmq_lite_text::coded;
use serde::Deserialize;

use super::{json_path, json_value};
use crate::model::keys_of;
use crate::problem::Problem;

/// Most keys of a message that an explanation lists.
const KEYS_SHOWN_MAX: usize = 8;

/// Which messages are wanted: those of a topic for which all holds that is given.
#[derive(Clone, Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Wanted {
    /// The topic. In a search, an empty value means all user topics.
    pub topic: String,
    /// The message tag, or a subscription expression such as `new || paid`.
    pub tag: Option<String>,
    /// A message key, or the message ID.
    pub key: Option<String>,
    /// Properties that the message must have, with their values.
    #[serde(default)]
    pub property: BTreeMap<String, String>,
    /// Text that the body must contain.
    pub body_contains: Option<String>,
    /// A path that must exist in the JSON body, such as `order.lines[0].sku`, optionally followed by `=` and the value.
    pub json: Option<String>,
    /// An SQL92 filter on the message properties, such as `price > 10`.
    pub sql: Option<String>,
}

impl Wanted {
    /// Adds conditions on the priority and the lite topic.
    #[doc(hidden)] // for the HTTP API and the commands
    #[must_use]
    pub fn of_type(mut self, priority: Option<i32>, lite_topic: Option<String>) -> Self {
        let priority = priority.map(|priority| (property_name::PRIORITY.to_owned(), priority.to_string()));
        self.property.extend(priority);
        self.property.extend(lite_topic.map(|name| (property_name::LITE_TOPIC.to_owned(), name)));
        self
    }

    /// Fails if the JSON condition seems to use unsupported syntax. It may still match a member with such a name.
    #[doc(hidden)] // for the HTTP API and the commands
    pub fn check_json(&self) -> Result<(), Problem> {
        let Some(condition) = &self.json else { return Ok(()) };
        let (path, value) = path_and_value(condition);
        if !json_path::seems_unsupported(path, value) {
            return Ok(());
        }
        Err(Problem::bad_request(coded!(
            "unsupported-json-condition",
            "a JSON condition supports only a path and `=`, such as order.lines[0].sku=A1, not {condition}; put a value that looks like an operator in double quotes",
            condition = quoted(condition)
        )))
    }

    /// Returns the tag that every match has, unless the condition is an expression.
    #[doc(hidden)] // for the broker
    pub fn single_tag(&self) -> Option<&str> {
        self.tag.as_deref().filter(|tag| tag.trim() != "*" && !tag.contains("||"))
    }

    /// Says what a message lacks to be wanted, in words.
    #[doc(hidden)] // for the broker
    pub fn difference(&self, record: &MessageRecord<'_>, body: &[u8]) -> Option<String> {
        self.property_difference(record).or_else(|| self.body_difference(body))
    }

    /// Says whether any condition is about the body.
    #[doc(hidden)] // for the broker
    pub fn needs_body(&self) -> bool {
        self.body_contains.is_some() || self.json.is_some()
    }

    /// Checks the tag, the key and the properties.
    #[doc(hidden)] // for the broker
    pub fn property_difference(&self, record: &MessageRecord<'_>) -> Option<String> {
        let has = |name: &str| record.property(name);
        let shown = |value: Option<&str>| value.map_or("missing".to_owned(), quoted);
        if let Some(tag) = &self.tag
            && has(property_name::TAGS) != Some(tag)
            && (self.single_tag().is_some() || !is_selected(tag, has(property_name::TAGS)))
        {
            return Some(format!("its tag is {}, not {}", shown(has(property_name::TAGS)), quoted(tag)));
        }
        if let Some(key) = &self.key
            && !keys_of(record).any(|own| own == key)
            && has(property_name::UNIQ_KEY) != Some(key)
        {
            let mut own: Vec<String> = keys_of(record).take(KEYS_SHOWN_MAX + 1).map(quoted).collect();
            if let Some(last) = own.get_mut(KEYS_SHOWN_MAX) {
                "…".clone_into(last);
            }
            let own = if own.is_empty() { "missing".to_owned() } else { own.join(", ") };
            return Some(format!("its keys are {own}, not {}", quoted(key)));
        }
        let (name, value) = self.property.iter().find(|(name, value)| has(name) != Some(value))?;
        let noun = match name.as_str() {
            property_name::PRIORITY => "priority".to_owned(),
            property_name::LITE_TOPIC => "lite topic".to_owned(),
            _ => format!("property {}", shorten(name)),
        };
        Some(format!("its {noun} is {}, not {}", shown(has(name)), quoted(value)))
    }

    #[doc(hidden)] // for the broker
    pub fn body_difference(&self, body: &[u8]) -> Option<String> {
        if let Some(text) = &self.body_contains
            && (text.len() > body.len() || memmem::find(body, text.as_bytes()).is_none())
        {
            return Some(format!("its body ({} bytes) does not contain {}", body.len(), quoted(text)));
        }
        json_difference(body, self.json.as_ref()?)
    }
}

/// Says whether a subscription expression selects a tag; only `*` selects a message without one.
fn is_selected(expression: &str, tag: Option<&str>) -> bool {
    expression.trim() == "*" || tag.is_some() && asks_for(expression, tag)
}

/// Quotes the beginning of a text.
fn quoted(text: &str) -> String {
    let shown = shorten(text);
    format!("\"{shown}{}\"", if shown.len() < text.len() { "…" } else { "" })
}

fn path_and_value(condition: &str) -> (&str, Option<&str>) {
    condition.split_once('=').map_or((condition.trim(), None), |(path, value)| (path.trim(), Some(value)))
}

/// Says what a body lacks to have a place in JSON, with its value if one is wanted.
fn json_difference(body: &[u8], wanted: &str) -> Option<String> {
    let (path, value) = path_and_value(wanted);
    let Ok(found) = json_path::find(body, path) else {
        return Some("its body is not JSON".to_owned());
    };
    let place = shorten(path);
    let Some(found) = found else {
        let is_suspect = json_path::seems_unsupported(path, value);
        let note = if is_suspect { " (a JSON condition supports only a path and `=`)" } else { "" };
        return Some(format!("its body has no field `{place}`{note}"));
    };
    // `a==b` is either a comparison with b, or one with the text `=b`.
    let mut readings = std::iter::successors(value, |value| value.strip_prefix('=')).take(3).map(str::trim);
    let value = shorten(readings.clone().last()?);
    if readings.any(|value| json_value::equals(found, value)) {
        return None;
    }
    Some(format!("`{place}` in its body is {}, not {value}", shorten(&json_value::shown(found))))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A place in a JSON body is found with its value or without, and what is different is said.
    #[test]
    fn places_in_json() {
        let body = br#"{"order": {"id": 42, "lines": [{"sku": "a b"}], "paid": true, "by": null}}"#;
        for wanted in [
            "order",
            "order.id=42",
            "$.order.id = 42",
            "order.lines[0].sku=a b",
            "order.lines.0.sku",
            "order.paid=true",
            "order.by=null",
        ] {
            assert_eq!(json_difference(body, wanted), None, "{wanted}");
        }
        for (wanted, why) in [
            ("order.id=4", "`order.id` in its body is 42, not 4"),
            ("order.lines[1]", "its body has no field `order.lines[1]`"),
            ("order.lines.x", "its body has no field `order.lines.x`"),
            ("order.id.x", "its body has no field `order.id.x`"),
        ] {
            assert_eq!(json_difference(body, wanted).as_deref(), Some(why));
        }
        let wide = format!(r#"{{"a": [{} "x \" y"]}}"#, "1, ".repeat(30_000));
        let compact = format!(r#"a=[{}"x \" y"]"#, "1,".repeat(30_000));
        assert_eq!(json_difference(wide.as_bytes(), &compact), None);
        assert_eq!(json_difference(b"{", "order").as_deref(), Some("its body is not JSON"));
    }
}
