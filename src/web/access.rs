//! Authenticates every request to the API before its body is read, and ends responses whose sender has lost its permissions.
//!
//! The request continues with its [`Principal`] as an extension. `api/check.rs` then compares that with the operation's permission.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, HttpBody as _};
use axum::extract::{Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::{Method, StatusCode};
use axum::middleware::{self, Next};
use axum::response::Response;
use futures_util::{StreamExt as _, stream};
use rmq_lite_acl::Protection;
use rmq_lite_admin::Problem;
use rmq_lite_admin::access::{FindAcl, Gate, Principal};
use rmq_lite_text::coded;

use super::connection::Remote;
use super::guard::{self, SESSION_PATH};
use crate::config::WebChanges;

/// How often a stream without data checks its principal.
const RECHECK_PERIOD: Duration = Duration::from_secs(1);

/// The address of the socket's other end.
#[derive(Clone, Copy)]
pub(super) struct Sender(pub(super) IpAddr);

pub(super) fn gate(find_acl: FindAcl, changes: &WebChanges) -> Arc<Gate> {
    let token = if let WebChanges::WithToken(token) = changes { Some(&**token) } else { None };
    Arc::new(Gate::new(find_acl, token))
}

/// Rejects a request to the API that lacks valid credentials, if the server checks them.
pub(super) async fn authenticate(
    State(gate): State<Arc<Gate>>,
    mut request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let (path, address) = (request.uri().path(), address_of(&request));
    let is_sign_in = path == SESSION_PATH && request.method() == Method::POST;
    let is_protected = (path.starts_with("/api/") || path == "/metrics") && !is_sign_in;
    let is_read = guard::is_read(request.method(), path.strip_prefix("/api/v1").unwrap_or_default());
    let principal =
        if is_protected { gate.authenticate(request.headers(), address)? } else { gate.anonymous() };
    let extensions = request.extensions_mut();
    extensions.insert(principal.clone());
    extensions.insert(gate.clone());
    extensions.insert(Sender(address));
    let response = next.run(request).await;
    if !is_protected || !is_read || principal.protection() == Protection::Off {
        return Ok(response);
    }
    // A long poll may return what was stored after the permission was revoked.
    if !gate.is_current(&principal) {
        return Err(access_changed());
    }
    let is_stream = response.body().size_hint().exact().is_none();
    Ok(if is_stream { while_current(response, gate, principal) } else { response })
}

/// Ends a stream when its principal changes. A client that still has the permission can connect again.
fn while_current(response: Response, gate: Arc<Gate>, principal: Principal) -> Response {
    let is_endless = response.headers().get(CONTENT_TYPE).is_some_and(|kind| kind == "text/event-stream");
    response.map(|body| {
        let parts =
            stream::try_unfold((body.into_data_stream(), gate, principal), move |mut state| async move {
                loop {
                    let part = tokio::time::timeout(RECHECK_PERIOD, state.0.next()).await;
                    if !state.1.is_current(&state.2) {
                        // A download that is cut short must not look complete.
                        return if is_endless { Ok(None) } else { Err(axum::Error::new(access_changed())) };
                    }
                    if let Ok(part) = part {
                        return Ok(part.transpose()?.map(|part| (part, state)));
                    }
                }
            });
        Body::from_stream(parts)
    })
}

fn access_changed() -> Problem {
    let text = coded!(
        "access-changed",
        "the user's credentials or policies changed while the request was running; send it again"
    );
    Problem::new(StatusCode::FORBIDDEN, text)
}

/// Makes other machines need the `--web-token` for reading too, for a console that holds a cluster's credentials.
#[cfg_attr(not(feature = "cli"), allow(dead_code))]
pub(crate) fn require_token(api: Router, changes: &WebChanges) -> Router {
    api.layer(middleware::from_fn_with_state(gate(Box::new(|| None), changes), check_token))
}

async fn check_token(
    State(gate): State<Arc<Gate>>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let address = address_of(&request);
    if address.is_loopback() || gate.has_web_token(request.headers(), address)? {
        return Ok(next.run(request).await);
    }
    let text = coded!(
        "read-token-required",
        "this console has the cluster's credentials, so other machines need its `--web-token`, sent as \
         `Authorization: Bearer TOKEN`"
    );
    Err(Problem::new(StatusCode::UNAUTHORIZED, text))
}

/// An unknown address is none that a policy or the rule for loopback could match.
fn address_of(request: &Request) -> IpAddr {
    let remote = request.extensions().get::<Remote>();
    remote.map_or(Ipv4Addr::UNSPECIFIED.into(), |Remote(address)| address.ip().to_canonical())
}
