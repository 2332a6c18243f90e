//! The other end of a connection, as handlers see and keep it: an id, an address, and requests of ours to it.
//!
//! A [`Peer`] has no socket. Our requests go into its [`Outbox`], which is emptied by a connection
//! ([`super::connection`]) or by a part of this process that stands for a client of another protocol. Mirrors the uses
//! of netty's `Channel` in Apache's handlers.

use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::budget::Holder;
use rmq_lite_protocol::wire::command::{Command, Request};
use rmq_lite_system::clock::Clock;

/// Requests of ours to one peer that may wait to be written; further ones are refused.
const OUTBOX_MAX: usize = 1024;
/// Bytes of their bodies beyond which further requests are refused.
pub(super) const OUTBOX_BYTES_MAX: usize = 16 << 20;

static NEXT_ID: AtomicU64 = AtomicU64::new(1);

/// How a peer reaches the server.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// A connection of the remoting protocol. Its consumers divide queues among themselves, unless they pop.
    Remoting,
    /// The gRPC endpoint. Its consumers always pop.
    Grpc,
    /// A direct call from this process, such as one for a request to the HTTP API.
    InProcess,
}

/// Whether a client is still there. Only a gRPC client outlives its connection.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// It gets our requests.
    Connected,
    /// It makes calls, but has no telemetry stream for our requests.
    Calling,
    /// It has made no call since its telemetry stream ended.
    Absent,
}

/// The other end of a connection.
pub struct Peer {
    id: u64,
    address: SocketAddr,
    /// Address of the real peer, when a load balancer passes on its connection.
    forwarded_for: OnceLock<SocketAddr>,
    local: SocketAddr,
    protocol: Protocol,
    presence: Mutex<Presence>,
    /// Not a channel, which takes a kilobyte also while it is empty.
    outbox: Mutex<Posted>,
    /// Whether the outbox has requests; saves every read of the connection a lock.
    has_outgoing: AtomicBool,
    /// Whether the [`Outbox`] was dropped; changed under the lock of `outbox`.
    is_gone: AtomicBool,
    /// Bytes of bodies from which on the outbox refuses more.
    outbox_bytes_max: usize,
    /// Requests of the peer that wait for their answer, by lane.
    pub(super) waiting: [AtomicUsize; 4],
    pub(super) is_in_burst: AtomicBool,
    /// Requests of ours that wait for an answer, by opaque.
    pending: Mutex<HashMap<i32, oneshot::Sender<Command>>>,
    next_opaque: AtomicI32,
    last_active_ms: AtomicI64,
    /// Whether the connection holds buffers worth giving back when it rests.
    buffered: AtomicBool,
    closing: AtomicBool,
    resting: AtomicBool,
    /// Wakes the task that empties the outbox, for a request, to close or to rest. A future for each of these would cost
    /// every request a lock.
    task: AtomicWaker,
}

/// Requests of ours that wait to be written, and the bytes of their bodies.
#[derive(Default)]
struct Posted {
    requests: VecDeque<Outgoing>,
    bytes: usize,
}

impl Holder for Peer {
    fn close(&self) {
        self.close();
    }
}

/// A request of ours on its way to a peer.
#[derive(Debug)]
pub struct Outgoing {
    /// What is asked.
    pub request: Request,
    /// Number that the answer repeats.
    pub opaque: i32,
    /// Whether no answer is wanted.
    pub oneway: bool,
}

/// Gives out our requests to a peer. Once it is dropped the peer counts as gone, and calls that wait for its answer
/// fail.
pub struct Outbox {
    peer: Arc<Peer>,
}

/// Why a request of ours to a peer has no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The connection has ended, or its outbox is full.
    #[error("the peer cannot be reached")]
    Unreachable,
    /// No answer came in time.
    #[error("the peer did not answer in time")]
    TimedOut,
}

impl fmt::Debug for Peer {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Peer({}, {})", self.id, self.address)
    }
}

impl PartialEq for Peer {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl Peer {
    /// Makes a peer that is reached without a connection of ours: `address` is the client's, `local` the address of
    /// this server that the client talks to.
    ///
    /// The holder of the outbox passes requests on, gives answers to [`Self::answered`], ends when the outbox does, and
    /// then tells the role ([`super::Service::disconnected`]), as a listener does for its connections.
    pub fn inside(address: SocketAddr, local: SocketAddr, clock: &Clock) -> (Arc<Self>, Outbox) {
        Self::make(address, local, Protocol::InProcess, OUTBOX_BYTES_MAX, clock)
    }

    /// Creates the peer of a gRPC client. The holder of the outbox has the duties that [`Self::inside`] lists.
    #[doc(hidden)]
    pub fn grpc(address: SocketAddr, local: SocketAddr, clock: &Clock) -> (Arc<Self>, Outbox) {
        Self::make(address, local, Protocol::Grpc, OUTBOX_BYTES_MAX, clock)
    }

    pub(super) fn new(
        address: SocketAddr,
        local: SocketAddr,
        outbox_bytes_max: usize,
        clock: &Clock,
    ) -> (Arc<Self>, Outbox) {
        Self::make(address, local, Protocol::Remoting, outbox_bytes_max, clock)
    }

    fn make(
        address: SocketAddr,
        local: SocketAddr,
        protocol: Protocol,
        outbox_bytes_max: usize,
        clock: &Clock,
    ) -> (Arc<Self>, Outbox) {
        let peer = Arc::new(Self {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            address,
            forwarded_for: OnceLock::new(),
            local,
            protocol,
            presence: Mutex::new(Presence::Connected),
            outbox: Mutex::default(),
            has_outgoing: AtomicBool::new(false),
            is_gone: AtomicBool::new(false),
            outbox_bytes_max,
            waiting: Default::default(),
            is_in_burst: AtomicBool::new(false),
            pending: Mutex::default(),
            next_opaque: AtomicI32::new(1),
            last_active_ms: AtomicI64::new(clock.liveness_ms()),
            buffered: AtomicBool::new(false),
            closing: AtomicBool::new(false),
            resting: AtomicBool::new(false),
            task: AtomicWaker::new(),
        });
        (peer.clone(), Outbox { peer })
    }

    /// Returns a number that no other peer of this process has or had.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns how the peer reaches the server.
    #[doc(hidden)]
    pub fn protocol(&self) -> Protocol {
        self.protocol
    }

    /// Returns whether the client is still there.
    #[doc(hidden)]
    pub fn presence(&self) -> Presence {
        *self.presence.lock()
    }

    /// Changes [`Self::presence`] in one step.
    #[doc(hidden)]
    pub fn update_presence(&self, change: impl FnOnce(Presence) -> Presence) {
        let mut presence = self.presence.lock();
        *presence = change(*presence);
    }

    /// Says whether [`super::Service::end_burst`] follows the running handler. Meaningless outside the connection's task.
    #[inline]
    #[doc(hidden)]
    pub fn is_in_burst(&self) -> bool {
        self.is_in_burst.load(Ordering::Relaxed)
    }

    /// Says whether the peer has no remoting connection: it is a gRPC client, or a caller in this process.
    pub fn is_inside(&self) -> bool {
        self.protocol != Protocol::Remoting
    }

    /// Returns the other end's address: the one that a load balancer in front names, if it speaks the PROXY protocol.
    #[inline]
    pub fn address(&self) -> SocketAddr {
        self.forwarded_for.get().copied().unwrap_or(self.address)
    }

    /// Returns the address of the socket's other end, whatever a PROXY protocol header says.
    #[doc(hidden)]
    pub fn socket_address(&self) -> SocketAddr {
        self.address
    }

    /// Sets the address of the peer whose connection a load balancer passes on.
    pub(super) fn forwarded_for(&self, source: SocketAddr) {
        let _ = self.forwarded_for.set(source);
    }

    /// Returns the address of ours that the other end reached.
    pub fn local_address(&self) -> SocketAddr {
        self.local
    }

    /// Returns when something was last read or written, in milliseconds since 1970.
    pub fn last_active_ms(&self) -> i64 {
        self.last_active_ms.load(Ordering::Relaxed)
    }

    /// Notes that something was read or written.
    pub(super) fn active(&self, now_ms: i64) {
        self.last_active_ms.store(now_ms, Ordering::Relaxed);
    }

    /// Says whether the connection has ended and takes no more requests of ours.
    pub fn is_closed(&self) -> bool {
        self.is_gone.load(Ordering::Acquire)
    }

    /// Ends the connection; answers already made are still written.
    pub fn close(&self) {
        self.closing.store(true, Ordering::Release);
        self.task.wake();
    }

    /// Makes a connection that has been idle since `quiet_ms` free its buffers.
    pub(super) fn rest(&self, quiet_ms: i64) {
        if self.last_active_ms() < quiet_ms && self.buffered.swap(false, Ordering::Relaxed) {
            self.resting.store(true, Ordering::Release);
            self.task.wake();
        }
    }

    /// Notes that the connection holds buffers that [`Self::rest`] should free.
    pub(super) fn holds_buffers(&self) {
        self.buffered.store(true, Ordering::Relaxed);
    }

    /// Registers the task that a request, [`Self::close`] and [`Self::rest`] wake. The task registers before it checks for them,
    /// so that a call in between wakes it.
    pub(super) fn listen(&self, context: &Context<'_>) {
        self.task.register(context.waker());
    }

    /// Says whether [`Self::close`] was called.
    pub(super) fn is_to_close(&self) -> bool {
        self.closing.load(Ordering::Acquire)
    }

    /// Says whether [`Self::rest`] found the connection idle, once for each time.
    pub(super) fn is_to_rest(&self) -> bool {
        self.resting.swap(false, Ordering::Acquire)
    }

    /// Sends a request that has no answer; says whether it was taken.
    pub fn oneway(&self, request: Request) -> bool {
        let opaque = self.next_opaque.fetch_add(1, Ordering::Relaxed);
        self.post(Outgoing { request, opaque, oneway: true })
    }

    /// Puts a request into the outbox; says whether there was room.
    fn post(&self, outgoing: Outgoing) -> bool {
        let mut outbox = self.outbox.lock();
        if self.is_closed() || outbox.requests.len() >= OUTBOX_MAX || outbox.bytes >= self.outbox_bytes_max {
            return false;
        }
        outbox.bytes += outgoing.request.body.len();
        outbox.requests.push_back(outgoing);
        self.has_outgoing.store(true, Ordering::Release);
        drop(outbox);
        self.task.wake();
        true
    }

    /// Sends a request and waits for the answer, at most `limit`.
    pub async fn call(&self, request: Request, limit: Duration) -> Result<Command, CallError> {
        let opaque = self.next_opaque.fetch_add(1, Ordering::Relaxed);
        let (sender, answer) = oneshot::channel();
        self.pending.lock().insert(opaque, sender);
        let _pending = PendingCall { peer: self, opaque };
        if !self.post(Outgoing { request, opaque, oneway: false }) {
            return Err(CallError::Unreachable);
        }
        match tokio::time::timeout(limit, answer).await {
            Ok(answer) => answer.map_err(|_| CallError::Unreachable),
            Err(_) => Err(CallError::TimedOut),
        }
    }

    /// Hands an answer of the peer to the call that waits for it.
    pub fn answered(&self, answer: Command) {
        let waiting = self.pending.lock().remove(&answer.opaque);
        match waiting {
            Some(waiting) => drop(waiting.send(answer)),
            None => {
                tracing::debug!(target: "rmq_lite::remoting::peer", peer = %self.address, opaque = answer.opaque, "ignored a response with no pending request");
            }
        }
    }
}

/// Forgets a call when it ends, also if its caller stops waiting.
struct PendingCall<'a> {
    peer: &'a Peer,
    opaque: i32,
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        self.peer.pending.lock().remove(&self.opaque);
    }
}

impl Outbox {
    /// Waits for the next request; `None` once [`Peer::close`] was called and all requests before that are taken.
    pub async fn next(&mut self) -> Option<Outgoing> {
        poll_fn(|context| {
            self.peer.listen(context);
            // Read first, so that no request from before the close is missed.
            let is_to_close = self.peer.is_to_close();
            match self.try_next() {
                None if !is_to_close => Poll::Pending,
                outgoing => Poll::Ready(outgoing),
            }
        })
        .await
    }

    /// Takes the next request if there is one. A task that has called [`Peer::listen`] is woken for a later one.
    #[inline]
    pub(super) fn try_next(&mut self) -> Option<Outgoing> {
        if !self.peer.has_outgoing.load(Ordering::Acquire) {
            return None;
        }
        let mut outbox = self.peer.outbox.lock();
        let outgoing = outbox.requests.pop_front()?;
        outbox.bytes -= outgoing.request.body.len();
        if outbox.requests.is_empty() {
            *outbox = Posted::default();
            self.peer.has_outgoing.store(false, Ordering::Release);
        }
        Some(outgoing)
    }
}

impl Drop for Outbox {
    fn drop(&mut self) {
        // In this order, because a later call is refused, and an earlier one is in `pending` and fails when that is
        // cleared.
        let mut outbox = self.peer.outbox.lock();
        self.peer.is_gone.store(true, Ordering::Release);
        *outbox = Posted::default();
        drop(outbox);
        self.peer.pending.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use rmq_lite_protocol::wire::fields::NoHeader;

    use super::*;

    #[tokio::test]
    async fn abandoned_call_is_forgotten() {
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        let (peer, _outbox) = Peer::make(address, address, Protocol::Remoting, 1, &Clock::new());
        let mut call = Box::pin(peer.call(Request::new(1, &NoHeader), Duration::from_secs(60)));
        assert!(call.as_mut().now_or_never().is_none());
        assert_eq!(peer.pending.lock().len(), 1);
        drop(call);
        assert_eq!(peer.pending.lock().len(), 0);
    }
}
