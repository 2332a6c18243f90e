//! The table of all consume queues; mirrors `ConsumeQueueStore`.
//!
//! A queue is found by one look-up of (topic, queue id) without a lock. After a clean stop a start reads only the names
//! of the topic directories. The queues of a topic are loaded when the topic is first used, so that a start does not
//! take longer with 80,000 queues on disk.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::hash::{Hash, Hasher};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use compact_str::CompactString;
use papaya::{Equivalent, HashMap};
use smallvec::SmallVec;

use super::consume_queue::in_memory::QUEUES_WITH_FILES;
use super::consume_queue::{Appended, ConsumeQueue, QueueSpace};
use super::disk::{FileSystem, list_dirs, make_dirs, topic_dir};
use super::group_topics::GroupTopics;
use super::{Error, PhysicalOffset, QueueEntry};
use crate::collect::CollectTree as _;
use crate::descriptors;
use rmq_lite_protocol::name::is_group_topic;

/// Longest topic, in bytes, that can be a directory's name.
const TOPIC_DIR_BYTES_MAX: usize = 255;

/// All consume queues of a store.
#[derive(Debug)]
pub(crate) struct Queues {
    space: QueueSpace,
    table: HashMap<Key, Arc<ConsumeQueue>, foldhash::fast::RandomState>,
    /// The same queues by topic, sorted by ID. Both tables change only under this lock.
    by_topic: RwLock<ByTopic>,
    /// Topics on disk whose queues are not in the table yet.
    unloaded: Mutex<HashSet<Arc<str>>>,
    unloaded_len: AtomicUsize,
    /// Queues with entries that are not on the disk.
    dirty: Mutex<Vec<Arc<ConsumeQueue>>>,
    /// Where the commit log begins, for queues that are loaded later.
    log_min: AtomicI64,
    pub(super) group_topics: GroupTopics,
}

/// The four queues that a send creates are inline, which saves lists of all topics a cache miss for each.
type ByTopic = foldhash::HashMap<CompactString, SmallVec<[Arc<ConsumeQueue>; 4]>>;

#[derive(Debug)]
struct Key {
    topic: Arc<str>,
    queue_id: i32,
}

struct KeyRef<'a> {
    topic: &'a str,
    queue_id: i32,
}

impl Key {
    fn as_ref(&self) -> KeyRef<'_> {
        KeyRef { topic: &self.topic, queue_id: self.queue_id }
    }
}

impl Hash for KeyRef<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.topic.hash(state);
        self.queue_id.hash(state);
    }
}

impl Hash for Key {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_ref().hash(state);
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        self.queue_id == other.queue_id && self.topic == other.topic
    }
}

impl Eq for Key {}

impl Equivalent<Key> for KeyRef<'_> {
    fn equivalent(&self, key: &Key) -> bool {
        self.queue_id == key.queue_id && *self.topic == *key.topic
    }
}

/// Says whether a topic's queues can be kept: its name must be a directory's name.
fn is_storable(topic: &str) -> bool {
    !topic.is_empty()
        && topic.len() <= TOPIC_DIR_BYTES_MAX
        && topic != "."
        && topic != ".."
        && !topic.bytes().any(|byte| byte == b'/' || byte == 0)
}

impl Queues {
    /// Makes an empty table over a directory.
    pub(crate) fn new(dir: PathBuf, file_bytes: u64, disk: Arc<dyn FileSystem>) -> Self {
        Self {
            space: QueueSpace {
                dir,
                file_bytes,
                disk,
                window_limit: window_limit(),
                file_limit: descriptors::for_queue_files(),
                windows_wanted: AtomicBool::new(false),
                queues_with_files: None,
            },
            table: HashMap::default(),
            by_topic: RwLock::default(),
            unloaded: Mutex::default(),
            unloaded_len: AtomicUsize::new(0),
            dirty: Mutex::default(),
            log_min: AtomicI64::new(0),
            group_topics: GroupTopics::new(),
        }
    }

    /// Makes these the queues of a temporary store.
    pub(crate) fn keep_new_ones_in_memory(&mut self) {
        let with_files = if super::temporary::is_tested() { 0 } else { QUEUES_WITH_FILES };
        self.space.queues_with_files = Some(with_files.into());
    }

    /// Gives every queue that is in memory its file.
    pub(crate) fn write_out(&self) -> Result<(), Error> {
        self.table.pin().values().try_for_each(|queue| queue.write_out(&self.space))
    }

    fn by_topic(&self) -> RwLockReadGuard<'_, ByTopic> {
        self.by_topic.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn by_topic_mut(&self) -> RwLockWriteGuard<'_, ByTopic> {
        self.by_topic.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a queue; adds the one that `make` creates for the topic's shared name if there is none.
    fn get_or_insert(
        &self,
        topic: &str,
        queue_id: i32,
        make: impl FnOnce(Arc<str>) -> ConsumeQueue,
    ) -> Arc<ConsumeQueue> {
        let mut by_topic = self.by_topic_mut();
        let queues = by_topic.entry(topic.into()).or_default();
        let topic = queues.first().map_or_else(|| topic.into(), |queue| Arc::clone(&queue.topic));
        let at = queues.binary_search_by_key(&queue_id, |queue| queue.queue_id).unwrap_or_else(|at| {
            let queue = Arc::new(make(Arc::clone(&topic)));
            self.table.pin().insert(Key { topic, queue_id }, Arc::clone(&queue));
            queues.insert(at, queue);
            at
        });
        Arc::clone(&queues[at])
    }

    fn remove(&self, queue: &ConsumeQueue) {
        let mut by_topic = self.by_topic_mut();
        self.table.pin().remove(&KeyRef { topic: &queue.topic, queue_id: queue.queue_id });
        let Some(queues) = by_topic.get_mut(&*queue.topic) else { return };
        if let Ok(at) = queues.binary_search_by_key(&queue.queue_id, |queue| queue.queue_id) {
            queues.remove(at);
        }
        if queues.is_empty() {
            by_topic.remove(&*queue.topic);
            self.group_topics.remove(&queue.topic);
        }
    }

    /// Returns what the queues have in common.
    pub(crate) fn space(&self) -> &QueueSpace {
        &self.space
    }

    fn unloaded(&self) -> MutexGuard<'_, HashSet<Arc<str>>> {
        self.unloaded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Says whether there is no queue, loaded or not.
    pub(crate) fn is_empty(&self) -> bool {
        self.unloaded_len.load(Ordering::Acquire) == 0 && self.table.is_empty()
    }

    /// Returns the topics whose queues are not loaded yet.
    pub(crate) fn unloaded_topics(&self) -> Vec<Arc<str>> {
        self.unloaded().iter().cloned().collect()
    }

    /// Notes the topics on disk without loading their queues.
    pub(crate) fn note_topics(&self, topics: Vec<String>, log_min: i64) {
        self.log_min.store(log_min, Ordering::Relaxed);
        let mut unloaded = self.unloaded();
        unloaded.extend(topics.into_iter().map(Arc::from));
        self.unloaded_len.store(unloaded.len(), Ordering::Release);
    }

    /// Loads every queue on disk.
    pub(crate) fn load_all(&self) -> Result<(), Error> {
        let topics: Vec<_> = self.unloaded().iter().cloned().collect();
        topics.iter().try_for_each(|topic| self.load_topic(topic))
    }

    /// Loads what a power cut left of every queue. See [`ConsumeQueue::load_after_cut`].
    pub(crate) fn load_all_after_cut(
        &self,
        safe: i64,
        verify: &mut dyn FnMut(&str, i32, i64, &QueueEntry) -> bool,
    ) -> Result<(), Error> {
        let topics: Vec<_> = self.unloaded().iter().cloned().collect();
        let log_min = self.log_min.load(Ordering::Relaxed);
        topics.iter().try_for_each(|topic| {
            self.load_topic_with(topic, &mut |topic, queue_id| {
                let name = Arc::clone(&topic);
                let mut verify = |index, entry: &QueueEntry| verify(&name, queue_id, index, entry);
                ConsumeQueue::load_after_cut(&self.space, topic, queue_id, log_min, safe, &mut verify)
            })
        })
    }

    fn load_topic(&self, topic: &str) -> Result<(), Error> {
        let log_min = self.log_min.load(Ordering::Relaxed);
        self.load_topic_with(topic, &mut |topic, queue_id| {
            ConsumeQueue::load(&self.space, topic, queue_id, log_min)
        })
    }

    fn load_topic_with(
        &self,
        topic: &str,
        load: &mut dyn FnMut(Arc<str>, i32) -> Result<ConsumeQueue, Error>,
    ) -> Result<(), Error> {
        let mut unloaded = self.unloaded();
        let Some(topic) = unloaded.get(topic).cloned() else { return Ok(()) };
        let ids = list_dirs(&topic_dir(&self.space.dir, &topic))?;
        // A directory whose name is no number, or not in its usual form, is no queue.
        for name in ids {
            let Some(queue_id) = name.parse::<i32>().ok().filter(|id| id.to_string() == name) else {
                continue;
            };
            let queue = load(Arc::clone(&topic), queue_id)?;
            self.get_or_insert(&topic, queue_id, |_| queue);
        }
        // Removed from the list last, so that a thread that does not find the topic there finds its queues in the
        // table.
        unloaded.remove(&*topic);
        self.unloaded_len.store(unloaded.len(), Ordering::Release);
        Ok(())
    }

    /// Returns a queue, if it is on disk or its handle was made by [`Queues::get_or_new`].
    #[inline]
    pub(crate) fn get(&self, topic: &str, queue_id: i32) -> Result<Option<Arc<ConsumeQueue>>, Error> {
        let key = KeyRef { topic, queue_id };
        if let Some(queue) = self.table.pin().get(&key) {
            return Ok(Some(Arc::clone(queue)));
        }
        if self.unloaded_len.load(Ordering::Acquire) == 0 {
            return Ok(None);
        }
        self.load_topic(topic)?;
        Ok(self.table.pin().get(&key).cloned())
    }

    /// Returns a queue; makes its handle, but no file, when there is none. `None` when the topic's name cannot be a
    /// directory's, or the id is negative.
    #[inline]
    pub(crate) fn get_or_new(&self, topic: &str, queue_id: i32) -> Result<Option<Arc<ConsumeQueue>>, Error> {
        if let Some(queue) = self.get(topic, queue_id)? {
            return Ok(Some(queue));
        }
        if queue_id < 0 || !is_storable(topic) {
            return Ok(None);
        }
        Ok(Some(self.get_or_insert(topic, queue_id, |topic| ConsumeQueue::new(topic, queue_id))))
    }

    /// Appends an entry to a queue and remembers that it waits for the disk.
    #[inline]
    pub(crate) fn append(
        &self,
        queue: &Arc<ConsumeQueue>,
        index: i64,
        entry: QueueEntry,
    ) -> Result<Appended, Error> {
        let appended = queue.append(&self.space, index, entry)?;
        if appended == Appended::Yes && !queue.dirty.load(Ordering::Relaxed) {
            queue.dirty.store(true, Ordering::Relaxed);
            self.dirty.lock().unwrap_or_else(PoisonError::into_inner).push(Arc::clone(queue));
        }
        if is_group_topic(&queue.topic) {
            self.group_topics.extend(&queue.topic, PhysicalOffset(entry.physical_offset.0 + 1));
        }
        Ok(appended)
    }

    /// Calls `visit` with every queue in the table.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(&Arc<ConsumeQueue>)) {
        for queue in self.table.pin().values() {
            visit(queue);
        }
    }

    /// Calls `visit` with every queue of a topic, in order; it must not use this table.
    pub(crate) fn for_each_of_topic(
        &self,
        topic: &str,
        visit: impl FnMut(&Arc<ConsumeQueue>),
    ) -> Result<(), Error> {
        let loaded =
            if self.unloaded_len.load(Ordering::Acquire) == 0 { Ok(()) } else { self.load_topic(topic) };
        if let Some(queues) = self.by_topic().get(topic) {
            queues.iter().for_each(|queue| queue.prefetch_bounds());
            queues.iter().for_each(visit);
        }
        loaded
    }

    /// Prefetches the bounds of the first loaded queues of these topics.
    pub(super) fn prefetch_bounds(&self, topics: &[&str]) {
        const QUEUES_MAX: usize = 8;
        let by_topic = self.by_topic();
        for queues in topics.iter().filter_map(|topic| by_topic.get(*topic)) {
            for queue in queues.iter().take(QUEUES_MAX) {
                queue.prefetch_bounds();
            }
        }
    }

    /// Returns the topics that have queues, unsorted and some perhaps twice. Does not read the disk.
    pub(super) fn topic_names(&self) -> Vec<Arc<str>> {
        let mut names: Vec<_> = self.unloaded().iter().cloned().collect();
        names.extend(self.by_topic().keys().map(|topic| topic.as_str().into()));
        names
    }

    /// Returns every topic that has queues, with their ids, in order; reads only names from the disk.
    pub(crate) fn topics(&self) -> Vec<(Arc<str>, Vec<i32>)> {
        let mut topics = BTreeMap::<Arc<str>, Vec<i32>>::new();
        for topic in self.unloaded().iter() {
            let names = list_dirs(&topic_dir(&self.space.dir, topic)).unwrap_or_default();
            let ids = names.iter().filter_map(|name| name.parse().ok()).collect();
            topics.insert(Arc::clone(topic), ids);
        }
        self.for_each(|queue| {
            if queue.max() > 0 {
                let ids = topics.entry(Arc::clone(&queue.topic)).or_default();
                ids.push(queue.queue_id);
            }
        });
        for ids in topics.values_mut() {
            ids.sort_unstable();
            ids.dedup();
        }
        topics.into_iter().filter(|(_, ids)| !ids.is_empty()).collect()
    }

    /// Says whether a topic has queues, in the table or on the disk.
    pub(crate) fn has_topic(&self, topic: &str) -> bool {
        self.unloaded().contains(topic) || self.by_topic().contains_key(topic)
    }

    /// Takes every queue of a topic out of the table and deletes its files. See [`ConsumeQueue::destroy`].
    pub(crate) fn delete_topic(&self, topic: &str) -> Result<(), Error> {
        let mut unloaded = self.unloaded();
        let queues = self.by_topic().get(topic).cloned().unwrap_or_default();
        for queue in queues.iter().rev() {
            queue.destroy(&self.space)?;
            self.remove(queue);
        }
        if is_storable(topic) {
            let dir = topic_dir(&self.space.dir, topic);
            self.space.disk.remove_dir(&dir).map_err(Error::io("delete", &dir))?;
            self.sync_dir(&self.space.dir)?;
        }
        unloaded.remove(topic);
        self.unloaded_len.store(unloaded.len(), Ordering::Release);
        Ok(())
    }

    /// Makes every queue of a topic empty; the next entries get the next indices. The caller holds the dispatcher's lock.
    pub(crate) fn empty_topic(&self, topic: &str) -> Result<(), Error> {
        self.load_topic(topic)?;
        self.for_each_of_topic(topic, |queue| queue.clear())
    }

    /// Lets the queues of a topic that was emptied begin where the log ended then.
    pub(crate) fn begin_behind(&self, topic: &str, end: i64) -> Result<(), Error> {
        self.load_topic(topic)?;
        let queues = self.by_topic().get(topic).cloned().unwrap_or_default();
        for queue in queues {
            queue.correct_min(&self.space, end)?;
        }
        Ok(())
    }

    /// Takes every queue of the topics for which `goes` is true out of the table, and moves their files into `away`, where
    /// somebody may delete them at leisure. The other queues become empty. The caller holds the dispatcher's lock and the put
    /// lock.
    pub(crate) fn clear(&self, away: &Path, goes: &dyn Fn(&str) -> bool) -> Result<(), Error> {
        self.load_all()?;
        let table = self.table.pin();
        let mut gone: foldhash::HashSet<_> = self.by_topic().keys().cloned().collect();
        gone.retain(|topic| goes(topic));
        let mut with_files = BTreeSet::new();
        for queue in table.values().filter(|queue| gone.contains(&*queue.topic) && !queue.is_in_memory()) {
            queue.close_files();
            with_files.insert(&*queue.topic);
        }
        if !with_files.is_empty() {
            make_dirs(away).map_err(Error::io("create", away))?;
        }
        for topic in with_files {
            let dir = topic_dir(&self.space.dir, topic);
            match self.space.disk.rename(&dir, &topic_dir(away, topic)) {
                // A queue without a message has no files.
                Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                    return Err(Error::io("move away", &dir)(error));
                }
                _ => {}
            }
        }
        let mut by_topic = self.by_topic_mut();
        for topic in &gone {
            by_topic.remove(topic);
            self.group_topics.remove(topic);
        }
        table.retain(|key, queue| {
            let goes = gone.contains(&*key.topic);
            if goes {
                queue.abandon();
            } else {
                queue.clear();
            }
            !goes
        });
        Ok(())
    }

    /// Takes one queue out of the table and deletes its files.
    pub(crate) fn delete_queue(&self, queue: &ConsumeQueue) -> Result<(), Error> {
        queue.destroy(&self.space)?;
        self.remove(queue);
        self.sync_dir(&topic_dir(&self.space.dir, &queue.topic))
    }

    fn sync_dir(&self, dir: &Path) -> Result<(), Error> {
        self.space.disk.sync_dir(dir)
    }

    /// Deletes every queue, loaded or not.
    pub(crate) fn delete_all(&self) -> Result<(), Error> {
        let mut topics: BTreeSet<_> = self.unloaded().iter().cloned().collect_tree();
        self.for_each(|queue| _ = topics.insert(Arc::clone(&queue.topic)));
        topics.iter().try_for_each(|topic| self.delete_topic(topic))
    }

    /// Loads every queue and adapts it to the log's new beginning; returns how many queue files were deleted.
    pub(crate) fn log_begins_at(&self, log_min: i64) -> Result<usize, Error> {
        self.log_min.store(log_min, Ordering::Relaxed);
        self.load_all()?;
        let queues: Vec<_> = self.table.pin().values().cloned().collect();
        let mut deleted = 0;
        for queue in queues {
            queue.correct_min(&self.space, log_min)?;
            if queue.min() == queue.max() && queue.max() > queue.cleared() {
                // The log can no longer tell a start where the queue ends. Cleared messages never could.
                queue.write_out(&self.space)?;
            }
            deleted += queue.delete_old_files(&self.space)?;
        }
        Ok(deleted)
    }

    /// Says whether entries wait for the disk.
    pub(crate) fn is_dirty(&self) -> bool {
        !self.dirty.lock().unwrap_or_else(PoisonError::into_inner).is_empty()
    }

    /// Takes the list of queues that wait for the disk. The caller holds the dispatcher's lock, so that an entry is
    /// either in a queue on this list or puts its queue on the next one.
    pub(crate) fn take_dirty(&self) -> Vec<Arc<ConsumeQueue>> {
        let waiting = std::mem::take(&mut *self.dirty.lock().unwrap_or_else(PoisonError::into_inner));
        for queue in &waiting {
            queue.dirty.store(false, Ordering::Relaxed);
        }
        waiting
    }

    /// Flushes those of `waiting` that have at least `least_pages` pages waiting, with the names of new files; the
    /// others stay on the list, and after an error all of them. With 0 and more than `volume_at` queues, flushes the
    /// whole volume: one wait instead of thousands.
    pub(crate) fn flush(
        &self,
        waiting: Vec<Arc<ConsumeQueue>>,
        least_pages: u32,
        volume_at: usize,
    ) -> Result<(), Error> {
        let outcome = if least_pages == 0 && waiting.len() > volume_at {
            self.flush_volume(&waiting)
        } else {
            self.flush_files(&waiting, least_pages)
        };
        if outcome.is_err() {
            for queue in waiting {
                self.wait_on(queue);
            }
        }
        outcome
    }

    fn flush_volume(&self, waiting: &[Arc<ConsumeQueue>]) -> Result<(), Error> {
        let ends: Vec<_> = waiting.iter().map(|queue| queue.ends()).collect();
        self.space.disk.sync_volume(&self.space.dir)?;
        waiting.iter().zip(ends).for_each(|(queue, end)| queue.set_flushed(end));
        Ok(())
    }

    fn flush_files(&self, waiting: &[Arc<ConsumeQueue>], least_pages: u32) -> Result<(), Error> {
        let mut flushed = Vec::with_capacity(waiting.len());
        for queue in waiting {
            if queue.flush(&self.space, least_pages)? {
                flushed.push(Arc::clone(queue));
            } else {
                self.wait_on(Arc::clone(queue));
            }
        }
        self.sync_names(&flushed)
    }

    /// Puts a queue back on the list of those that wait for the disk.
    fn wait_on(&self, queue: Arc<ConsumeQueue>) {
        if !queue.dirty.swap(true, Ordering::Relaxed) {
            self.dirty.lock().unwrap_or_else(PoisonError::into_inner).push(queue);
        }
    }

    /// Flushes the names of these queues' new files.
    pub(crate) fn sync_names(&self, queues: &[Arc<ConsumeQueue>]) -> Result<(), Error> {
        let (mut dirs, mut unnamed) = (BTreeSet::new(), Vec::new());
        for queue in queues {
            if let Some((dir, files_end)) = queue.unnamed(&self.space) {
                // The directories of the queue and its topic may be new as well.
                dirs.extend(dir.ancestors().take(4).map(Path::to_owned));
                unnamed.push((queue, files_end));
            }
        }
        dirs.iter().try_for_each(|dir| self.sync_dir(dir))?;
        for (queue, files_end) in unnamed {
            queue.set_named(files_end);
        }
        Ok(())
    }

    /// Releases the windows of idle queues if another queue needed one.
    pub(crate) fn unmap_idle(&self) {
        if self.space.windows_wanted.swap(false, Ordering::Relaxed) {
            self.for_each(|queue| queue.unmap_if_idle());
        }
    }
}

/// Returns how many windows of queues may be mapped: what the kernel allows a process, less what everything else needs.
/// None on macOS and Windows, where queues are written and read with system calls.
fn window_limit() -> usize {
    const OTHERS: usize = 4_096;
    crate::os::synced_mappings_max().min(1 << 20).saturating_sub(OTHERS)
}
