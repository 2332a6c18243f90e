//! The connections of clients that wait for replies and that no heartbeat may have named as producers yet.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::broker::Broker;
use crate::broker::name::CLIENT_NAME_BYTES_MAX;
use crate::broker::strict::Convenience;
use crate::remoting::{Peer, Protocol};

/// One client id per connection, by the connection's number.
#[derive(Default)]
pub(in crate::broker) struct Requesters(Mutex<BTreeMap<u64, Requester>>);

struct Requester {
    client_id: Box<str>,
    peer: Arc<Peer>,
}

impl Requesters {
    pub(super) fn disconnected(&self, peer: u64) {
        self.0.lock().remove(&peer);
    }
}

impl Broker {
    /// Notes that a connection has sent a request whose reply goes to this client.
    #[cold]
    pub(in crate::broker) fn request_sent(&self, client_id: &[u8], peer: &Arc<Peer>) {
        // A client that is known by another id passes on someone else's request, as in a retry.
        let is_requester = peer.protocol() == Protocol::Remoting
            && !peer.is_inside()
            && self.offers(Convenience::ReplyBeforeHeartbeat)
            && self.client_of(peer).is_none_or(|(known, _)| known.as_bytes() == client_id);
        if let Ok(client_id) = std::str::from_utf8(client_id)
            && is_requester
            && client_id.len() <= CLIENT_NAME_BYTES_MAX
        {
            let new = || Requester { client_id: client_id.into(), peer: peer.clone() };
            self.requesters.0.lock().entry(peer.id()).or_insert_with(new);
        }
    }

    /// Finds the connection that gets a client's replies. Without a heartbeat it is the oldest, because a later one may belong to
    /// a tool that resends the request.
    pub(in crate::broker) fn requester(&self, client_id: &str) -> Option<Arc<Peer>> {
        self.producers.peer_of_client(client_id).or_else(|| {
            let all = self.requesters.0.lock();
            let found = all.values().find(|it| *it.client_id == *client_id && !it.peer.is_closed());
            found.map(|it| it.peer.clone())
        })
    }
}
