//! Runs the source of `sleeper` itself under loom: whatever the order of steps of a few threads that put, flush and stop, the
//! flush thread does not sleep for ever. Loom also lets each thread see old values where the memory orderings allow it.

use loom::sync::atomic::{self as sync, AtomicBool, AtomicI64, Ordering, fence};
use loom::sync::{Arc, Notify};
use loom::thread;

use self::sleeper::Sleeper;

#[path = "../sleeper.rs"]
#[allow(clippy::duplicate_mod)] // once over the system's atomics, once over loom's
mod sleeper;

/// The parts of a store that are modelled; a position is a number of messages.
#[derive(Default)]
struct Log {
    written: AtomicI64,
    sleeper: Sleeper,
    /// Wakes the flush thread.
    woken: Notify,
    stopping: AtomicBool,
}

impl Log {
    fn put(&self) {
        self.written.fetch_add(1, Ordering::Release);
        fence(Ordering::SeqCst);
        if self.sleeper.must_be_woken() {
            self.woken.notify();
        }
    }

    /// Flushes until so many messages are on the disk, or the store stops; returns how many are.
    fn flush_until(&self, messages: i64) -> i64 {
        let mut flushed = 0;
        while flushed < messages && !self.stopping.load(Ordering::SeqCst) {
            let written = self.written.load(Ordering::Acquire);
            if flushed < written {
                flushed = written;
            } else {
                let is_due =
                    || flushed < self.written.load(Ordering::Acquire) || self.stopping.load(Ordering::SeqCst);
                self.sleeper.sleep(is_due, || self.woken.wait());
            }
        }
        flushed
    }
}

/// Loom fails a model in which a thread is never woken.
fn model(check: impl Fn() + Sync + Send + 'static) {
    let mut builder = loom::model::Builder::new();
    // More thread switches find nothing new here and take minutes.
    builder.preemption_bound = Some(2);
    builder.check(check);
}

/// The flush thread notices a put, whenever it falls asleep.
#[test]
fn every_put_is_flushed() {
    model(|| {
        let log = Arc::new(Log::default());
        let flushing = Arc::clone(&log);
        let flusher = thread::spawn(move || flushing.flush_until(1));
        log.put();
        assert_eq!(flusher.join().unwrap(), 1);
    });
}

/// A stop ends the flush thread, whatever that is doing.
#[test]
fn a_stop_ends_the_flush_thread() {
    model(|| {
        let log = Arc::new(Log::default());
        let flushing = Arc::clone(&log);
        let flusher = thread::spawn(move || flushing.flush_until(i64::MAX));
        log.put();
        log.stopping.store(true, Ordering::SeqCst);
        log.woken.notify();
        flusher.join().unwrap();
    });
}
