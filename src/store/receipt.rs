//! The receipt of a put: where its messages are, and the wait until they are as safe as was asked for.
//!
//! A message is safe once the disk has it (`SYNC_FLUSH`) and the log is confirmed beyond it. Who confirms is not known
//! here: [`MessageStore::confirm`] moves the confirmed end, when enough slaves have acknowledged it (`SYNC_MASTER`).
//! In a Raft group it is safe once a majority has it (see `quorum`).
//! Mirrors `GroupCommitService` and `GroupTransferService`.

use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::watch;

use super::{
    FlushDiskType, MessageStore, NewMessage, PhysicalOffset, PhysicalOffsets, PutStatus, QueueOffset,
};
use crate::faults::{Event, FaultPoint};

/// The result of a put, with which its caller can wait for the disk and for slaves.
#[derive(Debug)]
pub struct Receipt {
    /// Where the (first) record is.
    pub physical_offset: PhysicalOffset,
    /// Where every record of the put is, in order.
    pub physical_offsets: PhysicalOffsets,
    /// Bytes of all records.
    pub size: usize,
    /// Queue offset of the (first) message.
    pub queue_offset: QueueOffset,
    /// When it was stored, milliseconds.
    pub store_timestamp: i64,
    /// Number of messages.
    pub msg_num: usize,
    /// How long the put took, by [`Clock::tick_ms`](crate::clock::Clock::tick_ms).
    pub took_ms: u64,
    pub(super) flush: FlushWait,
    pub(super) confirmation: ConfirmationWait,
}

impl Receipt {
    /// Returns where the last record ends.
    #[inline]
    pub(crate) fn end(&self) -> PhysicalOffset {
        PhysicalOffset(self.physical_offset.0 + self.size as i64)
    }

    /// Says whether the message is flushed and copied as required, so that [`Receipt::durable`] returns at once.
    pub fn is_durable(&self) -> bool {
        self.flush.is_over() && self.confirmation.is_over()
    }

    /// Waits until the message is flushed and copied as required: for the disk at most the flush time-out, for slaves
    /// at most theirs. Returns at once for messages that do not wait. If both fail, the result names the disk,
    /// unless the message may be lost.
    pub async fn durable(self) -> PutStatus {
        let (flushed, confirmed) = tokio::join!(self.flush.over(), self.confirmation.over());
        if flushed == PutStatus::Ok || confirmed == PutStatus::InSyncReplicasNotEnough {
            confirmed
        } else {
            flushed
        }
    }
}

/// The wait of a put for the disk.
#[derive(Debug)]
pub(super) enum FlushWait {
    None,
    /// An injected fault: reported as not flushed.
    Failed,
    Until {
        flushed: watch::Receiver<i64>,
        end: i64,
        timeout: Duration,
    },
}

impl FlushWait {
    fn is_over(&self) -> bool {
        match self {
            Self::None => true,
            Self::Failed => false,
            Self::Until { flushed, end, .. } => *flushed.borrow() >= *end,
        }
    }

    async fn over(self) -> PutStatus {
        match self {
            Self::None => PutStatus::Ok,
            Self::Failed => PutStatus::FlushDiskTimeout,
            Self::Until { mut flushed, end, timeout } => {
                let reached = flushed.wait_for(|&at| at >= end || at == super::flush::FAILED);
                match tokio::time::timeout(timeout, reached).await {
                    Ok(Ok(at)) if *at >= end => PutStatus::Ok,
                    _ => PutStatus::FlushDiskTimeout,
                }
            }
        }
    }
}

/// The wait of a put for the confirmed end of the log.
#[derive(Debug)]
pub(super) enum ConfirmationWait {
    None,
    /// There are too few slaves to wait for.
    Missing,
    /// Until the leader acknowledges more than `past`, or gives up.
    Majority {
        acknowledged: watch::Receiver<i64>,
        past: i64,
    },
    Until {
        confirmed: watch::Receiver<i64>,
        end: i64,
        timeout: Duration,
    },
}

impl ConfirmationWait {
    fn is_over(&self) -> bool {
        match self {
            Self::None => true,
            Self::Missing => false,
            Self::Majority { acknowledged, past } => *acknowledged.borrow() > *past,
            Self::Until { confirmed, end, .. } => *confirmed.borrow() >= *end,
        }
    }

    async fn over(self) -> PutStatus {
        match self {
            Self::None => PutStatus::Ok,
            Self::Missing => PutStatus::SlaveNotAvailable,
            Self::Majority { mut acknowledged, past } => match acknowledged.wait_for(|&at| at > past).await {
                Ok(_) => PutStatus::Ok,
                Err(_) => PutStatus::InSyncReplicasNotEnough,
            },
            Self::Until { mut confirmed, end, timeout } => {
                let reached = confirmed.wait_for(|&at| at >= end);
                match tokio::time::timeout(timeout, reached).await {
                    Ok(Ok(_)) => PutStatus::Ok,
                    _ => PutStatus::FlushSlaveTimeout,
                }
            }
        }
    }
}

/// How far the log is confirmed.
#[derive(Debug)]
pub(super) struct Confirmed {
    /// Number of slaves that a put waits for.
    slaves_wanted: AtomicUsize,
    /// While the log ends before this offset, enough slaves are connected and close behind its end.
    near: AtomicI64,
    end: watch::Sender<i64>,
}

impl Confirmed {
    pub(super) fn new(slaves_wanted: usize) -> Self {
        let (near, end) = (AtomicI64::new(i64::MIN), watch::Sender::new(i64::MIN));
        Self { slaves_wanted: AtomicUsize::new(slaves_wanted), near, end }
    }

    pub(super) fn want_slaves(&self, number: usize) {
        self.slaves_wanted.store(number, Ordering::SeqCst);
    }
}

impl MessageStore {
    /// Returns how many slaves a put waits for.
    pub fn slaves_wanted(&self) -> usize {
        self.confirmed.slaves_wanted.load(Ordering::Relaxed)
    }

    /// Moves the confirmed end of the log to `end`, never back: enough slaves have the log up to there. Enough are close
    /// behind its end while it ends before `near`. Each is `i64::MIN` when there are too few slaves.
    pub fn confirm(&self, end: i64, near: i64) {
        self.confirmed.near.store(near, Ordering::SeqCst);
        self.confirmed.end.send_if_modified(|known| {
            let grew = end > *known;
            *known = (*known).max(end);
            grew
        });
    }

    /// Returns what a put whose last record ends at `end` waits for at the disk.
    #[inline]
    pub(super) fn flush_wait(&self, first: &NewMessage<'_>, end: i64) -> FlushWait {
        let put = || Event { topic: Some(first.topic), ..Event::default() };
        if self.faults.strikes(FaultPoint::AfterAppendBeforeFlush, put) {
            return FlushWait::Failed;
        }
        // A leader counts as one of the majority only when its own disk has the message.
        if self.flush_disk_type() == FlushDiskType::Async || !first.wait_store || self.quorum.is_some() {
            return FlushWait::None;
        }
        let timeout = Duration::from_millis(self.options.load().sync_flush_timeout_ms);
        FlushWait::Until { flushed: self.flushed.subscribe(), end, timeout }
    }

    /// Returns what a put whose last record ends at `end` waits for at the slaves.
    #[inline]
    pub(super) fn confirmation_wait(&self, first: &NewMessage<'_>, end: i64) -> ConfirmationWait {
        if self.slaves_wanted() == 0 || !first.wait_store {
            return ConfirmationWait::None;
        }
        if end >= self.confirmed.near.load(Ordering::Relaxed) {
            return ConfirmationWait::Missing;
        }
        let timeout = Duration::from_millis(self.options.load().slave_timeout_ms);
        ConfirmationWait::Until { confirmed: self.confirmed.end.subscribe(), end, timeout }
    }
}
