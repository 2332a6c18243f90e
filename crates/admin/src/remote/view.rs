//! The facts of a [`ClusterSnapshot`], as the rules read them.

use std::collections::BTreeSet;

use rmq_lite_client::message::NEW_TOPIC_QUEUES;
use rmq_lite_protocol::extension::progress::{GroupCondition, GroupProgress};
use rmq_lite_protocol::group_attributes::lite_bind_topic;
use rmq_lite_protocol::message_type::is_lmq;
use rmq_lite_protocol::name::{is_apache_internal_topic, is_system_topic, own_topics};
use rmq_lite_protocol::wire::body::connection::Connection;
use rmq_lite_protocol::wire::body::topic::perm;
use rmq_lite_protocol::wire::code::version_name;
use rmq_lite_system::clock::Clock;
use rmq_lite_text::CodedText;

use super::snapshot::{BrokerSnapshot, ClusterSnapshot};
use crate::backend::{
    Bounds, CountedLag, GroupCounts, OnlineGroup, PendingCounts, QueueState, TopicState, View,
};
use crate::model::{Client, ClientRole, FirstPendingMessage, GroupMember, LiteBinding, Membership};

impl ClusterSnapshot {
    /// Returns the address and ID of each queue that takes messages. A new topic gets its queues with its first message.
    pub(super) fn write_queues(&self, topic: &str) -> Vec<(&str, i32)> {
        let is_new = self.brokers_of(topic).next().is_none();
        let mut queues = Vec::new();
        for master in self.brokers.iter().filter(|broker| !broker.is_slave) {
            let config = master.topics.get(topic).filter(|config| config.perm & perm::WRITE != 0);
            let count =
                if is_new { NEW_TOPIC_QUEUES } else { config.map_or(0, |config| config.write_queue_nums) };
            queues.extend((0..count).map(|queue_id| (&*master.address, queue_id)));
        }
        queues
    }

    /// Returns each broker's report on a group; `None` unless every broker that may have the group gave one.
    fn reports(&self, group: &str) -> Option<Vec<&GroupProgress>> {
        let brokers = self.brokers.iter().filter(|broker| broker.groups.contains_key(group));
        let reports = brokers.map(|broker| broker.report.as_ref()?.groups.get(group));
        self.unreachable.is_empty().then(|| reports.collect())?
    }
}

impl View for ClusterSnapshot {
    fn topic_names(&self) -> Vec<String> {
        distinct(self.brokers.iter().flat_map(|broker| broker.topics.keys()))
    }

    fn topic(&self, topic: &str) -> Option<TopicState> {
        let first = self.brokers_of(topic).next()?;
        Some(TopicState {
            configs: self.brokers_of(topic).map(|broker| broker.topics[topic].clone()).collect(),
            is_system: is_system_topic(topic)
                || is_apache_internal_topic(topic)
                || own_topics(&first.cluster, &first.name).iter().any(|own| own == topic),
            is_provisional: false,
        })
    }

    fn queues(&self, topic: &str) -> Vec<QueueState> {
        let has_other_brokers =
            self.brokers_of(topic).count() > 1 || self.why_topic_incomplete(topic).is_some();
        let mut queues = Vec::new();
        for broker in self.brokers_of(topic) {
            let config = &broker.topics[topic];
            let removed = broker.report.as_ref().and_then(|report| report.compacted_away.get(topic));
            queues.extend((0..config.read_queue_nums.max(config.write_queue_nums)).map(|queue_id| {
                QueueState {
                    broker: broker.name.clone(),
                    has_other_brokers,
                    queue_id,
                    is_read_queue: queue_id < config.read_queue_nums,
                    bounds: broker
                        .bounds(topic, queue_id)
                        .map(|bounds| Bounds::new(bounds.min_offset, bounds.max_offset)),
                    compacted_away: removed.and_then(|queues| queues.get(&queue_id)).copied().unwrap_or(0),
                }
            }));
        }
        queues
    }

    fn has_lite_topics(&self, topic: &str) -> bool {
        self.brokers_of(topic)
            .filter_map(|broker| broker.report.as_ref())
            .any(|it| it.lite_parents.contains(topic))
    }

    fn last_stored_ms(&self, topic: &str, queue: &QueueState) -> Option<i64> {
        Some(self.broker_of(queue)?.bounds(topic, queue.queue_id)?.last_update_timestamp)
            .filter(|at_ms| *at_ms > 0)
    }

    fn message_at(&self, _: &str, _: &QueueState, _: i64) -> Option<FirstPendingMessage> {
        None
    }

    fn stored_in(&self, topic: &str) -> Option<u64> {
        let reported = |broker: &BrokerSnapshot| {
            Some(broker.report.as_ref()?.messages_in.get(topic).copied().unwrap_or(0))
        };
        self.brokers_of(topic).map(reported).sum()
    }

    fn delivered_from(&self, _: &str) -> Option<u64> {
        None
    }

    fn writable_queues(&self, topic: &str) -> i32 {
        self.write_queues(topic).len() as i32
    }

    fn born_ms(&self) -> i64 {
        Clock::new().now_ms()
    }

    fn group_names(&self) -> Vec<String> {
        distinct(self.brokers.iter().flat_map(|broker| broker.groups.keys()))
    }

    fn has_group(&self, group: &str, name: Option<&str>) -> bool {
        self.brokers
            .iter()
            .any(|broker| name.is_none_or(|name| name == &*broker.name) && broker.groups.contains_key(group))
    }

    fn online_group(&self, group: &str) -> Option<OnlineGroup> {
        let consumers = self.consumers(group)?;
        let subscriptions = consumers.subscription_table.into_iter();
        Some(OnlineGroup {
            members: consumers.connection_set.len(),
            consume_type: consumers.consume_type,
            message_model: consumers.message_model,
            subscriptions: subscriptions
                .map(|(topic, subscription)| (topic, subscription.sub_string))
                .collect(),
        })
    }

    fn why_consumers_unknown(&self, group: &str) -> Option<CodedText> {
        let is_online = self.brokers.iter().any(|broker| broker.consumers(group).is_some());
        self.brokers.iter().find_map(|broker| broker.why_consumers_unknown(group)).filter(|_| !is_online)
    }

    fn why_brokers_missing(&self, topic: Option<&str>) -> Option<CodedText> {
        topic.map_or_else(|| self.why_incomplete(), |topic| self.why_topic_incomplete(topic))
    }

    fn lite_binding(&self, group: &str) -> Option<LiteBinding> {
        self.brokers.iter().find_map(|broker| LiteBinding::of(broker.groups.get(group)?))
    }

    fn lite_lag(&self, group: &str) -> Option<i64> {
        let is_bound =
            |broker: &&BrokerSnapshot| broker.groups.get(group).and_then(lite_bind_topic).is_some();
        self.brokers.iter().filter(is_bound).map(|broker| broker.lite_lags.get(group)).sum()
    }

    fn members(&self, group: &str) -> Vec<GroupMember> {
        let connections = self.consumers(group).into_iter().flat_map(|consumers| consumers.connection_set);
        connections
            .map(|one| GroupMember { client: client(one), subscriptions: None, pops: None, last_read: None })
            .collect()
    }

    fn memberships(&self) -> Vec<Membership> {
        let mut all = Vec::new();
        for group in self.group_names() {
            let members = self.members(&group).into_iter();
            all.extend(members.map(|member| Membership {
                client: member.client,
                group: group.clone(),
                role: ClientRole::Consumer,
            }));
        }
        // A producer is connected to every master to which it sends.
        let mut seen = BTreeSet::new();
        for (group, producers) in self.brokers.iter().flat_map(|broker| &broker.producers) {
            for producer in producers.iter().filter(|producer| seen.insert((group, &producer.client_id))) {
                let client = client(Connection {
                    client_addr: producer.remote_ip.trim_start_matches('/').to_owned(),
                    client_id: producer.client_id.clone(),
                    language: producer.language.clone(),
                    version: producer.version,
                });
                all.push(Membership { client, group: group.clone(), role: ClientRole::Producer });
            }
        }
        all
    }

    fn readers(&self, topic: &str) -> BTreeSet<String> {
        let mut readers = BTreeSet::new();
        for broker in &self.brokers {
            let committed = broker.offsets.iter().filter(|(_, topics)| topics.contains_key(topic));
            let subscribes = |group: &&String| {
                broker.consumers(group).is_some_and(|all| all.subscription_table.contains_key(topic))
                    || lite_bind_topic(&broker.groups[*group]) == Some(topic)
            };
            readers.extend(
                committed.map(|(group, _)| group).chain(broker.groups.keys().filter(subscribes)).cloned(),
            );
        }
        readers
    }

    fn committed_topics(&self, group: &str) -> Vec<String> {
        let parent = self.lite_binding(group).map(|binding| binding.topic);
        let topics = self.brokers.iter().filter_map(|broker| broker.offsets.get(group));
        distinct(topics.flat_map(|topics| topics.keys()).filter(|topic| !is_lmq(topic)).chain(&parent))
    }

    fn committed(&self, group: &str, topic: &str, queue: &QueueState) -> Option<i64> {
        self.broker_of(queue)?.offsets.get(group)?.get(topic)?.get(&queue.queue_id).copied()
    }

    fn counted_lag(&self, group: &str, topic: &str, queue: &QueueState) -> Option<CountedLag> {
        let lags = self.broker_of(queue)?.report.as_ref()?.groups.get(group)?.lags.get(topic)?;
        // A report leaves out queues without lag.
        Some(CountedLag { messages: lags.get(&queue.queue_id).copied().unwrap_or(0), first: None })
    }

    fn counts(&self, groups: &[&str]) -> Vec<GroupCounts> {
        let add = |sum: PendingCounts, report: &GroupProgress| PendingCounts {
            messages: sum.messages + report.messages,
            in_flight: sum.in_flight + report.in_flight,
            retrying: sum.retrying + report.retrying,
            delayed: sum.delayed + report.delayed,
            condition: sum.condition.zip(report.condition).map(|(one, other)| one.max(other)),
        };
        let none = PendingCounts { condition: Some(GroupCondition::Working), ..PendingCounts::default() };
        let pending = |group| Some(self.reports(group)?.into_iter().fold(none, add));
        groups.iter().map(|group| GroupCounts { pending: pending(group), lags: Vec::new() }).collect()
    }

    fn delivered_to(&self, group: &str, _: &[&str]) -> Option<u64> {
        Some(self.reports(group)?.iter().map(|report| report.messages_out).sum())
    }
}

fn distinct<'a>(names: impl Iterator<Item = &'a String>) -> Vec<String> {
    names.collect::<BTreeSet<_>>().into_iter().cloned().collect()
}

fn client(connection: Connection) -> Client {
    Client {
        client_id: connection.client_id,
        address: connection.client_addr,
        language: connection.language,
        version: version_name(connection.version),
        protocol: None,
        last_heard_ms: None,
    }
}
