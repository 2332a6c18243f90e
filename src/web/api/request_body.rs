//! Checks the type and the encoding of a request's body, and words the rejections of a body, a query or a path for people.

use std::borrow::Cow;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::extract::rejection::{JsonRejection, PathRejection, QueryRejection};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use serde::de::DeserializeOwned;

use crate::document::{self, explain, wrong_field};
use crate::web::guard;
use rmq_lite_admin::Problem;
use rmq_lite_text::{CodedText, coded};

/// Paths that read their body as a [`document`]: JSON, JSON Lines or YAML.
const DOCUMENT_PATHS: [&str; 3] = ["/seed", "/messages", "/faults"];
/// The types that those paths take beside JSON. A browser sends none of them to another origin without a preflight.
const DOCUMENT_TYPES: [&str; 10] = [
    "application/jsonl",
    "application/jsonlines",
    "application/x-jsonl",
    "application/x-jsonlines",
    "application/ndjson",
    "application/x-ndjson",
    "application/yaml",
    "application/x-yaml",
    "text/yaml",
    "text/x-yaml",
];

tokio::task_local! {
    /// The JSON of the request that is being handled. A rejection does not have it, and needs it to name a wrong field.
    static JSON_BODY: Bytes;
}

/// Refuses to change anything for a request that is not JSON or YAML: a form on a foreign page can send only other content
/// types, and no DELETE.
pub(in crate::web) async fn changes_are_json(request: Request, next: Next) -> Response {
    let method = request.method();
    if method.is_safe() || method == Method::DELETE {
        return next.run(request).await;
    }
    let path = request.uri().path();
    let takes_documents = DOCUMENT_PATHS.contains(&path.strip_prefix("/api/v1").unwrap_or(path));
    match (takes_documents, guard::is_json(request.headers())) {
        (true, is_json) if is_json || is_document(request.headers()) => next.run(request).await,
        (false, true) => {
            let (head, body) = request.into_parts();
            match as_utf8(body).await {
                Ok(json) => {
                    JSON_BODY.scope(json.clone(), next.run(Request::from_parts(head, json.into()))).await
                }
                Err(problem) => problem.into_response(),
            }
        }
        _ => {
            let detail = if takes_documents {
                coded!(
                    "unsupported-document-type",
                    "unsupported content type; send Content-Type: application/json, application/jsonl or \
                     application/yaml"
                )
            } else {
                coded!(
                    "unsupported-content-type",
                    "unsupported content type; send Content-Type: application/json"
                )
            };
            Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, detail).into_response()
        }
    }
}

fn is_document(headers: &HeaderMap) -> bool {
    let kind = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let kind = kind.split(';').next().unwrap_or_default().trim();
    DOCUMENT_TYPES.iter().any(|known| known.eq_ignore_ascii_case(kind))
}

/// Converts a body in UTF-16, and drops a byte order mark. The connection has already read the body within its limit.
async fn as_utf8(body: Body) -> Result<Bytes, Problem> {
    let bytes = to_bytes(body, usize::MAX).await.map_err(|_| unreadable())?;
    Ok(match document::decode(&bytes)? {
        Cow::Borrowed(text) => bytes.slice_ref(text.as_bytes()),
        Cow::Owned(text) => text.into(),
    })
}

pub(super) fn unreadable() -> Problem {
    Problem::bad_request(coded!(
        "request-body-unreadable",
        "the request body could not be read; send it again"
    ))
}

pub(super) fn json_problem<T: DeserializeOwned>(rejection: &JsonRejection) -> Problem {
    let text = rejection.body_text();
    match rejection {
        JsonRejection::JsonDataError(_) => Problem::bad_request(explain(&with_field::<T>(cause(&text)))),
        JsonRejection::JsonSyntaxError(_) => Problem::bad_request(syntax_error(cause(&text))),
        _ => unreadable(),
    }
}

/// Puts the field and its line into an error about a value, where `serde` has left them out.
fn with_field<T: DeserializeOwned>(cause: &str) -> String {
    let located = || {
        let (error, _) = cause.rsplit_once(" at line ").filter(|_| cause.starts_with("invalid "))?;
        let body =
            JSON_BODY.try_with(Bytes::clone).ok().filter(|body| body.trim_ascii_start().starts_with(b"{"))?;
        let nodes = document::items(&body, &[]).ok()?;
        let field = wrong_field::<T>(nodes.first()?)?;
        Some(format!("{}: {error} at line {} column 0", field.name, field.line))
    };
    located().unwrap_or_else(|| cause.to_owned())
}

pub(super) fn query_problem(rejection: &QueryRejection) -> Problem {
    let cause = explain(cause(&rejection.body_text()));
    Problem::bad_request(coded!("invalid-query", "invalid query string: {cause}", cause))
}

pub(super) fn path_problem(rejection: &PathRejection) -> Problem {
    let text = rejection.body_text();
    let name = match text.split('`').nth(1) {
        Some(name) => coded!("path-parameter", "`{name}`", name),
        None => coded!("unnamed-path-parameter", "a name"),
    };
    Problem::bad_request(coded!(
        "invalid-path",
        "{name} in the path is not valid; write it as percent-encoded UTF-8",
        name
    ))
}

/// Drops the "Failed to ..." with which axum starts a rejection.
fn cause(rejection: &str) -> &str {
    rejection.split_once(": ").map_or(rejection, |(_, cause)| cause)
}

fn syntax_error(cause: &str) -> CodedText {
    let (cause, position) = cause.rsplit_once(" at line ").unwrap_or((cause, "1 column 0"));
    let (line, column) = position.split_once(" column ").unwrap_or((position, "0"));
    let [line, column] = [line, column].map(|number| number.parse::<u64>().unwrap_or_default());
    let (path, cause) = cause.rsplit_once(": ").unwrap_or(("?", cause));
    if cause.starts_with("EOF") && (line, column) == (1, 0) {
        return coded!(
            "json-body-empty",
            "the request body is empty; send a JSON object, at least {example}",
            example = "{}"
        );
    }
    let near = match path.trim_end_matches(['?', '.']) {
        "" => CodedText::default(),
        path => coded!("json-body-location", ", in `{path}`", path = document::shown(path)),
    };
    let fix = syntax_fix(cause);
    coded!(
        "json-body-invalid",
        "line {line}: invalid JSON at column {column}{near}: {fix}",
        line,
        column,
        near,
        fix
    )
}

/// Returns the advice for a syntax error of `serde_json`.
fn syntax_fix(cause: &str) -> CodedText {
    match cause {
        _ if cause.starts_with("EOF") => {
            coded!("json-fix-unclosed", "unexpected end of input; close every quote and bracket")
        }
        _ if cause.contains("escape") || cause.contains("surrogate") => {
            coded!("json-fix-backslash", "write a backslash in a string as \\\\")
        }
        _ if cause.starts_with("control character") => {
            coded!("json-fix-control-character", "write a tab or line break in a string as \\t or \\n")
        }
        _ if cause.starts_with("expected `,`") => {
            coded!("json-fix-comma", "add the missing comma or closing bracket")
        }
        "expected `:`" => coded!("json-fix-colon", "add a colon after the field name"),
        "key must be a string" => coded!("json-fix-field-quotes", "put field names in double quotes"),
        "trailing comma" => coded!("json-fix-trailing-comma", "remove the comma before the closing bracket"),
        "trailing characters" => {
            coded!("json-fix-trailing-text", "send one JSON value, with nothing after it")
        }
        "invalid number" | "number out of range" => {
            coded!("json-fix-number", "correct the number, or put the value in double quotes")
        }
        "recursion limit exceeded" => {
            coded!("json-fix-depth", "nest lists and objects at most 128 levels deep")
        }
        _ => coded!(
            "json-fix-value",
            "expected a value of the type listed in /api/v1/openapi.json; put text in double quotes"
        ),
    }
}
