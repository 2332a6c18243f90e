//! Converts between protobuf's times and milliseconds.

use prost_types::{Duration, Timestamp};

/// Returns a point in time in milliseconds since 1970.
pub(super) fn millis(at: &Timestamp) -> i64 {
    at.seconds.saturating_mul(1_000).saturating_add(i64::from(at.nanos) / 1_000_000)
}

/// Makes a point in time of milliseconds since 1970.
pub(super) fn timestamp(ms: i64) -> Timestamp {
    Timestamp { seconds: ms.div_euclid(1_000), nanos: (ms.rem_euclid(1_000) * 1_000_000) as i32 }
}

/// Returns a length of time in milliseconds.
pub(super) fn duration_ms(duration: &Duration) -> i64 {
    duration.seconds.saturating_mul(1_000).saturating_add(i64::from(duration.nanos) / 1_000_000)
}
