//! [`Throttle`]: limits how fast passwords and tokens can be guessed.

use std::collections::HashMap;
use std::net::IpAddr;

/// Failures that may follow each other at once.
const BURST: u64 = 10;
/// After those, one attempt is allowed in this time.
const INTERVAL_NS: u64 = 5_000_000_000;
/// Sources that are counted separately; further ones share one count.
const SOURCES_MAX: usize = 10_000;

/// What is being guessed. Each user has its own count, so that a script with an old password locks out nobody else.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Guess {
    Password(String),
    UnknownUser,
    Token,
}

/// A success resets nothing: the user's own requests from the same address would hide an attack.
#[derive(Default)]
pub(super) struct Throttle {
    /// When each source's failures are forgotten. `None` is the shared count.
    forgotten_ns: HashMap<Option<(IpAddr, Guess)>, u64>,
}

impl Throttle {
    /// Calls `attempt` and counts its failure, or returns the seconds to wait without calling it.
    pub(super) fn attempt<T>(
        &mut self,
        source: (IpAddr, Guess),
        now_ns: u64,
        attempt: impl FnOnce() -> Option<T>,
    ) -> Result<Option<T>, u64> {
        let mut key = Some(source);
        if self.forgotten_ns.len() >= SOURCES_MAX && !self.forgotten_ns.contains_key(&key) {
            self.forgotten_ns.retain(|_, at_ns| *at_ns > now_ns);
            key = key.filter(|_| self.forgotten_ns.len() < SOURCES_MAX);
        }
        let owed_ns = self.forgotten_ns.get(&key).map_or(0, |at_ns| at_ns.saturating_sub(now_ns));
        let wait_ns = owed_ns.saturating_sub((BURST - 1) * INTERVAL_NS);
        if wait_ns > 0 {
            return Err(wait_ns.div_ceil(1_000_000_000));
        }
        let result = attempt();
        if result.is_none() {
            self.forgotten_ns.insert(key, now_ns + owed_ns + INTERVAL_NS);
        }
        Ok(result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(number: u32) -> (IpAddr, Guess) {
        (IpAddr::V4(number.into()), Guess::Token)
    }

    #[test]
    fn ten_failures_are_followed_by_one_attempt_every_five_seconds() {
        let mut throttle = Throttle::default();
        for _ in 0..BURST {
            assert_eq!(throttle.attempt(source(1), 0, || Some(())), Ok(Some(())));
            assert_eq!(throttle.attempt::<()>(source(1), 0, || None), Ok(None));
        }
        assert_eq!(throttle.attempt::<()>(source(1), 1, || unreachable!()), Err(5));
        assert_eq!(throttle.attempt(source(2), 1, || Some(())), Ok(Some(())));
        assert_eq!(throttle.attempt::<()>(source(1), INTERVAL_NS, || None), Ok(None));
        assert_eq!(throttle.attempt(source(1), INTERVAL_NS, || Some(())), Err(5));
    }

    #[test]
    fn sources_beyond_the_limit_share_one_count() {
        let mut throttle = Throttle::default();
        let mut fail = |number: usize, now_ns| throttle.attempt::<()>(source(number as u32), now_ns, || None);
        assert!((0..SOURCES_MAX + BURST as usize).all(|number| fail(number, 0).is_ok()));
        assert!(fail(2 * SOURCES_MAX, 0).is_err());
        assert!(fail(2 * SOURCES_MAX, BURST * INTERVAL_NS).is_ok());
        assert_eq!(throttle.forgotten_ns.len(), 1);
    }
}
