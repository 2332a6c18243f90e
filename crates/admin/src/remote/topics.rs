//! `/topics/{topic}`: one topic on all masters that have it; how it is made, changed and deleted.

use std::sync::Arc;

use axum::extract::rejection::{JsonRejection, PathRejection};
use axum::extract::{Path, State};
use axum::routing::get;
use axum::{Json, Router};
use serde_json::{Value, json};

use super::picture::{Picture, QueueState, addresses};
use super::{Remote, Shared, overview};
use crate::web::api::{Found, TopicWish, asked, in_path};
use crate::wire::code::request;
use crate::wire::command::Request;
use rmq_lite_admin::Problem;
use rmq_lite_text::suggest::did_you_mean;

pub(super) fn routes() -> Router<Arc<Remote>> {
    Router::new().route("/topics/{topic}", get(one).put(change).delete(delete))
}

/// Returns what is known of the cluster; refuses a topic that no master has.
pub(super) async fn picture_with_topic(remote: &Remote, topic: &str) -> Result<Arc<Picture>, Problem> {
    remote.pictures.look_at(topic);
    let picture = remote.picture_with(|picture| known(picture, topic).is_ok()).await?;
    known(&picture, topic)?;
    Ok(picture)
}

/// Refuses a topic that no master has.
pub(super) fn known(picture: &Picture, topic: &str) -> Result<(), Problem> {
    let missing = || {
        let near = did_you_mean(topic, picture.topics().into_keys());
        Problem::not_found(format!("there is no topic {topic}{near}")).with("missing", "topic".into())
    };
    picture.masters_of(topic).next().map(|_| ()).ok_or_else(missing)
}

/// Returns the name of the queue's broker, if there are several for its topic.
pub(super) fn broker_name<'a>(picture: &Picture, queue: &QueueState<'a>, topic: &str) -> Option<&'a str> {
    (picture.masters_of(topic).count() > 1).then_some(&*queue.master.name)
}

async fn one(State(remote): Shared, name: Result<Path<String>, PathRejection>) -> Found<Value> {
    let name = in_path(name)?;
    let picture = picture_with_topic(&remote, &name).await?;
    let configs: Vec<_> = picture.masters_of(&name).map(|master| &master.topics[&name]).collect();
    let queue = |queue: QueueState<'_>| {
        let last_ms = queue.bounds.map(|bounds| bounds.last_update_timestamp).filter(|last| *last > 0);
        let mut object = json!({
            "queue_id": queue.queue_id,
            "min_offset": queue.bounds.map(|bounds| bounds.min_offset),
            "max_offset": queue.bounds.map(|bounds| bounds.max_offset),
            "messages": queue.messages(),
            "last_stored_ms": last_ms,
        });
        if let Some(name) = broker_name(&picture, &queue, &name) {
            object["broker_name"] = name.into();
        }
        object
    };
    let group = |group: &str| {
        let members = picture.members(group);
        let lag = if Picture::keeps_offsets(members.as_ref()) { picture.lag(group, &name) } else { None };
        json!({"group": group, "online": members.is_some(), "lag": lag})
    };
    let mut topic = json!(overview::topic(&picture, &configs));
    topic["provisional"] = false.into();
    topic["queues"] = picture.queues(&name).into_iter().map(queue).collect();
    topic["groups"] = picture.readers(&name).into_iter().map(group).collect();
    Ok(Json(topic))
}

/// PUT /topics/{topic}: on the masters that have it, or on all if it is new.
async fn change(
    State(remote): Shared,
    name: Result<Path<String>, PathRejection>,
    wish: Result<Json<TopicWish>, JsonRejection>,
) -> Found<Value> {
    let (name, wish) = (in_path(name)?, asked(wish)?);
    wish.check()?;
    let picture = remote.latest().await?;
    let is_new = picture.masters_of(&name).next().is_none();
    let meant =
        if is_new { remote.cluster.running_masters().await? } else { addresses(picture.masters_of(&name)) };
    remote.cluster.ensure_masters(&meant).await?;
    for master in picture.masters.iter().filter(|master| meant.contains(&master.address)) {
        let header = wish.header(&name, master.topics.get(&name));
        let asked = Request::new(request::UPDATE_AND_CREATE_TOPIC, &header);
        let changed = remote.cluster.ask(&master.address, asked).await;
        remote.pictures.changed();
        changed?;
    }
    one(State(remote), Ok(Path(name))).await
}

/// DELETE /topics/{topic}
async fn delete(State(remote): Shared, name: Result<Path<String>, PathRejection>) -> Found<Value> {
    let name = in_path(name)?;
    remote.pictures.look_at(&name);
    let picture = remote.latest().await?;
    known(&picture, &name)?;
    let messages: Option<i64> = picture.queues(&name).iter().map(QueueState::messages).sum();
    let masters = addresses(picture.masters_of(&name));
    let deleted = remote.cluster.delete_topic(&name, &masters, None).await;
    remote.pictures.changed();
    deleted?;
    Ok(Json(json!({"topic": name, "messages": messages})))
}
