//! The table of online producer groups and their members. Mirrors `ProducerManager`.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use parking_lot::RwLock;

use super::member::{GroupIndex, Member};
use crate::remoting::Peer;

impl GroupIndex<BTreeMap<u64, Member>> {
    /// Removes a connection from a group, and the group with its last member; says whether it was a member.
    fn take(&mut self, group: &str, peer: u64) -> bool {
        let Some(members) = self.by_name.get_mut(group) else { return false };
        let was_in = members.remove(&peer).is_some();
        if members.is_empty() {
            self.by_name.remove(group);
        }
        was_in
    }
}

/// Every producer group that is online.
#[derive(Default)]
pub struct Producers {
    groups: RwLock<GroupIndex<BTreeMap<u64, Member>>>,
}

impl Producers {
    /// Adds or updates a member; says whether it is new.
    pub(super) fn join(&self, group: &str, member: Member) -> bool {
        let mut groups = self.groups.write();
        groups.joined(member.peer.id(), group);
        if let Some(members) = groups.by_name.get_mut(group) {
            return members.insert(member.peer.id(), member).is_none();
        }
        groups.by_name.insert(group.to_owned(), BTreeMap::from([(member.peer.id(), member)]));
        true
    }

    /// Removes a connection from one group; says whether it was a member.
    pub(super) fn leave(&self, group: &str, peer: u64) -> bool {
        let mut groups = self.groups.write();
        groups.left(peer, group);
        groups.take(group, peer)
    }

    /// Removes a connection from all groups; returns those that it was in.
    pub(super) fn disconnected(&self, peer: u64) -> HashSet<String> {
        let mut groups = self.groups.write();
        let mut left = groups.of_peer.remove(&peer).unwrap_or_default();
        left.retain(|group| groups.take(group, peer));
        left
    }

    pub(super) fn silent_since(&self, limit_ms: i64) -> Vec<Arc<Peer>> {
        let groups = self.groups.read();
        let members = groups.by_name.values().flat_map(BTreeMap::values);
        members.filter(|member| member.last_update_ms < limit_ms).map(|member| member.peer.clone()).collect()
    }

    /// Returns the client id and the groups of a connection.
    pub(super) fn client(&self, peer: u64) -> Option<(String, Vec<String>)> {
        self.groups.read().client(peer, |members| members)
    }

    /// Finds the latest connection of a client, whatever its groups.
    pub fn peer_of_client(&self, client_id: &str) -> Option<Arc<Peer>> {
        let groups = self.groups.read();
        let of_client = groups.by_name.values().flatten().filter(|(_, member)| member.client_id == client_id);
        let latest = of_client.filter(|(_, member)| !member.peer.is_closed()).max_by_key(|(id, _)| **id);
        latest.map(|(_, member)| member.peer.clone())
    }

    pub(in crate::broker) fn groups_of_peer(&self, peer: u64) -> HashSet<String> {
        self.groups.read().of_peer.get(&peer).cloned().unwrap_or_default()
    }

    /// Returns the members of a group; empty when it is not online.
    pub fn members(&self, group: &str) -> Vec<Member> {
        let groups = self.groups.read();
        groups.by_name.get(group).map_or_default(|members| members.values().cloned().collect())
    }

    /// Returns every online group with its members.
    pub fn all(&self) -> Vec<(String, Vec<Member>)> {
        let groups = self.groups.read();
        groups
            .by_name
            .iter()
            .map(|(name, members)| (name.clone(), members.values().cloned().collect()))
            .collect()
    }
}
