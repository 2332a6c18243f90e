//! `/topics`: topics with their queues and readers; how they are made, changed and deleted.

use std::collections::BTreeSet;

use axum::Extension;
use axum::Json;
use axum::extract::State;
use axum::http::Method;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

use super::extract::{InPath, InQuery, JsonBody};
use super::lists::{PartQuery, Rates};
use super::{Found, Resource, Shared, broker_to_change, inside, list, named};
use crate::broker::topic::{self, QUEUES_MAX, perm, queue_ids};
use crate::broker::{Broker, name};
use crate::store::QueueOffset;
use crate::web::read;
use crate::wire::body::topic::TopicConfig;
use crate::wire::code::request;
use crate::wire::header::topic::{CreateTopicRequestHeader, DeleteTopicRequestHeader};
use rmq_lite_admin::Problem;

/// Queues of a topic that is made here, unless told.
pub(super) const NEW_TOPIC_QUEUES: i32 = 4;

pub(super) fn resource() -> Resource {
    Resource::new().on(Method::GET, "/topics", "Topics, sorted by name unless told", async |State(shown): Shared, Extension(rates): Extension<Arc<Rates>>, InQuery(query): InQuery<PartQuery>| list(shown, rates, query, topics).await).wrap(Rates::around).on(Method::GET, "/topics/{topic}", "One topic with its queues and readers", one).on(Method::PUT, "/topics/{topic}", "Makes a topic or changes it, as `mqadmin updateTopic` does; what is not given stays as it is", change).on(Method::DELETE, "/topics/{topic}", "Deletes a topic with its messages, and with what groups have consumed of it", delete).on(Method::POST, "/topics/{topic}/empty", "Deletes the messages of a topic. The topic stays, and its readers go on with what comes next; what is delayed, or waits for a decision, still comes", empty)
}

async fn one(State(shown): Shared, InPath(name): InPath<String>) -> Found<TopicDetail> {
    named(shown, "topic", name, topic_detail).await
}

/// How a topic is to be. What is not given stays as it is, or is as new topics are.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct TopicWish {
    /// Queues that producers write to. Those beyond are still read when there are fewer than before.
    queues: Option<i32>,
    message_type: Option<MessageType>,
    readable: Option<bool>,
    writable: Option<bool>,
}

/// What a topic is made for, as 5.x clients see it.
#[derive(Clone, Copy, Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "UPPERCASE")]
enum MessageType {
    Normal,
    Fifo,
    Delay,
    Transaction,
    Mixed,
}

impl TopicWish {
    /// Refuses what no topic can be.
    pub(crate) fn check(&self) -> Result<(), Problem> {
        match self.queues.filter(|queues| !(1..=QUEUES_MAX).contains(queues)) {
            Some(queues) => {
                Err(Problem::bad_request(format!("queues is {queues}, and must be 1 to {QUEUES_MAX}")))
            }
            None => Ok(()),
        }
    }

    /// Makes the request for it; `known` is how the topic is now.
    pub(crate) fn header(&self, topic: &str, known: Option<&TopicConfig>) -> CreateTopicRequestHeader {
        let permission = |wish: Option<bool>, bit: i32| {
            let has = wish.unwrap_or_else(|| known.is_none_or(|known| known.perm & bit != 0));
            if has { bit } else { 0 }
        };
        let queues =
            self.queues.unwrap_or_else(|| known.map_or(NEW_TOPIC_QUEUES, |known| known.write_queue_nums));
        let kind = self.message_type.map(|kind| format!("{kind:?}").to_uppercase());
        CreateTopicRequestHeader {
            topic: topic.into(),
            default_topic: name::AUTO_CREATE_TOPIC.into(),
            read_queue_nums: known.map_or(queues, |known| known.read_queue_nums.max(queues)),
            write_queue_nums: queues,
            perm: known.map_or(0, |known| known.perm & !(perm::READ | perm::WRITE))
                | permission(self.readable, perm::READ)
                | permission(self.writable, perm::WRITE),
            topic_filter_type: known.map(|known| known.topic_filter_type).unwrap_or_default().name().into(),
            topic_sys_flag: known.map(|known| known.topic_sys_flag),
            order: known.is_some_and(|known| known.order),
            attributes: kind.map(|kind| format!("+message.type={kind}").into()),
            force: false,
        }
    }
}

/// PUT /topics/{topic}: makes a topic or changes it, and answers when a NameServer knows it.
async fn change(
    State(shown): Shared,
    InPath(name): InPath<String>,
    JsonBody(wish): JsonBody<TopicWish>,
) -> Found<TopicDetail> {
    wish.check()?;
    let broker = broker_to_change(&shown)?;
    let header = wish.header(&name, broker.real_topic(&name).as_deref());
    let call = inside(&broker, request::UPDATE_AND_CREATE_TOPIC, header);
    topic::update_and_create_topic(&broker, call).answer().await?;
    one(State(shown), InPath(name)).await
}

/// What has gone with a topic, or from it.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct DeletedTopic {
    topic: String,
    messages: i64,
}

/// DELETE /topics/{topic}: with its messages, and with what groups have consumed of it.
async fn delete(State(shown): Shared, InPath(name): InPath<String>) -> Found<DeletedTopic> {
    let broker = broker_to_change(&shown)?;
    let missing = || Problem::not_found(format!("there is no topic {name}"));
    let config = broker.real_topic(&name).ok_or_else(missing)?;
    let cluster = broker.keys().broker_cluster_name.clone();
    let header = DeleteTopicRequestHeader { topic: name.as_str().into() };
    let call = inside(&broker, request::DELETE_TOPIC_IN_BROKER, header);
    let (messages, deleted) =
        read(move || (broker.message_count(&config), topic::delete_topic_in_broker(&broker, call))).await?;
    deleted.answer().await?;
    if let Some(name_server) = &shown.name_server {
        name_server.forget_topic(&name, &cluster);
    }
    Ok(Json(DeletedTopic { topic: name, messages }))
}

/// POST /topics/{topic}/empty: deletes its messages; the topic stays, and its readers go on with what comes next.
async fn empty(State(shown): Shared, InPath(name): InPath<String>) -> Found<DeletedTopic> {
    let broker = broker_to_change(&shown)?;
    if broker.real_topic(&name).is_none() {
        return Err(Problem::not_found(format!("there is no topic {name}")));
    }
    let emptied = shown.brokers.clone().empty(name.clone()).await;
    emptied
        .map(|messages| Json(DeletedTopic { topic: name, messages }))
        .map_err(|cause| Problem::new(StatusCode::CONFLICT, cause))
}

/// The purpose of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub(crate) enum TopicKind {
    Normal,
    Retry,
    DeadLetter,
    System,
}

/// A topic. What brokers elsewhere have not told yet is `None`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Topic {
    pub(crate) name: String,
    pub(crate) kind: TopicKind,
    /// `NORMAL`, `FIFO`, `DELAY`, `TRANSACTION`, `MIXED`.
    pub(crate) message_type: String,
    pub(crate) order: bool,
    pub(crate) readable: bool,
    pub(crate) writable: bool,
    pub(crate) read_queues: i32,
    pub(crate) write_queues: i32,
    /// Messages that can be read.
    pub(crate) messages: Option<i64>,
    /// Messages stored since the broker started.
    pub(crate) messages_in: Option<u64>,
}

/// A topic with its queues and readers.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct TopicDetail {
    #[serde(flatten)]
    topic: Topic,
    /// Made because a client asked for it, and removed unless it is used. Lists leave such topics out.
    provisional: bool,
    /// Messages given to all groups since the broker started.
    messages_out: u64,
    queues: Vec<Queue>,
    groups: Vec<Reader>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Queue {
    queue_id: i32,
    min_offset: i64,
    /// One past the last message.
    max_offset: i64,
    messages: i64,
    last_stored_ms: Option<i64>,
}

/// A group that reads a topic.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Reader {
    group: String,
    online: bool,
    lag: Option<i64>,
}

/// Reads every topic, sorted by name.
pub(super) fn topics(broker: &Broker) -> Vec<Topic> {
    let figures = broker.stats.topics();
    let stored = |topic: &str| figures.get(topic).map_or(0, |stats| stats.stored().0);
    broker.topics.all().into_iter().map(|config| topic(broker, &config, stored(&config.topic_name))).collect()
}

fn topic(broker: &Broker, config: &TopicConfig, messages_in: u64) -> Topic {
    let name = &config.topic_name;
    Topic {
        kind: kind(broker, name),
        message_type: config.attributes.get("message.type").map_or("NORMAL", String::as_str).to_owned(),
        order: config.order,
        readable: config.perm & perm::READ != 0,
        writable: config.perm & perm::WRITE != 0,
        read_queues: config.read_queue_nums,
        write_queues: config.write_queue_nums,
        messages: Some(broker.message_count(config)),
        messages_in: Some(messages_in),
        name: name.clone(),
    }
}

/// Reads one topic with its queues and readers; `None` when there is no such topic.
pub(super) fn topic_detail(broker: &Broker, name: &str) -> Option<TopicDetail> {
    let config = broker.topics.get(name)?;
    let stats = broker.stats.find_topic(name);
    let stored = stats.as_ref().map_or(0, |stats| stats.stored().0);
    let queue = |queue_id| {
        let (min_offset, max_offset) = broker.queue_bounds(name, queue_id);
        let last_stored_ms = last_stored_ms(broker, name, queue_id, max_offset);
        Queue { queue_id, min_offset, max_offset, messages: max_offset - min_offset, last_stored_ms }
    };
    let mut groups: BTreeSet<String> = broker.offsets.groups_of_topic(name).into_iter().collect();
    groups.extend(broker.consumers.groups_of_topic(name));
    let popped = broker.popped();
    let reader = |group: String| {
        let online = broker.consumers.group(&group);
        let lag = broker.keeps_offsets_of(&group).then(|| broker.lag(&popped, &group, &config));
        Reader { online: online.is_some(), lag, group }
    };
    Some(TopicDetail {
        topic: topic(broker, &config, stored),
        provisional: broker.topics.is_provisional(name),
        messages_out: stats
            .map_or(0, |stats| stats.groups().values().map(|group| group.handed_out().0).sum()),
        queues: queue_ids(&config).map(queue).collect(),
        groups: groups.into_iter().map(reader).collect(),
    })
}

pub(super) fn last_stored_ms(broker: &Broker, topic: &str, queue_id: i32, max_offset: i64) -> Option<i64> {
    let last = QueueOffset(max_offset - 1);
    (max_offset > 0).then(|| broker.store().store_timestamp_at(topic, queue_id, last)).flatten()
}

pub(super) fn kind(broker: &Broker, topic: &str) -> TopicKind {
    if topic.starts_with(name::RETRY_PREFIX) {
        TopicKind::Retry
    } else if topic.starts_with(name::DLQ_PREFIX) {
        TopicKind::DeadLetter
    } else if broker.topics.is_system(topic) {
        TopicKind::System
    } else {
        TopicKind::Normal
    }
}
