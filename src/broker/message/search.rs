//! The messages of a topic that somebody waits for: found by what is in them, and followed to what became of them.
//!
//! A [`Search`] is looked at again and again, and reads each message of its topic at most once. Of those that are not wanted it
//! remembers the latest with the reason, so that a failed wait can say what came instead. Apache has no counterpart.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;

pub use self::found::{FoundMessage, MessageState};
pub(crate) use super::body::BODY_BYTES_MAX;
use super::body::{Extent, Unpacker};
use super::log_order::LogOrder;
use super::prefilter::Prefilter;
use super::queue_cursor::{QueueCursor, first_from};
use super::state::StateReader;
use super::timeline::{History, Step, meant_for};
use crate::broker::Broker;
use crate::broker::filter::Filter;
use crate::broker::name::{BENCHMARK_TOPIC, DLQ_PREFIX, RETRY_PREFIX, TRANS_HALF_TOPIC};
use crate::broker::topic::queue_ids;
use crate::broker::transaction::CHECK_TIMES;
use crate::wire::body::topic::TopicConfig;
use crate::wire::fields::shorten;
use crate::wire::message::MessageRecord;
use rmq_lite_admin::filter::TextSearch;
pub use rmq_lite_admin::filter::Wanted;

mod found;

/// Messages that are remembered although they are not wanted.
const OTHERS_MAX: usize = 5;
/// Most messages that are found, and bytes of memory that they take.
const FOUND_MAX: (usize, usize) = (10_000, 64 << 20);
/// Most messages that are looked at for one page, and bytes of them, unpacked.
const LOOKED_BACK_MAX: (usize, usize) = (20_000, 256 << 20);
/// The same for one slice of a search that goes on until it has read everything.
const SLICE_MAX: (usize, usize) = (5_000, 16 << 20);

/// A message of the topic that does not match.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OtherMessage {
    /// The message ID.
    pub id: String,
    /// Why it does not match.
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
    text: Option<TextSearch>,
    /// The only topics that it may read.
    topics: Option<BTreeSet<String>>,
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
    times_ms: Option<Range<i64>>,
    /// The messages and bytes after which a look ends. A look back ends after [`LOOKED_BACK_MAX`] unless told.
    bound: Option<(usize, usize)>,
    /// Whether it reads the topic's half messages, because a message that is rolled back never reaches the topic itself.
    reads_half_messages: bool,
    /// Whether a look ahead has ended before the last message.
    has_newer: bool,
    /// Where a look back has ended before it came to the first message.
    older: Option<i64>,
    /// Where the log ended at the first look back.
    first_end: Option<i64>,
    /// Where the log begins that was not looked at.
    read_to: i64,
    /// The next offset of each queue.
    next: BTreeMap<i32, QueueCursor>,
    /// Those that were found, the oldest first.
    found: Vec<FoundMessage>,
    found_bytes: usize,
    /// The latest that are not wanted, by their place in the log.
    others: BTreeMap<i64, OtherMessage>,
    others_count: usize,
    /// Messages of which it is not known whether they are wanted, because they or their bodies could not be read.
    unchecked: usize,
}

impl Search {
    /// Begins a search for messages that were stored from this offset of the commit log on.
    pub fn new(wanted: Wanted, state: MessageState, group: Option<String>, since: i64) -> Self {
        let (most, reads_half_messages) = (FOUND_MAX.0, state == MessageState::RolledBack);
        Self { wanted, state, group, since, most, reads_half_messages, read_to: since, ..Self::default() }
    }

    /// Lets only messages pass that this filter does, which is what [`Wanted::sql`] says.
    pub fn filter_by(&mut self, sql: Arc<Filter>) {
        self.sql = Some(sql);
    }

    /// Adds a free-text search to the conditions.
    pub(crate) fn filter_by_text(&mut self, text: Option<&str>) {
        self.text = TextSearch::new(text);
    }

    /// Limits the search to these topics; `None` allows all.
    pub(crate) fn filter_by_topics(&mut self, topics: Option<BTreeSet<String>>) {
        self.topics = topics;
    }

    /// Looks for at most so many messages: the oldest, or with `back` the newest of those that are there at the first look,
    /// which ends at the latest after [`LOOKED_BACK_MAX`].
    pub fn limit(&mut self, most: usize, back: Option<Before>) {
        (self.most, self.back) = (most.min(FOUND_MAX.0), back);
        self.first_end = None;
    }

    /// Looks only at messages that were stored from one time on and before another, milliseconds since 1970.
    pub fn between(&mut self, from_ms: Option<i64>, until_ms: Option<i64>) {
        self.times_ms =
            from_ms.or(until_ms).map(|_| from_ms.unwrap_or(i64::MIN)..until_ms.unwrap_or(i64::MAX));
    }

    /// Gives a look ahead the bound that a look back has.
    pub fn bound(&mut self) {
        self.bound = Some(LOOKED_BACK_MAX);
    }

    /// Makes each look a short one; [`Search::newer`] says whether more is left.
    pub(super) fn read_in_slices(&mut self, reads_half_messages: bool) {
        (self.bound, self.reads_half_messages) = (Some(SLICE_MAX), reads_half_messages);
    }

    /// Makes the next look go on backwards from [`Search::older`].
    pub(crate) fn go_further_back(&mut self, since: i64) {
        (self.back, self.since) = (Some(Before { offset: self.older.take() }), since);
    }

    /// Makes the next look ahead begin where the first one did.
    pub(super) fn restart(&mut self) {
        self.next.clear();
        self.others.clear();
        (self.others_count, self.unchecked) = (0, 0);
    }

    /// Says whether a look unpacks bodies.
    pub(crate) fn needs_body(&self) -> bool {
        self.wanted.needs_body() || self.text.is_some()
    }

    /// Returns how many messages could not be checked.
    pub(crate) fn unchecked(&self) -> usize {
        self.unchecked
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

    /// Says whether it reads the topic's half messages instead of the topic.
    pub(crate) fn reads_half_messages(&self) -> bool {
        self.reads_half_messages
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
            self.follow(broker, false);
        }
    }

    fn read(&mut self, broker: &Broker) {
        let (is_back, room) = (self.back.is_some(), self.most - self.found.len());
        let (mut found, mut bytes, mut unpacker) = (Vec::new(), self.found_bytes, Unpacker::default());
        self.scan_while(broker, &mut |record| {
            let message =
                FoundMessage::with_body(record, unpacker.unpack(record, BODY_BYTES_MAX).cut(BODY_BYTES_MAX));
            bytes += message.memory_bytes();
            found.push(message);
            (found.len() < room && bytes < FOUND_MAX.1, 0)
        });
        if is_back {
            found.reverse();
        }
        self.found.append(&mut found);
        self.found_bytes = bytes;
    }

    /// Passes at most `max` further wanted messages to `visit` and keeps none of them. `visit` returns how many bytes it
    /// unpacked, which count towards the bound of the look. Reads the store, and may wait for it.
    pub(crate) fn scan(
        &mut self,
        broker: &Broker,
        max: usize,
        visit: &mut dyn FnMut(&MessageRecord<'_>) -> usize,
    ) {
        let mut count = 0;
        self.scan_while(broker, &mut |record| {
            count += 1;
            (count < max, visit(record))
        });
    }

    /// Does the same for as long as the first result of `visit` is true.
    fn scan_while(&mut self, broker: &Broker, visit: &mut dyn FnMut(&MessageRecord<'_>) -> (bool, usize)) {
        let is_half = self.reads_half_messages;
        let topic = if is_half { TRANS_HALF_TOPIC.to_owned() } else { self.wanted.topic.clone() };
        // What is stored from here on is left for the next look, because one queue is read before another: a message could
        // be found without an earlier one.
        let end = broker.store.dispatched_end();
        let mut configs = topics_meant(broker, &topic);
        configs
            .retain(|config| self.topics.as_ref().is_none_or(|topics| topics.contains(&config.topic_name)));
        if configs.is_empty() {
            (self.has_newer, self.older) = (false, None);
            return;
        }
        let back = self.back.take();
        let cursor = |next| QueueCursor { next, log_end: end };
        let mut messages = LogOrder::new(broker, back.is_some());
        let mut prefilter = (back.is_none() && !is_half && !topic.is_empty())
            .then(|| Prefilter::new(broker, &self.wanted, end));
        for config in &configs {
            let name = &*config.topic_name;
            for queue_id in queue_ids(config) {
                let (min, max) = broker.queue_bounds(name, queue_id);
                let by_offset = |offset| first_from(broker, name, queue_id, min..max, offset);
                let known = self.next.get(&queue_id).copied();
                let known = known.filter(|it| !topic.is_empty() && it.is_valid(broker, name, queue_id));
                let next = known.map_or_else(|| by_offset(self.since), |it| it.next);
                self.next.insert(queue_id, cursor(next));
                let last = back.and_then(|back| back.offset).map_or(max, by_offset);
                let mut unread = next..last;
                let in_time = self.times_ms.as_ref().map(|times_ms| {
                    let ranges = broker.store.offsets_stored_in(name, queue_id, unread.clone(), times_ms);
                    unread = ranges.first().zip(ranges.last()).map_or(next..next, |(a, z)| a.start..z.end);
                    ranges
                });
                // The last few are read in any case, to say why they do not match.
                let first = prefilter.as_mut().map(|it| it.first_candidate(queue_id, unread.clone()));
                let first =
                    first.map(|first| first - OTHERS_MAX as i64).filter(|first| *first > unread.start);
                if let Some(first) = first {
                    let compacted = broker.store.compacted_in(name, queue_id, unread.start..first);
                    self.others_count += (first - unread.start - compacted) as usize;
                    self.next.insert(queue_id, cursor(first));
                    unread.start = first;
                }
                for offsets in in_time.as_deref().unwrap_or(std::slice::from_ref(&unread)) {
                    messages.add(name, queue_id, offsets.start.max(unread.start)..offsets.end);
                }
            }
        }
        self.read_to = end.0;
        let bound = self.bound.or(back.map(|_| LOOKED_BACK_MAX)).unwrap_or((usize::MAX, usize::MAX));
        let (mut count, mut bytes_read, mut goes_on, mut unpacker) = (0, 0, true, Unpacker::default());
        while goes_on && let Some(message) = messages.next() {
            let at = message.physical_offset;
            if at >= end {
                if back.is_some() {
                    continue;
                }
                break;
            }
            self.next.insert(message.queue_id, cursor(message.queue_offset + 1));
            if back.is_some() {
                self.older = Some(at.0);
            }
            let bytes = broker.store.read_record(at).ok().flatten();
            count += 1;
            bytes_read += bytes.as_ref().map_or(0, Bytes::len);
            match bytes.as_ref().and_then(|bytes| Some((bytes, MessageRecord::decode(bytes).ok()?))) {
                Some((_, record)) if is_half && !self.is_first_half_message(broker, &record) => {}
                Some((_, record))
                    if self.times_ms.as_ref().is_some_and(|it| !it.contains(&record.store_timestamp)) => {}
                Some((bytes, record)) => {
                    if self.is_wanted(bytes, &record, &mut unpacker, &mut bytes_read) {
                        let (wants_more, unpacked) = visit(&record);
                        (goes_on, bytes_read) = (wants_more, bytes_read + unpacked);
                    }
                }
                // It is damaged, unless it has expired or was deleted a moment ago.
                None => {
                    let is_gone = at < broker.store.min_physical_offset() || broker.store.is_cleared(at);
                    self.unchecked += usize::from(!is_gone);
                }
            }
            goes_on &= count < bound.0 && bytes_read < bound.1;
            if !goes_on {
                self.read_to = at.0 + 1;
            }
        }
        if back.is_some() {
            self.older = self.older.filter(|_| messages.next().is_some());
            // From here on only what comes counts.
            let end = *self.first_end.get_or_insert(end.0);
            (self.since, self.read_to) = (end, end);
            self.next.clear();
        } else {
            self.has_newer = !goes_on && messages.next().is_some();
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

    /// Says whether a half message is for the topic, and not one of the further copies that transaction checks store.
    fn is_first_half_message(&self, broker: &Broker, record: &MessageRecord<'_>) -> bool {
        let is_earlier = |bytes: &Bytes| {
            let earlier = self.since..record.physical_offset;
            MessageRecord::decode(bytes).is_ok_and(|copy| earlier.contains(&copy.physical_offset))
        };
        if meant_for(record) != self.wanted.topic {
            return false;
        }
        // A mismatch is only counted, so one that no check has stored is not worth a query of the index.
        if record.property(CHECK_TIMES).is_none() && self.wanted.property_difference(record).is_some() {
            return true;
        }
        !broker.records_with_id(TRANS_HALF_TOPIC, &record.message_id()).iter().any(is_earlier)
    }

    /// Says whether a record is wanted, and remembers why not. Adds the bytes that it unpacks to `unpacked`.
    fn is_wanted(
        &mut self,
        bytes: &[u8],
        record: &MessageRecord<'_>,
        unpacker: &mut Unpacker,
        unpacked: &mut usize,
    ) -> bool {
        let mut why = self.wanted.property_difference(record);
        if why.is_none() && self.sql.as_ref().is_some_and(|sql| !sql.matches_record(bytes)) {
            let sql = self.wanted.sql.as_deref().unwrap_or_default();
            why = Some(format!("its properties do not match {}", shorten(sql)));
        }
        if why.is_none() && self.wanted.needs_body() {
            let body = unpacker.unpack(record, BODY_BYTES_MAX);
            *unpacked += body.bytes.len().saturating_sub(record.body.len());
            why = match body.extent {
                Extent::Whole => self.wanted.body_difference(body.bytes),
                // Text in the beginning is text in the whole.
                Extent::Truncated
                    if self.wanted.json.is_none() && self.wanted.body_difference(body.bytes).is_none() =>
                {
                    None
                }
                Extent::Truncated => {
                    Some(format!("its body unpacks to more than {} MiB", BODY_BYTES_MAX >> 20))
                }
                Extent::Packed => Some("its body is compressed, but not with zlib".to_owned()),
            };
            self.unchecked += usize::from(why.is_some() && body.extent != Extent::Whole);
        }
        if why.is_none()
            && let Some(text) = self.text.as_ref().filter(|text| !text.is_in_header(record))
        {
            let body = unpacker.unpack(record, BODY_BYTES_MAX);
            *unpacked += body.bytes.len().saturating_sub(record.body.len());
            if body.extent == Extent::Packed || !text.is_in(body.bytes) {
                why = Some("it does not contain the search text".to_owned());
                self.unchecked += usize::from(body.extent != Extent::Whole);
            }
        }
        let Some(why) = why else { return true };
        self.others_count += 1;
        self.others.insert(record.physical_offset, OtherMessage { id: record.message_id(), why });
        if self.others.len() > OTHERS_MAX {
            self.others.pop_first();
        }
        false
    }

    /// Updates the states of the messages that have not been in the wanted state, or of `all`.
    fn follow(&mut self, broker: &Broker, all: bool) {
        let mut reader = StateReader::new(broker, self.group.as_deref());
        for found in self.found.iter_mut().filter(|found| all || !found.was_there) {
            let Some(bytes) = broker.record_at(found.physical_offset) else { continue };
            let Ok(record) = MessageRecord::decode(&bytes) else { continue };
            let states = reader.states(&record);
            found.was_there |= states.reaches(self.state.goal());
            found.set_states(states);
        }
    }

    /// Returns the messages that were found, each in the state in which it is by now. Reads the store, and may wait for it.
    pub fn into_found(mut self, broker: &Broker) -> Vec<FoundMessage> {
        self.follow(broker, true);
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
        self.message_with_history(id, BODY_BYTES_MAX).map(|(message, steps, _)| (message, steps))
    }

    /// Does the same with at most `body_bytes_max` bytes of the body, and says how complete the steps are.
    pub(crate) fn message_with_history(
        &self,
        id: &str,
        body_bytes_max: usize,
    ) -> Option<(FoundMessage, Vec<Step>, History)> {
        let report = self.report_of(id)?;
        let bytes = self.record_at(report.timeline.physical_offset)?;
        let record = MessageRecord::decode(&bytes).ok()?;
        let mut unpacker = Unpacker::default();
        let mut message =
            FoundMessage::with_body(&record, unpacker.unpack(&record, body_bytes_max).cut(body_bytes_max));
        message.set_states(report.states);
        Some((message, report.timeline.steps, report.history))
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

#[cfg(test)]
mod tests {
    use super::MessageState::{Consumed, Dead, Delivered, Retried, Stored};
    use super::*;
    use crate::broker::tests::kit::{Kit, RawClient};
    use crate::wire::code::request;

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
    #[tokio::test]
    async fn what_became_of_them() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        client.join("c", "g", "T").await;
        client.send_message("T", 0, "m", "UNIQ_KEY\u{1}ID1\u{2}").await;
        let state = || {
            let mut search = Search::new(wanted(|_| ()), Consumed, Some("g".to_owned()), 0);
            search.look(&kit.broker);
            let is_there = search.there().count() == 1;
            let state = search.into_found(&kit.broker)[0].state;
            assert_eq!(is_there, state == Consumed);
            state
        };
        let send_back = async |client: &mut RawClient, pulled: &[u8], level: &str| {
            let offset = MessageRecord::decode(pulled).unwrap().physical_offset.to_string();
            let fields = [("offset", &*offset), ("group", "g"), ("delayLevel", level)];
            assert_eq!(client.call(request::CONSUMER_SEND_MSG_BACK, &fields, "").await.code, 0);
        };
        let commit = async |client: &mut RawClient, topic: &str| {
            let fields = [("consumerGroup", "g"), ("topic", topic), ("queueId", "0"), ("commitOffset", "1")];
            assert_eq!(client.call(request::UPDATE_CONSUMER_OFFSET, &fields, "").await.code, 0);
        };
        assert_eq!(state(), Stored);
        let first = client.pull("T", 0, 0).await;
        assert_eq!(state(), Delivered);
        send_back(&mut client, &first.body, "1").await;
        commit(&mut client, "T").await;
        assert_eq!(state(), Retried);
        kit.clock.travel(std::time::Duration::from_secs(1));
        kit.records("%RETRY%g", 0, 1).await;
        let again = client.pull("%RETRY%g", 0, 0).await;
        assert_eq!(state(), Retried);
        commit(&mut client, "%RETRY%g").await;
        assert_eq!(state(), Consumed);
        send_back(&mut client, &again.body, "-1").await;
        assert_eq!(state(), Dead);
    }

    /// Keys and properties count towards the memory that a search keeps.
    #[tokio::test]
    async fn keys_count_towards_the_memory_limit() {
        let kit = Kit::start(&[("messageIndexEnable", "false")]).await;
        kit.broker.topics.create_in_send("TBW102", "T", 1).unwrap();
        let keys = format!("KEYS\u{1}{}\u{2}", "k ".repeat(16_000));
        (0..70).for_each(|_| kit.put("T", 0, &["x"], &keys));
        let mut search = Search::new(wanted(|_| ()), Stored, None, 0);
        search.look(&kit.broker);
        assert!(search.is_full() && search.newer().is_some() && search.there().count() < 70);
    }
}
