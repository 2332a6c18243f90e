//! Holds a pop request until it finds messages or its time is over.

use std::sync::Arc;
use std::time::Duration;

use super::{Popped, Request, polling_max};
use crate::broker::Broker;
use crate::clock::NEVER_MS;
use crate::wire::body::pop::MessageRequestMode;

/// A held pop never waits longer, whatever it asks for, milliseconds.
const POLL_MS_MAX: i64 = 600_000;
/// How long a pop that finds nothing is held when its group is set to pull.
const PULL_MODE_WAIT: Duration = Duration::from_secs(1);

/// What a held request does after it has checked its queues.
pub(super) enum Poll {
    /// It responds.
    Done,
    /// It checks them again, because it has not reached their ends.
    Again,
    /// It waits for new messages.
    Wait,
}

impl Request {
    /// Returns for how long the request may be held.
    pub(super) fn poll_limit(&self, broker: &Broker) -> Option<Duration> {
        let left_ms = self.poll_until_ms.saturating_sub(broker.clock.unskewed_ms());
        let held = left_ms > 0 && !broker.is_stopping() && broker.keys().long_polling_enable;
        held.then(|| Duration::from_millis(left_ms.min(POLL_MS_MAX) as u64))
    }

    pub(super) fn is_polling_full(&self, broker: &Broker) -> bool {
        broker.hold.pops(&self.topic, &self.group, self.queue_id) >= polling_max(broker)
    }

    /// Continues a pop until it finds a match or reaches the end of every queue. One read covers a limited range, and other
    /// tasks run between the reads.
    pub(super) async fn pop_to_end(&self, broker: &Broker, mut popped: Popped) -> Popped {
        while popped.has_unread && !popped.is_final() {
            tokio::task::yield_now().await;
            if broker.is_stopping() || broker.has_lost_lease() {
                break;
            }
            popped = self.pop(broker);
        }
        popped
    }

    /// Waits for messages, at most for `limit`, and pops them.
    pub(super) async fn pop_in_time(&self, broker: &Arc<Broker>, limit: Duration) -> Popped {
        let mut popped = Popped::default();
        let waited = self.wait(broker, limit, |is_over| {
            popped = self.pop(broker);
            if popped.is_final() {
                Poll::Done
            } else if popped.has_unread && !broker.is_stopping() {
                Poll::Again
            } else if is_over {
                Poll::Done
            } else {
                Poll::Wait
            }
        });
        waited.await;
        if !popped.taken.is_empty() {
            // A reset may have removed the group meanwhile, and a missing group gets no retries.
            broker.groups.get_or_create(&self.group, broker.keys().auto_create_subscription_group);
        }
        popped
    }

    /// Waits until `look`, which is told when the time is over, returns [`Poll::Done`]. It is called whenever there may be
    /// something new.
    pub(super) async fn wait(
        &self,
        broker: &Arc<Broker>,
        limit: Duration,
        mut look: impl FnMut(bool) -> Poll,
    ) {
        let time_over = broker.clock.sleep(limit);
        tokio::pin!(time_over);
        let (mut is_over, mut was_woken) = (false, false);
        loop {
            if broker.pop.modes.explicit(&self.topic, &self.group) == Some(MessageRequestMode::Pull) {
                // The group is set to pull: its client would ignore what a held pop takes now.
                broker.clock.sleep(limit.min(PULL_MODE_WAIT)).await;
                return;
            }
            // A woken request nearly always finds a message, and then need not be held again.
            if std::mem::take(&mut was_woken)
                && (broker.has_lost_lease() || matches!(look(broker.is_stopping()), Poll::Done))
            {
                return;
            }
            let mut held = broker.hold.hold_pop(&self.topic, &self.group, self.queue_id, self.filter.clone());
            // A message that arrived just before the wait began has woken no one, so look again here; unless the
            // broker has ceased to lead its group meanwhile.
            if broker.has_lost_lease() {
                return;
            }
            match look(is_over || broker.is_stopping()) {
                Poll::Done => return,
                Poll::Again => {
                    tokio::task::yield_now().await;
                    continue;
                }
                Poll::Wait => {}
            }
            let freed = broker.clock.appoint(self.free_ms(broker).unwrap_or(NEVER_MS));
            tokio::select! {
                () = held.woken() => was_woken = true,
                () = freed.come() => {}
                () = broker.chaos_release() => {}
                () = &mut time_over => is_over = true,
            }
        }
    }

    /// Returns when the first of the queues that are blocked now becomes free, for an orderly request.
    fn free_ms(&self, broker: &Broker) -> Option<i64> {
        if !self.order {
            return None;
        }
        let now_ms = broker.clock.now_ms();
        let queues = if self.queue_id < 0 { 0..self.queue_nums } else { self.queue_id..self.queue_id + 1 };
        let until = |queue_id| {
            broker.pop.orders.blocked_until_ms(
                self.group_queue(&self.topic, queue_id),
                self.attempt.as_deref(),
                now_ms,
            )
        };
        queues.filter_map(until).min()
    }
}
