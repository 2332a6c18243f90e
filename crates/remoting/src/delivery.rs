//! Decides whether a message's delivery or its acknowledgement is written first.
//!
//! A send wakes the consumer's task. If both share a runtime, Tokio runs it next on the same thread. Writing the producer's
//! response before that delays the message by a system call that has to wake a process. Writing it afterwards delays the
//! producer instead, so only a connection that sends now and then lets the consumer go first (ADR 24).

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Waker;

use rmq_lite_system::clock::Clock;

/// A consumer goes first if the producer's connection has woken none for this long. It is about ten times what a small
/// message delays the producer.
const PAUSE_NS_MIN: u64 = 500_000;

thread_local! {
    static WOKE_CONSUMER: Cell<bool> = const { Cell::new(false) };
    /// The task of a producer that lets a consumer go first.
    static YIELDING: Cell<Option<Waker>> = const { Cell::new(None) };
}

/// Notes that the current thread has woken a waiting consumer.
pub fn note_woken_consumer() {
    WOKE_CONSUMER.set(true);
}

/// Makes the decision for one connection.
pub struct DeliveryOrder {
    clock: Clock,
    /// From this time on a consumer goes first, by [`Clock::elapsed_ns`].
    pause_end_ns: u64,
}

impl DeliveryOrder {
    /// The first consumer that a connection wakes goes first.
    pub fn new(clock: Clock) -> Self {
        Self { clock, pause_end_ns: 0 }
    }

    /// Runs `serve`, and returns with its result whether to call [`yield_to_consumer`] before writing the responses.
    #[inline]
    pub fn watch<T>(&mut self, serve: impl FnOnce() -> T) -> (T, bool) {
        // This connection is probably the consumer's. Tokio runs the producer's task when this one waits again.
        if let Some(producer) = YIELDING.take() {
            producer.wake();
        }
        WOKE_CONSUMER.set(false);
        let served = serve();
        (served, WOKE_CONSUMER.get() && self.has_paused())
    }

    fn has_paused(&mut self) -> bool {
        let now_ns = self.clock.elapsed_ns();
        now_ns >= std::mem::replace(&mut self.pause_end_ns, now_ns + PAUSE_NS_MIN)
    }
}

/// Lets the next connection on this thread run. It waits for no particular task, so a consumer that does not read cannot hold
/// up a producer.
pub async fn yield_to_consumer() {
    let mut yielded = pin!(tokio::task::yield_now());
    poll_fn(|context| {
        let polled = yielded.as_mut().poll(context);
        YIELDING.set(polled.is_pending().then(|| context.waker().clone()));
        polled
    })
    .await;
}

#[cfg(test)]
mod tests;
