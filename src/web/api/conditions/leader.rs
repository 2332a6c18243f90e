//! Lets a wait follow the leader of a Raft group. Only the leader knows of deliveries, timers and undecided transactions.

use std::sync::Arc;
use std::time::Duration;

use super::Deadline;
use crate::broker::Broker;
use crate::web::{AppState, Which};

/// How often a wait on a follower looks for a leader.
const PERIOD: Duration = Duration::from_millis(50);

/// Returns the server's leader, if that is another broker.
pub(in crate::web::api) fn successor(state: &AppState, broker: &Arc<Broker>) -> Option<Arc<Broker>> {
    state
        .broker()
        .filter(|other| other.leading_term().is_some() && !other.is_stopping() && !Arc::ptr_eq(other, broker))
}

/// Waits for a [`successor`]; forever outside a Raft group.
pub(super) async fn next_leader(state: &AppState, broker: &Arc<Broker>) -> Arc<Broker> {
    loop {
        let term = broker.leading_term();
        if term.is_some() || broker.member().is_none() {
            broker.role_changed(term).await;
        } else if let Some(leader) = successor(state, broker) {
            return leader;
        } else {
            tokio::time::sleep(PERIOD).await;
        }
    }
}

/// Waits for the next leader after this member's stop; `None` if it runs, or if no other member of this server takes over in time.
pub(in crate::web::api) async fn after_stop(
    state: &AppState,
    broker: &Arc<Broker>,
    deadline: &Deadline,
) -> Option<Arc<Broker>> {
    let is_running =
        |number| state.brokers.running(Which::Member(number)).is_some_and(|member| !member.is_stopping());
    while broker.is_stopping()
        && !deadline.left().is_zero()
        && (0..state.brokers.members().len()).any(is_running)
    {
        if let Some(leader) = successor(state, broker) {
            return Some(leader);
        }
        tokio::time::sleep(PERIOD).await;
    }
    None
}
