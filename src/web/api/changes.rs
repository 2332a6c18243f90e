//! `/events?changes=true`: tells a page that what it shows is old, so that it need not poll.
//!
//! Changes come by many ways: clients, admin tools, HTTP, replication, timers. None of them knows of listeners. Instead the
//! stream compares the versions and counters that the parts keep anyway, four times a second.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::{Stream, StreamExt as _, stream};
use serde::Serialize;
use tokio::sync::OwnedSemaphorePermit;

use super::conditions::Deadline;
use super::replication;
use super::topics::{TopicKind, kind, last_stored_ms};
use crate::broker::doctor::PATIENCE;
use crate::broker::event::What;
use crate::broker::topic::queue_ids;
use crate::broker::{Broker, name};
use crate::web::{Shown, guard, read};

/// How often versions are compared.
const PERIOD: Duration = Duration::from_millis(250);
/// The shortest pause between two events.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The pause for each topic and for each group, whose figures cost more: with them, what a page reads after each event takes
/// less than 2 % of a core.
const PAUSE_EACH: (Duration, Duration) = (Duration::from_millis(2), Duration::from_millis(10));
/// The doctor costs more than figures do, and is asked once in so many pauses.
const DOCTOR_PAUSES: u32 = 10;
/// Most news of one event.
const NEWS_MAX: usize = 8;
/// How far the news of the first event go back.
const NEWS_MS: i64 = 60_000;

/// What can be old.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
enum Subject {
    /// Everything but the other two.
    Figures,
    /// When clients were last heard, what they subscribe to, and their locks.
    Clients,
    /// What the doctor says.
    Findings,
}

/// One event.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Changed {
    what: Vec<Subject>,
    news: Vec<News>,
    /// The time between two events while changes go on.
    pause_ms: u128,
}

impl Changed {
    /// Says only that figures have changed.
    pub(crate) fn figures(pause: Duration) -> Self {
        Self { what: vec![Subject::Figures], news: Vec::new(), pause_ms: pause.as_millis() }
    }

    /// Answers with these as server-sent events.
    pub(crate) fn answer(all: impl Stream<Item = Self> + Send + 'static) -> Response {
        let events = all.map(|changed| Event::default().event("changed").json_data(changed));
        Sse::new(events).keep_alive(KeepAlive::default()).into_response()
    }
}

/// A change that a person should not miss.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct News {
    at_ms: i64,
    what: &'static str,
    name: String,
    count: i64,
}

/// The number of HTTP requests that may have changed something: not all that they change has a version.
#[derive(Clone, Default)]
pub(super) struct Writes(Arc<AtomicU64>);

/// Counts a request when it is done, and lets its handler read the count.
pub(super) async fn count_writes(State(writes): State<Writes>, mut request: Request, next: Next) -> Response {
    let is_write = !guard::is_read(request.method(), request.uri().path());
    request.extensions_mut().insert(writes.clone());
    let answer = next.run(request).await;
    writes.0.fetch_add(u64::from(is_write), Ordering::Relaxed);
    answer
}

/// Returns a number that is another one when the state is.
pub(crate) fn fingerprint(state: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(state)
}

/// Begins with an event that calls everything old and has the last minute's news, and goes on while brokers stop and start.
pub(super) fn listen(shown: Arc<Shown>, writes: Writes, place: OwnedSemaphorePermit) -> Response {
    let watcher = Watcher { shown, writes, seen: BTreeMap::new(), census: None, _place: place };
    Changed::answer(stream::unfold((watcher, Duration::ZERO), async |(mut watcher, mut pause)| {
        loop {
            tokio::time::sleep(pause).await;
            let is_first = watcher.seen.is_empty();
            let changed;
            (changed, watcher) = read(move || (watcher.look(), watcher)).await.ok()?;
            pause = if is_first || changed.is_none() { PERIOD } else { watcher.pause() };
            if let Some(changed) = changed {
                return Some((changed, (watcher, pause)));
            }
        }
    }))
}

/// What one listener was told.
struct Watcher {
    shown: Arc<Shown>,
    writes: Writes,
    /// Each subject's fingerprint, and when it is taken again.
    seen: BTreeMap<Subject, (u64, Deadline)>,
    /// `None` while no broker runs.
    census: Option<Census>,
    _place: OwnedSemaphorePermit,
}

impl Watcher {
    fn look(&mut self) -> Option<Changed> {
        let broker = self.shown.broker();
        let broker = broker.as_deref();
        let is_first = self.seen.is_empty();
        let (mut what, mut news) = (Vec::new(), Vec::new());
        for subject in [Subject::Figures, Subject::Clients, Subject::Findings] {
            if self.seen.get(&subject).is_some_and(|(_, due)| !due.left().is_zero()) {
                continue;
            }
            let (now, pauses) = match subject {
                Subject::Figures => (fingerprint((self.process(), broker.map(figures))), 0),
                Subject::Clients => (broker.map_or(0, clients), 1),
                Subject::Findings => (broker.map_or(0, findings), DOCTOR_PAUSES),
            };
            let due = Deadline::after(&self.shown.clock, self.pause() * pauses);
            if self.seen.insert(subject, (now, due)).is_some_and(|(before, _)| before == now) {
                continue;
            }
            what.push(subject);
            if subject == Subject::Figures {
                let before = std::mem::replace(&mut self.census, broker.map(Census::of));
                if let (Some(before), Some(census)) = (before, &self.census) {
                    news = census.since(&before, self.shown.clock.now_ms());
                }
            }
        }
        if is_first && let (Some(broker), Some(census)) = (broker, &self.census) {
            news = census.last_minute(broker);
        }
        (!what.is_empty()).then(|| Changed { what, news, pause_ms: self.pause().as_millis() })
    }

    fn pause(&self) -> Duration {
        let pause = |census: &Census| {
            PAUSE_EACH.0 * census.topics.len() as u32 + PAUSE_EACH.1 * census.members.len() as u32
        };
        PAUSE_MIN.max(self.census.as_ref().map(pause).unwrap_or_default())
    }

    /// Returns the fingerprint of what is there without a broker, too.
    fn process(&self) -> u64 {
        let Shown { name_server, clock, .. } = &*self.shown;
        let registered = name_server.iter().flat_map(|name_server| name_server.brokers());
        fingerprint((
            self.writes.0.load(Ordering::Relaxed),
            (clock.rate().to_bits(), clock.travelled_ms()),
            registered.map(|broker| (broker.broker_addr, broker.broker_id)).collect::<BTreeSet<_>>(),
            replication::progress(&self.shown),
        ))
    }
}

fn figures(broker: &Broker) -> u64 {
    let store = &broker.store();
    fingerprint((
        (broker.stats.boot_ms(), broker.events.count_but_commits()),
        (broker.topics.data_version(), broker.groups.data_version(), broker.offsets.version()),
        (store.min_physical_offset().0, store.dispatched_end().0, store.refusal_reason()),
        broker.faults().all().iter().map(|ordered| ordered.hits).collect::<Vec<_>>(),
    ))
}

fn clients(broker: &Broker) -> u64 {
    let producers = broker.producers.all().into_iter().flat_map(|(_, members)| members);
    let mut times: BTreeSet<i64> = producers.map(|member| member.last_update_ms).collect();
    for group in broker.consumers.names() {
        broker.consumers.with_group(&group, |online| {
            times.extend(online.members.values().map(|member| member.last_update_ms));
        });
    }
    fingerprint((times, super::locks::queue_locks(broker)))
}

fn findings(broker: &Broker) -> u64 {
    let all = broker.findings(PATIENCE);
    fingerprint(all.iter().map(|finding| (finding.id, &finding.subject, &finding.detail)).collect::<Vec<_>>())
}

/// The topics and groups of the users, as far as news are about them.
#[derive(Default)]
struct Census {
    topics: BTreeSet<String>,
    /// Of each group.
    members: BTreeMap<String, i64>,
    /// Open dead letters of each group.
    letters: BTreeMap<String, i64>,
}

impl Census {
    fn of(broker: &Broker) -> Self {
        let mut census = Self::default();
        for config in broker.topics.all() {
            let topic = &config.topic_name;
            if let Some(group) = topic.strip_prefix(name::DLQ_PREFIX) {
                census.letters.insert(group.to_owned(), broker.open_dead_letters(group));
            } else if kind(broker, topic) == TopicKind::Normal {
                census.topics.insert(topic.clone());
            }
        }
        for group in broker.group_names().into_iter().filter(|group| !name::is_system_group(group)) {
            let members = broker.consumers.with_group(&group, |online| online.members.len() as i64);
            census.members.insert(group, members.unwrap_or(0));
        }
        census
    }

    /// Returns what the broker still knows of the minute before this census, the latest first.
    fn last_minute(&self, broker: &Broker) -> Vec<News> {
        let since_ms = broker.clock().now_ms() - NEWS_MS;
        let mut news = self.member_news(broker);
        news.extend(self.letters.keys().filter_map(|group| dead_letter_news(broker, group, since_ms)));
        let (created, deleted) = broker.topics.created_and_deleted();
        for (what, topics) in [("deleted", deleted), ("made", created)] {
            let of_users = topics.into_iter().filter(|(topic, _)| kind(broker, topic) == TopicKind::Normal);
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
            Some(News { at_ms: event.at_ms, what: "members", name: names.group.to_string(), count })
        });
        news.take(NEWS_MAX).collect()
    }

    fn since(&self, before: &Self, at_ms: i64) -> Vec<News> {
        let made = self.topics.difference(&before.topics).map(|topic| ("made", topic, 0));
        let deleted = before.topics.difference(&self.topics).map(|topic| ("deleted", topic, 0));
        let members = self.members.iter().filter_map(|(group, count)| {
            (count != before.members.get(group).unwrap_or(&0)).then_some(("members", group, *count))
        });
        let dead = self.letters.iter().filter_map(|(group, open)| {
            let more = open - before.letters.get(group).unwrap_or(&0);
            (more > 0).then_some(("dead", group, more))
        });
        let all = made.chain(deleted).chain(members).chain(dead).take(NEWS_MAX);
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
        if let Some(last_ms) = last_stored_ms(broker, &topic, queue_id, end).filter(|ms| *ms >= since_ms) {
            at_ms = at_ms.max(last_ms);
            count += end - broker.offset_at(&topic, queue_id, since_ms);
        }
    }
    (count > 0).then(|| News { at_ms, what: "dead", name: group.to_owned(), count })
}
