//! Requests of our own to a NameServer or broker, over the same protocol.
//!
//! One connection, any number of calls in flight, matched by opaque. A lost connection fails the calls that
//! wait on it; the owner connects again. Mirrors the parts of `NettyRemotingClient` that a server needs.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::net::{TcpStream, ToSocketAddrs};

use super::connection;
use super::peer::{CallError, Peer};
use super::routes::{Routes, Service};
use rmq_lite_protocol::signature::Credentials;
use rmq_lite_protocol::wire::command::{Command, Request};
use rmq_lite_system::clock::Clock;
use rmq_lite_system::dial;
use rmq_lite_system::lifecycle::Lifecycle;
use rmq_lite_tls::{ClientTls, Protocol};

/// A connection that we opened.
pub struct Client {
    peer: Arc<Peer>,
    credentials: Option<Credentials>,
    tls_failure: Arc<OnceLock<String>>,
    life: Lifecycle,
}

/// How a client identifies itself.
#[doc(hidden)]
#[derive(Clone, Default)]
pub struct ClientOptions {
    /// Signs every request.
    pub credentials: Option<Credentials>,
    /// Encrypts the connection.
    pub tls: Option<ClientTls>,
}

/// The role of a client that serves nothing itself.
pub struct Nothing;

impl Service for Nothing {
    fn disconnected(&self, _: &Arc<Peer>) {}
}

impl Client {
    /// Connects to `address`; requests of the other end are refused as not supported.
    pub async fn connect(address: impl ToSocketAddrs, clock: &Clock, life: &Lifecycle) -> io::Result<Self> {
        Self::connect_serving(address, Arc::new(Routes::new()), Arc::new(Nothing), clock, life).await
    }

    /// Connects to `address` and answers the other end's own requests from `routes`.
    pub async fn connect_serving<S: Service>(
        address: impl ToSocketAddrs,
        routes: Arc<Routes<S>>,
        state: Arc<S>,
        clock: &Clock,
        life: &Lifecycle,
    ) -> io::Result<Self> {
        Self::open(address, &ClientOptions::default(), routes, state, clock, life).await
    }

    /// Like [`Client::connect`], with options.
    #[doc(hidden)]
    pub async fn connect_with(
        address: &str,
        options: &ClientOptions,
        clock: &Clock,
        life: &Lifecycle,
    ) -> io::Result<Self> {
        Self::open(address, options, Arc::new(Routes::new()), Arc::new(Nothing), clock, life).await
    }

    /// Like [`Client::connect_serving`], with options.
    #[doc(hidden)]
    pub async fn open<S: Service>(
        address: impl ToSocketAddrs,
        options: &ClientOptions,
        routes: Arc<Routes<S>>,
        state: Arc<S>,
        clock: &Clock,
        life: &Lifecycle,
    ) -> io::Result<Self> {
        let stream = dial::within_limit(dial::connect(address)).await?;
        Self::over(stream, options, routes, state, clock, life).await
    }

    /// Like [`Client::open`], with a stream that is already connected.
    #[doc(hidden)]
    pub async fn over<S: Service>(
        stream: TcpStream,
        options: &ClientOptions,
        routes: Arc<Routes<S>>,
        state: Arc<S>,
        clock: &Clock,
        life: &Lifecycle,
    ) -> io::Result<Self> {
        let remote = stream.peer_addr()?;
        let (stream, session) = match &options.tls {
            Some(tls) => {
                // In a box, so that plaintext connections need no room for a session.
                let connected =
                    Box::pin(tls.connect(&remote.to_string(), stream, Protocol::Remoting)).await?;
                let (stream, session) = connected.into_inner();
                (stream, Some(session))
            }
            None => (stream, None),
        };
        let (life, tls_failure) = (life.child(), Arc::<OnceLock<String>>::default());
        let (peer, mut connection) =
            connection::open(stream, remote, routes, state.clone(), clock.clone(), usize::MAX)?;
        if let Some(session) = session {
            connection = connection.encrypted(session, tls_failure.clone());
        }
        let (ended, signal) = (peer.clone(), life.token());
        let (closed, closing) = (peer.clone(), life.token());
        life.spawn("client close", async move {
            closing.cancelled().await;
            closed.close();
        });
        life.spawn("client connection", async move {
            connection.run().await;
            state.disconnected(&ended);
            signal.cancel();
        });
        Ok(Self { peer, credentials: options.credentials.clone(), tls_failure, life })
    }

    fn signed(&self, request: Request) -> Request {
        match &self.credentials {
            Some(credentials) => credentials.sign(request),
            None => request,
        }
    }

    /// Sends a request and waits for its answer, at most `limit`.
    pub async fn call(&self, request: Request, limit: Duration) -> Result<Command, CallError> {
        self.peer.call(self.signed(request), limit).await
    }

    /// Sends a request that has no answer; says whether the connection took it.
    pub fn oneway(&self, request: Request) -> bool {
        self.peer.oneway(self.signed(request))
    }

    /// Returns the address of the other end.
    pub fn address(&self) -> SocketAddr {
        self.peer.address()
    }

    /// Returns our own address on this connection.
    pub fn local_address(&self) -> SocketAddr {
        self.peer.local_address()
    }

    /// Says whether the connection has ended.
    pub fn is_closed(&self) -> bool {
        self.peer.is_closed()
    }

    /// Returns why the connection has ended, if TLS ended it. A server rejects a client's certificate after the handshake.
    #[doc(hidden)]
    pub fn tls_failure(&self) -> Option<&str> {
        self.tls_failure.get().map(String::as_str)
    }

    /// Resolves once the connection has ended.
    pub async fn closed(&self) {
        self.life.cancelled().await;
    }

    /// Ends the connection without waiting.
    pub fn close(&self) {
        self.life.cancel();
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.life.cancel();
    }
}
