//! Advances the clock of a whole server. The clock stops whenever something is due, and waits there for clients to respond.
//!
//! Store times and due times come from the advanced clock, so its skew belongs to the data and is saved in [`FILE`]
//! ([`saved`]). An advance returns when everything due has happened, or fails with the work that is left ([`due`]).

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use rmq_lite_text::{CodedText, coded};

use crate::broker::unanswered::Answers;
use crate::broker::{Broker, Waiting};
use crate::clock::Clock;
use crate::lifecycle::spawn_blocking;
use crate::store::persist::PersistError;
use crate::web::ClockAdvanceReport;

mod due;
mod saved;

use saved::SavedClock;

/// The file in the data directory that says how far the clock was moved.
pub(super) const FILE: &str = "clock.json";
/// The shortest delay: no answer makes anything due earlier than this, so what is due within it is delivered in one go.
const SHORTEST_DELAY_MS: i64 = 1_000;
/// How long one advance waits for clients in total. After that it continues without them.
const ANSWERS_LIMIT: Duration = Duration::from_secs(40);

/// Moves the clock of a server.
pub(super) struct ServerClock {
    clock: Clock,
    saved: Arc<SavedClock>,
    /// Held during an advance, so that only one runs at a time.
    turn: tokio::sync::Mutex<()>,
    /// When the first message that waited in the stopped broker is due.
    stopped_due_ms: AtomicI64,
}

impl ServerClock {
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

    /// Blocks advances while the guard lives.
    pub(super) async fn exclusive(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.turn.lock().await
    }

    /// Sets the skew, and returns to the machine's speed. The caller must hold the guard of [`Self::exclusive`].
    pub(super) async fn return_to(&self, skew_ms: i64) -> Result<(), CodedText> {
        self.saved.set_skew(skew_ms.max(0)).await.map_err(CodedText::of_error)
    }

    /// Returns the clock to the machine's time and keeps every message. Due times stay, except that a message of a delay
    /// level is delivered now if its time is further away than the level's delay.
    pub(super) async fn reset(&self, broker: Option<Arc<Broker>>) -> Result<(), CodedText> {
        let _turn = self.turn.lock().await;
        self.return_to(0).await?;
        if let Some(broker) = &broker {
            broker.clock_was_set_back();
        }
        let finished = due::finish(&self.clock, broker.as_ref()).await;
        finished.map_err(|cause| coded!("clock-reset-unfinished", "the clock was reset, but {cause}", cause))
    }

    /// Lets the time run so many times as fast as the machine's. After a restart it runs as usual.
    pub(super) async fn set_pace(&self, rate: f64) -> Result<(), CodedText> {
        let _turn = self.turn.lock().await;
        self.saved.set_pace(rate).await.map_err(CodedText::of_error)
    }

    /// Saves the exact time of a clock that is frozen or scaled, so that the next start continues from it.
    pub(super) async fn stop(&self) {
        if !matches!(self.clock.rate(), 1.0)
            && let Err(cause) = self.saved.set_pace(1.0).await
        {
            tracing::warn!("the clock may jump ahead at the next start: {cause}");
        }
    }

    /// Advances the clock by `span`. With `waits_for_clients`, the clock waits for the responses to deliveries before it passes
    /// a time at which a response could make something else due.
    pub(super) async fn advance(
        &self,
        broker: Option<Arc<Broker>>,
        span: Duration,
        waits_for_clients: bool,
    ) -> Result<ClockAdvanceReport, CodedText> {
        let clients_limit = if waits_for_clients { ANSWERS_LIMIT } else { Duration::ZERO };
        let _turn = self.turn.lock().await;
        self.saved.prepare_advance(span).await.map_err(CodedText::of_error)?;
        let done = || broker.as_deref().map_or_default(Broker::done_when_due);
        let (before, began_ns) = (done(), self.clock.elapsed_ns());
        let mut answers = broker.clone().map(Answers::of);
        // Just after a start the broker does not know yet when its timers are due.
        let mut is_stuck = due::finish(&self.clock, broker.as_ref()).await.is_err();
        let mut advance = self.clock.journey(span);
        // Time of the first delivery or check that is not answered yet; those from before the advance count, too.
        let mut unanswered_ms = Some(self.clock.now_ms());
        while !is_stuck {
            let next_ms = advance.next_ms();
            let left = clients_limit.saturating_sub(Duration::from_nanos(self.clock.elapsed_ns() - began_ns));
            let is_last =
                |unanswered_ms| next_ms.is_none_or(|next_ms| next_ms >= unanswered_ms + SHORTEST_DELAY_MS);
            if let Some(answers) =
                answers.as_mut().filter(|_| !left.is_zero() && unanswered_ms.is_some_and(is_last))
            {
                let _ = tokio::time::timeout(left, answers.come()).await;
                // An answer may have made something due before the next stop.
                unanswered_ms = None;
                continue;
            }
            if next_ms.is_none() {
                break;
            }
            let (before, unfinished) = (done(), advance.unfinished());
            advance.go_on().await;
            if advance.unfinished() > unfinished {
                // Much is due at this time, or the broker cannot store it.
                is_stuck = due::finish(&self.clock, broker.as_ref()).await.is_err();
            }
            if done() != before {
                unanswered_ms = unanswered_ms.or_else(|| Some(self.clock.now_ms()));
            }
        }
        let stops = advance.end();
        if let Some(broker) = &broker {
            broker.expire_lite_topics().await;
        }
        due::finish(&self.clock, broker.as_ref()).await.map_err(unfinished)?;
        if broker.is_none() && self.stopped_due_ms.load(Ordering::Relaxed) <= self.clock.now_ms() {
            return Err(unfinished(coded!(
                "due-while-broker-stopped",
                "the broker is stopped; it will deliver due messages when it starts"
            )));
        }
        let after = done();
        let (unanswered, unanswered_checks) = broker.as_deref().map_or_default(Broker::unanswered);
        Ok(ClockAdvanceReport {
            stops,
            deliveries: after.0 - before.0,
            checks: after.1 - before.1,
            unanswered,
            unanswered_checks,
        })
    }
}

fn unfinished(cause: CodedText) -> CodedText {
    coded!("clock-advance-unfinished", "the clock was advanced, but {cause}", cause)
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
        let server_clock = ServerClock::new(kit.clock.clone(), None).unwrap();
        let advance = |span| server_clock.advance(Some(kit.broker.clone()), span, true);
        kit.broker.store().forbid_puts(Some("closed for this test"));
        let failure = advance(Duration::from_hours(1)).await.unwrap_err().to_string();
        assert!(failure.contains("delayed messages and retries: 2"), "{failure}");
        assert!(failure.contains("closed for this test"), "{failure}");
        kit.broker.store().forbid_puts(None);
        advance(Duration::from_millis(1)).await.unwrap();
        assert_eq!(kit.broker.queue_bounds("T", 0), (0, 2));
    }
}
