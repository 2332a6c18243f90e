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
use smallvec::SmallVec;

use crate::broker::Broker;
use crate::broker::client::Member;
use crate::broker::lag::InvisibleMessages;
use crate::broker::name::{INNER_PRODUCERS, is_system_group};
use crate::broker::offset::Position;
use crate::broker::outstanding::Outstanding;
use crate::broker::pop::order::GroupQueue;
use crate::broker::topic::ListedTopic;
use crate::collect::CollectTree as _;
use crate::os;
use crate::remoting::Protocol;
use crate::store::{QueueBounds, QueueOffset};
use crate::wire::body::topic::TopicConfig;
use crate::wire::code::version_name;
use crate::wire::message::MessageRecord;

const PREFETCHED_TOPICS: usize = 16;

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
    fn empty_queue(&self, queue_id: i32) -> QueueState {
        let broker = self.name.clone();
        QueueState {
            broker,
            has_other_brokers: false,
            queue_id,
            is_read_queue: false,
            bounds: None,
            compacted_away: 0,
        }
    }

    fn queues_of(&self, config: &TopicConfig) -> impl Iterator<Item = QueueState> {
        (0..).zip(self.broker.topic_bounds(config)).map(|(queue_id, bounds)| {
            let mut queue = self.empty_queue(queue_id);
            fill(&mut queue, config, bounds);
            queue
        })
    }

    /// Prefetches what the rows of these topics need, so that their cache misses overlap.
    fn prefetch(&self, topics: &[ListedTopic]) {
        topics.iter().map(|topic| &*topic.config).for_each(os::prefetch);
        let names: SmallVec<[&str; PREFETCHED_TOPICS]> = topics.iter().map(ListedTopic::name).collect();
        names.iter().copied().for_each(os::prefetch);
        self.broker.store.prefetch_bounds(&names);
        self.broker.stats.prefetch(&names);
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

fn fill(queue: &mut QueueState, config: &TopicConfig, QueueBounds { min, max, compacted }: QueueBounds) {
    queue.is_read_queue = queue.queue_id < config.read_queue_nums;
    (queue.bounds, queue.compacted_away) = (Some(Bounds { min, max }), compacted);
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
        self.broker.topics.get(topic).map_or_default(|config| self.queues_of(&config).collect())
    }

    fn each_topic(&self, visit: &mut dyn FnMut(&str, &TopicState, &[QueueState])) {
        let mut state = TopicState { configs: Vec::new(), is_system: false, is_provisional: false };
        // Reused from topic to topic, because each state counts a reference to the broker's name.
        let mut queues: Vec<QueueState> = Vec::new();
        let sorted = self.broker.topics.sorted();
        let batches = sorted.all().chunks(PREFETCHED_TOPICS).inspect(|batch| self.prefetch(batch));
        for config in batches.flatten().map(|topic| topic.config.clone()) {
            let bounds = self.broker.topic_bounds(&config);
            queues.extend((queues.len()..bounds.len()).map(|queue_id| self.empty_queue(queue_id as i32)));
            queues.iter_mut().zip(&bounds).for_each(|(queue, bounds)| fill(queue, &config, *bounds));
            state.is_system = self.broker.topics.is_system(&config.topic_name);
            state.configs.push(config);
            visit(&state.configs[0].topic_name, &state, &queues[..bounds.len()]);
            state.configs.clear();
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
        Some(self.broker.stats.stored_in(topic))
    }

    fn delivered_from(&self, topic: &str) -> Option<u64> {
        let stats = self.broker.stats.find_topic(topic);
        Some(stats.map_or(0, |stats| stats.delivered().0))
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
            subscriptions: online.filters(),
        })
    }

    fn lite_binding(&self, group: &str) -> Option<LiteBinding> {
        self.broker.groups.with(group, LiteBinding::of)?
    }

    fn lite_lag(&self, group: &str) -> Option<i64> {
        let read = || self.broker.lite_group(group).map(|lite| lite.lag);
        *self.lite_lags.lock().entry(group.to_owned()).or_insert_with(read)
    }

    fn members(&self, group: &str) -> Vec<GroupMember> {
        let reads = std::cell::LazyCell::new(|| self.broker.reads_of(group));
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

    fn each_committed_topic(&self, group: &str, visit: &mut dyn FnMut(&str)) {
        self.broker.each_committed_topic(group, visit);
    }

    fn own_readers(&self, topics: &[&str]) -> Vec<Vec<(String, bool)>> {
        let broker = &self.broker;
        let readers = |topic: &&str| {
            let mut groups: Vec<String> = broker.groups_of_topic(topic).collect();
            groups.sort_unstable();
            groups.dedup();
            groups.retain(|group| !is_system_group(group) && broker.knows_group(group));
            let with_offsets = |group: String| {
                let has_offsets = broker.keeps_offsets_of(&group);
                (group, has_offsets)
            };
            groups.into_iter().map(with_offsets).collect()
        };
        topics.iter().map(readers).collect()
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
        let mut all: Vec<_> =
            groups.iter().map(|_| GroupCounts { pending: None, lags: Vec::new() }).collect();
        self.each_counts(groups, &mut |at, counts| all[at] = counts);
        all
    }

    fn each_counts(&self, groups: &[&str], visit: &mut dyn FnMut(usize, GroupCounts)) {
        let condition_of = self.broker.condition_reader();
        self.broker.each_outstanding(groups, &mut |at, outstanding, lags| {
            let Outstanding { messages, in_flight, retrying, delayed } = outstanding;
            let pending =
                PendingCounts { messages, in_flight, retrying, delayed, condition: condition_of(groups[at]) };
            visit(at, GroupCounts { pending: Some(pending), lags });
        });
    }

    fn delivered_to(&self, group: &str, topics: &[&str]) -> Option<u64> {
        Some(self.broker.stats.delivered_to(group, topics))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::broker::tests::kit::Kit;
    use crate::wire::code::request;

    #[tokio::test]
    async fn own_readers_subscribe_or_have_offsets() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        for (group, topic) in [("both", "T"), ("moved", "U"), ("online", "T"), ("CID_RMQ_SYS_own", "T")] {
            client.join("c", group, topic).await;
        }
        for group in ["both", "moved", "deleted"] {
            kit.broker.offsets.commit(group, "T", 0, QueueOffset(1));
        }
        let readers = kit.broker.clone().admin_view().own_readers(&["T", "unread", "U"]);
        let with_offsets =
            |groups: &[&str]| groups.iter().map(|it| ((*it).to_owned(), true)).collect::<Vec<_>>();
        assert_eq!(readers, [with_offsets(&["both", "moved", "online"]), vec![], with_offsets(&["moved"])]);
    }

    /// Finished groups are counted a second time, after the others.
    #[tokio::test]
    async fn counts_keep_the_order_of_their_groups() {
        let kit = Kit::start(&[]).await;
        for (topic, queues) in [("T", 3), ("U", 1)] {
            kit.update_topic(TopicConfig::new(topic, queues, 6));
            kit.put(topic, queues - 1, &["1", "2", "3"], "");
        }
        kit.broker.all_dispatched().await;
        for (group, in_t, in_u) in [("a", 3, 3), ("b", 1, 2), ("c", 3, 3), ("d", 3, 0)] {
            kit.broker.offsets.commit(group, "T", 2, QueueOffset(in_t));
            kit.broker.offsets.commit(group, "U", 0, QueueOffset(in_u));
        }
        let counts = kit.broker.clone().admin_view().counts(&["a", "b", "c", "d"]);
        let lags = |counts: &GroupCounts| counts.lags.iter().map(|lag| lag.messages).collect::<Vec<_>>();
        assert_eq!(counts.iter().map(lags).collect::<Vec<_>>(), [[0, 0], [2, 1], [0, 0], [0, 3]]);
    }

    #[tokio::test]
    async fn subscriptions_follow_the_latest_heartbeat() {
        let kit = Kit::start(&[]).await;
        let (mut client, view) = (kit.client().await, kit.broker.clone().admin_view());
        let heartbeats: [&[_]; 4] =
            [&[("T", "*")], &[("T", "*"), ("U", "a")], &[("T", "*"), ("U", "b")], &[("U", "b")]];
        for (version, filters) in (1..).zip(heartbeats) {
            let data = |(topic, filter): &(&str, &str)| json!({"topic": topic, "subString": filter, "subVersion": version});
            let group = json!({"groupName": "g", "subscriptionDataSet": filters.iter().map(data).collect::<Vec<_>>()});
            let body = json!({"clientID": "c", "consumerDataSet": [group]}).to_string();
            assert_eq!(client.call(request::HEART_BEAT, &[], body).await.code, 0);
            assert_eq!(json!(view.online_group("g").unwrap().subscriptions), json!(filters));
        }
    }

    #[tokio::test]
    async fn each_topic_has_only_its_own_queues() {
        let kit = Kit::start(&[]).await;
        for (topic, queues, readable) in [("A", 4, 2), ("B", 1, 1), ("C", 4, 4)] {
            kit.update_topic(TopicConfig { read_queue_nums: readable, ..TopicConfig::new(topic, queues, 6) });
        }
        kit.put("A", 3, &["1", "2"], "");
        kit.put("B", 0, &["1"], "");
        kit.broker.all_dispatched().await;
        let (view, mut messages) = (kit.broker.clone().admin_view(), Vec::new());
        view.each_topic(&mut |topic, _, queues| {
            assert_eq!(format!("{queues:?}"), format!("{:?}", view.queues(topic)), "{topic}");
            if topic.len() == 1 && topic != kit.broker.name() {
                messages.push(queues.iter().map(|queue| queue.bounds.unwrap().max).collect::<Vec<_>>());
            }
        });
        assert_eq!(messages, [vec![0, 0, 0, 2], vec![1], vec![0; 4]]);
    }
}
