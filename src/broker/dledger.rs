//! A broker that is a member of a Raft group: master while it leads, slave otherwise; mirrors `DLedgerRoleChangeHandler`.
//!
//! Flows in: the status of its [`Member`]. A follower keeps its tables as the group's log has them. A new leader takes them a last
//! time, starts what only a master runs, and registers as broker 0. Clients stay connected over the change, so a new leader knows
//! the consumers already. What the role means for requests is in [`requests`], what is replicated in [`tables`].

pub mod requests;
mod tables;

use std::sync::Arc;
use std::time::Duration;

use rmq_lite_acl::Users;

use self::tables::follow::{self, Followed};
use super::Broker;
use crate::lifecycle::Lifecycle;
use crate::raft::{Member, Role, Rows};

/// Least time between two updates of a follower's tables.
const FOLLOW_PAUSE: Duration = Duration::from_millis(100);
/// Time that the tasks of a master get to end.
const SERVICES_LIMIT: Duration = Duration::from_secs(3);

/// Gives the broker the role that its member has, for as long as it runs.
pub(super) async fn run(broker: Arc<Broker>, member: Arc<Member>, life: Lifecycle) {
    let mut status = member.watch();
    // The index of the rows that the tables were made of.
    let (mut taken, mut followed) = (None, Followed::default());
    let mut leader = None;
    loop {
        let now = status.borrow_and_update().clone();
        if let Some(term) = now.may_serve {
            lead(&broker, &member, term, life.child()).await;
            (taken, followed) = (None, Followed::default());
        } else if now.role != Role::Leader
            && taken != Some(now.rows_index)
            && let Some(update) = member.take_rows(taken.is_none()).await
        {
            // Not while it hands over, when the last changes of its tables are still on their way into the log.
            followed.update(&broker, update);
            taken = Some(now.rows_index);
            let _ =
                tokio::time::timeout(FOLLOW_PAUSE, member.watch().wait_for(|now| now.may_serve.is_some()))
                    .await;
        }
        if std::mem::replace(&mut leader, now.leader) != leader {
            // Who waits here for want of a master can go to the new one.
            broker.hold.wake_all();
        }
        let _ = status.changed().await;
    }
}

/// Is the master until the term ends.
async fn lead(broker: &Arc<Broker>, member: &Member, term: u64, services: Lifecycle) {
    let Some(rows) = member.rows().await else { return };
    follow::take_over(broker, &rows);
    // Adds this member's initial users, if the group lacks them.
    broker.acl().replace_stored(Users::clone(&broker.acl().stored().0));
    follow::begin_queues(broker, &rows);
    broker.locks.clear();
    if !member.serve(term, Box::new(tables::Published::new(broker.clone(), rows))).await {
        return;
    }
    broker.follow_default_queue_nums();
    broker.start_master(&services);
    broker.registration.change_role(|| broker.role.set_leading(Some(term)));
    let name = member.status().id;
    tracing::info!(member = name, term, "became the Raft leader, with broker ID 0");

    let _ = member.watch().wait_for(|now| now.may_serve != Some(term)).await;

    broker.registration.change_role(|| broker.role.set_leading(None));
    broker.hold.wake_all();
    tracing::info!(member = name, term, "no longer the Raft leader");
    services.stop(SERVICES_LIMIT).await;
    broker.pop.log.clear();
    broker.lite.clear();
    broker.transactions.clear(&mut broker.transactions.lock(), &broker.store);
}

impl Broker {
    /// Returns all tables as a group replicates them; for a broker that is not started yet.
    pub fn rows(self: &Arc<Self>) -> Rows {
        self.timers.restore(&self.store, self.clock.now_ms());
        tables::Published::new(self.clone(), Rows::new()).all()
    }

    /// Undoes a change of users that was not confirmed, if this member has lost its term meanwhile.
    pub(crate) async fn return_to_users_of_group(&self) {
        if let Some(member) = self.member().filter(|_| self.is_slave())
            && let Some(rows) = member.rows().await
            && member.status().role != Role::Leader
        {
            follow::take_over_users(self, &rows);
        }
    }

    /// Prepares the stop of a member: the group gets its last changes, and its own files the group's.
    pub(super) async fn leave_group(&self, member: &Member) {
        if member.committed().await.is_err()
            && member.status().role != Role::Leader
            && let Some(rows) = member.rows().await
        {
            follow::take_over(self, &rows);
        }
    }
}
