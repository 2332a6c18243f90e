//! The store's part of replication: slices of the log to send, the wait for more, and the master's bytes appended
//! unchanged; mirrors `appendToCommitLog`.
//!
//! There are no sockets here: [`crate::ha`] moves the bytes and confirms what slaves have acknowledged (`receipt`). A
//! slave's log always ends behind a whole record, so that its queues and its next start need no other rules than a
//! master's.

use std::path::{Path, PathBuf};
use std::sync::PoisonError;
use std::sync::atomic::{AtomicBool, Ordering, fence};

use bytes::Bytes;
use tokio::sync::Notify;

use super::checkpoint::Field;
use super::commit_log::{BLANK_BYTES, Found, inspect, looks_torn};
use super::disk::{FileSystem, list_dirs};
use super::mapped_queue::MappedQueue;
use super::{Error, MessageStore, PhysicalOffset, PutError, RunningFlag};
use crate::wire::message::MAGIC_BLANK;

/// Longest record that a slave accepts from its master.
const RECORD_BYTES_MAX: i64 = 128 << 20;

/// Wakes the tasks that wait for more of the log.
#[derive(Debug, Default)]
pub(super) struct WrittenSignal {
    /// Whether a task waits.
    waiting: AtomicBool,
    notify: Notify,
}

/// Why bytes of a master cannot be appended.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaError {
    /// They do not begin where the log ends.
    #[error("the master's data starts at offset {at}, but the local commit log ends at {end}")]
    Gap {
        /// Where the bytes begin.
        at: i64,
        /// Where the log ends.
        end: i64,
    },
    /// They are no message of this place in the log.
    #[error("the master's commit log has no message at offset {at}")]
    NoMessage {
        /// Where the message should be.
        at: i64,
    },
    /// The store refuses them.
    #[error("{0}")]
    Refused(#[from] PutError),
}

impl WrittenSignal {
    /// Wakes them all. The caller must have passed a full fence since it wrote.
    #[inline]
    pub(super) fn wake(&self) {
        if self.waiting.load(Ordering::Relaxed) && self.waiting.swap(false, Ordering::SeqCst) {
            self.notify.notify_waiters();
        }
    }
}

impl MessageStore {
    /// Returns bytes of the log from `at` on, uncopied: at most `bytes_max`, and none beyond the end of a file.
    /// `None` when the log has none there.
    pub fn log_slice(&self, at: i64, bytes_max: usize) -> Option<Bytes> {
        let files = self.log.files().files();
        let file = MappedQueue::find(&files, at)?;
        let start = usize::try_from(at - file.offset()).ok()?;
        let end = file.published().min(start.saturating_add(bytes_max));
        (start < end).then(|| file.view().slice(start..end))
    }

    /// Returns where the last message of the log begins, and its bytes, uncopied, with the head of the BLANK that may
    /// follow it; `None` when the log's last file has no message.
    pub fn last_message(&self) -> Option<(i64, Bytes)> {
        let end = self.log.written();
        let file_start =
            (end - 1).div_euclid(self.log.files().file_bytes() as i64) * self.log.files().file_bytes() as i64;
        // The search begins at the last message that reached a queue, because few follow it.
        let mut at = self.dispatched.last_record().max(file_start);
        let mut last = None;
        while at < end {
            match self.log.at(at, |bytes| match inspect(bytes, false) {
                Found::Record(record) => Some(i64::from(record.total_size)),
                _ => None,
            })? {
                Some(size) => (last, at) = (Some(at), at + size),
                None => break,
            }
        }
        Some((last?, self.log_slice(last?, (at - last?) as usize + BLANK_BYTES)?))
    }

    /// Returns the store timestamp, in milliseconds, of the message at `at`, or of the first one in the next file when
    /// this one ends there; `None` when no message begins there.
    pub fn next_message_stored_at(&self, at: i64) -> Option<i64> {
        let at = at.max(self.log.min());
        match self.log.at(at, |bytes| inspect(bytes, false) == Found::Blank) {
            Some(true) => self.log.store_timestamp(self.log.next_file(at)),
            _ => self.log.store_timestamp(at),
        }
    }

    /// Resolves once the log is longer than `at`.
    pub async fn written_past(&self, at: i64) {
        loop {
            let written = self.written.notify.notified();
            tokio::pin!(written);
            // From here on no wake-up is missed. A put that does not see `waiting` has written before, which the check
            // below sees.
            written.as_mut().enable();
            self.written.waiting.store(true, Ordering::SeqCst);
            fence(Ordering::SeqCst);
            if self.log.written() > at {
                return;
            }
            written.await;
        }
    }

    /// Appends the whole messages of `bytes`, which a master has at `at`, and dispatches them. Returns by how many
    /// bytes the log has grown; the caller passes what is left of `bytes` again, with more behind it. The log grows by
    /// more than `bytes` when these end in a BLANK, of which the head is enough, because the rest of the file is
    /// unused. A log without files begins at `at`, which must be the start of a file.
    pub fn append_replica(&self, at: i64, bytes: &[u8]) -> Result<usize, ReplicaError> {
        let taken = self.append_records(at, bytes).inspect_err(|error| {
            // As in a put, the last file may have to be flushed before a new one is made.
            if let ReplicaError::Refused(PutError::CreateMappedFile(error)) = error {
                self.poison(error);
            }
        })?;
        if taken > 0 {
            self.announce(PhysicalOffset(at + taken as i64), &mut |_| None);
        }
        Ok(taken)
    }

    fn append_records(&self, at: i64, bytes: &[u8]) -> Result<usize, ReplicaError> {
        let file_bytes = self.log.files().file_bytes() as i64;
        if self.log.files().files().is_empty() {
            // There is something left if this failed when the log was put aside.
            self.forget_messages(&mut self.hold_dispatch()).map_err(PutError::CreateMappedFile)?;
        }
        let mut tail = self.log.lock()?;
        // Checked under the lock, because a stop takes it before it reads the log's end.
        for refusal in [RunningFlag::Stopped, RunningFlag::Poisoned] {
            if self.is_refused(refusal) {
                let reason = self.refusal_reason().unwrap_or_default();
                return Err(PutError::NotWriteable { reason }.into());
            }
        }
        if self.log.files().files().is_empty() && at >= 0 && at % file_bytes == 0 {
            tail.begin_at(&self.log, at);
        }
        let end = self.log.written();
        if at != end {
            return Err(ReplicaError::Gap { at, end });
        }
        let mut taken = 0;
        while taken < bytes.len() {
            let run = whole_records(&bytes[taken..], at + taken as i64, file_bytes)?;
            if run.bytes > 0 {
                if run.is_doubtful {
                    self.log.doubt(at + (taken + run.bytes) as i64);
                }
                tail.append_raw(&self.log, &bytes[taken..taken + run.bytes], run.messages, run.timestamp)?;
                taken += run.bytes;
            }
            if !run.ends_file {
                break;
            }
            taken += tail.append_blank(&self.log)?;
        }
        Ok(taken)
    }

    /// Moves the commit log to another directory, which it returns, and begins an empty one; for a slave whose log is
    /// not its master's. Readers of old messages can continue.
    pub fn begin_again(&self) -> Result<PathBuf, Error> {
        // A flush of the old queues must not update the checkpoint of the new log.
        let _no_keeping = self.keeping.lock().unwrap_or_else(PoisonError::into_inner);
        let mut dispatcher = self.hold_dispatch();
        let _no_flush = self.flushed.hold();
        let mut tail = match self.log.lock() {
            Ok(tail) => tail,
            Err(error) => return Err(Error::Poisoned { reason: error.to_string() }),
        };
        let log_dir = self.options.load().commit_log_dir.clone();
        let prefix = format!("{}-aside-", log_dir.file_name().unwrap_or_default().to_string_lossy());
        let aside = log_dir.with_file_name(format!("{prefix}{}", self.clock.now_ms()));
        let moved = self.log.files().move_to(&aside);
        if moved.is_err() && !self.log.files().files().is_empty() {
            return moved.map(|()| aside);
        }
        tail.begin_at(&self.log, 0);
        self.log.forget_room();
        self.flushed.begin_at(0);
        self.sync_flush_from.store(0, Ordering::Relaxed);
        if let Some(quorum) = &self.quorum {
            quorum.forget();
        }
        (dispatcher.at, dispatcher.last_record) = (0, -1);
        self.dispatched.publish(&dispatcher);
        if let Err(error) = self.forget_messages(&mut dispatcher) {
            tracing::warn!(%error, "cannot delete the queues of the replaced commit log; retrying before the next message");
        }
        keep_two_aside(&*self.disk, aside.parent().unwrap_or(Path::new(".")), &prefix);
        moved.map(|()| aside)
    }

    /// Deletes the queues and the index of a log that is gone, and what the checkpoint guarantees of it.
    fn forget_messages(&self, dispatcher: &mut super::dispatch::Dispatcher) -> Result<(), Error> {
        self.queues.delete_all()?;
        self.lmqs.delete_all(&self.checkpoint)?;
        self.index.delete_all()?;
        self.checkpoint.set(Field::Confirm, 0);
        self.checkpoint.distrust_queues();
        self.checkpoint.set_whole(0);
        self.checkpoint.flush(&*self.disk)?;
        self.cleared.store(0, Ordering::Relaxed);
        self.deleted().log_ends_at(&*self.disk, 0)?;
        self.copy_deletions(dispatcher)
    }
}

/// Deletes all logs that were moved aside, except the first, which may have messages that exist nowhere else, and the
/// last.
fn keep_two_aside(disk: &dyn FileSystem, dir: &Path, prefix: &str) {
    let kept = list_dirs(dir).and_then(|mut aside| {
        // A directory that a person has given another name is not ours any more.
        aside.retain(|name| name.strip_prefix(prefix).is_some_and(|time| time.parse::<u64>().is_ok()));
        aside.sort_unstable();
        let between = aside.get(1..aside.len().saturating_sub(1)).unwrap_or_default();
        between
            .iter()
            .map(|name| dir.join(name))
            .try_for_each(|path| disk.remove_dir(&path).map_err(Error::io("delete", &path)))
    });
    if let Err(error) = kept {
        tracing::warn!(%error, "cannot delete older copies of replaced commit logs");
    }
}

/// Messages that follow each other in one file.
#[derive(Debug, Default, PartialEq, Eq)]
struct Run {
    bytes: usize,
    messages: usize,
    /// Store timestamp of the last message; 0 when there is none.
    timestamp: i64,
    /// Whether a BLANK follows them.
    ends_file: bool,
    /// Whether one of them looks torn.
    is_doubtful: bool,
}

/// Returns the whole messages with which `bytes` begin, up to the end of the file of `at`, where they belong.
fn whole_records(bytes: &[u8], at: i64, file_bytes: i64) -> Result<Run, ReplicaError> {
    let mut run = Run::default();
    let in_file = file_bytes - at.rem_euclid(file_bytes);
    loop {
        let here = &bytes[run.bytes..];
        let (place, left) = (at + run.bytes as i64, in_file - run.bytes as i64);
        if left == 0 || here.len() < BLANK_BYTES {
            return Ok(run);
        }
        let word =
            |from: usize| i32::from_be_bytes([here[from], here[from + 1], here[from + 2], here[from + 3]]);
        let (size, is_blank) = (i64::from(word(0)), word(4) == MAGIC_BLANK);
        let is_possible =
            if is_blank { size == left } else { (1..=left - BLANK_BYTES as i64).contains(&size) };
        if !is_possible || !is_blank && size > RECORD_BYTES_MAX {
            return Err(ReplicaError::NoMessage { at: place });
        }
        if is_blank {
            return Ok(Run { ends_file: true, ..run });
        }
        let Some(record) = here.get(..size as usize) else {
            // The magic number is checked now, so that the caller does not wait for the rest of garbage.
            return if super::commit_log::begins_record(here, size as usize) {
                Ok(run)
            } else {
                Err(ReplicaError::NoMessage { at: place })
            };
        };
        match inspect(record, false) {
            Found::Record(record) if record.physical_offset == place => {
                run.messages += 1;
                run.timestamp = record.store_timestamp;
                run.is_doubtful |=
                    looks_torn(place, size as usize, record.topic.as_bytes(), record.properties);
            }
            _ => return Err(ReplicaError::NoMessage { at: place }),
        }
        run.bytes += record.len();
    }
}
