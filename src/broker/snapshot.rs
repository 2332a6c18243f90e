//! Snapshots: what a broker holds at one moment, brought back later while its clients stay connected.
//!
//! A snapshot refers to the records in the commit log, so it is taken at once and takes little memory; it ends with the
//! process. To bring it back, the broker forgets everything ([`super::reset`]) and stores the messages again, in their order
//! and with their times. They get new queue offsets where clients know the queue, and the progress of groups moves with them.
//! Messages that had been popped and not acknowledged are offered again at once. Apache has no counterpart.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use super::Broker;
use super::name::{SCHEDULE_TOPIC, TIMER_TOPIC, TOOLS_CONSUMER_GROUP, is_system_group};
use super::pop::revive::Key;
use super::topic::queue_ids;
use crate::store::{self, Leftovers, NewMessage, PhysicalOffset, PutError, QueueOffset};
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::body::topic::TopicConfig;
use crate::wire::message::MessageRecord;

/// Most snapshots of one broker.
const SNAPSHOTS_MAX: usize = 100;

/// What a broker held.
pub struct Snapshot {
    /// When, milliseconds since 1970 on the broker's clock.
    pub taken_ms: i64,
    /// How far that clock was ahead of the machine's, milliseconds.
    pub skew_ms: i64,
    pub(crate) topics: Vec<Arc<TopicConfig>>,
    pub(crate) groups: Vec<Arc<SubscriptionGroupConfig>>,
    /// All messages in the order of the log, those that wait included.
    pub(crate) records: Vec<Bytes>,
    /// Queue offset of the first message, by topic and queue.
    pub(crate) begins: HashMap<(String, i32), i64>,
    /// How far groups were: topic and group (`topic@group`), then the next queue offset by queue.
    pub(crate) progress: BTreeMap<String, BTreeMap<i32, i64>>,
    /// What was popped and not acknowledged.
    pub(crate) out: Vec<(Key, Vec<i64>)>,
}

impl Snapshot {
    /// Returns how many messages it has, those that wait included.
    pub fn messages(&self) -> usize {
        self.records.len()
    }
}

/// Why a snapshot was not brought back, or only in part.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// What there was cannot be forgotten.
    #[error(transparent)]
    Reset(#[from] store::Error),
    /// A message was refused; those before it are there.
    #[error("only {0} messages were brought back: {1}")]
    Put(usize, PutError),
}

/// The snapshots of a broker, by name.
#[derive(Default)]
pub struct Snapshots(Mutex<BTreeMap<String, Arc<Snapshot>>>);

impl Snapshots {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Arc<Snapshot>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps a snapshot under a name, instead of a former one; says whether there was room.
    pub fn keep(&self, name: &str, snapshot: Snapshot) -> bool {
        let mut all = self.lock();
        let has_room = all.contains_key(name) || all.len() < SNAPSHOTS_MAX;
        if has_room {
            all.insert(name.to_owned(), Arc::new(snapshot));
        }
        has_room
    }

    /// Returns a snapshot.
    pub fn get(&self, name: &str) -> Option<Arc<Snapshot>> {
        self.lock().get(name).cloned()
    }

    /// Returns all of them with their names.
    pub fn all(&self) -> Vec<(String, Arc<Snapshot>)> {
        self.lock().iter().map(|(name, snapshot)| (name.clone(), snapshot.clone())).collect()
    }

    /// Drops a snapshot; says whether there was one.
    pub fn remove(&self, name: &str) -> bool {
        self.lock().remove(name).is_some()
    }
}

impl Broker {
    /// Takes a snapshot. Reads the store, and may wait for it.
    pub fn take_snapshot(&self) -> Snapshot {
        let still = self.stand_still();
        let topics = self.topics.all();
        let topics: Vec<_> =
            topics.into_iter().filter(|config| !self.topics.is_system(&config.topic_name)).collect();
        let (mut begins, mut places) = (HashMap::new(), still.transactions.undecided());
        let mut add = |topic: &str, queue_id, from: i64, end: i64| {
            let entries = self.store.queue_entries(topic, queue_id, QueueOffset(from), (end - from) as usize);
            places.extend(entries.into_iter().map(|entry| entry.physical_offset.0));
        };
        for config in &topics {
            for queue_id in queue_ids(config) {
                let (min, max) = self.queue_bounds(&config.topic_name, queue_id);
                begins.insert((config.topic_name.clone(), queue_id), min);
                add(&config.topic_name, queue_id, min, max);
            }
        }
        for (level, from, end) in self.schedule.waiting_after(&still.delays, &self.store) {
            for offset in (from..end).filter(|offset| !still.delays.is_skipped(level, *offset)) {
                add(SCHEDULE_TOPIC, level - 1, offset, offset + 1);
            }
        }
        for offset in still.timers.all_waiting(&self.store) {
            add(TIMER_TOPIC, 0, offset, offset + 1);
        }
        places.sort_unstable();
        let record = |at| self.store.read_record(PhysicalOffset(at)).ok().flatten();
        let is_of_pop =
            |bytes: &Bytes| MessageRecord::decode(bytes).is_ok_and(|record| self.pop.log.is_for(&record));
        Snapshot {
            taken_ms: self.clock.now_ms(),
            skew_ms: self.clock.skew_ms(),
            groups: self.groups.all(),
            records: places.into_iter().filter_map(record).filter(|bytes| !is_of_pop(bytes)).collect(),
            progress: self.progress_of_consumers(),
            out: self.pop.log.all_out(),
            topics,
            begins,
        }
    }

    /// Returns how far groups are, without the system's own ones, whose progress is about its logs.
    fn progress_of_consumers(&self) -> BTreeMap<String, BTreeMap<i32, i64>> {
        let mut progress = self.offsets.snapshot().offset_table;
        progress.retain(|name, _| {
            let group = name.split_once('@').map_or("", |(_, group)| group);
            !is_system_group(group) || group == TOOLS_CONSUMER_GROUP
        });
        progress
    }

    /// Brings a snapshot back; returns files to delete. Everything else is forgotten. Blocks for the disk.
    pub fn restore(&self, snapshot: &Snapshot) -> Result<Leftovers, RestoreError> {
        let mut still = self.stand_still();
        let leftovers = self.forget(&mut still, &[])?;
        self.topics.put_all(snapshot.topics.iter().cloned());
        self.groups.put_all(snapshot.groups.iter().cloned());
        // By how much the offsets of a queue are larger now.
        let moved: HashMap<(&str, i32), i64> = snapshot
            .begins
            .iter()
            .map(|((topic, queue_id), begin)| {
                let next = self.store.max_offset_in_queue(topic, *queue_id).0;
                ((&**topic, *queue_id), next - begin)
            })
            .collect();
        // Before the messages, because consumers get these at once.
        for (name, offsets) in &snapshot.progress {
            let Some((topic, group)) = name.split_once('@') else { continue };
            for (queue_id, offset) in offsets {
                if let Some(moved) = moved.get(&(topic, *queue_id)) {
                    self.offsets.place(group, topic, *queue_id, QueueOffset(offset + moved));
                }
            }
        }
        for (count, bytes) in snapshot.records.iter().enumerate() {
            let Ok(record) = MessageRecord::decode(bytes) else { continue };
            let properties = [record.properties_str().unwrap_or_default()];
            let message = NewMessage::copy_of(&record, record.topic, record.queue_id, &properties);
            self.store
                .put_as_of(&message, record.store_timestamp)
                .map_err(|cause| RestoreError::Put(count, cause))?;
        }
        let now_ms = self.clock.now_ms();
        for (key, offsets) in &snapshot.out {
            let Some(moved) = moved.get(&(&*key.topic, key.queue_id)) else { continue };
            let offsets: Vec<i64> = offsets.iter().map(|offset| offset + moved).collect();
            let key = Key { start_offset: key.start_offset + moved, pop_time_ms: now_ms, ..key.clone() };
            self.pop.log.offer_again(key, &offsets, now_ms);
        }
        drop(still);
        self.load_transactions();
        self.topics_saving.soon();
        self.saving.soon();
        Ok(leftovers)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::broker::tests::kit::Kit;

    /// Messages, those that wait, and the progress of groups come back, as often as wanted, and nothing else is left. A
    /// consumer goes on with what it had not consumed then, although it was further since.
    #[tokio::test]
    async fn brought_back() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        client.join("c", "g", "T").await;
        for (body, properties) in [
            ("1", "KEYS\u{1}k\u{2}"),
            ("2", ""),
            ("3", ""),
            ("later", "DELAY\u{1}3\u{2}"),
            ("at its time", "TIMER_DELAY_SEC\u{1}10\u{2}"),
            ("half", "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}p\u{2}UNIQ_KEY\u{1}half\u{2}"),
        ] {
            assert_eq!(client.send_message("T", 0, body, properties).await.code, 0);
        }
        kit.broker.offsets.commit("g", "T", 0, QueueOffset(1));
        let snapshot = kit.broker.take_snapshot();
        assert_eq!(snapshot.messages(), 6);
        for round in 1..3 {
            client.send_message("T", 0, "since", "").await;
            client.send_message("U", 0, "since", "").await;
            let end = kit.broker.queue_bounds("T", 0).1;
            kit.broker.offsets.commit("g", "T", 0, QueueOffset(end));
            kit.broker.restore(&snapshot).unwrap().delete();
            assert!(kit.broker.topics.all().iter().all(|config| config.topic_name != "U"));
            assert_eq!(kit.broker.queue_bounds("T", 0), (end, end + 3), "round {round}");
            assert_eq!(kit.broker.outstanding(&["g"])[0].messages, 2);
            assert_eq!(kit.broker.offsets.query("g", "T", 0), Some(QueueOffset(end + 1)));
            let offset =
                |from| kit.broker.offsets.pull("g", "T", 0, QueueOffset(from), Some(QueueOffset(from)), None);
            let moved = crate::broker::offset::Moved::ByRestore(QueueOffset(end + 1));
            assert_eq!((offset(end), offset(end + 1)), (Some(moved), None));
            kit.timers_read().await;
            assert_eq!((kit.broker.half_messages(9).total, kit.broker.delayed_messages(9).total), (1, 2));
            assert_eq!(kit.broker.store.query_message("T", "k", 9, 0, i64::MAX).records.len(), 1);
        }
        kit.clock.travel_in_order(Duration::from_secs(11)).await;
        let (begin, end) = kit.broker.queue_bounds("T", 0);
        assert_eq!((end - begin, kit.broker.delayed_messages(9).total), (5, 0));
    }
}
