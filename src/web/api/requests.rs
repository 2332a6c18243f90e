//! `/requests`: streams the requests of clients, line by line, for `rmq-lite record`.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::Method;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::stream;
use serde::Serialize;

use super::resource::Either;
use super::{Resource, Shared, running_broker};
use crate::broker::requests::{Listener, Recorded};
use crate::web::unavailable;
use rmq_lite_admin::Problem;
use rmq_lite_text::coded;

/// Listeners at a time; each may hold the longest request while its peer reads slowly.
const LISTENERS_MAX: usize = 16;

pub(super) fn resource() -> Resource {
    Resource::new()
        .on(
            Method::GET,
            "/requests",
            "Streams client requests and their responses, one JSON object per line, until the client \
             disconnects or the broker stops. Credentials are redacted. Ignore empty lines. At most 16 \
             clients can listen at a time",
            requests,
        )
        .returns::<Either<Recorded, LostLines>>("application/jsonl")
}

/// Replaces the lines that were dropped for a slow client. A client may lag by up to 16,384 lines or 64 MiB.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct LostLines {
    /// The number of messages.
    lost: u64,
}

async fn requests(State(state): Shared) -> Result<Response, Problem> {
    let broker = running_broker(&state)?;
    let listener = broker.listen_to_requests();
    if listener.listeners() > LISTENERS_MAX {
        return Err(unavailable(coded!(
            "too-many-request-listeners",
            "at most {max} clients may listen to requests at a time; close one and try again",
            max = LISTENERS_MAX
        )));
    }
    // The broker counts as gone when its listeners are the last who have it.
    let lines = stream::unfold((listener, Arc::downgrade(&broker)), |(mut listener, broker)| async move {
        let line = line(&mut listener).await?;
        let is_over = broker.upgrade().is_none_or(|broker| broker.is_stopping());
        (!is_over).then_some((Ok::<_, std::convert::Infallible>(line), (listener, broker)))
    });
    // The empty line shows the client at once that the stream is open.
    let lines = stream::StreamExt::chain(stream::iter([Ok(Bytes::from_static(b"\n"))]), lines);
    Ok(([(CONTENT_TYPE, "application/jsonl")], Body::from_stream(lines)).into_response())
}

async fn line(listener: &mut Listener) -> Option<Bytes> {
    let lost_line = |lost| serde_json::to_string(&LostLines { lost }).expect("a number is JSON") + "\n";
    Some(listener.next_line().await?.unwrap_or_else(|lost| lost_line(lost).into()))
}
