//! Messages that wait in a broker before they are delivered, for people: half messages and delayed messages.
//!
//! Nothing is kept here. [`crate::broker::delay::schedule`], [`crate::broker::delay::timer`], [`retries`] and
//! [`crate::broker::transaction`] know which messages wait and until when; the store has their content. The broker's own
//! timers, which offer popped messages again, are left out. Apache has no counterpart.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use super::timeline::meant_for;
use crate::broker::delay::DuePosition;
use crate::broker::delay::schedule::LevelBacklog;
use crate::broker::name;
use crate::broker::name::{SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::broker::pop::retries::{self, Retry};
use crate::broker::{Broker, transaction};
use crate::store::{PhysicalOffset, QueueEntry, QueueOffset};
use crate::wire::message::{MessageRecord, property_name};
use rmq_lite_text::{CodedText, coded};

pub(crate) mod counts;

/// Half messages that are copied from their table at a time.
const HALVES_AT_ONCE: usize = 256;

/// A page of half messages or delayed messages.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "{T}Page"))]
pub struct Pending<T> {
    /// The total number in all topics.
    pub total: usize,
    /// The messages of this page, in the order in which they are due.
    pub messages: Vec<T>,
    /// Pass it as `after` for the next page; null on the last page.
    pub next: Option<String>,
}

/// A position in a list of waiting messages, which is sorted by these fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ListPosition {
    due_ms: i64,
    /// The delay level; 0 for a timer or a half message, or [`POPPED`].
    level: i32,
    /// The queue offset, or the number of a popped message.
    index: i64,
}

impl ListPosition {
    fn without_level(DuePosition { due_ms, queue_offset }: DuePosition) -> Self {
        Self { due_ms, level: 0, index: queue_offset.0 }
    }
}

/// The level in the position of a popped message.
const POPPED: i32 = -1;

/// Which part of such a list is wanted.
#[derive(Clone, Debug)]
pub struct PendingPage {
    max: usize,
    after: ListPosition,
    topics: Option<BTreeSet<String>>,
}

impl PendingPage {
    /// Means at most `max` messages, for one topic or all, behind a [`Pending::next`]; `None` if `after` is no such text.
    pub fn new(max: usize, topic: Option<String>, after: Option<&str>) -> Option<Self> {
        let first = Self { topics: topic.map(|topic| [topic].into()), ..Self::first(max) };
        let Some(after) = after else { return Some(first) };
        let mut parts = after.splitn(3, '_');
        let mut next = || parts.next().unwrap_or_default();
        let after = ListPosition {
            due_ms: next().parse().ok()?,
            level: next().parse().ok()?,
            index: next().parse().ok()?,
        };
        Some(Self { after, ..first })
    }

    /// Limits a page that names no topic to these; `None` allows all.
    pub(crate) fn or_topics(self, topics: Option<BTreeSet<String>>) -> Self {
        Self { topics: self.topics.or(topics), ..self }
    }

    fn first(max: usize) -> Self {
        Self { max, after: ListPosition { due_ms: i64::MIN, level: 0, index: 0 }, topics: None }
    }

    fn has(&self, message: &PendingMessage) -> bool {
        self.topics.as_ref().is_none_or(|topics| topics.contains(&message.topic))
    }

    /// Fills the page from all wanted messages after its start, in order. It is short only at the end of the list.
    fn fill<T>(&self, total: usize, wanted: impl Iterator<Item = (ListPosition, T)>) -> Pending<T> {
        let (mut messages, mut last) = (Vec::new(), self.after);
        for (position, message) in wanted {
            if messages.len() == self.max {
                let ListPosition { due_ms, level, index } = last;
                return Pending { total, messages, next: Some(format!("{due_ms}_{level}_{index}")) };
            }
            messages.push(message);
            last = position;
        }
        Pending { total, messages, next: None }
    }
}

/// A message that cannot be consumed yet.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PendingMessage {
    /// The message ID; the offset message ID if it has none.
    pub id: String,
    /// The topic that it was sent to.
    pub topic: String,
    /// Its keys, separated by spaces.
    pub keys: Option<String>,
    /// When it was stored, milliseconds since 1970.
    pub stored_ms: i64,
    /// When it is due, in milliseconds since 1970: for delivery, for its next transaction check, or to be discarded.
    pub due_ms: i64,
}

/// A half message that is neither committed nor rolled back.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HalfMessage {
    /// What it is; `due_ms` is when its producer is asked, or when it is given up.
    #[serde(flatten)]
    pub message: PendingMessage,
    /// The producer group that gets the transaction checks.
    pub group: String,
    /// How many transaction checks were sent.
    pub checks: i32,
    /// Whether no producer of the group is connected; the next one to connect gets a check at once.
    pub parked: bool,
}

/// A delayed message or a retry.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DelayedMessage {
    /// What it is; `due_ms` is when it is delivered.
    #[serde(flatten)]
    pub message: PendingMessage,
    /// Its delay level; null if it is scheduled for a time.
    pub level: Option<i32>,
    /// The consumer group, if it is a retry.
    pub group: Option<String>,
    /// How many times that group has failed to consume it.
    pub times: i32,
    /// Whether a POP or gRPC consumer set the time, by changing the invisible duration.
    pub popped: bool,
}

/// A kind of scheduled work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "DueKind"))]
#[serde(rename_all = "snake_case")]
pub enum Waiting {
    /// The delivery of a delayed message.
    Delayed,
    /// A retry.
    Retry,
    /// A transaction check.
    Check,
    /// Any of these.
    Any,
}

impl Waiting {
    /// Returns what is wanted, in words.
    pub fn name(self) -> &'static str {
        self.none_pending().as_str()
    }

    /// As [`Waiting::name`], with a code.
    pub(crate) fn none_pending(self) -> &'static CodedText {
        static TEXTS: LazyLock<[CodedText; 4]> = LazyLock::new(|| {
            [
                coded!("no-delayed-message", "no delayed message"),
                coded!("no-retry", "no retry"),
                coded!("no-half-message", "no half message"),
                coded!("no-pending-message", "no delayed message, retry or half message"),
            ]
        });
        &TEXTS[self as usize]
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
        let mut after =
            DuePosition { due_ms: page.after.due_ms, queue_offset: QueueOffset(page.after.index) };
        let (total, _) = transaction::first_due(self, after, 0);
        let batches = std::iter::from_fn(|| {
            let (_, batch) = transaction::first_due(self, after, HALVES_AT_ONCE.max(page.max));
            let (queue_offset, half) = batch.last()?;
            after = DuePosition { due_ms: half.due_ms, queue_offset: *queue_offset };
            Some(batch)
        });
        let halves = batches.flatten().filter_map(|(queue_offset, half)| {
            let bytes = self.store.read_record(PhysicalOffset(half.physical_offset)).ok()??;
            let record = MessageRecord::decode(&bytes).ok()?;
            let stored_ms = transaction::first_stored_ms(self, &record);
            let message = HalfMessage {
                message: PendingMessage { stored_ms, ..PendingMessage::of(&record, half.due_ms) },
                group: record.property(property_name::PGROUP).unwrap_or_default().to_owned(),
                checks: half.check_times,
                parked: half.parked.is_some(),
            };
            Some((ListPosition::without_level(DuePosition { due_ms: half.due_ms, queue_offset }), message))
        });
        page.fill(total, halves.filter(|(_, half)| page.has(&half.message)))
    }

    /// Returns the delayed messages that are delivered next, at most `max`, retries among them. Reads the store, and
    /// may wait for it.
    pub fn delayed_messages(&self, max: usize) -> Pending<DelayedMessage> {
        self.page_of_delayed(&PendingPage::first(max))
    }

    /// Returns any part of that list.
    pub fn page_of_delayed(&self, page: &PendingPage) -> Pending<DelayedMessage> {
        let total = self.timers.by_topic(self).values().sum::<usize>()
            + self.count_in_levels()
            + retries::waiting(self).len();
        page.fill(total, self.delayed_after(page.after).filter(|(_, delayed)| page.has(&delayed.message)))
    }

    /// Returns the waiting retries of some groups that have failed at least `failures_min` times, without popped ones. Of a
    /// group's retries in one delay level it reads the newest `max` from `topic` and as many others, and `max` of all timers.
    pub(crate) fn failing_retries(
        &self,
        is_meant: &dyn Fn(&str) -> bool,
        topic: Option<&str>,
        failures_min: i32,
        max: usize,
    ) -> Vec<DelayedMessage> {
        let is_retry_topic = |topic: &str| topic.strip_prefix(name::RETRY_PREFIX).is_some_and(is_meant);
        let in_levels = self.level_counts.failed(self, &is_retry_topic, topic, failures_min, max).into_iter();
        let in_levels = in_levels.filter_map(|(level, offset)| {
            let entry = self.waiting_entry(level, offset)?;
            self.delayed(entry.physical_offset, Some(level), entry.tags_code)
        });
        // Only a client that sends to its retry topic itself can make a timer of a retry.
        let has_timers = !self.timers.by_topic_where(self, &is_retry_topic).is_empty();
        let mut timers = if has_timers { self.timers.of_users(self) } else { Vec::new() };
        if timers.len() > max {
            timers.select_nth_unstable_by_key(max, |timer| Reverse(timer.queue_offset));
        }
        let timers = timers.into_iter().take(max).filter_map(|timer| {
            self.delayed(self.waiting_entry(0, timer.queue_offset.0)?.physical_offset, None, timer.due_ms)
        });
        in_levels
            .chain(timers)
            .filter(|it| it.times >= failures_min && it.group.as_deref().is_some_and(is_meant))
            .collect()
    }

    fn count_in_levels(&self) -> usize {
        let skipped = self.schedule.snapshot().skipped_table;
        let of_level = |backlog: LevelBacklog| {
            let skipped =
                skipped.get(&backlog.level).map_or(0, |skipped| skipped.range(backlog.offsets()).count());
            (backlog.end.0 - backlog.first.0) as usize - skipped
        };
        self.schedule.waiting(&self.store).into_iter().map(of_level).sum()
    }

    /// Returns the queue entry of a timer (level 0) or of a message in a delay level.
    fn waiting_entry(&self, level: i32, queue_offset: i64) -> Option<QueueEntry> {
        let (topic, queue_id) = if level == 0 { (TIMER_TOPIC, 0) } else { (SCHEDULE_TOPIC, level - 1) };
        self.store.queue_entries(topic, queue_id, QueueOffset(queue_offset), 1).pop()
    }

    /// Returns all delayed messages and retries after a position, in the order in which they are due. Merges timers, levels
    /// and popped messages, and reads a record only when it is asked for.
    fn delayed_after(&self, after: ListPosition) -> impl Iterator<Item = (ListPosition, DelayedMessage)> {
        let position_in_level = |level, index| {
            Some(ListPosition { due_ms: self.waiting_entry(level, index)?.tags_code, level, index })
        };
        let popped = retries::waiting(self);
        let timers = self.timers.of_users(self).into_iter().map(ListPosition::without_level);
        let positions =
            timers.chain(popped.keys().map(|&(due_ms, index)| ListPosition { due_ms, level: POPPED, index }));
        let mut positions: BinaryHeap<_> =
            positions.filter(|position| *position > after).map(Reverse).collect();
        let skipped = self.schedule.snapshot().skipped_table;
        for backlog in self.schedule.waiting(&self.store) {
            let (level, mut from, mut end) = (backlog.level, backlog.first.0, backlog.end.0);
            // A level is in the order of its times.
            while from < end {
                let middle = from.midpoint(end);
                if position_in_level(level, middle).is_some_and(|position| position <= after) {
                    from = middle + 1;
                } else {
                    end = middle;
                }
            }
            positions.extend(position_in_level(level, from).map(Reverse));
        }
        let in_order = std::iter::from_fn(move || {
            let Reverse(position @ ListPosition { level, index: offset, .. }) = positions.pop()?;
            if level > 0 {
                positions.extend(position_in_level(level, offset + 1).map(Reverse));
            }
            Some(position)
        });
        in_order.filter_map(move |position @ ListPosition { due_ms, level, index: offset }| {
            let delayed = if level == POPPED {
                self.popped_retry(popped.get(&(due_ms, offset))?, due_ms)?
            } else if skipped.get(&level).is_some_and(|skipped| skipped.contains(&offset)) {
                return None;
            } else {
                let at = self.waiting_entry(level, offset)?.physical_offset;
                self.delayed(at, (level > 0).then_some(level), due_ms)?
            };
            Some((position, delayed))
        })
    }

    /// Returns when the next message is due that waits for this, milliseconds since 1970. Reads the store, and may wait for
    /// it.
    pub fn next_due_ms(&self, what: Waiting) -> Option<i64> {
        let delayed = |is_meant: fn(&DelayedMessage) -> bool| {
            let mut waiting = self.delayed_after(PendingPage::first(0).after);
            waiting.find(|(_, delayed)| is_meant(delayed)).map(|(_, delayed)| delayed.message.due_ms)
        };
        let check = || self.half_messages(1).messages.first().map(|half| half.message.due_ms);
        match what {
            Waiting::Delayed => delayed(|delayed| delayed.group.is_none()),
            Waiting::Retry => delayed(|delayed| delayed.group.is_some()),
            Waiting::Check => check(),
            Waiting::Any => delayed(|_| true).into_iter().chain(check()).min(),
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

    #[tokio::test]
    async fn a_check_does_not_make_a_half_message_younger() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        client.join("c", "g", "T").await;
        client
            .send_message("T", 0, "half", "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}g_p\u{2}UNIQ_KEY\u{1}K1\u{2}")
            .await;
        let half = || kit.broker.half_messages(1).messages.remove(0);
        let stored_ms = half().message.stored_ms;
        kit.clock.travel_in_order(std::time::Duration::from_secs(70)).await;
        assert!(half().checks > 0);
        assert_eq!(half().message.stored_ms, stored_ms);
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
