//! The state that the handlers of the HTTP port share.

use std::sync::Arc;

use super::control::{Brokers, Control, Which};
use crate::broker::Broker;
use crate::clock::Clock;
use crate::config::WebChanges;
use crate::namesrv::NameServer;

/// The parts of a process that its HTTP port serves.
pub struct AppState {
    /// The NameServer, if one runs here.
    pub name_server: Option<Arc<NameServer>>,
    /// The brokers of this process, running or stopped.
    pub brokers: Arc<dyn Brokers>,
    /// The NameServer's address for clients on this machine, `host:port`.
    pub name_server_address: Option<String>,
    /// Host given with `--advertise`: the console answers under this name too.
    pub advertised_host: Option<String>,
    /// What other machines may change.
    pub changes: WebChanges,
    /// The server's clock.
    pub clock: Clock,
}

impl AppState {
    /// Returns the broker, if one runs.
    pub(crate) fn broker(&self) -> Option<Arc<Broker>> {
        self.brokers.running(Which::Master)
    }

    /// Returns the operations that change the process.
    pub(crate) fn control(&self) -> Box<dyn Control> {
        self.brokers.clone().coded_control().unwrap_or_else(|| Box::new(self.brokers.clone()))
    }
}
