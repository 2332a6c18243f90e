//! The NameServer: which broker serves which topic, and a small key-value configuration.
//!
//! Brokers register over the wire, clients and admin tools read; [`routes`] lists the requests. Registrations are in
//! [`route_table`], in memory only: after a restart the brokers fill it again. The key-value configuration ([`kv`]) and
//! the configuration keys are also kept in files. The only other access is a [`Neighbour`]: the broker in the same
//! process, if there is one. Mirrors `NamesrvController`. NameServers do not know each other.
//!
//! Locks: each is held for one operation on its own data, never over an await. Three are held while another one is
//! taken: `table` before `registrants` (when brokers register or expire); the lock for changes of the key-value configuration
//! before that of its namespaces; `keys_change` before the lock that the process has for properties files. The last two
//! are held while a file is written; readers do not wait for that.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use futures_util::future::BoxFuture;
use parking_lot::{Mutex, RwLock};

use crate::clock::Clock;
use crate::config::NextStart;
use crate::config::keys::NamesrvKeys;
use crate::lifecycle::Lifecycle;
use crate::remoting::client::ClientOptions;
use crate::remoting::{Peer, Purpose, Refusal, Service};
use crate::wire::body::route::TopicRouteData;
use crate::wire::body::topic::TopicConfig;
use crate::wire::command::Command;

pub mod kv;
mod lookups;
mod notify;
mod register;
mod route;
pub mod route_table;
pub mod routes;
mod settings;
pub(crate) mod unsupported;

use kv::KvConfig;
#[doc(hidden)]
pub use lookups::Requester;
use route_table::{BrokerAddress, MinBrokerChange, RouteTable};

/// Why a NameServer cannot start or store a change.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file cannot be read, written or understood.
    #[error(transparent)]
    File(#[from] crate::store::persist::PersistError),
    /// The key-value configuration would grow beyond its limit.
    #[error("the key-value configuration would exceed {} bytes", kv::KV_BYTES_MAX)]
    Full,
}

/// The broker in the same process, for questions that have no request on the wire.
///
/// Its methods are called while a client's request is handled, without a lock held; they must not block.
pub trait Neighbour: Send + Sync {
    /// Offers a topic that is not registered, when a client asks for its route.
    ///
    /// The broker decides which names it offers, and when it drops a topic that nobody uses.
    fn first_sight(&self, topic: &str, peer: &Peer) -> Option<FirstSight>;

    /// As [`Neighbour::first_sight`], with what the NameServer knows about the client.
    #[doc(hidden)]
    fn first_sight_by(&self, topic: &str, peer: &Peer, _: Requester) -> Option<FirstSight> {
        self.first_sight(topic, peer)
    }

    /// Called when a client gets the route of a topic.
    #[doc(hidden)]
    fn route_sent(&self, _topic: &str, _: &Peer) {}

    /// Returns a bounded wait for a registration that is under way, if there is one.
    #[doc(hidden)]
    fn registration_in_flight(&self) -> Option<BoxFuture<'static, ()>> {
        None
    }

    /// Called with a request code that the NameServer does not serve; returns whether it has recorded it.
    #[doc(hidden)]
    fn unsupported_at_name_server(&self, _code: i32, _: &Peer) -> bool {
        false
    }

    /// Returns the address by which this client reaches the broker registered as `broker_addr`, if it differs.
    fn reachable_address(&self, broker_addr: &str, peer: &Peer) -> Option<String>;

    /// Hears of a client that came to the NameServer for what another port is for.
    fn mistaken_at_name_server(&self, _peer: &Peer, _wanted: Purpose) {}

    /// Checks a request to the NameServer against the broker's access control.
    #[doc(hidden)]
    fn admit_at_name_server(&self, _: &Command, _: &Peer) -> Result<(), Refusal> {
        Ok(())
    }
}

/// A topic offered by a [`Neighbour`].
#[derive(Clone, Debug)]
pub struct FirstSight {
    /// Name of the broker.
    pub broker_name: String,
    /// Address that the broker registered.
    pub broker_addr: String,
    /// The topic.
    pub config: TopicConfig,
}

/// A registered broker, for the console and `status`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisteredBroker {
    /// Cluster.
    pub cluster_name: String,
    /// Broker name.
    pub broker_name: String,
    /// 0 is the master; `None` when another address has taken the id over.
    pub broker_id: Option<i64>,
    /// Address for clients, as registered.
    pub broker_addr: String,
    /// Address for replication.
    pub ha_server_addr: String,
    /// Milliseconds since its last sign of life.
    pub silent_ms: i64,
    /// Silence after which it is dropped, in milliseconds.
    pub heartbeat_timeout_ms: i64,
}

/// A NameServer without its sockets: those belong to a [`crate::remoting::Listener`].
pub struct NameServer {
    keys: ArcSwap<NamesrvKeys>,
    /// Held while the keys change, so that no change is lost.
    keys_change: Mutex<()>,
    table: RwLock<RouteTable>,
    /// Connections on which brokers have registered, by id; closed when their broker is silent for too long.
    registrants: Mutex<HashMap<u64, Arc<Peer>>>,
    kv: KvConfig,
    clock: Clock,
    started_ms: i64,
    neighbour: Option<Arc<dyn Neighbour>>,
    lookups: lookups::Lookups,
    /// Used while there is no neighbour, whose doctor reports them.
    unsupported: unsupported::UnsupportedRequests,
    /// Checks whether the next start would accept a changed configuration file.
    next_start: NextStart,
    life: OnceLock<Lifecycle>,
    tls: OnceLock<Arc<rmq_lite_tls::ServerTls>>,
}

impl NameServer {
    /// Makes a NameServer and reads its key-value configuration.
    pub fn new(
        keys: NamesrvKeys,
        clock: Clock,
        neighbour: Option<Arc<dyn Neighbour>>,
        next_start: NextStart,
    ) -> Result<Arc<Self>, Error> {
        let kv = KvConfig::load(PathBuf::from(&keys.kv_config_path))?;
        Ok(Arc::new(Self {
            keys: ArcSwap::from_pointee(keys),
            keys_change: Mutex::new(()),
            table: RwLock::default(),
            registrants: Mutex::default(),
            kv,
            started_ms: clock.interval_ms(),
            clock,
            neighbour,
            lookups: lookups::Lookups::default(),
            unsupported: unsupported::UnsupportedRequests::default(),
            next_start,
            life: OnceLock::new(),
            tls: OnceLock::new(),
        }))
    }

    /// Applies the server's TLS settings to the NameServer's own calls.
    pub(crate) fn set_tls(&self, tls: Arc<rmq_lite_tls::ServerTls>) {
        let _ = self.tls.set(tls);
    }

    /// Starts the task that drops silent brokers; it runs until `life` is cancelled.
    pub fn start(self: &Arc<Self>, life: &Lifecycle) {
        let _ = self.life.set(life.clone());
        let namesrv = self.clone();
        life.spawn_until_cancelled("broker scan", async move {
            loop {
                let interval_ms = namesrv.keys().scan_not_active_broker_interval;
                namesrv.clock.sleep(Duration::from_millis(interval_ms.unsigned_abs())).await;
                namesrv.expire();
            }
        });
    }

    /// Returns the configuration in force.
    pub fn keys(&self) -> Arc<NamesrvKeys> {
        self.keys.load_full()
    }

    /// Returns every topic, sorted.
    pub fn topics(&self) -> Vec<String> {
        self.read(RouteTable::topics)
    }

    /// Returns the route of a topic, with the addresses as registered.
    pub fn topic_route(&self, topic: &str) -> Option<TopicRouteData> {
        let acting_master = self.keys.load().support_acting_master;
        self.read(|table| table.route(topic, acting_master))
    }

    /// Returns every registered broker, sorted by cluster, name and id.
    pub fn brokers(&self) -> Vec<RegisteredBroker> {
        let now_ms = self.clock.liveness_ms();
        let mut brokers: Vec<_> = self.read(|table| {
            let registered = |(address, live): (&BrokerAddress, &route_table::BrokerLive)| RegisteredBroker {
                cluster_name: address.cluster.clone(),
                broker_name: live.broker_name.clone(),
                broker_id: table.broker(&live.broker_name).and_then(|broker| {
                    broker.broker_addrs.iter().find(|(_, addr)| **addr == address.addr).map(|(id, _)| *id)
                }),
                broker_addr: address.addr.clone(),
                ha_server_addr: live.ha_server_addr.clone(),
                silent_ms: now_ms - live.last_update_ms,
                heartbeat_timeout_ms: live.heartbeat_timeout_ms,
            };
            table.live_brokers().map(registered).collect()
        });
        brokers.sort_unstable_by(|one, other| {
            (&one.cluster_name, &one.broker_name, one.broker_id).cmp(&(
                &other.cluster_name,
                &other.broker_name,
                other.broker_id,
            ))
        });
        brokers
    }

    /// Drops the brokers that have been silent for too long and closes their connections.
    fn expire(&self) {
        let now_ms = self.clock.liveness_ms();
        if !self.read(|table| table.has_silent(now_ms)) {
            return;
        }
        let changes = self.write(|table| {
            let (connections, changes) = table.expire(now_ms);
            let registrants = self.registrants.lock();
            // Closed while the table is locked: a registration is either earlier, and then its broker is not silent, or
            // it comes from a closed connection and is removed when that one ends.
            for connection in connections {
                if let Some(peer) = registrants.get(&connection) {
                    peer.close();
                }
            }
            changes
        });
        self.notify(changes);
    }

    fn read<T>(&self, operation: impl FnOnce(&RouteTable) -> T) -> T {
        operation(&self.table.read())
    }

    fn write<T>(&self, operation: impl FnOnce(&mut RouteTable) -> T) -> T {
        operation(&mut self.table.write())
    }

    fn notify(&self, changes: Vec<MinBrokerChange>) {
        if changes.is_empty() || !self.keys.load().notify_min_broker_id_changed {
            return;
        }
        if let Some(life) = self.life.get() {
            let options =
                ClientOptions { credentials: None, tls: self.tls.get().and_then(|tls| tls.client()) };
            for change in changes {
                notify::min_broker_id_changed(change, &options, &self.clock, life);
            }
        }
    }
}

impl Service for NameServer {
    /// Removes the brokers that registered on the connection, at once.
    fn disconnected(&self, peer: &Arc<Peer>) {
        self.lookups.disconnected(peer.id());
        let registrant = self.registrants.lock().remove(&peer.id());
        if registrant.is_some() {
            let changes = self.write(|table| table.disconnect(peer.id()));
            self.notify(changes);
        }
    }

    fn admit(&self, command: &Command, peer: &Peer) -> Result<(), Refusal> {
        let Some(neighbour) = &self.neighbour else { return Ok(()) };
        self.lookups.observe(peer.id(), command);
        neighbour.admit_at_name_server(command, peer)
    }

    fn unsupported(&self, code: i32, peer: &Peer) {
        if !self.neighbour.as_ref().is_some_and(|neighbour| neighbour.unsupported_at_name_server(code, peer))
        {
            self.unsupported.record("NameServer", code, peer);
        }
    }

    fn mistaken(&self, peer: &Peer, wanted: Purpose) {
        if let Some(neighbour) = &self.neighbour {
            neighbour.mistaken_at_name_server(peer, wanted);
        }
    }
}

#[cfg(test)]
mod tests;
