//! Unpacks message bodies for searches, and says when a body could not be read to its end.

use std::io::Read as _;

use flate2::read::ZlibDecoder;

use crate::wire::message::{MessageRecord, sys_flag};

pub(crate) use rmq_lite_protocol::UNPACKED_BODY_BYTES_MAX as BODY_BYTES_MAX;

/// The capacity of a buffer for large bodies. The allocator maps a block of this size by itself, so only the pages in use
/// take memory, and they return to the system with the buffer and do not stay in a thread's arena.
const MAPPED_BYTES: usize = 33 << 20;
/// Bodies up to this size take an ordinary buffer.
const SMALL_BYTES: usize = 1 << 20;

/// The body of a message as its consumer sees it, as far as it could be read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Body<'a> {
    pub(crate) bytes: &'a [u8],
    pub(crate) extent: Extent,
}

/// How much of a body was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extent {
    Whole,
    /// Only its beginning.
    Truncated,
    /// Nothing: it is compressed with LZ4 or Zstandard, or damaged. The bytes are those that are stored.
    Packed,
}

/// A buffer in which one body after another is unpacked.
#[derive(Default)]
pub(crate) struct Unpacker(Vec<u8>);

impl Unpacker {
    /// Returns a record's body, of which at most `bytes_max` bytes are unpacked. One that is not compressed is returned whole.
    pub(crate) fn unpack<'a>(&'a mut self, record: &MessageRecord<'a>, bytes_max: usize) -> Body<'a> {
        if record.sys_flag & sys_flag::COMPRESSED == 0 {
            return Body { bytes: record.body, extent: Extent::Whole };
        }
        if bytes_max > SMALL_BYTES && self.0.capacity() < MAPPED_BYTES {
            self.0 = Vec::with_capacity(MAPPED_BYTES);
        }
        self.0.clear();
        // Type 0 (no type given) and type 3 are zlib.
        let is_zlib = matches!(record.sys_flag >> 8 & 7, 0 | 3);
        if !is_zlib
            || ZlibDecoder::new(record.body).take(bytes_max as u64 + 1).read_to_end(&mut self.0).is_err()
        {
            return Body { bytes: record.body, extent: Extent::Packed };
        }
        Body { bytes: &self.0, extent: Extent::Whole }.cut(bytes_max)
    }
}

impl Body<'_> {
    /// Returns at most the first `bytes_max` bytes, without a part of a UTF-8 character at the end.
    pub(crate) fn cut(self, bytes_max: usize) -> Self {
        if self.bytes.len() <= bytes_max {
            return self;
        }
        let is_boundary = |end: &usize| self.bytes[*end] & 0xC0 != 0x80;
        let end = (bytes_max.saturating_sub(3)..=bytes_max).rfind(is_boundary).unwrap_or(bytes_max);
        Self { bytes: &self.bytes[..end], extent: Extent::Truncated }
    }
}
