//! `/snapshot`, `/restore` and `/snapshots`: what the server holds, kept and brought back. `/seed` and `/export`: the same
//! as a readable file.

use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::{JsonRejection, PathRejection};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Found, Resource, Shared, asked, in_path, of_broker, running_broker};
use crate::broker::snapshot::Snapshot;
use crate::inspect::seed;
use crate::web::problem::Problem;
use crate::web::{Shown, read};

pub(super) fn resource() -> Resource {
    let routes = vec![
        ("/snapshot", post(take)),
        ("/restore", post(restore)),
        ("/snapshots", get(list)),
        ("/snapshots/{name}", delete(remove)),
        ("/seed", post(begin_with)),
        ("/export", get(export)),
    ];
    Resource { routes, openapi: OPENAPI }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SnapshotName {
    name: String,
}

/// A snapshot that is kept.
#[derive(Serialize)]
struct KeptSnapshot {
    name: String,
    /// Messages in it, those that wait included.
    messages: usize,
    /// When it was taken, milliseconds since 1970 on the server's clock.
    taken_ms: i64,
}

impl KeptSnapshot {
    fn of(name: String, snapshot: &Snapshot) -> Self {
        Self { name, messages: snapshot.messages(), taken_ms: snapshot.taken_ms }
    }
}

#[derive(Serialize)]
struct KeptSnapshots {
    snapshots: Vec<KeptSnapshot>,
}

/// How much the server holds now.
#[derive(Serialize)]
struct Restored {
    messages: usize,
}

/// POST /snapshot
async fn take(
    State(shown): Shared,
    request: Result<Json<SnapshotName>, JsonRejection>,
) -> Found<KeptSnapshot> {
    let SnapshotName { name } = asked(request)?;
    if name.is_empty() || name.len() > 255 {
        return Err(Problem::bad_request("a name has 1 to 255 bytes"));
    }
    refuse_in_a_group(&shown)?;
    let Json(kept) = of_broker(shown, move |broker| {
        let snapshot = broker.take_snapshot();
        let kept = KeptSnapshot::of(name.clone(), &snapshot);
        broker.snapshots.keep(&name, snapshot).then_some(kept)
    })
    .await?;
    kept.map(Json)
        .ok_or_else(|| Problem::new(StatusCode::CONFLICT, "there are too many snapshots; delete some"))
}

/// A snapshot holds the broker still while it reads all messages, for which a group would elect another leader.
fn refuse_in_a_group(shown: &Shown) -> Result<(), Problem> {
    if shown.brokers.members().is_empty() {
        return Ok(());
    }
    Err(Problem::new(
        StatusCode::CONFLICT,
        "a Raft group has no snapshots; `rmq-lite store export` reads a stopped member",
    ))
}

/// POST /restore
async fn restore(
    State(shown): Shared,
    request: Result<Json<SnapshotName>, JsonRejection>,
) -> Found<Restored> {
    let SnapshotName { name } = asked(request)?;
    let snapshot = running_broker(&shown)?.snapshots.get(&name).ok_or_else(|| missing(&name))?;
    go_on_with(&shown, snapshot).await
}

async fn go_on_with(shown: &Shown, snapshot: Arc<Snapshot>) -> Found<Restored> {
    let messages = snapshot.messages();
    let restored = shown.brokers.clone().restore(snapshot).await;
    restored
        .map(|()| Json(Restored { messages }))
        .map_err(|cause| Problem::new(StatusCode::SERVICE_UNAVAILABLE, cause))
}

fn missing(name: &str) -> Problem {
    Problem::not_found(format!("there is no snapshot {name}"))
}

/// GET /snapshots
async fn list(State(shown): Shared) -> Found<KeptSnapshots> {
    let all = running_broker(&shown)?.snapshots.all();
    let snapshots = all.into_iter().map(|(name, snapshot)| KeptSnapshot::of(name, &snapshot)).collect();
    Ok(Json(KeptSnapshots { snapshots }))
}

/// DELETE /snapshots/{name}
async fn remove(State(shown): Shared, name: Result<Path<String>, PathRejection>) -> Found<Value> {
    let name = in_path(name)?;
    let removed = running_broker(&shown)?.snapshots.remove(&name);
    if removed { Ok(Json(json!({"removed": 1}))) } else { Err(missing(&name)) }
}

/// POST /seed
async fn begin_with(State(shown): Shared, text: String) -> Found<Restored> {
    let broker = running_broker(&shown)?;
    let seed = read(move || {
        let body_max = broker.store.options().max_message_bytes;
        seed::parse(&text, body_max, broker.clock.now_ms())
    });
    let seed = seed.await?.map_err(|cause| Problem::bad_request(format!("{cause:#}")))?;
    go_on_with(&shown, Arc::new(seed)).await
}

/// GET /export
async fn export(State(shown): Shared) -> Result<Response, Problem> {
    refuse_in_a_group(&shown)?;
    let Json(printed) = of_broker(shown, |broker| {
        let (snapshot, mut text) = (broker.take_snapshot(), Vec::new());
        seed::print(&snapshot, &broker.store.options().message_delay_level_ms, &mut text).map(|()| text)
    })
    .await?;
    let printed =
        printed.map_err(|cause| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, cause.to_string()))?;
    Ok(([(CONTENT_TYPE, "application/jsonl")], printed).into_response())
}

/// This resource's part of the OpenAPI document.
const OPENAPI: &str = r##"{
  "paths": {
    "/snapshot": {
      "post": {
        "summary": "Keeps what the server holds under a name, until the broker ends: topics, groups, messages, what waits, and progress",
        "requestBody": {
          "required": true,
          "content": {"application/json": {"schema": {"$ref": "#/components/schemas/SnapshotName"}}}
        },
        "responses": {
          "200": {
            "description": "OK",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/KeptSnapshot"}}}
          }
        }
      }
    },
    "/restore": {
      "post": {
        "summary": "Brings a snapshot back, with the clock; everything else is forgotten. Clients stay connected and go on from where their groups were",
        "requestBody": {
          "required": true,
          "content": {"application/json": {"schema": {"$ref": "#/components/schemas/SnapshotName"}}}
        },
        "responses": {
          "200": {
            "description": "OK",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Restored"}}}
          }
        }
      }
    },
    "/snapshots": {
      "get": {
        "summary": "The snapshots that are kept",
        "responses": {
          "200": {
            "description": "OK",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/KeptSnapshots"}}}
          }
        }
      }
    },
    "/snapshots/{name}": {
      "delete": {
        "summary": "Forgets a snapshot",
        "responses": {
          "200": {
            "description": "OK",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Removed"}}}
          }
        }
      }
    },
    "/seed": {
      "post": {
        "summary": "Makes the server hold what a file says, and nothing else; the same file has the same effect each time",
        "requestBody": {
          "required": true,
          "description": "one JSON object a line, as `rmq-lite start --seed` reads them and `/export` writes them; 64 MiB at most",
          "content": {"application/json": {"schema": {"type": "string"}}}
        },
        "responses": {
          "200": {
            "description": "OK",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Restored"}}}
          }
        }
      }
    },
    "/export": {
      "get": {
        "summary": "What the server holds, as a file for `/seed`, `rmq-lite start --seed` and, without what waits, `rmq-lite store import`",
        "responses": {
          "200": {"description": "OK", "content": {"application/jsonl": {"schema": {"type": "string"}}}}
        }
      }
    }
  },
  "schemas": {
    "SnapshotName": {
      "type": "object",
      "required": ["name"],
      "properties": {"name": {"type": "string", "minLength": 1, "maxLength": 255}},
      "additionalProperties": false
    },
    "KeptSnapshot": {
      "type": "object",
      "required": ["name", "messages", "taken_ms"],
      "properties": {
        "name": {"type": "string"},
        "messages": {"type": "integer", "description": "those that wait included"},
        "taken_ms": {
          "type": "integer",
          "format": "int64",
          "description": "when it was taken, milliseconds since 1970 on the server's clock"
        }
      }
    },
    "KeptSnapshots": {
      "type": "object",
      "required": ["snapshots"],
      "properties": {"snapshots": {"type": "array", "items": {"$ref": "#/components/schemas/KeptSnapshot"}}}
    },
    "Restored": {
      "type": "object",
      "required": ["messages"],
      "properties": {"messages": {"type": "integer", "description": "how many the server holds now, those that wait included"}}
    }
  }
}"##;
