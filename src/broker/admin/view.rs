//! The broker's facts, as the rules of the admin interface read them.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use rmq_lite_admin::backend::{
    Bounds, CountedLag, GroupCounts, OnlineGroup, PendingCounts, QueueState, TopicState, View,
};
use rmq_lite_admin::model::{
    Client, ClientProtocol, ClientRole, FirstPendingMessage, GroupMember, LiteBinding, Membership,
};
use rmq_lite_client::message::NEW_TOPIC_QUEUES;

use crate::broker::Broker;
use crate::broker::client::Member;
use crate::broker::lag::{InvisibleMessages, filters_of};
use crate::broker::name::INNER_PRODUCERS;
use crate::broker::offset::Position;
use crate::broker::outstanding::Outstanding;
use crate::broker::pop::order::GroupQueue;
use crate::collect::CollectTree as _;
use crate::remoting::Protocol;
use crate::store::{QueueBounds, QueueOffset};
use crate::wire::body::heartbeat::MessageModel;
use crate::wire::body::topic::TopicConfig;
use crate::wire::code::version_name;
use crate::wire::message::MessageRecord;

/// Reads the live tables, except for popped messages and the lag of lite groups, which are expensive to collect and so are read once.
struct BrokerView {
    broker: Arc<Broker>,
    name: Arc<str>,
    popped: OnceLock<InvisibleMessages>,
    lite_lags: Mutex<HashMap<String, Option<i64>>>,
}

impl Broker {
    /// Returns a view for one request.
    pub(crate) fn admin_view(self: Arc<Self>) -> Arc<dyn View> {
        Arc::new(BrokerView {
            name: self.name().into(),
            broker: self,
            popped: OnceLock::new(),
            lite_lags: Mutex::default(),
        })
    }
}

impl BrokerView {
    fn queues_of(&self, config: &TopicConfig) -> impl Iterator<Item = QueueState> {
        let queue = |(queue_id, QueueBounds { min, max, compacted })| QueueState {
            broker: self.name.clone(),
            has_other_brokers: false,
            queue_id,
            is_read_queue: queue_id < config.read_queue_nums,
            bounds: Some(Bounds { min, max }),
            compacted_away: compacted,
        };
        (0..).zip(self.broker.topic_bounds(config)).map(queue)
    }

    fn popped(&self) -> &InvisibleMessages {
        self.popped.get_or_init(|| self.broker.popped())
    }

    fn consumers(&self, group: &str) -> impl Iterator<Item = Member> + use<> {
        self.broker.consumers.group(group).into_iter().flat_map(|online| online.members.into_values())
    }

    fn client(&self, member: &Member) -> Client {
        let clock = &self.broker.clock;
        let is_grpc = member.peer.protocol() == Protocol::Grpc;
        Client {
            client_id: member.client_id.clone(),
            address: member.peer.address().to_string(),
            language: member.language.name().to_owned(),
            version: version_name(member.version),
            protocol: Some(if is_grpc { ClientProtocol::Grpc } else { ClientProtocol::Remoting }),
            last_heard_ms: Some(clock.unskewed_ms_of_liveness(member.last_update_ms) + clock.skew_ms()),
        }
    }
}

impl View for BrokerView {
    fn topic_names(&self) -> Vec<String> {
        self.broker.topics.all().iter().map(|config| config.topic_name.clone()).collect()
    }

    fn topic(&self, topic: &str) -> Option<TopicState> {
        let topics = &self.broker.topics;
        Some(TopicState {
            configs: vec![topics.get(topic)?],
            is_system: topics.is_system(topic),
            is_provisional: topics.is_provisional(topic),
        })
    }

    fn queues(&self, topic: &str) -> Vec<QueueState> {
        self.broker.topics.get(topic).map(|config| self.queues_of(&config).collect()).unwrap_or_default()
    }

    fn each_topic(&self, visit: &mut dyn FnMut(&str, &TopicState, &[QueueState])) {
        let mut state = TopicState { configs: Vec::new(), is_system: false, is_provisional: false };
        let mut queues = Vec::new();
        for config in self.broker.topics.all() {
            queues.extend(self.queues_of(&config));
            state.is_system = self.broker.topics.is_system(&config.topic_name);
            state.configs.push(config);
            visit(&state.configs[0].topic_name, &state, &queues);
            state.configs.clear();
            queues.clear();
        }
    }

    fn has_lite_topics(&self, topic: &str) -> bool {
        self.broker.has_lite_topics(topic)
    }

    fn last_stored_ms(&self, topic: &str, queue: &QueueState) -> Option<i64> {
        self.broker.last_stored_ms(topic, queue.queue_id, QueueOffset(queue.bounds?.max))
    }

    fn message_at(&self, topic: &str, queue: &QueueState, offset: i64) -> Option<FirstPendingMessage> {
        let entry = self.broker.store.queue_entries(topic, queue.queue_id, QueueOffset(offset), 1).pop()?;
        let bytes = self.broker.store.read_record(entry.physical_offset).ok()??;
        let record = MessageRecord::decode(&bytes).ok()?;
        Some(FirstPendingMessage { id: record.message_id(), stored_ms: record.store_timestamp })
    }

    fn stored_in(&self, topic: &str) -> Option<u64> {
        Some(self.broker.stats.find_topic(topic).map_or(0, |stats| stats.stored().0))
    }

    fn delivered_from(&self, topic: &str) -> Option<u64> {
        let stats = self.broker.stats.find_topic(topic);
        Some(stats.map_or(0, |stats| stats.groups().values().map(|group| group.handed_out().0).sum()))
    }

    fn writable_queues(&self, topic: &str) -> i32 {
        self.broker.topics.get(topic).map_or(NEW_TOPIC_QUEUES, |config| config.write_queue_nums)
    }

    fn born_ms(&self) -> i64 {
        self.broker.clock.unskewed_ms()
    }

    fn group_names(&self) -> Vec<String> {
        self.broker.sorted_group_names()
    }

    fn has_group(&self, group: &str, _: Option<&str>) -> bool {
        self.broker.knows_group(group)
    }

    fn online_group(&self, group: &str) -> Option<OnlineGroup> {
        self.broker.consumers.with_group(group, |online| OnlineGroup {
            members: online.members.len(),
            consume_type: online.consume_type,
            message_model: online.message_model,
            subscriptions: filters_of(online),
        })
    }

    fn lite_binding(&self, group: &str) -> Option<LiteBinding> {
        LiteBinding::of(&*self.broker.groups.get(group)?)
    }

    fn lite_lag(&self, group: &str) -> Option<i64> {
        let read = || self.broker.lite_group(group).map(|lite| lite.lag);
        *self.lite_lags.lock().entry(group.to_owned()).or_insert_with(read)
    }

    fn members(&self, group: &str) -> Vec<GroupMember> {
        let reads = self.broker.reads_of(group);
        let describe = |member: Member| {
            let reads = reads.get(&member.peer.address()).cloned().unwrap_or_default();
            GroupMember {
                client: self.client(&member),
                pops: Some(reads.pops || member.peer.protocol() == Protocol::Grpc),
                subscriptions: member.wish.map(|summary| summary.subscriptions.clone()),
                last_read: Some(reads.queues),
            }
        };
        self.consumers(group).map(describe).collect()
    }

    fn memberships(&self) -> Vec<Membership> {
        let membership = |member: Member, group: &String, role| Membership {
            client: self.client(&member),
            group: group.clone(),
            role,
        };
        let mut all = Vec::new();
        for group in self.broker.consumers.names() {
            all.extend(self.consumers(&group).map(|member| membership(member, &group, ClientRole::Consumer)));
        }
        // Consumers use the inner group to send messages back.
        for (group, members) in
            self.broker.producers.all().into_iter().filter(|(group, _)| group != INNER_PRODUCERS)
        {
            all.extend(members.into_iter().map(|member| membership(member, &group, ClientRole::Producer)));
        }
        all
    }

    fn readers(&self, topic: &str) -> BTreeSet<String> {
        self.broker.groups_of_topic(topic).collect_tree()
    }

    fn committed_topics(&self, group: &str) -> Vec<String> {
        self.broker.committed_topics(group)
    }

    fn each_topic_of(&self, group: &str, visit: &mut dyn FnMut(&str, bool)) {
        let has_offsets = self.broker.consumers.with_group(group, |online| {
            let has_offsets = online.message_model == MessageModel::Clustering;
            online.subscriptions.keys().for_each(|topic| visit(topic, has_offsets));
            has_offsets
        });
        let mut visit = |topic: &str| visit(topic, has_offsets.unwrap_or(true));
        self.broker.offsets.each_topic_of_group(group, &mut visit);
        self.broker.parent_topic_of(group).as_deref().into_iter().for_each(visit);
    }

    fn committed(&self, group: &str, topic: &str, queue: &QueueState) -> Option<i64> {
        self.broker.offsets.query(group, topic, queue.queue_id).map(|offset| offset.0)
    }

    fn counted_lag(&self, group: &str, topic: &str, queue: &QueueState) -> Option<CountedLag> {
        let (Bounds { min, max }, queue_id, offsets) = (queue.bounds?, queue.queue_id, &self.broker.offsets);
        let position = Position {
            begun: offsets.begun(group, topic, queue_id).map(|offset| offset.0),
            pulled: offsets.last_pulled(group, topic, queue_id).map(|offset| offset.0),
        };
        let bounds = QueueBounds { min, max, compacted: queue.compacted_away };
        let queue = GroupQueue { topic, group, queue_id };
        let lag = self.broker.lag_in_queue(self.popped(), queue, bounds, position.or_from(min));
        Some(CountedLag { messages: lag.messages, first: lag.first })
    }

    fn counted_topic_lag(&self, group: &str, topic: &str) -> Option<i64> {
        let bounds = self.broker.topics.get(topic).map(|config| self.broker.topic_bounds(&config));
        let bounds = bounds.unwrap_or_default();
        Some(self.broker.lags_within(self.popped(), group, topic, &bounds).map(|lag| lag.messages).sum())
    }

    fn topic_names_with(&self, prefix: &str) -> Vec<String> {
        self.broker.topics.names_with(prefix)
    }

    fn resent_dead_letters(&self, topic: &str, queue: &QueueState) -> i64 {
        self.broker.count_resent(topic, queue.queue_id, 0)
    }

    fn counts(&self, groups: &[&str]) -> Vec<GroupCounts> {
        let counts =
            |((Outstanding { messages, in_flight, retrying, delayed }, lags), condition)| GroupCounts {
                pending: Some(PendingCounts { messages, in_flight, retrying, delayed, condition }),
                lags,
            };
        let outstanding = self.broker.outstanding_with_lags(groups);
        outstanding.into_iter().zip(self.broker.group_conditions(groups)).map(counts).collect()
    }

    fn delivered_to(&self, group: &str, topics: &[&str]) -> Option<u64> {
        let stats = topics.iter().filter_map(|topic| self.broker.stats.known_group(group, topic));
        Some(stats.map(|stats| stats.handed_out().0).sum())
    }
}
