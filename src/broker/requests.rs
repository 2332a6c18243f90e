//! The requests of clients as they come, and their answers, for whoever records them. Nothing is done, or kept, while nobody does.
//!
//! No listener sees [`credentials`], and a slow one loses the oldest entries of its [`backlog`].

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Weak};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};

use self::backlog::{Backlog, Entry};
use super::Broker;
use crate::collect::CollectTree as _;
use crate::remoting::routes::Lane;
use crate::remoting::{Answer, Peer};
use crate::wire::code::{SENDS, request, response};
use crate::wire::command::Command;

mod backlog;
mod credentials;

/// One line of a recording.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(untagged)]
pub enum Recorded {
    /// A request.
    Request(RecordedRequest),
    /// The response to an earlier request.
    Answer(RecordedAnswer),
}

/// The response to a request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RecordedAnswer {
    /// The request's `number`.
    pub answers: i32,
    /// The client's address, `host:port`.
    pub client: String,
    /// The name of an Apache `ResponseCode`, or its number; absent for a gRPC call.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// The remark of an error response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remark: Option<String>,
    /// The processing time, in milliseconds.
    pub took_ms: f64,
}

/// A client's request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RecordedRequest {
    /// When the request arrived, in milliseconds since 1970 on the server's clock.
    pub at_ms: i64,
    /// The client's address, `host:port`.
    pub client: String,
    /// The name of an Apache `RequestCode`, or its number; for a gRPC call, the method.
    pub request: String,
    /// Identifies the request among those of the client; the response repeats it.
    #[serde(default)]
    pub number: i32,
    /// Whether the client expects no response.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub oneway: bool,
    /// The header fields. For a gRPC call: the client's metadata, the topic and the group.
    #[serde(default)]
    pub fields: BTreeMap<String, String>,
    /// The body, in base64.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub body: String,
}

impl RecordedRequest {
    /// Returns the code of a remoting request; `None` for a gRPC call or an unknown name.
    pub(crate) fn code(&self) -> Option<i32> {
        let named = || request::ALL.iter().find(|(name, _)| *name == self.request).map(|(_, code)| *code);
        self.request.parse().ok().or_else(named)
    }

    /// Says whether the body is a batch of messages: by the request's code, or by the flag of an ordinary send.
    pub(crate) fn is_batch(&self) -> bool {
        let is_set =
            |name: &&str| self.fields.get(*name).is_some_and(|value| value.eq_ignore_ascii_case("true"));
        self.code().is_some_and(|code| {
            code == request::SEND_BATCH_MESSAGE || SENDS.contains(&code) && ["batch", "m"].iter().any(is_set)
        })
    }

    /// Returns the lane in which the broker serves a remoting request; `None` if it does not serve it.
    pub(crate) fn lane(&self) -> Option<Lane> {
        static LANES: LazyLock<BTreeMap<i32, Lane>> = LazyLock::new(|| {
            super::routes::routes().calls().map(|(code, lane, _)| (code, lane)).collect_tree()
        });
        LANES.get(&self.code()?).copied()
    }
}

/// Passes requests on to those who listen.
#[derive(Default)]
pub(super) struct Requests {
    listeners: Arc<AtomicUsize>,
    /// Locked before the lock of a backlog.
    backlogs: Mutex<Vec<Weak<Backlog>>>,
}

impl Requests {
    /// Returns the backlogs of the listeners that are still there.
    fn backlogs(&self) -> MutexGuard<'_, Vec<Weak<Backlog>>> {
        let mut backlogs = self.backlogs.lock();
        backlogs.retain(|backlog| backlog.strong_count() > 0);
        backlogs
    }
}

impl Drop for Requests {
    fn drop(&mut self) {
        for backlog in self.backlogs().iter().filter_map(Weak::upgrade) {
            backlog.close();
        }
    }
}

/// Somebody who listens.
pub struct Listener {
    listeners: Arc<AtomicUsize>,
    backlog: Arc<Backlog>,
}

impl Listener {
    /// Waits for the next request or answer; the error says how many were lost because the listener is too slow. `None` when the broker
    /// is gone.
    pub async fn next(&mut self) -> Option<Result<Arc<Recorded>, u64>> {
        Some(self.backlog.next().await?.map(|entry| entry.recorded.clone()))
    }

    /// Like [`Self::next`], but returns a line of JSON.
    pub(crate) async fn next_line(&mut self) -> Option<Result<Bytes, u64>> {
        Some(self.backlog.next().await?.map(|entry| entry.line()))
    }

    /// Returns how many listeners the broker has, this one included.
    pub(crate) fn listeners(&self) -> usize {
        self.listeners.load(Ordering::Relaxed)
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.listeners.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Broker {
    /// Listens to the requests that clients send from now on.
    pub fn listen_to_requests(&self) -> Listener {
        let backlog = Arc::new(Backlog::default());
        self.requests.backlogs().push(Arc::downgrade(&backlog));
        self.requests.listeners.fetch_add(1, Ordering::Relaxed);
        Listener { listeners: self.requests.listeners.clone(), backlog }
    }

    /// Passes a request on to whoever listens, and returns the time then; one relaxed load while nobody does.
    #[inline]
    pub(super) fn note_request(&self, command: &Command, peer: &Peer) -> Option<u64> {
        self.has_listeners().then(|| {
            self.pass_on(command, peer);
            self.clock.elapsed_ns()
        })
    }

    /// Passes the answer of a request on that came at `heard_ns`.
    pub(super) fn note_answer(&self, number: i32, heard_ns: u64, answer: &Answer, peer: &Peer) {
        let (code, remark) = match answer {
            Ok(reply) => (reply.code, reply.remark.as_ref().map(ToString::to_string)),
            Err(refusal) => (refusal.code, Some(refusal.remark.clone())),
        };
        // A client that swaps its keys sends its secret as the name.
        let remark = remark.map(credentials::without_unknown_user);
        let code = response::name(code).map_or_else(|| code.to_string(), str::to_owned);
        self.tell_answer(number, heard_ns, Some(code), remark, peer.address().to_string());
    }

    /// Tells whoever listens that a request was answered that came at `heard_ns`.
    pub fn tell_answer(
        &self,
        answers: i32,
        heard_ns: u64,
        code: Option<String>,
        remark: Option<String>,
        client: String,
    ) {
        let took_ms = self.clock.elapsed_ns().saturating_sub(heard_ns) as f64 / 1e6;
        self.tell_listeners(Recorded::Answer(RecordedAnswer { answers, client, code, remark, took_ms }));
    }

    /// Says whether anybody listens to the requests.
    #[inline]
    pub fn has_listeners(&self) -> bool {
        self.requests.listeners.load(Ordering::Relaxed) > 0
    }

    /// Passes a request, without its credentials, or an answer on to all listeners.
    pub fn tell_listeners(&self, mut recorded: Recorded) {
        if let Recorded::Request(request) = &mut recorded {
            request.remove_credentials();
        }
        let entry = Arc::new(Entry::new(recorded));
        for backlog in self.requests.backlogs().iter().filter_map(Weak::upgrade) {
            backlog.push(entry.clone());
        }
    }

    #[cold]
    fn pass_on(&self, command: &Command, peer: &Peer) {
        let name = request::name(command.code).map_or_else(|| command.code.to_string(), str::to_owned);
        let fields = command.fields.iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
        self.tell_listeners(Recorded::Request(RecordedRequest {
            at_ms: self.clock.now_ms(),
            client: peer.address().to_string(),
            request: name,
            number: command.opaque,
            oneway: command.is_oneway(),
            fields: fields.collect_tree(),
            body: STANDARD.encode(&command.body),
        }));
    }
}
