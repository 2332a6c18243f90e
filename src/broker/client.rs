//! Clients that are connected: consumers and producers by group, and what each group subscribes to.
//!
//! Each heartbeat updates the memberships and subscriptions of its connection, and the members of a changed group are
//! notified at once. When a connection ends, its memberships and queue locks end with it. Mirrors
//! `ClientManageProcessor`, `ConsumerManager`, `ConsumerGroupInfo`, `ProducerManager` and
//! `DefaultConsumerIdsChangeListener`.

pub(crate) mod connections;
pub mod order_lock;
mod reads;
mod tags;
mod wish;

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;
use tokio::sync::futures::Notified;

use self::tags::MemberTags;
pub use self::wish::Wish;
use super::Broker;
use super::filter::{Filter, FilterError, is_tag};
use super::refusal::{
    client_body, filter_not_supported, group_without_members, needed_name, subscription_not_exist,
    subscription_parse_failed,
};
use crate::remoting::{Answer, Call, Peer, Protocol, Refusal};
use crate::wire::body::heartbeat::{
    CheckClientRequestBody, ConsumeFromWhere, ConsumeType, ConsumerData, GetConsumerListByGroupResponseBody,
    HeartbeatData, MessageModel, SubscriptionData,
};
use crate::wire::code::{LanguageCode, request, response};
use crate::wire::command::{Reply, Request};
use crate::wire::fastjson;
use crate::wire::fields::{NoHeader, shown};
use crate::wire::header::client::{
    GetConsumerListByGroupRequestHeader, NotifyConsumerIdsChangedRequestHeader, UnregisterClientRequestHeader,
};

/// Groups in one heartbeat; a request's work is bounded.
const HEARTBEAT_GROUPS_MAX: usize = 2_000;
/// Subscriptions in one heartbeat; in memory each takes many times its text.
const HEARTBEAT_SUBSCRIPTIONS_MAX: usize = 20_000;

/// Silence after which a client's connection counts as dead (`channelExpiredTimeout`).
const PRODUCER_EXPIRED_MS: i64 = 120_000;

/// Members that leave a group within this time have left together, because their process has ended.
const TOGETHER_MS: i64 = 10_000;
/// Groups that are remembered after their last member has left.
const FORMER_MAX: usize = 50;
/// Most members and subscriptions of a group that is remembered, and bytes of a subscription.
const FORMER_SIZE_MAX: (usize, usize) = (50, 1_024);

/// One connection of a client in one group.
#[derive(Clone, Debug)]
pub struct Member {
    /// The connection.
    pub peer: Arc<Peer>,
    /// The client's own name.
    pub client_id: String,
    /// Its language.
    pub language: LanguageCode,
    /// Its version, an ordinal of `MQVersion`.
    pub version: i32,
    /// When it was last heard of, milliseconds.
    pub last_update_ms: i64,
    /// When it was first heard of, milliseconds.
    pub since_ms: i64,
    /// What a consumer subscribes to; others of its group may say something else.
    pub wish: Option<Arc<Wish>>,
}

/// One topic that a group subscribes to.
#[derive(Clone, Debug)]
pub struct Subscription {
    /// What the client said.
    pub data: SubscriptionData,
    /// Its compiled filter, or why there is none: a heartbeat with a bad expression is taken, a pull is not.
    pub filter: Result<Arc<Filter>, FilterError>,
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
    /// Where a new group begins.
    pub consume_from_where: ConsumeFromWhere,
    /// The group as it was before its latest members left, and when the first of them did.
    before: Option<(i64, Arc<ConsumerGroup>)>,
    /// How many of `members` use the remoting protocol.
    remoting_members: usize,
    /// The tags that each of them subscribes to.
    tags: MemberTags,
}

/// The members that are left in a group after one has left it.
struct Remaining {
    members: usize,
    /// Whether another connection of the same client is among them.
    same_client: bool,
    told: Vec<Arc<Peer>>,
}

impl ConsumerGroup {
    /// Says whether any member uses the remoting protocol, in constant time.
    pub(crate) fn has_remoting_members(&self) -> bool {
        self.remoting_members > 0
    }

    /// Returns the members to notify of a change of the group, unless each has all queues anyway.
    fn told(&self) -> Vec<Arc<Peer>> {
        if self.message_model == MessageModel::Broadcasting || !self.has_remoting_members() {
            return Vec::new();
        }
        // The others ask for messages, not for queues.
        let by_remoting = self.members.values().filter(|member| member.peer.protocol() == Protocol::Remoting);
        by_remoting.map(|member| member.peer.clone()).collect()
    }

    /// Returns a wish as it is to be kept: the one of another member if that wants the same.
    fn shared(&self, wish: Wish) -> Arc<Wish> {
        let known = self.members.values().find_map(|member| member.wish.as_ref());
        known.filter(|known| ***known == wish).cloned().unwrap_or_else(|| Arc::new(wish))
    }

    /// Keeps a copy of the group for whoever looks back, before a member leaves it. Those that leave together are in one.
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
        let copy = Self {
            members: self.members.clone(),
            subscriptions: subscriptions.collect(),
            before: None,
            tags: MemberTags::default(),
            ..*self
        };
        self.before = Some((now_ms, Arc::new(copy)));
    }
}

/// Groups by name, and the groups of each connection, so that the end of a connection need not search them all.
struct Groups<G> {
    by_name: HashMap<String, G>,
    of_peer: HashMap<u64, HashSet<String>>,
}

impl<G> Default for Groups<G> {
    fn default() -> Self {
        Self { by_name: HashMap::new(), of_peer: HashMap::new() }
    }
}

impl<G> Groups<G> {
    /// Returns the name of the client at the other end of a connection, and its groups.
    fn client(
        &self,
        peer: u64,
        members: impl Fn(&G) -> &BTreeMap<u64, Member>,
    ) -> Option<(String, Vec<String>)> {
        let groups = self.of_peer.get(&peer)?;
        let member = groups.iter().find_map(|group| members(self.by_name.get(group)?).get(&peer))?;
        Some((member.client_id.clone(), groups.iter().cloned().collect()))
    }

    fn joined(&mut self, peer: u64, group: &str) {
        self.of_peer.entry(peer).or_default().insert(group.to_owned());
    }

    fn left(&mut self, peer: u64, group: &str) {
        if let Some(groups) = self.of_peer.get_mut(&peer) {
            groups.remove(group);
            if groups.is_empty() {
                self.of_peer.remove(&peer);
            }
        }
    }
}

/// Every consumer group that is online.
#[derive(Default)]
pub struct Consumers {
    groups: RwLock<Groups<ConsumerGroup>>,
    heard: Notify,
    /// Groups whose last member has left, as they were before, the latest last.
    former: Mutex<VecDeque<(String, Arc<ConsumerGroup>)>>,
}

impl Consumers {
    /// Resolves after the next heartbeat of any group.
    pub(crate) fn heard(&self) -> Notified<'_> {
        self.heard.notified()
    }

    /// Returns a copy of an online group.
    pub fn group(&self, group: &str) -> Option<ConsumerGroup> {
        self.groups.read().by_name.get(group).cloned()
    }

    /// Returns a group as it was before its members left together, if they have done so lately, or else as it is.
    pub(super) fn lately(&self, group: &str, now_ms: i64) -> Option<ConsumerGroup> {
        if let Some(online) = self.group(group) {
            let before = online.before.as_ref().filter(|(at_ms, _)| now_ms - at_ms <= TOGETHER_MS);
            return Some(before.map_or_else(|| online.clone(), |(_, before)| ConsumerGroup::clone(before)));
        }
        let former = self.former.lock();
        former.iter().find(|(name, _)| name == group).map(|(_, former)| ConsumerGroup::clone(former))
    }

    /// Looks at an online group without a copy. `look` is called under a lock and must take no other.
    pub(crate) fn with_group<R>(&self, group: &str, look: impl FnOnce(&ConsumerGroup) -> R) -> Option<R> {
        self.groups.read().by_name.get(group).map(look)
    }

    /// Returns the names of the online groups.
    pub fn names(&self) -> Vec<String> {
        self.groups.read().by_name.keys().cloned().collect()
    }

    /// Returns the names of the online groups whose members share the messages and take them as they come.
    pub fn eager(&self) -> Vec<String> {
        let groups = self.groups.read();
        let eager = |group: &ConsumerGroup| {
            group.consume_type != ConsumeType::ConsumeActively
                && group.message_model == MessageModel::Clustering
        };
        groups.by_name.iter().filter(|(_, group)| eager(group)).map(|(name, _)| name.clone()).collect()
    }

    /// Returns the online groups that subscribe to a topic.
    pub fn groups_of_topic(&self, topic: &str) -> Vec<String> {
        let groups = self.groups.read();
        let of_topic = groups.by_name.iter().filter(|(_, group)| group.subscriptions.contains_key(topic));
        of_topic.map(|(name, _)| name.clone()).collect()
    }

    /// Finds how a group filters a topic; refuses when the group is not online or does not subscribe to it.
    pub(crate) fn subscription(
        &self,
        group: &str,
        topic: &str,
    ) -> Result<(Subscription, MessageModel), Refusal> {
        self.with_subscription(group, topic, |found, message_model| (found.clone(), message_model))
    }

    /// Does the same without a copy. `look` is called under a lock and must take no other.
    pub(crate) fn with_subscription<R>(
        &self,
        group: &str,
        topic: &str,
        look: impl FnOnce(&Subscription, MessageModel) -> R,
    ) -> Result<R, Refusal> {
        self.find_subscription(group, topic, |group, found| look(found, group.message_model))
    }

    /// Does the same for the member at a connection. `look` also gets the tags that this member keeps: empty for all
    /// messages, `None` if the connection has sent no heartbeat.
    pub(crate) fn with_member_subscription<R>(
        &self,
        group: &str,
        topic: &str,
        peer: u64,
        look: impl FnOnce(&Subscription, MessageModel, Option<&str>) -> R,
    ) -> Result<R, Refusal> {
        self.find_subscription(group, topic, |group, found| {
            look(found, group.message_model, group.tags.of(peer, topic))
        })
    }

    fn find_subscription<R>(
        &self,
        group: &str,
        topic: &str,
        look: impl FnOnce(&ConsumerGroup, &Subscription) -> R,
    ) -> Result<R, Refusal> {
        let groups = self.groups.read();
        let group = groups.by_name.get(group).ok_or_else(group_without_members)?;
        let found = group.subscriptions.get(topic).ok_or_else(subscription_not_exist)?;
        Ok(look(group, found))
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

    /// Applies one heartbeat; returns whether the member is a new one, whether to notify the members, and the topics whose
    /// filter has changed.
    fn heartbeat(&self, mut member: Member, data: ConsumerData) -> (bool, bool, Vec<String>) {
        let wish = Wish::of(&data);
        let mut groups = self.groups.write();
        groups.joined(member.peer.id(), &data.group_name);
        let group = groups.by_name.entry(data.group_name).or_default();
        member.wish = wish.map(|wish| group.shared(wish));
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
        let mut altered = Vec::new();
        for data in data.subscription_data_set {
            let former = before.get(&data.topic);
            // Apache tells the members only of new topics; a 4.x client that changes an expression then waits up
            // to 20 s for its own next look.
            changed |= former.is_none_or(|former| former.data.sub_string != data.sub_string);
            let kept = former.filter(|former| former.data.sub_version >= data.sub_version);
            let subscription = kept.cloned().unwrap_or_else(|| {
                // The version changes whenever queues are reassigned, the expression hardly ever.
                let same = former.filter(|former| {
                    former.data.sub_string == data.sub_string
                        && former.data.expression_type == data.expression_type
                });
                let filter = same.map_or_else(
                    || Filter::compile(&data.expression_type, &data.sub_string).map(Arc::new),
                    |former| former.filter.clone(),
                );
                if same.is_none() && former.is_some() {
                    altered.push(data.topic.clone());
                }
                Subscription { filter, data: data.clone() }
            });
            group.subscriptions.insert(data.topic, subscription);
        }
        let changed = changed | before.keys().any(|topic| !group.subscriptions.contains_key(topic));
        drop(groups);
        self.heard.notify_waiters();
        (joined, changed, altered)
    }

    /// Takes a connection out of one group; returns its client id and who remains.
    fn leave(&self, group: &str, peer: u64, now_ms: i64) -> Option<(String, Remaining)> {
        let mut groups = self.groups.write();
        let found = groups.by_name.get_mut(group)?;
        if found.members.contains_key(&peer) {
            found.remember(now_ms);
        }
        let Member { client_id, peer: connection, .. } = found.members.remove(&peer)?;
        found.remoting_members -= usize::from(connection.protocol() == Protocol::Remoting);
        found.tags.remove(peer);
        let remaining = Remaining {
            members: found.members.len(),
            same_client: found.members.values().any(|other| other.client_id == client_id),
            told: found.told(),
        };
        let ended = if remaining.members == 0 { groups.by_name.remove(group) } else { None };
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
    fn told(&self, group: &str) -> Vec<Arc<Peer>> {
        self.groups.read().by_name.get(group).map(ConsumerGroup::told).unwrap_or_default()
    }

    fn groups_of_peer(&self, peer: u64) -> Vec<String> {
        self.groups
            .read()
            .of_peer
            .get(&peer)
            .map(|groups| groups.iter().cloned().collect())
            .unwrap_or_default()
    }

    fn silent_since(&self, limit_ms: i64) -> Vec<Arc<Peer>> {
        let groups = self.groups.read();
        let members = groups.by_name.values().flat_map(|group| group.members.values());
        members.filter(|member| member.last_update_ms < limit_ms).map(|member| member.peer.clone()).collect()
    }
}

impl Groups<BTreeMap<u64, Member>> {
    /// Takes a connection out of a group, and the group with its last member; says whether it was in there.
    fn take(&mut self, group: &str, peer: u64) -> bool {
        let Some(members) = self.by_name.get_mut(group) else { return false };
        let was_in = members.remove(&peer).is_some();
        if members.is_empty() {
            self.by_name.remove(group);
        }
        was_in
    }
}

/// Every producer group that is online.
#[derive(Default)]
pub struct Producers {
    groups: RwLock<Groups<BTreeMap<u64, Member>>>,
}

impl Producers {
    /// Keeps a member; says whether it is a new one.
    fn join(&self, group: &str, member: Member) -> bool {
        let mut groups = self.groups.write();
        groups.joined(member.peer.id(), group);
        if let Some(members) = groups.by_name.get_mut(group) {
            return members.insert(member.peer.id(), member).is_none();
        }
        groups.by_name.insert(group.to_owned(), BTreeMap::from([(member.peer.id(), member)]));
        true
    }

    /// Takes a connection out of one group; says whether it was in there.
    fn leave(&self, group: &str, peer: u64) -> bool {
        let mut groups = self.groups.write();
        groups.left(peer, group);
        groups.take(group, peer)
    }

    /// Takes a connection out of all groups; returns those that it was in.
    fn disconnected(&self, peer: u64) -> HashSet<String> {
        let mut groups = self.groups.write();
        let mut left = groups.of_peer.remove(&peer).unwrap_or_default();
        left.retain(|group| groups.take(group, peer));
        left
    }

    fn silent_since(&self, limit_ms: i64) -> Vec<Arc<Peer>> {
        let groups = self.groups.read();
        let members = groups.by_name.values().flat_map(BTreeMap::values);
        members.filter(|member| member.last_update_ms < limit_ms).map(|member| member.peer.clone()).collect()
    }

    /// Finds the latest connection of a client, whatever its groups.
    pub fn peer_of_client(&self, client_id: &str) -> Option<Arc<Peer>> {
        let groups = self.groups.read();
        let of_client = groups.by_name.values().flatten().filter(|(_, member)| member.client_id == client_id);
        let latest = of_client.filter(|(_, member)| !member.peer.is_closed()).max_by_key(|(id, _)| **id);
        latest.map(|(_, member)| member.peer.clone())
    }

    /// Returns the members of a group; empty when it is not online.
    pub fn members(&self, group: &str) -> Vec<Member> {
        let groups = self.groups.read();
        groups.by_name.get(group).map(|members| members.values().cloned().collect()).unwrap_or_default()
    }

    /// Returns every online group with its members.
    pub fn all(&self) -> Vec<(String, Vec<Member>)> {
        let groups = self.groups.read();
        groups
            .by_name
            .iter()
            .map(|(name, members)| (name.clone(), members.values().cloned().collect()))
            .collect()
    }
}

/// HEART_BEAT (34): keeps the caller's groups and subscriptions.
pub(super) fn heart_beat(broker: &Arc<Broker>, call: Call<NoHeader>) -> Answer {
    let data: HeartbeatData = client_body("a heartbeat", &call.body)?;
    heard(broker, &call.peer, call.language, call.version, data)?;
    // Version 2 of the heartbeat would have us remember subscriptions by hash; clients stay with version 1.
    Ok(Reply::success().field("IS_SUPPORT_HEART_BEAT_V2", false).field("IS_SUB_CHANGE", true))
}

/// Keeps a client's groups and subscriptions. The caller must not tell the broker that the peer is gone before this has
/// returned.
pub(crate) fn heard(
    broker: &Arc<Broker>,
    peer: &Arc<Peer>,
    language: LanguageCode,
    version: i32,
    data: HeartbeatData,
) -> Result<(), Refusal> {
    check_heartbeat(&data)?;
    let now_ms = broker.clock.liveness_ms();
    let member = Member {
        peer: peer.clone(),
        client_id: data.client_id,
        language,
        version,
        last_update_ms: now_ms,
        since_ms: now_ms,
        wish: None,
    };
    let keys = broker.keys();
    for consumer in data.consumer_data_set {
        if keys.reject_pull_consumer_enable && consumer.consume_type == ConsumeType::ConsumeActively {
            continue;
        }
        consumer_heartbeat(broker, &member, consumer);
    }
    // As on Apache: a broker without transactions never asks its producers anything, and only then need it not know them.
    let known = keys.enable_register_producer || !keys.reject_transaction_message;
    for producer in data.producer_data_set.into_iter().filter(|_| known) {
        if broker.producers.join(&producer.group_name, member.clone()) {
            tracing::debug!(group = producer.group_name, client = member.client_id, "a producer has come");
            let (now_ms, client) = (broker.clock.now_ms(), peer.address());
            broker.events.member(now_ms, &producer.group_name, true, true, client);
            broker.producer_joined(&producer.group_name);
        }
    }
    Ok(())
}

/// Refuses a heartbeat that lacks a name or would fill the tables, before any of it is applied.
fn check_heartbeat(data: &HeartbeatData) -> Result<(), Refusal> {
    needed_name("clientID", &data.client_id)?;
    let groups = data.consumer_data_set.len() + data.producer_data_set.len();
    let subscriptions = data.consumer_data_set.iter().map(|consumer| consumer.subscription_data_set.len());
    for (count, max, what) in [
        (groups, HEARTBEAT_GROUPS_MAX, "groups"),
        (subscriptions.sum(), HEARTBEAT_SUBSCRIPTIONS_MAX, "subscriptions"),
    ] {
        if count > max {
            let remark = format!("the heartbeat names {count} {what}, at most {max} are allowed");
            return Err(Refusal::new(response::INVALID_PARAMETER, remark));
        }
    }
    for consumer in &data.consumer_data_set {
        needed_name("groupName", &consumer.group_name)?;
        for subscription in &consumer.subscription_data_set {
            needed_name("topic", &subscription.topic)?;
        }
    }
    data.producer_data_set.iter().try_for_each(|producer| needed_name("groupName", &producer.group_name))
}

fn consumer_heartbeat(broker: &Arc<Broker>, member: &Member, data: ConsumerData) {
    let group = data.group_name.clone();
    // An unknown group that may not be created is skipped silently, as on Apache.
    let Some(config) = broker.groups.get_or_create(&group, broker.keys().auto_create_subscription_group)
    else {
        return;
    };
    broker.retry_topic(&group, config.retry_queue_nums);
    for subscription in &data.subscription_data_set {
        broker.topics.confirm(&subscription.topic);
    }
    let now_ms = broker.clock.now_ms();
    if broker.consumer_filters.heartbeat(&group, &data.subscription_data_set, now_ms) {
        broker.saving.soon();
    }
    let topics: Vec<String> = data.subscription_data_set.iter().map(|it| it.topic.clone()).collect();
    let (joined, changed, altered) = broker.consumers.heartbeat(member.clone(), data);
    if joined {
        broker.events.member(now_ms, &group, true, false, member.peer.address());
    }
    if changed {
        tracing::debug!(
            group,
            client = member.client_id,
            ?topics,
            "members or subscriptions of a group changed"
        );
    }
    // A client that stops subscribing to a topic does not unlock its queues; their next owner would wait for a minute.
    broker.locks.release_others(&group, &member.client_id, &topics);
    for topic in altered {
        // A pull that is held with the former expression would skip messages that the new one matches.
        broker.hold.wake_topic(&topic);
    }
    if changed && config.notify_consumer_ids_changed_enable {
        notify_members(&group, &broker.consumers.told(&group));
    }
}

/// Tells the members of a group that its membership or subscriptions changed (NOTIFY_CONSUMER_IDS_CHANGED, 40).
fn notify_members(group: &str, members: &[Arc<Peer>]) {
    let header = NotifyConsumerIdsChangedRequestHeader { consumer_group: group.into() };
    let request = Request::new(request::NOTIFY_CONSUMER_IDS_CHANGED, &header);
    for member in members {
        member.oneway(request.clone());
    }
}

/// UNREGISTER_CLIENT (35): takes the caller's connection out of its groups.
pub(super) fn unregister_client(broker: &Arc<Broker>, call: Call<UnregisterClientRequestHeader>) -> Answer {
    let UnregisterClientRequestHeader { producer_group, consumer_group, .. } = &call.header;
    leave(broker, &call.peer, producer_group.as_deref(), consumer_group.as_deref());
    Ok(Reply::success())
}

/// Takes a client out of a producer group, a consumer group, or both.
pub(crate) fn leave(
    broker: &Broker,
    peer: &Arc<Peer>,
    producer_group: Option<&str>,
    consumer_group: Option<&str>,
) {
    if let Some(group) = producer_group {
        if broker.producers.leave(group, peer.id()) {
            broker.events.member(broker.clock.now_ms(), group, false, true, peer.address());
        }
        broker.producer_left(group, peer);
    }
    if let Some(group) = consumer_group {
        broker.consumer_left(group, peer);
    }
}

/// GET_CONSUMER_LIST_BY_GROUP (38): the client ids among which members share the queues.
pub(super) fn get_consumer_list_by_group(
    broker: &Arc<Broker>,
    call: Call<GetConsumerListByGroupRequestHeader>,
) -> Answer {
    let group = &call.header.consumer_group;
    let ids: Vec<String> = broker
        .consumers
        .group(group)
        .map(|found| found.members.into_values().map(|member| member.client_id).collect())
        .unwrap_or_default();
    if ids.is_empty() {
        return Err(Refusal::new(
            response::SYSTEM_ERROR,
            format!("no consumer for this group, {}", shown(group)),
        ));
    }
    let body = GetConsumerListByGroupResponseBody { consumer_id_list: ids };
    Ok(Reply::success().body(fastjson::to_string(&body)))
}

/// CHECK_CLIENT_CONFIG (46): says before a consumer starts whether its expression can be served.
pub(super) fn check_client_config(broker: &Arc<Broker>, call: Call<NoHeader>) -> Answer {
    let body: CheckClientRequestBody = client_body("a client configuration", &call.body)?;
    let SubscriptionData { expression_type, sub_string, .. } = body.subscription_data;
    if !is_tag(&expression_type) {
        if !broker.keys().enable_property_filter {
            return Err(filter_not_supported(&expression_type));
        }
        broker.filter_cache.compile(&expression_type, &sub_string).map_err(subscription_parse_failed)?;
    }
    Ok(Reply::success())
}

impl Broker {
    /// Returns the name of the client at the other end of a connection, and its groups, once it has sent a heartbeat.
    pub(super) fn client_of(&self, peer: &Peer) -> Option<(String, Vec<String>)> {
        let consumer = self.consumers.groups.read().client(peer.id(), |group| &group.members);
        let producer = self.producers.groups.read().client(peer.id(), |members| members);
        match (consumer, producer) {
            (Some((client, groups)), Some((_, others))) => Some((client, [groups, others].concat())),
            (consumer, producer) => consumer.or(producer),
        }
    }

    /// Takes an ended connection off every table.
    pub(super) fn client_gone(&self, peer: &Arc<Peer>) {
        for group in self.producers.disconnected(peer.id()) {
            self.events.member(self.clock.now_ms(), &group, false, true, peer.address());
        }
        for group in self.consumers.groups_of_peer(peer.id()) {
            self.consumer_left(&group, peer);
        }
    }

    fn consumer_left(&self, group: &str, peer: &Arc<Peer>) {
        let now_ms = self.clock.liveness_ms();
        let Some((client, remaining)) = self.consumers.leave(group, peer.id(), now_ms) else { return };
        tracing::debug!(group, client, members = remaining.members, "a member has left its group");
        self.events.member(self.clock.now_ms(), group, false, false, peer.address());
        if remaining.members == 0 && self.consumer_filters.group_gone(group, self.clock.now_ms()) {
            self.saving.soon();
        }
        if !remaining.same_client {
            // Apache keeps a crashed consumer's locks for up to a minute, in which no other member can consume its
            // queues.
            self.locks.release_client(group, &client);
        }
        let tell = self.groups.get(group).is_none_or(|config| config.notify_consumer_ids_changed_enable);
        if tell {
            notify_members(group, &remaining.told);
        }
    }

    /// Notifies the members of a group, which then check at once which queues they have and how they get messages;
    /// returns how many there are.
    pub(crate) fn tell_all(&self, group: &str) -> usize {
        let told = self.consumers.told(group);
        notify_members(group, &told);
        told.len()
    }

    /// Notifies the other members of a group, which then check at once which queues they can have.
    pub(super) fn tell_others(&self, group: &str, but: &Arc<Peer>) {
        let mut told = self.consumers.told(group);
        told.retain(|peer| peer != but);
        notify_members(group, &told);
    }

    /// Closes connections of clients that have not been heard of for too long.
    pub(super) fn close_silent_clients(&self) {
        let now_ms = self.clock.liveness_ms();
        let mut silent = self.consumers.silent_since(now_ms - self.keys().channel_expired_timeout);
        silent.extend(self.producers.silent_since(now_ms - PRODUCER_EXPIRED_MS));
        for peer in silent {
            tracing::info!(peer = %peer.address(), "closing the connection of a client without heartbeats");
            self.client_gone(&peer);
            peer.close();
        }
    }
}
