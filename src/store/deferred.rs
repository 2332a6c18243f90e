//! Announces several puts together. Threads that put at the same time then rarely meet at the dispatcher's lock, and
//! waiting pulls, slaves and the flush thread are woken once.

use std::sync::Arc;

use super::consume_queue::ConsumeQueue;
use super::{MessageStore, PhysicalOffset};

/// Deferred puts of the whole store at which the last one announces them all.
pub(super) const DEFERRED_MAX: usize = 64;

/// When a put dispatches its message, and wakes the threads and slaves that wait for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Announce {
    Now,
    /// At the latest in [`MessageStore::announce_deferred`], which the caller must call before it acknowledges the put.
    Deferred,
}

/// The physical offsets and queues of deferred puts, in the order of the log. They save dispatch its look-ups.
pub(super) type DeferredPuts = Vec<(i64, Arc<ConsumeQueue>)>;

impl MessageStore {
    /// Announces every put so far, also those of other threads.
    pub(crate) fn announce_deferred(&self) {
        // Allocated here, so that the next burst need not grow the list under the put lock.
        let empty = Vec::with_capacity(DEFERRED_MAX);
        let (puts, end) = match self.log.lock() {
            Ok(mut tail) => (std::mem::replace(&mut tail.deferred, empty), self.log.written()),
            Err(_) => (empty, self.log.written()),
        };
        // An unconfirmed end would dispatch nothing, although the puts that are flushed already are acknowledged next.
        let end = end.min(self.confirmed());
        let mut puts = &puts[..puts.partition_point(|(physical, _)| *physical < end)];
        self.create_new_queues(puts.iter().map(|(_, queue)| queue));
        self.announce(PhysicalOffset(end), &mut |at| {
            while let [(physical, _), later @ ..] = puts
                && *physical < at
            {
                puts = later;
            }
            puts.first().map(|(_, queue)| queue)
        });
    }
}
