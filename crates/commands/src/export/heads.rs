//! Chooses among the next messages of many queues. One broker's log gives their order exactly; store times are needed only
//! between brokers, because they go back when a clock is reset.

use std::collections::{BTreeMap, BinaryHeap};

use rmq_lite_protocol::wire::message::MessageRecord;

/// When and where a message was stored. The greater one is taken first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    physical_offset: i64,
    stored_ms: i64,
}

impl Rank {
    pub(super) fn newest_first(record: &MessageRecord<'_>) -> Self {
        Self { physical_offset: record.physical_offset, stored_ms: record.store_timestamp }
    }

    pub(super) fn oldest_first(record: &MessageRecord<'_>) -> Self {
        Self { physical_offset: !record.physical_offset, stored_ms: !record.store_timestamp }
    }
}

/// An item for the next message of each queue, by the broker's name.
pub(super) struct Heads<'a, T>(BTreeMap<&'a str, BinaryHeap<(Rank, T)>>);

impl<'a, T: Ord + Copy> Heads<'a, T> {
    pub(super) fn new() -> Self {
        Self(BTreeMap::new())
    }

    pub(super) fn push(&mut self, broker: &'a str, rank: Rank, item: T) {
        self.0.entry(broker).or_default().push((rank, item));
    }

    pub(super) fn peek(&self) -> Option<T> {
        self.first().map(|(_, item)| item)
    }

    pub(super) fn pop(&mut self) -> Option<T> {
        let (broker, item) = self.first()?;
        self.0.get_mut(broker)?.pop();
        Some(item)
    }

    fn first(&self) -> Option<(&'a str, T)> {
        let heads = self.0.iter().filter_map(|(broker, heap)| Some((*broker, *heap.peek()?)));
        let first = heads.max_by_key(|(_, (rank, _))| (rank.stored_ms, rank.physical_offset));
        first.map(|(broker, (_, item))| (broker, item))
    }
}
