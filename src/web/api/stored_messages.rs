//! `/messages`, `/topics/{topic}/messages` and `/messages/{id}`: the messages that are there. How a
//! request waits for the first one is in [`super::conditions`].

use std::collections::BTreeMap;
use std::time::Duration;

use axum::Json;
use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use serde::{Deserialize, Serialize};

use super::conditions::{Deadline, Watch, cursor, search_for, span};
use super::{Found, Resource, Shared, in_path, in_query, named, running_broker, time_ms};
use crate::broker::message::search::{Before, FoundMessage, MessageState, Search, Wanted};
use crate::broker::message::timeline::Step;
use crate::store::PhysicalOffset;
use crate::web::problem::Problem;
use crate::web::{Shown, read};

/// Most messages of one answer.
const MESSAGES_MAX: usize = 1_000;
/// Messages of an answer when the request does not say how many.
const MESSAGES_USUALLY: usize = 100;

pub(super) fn resource() -> Resource {
    Resource {
        routes: vec![
            ("/topics/{topic}/messages", get(of_topic)),
            ("/messages/{id}", get(message)),
            ("/messages/{id}/record", get(record)),
        ],
        openapi: OPENAPI,
    }
}

/// Which messages are asked for.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MessagesQuery {
    /// All topics of users unless it is told here or in the path.
    topic: Option<String>,
    tag: Option<String>,
    /// One of the keys, or the id that the producer gave the message.
    key: Option<String>,
    body_contains: Option<String>,
    /// A place that its JSON body has, perhaps with `=` and the value there.
    json: Option<String>,
    /// An SQL92 expression about its properties.
    sql: Option<String>,
    /// The `cursor` of an earlier answer: messages up to there do not count.
    since: Option<String>,
    max: Option<usize>,
    /// The newest ones and not the oldest; unless told, whether there is `before` or `until`.
    newest: Option<bool>,
    /// The newest ones before this: `older` of an earlier answer.
    before: Option<String>,
    /// Only those that were stored from this time on.
    from: Option<String>,
    /// Only those that were stored before this time.
    until: Option<String>,
    /// For how long the request waits for the first message.
    wait: Option<String>,
}

#[derive(Serialize)]
pub(super) struct Messages {
    messages: Vec<FoundMessage>,
    /// To go on behind these messages.
    cursor: String,
    /// To go on before these messages, if they were looked for from the newest one back and there are older ones.
    older: Option<String>,
    /// To go on behind these messages, if they were looked for from the oldest one on and there are newer ones.
    newer: Option<String>,
}

/// GET /messages: one page, at a bounded cost.
pub(super) async fn page(
    State(shown): Shared,
    query: Result<Query<MessagesQuery>, QueryRejection>,
) -> Found<Messages> {
    let query = in_query(query)?;
    if query.wait.is_some() {
        return Err(Problem::bad_request("a page does not wait; /topics/{topic}/messages and /events do"));
    }
    messages(&shown, query, true).await
}

/// GET /topics/{topic}/messages: for tests, which wait for a message and want it wherever it is.
async fn of_topic(
    State(shown): Shared,
    topic: Result<Path<String>, PathRejection>,
    query: Result<Query<MessagesQuery>, QueryRejection>,
) -> Found<Messages> {
    messages(&shown, MessagesQuery { topic: Some(in_path(topic)?), ..in_query(query)? }, false).await
}

async fn messages(shown: &Shown, query: MessagesQuery, is_page: bool) -> Found<Messages> {
    let topic = query.topic.unwrap_or_default();
    let max = query.max.unwrap_or(MESSAGES_USUALLY);
    if !(1..=MESSAGES_MAX).contains(&max) {
        return Err(Problem::bad_request(format!("max is {max}, and must be 1 to {MESSAGES_MAX}")));
    }
    let since = cursor("since", query.since.as_deref())?;
    let deadline = Deadline::after(&shown.clock, span("wait", query.wait.as_deref(), Duration::ZERO)?);
    let broker = running_broker(shown)?;
    let wanted = Wanted {
        topic: topic.clone(),
        tag: query.tag,
        key: query.key,
        property: BTreeMap::new(),
        body_contains: query.body_contains,
        json: query.json,
        sql: query.sql,
    };
    let before = query.before.as_deref().map(|before| cursor("before", Some(before))).transpose()?;
    // What comes later is not meant then.
    let is_past = before.is_some() || query.until.is_some();
    let is_back = before.is_some() || query.newest.unwrap_or(is_past);
    let time = |name, text: Option<String>| text.map(|text| time_ms(name, &text)).transpose();
    let (from_ms, until_ms) = (time("from", query.from)?, time("until", query.until)?);
    let narrow = |search: &mut Search| {
        search.limit(max, is_back.then_some(Before { offset: before }));
        search.between(from_ms, until_ms);
    };
    let mut search = if is_page {
        let mut search = search_for(&broker, wanted, MessageState::Stored, None, since)?;
        narrow(&mut search);
        search
    } else {
        let mut watch = Watch::begin(broker.clone(), wanted, MessageState::Stored, None, since)?;
        narrow(&mut watch.search);
        let is_done =
            |search: &Search| is_past || search.there().next().is_some() || search.older().is_some();
        watch.until(&deadline, is_done).await?;
        watch.search
    };
    if !topic.is_empty() && broker.topics.get(&topic).is_none() {
        return Err(Problem::not_found(format!("there is no topic {topic}")));
    }
    read(move || {
        if is_page {
            search.bound();
            search.look(&broker);
        }
        let [older, newer] = [search.older(), search.newer()].map(|at| at.map(|at| at.to_string()));
        let read_to = search.read_to();
        let messages = search.into_found(&broker);
        let last = messages.last().map_or(since, |last| last.physical_offset + 1);
        let cursor = if is_past { last } else { read_to }.to_string();
        Json(Messages { messages, cursor, older, newer })
    })
    .await
}

/// A message and its way.
#[derive(Serialize)]
struct MessageWithTimeline {
    #[serde(flatten)]
    message: FoundMessage,
    timeline: Vec<Step>,
}

/// GET /messages/{id}
async fn message(
    State(shown): Shared,
    id: Result<Path<String>, PathRejection>,
) -> Found<MessageWithTimeline> {
    named(shown, "message", id, |broker, id| {
        broker.message(id).map(|(message, timeline)| MessageWithTimeline { message, timeline })
    })
    .await
}

/// GET /messages/{id}/record: as it is in the commit log.
async fn record(State(shown): Shared, id: Result<Path<String>, PathRejection>) -> Result<Response, Problem> {
    let Json((name, bytes)) = named(shown, "message", id, |broker, id| {
        let (message, _) = broker.message(id)?;
        let bytes = broker.store.read_record(PhysicalOffset(message.physical_offset)).ok()??;
        Some((message.offset_id, bytes))
    })
    .await?;
    let headers = [
        (CONTENT_TYPE, "application/octet-stream".to_owned()),
        (CONTENT_DISPOSITION, format!("attachment; filename=\"{name}.record\"")),
    ];
    Ok((headers, bytes).into_response())
}

/// This resource's part of the OpenAPI document.
const OPENAPI: &str = r##"{
  "paths": {
    "/topics/{topic}/messages": {
      "get": {
        "summary": "The messages of a topic, the oldest first",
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
          {"$ref": "#/components/parameters/wait"}
        ],
        "responses": {
          "200": {
            "description": "OK; no message if none came in time",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Messages"}}}
          }
        }
      }
    },
    "/messages/{id}/record": {
      "get": {
        "summary": "One message as it is in the commit log",
        "responses": {
          "200": {
            "description": "the record, as `rmq-lite store dump` reads it",
            "content": {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}
          }
        }
      }
    },
    "/messages/{id}": {
      "get": {
        "summary": "One message with what happened to it, by the id that its producer gave it or by its offset message id",
        "responses": {
          "200": {
            "description": "OK; a message that is not in its topic yet is shown as it waits",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/MessageWithTimeline"}}}
          }
        }
      }
    }
  },
  "schemas": {
    "Messages": {
      "type": "object",
      "required": ["messages", "cursor", "older", "newer"],
      "properties": {
        "messages": {
          "type": "array",
          "items": {"$ref": "#/components/schemas/Message"},
          "description": "each with its present `state`; where several groups read the topic, `/timeline` tells of each"
        },
        "cursor": {"type": "string", "description": "with this as `since` a request goes on behind these messages"},
        "newer": {
          "type": ["string", "null"],
          "description": "with this as `since` a request goes on with newer messages; null if there are none, or if the newest were asked for"
        },
        "older": {
          "type": ["string", "null"],
          "description": "with this as `before` a request goes on with older messages; null if there are none, or if the oldest were asked for. There may be no message in an answer and yet older ones: a request looks at 20,000 at most"
        }
      }
    },
    "MessageWithTimeline": {
      "allOf": [
        {"$ref": "#/components/schemas/Message"},
        {
          "type": "object",
          "required": ["timeline"],
          "properties": {
            "timeline": {
              "type": "array",
              "items": {"$ref": "#/components/schemas/Step"},
              "description": "what happened, in order"
            }
          }
        }
      ]
    }
  }
}"##;
