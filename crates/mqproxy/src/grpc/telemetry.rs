//! Telemetry: one stream from the client, and one to each master.
//!
//! Every master gets the client's latest settings, also one that appears or restarts later, so the client's own stream outlives
//! them. The client gets one response to its settings, and all other commands of all masters.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream;
use http::Response;
use hyper::body::Incoming;
use rmq_lite_remoting::budget::{FrameBudget, Share};
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use super::call::{self, Body, Call, Failure, Item, Messages, UNAVAILABLE};
use super::session::{Attachment, Session};
use super::{Connection, protobuf};
use crate::masters::{RETRY_PAUSE, SEARCH_LIMIT};
use crate::{Closer, PATIENCE};

/// Fields of `TelemetryCommand`.
const SETTINGS: u64 = 2;
const UNSUBSCRIBE_LITE: u64 = 9;
/// The commands whose first field is a nonce: those of a broker, and the client's responses.
const QUESTIONS: [u64; 2] = [6, 7];
const ANSWERS: [u64; 2] = [3, 4];
/// Paths in a command with settings.
const CLIENT_TYPE: &[u64] = &[SETTINGS, 1];
const FIFO: &[u64] = &[SETTINGS, 6, 3];
const LITE_CLIENT_TYPES: [u64; 2] = [5, 6];
/// Commands that may wait in each direction.
const QUEUE_MAX: usize = 4;
/// Longest pause between two attempts to give a master the settings.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// The client's stream.
struct Telemetry {
    connection: Arc<Connection>,
    call: Call,
    session: Arc<Session>,
    /// The client's latest settings, numbered from 1.
    settings: watch::Sender<(u64, Bytes)>,
    to_client: mpsc::Sender<Item>,
}

impl Drop for Telemetry {
    fn drop(&mut self) {
        self.connection.shared.sessions.remove(self.call.client_id(), &self.session);
    }
}

pub(super) fn serve(connection: Arc<Connection>, call: Call, body: Incoming) -> Response<Body> {
    let (to_client, items) = mpsc::channel(QUEUE_MAX);
    let life = connection.life.clone();
    let (session, settings) = (Arc::default(), watch::Sender::default());
    let telemetry = Arc::new(Telemetry { connection, call, session, settings, to_client });
    life.spawn_until_cancelled("telemetry", async move {
        tokio::select! {
            end = telemetry.run(Messages::new(body)) => drop(telemetry.to_client.send(Item::End(end)).await),
            () = telemetry.to_client.closed() => {}
        }
    });
    call::streaming_response(received(items))
}

fn received(mut items: mpsc::Receiver<Item>) -> impl stream::Stream<Item = Item> {
    stream::poll_fn(move |context| items.poll_recv(context))
}

/// What the masters have said to the latest settings.
enum Verdict {
    Undecided,
    Accepted(Bytes),
    Failed(Failure),
}

impl Telemetry {
    async fn run(self: &Arc<Self>, mut requests: Messages) -> Result<(), Failure> {
        let masters = &self.connection.shared.masters;
        let life = self.connection.life.child();
        let _end = life.token().drop_guard();
        let (closer, mut share) = (Arc::new(Closer::default()), Share::of(FrameBudget::of_process()));
        let (mut brokers, mut attachments) = (masters.changes(), self.session.attachments.subscribe());
        let mut to_brokers = HashMap::new();
        // The last response to settings, and since when the client has been waiting for the next.
        let (mut responded, mut waits_since_ms) = (None, None);
        masters.refresh().await;
        loop {
            for broker in masters.live() {
                to_brokers.entry(broker.clone()).or_insert_with(|| {
                    let (sender, answers) = mpsc::channel(QUEUE_MAX);
                    self.session.set(&broker, Attachment::Waiting);
                    life.spawn_until_cancelled("telemetry link", self.clone().follow(broker, answers));
                    sender
                });
            }
            let waited = waits_since_ms.map(|at_ms| masters.clock.liveness_ms() - at_ms);
            match self.verdict(waited.map(|ms| Duration::from_millis(ms as u64)), responded.is_some()) {
                Verdict::Accepted(command) if waited.is_some() || responded.as_ref() != Some(&command) => {
                    if LITE_CLIENT_TYPES.contains(&protobuf::number(&command, CLIENT_TYPE)) {
                        self.connection.shared.sessions.insert(self.call.client_id(), &self.session);
                    }
                    (responded, waits_since_ms) = (Some(command.clone()), None);
                    let _ = self.to_client.send(Item::Message(command)).await;
                }
                Verdict::Failed(failure) => return Err(failure),
                _ => {}
            }
            // Settings are answered one by one, so a client that does not read cannot send more.
            if waits_since_ms.is_none()
                && let Some(command) = requests.take()?
            {
                share.frame_done();
                if protobuf::get(&command, &[SETTINGS]).is_some() {
                    self.settings.send_modify(|settings| *settings = (settings.0 + 1, command));
                    waits_since_ms = Some(masters.clock.liveness_ms());
                } else if let Some((broker, answer)) = addressed(&command)
                    && let Some(sender) = to_brokers.get(broker)
                {
                    let _ = sender.try_send(answer);
                }
                continue;
            }
            share.keep(requests.buffered(), &closer).map_err(|_| Failure::out_of_memory())?;
            tokio::select! {
                is_open = requests.fill(), if waits_since_ms.is_none() => if !is_open? { return Ok(()) },
                _ = brokers.changed() => {}
                _ = attachments.changed() => {}
                () = sleep(RETRY_PAUSE), if waits_since_ms.is_some() => {}
                () = closer.0.cancelled() => return Err(Failure::out_of_memory()),
            }
        }
    }

    /// `waited` is how long the client has been waiting for a response, if it is.
    fn verdict(&self, waited: Option<Duration>, was_accepted: bool) -> Verdict {
        let latest = self.settings.borrow().0;
        let attachments = self.session.attachments.borrow();
        let (mut accepted, mut is_pending, mut down, mut rejected) = (Vec::new(), false, None, None);
        for attachment in attachments.values() {
            match attachment {
                Attachment::Attached(number, command) if *number == latest => accepted.push(command),
                Attachment::Attached(..) | Attachment::Waiting => is_pending = true,
                Attachment::Down(failure) => down = Some(failure),
                Attachment::Rejected(failure) => rejected = Some(failure),
            }
        }
        if is_pending && (accepted.is_empty() || waited.is_some_and(|waited| waited < PATIENCE)) {
            return Verdict::Undecided;
        }
        // A client chooses once whether it consumes in order, and must if any master delivers in order.
        let in_order = accepted.iter().find(|command| protobuf::number(command, FIFO) != 0);
        match (in_order.or(accepted.first()), rejected) {
            (Some(command), _) => Verdict::Accepted(Bytes::clone(command)),
            (None, Some(failure)) if down.is_none() || !was_accepted => Verdict::Failed(failure.clone()),
            _ if waited.is_some_and(|waited| waited >= SEARCH_LIMIT) && !was_accepted => {
                let none = || self.connection.shared.masters.none_registered().into();
                Verdict::Failed(down.cloned().unwrap_or_else(none))
            }
            _ => Verdict::Undecided,
        }
    }

    /// Keeps a stream open to one broker's master.
    async fn follow(self: Arc<Self>, broker: String, mut answers: mpsc::Receiver<Bytes>) {
        let masters = &self.connection.shared.masters;
        let mut pause = RETRY_PAUSE;
        loop {
            let address = masters.address(&broker);
            let ended = tokio::select! {
                biased;
                ended = self.attach(&broker, &mut answers) => ended.err(),
                () = masters.until_moved(&broker, address.as_deref()) => None,
            };
            let closed = || Failure::unavailable(format!("the stream to broker \"{broker}\" has ended"));
            let failure = ended.unwrap_or_else(closed);
            let is_down = failure.code == UNAVAILABLE;
            pause = if self.session.is_attached(&broker) { RETRY_PAUSE } else { PAUSE_MAX.min(2 * pause) };
            self.session.set(
                &broker,
                if is_down { Attachment::Down(failure) } else { Attachment::Rejected(failure) },
            );
            let moved = masters.until_moved(&broker, address.as_deref());
            let _ = timeout(if is_down { pause } else { PAUSE_MAX }, moved).await;
            masters.until_moved(&broker, None).await;
        }
    }

    /// Runs one stream to a master, until it ends.
    async fn attach(&self, broker: &str, answers: &mut mpsc::Receiver<Bytes>) -> Result<(), Failure> {
        let (to_broker, items) = mpsc::channel(QUEUE_MAX);
        let request = self.call.request_with(call::streaming_body(received(items)));
        let mut commands = Messages::of_response(self.connection.links.open(broker, request, false).await?)?;
        let (mut settings, mut sent) = (self.settings.subscribe(), 0);
        loop {
            let (number, command) = settings.borrow_and_update().clone();
            if number != sent {
                sent = number;
                let _ = to_broker.send(Item::Message(command)).await;
            }
            let command = tokio::select! {
                command = commands.next() => command?,
                _ = settings.changed() => continue,
                Some(answer) = answers.recv() => {
                    let _ = to_broker.send(Item::Message(answer)).await;
                    continue;
                }
            };
            let Some(command) = command else { return Ok(()) };
            if protobuf::get(&command, &[SETTINGS]).is_some() {
                self.session.set(broker, Attachment::Attached(sent, command));
                continue;
            }
            if let Some(lite_topic) = protobuf::get(&command, &[UNSUBSCRIBE_LITE, 1]) {
                self.session.evicted(lite_topic);
            }
            let _ = self.to_client.send(Item::Message(with_sender(command, broker))).await;
        }
    }
}

/// Appends the broker's name to a command's nonce, which is unique only at that broker.
fn with_sender(command: Bytes, broker: &str) -> Bytes {
    let Some(field) = QUESTIONS.into_iter().find(|field| protobuf::get(&command, &[*field]).is_some()) else {
        return command;
    };
    let nonce = format!("{}@{broker}", protobuf::text(&command, &[field, 1]));
    protobuf::with(&command, &[field, 1], nonce.as_bytes()).into()
}

/// Returns the broker that a client's response is for, and the response with that broker's nonce.
fn addressed(command: &[u8]) -> Option<(&str, Bytes)> {
    let field = ANSWERS.into_iter().find(|field| protobuf::get(command, &[*field]).is_some())?;
    let (nonce, broker) = protobuf::text(command, &[field, 1]).split_once('@')?;
    Some((broker, protobuf::with(command, &[field, 1], nonce.as_bytes()).into()))
}
