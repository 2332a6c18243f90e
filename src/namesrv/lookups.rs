//! Tells who asks for the route of a missing topic: a client that needs the topic now, or code that checks whether it
//! exists. Both send the same request, so the answer comes from the other requests on the connection.
//!
//! The first request of a Java admin client, of a producer's `fetchPublishMessageQueues` and of a push consumer are identical,
//! and the last two fail or miss messages after a refusal. So only a client that is known to check is refused.
//! `docs/adr/0001-first-sight-of-a-topic.md` has the reasons.

use std::collections::{HashMap, HashSet};

use parking_lot::Mutex;
use rmq_lite_protocol::name::{CHECK_ONLY_FIELD, DLQ_PREFIX, RETRY_PREFIX};

use crate::wire::code::{LanguageCode, request};
use crate::wire::command::Command;

/// 4.9.0. Before it, all clients in a JVM shared one connection.
const OWN_CONNECTION_VERSION: i32 = 393;
/// How long after a connection's first route request a starting consumer repeats it, even on a busy machine.
const STARTUP_MS: i64 = 2_000;
/// Longest topic name that is remembered; no topic has a longer one.
const NAME_BYTES_MAX: usize = 512;
/// Most routes that are remembered for one connection.
const ROUTES_MAX: usize = 10_000;

/// The sender of a route request, as far as the NameServer can tell.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Requester {
    /// Admin code, or a listener on a dead-letter queue that is about to ask again.
    #[default]
    Checker,
    /// A consumer, or a client that renews a route.
    Consumer,
    /// A client that may be either, or a producer.
    Unknown,
}

#[derive(Default)]
struct Connection {
    /// Who sent the latest request, if that request says so itself.
    declared: Option<Requester>,
    /// Who uses the connection, if one of its requests has shown it.
    known: Option<Requester>,
    first_lookup_ms: Option<i64>,
    /// The first dead-letter queue that it asked for.
    first_dlq: Option<String>,
    /// Checksums of the topics whose routes it was sent.
    routes: HashSet<u32>,
}

/// What is known about the open connections of a NameServer, by their ids.
#[derive(Default)]
pub(super) struct Lookups(Mutex<HashMap<u64, Connection>>);

impl Lookups {
    /// Notes what a request of any kind says about its sender.
    pub(super) fn observe(&self, peer: u64, command: &Command) {
        let mut connections = self.0.lock();
        let (connection, fields) = (connections.entry(peer).or_default(), &command.fields);
        connection.declared = if fields.get("ReqT").is_some() {
            Some(Requester::Consumer)
        } else {
            fields.get(CHECK_ONLY_FIELD).map(|_| Requester::Checker)
        };
        if command.language != LanguageCode::Java || command.version < OWN_CONNECTION_VERSION {
            connection.known = Some(Requester::Unknown);
        } else if command.code != request::GET_ROUTEINFO_BY_TOPIC {
            connection.known = Some(Requester::Checker);
        } else if connection.known != Some(Requester::Checker)
            && fields.get("topic").is_some_and(|topic| topic.starts_with(RETRY_PREFIX))
        {
            connection.known = Some(Requester::Consumer);
        }
    }

    /// Notes a route request, and returns who sent it.
    pub(super) fn requester(&self, peer: u64, topic: &str, now_ms: i64) -> Requester {
        let mut connections = self.0.lock();
        let connection = connections.entry(peer).or_default();
        let is_starting = now_ms - *connection.first_lookup_ms.get_or_insert(now_ms) <= STARTUP_MS;
        let requester = connection.declared.or(connection.known);
        // A client asks for its routes every 30 s, also for those of topics that a reset has removed.
        if requester.map_or(!topic.starts_with(DLQ_PREFIX), |it| it == Requester::Unknown)
            && connection.routes.contains(&crc32fast::hash(topic.as_bytes()))
        {
            return Requester::Consumer;
        }
        if let Some(requester) = requester {
            return requester;
        }
        if !topic.starts_with(DLQ_PREFIX) {
            return Requester::Unknown;
        }
        // Tools take a missing dead-letter queue to mean "no dead letters". A listener asks twice while it starts.
        if is_starting && connection.first_dlq.as_deref() == Some(topic) {
            return *connection.known.insert(Requester::Unknown);
        }
        if topic.len() <= NAME_BYTES_MAX {
            connection.first_dlq.get_or_insert_with(|| topic.to_owned());
        }
        Requester::Checker
    }

    /// Notes that a connection was sent the route of a topic.
    pub(super) fn route_sent(&self, peer: u64, topic: &str) {
        if let Some(connection) = self.0.lock().get_mut(&peer).filter(|it| it.routes.len() < ROUTES_MAX) {
            connection.routes.insert(crc32fast::hash(topic.as_bytes()));
        }
    }

    pub(super) fn disconnected(&self, peer: u64) {
        self.0.lock().remove(&peer);
    }
}
