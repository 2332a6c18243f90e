//! The table of ordered faults: what is to go wrong, where and when, for tests and for programs that run a
//! `rmq_lite::server::Server`.
//!
//! Code at a place where something can go wrong says what happens there ([`Event`]) and learns whether a fault strikes.
//! With nothing ordered that is one relaxed load. What a topic or a request is, is not known here. Disk faults are not
//! here but behind `store/disk.rs`.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use rmq_lite_text::{CodedText, coded};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::chaos::Chaos;

/// Hits of one fault that are remembered.
const HITS_KEPT: usize = 20;
/// Most bytes that a hit keeps of a topic or a client ID. A request can have far longer ones than any that is legal.
const HIT_TEXT_BYTES_MAX: usize = 1_024;
/// Most faults that [`Faults::inject`] accepts. Every request is compared with each of them.
const FAULTS_MAX: usize = 1_000;
/// Most duplicates of all those faults together, since one request can trigger them all.
const ALL_DUPLICATES_MAX: u64 = 1_000;

/// A place where something can be made to go wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FaultPoint {
    /// Where a client's request is served.
    Request(Mishap),
    /// Before a message is appended: the put is refused, as on a full disk.
    BeforeAppend,
    /// After the append, before the flush: the put is reported as not flushed.
    AfterAppendBeforeFlush,
    /// At the flush of the commit log: the flush fails.
    Flush,
    /// Between master and slaves: these get nothing of the log for as long as the fault is ordered.
    Replication,
    /// The slave's acknowledgement is lost.
    SlaveAck,
    /// Registration at a NameServer fails.
    NameServerRegister,
    /// The members of a consumer group are told that their queues change, when the fault is ordered.
    Rebalance,
}

/// What can happen to a client's request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mishap {
    /// It is answered with this code and text, and nothing is done for it.
    Refuse {
        /// The code.
        code: i32,
        /// The text.
        remark: String,
    },
    /// It is answered so much later.
    Delay(Duration),
    /// The connection is closed before anything is done for it.
    CloseBefore,
    /// The connection is closed when it has taken effect, instead of an answer.
    CloseAfter,
    /// It takes effect and is never answered.
    NoAnswer,
    /// It is served so many times more, as if the client had repeated it.
    Repeat(u32),
    /// Its message is answered as stored, and is not.
    Lose,
}

/// The requests that a fault applies to. A missing field matches all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "FaultScope"))]
#[serde(default, deny_unknown_fields)]
pub struct Scope {
    /// The name of an Apache `RequestCode`, such as `PULL_MESSAGE`. `SEND_MESSAGE` matches every kind of send.
    #[cfg_attr(feature = "schema", schemars(skip_serializing_if = "Option::is_none"))]
    pub request: Option<String>,
    /// The topic of the request.
    #[cfg_attr(feature = "schema", schemars(skip_serializing_if = "Option::is_none"))]
    pub topic: Option<String>,
    /// The consumer or producer group in the request's header; if there is none, any group of the client.
    #[cfg_attr(feature = "schema", schemars(skip_serializing_if = "Option::is_none"))]
    pub group: Option<String>,
    /// The client ID, which a client sends with its first heartbeat.
    #[cfg_attr(feature = "schema", schemars(skip_serializing_if = "Option::is_none"))]
    pub client_id: Option<String>,
    /// The queue of the request.
    #[cfg_attr(feature = "schema", schemars(skip_serializing_if = "Option::is_none"))]
    pub queue_id: Option<i32>,
}

/// When a fault fires: for each request in its scope that meets all of these conditions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "FaultTimes"))]
#[serde(default, deny_unknown_fields)]
pub struct When {
    /// Fire only for the n-th matching request, counted from 1.
    #[cfg_attr(feature = "schema", schemars(skip_serializing_if = "Option::is_none", range(min = 1)))]
    pub nth: Option<u64>,
    /// Fire only for every n-th matching request: 2 means the second, the fourth, and so on.
    #[cfg_attr(feature = "schema", schemars(skip_serializing_if = "Option::is_none", range(min = 1)))]
    pub every: Option<u64>,
    /// Fire at most this many times.
    #[cfg_attr(feature = "schema", schemars(skip_serializing_if = "Option::is_none", range(min = 1)))]
    pub times: Option<u64>,
    /// Fire with this probability.
    #[cfg_attr(
        feature = "schema",
        schemars(skip_serializing_if = "Option::is_none", range(min = 0, max = 1))
    )]
    pub probability: Option<f64>,
    /// The random seed, which makes `probability` repeatable. The response contains the seed that was used.
    #[cfg_attr(feature = "schema", schemars(skip_serializing_if = "Option::is_none"))]
    pub seed: Option<u64>,
}

/// One fault, as it is ordered.
#[derive(Clone, Debug, PartialEq)]
pub struct Fault {
    /// By which it is replaced and removed.
    pub name: String,
    /// What goes wrong.
    pub point: FaultPoint,
    /// To what it is limited.
    pub only: Scope,
    /// How often it strikes.
    pub when: When,
}

impl Fault {
    /// Makes a fault that strikes whatever comes to this place, and that has the name of the place.
    pub fn at(point: FaultPoint) -> Self {
        Self { name: format!("{point:?}"), point, only: Scope::default(), when: When::default() }
    }

    /// Limits it to this topic.
    #[must_use]
    pub fn for_topic(mut self, topic: &str) -> Self {
        self.only.topic = Some(topic.to_owned());
        self
    }

    /// Lets it strike so many times, then never again.
    #[must_use]
    pub fn times(mut self, times: u64) -> Self {
        self.when.times = Some(times);
        self
    }
}

/// What happens at a place where a fault may strike, as far as it is known there.
#[derive(Clone, Debug, Default)]
pub struct Event<'a> {
    /// The time, in milliseconds since 1970.
    pub at_ms: i64,
    /// Names that the request goes by, its own first.
    pub requests: Vec<&'a str>,
    /// The topic.
    pub topic: Option<&'a str>,
    /// The groups.
    pub groups: Vec<&'a str>,
    /// The client's own name, or its address.
    pub client: Option<&'a str>,
    /// The queue.
    pub queue_id: Option<i32>,
}

/// A request for which a fault fired.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "FaultHit"))]
pub struct Hit {
    /// When the fault fired, in milliseconds since 1970.
    pub at_ms: i64,
    /// The name of the request code.
    pub request: Option<String>,
    /// The topic.
    pub topic: Option<String>,
    /// The client ID, or the client's address if the ID is not known yet.
    pub client: Option<String>,
}

/// A fault in force, and what it has done.
#[derive(Clone, Debug)]
pub struct Ordered {
    /// As it was ordered.
    pub fault: Fault,
    /// How often it has struck.
    pub hits: u64,
    /// The last times, oldest first.
    pub last_hits: VecDeque<Hit>,
    /// Events in its scope so far.
    events: u64,
    random: fastrand::Rng,
}

/// The faults in force; clones share them.
#[derive(Clone, Default)]
pub struct Faults {
    inner: Arc<Inner>,
}

#[derive(Default)]
struct Inner {
    /// Length of the table, so that asking costs one relaxed load while it is empty.
    count: AtomicUsize,
    /// In the order in which they were ordered.
    table: Mutex<Vec<Ordered>>,
    /// Signals a change of the table.
    changed: Notify,
    chaos: OnceLock<Arc<Chaos>>,
}

impl Faults {
    /// Turns on chaos for the rest of the server's life.
    #[doc(hidden)]
    pub fn start_chaos(&self, chaos: Chaos) {
        let _ = self.inner.chaos.set(Arc::new(chaos));
    }

    /// Returns the server's chaos, if it is turned on.
    #[doc(hidden)]
    #[inline]
    pub fn chaos(&self) -> Option<&Arc<Chaos>> {
        self.inner.chaos.get()
    }

    /// Orders a fault; a former one of the same name is replaced.
    pub fn order(&self, fault: Fault) {
        self.change(|table| insert(table, fault));
    }

    /// Like [`Self::order`], but within the limits for faults that come over the network. The error names the limit.
    #[doc(hidden)]
    pub fn inject(&self, fault: Fault) -> Result<(), CodedText> {
        self.change(|table| check_limits(table, &fault).map(|()| insert(table, fault)))
    }

    /// Fails as [`Self::inject`] would, and changes nothing.
    #[doc(hidden)]
    pub fn check_limits(&self, fault: &Fault) -> Result<(), CodedText> {
        check_limits(&self.inner.table.lock(), fault)
    }

    /// Returns the fault of this name.
    #[doc(hidden)]
    pub fn get(&self, name: &str) -> Option<Ordered> {
        self.inner.table.lock().iter().find(|injected| injected.fault.name == name).cloned()
    }

    /// Removes the fault of this name; says whether there was one.
    pub fn remove(&self, name: &str) -> bool {
        self.change(|table| table.extract_if(.., |ordered| ordered.fault.name == name).count() > 0)
    }

    /// Removes every fault; returns how many there were.
    pub fn clear(&self) -> usize {
        self.change(|table| std::mem::take(table).len())
    }

    /// Returns every fault in force.
    pub fn all(&self) -> Vec<Ordered> {
        self.inner.table.lock().clone()
    }

    /// Says whether no fault is ordered anywhere.
    #[inline]
    pub fn none_ordered(&self) -> bool {
        self.inner.count.load(Ordering::Relaxed) == 0
    }

    /// Says whether a fault is ordered at `point`, whatever it is limited to.
    pub fn is_ordered(&self, point: &FaultPoint) -> bool {
        !self.none_ordered() && self.inner.table.lock().iter().any(|ordered| ordered.fault.point == *point)
    }

    /// Waits for as long as a fault is ordered at `point`.
    pub async fn lifted(&self, point: &FaultPoint) {
        loop {
            // Made before the look, so that no change after it is missed.
            let changed = self.inner.changed.notified();
            if !self.is_ordered(point) {
                return;
            }
            changed.await;
        }
    }

    /// Says whether a fault at `point` strikes now.
    #[inline]
    pub fn strikes<'a>(&self, point: FaultPoint, event: impl FnOnce() -> Event<'a>) -> bool {
        !self.none_ordered() && !self.struck(&event(), |ordered| (*ordered == point).then_some(())).is_empty()
    }

    /// Returns what happens to a client's request.
    pub fn mishaps(&self, event: &Event<'_>) -> Vec<Mishap> {
        self.struck(event, |point| match point {
            FaultPoint::Request(mishap) => Some(mishap.clone()),
            _ => None,
        })
    }

    /// Lets an event meet the faults of which `wanted` makes something; returns what it makes of those that strike.
    #[cold]
    fn struck<T>(&self, event: &Event<'_>, wanted: impl Fn(&FaultPoint) -> Option<T>) -> Vec<T> {
        let mut table = self.inner.table.lock();
        let in_scope = table.iter_mut().filter(|ordered| ordered.fault.only.includes(event));
        let struck = in_scope.filter_map(|ordered| {
            let made = wanted(&ordered.fault.point)?;
            ordered.strikes(event).then_some(made)
        });
        struck.collect()
    }

    fn change<R>(&self, change: impl FnOnce(&mut Vec<Ordered>) -> R) -> R {
        let mut table = self.inner.table.lock();
        let result = change(&mut table);
        self.inner.count.store(table.len(), Ordering::Relaxed);
        drop(table);
        self.inner.changed.notify_waiters();
        result
    }
}

/// Adds a fault, or replaces the one of the same name. In a full table it takes the place of the oldest that is used up.
fn insert(table: &mut Vec<Ordered>, fault: Fault) {
    let random = fastrand::Rng::with_seed(fault.when.seed.unwrap_or_default());
    let ordered = Ordered { fault, hits: 0, last_hits: VecDeque::new(), events: 0, random };
    if let Some(former) = table.iter_mut().find(|other| other.fault.name == ordered.fault.name) {
        *former = ordered;
        return;
    }
    if table.len() >= FAULTS_MAX
        && let Some(oldest) = table.iter().position(Ordered::is_used_up)
    {
        table.remove(oldest);
    }
    table.push(ordered);
}

fn check_limits(table: &[Ordered], fault: &Fault) -> Result<(), CodedText> {
    let others = || {
        table
            .iter()
            .filter(|other| !other.is_used_up())
            .map(|other| &other.fault)
            .filter(|other| other.name != fault.name)
    };
    if others().count() >= FAULTS_MAX {
        return Err(coded!(
            "too-many-faults",
            "a server has at most {max} faults; remove one first",
            max = FAULTS_MAX
        ));
    }
    let duplicates = |fault: &Fault| match fault.point {
        FaultPoint::Request(Mishap::Repeat(times)) => u64::from(times),
        _ => 0,
    };
    if others().chain([fault]).map(duplicates).sum::<u64>() > ALL_DUPLICATES_MAX {
        return Err(coded!(
            "too-many-duplicates",
            "the `duplicate` counts of all faults may add up to at most {max}; remove a fault first",
            max = ALL_DUPLICATES_MAX
        ));
    }
    Ok(())
}

impl Scope {
    fn includes(&self, event: &Event<'_>) -> bool {
        fn is_one_of(wanted: Option<&String>, names: &[&str]) -> bool {
            wanted.is_none_or(|wanted| names.contains(&wanted.as_str()))
        }
        is_one_of(self.request.as_ref(), &event.requests)
            && is_one_of(self.topic.as_ref(), event.topic.as_slice())
            && is_one_of(self.group.as_ref(), &event.groups)
            && is_one_of(self.client_id.as_ref(), event.client.as_slice())
            && self.queue_id.is_none_or(|wanted| event.queue_id == Some(wanted))
    }
}

impl Ordered {
    /// Says whether the fault can never fire again.
    fn is_used_up(&self) -> bool {
        let When { nth, times, .. } = self.fault.when;
        nth.is_some_and(|nth| self.events >= nth) || times.is_some_and(|times| self.hits >= times)
    }

    /// Counts an event that is in the fault's scope; says whether the fault strikes it.
    fn strikes(&mut self, event: &Event<'_>) -> bool {
        let kept = |text: &str| text[..text.floor_char_boundary(HIT_TEXT_BYTES_MAX)].to_owned();
        self.events += 1;
        let When { nth, every, times, probability, seed: _ } = self.fault.when;
        let strikes = nth.is_none_or(|nth| self.events == nth)
            && every.is_none_or(|every| self.events.is_multiple_of(every))
            && times.is_none_or(|times| self.hits < times)
            && probability.is_none_or(|chance| self.random.f64() < chance);
        if strikes {
            self.hits += 1;
            if self.last_hits.len() == HITS_KEPT {
                self.last_hits.pop_front();
            }
            self.last_hits.push_back(Hit {
                at_ms: event.at_ms,
                request: event.requests.first().map(|name| (*name).to_owned()),
                topic: event.topic.map(kept),
                client: event.client.map(kept),
            });
        }
        strikes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns which of the first events a fault strikes, counted from one.
    fn struck(when: When, events: u64) -> Vec<u64> {
        let faults = Faults::default();
        faults.order(Fault { when, ..Fault::at(FaultPoint::Flush) });
        (1..=events).filter(|_| faults.strikes(FaultPoint::Flush, Event::default)).collect()
    }

    #[test]
    fn used_up_faults_make_room_for_new_ones() {
        let faults = Faults::default();
        let once = |test: usize| Fault {
            name: test.to_string(),
            when: When { times: Some(1), ..When::default() },
            ..Fault::at(FaultPoint::Request(Mishap::Repeat(5)))
        };
        for test in 0..=FAULTS_MAX {
            faults.inject(once(test)).unwrap();
            assert_eq!(faults.mishaps(&Event::default()).len(), 1);
        }
        assert_eq!((faults.get("0").is_some(), faults.get("1").is_some()), (false, true));
    }

    /// A fault strikes as often as was said; a seed repeats a run.
    #[test]
    fn when_faults_strike() {
        let always = When::default();
        assert_eq!(struck(always, 3), [1, 2, 3]);
        assert_eq!(struck(When { nth: Some(3), ..always }, 6), [3]);
        assert_eq!(struck(When { every: Some(2), ..always }, 7), [2, 4, 6]);
        assert_eq!(struck(When { times: Some(2), ..always }, 7), [1, 2]);
        assert_eq!(struck(When { every: Some(2), times: Some(2), ..always }, 7), [2, 4]);
        let drawn = |seed| struck(When { probability: Some(0.2), seed: Some(seed), ..always }, 1_000);
        assert!((100..300).contains(&drawn(7).len()), "{}", drawn(7).len());
        assert_eq!(drawn(7), drawn(7));
        assert_ne!(drawn(7), drawn(8));
    }

    /// A fault strikes, and counts, only what it is limited to; an event of which something is not known is outside.
    #[test]
    fn what_faults_strike() {
        let event = || Event {
            at_ms: 5,
            requests: vec!["SEND_MESSAGE_V2", "SEND_MESSAGE"],
            topic: Some("T"),
            groups: vec!["g", "h"],
            client: Some("c"),
            queue_id: Some(1),
        };
        let text = |text: &str| Some(text.to_owned());
        let any = Scope::default;
        for (only, strikes) in [
            (any(), true),
            (Scope { request: text("SEND_MESSAGE"), ..any() }, true),
            (Scope { request: text("SEND_MESSAGE_V2"), group: text("h"), queue_id: Some(1), ..any() }, true),
            (Scope { request: text("PULL_MESSAGE"), ..any() }, false),
            (Scope { topic: text("T"), client_id: text("c"), ..any() }, true),
            (Scope { topic: text("T"), client_id: text("d"), ..any() }, false),
            (Scope { group: text("i"), ..any() }, false),
            (Scope { queue_id: Some(0), ..any() }, false),
        ] {
            let faults = Faults::default();
            faults.order(Fault { only: only.clone(), ..Fault::at(FaultPoint::Request(Mishap::NoAnswer)) });
            assert_eq!(faults.mishaps(&event()).len(), usize::from(strikes), "{only:?}");
            let limited = only != Scope::default();
            assert_eq!(faults.mishaps(&Event::default()).is_empty(), limited, "{only:?}");
            assert!(!faults.strikes(FaultPoint::Flush, event), "another place");
        }
    }

    /// Hits are counted, and the last ones told; a fault that is ordered anew begins anew, and one that is removed is
    /// over.
    #[tokio::test]
    async fn faults_in_force() {
        let faults = Faults::default();
        let put = |at_ms| move || Event { at_ms, topic: Some("T"), ..Event::default() };
        assert!(faults.none_ordered() && !faults.strikes(FaultPoint::BeforeAppend, put(0)));
        let fault = Fault::at(FaultPoint::BeforeAppend).for_topic("T");
        faults.order(fault.clone());
        for at_ms in 1..=25 {
            assert!(faults.strikes(FaultPoint::BeforeAppend, put(at_ms)));
        }
        let [told] = faults.all().try_into().unwrap();
        assert_eq!((&told.fault, told.hits, told.last_hits.len()), (&fault, 25, 20));
        let last = Hit { at_ms: 25, request: None, topic: Some("T".to_owned()), client: None };
        assert_eq!((told.last_hits[0].at_ms, &told.last_hits[19]), (6, &last));

        faults.order(fault.times(1));
        assert_eq!(faults.all()[0].hits, 0);
        faults.order(Fault::at(FaultPoint::Replication));
        let lifted = faults.lifted(&FaultPoint::Replication);
        let removed = async {
            tokio::task::yield_now().await;
            assert!(faults.remove("Replication") && !faults.remove("Replication"));
        };
        tokio::join!(lifted, removed);
        assert_eq!((faults.clear(), faults.clear()), (1, 0));
        assert!(faults.none_ordered() && !faults.strikes(FaultPoint::BeforeAppend, put(0)));
    }
}
