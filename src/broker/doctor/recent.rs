//! Finds the topics and groups that were used last. After a failed test on a server that is never reset, those are probably that
//! test's, and their findings must not be crowded out by what earlier tests left behind.

use std::collections::{BTreeMap, BTreeSet};

use super::focus::{is_checked, readers};
use super::{Broker, CodedFinding, Finding, Look, Severity, is_system_group};
use crate::broker::client::ConsumerGroup;
use crate::broker::name::{DLQ_PREFIX, RETRY_PREFIX, TRANS_HALF_TOPIC};
use crate::broker::transaction::CHECK_TIMES;
use crate::collect::CollectTree as _;
use crate::store::{PhysicalOffset, QueueOffset};
use crate::wire::message::MessageRecord;
use crate::wire::message::property_name::REAL_TOPIC;

/// How many of the last topics and of the last groups count. Also the most readers of a topic, and topics of a group.
const RECENT_MAX: usize = 10;
/// How many of the newest half messages are read for their topics.
const HALVES_MAX: usize = 200;
/// Up to so many findings fit into any report, and keep their usual order.
const UNSORTED_MAX: usize = 20;

/// More warnings of one kind are taken for leftovers of earlier tests, unless their names were used last.
const RARE_MAX: usize = 3;

/// Names with their rank, which is 0 for those that were used last.
#[derive(Default)]
struct Ranks(BTreeMap<String, usize>);

impl Ranks {
    fn add(&mut self, name: &str, rank: usize) {
        self.0.entry(name.to_owned()).and_modify(|known| *known = rank.min(*known)).or_insert(rank);
    }

    fn of(&self, name: Option<&str>) -> Option<usize> {
        self.0.get(name?).copied()
    }
}

/// Returns the findings after the clients have ended. If there are many, errors and rare warnings come first, and then the
/// findings of the latest use.
pub(super) fn findings_at_the_end(broker: &Broker) -> Vec<Finding> {
    let examine = |look: Look<'_>| -> Vec<Finding> {
        let found = Look { is_over: true, ..look }.examine(|_| true, &|_| true);
        found.into_iter().map(|CodedFinding { finding, .. }| finding).collect()
    };
    let mut all = examine(Look::at_all(broker));
    if all.len() <= UNSORTED_MAX && all.iter().all(|finding| finding.id != "check-incomplete") {
        return all;
    }
    let (topics, groups) = recent(broker);
    let rank = |finding: &Finding| {
        let name = |key: &str| finding.evidence[key].as_str();
        // The groups of earlier tests may have read the same topic. A transaction's group is one of producers.
        let group = name("group").filter(|_| !finding.id.starts_with("transaction"));
        if group.is_some() { groups.of(group) } else { topics.of(name("topic")) }
    };
    // The doctor's limits may have kept these from being checked or listed.
    let focus = Some(topics.0.keys().cloned().collect_tree());
    for finding in examine(Look { focus, ..Look::new(broker, groups.0.keys().cloned().collect()) }) {
        if rank(&finding).is_some() && all.iter().all(|known| known.detail != finding.detail) {
            // The first pass may have counted only a sample of these half messages.
            all.retain(|known| {
                known.id != "transaction-without-producer"
                    || (known.id, &known.subject) != (finding.id, &finding.subject)
            });
            all.push(finding);
        }
    }
    let mut counts = BTreeMap::<_, usize>::new();
    for finding in &all {
        *counts.entry(finding.id).or_default() += 1;
    }
    all.sort_by_key(|finding| {
        // Some warnings name nothing whose last use is known.
        let is_rare = finding.severity == Severity::Warning && counts[finding.id] <= RARE_MAX;
        let rank = if is_rare { 0 } else { rank(finding).unwrap_or(usize::MAX) };
        (finding.severity != Severity::Error, rank)
    });
    all
}

/// Returns the topics with the newest messages and the groups that are online or left last, with each other's readers and topics.
fn recent(broker: &Broker) -> (Ranks, Ranks) {
    let (mut topics, mut groups) = (Ranks::default(), Ranks::default());
    for (rank, topic) in last_written(broker).iter().enumerate() {
        topics.add(topic, rank);
        let own = [RETRY_PREFIX, DLQ_PREFIX].into_iter().find_map(|prefix| topic.strip_prefix(prefix));
        let own = own.filter(|group| broker.knows_group(group)).map(str::to_owned);
        let readers = readers(broker, topic);
        if readers.len() > RECENT_MAX {
            for (earlier, group) in last_receivers(broker, topic).iter().enumerate() {
                groups.add(group, rank + earlier);
            }
        }
        for group in few(readers).into_iter().chain(own) {
            groups.add(&group, rank);
        }
    }
    let online = few(broker.consumers.names_where(|group| !is_system_group(group)));
    let former = broker.consumers.last_left(RECENT_MAX);
    for (rank, group) in online.iter().map(|group| (0, group)).chain(former.iter().enumerate()) {
        groups.add(group, rank);
        let lately = broker.consumers.lately(group, broker.clock.liveness_ms());
        for topic in lately.iter().flat_map(ConsumerGroup::topics).take(RECENT_MAX) {
            topics.add(topic, rank);
        }
    }
    (topics, groups)
}

/// Returns no names if there are too many to belong to one test.
fn few(names: Vec<String>) -> Vec<String> {
    if names.len() <= RECENT_MAX { names } else { Vec::new() }
}

/// Returns the offline groups that received a topic's messages last, the latest first. Commands such as `consume` never join their
/// group, so only their deliveries show when they ran.
fn last_receivers(broker: &Broker, topic: &str) -> Vec<String> {
    let (events, mut seen) = (broker.events.snapshot(), BTreeSet::new());
    let groups = events.deliveries().filter(|it| *it.names.topic == *topic).map(|it| &*it.names.group);
    let is_offline = |group: &&str| broker.consumers.with_group(group, |_| ()).is_none();
    let groups = groups.filter(|group| seen.insert(*group) && is_checked(broker, group)).filter(is_offline);
    groups.take(RECENT_MAX).map(str::to_owned).collect()
}

/// Returns the topics of the newest half messages, each with that message's position.
fn last_halves(broker: &Broker) -> impl Iterator<Item = (PhysicalOffset, String)> {
    let QueueOffset(end) = broker.store.max_offset_in_queue(TRANS_HALF_TOPIC, 0);
    let from =
        broker.store.min_offset_in_queue(TRANS_HALF_TOPIC, 0).max(QueueOffset(end - HALVES_MAX as i64));
    broker.store.queue_entries(TRANS_HALF_TOPIC, 0, from, HALVES_MAX).into_iter().filter_map(|entry| {
        let bytes = broker.store.read_record(entry.physical_offset).ok()??;
        // A transaction check stores an old half message again.
        let record = MessageRecord::decode(&bytes).ok().filter(|it| it.property(CHECK_TIMES).is_none())?;
        Some((entry.physical_offset, record.property(REAL_TOPIC)?.to_owned()))
    })
}

/// Returns the topics of applications and groups that have the newest messages or half messages, the newest first.
fn last_written(broker: &Broker) -> Vec<String> {
    let last_offset = |topic: &str| {
        let queues = (0..).zip(broker.topic_bounds(&*broker.topics.get(topic)?));
        let entries = queues.filter(|(_, bounds)| bounds.max > bounds.min).flat_map(|(queue_id, it)| {
            broker.store.queue_entries(topic, queue_id, QueueOffset(it.max - 1), 1)
        });
        entries.map(|entry| entry.physical_offset).max()
    };
    let topics = broker.application_topic_names().into_iter();
    let written = topics.filter_map(|topic| Some((last_offset(&topic)?, topic)));
    let mut written: Vec<_> = written.chain(last_halves(broker)).collect();
    written.sort_unstable();
    let mut seen = BTreeSet::new();
    let topics = written.into_iter().rev().map(|(_, topic)| topic);
    topics.filter(|topic| seen.insert(topic.clone())).take(RECENT_MAX).collect()
}
