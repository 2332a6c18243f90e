//! Pop times, which identify pops.
//!
//! Under a frozen clock, a second pop of the same offset would get the first one's receipt, and be settled by its
//! acknowledgement. So such a pop is dated a millisecond later. Its invisible time still counts from the clock's time.

use parking_lot::Mutex;

use crate::clock::Clock;

/// How far a pop time may be ahead of the clock; then the times repeat. Less than the lead of a gRPC renewal.
const AHEAD_MS_MAX: i64 = 5_000;

#[derive(Default)]
pub(crate) struct PopTimes(Mutex<State>);

#[derive(Default)]
struct State {
    /// The clock's time at the last pop.
    clock_ms: i64,
    latest_ms: i64,
    /// No further pop is dated earlier.
    earliest_ms: i64,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PopTime {
    /// The time in the receipt.
    pub(crate) receipt_ms: i64,
    pub(crate) clock_ms: i64,
}

impl PopTime {
    pub(crate) fn at(clock_ms: i64) -> Self {
        Self { receipt_ms: clock_ms, clock_ms }
    }
}

impl PopTimes {
    /// Dates a pop. It may replace one with the pop time `former_ms`.
    pub(crate) fn next(&self, clock: &Clock, former_ms: Option<i64>) -> PopTime {
        let mut state = self.0.lock();
        // Read under the lock, so that an earlier time means that the clock was set back.
        let clock_ms = clock.now_ms();
        let limit_ms = clock_ms.saturating_add(AHEAD_MS_MAX);
        if clock_ms < state.clock_ms || state.earliest_ms > limit_ms {
            *state = State::default();
        }
        let mut receipt_ms = clock_ms.max(state.earliest_ms);
        if let Some(former_ms) = former_ms.filter(|former_ms| (receipt_ms..=limit_ms).contains(former_ms)) {
            receipt_ms = former_ms + 1;
        }
        (state.clock_ms, state.latest_ms) = (clock_ms, state.latest_ms.max(receipt_ms));
        PopTime { receipt_ms, clock_ms }
    }

    /// Dates further pops after one of an earlier master, whose clock may have been frozen at the same time.
    pub(super) fn advance_past(&self, pop_time_ms: i64, now_ms: i64) {
        if (now_ms..now_ms.saturating_add(AHEAD_MS_MAX)).contains(&pop_time_ms) {
            let mut state = self.0.lock();
            state.latest_ms = state.latest_ms.max(pop_time_ms);
            state.earliest_ms = state.latest_ms + 1;
        }
    }

    /// Dates further pops after all earlier ones, because offsets are about to be read again.
    pub(crate) fn advance(&self) {
        let mut state = self.0.lock();
        state.earliest_ms = state.latest_ms + 1;
    }
}
