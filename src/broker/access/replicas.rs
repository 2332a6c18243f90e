//! Access control between brokers: the other brokers of this process, the credentials for a master or a Raft peer, and the guards of
//! the replication and Raft ports.

use std::sync::{Arc, OnceLock, Weak};

use rmq_lite_acl::user::LOCAL_USER;
use rmq_lite_acl::{Acl, Credentials, Protection};
use rmq_lite_protocol::signature::ACCESS_KEY;
use rmq_lite_text::{CodedText, coded};

use crate::broker::Broker;
use crate::ha::gate::{Gate, OwnConnection};
use crate::raft::Security;
use crate::remoting::Peer;
use crate::remoting::client::ClientOptions;
use crate::wire::code::request;
use crate::wire::command::Command;

/// The requests that only slaves send, rmq-lite's and Apache's.
const OF_SLAVES: [i32; 2] = [request::GET_ALL_DELAY_OFFSET, request::GET_TIMER_CHECK_POINT];

/// One broker of this process, whether or not it runs.
pub(crate) struct Sibling {
    pub(crate) acl: Arc<Acl>,
    /// Where it listens, whatever it advertises.
    pub(crate) address: String,
    pub(crate) replication_address: String,
}

/// The brokers of one process.
#[derive(Default)]
pub(crate) struct Siblings {
    /// A master and its slave.
    pair: OnceLock<Vec<Sibling>>,
    /// The members of a Raft group, by the numbers in their names.
    group: OnceLock<Vec<Sibling>>,
    pub(in crate::broker) slave_connection: OwnConnection,
    /// The slave that was started last.
    pub(in crate::broker) slave: parking_lot::Mutex<Weak<Broker>>,
    pub(in crate::broker) returning: crate::broker::returning::ReturningConsumers,
}

impl Siblings {
    /// Names the brokers before the first one starts.
    pub(crate) fn set(&self, brokers: Vec<Sibling>, is_group: bool) {
        let _ = if is_group { &self.group } else { &self.pair }.set(brokers);
    }

    /// Returns the master, if `acl` is that of its slave.
    fn master_of(&self, acl: &Arc<Acl>) -> Option<&Sibling> {
        let [master, slave] = &self.pair.get()?[..] else { return None };
        Arc::ptr_eq(&slave.acl, acl).then_some(master)
    }

    /// Returns a member by its Raft ID.
    fn member(&self, id: u64) -> Option<&Sibling> {
        self.group.get()?.get(usize::try_from(id).ok()?.checked_sub(1)?)
    }

    /// Gives the slave in this process its master's stored users; says whether there is such a slave. Both have the same
    /// configured users, which therefore never reach the slave's disk.
    pub(in crate::broker) fn copy_to_slave(&self) -> bool {
        let Some([master, slave]) = self.pair.get().map(|pair| &pair[..]) else { return false };
        slave.acl.follow_master(&master.acl);
        true
    }

    /// Returns the credentials that this process shares with a member; `None` while access control is off.
    fn credentials_for_member(&self, acl: &Acl, id: u64) -> Option<Credentials> {
        if !acl.settings().authenticates {
            return None;
        }
        if self.member(id).is_some() { Some(acl.local_credentials()) } else { acl.peer_credentials() }
    }
}

impl Broker {
    /// Protects the port for slaves or Raft peers. Call before it is served.
    pub(in crate::broker) fn guard_replication(&self) {
        let (acl, siblings) = (self.acl().clone(), self.access.siblings.clone());
        let authenticates = acl.settings().authenticates;
        let Some(member) = self.member() else {
            if authenticates || self.has_restrictive_tls() {
                self.ha.guard(Gate::new(
                    acl,
                    self.has_restrictive_tls(),
                    self.clock.clone(),
                    siblings.slave_connection.clone(),
                ));
            }
            return;
        };
        if acl.has_own_users() {
            member.adopt_tables();
        }
        let tls = self.tls().clone();
        let tls = (tls.is_enforcing() || tls.settings().certificate().is_some()).then_some(tls);
        if authenticates || tls.is_some() {
            let own = acl.clone();
            let secret_for = move |id| Some(siblings.credentials_for_member(&own, id)?.secret_key);
            member.secure(Security { acl, secret_for: Box::new(secret_for), tls });
        }
    }

    fn has_restrictive_tls(&self) -> bool {
        self.tls().is_enforcing() || self.tls().settings().requires_client_certificates()
    }

    /// Opens the replication port to the address of a request, if it is a slave's. `is_authorized` says whether access control
    /// has checked it. The slave in this process is admitted by its connection instead.
    #[inline]
    pub(in crate::broker) fn admit_slave(&self, command: &Command, is_authorized: bool, peer: &Peer) {
        if OF_SLAVES.contains(&command.code)
            && command.fields.get(ACCESS_KEY) != Some(LOCAL_USER)
            && let Some(gate) = self.ha.gate()
        {
            gate.admit(peer.socket_address().ip(), is_authorized);
        }
    }

    pub(in crate::broker) fn siblings(&self) -> &Siblings {
        &self.access.siblings
    }

    /// Returns this slave's master, if that is in this process and guards its replication port.
    pub(in crate::broker) fn guarded_master_beside(&self) -> Option<&Sibling> {
        self.siblings()
            .master_of(self.acl())
            .filter(|_| self.acl().settings().authenticates || self.has_restrictive_tls())
    }

    /// Returns how a slave connects to its master. A slave that checks nothing itself does not sign, so that a protected master
    /// gives it nothing.
    pub(in crate::broker) fn master_client(&self) -> ClientOptions {
        let acl = self.acl();
        // Also without access control, so that `acl record` does not take its requests for an application's.
        let credentials = match self.siblings().master_of(acl) {
            Some(_) => Some(acl.local_credentials()),
            None => acl.slave_credentials().filter(|_| acl.is_enforcing()),
        };
        ClientOptions { credentials, tls: self.tls().client() }
    }

    /// Returns how to connect to the member with this name, and its address if it is in this process.
    pub(super) fn member_client(&self, name: &str) -> (ClientOptions, Option<String>) {
        let (siblings, id) = (self.siblings(), raft_id(name));
        let credentials = siblings.credentials_for_member(self.acl(), id);
        let address = siblings.member(id).map(|member| member.address.clone());
        (ClientOptions { credentials, tls: self.tls().client() }, address)
    }

    /// Fails if the first user would split this broker's Raft group, whose members must then authenticate.
    pub(crate) fn check_members_have_secret(&self) -> Result<(), CodedText> {
        let (Some(member), Protection::NoUsers) = (self.member(), self.acl().protection()) else {
            return Ok(());
        };
        let has_no_secret =
            |name| self.siblings().credentials_for_member(self.acl(), raft_id(name)).is_none();
        let status = member.status();
        if status.members.iter().any(|peer| peer.id != status.id && has_no_secret(&peer.id)) {
            return Err(coded!(
                "acl-raft-secret-missing",
                "the first user turns on access control, and the Raft members then need a shared secret; restart all \
                 members with the same innerClientAuthenticationCredentials or `--user`"
            ));
        }
        Ok(())
    }
}

/// Returns the Raft ID of the member with a name such as `n0`; 0, which no member has, for any other name.
fn raft_id(name: &str) -> u64 {
    name.get(1..).and_then(|number| number.parse::<u64>().ok()?.checked_add(1)).unwrap_or(0)
}
