//! The requests and answers that a listener has not read yet, bounded in number and in bytes.
//!
//! All backlogs hold the newest part of the same sequence and share its entries, so the bound holds for all of them together.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::Recorded;

/// Entries that a slow listener may be behind.
const ENTRIES_MAX: usize = 16_384;
/// Bytes that it may be behind; the longest request takes a third of this.
const BYTES_MAX: usize = 64 << 20;
/// Bytes of memory that a field takes beside its text.
const FIELD_OVERHEAD_BYTES: usize = 96;

/// A request or an answer.
pub(super) struct Entry {
    pub(super) recorded: Arc<Recorded>,
    bytes: usize,
    line: OnceLock<Bytes>,
}

impl Entry {
    pub(super) fn new(recorded: Recorded) -> Self {
        let bytes = match &recorded {
            Recorded::Request(request) => {
                let fields = request
                    .fields
                    .iter()
                    .map(|(name, value)| name.len() + value.len() + FIELD_OVERHEAD_BYTES);
                request.body.len() + fields.sum::<usize>()
            }
            Recorded::Answer(answer) => answer.remark.as_ref().map_or(0, String::len),
        };
        Self { recorded: Arc::new(recorded), bytes, line: OnceLock::new() }
    }

    /// Returns the entry as a line of JSON, which is built once for all listeners.
    pub(super) fn line(&self) -> Bytes {
        let build = || {
            let mut line = Vec::with_capacity(self.bytes + 256);
            serde_json::to_writer(&mut line, &*self.recorded).expect("all keys are strings");
            line.push(b'\n');
            line.into()
        };
        self.line.get_or_init(build).clone()
    }
}

/// The unread entries of one listener. The lock is a leaf.
#[derive(Default)]
pub(super) struct Backlog {
    state: Mutex<BacklogState>,
    changed: Notify,
}

#[derive(Default)]
struct BacklogState {
    entries: VecDeque<Arc<Entry>>,
    bytes: usize,
    /// Entries that were dropped since the listener last read.
    lost: u64,
    is_closed: bool,
}

impl BacklogState {
    fn pop(&mut self) -> Option<Arc<Entry>> {
        self.entries.pop_front().inspect(|entry| self.bytes -= entry.bytes)
    }
}

impl Backlog {
    /// Adds an entry, and drops the oldest ones that no longer fit.
    pub(super) fn push(&self, entry: Arc<Entry>) {
        let mut state = self.state.lock();
        state.bytes += entry.bytes;
        state.entries.push_back(entry);
        while state.entries.len() > ENTRIES_MAX || state.bytes > BYTES_MAX {
            state.pop();
            state.lost += 1;
        }
        drop(state);
        self.changed.notify_one();
    }

    /// Notes that no further entry will come.
    pub(super) fn close(&self) {
        self.state.lock().is_closed = true;
        self.changed.notify_one();
    }

    /// Waits for the next entry; the error counts the entries lost before it. Cancelling the wait loses nothing.
    pub(super) async fn next(&self) -> Option<Result<Arc<Entry>, u64>> {
        loop {
            {
                let mut state = self.state.lock();
                if state.lost > 0 {
                    return Some(Err(std::mem::take(&mut state.lost)));
                }
                let entry = state.pop();
                if entry.is_some() || state.is_closed {
                    return entry.map(Ok);
                }
            }
            self.changed.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::RecordedAnswer;
    use super::*;

    #[tokio::test]
    async fn the_oldest_entries_are_dropped_and_counted() {
        for (remark_bytes, fitting) in [(0, ENTRIES_MAX), (BYTES_MAX / 8, 8)] {
            let remark = Some("x".repeat(remark_bytes));
            let answer =
                RecordedAnswer { answers: 0, client: String::new(), code: None, remark, took_ms: 0.0 };
            let (backlog, entry) = (Backlog::default(), Arc::new(Entry::new(Recorded::Answer(answer))));
            for _ in 0..fitting + 3 {
                backlog.push(entry.clone());
            }
            backlog.close();
            assert!(matches!(backlog.next().await, Some(Err(3))));
            for _ in 0..fitting {
                assert!(matches!(backlog.next().await, Some(Ok(_))));
            }
            assert!(backlog.next().await.is_none());
        }
    }
}
