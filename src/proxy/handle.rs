//! The receipt handle of a gRPC message: its text, and the operations that take one.
//!
//! A handle is the receipt of the pop and, as a ninth item, the message's offset in the commit log. A handle that is
//! malformed or no longer valid is rejected as INVALID_RECEIPT_HANDLE, because clients retry forever on any other code.

use std::sync::Arc;

use smallvec::SmallVec;

use super::status::Failure;
use super::v2::Code;
use crate::broker::Broker;
use crate::broker::pop::PoppedMessage;
use crate::broker::pop::receipt::{PopHandle, ReceiptHandle, TopicKind};
use crate::remoting::{Peer, Refusal};
use crate::store::{PhysicalOffset, QueueOffset};
use crate::wire::code::response;

/// Items of a receipt without the offset in the commit log.
const RECEIPT_ITEMS: usize = 8;
/// Longest handle that is looked at; a broker's name is part of it.
const HANDLE_BYTES_MAX: usize = 1_024;

/// A receipt handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Handle {
    pub(super) pop: PopHandle,
    /// Where the message is in the commit log, if the handle says so.
    pub(super) physical_offset: Option<PhysicalOffset>,
}

/// Where a group has received a message from, which its handle does not say.
#[derive(Clone, Copy)]
pub(super) struct Origin<'a> {
    pub(super) group: &'a str,
    pub(super) topic: &'a str,
    /// `None` unless a lite consumer has received it.
    pub(super) lite_topic: Option<&'a str>,
}

/// Whether the next delivery of a message counts as another attempt.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Redelivery {
    NextAttempt,
    /// `suspend` in ChangeInvisibleDuration.
    SameAttempt,
    /// The client never got the message.
    Unread,
}

impl Handle {
    /// Returns the handle of a message that was just popped.
    pub(super) fn of(popped: &PoppedMessage) -> Self {
        Self { pop: popped.handle, physical_offset: Some(popped.physical_offset) }
    }

    /// Reads a handle of 8, 9 or 10 items, as Apache's proxies of all versions write them. Rejects one that names another
    /// broker, or a revive queue from `revive_queue_nums` on.
    pub fn parse(text: &str, broker_name: &str, revive_queue_nums: i32) -> Result<Self, Failure> {
        let broken = |problem: &str| {
            let text = format!("receipt handle {problem}");
            Failure::new(Code::InvalidReceiptHandle, text)
        };
        if text.len() > HANDLE_BYTES_MAX {
            return Err(broken("is too long"));
        }
        let items: SmallVec<[&str; RECEIPT_ITEMS + 2]> = text.split(' ').collect();
        if !(RECEIPT_ITEMS..=RECEIPT_ITEMS + 2).contains(&items.len()) {
            return Err(broken(&format!("has {} fields instead of 9", items.len())));
        }
        let number = |at: usize| {
            items[at]
                .parse::<i64>()
                .map_err(|_| broken(&format!("has an invalid number in field {}", at + 1)))
        };
        Ok(Self {
            pop: PopHandle {
                receipt: ReceiptHandle::of_items(&items, broker_name, revive_queue_nums).map_err(invalid)?,
                kind: TopicKind::parse(items[4]).ok_or_else(|| broken("has an unknown topic type"))?,
                queue_id: i32::try_from(number(6)?).map_err(|_| broken("has an invalid queue ID"))?,
                queue_offset: QueueOffset(number(7)?),
            },
            // Apache's local mode puts a zero before it after a change of the time.
            physical_offset: items
                .get(RECEIPT_ITEMS..)
                .and_then(|rest| rest.last()?.parse().ok())
                .map(PhysicalOffset),
        })
    }

    /// Writes the handle of a message of the broker of this name.
    pub fn text(&self, broker_name: &str) -> String {
        let PopHandle { receipt, kind, queue_id, queue_offset } = self.pop;
        let mut text = receipt.text(kind, broker_name, queue_id, queue_offset.0);
        if let Some(PhysicalOffset(physical_offset)) = self.physical_offset {
            text.extend([" ", itoa::Buffer::new().format(physical_offset)]);
        }
        text
    }

    /// Reads the handle that a client of this broker brings.
    pub(super) fn of_client(broker: &Broker, text: &str) -> Result<Self, Failure> {
        Self::parse(text, &broker.keys().broker_name, broker.revive_queue_nums())
    }

    /// Acknowledges the message.
    pub(super) fn ack(&self, broker: &Broker, peer: &Peer, origin: Origin<'_>) -> Result<(), Failure> {
        let (Origin { group, topic, lite_topic }, client) = (origin, peer.address());
        match lite_topic {
            Some(lite_topic) => broker.ack_lite(group, topic, lite_topic, &self.pop, client),
            None => broker.ack_popped(group, topic, &self.pop, client),
        }
        .map_err(invalid)
    }

    /// Makes the message visible after `invisible_ms`, and returns its new handle.
    pub(super) fn set_invisible_time(
        &self,
        broker: &Broker,
        peer: &Peer,
        Origin { group, topic, lite_topic }: Origin<'_>,
        invisible_ms: i64,
        redelivery: Redelivery,
    ) -> Result<Self, Failure> {
        let (suspend, pop, client) = (redelivery != Redelivery::NextAttempt, &self.pop, peer.address());
        let changed = match lite_topic {
            Some(name) => broker.set_lite_invisible_time(group, topic, name, pop, invisible_ms, suspend),
            None if redelivery == Redelivery::Unread => {
                broker.release_popped(group, topic, pop, invisible_ms, client)
            }
            None if suspend => broker.suspend_popped(group, topic, pop, invisible_ms, client),
            None => broker.set_invisible_time(group, topic, pop, invisible_ms, client),
        };
        let Some(receipt) = changed.map_err(invalid)? else {
            let text = "the receipt handle is no longer valid for this message";
            return Err(Failure::new(Code::InvalidReceiptHandle, text));
        };
        Ok(Self { pop: PopHandle { receipt, ..self.pop }, ..*self })
    }

    /// Copies the message to the group's dead-letter queue, and acknowledges it.
    pub(super) async fn forward_to_dlq(
        &self,
        broker: &Arc<Broker>,
        peer: &Arc<Peer>,
        origin: Origin<'_>,
    ) -> Result<(), Failure> {
        let Some(offset) = self.physical_offset else {
            return Err(Failure::new(Code::InvalidReceiptHandle, "commit log offset is empty"));
        };
        broker.copy_to_dlq(origin.group, origin.topic, offset, peer).await?;
        self.ack(broker, peer, origin)
    }
}

/// Translates a refusal. If the message is not where the handle says, a retry cannot help.
fn invalid(refusal: Refusal) -> Failure {
    match refusal.code {
        response::MESSAGE_ILLEGAL
        | response::NO_MESSAGE
        | response::INVALID_PARAMETER
        | response::TOPIC_NOT_EXIST => Failure::new(Code::InvalidReceiptHandle, refusal.remark),
        _ => refusal.into(),
    }
}
