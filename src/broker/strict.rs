//! Conveniences: what works here and would not on Apache RocketMQ with the same configuration.
//!
//! [`table`] lists them. Code that provides one asks [`Broker::allows`], which refuses it in strict mode and otherwise
//! records the use for the doctor ([`uses`]). Apache has no counterpart.

#![allow(dead_code)]

use std::sync::atomic::{AtomicU64, Ordering};

use super::Broker;
use crate::config::keys::BrokerKeys;
pub(crate) use crate::config::strict::ApacheVersion;

mod table;
mod uses;

pub(crate) use table::Convenience;

/// Which conveniences apply on one broker, and which of them clients have used.
#[derive(Default)]
pub(super) struct Conveniences {
    /// One bit for each convenience that applies.
    offered: AtomicU64,
    /// One bit for each whose use is recorded.
    reported: AtomicU64,
    uses: uses::Uses,
}

impl Conveniences {
    pub(super) fn new(keys: &BrokerKeys, strict_topics: bool) -> Self {
        let conveniences = Self::default();
        conveniences.configure(keys, strict_topics);
        conveniences
    }

    /// Applies the keys in force.
    pub(super) fn configure(&self, keys: &BrokerKeys, strict_topics: bool) {
        let (mut offered, mut reported) = (0, 0);
        for row in table::ROWS {
            let is_configured = row.is_configured(keys);
            let applies = match keys.strict() {
                _ if strict_topics && row.convenience.is_off_with_strict_topics() => false,
                Some(version) => is_configured || row.works_on.contains(&version),
                None => true,
            };
            if applies {
                offered |= row.convenience.bit();
            }
            if applies && !is_configured && keys.strict().is_none() {
                reported |= row.convenience.bit();
            }
        }
        self.offered.store(offered, Ordering::Relaxed);
        self.reported.store(reported, Ordering::Relaxed);
    }
}

impl Broker {
    /// Refuses a request that RocketMQ 5.3 does not know as that version does, if the broker behaves like it.
    pub(super) fn check_newer_request(&self, code: i32, name: &str) -> Result<(), crate::remoting::Refusal> {
        if self.allows(Convenience::NewerRequest, name, "") {
            return Ok(());
        }
        let remark = format!(" request type {code} not supported");
        Err(crate::remoting::Refusal::new(crate::wire::code::response::REQUEST_CODE_NOT_SUPPORTED, remark))
    }

    /// Returns the Apache version that this broker behaves like, in strict mode.
    pub(crate) fn strict(&self) -> Option<ApacheVersion> {
        self.keys().strict()
    }

    /// Says whether a convenience applies, and records nothing.
    #[inline]
    pub(crate) fn offers(&self, convenience: Convenience) -> bool {
        self.conveniences.offered.load(Ordering::Relaxed) & convenience.bit() != 0
    }

    /// Says whether a convenience applies, and if so records that a client relied on it. Call it only for a request that
    /// Apache would treat differently. The convenience documents `name` and `value`. A repeated use takes no lock.
    #[inline]
    pub(crate) fn allows(&self, convenience: Convenience, name: &str, value: &str) -> bool {
        if self.conveniences.reported.load(Ordering::Relaxed) & convenience.bit() != 0 {
            self.conveniences.uses.record(convenience, name, value);
        }
        self.offers(convenience)
    }
}
