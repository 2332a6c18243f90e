//! `/events?changes=true`: tells a page that what it shows is old, so that it need not poll.
//!
//! Changes come by many ways: clients, admin tools, HTTP, replication, timers. None of them knows of listeners. Instead the
//! stream compares the versions and counters that the parts keep anyway, four times a second.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::{Stream, StreamExt as _, stream};
use rmq_lite_admin::access::Principal;
use serde::Serialize;
use tokio::sync::OwnedSemaphorePermit;

use super::conditions::Deadline;
use super::replication;
use crate::broker::Broker;
use crate::broker::admin::census::{Census, News};
use crate::broker::doctor::PATIENCE;
use crate::collect::CollectTree as _;
use crate::web::{AppState, guard, read};

/// How often versions are compared.
const PERIOD: Duration = Duration::from_millis(250);
/// The shortest pause between two events.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The pause for each topic and for each group, whose figures cost more: with them, what a page reads after each event takes
/// a few percent of a core.
const PAUSE_EACH: (Duration, Duration) = (Duration::from_micros(200), Duration::from_millis(1));
/// The doctor costs more than figures do, and is asked once in so many pauses.
const DOCTOR_PAUSES: u32 = 10;

/// A part of the console that is out of date.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ChangedPart"))]
#[serde(rename_all = "snake_case")]
enum Subject {
    /// All data except clients and findings.
    Figures,
    /// The heartbeats, subscriptions and locks of clients.
    Clients,
    /// The doctor's findings.
    Findings,
}

/// An event of `/events?changes=true`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct Changed {
    /// The parts to reload.
    what: Vec<Subject>,
    news: Vec<News>,
    /// The interval between events while changes continue, in milliseconds.
    pause_ms: u64,
}

impl Changed {
    /// Says only that figures have changed.
    pub(super) fn figures(pause: Duration) -> Self {
        Self { what: vec![Subject::Figures], news: Vec::new(), pause_ms: pause.as_millis() as u64 }
    }

    /// Responds with these as server-sent events.
    pub(super) fn respond(all: impl Stream<Item = Self> + Send + 'static) -> Response {
        let events = all.map(|changed| Event::default().event("changed").json_data(changed));
        Sse::new(events).keep_alive(KeepAlive::default()).into_response()
    }
}

/// The number of HTTP requests that may have changed something: not all that they change has a version.
#[derive(Clone, Default)]
pub(super) struct Writes(Arc<AtomicU64>);

/// Counts a request when it is done, and lets its handler read the count.
pub(super) async fn count_writes(State(writes): State<Writes>, mut request: Request, next: Next) -> Response {
    let is_write = !guard::is_read(request.method(), request.uri().path());
    request.extensions_mut().insert(writes.clone());
    let answer = next.run(request).await;
    writes.0.fetch_add(u64::from(is_write), Ordering::Relaxed);
    answer
}

/// Returns a hash that changes with the state.
fn fingerprint(state: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(state)
}

/// Begins with an event that calls everything old and has the last minute's news, and goes on while brokers stop and start.
pub(super) fn listen(
    state: Arc<AppState>,
    principal: Principal,
    writes: Writes,
    slot: OwnedSemaphorePermit,
) -> Response {
    let watcher = Watcher { state, principal, writes, seen: BTreeMap::new(), census: None, _slot: slot };
    Changed::respond(stream::unfold((watcher, Duration::ZERO), async |(mut watcher, mut pause)| {
        loop {
            tokio::time::sleep(pause).await;
            let is_first = watcher.seen.is_empty();
            let changed;
            (changed, watcher) = read(move || (watcher.poll(), watcher)).await.ok()?;
            pause = if is_first || changed.is_none() { PERIOD } else { watcher.pause() };
            if let Some(changed) = changed {
                return Some((changed, (watcher, pause)));
            }
        }
    }))
}

/// The state that one listener has received.
struct Watcher {
    state: Arc<AppState>,
    principal: Principal,
    writes: Writes,
    /// Each subject's fingerprint, and when it is taken again.
    seen: BTreeMap<Subject, (u64, Deadline)>,
    /// `None` while no broker runs.
    census: Option<Census>,
    _slot: OwnedSemaphorePermit,
}

impl Watcher {
    fn poll(&mut self) -> Option<Changed> {
        let broker = self.state.broker();
        let broker = broker.as_deref();
        let is_first = self.seen.is_empty();
        let (mut what, mut news) = (Vec::new(), Vec::new());
        for subject in [Subject::Figures, Subject::Clients, Subject::Findings] {
            if self.seen.get(&subject).is_some_and(|(_, due)| !due.left().is_zero()) {
                continue;
            }
            let (now, pauses) = match subject {
                Subject::Figures => (fingerprint((self.process(), broker.map(Broker::figures_version))), 0),
                Subject::Clients => (fingerprint(broker.map(Broker::clients_version)), 1),
                Subject::Findings => (broker.map_or(0, findings), DOCTOR_PAUSES),
            };
            let due = Deadline::after(&self.state.clock, self.pause() * pauses);
            if self.seen.insert(subject, (now, due)).is_some_and(|(before, _)| before == now) {
                continue;
            }
            what.push(subject);
            if subject == Subject::Figures {
                let before = std::mem::replace(&mut self.census, broker.map(Census::of));
                if let (Some(before), Some(census)) = (before, &self.census) {
                    news = census.since(&before, self.state.clock.now_ms());
                }
            }
        }
        if is_first && let (Some(broker), Some(census)) = (broker, &self.census) {
            news = census.last_minute(broker);
        }
        news.retain(|one| one.is_listed_for(&self.principal));
        (!what.is_empty()).then(|| Changed { what, news, pause_ms: self.pause().as_millis() as u64 })
    }

    fn pause(&self) -> Duration {
        let pause = |census: &Census| {
            PAUSE_EACH.0 * census.topic_count() as u32 + PAUSE_EACH.1 * census.group_count() as u32
        };
        PAUSE_MIN.max(self.census.as_ref().map_or_default(pause))
    }

    /// Returns the fingerprint of what is there without a broker, too.
    fn process(&self) -> u64 {
        let AppState { name_server, clock, .. } = &*self.state;
        let registered = name_server.iter().flat_map(|name_server| name_server.brokers());
        fingerprint((
            self.writes.0.load(Ordering::Relaxed),
            (clock.rate().to_bits(), clock.travelled_ms()),
            registered.map(|broker| (broker.broker_addr, broker.broker_id)).collect_tree::<BTreeSet<_>>(),
            replication::progress(&self.state),
        ))
    }
}

fn findings(broker: &Broker) -> u64 {
    let all = broker.findings(PATIENCE);
    fingerprint(all.iter().map(|finding| (finding.id, &finding.subject, &finding.detail)).collect::<Vec<_>>())
}
