//! Maps request codes to handlers: the one dispatcher of every role.
//!
//! A role builds its [`Routes`] once, a line per code; the handler's argument type decides how the header is decoded. A
//! handler runs in the connection's task and returns at once: either an [`Answer`] or, when it must wait for a message,
//! a disk or a slave, a future that the connection polls beside its socket. A [`Lane`] bounds how many requests of a
//! kind may wait like that, in all and of one connection, as Apache's thread pools do; a further request is refused
//! before its handler runs. A handler that reads a large body does not hold up the other connections of its thread.
//! While faults are ordered the role says first what is to go wrong ([`super::treatment`]).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use bytes::Bytes;
use bytestring::ByteString;
use tokio::sync::Semaphore;

pub use super::answer::{Answer, Outcome, Refusal};
use super::budget::FrameBudget;
use super::foreign::Purpose;
use super::peer::Peer;
use super::treatment::{Ending, Treatment};
use rmq_lite_protocol::wire::code::{LanguageCode, VERSION, request, response};
use rmq_lite_protocol::wire::command::Command;
use rmq_lite_protocol::wire::fields::Header;
use rmq_lite_system::faults::Faults;
use rmq_lite_system::lifecycle::blocking;

/// One request, its header decoded.
pub struct Call<H> {
    /// The typed header.
    pub header: H,
    /// Request code.
    pub code: i32,
    /// The body; empty when there is none.
    pub body: Bytes,
    /// Text that came with the request.
    pub remark: Option<ByteString>,
    /// Whether the sender wants no answer.
    pub oneway: bool,
    /// The connection it came on.
    pub peer: Arc<Peer>,
    /// Version of the sender, an ordinal of `MQVersion`.
    pub version: i32,
    /// Language of the sender.
    pub language: LanguageCode,
}

impl<H> Call<H> {
    /// Makes a call of a handler in this process, for a client that is linked inside it or has no connection.
    pub fn inside(peer: Arc<Peer>, language: LanguageCode, code: i32, header: H) -> Self {
        let (body, version) = (Bytes::new(), VERSION);
        Self { header, code, body, remark: None, oneway: false, peer, version, language }
    }
}

/// A role that serves requests.
pub trait Service: Send + Sync + 'static {
    /// Called when a connection has ended.
    fn disconnected(&self, peer: &Arc<Peer>);

    /// Called with each request before it is served. Returns the time, [`rmq_lite_system::clock::Clock::elapsed_ns`], if the answer is to be
    /// told, too.
    #[inline]
    fn heard(&self, _: &Command, _: &Peer) -> Option<u64> {
        None
    }

    /// Checks access, before faults and routes see the request.
    #[inline]
    #[doc(hidden)]
    fn admit(&self, _: &Command, _: &Peer) -> Result<(), Refusal> {
        Ok(())
    }

    /// Says whether requests with this code form bursts (see `burst.rs`).
    #[inline]
    #[doc(hidden)]
    fn joins_burst(&self, _code: i32) -> bool {
        false
    }

    /// Does the work that the handlers of a burst have left.
    #[doc(hidden)]
    fn end_burst(&self) {}

    /// Called with the answer of a request for which [`Service::heard`] has returned the time; `opaque` is the client's number of it.
    fn answered(&self, _opaque: i32, _heard_ns: u64, _answer: &Answer, _peer: &Peer) {}

    /// Says what ordered faults do to a request. Called only while any are ordered.
    fn treatment(self: &Arc<Self>, _: &Command, _: &Arc<Peer>) -> Treatment {
        Treatment::default()
    }

    /// Called with the code of a request that this role does not serve, unless it belongs to another port.
    #[doc(hidden)]
    fn unsupported(&self, _code: i32, _: &Peer) {}

    /// Called when a peer is refused because it wants what another port is for.
    fn mistaken(&self, _peer: &Peer, _wanted: Purpose) {}
}

/// A group of request codes with one bound on how many may wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Lane {
    /// Sends.
    Write,
    /// Pulls and queries.
    Read,
    /// What clients do beside sending and pulling.
    Client,
    /// Administration, and everything between servers.
    Admin,
}

impl Lane {
    const ALL: [Lane; 4] = [Lane::Write, Lane::Read, Lane::Client, Lane::Admin];

    /// Requests that may wait at once (`sendThreadPoolQueueCapacity` and its like).
    const fn waiting_max(self) -> usize {
        match self {
            Lane::Read => 100_000,
            Lane::Write | Lane::Client | Lane::Admin => 10_000,
        }
    }

    /// Requests of one connection that may wait at once, so that one client cannot take all places. A client keeps one
    /// pull waiting for each of its queues, so thousands are normal.
    const fn waiting_max_of_one(self) -> usize {
        match self {
            Lane::Read => 20_000,
            Lane::Write | Lane::Client | Lane::Admin => 8_000,
        }
    }

    /// Returns the name used in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Lane::Write => "write",
            Lane::Read => "read",
            Lane::Client => "client",
            Lane::Admin => "admin",
        }
    }
}

/// Decodes the header of a request, and serves it.
pub type Handler<S> = Arc<dyn Fn(&Arc<S>, Command, &Arc<Peer>) -> Outcome + Send + Sync>;

/// Length from which on a body may take long to decode. It does not count for sends, whose bodies are messages.
const LARGE_BODY_BYTES: usize = 32 << 10;
/// First byte of a zlib stream: such a body may be a thousand times as long when inflated.
const ZLIB: u8 = 0x78;
/// Requests with large bodies that are served at the same time.
const LARGE_AT_ONCE: usize = 4;

static LARGE: Semaphore = Semaphore::const_new(LARGE_AT_ONCE);

struct Route<S> {
    lane: Lane,
    handler: Handler<S>,
    calls: AtomicU64,
}

/// The request table of one role.
pub struct Routes<S> {
    /// Sorted by code: a search among a hundred is cheaper than hashing.
    table: Vec<(i32, Route<S>)>,
    waiting: [Arc<AtomicUsize>; 4],
    bounds: [Bound; 4],
    /// Bounds what connections keep of requests that have not arrived whole.
    pub(super) unfinished: Arc<FrameBudget>,
    /// Address of the console, for clients that speak HTTP to this port.
    pub(super) console: Option<String>,
    pub(super) tls: Option<Arc<rmq_lite_tls::ServerTls>>,
    pub(super) faults: Faults,
    pub(super) resets_when_killed: bool,
}

/// How many requests of a lane may wait at once.
#[derive(Clone, Copy)]
struct Bound {
    all: usize,
    of_one: usize,
}

impl<S: Send + Sync + 'static> Default for Routes<S> {
    fn default() -> Self {
        Self::new()
    }
}

impl<S: Send + Sync + 'static> Routes<S> {
    /// Makes a table that answers nothing.
    pub fn new() -> Self {
        let bounds =
            Lane::ALL.map(|lane| Bound { all: lane.waiting_max(), of_one: lane.waiting_max_of_one() });
        Self {
            table: Vec::new(),
            waiting: Default::default(),
            bounds,
            unfinished: FrameBudget::of_process(),
            console: None,
            tls: None,
            faults: Faults::default(),
            resets_when_killed: false,
        }
    }

    /// Lets the faults ordered in `faults` strike the requests to this table.
    #[must_use]
    pub fn failing(mut self, faults: Faults) -> Self {
        self.faults = faults;
        self
    }

    /// Has the system reset the connections if the process is killed. Java clients notice that at once; after an ordinary close
    /// they wait for their answers until the time is over, 30 s for a pull.
    #[must_use]
    pub fn resetting_when_killed(mut self) -> Self {
        self.resets_when_killed = true;
        self
    }

    /// Lets at most `all` requests of a lane wait at once, and `of_one` of one connection.
    #[must_use]
    pub fn waiting_at_most(mut self, lane: Lane, all: usize, of_one: usize) -> Self {
        self.bounds[lane as usize] = Bound { all, of_one };
        self
    }

    /// Names the console's address to clients that speak HTTP to this port.
    #[must_use]
    pub fn console_at(mut self, console: Option<String>) -> Self {
        self.console = console;
        self
    }

    /// Applies a server's certificate and TLS mode to the connections that are accepted for this table.
    #[doc(hidden)]
    #[must_use]
    pub fn with_tls(mut self, tls: Arc<rmq_lite_tls::ServerTls>) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Gives the connections of this table a budget of their own for requests that have not arrived whole.
    #[must_use]
    pub fn unfinished_within(mut self, budget: Arc<FrameBudget>) -> Self {
        self.unfinished = budget;
        self
    }

    /// Routes `code` to `handler`.
    ///
    /// # Panics
    /// When the code has a route already: a table is part of the program, not input.
    #[must_use]
    pub fn on<H, F, O>(mut self, code: i32, lane: Lane, handler: F) -> Self
    where
        H: Header,
        F: Fn(&Arc<S>, Call<H>) -> O + Send + Sync + 'static,
        O: Into<Outcome>,
    {
        let handler: Handler<S> = Arc::new(move |state, command, peer| {
            let header = match H::decode(&command.fields) {
                Ok(header) => header,
                Err(cause) => return Outcome::Now(Err(cause.into())),
            };
            let call = Call {
                header,
                oneway: command.is_oneway(),
                code: command.code,
                body: command.body,
                remark: command.remark,
                peer: peer.clone(),
                version: command.version,
                language: command.language,
            };
            handler(state, call).into()
        });
        let route = Route { lane, handler, calls: AtomicU64::new(0) };
        match self.table.binary_search_by_key(&code, |(known, _)| *known) {
            Ok(_) => panic!("request code {code} has two routes"),
            Err(place) => self.table.insert(place, (code, route)),
        }
        self
    }

    /// Lets `around` serve every request that is routed so far; it gets the lane and the handler.
    #[must_use]
    pub fn around(
        mut self,
        around: impl Fn(Lane, &Handler<S>, &Arc<S>, Command, &Arc<Peer>) -> Outcome + Copy + Send + Sync + 'static,
    ) -> Self {
        for (_, route) in &mut self.table {
            let (lane, handler) = (route.lane, route.handler.clone());
            route.handler =
                Arc::new(move |state, command, peer| around(lane, &handler, state, command, peer));
        }
        self
    }

    /// Removes codes from the table, for a port that serves fewer.
    #[must_use]
    pub fn without(mut self, codes: &[i32]) -> Self {
        self.table.retain(|(code, _)| !codes.contains(code));
        self
    }

    /// Returns every routed code with the number of requests so far.
    pub fn calls(&self) -> impl Iterator<Item = (i32, Lane, u64)> + '_ {
        self.table.iter().map(|(code, route)| (*code, route.lane, route.calls.load(Ordering::Relaxed)))
    }

    /// Returns how many requests of each lane wait now.
    pub fn waiting(&self) -> impl Iterator<Item = (Lane, usize)> + '_ {
        Lane::ALL.into_iter().map(|lane| (lane, self.waiting[lane as usize].load(Ordering::Relaxed)))
    }

    /// Answers one request, now or later.
    pub fn serve(&self, state: &Arc<S>, command: Command, peer: &Arc<Peer>) -> Outcome {
        let code = command.code;
        let Ok(place) = self.table.binary_search_by_key(&code, |(known, _)| *known) else {
            tracing::debug!(target: "rmq_lite::remoting::routes", code, name = request::name(code), peer = %peer.address(), "request code not supported");
            return Outcome::Now(Err(unsupported(code)));
        };
        let route = &self.table[place].1;
        route.calls.fetch_add(1, Ordering::Relaxed);
        // Checked before the handler runs: a client sends a refused message again, so it must not have been stored.
        // Places are counted only when they are taken, so requests served at the same time may exceed the bound by a
        // few.
        let lane = route.lane;
        let (count, bound) = (&self.waiting[lane as usize], self.bounds[lane as usize]);
        if peer.waiting[lane as usize].load(Ordering::Relaxed) >= bound.of_one {
            return Outcome::Now(Err(busy(lane, "requests from this connection", bound.of_one)));
        }
        if count.load(Ordering::Relaxed) >= bound.all {
            return Outcome::Now(Err(busy(lane, "requests", bound.all)));
        }
        let is_large = command.body.len() >= LARGE_BODY_BYTES || command.body.first() == Some(&ZLIB);
        let outcome = if is_large && lane != Lane::Write {
            aside(&route.handler, state, command, peer)
        } else {
            (route.handler)(state, command, peer)
        };
        match outcome {
            Outcome::Later(future) => {
                let place = WaitingPlace::take(count, lane, peer);
                Outcome::later(async move {
                    let _place = place;
                    future.await
                })
            }
            now @ Outcome::Now(_) => now,
        }
    }
}

impl<S: Service> Routes<S> {
    /// Serves a request while faults are ordered; also returns what follows.
    #[cold]
    pub(super) fn serve_badly(
        &self,
        state: &Arc<S>,
        command: Command,
        peer: &Arc<Peer>,
    ) -> (Outcome, Ending) {
        let Treatment { instead, repeats, delay, ending } = state.treatment(&command, peer);
        let mut outcome = if let Some(answer) = instead {
            Outcome::Now(answer)
        } else {
            for _ in 0..repeats {
                // Whoever repeats a request has given up waiting for the former answer.
                drop(self.serve(state, command.clone(), peer));
            }
            self.serve(state, command, peer)
        };
        if !delay.is_zero() {
            outcome = outcome.after(tokio::time::sleep(delay));
        }
        (outcome, ending)
    }
}

/// Serves a request that may take long, while another thread serves the other connections of this one. When
/// [`LARGE_AT_ONCE`] such requests run already it waits, and later requests of the same peer may be served first.
#[cold]
fn aside<S: Send + Sync + 'static>(
    handler: &Handler<S>,
    state: &Arc<S>,
    command: Command,
    peer: &Arc<Peer>,
) -> Outcome {
    if let Ok(_place) = LARGE.try_acquire() {
        return blocking(|| handler(state, command, peer));
    }
    let (handler, state, peer) = (handler.clone(), state.clone(), peer.clone());
    Outcome::later(async move {
        let place = LARGE.acquire().await;
        let outcome = blocking(|| handler(&state, command, &peer));
        drop(place);
        outcome.answer().await
    })
}

/// Refuses a request whose lane is full, as `NettyRemotingAbstract.processRequestCommand` does when a thread pool is
/// full.
#[cold]
fn busy(lane: Lane, whose: &str, most: usize) -> Refusal {
    let lane = lane.name();
    let remark = format!(
        "[OVERLOAD]system busy, start flow control for a while: the limit of {most} {whose} queued in \
         the {lane} lane is reached"
    );
    Refusal::new(response::SYSTEM_BUSY, remark)
}

/// Refuses a code without a route (`NettyRemotingAbstract.processRequestCommand`).
pub fn unsupported(code: i32) -> Refusal {
    Refusal::new(response::REQUEST_CODE_NOT_SUPPORTED, format!(" request type {code} not supported"))
}

/// A place among the waiting requests of a lane and of a connection; given back when dropped.
struct WaitingPlace {
    all: Arc<AtomicUsize>,
    lane: Lane,
    peer: Arc<Peer>,
}

impl WaitingPlace {
    fn take(all: &Arc<AtomicUsize>, lane: Lane, peer: &Arc<Peer>) -> Self {
        all.fetch_add(1, Ordering::Relaxed);
        peer.waiting[lane as usize].fetch_add(1, Ordering::Relaxed);
        Self { all: all.clone(), lane, peer: peer.clone() }
    }
}

impl Drop for WaitingPlace {
    fn drop(&mut self) {
        self.all.fetch_sub(1, Ordering::Relaxed);
        self.peer.waiting[self.lane as usize].fetch_sub(1, Ordering::Relaxed);
    }
}
