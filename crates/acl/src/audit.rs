//! [`Audit`]: the distinct denials of a server, each logged once, and the permissions that requests need while somebody
//! records them.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use rmq_lite_protocol::signature::Secret;
use rmq_lite_text::escape::REDACTED;

use crate::denial::Request;
use crate::denial::{Denial, Reason};
use crate::policy::{Actions, Kind};
use crate::rules::Rules;

/// Distinct denials that are kept, of known users and of others. Separate limits keep strangers from crowding out the former.
pub const DENIALS_MAX: usize = 500;
/// Users and distinct needs in one recording, so that it fits into one HTTP response.
pub const NEEDS_MAX: usize = 20_000;

/// A denial, and how often it has happened.
#[derive(Clone, Debug)]
pub struct Repeated {
    /// The latest occurrence.
    pub denial: Denial,
    pub count: u64,
    pub first_ms: i64,
    pub last_ms: i64,
    /// The password that the user had at the latest occurrence.
    pub(crate) password: Option<Secret>,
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

    /// Counts a denial, and logs it the first time.
    pub(crate) fn denied(&self, denial: &Denial, rules: &Rules) {
        let mut denial = denial.clone();
        let is_stranger = matches!(denial.reason, Reason::Unsigned | Reason::UnknownUser);
        if denial.reason == Reason::UnknownUser && is_password(rules, &denial.user) {
            REDACTED.clone_into(&mut denial.0.user);
        }
        if self.is_recording() && denial.request != Request::Http {
            let is_forbidden = denial.need().is_some();
            self.in_recordings(&|it| *(if is_forbidden { &mut it.denied } else { &mut it.rejected }) += 1);
        }
        let password = rules.members.get(&denial.user).and_then(|member| member.user.password.clone());
        let (now_ms, cause) = ((self.now_ms)(), cause_of(&denial));
        let mut all = self.denials.lock();
        let denials = &mut all[usize::from(!is_stranger)];
        if let Some(repeated) = denials.by_cause.get_mut(&cause) {
            let (count, first_ms) = (repeated.count + 1, repeated.first_ms);
            *repeated = Repeated { denial, count, first_ms, last_ms: now_ms, password };
        } else if denials.by_cause.len() < DENIALS_MAX {
            let is_ambiguous = denial.need().is_some_and(|need| need.actions.is_ambiguous());
            let producers = if is_ambiguous { ", or Pub if it is a producer" } else { "" };
            let fix = denial
                .allowing_policy()
                .map(|policy| format!("; it needs the policy \"{policy}\"{producers}"));
            let (request, from, fix) = (denial.request.name(), denial.address, fix.unwrap_or_default());
            let summary = denial.summary();
            tracing::warn!(target: "rmq_lite::acl", request, %from, "access denied: {summary}{fix}");
            let first = Repeated { denial, count: 1, first_ms: now_ms, last_ms: now_ms, password };
            denials.by_cause.insert(cause, first);
        } else {
            denials.dropped += 1;
            if denials.dropped == 1 {
                tracing::warn!(
                    target: "rmq_lite::acl",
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

    pub(crate) fn in_recordings(&self, change: &dyn Fn(&mut Recorded)) {
        for recorded in self.recordings.lock().iter().filter_map(Weak::upgrade) {
            change(&mut recorded.lock());
        }
    }
}

/// Returns what makes a denial distinct. The deciding policy is not part of it, and neither is the address.
fn cause_of(denial: &Denial) -> String {
    match denial.need() {
        Some(need) => format!("{:?} {} {}", denial.user, need.actions, need.resource()),
        None if denial.reason == Reason::Unsigned && denial.request == Request::Http => "HTTP".to_owned(),
        None => denial.summary(),
    }
}

/// Says whether a text is some user's password, as when a client swaps its access key and its secret key.
fn is_password(rules: &Rules, text: &str) -> bool {
    rules.members.values().any(|member| member.user.password.as_ref().is_some_and(|it| it.matches(text)))
}

/// A permission that a request needed; any one of the actions is enough.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Needed {
    pub kind: Kind,
    pub name: String,
    pub actions: Actions,
}

/// What the remoting and gRPC requests of a period needed.
#[derive(Clone, Debug, Default)]
pub struct Recorded {
    /// By access key; `None` stands for requests without one.
    pub users: BTreeMap<Option<String>, BTreeSet<Needed>>,
    /// The number of users and needs.
    size: usize,
    /// Whether there were more than [`NEEDS_MAX`].
    pub is_truncated: bool,
    /// Requests that a policy denied. Their needs are recorded.
    pub denied: u64,
    /// Requests whose credentials were rejected. Their needs are not recorded.
    pub rejected: u64,
}

impl Recorded {
    /// Adds a user, who must exist even if its requests need no permission, and its needs.
    pub fn add(&mut self, user: Option<&str>, needs: &[Needed]) {
        let user = user.map(str::to_owned);
        if !self.users.contains_key(&user) && !Self::grow(&mut self.size, &mut self.is_truncated) {
            return;
        }
        let known = self.users.entry(user).or_default();
        for need in needs {
            if !known.contains(need) && Self::grow(&mut self.size, &mut self.is_truncated) {
                known.insert(need.clone());
            }
        }
    }

    /// Adds the recording of another server.
    pub fn merge(&mut self, other: Self) {
        for (user, needs) in other.users {
            self.add(user.as_deref(), &needs.into_iter().collect::<Vec<_>>());
        }
        self.is_truncated |= other.is_truncated;
        self.denied += other.denied;
        self.rejected += other.rejected;
    }

    fn grow(size: &mut usize, is_truncated: &mut bool) -> bool {
        let has_room = *size < NEEDS_MAX;
        *size += usize::from(has_room);
        *is_truncated |= !has_room;
        has_room
    }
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
