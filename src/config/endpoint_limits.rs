//! The keys of `rmq-proxy.json` that limit what the gRPC endpoint accepts. Mirrors that part of `ProxyConfig`.
//!
//! `mqproxy` in cluster mode passes its values to the broker's endpoint in a header of each call. They never raise a limit of
//! the broker itself, such as `maxMessageSize` or `timerMaxDelaySec` in `broker.conf`.

use std::fmt;

/// A key of `rmq-proxy.json`. The switch has the values 0 and 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limit {
    TypeCheck,
    BodyBytes,
    UserPropertyBytes,
    UserProperties,
    MessageGroupBytes,
    DelayMs,
    TransactionRecoverySeconds,
    LiteTopicBytes,
    LiteInFlight,
    LiteAddsPerSecond,
    InvisibleMsMin,
    InvisibleMsMax,
}

/// Each limit with its key and Apache's default, in the order of the enum.
const KEYS: [(Limit, &str, i64); 12] = [
    (Limit::TypeCheck, "enableTopicMessageTypeCheck", 1),
    (Limit::BodyBytes, "maxMessageSize", 4 << 20),
    (Limit::UserPropertyBytes, "maxUserPropertySize", 16_384),
    (Limit::UserProperties, "userPropertyMaxNum", 128),
    (Limit::MessageGroupBytes, "maxMessageGroupSize", 64),
    (Limit::DelayMs, "maxDelayTimeMills", 86_400_000),
    (Limit::TransactionRecoverySeconds, "maxTransactionRecoverySecond", 3_600),
    (Limit::LiteTopicBytes, "maxLiteTopicSize", 64),
    (Limit::LiteInFlight, "maxLiteRenewNumPerChannel", 100),
    (Limit::LiteAddsPerSecond, "maxSyncLiteSubscriptionRate", 5_000),
    (Limit::InvisibleMsMin, "minInvisibleTimeMillsForRecv", 10_000),
    (Limit::InvisibleMsMax, "maxInvisibleTimeMills", 12 * 3_600_000),
];

/// The values that were configured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct EndpointLimits([Option<i64>; KEYS.len()]);

impl EndpointLimits {
    /// The request header that carries the limits of an `mqproxy`, as [`fmt::Display`] writes them.
    pub(crate) const HEADER: &str = "x-rmq-lite-limits";

    /// Returns the names of all keys.
    pub(crate) fn keys() -> impl Iterator<Item = &'static str> {
        KEYS.into_iter().map(|(_, key, _)| key)
    }

    /// Sets a key from its text. Returns false if it is not one of these keys.
    pub(crate) fn set(&mut self, key: &str, text: &str) -> Result<bool, String> {
        let Some(&(limit, ..)) = KEYS.iter().find(|(_, known, _)| *known == key) else { return Ok(false) };
        let value = match (limit, text.trim()) {
            (_, "null") => None,
            (Limit::TypeCheck, text) if text.eq_ignore_ascii_case("true") || text == "1" => Some(1),
            (Limit::TypeCheck, text) if text.eq_ignore_ascii_case("false") || text == "0" => Some(0),
            (Limit::TypeCheck, _) => return Err(format!("{key} is {text:?}; it must be true or false")),
            (_, number) => {
                Some(number.parse().map_err(|_| format!("{key} is {text:?}; it must be a whole number"))?)
            }
        };
        self.0[limit as usize] = value;
        Ok(true)
    }

    /// Adds the values of a [`Self::HEADER`] for the keys that are not set here. Skips the keys of a later release.
    pub(crate) fn with_header(self, header: &str) -> Result<Self, String> {
        let mut passed = Self::default();
        for (key, text) in header.split(',').filter_map(|pair| pair.split_once('=')) {
            passed.set(key.trim(), text)?;
        }
        Ok(Self(std::array::from_fn(|at| self.0[at].or(passed.0[at]))))
    }

    /// Says whether a limit was configured.
    pub(crate) fn is_set(&self, limit: Limit) -> bool {
        self.0[limit as usize].is_some()
    }

    /// Returns the configured value, or Apache's default.
    pub(crate) fn get(&self, limit: Limit) -> i64 {
        self.0[limit as usize].unwrap_or(KEYS[limit as usize].2)
    }

    /// Returns a limit that a value of zero or less turns off.
    pub(crate) fn or_unlimited(&self, limit: Limit) -> i64 {
        Some(self.get(limit)).filter(|max| *max > 0).unwrap_or(i64::MAX)
    }

    /// Says whether a message's type must match that of its topic.
    pub(crate) fn checks_types(&self) -> bool {
        self.get(Limit::TypeCheck) != 0
    }
}

impl fmt::Display for EndpointLimits {
    /// Writes the configured values as `key=value,key=value`.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let configured = KEYS.iter().zip(self.0).filter_map(|((_, key, _), value)| Some((key, value?)));
        for (at, (key, value)) in configured.enumerate() {
            write!(out, "{}{key}={value}", if at == 0 { "" } else { "," })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_survive_the_header_and_own_values_win() {
        assert!(KEYS.iter().enumerate().all(|(at, (limit, ..))| *limit as usize == at));
        let (mut proxy, mut own) = (EndpointLimits::default(), EndpointLimits::default());
        assert_eq!(proxy.set("enableTopicMessageTypeCheck", "false"), Ok(true));
        assert_eq!(proxy.set("maxMessageSize", "0"), Ok(true));
        assert_eq!(proxy.set("grpcServerPort", "1"), Ok(false));
        assert!(proxy.set("maxMessageSize", "4M").is_err());
        assert_eq!(own.with_header(&proxy.to_string()), Ok(proxy));
        assert_eq!(proxy.or_unlimited(Limit::BodyBytes), i64::MAX);
        own.set("maxMessageSize", "5").unwrap();
        let both = own.with_header(&proxy.to_string()).unwrap();
        assert_eq!((both.get(Limit::BodyBytes), both.checks_types()), (5, false));
    }
}
