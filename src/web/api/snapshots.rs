//! `/snapshot`, `/restore` and `/snapshots` save and restore the server's state. `/export` and `/seed` do the same with a file.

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
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::extract::{InPath, InQuery, JsonBody};
use super::request_body::unreadable;
use super::resource::JSON;
use super::{JsonResult, Removed, Resource, Shared, running_broker};
use crate::broker::Broker;
use crate::broker::snapshot::{MESSAGES_MAX, SNAPSHOTS_MAX, Snapshot};
use crate::inspect::export::Line;
use crate::inspect::seed;
use crate::inspect::users::Source;
use crate::lifecycle::spawn_blocking;
use crate::web::{AppState, read, unavailable};
use rmq_lite_admin::Problem;
use rmq_lite_text::coded;

const JSON_LINES: &str = "application/jsonl";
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
    Resource::new()
        .on(
            Method::POST,
            "/snapshot",
            "Saves a named snapshot of the topics, groups, stored users, messages (including delayed and half messages) \
             and offsets. It is kept until the server stops",
            take,
        )
        .wrap(|route| route.route_layer(permits.clone()))
        .on(
            Method::POST,
            "/restore",
            "Replaces the server's state and clock with a snapshot. Clients stay connected and continue \
             from their groups' offsets; sends block until the restore is done. The restore is atomic, \
             and is on disk before the response, unless the server is temporary",
            restore,
        )
        .on(Method::GET, "/snapshots", "Lists the snapshots", list)
        .on(Method::DELETE, "/snapshots/{name}", "Deletes a snapshot", remove)
        .on(
            Method::POST,
            "/seed",
            "Replaces the server's state with a seed file. The same file always has the same effect",
            load_seed,
        )
        .takes::<SeedFile>(JSON)
        .takes::<Line>(JSON_LINES)
        .takes::<SeedFile>("application/yaml")
        .wrap(|route| route.route_layer(DefaultBodyLimit::disable()))
        .on(
            Method::GET,
            "/export",
            "Exports the server's state as a file for `/seed` and `rmq-lite start --seed`. `rmq-lite \
             store import` also reads it, but skips delayed and half messages. Users have no passwords unless \
             `secrets` is true. Large exports are \
             streamed, at most 16 at a time",
            export,
        )
        .returns::<Line>(JSON_LINES)
        .wrap(|route| route.route_layer(permits))
}

/// A seed file in YAML, JSON or JSON Lines, as `rmq-lite start --seed` reads it; at most 64 MiB. `docs/files.md`
/// describes the format.
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(extend("type" = ["object", "array"])))]
struct SeedFile;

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
        state: &AppState,
        then: impl FnOnce(&Broker, Snapshot) -> Result<T, Problem> + Send + 'static,
    ) -> Result<T, Problem> {
        reject_in_raft_group(state)?;
        let permit = self.taking.clone().acquire_owned().await;
        let broker = running_broker(state)?;
        let taken = read(move || {
            let _permit = permit;
            then(&broker, broker.take_snapshot())
        });
        taken.await?
    }
}

/// Identifies a snapshot.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct SnapshotName {
    /// 1 to 255 bytes.
    #[cfg_attr(test, schemars(length(min = 1, max = 255)))]
    name: String,
}

/// A saved snapshot.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct SavedSnapshot {
    name: String,
    /// The number of messages, including delayed and half messages.
    messages: usize,
    /// When the snapshot was taken, in milliseconds since 1970 on the server's clock.
    taken_ms: i64,
}

impl SavedSnapshot {
    fn of(name: String, snapshot: &Snapshot) -> Self {
        Self { name, messages: snapshot.messages(), taken_ms: snapshot.taken_ms }
    }
}

/// The saved snapshots.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct SnapshotList {
    snapshots: Vec<SavedSnapshot>,
}

/// The result of a restore or a seed.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Restored {
    /// How many messages the server has now, including delayed and half messages.
    messages: usize,
    /// Warnings about likely mistakes in the seed file; absent if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

async fn take(
    State(state): Shared,
    Extension(permits): Extension<Permits>,
    JsonBody(request): JsonBody<SnapshotName>,
) -> JsonResult<SavedSnapshot> {
    let SnapshotName { name } = request;
    if name.is_empty() || name.len() > 255 {
        return Err(Problem::bad_request(coded!(
            "invalid-snapshot-name",
            "a snapshot name must be 1 to 255 bytes long"
        )));
    }
    let saved = permits.snapshot(&state, move |broker, snapshot| {
        let saved = SavedSnapshot::of(name.clone(), &snapshot);
        if broker.snapshots().keep(&name, snapshot) {
            return Ok(Json(saved));
        }
        let detail = coded!(
            "too-many-snapshots",
            "too many snapshots: the limit is {max}, with {messages} messages in total; delete some first",
            max = SNAPSHOTS_MAX,
            messages = MESSAGES_MAX
        );
        Err(Problem::new(StatusCode::CONFLICT, detail))
    });
    saved.await
}

/// A snapshot blocks the broker while it reads all messages, so a Raft group would elect another leader.
fn reject_in_raft_group(state: &AppState) -> Result<(), Problem> {
    if state.brokers.members().is_empty() {
        return Ok(());
    }
    Err(Problem::new(
        StatusCode::CONFLICT,
        coded!(
            "raft-snapshot-unsupported",
            "snapshots are not supported in a Raft group; stop a member and use `rmq-lite store export`"
        ),
    ))
}

async fn restore(State(state): Shared, JsonBody(request): JsonBody<SnapshotName>) -> JsonResult<Restored> {
    let SnapshotName { name } = request;
    let snapshot = running_broker(&state)?.snapshots().get(&name).ok_or_else(|| missing(&name))?;
    replace_state(&state, snapshot, Vec::new()).await
}

async fn replace_state(
    state: &AppState,
    snapshot: Arc<Snapshot>,
    warnings: Vec<String>,
) -> JsonResult<Restored> {
    let messages = snapshot.messages();
    state.control().restore_snapshot(snapshot).await.map_err(unavailable)?;
    Ok(Json(Restored { messages, warnings }))
}

fn missing(name: &str) -> Problem {
    Problem::not_found(coded!("snapshot-not-found", "snapshot \"{name}\" not found", name))
}

async fn list(State(state): Shared) -> JsonResult<SnapshotList> {
    let all = running_broker(&state)?.snapshots().all();
    let snapshots = all.into_iter().map(|(name, snapshot)| SavedSnapshot::of(name, &snapshot)).collect();
    Ok(Json(SnapshotList { snapshots }))
}

async fn remove(State(state): Shared, InPath(name): InPath<String>) -> JsonResult<Removed> {
    let removed = running_broker(&state)?.snapshots().remove(&name);
    if removed { Ok(Json(Removed { removed: 1 })) } else { Err(missing(&name)) }
}

async fn load_seed(
    State(state): Shared,
    permit: Option<Extension<Arc<OwnedSemaphorePermit>>>,
    body: Result<Bytes, BytesRejection>,
) -> JsonResult<Restored> {
    let body = body.map_err(|_| unreadable())?;
    let broker = running_broker(&state)?;
    let seed = read(move || {
        let (options, now_ms) = (broker.store().options(), broker.clock().unskewed_ms());
        let (body_max, levels) = (options.max_message_bytes, &options.message_delay_level_ms);
        let seed = seed::read(&body, Source::Request, body_max, levels, now_ms);
        let of_users = seed.as_ref().map_or_default(|(seed, _)| broker.acl().seeded(&seed.users).warnings);
        (seed, of_users, permit)
    });
    let (seed, of_users, _permit) = seed.await?;
    let (seed, mut warnings) = seed.map_err(|cause| {
        Problem::bad_request(coded!("invalid-seed-file", "{cause}", cause = format!("{cause:#}")))
    })?;
    for warning in &warnings {
        tracing::warn!("seed file: {warning}");
    }
    // The restore logs these.
    warnings.extend(of_users);
    replace_state(&state, Arc::new(seed), warnings).await
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ExportQuery {
    /// Whether to include the users' passwords, in plain text.
    #[serde(default)]
    secrets: bool,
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

async fn export(
    State(state): Shared,
    Extension(permits): Extension<Permits>,
    InQuery(query): InQuery<ExportQuery>,
) -> Result<Response, Problem> {
    let busy = || {
        unavailable(coded!(
            "too-many-exports",
            "too many exports in progress: the limit is {max}, with {messages} messages in total; try \
             again when one has finished",
            max = EXPORTS_MAX,
            messages = EXPORTED_MESSAGES_MAX
        ))
    };
    let permit = permits.exports.clone().try_acquire_owned().map_err(|_| busy())?;
    let messages = permits.exported_messages.clone();
    let export = permits.snapshot(&state, move |broker, snapshot| {
        if query.secrets && !broker.acl().is_enforcing() && !snapshot.users.is_empty() {
            let text = coded!(
                "export-secrets-unprotected",
                "access control is off, so the server does not export its stored users' passwords; restart it with \
                 `--user`, or stop it and run `rmq-lite store export --secrets`"
            );
            return Err(Problem::new(StatusCode::CONFLICT, text));
        }
        let count = snapshot.messages().min(EXPORTED_MESSAGES_MAX) as u32;
        let messages = messages.try_acquire_many_owned(count).map_err(|_| busy())?;
        let delay_level_ms = broker.store().options().message_delay_level_ms.clone();
        Ok(Export {
            snapshot,
            delay_level_ms,
            printer: seed::Printer::new(query.secrets),
            _permits: [permit, messages],
        })
    });
    let printed = export.await?.next_chunk().await;
    let (first, rest) = printed.map_err(|cause| {
        let text = coded!("export-failed", "{cause}", cause = cause.to_string());
        Problem::new(StatusCode::INTERNAL_SERVER_ERROR, text)
    })?;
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
    Ok(([(CONTENT_TYPE, JSON_LINES)], body).into_response())
}
