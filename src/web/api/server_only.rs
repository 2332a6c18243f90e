//! The operations on topics and clients for which the remoting protocol has no request, so that only a server has them.

use axum::Json;
use axum::extract::State;
use axum::http::{Method, StatusCode};
use rmq_lite_admin::Problem;
use rmq_lite_admin::errors::{client_not_found, topic_not_found};
use rmq_lite_admin::model::{DeletedTopic, DisconnectedClient};

use super::extract::InPath;
use super::{JsonResult, Resource, Shared, broker_to_change, running_broker};

pub(super) fn resource() -> Resource {
    Resource::new()
        .on(
            Method::POST,
            "/topics/{topic}/empty",
            "Deletes the messages of a topic. Its consumers continue with the next one; delayed and half messages still arrive",
            empty,
        )
        .on(Method::DELETE, "/groups/{group}/clients/{client}", "Closes a consumer's connection, as a network failure would; it may reconnect", disconnect)
}

async fn empty(State(state): Shared, InPath(topic): InPath<String>) -> JsonResult<DeletedTopic> {
    broker_to_change(&state)?.real_topic(&topic).ok_or_else(|| topic_not_found(&topic, &[]))?;
    let emptied = state.control().empty_topic(topic.clone()).await;
    let messages = emptied.map_err(|cause| Problem::new(StatusCode::CONFLICT, cause))?;
    Ok(Json(DeletedTopic { topic, messages: Some(messages) }))
}

async fn disconnect(
    State(state): Shared,
    InPath((group, client_id)): InPath<(String, String)>,
) -> JsonResult<DisconnectedClient> {
    let address = running_broker(&state)?.disconnect_consumer(&group, &client_id);
    let address = address.ok_or_else(|| client_not_found(&group, &client_id))?.to_string();
    Ok(Json(DisconnectedClient { client_id, address }))
}
