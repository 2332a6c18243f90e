//! The properties that list a message in LMQs: `INNER_MULTI_DISPATCH` has the names and `INNER_MULTI_QUEUE_OFFSET` the
//! offsets, each separated by commas. `__LITE_TOPIC` replaces the names by that of the lite topic.
//!
//! Only the store writes offsets, and only a record with both properties gets entries. Apache also lists dead letters,
//! which then return to their lite topic; here no copy in a retry, dead-letter or system topic has offsets.

use std::sync::LazyLock;

use memchr::memmem::Finder;
use rmq_lite_protocol::name::{
    DLQ_PREFIX, RETRY_PREFIX, SCHEDULE_TOPIC, SYSTEM_TOPIC_PREFIX, TRANS_CHECK_MAX_TIME_TOPIC,
    TRANS_HALF_TOPIC, TRANS_OP_HALF_TOPIC,
};

use super::name::{is_lmq, is_valid, lite_prefix, parent_of};
use crate::store::NewMessage;
use crate::wire::message::property_name::{INNER_MULTI_DISPATCH, INNER_MULTI_QUEUE_OFFSET, LITE_TOPIC};
use crate::wire::message::{MessageRecord, append_property, for_each_property, remove_property, sys_flag};

/// In place of an offset: a copy of the message is not to be listed in this LMQ.
const UNLISTED: &str = "-1";

static PROPERTY_NAMES: LazyLock<[Finder<'static>; 2]> =
    LazyLock::new(|| [Finder::new(LITE_TOPIC), Finder::new("INNER_MULTI_")]);

/// Is called for a message that names LMQs, with whether it names a lite topic. Returns how many LMQs the store may have,
/// or `None` to store the message without listing it.
pub(crate) type Admit<'a> = &'a dyn Fn(bool) -> Option<usize>;

/// Lists every message, without a quota.
#[allow(clippy::unnecessary_wraps, reason = "the signature of `Admit`")]
pub(crate) fn admit_all(_is_lite: bool) -> Option<usize> {
    Some(usize::MAX)
}

/// The properties with which a message that mentions LMQs is stored.
pub(crate) struct Listing {
    /// All properties except the offsets, ending with a separator.
    pub(crate) properties: String,
    /// The LMQs that get an entry, separated by commas; may be empty.
    pub(crate) names: String,
    /// How many LMQs the store may have.
    pub(crate) limit: usize,
}

impl Listing {
    /// Says quickly whether a message may have one of the properties.
    #[inline]
    pub(crate) fn is_mentioned(message: &NewMessage<'_>) -> bool {
        let mut pieces = message.properties.iter().filter(|piece| piece.len() > LITE_TOPIC.len());
        pieces.any(|piece| PROPERTY_NAMES.iter().any(|name| name.find(piece.as_bytes()).is_some()))
    }

    /// Decides which LMQs list a message. `is_topic` says whether a name belongs to an ordinary topic.
    pub(crate) fn of(message: &NewMessage<'_>, admit: Admit<'_>, is_topic: &dyn Fn(&str) -> bool) -> Self {
        let bytes: usize = message.properties.iter().map(|piece| piece.len()).sum();
        let mut properties = String::with_capacity(bytes + 256);
        message.properties.iter().for_each(|piece| properties.push_str(piece));
        let (mut lite, mut given, mut offsets) = (None, None, None);
        for_each_property(properties.as_bytes(), |name, value| match name {
            b"__LITE_TOPIC" => lite = std::str::from_utf8(value).ok(),
            b"INNER_MULTI_DISPATCH" => given = std::str::from_utf8(value).ok(),
            b"INNER_MULTI_QUEUE_OFFSET" => offsets = std::str::from_utf8(value).ok(),
            _ => {}
        });
        let mut names = String::new();
        if is_listed_from(message.topic) && sys_flag::is_queued(message.sys_flag) {
            names = match lite {
                Some(_) if offsets == Some(UNLISTED) => String::new(),
                Some(lite) => {
                    Some(lite_prefix(message.topic) + lite).filter(|it| is_valid(it)).unwrap_or_default()
                }
                None => {
                    // The sender's permission covers only this topic and its lite topics.
                    let is_foreign = |name: &str| {
                        parent_of(name).map_or_else(|| is_topic(name), |parent| parent != message.topic)
                    };
                    usable_names(given.unwrap_or_default(), offsets.unwrap_or_default(), &is_foreign)
                }
            };
        }
        let limit = if names.is_empty() { None } else { admit(lite.is_some()) };
        if limit.is_none() {
            names.clear();
        }
        let (had_names, has_new_names) = (given.is_some(), !names.is_empty() && given != Some(&names));
        if offsets.is_some() {
            properties = remove_property(&properties, INNER_MULTI_QUEUE_OFFSET);
        }
        if had_names && has_new_names {
            properties = remove_property(&properties, INNER_MULTI_DISPATCH);
        }
        if !names.is_empty() && !properties.is_empty() && !properties.ends_with('\u{2}') {
            properties.push('\u{2}');
        }
        if has_new_names {
            append_property(&mut properties, INNER_MULTI_DISPATCH, &names);
        }
        Self { properties, names, limit: limit.unwrap_or_default() }
    }
}

/// Returns each name once, without the foreign ones and those that no LMQ can have.
fn usable_names(given: &str, offsets: &str, is_foreign: &dyn Fn(&str) -> bool) -> String {
    let (mut offsets, mut seen) = (offsets.split(','), std::collections::HashSet::new());
    let is_usable = |name: &&str| offsets.next() != Some(UNLISTED) && is_valid(name) && !is_foreign(name);
    given.split(',').filter(is_usable).filter(|name| seen.insert(*name)).collect::<Vec<_>>().join(",")
}

/// Says whether messages of this topic get entries. Those that wait get them when they are delivered or committed.
fn is_listed_from(topic: &str) -> bool {
    ![RETRY_PREFIX, DLQ_PREFIX, SYSTEM_TOPIC_PREFIX].iter().any(|prefix| topic.starts_with(prefix))
        && ![SCHEDULE_TOPIC, TRANS_HALF_TOPIC, TRANS_OP_HALF_TOPIC, TRANS_CHECK_MAX_TIME_TOPIC]
            .contains(&topic)
}

/// Pairs the values of the two properties of a record of `topic`.
pub(super) fn pairs<'a>(
    topic: &str,
    names: &'a [u8],
    offsets: &'a [u8],
) -> impl Iterator<Item = (&'a str, i64)> + use<'a> {
    let is_listed = is_listed_from(topic);
    let list = |bytes: &'a [u8]| std::str::from_utf8(bytes).unwrap_or_default().split(',');
    list(names).zip(list(offsets)).filter_map(move |(name, offset)| {
        let offset = offset.parse().ok().filter(|offset| (0..i64::MAX / 64).contains(offset))?;
        (is_listed && is_valid(name)).then_some((name, offset))
    })
}

/// Returns the LMQs in which a stored record was listed, each with the record's offset there.
pub(crate) fn entries_of<'a>(record: &MessageRecord<'a>) -> impl Iterator<Item = (&'a str, i64)> + use<'a> {
    let (mut names, mut offsets): (&[u8], &[u8]) = (&[], &[]);
    for_each_property(record.properties, |name, value| match name {
        b"INNER_MULTI_DISPATCH" => names = value,
        b"INNER_MULTI_QUEUE_OFFSET" => offsets = value,
        _ => {}
    });
    pairs(record.topic, names, offsets)
}

/// Returns the properties for a copy of a record, if they must differ because `lists` denies one of its LMQs and offsets.
pub(crate) fn for_copy(record: &MessageRecord<'_>, lists: &dyn Fn(&str, i64) -> bool) -> Option<String> {
    if !PROPERTY_NAMES.iter().any(|name| name.find(record.properties).is_some())
        || !is_listed_from(record.topic)
    {
        return None;
    }
    let names = record.property(INNER_MULTI_DISPATCH).or_else(|| record.property(LITE_TOPIC))?;
    let mut listed = entries_of(record).peekable();
    let offset_of = |name: &str| {
        let entry =
            listed.next_if(|(listed, _)| *listed == name).filter(|(name, offset)| lists(name, *offset));
        entry.map_or_else(|| UNLISTED.to_owned(), |(_, offset)| offset.to_string())
    };
    let offsets = names.split(',').map(offset_of).collect::<Vec<_>>().join(",");
    if record.property(INNER_MULTI_QUEUE_OFFSET) == Some(&offsets) {
        return None;
    }
    let mut properties = remove_property(record.properties_str().ok()?, INNER_MULTI_QUEUE_OFFSET);
    append_property(&mut properties, INNER_MULTI_QUEUE_OFFSET, &offsets);
    Some(properties)
}

/// Returns the offset of a record that was read from a queue of `topic`, which may be an LMQ.
#[inline]
pub(crate) fn offset_when_read_from(topic: &str, record: &MessageRecord<'_>) -> i64 {
    if is_lmq(topic) { offset_in(record, topic).unwrap_or(record.queue_offset) } else { record.queue_offset }
}

/// Returns the offset of a stored record in an LMQ.
pub(crate) fn offset_in(record: &MessageRecord<'_>, lmq: &str) -> Option<i64> {
    entries_of(record).find(|(name, _)| *name == lmq).map(|(_, offset)| offset)
}
