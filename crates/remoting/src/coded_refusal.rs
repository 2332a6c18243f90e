//! [`CodedRefusal`]: a refusal whose remark has a stable code, for requests that also arrive through the HTTP API.

use std::pin::Pin;

use rmq_lite_protocol::wire::code::response;
use rmq_lite_protocol::wire::command::Reply;
use rmq_lite_text::{CodedText, coded};

use super::answer::{Outcome, Refusal};

/// A [`Refusal`] with a coded remark. Converts into a plain one for remoting clients, which get the English text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{remark}")]
pub struct CodedRefusal {
    /// Response code.
    pub code: i32,
    /// In the wording that real clients match on.
    pub remark: CodedText,
}

impl CodedRefusal {
    /// Creates a refusal.
    pub fn new(code: i32, remark: CodedText) -> Self {
        Self { code, remark }
    }
}

impl From<CodedRefusal> for Refusal {
    fn from(refusal: CodedRefusal) -> Self {
        Self { code: refusal.code, remark: refusal.remark.into() }
    }
}

/// The remark of a plain refusal, such as one from another process, is a parameter of its response code's text.
impl From<Refusal> for CodedRefusal {
    fn from(Refusal { code, remark }: Refusal) -> Self {
        let remark = match code {
            response::SYSTEM_ERROR => coded!("response-system-error", "{remark}", remark),
            response::SYSTEM_BUSY => coded!("response-system-busy", "{remark}", remark),
            response::SERVICE_NOT_AVAILABLE => coded!("response-service-not-available", "{remark}", remark),
            response::NO_PERMISSION => coded!("response-no-permission", "{remark}", remark),
            response::MESSAGE_ILLEGAL => coded!("response-message-illegal", "{remark}", remark),
            response::INVALID_PARAMETER => coded!("response-invalid-parameter", "{remark}", remark),
            response::TOPIC_NOT_EXIST => coded!("response-topic-not-exist", "{remark}", remark),
            response::SUBSCRIPTION_GROUP_NOT_EXIST => {
                coded!("response-subscription-group-not-exist", "{remark}", remark)
            }
            _ => coded!("response-other", "{remark}", remark),
        };
        Self { code, remark }
    }
}

/// An [`Outcome`] whose refusal is coded.
pub enum CodedOutcome {
    /// The response is ready.
    Now(Result<Reply, CodedRefusal>),
    /// The response is ready when this future is.
    Later(Pin<Box<dyn Future<Output = Result<Reply, CodedRefusal>> + Send>>),
}

impl CodedOutcome {
    /// Responds when `future` is ready.
    pub fn later(future: impl Future<Output = Result<Reply, CodedRefusal>> + Send + 'static) -> Self {
        Self::Later(Box::pin(future))
    }

    /// Waits for the response.
    pub async fn answer(self) -> Result<Reply, CodedRefusal> {
        match self {
            Self::Now(answer) => answer,
            Self::Later(answer) => answer.await,
        }
    }
}

impl From<CodedOutcome> for Outcome {
    fn from(outcome: CodedOutcome) -> Self {
        match outcome {
            CodedOutcome::Now(answer) => Self::Now(answer.map_err(Refusal::from)),
            CodedOutcome::Later(answer) => Self::later(async { Ok(answer.await?) }),
        }
    }
}
