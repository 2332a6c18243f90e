//! Records the permissions that requests need on all servers of a run, for `rmq-lite acl record`.

use std::cell::{Cell, RefCell};
use std::process::ExitStatus;

use rmq_lite_acl::audit::{Recorded, Recording};

use super::child::Stdout;
use crate::server::Server;

pub(crate) struct Recorder {
    /// Where the command's standard output goes.
    pub(crate) stdout: Stdout,
    /// How the command ended, if it ran.
    pub(crate) status: Cell<Option<ExitStatus>>,
    /// Whether a test started a server in its own process.
    pub(crate) has_missed_servers: Cell<bool>,
    /// A recording outlives its server.
    recordings: RefCell<Vec<Recording>>,
}

impl Recorder {
    pub(crate) fn new(stdout: Stdout) -> Self {
        Self {
            stdout,
            status: Cell::new(None),
            has_missed_servers: Cell::new(false),
            recordings: RefCell::default(),
        }
    }

    pub(crate) fn watch(&self, server: &Server) {
        self.recordings.borrow_mut().extend(server.acl().map(|acl| acl.audit().record()));
    }

    pub(crate) fn recorded(&self) -> Recorded {
        let mut all = Recorded::default();
        for recording in self.recordings.borrow().iter() {
            all.merge(recording.recorded());
        }
        all
    }
}
