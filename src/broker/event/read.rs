//! What a pull or pop reports about its read of a queue.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;

use crate::broker::filter::Filter;

/// A pull or pop that has passed a range of a queue.
pub(crate) struct QueueRead<'a> {
    pub(crate) at_ms: i64,
    pub(crate) group: &'a str,
    pub(crate) topic: &'a str,
    pub(crate) queue_id: i32,
    /// All queue offsets that it passed, including those of messages that it filtered out.
    pub(crate) offsets: Range<i64>,
    /// The parts of `offsets` that compaction had removed, ascending.
    pub(crate) gaps: &'a [PassedGap],
    pub(crate) client: SocketAddr,
    /// The filter that the broker applied.
    pub(crate) filter: &'a Arc<Filter>,
    /// The subscription as text. Clients compare tags with it again, because the broker compares only their hashes.
    pub(crate) expression: &'a str,
    /// The tags that this client keeps, if it subscribes to others than its group does; otherwise empty.
    pub(crate) client_tags: &'a str,
}

/// Offsets within a read that compaction had removed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PassedGap {
    pub(crate) offsets: Range<i64>,
    /// How many of the read's messages precede them.
    pub(crate) messages_before: usize,
}

impl QueueRead<'_> {
    /// Returns the offsets between the gaps.
    pub(super) fn runs(&self) -> impl Iterator<Item = Range<i64>> {
        let starts = [self.offsets.start].into_iter().chain(self.gaps.iter().map(|gap| gap.offsets.end));
        let ends = self.gaps.iter().map(|gap| gap.offsets.start).chain([self.offsets.end]);
        starts.zip(ends).map(|(start, end)| start..end)
    }
}
