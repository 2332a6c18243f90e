//! The receipt of a popped message (`POP_CK`, `extraInfo`), and the lists from which clients build it.
//!
//! Eight items between blanks: start offset of the check point, time of the pop, invisible time, revive queue, kind of
//! topic, broker, queue, queue offset of the message. Clients bring it back to acknowledge. Mirrors `ExtraInfoUtil`; an
//! invalid receipt is refused with the item's name and value, where Apache answers with an exception's text.

use std::borrow::Cow;
use std::fmt::{self, Write as _};

use crate::broker::name::{RETRY_PREFIX, retry_topics};
use crate::joined::Joined;
use crate::remoting::Refusal;
use crate::store::QueueOffset;
use crate::wire::code::response;
use crate::wire::fields::shorten;

/// Revive queue that marks the receipts of orderly consumers (`KeyBuilder.POP_ORDER_REVIVE_QUEUE`).
pub(in crate::broker) const ORDERLY: i32 = 999;

/// What a client brings back, as far as the broker reads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReceiptHandle {
    /// Queue offset at which the check point begins.
    pub(super) start_offset: i64,
    /// When the message was popped, milliseconds.
    pub(crate) pop_time_ms: i64,
    /// For how long it is invisible, milliseconds.
    pub(super) invisible_ms: i64,
    /// Queue of the revive log, or [`ORDERLY`].
    pub(super) revive_queue_id: i32,
}

impl ReceiptHandle {
    /// Makes the receipt of a lite topic's message.
    pub(in crate::broker) fn orderly(pop_time_ms: i64, invisible_ms: i64) -> Self {
        Self { start_offset: 0, pop_time_ms, invisible_ms, revive_queue_id: ORDERLY }
    }

    pub(crate) fn is_orderly(&self) -> bool {
        self.revive_queue_id == ORDERLY
    }

    /// Reads a receipt; refuses one that is broken or of another broker.
    pub(in crate::broker) fn parse(
        text: &str,
        broker_name: &str,
        revive_queue_nums: i32,
    ) -> Result<Self, Refusal> {
        let items: Vec<&str> = text.split(' ').collect();
        // Apache's proxy passes on a gRPC handle, which ends with the message's offset in the commit log.
        if !(6..=10).contains(&items.len()) {
            let remark = format!("the receipt has {} fields instead of 8: {}", items.len(), shorten(text));
            return Err(Refusal::new(response::MESSAGE_ILLEGAL, remark));
        }
        Self::of_items(&items, broker_name, revive_queue_nums)
    }

    /// Reads the first six items of a receipt.
    pub(crate) fn of_items(
        items: &[&str],
        broker_name: &str,
        revive_queue_nums: i32,
    ) -> Result<Self, Refusal> {
        let number = |at: usize, name: &str| {
            items[at]
                .parse::<i64>()
                .ok()
                .filter(|number| *number >= 0)
                .ok_or_else(|| illegal(name, items[at]))
        };
        let receipt = Self {
            start_offset: number(0, "start offset")?,
            pop_time_ms: number(1, "pop time")?,
            invisible_ms: number(2, "invisible time")?,
            revive_queue_id: number(3, "revive queue")?
                .try_into()
                .map_err(|_| illegal("revive queue", items[3]))?,
        };
        if items[5] != broker_name {
            return Err(illegal(&format!("broker (expected \"{broker_name}\")"), items[5]));
        }
        receipt.check(revive_queue_nums)
    }

    /// Refuses values that no receipt of this broker has.
    pub(super) fn check(self, revive_queue_nums: i32) -> Result<Self, Refusal> {
        if self.revive_queue_id != ORDERLY && !(0..revive_queue_nums).contains(&self.revive_queue_id) {
            let what = format!("revive queue (the broker has {revive_queue_nums})");
            return Err(illegal(&what, &self.revive_queue_id.to_string()));
        }
        if self.start_offset < 0 || self.pop_time_ms < 0 || self.invisible_ms < 0 {
            return Err(illegal("start offset or time", "negative"));
        }
        if self.pop_time_ms.checked_add(self.invisible_ms).is_none() {
            return Err(illegal("invisible time", &self.invisible_ms.to_string()));
        }
        Ok(self)
    }

    /// Returns when the message is offered again, milliseconds.
    pub(crate) fn revive_time_ms(&self) -> i64 {
        self.pop_time_ms.saturating_add(self.invisible_ms)
    }

    /// Writes the receipt of one message.
    pub(crate) fn text(
        &self,
        kind: TopicKind,
        broker_name: &str,
        queue_id: i32,
        queue_offset: i64,
    ) -> String {
        Joined::by(' ')
            .number(self.start_offset)
            .number(self.pop_time_ms)
            .number(self.invisible_ms)
            .number(self.revive_queue_id)
            .text(kind.as_str())
            .text(broker_name)
            .number(queue_id)
            .number(queue_offset)
            .finish()
    }
}

/// The topic in which a popped message is stored, in relation to the one that was popped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum TopicKind {
    /// The same.
    Normal,
    /// That of the group's retries.
    Retry,
    /// The second form of that (`enableRetryTopicV2`).
    RetryV2,
}

impl TopicKind {
    /// Finds the kind by the name of the topic that has the message.
    pub(crate) fn of(stored_topic: &str) -> Self {
        match stored_topic.strip_prefix(RETRY_PREFIX) {
            Some(rest) if rest.contains('+') => Self::RetryV2,
            Some(_) => Self::Retry,
            None => Self::Normal,
        }
    }

    /// Reads the kind as receipts have it.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        Some(match text {
            "0" => Self::Normal,
            "1" => Self::Retry,
            "2" => Self::RetryV2,
            _ => return None,
        })
    }

    fn as_str(self) -> &'static str {
        match self {
            Self::Normal => "0",
            Self::Retry => "1",
            Self::RetryV2 => "2",
        }
    }

    /// Returns the topic that has the message when `topic` was popped.
    pub(crate) fn stored_topic<'a>(self, topic: &'a str, group: &str) -> Cow<'a, str> {
        let [retry, retry_v2] = match self {
            Self::Normal => return topic.into(),
            Self::Retry | Self::RetryV2 => retry_topics(topic, group),
        };
        if self == Self::Retry { retry } else { retry_v2 }.into()
    }
}

impl fmt::Display for TopicKind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.as_str())
    }
}

fn illegal(item: &str, value: &str) -> Refusal {
    let remark = format!("the receipt's {item} is illegal: {}", shorten(value));
    Refusal::new(response::MESSAGE_ILLEGAL, remark)
}

/// Adds `kind queue value` to a list.
pub(super) fn add_item(
    list: &mut String,
    kind: TopicKind,
    queue: impl std::fmt::Display,
    value: impl std::fmt::Display,
) {
    let separator = if list.is_empty() { "" } else { ";" };
    write!(list, "{separator}{kind} {queue} {value}").expect("a string takes every text");
}

/// A popped message: its receipt and its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PopHandle {
    pub(crate) receipt: ReceiptHandle,
    /// Whether it is in the popped topic or in a retry topic.
    pub(crate) kind: TopicKind,
    pub(crate) queue_id: i32,
    pub(crate) queue_offset: QueueOffset,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is written is read; the queue offset and the queue may be missing, as with older clients.
    #[test]
    fn receipts() {
        let receipt =
            ReceiptHandle { start_offset: 5, pop_time_ms: 1_700, invisible_ms: 60, revive_queue_id: 7 };
        let text = receipt.text(TopicKind::Retry, "b", 3, 6);
        assert_eq!(text, "5 1700 60 7 1 b 3 6");
        for text in [&*text, "5 1700 60 7 1 b", "5 1700 60 7 1 b 3"] {
            assert_eq!(ReceiptHandle::parse(text, "b", 8), Ok(receipt));
        }
        assert_eq!(ReceiptHandle::parse("5 1700 60 999 0 b 3 6", "b", 8).unwrap().revive_queue_id, ORDERLY);
        for (text, remark) in [
            ("", "the receipt has 1 fields instead of 8: "),
            ("5 1700 60 7 1", "the receipt has 5 fields instead of 8: 5 1700 60 7 1"),
            ("x 1700 60 7 1 b 3 6", "the receipt's start offset is illegal: x"),
            ("5 -1 60 7 1 b 3 6", "the receipt's pop time is illegal: -1"),
            (
                "5 1 99999999999999999999 7 1 b 3 6",
                "the receipt's invisible time is illegal: 99999999999999999999",
            ),
            (
                "5 1 9223372036854775807 7 1 b 3 6",
                "the receipt's invisible time is illegal: 9223372036854775807",
            ),
            ("5 1 60 8 1 b 3 6", "the receipt's revive queue (the broker has 8) is illegal: 8"),
            ("5 1 60 4294967296 1 b 3 6", "the receipt's revive queue is illegal: 4294967296"),
            ("5 1 60 7 1 c 3 6", "the receipt's broker (expected \"b\") is illegal: c"),
        ] {
            let refused = ReceiptHandle::parse(text, "b", 8).unwrap_err();
            assert_eq!((refused.code, &*refused.remark), (response::MESSAGE_ILLEGAL, remark));
        }
    }

    /// Kinds are found by the name of the topic, which they lead back to.
    #[test]
    fn kinds_of_topics() {
        for (stored, kind) in [
            ("a_b", TopicKind::Normal),
            ("%RETRY%g_h_a_b", TopicKind::Retry),
            ("%RETRY%g_h+a_b", TopicKind::RetryV2),
        ] {
            assert_eq!(TopicKind::of(stored), kind);
            assert_eq!(TopicKind::parse(&kind.to_string()), Some(kind));
            assert_eq!(kind.stored_topic("a_b", "g_h"), stored);
        }
        assert_eq!(TopicKind::parse("x"), None);
    }
}
