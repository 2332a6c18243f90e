//! The calls that take receipt handles: AckMessage, ChangeInvisibleDuration and ForwardMessageToDeadLetterQueue.
//! Mirrors `AckMessageActivity`, `ChangeInvisibleDurationActivity` and `ForwardMessageToDLQActivity`.

use std::sync::Arc;

use super::caller::Caller;
use super::clients::{self, Client};
use super::handle::{Handle, Origin, Redelivery};
use super::status::{Failure, combined, done, status};
use super::time::duration_ms;
use super::v2::{self, Code};
use super::{Proxy, checks};
use crate::broker::Broker;
use crate::config::endpoint_limits::Limit;

/// For how long a message is held while it is made a dead letter, milliseconds.
const FORWARD_MS: i64 = 10_000;

/// AckMessage: an entry for each handle.
pub(super) fn ack_message(
    proxy: &Arc<Proxy>,
    caller: &Caller,
    request: v2::AckMessageRequest,
) -> Result<v2::AckMessageResponse, Failure> {
    let broker = proxy.broker()?;
    let topic = checks::topic(&broker, request.topic.as_ref())?;
    let group = checks::group(&broker, request.group.as_ref())?;
    let client = proxy.client(caller)?;
    if request.entries.is_empty() {
        return Err(Failure::new(Code::BadRequest, "the request has no receipt handle to acknowledge"));
    }
    let acked = |entry: &v2::AckMessageEntry| {
        let handle = Handle::of_client(&broker, &entry.receipt_handle)?;
        let origin = origin_of(&broker, &client, (group, topic), entry.lite_topic.as_deref(), &handle);
        client.in_flight.finish(group, &handle, |handle| {
            if broker.is_handle_expired(group, topic, &handle.pop) {
                return Err(Failure::new(Code::InvalidReceiptHandle, "receipt handle is expired"));
            }
            // As on Apache, an entry that lacks its lite topic succeeds and the message is redelivered.
            origin.map_or(Ok(()), |origin| handle.ack(&broker, &client.peer, origin))
        })
    };
    let entries: Vec<_> = request
        .entries
        .into_iter()
        .map(|entry| v2::AckMessageResultEntry {
            status: acked(&entry).map_or_else(status, |()| done()),
            message_id: entry.message_id,
            receipt_handle: entry.receipt_handle,
        })
        .collect();
    Ok(v2::AckMessageResponse {
        status: combined(entries.iter().map(|entry| entry.status.as_ref())),
        entries,
    })
}

/// ChangeInvisibleDuration: offers a message again at another time, and returns its new handle.
pub(super) fn change_invisible_duration(
    proxy: &Arc<Proxy>,
    caller: &Caller,
    request: &v2::ChangeInvisibleDurationRequest,
) -> Result<String, Failure> {
    let broker = proxy.broker()?;
    let topic = checks::topic(&broker, request.topic.as_ref())?;
    let group = checks::group(&broker, request.group.as_ref())?;
    let invisible_ms = request.invisible_duration.as_ref().map_or(0, duration_ms);
    let max_ms = proxy.limits(caller)?.or_unlimited(Limit::InvisibleMsMax);
    if !(0..=max_ms).contains(&invisible_ms) {
        let text = format!("the invisibleTime is {invisible_ms} ms; it must be 0 to {max_ms}");
        return Err(Failure::new(Code::IllegalInvisibleTime, text));
    }
    let client = proxy.client(caller)?;
    let handle = Handle::of_client(&broker, &request.receipt_handle)?;
    let origin = origin_of(&broker, &client, (group, topic), request.lite_topic.as_deref(), &handle)?;
    let redelivery = if request.suspend() { Redelivery::SameAttempt } else { Redelivery::NextAttempt };
    let changed = client.in_flight.finish(group, &handle, |handle| {
        handle.set_invisible_time(&broker, &client.peer, origin, invisible_ms, redelivery)
    })?;
    if origin.lite_topic.is_none() {
        broker.list_as_retry(group, topic, &changed.pop);
    }
    Ok(changed.text(&broker.keys().broker_name))
}

/// ForwardMessageToDeadLetterQueue: moves a message to the dead-letter queue, unless that is done already.
pub(super) async fn forward(
    proxy: &Arc<Proxy>,
    caller: &Caller,
    request: &v2::ForwardMessageToDeadLetterQueueRequest,
) -> Result<(), Failure> {
    let broker = proxy.broker()?;
    let topic = checks::topic(&broker, request.topic.as_ref())?;
    let group = checks::group(&broker, request.group.as_ref())?;
    let client = proxy.client(caller)?;
    let handle = Handle::of_client(&broker, &request.receipt_handle)?;
    let origin = origin_of(&broker, &client, (group, topic), request.lite_topic.as_deref(), &handle)?;
    // Holds the message, and fails if somebody else has it or it is done with: else there would be a second dead letter.
    let held = client.in_flight.finish(group, &handle, |handle| {
        handle.set_invisible_time(&broker, &client.peer, origin, FORWARD_MS, Redelivery::NextAttempt)
    });
    match held {
        Ok(held) => held.forward_to_dlq(&broker, &client.peer, origin).await,
        // Clients repeat this call until it succeeds. If the dead letter could not be stored the first time, the message
        // comes again after [`FORWARD_MS`].
        Err(Failure { code: Code::InvalidReceiptHandle, .. }) => Ok(()),
        Err(failure) => Err(failure),
    }
}

/// Returns where a message was received. A regular consumer of a parent topic may name a lite topic, too, which is ignored.
fn origin_of<'a>(
    broker: &Broker,
    client: &Client,
    (group, topic): (&'a str, &'a str),
    lite_topic: Option<&'a str>,
    handle: &Handle,
) -> Result<Origin<'a>, Failure> {
    if !(handle.pop.receipt.is_orderly() && clients::is_lite_consumer(broker, Some(client), group)) {
        return Ok(Origin { group, topic, lite_topic: None });
    }
    let missing =
        || Failure::new(Code::InvalidReceiptHandle, "a lite consumer must name the message's lite_topic");
    Ok(Origin {
        group,
        topic,
        lite_topic: Some(lite_topic.filter(|name| !name.is_empty()).ok_or_else(missing)?),
    })
}
