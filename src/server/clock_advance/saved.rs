//! `clock.json`: the skew with which the next start begins.
//!
//! The file always holds at least the clock's skew, so the clock never goes back over a restart, not even after a kill.
//! It is written before an advance. While the clock runs fast, the file is kept [`LEAD`] ahead of it, and the clock
//! slows down rather than pass the saved skew.

use std::path::PathBuf;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use crate::clock::{self, Clock, TIME_MS_MAX};
use crate::lifecycle::{Lifecycle, spawn_blocking};
use crate::store::persist::{self, PersistError};

/// For how much of the machine's time a fast clock can run before it reaches the saved skew.
const LEAD: Duration = Duration::from_secs(1);
/// How often the skew of a fast clock is saved.
const RENEWAL: Duration = Duration::from_millis(250);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ClockFile {
    skew_ms: i64,
}

/// Changes a clock together with its file.
pub(super) struct SavedClock {
    clock: Clock,
    /// `None` for a server without a data directory of its own.
    file: Option<PathBuf>,
    /// The skew in the file; locked while the file is written.
    saved_ms: Mutex<i64>,
    /// [`Clock::travelled_ms`] at the end of the latest advance.
    advance_end_ms: AtomicI64,
    /// Counts changes of the pace; each ends the renewals of the one before.
    pace_changes: AtomicU64,
    life: Lifecycle,
}

impl SavedClock {
    /// Moves the clock by the skew in the file.
    pub(super) fn load(clock: Clock, file: Option<PathBuf>) -> Result<Self, PersistError> {
        let saved: Option<ClockFile> = file.as_deref().map(persist::load).transpose()?.flatten();
        let saved_ms = saved.map_or(0, |saved| saved.skew_ms);
        if saved_ms > TIME_MS_MAX {
            tracing::warn!(saved_ms, "clock.json has a time after the year 9000; using the system time");
        } else if saved_ms > 0 {
            let skew_ms = saved_ms.min(TIME_MS_MAX - clock.unskewed_ms());
            clock.travel(Duration::from_millis(skew_ms.unsigned_abs()));
        }
        Ok(Self {
            clock,
            file,
            saved_ms: Mutex::new(saved_ms),
            advance_end_ms: AtomicI64::new(0),
            pace_changes: AtomicU64::new(0),
            life: Lifecycle::new(),
        })
    }

    /// Sets the skew, and lets the clock run at the machine's pace.
    pub(super) async fn set_skew(&self, skew_ms: i64) -> Result<(), PersistError> {
        clock::check_skew_ms(skew_ms).map_err(|cause| PersistError::Refused(cause.into()))?;
        let mut saved_ms = self.saved_ms.lock().await;
        self.write(&mut saved_ms, skew_ms).await?;
        self.clock.return_to(skew_ms);
        Ok(())
    }

    /// Lets the clock run `rate` times as fast as the machine's.
    pub(super) async fn set_pace(self: &Arc<Self>, rate: f64) -> Result<(), PersistError> {
        let mut saved_ms = self.saved_ms.lock().await;
        let change = self.pace_changes.fetch_add(1, Ordering::Relaxed) + 1;
        // The skew must not grow while a smaller one may be written.
        if rate <= 1.0 || self.clock.rate() > 1.0 {
            self.clock.set_pace(rate.min(1.0));
        }
        self.write(&mut saved_ms, self.needed_ms(rate)).await?;
        if rate > 1.0 && self.file.is_some() {
            self.clock.set_limited_pace(rate, *saved_ms);
            self.life.spawn_until_cancelled("save a fast clock", renew(Arc::downgrade(self), change));
        } else if rate > 1.0 {
            self.clock.set_pace(rate);
        }
        Ok(())
    }

    /// Saves the skew that the clock will have after an advance by `span`.
    pub(super) async fn prepare_advance(&self, span: Duration) -> Result<(), PersistError> {
        let span_ms = i64::try_from(span.as_millis()).unwrap_or(i64::MAX);
        clock::check_skew_ms(self.clock.skew_ms().saturating_add(span_ms))
            .map_err(|cause| PersistError::Refused(cause.into()))?;
        self.advance_end_ms.store(self.clock.travelled_ms() + span_ms, Ordering::Relaxed);
        self.save().await.inspect_err(|_| self.advance_end_ms.store(0, Ordering::Relaxed))
    }

    async fn save(&self) -> Result<(), PersistError> {
        let mut saved_ms = self.saved_ms.lock().await;
        let rate = self.clock.rate();
        // A fast clock may already use all of the saved skew.
        let skew_ms = self.needed_ms(rate).max(if rate > 1.0 { *saved_ms } else { 0 });
        self.write(&mut saved_ms, skew_ms).await?;
        self.clock.raise_skew_limit(skew_ms);
        Ok(())
    }

    /// Returns the largest skew that a clock with this rate can reach before the next write.
    fn needed_ms(&self, rate: f64) -> i64 {
        let advance_ms = (self.advance_end_ms.load(Ordering::Relaxed) - self.clock.travelled_ms()).max(0);
        let lead_ms = ((rate - 1.0).max(0.0) * LEAD.as_millis() as f64).ceil() as i64;
        let needed_ms = self.clock.unlimited_skew_ms().saturating_add(advance_ms + lead_ms);
        needed_ms.min(TIME_MS_MAX - self.clock.unskewed_ms()).max(0)
    }

    async fn write(&self, saved_ms: &mut i64, skew_ms: i64) -> Result<(), PersistError> {
        let Some(file) = self.file.clone().filter(|_| *saved_ms != skew_ms) else { return Ok(()) };
        // Unknown while the write may or may not have happened.
        *saved_ms = -1;
        let saving = spawn_blocking(move || persist::save(&file, &ClockFile { skew_ms }));
        saving.await.unwrap_or_else(|panicked| std::panic::resume_unwind(panicked.into_panic()))?;
        *saved_ms = skew_ms;
        Ok(())
    }
}

/// Keeps the file ahead of a fast clock until the pace changes again.
async fn renew(saved: Weak<SavedClock>, change: u64) {
    let mut has_failed = false;
    loop {
        tokio::time::sleep(RENEWAL).await;
        let Some(saved) = saved.upgrade() else { return };
        if saved.pace_changes.load(Ordering::Relaxed) != change || saved.clock.rate() <= 1.0 {
            return;
        }
        let result = saved.save().await;
        if let (Err(cause), false) = (&result, has_failed) {
            tracing::warn!("the clock runs at normal speed until it can be saved again: {cause}");
        }
        has_failed = result.is_err();
    }
}
