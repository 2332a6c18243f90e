//! `/lesson`: the step at which a lesson is. `rmq-lite demo` posts what it draws at the terminal, and the console shows the same.
//!
//! Only the latest [`Slide`] is kept, so a slow reader skips pictures and costs nothing.

use axum::http::Method;
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::{Extension, Json};
use futures_util::stream;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::extract::JsonBody;
use super::{Found, Resource};

/// The present step of a lesson, as far as it has been told.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct Slide {
    /// The lesson's name on the command line.
    pub(crate) name: String,
    pub(crate) title: String,
    /// `en` or `zh`.
    pub(crate) language: String,
    /// Titles of the steps so far; the last is the present one.
    pub(crate) steps: Vec<String>,
    pub(crate) parts: Vec<Part>,
}

/// A paragraph or a drawing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "lowercase", deny_unknown_fields)]
pub(crate) enum Part {
    /// Sentences behind a label.
    Text { label: String, tone: Tone, text: String },
    /// A command, which must stay in one line so that it can be copied.
    Command { label: String, text: String },
    /// Lines that keep their indentation.
    Listing { label: String, lines: Vec<String> },
    /// The same code in several languages: name of the language, code.
    Code { snippets: Vec<(String, String)> },
    /// Queues or clients, and their messages.
    Lanes { lanes: Vec<Lane> },
    /// Who says what to whom.
    Sequence { actors: Vec<String>, rows: Vec<Row> },
}

/// How a text stands out.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum Tone {
    Plain,
    Strong,
    Good,
    Bad,
}

/// A queue or a client. Items with the same text in front of their `·` have the same colour.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct Lane {
    pub(crate) name: String,
    pub(crate) items: Vec<String>,
}

/// One line of a sequence: which actor says something to which; the same number twice is a note beside that one.
pub(crate) type Row = (usize, usize, String);

type Latest = Extension<watch::Sender<Option<Slide>>>;

pub(super) fn resource() -> Resource {
    let latest: Latest = Extension(watch::Sender::new(None));
    Resource::new().on(Method::GET, "/lesson", "The present step of the lesson that runs at this server, now and whenever it changes, as server-sent events", follow).wrap(|route| route.route_layer(latest.clone())).on(Method::POST, "/lesson", "Shows a step of a lesson on the console; `rmq-lite demo` does this", show).wrap(|route| route.route_layer(latest))
}

/// GET /lesson
async fn follow(Extension(latest): Latest) -> axum::response::Response {
    let mut slides = latest.subscribe();
    slides.mark_changed();
    let events = stream::unfold(slides, |mut slides| async {
        slides.changed().await.ok()?;
        let event = Event::default().json_data(&*slides.borrow_and_update());
        Some((event, slides))
    });
    Sse::new(events).keep_alive(KeepAlive::default()).into_response()
}

/// POST /lesson
async fn show(Extension(latest): Latest, JsonBody(slide): JsonBody<Slide>) -> Found<Value> {
    latest.send_replace(Some(slide));
    Ok(Json(json!({})))
}
