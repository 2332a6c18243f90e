//! Detects changes for the console: versions that are cheap to compare, and a [`Census`] whose differences are news.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;
use std::sync::Arc;

use rmq_lite_admin::access::Principal;
use rmq_lite_admin::model::TopicKind;
use serde::Serialize;

use crate::broker::event::What;
use crate::broker::topic::queue_ids;
use crate::broker::{Broker, name};
use crate::collect::CollectTree as _;
use crate::store::QueueOffset;
use crate::wire::body::topic::TopicConfig;

/// The most news of one event.
const NEWS_MAX: usize = 8;
/// How far the news of the first event go back.
const NEWS_MS: i64 = 60_000;

/// A notable change, which the console shows as a notification.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct News {
    at_ms: i64,
    what: NewsKind,
    /// The topic that was created or deleted; otherwise the group.
    name: String,
    /// The group's current number of consumers, or its number of new dead letters.
    count: i64,
}

impl News {
    /// Says whether the principal's lists have the topic or the group.
    pub(crate) fn is_listed_for(&self, principal: &Principal) -> bool {
        match self.what {
            NewsKind::Made | NewsKind::Deleted => principal.lists_topic(&self.name),
            NewsKind::Members => principal.lists_group(&self.name),
            NewsKind::Dead => principal.lists_dead_letters(&self.name),
        }
    }
}

/// `made`: a topic was created. `deleted`: a topic was deleted. `members`: a group's consumers changed. `dead`: a group
/// has new dead letters.
#[derive(Clone, Copy, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
enum NewsKind {
    Made,
    Deleted,
    Members,
    Dead,
}

impl Broker {
    /// Returns a value that changes with topics, groups, offsets, messages and faults.
    pub(crate) fn figures_version(&self) -> impl Hash + use<> {
        (
            (self.stats.boot_ms(), self.events.count_but_commits()),
            (self.topics.data_version(), self.groups.data_version(), self.offsets.version()),
            (self.store.min_physical_offset().0, self.store.dispatched_end().0, self.store.refusal_reason()),
            self.standstill_version(),
            self.faults.all().iter().map(|fault| fault.hits).collect::<Vec<_>>(),
        )
    }

    /// Returns a value that changes with the heartbeats and locks of clients.
    pub(crate) fn clients_version(&self) -> impl Hash + use<> {
        let producers = self.producers.all().into_iter().flat_map(|(_, members)| members);
        let mut times: BTreeSet<i64> = producers.map(|member| member.last_update_ms).collect_tree();
        for group in self.consumers.names() {
            self.consumers.with_group(&group, |online| {
                times.extend(online.members.values().map(|member| member.last_update_ms));
            });
        }
        (times, self.queue_locks())
    }
}

fn is_of_users(broker: &Broker, topic: &str) -> bool {
    TopicKind::of(topic, broker.topics.is_system(topic)) == TopicKind::Normal
}

/// The users' topics and groups at one moment.
#[derive(Default)]
pub(crate) struct Census {
    /// Sorted by name.
    topics: Vec<Arc<TopicConfig>>,
    /// Connected consumers of each group.
    members: BTreeMap<String, i64>,
    /// Open dead letters of each group.
    dead_letters: BTreeMap<String, i64>,
}

impl Census {
    pub(crate) fn topic_count(&self) -> usize {
        self.topics.len()
    }

    pub(crate) fn group_count(&self) -> usize {
        self.members.len()
    }

    pub(crate) fn of(broker: &Broker) -> Self {
        let mut census = Self::default();
        for config in broker.topics.all() {
            let topic = &config.topic_name;
            if let Some(group) = topic.strip_prefix(name::DLQ_PREFIX) {
                census.dead_letters.insert(group.to_owned(), broker.open_dead_letters(group));
            } else if is_of_users(broker, topic) {
                census.topics.push(config);
            }
        }
        for group in broker.group_names().into_iter().filter(|group| !name::is_system_group(group)) {
            let members = broker.consumers.with_group(&group, |online| online.members.len() as i64);
            census.members.insert(group, members.unwrap_or(0));
        }
        census
    }

    /// Returns what the broker still knows of the minute before this census, the latest first.
    pub(crate) fn last_minute(&self, broker: &Broker) -> Vec<News> {
        let since_ms = broker.clock().now_ms() - NEWS_MS;
        let mut news = self.member_news(broker);
        news.extend(self.dead_letters.keys().filter_map(|group| dead_letter_news(broker, group, since_ms)));
        let (created, deleted) = broker.topics.created_and_deleted();
        for (what, topics) in [(NewsKind::Deleted, deleted), (NewsKind::Made, created)] {
            let of_users = topics.into_iter().filter(|(topic, _)| is_of_users(broker, topic));
            news.extend(of_users.map(|(name, at_ms)| News { at_ms, what, name, count: 0 }));
        }
        news.retain(|one| one.at_ms >= since_ms);
        news.sort_by_key(|one| Reverse(one.at_ms));
        news.truncate(NEWS_MAX);
        news
    }

    /// Counts back from the members that groups have now, through the latest that came and went.
    fn member_news(&self, broker: &Broker) -> Vec<News> {
        let (events, mut members) = (broker.events.snapshot(), self.members.clone());
        let news = events.all().rev().filter_map(|(event, names)| {
            let What::Member { joined, producer: false } = event.what else { return None };
            let known = members.get_mut(&*names.group)?;
            // One may have joined since the census.
            let count = (*known).max(i64::from(joined));
            *known = if joined { count - 1 } else { count + 1 };
            Some(News { at_ms: event.at_ms, what: NewsKind::Members, name: names.group.to_string(), count })
        });
        news.take(NEWS_MAX).collect()
    }

    fn topics_not_in<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a String> {
        let mut others = other.topics.iter().map(|config| &config.topic_name).peekable();
        self.topics.iter().map(|config| &config.topic_name).filter(move |name| {
            while others.next_if(|other| other < name).is_some() {}
            others.peek() != Some(name)
        })
    }

    /// Returns the changes since an earlier census.
    pub(crate) fn since(&self, before: &Self, at_ms: i64) -> Vec<News> {
        let created = self.topics_not_in(before).map(|topic| (NewsKind::Made, topic, 0));
        let deleted = before.topics_not_in(self).map(|topic| (NewsKind::Deleted, topic, 0));
        let members = self.members.iter().filter_map(|(group, count)| {
            (count != before.members.get(group).unwrap_or(&0)).then_some((NewsKind::Members, group, *count))
        });
        let dead = self.dead_letters.iter().filter_map(|(group, open)| {
            let more = open - before.dead_letters.get(group).unwrap_or(&0);
            (more > 0).then_some((NewsKind::Dead, group, more))
        });
        let all = created.chain(deleted).chain(members).chain(dead).take(NEWS_MAX);
        all.map(|(what, name, count)| News { at_ms, what, name: name.clone(), count }).collect()
    }
}

/// Counts a group's dead letters since a time. They are read from the store, because not all of them leave an event.
fn dead_letter_news(broker: &Broker, group: &str, since_ms: i64) -> Option<News> {
    let topic = name::dlq_topic(group);
    let config = broker.topics.get(&topic)?;
    let (mut at_ms, mut count) = (since_ms, 0);
    for queue_id in queue_ids(&config) {
        let (_, end) = broker.queue_bounds(&topic, queue_id);
        if let Some(last_ms) =
            broker.last_stored_ms(&topic, queue_id, QueueOffset(end)).filter(|ms| *ms >= since_ms)
        {
            at_ms = at_ms.max(last_ms);
            count += end - broker.offset_at(&topic, queue_id, since_ms);
        }
    }
    (count > 0).then(|| News { at_ms, what: NewsKind::Dead, name: group.to_owned(), count })
}
