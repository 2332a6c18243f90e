//! Names of topics and groups: the protocol's rules, and what the broker's tables track about their names.

pub(crate) mod case;

pub(crate) use rmq_lite_protocol::extension::COMPACTION_GROUP;
pub use rmq_lite_protocol::name::*;

/// Returns each group and topic whose POP retries can be in `topic`. There may be several, because both names can contain `_`.
pub(super) fn retry_owners(topic: &str) -> impl Iterator<Item = (&str, &str)> {
    let names = topic.strip_prefix(RETRY_PREFIX).unwrap_or_default();
    names.match_indices(['_', '+']).map(|(at, _)| (&names[..at], &names[at + 1..]))
}
