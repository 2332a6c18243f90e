//! [`Masters`]: the brokers of the cluster, as the NameServers list them.
//!
//! One task polls the list. A request that misses a broker wakes it, so a failover is noticed without waiting for the next poll.

use std::collections::BTreeMap;
use std::sync::{Arc, Once};
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use rmq_lite_client::Cluster;
use rmq_lite_client::denial::Denial;
use rmq_lite_protocol::wire::body::kv::KVTable;
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::fields::NoHeader;
use rmq_lite_system::clock::Clock;
use rmq_lite_system::lifecycle::Lifecycle;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

/// Longest and shortest time between two polls.
const POLL: (Duration, Duration) = (Duration::from_secs(1), Duration::from_millis(50));
/// How long a request waits for the next poll.
const REFRESH_LIMIT: Duration = Duration::from_secs(1);
/// How long a master that the NameServer no longer lists may take to respond.
const PROBE_LIMIT: Duration = Duration::from_millis(500);
/// How long a client waits while the cluster has no master: containers start in any order.
pub(crate) const SEARCH_LIMIT: Duration = Duration::from_secs(10);
/// Pause between two attempts to reach a master.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// How long a broker that has lost its master keeps its message groups, which covers a failover or a restart.
const FAILOVER_MS: i64 = 20_000;
/// How long the name of a broker that has gone is remembered.
const REMEMBERED_MS: i64 = 600_000;
/// Keys of a broker's runtime information: the port of its gRPC endpoint, and its TLS settings if it has any.
const GRPC_PORT_KEY: &str = "grpcServerPort";
const TLS_KEY: &str = "tlsSummary";

/// The master of a broker name.
#[derive(Clone)]
pub(crate) struct Master {
    pub(crate) name: String,
    /// Its remoting address.
    pub(crate) address: String,
}

/// A broker's gRPC endpoint.
pub(crate) struct Endpoint {
    pub(crate) address: String,
    has_tls_settings: bool,
}

/// What is known of one broker name.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Broker {
    master: Option<String>,
    /// The address of the master, or of a slave while there is no master.
    readable: Option<String>,
    /// Whether the master responds although the NameServer does not list it, as after a restart of the NameServer.
    is_unlisted: bool,
    /// When the master last went or came back.
    changed_ms: Option<i64>,
}

pub(crate) struct Masters {
    pub(crate) cluster: Cluster,
    pub(crate) cluster_name: String,
    pub(crate) clock: Clock,
    brokers: watch::Sender<BTreeMap<String, Broker>>,
    /// The number of polls that have ended, and why the last one failed.
    polls: watch::Sender<(u64, Option<String>)>,
    wanted: Notify,
    tls_warning: Once,
}

impl Masters {
    pub(crate) fn start(name_servers: &str, cluster_name: String, life: &Lifecycle) -> Arc<Self> {
        let masters = Arc::new(Self {
            cluster: Cluster::behind(name_servers),
            cluster_name,
            clock: Clock::new(),
            brokers: watch::Sender::default(),
            polls: watch::Sender::default(),
            wanted: Notify::new(),
            tls_warning: Once::new(),
        });
        life.spawn_until_cancelled("poll masters", masters.clone().poll());
        masters
    }

    async fn poll(self: Arc<Self>) {
        loop {
            // Without a NameServer the last list stays in use.
            let failure = self.update().await.err().map(|cause| format!("{cause:#}"));
            self.polls.send_modify(|(count, last)| {
                if let (Some(cause), None) = (&failure, &last) {
                    tracing::warn!(target: "rmq_lite::mqproxy", "cannot list the brokers, retrying: {cause}");
                }
                (*count, *last) = (*count + 1, failure);
            });
            sleep(POLL.1).await;
            let _ = timeout(POLL.0, self.wanted.notified()).await;
        }
    }

    async fn update(&self) -> anyhow::Result<()> {
        let listed = self.cluster.brokers().await?;
        let now_ms = self.clock.liveness_ms();
        let names = listed.cluster_addr_table.get(&self.cluster_name);
        let mut brokers = self.brokers.borrow().clone();
        let known: Vec<String> = brokers.keys().cloned().collect();
        for name in names.into_iter().flatten() {
            brokers.entry(name.clone()).or_default();
        }
        for (name, broker) in &mut brokers {
            let data =
                listed.broker_addr_table.get(name).filter(|_| names.is_some_and(|it| it.contains(name)));
            let is_unlisted = match (data, &broker.master) {
                (None, Some(address)) => {
                    matches!(timeout(PROBE_LIMIT, self.grpc_endpoint(address)).await, Ok(Ok(_)))
                }
                _ => false,
            };
            if is_unlisted || broker.is_unlisted {
                (broker.is_unlisted, broker.changed_ms) = (is_unlisted, Some(now_ms));
            }
            if is_unlisted {
                continue;
            }
            let master = data.and_then(|data| data.broker_addrs.get(&0)).cloned();
            broker.readable = data.and_then(|data| data.broker_addrs.values().next()).cloned();
            if master == broker.master {
                continue;
            }
            if let Some(address) = &master {
                tracing::info!(target: "rmq_lite::mqproxy", "serving broker \"{name}\" at {address}");
            } else {
                tracing::warn!(target: "rmq_lite::mqproxy", "broker \"{name}\" has no master");
            }
            (broker.master, broker.changed_ms) = (master, known.contains(name).then_some(now_ms));
        }
        brokers.retain(|_, broker| {
            broker.readable.is_some() || broker.changed_ms.is_some_and(|at_ms| now_ms - at_ms < REMEMBERED_MS)
        });
        if *self.brokers.borrow() != brokers {
            self.brokers.send_replace(brokers);
        }
        Ok(())
    }

    /// Polls soon, because a master does not respond.
    pub(crate) fn refresh_soon(&self) {
        self.wanted.notify_one();
    }

    /// Waits for the next poll.
    pub(crate) async fn refresh(&self) {
        let mut polls = self.polls.subscribe();
        self.refresh_soon();
        let _ = timeout(REFRESH_LIMIT, polls.changed()).await;
    }

    /// Returns a receiver that sees each change of the list.
    pub(crate) fn changes(&self) -> watch::Receiver<BTreeMap<String, Broker>> {
        self.brokers.subscribe()
    }

    /// Returns all broker names in order, also those that have no master now.
    pub(crate) fn names(&self) -> Vec<String> {
        self.brokers.borrow().keys().cloned().collect()
    }

    /// Returns the broker names that have a master, in order.
    pub(crate) fn live(&self) -> Vec<String> {
        let brokers = self.brokers.borrow();
        brokers.iter().filter(|(_, broker)| broker.master.is_some()).map(|(name, _)| name.clone()).collect()
    }

    /// Returns the addresses that serve reads, one for each broker name.
    pub(crate) fn all_readable(&self) -> Vec<String> {
        self.brokers.borrow().values().filter_map(|broker| broker.readable.clone()).collect()
    }

    /// Says whether more than one broker runs or is about to return.
    pub(crate) fn has_several(&self) -> bool {
        self.names().iter().filter(|name| self.readable(name).is_some() || self.is_failing_over(name)).count()
            > 1
    }

    pub(crate) fn knows(&self, name: &str) -> bool {
        self.brokers.borrow().contains_key(name)
    }

    /// Returns the address of a broker's master.
    pub(crate) fn address(&self, name: &str) -> Option<String> {
        self.brokers.borrow().get(name)?.master.clone()
    }

    /// Returns the address of a broker's master, or of a slave while there is none.
    pub(crate) fn readable(&self, name: &str) -> Option<String> {
        self.brokers.borrow().get(name)?.readable.clone()
    }

    /// Says whether a broker's master went or came back so recently that routes may lack it.
    pub(crate) fn is_failing_over(&self, name: &str) -> bool {
        let changed_ms = self.brokers.borrow().get(name).and_then(|broker| broker.changed_ms);
        changed_ms.is_some_and(|at_ms| self.clock.liveness_ms() - at_ms < FAILOVER_MS)
    }

    /// Returns the first master; waits while there is none.
    pub(crate) async fn any(&self) -> anyhow::Result<Master> {
        let first = || {
            let name = self.live().into_iter().next()?;
            Some(Master { address: self.address(&name)?, name })
        };
        let search = async {
            loop {
                if let Some(master) = first() {
                    return master;
                }
                self.refresh().await;
            }
        };
        timeout(SEARCH_LIMIT, search).await.map_err(|_| self.none_registered())
    }

    /// Returns the error for a cluster without a master.
    pub(crate) fn none_registered(&self) -> anyhow::Error {
        let (name, name_servers) = (&self.cluster_name, self.cluster.name_servers.join(";"));
        match &self.polls.borrow().1 {
            Some(cause) => anyhow!("cannot find the masters of cluster \"{name}\": {cause}"),
            None => anyhow!(
                "no master of cluster \"{name}\" is registered with {name_servers}; start one, or set \
                 rocketMQClusterName to the brokers' cluster"
            ),
        }
    }

    /// Returns once a broker's master has another address than `address`; `None` stands for no master.
    pub(crate) async fn until_moved(&self, name: &str, address: Option<&str>) {
        let mut changes = self.changes();
        let _ = changes
            .wait_for(|brokers| brokers.get(name).and_then(|it| it.master.as_deref()) != address)
            .await;
    }

    /// Returns once brokers with more than one name run.
    pub(crate) async fn until_several(&self) {
        let _ = self
            .changes()
            .wait_for(|brokers| brokers.values().filter(|it| it.readable.is_some()).count() > 1)
            .await;
    }

    /// Says whether all running brokers have one name, and their master has TLS settings.
    pub(crate) async fn is_one_with_tls(&self) -> bool {
        let Ok(master) = self.any().await else { return false };
        let is_one = self.all_readable().len() == 1;
        // With several masters only a warning depends on this one, which must not hold up the client.
        let limit = if is_one { SEARCH_LIMIT } else { RETRY_PAUSE };
        let endpoint = timeout(limit, self.grpc_endpoint(&master.address)).await;
        let has_settings = matches!(endpoint, Ok(Ok(Endpoint { has_tls_settings: true, .. })));
        if has_settings && !is_one {
            self.tls_warning.call_once(|| {
                tracing::warn!(target: "rmq_lite::mqproxy", "the cluster has several masters, so TLS ends at mqproxy, whose temporary certificate clients cannot verify; give it one with `--tls-cert`");
            });
        }
        has_settings && is_one
    }

    /// Finds the gRPC endpoint of the broker at a remoting address. Its port may change with each start.
    pub(crate) async fn grpc_endpoint(&self, address: &str) -> anyhow::Result<Endpoint> {
        let runtime: KVTable =
            match self.cluster.read(address, request::GET_BROKER_RUNTIME_INFO, &NoHeader).await {
                Err(cause)
                    if matches!(Denial::of(&cause), Some(Denial::Authentication | Denial::Authorization)) =>
                {
                    bail!(
                        "the proxy's own request was denied, so give it a super user with `--user`: {cause:#}"
                    )
                }
                runtime => runtime?,
            };
        let Some(port) = runtime.table.get(GRPC_PORT_KEY) else {
            bail!(
                "the broker at {address} has no gRPC endpoint; for an Apache RocketMQ broker, use Apache's mqproxy"
            );
        };
        let (host, _) =
            address.rsplit_once(':').context("the NameServer returned a broker address without a port")?;
        Ok(Endpoint {
            address: format!("{host}:{port}"),
            has_tls_settings: runtime.table.contains_key(TLS_KEY),
        })
    }
}
