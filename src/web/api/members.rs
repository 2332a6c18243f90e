//! `/clients`: who is connected. `/groups/{group}/clients/{client}`: one consumer, asked itself: what it works on, what its threads
//! do, and whether it can consume a certain message.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use axum::http::Method;
use axum::http::StatusCode;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::extract::{InPath, JsonBody};
use super::groups::Client;
use super::{Found, Resource, Shared, inside, of_broker, running_broker};
use crate::broker::Broker;
use crate::broker::client::Member;
use crate::broker::client::connections::{consume_message_directly, get_consumer_running_info};
use crate::broker::name::INNER_PRODUCERS;
use crate::remoting::{CodedOutcome, CodedRefusal};
use crate::web::read;
use crate::wire::body::running::{CMResult, ConsumeMessageDirectlyResult, ConsumerRunningInfo};
use crate::wire::code::{request, response};
use crate::wire::command::Body;
use crate::wire::header::client::{
    ConsumeMessageDirectlyResultRequestHeader, GetConsumerRunningInfoRequestHeader,
};
use rmq_lite_admin::Problem;

pub(super) fn resource() -> Resource {
    Resource::new().on(Method::GET, "/clients", "Connected producers and consumers, sorted by their id", clients).on(Method::GET, "/groups/{group}/clients/{client}", "What a consumer says of itself; the client is named by its `client_id`", running).on(Method::DELETE, "/groups/{group}/clients/{client}", "Closes the connection of a consumer, as a broken network would; it may come back by itself", disconnect).on(Method::POST, "/groups/{group}/clients/{client}/consume", "Has one consumer consume a message now, whoever else did before; the progress of its group stays as it is", consume)
}

/// A connected client, and the groups in which it does something.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ConnectedClient {
    #[serde(flatten)]
    client: Client,
    produces: Vec<String>,
    consumes: Vec<String>,
}

/// GET /clients: producers and consumers by their id.
async fn clients(State(shown): Shared) -> Found<Vec<ConnectedClient>> {
    of_broker(shown, connected).await
}

fn connected(broker: &Broker) -> Vec<ConnectedClient> {
    let mut clients: BTreeMap<(String, String), ConnectedClient> = BTreeMap::new();
    let mut of = |member: &Member, group: &str, produces: bool| {
        let client = Client::of(broker, member);
        let key = (client.client_id.clone(), client.address.clone());
        let new = || ConnectedClient { client, produces: Vec::new(), consumes: Vec::new() };
        let known = clients.entry(key).or_insert_with(new);
        if produces { &mut known.produces } else { &mut known.consumes }.push(group.to_owned());
    };
    for (group, members) in broker.producers.all() {
        // Consumers send messages back by it.
        if group != INNER_PRODUCERS {
            for member in &members {
                of(member, &group, true);
            }
        }
    }
    for group in broker.consumers.names() {
        let members = broker.consumers.group(&group).map(|online| online.members).unwrap_or_default();
        for member in members.values() {
            of(member, &group, false);
        }
    }
    clients.into_values().collect()
}

/// What a consumer says of itself.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct RunningClient {
    client_id: String,
    /// Its settings, by Apache's names.
    properties: BTreeMap<String, String>,
    queues: Vec<OwnQueue>,
    /// What each of its threads does, as Java prints it; null from clients that cannot say.
    threads: Option<String>,
}

/// A queue that it reads.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct OwnQueue {
    topic: String,
    queue_id: i32,
    /// Messages that it has and has not finished.
    messages: i32,
    /// Whether it alone may consume the queue, in order.
    locked: bool,
}

/// GET /groups/{group}/clients/{client}
async fn running(State(shown): Shared, InPath(names): InPath<(String, String)>) -> Found<RunningClient> {
    let (group, client) = names;
    let broker = running_broker(&shown)?;
    let header = GetConsumerRunningInfoRequestHeader {
        consumer_group: group.as_str().into(),
        client_id: client.as_str().into(),
        jstack_enable: true,
    };
    let call = inside(&broker, request::GET_CONSUMER_RUNNING_INFO, header);
    let info: ConsumerRunningInfo = told(get_consumer_running_info(&broker, call)).await?;
    let queues = info.mq_table.into_iter().map(|(queue, state)| OwnQueue {
        topic: queue.topic,
        queue_id: queue.queue_id,
        messages: state.cached_msg_count,
        locked: state.locked,
    });
    let threads = info.jstack.filter(|threads| !threads.is_empty());
    Ok(Json(RunningClient {
        client_id: client,
        properties: info.properties,
        queues: queues.collect(),
        threads,
    }))
}

/// A client whose connection was closed.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Disconnected {
    client_id: String,
    /// Where it came from.
    address: String,
}

/// DELETE /groups/{group}/clients/{client}: closes its connection, as a broken network would.
async fn disconnect(State(shown): Shared, InPath(names): InPath<(String, String)>) -> Found<Disconnected> {
    let (group, client_id) = names;
    let broker = running_broker(&shown)?;
    let missing = || Problem::not_found(format!("{group} has no client {client_id}"));
    let member = broker.consumers.member(&group, &client_id).ok_or_else(missing)?;
    let address = member.peer.address().to_string();
    member.peer.close();
    tracing::info!(group, client_id, address, "a client was disconnected by hand");
    Ok(Json(Disconnected { client_id, address }))
}

/// Waits for what a client answers.
async fn told<T: DeserializeOwned>(asked: CodedOutcome) -> Result<T, Problem> {
    let refusal = |refusal: CodedRefusal| Problem::new(StatusCode::CONFLICT, refusal.remark);
    let reply = asked.answer().await.map_err(refusal)?;
    let refused = |why: &str| Problem::new(StatusCode::BAD_GATEWAY, format!("the client answers {why}"));
    if reply.code != response::SUCCESS {
        return Err(refused(&format!("{}: {}", reply.code, reply.remark.unwrap_or_default())));
    }
    let Body::One(body) = &reply.body else { return Err(refused("nothing")) };
    crate::wire::body::decode("what the client is asked for", body)
        .map_err(|cause| refused(&cause.to_string()))
}

/// The message that a consumer is to have.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct ConsumeWish {
    /// As in `/messages/{id}`.
    id: String,
}

/// How the consumer's listener has ended.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ConsumedOne {
    /// Whether it says that the message is consumed.
    consumed: bool,
    result: Option<CMResult>,
    /// What it threw, if it did.
    remark: Option<String>,
    took_ms: i64,
}

/// POST /groups/{group}/clients/{client}/consume: now, beside whatever else it consumes; its group's progress stays.
async fn consume(
    State(shown): Shared,
    InPath(names): InPath<(String, String)>,
    JsonBody(wish): JsonBody<ConsumeWish>,
) -> Found<ConsumedOne> {
    let ((group, client), ConsumeWish { id }) = (names, wish);
    let broker = running_broker(&shown)?;
    let store = broker.clone();
    let missing = Problem::not_found(format!("there is no message {id}"));
    let message = read(move || store.message(&id).map(|(message, _)| message)).await?.ok_or(missing)?;
    let header = ConsumeMessageDirectlyResultRequestHeader {
        consumer_group: group.as_str().into(),
        client_id: Some(client.as_str().into()),
        msg_id: Some(message.offset_id.as_str().into()),
        topic: Some(message.topic.as_str().into()),
        broker_name: None,
        topic_sys_flag: None,
        group_sys_flag: None,
    };
    let call = inside(&broker, request::CONSUME_MESSAGE_DIRECTLY, header);
    let done: ConsumeMessageDirectlyResult = told(consume_message_directly(&broker, call)).await?;
    Ok(Json(ConsumedOne {
        consumed: matches!(done.consume_result, Some(CMResult::CrSuccess | CMResult::CrCommit)),
        result: done.consume_result,
        remark: done.remark,
        took_ms: done.spent_time_mills,
    }))
}
