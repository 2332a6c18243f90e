//! One connection between two members: buffers, and the check that the other side belongs to this group.
//!
//! Every member dials every other one. Its requests go out on that connection and their answers come back on it, so no answer of
//! a former process can arrive after a new one was dialed. Nothing waits for a connection: what cannot be sent, Raft sends again.

use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use bytes::{Buf as _, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};

use super::frame::{AUTHENTICATING, FRAME_BYTES_MAX, Frame, HELLO_BYTES_MAX, Hello, PREFACE, TLS_HANDSHAKE};
use rmq_lite_text::{CodedText, coded};

/// Room for one read.
const READ_BYTES: usize = 64 << 10;
/// Bytes that may wait for a member that does not read, beside the newest frame.
const UNSENT_BYTES_MAX: usize = 128 << 20;
/// Bytes of batched frames that are worth a write of their own.
const BATCH_BYTES: usize = 32 << 10;

/// A socket, perhaps with TLS, or a simulated one.
pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// A stream that is ready for frames.
pub(super) struct Connection {
    pub stream: Box<dyn Stream>,
    /// The member that has proved to be at the other end.
    pub proved: Option<u64>,
    /// Whether the other side's [`PREFACE`] was read already.
    pub has_preface: bool,
}

impl Connection {
    pub(super) fn plain(stream: Box<dyn Stream>) -> Self {
        Self { stream, proved: None, has_preface: false }
    }
}

/// A connection with another member, or with somebody who has not said yet who they are.
pub(super) struct Link {
    stream: Box<dyn Stream>,
    /// See [`Connection::proved`].
    pub proved: Option<u64>,
    /// Of the other side, for people.
    pub address: String,
    /// The member that was dialed; `None` if the other side has.
    pub dialed: Option<u64>,
    /// What the other side has said first.
    pub other: Option<Hello>,
    /// Ticks since something came; before the hello, since it was opened.
    pub silent_ticks: usize,
    pub is_closed: bool,
    has_preface: bool,
    read: BytesMut,
    write: BytesMut,
    /// Whether `write` has only batched frames, which wait for [`Link::end_batch`].
    is_batching: bool,
}

impl Link {
    pub(super) fn new(connection: Connection, address: String, dialed: Option<u64>, own: Hello) -> Self {
        let Connection { stream, proved, has_preface } = connection;
        let (read, mut write) = (BytesMut::new(), BytesMut::from(&PREFACE[..]));
        Frame::Hello(own).write_to(&mut write);
        Self {
            stream,
            proved,
            address,
            dialed,
            other: None,
            silent_ticks: 0,
            is_closed: false,
            has_preface,
            read,
            write,
            is_batching: false,
        }
    }

    /// Returns the other member, once it has said hello.
    pub(super) fn id(&self) -> Option<u64> {
        self.other.as_ref().map(|other| other.id)
    }

    /// Queues a frame, and ends a batch before it.
    pub(super) fn send(&mut self, frame: &Frame) {
        self.end_batch();
        self.is_closed |= self.write.len() > UNSENT_BYTES_MAX;
        if !self.is_closed {
            frame.write_to(&mut self.write);
        }
    }

    /// Queues a frame that may wait for further ones. Returns true if it does: then [`Link::end_batch`] must follow.
    pub(super) fn send_batched(&mut self, frame: &Frame) -> bool {
        let may_wait = self.is_batching || self.write.is_empty();
        self.send(frame);
        self.is_batching = may_wait && self.write.len() < BATCH_BYTES;
        self.is_batching
    }

    /// Lets the next write take the batched frames.
    pub(super) fn end_batch(&mut self) {
        self.is_batching = false;
    }

    /// Writes what the socket takes now. [`Link::poll`] must follow, for the rest.
    pub(super) fn write_now(&mut self) {
        if !self.is_closed {
            self.is_closed = self.write_queued(&mut Context::from_waker(Waker::noop())).is_err();
        }
    }

    /// Frees the buffers, if they are empty.
    pub(super) fn rest(&mut self) {
        for buffer in [&mut self.read, &mut self.write].into_iter().filter(|buffer| buffer.is_empty()) {
            *buffer = BytesMut::new();
        }
    }

    /// Writes what the socket takes and reads once; says whether bytes came or the connection has ended.
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> bool {
        match self.transfer(context) {
            Poll::Pending => return self.is_closed,
            Poll::Ready(Ok(0) | Err(_)) => self.is_closed = true,
            Poll::Ready(Ok(_)) if self.other.is_some() => self.silent_ticks = 0,
            Poll::Ready(Ok(_)) => {}
        }
        true
    }

    fn write_queued(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        while !self.write.is_empty()
            && !self.is_batching
            && let Poll::Ready(written) = Pin::new(&mut self.stream).poll_write(context, &self.write)?
        {
            self.write.advance(written);
        }
        Ok(())
    }

    fn transfer(&mut self, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        self.write_queued(context)?;
        // TLS keeps what the socket did not take.
        let _ = Pin::new(&mut self.stream).poll_flush(context)?;
        if self.read.capacity() - self.read.len() < READ_BYTES / 2 {
            self.read.reserve(READ_BYTES);
        }
        pin!(self.stream.read_buf(&mut self.read)).poll(context)
    }

    /// Takes the next frame; the error says what is wrong with the other side.
    pub(super) fn next_frame(&mut self) -> Result<Option<Frame>, CodedText> {
        if !self.has_preface {
            match self.read.first_chunk() {
                None => return Ok(None),
                Some(PREFACE) => self.read.advance(PREFACE.len()),
                Some(other) => return Err(stranger(*other)),
            }
            self.has_preface = true;
        }
        Frame::take(&mut self.read, if self.other.is_some() { FRAME_BYTES_MAX } else { HELLO_BYTES_MAX })
    }
}

/// Names who begins with these bytes.
pub(super) fn stranger(first: [u8; 8]) -> CodedText {
    match first {
        _ if first == *AUTHENTICATING => coded!(
            "raft-peer-authenticates",
            "it has access control, but this member has not; turn it on or off for all members"
        ),
        [TLS_HANDSHAKE, ..] => coded!(
            "raft-peer-uses-tls",
            "it uses TLS, but this member does not; give all members the same `--tls` mode and certificates"
        ),
        [word @ .., _] if PREFACE.starts_with(&word) => {
            coded!("raft-peer-version-differs", "it runs an rmq-lite version with a different Raft protocol")
        }
        // A length below 16 MiB, and one of the two encodings of a header.
        [0, _, _, _, 0 | 1, ..] => {
            coded!(
                "raft-peer-speaks-remoting",
                "it uses the remoting protocol; clients must use the NameServer port, and Apache's \
                 DLedger cannot share a group with rmq-lite"
            )
        }
        _ => {
            coded!("raft-peer-not-member", "it is not a Raft member, and this port is only for Raft members")
        }
    }
}

/// Fails with the reason if the one that says `other` cannot be in one group with this member.
pub(super) fn check(own: &Hello, other: &Hello, dialed: Option<u64>) -> Result<(), CodedText> {
    Err(if other.group != own.group {
        coded!(
            "raft-peer-group-differs",
            "it belongs to group {peer_group}, but this member's dLegerGroup is {own_group}",
            peer_group = format!("{:?}", other.group),
            own_group = format!("{:?}", own.group)
        )
    } else if other.id == own.id || other.id == 0 || dialed.is_some_and(|id| id != other.id) {
        coded!(
            "raft-peer-id-differs",
            "its dLegerSelfId has number {id}, which does not match dLegerPeers",
            id = other.id.saturating_sub(1)
        )
    } else if other.file_bytes != own.file_bytes {
        coded!(
            "raft-peer-file-size-differs",
            "its mappedFileSizeCommitLog is {peer_bytes}, but this member's is {own_bytes}; all members need the same value",
            peer_bytes = other.file_bytes,
            own_bytes = own.file_bytes
        )
    } else if other.identity != own.identity && other.identity != 0 && own.identity != 0 {
        coded!(
            "raft-peer-directory-foreign",
            "its data directory belongs to a different Raft group with the same name; move the wrong \
             directory away, and that member will resync"
        )
    } else if other.members != own.members && other.identity == 0 && own.identity == 0 {
        coded!(
            "raft-peer-members-differ",
            "its dLegerPeers lists different members; all members of a new group need the same list"
        )
    } else {
        return Ok(());
    })
}
