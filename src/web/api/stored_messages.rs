//! `/messages`, `/topics/{topic}/messages` and `/messages/{id}`: the messages in this process's store.
//!
//! Responses are written straight from the store, within the memory budget of [`super::conditions`].

use std::time::Duration;

use axum::extract::State;
use axum::http::Method;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use rmq_lite_admin::Problem;
use rmq_lite_admin::errors::{message_not_found, time_ms, topic_not_found};
use rmq_lite_admin::model::{MessageCursors, MessageWithTimeline, Messages, MessagesQuery};
use rmq_lite_text::coded;
use serde::Serialize;

use super::conditions::{Deadline, Keep, Unwritten, Wait, Watch, cursor, respond, search_for, span};
use super::extract::{InPath, InQuery};
use super::resource::JSON;
use super::{Caller, Resource, Shared, running_broker, visible};
use crate::broker::message::matches::Matches;
use crate::broker::message::search::{Before, FoundMessage, MessageState};
use crate::broker::message::timeline::{History, Step};
use crate::store::PhysicalOffset;
use crate::web::{AppState, read};

/// How long the search of one topic may take past `wait`; then `newer` says where it ended.
const SEARCH_TIME_MAX: Duration = Duration::from_mins(10);
const OCTET_STREAM: &str = "application/octet-stream";

pub(super) fn resource() -> Resource {
    Resource::new()
        .on(
            Method::GET,
            "/messages",
            "Returns a page of the messages of one topic or of all; a request reads at most 20,000",
            page,
        )
        .returns::<Messages>(JSON)
        .on(
            Method::GET,
            "/topics/{topic}/messages",
            "Returns the messages of a topic, the oldest first",
            of_topic,
        )
        .returns::<Messages>(JSON)
        .on(
            Method::GET,
            "/messages/{id}",
            "Returns a message with its timeline, by its ID or its offset message ID",
            message,
        )
        .returns::<MessageWithTimeline>(JSON)
        .on(Method::GET, "/messages/{id}/record", "Returns a message's record from the commit log", record)
        .returns::<String>(OCTET_STREAM)
}

/// Returns one page at a bounded cost.
async fn page(
    State(state): Shared,
    caller: Caller,
    InQuery(query): InQuery<MessagesQuery>,
) -> Result<Response, Problem> {
    if query.wait.is_some() {
        return Err(Problem::bad_request(coded!(
            "page-does-not-wait",
            "/messages does not support `wait`; use /topics/…/messages or /events"
        )));
    }
    messages(&state, &caller, query, true).await
}

/// Searches the whole topic, because tests wait for a message and want it wherever it is.
async fn of_topic(
    State(state): Shared,
    caller: Caller,
    InPath(topic): InPath<String>,
    InQuery(query): InQuery<MessagesQuery>,
) -> Result<Response, Problem> {
    messages(&state, &caller, MessagesQuery { topic: Some(topic), ..query }, false).await
}

async fn messages(
    state: &AppState,
    caller: &Caller,
    query: MessagesQuery,
    is_page: bool,
) -> Result<Response, Problem> {
    let (max, wanted) = (query.page_size()?, query.conditions());
    let since = cursor("since", query.since.as_deref())?;
    let deadline = Deadline::after(&state.clock, span("wait", query.wait.as_deref(), Duration::ZERO)?);
    let json_syntax = wanted.check_json();
    let (broker, topic) = (running_broker(state)?, wanted.topic.clone());
    let before = query.before.as_deref().map(|before| cursor("before", Some(before))).transpose()?;
    // Messages that arrive later cannot match then.
    let is_past = before.is_some() || query.until.is_some();
    let is_back = before.is_some() || query.newest.unwrap_or(is_past);
    let time = |name, text: Option<String>| text.map(|text| time_ms(name, &text)).transpose();
    let (from_ms, until_ms) = (time("from", query.from)?, time("until", query.until)?);
    let mut search = if is_page {
        search_for(&broker, wanted, MessageState::Stored, None, since)?
    } else {
        Watch::begin(broker.clone(), wanted, MessageState::Stored, None, since)?.search
    };
    if topic.is_empty() {
        search.filter_by_topics(visible::topics(&broker, caller));
    }
    search.filter_by_text(query.search.as_deref());
    search.limit(max, is_back.then_some(Before { offset: before }));
    search.between(from_ms, until_ms);
    let mut wait = Wait::new(broker.clone(), Matches::limited(search, max));
    if is_page || is_back {
        wait.matches.search.bound();
        wait.advance().await?;
    }
    // Tests take an empty list for the absence of a message, so the search of a topic does not end before it has one.
    while !is_page && wait.matches.count() == 0 && wait.matches.search.older().is_some() {
        wait.matches.search.go_further_back(since);
        wait.advance().await?;
    }
    let keep =
        if is_back && (is_page || is_past || wait.matches.count() > 0) { Keep::Newest } else { Keep::Oldest };
    if !is_page && keep == Keep::Oldest {
        let is_done = |matches: &Matches| !matches.is_behind() && (is_past || matches.count() > 0);
        wait.until(&deadline, SEARCH_TIME_MAX, is_done).await?;
    }
    if !topic.is_empty() && !broker.has_topic(&topic) {
        return Err(read(move || topic_not_found(&topic, &broker.admin_view().topic_names())).await?);
    }
    let (search, offsets) = (&wait.matches.search, wait.matches.reached());
    if offsets.is_empty() && !is_page {
        json_syntax?;
    }
    let (older, newer, read_to, unchecked) =
        (search.older(), search.newer(), search.read_to(), search.unchecked());
    respond(move |output| {
        output.write_messages(&broker, (&offsets, keep), None, |fitted| {
            let after_last = fitted.last().map_or(since, |last| last + 1);
            let (older, newer, read_to) = match keep {
                _ if fitted.len() == offsets.len() => (older, newer, read_to),
                Keep::Oldest => (older, Some(after_last), after_last),
                Keep::Newest => (fitted.first().copied(), newer, read_to),
            };
            let cursor = if is_past { after_last } else { read_to }.to_string();
            let [older, newer] = [older, newer].map(|at| at.map(|at| at.to_string()));
            MessageCursors { cursor, older, newer, unchecked: (unchecked > 0).then_some(unchecked) }
        })
    })
    .await
}

/// A [`MessageWithTimeline`] of the broker's own types.
#[derive(Serialize)]
struct StoredMessage {
    #[serde(flatten)]
    message: FoundMessage,
    timeline: Vec<Step>,
    history: History,
}

async fn message(
    State(state): Shared,
    caller: Caller,
    InPath(id): InPath<String>,
) -> Result<Response, Problem> {
    let broker = running_broker(&state)?;
    respond(move |output| {
        let found = broker.message_with_history(&id, output.body_bytes_max());
        let (message, mut timeline, history) =
            found.ok_or_else(|| Unwritten::Refused(message_not_found(&id)))?;
        visible::require_record(&broker, &caller, message.physical_offset).map_err(Unwritten::Refused)?;
        visible::retain_steps(&mut timeline, &caller);
        output.check_body(&message)?;
        output.write(&StoredMessage { message, timeline, history })
    })
    .await
}

async fn record(
    State(state): Shared,
    caller: Caller,
    InPath(id): InPath<String>,
) -> Result<Response, Problem> {
    let (broker, missing) = (running_broker(&state)?, message_not_found(&id));
    let found = read(move || {
        let (message, ..) = broker.message_with_history(&id, 0)?;
        let bytes = broker.store().read_record(PhysicalOffset(message.physical_offset)).ok()??;
        Some(
            visible::require_record(&broker, &caller, message.physical_offset)
                .map(|()| (message.offset_id, bytes)),
        )
    });
    let (name, bytes) = found.await?.ok_or(missing)??;
    let headers = [
        (CONTENT_TYPE, OCTET_STREAM.to_owned()),
        (CONTENT_DISPOSITION, format!("attachment; filename=\"{name}.record\"")),
    ];
    Ok((headers, bytes).into_response())
}
