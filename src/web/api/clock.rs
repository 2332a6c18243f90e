//! `/clock`: reads, advances, freezes, scales and resets the server's clock.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::{Method, StatusCode};
use rmq_lite_admin::Problem;
use rmq_lite_text::{CodedText, coded};
use serde::{Deserialize, Deserializer, Serialize};

use super::extract::{InQuery, JsonBody};
use super::{JsonResult, Resource, Shared, with_evidence};
use crate::broker::unanswered::Unanswered;
use crate::broker::{Broker, Overdue, Scheduled, Waiting};
use crate::clock;
use crate::web::{AppState, read, unavailable};

pub(super) fn resource() -> Resource {
    Resource::new()
        .on(Method::GET, "/clock", "Returns the server's clock", show)
        .on(
            Method::POST,
            "/clock",
            "Advances, freezes, scales or resets the clock. An advance triggers all work that becomes \
             due, in order and before the response, and waits at each step for clients to respond",
            change,
        )
        .rejects::<ClockEvidence>(
            StatusCode::SERVICE_UNAVAILABLE,
            "The clock could not be saved, or the broker could not finish the work that is due",
        )
}

/// The server's clock.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Clock"))]
pub(crate) struct ClockState {
    /// The time, in milliseconds since 1970.
    pub(crate) now_ms: i64,
    /// How far the clock is ahead of the system clock, in milliseconds.
    pub(crate) skew_ms: i64,
    /// The clock's speed relative to the system clock; 0 if it is frozen.
    pub(crate) scale: f64,
    /// After an advance: how many times the clock paused for work that was due.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) stops: Option<usize>,
    /// After an advance: messages that were delivered, for the first time or again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) deliveries: Option<u64>,
    /// After an advance: transaction checks that were sent to producers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) checks: Option<u64>,
    /// After an advance, or on request: messages that were delivered or are available to push consumers, and that they
    /// have not responded to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unanswered: Option<Vec<Unanswered>>,
    /// After an advance, or on request: transaction checks that producers have not responded to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unanswered_checks: Option<usize>,
    /// After a reset: the messages that keep their due time; null while the broker is stopped.
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[allow(clippy::option_option, reason = "absent and null differ")]
    pub(crate) scheduled: Option<Option<Scheduled>>,
}

/// Reads a field that is present as `Some`, even if it is null.
fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

/// Exactly one action. An advance may also have `wait`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ClockRequest {
    /// Advances by a duration such as `500ms`, `90s`, `2h 30m` or `3d`; at most `365d`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) advance: Option<String>,
    /// Advances to a time within the next year, such as `2027-01-01T00:00:00Z`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub(crate) to: Option<String>,
    /// Advances until the next delayed message, retry or transaction check is due.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) advance_to_next: Option<Waiting>,
    /// `false` advances without waiting for consumers and producers. Due messages are still delivered before the response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) wait: Option<bool>,
    /// `true` returns to the system clock's time and speed. All messages are kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reset: Option<bool>,
    /// Freezes or unfreezes the clock. A frozen clock can still be advanced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) freeze: Option<bool>,
    /// Runs the clock at this multiple of real time, until the server stops.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = 0, max = 100_000)))]
    pub(crate) scale: Option<f64>,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ClockQuery {
    /// `true` adds `unanswered` and `unanswered_checks`: the clients' responses that an advance waits for.
    #[serde(default)]
    unanswered: bool,
}

/// The details of a failed clock advance or reset.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ClockEvidence {
    /// The remaining work; null while the broker is stopped.
    overdue: Option<Overdue>,
}

/// A valid [`ClockRequest`].
enum Action {
    Advance(Target),
    SetRate(f64),
    Reset,
}

/// Where an advance ends.
enum Target {
    After(String),
    At(String),
    Next(Waiting),
}

impl ClockRequest {
    fn into_action(self) -> Result<Action, CodedText> {
        let actions = [
            self.advance.map(|span| Action::Advance(Target::After(span))),
            self.to.map(|time| Action::Advance(Target::At(time))),
            self.advance_to_next.map(|kind| Action::Advance(Target::Next(kind))),
            self.freeze.map(|is_frozen| Action::SetRate(if is_frozen { 0.0 } else { 1.0 })),
            self.scale.map(Action::SetRate),
            self.reset.map(|_| Action::Reset),
        ];
        let mut actions = actions.into_iter().flatten();
        let (Some(action), None) = (actions.next(), actions.next()) else {
            return Err(coded!(
                "clock-action-count",
                "specify exactly one of `advance`, `to`, `advance_to_next`, `freeze`, `scale` and `reset`"
            ));
        };
        match action {
            Action::SetRate(_) | Action::Reset if self.wait.is_some() => Err(coded!(
                "clock-wait-without-advance",
                "`wait` must be true or false, and applies only to `advance`, `to` and `advance_to_next`"
            )),
            Action::SetRate(scale) if !(0.0..=clock::PACE_MAX).contains(&scale) => Err(coded!(
                "clock-scale-out-of-range",
                "scale must be between 0 and {max}, not {scale}",
                scale,
                max = clock::PACE_MAX
            )),
            Action::Reset if self.reset == Some(false) => {
                Err(coded!("clock-reset-false", "`reset` must be true"))
            }
            action => Ok(action),
        }
    }
}

impl Target {
    /// Returns the span to advance by. Reads the store, and may block.
    fn span(&self, now_ms: i64, broker: Option<&Broker>) -> Result<Duration, Problem> {
        let until = |at_ms: i64| Duration::from_millis(at_ms.saturating_sub(now_ms).max(1) as u64);
        match self {
            Self::After(span) => clock::parse_duration(span).map_err(Problem::bad_request),
            Self::At(time) => {
                let ms = time.parse::<jiff::Timestamp>().ok().map(jiff::Timestamp::as_millisecond);
                let ms = ms.filter(|ms| *ms > now_ms && *ms - now_ms <= clock::JOURNEY_MS_MAX);
                ms.map(until).ok_or_else(|| {
                    Problem::bad_request(coded!(
                        "invalid-clock-target",
                        "\"{time}\" is not a time within the next year; use the format 2027-01-01T00:00:00Z",
                        time
                    ))
                })
            }
            Self::Next(kind) => {
                let due_ms = broker.and_then(|broker| broker.next_due_ms(*kind));
                due_ms.map(until).ok_or_else(|| Problem::new(StatusCode::CONFLICT, nothing_scheduled(*kind)))
            }
        }
    }
}

fn nothing_scheduled(kind: Waiting) -> CodedText {
    coded!("nothing-scheduled", "nothing is scheduled: {kind}", kind = kind.none_pending())
}

async fn show(State(state): Shared, InQuery(query): InQuery<ClockQuery>) -> JsonResult<ClockState> {
    let mut clock = clock_state(&state);
    if query.unanswered {
        let broker = state.broker();
        let unanswered = read(move || broker.as_deref().map_or_default(Broker::unanswered)).await?;
        (clock.unanswered, clock.unanswered_checks) = Some(unanswered).unzip();
    }
    Ok(Json(clock))
}

async fn change(State(state): Shared, JsonBody(request): JsonBody<ClockRequest>) -> JsonResult<ClockState> {
    let logged = serde_json::to_string(&request).unwrap_or_default();
    let waits_for_clients = request.wait.unwrap_or(true);
    let log = || tracing::info!(request = %logged, "changing the clock");
    match request.into_action().map_err(Problem::bad_request)? {
        Action::Advance(target) => {
            let span = checked_span(&state, target).await?;
            log();
            advance(&state, span, waits_for_clients).await
        }
        Action::Reset => {
            log();
            reset(&state).await
        }
        Action::SetRate(rate) => {
            log();
            let changed = state.control().set_clock_rate(rate).await;
            changed.map_err(|cause| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, cause))?;
            Ok(Json(clock_state(&state)))
        }
    }
}

async fn checked_span(state: &AppState, target: Target) -> Result<Duration, Problem> {
    let (broker, clock) = (state.broker(), state.clock.clone());
    let span = read(move || target.span(clock.now_ms(), broker.as_deref())).await??;
    clock::check_skew_ms(state.clock.skew_ms().saturating_add(span.as_millis() as i64))
        .map_err(Problem::bad_request)?;
    Ok(span)
}

async fn advance(state: &AppState, span: Duration, waits_for_clients: bool) -> JsonResult<ClockState> {
    match state.control().advance_clock(span, waits_for_clients).await {
        Ok(report) => Ok(Json(ClockState {
            stops: Some(report.stops),
            deliveries: Some(report.deliveries),
            checks: Some(report.checks),
            unanswered: Some(report.unanswered),
            unanswered_checks: Some(report.unanswered_checks),
            ..clock_state(state)
        })),
        Err(cause) => Err(failure(state, cause).await),
    }
}

async fn reset(state: &AppState) -> JsonResult<ClockState> {
    if let Err(cause) = state.control().clear_clock_skew().await {
        return Err(failure(state, cause).await);
    }
    let broker = state.broker();
    let scheduled = read(move || broker.as_deref().map(Broker::scheduled)).await?;
    Ok(Json(ClockState { scheduled: Some(scheduled), ..clock_state(state) }))
}

/// Creates the problem for a failed advance or reset, with the work that is left.
async fn failure(state: &AppState, cause: CodedText) -> Problem {
    let (broker, now_ms) = (state.broker(), state.clock.now_ms());
    let overdue = read(move || broker.map(|broker| broker.overdue(now_ms))).await.ok().flatten();
    with_evidence(unavailable(cause), &ClockEvidence { overdue })
}

fn clock_state(AppState { clock, .. }: &AppState) -> ClockState {
    ClockState {
        now_ms: clock.now_ms(),
        skew_ms: clock.skew_ms(),
        scale: clock.rate(),
        ..ClockState::default()
    }
}
