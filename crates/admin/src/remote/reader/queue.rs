//! A reader's position in a queue. Offsets start again at 0 when a topic is created again or the server is reset, so an offset
//! alone does not identify a message.

use std::collections::BTreeMap;

use bytes::Bytes;
use rmq_lite_client::{Cluster, Queue};
use rmq_lite_protocol::name::TOOLS_CONSUMER_GROUP;
use rmq_lite_protocol::wire::body::message_queue::MessageQueue;
use rmq_lite_protocol::wire::body::stats::{TopicOffset, TopicStatsTable};
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::header::topic::GetTopicStatsInfoRequestHeader;
use rmq_lite_protocol::wire::message::MessageRecord;

/// Polls of an idle queue that may rely on [`QueueEnds`] in a row. They give only a time, which repeats under a frozen clock.
const UNCHECKED_POLLS_MAX: u32 = 25;

/// When and where a record was stored.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Stored {
    at_ms: i64,
    physical_offset: i64,
}

impl Stored {
    fn of(record: &MessageRecord<'_>) -> Self {
        Self { at_ms: record.store_timestamp, physical_offset: record.physical_offset }
    }

    /// A restored record has an old time and a new position; one that follows a lost end of the log has a new time.
    fn is_after(self, other: Self) -> bool {
        self.at_ms > other.at_ms || self.physical_offset > other.physical_offset
    }
}

/// The result of [`QueueReader::read`].
pub(super) enum Batch {
    /// The next records, each with its queue offset. There may be more, even if it is empty.
    Records(Vec<(i64, Bytes)>),
    /// There are no more records for now.
    End,
    /// The position is no longer valid; the caller must [seek](QueueReader::seek).
    Lost,
}

pub(super) struct QueueReader {
    pub queue: Queue,
    /// Whether the topic still has this queue.
    pub is_listed: bool,
    /// Whether the position is known to be invalid until the next seek.
    pub is_lost: bool,
    /// The consuming group's offset as last read or committed.
    pub committed: Option<i64>,
    /// Whether each read checks that `previous` is still in the queue. That takes a pull by the tools' group.
    pub is_checked: bool,
    next: i64,
    /// The record before `next`, if it is known.
    previous: Option<Stored>,
    /// The offset of the queue's first record when it was first seen, and that record.
    first: Option<(i64, Stored)>,
    /// After a seek back, records are skipped up to this one: a slave or a recovered store may lack only the last few.
    skips_until: Option<Stored>,
    unchecked_polls: u32,
}

impl QueueReader {
    pub async fn open(cluster: &Cluster, queue: Queue, next: i64, is_checked: bool) -> anyhow::Result<Self> {
        let mut reader = Self {
            queue,
            is_listed: true,
            is_lost: false,
            committed: None,
            first: None,
            is_checked,
            next,
            previous: None,
            skips_until: None,
            unchecked_polls: 0,
        };
        reader.previous = reader.record_before(cluster, next).await?;
        if reader.previous.is_some() {
            reader.first = reader.first_record(cluster).await?;
        }
        Ok(reader)
    }

    /// Continues at an offset, and skips the records that were stored before the present position.
    pub async fn seek(&mut self, cluster: &Cluster, next: i64) -> anyhow::Result<()> {
        let previous = self.record_before(cluster, next).await?;
        self.skips_until = self.skips_until.or(self.previous);
        (self.next, self.previous, self.is_lost) = (next, previous, false);
        Ok(())
    }

    /// Pulls up to `max` records. After an error the position is unchanged.
    pub async fn read(
        &mut self,
        cluster: &Cluster,
        group: &str,
        max: Option<usize>,
        ends: &mut QueueEnds,
    ) -> anyhow::Result<Batch> {
        let from = self.next;
        let pulled = cluster.pull_at_most(group, &self.queue, from, max).await?;
        let is_end = pulled.next_offset == from;
        // Checked after the pull, so that no reset can come between the check and the records.
        if pulled.next_offset < from || self.is_replaced(cluster, is_end.then_some(ends)).await? {
            return Ok(Batch::Lost);
        }
        if is_end {
            return Ok(Batch::End);
        }
        let records: Vec<_> = MessageRecord::decode_with_bytes(&pulled.records)
            .filter_map(|(bytes, record)| Some((record.ok()?, bytes)))
            .filter(|(record, _)| record.queue_offset >= from)
            .map(|(record, bytes)| {
                (record.queue_offset, Stored::of(&record), pulled.records.slice_ref(bytes))
            })
            .collect();
        self.previous = match records.last() {
            Some((offset, stored, _)) if offset + 1 == pulled.next_offset => Some(*stored),
            _ => self.record_before(cluster, pulled.next_offset).await?,
        };
        self.next = pulled.next_offset;
        if let Some(&(offset, stored, _)) = records.first()
            && self.first.is_none_or(|first| offset <= first.0 && (offset, stored) != first)
        {
            // The queue begins differently, so none of its records was read, whatever their times.
            self.skips_until.take_if(|_| self.first.is_some());
            self.first = Some((offset, stored));
        }
        let new = records.into_iter().filter(|(_, stored, _)| {
            self.skips_until.take_if(|last| stored.is_after(*last));
            self.skips_until.is_none()
        });
        Ok(Batch::Records(new.map(|(offset, _, bytes)| (offset, bytes)).collect()))
    }

    /// Says whether the previous record is gone or has made way for another.
    async fn is_replaced(&mut self, cluster: &Cluster, ends: Option<&mut QueueEnds>) -> anyhow::Result<bool> {
        if !self.is_checked || self.next == 0 {
            return Ok(false);
        }
        let previous_ms = self.previous.map(|previous| previous.at_ms);
        if let Some(ends) = ends.filter(|_| self.unchecked_polls < UNCHECKED_POLLS_MAX)
            && let Some(end) = ends.of(cluster, &self.queue).await
            && end.max_offset == self.next
            && (end.min_offset == end.max_offset || Some(end.last_update_timestamp) == previous_ms)
        {
            self.unchecked_polls += 1;
            return Ok(false);
        }
        let found = self.record_before(cluster, self.next).await?;
        self.unchecked_polls = 0;
        Ok(found != self.previous)
    }

    async fn record_before(&self, cluster: &Cluster, offset: i64) -> anyhow::Result<Option<Stored>> {
        if !self.is_checked || offset == 0 {
            return Ok(None);
        }
        let (found, _) = self.pull_one(cluster, offset - 1).await?;
        Ok(found.filter(|found| found.0 == offset - 1).map(|(_, stored)| stored))
    }

    async fn first_record(&self, cluster: &Cluster) -> anyhow::Result<Option<(i64, Stored)>> {
        match self.pull_one(cluster, 0).await? {
            (None, min) if min > 0 => Ok(self.pull_one(cluster, min).await?.0),
            (found, _) => Ok(found),
        }
    }

    /// Returns the record that a pull at an offset gets, with its queue offset, and where the next pull would begin.
    async fn pull_one(&self, cluster: &Cluster, offset: i64) -> anyhow::Result<(Option<(i64, Stored)>, i64)> {
        let pulled = cluster.pull_at_most(TOOLS_CONSUMER_GROUP, &self.queue, offset, Some(1)).await?;
        let found = MessageRecord::decode_with_bytes(&pulled.records)
            .filter_map(|(_, record)| record.ok())
            .find(|record| record.queue_offset >= offset)
            .map(|record| (record.queue_offset, Stored::of(&record)));
        Ok((found, pulled.next_offset))
    }
}

/// Updates the readers of a topic from its present queues, and returns those of the queues that have no reader.
///
/// A broker that is missing from the route may only be down, so its readers are left as they are.
pub(super) fn follow_route(readers: &mut [QueueReader], mut queues: Vec<Queue>) -> Vec<Queue> {
    let brokers: BTreeMap<_, _> =
        queues.iter().map(|queue| (queue.broker_name.clone(), queue.address.clone())).collect();
    for reader in readers {
        if let Some(address) = brokers.get(&reader.queue.broker_name) {
            reader.queue.address.clone_from(address);
            let index = queues.iter().position(|queue| *queue == reader.queue);
            reader.is_listed = index.map(|index| queues.remove(index)).is_some();
        }
    }
    queues
}

/// The ends of one topic's queues during one poll, by broker. They save pulling each idle queue's last message again.
#[derive(Default)]
pub(super) struct QueueEnds(BTreeMap<String, TopicStatsTable>);

impl QueueEnds {
    async fn of(&mut self, cluster: &Cluster, queue: &Queue) -> Option<&TopicOffset> {
        if !self.0.contains_key(&queue.address) {
            let table = Self::request(cluster, queue).await.unwrap_or_default();
            self.0.insert(queue.address.clone(), table);
        }
        let key = MessageQueue::new(&queue.topic, &queue.broker_name, queue.queue_id);
        self.0.get(&queue.address)?.offset_table.get(&key)
    }

    async fn request(cluster: &Cluster, queue: &Queue) -> Option<TopicStatsTable> {
        // The request needs `Get` on the topic, and the broker would log a denial.
        if cluster.is_restricted(&queue.address).await.ok()? {
            return None;
        }
        let header = GetTopicStatsInfoRequestHeader { topic: queue.topic.as_str().into() };
        cluster.read(&queue.address, request::GET_TOPIC_STATS_INFO, &header).await.ok()
    }
}
