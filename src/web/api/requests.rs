//! `/requests`: what clients ask, line by line, for `rmq-lite record`.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::Method;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::stream;
use serde_json::json;

use super::{Resource, Shared, running_broker};
use crate::broker::requests::Listener;
use rmq_lite_admin::Problem;

/// Listeners at a time; each may hold the longest request while its peer reads slowly.
const LISTENERS_MAX: usize = 16;

pub(super) fn resource() -> Resource {
    Resource::new().on(Method::GET, "/requests", "The requests of clients from now on and what they are answered, a JSON object a line, until the client or the broker goes; credentials are replaced, and at most 16 clients may listen", requests).returns::<serde_json::Value>("application/x-ndjson")
}

/// GET /requests
async fn requests(State(shown): Shared) -> Result<Response, Problem> {
    let broker = running_broker(&shown)?;
    let listener = broker.listen_to_requests();
    if listener.listeners() > LISTENERS_MAX {
        let detail = format!(
            "at most {LISTENERS_MAX} clients may listen to requests at a time; close one and try again"
        );
        return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, detail));
    }
    // The broker counts as gone when its listeners are the last who have it.
    let lines = stream::unfold((listener, Arc::downgrade(&broker)), |(mut listener, broker)| async move {
        let line = line(&mut listener).await?;
        let is_over = broker.upgrade().is_none_or(|broker| broker.is_stopping());
        (!is_over).then_some((Ok::<_, std::convert::Infallible>(line), (listener, broker)))
    });
    // Tells the client at once that it is heard.
    let lines = stream::StreamExt::chain(stream::iter([Ok(Bytes::from_static(b"\n"))]), lines);
    Ok(([(CONTENT_TYPE, "application/jsonl")], Body::from_stream(lines)).into_response())
}

async fn line(listener: &mut Listener) -> Option<Bytes> {
    Some(listener.next_line().await?.unwrap_or_else(|lost| format!("{}\n", json!({ "lost": lost })).into()))
}
