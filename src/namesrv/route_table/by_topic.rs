//! Rows by topic and broker name, with the sum of the memory that they take.
//!
//! The sum stays right because rows are added and removed only through these functions.

#![allow(missing_docs, reason = "fields are those of the wire")]

use std::collections::HashMap;
use std::sync::Arc;

use smallvec::SmallVec;

use crate::wire::body::mapping::TopicQueueMappingInfo;
use crate::wire::body::route::QueueData;

/// Bytes that a topic takes besides its name and rows.
const TOPIC_BYTES: usize = 128;

/// One broker's part of a topic.
pub trait Row {
    /// Returns the broker that it is about.
    fn broker_name(&self) -> &str;

    /// Returns about how many bytes it takes; the same for as long as it is in a table.
    fn bytes(&self) -> usize;
}

/// The queues that a topic has on one broker: [`QueueData`], with a name that is shared with the table of brokers.
#[derive(Clone, Debug)]
pub struct Queues {
    pub broker_name: Arc<str>,
    pub perm: i32,
    pub read_queue_nums: i32,
    pub write_queue_nums: i32,
    pub topic_sys_flag: i32,
    /// Whether `wipeWritePerm` has removed the write bit that the broker registered.
    pub is_wiped: bool,
}

impl Queues {
    /// Makes a row from a request's data and the shared name of its broker.
    pub fn new(broker_name: Arc<str>, data: &QueueData) -> Self {
        Self {
            broker_name,
            perm: data.perm,
            read_queue_nums: data.read_queue_nums,
            write_queue_nums: data.write_queue_nums,
            topic_sys_flag: data.topic_sys_flag,
            is_wiped: false,
        }
    }

    /// Returns the row in the form that is sent.
    pub fn data(&self) -> QueueData {
        QueueData {
            broker_name: self.broker_name.to_string(),
            read_queue_nums: self.read_queue_nums,
            write_queue_nums: self.write_queue_nums,
            perm: self.perm,
            topic_sys_flag: self.topic_sys_flag,
        }
    }
}

impl Row for Queues {
    fn broker_name(&self) -> &str {
        &self.broker_name
    }

    fn bytes(&self) -> usize {
        size_of::<Self>()
    }
}

impl Row for TopicQueueMappingInfo {
    fn broker_name(&self) -> &str {
        &self.bname
    }

    fn bytes(&self) -> usize {
        // The numbers are in the nodes of a tree, which are two thirds full.
        let queues = self.curr_id_map.len() * 12;
        size_of::<Self>() + self.bname.len() + self.scope.len() + self.topic.len() + queues
    }
}

/// Rows by topic, sorted by broker name; a topic without a row is not in the table.
#[derive(Debug)]
pub struct ByTopic<R> {
    topics: HashMap<String, SmallVec<[R; 1]>>,
    bytes: usize,
}

impl<R> Default for ByTopic<R> {
    fn default() -> Self {
        Self { topics: HashMap::new(), bytes: 0 }
    }
}

impl<R: Row> ByTopic<R> {
    /// Returns the number of topics.
    pub fn len(&self) -> usize {
        self.topics.len()
    }

    /// Returns about how many bytes all rows take.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns by how many bytes a row would make the table larger.
    pub fn growth(&self, topic: &str, broker_name: &str, row_bytes: usize) -> usize {
        let Some(rows) = self.topics.get(topic) else { return TOPIC_BYTES + topic.len() + row_bytes };
        let former = find(rows, broker_name).map_or(0, |at| rows[at].bytes());
        row_bytes.saturating_sub(former)
    }

    /// Says whether a topic has rows.
    pub fn contains(&self, topic: &str) -> bool {
        self.topics.contains_key(topic)
    }

    /// Says whether a topic has a row of this broker.
    pub fn has_row(&self, topic: &str, broker_name: &str) -> bool {
        self.topics.get(topic).is_some_and(|rows| find(rows, broker_name).is_ok())
    }

    /// Returns the rows of a topic, sorted by broker name.
    pub fn get(&self, topic: &str) -> Option<&[R]> {
        self.topics.get(topic).map(SmallVec::as_slice)
    }

    /// Returns each topic with its rows.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &[R])> {
        self.topics.iter().map(|(topic, rows)| (topic, rows.as_slice()))
    }

    /// Returns every row, for a change that keeps its size.
    pub fn rows_mut(&mut self) -> impl Iterator<Item = &mut R> {
        self.topics.values_mut().flatten()
    }

    /// Sets the row of a broker.
    pub fn put(&mut self, topic: String, row: R) {
        self.bytes += self.growth(&topic, row.broker_name(), 0) + row.bytes();
        let rows = self.topics.entry(topic).or_default();
        match find(rows, row.broker_name()) {
            Ok(at) => self.bytes -= std::mem::replace(&mut rows[at], row).bytes(),
            Err(at) => rows.insert(at, row),
        }
    }

    /// Removes a topic.
    pub fn remove(&mut self, topic: &str) {
        self.retain_in(topic, |_| false);
    }

    /// Keeps those rows of a topic for which `keep` returns true.
    pub fn retain_in(&mut self, topic: &str, keep: impl Fn(&R) -> bool) {
        let Some(rows) = self.topics.get_mut(topic) else { return };
        self.bytes -= prune(topic, rows, keep);
        if rows.is_empty() {
            self.topics.remove(topic);
        }
    }

    /// Keeps those rows for which `keep` returns true.
    pub fn retain(&mut self, keep: impl Fn(&str, &R) -> bool) {
        self.topics.retain(|topic, rows| {
            self.bytes -= prune(topic, rows, |row| keep(topic, row));
            !rows.is_empty()
        });
    }
}

/// Removes the rows for which `keep` returns false; returns the number of bytes that this frees.
fn prune<R: Row>(topic: &str, rows: &mut SmallVec<[R; 1]>, keep: impl Fn(&R) -> bool) -> usize {
    let mut gone = 0;
    rows.retain(|row| {
        let kept = keep(row);
        gone += if kept { 0 } else { row.bytes() };
        kept
    });
    gone + if rows.is_empty() { TOPIC_BYTES + topic.len() } else { 0 }
}

fn find<R: Row>(rows: &[R], broker_name: &str) -> Result<usize, usize> {
    rows.binary_search_by(|row| row.broker_name().cmp(broker_name))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Debug)]
    struct Weighed(String, usize);

    impl Row for Weighed {
        fn broker_name(&self) -> &str {
            &self.0
        }

        fn bytes(&self) -> usize {
            self.1
        }
    }

    #[derive(Clone, Debug)]
    enum Step {
        Put(String, Weighed),
        Remove(String),
        RemoveBroker(String),
        RemoveRow(String, String),
    }

    fn step() -> impl Strategy<Value = Step> {
        let (topic, broker) = (|| "[a-c]{1,2}", || "[x-z]");
        prop_oneof![
            4 => (topic(), broker(), 0..99_usize)
                .prop_map(|(topic, broker, bytes)| Step::Put(topic, Weighed(broker, bytes))),
            1 => topic().prop_map(Step::Remove),
            1 => broker().prop_map(Step::RemoveBroker),
            1 => (topic(), broker()).prop_map(|(topic, broker)| Step::RemoveRow(topic, broker)),
        ]
    }

    proptest! {
        /// After any steps the sum is that of the rows, and `growth` returned what `put` then added.
        #[test]
        fn the_sum_is_right(steps in proptest::collection::vec(step(), 0..60)) {
            let mut table = ByTopic::default();
            for step in steps {
                match step {
                    Step::Put(topic, row) => {
                        let (before, growth) = (table.bytes(), table.growth(&topic, &row.0, row.1));
                        table.put(topic, row);
                        prop_assert_eq!(table.bytes().saturating_sub(before), growth);
                    }
                    Step::Remove(topic) => table.remove(&topic),
                    Step::RemoveBroker(broker) => table.retain(|_, row| row.0 != broker),
                    Step::RemoveRow(topic, broker) => table.retain_in(&topic, |row| row.0 != broker),
                }
                let of_topic = |(topic, rows): (&String, &[Weighed])| {
                    assert!(rows.is_sorted_by(|one, other| one.0 < other.0) && !rows.is_empty());
                    TOPIC_BYTES + topic.len() + rows.iter().map(Row::bytes).sum::<usize>()
                };
                prop_assert_eq!(table.bytes(), table.iter().map(of_topic).sum::<usize>());
            }
        }
    }
}
