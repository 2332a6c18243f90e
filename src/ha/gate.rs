//! Decides who gets the log of a broker that has access control or restricts its clients with TLS.
//!
//! The replication protocol has neither credentials nor TLS. But a slave also copies its master's tables, with requests that pass
//! those checks, so the address of such a request may connect for a while. Any process at that address may, and a connection that
//! was admitted stays open.

use std::collections::{HashMap, HashSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rmq_lite_acl::Acl;
use tokio::sync::Notify;

use crate::clock::Clock;

/// How long a request admits its address. Apache's slaves copy the tables at least once a minute.
const ADMITTED_NS: u64 = 180_000_000_000;
/// How long a connection waits for such a request, because a slave opens both of its connections at once.
const WAIT_LIMIT: Duration = Duration::from_secs(2);
/// Most addresses that are admitted, and most whose rejection is logged.
const ADDRESSES_MAX: usize = 1_024;

/// The local end of the connection that the slave in this process has just opened.
pub(crate) type OwnConnection = Arc<Mutex<Option<SocketAddr>>>;

pub(crate) struct Gate {
    acl: Arc<Acl>,
    /// Whether TLS restricts the broker's clients, so that the gate is closed even without users.
    has_tls: bool,
    clock: Clock,
    own: OwnConnection,
    /// Until when, by [`Clock::elapsed_ns`]; by address, and by whether access control checked the request.
    admitted: Mutex<HashMap<(IpAddr, bool), u64>>,
    changed: Notify,
    logged: Mutex<HashSet<IpAddr>>,
}

impl Gate {
    pub(crate) fn new(acl: Arc<Acl>, has_tls: bool, clock: Clock, own: OwnConnection) -> Self {
        Self {
            acl,
            has_tls,
            clock,
            own,
            admitted: Mutex::default(),
            changed: Notify::new(),
            logged: Mutex::default(),
        }
    }

    /// Admits the address of a slave's request. One that access control has not checked counts only until there is a user.
    pub(crate) fn admit(&self, address: IpAddr, is_authorized: bool) {
        let key = (address.to_canonical(), is_authorized);
        let (now_ns, mut admitted) = (self.clock.elapsed_ns(), self.admitted.lock());
        admitted.retain(|_, until_ns| now_ns < *until_ns);
        if admitted.len() < ADDRESSES_MAX || admitted.contains_key(&key) {
            admitted.insert(key, now_ns + ADMITTED_NS);
        }
        self.changed.notify_waiters();
    }

    /// Fails if a connection must get nothing more. Returns false if it must be checked again, because the broker has no users yet.
    pub(super) async fn check(&self, from: SocketAddr) -> io::Result<bool> {
        let address = from.ip().to_canonical();
        let is_own = |own: &mut SocketAddr| (own.ip().to_canonical(), own.port()) == (address, from.port());
        if self.own.lock().take_if(is_own).is_some() {
            return Ok(true);
        }
        let has_users = self.acl.is_enforcing();
        if !has_users && !self.has_tls {
            return Ok(false);
        }
        let key = (address, has_users);
        let admitted = async {
            loop {
                let changed = self.changed.notified();
                if self.admitted.lock().get(&key).is_some_and(|until| self.clock.elapsed_ns() < *until) {
                    return;
                }
                changed.await;
            }
        };
        if tokio::time::timeout(WAIT_LIMIT, admitted).await.is_ok() {
            return Ok(has_users || !self.acl.settings().authenticates);
        }
        let mut logged = self.logged.lock();
        if logged.len() < ADDRESSES_MAX && logged.insert(address) {
            let why = if has_users {
                "no Super user at this address has requested the master's metadata yet; give the slave this master's \
                 NameServer and set its innerClientAuthenticationCredentials to a Super user (4.x: add it to \
                 globalWhiteRemoteAddresses)"
            } else {
                "no slave at this address has requested the master's metadata yet; give the slave this master's \
                 NameServer, tls.enable=true and, if the master requires one, a client certificate"
            };
            tracing::warn!(%address, "rejected a connection to the replication port: {why}");
        }
        Err(io::Error::new(io::ErrorKind::PermissionDenied, "it is not authorized"))
    }
}
