//! Lets a wait follow the leader of a Raft group. Only the leader knows of deliveries, timers and undecided transactions.

use std::sync::Arc;
use std::time::Duration;

use crate::broker::Broker;
use crate::web::AppState;

/// How often a wait on a follower looks for a leader.
const PERIOD: Duration = Duration::from_millis(50);

/// Returns the server's leader, if that is another broker.
pub(in crate::web::api) fn successor(state: &AppState, broker: &Arc<Broker>) -> Option<Arc<Broker>> {
    state.broker().filter(|other| other.leading_term().is_some() && !Arc::ptr_eq(other, broker))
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
