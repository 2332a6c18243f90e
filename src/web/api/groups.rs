//! `/groups`: consumer groups with their clients and their progress, and where they are to go on.

use std::collections::{BTreeMap, BTreeSet};

use axum::Extension;
use axum::Json;
use axum::extract::State;
use axum::http::Method;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

use super::extract::{InPath, InQuery, JsonBody};
use super::lists::{PartQuery, Rates};
use super::topics::{TopicKind, kind};
use super::{Found, Resource, Shared, broker_to_change, inside, list, named, of_broker, time_ms};
use crate::broker::client::Member;
use crate::broker::lag::{InvisibleMessages, ReadTopic};
use crate::broker::outstanding::Outstanding;
use crate::broker::{Broker, OFFSETS_FILE, group, name};
use crate::remoting::Protocol;
use crate::store::QueueOffset;
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::body::heartbeat::{ConsumeType, MessageModel};
use crate::wire::code;
use crate::wire::header::group::DeleteSubscriptionGroupRequestHeader;
use crate::wire::message::MessageRecord;
use rmq_lite_admin::Problem;

pub(super) fn resource() -> Resource {
    Resource::new().on(Method::GET, "/groups", "Consumer groups, sorted by name unless told", async |State(shown): Shared, Extension(rates): Extension<Arc<Rates>>, InQuery(query): InQuery<PartQuery>| list(shown, rates, query, groups).await).wrap(Rates::around).on(Method::GET, "/groups/{group}", "One consumer group with its clients and its progress by queue", one).on(Method::DELETE, "/groups/{group}", "Deletes a group that has no consumer now, with what it has consumed", delete).on(Method::POST, "/groups/{group}/offsets", "Says where a group is to go on in a topic, or with `dry_run` only what that would change; works with and without consumers. What was before, given as `offsets`, undoes it for the queues that had an offset", move_offsets).on(Method::POST, "/groups/{group}/clone", "Makes a group with the same settings, which goes on where this one does", clone)
}

async fn one(State(shown): Shared, InPath(name): InPath<String>) -> Found<GroupDetail> {
    named(shown, "consumer group", name, group_detail).await
}

/// Where a group is to go on in a topic.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct OffsetsWish {
    topic: String,
    /// `begin`, `end`, or a time: the first message stored then or later.
    to: Option<String>,
    /// The queue that is meant; all unless told.
    queue_id: Option<i32>,
    /// The next message of each queue, instead of `to`.
    offsets: Option<BTreeMap<i32, i64>>,
    /// Only to be told what would change.
    #[serde(default)]
    dry_run: bool,
}

/// Where a group was, and where it goes on.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct MovedOffsets {
    group: String,
    topic: String,
    /// Whether nothing was changed.
    dry_run: bool,
    queues: Vec<MovedOffset>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct MovedOffset {
    queue_id: i32,
    /// The next message so far; null if the group has consumed none of the queue.
    before: Option<i64>,
    after: i64,
}

impl OffsetsWish {
    /// Returns the next offset of each queue that is meant. Reads the store, and may wait for it.
    fn offsets(&self, broker: &Broker) -> Result<BTreeMap<i32, i64>, Problem> {
        let topic = &self.topic;
        let config = broker.real_topic(topic);
        let config = config.ok_or_else(|| Problem::not_found(format!("there is no topic {topic}")))?;
        let queues = 0..config.read_queue_nums;
        let of_queue = |queue_id: i32| -> Result<i64, Problem> {
            if !queues.contains(&queue_id) {
                let text = format!("{topic} has the queues 0 to {}, not {queue_id}", queues.end - 1);
                return Err(Problem::bad_request(text));
            }
            let (begin, end) = broker.queue_bounds(topic, queue_id);
            let given = self.offsets.as_ref().and_then(|offsets| offsets.get(&queue_id));
            Ok(match (given, self.to.as_deref()) {
                // What was before may have expired since.
                (Some(given), _) if *given <= end => (*given).max(begin),
                (Some(given), _) => {
                    let text = format!("queue {queue_id} of {topic} ends at {end}, before {given}");
                    return Err(Problem::bad_request(text));
                }
                (None, Some("begin")) => begin,
                (None, Some("end")) => end,
                (None, Some(at)) => broker.offset_at(topic, queue_id, time_ms("to", at)?).clamp(begin, end),
                (None, None) => {
                    return Err(Problem::bad_request("say to where: to begin, end or a time, or offsets"));
                }
            })
        };
        let wanted: Vec<i32> = match (&self.offsets, self.queue_id) {
            (Some(offsets), _) => offsets.keys().copied().collect(),
            (None, Some(queue_id)) => vec![queue_id],
            (None, None) => queues.clone().collect(),
        };
        wanted.into_iter().map(|queue_id| Ok((queue_id, of_queue(queue_id)?))).collect()
    }
}

/// Refuses the broker's own groups: their offsets say which dead letters are open, for one.
fn refuse_system_group(group: &str) -> Result<(), Problem> {
    if name::is_system_group(group) {
        return Err(Problem::bad_request(format!("{group} belongs to the broker")));
    }
    Ok(())
}

/// POST /groups/{group}/offsets: whether the group is online or not; answered when that is on the disk.
async fn move_offsets(
    State(shown): Shared,
    InPath(group): InPath<String>,
    JsonBody(wish): JsonBody<OffsetsWish>,
) -> Found<MovedOffsets> {
    refuse_system_group(&group)?;
    broker_to_change(&shown)?;
    let moved = of_broker(shown, move |broker| {
        if broker.groups.get(&group).is_none() {
            return Err(Problem::not_found(format!("there is no consumer group {group}")));
        }
        if !broker.keeps_offsets_of(&group) {
            let text =
                format!("each consumer of {group} keeps its own offsets, because it wants every message");
            return Err(Problem::new(StatusCode::CONFLICT, text));
        }
        let offsets = wish.offsets(broker)?;
        let before = |queue_id| broker.offsets.query(&group, &wish.topic, queue_id).map(|offset| offset.0);
        let queues = offsets.iter().map(|(queue_id, after)| MovedOffset {
            queue_id: *queue_id,
            before: before(*queue_id),
            after: *after,
        });
        let queues = queues.collect();
        if !wish.dry_run {
            broker.reset_offsets(&group, &wish.topic, &offsets);
        }
        let saved = (!wish.dry_run).then(|| broker.saving.now(&[OFFSETS_FILE]));
        Ok((MovedOffsets { group, topic: wish.topic, dry_run: wish.dry_run, queues }, saved))
    });
    let (moved, saved) = moved.await?.0?;
    if let Some(saved) = saved {
        saved.await.map_err(|why| {
            let text = format!("the group goes on there, but not after a restart: {why}");
            Problem::new(StatusCode::INTERNAL_SERVER_ERROR, text)
        })?;
    }
    Ok(Json(moved))
}

/// DELETE /groups/{group}: with its offsets. A group whose members are connected would be back at once.
async fn delete(State(shown): Shared, InPath(name): InPath<String>) -> Found<GroupDetail> {
    refuse_system_group(&name)?;
    let broker = broker_to_change(&shown)?;
    let Json(deleted) = one(State(shown), InPath(name.clone())).await?;
    if deleted.group.online {
        let text =
            format!("{name} has {} consumers; it can be deleted when they have gone", deleted.group.members);
        return Err(Problem::new(StatusCode::CONFLICT, text));
    }
    let header =
        DeleteSubscriptionGroupRequestHeader { group_name: name.as_str().into(), clean_offset: true };
    let call = inside(&broker, code::request::DELETE_SUBSCRIPTIONGROUP, header);
    group::delete_subscription_group(&broker, call).answer().await?;
    Ok(Json(deleted))
}

/// What a copy of a group is to be called.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct CloneWish {
    to: String,
}

/// POST /groups/{group}/clone: makes a group with the same settings, which goes on where this one does.
async fn clone(
    State(shown): Shared,
    InPath(name): InPath<String>,
    JsonBody(wish): JsonBody<CloneWish>,
) -> Found<GroupDetail> {
    let (name, CloneWish { to }) = (name, wish);
    refuse_system_group(&name)?;
    refuse_system_group(&to)?;
    let broker = broker_to_change(&shown)?;
    let missing = || Problem::not_found(format!("there is no consumer group {name}"));
    let config = broker.groups.get(&name).ok_or_else(missing)?;
    if broker.groups.get(&to).is_some() {
        return Err(Problem::new(StatusCode::CONFLICT, format!("there is a group {to} already")));
    }
    let config =
        SubscriptionGroupConfig { group_name: to.clone(), ..SubscriptionGroupConfig::clone(&config) };
    broker.groups.update(config).map_err(Problem::bad_request)?;
    // Its retries are its own.
    let read = broker.offsets.topics_of_group(&name).into_iter();
    for topic in read.filter(|topic| !topic.starts_with(name::RETRY_PREFIX)) {
        broker.offsets.clone_group(&name, &to, &topic);
    }
    broker.saving.now(&[OFFSETS_FILE]).await.map_err(|why| {
        let text = format!("the copy may begin with the first message after a restart: {why}");
        Problem::new(StatusCode::INTERNAL_SERVER_ERROR, text)
    })?;
    one(State(shown), InPath(to)).await
}

/// A consumer group. What brokers elsewhere do not tell is `None`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Group {
    pub(crate) name: String,
    pub(crate) system: bool,
    pub(crate) online: bool,
    pub(crate) members: usize,
    pub(crate) consume_type: Option<ConsumeType>,
    pub(crate) message_model: Option<MessageModel>,
    /// Messages behind the committed offsets, as Apache counts them; null when its clients keep the offsets.
    pub(crate) lag: Option<i64>,
    /// Messages that the group has yet to finish, wherever they are; null when its clients keep the offsets.
    pub(crate) outstanding: Option<i64>,
    pub(crate) in_flight: Option<i64>,
    pub(crate) retrying: Option<i64>,
    pub(crate) delayed: Option<i64>,
    /// Dead letters that were neither sent again nor set aside.
    pub(crate) dead_letters: Option<i64>,
    /// Messages that it was given since the broker started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) messages_out: Option<u64>,
    pub(crate) topics: Vec<GroupTopic>,
}

/// A topic that a group reads.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct GroupTopic {
    pub(crate) topic: String,
    pub(crate) kind: TopicKind,
    /// The filter of the group's clients; null when it is offline.
    pub(crate) subscription: Option<String>,
    pub(crate) lag: Option<i64>,
}

/// A group with its clients and its progress by queue.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct GroupDetail {
    #[serde(flatten)]
    group: Group,
    clients: Vec<GroupMember>,
    queues: Vec<GroupQueue>,
}

/// A connected client.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct Client {
    pub(super) client_id: String,
    pub(super) address: String,
    language: &'static str,
    version: String,
    protocol: &'static str,
    last_heard_ms: i64,
}

impl Client {
    pub(super) fn of(broker: &Broker, member: &Member) -> Self {
        let last_heard_ms = broker.clock().unskewed_ms_of_liveness(member.last_update_ms);
        Self {
            client_id: member.client_id.clone(),
            address: member.peer.address().to_string(),
            language: member.language.name(),
            version: code::version_name(member.version),
            protocol: if member.peer.protocol() == Protocol::Grpc { "gRPC" } else { "remoting" },
            last_heard_ms: last_heard_ms + broker.clock().skew_ms(),
        }
    }
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct GroupMember {
    #[serde(flatten)]
    client: Client,
    /// What it subscribes to by itself, such as `orders (paid), refunds`; null for one that chooses its queues.
    subscriptions: Option<String>,
    pops: bool,
    /// The queues of each topic from which it last got messages.
    last_read: BTreeMap<String, BTreeSet<i32>>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct GroupQueue {
    topic: String,
    queue_id: i32,
    min_offset: i64,
    max_offset: i64,
    /// The next message to consume; null before the first commit.
    committed: Option<i64>,
    lag: Option<i64>,
    /// The first message that the group has yet to finish here.
    waiting: Option<WaitingMessage>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct WaitingMessage {
    id: String,
    stored_ms: i64,
}

impl WaitingMessage {
    fn at(broker: &Broker, topic: &str, queue_id: i32, offset: i64) -> Option<Self> {
        let entry = broker.store().queue_entries(topic, queue_id, QueueOffset(offset), 1).pop()?;
        let bytes = broker.store().read_record(entry.physical_offset).ok()??;
        let record = MessageRecord::decode(&bytes).ok()?;
        Some(Self { id: record.message_id(), stored_ms: record.store_timestamp })
    }
}

/// Reads every group that is configured or online, sorted by name.
pub(super) fn groups(broker: &Broker) -> Vec<Group> {
    let popped = broker.popped();
    let names = broker.group_names();
    let outstanding = broker.outstanding(&names.iter().map(String::as_str).collect::<Vec<_>>());
    names.iter().zip(outstanding).map(|(name, left)| group(broker, &popped, name, left)).collect()
}

fn group(broker: &Broker, popped: &InvisibleMessages, name: &str, left: Outstanding) -> Group {
    let online = broker.consumers.group(name);
    let shared = broker.keeps_offsets_of(name);
    let read = broker.topics_read_by(name).into_iter();
    let topics: Vec<GroupTopic> = read
        .map(|ReadTopic { config, subscription }| GroupTopic {
            kind: kind(broker, &config.topic_name),
            subscription,
            lag: shared.then(|| broker.lag(popped, name, &config)),
            topic: config.topic_name.clone(),
        })
        .collect();
    let left = if shared { left } else { Outstanding::default() };
    let lag: i64 = topics.iter().filter_map(|topic| topic.lag).sum();
    let figures = topics.iter().filter_map(|topic| broker.stats.known_group(name, &topic.topic));
    Group {
        messages_out: Some(figures.map(|stats| stats.handed_out().0).sum()),
        system: name::is_system_group(name),
        online: online.is_some(),
        members: online.as_ref().map_or(0, |online| online.members.len()),
        consume_type: online.as_ref().map(|online| online.consume_type),
        message_model: online.as_ref().map(|online| online.message_model),
        lag: shared.then_some(lag),
        // Only the lag has the queues that the group has never read.
        outstanding: shared.then_some(left.messages.max(lag + left.delayed)),
        in_flight: Some(left.in_flight),
        retrying: Some(left.retrying),
        delayed: Some(left.delayed),
        dead_letters: Some(broker.open_dead_letters(name)),
        topics,
        name: name.to_owned(),
    }
}

/// Reads one group with its clients and progress; `None` when it is neither configured nor online.
pub(super) fn group_detail(broker: &Broker, name: &str) -> Option<GroupDetail> {
    let online = broker.consumers.group(name);
    if online.is_none() && broker.groups.get(name).is_none() {
        return None;
    }
    let reads = broker.reads_of(name);
    let client = |member: Member| {
        let reads = reads.get(&member.peer.address()).cloned().unwrap_or_default();
        GroupMember {
            client: Client::of(broker, &member),
            subscriptions: member.wish.map(|wish| wish.subscriptions.clone()),
            pops: reads.pops || member.peer.protocol() == Protocol::Grpc,
            last_read: reads.queues,
        }
    };
    let shared = broker.keeps_offsets_of(name);
    let popped = broker.popped();
    let mut queues = Vec::new();
    for ReadTopic { config, .. } in broker.topics_read_by(name) {
        let committed = broker.offsets.committed(name, &config.topic_name);
        let lags = broker.queue_lags(&popped, name, &config);
        queues.extend(lags.into_iter().map(|(queue_id, lag)| {
            let (min_offset, max_offset) = broker.queue_bounds(&config.topic_name, queue_id);
            let committed = committed.get(&queue_id).copied();
            let topic = config.topic_name.clone();
            let first = lag.first.filter(|_| shared);
            let waiting = first.and_then(|first| WaitingMessage::at(broker, &topic, queue_id, first));
            let lag = shared.then_some(lag.messages);
            GroupQueue { topic, queue_id, min_offset, max_offset, committed, lag, waiting }
        }));
    }
    let clients = online.into_iter().flat_map(|online| online.members.into_values()).map(client).collect();
    let left = broker.outstanding(&[name]).remove(0);
    Some(GroupDetail { group: group(broker, &popped, name, left), clients, queues })
}
