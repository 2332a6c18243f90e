//! `/overview` and `/cluster`: the server as a whole, and with it all topics and groups or their totals.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::Method;
use serde::{Deserialize, Serialize};

use super::conditions::{Deadline, span};
use super::dead_letters::{DeadLetters, dead_letters};
use super::extract::InQuery;
use super::groups::{Group, groups};
use super::lists::Totals;
use super::topics::{Topic, topics};
use super::{Found, Resource, Shared};
use crate::broker::message::feed::{Feed, Interest, Position};
use crate::broker::{Broker, name};
use crate::namesrv::NameServer;
use crate::web::{Shown, read};
use rmq_lite_admin::Problem;

pub(super) fn resource() -> Resource {
    Resource::new()
        .on(Method::GET, "/overview", "Everything that the console's first page shows", overview)
        .on(Method::GET, "/cluster", "The servers without their topics and groups", cluster)
}

/// When a client wants the overview, and how much of it.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct OverviewQuery {
    /// The `position` of an earlier answer.
    pub(crate) since: Option<String>,
    /// For how long the request waits until something has happened since then.
    pub(crate) wait: Option<String>,
    /// Whether all topics, groups and dead letters come with it; they do unless told.
    pub(crate) lists: Option<bool>,
}

/// GET /overview
async fn overview(State(shown): Shared, InQuery(query): InQuery<OverviewQuery>) -> Found<Overview> {
    let deadline = Deadline::after(&shown.clock, span("wait", query.wait.as_deref(), Duration::ZERO)?);
    let former = query.since.map(|since| since.parse::<Position>()).transpose();
    let former = former.map_err(|_| Problem::bad_request("since is not the position of an answer"))?;
    if let (Some(former), Some(broker)) = (former, shown.broker()) {
        let asked = broker.clone();
        let feed = read(move || Feed::new(&asked, Interest::default(), Some(former))).await?;
        if feed.follows(&former) && !broker.is_stopping() {
            tokio::select! {
                () = feed.more(&broker) => {}
                () = deadline.come() => {}
            }
        }
    }
    read(move || {
        let broker = shown.broker();
        let broker = broker.as_deref();
        // Before all else: what happens meanwhile is told by the next answer, too.
        let position = broker.map(|broker| Feed::new(broker, Interest::default(), None).position());
        let (topics, groups) = broker.map(|broker| (topics(broker), groups(broker))).unwrap_or_default();
        Overview {
            position: position.map(|position| position.to_string()),
            server: server(&shown),
            broker: broker.map(broker_state),
            brokers: shown.name_server.as_deref().map(brokers).unwrap_or_default(),
            totals: Totals::of(&topics, &groups),
            lists: query.lists.unwrap_or(true).then(|| Lists {
                topics,
                groups,
                dead_letters: broker.map(dead_letters).unwrap_or_default(),
            }),
        }
    })
    .await
    .map(Json)
}

async fn cluster(State(shown): Shared) -> Found<Cluster> {
    read(move || Cluster {
        server: server(&shown),
        broker: shown.broker().as_deref().map(broker_state),
        brokers: shown.name_server.as_deref().map(brokers).unwrap_or_default(),
    })
    .await
    .map(Json)
}

/// Everything that the first page shows, in one answer.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct Overview {
    /// To be told as `since` when more has happened; null without a broker.
    position: Option<String>,
    pub(super) server: ServerState,
    pub(super) broker: Option<BrokerState>,
    /// Every broker that the NameServer knows, in this process or not.
    pub(super) brokers: Vec<RegisteredBroker>,
    totals: Totals,
    #[serde(flatten)]
    lists: Option<Lists>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Lists {
    topics: Vec<Topic>,
    groups: Vec<Group>,
    dead_letters: Vec<DeadLetters>,
}

/// The process.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct ServerState {
    pub(super) version: &'static str,
    /// The server's clock, which may have been moved.
    pub(super) now_ms: i64,
    /// How far the clock was moved, milliseconds.
    pub(super) skew_ms: i64,
    /// How many times as fast as the machine's clock it runs; 0 if it stands still.
    pub(super) scale: f64,
    /// NameServer, `host:port`.
    pub(super) namesrv: Option<String>,
}

/// The servers without their topics and groups.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct Cluster {
    pub(super) server: ServerState,
    pub(super) broker: Option<BrokerState>,
    pub(super) brokers: Vec<RegisteredBroker>,
}

/// The broker in this process.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct BrokerState {
    cluster: String,
    name: String,
    id: i64,
    /// As registered at NameServers.
    address: String,
    started_ms: i64,
    accepts_messages: bool,
    /// Why messages are refused.
    refusal: Option<String>,
    /// Connected clients that produce, each counted once.
    producers: usize,
    /// Connected clients that consume, each counted once.
    consumers: usize,
    held_pulls: usize,
    /// Since the start, system topics left out.
    messages_in: u64,
    messages_out: u64,
    bytes_in: u64,
    bytes_out: u64,
    store: StoreState,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct StoreState {
    path: String,
    log_bytes: i64,
    flush_behind_bytes: i64,
    dispatch_behind_bytes: i64,
    disk_total_bytes: u64,
    disk_free_bytes: u64,
    oldest_message_ms: Option<i64>,
}

/// A broker at the NameServer in this process.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct RegisteredBroker {
    cluster: String,
    name: String,
    /// 0 is the master.
    id: Option<i64>,
    address: String,
    silent_ms: i64,
}

fn server(shown: &Shown) -> ServerState {
    ServerState {
        version: env!("CARGO_PKG_VERSION"),
        now_ms: shown.clock.now_ms(),
        skew_ms: shown.clock.skew_ms(),
        scale: shown.clock.rate(),
        namesrv: shown.name_server_address.clone(),
    }
}

/// Reads the brokers that a NameServer knows.
pub(super) fn brokers(name_server: &NameServer) -> Vec<RegisteredBroker> {
    let registered = name_server.brokers().into_iter();
    registered
        .map(|broker| RegisteredBroker {
            cluster: broker.cluster_name,
            name: broker.broker_name,
            id: broker.broker_id,
            address: broker.broker_addr,
            silent_ms: broker.silent_ms,
        })
        .collect()
}

/// Reads the state of the broker as a whole.
pub(super) fn broker_state(broker: &Broker) -> BrokerState {
    let store = &broker.store();
    let (log_space, _) = store.disk_space();
    let topics = broker.stats.topics();
    let mut counted = [0u64; 4];
    for (topic, stats) in &topics {
        // Copies that the broker makes for itself, traces and half messages are not traffic of the users.
        if broker.topics.is_system(topic) && **topic != *name::BENCHMARK_TOPIC {
            continue;
        }
        let (messages_in, bytes_in) = stats.stored();
        let mut figures = [messages_in, bytes_in, 0, 0];
        for group in stats.groups().values() {
            let (messages_out, bytes_out) = group.handed_out();
            figures[2] += messages_out;
            figures[3] += bytes_out;
        }
        counted.iter_mut().zip(figures).for_each(|(sum, figure)| *sum += figure);
    }
    let refusal = store.refusal_reason();
    BrokerState {
        cluster: broker.cluster(),
        name: broker.name(),
        id: broker.id(),
        address: broker.address().registered(),
        started_ms: broker.stats.boot_ms(),
        accepts_messages: store.is_writeable() && !broker.is_stopping(),
        refusal,
        producers: distinct(
            broker
                .producers
                .all()
                .iter()
                .filter(|(group, _)| group != name::INNER_PRODUCERS)
                .flat_map(|(_, members)| members)
                .map(|member| member.peer.id()),
        ),
        consumers: distinct(
            broker
                .consumers
                .names()
                .iter()
                .filter_map(|group| broker.consumers.group(group))
                .flat_map(|group| group.members.into_keys()),
        ),
        held_pulls: broker.held_pulls(),
        messages_in: counted[0],
        bytes_in: counted[1],
        messages_out: counted[2],
        bytes_out: counted[3],
        store: StoreState {
            path: store.options().root.display().to_string(),
            log_bytes: store.max_physical_offset().0 - store.min_physical_offset().0,
            flush_behind_bytes: (store.max_physical_offset().0 - store.flushed_offset().0).max(0),
            dispatch_behind_bytes: store.dispatch_behind_bytes(),
            disk_total_bytes: log_space.total_bytes,
            disk_free_bytes: log_space.free_bytes,
            oldest_message_ms: store.earliest_store_timestamp(),
        },
    }
}

fn distinct(peers: impl Iterator<Item = u64>) -> usize {
    peers.collect::<BTreeSet<_>>().len()
}
