//! The messages of one lite topic that a group has in flight.
//!
//! While one of them is unacknowledged and invisible, the group gets no other message of that lite topic. Afterwards delivery
//! restarts at the first unacknowledged one. Mirrors `OrderInfo` and `MemoryConsumerOrderInfoManager`.

use std::sync::Arc;

/// The messages of one lite topic from one receive.
pub(super) struct Batch {
    pub(super) client_id: Arc<str>,
    pub(super) attempt_id: Option<Arc<str>>,
    pub(super) pop_time_ms: i64,
    /// The group's offset once all messages are acknowledged.
    pub(super) end: i64,
    /// In ascending order.
    pub(super) messages: Vec<Delivery>,
    /// When the lite topic is unblocked; `None` if that has happened.
    pub(super) due_ms: Option<i64>,
}

/// One message of a batch.
#[derive(Clone, Copy)]
pub(super) struct Delivery {
    /// In the lite topic.
    pub(super) offset: i64,
    /// The queue and the offset in the parent topic.
    pub(super) parent: (i32, i64),
    pub(super) visible_ms: i64,
    /// 1 for the first delivery.
    pub(super) attempt: i32,
    pub(super) state: State,
    /// Whether it was acknowledged before, and came again only because an earlier message was not.
    pub(super) was_acknowledged: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Delivered,
    /// Its invisible time was changed.
    Postponed,
    /// The next delivery is not a new attempt.
    Suspended,
    Acknowledged,
}

impl Batch {
    pub(super) fn unacknowledged(&self) -> impl Iterator<Item = &Delivery> {
        self.messages.iter().filter(|message| message.state != State::Acknowledged)
    }

    /// Returns the offset that the group has reached.
    pub(super) fn next_offset(&self) -> i64 {
        self.unacknowledged().next().map_or(self.end, |message| message.offset)
    }

    /// Returns when the last unacknowledged message becomes visible.
    pub(super) fn visible_ms(&self) -> Option<i64> {
        self.unacknowledged().map(|message| message.visible_ms).max()
    }

    /// Returns the unacknowledged message of a receipt.
    pub(super) fn held(&mut self, offset: i64, pop_time_ms: i64) -> Option<&mut Delivery> {
        let is_current = self.pop_time_ms == pop_time_ms;
        let message = self.messages.iter_mut().find(|message| message.offset == offset)?;
        (is_current && message.state != State::Acknowledged).then_some(message)
    }

    /// Makes all unacknowledged messages visible at one time, without counting an attempt.
    pub(super) fn suspend(&mut self, visible_ms: i64) {
        for message in self.messages.iter_mut().filter(|message| message.state != State::Acknowledged) {
            (message.visible_ms, message.state) = (visible_ms, State::Suspended);
        }
    }

    /// Continues the attempts of the batch that this one replaces.
    pub(super) fn count_attempts(&mut self, previous: &Self) {
        // The client has lost the response, and repeats its request.
        let is_repeated = self.attempt_id.is_some() && self.attempt_id == previous.attempt_id;
        for message in &mut self.messages {
            if let Some(before) = previous.messages.iter().find(|before| before.offset == message.offset) {
                let counts = !is_repeated && before.state != State::Suspended;
                message.attempt = before.attempt.saturating_add(counts.into());
                message.was_acknowledged = before.was_acknowledged || before.state == State::Acknowledged;
            }
        }
    }
}
