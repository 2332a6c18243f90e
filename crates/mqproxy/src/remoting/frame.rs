//! Remoting frames that are passed on as they are, with a decoded copy of their header.

use std::sync::Arc;

use anyhow::Context as _;
use bytes::{Buf as _, Bytes, BytesMut};
use rmq_lite_protocol::wire::command::{Body, Command, FRAME_BYTES_MAX, Reply, Request, frame_length};
use rmq_lite_protocol::wire::fields::FieldList;
use rmq_lite_remoting::budget::{FrameBudget, Share};
use tokio::io::{AsyncReadExt as _, ReadHalf};

use crate::{Closer, Stream};

/// The frame's length, and the type and length of its header.
const PREFIX_BYTES: usize = 8;
const READ_BYTES: usize = 8 << 10;

#[derive(Clone)]
pub(super) struct Frame {
    /// The command without its body.
    pub(super) head: Command,
    pub(super) bytes: Bytes,
    body_start: usize,
}

impl Frame {
    fn decode(bytes: Bytes) -> anyhow::Result<Self> {
        let body_start = PREFIX_BYTES + ((&bytes[4..]).get_u32() & 0x00FF_FFFF) as usize;
        // Decoding changes the bytes of the header.
        let head = BytesMut::from(bytes.get(..body_start).context("the header is longer than the frame")?);
        Ok(Self { head: Command::decode(head)?, bytes, body_start })
    }

    /// Returns a response of the proxy's own.
    pub(super) fn reply(opaque: i32, reply: &Reply) -> Self {
        Self::decode(encode(opaque, reply)).expect("an encoded reply can be decoded")
    }

    pub(super) fn body(&self) -> Bytes {
        self.bytes.slice(self.body_start..)
    }

    /// Returns the same request or response with another number.
    pub(super) fn renumbered(&self, opaque: i32) -> Bytes {
        let (code, fields) = (self.head.code, FieldList::of(self.head.fields.iter()));
        if self.head.is_response() {
            let remark = self.head.remark.as_ref().map(|remark| remark.to_string().into());
            return encode(opaque, &Reply { code, remark, fields, body: Body::One(self.body()) });
        }
        let mut out = BytesMut::new();
        Request { code, fields, body: self.body() }.encode(opaque, self.head.is_oneway(), &mut out);
        out.freeze()
    }
}

/// Encodes a response whose body has at most one piece.
pub(super) fn encode(opaque: i32, reply: &Reply) -> Bytes {
    let mut out = BytesMut::new();
    reply.encode_head(opaque, &mut out);
    if let Body::One(body) = &reply.body {
        out.extend_from_slice(body);
    }
    out.freeze()
}

/// Reads the frames of a connection.
pub(super) struct Frames {
    reader: ReadHalf<Box<dyn Stream>>,
    buffer: BytesMut,
    share: Share,
    closer: Arc<Closer>,
}

impl Frames {
    /// Reads from a server.
    pub(super) fn new(reader: ReadHalf<Box<dyn Stream>>) -> Self {
        Self { reader, buffer: BytesMut::new(), share: Share::default(), closer: Arc::default() }
    }

    /// Reads from a client, whose unfinished frames count against the process's budget.
    pub(super) fn budgeted(reader: ReadHalf<Box<dyn Stream>>, closer: Arc<Closer>) -> Self {
        Self { share: Share::of(FrameBudget::of_process()), closer, ..Self::new(reader) }
    }

    /// Returns the next frame; `None` when the peer has closed.
    pub(super) async fn next(&mut self) -> anyhow::Result<Option<Frame>> {
        loop {
            if let Some(length) = frame_length(&self.buffer, FRAME_BYTES_MAX)?
                && self.buffer.len() >= length
            {
                self.share.frame_done();
                let frame = self.buffer.split_to(length).freeze();
                if length > READ_BYTES {
                    // Frees the large buffer together with the frame.
                    self.buffer = BytesMut::from(&self.buffer[..]);
                }
                return Frame::decode(frame).map(Some);
            }
            self.share.keep(self.buffer.len(), &self.closer)?;
            self.buffer.reserve(READ_BYTES);
            if self.reader.read_buf(&mut self.buffer).await? == 0 {
                return Ok(None);
            }
        }
    }
}
