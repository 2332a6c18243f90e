//! `/api/v1` of `rmq-lite console`: the shared operations over a remote cluster, and its own ways to find messages and changes.

use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::response::Response;
use axum::routing::get;
use axum::{Extension, Json, Router};
use futures_util::stream;
use rmq_lite_admin::model::{MessageWithTimeline, Messages, MessagesQuery, Timeline};
use rmq_lite_admin::remote::{POLL_PERIOD, RemoteBackend};
use rmq_lite_admin::{Admin, Problem};
use rmq_lite_text::coded;

use super::admin;
use super::changes::Changed;
use super::extract::{InPath, InQuery};
use super::timeline::TimelineQuery;

type Remote = State<Arc<RemoteBackend>>;

/// Returns the routes for the cluster of these NameServers, `host:port` separated by `;`.
pub(crate) fn router(name_servers: &str) -> Router {
    let backend = Arc::new(RemoteBackend::for_console(name_servers));
    let admin = Extension(Arc::new(Admin::new(backend.clone())));
    Router::new()
        .route("/topics/{topic}/messages", get(messages))
        .route("/messages/{id}", get(message))
        .route("/timeline", get(timelines))
        .route("/events", get(events))
        .with_state(backend)
        .merge(admin::resource().into_router(|_, route| route).route_layer(admin))
}

async fn messages(
    remote: Remote,
    InPath(topic): InPath<String>,
    InQuery(query): InQuery<MessagesQuery>,
) -> Result<Json<Messages>, Problem> {
    remote.messages(&topic, &query).await.map(Json)
}

async fn message(remote: Remote, InPath(id): InPath<String>) -> Result<Json<MessageWithTimeline>, Problem> {
    remote.message(&id).await.map(Json)
}

async fn timelines(
    remote: Remote,
    InQuery(query): InQuery<TimelineQuery>,
) -> Result<Json<Vec<Timeline>>, Problem> {
    query.check()?;
    remote.timelines(query.topic.as_deref(), &query.key).await.map(Json)
}

/// Brokers do not report changes, so snapshots are compared.
async fn events(State(remote): Remote, RawQuery(query): RawQuery) -> Result<Response, Problem> {
    if query.as_deref() != Some("changes=true") {
        return Err(Problem::not_found(coded!(
            "remote-events-changes-only",
            "`rmq-lite console` supports only /events?changes=true"
        )));
    }
    Ok(Changed::respond(stream::unfold((remote, None), async |(remote, previous)| {
        loop {
            if previous.is_some() {
                tokio::time::sleep(POLL_PERIOD).await;
            }
            let current = Some(remote.fingerprint().await);
            if current != previous {
                return Some((Changed::figures(POLL_PERIOD), (remote, current)));
            }
        }
    })))
}
