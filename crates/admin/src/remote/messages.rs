//! Lists the messages of a cluster's topic, from the newest one backwards.
//!
//! A server reads its own store and its record of deliveries instead, so this operation is not part of the `Backend`.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use rmq_lite_client::{Cluster, Queue};
use rmq_lite_protocol::name::DLQ_PREFIX;
use rmq_lite_protocol::wire::message::MessageRecord;
use rmq_lite_system::clock::Clock;
use rmq_lite_text::coded;

use super::RemoteBackend;
use super::index::SAME_KEY_MAX;
use super::message_states::add_states;
use super::store_order::merge_as_stored;
use crate::backend::{QueueState, View as _};
use crate::errors::{invalid_cursor, invalid_sql, time_ms};
use crate::filter::MessageFilter;
use crate::model::{DeadLetterStatus, Message, MessageCursors, Messages, MessagesQuery};
use crate::problem::Problem;
use crate::report::require_topic;

/// The most messages that one request reads, and the time that it may take; the console's page waits for 5 s.
const SCANNED_MAX: usize = 5_000;
const SCAN_LIMIT: Duration = Duration::from_secs(3);
/// Messages that are read from a queue at a time.
const BATCH: i64 = 16;
/// The most dead letters of a page whose resent copies are looked up; each costs a request or two.
const DEAD_LETTER_STATES_MAX: usize = 100;

impl RemoteBackend {
    /// Returns the newest messages of a topic that match, the oldest first.
    pub async fn messages(&self, topic: &str, query: &MessagesQuery) -> Result<Messages, Problem> {
        let max = query.page_size()?;
        let is_backwards = query.newest == Some(true) || query.before.is_some() || query.until.is_some();
        if !is_backwards || query.since.is_some() || query.from.is_some() || query.wait.is_some() {
            let text = coded!(
                "remote-newest-only",
                "`rmq-lite console` can only list messages newest first; set `newest=true` and omit `since`, `from` and `wait`"
            );
            return Err(Problem::bad_request(text));
        }
        let filter = MessageFilter::new(query.conditions(), None).map_err(invalid_sql)?;
        let filter = filter.with_text(query.search.as_deref());
        let until_ms = query.until.as_deref().map(|until| time_ms("until", until)).transpose()?;
        let before = query.before.as_deref().map(parse_cursor).transpose()?;
        self.snapshots.watch(topic);
        let snapshot = self.snapshot_with(|snapshot| snapshot.topic(topic).is_some()).await?;
        require_topic(&*snapshot, topic)?;
        // The index returns only the newest messages with a key. When it may have more, the queues are read instead.
        let indexed = match query.key.as_deref().filter(|_| before.is_none()) {
            Some(key) => Some(self.query_index_by_broker(&snapshot, topic, key).await?),
            None => None,
        };
        let indexed = indexed
            .filter(|brokers| brokers.iter().map(|(_, records)| records.len()).sum::<usize>() < SAME_KEY_MAX);
        let matching = |bytes: &Bytes| {
            filter.apply(bytes).filter(|message| until_ms.is_none_or(|until_ms| message.stored_ms < until_ms))
        };
        let (mut messages, older) = if let Some(brokers) = indexed {
            let of_brokers = brokers.iter().map(|(broker, records)| {
                records.iter().filter_map(matching).map(|message| (&**broker, message)).collect()
            });
            let mut found = merge_as_stored(of_brokers, |(_, message)| message);
            let page = found.split_off(found.len().saturating_sub(max));
            (page.into_iter().rev().map(|(_, message)| message).collect(), cursor_after(&found))
        } else {
            let open = async |queue: QueueState| -> anyhow::Result<BackwardReader> {
                let queue = snapshot.locate(topic, &queue)?;
                let (min, mut end) = self.cluster.bounds(&queue).await?;
                if let Some(until_ms) = until_ms {
                    end = end.min(self.cluster.offset_at(&queue, until_ms).await?);
                }
                if let Some(before) = &before {
                    end = end.min(
                        before.get(&(queue.broker_name.clone(), queue.queue_id)).copied().unwrap_or(min),
                    );
                }
                Ok(BackwardReader { queue, min: min.max(0), from: end, records: Vec::new() })
            };
            let readers = try_join_all(snapshot.queues(topic).into_iter().map(open)).await?;
            scan_backwards(&self.cluster, readers, &matching, max).await?
        };
        if topic.starts_with(DLQ_PREFIX) {
            for message in messages.iter_mut().take(DEAD_LETTER_STATES_MAX) {
                message.dead_letter = Some(self.dead_letter_state(&snapshot, topic, message).await?);
            }
        }
        messages.reverse();
        for message in &mut messages {
            self.message_topics.remember(&message.id, &message.topic);
            let is_open = message.dead_letter.as_ref().is_some_and(|it| it.status == DeadLetterStatus::Open);
            let dead_in = topic.strip_prefix(DLQ_PREFIX).filter(|_| is_open).map(str::to_owned);
            add_states(&snapshot, message, topic, dead_in.as_slice());
        }
        Ok(Messages {
            messages,
            cursors: MessageCursors { cursor: String::new(), older, newer: None, unchecked: None },
        })
    }
}

/// Returns the cursor from which these messages, each with its broker's name, are still to be read; `None` without any.
fn cursor_after(unread: &[(&str, Message)]) -> Option<String> {
    let ends: BTreeMap<_, _> = unread
        .iter()
        .map(|(broker, message)| ((broker, message.queue_id), message.queue_offset + 1))
        .collect();
    let parts: Vec<_> =
        ends.iter().map(|((broker, queue_id), end)| format!("{broker}:{queue_id}:{end}")).collect();
    (!parts.is_empty()).then(|| parts.join(","))
}

/// Parses `broker:queue:offset`, separated by commas: where the unread part of each queue ends.
fn parse_cursor(text: &str) -> Result<BTreeMap<(String, i32), i64>, Problem> {
    let parse = |part: &str| {
        let mut parts = part.rsplitn(3, ':');
        let (offset, queue_id, broker) = (parts.next()?, parts.next()?, parts.next()?);
        Some(((broker.to_owned(), queue_id.parse().ok()?), offset.parse().ok()?))
    };
    text.split(',').map(parse).collect::<Option<_>>().ok_or_else(|| invalid_cursor("before"))
}

/// Reads a queue from its end.
struct BackwardReader {
    queue: Queue,
    min: i64,
    /// The first offset that was pulled.
    from: i64,
    /// Records that were pulled and not taken yet, the oldest first.
    records: Vec<PulledRecord>,
}

struct PulledRecord {
    stored_ms: i64,
    physical_offset: i64,
    queue_offset: i64,
    bytes: Bytes,
}

impl BackwardReader {
    /// Pulls further back until there is a record.
    async fn fill(&mut self, cluster: &Cluster) -> anyhow::Result<()> {
        while self.records.is_empty() && self.from > self.min {
            let end = self.from;
            self.from = (end - BATCH).max(self.min);
            let mut at = self.from;
            while at < end {
                let pulled = cluster.pull(&self.queue, at).await?;
                for (bytes, record) in MessageRecord::decode_with_bytes(&pulled.records) {
                    if let Some(record) =
                        record.ok().filter(|record| (at..end).contains(&record.queue_offset))
                    {
                        self.records.push(PulledRecord {
                            stored_ms: record.store_timestamp,
                            physical_offset: record.physical_offset,
                            queue_offset: record.queue_offset,
                            bytes: pulled.records.slice_ref(bytes),
                        });
                    }
                }
                if pulled.next_offset <= at {
                    break;
                }
                at = pulled.next_offset;
            }
        }
        Ok(())
    }

    /// Compares when two readers' last records were stored: by their log if they share one, because store times can go back.
    fn compare_last(&self, other: &Self) -> Ordering {
        let is_same_log = self.queue.broker_name == other.queue.broker_name;
        let key = |reader: &Self| {
            reader
                .records
                .last()
                .map(|last| (if is_same_log { 0 } else { last.stored_ms }, last.physical_offset))
        };
        key(self).cmp(&key(other))
    }

    /// Returns the end of the part that was not taken.
    fn end(&self) -> i64 {
        self.records.last().map_or(self.from, |record| record.queue_offset + 1)
    }
}

/// Returns the newest messages that match, the newest first, and a cursor if there are older ones.
async fn scan_backwards(
    cluster: &Cluster,
    mut readers: Vec<BackwardReader>,
    matching: &(dyn Fn(&Bytes) -> Option<Message> + Sync),
    max: usize,
) -> anyhow::Result<(Vec<Message>, Option<String>)> {
    let (clock, mut found) = (Clock::new(), Vec::new());
    for _ in 0..SCANNED_MAX {
        if found.len() >= max || Duration::from_nanos(clock.elapsed_ns()) >= SCAN_LIMIT {
            break;
        }
        try_join_all(readers.iter_mut().map(|reader| reader.fill(cluster))).await?;
        let newest = readers.iter_mut().max_by(|one, other| one.compare_last(other));
        let Some(record) = newest.and_then(|reader| reader.records.pop()) else { break };
        found.extend(matching(&record.bytes));
    }
    let has_older = readers.iter().any(|reader| reader.end() > reader.min);
    let cursor = |reader: &BackwardReader| {
        format!("{}:{}:{}", reader.queue.broker_name, reader.queue.queue_id, reader.end())
    };
    Ok((found, has_older.then(|| readers.iter().map(cursor).collect::<Vec<_>>().join(","))))
}
