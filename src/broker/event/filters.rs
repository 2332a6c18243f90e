//! The distinct filters of reads, each with a number that the ledger and the events store instead of its text.

use std::sync::Arc;

use foldhash::HashMap;

use super::read::QueueRead;
use crate::broker::filter::Filter;
use crate::broker::filter::tag::asks_for;
use crate::wire::message::{MessageRecord, property_name};

/// Bytes of all filters; past that, the half that was used least recently is dropped.
const BYTES_MAX: usize = 2 << 20;
/// Bytes that a filter takes besides its text.
const OVERHEAD_BYTES: usize = 128;

/// Numbers with a fixed meaning; [`Filters`] gives out only lower ones.
pub(super) const NO_FILTER: u32 = u32::MAX;
const UNRECORDED_FILTER: u32 = u32::MAX - 1;
pub(super) const DROPPED_BY_CLIENT: u32 = u32::MAX - 2;

/// The filter with which a group has read a message.
#[derive(Clone, Debug)]
pub(crate) enum ReadFilter {
    All,
    Tags(Arc<str>),
    Sql(Arc<str>, Arc<Filter>),
    /// The group's filter, and then the tags of a member whose subscription differs.
    Member(Arc<ReadFilter>, Arc<str>),
    /// The consumer reported that a filter of its own excluded the message.
    DroppedByClient,
    /// The ledger had no room for the expression.
    Unrecorded,
}

impl ReadFilter {
    /// Says whether a message gets through to the application; `None` if that is not known.
    pub(crate) fn admits(&self, record: &MessageRecord<'_>) -> Option<bool> {
        match self {
            Self::All => Some(true),
            Self::Tags(tags) => Some(has_tag(record, tags)),
            Self::Member(group, tags) if has_tag(record, tags) => group.admits(record),
            Self::Member(..) | Self::DroppedByClient => Some(false),
            Self::Sql(_, filter) => match &**filter {
                Filter::Sql(expression) => Some(expression.matches(record.properties)),
                Filter::Tag(_) => None,
            },
            Self::Unrecorded => None,
        }
    }
}

fn has_tag(record: &MessageRecord<'_>, tags: &str) -> bool {
    let tag = record.property(property_name::TAGS).filter(|tag| !tag.is_empty());
    tag.is_some() && asks_for(tags, tag)
}

/// What the text of a filter means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Kind {
    Tags,
    Sql,
    /// A member's tags, after the group's filter with this number.
    Member(u32),
}

#[derive(Debug)]
struct Usage {
    number: u32,
    /// The value of [`Filters::uses`] at its last use.
    last: u64,
}

/// The filters of one broker. A number is never used again, so that of a dropped filter means [`ReadFilter::Unrecorded`].
#[derive(Debug, Default)]
pub(super) struct Filters {
    by_number: HashMap<u32, ReadFilter>,
    by_text: HashMap<Kind, HashMap<Arc<str>, Usage>>,
    next_number: u32,
    uses: u64,
    bytes: usize,
}

impl Filters {
    pub(super) fn get(&self, number: u32) -> ReadFilter {
        match number {
            NO_FILTER => ReadFilter::All,
            DROPPED_BY_CLIENT => ReadFilter::DroppedByClient,
            _ => self.by_number.get(&number).cloned().unwrap_or(ReadFilter::Unrecorded),
        }
    }

    /// Returns the number of a read's filter.
    pub(super) fn number(&mut self, read: &QueueRead<'_>) -> u32 {
        let of_group = match (read.filter.needs_record(), read.expression.trim()) {
            (false, "" | "*") => NO_FILTER,
            (false, text) => self.number_of(Kind::Tags, text, &|_, text| ReadFilter::Tags(text)),
            (true, text) => {
                self.number_of(Kind::Sql, text, &|_, text| ReadFilter::Sql(text, read.filter.clone()))
            }
        };
        if read.client_tags.is_empty() {
            return of_group;
        }
        let of_member = |filters: &Self, tags| ReadFilter::Member(Arc::new(filters.get(of_group)), tags);
        self.number_of(Kind::Member(of_group), read.client_tags, &of_member)
    }

    fn number_of(&mut self, kind: Kind, text: &str, create: &dyn Fn(&Self, Arc<str>) -> ReadFilter) -> u32 {
        self.uses += 1;
        if let Some(usage) = self.by_text.get_mut(&kind).and_then(|texts| texts.get_mut(text)) {
            usage.last = self.uses;
            return usage.number;
        }
        let (number, bytes) = (self.next_number, text.len() + OVERHEAD_BYTES);
        if bytes > BYTES_MAX / 2 || number == DROPPED_BY_CLIENT {
            return UNRECORDED_FILTER;
        }
        let text = Arc::<str>::from(text);
        let filter = create(self, text.clone());
        if self.bytes + bytes > BYTES_MAX {
            self.drop_older_half();
        }
        self.by_number.insert(number, filter);
        self.by_text.entry(kind).or_default().insert(text, Usage { number, last: self.uses });
        (self.next_number, self.bytes) = (number + 1, self.bytes + bytes);
        number
    }

    #[cold]
    fn drop_older_half(&mut self) {
        let all = self.by_text.values().flatten();
        let mut sizes: Vec<_> = all.map(|(text, usage)| (usage.last, text.len() + OVERHEAD_BYTES)).collect();
        sizes.sort_unstable();
        let mut dropped_until = 0;
        for (last, bytes) in sizes {
            if self.bytes <= BYTES_MAX / 2 {
                break;
            }
            (dropped_until, self.bytes) = (last, self.bytes - bytes);
        }
        self.by_text.retain(|_, texts| {
            for (_, usage) in texts.extract_if(|_, usage| usage.last <= dropped_until) {
                self.by_number.remove(&usage.number);
            }
            !texts.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(filters: &mut Filters, tags: &str) -> u32 {
        filters.number_of(Kind::Tags, tags, &|_, text| ReadFilter::Tags(text))
    }

    fn tags(filters: &Filters, number: u32) -> Option<String> {
        let ReadFilter::Tags(tags) = filters.get(number) else { return None };
        Some(tags.to_string())
    }

    #[test]
    fn unused_filters_make_room_for_new_ones() {
        let mut filters = Filters::default();
        let (lasting, first) = (number(&mut filters, "lasting"), number(&mut filters, "first"));
        for test in 0..3 * BYTES_MAX / OVERHEAD_BYTES {
            let own = number(&mut filters, &test.to_string());
            assert_eq!(tags(&filters, own), Some(test.to_string()));
            assert_eq!(number(&mut filters, "lasting"), lasting);
            assert!(filters.bytes <= BYTES_MAX && filters.by_number.len() <= BYTES_MAX / OVERHEAD_BYTES);
        }
        assert_eq!((tags(&filters, lasting).as_deref(), tags(&filters, first)), (Some("lasting"), None));
        assert_eq!(number(&mut filters, &"x".repeat(BYTES_MAX)), UNRECORDED_FILTER);
    }
}
