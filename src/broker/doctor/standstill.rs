//! Queues in which messages wait for a group that is online and does not move.
//!
//! Housekeeping notes at which message each group is and since when, by a clock that a journey does not move. Which of three
//! things holds a queue up is found out when somebody asks: no member reads it, an orderly consumer does not get past a
//! message, or another one has it for too long.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use parking_lot::Mutex;
use rmq_lite_protocol::extension::progress::GroupCondition;
use serde_json::json;

use super::{Look, Symptom, queues_of, subject};
use crate::broker::Broker;
use crate::broker::event::What;
use crate::broker::filter::Filter;
use crate::broker::filter::tag::TagFilter;
use crate::broker::lag::InvisibleMessages;
use crate::broker::name::normal_topic;
use crate::broker::priority::QueueOrder;
use crate::broker::topic::queue_ids;
use crate::escape::shell_word;
use crate::store::{QueueBounds, QueueOffset};
use crate::wire::body::heartbeat::ConsumeType;
use crate::wire::body::topic::TopicConfig;
use crate::wire::message::MessageRecord;
use rmq_lite_text::{CodedText, coded};

/// How long a group may be at one message, unless told. The clients report what they have consumed every five seconds, and a
/// consumer whose filter lets nothing pass moves on after twenty.
pub const PATIENCE: Duration = Duration::from_mins(1);

/// Most queues whose standstill is explained in one look.
const LOOKED_AT_MAX: usize = 200;

/// Time without progress after which a group's health is `stalled`: three of a client's commit intervals.
const STALLED_MS: i64 = 15_000;
/// Age at which the positions are sampled again on demand. Housekeeping does it sooner, unless very many groups are online.
const SAMPLE_AGE_MAX_MS: i64 = 6_000;
/// Most messages with unwanted tags that are skipped to find the one that a group is working on.
const SKIPPED_MAX: usize = 64;

/// Where groups are that have messages to consume.
#[derive(Default)]
pub(super) struct Records(Mutex<Sample>);

#[derive(Default)]
struct Sample {
    taken_ms: Option<i64>,
    stands: Arc<HashMap<Place, Stand>>,
    /// How many of the queues are stalled, and how many are blocked.
    counts: (usize, usize),
}

impl Records {
    pub(super) fn clear(&self) {
        *self.0.lock() = Sample::default();
    }
}

/// A queue as one group sees it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Place {
    group: String,
    topic: String,
    queue_id: i32,
}

/// Where a group is in a queue.
#[derive(Clone, Copy, Debug)]
struct Stand {
    /// Queue offset of the first message that it has not consumed; `None` if it has never read the queue.
    at: Option<i64>,
    /// How many messages wait, that one included.
    waiting: i64,
    since_ms: i64,
}

impl Stand {
    fn condition(&self, now_ms: i64) -> GroupCondition {
        match now_ms - self.since_ms {
            ms if ms >= PATIENCE.as_millis() as i64 => GroupCondition::Blocked,
            ms if ms >= STALLED_MS => GroupCondition::Stalled,
            _ => GroupCondition::Working,
        }
    }
}

impl Broker {
    /// Samples the positions of push consumers, and of other consumers that pop in order.
    pub(super) fn note_standstill(&self) {
        let (since_ms, popped) = (self.clock.liveness_ms(), self.pop.log.unanswered());
        let mut now = HashMap::default();
        let stand_in = |place: &Place| {
            let (at, waiting) = self.standing(place, &popped)?;
            (!self.waits_by_design(place, &popped)).then_some(Stand { at, waiting, since_ms })
        };
        for group in self.consumers.push_groups() {
            for read in self.topics_read_by(&group) {
                self.sample_topic(&group, &read.config, &popped, since_ms, &mut now);
            }
        }
        // An orderly pop does not hold its queue between two attempts, so a queue stays in the sample until it moves.
        let held = self.pop.orders.blocked(self.clock.now_ms()).into_iter();
        let mut others: Vec<(Place, Option<Stand>)> = held
            .map(|queue| (Place { group: queue.group, topic: queue.topic, queue_id: queue.queue_id }, None))
            .collect();
        let sample = self.doctor.standstill.0.lock();
        let missing = sample.stands.iter().filter(|(place, _)| !now.contains_key(*place));
        others.extend(missing.map(|(place, stand)| (place.clone(), Some(*stand))));
        drop(sample);
        for (place, former) in others {
            let is_polling = self.consumers.with_group(&place.group, |group| {
                group.consume_type == ConsumeType::ConsumeActively
                    && group.subscriptions.contains_key(&place.topic)
            });
            if is_polling == Some(true)
                && let Some(stand) = stand_in(&place)
                && former.is_none_or(|former| former.at == stand.at)
            {
                now.insert(place, stand);
            }
        }
        let mut sample = self.doctor.standstill.0.lock();
        for (place, stand) in &mut now {
            if let Some(former) = sample.stands.get(place).filter(|former| former.at == stand.at) {
                stand.since_ms = former.since_ms;
            }
        }
        let count = |wanted| now.values().filter(|stand| stand.condition(since_ms) == wanted).count();
        let counts = (count(GroupCondition::Stalled), count(GroupCondition::Blocked));
        *sample = Sample { taken_ms: Some(since_ms), stands: Arc::new(now), counts };
    }

    /// Adds the queues of a topic in which messages wait for a group.
    fn sample_topic(
        &self,
        group: &str,
        config: &TopicConfig,
        popped: &InvisibleMessages,
        since_ms: i64,
        stands: &mut HashMap<Place, Stand>,
    ) {
        let topic = &*config.topic_name;
        let positions = self.offsets.positions(group, topic, queue_ids(config).len());
        let may_be_exempt = self.is_bound_to(group, topic) || self.has_priorities(normal_topic(topic, group));
        for (queue_id, (bounds, position)) in (0..).zip(self.topic_bounds(config).into_iter().zip(positions))
        {
            let place = Place { group: group.to_owned(), topic: topic.to_owned(), queue_id };
            if let Some((at, waiting)) = self.standing_within(&place, position.begun, bounds, popped)
                && !(may_be_exempt && self.waits_by_design(&place, popped))
            {
                stands.insert(place, Stand { at, waiting, since_ms });
            }
        }
    }

    fn has_priorities(&self, topic: &str) -> bool {
        let order = self.topics.with(topic, |known| self.queue_order_of(&known.config, known.marks()));
        order == Some(QueueOrder::Priority)
    }

    /// Says whether a group is not expected to read a queue now: it is a lite group, or higher priorities come first.
    fn waits_by_design(&self, Place { group, topic, queue_id }: &Place, popped: &InvisibleMessages) -> bool {
        if self.is_bound_to(group, topic) {
            return true;
        }
        let own = normal_topic(topic, group);
        let Some(config) = self.topics.get(own).filter(|_| self.has_priorities(own)) else {
            return false;
        };
        // Retries are read after all queues of the topic.
        let is_before = |other: &i32| {
            own != topic || if self.keys().priority_order_asc { other > queue_id } else { other < queue_id }
        };
        let has_backlog = |other| {
            let (min, max) = self.queue_bounds(own, other);
            self.offsets.begun(group, own, other).map_or(min, |next| next.0) < max
        };
        popped.of(group, topic, *queue_id).is_none()
            && queue_ids(&config).filter(is_before).any(has_backlog)
            && self.has_popping_member(group)
    }

    /// Samples the positions unless housekeeping has just done so.
    pub(super) fn note_standstill_if_old(&self) {
        let taken_ms = self.doctor.standstill.0.lock().taken_ms;
        if !self.is_slave() && taken_ms.is_none_or(|ms| self.clock.liveness_ms() - ms >= SAMPLE_AGE_MAX_MS) {
            self.note_standstill();
        }
    }

    /// Returns a value that changes when a queue becomes stalled or blocked, which no counter shows.
    pub(crate) fn standstill_version(&self) -> (usize, usize) {
        self.doctor.standstill.0.lock().counts
    }

    /// Returns the groups that are stalled or blocked in some queue.
    pub(super) fn stalled_groups(&self) -> HashMap<String, GroupCondition> {
        self.note_standstill_if_old();
        let sample = self.doctor.standstill.0.lock();
        let (taken_ms, stands) = (sample.taken_ms.unwrap_or_default(), sample.stands.clone());
        let mut groups = HashMap::default();
        if sample.counts == (0, 0) {
            return groups;
        }
        drop(sample);
        let popped = self.pop.log.unanswered();
        for (place, stand) in stands.iter().filter(|(_, stand)| stand.since_ms <= taken_ms - STALLED_MS) {
            let condition = stand.condition(taken_ms);
            if groups.get(&place.group).is_none_or(|known| *known < condition)
                && self.is_still_at(place, stand.at, &popped)
            {
                groups.insert(place.group.clone(), condition);
            }
        }
        groups
    }

    /// Says whether a group is still at a sampled message, and does not just skip it because of its filter.
    fn is_still_at(&self, place: &Place, at: Option<i64>, popped: &InvisibleMessages) -> bool {
        self.standing(place, popped).is_some_and(|(now_at, _)| now_at == at) && is_wanted(self, place, at)
    }

    /// Returns the first offset from `from` on whose tag the group subscribes to; `from` if there is none nearby.
    fn first_wanted(&self, place: &Place, from: i64) -> i64 {
        let filter = self.consumers.filter(&place.group, &place.topic);
        let Some(filter) = filter.filter(|filter| !matches!(**filter, Filter::Tag(TagFilter::All))) else {
            return from;
        };
        let entries = self.store.queue_entries(&place.topic, place.queue_id, QueueOffset(from), SKIPPED_MAX);
        from + entries.iter().position(|entry| filter.matches_code(entry.tags_code)).unwrap_or(0) as i64
    }

    /// Returns at which message a group is, and how many wait; `None` if none does.
    fn standing(&self, place: &Place, popped: &InvisibleMessages) -> Option<(Option<i64>, i64)> {
        let Place { group, topic, queue_id } = place;
        let begun = self.offsets.begun(group, topic, *queue_id).map(|next| next.0);
        let (min, max) = self.queue_bounds(topic, *queue_id);
        let bounds = QueueBounds { min, max, compacted: self.store.compacted_in(topic, *queue_id, min..max) };
        self.standing_within(place, begun, bounds, popped)
    }

    /// As [`Broker::standing`], for a caller that has read the group's offset and the queue's bounds.
    fn standing_within(
        &self,
        place: &Place,
        begun: Option<i64>,
        QueueBounds { min, max, compacted }: QueueBounds,
        popped: &InvisibleMessages,
    ) -> Option<(Option<i64>, i64)> {
        let Place { group, topic, queue_id } = place;
        let out = popped.of(group, topic, *queue_id);
        let mut next = begun.unwrap_or(min).max(min);
        if compacted > 0 {
            next = self.store.skip_compacted(topic, *queue_id, next);
        }
        if begun.is_some() && next < max {
            next = self.first_wanted(place, next);
        }
        let removed =
            if compacted > 0 { self.store.compacted_in(topic, *queue_id, next.min(max)..max) } else { 0 };
        let waiting = (max - next).max(0) - removed + out.map_or(0, |out| out.messages);
        let first = out.map(|out| out.first).into_iter().chain(begun.map(|_| next)).min();
        (waiting > 0).then_some((first, waiting))
    }
}

/// What holds a queue up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    /// No member reads the queue.
    Unread,
    /// An orderly consumer has it locked.
    Locked,
    /// A consumer has the message.
    Held,
}

/// A queue that is held up.
struct Stuck {
    place: Place,
    stand: Stand,
    /// The client that has the queue or the message, if it is known.
    client: Option<String>,
}

/// Returns the queues that this holds up.
fn stuck(look: &Look<'_>, wanted: Cause) -> Vec<Stuck> {
    let broker = look.broker;
    let latest_ms = broker.clock.liveness_ms() - look.patience.as_millis() as i64;
    let old: Vec<(Place, Stand)> = {
        let sample = broker.doctor.standstill.0.lock();
        let old = sample.stands.iter().filter(|(_, stand)| stand.since_ms <= latest_ms);
        old.take(LOOKED_AT_MAX).map(|(place, stand)| (place.clone(), *stand)).collect()
    };
    if old.is_empty() {
        return Vec::new();
    }
    let (popped, locks, events) =
        (broker.pop.log.unanswered(), broker.queue_locks(), broker.events.snapshot());
    let judge = |(place, stand): (Place, Stand)| {
        if !broker.is_still_at(&place, stand.at, &popped) {
            return None;
        }
        let Place { group, topic, queue_id } = &place;
        let owner = locks
            .iter()
            .find(|lock| lock.group == *group && lock.topic == *topic && lock.queue_id == *queue_id);
        let receiver = |at: i64| {
            let latest = events.all().rfind(|(event, names)| {
                event.what == What::Delivered
                    && event.queue_id == *queue_id
                    && (event.from..event.to).contains(&at)
                    && *names.group == **group
                    && *names.topic == **topic
            });
            latest.map(|(_, names)| names.client.to_string())
        };
        let receiver = stand.at.and_then(receiver);
        // The event may be too old to be known.
        let is_given_out = receiver.is_some()
            || stand.at.is_some_and(|at| {
                let pulled = broker.offsets.last_pulled(group, topic, *queue_id);
                pulled.is_some_and(|end| end.0 > at)
                    || popped.of(group, topic, *queue_id).is_some_and(|out| out.first == at)
            });
        let (cause, client) = match owner.map(|lock| &lock.client_id) {
            // An orderly pop whose client is no longer known.
            Some(None) => (Cause::Held, receiver),
            _ if !is_given_out => (Cause::Unread, None),
            Some(Some(client)) => (Cause::Locked, Some(client.clone())),
            None => (Cause::Held, receiver),
        };
        (cause == wanted).then_some(Stuck { place, stand, client })
    };
    old.into_iter().filter_map(judge).collect()
}

/// Says whether a group's filter lets the message pass at which it is.
fn is_wanted(broker: &Broker, place: &Place, at: Option<i64>) -> bool {
    let Some(filter) = broker.consumers.filter(&place.group, &place.topic) else { return true };
    let at = at.unwrap_or_else(|| broker.queue_bounds(&place.topic, place.queue_id).0);
    let entries = broker.store.queue_entries(&place.topic, place.queue_id, QueueOffset(at), 1);
    entries.first().is_some_and(|entry| {
        filter.matches_code(entry.tags_code)
            && (!filter.needs_record()
                || broker
                    .store
                    .read_record(entry.physical_offset)
                    .ok()
                    .flatten()
                    .is_some_and(|record| filter.matches_record(&record)))
    })
}

/// Makes one finding for each group and topic of the queues that this holds up.
fn found(
    look: &Look<'_>,
    wanted: Cause,
    say: impl Fn(&Stuck, &CodedText, i64) -> (CodedText, CodedText),
) -> Vec<Symptom> {
    let now_ms = look.broker.clock.liveness_ms();
    let mut by_topic: BTreeMap<(String, String), Vec<Stuck>> = BTreeMap::new();
    for stuck in stuck(look, wanted) {
        let Place { group, topic, .. } = &stuck.place;
        by_topic.entry((group.clone(), topic.clone())).or_default().push(stuck);
    }
    let of_topic = |((group, topic), mut stuck): ((String, String), Vec<Stuck>)| {
        stuck.sort_by_key(|stuck| stuck.place.queue_id);
        let oldest = stuck.iter().min_by_key(|stuck| stuck.stand.since_ms)?;
        let seconds = (now_ms - oldest.stand.since_ms) / 1_000;
        let ids: Vec<i32> = stuck.iter().map(|stuck| stuck.place.queue_id).collect();
        let queues = queues_of(&topic, &ids);
        let (detail, remedy) = say(oldest, &queues, seconds);
        let evidence: Vec<_> = stuck
            .iter()
            .map(|Stuck { place, stand, client, .. }| {
                let message = stand.at.and_then(|at| message_id(look, place, at));
                json!({
                    "queue_id": place.queue_id, "at": stand.at, "waiting": stand.waiting, "client": client, "message": message,
                })
            })
            .collect();
        Some(Symptom {
            subject: subject::group_and_topic(&group, &topic),
            detail,
            remedy,
            evidence: json!({"group": group, "topic": topic, "seconds": seconds, "queues": evidence}),
        })
    };
    by_topic.into_iter().filter_map(of_topic).collect()
}

fn message_id(look: &Look<'_>, place: &Place, offset: i64) -> Option<String> {
    let entry =
        look.broker.store.queue_entries(&place.topic, place.queue_id, QueueOffset(offset), 1).pop()?;
    let bytes = look.record(&entry)?;
    let record = MessageRecord::decode(&bytes).ok()?;
    Some(record.message_id())
}

/// Queues with messages that no member of an online group reads.
pub(super) fn queue_without_consumer(look: &Look<'_>) -> Vec<Symptom> {
    found(look, Cause::Unread, |stuck, queues, seconds| {
        let group = &stuck.place.group;
        let members =
            look.broker.consumers.with_group(group, |group| group.members.len()).unwrap_or_default();
        (
            coded!(
                "queue-without-consumer",
                "no consumer in group \"{group}\" ({members} online) has read {queues} for {seconds} s",
                group,
                queues,
                seconds,
                members
            ),
            coded!(
                "remedy-check-members",
                "check that every consumer subscribes to the topic and that none is suspended; restarting \
                 them triggers a rebalance"
            ),
        )
    })
}

/// Queues in which an orderly consumer tries one message again and again.
pub(super) fn ordered_queue_blocked(look: &Look<'_>) -> Vec<Symptom> {
    found(look, Cause::Locked, |stuck, queues, seconds| {
        let (client, at) = (stuck.client.as_deref().unwrap_or_default(), stuck.stand.at.unwrap_or_default());
        (
            coded!(
                "ordered-queue-blocked",
                "orderly consumer \"{client}\" in group \"{group}\" has been blocked at offset {offset} \
                 in {queues} for {seconds} s; {waiting}",
                client,
                group = stuck.place.group,
                offset = at,
                queues,
                seconds,
                waiting = waits(stuck.stand.waiting)
            ),
            coded!(
                "remedy-unblock-ordered-queue",
                "an orderly consumer retries a failing message until it succeeds: fix the listener, or \
                 set maxReconsumeTimes so that the message moves to the dead-letter queue"
            ),
        )
    })
}

/// Queues in which a consumer has one message for too long.
pub(super) fn consumer_stands_still(look: &Look<'_>) -> Vec<Symptom> {
    found(look, Cause::Held, |stuck, queues, seconds| {
        let (group, at) = (&stuck.place.group, stuck.stand.at.unwrap_or_default());
        let client = match &stuck.client {
            Some(client) => coded!("client-named", "consumer \"{client}\"", client),
            None => coded!("client-unknown", "a consumer"),
        };
        (
            coded!(
                "consumer-stands-still",
                "{client} in group \"{group}\" has been stuck at offset {offset} in {queues} for \
                 {seconds} s; {waiting}",
                client,
                group,
                offset = at,
                queues,
                seconds,
                waiting = waits(stuck.stand.waiting)
            ),
            coded!(
                "remedy-check-thread-stacks",
                "check its thread stacks with `mqadmin consumerStatus -g {group} -s`; a message that is \
                 not consumed in time is redelivered",
                group = shell_word(group)
            ),
        )
    })
}

fn waits(count: i64) -> CodedText {
    if count == 1 {
        coded!("one-message-waiting", "1 message is pending")
    } else {
        coded!("messages-waiting", "{count} messages are pending", count)
    }
}
