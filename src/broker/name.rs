//! Names of topics and groups: the protocol's rules, and what the broker's tables track about their names.

pub(crate) mod case;
pub(super) mod changed;

pub use rmq_lite_protocol::name::*;

/// The group whose offsets say how far each queue of a compacted topic is compacted. It is in no table of groups.
pub(crate) const COMPACTION_GROUP: &str = "CID_RMQ_SYS_COMPACTION";
