//! What consumers report about popped messages: acknowledged, or to be offered again at another time.
//!
//! Flows in: ACK_MESSAGE (200051), BATCH_ACK_MESSAGE (200151), CHANGE_MESSAGE_INVISIBLETIME (200053), each with the
//! receipt of the pop. An acknowledgement that comes twice or too late succeeds and changes nothing, as on the
//! reference; a change of the time that comes too late is refused, where the reference offers the message twice. Mirrors
//! `AckMessageProcessor` and `ChangeInvisibleTimeProcessor`.

use std::net::SocketAddr;
use std::sync::Arc;

use super::check_invisible;
use super::log_record::{Key, Redelivery};
use super::order::{GroupQueue, Next};
use super::points::Met;
use super::receipt::{ORDERLY, ReceiptHandle, TopicKind};
use super::revive::{acknowledge, check_point, check_separators};
use crate::broker::refusal::{client_body, needed, not_saved, topic_not_exist};
use crate::broker::strict::Convenience;
use crate::broker::{Broker, OFFSETS_FILE};
use crate::header;
use crate::remoting::{Answer, Call, Outcome, Refusal};
use crate::store::QueueOffset;
use crate::wire::body::pop::{BatchAck, BatchAckMessageRequestBody};
use crate::wire::code::response;
use crate::wire::command::Reply;
use crate::wire::fields::{ByteString, NoHeader, shorten};
use crate::wire::header::pop::AckMessageRequestHeader;
use rmq_lite_text::CodedText;

/// Check points in one batch.
const ACKS_MAX: usize = 10_000;

/// ACK_MESSAGE (200051).
pub(crate) fn ack_message(broker: &Arc<Broker>, call: Call<AckMessageRequestHeader>) -> Outcome {
    let (header, client) = (&call.header, call.peer.address());
    let queue = GroupQueue { topic: &header.topic, group: &header.consumer_group, queue_id: header.queue_id };
    let checked = check_position(broker, queue, header.offset, client);
    match checked.and_then(|()| receipt(broker, &header.extra_info)) {
        Err(refusal) => Outcome::Now(Err(refusal)),
        // An orderly acknowledgement has no record, and an injected fault may delay or drop the future.
        Ok(receipt) if receipt.revive_queue_id == ORDERLY || !broker.faults.none_ordered() => {
            Outcome::Now(ack_one(broker, queue, &receipt, header.offset, client).map(|()| Reply::success()))
        }
        Ok(receipt) => broker.pop.acks.ack(broker, call, receipt),
    }
}

/// Acknowledges one message, whose position was checked.
pub(super) fn ack_one(
    broker: &Broker,
    queue: GroupQueue<'_>,
    receipt: &ReceiptHandle,
    offset: i64,
    client: SocketAddr,
) -> Result<(), Refusal> {
    ack_for_client(broker, queue, receipt, &[offset], client)
}

/// Acknowledges messages of one receipt. A message counts as consumed only if the receipt still held it.
pub(super) fn ack_for_client(
    broker: &Broker,
    queue: GroupQueue<'_>,
    receipt: &ReceiptHandle,
    offsets: &[i64],
    client: SocketAddr,
) -> Result<(), Refusal> {
    let GroupQueue { topic, group, queue_id } = queue;
    let offsets = &*broker.chaos_before_ack(queue, receipt, offsets);
    for offset in ack(broker, queue, receipt, offsets)? {
        broker.events.settled((group, topic, queue_id), offset);
    }
    let now_ms = broker.clock.now_ms();
    for offset in offsets {
        broker.events.acknowledged(now_ms, group, topic, queue_id, *offset, client);
    }
    Ok(())
}

/// BATCH_ACK_MESSAGE (200151).
pub(crate) fn batch_ack_message(broker: &Arc<Broker>, call: Call<NoHeader>) -> Answer {
    let nothing = || Refusal::new(response::NO_MESSAGE, "the request contains no acknowledgements");
    if call.body.is_empty() {
        return Err(nothing());
    }
    let batch: BatchAckMessageRequestBody = client_body("acknowledgements", &call.body)?;
    if batch.acks.is_empty() {
        return Err(nothing());
    }
    if batch.acks.len() > ACKS_MAX {
        let remark = format!("the batch has {} checkpoints; the limit is {ACKS_MAX}", batch.acks.len());
        return Err(Refusal::new(response::INVALID_PARAMETER, remark));
    }
    for one in &batch.acks {
        batch_ack(broker, one, call.peer.address())?;
    }
    Ok(Reply::success())
}

fn batch_ack(broker: &Broker, one: &BatchAck, client: SocketAddr) -> Result<(), Refusal> {
    let illegal = |item: &str, value: &str| {
        Refusal::new(response::MESSAGE_ILLEGAL, format!("the batch's {item} is illegal: {}", shorten(value)))
    };
    needed("topic", !one.topic.is_empty())?;
    needed("consumerGroup", !one.consumer_group.is_empty())?;
    let kind = TopicKind::parse(&one.retry).ok_or_else(|| illegal("topic type", &one.retry))?;
    let topic = kind.stored_topic(&one.topic, &one.consumer_group);
    let bits = one.bits().ok_or_else(|| illegal("bit set", &one.bit_set))?;
    let receipt = ReceiptHandle {
        start_offset: one.start_offset,
        pop_time_ms: one.pop_time,
        invisible_ms: one.invisible_time,
        revive_queue_id: one.revive_queue_id,
    };
    let receipt = receipt.check(broker.pop.log.queue_nums())?;
    if broker.readable_topic(&topic).is_none() {
        return Err(topic_not_exist(&topic).into());
    }
    let (min, max) = broker.queue_bounds(&topic, one.queue_id);
    let offsets = bits.into_iter().map(|bit| one.start_offset.saturating_add(bit));
    let offsets: Vec<i64> = offsets.filter(|offset| (min..max).contains(offset)).collect();
    let queue = GroupQueue { topic: &topic, group: &one.consumer_group, queue_id: one.queue_id };
    ack_for_client(broker, queue, &receipt, &offsets, client)
}

/// Refuses a message that is not there.
pub(super) fn check_position(
    broker: &Broker,
    queue: GroupQueue<'_>,
    offset: i64,
    client: SocketAddr,
) -> Result<(), Refusal> {
    let GroupQueue { topic, group, queue_id } = queue;
    check_separators(group)?;
    let config = broker.readable_topic(topic).ok_or_else(|| topic_not_exist(topic))?;
    if !(0..config.read_queue_nums).contains(&queue_id) {
        let remark = format!(
            "queueId[{queue_id}] is illegal, topic:[{topic}] topicConfig.readQueueNums:[{}] consumer:[{client}]",
            config.read_queue_nums
        );
        return Err(Refusal::new(response::MESSAGE_ILLEGAL, remark));
    }
    let (min, max) = broker.queue_bounds(topic, queue_id);
    if !(min..max).contains(&offset) {
        let remark = format!("offset is illegal, key:{topic}@{queue_id}, commit:{offset}, store:{min}~{max}");
        return Err(Refusal::new(response::NO_MESSAGE, remark));
    }
    Ok(())
}

fn receipt(broker: &Broker, text: &str) -> Result<ReceiptHandle, Refusal> {
    ReceiptHandle::parse(text, &broker.keys().broker_name, broker.pop.log.queue_nums())
}

/// Acknowledges messages of one receipt, without an event that says who has consumed them. Returns those that the
/// receipt still held.
pub(super) fn ack(
    broker: &Broker,
    queue: GroupQueue<'_>,
    receipt: &ReceiptHandle,
    offsets: &[i64],
) -> Result<Vec<i64>, Refusal> {
    let mut held = Vec::new();
    if receipt.revive_queue_id == ORDERLY {
        for &offset in offsets {
            if ack_in_order(broker, queue, receipt, offset)? {
                held.push(offset);
            }
        }
    } else {
        let key = Key::new(queue, receipt);
        held = acknowledge(broker, receipt.revive_queue_id, &key, offsets, receipt.revive_time_ms())?;
    }
    if let Some(stats) = broker.stats.known_group(queue.group, queue.topic) {
        stats.acked(offsets.len() as u64);
    }
    Ok(held)
}

/// Acknowledges a message of an orderly group, and says whether the receipt still held it.
fn ack_in_order(
    broker: &Broker,
    queue: GroupQueue<'_>,
    receipt: &ReceiptHandle,
    offset: i64,
) -> Result<bool, Refusal> {
    let GroupQueue { topic, group, queue_id } = queue;
    // An orderly acknowledgement commits an offset; unlike every other one it is not in the log.
    broker.saving.check(&[OFFSETS_FILE]).map_err(|why| not_saved(CodedText::of_error(why)))?;
    let lock = broker.pop.lock(queue);
    let old = broker.offsets.query(group, topic, queue_id).map_or(-1, |offset| offset.0);
    if offset < old {
        return Ok(false);
    }
    match broker.pop.orders.acked(queue, offset, receipt.pop_time_ms) {
        Next::Commit(next) => broker.pop_committed(queue, QueueOffset(next)),
        Next::Stale => return Ok(false),
        Next::Illegal => {
            let remark = format!(
                "offset is illegal, key:{topic}@{group}@{queue_id}, old:{old}, commit:{offset}, next:-1: \
                 the POP request at {} did not deliver this offset",
                receipt.pop_time_ms
            );
            return Err(Refusal::new(response::MESSAGE_ILLEGAL, remark));
        }
    }
    drop(lock);
    if broker.pop.orders.blocked_until_ms(queue, None, broker.clock.now_ms()).is_none() {
        broker.hold.wake_pop(topic, group);
    }
    Ok(true)
}

header! {
    /// CHANGE_MESSAGE_INVISIBLETIME (200053) with the field of RocketMQ 5.5, which the exported header cannot gain.
    ChangeInvisibleTimeHeader {
        "consumerGroup" => consumer_group: ByteString,
        "topic" => topic: ByteString,
        "queueId" => queue_id: i32,
        "extraInfo" => extra_info: ByteString,
        "offset" => offset: i64,
        /// Milliseconds from now.
        "invisibleTime" => invisible_time: i64,
        /// Whether the next delivery is no new attempt.
        "suspend" => suspend: bool = false,
    }
}

/// Returns how the next delivery counts after a change of the invisible time.
pub(super) fn redelivery(broker: &Broker, group: &str, suspend: bool) -> Redelivery {
    if suspend && broker.allows(Convenience::Suspend, group, "") {
        Redelivery::Suspended
    } else {
        Redelivery::Counted
    }
}

/// CHANGE_MESSAGE_INVISIBLETIME (200053).
pub(crate) fn change_message_invisible_time(
    broker: &Arc<Broker>,
    call: Call<ChangeInvisibleTimeHeader>,
) -> Answer {
    let header = &call.header;
    let queue = GroupQueue { topic: &header.topic, group: &header.consumer_group, queue_id: header.queue_id };
    check_position(broker, queue, header.offset, call.peer.address())?;
    let receipt = receipt(broker, &header.extra_info)?;
    broker.pop.acks.store_open(broker, &call.peer);
    let redelivery = redelivery(broker, queue.group, header.suspend);
    let changed =
        change_invisible_time(broker, queue, &receipt, header.offset, header.invisible_time, redelivery)?;
    if let Changed::To(receipt) = changed {
        broker.pop.retries.add(broker, queue, receipt, header.offset);
    }
    let (Changed::To(changed) | Changed::Nothing(changed)) = changed;
    Ok(Reply::success()
        .field("popTime", changed.pop_time_ms)
        .field("invisibleTime", changed.invisible_ms)
        .field("reviveQid", changed.revive_queue_id))
}

/// Result of a change of the time at which a message is offered again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Changed {
    /// The new receipt; the old one is done with.
    To(ReceiptHandle),
    /// An orderly group no longer holds the message by this receipt, which is as it was.
    Nothing(ReceiptHandle),
}

/// Offers a message, whose position was checked, again after `invisible_ms`. An orderly group counts every
/// delivery, as on Apache.
pub(super) fn change_invisible_time(
    broker: &Broker,
    queue: GroupQueue<'_>,
    receipt: &ReceiptHandle,
    offset: i64,
    invisible_ms: i64,
    redelivery: Redelivery,
) -> Result<Changed, Refusal> {
    check_invisible(broker, invisible_ms)?;
    let now_ms = broker.clock.now_ms();
    Ok(if receipt.revive_queue_id == ORDERLY {
        change_in_order(broker, queue, receipt, offset, now_ms.saturating_add(invisible_ms))
    } else {
        let met = broker.pop.log.meets(receipt.revive_queue_id, &Key::new(queue, receipt), offset);
        let over_ms = receipt.revive_time_ms();
        if met == Met::Settled || met == Met::Unknown && over_ms <= now_ms {
            let remark = format!(
                "the receipt is no longer valid, key:{}@{}, offset:{}: the message was already \
                 acknowledged, or became visible again at {over_ms}",
                queue.topic, queue.queue_id, offset
            );
            return Err(Refusal::new(response::NO_MESSAGE, remark));
        }
        // The pop time must differ from the former one, or the two check points would have the same key.
        let time = broker.pop.times.next(&broker.clock, Some(receipt.pop_time_ms));
        let renewed = ReceiptHandle {
            start_offset: offset,
            pop_time_ms: time.receipt_ms,
            invisible_ms,
            revive_queue_id: receipt.revive_queue_id,
        };
        let key_now = Key::new(queue, &renewed);
        check_point(broker, &renewed, &key_now, &[offset], redelivery, time.clock_ms)?;
        broker.pop.log.put_off(renewed.revive_queue_id, &key_now);
        if let Some(stats) = broker.stats.known_group(queue.group, queue.topic) {
            stats.check_pointed();
        }
        ack(broker, queue, receipt, &[offset])?;
        Changed::To(renewed)
    })
}

fn change_in_order(
    broker: &Broker,
    queue: GroupQueue<'_>,
    receipt: &ReceiptHandle,
    offset: i64,
    visible_ms: i64,
) -> Changed {
    let lock = broker.pop.lock(queue);
    let old = broker.offsets.query(queue.group, queue.topic, queue.queue_id).map_or(-1, |offset| offset.0);
    let held = offset >= old && broker.pop.orders.set_visible(queue, offset, receipt.pop_time_ms, visible_ms);
    drop(lock);
    if !held {
        return Changed::Nothing(*receipt);
    }
    broker.saving.soon();
    // Pops that wait for this queue must now wait until another time.
    broker.hold.wake_pop(queue.topic, queue.group);
    Changed::To(ReceiptHandle { invisible_ms: (visible_ms - receipt.pop_time_ms).max(0), ..*receipt })
}
