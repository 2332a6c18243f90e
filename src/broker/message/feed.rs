//! What happens on a broker, told to whoever listens: messages that are stored, as they are in the log, and all else, from the
//! latest [events](crate::broker::event).
//!
//! Sends leave no event, so a [`Feed`] reads the log when it has grown, as a slave does. Nothing is done for it while nobody
//! listens, and a slow reader costs the others nothing. All that it must remember is its [`Position`]; a reader that was away
//! goes on from there. The words are those of the [timeline](super::timeline). Apache has no counterpart.

use std::fmt;
use std::str::FromStr;

use serde::Serialize;

use super::timeline::{HIDDEN, Step, is_of_traces, meant_for};
use crate::broker::Broker;
use crate::broker::event::{Event, NOBODY, Names, What};
use crate::broker::name::{INNER_PRODUCERS, TOOLS_CONSUMER_GROUP, is_sending_forbidden};
use crate::store::{PhysicalOffset, QueueOffset};
use crate::wire::message::{MessageRecord, sys_flag};
use rmq_lite_text::{CodedText, coded};

/// What the log tells.
const IN_THE_LOG: [&str; 9] =
    ["stored", "delayed", "delay canceled", "half", "checked", "given up", "failed", "retry", "dead"];
/// What only events tell.
const IN_EVENTS: [&str; 10] = [
    "delivered",
    "consumed",
    "offset passed",
    "committed",
    "rolled back",
    "consumer joined",
    "consumer left",
    "producer joined",
    "producer left",
    "stopping",
];
/// Most records of the log that are looked at in one go.
const RECORDS_MAX: usize = 1_000;
/// Most bytes of ids and names that are read in one go; clients choose their length.
const ID_BYTES_MAX: usize = 256 << 10;

/// What a reader wants to be told.
#[derive(Clone, Debug, Default)]
pub struct Interest {
    /// Only what is about this topic.
    topic: Option<String>,
    /// Only what is about this group.
    group: Option<String>,
    /// Only such things; everything when it is empty.
    kinds: Vec<String>,
}

impl Interest {
    /// Makes the interest in one topic, one group, or some kinds of events, with commas between them; the error is one line
    /// for a person.
    pub fn new(topic: Option<String>, group: Option<String>, kinds: Option<&str>) -> Result<Self, String> {
        Self::parse(topic, group, kinds).map_err(String::from)
    }

    /// As [`Interest::new`], with a coded error.
    pub(crate) fn parse(
        topic: Option<String>,
        group: Option<String>,
        kinds: Option<&str>,
    ) -> Result<Self, CodedText> {
        let kinds: Vec<String> =
            kinds.map_or_else(Vec::new, |kinds| kinds.split(',').map(str::to_owned).collect());
        let is_known = |kind: &str| IN_THE_LOG.contains(&kind) || IN_EVENTS.contains(&kind);
        if let Some(kind) = kinds.iter().find(|kind| !is_known(kind)) {
            let all = [&IN_THE_LOG[..], &IN_EVENTS[..]].concat().join(", ");
            return Err(coded!(
                "event-kind-unknown",
                "unknown event type \"{kind}\"; expected one of: {known}",
                kind,
                known = all
            ));
        }
        Ok(Self { topic, group, kinds })
    }

    fn has_topic(&self, topics: [&str; 2]) -> bool {
        self.topic.as_deref().is_none_or(|topic| topics.contains(&topic))
    }

    fn has(&self, step: &Step) -> bool {
        (self.group.is_none() || self.group == step.group)
            && (self.kinds.is_empty() || self.kinds.iter().any(|kind| kind == step.what))
    }

    fn is_in_the_log(&self) -> bool {
        self.kinds.is_empty() || self.kinds.iter().any(|kind| IN_THE_LOG.contains(&&**kind))
    }
}

/// How far a reader is. As text it is three numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// When the broker started, because events are numbered from then on.
    boot_ms: i64,
    /// Number of the next event.
    event: u64,
    /// Where the next message begins in the log.
    log: PhysicalOffset,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.boot_ms, self.event, self.log.0)
    }
}

impl FromStr for Position {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut parts = text.splitn(3, '-');
        let mut next = || parts.next().unwrap_or_default();
        let (boot_ms, event, log) = (next().parse()?, next().parse()?, next().parse()?);
        Ok(Self { boot_ms, event, log: PhysicalOffset(log) })
    }
}

/// An event of a message, a client or the broker.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Happening {
    /// The event as a step of a timeline. If it is about several messages, the step is that of the last.
    #[serde(flatten)]
    pub step: Step,
    /// The message ID; null if it is unknown or the event is not about a message.
    pub id: Option<String>,
    /// The topic that the message was sent to, if a delay or retry topic may be holding it.
    pub meant_for: Option<String>,
    /// How many messages were delivered at once.
    pub messages: Option<u32>,
}

/// What a reader gets at once.
#[derive(Debug)]
pub struct News {
    /// Events that were lost before the reader came to them, whatever they were about.
    pub missed: u64,
    /// What has happened since, each with the position behind it.
    pub happened: Vec<(Position, Happening)>,
}

/// Tells one reader what happens.
#[derive(Clone, Debug)]
pub struct Feed {
    interest: Interest,
    position: Position,
}

impl Feed {
    /// Begins with what happens from now on, or behind a former position if the broker has run on since. May wait for the
    /// store.
    pub fn new(broker: &Broker, interest: Interest, former: Option<Position>) -> Self {
        let mut position = Position {
            boot_ms: broker.stats.boot_ms(),
            event: broker.subscribe().position(),
            log: broker.store.dispatched_end(),
        };
        if let Some(former) = former.filter(|former| former.boot_ms == position.boot_ms) {
            (position.event, position.log) = (former.event.min(position.event), former.log.min(position.log));
        }
        Self { interest, position }
    }

    /// Returns how far the reader is.
    pub fn position(&self) -> Position {
        self.position
    }

    /// Says whether a former reader can go on here: another run of the broker knows nothing of its position.
    pub fn follows(&self, former: &Position) -> bool {
        self.position.boot_ms == former.boot_ms
    }

    /// Resolves when something may have happened that [`Feed::read`] has not told.
    pub async fn more(&self, broker: &Broker) {
        let mut events = broker.subscribe_from(self.position.event);
        tokio::select! {
            _ = events.next() => {}
            () = broker.store.dispatched_end_moved(self.position.log), if self.interest.is_in_the_log() => {}
        }
    }

    /// Returns the next things that have happened, if any, in their order. Reads the store, and may wait for it.
    pub fn read(&mut self, broker: &Broker) -> News {
        let events = broker.subscribe_from(self.position.event).read();
        let (missed, events) = events.map_or((0, Vec::new()), |news| (news.missed, news.events));
        self.position.event += missed;
        // The end is looked up after the events, because a message is stored before anything else happens to it.
        let end =
            if self.interest.is_in_the_log() { broker.store.dispatched_end() } else { self.position.log };
        if self.position.log > end {
            // The log has begun again.
            self.position.log = PhysicalOffset(0);
        }
        let (mut happened, mut events) = (Vec::new(), events.into_iter().peekable());
        let (mut counted, mut id_bytes) = (0, 0);
        let mut is_full = |happened: &[(Position, Happening)]| {
            let new = happened[std::mem::replace(&mut counted, happened.len())..].iter();
            id_bytes += new
                .flat_map(|(_, it)| [&it.id, &it.meant_for, &it.step.group])
                .flatten()
                .map(String::len)
                .sum::<usize>();
            id_bytes >= ID_BYTES_MAX
        };
        for _ in 0..RECORDS_MAX {
            let bytes = broker.store.first_record(self.position.log, end);
            let Some(record) = bytes.as_ref().and_then(|bytes| MessageRecord::decode(bytes).ok()) else {
                self.position.log = end;
                while !is_full(&happened)
                    && let Some((event, names)) = events.next()
                {
                    self.event(broker, &event, &names, &mut happened);
                }
                break;
            };
            let is_earlier = |event: &Event| event.log_end <= record.physical_offset;
            while !is_full(&happened)
                && let Some((event, names)) = events.next_if(|(event, _)| is_earlier(event))
            {
                self.event(broker, &event, &names, &mut happened);
            }
            if is_full(&happened) {
                break;
            }
            self.position.log = PhysicalOffset(record.physical_offset + i64::from(record.total_size));
            happened.extend(self.of_record(broker, &record).map(|it| (self.position, it)));
        }
        News { missed, happened }
    }

    /// Reads once, keeps at most `max` things, and goes on with what happens from now on; says whether it has passed over
    /// anything. So the cost does not depend on how much happens.
    pub fn sample(&mut self, broker: &Broker, max: usize) -> (News, bool) {
        let now = Self::new(broker, Interest::default(), None).position;
        let mut news = self.read(broker);
        let Position { event, log, .. } = self.position;
        let is_behind = event < now.event || (self.interest.is_in_the_log() && log < now.log);
        (self.position.event, self.position.log) = (event.max(now.event), log.max(now.log));
        let is_cut = news.happened.len() > max;
        news.happened.truncate(max);
        (news, is_behind || is_cut)
    }

    fn event(
        &mut self,
        broker: &Broker,
        event: &Event,
        names: &Names,
        happened: &mut Vec<(Position, Happening)>,
    ) {
        let happening = self.of_event(broker, event, names);
        self.position.event += 1;
        happened.extend(happening.map(|it| (self.position, it)));
    }

    /// Returns what a record of the log tells, if the reader wants to know.
    fn of_record(&self, broker: &Broker, record: &MessageRecord<'_>) -> Option<Happening> {
        let is_of_broker = |topic| is_sending_forbidden(topic) && !HIDDEN.contains(&topic);
        if [record.topic, meant_for(record)].into_iter().any(is_of_broker)
            || is_of_traces(record.topic)
            || !sys_flag::is_queued(record.sys_flag)
            || !self.interest.has_topic([record.topic, meant_for(record)])
        {
            return None;
        }
        let mut step = broker.stored(record);
        if step.group.is_none() {
            step.client = Some(record.born_host.to_string());
        }
        self.interest.has(&step).then(|| Happening {
            step,
            id: Some(record.message_id()),
            meant_for: Some(meant_for(record).to_owned()),
            messages: None,
        })
    }

    /// Returns what the event at the reader's position tells, if the reader wants to know and the log does not tell it.
    fn of_event(&self, broker: &Broker, event: &Event, names: &Names) -> Option<Happening> {
        let (what, last) = match event.what {
            What::Delivered => ("delivered", event.to - 1),
            What::Committed => ("offset passed", event.from - 1),
            What::Acknowledged => ("consumed", event.from),
            What::Decided { commit: true, .. } => ("committed", 0),
            What::Decided { commit: false, .. } => ("rolled back", 0),
            What::Member { joined: true, producer: true } => ("producer joined", 0),
            What::Member { joined: false, producer: true } => ("producer left", 0),
            What::Member { joined: true, producer: false } => ("consumer joined", 0),
            What::Member { joined: false, producer: false } => ("consumer left", 0),
            What::Stopping => ("stopping", 0),
            What::Failed { .. } => return None,
        };
        let mut step = Step {
            at_ms: event.at_ms,
            what,
            topic: names.topic.to_string(),
            queue_id: event.queue_id,
            queue_offset: last,
            group: Some(names.group.to_string()).filter(|group| !group.is_empty()),
            client: (names.client != NOBODY).then(|| names.client.to_string()),
            ..Step::default()
        };
        // Looking at messages is reported only to a reader that asks for the tools' group.
        let is_tool = *names.group == *TOOLS_CONSUMER_GROUP && self.interest.group.is_none();
        if last < 0 || is_tool || *names.group == *INNER_PRODUCERS || !self.interest.has(&step) {
            return None;
        }
        // Idle consumers repeat their commits.
        if event.what == What::Committed
            && broker.events.replaced_offset(self.position.event) == Some(event.from)
        {
            return None;
        }
        let bytes = match event.what {
            What::Decided { .. } => broker.record_at(event.from),
            What::Delivered | What::Committed | What::Acknowledged => {
                let entries = broker.store.queue_entries(&names.topic, event.queue_id, QueueOffset(last), 1);
                entries.first().and_then(|entry| broker.record_at(entry.physical_offset.0))
            }
            _ => None,
        };
        let record = bytes.as_ref().and_then(|bytes| MessageRecord::decode(bytes).ok());
        if let Some(record) = &record {
            if event.what == What::Acknowledged
                && broker.events.entry(&names.group, record).is_discarded(record)
            {
                return None;
            }
            record.topic.clone_into(&mut step.topic);
            (step.queue_id, step.queue_offset) = (record.queue_id, record.queue_offset);
        }
        let topic = record.as_ref().map_or(&*names.topic, meant_for);
        let delivered = (event.what == What::Delivered).then_some(event.messages);
        // A filter may have left out the last one.
        let is_exact = delivered.is_none_or(|count| i64::from(count) == event.to - event.from);
        self.interest.has_topic([&step.topic, topic]).then(|| Happening {
            id: record.as_ref().filter(|_| is_exact).map(MessageRecord::message_id),
            meant_for: Some(topic.to_owned()).filter(|topic| !topic.is_empty()),
            messages: delivered,
            step,
        })
    }
}

#[cfg(test)]
mod tests;
