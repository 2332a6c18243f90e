//! `/messages`: sends messages of every kind, for tests and for people who have no client at hand.
//!
//! Each goes the way of a message that a producer sends, so it is checked, delayed or held back like one.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::Method;
use bytes::Bytes;
use serde::Serialize;
use serde_json::json;

use super::topics::NEW_TOPIC_QUEUES;
use super::{Found, Resource, Shared, inside, running_broker};
use crate::broker::{Broker, send, transaction};
use crate::document;
use crate::remoting::{Call, CodedRefusal};
use crate::wire::code::request;
use crate::wire::header::send::SendMessageRequestHeader;
use crate::wire::message::{property, property_name};
use rmq_lite_admin::Problem;
use rmq_lite_client::message::NewMessage;

/// Most messages of one request.
const MESSAGES_MAX: usize = 1_000;

pub(super) fn resource() -> Resource {
    Resource::new().on(
        Method::POST,
        "/messages",
        "Sends one message, or a list of them in order until one is refused; a request has 64 KiB at most",
        send_messages,
    )
}

/// A message that was sent.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct SentMessage {
    /// By which `/await` and `/timeline` find it as a key.
    id: String,
    topic: String,
    /// Its index in its queue; that of the topic where it waits, if it does.
    queue_offset: i64,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct SentMessages {
    messages: Vec<SentMessage>,
}

/// POST /messages: one message, or a list of them, which are sent in order until one is refused.
async fn send_messages(State(shown): Shared, body: Bytes) -> Found<SentMessages> {
    // Nothing is sent of a request that has a mistake.
    let messages = read_messages(&body)?;
    let broker = running_broker(&shown)?;
    let calls: Vec<SendCall> =
        messages.iter().map(|message| call(&broker, message)).collect::<Result<_, _>>()?;
    let mut sent = Vec::with_capacity(calls.len());
    for (call, message) in calls.iter().zip(&messages) {
        match send_one(&broker, call, message.decision()).await {
            Ok(message) => sent.push(message),
            Err(mut refusal) => {
                if messages.len() > 1 {
                    refusal.remark = refusal.remark.at_line(message.line);
                }
                return Err(Problem::from(refusal).with("sent", json!(sent)));
            }
        }
    }
    Ok(Json(SentMessages { messages: sent }))
}

/// Reads the body of POST /messages.
pub(crate) fn read_messages(body: &[u8]) -> Result<Vec<NewMessage>, Problem> {
    if body.trim_ascii().is_empty() {
        return Err(Problem::bad_request(
            "the request body is empty; send a message with `topic` and `body`",
        ));
    }
    let nodes = document::items(body, &["messages"])?;
    if nodes.len() > MESSAGES_MAX {
        let text = format!("{} messages in one request, at most {MESSAGES_MAX} are taken", nodes.len());
        return Err(Problem::bad_request(text));
    }
    let defaults = NewMessage::default();
    nodes.into_iter().map(|node| Ok(NewMessage::read(node, &defaults)?)).collect()
}

type SendCall = Call<SendMessageRequestHeader>;

async fn send_one(
    broker: &Arc<Broker>,
    call: &SendCall,
    commit: Option<bool>,
) -> Result<SentMessage, CodedRefusal> {
    let topic = call.header.topic.to_string();
    let properties = call.header.properties.as_deref().unwrap_or_default();
    let id = property(properties, property_name::UNIQ_KEY).unwrap_or_default().to_owned();
    let sent = send::send(broker, call).await?;
    if let Some(commit) = commit
        && let Some(half) = transaction::undecided(broker, &topic, &id)
    {
        transaction::end(broker, &half, commit, call.peer.address())?;
        broker.committed().await?;
    }
    Ok(SentMessage { id, topic, queue_offset: sent.queue_offset })
}

/// Makes the request that a producer would send.
fn call(broker: &Broker, message: &NewMessage) -> Result<SendCall, document::Error> {
    let config = broker.topics.get(&message.topic);
    let queues = config.map_or(NEW_TOPIC_QUEUES, |config| config.write_queue_nums);
    let (header, body) = message
        .request(queues, broker.clock().unskewed_ms())
        .map_err(|text| document::Error::new(message.line, text))?;
    Ok(Call { body, ..inside(broker, request::SEND_MESSAGE_V2, header) })
}
