//! Tells who asks for the route of a missing topic: a consumer, which needs the topic now, or code that checks whether it
//! exists. Both send the same request, so the answer comes from the other requests on the connection.
//!
//! A Java consumer asks for each topic twice while it starts, also asks for its group's retry topic unless it broadcasts, and
//! marks its requests with `ReqT` if it pulls. An admin client does none of that, and a producer falls back to `TBW102`. So a
//! Java client's first request is refused unless there is a sign of a consumer. Other clients may fail for good after a refusal.
//! `docs/adr/0001-first-sight-of-a-topic.md` has the reasons.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use parking_lot::Mutex;
use rmq_lite_protocol::name::{self, RETRY_PREFIX};

use crate::wire::code::{LanguageCode, request};
use crate::wire::command::Command;

/// 4.9.0. Before it, all clients in a JVM shared one connection, and only the first of them asked twice.
const OWN_CONNECTION_VERSION: i32 = 393;
/// How long after a connection's first route request a starting consumer repeats it, even on a busy machine.
const STARTUP_MS: i64 = 2_000;
/// Most topics that are remembered from that time.
const STARTUP_TOPICS_MAX: usize = 64;

/// The sender of a route request, as far as the NameServer can tell.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Requester {
    /// Admin code, a producer, or a consumer that is about to ask again.
    #[default]
    Checker,
    /// A consumer.
    Consumer,
    /// A client that may be either.
    Unknown,
}

#[derive(Default)]
struct Connection {
    requester: Requester,
    /// Whether it has sent a request that no consumer sends.
    is_admin: bool,
    /// Whether its latest request has `ReqT`.
    is_pulling: bool,
    first_lookup_ms: Option<i64>,
    /// The hashes of the topics asked for during [`STARTUP_MS`], each with whether it was registered.
    startup_topics: Vec<(u64, bool)>,
}

/// What is known about the open connections of a NameServer, by their ids.
#[derive(Default)]
pub(super) struct Lookups(Mutex<HashMap<u64, Connection>>);

impl Lookups {
    /// Notes what a request of any kind says about its sender.
    pub(super) fn observe(&self, peer: u64, command: &Command) {
        let mut connections = self.0.lock();
        let connection = connections.entry(peer).or_default();
        let is_java = command.language == LanguageCode::Java && command.version >= OWN_CONNECTION_VERSION;
        connection.is_pulling = command.fields.get("ReqT").is_some();
        if command.code != request::GET_ROUTEINFO_BY_TOPIC {
            connection.is_admin = is_java;
        } else if is_java && command.fields.get("topic").is_some_and(|topic| topic.starts_with(RETRY_PREFIX))
        {
            connection.requester = Requester::Consumer;
        } else if !is_java {
            connection.requester = Requester::Unknown;
        }
    }

    /// Notes a route request, and returns who sent it.
    pub(super) fn requester(&self, peer: u64, topic: &str, is_registered: bool, now_ms: i64) -> Requester {
        let mut connections = self.0.lock();
        let connection = connections.entry(peer).or_default();
        if connection.is_pulling {
            return Requester::Consumer;
        }
        if connection.is_admin {
            return Requester::Checker;
        }
        let is_starting = now_ms - *connection.first_lookup_ms.get_or_insert(now_ms) <= STARTUP_MS;
        if connection.requester == Requester::Checker && is_starting && !name::is_system_topic(topic) {
            let mut hasher = DefaultHasher::new();
            topic.hash(&mut hasher);
            let (hash, seen) = (hasher.finish(), &mut connection.startup_topics);
            match seen.iter().find(|(known, _)| *known == hash) {
                // The topic was missing and has been created since, so this client checks its work.
                Some((_, false)) if is_registered => {
                    connection.first_lookup_ms = Some(now_ms - STARTUP_MS - 1)
                }
                // Also for a registered topic: further broadcasting consumers share the connection, and ask only once.
                Some(_) => connection.requester = Requester::Unknown,
                None if seen.len() < STARTUP_TOPICS_MAX => seen.push((hash, is_registered)),
                None => {}
            }
        }
        connection.requester
    }

    pub(super) fn disconnected(&self, peer: u64) {
        self.0.lock().remove(&peer);
    }
}
