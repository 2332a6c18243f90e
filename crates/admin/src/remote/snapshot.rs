//! [`ClusterSnapshot`]: every broker of a cluster with its topics, groups, offsets and figures at one moment.
//!
//! Five requests to each broker return nearly everything. Only the *details*, which are the bounds of queues and the members of
//! groups, take one request per topic or group. To stay cheap with thousands of topics, a snapshot requests the details that are
//! watched, those that are unknown, and a limited number of the oldest. It copies the rest from the previous snapshot.
//! If any request is denied there is no snapshot, because missing details would look like empty queues and offline groups.
//!
//! A snapshot for a [`Subject`] may have only the topics and groups that are related to it, and says nothing about others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{self, StreamExt as _};
use rmq_lite_client::denial::{is_denial, unless_failed};
use rmq_lite_client::{Cluster, Queue, error_text};
use rmq_lite_protocol::extension::COMPACTION_GROUP;
use rmq_lite_protocol::extension::progress::{ALL_GROUPS, ProgressReport, RuntimeInfoRequestHeader};
use rmq_lite_protocol::extension::selection::{Selection, Subject, With};
use rmq_lite_protocol::group_attributes::{is_lite_wildcard, lite_bind_topic};
use rmq_lite_protocol::name::INNER_PRODUCERS;
use rmq_lite_protocol::wire::body::connection::{ConsumerConnection, ProducerInfo, ProducerTableInfo};
use rmq_lite_protocol::wire::body::group::{SubscriptionGroupConfig, SubscriptionGroupWrapper};
use rmq_lite_protocol::wire::body::kv::KVTable;
use rmq_lite_protocol::wire::body::lite::GetLiteGroupInfoResponseBody;
use rmq_lite_protocol::wire::body::offset::ConsumerOffsetSerializeWrapper;
use rmq_lite_protocol::wire::body::stats::{TopicOffset, TopicStatsTable};
use rmq_lite_protocol::wire::body::topic::{TopicConfig, TopicConfigSerializeWrapper};
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::fields::NoHeader;
use rmq_lite_protocol::wire::header::lite::GetLiteGroupInfoRequestHeader;
use rmq_lite_protocol::wire::header::topic::GetTopicStatsInfoRequestHeader;
use rmq_lite_system::clock::Clock;
use rmq_lite_text::{CodedText, coded};

use super::brokers::registered;
use crate::backend::QueueState;
use crate::model::RegisteredBroker;

/// The most known details that one snapshot renews.
const RENEWED_MAX: usize = 200;
/// The most requests in flight.
pub(super) const CONCURRENT_MAX: usize = 32;

/// How long the parts of a snapshot may take.
#[derive(Clone, Copy)]
pub(super) struct TimeLimits {
    /// The five requests to one broker.
    pub(super) broker: Duration,
    /// All details together.
    pub(super) details: Duration,
}

pub(super) struct ClusterSnapshot {
    /// Counts the snapshots.
    pub(super) number: u64,
    /// When it was complete. Counted from its beginning, one that waited for a broker would be outdated at once.
    pub(super) taken_ns: u64,
    /// Sorted by name.
    pub(super) brokers: Vec<BrokerSnapshot>,
    pub(super) registered: Vec<RegisteredBroker>,
    /// Why each broker that did not respond is missing.
    pub(super) unreachable: Vec<CodedText>,
    /// While a broker is missing or has no master, the names of the brokers in each watched topic's route.
    routes: BTreeMap<String, Vec<String>>,
}

/// The state of a master, or of one of its slaves while the master is down.
pub(super) struct BrokerSnapshot {
    pub(super) is_slave: bool,
    pub(super) cluster: String,
    pub(super) name: Arc<str>,
    pub(super) address: String,
    pub(super) topics: BTreeMap<String, Arc<TopicConfig>>,
    pub(super) groups: BTreeMap<String, SubscriptionGroupConfig>,
    /// Committed offsets by group, topic and queue.
    pub(super) offsets: BTreeMap<String, BTreeMap<String, BTreeMap<i32, i64>>>,
    pub(super) runtime: BTreeMap<String, String>,
    /// Only a master of rmq-lite gives one.
    pub(super) report: Option<ProgressReport>,
    /// By lite group; missing if the broker did not report it.
    pub(super) lite_lags: BTreeMap<String, i64>,
    /// By producer group.
    pub(super) producers: BTreeMap<String, Vec<ProducerInfo>>,
    /// The topics and groups that were read; `None` for all.
    selection: Option<Selection>,
    /// By topic and queue.
    bounds: BTreeMap<String, Cached<BTreeMap<i32, TopicOffset>>>,
    /// By group; `None` for one that is offline.
    consumers: BTreeMap<String, Cached<Option<ConsumerConnection>>>,
    /// By group, why the request for its consumers failed in this snapshot.
    failures: BTreeMap<String, CodedText>,
}

#[derive(Clone)]
struct Cached<T> {
    requested_ns: u64,
    value: Arc<T>,
}

impl ClusterSnapshot {
    pub(super) async fn take(
        cluster: &Cluster,
        clock: &Clock,
        limits: TimeLimits,
        previous: Option<&Self>,
        watched: &[String],
        subject: Option<&Subject>,
    ) -> anyhow::Result<Self> {
        let registered = registered(cluster).await?;
        // The members of a broker are sorted by ID, so the first is the master if there is one.
        let firsts: Vec<_> =
            registered.chunk_by(|one, next| one.name == next.name).map(|members| &members[0]).collect();
        // A broker does not know which groups read the topic on another one.
        let subject = subject.filter(|_| firsts.len() == 1);
        let reads = firsts.into_iter().map(async |broker| {
            let address = &broker.address;
            let previous =
                previous.and_then(|all| all.brokers.iter().find(|known| known.address == *address));
            let read = BrokerSnapshot::take(cluster, broker, previous, subject);
            match tokio::time::timeout(limits.broker, read).await {
                Ok(read) => read,
                Err(_) => Err(coded!("broker-timeout", "{address} is not responding", address).into()),
            }
        });
        let (mut brokers, mut unreachable) = (Vec::new(), Vec::new());
        for read in join_all(reads).await {
            match read {
                Ok(broker) => brokers.push(broker),
                Err(cause) if is_denial(&cause) => return Err(cause),
                Err(cause) => unreachable.push(error_text(&cause)),
            }
        }
        let number = previous.map_or(1, |previous| previous.number + 1);
        let mut snapshot =
            Self { number, taken_ns: 0, brokers, registered, unreachable, routes: BTreeMap::new() };
        if let Some(cause) = snapshot.why_incomplete().filter(|_| snapshot.brokers.is_empty()) {
            return Err(coded!("brokers-unreachable", "no broker is responding: {cause}", cause).into());
        }
        if !snapshot.unreachable.is_empty() || snapshot.brokers.iter().any(|broker| broker.is_slave) {
            snapshot.routes = read_routes(cluster, limits.details, watched).await;
        }
        renew_details(cluster, clock, limits.details, watched, &mut snapshot.brokers).await?;
        snapshot.taken_ns = clock.elapsed_ns();
        Ok(snapshot)
    }

    /// Says whether a group has subscribed to a topic since its topics were selected. That topic's lag would be left out.
    pub(super) fn lacks_subscribed_topic(&self) -> bool {
        self.brokers.iter().any(|broker| {
            let Some(selection) = &broker.selection else { return false };
            let online = broker.groups.keys().filter_map(|group| broker.consumers(group));
            online.flat_map(|it| it.subscription_table.keys()).any(|topic| !selection.topics.contains(topic))
        })
    }

    /// Returns why a part of a topic may be missing: its broker does not respond, or has only a slave that lacks the topic.
    pub(super) fn why_topic_incomplete(&self, topic: &str) -> Option<CodedText> {
        let Some(route) = self.routes.get(topic) else { return self.why_incomplete() };
        route.iter().find_map(|name| match self.brokers.iter().find(|broker| *broker.name == **name) {
            None => self.why_incomplete(),
            Some(broker) => (broker.is_slave && !broker.topics.contains_key(topic)).then(|| {
                coded!(
                    "slave-lacks-topic",
                    "broker \"{broker}\" has no master, and its slave has not copied topic \"{topic}\"",
                    broker = name,
                    topic
                )
            }),
        })
    }

    /// Returns why brokers are missing, if any are.
    pub(super) fn why_incomplete(&self) -> Option<CodedText> {
        self.unreachable
            .iter()
            .cloned()
            .reduce(|first, second| coded!("two-causes", "{first}; {second}", first, second))
    }

    pub(super) fn brokers_of<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = &'a BrokerSnapshot> {
        self.brokers.iter().filter(move |broker| broker.topics.contains_key(topic))
    }

    pub(super) fn broker_of(&self, queue: &QueueState) -> Option<&BrokerSnapshot> {
        self.brokers.iter().find(|broker| broker.name == queue.broker)
    }

    /// Returns the address of a queue, for requests.
    pub(super) fn locate(&self, topic: &str, queue: &QueueState) -> Result<Queue, CodedText> {
        let broker_name = queue.broker.to_string();
        let gone =
            || coded!("broker-gone", "broker \"{broker}\" is no longer available", broker = broker_name);
        let address = self.broker_of(queue).ok_or_else(gone)?.address.clone();
        Ok(Queue { topic: topic.to_owned(), broker_name, address, queue_id: queue.queue_id })
    }

    /// Returns the consumers of a group, each once although it is connected to every master; `None` if the group is offline.
    pub(super) fn consumers(&self, group: &str) -> Option<ConsumerConnection> {
        self.brokers.iter().filter_map(|broker| broker.consumers(group).cloned()).reduce(
            |mut all, further| {
                let known: BTreeSet<String> =
                    all.connection_set.iter().map(|one| one.client_id.clone()).collect();
                all.connection_set
                    .extend(further.connection_set.into_iter().filter(|one| !known.contains(&one.client_id)));
                all.subscription_table.extend(further.subscription_table);
                all
            },
        )
    }
}

/// Returns the names of the brokers of each topic whose route a NameServer gives within `limit`.
async fn read_routes(cluster: &Cluster, limit: Duration, topics: &[String]) -> BTreeMap<String, Vec<String>> {
    let reads = topics.iter().map(async |topic| {
        let route = tokio::time::timeout(limit, cluster.route(topic)).await.ok()?.ok()?;
        let queues = route.into_iter().flat_map(|route| route.queue_datas);
        Some((topic.clone(), queues.map(|queues| queues.broker_name).collect()))
    });
    join_all(reads).await.into_iter().flatten().collect()
}

/// Returns the addresses of brokers.
pub(super) fn addresses<'a>(brokers: impl Iterator<Item = &'a BrokerSnapshot>) -> Vec<String> {
    brokers.map(|broker| broker.address.clone()).collect()
}

impl BrokerSnapshot {
    async fn take(
        cluster: &Cluster,
        broker: &RegisteredBroker,
        previous: Option<&Self>,
        subject: Option<&Subject>,
    ) -> anyhow::Result<Self> {
        let address = &broker.address;
        // 4.x brokers do not know this request.
        let producers = async {
            let read = cluster.read::<ProducerTableInfo>(address, request::GET_ALL_PRODUCER_INFO, &NoHeader);
            Ok(unless_failed(read.await)?.unwrap_or_default())
        };
        let with_report = With {
            inner: RuntimeInfoRequestHeader { progress_of: Some(ALL_GROUPS.into()), lite_topics: None },
            extra: subject.cloned(),
        };
        let runtime = cluster.read::<KVTable>(address, request::GET_BROKER_RUNTIME_INFO, &with_report);
        let (mut runtime, mut producers) = tokio::try_join!(runtime, producers)?;
        let rows = With { inner: NoHeader, extra: Selection::take_from(&mut runtime.table) };
        let (topics, groups, committed) = tokio::try_join!(
            cluster.read::<TopicConfigSerializeWrapper>(address, request::GET_ALL_TOPIC_CONFIG, &rows),
            cluster.read::<SubscriptionGroupWrapper>(
                address,
                request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG,
                &rows
            ),
            cluster.read::<ConsumerOffsetSerializeWrapper>(address, request::GET_ALL_CONSUMER_OFFSET, &rows),
        )?;
        let mut offsets: BTreeMap<String, BTreeMap<_, _>> = BTreeMap::new();
        for (key, queues) in committed.offset_table {
            // Apache keeps the slowest broadcasting consumer's offset as `topic@group@broadcast`.
            if let Some((topic, group)) = key.split_once('@')
                && group != COMPACTION_GROUP
                && !group.contains('@')
            {
                offsets.entry(group.to_owned()).or_default().insert(topic.to_owned(), queues);
            }
        }
        producers.data.remove(INNER_PRODUCERS);
        let mut snapshot = Self {
            is_slave: broker.id != Some(0),
            cluster: broker.cluster.clone(),
            name: broker.name.as_str().into(),
            address: address.clone(),
            topics: topics
                .topic_config_table
                .into_iter()
                .map(|(name, config)| (name, Arc::new(config)))
                .collect(),
            groups: groups.subscription_group_table,
            offsets,
            report: ProgressReport::take_from(&mut runtime.table),
            runtime: runtime.table,
            lite_lags: BTreeMap::new(),
            producers: producers.data,
            selection: rows.extra,
            bounds: previous.map_or_default(|previous| previous.bounds.clone()),
            consumers: previous.map_or_default(|previous| previous.consumers.clone()),
            failures: BTreeMap::new(),
        };
        snapshot.bounds.retain(|topic, _| snapshot.topics.contains_key(topic));
        snapshot.consumers.retain(|group, _| snapshot.groups.contains_key(group));
        snapshot.lite_lags = snapshot.read_lite_lags(cluster).await?;
        Ok(snapshot)
    }

    /// Returns the lag of each lite group, from the report or else from a request of its own.
    async fn read_lite_lags(&self, cluster: &Cluster) -> anyhow::Result<BTreeMap<String, i64>> {
        let bound = self.groups.iter().filter(|(_, config)| lite_bind_topic(config).is_some());
        let reads = bound.map(async |(group, config)| {
            if let Some(report) = &self.report {
                return Ok(report.groups.get(group).and_then(|it| Some((group.clone(), it.lite_lag?))));
            }
            // Apache's figure for such a group leaves out pending messages.
            if is_lite_wildcard(config) {
                return Ok(None);
            }
            let header =
                GetLiteGroupInfoRequestHeader { group: group.as_str().into(), lite_topic: None, top_k: 1 };
            let read = cluster.read::<GetLiteGroupInfoResponseBody>(
                &self.address,
                request::GET_LITE_GROUP_INFO,
                &header,
            );
            anyhow::Ok(unless_failed(read.await)?.map(|info| (group.clone(), info.total_lag_count.max(0))))
        });
        join_all(reads).await.into_iter().filter_map(Result::transpose).collect()
    }

    pub(super) fn bounds(&self, topic: &str, queue_id: i32) -> Option<&TopicOffset> {
        self.bounds.get(topic)?.value.get(&queue_id)
    }

    pub(super) fn consumers(&self, group: &str) -> Option<&ConsumerConnection> {
        self.consumers.get(group)?.value.as_ref().as_ref()
    }

    /// Makes it unknown whether a group is still offline, which would allow deleting it. Known consumers stay listed.
    fn forget_offline(&mut self, group: &str) {
        if self.consumers(group).is_none() {
            self.consumers.remove(group);
        }
    }

    /// Returns why the consumers of one of its groups are missing.
    pub(super) fn why_consumers_unknown(&self, group: &str) -> Option<CodedText> {
        if !self.groups.contains_key(group) || self.consumers.contains_key(group) {
            return None;
        }
        Some(match self.failures.get(group) {
            Some(cause) => coded!(
                "consumers-unreadable",
                "cannot read the consumers of group \"{group}\": {cause}",
                group,
                cause
            ),
            None => coded!(
                "consumers-not-reported",
                "{address} has not reported the consumers of group \"{group}\" yet",
                address = self.address,
                group
            ),
        })
    }

    /// Returns a number from the broker's runtime info.
    pub(super) fn figure(&self, key: &str) -> Option<i64> {
        self.runtime.get(key)?.parse().ok()
    }
}

/// A detail to request. The order is that of urgency.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct DetailRequest {
    urgency: Urgency,
    broker_index: usize,
    is_topic: bool,
    name: String,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    Watched,
    Unknown,
    KnownSince(u64),
}

enum Detail {
    Bounds(TopicStatsTable),
    Consumers(Option<ConsumerConnection>),
}

async fn renew_details(
    cluster: &Cluster,
    clock: &Clock,
    limit: Duration,
    watched: &[String],
    brokers: &mut [BrokerSnapshot],
) -> anyhow::Result<()> {
    let mut requests = Vec::new();
    for (broker_index, broker) in brokers.iter_mut().enumerate() {
        // The response may not come in time.
        for name in watched {
            broker.forget_offline(name);
        }
        let topics = broker
            .topics
            .keys()
            .map(|name| (true, name, broker.bounds.get(name).map(|known| known.requested_ns)));
        let groups = broker
            .groups
            .keys()
            .map(|name| (false, name, broker.consumers.get(name).map(|known| known.requested_ns)));
        for (is_topic, name, requested_ns) in topics.chain(groups) {
            let urgency = if watched.contains(name) {
                Urgency::Watched
            } else {
                requested_ns.map_or(Urgency::Unknown, Urgency::KnownSince)
            };
            requests.push(DetailRequest { urgency, broker_index, is_topic, name: name.clone() });
        }
    }
    requests.sort_unstable();
    requests.truncate(requests.partition_point(|request| request.urgency <= Urgency::Unknown) + RENEWED_MAX);
    let addresses = addresses(brokers.iter());
    let send = async |detail: DetailRequest| {
        let (requested_ns, address) = (clock.elapsed_ns(), &addresses[detail.broker_index]);
        let response = if detail.is_topic {
            let header = GetTopicStatsInfoRequestHeader { topic: detail.name.as_str().into() };
            cluster.read(address, request::GET_TOPIC_STATS_INFO, &header).await.map(Detail::Bounds)
        } else {
            cluster.consumers(address, &detail.name).await.map(Detail::Consumers)
        };
        (detail, requested_ns, response)
    };
    let responses = stream::iter(requests)
        .map(send)
        .buffer_unordered(CONCURRENT_MAX)
        .take_until(tokio::time::sleep(limit));
    let mut responses = std::pin::pin!(responses);
    while let Some((DetailRequest { broker_index, is_topic, name, .. }, requested_ns, response)) =
        responses.next().await
    {
        let broker = &mut brokers[broker_index];
        match response {
            Ok(Detail::Bounds(table)) => {
                let by_id = table.offset_table.into_iter().map(|(queue, bounds)| (queue.queue_id, bounds));
                broker.bounds.insert(name, Cached { requested_ns, value: Arc::new(by_id.collect()) });
            }
            Ok(Detail::Consumers(consumers)) => {
                broker.consumers.insert(name, Cached { requested_ns, value: Arc::new(consumers) });
            }
            Err(cause) if is_denial(&cause) => return Err(cause),
            Err(cause) if !is_topic => {
                broker.forget_offline(&name);
                broker.failures.insert(name, error_text(&cause));
            }
            Err(cause) => {
                tracing::debug!(target: "rmq_lite::cli", "cannot refresh the details of \"{name}\": {cause:#}");
            }
        }
    }
    Ok(())
}
