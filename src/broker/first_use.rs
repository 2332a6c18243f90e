//! Topics that are created when a client first asks for them ("first sight").
//!
//! The NameServer in the same process says who asks ([`Requester`]). A client gets a provisional topic unless it is known to
//! check whether the topic exists. That one is refused; if it then subscribes after all, its heartbeat creates the topic. The
//! recent requests are kept, so that the doctor can report where the server had to guess. Apache has no counterpart.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rmq_lite_text::suggest::edit_distance_within;
use tokio::sync::Notify;

use super::Broker;
use super::name::{self, DLQ_PREFIX, RETRY_PREFIX};
use super::strict::{Convenience, Conveniences};
use crate::clock::Clock;
use crate::namesrv::{FirstSight, Requester};
use crate::remoting::{Peer, Protocol};
use crate::wire::body::topic::TopicConfig;
use crate::wire::code::request;
use crate::wire::command::Request;
use crate::wire::header::client::NotifyConsumerIdsChangedRequestHeader;

/// Queues of a topic that first sight creates: as many as a default producer's auto-create would give.
const QUEUES: i32 = 4;
/// Most topics whose requests are remembered, and most consumers that wait for a rebalance.
const LOOKUPS_MAX: usize = 2_000;
/// How long a request is remembered unless the doctor reports it; longer than a topic stays provisional.
const LOOKUP_MS: i64 = 90_000;
/// Time in which a starting client repeats its route request, subscribes or sends, even on a busy machine.
const STARTUP_MS: i64 = 5_000;
/// When a refused consumer is told to rebalance, after its heartbeat. It may get its route at any time in between.
const REBALANCES_MS: [i64; 4] = [100, 400, 1_500, 4_000];
const REBALANCE_TICK: Duration = Duration::from_millis(50);

/// The recent route requests for missing topics. The locks are leaves.
pub(super) struct FirstUse {
    clock: Clock,
    conveniences: Arc<Conveniences>,
    lookups: Mutex<HashMap<String, Lookup>>,
    rebalances: Mutex<Vec<Rebalance>>,
    has_rebalances: Notify,
}

#[derive(Default)]
struct Lookup {
    latest_ms: i64,
    /// Whether a client was given the topic before it existed.
    is_offered: bool,
    /// Whether a consumer or a gRPC client needs it; these cannot create it on Apache.
    is_needed: bool,
    guess: Option<Guess>,
    refusal: Option<Refusal>,
}

/// An offer to a client that may only have checked whether the topic exists.
struct Guess {
    peer: u64,
    at_ms: i64,
    /// Whether another connection asked before the topic was used.
    has_other_client: bool,
    /// Whether the topic was used, but probably not by that client.
    is_used: bool,
}

/// The latest request that was answered with "does not exist".
struct Refusal {
    peer: u64,
    at_ms: i64,
    /// When that connection got the route.
    answered_ms: Option<i64>,
    /// The group whose heartbeat created the topic.
    subscriber: Option<String>,
}

struct Rebalance {
    peer: Arc<Peer>,
    group: String,
    since_ms: i64,
    /// How many of [`REBALANCES_MS`] were sent.
    sent: usize,
}

impl Lookup {
    fn is_ambiguous(&self, now_ms: i64) -> bool {
        self.guess.as_ref().is_some_and(|guess| guess.is_used || now_ms - guess.at_ms > STARTUP_MS)
    }

    fn is_reported(&self, now_ms: i64) -> bool {
        self.is_ambiguous(now_ms) || self.late_subscriber(now_ms).is_some()
    }

    fn late_subscriber(&self, now_ms: i64) -> Option<&String> {
        let Refusal { at_ms, answered_ms, subscriber, .. } = self.refusal.as_ref()?;
        subscriber.as_ref().filter(|_| answered_ms.unwrap_or(now_ms) - at_ms > STARTUP_MS)
    }
}

impl FirstUse {
    pub(super) fn new(clock: Clock, conveniences: Arc<Conveniences>) -> Self {
        Self {
            clock,
            conveniences,
            lookups: Mutex::default(),
            rebalances: Mutex::default(),
            has_rebalances: Notify::new(),
        }
    }

    /// Changes the entry of a topic. In a full table, a new one replaces the oldest, preferably one that the doctor does not report.
    fn note(&self, topic: &str, change: &dyn Fn(&mut Lookup)) {
        let (mut lookups, now_ms) = (self.lookups.lock(), self.clock.liveness_ms());
        if lookups.len() >= LOOKUPS_MAX
            && !lookups.contains_key(topic)
            && let Some((oldest, _)) =
                lookups.iter().min_by_key(|(_, lookup)| (lookup.is_reported(now_ms), lookup.latest_ms))
        {
            let oldest = oldest.clone();
            lookups.remove(&oldest);
        }
        let lookup = lookups.entry(topic.to_owned()).or_default();
        lookup.latest_ms = now_ms;
        change(lookup);
    }

    /// Records that a client's use has created a topic.
    pub(super) fn topic_created(&self, config: &TopicConfig) {
        let (topic, now_ms) = (&config.topic_name, self.clock.liveness_ms());
        let is_needed = self.lookups.lock().get_mut(topic).is_some_and(|lookup| {
            lookup.guess.take_if(|guess| !guess.has_other_client && now_ms - guess.at_ms <= STARTUP_MS);
            if let Some(guess) = &mut lookup.guess {
                guess.is_used = true;
            }
            lookup.is_needed
        });
        let convenience = match is_needed {
            _ if topic.starts_with(RETRY_PREFIX) => return,
            _ if topic.starts_with(DLQ_PREFIX) => Convenience::DlqOnFirstUse,
            true => Convenience::TopicOnFirstUse,
            false => Convenience::TopicAutoCreation,
        };
        self.conveniences.allows(convenience, topic, &config.write_queue_nums.to_string());
    }

    /// Notes that a connection has got the route of a topic.
    pub(super) fn answered(&self, topic: &str, peer: &Peer) {
        let mut lookups = self.lookups.lock();
        if topic.starts_with(RETRY_PREFIX) {
            // It is a consumer, so its earlier requests were no checks.
            for lookup in lookups.values_mut() {
                lookup.guess.take_if(|guess| guess.peer == peer.id());
            }
        }
        let refusal = lookups.get_mut(topic).and_then(|lookup| lookup.refusal.as_mut());
        if let Some(refusal) = refusal.filter(|refusal| refusal.peer == peer.id()) {
            refusal.answered_ms.get_or_insert_with(|| self.clock.liveness_ms());
        }
    }

    /// Forgets old requests, except those that the doctor reports; they may fill half of the table.
    pub(super) fn expire(&self) {
        let (now_ms, mut reported) = (self.clock.liveness_ms(), 0);
        self.lookups.lock().retain(|_, lookup| {
            let is_reported = lookup.is_reported(now_ms);
            reported += usize::from(is_reported);
            now_ms - lookup.latest_ms < LOOKUP_MS || is_reported && reported <= LOOKUPS_MAX / 2
        });
    }

    pub(super) fn clear(&self) {
        self.lookups.lock().clear();
    }

    /// Tells refused consumers to rebalance. A Java consumer that gets a route after its first rebalance would otherwise
    /// wait for 20 s.
    pub(super) async fn run(self: Arc<Self>) {
        loop {
            self.has_rebalances.notified().await;
            while self.send_due_rebalances() {
                tokio::time::sleep(REBALANCE_TICK).await;
            }
        }
    }

    /// Returns whether any are left.
    fn send_due_rebalances(&self) -> bool {
        let (mut rebalances, now_ms) = (self.rebalances.lock(), self.clock.liveness_ms());
        rebalances.retain_mut(|it| {
            if now_ms - it.since_ms >= REBALANCES_MS[it.sent] {
                let header =
                    NotifyConsumerIdsChangedRequestHeader { consumer_group: it.group.as_str().into() };
                it.peer.oneway(Request::new(request::NOTIFY_CONSUMER_IDS_CHANGED, &header));
                it.sent += 1;
            }
            it.sent < REBALANCES_MS.len()
        });
        !rebalances.is_empty()
    }
}

impl Broker {
    /// Answers a route request for a topic that the NameServer does not know.
    pub(super) fn offer_topic(&self, topic: &str, peer: &Peer, requester: Requester) -> Option<FirstSight> {
        if crate::store::lmq::is_lmq(topic) {
            return None;
        }
        let (keys, is_dlq) = (self.keys(), topic.starts_with(DLQ_PREFIX));
        if !(keys.auto_create_topic_enable || is_dlq) || self.is_stopping() || self.has_lost_lease() {
            return None;
        }
        if self.has_strict_topics() {
            if !topic.starts_with(RETRY_PREFIX) && !is_dlq {
                self.log_near_miss(topic, peer);
            }
            return None;
        }
        let is_grpc = peer.protocol() == Protocol::Grpc;
        let (first_use, at_ms, peer) = (&self.first_use, self.clock.liveness_ms(), peer.id());
        let config = match self.real_topic(topic) {
            // Its registration is on the way.
            Some(config) => config,
            None if topic.starts_with(RETRY_PREFIX) => self.provisional_topic(topic)?,
            None if requester == Requester::Checker => {
                name::validate_kept_topic(topic).ok()?;
                first_use.note(topic, &|lookup| {
                    lookup.refusal = Some(Refusal { peer, at_ms, answered_ms: None, subscriber: None });
                    if let Some(guess) = &mut lookup.guess {
                        guess.has_other_client = true;
                    }
                });
                return None;
            }
            None => {
                let config = self.provisional_topic(topic)?;
                first_use.note(topic, &|lookup| {
                    match &mut lookup.guess {
                        Some(guess) => guess.has_other_client |= guess.peer != peer,
                        None if requester == Requester::Unknown && !lookup.is_offered => {
                            lookup.guess =
                                Some(Guess { peer, at_ms, has_other_client: false, is_used: false });
                        }
                        None => {}
                    }
                    lookup.is_offered = true;
                    lookup.is_needed |= is_grpc;
                });
                config
            }
        };
        Some(FirstSight {
            broker_name: keys.broker_name.clone(),
            broker_addr: self.address().registered(),
            config: TopicConfig::clone(&config),
        })
    }

    fn provisional_topic(&self, topic: &str) -> Option<Arc<TopicConfig>> {
        let queue_nums = match topic.strip_prefix(RETRY_PREFIX) {
            Some(group) => self.groups.get(group).map_or(1, |config| config.retry_queue_nums.max(1)),
            None => QUEUES.min(self.keys().default_topic_queue_nums),
        };
        self.topics.provisional(topic, queue_nums)
    }

    /// Creates a topic for its first gRPC message, unless topics are strict or automatic creation is off.
    pub(crate) fn create_topic_for_send(&self, topic: &str, queue_nums: i32) -> Option<Arc<TopicConfig>> {
        if self.has_strict_topics() {
            return None;
        }
        name::validate_topic(topic).ok()?;
        self.first_use.note(topic, &|lookup| lookup.is_needed = true);
        self.topics.create_in_send(name::AUTO_CREATE_TOPIC, topic, queue_nums)
    }

    /// Creates the topic of a subscription if a client has asked for it. `is_new` says that the consumer has just joined.
    pub(super) fn topic_subscribed(&self, group: &str, topic: &str, peer: &Arc<Peer>, is_new: bool) {
        let (first_use, now_ms) = (&self.first_use, self.clock.liveness_ms());
        let refused_ms = first_use.lookups.lock().get_mut(topic).and_then(|lookup| {
            // The only client that asked was this consumer.
            lookup.guess.take_if(|it| !it.is_used && !it.has_other_client && now_ms - it.at_ms <= STARTUP_MS);
            Some(lookup.refusal.as_ref()?.at_ms)
        });
        if let Some(refused_ms) = refused_ms.filter(|_| !self.is_slave()) {
            if self.topics.get(topic).is_none() && self.provisional_topic(topic).is_some() {
                first_use.note(topic, &|lookup| {
                    if let Some(refusal) = &mut lookup.refusal {
                        refusal.subscriber = Some(group.to_owned());
                    }
                });
            }
            let mut rebalances = first_use.rebalances.lock();
            let is_known = |it: &Rebalance| it.peer.id() == peer.id() && it.group == group;
            let is_due = is_new && now_ms - refused_ms <= STARTUP_MS && peer.protocol() == Protocol::Remoting;
            if is_due && rebalances.len() < LOOKUPS_MAX && !rebalances.iter().any(is_known) {
                rebalances.push(Rebalance {
                    peer: peer.clone(),
                    group: group.to_owned(),
                    since_ms: now_ms,
                    sent: 0,
                });
                first_use.has_rebalances.notify_one();
            }
        }
        if self.topics.is_provisional(topic) {
            first_use.note(topic, &|lookup| lookup.is_needed = true);
            self.topics.confirm(topic);
        }
    }

    /// Returns the topics that were offered to a client that may only have checked whether they exist, sorted.
    pub(super) fn ambiguous_lookups(&self) -> Vec<String> {
        let now_ms = self.clock.liveness_ms();
        let mut topics: Vec<_> = {
            let lookups = self.first_use.lookups.lock();
            let ambiguous = lookups.iter().filter(|(_, lookup)| lookup.is_ambiguous(now_ms));
            ambiguous
                .map(|(topic, it)| (topic.clone(), it.guess.as_ref().is_some_and(|it| it.is_used)))
                .collect()
        };
        // A topic that exists and was not created by its use was created by an administrator after all.
        topics.retain(|(topic, is_used)| *is_used || self.real_topic(topic).is_none());
        let mut topics: Vec<_> = topics.into_iter().map(|(topic, _)| topic).collect();
        topics.sort_unstable();
        topics
    }

    /// Returns each topic and group whose consumer was refused and did not ask again at once, sorted.
    pub(super) fn late_consumers(&self) -> Vec<(String, String)> {
        let (lookups, now_ms) = (self.first_use.lookups.lock(), self.clock.liveness_ms());
        let late = |(topic, lookup): (&String, &Lookup)| {
            Some((topic.clone(), lookup.late_subscriber(now_ms)?.clone()))
        };
        let mut late: Vec<_> = lookups.iter().filter_map(late).collect();
        late.sort_unstable();
        late
    }

    /// Logs that a client asked for an unknown topic, with the known topic of the most similar name.
    fn log_near_miss(&self, topic: &str, peer: &Peer) {
        if name::validate_topic(topic).is_err() {
            return; // also: comparing takes time in the square of its length
        }
        let (wanted, limit) = (topic.to_lowercase(), 2.max(topic.len() / 4));
        let near = self
            .topics
            .all()
            .into_iter()
            .filter(|known| known.topic_name.len().abs_diff(topic.len()) <= limit);
        let near = near.filter_map(|known| {
            Some((edit_distance_within(&wanted, &known.topic_name.to_lowercase(), limit)?, known))
        });
        if let Some((_, known)) = near.min_by_key(|(distance, _)| *distance) {
            let known = &known.topic_name;
            tracing::warn!(topic, peer = %peer.address(), "a client requested a topic that does not exist; did you mean {known:?}?");
        } else {
            tracing::info!(topic, peer = %peer.address(), "a client requested a topic that does not exist");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_full_table_drops_its_oldest_request() {
        let kit = crate::broker::tests::kit::Kit::start(&[]).await;
        let first_use = &kit.broker.first_use;
        let guess = || Guess { peer: 1, at_ms: 0, has_other_client: true, is_used: true };
        first_use.note("reported", &|lookup| lookup.guess = Some(guess()));
        first_use.note("oldest", &|_| {});
        tokio::time::advance(Duration::from_millis(20)).await;
        (0..LOOKUPS_MAX).for_each(|test| first_use.note(&test.to_string(), &|_| {}));
        let lookups = first_use.lookups.lock();
        assert_eq!((lookups.len(), lookups.contains_key("oldest")), (LOOKUPS_MAX, false));
        assert!(lookups.contains_key("reported"));
    }
}
