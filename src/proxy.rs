//! The gRPC endpoint of 5.x clients: `apache.rocketmq.v2.MessagingService` over the broker of this process.
//!
//! A call comes in by a [`port`], passes [`admission`], is checked, and becomes a call of the broker's own handlers, with a client that is linked
//! inside the process ([`clients`]); so a message, an offset or a group is the same thing for clients of both protocols. One
//! file serves each family of calls. Failures are in the answer's `status`, hardly ever in gRPC's own ([`status`]). Mirrors
//! Apache's `proxy` module in local mode.

use std::sync::{Arc, LazyLock};

use futures_util::stream::BoxStream;
use tokio::sync::Notify;
use tonic::{Request, Response, Status};

use self::caller::Caller;
use self::clients::Clients;
use self::expansion::{Inflater, MemoryBudget};
use self::schema::Schema;
use self::status::{Failure, done, status};
use self::v2::messaging_service_server::MessagingService;
use crate::broker::Broker;
use crate::broker::strict::Convenience;
use crate::clock::Clock;
use crate::config::endpoint_limits::EndpointLimits;
use crate::lifecycle::Lifecycle;

mod access;
mod admission;
mod apache_needs;
mod batched;
mod caller;
mod checks;
mod clients;
mod codec;
mod direct;
mod executor;
mod expansion;
mod handle;
mod health;
mod in_flight;
mod intercept;
mod lite;
mod message;
pub(crate) mod opening;
mod port;
mod receipt;
mod receive;
mod renewal;
mod repoll;
mod route;
mod schema;
mod send;
mod status;
mod telemetry;
#[cfg(test)]
mod tests;
mod threads;
mod time;
mod unfinished;
mod unsent;

pub use handle::Handle;
pub use intercept::REQUESTS;
pub use port::serve;
pub(crate) use port::serve_with;
#[cfg(feature = "cli")]
pub(crate) use threads::start_threads;

/// The messages and the service, made from `proto/` when this program is built.
#[allow(missing_docs, clippy::all, clippy::pedantic, reason = "this code is generated")]
pub mod v2 {
    tonic::include_proto!("apache.rocketmq.v2");
}

/// Returns the broker that serves the clients, while it runs.
pub type FindBroker = Arc<dyn Fn() -> Option<Arc<Broker>> + Send + Sync>;

/// What an endpoint is built from.
pub struct ProxyOptions {
    /// The broker of this process.
    pub broker: FindBroker,
    /// Host that clients are given instead of the one they dialled (`--advertise`), and the port for those that name none.
    pub advertised: Option<(String, u16)>,
    /// The server's clock.
    pub clock: Clock,
}

/// The endpoint's state, shared by its connections.
pub struct Proxy {
    broker: FindBroker,
    advertised: Option<(String, u16)>,
    clock: Clock,
    limits: EndpointLimits,
    clients: Clients,
    renewals: renewal::Renewals,
    lite_adds: lite::AddRate,
    /// Notified when a topic gets its first message group.
    order_began: Notify,
    schema: LazyLock<Schema>,
    inflater: Inflater,
    /// What requests take beyond their size on the wire, while they are served.
    expanded_requests: MemoryBudget,
    /// What unusually large settings take, while their clients are known.
    large_settings: MemoryBudget,
    life: Lifecycle,
}

fn no_master() -> Failure {
    let message = "no master broker is running; run `rmq-lite replication` to see why and to start one";
    Failure::new(v2::Code::InternalServerError, message)
}

impl Proxy {
    /// Makes an endpoint whose tasks end with `life`.
    pub fn new(options: ProxyOptions, life: &Lifecycle) -> Arc<Self> {
        Self::with_limits(options, EndpointLimits::default(), life)
    }

    /// Like [`Proxy::new`], with the limits of `rmq-proxy.json`.
    pub(crate) fn with_limits(options: ProxyOptions, limits: EndpointLimits, life: &Lifecycle) -> Arc<Self> {
        let ProxyOptions { broker, advertised, clock } = options;
        let proxy = Arc::new(Self {
            broker,
            advertised,
            clock,
            limits,
            clients: Clients::default(),
            renewals: renewal::Renewals::default(),
            lite_adds: lite::AddRate::default(),
            order_began: Notify::new(),
            schema: LazyLock::new(Schema::of_service),
            inflater: Inflater::default(),
            expanded_requests: MemoryBudget::new("decompressed gRPC requests"),
            large_settings: MemoryBudget::new("the settings of gRPC clients"),
            life: life.clone(),
        });
        life.spawn_until_cancelled("maintain gRPC clients", clients::look_after(proxy.clone()));
        life.spawn_until_cancelled("renew receipt handles", renewal::run(proxy.clone()));
        proxy
    }

    fn broker(&self) -> Result<Arc<Broker>, Failure> {
        let broker = (self.broker)().filter(|broker| !broker.has_stopped_saving()).ok_or_else(no_master)?;
        if broker.has_lost_lease() {
            return Err(Failure::new(v2::Code::InternalServerError, broker.not_leader().remark));
        }
        Ok(broker)
    }

    /// Returns the limits of a call: the endpoint's own, and those of the `mqproxy` that passed it on.
    fn limits(&self, caller: &Caller) -> Result<EndpointLimits, Failure> {
        let Some(header) = &caller.limits else { return Ok(self.limits) };
        self.limits.with_header(header).map_err(|problem| Failure::new(v2::Code::BadRequest, problem))
    }

    /// Serves SendMessage.
    async fn send(
        self: &Arc<Self>,
        caller: Result<Caller, Failure>,
        request: v2::SendMessageRequest,
    ) -> v2::SendMessageResponse {
        let outcome = match &caller {
            Ok(caller) => send::send_message(self, caller, request).await,
            Err(failure) => Err(failure.clone()),
        };
        outcome.unwrap_or_else(|failure| v2::SendMessageResponse {
            status: status(failure),
            entries: Vec::new(),
        })
    }

    /// Serves AckMessage.
    async fn ack(
        self: &Arc<Self>,
        caller: Result<Caller, Failure>,
        request: v2::AckMessageRequest,
    ) -> v2::AckMessageResponse {
        let outcome = self.committed(async { receipt::ack_message(self, &caller?, request) }).await;
        outcome
            .unwrap_or_else(|failure| v2::AckMessageResponse { status: status(failure), entries: Vec::new() })
    }

    /// Makes a call that stores something, and waits until a majority has that if the broker is in a Raft group.
    async fn committed<T>(&self, call: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        let broker = (self.broker)();
        let done = call.await?;
        // The endpoint outlives a broker, whose stop does not wait for its calls.
        if broker.as_ref().is_some_and(|broker| broker.has_stopped_saving()) {
            return Err(no_master());
        }
        if let Some(broker) = broker.filter(|broker| broker.member().is_some()) {
            Box::pin(broker.committed()).await?;
        }
        Ok(done)
    }
}

/// Makes the response of a call that has one thing to say beside its status.
macro_rules! answer {
    ($outcome:expr, $response:ident { $field:ident }) => {
        Ok(Response::new(match $outcome {
            Ok($field) => v2::$response { status: done(), $field },
            Err(failure) => v2::$response { status: status(failure), ..Default::default() },
        }))
    };
}

/// The responses of a streaming call. Signatures name this type: for each with `Self::…Stream`, the compiler takes about a
/// second to prove again that the whole broker is `Send` and `Sync`.
type Responses<T> = BoxStream<'static, Result<T, Status>>;

#[tonic::async_trait]
impl MessagingService for Arc<Proxy> {
    async fn query_route(
        &self,
        request: Request<v2::QueryRouteRequest>,
    ) -> Result<Response<v2::QueryRouteResponse>, Status> {
        let version = caller::client_version(request.metadata());
        let outcome = Caller::of(&request)
            .and_then(|caller| route::query_route(self, &caller, version, request.get_ref()));
        answer!(outcome, QueryRouteResponse { message_queues })
    }

    async fn heartbeat(
        &self,
        request: Request<v2::HeartbeatRequest>,
    ) -> Result<Response<v2::HeartbeatResponse>, Status> {
        let outcome = async { clients::heartbeat(self, &Caller::of(&request)?, request.get_ref()) }.await;
        Ok(Response::new(v2::HeartbeatResponse { status: outcome.map_or_else(status, |()| done()) }))
    }

    async fn send_message(
        &self,
        request: Request<v2::SendMessageRequest>,
    ) -> Result<Response<v2::SendMessageResponse>, Status> {
        let caller = Caller::of(&request);
        Ok(Response::new(self.send(caller, request.into_inner()).await))
    }

    async fn query_assignment(
        &self,
        request: Request<v2::QueryAssignmentRequest>,
    ) -> Result<Response<v2::QueryAssignmentResponse>, Status> {
        let outcome =
            async { route::query_assignment(self, &Caller::of(&request)?, request.get_ref()) }.await;
        answer!(outcome, QueryAssignmentResponse { assignments })
    }

    type ReceiveMessageStream = Responses<v2::ReceiveMessageResponse>;

    async fn receive_message(
        &self,
        request: Request<v2::ReceiveMessageRequest>,
    ) -> Result<Response<Responses<v2::ReceiveMessageResponse>>, Status> {
        let caller = Caller::of(&request);
        Ok(Response::new(receive::receive_message(self, caller, request.into_inner()).await.into_stream()))
    }

    async fn ack_message(
        &self,
        request: Request<v2::AckMessageRequest>,
    ) -> Result<Response<v2::AckMessageResponse>, Status> {
        let caller = Caller::of(&request);
        Ok(Response::new(self.ack(caller, request.into_inner()).await))
    }

    async fn forward_message_to_dead_letter_queue(
        &self,
        request: Request<v2::ForwardMessageToDeadLetterQueueRequest>,
    ) -> Result<Response<v2::ForwardMessageToDeadLetterQueueResponse>, Status> {
        let caller = Caller::of(&request);
        let outcome =
            self.committed(async { receipt::forward(self, &caller?, request.get_ref()).await }).await;
        Ok(Response::new(v2::ForwardMessageToDeadLetterQueueResponse {
            status: outcome.map_or_else(status, |()| done()),
        }))
    }

    type PullMessageStream = Responses<v2::PullMessageResponse>;

    async fn pull_message(
        &self,
        _: Request<v2::PullMessageRequest>,
    ) -> Result<Response<Responses<v2::PullMessageResponse>>, Status> {
        Err(status::unimplemented("PullMessage"))
    }

    async fn update_offset(
        &self,
        _: Request<v2::UpdateOffsetRequest>,
    ) -> Result<Response<v2::UpdateOffsetResponse>, Status> {
        Err(status::unimplemented("UpdateOffset"))
    }

    async fn get_offset(
        &self,
        _: Request<v2::GetOffsetRequest>,
    ) -> Result<Response<v2::GetOffsetResponse>, Status> {
        Err(status::unimplemented("GetOffset"))
    }

    async fn query_offset(
        &self,
        _: Request<v2::QueryOffsetRequest>,
    ) -> Result<Response<v2::QueryOffsetResponse>, Status> {
        Err(status::unimplemented("QueryOffset"))
    }

    async fn end_transaction(
        &self,
        request: Request<v2::EndTransactionRequest>,
    ) -> Result<Response<v2::EndTransactionResponse>, Status> {
        let outcome = self
            .committed(async { send::end_transaction(self, &Caller::of(&request)?, request.get_ref()) })
            .await;
        Ok(Response::new(v2::EndTransactionResponse { status: outcome.map_or_else(status, |()| done()) }))
    }

    type TelemetryStream = Responses<v2::TelemetryCommand>;

    async fn telemetry(
        &self,
        request: Request<tonic::Streaming<v2::TelemetryCommand>>,
    ) -> Result<Response<Responses<v2::TelemetryCommand>>, Status> {
        let caller = Caller::of(&request);
        let admitted = request.extensions().get::<Option<access::Admitted>>().cloned().flatten();
        Ok(Response::new(telemetry::telemetry(self, caller, admitted, request.into_inner())))
    }

    async fn notify_client_termination(
        &self,
        request: Request<v2::NotifyClientTerminationRequest>,
    ) -> Result<Response<v2::NotifyClientTerminationResponse>, Status> {
        let outcome = async { clients::terminated(self, &Caller::of(&request)?, request.get_ref()) }.await;
        Ok(Response::new(v2::NotifyClientTerminationResponse {
            status: outcome.map_or_else(status, |()| done()),
        }))
    }

    async fn change_invisible_duration(
        &self,
        request: Request<v2::ChangeInvisibleDurationRequest>,
    ) -> Result<Response<v2::ChangeInvisibleDurationResponse>, Status> {
        let outcome = self
            .committed(async {
                receipt::change_invisible_duration(self, &Caller::of(&request)?, request.get_ref())
            })
            .await;
        Ok(Response::new(match outcome {
            Ok(receipt_handle) => v2::ChangeInvisibleDurationResponse { status: done(), receipt_handle },
            // Clients keep the handle of the answer whatever its status says.
            Err(failure) => v2::ChangeInvisibleDurationResponse {
                status: status(failure),
                receipt_handle: request.into_inner().receipt_handle,
            },
        }))
    }

    async fn recall_message(
        &self,
        request: Request<v2::RecallMessageRequest>,
    ) -> Result<Response<v2::RecallMessageResponse>, Status> {
        let outcome = self
            .committed(async { send::recall_message(self, &Caller::of(&request)?, request.get_ref()) })
            .await;
        answer!(outcome, RecallMessageResponse { message_id })
    }

    async fn sync_lite_subscription(
        &self,
        request: Request<v2::SyncLiteSubscriptionRequest>,
    ) -> Result<Response<v2::SyncLiteSubscriptionResponse>, Status> {
        if self.broker().is_ok_and(|broker| !broker.offers(Convenience::LiteTopics)) {
            return Err(status::unimplemented("SyncLiteSubscription"));
        }
        let outcome = self
            .committed(async { lite::sync_subscription(self, &Caller::of(&request)?, request.get_ref()) })
            .await;
        Ok(Response::new(v2::SyncLiteSubscriptionResponse {
            status: outcome.map_or_else(status, |()| done()),
        }))
    }
}
