//! `/api/v1`: JSON about the server, its topics and its consumer groups, and what can be done over HTTP.
//!
//! Each resource is one file: its operations, their handlers and the types of their JSON. To add one, write such a
//! file, list it in [`all`], and give each operation a row in [`permissions`]. Errors are answered as a [`Problem`].
//! The broker's state is read on a thread that may block, so that a server with many topics keeps answering its
//! clients. The figures of one answer may be a few messages apart.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::{Method, StatusCode};
use axum::middleware;
use axum::routing::get;
use axum::{Extension, Json, Router};
use serde::Serialize;

use super::{AppState, no_broker, read, unknown_method};
use crate::broker::{Broker, topic};
use crate::remoting::{Call, Peer};
use crate::wire::code::LanguageCode;
use rmq_lite_admin::access::Principal;
use rmq_lite_admin::{Admin, Problem};
use rmq_lite_text::coded;

mod acl_audit;
mod admin;
mod changes;
mod check;
pub(crate) mod clock;
pub(crate) mod compaction;
mod conditions;
mod dead_letters;
pub(crate) mod doctor;
mod events;
pub(crate) mod extract;
mod faults;
mod history;
mod idle;
pub(crate) mod lesson;
mod local;
mod locks;
pub(super) mod permissions;
pub(crate) mod remote;
pub(crate) mod replication;
mod request_body;
mod requests;
pub(crate) mod reset;
pub(crate) mod resource;
mod server_only;
mod session;
mod snapshots;
mod stored_messages;
mod timeline;
mod users;
mod visible;
mod waiting;

pub(super) use check::checked;
pub(crate) use faults::{FaultRequest, read_faults};
pub(super) use request_body::changes_are_json;

/// Operations that are answered from the state of this process.
pub(super) type Resource = resource::Resource<Arc<AppState>>;

/// Returns every operation below `/api/v1`, in the order of the reference.
pub(super) fn all() -> Resource {
    let resources = [
        admin::resource().with_any_state(),
        server_only::resource(),
        compaction::resource(),
        stored_messages::resource(),
        conditions::resource(),
        idle::resource(),
        timeline::resource(),
        events::resource(),
        waiting::resource(),
        locks::resource(),
        requests::resource(),
        clock::resource(),
        reset::resource(),
        snapshots::resource(),
        replication::resource(),
        faults::resource(),
        history::resource(),
        doctor::resource(),
        session::resource(),
        users::resource(),
        acl_audit::resource(),
        lesson::resource(),
    ];
    resources.into_iter().fold(Resource::new(), Resource::and)
}

type Shared = State<Arc<AppState>>;
/// Who sent the request.
type Caller = Extension<Principal>;
type JsonResult<T> = Result<Json<T>, Problem>;

pub(super) fn router(state: Arc<AppState>) -> Router<Arc<AppState>> {
    let admin = Arc::new(Admin::new(Arc::new(local::LocalBackend(state.clone(), Principal::unchecked()))));
    // Only for methods that the path knows, so that a wrong method is answered with 405 first.
    let all = all().into_router(|operation, route| {
        checked(&operation.method, operation.path, route).route_layer(middleware::from_fn(changes_are_json))
    });
    let openapi = get(async || ([(CONTENT_TYPE, "application/json")], OPENAPI));
    all.route("/openapi.json", checked(&Method::GET, "/openapi.json", openapi))
        .fallback(async || {
            Problem::not_found(coded!(
                "resource-not-found",
                "resource not found; see /api/v1/openapi.json for all resources"
            ))
        })
        .method_not_allowed_fallback(unknown_method)
        .layer(middleware::map_request_with_state((state, admin), with_admin))
        .layer(middleware::from_fn_with_state(changes::Writes::default(), changes::count_writes))
}

/// Gives a request the [`Admin`] for its principal.
async fn with_admin(
    State((state, admin)): State<(Arc<AppState>, Arc<Admin>)>,
    mut request: Request,
) -> Request {
    if let Some(principal) = request.extensions().get::<Principal>().cloned() {
        let backend = Arc::new(local::LocalBackend(state, principal.clone()));
        let admin = admin.for_principal(principal, backend).with_max_age(max_age(request.headers()));
        request.extensions_mut().insert(Arc::new(admin));
    }
    request
}

/// Reads `Cache-Control: max-age=SECONDS`; zero without it.
fn max_age(headers: &http::HeaderMap) -> std::time::Duration {
    let text = headers.get(http::header::CACHE_CONTROL).and_then(|value| value.to_str().ok());
    let seconds = text.and_then(|text| text.strip_prefix("max-age=")?.parse().ok());
    std::time::Duration::from_secs(seconds.unwrap_or(0))
}

/// The description of everything that the port answers; `contract.rs` generates it.
const OPENAPI: &str = include_str!("openapi.json");

/// The address of the client in whose name the broker is asked.
const HERE: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// Makes a request to the broker as one of its clients would, so that what is asked for here is checked and done as there.
fn inside<H>(broker: &Broker, code: i32, header: H) -> Call<H> {
    let (peer, _) = Peer::inside(HERE, HERE, broker.clock());
    Call::inside(peer, LanguageCode::Http, code, header)
}

/// Adds the fields of `evidence` to a problem. The operation declares their type with `Resource::rejects`.
fn with_evidence(problem: Problem, evidence: &impl Serialize) -> Problem {
    let Ok(serde_json::Value::Object(members)) = serde_json::to_value(evidence) else { return problem };
    members.into_iter().fold(problem, |problem, (name, value)| problem.with(&name, value))
}

/// The result of a deletion.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Removed {
    /// The number of deleted items.
    removed: usize,
}

fn running_broker(state: &AppState) -> Result<Arc<Broker>, Problem> {
    state.broker().ok_or_else(|| Problem::not_found(no_broker()))
}

/// Returns the broker for a change; refuses it on a slave, whose next copy from the master would undo it.
fn broker_to_change(state: &AppState) -> Result<Arc<Broker>, Problem> {
    let broker = running_broker(state)?;
    topic::refuse_on_slave(&broker).map_err(|refusal| Problem::new(StatusCode::CONFLICT, refusal.remark))?;
    Ok(broker)
}

async fn of_broker<T, F>(state: Arc<AppState>, look: F) -> JsonResult<T>
where
    T: Send + 'static,
    F: FnOnce(&Broker) -> T + Send + 'static,
{
    let broker = running_broker(&state)?;
    read(move || look(&broker)).await.map(Json)
}
