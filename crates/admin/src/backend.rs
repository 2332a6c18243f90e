//! The primitives that a backend provides: [`View`] reads facts, and [`Backend`] makes changes. Neither applies rules.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use rmq_lite_client::message::{NEW_TOPIC_QUEUES, NewMessage};
use rmq_lite_protocol::extension::progress::GroupCondition;
use rmq_lite_protocol::group_attributes::{LITE_BIND_TOPIC, LITE_SUB_MODEL, LITE_SUB_WILDCARD, as_changes};
use rmq_lite_protocol::message_type::{CLEANUP_POLICY, COMPACTION, LITE_EXPIRATION, MESSAGE_TYPE};
use rmq_lite_protocol::name::{AUTO_CREATE_TOPIC, is_system_group};
use rmq_lite_protocol::wire::body::group::SubscriptionGroupConfig;
use rmq_lite_protocol::wire::body::heartbeat::{ConsumeType, MessageModel};
use rmq_lite_protocol::wire::body::running::{ConsumeMessageDirectlyResult, ConsumerRunningInfo};
use rmq_lite_protocol::wire::body::topic::{TopicConfig, perm};
use rmq_lite_protocol::wire::header::send::SendMessageRequestHeader;
use rmq_lite_protocol::wire::header::topic::CreateTopicRequestHeader;
use rmq_lite_protocol::wire::message::{property, property_name};
use rmq_lite_text::CodedText;

use crate::model::{
    ClusterState, FirstPendingMessage, GroupMember, GroupSettings, LiteBinding, LiteModel, LiteTopics,
    LiteTopicsQuery, Membership, ResendRequest, TopicRequest,
};
use crate::problem::Problem;

/// The result of a primitive that may wait.
pub type Reply<'a, T> = BoxFuture<'a, Result<T, Problem>>;

/// A server's own broker, or a remote cluster. [`Admin`](crate::Admin) has checked each change against a [`View`] before it
/// calls the primitive. A change is durable when its reply resolves.
pub trait Backend: Send + Sync {
    /// Returns the present facts.
    fn view(&self, access: Access) -> Reply<'_, Arc<dyn View>>;
    /// Asks a backend that caches to keep this topic or group up to date.
    fn watch(&self, _name: &str) {}
    /// Returns the state of the server and its brokers.
    fn cluster_state(&self) -> Reply<'_, ClusterState>;
    /// Waits at most `wait` for a change after the position `since`, and returns the present position.
    fn position<'a>(&'a self, since: Option<&'a str>, wait: Duration) -> Reply<'a, Option<String>>;

    /// Sends [`TopicRequest::header`] to the masters that have the topic, or to all masters if it is new.
    fn put_topic<'a>(&'a self, topic: &'a str, request: &'a TopicRequest) -> Reply<'a, ()>;
    /// Deletes a topic and its route.
    fn delete_topic<'a>(&'a self, topic: &'a str) -> Reply<'a, ()>;
    /// Returns a page of the lite topics of a topic.
    fn lite_topics<'a>(&'a self, topic: &'a str, query: &'a LiteTopicsQuery) -> Reply<'a, LiteTopics>;

    /// Sends [`GroupSettings::request`] to the masters that have the group, or to all masters if it is new.
    fn put_group<'a>(&'a self, group: &'a str, settings: &'a GroupSettings) -> Reply<'a, ()>;
    /// Creates `target` with the settings of `source`, and with its offsets in these topics.
    fn copy_group<'a>(&'a self, source: &'a str, target: &'a str, topics: &'a [String]) -> Reply<'a, ()>;
    /// Deletes a group with its offsets.
    fn delete_group<'a>(&'a self, group: &'a str) -> Reply<'a, ()>;
    /// Returns the present bounds of each queue, and its offset at a time if one is given.
    fn seek<'a>(
        &'a self,
        topic: &'a str,
        queues: &'a [QueueState],
        time_ms: Option<i64>,
    ) -> Reply<'a, Vec<Seek>>;
    /// Sets a group's offset in each queue, also for consumers that are online.
    fn reset_offsets<'a>(
        &'a self,
        group: &'a str,
        topic: &'a str,
        offsets: &'a [(QueueState, i64)],
    ) -> Reply<'a, ()>;

    /// Requests a consumer's state from the consumer itself.
    fn running_info<'a>(&'a self, group: &'a str, client: &'a str) -> Reply<'a, ConsumerRunningInfo>;
    /// Delivers the message with this ID to one consumer.
    fn consume_directly<'a>(
        &'a self,
        group: &'a str,
        client: &'a str,
        id: &'a str,
    ) -> Reply<'a, ConsumeMessageDirectlyResult>;

    /// Counts a group's open dead letters by their original topic.
    fn count_origins<'a>(&'a self, group: &'a str) -> Reply<'a, OriginCounts>;
    /// Resends open dead letters.
    fn resend<'a>(&'a self, group: &'a str, request: ResendRequest) -> Reply<'a, ResendProgress>;
    /// Closes all open dead letters of a group, and returns their number.
    fn purge<'a>(&'a self, group: &'a str) -> Reply<'a, i64>;

    /// Rejects a kind of message that this backend does not send.
    fn check_message(&self, _message: &NewMessage) -> Result<(), Problem> {
        Ok(())
    }
    /// Sends one message, and returns its queue offset.
    fn send(&self, message: PreparedMessage) -> Reply<'_, Option<i64>>;
}

/// What a [`View`] is needed for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// A read that may be a second old.
    Cached,
    /// A read that must be up to date.
    Fresh,
    /// A change of topics, groups or offsets, which a slave rejects.
    Change,
}

/// Facts about topics and groups. Methods that read messages or progress may block. `None` means unknown, unless stated.
pub trait View: Send + Sync {
    /// Returns the names of all topics except provisional ones, sorted.
    fn topic_names(&self) -> Vec<String>;
    /// Returns a topic; `None` if there is none.
    fn topic(&self, topic: &str) -> Option<TopicState>;
    /// Returns the queues of a topic, sorted by broker and ID; none if there is no such topic.
    fn queues(&self, topic: &str) -> Vec<QueueState>;
    /// Visits the topics of [`View::topic_names`] with their queues. A backend may do that without a lookup for each.
    fn each_topic(&self, visit: &mut dyn FnMut(&str, &TopicState, &[QueueState])) {
        for name in self.topic_names() {
            if let Some(state) = self.topic(&name) {
                visit(&name, &state, &self.queues(&name));
            }
        }
    }
    /// Says whether a topic is known to have lite topics.
    fn has_lite_topics(&self, topic: &str) -> bool;
    /// Returns the store time of a queue's last message.
    fn last_stored_ms(&self, topic: &str, queue: &QueueState) -> Option<i64>;
    /// Returns the ID and store time of a message.
    fn message_at(&self, topic: &str, queue: &QueueState, offset: i64) -> Option<FirstPendingMessage>;
    /// Returns how many messages were stored in a topic since the start.
    fn stored_in(&self, topic: &str) -> Option<u64>;
    /// Returns how many messages of a topic were delivered since the start.
    fn delivered_from(&self, topic: &str) -> Option<u64>;
    /// Returns how many queues a message can be sent to, also if that creates the topic.
    fn writable_queues(&self, topic: &str) -> i32;
    /// Returns the born time for a message that is sent now.
    fn born_ms(&self) -> i64;

    /// Returns the names of all groups that are configured or online, sorted.
    fn group_names(&self) -> Vec<String>;
    /// Says whether a group is configured or online: anywhere, or on one broker.
    fn has_group(&self, group: &str, broker: Option<&str>) -> bool;
    /// Returns what the consumers of a group have registered; `None` if it is offline, or if they are unknown.
    fn online_group(&self, group: &str) -> Option<OnlineGroup>;
    /// Returns why it is unknown whether a group is online; `None` if that is known.
    #[doc(hidden)]
    fn why_consumers_unknown(&self, _group: &str) -> Option<CodedText> {
        None
    }
    /// Returns why the view lacks a broker: any, or one that may have `topic`. `None` if it lacks none.
    #[doc(hidden)]
    fn why_brokers_missing(&self, _topic: Option<&str>) -> Option<CodedText> {
        None
    }
    /// Returns the settings of a lite group; `None` for any other group.
    fn lite_binding(&self, group: &str) -> Option<LiteBinding>;
    /// Returns a lite group's lag in all of its lite topics.
    fn lite_lag(&self, group: &str) -> Option<i64>;
    /// Returns the consumers of a group.
    fn members(&self, group: &str) -> Vec<GroupMember>;
    /// Returns every consumer and then every producer, once for each of its groups.
    fn memberships(&self) -> Vec<Membership>;
    /// Returns the groups that subscribe to a topic, are bound to it or have committed offsets in it.
    fn readers(&self, topic: &str) -> BTreeSet<String>;
    /// Returns the topics in which a group has committed offsets; of a lite group its parent topic, and no lite topic.
    fn committed_topics(&self, group: &str) -> Vec<String>;
    /// Visits the same, some perhaps twice. `visit` must not use the view.
    fn each_committed_topic(&self, group: &str, visit: &mut dyn FnMut(&str)) {
        self.committed_topics(group).iter().for_each(|topic| visit(topic));
    }
    /// Returns for each topic those of [`View::group_names`] that read it and are not the system's, sorted, each with whether
    /// brokers keep its offsets.
    fn own_readers(&self, topics: &[&str]) -> Vec<Vec<(String, bool)>> {
        // One pass over the groups, instead of one for each topic.
        let index_by_name: foldhash::HashMap<&str, usize> = topics.iter().copied().zip(0..).collect();
        let mut readers = vec![Vec::new(); topics.len()];
        for group in self.group_names().into_iter().filter(|group| !is_system_group(group)) {
            let online = self.online_group(&group);
            let reader = (group, keeps_offsets(online.as_ref()));
            let subscribed =
                online.into_iter().flat_map(|online| online.subscriptions).map(|(topic, _)| topic);
            for topic in subscribed.chain(self.committed_topics(&reader.0)) {
                let known = index_by_name.get(&*topic).map(|at| &mut readers[*at]);
                if let Some(known) = known.filter(|known| known.last() != Some(&reader)) {
                    known.push(reader.clone());
                }
            }
        }
        readers
    }
    /// Returns a group's committed offset; `None` before its first commit.
    fn committed(&self, group: &str, topic: &str, queue: &QueueState) -> Option<i64>;
    /// Returns the lag as the broker counts it, with unacknowledged pops.
    fn counted_lag(&self, group: &str, topic: &str, queue: &QueueState) -> Option<CountedLag>;
    /// Returns the same for all queues of a topic, if the backend has a quicker way than to ask for each.
    fn counted_topic_lag(&self, _group: &str, _topic: &str) -> Option<i64> {
        None
    }
    /// Returns those of [`View::topic_names`] that begin with `prefix`.
    fn topic_names_with(&self, prefix: &str) -> Vec<String> {
        self.topic_names().into_iter().filter(|name| name.starts_with(prefix)).collect()
    }
    /// Counts the dead letters after the first open one that are known to be resent.
    fn resent_dead_letters(&self, _topic: &str, _queue: &QueueState) -> i64 {
        0
    }
    /// Returns the pending messages and the lags of each of these groups.
    fn counts(&self, groups: &[&str]) -> Vec<GroupCounts>;
    /// Visits the same with each group's index, in no order. `visit` may use the view.
    #[doc(hidden)]
    fn each_counts(&self, groups: &[&str], visit: &mut dyn FnMut(usize, GroupCounts)) {
        self.counts(groups).into_iter().enumerate().for_each(|(at, counts)| visit(at, counts));
    }
    /// Returns how many messages of the topics that it reads were delivered to a group since the start.
    fn delivered_to(&self, group: &str, topics: &[&str]) -> Option<u64>;
}

/// A topic on all brokers that have it.
pub struct TopicState {
    /// One for each broker; never empty.
    pub configs: Vec<Arc<TopicConfig>>,
    /// Whether it belongs to a broker.
    pub is_system: bool,
    /// Whether it was created by a route request and not used yet.
    pub is_provisional: bool,
}

/// A queue of a topic.
#[derive(Clone, Debug)]
pub struct QueueState {
    /// The name of its broker.
    pub broker: Arc<str>,
    /// Whether other brokers have the topic too.
    pub has_other_brokers: bool,
    /// Its ID on that broker.
    pub queue_id: i32,
    /// Whether it is among the topic's read queues.
    pub is_read_queue: bool,
    /// `None` until its broker has reported them.
    pub bounds: Option<Bounds>,
    /// The messages within the bounds that compaction has removed; 0 if its broker does not say.
    pub compacted_away: i64,
}

impl QueueState {
    /// Returns the name of its broker, if the queue ID alone is ambiguous.
    pub(crate) fn broker_name(&self) -> Option<String> {
        self.has_other_brokers.then(|| self.broker.to_string())
    }

    pub(crate) fn messages(&self) -> Option<i64> {
        self.bounds.map(|bounds| bounds.max - bounds.min - self.compacted_away)
    }
}

/// The offsets of a queue's messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The min offset.
    pub min: i64,
    /// The max offset, one past the last message.
    pub max: i64,
}

impl Bounds {
    /// Takes offsets as a broker reports them, which may be -1 for a queue that never had a message.
    pub fn new(min: i64, max: i64) -> Self {
        let max = max.max(0);
        Self { min: min.clamp(0, max), max }
    }

    /// Returns where a group continues: at its committed offset within the bounds, or else at the min offset.
    pub fn next(self, committed: Option<i64>) -> i64 {
        committed.unwrap_or(self.min).clamp(self.min, self.max)
    }
}

/// The result of [`Backend::seek`] for one queue.
pub struct Seek {
    /// The present bounds.
    pub bounds: Bounds,
    /// The first message that was stored at the requested time or later.
    pub at_time: Option<i64>,
}

/// What the consumers of a group have registered.
pub struct OnlineGroup {
    /// How many are connected.
    pub members: usize,
    /// Push, pull or POP.
    pub consume_type: ConsumeType,
    /// Clustering or broadcasting.
    pub message_model: MessageModel,
    /// Each topic with its filter, sorted.
    pub subscriptions: Vec<(String, String)>,
}

/// A group's lag in one queue.
pub struct CountedLag {
    /// Messages that are not consumed.
    pub messages: i64,
    /// The offset of the first of them.
    pub first: Option<i64>,
}

/// Says whether brokers keep a group's offsets; broadcasting consumers keep their own.
pub(crate) fn keeps_offsets(online: Option<&OnlineGroup>) -> bool {
    online.is_none_or(|online| online.message_model == MessageModel::Clustering)
}

/// A group's pending messages, and its lag by topic.
pub struct GroupCounts {
    /// `None` if a broker does not count them.
    pub pending: Option<PendingCounts>,
    /// Sorted by topic. A backend may leave out any; [`View::counted_topic_lag`] and [`View::counted_lag`] have them all.
    pub lags: Vec<TopicLag>,
}

/// The lag of a group in the queues of one topic.
pub struct TopicLag {
    /// The topic.
    pub config: Arc<TopicConfig>,
    /// Whether it is a system topic.
    pub is_system: bool,
    /// Messages that the group has not consumed.
    pub messages: i64,
}

/// The pending messages of a group.
#[derive(Clone, Copy, Debug, Default)]
pub struct PendingCounts {
    /// All of them, in the queues that the group has read from.
    pub messages: i64,
    /// Delivered, but neither committed nor acknowledged.
    pub in_flight: i64,
    /// Failed before, and can be consumed again now.
    pub retrying: i64,
    /// Failed before, and waiting for the next retry.
    pub delayed: i64,
    /// Whether the consumers make progress; `None` if a broker does not know.
    pub condition: Option<GroupCondition>,
}

/// The result of [`Backend::count_origins`].
pub struct OriginCounts {
    /// By topic; `None` for dead letters that do not name one.
    pub counts: BTreeMap<Option<String>, usize>,
    /// Whether the backend stopped at a limit.
    pub is_partial: bool,
}

/// The result of [`Backend::resend`].
pub struct ResendProgress {
    /// Dead letters that were resent.
    pub resent: usize,
    /// Dead letters that are still open.
    pub open: i64,
    /// The cursor of further matches.
    pub next: Option<String>,
    /// Why it stopped early, or was not saved.
    pub problem: Option<CodedText>,
}

/// A message as a producer sends it.
pub struct PreparedMessage {
    /// Its `queue_id` is an index among [`View::writable_queues`], or negative for any queue.
    pub header: SendMessageRequestHeader,
    /// The body.
    pub body: Bytes,
    /// Whether to commit or to roll back its transaction at once.
    pub commit: Option<bool>,
}

impl PreparedMessage {
    /// Returns the message ID.
    pub fn id(&self) -> String {
        let properties = self.header.properties.as_deref().unwrap_or_default();
        property(properties, property_name::UNIQ_KEY).unwrap_or_default().to_owned()
    }
}

impl TopicRequest {
    /// Returns the request for a broker on which the topic has the configuration `current`.
    pub fn header(&self, topic: &str, current: Option<&TopicConfig>) -> CreateTopicRequestHeader {
        let permission = |requested: Option<bool>, bit: i32| {
            let is_set = requested.unwrap_or_else(|| current.is_none_or(|current| current.perm & bit != 0));
            if is_set { bit } else { 0 }
        };
        let queues = self
            .queues
            .unwrap_or_else(|| current.map_or(NEW_TOPIC_QUEUES, |current| current.write_queue_nums));
        let message_type = self.message_type.map(|name| format!("{name:?}").to_uppercase());
        // The policy cannot be changed, not even to its present value.
        let compaction = (self.compacted == Some(true) && current.is_none()).then(|| COMPACTION.to_owned());
        let expiration = self.lite_expiration_minutes.map(|minutes| minutes.to_string());
        let attributes =
            [(MESSAGE_TYPE, message_type), (CLEANUP_POLICY, compaction), (LITE_EXPIRATION, expiration)];
        let attributes: Vec<_> =
            attributes.into_iter().filter_map(|(key, value)| Some(format!("+{key}={}", value?))).collect();
        CreateTopicRequestHeader {
            topic: topic.into(),
            default_topic: AUTO_CREATE_TOPIC.into(),
            read_queue_nums: current.map_or(queues, |current| current.read_queue_nums.max(queues)),
            write_queue_nums: queues,
            perm: current.map_or(0, |current| current.perm & !(perm::READ | perm::WRITE))
                | permission(self.readable, perm::READ)
                | permission(self.writable, perm::WRITE),
            topic_filter_type: current.map_or_default(|current| current.topic_filter_type).name().into(),
            topic_sys_flag: current.map(|current| current.topic_sys_flag),
            order: current.is_some_and(|current| current.order),
            attributes: (!attributes.is_empty()).then(|| attributes.join(",").into()),
            force: false,
        }
    }
}

impl GroupSettings {
    /// Returns the request for a broker on which the group has the configuration `current`. Its attributes are the changes, each
    /// with `+` or `-`.
    pub fn request(&self, group: &str, current: Option<&SubscriptionGroupConfig>) -> SubscriptionGroupConfig {
        let mut config = current.cloned().unwrap_or_else(|| SubscriptionGroupConfig::new(group));
        config.retry_max_times = self.retries.unwrap_or(config.retry_max_times);
        config.consume_enable = self.enabled.unwrap_or(config.consume_enable);
        config.consume_message_orderly = self.ordered.unwrap_or(config.consume_message_orderly);
        let stored = std::mem::take(&mut config.attributes);
        let mut change = |key: &str, value: Option<&str>| match value {
            Some(value) => drop(config.attributes.insert(format!("+{key}"), value.to_owned())),
            // Brokers refuse to remove an attribute that is not set.
            None if stored.contains_key(key) => {
                drop(config.attributes.insert(format!("-{key}"), String::new()));
            }
            None => {}
        };
        if let Some(topic) = self.bind_topic.as_deref() {
            change(LITE_BIND_TOPIC, Some(topic).filter(|topic| !topic.is_empty()));
        }
        if self.lite_model.is_some() || self.bind_topic.as_deref() == Some("") {
            change(LITE_SUB_MODEL, (self.lite_model == Some(LiteModel::Exclusive)).then_some("Exclusive"));
            change(LITE_SUB_WILDCARD, (self.lite_model == Some(LiteModel::Wildcard)).then_some("true"));
        }
        config
    }
}

/// Returns the request that creates `target` with the configuration of another group.
pub fn copy_request(source: &SubscriptionGroupConfig, target: &str) -> SubscriptionGroupConfig {
    let attributes = as_changes(&source.attributes);
    SubscriptionGroupConfig { group_name: target.to_owned(), attributes, ..source.clone() }
}
