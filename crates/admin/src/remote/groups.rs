//! `/groups/{group}`: one consumer group with its members and its progress, where it is to go on, and what a member says.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::rejection::{JsonRejection, PathRejection};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use serde::Deserialize;
use serde_json::{Value, json};

use super::messages::find_one;
use super::picture::{Master, Picture, QueueState, addresses};
use super::topics::{broker_name, known};
use super::{Remote, Shared, overview};
use crate::broker::name;
use crate::web::api::{Found, asked, in_path, time_ms};
use crate::wire::body::running::{CMResult, ConsumeMessageDirectlyResult, ConsumerRunningInfo};
use crate::wire::code::{request, version_name};
use crate::wire::command::Request;
use crate::wire::header::client::{
    ConsumeMessageDirectlyResultRequestHeader, GetConsumerRunningInfoRequestHeader,
};
use crate::wire::header::group::DeleteSubscriptionGroupRequestHeader;
use crate::wire::header::offset::{ResetOffsetRequestHeader, UpdateConsumerOffsetRequestHeader};
use crate::wire::message::parse_offset_message_id;
use rmq_lite_admin::Problem;
use rmq_lite_text::suggest::did_you_mean;

pub(super) fn routes() -> Router<Arc<Remote>> {
    Router::new()
        .route("/groups/{group}", get(one).delete(delete))
        .route("/groups/{group}/offsets", post(move_offsets))
        .route("/groups/{group}/clients/{client}", get(running))
        .route("/groups/{group}/clients/{client}/consume", post(consume))
}

async fn one(State(remote): Shared, name: Result<Path<String>, PathRejection>) -> Found<Value> {
    let name = in_path(name)?;
    remote.pictures.look_at(&name);
    let picture = remote.picture_with(|picture| exists(picture, &name).is_ok()).await?;
    detail(&remote, &picture, &name).map(Json)
}

fn detail(remote: &Remote, picture: &Picture, name: &str) -> Result<Value, Problem> {
    exists(picture, name)?;
    let members = picture.members(name);
    let read = picture.topics_read_by(name, members.as_ref());
    let shared = Picture::keeps_offsets(members.as_ref());
    let mut queues = Vec::new();
    for topic in read.keys() {
        remote.pictures.look_at(topic);
        for queue in picture.queues(topic) {
            let mut object = json!({
                "topic": topic,
                "queue_id": queue.queue_id,
                "min_offset": queue.bounds.map(|bounds| bounds.min_offset),
                "max_offset": queue.bounds.map(|bounds| bounds.max_offset),
                "committed": queue.committed(name, topic),
                "lag": queue.lag(name, topic).filter(|_| shared),
            });
            if let Some(broker) = broker_name(picture, &queue, topic) {
                object["broker_name"] = broker.into();
            }
            queues.push(object);
        }
    }
    let clients = members.into_iter().flat_map(|members| members.connection_set).map(|member| {
        json!({
            "client_id": member.client_id,
            "address": member.client_addr,
            "language": member.language,
            "version": version_name(member.version),
            // Brokers keep it to themselves.
            "last_heard_ms": null,
        })
    });
    let clients: Value = clients.collect();
    let mut group = json!(overview::group(picture, name));
    group["clients"] = clients;
    group["queues"] = queues.into();
    Ok(group)
}

fn exists(picture: &Picture, group: &str) -> Result<(), Problem> {
    let missing = || {
        let near = did_you_mean(group, picture.groups().into_iter());
        Problem::not_found(format!("there is no consumer group {group}{near}"))
            .with("missing", "group".into())
    };
    picture.groups().contains(group).then_some(()).ok_or_else(missing)
}

fn refuse_system_group(group: &str) -> Result<(), Problem> {
    let refusal = || Problem::bad_request(format!("{group} belongs to the broker"));
    (!name::is_system_group(group)).then_some(()).ok_or_else(refusal)
}

/// DELETE /groups/{group}: with its offsets. A group whose members are connected would be back at once.
async fn delete(State(remote): Shared, name: Result<Path<String>, PathRejection>) -> Found<Value> {
    let name = in_path(name)?;
    refuse_system_group(&name)?;
    remote.pictures.look_at(&name);
    let picture = remote.latest().await?;
    let deleted = detail(&remote, &picture, &name)?;
    if deleted["online"] == true {
        let text =
            format!("{name} has {} consumers; it can be deleted when they have gone", deleted["members"]);
        return Err(Problem::new(StatusCode::CONFLICT, text));
    }
    let masters = addresses(picture.masters.iter().filter(|master| master.groups.contains(&name)));
    remote.cluster.ensure_masters(&masters).await?;
    for address in &masters {
        let header =
            DeleteSubscriptionGroupRequestHeader { group_name: name.as_str().into(), clean_offset: true };
        let asked = Request::new(request::DELETE_SUBSCRIPTIONGROUP, &header);
        remote.cluster.ask(address, asked).await?;
    }
    remote.pictures.changed();
    Ok(Json(deleted))
}

/// Where a group is to go on in a topic.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct OffsetsWish {
    topic: String,
    /// `begin`, `end`, or a time: the first message stored then or later.
    to: Option<String>,
    /// The queue that is meant, on every master; all unless told.
    queue_id: Option<i32>,
    /// The next message of each queue, instead of `to`: `3`, or `broker-a:3` where several masters have the topic.
    offsets: Option<BTreeMap<String, i64>>,
    #[serde(default)]
    dry_run: bool,
}

/// POST /groups/{group}/offsets
async fn move_offsets(
    State(remote): Shared,
    group: Result<Path<String>, PathRejection>,
    wish: Result<Json<OffsetsWish>, JsonRejection>,
) -> Found<Value> {
    let (group, wish) = (in_path(group)?, asked(wish)?);
    refuse_system_group(&group)?;
    let topic = &wish.topic;
    for name in [&group, topic] {
        remote.pictures.look_at(name);
    }
    let picture = remote.latest().await?;
    exists(&picture, &group)?;
    known(&picture, topic)?;
    let members = picture.members(&group);
    if !Picture::keeps_offsets(members.as_ref()) {
        let text = format!("each consumer of {group} keeps its own offsets, because it wants every message");
        return Err(Problem::new(StatusCode::CONFLICT, text));
    }
    // Where a group has never been it has nothing to go on from.
    let mut queues = picture.queues(topic);
    queues.retain(|queue| queue.master.groups.contains(&group));
    if let Some(unknown) = wish
        .offsets
        .iter()
        .flat_map(BTreeMap::keys)
        .find(|name| !queues.iter().any(|queue| queue.is_called(name)))
    {
        return Err(Problem::bad_request(format!("{topic} has no queue {unknown}")));
    }
    let mut moved = Vec::new();
    for queue in &queues {
        let Some(after) = wish.after(&remote, queue).await? else { continue };
        moved.push((queue, after));
    }
    if moved.is_empty() {
        return Err(Problem::bad_request(format!("{topic} has no such queue")));
    }
    if !wish.dry_run {
        remote.cluster.ensure_masters(&addresses(moved.iter().map(|(queue, _)| queue.master))).await?;
    }
    let mut answer = Vec::new();
    for (queue, after) in moved {
        if !wish.dry_run {
            let moved = go_on_at(&remote, &group, topic, queue, after, members.is_some()).await;
            remote.pictures.changed();
            moved?;
        }
        let before = queue.committed(&group, topic);
        let mut object = json!({"queue_id": queue.queue_id, "before": before, "after": after});
        if let Some(name) = broker_name(&picture, queue, topic) {
            object["broker_name"] = name.into();
        }
        answer.push(object);
    }
    Ok(Json(json!({"group": group, "topic": topic, "dry_run": wish.dry_run, "queues": answer})))
}

impl OffsetsWish {
    /// Returns the next message of a queue, if the queue is meant.
    async fn after(&self, remote: &Remote, queue: &QueueState<'_>) -> Result<Option<i64>, Problem> {
        let (begin, end) = remote.cluster.bounds(&queue.named(&self.topic)).await?;
        // Brokers may say -1 of a queue that never had a message.
        let end = end.max(0);
        let begin = begin.clamp(0, end);
        if let Some(offsets) = &self.offsets {
            let given = offsets.iter().find(|(name, _)| queue.is_called(name)).map(|(_, offset)| *offset);
            return match given {
                Some(given) if given > end => {
                    let (topic, queue_id) = (&self.topic, queue.queue_id);
                    let text = format!("queue {queue_id} of {topic} ends at {end}, before {given}");
                    Err(Problem::bad_request(text))
                }
                // What was before may have expired since.
                given => Ok(given.map(|given| given.max(begin))),
            };
        }
        if self.queue_id.is_some_and(|queue_id| queue_id != queue.queue_id) {
            return Ok(None);
        }
        match self.to.as_deref() {
            Some("begin") => Ok(Some(begin)),
            Some("end") => Ok(Some(end)),
            Some(at) => {
                let at = remote.cluster.offset_at(&queue.named(&self.topic), time_ms("to", at)?).await?;
                Ok(Some(at.clamp(begin, end)))
            }
            None => Err(Problem::bad_request("say to where: to begin, end or a time, or offsets")),
        }
    }
}

/// Has a group go on at an offset. Brokers before 5.2 can do that only while it has no members.
async fn go_on_at(
    remote: &Remote,
    group: &str,
    topic: &str,
    queue: &QueueState<'_>,
    offset: i64,
    is_online: bool,
) -> Result<(), Problem> {
    let (address, queue_id) = (&queue.master.address, queue.queue_id);
    let version = queue.master.told("brokerVersionDesc");
    let is_old = ["V3", "V4", "V5_0", "V5_1"].iter().any(|old| version.starts_with(old));
    let asked = match (is_old, is_online) {
        (true, true) => {
            let text = format!("{version} moves a group only while it has no consumers");
            return Err(Problem::new(StatusCode::CONFLICT, text));
        }
        (true, false) => {
            let (consumer_group, topic) = (group.into(), topic.into());
            let header =
                UpdateConsumerOffsetRequestHeader { consumer_group, topic, queue_id, commit_offset: offset };
            Request::new(request::UPDATE_CONSUMER_OFFSET, &header)
        }
        (false, _) => {
            let header = ResetOffsetRequestHeader {
                group: group.into(),
                topic: topic.into(),
                queue_id,
                offset: Some(offset),
                timestamp: -1,
                is_force: true,
            };
            Request::new(request::INVOKE_BROKER_TO_RESET_OFFSET, &header)
        }
    };
    remote.cluster.ask(address, asked).await?;
    Ok(())
}

/// Returns a broker to which a consumer is connected.
fn master_of<'a>(picture: &'a Picture, group: &str, client: &str) -> Result<&'a Master, Problem> {
    let missing = || Problem::not_found(format!("{group} has no client {client}"));
    picture.masters.iter().find(|master| master.has_member(group, client)).ok_or_else(missing)
}

/// GET /groups/{group}/clients/{client}: a broker passes the question on.
async fn running(
    State(remote): Shared,
    names: Result<Path<(String, String)>, PathRejection>,
) -> Found<Value> {
    let (group, client) = in_path(names)?;
    let header = GetConsumerRunningInfoRequestHeader {
        consumer_group: group.as_str().into(),
        client_id: client.as_str().into(),
        jstack_enable: true,
    };
    let picture = remote.picture_with(|picture| master_of(picture, &group, &client).is_ok()).await?;
    let master = master_of(&picture, &group, &client)?;
    let info: ConsumerRunningInfo =
        remote.cluster.read(&master.address, request::GET_CONSUMER_RUNNING_INFO, &header).await?;
    let queues = info.mq_table.into_iter().map(|(queue, state)| {
        json!({
            "topic": queue.topic,
            "queue_id": queue.queue_id,
            "messages": state.cached_msg_count,
            "locked": state.locked,
        })
    });
    let queues: Value = queues.collect();
    let threads = info.jstack.filter(|threads| !threads.is_empty());
    Ok(Json(
        json!({"client_id": client, "properties": info.properties, "queues": queues, "threads": threads}),
    ))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ConsumeWish {
    id: String,
}

/// POST /groups/{group}/clients/{client}/consume: the broker that has the message passes it to the consumer.
async fn consume(
    State(remote): Shared,
    names: Result<Path<(String, String)>, PathRejection>,
    wish: Result<Json<ConsumeWish>, JsonRejection>,
) -> Found<Value> {
    let ((group, client), ConsumeWish { id }) = (in_path(names)?, asked(wish)?);
    let picture = remote.picture_with(|picture| master_of(picture, &group, &client).is_ok()).await?;
    let master = master_of(&picture, &group, &client)?;
    let message = find_one(&remote, &picture, &id).await?;
    let host = parse_offset_message_id(&message.offset_id).map(|(host, _)| host.to_string());
    let owner = picture.masters.iter().find(|master| host.as_ref() == Ok(&master.address)).unwrap_or(master);
    let header = ConsumeMessageDirectlyResultRequestHeader {
        consumer_group: group.as_str().into(),
        client_id: Some(client.as_str().into()),
        msg_id: Some(message.offset_id.as_str().into()),
        broker_name: Some(owner.name.as_str().into()),
        topic: Some(message.topic.as_str().into()),
        topic_sys_flag: None,
        group_sys_flag: None,
    };
    let done: ConsumeMessageDirectlyResult =
        remote.cluster.read(&owner.address, request::CONSUME_MESSAGE_DIRECTLY, &header).await?;
    Ok(Json(json!({
        "consumed": matches!(done.consume_result, Some(CMResult::CrSuccess | CMResult::CrCommit)),
        "result": done.consume_result,
        "remark": done.remark,
        "took_ms": done.spent_time_mills,
    })))
}
