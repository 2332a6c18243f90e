//! How a failure reaches a client: as a code and a sentence in the answer. Mirrors `ResponseBuilder`.

use super::v2::{self, Code};
use crate::remoting::CodedRefusal;
use crate::remoting::Refusal;
use crate::wire::code::response;

/// Why a call fails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub(super) code: Code,
    /// Text for people, in the wording that clients and tests match on.
    pub(super) message: String,
}

impl Failure {
    pub(super) fn new(code: Code, message: impl ToString) -> Self {
        Self { code, message: message.to_string() }
    }
}

impl From<CodedRefusal> for Failure {
    fn from(refusal: CodedRefusal) -> Self {
        Refusal::from(refusal).into()
    }
}

impl From<Refusal> for Failure {
    /// Translates what the broker refuses, as Apache's proxy does in cluster mode, where the code says more than in local
    /// mode.
    fn from(refusal: Refusal) -> Self {
        let code = match refusal.code {
            response::TOPIC_NOT_EXIST => Code::TopicNotFound,
            response::SUBSCRIPTION_GROUP_NOT_EXIST => Code::ConsumerGroupNotFound,
            response::SYSTEM_BUSY | response::POLLING_FULL => Code::TooManyRequests,
            response::REQUEST_CODE_NOT_SUPPORTED => Code::NotImplemented,
            response::NO_PERMISSION => Code::Forbidden,
            response::SUBSCRIPTION_PARSE_FAILED => Code::IllegalFilterExpression,
            response::LMQ_QUOTA_EXCEEDED => Code::LiteTopicQuotaExceeded,
            response::LITE_SUBSCRIPTION_QUOTA_EXCEEDED => Code::LiteSubscriptionQuotaExceeded,
            _ => Code::InternalServerError,
        };
        Self { code, message: refusal.remark }
    }
}

/// Returns the status of an answer that says why it has nothing else.
pub(super) fn status(failure: Failure) -> Option<v2::Status> {
    Some(v2::Status { code: failure.code.into(), message: failure.message })
}

/// Returns the status of an answer that has what was asked for.
pub(super) fn done() -> Option<v2::Status> {
    Some(v2::Status { code: Code::Ok.into(), message: "OK".to_owned() })
}

/// Returns the status that all entries have, with its name, by which some look for it, or says that they differ.
pub(super) fn combined<'a>(mut entries: impl Iterator<Item = Option<&'a v2::Status>>) -> Option<v2::Status> {
    let first = entries.next().flatten()?;
    if entries.flatten().all(|other| other.code == first.code) {
        let (code, message) = (first.code(), &first.message);
        return if code == Code::Ok {
            done()
        } else {
            status(Failure::new(code, format!("{}: {message}", code.as_str_name())))
        };
    }
    status(Failure::new(Code::MultipleResults, "MULTIPLE_RESULTS"))
}

/// Refuses a call that 5.3.3 does not have either, in its words.
pub(super) fn unimplemented(method: &str) -> tonic::Status {
    tonic::Status::unimplemented(format!(
        "Method apache.rocketmq.v2.MessagingService/{method} is unimplemented"
    ))
}
