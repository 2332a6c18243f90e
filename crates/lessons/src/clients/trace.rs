//! What the clients of a lesson have done since somebody looked: how messages moved, for the drawings, and which frames were
//! exchanged, for `--explain`.

use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Map, Value};

use super::Message;
use crate::wire::code::{request, response};
use crate::wire::command::{Command, Request};

/// Most moves, and most frames, that are kept while nobody looks.
const KEPT_MAX: usize = 1_000;

/// Something that happened to a message. Consumers are named by their client id.
#[derive(Clone, Debug)]
pub(in super::super) enum Move {
    /// The broker has taken it.
    Sent(Message),
    /// This consumer got it.
    Given(String, Message),
    /// This consumer gave it back.
    Failed(String, Message),
}

/// A request, and the answer if it has one.
#[derive(Clone, Debug)]
pub(in super::super) struct Exchange {
    pub(in super::super) sender: String,
    pub(in super::super) request: Frame,
    pub(in super::super) answer: Option<Frame>,
}

/// The header of a request or an answer.
#[derive(Clone, Debug)]
pub(in super::super) struct Frame {
    /// The name of its code.
    pub(in super::super) code: String,
    pub(in super::super) fields: Vec<(String, String)>,
}

impl Frame {
    pub(super) fn of_request(request: &Request) -> Self {
        let fields = format!("{{{}}}", request.fields.as_json());
        let fields: Map<String, Value> = serde_json::from_str(&fields).unwrap_or_default();
        let text = |value: Value| value.as_str().unwrap_or_default().to_owned();
        Self {
            code: format!("{} ({})", request::name(request.code).unwrap_or_default(), request.code),
            fields: fields.into_iter().map(|(name, value)| (name, text(value))).collect(),
        }
    }

    pub(super) fn of_answer(answer: &Command) -> Self {
        Self {
            code: format!("{} ({})", response::name(answer.code).unwrap_or_default(), answer.code),
            fields: answer.fields.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        }
    }
}

/// Shared by all clients of a lesson.
#[derive(Clone, Default)]
pub(in super::super) struct Trace(Arc<Mutex<(Vec<Move>, Vec<Exchange>)>>);

impl Trace {
    pub(in super::super) fn moved(&self, moved: Move) {
        let moves = &mut self.0.lock().0;
        moves.extend((moves.len() < KEPT_MAX).then_some(moved));
    }

    pub(in super::super) fn exchanged(&self, sender: &str, request: Frame, answer: Option<Frame>) {
        let exchanges = &mut self.0.lock().1;
        let exchange = Exchange { sender: sender.to_owned(), request, answer };
        exchanges.extend((exchanges.len() < KEPT_MAX).then_some(exchange));
    }

    pub(in super::super) fn take_moves(&self) -> Vec<Move> {
        std::mem::take(&mut self.0.lock().0)
    }

    pub(in super::super) fn take_exchanges(&self) -> Vec<Exchange> {
        std::mem::take(&mut self.0.lock().1)
    }
}
