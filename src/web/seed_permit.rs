//! Bounds the memory that concurrent requests to `/seed` take: only a few have their body read at a time, the others wait.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use tokio::sync::Semaphore;

use rmq_lite_admin::Problem;
use rmq_lite_text::coded;

/// Seed files in memory at a time.
const SEEDS_MAX: usize = 2;
/// How long a further one waits.
const WAIT_LIMIT: Duration = Duration::from_secs(30);

/// The permits of one server.
#[derive(Clone)]
pub(super) struct SeedPermits(Arc<Semaphore>);

impl Default for SeedPermits {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(SEEDS_MAX)))
    }
}

/// Lets a request to `/seed` continue once it has a permit. The handler finds the permit among the request's extensions,
/// and keeps it for work that continues after the client has disconnected.
pub(super) async fn acquire(
    State(permits): State<SeedPermits>,
    mut request: Request,
    next: Next,
) -> Response {
    if request.uri().path() == "/api/v1/seed" {
        let Ok(Ok(permit)) = tokio::time::timeout(WAIT_LIMIT, permits.0.acquire_owned()).await else {
            let detail = coded!(
                "too-many-seed-requests",
                "the server reads at most {max} seed files at a time, and this one waited {seconds} seconds; try again",
                max = SEEDS_MAX,
                seconds = WAIT_LIMIT.as_secs()
            );
            return Problem::new(StatusCode::SERVICE_UNAVAILABLE, detail).into_response();
        };
        request.extensions_mut().insert(Arc::new(permit));
    }
    next.run(request).await
}
