//! `/messages`: sends messages of every kind, for tests and for people who have no client at hand.
//!
//! Each goes the way of a message that a producer sends, so it is checked, delayed or held back like one.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::routing::post;
use bytes::Bytes;
use serde::Serialize;
use serde_json::json;

use super::topics::NEW_TOPIC_QUEUES;
use super::{Found, Resource, Shared, inside, running_broker};
use crate::broker::{Broker, send, transaction};
use crate::document;
use crate::remoting::{Call, Refusal};
use crate::web::problem::Problem;
use crate::wire::code::request;
use crate::wire::header::send::SendMessageRequestHeader;
use crate::wire::message::{property, property_name};
use rmq_lite_client::message::NewMessage;

/// Most messages of one request.
const MESSAGES_MAX: usize = 1_000;

pub(super) fn resource() -> Resource {
    Resource {
        routes: vec![("/messages", post(send_messages).get(super::stored_messages::page))],
        openapi: OPENAPI,
    }
}

/// A message that was sent.
#[derive(Serialize)]
struct SentMessage {
    /// By which `/await` and `/timeline` find it as a key.
    id: String,
    topic: String,
    /// Its index in its queue; that of the topic where it waits, if it does.
    queue_offset: i64,
}

#[derive(Serialize)]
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
                    refusal.remark = format!("line {}: {}", message.line, refusal.remark);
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
) -> Result<SentMessage, Refusal> {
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
        .request(queues, broker.clock.unskewed_ms())
        .map_err(|text| document::Error::new(message.line, text))?;
    Ok(Call { body, ..inside(broker, request::SEND_MESSAGE_V2, header) })
}

/// This resource's part of the OpenAPI document.
const OPENAPI: &str = r##"{
  "paths": {
    "/messages": {
      "get": {
        "summary": "One page of the messages of one topic or of all; a request looks at 20,000 at most, and `older` or `newer` says where to go on",
        "parameters": [
          {"$ref": "#/components/parameters/message_tag"},
          {"$ref": "#/components/parameters/message_key"},
          {"$ref": "#/components/parameters/message_body_contains"},
          {"$ref": "#/components/parameters/message_json"},
          {"$ref": "#/components/parameters/message_sql"},
          {"$ref": "#/components/parameters/message_since"},
          {"$ref": "#/components/parameters/message_max"},
          {"$ref": "#/components/parameters/message_newest"},
          {"$ref": "#/components/parameters/message_before"},
          {"$ref": "#/components/parameters/message_from"},
          {"$ref": "#/components/parameters/message_until"},
          {"name": "topic", "in": "query", "schema": {"type": "string"}, "description": "all to which producers send unless told"}
        ],
        "responses": {
          "200": {
            "description": "OK",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Messages"}}}
          }
        }
      },
      "post": {
        "summary": "Sends one message, or a list of them in order until one is refused; a request has 64 KiB at most",
        "description": "The body may also be JSON Lines or YAML, with comments, or an object with a list `messages`. A number is taken as typed where text is expected. A message as GET answers it is sent as a copy. An error names the `line`.",
        "requestBody": {
          "required": true,
          "content": {
            "application/json": {
              "schema": {
                "oneOf": [
                  {"$ref": "#/components/schemas/NewMessage"},
                  {"type": "array", "items": {"$ref": "#/components/schemas/NewMessage"}, "maxItems": 1000}
                ]
              }
            },
            "application/jsonl": {"schema": {"type": "string"}},
            "application/yaml": {"schema": {"type": "string"}}
          }
        },
        "responses": {
          "200": {
            "description": "OK",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/SentMessages"}}}
          }
        }
      }
    }
  },
  "schemas": {
    "NewMessage": {
      "type": "object",
      "required": ["topic", "body"],
      "properties": {
        "topic": {"type": "string"},
        "body": {"type": ["string", "number", "boolean", "object", "array"], "description": "an object or a list is sent as compact JSON"},
        "body_encoding": {"enum": ["text", "base64"], "type": "string", "description": "how `body` is written; `text` unless told"},
        "tag": {"type": "string"},
        "keys": {"type": ["array", "string", "number"], "items": {"type": ["string", "number"]}},
        "key": {"type": ["string", "number"], "description": "one key, instead of `keys`"},
        "properties": {"type": "object", "additionalProperties": {"type": ["string", "number", "boolean"]}},
        "delay": {"type": "string", "description": "after which time it is delivered, such as 500ms or 2h"},
        "deliver_at": {"type": "string", "format": "date-time", "description": "when it is delivered"},
        "sharding_key": {"type": "string", "description": "messages with the same one are in one queue"},
        "message_group": {"type": "string", "description": "another name for `sharding_key`"},
        "queue_id": {"type": "integer", "format": "int32", "minimum": 0, "description": "the queue; the server chooses one by default"},
        "transaction": {
          "enum": ["commit", "rollback", "pending"],
          "type": "string",
          "description": "sends it in a transaction, which is decided at once or left open"
        }
      },
      "additionalProperties": false
    },
    "SentMessages": {
      "type": "object",
      "required": ["messages"],
      "properties": {"messages": {"type": "array", "items": {"$ref": "#/components/schemas/SentMessage"}}}
    },
    "SentMessage": {
      "type": "object",
      "required": ["id", "topic", "queue_offset"],
      "properties": {
        "id": {"type": "string", "description": "by which `/await` and `/timeline` find it as a key"},
        "topic": {"type": "string"},
        "queue_offset": {
          "type": "integer",
          "format": "int64",
          "description": "its index in its queue; that of the topic where it waits, if it does"
        }
      }
    }
  }
}"##;
