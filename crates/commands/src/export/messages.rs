//! Chooses the part of each queue that is exported, and pulls these parts in the order in which they were stored.
//!
//! Memory grows with the number of queues and lite topics, not of messages: at most [`BUFFERED_BYTES_MAX`] of pulled messages wait for their
//! turn, and a queue that gets no share of that is pulled again when its turn comes.

use std::ops::Range;

use anyhow::{Context as _, bail};
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use rmq_lite_client::Cluster;
use rmq_lite_protocol::name::TOOLS_CONSUMER_GROUP;
use rmq_lite_protocol::wire::message::MessageRecord;
use rmq_lite_terminal::screen::Progress;

use super::heads::{Heads, Rank};
use super::lite_topics::LiteTopics;
use super::plan::{Plan, Source};

const BUFFERED_BYTES_MAX: usize = 64 << 20;
/// Queues whose bounds are requested at the same time.
const CONCURRENT_REQUESTS: usize = 16;
/// Messages of one pull.
const BATCH: i64 = 32;

/// Which messages of each topic are exported.
#[derive(Clone, Copy)]
pub(super) enum Selection {
    All,
    Last(u64),
    /// Those stored at this time or later, in milliseconds since 1970.
    Since(i64),
}

/// The exported part of a queue.
pub(super) struct QueueRange<'a> {
    pub(super) source: &'a Source,
    /// The queue's min offset.
    pub(super) min: i64,
    pub(super) offsets: Range<i64>,
}

/// A message's rank and queue offset.
type Candidate = (Rank, i64);

/// Returns the range of each of the plan's sources. Messages that are stored later are not part of it.
pub(super) async fn select<'a>(
    cluster: &Cluster,
    plan: &'a Plan,
    selection: Selection,
    progress: &Progress,
) -> anyhow::Result<Vec<QueueRange<'a>>> {
    let range_of = async |source: &'a Source| {
        let (min, max) = cluster.bounds(&source.queue).await.with_context(|| cannot_read(source))?;
        let min = min.clamp(0, max.max(0));
        let from = match selection {
            Selection::Since(at_ms) if min < max => cluster
                .offset_at(&source.queue, at_ms)
                .await
                .with_context(|| cannot_read(source))?
                .clamp(min, max),
            _ => min,
        };
        let mut range = QueueRange { source, min, offsets: from..max.max(min) };
        // Older Apache brokers find the nearest message, which may be the one before that time.
        if let Selection::Since(at_ms) = selection {
            let first = pull(cluster, source, &mut range.offsets.clone(), 1).await?;
            if first.first().is_some_and(|bytes| decoded(bytes).store_timestamp < at_ms) {
                range.offsets.start = decoded(&first[0]).queue_offset + 1;
            }
        }
        anyhow::Ok(range)
    };
    let mut found = stream::iter(plan.sources.iter().map(range_of)).buffered(CONCURRENT_REQUESTS);
    let (mut ranges, all) = (Vec::new(), plan.sources.len());
    while let Some(range) = found.next().await {
        ranges.push(range?);
        let done = ranges.len();
        progress.show("listing queues", Some(done as f64 / all as f64), || format!("{done} of {all}"));
    }
    if let Selection::Last(count) = selection {
        let mut done = 0;
        for of_topic in ranges.chunk_by_mut(|one, other| one.source.queue.topic == other.source.queue.topic) {
            let topic = &of_topic[0].source.queue.topic;
            let show = || {
                progress.show("finding the last messages", Some(done as f64 / all as f64), || topic.clone());
            };
            keep_last(cluster, of_topic, count, &show).await?;
            done += of_topic.len();
        }
    }
    Ok(ranges)
}

/// Shortens the ranges of one topic to its last `count` messages, by reading its queues backwards.
async fn keep_last(
    cluster: &Cluster,
    ranges: &mut [QueueRange<'_>],
    count: u64,
    show_progress: &dyn Fn(),
) -> anyhow::Result<()> {
    if ranges.iter().map(|range| range.offsets.end.abs_diff(range.offsets.start)).sum::<u64>() <= count {
        return Ok(());
    }
    // Of each queue: the offsets that were not read yet, and the messages that were read and not taken yet.
    let mut queues: Vec<(Range<i64>, Vec<Candidate>)> = Vec::new();
    for range in &mut *ranges {
        queues.push((range.offsets.clone(), Vec::new()));
        range.offsets.start = range.offsets.end;
    }
    let (mut newest, mut to_refill) = (Heads::new(), 0..ranges.len());
    for _ in 0..count {
        for index in to_refill {
            let ((unread, messages), source) = (&mut queues[index], ranges[index].source);
            while messages.is_empty() && !unread.is_empty() {
                show_progress();
                let mut window = unread.start.max(unread.end - BATCH.min(count as i64))..unread.end;
                unread.end = window.start;
                while !window.is_empty() {
                    let pulled = pull(cluster, source, &mut window, BATCH).await?;
                    let records =
                        pulled.iter().map(|bytes| decoded(bytes)).filter(|record| source.wants(record));
                    messages.extend(records.map(|record| (Rank::newest_first(&record), record.queue_offset)));
                }
            }
            if let Some((rank, offset)) = messages.pop() {
                newest.push(&source.queue.broker_name, rank, (index, offset));
            }
        }
        let Some((index, offset)) = newest.pop() else { break };
        ranges[index].offsets.start = offset;
        to_refill = index..index + 1;
    }
    Ok(())
}

/// A queue while it is exported.
struct Cursor<'a> {
    source: &'a Source,
    unread: Range<i64>,
    /// Pulled records, the next one last.
    records: Vec<Bytes>,
    /// The size of their response, which they keep in memory.
    bytes: usize,
}

impl Cursor<'_> {
    /// Pulls until there is a record or the range ends; returns the next record's rank. `buffered` is the sum of all `bytes`.
    async fn fill(&mut self, cluster: &Cluster, buffered: &mut usize) -> anyhow::Result<Option<Rank>> {
        while self.records.is_empty() {
            *buffered -= std::mem::take(&mut self.bytes);
            if self.unread.is_empty() {
                return Ok(None);
            }
            self.records = pull(cluster, self.source, &mut self.unread, BATCH).await?;
            self.records.reverse();
            self.bytes = self.records.iter().map(Bytes::len).sum();
            *buffered += self.bytes;
        }
        Ok(self.records.last().map(|bytes| Rank::oldest_first(&decoded(bytes))))
    }

    /// Frees the records, which will be pulled again.
    fn give_back(&mut self, buffered: &mut usize) {
        if let Some(next) = std::mem::take(&mut self.records).last() {
            self.unread.start = decoded(next).queue_offset;
        }
        *buffered -= std::mem::take(&mut self.bytes);
    }
}

/// Passes the wanted messages of all ranges to `each`, the oldest first, with whether their lite topic has expired since.
pub(super) async fn merge(
    cluster: &Cluster,
    ranges: &[QueueRange<'_>],
    progress: &Progress,
    each: &mut dyn FnMut(&Source, &MessageRecord<'_>, bool) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let total: i64 = ranges.iter().map(|range| range.offsets.end - range.offsets.start).sum();
    let show = |done: i64| {
        progress.show("exporting", Some(done as f64 / total.max(1) as f64), || {
            format!("{done} of {total} messages")
        });
    };
    let (mut cursors, mut oldest, mut buffered, mut done) = (Vec::new(), Heads::new(), 0, 0);
    for range in ranges {
        let mut cursor =
            Cursor { source: range.source, unread: range.offsets.clone(), records: Vec::new(), bytes: 0 };
        let Some(rank) = cursor.fill(cluster, &mut buffered).await? else { continue };
        if buffered > BUFFERED_BYTES_MAX {
            cursor.give_back(&mut buffered);
        }
        oldest.push(&range.source.queue.broker_name, rank, cursors.len());
        cursors.push(cursor);
        show(done);
    }
    let mut lite_topics = LiteTopics::default();
    while let Some(index) = oldest.pop() {
        let cursor = &mut cursors[index];
        cursor.fill(cluster, &mut buffered).await?;
        if let Some(bytes) = cursor.records.pop() {
            let record = decoded(&bytes);
            if cursor.source.wants(&record) {
                each(cursor.source, &record, lite_topics.has_dropped(cluster, cursor.source, &record).await)?;
            }
            done += 1;
            show(done);
        }
        let Some(rank) = cursor.fill(cluster, &mut buffered).await? else { continue };
        oldest.push(&cursor.source.queue.broker_name, rank, index);
        if buffered > BUFFERED_BYTES_MAX && oldest.peek().is_some_and(|next| next != index) {
            cursor.give_back(&mut buffered);
        }
    }
    Ok(())
}

/// Pulls up to `max` records from the start of `offsets`, and moves that start past them. A deleted or compacted part is skipped.
async fn pull(
    cluster: &Cluster,
    source: &Source,
    offsets: &mut Range<i64>,
    max: i64,
) -> anyhow::Result<Vec<Bytes>> {
    if offsets.is_empty() {
        return Ok(Vec::new());
    }
    let max = max.min(offsets.end - offsets.start) as usize;
    let pulled = cluster.pull_at_most(TOOLS_CONSUMER_GROUP, &source.queue, offsets.start, Some(max)).await;
    let pulled = pulled.with_context(|| cannot_read(source))?;
    let mut records = Vec::new();
    for (bytes, record) in MessageRecord::decode_with_bytes(&pulled.records) {
        if offsets.contains(&record.with_context(|| cannot_read(source))?.queue_offset) {
            records.push(pulled.records.slice_ref(bytes));
        }
    }
    let next = records.last().map_or(pulled.next_offset, |last| decoded(last).queue_offset + 1);
    if next <= offsets.start {
        let (queue, offset) = (cannot_read(source), offsets.start);
        bail!(
            "{queue}: the broker returned no message at offset {offset}; the topic may have been reset, so try again"
        );
    }
    offsets.start = next.min(offsets.end);
    Ok(records)
}

fn decoded(bytes: &[u8]) -> MessageRecord<'_> {
    MessageRecord::decode(bytes).expect("`pull` has decoded this record")
}

fn cannot_read(source: &Source) -> String {
    let queue = &source.queue;
    format!(
        "cannot read queue {} of topic \"{}\" on broker \"{}\"",
        queue.queue_id, queue.topic, queue.broker_name
    )
}
