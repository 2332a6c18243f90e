//! What clients were given and have not answered: messages to consume, and questions about half messages.
//!
//! Used when the clock is moved forward, because an answer decides what is due next, such as a retry; [`Answers`] waits
//! for them. A push consumer reports what it has consumed with its next pull, which it does not send while the last one
//! is held; so held pulls are answered empty until the client has reported. Consumers that pull on demand, keep
//! their offsets themselves or have lost their connections are not waited for.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rmq_lite_protocol::lite::split_lmq_name;
use serde::{Deserialize, Serialize};

use super::Broker;
use super::lag::InvisibleMessages;
use super::name::RETRY_PREFIX;
use super::pop::order::GroupQueue;
use super::pop::retries::OrderedRetries;
use super::topic::perm;
use crate::collect::CollectTree as _;

/// How long consumers may make no progress before they are no longer waited for.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// The same for producers that were asked about a half message, which they only have to look up.
const CHECK_SILENCE_MAX: Duration = Duration::from_secs(1);
/// Most rounds of waiting for messages that follow from answers, because clients may send others all the time.
const ROUNDS_MAX: usize = 10;
/// First and longest pause before held pulls are answered once more.
const PAUSES: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(100));

/// Counts the deliveries and checks that were due since the broker started.
#[derive(Debug, Default)]
pub(crate) struct Due {
    delivered: AtomicU64,
    checked: AtomicU64,
}

impl Due {
    /// Counts a message that was delivered, for the first time or again.
    pub(crate) fn delivered(&self) {
        self.delivered.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a producer that was asked about a half message.
    pub(crate) fn checked(&self) {
        self.checked.fetch_add(1, Ordering::Relaxed);
    }
}

/// Messages of a topic that a group has not responded to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Unanswered {
    /// The group.
    pub group: String,
    /// The topic, which may be the group's retry topic.
    pub topic: String,
    /// The number of messages.
    pub messages: i64,
}

/// A queue that a group reads.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Place {
    group: String,
    topic: String,
    queue_id: i32,
}

/// The unanswered messages of one queue.
struct Open {
    place: Place,
    /// One past the last message that counts; later ones do not.
    until: i64,
    messages: i64,
    /// Queue offset of the first one.
    first: i64,
}

/// Waits for the clients of one broker.
pub struct Answers {
    broker: Arc<Broker>,
    /// Queues whose consumers stopped for too long, and at which message. They are waited for again once they go on.
    silent: HashMap<Place, i64>,
    silent_checks: usize,
}

impl Answers {
    /// Makes a wait for the clients of a broker, none of which counts as silent yet.
    pub fn of(broker: Arc<Broker>) -> Self {
        Self { broker, silent: HashMap::new(), silent_checks: 0 }
    }

    /// Waits until clients have answered what they have or can get now, and what follows at once: a message that a
    /// producer commits when asked, or one that a consumer sends on. Gives up on clients that stop for too long.
    pub async fn come(&mut self) {
        for _ in 0..ROUNDS_MAX {
            if !self.come_once().await {
                return;
            }
        }
    }

    /// Waits for answers to what is open at this moment; says whether something was open and all of it is answered.
    async fn come_once(&mut self) -> bool {
        let broker = &self.broker;
        let mut open = broker.open();
        let (mut heard_ns, mut least, mut pause) = (broker.clock.elapsed_ns(), i64::MAX, PAUSES.0);
        loop {
            open.retain(|open| {
                self.silent.get(&open.place) != Some(&open.first) && !broker.is_absent(&open.place.group)
            });
            let checks = broker.open_checks();
            self.silent_checks = self.silent_checks.min(checks);
            let left = open.iter().map(|open| open.messages).sum::<i64>() + checks as i64;
            if left == self.silent_checks as i64 || broker.is_stopping() {
                return least < i64::MAX && !broker.is_stopping();
            }
            let silence_ns = broker.clock.elapsed_ns() - heard_ns;
            let silence_max = if open.is_empty() { CHECK_SILENCE_MAX } else { SILENCE_MAX };
            if left < least {
                (heard_ns, least, pause) = (broker.clock.elapsed_ns(), left, PAUSES.0);
            } else if silence_ns > silence_max.as_nanos() as u64 {
                self.silent.extend(open.into_iter().map(|open| (open.place, open.first)));
                self.silent_checks = checks;
                return false;
            }
            for topic in open.iter().map(|open| &*open.place.topic).collect_tree::<BTreeSet<_>>() {
                broker.hold.wake_topic(topic);
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSES.1);
            let popped = broker.pop.log.unanswered_of(&open.iter().map(|open| &*open.place.group).collect());
            let retries = OrderedRetries::of(broker);
            let still = |open: Open| broker.open_at(open.place, open.until, &popped, &retries);
            open = open.into_iter().filter_map(still).collect();
        }
    }
}

impl Broker {
    /// Returns how many due messages were delivered and how many producers were asked, since the start.
    pub fn done_when_due(&self) -> (u64, u64) {
        (self.due.delivered.load(Ordering::Relaxed), self.due.checked.load(Ordering::Relaxed))
    }

    /// Returns what clients have or can get now and have not answered: messages, and the number of half messages that
    /// producers were asked about.
    pub fn unanswered(&self) -> (Vec<Unanswered>, usize) {
        let mut messages: Vec<Unanswered> = Vec::new();
        for Open { place: Place { group, topic, .. }, messages: count, .. } in self.open() {
            let topic = split_lmq_name(&topic).map_or(&*topic, |(parent, _)| parent).to_owned();
            match messages.last_mut().filter(|last| last.group == group && last.topic == topic) {
                Some(last) => last.messages += count,
                None => messages.push(Unanswered { group, topic, messages: count }),
            }
        }
        (messages, self.open_checks())
    }

    fn open(&self) -> Vec<Open> {
        let groups = self.consumers.push_groups();
        let popped = self.pop.log.unanswered_of(&groups.iter().map(String::as_str).collect());
        let (retries, mut open) = (OrderedRetries::of(self), Vec::new());
        // A consumer whose reads are rejected has nothing to respond to.
        let may_read = |group: &String| {
            self.keys().broker_permission & perm::READ != 0
                && self.groups.with(group, |it| it.consume_enable) != Some(false)
        };
        for group in groups.into_iter().filter(may_read) {
            for read in self.topics_read_by(&group).iter().filter(|it| it.config.perm & perm::READ != 0) {
                let topic = &read.config.topic_name;
                open.extend((0..read.config.read_queue_nums).filter_map(|queue_id| {
                    let until = self.store.max_offset_in_queue(topic, queue_id).0;
                    let place = Place { group: group.clone(), topic: topic.clone(), queue_id };
                    self.open_at(place, until, &popped, &retries)
                }));
            }
            open.extend(self.active_lite_topics(&group).iter().filter_map(|lmq| {
                let place = Place { group: group.clone(), topic: lmq.to_string(), queue_id: 0 };
                self.open_at(place, self.store.max_offset_in_queue(lmq, 0).0, &popped, &retries)
            }));
        }
        open
    }

    /// Returns the unanswered messages of a queue before `until`; `None` if there are none.
    fn open_at(
        &self,
        place: Place,
        until: i64,
        popped: &InvisibleMessages,
        retries: &OrderedRetries,
    ) -> Option<Open> {
        let Place { group, topic, queue_id } = &place;
        if split_lmq_name(topic).is_some() {
            let first = self.first_unanswered_lite(group, topic).filter(|first| *first < until)?;
            return Some(Open { place, until, messages: until - first, first });
        }
        // What fails first can be due again before its consumer has asked for retries, which it reads from the first one on.
        let unasked = if topic.starts_with(RETRY_PREFIX) { 0 } else { until };
        let next = self.offsets.begun(group, topic, *queue_id).map_or(unasked, |next| next.0);
        let next = next.max(self.store.min_offset_in_queue(topic, *queue_id).0);
        if retries.has(GroupQueue { topic, group, queue_id: *queue_id }, next) {
            // The consumer has reported a failure, and gets nothing of this queue before the retry.
            return None;
        }
        let out = popped.of(group, topic, *queue_id);
        let messages = (until - next).max(0) + out.map_or(0, |out| out.messages);
        let first = out.map_or(next, |out| out.first.min(next));
        (messages > 0).then_some(Open { place, until, messages, first })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::tests::kit::Kit;
    use crate::store::QueueOffset;

    /// A retry is waited for although its consumer has not asked for any yet.
    #[tokio::test]
    async fn first_retries_count() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        client.join("c", "g", "%RETRY%g").await;
        kit.broker.topics.create_internal("%RETRY%g", 1, perm::READ | perm::WRITE, false);
        kit.put("%RETRY%g", 0, &["one"], "");
        let wanted = Unanswered { group: "g".to_owned(), topic: "%RETRY%g".to_owned(), messages: 1 };
        assert_eq!(kit.broker.unanswered(), (vec![wanted], 0));
    }

    #[tokio::test]
    async fn a_disabled_group_is_not_waited_for() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        client.join("c", "g", "T").await;
        kit.broker.topics.create_internal("T", 1, perm::READ | perm::WRITE, false);
        kit.put("T", 0, &["one"], "");
        kit.broker.offsets.commit("g", "T", 0, QueueOffset(0));
        assert_eq!(kit.broker.unanswered().0.len(), 1);
        let mut config = (*kit.broker.groups.get("g").unwrap()).clone();
        config.consume_enable = false;
        kit.broker.groups.update(config).unwrap();
        assert_eq!(kit.broker.unanswered(), (vec![], 0));
    }

    /// A consumer that makes no progress is waited for once, and reported; it is waited for again after it has gone on.
    #[tokio::test]
    async fn silence_ends_the_wait() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        client.join("c", "g", "T").await;
        kit.broker.topics.create_internal("T", 1, perm::READ | perm::WRITE, false);
        kit.put("T", 0, &["one", "two"], "");
        let mut answers = Answers::of(kit.broker.clone());
        // From here on the clock advances by itself whenever nothing else happens.
        tokio::time::pause();
        let mut waits = async || {
            let before = tokio::time::Instant::now();
            answers.come().await;
            before.elapsed() >= SILENCE_MAX
        };
        let commit = |offset| kit.broker.offsets.commit("g", "T", 0, QueueOffset(offset));
        assert!(!waits().await, "it has asked for nothing yet");
        for offset in 0..2 {
            commit(offset);
            assert_eq!([waits().await, waits().await], [true, false], "{offset}");
            let wanted = Unanswered { group: "g".to_owned(), topic: "T".to_owned(), messages: 2 - offset };
            assert_eq!(kit.broker.unanswered(), (vec![wanted], 0));
        }
        commit(2);
        assert!(!waits().await);
        assert_eq!(kit.broker.unanswered(), (vec![], 0));
    }
}
