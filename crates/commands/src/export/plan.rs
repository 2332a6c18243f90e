//! Reads the tables of all brokers, and merges them into those of the one broker that loads the seed.
//!
//! A topic on several brokers gets all their queues, in the order of the brokers' names, as clients sort them. So every queue
//! keeps its order and every offset its meaning.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, bail, ensure};
use rmq_lite_client::{Cluster, Queue};
use rmq_lite_protocol::name::{self, AUTO_CREATE_TOPIC, TOOLS_CONSUMER_GROUP};
use rmq_lite_protocol::wire::body::group::{SubscriptionGroupConfig, SubscriptionGroupWrapper};
use rmq_lite_protocol::wire::body::offset::ConsumerOffsetSerializeWrapper;
use rmq_lite_protocol::wire::body::pop::{
    MessageRequestModeSerializeWrapper, SetMessageRequestModeRequestBody,
};
use rmq_lite_protocol::wire::body::topic::{TopicConfig, TopicConfigSerializeWrapper, perm};
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::fields::NoHeader;
use rmq_lite_protocol::wire::message::{MessageRecord, property_name};
use rmq_lite_text::suggest::did_you_mean;

use crate::admin::or_list_command;

/// How the names of lite topics begin; the parent's name and a `$` follow.
const LITE_PREFIX: &str = "%LMQ%$";
/// Most queues of one topic in a seed file.
const QUEUES_MAX: usize = 65_536;
/// Most names in one note.
const NAMES_MAX: usize = 5;

/// The tables of one broker.
pub(super) struct Broker {
    name: String,
    pub(super) address: String,
    pub(super) topics: BTreeMap<String, TopicConfig>,
    groups: SubscriptionGroupWrapper,
    /// By `topic@group`, then by queue.
    pub(super) offsets: BTreeMap<String, BTreeMap<i32, i64>>,
    /// `None` if the broker does not tell them, as none before 5.0 does.
    modes: Option<MessageRequestModeSerializeWrapper>,
}

/// A queue of the cluster whose messages can be read.
pub(super) struct Source {
    pub(super) queue: Queue,
    /// Its queue ID in the seed.
    pub(super) seed_queue_id: i32,
    /// For a group's retries or dead letters under `--topic`: the group, and the topics whose messages are wanted.
    only: Option<(String, Vec<String>)>,
}

impl Source {
    /// Says whether only some of its messages are wanted.
    pub(super) fn is_filtered(&self) -> bool {
        self.only.is_some()
    }

    pub(super) fn wants(&self, record: &MessageRecord<'_>) -> bool {
        self.only.as_ref().is_none_or(|(group, topics)| {
            let origin = record.property(property_name::RETRY_TOPIC).unwrap_or_default();
            topics.iter().any(|topic| topic == name::normal_topic(origin, group))
        })
    }
}

/// Everything that the seed has besides messages, and where those come from.
#[derive(Default)]
pub(super) struct Plan {
    pub(super) brokers: Vec<Broker>,
    pub(super) topics: BTreeMap<String, TopicConfig>,
    pub(super) groups: BTreeMap<String, SubscriptionGroupConfig>,
    /// By topic, queue ID in the seed, and group.
    pub(super) offsets: BTreeMap<(String, i32), BTreeMap<String, i64>>,
    /// By topic and group.
    pub(super) modes: BTreeMap<(String, String), SetMessageRequestModeRequestBody>,
    /// Groups, each with a topic that it may not read.
    pub(super) forbidden: BTreeSet<(String, String)>,
    /// Those of one topic are neighbours.
    pub(super) sources: Vec<Source>,
    /// Sentences about what was changed or left out.
    pub(super) notes: Vec<String>,
    /// The seed's ID of each queue, by topic, index of the broker and queue ID there.
    queue_ids: BTreeMap<(String, usize, i32), i32>,
}

impl Plan {
    /// Reads the tables; with `named`, only what concerns these topics.
    pub(super) async fn read(cluster: &Cluster, named: &[String]) -> anyhow::Result<Self> {
        let (mut plan, mut brokers, mut own_topics) = (Self::default(), Vec::new(), BTreeSet::new());
        for (name, broker) in cluster.brokers().await?.broker_addr_table {
            let Some((id, address)) = broker.broker_addrs.into_iter().next() else { continue };
            if id != 0 {
                plan.notes.push(format!(
                    "broker \"{name}\" has no master, so a slave was read, which may be behind"
                ));
            }
            own_topics.extend(name::own_topics(&broker.cluster, &name));
            let read = Broker::read(cluster, name.clone(), address).await;
            brokers.push(read.with_context(|| format!("cannot export broker \"{name}\""))?);
        }
        ensure!(!brokers.is_empty(), "no broker is registered with the NameServer");

        let all: BTreeSet<&str> =
            brokers.iter().flat_map(|broker| broker.topics.keys()).map(|name| &**name).collect();
        let mut wanted: BTreeMap<String, Option<String>> = BTreeMap::new();
        for topic in named {
            if !all.contains(&**topic) {
                let suggestion = did_you_mean(topic, all.iter().copied());
                bail!("topic \"{topic}\" does not exist{}", or_list_command(&suggestion, "topic"));
            }
            let fits = topic != AUTO_CREATE_TOPIC && !name::is_sending_forbidden(topic);
            ensure!(fits, "topic \"{topic}\" is a system topic, which a seed file cannot have");
            wanted.insert(topic.clone(), None);
        }
        let is_of_application = |topic: &&&str| {
            !name::is_system_topic(topic)
                && !name::is_apache_internal_topic(topic)
                && !own_topics.contains(**topic)
        };
        wanted.extend(
            all.iter().filter(is_of_application).filter(|_| named.is_empty()).map(|it| ((*it).into(), None)),
        );

        plan.add_groups(&brokers, named);
        for group in plan.groups.keys().filter(|_| !named.is_empty()) {
            let of_pops =
                named.iter().flat_map(|topic| name::retry_topics(topic, group)).map(|topic| (topic, None));
            let shared =
                [name::retry_topic(group), name::dlq_topic(group)].map(|topic| (topic, Some(group.clone())));
            for (topic, group) in of_pops.chain(shared).filter(|(topic, _)| all.contains(&**topic)) {
                wanted.entry(topic).or_insert(group);
            }
        }
        plan.add_topics(&brokers, wanted, named)?;
        plan.add_progress(&brokers);
        Ok(Self { brokers, ..plan })
    }

    /// Takes all groups of applications or, with `named`, those that read these topics. The first broker's settings count.
    fn add_groups(&mut self, brokers: &[Broker], named: &[String]) {
        let is_named = |topic: &str| named.iter().any(|named| named == parent_of(topic).unwrap_or(topic));
        let readers = brokers.iter().flat_map(Broker::progress).filter(|(topic, ..)| is_named(topic));
        let readers: BTreeSet<&str> = readers.map(|(_, group, _)| group).collect();
        let mut invalid = BTreeSet::new();
        for (group, config) in brokers.iter().flat_map(|broker| &broker.groups.subscription_group_table) {
            let is_bound = config.attributes.get("lite.bind.topic").is_some_and(|topic| is_named(topic));
            let is_system = name::is_system_group(group) || group == name::HEARTBEAT_SYNCER_GROUP;
            if is_system || !(named.is_empty() || is_bound || readers.contains(&**group)) {
                continue;
            }
            if name::validate_group(group).is_ok() {
                self.groups.entry(group.clone()).or_insert_with(|| config.clone());
            } else {
                invalid.insert(group.clone());
            }
        }
        self.note("not exported, because rmq-lite does not accept their names: groups", invalid);
    }

    /// Takes these topics, each with the group whose retries or dead letters are limited to those of the `named` topics.
    fn add_topics(
        &mut self,
        brokers: &[Broker],
        wanted: BTreeMap<String, Option<String>>,
        named: &[String],
    ) -> anyhow::Result<()> {
        let [mut invalid, mut unreadable, mut merged, mut interleaved] = [const { BTreeSet::new() }; 4];
        for (topic, group) in wanted {
            if name::validate_kept_topic(&topic).is_err() {
                invalid.insert(topic);
                continue;
            }
            let parts =
                brokers.iter().enumerate().filter_map(|(index, it)| Some((index, it.topics.get(&topic)?)));
            let parts: Vec<(usize, &TopicConfig)> = parts.collect();
            let Some(mut config) = parts.first().map(|(_, config)| (*config).clone()) else { continue };
            let count = |config: &TopicConfig| config.read_queue_nums.max(config.write_queue_nums).max(0);
            let total: usize = parts.iter().map(|(_, config)| count(config) as usize).sum();
            ensure!(
                total <= QUEUES_MAX,
                "topic \"{topic}\" has {total} queues; a seed file allows {QUEUES_MAX}"
            );
            let queues =
                parts.iter().flat_map(|(index, part)| (0..count(part)).map(move |id| (*index, *part, id)));
            let mut queues: Vec<(usize, &TopicConfig, i32)> = queues.collect();
            if parts.len() > 1 {
                // The queue ID is the priority, so the queues of one priority must stay together.
                if config.attributes.get("message.type").is_some_and(|kind| kind == "PRIORITY") {
                    queues.sort_by_key(|(.., queue_id)| *queue_id);
                    interleaved.insert(topic.clone());
                } else {
                    merged.insert(topic.clone());
                }
                (config.read_queue_nums, config.write_queue_nums) = (total as i32, total as i32);
                config.perm = parts.iter().fold(0, |all, (_, part)| all | part.perm);
            }
            for (seed_queue_id, (index, part, queue_id)) in (0..).zip(queues) {
                self.queue_ids.insert((topic.clone(), index, queue_id), seed_queue_id);
                if part.perm & perm::READ == 0 || queue_id >= part.read_queue_nums {
                    unreadable.insert(topic.clone());
                    continue;
                }
                let (broker_name, address) = (brokers[index].name.clone(), brokers[index].address.clone());
                let queue = Queue { topic: topic.clone(), broker_name, address, queue_id };
                let only = group.clone().map(|group| (group, named.to_vec()));
                self.sources.push(Source { queue, seed_queue_id, only });
            }
            self.topics.insert(topic, config);
        }
        self.note(
            "the queues of several brokers were numbered consecutively, by broker name: topics",
            merged,
        );
        self.note(
            "each priority has one queue per broker, so new messages get other priorities: topics",
            interleaved,
        );
        self.note("not exported, because rmq-lite does not accept their names: topics", invalid);
        self.note("not exported: the messages in queues that are not readable, of topics", unreadable);
        Ok(())
    }

    /// Takes the offsets, request modes and read bans of the topics and groups that were taken.
    fn add_progress(&mut self, brokers: &[Broker]) {
        for (index, broker) in brokers.iter().enumerate() {
            // The offset of the tools' group in a dead-letter topic marks the dead letters that were resent or purged.
            let is_exported = |topic: &str, group: &str| {
                self.groups.contains_key(group)
                    || group == TOOLS_CONSUMER_GROUP && topic.starts_with(name::DLQ_PREFIX)
            };
            for (topic, group, queues) in broker.progress().filter(|it| is_exported(it.0, it.1)) {
                let is_lite = parent_of(topic).is_some_and(|parent| self.topics.contains_key(parent));
                for (queue_id, offset) in queues.iter().filter(|(_, offset)| **offset >= 0) {
                    let seed_queue_id = self.queue_ids.get(&(topic.to_owned(), index, *queue_id)).copied();
                    let Some(seed_queue_id) = seed_queue_id.or(is_lite.then_some(0)) else { continue };
                    let groups = self.offsets.entry((topic.to_owned(), seed_queue_id)).or_default();
                    // Producers send a lite topic to one broker; on the others its offset stays 0.
                    let known = groups.entry(group.to_owned()).or_default();
                    *known = *offset.max(known);
                }
            }
            let is_taken =
                |topic: &str, group: &str| self.topics.contains_key(topic) && self.groups.contains_key(group);
            let modes = broker.modes.iter().flat_map(|modes| modes.message_request_mode_map.values());
            for mode in
                modes.flat_map(BTreeMap::values).filter(|mode| is_taken(&mode.topic, &mode.consumer_group))
            {
                self.modes
                    .entry((mode.topic.clone(), mode.consumer_group.clone()))
                    .or_insert_with(|| mode.clone());
            }
            for (group, topics) in &broker.groups.forbidden_table {
                let banned =
                    topics.iter().filter(|(topic, bits)| **bits & perm::READ != 0 && is_taken(topic, group));
                self.forbidden.extend(banned.map(|(topic, _)| (group.clone(), topic.clone())));
            }
        }
        let of_taken_topics =
            brokers.iter().flat_map(Broker::progress).filter(|it| self.topics.contains_key(it.0));
        let is_deleted = |group: &&str| {
            !name::is_system_group(group)
                && !brokers.iter().any(|broker| broker.groups.subscription_group_table.contains_key(*group))
        };
        let deleted =
            of_taken_topics.map(|(_, group, _)| group).filter(is_deleted).map(str::to_owned).collect();
        self.note("not exported: the offsets of groups that no longer exist:", deleted);
        let silent = brokers.iter().filter(|broker| broker.modes.is_none()).map(|broker| broker.name.clone());
        self.note(
            "not exported: which groups are set to POP, because that request failed on brokers",
            silent.collect(),
        );
    }

    /// Adds a note that ends with these names, unless there are none.
    fn note(&mut self, text: &str, names: BTreeSet<String>) {
        if !names.is_empty() {
            self.notes
                .push(format!("{text} {}", listed(names.iter().map(|name| format!("\"{name}\"")).collect())));
        }
    }
}

impl Broker {
    async fn read(cluster: &Cluster, name: String, address: String) -> anyhow::Result<Self> {
        let topics: TopicConfigSerializeWrapper =
            cluster.read(&address, request::GET_ALL_TOPIC_CONFIG, &NoHeader).await?;
        let groups: SubscriptionGroupWrapper =
            cluster.read(&address, request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, &NoHeader).await?;
        ensure!(
            groups.subscription_group_table.contains_key(TOOLS_CONSUMER_GROUP),
            "its group \"{TOOLS_CONSUMER_GROUP}\" was deleted, and reading messages would create it; create it first"
        );
        // Before the ends of the queues, so that no offset is beyond them.
        let offsets: ConsumerOffsetSerializeWrapper =
            cluster.read(&address, request::GET_ALL_CONSUMER_OFFSET, &NoHeader).await?;
        let modes = cluster.read(&address, request::GET_ALL_MESSAGE_REQUEST_MODE, &NoHeader).await.ok();
        Ok(Self {
            name,
            address,
            topics: topics.topic_config_table,
            groups,
            offsets: offsets.offset_table,
            modes,
        })
    }

    /// Returns each topic and group with its offsets.
    fn progress(&self) -> impl Iterator<Item = (&str, &str, &BTreeMap<i32, i64>)> {
        self.offsets
            .iter()
            .filter_map(|(key, queues)| key.rsplit_once('@').map(|(topic, group)| (topic, group, queues)))
    }
}

/// Returns the parent topic if this is the name of a lite topic.
fn parent_of(topic: &str) -> Option<&str> {
    Some(topic.strip_prefix(LITE_PREFIX)?.split_once('$')?.0)
}

/// Joins the first items, and counts the others.
pub(super) fn listed(items: Vec<String>) -> String {
    let first = items[..items.len().min(NAMES_MAX)].join(", ");
    match items.len().saturating_sub(NAMES_MAX) {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}
