//! The console and the HTTP interface: one port for people, probes, Prometheus and scripts.
//!
//! Serves `/healthz` (the process answers), `/readyz` (it takes messages; while a store recovers: how far that is),
//! `/metrics`, [JSON](api) below `/api/v1/`, and the files of the console. [`guard`] keeps pages of other origins away,
//! [`connection`] bounds what a peer can hold.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Json, Router, middleware};
use futures_util::future::BoxFuture;
use rmq_lite_admin::Problem;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use crate::broker::Broker;
use crate::broker::reset::Kept;
use crate::broker::snapshot::Snapshot;
use crate::broker::unanswered::Unanswered;
use crate::clock::Clock;
use crate::config::WebChanges;
use crate::lifecycle::{Lifecycle, spawn_blocking};
use crate::metrics;
use crate::namesrv::NameServer;
use crate::remoting::{Purpose, Routes};

pub(crate) mod api;
mod assets;
mod connection;
#[cfg(test)]
mod contract;
mod guard;
mod seed_permit;
#[cfg(test)]
mod tests;

use guard::Names;
use seed_permit::SeedPermits;

/// Scrapes of `/metrics` that run at a time; further ones wait.
const SCRAPES_MAX: usize = 2;

/// A broker of the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(try_from = "String")]
pub enum Which {
    /// The broker, which is a master unless its configuration says otherwise; of a Raft group the leader.
    Master,
    /// The slave beside it.
    Slave,
    /// A member of the Raft group of the process.
    Member(usize),
}

impl TryFrom<String> for Which {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        match (&*name, name.strip_prefix('n').and_then(|number| number.parse().ok())) {
            ("master" | "leader", _) => Ok(Self::Master),
            ("slave", _) => Ok(Self::Slave),
            (_, Some(number)) => Ok(Self::Member(number)),
            _ => Err(format!(
                "there is no broker `{name:.40}`: say master or slave, in a Raft group leader or n0, n1 …"
            )),
        }
    }
}

impl std::fmt::Display for Which {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Master => f.write_str("master"),
            Self::Slave => f.write_str("slave"),
            Self::Member(number) => write!(f, "n{number}"),
        }
    }
}

/// The brokers of the process, which may be stopped and started.
pub trait Brokers: Send + Sync {
    /// Says whether there is such a broker at all, running or not.
    fn has(&self, which: Which) -> bool;
    /// Returns the broker, if it runs.
    fn running(&self, which: Which) -> Option<Arc<Broker>>;
    /// Returns what each broker that is in a Raft group says of it.
    fn members(&self) -> Vec<tokio::sync::watch::Receiver<crate::raft::Status>> {
        Vec::new()
    }
    /// Returns the request tables of the master, for the numbers of requests that wait.
    fn routes(&self) -> Vec<Arc<Routes<Broker>>>;
    /// Stops a broker in order; resolves when it has ended.
    fn stop(&self, which: Which) -> BoxFuture<'_, ()>;
    /// Lets time pass for the whole server, and resolves once everything due by then has happened; the error is one
    /// line for a person.
    fn advance(self: Arc<Self>, span: Duration) -> BoxFuture<'static, Result<Travelled, String>>;
    /// Like [`Brokers::advance`], but does not wait for consumers and producers to respond.
    fn advance_without_clients(
        self: Arc<Self>,
        span: Duration,
    ) -> BoxFuture<'static, Result<Travelled, String>> {
        self.advance(span)
    }
    /// Returns the clock to the machine's time, and keeps all messages; the error is one line for a person.
    fn reset_clock(self: Arc<Self>) -> BoxFuture<'static, Result<(), String>> {
        Box::pin(async { Err("this server cannot reset its clock".to_owned()) })
    }
    /// Lets the time of the whole server run `rate` times as fast as the machine's; the error is one line for a person.
    fn set_pace(&self, rate: f64) -> BoxFuture<'_, Result<(), String>>;
    /// Makes the server as good as new, except for what is `kept`, while its clients stay connected; returns how many messages
    /// there were. The error is one line for a person.
    fn reset(self: Arc<Self>, kept: Vec<Kept>) -> BoxFuture<'static, Result<i64, String>>;
    /// Resets the server like [`Brokers::reset`], which returns to the seed file of the start, but leaves it empty.
    fn reset_without_seed(self: Arc<Self>, kept: Vec<Kept>) -> BoxFuture<'static, Result<i64, String>> {
        self.reset(kept)
    }
    /// Deletes the messages of a topic, while its clients stay connected; returns how many there were. The error is one line for
    /// a person.
    fn empty(self: Arc<Self>, topic: String) -> BoxFuture<'static, Result<i64, String>>;
    /// Brings back what the server held, while its clients stay connected; the error is one line for a person.
    fn restore(self: Arc<Self>, snapshot: Arc<Snapshot>) -> BoxFuture<'static, Result<(), String>>;
    /// Starts a broker that was stopped, on its ports and data; the error is one line for a person.
    fn start(&self, which: Which) -> BoxFuture<'_, Result<(), String>>;
}

/// What happened while time was made to pass.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Travelled {
    /// At how many times the clock stopped because something was due.
    pub stops: usize,
    /// Messages that were delivered then, for the first time or again.
    pub deliveries: u64,
    /// Producers that were asked about their half messages.
    pub checks: u64,
    /// Messages that consumers have or can get and have not answered.
    pub unanswered: Vec<Unanswered>,
    /// Half messages about which a producer was asked and has not answered.
    pub unanswered_checks: usize,
}

/// What the console shows.
pub struct Shown {
    /// The NameServer, if one runs here.
    pub name_server: Option<Arc<NameServer>>,
    /// The brokers of this process, running or stopped.
    pub brokers: Arc<dyn Brokers>,
    /// The NameServer's address for clients on this machine, `host:port`.
    pub name_server_address: Option<String>,
    /// Host given with `--advertise`: the console answers under this name too.
    pub advertised_host: Option<String>,
    /// What other machines may change.
    pub changes: WebChanges,
    /// The server's clock.
    pub clock: Clock,
}

impl Shown {
    /// Returns the broker, if one runs.
    fn broker(&self) -> Option<Arc<Broker>> {
        self.brokers.running(Which::Master)
    }
}

/// Answers on `socket` while the server starts, until `life` is cancelled: `/healthz` says that it is alive; all else,
/// `/readyz` too, is refused with what the start is doing, which `doing` returns.
pub fn serve_opening(
    socket: TcpListener,
    doing: impl Fn() -> String + Clone + Send + Sync + 'static,
    advertised: Option<String>,
    life: &Lifecycle,
) {
    if let Ok(address) = socket.local_addr() {
        let router = opening_router(doing, Names { bound: address.ip(), advertised });
        connection::serve(socket, router, Arc::new(|_, _, _| ()), life);
    }
}

fn opening_router(doing: impl Fn() -> String + Clone + Send + Sync + 'static, names: Names) -> Router {
    let refuse = async move || {
        let text = format!("the server is starting; {}", doing());
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, text.trim_end_matches("; "))
    };
    Router::new()
        .route("/healthz", get(alive))
        .fallback(refuse)
        .layer(middleware::from_fn_with_state(names, guard::guard))
}

async fn alive() -> Response {
    Json(json!({"status": "alive"})).into_response()
}

/// Serves the console on `socket` until `life` is cancelled; connections end within 150 ms of that.
pub fn serve(socket: TcpListener, shown: Shown, life: &Lifecycle) {
    let bound = match socket.local_addr() {
        Ok(address) => address.ip(),
        Err(cause) => {
            tracing::error!("the console has no address and is not served: {cause}");
            return;
        }
    };
    let names = Names { bound, advertised: shown.advertised_host.clone() };
    let brokers = shown.brokers.clone();
    let mistaken = move |wanted, client, port| {
        if let Some(broker) = brokers.running(Which::Master) {
            broker.client_mistaken(Purpose::Console, wanted, client, port);
        }
    };
    connection::serve(socket, router(shown, names), Arc::new(mistaken), life);
}

/// Serves the console's page on `socket` until `life` is cancelled, with the resources of `api` below `/api/v1` instead of those
/// that tell of this process.
pub(crate) fn serve_page(
    socket: TcpListener,
    api: Router,
    changes: WebChanges,
    advertised: Option<String>,
    life: &Lifecycle,
) -> std::io::Result<()> {
    let names = Names { bound: socket.local_addr()?.ip(), advertised };
    let api = api
        .route_layer(middleware::from_fn(api::changes_are_json))
        .fallback(async || Problem::not_found("a console of a cluster has no such resource"))
        .method_not_allowed_fallback(unknown_method);
    let router = Router::new()
        .route("/healthz", get(alive))
        .nest("/api/v1", api)
        .fallback(assets::file)
        .method_not_allowed_fallback(unknown_method);
    connection::serve(socket, guarded(router, changes, names), Arc::new(|_, _, _| ()), life);
    Ok(())
}

/// Puts the checks of every request around what is served.
fn guarded(router: Router, changes: WebChanges, names: Names) -> Router {
    router
        .layer(middleware::from_fn(connection::whole))
        .layer(middleware::from_fn_with_state(SeedPermits::default(), seed_permit::acquire))
        .layer(middleware::from_fn_with_state(changes, guard::changes))
        .layer(middleware::from_fn_with_state(names, guard::guard))
}

fn router(shown: Shown, names: Names) -> Router {
    let changes = shown.changes.clone();
    let router = Router::new()
        .route("/healthz", get(alive))
        .route("/readyz", get(readyz))
        .route("/metrics", get(scrape).route_layer(Extension(Arc::new(Semaphore::new(SCRAPES_MAX)))))
        .nest("/api/v1", api::router())
        .fallback(assets::file)
        .method_not_allowed_fallback(unknown_method)
        .with_state(Arc::new(shown));
    guarded(router, changes, names)
}

async fn unknown_method() -> Problem {
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "this resource does not know that method")
}

/// Says whether messages are taken; while the server starts [`serve_opening`] answers instead.
async fn readyz(State(shown): State<Arc<Shown>>) -> Response {
    let broker = shown.broker();
    if broker.is_none() && shown.brokers.has(Which::Master) {
        let refusal = "the broker is stopped";
        return Problem::new(StatusCode::SERVICE_UNAVAILABLE, refusal).into_response();
    }
    if let Some(refusal) = broker.and_then(|broker| broker.unready_reason()) {
        return Problem::new(StatusCode::SERVICE_UNAVAILABLE, refusal).into_response();
    }
    Json(json!({"status": "ready"})).into_response()
}

async fn scrape(
    State(shown): State<Arc<Shown>>,
    Extension(permits): Extension<Arc<Semaphore>>,
) -> Result<Response, Problem> {
    let Some(broker) = shown.broker() else {
        return Err(Problem::not_found("no broker runs in this process, and only brokers have metrics"));
    };
    // The permit goes with the work, which continues when the client disconnects.
    let permit = permits.acquire_owned().await;
    let text = read(move || {
        let _permit = permit;
        metrics::scrape(&broker, &shown.brokers.routes())
    });
    let text = text.await?;
    Ok(([(CONTENT_TYPE, metrics::CONTENT_TYPE)], text).into_response())
}

/// Reads the state of the server's parts on a thread that may block.
async fn read<T: Send + 'static>(look: impl FnOnce() -> T + Send + 'static) -> Result<T, Problem> {
    spawn_blocking(look).await.map_err(|cause| {
        tracing::error!("reading for the console failed: {cause}");
        Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "reading failed; the server's log says more")
    })
}
