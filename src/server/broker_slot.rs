//! A broker's slot in a server: its configuration, directory and ports, which remain while the broker itself is stopped
//! and started again, for example to try out a failover.
//!
//! A slot is made with bound sockets, and holds the broker while it runs; while it is stopped, its ports are closed and
//! its data stay on the disk. Stopping a broker takes the same three steps as stopping a whole server, so that a server
//! can take each step for all its brokers before the next.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use parking_lot::Mutex;
use tokio::net::TcpSocket;
use tokio::sync::watch;

use super::ports::{BrokerSockets, dialable, local, reserve};
use super::{DRAIN_LIMIT, REGISTER_LIMIT, StartError, StartProgress, next_start, seconds, serve};
use crate::broker::access::{Access, SharedAccess};
use crate::broker::register::address::Address;
use crate::broker::snapshot::Snapshots;
use crate::broker::{self, Broker, BrokerOptions};
use crate::clock::Clock;
use crate::config::Settings;
use crate::config::keys::{BrokerKeys, Timings};
use crate::faults::Faults;
use crate::lifecycle::{Lifecycle, spawn_blocking};
use crate::raft::{self, Member, RaftOptions, Status};
use crate::remoting::Routes;
use crate::store::{self, MessageStore, PhysicalOffset, StoreOptions};

/// Time between the heartbeats of a Raft group; and with Apache's timings, where a leader is missed after six seconds.
const TICK: Duration = Duration::from_millis(50);
const APACHE_TICK: Duration = Duration::from_millis(600);
/// How often, and at which interval, a restart tries a locked store again.
const LOCK_RETRIES: (u32, Duration) = (100, Duration::from_millis(20));

/// What the brokers of a server share.
#[derive(Clone)]
pub(super) struct Shared {
    pub(super) settings: Settings,
    /// The NameServer of the same process.
    pub(super) name_server: Option<SocketAddr>,
    /// Address of the console, for clients that speak HTTP to a broker.
    pub(super) console: Option<String>,
    /// Port of the gRPC endpoint.
    pub(super) grpc_port: Option<u16>,
    pub(super) clock: Clock,
    pub(super) access: SharedAccess,
    pub(super) slave_link: store::SlaveLink,
    /// Receives the progress of a store's recovery.
    pub(super) progress: Arc<StartProgress>,
}

/// A place for one broker.
pub(super) struct BrokerSlot {
    shared: Shared,
    /// Configuration for the next start; a stop replaces it with what administrators have set meanwhile.
    keys: Mutex<BrokerKeys>,
    config_file: PathBuf,
    advertised_port: Option<u16>,
    faults: Faults,
    access: Access,
    /// The ports: of clients, the fast one, of slaves.
    bound: [SocketAddr; 3],
    /// Keep other servers from picking these ports while the broker is stopped.
    reservations: Mutex<Vec<TcpSocket>>,
    running: ArcSwapOption<Running>,
    /// What the broker says of its Raft group, or said last.
    status: ArcSwapOption<watch::Receiver<Status>>,
    snapshots: Arc<Snapshots>,
    /// Where the log ended at the last stop.
    log_end: Mutex<PhysicalOffset>,
    /// Held during a start or a stop, so that only one runs at a time.
    turn: tokio::sync::Mutex<()>,
}

/// A broker that runs.
pub(super) struct Running {
    pub(super) broker: Arc<Broker>,
    slave_link: store::SlaveLink,
    /// When it was built, by [`Clock::elapsed_ns`].
    pub(super) built_ns: u64,
    /// Whether its tasks were started, so that it must be ended.
    begun: AtomicBool,
    /// The request tables of its two ports for clients.
    pub(super) routes: [Arc<Routes<Broker>>; 2],
    /// Listeners and connections: stopped first, so that no new call comes in.
    front: Lifecycle,
    /// Tasks that must outlive the last call.
    back: Lifecycle,
}

impl BrokerSlot {
    /// Makes a slot with a broker that is built but not started. Other tasks run meanwhile.
    pub(super) async fn new(
        shared: Shared,
        keys: BrokerKeys,
        config_file: PathBuf,
        advertised_port: Option<u16>,
        faults: Faults,
        sockets: &BrokerSockets,
    ) -> Result<Arc<Self>, StartError> {
        let bound = [local(&sockets.main)?, local(&sockets.fast)?, local(&sockets.ha)?];
        let slot = Self {
            access: shared.access.for_broker(),
            shared,
            keys: Mutex::new(keys),
            config_file,
            advertised_port,
            faults,
            bound,
            reservations: Mutex::default(),
            running: ArcSwapOption::empty(),
            status: ArcSwapOption::empty(),
            snapshots: Arc::default(),
            log_end: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
        };
        let slot = Arc::new(slot);
        slot.build().await?;
        Ok(slot)
    }

    /// Returns where the broker listens when it runs: for clients, the fast port, for slaves.
    pub(super) fn addresses(&self) -> [String; 3] {
        self.bound.map(dialable)
    }

    pub(super) fn acl(&self) -> &Arc<rmq_lite_acl::Acl> {
        &self.access.acl
    }

    /// Returns the failures that are ordered for this broker.
    pub(super) fn faults(&self) -> &Faults {
        &self.faults
    }

    /// Returns the broker, if it runs.
    pub(super) fn running(&self) -> Option<Arc<Running>> {
        self.running.load_full()
    }

    /// Returns what the broker says of its Raft group, if it is in one.
    pub(super) fn status(&self) -> Option<watch::Receiver<Status>> {
        self.status.load().as_deref().cloned()
    }

    /// Starts the broker that is stopped, on its ports and its data; does nothing when it runs.
    pub(super) async fn start(self: &Arc<Self>) -> Result<(), StartError> {
        let _turn = self.turn.lock().await;
        if self.running().is_none() { self.start_in_turn().await } else { Ok(()) }
    }

    async fn start_in_turn(self: &Arc<Self>) -> Result<(), StartError> {
        let backlog = self.keys().server_socket_backlog;
        let sockets = BrokerSockets::bind_again(self.bound, backlog).await?;
        let running = once_unlocked(|| self.build()).await?;
        running.broker.expect_consumers();
        if let Err(cause) = self.serve(sockets) {
            running.farewell().await;
            running.drain().await;
            running.end().await;
            self.running.store(None);
            return Err(cause);
        }
        self.settled().await;
        Ok(())
    }

    /// Waits for a start or stop that is under way, and prevents further ones while the guard lives.
    pub(super) async fn hold(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.turn.lock().await
    }

    /// Stops the broker in order, as a server stops; does nothing when it does not run.
    pub(super) async fn stop(&self) {
        let _turn = self.turn.lock().await;
        self.stop_in_turn().await;
    }

    /// Ends the broker without warning; see [`super::Server::kill`].
    pub(super) async fn kill(&self) {
        let _turn = self.turn.lock().await;
        if let Some(running) = self.running() {
            running.broker.remember_consumers();
            running.back.cancel();
            running.front.cancel();
            running.broker.abort();
            self.remove(&running).await;
        }
    }

    /// Clears the slave in this slot like its `master`'s store; if it runs, it is started again.
    pub(super) async fn clear_like(self: &Arc<Self>, master: &StoreOptions) -> Result<(), StartError> {
        let _turn = self.turn.lock().await;
        let has_begun = self.running().map(|running| running.has_begun());
        if has_begun == Some(true) {
            self.stop_in_turn().await;
        }
        self.running.store(None);
        let cleared = store::clear_like(&broker::store_options(&self.keys(), self.bound[0]), master);
        match has_begun {
            Some(true) => self.start_in_turn().await?,
            // The server is being seeded at its start, which holds the ports and starts the slave itself.
            Some(false) => drop(self.build().await?),
            None => {}
        }
        Ok(cleared?)
    }

    async fn stop_in_turn(&self) {
        if let Some(running) = self.running() {
            running.broker.remember_consumers();
            running.hand_over().await;
            running.farewell().await;
            self.remove(&running).await;
        }
    }

    async fn remove(&self, running: &Running) {
        running.drain().await;
        self.reserve_closed_ports();
        running.end().await;
        // The replication port closes last.
        self.reserve_closed_ports();
        self.keep(running.broker.configured_keys());
        *self.log_end.lock() = running.broker.store().max_physical_offset();
        self.running.store(None);
    }

    fn reserve_closed_ports(&self) {
        *self.reservations.lock() = self.bound.into_iter().filter_map(reserve).collect();
    }

    /// Waits until a NameServer has registered the broker; says whether one did in time.
    pub(super) async fn settled(&self) -> bool {
        match self.running() {
            Some(running) => running.broker.registration_settled(REGISTER_LIMIT).await,
            None => false,
        }
    }

    fn keys(&self) -> BrokerKeys {
        self.keys.lock().clone()
    }

    /// Keeps what administrators have set for the next start, including keys that take effect only then, unless no
    /// broker can start with it.
    fn keep(&self, mut keys: BrokerKeys) {
        match keys.resolve() {
            Ok(_) => *self.keys.lock() = keys,
            Err(problem) => tracing::warn!(
                "cannot apply the changed configuration; a restart will use the previous one: {problem}"
            ),
        }
    }

    /// Puts a broker into the slot. Other tasks go on while its store recovers.
    async fn build(self: &Arc<Self>) -> Result<Arc<Running>, StartError> {
        let slot = Arc::clone(self);
        let built = spawn_blocking(move || slot.build_blocking()).await;
        let built = built.unwrap_or_else(|panicked| std::panic::resume_unwind(panicked.into_panic()))?;
        if built.broker.store().max_physical_offset() < *self.log_end.lock() {
            // Recovery has cut off records to which they may refer.
            self.snapshots.clear();
        }
        let built = Arc::new(built);
        self.running.store(Some(Arc::clone(&built)));
        Ok(built)
    }

    fn build_blocking(&self) -> Result<Running, StartError> {
        let (Shared { settings, clock, progress, slave_link, .. }, mut keys) = (&self.shared, self.keys());
        let (bound, faults) = (self.bound[0], &self.faults);
        keys.listen_port = bound.port().into();
        let options = broker::store_options(&keys, bound);
        let listener = |line: &_| progress.tell(line);
        if let Some(group) = keys.group().expect("the keys are resolved") {
            let tick = if settings.timings == Timings::Apache { APACHE_TICK } else { TICK };
            let own =
                RaftOptions { group, tick, journal_bytes: raft::JOURNAL_BYTES, seed: fastrand::u64(..) };
            let disk = store::temporary::disk_for(&options);
            let member = Member::open(own, disk, options, clock.clone(), faults.clone(), &listener)?;
            self.status.store(Some(Arc::new(member.watch())));
            return self.build_on(member.store().clone(), Some(Arc::new(member)), keys);
        }
        raft::check_directory(&options, None)?;
        let open = || MessageStore::begin_opening(options.clone(), clock.clone(), faults.clone(), &listener);
        if keys.store_root() != settings.broker.store_root() {
            let master = broker::store_options(&settings.broker, bound);
            return self.build_on(slave_link.open_slave(&master, &|| open()?.finish())?, None, keys);
        }
        open()?.finish_during(|store| {
            slave_link.attach_master(&store);
            self.build_on(store, None, keys)
        })?
    }

    /// Builds the broker of a store, and puts nothing.
    fn build_on(
        &self,
        store: Arc<MessageStore>,
        member: Option<Arc<Member>>,
        keys: BrokerKeys,
    ) -> Result<Running, StartError> {
        let Shared { settings, name_server, console, grpc_port, clock, slave_link, .. } = &self.shared;
        let bound = self.bound[0];
        let advertised = settings.advertise.as_ref();
        let host = advertised.map(|advertise| advertise.host.clone()).or_else(|| keys.broker_ip1.clone());
        let port = self.advertised_port.unwrap_or(bound.port());
        let mut name_servers: Vec<String> = name_server.iter().copied().map(dialable).collect();
        name_servers.extend(keys.namesrv_addrs());
        let address = Address::new(host, bound, port).towards(&name_servers, bound);
        let in_role =
            if member.is_some() { broker::dledger::requests::of_a_member } else { std::convert::identity };
        let options = BrokerOptions {
            config_dir: keys.config_dir(),
            config_file: self.config_file.clone(),
            name_servers,
            ha_port: self.bound[2].port(),
            grpc_port: *grpc_port,
            address,
            strict_topics: settings.strict_topics,
            next_start: next_start(settings),
            keys,
            member,
        };
        let broker = Broker::with_access(
            options,
            self.access.clone(),
            self.snapshots.clone(),
            store,
            clock.clone(),
            self.faults.clone(),
        )?;
        if let Some(port) = console.as_deref().and_then(|url| url.rsplit(':').next()?.parse().ok()) {
            broker.set_console_port(port);
        }
        Ok(Running {
            routes: [&[][..], &broker::routes::NOT_ON_THE_FAST_PORT].map(|without| {
                let routes = in_role(broker::routes::routes()).without(without).failing(self.faults.clone());
                Arc::new(routes.console_at(console.clone()).with_tls(broker.tls().clone()))
            }),
            broker,
            slave_link: slave_link.clone(),
            built_ns: clock.elapsed_ns(),
            begun: AtomicBool::new(false),
            front: Lifecycle::new(),
            back: Lifecycle::new(),
        })
    }

    /// Starts the tasks of the broker that was built, and serves its ports. After a failure the caller must end what
    /// was started.
    pub(super) fn serve(&self, sockets: BrokerSockets) -> Result<(), StartError> {
        let Some(running) = self.running() else { return Ok(()) };
        let Running { broker, begun, routes: [main, fast], front, back, .. } = &*running;
        begun.store(true, Ordering::SeqCst);
        broker.store().start(back)?;
        // Slaves are served by `back`, because a send that is being drained may still wait for their acknowledgement.
        match broker.member() {
            Some(member) => member.start(sockets.ha, || broker.rows(), back)?,
            None => broker.serve_slaves(sockets.ha, back),
        }
        broker.start(back).map_err(StartError::Thread)?;
        let idle = seconds(self.keys().server_channel_max_idle_time_seconds);
        let clock = &self.shared.clock;
        serve(sockets.main, main.clone(), broker.clone(), clock, idle, front)?;
        serve(sockets.fast, fast.clone(), broker.clone(), clock, idle, front)
    }
}

impl Running {
    /// Says whether tasks of the broker were started.
    pub(super) fn has_begun(&self) -> bool {
        self.begun.load(Ordering::SeqCst)
    }

    /// Lets another member lead, if the broker leads a Raft group.
    pub(super) async fn hand_over(&self) {
        if let Some(member) = self.broker.member() {
            member.retire().await;
        }
    }

    /// Unregisters from the NameServers, and lets waiting pulls answer.
    pub(super) async fn farewell(&self) {
        self.broker.stop(&self.back).await;
    }

    /// Accepts no more calls, and gives running ones [`DRAIN_LIMIT`] to end.
    pub(super) async fn drain(&self) {
        if !self.front.stop(DRAIN_LIMIT).await {
            tracing::warn!("timed out waiting for connections to close");
        }
    }

    /// Ends everything else, writes the configuration files a last time, and closes the store.
    pub(super) async fn end(&self) {
        if !self.back.stop(DRAIN_LIMIT).await {
            tracing::warn!("timed out waiting for broker tasks to stop");
        }
        let (broker, back, slave_link) = (self.broker.clone(), self.back.clone(), self.slave_link.clone());
        let stopped = spawn_blocking(move || {
            // Only now that no more requests are accepted, so that this last write holds everything that a client was
            // told is kept.
            broker.stop_saving();
            slave_link.detach(broker.store());
            broker.store().stop();
            back.join_threads();
        });
        if stopped.await.is_err() {
            tracing::error!("cannot shut down the store cleanly; the next start will recover it");
        }
    }
}

/// Repeats `open` for a while if the store is locked. An HTTP or gRPC call keeps a stopped broker's lock until it notices the
/// stop.
async fn once_unlocked<T, F: Future<Output = Result<T, StartError>>>(
    mut open: impl FnMut() -> F,
) -> Result<T, StartError> {
    let (retries, interval) = LOCK_RETRIES;
    for _ in 0..retries {
        match open().await {
            Err(
                StartError::Store(store::Error::Locked { .. })
                | StartError::Raft(raft::Error::Store(store::Error::Locked { .. })),
            ) => {}
            opened => return opened,
        }
        tokio::time::sleep(interval).await;
    }
    open().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_restart_waits_for_the_lock_but_not_forever() {
        for (locked, opens) in [(3, true), (usize::MAX, false)] {
            let mut errors =
                (0..locked).map(|_| StartError::from(store::Error::Locked { path: "lock".into() }));
            let opened = once_unlocked(|| std::future::ready(errors.next().map_or(Ok(()), Err))).await;
            assert_eq!(opened.is_ok(), opens);
        }
    }
}
