//! Changes of a client's lite subscriptions, and of the group's offsets that go with them.
//!
//! Mirrors `LiteSubscriptionCtlProcessor` and `LiteSubscriptionRegistryImpl`. Unlike there, a broker keeps every name, also one
//! that hashes to another broker.

use std::collections::HashSet;
use std::sync::Arc;

use rmq_lite_protocol::lite::{lmq_name, split_lmq_name};

use super::invalid;
use super::table::{Client, Group};
use crate::broker::Broker;
use crate::broker::group::attributes;
use crate::broker::refusal::needed_name;
use crate::broker::strict::Convenience;
use crate::remoting::{Peer, Refusal};
use crate::store::Boundary;
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::body::lite::LiteAction;
use crate::wire::code::{request, response};
use crate::wire::command::Request;
use crate::wire::fields::shorten;
use crate::wire::header::lite::NotifyUnsubscribeLiteRequestHeader;

/// Subscriptions that `COMPLETE_ADD` may reach, unless `maxLiteSubscriptionCount` is higher. Apache has no limit there.
const SUBSCRIPTIONS_MAX: usize = 1_000_000;
/// Lite clients of one broker.
const CLIENTS_MAX: usize = 100_000;
/// Longest LMQ name that the store takes.
const LMQ_BYTES_MAX: usize = 255;

/// A change of one client's subscriptions.
pub(crate) struct LiteSync<'a> {
    pub(crate) client_id: &'a str,
    pub(crate) group: &'a str,
    /// The parent topic.
    pub(crate) topic: &'a str,
    pub(crate) action: LiteAction,
    pub(crate) names: &'a [String],
    /// Only [`LiteAction::PartialAdd`] applies it.
    pub(crate) offset: Option<OffsetOption>,
    /// Gets NOTIFY_UNSUBSCRIBE_LITE (200073) when the client is evicted.
    pub(crate) peer: &'a Arc<Peer>,
}

/// Where a group continues in a lite topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OffsetOption {
    /// At its offset.
    Last,
    Min,
    Max,
    Offset(i64),
    /// So many messages before its offset, if it has one.
    TailN(i64),
    /// At the first message stored at or after this time.
    Timestamp(i64),
}

impl Broker {
    /// Changes a client's subscriptions. Never waits: the Java client gives up if its first call is slow.
    pub(crate) fn sync_lite_subscription(&self, sync: &LiteSync<'_>) -> Result<(), Refusal> {
        needed_name("clientId", sync.client_id)?;
        if sync.action == LiteAction::CompleteRemove {
            if let Some(group) = self.lite.table.lock().get_mut(sync.group) {
                group.leave(sync.client_id);
            }
            return Ok(());
        }
        if self.is_slave() {
            return Err(self.not_served_by_slave());
        }
        let config = self.bound_group(sync.group, sync.topic)?;
        let illegal = |remark| Err(Refusal::new(response::ILLEGAL_OPERATION, remark));
        if sync.action != LiteAction::PartialRemove && !config.consume_enable {
            return illegal("Consumer group is not allowed to consume.");
        }
        if sync.action == LiteAction::PartialAdd && attributes::is_lite_wildcard(&config) {
            return illegal("subscribe lite operation is not supported for this group");
        }
        let names = sync.names.iter().map(|name| checked_lmq_name(sync.topic, name));
        let names: Vec<Arc<str>> = names.collect::<Result<_, _>>()?;
        self.topics.confirm(sync.topic);
        let _lock = self.lock_lite_group(sync.group);
        match sync.action {
            LiteAction::PartialAdd => self.add_lite_topics(sync, &config, &names),
            LiteAction::CompleteAdd => self.replace_lite_topics(sync, &config, &names),
            LiteAction::PartialRemove | LiteAction::CompleteRemove => {
                self.remove_lite_topics(sync, &config, &names);
                Ok(())
            }
        }
    }

    fn add_lite_topics(
        &self,
        sync: &LiteSync<'_>,
        config: &SubscriptionGroupConfig,
        names: &[Arc<str>],
    ) -> Result<(), Refusal> {
        let client_id = self.enter_lite_client(config, sync.client_id)?;
        let (max, total) = (self.lite_subscriptions_max(), self.lite_subscription_count());
        let (now_ms, is_exclusive) = (self.clock.liveness_ms(), attributes::is_lite_exclusive(config));
        let evictions = self.lite.with_group(config, |group| {
            let known = group.clients().get(&client_id).map(|client| &client.names);
            let added = names.iter().filter(|lmq| known.is_none_or(|known| !known.contains(*lmq))).count();
            if added > 0 && total + added > max {
                return Err(quota_exceeded(max));
            }
            group.join(&client_id, sync.peer, now_ms);
            let add = |lmq| {
                group.subscribe(&client_id, lmq);
                if is_exclusive { group.evict_others(&client_id, lmq) } else { Vec::new() }
            };
            Ok(names.iter().map(add).collect::<Vec<_>>())
        })?;
        let option = sync.offset.filter(|option| {
            !matches!(option, OffsetOption::Timestamp(_))
                || self.allows(Convenience::LiteOffsetByTimestamp, sync.group, "")
        });
        for (lmq, evicted) in names.iter().zip(evictions) {
            for (other, peer) in &evicted {
                notify_eviction(peer, sync.group, other, lmq);
            }
            if !evicted.is_empty() && attributes::is_set(config, attributes::LITE_RESET_ON_TAKEOVER) {
                self.move_lite_offset(sync.group, lmq, OffsetOption::Min);
            }
            if let Some(option) = option {
                self.move_lite_offset(sync.group, lmq, option);
            }
            self.offer_lite_backlog(sync.group, lmq);
        }
        Ok(())
    }

    fn remove_lite_topics(&self, sync: &LiteSync<'_>, config: &SubscriptionGroupConfig, names: &[Arc<str>]) {
        let now_ms = self.clock.liveness_ms();
        let removed: Vec<_> = self.lite.with_group(config, |group| {
            if let Some(client) = group.client_mut(sync.client_id) {
                client.last_sync_ms = now_ms;
            }
            names.iter().filter(|lmq| group.unsubscribe(sync.client_id, lmq)).collect()
        });
        if attributes::is_set(config, attributes::LITE_RESET_ON_UNSUBSCRIBE) {
            for lmq in removed {
                self.move_lite_offset(sync.group, lmq, OffsetOption::Min);
            }
        }
    }

    fn replace_lite_topics(
        &self,
        sync: &LiteSync<'_>,
        config: &SubscriptionGroupConfig,
        names: &[Arc<str>],
    ) -> Result<(), Refusal> {
        let client_id = self.enter_lite_client(config, sync.client_id)?;
        let now_ms = self.clock.liveness_ms();
        if attributes::is_lite_wildcard(config) {
            if self.lite.with_group(config, |group| group.join(&client_id, sync.peer, now_ms)) {
                self.offer_all_lite_topics(sync.group, sync.topic);
            }
            return Ok(());
        }
        let wanted: HashSet<&str> = names.iter().map(|lmq| &**lmq).collect();
        let max = self.lite_subscriptions_max().max(SUBSCRIPTIONS_MAX);
        let (total, is_exclusive) = (self.lite_subscription_count(), attributes::is_lite_exclusive(config));
        let (added, evicted) = self.lite.with_group(config, |group| {
            let Some(client) = group.client_mut(&client_id) else { return Ok(Default::default()) };
            if total.saturating_sub(client.names.len()) + wanted.len() > max {
                return Err(quota_exceeded(max));
            }
            // A client that still lists a lite topic has missed the notification of its eviction.
            client.evicted.retain(|lmq| is_exclusive && wanted.contains(&**lmq));
            let evicted = client.evicted.clone();
            let dropped: Vec<_> =
                client.names.iter().filter(|lmq| !wanted.contains(&***lmq)).cloned().collect();
            let new = names.iter().filter(|lmq| !client.names.contains(*lmq) && !evicted.contains(*lmq));
            let new: Vec<_> = new.collect();
            group.join(&client_id, sync.peer, now_ms);
            for lmq in dropped {
                group.unsubscribe(&client_id, &lmq);
            }
            let added: Vec<_> = new.into_iter().filter_map(|lmq| group.subscribe(&client_id, lmq)).collect();
            Ok((added, evicted))
        })?;
        for lmq in evicted {
            notify_eviction(sync.peer, sync.group, &client_id, &lmq);
        }
        for lmq in added {
            self.offer_lite_backlog(sync.group, &lmq);
        }
        Ok(())
    }

    /// Offers every lite topic of a parent in which a group has a backlog.
    pub(super) fn offer_all_lite_topics(&self, group: &str, parent: &str) {
        for lmq in self.store.lmq_names(&lmq_name(parent, "")) {
            self.offer_lite_backlog(group, &lmq);
        }
    }

    /// Adds a client to its group's state unless it is known, and returns its shared ID.
    pub(super) fn enter_lite_client(
        &self,
        config: &SubscriptionGroupConfig,
        client_id: &str,
    ) -> Result<Arc<str>, Refusal> {
        let known = |group: &mut Group| group.clients().get_key_value(client_id).map(|(id, _)| id.clone());
        if let Some(known) = self.lite.with_group(config, known) {
            return Ok(known);
        }
        if self.lite.table.lock().groups().map(|group| group.clients().len()).sum::<usize>() >= CLIENTS_MAX {
            let remark = format!("the limit of {CLIENTS_MAX} lite clients is reached");
            return Err(Refusal::new(response::LITE_SUBSCRIPTION_QUOTA_EXCEEDED, remark));
        }
        let now_ms = self.clock.liveness_ms();
        Ok(self.lite.with_group(config, |group| group.enter(client_id, now_ms)))
    }

    fn lite_subscriptions_max(&self) -> usize {
        usize::try_from(self.keys().max_lite_subscription_count).unwrap_or(usize::MAX)
    }

    pub(super) fn lite_subscription_count(&self) -> usize {
        self.lite.table.lock().groups().map(|group| group.subscriptions).sum()
    }

    /// Moves a group within the bounds of a lite topic, and drops what it has in flight there if the offset changes. The
    /// group's lock must be held.
    fn move_lite_offset(&self, group: &str, lmq: &Arc<str>, option: OffsetOption) {
        // Without a queue the group starts at the first message, and an offset would never be removed.
        let Some(bounds) = self.store.lmq(lmq) else { return };
        let current = self.offsets.query(group, lmq, 0).map(|offset| offset.0);
        let target = match (option, current) {
            (OffsetOption::Last, _) | (OffsetOption::TailN(_), None) => return,
            (OffsetOption::Min, _) => bounds.min_offset,
            (OffsetOption::Max, _) => bounds.max_offset,
            (OffsetOption::Offset(offset), _) => offset,
            (OffsetOption::TailN(count), Some(current)) => current.saturating_sub(count),
            (OffsetOption::Timestamp(at_ms), _) => {
                self.store.offset_by_time(lmq, 0, at_ms, Boundary::Lower).0
            }
        };
        let target = target.min(bounds.max_offset).max(bounds.min_offset);
        if current != Some(target) {
            self.offsets.take_reset(group, lmq, 0);
            self.commit_lite(group, lmq, target);
            self.restart_lite_topic(group, lmq);
        }
    }

    /// Removes the subscriptions of a client that has terminated.
    pub(crate) fn lite_client_gone(&self, client_id: &str) {
        self.lite.table.lock().groups_mut().for_each(|group| group.leave(client_id));
    }

    /// Removes the subscriptions of a gRPC client that is gone. Those behind a remoting connection stay until they time out,
    /// because a proxy reconnects.
    pub(in crate::broker) fn lite_peer_gone(&self, peer: &Arc<Peer>) {
        if peer.is_inside() {
            self.remove_lite_clients(&|client| client.peer.as_ref() == Some(peer));
        }
    }

    pub(super) fn remove_lite_clients(&self, is_gone: &dyn Fn(&Client) -> bool) {
        let mut table = self.lite.table.lock();
        for group in table.groups_mut() {
            let gone = group.clients().iter().filter(|(_, client)| is_gone(client));
            for client_id in gone.map(|(client_id, _)| client_id.clone()).collect::<Vec<_>>() {
                group.leave(&client_id);
            }
        }
        table.remove_unused();
    }
}

fn checked_lmq_name(parent: &str, name: &str) -> Result<Arc<str>, Refusal> {
    let lmq = lmq_name(parent, name);
    if name.is_empty() || lmq.len() > LMQ_BYTES_MAX {
        let max = LMQ_BYTES_MAX.saturating_sub(lmq.len() - name.len());
        let (name, bytes) = (shorten(name), name.len());
        return Err(invalid(format!("lite topic \"{name}\" has {bytes} bytes; it must have 1 to {max}")));
    }
    Ok(lmq.into())
}

fn quota_exceeded(max: usize) -> Refusal {
    Refusal::new(
        response::LITE_SUBSCRIPTION_QUOTA_EXCEEDED,
        format!("lite subscription quota exceeded {max}"),
    )
}

/// Tells a client that it has lost a lite topic. If its outbox is full, its next `COMPLETE_ADD` repeats this.
fn notify_eviction(peer: &Peer, group: &str, client_id: &str, lmq: &str) {
    let header = NotifyUnsubscribeLiteRequestHeader {
        lite_topic: split_lmq_name(lmq).unwrap_or_default().1.into(),
        consumer_group: group.into(),
        client_id: client_id.into(),
    };
    peer.oneway(Request::new(request::NOTIFY_UNSUBSCRIBE_LITE, &header));
}
