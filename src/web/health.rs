//! The health of the process's brokers, running or not: the one source for the overview and for the doctor's findings about them.

use rmq_lite_admin::model::{BrokerHealth, BrokerRole, LocalBroker};

use super::control::Which;
use super::state::AppState;
use crate::broker::Broker;
use crate::raft::{GroupStatus, MemberStatus, Role, Status};

/// Returns the master and its slave, or the members of the Raft group.
pub(super) fn local_brokers(state: &AppState) -> Vec<LocalBroker> {
    let views = raft_views(state);
    match raft_group(&views) {
        Some(group) => group.members.iter().map(|it| raft_member(state, &views, &group, it)).collect(),
        None => master_and_slave(state),
    }
}

/// Returns the view of each Raft member in this process.
pub(super) fn raft_views(state: &AppState) -> Vec<Status> {
    state.brokers.members().iter().map(|status| status.borrow().clone()).collect()
}

/// Combines the views. A stopped member is down at once, before the others notice.
pub(super) fn raft_group(views: &[Status]) -> Option<GroupStatus> {
    let mut group = Status::of_group(views)?;
    let is_stopped = |id: &str| views.iter().any(|view| view.id == id && view.role == Role::Away);
    for member in group.members.iter_mut().filter(|member| is_stopped(&member.peer.id)) {
        member.role = Role::Away;
    }
    group.leader.take_if(|leader| is_stopped(leader));
    Some(group)
}

fn raft_member(
    state: &AppState,
    views: &[Status],
    group: &GroupStatus,
    member: &MemberStatus,
) -> LocalBroker {
    let MemberStatus { peer, role, .. } = member;
    let number = views.iter().position(|view| view.id == peer.id);
    let which = number.map(Which::Member).map(|it| if state.brokers.has(it) { it } else { Which::Master });
    // Only the leader knows whether the members in other processes respond.
    let is_known = which.is_some() || peer.reachable.is_some();
    let (role, health) = match role {
        Role::Away if !is_known && group.leader.as_ref() == Some(&peer.id) => {
            (Some(BrokerRole::Leader), BrokerHealth::Healthy)
        }
        Role::Away if !is_known => (None, BrokerHealth::Unknown),
        Role::Away => (None, BrokerHealth::Down),
        Role::Failed | Role::Removed => (None, BrokerHealth::Failed),
        Role::Leader => (Some(BrokerRole::Leader), BrokerHealth::Healthy),
        Role::Learner => (Some(BrokerRole::Learner), BrokerHealth::Behind),
        Role::Follower | Role::Candidate if group.leader.is_some() => {
            (Some(BrokerRole::Follower), BrokerHealth::Healthy)
        }
        Role::Follower | Role::Candidate => (Some(BrokerRole::Follower), BrokerHealth::Disconnected),
    };
    LocalBroker {
        name: peer.id.clone(),
        role,
        state: health,
        voter: Some(peer.votes),
        lag_bytes: peer.lag_bytes,
        control_name: which.map(|which| which.to_string()),
        address: which.and_then(|which| address(state, which)),
    }
}

fn master_and_slave(state: &AppState) -> Vec<LocalBroker> {
    let [master, slave] = [Which::Master, Which::Slave].map(|which| state.brokers.running(which));
    let replication = master.as_deref().map_or(BrokerHealth::Healthy, replication_health);
    let lag_bytes = master.iter().flat_map(|it| it.connected_slaves()).map(|slave| slave.lag_bytes).max();
    let describe = |(which, broker): (Which, Option<&Broker>)| {
        let is_slave = broker.map_or(which == Which::Slave, Broker::is_slave);
        let is_connected = broker.and_then(Broker::slave).is_some_and(|it| it.replica.view().connected);
        let health = match broker {
            None => BrokerHealth::Down,
            // Trouble with replication shows on the slave, if one runs here.
            Some(_) if !is_slave && slave.is_some() => BrokerHealth::Healthy,
            Some(_) if is_slave && replication != BrokerHealth::Paused && !is_connected => {
                BrokerHealth::Disconnected
            }
            Some(_) => replication,
        };
        LocalBroker {
            name: if is_slave { "slave" } else { "master" }.to_owned(),
            role: Some(if is_slave { BrokerRole::Slave } else { BrokerRole::Master }),
            state: health,
            voter: None,
            lag_bytes: lag_bytes.filter(|_| is_slave && is_connected),
            control_name: Some(which.to_string()),
            address: address(state, which),
        }
    };
    let both = [(Which::Master, master.as_deref()), (Which::Slave, slave.as_deref())];
    both.into_iter().filter(|(which, _)| state.brokers.has(*which)).map(describe).collect()
}

fn replication_health(master: &Broker) -> BrokerHealth {
    let throttling = master.replication_throttling();
    if throttling.paused {
        BrokerHealth::Paused
    } else if throttling.lag_ms > 0 {
        BrokerHealth::Delayed
    } else if master.connected_slaves().iter().any(|slave| !slave.in_sync) {
        BrokerHealth::Behind
    } else {
        BrokerHealth::Healthy
    }
}

fn address(state: &AppState, which: Which) -> Option<String> {
    let registered = state.brokers.running(which).map(|broker| broker.address().registered());
    registered.or_else(|| state.control().broker_address(which))
}
