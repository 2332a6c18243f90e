//! Counts the dead letters that still need attention, for the doctor.

use super::state::StateReader;
use crate::broker::Broker;
use crate::broker::name::{dlq_topic, is_system_group};
use crate::broker::retry::resent::ResentFinder;
use crate::broker::topic::queue_ids;
use crate::wire::message::MessageRecord;

/// The oldest open dead letters of a queue that are examined one by one. For the others only committed offsets count.
const EXAMINED_MAX: i64 = 1_000;

impl Broker {
    /// Counts a group's open dead letters that no group has consumed from the dead-letter queue. Where the server has no record
    /// of deliveries, as after a restart, an offset that was committed past a dead letter counts. Reads the store.
    pub(crate) fn unhandled_dead_letters(&self, group: &str) -> i64 {
        let topic = dlq_topic(group);
        let Some(config) = self.topics.get(&topic).filter(|_| self.open_dead_letters(group) > 0) else {
            return 0;
        };
        let mut readers = self.offsets.groups_of_topic(&topic);
        readers.retain(|reader| !is_system_group(reader));
        let mut finder = ResentFinder::new(self, self.first_open_letter(&topic));
        let mut states = None;
        let mut count = 0;
        for queue_id in queue_ids(&config) {
            let marks = self.dead_letter_marks(&topic, queue_id);
            let (first, end) = (marks.first_open.0, marks.end.0);
            let committed = readers.iter().filter_map(|reader| self.offsets.query(reader, &topic, queue_id));
            let committed = committed.map(|offset| offset.0).max().unwrap_or(0);
            let examined_to = end.min(first + EXAMINED_MAX);
            for offset in first..examined_to {
                let bytes = self.record_in_queue(&topic, queue_id, offset);
                let letter = bytes.as_ref().and_then(|bytes| MessageRecord::decode(bytes).ok());
                let is_handled = letter.is_some_and(|letter| {
                    offset < committed
                        && states
                            .get_or_insert_with(|| StateReader::new(self, None))
                            .is_taken_from_dlq(&letter)
                        || finder.is_resent(&letter)
                });
                count += i64::from(!is_handled);
            }
            let rest = committed.clamp(examined_to, end);
            count += (end - rest - self.count_resent(&topic, queue_id, rest)).max(0);
        }
        count
    }
}
