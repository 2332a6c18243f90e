//! Follows the matches of a search to a state, for waits and lists.
//!
//! It keeps only their offsets in the commit log, so its memory does not depend on the size of the messages. Each call does a
//! bounded slice of the work, so that the caller can keep a deadline and knows whether everything was checked.

use std::collections::{BTreeSet, VecDeque};

use super::search::Search;
use super::state::{Goal, StateReader};
use crate::broker::Broker;
use crate::broker::name::TRANS_HALF_TOPIC;
use crate::store::PhysicalOffset;
use crate::wire::message::MessageRecord;

/// Most matches that are followed at a time; the search pauses while there are so many.
pub(crate) const FOLLOWED_MAX: usize = 100_000;
/// Matches whose state one slice computes.
const FOLLOWED_PER_SLICE: usize = 2_000;

/// The matches of one search.
#[derive(Debug, Default)]
pub(crate) struct Matches {
    pub(crate) search: Search,
    goal: Goal,
    /// How many of those that reach the goal are kept.
    kept_max: usize,
    /// The physical offsets of the oldest that have reached the goal.
    reached: BTreeSet<i64>,
    reached_count: usize,
    /// The physical offsets of the others, each with whether a group has yet to finish it; the next one to check is in front.
    open: VecDeque<(i64, bool)>,
    /// How many of them the present round has yet to check.
    round_left: usize,
    /// Whether the last slice read the topic to its end.
    has_read_all: bool,
    /// Whether the search ends at `kept_max` matches.
    is_limited: bool,
    /// How often the search has started again.
    restarts: usize,
}

impl Matches {
    pub(crate) fn new(mut search: Search, goal: Goal, kept_max: usize) -> Self {
        search.read_in_slices(goal == Goal::RolledBack);
        Self { search, goal, kept_max, ..Self::default() }
    }

    /// Makes the matches of a list, which ends at `max` messages.
    pub(crate) fn limited(search: Search, max: usize) -> Self {
        Self { is_limited: true, ..Self::new(search, Goal::Stored, max) }
    }

    /// Says whether the goal depends on more than the messages' arrival.
    pub(crate) fn is_followed(&self) -> bool {
        self.goal != Goal::Stored
    }

    /// Starts again if a reset, a restore, or the emptying or deletion of the topic has removed the matches, and says whether it did.
    pub(crate) fn restart_if_cleared(&mut self, broker: &Broker) -> bool {
        let mut oldest = self.reached.first().into_iter().chain(self.open.front().map(|(offset, _)| offset));
        let topic = if self.goal == Goal::RolledBack { TRANS_HALF_TOPIC } else { self.search.topic() };
        if !oldest.any(|offset| broker.store.is_removed(topic, PhysicalOffset(*offset))) {
            return false;
        }
        let mut search = std::mem::take(&mut self.search);
        search.restart();
        *self = Self {
            search,
            goal: self.goal,
            kept_max: self.kept_max,
            is_limited: self.is_limited,
            restarts: self.restarts + 1,
            ..Self::default()
        };
        true
    }

    /// Returns how often the search has started again.
    pub(crate) fn restarts(&self) -> usize {
        self.restarts
    }

    /// Does one slice of the work; `inspect` sees each new match once. Reads the store, and may wait for it.
    pub(crate) fn advance(&mut self, broker: &Broker, inspect: &mut dyn FnMut(&MessageRecord<'_>) -> usize) {
        if self.round_left == 0 {
            let room = self.room();
            let mut new = Vec::new();
            if room > 0 {
                self.search.scan(broker, room, &mut |record| {
                    new.push(record.physical_offset);
                    inspect(record)
                });
            }
            self.has_read_all = room > 0 && self.search.newer().is_none();
            if self.is_followed() {
                // New matches first. The others wait for a round of their own while the search is behind.
                let checked = if self.has_read_all || room == 0 { self.open.len() } else { 0 };
                self.round_left = new.len() + checked;
                new.into_iter().rev().for_each(|offset| self.open.push_front((offset, true)));
            } else {
                for offset in new {
                    self.reach(offset);
                }
            }
        }
        if self.round_left > 0 {
            self.follow(broker);
        }
    }

    fn follow(&mut self, broker: &Broker) {
        let mut reader = StateReader::new(broker, self.search.group());
        for _ in 0..self.round_left.min(FOLLOWED_PER_SLICE) {
            self.round_left -= 1;
            // A message that has expired or was deleted meanwhile is dropped.
            let Some((offset, _)) = self.open.pop_front() else { continue };
            let Some(bytes) = broker.record_at(offset) else { continue };
            let Ok(record) = MessageRecord::decode(&bytes) else { continue };
            let states = reader.states(&record);
            if states.reaches(self.goal) {
                self.reach(offset);
            } else {
                self.open.push_back((offset, states.is_unfinished()));
            }
        }
    }

    fn reach(&mut self, offset: i64) {
        self.reached_count += 1;
        self.reached.insert(offset);
        if self.reached.len() > self.kept_max {
            self.reached.pop_last();
        }
    }

    /// Says whether the next slice has work to do even if nothing happens meanwhile.
    pub(crate) fn is_behind(&self) -> bool {
        self.round_left > 0 || !self.has_read_all && !self.is_full()
    }

    /// Says whether the last slice read the topic to its end.
    pub(crate) fn has_read_all(&self) -> bool {
        self.has_read_all
    }

    /// Says whether the search has ended at its limit, or paused at [`FOLLOWED_MAX`].
    pub(crate) fn is_full(&self) -> bool {
        self.room() == 0
    }

    fn room(&self) -> usize {
        if self.is_limited { self.kept_max - self.reached_count } else { FOLLOWED_MAX - self.open.len() }
    }

    /// Returns how many matches have reached the goal.
    pub(crate) fn count(&self) -> usize {
        self.reached_count
    }

    /// Returns the physical offsets of the oldest matches that have reached the goal.
    pub(crate) fn reached(&self) -> Vec<i64> {
        self.reached.iter().copied().collect()
    }

    /// Returns the physical offset of the oldest match that may still reach the goal.
    pub(crate) fn first_unfinished(&self) -> Option<i64> {
        self.open.iter().filter(|(_, is_unfinished)| *is_unfinished).map(|(offset, _)| *offset).min()
    }

    /// Returns the physical offsets of the oldest `max` matches that have not reached the goal.
    pub(crate) fn open(&self, max: usize) -> Vec<i64> {
        let mut open: Vec<i64> = self.open.iter().map(|(offset, _)| *offset).collect();
        open.sort_unstable();
        open.truncate(max);
        open
    }
}

#[cfg(test)]
mod tests {
    use super::super::search::{MessageState, Wanted};
    use super::*;
    use crate::broker::tests::kit::Kit;

    #[tokio::test]
    async fn messages_from_before_a_reset_stop_counting() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        let wanted = Wanted { topic: "T".to_owned(), ..Wanted::default() };
        let mut matches = Matches::new(Search::new(wanted, MessageState::Stored, None, 0), Goal::Stored, 10);
        let mut advance = || {
            let restarted = matches.restart_if_cleared(&kit.broker);
            matches.advance(&kit.broker, &mut |_| 0);
            (restarted, matches.count())
        };
        client.send_message("T", 0, "old", "").await;
        assert_eq!([advance(), advance()], [(false, 1), (false, 1)]);
        kit.broker.reset(&[]).unwrap().1.delete();
        client.send_message("T", 0, "new", "").await;
        assert_eq!([advance(), advance()], [(true, 1), (false, 1)]);
        kit.broker.store.delete_topic("T").unwrap();
        assert_eq!([advance(), advance()], [(true, 0), (false, 0)]);
    }
}
