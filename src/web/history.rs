//! [`History`]: samples the master's rates and lag in the background, and keeps an hour of them.
//!
//! Samples follow real time, not the server's clock, which can jump. An interval in which the master was stopped or replaced
//! has no values. While nothing changes, a sample costs one comparison of versions.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use super::state::AppState;
use crate::broker::Broker;
use crate::broker::admin::traffic::TrafficMeter;
use crate::lifecycle::spawn_blocking;

mod recording;

use recording::Recording;
pub(super) use recording::{Samples, Subject};

/// The time between two samples.
pub(super) const PERIOD: Duration = Duration::from_secs(5);
/// The pause after a sample is at least this many times its duration, so sampling takes at most 2% of a core.
const PAUSE_FACTOR: u32 = 50;

/// The last hour of a server.
#[derive(Default)]
pub(super) struct History {
    /// A leaf lock.
    recorded: Mutex<Recorded>,
}

#[derive(Default)]
struct Recorded {
    recording: Recording,
    /// The [`version`] of the master if the last sample found it idle.
    idle_at: Option<u64>,
}

/// The master at the last sample.
struct Source {
    broker: Weak<Broker>,
    term: Option<u64>,
    version: u64,
    meter: TrafficMeter,
}

impl History {
    /// Takes samples until the future is dropped.
    pub(super) async fn record(self: Arc<Self>, state: Arc<AppState>) {
        let mut source = None;
        loop {
            let (history, state) = (self.clone(), state.clone());
            let sampled = spawn_blocking(move || {
                let at_ms = state.clock.liveness_ms();
                let source = history.sample(master(&state).as_ref(), source, at_ms);
                (source, Duration::from_millis((state.clock.liveness_ms() - at_ms) as u64))
            });
            let took;
            (source, took) = sampled.await.unwrap_or_default();
            tokio::time::sleep(PERIOD.max(took * PAUSE_FACTOR)).await;
        }
    }

    /// Adds one sample. May block.
    fn sample(&self, master: Option<&Arc<Broker>>, before: Option<Source>, at_ms: i64) -> Option<Source> {
        let Some(broker) = master else {
            self.add_gap(at_ms);
            return None;
        };
        let (term, version) = (broker.leading_term(), version(broker));
        let is_same = |before: &Source| before.broker.as_ptr() == Arc::as_ptr(broker) && before.term == term;
        let Some(mut source) = before.filter(is_same) else {
            let mut meter = TrafficMeter::default();
            meter.read(broker);
            self.add_gap(at_ms);
            return Some(Source { broker: Arc::downgrade(broker), term, version, meter });
        };
        {
            let mut recorded = self.recorded.lock();
            if recorded.idle_at == Some(version) {
                recorded.recording.repeat(at_ms);
                return Some(source);
            }
        }
        let reading = source.meter.read(broker);
        // A message is counted a moment after it has changed the version.
        let is_idle = source.version == version
            && reading.topics.values().chain([&reading.total]).all(|it| it.stored + it.delivered == 0);
        source.version = version;
        let mut recorded = self.recorded.lock();
        recorded.recording.add(at_ms, reading);
        recorded.idle_at = is_idle.then_some(version);
        Some(source)
    }

    fn add_gap(&self, at_ms: i64) {
        let mut recorded = self.recorded.lock();
        recorded.recording.add_gap(at_ms);
        recorded.idle_at = None;
    }

    /// Returns a subject's samples, and whether further ones will repeat the last until something changes.
    pub(super) fn samples(&self, state: &AppState, subject: Subject<'_>) -> (Samples, bool) {
        let version = master(state).as_deref().map(version);
        let recorded = self.recorded.lock();
        let samples = recorded.recording.samples(subject);
        let is_idle = match version {
            Some(_) => recorded.idle_at == version,
            None => samples.all.last().is_none_or(|(_, values)| values.is_none()),
        };
        (samples, is_idle)
    }
}

/// Returns the master. Slaves and Raft followers do not count the messages that they replicate.
fn master(state: &AppState) -> Option<Arc<Broker>> {
    state.broker().filter(|broker| !broker.is_slave())
}

/// Returns a hash that changes whenever rates or lag may have.
fn version(broker: &Broker) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(broker.figures_version())
}
