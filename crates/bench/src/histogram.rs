//! A latency histogram: nanoseconds in, percentiles out.
//!
//! A percentile is at most 1 % above the recorded value; the mean and the maximum are exact. A histogram takes 36 KiB and never
//! grows, so every load thread owns one and they are merged at the end.

/// Larger values, from 73 minutes on, count as this one in percentiles.
const VALUE_NS_MAX: u64 = (1 << 42) - 1;
const SIGNIFICANT_DIGITS: u8 = 2;

/// Counts durations.
#[derive(Clone, Debug)]
pub(super) struct Histogram {
    counts: hdrhistogram::Histogram<u64>,
    /// `hdrhistogram` rounds its mean and maximum to buckets.
    sum_ns: u64,
    max_ns: u64,
}

impl Histogram {
    /// Creates an empty histogram.
    pub(super) fn new() -> Self {
        let counts = hdrhistogram::Histogram::new_with_max(VALUE_NS_MAX, SIGNIFICANT_DIGITS);
        Self { counts: counts.expect("the bounds are valid"), sum_ns: 0, max_ns: 0 }
    }

    /// Counts one value.
    pub(super) fn record(&mut self, value_ns: u64) {
        self.counts.saturating_record(value_ns);
        self.sum_ns = self.sum_ns.saturating_add(value_ns);
        self.max_ns = self.max_ns.max(value_ns);
    }

    /// Adds everything that `other` counted.
    pub(super) fn merge(&mut self, other: &Self) {
        self.counts.add(&other.counts).expect("all histograms have the same bounds");
        self.sum_ns = self.sum_ns.saturating_add(other.sum_ns);
        self.max_ns = self.max_ns.max(other.max_ns);
    }

    /// Returns the largest value counted, in nanoseconds.
    pub(super) fn max_ns(&self) -> u64 {
        self.max_ns
    }

    /// Returns the mean in nanoseconds, 0 when nothing was counted.
    pub(super) fn mean_ns(&self) -> u64 {
        self.sum_ns.checked_div(self.counts.len()).unwrap_or(0)
    }

    /// Returns the value in nanoseconds that `per_mille` of 1,000 values do not exceed (500 = median), 0
    /// when nothing was counted.
    pub(super) fn quantile_ns(&self, per_mille: u64) -> u64 {
        self.counts.value_at_quantile(per_mille as f64 / 1_000.0).min(self.max_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentile_is_at_most_1_percent_too_high() {
        for value in
            (0..200u64).chain((7..41).flat_map(|bit| [(1 << bit) - 1, 1 << bit, (1 << bit) + 12_345]))
        {
            let mut histogram = Histogram::new();
            histogram.record(value);
            histogram.record(VALUE_NS_MAX);
            let median = histogram.quantile_ns(500);
            assert!((value..=value + value / 100).contains(&median), "{value} was counted at {median}");
        }
    }

    #[test]
    fn values_beyond_the_range_are_counted_and_keep_the_exact_maximum() {
        let mut histogram = Histogram::new();
        histogram.record(u64::MAX);
        assert_eq!((histogram.counts.len(), histogram.max_ns()), (1, u64::MAX));
        assert_eq!(histogram.quantile_ns(500), VALUE_NS_MAX);
    }

    #[test]
    fn percentiles_of_merged_histograms_are_those_of_all_values() {
        let (mut all, mut even) = (Histogram::new(), Histogram::new());
        for value in 1..=10_000u64 {
            if value % 2 == 0 { &mut even } else { &mut all }.record(value * 1_000);
        }
        all.merge(&even);
        assert_eq!((all.counts.len(), all.max_ns(), all.mean_ns()), (10_000, 10_000_000, 5_000_500));
        for (per_mille, exact) in [(500, 5_000_000), (990, 9_900_000), (999, 9_990_000), (1_000, 10_000_000)]
        {
            let found = all.quantile_ns(per_mille);
            assert!(found >= exact && found <= exact + exact / 64, "{per_mille}: {found} for {exact}");
        }
    }

    #[test]
    fn an_empty_histogram_says_zero() {
        let empty = Histogram::new();
        assert_eq!((empty.quantile_ns(999), empty.mean_ns(), empty.max_ns()), (0, 0, 0));
    }
}
