//! [`Access`]: the credentials and the TLS settings with which this process connects to an address.
//!
//! A command [`install`]s them once, and every [`Cluster`](crate::Cluster) and [`http`](crate::http) request uses them. Servers
//! and lessons install nothing, so their requests are unsigned and unencrypted whatever the environment says.

use std::sync::{Once, OnceLock};

use rmq_lite_protocol::signature::Credentials;
use rmq_lite_remoting::client::{Client, ClientOptions};
use rmq_lite_system::clock::Clock;
use rmq_lite_system::lifecycle::Lifecycle;
use rmq_lite_tls::ClientTls;

/// Where credentials come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The command line.
    Flag,
    /// A variable or a configuration file.
    Environment,
    /// The file of a server on this machine. They belong to a Super user.
    LocalServer,
}

/// How to connect to one address.
#[derive(Clone)]
pub struct Access {
    /// Where to connect. For a server on this machine it is the address that the server listens on, not one that it advertises.
    pub address: String,
    pub credentials: Option<(Credentials, Origin)>,
    pub tls: Option<ClientTls>,
}

/// Returns the access to `host:port`.
pub type Resolver = Box<dyn Fn(&str) -> anyhow::Result<Access> + Send + Sync>;

static RESOLVER: OnceLock<Resolver> = OnceLock::new();
static ON_UNVERIFIED: OnceLock<fn(&str)> = OnceLock::new();

/// Sets the resolver of this process. Only the first call counts.
pub fn install(resolver: Resolver) {
    let _ = RESOLVER.set(resolver);
}

/// Sets the function that gets the URL of the first console to which credentials go over TLS without a CA.
pub fn on_unverified(warn: fn(&str)) {
    let _ = ON_UNVERIFIED.set(warn);
}

pub(crate) fn report_unverified(web: &str) {
    static REPORTED: Once = Once::new();
    if let Some(warn) = ON_UNVERIFIED.get() {
        REPORTED.call_once(|| warn(web));
    }
}

/// Opens a remoting connection that signs its requests.
pub async fn connect(address: &str, clock: &Clock, life: &Lifecycle) -> anyhow::Result<Client> {
    Access::to(address)?.connect(clock, life).await
}

impl Access {
    /// Returns the access to `host:port` now. A server on this machine has new credentials after each start.
    pub fn to(address: &str) -> anyhow::Result<Self> {
        match RESOLVER.get() {
            Some(resolver) => resolver(address),
            None => Ok(Self { address: address.to_owned(), credentials: None, tls: None }),
        }
    }

    /// Says whether requests are signed as a user who may have only a few permissions.
    pub fn is_restricted(&self) -> bool {
        self.credentials.as_ref().is_some_and(|(_, origin)| *origin != Origin::LocalServer)
    }

    pub(crate) async fn connect(self, clock: &Clock, life: &Lifecycle) -> anyhow::Result<Client> {
        let credentials = self.credentials.map(|(credentials, _)| credentials);
        let options = ClientOptions { credentials, tls: self.tls };
        Ok(Client::connect_with(&self.address, &options, clock, life).await?)
    }
}
