//! One connection: reads its frames, runs their handlers, and writes the answers and our own requests.
//!
//! One task serves the connection. Frames that arrive in one read are decoded, executed and answered together, with one
//! vectored write for all their answers; a body that is a slice of a mapped file is written without being copied. A
//! connection may begin with a load balancer's header ([`super::forwarded`]) and may speak TLS ([`super::tls`]). Once a
//! few MiB of answers wait for a peer, no further request of it is served and none of ours is added, which bounds the
//! memory that a peer which does not read can take. An idle connection holds no buffers. Mirrors the pipeline that
//! `NettyRemotingServer` builds per channel.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use smallvec::SmallVec;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::budget::Share;
use super::burst::Burst;
use super::delivery::{DeliveryOrder, yield_to_consumer};
use super::foreign::{Foreign, Purpose};
use super::forwarded::{self, Beginning};
#[doc(hidden)] // the first release exported them here
pub use super::peer::{CallError, Peer};
use super::peer::{OUTBOX_BYTES_MAX, Outbox, Outgoing};
use super::routes::{Answer, Outcome, Routes, Service};
use super::tls::{self, Tls};
use super::treatment::Ending;
use rmq_lite_protocol::wire::DecodeError;
use rmq_lite_protocol::wire::code::response;
use rmq_lite_protocol::wire::command::{Body, Command, FRAME_BYTES_MAX, Reply, frame_length};
use rmq_lite_system::clock::Clock;
use rmq_lite_system::lifecycle::blocking;
use rmq_lite_tls::Protocol;

/// Size of the first read; a peer that fills it gets a larger buffer.
const READ_BYTES_MIN: usize = 4 * 1024;
/// Size of a read from a busy peer.
const READ_BYTES: usize = 128 * 1024;
/// Most room for a large frame, as a multiple of what has arrived of it.
const FRAME_GROWTH: usize = 4;
/// Bodies up to this size are copied behind their header; larger ones are written from where they are.
const COPY_BYTES_MAX: usize = 1024;
/// Bytes of answers that may wait for one peer; beyond that no further request of it is served.
pub(super) const ANSWER_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Longest remark; a longer one is cut, because with a text of the peer in it the header could be longer than its
/// length field can say.
const REMARK_BYTES_MAX: usize = 32 * 1024;
/// Room for encoded answers that a connection keeps between writes.
const TAIL_BYTES_KEPT: usize = 64 * 1024;
/// Pieces handed to one vectored write (the kernel's `UIO_MAXIOV`).
const WRITE_PIECES_MAX: usize = 1024;
/// Requests that wait when a connection ends, from which on dropping them would hold up others.
const MANY_WAITING: usize = 256;
/// Largest plaintext request that is read to tell its sender that TLS is enforced.
const REJECTED_BYTES_MAX: usize = 64 * 1024;
/// Time that a peer gets to take its last answers when the server stops.
const GOODBYE: Duration = Duration::from_secs(3);

/// The task of one connection.
pub struct Connection<S> {
    stream: TcpStream,
    peer: Arc<Peer>,
    routes: Arc<Routes<S>>,
    state: Arc<S>,
    clock: Clock,
    outbox: Outbox,
    waiting: FuturesUnordered<PendingAnswer>,
    read: BytesMut,
    read_bytes: usize,
    /// Counts the bytes that are read but not served.
    share: Share,
    write: WriteQueue,
    /// Whether a large write has happened since the last rest, so that the write buffer is worth keeping.
    is_busy: bool,
    /// Whether nothing has been handled yet, so that the first bytes may be a load balancer's header or TLS.
    fresh: bool,
    /// Whether a load balancer's header has been read. A second one could be the client's own.
    is_forwarded: bool,
    tls: Option<Box<Tls>>,
    /// Tells the owner of a connection that we opened why TLS ended it.
    tls_failure: Option<Arc<OnceLock<String>>>,
}

type PendingAnswer = Pin<Box<dyn Future<Output = (RequestHead, Answer)> + Send>>;

/// The parts of a request that its answer needs.
#[derive(Clone, Copy)]
struct RequestHead {
    code: i32,
    opaque: i32,
    /// When it came, if its answer is to be told.
    heard_ns: Option<u64>,
    ending: Ending,
}

/// Makes the two sides of a connection: the peer that handlers hold, and the task that serves it.
///
/// While `answer_bytes_max` bytes or more wait to be written nothing is read, and requests of ours stay in the outbox,
/// which refuses more once it is full. A connection that we opened has no such limit: it writes only what we ask for,
/// and must go on reading the answers.
pub fn open<S: Service>(
    stream: TcpStream,
    address: SocketAddr,
    routes: Arc<Routes<S>>,
    state: Arc<S>,
    clock: Clock,
    answer_bytes_max: usize,
) -> io::Result<(Arc<Peer>, Connection<S>)> {
    stream.set_nodelay(true)?;
    if routes.resets_when_killed {
        stream.set_zero_linger()?;
    }
    // A connection without a limit on what it writes has none on our requests either.
    let outbox_bytes_max = if answer_bytes_max == usize::MAX { usize::MAX } else { OUTBOX_BYTES_MAX };
    let (peer, outbox) = Peer::new(address, stream.local_addr()?, outbox_bytes_max, &clock);
    let connection = Connection {
        stream,
        peer: peer.clone(),
        routes,
        state,
        clock,
        outbox,
        waiting: FuturesUnordered::new(),
        read: BytesMut::new(),
        read_bytes: READ_BYTES_MIN,
        share: Share::default(),
        write: WriteQueue::new(answer_bytes_max),
        is_busy: false,
        fresh: false,
        is_forwarded: false,
        tls: None,
        tls_failure: None,
    };
    Ok((peer, connection))
}

/// What woke a connection.
enum Event {
    /// So many bytes came; none when the peer is gone.
    Read(usize),
    Writable,
    Answered(RequestHead, Answer),
    Outgoing(Outgoing),
    Rest,
    Stop,
}

impl<S: Service> Connection<S> {
    /// Lets an accepted connection begin with the PROXY protocol, TLS, or both, and bounds what it keeps of requests
    /// that have not arrived whole.
    #[must_use]
    pub fn accepted(mut self) -> Self {
        self.fresh = true;
        self.share = Share::of(self.routes.unfinished.clone());
        self
    }

    /// Continues the TLS session of a connection that we opened.
    pub(super) fn encrypted(
        mut self,
        session: rustls::ClientConnection,
        failure: Arc<OnceLock<String>>,
    ) -> Self {
        (self.tls, self.tls_failure) = (Some(Tls::connected(session)), Some(failure));
        self
    }

    /// Serves the peer until it goes, breaks the protocol, or is closed.
    #[allow(
        clippy::manual_async_fn,
        reason = "the future of an `async fn` would have room for the connection twice"
    )]
    pub fn run(mut self) -> impl Future<Output = ()> {
        async move {
            let end = self.serve().await;
            self.finish(end);
        }
    }

    fn finish(&mut self, end: io::Result<()>) {
        if self.routes.resets_when_killed {
            // A reset would drop the last answers.
            #[allow(deprecated, reason = "only a close that lingers blocks")]
            let _ = self.stream.set_linger(None);
        }
        if self.waiting.len() >= MANY_WAITING {
            blocking(|| self.waiting.clear());
        }
        if let Err(cause) = end
            && !self.report_tls_failure(&cause)
        {
            if cause.kind() == io::ErrorKind::InvalidData {
                tracing::warn!(target: "rmq_lite::remoting::connection", peer = %self.peer.address(), "connection closed: {cause}");
            } else {
                tracing::debug!(target: "rmq_lite::remoting::connection", peer = %self.peer.address(), "connection closed: {cause}");
            }
        }
    }

    /// Passes an error on if TLS caused it, and says whether it did.
    fn report_tls_failure(&self, cause: &io::Error) -> bool {
        match (&self.tls_failure, &self.routes.tls) {
            (Some(failure), _) => rmq_lite_tls::explain(cause).is_some_and(|text| failure.set(text).is_ok()),
            (None, Some(server)) => server.log_failure(cause, self.peer.address()),
            (None, None) => false,
        }
    }

    async fn serve(&mut self) -> io::Result<()> {
        // Set once writing has failed. Requests that the peer sent before it went still count: consumers commit their
        // last offsets one way and close at once.
        let mut deaf = None;
        let mut order = DeliveryOrder::new(self.clock.clone());
        loop {
            self.share.keep(self.read.len(), &self.peer).map_err(invalid)?;
            let event = poll_fn(|context| self.poll_next(context)).await?;
            if !matches!(event, Event::Rest | Event::Stop) {
                self.peer.active(self.clock.liveness_ms());
            }
            match event {
                Event::Read(0) if self.read.is_empty() => return deaf.map_or(Ok(()), Err),
                Event::Read(0) => return Err(invalid("the peer disconnected in the middle of a frame")),
                Event::Read(_) | Event::Writable => {}
                Event::Answered(asked, answer) => self.answer(asked, answer)?,
                Event::Outgoing(outgoing) => self.send(&outgoing),
                Event::Rest => self.rest(),
                Event::Stop => {
                    // A connection closed for its incomplete request gets no time for last answers.
                    self.share.keep(self.read.len(), &self.peer).map_err(invalid)?;
                    // In a box, or every connection would have room for it.
                    return Box::pin(self.say_goodbye()).await;
                }
            }
            if self.fresh && !self.read.is_empty() && !self.begin()? {
                continue;
            }
            loop {
                let (served, consumer_goes_first) = order.watch(|| self.serve_frames());
                served?;
                if consumer_goes_first && self.wants_write() {
                    yield_to_consumer().await;
                }
                // `poll_next` prefers reading, so a peer that never stops sending would hold up ready answers and our
                // own requests if they were taken only there.
                while !self.waiting.is_empty()
                    && let Some(Some((asked, answer))) = self.waiting.next().now_or_never()
                {
                    self.answer(asked, answer)?;
                }
                // Requests that find no room stay in the outbox, which refuses more once a peer that does not read has
                // filled it.
                while !self.write.is_full()
                    && let Some(outgoing) = self.outbox.try_next()
                {
                    self.send(&outgoing);
                }
                if self.wants_write()
                    && deaf.is_none()
                    && let Err(cause) = self.write_now()
                {
                    deaf = Some(cause);
                }
                if deaf.is_some() {
                    self.write.clear();
                }
                // Frames may have been left because the write queue was full, and no further read would wake this task
                // for them.
                if self.write.is_full() || !self.has_frame()? {
                    break;
                }
            }
        }
    }

    /// Says whether something waits for the socket.
    fn wants_write(&self) -> bool {
        !self.write.is_empty() || self.tls.as_ref().is_some_and(|tls| tls.wants_write())
    }

    /// Writes what the socket takes now.
    fn write_now(&mut self) -> io::Result<()> {
        if let Some(tls) = &mut self.tls {
            tls.flush(&self.stream)?;
        }
        self.is_busy |= !self.write.is_small();
        self.write.write_to(&self.stream, self.tls.as_deref_mut())?;
        if self.is_busy {
            self.peer.holds_buffers();
        } else {
            self.write.release();
        }
        Ok(())
    }

    /// Handles the first bytes: removes a load balancer's header, and begins TLS if the peer does. Returns false while
    /// more bytes are needed to decide.
    fn begin(&mut self) -> io::Result<bool> {
        match forwarded::beginning(&self.read) {
            Beginning::Incomplete => return Ok(false),
            Beginning::Broken => return Err(invalid("malformed PROXY protocol header")),
            Beginning::Header(..) if self.is_forwarded => {
                return Err(invalid("more than one PROXY protocol header"));
            }
            Beginning::Header(length, source) => {
                self.is_forwarded = true;
                self.read.advance(length);
                if let Some(source) = source {
                    tracing::debug!(target: "rmq_lite::remoting::connection", peer = %self.peer.address(), %source, "connection forwarded by a load balancer");
                    self.peer.forwarded_for(source);
                }
            }
            Beginning::Plain => {}
        }
        match self.read.first() {
            None => return Ok(false),
            Some(&tls::HANDSHAKE) => {
                if tls::wants_only_http2(&self.read) {
                    self.state.mistaken(&self.peer, Purpose::Grpc);
                }
                let config = match &self.routes.tls {
                    Some(server) => server.config(Protocol::Remoting, self.peer.address())?,
                    None => tls::config()?,
                };
                self.tls = Some(Tls::accept(config, &self.read.split(), &self.stream)?);
            }
            Some(_) if self.routes.tls.as_ref().is_some_and(|server| server.is_enforcing()) => {
                return self.reject_plaintext().map(|()| false);
            }
            Some(_) => {}
        }
        self.fresh = false;
        Ok(true)
    }

    /// Responds to the first request without executing it, and fails to close the connection. Succeeds only while that request
    /// is incomplete.
    #[cold]
    fn reject_plaintext(&mut self) -> io::Result<()> {
        let length = frame_length(&self.read, FRAME_BYTES_MAX).map_err(|cause| self.no_frame(cause))?;
        let Some(length) = length else { return Ok(()) };
        if length <= REJECTED_BYTES_MAX {
            if self.read.len() < length {
                return Ok(());
            }
            let command = Command::decode(self.read.split_to(length)).ok();
            if let Some(request) = command.filter(|it| !it.is_response() && !it.is_oneway()) {
                self.write.reply(
                    request.opaque,
                    Reply::with_code(response::SYSTEM_ERROR).remark(tls::TLS_REQUIRED),
                );
            }
        }
        if let Some(server) = &self.routes.tls {
            server.log_plaintext(Protocol::Remoting, self.peer.address());
        }
        self.write_now()?;
        Err(io::Error::new(io::ErrorKind::PermissionDenied, "TLS is enforced"))
    }

    /// Answers a client of another protocol in that protocol, as far as the socket takes it at once; returns why the
    /// connection is closed.
    #[cold]
    fn no_frame(&mut self, cause: DecodeError) -> io::Error {
        let Some(foreign) = Foreign::of(&self.read) else { return invalid(cause) };
        self.state.mistaken(&self.peer, foreign.purpose());
        self.write.tail.extend_from_slice(&foreign.answer(self.routes.console.as_deref()));
        // A peer that is gone already misses nothing but this answer.
        let _ = self.write_now();
        invalid(foreign)
    }

    /// Says whether a whole frame waits to be served.
    fn has_frame(&self) -> io::Result<bool> {
        let length = frame_length(&self.read, FRAME_BYTES_MAX).map_err(invalid)?;
        Ok(length.is_some_and(|length| self.read.len() >= length))
    }

    /// Waits for whatever comes first.
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Event>> {
        self.peer.listen(context);
        if !self.write.is_full()
            && let Poll::Ready(read) = self.poll_read(context)
        {
            return Poll::Ready(read.map(Event::Read));
        }
        if self.wants_write()
            && let Poll::Ready(writable) = self.stream.poll_write_ready(context)
        {
            return Poll::Ready(writable.map(|()| Event::Writable));
        }
        if !self.waiting.is_empty()
            && let Poll::Ready(Some((asked, answer))) = self.waiting.poll_next_unpin(context)
        {
            return Poll::Ready(Ok(Event::Answered(asked, answer)));
        }
        if !self.write.is_full()
            && let Some(outgoing) = self.outbox.try_next()
        {
            return Poll::Ready(Ok(Event::Outgoing(outgoing)));
        }
        // Last, so that what a peer has sent is served before its connection ends.
        if self.peer.is_to_close() {
            return Poll::Ready(Ok(Event::Stop));
        }
        if self.peer.is_to_rest() {
            return Poll::Ready(Ok(Event::Rest));
        }
        Poll::Pending
    }

    /// Reads once and returns how many bytes came; no buffer is held while there is nothing to read.
    fn poll_read(&mut self, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        if let Some(tls) = &mut self.tls {
            return tls.poll_read(&self.stream, context, &mut self.read);
        }
        std::task::ready!(self.stream.poll_read_ready(context))?;
        if self.read.capacity() - self.read.len() < READ_BYTES_MIN {
            self.read.reserve(self.read_bytes);
        }
        let room = self.read.capacity() - self.read.len();
        let Poll::Ready(got) = pin!(self.stream.read_buf(&mut self.read)).poll(context)? else {
            self.release_read_buffer();
            return Poll::Pending;
        };
        if got == room {
            self.read_bytes = READ_BYTES;
        }
        Poll::Ready(Ok(got))
    }

    /// Serves the whole frames that have been read, as long as their answers find room.
    fn serve_frames(&mut self) -> io::Result<()> {
        let mut burst = None;
        while !self.write.is_full() {
            let length = frame_length(&self.read, FRAME_BYTES_MAX).map_err(|cause| {
                burst = None;
                self.no_frame(cause)
            })?;
            let Some(length) = length else { break };
            let read = self.read.len();
            if read < length {
                // A large frame gets room for its rest, but at most a few times what has arrived, so that an announced
                // length takes no memory.
                if self.read.capacity() - read < READ_BYTES_MIN {
                    self.read.reserve((length - read).min(read.max(READ_BYTES_MIN) * FRAME_GROWTH));
                }
                break;
            }
            let frame = self.read.split_to(length);
            self.share.frame_done();
            self.serve_frame(Command::decode(frame).map_err(invalid)?, &mut burst)?;
        }
        self.release_read_buffer();
        Ok(())
    }

    /// Frees an empty read buffer: a small one now, a large one when the connection rests.
    fn release_read_buffer(&mut self) {
        if self.read.is_empty() {
            if self.read_bytes == READ_BYTES_MIN {
                self.read = BytesMut::new();
            } else {
                // Allocating such a buffer for every read would cost more than the requests in it.
                self.peer.holds_buffers();
            }
        }
    }

    fn serve_frame(&mut self, command: Command, burst: &mut Option<Burst<S>>) -> io::Result<()> {
        let has_faults = !self.routes.faults.none_ordered();
        if has_faults || command.is_response() || !self.state.joins_burst(command.code) {
            *burst = None;
        } else if burst.is_none() && !self.read.is_empty() {
            *burst = Some(Burst::begin(&self.state, &self.peer));
        }
        if command.is_response() {
            self.peer.answered(command);
            return Ok(());
        }
        let heard_ns = self.state.heard(&command, &self.peer);
        let ending = if command.is_oneway() { Ending::Silence } else { Ending::Answer };
        let mut asked = RequestHead { code: command.code, opaque: command.opaque, heard_ns, ending };
        let outcome = if let Err(refusal) = self.state.admit(&command, &self.peer) {
            Outcome::Now(Err(refusal))
        } else if !has_faults {
            self.routes.serve(&self.state, command, &self.peer)
        } else {
            let (outcome, ending) = self.routes.serve_badly(&self.state, command, &self.peer);
            asked.ending = asked.ending.max(ending);
            outcome
        };
        match outcome {
            Outcome::Now(answer) => self.answer(asked, answer)?,
            Outcome::Later(future) => {
                self.waiting.push(Box::pin(async move { (asked, future.await) }));
            }
        }
        Ok(())
    }

    /// Answers a request, unless something else follows it; the error closes the connection.
    fn answer(&mut self, asked: RequestHead, answer: Answer) -> io::Result<()> {
        if let Some(heard_ns) = asked.heard_ns {
            self.state.answered(asked.opaque, heard_ns, &answer, &self.peer);
        }
        if answer.as_ref().is_err_and(|refusal| refusal.code == response::REQUEST_CODE_NOT_SUPPORTED)
            && Purpose::of_request(asked.code).is_none()
        {
            self.state.unsupported(asked.code, &self.peer);
        }
        match asked.ending {
            Ending::Answer => {}
            Ending::Silence => {
                if let Err(refusal) = answer {
                    tracing::debug!(target: "rmq_lite::remoting::connection", peer = %self.peer.address(), code = refusal.code, "error response not sent: {}", refusal.remark);
                }
                return Ok(());
            }
            Ending::Close => {
                // Former answers are not to be lost with this one.
                let _ = self.write_now();
                return Err(io::Error::new(io::ErrorKind::ConnectionAborted, "injected fault"));
            }
        }
        let mut reply = answer.unwrap_or_else(|refusal| {
            if refusal.code == response::REQUEST_CODE_NOT_SUPPORTED
                && let Some(purpose) = Purpose::of_request(asked.code)
            {
                self.state.mistaken(&self.peer, purpose);
            }
            Reply::with_code(refusal.code).remark(refusal.remark)
        });
        if let Some(remark) = &mut reply.remark
            && remark.len() > REMARK_BYTES_MAX
        {
            let end = remark.floor_char_boundary(REMARK_BYTES_MAX);
            *remark = format!("{}… ({} bytes)", &remark[..end], remark.len()).into();
        }
        self.write.reply(asked.opaque, reply);
        Ok(())
    }

    fn send(&mut self, outgoing: &Outgoing) {
        outgoing.request.encode(outgoing.opaque, outgoing.oneway, &mut self.write.tail);
    }

    /// Frees the buffers of an idle connection.
    fn rest(&mut self) {
        if self.read.is_empty() {
            self.read = BytesMut::new();
            self.read_bytes = READ_BYTES_MIN;
        }
        self.is_busy = false;
        self.write.release();
    }

    /// Writes the answers that become ready within [`GOODBYE`], and closes.
    async fn say_goodbye(&mut self) -> io::Result<()> {
        let last = async {
            while let Some((asked, answer)) = self.waiting.next().await {
                self.answer(asked, answer)?;
            }
            while self.wants_write() {
                self.stream.writable().await?;
                self.write_now()?;
            }
            if let Some(tls) = &mut self.tls {
                tls.close(&self.stream)?;
            }
            self.stream.shutdown().await
        };
        tokio::time::timeout(GOODBYE, last).await.unwrap_or(Ok(()))
    }
}

fn invalid(cause: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, cause)
}

/// Answers that wait to be written: finished pieces, then the bytes being encoded.
struct WriteQueue {
    pieces: VecDeque<Bytes>,
    pieces_bytes: usize,
    tail: BytesMut,
    bytes_max: usize,
}

impl WriteQueue {
    fn new(bytes_max: usize) -> Self {
        Self { pieces: VecDeque::new(), pieces_bytes: 0, tail: BytesMut::new(), bytes_max }
    }

    fn is_empty(&self) -> bool {
        self.pieces.is_empty() && self.tail.is_empty()
    }

    fn is_small(&self) -> bool {
        self.pieces.is_empty() && self.tail.len() <= COPY_BYTES_MAX
    }

    /// Frees the buffers if nothing waits in them.
    fn release(&mut self) {
        if self.is_empty() {
            (self.pieces, self.tail) = (VecDeque::new(), BytesMut::new());
        }
    }

    /// Says whether no further request of this peer may be served for now.
    fn is_full(&self) -> bool {
        self.pieces_bytes + self.tail.len() >= self.bytes_max
    }

    fn clear(&mut self) {
        self.pieces.clear();
        self.pieces_bytes = 0;
        self.tail.clear();
    }

    fn reply(&mut self, opaque: i32, reply: Reply) {
        reply.encode_head(opaque, &mut self.tail);
        match reply.body {
            Body::Empty => {}
            Body::One(piece) => self.body(piece),
            Body::Many(pieces) => pieces.into_iter().for_each(|piece| self.body(piece)),
        }
    }

    fn body(&mut self, piece: Bytes) {
        if piece.len() <= COPY_BYTES_MAX {
            self.tail.extend_from_slice(&piece);
        } else {
            if !self.tail.is_empty() {
                let head = self.tail.split().freeze();
                self.pieces_bytes += head.len();
                self.pieces.push_back(head);
            }
            self.pieces_bytes += piece.len();
            self.pieces.push_back(piece);
        }
    }

    /// Writes what the socket takes now, and comes back when it takes no more.
    fn write_to(&mut self, stream: &TcpStream, mut tls: Option<&mut Tls>) -> io::Result<()> {
        while !self.is_empty() {
            let wrote = if let Some(tls) = &mut tls {
                tls.try_write(stream, self.pieces.front().map_or(&self.tail[..], |piece| &piece[..]))
            } else if self.pieces.is_empty() {
                stream.try_write(&self.tail)
            } else {
                let pieces = self.pieces.iter().map(|piece| &piece[..]).chain([&self.tail[..]]);
                let slices: SmallVec<[_; 64]> = pieces.take(WRITE_PIECES_MAX).map(IoSlice::new).collect();
                stream.try_write_vectored(&slices)
            };
            match wrote {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => self.advance(written),
                Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => return Ok(()),
                Err(cause) => return Err(cause),
            }
        }
        if self.tail.capacity() <= TAIL_BYTES_KEPT {
            self.tail.clear();
        } else {
            self.tail = BytesMut::new();
        }
        Ok(())
    }

    fn advance(&mut self, mut written: usize) {
        while let Some(piece) = self.pieces.front_mut() {
            let step = written.min(piece.len());
            piece.advance(step);
            self.pieces_bytes -= step;
            written -= step;
            if !piece.is_empty() {
                return;
            }
            self.pieces.pop_front();
        }
        self.tail.advance(written);
    }
}
