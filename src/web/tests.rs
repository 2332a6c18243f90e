//! Which requests the HTTP side answers, and how; without sockets and without a broker.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::header::{
    ALLOW, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, IF_NONE_MATCH, WWW_AUTHENTICATE,
};
use axum::http::{HeaderMap, Request, StatusCode};
use futures_util::future::BoxFuture;
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use serde_json::{Value, json};

use super::guard::Names;
use super::*;
use crate::broker::Broker;
use crate::broker::reset::Kept;
use crate::broker::snapshot::Snapshot;
use crate::clock::Clock;
use crate::remoting::Routes;

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const EVERY: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

struct Answer {
    status: u16,
    headers: HeaderMap,
    body: String,
}

impl Answer {
    fn detail(&self) -> String {
        assert_eq!(self.headers[CONTENT_TYPE], "application/problem+json", "{}", self.body);
        let problem: Value = serde_json::from_str(&self.body).unwrap();
        assert_eq!(problem["status"], self.status);
        let code = problem["code"].as_str().unwrap();
        assert!(!code.is_empty() && problem["params"].is_object(), "{problem}");
        assert_eq!(problem["type"], format!("urn:rmq-lite:{code}"));
        problem["detail"].as_str().unwrap().to_owned()
    }
}

/// A server that starts is alive but not ready, and answers every other request with what it is doing; the guard checks
/// these requests, too.
#[tokio::test]
async fn a_server_that_starts_says_what_it_is_at() {
    let ask = async |line: &str, host: &str| {
        let router = starting_router(
            || Some(progress_text("checking messages: 37 %, 37 of 100 MB of the log at 9 MB/s")),
            Names { bound: LOOPBACK, advertised: None },
        );
        let (method, target) = line.split_once(' ').unwrap();
        let request = Request::builder().method(method).uri(target).header("Host", host);
        let service = TowerToHyperService::new(router);
        let (parts, body) = service.call(request.body(Body::empty()).unwrap()).await.unwrap().into_parts();
        let body = to_bytes(Body::new(body), 1 << 16).await.unwrap();
        Answer {
            status: parts.status.as_u16(),
            headers: parts.headers,
            body: String::from_utf8(body.to_vec()).unwrap(),
        }
    };
    for line in ["GET /readyz", "GET /", "GET /api/v1/topics"] {
        let answer = ask(line, "localhost").await;
        let wanted = "the server is starting; checking messages: 37 %, 37 of 100 MB of the log at 9 MB/s";
        assert_eq!((answer.status, answer.detail().as_str()), (503, wanted), "{line}");
    }
    assert_eq!(ask("GET /healthz", "localhost").await.status, 200);
    assert_eq!(ask("GET /", "evil.example").await.status, 421);
}

/// A server without brokers.
struct NoBrokers;

impl Brokers for NoBrokers {
    fn has(&self, _: Which) -> bool {
        false
    }
    fn running(&self, _: Which) -> Option<Arc<Broker>> {
        None
    }
    fn routes(&self) -> Vec<Arc<Routes<Broker>>> {
        Vec::new()
    }
    fn stop(&self, _: Which) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }
    fn set_pace(&self, _: f64) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(std::future::ready(Ok(())))
    }
    fn reset(self: Arc<Self>, _: Vec<Kept>) -> BoxFuture<'static, Result<i64, String>> {
        Box::pin(std::future::ready(Err("no broker".to_owned())))
    }
    fn empty(self: Arc<Self>, _: String) -> BoxFuture<'static, Result<i64, String>> {
        Box::pin(std::future::ready(Err("no broker".to_owned())))
    }
    fn restore(self: Arc<Self>, _: Arc<Snapshot>) -> BoxFuture<'static, Result<(), String>> {
        Box::pin(std::future::ready(Err("no broker".to_owned())))
    }
    fn start(&self, _: Which) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(std::future::ready(Ok(())))
    }
    fn advance(self: Arc<Self>, _: Duration) -> BoxFuture<'static, Result<ClockAdvanceReport, String>> {
        Box::pin(std::future::ready(Err("no clock".to_owned())))
    }
}

/// Sends one request to a console without broker that is bound to `bound`; headers as `Name: value` lines.
async fn ask(bound: IpAddr, advertised: Option<&str>, line: &str, headers: &str) -> Answer {
    let (method, target) = line.split_once(' ').unwrap();
    let mut request = Request::builder().method(method).uri(target);
    for header in headers.lines().map(str::trim).filter(|header| !header.is_empty()) {
        let (name, value) = header.split_once(':').unwrap();
        request = request.header(name, value.trim());
    }
    let state = AppState {
        name_server: None,
        brokers: Arc::new(NoBrokers),
        name_server_address: None,
        advertised_host: None,
        changes: WebChanges::default(),
        clock: Clock::starting_at(1_000),
    };
    let names = Names { bound, advertised: advertised.map(str::to_owned) };
    let service = TowerToHyperService::new(router(Arc::new(state), Arc::default(), names));
    let response = service.call(request.body(Body::empty()).unwrap()).await.unwrap();
    let (parts, body) = response.into_parts();
    let body = String::from_utf8(to_bytes(body, 1 << 20).await.unwrap().to_vec()).unwrap();
    Answer { status: parts.status.as_u16(), headers: parts.headers, body }
}

async fn status(bound: IpAddr, advertised: Option<&str>, host: &str) -> u16 {
    ask(bound, advertised, "GET /api/v1/cluster", &format!("Host: {host}")).await.status
}

/// A page whose own name points to 127.0.0.1 is not answered; names that a person would type are.
#[tokio::test]
async fn only_our_names_are_answered() {
    for host in [
        "localhost",
        "localhost:8082",
        "LOCALHOST.",
        "a.localhost:1",
        "127.0.0.1:8082",
        "127.8.8.8",
        "[::1]:8082",
    ] {
        assert_eq!(status(LOOPBACK, None, host).await, 200, "{host}");
    }
    for host in [
        "evil.example",
        "127.0.0.1.evil.example",
        "localhost.evil.example",
        "10.0.0.1",
        "[2001:db8::1]",
        "box",
        "::1",
    ] {
        assert!([400, 421].contains(&status(LOOPBACK, None, host).await), "{host}");
    }
    let lan = IpAddr::from([192, 168, 1, 5]);
    assert_eq!(status(lan, None, "192.168.1.5:8082").await, 200);
    assert_eq!(status(lan, None, "evil.example").await, 421);
    for host in ["192.168.1.5:8082", "[2001:db8::1]:8082", "mq", "build-box:8082"] {
        assert_eq!(status(EVERY, None, host).await, 200, "{host}");
    }
    assert_eq!(status(EVERY, None, "mq.example.com").await, 421);
    assert_eq!(status(EVERY, Some("MQ.example.com"), "mq.example.com:80").await, 200);
    let answer = ask(LOOPBACK, None, "GET /", "Host: evil.example").await;
    assert!(answer.detail().contains("host \"evil.example\" is not allowed"), "{}", answer.body);
}

/// Requests without a Host, with two, with nonsense, or with a target that names another host are refused.
#[tokio::test]
async fn unclear_hosts_are_refused() {
    let cases = [
        ("GET /api/v1/cluster", "", 400),
        ("GET /api/v1/cluster", "Host: localhost\nHost: localhost", 400),
        ("GET /api/v1/cluster", "Host: local host", 400),
        ("GET /api/v1/cluster", "Host: ", 400),
        ("GET http://evil.example/api/v1/cluster", "Host: localhost", 421),
        ("GET http://localhost/api/v1/cluster", "Host: evil.example", 421),
    ];
    for (line, headers, expected) in cases {
        assert_eq!(ask(LOOPBACK, None, line, headers).await.status, expected, "{line} {headers}");
    }
}

/// Probes choose their own Host; they learn only whether the server lives and is ready.
#[tokio::test]
async fn probes_need_no_name() {
    for path in ["/healthz", "/readyz"] {
        assert_eq!(ask(LOOPBACK, None, &format!("GET {path}"), "Host: anything.example").await.status, 200);
        assert_eq!(ask(LOOPBACK, None, &format!("GET {path}"), "").await.status, 200);
        assert_eq!(ask(LOOPBACK, None, &format!("POST {path}"), "Host: evil.example").await.status, 421);
    }
}

/// Pages of other origins, on this machine or elsewhere, get nothing; our own page and a typed address do.
#[tokio::test]
async fn other_origins_are_refused() {
    let cases = [
        ("", 200),
        ("Origin: http://localhost:8082", 200),
        ("Origin: https://LOCALHOST:8082", 200),
        ("Origin: http://localhost:3000", 403),
        ("Origin: http://127.0.0.1:8082", 403),
        ("Origin: http://evil.example", 403),
        ("Origin: null", 403),
        ("Origin: http://localhost:8082\nOrigin: http://evil.example", 403),
        ("Sec-Fetch-Site: same-origin\nSec-Fetch-Mode: cors", 200),
        ("Sec-Fetch-Site: none\nSec-Fetch-Mode: navigate", 200),
        ("Sec-Fetch-Site: cross-site\nSec-Fetch-Mode: navigate", 200),
        ("Sec-Fetch-Site: cross-site\nSec-Fetch-Mode: no-cors", 403),
        ("Sec-Fetch-Site: same-site\nSec-Fetch-Mode: cors", 403),
    ];
    for (headers, expected) in cases {
        let headers = format!("Host: localhost:8082\n{headers}");
        assert_eq!(ask(LOOPBACK, None, "GET /api/v1/cluster", &headers).await.status, expected, "{headers}");
    }
}

/// Other machines change nothing without the token if there is one, or nothing at all; this machine may, and all may look.
#[test]
fn changes_from_elsewhere() {
    let (here, elsewhere) = ("127.0.0.1:5", "192.0.2.9:5");
    let with_token = WebChanges::WithToken("secret".to_owned());
    for (changes, method, from, token, status) in [
        (&WebChanges::Allowed, "POST", elsewhere, "", None),
        (&with_token, "POST", here, "", None),
        (&with_token, "GET", elsewhere, "", None),
        (&with_token, "POST", elsewhere, "Bearer secret", None),
        (&with_token, "POST", elsewhere, "", Some(401)),
        (&with_token, "DELETE", elsewhere, "Bearer secre", Some(401)),
        (&with_token, "PUT", elsewhere, "Bearer secret2", Some(401)),
        (&with_token, "POST", "[::ffff:192.0.2.9]:5", "", Some(401)),
        (&with_token, "POST", "[::ffff:127.0.0.1]:5", "", None),
        (&WebChanges::Refused, "POST", elsewhere, "Bearer secret", Some(403)),
        (&WebChanges::Refused, "POST", here, "", None),
        (&WebChanges::Refused, "HEAD", elsewhere, "", None),
    ] {
        let request =
            Request::builder().method(method).header("Authorization", token).body(Body::empty()).unwrap();
        let refused = guard::refusal(changes, &request, Some(from.parse().unwrap()));
        let refused = refused.map(|problem| problem.into_response().status().as_u16());
        assert_eq!(refused, status, "{changes:?} {method} {from} {token}");
    }
}

#[test]
fn a_missing_token_is_challenged() {
    let challenge = |changes: WebChanges| {
        let request = Request::builder().method("POST").body(Body::empty()).unwrap();
        let problem = guard::refusal(&changes, &request, Some("192.0.2.9:5".parse().unwrap())).unwrap();
        let response = problem.into_response();
        (response.status().as_u16(), response.headers().get(WWW_AUTHENTICATE).cloned())
    };
    let bearer = "Bearer realm=\"rmq-lite\"".parse().unwrap();
    assert_eq!(challenge(WebChanges::WithToken("secret".to_owned())), (401, Some(bearer)));
    assert_eq!(challenge(WebChanges::Refused), (403, None));
}

#[tokio::test]
async fn a_problem_has_its_code_and_parameters() {
    let answer = ask(LOOPBACK, None, "GET /nothing", "Host: localhost").await;
    assert_eq!(
        serde_json::from_str::<Value>(&answer.body).unwrap(),
        json!({
            "type": "urn:rmq-lite:file-not-found",
            "title": "Not Found",
            "status": 404,
            "code": "file-not-found",
            "params": {"path": "nothing"},
            "detail": "\"/nothing\" not found; the console is at / and the API at /api/v1/",
        })
    );
}

#[tokio::test]
async fn errors_of_another_implementation_of_brokers_get_a_code() {
    let brokers: Arc<dyn Brokers> = Arc::new(NoBrokers);
    let error = brokers.advance_clock(Duration::from_secs(1), false).await.unwrap_err();
    assert_eq!((error.code(), error.as_str()), ("process-control-failed", "no clock"));
}

/// Of all operations in the OpenAPI document, other machines may use exactly those that change nothing without the token.
#[tokio::test]
async fn calls_that_change_nothing_need_no_token() {
    let document = ask(LOOPBACK, None, "GET /api/v1/openapi.json", "Host: localhost").await;
    let document: Value = serde_json::from_str(&document.body).unwrap();
    for changes in [WebChanges::Refused, WebChanges::WithToken("secret".to_owned())] {
        let is_allowed = |method: &str, path: &str| {
            let request = Request::builder().method(method).uri(path).body(Body::empty()).unwrap();
            guard::refusal(&changes, &request, Some("192.0.2.9:5".parse().unwrap())).is_none()
        };
        let mut allowed = Vec::new();
        for (path, methods) in document["paths"].as_object().unwrap() {
            let path = path.replace(['{', '}'], "");
            for method in methods.as_object().unwrap().keys().map(|method| method.to_uppercase()) {
                if method != "GET" && is_allowed(&method, &path) {
                    allowed.push(format!("{method} {path}"));
                }
            }
        }
        assert_eq!(allowed, ["POST /api/v1/await", "POST /api/v1/expect", "POST /api/v1/idle"]);
        for path in ["/await", "/api/v1/topics/await", "/api/v1/await/../reset", "/api/v1/reset?/await"] {
            assert!(!is_allowed("POST", path), "{path}");
        }
        assert!(!is_allowed("DELETE", "/api/v1/await"));
    }
}

/// Requests that could change something must be JSON, which a form on a foreign page cannot send.
#[tokio::test]
async fn changes_must_be_json() {
    let cases = [
        ("", 415),
        ("Content-Type: text/plain", 415),
        ("Content-Type: application/x-www-form-urlencoded", 415),
        ("Content-Type: application/jsonp", 415),
        ("Content-Type: application/json", 400),
        ("Content-Type: Application/JSON; charset=utf-8", 400),
        ("Content-Type: application/json\nOrigin: http://evil.example", 403),
        ("Content-Type: application/json\nSec-Fetch-Site: cross-site\nSec-Fetch-Mode: navigate", 403),
    ];
    for path in ["/api/v1/clock", "/api/v1/faults", "/api/v1/replication", "/api/v1/dead-letters/G/resend"] {
        for (headers, expected) in cases {
            let answer =
                ask(LOOPBACK, None, &format!("POST {path}"), &format!("Host: localhost\n{headers}")).await;
            assert_eq!(answer.status, expected, "{path} {headers}");
            answer.detail();
        }
    }
}

/// A method that a path does not know is answered with a 405 that names the allowed ones, whatever the content type;
/// paths and methods are those of the OpenAPI document.
#[tokio::test]
async fn wrong_methods_are_named_so() {
    let document = ask(LOOPBACK, None, "GET /api/v1/openapi.json", "Host: localhost").await;
    let document: Value = serde_json::from_str(&document.body).unwrap();
    let described = document["paths"].as_object().unwrap();
    for path in api::all().into_operations().iter().map(|operation| operation.path) {
        assert!(described.contains_key(&format!("/api/v1{path}")), "{path} is not described");
    }
    for (path, methods) in described {
        let path = path
            .replace("{topic}", "T")
            .replace("{group}", "G")
            .replace("{name}", "N")
            .replace("{client}", "C");
        let answer = ask(LOOPBACK, None, &format!("PATCH {path}"), "Host: localhost").await;
        assert_eq!(answer.status, 405, "{path}");
        assert!(answer.detail().contains("does not support that HTTP method"), "{}", answer.body);
        let allowed = answer.headers[ALLOW].to_str().unwrap().split(',').filter(|method| *method != "HEAD");
        let allowed: BTreeSet<String> = allowed.map(str::to_lowercase).collect();
        assert_eq!(allowed, methods.as_object().unwrap().keys().cloned().collect(), "{path}");
    }
    assert_eq!(ask(LOOPBACK, None, "POST /", "Host: localhost").await.status, 405);
}

/// Every answer says what browsers may do with it, errors too.
#[tokio::test]
async fn every_answer_has_its_headers() {
    for (line, host) in
        [("GET /", "localhost"), ("GET /api/v1/nothing", "localhost"), ("GET /", "evil.example")]
    {
        let answer = ask(LOOPBACK, None, line, &format!("Host: {host}")).await;
        let policy = answer.headers[CONTENT_SECURITY_POLICY].to_str().unwrap();
        assert!(policy.starts_with("default-src 'self'; script-src 'self' 'sha256-"), "{policy}");
        assert!(!policy.contains("unsafe"));
        for (name, value) in [
            ("x-content-type-options", "nosniff"),
            ("cross-origin-resource-policy", "same-origin"),
            ("referrer-policy", "no-referrer"),
        ] {
            assert_eq!(answer.headers[name], value);
        }
        assert!(!answer.headers.contains_key("access-control-allow-origin"));
    }
}

/// A file is answered with a tag, and with 304 when the client has it already.
#[tokio::test]
async fn files_have_tags() {
    let first = ask(LOOPBACK, None, "GET /", "Host: localhost").await;
    assert_eq!(
        (first.status, &first.headers[CONTENT_TYPE]),
        (200, &"text/html; charset=utf-8".parse().unwrap())
    );
    assert!(first.body.contains("<title>rmq-lite</title>"));
    let tag = first.headers[ETAG].to_str().unwrap();
    for known in [tag.to_owned(), format!("W/{tag}"), format!("\"other\", {tag}"), "*".to_owned()] {
        let again = ask(LOOPBACK, None, "GET /", &format!("Host: localhost\n{IF_NONE_MATCH}: {known}")).await;
        assert_eq!(
            (again.status, again.body.as_str(), &again.headers[ETAG]),
            (304, "", &first.headers[ETAG]),
            "{known}"
        );
    }
    let other = ask(LOOPBACK, None, "GET /", "Host: localhost\nIf-None-Match: \"other\"").await;
    assert_eq!(other.status, 200);
    let script = ask(LOOPBACK, None, "GET /app.js", "Host: localhost").await;
    assert_eq!(script.headers[CONTENT_TYPE], "text/javascript; charset=utf-8");
    assert_ne!(script.headers[ETAG], first.headers[ETAG]);
    let head = ask(LOOPBACK, None, "HEAD /app.js", "Host: localhost").await;
    assert_eq!((head.status, &head.headers[ETAG]), (200, &script.headers[ETAG]));
}

/// An unknown path is answered with a 404 that says where to look, whatever the path tries.
#[tokio::test]
async fn unknown_paths_are_problems() {
    for path in [
        "/nothing",
        "/../Cargo.toml",
        "/%2e%2e/Cargo.toml",
        "//app.js/x",
        "/vendor",
        "/vendor/SHA256SUMS",
        "/.",
        "/%00",
    ] {
        let answer = ask(LOOPBACK, None, &format!("GET {path}"), "Host: localhost").await;
        assert_eq!(answer.status, 404, "{path}");
        answer.detail();
    }
    for path in ["/api/v1/nothing", "/api/v1/topics/T", "/api/v1/groups/G", "/metrics"] {
        let answer = ask(LOOPBACK, None, &format!("GET {path}"), "Host: localhost").await;
        assert_eq!(answer.status, StatusCode::NOT_FOUND.as_u16(), "{path}");
        answer.detail();
    }
    let broken = ask(LOOPBACK, None, "GET /api/v1/topics/%ff", "Host: localhost").await;
    assert_eq!(broken.status, 400);
    broken.detail();
}
