//! Exact counts of waiting messages, for verdicts: `idle`, `expect` and the clock. No count stops at a limit.
//!
//! All of them read the store, and may wait for it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::broker::delay::DuePosition;
use crate::broker::message::timeline::meant_for;
use crate::broker::name::RETRY_PREFIX;
use crate::broker::{Broker, transaction};
use crate::collect::CollectTree as _;
use crate::store::{PhysicalOffset, QueueOffset};
use crate::wire::message::MessageRecord;

/// Sorts before every half message.
const BEFORE_ALL: DuePosition = DuePosition { due_ms: i64::MIN, queue_offset: QueueOffset(0) };

/// Work that is overdue.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Overdue {
    /// Delayed messages and retries.
    pub(crate) delayed: usize,
    /// Half messages whose transaction check is due.
    pub(crate) half_messages: usize,
    /// The broker's internal timers, which redeliver unacknowledged POP messages.
    pub(crate) internal: usize,
}

/// Messages that are scheduled for a time on the server's clock.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Scheduled {
    /// Delayed messages and retries.
    pub(crate) delayed: usize,
    pub(crate) half_messages: usize,
    /// POP messages that stay invisible until they are acknowledged or their invisible time ends.
    pub(crate) unacknowledged: usize,
}

impl Broker {
    /// Counts the undecided half messages of a topic.
    pub(crate) fn undecided_for(&self, topic: &str) -> usize {
        self.undecided(topic).count()
    }

    /// Says whether a topic has an undecided half message.
    pub(crate) fn has_undecided(&self, topic: &str) -> bool {
        self.undecided(topic).next().is_some()
    }

    fn undecided(&self, topic: &str) -> impl Iterator<Item = PhysicalOffset> {
        let halves = transaction::candidates_for(self, topic).into_iter();
        halves.filter(move |at| self.record_is(*at, |record| meant_for(record) == topic))
    }

    /// Returns those of the topics that have a delayed message.
    pub(crate) fn with_delayed<'t>(&self, topics: &BTreeSet<&'t str>) -> BTreeSet<&'t str> {
        let timers = self.timers.by_topic_where(self, &|topic| topics.contains(topic));
        self.level_counts.read(self, |levels| {
            let has_any = |topic: &&str| levels.of(topic) + timers.get(*topic).unwrap_or(&0) > 0;
            topics.iter().copied().filter(has_any).collect_tree()
        })
    }

    /// Counts the delayed messages of one topic or of all, without retries.
    pub(crate) fn delayed_for(&self, only: Option<&str>) -> usize {
        let is_counted =
            |topic: &str| only.is_none_or(|only| only == topic) && !topic.starts_with(RETRY_PREFIX);
        let timers: usize = self.timers.by_topic_where(self, &is_counted).values().sum();
        timers + self.level_counts.read(self, |counts| counts.sum_where(&is_counted))
    }

    fn record_is(&self, at: PhysicalOffset, test: impl Fn(&MessageRecord<'_>) -> bool) -> bool {
        let Ok(Some(bytes)) = self.store.read_record(at) else { return false };
        MessageRecord::decode(&bytes).is_ok_and(|record| test(&record))
    }

    /// Counts the work that is due at `until_ms` and not done.
    pub(crate) fn overdue(&self, until_ms: i64) -> Overdue {
        let (timers, internal) = self.timers.overdue(self, until_ms);
        let due_halves = |max| {
            let (_, halves) = transaction::first_due(self, BEFORE_ALL, max);
            halves.iter().take_while(|(_, half)| half.due_ms <= until_ms).count()
        };
        Overdue {
            delayed: timers + self.schedule.overdue(&self.store, until_ms),
            half_messages: if due_halves(1) == 0 { 0 } else { due_halves(usize::MAX) },
            internal,
        }
    }

    /// Counts the messages that depend on the clock.
    pub(crate) fn scheduled(&self) -> Scheduled {
        self.pop.log.load_earlier_pops(self);
        Scheduled {
            delayed: self.delayed_messages(0).total,
            half_messages: self.half_messages(0).total,
            unacknowledged: self.pop.log.all_out().iter().map(|(_, offsets)| offsets.len()).sum(),
        }
    }

    /// Keeps messages with a due time far ahead from blocking their delay level, and the doctor from blaming the clock.
    pub(crate) fn clock_was_set_back(&self) {
        self.passed_delivery_times_were_remedied();
        self.schedule.reschedule();
        self.compaction.reschedule();
    }

    /// Resolves when every message that is stored now can be read from its queue. In a Raft group that needs a majority.
    pub(crate) async fn all_dispatched(&self) {
        let end = self.store.max_physical_offset();
        loop {
            let at = self.store.dispatched_end();
            if at >= end || self.store.has_dispatched() && self.store.has_applied(end.0) {
                return;
            }
            self.store.dispatched_end_moved(at).await;
        }
    }
}
