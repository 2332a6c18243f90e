//! `/transactions` and `/delayed`: lists half messages and delayed messages, and ends their wait by hand.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::Method;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};

use super::conditions::{Deadline, PAUSES, span};
use super::extract::{InPath, InQuery, JsonBody};
use super::{
    Caller, HERE, JsonResult, Resource, Shared, broker_to_change, of_broker, running_broker, visible,
};
use crate::broker::{Broker, DelayedMessage, HalfMessage, Pending, PendingPage, transaction};
use crate::web::{AppState, read};
use rmq_lite_admin::Problem;
use rmq_lite_text::coded;

pub(super) fn resource() -> Resource {
    Resource::new()
        .on(
            Method::GET,
            "/transactions",
            "Lists the half messages, in the order of their next transaction check",
            transactions,
        )
        .on(
            Method::POST,
            "/transactions/{id}",
            "Commits or rolls back a half message on behalf of its producer, or triggers its transaction check",
            decide,
        )
        .on(
            Method::GET,
            "/delayed",
            "Lists the delayed messages and retries, in the order in which they are due",
            delayed,
        )
        .on(
            Method::POST,
            "/delayed/{id}",
            "Delivers a delayed message or a retry now, or cancels it",
            end_wait,
        )
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct PendingQuery {
    /// The maximum number of messages to return. Default: 100.
    #[cfg_attr(test, schemars(range(max = 1_000)))]
    max: Option<usize>,
    /// Only messages for this topic.
    topic: Option<String>,
    /// The `next` of an earlier response.
    after: Option<String>,
    /// How long to wait for the first message if there is none, in real time, such as `500ms`. Default: no wait.
    wait: Option<String>,
}

/// Most messages of one list.
const LIST_MAX: usize = 1_000;
/// Messages of a list when the request does not say how many.
const LIST_DEFAULT: usize = 100;

async fn transactions(
    State(state): Shared,
    caller: Caller,
    InQuery(query): InQuery<PendingQuery>,
) -> JsonResult<Pending<HalfMessage>> {
    list(&state, &caller, query, Broker::page_of_halves).await
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "lowercase")]
enum Decision {
    Commit,
    Rollback,
    Ask,
}

/// How to end a transaction.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct TransactionDecision {
    /// The message ID from the path.
    #[serde(skip_deserializing)]
    id: String,
    /// The topic that the half message was sent to.
    topic: String,
    /// `ask` sends a transaction check to a producer now.
    decision: Decision,
}

async fn decide(
    State(state): Shared,
    InPath(id): InPath<String>,
    JsonBody(request): JsonBody<TransactionDecision>,
) -> JsonResult<TransactionDecision> {
    let request = TransactionDecision { id, ..request };
    let broker = broker_to_change(&state)?;
    let decided = of_broker(state, move |broker| {
        let TransactionDecision { id, topic, decision } = &request;
        let exists = match decision {
            Decision::Ask => transaction::ask_now(broker, topic, id),
            _ => broker.end_transaction_by_id(topic, id, *decision == Decision::Commit, HERE)?,
        };
        if !exists {
            return Err(Problem::not_found(coded!(
                "half-message-not-found",
                "half message \"{id}\" not found in topic \"{topic}\"",
                topic,
                id
            )));
        }
        if *decision != Decision::Ask {
            tracing::info!(topic, id, ?decision, "ended a transaction through the HTTP API");
        }
        Ok(Json(request))
    });
    let decided = decided.await?.0?;
    broker.committed().await?;
    Ok(decided)
}

async fn delayed(
    State(state): Shared,
    caller: Caller,
    InQuery(query): InQuery<PendingQuery>,
) -> JsonResult<Pending<DelayedMessage>> {
    list(&state, &caller, query, Broker::page_of_delayed).await
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "lowercase")]
enum End {
    Deliver,
    Cancel,
}

/// How to end the delay of a message.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct DelayDecision {
    /// The message ID from the path.
    #[serde(skip_deserializing)]
    id: String,
    /// The topic that the message was sent to.
    topic: String,
    /// For a retry: its consumer group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    group: Option<String>,
    /// Delivers the message now, or cancels it.
    end: End,
}

async fn end_wait(
    State(state): Shared,
    InPath(id): InPath<String>,
    JsonBody(request): JsonBody<DelayDecision>,
) -> JsonResult<DelayDecision> {
    let request = DelayDecision { id, ..request };
    let broker = broker_to_change(&state)?;
    let ended = of_broker(state, move |broker| {
        let DelayDecision { id, topic, group, end } = &request;
        if !broker.end_delay(topic, id, group.as_deref(), *end == End::Deliver, HERE)? {
            let target = group.as_ref().unwrap_or(topic);
            return Err(Problem::not_found(coded!(
                "delayed-message-not-found",
                "delayed message \"{id}\" not found for \"{target}\"",
                id,
                target
            )));
        }
        tracing::info!(topic, id, ?end, "delivered or canceled a delayed message through the HTTP API");
        Ok(Json(request))
    });
    let ended = ended.await?.0?;
    broker
        .save_ended_delays()
        .await
        .map_err(|cause| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, cause))?;
    broker.committed().await?;
    Ok(ended)
}

/// Returns a page as soon as it has a message, or when the query's `wait` is over.
async fn list<T: Send + 'static>(
    state: &AppState,
    caller: &Caller,
    query: PendingQuery,
    read_page: fn(&Broker, &PendingPage) -> Pending<T>,
) -> JsonResult<Pending<T>> {
    let max = query.max.unwrap_or(LIST_DEFAULT);
    if max > LIST_MAX {
        return Err(Problem::bad_request(coded!(
            "pending-max-out-of-range",
            "`max` is {max}; the limit is {limit}",
            max,
            limit = LIST_MAX
        )));
    }
    let page = PendingPage::new(max, query.topic, query.after.as_deref());
    let page = page.ok_or_else(|| {
        Problem::bad_request(coded!(
            "invalid-pending-cursor",
            "invalid `after`; use the `next` value of an earlier response"
        ))
    })?;
    let deadline = Deadline::after(&state.clock, span("wait", query.wait.as_deref(), Duration::ZERO)?);
    let broker = running_broker(state)?;
    loop {
        let (now, page) = (broker.clone(), page.clone().or_topics(visible::topics(&broker, caller)));
        let (end, pending) = read(move || (now.store().dispatched_end(), read_page(&now, &page))).await?;
        if !pending.messages.is_empty()
            || pending.next.is_some()
            || deadline.left().is_zero()
            || broker.is_stopping()
        {
            return Ok(Json(pending));
        }
        tokio::select! {
            // Some wait for the task that reads their topic, which does so when they are stored.
            () = broker.store().dispatched_end_moved(end) => tokio::time::sleep(PAUSES.0).await,
            () = deadline.come() => {}
        }
    }
}
