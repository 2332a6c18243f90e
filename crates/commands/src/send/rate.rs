//! Spaces sends evenly for `--rate`.

use std::time::Duration;

use tokio::time::{Interval, MissedTickBehavior, interval};

/// Bounds of the time between two messages, in seconds.
const PERIOD_MIN: f64 = 1e-9;
const PERIOD_MAX: f64 = 86_400.0;

pub(super) struct RateLimit(Option<Interval>);

impl RateLimit {
    /// Takes a positive number of messages per second, or `None` for no limit.
    pub(super) fn new(rate: Option<f64>) -> Self {
        Self(rate.map(|rate| {
            let mut ticks = interval(Duration::from_secs_f64(rate.recip().clamp(PERIOD_MIN, PERIOD_MAX)));
            // No burst follows a pause in the input or a slow send.
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            ticks
        }))
    }

    /// Waits until the next message is due; the first is due at once.
    pub(super) async fn wait(&mut self) {
        if let Some(ticks) = &mut self.0 {
            ticks.tick().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, advance};

    use super::*;

    /// Returns when each send begins on the paused clock, if they take these times.
    async fn starts_ms(rate: f64, durations_ms: &[u64]) -> Vec<u128> {
        let (began, mut limit, mut starts) = (Instant::now(), RateLimit::new(Some(rate)), Vec::new());
        for duration_ms in durations_ms {
            limit.wait().await;
            starts.push(began.elapsed().as_millis());
            advance(Duration::from_millis(*duration_ms)).await;
        }
        starts
    }

    #[tokio::test(start_paused = true)]
    async fn sends_count_towards_the_period_and_never_burst() {
        assert_eq!(starts_ms(50.0, &[3, 3, 500, 3, 3]).await, [0, 20, 40, 540, 560]);
    }

    #[tokio::test(start_paused = true)]
    async fn periods_below_a_millisecond_limit_too() {
        assert_eq!(starts_ms(2_500.0, &[0; 251]).await.last(), Some(&100));
    }

    #[tokio::test(start_paused = true)]
    async fn extreme_rates_are_bounded() {
        assert_eq!(starts_ms(f64::MIN_POSITIVE, &[0, 0]).await, [0, 86_400_000]);
        assert_eq!(starts_ms(f64::INFINITY, &[1, 1]).await, [0, 1]);
    }
}
