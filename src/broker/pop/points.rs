//! The table of check points in memory: which popped messages are unacknowledged, and when they are due.
//!
//! It knows neither clock nor store; [`super::revive`] keeps one for each queue of the revive log.

mod cached;

use std::collections::BTreeSet;

use foldhash::{HashMap, HashSet};
use smallvec::SmallVec;

use self::cached::Cached;
use super::log_record::{Key, Redelivery};

/// Pause while the timers have not brought everything that is due.
const TIMERS_BEHIND_MS: i64 = 10;

/// One check point.
#[derive(Clone, Debug)]
struct Point {
    /// Queue offsets of the messages.
    offsets: SmallVec<[i64; 8]>,
    /// Bit by place in `offsets`.
    acked: u64,
    /// When what is left is revived.
    due_ms: i64,
    /// Where the check point is in the log, once it is there.
    logged: Option<i64>,
    /// Whether it is from before the start, so that acknowledgements may still be on their way.
    restored: bool,
    /// Whether the client has asked for its messages at another time, which counts as an answer.
    put_off: bool,
    redelivery: Redelivery,
}

impl Point {
    fn all(&self) -> u64 {
        u64::MAX >> (64 - self.offsets.len().clamp(1, 64))
    }

    fn unacked(&self) -> Vec<i64> {
        self.open().collect()
    }

    fn open(&self) -> impl Iterator<Item = i64> {
        let open = self.offsets.iter().enumerate().filter(|(at, _)| self.acked >> at & 1 == 0);
        open.map(|(_, offset)| *offset)
    }
}

/// The unacknowledged messages that a group has of one queue, and has put off or not.
struct Total {
    /// Any of their check points.
    key: Key,
    put_off: bool,
    messages: i64,
    /// Queue offset of the first.
    first: i64,
}

fn totals(points: &HashMap<Key, Point>) -> Vec<Total> {
    let mut totals = HashMap::default();
    for (key, point) in points {
        let total =
            totals.entry((&key.group, &key.topic, key.queue_id, point.put_off)).or_insert_with(|| Total {
                key: key.clone(),
                put_off: point.put_off,
                messages: 0,
                first: i64::MAX,
            });
        for offset in point.open() {
            (total.messages, total.first) = (total.messages + 1, total.first.min(offset));
        }
    }
    totals.into_values().filter(|total| total.messages > 0).collect()
}

/// What an acknowledgement refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Met {
    /// A message that was out.
    Open,
    /// A message that was acknowledged already, was revived, or was never part of its check point.
    Settled,
    /// No check point that this process knows.
    Unknown,
}

/// The check points of one queue of the log; pure, so that it can be compared with a model.
#[derive(Default)]
pub(super) struct Points {
    points: Cached<HashMap<Key, Point>, Vec<Total>>,
    /// Settled check points that the log has yet to bring. They far outnumber the open ones, so nothing iterates over them.
    settled: HashSet<Key>,
    due: BTreeSet<(i64, Key)>,
    /// Places in the log of check points that are not settled.
    logged: BTreeSet<i64>,
    /// Whether no check point from before the start can still come, so that an unknown receipt is void.
    knows_all: bool,
}

impl Points {
    /// Creates the table of a broker whose log was emptied.
    pub(super) fn after_reset() -> Self {
        Self { knows_all: true, ..Self::default() }
    }

    /// Notes that every check point from before the start is in the table or settled.
    pub(super) fn set_complete(&mut self) {
        self.knows_all = true;
    }

    pub(super) fn is_complete(&self) -> bool {
        self.knows_all
    }

    /// Says whether the log has brought an open check point.
    pub(super) fn is_logged(&self, key: &Key) -> bool {
        self.points.get(key).is_some_and(|point| point.logged.is_some())
    }

    /// Adds the check point of a pop.
    pub(super) fn add(&mut self, key: Key, offsets: &[i64], due_ms: i64) {
        self.remove(&key);
        self.due.insert((due_ms, key.clone()));
        let point = Point {
            offsets: offsets.into(),
            acked: 0,
            due_ms,
            logged: None,
            restored: false,
            put_off: false,
            redelivery: Redelivery::Counted,
        };
        self.points.insert(key, point);
    }

    /// Forgets a check point that the log did not take.
    pub(super) fn remove(&mut self, key: &Key) {
        if self.remove_open(key).is_none() {
            self.settled.remove(key);
        }
    }

    fn remove_open(&mut self, key: &Key) -> Option<(Key, Point)> {
        let (key, point) = self.points.remove_entry(key)?;
        let due = (point.due_ms, key);
        self.due.remove(&due);
        if let Some(offset) = point.logged {
            self.logged.remove(&offset);
        }
        Some((due.1, point))
    }

    /// Adds a check point that has come into the log; one from before the start waits until `due_ms`.
    pub(super) fn log(&mut self, key: Key, offsets: &[i64], due_ms: i64, offset: i64) {
        match self.points.get_mut(&key) {
            None if self.settled.remove(&key) => {}
            Some(point) => {
                point.logged = Some(offset);
                self.logged.insert(offset);
            }
            None => {
                self.add(key.clone(), offsets, due_ms);
                self.logged.insert(offset);
                if let Some(point) = self.points.get_mut(&key) {
                    point.logged = Some(offset);
                    point.restored = true;
                }
            }
        }
    }

    /// Adds a check point from before the start that is not in the log yet, unless it is known.
    pub(super) fn add_earlier(&mut self, key: &Key, offsets: &[i64], due_ms: i64) {
        if self.points.contains_key(key) || self.settled.contains(key) {
            return;
        }
        self.add(key.clone(), offsets, due_ms);
        if let Some(point) = self.points.get_mut(key) {
            // Its consumer may be gone, so the clock does not wait for it.
            (point.restored, point.put_off) = (true, true);
        }
    }

    /// Says what an acknowledgement would meet.
    pub(super) fn meets(&self, key: &Key, offset: i64) -> Met {
        let Some(point) = self.points.get(key) else {
            return if self.knows_all || self.settled.contains(key) { Met::Settled } else { Met::Unknown };
        };
        let Some(at) = point.offsets.iter().position(|known| *known == offset) else { return Met::Settled };
        if point.acked >> at & 1 == 1 { Met::Settled } else { Met::Open }
    }

    /// Marks a message as acknowledged.
    pub(super) fn ack(&mut self, key: &Key, offset: i64) {
        let Some(point) = self.points.get_mut(key) else { return };
        let Some(at) = point.offsets.iter().position(|known| *known == offset) else { return };
        point.acked |= 1 << at;
        if point.acked & point.all() == point.all() {
            self.complete(key);
        }
    }

    /// Marks several messages as acknowledged.
    pub(super) fn ack_all(&mut self, key: &Key, offsets: &[i64]) {
        for offset in offsets {
            self.ack(key, *offset);
        }
    }

    /// Marks a check point as done; it stays known until the log has brought it.
    fn complete(&mut self, key: &Key) {
        if let Some((key, Point { logged: None, .. })) = self.remove_open(key) {
            self.settled.insert(key);
        }
    }

    /// Takes a check point whose time has come, with the queue offsets of what is to be revived; one from before the
    /// start only when `all_read` says that the log has been read up to now.
    pub(super) fn take_due(&mut self, now_ms: i64, all_read: bool) -> Option<(Key, Vec<i64>)> {
        if !all_read && self.waits_for_log(now_ms) {
            return None;
        }
        let (due_ms, key) = self.due.first().filter(|(due_ms, _)| *due_ms <= now_ms)?.clone();
        let offsets = self.points.get(&key).map_or_default(Point::unacked);
        self.due.remove(&(due_ms, key.clone()));
        Some((key, offsets))
    }

    /// Says whether the first check point is due and from before the start.
    fn waits_for_log(&self, now_ms: i64) -> bool {
        let first = self.due.first().filter(|(due_ms, _)| *due_ms <= now_ms);
        first.and_then(|(_, key)| self.points.get(key)).is_some_and(|point| point.restored)
    }

    /// Returns when to look again: when the next check point is due, or while the timers are behind, soon.
    pub(super) fn next_look_ms(&self, now_ms: i64, all_brought: bool) -> Option<i64> {
        let behind = !all_brought && self.waits_for_log(now_ms);
        if behind { Some(now_ms + TIMERS_BEHIND_MS) } else { self.next_due_ms() }
    }

    /// Notes that what was taken has been revived, or with a time, that the rest is to be tried again then.
    pub(super) fn revived(&mut self, key: &Key, rest: &[i64], again_ms: i64) {
        if rest.is_empty() {
            self.complete(key);
        } else if let Some(point) = self.points.get_mut(key) {
            for (at, offset) in point.offsets.iter().enumerate() {
                if !rest.contains(offset) {
                    point.acked |= 1 << at;
                }
            }
            point.due_ms = again_ms;
            self.due.insert((again_ms, key.clone()));
        }
    }

    /// Returns when the next check point is due.
    pub(super) fn next_due_ms(&self) -> Option<i64> {
        self.due.first().map(|(due_ms, _)| *due_ms)
    }

    /// Notes that the client has asked for the messages of a check point at another time.
    pub(super) fn put_off(&mut self, key: &Key) {
        if let Some(point) = self.points.get_mut(key) {
            point.put_off = true;
        }
    }

    /// Notes that the next delivery of a check point's messages is no new attempt.
    pub(super) fn suspend(&mut self, key: &Key) {
        if let Some(point) = self.points.get_mut(key) {
            point.redelivery = Redelivery::Suspended;
        }
    }

    pub(super) fn is_suspended(&self, key: &Key) -> bool {
        self.points.get(key).is_some_and(|point| point.redelivery == Redelivery::Suspended)
    }

    /// Returns the unacknowledged messages of each check point.
    pub(super) fn all_out(&self) -> Vec<(Key, Vec<i64>)> {
        self.points.iter().map(|(key, point)| (key.clone(), point.unacked())).collect()
    }

    /// Returns the same for some of them, with the time at which each is due.
    pub(super) fn out_where(&self, is_selected: &dyn Fn(&Key) -> bool) -> Vec<(Key, Vec<i64>, i64)> {
        let selected = self.points.iter().filter(|(key, _)| is_selected(key));
        selected.map(|(key, point)| (key.clone(), point.unacked(), point.due_ms)).collect()
    }

    /// Calls `each` with a key that names a group's queue, a number of unacknowledged messages there, and the first of
    /// them. Those that were put off get their own call, if `also_put_off`.
    pub(super) fn for_each_out(&self, also_put_off: bool, mut each: impl FnMut(&Key, i64, i64)) {
        for total in self.points.summary(totals).iter().filter(|total| also_put_off || !total.put_off) {
            each(&total.key, total.messages, total.first);
        }
    }

    /// Returns the place in the log before which every check point is settled, if the log has been read up to `read`.
    pub(super) fn settled_before(&self, read: i64) -> i64 {
        self.logged.first().copied().unwrap_or(read)
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.points.len() + self.settled.len()
    }
}

#[cfg(test)]
mod tests;
