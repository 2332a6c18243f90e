//! Messages that wait in a broker before they are delivered, for people: half messages and delayed messages.
//!
//! Nothing is kept here. [`crate::broker::delay::schedule`], [`crate::broker::delay::timer`], [`retries`] and
//! [`crate::broker::transaction`] know which messages wait and until when; the store has their content. The broker's own
//! timers, which offer popped messages again, are left out. Apache has no counterpart.

use serde::{Deserialize, Serialize};

use super::timeline::meant_for;
use crate::broker::name;
use crate::broker::name::{SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::broker::pop::retries::{self, Retry};
use crate::broker::{Broker, transaction};
use crate::store::{PhysicalOffset, QueueOffset};
use crate::wire::message::{MessageRecord, property_name};

/// Most messages that are looked at for one answer; more than that of the broker's own timers can stand before a user's.
const LOOKED_AT_MAX: usize = 10_000;
/// Messages that are looked at for the next one of a kind.
const WAITING_LOOKED_AT_MAX: usize = 1_000;

/// Some of what waits, and how much there is in all.
#[derive(Debug, Serialize)]
pub struct Pending<T> {
    /// All that wait.
    pub total: usize,
    /// The first of them, in the order in which something happens to them.
    pub messages: Vec<T>,
    /// Where the next page begins, if there is one.
    pub next: Option<String>,
}

/// A place in a list of what waits: the time when it is due, the delay level or 0, and the queue offset.
type Turn = (i64, i32, i64);

/// Stands for the level in the turn of a popped message, which has its number for the queue offset.
const POPPED: i32 = -1;

/// Which part of such a list is wanted.
#[derive(Clone, Debug)]
pub struct PendingPage {
    max: usize,
    after: Turn,
    topic: Option<String>,
}

impl PendingPage {
    /// Means at most `max` messages, for one topic or all, behind a [`Pending::next`]; `None` if `after` is no such text.
    pub fn new(max: usize, topic: Option<String>, after: Option<&str>) -> Option<Self> {
        let first = Self { topic, ..Self::first(max) };
        let Some(after) = after else { return Some(first) };
        let mut parts = after.splitn(3, '_');
        let mut next = || parts.next().unwrap_or_default();
        Some(Self { after: (next().parse().ok()?, next().parse().ok()?, next().parse().ok()?), ..first })
    }

    fn first(max: usize) -> Self {
        Self { max, after: (i64::MIN, 0, 0), topic: None }
    }

    /// Returns how many messages of a sorted source fill the page and show whether another one follows.
    fn needs(&self) -> usize {
        if self.topic.is_some() { LOOKED_AT_MAX + 1 } else { self.max.saturating_add(1) }
    }

    fn has(&self, message: &PendingMessage) -> bool {
        self.topic.as_ref().is_none_or(|topic| *topic == message.topic)
    }

    /// Fills the page from sorted candidates, of which `read` returns those that are wanted.
    fn fill<C, T>(
        &self,
        total: usize,
        candidates: &[C],
        turn: impl Fn(&C) -> Turn,
        read: impl Fn(&C) -> Option<T>,
    ) -> Pending<T> {
        let (mut messages, mut last) = (Vec::new(), self.after);
        for (looked_at, candidate) in candidates.iter().enumerate() {
            if messages.len() == self.max || looked_at == LOOKED_AT_MAX.max(self.max) {
                let (due_ms, level, queue_offset) = last;
                return Pending { total, messages, next: Some(format!("{due_ms}_{level}_{queue_offset}")) };
            }
            messages.extend(read(candidate));
            last = turn(candidate);
        }
        Pending { total, messages, next: None }
    }
}

/// A message that no consumer can get yet.
#[derive(Debug, Serialize)]
pub struct PendingMessage {
    /// The id that its producer gave it; the offset message id when it has none.
    pub id: String,
    /// The topic it is meant for, and where it came from first if it is a retry.
    pub topic: String,
    /// Its keys, between blanks.
    pub keys: Option<String>,
    /// When it was stored, milliseconds since 1970.
    pub stored_ms: i64,
    /// When something happens to it, milliseconds since 1970: it is delivered, or its producer is asked.
    pub due_ms: i64,
}

/// A half message that is neither committed nor rolled back.
#[derive(Debug, Serialize)]
pub struct HalfMessage {
    /// What it is; `due_ms` is when its producer is asked, or when it is given up.
    #[serde(flatten)]
    pub message: PendingMessage,
    /// The group whose producers are asked.
    pub group: String,
    /// How often they were asked.
    pub checks: i32,
    /// Whether no producer of the group is connected; the next one to connect is asked at once.
    pub parked: bool,
}

/// A message that is delivered later.
#[derive(Debug, Serialize)]
pub struct DelayedMessage {
    /// What it is; `due_ms` is when it is delivered.
    #[serde(flatten)]
    pub message: PendingMessage,
    /// Its delay level; null when it named its own time.
    pub level: Option<i32>,
    /// The group that gets it again, if it is a retry.
    pub group: Option<String>,
    /// How often that group has failed.
    pub times: i32,
    /// Whether a POP or gRPC consumer has named the time, by changing how long the message is invisible.
    pub popped: bool,
}

/// What a message can wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Waiting {
    /// The time that its producer chose.
    Delayed,
    /// The next try to consume it.
    Retry,
    /// The next question to its producer.
    Check,
    /// Any of these.
    Any,
}

impl Waiting {
    /// Returns what is wanted, in words.
    pub fn name(self) -> &'static str {
        match self {
            Self::Delayed => "no delayed message",
            Self::Retry => "no retry",
            Self::Check => "no undecided transaction",
            Self::Any => "neither a delayed message nor a retry nor an undecided transaction",
        }
    }
}

impl PendingMessage {
    fn of(record: &MessageRecord<'_>, due_ms: i64) -> Self {
        Self {
            id: record.message_id(),
            topic: meant_for(record).to_owned(),
            keys: record.property(property_name::KEYS).map(str::to_owned),
            stored_ms: record.store_timestamp,
            due_ms,
        }
    }
}

impl Broker {
    /// Returns the half messages that are looked at next, at most `max`. Reads the store, and may wait for it.
    pub fn half_messages(&self, max: usize) -> Pending<HalfMessage> {
        self.page_of_halves(&PendingPage::first(max))
    }

    /// Returns any part of that list.
    pub fn page_of_halves(&self, page: &PendingPage) -> Pending<HalfMessage> {
        let (total, first) = transaction::first_due(self, (page.after.0, page.after.2), page.needs());
        page.fill(
            total,
            &first,
            |(queue_offset, half)| (half.due_ms, 0, *queue_offset),
            |(_, half)| {
                let bytes = self.store.read_record(PhysicalOffset(half.physical_offset)).ok()??;
                let record = MessageRecord::decode(&bytes).ok()?;
                Some(HalfMessage {
                    message: PendingMessage::of(&record, half.due_ms),
                    group: record.property(property_name::PGROUP).unwrap_or_default().to_owned(),
                    checks: half.check_times,
                    parked: half.parked.is_some(),
                })
                .filter(|half| page.has(&half.message))
            },
        )
    }

    /// Returns the delayed messages that are delivered next, at most `max`, retries among them. Reads the store, and
    /// may wait for it.
    pub fn delayed_messages(&self, max: usize) -> Pending<DelayedMessage> {
        self.page_of_delayed(&PendingPage::first(max))
    }

    /// Returns any part of that list.
    pub fn page_of_delayed(&self, page: &PendingPage) -> Pending<DelayedMessage> {
        let entries = |level: i32, from, count| match level {
            0 => self.store.queue_entries(TIMER_TOPIC, 0, QueueOffset(from), count),
            _ => self.store.queue_entries(SCHEDULE_TOPIC, level - 1, QueueOffset(from), count),
        };
        let timers = self.timers.first(LOOKED_AT_MAX + 1, |due_ms, offset| (due_ms, 0, offset) > page.after);
        let mut turns: Vec<Turn> = timers.into_iter().map(|(due_ms, offset)| (due_ms, 0, offset)).collect();
        let mut total = self.timers.count(|topic| !name::is_system_topic(topic));
        let mut skipped = self.schedule.snapshot().skipped_table;
        for (level, mut from, mut end) in self.schedule.waiting(&self.store) {
            let skipped = skipped.remove(&level).unwrap_or_default();
            total += (end - from) as usize - skipped.range(from..end).count();
            // A level is in the order of its times.
            while from < end {
                let middle = from.midpoint(end);
                if entries(level, middle, 1)
                    .pop()
                    .is_some_and(|it| (it.tags_code, level, middle) <= page.after)
                {
                    from = middle + 1;
                } else {
                    end = middle;
                }
            }
            let waiting = (from..).zip(entries(level, from, page.needs().saturating_add(skipped.len())));
            let waiting = waiting.filter(|(offset, _)| !skipped.contains(offset));
            turns.extend(waiting.map(|(offset, entry)| (entry.tags_code, level, offset)));
        }
        let popped = retries::waiting(self);
        total += popped.len();
        let of_popped = popped.keys().map(|&(due_ms, number)| (due_ms, POPPED, number));
        turns.extend(of_popped.filter(|turn| *turn > page.after).take(page.needs()));
        turns.sort_unstable();
        let read = |&(due_ms, level, offset): &Turn| {
            let delayed = if level == POPPED {
                self.popped_retry(popped.get(&(due_ms, offset))?, due_ms)?
            } else {
                let at = entries(level, offset, 1).pop()?.physical_offset;
                self.delayed(at, (level > 0).then_some(level), due_ms)?
            };
            let is_own = level == 0 && name::is_system_topic(&delayed.message.topic);
            (!is_own && page.has(&delayed.message)).then_some(delayed)
        };
        page.fill(total, &turns, |turn| *turn, read)
    }

    /// Returns when the next message is due that waits for this, milliseconds since 1970. Reads the store, and may wait for
    /// it.
    pub fn next_due_ms(&self, what: Waiting) -> Option<i64> {
        let delayed = |is_meant: fn(&DelayedMessage) -> bool| {
            let mut waiting = self.delayed_messages(WAITING_LOOKED_AT_MAX).messages.into_iter();
            waiting.find(is_meant).map(|delayed| delayed.message.due_ms)
        };
        let popped = || retries::waiting(self).keys().next().map(|(due_ms, _)| *due_ms);
        let check = || self.half_messages(1).messages.first().map(|half| half.message.due_ms);
        match what {
            Waiting::Delayed => delayed(|delayed| delayed.group.is_none()),
            Waiting::Retry => delayed(|delayed| delayed.group.is_some()).into_iter().chain(popped()).min(),
            Waiting::Check => check(),
            Waiting::Any => [delayed(|_| true), popped(), check()].into_iter().flatten().min(),
        }
    }

    fn delayed(&self, at: PhysicalOffset, level: Option<i32>, due_ms: i64) -> Option<DelayedMessage> {
        let bytes = self.store.read_record(at).ok()??;
        let record = MessageRecord::decode(&bytes).ok()?;
        if level.is_none() && !self.timers.is_wanted(&record) {
            return None;
        }
        let real_topic = record.property(property_name::REAL_TOPIC).unwrap_or_default();
        let group = real_topic.strip_prefix(name::RETRY_PREFIX).map(str::to_owned);
        let times = record.reconsume_times;
        Some(DelayedMessage {
            message: PendingMessage::of(&record, due_ms),
            level,
            group,
            times,
            popped: false,
        })
    }

    fn popped_retry(&self, retry: &Retry, due_ms: i64) -> Option<DelayedMessage> {
        let bytes = retry.record(self)?;
        let record = MessageRecord::decode(&bytes).ok()?;
        Some(DelayedMessage {
            message: PendingMessage {
                topic: retry.topic().to_owned(),
                ..PendingMessage::of(&record, due_ms)
            },
            level: None,
            group: Some(retry.group().to_owned()),
            times: retry.times(self, &record),
            popped: true,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::broker::tests::kit::Kit;
    use crate::wire::code::request;

    /// Messages are listed by the time they are due, whatever delays them; a delivered one is not listed, and a limit
    /// cuts only the list.
    #[tokio::test]
    async fn delayed() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        client.join("c", "g", "T").await;
        client.send_message("T", 0, "now", "UNIQ_KEY\u{1}K0\u{2}").await;
        for (key, property) in
            [("K1", "DELAY\u{1}4"), ("K2", "TIMER_DELAY_MS\u{1}7000"), ("K3", "DELAY\u{1}2")]
        {
            let properties = format!("{property}\u{2}UNIQ_KEY\u{1}{key}\u{2}KEYS\u{1}order\u{2}");
            assert_eq!(client.send_message("T", 0, "later", &properties).await.code, 0);
        }
        let bytes = kit.records("T", 0, 1).await.remove(0);
        let offset = MessageRecord::decode(&bytes).unwrap().physical_offset.to_string();
        let back = [("offset", &*offset), ("group", "g"), ("delayLevel", "0")];
        assert_eq!(client.call(request::CONSUMER_SEND_MSG_BACK, &back, "").await.code, 0);
        kit.records(TIMER_TOPIC, 0, 1).await;
        while kit.broker.timers.count(|_| true) == 0 {
            tokio::task::yield_now().await;
        }
        let waiting = kit.broker.delayed_messages(10);
        let told: Vec<_> = waiting
            .messages
            .iter()
            .map(|it| (&*it.message.id, &*it.message.topic, it.level, it.group.as_deref(), it.times))
            .collect();
        let wanted = [
            ("K3", "T", Some(2), None, 0),
            ("K2", "T", None, None, 0),
            ("K0", "T", Some(3), Some("g"), 1),
            ("K1", "T", Some(4), None, 0),
        ];
        assert_eq!((waiting.total, &told[..]), (4, &wanted[..]));
        assert_eq!(waiting.messages[0].message.keys.as_deref(), Some("order"));
        assert_eq!(
            (kit.broker.delayed_messages(1).total, kit.broker.delayed_messages(1).messages.len()),
            (4, 1)
        );
        kit.clock.travel(Duration::from_secs(8));
        kit.records("T", 0, 3).await;
        let waiting = kit.broker.delayed_messages(10);
        assert_eq!((waiting.total, &*waiting.messages[0].message.id), (2, "K0"));
    }

    /// A half message waits until it is decided; the list says whose producers are asked, when, and how often they were.
    #[tokio::test]
    async fn halves() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        let properties = "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}p\u{2}UNIQ_KEY\u{1}K1\u{2}";
        let sent = client.send_message("T", 0, "half", properties).await;
        assert_eq!(sent.code, 0, "{:?}", sent.remark);
        let waiting = kit.broker.half_messages(10);
        let half = &waiting.messages[0];
        assert_eq!((waiting.total, &*half.message.id, &*half.message.topic), (1, "K1", "T"));
        assert_eq!((&*half.group, half.checks), ("p", 0));
        assert!(half.message.due_ms > half.message.stored_ms);
        assert!(kit.broker.half_messages(0).messages.is_empty());
        let at = i64::from_str_radix(&sent.fields.get("msgId").unwrap()[16..], 16).unwrap().to_string();
        let end = [
            ("producerGroup", "p"),
            ("tranStateTableOffset", sent.fields.get("queueOffset").unwrap()),
            ("commitLogOffset", &*at),
            ("commitOrRollback", "12"),
            ("msgId", "K1"),
        ];
        assert_eq!(client.call(request::END_TRANSACTION, &end, "").await.code, 0);
        assert_eq!(kit.broker.half_messages(10).total, 0);
    }
}
