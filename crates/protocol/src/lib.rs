//! RocketMQ's formats: frames, the message record, names of topics and groups, filter expressions and `.properties` text.
//!
//! Everything here is a pure function: no I/O, no async, no clock.

pub mod dead_letter;
pub mod delete_lists;
pub mod extension;
pub mod filter;
pub mod group_attributes;
pub mod lite;
pub mod message_type;
pub mod name;
pub mod properties;
#[allow(missing_docs)] // fields that their names explain
pub mod signature;
pub mod version;
pub mod wire;

/// Longest unpacked body that is searched or shown, in bytes.
pub const UNPACKED_BODY_BYTES_MAX: usize = 16 << 20;
