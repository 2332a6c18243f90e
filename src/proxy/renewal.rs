//! Keeps the messages of push consumers invisible while they work on them (`auto_renew`).
//!
//! Such a client does not say how long it needs. Its messages are popped for a minute; shortly before that is over the time is
//! prolonged, for as long as the client lives, at most for three hours. When the client is gone they are offered again at
//! once. The client keeps its first receipt handle, so what it does with that is done with the newest one. Mirrors
//! `DefaultReceiptHandleManager` and `RenewStrategyPolicy`, whose scan Apache 5.3.3 never starts.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;

use super::Proxy;
use super::clients::Client;
use super::receipt::{self, Handle};
use super::receive::RENEWED_MS;
use super::status::Failure;
use super::v2::Code;
use crate::broker::Broker;
use crate::clock::{Alarm, NEVER_MS};

/// How long before a message becomes visible its time is prolonged, milliseconds.
const AHEAD_MS: i64 = 10_000;
/// What is due so soon is prolonged at the same time, milliseconds.
const TOGETHER_MS: i64 = 1_000;
/// By how much it is prolonged, the first time and further ones: the last value repeats. Milliseconds.
const STEPS_MS: [i64; 4] = [60_000, 180_000, 300_000, 600_000];
/// A message is offered again after this, whatever its client does, milliseconds.
const KEPT_MS_MAX: i64 = 3 * 3_600_000;
/// Messages that are renewed before other tasks run.
const RENEWALS_AT_ONCE: usize = 256;

/// The messages that are kept invisible for one client, by group and place in the commit log. Locked while one is
/// acknowledged or prolonged, so that its handle stays the newest one.
#[derive(Default)]
pub(super) struct Kept(Mutex<KeptTable>);

/// A consumer group and a commit log offset.
type MessageKey = (Arc<str>, i64);

/// A client's messages, indexed so that neither a receive nor a renewal visits the others.
#[derive(Default)]
struct KeptTable {
    messages: HashMap<MessageKey, Message>,
    by_attempt: HashMap<Arc<str>, BTreeSet<MessageKey>>,
    by_due: BTreeSet<(i64, MessageKey)>,
}

impl KeptTable {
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
    /// The receive that gave it out, as its client calls it.
    attempt: Option<Arc<str>>,
    /// The newest handle.
    handle: Handle,
    /// When the message was popped.
    since_ms: i64,
    /// How often its time was prolonged.
    times: usize,
    due_ms: i64,
}

/// Says when times are to be prolonged.
#[derive(Default)]
pub(super) struct Renewals {
    /// No message is due earlier.
    next_ms: AtomicI64,
    alarm: Alarm,
}

impl Renewals {
    /// Keeps a message that was just popped invisible.
    pub(super) fn keep(
        &self,
        client: &Client,
        group: &str,
        topic: &str,
        attempt: Option<&str>,
        handle: Handle,
    ) {
        let Some(offset) = handle.physical_offset else { return };
        let since_ms = handle.receipt.pop_time_ms;
        let due_ms = since_ms + RENEWED_MS - AHEAD_MS;
        let message = Message {
            topic: topic.into(),
            attempt: attempt.map(Into::into),
            handle,
            since_ms,
            times: 0,
            due_ms,
        };
        client.kept.0.lock().insert((group.into(), offset), message);
        if self.next_ms.fetch_min(due_ms, Ordering::SeqCst) > due_ms {
            self.alarm.ring();
        }
    }
}

impl Kept {
    /// Does with a message what its client asks for, by the newest handle, and stops keeping it if that succeeds. A handle
    /// of an earlier pop of the same message is used as it is.
    pub(super) fn finish<T>(
        &self,
        group: &str,
        handle: &Handle,
        act: impl FnOnce(&Handle) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut kept = self.0.lock();
        let place = (group.into(), handle.physical_offset.unwrap_or(-1));
        let Some(message) =
            kept.messages.get(&place).filter(|message| handle.receipt.pop_time_ms >= message.since_ms)
        else {
            drop(kept);
            return act(handle);
        };
        let done = act(&message.handle);
        if matches!(&done, Ok(_) | Err(Failure { code: Code::InvalidReceiptHandle, .. })) {
            kept.remove(&place);
        }
        done
    }

    /// Offers the messages of a client again that is gone, or with `attempt` only those of a receive whose answer did not
    /// reach it: the client then repeats the receive.
    pub(super) fn give_back(&self, broker: &Broker, client: &Client, attempt: Option<&str>) {
        let kept = self.0.lock().take(attempt);
        for ((group, _), Message { topic, handle, .. }) in kept {
            if let Err(failure) = receipt::change(broker, client, &group, &topic, &handle, 0) {
                tracing::debug!(topic, %group, problem = failure.message, "a message comes again later");
            }
        }
    }

    /// Prolongs what is due, in batches; returns when something is due next.
    async fn renew(&self, broker: &Broker, client: &Client) -> Option<i64> {
        while self.renew_batch(broker, client) {
            tokio::task::yield_now().await;
        }
        self.0.lock().by_due.first().map(|(due_ms, _)| *due_ms)
    }

    /// Says whether more may be due.
    fn renew_batch(&self, broker: &Broker, client: &Client) -> bool {
        let (mut kept, now_ms) = (self.0.lock(), broker.clock().now_ms());
        for _ in 0..RENEWALS_AT_ONCE {
            let Some((key, mut message)) = kept.take_due(now_ms + TOGETHER_MS) else { return false };
            if message.prolong(broker, client, &key.0, now_ms) {
                kept.insert(key, message);
            }
        }
        true
    }
}

impl Message {
    /// Prolongs the time of the message; says whether it is still kept.
    fn prolong(&mut self, broker: &Broker, client: &Client, group: &str, now_ms: i64) -> bool {
        let left_ms = self.since_ms + KEPT_MS_MAX - now_ms;
        let more_ms = STEPS_MS[self.times.min(STEPS_MS.len() - 1)].min(left_ms);
        if more_ms <= AHEAD_MS || client.peer.is_closed() {
            return false;
        }
        match receipt::change(broker, client, group, &self.topic, &self.handle, more_ms) {
            Ok(handle) => {
                (self.handle, self.times, self.due_ms) =
                    (handle, self.times + 1, now_ms + more_ms - AHEAD_MS);
                true
            }
            Err(failure) => {
                let (topic, problem) = (&self.topic, failure.message);
                tracing::warn!(topic, group, problem, "a message cannot be kept for its consumer");
                false
            }
        }
    }
}

/// Prolongs the times of messages, for as long as the endpoint runs.
pub(super) async fn run(proxy: Arc<Proxy>) {
    let Renewals { next_ms, alarm } = &proxy.renewals;
    let mut sleeper = alarm.sleeper(&proxy.clock);
    loop {
        // What is kept from now on rings, unless it is seen below.
        next_ms.store(NEVER_MS, Ordering::SeqCst);
        let clients = proxy.clients.all();
        if let Ok(broker) = proxy.broker() {
            for client in clients {
                let due_ms = client.kept.renew(&broker, &client).await;
                next_ms.fetch_min(due_ms.unwrap_or(NEVER_MS), Ordering::SeqCst);
            }
        } else {
            // When it is back it offers them again in their time.
            for client in clients {
                *client.kept.0.lock() = KeptTable::default();
            }
        }
        sleeper.sleep_until(next_ms.load(Ordering::SeqCst)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_indexes_follow_the_messages() {
        let handle = Handle::parse("0 1000 60000 0 0 b 0 0 0", "b", 8).unwrap();
        let mut table = KeptTable::default();
        for (offset, attempt, due_ms) in [(1, "a", 30), (2, "a", 20), (3, "b", 10), (2, "c", 40)] {
            let attempt = Some(attempt.into());
            let message = Message { topic: "T".into(), attempt, handle, since_ms: 0, times: 0, due_ms };
            table.insert(("g".into(), offset), message);
        }
        let offsets = |taken: Vec<(MessageKey, Message)>| taken.iter().map(|it| it.0.1).collect::<Vec<_>>();
        assert_eq!(offsets(table.take(Some("a"))), [1], "message 2 was received again");
        assert_eq!(table.take_due(39).map(|(key, _)| key.1), Some(3));
        assert!(table.take_due(39).is_none() && table.take(Some("b")).is_empty());
        assert!(table.remove(&("g".into(), 2)).is_some());
        assert!(table.messages.is_empty() && table.by_attempt.is_empty() && table.by_due.is_empty());
    }
}
