//! A member of a group, and the index of groups that the tables of consumers and producers share.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use super::summary::SubscriptionSummary;
use crate::remoting::Peer;
use crate::wire::code::LanguageCode;

/// One connection of a client in one group.
#[derive(Clone, Debug)]
pub struct Member {
    /// The connection.
    pub peer: Arc<Peer>,
    /// The id that the client chose.
    pub client_id: String,
    /// Its language.
    pub language: LanguageCode,
    /// Its version, an ordinal of `MQVersion`.
    pub version: i32,
    /// Time of its last heartbeat, milliseconds.
    pub last_update_ms: i64,
    /// Time of its first heartbeat, milliseconds.
    pub since_ms: i64,
    /// A consumer's own subscriptions, which may differ from those of other members.
    pub wish: Option<Arc<SubscriptionSummary>>,
}

/// Groups by name, and the groups of each connection, so that the end of a connection need not search them all.
pub(super) struct GroupIndex<G> {
    pub(super) by_name: foldhash::HashMap<String, G>,
    pub(super) of_peer: HashMap<u64, HashSet<String>>,
}

impl<G> Default for GroupIndex<G> {
    fn default() -> Self {
        Self { by_name: HashMap::default(), of_peer: HashMap::new() }
    }
}

impl<G> GroupIndex<G> {
    /// Returns the client id and the groups of a connection.
    pub(super) fn client(
        &self,
        peer: u64,
        members: impl Fn(&G) -> &BTreeMap<u64, Member>,
    ) -> Option<(String, Vec<String>)> {
        let groups = self.of_peer.get(&peer)?;
        let member = groups.iter().find_map(|group| members(self.by_name.get(group)?).get(&peer))?;
        Some((member.client_id.clone(), groups.iter().cloned().collect()))
    }

    pub(super) fn joined(&mut self, peer: u64, group: &str) {
        self.of_peer.entry(peer).or_default().insert(group.to_owned());
    }

    pub(super) fn left(&mut self, peer: u64, group: &str) {
        if let Some(groups) = self.of_peer.get_mut(&peer) {
            groups.remove(group);
            if groups.is_empty() {
                self.of_peer.remove(&peer);
            }
        }
    }
}
