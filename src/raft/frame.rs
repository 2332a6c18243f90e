//! What members send each other.
//!
//! Each side of a connection begins with [`PREFACE`] and a [`Hello`]. A frame is its length (four bytes, big-endian) and a Protocol
//! Buffer. The library's messages are spelled out here, so that only what a member may send is understood, and checked, before the
//! library sees it. This is not the wire of Apache's DLedger.

use ::raft::eraftpb::{Entry, Message, MessageType};
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use prost::Message as _;

use super::log;
use super::state::{Payload, State};
use rmq_lite_text::{CodedText, coded};

/// The first bytes of a connection; the last one is the version.
pub(super) const PREFACE: &[u8; 8] = b"RMQRAFT1";
/// The first bytes of a member that authenticates before it sends [`PREFACE`].
pub(super) const AUTHENTICATING: &[u8; 8] = b"RMQRAFTA";
/// The first byte of a member that uses TLS.
pub(super) const TLS_HANDSHAKE: u8 = 0x16;
/// Longest frame before the other side has said who it is.
pub(super) const HELLO_BYTES_MAX: usize = 4_096;
/// Longest frame after that: the longest record, or all tables.
pub(super) const FRAME_BYTES_MAX: usize = 160 << 20;

/// The library's messages that ask, and those that answer.
const REQUESTS: [MessageType; 6] = {
    use MessageType::{
        MsgAppend, MsgHeartbeat, MsgRequestPreVote, MsgRequestVote, MsgSnapshot, MsgTimeoutNow,
    };
    [MsgAppend, MsgHeartbeat, MsgRequestPreVote, MsgRequestVote, MsgSnapshot, MsgTimeoutNow]
};
const RESPONSES: [MessageType; 4] = {
    use MessageType::{
        MsgAppendResponse, MsgHeartbeatResponse, MsgRequestPreVoteResponse, MsgRequestVoteResponse,
    };
    [MsgAppendResponse, MsgHeartbeatResponse, MsgRequestPreVoteResponse, MsgRequestVoteResponse]
};

#[derive(Clone, PartialEq, prost::Message)]
struct Envelope {
    #[prost(oneof = "Frame", tags = "1, 2, 3, 4, 5")]
    frame: Option<Frame>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum Frame {
    #[prost(message, tag = "1")]
    Hello(Hello),
    /// Shows that the connection works.
    #[prost(message, tag = "2")]
    Ping(()),
    #[prost(message, tag = "3")]
    Raft(RaftMessage),
    #[prost(message, tag = "4")]
    Fetch(Fetch),
    #[prost(message, tag = "5")]
    Chunk(Chunk),
}

/// Who a member is, and what must be the same for all.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Hello {
    #[prost(string, tag = "1")]
    pub group: String,
    #[prost(uint64, tag = "2")]
    pub id: u64,
    /// [`State::identity`].
    #[prost(uint64, tag = "3")]
    pub identity: u64,
    #[prost(uint64, repeated, tag = "4")]
    pub members: Vec<u64>,
    /// `mappedFileSizeCommitLog`.
    #[prost(uint64, tag = "5")]
    pub file_bytes: u64,
}

/// Asks for committed records in `from..until` of the commit log.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(super) struct Fetch {
    #[prost(int64, tag = "1")]
    pub from: i64,
    #[prost(int64, tag = "2")]
    pub until: i64,
    /// Of the asking member's bytes before `from`.
    #[prost(uint32, optional, tag = "3")]
    pub checksum: Option<u32>,
}

/// Answers a [`Fetch`].
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Chunk {
    #[prost(message, required, tag = "1")]
    pub asked: Fetch,
    /// Whether these are the first records of the log, because it does not go on from what the asking member has.
    #[prost(bool, tag = "2")]
    pub begins_anew: bool,
    #[prost(int64, tag = "3")]
    pub at: i64,
    #[prost(bytes = "bytes", tag = "4")]
    pub records: Bytes,
    /// Whether the next chunk, if there is one, comes without being asked for.
    #[prost(bool, tag = "5")]
    pub is_followed: bool,
}

/// A message of the library, with the names that it has there.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct RaftMessage {
    #[prost(int32, tag = "1")]
    pub msg_type: i32,
    #[prost(uint64, tag = "2")]
    pub term: u64,
    #[prost(uint64, tag = "3")]
    pub log_term: u64,
    #[prost(uint64, tag = "4")]
    pub index: u64,
    /// Those behind `index`.
    #[prost(message, repeated, tag = "5")]
    pub entries: Vec<RaftEntry>,
    #[prost(uint64, tag = "6")]
    pub commit: u64,
    #[prost(uint64, tag = "7")]
    pub commit_term: u64,
    #[prost(bool, tag = "8")]
    pub reject: bool,
    #[prost(uint64, tag = "9")]
    pub reject_hint: u64,
    #[prost(bytes = "vec", tag = "10")]
    pub context: Vec<u8>,
    /// A [`State`].
    #[prost(bytes = "bytes", tag = "11")]
    pub snapshot: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct RaftEntry {
    #[prost(uint64, tag = "1")]
    pub term: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub payload: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    pub records: Bytes,
}

impl Frame {
    /// Says whether it goes back on the connection that the other member has opened. A [`Fetch`] answers a snapshot.
    pub(super) fn is_response(&self) -> bool {
        match self {
            Self::Raft(message) => RESPONSES.iter().any(|known| *known as i32 == message.msg_type),
            other => matches!(other, Self::Fetch(_)),
        }
    }

    /// Appends the frame to `out`, with a copy of its records.
    pub(super) fn write_to(&self, out: &mut BytesMut) {
        let length = self.encoded_len();
        out.reserve(4 + length);
        out.put_u32(length as u32);
        self.encode(out);
    }

    /// Takes a frame from `bytes`, if a whole one is there; the error says what is there instead.
    pub(super) fn take(bytes: &mut BytesMut, bytes_max: usize) -> Result<Option<Self>, CodedText> {
        let Some(length) = bytes.first_chunk().map(|length| u32::from_be_bytes(*length) as usize) else {
            return Ok(None);
        };
        if length > bytes_max {
            return Err(coded!(
                "raft-frame-too-large",
                "it sent a frame of {length} bytes; the limit is {bytes_max}",
                length,
                bytes_max
            ));
        }
        if bytes.len() < 4 + length {
            return Ok(None);
        }
        bytes.advance(4);
        let frame =
            Envelope::decode(bytes.split_to(length).freeze()).ok().and_then(|envelope| envelope.frame);
        frame.map(Some).ok_or_else(|| coded!("raft-frame-unreadable", "it sent a malformed frame"))
    }
}

impl RaftMessage {
    /// Makes what is sent of a message; `None` if `records` lacks those of an entry.
    pub(super) fn of(message: &Message, records: impl Fn(u64) -> Option<Bytes>) -> Option<Self> {
        let entry = |entry: &Entry| {
            Some(RaftEntry {
                term: entry.term,
                payload: entry.context.clone(),
                records: records(entry.index)?,
            })
        };
        Some(Self {
            msg_type: message.msg_type as i32,
            term: message.term,
            log_term: message.log_term,
            index: message.index,
            entries: message.entries.iter().map(entry).collect::<Option<_>>()?,
            commit: message.commit,
            commit_term: message.commit_term,
            reject: message.reject,
            reject_hint: message.reject_hint,
            context: message.context.to_vec(),
            snapshot: message.get_snapshot().data.clone(),
        })
    }

    /// Makes the library's message; `None` if no member sends such a one.
    pub(super) fn checked(self, from: u64, to: u64) -> Option<Message> {
        let Self { term, log_term, index, commit, commit_term, reject, reject_hint, .. } = self;
        let msg_type = REQUESTS.into_iter().chain(RESPONSES).find(|known| *known as i32 == self.msg_type)?;
        // Term 0 marks the library's own messages, and no count reaches the upper half.
        if term == 0
            || [term, index, commit, reject_hint].iter().any(|number| i64::try_from(*number).is_err())
        {
            return None;
        }
        let context = self.context.into();
        let mut message = Message {
            msg_type,
            to,
            from,
            term,
            log_term,
            index,
            commit,
            commit_term,
            reject,
            reject_hint,
            context,
            ..Message::default()
        };
        for (entry, index) in self.entries.into_iter().zip(index + 1..) {
            let payload = Payload::decode(&*entry.payload).ok()?;
            if payload.bytes as usize != entry.records.len()
                || !(log_term.max(1)..=term).contains(&entry.term)
            {
                return None;
            }
            let bare = log::entry(index, entry.term, entry.payload, payload.member.is_some());
            message.entries.push(Entry { data: entry.records, ..bare });
        }
        if msg_type == MessageType::MsgSnapshot {
            let state = State::decode(self.snapshot).ok()?;
            if !state.members.contains_key(&to) || !(1..=term).contains(&state.term) {
                return None;
            }
            message.set_snapshot(log::snapshot(&state));
        }
        Some(message)
    }
}
