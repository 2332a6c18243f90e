//! The remoting requests by which Apache's proxy serves lite consumers.
//!
//! Flows in: POP_LITE_MESSAGE (200070), LITE_SUBSCRIPTION_CTL (200071), and the older requests to which RocketMQ 5.5 has added a
//! lite topic or a lite client. Without that field they go to their ordinary handlers.

use std::sync::Arc;
use std::time::Duration;

use bytestring::ByteString;
use rmq_lite_protocol::lite::lmq_name;

use super::receive::LiteReceive;
use super::subscribe::{LiteSync, OffsetOption};
use crate::broker::pop::receipt::{PopHandle, ReceiptHandle, TopicKind};
use crate::broker::refusal::{client_body, needed};
use crate::broker::strict::Convenience;
use crate::broker::{Broker, offset, pop, pull};
use crate::remoting::{Answer, Call, Outcome, Refusal};
use crate::store::QueueOffset;
use crate::wire::DecodeError;
use crate::wire::body::lite::{LiteOffsetOption, LiteOffsetType, LiteSubscriptionCtlRequestBody};
use crate::wire::code::{request, response};
use crate::wire::command::{Body, Reply};
use crate::wire::fields::{NoHeader, detached};
use crate::wire::header::lite::{PopLiteMessageRequestHeader, WithLiteClient, WithLiteTopic};
use crate::wire::header::offset::SearchOffsetRequestHeader;
use crate::wire::header::pop::AckMessageRequestHeader;
use crate::wire::header::pull::PullMessageRequestHeader;

/// How much later than its poll time a request may arrive (`isTimeoutTooMuch`).
const LATE_MS: i64 = 500;

/// Refuses a request in strict mode for a version that lacks it.
pub(super) fn check_version(broker: &Broker, code: i32) -> Result<(), Refusal> {
    broker.check_newer_request(code, request::name(code).unwrap_or_default())
}

/// LITE_SUBSCRIPTION_CTL (200071). As on Apache, the entries before a refused one stay applied.
pub(in crate::broker) fn lite_subscription_ctl(broker: &Arc<Broker>, call: Call<NoHeader>) -> Answer {
    check_version(broker, call.code)?;
    if call.body.is_empty() {
        return Err(Refusal::new(response::ILLEGAL_OPERATION, "Request body is null."));
    }
    let body: LiteSubscriptionCtlRequestBody = client_body("lite subscriptions", &call.body)?;
    if body.subscription_set.is_empty() {
        return Err(Refusal::new(response::ILLEGAL_OPERATION, "LiteSubscriptionCtlRequestBody is empty."));
    }
    for entry in &body.subscription_set {
        needed("group", !entry.group.is_empty())?;
        needed("topic", !entry.topic.is_empty())?;
        let missing = || DecodeError::Field { field: "action", problem: "is missing".to_owned() };
        let action = entry.action.ok_or_else(missing)?;
        broker.sync_lite_subscription(&LiteSync {
            client_id: &entry.client_id,
            group: &entry.group,
            topic: &entry.topic,
            action,
            names: &entry.lite_topic_set,
            offset: entry.offset_option.map(offset_option),
            peer: &call.peer,
        })?;
    }
    Ok(Reply::success())
}

fn offset_option(option: LiteOffsetOption) -> OffsetOption {
    match (option.r#type, option.value) {
        (LiteOffsetType::Policy, 1) => OffsetOption::Min,
        (LiteOffsetType::Policy, 2) => OffsetOption::Max,
        (LiteOffsetType::Policy, _) => OffsetOption::Last,
        (LiteOffsetType::Offset, offset) => OffsetOption::Offset(offset),
        (LiteOffsetType::TailN, count) => OffsetOption::TailN(count),
        (LiteOffsetType::Timestamp, at_ms) => OffsetOption::Timestamp(at_ms),
    }
}

/// POP_LITE_MESSAGE (200070).
pub(in crate::broker) fn pop_lite_message(
    broker: &Arc<Broker>,
    call: Call<PopLiteMessageRequestHeader>,
) -> Outcome {
    if let Err(refusal) = check_version(broker, call.code) {
        return Outcome::Now(Err(refusal));
    }
    let header = &call.header;
    let left_ms = poll_left_ms(broker, header.born_time, header.poll_time);
    // The names are slices of the connection's read buffer, which they would keep alive.
    let [client_id, group, topic] = [&header.client_id, &header.consumer_group, &header.topic].map(detached);
    let attempt_id = header.attempt_id.as_ref().map(detached);
    let (max, invisible_ms) = (header.max_msg_num, header.invisible_time);
    let (broker, client) = (broker.clone(), call.peer.address());
    Outcome::later(async move {
        // The client decodes these fields also if there is no message.
        let reply = |code, remark: &'static str, pop_time_ms: i64| {
            let reply = Reply::with_code(code).remark(remark).field("popTime", pop_time_ms);
            reply.field("invisibleTime", invisible_ms).field("reviveQid", pop::receipt::ORDERLY)
        };
        let nothing = |code| reply(code, "NO_MESSAGE_IN_QUEUE", broker.clock.now_ms());
        if left_ms < -LATE_MS {
            let remark = format!("the broker[{}] pop message is timeout too much", broker.address().host());
            return Ok(nothing(response::POLLING_TIMEOUT).remark(remark));
        }
        let request = LiteReceive {
            client_id: &client_id,
            group: &group,
            topic: &topic,
            max,
            invisible_ms,
            poll: Duration::from_millis(left_ms.max(0).unsigned_abs()),
            attempt_id: attempt_id.as_deref(),
            client,
        };
        let messages = match broker.receive_lite(&request).await {
            Err(refusal) if refusal.code == response::POLLING_FULL => return Ok(nothing(refusal.code)),
            received => received?,
        };
        let Some(first) = messages.first() else { return Ok(nothing(response::POLLING_TIMEOUT)) };
        let retries: Vec<_> =
            messages.iter().map(|it| (it.popped.deliveries.unwrap_or(1) - 1).to_string()).collect();
        let mut reply = reply(response::SUCCESS, "FOUND", first.popped.handle.receipt.pop_time_ms)
            .field("orderCountInfo", retries.join(";"));
        reply.body = Body::Many(messages.into_iter().map(|message| message.popped.record).collect());
        Ok(reply)
    })
}

/// Returns what is left of a request's poll time by the client's clock, which does not move when ours is advanced.
fn poll_left_ms(broker: &Broker, born_ms: i64, poll_ms: i64) -> i64 {
    if born_ms <= 0 {
        return poll_ms.max(0);
    }
    born_ms.saturating_add(poll_ms).saturating_sub(broker.clock.unskewed_ms())
}

/// NOTIFICATION (200054): for a lite consumer, whether one of its lite topics has a message for it.
pub(in crate::broker) fn notification(
    broker: &Arc<Broker>,
    call: Call<WithLiteClient<pop::peek::NotificationHeader>>,
) -> Outcome {
    let (call, client_id) = split(call, |header| (header.base, header.client_id));
    let Some(client_id) = client_id.filter(|_| broker.offers(Convenience::LiteTopics)) else {
        return pop::peek::notification(broker, call);
    };
    let header = &call.header;
    let poll_ms =
        if header.poll_time > 0 { poll_left_ms(broker, header.born_time, header.poll_time) } else { 0 };
    let [client_id, group, topic] = [&client_id, &header.consumer_group, &header.topic].map(detached);
    let (broker, client) = (broker.clone(), call.peer.address());
    Outcome::later(async move {
        let request = LiteReceive {
            client_id: &client_id,
            group: &group,
            topic: &topic,
            max: 0,
            invisible_ms: 0,
            poll: Duration::from_millis(poll_ms.max(0).unsigned_abs()),
            attempt_id: None,
            client,
        };
        let (has_message, is_full) = match broker.has_lite_message(&request).await {
            Err(refusal) if refusal.code == response::POLLING_FULL => (false, true),
            has_message => (has_message?, false),
        };
        Ok(Reply::success().field("hasMsg", has_message).field("pollingFull", is_full))
    })
}

/// ACK_MESSAGE (200051).
pub(in crate::broker) fn ack_message(
    broker: &Arc<Broker>,
    call: Call<WithLiteTopic<AckMessageRequestHeader>>,
) -> Outcome {
    match split_lite_topic(broker, call) {
        (call, None) => pop::ack::ack_message(broker, call),
        (call, Some(lite_topic)) => Outcome::Now(ack_lite_message(broker, &call, &lite_topic)),
    }
}

fn ack_lite_message(broker: &Arc<Broker>, call: &Call<AckMessageRequestHeader>, lite_topic: &str) -> Answer {
    let header = &call.header;
    let handle = handle(broker, &header.extra_info, header.queue_id, header.offset)?;
    broker.ack_lite(&header.consumer_group, &header.topic, lite_topic, &handle, call.peer.address())?;
    Ok(Reply::success())
}

/// CHANGE_MESSAGE_INVISIBLETIME (200053). For a message that the receipt no longer holds, it returns that receipt.
pub(in crate::broker) fn change_message_invisible_time(
    broker: &Arc<Broker>,
    call: Call<WithLiteTopic<pop::ack::ChangeInvisibleTimeHeader>>,
) -> Answer {
    let suspend = call.header.suspend;
    let (call, lite_topic) = split_lite_topic(broker, call);
    let Some(lite_topic) = lite_topic else { return pop::ack::change_message_invisible_time(broker, call) };
    let header = &call.header;
    let handle = handle(broker, &header.extra_info, header.queue_id, header.offset)?;
    let (group, topic) = (&header.consumer_group, &header.topic);
    let changed =
        broker.set_lite_invisible_time(group, topic, &lite_topic, &handle, header.invisible_time, suspend)?;
    let receipt = changed.unwrap_or(handle.receipt);
    Ok(Reply::success()
        .field("popTime", receipt.pop_time_ms)
        .field("invisibleTime", receipt.revive_time_ms() - receipt.pop_time_ms)
        .field("reviveQid", pop::receipt::ORDERLY))
}

fn handle(broker: &Broker, receipt: &str, queue_id: i32, offset: i64) -> Result<PopHandle, Refusal> {
    let receipt = ReceiptHandle::parse(receipt, &broker.keys().broker_name, broker.revive_queue_nums())?;
    Ok(PopHandle { receipt, kind: TopicKind::Normal, queue_id, queue_offset: QueueOffset(offset) })
}

/// PULL_MESSAGE (11) and LITE_PULL_MESSAGE (361).
pub(in crate::broker) fn pull_message(
    broker: &Arc<Broker>,
    call: Call<WithLiteTopic<PullMessageRequestHeader>>,
) -> Outcome {
    match split_lite_topic(broker, call) {
        (call, None) => pull::pull_message(broker, call),
        (call, Some(lite_topic)) => pull::lite::pull_lite_topic(broker, &call, &lite_topic),
    }
}

/// SEARCH_OFFSET_BY_TIMESTAMP (29).
pub(in crate::broker) fn search_offset_by_timestamp(
    broker: &Arc<Broker>,
    call: Call<WithLiteTopic<SearchOffsetRequestHeader>>,
) -> Answer {
    let (mut call, lite_topic) = split_lite_topic(broker, call);
    if let Some(lite_topic) = lite_topic {
        call.header.topic = lmq_name(&call.header.topic, &lite_topic).into();
    }
    offset::requests::search_offset_by_timestamp(broker, call)
}

/// Separates the lite topic from a request. Apache 5.3 ignores that field.
fn split_lite_topic<H>(broker: &Broker, call: Call<WithLiteTopic<H>>) -> (Call<H>, Option<ByteString>) {
    split(call, |header| (header.base, header.lite_topic.filter(|_| broker.offers(Convenience::LiteTopics))))
}

fn split<W, H>(
    call: Call<W>,
    parts: impl FnOnce(W) -> (H, Option<ByteString>),
) -> (Call<H>, Option<ByteString>) {
    let Call { header, code, body, remark, oneway, peer, version, language } = call;
    let (header, added) = parts(header);
    (Call { header, code, body, remark, oneway, peer, version, language }, added)
}
