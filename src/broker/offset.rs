//! Progress of consumer groups: their committed offsets, in memory and in `config/consumerOffset.json`. Mirrors
//! `ConsumerOffsetManager`.

mod changes;
pub(crate) mod file;
mod lite;
mod remove;
pub(super) mod requests;

pub(crate) use rmq_lite_protocol::extension::commit;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use compact_str::CompactString;
use foldhash::HashMap;
use parking_lot::{Mutex, MutexGuard};
use smallvec::{SmallVec, smallvec};

use self::changes::{ChangedRows, Marks, Reader};
use self::lite::LiteOffsets;
use super::name_index::NameIndex;
use super::persist::PersistError;
use super::table_file::TableFile;
use super::{OFFSETS_FILE, name};
use crate::collect::CollectTree as _;
use crate::os;
use crate::store::lmq::{is_lite, is_lmq};
use crate::store::{MessageStore, QueueOffset};
use crate::wire::body::offset::ConsumerOffsetSerializeWrapper;

/// The group whose offsets say how far the revive log is settled.
pub(crate) const REVIVE_GROUP: &str = "CID_RMQ_SYS_REVIVE_GROUP";
/// Time within which a client takes over a reset that it was told of.
const TAKE_OVER_MS: i64 = 20_000;
/// Most rows of a group that are prefetched.
const PREFETCHED_MAX: usize = 16;

/// A group's progress in one topic, by queue.
#[derive(Clone, Debug, Default)]
pub(super) struct GroupProgress {
    pub(super) committed: BTreeMap<i32, i64>,
    /// Where the group's last pull ended; shows which messages are in flight.
    pub(super) pulled: BTreeMap<i32, i64>,
    /// Where a group began to read that has committed nothing yet.
    pub(super) begun: BTreeMap<i32, i64>,
    /// Where broadcasting consumers began that have left.
    once_begun: BTreeMap<i32, i64>,
    /// Resets that the group's next pull takes over.
    resets: BTreeMap<i32, Reset>,
    /// Resets that a client was told of, in queues that it has not pulled since.
    told: BTreeMap<i32, ToldReset>,
    /// Where a restore has put the group in queues that it has not pulled since. Clients may still be before that.
    restored: BTreeMap<i32, i64>,
    marks: Marks,
}

/// A reset that waits for the group's next pull.
#[derive(Clone, Copy, Debug)]
struct Reset {
    to: i64,
    /// The first message that the group had pulled and not committed.
    first_in_flight: Option<i64>,
}

impl Reset {
    /// Says whether the client that pulls from `from` has to be told. One that is there already and has no earlier message left is
    /// not, because Go and 4.x clients would pause for ten seconds.
    fn moves(self, from: QueueOffset, commit: Option<QueueOffset>) -> bool {
        self.to != from.0 || commit.map(|at| at.0).or(self.first_in_flight).is_some_and(|at| at < self.to)
    }
}

/// A reset with which a pull was answered.
#[derive(Clone, Copy, Debug)]
pub(super) struct ToldReset {
    /// The number of the client's connection.
    pub(super) peer: u64,
    /// Where the client was.
    pub(super) from: QueueOffset,
    pub(super) to: QueueOffset,
    /// When, by [`Clock::liveness_ms`](crate::clock::Clock::liveness_ms).
    pub(super) at_ms: i64,
}

type ProgressByTopic = HashMap<CompactString, GroupProgress>;
type ProgressByGroup = HashMap<CompactString, ProgressByTopic>;

/// Where a group is in one queue.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Position {
    /// See [`ConsumerOffsets::begun`].
    pub(super) begun: Option<i64>,
    /// See [`ConsumerOffsets::last_pulled`].
    pub(super) pulled: Option<i64>,
}

impl Position {
    /// Places a group that has never read the queue at `offset`.
    pub(super) fn or_from(self, offset: i64) -> Self {
        Self { begun: self.begun.or(Some(offset)), ..self }
    }
}

/// What has become of a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Commit {
    Stored {
        replaced: Option<QueueOffset>,
    },
    /// It is from before a restore, and is dropped without an error.
    Ignored,
    /// A reset waits for the consumer's next pull.
    Rejected,
}

/// Where a pull must go on instead of where it asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moved {
    /// An administrator has set the group's offset.
    ByReset(QueueOffset),
    /// A restore has; all before is consumed.
    ByRestore(QueueOffset),
}

/// The consumer offsets of one broker.
#[derive(Default)]
pub struct ConsumerOffsets {
    /// Group, then topic.
    groups: Mutex<ProgressByGroup>,
    /// The groups of each topic in `groups`, and used under its lock. Built when needed.
    by_topic: Mutex<Option<NameIndex>>,
    /// The offsets in lite topics, which have only queue 0. Never locked together with `groups`.
    lite: Mutex<LiteOffsets>,
    version: AtomicU64,
    /// The version that the file has.
    saved: AtomicU64,
    /// The rows outside lite topics as text. Locked first, while the file is written.
    printed: Mutex<TableFile>,
    /// Locked last.
    changed_rows: Mutex<ChangedRows>,
}

impl GroupProgress {
    /// Returns where a pull from `from` must go on if it is the first one after a restore and comes from before it.
    #[inline]
    fn take_restored(&mut self, queue_id: i32, from: QueueOffset) -> Option<Moved> {
        // Nearly always there was no restore.
        let restored = if self.restored.is_empty() { None } else { self.restored.remove(&queue_id) };
        restored.filter(|restored| from.0 < *restored).map(|restored| Moved::ByRestore(QueueOffset(restored)))
    }
}

impl ConsumerOffsets {
    fn changed(&self) {
        self.version.fetch_add(1, Ordering::Release);
    }

    fn with<R>(&self, group: &str, topic: &str, change: impl FnOnce(&mut GroupProgress) -> R) -> R {
        let mut groups = self.groups.lock();
        // The names are copied only the first time.
        if let Some(progress) = groups.get_mut(group).and_then(|topics| topics.get_mut(topic)) {
            self.mark(group, topic, progress);
            return change(progress);
        }
        if let Some(by_topic) = &mut *self.by_topic.lock() {
            by_topic.insert(topic, group);
        }
        let progress = groups.entry(group.into()).or_default().entry(topic.into()).or_default();
        self.mark(group, topic, progress);
        change(progress)
    }

    /// Locks the table for a caller that adds or removes rows without updating `by_topic` or marking them.
    fn restructure(&self) -> MutexGuard<'_, ProgressByGroup> {
        let groups = self.groups.lock();
        *self.by_topic.lock() = None;
        self.mark_all();
        groups
    }

    fn look<R>(&self, group: &str, topic: &str, at: impl FnOnce(&GroupProgress) -> Option<R>) -> Option<R> {
        self.groups.lock().get(group)?.get(topic).and_then(at)
    }

    /// Returns a number that grows with every change worth saving.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// Sets the offset of the next message to consume; it may go back. False, and no change, while a reset waits.
    pub fn commit(&self, group: &str, topic: &str, queue_id: i32, offset: QueueOffset) -> bool {
        self.apply_commit((group, topic, queue_id), offset) != Commit::Rejected
    }

    fn apply_commit(&self, (group, topic, queue_id): (&str, &str, i32), offset: QueueOffset) -> Commit {
        let commit = if is_lite(topic) {
            let mut lite = self.lite.lock();
            if lite.is_reset(group, topic) {
                return Commit::Rejected;
            }
            let replaced = lite.get(group, topic).map(QueueOffset);
            lite.set(group, topic, offset.0);
            Commit::Stored { replaced }
        } else {
            self.with(group, topic, |progress| {
                if progress.resets.contains_key(&queue_id) {
                    return Commit::Rejected;
                }
                if progress.restored.get(&queue_id).is_some_and(|restored| offset.0 < *restored) {
                    return Commit::Ignored;
                }
                Commit::Stored { replaced: progress.committed.insert(queue_id, offset.0).map(QueueOffset) }
            })
        };
        if matches!(commit, Commit::Stored { replaced } if replaced != Some(offset)) {
            self.changed();
        }
        commit
    }

    /// Returns where the group continues: at a reset that waits, else at the committed offset.
    pub fn query(&self, group: &str, topic: &str, queue_id: i32) -> Option<QueueOffset> {
        if is_lite(topic) {
            return self.lite.lock().get(group, topic).map(QueueOffset);
        }
        self.look(group, topic, |progress| {
            let reset = progress.resets.get(&queue_id).map(|reset| reset.to);
            reset.or_else(|| progress.committed.get(&queue_id).copied())
        })
        .map(QueueOffset)
    }

    /// Returns every committed offset of a group in a topic.
    pub fn committed(&self, group: &str, topic: &str) -> BTreeMap<i32, i64> {
        if is_lite(topic) {
            return self.lite.lock().get(group, topic).map_or_default(|offset| BTreeMap::from([(0, offset)]));
        }
        self.look(group, topic, |progress| Some(progress.committed.clone())).unwrap_or_default()
    }

    /// Notes where a held pull ended that began at `from`, unless it must go on elsewhere.
    pub fn pulled(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
        from: QueueOffset,
        next: QueueOffset,
    ) -> Option<Moved> {
        if is_lite(topic) {
            return None;
        }
        self.with(group, topic, |progress| {
            let moved = progress.take_restored(queue_id, from);
            if moved.is_none() && !progress.resets.contains_key(&queue_id) {
                progress.pulled.insert(queue_id, next.0);
            }
            moved
        })
    }

    /// Returns a group's progress by topic.
    pub(super) fn of_group(&self, group: &str) -> ProgressByTopic {
        self.groups.lock().get(group).cloned().unwrap_or_default()
    }

    /// Returns every topic in which a group has committed or pulled.
    pub(super) fn read_by(&self, group: &str) -> Vec<String> {
        self.groups.lock().get(group).into_iter().flat_map(HashMap::keys).map(ToString::to_string).collect()
    }

    /// Prefetches a group's rows, so that their cache misses overlap.
    pub(super) fn prefetch(&self, group: &str) {
        let groups = self.groups.lock();
        let rows = || groups.get(group).into_iter().flatten().take(PREFETCHED_MAX);
        for (topic, progress) in rows() {
            os::prefetch(topic);
            os::prefetch(progress);
        }
        for offsets in rows().flat_map(|(_, progress)| [&progress.committed, &progress.pulled]) {
            if let Some((queue_id, offset)) = offsets.first_key_value() {
                os::prefetch(queue_id);
                os::prefetch(offset);
            }
        }
    }

    /// Returns where a group is in the first `count` queues of a topic, with one look-up for all of them.
    pub(super) fn positions(&self, group: &str, topic: &str, count: usize) -> SmallVec<[Position; 8]> {
        let mut all: SmallVec<[Position; 8]> = smallvec![Position::default(); count];
        if is_lite(topic) {
            return smallvec![Position { begun: self.query(group, topic, 0).map(|at| at.0), pulled: None }; count];
        }
        self.look(group, topic, |progress| {
            for (queue_id, offset) in progress.begun.iter().chain(&progress.committed) {
                all.get_mut(*queue_id as usize).into_iter().for_each(|it| it.begun = Some(*offset));
            }
            for (queue_id, offset) in &progress.pulled {
                all.get_mut(*queue_id as usize).into_iter().for_each(|it| it.pulled = Some(*offset));
            }
            Some(())
        });
        all
    }

    /// Returns a group's committed offsets in the first `count` queues of a topic, with one look-up for all of them. A queue
    /// has none while a reset waits, or if it is a lite topic.
    pub(super) fn committed_without_reset(
        &self,
        group: &str,
        topic: &str,
        count: usize,
    ) -> SmallVec<[Option<i64>; 8]> {
        let mut all: SmallVec<[Option<i64>; 8]> = smallvec![None; count];
        self.look(group, topic, |progress| {
            for (queue_id, offset) in &progress.committed {
                if let Some(committed) = all.get_mut(*queue_id as usize) {
                    *committed = (!progress.resets.contains_key(queue_id)).then_some(*offset);
                }
            }
            Some(())
        });
        all
    }

    /// Returns where the group's last pull of a queue ended.
    pub fn last_pulled(&self, group: &str, topic: &str, queue_id: i32) -> Option<QueueOffset> {
        self.look(group, topic, |progress| progress.pulled.get(&queue_id).copied()).map(QueueOffset)
    }

    /// Returns the first message that a group has not consumed; `None` if it has never read the queue.
    pub fn begun(&self, group: &str, topic: &str, queue_id: i32) -> Option<QueueOffset> {
        if is_lite(topic) {
            return self.query(group, topic, queue_id);
        }
        let first = |progress: &GroupProgress| {
            progress.committed.get(&queue_id).or_else(|| progress.begun.get(&queue_id)).copied()
        };
        self.look(group, topic, first).map(QueueOffset)
    }

    /// Returns where a group's broadcasting consumers began to read before they left.
    pub(super) fn once_begun(&self, group: &str, topic: &str, queue_id: i32) -> Option<QueueOffset> {
        self.look(group, topic, |progress| progress.once_begun.get(&queue_id).copied()).map(QueueOffset)
    }

    /// Moves a group to `offset`: its committed offset at once, and its consumer at the next pull.
    pub fn reset(&self, group: &str, topic: &str, queue_id: i32, offset: QueueOffset) {
        if is_lite(topic) {
            self.lite.lock().reset(group, topic, offset.0);
            return self.changed();
        }
        self.with(group, topic, |progress| {
            let done = progress.committed.insert(queue_id, offset.0);
            let done = done.or_else(|| progress.begun.get(&queue_id).copied());
            let pulled = progress.pulled.remove(&queue_id);
            let earlier = progress.resets.get(&queue_id).and_then(|earlier| earlier.first_in_flight);
            let first_in_flight = earlier.or(done.filter(|done| pulled > Some(*done)));
            progress.resets.insert(queue_id, Reset { to: offset.0, first_in_flight });
            progress.restored.remove(&queue_id);
        });
        self.changed();
    }

    /// Remembers for [`ConsumerOffsets::predates_reset`] that a client was told of a reset.
    pub(super) fn note_told(&self, group: &str, topic: &str, queue_id: i32, reset: ToldReset) {
        if !is_lite(topic) {
            self.with(group, topic, |progress| progress.told.insert(queue_id, reset));
        }
    }

    /// Says whether a connection commits the progress that it had before a reset. Go and 4.x clients take a reset over only
    /// ten seconds after they are told of it, and a commit in between would undo it.
    pub(super) fn predates_reset(
        &self,
        (group, topic, queue_id): (&str, &str, i32),
        peer: u64,
        offset: QueueOffset,
        now_ms: i64,
    ) -> bool {
        let told = self.look(group, topic, |progress| progress.told.get(&queue_id).copied());
        told.filter(|told| told.peer == peer && now_ms < told.at_ms + TAKE_OVER_MS)
            .is_some_and(|told| offset != told.to && offset <= told.from)
    }

    /// Removes and returns the reset that waits for this pull.
    pub fn take_reset(&self, group: &str, topic: &str, queue_id: i32) -> Option<QueueOffset> {
        if is_lite(topic) {
            return self.lite.lock().take_reset(group, topic).map(QueueOffset);
        }
        let mut groups = self.groups.lock();
        let progress = groups.get_mut(group)?.get_mut(topic)?;
        progress.resets.remove(&queue_id).map(|reset| QueueOffset(reset.to))
    }

    /// Applies a pull from `from` in one step. If it must go on elsewhere, returns where, and removes a reset. Otherwise
    /// stores the offset that the pull commits and, if it is known already, where the pull ends.
    pub fn pull(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
        from: QueueOffset,
        commit: Option<QueueOffset>,
        next: Option<QueueOffset>,
    ) -> Option<Moved> {
        self.pull_by(None, (group, topic, queue_id), from, commit, next).err()
    }

    /// Does the same for the connection with the number `peer`, whose commits count again afterwards. Unless the pull is
    /// moved, returns the offset that its commit has replaced.
    pub(super) fn pull_by(
        &self,
        peer: Option<u64>,
        (group, topic, queue_id): (&str, &str, i32),
        from: QueueOffset,
        commit: Option<QueueOffset>,
        next: Option<QueueOffset>,
    ) -> Result<Option<QueueOffset>, Moved> {
        if is_lite(topic) {
            let reset = self.take_reset(group, topic, queue_id);
            if let Some(to) = reset.filter(|to| Reset { to: to.0, first_in_flight: None }.moves(from, commit))
            {
                return Err(Moved::ByReset(to));
            }
            return Ok(match commit.map(|at| self.apply_commit((group, topic, queue_id), at)) {
                Some(Commit::Stored { replaced }) => replaced,
                _ => None,
            });
        }
        let replaced = self.with(group, topic, |progress| {
            // Nearly always there is no reset.
            let reset = if progress.resets.is_empty() { None } else { progress.resets.remove(&queue_id) };
            if let Some(reset) = reset.filter(|reset| reset.moves(from, commit)) {
                return Err(Moved::ByReset(QueueOffset(reset.to)));
            }
            if progress.told.get(&queue_id).is_some_and(|told| Some(told.peer) == peer) {
                progress.told.remove(&queue_id);
            }
            if let Some(moved) = progress.take_restored(queue_id, from) {
                return Err(moved);
            }
            if let Some(next) = next {
                progress.pulled.insert(queue_id, next.0);
            }
            if commit.is_none() && !progress.committed.contains_key(&queue_id) {
                progress.begun.entry(queue_id).or_insert(from.0);
            }
            Ok(commit.and_then(|at| progress.committed.insert(queue_id, at.0)).map(QueueOffset))
        })?;
        if replaced != commit {
            self.changed();
        }
        Ok(replaced)
    }

    /// Returns the topics in which a group has committed offsets.
    pub fn topics_of_group(&self, group: &str) -> Vec<String> {
        let mut topics = Vec::new();
        self.each_topic_of_group(group, &mut |topic| topics.push(topic.to_owned()));
        topics
    }

    /// Visits the topics in which a group has committed offsets. `visit` must take no lock.
    pub(super) fn each_topic_of_group(&self, group: &str, visit: &mut dyn FnMut(&str)) {
        let groups = self.groups.lock();
        let topics = groups.get(group).into_iter().flatten();
        topics.filter(|(_, progress)| !progress.committed.is_empty()).for_each(|(topic, _)| visit(topic));
    }

    /// Returns the groups that have committed offsets in a topic.
    pub fn groups_of_topic(&self, topic: &str) -> Vec<String> {
        if is_lite(topic) {
            let lite = self.lite.lock();
            return lite
                .groups()
                .filter(|group| lite.get(group, topic).is_some())
                .map(str::to_owned)
                .collect();
        }
        let groups = self.groups.lock();
        let has_committed = |group: &str| {
            groups.get(group).and_then(|topics| topics.get(topic)).is_some_and(|it| !it.committed.is_empty())
        };
        let mut readers = self.readers(&groups, topic);
        readers.retain(|group| has_committed(group) && group != name::COMPACTION_GROUP);
        readers
    }

    /// Returns the groups that have a row for a topic.
    fn readers(&self, groups: &ProgressByGroup, topic: &str) -> Vec<String> {
        let mut by_topic = self.by_topic.lock();
        let by_topic = by_topic.get_or_insert_with(|| {
            let mut all = NameIndex::default();
            for (group, topics) in groups {
                for topic in topics.keys() {
                    all.insert(topic, group);
                }
            }
            all
        });
        by_topic.get(topic).map(str::to_owned).collect()
    }

    /// Returns a group's offsets in the lite topics whose full names begin with `prefix`, unsorted.
    pub(crate) fn lite_offsets(&self, group: &str, prefix: &str) -> Vec<(Arc<str>, i64)> {
        let lite = self.lite.lock();
        let rows = lite.of_group(group).filter(|(name, _)| name.starts_with(prefix));
        rows.map(|(name, offset)| (Arc::clone(name), offset)).collect()
    }

    /// Returns the number of offsets in lite topics, over all groups.
    pub(crate) fn lite_len(&self) -> usize {
        self.lite.lock().len()
    }

    /// Moves offsets in lite topics back to their end, so that no group skips the next messages.
    pub(super) fn trim_lite_topics(&self, store: &MessageStore) {
        self.update_lite(&|name, offset| Some(offset.min(store.max_offset_in_queue(name, 0).0)));
    }

    fn update_lite(&self, new: &dyn Fn(&str, i64) -> Option<i64>) {
        if self.lite.lock().update(new) {
            self.changed();
        }
    }

    /// Runs `fill`, which stores the messages of a restore, and then sets these offsets by group, topic and queue; the
    /// groups' clients may still be elsewhere. Nobody reads or commits an offset meanwhile, `fill` included.
    pub(super) fn place_after<E>(
        &self,
        offsets: &[(&str, &str, i32, QueueOffset)],
        fill: impl FnOnce() -> Result<(), E>,
    ) -> Result<(), E> {
        let mut groups = self.restructure();
        fill()?;
        for &(group, topic, queue_id, offset) in offsets.iter().filter(|(_, topic, ..)| !is_lite(topic)) {
            let progress = groups.entry(group.into()).or_default().entry(topic.into()).or_default();
            for offsets in [&mut progress.committed, &mut progress.pulled, &mut progress.restored] {
                offsets.insert(queue_id, offset.0);
            }
            progress.resets.remove(&queue_id);
            progress.told.remove(&queue_id);
        }
        drop(groups);
        // Not locked during `fill`, whose arrivals take a lock under which lite consumers read their offsets.
        let mut lite = self.lite.lock();
        for &(group, topic, _, offset) in offsets.iter().filter(|(_, topic, ..)| is_lite(topic)) {
            lite.set(group, topic, offset.0);
        }
        self.changed();
        Ok(())
    }

    /// Moves offsets in deleted or cleared topics back to the end of their queues. A crash during a deletion or a power
    /// cut after a reset leaves them further, and the group would skip the first messages of the new queue.
    pub(super) fn trim_deleted(&self, store: &MessageStore) {
        for (group, topics) in &mut *self.groups.lock() {
            // This group's offset is that of the last message it has read.
            let behind = i64::from(group == REVIVE_GROUP);
            for (topic, progress) in topics.iter_mut().filter(|(topic, _)| store.has_deletion(topic)) {
                for (queue_id, offset) in &mut progress.committed {
                    let end = store.max_offset_in_queue(topic, *queue_id).0 - behind;
                    if *offset > end {
                        *offset = end;
                        self.mark_all();
                        self.changed();
                    }
                }
            }
        }
    }

    /// Forgets the progress in every topic or LMQ for which `stays` is false. In the others, groups go on at the beginning of each
    /// queue that they have read, which `begin` returns; the system's own groups stay where they are.
    pub(super) fn clear(&self, stays: impl Fn(&str) -> bool, begin: impl Fn(&str, i32) -> QueueOffset) {
        self.update_lite(&|name, _| stays(name).then(|| begin(name, 0).0));
        self.restructure().retain(|group, topics| {
            topics.retain(|topic, _| stays(topic));
            if !name::is_system_group(group) {
                for (topic, progress) in &mut *topics {
                    let read = [&progress.committed, &progress.begun, &progress.pulled];
                    let read = read.into_iter().flat_map(|offsets| offsets.keys().copied());
                    let at: BTreeMap<_, _> =
                        read.map(|queue_id| (queue_id, begin(topic, queue_id).0)).collect_tree();
                    *progress =
                        GroupProgress { committed: at.clone(), pulled: at, ..GroupProgress::default() };
                }
            }
            !topics.is_empty()
        });
        self.changed();
    }

    /// Gives one group the committed offsets of another in a topic.
    pub fn clone_group(&self, source: &str, target: &str, topic: &str) {
        if is_lite(topic) {
            if let Some(offset) = self.query(source, topic, 0) {
                self.commit(target, topic, 0, offset);
            }
            return;
        }
        let offsets = self.committed(source, topic);
        self.with(target, topic, |progress| progress.committed = offsets);
        self.changed();
    }

    /// Returns the content for `consumerOffset.json`.
    pub fn snapshot(&self) -> ConsumerOffsetSerializeWrapper {
        let mut all = self.ordinary_rows();
        for (group, rows) in self.lite_rows() {
            for (name, offset) in rows {
                all.offset_table.insert(format!("{name}@{group}"), BTreeMap::from([(0, offset)]));
            }
        }
        all
    }

    /// Read after [`ConsumerOffsets::ordinary_rows`], which say which deletions of lite topics these reflect.
    fn lite_rows(&self) -> file::LiteRows {
        let lite = self.lite.lock();
        let rows = |group| lite.of_group(group).map(|(name, offset)| (Arc::clone(name), offset)).collect();
        lite.groups().map(|group| (group.to_owned(), rows(group))).collect()
    }

    fn ordinary_rows(&self) -> ConsumerOffsetSerializeWrapper {
        // Pulls and pops wait for the lock, so under it the rows are only copied into flat buffers.
        let (mut names, mut offsets, mut rows) = (String::new(), Vec::new(), Vec::new());
        for (group, topics) in &*self.groups.lock() {
            for (topic, progress) in topics.iter().filter(|(_, progress)| !progress.committed.is_empty()) {
                let (name_at, offsets_at) = (names.len(), offsets.len());
                names.extend([topic, "@", group]);
                offsets.extend(progress.committed.iter().map(|(queue_id, offset)| (*queue_id, *offset)));
                rows.push((name_at..names.len(), offsets_at..offsets.len()));
            }
        }
        let rows = rows
            .into_iter()
            .map(|(name, queues)| (names[name].to_owned(), offsets[queues].iter().copied().collect_tree()));
        ConsumerOffsetSerializeWrapper { offset_table: rows.collect_tree(), ..Default::default() }
    }

    /// Writes the file if it lacks a change; says whether it did. Also fails while consumed messages are not on the
    /// disk: after a power cut other messages would get their offsets, and be skipped. Blocks.
    pub fn save(&self, file: &Path, store: &MessageStore) -> Result<bool, PersistError> {
        let mut printed = self.printed.lock();
        let version = self.version();
        if self.saved.load(Ordering::Relaxed) == version {
            return Ok(false);
        }
        let rows = self.take_marked(Reader::File).unwrap_or_else(|| {
            *printed = TableFile::default();
            self.ordinary_rows().offset_table.into_iter().map(|(key, row)| (key, Some(row))).collect()
        });
        let lite = self.lite_rows();
        printed.apply(&rows);
        store.flush_all()?;
        file::save(file, printed.print(&ConsumerOffsetSerializeWrapper::default()), &lite)?;
        self.saved.store(version, Ordering::Relaxed);
        Ok(true)
    }

    /// Writes the copy that an Apache broker with `enableLmq` reads. Call after [`ConsumerOffsets::save`]. Blocks.
    pub(super) fn save_copy(&self, config_dir: &Path) -> Result<(), PersistError> {
        file::save_copy(config_dir, self.ordinary_rows(), self.lite_rows())
    }

    /// Takes over the saved offsets. Those that Apache saved with `enableLmq` move to `consumerOffset.json`. Blocks.
    pub(super) fn load(&self, config_dir: &Path, store: &MessageStore) -> Result<(), PersistError> {
        let (saved, is_apaches) = file::load(config_dir)?;
        self.restore(saved);
        if is_apaches {
            self.changed();
            self.save(&config_dir.join(OFFSETS_FILE), store)?;
            self.save_copy(config_dir)?;
        }
        Ok(())
    }

    /// Takes over the content of `consumerOffset.json`.
    pub fn restore(&self, saved: ConsumerOffsetSerializeWrapper) {
        for (key, committed) in saved.offset_table {
            let Some((topic, group)) = split_key(&key) else { continue };
            if !is_lite(topic) {
                self.with(group, topic, |progress| progress.committed = committed);
            } else if let Some(offset) = committed.get(&0) {
                self.lite.lock().set(group, topic, *offset);
            }
        }
    }
}

impl ConsumerOffsets {
    /// Replaces these rows and removes those with the keys in `removed`, as one change.
    pub(super) fn update(&self, offset_table: BTreeMap<String, BTreeMap<i32, i64>>, removed: &[&str]) {
        for (topic, group) in removed.iter().filter_map(|key| split_key(key)) {
            self.remove_uncounted(group, topic);
        }
        self.restore(ConsumerOffsetSerializeWrapper { offset_table, ..Default::default() });
        self.changed();
    }

    /// Makes these the only offsets.
    pub(super) fn replace(&self, offset_table: BTreeMap<String, BTreeMap<i32, i64>>) {
        let fresh = Self::default();
        fresh.take_over(offset_table);
        std::mem::swap(&mut *self.restructure(), &mut *fresh.groups.lock());
        *self.lite.lock() = fresh.lite.into_inner();
        self.changed();
    }

    /// Takes over a master's offsets, queue by queue; the others stay.
    pub(super) fn take_over(&self, offsets: BTreeMap<String, BTreeMap<i32, i64>>) {
        let mut changed = false;
        for (key, committed) in offsets {
            let Some((topic, group)) = split_key(&key) else { continue };
            if is_lite(topic) {
                changed |=
                    committed.get(&0).is_some_and(|offset| self.lite.lock().set(group, topic, *offset));
                continue;
            }
            self.with(group, topic, |progress| {
                for (queue_id, offset) in committed {
                    changed |= progress.committed.insert(queue_id, offset) != Some(offset);
                }
            });
        }
        if changed {
            self.changed();
        }
    }
}

/// Splits `topic@group`. The name of an LMQ may contain `@`, that of a group may not.
pub(super) fn split_key(key: &str) -> Option<(&str, &str)> {
    if is_lmq(key) { key.rsplit_once('@') } else { key.split_once('@') }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A group gets the reset offset until its next pull takes it; commits in between do not count.
    #[test]
    fn a_reset_waits_for_the_next_pull() {
        let offsets = ConsumerOffsets::default();
        assert!(offsets.commit("g", "T", 0, QueueOffset(9)));
        offsets.reset("g", "T", 0, QueueOffset(3));
        assert!(!offsets.commit("g", "T", 0, QueueOffset(10)));
        assert_eq!(offsets.query("g", "T", 0), Some(QueueOffset(3)));
        assert_eq!(offsets.take_reset("g", "T", 0), Some(QueueOffset(3)));
        assert_eq!(offsets.take_reset("g", "T", 0), None);
        assert!(offsets.commit("g", "T", 0, QueueOffset(4)));
        assert_eq!(offsets.query("g", "T", 0), Some(QueueOffset(4)));
    }

    /// A pull that a reset moves elsewhere commits nothing and is not noted; one that is already there continues.
    #[test]
    fn a_pull_obeys_a_reset() {
        let offsets = ConsumerOffsets::default();
        let pull = |from, commit: i64, next: Option<i64>| {
            offsets.pull("g", "T", 0, QueueOffset(from), Some(QueueOffset(commit)), next.map(QueueOffset))
        };
        assert_eq!(pull(9, 9, Some(12)), None);
        assert_eq!(offsets.last_pulled("g", "T", 0), Some(QueueOffset(12)));
        offsets.reset("g", "T", 0, QueueOffset(3));
        assert_eq!(pull(12, 12, Some(15)), Some(Moved::ByReset(QueueOffset(3))));
        assert_eq!(offsets.query("g", "T", 0), Some(QueueOffset(3)));
        assert_eq!(offsets.last_pulled("g", "T", 0), None, "nothing is in flight");
        offsets.reset("g", "T", 0, QueueOffset(4));
        assert_eq!(pull(4, 4, None), None, "it is held");
        assert_eq!(offsets.last_pulled("g", "T", 0), None);
        let version = offsets.version();
        assert_eq!(pull(4, 4, Some(5)), None);
        assert_eq!((offsets.last_pulled("g", "T", 0), offsets.version()), (Some(QueueOffset(5)), version));
        assert_eq!(pull(5, 5, Some(6)), None);
        assert_eq!(offsets.query("g", "T", 0), Some(QueueOffset(5)));
        assert_eq!(offsets.version(), version + 1);
    }

    /// A consumer that has fetched the whole backlog pulls from the end, but must still drop what it has.
    #[test]
    fn a_reset_to_the_end_reaches_a_consumer_that_has_fetched_everything() {
        let end = QueueOffset(200);
        for (done, commit, is_told) in
            [(5, Some(7), true), (0, None, true), (5, Some(200), false), (200, None, false)]
        {
            let offsets = ConsumerOffsets::default();
            assert_eq!(offsets.pull("g", "T", 0, QueueOffset(done), None, Some(end)), None);
            offsets.reset("g", "T", 0, end);
            // The reset ends the held pull.
            assert_eq!(offsets.pulled("g", "T", 0, end, end), None);
            assert_eq!(offsets.last_pulled("g", "T", 0), None);
            let moved = offsets.pull("g", "T", 0, end, commit.map(QueueOffset), None);
            assert_eq!(moved, is_told.then_some(Moved::ByReset(end)), "{done} {commit:?}");
            assert_eq!(offsets.query("g", "T", 0), Some(end));
        }
    }

    /// Clients send no offset to commit while it is 0, so a new one looks like the one that had the messages.
    #[test]
    fn a_reset_that_skips_nothing_pauses_no_consumer() {
        let (offsets, first) = (ConsumerOffsets::default(), QueueOffset(0));
        assert_eq!(offsets.pull("g", "T", 0, first, None, Some(QueueOffset(20))), None);
        offsets.reset("g", "T", 0, first);
        assert_eq!(offsets.pull("g", "T", 0, first, None, None), None);
    }

    /// Another member's pull does not make old progress count; the client's own does, and so does time.
    #[test]
    fn old_progress_is_ignored_until_the_client_has_moved() {
        let (offsets, queue) = (ConsumerOffsets::default(), ("g", "T", 0));
        let (from, to) = (QueueOffset(10), QueueOffset(0));
        offsets.note_told("g", "T", 0, ToldReset { peer: 1, from, to, at_ms: 0 });
        offsets.pull_by(Some(2), queue, to, None, None).unwrap();
        assert!(offsets.predates_reset(queue, 1, from, TAKE_OVER_MS - 1));
        assert!(!offsets.predates_reset(queue, 1, from, TAKE_OVER_MS));
        offsets.pull_by(Some(1), queue, to, None, None).unwrap();
        assert!(!offsets.predates_reset(queue, 1, from, 0));
    }

    /// Saved offsets can be restored, and a pull alone leaves nothing to save.
    #[test]
    fn saved_and_restored() {
        let offsets = ConsumerOffsets::default();
        assert_eq!(offsets.pulled("watcher", "T", 0, QueueOffset(0), QueueOffset(5)), None);
        assert_eq!(offsets.version(), 0);
        offsets.commit("g", "T", 1, QueueOffset(7));
        offsets.commit("g", "%RETRY%g", 0, QueueOffset(1));
        let version = offsets.version();
        offsets.commit("g", "T", 1, QueueOffset(7));
        assert_eq!(offsets.version(), version);
        let other = ConsumerOffsets::default();
        other.restore(offsets.snapshot());
        assert_eq!(other.query("g", "T", 1), Some(QueueOffset(7)));
        assert_eq!(other.groups_of_topic("T"), ["g"]);
        other.remove_topic("T");
        assert_eq!(other.topics_of_group("g"), ["%RETRY%g"]);
    }
}
