//! `/dead-letters/{group}`: where the open dead letters of a group came from, and how they are sent again or set aside, as `dlq`
//! does it.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::rejection::{JsonRejection, PathRejection};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use serde::Deserialize;
use serde_json::{Value, json};

use super::picture::Picture;
use super::{Remote, Shared};
use crate::broker::name;
use crate::cli::args::{LettersArgs, ResendArgs};
use crate::cli::dlq;
use crate::web::api::{Found, asked, in_path};
use crate::wire::message::property_name;
use rmq_lite_admin::Problem;

/// Open letters that are read to find the topics they came from.
const LOOKED_AT_MAX: usize = 10_000;

pub(super) fn routes() -> Router<Arc<Remote>> {
    Router::new()
        .route("/dead-letters/{group}", get(origins))
        .route("/dead-letters/{group}/resend", post(resend))
        .route("/dead-letters/{group}/purge", post(purge))
}

/// Returns what is known of the cluster; refuses a group without dead letters.
async fn picture_with_letters(remote: &Remote, group: &str) -> Result<Arc<Picture>, Problem> {
    let topic = name::dlq_topic(group);
    let has_letters = |picture: &Picture| picture.masters_of(&topic).next().is_some();
    let picture = remote.picture_with(has_letters).await?;
    let missing = || Problem::not_found(format!("the group {group} has no dead letters"));
    has_letters(&picture).then_some(picture).ok_or_else(missing)
}

/// GET /dead-letters/{group}
async fn origins(State(remote): Shared, group: Result<Path<String>, PathRejection>) -> Found<Value> {
    let group = in_path(group)?;
    let picture = picture_with_letters(&remote, &group).await?;
    let wish =
        LettersArgs { group: group.clone(), all: false, max: LOOKED_AT_MAX, broker: None, json: false };
    let mut letters: BTreeMap<Option<String>, usize> = BTreeMap::new();
    dlq::for_each_letter(&remote.cluster, &wish, |_, record| {
        *letters.entry(record.property(property_name::RETRY_TOPIC).map(str::to_owned)).or_default() += 1;
        Ok(())
    })
    .await?;
    let readers = |topic: &str| {
        let all = picture.readers(topic).into_iter();
        all.filter(|group| !name::is_system_group(group)).collect::<Vec<_>>()
    };
    let open = dlq::open(&remote.cluster, &group).await?;
    let unread = open - letters.values().sum::<usize>() as i64;
    let origins = letters.iter().map(|(topic, letters)| {
        let groups = topic.as_deref().map(readers).unwrap_or_default();
        json!({"topic": topic, "letters": letters, "groups": groups})
    });
    let mut response = json!({"group": group, "open": open, "origins": origins.collect::<Value>()});
    if unread > 0 {
        response["unread"] = unread.into();
    }
    Ok(Json(response))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ResendRequest {
    max: Option<usize>,
    #[serde(default)]
    only_to_group: bool,
}

/// POST /dead-letters/{group}/resend
async fn resend(
    State(remote): Shared,
    group: Result<Path<String>, PathRejection>,
    request: Result<Json<ResendRequest>, JsonRejection>,
) -> Found<Value> {
    let (group, request) = (in_path(group)?, asked(request)?);
    picture_with_letters(&remote, &group).await?;
    let wish = ResendArgs {
        group: group.clone(),
        offset: Vec::new(),
        all: false,
        max: request.max.unwrap_or(usize::MAX),
        to: request.only_to_group.then(|| name::retry_topic(&group)),
        broker: None,
        json: true,
    };
    if let Some(reason) = dlq::why_undeliverable(&remote.cluster, &wish).await? {
        return Err(Problem::new(StatusCode::CONFLICT, reason));
    }
    let mut resent = 0;
    let outcome = dlq::resend_open(&remote.cluster, &wish, &mut resent).await;
    remote.pictures.changed();
    let open = dlq::open(&remote.cluster, &group).await?;
    let mut answer = json!({"group": group, "resent": resent, "open": open});
    if let Err(cause) = outcome {
        answer["problem"] = format!("{cause:#}").into();
    }
    Ok(Json(answer))
}

/// POST /dead-letters/{group}/purge
async fn purge(State(remote): Shared, group: Result<Path<String>, PathRejection>) -> Found<Value> {
    let group = in_path(group)?;
    picture_with_letters(&remote, &group).await?;
    let purged = dlq::set_aside(&remote.cluster, &group).await?;
    remote.pictures.changed();
    Ok(Json(json!({"group": group, "purged": purged})))
}
