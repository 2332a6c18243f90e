//! `/clock`: the server's time, and the order to let some of it pass.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::Method;
use axum::http::StatusCode;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value, json};

use super::extract::{InQuery, JsonBody};
use super::{Found, Resource, Shared};
use crate::broker::{Broker, Waiting};
use crate::clock;
use crate::web::{Shown, Travelled, read};
use rmq_lite_admin::Problem;

pub(super) fn resource() -> Resource {
    Resource::new().on(Method::GET, "/clock", "The server's clock", show).on(Method::POST, "/clock", "Lets time pass: what is due by then happens now and in order, before the answer; at each stop clients get time to answer what they were given", advance)
}

/// The server's clock.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ClockState {
    /// What it shows, milliseconds since 1970.
    now_ms: i64,
    /// How far it is ahead of the machine's clock, milliseconds.
    skew_ms: i64,
    /// How many times as fast as the machine's it runs; 0 if it stands still.
    scale: f64,
    /// What happened on the way, when it was moved just now.
    #[serde(flatten)]
    travelled: Option<Travelled>,
}

/// The body of a POST: one action, and for an advance whether it waits for clients.
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ClockBody {
    action: ClockRequest,
    wait: bool,
}

impl<'de> Deserialize<'de> for ClockBody {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut fields = Map::deserialize(deserializer)?;
        let wait = fields.remove("wait");
        if fields.len() != 1 {
            let text =
                "give exactly one of `advance`, `to`, `advance_to_next`, `freeze`, `scale` and `reset`";
            return Err(D::Error::custom(text));
        }
        let action = ClockRequest::deserialize(Value::Object(fields)).map_err(D::Error::custom)?;
        let advances =
            matches!(action, ClockRequest::Advance(_) | ClockRequest::To(_) | ClockRequest::AdvanceToNext(_));
        match wait {
            None | Some(Value::Null) => Ok(Self { action, wait: true }),
            Some(Value::Bool(wait)) if advances => Ok(Self { action, wait }),
            Some(_) => Err(D::Error::custom(
                "`wait` is true or false, and applies only to `advance`, `to` and `advance_to_next`",
            )),
        }
    }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ClockQuery {
    /// Whether to list the messages and transaction checks that an advance waits for.
    #[serde(default)]
    unanswered: bool,
}

/// A request to move the clock, or to change how fast it runs.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
enum ClockRequest {
    /// How much time is to pass, such as `90s` or `2h 30m`.
    Advance(String),
    /// What the clock is to show, such as `2027-01-01T00:00:00Z`.
    To(String),
    /// Until something is due that waits now.
    AdvanceToNext(Waiting),
    /// Whether it is to stand still; moved it can be all the same.
    Freeze(bool),
    /// How many times as fast as the machine's it is to run.
    Scale(f64),
    /// Back to the machine's time, keeping all messages.
    Reset(bool),
}

impl ClockRequest {
    /// Returns how fast the clock is to run, if the request is about that.
    fn rate(&self) -> Result<Option<f64>, Problem> {
        match self {
            Self::Freeze(still) => Ok(Some(if *still { 0.0 } else { 1.0 })),
            Self::Scale(rate) if (0.0..=clock::PACE_MAX).contains(rate) => Ok(Some(*rate)),
            Self::Scale(rate) => {
                Err(Problem::bad_request(format!("scale is {rate}, and must be 0 to {}", clock::PACE_MAX)))
            }
            Self::Reset(false) => Err(Problem::bad_request("`reset` must be true")),
            Self::Advance(_) | Self::To(_) | Self::AdvanceToNext(_) | Self::Reset(true) => Ok(None),
        }
    }

    /// Returns how much time is to pass. Reads the store, and may wait for it.
    fn span(&self, now_ms: i64, broker: Option<&Broker>) -> Result<Duration, Problem> {
        let until = |at_ms: i64| Duration::from_millis(at_ms.saturating_sub(now_ms).max(1) as u64);
        match self {
            Self::Advance(span) => clock::parse_span(span).map_err(Problem::bad_request),
            Self::To(at) => {
                let ms = at.parse::<jiff::Timestamp>().ok().map(jiff::Timestamp::as_millisecond);
                let ms = ms.filter(|ms| *ms > now_ms && *ms - now_ms <= clock::JOURNEY_MS_MAX);
                ms.map(until).ok_or_else(|| {
                    let text = format!("{at} is no time in the year to come, such as 2027-01-01T00:00:00Z");
                    Problem::bad_request(text)
                })
            }
            Self::AdvanceToNext(what) => {
                broker.and_then(|broker| broker.next_due_ms(*what)).map(until).ok_or_else(|| {
                    Problem::new(StatusCode::CONFLICT, format!("nothing is waiting: {}", what.name()))
                })
            }
            Self::Freeze(_) | Self::Scale(_) | Self::Reset(_) => Ok(Duration::ZERO),
        }
    }
}

async fn show(State(shown): Shared, InQuery(query): InQuery<ClockQuery>) -> Found<Value> {
    let mut state = json!(clock_state(&shown));
    if query.unanswered {
        let broker = shown.broker();
        let (messages, checks) =
            read(move || broker.as_deref().map(Broker::unanswered).unwrap_or_default()).await?;
        (state["unanswered"], state["unanswered_checks"]) = (json!(messages), checks.into());
    }
    Ok(Json(state))
}

/// Moves the clock, and responds once everything due by then has happened.
async fn advance(State(shown): Shared, JsonBody(body): JsonBody<ClockBody>) -> Found<Value> {
    let ClockBody { action: request, wait } = body;
    tracing::info!(?request, "the clock is moved");
    if let Some(rate) = request.rate()? {
        let changed = shown.brokers.set_pace(rate).await;
        changed.map_err(|cause| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, cause))?;
        return Ok(Json(json!(clock_state(&shown))));
    }
    if matches!(request, ClockRequest::Reset(_)) {
        return reset(&shown).await;
    }
    let (broker, clock) = (shown.broker(), shown.clock.clone());
    let span = read(move || request.span(clock.now_ms(), broker.as_deref())).await??;
    clock::check_skew_ms(shown.clock.skew_ms().saturating_add(span.as_millis() as i64))
        .map_err(Problem::bad_request)?;
    let brokers = shown.brokers.clone();
    let advanced = if wait { brokers.advance(span) } else { brokers.advance_without_clients(span) };
    match advanced.await {
        Ok(travelled) => Ok(Json(json!(ClockState { travelled: Some(travelled), ..clock_state(&shown) }))),
        Err(cause) => Err(failure(&shown, cause).await),
    }
}

async fn reset(shown: &Shown) -> Found<Value> {
    if let Err(cause) = shown.brokers.clone().reset_clock().await {
        return Err(failure(shown, cause).await);
    }
    let broker = shown.broker();
    let scheduled = read(move || broker.as_deref().map(Broker::scheduled)).await?;
    let mut state = json!(clock_state(shown));
    state["scheduled"] = json!(scheduled);
    Ok(Json(state))
}

/// Makes the response to a failed move of the clock, with the work that is left.
async fn failure(shown: &Shown, cause: String) -> Problem {
    let (broker, now_ms) = (shown.broker(), shown.clock.now_ms());
    let overdue = read(move || broker.map(|broker| broker.overdue(now_ms))).await.ok().flatten();
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, cause).with("overdue", json!(overdue))
}

fn clock_state(shown: &Shown) -> ClockState {
    let Shown { clock, .. } = shown;
    ClockState { now_ms: clock.now_ms(), skew_ms: clock.skew_ms(), scale: clock.rate(), travelled: None }
}
