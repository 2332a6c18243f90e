//! What tests of the broker's parts stand on.

mod acknowledged;
mod caseless;
pub(crate) mod kit;
mod shared_server;
mod unsaved;
