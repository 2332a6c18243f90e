//! The servers that `run` leases to test workers, one worker at a time each.
//!
//! The first worker gets `run`'s own server. A worker that asks while that one is leased gets a copy: a further server in
//! this process with the same keys, seed and faults, but its own ports and a temporary directory. So a reset in one
//! worker never touches another's messages. Everything here runs in one task, so `Cell` and `RefCell` suffice.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::sync::Arc;

use anyhow::Context as _;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::evidence::Evidence;
use super::recorder::Recorder;
use super::{security, stderr};
use crate::broker::Broker;
use crate::config::{Advertise, Choices, Role, Settings};
use crate::server::{Endpoints, Server};
use crate::testing::protocol::Response;
use crate::testing::{inject_faults, post};
use crate::web::api::FaultRequest;
use crate::web::api::reset::{ResetRequest, ResetResult};

/// Most copies that run at the same time.
const COPIES_MAX: usize = 256;

/// Lists the running brokers of a server. Holding a broker itself would keep it from restarting.
type BrokerList = Box<dyn Fn() -> Vec<Arc<Broker>>>;

/// `run`'s own server and its copies.
pub(crate) struct Pool<'a> {
    own: &'a Server,
    own_state: Cell<OwnState>,
    /// Whether the store of `own` is older than this run. No fixture may reset it then.
    had_data: bool,
    has_explained: Cell<bool>,
    settings: &'a Settings,
    faults: &'a [FaultRequest],
    evidence: Option<&'a Evidence>,
    recorder: Option<&'a Recorder>,
    /// See [`security::token_variable`].
    token: Option<(String, String)>,
    copy_permits: Semaphore,
    /// Every server's brokers, by the URL of its HTTP API.
    brokers: RefCell<HashMap<String, BrokerList>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum OwnState {
    Unused,
    Leased,
    /// A worker has left its data there.
    Released,
}

/// A server that one worker has for itself until [`Pool::release`].
pub(crate) enum Lease<'a> {
    Own,
    Copy { server: Box<Server>, _permit: SemaphorePermit<'a> },
}

/// Says whether a server with these settings would open an existing store.
pub(crate) fn has_data(settings: &Settings) -> bool {
    settings.broker.commit_log_dir().exists()
}

impl<'a> Pool<'a> {
    pub(crate) fn new(
        own: &'a Server,
        had_data: bool,
        settings: &'a Settings,
        faults: &'a [FaultRequest],
        evidence: Option<&'a Evidence>,
        recorder: Option<&'a Recorder>,
    ) -> Self {
        let pool = Self {
            own,
            own_state: Cell::new(OwnState::Unused),
            had_data,
            has_explained: Cell::new(false),
            settings,
            faults,
            evidence,
            recorder,
            token: security::token_variable(settings),
            copy_permits: Semaphore::new(COPIES_MAX),
            brokers: RefCell::default(),
        };
        pool.register(own);
        pool
    }

    /// Leases `run`'s own server if it is free, or else a copy. `None` means that the worker must start a server itself.
    pub(crate) async fn join(&self) -> anyhow::Result<Option<Lease<'_>>> {
        if let Some(reason) = self.unfit_for_fixtures() {
            let without = if self.own.faults().chaos().is_some() { ", without chaos," } else { "" };
            self.explain_once(&format!(
                "test fixtures will start their own servers{without} because {reason}"
            ));
            return Ok(None);
        }
        if self.had_data {
            self.explain_once(
                "test fixtures will use temporary servers because a reset would delete this store's existing data",
            );
        } else if self.take_own().await {
            return Ok(Some(Lease::Own));
        }
        self.start_copy().await.map(Some)
    }

    /// Leases a copy to a test that wants a separate server, if `--seed`, `--fault`, `--chaos`, `--keep-on-fail`, access control
    /// or a recording would otherwise have no effect on it.
    pub(crate) async fn separate(&self) -> anyhow::Result<Option<Lease<'_>>> {
        let has_effect = self.settings.seed.is_some()
            || !self.faults.is_empty()
            || self.own.faults().chaos().is_some()
            || self.evidence.is_some()
            || self.recorder.is_some()
            || self.own.acl().is_some_and(|acl| acl.settings().authenticates);
        if !has_effect || self.unfit_for_fixtures().is_some() {
            return Ok(None);
        }
        self.start_copy().await.map(Some)
    }

    /// Ends a lease. A copy stops; `run`'s own server keeps its data until another worker takes it.
    pub(crate) async fn release(&self, lease: Lease<'_>) {
        match lease {
            Lease::Own => self.own_state.set(OwnState::Released),
            Lease::Copy { server, _permit } => {
                self.keep_last_state(&server).await;
                self.brokers.borrow_mut().remove(web_of(&server));
                Box::pin(server.stop()).await;
            }
        }
    }

    /// Returns the addresses of a leased server, with the variables for its tests.
    pub(crate) fn endpoints(&self, lease: &Lease<'_>) -> Endpoints {
        let mut endpoints = match lease {
            Lease::Own => self.own.endpoints().clone(),
            Lease::Copy { server, .. } => server.endpoints().clone(),
        };
        endpoints.env.extend(self.token.clone());
        endpoints
    }

    /// Returns the master of the server whose HTTP API has this URL, if that server belongs to this run.
    pub(crate) fn broker_at(&self, web: &str) -> Option<Arc<Broker>> {
        self.brokers.borrow().get(web)?().into_iter().find(|broker| !broker.is_slave())
    }

    /// Returns the seed file, the faults and the users with which every server starts, for one in a test's own process.
    pub(crate) fn start_state(&self) -> Response {
        if let Some(recorder) = self.recorder {
            recorder.has_missed_servers.set(true);
        }
        Response {
            seed: self.settings.seed.as_ref().and_then(|seed| std::path::absolute(seed).ok()),
            faults: self.faults.to_vec(),
            chaos: self.own.faults().chaos().map(|chaos| chaos.seed()),
            variables: security::start_variables(self.settings),
            ..Response::default()
        }
    }

    fn unfit_for_fixtures(&self) -> Option<&'static str> {
        if self.own.endpoints().web.is_none() {
            Some("`--headless` turns off the HTTP API that they need")
        } else if self.settings.members.is_some() || self.settings.broker.enable_dledger_commit_log {
            Some("a Raft group cannot be reset between tests")
        } else {
            None
        }
    }

    fn explain_once(&self, text: &str) {
        if !self.has_explained.replace(true) {
            stderr::note(text);
        }
    }

    /// Takes `run`'s own server, in its start state. Returns false if it is leased or cannot be reset.
    async fn take_own(&self) -> bool {
        match self.own_state.replace(OwnState::Leased) {
            OwnState::Unused => true,
            OwnState::Leased => false,
            OwnState::Released => {
                self.keep_last_state(self.own).await;
                // This fails if the last worker stopped the broker. The server then stays out of the pool.
                post::<ResetResult>(self.own, "/api/v1/reset", &ResetRequest::default()).await.is_ok()
            }
        }
    }

    async fn start_copy(&self) -> anyhow::Result<Lease<'_>> {
        let permit = self.copy_permits.try_acquire().ok().with_context(|| {
            format!(
                "the limit of {COPIES_MAX} servers for parallel tests is reached; run fewer tests at once"
            )
        })?;
        let server = Box::new(Server::start(settings_of_copy(self.settings)?).await?);
        if let Err(cause) = inject_faults(&server, self.faults).await {
            Box::pin(server.stop()).await;
            return Err(cause);
        }
        if let Some(chaos) = self.own.faults().chaos() {
            server.faults().start_chaos(chaos.for_another_server());
        }
        self.register(&server);
        Ok(Lease::Copy { server, _permit: permit })
    }

    fn register(&self, server: &Server) {
        if let Some(recorder) = self.recorder {
            recorder.watch(server);
        }
        self.brokers.borrow_mut().insert(web_of(server).to_owned(), Box::new(server.running_brokers()));
    }

    /// Keeps the state in which a worker left its server: a worker that crashes reports no failed test.
    async fn keep_last_state(&self, server: &Server) {
        if let Some((evidence, broker)) = self.evidence.zip(server.broker()) {
            stderr::if_error(evidence.keep_worker(broker).await);
        }
    }
}

fn web_of(server: &Server) -> &str {
    server.endpoints().web.as_deref().unwrap_or_default()
}

/// Returns settings like `original` that share no port, file or NameServer with it.
fn settings_of_copy(original: &Settings) -> anyhow::Result<Settings> {
    let mut choices = Choices {
        namesrv_port: Some(0),
        broker_port: Some(0),
        web_port: Some(0),
        grpc_port: Some(0),
        slave_port: Some(0),
        advertise: original.advertise.clone().map(|advertise| Advertise { port: None, ..advertise }),
        data_dir: None,
        ephemeral: true,
        seed: original.seed.clone(),
        ports_file: None,
        ..original.choices.clone()
    };
    choices.set.retain(|(key, _)| key != "listenPort");
    let mut copy = Settings::resolve(Role::Everything, choices)?;
    let inside = |path: &str| copy.data_dir.join(path).to_string_lossy().into_owned();
    copy.namesrv.kv_config_path = inside("namesrv/kvConfig.json");
    copy.broker.store_path_root_dir = inside("broker");
    copy.broker.ha_listen_port = 0;
    let keys = &mut copy.broker;
    for shared in [
        &mut keys.store_path_commit_log,
        &mut keys.store_path_consume_queue,
        &mut keys.store_path_index,
        &mut keys.store_checkpoint,
        &mut keys.abort_file,
        &mut keys.namesrv_addr,
    ] {
        *shared = None;
    }
    if let Some(slave) = &mut copy.slave {
        slave.keys.namesrv_addr = None;
    }
    Ok(copy)
}
