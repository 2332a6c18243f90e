//! Finds the copies of a message that failures left behind: retries, retries that wait for their time, and dead letters.
//!
//! The store's index finds them by the message's id. Without an id or an index, the newest records of the retry and
//! dead-letter topics are compared with the message instead.

use std::cell::{LazyCell, OnceCell};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use bytes::Bytes;

use crate::broker::Broker;
use crate::broker::name::{
    DLQ_PREFIX, RETRY_PREFIX, SCHEDULE_TOPIC, TIMER_TOPIC, dlq_topic, is_group_topic, normal_topic,
    retry_topic, retry_topics,
};
use crate::broker::topic::queue_ids;
use crate::store::{PhysicalOffset, QueueOffset};
use crate::wire::fields::shorten;
use crate::wire::message::{MessageRecord, property_name};

/// Most records with one id or key that are read from one topic, the newest first.
const SAME_ID_MAX: usize = 1_024;
/// Records of each retry or dead-letter queue that are compared for want of an index.
const COMPARED_MAX: i64 = 2_000;

/// A copy of a message that belongs to one group.
#[derive(Clone, Debug)]
pub(super) struct RetryCopy {
    pub(super) group: Arc<str>,
    pub(super) bytes: Bytes,
    physical_offset: i64,
    /// Whether it may as well be the copy of another message that looks the same.
    pub(super) is_ambiguous: bool,
}

impl PartialEq for RetryCopy {
    fn eq(&self, other: &Self) -> bool {
        self.physical_offset == other.physical_offset
    }
}

/// A retry or dead-letter topic, and its group.
type GroupTopic = (Arc<str>, Arc<str>);

/// A group, and a record from one of its topics.
type GroupRecord = (Arc<str>, Bytes);

/// Finds the copies of a batch of messages.
pub(super) struct Copies<'a> {
    broker: &'a Broker,
    /// The only group to consider.
    group: Option<String>,
    /// The retry and dead-letter topics of `group`, or of all groups, that have messages.
    topics: OnceCell<Vec<GroupTopic>>,
    is_indexed: bool,
    /// The newest copies that the index cannot find, by [`fingerprint`].
    unindexed: OnceCell<HashMap<String, Vec<GroupRecord>>>,
}

impl<'a> Copies<'a> {
    pub(super) fn new(broker: &'a Broker, group: Option<&str>) -> Self {
        Self {
            broker,
            group: group.map(str::to_owned),
            topics: OnceCell::new(),
            is_indexed: broker.keys().message_index_enable,
            unindexed: OnceCell::new(),
        }
    }

    /// Returns each group's latest copy of a record. `readers` are the groups whose first copy may be stored just now.
    pub(super) fn latest(&self, record: &MessageRecord<'_>, readers: &[&str]) -> Vec<RetryCopy> {
        let mut latest: Vec<RetryCopy> = Vec::new();
        let mut attempts = HashSet::new();
        let id = record.property(property_name::UNIQ_KEY);
        let next_twin = LazyCell::new(|| self.next_twin(record));
        for (group, bytes) in self.candidates(record, readers) {
            let Ok(copy) = MessageRecord::decode(&bytes) else { continue };
            let is_same_topic = origin_topic(&copy, &group)
                .is_none_or(|topic| origin_topic(record, &group).is_none_or(|own| own == topic));
            if copy.physical_offset <= record.physical_offset || !is_same_topic {
                continue;
            }
            let origin = self.origin(&copy, record);
            let follows_twin = || next_twin.is_some_and(|twin| twin < copy.physical_offset);
            if origin.map_or_else(follows_twin, |at| at != record.physical_offset) {
                continue;
            }
            let attempt = (copy.topic.to_owned(), copy.reconsume_times);
            let is_ambiguous = id.is_none() && origin.is_none() && !attempts.insert(attempt);
            let found = RetryCopy { group, physical_offset: copy.physical_offset, bytes, is_ambiguous };
            match latest.iter_mut().find(|known| known.group == found.group) {
                Some(known) => {
                    let is_ambiguous = is_ambiguous || known.is_ambiguous;
                    if found.physical_offset > known.physical_offset {
                        *known = found;
                    }
                    known.is_ambiguous = is_ambiguous;
                }
                None => latest.push(found),
            }
        }
        latest
    }

    /// Returns the records that have the same id, each with its group.
    fn candidates(&self, record: &MessageRecord<'_>, readers: &[&str]) -> Vec<GroupRecord> {
        let Some(id) = record.property(property_name::UNIQ_KEY).filter(|_| self.is_indexed) else {
            let unindexed = self.unindexed.get_or_init(|| self.read_unindexed());
            return unindexed.get(&fingerprint(record)).cloned().unwrap_or_default();
        };
        // Clients send only to these two themselves; the ledger knows of the copies that the broker makes for them.
        let of_clients = readers.iter().flat_map(|group| [retry_topic(group), dlq_topic(group)]);
        let mut topics = self.topics_after(PhysicalOffset(record.physical_offset));
        // Without a group, the list is always current.
        if self.group.is_some() {
            let unlisted: Vec<Arc<str>> =
                of_clients.map(Arc::from).filter(|it| !topics.contains(it)).collect();
            topics.extend(unlisted);
        }
        let mut found = Vec::new();
        for topic in topics {
            for bytes in self.broker.records_with_id(&topic, id) {
                found.extend(self.owner(&topic).map(|group| (group, bytes)));
            }
        }
        for topic in [SCHEDULE_TOPIC, TIMER_TOPIC] {
            found.extend(self.broker.records_with_id(topic, id).into_iter().filter_map(|bytes| {
                let waiting = MessageRecord::decode(&bytes).ok()?;
                Some((self.owner(waiting.property(property_name::REAL_TOPIC)?)?, bytes))
            }));
        }
        found
    }

    /// Returns the topics that may have a message after a physical offset. A copy always follows its original.
    fn topics_after(&self, at: PhysicalOffset) -> Vec<Arc<str>> {
        let Broker { store, topics, .. } = self.broker;
        if self.group.is_none() {
            return store
                .group_topics_from(at)
                .into_iter()
                .filter(|topic| topics.get(topic).is_some())
                .collect();
        }
        self.topics()
            .iter()
            .map(|(topic, _)| topic)
            .filter(|topic| store.topic_end(topic) > at)
            .cloned()
            .collect()
    }

    fn topics(&self) -> &[GroupTopic] {
        self.topics.get_or_init(|| {
            let table = &self.broker.topics;
            let (mut names, prefixes) = match &self.group {
                Some(group) => (vec![dlq_topic(group), retry_topic(group)], retry_topics("", group)),
                None => (Vec::new(), [DLQ_PREFIX, RETRY_PREFIX].map(str::to_owned)),
            };
            names.extend(prefixes.iter().flat_map(|prefix| table.names_with(prefix)));
            names.retain(|name| table.get(name).is_some_and(|config| self.broker.message_count(&config) > 0));
            names.iter().filter_map(|name| Some((Arc::from(&**name), self.owner(name)?))).collect()
        })
    }

    /// Returns the group whose retries or dead letters a topic holds, if it is to be considered.
    fn owner(&self, topic: &str) -> Option<Arc<str>> {
        let owner = self.broker.owner_of(topic)?;
        self.group.as_ref().is_none_or(|only| *only == owner).then(|| Arc::from(owner))
    }

    fn read_unindexed(&self) -> HashMap<String, Vec<GroupRecord>> {
        let broker = self.broker;
        let entries = self.topics().iter().flat_map(|(topic, group)| {
            let queues = broker.topics.get(topic).map_or(0..0, |config| queue_ids(&config));
            queues.flat_map(move |queue_id| {
                let (min, max) = broker.queue_bounds(topic, queue_id);
                let from = min.max(max - COMPARED_MAX);
                let entries =
                    broker.store.queue_entries(topic, queue_id, QueueOffset(from), (max - from) as usize);
                entries.into_iter().map(move |entry| (group, entry))
            })
        });
        let mut all = HashMap::<_, Vec<_>>::new();
        for (group, entry) in entries {
            let Some(bytes) = broker.record_at(entry.physical_offset.0) else { continue };
            let Ok(copy) = MessageRecord::decode(&bytes) else { continue };
            if !self.is_indexed || copy.property(property_name::UNIQ_KEY).is_none() {
                all.entry(fingerprint(&copy)).or_default().push((group.clone(), bytes));
            }
        }
        all
    }

    /// Returns the physical offset of the record that a copy was made from, if it names one that is like `record`.
    fn origin(&self, copy: &MessageRecord<'_>, record: &MessageRecord<'_>) -> Option<i64> {
        if is_group_topic(record.topic) {
            return None;
        }
        let bytes = self.broker.record_named(copy.property(property_name::ORIGIN_MESSAGE_ID)?)?;
        let origin = MessageRecord::decode(&bytes).ok()?;
        (origin.topic == record.topic && fingerprint(&origin) == fingerprint(record))
            .then_some(origin.physical_offset)
    }

    /// Returns the physical offset at which the message was next stored in its topic, as when a dead letter is resent.
    fn next_twin(&self, record: &MessageRecord<'_>) -> Option<i64> {
        let id = record.property(property_name::UNIQ_KEY).filter(|_| !record.topic.starts_with(RETRY_PREFIX));
        let twins = id.map_or_default(|id| self.broker.records_with_id(record.topic, id));
        let twins = twins.iter().filter_map(|bytes| MessageRecord::decode(bytes).ok());
        twins.map(|twin| twin.physical_offset).filter(|at| *at > record.physical_offset).min()
    }
}

/// Returns a short text that a message and its copies have in common.
fn fingerprint(record: &MessageRecord<'_>) -> String {
    match record.property(property_name::UNIQ_KEY) {
        Some(id) => format!("{} {}", shorten(id), crc32fast::hash(id.as_bytes())),
        None => format!("{}:{}", record.born_timestamp, record.body_crc),
    }
}

/// Returns the topic to which a record's message was first sent; `None` for a copy that does not name it.
fn origin_topic<'r>(record: &MessageRecord<'r>, group: &str) -> Option<&'r str> {
    let is_copy = |topic: &str| is_group_topic(topic) || [SCHEDULE_TOPIC, TIMER_TOPIC].contains(&topic);
    let names = [Some(record.topic), record.property(property_name::RETRY_TOPIC)];
    names.into_iter().flatten().map(|topic| normal_topic(topic, group)).find(|topic| !is_copy(topic))
}

impl Broker {
    /// Returns the newest records of a topic that have this id, and not merely such a key, in the order of the log.
    pub(in crate::broker) fn records_with_id(&self, topic: &str, id: &str) -> Vec<Bytes> {
        let mut records = self.store.query_message(topic, id, SAME_ID_MAX, 0, i64::MAX).records;
        records.retain(|bytes| {
            MessageRecord::decode(bytes)
                .is_ok_and(|record| record.property(property_name::UNIQ_KEY) == Some(id))
        });
        records
    }

    /// Returns the group whose retries or dead letters a topic holds.
    fn owner_of(&self, topic: &str) -> Option<String> {
        let dead = topic.strip_prefix(DLQ_PREFIX).map(str::to_owned);
        dead.or_else(|| topic.strip_prefix(RETRY_PREFIX).map(|rest| self.group_of_retries(rest)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::tests::kit::Kit;

    /// Stores a message with the ID `A`, and returns its physical offset.
    fn put(kit: &Kit, topic: &str, queue_id: i32) -> i64 {
        kit.broker.topics.create_in_send("TBW102", topic, 1).unwrap();
        let at = kit.broker.store.max_physical_offset().0;
        kit.put(topic, queue_id, &["body"], "UNIQ_KEY\u{1}A\u{2}");
        at
    }

    fn latest(copies: &Copies<'_>, at: i64) -> Vec<i64> {
        let bytes = copies.broker.record_at(at).unwrap();
        let found = copies.latest(&MessageRecord::decode(&bytes).unwrap(), &[]);
        found.iter().map(|copy| copy.physical_offset).collect()
    }

    #[tokio::test]
    async fn older_topics_are_skipped_until_they_grow() {
        let kit = Kit::start(&[]).await;
        let [.., original] = ["%DLQ%g", "%DLQ%h", "T"].map(|topic| put(&kit, topic, 0));
        let copies = Copies::new(&kit.broker, None);
        assert!(copies.topics_after(PhysicalOffset(original)).is_empty());
        // The index also covers queues beyond the topic's configured number.
        let copy = put(&kit, "%DLQ%g", 3);
        for copies in [copies, Copies::new(&kit.broker, None)] {
            assert_eq!(copies.topics_after(PhysicalOffset(original)).len(), 1);
            assert_eq!(latest(&copies, original), [copy]);
        }
    }

    #[tokio::test]
    async fn copy_belongs_to_the_last_twin_before_it() {
        let kit = Kit::start(&[]).await;
        let at = ["T", "%DLQ%g", "%DLQ%g", "T", "T", "%DLQ%g", "T"].map(|topic| put(&kit, topic, 0));
        let copies = Copies::new(&kit.broker, None);
        let found = [0, 3, 4, 6].map(|twin| latest(&copies, at[twin]));
        assert_eq!(found, [vec![at[2]], vec![], vec![at[5]], vec![]]);
    }
}
