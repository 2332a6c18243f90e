//! Events that leave no record in the store: deliveries, commits, acknowledgements, failures and decisions about half
//! messages; clients that come and go.
//!
//! A handler adds one [`Event`] of 48 bytes, for a pull one per answer; sends add nothing. The latest 20,000 are kept
//! in a ring. A [`Subscription`] reads from the same ring and remembers only its position, so a slow reader costs
//! nothing; it learns how many events it missed. [`super::message::timeline`] searches the ring for single messages,
//! [`super::message::feed`] sends it to listeners. The same calls keep the `ledger` up to date, which outlasts the
//! ring. Apache has no counterpart.

mod filters;
mod ledger;
mod read;
mod spans;

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::ops::Range;
use std::sync::{Arc, Weak};

use foldhash::{HashMap, HashSet};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

pub(crate) use self::filters::ReadFilter;
use self::ledger::Ledger;
pub(crate) use self::ledger::{LedgerEntry, ReadOutcome};
pub(crate) use self::read::{PassedGap, QueueRead};
use crate::broker::Broker;
use crate::store::{MessageStore, PhysicalOffset, QueueOffset};
use crate::wire::message::MessageRecord;

/// Events kept; after that each new one replaces the oldest. Each takes 48 bytes.
const EVENTS_MAX: usize = 20_000;
/// Names kept before unused ones are dropped; the events in the ring use at most half of them.
const NAMES_MAX: usize = 2 * EVENTS_MAX;
/// Size of the cache of recently used names; a power of two.
const NAMES_NEAR: usize = 4_096;
/// Most events that a subscriber gets at once: they are copied under the lock that handlers need.
const BATCH_MAX: usize = 256;
/// Marks an orderly pop in the detail of a delivery, above the number of its filter. An [`Event`] has no room for it.
const ORDERLY: i64 = 1 << u32::BITS;

/// One event. It holds only numbers, because every pull adds one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    /// When, milliseconds since 1970 on the broker's clock.
    pub at_ms: i64,
    /// Queue offset: the first one of a delivery, or the one that was committed, acknowledged or sent back. For a
    /// decision, the physical offset of the half message.
    pub from: i64,
    /// One past the last queue offset of a delivery; otherwise the same as `from`.
    pub to: i64,
    /// Where the commit log ended, which orders the event among the records of the same millisecond.
    pub(crate) log_end: i64,
    /// Index of its [`Names`].
    names: u32,
    /// The queue.
    pub queue_id: i32,
    /// Number of messages in a delivery; a filter can make it smaller than the distance between `from` and `to`.
    pub messages: u32,
    /// Whether a delivery answers a pop and not a pull.
    pub popped: bool,
    /// What happened.
    pub what: What,
}

/// What can happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum What {
    /// A client was given messages.
    Delivered,
    /// A group has consumed everything before an offset.
    Committed,
    /// A group is done with one message that it had popped.
    Acknowledged,
    /// A group failed to consume a message and sent it back.
    Failed {
        /// Whether it became a dead letter instead of being retried.
        dead: bool,
    },
    /// A producer has decided about a half message.
    Decided {
        /// Whether the message is committed, and so delivered.
        commit: bool,
        /// Whether the broker had asked the producer.
        asked: bool,
    },
    /// A client has joined a group or left it.
    Member {
        /// Whether it has joined.
        joined: bool,
        /// Whether it is one of the group's producers and not of its consumers.
        producer: bool,
    },
    /// The broker stops.
    Stopping,
}

/// The group, topic and client of an event.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct Names {
    /// The group; empty for a decision.
    pub group: Box<str>,
    /// The topic, which may be that of the group's retries; empty for a decision and for members.
    pub topic: Box<str>,
    /// The client that took part; [`NOBODY`] if it is not known.
    pub client: SocketAddr,
}

/// Stands for the client of an event where none is known.
pub const NOBODY: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0));

/// The latest events of one broker, and its ledger. Both locks are leaves.
#[derive(Debug, Default)]
pub(crate) struct Events {
    state: Mutex<State>,
    ledger: Mutex<Ledger>,
    /// Wakes subscribers that have read everything.
    news: Notify,
    /// Weak, because a subscription may outlive the broker and must not keep its files open.
    store: Weak<MessageStore>,
}

#[derive(Debug, Default)]
struct State {
    /// A ring, once it is full.
    latest: Vec<Event>,
    /// A ring beside it: the ledger's number of a delivery's filter, or the offset that a commit replaces (-1 for none).
    details: Vec<i64>,
    /// Events since the start; the next one has this number.
    count: u64,
    /// How many of them are commits.
    commits: u64,
    /// Events with smaller numbers are about messages that are no more.
    cleared: u64,
    /// Whether a subscriber waits for the next event.
    awaited: bool,
    /// Names, to which events refer by index; shared with snapshots.
    names: Arc<Vec<Arc<Names>>>,
    numbers: HashMap<Arc<Names>, u32>,
    /// Cache of recently used indexes into `names`, each at the place that [`place_of`] returns.
    near: Vec<u32>,
}

impl State {
    #[inline]
    fn number(&mut self, group: &str, topic: &str, client: SocketAddr) -> u32 {
        let place = place_of(group, topic, client);
        if let Some(number) = self.near.get(place)
            && let Some(names) = self.names.get(*number as usize)
            && *names.topic == *topic
            && *names.group == *group
            && names.client == client
        {
            return *number;
        }
        self.far_number(group, topic, client, place)
    }

    /// Finds or adds names that are not in the cache. The texts are copied, because those of a request would keep the
    /// read buffer of its connection alive.
    #[cold]
    fn far_number(&mut self, group: &str, topic: &str, client: SocketAddr, place: usize) -> u32 {
        if self.names.len() >= NAMES_MAX {
            self.forget_names();
        }
        let names = Arc::new(Names { group: group.into(), topic: topic.into(), client });
        let next = self.names.len() as u32;
        let number = *self.numbers.entry(names.clone()).or_insert(next);
        if number == next {
            Arc::make_mut(&mut self.names).push(names);
        }
        self.near.resize(NAMES_NEAR, u32::MAX);
        self.near[place] = number;
        number
    }

    /// Drops all names that no event in the ring uses, and numbers the others anew.
    fn forget_names(&mut self) {
        let former = std::mem::take(&mut self.names);
        self.numbers.clear();
        self.near.clear();
        for event in &mut self.latest {
            let names = &former[event.names as usize];
            let next = self.names.len() as u32;
            event.names = *self.numbers.entry(names.clone()).or_insert(next);
            if event.names == next {
                Arc::make_mut(&mut self.names).push(names.clone());
            }
        }
    }

    #[inline]
    fn add(&mut self, event: Event, detail: i64) {
        if self.latest.len() < EVENTS_MAX {
            self.latest.push(event);
            self.details.push(detail);
            self.count += 1;
            return;
        }
        let oldest = self.oldest();
        self.latest[oldest] = event;
        self.details[oldest] = detail;
        self.count += 1;
    }

    /// Returns where the oldest event is.
    #[inline]
    fn oldest(&self) -> usize {
        if self.latest.len() < EVENTS_MAX { 0 } else { (self.count % EVENTS_MAX as u64) as usize }
    }

    /// Returns the events from number `next` on, at most [`BATCH_MAX`], and moves `next` past them.
    fn after(&self, next: &mut u64) -> Option<News> {
        let first = self.count - self.latest.len() as u64;
        let from = first.max(*next);
        let missed = from - *next;
        let to = self.count.min(from + BATCH_MAX as u64);
        *next = to;
        let told = |number: u64| {
            let event = self.latest[(number % EVENTS_MAX as u64) as usize];
            (event, self.names[event.names as usize].clone())
        };
        (from < to).then(|| News { missed, events: (from..to).map(told).collect() })
    }
}

/// Returns the place of these names in the cache; other names may share it.
fn place_of(group: &str, topic: &str, client: SocketAddr) -> usize {
    // Only the ends are hashed, because similar names mostly differ there.
    let end = |text: &str| {
        let bytes = text.as_bytes();
        let end = bytes.last_chunk().map_or_else(
            || bytes.iter().fold(0, |all, byte| all << 8 | u64::from(*byte)),
            |end| u64::from_le_bytes(*end),
        );
        end ^ bytes.len() as u64
    };
    let all = end(group).rotate_left(32) ^ end(topic) ^ u64::from(client.port()).rotate_left(16);
    (all.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> (u64::BITS - NAMES_NEAR.ilog2())) as usize
}

/// A copy of the ring at one moment.
pub(crate) struct EventSnapshot {
    events: Vec<Event>,
    details: Vec<i64>,
    names: Arc<Vec<Arc<Names>>>,
    /// Whether the ring has dropped events since it was last cleared.
    has_evicted: bool,
}

/// A delivery in an [`EventSnapshot`].
pub(crate) struct Delivery<'a> {
    pub(crate) event: &'a Event,
    pub(crate) names: &'a Names,
    pub(crate) is_orderly_pop: bool,
    /// Whether the receiver has left the group since. A member that has its address now may be another client.
    pub(crate) has_left: bool,
}

impl EventSnapshot {
    /// Returns the events, the oldest first, with their names.
    pub(crate) fn all(&self) -> impl DoubleEndedIterator<Item = (&Event, &Names)> + ExactSizeIterator {
        self.events.iter().map(|event| (event, &*self.names[event.names as usize]))
    }

    /// Does the same with each event's detail: for a delivery the argument of [`Events::filter`], for a commit the offset
    /// that was committed before it, or -1.
    pub(crate) fn with_details(&self) -> impl DoubleEndedIterator<Item = (&Event, &Names, i64)> {
        self.all().zip(&self.details).map(|((event, names), detail)| (event, names, *detail))
    }

    /// Returns the deliveries, the newest first.
    pub(crate) fn deliveries(&self) -> impl Iterator<Item = Delivery<'_>> {
        let mut departed = HashSet::default();
        self.with_details().rev().filter_map(move |(event, names, detail)| {
            let member = (&*names.group, names.client);
            if event.what == (What::Member { joined: false, producer: false }) {
                departed.insert(member);
            }
            (event.what == What::Delivered).then(|| Delivery {
                event,
                names,
                is_orderly_pop: event.popped && detail & ORDERLY != 0,
                has_left: departed.contains(&member),
            })
        })
    }

    /// Says whether events from this time on may have been evicted.
    pub(crate) fn lacks_events_since(&self, at_ms: i64) -> bool {
        self.has_evicted && self.events.first().is_some_and(|oldest| at_ms <= oldest.at_ms)
    }
}

impl Events {
    pub(crate) fn new(store: &Arc<MessageStore>) -> Self {
        Self { store: Arc::downgrade(store), ..Self::default() }
    }

    /// Adds an event and wakes waiting subscribers.
    #[inline]
    fn add(&self, state: MutexGuard<'_, State>, event: Event) {
        self.add_with_detail(state, event, 0);
    }

    #[inline]
    fn add_with_detail(&self, mut state: MutexGuard<'_, State>, event: Event, detail: i64) {
        let log_end = self.store.upgrade().map_or(0, |store| store.max_physical_offset().0);
        state.add(Event { log_end, ..event }, detail);
        if std::mem::take(&mut state.awaited) {
            drop(state);
            self.news.notify_waiters();
        }
    }

    /// Returns the offset that the commit with this event number has replaced, if that is known.
    pub(crate) fn replaced_offset(&self, number: u64) -> Option<i64> {
        let state = self.state.lock();
        let is_kept = (state.count - state.latest.len() as u64..state.count).contains(&number);
        is_kept.then(|| state.details[(number % EVENTS_MAX as u64) as usize]).filter(|offset| *offset >= 0)
    }

    /// Counts the events since the start but for commits, which idle consumers repeat.
    pub(crate) fn count_but_commits(&self) -> u64 {
        let state = self.state.lock();
        state.count - state.commits
    }

    /// Returns all events that are kept.
    pub(crate) fn snapshot(&self) -> EventSnapshot {
        let state = self.state.lock();
        let (younger, older) = state.latest.split_at(state.oldest());
        let mut events = [older, younger].concat();
        let first = state.count - events.len() as u64;
        let (younger, older) = state.details.split_at(state.oldest());
        let mut details = [older, younger].concat();
        let cleared = state.cleared.saturating_sub(first) as usize;
        events.drain(..cleared);
        details.drain(..cleared);
        EventSnapshot { events, details, names: state.names.clone(), has_evicted: first > state.cleared }
    }

    /// Forgets all events: their messages are no more, and others get their places.
    pub(crate) fn clear(&self) {
        self.ledger.lock().clear();
        let mut state = self.state.lock();
        state.cleared = state.count;
    }

    /// Records a pull that returned so many messages; none if its filter excluded the whole range.
    pub(crate) fn pulled(&self, read: &QueueRead<'_>, messages: usize) {
        let filter = self.ledger.lock().pulled(read);
        self.add_delivery(read, messages, false, filter.into());
    }

    /// Records a pop that returned the messages at these ascending offsets; none if its filter excluded the whole range.
    pub(crate) fn popped(&self, read: &QueueRead<'_>, taken: &[i64]) {
        let filter = self.ledger.lock().popped(read, taken);
        self.add_delivery(read, taken.len(), true, filter.into());
    }

    /// Records an orderly pop in the same way.
    pub(crate) fn popped_in_order(&self, read: &QueueRead<'_>, taken: &[i64]) {
        let filter = self.ledger.lock().popped(read, taken);
        self.add_delivery(read, taken.len(), true, i64::from(filter) | ORDERLY);
    }

    /// Adds an event for each run of offsets between the gaps that has any of the messages.
    fn add_delivery(&self, read: &QueueRead<'_>, messages: usize, popped: bool, detail: i64) {
        let totals = read.gaps.iter().map(|gap| gap.messages_before).chain([messages]);
        let mut before = 0;
        for (run, total) in read.runs().zip(totals) {
            let messages = total.saturating_sub(std::mem::replace(&mut before, total));
            if messages == 0 {
                continue;
            }
            let messages = u32::try_from(messages).unwrap_or(u32::MAX);
            let (from, to, what) = (run.start, run.end, What::Delivered);
            let mut state = self.state.lock();
            let names = state.number(read.group, read.topic, read.client);
            let event =
                Event { to, messages, popped, ..Event::at(read.at_ms, from, names, read.queue_id, what) };
            self.add_with_detail(state, event, detail);
        }
    }

    /// Records that a group has consumed everything before `offset`. `stored` is its offset until then, which may be from
    /// before a start or restore.
    pub(crate) fn committed(
        &self,
        at_ms: i64,
        (group, topic, queue_id): (&str, &str, i32),
        offset: QueueOffset,
        stored: Option<QueueOffset>,
    ) {
        let before = self.ledger.lock().committed((group, topic, queue_id), offset.0);
        let before = stored.filter(|_| before < 0).map_or(before, |stored| stored.0);
        let mut state = self.state.lock();
        let names = state.number(group, topic, NOBODY);
        state.commits += 1;
        self.add_with_detail(state, Event::at(at_ms, offset.0, names, queue_id, What::Committed), before);
    }

    /// Records that a client acknowledged the message at `offset`; [`Events::settled`] says that this had an effect.
    pub(crate) fn acknowledged(
        &self,
        at_ms: i64,
        group: &str,
        topic: &str,
        queue_id: i32,
        offset: i64,
        client: SocketAddr,
    ) {
        let mut state = self.state.lock();
        let names = state.number(group, topic, client);
        self.add(state, Event::at(at_ms, offset, names, queue_id, What::Acknowledged));
    }

    /// Records that a group sent back the message at `offset`, which is retried or, if `dead`, becomes a dead letter.
    #[allow(clippy::too_many_arguments, reason = "all of it is one event")]
    pub(crate) fn failed(
        &self,
        at_ms: i64,
        group: &str,
        topic: &str,
        queue_id: i32,
        offset: i64,
        dead: bool,
        client: SocketAddr,
    ) {
        self.ledger.lock().failed((group, topic, queue_id), offset, dead);
        let mut state = self.state.lock();
        let names = state.number(group, topic, client);
        self.add(state, Event::at(at_ms, offset, names, queue_id, What::Failed { dead }));
    }

    /// Records a producer's decision about the half message at `half`, made on its own or because it was `asked`.
    pub(crate) fn decided(&self, at_ms: i64, half: i64, commit: bool, asked: bool, client: SocketAddr) {
        if !commit {
            self.ledger.lock().rolled_back(half);
        }
        let mut state = self.state.lock();
        let names = state.number("", "", client);
        self.add(state, Event::at(at_ms, half, names, 0, What::Decided { commit, asked }));
    }

    /// Records that a client has joined a group or left it, as a producer or as a consumer.
    pub(crate) fn member(&self, at_ms: i64, group: &str, joined: bool, producer: bool, client: SocketAddr) {
        let mut state = self.state.lock();
        let names = state.number(group, "", client);
        self.add(state, Event::at(at_ms, 0, names, 0, What::Member { joined, producer }));
    }

    /// Records that the broker stops, so that every subscriber looks once more.
    pub(crate) fn stopping(&self, at_ms: i64) {
        let mut state = self.state.lock();
        let names = state.number("", "", NOBODY);
        self.add(state, Event::at(at_ms, 0, names, 0, What::Stopping));
    }
}

/// Calls that concern only the ledger.
impl Events {
    /// Declares that messages before this offset have a history that this process has not seen: they were stored before
    /// its start, or restored.
    pub(crate) fn observe_from(&self, log_end: PhysicalOffset) {
        self.ledger.lock().observed_from = log_end.0;
    }

    /// Says whether this process has seen the whole life of the record at a physical offset.
    pub(crate) fn has_observed(&self, physical_offset: i64) -> bool {
        physical_offset >= self.ledger.lock().observed_from
    }

    /// Records that a group's offset in a queue is reset from `moved.start` to `moved.end`, forward or back.
    pub(crate) fn offset_reset(
        &self,
        at_ms: i64,
        (group, topic, queue_id): (&str, &str, i32),
        moved: Range<i64>,
        log_end: PhysicalOffset,
    ) {
        self.ledger.lock().reset((group, topic, queue_id), moved, at_ms, log_end.0);
    }

    /// Records that a group is done with the message at `offset`, which it had popped.
    pub(crate) fn settled(&self, queue: (&str, &str, i32), offset: i64) {
        self.ledger.lock().acknowledged(queue, offset);
    }

    /// Records that a consumer dropped the pulled message at `offset` by a filter of its own.
    pub(crate) fn dropped_by_client(&self, queue: (&str, &str, i32), offset: i64) {
        self.ledger.lock().dropped_by_client(queue, offset);
    }

    /// Forgets the reads of a deleted topic, whose offsets a new topic of that name uses again.
    pub(crate) fn forget_topic(&self, topic: &str) {
        self.ledger.lock().forget_topic(topic);
    }

    /// Forgets the reads of a deleted group.
    pub(crate) fn forget_group(&self, group: &str) {
        self.ledger.lock().forget_group(group);
    }

    /// Returns the ledger's entry for a group and a record.
    pub(crate) fn entry(&self, group: &str, record: &MessageRecord<'_>) -> LedgerEntry {
        self.ledger.lock().entry((group, record.topic, record.queue_id), record.queue_offset)
    }

    /// Returns the offset from which the ledger has nothing for a group, topic and queue.
    pub(crate) fn read_end(&self, place: (&str, &str, i32)) -> i64 {
        self.ledger.lock().read_end(place)
    }

    /// Returns the groups that have read a topic.
    pub(crate) fn readers(&self, topic: &str) -> Vec<Arc<str>> {
        self.ledger.lock().readers(topic)
    }

    /// Returns the filter of a delivery, from the detail of its event.
    pub(crate) fn filter(&self, detail: i64) -> ReadFilter {
        self.ledger.lock().filter(detail as u32)
    }

    /// Says whether the half message at a physical offset was rolled back; `None` if that is not known.
    pub(crate) fn is_rolled_back(&self, half: i64) -> Option<bool> {
        self.ledger.lock().is_rolled_back(half)
    }
}

impl Event {
    fn at(at_ms: i64, offset: i64, names: u32, queue_id: i32, what: What) -> Self {
        Self {
            at_ms,
            from: offset,
            to: offset,
            log_end: 0,
            names,
            queue_id,
            messages: 0,
            popped: false,
            what,
        }
    }
}

/// The events since a subscriber's last read.
#[derive(Debug)]
pub struct News {
    /// Number of events that left the ring before the subscriber read them.
    pub missed: u64,
    /// The events after those, in order.
    pub events: Vec<(Event, Arc<Names>)>,
}

/// Follows the events of a broker from the moment of subscribing on.
#[derive(Debug)]
pub struct Subscription {
    events: Arc<Events>,
    /// Number of the first event that was not read.
    next: u64,
}

impl Subscription {
    /// Returns the number of the next event.
    pub fn position(&self) -> u64 {
        self.next
    }

    /// Returns the events that are there, at most 256 at a time; `None` when there are no new ones.
    pub fn read(&mut self) -> Option<News> {
        self.events.state.lock().after(&mut self.next)
    }

    /// Waits for events and returns them, at most 256 at a time. No event is lost when the future is dropped. One of the
    /// last is [`What::Stopping`]; a subscriber that waits after it waits for ever.
    pub async fn next(&mut self) -> News {
        loop {
            let news = {
                let mut state = self.events.state.lock();
                if let Some(news) = state.after(&mut self.next) {
                    return news;
                }
                state.awaited = true;
                // Created under the lock, so that it cannot miss the next event.
                self.events.news.notified()
            };
            news.await;
        }
    }
}

impl Broker {
    /// Follows what happens to messages from now on.
    pub fn subscribe(&self) -> Subscription {
        let next = self.events.state.lock().count;
        self.subscribe_from(next)
    }

    /// Follows what happens to messages from the event of this number on, which a former subscription has told.
    pub(super) fn subscribe_from(&self, next: u64) -> Subscription {
        Subscription { events: self.events.clone(), next }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::filter::Filter;

    const CLIENT: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 1);

    /// The ring stays bounded and in order.
    #[test]
    fn the_oldest_go() {
        let events = Events::default();
        for half in 0..EVENTS_MAX as i64 + 10 {
            events.decided(half, half, true, false, CLIENT);
        }
        let told = events.snapshot();
        assert_eq!((told.events.len(), told.events[0].at_ms), (EVENTS_MAX, 10));
        assert!(told.events.is_sorted_by_key(|event| event.at_ms));
        events.clear();
        events.decided(-1, 0, true, false, CLIENT);
        assert_eq!(events.snapshot().events.len(), 1);
    }

    /// A subscriber is woken, gets every event once and in order with its names, and learns how many it missed when it
    /// was too slow. It gets no events from before it subscribed.
    #[tokio::test]
    async fn subscribers() {
        let events = Arc::new(Events::default());
        events.committed(0, ("G", "T", 0), QueueOffset(1), None);
        let mut slow = Subscription { events: events.clone(), next: 1 };
        let mut quick = Subscription { events: events.clone(), next: 1 };
        let happens = async {
            // The other one waits by now.
            tokio::task::yield_now().await;
            events.acknowledged(7, "G", "T", 3, 9, CLIENT);
        };
        let (news, ()) = tokio::join!(quick.next(), happens);
        let (event, names) = &news.events[0];
        assert_eq!((news.missed, news.events.len(), event.what), (0, 1, What::Acknowledged));
        assert_eq!((event.at_ms, event.queue_id, event.from), (7, 3, 9));
        assert_eq!((&*names.group, &*names.topic, names.client), ("G", "T", CLIENT));
        for at_ms in 0..EVENTS_MAX as i64 + 5 {
            events.committed(at_ms, ("G", "T", 0), QueueOffset(1), None);
        }
        let news = slow.next().await;
        // The acknowledgement and the first five commits.
        assert_eq!((news.missed, news.events.len(), news.events[0].0.at_ms), (6, BATCH_MAX, 5));
        let news = slow.next().await;
        assert_eq!((news.missed, news.events[0].0.at_ms), (0, 5 + BATCH_MAX as i64));
    }

    /// Events keep their names even when these have left the cache; neither the names nor their index grow without
    /// bound.
    #[test]
    fn names_of_events() {
        assert!(size_of::<Event>() <= 48);
        let events = Events::default();
        let client = |at: usize| SocketAddr::from(([127, 0, 0, 1], at as u16));
        let mut wanted = std::collections::VecDeque::new();
        for at in 0..3 * NAMES_MAX {
            let (group, topic) = (format!("group-{}", at % 50_000), format!("topic-{}", at % 7));
            let (at_ms, filter) = (at as i64, &Arc::new(Filter::ALL));
            let read = QueueRead {
                at_ms,
                group: &group,
                topic: &topic,
                queue_id: 1,
                offsets: 2..3,
                gaps: &[],
                client: client(at),
                filter,
                expression: "",
                client_tags: "",
            };
            events.pulled(&read, 1);
            events.committed(at as i64, ("", &topic, 1), QueueOffset(2), None);
            wanted.push_back((group, topic.clone(), client(at)));
            wanted.push_back((String::new(), topic, NOBODY));
        }
        wanted.drain(..wanted.len() - EVENTS_MAX);
        let state = events.state.lock();
        assert!(state.names.len() <= NAMES_MAX && state.numbers.len() == state.names.len());
        drop(state);
        let told = events.snapshot();
        for ((event, names), (group, topic, client)) in told.all().zip(&wanted) {
            assert_eq!(
                (&*names.group, &*names.topic, names.client),
                (&**group, &**topic, *client),
                "{event:?}"
            );
        }
    }
}
