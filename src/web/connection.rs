//! Accepts HTTP/1.1 connections, bounds what they can hold, and ends them.
//!
//! What a peer can hold is bounded: the time and the bytes of a request's head and of its body, and the time that an
//! answer may wait for a peer that does not read. The number of connections is bounded, too, but slow peers cannot keep
//! others out: when all places are taken, the connection that has waited longest for its peer is closed, and requests
//! in progress never take the last places ([`whole`]), so probes are always answered. An answer without an end, such as
//! that of `/events`, counts as a wait for the peer, so it gives way, too. When the server stops, answers on their way get a
//! short moment, silent connections none. The first byte decides whether a connection speaks TLS. No HTTP/2.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes, HttpBody as _};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::http::header::EXPECT;
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt as _;
use futures_util::future::{Either, ready};
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Sleep;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::lifecycle::Lifecycle;
use crate::remoting::Purpose;
use crate::remoting::tls::{HANDSHAKE, wants_only_http2};
use rmq_lite_admin::Problem;
use rmq_lite_text::{CodedText, coded};
use rmq_lite_tls::{Protocol, ServerTls};

/// Open connections at a time; for a further one another is closed.
const CONNECTIONS_MAX: usize = 256;
/// Requests in progress at a time, probes aside.
const AT_WORK_MAX: usize = CONNECTIONS_MAX - 16;
/// Paths of probes, which are always answered.
const PROBES: [&str; 3] = ["/healthz", "/readyz", "/metrics"];
/// Paths that stay available in plaintext when TLS is enforced.
const PLAINTEXT_PROBES: [&str; 2] = ["/healthz", "/readyz"];
/// Bytes that are looked at to see what a client speaks.
const FIRST_BYTES: usize = 4 << 10;
/// Bytes of a request's head.
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// Header lines of a request.
const HEADERS_MAX: usize = 64;
/// A head of up to so many times these limits is still read, so that the refusal can name the limit; beyond that it is a bare 431.
const HEAD_READ_FACTOR: usize = 4;
/// Time for which the rest of an oversized body is discarded: many clients read no response until they have sent everything.
const DISCARD_LIMIT: Duration = Duration::from_secs(2);
/// Time for a request's head to arrive, counted from the end of the answer before it.
const HEAD_LIMIT: Duration = Duration::from_secs(30);
/// Time for a request's body to arrive as a whole.
const BODY_LIMIT: Duration = Duration::from_secs(10);
/// Bytes of a request's body; only messages that are sent need more than a few hundred.
const BODY_BYTES_MAX: usize = 64 * 1024;
/// The same for a file with which the server is to go on.
const SEED_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Time that an answer waits for a peer that does not read.
const STALL_LIMIT: Duration = Duration::from_secs(10);
/// Time that answers on their way get when the server stops.
const GOODBYE_LIMIT: Duration = Duration::from_millis(150);
/// How the preface of HTTP/2 begins.
const HTTP2: &[u8] = b"PRI ";
/// Pause after the operating system refused to accept, usually for want of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Hears of clients that need another port: which one, and where the client and this port are.
pub(super) type Mistaken = Arc<dyn Fn(Purpose, SocketAddr, u16) + Send + Sync>;

/// Serves `app` on every connection to `socket` until `life` is cancelled.
pub(super) fn serve(socket: TcpListener, app: Router, mistaken: Mistaken, life: &Lifecycle) {
    serve_with(socket, app, mistaken, None, life);
}

/// Like [`serve`], with a server's certificate and TLS mode.
pub(super) fn serve_with(
    socket: TcpListener,
    app: Router,
    mistaken: Mistaken,
    tls: Option<Arc<ServerTls>>,
    life: &Lifecycle,
) {
    let connections = life.clone();
    life.spawn_until_cancelled("console", async move {
        let places = Arc::new(Places::default());
        let mut crowded = false;
        loop {
            let (stream, remote) = match socket.accept().await {
                Ok(accepted) => accepted,
                Err(cause) => {
                    tracing::warn!("the console cannot accept a connection: {cause}");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            let full = places.make_room();
            if full && !crowded {
                tracing::warn!(
                    "the console has reached its limit of {CONNECTIONS_MAX} connections; each new one closes the \
                     connection that has been idle longest"
                );
            }
            crowded = full;
            let Some(place) = places.take() else { continue };
            let _ = stream.set_nodelay(true);
            let Ok(local) = stream.local_addr() else { continue };
            let client = Client { remote, local_port: local.port(), mistaken: mistaken.clone() };
            let (app, tls, token) = (app.clone(), tls.clone(), connections.token());
            connections.spawn("console connection", async move {
                let opening = tokio::time::timeout(HEAD_LIMIT, open(stream, &client, tls.as_deref()));
                let opened = tokio::select! {
                    opened = Box::pin(opening) => opened,
                    () = place.leave.cancelled() => return,
                    () = token.cancelled() => return,
                };
                let Ok(Ok((stream, is_encrypted))) = opened else { return };
                let stream = Patient { stream, stall: None, heard: false, client };
                converse(stream, app, (tls, is_encrypted), Arc::new(place), token.cancelled()).await;
            });
        }
    });
}

/// A connection with or without TLS; a trait object, so that the HTTP server is compiled once.
trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// Performs the TLS handshake if the client begins one, and says whether it did.
async fn open(
    stream: TcpStream,
    client: &Client,
    tls: Option<&ServerTls>,
) -> io::Result<(Box<dyn Stream>, bool)> {
    let Some(tls) = tls else { return Ok((Box::new(stream), false)) };
    let mut first = [0; FIRST_BYTES];
    let length = stream.peek(&mut first).await?;
    if first[0] != HANDSHAKE {
        return Ok((Box::new(stream), false));
    }
    if wants_only_http2(&first[..length]) {
        client.name_stranger(&first[..length]);
        return Err(io::ErrorKind::Unsupported.into());
    }
    let handshake = TlsAcceptor::from(tls.config(Protocol::Http1, client.remote)?).accept(stream);
    let stream = handshake.await.inspect_err(|cause| {
        tls.log_failure(cause, client.remote);
    })?;
    Ok((Box::new(stream), true))
}

/// Where a request comes from.
#[derive(Clone, Copy)]
pub(super) struct Remote(pub(super) SocketAddr);

/// Marks a request that came over TLS. A foreign page cannot use a host that the certificate names for DNS rebinding.
#[derive(Clone)]
pub(super) struct Encrypted(Arc<ServerTls>);

impl Encrypted {
    /// Says whether a request came over TLS, with a certificate for `host`.
    pub(super) fn certifies(request: &Request, host: &str) -> bool {
        request.extensions().get::<Self>().is_some_and(|Self(tls)| tls.names_host(host))
    }
}

/// The connections that are open.
#[derive(Default)]
struct Places {
    state: Mutex<Taken>,
}

#[derive(Default)]
struct Taken {
    places: BTreeMap<u64, State>,
    /// Counts up with every event, so that its numbers tell which one was earlier.
    now: u64,
}

/// What the server knows of one connection.
struct State {
    /// When the server began to wait for the peer: to send a request, to finish it, or to read its answer.
    since: u64,
    /// What the server works on; [`Work::None`] while it waits for the peer.
    work: Work,
    /// Ends the connection.
    leave: CancellationToken,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Work {
    None,
    Probe,
    Other,
}

/// One connection's place; free when it is dropped.
struct Place {
    id: u64,
    places: Arc<Places>,
    leave: CancellationToken,
}

impl Places {
    /// Closes the connection that has waited longest for its peer if all places are taken; says whether they are.
    fn make_room(&self) -> bool {
        let mut state = self.state.lock();
        if state.places.len() < CONNECTIONS_MAX {
            return false;
        }
        let waiting = state.places.iter().filter(|(_, place)| place.work == Work::None);
        if let Some(id) = waiting.min_by_key(|(_, place)| place.since).map(|(id, _)| *id)
            && let Some(place) = state.places.remove(&id)
        {
            place.leave.cancel();
        }
        true
    }

    /// Takes a place if one is free.
    fn take(self: &Arc<Self>) -> Option<Place> {
        let mut state = self.state.lock();
        if state.places.len() >= CONNECTIONS_MAX {
            return None;
        }
        state.now += 1;
        let (id, leave) = (state.now, CancellationToken::new());
        state.places.insert(id, State { since: id, work: Work::None, leave: leave.clone() });
        Some(Place { id, places: self.clone(), leave })
    }
}

impl Place {
    /// Notes what the server works on for this connection; false when too many requests are in progress already.
    fn set(&self, work: Work) -> bool {
        let mut state = self.places.state.lock();
        let busy = || state.places.values().filter(|place| place.work == Work::Other).count();
        if work == Work::Other && busy() >= AT_WORK_MAX {
            return false;
        }
        state.now += 1;
        let since = state.now;
        if let Some(place) = state.places.get_mut(&self.id) {
            (place.since, place.work) = (since, work);
        }
        true
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.places.state.lock().places.remove(&self.id);
    }
}

/// Reads a request's body within its limits before the request is handled, and keeps the last places free for probes.
pub(super) async fn whole(request: Request, next: Next) -> Response {
    let place = request.extensions().get::<Arc<Place>>().cloned();
    let (head, body) = request.into_parts();
    let refuse = |status, detail: CodedText| Problem::new(status, detail).into_response();
    if let Err(problem) = check_head(&head) {
        return problem.into_response();
    }
    let bytes_max = if head.uri.path() == "/api/v1/seed" { SEED_BYTES_MAX } else { BODY_BYTES_MAX };
    let body = match tokio::time::timeout(BODY_LIMIT, read_body(&head, body, bytes_max)).await {
        Ok(Ok(body)) => body,
        Ok(Err(problem)) => return problem.into_response(),
        Err(_) => {
            let detail = coded!(
                "request-body-timeout",
                "the request body did not arrive within {seconds} seconds",
                seconds = BODY_LIMIT.as_secs()
            );
            return refuse(StatusCode::REQUEST_TIMEOUT, detail);
        }
    };
    let work = if PROBES.contains(&head.uri.path()) { Work::Probe } else { Work::Other };
    if place.as_ref().is_some_and(|place| !place.set(work)) {
        let detail = coded!(
            "too-many-http-requests",
            "too many concurrent HTTP requests (the limit is {max}); try again later",
            max = AT_WORK_MAX
        );
        return refuse(StatusCode::SERVICE_UNAVAILABLE, detail);
    }
    let answer = next.run(Request::from_parts(head, Body::from(body))).await;
    if let Some(place) = place {
        place.set(Work::None);
    }
    answer
}

fn check_head(head: &Parts) -> Result<(), Problem> {
    let target_bytes = head.uri.path_and_query().map_or(0, |target| target.as_str().len());
    let header_bytes: usize =
        head.headers.iter().map(|(name, value)| name.as_str().len() + value.len()).sum();
    let detail = if target_bytes + header_bytes > HEAD_BYTES_MAX {
        coded!(
            "request-head-too-large",
            "the request's URL and headers exceed the limit of {max} bytes",
            max = HEAD_BYTES_MAX
        )
    } else if head.headers.len() > HEADERS_MAX {
        coded!("too-many-headers", "the request exceeds the limit of {max} headers", max = HEADERS_MAX)
    } else {
        return Ok(());
    };
    Err(Problem::new(StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE, detail))
}

/// Reads a body of at most `bytes_max` bytes. Nothing is kept of one that announces more.
async fn read_body(head: &Parts, body: Body, bytes_max: usize) -> Result<Bytes, Problem> {
    let too_long = || {
        let detail = if bytes_max == SEED_BYTES_MAX {
            coded!(
                "seed-too-large",
                "the seed file exceeds the HTTP limit of {max} bytes; `rmq-lite start --seed FILE` has no limit",
                max = bytes_max
            )
        } else {
            coded!(
                "request-body-too-large",
                "the request body exceeds the limit of {max} bytes",
                max = bytes_max
            )
        };
        Problem::new(StatusCode::PAYLOAD_TOO_LARGE, detail)
    };
    let announces_more = body.size_hint().lower() > bytes_max as u64;
    if announces_more && head.headers.contains_key(EXPECT) {
        // The client waits for permission to send it.
        return Err(too_long());
    }
    let (mut parts, mut bytes) = (body.into_data_stream(), Vec::new());
    if !announces_more {
        loop {
            match parts.next().await {
                None => return Ok(bytes.into()),
                Some(Ok(part)) if bytes.len() + part.len() <= bytes_max => bytes.extend_from_slice(&part),
                Some(Ok(_)) => break,
                Some(Err(_)) => {
                    let text =
                        coded!("request-body-incomplete", "the request body is incomplete or malformed");
                    return Err(Problem::bad_request(text));
                }
            }
        }
    }
    drop(bytes);
    let discard = async { while let Some(Ok(_)) = parts.next().await {} };
    let _ = tokio::time::timeout(DISCARD_LIMIT, discard).await;
    Err(too_long())
}

/// Answers the requests of one connection until it ends, stalls, has to give up its place, or `cancelled` resolves.
async fn converse(
    stream: Patient,
    app: Router,
    (tls, is_encrypted): (Option<Arc<ServerTls>>, bool),
    place: Arc<Place>,
    cancelled: impl Future<Output = ()>,
) {
    let leave = place.leave.clone();
    let app = TowerToHyperService::new(app);
    let remote = stream.client.remote;
    let encrypted = tls.clone().filter(|_| is_encrypted).map(Encrypted);
    let enforcing = tls.filter(|tls| tls.is_enforcing() && !is_encrypted);
    let answer = service_fn(move |mut request: hyper::Request<hyper::body::Incoming>| {
        if let Some(tls) = enforcing.as_ref().filter(|_| !PLAINTEXT_PROBES.contains(&request.uri().path())) {
            tls.log_plaintext(Protocol::Http1, remote);
            let detail = coded!("tls-required", "this server accepts only TLS connections; use https://");
            return Either::Left(ready(Ok(Problem::bad_request(detail).into_response())));
        }
        request.extensions_mut().insert(place.clone());
        request.extensions_mut().insert(Remote(remote));
        if let Some(encrypted) = encrypted.clone() {
            request.extensions_mut().insert(encrypted);
        }
        Either::Right(app.call(request))
    });
    let io = TokioIo::new(stream);
    let mut connection = pin!(
        http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEAD_LIMIT)
            .max_buf_size(HEAD_READ_FACTOR * HEAD_BYTES_MAX)
            .max_headers(HEAD_READ_FACTOR * HEADERS_MAX)
            .serve_connection(io, answer)
    );
    let ended = tokio::select! {
        ended = connection.as_mut() => ended,
        () = leave.cancelled() => Ok(()),
        () = cancelled => {
            connection.as_mut().graceful_shutdown();
            tokio::time::timeout(GOODBYE_LIMIT, connection).await.unwrap_or(Ok(()))
        }
    };
    if let Err(cause) = ended {
        tracing::debug!("a console connection ended: {cause}");
    }
}

/// A stream whose writes fail when the peer takes nothing for [`STALL_LIMIT`].
struct Patient {
    stream: Box<dyn Stream>,
    stall: Option<Pin<Box<Sleep>>>,
    /// Whether a byte has been read.
    heard: bool,
    client: Client,
}

/// The other end of a connection.
struct Client {
    remote: SocketAddr,
    local_port: u16,
    mistaken: Mistaken,
}

impl Client {
    /// Logs that a client has the wrong port, because the client's own messages say little about it.
    fn name_stranger(&self, first: &[u8]) {
        let (who, wanted) = match first[0] {
            // First byte of a frame's length, which is less than 16 MiB.
            0 => (
                "a remoting client connected to the console port; use the NameServer port",
                Some(Purpose::NameServer),
            ),
            HANDSHAKE if !wants_only_http2(first) => {
                ("a client tried TLS on the console port; use http://, not https://", None)
            }
            _ if first[0] == HANDSHAKE || first.starts_with(HTTP2) => {
                ("a gRPC client connected to the console port; use the gRPC port", Some(Purpose::Grpc))
            }
            _ => return,
        };
        tracing::warn!(peer = %self.remote, "{who}");
        if let Some(wanted) = wanted {
            (self.mistaken)(wanted, self.remote, self.local_port);
        }
    }
}

impl Patient {
    fn watch<T>(&mut self, cx: &mut Context<'_>, written: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if written.is_ready() {
            self.stall = None;
            return written;
        }
        let stall = self.stall.get_or_insert_with(|| Box::pin(tokio::time::sleep(STALL_LIMIT)));
        match stall.as_mut().poll(cx) {
            Poll::Ready(()) => Poll::Ready(Err(io::ErrorKind::TimedOut.into())),
            Poll::Pending => Poll::Pending,
        }
    }
}

impl AsyncRead for Patient {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        if !self.heard
            && let Some(first) = buffer.filled().get(before..).filter(|first| !first.is_empty())
        {
            self.heard = true;
            self.client.name_stranger(first);
        }
        read
    }
}

impl AsyncWrite for Patient {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.watch(cx, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, pieces);
        self.watch(cx, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // A flush that succeeds at once, as every plaintext one does, says nothing about a write that waits.
        let flushed = Pin::new(&mut self.stream).poll_flush(cx);
        if flushed.is_ready() { flushed } else { self.watch(cx, flushed) }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let closed = Pin::new(&mut self.stream).poll_shutdown(cx);
        self.watch(cx, closed)
    }
}

#[cfg(test)]
mod tests {
    use axum::routing::get;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    /// Bytes of an answer that no socket buffer takes as a whole.
    const LARGE: usize = 64 << 20;

    /// An answer that begins and never ends.
    async fn endless() -> Body {
        Body::from_stream(futures_util::stream::pending::<io::Result<Vec<u8>>>())
    }

    async fn served() -> (TcpStream, Lifecycle) {
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        let life = Lifecycle::new();
        let app = Router::new()
            .route("/", get(async || "answer").post(async || "changed"))
            .route("/large", get(async || vec![b'x'; LARGE]));
        let app =
            app.route("/healthz", get(async || "alive")).route("/never", get(std::future::pending::<()>));
        let app = app.route("/endless", get(endless));
        let app = app.layer(axum::middleware::from_fn(whole));
        serve(socket, app, Arc::new(|_, _, _| ()), &life);
        (TcpStream::connect(address).await.unwrap(), life)
    }

    async fn rest(stream: &mut TcpStream) -> usize {
        let mut bytes = Vec::new();
        let _ = stream.read_to_end(&mut bytes).await;
        bytes.len()
    }

    /// A peer that never finishes its request, or sends none after an answer, is disconnected when its time is up. The
    /// clock is paused, so it jumps there as soon as all tasks wait.
    #[tokio::test(start_paused = true)]
    async fn requests_have_a_time_limit() {
        for beginning in ["", "GET / HTTP/1.1\r\nHost: x"] {
            let (mut stream, _life) = served().await;
            stream.write_all(beginning.as_bytes()).await.unwrap();
            assert_eq!(rest(&mut stream).await, 0, "{beginning}");
        }
        let (mut stream, _life) = served().await;
        stream.write_all(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
        let length = rest(&mut stream).await;
        assert!((10..1_000).contains(&length), "one answer, then the end: {length}");
    }

    /// A body that does not arrive in time or is too long is refused; any other is taken.
    #[tokio::test]
    async fn bodies_have_limits() {
        let large = "x".repeat(BODY_BYTES_MAX + 1);
        for (length, body, status) in [(2, "{}", 200), (BODY_BYTES_MAX + 1, &large, 413), (100, "{", 408)] {
            let (mut stream, _life) = served().await;
            let head = format!(
                "POST / HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n"
            );
            stream.write_all(head.as_bytes()).await.unwrap();
            stream.write_all(body.as_bytes()).await.unwrap();
            if status == 408 {
                // The clock jumps to the limit as soon as all tasks wait.
                tokio::time::pause();
            }
            let mut answer = [0; 12];
            stream.read_exact(&mut answer).await.unwrap();
            assert_eq!(answer, format!("HTTP/1.1 {status}").as_bytes());
        }
    }

    /// Peers that send half a request, requests that never finish and answers without an end leave places for probes.
    #[tokio::test]
    async fn slow_peers_keep_nobody_out() {
        let (first, life) = served().await;
        let address = first.peer_addr().unwrap();
        let ask = async |text: &str| {
            let mut stream = TcpStream::connect(address).await.unwrap();
            stream.write_all(text.as_bytes()).await.unwrap();
            stream
        };
        for beginning in [
            "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n{",
            "GET /never HTTP/1.1\r\nHost: x\r\n\r\n",
            "GET /endless HTTP/1.1\r\nHost: x\r\n\r\n",
        ] {
            let mut peers = Vec::new();
            for _ in 0..CONNECTIONS_MAX {
                peers.push(ask(beginning).await);
                let mut probe = ask("GET /healthz HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").await;
                let mut answer = String::new();
                probe.read_to_string(&mut answer).await.unwrap();
                assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("alive"), "{answer}");
            }
        }
        life.stop(Duration::ZERO).await;
    }

    /// A peer that does not read its answer is disconnected.
    #[tokio::test(start_paused = true)]
    async fn answers_wait_only_so_long() {
        let (mut stream, _life) = served().await;
        stream.write_all(b"GET /large HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
        // The peer does not read for twice the limit on the paused clock.
        tokio::time::sleep(2 * STALL_LIMIT).await;
        assert!(rest(&mut stream).await < LARGE);
    }

    /// A RocketMQ client that was given the console's port is named in the log.
    #[tokio::test]
    async fn the_wrong_port() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let writer = std::sync::Mutex::new(log.reopen().unwrap());
        let lines = tracing_subscriber::fmt().with_ansi(false).with_writer(writer).finish();
        let _recording = tracing::subscriber::set_default(lines);
        let (mut stream, _life) = served().await;
        let peer = stream.local_addr().unwrap().to_string();
        stream.write_all(b"\0\0\0\x16\0\0\0\x12{\"code\":105,\"a\":1}").await.unwrap();
        rest(&mut stream).await;
        let log = std::fs::read_to_string(log.path()).unwrap();
        assert!(
            log.contains(&peer) && log.contains("a remoting client connected to the console port"),
            "{log}"
        );
    }

    /// Peers that say nothing or read nothing do not hold up a stop.
    #[tokio::test]
    async fn a_stop_waits_for_nobody() {
        let (mut stream, life) = served().await;
        stream.write_all(b"GET /large HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
        stream.readable().await.unwrap();
        assert!(life.stop(20 * GOODBYE_LIMIT).await);
        assert!(rest(&mut stream).await < LARGE);
    }
}
