//! Types of the store's interface: offsets, messages to store, results of reads, arrivals and counters.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::wire::message::MessageRecord;

/// A byte position in the commit log, counted over all its files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PhysicalOffset(pub i64);

/// An index in a consume queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QueueOffset(pub i64);

/// A message to be stored.
#[derive(Clone, Copy, Debug)]
pub struct NewMessage<'a> {
    /// Topic to store it under.
    pub topic: &'a str,
    /// Queue within the topic, not negative.
    pub queue_id: i32,
    /// The sender's own flag.
    pub flag: i32,
    /// Bits of [`crate::wire::message::sys_flag`]; the address bits are set from the hosts.
    pub sys_flag: i32,
    /// When the sender made the message, milliseconds.
    pub born_timestamp: i64,
    /// The sender's address.
    pub born_host: SocketAddr,
    /// The broker's address.
    pub store_host: SocketAddr,
    /// How often consuming the message has failed.
    pub reconsume_times: i32,
    /// Physical offset of the half message, else 0.
    pub prepared_transaction_offset: i64,
    /// The body as it is to be stored.
    pub body: &'a [u8],
    /// Pieces of the properties string, stored one after the other as they are; each ends with its separator.
    pub properties: &'a [&'a str],
    /// Whether the receipt waits for the disk under SYNC_FLUSH (property `WAIT`).
    pub wait_store: bool,
}

impl<'a> NewMessage<'a> {
    /// Makes an ordinary message without flags and properties that was made at time 0 on the broker's own machine and
    /// waits for the disk.
    pub fn plain(topic: &'a str, queue_id: i32, host: SocketAddr, body: &'a [u8]) -> Self {
        Self {
            topic,
            queue_id,
            flag: 0,
            sys_flag: 0,
            born_timestamp: 0,
            born_host: host,
            store_host: host,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body,
            properties: &[],
            wait_store: true,
        }
    }

    /// Makes a copy of a stored message for this topic and queue, with these pieces of properties. It does not wait for
    /// the disk and refers to no half message.
    pub fn copy_of(
        record: &MessageRecord<'a>,
        topic: &'a str,
        queue_id: i32,
        properties: &'a [&'a str],
    ) -> Self {
        Self {
            topic,
            queue_id,
            flag: record.flag,
            sys_flag: record.sys_flag,
            born_timestamp: record.born_timestamp,
            born_host: record.born_host,
            store_host: record.store_host,
            reconsume_times: record.reconsume_times,
            prepared_transaction_offset: 0,
            body: record.body,
            properties,
            wait_store: false,
        }
    }
}

/// How waiting for disk and slaves ended. The message is stored in either case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PutStatus {
    /// Flushed and copied as far as was required (PUT_OK).
    Ok,
    /// Not on the disk in time (FLUSH_DISK_TIMEOUT).
    FlushDiskTimeout,
    /// Not on as many slaves as wanted in time (FLUSH_SLAVE_TIMEOUT).
    FlushSlaveTimeout,
    /// Stored here, with too few slaves to wait for (SLAVE_NOT_AVAILABLE).
    SlaveNotAvailable,
    /// No majority of the Raft group has confirmed it, so it may be cut again (IN_SYNC_REPLICAS_NOT_ENOUGH).
    InSyncReplicasNotEnough,
}

/// Physical offsets of the messages of one put; one message needs no allocation.
pub type PhysicalOffsets = SmallVec<[PhysicalOffset; 2]>;

/// How much one read may return.
#[derive(Clone, Copy, Debug)]
pub struct ReadLimits {
    /// Number of messages, at least one.
    pub max_messages: usize,
    /// Bytes of records; the first record is returned whatever its size.
    pub max_bytes: usize,
}

impl ReadLimits {
    /// Allows `max_messages` messages of any size, within the store's own transfer limits.
    pub const fn messages(max_messages: usize) -> Self {
        Self { max_messages, max_bytes: usize::MAX }
    }
}

/// How a read ended (`GetMessageStatus`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GetMessageStatus {
    /// At least one message is returned.
    Found,
    /// There were messages, but none matched the filter.
    NoMatchedMessage,
    /// The messages' commit-log file is gone.
    MessageWasRemoving,
    /// The offset is within the queue, but its file cannot be read.
    OffsetFoundNull,
    /// The offset is the queue's end: nothing new.
    OffsetOverflowOne,
    /// The offset is beyond the queue's end.
    OffsetOverflowBadly,
    /// The offset is before the queue's first message.
    OffsetTooSmall,
    /// The queue never had a message.
    NoMessageInQueue,
    /// There is no such queue.
    NoMatchedLogicQueue,
}

/// What a read returns.
#[derive(Clone, Debug)]
pub struct ReadOutcome {
    /// How it ended.
    pub status: GetMessageStatus,
    /// Where to continue reading.
    pub next_begin_offset: QueueOffset,
    /// The queue's first message.
    pub min_offset: QueueOffset,
    /// One past the queue's last message.
    pub max_offset: QueueOffset,
    /// The records in order, uncopied; neighbours in the log are one piece. A piece keeps its file mapped.
    pub records: Vec<Bytes>,
    /// Number of messages in `records`.
    pub message_count: usize,
    /// Bytes in `records`.
    pub message_bytes: usize,
    /// Whether the reader is so far behind that a slave should serve it.
    pub suggest_pulling_from_slave: bool,
}

/// Which of several messages a search by time means.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Boundary {
    /// The first message stored at or after the time; the queue's end when there is none.
    #[default]
    Lower,
    /// The last message stored at or before the time; the queue's beginning when there is none.
    Upper,
}

/// What a query by key returns.
#[derive(Clone, Debug, Default)]
pub struct QueryOutcome {
    /// The newest matching records in log order.
    pub records: Vec<Bytes>,
    /// Store timestamp of the last indexed message, milliseconds.
    pub index_last_update_timestamp: i64,
    /// Physical offset of the last indexed message.
    pub index_last_update_phyoffset: PhysicalOffset,
}

/// One entry of a consume queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueEntry {
    /// Where the record is.
    pub physical_offset: PhysicalOffset,
    /// Its length in bytes.
    pub size: i32,
    /// Hash of its tag; for the schedule topic the time of delivery.
    pub tags_code: i64,
}

impl QueueEntry {
    /// Returns where the record ends. Saturates, because a damaged entry can hold any number.
    #[inline]
    pub(super) fn record_end(&self) -> i64 {
        self.physical_offset.0.saturating_add(self.size.into())
    }
}

/// The event that a message has become visible in its queue.
#[derive(Clone, Debug)]
pub struct Arrival {
    /// The topic.
    pub topic: Arc<str>,
    /// The queue.
    pub queue_id: i32,
    /// The queue's new end: the message's queue offset plus one.
    pub max_offset: QueueOffset,
    /// Where the record is.
    pub physical_offset: PhysicalOffset,
    /// Hash of its tag; for the schedule topic the time of delivery.
    pub tags_code: i64,
    /// When it was stored, milliseconds.
    pub store_timestamp: i64,
}

/// Is called with arrivals, in log order, by the thread that dispatches them, often that of a put. It must not block.
pub type ArrivalListener = Arc<dyn Fn(&[Arrival]) + Send + Sync>;

/// Sums since the store was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreCounters {
    /// Messages stored.
    pub put_messages: u64,
    /// Bytes of records stored.
    pub put_bytes: u64,
    /// Puts refused or failed.
    pub put_failures: u64,
    /// Messages made visible in their queues.
    pub dispatched_messages: u64,
    /// Records that dispatch could not use.
    pub dispatch_failures: u64,
    /// Reads that returned messages.
    pub reads_found: u64,
    /// Reads that returned none.
    pub reads_missed: u64,
    /// Messages returned by reads.
    pub read_messages: u64,
    /// The longest read, in milliseconds.
    pub longest_read_ms: u64,
    /// Flushes of the commit log.
    pub flushes: u64,
}

/// Space on the volume of a directory, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskSpace {
    /// Size of the volume.
    pub total_bytes: u64,
    /// What this process may still use.
    pub free_bytes: u64,
    /// What is in use. Together with `free_bytes` it may be less than the volume: a quota or a reserve keeps the rest.
    pub used_bytes: u64,
    /// Whether it is mounted read-only.
    pub read_only: bool,
}

impl DiskSpace {
    /// Returns the used share of the space that this process may use, 0 to 1, rounded up to whole per cents as on the
    /// reference (`UtilAll.getDiskPartitionSpaceUsedPercent`); 0 when unknown.
    pub fn used_ratio(&self) -> f64 {
        let entire = u128::from(self.used_bytes) + u128::from(self.free_bytes);
        let per_cent = (u128::from(self.used_bytes) * 100).checked_div(entire).unwrap_or_default();
        let rounded = per_cent * entire < u128::from(self.used_bytes) * 100;
        (per_cent + u128::from(rounded)) as f64 / 100.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Space that a quota or a reserve withholds counts neither as used nor as free; the ratio is rounded up to a per
    /// cent.
    #[test]
    fn the_used_part_of_a_volume() {
        let ratio = |used_bytes, free_bytes| {
            let space = DiskSpace { total_bytes: 1_000, free_bytes, used_bytes, read_only: false };
            space.used_ratio().to_string()
        };
        assert_eq!(ratio(61, 219), "0.22");
        assert_eq!(
            (ratio(500, 500), ratio(0, 1_000), ratio(1, 999)),
            ("0.5".into(), "0".into(), "0.01".into())
        );
        assert_eq!((ratio(1_000, 0), ratio(0, 0)), ("1".into(), "0".into()));
    }
}
