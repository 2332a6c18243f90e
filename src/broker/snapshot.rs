//! Snapshots: what a broker holds at one moment, brought back later while its clients stay connected.
//!
//! A snapshot refers to the records in the commit log, so it is taken at once and takes little memory; it ends with the
//! process. To restore it ([`replacement`]), the broker forgets everything ([`super::reset`]) and stores the messages again,
//! in their order and with their times. They get new queue offsets where clients know the queue, and the offsets of groups
//! move with them. Messages that had been popped and not acknowledged are retried at once. Apache has no counterpart.

use std::collections::{BTreeMap, HashSet};
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::Mutex;
use rmq_lite_acl::{User, Users};

use super::Broker;
use super::name::{
    AUTO_CREATE_TOPIC, SCHEDULE_TOPIC, TIMER_TOPIC, TOOLS_CONSUMER_GROUP, TRANS_CHECK_MAX_TIME_TOPIC,
    TRANS_HALF_TOPIC, is_sending_forbidden, is_system_group,
};
use super::reset::Kept;
use super::topic::queue_ids;
use crate::store::{self, CopyPlan, PhysicalOffset, PutError, QueueOffset};
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::body::pop::SetMessageRequestModeRequestBody;
use crate::wire::body::topic::TopicConfig;
use crate::wire::message::{MessageRecord, property_name};

mod journal;
mod lmq_offsets;
mod replacement;
mod unacknowledged;

pub(crate) use unacknowledged::{PopLedger, Unacknowledged};

/// Most snapshots of one broker.
pub(crate) const SNAPSHOTS_MAX: usize = 100;
/// Most messages in all snapshots together, unless there is only one; each takes 32 bytes of memory, and about 80 after a restore.
pub(crate) const MESSAGES_MAX: usize = 10_000_000;
/// How the topic of POP check points and acknowledgements begins.
pub(crate) const REVIVE_TOPIC_PREFIX: &str = "rmq_sys_REVIVE_LOG_";
/// How often a snapshot is taken while messages are deleted under it; the last attempt leaves those out.
const ATTEMPTS: usize = 3;
/// How many records before its decoding a record is prefetched. A large snapshot does not fit the processor's cache.
const PREFETCH_AHEAD: usize = 8;

/// What a broker held.
#[derive(Clone)]
pub struct Snapshot {
    /// When, milliseconds since 1970 on the broker's clock.
    pub taken_ms: i64,
    /// How far that clock was ahead of the machine's, milliseconds.
    pub skew_ms: i64,
    pub(crate) topics: Vec<Arc<TopicConfig>>,
    pub(crate) groups: Vec<Arc<SubscriptionGroupConfig>>,
    /// All messages in the order of the log, those that wait included. The queue offsets below refer to theirs.
    pub(crate) records: Vec<Bytes>,
    /// How far groups were: topic and group (`topic@group`), then the next queue offset by queue.
    pub(crate) progress: BTreeMap<String, BTreeMap<i32, i64>>,
    pub(crate) unacknowledged: Vec<Unacknowledged>,
    /// Which groups were set to pop or to pull a topic.
    pub(crate) request_modes: Vec<SetMessageRequestModeRequestBody>,
    /// Whether a restore removes all other request modes; a seed file only adds its own.
    pub(crate) has_all_request_modes: bool,
    /// Groups, each with a topic that it may not read.
    pub(crate) forbidden: Vec<(String, String)>,
    /// The users in force, configured ones included, for an export; or those of a seed file, which replace the stored users
    /// unless there are none.
    pub(crate) users: Vec<Arc<User>>,
    /// The stored users that a restore brings back; `None` for a seed file.
    pub(crate) stored_users: Option<Arc<Users>>,
    /// Filled by the first restore; `records` must not change after that.
    pub(crate) summary: OnceLock<RecordSummary>,
}

/// What every restore of a snapshot needs to know about its records.
#[derive(Clone)]
pub(crate) struct RecordSummary {
    plan: CopyPlan,
    /// Topics that have messages with a message group.
    ordered_topics: Vec<String>,
}

/// Says whether snapshots and exports hold a topic's messages: all but the broker's own logs.
pub(crate) fn holds_topic(topic: &str) -> bool {
    topic == TRANS_CHECK_MAX_TIME_TOPIC || topic != AUTO_CREATE_TOPIC && !is_sending_forbidden(topic)
}

/// Returns the topic that a message is in, or that a delayed or half message is meant for.
pub(crate) fn destination<'a>(record: &MessageRecord<'a>) -> &'a str {
    match record.topic {
        SCHEDULE_TOPIC | TIMER_TOPIC | TRANS_HALF_TOPIC => {
            record.property(property_name::REAL_TOPIC).unwrap_or(record.topic)
        }
        topic => topic,
    }
}

impl Snapshot {
    /// Returns how many messages it has, those that wait included.
    pub fn messages(&self) -> usize {
        self.records.len()
    }

    /// Returns the size of its records.
    fn bytes(&self) -> u64 {
        self.records.iter().map(|bytes| bytes.len() as u64).sum()
    }

    /// Returns its messages in the order of the log.
    pub(crate) fn decoded(&self) -> impl Iterator<Item = MessageRecord<'_>> {
        self.decoded_with_positions().map(|(_, record)| record)
    }

    fn summary(&self) -> &RecordSummary {
        self.summary.get_or_init(|| {
            let mut ordered = HashSet::new();
            let plan = CopyPlan::of(self.decoded_with_positions().inspect(|(_, record)| {
                if record.property(property_name::SHARDING_KEY).is_some() {
                    ordered.insert(destination(record));
                }
            }));
            RecordSummary { plan, ordered_topics: ordered.into_iter().map(str::to_owned).collect() }
        })
    }

    fn decoded_with_positions(&self) -> impl Iterator<Item = (usize, MessageRecord<'_>)> {
        self.records.iter().enumerate().filter_map(|(at, bytes)| {
            if let Some(later) = self.records.get(at + PREFETCH_AHEAD) {
                prefetch_fields(later);
            }
            Some((at, MessageRecord::decode(bytes).ok()?))
        })
    }
}

/// Prefetches what decoding a record reads: the fields before its body, and the topic and usual properties after it.
fn prefetch_fields(record: &[u8]) {
    const HEAD_BYTES: usize = 88;
    const TAIL_BYTES: usize = 192;
    crate::os::prefetch(&record[..record.len().min(HEAD_BYTES)]);
    crate::os::prefetch(&record[record.len().saturating_sub(TAIL_BYTES)..]);
}

/// A reset, restore or seed.
pub(crate) struct Replacement {
    /// The configuration that stays.
    pub(crate) kept: Vec<Kept>,
    /// The new state; `None` for an empty broker.
    pub(crate) snapshot: Option<Arc<Snapshot>>,
    /// How far the clock is ahead afterwards, unless it stays; the server moves it.
    pub(crate) skew_ms: Option<i64>,
    /// Topics whose queue offsets continue, because consumers read them.
    pub(crate) topics_in_use: HashSet<String>,
    /// Whether the data outlive the process. If not, nothing waits for the disk.
    pub(crate) is_durable: bool,
    /// Whether the former log may be deleted, because the data end with the process and it has no slave.
    pub(crate) frees_log: bool,
}

impl Replacement {
    /// Describes a durable replacement that leaves the clock alone.
    pub(crate) fn new(snapshot: Option<Arc<Snapshot>>, kept: Vec<Kept>) -> Self {
        Self {
            kept,
            snapshot,
            skew_ms: None,
            topics_in_use: HashSet::new(),
            is_durable: true,
            frees_log: false,
        }
    }
}

/// Why a snapshot was not brought back, or only in part.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// What there was cannot be forgotten.
    #[error(transparent)]
    Reset(#[from] store::Error),
    /// A message was refused; those before it are there.
    #[error("only {0} messages were restored: {1}")]
    Put(usize, PutError),
}

/// The snapshots of a broker, by name.
#[derive(Default)]
pub struct Snapshots {
    by_name: Mutex<BTreeMap<String, Arc<Snapshot>>>,
    /// Held while a snapshot is taken or the state is replaced; taken before every other lock of the broker.
    exclusive: Mutex<()>,
}

impl Snapshots {
    /// Keeps resets and restores waiting while the guard lives. Take it before any other lock of the broker.
    pub(super) fn exclude_restores(&self) -> parking_lot::MutexGuard<'_, ()> {
        self.exclusive.lock()
    }

    /// Keeps a snapshot under a name, instead of a former one; says whether there was room.
    pub fn keep(&self, name: &str, snapshot: Snapshot) -> bool {
        let mut all = self.by_name.lock();
        let others = || all.iter().filter(|(other, _)| *other != name).map(|(_, other)| other.messages());
        let (count, messages) = (others().count(), others().sum::<usize>() + snapshot.messages());
        let has_room = count == 0 || count < SNAPSHOTS_MAX && messages <= MESSAGES_MAX;
        if has_room {
            all.insert(name.to_owned(), Arc::new(snapshot));
        }
        has_room
    }

    pub(crate) fn clear(&self) {
        self.by_name.lock().clear();
    }

    /// Returns a snapshot.
    pub fn get(&self, name: &str) -> Option<Arc<Snapshot>> {
        self.by_name.lock().get(name).cloned()
    }

    /// Returns all of them with their names.
    pub fn all(&self) -> Vec<(String, Arc<Snapshot>)> {
        self.by_name.lock().iter().map(|(name, snapshot)| (name.clone(), snapshot.clone())).collect()
    }

    /// Drops a snapshot; says whether there was one.
    pub fn remove(&self, name: &str) -> bool {
        self.by_name.lock().remove(name).is_some()
    }
}

/// A part of a queue: topic, queue id and queue offsets.
type QueueRange = (String, i32, Range<i64>);

/// Where the messages of a snapshot are.
struct Cut {
    /// The end of the commit log; later messages are not part of the snapshot.
    end: i64,
    ranges: Vec<QueueRange>,
    /// Physical offsets of the undecided half messages.
    halves: Vec<i64>,
    pops: PopLedger,
}

impl Broker {
    /// Takes a snapshot, which has every message that was acknowledged before the call. Reads the store, and may wait for it.
    pub fn take_snapshot(&self) -> Snapshot {
        let _exclusive = self.snapshots.exclusive.lock();
        // Timers from before the start that are not read yet may have been delivered already.
        if self.timers.lock().progress(Some(0)).is_none() {
            self.timers.restore(&self.store, self.clock.now_ms());
        }
        let mut attempts = 1;
        loop {
            let (mut snapshot, cut) = self.cut();
            if self.read_messages(cut, &mut snapshot) {
                return snapshot;
            }
            if attempts == ATTEMPTS {
                tracing::warn!(
                    "the snapshot omits messages that are damaged or were deleted while it was taken"
                );
                return snapshot;
            }
            attempts += 1;
        }
    }

    /// Takes a snapshot of a master that has not started, and so has not loaded everything from its store.
    pub(crate) fn take_snapshot_before_start(&self) -> Snapshot {
        self.recover_lmq_offsets();
        self.load_transactions();
        self.take_snapshot()
    }

    /// Copies the tables and notes where the messages are. Only this step holds the broker's locks.
    fn cut(&self) -> (Snapshot, Cut) {
        let still = self.stand_still();
        // Offsets and acknowledgements are read first: whatever a consumer sent before it committed is then in the log.
        let progress = self.progress_of_consumers();
        let (revive_topic, unread) = self.pop.log.unread(self);
        let pops = PopLedger::with(self.pop.log.all_out());
        let end = self.store.max_physical_offset().0;
        if let Err(cause) = self.store.dispatch_all() {
            tracing::warn!(%cause, "the snapshot omits messages that are not on disk");
        }
        let mut topics = self.topics.all();
        topics.retain(|config| holds_topic(&config.topic_name));
        let mut ranges = Vec::new();
        topics.retain(|config| {
            let (topic, before) = (&config.topic_name, ranges.len());
            // Queues that were removed from the topic keep their messages.
            let removed = self.store.bounds_from(topic, queue_ids(config).end);
            let queues =
                (0..).zip(self.topic_bounds(config)).chain(removed).filter(|(_, it)| it.min < it.max);
            ranges.extend(queues.map(|(queue_id, it)| (topic.clone(), queue_id, it.min..it.max)));
            ranges.len() > before || !self.topics.is_system(topic)
        });
        for (queue_id, from) in (0..).zip(unread) {
            let (min, max) = self.queue_bounds(revive_topic, queue_id);
            ranges.push((revive_topic.to_owned(), queue_id, from.clamp(min.min(max), max)..max));
        }
        for backlog in self.schedule.waiting_after(&still.delays, &self.store) {
            let waiting = backlog.offsets().filter(|offset| !still.delays.is_skipped(backlog.level, *offset));
            add_runs(&mut ranges, SCHEDULE_TOPIC, backlog.level - 1, waiting);
        }
        add_runs(&mut ranges, TIMER_TOPIC, 0, still.timers.all_waiting(&self.store));
        let modes = self.pop.modes.snapshot().message_request_mode_map;
        let mut forbidden = Vec::new();
        for (group, topics) in self.groups.snapshot().forbidden_table {
            let topics = topics.into_keys().filter(|topic| self.groups.is_forbidden(&group, topic));
            forbidden.extend(topics.map(|topic| (group.clone(), topic)));
        }
        let snapshot = Snapshot {
            taken_ms: self.clock.now_ms(),
            skew_ms: self.clock.skew_ms(),
            topics,
            groups: self.groups.all(),
            records: Vec::new(),
            progress,
            unacknowledged: Vec::new(),
            request_modes: modes.into_values().flat_map(BTreeMap::into_values).collect(),
            has_all_request_modes: true,
            forbidden,
            users: self.acl().users().into_iter().map(|(user, _)| user).collect(),
            stored_users: Some(self.acl().stored().0),
            summary: OnceLock::new(),
        };
        (snapshot, Cut { end, ranges, halves: still.transactions.undecided(), pops })
    }

    /// Reads the messages of a cut into the snapshot; says whether they were all still there.
    fn read_messages(&self, cut: Cut, snapshot: &mut Snapshot) -> bool {
        let Cut { end, ranges, halves: mut positions, mut pops } = cut;
        for (topic, queue_id, range) in &ranges {
            let count = (range.end - range.start) as usize;
            let entries = self.store.queue_entries(topic, *queue_id, QueueOffset(range.start), count);
            let has_gaps = self.store.compacted_in(topic, *queue_id, range.clone()) > 0;
            let is_kept = |offset: i64| !has_gaps || !self.store.is_compacted_away(topic, *queue_id, offset);
            let kept = range.clone().zip(entries).filter(|(offset, _)| is_kept(*offset));
            positions.extend(kept.map(|(_, entry)| entry.physical_offset.0).filter(|at| *at < end));
        }
        positions.sort_unstable();
        let mut is_complete = true;
        snapshot.records.reserve_exact(positions.len());
        for at in positions {
            let Ok(Some(bytes)) = self.store.read_record(PhysicalOffset(at)) else {
                is_complete = false;
                continue;
            };
            let Ok(record) = MessageRecord::decode(&bytes) else { continue };
            let topic = destination(&record);
            if holds_topic(topic) {
                snapshot.records.push(self.store.without_deleted_lmqs(bytes));
            } else if topic.starts_with(REVIVE_TOPIC_PREFIX) {
                pops.add(&record);
            }
        }
        let groups: HashSet<&str> = snapshot.groups.iter().map(|config| &*config.group_name).collect();
        snapshot.unacknowledged = pops.finish();
        // The group of an LMQ exists without being listed.
        let exists = |group: &str| groups.contains(group) || crate::store::lmq::is_lmq(group);
        snapshot.unacknowledged.retain(|queue| holds_topic(&queue.topic) && exists(&queue.group));
        is_complete
            && ranges.iter().all(|(topic, queue_id, range)| {
                let (min, max) = self.queue_bounds(topic, *queue_id);
                range.is_empty() || min <= range.start && range.end <= max
            })
    }

    /// Returns how far groups are, without the system's own ones, whose progress is about its logs.
    fn progress_of_consumers(&self) -> BTreeMap<String, BTreeMap<i32, i64>> {
        let mut progress = self.offsets.snapshot().offset_table;
        progress.retain(|name, _| {
            let (topic, group) = name.split_once('@').unwrap_or_default();
            holds_topic(topic) && (!is_system_group(group) || group == TOOLS_CONSUMER_GROUP)
        });
        progress
    }
}

/// Adds ascending queue offsets as ranges.
fn add_runs(
    ranges: &mut Vec<QueueRange>,
    topic: &str,
    queue_id: i32,
    offsets: impl IntoIterator<Item = i64>,
) {
    for offset in offsets {
        match ranges.last_mut() {
            Some((last, id, run)) if (&**last, *id, run.end) == (topic, queue_id, offset) => run.end += 1,
            _ => ranges.push((topic.to_owned(), queue_id, offset..offset + 1)),
        }
    }
}
