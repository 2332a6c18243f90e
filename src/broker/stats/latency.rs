//! How long puts took: a distribution over the last minute, its upper percentiles and the longest of all.
//!
//! Only puts that took a millisecond or more are counted here; any other costs one comparison. The number of all puts
//! is known from the topics, and those that are missing here took no time. Mirrors the buckets of `StoreStatsService`.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::history::History;

/// Where each bucket ends, in milliseconds; the last one has no end.
const ENDS_MS: [u64; 15] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 3_000, 4_000, 5_000, 10_000];
const BUCKETS: usize = ENDS_MS.len() + 1;

/// The reference's names for spans of time, each with the index after its last bucket.
const SPANS: [(&str, usize); 13] = [
    ("[<=0ms]", 1),
    ("[0~10ms]", 4),
    ("[10~50ms]", 6),
    ("[50~100ms]", 7),
    ("[100~200ms]", 8),
    ("[200~500ms]", 9),
    ("[500ms~1s]", 10),
    ("[1~2s]", 11),
    ("[2~3s]", 12),
    ("[3~4s]", 13),
    ("[4~5s]", 14),
    ("[5~10s]", 15),
    ("[10s~]", BUCKETS),
];

/// Counts puts by how long they took.
#[derive(Debug, Default)]
pub(super) struct PutTimes {
    /// The first bucket is for puts that took no time; it stays empty.
    slow: [AtomicU64; BUCKETS],
    longest_ms: AtomicU64,
    /// Lock order: after that of the broker's figures.
    history: Mutex<History<BUCKETS>>,
}

/// Puts of the last minute by how long they took.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PutLatency {
    counts: [u64; BUCKETS],
    /// The longest put since the broker started, in milliseconds.
    pub longest_ms: u64,
}

fn bucket(took_ms: u64) -> usize {
    ENDS_MS.partition_point(|end_ms| *end_ms <= took_ms)
}

impl PutTimes {
    /// Counts a put that took `took_ms`, which is not 0.
    #[cold]
    pub(super) fn slow(&self, took_ms: u64) {
        self.slow[bucket(took_ms)].fetch_add(1, Ordering::Relaxed);
        self.longest_ms.fetch_max(took_ms, Ordering::Relaxed);
    }

    /// Moves a put that was counted with `before_ms` to the time that it took in the end.
    pub(super) fn recount(&self, before_ms: u64, took_ms: u64) {
        if before_ms > 0 {
            self.slow[bucket(before_ms)].fetch_sub(1, Ordering::Relaxed);
        }
        if took_ms > 0 {
            self.slow(took_ms);
        }
    }

    /// Copies the counters; `puts` is the number of all puts so far.
    pub(super) fn sample(&self, now_ms: i64, puts: u64) {
        self.history.lock().sample(now_ms, self.counts(puts));
    }

    /// Returns the last minute's distribution up to now; `puts` is the number of all puts so far.
    pub(super) fn view(&self, now_ms: i64, puts: u64) -> PutLatency {
        let (now, history) = (self.counts(puts), self.history.lock());
        let sum = |at: usize| history.windows(now_ms, &now, usize::MAX, at).minute.sum;
        PutLatency { counts: std::array::from_fn(sum), longest_ms: self.longest_ms.load(Ordering::Relaxed) }
    }

    fn counts(&self, puts: u64) -> [u64; BUCKETS] {
        let mut counts = self.slow.each_ref().map(|count| count.load(Ordering::Relaxed));
        counts[0] = puts.saturating_sub(counts.iter().sum());
        counts
    }
}

impl PutLatency {
    /// Returns the time in milliseconds within which this part of the puts was done, as precisely as the buckets allow.
    pub fn percentile(&self, part: f64) -> f64 {
        let wanted = self.counts.iter().sum::<u64>() as f64 * part;
        let mut passed = 0.0;
        for (at, count) in self.counts.iter().enumerate() {
            let count = *count as f64;
            if count > 0.0 && wanted <= passed + count {
                // A put in the first bucket took no time that could be measured.
                let Some(before) = at.checked_sub(1) else { return 0.0 };
                let start_ms = ENDS_MS[before] as f64;
                let end_ms = ENDS_MS.get(at).map_or(self.longest_ms as f64, |end_ms| *end_ms as f64);
                return start_ms + (end_ms - start_ms) * (wanted - passed) / count;
            }
            passed += count;
        }
        0.0
    }
}

/// Prints the distribution as `StoreStatsService` does: `[<=0ms]:9 [0~10ms]:0 …`, with a space after each span.
impl std::fmt::Display for PutLatency {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut start = 0;
        for (name, end) in SPANS {
            write!(f, "{name}:{} ", self.counts[start..end].iter().sum::<u64>())?;
            start = end;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START_MS: i64 = 1_700_000_000_000;

    /// Each put is in the span of the time that it took, even if it was first counted with a shorter time.
    #[test]
    fn puts_by_the_time_they_took() {
        let times = PutTimes::default();
        for took_ms in [1, 9, 10, 49, 150, 999, 1_000, 60_000] {
            times.slow(took_ms);
        }
        times.recount(150, 250);
        times.recount(0, 4_500);
        let seen = times.view(START_MS, 100);
        assert_eq!(
            seen.to_string(),
            "[<=0ms]:91 [0~10ms]:2 [10~50ms]:2 [50~100ms]:0 [100~200ms]:0 [200~500ms]:1 [500ms~1s]:1 [1~2s]:1 \
             [2~3s]:0 [3~4s]:0 [4~5s]:1 [5~10s]:0 [10s~]:1 "
        );
        assert_eq!(seen.longest_ms, 60_000);
        for tick in 1..=8 {
            times.sample(START_MS + tick * 10_000, 100);
        }
        let later = times.view(START_MS + 80_000, 101);
        assert!(later.to_string().starts_with("[<=0ms]:1 [0~10ms]:0 "), "the others left the last minute");
        assert_eq!((later.longest_ms, later.percentile(0.999)), (60_000, 0.0));
    }

    /// A percentile is within the bucket that holds it, and 0 when nothing was put.
    #[test]
    fn percentiles() {
        let times = PutTimes::default();
        assert_eq!(times.view(START_MS, 0).percentile(0.99).to_string(), "0");
        for _ in 0..20 {
            times.slow(7);
        }
        times.slow(30_000);
        let seen = times.view(START_MS, 1_000);
        assert_eq!(seen.percentile(0.5).to_string(), "0");
        let (high, highest) = (seen.percentile(0.99), seen.percentile(0.9999));
        assert!((5.0..=10.0).contains(&high) && (10_000.0..=30_000.0).contains(&highest), "{high} {highest}");
    }
}
