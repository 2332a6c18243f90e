//! Lets the oldest commit log file expire although it has current messages of compacted topics.
//!
//! The store keeps such a file. The master then appends a copy of each of those messages to its queue, and the next compaction
//! removes the original. Slaves and Raft followers get the copies like any message. Nothing is copied while current messages
//! are more than half of the log, so that copying never costs more than the space it frees.

use std::collections::HashSet;
use std::sync::Weak;
use std::sync::atomic::Ordering;

use anyhow::ensure;

use crate::broker::Broker;
use crate::broker::inner::InnerMessage;
use crate::broker::topic::queue_ids;
use crate::store::{Announce, LogHolder, PhysicalOffset, compaction_key};
use crate::wire::body::topic::TopicConfig;
use crate::wire::message::MessageRecord;

/// Messages that are looked up at a time.
const BATCH: usize = 1_024;

/// Tells the store which files it must keep.
pub(super) struct Holder(pub(super) Weak<Broker>);

impl LogHolder for Holder {
    fn topic_needing(&self, end: PhysicalOffset) -> Option<String> {
        let broker = self.0.upgrade().filter(|broker| broker.keys().enable_compaction)?;
        let topics = broker.compacted_topics();
        topics.iter().find(|config| broker.has_current_before(config, end)).map(|it| it.topic_name.clone())
    }

    fn file_was_kept(&self) {
        if let Some(broker) = self.0.upgrade() {
            broker.compaction.is_copy_wanted.store(true, Ordering::SeqCst);
            broker.compaction.alarm.ring();
        }
    }
}

/// The keys that a topic has received since its last compaction. They are read from the log, because the queues lack the
/// messages that wait for a flush or for a Raft majority.
struct NewerKeys<'a> {
    topic: &'a str,
    read_until: PhysicalOffset,
    /// Each with its queue.
    keys: HashSet<(i32, String)>,
}

impl NewerKeys<'_> {
    fn read_to_end(&mut self, broker: &Broker) -> anyhow::Result<()> {
        let end = broker.store.max_physical_offset();
        while let Some(bytes) = broker.store.first_record(self.read_until, end) {
            let record = MessageRecord::decode(&bytes)?;
            self.read_until = PhysicalOffset(record.physical_offset + i64::from(record.total_size));
            if record.topic == self.topic {
                self.keys.extend(compaction_key(&record).map(|key| (record.queue_id, key.to_owned())));
            }
        }
        Ok(())
    }
}

impl Broker {
    /// Copies the current messages of the oldest log file, if a cleanup has kept it for them. Says whether the file can now be
    /// deleted. Blocks.
    pub(in crate::broker) fn release_oldest_log_file(&self) -> bool {
        let Some(topic) = self.store.topic_holding_log().filter(|_| !self.is_slave()) else { return false };
        let copied = self.copy_current_messages(self.store.first_file_end());
        let was_logged = self.compaction.is_copy_failure_logged.swap(copied.is_err(), Ordering::Relaxed);
        if let (Err(cause), false) = (&copied, was_logged) {
            tracing::warn!(
                topic,
                "old commit log files are kept, because the oldest has current messages of this compacted topic \
                 that cannot be copied: {cause:#}"
            );
        }
        self.store.topic_holding_log().is_none()
    }

    fn has_current_before(&self, config: &TopicConfig, end: PhysicalOffset) -> bool {
        // A queue that cannot be read now may have any message.
        let has_none = |id| {
            self.store.current_before((&config.topic_name, id), 0, end, 1).is_ok_and(|found| found.is_empty())
        };
        !queue_ids(config).all(has_none)
    }

    fn copy_current_messages(&self, end: PhysicalOffset) -> anyhow::Result<()> {
        let (compacted_at, mut current_bytes) = (self.store.dispatched_end(), 0);
        let topics = self.compacted_topics();
        for config in &topics {
            self.compact(config)?;
            for queue_id in queue_ids(config) {
                current_bytes += self.store.visible_bytes(&config.topic_name, queue_id)?;
            }
        }
        let log_bytes = self.store.max_physical_offset().0 - self.store.min_physical_offset().0;
        for config in topics.iter().filter(|config| self.has_current_before(config, end)) {
            ensure!(current_bytes <= log_bytes / 2, "current messages are more than half of the log");
            let topic = &config.topic_name;
            let mut newer = NewerKeys { topic, read_until: compacted_at, keys: HashSet::new() };
            let mut copies = 0;
            for queue_id in queue_ids(config) {
                copies += self.copy_queue(queue_id, end, &mut newer)?;
            }
            // An original may be deleted as soon as it is compacted away.
            self.store.flush_all()?;
            self.compact(config)?;
            if copies > 0 {
                tracing::info!(topic, copies, "copied current messages out of an expired commit log file");
            }
        }
        Ok(())
    }

    /// Appends a copy of each current message before `end`; returns their number.
    fn copy_queue(
        &self,
        queue_id: i32,
        end: PhysicalOffset,
        newer: &mut NewerKeys<'_>,
    ) -> anyhow::Result<usize> {
        let (mut from, mut copies) = (0, 0);
        loop {
            let before = from;
            for at in self.store.current_before((newer.topic, queue_id), from, end, BATCH)? {
                newer.read_to_end(self)?;
                let _no_reset = self.copying();
                // The message is gone after a reset or the deletion of its topic.
                let Some(bytes) = self.store.read_record(at)? else { continue };
                let record = MessageRecord::decode(&bytes)?;
                from = record.queue_offset + 1;
                let key = (queue_id, compaction_key(&record).unwrap_or_default().to_owned());
                let copy = InnerMessage::of_record(&bytes, &record)?;
                // A copy must not follow a newer message with its key.
                let _no_puts = self.store.exclusive_puts();
                newer.read_to_end(self)?;
                if !newer.keys.contains(&key) {
                    // Its lite topic has had the message already.
                    self.store.put_one(
                        &copy.new_message(&[&copy.properties]),
                        None,
                        None,
                        &|_| None,
                        Announce::Now,
                    )?;
                    copies += 1;
                }
            }
            if from == before {
                return Ok(copies);
            }
        }
    }
}
