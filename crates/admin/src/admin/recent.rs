//! The rows that the last overview has computed, for lists whose callers accept rows of that age.
//!
//! The console reads the overview and then a page of each list. All three need the figures of every topic or group.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rmq_lite_system::clock::Clock;

use crate::model::{Group, Topic};

/// The rows of all topics and groups, before permissions are applied.
#[derive(Default)]
pub(super) struct Rows {
    pub(super) topics: Vec<Topic>,
    pub(super) groups: Vec<Group>,
}

pub(super) struct Recent {
    clock: Clock,
    /// With the time at which their computation began. That time stays while the next computation has taken the rows.
    latest: Mutex<(u64, Option<Arc<Rows>>)>,
}

impl Recent {
    pub(super) fn new() -> Self {
        Self { clock: Clock::new(), latest: Mutex::default() }
    }

    /// Computes rows, and keeps them unless newer ones came meanwhile. `rows` gets the last ones for their memory, unless
    /// a list still reads them.
    pub(super) fn compute(&self, rows: impl FnOnce(Rows) -> Rows) -> Arc<Rows> {
        let began_ns = self.clock.elapsed_ns();
        let last = self.latest.lock().1.take();
        let rows = Arc::new(rows(last.and_then(Arc::into_inner).unwrap_or_default()));
        let mut latest = self.latest.lock();
        if latest.0 <= began_ns {
            *latest = (began_ns, Some(rows.clone()));
        }
        rows
    }

    /// Returns the latest rows if they are younger than `max_age`.
    pub(super) fn younger_than(&self, max_age: Duration) -> Option<Arc<Rows>> {
        let (began_ns, rows) = self.latest.lock().clone();
        rows.filter(|_| Duration::from_nanos(self.clock.elapsed_ns() - began_ns) < max_age)
    }
}
