//! What a group agrees on: the [`Payload`] of an entry of its log, and the [`State`] that all entries so far add up to.
//!
//! Messages are not in here. An entry names a range of the commit log, and the state says where the committed part of that log
//! ends. Both are Protocol Buffers, the same on the disk and on the wire.

use std::collections::BTreeMap;

use ::raft::eraftpb::ConfState;

use crate::store::{Deletion, DeletionKind};

/// Term of the state with which every member begins; leaders have later ones.
pub(super) const FIRST_TERM: u64 = 1;
/// Index of the first state of a member with an empty log.
pub(super) const EMPTY_INDEX: u64 = 1;
/// Index of the first state of a member with a plain master's log. It is the greater one, so that this member is elected.
pub(super) const ADOPTED_INDEX: u64 = 2;

/// Beginnings of the keys of the store's own rows; the topic follows, and the value is [`Deletion::before`].
const DELETED: &str = "deleted/";
const EMPTIED: &str = "emptied/";

/// The rows of all tables, by `table/name`.
pub type Rows = BTreeMap<String, String>;

/// A change of one row.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RowChange {
    /// `table/name`.
    #[prost(string, tag = "1")]
    pub key: String,
    /// The new content; `None` removes the row.
    #[prost(string, optional, tag = "2")]
    pub value: Option<String>,
}

/// Brings a copy of the rows up to date.
pub(crate) enum RowsUpdate {
    All(Rows),
    Changes(Vec<RowChange>),
}

/// A member as the group knows it.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Peer {
    /// Its `dLegerSelfId`.
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub address: String,
    /// False while it only learns the log.
    #[prost(bool, tag = "3")]
    pub is_voter: bool,
}

/// A member that comes, begins to vote, or, without `peer`, goes.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct MemberChange {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(message, optional, tag = "2")]
    pub peer: Option<Peer>,
}

/// The content of an entry; that of a leader's first one is empty.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Payload {
    /// Where its records begin in the commit log.
    #[prost(int64, tag = "1")]
    pub at: i64,
    /// Their bytes, 0 without records.
    #[prost(uint32, tag = "2")]
    pub bytes: u32,
    #[prost(message, repeated, tag = "3")]
    pub rows: Vec<RowChange>,
    #[prost(message, optional, tag = "4")]
    pub member: Option<MemberChange>,
    /// Becomes [`State::identity`], unless it is 0.
    #[prost(uint64, tag = "5")]
    pub identity: u64,
}

/// The sum of the entries up to `index`; with the commit log before `log_end` it is Raft's snapshot.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct State {
    #[prost(uint64, tag = "1")]
    pub index: u64,
    #[prost(uint64, tag = "2")]
    pub term: u64,
    #[prost(int64, tag = "3")]
    pub log_end: i64,
    #[prost(btree_map = "string, string", tag = "4")]
    pub rows: Rows,
    #[prost(btree_map = "uint64, message", tag = "5")]
    pub members: BTreeMap<u64, Peer>,
    /// Tells this group from others of the same name; 0 until it has a history.
    #[prost(uint64, tag = "6")]
    pub identity: u64,
    /// Leaders so far.
    #[prost(uint64, tag = "7")]
    pub elections: u64,
    /// Index of the last entry that changed rows.
    #[prost(uint64, tag = "8")]
    pub rows_index: u64,
}

impl Payload {
    /// Returns where the commit log ends with this entry, if it ended at `before` without it.
    pub(super) fn log_end(&self, before: i64) -> i64 {
        if self.bytes == 0 { before } else { self.at.saturating_add(self.bytes.into()) }
    }
}

impl State {
    /// Returns the state of a member that has nothing.
    pub(super) fn empty(members: BTreeMap<u64, Peer>) -> Self {
        Self { index: EMPTY_INDEX, term: FIRST_TERM, members, ..Self::default() }
    }

    /// Adds the next entry.
    pub(super) fn apply(&mut self, term: u64, payload: Payload) {
        self.index += 1;
        self.elections += u64::from(std::mem::replace(&mut self.term, term) != term);
        self.log_end = payload.log_end(self.log_end);
        if payload.identity != 0 {
            self.identity = payload.identity;
        }
        for RowChange { key, value } in payload.rows {
            self.rows_index = self.index;
            match value {
                Some(value) => self.rows.insert(key, value),
                None => self.rows.remove(&key),
            };
        }
        match payload.member {
            Some(MemberChange { id, peer: Some(peer) }) => self.members.insert(id, peer),
            Some(MemberChange { id, peer: None }) => self.members.remove(&id),
            None => None,
        };
    }

    /// Returns the members as the library wants them.
    pub(super) fn conf_state(&self) -> ConfState {
        let (voters, learners) = self.members.keys().partition(|id| self.members[id].is_voter);
        ConfState { voters, learners, ..ConfState::default() }
    }

    /// Returns the deletions among the rows.
    pub(super) fn deletions(&self) -> Vec<Deletion> {
        self.rows.iter().filter_map(|(key, value)| deletion_of(key, value)).collect()
    }
}

/// Returns the key and the value of the row that stands for a deletion.
pub(super) fn row_of(deletion: &Deletion) -> (String, String) {
    let table = match deletion.kind {
        DeletionKind::Topic => DELETED,
        DeletionKind::Messages => EMPTIED,
    };
    (format!("{table}{}", deletion.topic), deletion.before.to_string())
}

/// Returns the deletion that a row stands for, if it does.
pub(super) fn deletion_of(key: &str, value: &str) -> Option<Deletion> {
    let topic = key.strip_prefix(DELETED).or_else(|| key.strip_prefix(EMPTIED))?.to_owned();
    let kind = if key.starts_with(EMPTIED) { DeletionKind::Messages } else { DeletionKind::Topic };
    Some(Deletion { topic, before: value.parse().ok()?, kind })
}
