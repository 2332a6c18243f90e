//! The names of LMQs, and the record that deletes them.

use crate::wire::message::MessageRecord;

/// The beginning of every LMQ's name.
const PREFIX: &str = "%LMQ%";
/// A lite topic is the LMQ `%LMQ%$parent$name`. No ordinary topic has a `$` in its name.
const LITE_PREFIX: &str = "%LMQ%$";
/// The topic of the records that delete LMQs. Apache ignores it.
pub(crate) const DELETIONS_TOPIC: &str = "rmq_sys_LMQ_DELETE";
/// Apache uses the name as that of a directory.
const NAME_BYTES_MAX: usize = 255;
/// The `flag` of a record that deletes by parent topic.
const PARENT_FLAG: i32 = 1;

/// Says whether this is the name of an LMQ.
#[inline]
pub(crate) fn is_lmq(name: &str) -> bool {
    name.starts_with(PREFIX)
}

/// Says whether this is the full name of a lite topic.
#[inline]
pub(crate) fn is_lite(name: &str) -> bool {
    name.starts_with(LITE_PREFIX)
}

/// Returns how the full names of a parent's lite topics begin.
pub(super) fn lite_prefix(parent: &str) -> String {
    [LITE_PREFIX, parent, "$"].concat()
}

/// Returns the parent topic, if this is the full name of a lite topic.
pub(crate) fn parent_of(name: &str) -> Option<&str> {
    Some(name.strip_prefix(LITE_PREFIX)?.split_once('$')?.0)
}

/// Says whether an LMQ can have this name.
pub(crate) fn is_valid(name: &str) -> bool {
    is_lmq(name) && name.len() <= NAME_BYTES_MAX && !name.bytes().any(|byte| matches!(byte, b'/' | b',' | 0))
}

/// The LMQs that one record of [`DELETIONS_TOPIC`] deletes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LmqDeletion<'a> {
    /// Names, separated by commas.
    Names(&'a str),
    /// Every lite topic of this parent.
    Parent(&'a str),
}

impl<'a> LmqDeletion<'a> {
    /// Returns the record's flag and body.
    pub(super) fn encode(self) -> (i32, &'a str) {
        match self {
            Self::Names(names) => (0, names),
            Self::Parent(parent) => (PARENT_FLAG, parent),
        }
    }

    /// Reads a record of [`DELETIONS_TOPIC`].
    pub(crate) fn decode(record: &MessageRecord<'a>) -> Self {
        let body = std::str::from_utf8(record.body).unwrap_or_default();
        if record.flag == PARENT_FLAG { Self::Parent(body) } else { Self::Names(body) }
    }
}
