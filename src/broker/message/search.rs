//! The messages of a topic that somebody waits for: found by what is in them, and followed to what became of them.
//!
//! A [`Search`] is looked at again and again. It reads each message of its topic once, and asks the
//! [timeline](super::timeline) only about those that are wanted. Of the others it remembers the latest with the reason, so
//! that whoever waits in vain learns what came instead. Apache has no counterpart.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use self::wanted::Wanted;
use self::wanted::keys;
use super::log_order::LogOrder;
use super::timeline::{Step, meant_for};
use crate::broker::Broker;
use crate::broker::filter::Filter;
use crate::broker::name::{BENCHMARK_TOPIC, DLQ_PREFIX, RETRY_PREFIX, TRANS_HALF_TOPIC};
use crate::broker::topic::queue_ids;
use crate::store::{PhysicalOffset, QueueOffset};
use crate::wire::body::topic::TopicConfig;
use crate::wire::fields::shorten;
use crate::wire::message::{MessageRecord, properties, property_name};

mod wanted;

/// Messages that are remembered although they are not wanted.
const OTHERS_MAX: usize = 5;
/// Longest body that is looked at or shown, in bytes.
pub(crate) const BODY_BYTES_MAX: usize = 16 << 20;
/// Most messages that are found, and bytes of their bodies.
const FOUND_MAX: (usize, usize) = (10_000, 64 << 20);
/// Most messages that are looked at for one page, and bytes of them.
const LOOKED_BACK_MAX: (usize, usize) = (20_000, 256 << 20);
/// Messages whose way is looked up at a time.
const FOLLOWED_MAX: usize = 100;

/// What can have become of a message for a consumer group, or for its producer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MessageState {
    /// It can be consumed.
    #[default]
    Stored,
    /// A consumer has it.
    Delivered,
    /// A consumer failed, and it comes again or has done so.
    Retried,
    /// It is done with.
    Consumed,
    /// It is a dead letter.
    Dead,
    /// Its transaction was rolled back.
    RolledBack,
}

/// A message that is wanted.
#[derive(Clone, Debug, Serialize)]
pub struct FoundMessage {
    /// The id that its producer gave it; the offset message id when it has none.
    pub id: String,
    /// Its place in the log, by which mqadmin finds it.
    pub offset_id: String,
    /// The topic it is meant for.
    pub topic: String,
    /// The queue.
    pub queue_id: i32,
    /// Its index in the queue.
    pub queue_offset: i64,
    /// When its producer made it, milliseconds since 1970.
    pub born_ms: i64,
    /// When it was stored, milliseconds since 1970.
    pub stored_ms: i64,
    /// Its tag.
    pub tag: Option<String>,
    /// Its keys.
    pub keys: Vec<String>,
    /// All its properties.
    pub properties: BTreeMap<String, String>,
    /// Its body, inflated if it was compressed.
    pub body: String,
    /// How `body` is written: `text`, or `base64` if it is none.
    pub body_encoding: &'static str,
    /// How often it was consumed in vain.
    pub reconsume_times: i32,
    /// What became of it.
    pub state: MessageState,
    /// Where it begins in the commit log.
    #[serde(skip)]
    pub physical_offset: i64,
    /// Whether it has been in the state that is waited for.
    #[serde(skip)]
    was_there: bool,
}

/// A message of the topic that is not wanted.
#[derive(Clone, Debug, Serialize)]
pub struct OtherMessage {
    /// As [`FoundMessage::id`].
    pub id: String,
    /// What is different, in words.
    pub why: String,
}

/// Where a look back begins: at the newest message unless told.
#[derive(Clone, Copy, Debug, Default)]
pub struct Before {
    /// Only messages before this offset of the commit log.
    pub offset: Option<i64>,
}

/// Follows the messages that are wanted.
#[derive(Debug, Default)]
pub struct Search {
    wanted: Wanted,
    /// The compiled expression of `wanted`.
    sql: Option<Arc<Filter>>,
    /// The state in which they are wanted, for this group or for any.
    state: MessageState,
    group: Option<String>,
    /// Messages before this offset of the commit log do not count.
    since: i64,
    /// So many are enough.
    most: usize,
    /// Whether the newest of those that are there are looked for, and not the oldest; and before what.
    back: Option<Before>,
    /// Only messages that were stored from the first time on and before the second, milliseconds since 1970.
    times_ms: (Option<i64>, Option<i64>),
    /// Whether a look ahead ends after [`LOOKED_BACK_MAX`], as a look back does.
    is_bounded: bool,
    /// Whether a look ahead has ended before the last message.
    has_newer: bool,
    /// Where a look back has ended before it came to the first message.
    older: Option<i64>,
    /// Where the log begins that was not looked at.
    read_to: i64,
    /// The next offset of each queue.
    next: BTreeMap<i32, i64>,
    /// Those that were found, the oldest first.
    found: Vec<FoundMessage>,
    found_bytes: usize,
    /// From which of them on their way is looked up next.
    followed: usize,
    /// The latest that are not wanted, by their place in the log.
    others: BTreeMap<i64, OtherMessage>,
    others_count: usize,
}

impl Search {
    /// Begins a search for messages that were stored from this offset of the commit log on.
    pub fn new(wanted: Wanted, state: MessageState, group: Option<String>, since: i64) -> Self {
        Self { wanted, state, group, since, most: FOUND_MAX.0, read_to: since, ..Self::default() }
    }

    /// Lets only messages pass that this filter does, which is what [`Wanted::sql`] says.
    pub fn filter_by(&mut self, sql: Arc<Filter>) {
        self.sql = Some(sql);
    }

    /// Looks for at most so many messages: the oldest, or with `back` the newest of those that are there at the first look,
    /// which ends at the latest after [`LOOKED_BACK_MAX`].
    pub fn limit(&mut self, most: usize, back: Option<Before>) {
        (self.most, self.back) = (most.min(FOUND_MAX.0), back);
    }

    /// Looks only at messages that were stored from one time on and before another, milliseconds since 1970.
    pub fn between(&mut self, from_ms: Option<i64>, until_ms: Option<i64>) {
        self.times_ms = (from_ms, until_ms);
    }

    /// Gives a look ahead the bound that a look back has.
    pub fn bound(&mut self) {
        self.is_bounded = true;
    }

    /// Returns where the next look ahead begins; `None` if this one came to the last message.
    pub fn newer(&self) -> Option<i64> {
        self.has_newer.then_some(self.read_to)
    }

    /// Returns where the next look back begins; `None` if there is nothing older.
    pub fn older(&self) -> Option<i64> {
        self.older
    }

    /// Returns up to where the log was looked at: a search from there on finds what this one does not.
    pub fn read_to(&self) -> i64 {
        self.read_to
    }

    /// Returns the topic.
    pub fn topic(&self) -> &str {
        &self.wanted.topic
    }

    /// Returns the group that the state is about, if it is about one.
    pub fn group(&self) -> Option<&str> {
        self.group.as_deref()
    }

    /// Says whether the messages are followed to what becomes of them, and not only to their topic.
    pub fn is_followed(&self) -> bool {
        self.state != MessageState::Stored
    }

    /// Reads what is new. Reads the store, and may wait for it.
    pub fn look(&mut self, broker: &Broker) {
        if !self.is_full() {
            self.read(broker);
        }
        if self.is_followed() {
            self.follow(broker);
        }
    }

    fn read(&mut self, broker: &Broker) {
        // What is rolled back never reaches its topic.
        let is_half = self.state == MessageState::RolledBack;
        let topic = if is_half { TRANS_HALF_TOPIC.to_owned() } else { self.wanted.topic.clone() };
        // What is stored from here on is left for the next look, because one queue is read before another: a message could
        // be found without an earlier one.
        let end = broker.store.dispatched_end();
        let configs = topics_meant(broker, &topic);
        if configs.is_empty() {
            return;
        }
        let back = self.back.take();
        let mut messages = LogOrder::new(broker, back.is_some());
        for config in &configs {
            let name = &*config.topic_name;
            for queue_id in queue_ids(config) {
                let (min, max) = broker.queue_bounds(name, queue_id);
                let by_offset = |offset| first_from(broker, name, queue_id, (min, max), offset);
                let by_time = |time_ms| broker.offset_at(name, queue_id, time_ms).clamp(min, max);
                let known = self.next.get(&queue_id).copied();
                let known = known.filter(|next| !topic.is_empty() && (min..=max).contains(next));
                let next = known.unwrap_or_else(|| by_offset(self.since));
                self.next.insert(queue_id, next);
                let last = back.and_then(|back| back.offset).map_or(max, by_offset);
                let (from, until) =
                    (self.times_ms.0.map_or(min, by_time), self.times_ms.1.map_or(max, by_time));
                messages.add(name, queue_id, next.max(from)..last.min(until));
            }
        }
        self.read_to = end.0;
        let mut looked_at = (0, 0);
        let is_bounded = self.is_bounded || back.is_some();
        let is_enough = |(count, bytes): (usize, usize)| {
            is_bounded && (count >= LOOKED_BACK_MAX.0 || bytes >= LOOKED_BACK_MAX.1)
        };
        while !self.is_full()
            && !is_enough(looked_at)
            && let Some(message) = messages.next()
        {
            let at = message.physical_offset;
            if at >= end {
                continue;
            }
            self.next.insert(message.queue_id, message.queue_offset + 1);
            let bytes = broker.store.read_record(at).ok().flatten();
            looked_at = (looked_at.0 + 1, looked_at.1 + bytes.as_ref().map_or(0, Bytes::len));
            if back.is_some() {
                self.older = Some(at.0);
            }
            if let Some(bytes) = &bytes
                && let Ok(record) = MessageRecord::decode(bytes)
                && (!is_half || meant_for(&record) == self.wanted.topic)
            {
                let is_true = self.sql.as_ref().is_none_or(|sql| sql.matches_record(bytes));
                self.take(&record, is_true);
            }
            if self.is_full() || is_enough(looked_at) {
                self.read_to = at.0 + 1;
            }
        }
        if back.is_some() {
            self.older = self.older.filter(|_| messages.next().is_some());
            // From here on only what comes counts.
            (self.since, self.read_to) = (end.0, end.0);
            self.next.clear();
            self.found.reverse();
        } else {
            self.has_newer = messages.next().is_some();
        }
        if topic.is_empty() {
            // The ids of queues say nothing where there are several topics.
            self.since = self.read_to;
            self.next.clear();
        }
    }

    /// Says whether so many messages are meant that no further ones are looked for.
    pub fn is_full(&self) -> bool {
        self.found.len() >= self.most || self.found_bytes >= FOUND_MAX.1
    }

    /// Takes a record if it is wanted; `is_true` is what the SQL92 expression says.
    fn take(&mut self, record: &MessageRecord<'_>, is_true: bool) {
        let body = record.unpacked_body(BODY_BYTES_MAX);
        let untrue = || {
            let sql = self.wanted.sql.as_deref().filter(|_| !is_true)?;
            Some(format!("its properties do not fulfil {}", shorten(sql)))
        };
        let Some(why) = self.wanted.difference(record, &body).or_else(untrue) else {
            let found = FoundMessage::of(record, &body);
            // A half message has another copy for each question to its producer.
            if self.state != MessageState::RolledBack || !self.found.iter().any(|other| other.id == found.id)
            {
                self.found_bytes += found.body.len();
                self.found.push(found);
            }
            return;
        };
        self.others_count += 1;
        self.others.insert(record.physical_offset, OtherMessage { id: record.message_id(), why });
        if self.others.len() > OTHERS_MAX {
            self.others.pop_first();
        }
    }

    /// Finds out what became of the messages that have not been in the wanted state.
    fn follow(&mut self, broker: &Broker) {
        let mut open: Vec<&mut FoundMessage> =
            self.found.iter_mut().filter(|found| !found.was_there).collect();
        if open.is_empty() {
            return;
        }
        let from = self.followed % open.len();
        open.rotate_left(from);
        open.truncate(FOLLOWED_MAX);
        self.followed = from + open.len();
        let steps = broker.steps(open.iter().map(|found| (&*self.wanted.topic, &*found.id)));
        for (found, steps) in open.into_iter().zip(steps) {
            let states = states(&steps, self.group.as_deref());
            found.state = states.last().copied().unwrap_or_default();
            found.was_there = states.contains(&self.state);
        }
    }

    /// Returns the messages that were found, each in the state in which it is by now. Reads the store, and may wait for it.
    pub fn into_found(mut self, broker: &Broker) -> Vec<FoundMessage> {
        let topic = Some(&*self.wanted.topic).filter(|topic| !topic.is_empty());
        let steps = broker.steps(self.found.iter().map(|found| (topic.unwrap_or(&found.topic), &*found.id)));
        for (found, steps) in self.found.iter_mut().zip(steps) {
            found.state = present_state(&steps, self.group.as_deref());
        }
        self.found
    }

    /// Returns the messages that are or were in the wanted state, the oldest first.
    pub fn there(&self) -> impl Iterator<Item = &FoundMessage> {
        self.found.iter().filter(|found| !self.is_followed() || found.was_there)
    }

    /// Returns those that were found and are not in the wanted state yet.
    pub fn on_their_way(&self) -> impl Iterator<Item = &FoundMessage> {
        self.found.iter().filter(|found| self.is_followed() && !found.was_there)
    }

    /// Returns the messages of the topic that are not wanted, the latest first and few of them, and how many there were.
    pub fn others(&self) -> (Vec<OtherMessage>, usize) {
        (self.others.values().rev().cloned().collect(), self.others_count)
    }
}

impl Broker {
    /// Finds a message in whatever topic it is, by the id that its producer gave it or by its offset message id, and tells
    /// what happened to it. Reads the store, and may wait for it.
    pub fn message(&self, id: &str) -> Option<(FoundMessage, Vec<Step>)> {
        let place = self.record_named(id);
        let named = place.as_ref().and_then(|bytes| MessageRecord::decode(bytes).ok());
        let own = named.map_or_else(|| id.to_owned(), |record| record.message_id());
        // Those of which it is only a key are no answer.
        let life = self.timeline(None, id).into_iter().find(|life| life.id == own)?;
        let bytes = self.record_at(life.physical_offset)?;
        let record = MessageRecord::decode(&bytes).ok()?;
        let mut message = FoundMessage::of(&record, &record.unpacked_body(BODY_BYTES_MAX));
        message.state = present_state(&life.steps, None);
        Some((message, life.steps))
    }
}

/// Returns the topic of this name; without a name all to which producers send, so that no message is found twice.
fn topics_meant(broker: &Broker, name: &str) -> Vec<Arc<TopicConfig>> {
    if !name.is_empty() {
        return broker.topics.get(name).into_iter().collect();
    }
    let has_copies = |name: &str| {
        name.starts_with(RETRY_PREFIX)
            || name.starts_with(DLQ_PREFIX)
            || (broker.topics.is_system(name) && name != BENCHMARK_TOPIC)
    };
    broker.topics.all().into_iter().filter(|config| !has_copies(&config.topic_name)).collect()
}

/// Returns the first offset of a queue whose message was stored from `since` on.
fn first_from(
    broker: &Broker,
    topic: &str,
    queue_id: i32,
    (mut low, mut high): (i64, i64),
    since: i64,
) -> i64 {
    while since > 0 && low < high {
        let middle = low + (high - low) / 2;
        let entry = broker.store.queue_entries(topic, queue_id, QueueOffset(middle), 1);
        if entry.first().is_some_and(|entry| entry.physical_offset < PhysicalOffset(since)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    low
}

impl FoundMessage {
    /// Shows a record with its unpacked body.
    pub(crate) fn of(record: &MessageRecord<'_>, body: &[u8]) -> Self {
        let text = std::str::from_utf8(body).ok();
        let all = properties(record.properties_str().unwrap_or_default());
        Self {
            id: record.message_id(),
            offset_id: record.offset_message_id(),
            topic: meant_for(record).to_owned(),
            queue_id: record.queue_id,
            queue_offset: record.queue_offset,
            born_ms: record.born_timestamp,
            stored_ms: record.store_timestamp,
            tag: record.property(property_name::TAGS).map(str::to_owned),
            keys: keys(record).map(str::to_owned).collect(),
            properties: all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            body: text.map_or_else(|| STANDARD.encode(body), str::to_owned),
            body_encoding: if text.is_some() { "text" } else { "base64" },
            reconsume_times: record.reconsume_times,
            state: MessageState::Stored,
            physical_offset: record.physical_offset,
            was_there: false,
        }
    }

    /// Returns the value by which messages are put in order: `key`, `sharding_key` or `property:<name>`.
    pub fn value(&self, of: &str) -> Option<&str> {
        match of.strip_prefix("property:") {
            Some(name) => self.properties.get(name).map(String::as_str),
            None if of == "sharding_key" => {
                self.properties.get(property_name::SHARDING_KEY).map(String::as_str)
            }
            None => self.keys.first().map(String::as_str),
        }
    }
}

/// Returns the states in which a message has been for a group, or for any; the last is the one that counts.
fn states(steps: &[Step], group: Option<&str>) -> Vec<MessageState> {
    let groups: BTreeSet<&str> = steps.iter().filter_map(|step| step.group.as_deref()).collect();
    let mut states = vec![MessageState::Stored];
    for group in groups.into_iter().filter(|own| group.is_none_or(|group| group == *own)) {
        add_states(steps, group, &mut states);
    }
    if steps.iter().any(|step| step.what == "rolled back") {
        states.push(MessageState::RolledBack);
    }
    states
}

fn present_state(steps: &[Step], group: Option<&str>) -> MessageState {
    states(steps, group).last().copied().unwrap_or_default()
}

fn add_states(steps: &[Step], group: &str, states: &mut Vec<MessageState>) {
    let own = || steps.iter().filter(|step| step.group.as_deref() == Some(group));
    let count = |what: &str| own().filter(|step| step.what == what).count();
    let (failed, retried) = (count("failed"), count("retry"));
    // A group also goes on behind a message that it has sent back. It is done when it is behind the last copy of it.
    let last =
        own().rfind(|step| step.what == "retry").or_else(|| steps.iter().find(|step| step.what == "stored"));
    let is_behind = |step: &Step| {
        ["consumed", "offset passed"].contains(&step.what)
            && last.is_none_or(|last| {
                (&step.topic, step.queue_id, step.queue_offset)
                    == (&last.topic, last.queue_id, last.queue_offset)
            })
    };
    if own().next().is_some() {
        states.push(MessageState::Delivered);
    }
    if failed + retried > 0 {
        states.push(MessageState::Retried);
    }
    if count("dead") > 0 {
        states.push(MessageState::Dead);
    } else if failed <= retried && own().any(is_behind) {
        states.push(MessageState::Consumed);
    }
}

#[cfg(test)]
mod tests {
    use super::MessageState::{Consumed, Dead, Delivered, Retried, Stored};
    use super::*;
    use crate::broker::tests::kit::Kit;

    fn wanted(change: impl FnOnce(&mut Wanted)) -> Wanted {
        let mut wanted = Wanted { topic: "T".to_owned(), ..Wanted::default() };
        change(&mut wanted);
        wanted
    }

    /// Messages are found by each part, in the order in which they were stored, and from a place in the log on; of the others
    /// it is known why.
    #[tokio::test]
    async fn by_what_is_in_them() {
        let kit = Kit::start(&[]).await;
        kit.broker.topics.create_in_send("TBW102", "T", 2).unwrap();
        kit.put(
            "T",
            1,
            &["first"],
            "TAGS\u{1}a\u{2}KEYS\u{1}k1 k2\u{2}colour\u{1}red\u{2}UNIQ_KEY\u{1}ID1\u{2}",
        );
        kit.put("T", 0, &["second", "third"], "TAGS\u{1}b\u{2}");
        let found = |wanted: Wanted, since: i64| {
            let mut search = Search::new(wanted, MessageState::Stored, None, since);
            search.look(&kit.broker);
            let bodies: Vec<String> = search.there().map(|found| found.body.clone()).collect();
            (bodies, search.others())
        };
        let (all, _) = found(wanted(|_| ()), 0);
        assert_eq!(all, ["first", "second", "third"]);
        for wanted in [
            wanted(|it| it.tag = Some("a".into())),
            wanted(|it| it.key = Some("k2".into())),
            wanted(|it| it.key = Some("ID1".into())),
            wanted(|it| it.property = [("colour".into(), "red".into())].into()),
            wanted(|it| it.body_contains = Some("irs".into())),
        ] {
            let (bodies, (others, count)) = found(wanted, 0);
            assert_eq!((&*bodies, count, others.len()), (&["first".to_owned()][..], 2, 2));
        }
        let (nothing, (others, _)) = found(wanted(|it| it.tag = Some("c".into())), 0);
        assert!(nothing.is_empty());
        assert_eq!(others[0].why, "its tag is \"b\", not \"c\"");
        let mut search = Search::new(wanted(|_| ()), MessageState::Stored, None, 0);
        search.look(&kit.broker);
        let second = search.there().nth(1).unwrap().physical_offset;
        assert_eq!(found(wanted(|_| ()), second).0, ["second", "third"]);
        kit.put("T", 0, &["fourth"], "");
        search.look(&kit.broker);
        assert_eq!(search.there().count(), 4, "each message is found once");
    }

    /// Pages follow each other without a gap, in the order of the log, while messages come to several queues at once.
    #[tokio::test]
    async fn page_by_page() {
        let kit = Kit::start(&[]).await;
        kit.broker.topics.create_in_send("TBW102", "T", 4).unwrap();
        let mut found = Vec::new();
        std::thread::scope(|threads| {
            let kit = &kit;
            let senders = [0, 1, 2, 3].map(|queue_id| {
                threads.spawn(move || (0..500).for_each(|_| kit.put("T", queue_id, &["body"], "")))
            });
            let mut since = 0;
            loop {
                let is_all = senders.iter().all(std::thread::ScopedJoinHandle::is_finished);
                let mut search = Search::new(wanted(|_| ()), MessageState::Stored, None, since);
                search.limit(7, None);
                search.look(&kit.broker);
                since = search.read_to();
                let before = found.len();
                found.extend(search.there().map(|found| found.physical_offset));
                if is_all && found.len() == before {
                    return;
                }
            }
        });
        assert_eq!(found.len(), 2_000);
        assert!(found.is_sorted_by(|one, other| one < other));
    }

    /// The newest messages are found without those before them, in the usual order; if there are none, the next one.
    #[tokio::test]
    async fn the_newest() {
        let kit = Kit::start(&[]).await;
        kit.broker.topics.create_in_send("TBW102", "T", 2).unwrap();
        let newest = |wanted: Wanted| {
            let mut search = Search::new(wanted, MessageState::Stored, None, 0);
            search.limit(3, Some(Before::default()));
            search.look(&kit.broker);
            search
        };
        let bodies = |search: &Search| {
            search.there().map(|found| found.body.clone()).collect::<Vec<String>>().join(" ")
        };
        let (mut any, mut red) = (newest(wanted(|_| ())), newest(wanted(|it| it.tag = Some("red".into()))));
        for number in 0..600 {
            kit.put("T", number % 2, &[&number.to_string()], "");
        }
        assert_eq!(bodies(&newest(wanted(|_| ()))), "597 598 599");
        assert_eq!(bodies(&newest(wanted(|it| it.body_contains = Some("00".into())))), "300 400 500");
        assert_eq!(bodies(&newest(wanted(|it| it.body_contains = Some("123".into())))), "123");
        kit.put("T", 1, &["last"], "TAGS\u{1}red\u{2}");
        any.look(&kit.broker);
        red.look(&kit.broker);
        assert_eq!((&*bodies(&any), &*bodies(&red)), ("0 1 2", "last"));
    }

    /// A page ends after a bounded number of messages in either direction, and says where the next one begins.
    #[tokio::test]
    async fn a_page_has_a_bound() {
        let kit = Kit::start(&[]).await;
        kit.broker.topics.create_in_send("TBW102", "T", 1).unwrap();
        kit.put("T", 0, &["first"], "");
        (0..LOOKED_BACK_MAX.0 / 500).for_each(|_| kit.put("T", 0, &["-"; 500], ""));
        kit.put("T", 0, &["last"], "");
        let page = |text: &str, since, back| {
            let mut search =
                Search::new(wanted(|it| it.body_contains = Some(text.into())), Stored, None, since);
            search.bound();
            search.limit(9, back);
            search.look(&kit.broker);
            (search.there().count(), search.newer().or(search.older()))
        };
        let (found, newer) = page("last", 0, None);
        assert_eq!((found, page("last", newer.unwrap(), None)), (0, (1, None)));
        let (found, offset) = page("first", 0, Some(Before::default()));
        assert_eq!((found, page("first", 0, Some(Before { offset }))), (0, (1, None)));
    }

    /// One message is found by its id alone, wherever it is, and not by a key.
    #[tokio::test]
    async fn by_its_id() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        client.send_message("T", 0, "now", "KEYS\u{1}k1\u{2}UNIQ_KEY\u{1}ID1\u{2}").await;
        client.send_message("T", 0, "later", "DELAY\u{1}2\u{2}UNIQ_KEY\u{1}ID2\u{2}").await;
        kit.put("T", 0, &["without an id"], "");
        let (found, steps) = kit.broker.message("ID1").unwrap();
        assert_eq!((&*found.body, &*found.topic, found.state), ("now", "T", Stored));
        assert_eq!(steps.iter().map(|step| step.what).collect::<Vec<_>>(), ["sent", "stored"]);
        assert_eq!(kit.broker.message(&found.offset_id).unwrap().0.id, "ID1");
        let (waiting, steps) = kit.broker.message("ID2").unwrap();
        assert_eq!((&*waiting.body, &*waiting.topic, steps[1].what), ("later", "T", "delayed"));
        kit.clock.travel(std::time::Duration::from_secs(5));
        let records = kit.records("T", 0, 3).await;
        assert_eq!(kit.broker.message("ID2").unwrap().0.queue_offset, 2);
        let bare = MessageRecord::decode(&records[1]).unwrap().offset_message_id();
        assert_eq!(kit.broker.message(&bare).unwrap().0.body, "without an id");
        assert!(kit.broker.message("k1").is_none() && kit.broker.message("nothing").is_none());
    }

    /// A message that was sent back is not consumed because its group has gone on, but when its last retry is; a dead letter
    /// never is.
    #[test]
    fn what_became_of_them() {
        let of = |what: &'static str, group: &str, topic: &str| Step {
            what,
            group: Some(group.to_owned()).filter(|group| !group.is_empty()),
            topic: topic.to_owned(),
            ..Step::default()
        };
        let mut steps =
            vec![of("stored", "", "T"), of("delivered", "g", "T"), of("offset passed", "other", "T")];
        assert_eq!(states(&steps, Some("g")), [Stored, Delivered]);
        assert_eq!(states(&steps, Some("other")), [Stored, Delivered, Consumed]);
        assert_eq!(states(&steps, None).last(), Some(&Consumed));
        steps.extend([of("offset passed", "g", "T"), of("failed", "g", "SCHEDULE_TOPIC_XXXX")]);
        assert_eq!(states(&steps, Some("g")), [Stored, Delivered, Retried]);
        steps.extend([of("retry", "g", "%RETRY%g"), of("delivered", "g", "%RETRY%g")]);
        assert_eq!(states(&steps, Some("g")), [Stored, Delivered, Retried]);
        steps.push(of("offset passed", "g", "%RETRY%g"));
        assert_eq!(states(&steps, Some("g")).last(), Some(&Consumed));
        steps.push(of("dead", "g", "%DLQ%g"));
        assert_eq!(states(&steps, Some("g")), [Stored, Delivered, Retried, Dead]);
    }
}
