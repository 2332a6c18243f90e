//! The topics of one broker: `config/topics.json` in memory.
//!
//! Reading a topic is one lookup without a lock. Changes go through one lock, increment the table's version and are
//! passed to a listener; [`TopicTable::save`] writes the file when it is called.
//! Mirrors `TopicConfigManager`, without static topics.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use compact_str::CompactString;
use papaya::Guard;
use parking_lot::{Mutex, MutexGuard};
use smallvec::SmallVec;
use tokio::sync::watch;

use self::provisional::{PROVISIONAL_MAX, Provisional};
use super::attributes;
use crate::broker::name;
use crate::broker::name::case::{self, Spellings};
use crate::broker::persist::{self, PersistError};
use crate::broker::stats::TopicStats;
use crate::broker::table_file::TableFile;
use crate::changed_names::ChangedNames;
use crate::clock::Clock;
use crate::collect::CollectTree as _;
use crate::os;
use crate::store::QueueSlot;
use crate::wire::body::data_version::DataVersion;
use crate::wire::body::topic::{TopicConfig, TopicConfigSerializeWrapper, perm};
use rmq_lite_text::{CodedText, coded};

mod caseless;
mod file;
pub(super) mod marks;
mod provisional;
pub(super) mod sorted;

/// Most topics of one broker; beyond it none is created.
pub const TOPICS_MAX: usize = 100_000;
/// Most queues of one topic.
pub const QUEUES_MAX: i32 = rmq_lite_admin::Admin::QUEUES_MAX;

/// What a broker's settings say about topics.
#[derive(Clone, Debug)]
pub struct TopicOptions {
    /// The file, `config/topics.json` below the store's root.
    pub path: PathBuf,
    /// Name of the cluster.
    pub cluster: String,
    /// Name of the broker.
    pub broker_name: String,
    /// Whether sending to an unknown topic creates it (`autoCreateTopicEnable`).
    pub auto_create: bool,
    /// Most queues of a topic created so (`defaultTopicQueueNums`).
    pub default_queue_nums: i32,
    /// Whether clients may use the topic named as the cluster (`clusterTopicEnable`).
    pub cluster_topic: bool,
    /// Whether clients may use the topic named as the broker (`brokerTopicEnable`).
    pub broker_topic: bool,
    /// The topic of message traces, if there is one (`msgTraceTopicName`).
    pub trace_topic: Option<String>,
    /// Queues of the topic from which POP revives messages (`reviveQueueNum`).
    pub revive_queue_nums: i32,
    /// Whether messages may ask for an exact time (`timerWheelEnable`).
    pub timer: bool,
}

/// A change to the table.
#[derive(Clone, Debug)]
pub enum Change {
    /// The topic was created or changed, or is no longer provisional.
    Put(Arc<TopicConfig>),
    /// The topic was deleted.
    Deleted(String),
}

/// A topic with its statistics and queues, which a send would otherwise look up by name in two more tables.
pub struct Topic {
    /// The configuration.
    pub config: Arc<TopicConfig>,
    /// Its statistics; filled when first needed.
    pub stats: OnceLock<Arc<TopicStats>>,
    queues: OnceLock<Box<[QueueSlot]>>,
    message_groups: HasMessageGroups,
    /// Sends that have left the choice of the queue to the broker.
    round_robin: AtomicUsize,
    /// The number of a change from which on the file has this configuration; set by the first send.
    saved_by: OnceLock<u64>,
    is_saved: AtomicBool,
    /// See [`marks::Marks`].
    marks: AtomicU8,
}

/// Whether messages of a topic have a message group; not set until somebody finds out.
pub type HasMessageGroups = Arc<OnceLock<AtomicBool>>;

impl Topic {
    fn new(config: Arc<TopicConfig>) -> Self {
        Self {
            config,
            stats: OnceLock::new(),
            queues: OnceLock::new(),
            message_groups: HasMessageGroups::default(),
            round_robin: AtomicUsize::new(0),
            saved_by: OnceLock::new(),
            is_saved: AtomicBool::new(false),
            marks: AtomicU8::new(0),
        }
    }

    /// Returns the store's slot for a queue; `None` if the topic has no such queue.
    pub fn queue(&self, queue_id: i32) -> Option<&QueueSlot> {
        let slots = self.queues.get_or_init(|| {
            let queues = self.config.write_queue_nums.max(self.config.read_queue_nums);
            (0..queues).map(|_| QueueSlot::default()).collect()
        });
        slots.get(usize::try_from(queue_id).ok()?)
    }

    /// Prefetches what a send to this queue reads. With thousands of topics, none of it is in the processor's cache.
    #[inline]
    pub(in crate::broker) fn prefetch(&self, queue_id: i32) {
        os::prefetch(&*self.config);
        if let Some(stats) = self.stats.get() {
            stats.prefetch();
        }
        // The send may still be refused, so it must not allocate the slots.
        if let Some(slot) = self.queues.get().and_then(|slots| slots.get(usize::try_from(queue_id).ok()?)) {
            slot.prefetch();
        }
    }
}

type Listener = Box<dyn Fn(&Change) + Send + Sync>;
type FirstUseListener = Box<dyn Fn(&TopicConfig) + Send + Sync>;

/// The topics of one broker.
///
/// Lock order: `state` is a leaf, except that `printed` is taken before it.
pub struct TopicTable {
    options: TopicOptions,
    clock: Clock,
    topics: papaya::HashMap<CompactString, Topic, foldhash::fast::RandomState>,
    /// The system topics whose names depend on the settings.
    own_names: [String; 3],
    auto_create: AtomicBool,
    state: Mutex<State>,
    /// Number of provisional topics, so that [`TopicTable::confirm`] costs one load while there are none.
    provisional: AtomicUsize,
    /// Number of changes, and how many of them the file has.
    changes: AtomicU64,
    saved: watch::Sender<u64>,
    /// The topics as text, as the file has them; locked while the file is written.
    printed: Mutex<TableFile>,
    listener: OnceLock<Listener>,
    first_use_listener: OnceLock<FirstUseListener>,
}

#[derive(Default)]
struct State {
    version: DataVersion,
    provisional: HashMap<String, Provisional>,
    /// When a topic was created, in milliseconds; kept as long as `deleted`.
    created: HashMap<String, i64>,
    /// When a topic was deleted, in milliseconds.
    deleted: HashMap<String, i64>,
    /// Topics that were created, changed or deleted since they were last printed.
    unprinted: HashSet<String>,
    /// The same since a Raft leader last replicated them.
    unpublished: ChangedNames,
    /// Set if the volume of the queues ignores case: their directory, and the topics' names.
    caseless: Option<(PathBuf, Spellings)>,
    sorted: sorted::Cache,
}

impl State {
    fn mark_changed(&mut self, topic: &str) {
        self.unprinted.insert(topic.to_owned());
        self.unpublished.insert(topic);
        self.sorted.mark_changed(topic);
    }
}

impl TopicTable {
    /// Reads the table; the broker's own topics are in it even if the file lacks them.
    pub fn load(options: TopicOptions, clock: Clock) -> Result<Self, PersistError> {
        let saved: Option<TopicConfigSerializeWrapper> = persist::load(&options.path)?;
        // The table of a fresh broker is not in the file yet.
        let changes = AtomicU64::new(u64::from(saved.is_none()));
        let saved = saved.unwrap_or_default();
        let topics = papaya::HashMap::<CompactString, Topic, _>::default();
        for config in own_topics(&options) {
            topics.pin().insert(config.topic_name.as_str().into(), Topic::new(Arc::new(config)));
        }
        for (topic, mut config) in saved.topic_config_table {
            if let Err(problem) = name::validate_kept_topic(&topic) {
                tracing::warn!(file = %options.path.display(), "skipped an invalid topic: {problem}");
                continue;
            }
            config.topic_name.clone_from(&topic);
            topics.pin().insert(topic.into(), Topic::new(Arc::new(config)));
        }
        let unprinted = topics.pin().keys().map(ToString::to_string).collect();
        Ok(Self {
            auto_create: AtomicBool::new(options.auto_create),
            own_names: name::own_topics(&options.cluster, &options.broker_name),
            options,
            clock,
            topics,
            state: Mutex::new(State { version: saved.data_version, unprinted, ..State::default() }),
            provisional: AtomicUsize::new(0),
            changes,
            saved: watch::Sender::new(0),
            printed: Mutex::default(),
            listener: OnceLock::new(),
            first_use_listener: OnceLock::new(),
        })
    }

    /// Sets the listener that the thread of each change calls; it must not wait. Only the first listener counts.
    pub fn on_change(&self, listener: impl Fn(&Change) + Send + Sync + 'static) {
        let _ = self.listener.set(Box::new(listener));
    }

    /// Sets the listener for topics that a client's use creates; it must not wait. Only the first listener counts.
    pub(crate) fn on_first_use(&self, listener: impl Fn(&TopicConfig) + Send + Sync + 'static) {
        let _ = self.first_use_listener.set(Box::new(listener));
    }

    fn tell_first_use(&self, config: &TopicConfig) {
        if let Some(listener) = self.first_use_listener.get() {
            listener(config);
        }
    }

    /// Allows or forbids that sending creates topics, from now on.
    pub fn set_auto_create(&self, allowed: bool) {
        self.auto_create.store(allowed, Ordering::Relaxed);
    }

    /// Sets the queues of the topic that new ones inherit from; creates it if it is missing and sends may create any.
    ///
    /// On the reference it keeps the queues of the first start.
    pub fn set_default_queue_nums(&self, queue_nums: i32) {
        let state = self.state.lock();
        let known = self.get(name::AUTO_CREATE_TOPIC);
        let config = match known.as_deref() {
            Some(known) if (known.read_queue_nums, known.write_queue_nums) == (queue_nums, queue_nums) => {
                return;
            }
            Some(known) => TopicConfig {
                read_queue_nums: queue_nums,
                write_queue_nums: queue_nums,
                ..TopicConfig::clone(known)
            },
            None if self.auto_create.load(Ordering::Relaxed) => auto_create_topic(queue_nums),
            None => return,
        };
        self.put(state, config);
    }

    /// Returns a topic, also a provisional one.
    #[inline]
    pub fn get(&self, topic: &str) -> Option<Arc<TopicConfig>> {
        self.topics.pin().get(topic).map(|known| known.config.clone())
    }

    /// Prefetches the configurations of these topics.
    pub(in crate::broker) fn prefetch(&self, topics: &[&str]) {
        let all = self.topics.pin();
        let configs = topics.iter().filter_map(|topic| Some(&*all.get(*topic)?.config));
        let configs: SmallVec<[_; 8]> = configs.inspect(|config| os::prefetch(*config)).collect();
        configs.iter().for_each(|config| os::prefetch(config.topic_name.as_str()));
    }

    /// Returns what is known of a topic's message groups, for as long as the topic is not deleted.
    pub fn message_groups(&self, topic: &str) -> Option<HasMessageGroups> {
        self.topics.pin().get(topic).map(|known| known.message_groups.clone())
    }

    /// Returns the queue for a send that names none, round robin as Apache's proxy does for gRPC clients.
    pub(crate) fn next_queue(&self, config: &TopicConfig) -> i32 {
        let topics = self.topics.pin();
        let turn = topics.get(&*config.topic_name).map(|it| it.round_robin.fetch_add(1, Ordering::Relaxed));
        (turn.unwrap_or(0) % config.write_queue_nums.max(1) as usize) as i32
    }

    /// Returns the guard that keeps topics found by [`TopicTable::find`] in memory.
    pub fn guard(&self) -> impl Guard + '_ {
        self.topics.guard()
    }

    /// Returns a topic without counting a reference, which the threads of all connections would write to for each
    /// message. Finds nothing while there are provisional topics, because these expire unless a reference is counted.
    #[inline]
    pub fn find<'a>(&self, topic: &str, guard: &'a impl Guard) -> Option<&'a Topic> {
        if self.provisional.load(Ordering::Acquire) != 0 {
            return None;
        }
        self.topics.get(topic, guard)
    }

    fn all_locked(&self, state: &State) -> Vec<Arc<TopicConfig>> {
        let topics = self.topics.pin();
        let real = topics.iter().filter(|(topic, _)| !state.provisional.contains_key(&***topic));
        let mut all: Vec<_> = real.map(|(_, topic)| topic.config.clone()).collect();
        all.sort_unstable_by(|one, other| one.topic_name.cmp(&other.topic_name));
        all
    }

    /// Returns the topics that were created in the last minutes and those that were deleted, each with its time.
    pub(crate) fn created_and_deleted(&self) -> (HashMap<String, i64>, HashMap<String, i64>) {
        let state = self.state.lock();
        (state.created.clone(), state.deleted.clone())
    }

    /// Returns the version of the table, which grows with every change.
    pub fn data_version(&self) -> DataVersion {
        self.state.lock().version
    }

    /// Returns the table as it goes into the file and to a slave: every topic, and their common version.
    pub fn snapshot(&self) -> TopicConfigSerializeWrapper {
        let state = self.state.lock();
        let all = self.all_locked(&state);
        let table = all.iter().map(|config| (config.topic_name.clone(), TopicConfig::clone(config)));
        TopicConfigSerializeWrapper { data_version: state.version, topic_config_table: table.collect_tree() }
    }

    /// Returns the topics that have changed since the last call, `None` for each deleted one; `None` if any may have changed.
    pub(crate) fn take_changed(&self) -> Option<Vec<(String, Option<Arc<TopicConfig>>)>> {
        let state = &mut *self.state.lock();
        let names = state.unpublished.take()?;
        let current = |topic: String| {
            let config = self.get(&topic).filter(|_| !state.provisional.contains_key(&topic));
            (topic, config)
        };
        Some(names.into_iter().map(current).collect())
    }

    /// Increments the version without a changed topic, because NameServers ignore a table whose version they know.
    pub fn touch(&self) {
        self.count_change(&mut self.state.lock());
    }

    /// Says whether the system owns this topic: it can be neither changed nor deleted.
    pub fn is_system(&self, topic: &str) -> bool {
        name::is_system_topic(topic)
            || self.own_names.iter().any(|own| own == topic)
            || self.options.trace_topic.as_deref() == Some(topic)
    }

    /// Creates a topic for a send, if its default topic allows that (`createTopicInSendMessageMethod`).
    ///
    /// Refuses when the default topic is unknown or cannot be inherited from, when the name is illegal, and beyond
    /// [`TOPICS_MAX`].
    pub fn create_in_send(
        &self,
        default_topic: &str,
        topic: &str,
        client_queue_nums: i32,
    ) -> Option<Arc<TopicConfig>> {
        let config = self.inherited(default_topic, topic, client_queue_nums)?;
        let is_new = self.get(topic).is_none();
        self.create_if_absent(config, true).inspect(|config| {
            if is_new {
                self.tell_first_use(config);
            }
        })
    }

    /// Creates a topic for the broker's own use (`createTopicInSendMessageBackMethod`), or changes its `order`.
    ///
    /// Refuses an illegal name and any beyond [`TOPICS_MAX`].
    pub fn create_internal(
        &self,
        topic: &str,
        queue_nums: i32,
        perm: i32,
        order: bool,
    ) -> Option<Arc<TopicConfig>> {
        if let Some(known) = self.get(topic) {
            self.confirm(topic);
            if known.order == order {
                return Some(known);
            }
            let state = self.state.lock();
            // Read again under the lock, so that no administrator's change is lost. If the topic is deleted by now, it is
            // created again as it was.
            let known = self.get(topic).unwrap_or(known);
            let config = TopicConfig { order, ..TopicConfig::clone(&known) };
            return Some(self.put(state, config));
        }
        self.create_if_absent(TopicConfig { order, ..TopicConfig::new(topic, queue_nums, perm) }, false)
    }

    fn create_if_absent(&self, config: TopicConfig, is_first_use: bool) -> Option<Arc<TopicConfig>> {
        if name::validate_kept_topic(&config.topic_name).is_err() {
            return None;
        }
        let mut state = self.state.lock();
        if let Some(known) = self.get(&config.topic_name) {
            drop(state);
            self.confirm(&known.topic_name);
            return Some(known);
        }
        if self.topics.len() >= TOPICS_MAX {
            tracing::warn!(
                topic = config.topic_name,
                "cannot create the topic: the limit of {TOPICS_MAX} topics is reached"
            );
            return None;
        }
        if let Err(problem) = self.check_case_locked(&state, &config.topic_name) {
            tracing::warn!("cannot create the topic: {problem}");
            return None;
        }
        tracing::info!(topic = config.topic_name, queues = config.write_queue_nums, "topic created");
        let config = Arc::new(config);
        self.put_locked(&mut state, std::slice::from_ref(&config));
        if is_first_use {
            self.mark(&config.topic_name, marks::Marks::FIRST_USE);
        }
        drop(state);
        self.tell(&Change::Put(config.clone()));
        Some(config)
    }

    /// Makes the configuration that a new topic inherits.
    fn inherited(&self, default_topic: &str, topic: &str, queue_nums: i32) -> Option<TopicConfig> {
        if default_topic == name::AUTO_CREATE_TOPIC && !self.auto_create.load(Ordering::Relaxed) {
            return None;
        }
        let default = self.get(default_topic).filter(|default| default.perm & perm::INHERIT != 0)?;
        let queue_nums = queue_nums.min(default.write_queue_nums).max(0);
        Some(TopicConfig {
            topic_filter_type: default.topic_filter_type,
            ..TopicConfig::new(topic, queue_nums, default.perm & !perm::INHERIT)
        })
    }

    /// Creates or changes a topic as an administrator orders; the attributes' keys carry `+` or `-`.
    ///
    /// Says whether anything has changed. Refuses an invalid configuration with the text for the remark.
    pub fn update(&self, wanted: TopicConfig) -> Result<bool, String> {
        self.update_all(vec![wanted])
    }

    /// As [`TopicTable::update`] for several topics: all of them or none.
    pub fn update_all(&self, wanted: Vec<TopicConfig>) -> Result<bool, String> {
        let count = wanted.len();
        Ok(self.apply(wanted)?.len() < count)
    }

    /// As [`TopicTable::update_all`], with a coded error. Returns the names of the unchanged topics.
    pub(crate) fn apply(&self, wanted: Vec<TopicConfig>) -> Result<Vec<String>, CodedText> {
        let mut state = self.state.lock();
        let (mut changed, mut unchanged) = (Vec::new(), Vec::new());
        if state.caseless.is_some() {
            case::check_distinct("topic", wanted.iter().map(|wanted| &*wanted.topic_name))?;
        }
        for wanted in wanted {
            check(&wanted)?;
            self.check_case_locked(&state, &wanted.topic_name)?;
            let current = self.get(&wanted.topic_name);
            if current.is_none() && self.topics.len() + changed.len() >= TOPICS_MAX {
                return Err(coded!(
                    "too-many-topics",
                    "the limit of {max} topics is reached; delete unused topics first",
                    max = TOPICS_MAX
                ));
            }
            let provisional = state.provisional.contains_key(&wanted.topic_name);
            let known = current.as_ref().filter(|_| !provisional);
            let attributes = attributes::alter(known.map(|known| &known.attributes), &wanted.attributes)?;
            let config = TopicConfig { attributes, ..wanted };
            if known.is_none_or(|known| **known != config) {
                changed.push(Arc::new(config));
            } else {
                unchanged.push(config.topic_name);
            }
        }
        if !changed.is_empty() {
            self.put_locked(&mut state, &changed);
        }
        drop(state);
        for config in changed {
            self.tell(&Change::Put(config));
        }
        Ok(unchanged)
    }

    /// Marks topics as ordered, as a NameServer says (`updateOrderTopicConfig`).
    pub fn set_ordered<'a>(&self, topics: impl IntoIterator<Item = &'a str>) {
        for topic in topics {
            let state = self.state.lock();
            if let Some(known) = self.get(topic).filter(|known| !known.order) {
                self.put(state, TopicConfig { order: true, ..TopicConfig::clone(&known) });
            }
        }
    }

    /// Takes over a whole table, such as a master's, and drops the topics that are not in it.
    ///
    /// Attributes come without signs here, as they are stored.
    pub fn replace(&self, table: TopicConfigSerializeWrapper) {
        let state = self.state.lock();
        let (mut put, mut gone) = (Vec::new(), Vec::new());
        for (topic, mut config) in table.topic_config_table {
            if name::validate_kept_topic(&topic).is_ok() {
                config.topic_name = topic;
                put.push(Arc::new(config));
            }
        }
        let wanted: HashSet<&str> = put.iter().map(|config| &*config.topic_name).collect();
        for topic in self.topics.pin().keys().filter(|topic| !wanted.contains(&***topic)) {
            gone.push(topic.to_string());
        }
        put.retain(|config| self.get(&config.topic_name).is_none_or(|known| known != *config));
        self.copy_locked(state, put, gone, Some(table.data_version));
    }

    /// Takes over a Raft leader's changes. Topics of the system stay, because the configuration here may ask for them.
    pub(crate) fn copy(&self, put: Vec<Arc<TopicConfig>>, removed: &[&str]) {
        let gone = removed.iter().filter(|topic| !self.is_system(topic)).map(ToString::to_string).collect();
        self.copy_locked(self.state.lock(), put, gone, None);
    }

    fn copy_locked(
        &self,
        mut state: MutexGuard<'_, State>,
        put: Vec<Arc<TopicConfig>>,
        gone: Vec<String>,
        version: Option<DataVersion>,
    ) {
        for topic in &gone {
            self.topics.pin().remove(&**topic);
            state.provisional.remove(topic);
            state.mark_changed(topic);
        }
        self.put_locked(&mut state, &put);
        state.version = version.unwrap_or(state.version);
        drop(state);
        put.into_iter()
            .map(Change::Put)
            .chain(gone.into_iter().map(Change::Deleted))
            .for_each(|c| self.tell(&c));
    }

    /// Deletes a topic and returns it. For some minutes a client that asks for it does not create it again.
    pub fn delete(&self, topic: &str) -> Option<Arc<TopicConfig>> {
        let mut state = self.state.lock();
        let gone = self.get(topic)?;
        self.topics.pin().remove(topic);
        state.deleted.insert(topic.to_owned(), self.clock.now_ms());
        if state.provisional.remove(topic).is_some() {
            self.provisional.store(state.provisional.len(), Ordering::Release);
            return Some(gone);
        }
        state.mark_changed(topic);
        self.count_change(&mut state);
        drop(state);
        tracing::info!(topic, "topic deleted");
        self.tell(&Change::Deleted(topic.to_owned()));
        Some(gone)
    }

    /// Puts these topics into the table as they are, with attributes as they are stored.
    pub fn put_all(&self, configs: impl IntoIterator<Item = Arc<TopicConfig>>) {
        let configs: Vec<_> = configs.into_iter().collect();
        self.put_locked(&mut self.state.lock(), &configs);
        configs.into_iter().map(Change::Put).for_each(|change| self.tell(&change));
    }

    /// Forgets the topics for which `stays` is false, and returns their names. Clients that still have their routes find them
    /// for a minute, as provisional topics with as many queues and no other settings.
    pub fn forget(&self, stays: &dyn Fn(&str) -> bool) -> Vec<String> {
        let since_ms = self.clock.interval_ms();
        let mut state = self.state.lock();
        let topics = self.topics.pin();
        // These times may lie in the future of a clock that was taken back.
        state.created.clear();
        state.deleted.clear();
        state.provisional.retain(|topic, _| topics.contains_key(&**topic));
        let gone: Vec<Arc<TopicConfig>> =
            self.all_locked(&state).into_iter().filter(|config| !stays(&config.topic_name)).collect();
        for config in &gone {
            let name = &config.topic_name;
            state.mark_changed(name);
            if name.starts_with('%') || state.provisional.len() >= PROVISIONAL_MAX {
                topics.remove(&**name);
                continue;
            }
            let queues = config.write_queue_nums.max(config.read_queue_nums);
            let config = TopicConfig::new(name.clone(), queues, perm::READ | perm::WRITE);
            topics.insert(name.as_str().into(), Topic::on_first_use(Arc::new(config)));
            state.provisional.insert(name.clone(), Provisional { since_ms, is_requested: false });
        }
        self.provisional.store(state.provisional.len(), Ordering::Release);
        self.count_change(&mut state);
        gone.iter().map(|config| config.topic_name.clone()).collect()
    }

    fn put(&self, mut state: MutexGuard<'_, State>, config: TopicConfig) -> Arc<TopicConfig> {
        let config = Arc::new(config);
        self.put_locked(&mut state, std::slice::from_ref(&config));
        drop(state);
        self.tell(&Change::Put(config.clone()));
        config
    }

    fn put_locked(&self, state: &mut State, configs: &[Arc<TopicConfig>]) {
        let topics = self.topics.pin();
        for config in configs {
            state.deleted.remove(&config.topic_name);
            if state.provisional.remove(&config.topic_name).is_some()
                || !topics.contains_key(&*config.topic_name)
            {
                state.created.insert(config.topic_name.clone(), self.clock.now_ms());
            }
            state.mark_changed(&config.topic_name);
            self.record_spelling(state, &config.topic_name);
            let message_groups = self.message_groups(&config.topic_name).unwrap_or_default();
            let topic = Topic { message_groups, ..Topic::new(config.clone()) };
            topics.insert(config.topic_name.as_str().into(), topic);
        }
        self.provisional.store(state.provisional.len(), Ordering::Release);
        self.count_change(state);
    }

    fn count_change(&self, state: &mut State) {
        state.version = state.version.next(self.clock.now_ms());
        self.changes.fetch_add(1, Ordering::Release);
    }

    fn tell(&self, change: &Change) {
        if let Some(listener) = self.listener.get() {
            listener(change);
        }
    }
}

/// Refuses an invalid configuration with the text for the remark.
fn check(config: &TopicConfig) -> Result<(), CodedText> {
    name::check_topic(&config.topic_name)?;
    for (what, nums) in
        [("readQueueNums", config.read_queue_nums), ("writeQueueNums", config.write_queue_nums)]
    {
        if !(0..=QUEUES_MAX).contains(&nums) {
            return Err(coded!(
                "queue-count-out-of-range",
                "{field} must be between 0 and {max}, not {count}",
                field = what,
                max = QUEUES_MAX,
                count = nums
            ));
        }
    }
    if config.perm & !perm::ALL != 0 {
        return Err(coded!(
            "permission-invalid",
            "perm must be a combination of the bits 1, 2, 4 and 8, not {perm}",
            perm = config.perm
        ));
    }
    Ok(())
}

/// Returns the topic from which topics that are created by sends inherit.
fn auto_create_topic(queue_nums: i32) -> TopicConfig {
    TopicConfig::new(name::AUTO_CREATE_TOPIC, queue_nums, perm::INHERIT | perm::READ | perm::WRITE)
}

/// Lists the topics that every broker has (`TopicConfigManager.init`).
fn own_topics(options: &TopicOptions) -> Vec<TopicConfig> {
    const OPEN: i32 = perm::READ | perm::WRITE;
    let usable = |usable: bool| if usable { perm::INHERIT | OPEN } else { perm::INHERIT };
    let [cluster, broker_name, reply] = name::own_topics(&options.cluster, &options.broker_name);
    let mut own = vec![
        TopicConfig::new(name::SELF_TEST_TOPIC, 1, OPEN),
        TopicConfig::new(name::BENCHMARK_TOPIC, 1024, OPEN),
        TopicConfig::new(cluster, 16, usable(options.cluster_topic)),
        TopicConfig::new(broker_name, 1, usable(options.broker_topic)),
        TopicConfig::new(name::OFFSET_MOVED_EVENT, 1, OPEN),
        // One queue per delay level.
        TopicConfig::new(name::SCHEDULE_TOPIC, 18, OPEN),
        TopicConfig::new(reply, 1, OPEN),
        TopicConfig::new(format!("rmq_sys_REVIVE_LOG_{}", options.cluster), options.revive_queue_nums, OPEN),
        TopicConfig::new(format!("rmq_sys_SYNC_BROKER_MEMBER_{}", options.broker_name), 1, perm::INHERIT),
        TopicConfig::new(name::TRANS_HALF_TOPIC, 1, OPEN),
        TopicConfig::new(name::TRANS_OP_HALF_TOPIC, 1, OPEN),
    ];
    if options.auto_create {
        own.push(auto_create_topic(options.default_queue_nums));
    }
    if options.timer {
        own.push(TopicConfig::new(name::TIMER_TOPIC, 1, OPEN));
    }
    own.extend(options.trace_topic.as_deref().map(|trace| TopicConfig::new(trace, 1, OPEN)));
    own
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefetch_allocates_no_queue_slots() {
        let topic = Topic::new(Arc::new(TopicConfig { write_queue_nums: 8, ..TopicConfig::default() }));
        for queue_id in [-1, 0, i32::MAX] {
            topic.prefetch(queue_id);
        }
        assert!(topic.queues.get().is_none());
    }
}
