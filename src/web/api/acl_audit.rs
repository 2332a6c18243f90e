//! `/acl/explain` and `/acl/recordings`: why a request is allowed or denied, and which permissions requests need.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use rmq_lite_acl::Acl;
use rmq_lite_acl::audit::Recording;
use rmq_lite_acl::explain::{Explanation, Question};
use rmq_lite_acl::recording::RecordedNeeds;
use rmq_lite_admin::Problem;
use rmq_lite_text::coded;
use rmq_lite_text::document::shown;
use serde::{Deserialize, Serialize};

use super::extract::{InPath, InQuery};
use super::{JsonResult, Resource, Shared};
use crate::web::{AppState, no_broker, read, unavailable};

/// Recordings at a time; each adds work to every request.
const RECORDINGS_MAX: usize = 16;
const ID_BYTES_MAX: usize = 64;
/// Time between the empty lines of a stream. A failed write ends the recording of a client that has vanished.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// By ID. Each is owned by its stream.
type Recordings = Arc<Mutex<HashMap<String, Weak<Recording>>>>;

pub(super) fn resource() -> Resource {
    let recordings = Extension(Recordings::default());
    Resource::new()
        .on(
            Method::GET,
            "/acl/explain",
            "Explains whether a user may perform an action on a resource: the deciding rule, the rules that were \
             skipped, and how to allow it",
            explain,
        )
        .on(
            Method::GET,
            "/acl/recordings/stream",
            "Records the permissions that remoting and gRPC requests need, also while access control is off, until \
             the client disconnects. The first line has the recording's ID; ignore empty lines. At most 16 \
             recordings can run at a time",
            start,
        )
        .returns::<RecordingStarted>("application/jsonl")
        .wrap(|route| route.route_layer(recordings.clone()))
        .on(Method::GET, "/acl/recordings/{id}", "Returns what a running recording has recorded", recorded)
        .wrap(|route| route.route_layer(recordings))
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct ExplainQuery {
    /// The user's name.
    user: String,
    /// `Topic:NAME`, `Group:NAME` or `Cluster:NAME`.
    resource: String,
    /// `Pub`, `Sub`, `Create`, `Update`, `Delete`, `Get` or `List`.
    action: String,
    /// The client's IP address. Default: `127.0.0.1`.
    from: Option<String>,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct RecordingQuery {
    /// An ID of up to 64 letters and digits. Default: a random one.
    id: Option<String>,
}

/// The first line of a recording's stream.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct RecordingStarted {
    /// The ID for `/acl/recordings/{id}`.
    id: String,
}

fn acl(state: &AppState) -> Result<Arc<Acl>, Problem> {
    let running = state.broker().map(|broker| broker.acl().clone());
    running.or_else(|| state.control().acl()).ok_or_else(|| Problem::not_found(no_broker()))
}

async fn explain(State(state): Shared, InQuery(query): InQuery<ExplainQuery>) -> JsonResult<Explanation> {
    let question = Question::parse(&query.user, &query.resource, &query.action, query.from.as_deref());
    let (question, acl) = (question.map_err(Problem::bad_request)?, acl(&state)?);
    read(move || acl.explanation(&question)).await.map(Json)
}

async fn start(
    State(state): Shared,
    Extension(recordings): Extension<Recordings>,
    InQuery(query): InQuery<RecordingQuery>,
) -> Result<Response, Problem> {
    let is_valid = |id: &str| {
        (1..=ID_BYTES_MAX).contains(&id.len())
            && id != "stream"
            && id.bytes().all(|it| it.is_ascii_alphanumeric())
    };
    let id = query.id.unwrap_or_else(|| format!("{:016x}", fastrand::u64(..)));
    if !is_valid(&id) {
        return Err(Problem::bad_request(coded!(
            "acl-recording-id-invalid",
            "a recording's ID must have 1 to {max} letters and digits, and cannot be \"stream\"",
            max = ID_BYTES_MAX
        )));
    }
    let (acl, mut recordings) = (acl(&state)?, recordings.lock());
    recordings.retain(|_, recording| recording.strong_count() > 0);
    if recordings.contains_key(&id) {
        let text =
            coded!("acl-recording-exists", "recording \"{id}\" is already running; choose another ID", id);
        return Err(Problem::new(StatusCode::CONFLICT, text));
    }
    if recordings.len() >= RECORDINGS_MAX {
        return Err(unavailable(coded!(
            "too-many-acl-recordings",
            "at most {max} recordings may run at a time; end one and try again",
            max = RECORDINGS_MAX
        )));
    }
    let recording = Arc::new(acl.audit().record());
    recordings.insert(id.clone(), Arc::downgrade(&recording));
    let first = serde_json::to_string(&RecordingStarted { id }).expect("a text is JSON") + "\n";
    let empty_lines = stream::unfold(recording, |recording| async move {
        tokio::time::sleep(KEEP_ALIVE).await;
        Some((Ok::<_, Infallible>(Bytes::from_static(b"\n")), recording))
    });
    let lines = stream::iter([Ok(Bytes::from(first))]).chain(empty_lines);
    Ok(([(CONTENT_TYPE, "application/jsonl")], Body::from_stream(lines)).into_response())
}

async fn recorded(
    Extension(recordings): Extension<Recordings>,
    InPath(id): InPath<String>,
) -> JsonResult<RecordedNeeds> {
    let Some(recording) = recordings.lock().get(&id).and_then(Weak::upgrade) else {
        return Err(Problem::not_found(coded!(
            "acl-recording-not-found",
            "recording \"{id}\" does not exist; a recording ends with the connection that started it",
            id = shown(&id)
        )));
    };
    read(move || recording.recorded().into()).await.map(Json)
}
