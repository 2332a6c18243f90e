//! `/snapshot`, `/restore` and `/snapshots`: what the server holds, kept and brought back. `/seed` and `/export`: the same
//! as a readable file.

use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::extract::rejection::BytesRejection;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::Method;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use futures_util::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::extract::{InPath, JsonBody};
use super::{Found, Resource, Shared, running_broker};
use crate::broker::Broker;
use crate::broker::snapshot::{MESSAGES_MAX, SNAPSHOTS_MAX, Snapshot};
use crate::inspect::seed;
use crate::lifecycle::spawn_blocking;
use crate::web::{Shown, read};
use rmq_lite_admin::Problem;

/// Exports that are sent at a time.
const EXPORTS_MAX: usize = 16;
/// Messages in these together, unless there is only one; each takes 32 bytes of memory until its export ends.
const EXPORTED_MESSAGES_MAX: usize = 4_000_000;

pub(super) fn resource() -> Resource {
    let permits = Extension(Permits {
        taking: Arc::new(Semaphore::new(1)),
        exports: Arc::new(Semaphore::new(EXPORTS_MAX)),
        exported_messages: Arc::new(Semaphore::new(EXPORTED_MESSAGES_MAX)),
    });
    Resource::new().on(Method::POST, "/snapshot", "Keeps what the server holds under a name, until the broker ends: topics, groups, messages, what waits, and progress", take).wrap(|route| route.route_layer(permits.clone())).on(Method::POST, "/restore", "Brings a snapshot back, with the clock; everything else is forgotten. Clients stay connected and go on from where their groups were. Sends wait meanwhile. The restore is atomic, and on the disk when it is answered", restore).on(Method::GET, "/snapshots", "The snapshots that are kept", list).on(Method::DELETE, "/snapshots/{name}", "Forgets a snapshot", remove).on(Method::POST, "/seed", "Makes the server hold what a file says, and nothing else; the same file has the same effect each time", begin_with).wrap(|route| route.route_layer(DefaultBodyLimit::disable())).on(Method::GET, "/export", "What the server holds, as a file for `/seed`, `rmq-lite start --seed` and, without what waits, `rmq-lite store import`. A large export is streamed; at most 16 are sent at a time", export).wrap(|route| route.route_layer(permits))
}

/// Bounds the threads and the memory of concurrent snapshots and exports.
#[derive(Clone)]
struct Permits {
    taking: Arc<Semaphore>,
    exports: Arc<Semaphore>,
    exported_messages: Arc<Semaphore>,
}

impl Permits {
    /// Takes a snapshot after those that were requested before, and passes it to `then` before the next is taken.
    async fn snapshot<T: Send + 'static>(
        &self,
        shown: &Shown,
        then: impl FnOnce(&Broker, Snapshot) -> Result<T, Problem> + Send + 'static,
    ) -> Result<T, Problem> {
        refuse_in_a_group(shown)?;
        let permit = self.taking.clone().acquire_owned().await;
        let broker = running_broker(shown)?;
        let taken = read(move || {
            let _permit = permit;
            then(&broker, broker.take_snapshot())
        });
        taken.await?
    }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct SnapshotName {
    name: String,
}

/// A snapshot that is kept.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct KeptSnapshot {
    name: String,
    /// Messages in it, those that wait included.
    messages: usize,
    /// When it was taken, milliseconds since 1970 on the server's clock.
    taken_ms: i64,
}

impl KeptSnapshot {
    fn of(name: String, snapshot: &Snapshot) -> Self {
        Self { name, messages: snapshot.messages(), taken_ms: snapshot.taken_ms }
    }
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct KeptSnapshots {
    snapshots: Vec<KeptSnapshot>,
}

/// How much the server holds now.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Restored {
    messages: usize,
    /// Lines of a seed file that may not mean what their author thinks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// POST /snapshot
async fn take(
    State(shown): Shared,
    Extension(permits): Extension<Permits>,
    JsonBody(request): JsonBody<SnapshotName>,
) -> Found<KeptSnapshot> {
    let SnapshotName { name } = request;
    if name.is_empty() || name.len() > 255 {
        return Err(Problem::bad_request("a name has 1 to 255 bytes"));
    }
    let kept = permits.snapshot(&shown, move |broker, snapshot| {
        let kept = KeptSnapshot::of(name.clone(), &snapshot);
        if broker.snapshots.keep(&name, snapshot) {
            return Ok(Json(kept));
        }
        let detail = format!(
            "there are too many snapshots: a server keeps {SNAPSHOTS_MAX}, with {MESSAGES_MAX} messages in all; delete some"
        );
        Err(Problem::new(StatusCode::CONFLICT, detail))
    });
    kept.await
}

/// A snapshot holds the broker still while it reads all messages, for which a group would elect another leader.
fn refuse_in_a_group(shown: &Shown) -> Result<(), Problem> {
    if shown.brokers.members().is_empty() {
        return Ok(());
    }
    Err(Problem::new(
        StatusCode::CONFLICT,
        "a Raft group has no snapshots; `rmq-lite store export` reads a stopped member",
    ))
}

/// POST /restore
async fn restore(State(shown): Shared, JsonBody(request): JsonBody<SnapshotName>) -> Found<Restored> {
    let SnapshotName { name } = request;
    let snapshot = running_broker(&shown)?.snapshots.get(&name).ok_or_else(|| missing(&name))?;
    go_on_with(&shown, snapshot, Vec::new()).await
}

async fn go_on_with(shown: &Shown, snapshot: Arc<Snapshot>, warnings: Vec<String>) -> Found<Restored> {
    let messages = snapshot.messages();
    let restored = shown.brokers.clone().restore(snapshot).await;
    restored
        .map(|()| Json(Restored { messages, warnings }))
        .map_err(|cause| Problem::new(StatusCode::SERVICE_UNAVAILABLE, cause))
}

fn missing(name: &str) -> Problem {
    Problem::not_found(format!("there is no snapshot {name}"))
}

/// GET /snapshots
async fn list(State(shown): Shared) -> Found<KeptSnapshots> {
    let all = running_broker(&shown)?.snapshots.all();
    let snapshots = all.into_iter().map(|(name, snapshot)| KeptSnapshot::of(name, &snapshot)).collect();
    Ok(Json(KeptSnapshots { snapshots }))
}

/// DELETE /snapshots/{name}
async fn remove(State(shown): Shared, InPath(name): InPath<String>) -> Found<Value> {
    let removed = running_broker(&shown)?.snapshots.remove(&name);
    if removed { Ok(Json(json!({"removed": 1}))) } else { Err(missing(&name)) }
}

/// POST /seed
async fn begin_with(
    State(shown): Shared,
    permit: Option<Extension<Arc<OwnedSemaphorePermit>>>,
    body: Result<Bytes, BytesRejection>,
) -> Found<Restored> {
    let body = body.map_err(|cause| Problem::bad_request(cause.body_text()))?;
    let broker = running_broker(&shown)?;
    let seed = read(move || {
        let (options, now_ms) = (broker.store().options(), broker.clock().unskewed_ms());
        (seed::read(&body, options.max_message_bytes, &options.message_delay_level_ms, now_ms), permit)
    });
    let (seed, _permit) = seed.await?;
    let (seed, warnings) = seed.map_err(|cause| Problem::bad_request(format!("{cause:#}")))?;
    for warning in &warnings {
        tracing::warn!("seed file: {warning}");
    }
    go_on_with(&shown, Arc::new(seed), warnings).await
}

/// An export that is being sent. It holds no lock of the broker, and its messages stay in the commit log's files.
struct Export {
    snapshot: Snapshot,
    delay_level_ms: Vec<u64>,
    printer: seed::Printer,
    _permits: [OwnedSemaphorePermit; 2],
}

impl Export {
    /// Prints the next lines; returns the export with them unless they are the last.
    async fn next_chunk(mut self) -> std::io::Result<(Bytes, Option<Self>)> {
        let printed = spawn_blocking(move || {
            let chunk = self.printer.next_chunk(&self.snapshot, &self.delay_level_ms);
            let chunk = chunk.map_err(std::io::Error::other)?;
            Ok((chunk.into(), (!self.printer.is_done()).then_some(self)))
        });
        printed.await?
    }
}

/// GET /export
async fn export(State(shown): Shared, Extension(permits): Extension<Permits>) -> Result<Response, Problem> {
    let busy = || {
        let detail = format!(
            "the server sends at most {EXPORTS_MAX} exports at a time, with {EXPORTED_MESSAGES_MAX} messages in all; try \
             again when one has ended"
        );
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, detail)
    };
    let permit = permits.exports.clone().try_acquire_owned().map_err(|_| busy())?;
    let messages = permits.exported_messages.clone();
    let export = permits.snapshot(&shown, move |broker, snapshot| {
        let count = snapshot.messages().min(EXPORTED_MESSAGES_MAX) as u32;
        let messages = messages.try_acquire_many_owned(count).map_err(|_| busy())?;
        let delay_level_ms = broker.store().options().message_delay_level_ms.clone();
        Ok(Export {
            snapshot,
            delay_level_ms,
            printer: seed::Printer::default(),
            _permits: [permit, messages],
        })
    });
    let printed = export.await?.next_chunk().await;
    let (first, rest) =
        printed.map_err(|cause| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, cause.to_string()))?;
    let body = if rest.is_none() {
        Body::from(first)
    } else {
        let rest = stream::try_unfold(rest, |rest: Option<Export>| async move {
            match rest {
                Some(export) => export.next_chunk().await.map(Some),
                None => Ok(None),
            }
        });
        Body::from_stream(stream::iter([Ok(first)]).chain(rest))
    };
    Ok(([(CONTENT_TYPE, "application/jsonl")], body).into_response())
}
