//! A server as a value: builds NameServer, brokers and console, connects them, and stops them in order.
//!
//! [`Server::start`] is what the command line, the tests and other people's Rust tests call. It binds every
//! port and locks the store before anything is written, so that a failed start leaves nothing behind, and
//! returns once clients can use the server. Mirrors `BrokerStartup` and `NamesrvStartup`.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use rmq_lite_text::{CodedText, coded};
use rmq_lite_tls::ServerTls;
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;

use crate::broker::access::SharedAccess;
use crate::broker::{self, Broker};
use crate::clock::Clock;
use crate::config::{NextStart, Role, Settings};
use crate::faults::Faults;
use crate::lifecycle::Lifecycle;
use crate::namesrv::{self, NameServer, Neighbour};
use crate::proxy::{self, Proxy, ProxyOptions};
use crate::remoting::{Listener, Routes};
use crate::web::{self, Which};
use crate::{raft, store};

mod broker_slot;
mod brokers;
mod clock_advance;
pub(crate) mod credentials;
pub(crate) mod ports;
mod seed_file;
mod seeding;
mod tls;

use broker_slot::{Running, Shared};
use brokers::{BrokerSlots, build_brokers};
use clock_advance::ServerClock;
use ports::{Sockets, console_address, dialable, local, second};
pub(crate) use seed_file::SEED_WARNINGS;
use seed_file::SeedFile;

/// Time that calls get to end when the server stops.
const DRAIN_LIMIT: Duration = Duration::from_secs(3);
/// Time that the first registration may take before the server counts as ready without it.
const REGISTER_LIMIT: Duration = Duration::from_secs(3);

/// Time between two looks at the ACL files.
const ACL_FILE_INTERVAL: Duration = Duration::from_millis(250);

/// Why a server did not start; the text is one line naming the thing and the remedy.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A port cannot be bound.
    #[error("cannot listen on {address} for the {role}: {source}; {}", remedy(source, flag))]
    Bind {
        /// What the port was for.
        role: &'static str,
        /// The address.
        address: SocketAddr,
        /// What the operating system says.
        source: io::Error,
        /// The flag by which another port is chosen.
        flag: &'static str,
    },
    /// A directory cannot be made or used.
    #[error("cannot use the directory {}: {source}; choose another one with `--data-dir`", path.display())]
    Directory {
        /// The directory.
        path: PathBuf,
        /// What the operating system says.
        source: io::Error,
    },
    /// The store cannot be opened.
    #[error(transparent)]
    Store(#[from] store::Error),
    /// The directory is not this broker's, or Raft's files in it cannot be used.
    #[error(transparent)]
    Raft(#[from] raft::Error),
    /// The file with which the server is to begin cannot be read.
    #[error("cannot load the seed file {}: {cause}", path.display())]
    Seed {
        /// The file.
        path: PathBuf,
        /// Why, in one line.
        cause: String,
    },
    /// A file of the broker's configuration cannot be read.
    #[error(transparent)]
    BrokerFile(#[from] broker::persist::PersistError),
    /// The NameServer's files cannot be read.
    #[error(transparent)]
    NameServer(#[from] namesrv::Error),
    /// The operating system refused a thread.
    #[error("cannot start a thread: {0}")]
    Thread(io::Error),
    /// The operating system refused something about a socket that listens.
    #[error("cannot use a listening socket: {0}")]
    Socket(io::Error),
}

fn remedy(source: &io::Error, flag: &str) -> String {
    match source.kind() {
        io::ErrorKind::AddrInUse => {
            format!(
                "stop the process that uses this port, or choose another port with `{flag}` (0 picks a free one)"
            )
        }
        io::ErrorKind::AddrNotAvailable => "choose an address of this machine with `--bind`".to_owned(),
        _ => format!("choose another port with `{flag}` (0 picks a free one)"),
    }
}

/// Where a running server listens; what `--ports-file` and `--json` hold.
#[derive(Clone, Serialize, Deserialize)]
pub struct Endpoints {
    /// Process id.
    pub pid: u32,
    /// Name of the server.
    pub name: String,
    /// NameServer, `host:port`.
    pub namesrv: Option<String>,
    /// Broker, `host:port`.
    pub broker: Option<String>,
    /// The broker's second port (`listenPort - 2`).
    pub broker_fast: Option<String>,
    /// The broker's port for slaves (`haListenPort`).
    pub broker_ha: Option<String>,
    /// Slave broker, `host:port`.
    pub slave: Option<String>,
    /// The brokers of a Raft group in this process, `host:port` each; `broker` is the first, whoever leads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<String>,
    /// gRPC endpoint of 5.x clients, `host:port`.
    pub grpc: Option<String>,
    /// Console, as a URL.
    pub web: Option<String>,
    /// Directory of the data.
    pub data_dir: PathBuf,
    /// Whether the directory goes with the server.
    pub ephemeral: bool,
    /// Milliseconds from the beginning of the start to being ready.
    pub startup_ms: u64,
    /// Environment variables for clients and tests. With `--user` they include the first user's secret.
    pub env: BTreeMap<String, String>,
}

/// A running server.
pub struct Server {
    endpoints: Endpoints,
    name_server: Option<Arc<NameServer>>,
    slots: Arc<BrokerSlots>,
    clock: Clock,
    faults: Faults,
    tls: Arc<ServerTls>,
    /// Listeners and connections of NameServer and console: stopped first, so that no new call comes in.
    front: Lifecycle,
    /// Tasks that must outlive the last call.
    back: Lifecycle,
    /// Removes the directory of an ephemeral server when dropped.
    directory: Option<Temporary>,
    seed_warnings: Vec<String>,
}

/// The directory of an ephemeral server; removed when dropped.
struct Temporary(tempfile::TempDir, store::temporary::Mark);

/// Threads that remove a temporary directory.
const REMOVERS: usize = 16;

impl Drop for Temporary {
    /// Removes the directories of topics with several threads, because removing each file of a queue may wait for the
    /// disk, and there are as many files as queues. What is left then goes when the field is dropped.
    fn drop(&mut self) {
        // If the server was not stopped, its next save would create the directory again.
        self.1.discard();
        let inside = |dir: &PathBuf| {
            std::fs::read_dir(dir)
                .into_iter()
                .flatten()
                .flatten()
                .map(|entry| entry.path())
                .collect::<Vec<_>>()
        };
        let mut paths = vec![self.0.path().to_owned()];
        // `<directory>/broker/consumequeue/<topic>`, and everything else at that depth.
        for _ in 0..3 {
            paths = paths.iter().flat_map(inside).collect();
        }
        let next = AtomicUsize::new(0);
        let remove = || {
            while let Some(path) = paths.get(next.fetch_add(1, Ordering::Relaxed)) {
                // Fails for a plain file, which is removed with the rest later.
                let _ = std::fs::remove_dir_all(path);
            }
        };
        std::thread::scope(|scope| {
            for _ in 0..REMOVERS.min(paths.len() / 64) {
                // Without a further thread it only takes longer.
                let _ = std::thread::Builder::new().spawn_scoped(scope, remove);
            }
        });
    }
}

/// What a start is doing at the moment.
struct StartProgress {
    latest: ArcSwapOption<store::RecoveryLine>,
    listener: Box<dyn Fn(&store::RecoveryLine) + Send + Sync>,
}

impl StartProgress {
    fn tell(&self, line: &store::RecoveryLine) {
        self.latest.store(Some(Arc::new(*line)));
        (self.listener)(line);
    }
}

impl Server {
    /// Starts what `settings` ask for and returns when clients can use it.
    pub async fn start(settings: Settings) -> Result<Self, StartError> {
        // On the heap, so that the futures of callers stay small.
        Box::pin(Self::start_telling(settings, |_| {})).await
    }

    /// Like [`Server::start`], and reports progress to `listener` while a store recovers, which may take long: once a
    /// second, from a thread that may block. `/readyz` says the same until then.
    pub async fn start_telling(
        settings: Settings,
        listener: impl Fn(&store::RecoveryLine) + Send + Sync + 'static,
    ) -> Result<Self, StartError> {
        let progress =
            Arc::new(StartProgress { latest: ArcSwapOption::empty(), listener: Box::new(listener) });
        let clock = Clock::new();
        let faults = Faults::default();
        let (front, back) = (Lifecycle::new(), Lifecycle::new());
        let seed = settings.seed.as_ref().map(|path| SeedFile::read(path, &settings, &clock)).transpose()?;
        let (seed_file, seed) = seed.unzip();
        let acl = settings.acl().map_err(broker::access::unusable)?;
        for warning in &acl.warnings {
            tracing::warn!("{warning}");
        }
        let tls = tls::load(&settings).map_err(tls::unusable)?;
        let access = SharedAccess {
            tls: tls.clone(),
            ..SharedAccess::new(acl, &clock, settings.role == Role::Everything)
        };
        let sockets = Sockets::bind(&settings)?;
        let directory = make_directories(&settings)?;
        let own_directory = (settings.role == Role::Everything).then_some(&*settings.data_dir);
        let server_clock = ServerClock::new(clock.clone(), own_directory)?;

        let opening = front.child();
        let _ends_with_this = opening.token().drop_guard();
        if let Some(socket) = &sockets.web {
            let host = settings.advertise.as_ref().map(|advertise| advertise.host.clone());
            let progress = progress.clone();
            let latest = move || progress.latest.load().as_deref().map(store::RecoveryLine::text);
            web::serve_starting(second(socket)?, Some(tls.clone()), latest, host, &opening);
        }
        let own_name_server = sockets.name_server.as_ref().map(local).transpose()?;
        let shared = Shared {
            settings: settings.clone(),
            name_server: own_name_server,
            console: sockets.web.as_ref().map(|socket| console_address(socket, &tls)).transpose()?,
            grpc_port: sockets.grpc.as_ref().map(local).transpose()?.map(|address| address.port()),
            clock: clock.clone(),
            access,
            slave_link: crate::store::SlaveLink::default(),
            progress,
        };
        let slots = build_brokers(&shared, &sockets.brokers, &faults).await?;
        let slots = Arc::new(BrokerSlots {
            all: slots,
            is_group: settings.members.is_some(),
            grpc: sockets.grpc.as_ref().map(local).transpose()?.map(dialable),
            server_clock,
            life: back.clone(),
            start_faults: ArcSwap::default(),
            applying: tokio::sync::Mutex::default(),
            seed_file: seed_file.map(Arc::new),
            is_durable: store::temporary::Directory::of(&settings.data_dir).is_none(),
        });
        let name_server = match &sockets.name_server {
            Some(socket) => {
                let neighbour = slots.all.first().map(|_| slots.clone() as Arc<dyn Neighbour>);
                let mut keys = settings.namesrv.clone();
                keys.listen_port = local(socket)?.port().into();
                Some(NameServer::new(keys, clock.clone(), neighbour, next_start(&settings))?)
            }
            None => None,
        };

        let endpoints = Endpoints {
            pid: std::process::id(),
            name: settings.name.clone(),
            namesrv: None,
            broker: None,
            broker_fast: None,
            broker_ha: None,
            slave: None,
            members: Vec::new(),
            grpc: None,
            web: None,
            data_dir: settings.data_dir.clone(),
            ephemeral: settings.ephemeral,
            startup_ms: 0,
            env: BTreeMap::new(),
        };
        let seed_warnings = slots.seed_file.iter().flat_map(|file| file.warnings.clone()).collect();
        let mut server =
            Self { endpoints, name_server, slots, clock, faults, tls, front, back, directory, seed_warnings };
        server.tls.start().map_err(tls::unusable)?;
        server.slots.complete_interrupted_restore().await?;
        if let Some((seed, path)) = seed.zip(settings.seed.clone()) {
            let applied = seeding::apply(&server.slots, seed, &path).await;
            server.seed_warnings.extend(applied.map_err(|cause| StartError::Seed { path, cause })?);
        } else {
            seeding::note_absence(&server.slots);
        }
        if let Err(cause) = server.serve(&settings, sockets, &opening).await {
            // Brokers whose tasks have begun hold their stores until they are stopped.
            server.stop().await;
            return Err(cause);
        }
        server.endpoints.env = environment(&server.endpoints);
        server.endpoints.env.extend(tls::environment(&server.tls));
        if let Some(user) = server.slots.master_acl().and_then(|acl| acl.settings().flag_users.first()) {
            credentials::add_variables(&mut server.endpoints.env, user);
        }
        server.endpoints.startup_ms = server.clock.elapsed_ns() / 1_000_000;
        Ok(server)
    }

    /// Starts what was built and opens its ports, the console's last: until then `opening` serves that port.
    async fn serve(
        &mut self,
        settings: &Settings,
        sockets: Sockets,
        opening: &Lifecycle,
    ) -> Result<(), StartError> {
        let endpoints = &mut self.endpoints;
        if self.slots.master_acl().is_some_and(|acl| acl.settings().has_files()) {
            self.back.spawn_until_cancelled("reload ACL files", reload_acl_files(self.slots.clone()));
        }
        if self.tls.settings().has_files() {
            self.back.spawn_until_cancelled("reload TLS files", self.tls.clone().watch());
        }
        if let (Some(server), Some(socket)) = (&self.name_server, sockets.name_server) {
            endpoints.namesrv = Some(dialable(local(&socket)?));
            server.set_tls(self.tls.clone());
            server.start(&self.back);
            let console =
                sockets.web.as_ref().map(|socket| console_address(socket, &self.tls)).transpose()?;
            let routes = Arc::new(namesrv::routes::routes().console_at(console).with_tls(self.tls.clone()));
            let idle = seconds(settings.namesrv.server_channel_max_idle_time_seconds);
            serve(socket, routes, server.clone(), &self.clock, idle, &self.front)?;
        }
        if let Some(slot) = self.slots.of(Which::Master) {
            [endpoints.broker, endpoints.broker_fast, endpoints.broker_ha] = slot.addresses().map(Some);
        }
        if let Some(slot) = self.slots.of(Which::Slave) {
            [endpoints.slave, ..] = slot.addresses().map(Some);
        }
        for (slot, sockets) in self.slots.all.iter().zip(sockets.brokers) {
            slot.serve(sockets)?;
            if !slot.settled().await {
                tracing::warn!(
                    "the broker is not registered with any NameServer yet, so clients cannot find it"
                );
            }
        }
        self.slots.slave_connected().await;
        if self.slots.is_group {
            endpoints.members = self.slots.all.iter().map(|slot| slot.addresses()[0].clone()).collect();
            if !self.slots.elected().await {
                tracing::warn!("the Raft group has no leader yet; run `rmq-lite raft status` for details");
            }
        }
        if let Some(socket) = sockets.grpc {
            endpoints.grpc = Some(dialable(local(&socket)?));
            let slots = self.slots.clone();
            let port = local(&socket)?.port();
            // Clients that come by an `mqproxy` go on using that one.
            let is_reached = settings.role == Role::Everything || settings.choices.enable_proxy;
            let advertised = settings.advertise.as_ref().filter(|_| is_reached);
            let options = ProxyOptions {
                broker: Arc::new(move || {
                    slots.broker_of(Which::Master).filter(|broker| !(slots.is_group && broker.is_slave()))
                }),
                advertised: advertised.map(|advertise| (advertise.host.clone(), port)),
                clock: self.clock.clone(),
            };
            let limits = crate::config::proxy_file::limits(settings.choices.proxy_config.as_deref());
            proxy::serve_with(
                socket,
                Proxy::with_limits(options, limits, &self.front),
                Some(self.tls.clone()),
            );
        }
        if let Some(socket) = sockets.web {
            endpoints.web = Some(console_address(&socket, &self.tls)?);
            opening.stop(DRAIN_LIMIT).await;
            let state = web::AppState {
                name_server: self.name_server.clone(),
                brokers: self.slots.clone(),
                name_server_address: endpoints.namesrv.clone(),
                advertised_host: settings.advertise.as_ref().map(|advertise| advertise.host.clone()),
                changes: settings.web_changes.clone(),
                clock: self.clock.clone(),
            };
            web::serve_with(socket, Some(self.tls.clone()), state, &self.front);
        }
        Ok(())
    }

    /// Returns where the server listens.
    pub fn endpoints(&self) -> &Endpoints {
        &self.endpoints
    }

    /// Returns the NameServer's address, `host:port`; empty when there is none.
    pub fn namesrv(&self) -> &str {
        self.endpoints.namesrv.as_deref().unwrap_or_default()
    }

    /// Returns the broker, if one runs; of a Raft group the leader, if there is one.
    pub fn broker(&self) -> Option<Arc<Broker>> {
        self.slots.broker_of(Which::Master)
    }

    /// Returns the master's access control; `None` for a NameServer alone.
    pub(crate) fn acl(&self) -> Option<&Arc<rmq_lite_acl::Acl>> {
        self.slots.master_acl()
    }

    /// Returns the TLS state that all ports share.
    pub(crate) fn tls(&self) -> &Arc<ServerTls> {
        &self.tls
    }

    /// Returns the slave beside the broker, if one runs.
    pub fn slave(&self) -> Option<Arc<Broker>> {
        self.slots.broker_of(Which::Slave)
    }

    /// Returns a function that lists the brokers that run when it is called.
    pub(crate) fn running_brokers(&self) -> impl Fn() -> Vec<Arc<Broker>> + use<> {
        let slots = self.slots.clone();
        move || slots.all.iter().filter_map(|slot| Some(slot.running()?.broker.clone())).collect()
    }

    /// Returns the NameServer, if one runs.
    pub fn name_server(&self) -> Option<&Arc<NameServer>> {
        self.name_server.as_ref()
    }

    /// Returns the clock that the server decides by.
    pub fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Returns the table in which failures can be ordered.
    pub fn faults(&self) -> &Faults {
        &self.faults
    }

    /// Makes the faults that are injected now part of the start state: each reset injects them again, with their counters
    /// at zero.
    pub(crate) fn keep_faults_across_resets(&self) {
        let faults = self.faults.all().into_iter().map(|injected| injected.fault);
        self.slots.start_faults.store(Arc::new(faults.collect()));
    }

    /// Returns the warnings about the file of `--seed`, and about the data that it replaced.
    pub(crate) fn seed_warnings(&self) -> &[String] {
        &self.seed_warnings
    }

    /// Ends a broker as other servers see a crash: it does not unregister, hand over or finish replicating; its connections
    /// just close. Its own files are closed in order. Does nothing when it does not run.
    pub(crate) async fn kill(&self, which: Which) {
        if let Some(slot) = self.slots.of(which) {
            slot.kill().await;
        }
    }

    /// Stops in order: unregisters from the NameServers and answers held pulls, drains calls, then closes the stores.
    pub async fn stop(self) {
        let _still = futures_util::future::join_all(self.slots.all.iter().map(|slot| slot.hold())).await;
        let running = self.slots.all.iter().filter_map(|slot| slot.running());
        let running: Vec<Arc<Running>> = running.filter(|broker| broker.has_begun()).collect();
        for broker in &running {
            // A whole group that stops has nobody to hand over to.
            if !self.slots.is_group {
                broker.hand_over().await;
            }
            broker.farewell().await;
        }
        let drained = futures_util::future::join_all(running.iter().map(|broker| broker.drain()));
        let (front, _) = tokio::join!(self.front.stop(DRAIN_LIMIT), drained);
        if !front {
            tracing::warn!("timed out waiting for connections to close");
        }
        if let Some(Temporary(_, mark)) = &self.directory {
            mark.discard();
        }
        // The slave ends before its master, so that it does not find its master gone.
        for broker in running.iter().rev() {
            broker.end().await;
        }
        self.back.stop(DRAIN_LIMIT).await;
        self.slots.server_clock.stop().await;
    }
}

/// Applies changes of the ACL files to every broker.
async fn reload_acl_files(slots: Arc<BrokerSlots>) {
    loop {
        tokio::time::sleep(ACL_FILE_INTERVAL).await;
        let slots = slots.clone();
        let reload = move || slots.all.iter().for_each(|slot| slot.acl().reload_changed_files());
        let _ = crate::lifecycle::spawn_blocking(reload).await;
    }
}

/// Returns what judges a changed configuration file as the next start would: by making its settings of it, and by the files
/// of its stores.
fn next_start(settings: &Settings) -> NextStart {
    let settings = settings.clone();
    Arc::new(move |path, text| {
        let next = settings.of_next_start(path, text).map_err(|cause| cause.to_string())?;
        next.acl().map_err(|cause| cause.to_string())?;
        let broker = (next.role != Role::NameServer).then(|| next.broker.clone());
        let further = next.further_brokers().map(|further| further.keys.clone());
        let address = SocketAddr::new(next.bind, next.broker_port);
        broker.into_iter().chain(further).try_for_each(|keys| broker::can_start(keys, address))
    })
}

/// The error of an operation that a stop of the server has interrupted.
fn server_stopping() -> CodedText {
    coded!("operation-interrupted", "the server is stopping")
}

fn seconds(number: i32) -> Duration {
    Duration::from_secs(number.unsigned_abs().into())
}

fn make_directories(settings: &Settings) -> Result<Option<Temporary>, StartError> {
    let path = settings.data_dir.clone();
    let failed = |source| StartError::Directory { path: path.clone(), source };
    if !settings.ephemeral {
        make_private(&path).map_err(failed)?;
        let broker = &settings.broker;
        let log_dir = path.join("commitlog");
        if settings.role == Role::Everything && log_dir.is_dir() && log_dir != broker.commit_log_dir() {
            tracing::warn!(
                "the data directory {} is itself a store, which this server does not use; pass it as \
                 `--set storePathRootDir=DIR` instead of `--data-dir`",
                path.display()
            );
        }
        let places = [
            broker.store_root().to_owned(),
            broker.commit_log_dir(),
            broker.consume_queue_dir(),
            broker.index_dir(),
        ];
        let elsewhere = |place: &PathBuf| settings.role != Role::NameServer && !place.starts_with(&path);
        for place in places.into_iter().filter(elsewhere) {
            make_private(&place).map_err(|source| StartError::Directory { path: place, source })?;
        }
        return Ok(None);
    }
    let parent = path.parent().map_or_else(std::env::temp_dir, PathBuf::from);
    let name = path.file_name().unwrap_or_default();
    let made = tempfile::Builder::new().prefix(name).rand_bytes(0).tempdir_in(parent).map_err(failed)?;
    crate::os::make_private(made.path()).map_err(failed)?;
    Ok(Some(Temporary(made, store::temporary::Mark::new(&path))))
}

/// Makes a directory that only its owner may use; one that is there stays as it is, and what is made in it is for the same
/// people.
fn make_private(path: &Path) -> io::Result<()> {
    crate::os::create_dirs(path, 0o700)
}

fn serve<S: crate::remoting::Service>(
    socket: TcpListener,
    routes: Arc<Routes<S>>,
    state: Arc<S>,
    clock: &Clock,
    idle: Duration,
    life: &Lifecycle,
) -> Result<(), StartError> {
    Listener::serve(socket, routes, state, clock.clone(), idle, life).map(drop).map_err(StartError::Socket)
}

/// Returns what clients, Spring and tests look for in their environment.
pub(crate) fn environment(endpoints: &Endpoints) -> BTreeMap<String, String> {
    let mut env = BTreeMap::new();
    let mut put = |name: &str, value: &Option<String>| {
        if let Some(value) = value {
            env.insert(name.to_owned(), value.clone());
        }
    };
    put("NAMESRV_ADDR", &endpoints.namesrv);
    put("ROCKETMQ_NAMESRV_ADDR", &endpoints.namesrv);
    put("ROCKETMQ_NAME_SERVER", &endpoints.namesrv);
    put("SPRING_CLOUD_STREAM_ROCKETMQ_BINDER_NAME_SERVER", &endpoints.namesrv);
    put("ROCKETMQ_ENDPOINTS", &endpoints.grpc);
    // Not the simple consumer's endpoints: they make Spring's v5 starter create that consumer, which fails without a tag.
    put("ROCKETMQ_PRODUCER_ENDPOINTS", &endpoints.grpc);
    put("ROCKETMQ_PUSH_CONSUMER_ENDPOINTS", &endpoints.grpc);
    put("RMQ_LITE_WEB", &endpoints.web);
    put("RMQ_LITE_BROKER", &endpoints.broker);
    env
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn dropping_an_ephemeral_server_discards_its_store() {
        let server = Server::start(Settings::for_test()).await.unwrap();
        let running = server.slots.all[0].running().unwrap();
        assert!(!running.broker.store().is_discarded());
        drop(server);
        assert!(running.broker.store().is_discarded());
        running.end().await;
    }
}
