//! Attributes of consumer groups: which exist, how a request changes them, and their values.
//!
//! A request has changes, whose keys begin with `+` or `-`; a stored configuration has plain keys. Mirrors
//! `SubscriptionGroupAttributes` and `AttributeUtil`, with their texts. Unlike there, the bound topic must be a valid name.

use std::collections::BTreeMap;

use rmq_lite_text::{CodedText, coded};

use crate::name;
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::fields::shorten;

/// Attributes, or changes of them, by key.
pub type Attributes = BTreeMap<String, String>;

/// Percentage of POP requests that read a priority topic from its highest queue.
pub const PRIORITY_FACTOR: &str = "priority.factor";
/// The parent topic of a lite group.
pub const LITE_BIND_TOPIC: &str = "lite.bind.topic";
/// `Shared` or `Exclusive`.
pub const LITE_SUB_MODEL: &str = "lite.sub.model";
/// With any value, the group receives all lite topics of its parent.
pub const LITE_SUB_WILDCARD: &str = "lite.sub.wildcard";
/// Whether a lite topic starts over when another client takes it.
pub const LITE_RESET_ON_TAKEOVER: &str = "lite.sub.reset.offset.exclusive";
/// Whether a lite topic starts over when a client unsubscribes from it.
pub const LITE_RESET_ON_UNSUBSCRIBE: &str = "lite.sub.reset.offset.unsubscribe";
const LITE_CLIENT_QUOTA: &str = "lite.sub.client.quota";
const LITE_CLIENT_EVENTS: &str = "lite.sub.client.max.event.cnt";

/// Longest value of any attribute.
const VALUE_BYTES_MAX: usize = 255;

/// Returns the group's `priority.factor`, 0 to 100.
pub fn priority_factor(config: &SubscriptionGroupConfig) -> i32 {
    number(config, PRIORITY_FACTOR).map_or(100, |factor| factor.clamp(0, 100))
}

/// Returns the parent topic of a lite group; `None` for any other group.
pub fn lite_bind_topic(config: &SubscriptionGroupConfig) -> Option<&str> {
    config.attributes.get(LITE_BIND_TOPIC).map(String::as_str).filter(|topic| !topic.is_empty())
}

/// Says whether a lite topic belongs to the client that subscribed to it last.
pub fn is_lite_exclusive(config: &SubscriptionGroupConfig) -> bool {
    config.attributes.get(LITE_SUB_MODEL).is_some_and(|model| model == "Exclusive")
}

/// Says whether the group receives all lite topics of its parent.
pub fn is_lite_wildcard(config: &SubscriptionGroupConfig) -> bool {
    config.attributes.contains_key(LITE_SUB_WILDCARD)
}

/// Returns the number of lite topics that one client may subscribe to.
pub fn lite_client_quota(config: &SubscriptionGroupConfig) -> i32 {
    number(config, LITE_CLIENT_QUOTA).unwrap_or(2_000)
}

/// Says whether a boolean attribute is true.
pub fn is_set(config: &SubscriptionGroupConfig, key: &str) -> bool {
    config.attributes.get(key).is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

fn number(config: &SubscriptionGroupConfig, key: &str) -> Option<i32> {
    let number: i64 = config.attributes.get(key)?.parse().ok()?;
    Some(i32::try_from(number).unwrap_or(i32::MAX))
}

/// Turns stored attributes into the changes that set them.
pub fn as_changes(stored: &Attributes) -> Attributes {
    stored.iter().map(|(key, value)| (format!("+{key}"), value.clone())).collect()
}

/// Checks attributes in their stored form.
pub fn check_stored(stored: &Attributes) -> Result<(), CodedText> {
    stored.iter().try_for_each(|(key, value)| verify(key, value))
}

/// Applies changes to the attributes of a group; `current` is `None` for a new group.
pub fn alter(current: Option<&Attributes>, changes: &Attributes) -> Result<Attributes, CodedText> {
    let mut result = current.cloned().unwrap_or_default();
    for (key, value) in changes {
        let (sign, name) = key.split_at_checked(1).unwrap_or_default();
        let name = shorten(name);
        if name.is_empty() || name.contains(['+', '-']) {
            return Err(coded!("group-attribute-malformed", "kv string format wrong."));
        }
        match sign {
            "+" => {
                verify(name, value)?;
                result.insert(name.to_owned(), value.clone());
            }
            "-" if changes.contains_key(&format!("+{name}")) => {
                return Err(coded!("group-attribute-repeated", "alter duplication key. key: {name}", name));
            }
            _ if current.is_none() => {
                return Err(coded!(
                    "group-attribute-removed-at-creation",
                    "only add attribute is supported while creating topic. key: {name}",
                    name
                ));
            }
            "-" if result.contains_key(name) => drop(result.remove(name)),
            "-" => {
                return Err(coded!(
                    "group-attribute-not-found",
                    "attempt to delete a nonexistent key: {name}",
                    name
                ));
            }
            _ => return Err(coded!("group-attribute-sign-missing", "wrong format key: {name}", name)),
        }
    }
    Ok(result)
}

fn verify(name: &str, value: &str) -> Result<(), CodedText> {
    let in_range = |min: i64, max: i64| {
        if value.parse().is_ok_and(|number| (min..=max).contains(&number)) {
            return Ok(());
        }
        Err(coded!(
            "group-attribute-value-out-of-range",
            "value is not in range({min}, {max})",
            min,
            max = max.to_string()
        ))
    };
    let one_of = |is_known: bool, values: &str| {
        if is_known {
            return Ok(());
        }
        Err(coded!("group-attribute-value-unknown", "value is not in set: [{values}]", values))
    };
    if value.len() > VALUE_BYTES_MAX {
        return Err(coded!(
            "group-attribute-too-long",
            "the value of {name} has {bytes} bytes; the limit is {max}",
            name = shorten(name),
            bytes = value.len(),
            max = VALUE_BYTES_MAX
        ));
    }
    match name {
        PRIORITY_FACTOR => in_range(0, 100),
        LITE_CLIENT_QUOTA => in_range(-1, i64::MAX),
        LITE_CLIENT_EVENTS => in_range(10, i64::MAX),
        LITE_SUB_MODEL => one_of(matches!(value, "Shared" | "Exclusive"), "Shared, Exclusive"),
        LITE_RESET_ON_TAKEOVER | LITE_RESET_ON_UNSUBSCRIBE => {
            one_of(["true", "false"].iter().any(|known| value.eq_ignore_ascii_case(known)), "true, false")
        }
        LITE_BIND_TOPIC => name::check_topic(value),
        LITE_SUB_WILDCARD => Ok(()),
        _ => Err(unknown(name)),
    }
}

/// Refuses an attribute that does not exist.
pub fn unknown(name: &str) -> CodedText {
    coded!("group-attribute-unknown", "unsupported key: {name}", name = shorten(name))
}
