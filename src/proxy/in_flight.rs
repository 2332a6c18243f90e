//! The messages that one push consumer is working on, which stay invisible until it has finished (`auto_renew`).
//!
//! Such a client does not say how long it needs. Its messages are popped for a minute, and renewed shortly before that is
//! over, for as long as the client lives and at most for three hours. When the client is gone they become visible at once.
//! The client keeps its first receipt handle, which is replaced here by the newest one. Mirrors
//! `DefaultReceiptHandleManager` and `RenewStrategyPolicy`.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::handle::{Handle, Origin, Redelivery};
use super::status::Failure;
use super::v2::Code;
use crate::broker::Broker;
use crate::remoting::Peer;
use crate::store::PhysicalOffset;

/// The first invisible time of a message, milliseconds.
pub(super) const RENEWED_MS: i64 = 60_000;
/// How long before a message becomes visible its time is prolonged, milliseconds.
const AHEAD_MS: i64 = 10_000;
/// What is due so soon is prolonged at the same time, milliseconds.
const TOGETHER_MS: i64 = 1_000;
/// By how much it is prolonged, the first time and further ones: the last value repeats. Milliseconds.
const STEPS_MS: [i64; 4] = [60_000, 180_000, 300_000, 600_000];
/// A message is offered again after this, whatever its client does, milliseconds.
const IN_FLIGHT_MS_MAX: i64 = 3 * 3_600_000;
/// Messages that are renewed before other tasks run.
const RENEWALS_AT_ONCE: usize = 256;

/// The messages that are kept invisible for one client, by group and commit log offset. Locked while one is
/// acknowledged or prolonged, so that its handle stays the newest one.
#[derive(Default)]
pub(super) struct InFlight {
    table: Mutex<InFlightTable>,
    /// Notified when the client has finished a message of a lite topic.
    lite_finished: Notify,
}

/// A consumer group and a commit log offset.
type MessageKey = (Arc<str>, PhysicalOffset);

/// A client's messages, indexed so that neither a receive nor a renewal visits the others.
#[derive(Default)]
struct InFlightTable {
    messages: HashMap<MessageKey, Message>,
    by_attempt: HashMap<Arc<str>, BTreeSet<MessageKey>>,
    by_due: BTreeSet<(i64, MessageKey)>,
}

impl InFlightTable {
    fn insert(&mut self, key: MessageKey, mut message: Message) {
        self.remove(&key);
        if let Some(attempt) = &mut message.attempt {
            let entry = self.by_attempt.entry(attempt.clone());
            // The messages of one receive share the text.
            *attempt = entry.key().clone();
            entry.or_default().insert(key.clone());
        }
        self.by_due.insert((message.due_ms, key.clone()));
        self.messages.insert(key, message);
    }

    fn remove(&mut self, key: &MessageKey) -> Option<Message> {
        let message = self.messages.remove(key)?;
        self.by_due.remove(&(message.due_ms, key.clone()));
        if let Some(attempt) = &message.attempt
            && let Some(keys) = self.by_attempt.get_mut(attempt)
        {
            keys.remove(key);
            if keys.is_empty() {
                self.by_attempt.remove(attempt);
            }
        }
        Some(message)
    }

    /// Removes the messages of one receive, or all.
    fn take(&mut self, attempt: Option<&str>) -> Vec<(MessageKey, Message)> {
        let Some(attempt) = attempt else { return std::mem::take(self).messages.into_iter().collect() };
        let keys = self.by_attempt.remove(attempt).unwrap_or_default();
        keys.into_iter().filter_map(|key| self.remove(&key).map(|message| (key, message))).collect()
    }

    /// Removes the message that is due first, if that is no later than `until_ms`.
    fn take_due(&mut self, until_ms: i64) -> Option<(MessageKey, Message)> {
        let key = self.by_due.first().filter(|(due_ms, _)| *due_ms <= until_ms)?.1.clone();
        self.remove(&key).map(|message| (key, message))
    }
}

struct Message {
    topic: Box<str>,
    lite_topic: Option<Box<str>>,
    /// The attempt id of the receive that delivered it.
    attempt: Option<Arc<str>>,
    /// The newest handle.
    handle: Handle,
    /// When the message was popped.
    since_ms: i64,
    /// How often its time was prolonged.
    times: usize,
    due_ms: i64,
}

impl InFlight {
    /// Adds a message that was just popped; returns when it must be renewed.
    pub(super) fn add(&self, origin: Origin<'_>, attempt: Option<&str>, handle: Handle) -> Option<i64> {
        let key = (origin.group.into(), handle.physical_offset?);
        let since_ms = handle.pop.receipt.pop_time_ms;
        let due_ms = since_ms + RENEWED_MS - AHEAD_MS;
        let (topic, lite_topic) = (origin.topic.into(), origin.lite_topic.map(Into::into));
        let attempt = attempt.map(Into::into);
        self.table
            .lock()
            .insert(key, Message { topic, lite_topic, attempt, handle, since_ms, times: 0, due_ms });
        Some(due_ms)
    }

    /// Returns the number of messages.
    pub(super) fn count(&self) -> usize {
        self.table.lock().messages.len()
    }

    /// Waits until a lite consumer has at most `max` messages.
    pub(super) async fn until_at_most(&self, max: usize) {
        loop {
            let finished = self.lite_finished.notified();
            if self.count() <= max {
                return;
            }
            finished.await;
        }
    }

    /// Forgets all messages; the broker redelivers them when their invisible time ends.
    pub(super) fn clear(&self) {
        *self.table.lock() = InFlightTable::default();
    }

    /// Calls `act` with the message's newest handle, and stops renewing the message if that succeeds. A handle of an
    /// earlier pop of the same message is passed unchanged.
    pub(super) fn finish<T>(
        &self,
        group: &str,
        handle: &Handle,
        act: impl FnOnce(&Handle) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut table = self.table.lock();
        let key = (group.into(), handle.physical_offset.unwrap_or(PhysicalOffset(-1)));
        let Some(message) =
            table.messages.get(&key).filter(|message| handle.pop.receipt.pop_time_ms >= message.since_ms)
        else {
            drop(table);
            return act(handle);
        };
        let done = act(&message.handle);
        if matches!(&done, Ok(_) | Err(Failure { code: Code::InvalidReceiptHandle, .. }))
            && table.remove(&key).is_some_and(|message| message.lite_topic.is_some())
        {
            self.lite_finished.notify_waiters();
        }
        done
    }

    /// Makes all messages visible, because the client is gone. With `attempt`, only those of that receive: its response
    /// was lost, and the client is repeating it.
    pub(super) fn give_back(&self, broker: &Broker, peer: &Peer, attempt: Option<&str>) {
        let messages = self.table.lock().take(attempt);
        for ((group, _), message) in messages {
            if let Err(failure) = message.set_invisible_time(broker, peer, &group, 0) {
                let topic = message.topic;
                tracing::debug!(topic, %group, problem = failure.message, "cannot release a message now; it will be redelivered when its invisible time ends");
            }
        }
    }

    /// Prolongs what is due, in batches; returns when something is due next.
    pub(super) async fn renew(&self, broker: &Broker, peer: &Peer) -> Option<i64> {
        while self.renew_batch(broker, peer) {
            tokio::task::yield_now().await;
        }
        self.table.lock().by_due.first().map(|(due_ms, _)| *due_ms)
    }

    /// Says whether more may be due.
    fn renew_batch(&self, broker: &Broker, peer: &Peer) -> bool {
        let (mut table, now_ms) = (self.table.lock(), broker.clock().now_ms());
        for _ in 0..RENEWALS_AT_ONCE {
            let Some((key, mut message)) = table.take_due(now_ms + TOGETHER_MS) else { return false };
            if message.prolong(broker, peer, &key.0, now_ms) {
                table.insert(key, message);
            }
        }
        true
    }
}

impl Message {
    fn set_invisible_time(
        &self,
        broker: &Broker,
        peer: &Peer,
        group: &str,
        ms: i64,
    ) -> Result<Handle, Failure> {
        let origin = Origin { group, topic: &self.topic, lite_topic: self.lite_topic.as_deref() };
        self.handle.set_invisible_time(broker, peer, origin, ms, Redelivery::NextAttempt)
    }

    /// Prolongs the time of the message; says whether it is still in flight.
    fn prolong(&mut self, broker: &Broker, peer: &Peer, group: &str, now_ms: i64) -> bool {
        let left_ms = self.since_ms + IN_FLIGHT_MS_MAX - now_ms;
        let more_ms = STEPS_MS[self.times.min(STEPS_MS.len() - 1)].min(left_ms);
        if more_ms <= AHEAD_MS || peer.is_closed() {
            return false;
        }
        match self.set_invisible_time(broker, peer, group, more_ms) {
            Ok(handle) => {
                (self.handle, self.times, self.due_ms) =
                    (handle, self.times + 1, now_ms + more_ms - AHEAD_MS);
                true
            }
            Err(failure) => {
                let (topic, problem) = (&self.topic, failure.message);
                tracing::warn!(
                    topic,
                    group,
                    problem,
                    "cannot extend the invisible time of a message; it may be redelivered"
                );
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_indexes_follow_the_messages() {
        let handle = Handle::parse("0 1000 60000 0 0 b 0 0 0", "b", 8).unwrap();
        let mut table = InFlightTable::default();
        for (offset, attempt, due_ms) in [(1, "a", 30), (2, "a", 20), (3, "b", 10), (2, "c", 40)] {
            let attempt = Some(attempt.into());
            let message = Message {
                topic: "T".into(),
                lite_topic: None,
                attempt,
                handle,
                since_ms: 0,
                times: 0,
                due_ms,
            };
            table.insert(("g".into(), PhysicalOffset(offset)), message);
        }
        let offsets =
            |taken: Vec<(MessageKey, Message)>| taken.iter().map(|(key, _)| key.1.0).collect::<Vec<_>>();
        assert_eq!(offsets(table.take(Some("a"))), [1], "message 2 was received again");
        assert_eq!(table.take_due(39).map(|(key, _)| key.1.0), Some(3));
        assert!(table.take_due(39).is_none() && table.take(Some("b")).is_empty());
        assert!(table.remove(&("g".into(), PhysicalOffset(2))).is_some());
        assert!(table.messages.is_empty() && table.by_attempt.is_empty() && table.by_due.is_empty());
    }
}
