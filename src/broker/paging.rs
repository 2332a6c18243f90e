//! Pages of the topic and group tables, for GET_ALL_TOPIC_CONFIG (21) and GET_ALL_SUBSCRIPTIONGROUP_CONFIG (201).
//!
//! Mirrors `subTopicConfigTable` and `subGroupTable`, but never leaves a last page of one entry: Apache's client stops
//! one entry short of the total, and would miss it.

use std::ops::Range;

use super::Broker;
use super::strict::ApacheVersion;
use crate::wire::body::data_version::DataVersion;
use crate::wire::fastjson;

/// The paging fields of a request.
pub(super) struct PageRequest<'a> {
    pub(super) first: Option<i32>,
    pub(super) max: Option<i32>,
    /// JSON of the version that the previous page had.
    pub(super) version: Option<&'a str>,
}

impl PageRequest<'_> {
    /// Returns the positions to answer with, in a table of `total` entries sorted by name.
    pub(super) fn positions(&self, broker: &Broker, total: usize, version: DataVersion) -> Range<usize> {
        let keys = broker.keys();
        let is_asked = self.first.is_some() || self.max.is_some() || self.version.is_some();
        if !is_asked || !keys.enable_split_metadata || broker.strict() == Some(ApacheVersion::V5_3) {
            return 0..total;
        }
        let previous = self.version.filter(|text| !text.trim().is_empty());
        let has_changed =
            previous.is_some_and(|text| fastjson::from_client(text.as_bytes()).ok() != Some(version));
        let first = if has_changed { 0 } else { self.first.unwrap_or(0).max(0) as usize }.min(total);
        let end = first + self.max.unwrap_or(i32::MAX).clamp(1, keys.split_metadata_size) as usize;
        first..if end + 1 >= total { total } else { end }
    }
}

/// Returns a filter for `retain` that keeps these positions.
pub(super) fn at(positions: Range<usize>) -> impl FnMut() -> bool {
    let mut next = 0..;
    move || next.next().is_some_and(|position| positions.contains(&position))
}
