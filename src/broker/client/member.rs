//! A member of a group, and the index of groups that the tables of consumers and producers share.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use super::summary::Wish;
use crate::remoting::Peer;
use crate::wire::code::LanguageCode;

/// One connection of a client in one group.
#[derive(Clone, Debug)]
pub struct Member {
    /// The connection.
    pub peer: Arc<Peer>,
    /// The client's own name.
    pub client_id: String,
    /// Its language.
    pub language: LanguageCode,
    /// Its version, an ordinal of `MQVersion`.
    pub version: i32,
    /// When it was last heard of, milliseconds.
    pub last_update_ms: i64,
    /// When it was first heard of, milliseconds.
    pub since_ms: i64,
    /// What a consumer subscribes to; others of its group may say something else.
    pub wish: Option<Arc<Wish>>,
}

/// Groups by name, and the groups of each connection, so that the end of a connection need not search them all.
pub(super) struct Groups<G> {
    pub(super) by_name: HashMap<String, G>,
    pub(super) of_peer: HashMap<u64, HashSet<String>>,
}

impl<G> Default for Groups<G> {
    fn default() -> Self {
        Self { by_name: HashMap::new(), of_peer: HashMap::new() }
    }
}

impl<G> Groups<G> {
    /// Returns the name of the client at the other end of a connection, and its groups.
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
