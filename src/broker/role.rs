//! The role of a broker: master, slave of one, or member of a Raft group, which is each in turn.
//!
//! Every other module asks for it here. Which of the three it is, is decided when the broker is built: a changed `brokerRole`
//! takes effect only after a restart.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::Notify;

use super::Broker;
use super::refusal::{no_majority, rejected};
use super::slave::Slave;
use crate::ha::master::SlaveView;
use crate::raft::Member;
use crate::remoting::CodedRefusal;
use crate::wire::code::response;
use rmq_lite_text::coded;

/// The role of one broker.
pub(super) enum Role {
    Master,
    Slave(Arc<Slave>),
    Member {
        member: Arc<Member>,
        /// The term in which the broker is the master; 0 while it is not.
        term: AtomicU64,
        changed: Notify,
    },
}

impl Role {
    /// Makes the role of a member that does not lead yet.
    pub(super) fn of(member: Arc<Member>) -> Self {
        Self::Member { member, term: AtomicU64::new(0), changed: Notify::new() }
    }

    /// Makes a member the master in this term, or a slave.
    pub(super) fn set_leading(&self, now: Option<u64>) {
        if let Self::Member { term, changed, .. } = self {
            term.store(now.unwrap_or(0), Ordering::SeqCst);
            changed.notify_waiters();
        }
    }
}

impl Broker {
    /// Returns the slaves that are connected to this broker.
    pub(crate) fn connected_slaves(&self) -> Vec<SlaveView> {
        self.ha.slaves()
    }

    /// Says whether a user has paused replication to the slaves.
    pub(crate) fn is_replication_paused(&self) -> bool {
        self.ha.throttling().paused
    }

    /// Says whether messages, topics and groups are the master's, copied.
    #[inline]
    pub(crate) fn is_slave(&self) -> bool {
        !matches!(self.role, Role::Master) && self.leading_term().is_none()
    }

    /// Returns the term in which this broker is the master of its Raft group, while it is.
    #[inline]
    pub fn leading_term(&self) -> Option<u64> {
        let Role::Member { term, .. } = &self.role else { return None };
        Some(term.load(Ordering::SeqCst)).filter(|term| *term != 0)
    }

    /// Resolves once [`Broker::leading_term`] is not `known`; never for a broker that is in no group.
    pub async fn role_changed(&self, known: Option<u64>) {
        let Role::Member { changed, .. } = &self.role else { return std::future::pending().await };
        let change = changed.notified();
        if self.leading_term() == known {
            change.await;
        }
    }

    /// Returns the broker's id; 0 is the master.
    pub fn id(&self) -> i64 {
        match self.member() {
            Some(member) if self.is_slave() => member.follower_id(),
            _ => self.keys().broker_id,
        }
    }

    /// Refuses what would store a message, or make a topic or a group for one, if this broker is a slave.
    pub(super) fn takes_messages(&self) -> Result<(), CodedRefusal> {
        match self.role {
            Role::Slave(_) => {
                let remark = coded!(
                    "slave-takes-no-messages",
                    "this broker is a slave and does not accept messages; send them to the master"
                );
                Err(CodedRefusal::new(response::SERVICE_NOT_AVAILABLE, remark))
            }
            _ if self.is_slave() => Err(self.not_leader()),
            _ => Ok(()),
        }
    }

    /// Refuses what only the leader of the group does.
    pub(crate) fn not_leader(&self) -> CodedRefusal {
        match self.other_leader() {
            Some(leader) => rejected(&coded!(
                "leader-is-other",
                "this broker is not the Raft leader; the leader is {leader}",
                leader
            )),
            None if !self.is_slave() => rejected(&coded!(
                "majority-unreachable",
                "this broker cannot reach a majority of its Raft group"
            )),
            None => rejected(&coded!("no-leader", "this broker's Raft group has no leader")),
        }
    }

    fn other_leader(&self) -> Option<String> {
        let status = self.member()?.watch();
        let now = status.borrow();
        now.leader.as_ref().filter(|leader| **leader != now.id).cloned()
    }

    /// Returns what this broker knows of its master, if it is a slave by its configuration.
    pub(crate) fn slave(&self) -> Option<Arc<Slave>> {
        if let Role::Slave(slave) = &self.role { Some(slave.clone()) } else { None }
    }

    /// Returns its part in a Raft group, if it is in one.
    pub fn member(&self) -> Option<&Arc<Member>> {
        if let Role::Member { member, .. } = &self.role { Some(member) } else { None }
    }

    /// Says whether this broker is in a Raft group of which another one may be the master.
    pub(crate) fn has_lost_lease(&self) -> bool {
        self.member().is_some_and(|member| !member.has_lease())
    }

    /// Resolves once a majority of the broker's group has all that was stored or changed so far; at once without a group.
    pub(crate) fn committed(&self) -> impl Future<Output = Result<(), CodedRefusal>> + Send + use<> {
        let committed = self.member().map(|member| member.committed());
        async {
            if let Some(committed) = committed { committed.await.map_err(|_| no_majority()) } else { Ok(()) }
        }
    }

    /// Says whether this broker is a slave that can reach its master.
    pub(crate) fn hears_master(&self) -> bool {
        match &self.role {
            Role::Slave(slave) => slave.hears_master(),
            _ => self.is_slave() && self.other_leader().is_some(),
        }
    }
}
