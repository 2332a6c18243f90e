//! [`ChangeError`]: why a change of the members or of the leader fails.

use crate::config::dledger::MEMBERS_MAX;

/// A failed `rmq-lite raft add`, `remove` or `transfer`.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChangeError {
    #[error("member \"{name:.40}\" is not in the Raft group; the members are {}", members.join(", "))]
    UnknownMember { name: String, members: Vec<String> },
    #[error("member \"{0}\" is not the leader")]
    NotLeader(String),
    #[error("no other member is available to become the leader")]
    NoSuccessor,
    #[error("member \"{0}\" is already the leader")]
    AlreadyLeader(String),
    #[error("member \"{0}\" is down or has not caught up yet")]
    Lagging(String),
    #[error("member \"{name}\" already exists, at {address}")]
    AlreadyMember { name: String, address: String },
    #[error("a Raft group can have at most {MEMBERS_MAX} members")]
    TooManyMembers,
    #[error("member \"{0}\" is the leader; run `rmq-lite raft transfer` first")]
    RemovesLeader(String),
    #[error("removing \"{0}\" would leave no reachable majority; remove the members that are down first")]
    LosesMajority(String),
    #[error("another membership change is in progress")]
    InProgress,
    #[error("{0}")]
    NotProposed(String),
    /// The change is in the log, where a later leader may commit it.
    #[error(
        "a majority of the Raft group did not confirm the change, but it may still take effect; check `rmq-lite raft status`"
    )]
    NotConfirmed,
    #[error("the other member did not take over as leader; the group will hold a normal election")]
    NotTakenOver,
}
