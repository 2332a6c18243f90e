//! The keys of a member of a Raft group, read as `DLedgerConfig` and `MemberState` read them.

use std::str::FromStr;

use super::keys::BrokerKeys;

/// Most members of one group.
pub const MEMBERS_MAX: usize = 9;
/// Longest name of a group, and longest address.
const TEXT_BYTES_MAX: usize = 255;

/// One item of `dLegerPeers`: `n0-127.0.0.1:40911`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerAddress {
    /// The number in its name plus one, which is its `brokerId` while it follows.
    pub id: u64,
    /// A letter and a number.
    pub name: String,
    /// `host:port`.
    pub address: String,
}

/// What the keys say of a broker's group.
#[derive(Clone, Debug)]
pub struct GroupKeys {
    /// `dLegerGroup`, or else the broker's name.
    pub name: String,
    /// The item of `peers` that `dLegerSelfId` names.
    pub own: PeerAddress,
    /// `dLegerPeers`: the members of a new group; later only their addresses.
    pub peers: Vec<PeerAddress>,
    /// `preferredLeaderId`: names of the members that are to lead when they can.
    pub preferred: Vec<String>,
}

impl FromStr for PeerAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let peer = || {
            let (name, address) = text.split_once('-').filter(|_| text.len() <= TEXT_BYTES_MAX)?;
            let number: u16 = name.strip_prefix(|first: char| first.is_ascii_alphabetic())?.parse().ok()?;
            let peer = Self { id: u64::from(number) + 1, name: name.to_owned(), address: address.to_owned() };
            (peer.port() != 0 && !address.starts_with(':')).then_some(peer)
        };
        peer().ok_or_else(|| {
            format!("\"{text:.80}\" is not a valid member; expected a letter, a number, a host and a port, as in n0-127.0.0.1:40911")
        })
    }
}

impl PeerAddress {
    /// Returns the port of the address.
    pub fn port(&self) -> u16 {
        self.address.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).unwrap_or(0)
    }
}

impl BrokerKeys {
    /// Returns the broker's group, if it is to be in one; the error says which key is wrong.
    pub fn group(&self) -> Result<Option<GroupKeys>, String> {
        if !self.enable_dledger_commit_log {
            return Ok(None);
        }
        let items = |list: &Option<String>| -> Vec<String> {
            let items = list.as_deref().unwrap_or_default().split(';').map(str::trim);
            items.filter(|item| !item.is_empty()).map(str::to_owned).collect()
        };
        let mut peers = Vec::<PeerAddress>::new();
        for item in items(&self.dledger_peers) {
            let peer: PeerAddress = item.parse().map_err(|problem| format!("dLegerPeers entry {problem}"))?;
            if let Some(same) =
                peers.iter().find(|known| known.id == peer.id || known.address == peer.address)
            {
                return Err(format!(
                    "members \"{}\" and \"{}\" in dLegerPeers have the same number or address",
                    same.name, peer.name
                ));
            }
            peers.push(peer);
        }
        if !(1..=MEMBERS_MAX).contains(&peers.len()) {
            return Err(format!(
                "dLegerPeers must list 1 to {MEMBERS_MAX} members, as in n0-HOST:40911;n1-HOST:40912;n2-HOST:40913"
            ));
        }
        let own =
            peers.iter().find(|peer| Some(&*peer.name) == self.dledger_self_id.as_deref().map(str::trim));
        let own = own.ok_or_else(|| {
            format!("dLegerSelfId must be one of the names in dLegerPeers, such as {}", peers[0].name)
        })?;
        let name = self.dledger_group.clone().unwrap_or_else(|| self.broker_name.clone());
        if name.len() > TEXT_BYTES_MAX {
            return Err(format!("dLegerGroup can have at most {TEXT_BYTES_MAX} bytes"));
        }
        Ok(Some(GroupKeys { name, own: own.clone(), peers, preferred: items(&self.preferred_leader_id) }))
    }

    /// Makes these the keys of member `n<number>` of a group whose members listen at `addresses`.
    pub fn join_group(&mut self, number: usize, addresses: &[String]) {
        let peers: Vec<_> =
            addresses.iter().enumerate().map(|(number, address)| format!("n{number}-{address}")).collect();
        self.enable_dledger_commit_log = true;
        (self.dledger_peers, self.dledger_self_id) = (Some(peers.join(";")), Some(format!("n{number}")));
    }
}
