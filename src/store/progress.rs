//! Reports the progress of a recovery once a second, to the server's log and to the caller that opens the store; the
//! caller also gets a line at the beginning.
//!
//! Flows in: positions in the commit log. Flows out: lines with percentage and rate. The rate is measured in elapsed
//! time, which no user moves.

use std::fmt;
use std::sync::LazyLock;

use crate::clock::Clock;
use rmq_lite_text::{CodedText, coded};

/// Time between two lines.
const PAUSE_NS: u64 = 1_000_000_000;
/// Steps between two readings of the clock.
const STEPS: u32 = 256;

pub(super) static CHECKING: LazyLock<CodedText> =
    LazyLock::new(|| coded!("recovery-checking", "checking messages"));
pub(super) static REBUILDING: LazyLock<CodedText> =
    LazyLock::new(|| coded!("recovery-rebuilding-queues", "rebuilding missing consume queues"));
pub(super) static DISPATCHING: LazyLock<CodedText> =
    LazyLock::new(|| coded!("recovery-dispatching", "building consume queues and index"));

/// Is called with each line about the progress of a recovery, by the thread that opens the store.
pub type RecoveryListener<'a> = &'a (dyn Fn(&RecoveryLine) + Send + Sync);

/// How far a pass along the log is; displayed as a line for people.
#[derive(Clone, Copy, Debug)]
pub struct RecoveryLine {
    /// What the pass does.
    pub what: &'static str,
    /// Bytes that it has passed.
    pub done_bytes: u64,
    /// An estimate of all its bytes, at least 1.
    pub all_bytes: u64,
    elapsed_ns: u64,
    pass: &'static CodedText,
}

impl RecoveryLine {
    /// Returns the line with a code.
    pub(crate) fn text(&self) -> CodedText {
        let percent = (self.done_bytes as f64 * 100.0 / self.all_bytes as f64).min(100.0);
        let rate = self.done_bytes as f64 * 1_000.0 / self.elapsed_ns.max(1) as f64;
        let (done_mb, all_mb) = (self.done_bytes / 1_000_000, self.all_bytes / 1_000_000);
        coded!(
            "recovery-progress",
            "{pass}: {percent}%, {done_mb} of {all_mb} MB of the commit log at {rate} MB/s",
            pass = self.pass,
            percent = format!("{percent:.0}"),
            done_mb,
            all_mb,
            rate = format!("{rate:.0}")
        )
    }
}

impl fmt::Display for RecoveryLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text().as_str())
    }
}

/// The progress of one pass along the log.
pub(crate) struct RecoveryProgress<'a> {
    listener: RecoveryListener<'a>,
    clock: &'a Clock,
    what: &'static CodedText,
    from: i64,
    to: i64,
    began_ns: u64,
    told_ns: u64,
    steps: u32,
}

impl<'a> RecoveryProgress<'a> {
    /// Begins a pass from one position to another, which is an estimate.
    pub(crate) fn new(
        clock: &'a Clock,
        listener: RecoveryListener<'a>,
        what: &'static CodedText,
        from: i64,
        to: i64,
    ) -> Self {
        let now_ns = clock.elapsed_ns();
        let progress = Self { listener, clock, what, from, to, began_ns: now_ns, told_ns: now_ns, steps: 0 };
        listener(&progress.line(from, now_ns));
        progress
    }

    /// Takes note of the position after one more step.
    #[inline]
    pub(crate) fn at(&mut self, at: i64) {
        self.steps += 1;
        if self.steps >= STEPS {
            self.steps = 0;
            self.tell(at, self.clock.elapsed_ns());
        }
    }

    fn tell(&mut self, at: i64, now_ns: u64) {
        if now_ns - self.told_ns < PAUSE_NS {
            return;
        }
        self.told_ns = now_ns;
        let line = self.line(at, now_ns);
        tracing::info!("{line}");
        (self.listener)(&line);
    }

    fn line(&self, at: i64, now_ns: u64) -> RecoveryLine {
        let (done_bytes, all_bytes) = ((at - self.from).max(0) as u64, (self.to - self.from).max(1) as u64);
        RecoveryLine {
            what: self.what.as_str(),
            pass: self.what,
            done_bytes,
            all_bytes,
            elapsed_ns: now_ns - self.began_ns,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A line names percentage, amount and rate; when the end was estimated too low, the percentage stays at 100.
    #[test]
    fn lines() {
        let clock = Clock::starting_at(0);
        let heard = std::sync::Mutex::new(Vec::new());
        let listener = |line: &RecoveryLine| heard.lock().unwrap().push(line.to_string());
        let mut progress = RecoveryProgress::new(&clock, &listener, &CHECKING, 1_000_000_000, 5_000_000_000);
        assert_eq!(
            *heard.lock().unwrap(),
            ["checking messages: 0%, 0 of 4000 MB of the commit log at 0 MB/s"]
        );
        let began_ns = progress.began_ns;
        let line = progress.line(2_000_000_000, began_ns + 2_000_000_000);
        assert_eq!(line.to_string(), "checking messages: 25%, 1000 of 4000 MB of the commit log at 500 MB/s");
        assert!(
            progress.line(9_000_000_000, began_ns + 1).to_string().starts_with("checking messages: 100%")
        );
        progress.tell(2, began_ns + PAUSE_NS - 1);
        assert_eq!(progress.told_ns, began_ns, "not yet");
        assert_eq!(heard.lock().unwrap().len(), 1);
        progress.tell(2, began_ns + PAUSE_NS);
        assert_eq!(progress.told_ns, began_ns + PAUSE_NS);
        assert_eq!(heard.lock().unwrap().len(), 2);
    }
}
