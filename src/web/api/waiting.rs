//! `/transactions` and `/delayed`: messages that wait for a decision or for their time, and how people decide.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::Method;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};

use super::conditions::{Deadline, PAUSES, span};
use super::extract::{InPath, InQuery, JsonBody};
use super::{Found, HERE, Resource, Shared, broker_to_change, of_broker, running_broker};
use crate::broker::delay::schedule;
use crate::broker::delay::timer::recall;
use crate::broker::pop::retries;
use crate::broker::{Broker, DELAYS_FILE, DelayedMessage, HalfMessage, Pending, PendingPage, transaction};
use crate::remoting::Peer;
use crate::web::{Shown, read};
use rmq_lite_admin::Problem;

pub(super) fn resource() -> Resource {
    Resource::new()
        .on(
            Method::GET,
            "/transactions",
            "Half messages that nobody has decided, those first that are looked at next",
            transactions,
        )
        .on(
            Method::POST,
            "/transactions/{id}",
            "Decides about a half message in the place of its producer, or has a producer asked now",
            decide,
        )
        .on(
            Method::GET,
            "/delayed",
            "Messages that are delivered later, retries among them, those first that are due next",
            delayed,
        )
        .on(Method::POST, "/delayed/{id}", "Delivers a delayed message or a retry now, or never", end_wait)
}

/// What is wanted of a list.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct ListQuestion {
    /// Most messages of the answer, up to [`LIST_MAX`].
    max: Option<usize>,
    /// Only messages for this topic.
    topic: Option<String>,
    /// The `next` of an earlier answer.
    after: Option<String>,
    /// For how long the request waits for the first message.
    wait: Option<String>,
}

/// Most messages of one list.
const LIST_MAX: usize = 1_000;
/// Messages of a list when the request does not say how many.
const LIST_USUALLY: usize = 100;

/// Lists the half messages without a decision.
async fn transactions(
    State(shown): Shared,
    InQuery(question): InQuery<ListQuestion>,
) -> Found<Pending<HalfMessage>> {
    list(&shown, question, Broker::page_of_halves).await
}

/// What becomes of a half message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
enum Decision {
    Commit,
    Rollback,
    /// None yet: the producer is asked now.
    Ask,
}

/// A decision about a half message; as a request without its id, which is in the path.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct Decided {
    #[serde(skip_deserializing)]
    id: String,
    topic: String,
    decision: Decision,
}

/// POST /transactions/{id}: decides in the place of the producer, as if it had been asked, or has it asked.
async fn decide(
    State(shown): Shared,
    InPath(id): InPath<String>,
    JsonBody(wish): JsonBody<Decided>,
) -> Found<Decided> {
    let wish = Decided { id: id, ..wish };
    let broker = broker_to_change(&shown)?;
    let decided = of_broker(shown, move |broker| {
        let Decided { id, topic, decision } = &wish;
        let missing = || Problem::not_found(format!("{topic} has no undecided transaction {id}"));
        if *decision == Decision::Ask {
            return if transaction::ask_now(broker, topic, id) { Ok(Json(wish)) } else { Err(missing()) };
        }
        let mut half = transaction::undecided(broker, topic, id).ok_or_else(missing)?;
        half.from_transaction_check = true;
        transaction::end(broker, &half, *decision == Decision::Commit, HERE)?;
        tracing::info!(topic, id, ?decision, "a transaction was decided by hand");
        Ok(Json(wish))
    });
    let decided = decided.await?.0?;
    broker.committed().await?;
    Ok(decided)
}

/// Lists the messages that are delivered later.
async fn delayed(
    State(shown): Shared,
    InQuery(question): InQuery<ListQuestion>,
) -> Found<Pending<DelayedMessage>> {
    list(&shown, question, Broker::page_of_delayed).await
}

/// What becomes of a delayed message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
enum End {
    Deliver,
    Cancel,
}

/// How the wait of a delayed message ends; as a request without its id, which is in the path.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct Ended {
    #[serde(skip_deserializing)]
    id: String,
    topic: String,
    /// The group whose retry is meant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    group: Option<String>,
    end: End,
}

/// POST /delayed/{id}: delivers a message now, or never.
async fn end_wait(
    State(shown): Shared,
    InPath(id): InPath<String>,
    JsonBody(wish): JsonBody<Ended>,
) -> Found<Ended> {
    let wish = Ended { id: id, ..wish };
    let broker = broker_to_change(&shown)?;
    let ended = of_broker(shown, move |broker| {
        let Ended { id, topic, group, end } = &wish;
        let (peer, _) = Peer::inside(HERE, HERE, broker.clock());
        let deliver = *end == End::Deliver;
        let ended = match (schedule::end_wait(broker, topic, id, group.as_deref(), deliver)?, group) {
            (Some(()), _) => true,
            (None, Some(group)) => retries::end_wait(broker, topic, id, group, deliver)?.is_some(),
            (None, None) => recall::end_wait(broker, &peer, topic, id, deliver)?.is_some(),
        };
        if !ended {
            let whom = group.as_ref().unwrap_or(topic);
            return Err(Problem::not_found(format!("no message {id} waits for {whom}")));
        }
        tracing::info!(topic, id, ?end, "the wait of a message was ended by hand");
        Ok(Json(wish))
    });
    let ended = ended.await?.0?;
    broker.saving.now(&[DELAYS_FILE]).await.map_err(|why| {
        let text = format!("the message may wait again after a restart: {why}");
        Problem::new(StatusCode::INTERNAL_SERVER_ERROR, text)
    })?;
    broker.committed().await?;
    Ok(ended)
}

/// Returns a list as soon as there is something in it, or when nobody waits longer.
async fn list<T: Send + 'static>(
    shown: &Shown,
    question: ListQuestion,
    look: fn(&Broker, &PendingPage) -> Pending<T>,
) -> Found<Pending<T>> {
    let max = question.max.unwrap_or(LIST_USUALLY);
    if max > LIST_MAX {
        return Err(Problem::bad_request(format!(
            "max is {max}, and at most {LIST_MAX} messages are listed"
        )));
    }
    let page = PendingPage::new(max, question.topic, question.after.as_deref());
    let page = page.ok_or_else(|| Problem::bad_request("after is not the `next` of an answer"))?;
    let deadline = Deadline::after(&shown.clock, span("wait", question.wait.as_deref(), Duration::ZERO)?);
    let broker = running_broker(shown)?;
    loop {
        let (now, page) = (broker.clone(), page.clone());
        let (end, pending) = read(move || (now.store.dispatched_end(), look(&now, &page))).await?;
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
