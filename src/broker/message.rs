//! Stored messages, looked at: found by id, key or offset ([`query`]), followed from sender to consumer
//! ([`timeline`]), waited for ([`search`]), given a state per consumer group (`state`), listed while they wait for a
//! decision or a time ([`pending`]), and sent to listeners ([`feed`]).

pub(crate) mod body;
mod by_tag;
mod copies;
mod dead_letters;
pub mod feed;
mod lite_position;
mod log_order;
pub(crate) mod matches;
pub(super) mod pending;
mod prefilter;
pub(crate) mod preview;
pub(super) mod query;
mod queue_cursor;
pub mod search;
pub(crate) mod state;
pub mod timeline;
