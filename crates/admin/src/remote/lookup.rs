//! Finds the messages of a cluster by key or ID.
//!
//! A server reads its own store and its record of deliveries instead, so these operations are not part of the `Backend`.

use std::sync::Arc;

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use futures_util::stream::{self, StreamExt as _};
use parking_lot::Mutex;
use rmq_lite_client::denial::is_denial;
use rmq_lite_protocol::extension::selection::Subject;
use rmq_lite_protocol::name::{
    DLQ_PREFIX, SCHEDULE_TOPIC, TIMER_TOPIC, TRANS_CHECK_MAX_TIME_TOPIC, TRANS_HALF_TOPIC, is_system_topic,
};
use rmq_lite_protocol::wire::message::{MessageRecord, parse_offset_message_id, property_name};

use super::RemoteBackend;
use super::index::{self, SAME_KEY_MAX};
use super::message_states::add_states;
use super::snapshot::{BrokerSnapshot, CONCURRENT_MAX, ClusterSnapshot};
use crate::backend::{Access, View as _};
use crate::errors::message_not_found;
use crate::filter::MessageFilter;
use crate::missing_brokers::confirm_absent;
use crate::model::{
    BodyEncoding, DeadLetterStatus, HIDDEN, History, Message, MessageWithTimeline, Step, Timeline,
};
use crate::problem::Problem;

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

    fn unknown_message(&self, id: &str) -> Problem {
        let doubt = confirm_absent(self, None, id).err().filter(|_| self.broker_storing(id).is_none());
        doubt.unwrap_or_else(|| message_not_found(id))
    }
}

/// The newest of the messages with a key.
#[doc(hidden)]
pub struct NewestWithKey {
    pub found: MessageWithTimeline,
    /// How many older messages were found.
    pub others: usize,
    /// Whether there may be more.
    pub truncated: bool,
}

/// A message and the topic that has its record. That is not its own while it waits, is retried or is dead.
struct Found {
    message: Message,
    stored_in: String,
}

impl Found {
    fn matching(filter: &MessageFilter, record: &[u8]) -> Option<Self> {
        Some(Self {
            message: filter.apply(record)?,
            stored_in: MessageRecord::decode(record).ok()?.topic.to_owned(),
        })
    }

    fn has_id(&self, id: &str) -> bool {
        self.message.id == id || self.message.offset_id.eq_ignore_ascii_case(id)
    }

    fn order(&self) -> (i64, i64) {
        (self.message.stored_ms, self.message.physical_offset)
    }
}

impl RemoteBackend {
    /// Returns the message with an ID or an offset message ID.
    pub async fn message(&self, id: &str) -> Result<MessageWithTimeline, Problem> {
        let snapshot = self.snapshot(Access::Cached).await?;
        let mut found = self.find_visible_id(&snapshot, id).await?;
        if found.is_none() {
            found = self.find_hidden(&snapshot, id).await?.into_iter().find(|it| it.has_id(id));
        }
        self.with_timeline(&snapshot, found.ok_or_else(|| snapshot.unknown_message(id))?).await
    }

    /// Returns the same if the message is found among the topics that are related to `topic`, without reading any others.
    #[doc(hidden)]
    pub async fn message_near(&self, topic: &str, id: &str) -> Result<MessageWithTimeline, Problem> {
        self.snapshots.limit_to(Some(Subject::Topic(topic.to_owned())));
        let found = self.message(id).await;
        self.snapshots.limit_to(None);
        found
    }

    /// Returns the newest message with a key. Its ID may not find it, because on Apache the messages of a batch share one.
    #[doc(hidden)]
    pub async fn newest_with_key(&self, key: &str) -> Result<Option<NewestWithKey>, Problem> {
        let snapshot = self.snapshot(Access::Cached).await?;
        let (mut found, truncated) = self.find_with_key(&snapshot, None, key.trim()).await?;
        // A retry or a dead letter is a later copy with the same ID.
        let mut seen = HashSet::new();
        found.retain(|it| seen.insert(it.message.id.clone()));
        let Some(newest) = found.pop() else { return Ok(None) };
        Ok(Some(NewestWithKey {
            found: self.with_timeline(&snapshot, newest).await?,
            others: found.len(),
            truncated,
        }))
    }

    async fn with_timeline(
        &self,
        snapshot: &ClusterSnapshot,
        found: Found,
    ) -> Result<MessageWithTimeline, Problem> {
        let Found { mut message, stored_in } = found;
        self.message_topics.remember(&message.id, &message.topic);
        let dead_in = self.groups_with_open_dead_letter(snapshot, &message, &stored_in).await?;
        add_states(snapshot, &mut message, &stored_in, &dead_in);
        Ok(MessageWithTimeline {
            timeline: steps(&message, &stored_in),
            message,
            history: History::NotRecorded,
        })
    }

    /// Returns the timelines of the messages with a key or an ID, in one topic or in all.
    pub async fn timelines(&self, topic: Option<&str>, key: &str) -> Result<Vec<Timeline>, Problem> {
        let snapshot = self.snapshot(Access::Cached).await?;
        let (found, truncated) = self.find_with_key(&snapshot, topic, key.trim()).await?;
        let mut dead_in: HashMap<String, Vec<String>> = HashMap::new();
        for Found { message, stored_in } in &found {
            if let Some(group) = stored_in.strip_prefix(DLQ_PREFIX)
                && self.dead_letter_state(&snapshot, stored_in, message).await?.status
                    == DeadLetterStatus::Open
            {
                dead_in.entry(message.id.clone()).or_default().push(group.to_owned());
            }
        }
        let timeline = |Found { mut message, stored_in }| {
            self.message_topics.remember(&message.id, &message.topic);
            let dead_in = dead_in.get(&message.id).map_or(&[][..], Vec::as_slice);
            add_states(&snapshot, &mut message, &stored_in, dead_in);
            Timeline {
                steps: steps(&message, &stored_in),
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

    /// Finds the records with a key or an ID, oldest first, and says whether there may be more.
    async fn find_with_key(
        &self,
        snapshot: &ClusterSnapshot,
        topic: Option<&str>,
        key: &str,
    ) -> Result<(Vec<Found>, bool), Problem> {
        let mut found = self.find_visible(snapshot, key).await?;
        let hidden = self.find_hidden(snapshot, key).await?;
        let truncated = found.len().max(hidden.len()) >= SAME_KEY_MAX;
        // A hidden record stays after its delivery, and each transaction check adds one.
        let mut ids: HashSet<String> = found.iter().map(|it| it.message.id.clone()).collect();
        found.extend(hidden.into_iter().filter(|it| ids.insert(it.message.id.clone())));
        found.retain(|it| topic.is_none_or(|topic| topic == it.message.topic));
        if found.is_empty() {
            confirm_absent(snapshot, None, key)?;
        }
        found.sort_by_key(Found::order);
        // If only its retries or dead letters remain, their store time is not a message's age.
        let originals = found.iter().filter(|it| it.message.reconsume_times == 0);
        let originals: HashSet<String> = originals.map(|it| it.message.id.clone()).collect();
        found.sort_by_key(|it| {
            if originals.contains(&it.message.id) { it.order() } else { (it.message.born_ms, 0) }
        });
        Ok((found, truncated))
    }

    /// Finds a message that consumers can receive, or any record by its offset message ID.
    pub(super) async fn find_by_id(&self, snapshot: &ClusterSnapshot, id: &str) -> Result<Message, Problem> {
        Ok(self.find_visible_id(snapshot, id).await?.ok_or_else(|| snapshot.unknown_message(id))?.message)
    }

    async fn find_visible_id(&self, snapshot: &ClusterSnapshot, id: &str) -> anyhow::Result<Option<Found>> {
        let with_id = |all: Vec<Found>| all.into_iter().find(|it| it.has_id(id));
        let seen_in = self.message_topics.0.lock().get(id).cloned();
        if let Some(found) = with_id(self.find_in(snapshot, seen_in.into_iter().collect(), id).await?) {
            return Ok(Some(found));
        }
        Ok(with_id(self.find_visible(snapshot, id).await?))
    }

    /// Finds messages by a key or an ID in the topics of users and groups, or by an offset message ID anywhere.
    async fn find_visible(&self, snapshot: &ClusterSnapshot, key: &str) -> anyhow::Result<Vec<Found>> {
        if let Ok((_, offset)) = parse_offset_message_id(key) {
            let read = async |broker: &BrokerSnapshot| {
                let record = index::record_at(&self.cluster, &broker.address, offset).await?;
                anyhow::Ok(Found::matching(&MessageFilter::default(), &record).filter(|it| it.has_id(key)))
            };
            let named = snapshot.broker_storing(key);
            // A broker may be registered by a host name, or have had another address. A client's message ID has the same form, but
            // hardly ever an offset within a log.
            let may_have = |broker: &&BrokerSnapshot| {
                named.is_none_or(|named| named.address != broker.address)
                    && broker.figure("commitLogMaxOffset").is_some_and(|end| (0..end).contains(&offset))
            };
            let mut failure = None;
            for broker in named.into_iter().chain(snapshot.brokers.iter().filter(may_have)) {
                match read(broker).await {
                    Ok(Some(found)) => return Ok(vec![found]),
                    Ok(None) => {}
                    Err(cause) => failure = failure.or(Some(cause)),
                }
            }
            if let Some(cause) = failure {
                return Err(cause);
            }
            if named.is_some() {
                return Ok(Vec::new());
            }
        }
        let mut topics = snapshot.topic_names();
        topics.retain(|topic| !is_system_topic(topic));
        self.find_in(snapshot, topics, key).await
    }

    /// Finds the records of delayed and half messages in the topics that the user may read. Discarded transactions come first,
    /// so that they take the place of their half messages.
    async fn find_hidden(&self, snapshot: &ClusterSnapshot, key: &str) -> anyhow::Result<Vec<Found>> {
        let mut found = Vec::new();
        for topic in HIDDEN {
            match self.find_in(snapshot, vec![topic.to_owned()], key).await {
                Err(cause) if is_denial(&cause) => {}
                records => found.extend(records?),
            }
        }
        // A recall is a record of its own with the message's ID.
        found.retain(|it| !it.message.properties.contains_key(property_name::TIMER_DEL_UNIQKEY));
        found.sort_by_key(|it| it.stored_in != TRANS_CHECK_MAX_TIME_TOPIC);
        Ok(found)
    }

    async fn find_in(
        &self,
        snapshot: &ClusterSnapshot,
        topics: Vec<String>,
        key: &str,
    ) -> anyhow::Result<Vec<Found>> {
        let query = async |topic: String| self.query_index(snapshot, &topic, key).await;
        let responses: Vec<_> =
            stream::iter(topics).map(query).buffer_unordered(CONCURRENT_MAX).collect().await;
        let (filter, mut found) = (MessageFilter::by_key(key), Vec::new());
        for records in responses {
            found.extend(records?.iter().filter_map(|record| Found::matching(&filter, record)));
        }
        found.sort_by_key(Found::order);
        Ok(found)
    }

    /// Returns the records that the brokers' indexes have for a key or an ID in a topic.
    pub(super) async fn query_index(
        &self,
        snapshot: &ClusterSnapshot,
        topic: &str,
        key: &str,
    ) -> anyhow::Result<Vec<Bytes>> {
        let brokers = self.query_index_by_broker(snapshot, topic, key).await?;
        Ok(brokers.into_iter().flat_map(|(_, records)| records).collect())
    }

    /// Returns the same records, with each broker's name and list.
    pub(super) async fn query_index_by_broker(
        &self,
        snapshot: &ClusterSnapshot,
        topic: &str,
        key: &str,
    ) -> anyhow::Result<Vec<(Arc<str>, Vec<Bytes>)>> {
        let mut records = Vec::new();
        // Not every release lists the topics in which messages wait.
        let may_have =
            |broker: &&BrokerSnapshot| broker.topics.contains_key(topic) || HIDDEN.contains(&topic);
        for broker in snapshot.brokers.iter().filter(may_have) {
            records
                .push((broker.name.clone(), index::query(&self.cluster, &broker.address, topic, key).await?));
        }
        Ok(records)
    }
}

/// Returns the steps that a record itself proves.
fn steps(message: &Message, stored_in: &str) -> Vec<Step> {
    let step = |what: &str, topic: &str, at_ms| Step {
        at_ms,
        what: what.to_owned(),
        topic: topic.to_owned(),
        queue_id: message.queue_id,
        queue_offset: message.queue_offset,
        ..Step::default()
    };
    let stored = match stored_in {
        SCHEDULE_TOPIC | TIMER_TOPIC => "delayed",
        TRANS_HALF_TOPIC => "half",
        TRANS_CHECK_MAX_TIME_TOPIC => "given up",
        _ => "stored",
    };
    vec![step("sent", &message.topic, message.born_ms), step(stored, stored_in, message.stored_ms)]
}
