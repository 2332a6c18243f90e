//! Named tasks and threads with one owner, one signal to stop and one place to wait for them.
//!
//! Every task of a server is spawned here (the tidy test bans bare `tokio::spawn`), so that stopping is:
//! cancel, then wait until all of them have returned. Threads are for work that blocks, such as flushing.

use std::any::Any;
use std::future::Future;
use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Map};
use parking_lot::Mutex;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::JoinError;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Owns the tasks and threads of one server or one of its parts; clones share them.
#[derive(Clone, Default)]
pub struct Lifecycle {
    token: CancellationToken,
    tasks: TaskTracker,
    threads: Arc<Mutex<Vec<JoinHandle<()>>>>,
}

impl Lifecycle {
    /// Makes a lifecycle that is not cancelled.
    pub fn new() -> Self {
        Self::default()
    }

    /// Makes a child that is cancelled together with this lifecycle but can also be stopped alone.
    pub fn child(&self) -> Self {
        Self { token: self.token.child_token(), ..Self::default() }
    }

    /// Runs `task` until it returns; it must end soon after [`Lifecycle::cancelled`] resolves.
    pub fn spawn<F>(&self, name: &'static str, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.spawn_boxed(name, Box::pin(task));
    }

    /// Takes a box, because Tokio's task machinery is compiled again for every type of future.
    fn spawn_boxed(&self, name: &'static str, task: BoxFuture<'static, ()>) {
        tracing::trace!(target: "rmq_lite::lifecycle", task = name, "task started");
        self.tasks.spawn(
            task.map(move |()| tracing::trace!(target: "rmq_lite::lifecycle", task = name, "task finished")),
        );
    }

    /// Runs `task` until it returns or this lifecycle is cancelled, whichever comes first.
    pub fn spawn_until_cancelled<F>(&self, name: &'static str, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.spawn_boxed_until_cancelled(name, Box::pin(task));
    }

    fn spawn_boxed_until_cancelled(&self, name: &'static str, task: BoxFuture<'static, ()>) {
        let token = self.token.clone();
        self.spawn(name, async move {
            let _ = token.run_until_cancelled(task).await;
        });
    }

    /// Runs `body` on an operating system thread of this name (at most 15 bytes are visible to tools).
    pub fn thread<F>(&self, name: &str, body: F) -> io::Result<()>
    where
        F: FnOnce() + Send + 'static,
    {
        let handle = std::thread::Builder::new().name(name.to_owned()).spawn(body)?;
        self.threads.lock().push(handle);
        Ok(())
    }

    /// Says whether [`Lifecycle::cancel`] was called on this or on a parent.
    pub fn is_cancelled(&self) -> bool {
        self.token.is_cancelled()
    }

    /// Resolves once this lifecycle or a parent is cancelled.
    pub async fn cancelled(&self) {
        self.token.cancelled().await;
    }

    /// Returns the signal itself, for code that must hold it without holding the tasks.
    pub fn token(&self) -> CancellationToken {
        self.token.clone()
    }

    /// Tells every task and thread to end; does not wait.
    pub fn cancel(&self) {
        self.token.cancel();
    }

    /// Cancels and waits until every task has returned, at most `limit`; says whether all did.
    pub async fn stop(&self, limit: Duration) -> bool {
        self.token.cancel();
        self.tasks.close();
        tokio::time::timeout(limit, self.tasks.wait()).await.is_ok()
    }

    /// Joins the threads; they must already have been told to end. Blocks.
    pub fn join_threads(&self) {
        let threads = std::mem::take(&mut *self.threads.lock());
        for thread in threads {
            if thread.join().is_err() {
                tracing::error!(target: "rmq_lite::lifecycle", "a thread panicked");
            }
        }
    }
}

/// Runs `work` in this task and lets another thread take over this one's other tasks, unless the runtime has only one
/// thread.
pub fn blocking<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// As `tokio::task::spawn_blocking`: `work` starts at once, on a thread that may block. It is boxed with its result, so
/// that Tokio's task machinery is compiled once for all callers.
#[doc(hidden)]
pub fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Blocking<T> {
    let work: Box<dyn FnOnce() -> AnyResult + Send> = Box::new(|| Box::new(work()));
    tokio::task::spawn_blocking(work).map(|done| Ok(*done?.downcast().expect("the work returned this type")))
}

type AnyResult = Box<dyn Any + Send>;
type Blocking<T> =
    Map<tokio::task::JoinHandle<AnyResult>, fn(Result<AnyResult, JoinError>) -> Result<T, JoinError>>;

#[cfg(test)]
mod tests {
    use super::*;

    /// A child is cancelled with its parent, and stop returns once its tasks have returned.
    #[tokio::test]
    async fn a_child_stops_with_its_parent() {
        let whole = Lifecycle::new();
        let part = whole.child();
        let signal = part.token();
        part.spawn("waiter", async move { signal.cancelled().await });
        whole.cancel();
        assert!(part.stop(Duration::from_secs(5)).await);
    }

    #[tokio::test]
    async fn blocking_work_starts_unawaited_and_reports_its_result_or_panic() {
        let (started, has_started) = tokio::sync::oneshot::channel();
        let work = spawn_blocking(|| started.send(()).map(|()| "done"));
        has_started.await.unwrap();
        assert_eq!(work.await.unwrap(), Ok("done"));
        assert!(spawn_blocking(|| panic!("on purpose")).await.is_err_and(|cause| cause.is_panic()));
    }
}
