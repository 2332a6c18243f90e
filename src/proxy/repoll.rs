//! Polls a future again at once when it has woken itself.
//!
//! A call that runs inside its connection's task wakes that task with its response. Tokio takes this for a yield, and wakes
//! a sleeping thread to steal the task, which costs a system call for every call of a lone client.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::task::AtomicWaker;

/// A wake-up goes to the task.
const IDLE: u8 = 0;
/// A wake-up is only noted.
const POLLING: u8 = 1;
const WOKEN: u8 = 2;

#[derive(Default)]
struct Signal {
    state: AtomicU8,
    task: AtomicWaker,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let note = |state| (state != IDLE).then_some(WOKEN);
        if self.state.try_update(Ordering::AcqRel, Ordering::Acquire, note).is_err() {
            self.task.wake();
        }
    }
}

/// A future that is polled twice in a row at most. A wake-up during the second poll goes to the task, so that other tasks
/// get their turn.
pub(super) struct Repolled<F> {
    pub(super) future: F,
    signal: Arc<Signal>,
    waker: Waker,
}

impl<F> Repolled<F> {
    pub(super) fn new(future: F) -> Self {
        let signal = Arc::new(Signal::default());
        Self { future, waker: signal.clone().into(), signal }
    }
}

impl<F: Future + Unpin> Future for Repolled<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let Self { future, signal, waker } = self.get_mut();
        let mut poll = || Pin::new(&mut *future).poll(&mut Context::from_waker(waker));
        signal.task.register(context.waker());
        signal.state.swap(POLLING, Ordering::AcqRel);
        let polled = poll();
        match (signal.state.swap(IDLE, Ordering::AcqRel), polled) {
            (WOKEN, Poll::Pending) => poll(),
            (_, polled) => polled,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::pin::pin;
    use std::sync::atomic::AtomicUsize;

    use super::*;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// One wake-up during a poll is absorbed. A second one, and one between polls, reach the task.
    #[test]
    fn only_the_first_own_wake_up_is_absorbed() {
        for (own_wakes, expected) in [(0, (1, 0)), (1, (2, 0)), (5, (2, 1))] {
            let (wakes, mut polls, mut kept) = (Arc::new(Wakes::default()), 0, None);
            let inner = poll_fn(|context| {
                polls += 1;
                if polls <= own_wakes {
                    context.waker().wake_by_ref();
                }
                kept = Some(context.waker().clone());
                Poll::<()>::Pending
            });
            let waker = Waker::from(wakes.clone());
            assert!(pin!(Repolled::new(inner)).poll(&mut Context::from_waker(&waker)).is_pending());
            assert_eq!((polls, wakes.0.load(Ordering::Relaxed)), expected);
            kept.unwrap().wake();
            assert_eq!(wakes.0.load(Ordering::Relaxed), 1, "the task is woken once until its next poll");
        }
    }
}
