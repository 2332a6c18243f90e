//! What a handler returns: a reply or a refusal, now or later.

use std::future::Future;
use std::pin::Pin;

use rmq_lite_protocol::wire::DecodeError;
use rmq_lite_protocol::wire::code::response;
use rmq_lite_protocol::wire::command::Reply;
use rmq_lite_system::lifecycle::spawn_blocking;

/// What a handler returns: the reply, or why there is none.
pub type Answer = Result<Reply, Refusal>;

/// A request that is refused: the only kind of error a client ever sees.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// Response code.
    pub code: i32,
    /// Text for people, in the wording that real clients match on.
    pub remark: String,
}

impl Refusal {
    /// Makes a refusal.
    pub fn new(code: i32, remark: impl ToString) -> Self {
        Self { code, remark: remark.to_string() }
    }
}

impl From<DecodeError> for Refusal {
    fn from(cause: DecodeError) -> Self {
        Self::new(response::SYSTEM_ERROR, cause)
    }
}

/// How a request goes on after its handler has run.
pub enum Outcome {
    /// It is answered now.
    Now(Answer),
    /// It is answered when this future is ready; the future is dropped if the connection ends first.
    Later(Pin<Box<dyn Future<Output = Answer> + Send>>),
}

impl Outcome {
    /// Answers when `future` is ready.
    pub fn later(future: impl Future<Output = Answer> + Send + 'static) -> Self {
        Self::Later(Box::pin(future))
    }

    /// Runs `work` on a thread that may block, and responds with its result.
    #[doc(hidden)]
    pub fn blocking(work: impl FnOnce() -> Answer + Send + 'static) -> Self {
        Self::later(async move {
            let result = spawn_blocking(work).await;
            result.unwrap_or_else(|cause| Err(Refusal::new(response::SYSTEM_ERROR, cause)))
        })
    }

    /// Returns the answer when it is there.
    pub async fn answer(self) -> Answer {
        match self {
            Self::Now(answer) => answer,
            Self::Later(answer) => answer.await,
        }
    }

    /// Delays the answer until `first` has finished.
    pub fn after(self, first: impl Future<Output = ()> + Send + 'static) -> Self {
        match self {
            Self::Now(answer) => Self::later(async move {
                first.await;
                answer
            }),
            Self::Later(answer) => Self::later(async move {
                first.await;
                answer.await
            }),
        }
    }
}

impl From<Answer> for Outcome {
    fn from(answer: Answer) -> Self {
        Self::Now(answer)
    }
}
