//! What is known of a cluster at one moment: every master with its topics, groups, offsets and figures.
//!
//! Five requests to each master tell nearly all. Only how far queues go and who is in a group must be asked one by one. So that
//! this costs a cluster with thousands of topics little, a new [`Picture`] asks for what is not known yet, for what somebody looks
//! at, and for a limited number of things that are known for longest. The rest it keeps from the one before. Pages that are open
//! at the same time share it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::bail;
use futures_util::future::join_all;
use futures_util::stream::{self, StreamExt as _};
use serde::Serialize;
use tokio::sync::Mutex;

use crate::broker::lag::queue_lag;
use crate::broker::name;
use crate::clock::Clock;
use crate::wire::body::connection::{ConsumerConnection, ProducerTableInfo};
use crate::wire::body::group::SubscriptionGroupWrapper;
use crate::wire::body::heartbeat::MessageModel;
use crate::wire::body::kv::KVTable;
use crate::wire::body::offset::ConsumerOffsetSerializeWrapper;
use crate::wire::body::stats::{TopicOffset, TopicStatsTable};
use crate::wire::body::topic::{TopicConfig, TopicConfigSerializeWrapper};
use crate::wire::code::{request, response};
use crate::wire::command::Request;
use crate::wire::fastjson;
use crate::wire::fields::NoHeader;
use crate::wire::header::client::GetConsumerConnectionListRequestHeader;
use crate::wire::header::topic::GetTopicStatsInfoRequestHeader;
use rmq_lite_client::{Cluster, Queue};
use rmq_lite_protocol::extension::progress::{
    ALL_GROUPS, GroupProgress, ProgressReport, RuntimeInfoRequestHeader,
};

/// Time that a master gets to tell about itself; the page waits for 5 s.
const MASTER_LIMIT: Duration = Duration::from_secs(3);
/// Time that the questions about single topics and groups may take.
const DETAILS_LIMIT: Duration = Duration::from_millis(1500);
/// The same two for a command in the terminal, which makes one picture and needs all of it.
const COMMAND_LIMITS: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(60));
/// How many of those that were answered before are asked again.
const AGAIN_MAX: usize = 200;
/// Topics and groups that somebody has looked at lately, and that are asked for each time.
const LOOKED_AT_MAX: usize = 64;
/// Questions on their way at a time.
const AT_ONCE_MAX: usize = 32;

/// The latest picture.
#[derive(Default)]
pub(super) struct Pictures {
    /// Locked while a new one is made, which others wait for.
    latest: Mutex<Option<Arc<Picture>>>,
    /// Whether something was changed since.
    is_stale: AtomicBool,
    /// Names of topics and groups, the latest last.
    looked_at: parking_lot::Mutex<Vec<String>>,
    /// Whether a page waits, which takes a quick picture over a complete one.
    is_for_page: bool,
    clock: Clock,
}

/// A cluster at one moment.
pub(super) struct Picture {
    /// Counts up.
    pub(super) number: u64,
    made_ns: u64,
    pub(super) masters: Vec<Master>,
    pub(super) registered: Vec<Registered>,
    /// Masters that do not answer, with the reason.
    pub(super) silent: Vec<String>,
}

/// A broker as the NameServer knows it.
#[derive(Serialize)]
pub(super) struct Registered {
    cluster: String,
    name: String,
    /// 0 is the master.
    id: i64,
    address: String,
    /// Known only to the NameServer.
    silent_ms: Option<i64>,
}

/// Answers to single questions, each with the time when it was asked.
type Known<T> = BTreeMap<String, (u64, Arc<T>)>;
/// How far each queue of a topic goes.
type Bounds = BTreeMap<i32, TopicOffset>;

/// Returns where these listen.
pub(super) fn addresses<'a>(masters: impl Iterator<Item = &'a Master>) -> Vec<String> {
    masters.map(|master| master.address.clone()).collect()
}

/// What a master has told, or one of its slaves while it is away.
pub(super) struct Master {
    pub(super) is_slave: bool,
    pub(super) cluster: String,
    pub(super) name: String,
    pub(super) address: String,
    pub(super) topics: BTreeMap<String, TopicConfig>,
    pub(super) groups: BTreeSet<String>,
    /// Group to topic to queue to the next message.
    offsets: BTreeMap<String, BTreeMap<String, BTreeMap<i32, i64>>>,
    runtime: BTreeMap<String, String>,
    /// Only a master of rmq-lite gives one.
    pub(super) report: Option<ProgressReport>,
    /// Addresses of those who send.
    pub(super) producers: BTreeSet<String>,
    bounds: Known<Bounds>,
    /// Consumer groups with their members; `None` if there are none.
    members: Known<Option<ConsumerConnection>>,
}

/// A queue with its place and its bounds.
pub(super) struct QueueState<'a> {
    pub(super) master: &'a Master,
    pub(super) queue_id: i32,
    /// `None` until the broker has told.
    pub(super) bounds: Option<&'a TopicOffset>,
}

impl QueueState<'_> {
    pub(super) fn messages(&self) -> Option<i64> {
        self.bounds.map(|bounds| bounds.max_offset - bounds.min_offset)
    }

    /// Says whether the queue of a request is meant: `3`, or `broker-a:3` where several masters have the topic.
    pub(super) fn is_called(&self, name: &str) -> bool {
        let (broker, queue_id) = name.rsplit_once(':').unwrap_or((&self.master.name, name));
        broker == self.master.name && queue_id.parse() == Ok(self.queue_id)
    }
}

impl Pictures {
    pub(super) fn new(is_for_page: bool) -> Self {
        Self { is_for_page, ..Self::default() }
    }

    /// Returns a picture that is not older than this.
    pub(super) async fn get(&self, cluster: &Cluster, age_max: Duration) -> anyhow::Result<Arc<Picture>> {
        let mut latest = self.latest.lock().await;
        if let Some(picture) = &*latest
            && !self.is_stale.load(Ordering::Relaxed)
            && self.age(picture) <= age_max
        {
            return Ok(picture.clone());
        }
        self.is_stale.store(false, Ordering::Relaxed);
        let looked_at = self.looked_at.lock().clone();
        let limits = if self.is_for_page { (MASTER_LIMIT, DETAILS_LIMIT) } else { COMMAND_LIMITS };
        let made = Picture::make(cluster, &self.clock, limits, latest.as_deref(), &looked_at).await;
        if made.is_err() {
            self.is_stale.store(true, Ordering::Relaxed);
        }
        let picture = Arc::new(made?);
        *latest = Some(picture.clone());
        Ok(picture)
    }

    /// Returns why masters are missing in the latest picture.
    pub(super) async fn silent(&self) -> Vec<String> {
        self.latest.lock().await.as_ref().map(|picture| picture.silent.clone()).unwrap_or_default()
    }

    /// Waits until the picture with this number is so old.
    pub(super) async fn outlast(&self, number: u64, age: Duration) {
        let latest = self.latest.lock().await.clone();
        if let Some(picture) = latest.filter(|picture| picture.number == number) {
            tokio::time::sleep(age.saturating_sub(self.age(&picture))).await;
        }
    }

    /// Tells that something was changed, so that the next picture is a new one.
    pub(super) fn changed(&self) {
        self.is_stale.store(true, Ordering::Relaxed);
    }

    /// Tells that somebody looks at a topic or a group, so that further pictures show it as it is then.
    pub(super) fn look_at(&self, name: &str) {
        let mut looked_at = self.looked_at.lock();
        looked_at.retain(|known| known != name);
        looked_at.push(name.to_owned());
        let surplus = looked_at.len().saturating_sub(LOOKED_AT_MAX);
        looked_at.drain(..surplus);
    }

    fn age(&self, picture: &Picture) -> Duration {
        Duration::from_nanos(self.clock.elapsed_ns().saturating_sub(picture.made_ns))
    }
}

impl Picture {
    async fn make(
        cluster: &Cluster,
        clock: &Clock,
        (master_limit, details_limit): (Duration, Duration),
        before: Option<&Self>,
        looked_at: &[String],
    ) -> anyhow::Result<Self> {
        let made_ns = clock.elapsed_ns();
        let known = cluster.brokers().await?;
        let mut registered = Vec::new();
        for broker in known.broker_addr_table.values() {
            let of_broker = broker.broker_addrs.iter().map(|(id, address)| Registered {
                cluster: broker.cluster.clone(),
                name: broker.broker_name.clone(),
                id: *id,
                address: address.clone(),
                silent_ms: None,
            });
            registered.extend(of_broker);
        }
        let former = |address: &str| before?.masters.iter().find(|master| master.address == address);
        // The members of a broker are sorted by id, so the first is the master if there is one.
        let firsts: Vec<_> =
            registered.chunk_by(|one, next| one.name == next.name).map(|members| &members[0]).collect();
        let asked = firsts.into_iter().map(async |broker| {
            let read = Master::read(cluster, broker, former(&broker.address));
            let read = tokio::time::timeout(master_limit, read).await;
            read.unwrap_or_else(|_| Err(anyhow::anyhow!("{} does not answer", broker.address)))
        });
        let (mut masters, mut silent) = (Vec::new(), Vec::new());
        for master in join_all(asked).await {
            match master {
                Ok(master) => masters.push(master),
                Err(cause) => silent.push(format!("{cause:#}")),
            }
        }
        if masters.is_empty() && !silent.is_empty() {
            bail!("no broker answers: {}", silent.join("; "));
        }
        refresh(cluster, clock, details_limit, looked_at, &mut masters).await;
        let number = before.map_or(1, |before| before.number + 1);
        Ok(Self { number, made_ns, masters, registered, silent })
    }

    /// Returns every topic with its configurations, one for each master that has it.
    pub(super) fn topics(&self) -> BTreeMap<&str, Vec<&TopicConfig>> {
        let mut topics: BTreeMap<&str, Vec<&TopicConfig>> = BTreeMap::new();
        for config in self.masters.iter().flat_map(|master| master.topics.values()) {
            topics.entry(&config.topic_name).or_default().push(config);
        }
        topics
    }

    /// Returns the masters that have a topic.
    pub(super) fn masters_of<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = &'a Master> {
        self.masters.iter().filter(move |master| master.topics.contains_key(topic))
    }

    /// Returns the queues of a topic, by master and number.
    pub(super) fn queues(&self, topic: &str) -> Vec<QueueState<'_>> {
        let mut queues = Vec::new();
        for master in &self.masters {
            let Some(config) = master.topics.get(topic) else { continue };
            let bounds = master.bounds.get(topic).map(|(_, bounds)| &**bounds);
            queues.extend(crate::broker::topic::queue_ids(config).map(|queue_id| {
                let bounds = bounds.and_then(|bounds| bounds.get(&queue_id));
                QueueState { master, queue_id, bounds }
            }));
        }
        queues
    }

    /// Returns every group that is configured.
    pub(super) fn groups(&self) -> BTreeSet<&str> {
        self.masters.iter().flat_map(|master| &master.groups).map(String::as_str).collect()
    }

    /// Returns the members of a group, each once although it is connected to every master; `None` if there are none.
    pub(super) fn members(&self, group: &str) -> Option<ConsumerConnection> {
        let told = self.masters.iter().filter_map(|master| master.members.get(group)?.1.as_ref().clone());
        told.reduce(|mut all, further| {
            for connection in further.connection_set {
                if all.connection_set.iter().all(|known| known.client_id != connection.client_id) {
                    all.connection_set.push(connection);
                }
            }
            all.subscription_table.extend(further.subscription_table);
            all
        })
    }

    /// Returns the topics that a group reads, each with the filter of its members.
    pub(super) fn topics_read_by(
        &self,
        group: &str,
        members: Option<&ConsumerConnection>,
    ) -> BTreeMap<String, Option<String>> {
        let consumed =
            || self.masters.iter().filter_map(|master| master.offsets.get(group)).flat_map(BTreeMap::keys);
        let mut topics: BTreeMap<String, Option<String>> = BTreeMap::new();
        match members.filter(|members| !members.subscription_table.is_empty()) {
            Some(members) => {
                for (topic, subscription) in &members.subscription_table {
                    topics.insert(topic.clone(), Some(subscription.sub_string.clone()));
                }
                // Groups do not subscribe to the retry topics of popped messages, but every pop reads them.
                for retries in consumed().filter(|topic| topic.starts_with(name::RETRY_PREFIX)) {
                    if topics.contains_key(name::normal_topic(retries, group)) {
                        topics.entry(retries.clone()).or_insert_with(|| Some("*".to_owned()));
                    }
                }
            }
            None => topics.extend(consumed().map(|topic| (topic.clone(), None))),
        }
        topics.retain(|topic, _| self.masters_of(topic).next().is_some());
        topics
    }

    /// Returns how many messages of a topic a group has not consumed; `None` when its bounds are not known yet.
    pub(super) fn lag(&self, group: &str, topic: &str) -> Option<i64> {
        self.queues(topic).iter().map(|queue| queue.lag(group, topic)).sum()
    }

    /// Returns the report of each master on a group; `None` unless every master that has the group gave one.
    pub(super) fn progress(&self, group: &str) -> Option<Vec<&GroupProgress>> {
        let masters = self.masters.iter().filter(|master| master.groups.contains(group));
        let reports = masters.map(|master| master.report.as_ref()?.groups.get(group));
        self.silent.is_empty().then(|| reports.collect())?
    }

    /// Returns the groups that read a topic.
    pub(super) fn readers(&self, topic: &str) -> Vec<&str> {
        let is_read = |group: &&str| self.masters.iter().any(|master| master.is_read(topic, group));
        self.groups().into_iter().filter(is_read).collect()
    }

    /// Says whether a group's offsets are kept by brokers; clients that consume by broadcasting keep their own.
    pub(super) fn keeps_offsets(members: Option<&ConsumerConnection>) -> bool {
        members.is_none_or(|members| members.message_model == MessageModel::Clustering)
    }
}

impl QueueState<'_> {
    /// Returns the next message that a group consumes; `None` before its first commit.
    pub(super) fn committed(&self, group: &str, topic: &str) -> Option<i64> {
        self.master.offsets.get(group)?.get(topic)?.get(&self.queue_id).copied()
    }

    /// Returns how many messages a group has not consumed. Without a report only the committed offset tells.
    pub(super) fn lag(&self, group: &str, topic: &str) -> Option<i64> {
        let report = self.master.report.as_ref();
        if let Some(lags) = report.and_then(|report| report.groups.get(group)?.lags.get(topic)) {
            return Some(lags.get(&self.queue_id).copied().unwrap_or(0));
        }
        let (min, max) = self.bounds.map(|bounds| (bounds.min_offset, bounds.max_offset))?;
        Some(queue_lag(self.committed(group, topic).or(Some(min)), None, None, min, max).messages)
    }

    /// Names the queue for requests.
    pub(super) fn named(&self, topic: &str) -> Queue {
        Queue {
            topic: topic.to_owned(),
            broker_name: self.master.name.clone(),
            address: self.master.address.clone(),
            queue_id: self.queue_id,
        }
    }
}

impl Master {
    async fn read(cluster: &Cluster, broker: &Registered, before: Option<&Self>) -> anyhow::Result<Self> {
        let address = &broker.address;
        // Brokers of 4.x do not tell it.
        let producers = async {
            let told = cluster.read::<ProducerTableInfo>(address, request::GET_ALL_PRODUCER_INFO, &NoHeader);
            Ok(told.await.unwrap_or_default())
        };
        let with_report = RuntimeInfoRequestHeader { progress_of: Some(ALL_GROUPS.into()) };
        let (topics, groups, offsets, mut runtime, producers) = tokio::try_join!(
            cluster.read::<TopicConfigSerializeWrapper>(address, request::GET_ALL_TOPIC_CONFIG, &NoHeader),
            cluster.read::<SubscriptionGroupWrapper>(
                address,
                request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG,
                &NoHeader
            ),
            cluster.read::<ConsumerOffsetSerializeWrapper>(
                address,
                request::GET_ALL_CONSUMER_OFFSET,
                &NoHeader
            ),
            cluster.read::<KVTable>(address, request::GET_BROKER_RUNTIME_INFO, &with_report),
            producers,
        )?;
        let mut of_groups: BTreeMap<String, BTreeMap<String, BTreeMap<i32, i64>>> = BTreeMap::new();
        for (key, queues) in offsets.offset_table {
            if let Some((topic, group)) = key.split_once('@') {
                of_groups.entry(group.to_owned()).or_default().insert(topic.to_owned(), queues);
            }
        }
        let producers = producers.data.into_iter().filter(|(group, _)| group != name::INNER_PRODUCERS);
        let mut master = Self {
            is_slave: broker.id != 0,
            cluster: broker.cluster.clone(),
            name: broker.name.clone(),
            address: address.clone(),
            topics: topics.topic_config_table,
            groups: groups.subscription_group_table.into_keys().collect(),
            offsets: of_groups,
            report: ProgressReport::take_from(&mut runtime.table),
            runtime: runtime.table,
            producers: producers.flat_map(|(_, members)| members).map(|member| member.client_id).collect(),
            bounds: before.map(|before| before.bounds.clone()).unwrap_or_default(),
            members: before.map(|before| before.members.clone()).unwrap_or_default(),
        };
        master.bounds.retain(|topic, _| master.topics.contains_key(topic));
        master.members.retain(|group, _| master.groups.contains(group));
        Ok(master)
    }

    /// Says whether a group subscribes to a topic here, or has consumed some of it.
    fn is_read(&self, topic: &str, group: &str) -> bool {
        let members = self.members.get(group).and_then(|(_, members)| members.as_ref().as_ref());
        self.offsets.get(group).is_some_and(|topics| topics.contains_key(topic))
            || members.is_some_and(|members| members.subscription_table.contains_key(topic))
    }

    /// Says whether a consumer of a group is connected.
    pub(super) fn has_member(&self, group: &str, client: &str) -> bool {
        let members = self.members.get(group).and_then(|(_, members)| members.as_ref().as_ref());
        members.is_some_and(|members| members.connection_set.iter().any(|member| member.client_id == client))
    }

    /// Returns a figure that the broker tells of itself.
    pub(super) fn figure(&self, key: &str) -> Option<i64> {
        self.runtime.get(key)?.parse().ok()
    }

    /// Returns what the broker tells of itself in words.
    pub(super) fn told(&self, key: &str) -> &str {
        self.runtime.get(key).map_or("", String::as_str)
    }
}

/// A question about one thing, and what is known of it.
enum Detail {
    Bounds(Bounds),
    Members(Option<ConsumerConnection>),
}

/// Asks for what is not known, and again for some of what is known for longest.
async fn refresh(
    cluster: &Cluster,
    clock: &Clock,
    limit: Duration,
    looked_at: &[String],
    masters: &mut [Master],
) {
    let mut open: Vec<(u64, usize, bool, String)> = Vec::new();
    for (at, master) in masters.iter().enumerate() {
        // What somebody looks at comes first, then what is not known.
        let asked_ns =
            |name: &String, known: Option<u64>| if looked_at.contains(name) { 0 } else { known.unwrap_or(1) };
        let topics = master.topics.keys().map(|topic| {
            let known = master.bounds.get(topic).map(|(asked_ns, _)| *asked_ns);
            (asked_ns(topic, known), at, true, topic.clone())
        });
        let groups = master.groups.iter().map(|group| {
            let known = master.members.get(group).map(|(asked_ns, _)| *asked_ns);
            (asked_ns(group, known), at, false, group.clone())
        });
        open.extend(topics.chain(groups));
    }
    open.sort_unstable();
    let wanted = open.iter().filter(|(asked_ns, ..)| *asked_ns <= 1).count();
    open.truncate(wanted + AGAIN_MAX);
    let addresses = addresses(masters.iter());
    let ask = async |(_, at, is_topic, name): (u64, usize, bool, String)| {
        let (asked_ns, address) = (clock.elapsed_ns().max(2), &addresses[at]);
        let detail = if is_topic {
            bounds(cluster, address, &name).await.map(Detail::Bounds)
        } else {
            members(cluster, address, &name).await.map(Detail::Members)
        };
        (at, name, asked_ns, detail)
    };
    let deadline = tokio::time::sleep(limit);
    let answers = stream::iter(open).map(ask).buffer_unordered(AT_ONCE_MAX).take_until(deadline);
    let mut answers = std::pin::pin!(answers);
    while let Some((at, name, asked_ns, detail)) = answers.next().await {
        match detail {
            Ok(Detail::Bounds(bounds)) => {
                masters[at].bounds.insert(name, (asked_ns, Arc::new(bounds)));
            }
            Ok(Detail::Members(members)) => {
                masters[at].members.insert(name, (asked_ns, Arc::new(members)));
            }
            Err(cause) => tracing::debug!("{name} stays as it was known: {cause:#}"),
        }
    }
}

async fn bounds(cluster: &Cluster, address: &str, topic: &str) -> anyhow::Result<Bounds> {
    let header = GetTopicStatsInfoRequestHeader { topic: topic.into() };
    let table: TopicStatsTable = cluster.read(address, request::GET_TOPIC_STATS_INFO, &header).await?;
    Ok(table.offset_table.into_iter().map(|(queue, bounds)| (queue.queue_id, bounds)).collect())
}

async fn members(
    cluster: &Cluster,
    address: &str,
    group: &str,
) -> anyhow::Result<Option<ConsumerConnection>> {
    let header = GetConsumerConnectionListRequestHeader { consumer_group: group.into() };
    let asked = Request::new(request::GET_CONSUMER_CONNECTION_LIST, &header);
    let answer = cluster.call(address, asked).await?;
    if answer.code != response::SUCCESS {
        return Ok(None);
    }
    Ok(Some(fastjson::from_slice(&answer.body)?))
}
