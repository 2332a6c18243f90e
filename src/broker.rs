//! One broker: its parts, and the order in which they start and stop.
//!
//! Requests come in through [`routes`], with one handler per code in the file of its family. The broker registers at
//! NameServers over the wire ([`register`]), even at one in its own process. The one exception is
//! [`crate::namesrv::Neighbour`]: through it a NameServer in the same process asks for a topic that does not exist yet,
//! and for the address at which a client reaches the broker. Mirrors `BrokerController`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::time::Duration;

use arc_swap::{ArcSwap, Guard};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, Semaphore};

use crate::clock::Clock;
use crate::collect::CollectTree as _;
use crate::config::NextStart;
use crate::config::keys::{self, BrokerKeys};
use crate::faults::Faults;
use crate::ha::HaOptions;
use crate::ha::master::Master;
use crate::ha::slave::Replica;
use crate::lifecycle::Lifecycle;
use crate::namesrv::unsupported::UnsupportedRequests;
use crate::raft::Member;
use crate::remoting::delivery::note_woken_consumer;
pub use crate::store::persist;
use crate::store::{self, MessageStore, PhysicalOffset, QueueOffset, StoreOptions};
use crate::wire::body::topic::TopicConfig;

pub(crate) mod access;
pub(crate) mod admin;
mod assertions;
mod bulk;
mod chaos;
mod cleanup;
pub mod client;
mod compaction;
mod consume_stats;
pub(crate) mod delay;
pub(crate) mod diagnosis;
pub mod dledger;
pub mod doctor;
pub mod event;
mod faulty;
pub mod filter;
mod first_use;
mod fit;
pub mod group;
pub(crate) mod held_queues;
mod hidden_records;
pub(crate) mod idle;
mod inner;
pub(crate) mod intervention;
pub mod lag;
#[cfg(feature = "cli")]
mod lessons;
pub(crate) mod lite;
mod lmq;
pub mod message;
mod moved;
pub mod name;
mod name_index;
pub mod offset;
mod offset_overflows;
pub mod outstanding;
mod paging;
pub(crate) mod pop;
mod priority;
mod pull;
mod put;
mod refusal;
pub mod register;
mod rejected_reads;
pub mod requests;
pub mod reset;
pub(crate) mod retry;
mod returning;
mod role;
pub mod routes;
mod runtime;
pub(crate) mod security_summary;
mod selection;
pub(crate) mod send;
mod service;
mod settings;
mod slave;
pub mod snapshot;
pub mod stats;
pub(crate) mod strict;
mod table_file;
mod table_version;
#[cfg(test)]
pub(crate) mod tests;
pub mod topic;
pub(crate) mod transaction;
pub mod unanswered;

use access::{ACL_FILE, Access, SharedAccess};
use client::order_lock::QueueLocks;
use client::{Consumers, Producers};
use delay::schedule::Schedule;
use delay::timer::Timers;
use filter::FilterCache;
use filter::data::ConsumerFilters;
use group::SubscriptionGroupTable;
pub(crate) use message::pending::counts::{Overdue, Scheduled};
pub use message::pending::{DelayedMessage, HalfMessage, Pending, PendingPage, Waiting};
#[allow(deprecated)]
pub use moved::{address, hold, order_lock, saving, timeline};
use offset::ConsumerOffsets;
use pop::Pop;
use pull::hold::PullHold;
use register::Registration;
use register::address::Address;
use rmq_lite_text::{CodedText, coded};
use role::Role;
pub(crate) use runtime::{CONSOLE_PORT_KEY, USER_PUT_RATES_KEY};
pub use runtime::{GRPC_PORT_KEY, REFUSAL_KEY};
use settings::InForce;
pub use settings::can_start;
use settings::saving::{Saving, Unsaved};
use slave::Slave;
use stats::Stats;
use topic::{Change, TopicOptions, TopicTable, perm};
use transaction::Transactions;

/// Period of housekeeping, which closes silent clients and drops topics that stayed provisional.
const HOUSEKEEPING: Duration = Duration::from_secs(5);

/// The broker's configuration files.
const TOPICS_FILE: &str = "topics.json";
const GROUPS_FILE: &str = "subscriptionGroup.json";
pub(crate) const OFFSETS_FILE: &str = "consumerOffset.json";
pub(crate) const DELAYS_FILE: &str = "delayOffset.json";
const FILTERS_FILE: &str = "consumerFilter.json";
const REQUEST_MODES_FILE: &str = "messageRequestMode.json";
const ORDERS_FILE: &str = "consumerOrderInfo.json";
const TIMERS_FILE: &str = "timercheck";

/// What a broker is built from, beside its store.
pub struct BrokerOptions {
    /// Its configuration.
    pub keys: BrokerKeys,
    /// Where its JSON configuration files are (`<storePathRootDir>/config`).
    pub config_dir: PathBuf,
    /// The file that UPDATE_BROKER_CONFIG rewrites.
    pub config_file: PathBuf,
    /// NameServers to register at, `host:port`.
    pub name_servers: Vec<String>,
    /// The address that it registers and gives to clients.
    pub address: Address,
    /// Port of its replication service, for registration.
    pub ha_port: u16,
    /// Port of the gRPC endpoint over it, if there is one.
    pub grpc_port: Option<u16>,
    /// Whether only administrators and sends create topics, and route requests do not.
    pub strict_topics: bool,
    /// Says what the next start thinks of a changed configuration file.
    pub next_start: NextStart,
    /// Its part in a Raft group, whose store it is built on.
    pub member: Option<Arc<Member>>,
}

/// A running broker.
///
/// The locks of its parts are leaves: no part calls another one while it holds its own lock. `docs/design.md` lists the
/// exceptions.
pub struct Broker {
    clock: Clock,
    faults: Faults,
    access: Access,
    store: Arc<MessageStore>,
    topics: TopicTable,
    groups: SubscriptionGroupTable,
    offsets: ConsumerOffsets,
    level_counts: delay::level_counts::LevelCounts,
    consumers: Consumers,
    consumer_filters: ConsumerFilters,
    filter_cache: FilterCache,
    producers: Producers,
    requesters: client::Requesters,
    hold: Arc<PullHold>,
    locks: QueueLocks,
    pop: Arc<Pop>,
    lite: Arc<lite::Lite>,
    schedule: Arc<Schedule>,
    timers: Arc<Timers>,
    transactions: Transactions,
    compaction: Arc<compaction::Compaction>,
    due: unanswered::Due,
    stats: Stats,
    events: Arc<event::Events>,
    doctor: doctor::Records,
    rejected_reads: rejected_reads::RejectedReads,
    offset_overflows: offset_overflows::OffsetOverflows,
    requests: requests::Requests,
    long_queries: Arc<Semaphore>,
    snapshots: Arc<snapshot::Snapshots>,
    registration: Arc<Registration>,
    /// Writes only `topics.json`, because senders wait for that file.
    topics_saving: Saving,
    /// Writes all other configuration files.
    saving: Saving,
    /// Held while those are written: by their thread, or by a reset.
    writing_files: Mutex<()>,
    /// Held while dead letters are sent again, so that none is sent twice.
    resending: Mutex<()>,
    resent_letters: retry::resent::ResentCache,
    /// Held for reading while a message is copied to another topic, and for writing while all messages are forgotten.
    copying: RwLock<()>,
    /// Sends the log to slaves; a slave may have slaves of its own.
    ha: Arc<Master>,
    role: Role,
    config_file: PathBuf,
    next_start: NextStart,
    /// The configuration as administrators have set it; [`Broker::keys`] returns the one in force.
    configured: ArcSwap<settings::Configured>,
    /// Held while a change of the configuration is written and put in force, so that changes do not mix.
    configuring: Mutex<()>,
    keys: ArcSwap<InForce>,
    address: ArcSwap<Address>,
    config_dir: PathBuf,
    ha_port: u16,
    grpc_port: Option<u16>,
    console_port: std::sync::OnceLock<u16>,
    strict_topics: bool,
    conveniences: Arc<strict::Conveniences>,
    first_use: Arc<first_use::FirstUse>,
    unsupported: UnsupportedRequests,
    stopping: AtomicBool,
    stopped_saving: AtomicBool,
    /// Notified when `stopped_saving` is set.
    saving_stopped: Notify,
    unique_key_prefix: [u8; 10],
    unique_key_counter: AtomicU16,
}

impl Broker {
    /// Builds a broker on an opened store and loads its configuration files.
    pub fn new(
        options: BrokerOptions,
        store: Arc<MessageStore>,
        clock: Clock,
        faults: Faults,
    ) -> Result<Arc<Self>, persist::PersistError> {
        let settings = crate::config::acl_settings(&options.keys, &[], Some(&options.config_file));
        let access = SharedAccess::new(settings.map_err(access::unusable)?, &clock, false).for_broker();
        Self::with_access(options, access, Arc::default(), store, clock, faults)
    }

    /// Like [`Broker::new`], with the access control and the snapshots of a server.
    pub(crate) fn with_access(
        options: BrokerOptions,
        access: Access,
        snapshots: Arc<snapshot::Snapshots>,
        store: Arc<MessageStore>,
        clock: Clock,
        faults: Faults,
    ) -> Result<Arc<Self>, persist::PersistError> {
        access.load(&options.config_dir)?;
        let keys = options.keys;
        let mut unique_key_prefix = [127, 0, 0, 1, 0, 0, 0, 0, 0, 0];
        unique_key_prefix[4..6].copy_from_slice(&(std::process::id() as u16).to_be_bytes());
        unique_key_prefix[6..].copy_from_slice(&fastrand::u32(..).to_be_bytes());
        let ha_options = ha_options(&keys);
        let gap_bytes = i64::from(keys.ha_max_gap_not_in_sync);
        let role = match &options.member {
            Some(member) => Role::of(member.clone()),
            None if keys.broker_role == keys::BrokerRole::Slave => {
                store.forbid_puts(Some(crate::store::reason::SLAVE.as_str()));
                let master = keys.ha_master_address.clone();
                let fixed = master.is_some();
                let replica = Replica::new(store.clone(), clock.clone(), ha_options, master);
                Role::Slave(Arc::new(Slave::new(Arc::new(replica), fixed)))
            }
            None => Role::Master,
        };
        let conveniences = Arc::new(strict::Conveniences::new(&keys, options.strict_topics));
        let broker = Self {
            ha: Arc::new(Master::new(store.clone(), clock.clone(), faults.clone(), ha_options, gap_bytes)),
            role,
            topics: TopicTable::load(topic_options(&keys, &options.config_dir), clock.clone())?,
            groups: SubscriptionGroupTable::load(options.config_dir.join(GROUPS_FILE), clock.clone())?,
            offsets: ConsumerOffsets::default(),
            level_counts: delay::level_counts::LevelCounts::default(),
            consumers: Consumers::default(),
            consumer_filters: ConsumerFilters::load(&options.config_dir, clock.now_ms())?,
            filter_cache: FilterCache::default(),
            producers: Producers::default(),
            requesters: client::Requesters::default(),
            hold: Arc::default(),
            lite: Arc::default(),
            locks: if store.max_physical_offset().0 > 0 {
                QueueLocks::of_former_members(clock.interval_ms())
            } else {
                QueueLocks::default()
            }
            .with_clock(clock.clone()),
            timers: Arc::new(Timers::load(&keys, &options.config_dir, &store).map_err(|cause| {
                let path = options.config_dir.join(TIMERS_FILE);
                persist::PersistError::Io { action: "read", path, cause }
            })?),
            pop: Arc::new(Pop::load(&options.config_dir, &keys.broker_cluster_name, keys.revive_queue_num)?),
            schedule: Arc::new(Schedule::load(
                options.config_dir.join(DELAYS_FILE),
                &keys.delay_levels_ms(),
                &store,
            )?),
            transactions: Transactions::default(),
            compaction: Arc::default(),
            first_use: Arc::new(first_use::FirstUse::new(clock.clone(), conveniences.clone())),
            conveniences,
            unsupported: UnsupportedRequests::default(),
            due: unanswered::Due::default(),
            stats: Stats::new(&keys.broker_cluster_name, &keys.broker_name, clock.now_ms())
                .counted_from(clock.liveness_ms()),
            events: Arc::new(event::Events::new(&store)),
            doctor: doctor::Records::default(),
            rejected_reads: rejected_reads::RejectedReads::default(),
            offset_overflows: offset_overflows::OffsetOverflows::default(),
            requests: requests::Requests::default(),
            long_queries: Arc::new(Semaphore::new(message::query::LONG_QUERIES_MAX)),
            snapshots,
            registration: Arc::new(Registration::new(options.name_servers)),
            topics_saving: Saving::new(options.member.clone()).deferred(store.is_temporary()),
            saving: Saving::new(options.member).deferred(store.is_temporary()),
            writing_files: Mutex::default(),
            resending: Mutex::default(),
            resent_letters: retry::resent::ResentCache::default(),
            copying: RwLock::default(),
            address: ArcSwap::from_pointee(options.address),
            config_file: options.config_file,
            next_start: options.next_start,
            configured: ArcSwap::from_pointee(settings::Configured::new(keys.clone(), clock.now_ms())),
            configuring: Mutex::default(),
            keys: ArcSwap::from_pointee(InForce::new(keys)),
            config_dir: options.config_dir,
            ha_port: options.ha_port,
            grpc_port: options.grpc_port,
            console_port: std::sync::OnceLock::new(),
            strict_topics: options.strict_topics,
            stopping: AtomicBool::new(false),
            stopped_saving: AtomicBool::new(false),
            saving_stopped: Notify::new(),
            unique_key_prefix,
            unique_key_counter: AtomicU16::new(0),
            clock,
            faults,
            access,
            store,
        };
        let (first_use, conveniences) = (broker.first_use.clone(), broker.conveniences.clone());
        broker.topics.on_first_use(move |config| first_use.topic_created(config));
        broker.groups.admit_with(move |group, is_first_use| conveniences.admit_group(group, is_first_use));
        broker.guard_replication();
        broker.detect_caseless_volume();
        if !broker.is_slave() {
            broker.follow_default_queue_nums();
        }
        broker.offsets.load(&broker.config_dir, &broker.store)?;
        if matches!(broker.role, Role::Master) {
            broker.guard_interrupted_replacement();
            let loaded = broker.offsets.version();
            broker.offsets.trim_deleted(&broker.store);
            if broker.offsets.version() != loaded {
                broker.offsets.save(&broker.config_dir.join(OFFSETS_FILE), &broker.store)?;
            }
        } else {
            broker.abandon_interrupted_replacement()?;
        }
        let known_until = broker.slave().map(|slave| slave.load_topics_at(&broker));
        broker.adopt_topics_of_the_store(known_until.unwrap_or_default());
        broker.events.observe_from(broker.store.max_physical_offset());
        let broker = Arc::new(broker);
        broker.load_compaction();
        Ok(broker)
    }

    /// Applies `defaultTopicQueueNums` if it is set: the table still has the number of queues from an earlier start.
    fn follow_default_queue_nums(&self) {
        if self.keys().is_explicit("defaultTopicQueueNums") {
            self.topics.set_default_queue_nums(self.keys().default_topic_queue_nums);
        }
    }

    /// Adds topics that have messages in the log from `from` on but no configuration, because a crash came before
    /// `topics.json` was written, or the log before the master's table.
    fn adopt_topics_of_the_store(&self, from: PhysicalOffset) {
        for (topic, queues) in self.store.topics_with_queues() {
            let is_new = |queue_id: &i32| {
                let last = QueueOffset((self.store.max_offset_in_queue(&topic, *queue_id).0 - 1).max(0));
                let last = self.store.queue_entries(&topic, *queue_id, last, 1);
                last.first().map_or(from.0 == 0, |last| last.physical_offset >= from)
            };
            if self.topics.get(&topic).is_none()
                && &*topic != store::lmq::DELETIONS_TOPIC
                && name::validate_kept_topic(&topic).is_ok()
                && queues.iter().any(is_new)
            {
                let queue_nums = queues.last().map_or(1, |last| last + 1).max(1);
                tracing::warn!(%topic, queue_nums, "found messages of a topic without configuration; creating the topic");
                self.topics.create_internal(&topic, queue_nums, perm::READ | perm::WRITE, false);
            }
        }
    }

    /// Returns the server's clock.
    pub(crate) fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Returns the server's injected faults.
    pub(crate) fn faults(&self) -> &Faults {
        &self.faults
    }

    /// Returns the message store, which has an interface of its own.
    pub(crate) fn store(&self) -> &Arc<MessageStore> {
        &self.store
    }

    /// Says whether only administrators and sends create topics, and those only with the type that they have.
    pub(crate) fn has_strict_topics(&self) -> bool {
        !self.offers(strict::Convenience::TopicOnFirstUse)
    }

    /// Starts the broker's tasks: arrivals, registration, saving, housekeeping.
    pub fn start(self: &Arc<Self>, life: &Lifecycle) -> std::io::Result<()> {
        let (registration, saving) = (self.registration.clone(), self.topics_saving.clone());
        let compaction = self.compaction.clone();
        self.topics.on_change(move |change| {
            compaction.topic_changed(change);
            if let Change::Put(config) = change {
                registration.topic_changed(&config.topic_name);
            }
            saving.soon();
        });
        let (saving, broker) = (self.topics_saving.clone(), self.clone());
        let save = move |_| {
            if broker.store.is_discarded() {
                Unsaved::new()
            } else {
                unsaved([(TOPICS_FILE, broker.topics.save())])
            }
        };
        life.thread("save topics", move || saving.run(save))?;
        let saving = self.saving.clone();
        self.groups.on_change(move || saving.soon());
        let (hold, schedule, timers) = (self.hold.clone(), self.schedule.clone(), self.timers.clone());
        let (pop, lite) = (self.pop.clone(), self.lite.clone());
        let (compaction, ha) = (self.compaction.clone(), Arc::downgrade(&self.ha));
        self.store.on_arrival(Arc::new(move |arrivals| {
            compaction.arrived(arrivals);
            // The task that copies to a slave would run before the consumer's, so the producer would wait for nothing.
            if hold.wake_for(arrivals) && ha.upgrade().is_some_and(|ha| !ha.has_had_slave()) {
                note_woken_consumer();
            }
            schedule.arrived(arrivals);
            timers.arrived(arrivals);
            pop.log.arrived(arrivals);
            lite.arrived(arrivals);
        }));
        match &self.role {
            Role::Master => self.start_master(life),
            Role::Slave(slave) => slave.start(self, life),
            Role::Member { member, .. } => {
                life.spawn_until_cancelled(
                    "role in the group",
                    dledger::run(self.clone(), member.clone(), life.clone()),
                );
            }
        }
        let (saving, broker) = (self.saving.clone(), self.clone());
        life.thread("save config", move || saving.run(|last| broker.save_changed(last)))?;
        Registration::start(self, life);
        life.spawn_until_cancelled("compact topics", compaction::run(self.clone()));
        life.spawn_until_cancelled("rebalance after first use", self.first_use.clone().run());
        let broker = self.clone();
        life.spawn_until_cancelled("housekeeping", async move {
            loop {
                broker.clock.sleep(HOUSEKEEPING).await;
                broker.close_silent_clients();
                broker.lite_housekeeping();
                broker.consumer_filters.expire(broker.clock.now_ms());
                broker.stats.sample_if_due(broker.clock.liveness_ms(), broker.clock.now_ms());
                broker.look_after_clients();
                broker.first_use.expire();
                for topic in broker.topics.expire_provisional() {
                    tracing::debug!(topic, "deleted an unused topic that a route request had created");
                }
            }
        });
        Ok(())
    }

    /// Starts the tasks that store messages when they are due; a slave gets these with its master's log.
    fn start_master(self: &Arc<Self>, life: &Lifecycle) {
        self.recover_lmq_offsets();
        pop::revive::start(self, life);
        life.spawn_until_cancelled("ordered retries", pop::retries::count_ordered_when_due(self.clone()));
        lite::tasks::start(self, life);
        life.spawn_until_cancelled("delay levels", delay::schedule::run(self.clone()));
        if self.timers.is_enabled() {
            life.spawn_until_cancelled("timers", delay::timer::run(self.clone()));
        }
        self.load_transactions();
        life.spawn_until_cancelled("check transactions", transaction::check::run(self.clone()));
    }

    /// Serves slaves that connect to this socket.
    pub fn serve_slaves(&self, listener: tokio::net::TcpListener, life: &Lifecycle) {
        self.ha.serve(listener, life);
    }

    /// Returns where the log ends, and how many slaves are connected.
    pub fn ha_view(&self) -> (i64, usize) {
        (self.store.max_physical_offset().0, self.ha.slaves().len())
    }

    /// Stops deliveries, tells the NameServers that the broker goes, and has held pulls answered. Requests are still
    /// served.
    pub async fn stop(&self, life: &Lifecycle) {
        self.stopping.store(true, Ordering::SeqCst);
        self.events.stopping(self.clock.now_ms());
        self.consumers.wake_listeners();
        Registration::farewell(self, life).await;
        if let Some(member) = self.member() {
            self.leave_group(member).await;
        }
        self.hold.wake_all();
    }

    /// Stops deliveries and ends held pulls like [`Broker::stop`], but tells no NameServer and no other broker.
    pub fn abort(&self) {
        self.stopping.store(true, Ordering::SeqCst);
        self.events.stopping(self.clock.now_ms());
        self.consumers.wake_listeners();
        self.hold.wake_all();
    }

    /// Has the threads that write configuration files write once more and end. Call only after the last request is
    /// answered; a later wait for a write fails.
    pub fn stop_saving(&self) {
        self.stopped_saving.store(true, Ordering::SeqCst);
        self.saving_stopped.notify_waiters();
        self.topics_saving.stop();
        self.saving.stop();
    }

    /// Says whether a change of a table may come too late for its file.
    pub(crate) fn has_stopped_saving(&self) -> bool {
        self.stopped_saving.load(Ordering::SeqCst)
    }

    /// Returns once [`Broker::stop_saving`] was called.
    pub(crate) async fn until_stopped_saving(&self) {
        let stopped = self.saving_stopped.notified();
        if !self.has_stopped_saving() {
            stopped.await;
        }
    }

    /// Says whether [`Broker::stop`] or [`Broker::abort`] was called.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::SeqCst)
    }

    /// Returns why messages are not taken now, in words for a person; `None` when they are. A slave takes messages only
    /// from its master, so for it only a stop counts, and in a Raft group that there is no leader.
    pub(crate) fn unready_reason(&self) -> Option<CodedText> {
        self.outage().or_else(|| self.accept_time_in_future().filter(|_| !self.is_slave()))
    }

    /// Returns the reason to reject sends while `startAcceptSendRequestTimeStamp` has not come.
    pub(crate) fn accept_time_in_future(&self) -> Option<CodedText> {
        let until_ms = self.keys().start_accept_send_request_time_stamp;
        (until_ms > self.clock.now_ms()).then(|| {
            coded!(
                "accept-time-in-future",
                "startAcceptSendRequestTimeStamp is {until_ms}, which is in the future",
                until_ms
            )
        })
    }

    /// Returns the part of [`Self::unready_reason`] that also stops the broker's own writes, such as due delayed messages.
    pub(crate) fn outage(&self) -> Option<CodedText> {
        if self.is_stopping() {
            return Some(coded!("server-is-stopping", "the server is stopping"));
        }
        if let Some(member) = self.member().filter(|_| self.is_slave() && !self.hears_master()) {
            return Some(coded!("raft-member-not-ready", "{status}", status = member.status().to_string()));
        }
        if self.is_slave() || self.store.is_writeable() {
            return None;
        }
        Some(
            self.store
                .refusal()
                .unwrap_or_else(|| coded!("store-takes-no-messages", "the store is not accepting messages")),
        )
    }

    /// Returns the configuration in force.
    pub(crate) fn keys(&self) -> Guard<Arc<InForce>> {
        self.keys.load()
    }

    /// Applies a changed configuration to the store, to answers to clients and to the registration at NameServers.
    ///
    /// As on the reference, a changed `brokerIP1` or `listenPort` changes only the registered address; the broker keeps
    /// listening on its old port.
    pub(crate) fn set_keys(&self, keys: BrokerKeys) {
        let before = self.keys.load_full();
        if keys.broker_ip1 != before.broker_ip1 || keys.listen_port != before.listen_port {
            // Take over only the part that was changed: the other one may come from --advertise.
            let host = keys.broker_ip1.as_ref().filter(|_| keys.broker_ip1 != before.broker_ip1);
            let port = (keys.listen_port != before.listen_port)
                .then(|| u16::try_from(keys.listen_port).unwrap_or_default());
            self.address.rcu(|address| address.changed(host.cloned(), port));
        }
        self.topics.set_auto_create(keys.auto_create_topic_enable);
        let allowed_now = keys.auto_create_topic_enable && !before.auto_create_topic_enable;
        let another_number = keys.default_topic_queue_nums != before.default_topic_queue_nums;
        // A slave has its master's topics.
        if !self.is_slave()
            && (another_number || allowed_now && self.topics.get(name::AUTO_CREATE_TOPIC).is_none())
        {
            self.topics.set_default_queue_nums(keys.default_topic_queue_nums);
        }
        self.store.set_options(store_options(&keys, self.store.options().store_host));
        // Also counts the slaves in sync again, because the configuration may now require another number of them.
        self.ha.set_gap_bytes(keys.ha_max_gap_not_in_sync.into());
        self.conveniences.configure(&keys, self.strict_topics);
        self.keys.store(Arc::new(InForce::new(keys)));
        self.compaction.reschedule();
        self.registration.all_changed();
    }

    /// Returns the address that the broker registers and gives to clients.
    pub(crate) fn address(&self) -> Guard<Arc<Address>> {
        self.address.load()
    }

    /// Waits at most `limit` until a NameServer knows every change so far; returns whether one does.
    pub async fn registration_settled(&self, limit: Duration) -> bool {
        self.registration.settled(limit).await
    }

    /// Returns the counters of every topic that has had traffic since the start.
    pub(crate) fn traffic_by_topic(&self) -> BTreeMap<Arc<str>, Arc<stats::TopicStats>> {
        self.stats.topics()
    }

    /// Returns the number of held pulls.
    pub fn held_pulls(&self) -> usize {
        self.hold.len()
    }

    /// Returns the broker's name.
    pub fn name(&self) -> String {
        self.keys().broker_name.clone()
    }

    /// Returns the cluster's name.
    pub fn cluster(&self) -> String {
        self.keys().broker_cluster_name.clone()
    }

    /// Returns the address that slaves dial.
    pub(crate) fn ha_address(&self) -> String {
        let keys = self.keys();
        let address = self.address();
        // brokerIP2 is for a master that slaves reach at another address than clients.
        let host = keys.broker_ip2.as_deref().unwrap_or(address.host());
        format!("{host}:{}", self.ha_port)
    }

    /// Finds or makes the topic of a group's retries; `None` when the name would be too long.
    pub(crate) fn retry_topic(&self, group: &str, queue_nums: i32) -> Option<Arc<TopicConfig>> {
        let topic = name::retry_topic(group);
        if let Some(config) = self.topics.get(&topic) {
            self.topics.confirm(&topic);
            return Some(config);
        }
        name::validate_topic(&topic).ok()?;
        self.topics.create_internal(&topic, queue_nums.max(1), perm::READ | perm::WRITE, false)
    }
}

impl Broker {
    /// Writes the configuration files whose tables have changed, except `topics.json`; returns those that could not be
    /// written. `last` means that no further save follows.
    fn save_changed(&self, last: bool) -> Unsaved {
        if self.store.is_discarded() {
            return Unsaved::new();
        }
        if last {
            self.pass_hidden_records();
        }
        let _writing = self.writing_files.lock();
        let mut unsaved = unsaved([
            (GROUPS_FILE, self.groups.save()),
            (ACL_FILE, self.access.save(&self.config_dir)),
            (OFFSETS_FILE, self.offsets.save(&self.config_dir.join(OFFSETS_FILE), &self.store)),
            // A slave delivers nothing itself, so it has no progress of its own to save.
            (DELAYS_FILE, if self.slave().is_some() { Ok(false) } else { self.schedule.save(&self.store) }),
            (FILTERS_FILE, self.consumer_filters.save()),
            (REQUEST_MODES_FILE, self.pop.modes.save()),
            (ORDERS_FILE, self.pop.orders.save(self.clock.now_ms())),
        ]);
        if self.slave().is_none()
            && let Err(cause) = self.timers.save(self, last && self.is_stopping() && !self.is_slave())
        {
            unsaved.insert(TIMERS_FILE, cause.to_string());
        }
        if last && !unsaved.contains_key(OFFSETS_FILE) {
            self.prepare_lmq_hand_over();
        }
        if last && let Some(Err(cause)) = self.slave().map(|slave| slave.save_topics_at(self)) {
            unsaved.insert(slave::TOPICS_AT_FILE, cause.to_string());
        }
        unsaved
    }

    /// Writes every configuration file that a reset or restore changes, side by side, because each waits for the disk.
    /// Works before the broker's threads are started, too.
    fn save_configuration_now(&self) -> Result<(), store::Error> {
        type Save<'a> = &'a (dyn Fn() -> Result<(), String> + Sync);
        let done =
            |saved: Result<bool, persist::PersistError>| saved.map(drop).map_err(|cause| cause.to_string());
        self.pass_hidden_records();
        let is_master = self.slave().is_none();
        let saves: [Save<'_>; 8] = [
            &|| done(self.access.save(&self.config_dir)),
            &|| done(self.topics.save()),
            &|| done(self.groups.save()),
            &|| done(self.offsets.save(&self.config_dir.join(OFFSETS_FILE), &self.store)),
            &|| done(self.pop.modes.save()),
            &|| done(self.pop.orders.save(self.clock.now_ms())),
            &|| if is_master { done(self.schedule.save(&self.store)) } else { Ok(()) },
            &|| {
                if is_master {
                    self.timers.save(self, false).map_err(|cause| cause.to_string())
                } else {
                    Ok(())
                }
            },
        ];
        let _writing = self.writing_files.lock();
        let results = std::thread::scope(|scope| {
            let threads = saves.map(|save| (save, std::thread::Builder::new().spawn_scoped(scope, save)));
            threads.map(|(save, thread)| match thread {
                Ok(thread) => thread.join().unwrap_or_else(|panicked| std::panic::resume_unwind(panicked)),
                Err(_) => save(),
            })
        });
        let saved: Result<(), String> = results.into_iter().collect();
        saved.map_err(|cause| store::Error::io("save", &self.config_dir)(std::io::Error::other(cause)))
    }
}

fn unsaved<const N: usize>(saved: [(&'static str, Result<bool, persist::PersistError>); N]) -> Unsaved {
    let failed =
        |(file, saved): (_, Result<_, persist::PersistError>)| Some((file, saved.err()?.to_string()));
    saved.into_iter().filter_map(failed).collect_tree()
}

fn ha_options(keys: &BrokerKeys) -> HaOptions {
    let ms = |number: i32| Duration::from_millis(number.unsigned_abs().into());
    HaOptions {
        heartbeat: ms(keys.ha_send_heartbeat_interval),
        housekeeping: ms(keys.ha_housekeeping_interval),
        batch_bytes: keys.ha_transfer_batch_size as usize,
    }
}

fn topic_options(keys: &BrokerKeys, config_dir: &Path) -> TopicOptions {
    TopicOptions {
        path: config_dir.join(TOPICS_FILE),
        cluster: keys.broker_cluster_name.clone(),
        broker_name: keys.broker_name.clone(),
        auto_create: keys.auto_create_topic_enable,
        default_queue_nums: keys.default_topic_queue_nums,
        cluster_topic: keys.cluster_topic_enable,
        broker_topic: keys.broker_topic_enable,
        trace_topic: keys.trace_topic_enable.then(|| keys.msg_trace_topic_name.clone()),
        revive_queue_nums: keys.revive_queue_num,
        timer: keys.timer_wheel_enable,
    }
}

/// Translates a broker's keys into the store's own options.
pub fn store_options(keys: &BrokerKeys, store_host: SocketAddr) -> StoreOptions {
    StoreOptions {
        root: keys.store_root().to_owned(),
        commit_log_dir: keys.commit_log_dir(),
        consume_queue_dir: keys.consume_queue_dir(),
        index_dir: keys.index_dir(),
        checkpoint_file: keys.checkpoint_file(),
        abort_file: keys.abort_file_path(),
        commit_log_file_bytes: keys.mapped_file_size_commit_log as u64,
        consume_queue_file_bytes: keys.consume_queue_file_bytes(),
        max_hash_slot_num: keys.max_hash_slot_num as u32,
        max_index_num: keys.max_index_num as u32,
        message_index_enable: keys.message_index_enable,
        flush_disk_type: match keys.flush_disk_type {
            keys::FlushDiskType::AsyncFlush => store::FlushDiskType::Async,
            keys::FlushDiskType::SyncFlush => store::FlushDiskType::Sync,
        },
        flush_interval_commit_log_ms: keys.flush_interval_commit_log as u64,
        flush_commit_log_least_pages: keys.flush_commit_log_least_pages as u32,
        flush_commit_log_thorough_interval_ms: keys.flush_commit_log_thorough_interval as u64,
        flush_interval_consume_queue_ms: keys.flush_interval_consume_queue as u64,
        flush_consume_queue_least_pages: keys.flush_consume_queue_least_pages as u32,
        flush_consume_queue_thorough_interval_ms: keys.flush_consume_queue_thorough_interval as u64,
        sync_flush_timeout_ms: keys.sync_flush_timeout as u64,
        slaves_wanted: keys.slaves_wanted(),
        slave_timeout_ms: keys.slave_timeout as u64,
        max_message_bytes: keys.max_message_size as usize,
        delete_when: keys.delete_when.clone(),
        file_reserved_time_hours: keys.file_reserved_time as u64,
        delete_file_batch_max: keys.delete_file_batch_max as usize,
        disk_max_used_space_ratio: keys.disk_max_used_ratio(),
        clean_file_forcibly_enable: keys.clean_file_forcibly_enable,
        clean_resource_interval_ms: keys.clean_resource_interval as u64,
        max_transfer_bytes_in_memory: keys.max_transfer_bytes_on_message_in_memory as usize,
        max_transfer_count_in_memory: keys.max_transfer_count_on_message_in_memory as usize,
        max_transfer_bytes_in_disk: keys.max_transfer_bytes_on_message_in_disk as usize,
        max_transfer_count_in_disk: keys.max_transfer_count_on_message_in_disk as usize,
        access_message_in_memory_max_ratio: keys.access_message_in_memory_max_ratio as u32,
        max_filter_message_bytes: keys.max_filter_message_size as usize,
        check_crc_on_recover: keys.check_crc_on_recover,
        store_host,
        message_delay_level_ms: keys.delay_levels_ms(),
        ..StoreOptions::default()
    }
}
