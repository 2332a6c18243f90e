//! Serves a gRPC connection: chooses the masters for each call.
//!
//! | Call | Goes to |
//! |---|---|
//! | QueryRoute, QueryAssignment | all masters of the topic; the queues are merged |
//! | SendMessage | the master of the message group or lite topic; otherwise round robin |
//! | ReceiveMessage | the master that the queue names |
//! | AckMessage, ChangeInvisibleDuration, ForwardMessageToDeadLetterQueue, RecallMessage | the master that the handle names |
//! | SyncLiteSubscription | all masters of the topic |
//! | Telemetry, Heartbeat, NotifyClientTermination, EndTransaction | all masters |
//! | anything else, and a request that cannot be read | the first master |

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use http::{HeaderName, HeaderValue, Request, Response};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rmq_lite_remoting::budget::{FrameBudget, Share};
use rmq_lite_system::lifecycle::Lifecycle;

use self::call::{Body, Call, Failure, Outcome};
use self::links::{KEEP_ALIVE, Links, WINDOW_BYTES};
use self::session::Sessions;
use crate::masters::Masters;
use crate::origin::Origin;
use crate::topics::Topics;
use crate::{Closer, Stream};

mod batch;
mod broadcast;
mod call;
mod consume;
mod links;
mod produce;
mod protobuf;
mod route;
mod session;
mod telemetry;

/// The beginning of the paths of RocketMQ's methods.
const SERVICE: &str = "/apache.rocketmq.v2.MessagingService/";
const HEALTH_CHECK: &str = "/grpc.health.v1.Health/Check";
/// A `HealthCheckResponse` with the status NOT_SERVING.
const NOT_SERVING: &[u8] = &[8, 2];
/// The limits of a broker's endpoint: the size of a call's headers, and the calls of one connection at a time.
const HEADER_BYTES_MAX: u32 = 8_192;
const STREAMS_MAX: u32 = 10_000;

/// What all gRPC connections share.
pub(crate) struct Shared {
    masters: Arc<Masters>,
    topics: Topics,
    sessions: Sessions,
    limits: (HeaderName, Option<HeaderValue>),
}

impl Shared {
    pub(crate) fn new(masters: Arc<Masters>, (name, value): (&'static str, String)) -> anyhow::Result<Self> {
        let value = Some(HeaderValue::try_from(value)?).filter(|value| !value.is_empty());
        let (topics, limits) = (Topics::new(masters.clone()), (HeaderName::from_static(name), value));
        Ok(Self { masters, topics, sessions: Sessions::default(), limits })
    }
}

/// One connection of a client.
struct Connection {
    shared: Arc<Shared>,
    links: Links,
    /// Cancelled when the connection ends.
    life: Lifecycle,
}

pub(crate) async fn serve(shared: Arc<Shared>, stream: Box<dyn Stream>, origin: Origin, life: &Lifecycle) {
    let (life, remote) = (life.child(), origin.remote);
    let _end = life.token().drop_guard();
    let links = Links::new(shared.masters.clone(), origin, life.clone());
    let connection = Arc::new(Connection { shared, links, life });
    let service = service_fn(move |request| {
        let response = respond(connection.clone(), request);
        response.map(|response| Ok::<_, Infallible>(response.unwrap_or_else(Failure::into_response))).boxed()
    });
    let served = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEP_ALIVE.0)
        .keep_alive_timeout(KEEP_ALIVE.1)
        .max_concurrent_streams(STREAMS_MAX)
        // Calls that expire during a pause arrive as one burst of resets.
        .max_pending_accept_reset_streams(STREAMS_MAX as usize)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .max_header_list_size(HEADER_BYTES_MAX)
        .serve_connection(TokioIo::new(stream), service);
    if let Err(cause) = Box::pin(served).await {
        tracing::debug!(target: "rmq_lite::mqproxy", %remote, %cause, "gRPC connection closed");
    }
}

async fn respond(connection: Arc<Connection>, request: Request<Incoming>) -> Result<Response<Body>, Failure> {
    let (mut head, body) = request.into_parts();
    let (name, limits) = &connection.shared.limits;
    head.headers.remove(name);
    if let Some(limits) = limits {
        head.headers.insert(name, limits.clone());
    }
    let mut call = Call::new(head);
    let method = call.path().strip_prefix(SERVICE).unwrap_or_default().to_owned();
    let masters = &connection.shared.masters;
    if method == "Telemetry" {
        return Ok(telemetry::serve(connection, call, body));
    }
    if method.is_empty() {
        if call.path() == HEALTH_CHECK && masters.live().is_empty() {
            masters.refresh().await;
            if masters.live().is_empty() {
                return Ok(call::response(NOT_SERVING));
            }
        }
        let body = body.map_err(Into::into).boxed_unsync();
        let response =
            connection.links.open(&masters.any().await?.name, call.request_with(body), true).await?;
        return Ok(call::passed_on(response));
    }
    let (closer, mut share) = (Arc::new(Closer::default()), Share::of(FrameBudget::of_process()));
    let served = async {
        call.read(body, &mut |bytes| share.keep(bytes, &closer).is_ok()).await?;
        if method == "ReceiveMessage" && call.is_readable() {
            return consume::receive(&connection, &call).await;
        }
        Ok(call::response(&unary(&connection, &method, &call).await?))
    };
    closer.0.run_until_cancelled(served).await.unwrap_or_else(|| Err(Failure::out_of_memory()))
}

async fn unary(connection: &Arc<Connection>, method: &str, call: &Call) -> Outcome {
    match if call.is_readable() { method } else { "" } {
        "QueryRoute" => route::query(connection, call, &route::ROUTE).await,
        "QueryAssignment" => route::query(connection, call, &route::ASSIGNMENT).await,
        "SendMessage" => produce::send(connection, call).await,
        "RecallMessage" => produce::recall(connection, call).await,
        "AckMessage" => consume::ack(connection, call).await,
        "ChangeInvisibleDuration" | "ForwardMessageToDeadLetterQueue" => {
            consume::by_receipt_handle(connection, call).await
        }
        "SyncLiteSubscription" => consume::sync_lite_subscription(connection, call).await,
        // A transaction ID does not name its broker; the others respond that they do not know it.
        "Heartbeat" | "EndTransaction" => broadcast::to_all(connection, call, Duration::ZERO).await,
        "NotifyClientTermination" => broadcast::to_all(connection, call, crate::PATIENCE).await,
        _ => connection.links.call(&connection.shared.masters.any().await?.name, call, true).await,
    }
}
