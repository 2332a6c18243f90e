//! Keeps web pages of other origins from reading or driving the server, and sets the headers every answer has.
//!
//! A page on the internet can make a browser send requests to 127.0.0.1. Three checks stop it: the Host must be a name
//! that a foreign page cannot have (DNS rebinding), the Origin and `Sec-Fetch-Site` must be ours, and a request that
//! changes something must be JSON, which no HTML form can send ([`super::api`] checks that). Programs other than
//! browsers are not affected. Other machines may need a token to change anything ([`changes`]).

use std::net::{IpAddr, SocketAddr};

use axum::extract::{Request, State};
use axum::http::header::{
    AUTHORIZATION, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HOST, HeaderName, ORIGIN,
    REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use super::assets::{IMPORT_MAP_SHA256, SHELL_STYLE_SHA256};
use super::connection::Remote;
use crate::config::WebChanges;
use rmq_lite_acl::Protection;
use rmq_lite_admin::Problem;
use rmq_lite_admin::access::Principal;
use rmq_lite_text::coded;

/// Answered under any name: they say only "alive" and "ready", and probes choose their own Host.
const UNDER_ANY_NAME: [&str; 2] = ["/healthz", "/readyz"];

/// Calls below `/api/v1` that change nothing, and use POST only for their body.
const READING_POSTS: [&str; 3] = ["/await", "/expect", "/idle"];

/// Where users sign in and out.
pub(super) const SESSION_PATH: &str = "/api/v1/session";

/// The names under which the server may be asked.
#[derive(Clone, Debug)]
pub(super) struct Names {
    /// Address that the socket is bound to.
    pub(super) bound: IpAddr,
    /// Host given with `--advertise`.
    pub(super) advertised: Option<String>,
}

impl Names {
    /// Says whether only our own pages can have this host.
    ///
    /// That is so for loopback, the bound address and the advertised host. When the server listens beyond loopback, it
    /// is so for every IP address, because a foreign page needs a name for DNS rebinding (and behind a port mapping the
    /// server does not know its own addresses), and for names without a dot, which no public page has.
    fn are_ours(&self, host: &str) -> bool {
        let host = host.trim_start_matches('[').trim_end_matches(']').trim_end_matches('.');
        let equals = |name: &str| host.eq_ignore_ascii_case(name);
        let reachable = !self.bound.is_loopback();
        if let Ok(address) = host.parse::<IpAddr>() {
            let address = address.to_canonical();
            let advertised = self.advertised.as_deref().is_some_and(|name| name.parse() == Ok(address));
            return address.is_loopback() || address == self.bound || advertised || reachable;
        }
        let local = equals("localhost") || host.to_ascii_lowercase().ends_with(".localhost");
        let plain = reachable && !host.is_empty() && !host.contains('.');
        local || plain || self.advertised.as_deref().is_some_and(equals)
    }
}

/// Checks a request, runs it, and sets the headers that every answer has.
pub(super) async fn guard(State(names): State<Names>, request: Request, next: Next) -> Response {
    let mut response = match check(&names, &request) {
        Ok(()) => next.run(request).await,
        Err(problem) => problem.into_response(),
    };
    let headers = response.headers_mut();
    let policy = format!(
        "default-src 'self'; script-src 'self' 'sha256-{IMPORT_MAP_SHA256}'; object-src 'none'; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'; style-src 'self' 'sha256-{SHELL_STYLE_SHA256}'"
    );
    let policy = HeaderValue::from_str(&policy).expect("the policy is plain ASCII");
    headers.insert(CONTENT_SECURITY_POLICY, policy);
    for (name, value) in [
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "no-referrer"),
        (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
        (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

fn check(names: &Names, request: &Request) -> Result<(), Problem> {
    if UNDER_ANY_NAME.contains(&request.uri().path()) && *request.method() == Method::GET {
        return Ok(());
    }
    let headers = request.headers();
    let host = own_host(names, request)?;
    if headers.contains_key(ORIGIN) && !is_own_origin(headers, &host) {
        let detail = coded!("foreign-origin", "cross-origin requests are not allowed");
        return Err(Problem::new(StatusCode::FORBIDDEN, detail));
    }
    let word = |name: &str| headers.get(name).map_or("", |value| value.to_str().unwrap_or("?"));
    let foreign = !matches!(word("sec-fetch-site"), "" | "same-origin" | "none");
    if foreign && word("sec-fetch-mode") != "navigate" {
        let detail = coded!("foreign-site", "cross-site requests are not allowed");
        return Err(Problem::new(StatusCode::FORBIDDEN, detail));
    }
    let changes = !request.method().is_safe();
    if changes && foreign {
        let detail = coded!("foreign-site-change", "cross-site requests cannot make changes");
        return Err(Problem::new(StatusCode::FORBIDDEN, detail));
    }
    Ok(())
}

/// Returns the request's host and port, if it has exactly one and the host is ours.
fn own_host(names: &Names, request: &Request) -> Result<Authority, Problem> {
    let unclear = || {
        Problem::new(
            StatusCode::BAD_REQUEST,
            coded!("invalid-host-header", "the request must have exactly one valid Host header"),
        )
    };
    let mut hosts = request.headers().get_all(HOST).iter();
    let (Some(host), None) = (hosts.next(), hosts.next()) else { return Err(unclear()) };
    let host = host.to_str().ok().and_then(|text| text.parse::<Authority>().ok()).ok_or_else(unclear)?;
    // An absolute request target overrides the header, so its host must be ours as well.
    for authority in request.uri().authority().into_iter().chain([&host]) {
        if !names.are_ours(authority.host())
            && !super::connection::Encrypted::certifies(request, authority.host())
        {
            let detail = coded!(
                "unknown-host",
                "host \"{host}\" is not allowed; use localhost or the server's IP address, or allow the name with `--advertise`",
                host = authority.host()
            );
            return Err(Problem::new(StatusCode::MISDIRECTED_REQUEST, detail));
        }
    }
    Ok(host)
}

fn is_own_origin(headers: &HeaderMap, host: &Authority) -> bool {
    let mut origins = headers.get_all(ORIGIN).iter();
    let (Some(origin), None) = (origins.next(), origins.next()) else { return false };
    let origin = origin.to_str().unwrap_or_default();
    let authority = origin.strip_prefix("http://").or_else(|| origin.strip_prefix("https://"));
    authority.is_some_and(|authority| authority.eq_ignore_ascii_case(host.as_str()))
}

/// Says whether a request's body calls itself JSON.
pub(super) fn is_json(headers: &HeaderMap) -> bool {
    let kind = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    kind.split(';').next().unwrap_or_default().trim().eq_ignore_ascii_case("application/json")
}

/// Says whether a request changes nothing. `path` is its path below `/api/v1`.
pub(super) fn is_read(method: &Method, path: &str) -> bool {
    method.is_safe() || (method == Method::POST && READING_POSTS.contains(&path))
}

/// Refuses what another machine may not change.
pub(super) async fn changes(State(changes): State<WebChanges>, request: Request, next: Next) -> Response {
    let remote = request.extensions().get::<Remote>().map(|Remote(address)| *address);
    let protection = request.extensions().get::<Principal>().map_or(Protection::Off, Principal::protection);
    let changes = match (protection, changes) {
        (Protection::On, WebChanges::Refused) if request.uri().path() != SESSION_PATH => WebChanges::Refused,
        // The user's policies decide.
        (Protection::On, _) => WebChanges::Allowed,
        (Protection::NoUsers, WebChanges::Allowed) => WebChanges::Refused,
        (_, changes) => changes,
    };
    match refusal(&changes, &request, remote) {
        Some(problem) => problem.into_response(),
        None => next.run(request).await,
    }
}

/// Returns why a request may not be answered, if it comes from another machine and could change something.
pub(super) fn refusal(
    changes: &WebChanges,
    request: &Request,
    remote: Option<SocketAddr>,
) -> Option<Problem> {
    let path = request.uri().path().strip_prefix("/api/v1").unwrap_or_default();
    if is_read(request.method(), path) || remote.is_none_or(|remote| remote.ip().to_canonical().is_loopback())
    {
        return None;
    }
    let said =
        request.headers().get(AUTHORIZATION).and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
    match changes {
        WebChanges::Allowed => None,
        WebChanges::WithToken(token) if said.is_some_and(|said| are_equal(said, token.as_bytes())) => None,
        WebChanges::WithToken(_) => {
            let detail = coded!(
                "token-required",
                "changes from other machines require the server's `--web-token`, sent as `Authorization: Bearer TOKEN`"
            );
            Some(Problem::new(StatusCode::UNAUTHORIZED, detail))
        }
        WebChanges::Refused => {
            let detail = coded!(
                "server-read-only",
                "the console and the HTTP API are read-only for other machines; start the server with `--web-token` to allow changes from them"
            );
            Some(Problem::new(StatusCode::FORBIDDEN, detail))
        }
    }
}

/// Compares in a time that does not tell how much is right.
fn are_equal(one: &[u8], other: &[u8]) -> bool {
    one.len() == other.len() && one.iter().zip(other).fold(0, |all, (one, other)| all | (one ^ other)) == 0
}
