//! What happens to lite topics by time: invisible times end, silent clients lose their subscriptions, and lite topics expire.
//!
//! Mirrors `AbstractLiteLifecycleManager`. Unlike there, a lite topic does not expire while a bound group has a backlog in it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rmq_lite_protocol::lite::lmq_name;

use crate::broker::Broker;
use crate::broker::strict::Convenience;
use crate::broker::topic::attributes::lite_expiration_minutes;
use crate::clock::NEVER_MS;
use crate::lifecycle::{Lifecycle, spawn_blocking};
use crate::store::lmq::LmqInfo;

/// Lite topics that are checked, and deleted, at once.
const PAGE: usize = 1_000;

/// Starts the tasks of a master.
pub(in crate::broker) fn start(broker: &Arc<Broker>, life: &Lifecycle) {
    life.spawn_until_cancelled("lite invisible times", end_invisible_times(broker.clone()));
    let broker = broker.clone();
    life.spawn_until_cancelled("lite expiry", async move {
        loop {
            let interval = Duration::from_millis(broker.keys().lite_ttl_check_interval.unsigned_abs());
            broker.clock.sleep(interval).await;
            broker.expire_lite_topics().await;
        }
    });
}

async fn end_invisible_times(broker: Arc<Broker>) {
    let lite = &broker.lite;
    let mut sleeper = lite.alarm.sleeper(&broker.clock);
    loop {
        // A batch that is added from now on rings the alarm, unless the scan below sees it.
        lite.next_due_ms.store(NEVER_MS, Ordering::SeqCst);
        let now_ms = broker.clock.now_ms();
        for group in lite.table.lock().groups_mut() {
            for _ in 0..group.release_due(now_ms) {
                broker.due.delivered();
            }
            lite.next_due_ms.fetch_min(group.next_due_ms().unwrap_or(NEVER_MS), Ordering::SeqCst);
        }
        sleeper.sleep_until(lite.next_due_ms.load(Ordering::SeqCst)).await;
    }
}

impl Broker {
    /// Removes the clients that have stopped synchronizing their subscriptions, and has changed offsets saved.
    pub(in crate::broker) fn lite_housekeeping(&self) {
        if self.lite.has_unsaved_offsets.swap(false, Ordering::Relaxed) {
            self.saving.soon();
        }
        let limit_ms =
            self.clock.liveness_ms().saturating_sub(self.keys().lite_subscription_check_timeout_mills);
        self.remove_lite_clients(&|client| client.last_sync_ms < limit_ms);
    }

    /// Deletes the lite topics that have expired.
    pub(crate) async fn expire_lite_topics(self: &Arc<Self>) {
        if self.is_slave() || self.store.lmq_count() == 0 {
            return;
        }
        let broker = self.clone();
        let _ = spawn_blocking(move || {
            let _expiring = broker.lite.expiring.lock();
            for parent in broker.topics.all() {
                if let Some(minutes) = lite_expiration_minutes(&parent.attributes) {
                    broker.expire_lite_topics_of(&parent.topic_name, minutes * 60_000);
                }
            }
        })
        .await;
    }

    fn expire_lite_topics_of(&self, parent: &str, expiration_ms: i64) {
        let limit_ms = self.clock.now_ms().saturating_sub(expiration_ms.max(self.keys().min_lite_ttl));
        let (prefix, groups) = (lmq_name(parent, ""), self.lite_groups(parent));
        let is_unread = |lmq: &LmqInfo| {
            let offset =
                |group: &String| self.offsets.query(group, &lmq.name, 0).map_or(0, |offset| offset.0);
            groups.iter().any(|group| offset(group).max(lmq.min_offset) < lmq.max_offset)
                && self.allows(Convenience::UnreadLiteTopicKept, parent, "")
        };
        let mut after = None::<Arc<str>>;
        while !self.is_stopping() && !self.is_slave() {
            let page = self.store.lmq_page(&prefix, after.as_deref(), PAGE);
            let Some(last) = page.last() else { return };
            after = Some(last.name.clone());
            let expired = page.into_iter().filter(|lmq| lmq.last_store_ms < limit_ms && !is_unread(lmq));
            let expired: Vec<_> = expired.map(|lmq| (lmq.name, Some(lmq.max_offset))).collect();
            if expired.is_empty() {
                continue;
            }
            let deleted = match self.delete_lmqs(&expired) {
                Ok(deleted) => deleted,
                Err(refusal) => {
                    tracing::warn!(parent, cause = refusal.remark, "cannot delete expired lite topics");
                    return;
                }
            };
            self.saving.soon();
            tracing::info!(parent, count = deleted.len(), "deleted expired lite topics");
            self.lite_topics_were_deleted(&groups, &deleted);
        }
    }

    /// Drops what the groups have in flight of deleted lite topics. Subscriptions stay, and a new message may have arrived
    /// already.
    pub(in crate::broker) fn lite_topics_were_deleted(&self, groups: &[String], deleted: &[Arc<str>]) {
        self.pop.times.advance();
        for group in groups {
            let _lock = self.lock_lite_group(group);
            for lmq in deleted {
                self.restart_lite_topic(group, lmq);
            }
        }
    }
}
