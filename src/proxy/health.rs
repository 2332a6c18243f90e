//! `grpc.health.v1.Health`: the server as a whole and the messaging service are SERVING while a master broker serves calls.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt as _};
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::Health;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use super::v2::messaging_service_server::SERVICE_NAME;
use super::{Proxy, Responses};

/// How often a Watch call looks for a change.
const WATCH_INTERVAL: Duration = Duration::from_millis(250);

/// The health service of an endpoint.
pub(super) struct EndpointHealth(pub(super) Arc<Proxy>);

fn serving_status(proxy: &Proxy, service: &str) -> ServingStatus {
    if !["", SERVICE_NAME].contains(&service) {
        ServingStatus::ServiceUnknown
    } else if proxy.broker().is_ok_and(|broker| !broker.is_slave()) {
        ServingStatus::Serving
    } else {
        ServingStatus::NotServing
    }
}

#[tonic::async_trait]
impl Health for EndpointHealth {
    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        match serving_status(&self.0, &request.get_ref().service) {
            ServingStatus::ServiceUnknown => {
                Err(Status::not_found(format!("unknown service; this server has \"{SERVICE_NAME}\"")))
            }
            status => Ok(Response::new(HealthCheckResponse { status: status.into() })),
        }
    }

    type WatchStream = Responses<HealthCheckResponse>;

    /// Sends the status and each change of it. The specification keeps the call open for an unknown service, too.
    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Responses<HealthCheckResponse>>, Status> {
        // Any unknown name stands for all, so that a long one is not kept.
        let service = if ["", SERVICE_NAME].contains(&&*request.get_ref().service) { "" } else { "unknown" };
        let changes = stream::unfold((self.0.clone(), None), move |(proxy, sent)| async move {
            loop {
                let status = serving_status(&proxy, service);
                if sent != Some(status) {
                    return Some((Ok(HealthCheckResponse { status: status.into() }), (proxy, Some(status))));
                }
                tokio::time::sleep(WATCH_INTERVAL).await;
            }
        });
        Ok(Response::new(changes.take_until(self.0.life.token().cancelled_owned()).boxed()))
    }
}
