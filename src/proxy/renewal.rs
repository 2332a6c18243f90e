//! The task that renews the invisible time of push consumers' messages ([`super::in_flight`]).
//!
//! Mirrors the scan of `DefaultReceiptHandleManager`, which Apache 5.3.3 never starts.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use super::Proxy;
use crate::clock::{Alarm, NEVER_MS};

/// When the task must run next.
#[derive(Default)]
pub(super) struct Renewals {
    /// No message is due earlier.
    next_ms: AtomicI64,
    alarm: Alarm,
}

impl Renewals {
    /// Makes the task run no later than `due_ms`.
    pub(super) fn schedule(&self, due_ms: i64) {
        if self.next_ms.fetch_min(due_ms, Ordering::SeqCst) > due_ms {
            self.alarm.ring();
        }
    }
}

/// Renews the messages that are due, for as long as the endpoint runs.
pub(super) async fn run(proxy: Arc<Proxy>) {
    let Renewals { next_ms, alarm } = &proxy.renewals;
    let mut sleeper = alarm.sleeper(&proxy.clock);
    loop {
        // A message that is added from now on rings the alarm, unless the scan below sees it.
        next_ms.store(NEVER_MS, Ordering::SeqCst);
        let clients = proxy.clients.all();
        if let Ok(broker) = proxy.broker() {
            for client in clients {
                let due_ms = client.in_flight.renew(&broker, &client.peer).await;
                next_ms.fetch_min(due_ms.unwrap_or(NEVER_MS), Ordering::SeqCst);
            }
        } else {
            for client in clients {
                client.in_flight.clear();
            }
        }
        sleeper.sleep_until(next_ms.load(Ordering::SeqCst)).await;
    }
}
