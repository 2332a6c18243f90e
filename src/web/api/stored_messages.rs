//! `/messages`, `/topics/{topic}/messages` and `/messages/{id}`: the messages that are there. How a
//! request waits for the first one is in [`super::conditions`].

use std::collections::BTreeMap;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::Method;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::conditions::{Deadline, Keep, Unwritten, Wait, Watch, cursor, respond, search_for, span};
use super::extract::{InPath, InQuery};
use super::{Resource, Shared, named, running_broker, time_ms};
use crate::broker::message::matches::Matches;
use crate::broker::message::search::{Before, FoundMessage, MessageState, Wanted};
use crate::broker::message::timeline::{History, Step};
use crate::store::PhysicalOffset;
use crate::web::Shown;
use rmq_lite_admin::Problem;

/// Most messages of one answer.
const MESSAGES_MAX: usize = 1_000;
/// Messages of an answer when the request does not say how many.
const MESSAGES_USUALLY: usize = 100;
/// How long the search of one topic may take past `wait`; then `newer` says where it ended.
const SEARCH_TIME_MAX: Duration = Duration::from_mins(10);

pub(super) fn resource() -> Resource {
    Resource::new().on(Method::GET, "/messages", "One page of the messages of one topic or of all; a request looks at 20,000 at most, and `older` or `newer` says where to go on", page).on(Method::GET, "/topics/{topic}/messages", "The messages of a topic, the oldest first", of_topic).on(Method::GET, "/messages/{id}", "One message with what happened to it, by the id that its producer gave it or by its offset message id", message).on(Method::GET, "/messages/{id}/record", "One message as it is in the commit log", record)
}

/// Which messages are asked for.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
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

/// GET /messages: one page, at a bounded cost.
pub(super) async fn page(
    State(shown): Shared,
    InQuery(query): InQuery<MessagesQuery>,
) -> Result<Response, Problem> {
    if query.wait.is_some() {
        return Err(Problem::bad_request("a page does not wait; /topics/{topic}/messages and /events do"));
    }
    messages(&shown, query, true).await
}

/// GET /topics/{topic}/messages: for tests, which wait for a message and want it wherever it is.
async fn of_topic(
    State(shown): Shared,
    InPath(topic): InPath<String>,
    InQuery(query): InQuery<MessagesQuery>,
) -> Result<Response, Problem> {
    messages(&shown, MessagesQuery { topic: Some(topic), ..query }, false).await
}

async fn messages(shown: &Shown, query: MessagesQuery, is_page: bool) -> Result<Response, Problem> {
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
    let mut search = if is_page {
        search_for(&broker, wanted, MessageState::Stored, None, since)?
    } else {
        Watch::begin(broker.clone(), wanted, MessageState::Stored, None, since)?.search
    };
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
    if !topic.is_empty() && broker.topics.get(&topic).is_none() {
        return Err(Problem::not_found(format!("there is no topic {topic}")));
    }
    let (search, offsets) = (&wait.matches.search, wait.matches.reached());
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
            let mut rest = json!({"cursor": cursor, "older": older, "newer": newer});
            if unchecked > 0 {
                rest["unchecked"] = unchecked.into();
            }
            rest
        })
    })
    .await
}

/// A message and its way.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct MessageWithTimeline {
    #[serde(flatten)]
    message: FoundMessage,
    timeline: Vec<Step>,
    history: History,
}

/// GET /messages/{id}
async fn message(State(shown): Shared, InPath(id): InPath<String>) -> Result<Response, Problem> {
    let (id, broker) = (id, running_broker(&shown)?);
    respond(move |output| {
        let missing = || Unwritten::Refused(Problem::not_found(format!("there is no message {id}")));
        let (message, timeline, history) =
            broker.message_with_history(&id, output.body_bytes_max()).ok_or_else(missing)?;
        output.check_body(&message)?;
        output.write(&MessageWithTimeline { message, timeline, history })
    })
    .await
}

/// GET /messages/{id}/record: as it is in the commit log.
async fn record(State(shown): Shared, InPath(id): InPath<String>) -> Result<Response, Problem> {
    let Json((name, bytes)) = named(shown, "message", id, |broker, id| {
        let (message, ..) = broker.message_with_history(id, 0)?;
        let bytes = broker.store().read_record(PhysicalOffset(message.physical_offset)).ok()??;
        Some((message.offset_id, bytes))
    })
    .await?;
    let headers = [
        (CONTENT_TYPE, "application/octet-stream".to_owned()),
        (CONTENT_DISPOSITION, format!("attachment; filename=\"{name}.record\"")),
    ];
    Ok((headers, bytes).into_response())
}
