//! Samples at which message each online group is in its queues, and since when, by a clock that advancing the server's does not move.

use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use parking_lot::Mutex;
use rmq_lite_protocol::extension::progress::GroupCondition;

use crate::broker::Broker;
use crate::broker::filter::Filter;
use crate::broker::filter::tag::TagFilter;
use crate::broker::lag::InvisibleMessages;
use crate::broker::name::normal_topic;
use crate::broker::pop::order::GroupQueue;
use crate::broker::priority::QueueOrder;
use crate::broker::topic::queue_ids;
use crate::store::{QueueBounds, QueueOffset};
use crate::wire::body::heartbeat::ConsumeType;
use crate::wire::body::topic::TopicConfig;

/// How long a group may be at one message, unless told. The clients report what they have consumed every five seconds, and a
/// consumer whose filter lets nothing pass moves on after twenty.
pub const PATIENCE: Duration = Duration::from_mins(1);

/// Time without progress after which a group's health is `stalled`: three of a client's commit intervals.
const STALLED_MS: i64 = 15_000;
/// Age at which the positions are sampled again on demand. Housekeeping does it sooner, unless very many groups are online.
const SAMPLE_AGE_MAX_MS: i64 = 6_000;
/// Most messages with unwanted tags that are skipped to find the one that a group is working on.
const SKIPPED_MAX: usize = 64;

/// Where groups are that have messages to consume.
#[derive(Default)]
pub(super) struct Records(Mutex<Arc<Sample>>);

#[derive(Default)]
pub(super) struct Sample {
    taken_ms: Option<i64>,
    /// By group, sorted by [`Stand::queue`].
    pub(super) stands: HashMap<String, Vec<Stand>>,
    /// How many of the queues are stalled, and how many are blocked.
    counts: (usize, usize),
}

impl Records {
    pub(super) fn clear(&self) {
        *self.0.lock() = Arc::default();
    }

    pub(super) fn latest(&self) -> Arc<Sample> {
        self.0.lock().clone()
    }

    /// Replaces the sample. A group that is at the same message as before keeps its time.
    fn replace(&self, mut stands: HashMap<String, Vec<Stand>>, now_ms: i64) {
        let mut sample = self.0.lock();
        for (group, stands) in &mut stands {
            stands.sort_by(|one, other| one.queue().cmp(&other.queue()));
            stands.dedup_by(|one, other| one.queue() == other.queue());
            let mut before = sample.stands.get(group).into_iter().flatten().peekable();
            for stand in stands {
                while before.next_if(|former| former.queue() < stand.queue()).is_some() {}
                if let Some(former) = before.next_if(|it| it.queue() == stand.queue() && it.at == stand.at) {
                    stand.since_ms = former.since_ms;
                }
            }
        }
        let count = |wanted| stands.values().flatten().filter(|it| it.condition(now_ms) == wanted).count();
        let counts = (count(GroupCondition::Stalled), count(GroupCondition::Blocked));
        *sample = Arc::new(Sample { taken_ms: Some(now_ms), stands, counts });
    }
}

/// Where a group is in a queue.
#[derive(Clone, Debug)]
pub(super) struct Stand {
    pub(super) topic: Arc<str>,
    pub(super) queue_id: i32,
    /// Queue offset of the first message that it has not consumed; `None` if it has never read the queue.
    pub(super) at: Option<i64>,
    /// How many messages wait, that one included.
    pub(super) waiting: i64,
    pub(super) since_ms: i64,
}

impl Stand {
    fn queue(&self) -> (&str, i32) {
        (&self.topic, self.queue_id)
    }

    fn of<'a>(&'a self, group: &'a str) -> GroupQueue<'a> {
        GroupQueue { group, topic: &self.topic, queue_id: self.queue_id }
    }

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
        let mut now: HashMap<String, Vec<Stand>> = HashMap::default();
        for group in self.consumers.push_groups() {
            self.prefetch_group(&group);
            let mut stands = Vec::new();
            for read in self.topics_read_by(&group) {
                self.sample_topic(&group, &read.config, &popped, since_ms, &mut stands);
            }
            now.insert(group, stands);
        }
        // An orderly pop does not hold its queue between two attempts, so a queue stays in the sample until it moves.
        let (held, before) = (self.pop.orders.blocked(self.clock.now_ms()), self.doctor.standstill.latest());
        let held =
            held.iter().map(|it| GroupQueue { group: &it.group, topic: &it.topic, queue_id: it.queue_id });
        let mut others: Vec<(GroupQueue<'_>, Option<&Stand>)> = held.map(|queue| (queue, None)).collect();
        for (group, stands) in before.stands.iter().filter(|(group, _)| !now.contains_key(*group)) {
            others.extend(stands.iter().map(|stand| (stand.of(group), Some(stand))));
        }
        for (queue @ GroupQueue { group, topic, queue_id }, former) in others {
            let is_polling = self.consumers.with_group(group, |online| {
                online.consume_type == ConsumeType::ConsumeActively
                    && online.subscriptions.contains_key(topic)
            });
            if is_polling == Some(true)
                && let Some((at, waiting)) =
                    self.standing(queue, self.narrow_filter(group, topic).as_deref(), &popped)
                && !self.waits_by_design(queue, &popped)
                && former.is_none_or(|former| former.at == at)
            {
                let stand = Stand { topic: topic.into(), queue_id, at, waiting, since_ms };
                now.entry(group.to_owned()).or_default().push(stand);
            }
        }
        self.doctor.standstill.replace(now, since_ms);
    }

    /// Adds the queues of a topic in which messages wait for a group.
    fn sample_topic(
        &self,
        group: &str,
        config: &TopicConfig,
        popped: &InvisibleMessages,
        since_ms: i64,
        stands: &mut Vec<Stand>,
    ) {
        let topic: Arc<str> = config.topic_name.as_str().into();
        let positions = self.offsets.positions(group, &topic, queue_ids(config).len());
        let may_be_exempt =
            self.is_bound_to(group, &topic) || self.has_priorities(normal_topic(&topic, group));
        let filter = self.narrow_filter(group, &topic);
        for (queue_id, (&bounds, position)) in (0..).zip(self.topic_bounds(config).iter().zip(&positions)) {
            let queue = GroupQueue { group, topic: &topic, queue_id };
            if let Some((at, waiting)) =
                self.standing_within(queue, filter.as_deref(), position.begun, bounds, popped)
                && !(may_be_exempt && self.waits_by_design(queue, popped))
            {
                stands.push(Stand { topic: topic.clone(), queue_id, at, waiting, since_ms });
            }
        }
    }

    /// Returns a group's filter, unless it lets every message pass.
    fn narrow_filter(&self, group: &str, topic: &str) -> Option<Arc<Filter>> {
        // The expression is usually in the processor's cache, and the compiled filter is not.
        if self.consumers.with_group(group, |online| online.expression(topic) == Some("*"))? {
            return None;
        }
        self.consumers.filter(group, topic).filter(|filter| !matches!(**filter, Filter::Tag(TagFilter::All)))
    }

    fn has_priorities(&self, topic: &str) -> bool {
        let order = self.topics.with(topic, |known| self.queue_order_of(&known.config, known.marks()));
        order == Some(QueueOrder::Priority)
    }

    /// Says whether a group is not expected to read a queue now: it is a lite group, or higher priorities come first.
    fn waits_by_design(
        &self,
        GroupQueue { group, topic, queue_id }: GroupQueue<'_>,
        popped: &InvisibleMessages,
    ) -> bool {
        if self.is_bound_to(group, topic) {
            return true;
        }
        let own = normal_topic(topic, group);
        let Some(config) = self.topics.get(own).filter(|_| self.has_priorities(own)) else {
            return false;
        };
        // Retries are read after all queues of the topic.
        let is_before = |other: &i32| {
            own != topic || if self.keys().priority_order_asc { *other > queue_id } else { *other < queue_id }
        };
        let has_backlog = |other| {
            let (min, max) = self.queue_bounds(own, other);
            self.offsets.begun(group, own, other).map_or(min, |next| next.0) < max
        };
        popped.of(group, topic, queue_id).is_none()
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

    /// Returns a function that gives the condition of a group in its worst queue.
    pub(super) fn worst_conditions(&self) -> impl Fn(&str) -> GroupCondition {
        self.note_standstill_if_old();
        let (sample, popped) = (self.doctor.standstill.latest(), std::cell::OnceCell::new());
        move |group| {
            let stands = sample.stands.get(group).filter(|_| sample.counts != (0, 0));
            let has_queue_that_is = |condition: &GroupCondition| {
                stands.into_iter().flatten().any(|stand| {
                    stand.condition(sample.taken_ms.unwrap_or_default()) == *condition
                        && self.is_still_at(group, stand, popped.get_or_init(|| self.pop.log.unanswered()))
                })
            };
            let worst =
                [GroupCondition::Blocked, GroupCondition::Stalled].into_iter().find(has_queue_that_is);
            worst.unwrap_or(GroupCondition::Working)
        }
    }

    /// Says whether a group is still at a sampled message, and does not just skip it because of its filter.
    pub(super) fn is_still_at(&self, group: &str, stand: &Stand, popped: &InvisibleMessages) -> bool {
        let filter = self.narrow_filter(group, &stand.topic);
        self.standing(stand.of(group), filter.as_deref(), popped).is_some_and(|(at, _)| at == stand.at)
            && filter.is_none_or(|filter| self.is_wanted(stand, &filter))
    }

    /// Says whether a filter lets the message pass at which a group is.
    fn is_wanted(&self, stand: &Stand, filter: &Filter) -> bool {
        let at = stand.at.unwrap_or_else(|| self.queue_bounds(&stand.topic, stand.queue_id).0);
        let entries = self.store.queue_entries(&stand.topic, stand.queue_id, QueueOffset(at), 1);
        entries.first().is_some_and(|entry| {
            filter.matches_code(entry.tags_code)
                && (!filter.needs_record()
                    || self
                        .record_at(entry.physical_offset.0)
                        .is_some_and(|record| filter.matches_record(&record)))
        })
    }

    /// Returns the first offset from `from` on whose tag passes a filter; `from` if there is none nearby.
    fn first_wanted(&self, queue: GroupQueue<'_>, filter: &Filter, from: i64) -> i64 {
        let entries = self.store.queue_entries(queue.topic, queue.queue_id, QueueOffset(from), SKIPPED_MAX);
        from + entries.iter().position(|entry| filter.matches_code(entry.tags_code)).unwrap_or(0) as i64
    }

    /// Returns at which message a group with this filter is, and how many wait; `None` if none does.
    fn standing(
        &self,
        queue: GroupQueue<'_>,
        filter: Option<&Filter>,
        popped: &InvisibleMessages,
    ) -> Option<(Option<i64>, i64)> {
        let begun = self.offsets.begun(queue.group, queue.topic, queue.queue_id).map(|next| next.0);
        self.standing_within(
            queue,
            filter,
            begun,
            self.store.queue_bounds(queue.topic, queue.queue_id),
            popped,
        )
    }

    /// As [`Broker::standing`], for a caller that has read the group's offset and the queue's bounds.
    fn standing_within(
        &self,
        queue: GroupQueue<'_>,
        filter: Option<&Filter>,
        begun: Option<i64>,
        QueueBounds { min, max, compacted }: QueueBounds,
        popped: &InvisibleMessages,
    ) -> Option<(Option<i64>, i64)> {
        let GroupQueue { group, topic, queue_id } = queue;
        let out = popped.of(group, topic, queue_id);
        let mut next = begun.unwrap_or(min).max(min);
        if compacted > 0 {
            next = self.store.skip_compacted(topic, queue_id, next);
        }
        if let Some(filter) = filter.filter(|_| begun.is_some() && next < max) {
            next = self.first_wanted(queue, filter, next);
        }
        let removed =
            if compacted > 0 { self.store.compacted_in(topic, queue_id, next.min(max)..max) } else { 0 };
        let waiting = (max - next).max(0) - removed + out.map_or(0, |out| out.messages);
        let first = out.map(|out| out.first).into_iter().chain(begun.map(|_| next)).min();
        (waiting > 0).then_some((first, waiting))
    }
}
