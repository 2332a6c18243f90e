//! The properties string of a message: `name \u{1} value \u{2}` for each property, read in place and built in pieces.
//!
//! Mirrors `MessageDecoder.string2messageProperties` and `messageProperties2String`. A property without a name or a
//! value is ignored; of several with one name the last one counts.

use crate::wire::scan::find;

/// Separates a property's name from its value.
pub const NAME_VALUE_SEPARATOR: char = '\u{1}';
/// Ends a property.
pub const PROPERTY_SEPARATOR: char = '\u{2}';

/// Names of the properties that the store itself reads.
pub mod property_name {
    /// Index keys, separated by single spaces.
    pub const KEYS: &str = "KEYS";
    /// The message's tag.
    pub const TAGS: &str = "TAGS";
    /// The client's message id; indexed too.
    pub const UNIQ_KEY: &str = "UNIQ_KEY";
    /// Delay level, from one.
    pub const DELAY: &str = "DELAY";
    /// Deliver after this many seconds.
    pub const TIMER_DELAY_SEC: &str = "TIMER_DELAY_SEC";
    /// Deliver after this many milliseconds.
    pub const TIMER_DELAY_MS: &str = "TIMER_DELAY_MS";
    /// Deliver at this time, milliseconds since 1970.
    pub const TIMER_DELIVER_MS: &str = "TIMER_DELIVER_MS";
    /// On a timer message: the time before which it must not be delivered, milliseconds since 1970.
    pub const TIMER_OUT_MS: &str = "TIMER_OUT_MS";
    /// On a timer message that is not delivered but cancels another one: that one's topic and key, `topic+UNIQ_KEY`.
    pub const TIMER_DEL_UNIQKEY: &str = "TIMER_DEL_UNIQKEY";
    /// How often Apache has rewritten a timer message that is due in the far future.
    pub const TIMER_ROLL_TIMES: &str = "TIMER_ROLL_TIMES";
    /// `true` for a message whose transaction is not decided yet.
    pub const TRAN_MSG: &str = "TRAN_MSG";
    /// The producer's group, on half messages.
    pub const PGROUP: &str = "PGROUP";
    /// The topic a message is meant for while it waits under another one.
    pub const REAL_TOPIC: &str = "REAL_TOPIC";
    /// The queue it is meant for.
    pub const REAL_QID: &str = "REAL_QID";
    /// On a message to be retried: the topic to which it was first sent.
    pub const RETRY_TOPIC: &str = "RETRY_TOPIC";
    /// On a message to be retried: the offset message id it first had.
    pub const ORIGIN_MESSAGE_ID: &str = "ORIGIN_MESSAGE_ID";
    /// Receipt of a popped message.
    pub const POP_CK: &str = "POP_CK";
    /// When a message that was popped several times was popped first, milliseconds.
    pub const FIRST_POP_TIME: &str = "1ST_POP_TIME";
    /// The message group, or whatever else puts an orderly message into its queue.
    pub const SHARDING_KEY: &str = "__SHARDINGKEY";
    /// `false` when the sender does not wait for disk or slave.
    pub const WAIT: &str = "WAIT";
    /// The message's priority, in decimal.
    pub const PRIORITY: &str = "_SYS_MSG_PRIORITY_";
    /// The name of the message's lite topic.
    pub const LITE_TOPIC: &str = "__LITE_TOPIC";
    /// On a POP retry: the group that failed to consume the message.
    pub const ORIGIN_GROUP: &str = "ORIGIN_GROUP";
    /// The LMQs that also list the message, separated by commas.
    pub const INNER_MULTI_DISPATCH: &str = "INNER_MULTI_DISPATCH";
    /// The message's offset in each of those LMQs, in the same order.
    pub const INNER_MULTI_QUEUE_OFFSET: &str = "INNER_MULTI_QUEUE_OFFSET";
}

/// Returns name and value of every property in order; pieces without a name, a separator or a value are
/// left out, as `MessageDecoder.string2messageProperties` does.
pub fn properties(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split(PROPERTY_SEPARATOR)
        .filter_map(|piece| piece.split_once(NAME_VALUE_SEPARATOR))
        .filter(|(name, value)| !name.is_empty() && !value.is_empty())
}

/// Returns the value of a property; the last one if several have this name.
pub fn property<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    property_bytes(text.as_bytes(), name).and_then(|value| std::str::from_utf8(value).ok())
}

pub(super) fn property_bytes<'a>(text: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let name = name.as_bytes();
    // From the end, because the last one counts. Only the separators in front of a value are looked at.
    memchr::memrchr_iter(1, text).find_map(|name_end| {
        let start = name_end.checked_sub(name.len())?;
        if start > 0 && text[start - 1] != 2 || text[start..name_end] != *name {
            return None;
        }
        let rest = &text[name_end + 1..];
        let value = &rest[..memchr::memchr(2, rest).unwrap_or(rest.len())];
        let is_legal = !name.is_empty() && !name.iter().any(|byte| matches!(byte, 1 | 2));
        (is_legal && !value.is_empty()).then_some(value)
    })
}

/// Calls `visit` with the name and value of every property in order, as [`properties`] returns them.
#[inline]
pub fn for_each_property<'a>(text: &'a [u8], mut visit: impl FnMut(&'a [u8], &'a [u8])) {
    let mut rest = text;
    while let Some(name_end) = find([1, 2], rest, 0) {
        let (name, has_value) = (&rest[..name_end], rest[name_end] == 1);
        rest = &rest[name_end + 1..];
        if has_value {
            let value = &rest[..find([2], rest, 0).unwrap_or(rest.len())];
            if !name.is_empty() && !value.is_empty() {
                visit(name, value);
            }
            rest = rest.get(value.len() + 1..).unwrap_or_default();
        }
    }
}

/// Appends one property to a properties string; first ends the previous one if its separator is missing.
pub fn append_property(text: &mut String, name: &str, value: &str) {
    if !text.is_empty() && !text.ends_with(PROPERTY_SEPARATOR) {
        text.push(PROPERTY_SEPARATOR);
    }
    text.push_str(name);
    text.push(NAME_VALUE_SEPARATOR);
    text.push_str(value);
    text.push(PROPERTY_SEPARATOR);
}

/// Returns the properties string without any property of this name.
pub fn remove_property(text: &str, name: &str) -> String {
    let mut kept = String::with_capacity(text.len());
    for (candidate, value) in properties(text) {
        if candidate != name {
            append_property(&mut kept, candidate, value);
        }
    }
    kept
}
