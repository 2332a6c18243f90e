//! Operations by which a person or a test intervenes in a broker: ending transactions and delays by hand, forcing a
//! rebalance, and throttling replication.

use std::net::SocketAddr;

use rmq_lite_text::{CodedText, coded};

use super::delay::schedule;
use super::delay::timer::recall;
use super::pop::retries;
use super::snapshot::Snapshots;
use super::{Broker, DELAYS_FILE, transaction};
use crate::faults::{Event, Fault, FaultPoint};
use crate::ha::throttle::Throttling;
use crate::remoting::{CodedRefusal, Peer};

/// Why a fault was not injected.
pub(crate) enum InjectError {
    /// The table of faults would exceed a limit.
    Limit(CodedText),
    /// The group to rebalance has no member in clustering mode.
    NoMembers(String),
}

impl Broker {
    /// Commits or rolls back a half message as if its producer at `client` had responded to a transaction check. Returns
    /// false if there is no such half message. May block.
    pub(crate) fn end_transaction_by_id(
        &self,
        topic: &str,
        id: &str,
        commit: bool,
        client: SocketAddr,
    ) -> Result<bool, CodedRefusal> {
        let Some(mut half) = transaction::undecided(self, topic, id) else { return Ok(false) };
        half.from_transaction_check = true;
        transaction::end(self, &half, commit, client).map(|_| true)
    }

    /// Delivers or cancels a delayed message, or a retry of `group`. Returns false if there is none. May block.
    pub(crate) fn end_delay(
        &self,
        topic: &str,
        id: &str,
        group: Option<&str>,
        deliver: bool,
        client: SocketAddr,
    ) -> Result<bool, CodedRefusal> {
        let (peer, _) = Peer::inside(client, client, &self.clock);
        let ended = match (schedule::end_wait(self, topic, id, group, deliver)?, group) {
            (Some(()), _) => Some(()),
            (None, Some(group)) => retries::end_wait(self, topic, id, group, deliver)?,
            (None, None) => recall::end_wait(self, &peer, topic, id, deliver)?,
        };
        Ok(ended.is_some())
    }

    /// Saves the effect of [`Broker::end_delay`], so that it survives a restart.
    pub(crate) async fn save_ended_delays(&self) -> Result<(), CodedText> {
        let saved = self.saving.flush(&[DELAYS_FILE]).await;
        saved.map_err(|cause| {
            coded!(
                "delay-end-not-saved",
                "the change was not saved, so the message may be delayed again after a restart: {cause}",
                cause
            )
        })
    }

    /// Injects a fault, replacing one of the same name. A rebalance fires at once.
    pub(crate) fn inject_fault(&self, fault: Fault) -> Result<(), InjectError> {
        // Checked first, because a rebalance cannot be undone.
        self.faults.check_limits(&fault).map_err(InjectError::Limit)?;
        let rebalanced = fault.only.group.clone().filter(|_| fault.point == FaultPoint::Rebalance);
        if let Some(group) = &rebalanced
            && self.notify_consumers(group) == 0
        {
            return Err(InjectError::NoMembers(group.clone()));
        }
        tracing::info!(?fault, "fault injected");
        self.faults.inject(fault).map_err(InjectError::Limit)?;
        if let Some(group) = &rebalanced {
            let event = || Event { at_ms: self.clock.now_ms(), groups: vec![group], ..Event::default() };
            self.faults.strikes(FaultPoint::Rebalance, event);
        }
        Ok(())
    }

    /// Pauses, resumes or delays replication to all slaves. `None` keeps a setting.
    pub(crate) fn throttle_replication(&self, paused: Option<bool>, lag_ms: Option<u64>) {
        let before = self.ha.throttle.get();
        let throttling =
            Throttling { paused: paused.unwrap_or(before.paused), lag_ms: lag_ms.unwrap_or(before.lag_ms) };
        tracing::info!(throttling.paused, throttling.lag_ms, "replication settings changed");
        self.ha.throttle.set(throttling);
    }

    /// Returns how replication to slaves is throttled, by [`Broker::throttle_replication`] or by a fault.
    pub(crate) fn replication_throttling(&self) -> Throttling {
        self.ha.throttling()
    }

    /// If sends wait for slaves, waits until one has connected at or after `since_ns`.
    pub(crate) async fn needed_slave_connected(&self, since_ns: u64) {
        if self.store.slaves_wanted() > 0 {
            self.ha.connected_since(since_ns).await;
        }
    }

    /// Returns the named snapshots.
    pub(crate) fn snapshots(&self) -> &Snapshots {
        &self.snapshots
    }
}
