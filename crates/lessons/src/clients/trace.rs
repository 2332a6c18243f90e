//! What the clients of a lesson have done in the current step: how messages moved, for the drawings, and which frames were
//! exchanged, for `--explain`.

use std::sync::Arc;

use parking_lot::Mutex;
use rmq_lite_client::connection::Tracer;
use serde_json::{Map, Value};

use super::Message;
use rmq_lite_protocol::wire::code::{request, response};
use rmq_lite_protocol::wire::command::{Command, Request};

/// Most moves, and most frames, that are kept until they are taken.
const ENTRIES_MAX: usize = 1_000;

/// Something that happened to a message. Consumers are named by their client id.
#[derive(Clone, Debug)]
pub(crate) enum Move {
    /// The broker has taken it.
    Sent(Message),
    /// This consumer got it.
    Delivered(String, Message),
    /// This consumer gave it back.
    Failed(String, Message),
}

/// A request, and its response if it has one.
#[derive(Clone, Debug)]
pub(crate) struct Exchange {
    pub(crate) sender: String,
    pub(crate) request: Frame,
    pub(crate) response: Option<Frame>,
}

/// The header of a request or a response.
#[derive(Clone, Debug)]
pub(crate) struct Frame {
    /// The name of its code.
    pub(crate) code: String,
    pub(crate) fields: Vec<(String, String)>,
}

impl Frame {
    fn of_request(request: &Request) -> Self {
        let fields = format!("{{{}}}", request.fields.as_json());
        let fields: Map<String, Value> = serde_json::from_str(&fields).unwrap_or_default();
        let text = |value: Value| value.as_str().unwrap_or_default().to_owned();
        Self {
            code: format!("{} ({})", request::name(request.code).unwrap_or_default(), request.code),
            fields: fields.into_iter().map(|(name, value)| (name, text(value))).collect(),
        }
    }

    fn of_response(response: &Command) -> Self {
        Self {
            code: format!("{} ({})", response::name(response.code).unwrap_or_default(), response.code),
            fields: response.fields.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        }
    }
}

/// Shared by all clients of a lesson.
#[derive(Clone, Default)]
pub(crate) struct Trace(Arc<Mutex<(Vec<Move>, Vec<Exchange>)>>);

impl Trace {
    pub(crate) fn moved(&self, moved: Move) {
        let moves = &mut self.0.lock().0;
        moves.extend((moves.len() < ENTRIES_MAX).then_some(moved));
    }

    pub(crate) fn exchanged(&self, sender: &str, request: Frame, response: Option<Frame>) {
        let exchanges = &mut self.0.lock().1;
        let exchange = Exchange { sender: sender.to_owned(), request, response };
        exchanges.extend((exchanges.len() < ENTRIES_MAX).then_some(exchange));
    }

    pub(crate) fn take_moves(&self) -> Vec<Move> {
        std::mem::take(&mut self.0.lock().0)
    }

    pub(crate) fn take_exchanges(&self) -> Vec<Exchange> {
        std::mem::take(&mut self.0.lock().1)
    }
}

impl Tracer for Trace {
    fn called(&self, client_id: &str, request: &Request, response: Option<&Command>) {
        self.exchanged(client_id, Frame::of_request(request), response.map(Frame::of_response));
    }

    fn called_back(&self, request: &Request) {
        self.exchanged("broker", Frame::of_request(request), None);
    }
}
