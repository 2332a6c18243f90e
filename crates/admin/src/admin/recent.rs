//! The rows that the last overview has computed, for lists whose callers accept rows of that age.
//!
//! The console reads the overview and then a page of each list. All three need the figures of every topic or group.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rmq_lite_system::clock::Clock;

use crate::model::{Group, Topic};

/// The rows of all topics and groups, before permissions are applied.
pub(super) struct Rows {
    pub(super) topics: Vec<Topic>,
    pub(super) groups: Vec<Group>,
}

pub(super) struct Recent {
    clock: Clock,
    /// With the time at which their computation began.
    latest: Mutex<Option<(u64, Arc<Rows>)>>,
}

impl Recent {
    pub(super) fn new() -> Self {
        Self { clock: Clock::new(), latest: Mutex::default() }
    }

    /// Computes rows, and keeps them unless newer ones came meanwhile.
    pub(super) fn compute(&self, rows: impl FnOnce() -> Rows) -> Arc<Rows> {
        let began_ns = self.clock.elapsed_ns();
        let rows = Arc::new(rows());
        let mut latest = self.latest.lock();
        if latest.as_ref().is_none_or(|(latest_ns, _)| *latest_ns <= began_ns) {
            *latest = Some((began_ns, rows.clone()));
        }
        rows
    }

    /// Returns the latest rows if they are younger than `max_age`.
    pub(super) fn younger_than(&self, max_age: Duration) -> Option<Arc<Rows>> {
        let (began_ns, rows) = self.latest.lock().clone()?;
        (Duration::from_nanos(self.clock.elapsed_ns() - began_ns) < max_age).then_some(rows)
    }
}
