//! Runs the calls of an HTTP/2 connection in that connection's task.
//!
//! Most calls end without waiting, and their responses leave together. Others wait for a message, a flush or the rest of their
//! request. A task for each would have to wake the connection for its response, and Tokio wakes a second thread when two tasks
//! are ready. Only a connection with many calls gives the further ones their own tasks.

use std::pin::{Pin, pin};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use hyper::rt::Executor;
use hyper_util::rt::TokioExecutor;
use parking_lot::Mutex;
use tokio::task::coop;

/// Calls that wait in the connection's task. Each can scan a queue in every poll, which delays the others.
const WAITING_MAX: usize = 16;

/// Locked while the calls are polled. hyper lets a call start another one, which then gets its own task.
type Waiting = Mutex<FuturesUnordered<BoxFuture<'static, ()>>>;

/// Starts calls. The reference is weak because each call holds a copy of it.
#[derive(Clone)]
pub(super) struct InConnection(Weak<Waiting>);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for InConnection {
    fn execute(&self, call: F) {
        let mut call = Box::pin(call);
        if coop::cooperative(&mut call).now_or_never().is_some() {
            return;
        }
        // Tokio lets a task do only so much at a time, so that other tasks get their turn.
        if coop::has_budget_remaining()
            && let Some(waiting) = self.0.upgrade()
            && let Some(waiting) = waiting.try_lock()
            && waiting.len() < WAITING_MAX
        {
            waiting.push(call);
        } else {
            TokioExecutor::new().execute(call);
        }
    }
}

/// A connection with its waiting calls. Dropping it cancels them.
pub(super) struct WithCalls<F> {
    pub(super) connection: F,
    waiting: Arc<Waiting>,
}

impl<F> WithCalls<F> {
    pub(super) fn new(connect: impl FnOnce(InConnection) -> F) -> Self {
        let waiting = Arc::default();
        Self { connection: connect(InConnection(Arc::downgrade(&waiting))), waiting }
    }
}

impl<F: Future + Unpin> Future for WithCalls<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let Self { connection, waiting } = self.get_mut();
        let ended = Pin::new(connection).poll(context);
        // Also after the connection's end, for a request that it has just completed. A busy connection can use up the budget
        // in every poll.
        let mut waiting = waiting.lock();
        while pin!(coop::unconstrained(waiting.next())).poll(context) == Poll::Ready(Some(())) {}
        ended
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, poll_fn};

    use tokio::sync::{mpsc, oneshot};
    use tokio::task;

    use super::*;

    #[tokio::test]
    async fn calls_wait_in_the_connections_task_up_to_a_limit() {
        let (report, mut reports) = mpsc::unbounded_channel();
        let connection = tokio::spawn(WithCalls::new(|executor| {
            Box::pin(async move {
                for _ in 0..WAITING_MAX + 3 {
                    let report = report.clone();
                    executor.execute(async move {
                        task::yield_now().await;
                        report.send(task::id()).unwrap();
                    });
                }
                drop(report);
                pending::<()>().await;
            })
        }));
        let mut in_connection = Vec::new();
        while let Some(task) = reports.recv().await {
            in_connection.push(task == connection.id());
        }
        assert_eq!(in_connection.len(), WAITING_MAX + 3);
        assert_eq!(in_connection.into_iter().filter(|it| *it).count(), WAITING_MAX);
    }

    /// The connection wakes one call, uses up the budget and ends, all in one poll.
    #[tokio::test]
    async fn the_last_poll_finishes_a_woken_call_and_the_others_are_cancelled() {
        let ((wake, woken), (finish, mut finished)) = (oneshot::channel(), oneshot::channel());
        let (held, mut dropped) = oneshot::channel::<()>();
        let connection = WithCalls::new(|executor| {
            Box::pin(async move {
                let copy = executor.clone();
                executor.execute(async move { finish.send(woken.await).unwrap() });
                executor.execute(async move {
                    let _kept = (held, copy);
                    pending::<()>().await;
                });
                task::yield_now().await;
                wake.send("request").unwrap();
                poll_fn(|context| {
                    while let Poll::Ready(progress) = coop::poll_proceed(context) {
                        progress.made_progress();
                    }
                    Poll::Ready(())
                })
                .await;
            })
        });
        tokio::spawn(connection).await.unwrap();
        assert_eq!(finished.try_recv(), Ok(Ok("request")));
        assert_eq!(dropped.try_recv(), Err(oneshot::error::TryRecvError::Closed));
    }
}
