//! Uses the index to prove that messages do *not* have a key, which it can only where it is known to be complete.

use super::index_file::TopicHash;
use super::{MessageStore, PhysicalOffset};

/// The dispatched messages of a topic that may have a key.
pub(crate) struct KeyCandidates {
    /// Physical offsets, sorted.
    offsets: Vec<i64>,
    /// Every message before this physical offset is a candidate, too.
    complete_from: i64,
}

impl KeyCandidates {
    /// Returns the first candidate from a physical offset on, or else the largest offset.
    pub(crate) fn first_from(&self, at: PhysicalOffset) -> PhysicalOffset {
        if at.0 < self.complete_from {
            return at;
        }
        let next = self.offsets.get(self.offsets.partition_point(|offset| *offset < at.0));
        PhysicalOffset(next.copied().unwrap_or(i64::MAX))
    }
}

/// Topics that are looked up in the index at a time.
const TOPICS_AT_ONCE: usize = 64;

impl MessageStore {
    /// Returns those of these topics in which [`MessageStore::query_message`] may find a key. Reads no record.
    pub(crate) fn topics_with_key<T: Copy>(
        &self,
        topics: &[T],
        hash_of: impl Fn(T) -> TopicHash,
        key: &str,
    ) -> Vec<T> {
        let (with_key, mut found) = (TopicHash::for_key(key), Vec::new());
        for topics in topics.chunks(TOPICS_AT_ONCE) {
            let hashes: Vec<i32> = topics.iter().map(|topic| with_key(hash_of(*topic))).collect();
            let results = topics.iter().zip(self.index.has_any(&hashes));
            found.extend(results.filter_map(|(topic, is_found)| is_found.then_some(*topic)));
        }
        found
    }

    /// Reads at most `max` index entries of a key, and no record.
    pub(crate) fn key_candidates(&self, topic: &str, key: &str, max: usize) -> KeyCandidates {
        let mut offsets = self.index.query(TopicHash::new(topic).key(key), max, i64::MIN, i64::MAX);
        offsets.sort_unstable();
        let truncated_at = offsets.first().copied().filter(|_| offsets.len() == max);
        KeyCandidates { complete_from: self.index.complete_from().max(truncated_at.unwrap_or(0)), offsets }
    }
}
