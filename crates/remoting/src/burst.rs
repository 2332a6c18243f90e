//! Bursts: consecutive requests from one read, whose handlers may leave work to be done once for all of them.
//!
//! A burst ends before its connection serves another kind of request, polls a waiting one, or writes a response.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::peer::Peer;
use super::routes::Service;

/// An open burst. Dropping it ends the burst, so a malformed frame does too.
pub(super) struct Burst<S: Service> {
    service: Arc<S>,
    peer: Arc<Peer>,
}

impl<S: Service> Burst<S> {
    pub(super) fn begin(service: &Arc<S>, peer: &Arc<Peer>) -> Self {
        peer.is_in_burst.store(true, Ordering::Relaxed);
        Self { service: Arc::clone(service), peer: Arc::clone(peer) }
    }
}

impl<S: Service> Drop for Burst<S> {
    fn drop(&mut self) {
        self.peer.is_in_burst.store(false, Ordering::Relaxed);
        // The same work could panic again, which would abort the process. No response of this burst is written.
        if !std::thread::panicking() {
            self.service.end_burst();
        }
    }
}
