//! Topics: the table of them, and the requests that create, change, delete, list and describe them.
//!
//! Flows in: UPDATE_AND_CREATE_TOPIC (17) and its list (18), DELETE_TOPIC_IN_BROKER (215), GET_ALL_TOPIC_CONFIG (21),
//! GET_TOPIC_CONFIG (351), GET_TOPIC_STATS_INFO (202), GET_SYSTEM_TOPIC_LIST_FROM_BROKER (305). A change is answered
//! when it is on the disk and a NameServer knows it, so that later requests see it anywhere. A topic that a client only
//! asked for does not exist here. Mirrors these parts of `AdminBrokerProcessor`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use rmq_lite_protocol::extension::selection::{Selection, With};

use super::paging::{self, PageRequest};
use super::refusal::{needed, not_saved, topic_not_exist};
use super::register::REGISTRATION_WAIT;
use super::strict::Convenience;
use super::table_version::{self, Conditional};
use super::{Broker, OFFSETS_FILE, TOPICS_FILE, name};
use crate::collect::CollectTree as _;
use crate::remoting::{Answer, Call, CodedOutcome, CodedRefusal, Refusal};
use crate::store::QueueOffset;
use crate::wire::body::mapping::TopicConfigAndQueueMapping;
use crate::wire::body::message_queue::MessageQueue;
use crate::wire::body::stats::{TopicOffset, TopicStatsTable};
use crate::wire::body::topic::{
    CreateTopicListRequestBody, TopicConfig, TopicConfigAndMappingSerializeWrapper, TopicFilterType,
    TopicList,
};
use crate::wire::code::response;
use crate::wire::command::Reply;
use crate::wire::fields::{NoHeader, shorten};
use crate::wire::header::topic::{
    CreateTopicRequestHeader, DeleteTopicRequestHeader, GetAllTopicConfigRequestHeader,
    GetTopicConfigRequestHeader, GetTopicStatsInfoRequestHeader,
};
use crate::wire::{body, fastjson};
use rmq_lite_text::{CodedText, coded};

pub(crate) mod attributes;
pub(super) mod static_topic;
mod table;
#[cfg(test)]
mod tests;

pub(crate) use self::table::sorted::{ListedTopic, SortedTopics};
pub use super::name::{is_sending_forbidden, validate_topic};
pub use crate::wire::body::topic::perm;
pub use attributes::{Attributes, parse_changes};
pub(crate) use table::marks::Marks;
pub use table::{Change, QUEUES_MAX, TOPICS_MAX, Topic, TopicOptions, TopicTable};

impl Broker {
    /// Returns a topic that clients can use: an existing one, or one that a route request has made provisional.
    pub(crate) fn routable_topic(&self, topic: &str) -> Option<Arc<TopicConfig>> {
        self.topics.get(topic)
    }

    /// Says why a topic cannot be created, if its name differs only in case from that of another.
    pub(crate) fn topic_case_conflict(&self, topic: &str) -> Option<impl ToString + use<>> {
        self.topics.check_case(topic).err()
    }

    /// Says whether a topic is one of the broker's own.
    pub(crate) fn is_system_topic(&self, topic: &str) -> bool {
        self.topics.is_system(topic)
    }

    /// Returns the number of topics, system topics included.
    pub(crate) fn topic_count(&self) -> usize {
        self.topics.all().len()
    }

    /// Makes the tables refuse names that differ only in case, if the volume of the queues ignores case.
    pub(super) fn detect_caseless_volume(&self) {
        let queue_dir = self.keys().consume_queue_dir();
        if name::case::is_ignored_in(&queue_dir) {
            tracing::info!(
                "the store's file system is case-insensitive, so topic and group names must differ in \
                 more than case"
            );
            self.topics.ignore_case(queue_dir);
            self.groups.ignore_case();
        }
    }
}

/// Returns the ids of a topic's queues.
pub fn queue_ids(config: &TopicConfig) -> Range<i32> {
    0..config.read_queue_nums.max(config.write_queue_nums).max(0)
}

/// UPDATE_AND_CREATE_TOPIC (17).
pub(crate) fn update_and_create_topic(
    broker: &Arc<Broker>,
    call: Call<CreateTopicRequestHeader>,
) -> CodedOutcome {
    let CreateTopicRequestHeader {
        topic,
        read_queue_nums,
        write_queue_nums,
        perm,
        topic_filter_type,
        topic_sys_flag,
        order,
        attributes,
        ..
    } = call.header;
    let wanted = || {
        may_change(broker, &topic)?;
        let topic_filter_type = TopicFilterType::from_name(&topic_filter_type).ok_or_else(|| {
            illegal(coded!(
                "topic-filter-type-unknown",
                "unknown topicFilterType \"{name}\"",
                name = shorten(&topic_filter_type)
            ))
        })?;
        Ok(TopicConfig {
            topic_name: topic.to_string(),
            read_queue_nums,
            write_queue_nums,
            perm,
            topic_filter_type,
            topic_sys_flag: topic_sys_flag.unwrap_or(0),
            order,
            attributes: parse_changes(attributes.as_deref().unwrap_or_default())
                .map_err(|cause| failed(CodedText::of_error(cause)))?,
        })
    };
    change(broker, wanted().map(|wanted| vec![wanted]))
}

/// UPDATE_AND_CREATE_TOPIC_LIST (18): all of them or none.
///
/// The reference stops at the first topic that is already as it should be.
pub(super) fn update_and_create_topic_list(broker: &Arc<Broker>, call: Call<NoHeader>) -> CodedOutcome {
    let wanted = || -> Result<_, Refusal> {
        let list: CreateTopicListRequestBody = body::decode("a list of topics", &call.body)?;
        needed("topicConfigList", !list.topic_config_list.is_empty())?;
        for wanted in &list.topic_config_list {
            may_change(broker, &wanted.topic_name)?;
        }
        Ok(list.topic_config_list)
    };
    change(broker, wanted().map_err(CodedRefusal::from))
}

fn change(broker: &Arc<Broker>, wanted: Result<Vec<TopicConfig>, CodedRefusal>) -> CodedOutcome {
    let mixed = |wanted: &Vec<TopicConfig>| {
        let mixed =
            |topic: &TopicConfig| topic.attributes.get("+message.type").is_some_and(|kind| kind == "MIXED");
        !broker.keys().enable_mixed_message_type && wanted.iter().any(mixed)
    };
    let wanted =
        wanted.and_then(|wanted| wanted.iter().try_for_each(|it| check_version(broker, it)).map(|()| wanted));
    let changed = match wanted {
        Ok(wanted) if mixed(&wanted) => {
            Err(illegal(coded!("mixed-type-unsupported", "MIXED message type is not supported.")))
        }
        Ok(wanted) => apply_and_register(broker, wanted),
        Err(refusal) => Err(refusal),
    };
    match changed {
        // Also without a change: an earlier request for the same topic may not be saved yet.
        Ok(()) => reply_when_registered(broker, broker.topics_saving.flush(&[TOPICS_FILE])),
        Err(refusal) => CodedOutcome::Now(Err(refusal)),
    }
}

/// Registers unchanged topics too, because a NameServer may have lost them.
fn apply_and_register(broker: &Broker, wanted: Vec<TopicConfig>) -> Result<(), CodedRefusal> {
    for unchanged in broker.topics.apply(wanted).map_err(failed)? {
        broker.registration.topic_changed(&unchanged);
    }
    Ok(())
}

/// Refuses the attributes that RocketMQ 5.3 lacks, if the broker behaves like it.
fn check_version(broker: &Broker, wanted: &TopicConfig) -> Result<(), CodedRefusal> {
    for (key, value) in &wanted.attributes {
        let feature = match (key.as_str(), value.as_str()) {
            ("+message.type", "PRIORITY") => Convenience::PriorityMessages,
            ("+message.type", "LITE") | ("+lite.topic.expiration", _) => Convenience::LiteTopics,
            _ => continue,
        };
        if !broker.allows(feature, &wanted.topic_name, "") {
            let (name, value) = (&key[1..], shorten(value));
            return Err(failed(coded!(
                "topic-attribute-too-new",
                "{name}={value} does not exist in RocketMQ 5.3",
                name,
                value
            )));
        }
    }
    Ok(())
}

/// Refuses changes of system topics and of invalid names, and every change on a slave.
fn may_change(broker: &Broker, topic: &str) -> Result<(), CodedRefusal> {
    refuse_on_slave(broker)?;
    name::check_topic(topic).map_err(illegal)?;
    refuse_system_topic(broker, topic)
}

pub(super) fn refuse_system_topic(broker: &Broker, topic: &str) -> Result<(), CodedRefusal> {
    if broker.keys().validate_system_topic_when_update_topic && broker.topics.is_system(topic) {
        return Err(system_topic(topic));
    }
    Ok(())
}

/// Refuses a change that the next copy from the master would undo (`AdminBrokerProcessor.validateSlave`, which 4.x
/// calls).
pub(crate) fn refuse_on_slave(broker: &Broker) -> Result<(), CodedRefusal> {
    if broker.is_slave() {
        let remark = coded!(
            "slave-not-modifiable",
            "Can't modify topic or subscription group from slave broker, please execute it from master \
             broker."
        );
        return Err(CodedRefusal::new(response::SYSTEM_ERROR, remark));
    }
    Ok(())
}

fn system_topic(topic: &str) -> CodedRefusal {
    illegal(coded!("system-topic-conflict", "The topic[{topic}] is conflict with system topic.", topic))
}

fn illegal(remark: CodedText) -> CodedRefusal {
    CodedRefusal::new(response::INVALID_PARAMETER, remark)
}

fn failed(remark: CodedText) -> CodedRefusal {
    CodedRefusal::new(response::SYSTEM_ERROR, remark)
}

/// Responds once a deletion is on the disk and a NameServer knows it.
pub(super) fn reply_when_deleted(broker: &Arc<Broker>) -> CodedOutcome {
    // Deleting a topic also deletes its offsets.
    let (topics, offsets) =
        (broker.topics_saving.flush(&[TOPICS_FILE]), broker.saving.flush(&[OFFSETS_FILE]));
    reply_when_registered(broker, async move {
        let (topics, offsets) = futures_util::future::join(topics, offsets).await;
        topics.and(offsets)
    })
}

/// Waits for `saving` and for a NameServer; refuses with the reason if saving fails.
fn reply_when_registered(
    broker: &Arc<Broker>,
    saving: impl Future<Output = Result<(), CodedText>> + Send + 'static,
) -> CodedOutcome {
    let broker = broker.clone();
    CodedOutcome::later(async move {
        let saved = saving.await;
        broker.registration.settled(REGISTRATION_WAIT).await;
        saved.map(|()| Reply::success()).map_err(not_saved)
    })
}

/// DELETE_TOPIC_IN_BROKER (215): with the topic's queues, offsets, figures and the retries of popped messages. A slave
/// answers with success and deletes nothing, because tools ask all brokers of a cluster and stop at the first refusal.
pub(crate) fn delete_topic_in_broker(
    broker: &Arc<Broker>,
    call: Call<DeleteTopicRequestHeader>,
) -> CodedOutcome {
    let topic: &str = &call.header.topic;
    if broker.is_slave() {
        return CodedOutcome::Now(Ok(Reply::success()));
    }
    match delete(broker, topic) {
        Ok(()) => reply_when_deleted(broker),
        Err(refusal) => CodedOutcome::Now(Err(refusal)),
    }
}

pub(super) fn delete(broker: &Arc<Broker>, topic: &str) -> Result<(), CodedRefusal> {
    if topic.trim().is_empty() {
        name::check_topic(topic).map_err(illegal)?;
    }
    refuse_system_topic(broker, topic)?;
    broker.delete_lmq(topic)?;
    let groups = if broker.keys().clear_retry_topic_when_delete_topic {
        broker.offsets.groups_of_topic(topic)
    } else {
        Vec::new()
    };
    // The topic itself comes last: while it is there, it tells which topics for retries belong to it.
    let retries = groups.iter().flat_map(|group| name::retry_topics(topic, group));
    for topic in retries.chain([topic.to_owned()]) {
        let is_known = broker.topics.delete(&topic).is_some();
        if is_known {
            broker.discard_pops(&topic);
            broker.offsets.remove_topic(&topic);
            // Its next copy would come too late for a topic that is created again.
            if let Some(slave) = broker.siblings().slave.lock().upgrade() {
                slave.offsets.remove_topic(&topic);
                slave.saving.soon();
            }
            broker.events.forget_topic(&topic);
            broker.forget_passed_delivery_time(&topic);
            if broker.keys().auto_delete_unused_stats {
                broker.stats.forget_topic(&topic);
            }
        }
        broker.delete_lite_topics(&topic);
        // Also for a topic that is not known any more: its files may have resisted the first time.
        broker.store.delete_topic(&topic)?;
        if is_known {
            broker.hold.wake_topic(&topic);
        }
    }
    Ok(())
}

impl Broker {
    /// Deletes the messages of a topic, which stays, and whose readers go on with what comes next; returns how many there were.
    /// What is delayed, or waits for a decision, still comes to it. Apache has no counterpart. Blocks for the disk.
    pub fn empty_topic(&self, topic: &str) -> Result<i64, Refusal> {
        Ok(self.delete_messages(topic)?)
    }

    /// As [`Broker::empty_topic`], with a coded error.
    pub(crate) fn delete_messages(&self, topic: &str) -> Result<i64, CodedRefusal> {
        if self.topics.is_system(topic) {
            return Err(system_topic(topic));
        }
        let config = self.topics.get(topic).ok_or_else(|| topic_not_exist(topic))?;
        let messages = self.message_count(&config);
        self.store.empty_topic(topic)?;
        self.discard_pops(topic);
        tracing::info!(topic, messages, "deleted all messages of a topic");
        Ok(messages)
    }
}

/// GET_ALL_TOPIC_CONFIG (21): the whole table, or the page or selection that the client asks for.
pub(super) fn get_all_topic_config(
    broker: &Arc<Broker>,
    call: Call<Conditional<With<GetAllTopicConfigRequestHeader, Selection>>>,
) -> Answer {
    Ok(call.header.reply(&table_version::text(broker.topics.data_version()), || {
        page_of_topics(broker, &call.header.inner)
    }))
}

fn page_of_topics(
    broker: &Broker,
    With { inner: header, extra }: &With<GetAllTopicConfigRequestHeader, Selection>,
) -> Reply {
    let mut table = extra.as_ref().map_or_else(|| broker.topics.snapshot(), |it| broker.selected_topics(it));
    let total = table.topic_config_table.len();
    let page = PageRequest {
        first: header.topic_seq,
        max: header.max_topic_num,
        version: header.data_version.as_deref(),
    };
    let mut is_in_page = paging::at(page.positions(broker, total, table.data_version));
    table.topic_config_table.retain(|_, _| is_in_page());
    let body = TopicConfigAndMappingSerializeWrapper {
        data_version: table.data_version,
        topic_config_table: table.topic_config_table,
        ..Default::default()
    };
    Reply::success().field("totalTopicNum", total as i32).body(fastjson::to_string(&body))
}

/// GET_TOPIC_CONFIG (351).
pub(super) fn get_topic_config(broker: &Arc<Broker>, call: Call<GetTopicConfigRequestHeader>) -> Answer {
    let topic = &call.header.topic;
    let known = broker.real_topic(topic).ok_or_else(|| {
        Refusal::new(response::TOPIC_NOT_EXIST, format!("No topic in this broker. topic: {}", shorten(topic)))
    })?;
    let TopicConfig {
        attributes,
        order,
        perm,
        read_queue_nums,
        topic_filter_type,
        topic_name,
        topic_sys_flag,
        write_queue_nums,
    } = TopicConfig::clone(&known);
    let body = TopicConfigAndQueueMapping {
        attributes,
        mapping_detail: None,
        order,
        perm,
        read_queue_nums,
        topic_filter_type,
        topic_name,
        topic_sys_flag,
        write_queue_nums,
    };
    Ok(Reply::success().body(fastjson::to_string(&body)))
}

/// GET_TOPIC_STATS_INFO (202): the bounds of every queue, empty ones too.
pub(super) fn get_topic_stats_info(
    broker: &Arc<Broker>,
    call: Call<GetTopicStatsInfoRequestHeader>,
) -> Answer {
    let topic: &str = &call.header.topic;
    let config = broker.known_topic(topic)?;
    let broker_name = broker.name();
    let queues = 0..config.read_queue_nums.max(config.write_queue_nums);
    let offset_table: BTreeMap<_, _> = queues
        .map(|queue_id| {
            let max = broker.store.max_offset_in_queue(topic, queue_id);
            let last = QueueOffset(max.0 - 1);
            let last_update =
                (max.0 > 0).then(|| broker.store.store_timestamp_at(topic, queue_id, last)).flatten();
            let offset = TopicOffset {
                last_update_timestamp: last_update.unwrap_or(0),
                max_offset: max.0.max(0),
                min_offset: broker.store.min_offset_in_queue(topic, queue_id).0.max(0),
            };
            (MessageQueue::new(topic, broker_name.as_str(), queue_id), offset)
        })
        .collect_tree();
    let topic_put_tps = broker.stats.topic_put_tps(topic, broker.clock.liveness_ms());
    Ok(Reply::success().body(fastjson::to_string(&TopicStatsTable { offset_table, topic_put_tps })))
}

/// GET_SYSTEM_TOPIC_LIST_FROM_BROKER (305).
pub(super) fn get_system_topic_list_from_broker(broker: &Arc<Broker>, _: Call<NoHeader>) -> Answer {
    let own = broker.topics.all().into_iter().map(|config| config.topic_name.clone());
    let own = own.filter(|topic| broker.topics.is_system(topic));
    let everywhere = name::SYSTEM_TOPICS.map(str::to_owned);
    let body = TopicList { broker_addr: None, topic_list: own.chain(everywhere).collect_tree() };
    Ok(Reply::success().body(fastjson::to_string(&body)))
}

impl Broker {
    /// Returns a topic that exists, not a provisional one.
    pub(crate) fn real_topic(&self, topic: &str) -> Option<Arc<TopicConfig>> {
        self.topics.get(topic).filter(|_| !self.topics.is_provisional(topic))
    }

    /// As [`Broker::real_topic`]; refuses with the text that most queries use.
    pub(super) fn known_topic(&self, topic: &str) -> Result<Arc<TopicConfig>, Refusal> {
        self.real_topic(topic).ok_or_else(|| {
            Refusal::new(response::TOPIC_NOT_EXIST, format!("topic[{}] not exist", shorten(topic)))
        })
    }
}
