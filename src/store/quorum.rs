//! The store's part in a Raft group: a log whose end is not committed yet, and may be cut; mirrors `DLedgerCommitLog`.
//!
//! A leader's put appends as ever, but its message is dispatched only when [`crate::raft`] says that a majority has it. So no
//! queue, no index and no reader knows of what may still be cut. Deletions cannot be taken back, so they wait for the majority
//! as well: they are asked for here, go through Raft's log, and come back to every member as a [`Deletion`].

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use super::commit_log::Tail;
use super::deleted::{Deletion, DeletionKind};
use super::reason;
use super::receipt::ConfirmationWait;
use super::{Error, MessageStore, PutError, ReplicaError, RunningFlag};
use crate::wire::message::MAGIC_BLANK;
use rmq_lite_text::CodedText;

/// Bytes of the log that may wait for a majority; beyond them puts are refused.
const UNCOMMITTED_BYTES_MAX: i64 = 256 << 20;

/// What Raft's files say of a log that is being recovered.
#[derive(Clone, Copy, Debug)]
pub struct LogBounds {
    /// Up to where it may be dispatched.
    pub committed: i64,
    /// Where it is cut, because no entry has what follows.
    pub end: i64,
}

/// Returns the bounds of a log whose last whole record ends at the given offset.
pub type FindBounds<'a> = &'a dyn Fn(i64) -> LogBounds;

/// What only the store of a member has. Its lock is taken after the put lock.
#[derive(Debug)]
pub(super) struct Quorum {
    committed: AtomicI64,
    /// `None` while the member does not lead.
    term: Mutex<Option<Term>>,
}

#[derive(Debug)]
struct Term {
    /// Up to where puts are acknowledged. Those that still wait when it is dropped have failed.
    acknowledged: watch::Sender<i64>,
    /// Deletions that are not in Raft's log yet.
    asked: Vec<Deletion>,
    /// Topics whose queues are about to go, with [`Deletion::before`]: a put would get an offset of the old queue.
    closed: BTreeMap<String, i64>,
    is_ending: bool,
}

impl Quorum {
    pub(super) fn new(committed: i64) -> Self {
        Self { committed: AtomicI64::new(committed), term: Mutex::default() }
    }

    #[inline]
    pub(super) fn committed(&self) -> i64 {
        self.committed.load(Ordering::Acquire)
    }

    /// Begins again with an empty log.
    pub(super) fn forget(&self) {
        self.committed.store(0, Ordering::Release);
    }

    fn term(&self) -> MutexGuard<'_, Option<Term>> {
        self.term.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets a put append behind `written`, and returns what it has to wait for. The caller holds the put lock.
    pub(super) fn admit(&self, topic: &str, written: i64) -> Result<ConfirmationWait, PutError> {
        let why = match &*self.term() {
            None => reason::NOT_LEADER.as_str(),
            Some(term) if term.is_ending => reason::HANDING_OVER.as_str(),
            Some(term) if term.closed.contains_key(topic) => reason::TOPIC_DELETION.as_str(),
            Some(_) if written - self.committed() > UNCOMMITTED_BYTES_MAX => {
                reason::TOO_MANY_UNCOMMITTED.as_str()
            }
            // A put is acknowledged whole, so it is enough that the mark passes its beginning.
            Some(term) => {
                return Ok(ConfirmationWait::Majority {
                    acknowledged: term.acknowledged.subscribe(),
                    past: written,
                });
            }
        };
        Err(PutError::Busy { why })
    }
}

impl MessageStore {
    fn quorum(&self) -> &Quorum {
        self.quorum.as_ref().expect("only Raft calls here, and it has opened the store for a member")
    }

    fn lock_tail(&self) -> Result<MutexGuard<'_, Tail>, Error> {
        self.log.lock().map_err(|error| Error::Poisoned { reason: error.to_string() })
    }

    /// Says whether what begins at `at` may still be cut, so that nobody but Raft may look at it.
    pub fn is_uncommitted(&self, at: i64) -> bool {
        self.quorum.as_ref().is_some_and(|quorum| at >= quorum.committed())
    }

    /// Says whether nothing before `end` waits for a majority or a sync flush, or for its dispatch after that.
    pub fn has_applied(&self, end: i64) -> bool {
        self.dispatched.at() >= end
    }

    /// Returns why the disk is of no use now, in words for a person.
    pub fn disk_trouble(&self) -> Option<String> {
        self.disk_failure().map(String::from)
    }

    /// As [`Self::disk_trouble`], with a code.
    pub(crate) fn disk_failure(&self) -> Option<CodedText> {
        let flags = [RunningFlag::Poisoned, RunningFlag::QueueError, RunningFlag::DiskFull];
        flags.into_iter().any(|flag| self.is_refused(flag)).then(|| self.refusal())?
    }

    /// Accepts puts: the member leads, and all of its log is committed.
    pub fn begin_term(&self) {
        // The group may have forgotten deletions whose messages were gone at the former leader, and are still in this log.
        let (acknowledged, asked) = (watch::Sender::new(i64::MIN), self.deletions());
        *self.quorum().term() = Some(Term { acknowledged, asked, closed: BTreeMap::new(), is_ending: false });
    }

    /// Refuses further puts and returns when the last one is in the log; those that wait can still be acknowledged.
    pub fn close_term(&self) {
        let _last_put = self.log.lock();
        if let Some(term) = &mut *self.quorum().term() {
            term.is_ending = true;
        }
    }

    /// Refuses further puts, and fails those that wait.
    pub fn end_term(&self) {
        let _last_put = self.log.lock();
        *self.quorum().term() = None;
    }

    /// Ends the wait of the puts before `end`, which is where a put ended.
    pub fn acknowledge(&self, end: i64) {
        if let Some(term) = &*self.quorum().term() {
            term.acknowledged.send_if_modified(|known| std::mem::replace(known, end) != end);
        }
    }

    /// Fails the puts that wait now. Their messages may still be committed.
    pub fn fail_waiting_puts(&self) {
        if let Some(term) = &mut *self.quorum().term() {
            term.acknowledged = watch::Sender::new(i64::MIN);
        }
    }

    /// Moves the committed end of the log to `end`, never back, and dispatches up to there.
    pub fn commit_until(&self, end: i64) {
        if self.quorum().committed.fetch_max(end, Ordering::SeqCst) < end {
            self.dispatch();
        }
    }

    /// Returns where the first records in `from..until` begin, and their bytes: whole ones of one file, and more than one only
    /// within `bytes_max`. `None` when there are none.
    pub fn next_records(&self, from: i64, until: i64, bytes_max: usize) -> Option<(i64, usize)> {
        if from >= until {
            return None;
        }
        let all = (until - from) as usize;
        if all <= bytes_max && until < self.log.next_file(from) {
            return Some((from, all));
        }
        let taken = self.log.at(from, |bytes| {
            let (bytes, mut taken) = (&bytes[..all.min(bytes.len())], 0);
            while let Some([a, b, c, d, magic @ ..]) = bytes.get(taken..).and_then(<[u8]>::first_chunk::<8>) {
                let size = u32::from_be_bytes([*a, *b, *c, *d]) as usize;
                if *magic == MAGIC_BLANK.to_be_bytes() || size == 0 || taken > 0 && taken + size > bytes_max {
                    break;
                }
                taken += size;
            }
            taken
        })?;
        if taken > 0 {
            Some((from, taken))
        } else {
            self.next_records(self.log.next_file(from), until, bytes_max)
        }
    }

    /// Appends what [`MessageStore::next_records`] has found at another member, and ends the file first if they begin the next.
    pub fn append_committable(&self, at: i64, records: &[u8]) -> Result<(), ReplicaError> {
        if !self.log.files().files().is_empty() && at == self.log.next_file(self.log.written()) {
            self.log.lock()?.append_blank(&self.log)?;
        }
        let taken = self.append_replica(at, records)?;
        if taken == records.len() { Ok(()) } else { Err(ReplicaError::NoMessage { at: at + taken as i64 }) }
    }

    /// Cuts the log at `end`, where a record ends, and returns once that is on the disk. Returns false, and changes nothing,
    /// when the log begins later or something behind `end` was dispatched.
    pub fn truncate_log(&self, end: i64) -> Result<bool, Error> {
        if self.log.written() <= end {
            return Ok(true);
        }
        self.check_poison()?;
        // After a kill the queues know of more committed messages than Raft's files do.
        self.queues.load_all()?;
        let mut dispatched = self.quorum().committed().max(self.log.min());
        self.queues.for_each(|queue| dispatched = dispatched.max(queue.max_physical()));
        if dispatched > end {
            return Ok(false);
        }
        let _no_flush = self.flushed.hold();
        let mut tail = self.lock_tail()?;
        self.flushed.begin_at(self.flushed.get().min(end));
        if self.checkpoint.whole().is_some_and(|whole| whole > end) {
            self.checkpoint.set_whole(end);
            self.checkpoint.flush(&*self.disk)?;
        }
        tail.truncate(&self.log, end)?;
        // The queue offsets of what was cut are free again.
        self.queues.for_each(|queue| queue.next.store(queue.max(), Ordering::Relaxed));
        self.lmqs.forget_puts();
        Ok(true)
    }

    /// Asks the group to delete what a topic has by now. A member that does not lead asks for nothing.
    pub(super) fn ask_for_deletion(&self, topic: &str, kind: DeletionKind) -> Result<(), Error> {
        let _tail = self.lock_tail()?;
        let before = self.log.written();
        if self.queues.has_topic(topic)
            && let Some(term) = &mut *self.quorum().term()
        {
            if kind == DeletionKind::Topic {
                term.closed.insert(topic.to_owned(), before);
            }
            term.asked.push(Deletion { topic: topic.to_owned(), before, kind });
        }
        Ok(())
    }

    /// Takes the deletions that were asked for.
    pub fn take_deletions(&self) -> Vec<Deletion> {
        self.quorum().term().as_mut().map_or_default(|term| std::mem::take(&mut term.asked))
    }

    /// Carries out a committed deletion; a second time it changes nothing. One that keeps the queues must follow the dispatch
    /// of its messages, any other must come before the dispatch of the topic's next message. Blocks for the disk.
    pub fn apply_deletion(&self, Deletion { topic, before, kind }: &Deletion) -> Result<(), Error> {
        let mut dispatcher = self.hold_dispatch();
        let (before, log_min) = (*before, self.log.min());
        if *kind == DeletionKind::Messages {
            if before > self.deleted().end_of(topic).max(log_min) {
                self.deleted().empty(&*self.disk, topic, log_min, before)?;
            }
            return self.hide_emptied(topic, before);
        }
        let _tail = self.lock_tail()?;
        if before > log_min && !self.deleted().has_removed(topic, before) {
            // Noted last, so that it is done again after a crash in between.
            self.queues.delete_topic(topic)?;
            self.lmqs.delete_parent(topic, before);
            self.deleted().add(&*self.disk, topic, log_min, before)?;
            dispatcher.deleted_until = dispatcher.deleted_until.max(before);
        }
        if let Some(quorum) = &self.quorum
            && let Some(term) = &mut *quorum.term()
        {
            term.closed.retain(|closed, since| closed != topic || *since > before);
        }
        Ok(())
    }

    /// Returns, by topic and queue id, the next offset of each queue that has had messages and has none in the log any more.
    pub fn ends_of_expired_queues(&self) -> Result<BTreeMap<String, BTreeMap<i32, i64>>, Error> {
        let mut ends = BTreeMap::<String, BTreeMap<i32, i64>>::new();
        let log_min = self.log.min().max(self.deleted().cleared());
        if log_min > 0 {
            self.queues.load_all()?;
            self.queues.for_each(|queue| {
                let next = queue.next.load(Ordering::Relaxed);
                if next > 0 && queue.max_physical() <= log_min {
                    ends.entry(queue.topic.to_string()).or_default().insert(queue.queue_id, next);
                }
            });
        }
        Ok(ends)
    }

    /// Returns the deletions that still hide messages of the log; the topic `*` stands for all.
    pub fn deletions(&self) -> Vec<Deletion> {
        self.deleted().all().collect()
    }
}
