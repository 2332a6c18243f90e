//! Compacted topics (`cleanup.policy=COMPACTION`): when they are compacted, and how that survives.
//!
//! The store hides the messages that a newer one with the same key has replaced. The only lasting state is the offset up
//! to which each queue is compacted. It is the consumer offset of [`COMPACTION_GROUP`], so it is saved, copied to slaves
//! and replicated in a Raft group like any other; a start, a slave and a follower compute the same gaps from it. A topic
//! is compacted `compactionScheduleInternal` after its first new message. Its current messages outlive
//! the commit log's files through [`copy_forward`]. Takes the place of `CompactionService`.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use rmq_lite_text::{CodedText, coded};

use super::event::PassedGap;
use super::name::COMPACTION_GROUP;
use super::strict::Convenience;
use super::topic::attributes::is_compacted;
use super::topic::{Change, queue_ids};
use super::{Broker, OFFSETS_FILE};
use crate::clock::{Alarm, NEVER_MS};
use crate::lifecycle::spawn_blocking;
use crate::store::{self, Arrival, QueueOffset, ReadOutcome};
use crate::wire::body::topic::TopicConfig;
use crate::wire::message::{MessageRecord, property_name};

mod copy_forward;

/// How often a slave or a Raft member compares its gaps with the offsets that it has copied.
const FOLLOW_PERIOD: Duration = Duration::from_millis(250);

/// The schedule of compactions.
#[derive(Default)]
pub(super) struct Compaction {
    /// Whether a compacted topic has existed since the start.
    is_used: AtomicBool,
    /// Whether a message of an `idle` topic needs a pass.
    is_watching: AtomicBool,
    /// The compacted topics without new messages, whose next message schedules a compaction.
    idle: ArcSwapOption<HashSet<String>>,
    /// Whether a pass is scheduled, which then comes in time for new messages and topics too. A pass visits every topic.
    is_scheduled: AtomicBool,
    /// Messages from before a start or a restore count as new at this time.
    since_ms: AtomicI64,
    /// Whether a cleanup waits for copies of the messages in the oldest log file.
    is_copy_wanted: AtomicBool,
    /// Whether the log says that the last copies could not be made.
    is_copy_failure_logged: AtomicBool,
    /// The compacted topics of the last pass.
    followed: parking_lot::Mutex<Vec<Arc<TopicConfig>>>,
    alarm: Alarm,
}

impl Compaction {
    pub(super) fn topic_changed(&self, change: &Change) {
        if matches!(change, Change::Put(config) if is_compacted(&config.attributes)) {
            self.is_used.store(true, Ordering::SeqCst);
            if !self.is_scheduled.load(Ordering::SeqCst) {
                self.alarm.ring();
            }
        }
    }

    /// Costs one load unless a compacted topic is idle.
    #[inline]
    pub(super) fn arrived(&self, arrivals: &[Arrival]) {
        if self.is_watching.load(Ordering::SeqCst)
            && let Some(idle) = &*self.idle.load()
            && arrivals.iter().any(|arrival| idle.contains(&*arrival.topic))
        {
            self.alarm.ring();
        }
    }

    /// Computes the due times again, because the keys, the clock or the broker's role have changed.
    pub(super) fn reschedule(&self) {
        if self.is_used.load(Ordering::SeqCst) {
            self.alarm.ring();
        }
    }

    /// Starts the interval anew, at a start, a reset or a restore.
    pub(super) fn restart(&self, now_ms: i64) {
        self.since_ms.store(now_ms, Ordering::Relaxed);
        self.reschedule();
    }

    fn watch(&self, idle: HashSet<String>) {
        let is_watching = !idle.is_empty();
        self.idle.store(Some(Arc::new(idle)));
        self.is_watching.store(is_watching, Ordering::SeqCst);
    }
}

/// Compacts topics when they are due, or follows the master's compactions; ends with the broker.
pub(super) async fn run(broker: Arc<Broker>) {
    let mut sleeper = broker.compaction.alarm.sleeper(&broker.clock);
    loop {
        if !broker.compaction.is_used.load(Ordering::SeqCst) {
            sleeper.sleep_until(NEVER_MS).await;
            continue;
        }
        let shared = broker.clone();
        let Ok(due_ms) = spawn_blocking(move || shared.compact_due_topics()).await else { return };
        let may_follow = broker.is_slave() || broker.member().is_some();
        tokio::select! {
            () = sleeper.sleep_until(due_ms) => {}
            () = broker.clock.sleep(FOLLOW_PERIOD), if may_follow => {}
        }
    }
}

impl Broker {
    /// Hides what was compacted before the start, and makes the store keep the rest.
    pub(super) fn load_compaction(self: &Arc<Self>) {
        self.store.set_log_holder(Box::new(copy_forward::Holder(Arc::downgrade(self))));
        let topics = self.compacted_topics();
        self.compaction.is_used.store(!topics.is_empty(), Ordering::SeqCst);
        self.compaction.since_ms.store(self.clock.now_ms(), Ordering::Relaxed);
        for config in &topics {
            self.follow_compaction(config);
            self.warn_of_apache_copies(config);
        }
    }

    /// Compacts a topic now; returns the number of removed messages once that is saved.
    pub(crate) async fn compact_now(self: &Arc<Self>, config: Arc<TopicConfig>) -> Result<i64, CodedText> {
        if !is_compacted(&config.attributes) {
            return Err(coded!(
                "topic-not-compacted",
                "topic \"{topic}\" is not a compacted topic; only a new topic can be given the attribute \
                 `cleanup.policy=COMPACTION`",
                topic = config.topic_name
            ));
        }
        if !self.keys().enable_compaction {
            return Err(coded!("compaction-disabled", "compaction is off; set enableCompaction=true"));
        }
        let broker = self.clone();
        let removed = spawn_blocking(move || broker.compact(&config)).await.map_err(CodedText::of_error)?;
        let removed = removed.map_err(CodedText::of_error)?;
        self.compaction.reschedule();
        self.saving.flush(&[OFFSETS_FILE]).await?;
        Ok(removed)
    }

    /// Returns the removed offsets that a read from `from` has passed. Costs one load unless a topic is compacted.
    #[inline]
    pub(super) fn gaps_passed(
        &self,
        topic: &str,
        queue_id: i32,
        from: QueueOffset,
        found: &ReadOutcome,
    ) -> Vec<PassedGap> {
        if !self.compaction.is_used.load(Ordering::Relaxed) {
            return Vec::new();
        }
        without_found(self.store.gaps_in(topic, queue_id, &(from.0..found.next_begin_offset.0)), found)
    }

    /// Returns the records with a message ID that compaction has removed from a topic, among the newest `max` with that ID.
    pub(super) fn removed_with_id(&self, topic: &str, id: &str, max: usize) -> Vec<Bytes> {
        if !self.compaction.is_used.load(Ordering::Relaxed) {
            return Vec::new();
        }
        let is_removed = |record: MessageRecord<'_>| {
            let (queue_id, offset) = (record.queue_id, record.queue_offset);
            record.property(property_name::UNIQ_KEY) == Some(id)
                && self.store.is_compacted_away(topic, queue_id, offset)
                // The index also has the records of an earlier topic with this name.
                && (self.store.queue_entries(topic, queue_id, QueueOffset(offset), 1).first())
                    .is_some_and(|entry| entry.physical_offset.0 == record.physical_offset)
        };
        let indexed = self.store.ever_indexed(topic, id, max);
        indexed.filter(|bytes| MessageRecord::decode(bytes).is_ok_and(is_removed)).collect()
    }

    fn compacted_topics(&self) -> Vec<Arc<TopicConfig>> {
        self.topics.matching(&|config, _| is_compacted(&config.attributes))
    }

    /// Returns the offset up to which a queue is compacted.
    fn compacted_until(&self, topic: &str, queue_id: i32) -> i64 {
        self.offsets.query(COMPACTION_GROUP, topic, queue_id).map_or(0, |offset| offset.0)
    }

    /// Does what is due; returns when the next compaction is.
    fn compact_due_topics(&self) -> i64 {
        self.compaction.is_scheduled.store(false, Ordering::SeqCst);
        let topics = self.compacted_topics();
        let mut former = std::mem::replace(&mut *self.compaction.followed.lock(), topics.clone());
        // A replica gets messages before tables, so it may have compacted an ordinary topic that replaced one of these.
        former.retain(|config| {
            self.topics.get(&config.topic_name).is_none_or(|now| !is_compacted(&now.attributes))
        });
        for config in &former {
            for queue_id in queue_ids(config) {
                // It fails only for a queue that is not loaded, and so has no gaps.
                let _ = self.store.compact_queue(&config.topic_name, queue_id, 0);
            }
        }
        for config in &topics {
            self.follow_compaction(config);
        }
        if self.compaction.is_copy_wanted.swap(false, Ordering::SeqCst) {
            self.release_oldest_log_file();
        }
        let keys = self.keys.load_full();
        if self.is_slave() || !keys.enable_compaction || !self.offers(Convenience::EarlyCompaction) {
            self.compaction.watch(HashSet::new());
            return NEVER_MS;
        }
        let (now_ms, interval_ms) = (self.clock.now_ms(), i64::from(keys.compaction_schedule_internal));
        let since_ms = self.compaction.since_ms.fetch_min(now_ms, Ordering::Relaxed).min(now_ms);
        let due_ms = |config: &TopicConfig| {
            let stored_ms = self.first_uncompacted_ms(config)?;
            // The clock may have been set back since the message was stored.
            let is_past = stored_ms <= self.clock.now_ms();
            Some(if is_past { stored_ms.max(since_ms) } else { since_ms } + interval_ms)
        };
        let mut has_failed = false;
        for config in topics.iter().filter(|config| due_ms(config).is_some_and(|due_ms| due_ms <= now_ms)) {
            match self.compact(config) {
                Ok(0) => {}
                Ok(_) => _ = self.allows(Convenience::EarlyCompaction, &config.topic_name, ""),
                Err(error) => {
                    tracing::error!(topic = config.topic_name, %error, "cannot compact the topic; will retry");
                    has_failed = true;
                }
            }
        }
        if has_failed {
            self.compaction.restart(now_ms);
        }
        let idle = topics.iter().filter(|config| due_ms(config).is_none());
        self.compaction.watch(idle.map(|config| config.topic_name.clone()).collect());
        // Asked again, because a message that arrived before the watch began has rung no alarm.
        let Some(next_ms) = topics.iter().filter_map(|config| due_ms(config)).min() else { return NEVER_MS };
        self.compaction.is_scheduled.store(true, Ordering::SeqCst);
        self.compaction.is_watching.store(false, Ordering::SeqCst);
        next_ms
    }

    /// Returns when the first message was stored that no compaction has seen.
    fn first_uncompacted_ms(&self, config: &TopicConfig) -> Option<i64> {
        let topic = &config.topic_name;
        let of_queue = |queue_id| {
            let (min, max) = self.queue_bounds(topic, queue_id);
            let first = self.compacted_until(topic, queue_id).max(min);
            (first < max)
                .then(|| self.store.store_timestamp_at(topic, queue_id, QueueOffset(first)).unwrap_or(0))
        };
        queue_ids(config).filter_map(of_queue).min()
    }

    /// Compacts every queue of a topic up to its end; returns the number of removed messages. Blocks.
    fn compact(&self, config: &TopicConfig) -> Result<i64, store::Error> {
        let _no_restore = self.snapshots.exclude_restores();
        self.store.dispatched_end();
        let (topic, mut removed) = (&config.topic_name, 0);
        for queue_id in queue_ids(config) {
            let end = self.store.max_offset_in_queue(topic, queue_id);
            removed += self.store.compact_queue(topic, queue_id, end.0)?;
            // The topic may have been deleted meanwhile.
            if end.0 > 0 && self.store.max_offset_in_queue(topic, queue_id) >= end {
                self.offsets.commit(COMPACTION_GROUP, topic, queue_id, end);
                self.saving.soon();
            }
        }
        if removed > 0 {
            tracing::info!(topic, removed, "topic compacted");
        }
        Ok(removed)
    }

    /// Makes the store's gaps match the saved offsets. Reads messages only where they differ.
    fn follow_compaction(&self, config: &TopicConfig) {
        let _no_restore = self.snapshots.exclude_restores();
        let topic = &config.topic_name;
        for queue_id in queue_ids(config) {
            if let Err(error) =
                self.store.compact_queue(topic, queue_id, self.compacted_until(topic, queue_id))
            {
                tracing::error!(topic, queue_id, %error, "cannot repeat a compaction, so replaced messages are visible");
            }
        }
    }

    /// Warns if Apache may have messages of a topic that are no longer in the commit log.
    fn warn_of_apache_copies(&self, config: &TopicConfig) {
        let topic = &config.topic_name;
        let copies = self.store.options().root.join("compaction").join("compactionLog").join(topic);
        if copies.exists() && queue_ids(config).any(|queue_id| self.queue_bounds(topic, queue_id).0 > 0) {
            tracing::warn!(
                topic,
                directory = %copies.display(),
                "messages of this compacted topic have expired from the commit log, and rmq-lite does not read \
                 Apache's copies of them; consume them from Apache and send them again"
            );
        }
    }
}

/// Takes the messages that a read has found out of the gaps. A compaction may have removed them since.
fn without_found(gaps: Vec<Range<i64>>, found: &ReadOutcome) -> Vec<PassedGap> {
    let records = found.records.iter().flat_map(|piece| MessageRecord::decode_with_bytes(piece));
    let mut offsets = records.filter_map(|(_, record)| Some(record.ok()?.queue_offset)).peekable();
    let (mut passed, mut messages_before) = (Vec::new(), 0);
    for Range { mut start, end } in gaps {
        while let Some(offset) = offsets.next_if(|offset| *offset < end) {
            if offset >= start {
                passed.push(PassedGap { offsets: start..offset, messages_before });
                start = offset + 1;
            }
            messages_before += 1;
        }
        passed.push(PassedGap { offsets: start..end, messages_before });
    }
    passed
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::tests::kit::Kit;

    #[tokio::test]
    async fn a_topic_that_turns_out_to_be_ordinary_shows_all_messages() {
        let kit = Kit::start(&[]).await;
        let (broker, ordinary) = (&kit.broker, TopicConfig::new("T", 1, 6));
        let mut compacted = ordinary.clone();
        compacted.attributes.insert("cleanup.policy".to_owned(), "COMPACTION".to_owned());
        kit.put("T", 0, &["a", "b"], "KEYS\u{1}k\u{2}");
        broker.offsets.commit(COMPACTION_GROUP, "T", 0, QueueOffset(2));
        for (config, is_hidden) in [(compacted, true), (ordinary, false)] {
            broker.topics.put_all([Arc::new(config)]);
            broker.compact_due_topics();
            assert_eq!(broker.store.is_compacted_away("T", 0, 0), is_hidden);
        }
    }

    #[tokio::test]
    async fn a_message_that_was_read_just_before_its_removal_is_in_no_gap() {
        let kit = Kit::start(&[]).await;
        kit.put("T", 0, &["0", "1", "2", "3", "4", "5"], "");
        let limits = store::ReadLimits::messages(2);
        let found = kit.broker.store.read("T", 0, QueueOffset(2), &limits, &|_| true, None);
        let expected = [(0..2, 0), (3..3, 1), (4..6, 2)]
            .map(|(offsets, messages_before)| PassedGap { offsets, messages_before });
        assert_eq!(without_found(vec![0..3, 4..6], &found), expected);
    }

    #[tokio::test]
    async fn a_scheduled_pass_covers_later_topics() {
        let kit = Kit::start(&[]).await;
        // Lets the task begin, so that the clock waits for it.
        tokio::task::yield_now().await;
        for topic in ["T", "U"] {
            let mut config = TopicConfig::new(topic, 1, 6);
            config.attributes.insert("cleanup.policy".to_owned(), "COMPACTION".to_owned());
            kit.broker.topics.put_all([Arc::new(config)]);
            kit.put(topic, 0, &["a", "b"], "KEYS\u{1}k\u{2}");
            kit.clock.travel_in_order(Duration::from_mins(5)).await;
            assert_eq!(kit.broker.compaction.followed.lock().len(), 1);
        }
        for expected in [[true, false], [true, true]] {
            kit.clock.travel_in_order(Duration::from_mins(6)).await;
            assert_eq!(["T", "U"].map(|topic| kit.broker.store.is_compacted_away(topic, 0, 0)), expected);
        }
    }
}
