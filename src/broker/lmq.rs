//! The broker's part of LMQs: whether a send is listed in them, and their deletion together with the groups' offsets.
//!
//! The deletion is a record in the commit log, but offsets are saved later. So a system group's offset in the topic of
//! those records says which deletions the saved offsets reflect, and a broker that becomes the master applies the rest.
//! Otherwise a group would skip the first messages of an LMQ that was created again just before a crash.

use std::sync::Arc;

use super::Broker;
use super::refusal::put_refused;
use super::strict::Convenience;
use super::topic::perm;
use crate::remoting::{CodedRefusal, Refusal};
use crate::store::lmq::{DELETIONS_TOPIC, LmqDeletion, is_lite, is_valid, parent_of};
use crate::store::{QueueOffset, ReadLimits};
use crate::wire::body::topic::TopicConfig;
use crate::wire::message::MessageRecord;

/// The group whose offset says how many deletions the consumer offsets reflect.
const DELETIONS_GROUP: &str = "CID_RMQ_SYS_LMQ_DELETE";
/// Most bytes of names in one record. Sends wait while it is written.
const NAMES_BYTES_MAX: usize = 32 << 10;

impl Broker {
    /// Says whether messages are listed in LMQs.
    pub(crate) fn lmq_enabled(&self) -> bool {
        !self.keys().is_lmq_disabled && self.offers(Convenience::LiteWithoutLmq)
    }

    /// Returns how many LMQs the store may have, or `None` if a message of this topic is not to be listed.
    pub(super) fn admit_to_lmq(&self, topic: &str, is_lite: bool) -> Option<usize> {
        let keys = self.keys();
        let is_listed = !keys.is_lmq_disabled
            && (!is_lite || self.allows(Convenience::LiteTopics, topic, ""))
            && self.allows(Convenience::LiteWithoutLmq, "", "");
        is_listed
            .then(|| if keys.enable_lmq_quota { keys.max_lmq_consume_queue_num as usize } else { usize::MAX })
    }

    /// Returns a topic that consumers may read. Every LMQ exists, with one queue, but is in no table. A lite topic has
    /// the `perm` of its parent.
    pub(super) fn readable_topic(&self, topic: &str) -> Option<Arc<TopicConfig>> {
        self.topics.get(topic).or_else(|| {
            let is_lmq = is_valid(topic) && self.lmq_enabled();
            let parent = parent_of(topic).and_then(|parent| self.topics.get(parent));
            let perm = parent.map_or(perm::READ | perm::WRITE, |parent| parent.perm);
            is_lmq.then(|| Arc::new(TopicConfig::new(topic, 1, perm)))
        })
    }

    /// Prepares the store for an Apache broker, at the last save before a stop.
    pub(super) fn prepare_lmq_hand_over(&self) {
        if let Some(limit) = self.keys().get("maxLmqExportNum").and_then(|text| text.parse::<i64>().ok()) {
            self.store.set_lmq_export_limit(usize::try_from(limit).unwrap_or(0));
        }
        if let Err(cause) = self.offsets.save_copy(&self.config_dir) {
            tracing::warn!("cannot save the offsets for an Apache broker with enableLmq: {cause}");
        }
    }

    /// Deletes LMQs with every group's offsets in them, and returns their names. One that comes with a max offset stays if
    /// it ends elsewhere. Does not wait for the disk. The caller holds no lock.
    pub(crate) fn delete_lmqs(&self, lmqs: &[(Arc<str>, Option<i64>)]) -> Result<Vec<Arc<str>>, Refusal> {
        let options = self.store.options();
        let bytes_max = NAMES_BYTES_MAX.min(options.max_message_bytes / 2);
        let bytes_max = bytes_max.min(options.commit_log_file_bytes as usize / 4);
        let (mut deleted, mut rest) = (Vec::new(), lmqs.iter().peekable());
        while rest.peek().is_some() {
            let _no_reset = self.copying();
            let _no_puts = self.store.exclusive_puts();
            let (first, mut bytes) = (deleted.len(), 0);
            while let Some((name, max)) = rest.next_if(|_| bytes <= bytes_max) {
                bytes += name.len() + 1;
                if max.map_or_else(|| self.store.lmq(name).is_some(), |max| self.store.lmq_ends_at(name, max))
                {
                    deleted.push(Arc::clone(name));
                }
            }
            if deleted.len() > first {
                self.put_lmq_deletion(LmqDeletion::Names(&deleted[first..].join(",")))?;
            }
        }
        deleted.iter().filter(|name| !is_lite(name)).for_each(|name| self.discard_pops(name));
        Ok(deleted)
    }

    /// Deletes the LMQ with this name, if there is one, as an administrator's deletion of a topic.
    pub(super) fn delete_lmq(&self, name: &str) -> Result<(), Refusal> {
        if self.store.lmq(name).is_some() {
            let deleted = self.delete_lmqs(&[(name.into(), None)])?;
            if let Some(parent) = parent_of(name) {
                self.lite_topics_were_deleted(&self.lite_groups(parent), &deleted);
            }
        }
        Ok(())
    }

    /// Deletes the lite topics of a topic that is about to be deleted, and the offsets in them.
    pub(super) fn delete_lite_topics(&self, parent: &str) {
        let deletion = LmqDeletion::Parent(parent);
        if self.store.has_lite_topics(parent) && !self.is_slave() {
            let _no_reset = self.copying();
            let _no_puts = self.store.exclusive_puts();
            let Err(refusal) = self.put_lmq_deletion(deletion) else { return };
            // The store drops them with their parent, so that a topic can be deleted on a full disk.
            let cause = Refusal::from(refusal).remark;
            tracing::warn!(topic = parent, %cause, "cannot replicate the deletion of the lite topics to slaves");
        }
        self.forget_lmq_offsets(deletion);
    }

    fn put_lmq_deletion(&self, deletion: LmqDeletion<'_>) -> Result<(), CodedRefusal> {
        let QueueOffset(offset) = self
            .store
            .delete_lmqs(deletion)
            .map_err(|cause| put_refused(&self.store, &cause, self.store.options().max_message_bytes))?;
        self.forget_lmq_offsets(deletion);
        self.offsets.commit(DELETIONS_GROUP, DELETIONS_TOPIC, 0, QueueOffset(offset + 1));
        self.saving.soon();
        Ok(())
    }

    fn forget_lmq_offsets(&self, deletion: LmqDeletion<'_>) {
        match deletion {
            LmqDeletion::Parent(parent) => self.offsets.remove_lite_topics(parent),
            LmqDeletion::Names(names) => {
                for name in names.split(',') {
                    self.offsets.remove_topic(name);
                    self.hold.wake_topic(name);
                }
            }
        }
    }

    /// Makes the offsets in LMQs agree with the store, after a start or an election.
    pub(super) fn recover_lmq_offsets(&self) {
        let applied = self.offsets.query(DELETIONS_GROUP, DELETIONS_TOPIC, 0).unwrap_or_default();
        let (min, max) = self.queue_bounds(DELETIONS_TOPIC, 0);
        let mut next = applied.0.max(min);
        while next < max {
            let read = self.store.read(
                DELETIONS_TOPIC,
                0,
                QueueOffset(next),
                &ReadLimits::messages(32),
                &|_| true,
                None,
            );
            for record in read.records.iter().flat_map(|piece| MessageRecord::decode_all(piece)).flatten() {
                self.forget_lmq_offsets(LmqDeletion::decode(&record));
            }
            next = read.next_begin_offset.0.max(next + 1);
        }
        if applied.0 != max {
            self.offsets.commit(DELETIONS_GROUP, DELETIONS_TOPIC, 0, QueueOffset(max));
        }
        // A new Raft member knows nothing of a lite topic whose messages have all expired, and begins it at 0.
        self.offsets.trim_lite_topics(&self.store);
    }
}

#[cfg(test)]
mod tests;
