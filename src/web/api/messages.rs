//! `/messages`: sends messages of every kind, for tests and for people who have no client at hand.
//!
//! Each goes the way of a message that a producer sends, so it is checked, delayed or held back like one.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::extract::rejection::JsonRejection;
use axum::routing::post;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::topics::NEW_TOPIC_QUEUES;
use super::{Found, Resource, Shared, asked, inside, running_broker};
use crate::broker::name::AUTO_CREATE_TOPIC;
use crate::broker::{Broker, send, transaction};
use crate::clock::parse_span;
use crate::remoting::{Call, Refusal};
use crate::web::problem::Problem;
use crate::wire::code::request;
use crate::wire::header::send::SendMessageRequestHeader;
use crate::wire::message::{
    NAME_VALUE_SEPARATOR, PROPERTY_SEPARATOR, append_property, java_string_hash, property, property_name,
    sys_flag,
};

/// Most messages of one request.
const MESSAGES_MAX: usize = 1_000;
/// The producer group of these messages.
const GROUP: &str = "rmq-lite-http";
/// Properties that have a field of their own.
const WITH_FIELD: [&str; 8] = [
    property_name::KEYS,
    property_name::PGROUP,
    property_name::SHARDING_KEY,
    property_name::TAGS,
    property_name::TIMER_DELAY_MS,
    property_name::TIMER_DELIVER_MS,
    property_name::TRAN_MSG,
    property_name::UNIQ_KEY,
];

pub(super) fn resource() -> Resource {
    Resource {
        routes: vec![("/messages", post(send_messages).get(super::stored_messages::page))],
        openapi: OPENAPI,
    }
}

/// A message to send.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewMessage {
    pub(crate) topic: String,
    body: String,
    #[serde(default)]
    body_encoding: BodyEncoding,
    tag: Option<String>,
    #[serde(default)]
    keys: Vec<String>,
    #[serde(default)]
    properties: BTreeMap<String, String>,
    /// After which time it is delivered.
    delay: Option<String>,
    /// When it is delivered.
    deliver_at: Option<String>,
    /// Messages with the same one are in one queue.
    sharding_key: Option<String>,
    transaction: Option<Decision>,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum BodyEncoding {
    #[default]
    Text,
    Base64,
}

/// What becomes of a transaction at once.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Decision {
    Commit,
    Rollback,
    Pending,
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
async fn send_messages(
    State(shown): Shared,
    messages: Result<Json<Value>, JsonRejection>,
) -> Found<SentMessages> {
    // Nothing is sent of a request that has a mistake.
    let parsed = parse(asked(messages)?)?;
    let broker = running_broker(&shown)?;
    let calls: Vec<(SendCall, Option<Decision>)> = parsed
        .into_iter()
        .map(|message| Ok((message.call(&broker).map_err(Problem::bad_request)?, message.transaction)))
        .collect::<Result<_, Problem>>()?;
    let mut sent = Vec::with_capacity(calls.len());
    for (call, decision) in calls {
        match send_one(&broker, &call, decision).await {
            Ok(message) => sent.push(message),
            Err(refusal) => return Err(Problem::from(refusal).with("sent", json!(sent))),
        }
    }
    Ok(Json(SentMessages { messages: sent }))
}

/// Reads one message or a list of them.
pub(crate) fn parse(messages: Value) -> Result<Vec<NewMessage>, Problem> {
    let messages = match messages {
        Value::Array(messages) => messages,
        one => vec![one],
    };
    if messages.len() > MESSAGES_MAX {
        let text = format!("{} messages in one request, at most {MESSAGES_MAX} are taken", messages.len());
        return Err(Problem::bad_request(text));
    }
    let parsed: Result<Vec<NewMessage>, _> = messages.into_iter().map(serde_json::from_value).collect();
    parsed.map_err(|cause| Problem::bad_request(cause.to_string()))
}

type SendCall = Call<SendMessageRequestHeader>;

async fn send_one(
    broker: &Arc<Broker>,
    call: &SendCall,
    decision: Option<Decision>,
) -> Result<SentMessage, Refusal> {
    let topic = call.header.topic.to_string();
    let properties = call.header.properties.as_deref().unwrap_or_default();
    let id = property(properties, property_name::UNIQ_KEY).unwrap_or_default().to_owned();
    let sent = send::send(broker, call).await?;
    if let Some(decision) = decision.filter(|decision| *decision != Decision::Pending)
        && let Some(half) = transaction::undecided(broker, &topic, &id)
    {
        transaction::end(broker, &half, decision == Decision::Commit, call.peer.address())?;
        broker.committed().await?;
    }
    Ok(SentMessage { id, topic, queue_offset: sent.queue_offset })
}

impl NewMessage {
    /// Makes the request that a producer would send; the error is one line for a person.
    fn call(&self, broker: &Broker) -> Result<SendCall, String> {
        let config = broker.topics.get(&self.topic);
        let queues = config.map_or(NEW_TOPIC_QUEUES, |config| config.write_queue_nums);
        let (header, body) = self.request(queues, broker.clock.unskewed_ms())?;
        Ok(Call { body, ..inside(broker, request::SEND_MESSAGE_V2, header) })
    }

    /// Says whether it is sent in a transaction.
    pub(crate) fn is_transactional(&self) -> bool {
        self.transaction.is_some()
    }

    /// Says whether it is delivered later than it is sent.
    pub(crate) fn is_delayed(&self) -> bool {
        self.delay.is_some() || self.deliver_at.is_some()
    }

    /// Returns whether its transaction is committed, or rolled back, at once; `None` if it has none, or stays open.
    pub(crate) fn decision(&self) -> Option<bool> {
        match self.transaction? {
            Decision::Commit => Some(true),
            Decision::Rollback => Some(false),
            Decision::Pending => None,
        }
    }

    /// Makes header and body of the request, for a topic with so many queues; the error is one line for a person.
    pub(crate) fn request(
        &self,
        queues: i32,
        now_ms: i64,
    ) -> Result<(SendMessageRequestHeader, Bytes), String> {
        let body = match self.body_encoding {
            BodyEncoding::Text => Bytes::copy_from_slice(self.body.as_bytes()),
            BodyEncoding::Base64 => {
                STANDARD.decode(&self.body).map_err(|cause| format!("the body is no base64: {cause}"))?.into()
            }
        };
        let queue_id = self.sharding_key.as_ref().map_or(-1, |key| {
            // As Java's `SelectMessageQueueByHash`.
            (java_string_hash(key) % queues.max(1)).abs()
        });
        let header = SendMessageRequestHeader {
            producer_group: GROUP.into(),
            topic: self.topic.as_str().into(),
            default_topic: AUTO_CREATE_TOPIC.into(),
            default_topic_queue_nums: NEW_TOPIC_QUEUES,
            queue_id,
            sys_flag: if self.transaction.is_some() { sys_flag::TRANSACTION_PREPARED } else { 0 },
            born_timestamp: now_ms,
            flag: 0,
            properties: Some(self.properties_text()?.into()),
            reconsume_times: Some(0),
            unit_mode: None,
            max_reconsume_times: None,
            batch: None,
            broker_name: None,
        };
        Ok((header, body))
    }

    fn properties_text(&self) -> Result<String, String> {
        let mut text = String::new();
        let mut add = |name: &str, value: &str| {
            if name.is_empty()
                || [name, value].iter().any(|it| it.contains([NAME_VALUE_SEPARATOR, PROPERTY_SEPARATOR]))
            {
                return Err(format!(
                    "the property \"{}\" has no name or a separator in it",
                    name.escape_debug()
                ));
            }
            append_property(&mut text, name, value);
            Ok(())
        };
        add(property_name::UNIQ_KEY, &format!("{:032X}", fastrand::u128(..)))?;
        if let Some(tag) = &self.tag {
            add(property_name::TAGS, tag)?;
        }
        if !self.keys.is_empty() {
            add(property_name::KEYS, &self.keys.join(" "))?;
        }
        if let Some(delay) = &self.delay {
            let delay = parse_span(delay).map_err(|cause| format!("delay: {cause}"))?;
            add(property_name::TIMER_DELAY_MS, &delay.as_millis().to_string())?;
        }
        if let Some(at) = &self.deliver_at {
            let at: jiff::Timestamp = at
                .parse()
                .map_err(|_| format!("deliver_at is {at}, not a time such as 2027-01-01T00:00:00Z"))?;
            add(property_name::TIMER_DELIVER_MS, &at.as_millisecond().to_string())?;
        }
        if let Some(key) = &self.sharding_key {
            add(property_name::SHARDING_KEY, key)?;
        }
        if self.transaction.is_some() {
            add(property_name::TRAN_MSG, "true")?;
            add(property_name::PGROUP, GROUP)?;
        }
        for (name, value) in &self.properties {
            if WITH_FIELD.contains(&&**name) {
                return Err(format!("the property {name} has a field of its own"));
            }
            add(name, value)?;
        }
        Ok(text)
    }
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
            }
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
        "body": {"type": "string"},
        "body_encoding": {"enum": ["text", "base64"], "type": "string", "description": "how `body` is written; `text` unless told"},
        "tag": {"type": "string"},
        "keys": {"type": "array", "items": {"type": "string"}},
        "properties": {"type": "object", "additionalProperties": {"type": "string"}},
        "delay": {"type": "string", "description": "after which time it is delivered, such as 500ms or 2h"},
        "deliver_at": {"type": "string", "format": "date-time", "description": "when it is delivered"},
        "sharding_key": {"type": "string", "description": "messages with the same one are in one queue"},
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
