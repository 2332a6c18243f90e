//! The gRPC messages, their framing and the minimal store that the benchmark programs in `examples/` share.
//!
//! This package does not depend on the server, so building it never recompiles the server.

pub mod backlog;
pub mod followers;
pub mod store;

use bytes::Bytes;

/// The messages of `apache.rocketmq.v2`.
#[allow(missing_docs, clippy::all, clippy::pedantic)]
pub mod v2 {
    include!(concat!(env!("OUT_DIR"), "/apache.rocketmq.v2.rs"));
}

/// Bytes before each gRPC message: the compression flag and the length.
pub const PREFIX_BYTES: usize = 5;

/// Encodes a message with its gRPC prefix.
pub fn framed(message: &impl prost::Message) -> Bytes {
    let mut out = Vec::new();
    push_framed(&mut out, message);
    out.into()
}

/// Appends a message with its gRPC prefix.
pub fn push_framed(out: &mut Vec<u8>, message: &impl prost::Message) {
    let length = message.encoded_len();
    out.reserve(PREFIX_BYTES + length);
    out.push(0);
    out.extend_from_slice(&(length as u32).to_be_bytes());
    message.encode(out).expect("a vector grows as needed");
}

/// Names a topic or a group.
pub fn resource(name: &str) -> Option<v2::Resource> {
    Some(v2::Resource { name: name.to_owned(), ..v2::Resource::default() })
}
