//! The broker's own timers: one for each pop and each acknowledgement.
//!
//! The thread that stores one also adds it to the waiting timers, if nothing else is unread. That saves waking the
//! timer task, often on another thread, to read the record again.

use std::cell::Cell;

use super::waiting::Timer;
use super::{changed, redirect};
use crate::broker::Broker;
use crate::broker::inner::InnerMessage;
use crate::broker::name::TIMER_TOPIC;
use crate::remoting::CodedRefusal;
use crate::store::{Arrival, QueueOffset};
use crate::wire::message::append_property;
use crate::wire::message::property_name::{self, TIMER_DELIVER_MS, TIMER_OUT_MS};

tokio::task_local! {
    /// During [`put_own`]: the end of the timer topic, once this thread has dispatched a timer.
    static DISPATCHED_END: Cell<Option<QueueOffset>>;
}

/// Stores a new message for the system topic `topic`, in which it appears at `deliver_ms`.
pub(in crate::broker) fn put_own(
    broker: &Broker,
    topic: &str,
    message: &mut InnerMessage,
    deliver_ms: i64,
) -> Result<(), CodedRefusal> {
    redirect_own(broker, message, deliver_ms)?;
    // Held during the put, so that no reset comes between it and the addition.
    let state = broker.timers.state.try_lock().filter(|_| message.topic == TIMER_TOPIC);
    let Some(mut state) = state else { return broker.put_as_it_is(message).map(drop) };
    let (stored, end) = DISPATCHED_END
        .sync_scope(Cell::new(None), || (broker.put_as_it_is(message), DISPATCHED_END.with(Cell::get)));
    let offset = state.waiting.next_unread();
    let is_only_unread = end == Some(QueueOffset(offset + 1))
        && stored.as_ref().is_ok_and(|receipt| receipt.queue_offset.0 == offset);
    let mut needs_task = end.is_some();
    if is_only_unread && state.waiting.is_restored() {
        needs_task = state.waiting.first_ms().is_none_or(|first_ms| deliver_ms < first_ms);
        state.waiting.take_own(Timer { due_ms: deliver_ms, offset }, topic, message.born_timestamp);
        broker.stats.timers(1, 0);
        changed(&mut state, broker, message.born_timestamp);
    }
    drop(state);
    if needs_task {
        broker.timers.alarm.ring();
    }
    stored.map(drop)
}

/// Hands the arrival of a timer to [`put_own`], if that runs on this thread; says whether it does.
pub(super) fn takes(arrival: &Arrival) -> bool {
    DISPATCHED_END.try_with(|end| end.set(Some(arrival.max_offset))).is_ok()
}

/// Gives a new message of the broker a delivery time, with the same result as [`redirect`]. The message has no other
/// delay, so its properties need not be searched.
pub(super) fn redirect_own(
    broker: &Broker,
    message: &mut InnerMessage,
    deliver_ms: i64,
) -> Result<(), CodedRefusal> {
    let (properties, mut digits) = (&mut message.properties, itoa::Buffer::new());
    append_property(properties, TIMER_DELIVER_MS, digits.format(deliver_ms));
    let delay_ms = deliver_ms.saturating_sub(message.born_timestamp);
    if !broker.timers.enabled || !(1..=broker.timer_delay_ms_max()).contains(&delay_ms) {
        return redirect(broker, message);
    }
    append_property(properties, TIMER_OUT_MS, digits.format(deliver_ms - 1));
    append_property(properties, property_name::REAL_TOPIC, &message.topic);
    append_property(properties, property_name::REAL_QID, digits.format(message.queue_id));
    TIMER_TOPIC.clone_into(&mut message.topic);
    message.queue_id = 0;
    Ok(())
}
