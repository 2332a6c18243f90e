//! [`ChangeError`]: why a leader rejects a change of the members or of the leader.

use crate::config::dledger::MEMBERS_MAX;

/// A rejected `rmq-lite raft add`, `remove` or `transfer`.
#[derive(Debug, thiserror::Error)]
pub(super) enum ChangeError {
    #[error("the group has no member {name:.40}; it has {}", members.join(", "))]
    UnknownMember { name: String, members: Vec<String> },
    #[error("{0} is not the leader now")]
    NotLeader(String),
    #[error("no other member is there that could take over")]
    NoSuccessor,
    #[error("{0} is the leader already")]
    AlreadyLeader(String),
    #[error("{0} does not answer, or has not caught up yet")]
    Lagging(String),
    #[error("{name} is a member already, at {address}")]
    AlreadyMember { name: String, address: String },
    #[error("a group has at most {MEMBERS_MAX} members")]
    TooManyMembers,
    #[error("{0} is the leader; first let another member lead: rmq-lite raft transfer")]
    RemovesLeader(String),
    #[error("without {0} no majority would answer; first remove those that are away")]
    LosesMajority(String),
    #[error("another change of the members is under way")]
    InProgress,
    #[error("{0}")]
    NotProposed(String),
}
