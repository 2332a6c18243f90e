//! How a request is served that an ordered fault strikes: the role says what goes wrong, the connection does it. The gRPC
//! endpoint does the same to its calls.

use std::time::Duration;

use super::answer::Answer;
use rmq_lite_protocol::wire::code::response;
use rmq_lite_system::faults::Mishap;

/// What is done to one request; by default nothing.
#[derive(Debug)]
pub struct Treatment<A = Answer> {
    /// Answered instead of serving it.
    pub instead: Option<A>,
    /// How many times more it is served, as if the client had repeated it.
    pub repeats: u32,
    /// How much later it is answered.
    pub delay: Duration,
    /// What follows.
    pub ending: Ending,
}

impl<A> Default for Treatment<A> {
    fn default() -> Self {
        Self { instead: None, repeats: 0, delay: Duration::ZERO, ending: Ending::Answer }
    }
}

impl<A> Treatment<A> {
    /// Adds up what ordered faults do to one request. `refused` makes an answer of a code and a text, `lost` the one of a
    /// message that is called stored and is not.
    pub fn of(mishaps: Vec<Mishap>, refused: impl Fn(i32, String) -> A, lost: impl Fn() -> A) -> Self {
        let mut treatment = Self::default();
        for mishap in mishaps {
            match mishap {
                Mishap::Refuse { code, remark } => treatment.instead = Some(refused(code, remark)),
                Mishap::Lose => treatment.instead = Some(lost()),
                Mishap::Delay(delay) => treatment.delay += delay,
                Mishap::Repeat(times) => treatment.repeats += times,
                Mishap::NoAnswer => treatment.ending = treatment.ending.max(Ending::Silence),
                Mishap::CloseAfter => treatment.ending = Ending::Close,
                Mishap::CloseBefore => {
                    treatment.ending = Ending::Close;
                    // Nobody sees it.
                    treatment.instead = Some(refused(response::SYSTEM_ERROR, String::new()));
                }
            }
        }
        treatment
    }
}

/// What follows when a request has been served; the greater one outdoes the other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ending {
    /// It is answered.
    #[default]
    Answer,
    /// Nothing is sent.
    Silence,
    /// The connection is closed, without an answer.
    Close,
}
