//! Counts a thread's reads of single records, index queries and scans of popped messages, so that tests can assert costs
//! without a clock.

use std::cell::Cell;

thread_local! {
    static READS: Cell<usize> = const { Cell::new(0) };
}

pub(crate) fn count_one() {
    READS.set(READS.get() + 1);
}

/// Returns the result of `work`, and its reads.
pub(crate) fn count_reads<T>(work: impl FnOnce() -> T) -> (T, usize) {
    let before = READS.get();
    (work(), READS.get() - before)
}
