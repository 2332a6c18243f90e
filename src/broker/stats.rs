//! The broker's figures: what was stored in each topic, what each group got from it, and how fast.
//!
//! Counting a message is one lookup without a lock and a few relaxed additions; nothing is formatted for it. The
//! broker's housekeeping regularly has the counters copied ([`Stats::sample`]); rates and sums are computed on request,
//! up to that moment. Totals of the broker are sums over the topics, so no counter is shared by all connections.
//! Mirrors `BrokerStatsManager`, `StatsItem`, `BrokerStats` and `StoreStatsService`, with the names that requests 315
//! and 28 use. It keeps no figures per queue, per owner or of commercial editions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use compact_str::CompactString;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};
use parking_lot::{Mutex, RwLock};

pub use self::history::{Figures, Windows};
use self::history::{History, NAMES};
pub use self::latency::PutLatency;
use self::latency::PutTimes;
use super::name;
use super::name_index::NameIndex;
use crate::collect::CollectTree as _;

mod history;
mod latency;
#[cfg(test)]
mod tests;

/// The longest day, when daylight saving time ends.
const DAY_MS_MAX: i64 = 25 * 60 * 60 * 1000;
/// Least time between two passes over all counters.
const SAMPLE_PAUSE_MS: i64 = 1_000;
/// The periods of [`Rates`].
const RATE_WINDOWS_MS: [i64; 3] = [10_000, 60_000, 600_000];

/// The figures of one broker.
pub struct Stats {
    topics: papaya::HashMap<CompactString, Arc<TopicStats>, foldhash::fast::RandomState>,
    /// Shared with each topic. Locked last.
    topics_by_group: Arc<Mutex<NameIndex>>,
    /// Key of the figures that belong to no topic.
    cluster: String,
    /// Topics that the system owns on this broker only.
    own_topics: Vec<String>,
    boot_ms: i64,
    /// The start, by the time that measures rates.
    counted_from_ms: i64,
    /// Timers that began to wait, and that were delivered.
    timers: [AtomicU64; 2],
    put_times: PutTimes,
    /// Lock order: taken before the locks of a topic's groups and of `put_times`. Held while samples are taken or read,
    /// never on the path of a message.
    broker: Mutex<BrokerFigures>,
}

/// What was stored in a topic, and what groups got from it.
pub struct TopicStats {
    name: CompactString,
    topics_by_group: Arc<Mutex<NameIndex>>,
    system: bool,
    put_calls: AtomicU64,
    put_messages: AtomicU64,
    put_bytes: AtomicU64,
    put_latency_ms: AtomicU64,
    /// Read once per pull, so a lock is fast enough; a table without locks would take 20 KiB for each topic.
    groups: RwLock<BTreeMap<Arc<str>, Arc<GroupStats>>>,
    history: Mutex<History<4>>,
}

/// What a group got from one topic.
#[derive(Default)]
pub struct GroupStats {
    /// Whether this is the group with which tools look at messages.
    is_tool: bool,
    counts: [AtomicU64; GroupCount::ALL.len()],
    history: Mutex<History<{ GroupCount::ALL.len() }>>,
}

/// A counter of [`GroupStats`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(usize)]
enum GroupCount {
    GetCalls,
    GetMessages,
    GetBytes,
    GetMisses,
    GetLatencyMs,
    SendBacks,
    DeadLetters,
    Acks,
    CheckPoints,
}

impl GroupCount {
    const ALL: [Self; 9] = [
        Self::GetCalls,
        Self::GetMessages,
        Self::GetBytes,
        Self::GetMisses,
        Self::GetLatencyMs,
        Self::SendBacks,
        Self::DeadLetters,
        Self::Acks,
        Self::CheckPoints,
    ];
}

#[derive(Default)]
struct BrokerFigures {
    history: History<8>,
    timers: History<2>,
    /// Counts of deleted topics and groups.
    retired: Totals,
    morning: Mornings,
    /// When the counters were last copied.
    sampled_ms: i64,
}

/// What the whole broker stored and handed out since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Calls that stored messages.
    pub put_calls: u64,
    /// Messages stored.
    pub put_messages: u64,
    /// Messages stored in topics that are not the system's.
    pub put_messages_of_users: u64,
    /// Bytes stored, as records.
    pub put_bytes: u64,
    /// Messages handed to consumers.
    pub get_messages: u64,
    /// Messages handed to consumers, other than tools, from topics that are not the system's.
    pub get_messages_of_users: u64,
    /// Pulls that found messages.
    pub get_found: u64,
    /// Pulls that found none.
    pub get_missed: u64,
    /// Messages acknowledged by POP consumers.
    pub acks: u64,
    /// Check points written for POP consumers.
    pub check_points: u64,
}

/// Totals at the last two midnights, local time (`BrokerStats`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mornings {
    /// Messages put until yesterday's midnight.
    pub put_yesterday: u64,
    /// Messages put until today's midnight.
    pub put_today: u64,
    /// Messages handed out until yesterday's midnight.
    pub get_yesterday: u64,
    /// Messages handed out until today's midnight.
    pub get_today: u64,
    next_ms: i64,
}

/// Messages or calls per second over the last 10, 60 and 600 seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Rates {
    /// Messages stored.
    pub put: [f64; 3],
    /// Pulls that found messages.
    pub found: [f64; 3],
    /// Pulls that found none.
    pub missed: [f64; 3],
    /// Messages handed out.
    pub transferred: [f64; 3],
}

impl TopicStats {
    /// Prefetches the counters of puts.
    #[inline]
    pub(super) fn prefetch(&self) {
        crate::os::prefetch(&self.put_calls);
        crate::os::prefetch(&self.put_bytes);
    }

    fn new(name: &str, system: bool, topics_by_group: Arc<Mutex<NameIndex>>) -> Self {
        Self {
            name: name.into(),
            topics_by_group,
            system,
            put_calls: AtomicU64::new(0),
            put_messages: AtomicU64::new(0),
            put_bytes: AtomicU64::new(0),
            put_latency_ms: AtomicU64::new(0),
            groups: RwLock::default(),
            history: Mutex::default(),
        }
    }

    /// Counts one call that stored `messages` messages in records of `bytes` bytes together.
    #[inline]
    pub fn put(&self, messages: u64, bytes: u64) {
        self.put_calls.fetch_add(1, Ordering::Relaxed);
        self.put_messages.fetch_add(messages, Ordering::Relaxed);
        self.put_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Counts one pull of a group that handed out `messages` messages in `bytes` bytes, `latency_ms` after it came. The
    /// caller must have checked that the group exists.
    #[inline]
    pub fn got(&self, group: &str, messages: usize, bytes: usize, latency_ms: u64) {
        self.with_group(group, |stats| stats.got(messages as u64, bytes as u64, latency_ms));
    }

    #[inline]
    fn with_group(&self, group: &str, count: impl FnOnce(&GroupStats)) {
        if let Some(group) = self.groups.read().get(group) {
            return count(group);
        }
        count(&self.group(group));
    }

    /// Returns the figures of a group on this topic, which are created at the first call.
    ///
    /// The caller must have checked that the group exists, so that names from clients do not pile up here.
    pub fn group(&self, group: &str) -> Arc<GroupStats> {
        if let Some(known) = self.find_group(group) {
            return known;
        }
        let mut groups = self.groups.write();
        self.topics_by_group.lock().insert(group, &self.name);
        let new =
            || Arc::new(GroupStats { is_tool: group == name::TOOLS_CONSUMER_GROUP, ..GroupStats::default() });
        groups.entry(Arc::from(group)).or_insert_with(new).clone()
    }

    fn find_group(&self, group: &str) -> Option<Arc<GroupStats>> {
        self.groups.read().get(group).cloned()
    }

    /// Returns messages and bytes stored since the broker started.
    pub fn stored(&self) -> (u64, u64) {
        (self.put_messages.load(Ordering::Relaxed), self.put_bytes.load(Ordering::Relaxed))
    }

    /// Says whether a group that still exists, or a tool, has got a message.
    pub(super) fn was_read(&self) -> bool {
        self.groups.read().values().any(|group| group.handed_out().0 > 0)
    }

    /// Returns messages and bytes [delivered](GroupStats::delivered) to the groups that still exist.
    pub(crate) fn delivered(&self) -> (u64, u64) {
        let groups = self.groups.read();
        groups.values().map(|group| group.delivered()).fold((0, 0), |sum, it| (sum.0 + it.0, sum.1 + it.1))
    }

    /// Prefetches what [`TopicStats::stored`] and [`TopicStats::delivered`] read first.
    fn prefetch_totals(&self) {
        self.prefetch();
        crate::os::prefetch(&self.groups);
    }

    /// Returns the figures of every group that got messages from the topic; for metrics and the console.
    pub fn groups(&self) -> BTreeMap<Arc<str>, Arc<GroupStats>> {
        self.groups.read().clone()
    }

    fn counts(&self) -> [u64; 4] {
        [&self.put_calls, &self.put_messages, &self.put_bytes, &self.put_latency_ms]
            .map(|count| count.load(Ordering::Relaxed))
    }

    fn add_to(&self, totals: &mut Totals) {
        let messages = self.put_messages.load(Ordering::Relaxed);
        totals.put_calls += self.put_calls.load(Ordering::Relaxed);
        totals.put_messages += messages;
        totals.put_bytes += self.put_bytes.load(Ordering::Relaxed);
        if !self.system {
            totals.put_messages_of_users += messages;
        }
        for group in self.groups.read().values() {
            group.add_to(totals, self.system);
        }
    }
}

impl GroupStats {
    /// Returns messages and bytes handed out since the broker started.
    pub fn handed_out(&self) -> (u64, u64) {
        (self.load(GroupCount::GetMessages), self.load(GroupCount::GetBytes))
    }

    /// Returns the same for a group of consumers. A tool that looks at messages gets no deliveries.
    pub(super) fn delivered(&self) -> (u64, u64) {
        if self.is_tool { (0, 0) } else { self.handed_out() }
    }

    #[inline]
    fn got(&self, messages: u64, bytes: u64, latency_ms: u64) {
        self.add(GroupCount::GetCalls, 1);
        self.add(GroupCount::GetMessages, messages);
        self.add(GroupCount::GetBytes, bytes);
        self.add(GroupCount::GetLatencyMs, latency_ms);
    }

    fn missed(&self) {
        self.add(GroupCount::GetMisses, 1);
    }

    /// Counts a message that a consumer sent back; `dead` when it became a dead letter.
    pub fn sent_back(&self, dead: bool) {
        self.add(GroupCount::SendBacks, 1);
        self.add(GroupCount::DeadLetters, u64::from(dead));
    }

    /// Counts a popped message that became a dead letter without being sent back.
    pub fn gave_up(&self) {
        self.add(GroupCount::DeadLetters, 1);
    }

    /// Returns how many messages became dead letters since the broker started.
    pub fn dead_letters(&self) -> u64 {
        self.load(GroupCount::DeadLetters)
    }

    /// Counts messages that a POP consumer acknowledged.
    pub fn acked(&self, messages: u64) {
        self.add(GroupCount::Acks, messages);
    }

    /// Counts a check point written for a POP consumer.
    pub fn check_pointed(&self) {
        self.add(GroupCount::CheckPoints, 1);
    }

    fn add(&self, count: GroupCount, by: u64) {
        if by != 0 {
            self.counts[count as usize].fetch_add(by, Ordering::Relaxed);
        }
    }

    fn load(&self, count: GroupCount) -> u64 {
        self.counts[count as usize].load(Ordering::Relaxed)
    }

    fn add_to(&self, totals: &mut Totals, system: bool) {
        let messages = self.load(GroupCount::GetMessages);
        totals.get_messages += messages;
        if !system && !self.is_tool {
            totals.get_messages_of_users += messages;
        }
        totals.get_found += self.load(GroupCount::GetCalls);
        totals.get_missed += self.load(GroupCount::GetMisses);
        totals.acks += self.load(GroupCount::Acks);
        totals.check_points += self.load(GroupCount::CheckPoints);
    }

    fn counts(&self) -> [u64; GroupCount::ALL.len()] {
        GroupCount::ALL.map(|count| self.load(count))
    }
}

impl Totals {
    fn counts(&self) -> [u64; 8] {
        [
            self.put_messages,
            self.put_messages_of_users,
            self.get_messages,
            self.get_messages_of_users,
            self.get_found,
            self.get_missed,
            self.acks,
            self.check_points,
        ]
    }
}

impl Stats {
    /// Makes the figures of a broker that starts at `boot_ms`.
    pub fn new(cluster: &str, broker_name: &str, boot_ms: i64) -> Self {
        let morning = Mornings { next_ms: next_midnight_ms(boot_ms), ..Mornings::default() };
        Self {
            topics: papaya::HashMap::default(),
            topics_by_group: Arc::default(),
            cluster: cluster.to_owned(),
            own_topics: name::own_topics(cluster, broker_name).into(),
            boot_ms,
            counted_from_ms: boot_ms,
            timers: Default::default(),
            put_times: PutTimes::default(),
            broker: Mutex::new(BrokerFigures { morning, ..BrokerFigures::default() }),
        }
    }

    /// Measures rates by a time other than the wall time, which shows `now_ms` at the start. All later calls must pass that time.
    pub(super) fn counted_from(self, now_ms: i64) -> Self {
        Self { counted_from_ms: now_ms, ..self }
    }

    /// Returns how long the broker has run by the wall time, and at least by the other time, since the clock can go back.
    pub(super) fn uptime_ms(&self, wall_ms: i64, now_ms: i64) -> i64 {
        (wall_ms - self.boot_ms).max(now_ms - self.counted_from_ms)
    }

    /// Returns when the broker started, in milliseconds since 1970.
    pub fn boot_ms(&self) -> i64 {
        self.boot_ms
    }

    /// Counts one call that stored `messages` messages in records of `bytes` bytes together.
    ///
    /// The caller must have checked that the topic exists.
    #[inline]
    pub fn put(&self, topic: &str, messages: usize, bytes: usize) {
        match self.topics.pin().get(topic) {
            Some(stats) => stats.put(messages as u64, bytes as u64),
            None => self.topic(topic).put(messages as u64, bytes as u64),
        }
    }

    /// Counts how long a put took that [`Stats::put`] has counted.
    #[inline]
    pub fn put_took(&self, topic: &str, took_ms: u64) {
        if took_ms > 0 {
            self.topic(topic).put_latency_ms.fetch_add(took_ms, Ordering::Relaxed);
            self.put_times.slow(took_ms);
        }
    }

    /// Counts how long a put then waited for the disk or for slaves, after the `took_ms` that are counted already.
    /// `topic` is the one for which the put was counted, if the caller knows it.
    pub fn put_waited(&self, topic: Option<&TopicStats>, took_ms: u64, waited_ms: u64) {
        if let Some(topic) = topic {
            topic.put_latency_ms.fetch_add(waited_ms, Ordering::Relaxed);
        }
        self.put_times.recount(took_ms, took_ms + waited_ms);
    }

    /// Returns how long the puts of the last minute took.
    pub fn put_latency(&self, now_ms: i64) -> PutLatency {
        self.put_latency_at(now_ms, &self.totals())
    }

    /// Does the same with totals that were just summed.
    pub(super) fn put_latency_at(&self, now_ms: i64, totals: &Totals) -> PutLatency {
        self.put_times.view(now_ms, totals.put_calls)
    }

    /// Counts one pull that handed out `messages` messages in `bytes` bytes, `latency_ms` after it came.
    #[inline]
    pub fn got(&self, group: &str, topic: &str, messages: usize, bytes: usize, latency_ms: u64) {
        self.with_group(group, topic, |stats| stats.got(messages as u64, bytes as u64, latency_ms));
    }

    /// Counts one pull that found nothing.
    pub fn missed(&self, group: &str, topic: &str) {
        self.with_group(group, topic, GroupStats::missed);
    }

    #[inline]
    fn with_group(&self, group: &str, topic: &str, count: impl FnOnce(&GroupStats)) {
        let topics = self.topics.pin();
        let known = topics.get(topic);
        let made;
        let stats = if let Some(known) = known {
            known
        } else {
            made = self.topic(topic);
            &made
        };
        stats.with_group(group, count);
    }

    /// Returns the figures of a topic, which are created at the first call.
    pub fn topic(&self, topic: &str) -> Arc<TopicStats> {
        let topics = self.topics.pin();
        if let Some(known) = topics.get(topic) {
            return known.clone();
        }
        let system = name::is_system_topic(topic) || self.own_topics.iter().any(|own| own == topic);
        let new = || Arc::new(TopicStats::new(topic, system, self.topics_by_group.clone()));
        topics.get_or_insert_with(topic.into(), new).clone()
    }

    /// Returns the figures of a topic, if it has any.
    pub fn find_topic(&self, topic: &str) -> Option<Arc<TopicStats>> {
        self.topics.pin().get(topic).cloned()
    }

    /// Returns the figures of a group on a topic, if it has any. Creates none, so the names may come from a client.
    pub fn known_group(&self, group: &str, topic: &str) -> Option<Arc<GroupStats>> {
        self.find_topic(topic)?.find_group(group)
    }

    /// Returns how many messages were stored in a topic.
    pub(crate) fn stored_in(&self, topic: &str) -> u64 {
        self.topics.pin().get(topic).map_or(0, |stats| stats.stored().0)
    }

    /// Returns how many messages of these topics were delivered to a group.
    pub(crate) fn delivered_to(&self, group: &str, topics: &[&str]) -> u64 {
        let all = self.topics.pin();
        let delivered = |topic: &&str| Some(all.get(*topic)?.groups.read().get(group)?.handed_out().0);
        topics.iter().filter_map(delivered).sum()
    }

    /// Forgets a deleted topic; its counts stay in the totals.
    pub fn forget_topic(&self, topic: &str) {
        // Locked so that no sum is computed between the two steps.
        let mut broker = self.broker.lock();
        let topics = self.topics.pin();
        // First, because a new topic of this name has the same entries.
        if let Some(stats) = topics.get(topic) {
            stats.groups.read().keys().for_each(|group| self.topics_by_group.lock().remove(group, topic));
        }
        if let Some(gone) = topics.remove(topic) {
            gone.add_to(&mut broker.retired);
        }
    }

    /// Forgets a deleted group on every topic; its counts stay in the totals.
    pub fn forget_group(&self, group: &str) {
        let mut broker = self.broker.lock();
        let names = self.topics_by_group.lock().take(group);
        for topic in names.iter().filter_map(|topic| self.find_topic(topic)) {
            let gone = topic.groups.write().remove(group);
            if let Some(gone) = gone {
                gone.add_to(&mut broker.retired, topic.system);
            }
        }
    }

    /// Returns the totals since the broker started.
    pub fn totals(&self) -> Totals {
        self.totals_with(&self.broker.lock())
    }

    fn totals_with(&self, broker: &BrokerFigures) -> Totals {
        let mut totals = broker.retired;
        for topic in self.topics.pin().values() {
            topic.add_to(&mut totals);
        }
        totals
    }

    /// Returns the totals at the last two midnights.
    pub fn mornings(&self) -> Mornings {
        self.broker.lock().morning
    }

    /// Returns the broker's rates up to now.
    pub fn rates(&self, now_ms: i64) -> Rates {
        self.rates_and_totals(now_ms).0
    }

    /// Also returns [`Rates::put`] without the system's topics, which take a record for each pop and acknowledgement, and the totals.
    pub(super) fn rates_and_totals(&self, now_ms: i64) -> (Rates, [f64; 3], Totals) {
        let broker = self.broker.lock();
        let totals = self.totals_with(&broker);
        let now = totals.counts();
        let rate = |count: usize| {
            RATE_WINDOWS_MS.map(|window_ms| {
                broker.history.rate(now_ms, now[count], count, window_ms, self.counted_from_ms)
            })
        };
        (Rates { put: rate(0), found: rate(4), missed: rate(5), transferred: rate(2) }, rate(1), totals)
    }

    /// Counts timers that began to wait, and that were delivered.
    pub fn timers(&self, enqueued: u64, dequeued: u64) {
        self.timers[0].fetch_add(enqueued, Ordering::Relaxed);
        self.timers[1].fetch_add(dequeued, Ordering::Relaxed);
    }

    /// Returns how many timers a second began to wait and were delivered over the last ten seconds.
    pub fn timer_rates(&self, now_ms: i64) -> [f64; 2] {
        let now = self.timer_counts();
        let broker = self.broker.lock();
        [0, 1].map(|count| broker.timers.rate(now_ms, now[count], count, 10_000, self.counted_from_ms))
    }

    fn timer_counts(&self) -> [u64; 2] {
        self.timers.each_ref().map(|count| count.load(Ordering::Relaxed))
    }

    /// Returns messages stored per second in this topic over the last minute (`tpsTopicPutNums`).
    pub fn topic_put_tps(&self, topic: &str, now_ms: i64) -> f64 {
        self.view("TOPIC_PUT_NUMS", topic, now_ms).map_or(0.0, |windows| windows.minute.tps)
    }

    /// Returns messages handed out per second over the last minute (`tpsGroupGetNums`).
    pub fn group_get_tps(&self, group: &str, topic: &str, now_ms: i64) -> f64 {
        let Some(group) = self.known_group(group, topic) else { return 0.0 };
        let (calls, value) = (GroupCount::GetCalls as usize, GroupCount::GetMessages as usize);
        group.history.lock().windows(now_ms, &group.counts(), calls, value).minute.tps
    }

    /// Returns the figures that VIEW_BROKER_STATS_DATA (315) names; `None` when there are none.
    ///
    /// A key is a topic or `topic@group`, for latency perhaps with `queueId@` before it; the broker's own figures have
    /// the cluster's name as their key.
    pub fn view(&self, name: &str, key: &str, now_ms: i64) -> Option<Windows> {
        if let Some((calls, value)) = NAMES.topic(name) {
            let key = match name {
                // The reference keeps a latency for each queue.
                "TOPIC_PUT_LATENCY" => key.split_once('@').map_or(key, |(_, topic)| topic),
                _ => key,
            };
            let stats = self.find_topic(key)?;
            let counts = stats.counts();
            return (counts[0] != 0).then(|| stats.history.lock().windows(now_ms, &counts, calls, value));
        }
        if let Some((calls, value)) = NAMES.group(name) {
            let key = match name {
                "GROUP_GET_LATENCY" => {
                    key.split_once('@').filter(|(_, rest)| rest.contains('@')).map_or(key, |(_, rest)| rest)
                }
                _ => key,
            };
            let (topic, group) = key.split_once('@')?;
            let group = self.find_topic(topic)?.find_group(group)?;
            let counts = group.counts();
            return (counts[calls] != 0).then(|| group.history.lock().windows(now_ms, &counts, calls, value));
        }
        let value = NAMES.broker(name).filter(|_| key == self.cluster)?;
        let broker = self.broker.lock();
        let counts = self.totals_with(&broker).counts();
        // The reference counts no calls here, and so has no average.
        (counts[value] != 0).then(|| broker.history.windows(now_ms, &counts, usize::MAX, value))
    }

    /// Returns the figures of every topic; for metrics and the console.
    pub fn topics(&self) -> BTreeMap<Arc<str>, Arc<TopicStats>> {
        self.topics.pin().iter().map(|(topic, stats)| (topic.as_str().into(), stats.clone())).collect_tree()
    }

    /// Visits the figures of every topic, in no order.
    pub(crate) fn for_each_topic(&self, mut visit: impl FnMut(&str, &TopicStats)) {
        /// Topics whose cache misses overlap.
        const BATCH: usize = 16;
        let topics = self.topics.pin();
        for batch in topics.iter().collect::<Vec<_>>().chunks(BATCH) {
            for (_, stats) in batch {
                stats.prefetch_totals();
            }
            for (topic, stats) in batch {
                visit(topic, stats);
            }
        }
    }

    /// Prefetches the totals of these topics.
    pub(super) fn prefetch(&self, topics: &[&str]) {
        let all = self.topics.pin();
        topics.iter().filter_map(|topic| all.get(*topic)).for_each(|stats| stats.prefetch_totals());
    }

    /// Copies the counters whose last copy is old enough; must be called at least every ten seconds.
    pub fn sample(&self, now_ms: i64) {
        self.sample_at(now_ms, now_ms);
    }

    /// As [`Stats::sample_at`], unless that has just run. Each clock advance wakes the caller, but takes no real time.
    pub(super) fn sample_if_due(&self, now_ms: i64, wall_ms: i64) {
        let broker = self.broker.lock();
        let is_same_day = (1..=DAY_MS_MAX).contains(&broker.morning.next_ms.saturating_sub(wall_ms));
        let is_recent = now_ms.saturating_sub(broker.sampled_ms) < SAMPLE_PAUSE_MS;
        drop(broker);
        if !(is_same_day && is_recent) {
            self.sample_at(now_ms, wall_ms);
        }
    }

    /// As [`Stats::sample`]. `now_ms` must never go back; `wall_ms` may, and only decides when a day begins.
    pub(super) fn sample_at(&self, now_ms: i64, wall_ms: i64) {
        for topic in self.topics.pin().values() {
            topic.history.lock().sample(now_ms, topic.counts());
            for group in topic.groups.read().values() {
                group.history.lock().sample(now_ms, group.counts());
            }
        }
        let mut broker = self.broker.lock();
        let totals = self.totals_with(&broker);
        broker.sampled_ms = now_ms;
        broker.history.sample(now_ms, totals.counts());
        broker.timers.sample(now_ms, self.timer_counts());
        self.put_times.sample(now_ms, totals.put_calls);
        if broker.morning.next_ms.saturating_sub(wall_ms) > DAY_MS_MAX {
            broker.morning.next_ms = next_midnight_ms(wall_ms);
        }
        if wall_ms >= broker.morning.next_ms {
            broker.morning = Mornings {
                put_yesterday: broker.morning.put_today,
                put_today: totals.put_messages_of_users,
                get_yesterday: broker.morning.get_today,
                get_today: totals.get_messages_of_users,
                next_ms: next_midnight_ms(wall_ms),
            };
        }
    }
}

/// Returns the next local midnight after `now_ms`; 24 hours later if the calendar fails.
fn next_midnight_ms(now_ms: i64) -> i64 {
    let next = || {
        let today = Timestamp::from_millisecond(now_ms).ok()?.to_zoned_datetime(TimeZone::system());
        let tomorrow = today.start_of_day().ok()?.checked_add(1.day()).ok()?;
        Some(tomorrow.timestamp().as_millisecond())
    };
    next().unwrap_or_else(|| now_ms.saturating_add(24 * 60 * 60 * 1000))
}
