//! Finds the messages of a cluster: from the newest one backwards, or by key or ID.
//!
//! A server reads its own store and its record of deliveries instead, so these operations are not part of the `Backend`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use futures_util::stream::{self, StreamExt as _};
use parking_lot::Mutex;
use rmq_lite_client::{Cluster, Queue};
use rmq_lite_protocol::dead_letter::{resent_from, resent_mark, resent_topics};
use rmq_lite_protocol::name::{
    DLQ_PREFIX, TOOLS_CONSUMER_GROUP, dlq_topic, is_system_group, is_system_topic,
};
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::header::pull::ViewMessageRequestHeader;
use rmq_lite_protocol::wire::message::{MessageRecord, parse_offset_message_id, property_name};
use rmq_lite_system::clock::Clock;
use rmq_lite_text::coded;

use super::RemoteBackend;
use super::index::{self, SAME_KEY_MAX};
use super::snapshot::{BrokerSnapshot, CONCURRENT_MAX, ClusterSnapshot};
use crate::backend::{Access, QueueState, View as _};
use crate::errors::{invalid_cursor, invalid_sql, message_not_found, time_ms};
use crate::filter::MessageFilter;
use crate::model::{
    BodyEncoding, ConsumptionState, DeadLetterState, GroupState, History, Message, MessageCursors,
    MessageState, MessageWithTimeline, Messages, MessagesQuery, Step, Timeline,
};
use crate::problem::Problem;
use crate::report::require_topic;

/// The most messages that one request reads, and the time that it may take; the console's page waits for 5 s.
const SCANNED_MAX: usize = 5_000;
const SCAN_LIMIT: Duration = Duration::from_secs(3);
/// Messages that are read from a queue at a time.
const BATCH: i64 = 16;
/// The most groups that are listed for one message.
const GROUPS_MAX: usize = 100;
/// The most dead letters of a page whose resent copies are looked up; each costs a request or two.
const DEAD_LETTER_STATES_MAX: usize = 100;

/// The topics of messages that were seen, by ID: brokers find an ID only together with its topic.
#[derive(Default)]
pub(super) struct MessageTopics(Mutex<HashMap<String, String>>);

impl MessageTopics {
    const MAX: usize = 100_000;

    pub(super) fn remember(&self, id: &str, topic: &str) {
        let mut topics = self.0.lock();
        if topics.len() >= Self::MAX {
            topics.clear();
        }
        topics.insert(id.to_owned(), topic.to_owned());
    }
}

impl ClusterSnapshot {
    /// Returns the broker whose address is in an offset message ID.
    pub(super) fn broker_storing(&self, offset_id: &str) -> Option<&BrokerSnapshot> {
        let address = parse_offset_message_id(offset_id).ok()?.0.to_string();
        self.brokers.iter().find(|broker| broker.address == address)
    }
}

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
            Some(key) => Some(self.query_index(&snapshot, topic, key).await?),
            None => None,
        };
        let (mut messages, older) = if let Some(records) = indexed.filter(|all| all.len() < SAME_KEY_MAX) {
            let mut found: Vec<Message> = records.iter().filter_map(|bytes| filter.apply(bytes)).collect();
            found.retain(|message| until_ms.is_none_or(|until_ms| message.stored_ms < until_ms));
            found.sort_by_key(|message| Reverse((message.stored_ms, message.physical_offset)));
            found.truncate(max);
            (found, None)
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
            scan_backwards(&self.cluster, readers, &filter, max).await?
        };
        if topic.starts_with(DLQ_PREFIX) {
            for message in messages.iter_mut().take(DEAD_LETTER_STATES_MAX) {
                message.dead_letter = Some(self.dead_letter_state(&snapshot, topic, message).await?);
            }
        }
        messages.reverse();
        for message in &mut messages {
            self.add_states(&snapshot, message, &[]);
        }
        Ok(Messages {
            messages,
            cursors: MessageCursors { cursor: String::new(), older, newer: None, unchecked: None },
        })
    }

    /// Returns the message with an ID or an offset message ID.
    pub async fn message(&self, id: &str) -> Result<MessageWithTimeline, Problem> {
        let snapshot = self.snapshot(Access::Cached).await?;
        let mut message = self.find_by_id(&snapshot, id).await?;
        let dead_in = self.groups_with_open_dead_letter(&snapshot, &message).await?;
        self.add_states(&snapshot, &mut message, &dead_in);
        Ok(MessageWithTimeline { timeline: steps(&message), message, history: History::NotRecorded })
    }

    /// Returns the timelines of the messages with a key or an ID, in one topic or in all.
    pub async fn timelines(&self, topic: Option<&str>, key: &str) -> Result<Vec<Timeline>, Problem> {
        let snapshot = self.snapshot(Access::Cached).await?;
        let mut found = self.find_anywhere(&snapshot, key.trim()).await?;
        let truncated = found.len() >= SAME_KEY_MAX;
        found.retain(|message| topic.is_none_or(|topic| topic == message.topic));
        let timeline = |mut message: Message| {
            self.add_states(&snapshot, &mut message, &[]);
            Timeline {
                steps: steps(&message),
                id: message.id,
                topic: message.topic,
                tag: message.tag,
                keys: (!message.keys.is_empty()).then(|| message.keys.join(" ")),
                body_bytes: message.body.len(),
                body: (message.body_encoding == BodyEncoding::Text).then_some(message.body),
                state: message.state,
                groups: message.groups,
                history: History::NotRecorded,
                truncated,
            }
        };
        Ok(found.into_iter().map(timeline).collect())
    }

    /// Adds the states that follow from committed offsets. An offset that has passed a message does not say that it was consumed.
    fn add_states(&self, snapshot: &ClusterSnapshot, message: &mut Message, dead_in: &[String]) {
        let topic = &message.topic;
        self.message_topics.remember(&message.id, topic);
        let broker = snapshot.broker_storing(&message.offset_id);
        let queue = snapshot.queues(topic).into_iter().find(|queue| {
            queue.queue_id == message.queue_id
                && (snapshot.brokers.len() == 1 || broker.is_some_and(|broker| broker.name == queue.broker))
        });
        let mut states = BTreeMap::new();
        for group in snapshot.readers(topic).into_iter().filter(|group| !is_system_group(group)) {
            let is_pending = queue
                .as_ref()
                .is_some_and(|queue| snapshot.committed(&group, topic, queue) <= Some(message.queue_offset));
            states.insert(
                group,
                if is_pending { ConsumptionState::Pending } else { ConsumptionState::Unknown },
            );
        }
        let dead_in = dead_in.iter().map(String::as_str).chain(topic.strip_prefix(DLQ_PREFIX));
        states.extend(dead_in.map(|group| (group.to_owned(), ConsumptionState::Dead)));
        let mut groups: Vec<_> =
            states.into_iter().map(|(group, state)| GroupState { group, state }).collect();
        // The variants are declared worst first.
        groups.sort_by_key(|group| group.state as u8);
        groups.truncate(GROUPS_MAX);
        message.state = match groups.first().map(|worst| worst.state) {
            Some(ConsumptionState::Dead) => MessageState::Dead,
            Some(ConsumptionState::Unknown) => MessageState::Unknown,
            _ => MessageState::Stored,
        };
        message.groups = Some(groups);
        message.broker_name = queue.and_then(|queue| queue.broker_name());
    }

    async fn dead_letter_state(
        &self,
        snapshot: &ClusterSnapshot,
        dlq: &str,
        letter: &Message,
    ) -> anyhow::Result<DeadLetterState> {
        let broker = snapshot.broker_storing(&letter.offset_id);
        let queue = snapshot.queues(dlq).into_iter().find(|queue| {
            queue.queue_id == letter.queue_id && broker.is_none_or(|broker| broker.name == queue.broker)
        });
        let first_open = queue.and_then(|queue| snapshot.committed(TOOLS_CONSUMER_GROUP, dlq, &queue));
        let origin = letter.properties.get(property_name::RETRY_TOPIC).map(String::as_str);
        let mut records = Vec::new();
        for topic in resent_topics(dlq, origin) {
            records.extend(self.query_index(snapshot, &topic, &letter.id).await?);
        }
        let mark = resent_from(dlq, letter.queue_id, letter.queue_offset);
        let copies = records.iter().filter_map(|bytes| MessageRecord::decode(bytes).ok());
        let copy = copies
            .filter(|copy| resent_mark(copy) == Some(&mark) && copy.physical_offset > letter.physical_offset)
            .max_by_key(|copy| copy.physical_offset);
        Ok(DeadLetterState::new(copy.as_ref(), Some(letter.queue_offset) >= first_open))
    }

    async fn groups_with_open_dead_letter(
        &self,
        snapshot: &ClusterSnapshot,
        message: &Message,
    ) -> anyhow::Result<Vec<String>> {
        let mut groups = Vec::new();
        for group in snapshot.readers(&message.topic) {
            let topic = dlq_topic(&group);
            let queues = snapshot.queues(&topic);
            let first_open = queues
                .iter()
                .filter_map(|queue| snapshot.committed(TOOLS_CONSUMER_GROUP, &topic, queue))
                .max();
            let is_open = |bytes: &Bytes| {
                MessageRecord::decode(bytes).is_ok_and(|record| {
                    record.message_id() == message.id && Some(record.queue_offset) >= first_open
                })
            };
            if self.query_index(snapshot, &topic, &message.id).await?.iter().any(is_open) {
                groups.push(group);
            }
        }
        Ok(groups)
    }

    pub(super) async fn find_by_id(&self, snapshot: &ClusterSnapshot, id: &str) -> Result<Message, Problem> {
        let has_id = |message: &Message| message.id == id || message.offset_id.eq_ignore_ascii_case(id);
        let seen_in = self.message_topics.0.lock().get(id).cloned();
        if let Some(message) =
            self.find_in(snapshot, seen_in.into_iter().collect(), id).await?.into_iter().find(has_id)
        {
            return Ok(message);
        }
        self.find_anywhere(snapshot, id).await?.into_iter().find(has_id).ok_or_else(|| message_not_found(id))
    }

    /// Finds messages by a key, an ID or an offset message ID.
    async fn find_anywhere(&self, snapshot: &ClusterSnapshot, key: &str) -> anyhow::Result<Vec<Message>> {
        if let Ok((_, offset)) = parse_offset_message_id(key)
            && let Some(broker) = snapshot.broker_storing(key)
        {
            let header = ViewMessageRequestHeader { topic: None, offset };
            let response = self
                .cluster
                .call(&broker.address, Request::new(request::VIEW_MESSAGE_BY_ID, &header))
                .await?;
            let found = MessageFilter::default().apply(&response.body);
            return Ok(found.into_iter().filter(|found| found.offset_id.eq_ignore_ascii_case(key)).collect());
        }
        let mut topics = snapshot.topic_names();
        topics.retain(|topic| !is_system_topic(topic));
        self.find_in(snapshot, topics, key).await
    }

    async fn find_in(
        &self,
        snapshot: &ClusterSnapshot,
        topics: Vec<String>,
        key: &str,
    ) -> anyhow::Result<Vec<Message>> {
        let query = async |topic: String| self.query_index(snapshot, &topic, key).await;
        let responses: Vec<_> =
            stream::iter(topics).map(query).buffer_unordered(CONCURRENT_MAX).collect().await;
        let (filter, mut found) = (MessageFilter::by_key(key), Vec::new());
        for records in responses {
            found.extend(records?.iter().filter_map(|bytes| filter.apply(bytes)));
        }
        found.sort_by_key(|message| (message.stored_ms, message.physical_offset));
        Ok(found)
    }

    /// Returns the records that the brokers' indexes have for a key or an ID in a topic.
    async fn query_index(
        &self,
        snapshot: &ClusterSnapshot,
        topic: &str,
        key: &str,
    ) -> anyhow::Result<Vec<Bytes>> {
        let mut records = Vec::new();
        for broker in snapshot.brokers_of(topic) {
            records.extend(index::query(&self.cluster, &broker.address, topic, key).await?);
        }
        Ok(records)
    }
}

/// Returns the steps that a record itself proves.
fn steps(message: &Message) -> Vec<Step> {
    let step = |what: &str, at_ms| Step {
        at_ms,
        what: what.to_owned(),
        topic: message.topic.clone(),
        queue_id: message.queue_id,
        queue_offset: message.queue_offset,
        ..Step::default()
    };
    vec![step("sent", message.born_ms), step("stored", message.stored_ms)]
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
    /// The store time and the physical offset.
    order: (i64, i64),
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
                            order: (record.store_timestamp, record.physical_offset),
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

    /// Returns the end of the part that was not taken.
    fn end(&self) -> i64 {
        self.records.last().map_or(self.from, |record| record.queue_offset + 1)
    }
}

/// Returns the newest messages that match, the newest first, and a cursor if there are older ones.
async fn scan_backwards(
    cluster: &Cluster,
    mut readers: Vec<BackwardReader>,
    filter: &MessageFilter,
    max: usize,
) -> anyhow::Result<(Vec<Message>, Option<String>)> {
    let (clock, mut found) = (Clock::new(), Vec::new());
    for _ in 0..SCANNED_MAX {
        if found.len() >= max || Duration::from_nanos(clock.elapsed_ns()) >= SCAN_LIMIT {
            break;
        }
        try_join_all(readers.iter_mut().map(|reader| reader.fill(cluster))).await?;
        let newest = readers.iter_mut().max_by_key(|reader| reader.records.last().map(|record| record.order));
        let Some(record) = newest.and_then(|reader| reader.records.pop()) else { break };
        found.extend(filter.apply(&record.bytes));
    }
    let has_older = readers.iter().any(|reader| reader.end() > reader.min);
    let cursor = |reader: &BackwardReader| {
        format!("{}:{}:{}", reader.queue.broker_name, reader.queue.queue_id, reader.end())
    };
    Ok((found, has_older.then(|| readers.iter().map(cursor).collect::<Vec<_>>().join(","))))
}
