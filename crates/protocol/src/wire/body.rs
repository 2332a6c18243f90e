//! JSON bodies by family. Field names are the Java names, declared alphabetically as fastjson prints them.
//!
//! A type is named as its Java class, a field as its Java property; mirrors `remoting.protocol.{body,route,
//! heartbeat,admin,subscription}`. Absent and null fields get the class's default, unknown ones are ignored.
//! Tables are ordered maps, so that the same content always prints the same text. Time stamps are milliseconds.

pub mod admin;
mod bounded;
pub mod connection;
pub mod data_version;
pub mod group;
pub mod heartbeat;
pub mod kv;
#[doc(hidden)]
pub mod lite;
pub mod lock;
pub mod mapping;
pub mod message_queue;
pub mod offset;
pub mod pop;
pub mod register;
pub mod route;
pub mod running;
pub mod stats;
pub mod topic;
mod topic_filter;

#[cfg(test)]
mod tests;

use serde::de::DeserializeOwned;

use super::{DecodeError, fastjson};

/// Reads a body; `expected` names what it should have been, for the error's text.
pub fn decode<T: DeserializeOwned>(expected: &'static str, bytes: &[u8]) -> Result<T, DecodeError> {
    decode_by(fastjson::from_slice, expected, bytes)
}

/// Reads a body from any client; unlike [`decode`] refuses one that would take many times its length in memory.
pub fn decode_from_client<T: DeserializeOwned>(
    expected: &'static str,
    bytes: &[u8],
) -> Result<T, DecodeError> {
    decode_by(fastjson::from_client, expected, bytes)
}

fn decode_by<T>(
    read: impl FnOnce(&[u8]) -> Result<T, fastjson::Error>,
    expected: &'static str,
    bytes: &[u8],
) -> Result<T, DecodeError> {
    if bytes.is_empty() {
        return Err(DecodeError::Body { expected, problem: "it is missing".to_owned() });
    }
    read(bytes).map_err(|error| DecodeError::Body { expected, problem: error.to_string() })
}
