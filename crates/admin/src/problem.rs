//! [`Problem`]: the one form of an error answer, `application/problem+json` of RFC 9457.

use axum::Json;
use axum::http::header::{CONTENT_TYPE, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use serde_json::{Map, Value};

use rmq_lite_client::{Refused, error_text};
use rmq_lite_protocol::wire::code::response;
use rmq_lite_remoting::{CodedRefusal, Refusal};
use rmq_lite_text::CodedText;
use serde::{Deserialize, Serialize};

/// Longest text in `params`; many come from the request.
const PARAM_BYTES_MAX: usize = 2_048;

/// Why a request is refused.
#[derive(Debug, thiserror::Error)]
#[error("{detail}")]
pub struct Problem {
    status: StatusCode,
    detail: CodedText,
    /// What programs can read beside the sentence.
    members: Box<Map<String, Value>>,
}

impl Problem {
    /// Makes a problem; `detail` is a sentence for a person.
    pub fn new(status: StatusCode, detail: impl Into<CodedText>) -> Self {
        Self { status, detail: detail.into().with_truncated_params(PARAM_BYTES_MAX), members: Box::default() }
    }

    /// Returns the HTTP status.
    pub fn status(&self) -> StatusCode {
        self.status
    }

    /// Returns what went wrong.
    pub fn text(&self) -> &CodedText {
        &self.detail
    }

    /// Adds a member with evidence.
    pub fn with(mut self, name: &str, evidence: Value) -> Self {
        self.members.insert(name.to_owned(), evidence);
        self
    }

    /// Makes a 400 for a faulty request.
    pub fn bad_request(detail: impl Into<CodedText>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, detail)
    }

    /// Makes a 404 for a thing that is not there.
    pub fn not_found(detail: impl Into<CodedText>) -> Self {
        Self::new(StatusCode::NOT_FOUND, detail)
    }
}

impl From<Problem> for CodedText {
    fn from(problem: Problem) -> Self {
        problem.detail
    }
}

/// A mistake in a request's body.
impl From<rmq_lite_text::document::Error> for Problem {
    fn from(mistake: rmq_lite_text::document::Error) -> Self {
        let line = mistake.line;
        Self::bad_request(mistake).with("line", line.into())
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        CodedRefusal::from(refusal).into()
    }
}

/// A broker's refusal; the HTTP status follows from the response code.
impl From<CodedRefusal> for Problem {
    fn from(refusal: CodedRefusal) -> Self {
        let status = match refusal.code {
            response::TOPIC_NOT_EXIST | response::SUBSCRIPTION_GROUP_NOT_EXIST => StatusCode::NOT_FOUND,
            response::MESSAGE_ILLEGAL | response::INVALID_PARAMETER => StatusCode::BAD_REQUEST,
            response::NO_PERMISSION => StatusCode::FORBIDDEN,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, refusal.remark)
    }
}

/// What a NameServer or a broker refuses, or why it cannot be asked.
impl From<anyhow::Error> for Problem {
    fn from(cause: anyhow::Error) -> Self {
        match cause.downcast::<Refused>() {
            Ok(refused) => refused.refusal.into(),
            Err(cause) => match error_text(&cause) {
                text if text.code() == "send-not-confirmed" => {
                    Self::new(StatusCode::SERVICE_UNAVAILABLE, text)
                }
                text => Self::new(StatusCode::BAD_GATEWAY, text),
            },
        }
    }
}

/// An error response (RFC 9457). Some have additional fields: `missing` (`topic` or `group`) in a 404, `line` for an
/// error in a document, and the details listed under each operation.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Problem"))]
pub struct ProblemBody {
    /// `urn:rmq-lite:` and the code.
    #[serde(rename = "type")]
    pub kind: String,
    /// The HTTP reason phrase.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// What went wrong, and what to do about it.
    #[serde(flatten)]
    pub text: CodedText,
    /// The evidence.
    #[serde(flatten)]
    pub members: Map<String, Value>,
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let body = ProblemBody {
            kind: format!("urn:rmq-lite:{}", self.detail.code()),
            title: self.status.canonical_reason().unwrap_or("Error").to_owned(),
            status: self.status.as_u16(),
            text: self.detail,
            members: *self.members,
        };
        let mut response = (self.status, Json(body)).into_response();
        if self.status == StatusCode::UNAUTHORIZED {
            response
                .headers_mut()
                .insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer realm=\"rmq-lite\""));
        }
        let kind = HeaderValue::from_static("application/problem+json");
        response.headers_mut().insert(CONTENT_TYPE, kind);
        response
    }
}
