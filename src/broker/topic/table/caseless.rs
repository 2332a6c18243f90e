//! Keeps topics that differ only in case out of the table, where the store's volume ignores case ([`case`]).

use std::path::PathBuf;

use super::{State, TopicTable};
use crate::broker::name::case::{self, Spellings};
use rmq_lite_text::CodedText;

impl TopicTable {
    /// From now on refuses a topic that differs only in case from another one, or from a directory in `queue_dir`.
    pub(crate) fn ignore_case(&self, queue_dir: PathBuf) {
        let mut state = self.state.lock();
        state.caseless = Some((queue_dir, Spellings::default()));
        for topic in self.topics.pin().keys() {
            self.record_spelling(&mut state, topic);
        }
    }

    /// Says whether the store's volume ignores case.
    pub(crate) fn ignores_case(&self) -> bool {
        self.state.lock().caseless.is_some()
    }

    /// Refuses a new topic that would share its queues with another one.
    pub(crate) fn check_case(&self, topic: &str) -> Result<(), CodedText> {
        self.check_case_locked(&self.state.lock(), topic)
    }

    pub(super) fn check_case_locked(&self, state: &State, topic: &str) -> Result<(), CodedText> {
        let Some((queue_dir, spellings)) = state.caseless.as_ref().filter(|_| !self.contains(topic)) else {
            return Ok(());
        };
        let in_table = spellings.other(topic, |other| self.contains(other)).map(str::to_owned);
        // A reset removes a topic from the table, but keeps the queues that connected consumers read.
        let other = in_table.or_else(|| case::other_spelling_in(queue_dir, topic));
        other.map_or(Ok(()), |other| Err(case::conflict("topic", topic, &other)))
    }

    /// Records a topic that enters the table. One from a file or from a master cannot be refused, so a conflict is logged.
    pub(super) fn record_spelling(&self, state: &mut State, topic: &str) {
        let Some((_, spellings)) = &mut state.caseless else { return };
        if let Some(other) = spellings.other(topic, |other| self.contains(other)) {
            tracing::error!(
                "topics \"{topic}\" and \"{other}\" overwrite each other's queues because the store's \
                 file system is case-insensitive; delete one of them, or use a case-sensitive file system"
            );
        }
        spellings.prune(self.topics.len(), |other| self.contains(other));
        spellings.insert(topic);
    }

    fn contains(&self, topic: &str) -> bool {
        self.topics.pin().contains_key(topic)
    }
}
