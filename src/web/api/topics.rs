//! `/topics`: topics with their queues and readers; how they are made, changed and deleted.

use std::collections::BTreeSet;

use axum::Json;
use axum::extract::rejection::{JsonRejection, PathRejection};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use serde::{Deserialize, Serialize};

use super::{Found, Resource, Shared, asked, broker_to_change, in_path, inside, list, named};
use crate::broker::topic::{self, QUEUES_MAX, perm, queue_ids};
use crate::broker::{Broker, name};
use crate::store::QueueOffset;
use crate::web::problem::Problem;
use crate::web::read;
use crate::wire::body::topic::TopicConfig;
use crate::wire::code::request;
use crate::wire::header::topic::{CreateTopicRequestHeader, DeleteTopicRequestHeader};

/// Queues of a topic that is made here, unless told.
pub(super) const NEW_TOPIC_QUEUES: i32 = 4;

pub(super) fn resource() -> Resource {
    let of_one = get(one).put(change).delete(delete);
    let routes =
        vec![("/topics", list(topics)), ("/topics/{topic}", of_one), ("/topics/{topic}/empty", post(empty))];
    Resource { routes, openapi: OPENAPI }
}

async fn one(State(shown): Shared, name: Result<Path<String>, PathRejection>) -> Found<TopicDetail> {
    named(shown, "topic", name, topic_detail).await
}

/// How a topic is to be. What is not given stays as it is, or is as new topics are.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TopicWish {
    /// Queues that producers write to. Those beyond are still read when there are fewer than before.
    queues: Option<i32>,
    message_type: Option<MessageType>,
    readable: Option<bool>,
    writable: Option<bool>,
}

/// What a topic is made for, as 5.x clients see it.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum MessageType {
    Normal,
    Fifo,
    Delay,
    Transaction,
    Mixed,
}

impl TopicWish {
    /// Refuses what no topic can be.
    pub(crate) fn check(&self) -> Result<(), Problem> {
        match self.queues.filter(|queues| !(1..=QUEUES_MAX).contains(queues)) {
            Some(queues) => {
                Err(Problem::bad_request(format!("queues is {queues}, and must be 1 to {QUEUES_MAX}")))
            }
            None => Ok(()),
        }
    }

    /// Makes the request for it; `known` is how the topic is now.
    pub(crate) fn header(&self, topic: &str, known: Option<&TopicConfig>) -> CreateTopicRequestHeader {
        let permission = |wish: Option<bool>, bit: i32| {
            let has = wish.unwrap_or_else(|| known.is_none_or(|known| known.perm & bit != 0));
            if has { bit } else { 0 }
        };
        let queues =
            self.queues.unwrap_or_else(|| known.map_or(NEW_TOPIC_QUEUES, |known| known.write_queue_nums));
        let kind = self.message_type.map(|kind| format!("{kind:?}").to_uppercase());
        CreateTopicRequestHeader {
            topic: topic.into(),
            default_topic: name::AUTO_CREATE_TOPIC.into(),
            read_queue_nums: known.map_or(queues, |known| known.read_queue_nums.max(queues)),
            write_queue_nums: queues,
            perm: known.map_or(0, |known| known.perm & !(perm::READ | perm::WRITE))
                | permission(self.readable, perm::READ)
                | permission(self.writable, perm::WRITE),
            topic_filter_type: known.map(|known| known.topic_filter_type).unwrap_or_default().name().into(),
            topic_sys_flag: known.map(|known| known.topic_sys_flag),
            order: known.is_some_and(|known| known.order),
            attributes: kind.map(|kind| format!("+message.type={kind}").into()),
            force: false,
        }
    }
}

/// PUT /topics/{topic}: makes a topic or changes it, and answers when a NameServer knows it.
async fn change(
    State(shown): Shared,
    name: Result<Path<String>, PathRejection>,
    wish: Result<Json<TopicWish>, JsonRejection>,
) -> Found<TopicDetail> {
    let (name, wish) = (in_path(name)?, asked(wish)?);
    wish.check()?;
    let broker = broker_to_change(&shown)?;
    let header = wish.header(&name, broker.real_topic(&name).as_deref());
    let call = inside(&broker, request::UPDATE_AND_CREATE_TOPIC, header);
    topic::update_and_create_topic(&broker, call).answer().await?;
    one(State(shown), Ok(Path(name))).await
}

/// What has gone with a topic, or from it.
#[derive(Serialize)]
struct DeletedTopic {
    topic: String,
    messages: i64,
}

/// DELETE /topics/{topic}: with its messages, and with what groups have consumed of it.
async fn delete(State(shown): Shared, name: Result<Path<String>, PathRejection>) -> Found<DeletedTopic> {
    let name = in_path(name)?;
    let broker = broker_to_change(&shown)?;
    let missing = || Problem::not_found(format!("there is no topic {name}"));
    let config = broker.real_topic(&name).ok_or_else(missing)?;
    let cluster = broker.keys().broker_cluster_name.clone();
    let header = DeleteTopicRequestHeader { topic: name.as_str().into() };
    let call = inside(&broker, request::DELETE_TOPIC_IN_BROKER, header);
    let (messages, deleted) =
        read(move || (broker.message_count(&config), topic::delete_topic_in_broker(&broker, call))).await?;
    deleted.answer().await?;
    if let Some(name_server) = &shown.name_server {
        name_server.forget_topic(&name, &cluster);
    }
    Ok(Json(DeletedTopic { topic: name, messages }))
}

/// POST /topics/{topic}/empty: deletes its messages; the topic stays, and its readers go on with what comes next.
async fn empty(State(shown): Shared, name: Result<Path<String>, PathRejection>) -> Found<DeletedTopic> {
    let name = in_path(name)?;
    let broker = broker_to_change(&shown)?;
    if broker.real_topic(&name).is_none() {
        return Err(Problem::not_found(format!("there is no topic {name}")));
    }
    let emptied = shown.brokers.clone().empty(name.clone()).await;
    emptied
        .map(|messages| Json(DeletedTopic { topic: name, messages }))
        .map_err(|cause| Problem::new(StatusCode::CONFLICT, cause))
}

/// The purpose of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum TopicKind {
    Normal,
    Retry,
    DeadLetter,
    System,
}

/// A topic. What brokers elsewhere have not told yet is `None`.
#[derive(Debug, Serialize)]
pub(crate) struct Topic {
    pub(crate) name: String,
    pub(crate) kind: TopicKind,
    /// `NORMAL`, `FIFO`, `DELAY`, `TRANSACTION`, `MIXED`.
    pub(crate) message_type: String,
    pub(crate) order: bool,
    pub(crate) readable: bool,
    pub(crate) writable: bool,
    pub(crate) read_queues: i32,
    pub(crate) write_queues: i32,
    /// Messages that can be read.
    pub(crate) messages: Option<i64>,
    /// Messages stored since the broker started.
    pub(crate) messages_in: Option<u64>,
}

/// A topic with its queues and readers.
#[derive(Debug, Serialize)]
pub(super) struct TopicDetail {
    #[serde(flatten)]
    topic: Topic,
    /// Made because a client asked for it, and removed unless it is used. Lists leave such topics out.
    provisional: bool,
    /// Messages given to all groups since the broker started.
    messages_out: u64,
    queues: Vec<Queue>,
    groups: Vec<Reader>,
}

#[derive(Debug, Serialize)]
struct Queue {
    queue_id: i32,
    min_offset: i64,
    /// One past the last message.
    max_offset: i64,
    messages: i64,
    last_stored_ms: Option<i64>,
}

/// A group that reads a topic.
#[derive(Debug, Serialize)]
struct Reader {
    group: String,
    online: bool,
    lag: Option<i64>,
}

/// Reads every topic, sorted by name.
pub(super) fn topics(broker: &Broker) -> Vec<Topic> {
    let figures = broker.stats.topics();
    let stored = |topic: &str| figures.get(topic).map_or(0, |stats| stats.stored().0);
    broker.topics.all().into_iter().map(|config| topic(broker, &config, stored(&config.topic_name))).collect()
}

fn topic(broker: &Broker, config: &TopicConfig, messages_in: u64) -> Topic {
    let name = &config.topic_name;
    Topic {
        kind: kind(broker, name),
        message_type: config.attributes.get("message.type").map_or("NORMAL", String::as_str).to_owned(),
        order: config.order,
        readable: config.perm & perm::READ != 0,
        writable: config.perm & perm::WRITE != 0,
        read_queues: config.read_queue_nums,
        write_queues: config.write_queue_nums,
        messages: Some(broker.message_count(config)),
        messages_in: Some(messages_in),
        name: name.clone(),
    }
}

/// Reads one topic with its queues and readers; `None` when there is no such topic.
pub(super) fn topic_detail(broker: &Broker, name: &str) -> Option<TopicDetail> {
    let config = broker.topics.get(name)?;
    let stats = broker.stats.find_topic(name);
    let stored = stats.as_ref().map_or(0, |stats| stats.stored().0);
    let queue = |queue_id| {
        let (min_offset, max_offset) = broker.queue_bounds(name, queue_id);
        let last_stored_ms = last_stored_ms(broker, name, queue_id, max_offset);
        Queue { queue_id, min_offset, max_offset, messages: max_offset - min_offset, last_stored_ms }
    };
    let mut groups: BTreeSet<String> = broker.offsets.groups_of_topic(name).into_iter().collect();
    groups.extend(broker.consumers.groups_of_topic(name));
    let popped = broker.popped();
    let reader = |group: String| {
        let online = broker.consumers.group(&group);
        let lag = broker.keeps_offsets_of(&group).then(|| broker.lag(&popped, &group, &config));
        Reader { online: online.is_some(), lag, group }
    };
    Some(TopicDetail {
        topic: topic(broker, &config, stored),
        provisional: broker.topics.is_provisional(name),
        messages_out: stats
            .map_or(0, |stats| stats.groups().values().map(|group| group.handed_out().0).sum()),
        queues: queue_ids(&config).map(queue).collect(),
        groups: groups.into_iter().map(reader).collect(),
    })
}

pub(super) fn last_stored_ms(broker: &Broker, topic: &str, queue_id: i32, max_offset: i64) -> Option<i64> {
    let last = QueueOffset(max_offset - 1);
    (max_offset > 0).then(|| broker.store.store_timestamp_at(topic, queue_id, last)).flatten()
}

pub(super) fn kind(broker: &Broker, topic: &str) -> TopicKind {
    if topic.starts_with(name::RETRY_PREFIX) {
        TopicKind::Retry
    } else if topic.starts_with(name::DLQ_PREFIX) {
        TopicKind::DeadLetter
    } else if broker.topics.is_system(topic) {
        TopicKind::System
    } else {
        TopicKind::Normal
    }
}

/// This resource's part of the OpenAPI document.
const OPENAPI: &str = r##"{
  "paths": {
    "/topics": {
      "get": {
        "summary": "Topics, sorted by name unless told",
        "parameters": [
          {"$ref": "#/components/parameters/name"},
          {"$ref": "#/components/parameters/contains"},
          {"$ref": "#/components/parameters/own"},
          {"name": "sort", "in": "query", "schema": {"enum": ["name", "rate", "write_queues", "messages"]}},
          {"$ref": "#/components/parameters/descending"},
          {"$ref": "#/components/parameters/after"},
          {"$ref": "#/components/parameters/skip"},
          {"$ref": "#/components/parameters/part"},
          {"$ref": "#/components/parameters/page"}
        ],
        "responses": {
          "200": {
            "description": "OK",
            "content": {"application/json": {"schema": {"oneOf": [
              {"type": "array", "items": {"$ref": "#/components/schemas/Topic"}},
              {"$ref": "#/components/schemas/Page"}
            ]}}}
          }
        }
      }
    },
    "/topics/{topic}": {
      "get": {
        "summary": "One topic with its queues and readers",
        "responses": {
          "200": {
            "description": "OK",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/TopicDetail"}}}
          }
        }
      },
      "put": {
        "summary": "Makes a topic or changes it, as `mqadmin updateTopic` does; what is not given stays as it is",
        "requestBody": {
          "required": true,
          "content": {
            "application/json": {
              "schema": {
                "type": "object",
                "properties": {
                  "queues": {
                    "type": "integer",
                    "minimum": 1,
                    "description": "queues that producers write to, 4 in a new topic unless told; those beyond are still read"
                  },
                  "message_type": {"enum": ["NORMAL", "FIFO", "DELAY", "TRANSACTION", "MIXED"], "type": "string"},
                  "readable": {"type": "boolean"},
                  "writable": {"type": "boolean"}
                },
                "additionalProperties": false
              }
            }
          }
        },
        "responses": {
          "200": {
            "description": "it is on the disk, and clients can find it",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/TopicDetail"}}}
          }
        }
      },
      "delete": {
        "summary": "Deletes a topic with its messages, and with what groups have consumed of it",
        "responses": {
          "200": {
            "description": "OK",
            "content": {
              "application/json": {
                "schema": {
                  "type": "object",
                  "properties": {
                    "topic": {"type": "string"},
                    "messages": {"type": "integer", "format": "int64", "description": "how many were in it"}
                  }
                }
              }
            }
          }
        }
      }
    },
    "/topics/{topic}/empty": {
      "post": {
        "summary": "Deletes the messages of a topic. The topic stays, and its readers go on with what comes next; what is delayed, or waits for a decision, still comes",
        "requestBody": {"required": true, "content": {"application/json": {"schema": {"type": "object"}}}},
        "responses": {
          "200": {
            "description": "OK",
            "content": {
              "application/json": {
                "schema": {
                  "type": "object",
                  "properties": {
                    "topic": {"type": "string"},
                    "messages": {"type": "integer", "format": "int64", "description": "how many were in it"}
                  }
                }
              }
            }
          }
        }
      }
    }
  },
  "schemas": {
    "Topic": {
      "type": "object",
      "required": [
        "name", "kind", "message_type", "order", "readable", "writable", "read_queues", "write_queues",
        "messages", "messages_in"
      ],
      "properties": {
        "name": {"type": "string"},
        "kind": {"type": "string", "enum": ["normal", "retry", "dead_letter", "system"]},
        "message_type": {"type": "string", "description": "NORMAL, FIFO, DELAY, TRANSACTION, MIXED"},
        "order": {"type": "boolean", "description": "keeps its order across brokers"},
        "readable": {"type": "boolean"},
        "writable": {"type": "boolean"},
        "read_queues": {"type": "integer", "format": "int64"},
        "write_queues": {"type": "integer", "format": "int64"},
        "messages": {"type": "integer", "format": "int64", "description": "messages that can be read"},
        "messages_in": {"type": "integer", "format": "int64", "description": "messages stored since the broker started"}
      }
    },
    "TopicDetail": {
      "allOf": [
        {"$ref": "#/components/schemas/Topic"},
        {
          "type": "object",
          "required": ["provisional", "queues", "groups"],
          "properties": {
            "provisional": {
              "type": "boolean",
              "description": "made because a client asked for it; goes away unless used; no list has it before"
            },
            "messages_out": {"type": "integer", "format": "int64", "description": "given to all groups since the start; not from `rmq-lite console`"},
            "queues": {"type": "array", "items": {"$ref": "#/components/schemas/Queue"}},
            "groups": {"type": "array", "items": {"$ref": "#/components/schemas/Reader"}}
          }
        }
      ]
    },
    "Queue": {
      "type": "object",
      "required": ["queue_id", "min_offset", "max_offset", "messages", "last_stored_ms"],
      "properties": {
        "queue_id": {"type": "integer", "format": "int64"},
        "min_offset": {"type": "integer", "format": "int64"},
        "max_offset": {"type": "integer", "format": "int64", "description": "one past the last message"},
        "messages": {"type": "integer", "format": "int64"},
        "last_stored_ms": {"type": ["integer", "null"], "format": "int64"}
      }
    },
    "Reader": {
      "type": "object",
      "required": ["group", "online", "lag"],
      "properties": {
        "group": {"type": "string"},
        "online": {"type": "boolean"},
        "lag": {"type": ["integer", "null"], "format": "int64"}
      },
      "description": "A group that reads the topic"
    }
  }
}"##;
