//! The records of a broker's commit log file by queue, so that a floor can serve them in the broker's layout.

use std::fs::File;
use std::io;
use std::path::Path;

use foldhash::HashMap;
use memmap2::Mmap;

use crate::store::{HEAD_BYTES, MAGIC, number_at};

/// Positions in a record whose hosts have IPv4 addresses.
const MAGIC_AT: usize = 4;
const QUEUE_ID_AT: usize = 12;
const BODY_LENGTH_AT: usize = HEAD_BYTES - 4;

/// The records of each topic and queue ID, in their order.
pub struct Backlog<'a>(HashMap<&'a [u8], Queues<'a>>);

type Queues<'a> = HashMap<u32, Vec<&'a [u8]>>;

impl Backlog<'static> {
    /// Maps a file until the process ends. No broker may write to it any more.
    pub fn open(path: &Path) -> io::Result<Self> {
        #[allow(unsafe_code)]
        // SAFETY: the benchmark has stopped the broker that wrote the file.
        let log = unsafe { Mmap::map(&File::open(path)?)? };
        Self::parse(Box::leak(Box::new(log))).ok_or_else(|| io::Error::other("the log is empty or damaged"))
    }
}

impl<'a> Backlog<'a> {
    fn parse(mut log: &'a [u8]) -> Option<Self> {
        let mut topics = HashMap::<_, Queues<'_>>::default();
        while number_at(log, MAGIC_AT) == Some(MAGIC) {
            let record = log.split_off(..number_at(log, 0)? as usize)?;
            let body_end = HEAD_BYTES + number_at(record, BODY_LENGTH_AT)? as usize;
            let (&topic_bytes, rest) = record.get(body_end..)?.split_first()?;
            let queues = topics.entry(rest.get(..topic_bytes.into())?).or_default();
            queues.entry(number_at(record, QUEUE_ID_AT)?).or_default().push(record);
        }
        (!topics.is_empty()).then_some(Self(topics))
    }

    /// Returns at most `count` records of a queue from `offset` on.
    pub fn read(&self, topic: &[u8], queue_id: u32, offset: usize, count: usize) -> &[&'a [u8]] {
        let queue = self.0.get(topic).and_then(|queues| queues.get(&queue_id));
        let rest = queue.and_then(|records| records.get(offset..)).unwrap_or_default();
        &rest[..count.min(rest.len())]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(topic: u8, queue_id: u8, body: u8) -> Vec<u8> {
        let mut record = [&[0; 87][..], &[1, body, 1, topic, 0, 0]].concat();
        (record[3], record[15]) = (93, queue_id);
        record[4..8].copy_from_slice(&MAGIC.to_be_bytes());
        record
    }

    #[test]
    fn queues_have_their_own_records_in_order() {
        let records = [record(b'a', 0, 1), record(b'b', 0, 2), record(b'a', 1, 3), record(b'a', 0, 4)];
        let log = [records.concat(), vec![0; 100]].concat();
        let backlog = Backlog::parse(&log).unwrap();
        assert_eq!(backlog.read(b"a", 0, 0, 32), [&records[0], &records[3]]);
        assert_eq!(backlog.read(b"a", 0, 0, 1), [&records[0]]);
        assert_eq!(backlog.read(b"a", 0, 1, 32), [&records[3]]);
        assert!(backlog.read(b"a", 0, 3, 32).is_empty());
        assert!(backlog.read(b"b", 1, 0, 32).is_empty());
    }

    #[test]
    fn empty_and_cut_logs_are_rejected() {
        assert!(Backlog::parse(&[0; 100]).is_none());
        assert!(Backlog::parse(&record(b'a', 0, 1)[..90]).is_none());
    }
}
