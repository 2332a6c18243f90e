//! [`Links`]: the HTTP/2 connections to the masters that belong to one connection of a client. Each opens on first use.

use std::collections::HashMap;
use std::error::Error as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use parking_lot::Mutex;
use rmq_lite_system::lifecycle::Lifecycle;
use rmq_lite_tls::Protocol;
use tokio::time::{sleep, timeout};

use super::call::{Body, Call, Failure, Messages, Outcome};
use crate::PATIENCE;
use crate::masters::{Masters, RETRY_PAUSE};
use crate::origin::Origin;

/// After how long a silent peer is pinged, and how long it may take to respond.
pub(super) const KEEP_ALIVE: (Duration, Duration) = (Duration::from_secs(30), Duration::from_secs(20));
/// Bytes that a peer may send ahead, for one call and for the connection.
pub(super) const WINDOW_BYTES: u32 = 1 << 20;
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

#[derive(Default)]
struct Link {
    /// The remoting address of the master that `sender` leads to.
    address: String,
    sender: Option<SendRequest<Body>>,
    /// When and why the last attempt to connect failed.
    failure: Option<(i64, String)>,
}

pub(super) struct Links {
    masters: Arc<Masters>,
    origin: Origin,
    /// By broker name.
    table: Mutex<HashMap<String, Arc<tokio::sync::Mutex<Link>>>>,
    life: Lifecycle,
}

impl Links {
    pub(super) fn new(masters: Arc<Masters>, origin: Origin, life: Lifecycle) -> Self {
        Self { masters, origin, table: Mutex::default(), life }
    }

    /// Returns the address that the client reached.
    pub(super) fn local(&self) -> SocketAddr {
        self.origin.local
    }

    /// Returns the broker that a handle names. If the cluster has none of that name, any master rejects the handle.
    pub(super) async fn named_or_any(&self, name: &str) -> Result<String, Failure> {
        if !self.masters.knows(name) {
            self.masters.refresh().await;
        }
        if self.masters.knows(name) {
            return Ok(name.to_owned());
        }
        Ok(self.masters.any().await?.name)
    }

    /// Makes a call that has one response.
    pub(super) async fn call(&self, broker: &str, call: &Call, waits: bool) -> Outcome {
        let mut messages = Messages::of_response(self.open(broker, call.request(), waits).await?)?;
        let response = messages.next().await?;
        // Dropping the stream before its end would reset it.
        while messages.next().await?.is_some() {}
        response.ok_or_else(|| Failure::unavailable(format!("broker \"{broker}\" sent no response")))
    }

    /// Starts a call at a broker's master. With `waits`, a master that cannot be reached gets a moment to fail over.
    pub(super) async fn open(
        &self,
        broker: &str,
        request: Request<Body>,
        waits: bool,
    ) -> Result<Response<Incoming>, Failure> {
        let until_ms = self.masters.clock.liveness_ms() + PATIENCE.as_millis() as i64;
        let mut sender = loop {
            match self.sender(broker).await {
                Ok(sender) => break sender,
                Err(cause) => {
                    self.masters.refresh_soon();
                    if !waits || self.masters.clock.liveness_ms() >= until_ms {
                        return Err(cause.into());
                    }
                }
            }
            sleep(RETRY_PAUSE).await;
        };
        sender.send_request(request).await.map_err(|error| {
            self.masters.refresh_soon();
            let cause = error.source().map_or_else(|| error.to_string(), ToString::to_string);
            Failure::unavailable(format!("the connection to broker \"{broker}\" broke: {cause}"))
        })
    }

    async fn sender(&self, broker: &str) -> anyhow::Result<SendRequest<Body>> {
        let Some(address) = self.masters.address(broker) else {
            bail!("broker \"{broker}\" has no master in cluster \"{}\"", self.masters.cluster_name);
        };
        let link = self.table.lock().entry(broker.to_owned()).or_default().clone();
        let mut link = link.lock().await;
        if link.address == address {
            if let Some(sender) = link.sender.as_ref().filter(|sender| !sender.is_closed()) {
                return Ok(sender.clone());
            }
            // Calls that waited for a failed attempt do not each repeat it.
            if let Some((at_ms, cause)) = &link.failure
                && self.masters.clock.liveness_ms() - at_ms < RETRY_PAUSE.as_millis() as i64
            {
                bail!("{cause}");
            }
        }
        let connected = timeout(CONNECT_LIMIT, Box::pin(self.connect(&address))).await;
        let connected = connected.unwrap_or_else(|_| Err(anyhow!("no response from {address}")));
        let connected = connected.with_context(|| format!("cannot reach broker \"{broker}\""));
        let failure = connected.as_ref().err().map(|cause| format!("{cause:#}"));
        if let (Some(cause), None) = (&failure, &link.failure) {
            tracing::warn!(target: "rmq_lite::mqproxy", remote = %self.origin.remote, "{cause}");
        }
        let failure = failure.map(|cause| (self.masters.clock.liveness_ms(), cause));
        *link = Link { address, sender: connected.as_ref().ok().cloned(), failure };
        connected
    }

    async fn connect(&self, address: &str) -> anyhow::Result<SendRequest<Body>> {
        let endpoint = self.masters.grpc_endpoint(address).await?;
        let stream = self.origin.connect(&endpoint.address, Protocol::Http2).await?;
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder
            .timer(TokioTimer::new())
            .keep_alive_interval(KEEP_ALIVE.0)
            .keep_alive_timeout(KEEP_ALIVE.1)
            .initial_stream_window_size(WINDOW_BYTES)
            // A response that its client does not read must not hold up the others.
            .initial_connection_window_size(8 * WINDOW_BYTES);
        let (sender, connection) = builder.handshake(TokioIo::new(stream)).await?;
        self.life.spawn_until_cancelled("gRPC link", async move {
            // The calls on it report the error.
            let _ = connection.await;
        });
        Ok(sender)
    }
}
