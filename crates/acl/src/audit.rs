//! [`Audit`]: the distinct denials of a server, each logged once, and the permissions that requests need while somebody
//! records them.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use rmq_lite_protocol::wire::fields::shown;
use rmq_lite_text::escape::REDACTED;

use crate::denial::{Denial, Reason};
use crate::policy::{Actions, Kind, Need};

/// Distinct denials that are kept, of known users and of others. Separate limits keep strangers from crowding out the former.
pub const DENIALS_MAX: usize = 500;
/// Distinct needs in one recording.
pub const NEEDS_MAX: usize = 100_000;

/// A denial, and how often it has happened.
#[derive(Clone, Debug)]
pub struct Repeated {
    /// The latest occurrence.
    pub denial: Denial,
    pub count: u64,
    pub first_ms: i64,
    pub last_ms: i64,
}

#[derive(Default)]
struct Denials {
    by_cause: HashMap<String, Repeated>,
    /// Denials beyond the limit.
    dropped: u64,
}

pub struct Audit {
    now_ms: Box<dyn Fn() -> i64 + Send + Sync>,
    /// Those of strangers, and those of known users.
    denials: Mutex<[Denials; 2]>,
    recordings: Mutex<Vec<Weak<Mutex<Recorded>>>>,
    recording_count: AtomicUsize,
}

impl Audit {
    pub fn new(now_ms: impl Fn() -> i64 + Send + Sync + 'static) -> Self {
        Self {
            now_ms: Box::new(now_ms),
            denials: Mutex::default(),
            recordings: Mutex::default(),
            recording_count: AtomicUsize::new(0),
        }
    }

    /// Counts a denial, and logs it the first time. `name_is_password` says whether the user's name must be hidden.
    pub(crate) fn denied(&self, denial: &Denial, name_is_password: impl FnOnce() -> bool) {
        let mut denial = denial.clone();
        let is_stranger = matches!(denial.reason, Reason::Unsigned | Reason::UnknownUser);
        if denial.reason == Reason::UnknownUser && name_is_password() {
            REDACTED.clone_into(&mut denial.0.user);
        }
        let (now_ms, summary) = ((self.now_ms)(), denial.summary());
        let mut all = self.denials.lock();
        let denials = &mut all[usize::from(!is_stranger)];
        if let Some(repeated) = denials.by_cause.get_mut(&summary) {
            *repeated = Repeated { denial, count: repeated.count + 1, last_ms: now_ms, ..*repeated };
        } else if denials.by_cause.len() < DENIALS_MAX {
            let fix = denial.allowing_policy().map(|policy| format!("; it needs the policy \"{policy}\""));
            let (request, from, fix) = (denial.request.name(), denial.address, fix.unwrap_or_default());
            tracing::warn!(request, %from, "access denied: {summary}{fix}");
            denials
                .by_cause
                .insert(summary, Repeated { denial, count: 1, first_ms: now_ms, last_ms: now_ms });
        } else {
            denials.dropped += 1;
            if denials.dropped == 1 {
                tracing::warn!(
                    "access denied for more than {DENIALS_MAX} different reasons; further ones are only counted"
                );
            }
        }
    }

    /// Returns the distinct denials, oldest first, and the number of further ones that were not kept.
    pub fn denials(&self) -> (Vec<Repeated>, u64) {
        let all = self.denials.lock();
        let mut kept: Vec<_> = all.iter().flat_map(|denials| denials.by_cause.values()).cloned().collect();
        kept.sort_by_cached_key(|repeated| (repeated.first_ms, repeated.denial.summary()));
        (kept, all.iter().map(|denials| denials.dropped).sum())
    }

    pub fn clear_denials(&self) {
        *self.denials.lock() = Default::default();
    }

    #[inline]
    pub fn is_recording(&self) -> bool {
        self.recording_count.load(Ordering::Relaxed) > 0
    }

    /// Records what requests need, allowed or not, until the recording is dropped.
    pub fn record(self: &Arc<Self>) -> Recording {
        let recorded = Arc::default();
        self.recordings.lock().push(Arc::downgrade(&recorded));
        self.recording_count.fetch_add(1, Ordering::Relaxed);
        Recording { audit: self.clone(), recorded }
    }

    #[cold]
    pub(crate) fn needed(&self, user: Option<&str>, need: &Need<'_>) {
        let (name, user) = (shown(need.name).to_owned(), user.map(str::to_owned));
        let needed = Needed { user, kind: need.kind, name, actions: need.actions };
        for recorded in self.recordings.lock().iter().filter_map(Weak::upgrade) {
            let mut recorded = recorded.lock();
            if recorded.needs.len() < NEEDS_MAX {
                recorded.needs.insert(needed.clone());
            } else if !recorded.needs.contains(&needed) {
                recorded.is_incomplete = true;
            }
        }
    }
}

/// A permission that a user's request needed; any one of the actions is enough.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Needed {
    /// `None` for requests without credentials.
    pub user: Option<String>,
    pub kind: Kind,
    pub name: String,
    pub actions: Actions,
}

#[derive(Clone, Debug, Default)]
pub struct Recorded {
    pub needs: BTreeSet<Needed>,
    /// Whether there were more than [`NEEDS_MAX`].
    pub is_incomplete: bool,
}

/// A running recording.
pub struct Recording {
    audit: Arc<Audit>,
    recorded: Arc<Mutex<Recorded>>,
}

impl Recording {
    /// Returns what has been recorded so far.
    pub fn recorded(&self) -> Recorded {
        self.recorded.lock().clone()
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        self.audit.recordings.lock().retain(|recorded| recorded.as_ptr() != Arc::as_ptr(&self.recorded));
        self.audit.recording_count.fetch_sub(1, Ordering::Relaxed);
    }
}
