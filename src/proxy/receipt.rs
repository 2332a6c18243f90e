//! What consumers do with the receipt handle of a message: acknowledge it, keep it longer, give it up. Mirrors
//! `AckMessageActivity`, `ChangeInvisibleDurationActivity` and `ForwardMessageToDLQActivity`.
//!
//! A handle is the receipt of the pop and, as a ninth item, the message's place in the commit log. One that cannot be read or
//! is no longer valid is refused as INVALID_RECEIPT_HANDLE: clients repeat a call for ever on any other code, and giving a
//! message up even then, so that succeeds when there is nothing left to give up.

use std::fmt::Write as _;
use std::sync::Arc;

use prost_types::Duration;

use super::caller::Caller;
use super::clients::Client;
use super::status::{Failure, done, status};
use super::v2::{self, Code};
use super::{Proxy, checks, send};
use crate::broker::pop::PoppedMessage;
use crate::broker::pop::ack::{Changed, ack_one, change_invisible_time, check_place};
use crate::broker::pop::order::Place;
use crate::broker::pop::receipt::{ReceiptHandle, TopicKind};
use crate::broker::{Broker, retry};
use crate::remoting::Refusal;
use crate::wire::code::request::CONSUMER_SEND_MSG_BACK;
use crate::wire::code::response;
use crate::wire::header::send::ConsumerSendMsgBackRequestHeader;

/// Items of a receipt without the place in the commit log.
const RECEIPT_ITEMS: usize = 8;
/// Longest handle that is looked at; a broker's name is part of it.
const HANDLE_BYTES_MAX: usize = 1_024;
/// Longest time for which a message can be kept invisible, milliseconds.
const INVISIBLE_MS_MAX: i64 = 12 * 3_600_000;
/// For how long a message is held while it is made a dead letter, milliseconds.
const FORWARD_MS: i64 = 10_000;

/// A receipt handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Handle {
    pub(super) receipt: ReceiptHandle,
    kind: TopicKind,
    queue_id: i32,
    queue_offset: i64,
    /// Where the message is in the commit log, if the handle says so.
    pub(super) physical_offset: Option<i64>,
}

impl Handle {
    /// Returns the handle of a message that was just popped.
    pub(super) fn of(popped: &PoppedMessage) -> Self {
        Self {
            receipt: popped.receipt,
            kind: popped.kind,
            queue_id: popped.queue_id,
            queue_offset: popped.queue_offset,
            physical_offset: Some(popped.physical_offset),
        }
    }

    /// Reads a handle of 8, 9 or 10 items, as Apache's proxies of all versions write them. Refuses one that is not of the
    /// broker of this name, which has so many queues for what is to be offered again.
    pub fn parse(text: &str, broker_name: &str, revive_queue_nums: i32) -> Result<Self, Failure> {
        let broken = |problem: &str| {
            let text = format!("receipt handle {problem}");
            Failure::new(Code::InvalidReceiptHandle, text)
        };
        if text.len() > HANDLE_BYTES_MAX {
            return Err(broken("is too long"));
        }
        let items: Vec<&str> = text.split(' ').collect();
        if !(RECEIPT_ITEMS..=RECEIPT_ITEMS + 2).contains(&items.len()) {
            return Err(broken(&format!("has {} items, not 9", items.len())));
        }
        let number = |at: usize| {
            items[at].parse::<i64>().map_err(|_| broken(&format!("has no number as item {}", at + 1)))
        };
        Ok(Self {
            receipt: ReceiptHandle::of_items(&items, broker_name, revive_queue_nums).map_err(invalid)?,
            kind: TopicKind::parse(items[4]).ok_or_else(|| broken("has an unknown kind of topic"))?,
            queue_id: i32::try_from(number(6)?).map_err(|_| broken("has an illegal queue"))?,
            queue_offset: number(7)?,
            // Apache's local mode puts a zero before it after a change of the time.
            physical_offset: items.get(RECEIPT_ITEMS..).and_then(|rest| rest.last()?.parse().ok()),
        })
    }

    /// Writes the handle of a message of the broker of this name.
    pub fn text(&self, broker_name: &str) -> String {
        let mut text = self.receipt.text(self.kind, broker_name, self.queue_id, self.queue_offset);
        if let Some(physical_offset) = self.physical_offset {
            write!(text, " {physical_offset}").expect("a string takes every text");
        }
        text
    }

    /// Reads the handle that a client of this broker brings.
    fn of_client(broker: &Broker, text: &str) -> Result<Self, Failure> {
        Self::parse(text, &broker.keys().broker_name, broker.pop.revive_queue_nums())
    }
}

/// Returns a length of time in milliseconds.
pub(super) fn duration_ms(duration: &Duration) -> i64 {
    duration.seconds.saturating_mul(1_000).saturating_add(i64::from(duration.nanos) / 1_000_000)
}

/// Translates a refusal about a message's place: whatever is wrong with it, asking again does not help.
fn invalid(refusal: Refusal) -> Failure {
    match refusal.code {
        response::MESSAGE_ILLEGAL | response::NO_MESSAGE | response::TOPIC_NOT_EXIST => {
            Failure::new(Code::InvalidReceiptHandle, refusal.remark)
        }
        _ => refusal.into(),
    }
}

/// AckMessage: an entry for each handle.
pub(super) fn ack_message(
    proxy: &Arc<Proxy>,
    caller: &Caller,
    request: &v2::AckMessageRequest,
) -> Result<v2::AckMessageResponse, Failure> {
    let broker = proxy.broker()?;
    let topic = checks::topic(&broker, request.topic.as_ref())?;
    let group = checks::group(request.group.as_ref())?;
    let client = proxy.client(caller)?;
    if request.entries.is_empty() {
        return Err(Failure::new(Code::BadRequest, "there is no receipt handle to acknowledge"));
    }
    let acked = |entry: &v2::AckMessageEntry| {
        client.kept.finish(group, &Handle::of_client(&broker, &entry.receipt_handle)?, |handle| {
            if handle.receipt.revive_time_ms() <= broker.clock().now_ms() {
                return Err(Failure::new(Code::InvalidReceiptHandle, "receipt handle is expired"));
            }
            ack(&broker, &client, group, topic, handle)
        })
    };
    let entries: Vec<_> = request
        .entries
        .iter()
        .map(|entry| v2::AckMessageResultEntry {
            message_id: entry.message_id.clone(),
            receipt_handle: entry.receipt_handle.clone(),
            status: acked(entry).map_or_else(status, |()| done()),
        })
        .collect();
    Ok(v2::AckMessageResponse {
        status: send::common(entries.iter().map(|entry| entry.status.as_ref())),
        entries,
    })
}

/// Acknowledges a message.
pub(super) fn ack(
    broker: &Broker,
    client: &Client,
    group: &str,
    topic: &str,
    handle: &Handle,
) -> Result<(), Failure> {
    let (topic, client) = (handle.kind.stored_topic(topic, group), client.peer.address());
    let place = Place { topic: &topic, group, queue_id: handle.queue_id };
    check_place(broker, place, handle.queue_offset, client)
        .and_then(|()| ack_one(broker, place, &handle.receipt, handle.queue_offset, client))
        .map_err(invalid)
}

/// ChangeInvisibleDuration: offers a message again at another time, and returns its new handle.
pub(super) fn change_invisible_duration(
    proxy: &Arc<Proxy>,
    caller: &Caller,
    request: &v2::ChangeInvisibleDurationRequest,
) -> Result<String, Failure> {
    let broker = proxy.broker()?;
    let topic = checks::topic(&broker, request.topic.as_ref())?;
    let group = checks::group(request.group.as_ref())?;
    let invisible_ms = request.invisible_duration.as_ref().map_or(0, duration_ms);
    if !(0..=INVISIBLE_MS_MAX).contains(&invisible_ms) {
        let text = format!("the invisibleTime is {invisible_ms} ms; 0 to {INVISIBLE_MS_MAX} are possible");
        return Err(Failure::new(Code::IllegalInvisibleTime, text));
    }
    let client = proxy.client(caller)?;
    let changed =
        client.kept.finish(group, &Handle::of_client(&broker, &request.receipt_handle)?, |handle| {
            change(&broker, &client, group, topic, handle, invisible_ms)
        })?;
    let topic = changed.kind.stored_topic(topic, group);
    let place = Place { topic: &topic, group, queue_id: changed.queue_id };
    broker.pop.retries.add(&broker, place, changed.receipt, changed.queue_offset);
    Ok(changed.text(&broker.keys().broker_name))
}

/// Offers a message again after `invisible_ms`, and returns its new handle.
pub(super) fn change(
    broker: &Broker,
    client: &Client,
    group: &str,
    topic: &str,
    handle: &Handle,
    invisible_ms: i64,
) -> Result<Handle, Failure> {
    let topic = handle.kind.stored_topic(topic, group);
    let place = Place { topic: &topic, group, queue_id: handle.queue_id };
    let changed = check_place(broker, place, handle.queue_offset, client.peer.address()).and_then(|()| {
        change_invisible_time(broker, place, &handle.receipt, handle.queue_offset, invisible_ms)
    });
    match changed.map_err(invalid)? {
        Changed::To(receipt) => Ok(Handle { receipt, ..*handle }),
        Changed::Nothing(_) => {
            let text = "the group no longer holds the message by this receipt handle";
            Err(Failure::new(Code::InvalidReceiptHandle, text))
        }
    }
}

/// ForwardMessageToDeadLetterQueue: a consumer gives a message up.
pub(super) async fn forward(
    proxy: &Arc<Proxy>,
    caller: &Caller,
    request: &v2::ForwardMessageToDeadLetterQueueRequest,
) -> Result<(), Failure> {
    let broker = proxy.broker()?;
    let topic = checks::topic(&broker, request.topic.as_ref())?;
    let group = checks::group(request.group.as_ref())?;
    let client = proxy.client(caller)?;
    // Holds the message, and fails if somebody else has it or it is done with: else there would be a second dead letter.
    let held = client.kept.finish(group, &Handle::of_client(&broker, &request.receipt_handle)?, |handle| {
        change(&broker, &client, group, topic, handle, FORWARD_MS)
    });
    match held {
        Ok(held) => make_dead(&broker, &client, group, topic, &held).await,
        // Clients repeat this call until it succeeds. If the dead letter could not be stored the first time, the message
        // comes again after [`FORWARD_MS`].
        Err(Failure { code: Code::InvalidReceiptHandle, .. }) => Ok(()),
        Err(failure) => Err(failure),
    }
}

/// Makes a message a dead letter, and acknowledges it.
pub(super) async fn make_dead(
    broker: &Arc<Broker>,
    client: &Client,
    group: &str,
    topic: &str,
    handle: &Handle,
) -> Result<(), Failure> {
    let Some(offset) = handle.physical_offset else {
        return Err(Failure::new(Code::InvalidReceiptHandle, "commit log offset is empty"));
    };
    let header = ConsumerSendMsgBackRequestHeader {
        offset,
        group: group.into(),
        delay_level: -1,
        origin_msg_id: None,
        origin_topic: Some(topic.into()),
        unit_mode: false,
        max_reconsume_times: Some(0),
    };
    retry::consumer_send_msg_back(broker, client.call(CONSUMER_SEND_MSG_BACK, header)).answer().await?;
    ack(broker, client, group, topic, handle)
}
