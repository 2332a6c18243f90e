//! Listeners and connections of any role: bytes of a socket in, answers out.
//!
//! [`connection`] serves one [`peer`], [`routes`] maps request codes to handlers, [`client`] sends requests of our own.
//! What a request means is decided by the role that owns the routes. Mirrors `NettyRemotingServer`,
//! `NettyRemotingClient` and `NettyRemotingAbstract`.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};

use rmq_lite_system::clock::Clock;
use rmq_lite_system::descriptors::Place;
use rmq_lite_system::lifecycle::Lifecycle;

mod answer;
pub mod budget;
mod burst;
pub mod client;
mod coded_refusal;
pub mod connection;
#[doc(hidden)]
pub mod delivery;
mod foreign;
#[doc(hidden)]
pub mod forwarded;
pub mod peer;
pub mod routes;
#[doc(hidden)]
pub mod tls;
pub mod treatment;

#[doc(hidden)]
pub use coded_refusal::{CodedOutcome, CodedRefusal};
pub use foreign::Purpose;
pub use peer::Peer;
#[doc(hidden)]
pub use peer::Protocol;
pub use routes::{Answer, Call, Outcome, Refusal, Routes, Service};

/// Silence after which a connection frees its buffers.
const REST_AFTER_MS: i64 = 1_000;

/// How often idle connections are looked for.
const IDLE_SWEEP: Duration = Duration::from_secs(10);

/// The open connections of one listener.
pub struct Listener {
    peers: Arc<Mutex<HashMap<u64, Arc<Peer>>>>,
    address: SocketAddr,
}

impl Listener {
    /// Serves `routes` on a bound socket until `life` is cancelled; connections without a byte for `idle` are closed.
    ///
    /// On cancellation no new connection is accepted; open ones end when their requests are answered.
    pub fn serve<S: Service>(
        socket: TcpListener,
        routes: Arc<Routes<S>>,
        state: Arc<S>,
        clock: Clock,
        idle: Duration,
        life: &Lifecycle,
    ) -> io::Result<Self> {
        let address = socket.local_addr()?;
        let peers: Arc<Mutex<HashMap<u64, Arc<Peer>>>> = Arc::default();
        let accepting =
            Accepting { peers: peers.clone(), routes, state, clock: clock.clone(), life: life.clone() };
        life.spawn_until_cancelled("accept", accepting.run(socket));
        let (open, stopping) = (peers.clone(), life.token());
        life.spawn("close connections", async move {
            stopping.cancelled().await;
            open.lock().values().for_each(|peer| peer.close());
        });
        let open = peers.clone();
        life.spawn_until_cancelled("idle sweep", async move {
            loop {
                clock.sleep(IDLE_SWEEP).await;
                let now_ms = clock.liveness_ms();
                let limit_ms = now_ms - idle.as_millis() as i64;
                for peer in open.lock().values() {
                    if peer.last_active_ms() < limit_ms {
                        tracing::debug!(target: "rmq_lite::remoting", peer = %peer.address(), "closing an idle connection");
                        peer.close();
                    } else {
                        peer.rest(now_ms - REST_AFTER_MS);
                    }
                }
            }
        });
        Ok(Self { peers, address })
    }

    /// Returns the bound address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the number of open connections.
    pub fn connections(&self) -> usize {
        self.peers.lock().len()
    }
}

struct Accepting<S> {
    peers: Arc<Mutex<HashMap<u64, Arc<Peer>>>>,
    routes: Arc<Routes<S>>,
    state: Arc<S>,
    clock: Clock,
    life: Lifecycle,
}

impl<S: Service> Accepting<S> {
    async fn run(self, socket: TcpListener) {
        let mut failing = false;
        loop {
            match socket.accept().await {
                Ok((stream, address)) => {
                    failing = false;
                    self.admit(stream, address);
                }
                Err(cause) => {
                    // Usually out of file descriptors: accepting again at once would spin.
                    if !std::mem::replace(&mut failing, true) {
                        tracing::warn!(target: "rmq_lite::remoting", %cause, "cannot accept connections, retrying");
                    }
                    self.clock.sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }

    fn admit(&self, stream: TcpStream, address: SocketAddr) {
        let Some(place) = Place::take() else { return };
        let mut peers = self.peers.lock();
        let Ok((peer, connection)) = connection::open(
            stream,
            address,
            self.routes.clone(),
            self.state.clone(),
            self.clock.clone(),
            connection::ANSWER_BYTES_MAX,
        ) else {
            return;
        };
        peers.insert(peer.id(), peer.clone());
        drop(peers);
        if self.life.is_cancelled() {
            // The task that closes all connections at a stop may have run before this one was in the list.
            peer.close();
        }
        let (peers, state) = (self.peers.clone(), self.state.clone());
        // A handler that panics ends only its connection; `gone` is dropped then, too.
        let gone = Gone { peers, state, peer, _place: place };
        self.life.spawn("connection", connection.accepted().run().map(move |()| drop(gone)));
    }
}

/// Removes the peer from the list and tells the role, however its connection ends.
struct Gone<S: Service> {
    peers: Arc<Mutex<HashMap<u64, Arc<Peer>>>>,
    state: Arc<S>,
    peer: Arc<Peer>,
    _place: Place<'static>,
}

impl<S: Service> Drop for Gone<S> {
    fn drop(&mut self) {
        self.peers.lock().remove(&self.peer.id());
        self.state.disconnected(&self.peer);
    }
}

#[cfg(test)]
mod tests;
