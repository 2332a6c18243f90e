//! Delays replication by order: for teaching, and for tests of what senders and readers see then.
//!
//! A master has one [`Throttle`]. While it is paused, slaves get heartbeats and nothing of the log; with a lag they get
//! the log that much later. Nothing is buffered for that: the data are read from the log when they are due. Apache has
//! nothing of the kind.

use std::time::Duration;

use tokio::sync::watch;

use crate::clock::Clock;
use crate::store::MessageStore;

/// Longest lag, milliseconds.
pub const LAG_MS_MAX: u64 = 600_000;

/// How replication is delayed; not at all by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Throttling {
    /// Nothing of the log is sent.
    pub paused: bool,
    /// By how many milliseconds the log is sent later; up to twice as much for what is appended during the wait.
    pub lag_ms: u64,
}

/// Holds the [`Throttling`] in force, and wakes the connections of slaves when it changes.
#[derive(Debug, Default)]
pub struct Throttle(watch::Sender<Throttling>);

impl Throttle {
    /// Replaces the throttling in force; connections that wait notice at once.
    pub fn set(&self, throttling: Throttling) {
        self.0.send_replace(throttling);
    }

    /// Returns the throttling in force.
    pub fn get(&self) -> Throttling {
        *self.0.borrow()
    }

    pub(super) fn for_slave(&self) -> SlaveThrottle {
        SlaveThrottle { ordered: self.0.subscribe(), ready_to: 0, round: None }
    }
}

/// The throttle's state for one slave's connection.
#[derive(Debug)]
pub(super) struct SlaveThrottle {
    ordered: watch::Receiver<Throttling>,
    /// With a lag: the offset up to which the log may be sent now.
    ready_to: i64,
    /// With a lag: the offset up to which the log may be sent next, and when, milliseconds.
    round: Option<(i64, i64)>,
}

impl SlaveThrottle {
    /// Resolves once bytes of the log from `at` on exist and may be sent; returns the offset up to which they may. When
    /// it is dropped and called again, the wait goes on instead of beginning anew.
    pub(super) async fn ready(&mut self, store: &MessageStore, clock: &Clock, at: i64) -> i64 {
        loop {
            // The log first: whatever was ordered before these bytes were written holds for them.
            let has_more = store.max_physical_offset().0 > at;
            let throttling = *self.ordered.borrow_and_update();
            if throttling == Throttling::default() {
                if has_more {
                    return i64::MAX;
                }
                tokio::select! {
                    () = store.written_past(at) => {}
                    _ = self.ordered.changed() => {}
                }
            } else if throttling.paused {
                (self.ready_to, self.round) = (at, None);
                let _ = self.ordered.changed().await;
            } else if at < self.ready_to {
                return self.ready_to;
            } else {
                let lag = Duration::from_millis(throttling.lag_ms);
                let wait = async {
                    store.written_past(at).await;
                    let fresh =
                        || (store.max_physical_offset().0, clock.interval_ms() + lag.as_millis() as i64);
                    let (end, due_ms) = *self.round.get_or_insert_with(fresh);
                    clock.sleep(Duration::from_millis((due_ms - clock.interval_ms()).max(0) as u64)).await;
                    end
                };
                tokio::select! {
                    end = wait => (self.ready_to, self.round) = (end, None),
                    _ = self.ordered.changed() => self.round = None,
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::Faults;
    use crate::store::{NewMessage, StoreOptions};

    fn put(store: &MessageStore) -> i64 {
        let message = NewMessage::plain("T", 0, "127.0.0.1:1".parse().unwrap(), b"x");
        store.put(&message).unwrap();
        store.max_physical_offset().0
    }

    /// Paused, nothing passes. With a lag, present data pass when their time has come, and data appended meanwhile pass
    /// later; asking repeatedly or freezing the clock does not prolong the wait. Without either, everything passes at once.
    #[tokio::test(start_paused = true)]
    async fn held_back() {
        let (dir, clock) = (tempfile::tempdir().unwrap(), Clock::starting_at(1_000));
        let options = StoreOptions { commit_log_file_bytes: 4096, ..StoreOptions::at(dir.path()) };
        let store = MessageStore::open(options, clock.clone(), Faults::default()).unwrap();
        let throttle = Throttle::default();
        let mut slave = throttle.for_slave();
        let first = put(&store);
        assert_eq!(slave.ready(&store, &clock, 0).await, i64::MAX);
        throttle.set(Throttling { paused: true, lag_ms: 0 });
        let hour = Duration::from_hours(1);
        assert!(tokio::time::timeout(hour, slave.ready(&store, &clock, 0)).await.is_err());
        throttle.set(Throttling { paused: false, lag_ms: 500 });
        clock.set_pace(0.0);
        let from_ms = clock.interval_ms();
        for _ in 0..4 {
            let soon = Duration::from_millis(100);
            assert!(tokio::time::timeout(soon, slave.ready(&store, &clock, 0)).await.is_err());
        }
        let second = put(&store);
        assert_eq!(slave.ready(&store, &clock, 0).await, first);
        assert_eq!(clock.interval_ms() - from_ms, 500);
        assert_eq!(slave.ready(&store, &clock, first / 2).await, first, "the rest of what may go");
        assert_eq!(slave.ready(&store, &clock, first).await, second);
        assert_eq!(clock.interval_ms() - from_ms, 1_000);
        throttle.set(Throttling::default());
        assert_eq!(slave.ready(&store, &clock, 0).await, i64::MAX);
    }
}
