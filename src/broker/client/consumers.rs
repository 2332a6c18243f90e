//! The table of online consumer groups: their members and subscriptions. Mirrors `ConsumerManager` and
//! `ConsumerGroupInfo`.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::{Arc, Weak};

use compact_str::CompactString;
use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;
use tokio::sync::futures::Notified;

use super::member::{GroupIndex, Member};
use super::summary::SubscriptionSummary;
use super::tags::MemberTags;
use crate::broker::filter::{Filter, FilterError};
use crate::broker::name_index::NameIndex;
use crate::broker::refusal::{group_without_members, subscription_not_exist};
use crate::remoting::{Peer, Protocol, Refusal};
use crate::wire::body::heartbeat::{
    ConsumeFromWhere, ConsumeType, ConsumerData, MessageModel, SubscriptionData,
};

/// Members that leave a group within this time have left together, because their process has ended.
const TOGETHER_MS: i64 = 10_000;
/// Groups that are remembered after their last member has left.
const FORMER_MAX: usize = 50;
/// Most members and subscriptions of a group that is remembered, and bytes of a subscription.
const FORMER_SIZE_MAX: (usize, usize) = (50, 1_024);

/// One topic that a group subscribes to.
#[derive(Clone, Debug)]
pub struct Subscription {
    /// The subscription as the client sent it.
    pub data: SubscriptionData,
    /// Its compiled filter, or why there is none: a bad expression fails the pull, not the heartbeat.
    pub filter: Result<Arc<Filter>, FilterError>,
}

impl Subscription {
    /// Returns the subscription that a group has after a member has sent `data`, and whether `former` had another filter.
    fn updated(former: Option<&Self>, data: &SubscriptionData) -> (Self, bool) {
        if let Some(current) = former.filter(|former| former.data.sub_version >= data.sub_version) {
            return (current.clone(), false);
        }
        // The version changes whenever queues are reassigned, the expression hardly ever.
        let same = former.filter(|former| {
            former.data.sub_string == data.sub_string && former.data.expression_type == data.expression_type
        });
        let filter = same.map_or_else(
            || Filter::compile(&data.expression_type, &data.sub_string).map(Arc::new),
            |former| former.filter.clone(),
        );
        (Self { filter, data: data.clone() }, same.is_none() && former.is_some())
    }
}

/// The online side of one consumer group.
#[derive(Clone, Debug, Default)]
pub struct ConsumerGroup {
    /// Members by the number of their connection.
    pub members: BTreeMap<u64, Member>,
    /// Subscriptions by topic, as the latest heartbeat has them.
    pub subscriptions: HashMap<String, Subscription>,
    /// Push or pull.
    pub consume_type: ConsumeType,
    /// Shared among the members or sent to all.
    pub message_model: MessageModel,
    /// Where a new group starts to consume.
    pub consume_from_where: ConsumeFromWhere,
    /// The group as it was before its latest members left, and when the first of them did.
    before: Option<(i64, Arc<ConsumerGroup>)>,
    /// How many of `members` use the remoting protocol.
    remoting_members: usize,
    /// The tags that each of them subscribes to.
    tags: MemberTags,
    /// The topics and expressions of `subscriptions`, sorted and in one allocation, because lists read those of every group.
    filters: Filters,
}

type Filters = Arc<[(CompactString, CompactString)]>;

fn sorted_filters(subscriptions: &HashMap<String, Subscription>) -> Filters {
    let mut filters: Vec<_> =
        subscriptions.iter().map(|(topic, it)| (topic.into(), it.data.sub_string.as_str().into())).collect();
    filters.sort_unstable();
    filters.into()
}

/// What a heartbeat has changed in a group.
pub(super) struct HeartbeatEffect {
    /// Whether the member is new.
    pub(super) joined: bool,
    /// Whether members or subscriptions changed, so that the members must rebalance.
    pub(super) changed: bool,
    /// Topics whose filter changed.
    pub(super) refiltered_topics: Vec<String>,
}

/// The members that are left in a group after one has left it.
pub(super) struct Remaining {
    pub(super) members: usize,
    /// Whether another connection of the same client is among them.
    pub(super) same_client: bool,
    pub(super) message_model: MessageModel,
    pub(super) peers_to_notify: Vec<Arc<Peer>>,
}

impl ConsumerGroup {
    /// Says whether any member uses the remoting protocol, in constant time.
    pub(crate) fn has_remoting_members(&self) -> bool {
        self.remoting_members > 0
    }

    /// Returns the topics that the group subscribes to, sorted.
    pub(crate) fn topics(&self) -> impl Iterator<Item = &str> {
        self.filters.iter().map(|(topic, _)| topic.as_str())
    }

    /// Returns each of these topics with its filter expression.
    pub(crate) fn filters(&self) -> Vec<(String, String)> {
        self.filters.iter().map(|(topic, filter)| (topic.as_str().into(), filter.as_str().into())).collect()
    }

    /// Returns the filter expression for a topic.
    pub(crate) fn expression(&self, topic: &str) -> Option<&str> {
        let at = self.filters.binary_search_by(|(it, _)| it.as_str().cmp(topic)).ok()?;
        Some(&self.filters[at].1)
    }

    /// Returns the members that must rebalance when the group changes.
    fn peers_to_notify(&self) -> Vec<Arc<Peer>> {
        if self.message_model == MessageModel::Broadcasting || !self.has_remoting_members() {
            return Vec::new();
        }
        // gRPC clients pop, so they have no queues to rebalance.
        let by_remoting = self.members.values().filter(|member| member.peer.protocol() == Protocol::Remoting);
        by_remoting.map(|member| member.peer.clone()).collect()
    }

    /// Returns the summary to store, shared with another member's if they are equal.
    fn shared(&self, summary: SubscriptionSummary) -> Arc<SubscriptionSummary> {
        let known = self.members.values().find_map(|member| member.wish.as_ref());
        known.filter(|known| ***known == summary).cloned().unwrap_or_else(|| Arc::new(summary))
    }

    /// Copies the group for [`Consumers::lately`] before a member leaves. Members that leave together share one copy.
    fn remember(&mut self, now_ms: i64) {
        if self.before.as_ref().is_some_and(|(at_ms, _)| now_ms - at_ms <= TOGETHER_MS) {
            return;
        }
        self.before = None;
        let (count_max, bytes_max) = FORMER_SIZE_MAX;
        if self.members.len() > count_max || self.subscriptions.len() > count_max {
            return;
        }
        let bytes = |it: &Subscription| it.data.sub_string.len() + it.data.expression_type.len();
        let short = self.subscriptions.iter().filter(|(_, it)| bytes(it) <= bytes_max);
        let subscriptions = short.map(|(topic, it)| {
            let data = SubscriptionData {
                topic: topic.clone(),
                expression_type: it.data.expression_type.clone(),
                sub_string: it.data.sub_string.clone(),
                ..SubscriptionData::default()
            };
            (topic.clone(), Subscription { data, filter: it.filter.clone() })
        });
        let subscriptions = subscriptions.collect();
        let copy = Self {
            members: self.members.clone(),
            filters: sorted_filters(&subscriptions),
            subscriptions,
            before: None,
            tags: MemberTags::default(),
            ..*self
        };
        self.before = Some((now_ms, Arc::new(copy)));
    }
}

/// Every consumer group that is online.
#[derive(Default)]
pub struct Consumers {
    groups: RwLock<GroupIndex<ConsumerGroup>>,
    /// The groups that subscribe to each topic. It changes only under the write lock of `groups`.
    subscribers: RwLock<NameIndex>,
    heartbeats: Notify,
    /// By connection, the lock that is held while the broker asks a client for its subscriptions.
    asking: Mutex<HashMap<u64, Weak<tokio::sync::Mutex<()>>>>,
    /// Groups whose last member has left, as they were before, the latest last.
    former: Mutex<VecDeque<(String, Arc<ConsumerGroup>)>>,
}

impl Consumers {
    /// Resolves after the next heartbeat of any group, [`Self::resubscribe`] or [`Self::wake_listeners`].
    pub(crate) fn heard(&self) -> Notified<'_> {
        self.heartbeats.notified()
    }

    pub(in crate::broker) fn wake_listeners(&self) {
        self.heartbeats.notify_waiters();
    }

    /// Returns a copy of an online group.
    pub fn group(&self, group: &str) -> Option<ConsumerGroup> {
        self.groups.read().by_name.get(group).cloned()
    }

    /// Returns a group as it was before its members left together, if they have done so lately, or else as it is.
    pub(in crate::broker) fn lately(&self, group: &str, now_ms: i64) -> Option<ConsumerGroup> {
        if let Some(online) = self.group(group) {
            let before = online.before.as_ref().filter(|(at_ms, _)| now_ms - at_ms <= TOGETHER_MS);
            return Some(before.map_or_else(|| online.clone(), |(_, before)| ConsumerGroup::clone(before)));
        }
        let former = self.former.lock();
        former.iter().find(|(name, _)| name == group).map(|(_, former)| ConsumerGroup::clone(former))
    }

    /// Returns up to `max` of the groups whose last member has left, the latest first.
    pub(in crate::broker) fn last_left(&self, max: usize) -> Vec<String> {
        self.former.lock().iter().rev().take(max).map(|(name, _)| name.clone()).collect()
    }

    /// Reads an online group without copying it. `read` is called under a lock and must take no other.
    pub(crate) fn with_group<R>(&self, group: &str, read: impl FnOnce(&ConsumerGroup) -> R) -> Option<R> {
        self.groups.read().by_name.get(group).map(read)
    }

    /// Counts the connections that are members of a group.
    pub(crate) fn connection_count(&self) -> usize {
        self.groups.read().of_peer.len()
    }

    /// Returns the names of the online groups.
    pub fn names(&self) -> Vec<String> {
        self.names_where(|_| true)
    }

    /// Returns those for which `is_wanted` is true, which is called under a lock and must take no other.
    pub(crate) fn names_where(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
        self.groups.read().by_name.keys().filter(|name| is_wanted(name)).cloned().collect()
    }

    /// Returns the topics that online groups subscribe to, sorted.
    pub(crate) fn topics(&self) -> Vec<CompactString> {
        self.subscribers.read().keys().cloned().collect()
    }

    /// Returns the names of the online groups of push consumers in clustering mode.
    pub fn eager(&self) -> Vec<String> {
        self.push_groups()
    }

    /// Returns the same names; `eager` stays because it is released.
    pub(crate) fn push_groups(&self) -> Vec<String> {
        let groups = self.groups.read();
        let is_push = |group: &ConsumerGroup| {
            group.consume_type != ConsumeType::ConsumeActively
                && group.message_model == MessageModel::Clustering
        };
        groups.by_name.iter().filter(|(_, group)| is_push(group)).map(|(name, _)| name.clone()).collect()
    }

    /// Returns the online groups that subscribe to a topic, sorted.
    pub fn groups_of_topic(&self, topic: &str) -> Vec<String> {
        self.subscribers.read().get(topic).map(str::to_owned).collect()
    }

    /// Finds how a group filters a topic; refuses when the group is not online or does not subscribe to it.
    pub(crate) fn subscription(
        &self,
        group: &str,
        topic: &str,
    ) -> Result<(Subscription, MessageModel), Refusal> {
        self.with_subscription(group, topic, |subscription, message_model| {
            (subscription.clone(), message_model)
        })
    }

    /// Does the same without a copy. `read` is called under a lock and must take no other.
    pub(crate) fn with_subscription<R>(
        &self,
        group: &str,
        topic: &str,
        read: impl FnOnce(&Subscription, MessageModel) -> R,
    ) -> Result<R, Refusal> {
        self.find_subscription(group, topic, |group, subscription| read(subscription, group.message_model))
    }

    /// Does the same for the member at a connection. `read` also gets the tags that this member keeps: empty for all
    /// messages, `None` if the connection has sent no heartbeat.
    pub(crate) fn with_member_subscription<R>(
        &self,
        group: &str,
        topic: &str,
        peer: u64,
        read: impl FnOnce(&Subscription, MessageModel, Option<&str>) -> R,
    ) -> Result<R, Refusal> {
        self.find_subscription(group, topic, |group, subscription| {
            read(subscription, group.message_model, group.tags.of(peer, topic))
        })
    }

    fn find_subscription<R>(
        &self,
        group: &str,
        topic: &str,
        read: impl FnOnce(&ConsumerGroup, &Subscription) -> R,
    ) -> Result<R, Refusal> {
        let groups = self.groups.read();
        let group = groups.by_name.get(group).ok_or_else(group_without_members)?;
        let subscription = group.subscriptions.get(topic).ok_or_else(subscription_not_exist)?;
        Ok(read(group, subscription))
    }

    /// Returns how a group filters a topic now, if it is online, subscribes to it and its expression can be read.
    pub(crate) fn filter(&self, group: &str, topic: &str) -> Option<Arc<Filter>> {
        let groups = self.groups.read();
        groups.by_name.get(group)?.subscriptions.get(topic)?.filter.as_ref().ok().cloned()
    }

    /// Finds the member with this client id, the latest connection first.
    pub fn member(&self, group: &str, client_id: &str) -> Option<Member> {
        let groups = self.groups.read();
        groups
            .by_name
            .get(group)?
            .members
            .values()
            .rev()
            .find(|member| member.client_id == client_id)
            .cloned()
    }

    /// Applies one heartbeat.
    pub(super) fn heartbeat(&self, mut member: Member, data: ConsumerData) -> HeartbeatEffect {
        let summary = SubscriptionSummary::of(&data);
        let mut groups = self.groups.write();
        groups.joined(member.peer.id(), &data.group_name);
        let group = groups.by_name.entry(data.group_name.clone()).or_default();
        member.wish = summary.map(|summary| group.shared(summary));
        if let Some(known) = group.members.get(&member.peer.id()) {
            member.since_ms = known.since_ms;
        }
        group.consume_type = data.consume_type;
        group.message_model = data.message_model;
        group.consume_from_where = data.consume_from_where;
        let is_remoting = member.peer.protocol() == Protocol::Remoting;
        if is_remoting {
            group.tags.set(member.peer.id(), &data.subscription_data_set);
        }
        let joined = group.members.insert(member.peer.id(), member).is_none();
        group.remoting_members += usize::from(joined && is_remoting);
        let mut changed = joined;
        let before = std::mem::take(&mut group.subscriptions);
        let mut refiltered_topics = Vec::new();
        for data in data.subscription_data_set {
            let former = before.get(&data.topic);
            // Apache notifies the members only of new topics; a 4.x client that changes an expression then waits up
            // to 20 s for its next rebalance.
            changed |= former.is_none_or(|former| former.data.sub_string != data.sub_string);
            let (subscription, refiltered) = Subscription::updated(former, &data);
            if refiltered {
                refiltered_topics.push(data.topic.clone());
            }
            group.subscriptions.insert(data.topic, subscription);
        }
        let changed = changed | before.keys().any(|topic| !group.subscriptions.contains_key(topic));
        if changed {
            let former = std::mem::replace(&mut group.filters, sorted_filters(&group.subscriptions));
            self.index_subscriptions(&data.group_name, &former, &group.filters);
        }
        drop(groups);
        self.wake_listeners();
        HeartbeatEffect { joined, changed, refiltered_topics }
    }

    /// Replaces a group's topics in `subscribers`.
    fn index_subscriptions(&self, group: &str, former: &Filters, current: &Filters) {
        if former == current {
            return;
        }
        let mut subscribers = self.subscribers.write();
        former.iter().for_each(|(topic, _)| subscribers.remove(topic, group));
        current.iter().for_each(|(topic, _)| subscribers.insert(topic, group));
    }

    /// Returns the lock that lets one pull at a time ask the client at a connection for its subscriptions.
    pub(in crate::broker) fn asking(&self, peer: u64) -> Arc<tokio::sync::Mutex<()>> {
        let mut all = self.asking.lock();
        all.get(&peer).and_then(Weak::upgrade).unwrap_or_else(|| {
            all.retain(|_, lock| lock.strong_count() > 0);
            let lock = Arc::default();
            all.insert(peer, Arc::downgrade(&lock));
            lock
        })
    }

    /// Updates one subscription of a group with what a client has reported between two heartbeats. Says whether the filter
    /// has changed.
    pub(in crate::broker) fn resubscribe(&self, group: &str, peer: u64, data: &SubscriptionData) -> bool {
        let mut groups = self.groups.write();
        let Some(group) = groups.by_name.get_mut(group) else { return false };
        let Some(known) = group.subscriptions.get_mut(&data.topic) else { return false };
        let refiltered;
        (*known, refiltered) = Subscription::updated(Some(known), data);
        if refiltered {
            group.filters = sorted_filters(&group.subscriptions);
            group.tags.update(peer, data);
        }
        drop(groups);
        self.wake_listeners();
        refiltered
    }

    /// Removes a connection from one group; returns its client id and the remaining members.
    pub(super) fn leave(&self, group: &str, peer: u64, now_ms: i64) -> Option<(String, Remaining)> {
        let mut groups = self.groups.write();
        let online = groups.by_name.get_mut(group)?;
        if online.members.contains_key(&peer) {
            online.remember(now_ms);
        }
        let Member { client_id, peer: connection, .. } = online.members.remove(&peer)?;
        online.remoting_members -= usize::from(connection.protocol() == Protocol::Remoting);
        online.tags.remove(peer);
        let remaining = Remaining {
            members: online.members.len(),
            same_client: online.members.values().any(|other| other.client_id == client_id),
            message_model: online.message_model,
            peers_to_notify: online.peers_to_notify(),
        };
        let ended = if remaining.members == 0 { groups.by_name.remove(group) } else { None };
        if let Some(ended) = &ended {
            self.index_subscriptions(group, &ended.filters, &Filters::default());
        }
        groups.left(peer, group);
        drop(groups);
        if let Some((_, before)) = ended.and_then(|ended| ended.before) {
            let mut former = self.former.lock();
            former.retain(|(name, _)| name != group);
            former.push_back((group.to_owned(), before));
            if former.len() > FORMER_MAX {
                former.pop_front();
            }
        }
        Some((client_id, remaining))
    }

    /// Returns the members to notify of a change of a group.
    pub(super) fn peers_to_notify(&self, group: &str) -> Vec<Arc<Peer>> {
        self.groups.read().by_name.get(group).map_or_default(ConsumerGroup::peers_to_notify)
    }

    /// Returns the client id and the groups of a connection.
    pub(super) fn client(&self, peer: u64) -> Option<(String, Vec<String>)> {
        self.groups.read().client(peer, |group| &group.members)
    }

    pub(super) fn groups_of_peer(&self, peer: u64) -> Vec<String> {
        self.groups.read().of_peer.get(&peer).map_or_default(|groups| groups.iter().cloned().collect())
    }

    pub(super) fn silent_since(&self, limit_ms: i64) -> Vec<Arc<Peer>> {
        let groups = self.groups.read();
        let members = groups.by_name.values().flat_map(|group| group.members.values());
        members.filter(|member| member.last_update_ms < limit_ms).map(|member| member.peer.clone()).collect()
    }
}
