//! The state of a message for each consumer group. Waits, lists, timelines and the terminal all get it from here.
//!
//! Three things go in: the [ledger](crate::broker::event) of reads, the committed offsets, and the message's copies in the
//! group's retry and dead-letter topics. The latest copy decides. A message is consumed only if this process has handed it to
//! the group, it passed the group's filter, and the group then committed or acknowledged it without sending it back.

use std::sync::Arc;

use foldhash::HashMap;
use rmq_lite_admin::model::{ConsumptionState, DeadLetterState, DeadLetterStatus};
use serde::{Deserialize, Serialize, Serializer};

use super::copies::{Copies, RetryCopy};
use super::lite_position::{LitePosition, LitePositions};
use crate::broker::event::{LedgerEntry, ReadFilter, ReadOutcome};
use crate::broker::name::{
    DLQ_PREFIX, RETRY_PREFIX, SCHEDULE_TOPIC, TIMER_TOPIC, TRANS_CHECK_MAX_TIME_TOPIC, TRANS_HALF_TOPIC,
    is_system_group,
};
use crate::broker::retry::resent::ResentFinder;
use crate::broker::{Broker, transaction};
use crate::store::{PhysicalOffset, QueueOffset};
use crate::wire::body::heartbeat::MessageModel;
use crate::wire::fields::shorten;
use crate::wire::message::{MessageRecord, property_name};

mod backlog;

/// Most groups that are listed for one message.
const GROUPS_SHOWN_MAX: usize = 100;

/// The state of a message, from the best to the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum State {
    /// The group's subscription excluded it. That is intended as a rule, so it does not hide another group's state.
    Filtered,
    Consumed,
    /// The server cannot tell.
    Unknown,
    /// A consumer has it and has not reported a result.
    InFlight,
    /// The group has yet to receive it.
    #[default]
    Pending,
    /// The group's offset was moved past it, the group began after it, or compaction removed it.
    Skipped,
    /// It failed, and waits for a retry or is being retried.
    Retrying,
    /// It is in the group's dead-letter queue, or was dropped because the group has no retry queue.
    Dead,
    /// Its transaction was rolled back, so no group gets it.
    RolledBack,
}

impl State {
    /// Returns the value of a message's `state` key, which keeps the released names of three states.
    pub(crate) fn message_name(self) -> &'static str {
        match self {
            Self::Pending => "stored",
            Self::InFlight => "delivered",
            Self::Retrying => "retried",
            Self::Filtered => "filtered",
            Self::Consumed => "consumed",
            Self::Unknown => "unknown",
            Self::Skipped => "skipped",
            Self::Dead => "dead",
            Self::RolledBack => "rolled_back",
        }
    }

    /// Serializes [`State::message_name`].
    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    pub(crate) fn serialize_for_message<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.message_name())
    }

    fn consumption_state(self) -> ConsumptionState {
        match self {
            Self::Filtered => ConsumptionState::Filtered,
            Self::Consumed => ConsumptionState::Consumed,
            Self::Unknown => ConsumptionState::Unknown,
            Self::InFlight => ConsumptionState::InFlight,
            Self::Pending => ConsumptionState::Pending,
            Self::Skipped => ConsumptionState::Skipped,
            Self::Retrying => ConsumptionState::Retrying,
            Self::Dead => ConsumptionState::Dead,
            Self::RolledBack => ConsumptionState::RolledBack,
        }
    }

    /// Returns the state for a group of which only the committed offset is known, as on a remote cluster.
    pub(crate) fn from_offsets(committed: Option<i64>, queue_offset: i64) -> Self {
        if committed.is_some_and(|next| next > queue_offset) { Self::Unknown } else { Self::Pending }
    }
}

/// The state of a message for one group.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct GroupState {
    #[serde(serialize_with = "serialize_name")]
    pub(crate) group: Arc<str>,
    pub(crate) state: State,
    /// Whether the group's application has had it, whatever came of that.
    #[serde(skip)]
    was_delivered: bool,
    #[serde(skip)]
    has_failed: bool,
    /// The filter of the read that decided the state.
    #[serde(skip)]
    filter: ReadFilter,
    /// Only for a lite group.
    #[serde(skip)]
    lite: Option<LitePosition>,
    /// Whether compaction removed the message before the group read it.
    #[serde(skip)]
    is_replaced: bool,
}

fn serialize_name<S: Serializer>(name: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(name)
}

impl GroupState {
    pub(crate) fn new(group: Arc<str>, state: State) -> Self {
        let has_failed = matches!(state, State::Retrying | State::Dead);
        Self {
            group,
            state,
            was_delivered: has_failed,
            has_failed,
            filter: ReadFilter::All,
            lite: None,
            is_replaced: false,
        }
    }

    /// Explains a state that a test is unlikely to expect.
    pub(crate) fn explanation(&self, broker: &Broker, record: &MessageRecord<'_>) -> Option<String> {
        let group = &self.group;
        let lite_topic = || shorten(record.property(property_name::LITE_TOPIC).unwrap_or_default());
        Some(match (self.state, &self.filter) {
            (State::Filtered, _) if self.lite == Some(LitePosition::Outside) => {
                format!("\"{group}\" is a lite group, but the message is in no lite topic")
            }
            (State::Pending, _) if self.lite == Some(LitePosition::Unsubscribed) => {
                format!("no consumer of group \"{group}\" subscribes to lite topic {:?}", lite_topic())
            }
            (State::Skipped, _) if self.is_replaced => {
                format!(
                    "compaction removed it before group \"{group}\" read it, because a newer message has its key"
                )
            }
            (State::Skipped, _) if self.lite.is_some() => {
                format!(
                    "lite topic {:?} has expired, or the offset of group \"{group}\" was moved past it",
                    lite_topic()
                )
            }
            (State::Filtered, ReadFilter::Tags(tags)) => {
                let tag = record.property(property_name::TAGS);
                let tag = tag.map_or_else(|| "no tag".to_owned(), |tag| format!("tag {:?}", shorten(tag)));
                format!("group \"{group}\" subscribed to {:?}, but the message has {tag}", shorten(tags))
            }
            (State::Filtered, ReadFilter::Sql(sql, _)) => {
                format!("the message does not match the filter {:?} of group \"{group}\"", shorten(sql))
            }
            (State::Filtered, ReadFilter::Member(_, tags)) => format!(
                "the consumers of group \"{group}\" have different subscriptions, and the message does not match all of \
                 them; the one that read its queue subscribed to {:?}",
                shorten(tags)
            ),
            (State::Filtered, ReadFilter::DroppedByClient) => {
                format!("the message does not match the filter of `rmq-lite consume` for group \"{group}\"")
            }
            (State::Skipped, _) if broker.has_broadcast(group, record.topic, record.queue_id) => format!(
                "the broadcasting consumer of group \"{group}\" started or moved past it, perhaps to offsets that it saved in \
                 an earlier test; use a new group or instance name, and CONSUME_FROM_FIRST_OFFSET"
            ),
            (State::Skipped, _) => {
                format!("the offset of group \"{group}\" was reset past it, or the group started after it")
            }
            (State::Unknown, _) if self.was_delivered => {
                format!(
                    "group \"{group}\" received it, but broadcasting consumers do not report their progress"
                )
            }
            (State::Unknown, _) => format!(
                "the offset of group \"{group}\" is past it, but the server has no record of a delivery: \
                 that history is from before a restart or restore, on another broker, or evicted"
            ),
            (State::Retrying, _) => format!("group \"{group}\" failed to consume it and will retry"),
            (State::Dead, _) => format!("group \"{group}\" failed to consume it, and has no retries left"),
            _ => return None,
        })
    }
}

/// The states of one message.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct MessageStates {
    /// The state for the requested group, or else the worst state of any group. `stored` means pending, `delivered` in flight,
    /// and `retried` retrying.
    #[serde(serialize_with = "State::serialize_for_message")]
    pub(crate) state: State,
    /// The state for each consumer group that reads the topic, worst first; at most 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) groups: Option<Vec<GroupState>>,
    /// Only for a record in a dead-letter queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) dead_letter: Option<DeadLetterState>,
}

impl MessageStates {
    pub(crate) fn of_groups(mut groups: Vec<GroupState>) -> Self {
        groups.sort_by(|one, other| other.state.cmp(&one.state).then_with(|| one.group.cmp(&other.group)));
        Self {
            state: groups.first().map_or(State::Pending, |worst| worst.state),
            groups: Some(groups),
            dead_letter: None,
        }
    }

    /// Drops the groups that a response has no room for.
    pub(crate) fn shortened(mut self) -> Self {
        if let Some(groups) = &mut self.groups {
            groups.truncate(GROUPS_SHOWN_MAX);
        }
        self
    }

    /// Says whether a group has passed the message without a record of how.
    pub(super) fn lacks_history(&self) -> bool {
        self.groups.iter().flatten().any(|group| group.state == State::Unknown && !group.was_delivered)
    }

    /// Returns the groups that have the message retrying or dead.
    pub(crate) fn failing_groups(&self) -> impl Iterator<Item = &str> {
        let failing =
            self.groups.iter().flatten().filter(|it| matches!(it.state, State::Retrying | State::Dead));
        failing.map(|it| &*it.group)
    }

    /// Says whether a group has yet to finish the message, or none has read it.
    pub(crate) fn is_unfinished(&self) -> bool {
        let states = self.groups.iter().flatten().map(|group| group.state);
        states.chain([self.state]).any(|it| matches!(it, State::Pending | State::InFlight | State::Retrying))
    }

    /// Says whether the message has reached a goal, with any of its groups.
    pub(crate) fn reaches(&self, goal: Goal) -> bool {
        let mut groups = self.groups.iter().flatten();
        let state = match goal {
            Goal::Stored => return true,
            Goal::Delivered => return groups.any(|group| group.was_delivered),
            Goal::Retried => return groups.any(|group| group.has_failed),
            // One group's success must not hide another one's failure.
            Goal::Consumed if self.state >= State::Retrying => return false,
            Goal::Consumed => State::Consumed,
            Goal::Dead => State::Dead,
            Goal::RolledBack => State::RolledBack,
            Goal::Pending => State::Pending,
            Goal::InFlight => State::InFlight,
            Goal::Retrying => State::Retrying,
            Goal::Filtered => State::Filtered,
            Goal::Skipped => State::Skipped,
            Goal::Unknown => State::Unknown,
        };
        self.state == state || groups.any(|group| group.state == state)
    }
}

/// A state to wait for. `stored` (the default), `delivered` and `retried` stay true once reached; the others are current states.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "AwaitedState"))]
#[serde(rename_all = "snake_case")]
pub(crate) enum Goal {
    #[default]
    Stored,
    Delivered,
    Retried,
    Consumed,
    Dead,
    RolledBack,
    Pending,
    InFlight,
    Retrying,
    Filtered,
    Skipped,
    Unknown,
}

/// Computes the states of messages. It caches the groups and topics that it finds, so each batch of messages gets a new one.
pub(crate) struct StateReader<'a> {
    broker: &'a Broker,
    /// The only group to consider.
    group: Option<Arc<str>>,
    copies: Copies<'a>,
    resent: ResentFinder<'a>,
    lite: LitePositions<'a>,
    /// The groups of each topic.
    readers: HashMap<String, Arc<[Arc<str>]>>,
    presence: HashMap<Arc<str>, Presence>,
    /// By topic and queue, where the backlog of each of the `readers` starts.
    backlogs: HashMap<(String, i32), Vec<i64>>,
    /// Whether other brokers may have served reads of this broker's messages.
    has_other_readers: bool,
}

/// The part of a group's membership that decides the state of a pulled message.
#[derive(Clone, Copy)]
struct Presence {
    broadcasts: bool,
    is_online: bool,
    /// Whether it had consumers and has none now.
    has_left: bool,
}

impl<'a> StateReader<'a> {
    /// Prepares to compute states for one group, or for every group that reads a message's topic.
    pub(crate) fn new(broker: &'a Broker, group: Option<&str>) -> Self {
        Self {
            broker,
            group: group.map(Arc::from),
            copies: Copies::new(broker, group),
            resent: ResentFinder::new(broker, PhysicalOffset(0)),
            lite: LitePositions::new(broker),
            readers: HashMap::default(),
            presence: HashMap::default(),
            backlogs: HashMap::default(),
            has_other_readers: broker.member().is_some()
                || broker.is_slave()
                || broker.keys().slave_read_enable,
        }
    }

    /// Returns the states of a stored message. Reads the store, and may wait for it.
    pub(crate) fn states(&mut self, record: &MessageRecord<'_>) -> MessageStates {
        let dead_letter =
            record.topic.strip_prefix(DLQ_PREFIX).map(|owner| self.of_dead_letter(record, owner));
        MessageStates { dead_letter, ..self.group_states(record) }
    }

    fn of_dead_letter(&mut self, letter: &MessageRecord<'_>, owner: &str) -> DeadLetterState {
        let (topic, queue_id, offset) = (letter.topic, letter.queue_id, letter.queue_offset);
        let bytes = self.resent.copy_of(letter);
        let copy = bytes.as_ref().and_then(|bytes| MessageRecord::decode(bytes).ok());
        let is_open = offset >= self.broker.dead_letter_marks(topic, queue_id).first_open.0;
        let mut state = DeadLetterState::new(copy.as_ref(), is_open);
        if let Some(copy) = &copy {
            let groups = self.group_states(copy).groups.unwrap_or_default();
            let listed = groups.iter().find(|it| *it.group == *owner).map(|it| it.state);
            // A long list leaves out groups for which the copy is pending.
            let mut is_left_out = || {
                self.readers(copy.topic).iter().any(|it| **it == *owner)
                    && !self.has_unsubscribed(owner, copy.topic)
            };
            let unlisted = (groups.len() >= GROUPS_SHOWN_MAX && is_left_out()).then_some(State::Pending);
            state.resent_state = listed.or(unlisted).map(State::consumption_state);
        } else if self.broker.is_known_as_resent(topic, queue_id, offset) {
            // The copy is not in the index yet.
            state.status = DeadLetterStatus::Resent;
        }
        let readers = self.readers(topic);
        let consumer = readers.iter().find(|group| self.as_read(letter, group).0.state == State::Consumed);
        DeadLetterState { consumed_by: consumer.map(ToString::to_string), ..state }
    }

    /// Says whether a group has consumed a dead letter from its queue, or has passed it without a record of how.
    pub(super) fn is_taken_from_dlq(&mut self, letter: &MessageRecord<'_>) -> bool {
        self.readers(letter.topic).iter().any(|group| {
            let read = self.as_read(letter, group).0;
            read.state == State::Consumed || read.state == State::Unknown && !read.was_delivered
        })
    }

    /// Returns the states without [`MessageStates::dead_letter`].
    pub(super) fn group_states(&mut self, record: &MessageRecord<'_>) -> MessageStates {
        let without_groups = |state| MessageStates { state, groups: Some(Vec::new()), dead_letter: None };
        match record.topic {
            TRANS_HALF_TOPIC => return without_groups(self.of_half_message(record)),
            SCHEDULE_TOPIC | TIMER_TOPIC | TRANS_CHECK_MAX_TIME_TOPIC => {
                return without_groups(State::Pending);
            }
            _ => {}
        }
        let copies = self.copies.latest(record, &[]);
        let states = self.with_copies(record, &copies);
        // A client stores a copy before it commits, so a copy that the first query missed is there now.
        let consumed = states.groups.iter().flatten().filter(|group| group.state == State::Consumed);
        let consumed: Vec<&str> = consumed.map(|it| &*it.group).collect();
        if !consumed.is_empty() {
            let newer = self.copies.latest(record, &consumed);
            if newer != copies {
                return self.with_copies(record, &newer);
            }
        }
        states
    }

    fn of_half_message(&self, record: &MessageRecord<'_>) -> State {
        let topic = record.property(property_name::REAL_TOPIC).unwrap_or_default();
        if transaction::undecided(self.broker, topic, &record.message_id()).is_some() {
            return State::Pending;
        }
        // Each transaction check stores another copy, and the decision names only one of them.
        let copies = self.broker.records_with_id(TRANS_HALF_TOPIC, &record.message_id());
        let copies = copies.iter().filter_map(|bytes| MessageRecord::decode(bytes).ok());
        let offsets = copies.map(|copy| copy.physical_offset).chain([record.physical_offset]);
        let decisions = offsets.map(|half| match self.broker.events.is_rolled_back(half) {
            Some(true) => State::RolledBack,
            Some(false) => State::Pending,
            None => State::Unknown,
        });
        decisions.max().unwrap_or_default()
    }

    fn with_copies(&mut self, record: &MessageRecord<'_>, copies: &[RetryCopy]) -> MessageStates {
        let readers = self.shown_readers(record);
        let others = copies.iter().map(|copy| &copy.group).filter(|group| !readers.contains(group));
        let states = readers.iter().chain(others).map(|group| {
            let copy = copies.iter().find(|copy| copy.group == *group);
            self.of_group(record, group, copy)
        });
        let mut states: Vec<GroupState> = states.collect();
        if self.group.is_none() {
            states.retain(|it| it.state != State::Pending || !self.has_unsubscribed(&it.group, record.topic));
            // A lite group reads only some of its parent's messages.
            states.retain(|it| {
                it.was_delivered
                    || !matches!(it.lite, Some(LitePosition::Outside | LitePosition::Unsubscribed))
            });
        }
        MessageStates::of_groups(states)
    }

    fn of_group(
        &mut self,
        record: &MessageRecord<'_>,
        group: &Arc<str>,
        copy: Option<&RetryCopy>,
    ) -> GroupState {
        let (own, entry) = self.of_record(record, group);
        let Some(copy) = copy else { return own };
        let Ok(copied) = MessageRecord::decode(&copy.bytes) else { return own };
        let mut latest = self.of_record(&copied, group).0;
        if copy.is_ambiguous {
            latest.state = State::Unknown;
        }
        // After a backward offset reset the group gets the message itself again, whatever became of its earlier copies.
        let is_superseded = copied.physical_offset < entry.rewound_at
            && latest.state != State::Retrying
            && !matches!(own.state, State::Skipped | State::Filtered | State::Unknown);
        let latest = if is_superseded { own } else { GroupState { was_delivered: true, ..latest } };
        GroupState { has_failed: true, ..latest }
    }

    /// Returns the state of one record, without regard to its copies.
    fn of_record(&mut self, record: &MessageRecord<'_>, group: &Arc<str>) -> (GroupState, LedgerEntry) {
        let (read, entry) = self.as_read(record, group);
        if record.topic.strip_prefix(DLQ_PREFIX) == Some(&**group) {
            return (
                GroupState { filter: read.filter, ..GroupState::new(group.clone(), State::Dead) },
                entry,
            );
        }
        (read, entry)
    }

    /// Does the same, but takes a group's own dead-letter queue for a topic like any other.
    fn as_read(&mut self, record: &MessageRecord<'_>, group: &Arc<str>) -> (GroupState, LedgerEntry) {
        let (topic, queue_id, offset) = (record.topic, record.queue_id, record.queue_offset);
        // Read before the ledger, which has every delivery that the offset has passed.
        let committed = self.broker.offsets.query(group, topic, queue_id);
        let lite = self.lite.of(group, record);
        let mut entry = self.broker.events.entry(group, record);
        let is_delivered =
            entry.outcome.is_some_and(|outcome| !matches!(outcome, ReadOutcome::Skipped { .. }));
        entry.outcome = lite.map_or(entry.outcome, |position| position.current(entry.outcome));
        let admitted = entry.filter.admits(record);
        let mut state = match (entry.outcome, admitted) {
            _ if [SCHEDULE_TOPIC, TIMER_TOPIC].contains(&topic) => State::Retrying,
            (_, None) => State::Unknown,
            (_, Some(false)) => State::Filtered,
            (Some(ReadOutcome::Failed { dead: true }), _) => State::Dead,
            (Some(ReadOutcome::Failed { dead: false }), _) => State::Retrying,
            // The client has moved its own offset back.
            (Some(ReadOutcome::Committed), _) if entry.is_uncommitted => State::Pending,
            (Some(ReadOutcome::Skipped { .. }), _) if entry.is_uncommitted && lite.is_none() => {
                State::Pending
            }
            (Some(ReadOutcome::Skipped { .. }), _) => State::Skipped,
            (Some(ReadOutcome::Committed | ReadOutcome::Acknowledged), _) => State::Consumed,
            (Some(ReadOutcome::Popped), _) if entry.is_repeated => State::Retrying,
            (Some(ReadOutcome::Popped), _) => State::InFlight,
            (Some(ReadOutcome::Pulled), _) => match self.presence(group) {
                Presence { broadcasts: true, .. } => State::Unknown,
                Presence { has_left: true, .. } => State::Pending,
                _ => State::InFlight,
            },
            (None, _) if lite == Some(LitePosition::Outside) => State::Filtered,
            (None, _) => {
                // A new group that has pulled and not committed yet has passed everything before its first pull.
                let mut next = committed.or_else(|| self.broker.offsets.begun(group, topic, queue_id));
                if next.is_none() && !self.presence(group).is_online {
                    next = self.broker.offsets.once_begun(group, topic, queue_id);
                }
                let is_recorded = !entry.is_evicted
                    && !self.has_other_readers
                    && self.broker.events.has_observed(record.physical_offset);
                let by_offsets = match lite {
                    Some(LitePosition::Past) => State::Unknown,
                    Some(_) => State::Pending,
                    None => State::from_offsets(next.map(|QueueOffset(next)| next), offset),
                };
                match by_offsets {
                    State::Unknown if is_recorded => State::Skipped,
                    state => state,
                }
            }
        };
        let is_replaced = (state == State::Pending || state == State::Skipped && entry.outcome.is_none())
            && self.broker.store.is_compacted_away(topic, queue_id, offset);
        if is_replaced {
            state = State::Skipped;
        }
        let is_retry = topic.starts_with(RETRY_PREFIX) && record.reconsume_times > 0;
        if is_retry && matches!(state, State::Pending | State::InFlight) {
            state = State::Retrying;
        }
        let mut found = GroupState::new(group.clone(), state);
        found.was_delivered |= admitted == Some(true) && is_delivered;
        found.has_failed |= is_retry || entry.is_repeated;
        (found.filter, found.lite, found.is_replaced) = (entry.filter.clone(), lite, is_replaced);
        (found, entry)
    }

    /// Returns the groups of applications that read a topic or have done so.
    fn readers(&mut self, topic: &str) -> Arc<[Arc<str>]> {
        if let Some(known) = self.readers.get(topic) {
            return known.clone();
        }
        let broker = self.broker;
        let readers: Arc<[Arc<str>]> = if let Some(group) = &self.group {
            Arc::from([group.clone()])
        } else {
            let named = broker.groups_of_topic(topic).map(Arc::from);
            let owner = topic.strip_prefix(DLQ_PREFIX).map(Arc::from);
            let mut all: Vec<Arc<str>> = named.chain(broker.events.readers(topic)).chain(owner).collect();
            // Each source is sorted already, so this only merges them.
            all.sort();
            all.dedup();
            all.into_iter().filter(|group| !is_system_group(group)).collect()
        };
        self.readers.insert(topic.to_owned(), readers.clone());
        readers
    }

    /// Says whether a group is online and subscribes only to other topics, so that its offsets in this one are stale.
    fn has_unsubscribed(&self, group: &str, topic: &str) -> bool {
        let reads_others = self.broker.consumers.with_group(group, |online| {
            !online.subscriptions.is_empty() && online.expression(topic).is_none()
        });
        reads_others == Some(true) && !topic.starts_with(RETRY_PREFIX)
    }

    fn presence(&mut self, group: &Arc<str>) -> Presence {
        let broker = self.broker;
        *self.presence.entry(group.clone()).or_insert_with(|| {
            let online = broker.consumers.with_group(group, |online| online.message_model);
            let former = || broker.consumers.lately(group, broker.clock.liveness_ms());
            let model = online.or_else(|| former().map(|former| former.message_model));
            Presence {
                broadcasts: model == Some(MessageModel::Broadcasting),
                is_online: online.is_some(),
                has_left: online.is_none() && model.is_some(),
            }
        })
    }
}
