//! The gRPC messages and framing that the benchmark programs in `examples/` share.
//!
//! This package does not depend on the server, so building it never recompiles the server.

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
    let encoded = message.encode_to_vec();
    [&[0][..], &(encoded.len() as u32).to_be_bytes(), &encoded].concat().into()
}

/// Names a topic or a group.
pub fn resource(name: &str) -> Option<v2::Resource> {
    Some(v2::Resource { name: name.to_owned(), ..v2::Resource::default() })
}
