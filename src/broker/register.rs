//! Registration: keeps every NameServer's picture of this broker up to date, over the wire.
//!
//! One task per NameServer sends the whole topic table when it connects and every 30 s, changed topics at once, and
//! unregisters at the end. The NameServer's answer says which topics are ordered and gives a slave its master's
//! addresses. Mirrors `BrokerOuterAPI` and the registration of `BrokerController`.

pub mod address;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use rmq_lite_protocol::extension::registration::RegistrationHeader;
use tokio::sync::watch;

use super::Broker;
use super::access::is_denial;
use crate::collect::CollectTree as _;
use crate::faults::{Event, FaultPoint};
use crate::lifecycle::Lifecycle;
use crate::remoting::client::Client;
use crate::wire::body::data_version::DataVersion;
use crate::wire::body::kv::KVTable;
use crate::wire::body::register::RegisterBrokerBody;
use crate::wire::body::route::{QueueData, TopicRouteData};
use crate::wire::body::topic::{TopicConfig, TopicConfigAndMappingSerializeWrapper, perm};
use crate::wire::code::{request, response};
use crate::wire::command::Request;
use crate::wire::fastjson;
use crate::wire::fields::Header as _;
use crate::wire::header::route::{
    GetRouteInfoRequestHeader, RegisterBrokerRequestHeader, RegisterBrokerResponseHeader,
    UnRegisterBrokerRequestHeader,
};

/// Longest wait for a NameServer to learn of a change; after it the change is answered all the same.
pub(super) const REGISTRATION_WAIT: Duration = Duration::from_secs(2);
/// Limit of the farewell.
const FAREWELL_LIMIT: Duration = Duration::from_millis(100);
/// Pause after a NameServer could not be reached.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Limit of a question for a topic's route.
const ROUTE_LIMIT: Duration = Duration::from_secs(3);
/// Milliseconds between registrations of a slave that does not know its master.
const MASTER_PAUSE_MS: i64 = 1_000;
/// Topics up to which a full registration is cheap.
const LARGE_TABLE: usize = 200;
/// Least real time before the next periodic registration of more topics, which each long clock advance would otherwise cause.
const FULL_PAUSE_MS: i64 = 1_000;
/// Most changed topics that are sent as an increment; with more, the whole table is sent.
const INCREMENT_MAX: usize = 1000;

/// Changes that a NameServer has not received yet.
#[derive(Default)]
struct Changed {
    /// Whether it must hear of the whole broker.
    all: bool,
    /// Whether it must also drop the broker's queues of topics that are missing from that.
    has_removed: bool,
    topics: Vec<String>,
}

/// The registrations of one broker at its NameServers.
pub struct Registration {
    /// Number of the latest change that NameServers must hear of.
    wanted: watch::Sender<u64>,
    servers: Vec<Server>,
    /// Whether the broker has begun to unregister. It still serves requests then.
    has_left: AtomicBool,
}

struct Server {
    address: String,
    /// Number of the latest change that this NameServer has heard of; 0 before the first registration.
    done: watch::Sender<u64>,
    changed: Mutex<Changed>,
    /// The connection on which the broker registers, while there is one.
    client: Mutex<Weak<Client>>,
}

impl Registration {
    /// Makes registrations at these NameServers (`host:port`); nothing is sent yet.
    pub fn new(servers: impl IntoIterator<Item = String>) -> Self {
        let servers = servers.into_iter().map(|address| Server {
            address,
            done: watch::Sender::new(0),
            changed: Mutex::default(),
            client: Mutex::default(),
        });
        Self { wanted: watch::Sender::new(1), servers: servers.collect(), has_left: AtomicBool::new(false) }
    }

    /// Returns the NameServers' addresses.
    pub fn servers(&self) -> impl Iterator<Item = &str> {
        self.servers.iter().map(|server| server.address.as_str())
    }

    /// Makes every NameServer hear of a new or changed topic at once.
    pub fn topic_changed(&self, topic: &str) {
        for server in &self.servers {
            server.changed.lock().topics.push(topic.to_owned());
        }
        self.wanted.send_modify(|number| *number += 1);
    }

    /// Makes every NameServer hear of the whole broker at once.
    pub fn all_changed(&self) {
        self.send_all(false, || ());
    }

    /// Changes the broker's role and announces that in one step, so that a caller of [`Registration::settled`] who has seen
    /// the new role waits for its registration. `change` must not block.
    pub(super) fn change_role(&self, change: impl FnOnce()) {
        self.send_all(false, change);
    }

    /// Like [`Registration::all_changed`], and makes rmq-lite's NameServers drop the routes of topics that are gone.
    pub(super) fn topics_removed(&self) {
        self.send_all(true, || ());
    }

    fn send_all(&self, has_removed: bool, change: impl FnOnce()) {
        self.wanted.send_modify(|number| {
            change();
            for server in &self.servers {
                let mut changed = server.changed.lock();
                *changed = Changed {
                    all: true,
                    has_removed: has_removed || changed.has_removed,
                    topics: Vec::new(),
                };
            }
            *number += 1;
        });
    }

    /// Waits until some NameServer has heard of every change so far, at most `limit`; says whether one has.
    ///
    /// True at once for a broker without NameServers. The changes of a stopping broker settle without being sent.
    pub async fn settled(&self, limit: Duration) -> bool {
        let wanted = *self.wanted.borrow();
        if self.servers.is_empty() {
            return true;
        }
        let any = self.servers.iter().map(|server| {
            let mut done = server.done.subscribe();
            Box::pin(async move { done.wait_for(|done| *done >= wanted).await.is_ok() })
        });
        tokio::time::timeout(limit, futures_util::future::select_all(any)).await.is_ok()
    }

    /// Returns a bounded wait for the changes on their way to the first NameServer, which is the one in this process if there
    /// is one; `None` if it has them all or is not connected.
    pub(super) fn in_flight(&self) -> Option<BoxFuture<'static, ()>> {
        let (wanted, server) = (*self.wanted.borrow(), self.servers.first()?);
        let mut done = server.done.subscribe();
        if *done.borrow() >= wanted || server.client().is_none() {
            return None;
        }
        Some(Box::pin(async move {
            let _ = tokio::time::timeout(REGISTRATION_WAIT, done.wait_for(|done| *done >= wanted)).await;
        }))
    }

    /// Asks the NameServers, until one answers, which brokers have a topic; nothing when none does.
    pub async fn queues_of(&self, topic: &str) -> Vec<QueueData> {
        let header = GetRouteInfoRequestHeader {
            topic: topic.into(),
            accept_standard_json_only: Some(true),
            zone_mode: None,
            zone_name: None,
        };
        for server in &self.servers {
            let Some(client) = server.client() else { continue };
            let request = Request::new(request::GET_ROUTEINFO_BY_TOPIC, &header);
            let Ok(answer) = client.call(request, ROUTE_LIMIT).await else { continue };
            let route = Some(answer).filter(|answer| answer.code == response::SUCCESS);
            let route = route.and_then(|answer| fastjson::from_slice::<TopicRouteData>(&answer.body).ok());
            return route.unwrap_or_default().queue_datas;
        }
        Vec::new()
    }

    /// Starts one task per NameServer.
    pub fn start(broker: &Arc<Broker>, life: &Lifecycle) {
        for at in 0..broker.registration.servers.len() {
            let (broker, connections) = (broker.clone(), life.clone());
            life.spawn_until_cancelled("registration", async move {
                let server = &broker.registration.servers[at];
                let mut warned = false;
                loop {
                    let why = match Client::connect_with(&server.address, &broker.name_server_client(), &broker.clock, &connections).await {
                        Ok(client) => {
                            let client = Arc::new(client);
                            server.set_client(&client);
                            let why = follow(&broker, server, &client, &mut warned).await;
                            client.tls_failure().map_or(why, str::to_owned)
                        }
                        Err(cause) => cause.to_string(),
                    };
                    if broker.is_stopping() {
                        return;
                    }
                    if !warned {
                        tracing::warn!(namesrv = %server.address, "cannot register with the NameServer; will retry: {why}");
                        warned = true;
                    }
                    broker.clock.sleep(RETRY_PAUSE).await;
                }
            });
        }
    }

    /// Tells every NameServer that this broker goes; bounded by a short limit.
    pub async fn farewell(broker: &Broker, life: &Lifecycle) {
        broker.registration.has_left.store(true, Ordering::SeqCst);
        let each = broker.registration.servers.iter().filter(|server| *server.done.borrow() > 0).map(
            |server| async {
                if let Ok(client) =
                    Client::connect_with(&server.address, &broker.name_server_client(), &broker.clock, life)
                        .await
                {
                    unregister(broker, &client).await;
                }
            },
        );
        let _ = tokio::time::timeout(FAREWELL_LIMIT, futures_util::future::join_all(each)).await;
    }
}

impl Server {
    fn client(&self) -> Option<Arc<Client>> {
        self.client.lock().upgrade()
    }

    fn set_client(&self, client: &Arc<Client>) {
        *self.client.lock() = Arc::downgrade(client);
    }
}

/// Registers over one connection for as long as it lasts; returns why it does not any more.
async fn follow(broker: &Broker, server: &Server, client: &Client, warned: &mut bool) -> String {
    let mut wanted = broker.registration.wanted.subscribe();
    let has_left = || broker.registration.has_left.load(Ordering::SeqCst);
    let mut next_full_ms = 0;
    // By the real clock.
    let mut pause_end_ms = 0;
    loop {
        let number = *wanted.borrow_and_update();
        let changed = std::mem::take(&mut *server.changed.lock());
        // NameServers drop a silent broker also while the clock is frozen or set back.
        let now_ms = broker.clock.interval_ms();
        // This key is set for NameServers that delete the topics which a registration lacks.
        let increment_max = if broker.keys().enable_single_topic_register { 0 } else { INCREMENT_MAX };
        // A table of one topic from a broker that is not registered yet would be refused as incomplete, so the
        // first registration is always the whole one.
        let is_due = now_ms >= next_full_ms && broker.clock.liveness_ms() >= pause_end_ms;
        let full = is_due || changed.all || changed.topics.len() > increment_max;
        // The version is read first: a NameServer ignores a table whose version it knows, so a table must never carry a
        // version that is newer than itself.
        let version = broker.topics.data_version();
        let topics = if full {
            broker.topics.all()
        } else {
            changed.topics.iter().filter_map(|topic| broker.topics.get(topic)).collect()
        };
        let is_large = topics.len() > LARGE_TABLE;
        // A topic may have gone with the change before its own.
        if (full || !topics.is_empty()) && !has_left() {
            if let Err(why) = register(broker, client, version, topics, changed.has_removed).await {
                // The next connection begins with the whole table.
                server.changed.lock().has_removed |= changed.has_removed;
                return why;
            }
            if has_left() {
                // The first unregistration has its own connection, so it may have overtaken this registration.
                unregister(broker, client).await;
            }
        }
        if full {
            next_full_ms =
                now_ms + i64::from(broker.keys().register_name_server_period.clamp(10_000, 60_000));
            pause_end_ms = if is_large { broker.clock.liveness_ms() + FULL_PAUSE_MS } else { 0 };
        }
        *warned = false;
        server.done.send_replace(number);
        if broker.slave().is_some_and(|slave| !slave.knows_master()) {
            // The next answer may carry the master's addresses by then.
            next_full_ms = next_full_ms.min(now_ms + MASTER_PAUSE_MS);
            pause_end_ms = 0;
        }
        let left_ms =
            (next_full_ms - broker.clock.interval_ms()).max(pause_end_ms - broker.clock.liveness_ms());
        let until_full = Duration::from_millis(left_ms.max(0) as u64);
        tokio::select! {
            _ = wanted.changed() => {}
            () = broker.clock.sleep(until_full) => {}
            () = client.closed() => return "the connection was closed".to_owned(),
        }
    }
}

async fn unregister(broker: &Broker, client: &Client) {
    let header = UnRegisterBrokerRequestHeader {
        broker_name: broker.name().into(),
        broker_addr: broker.address().registered().into(),
        cluster_name: broker.cluster().into(),
        broker_id: broker.id(),
    };
    let _ = client.call(Request::new(request::UNREGISTER_BROKER, &header), FAREWELL_LIMIT).await;
}

/// Registers the broker with these topics, which are at least as new as the version.
async fn register(
    broker: &Broker,
    client: &Client,
    mut data_version: DataVersion,
    topics: Vec<Arc<TopicConfig>>,
    drops_missing: bool,
) -> Result<(), String> {
    if broker.faults.strikes(FaultPoint::NameServerRegister, Event::default) {
        return Err("injected fault".to_owned());
    }
    let mut broker_id = broker.keys().broker_id;
    if let Some(member) = broker.member() {
        let term = broker.leading_term();
        // Of two that claim to be the master a NameServer believes the one with the later state: not a leader that has slept.
        data_version.state_version = term.unwrap_or(0) as i64;
        broker_id = term.map_or(member.follower_id(), |_| 0);
    }
    let keys = broker.keys().clone();
    let permission = keys.broker_permission;
    let (table, topics) = (topics.iter(), topics.len());
    let table = table.map(|topic| {
        let mut config = TopicConfig::clone(topic);
        if permission != perm::READ | perm::WRITE {
            config.perm &= permission;
        }
        (config.topic_name.clone(), config)
    });
    let body = RegisterBrokerBody {
        topic_config_serialize_wrapper: TopicConfigAndMappingSerializeWrapper {
            data_version,
            topic_config_table: table.collect_tree(),
            ..Default::default()
        },
        ..Default::default()
    };
    let body: Bytes = body.encode(keys.compressed_register).into();
    let header = RegisterBrokerRequestHeader {
        broker_name: broker.name().into(),
        broker_addr: broker.address().registered().into(),
        cluster_name: broker.cluster().into(),
        ha_server_addr: broker.ha_address().into(),
        broker_id,
        heartbeat_timeout_millis: None,
        enable_acting_master: Some(false),
        compressed: keys.compressed_register,
        zone_name: None,
        body_crc32: (crc32fast::hash(&body) & 0x7FFF_FFFF) as i32,
    };
    tracing::debug!(namesrv = %client.address(), topics, bytes = body.len(), "registering");
    let request =
        Request::new(request::REGISTER_BROKER, &RegistrationHeader { header, drops_missing }).with_body(body);
    let limit = Duration::from_millis(keys.register_broker_timeout_mills.unsigned_abs().into());
    let answer = client.call(request, limit).await.map_err(|cause| cause.to_string())?;
    if answer.code == response::SUCCESS {
        if let Ok(ordered) = fastjson::from_slice::<KVTable>(&answer.body) {
            broker.topics.set_ordered(ordered.table.keys().map(String::as_str));
        }
        if let Some(slave) = broker.slave()
            && let Ok(told) = RegisterBrokerResponseHeader::decode(&answer.fields)
        {
            slave.learn(told.ha_server_addr.as_deref(), told.master_addr.as_deref());
        }
        return Ok(());
    }
    let (code, remark) = (answer.code, answer.remark.as_deref().unwrap_or("no remark"));
    if is_denial(&answer) {
        return Err(format!(
            "code {code}, {}; give this broker a Super user of that server with `--user` or \
             innerClientAuthenticationCredentials",
            remark.trim_end_matches('.')
        ));
    }
    Err(format!("code {code}, {remark}"))
}
