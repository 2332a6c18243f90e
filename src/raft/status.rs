//! How things stand in a group, as one member sees it: for its broker, and as JSON for the command line and the console.

use serde::{Deserialize, Serialize};

use super::RaftOptions;
use super::state::FIRST_TERM;

/// The role of a member of a Raft group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "RaftRole"))]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Accepts writes.
    Leader,
    /// Replicates the leader's log and votes in elections.
    #[default]
    Follower,
    /// Has no leader and is requesting votes.
    Candidate,
    /// Must catch up before it can be elected.
    Learner,
    /// No longer belongs to the group.
    Removed,
    /// Has failed; `trouble` has the reason.
    Failed,
    /// Down or not responding. Only other members report this role.
    Away,
}

/// The state of a Raft group as one member sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Status {
    /// `dLegerGroup`.
    pub group: String,
    /// `dLegerSelfId`.
    pub id: String,
    /// The member's role.
    pub role: Role,
    /// The latest term that the member has seen.
    pub term: u64,
    /// The leader's ID, if known.
    pub leader: Option<String>,
    /// The index of the member's last log entry.
    pub last_index: u64,
    /// The index of the last entry known to be committed.
    pub committed_index: u64,
    /// The index of the last entry whose messages are readable on this member.
    pub applied_index: u64,
    /// The commit log offset at which the readable messages end.
    pub log_ends: i64,
    /// The number of leaders elected so far.
    pub elections: u64,
    /// All members, including this one.
    pub members: Vec<PeerStatus>,
    /// Why the member cannot participate in the group.
    pub trouble: Option<String>,
    /// The term in which its broker may be the master, while it may.
    #[serde(skip)]
    pub may_serve: Option<u64>,
    /// Changes with the tables.
    #[serde(skip)]
    pub rows_index: u64,
}

/// A member of the group. Only a leader knows the optional fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PeerStatus {
    /// The member's `dLegerSelfId`.
    pub id: String,
    /// The member's Raft address, as `host:port`.
    pub address: String,
    /// Whether the member is a voter.
    pub votes: bool,
    /// Whether the member responds to the leader.
    pub reachable: Option<bool>,
    /// The number of entries that the member has not acknowledged.
    pub lag_entries: Option<u64>,
    /// The lag in commit log bytes; the size of the whole log if the member needs a snapshot.
    pub lag_bytes: Option<i64>,
}

/// A Raft group, combined from the views of its members.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "RaftGroup"))]
pub struct GroupStatus {
    /// `dLegerGroup`.
    pub group: String,
    /// The latest term.
    pub term: u64,
    /// The leader in that term.
    pub leader: Option<String>,
    /// The number of leaders elected so far.
    pub elections: u64,
    /// The members, ordered by the number in their IDs.
    pub members: Vec<MemberStatus>,
}

/// A member of a Raft group.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "RaftMember"))]
pub struct MemberStatus {
    /// The member as the leader sees it.
    #[serde(flatten)]
    pub peer: PeerStatus,
    /// The member's role.
    pub role: Role,
    /// The index of the last entry that the member knows to be committed.
    pub committed_index: Option<u64>,
    /// The index of the last entry whose messages are readable on the member.
    pub applied_index: Option<u64>,
    /// Why the member cannot participate in the group.
    pub trouble: Option<String>,
}

impl Status {
    /// Returns the view that knows most: the leader's, if there is one.
    pub fn best(views: &[Self]) -> Option<&Self> {
        views.iter().max_by_key(|view| (view.role == Role::Leader, view.term, view.applied_index))
    }

    /// Puts together the views of some members; `None` without any.
    pub fn of_group(views: &[Self]) -> Option<GroupStatus> {
        let best = Self::best(views)?;
        let member = |peer: &PeerStatus| {
            let own = views.iter().find(|view| view.id == peer.id && view.role != Role::Away);
            let heard = match peer.reachable {
                Some(true) if peer.votes => Role::Follower,
                Some(true) => Role::Learner,
                _ => Role::Away,
            };
            MemberStatus {
                peer: peer.clone(),
                role: own.map_or(heard, |own| own.role),
                committed_index: own.map(|own| own.committed_index),
                applied_index: own.map(|own| own.applied_index),
                trouble: own.and_then(|own| own.trouble.clone()),
            }
        };
        let members = best.members.iter().map(member).collect();
        let (group, leader) = (best.group.clone(), best.leader.clone());
        Some(GroupStatus { group, term: best.term, leader, elections: best.elections, members })
    }

    /// Says whether the member started with an empty directory and has not heard from a leader since. In a group that has had
    /// a leader it does not vote, unlike a learner that is catching up.
    pub(crate) fn awaits_first_leader(&self) -> bool {
        matches!(self.role, Role::Learner | Role::Candidate) && self.term == FIRST_TERM
    }

    /// Returns the view of a member that has not looked at its log yet.
    pub(super) fn of(options: &RaftOptions) -> Self {
        Self { group: options.group.name.clone(), id: options.group.own.name.clone(), ..Self::default() }
    }
}

impl std::fmt::Display for Role {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.serialize(f)
    }
}

/// One line for a person.
impl std::fmt::Display for Status {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { group, id, role, term, committed_index, applied_index, elections, .. } = self;
        let leader = self.leader.as_deref().unwrap_or("none");
        write!(f, "{id} is {role} in {group}: term {term}, leader {leader}, elections {elections}, ")?;
        write!(f, "committed {committed_index}, applied {applied_index}")?;
        for peer in self.members.iter().filter(|peer| peer.id != *id) {
            write!(f, "; {} {}", peer.id, if peer.votes { "voter" } else { "learner" })?;
            match (peer.reachable, peer.lag_bytes) {
                (Some(true), Some(bytes)) => write!(f, ", lag {bytes} bytes")?,
                (Some(false), _) => f.write_str(", down")?,
                _ => {}
            }
        }
        self.trouble.iter().try_for_each(|trouble| write!(f, "; {trouble}"))
    }
}
