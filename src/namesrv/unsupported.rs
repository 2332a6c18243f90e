//! [`UnsupportedRequests`]: the request codes that clients sent and a server does not serve. Each is logged once.

use std::net::SocketAddr;

use parking_lot::Mutex;

use crate::remoting::Peer;
use crate::wire::code::request;

/// Most codes that are remembered and logged; RocketMQ has about 200.
const CODES_MAX: usize = 256;

/// One code at one kind of server.
#[derive(Clone, Copy)]
pub(crate) struct UnsupportedRequest {
    /// `broker` or `NameServer`.
    pub(crate) server: &'static str,
    pub(crate) code: i32,
    /// Requests since the last reset.
    pub(crate) count: u64,
    /// The sender of the latest one.
    pub(crate) client: SocketAddr,
}

#[derive(Default)]
pub(crate) struct UnsupportedRequests(Mutex<Vec<UnsupportedRequest>>);

impl UnsupportedRequests {
    /// Counts a request, and logs it if it is the first with this code.
    pub(crate) fn record(&self, server: &'static str, code: i32, peer: &Peer) {
        let (mut all, client) = (self.0.lock(), peer.address());
        if let Some(known) = all.iter_mut().find(|known| (known.server, known.code) == (server, code)) {
            (known.count, known.client) = (known.count + 1, client);
        } else if all.len() < CODES_MAX {
            all.push(UnsupportedRequest { server, code, count: 1, client });
            drop(all);
            let name = request::name(code);
            tracing::warn!(code, name, peer = %client, "the {server} does not support this request code; it is logged only once");
        }
    }

    /// Returns the codes that were sent since the last reset.
    pub(crate) fn recent(&self) -> Vec<UnsupportedRequest> {
        self.0.lock().iter().filter(|known| known.count > 0).copied().collect()
    }

    /// Sets the counts to zero. The codes are not logged again.
    pub(crate) fn reset(&self) {
        for known in &mut *self.0.lock() {
            known.count = 0;
        }
    }
}
