//! Lets time pass for a whole server: the clock stops whenever something is due, and waits there for the answers of
//! clients.
//!
//! Messages are stamped and due by the moved clock, so how far it was moved belongs to the data and is kept beside them
//! in [`FILE`] ([`saved`]). An advance returns when everything due has happened, or fails and says what is left ([`due`]).

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use crate::broker::unanswered::Answers;
use crate::broker::{Broker, Waiting};
use crate::clock::Clock;
use crate::lifecycle::spawn_blocking;
use crate::store::persist::PersistError;
use crate::web::Travelled;

mod due;
mod saved;

use saved::SavedClock;

/// The file in the data directory that says how far the clock was moved.
pub(super) const FILE: &str = "clock.json";
/// The shortest delay: no answer makes anything due earlier than this, so what is due within it is delivered in one go.
const SHORTEST_DELAY_MS: i64 = 1_000;
/// How long one journey waits for the answers of clients in all. After that it goes on without them.
const ANSWERS_LIMIT: Duration = Duration::from_secs(40);

/// Why an advance failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum AdvanceError {
    #[error(transparent)]
    NotSaved(#[from] PersistError),
    #[error("the clock was advanced, but {0}")]
    Unfinished(String),
}

/// Moves the clock of a server.
pub(super) struct Traveller {
    clock: Clock,
    saved: Arc<SavedClock>,
    /// One journey at a time.
    turn: tokio::sync::Mutex<()>,
    /// When the first message that waited in the stopped broker is due.
    stopped_due_ms: AtomicI64,
}

impl Traveller {
    /// Moves the clock to where it was when the server of this directory ended.
    pub(super) fn new(clock: Clock, directory: Option<&Path>) -> Result<Self, PersistError> {
        let saved = SavedClock::load(clock.clone(), directory.map(|directory| directory.join(FILE)))?;
        let stopped_due_ms = AtomicI64::new(i64::MAX);
        Ok(Self { clock, saved: Arc::new(saved), turn: tokio::sync::Mutex::default(), stopped_due_ms })
    }

    /// Notes when the next message of a broker that is about to stop is due; an advance past that time fails.
    pub(super) async fn broker_stops(&self, broker: Arc<Broker>) {
        let due_ms = spawn_blocking(move || broker.next_due_ms(Waiting::Any)).await;
        self.stopped_due_ms.store(due_ms.ok().flatten().unwrap_or(i64::MAX), Ordering::Relaxed);
    }

    /// Keeps journeys away while the guard lives.
    pub(super) async fn rest(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.turn.lock().await
    }

    /// Makes the clock be ahead of the machine's by this much, as it was before, and run as usual. Call only while resting.
    pub(super) async fn return_to(&self, skew_ms: i64) -> Result<(), PersistError> {
        self.saved.set_skew(skew_ms.max(0)).await
    }

    /// Returns the clock to the machine's time and keeps every message. Due times stay, except that a message of a delay
    /// level is delivered now if its time is further away than the level's delay.
    pub(super) async fn reset(&self, broker: Option<Arc<Broker>>) -> Result<(), String> {
        let _turn = self.turn.lock().await;
        self.return_to(0).await.map_err(|cause| cause.to_string())?;
        if let Some(broker) = &broker {
            broker.clock_was_set_back();
        }
        let finished = due::finish(&self.clock, broker.as_ref()).await;
        finished.map_err(|left| format!("the clock was reset, but {left}"))
    }

    /// Lets the time run so many times as fast as the machine's. After a restart it runs as usual.
    pub(super) async fn set_pace(&self, rate: f64) -> Result<(), PersistError> {
        let _turn = self.turn.lock().await;
        self.saved.set_pace(rate).await
    }

    /// Saves the exact time of a clock that is frozen or scaled, so that the next start continues from it.
    pub(super) async fn stop(&self) {
        if !matches!(self.clock.rate(), 1.0)
            && let Err(cause) = self.saved.set_pace(1.0).await
        {
            tracing::warn!("the clock may jump ahead at the next start: {cause}");
        }
    }

    /// Lets `span` pass. The clock waits for the answers to what the broker delivers before it passes the time at which
    /// an answer could make something else due.
    pub(super) async fn advance(
        &self,
        broker: Option<Arc<Broker>>,
        span: Duration,
    ) -> Result<Travelled, AdvanceError> {
        self.advance_waiting(broker, span, ANSWERS_LIMIT).await
    }

    /// Does the same, and waits for clients for at most `clients_limit` in all.
    pub(super) async fn advance_waiting(
        &self,
        broker: Option<Arc<Broker>>,
        span: Duration,
        clients_limit: Duration,
    ) -> Result<Travelled, AdvanceError> {
        let _turn = self.turn.lock().await;
        self.saved.prepare_advance(span).await?;
        let done = || broker.as_deref().map(Broker::done_when_due).unwrap_or_default();
        let (before, began_ns) = (done(), self.clock.elapsed_ns());
        let mut answers = broker.clone().map(Answers::of);
        // Just after a start the broker does not know yet when its timers are due.
        let mut is_stuck = due::finish(&self.clock, broker.as_ref()).await.is_err();
        let mut journey = self.clock.journey(span);
        // Time of the first delivery or check that is not answered yet; those from before the journey count, too.
        let mut asked_ms = Some(self.clock.now_ms());
        while !is_stuck {
            let next_ms = journey.next_ms();
            let left = clients_limit.saturating_sub(Duration::from_nanos(self.clock.elapsed_ns() - began_ns));
            let is_last = |asked_ms| next_ms.is_none_or(|next_ms| next_ms >= asked_ms + SHORTEST_DELAY_MS);
            if let Some(answers) =
                answers.as_mut().filter(|_| !left.is_zero() && asked_ms.is_some_and(is_last))
            {
                let _ = tokio::time::timeout(left, answers.come()).await;
                // An answer may have made something due before the next stop.
                asked_ms = None;
                continue;
            }
            if next_ms.is_none() {
                break;
            }
            let (before, unfinished) = (done(), journey.unfinished());
            journey.go_on().await;
            if journey.unfinished() > unfinished {
                // Much is due at this time, or the broker cannot store it.
                is_stuck = due::finish(&self.clock, broker.as_ref()).await.is_err();
            }
            if done() != before {
                asked_ms = asked_ms.or_else(|| Some(self.clock.now_ms()));
            }
        }
        let stops = journey.end();
        due::finish(&self.clock, broker.as_ref()).await.map_err(AdvanceError::Unfinished)?;
        if broker.is_none() && self.stopped_due_ms.load(Ordering::Relaxed) <= self.clock.now_ms() {
            let left = "the broker is stopped; it delivers the messages that are due when it starts";
            return Err(AdvanceError::Unfinished(left.to_owned()));
        }
        let after = done();
        let (unanswered, unanswered_checks) = broker.as_deref().map(Broker::unanswered).unwrap_or_default();
        Ok(Travelled {
            stops,
            deliveries: after.0 - before.0,
            checks: after.1 - before.1,
            unanswered,
            unanswered_checks,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::tests::kit::Kit;

    #[tokio::test]
    async fn advance_fails_when_due_messages_cannot_be_stored() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        for delay in ["TIMER_DELAY_SEC\u{1}600\u{2}", "DELAY\u{1}15\u{2}"] {
            assert_eq!(client.send_message("T", 0, "later", delay).await.code, 0);
        }
        let traveller = Traveller::new(kit.clock.clone(), None).unwrap();
        let advance = |span| traveller.advance(Some(kit.broker.clone()), span);
        kit.broker.store().forbid_puts(Some("closed for this test"));
        let failure = advance(Duration::from_hours(1)).await.unwrap_err().to_string();
        assert!(failure.contains("delayed messages and retries: 2"), "{failure}");
        assert!(failure.contains("closed for this test"), "{failure}");
        kit.broker.store().forbid_puts(None);
        advance(Duration::from_millis(1)).await.unwrap();
        assert_eq!(kit.broker.queue_bounds("T", 0), (0, 2));
    }
}
