//! Replaces a broker's whole state, by nothing (a reset) or by a snapshot, as one step.
//!
//! Clients see the state before or after: sends, pops and consumer offsets wait while it changes. A crash leaves one of
//! the two as well, because of the [`journal`]. A replacement has three steps, so that the server can move the clock and
//! clear a slave under the same journal: [`Broker::begin_replacement`], [`Broker::apply_replacement`] and
//! [`Broker::end_replacement`].

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{RecordSummary, Replacement, RestoreError, Snapshot, journal};
use crate::broker::Broker;
use crate::broker::name::{case, is_system_group};
use crate::broker::offset::split_key;
use crate::broker::pop::log_record::Key;
use crate::broker::pop::revive::revive;
use crate::broker::reset::Kept;
use crate::broker::topic::queue_ids;
use crate::store::lmq::is_lmq;
use crate::store::{self, Leftovers, PutError, QueueOffset};
use crate::wire::body::topic::TopicConfig;
use rmq_lite_acl::Users;
use rmq_lite_text::{CodedText, coded};

/// Translates the queue offsets of a snapshot into those that its messages get now.
struct Renumbering<'a> {
    broker: &'a Broker,
    /// By topic and queue.
    queues: foldhash::HashMap<(&'a str, i32), QueueOffsets<'a>>,
}

/// A queue's next offset before the restore, and its offsets in the snapshot, ascending.
type QueueOffsets<'a> = (i64, Cow<'a, [i64]>);

impl Renumbering<'_> {
    /// Returns the new offset of the first message at or after `offset`, and whether that is the very message.
    fn of(&self, topic: &str, queue_id: i32, offset: i64) -> (i64, bool) {
        let Some((first, offsets)) = self.queues.get(&(topic, queue_id)) else {
            return (self.broker.store.max_offset_in_queue(topic, queue_id).0, false);
        };
        let before = offsets.partition_point(|other| *other < offset);
        (first + before as i64, offsets.get(before) == Some(&offset))
    }
}

impl Broker {
    /// Forgets all messages and what clients made of them; returns how many there were, and files to delete. Topics and
    /// groups without connected consumers go, too, unless they are `kept`. Returns once that is on the disk.
    pub fn reset(&self, kept: &[Kept]) -> Result<(i64, Leftovers), store::Error> {
        self.replace(Replacement::new(None, kept.to_vec())).map_err(|cause| match cause {
            RestoreError::Reset(cause) => cause,
            RestoreError::Put(..) => unreachable!("a reset stores no message"),
        })
    }

    /// Restores a snapshot; returns files to delete. Everything else is forgotten. Returns once that is on the disk.
    pub fn restore(&self, snapshot: &Snapshot) -> Result<Leftovers, RestoreError> {
        self.check_restorable(snapshot, &[]).map_err(|cause| RestoreError::Put(0, cause))?;
        let replacement = Replacement::new(Some(Arc::new(snapshot.clone())), Vec::new());
        self.replace(replacement).map(|(_, leftovers)| leftovers)
    }

    fn replace(&self, mut replacement: Replacement) -> Result<(i64, Leftovers), RestoreError> {
        self.begin_replacement(&mut replacement)?;
        let replaced = self.apply_replacement(&replacement)?;
        self.end_replacement(&replacement)?;
        Ok(replaced)
    }

    /// Fails if the store would refuse a message of the snapshot.
    pub(crate) fn check_restorable(&self, snapshot: &Snapshot, kept: &[Kept]) -> Result<(), PutError> {
        if self.topics.ignores_case() {
            self.check_spellings(snapshot, kept)
                .map_err(|reason| PutError::NotWriteable { reason: reason.into() })?;
        }
        if snapshot.records.is_empty() {
            return Ok(());
        }
        // Once in the commit log, and at most once in the journal.
        self.store.check_room(2 * snapshot.bytes())?;
        self.store.check_copies(&snapshot.records, &snapshot.summary().plan)
    }

    /// Starts to prepare room in the log for the messages of a replacement.
    fn prepare_room(&self, replacement: &Replacement) {
        if let Some(snapshot) = &replacement.snapshot {
            self.store.prepare_room(snapshot.bytes());
        }
    }

    /// Fails if two topics or two groups would differ only in case after the restore.
    fn check_spellings(&self, snapshot: &Snapshot, kept: &[Kept]) -> Result<(), CodedText> {
        let (mut topics, mut groups, in_use) = (self.topics.all(), self.groups.all(), self.topics_in_use());
        topics.retain(|config| {
            kept.contains(&Kept::Topics)
                || in_use.contains(&config.topic_name)
                || self.topics.is_system(&config.topic_name)
        });
        groups.retain(|config| {
            let is_online = || self.consumers.with_group(&config.group_name, |_| ()).is_some();
            kept.contains(&Kept::Groups) || is_system_group(&config.group_name) || is_online()
        });
        case::check_distinct(
            "topic",
            topics.iter().chain(&snapshot.topics).map(|config| &*config.topic_name),
        )?;
        case::check_distinct("group", groups.iter().chain(&snapshot.groups).map(|config| &*config.group_name))
    }

    /// Deletes the provisional remains of `former` topics that would share a directory with a topic of the snapshot.
    fn delete_other_spellings(&self, former: &[Arc<TopicConfig>], snapshot: &Snapshot) {
        let names = snapshot.topics.iter().map(|config| &config.topic_name);
        let names: HashMap<_, _> = names.map(|name| (name.to_ascii_lowercase(), name)).collect();
        for name in former.iter().map(|config| &config.topic_name) {
            if names.get(&name.to_ascii_lowercase()).is_some_and(|restored| *restored != name) {
                self.topics.delete(name);
            }
        }
    }

    /// Writes the journal: after a crash from now on, the next start completes the replacement.
    pub(crate) fn begin_replacement(&self, replacement: &mut Replacement) -> Result<(), store::Error> {
        self.remove_absent_consumers();
        if !replacement.frees_log {
            self.prepare_room(replacement);
        }
        if !replacement.is_durable {
            return Ok(());
        }
        replacement.topics_in_use.extend(self.topics_in_use());
        journal::write(&self.store, replacement)
    }

    /// Returns the replacement that a crash has interrupted, if any.
    pub(crate) fn interrupted_replacement(&self) -> Result<Option<Replacement>, store::Error> {
        journal::read(&self.store)
    }

    /// If a replacement was interrupted, keeps the part of the log that it needs, and rejects the messages that it would
    /// discard. Call before the store starts.
    pub(in crate::broker) fn guard_interrupted_replacement(&self) {
        if self.journal_path().exists() {
            journal::pin_records(&self.store);
            self.reject_sends_until_replaced(coded!(
                "broker-stopped-meanwhile",
                "the broker stopped before its end"
            ));
        }
    }

    /// Removes the journal from the store of a slave or Raft member. They never replay it, and a later start as a standalone
    /// master would discard all that they have stored meanwhile.
    pub(in crate::broker) fn abandon_interrupted_replacement(&self) -> Result<(), store::Error> {
        if !self.journal_path().exists() {
            return Ok(());
        }
        tracing::warn!(
            store = %self.store.options().root.display(),
            "a reset or restore of this store was interrupted and stays incomplete, because the broker is no longer a standalone master"
        );
        journal::remove(&self.store)
    }

    fn reject_sends_until_replaced(&self, cause: CodedText) {
        self.store.set_unfinished_restore(Some(coded!(
            "restore-unfinished",
            "a reset or restore failed ({cause}); repeat it, or restart the server to complete it",
            cause
        )));
    }

    /// Returns where the journal is.
    pub(crate) fn journal_path(&self) -> PathBuf {
        journal::path(&self.store)
    }

    /// Changes the state; returns how many messages there were, and files to delete. After a failure the journal stays,
    /// and the store rejects messages, because the next start would discard them.
    pub(crate) fn apply_replacement(
        &self,
        replacement: &Replacement,
    ) -> Result<(i64, Leftovers), RestoreError> {
        let _no_snapshot = self.snapshots.exclusive.lock();
        let mut still = self.stand_still();
        let _puts = self.store.exclusive_puts();
        self.store.set_unfinished_restore(None);
        // Under SYNC_FLUSH a queue ends at its next offset only after this. A failure shows again below.
        let _ = self.store.dispatch_all();
        let topics = self.topics.all();
        let counted = topics.iter().filter(|config| !self.topics.is_system(&config.topic_name));
        let messages = counted.map(|config| self.message_count(config)).sum();
        let mut change = || -> Result<Leftovers, RestoreError> {
            let lite_groups = self.subscribed_lite_groups();
            let leftovers = self.forget(&mut still, &replacement.kept, &replacement.topics_in_use)?;
            if replacement.frees_log {
                // A slave in another process could not continue, even if it is disconnected now.
                if !self.ha.has_had_slave() {
                    self.store.free_cleared_log();
                }
                self.prepare_room(replacement);
            }
            if let Some(snapshot) = &replacement.snapshot {
                if self.topics.ignores_case() {
                    self.delete_other_spellings(&topics, snapshot);
                }
                self.restore_users(snapshot);
                self.restore_configuration(snapshot, &replacement.kept);
                self.restore_messages(snapshot)?;
                self.events.observe_from(self.store.max_physical_offset());
                self.load_transactions_locked(&mut still.transactions);
            }
            self.rebind_lite_groups(&lite_groups);
            Ok(leftovers)
        };
        let changed = change();
        if !replacement.kept.contains(&Kept::Topics) {
            self.registration.topics_removed();
        }
        let leftovers = changed.inspect_err(|cause| {
            if replacement.is_durable {
                self.reject_sends_until_replaced(CodedText::of_error(cause));
            }
        })?;
        self.topics_saving.soon();
        self.saving.soon();
        Ok((messages, leftovers))
    }

    /// Writes the new state to the disk and removes the journal.
    pub(crate) fn end_replacement(&self, replacement: &Replacement) -> Result<(), store::Error> {
        if !replacement.is_durable {
            return Ok(());
        }
        let saved = self.store.flush_all().and_then(|()| self.save_configuration_now());
        // A broker that keeps running writes the files later. Its journal must go, or the next start would discard
        // every message that it takes from now on.
        if saved.is_ok() || !self.is_stopping() {
            journal::remove(&self.store)?;
        }
        saved
    }

    /// Removes the journal of a replacement that has changed nothing.
    pub(crate) fn cancel_replacement(&self) -> Result<(), store::Error> {
        journal::remove(&self.store)
    }

    fn restore_users(&self, snapshot: &Snapshot) {
        let stored = match &snapshot.stored_users {
            Some(stored) => Users::clone(stored),
            None if snapshot.users.is_empty() => return,
            None => {
                let seeded = self.acl().seeded(&snapshot.users);
                seeded.warnings.iter().for_each(|warning| tracing::warn!("seed file: {warning}"));
                seeded.stored
            }
        };
        if let Err(cause) = self.acl().load(stored) {
            tracing::error!("cannot restore the users, so the previous ones stay: {cause}");
        }
        self.siblings().copy_to_slave();
    }

    fn restore_configuration(&self, snapshot: &Snapshot, kept: &[Kept]) {
        let (keeps_topics, keeps_groups) = (kept.contains(&Kept::Topics), kept.contains(&Kept::Groups));
        let topics = snapshot.topics.iter().filter(|config| {
            let name = &config.topic_name;
            let current = self.real_topic(name).filter(|_| keeps_topics || self.topics.is_system(name));
            // With fewer queues it would hide some of the snapshot's messages.
            current.is_none_or(|current| queue_ids(&current).end < queue_ids(config).end)
        });
        self.topics.put_all(topics.cloned());
        let is_restored = |group: &str| !keeps_groups || self.groups.get(group).is_none();
        for (group, topic) in snapshot.forbidden.iter().filter(|(group, _)| is_restored(group)) {
            self.groups.set_forbidden(group, topic, true);
        }
        let current = self.pop.modes.snapshot().message_request_mode_map;
        let mut modes = if snapshot.has_all_request_modes { BTreeMap::new() } else { current.clone() };
        for mode in snapshot.request_modes.iter().filter(|mode| is_restored(&mode.consumer_group)) {
            modes.entry(mode.topic.clone()).or_default().insert(mode.consumer_group.clone(), mode.clone());
        }
        if modes != current {
            self.pop.modes.replace(modes);
        }
        let groups: Vec<_> =
            snapshot.groups.iter().filter(|config| is_restored(&config.group_name)).cloned().collect();
        self.groups.put_all(groups);
    }

    fn restore_messages(&self, snapshot: &Snapshot) -> Result<(), RestoreError> {
        let mut renumbering = Renumbering { broker: self, queues: foldhash::HashMap::default() };
        let RecordSummary { plan, ordered_topics } = snapshot.summary();
        for queue in plan.queues() {
            let first = self.store.max_offset_in_queue(&queue.topic, queue.queue_id).0;
            renumbering.queues.insert((&queue.topic, queue.queue_id), (first, Cow::Borrowed(&queue.offsets)));
        }
        for known in ordered_topics.iter().filter_map(|topic| self.topics.message_groups(topic)) {
            known.get_or_init(Default::default).store(true, Ordering::Relaxed);
        }
        for (lmq, listed) in super::lmq_offsets::listed(snapshot) {
            let first = self.store.max_offset_in_queue(lmq, 0).0;
            if first > 0 || !listed.is_empty() {
                renumbering.queues.insert((lmq, 0), (first, Cow::Owned(listed)));
            }
        }
        let mut offsets = Vec::new();
        for (name, queues) in &snapshot.progress {
            let Some((topic, group)) = split_key(name) else { continue };
            let ids = match self.real_topic(topic) {
                Some(config) => queue_ids(&config),
                None if is_lmq(topic) && renumbering.queues.contains_key(&(topic, 0)) => 0..1,
                None => continue,
            };
            for (&queue_id, &offset) in queues
                .iter()
                .filter(|(id, _)| ids.contains(*id) || renumbering.queues.contains_key(&(topic, **id)))
            {
                offsets.push((
                    group,
                    topic,
                    queue_id,
                    QueueOffset(renumbering.of(topic, queue_id, offset).0),
                ));
            }
        }
        // A consumer that got its new offset before the queue reaches it would be sent back to the queue's start.
        self.offsets.place_after(&offsets, || {
            self.store
                .put_copies(&snapshot.records, plan)
                .map_err(|(count, cause)| RestoreError::Put(count, cause))?;
            self.store.dispatch_all().map_err(RestoreError::from)
        })?;
        self.retry_unacknowledged(snapshot, &renumbering);
        Ok(self.store.dispatch_all()?)
    }

    /// Moves the messages that were in flight to their groups' retry topics, as the end of their invisible time would.
    fn retry_unacknowledged(&self, snapshot: &Snapshot, renumbering: &Renumbering<'_>) {
        let now_ms = self.clock.now_ms();
        for queue in &snapshot.unacknowledged {
            let offsets =
                queue.offsets.iter().map(|offset| renumbering.of(&queue.topic, queue.queue_id, *offset));
            for (offset, _) in offsets.filter(|(_, is_stored)| *is_stored) {
                let key = Key {
                    topic: queue.topic.as_str().into(),
                    group: queue.group.as_str().into(),
                    queue_id: queue.queue_id,
                    start_offset: offset,
                    pop_time_ms: now_ms,
                };
                if revive(self, &key, offset).is_err() {
                    // The task that revives logs the cause and tries again.
                    self.pop.log.offer_again(key, &[offset], now_ms);
                }
            }
        }
    }
}
