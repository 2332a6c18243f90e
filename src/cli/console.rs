//! `rmq-lite console`: the console's page for a cluster elsewhere, of Apache RocketMQ or rmq-lite.
//!
//! The page and its checks are those of [`crate::web`]. What it asks for is answered in the same shapes, out of requests that
//! any admin tool makes; nothing is installed at the brokers. Each file below `cli/console/` answers for some resources, and
//! [`picture`] reads the cluster for all of them. What only a server itself can know, such as its clock or what happened to a
//! message on its way to a consumer, is not there, and `server.cluster` tells the page to leave it out.
//!
//! The commands for the terminal, such as `topic`, ask for the same within this process: [`Resources`].

use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, bail};
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::http::{Method, Request};
use serde_json::Value;
use tokio::net::TcpListener;
use tower_service::Service as _;

use super::start::log_to;
use super::{instance, misused};
use crate::config::WebChanges;
use crate::lifecycle::Lifecycle;
use crate::os::Signals;
use crate::web;
use rmq_lite_client::Cluster;

pub mod args;
mod groups;
mod letters;
mod messages;
mod overview;
mod picture;
mod topics;

use args::ConsoleArgs;
use picture::Pictures;

/// What is served.
struct Remote {
    cluster: Cluster,
    /// `host:port` separated by `;`.
    name_servers: String,
    pictures: Pictures,
    places: messages::Places,
}

type Shared = State<Arc<Remote>>;

/// Serves the page until a signal ends it.
pub(super) async fn console(args: ConsoleArgs) -> anyhow::Result<ExitCode> {
    log_to("warn", None);
    let name_servers = instance::name_servers(args.namesrv_addr.clone(), &args.server)?;
    let changes = args.changes();
    if !args.bind.is_loopback() && changes == WebChanges::Allowed {
        let text = "other machines could change everything there: say --web-read-only, or --web-token TOKEN";
        return Ok(misused(&format_args!("--bind {}: {text}", args.bind)));
    }
    let (mut signals, life) = (Signals::new()?, Lifecycle::new());
    let address = SocketAddr::from((args.bind, args.port));
    let socket = TcpListener::bind(address).await;
    let socket = socket.with_context(|| format!("cannot listen on {address}; --port takes another port"))?;
    let at = socket.local_addr()?;
    web::serve_page(socket, Resources::new(&name_servers, true).router, changes, args.advertise, &life)?;
    println!("The console of {name_servers} is on http://{at}");
    signals.next().await;
    life.cancel();
    Ok(ExitCode::SUCCESS)
}

/// What the page asks for, about one cluster.
pub(super) struct Resources {
    remote: Arc<Remote>,
    router: Router,
}

impl Resources {
    /// Stands for the cluster of these NameServers, `host:port` separated by `;`.
    pub(super) fn behind(name_servers: &str) -> Self {
        Self::new(name_servers, false)
    }

    fn new(name_servers: &str, is_for_page: bool) -> Self {
        let remote = Arc::new(Remote {
            cluster: Cluster::behind(name_servers),
            name_servers: name_servers.to_owned(),
            pictures: Pictures::new(is_for_page),
            places: messages::Places::default(),
        });
        let all =
            [overview::routes(), topics::routes(), groups::routes(), letters::routes(), messages::routes()];
        let router = all.into_iter().fold(Router::new(), Router::merge).with_state(remote.clone());
        Self { remote, router }
    }

    /// Returns the way to the servers themselves.
    pub(super) fn cluster(&self) -> &Cluster {
        &self.remote.cluster
    }

    /// Answers as over HTTP; `path` is what stands behind `/api/v1` there. A refusal is an error with its sentence.
    pub(super) async fn ask(&self, method: Method, path: &str, wish: &Value) -> anyhow::Result<Value> {
        let asked = Request::builder().method(method).uri(path).header(CONTENT_TYPE, "application/json");
        let Ok(answer) = self.router.clone().call(asked.body(Body::from(wish.to_string()))?).await;
        let status = answer.status();
        let answer = to_bytes(answer.into_body(), usize::MAX).await?;
        if answer.is_empty() {
            bail!("a name is empty, or has a place where it cannot have one");
        }
        let answer: Value = serde_json::from_slice(&answer)?;
        if !status.is_success() {
            let detail = answer["detail"].as_str().unwrap_or_default();
            let list = answer["missing"].as_str().filter(|_| !detail.ends_with('?'));
            let list = list.map(|noun| format!("; rmq-lite {noun} list shows what there is"));
            bail!("{detail}{}", list.unwrap_or_default());
        }
        Ok(answer)
    }

    /// Returns why brokers are missing in what was answered last.
    pub(super) async fn silent(&self) -> Vec<String> {
        self.remote.pictures.silent().await
    }
}
