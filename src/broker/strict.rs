//! Conveniences: what works here and would not on Apache RocketMQ with the same configuration.
//!
//! [`table`] lists them. Code that provides one asks [`Broker::allows`], which refuses it in strict mode and otherwise
//! records the use ([`uses`]). The doctor reports the uses, and [`provision`] turns them into mqadmin commands. Apache has no
//! counterpart.

use std::sync::atomic::{AtomicU64, Ordering};

use rmq_lite_text::{CodedText, coded};

use super::{Broker, name};
use crate::config::keys::{BrokerKeys, BrokerRole};
pub(crate) use crate::config::strict::ApacheVersion;

pub(super) mod provision;
pub(super) mod table;
#[cfg(test)]
mod tests;
pub(super) mod uses;

pub(crate) use table::Convenience;
use uses::Use;

/// The key of the runtime info that has the version of strict mode.
pub(crate) const RUNTIME_KEY: &str = "strictMode";
/// Longest name of a group since RocketMQ 5.4.
const GROUP_BYTES_MAX: usize = 120;

/// Which conveniences apply on one broker, and which of them clients have used.
#[derive(Default)]
pub(super) struct Conveniences {
    /// One bit for each convenience that applies.
    offered: AtomicU64,
    /// One bit for each whose use is recorded.
    reported: AtomicU64,
    pub(super) uses: uses::Uses,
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

    #[inline]
    fn offers(&self, convenience: Convenience) -> bool {
        self.offered.load(Ordering::Relaxed) & convenience.bit() != 0
    }

    /// Says whether the doctor reports the uses of a convenience with the keys in force.
    #[inline]
    pub(super) fn reports(&self, convenience: Convenience) -> bool {
        self.reported.load(Ordering::Relaxed) & convenience.bit() != 0
    }

    /// See [`Broker::allows`].
    #[inline]
    pub(super) fn allows(&self, convenience: Convenience, name: &str, value: &str) -> bool {
        if self.reports(convenience) {
            self.uses.record(convenience, name, value);
        }
        self.offers(convenience)
    }

    /// Checks the name of a group that an administrator or, with `is_first_use`, a client is about to create.
    pub(super) fn admit_group(&self, group: &str, is_first_use: bool) -> Result<(), CodedText> {
        if group.len() > GROUP_BYTES_MAX && !self.allows(Convenience::LongGroupName, group, "") {
            return Err(coded!(
                "group-too-long-for-apache",
                "The specified group: {group}, is longer than group max length: {max}",
                group,
                max = GROUP_BYTES_MAX
            ));
        }
        if is_first_use && !name::is_system_group(group) {
            self.allows(Convenience::GroupOnFirstUse, group, "");
        }
        Ok(())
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
        self.conveniences.offers(convenience)
    }

    /// Says whether a convenience applies, and if so records that a client relied on it. Call it only for a request that
    /// Apache would treat differently. The convenience documents `name` and `value`. A repeated use takes no lock.
    #[inline]
    pub(crate) fn allows(&self, convenience: Convenience, name: &str, value: &str) -> bool {
        self.conveniences.allows(convenience, name, value)
    }

    /// Says whether a group may filter a topic with SQL92, and records that it does.
    pub(super) fn allows_sql_filter(&self, group: &str, topic: &str) -> bool {
        let is_enabled = self.keys().enable_property_filter;
        if is_enabled && !topic.starts_with(name::RETRY_PREFIX) {
            self.allows(Convenience::SqlFilter, group, topic);
        }
        is_enabled
    }

    /// Returns the uses since the start, with those that follow from the statistics and the configuration.
    pub(super) fn convenience_uses(&self) -> Vec<Use> {
        let keys = self.keys();
        let traces = self.stats.find_topic(&keys.msg_trace_topic_name).filter(|_| keys.trace_topic_enable);
        if traces.is_some_and(|stats| stats.stored().0 > 0) {
            self.allows(Convenience::TraceTopic, "", "");
        }
        let is_sync_master = keys.broker_role == BrokerRole::SyncMaster && self.member().is_none();
        if is_sync_master && !keys.is_explicit("inSyncReplicas") {
            self.allows(Convenience::SyncMasterWaits, "", "");
        }
        self.conveniences.uses.all()
    }
}
