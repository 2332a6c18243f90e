//! Names of topics and groups: the protocol's rules, and what the broker's tables track about their names.

pub(crate) mod case;

pub(crate) use rmq_lite_protocol::extension::COMPACTION_GROUP;
pub use rmq_lite_protocol::name::*;
