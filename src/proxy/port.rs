//! The endpoint's port: HTTP/2, plain or under TLS, perhaps behind a load balancer. Mirrors
//! `ProxyAndTlsProtocolNegotiator`.
//!
//! The first bytes of a connection decide: a PROXY header is read and taken off, a TLS handshake is answered, and a client of
//! another protocol is told what is served here.

use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use rmq_lite_tls::{Protocol, ServerTls};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_util::sync::CancellationToken;
use tonic::codec::CompressionEncoding;
use tonic::server::NamedService;
use tonic::service::Routes;
use tower_service::Service as _;

use super::access::Admitted;
use super::admission::{Rejection, RequestReader, StreamResponse};
use super::batched::Batched;
use super::caller::Ends;
use super::direct::DirectCall;
use super::executor::{InConnection, WithCalls};
use super::health::EndpointHealth;
use super::opening::{Begun, OPENING_LIMIT, first_bytes};
use super::repoll::Repolled;
use super::schema::{DESCRIBED, SEND_BYTES_MAX};
use super::status::Failure;
use super::unfinished::{Counted, PREFIX_BYTES};
use super::unsent::{Answer, Unsent};
use super::v2::messaging_service_server::MessagingServiceServer;
use super::{Proxy, intercept, threads};
use crate::broker::Broker;
use crate::descriptors::Place;
use crate::lifecycle::Lifecycle;
use crate::remoting::Purpose;
use crate::remoting::budget::FrameBudget;
use crate::remoting::tls::{self, HANDSHAKE};

/// Largest list of headers (`GrpcUtil.DEFAULT_MAX_HEADER_LIST_SIZE`).
const HEADER_BYTES_MAX: u32 = 8_192;
/// Calls of one connection at the same time.
const STREAMS_MAX: u32 = 10_000;
/// Bytes that a client may send ahead, for one call and for the connection.
const WINDOW_BYTES: u32 = 1 << 20;
/// After how long without a word a client is asked for one, and how long it may take (`GrpcServerBuilder`).
const KEEP_ALIVE: (Duration, Duration) = (Duration::from_secs(30), Duration::from_secs(20));
/// Time that calls have to end when the server stops.
const GOODBYE: Duration = Duration::from_secs(2);
/// How the preface of HTTP/2 begins.
const HTTP2: &[u8] = b"PRI ";
/// What a client of another protocol is told.
const OTHERS: &str = "this port serves gRPC for RocketMQ 5.x clients; remoting (4.x) clients and mqadmin must use the NameServer port\n";
/// Pause after the system refused a connection, usually for lack of descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The services of an endpoint.
#[derive(Clone)]
struct Services {
    proxy: Arc<Proxy>,
    messaging: MessagingServiceServer<Arc<Proxy>>,
    /// Those that tools use: the description of the services, for grpcurl and its like, and their health. Built by
    /// their first call, because that would take a tenth of the server's start.
    others: Arc<OnceLock<Routes>>,
}

impl Services {
    fn new(proxy: Arc<Proxy>) -> Self {
        let messaging = MessagingServiceServer::new(proxy.clone())
            .max_decoding_message_size(SEND_BYTES_MAX)
            .max_encoding_message_size(usize::MAX)
            .accept_compressed(CompressionEncoding::Gzip);
        Self { others: Arc::default(), proxy, messaging }
    }

    fn others(&self) -> &Routes {
        self.others.get_or_init(|| {
            others(self.proxy.clone()).expect("the build has written the descriptor").prepare()
        })
    }
}

/// What the calls of one connection share.
struct Connection {
    services: Services,
    ends: Ends,
    budget: Arc<FrameBudget>,
    unsent: Arc<Unsent>,
    /// Cancelled to close the connection, as an injected fault may.
    closing: CancellationToken,
}

type Response = http::Response<tonic::body::Body>;

impl Connection {
    /// Serves a call until its broker stops. A call that outlived the broker would keep the store locked against a restart.
    async fn call(&self, head: http::request::Parts, body: Incoming) -> Response {
        let broker = self.services.proxy.broker();
        let stopped = async {
            match &broker {
                Ok(broker) => broker.until_stopped_saving().await,
                Err(_) => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            response = self.serve(&broker, head, body) => response,
            () = stopped => {
                tonic::Status::unavailable("the broker stopped during the call, which may have taken effect").into_http()
            }
        }
    }

    /// Serves a call; those of clients without a search in a table of routes.
    async fn serve(
        &self,
        broker: &Result<Arc<Broker>, Failure>,
        mut head: http::request::Parts,
        body: Incoming,
    ) -> Response {
        let proxy = &self.services.proxy;
        let service = head.uri.path().strip_prefix('/').and_then(|path| path.split_once('/'));
        let service_name = <MessagingServiceServer<Arc<Proxy>> as NamedService>::NAME;
        let name = service.filter(|(service, _)| *service == service_name).map(|(_, name)| name);
        let is_messaging = name.is_some();
        if is_messaging && broker.is_err() && (proxy.broker)().is_some_and(|broker| broker.is_slave()) {
            // The client connects again, and `mqproxy` leads it to the member that leads now.
            self.closing.cancel();
        }
        let method = proxy.schema.method(head.uri.path());
        let admitted = match (broker, name) {
            (Ok(broker), Some(name)) if broker.acl().is_active() => {
                Admitted::new(broker.acl(), name, &head.headers, self.ends).map(Some)
            }
            // A broker that starts while the call is read must not serve it unchecked.
            (Err(failure), Some(_)) => Err(failure.clone()),
            _ => Ok(None),
        };
        let direct = name.and_then(|name| DirectCall::of(name, &head.headers));
        let body = Counted::new(body, self.ends.remote, self.budget.clone());
        let reader = RequestReader::new(proxy.clone(), method, &mut head.headers, body);
        if !method.has_one_request {
            match admitted {
                Ok(admitted) => head.extensions.insert(admitted),
                Err(failure) => return super::telemetry::rejection(failure).into_http(),
            };
            return self.call_with_stream(head, reader, is_messaging).await;
        }
        let (framed, _charge) = match reader.single().await {
            Ok(read) => read,
            Err(Rejection::Grpc(status)) => return status.into_http(),
            Err(Rejection::Failure(failure)) => return intercept::failed(failure),
        };
        let message = || framed.slice(PREFIX_BYTES..);
        let checked = admitted.and_then(|admitted| match (admitted, broker) {
            (Some(admitted), Ok(broker)) => admitted.check(broker, message()),
            _ => Ok(()),
        });
        if let Err(failure) = checked {
            return intercept::rejected(head.uri.path(), message(), failure);
        }
        let intercepted = broker.as_ref().ok().filter(|it| !it.faults().none_ordered() || it.has_listeners());
        match direct.filter(|_| intercepted.is_none()) {
            Some(direct) => direct.serve(proxy, &head.headers, self.ends, message()).await,
            None => self.call_service(head, framed, intercepted.cloned()).await,
        }
    }

    /// Serves a call with one request through the generated service; `intercepted` has faults or records requests. In a
    /// box, or every call would have room for it.
    fn call_service(
        &self,
        mut head: http::request::Parts,
        framed: Bytes,
        intercepted: Option<Arc<Broker>>,
    ) -> BoxFuture<'static, Response> {
        head.extensions.insert(self.ends);
        let (request, mut messaging) =
            (http::Request::from_parts(head, framed), self.services.messaging.clone());
        let Some(broker) = intercepted else {
            return messaging.call(request.map(Body::from)).map(|Ok(response)| response).boxed();
        };
        intercept::call(self.services.proxy.clone(), broker, messaging, request, self.closing.clone()).boxed()
    }

    /// Serves a call with a stream of requests.
    fn call_with_stream(
        &self,
        mut head: http::request::Parts,
        reader: RequestReader,
        is_messaging: bool,
    ) -> BoxFuture<'static, Response> {
        head.extensions.insert(self.ends);
        let (requests, rejected) = reader.stream();
        let request = http::Request::from_parts(head, requests);
        let response = if is_messaging {
            self.services.messaging.clone().call(request)
        } else {
            self.services.others().clone().call(request).boxed()
        };
        response
            .map(|Ok(response)| {
                response.map(|body| tonic::body::Body::new(StreamResponse { body, rejected }))
            })
            .boxed()
    }
}

fn others(proxy: Arc<Proxy>) -> Result<Routes, tonic_reflection::server::Error> {
    let described = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(DESCRIBED)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    Ok(Routes::new(described().build_v1()?)
        .add_service(described().build_v1alpha()?)
        .add_service(tonic_health::pb::health_server::HealthServer::new(EndpointHealth(proxy))))
}

/// Serves an endpoint on a bound socket until its lifecycle is cancelled.
pub fn serve(socket: TcpListener, proxy: Arc<Proxy>) {
    serve_with(socket, proxy, None);
}

/// Like [`serve`], with a server's certificate and TLS mode.
pub(crate) fn serve_with(socket: TcpListener, proxy: Arc<Proxy>, tls: Option<Arc<ServerTls>>) {
    let services = Services::new(proxy.clone());
    let life = proxy.life.clone();
    life.spawn_until_cancelled("accept gRPC", async move {
        loop {
            match socket.accept().await {
                Ok((stream, remote)) => {
                    let Some(place) = Place::take() else { continue };
                    let (caller, services, tls) = (proxy.clone(), services.clone(), tls.clone());
                    let serve = move |stream| async move {
                        if let Err(problem) = connect(&caller, services, tls.as_deref(), stream, remote).await
                        {
                            tracing::debug!(%remote, %problem, "gRPC connection closed");
                        }
                        drop(place);
                    };
                    let spawn = |stream| proxy.life.spawn("gRPC connection", serve(stream));
                    if let Err(problem) = threads::hand_over(stream, spawn) {
                        tracing::warn!(%remote, %problem, "cannot serve a gRPC connection");
                    }
                }
                Err(problem) => {
                    tracing::warn!(%problem, "cannot accept gRPC connections, retrying");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    });
}

async fn connect(
    proxy: &Proxy,
    services: Services,
    server_tls: Option<&ServerTls>,
    mut stream: TcpStream,
    remote: SocketAddr,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let (life, mut ends) = (&proxy.life, Ends::new(remote, stream.local_addr()?));
    // Without trusted proxies, policies ignore every header.
    let is_proxy = |address: IpAddr| {
        proxy.broker().is_ok_and(|broker| {
            let trusted = &broker.acl().settings().trusted_proxies;
            trusted.is_empty() || trusted.iter().any(|network| network.contains(address.to_canonical()))
        })
    };
    let first =
        tokio::time::timeout(OPENING_LIMIT, first_bytes(&mut stream, &mut ends.remote, &is_proxy)).await??;
    match first.first() {
        None => Ok(()),
        // In a box of its own, because connections without TLS need a tenth of the room.
        Some(&HANDSHAKE) => {
            Box::pin(async {
                let config =
                    server_tls.map_or_else(tls_config, |tls| tls.config(Protocol::Http2, ends.remote))?;
                let handshake = TlsAcceptor::from(config).accept(Begun { first, stream });
                let stream = tokio::time::timeout(OPENING_LIMIT, handshake).await?.inspect_err(|cause| {
                    if let Some(tls) = server_tls {
                        tls.log_failure(cause, ends.remote);
                    }
                })?;
                serve_http2(life, services, stream, ends).await
            })
            .await
        }
        Some(_) if HTTP2.starts_with(&first[..first.len().min(HTTP2.len())]) => {
            if let Some(server_tls) = server_tls.filter(|tls| tls.is_enforcing()) {
                server_tls.log_plaintext(Protocol::Http2, ends.remote);
                stream.write_all(&tls::go_away(tls::TLS_REQUIRED)).await?;
                return stream.shutdown().await;
            }
            serve_http2(life, services, Begun { first, stream }, ends).await
        }
        Some(_) => {
            tracing::info!(remote = %ends.remote, "a client connected to the gRPC port without HTTP/2; remoting clients must use the NameServer port");
            if let Ok(broker) = proxy.broker() {
                // The length of a remoting frame begins with a zero.
                let wanted = if first[0] == 0 { Purpose::NameServer } else { Purpose::Console };
                broker.client_mistaken(Purpose::Grpc, wanted, ends.remote, ends.local.port());
            }
            let (length, text) = (OTHERS.len(), OTHERS);
            let answer = format!(
                "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: {length}\r\n\
                 Connection: close\r\n\r\n{text}"
            );
            stream.write_all(answer.as_bytes()).await?;
            stream.shutdown().await
        }
    }
}

/// Returns the configuration of an endpoint without a [`ServerTls`].
fn tls_config() -> io::Result<Arc<ServerConfig>> {
    static CONFIG: OnceLock<Arc<ServerConfig>> = OnceLock::new();
    if let Some(config) = CONFIG.get() {
        return Ok(config.clone());
    }
    let mut config = ServerConfig::clone(&*tls::config()?);
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(CONFIG.get_or_init(|| Arc::new(config)).clone())
}

fn http2_settings(executor: InConnection) -> http2::Builder<InConnection> {
    let mut builder = http2::Builder::new(executor);
    builder
        .timer(TokioTimer::new())
        .auto_date_header(false)
        .keep_alive_interval(KEEP_ALIVE.0)
        .keep_alive_timeout(KEEP_ALIVE.1)
        .max_concurrent_streams(STREAMS_MAX)
        // Calls that expire while the server is paused arrive together with their cancellations. They take no more memory
        // than open calls.
        .max_pending_accept_reset_streams(STREAMS_MAX as usize)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .max_header_list_size(HEADER_BYTES_MAX);
    builder
}

async fn serve_http2<S>(life: &Lifecycle, services: Services, stream: S, ends: Ends) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    // One token per connection covers all reasons to close: polling locks a token, and all threads share the server's.
    let closed = life.token().child_token();
    let budget = FrameBudget::of_process();
    let unsent = Unsent::new(budget.clone(), closed.clone());
    let clock = services.proxy.clock.clone();
    let shared =
        Arc::new(Connection { services, ends, budget, unsent: unsent.clone(), closing: closed.clone() });
    let service = service_fn(move |request: http::Request<Incoming>| {
        let (connection, (head, body)) = (shared.clone(), request.into_parts());
        let call = async move {
            let response = connection.call(head, body).await;
            Ok::<_, Infallible>(response.map(|body| Answer::new(body, connection.unsent.clone())))
        };
        call.boxed()
    });
    // In a box, or the task of a connection would have room for it several times.
    let mut connection = Batched::new(stream, clock, |stream| {
        Repolled::new(WithCalls::new(|executor| {
            Box::pin(http2_settings(executor).serve_connection(TokioIo::new(stream), service))
        }))
    });
    if let Some(ended) = connection.serve_until(closed.cancelled()).await {
        return ended;
    }
    if unsent.is_too_slow() {
        tracing::warn!(peer = %ends.remote, "closed a gRPC connection: the client is not reading its responses");
    } else if life.token().is_cancelled() {
        connection.inner.future.connection.as_mut().graceful_shutdown();
        return tokio::time::timeout(GOODBYE, connection).await.unwrap_or(Ok(()));
    }
    Ok(())
}
