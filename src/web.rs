//! The console and the HTTP interface: one port for people, probes, Prometheus and scripts.
//!
//! Serves `/healthz` (the process answers), `/readyz` (it takes messages; while a store recovers: how far that is),
//! `/metrics`, [JSON](api) below `/api/v1/`, and the files of the console. [`guard`] keeps pages of other origins away,
//! [`access`] checks credentials, [`connection`] bounds what a peer can hold, and [`control`] is how handlers change the process. [`health`] and
//! [`history`] describe its brokers now and over the last hour.

use std::sync::Arc;

use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Json, Router, middleware};
use rmq_lite_admin::Problem;
use rmq_lite_admin::access::FindAcl;
use rmq_lite_text::{CodedText, coded};
use rmq_lite_tls::ServerTls;
use serde::Serialize;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use crate::config::WebChanges;
use crate::lifecycle::{Lifecycle, spawn_blocking};
use crate::metrics;
use crate::remoting::Purpose;

mod access;
pub(crate) mod api;
mod assets;
mod connection;
#[cfg(test)]
mod contract;
mod control;
mod guard;
mod health;
mod history;
mod seed_permit;
mod state;
#[cfg(test)]
mod tests;

#[cfg(feature = "cli")]
pub(crate) use access::require_token;
pub use control::{Brokers, ClockAdvanceReport as Travelled, Which};
pub(crate) use control::{ClockAdvanceReport, Control, Outcome, no_broker};
use guard::Names;
use history::History;
use seed_permit::SeedPermits;
pub(crate) use state::AppState;
pub use state::AppState as Shown;

/// Scrapes of `/metrics` that run at a time; further ones wait.
const SCRAPES_MAX: usize = 2;

/// Answers on `socket` while the server starts, until `life` is cancelled: `/healthz` says that it is alive; all else,
/// `/readyz` too, is refused with what the start is doing, which `doing` returns.
pub fn serve_opening(
    socket: TcpListener,
    doing: impl Fn() -> String + Clone + Send + Sync + 'static,
    advertised: Option<String>,
    life: &Lifecycle,
) {
    let progress = move || Some(doing()).filter(|text| !text.is_empty()).as_deref().map(progress_text);
    serve_starting(socket, None, progress, advertised, life);
}

fn progress_text(text: &str) -> CodedText {
    coded!("start-progress-text", "{text}", text)
}

/// Like [`serve_opening`], with a coded progress.
pub(crate) fn serve_starting(
    socket: TcpListener,
    tls: Option<Arc<ServerTls>>,
    progress: impl Fn() -> Option<CodedText> + Clone + Send + Sync + 'static,
    advertised: Option<String>,
    life: &Lifecycle,
) {
    if let Ok(address) = socket.local_addr() {
        let router = starting_router(progress, Names { bound: address.ip(), advertised });
        connection::serve_with(socket, router, Arc::new(|_, _, _| ()), tls, life);
    }
}

fn starting_router(
    progress: impl Fn() -> Option<CodedText> + Clone + Send + Sync + 'static,
    names: Names,
) -> Router {
    let reject = async move || {
        unavailable(match progress() {
            Some(progress) => coded!("server-recovering", "the server is starting; {progress}", progress),
            None => coded!("server-starting", "the server is starting"),
        })
    };
    Router::new()
        .route("/healthz", get(alive))
        .fallback(reject)
        .layer(middleware::from_fn_with_state(names, guard::guard))
}

/// The response of a probe.
#[derive(Serialize)]
struct Health {
    status: &'static str,
}

async fn alive() -> Json<Health> {
    Json(Health { status: "alive" })
}

/// Creates a 503.
fn unavailable(text: CodedText) -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, text)
}

/// Serves the console on `socket` until `life` is cancelled; connections end within 150 ms of that.
pub fn serve(socket: TcpListener, state: AppState, life: &Lifecycle) {
    serve_with(socket, None, state, life);
}

/// Like [`serve`], with a server's certificate and TLS mode.
pub(crate) fn serve_with(
    socket: TcpListener,
    tls: Option<Arc<ServerTls>>,
    state: AppState,
    life: &Lifecycle,
) {
    let bound = match socket.local_addr() {
        Ok(address) => address.ip(),
        Err(cause) => {
            tracing::error!("cannot serve the console: its socket has no address: {cause}");
            return;
        }
    };
    let names = Names { bound, advertised: state.advertised_host.clone() };
    let brokers = state.brokers.clone();
    let mistaken = move |wanted, client, port| {
        if let Some(broker) = brokers.running(Which::Master) {
            broker.client_mistaken(Purpose::Console, wanted, client, port);
        }
    };
    let (state, history) = (Arc::new(state), Arc::<History>::default());
    life.spawn_until_cancelled("history", history.clone().record(state.clone()));
    connection::serve_with(socket, router(state, history, names), Arc::new(mistaken), tls, life);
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
        .fallback(async || {
            Problem::not_found(coded!(
                "remote-resource-not-found",
                "this resource is not available in `rmq-lite console`"
            ))
        })
        .method_not_allowed_fallback(unknown_method);
    let router = Router::new()
        .route("/healthz", get(alive))
        .nest("/api/v1", api)
        .fallback(assets::file)
        .method_not_allowed_fallback(unknown_method);
    connection::serve(
        socket,
        guarded(router, Box::new(|| None), changes, names),
        Arc::new(|_, _, _| ()),
        life,
    );
    Ok(())
}

/// Puts the checks of every request around what is served.
fn guarded(router: Router, find_acl: FindAcl, changes: WebChanges, names: Names) -> Router {
    let gate = access::gate(find_acl, &changes);
    router
        .layer(middleware::from_fn(connection::whole))
        .layer(middleware::from_fn_with_state(SeedPermits::default(), seed_permit::acquire))
        .layer(middleware::from_fn_with_state(changes, guard::changes))
        .layer(middleware::from_fn_with_state(gate, access::authenticate))
        .layer(middleware::from_fn_with_state(names, guard::guard))
}

fn router(state: Arc<AppState>, history: Arc<History>, names: Names) -> Router {
    let (changes, control) = (state.changes.clone(), state.control());
    let scrape = get(scrape).route_layer(Extension(Arc::new(Semaphore::new(SCRAPES_MAX))));
    let router = Router::new()
        .route("/healthz", get(alive))
        .route("/readyz", get(readyz))
        .route("/metrics", api::checked(&Method::GET, "/metrics", scrape))
        .nest("/api/v1", api::router(state.clone()).layer(Extension(history)))
        .fallback(assets::file)
        .method_not_allowed_fallback(unknown_method)
        .with_state(state);
    guarded(router, Box::new(move || control.acl()), changes, names)
}

async fn unknown_method() -> Problem {
    Problem::new(
        StatusCode::METHOD_NOT_ALLOWED,
        coded!("method-not-allowed", "this resource does not support that HTTP method"),
    )
}

/// Says whether messages are taken; while the server starts [`serve_opening`] answers instead.
async fn readyz(State(state): State<Arc<AppState>>) -> Result<Json<Health>, Problem> {
    let broker = state.broker();
    if broker.is_none() && state.brokers.has(Which::Master) {
        return Err(unavailable(coded!("broker-not-running", "the broker is stopped")));
    }
    match broker.and_then(|broker| broker.unready_reason()) {
        Some(reason) => Err(unavailable(reason)),
        None => Ok(Json(Health { status: "ready" })),
    }
}

async fn scrape(
    State(state): State<Arc<AppState>>,
    Extension(permits): Extension<Arc<Semaphore>>,
) -> Result<Response, Problem> {
    let Some(broker) = state.broker() else {
        return Err(Problem::not_found(coded!(
            "no-broker-metrics",
            "no metrics are available: no master broker is running in this process"
        )));
    };
    // The permit goes with the work, which continues when the client disconnects.
    let permit = permits.acquire_owned().await;
    let text = read(move || {
        let _permit = permit;
        metrics::scrape(&broker, &state.brokers.routes())
    });
    let text = text.await?;
    Ok(([(CONTENT_TYPE, metrics::CONTENT_TYPE)], text).into_response())
}

/// Reads the state of the server's parts on a thread that may block.
async fn read<T: Send + 'static>(look: impl FnOnce() -> T + Send + 'static) -> Result<T, Problem> {
    spawn_blocking(look).await.map_err(|cause| {
        tracing::error!("an admin API read failed: {cause}");
        Problem::new(
            StatusCode::INTERNAL_SERVER_ERROR,
            coded!("handler-failed", "internal error while reading; see the server's log"),
        )
    })
}
