//! Finds what the log of a stopped store still has but its consumers no longer see: messages that compaction has removed, and
//! entries of LMQs that expired or were deleted.

use std::collections::{BTreeMap, HashMap};

use crate::broker::name::COMPACTION_GROUP;
use crate::store::lmq::{self, DELETIONS_TOPIC, LmqDeletion, entries_of, for_copy, parent_of};
use crate::store::offline::DeletedTopics;
use crate::store::{StoreOptions, compaction_key};
use crate::wire::message::MessageRecord;

/// The compacted part of a queue.
struct Compacted {
    /// The offset at which it ends.
    until: i64,
    /// The offset of each key's newest message.
    newest: HashMap<Box<str>, i64>,
}

/// Collects its facts in a first pass over the log.
#[derive(Default)]
pub(super) struct Obsolete<'a> {
    /// By topic and queue.
    compacted: HashMap<&'a str, HashMap<i32, Compacted>>,
    /// The last offset of each LMQ.
    last_offsets: HashMap<Box<str>, i64>,
    /// Where in the log each deleted LMQ begins again.
    lmq_starts: HashMap<Box<str>, i64>,
    /// The same for all lite topics of a deleted parent.
    parent_starts: HashMap<Box<str>, i64>,
}

impl<'a> Obsolete<'a> {
    /// `offsets` is the table of `consumerOffset.json`.
    pub(super) fn new(offsets: &'a BTreeMap<String, BTreeMap<i32, i64>>) -> Self {
        let mut obsolete = Self::default();
        for (key, queues) in offsets {
            let Some((topic, COMPACTION_GROUP)) = key.split_once('@') else { continue };
            let queues = queues.iter().map(|(&id, &until)| (id, Compacted { until, newest: HashMap::new() }));
            obsolete.compacted.insert(topic, queues.collect());
        }
        obsolete
    }

    /// Says whether the first pass can find anything.
    pub(super) fn is_possible(&self, options: &StoreOptions) -> bool {
        !self.compacted.is_empty() || lmq::dir(options).exists()
    }

    /// Notes the next record of the log.
    pub(super) fn add(&mut self, record: &MessageRecord<'_>, deleted: &DeletedTopics) {
        let at = record.physical_offset;
        if record.topic == DELETIONS_TOPIC {
            match LmqDeletion::decode(record) {
                LmqDeletion::Names(names) => {
                    self.lmq_starts.extend(names.split(',').map(|it| (it.into(), at)));
                }
                LmqDeletion::Parent(parent) => _ = self.parent_starts.insert(parent.into(), at),
            }
        }
        for (name, offset) in entries_of(record) {
            // Apache deletes an LMQ without a record.
            if self.last_offsets.insert(name.into(), offset).is_some_and(|last| offset <= last) {
                self.lmq_starts.insert(name.into(), at);
            }
        }
        let queue = self.compacted.get_mut(record.topic).and_then(|queues| queues.get_mut(&record.queue_id));
        if let Some((queue, key)) = queue.zip(compaction_key(record))
            && record.queue_offset < queue.until
            && at >= deleted.end_of(record.topic)
        {
            queue.newest.insert(key.into(), record.queue_offset);
        }
    }

    pub(super) fn is_compacted_away(&self, record: &MessageRecord<'_>) -> bool {
        let newest =
            || self.compacted.get(record.topic)?.get(&record.queue_id)?.newest.get(compaction_key(record)?);
        newest().is_some_and(|newest| record.queue_offset < *newest)
    }

    /// Returns other properties for a record if one of its LMQs no longer lists it.
    pub(super) fn without_deleted_lmqs(&self, record: &MessageRecord<'_>) -> Option<String> {
        let lists = |name: &str, _| {
            let starts =
                [self.lmq_starts.get(name), parent_of(name).and_then(|it| self.parent_starts.get(it))];
            starts.into_iter().flatten().all(|start| *start <= record.physical_offset)
        };
        for_copy(record, &lists)
    }
}
