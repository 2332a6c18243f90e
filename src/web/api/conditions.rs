//! `/await` and `/expect`: a test says which messages there must be, and is answered when they are.
//!
//! Nobody has to sleep or to ask again and again. What can change the answer wakes the request: a message of the topic, or an
//! [event](crate::broker::event). Only 4.x push consumers must be asked: what they have consumed they tell with their next
//! pull, so held pulls are answered empty meanwhile. The time-out counts real time, whatever the server's clock shows. Whoever
//! times out learns what came instead. An assertion that could not be checked to the end fails.

mod checks;
pub(super) mod leader;
pub(super) mod relevant;
mod responses;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::extract::State;
use axum::http::Method;
use axum::http::StatusCode;
use axum::response::Response;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use self::checks::{Checks, Order, Unique};
use self::relevant::{concerns, next_relevant};
pub(super) use self::responses::{Keep, Unwritten, respond};
use self::responses::{evidence, read_limited};
use super::extract::JsonBody;
use super::resource::JSON;
use super::{Caller, Resource, Shared, running_broker, visible, with_evidence};
use crate::broker::Broker;
use crate::broker::diagnosis::Diagnosis;
use crate::broker::doctor::{CodedFinding, Finding};
use crate::broker::event::{Names, Subscription};
use crate::broker::message::body::{BODY_BYTES_MAX, Unpacker};
use crate::broker::message::matches::{FOLLOWED_MAX, Matches};
use crate::broker::message::search::{FoundMessage, MessageState, OtherMessage, Search, Wanted};
use crate::broker::message::state::{Goal, State as ConsumptionState, StateReader};
use crate::broker::message::timeline::History;
use crate::broker::name;
use crate::broker::outstanding::messages;
use crate::clock::{Clock, parse_duration};
use crate::web::{read, unavailable};
use crate::wire::fields::shorten;
use crate::wire::message::MessageRecord;
use rmq_lite_admin::Problem;
use rmq_lite_admin::errors::{invalid_cursor, invalid_sql};
use rmq_lite_text::coded;

/// Most messages of one answer.
const MESSAGES_MAX: usize = 1_000;
/// Most messages that explain a refusal.
const SHOWN_MAX: usize = 5;
/// How long past its timeout a request may go on checking messages that were there in time.
const GRACE: Duration = Duration::from_secs(1);
/// Searches that unpack bodies at a time, and failures that are explained at a time.
static UNPACKERS: Semaphore = Semaphore::const_new(2);
static EXPLAINERS: Semaphore = Semaphore::const_new(2);
/// Why messages are not there yet.
pub(super) const UNDECIDED: &str = "in open transactions";
pub(super) const DELAYED: &str = "scheduled for later delivery";
/// Longest time-out.
const TIMEOUT_MAX: Duration = Duration::from_mins(10);
/// First and longest pause before consumers are asked once more what they have consumed.
pub(super) const PAUSES: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(50));

pub(super) fn resource() -> Resource {
    Resource::new()
        .on(Method::POST, "/await", "Waits until enough matching messages are stored, or have reached a state", until)
        .returns::<Awaited>(JSON)
        .rejects::<AwaitEvidence>(StatusCode::REQUEST_TIMEOUT, "Timed out; `detail` explains why")
        .on(
            Method::POST,
            "/expect",
            "Waits until no further message arrives, then checks the count, order and uniqueness of a topic's messages",
            expect,
        )
        .returns::<Awaited>(JSON)
        .rejects::<ExpectEvidence>(
            StatusCode::CONFLICT,
            "A condition failed, messages kept arriving, or not all messages could be checked",
        )
}

/// Parses the span in the field `name`, which is at most [`TIMEOUT_MAX`].
pub(super) fn span(name: &str, text: Option<&str>, default: Duration) -> Result<Duration, Problem> {
    let Some(text) = text else { return Ok(default) };
    let invalid = |cause| Problem::bad_request(coded!("invalid-span-field", "{name}: {cause}", name, cause));
    let span = parse_duration(text).map_err(invalid)?;
    if span > TIMEOUT_MAX {
        let minutes = TIMEOUT_MAX.as_secs() / 60;
        let text =
            coded!("span-too-long", "{name} must be at most {minutes}m, not {text}", name, text, minutes);
        return Err(Problem::bad_request(text));
    }
    Ok(span)
}

/// The messages that satisfied `/await` or `/expect`.
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[allow(dead_code, reason = "only describes the response, which `Output::write_messages` writes in parts")]
struct Awaited {
    /// The matching messages, oldest first.
    messages: Vec<FoundMessage>,
    #[cfg_attr(test, schemars(flatten))]
    summary: MatchSummary,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct MatchSummary {
    /// How many messages matched, which may be more than requested.
    matched: usize,
    /// Pass it as `since` to continue after these messages.
    cursor: String,
    /// Whether messages were omitted because the response would exceed 1,000 messages or 64 MiB.
    truncated: bool,
}

/// The details of an `/await` that timed out.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct AwaitEvidence {
    /// The doctor's findings about the topic and the group, which `detail` repeats.
    findings: Vec<CodedFinding>,
    /// The latest messages of the topic that do not match.
    others: Vec<OtherMessage>,
    /// Matching messages that have not reached the state yet.
    on_their_way: Vec<FoundMessage>,
    /// The timeline of the first message in `on_their_way`, one line per event.
    timeline: Vec<String>,
}

/// The details of a failed `/expect`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ExpectEvidence {
    /// The doctor's findings about the topic, which `detail` repeats.
    findings: Vec<CodedFinding>,
    /// The conditions that failed.
    violations: Vec<String>,
    /// The first matching messages.
    messages: Vec<FoundMessage>,
    /// The latest messages of the topic that do not match.
    others: Vec<OtherMessage>,
}

/// When a request has waited long enough.
pub(super) struct Deadline {
    clock: Clock,
    at_ns: u64,
}

impl Deadline {
    pub(super) fn after(clock: &Clock, time: Duration) -> Self {
        Self { clock: clock.clone(), at_ns: clock.elapsed_ns() + time.as_nanos() as u64 }
    }

    pub(super) fn left(&self) -> Duration {
        Duration::from_nanos(self.at_ns.saturating_sub(self.clock.elapsed_ns()))
    }

    pub(super) async fn come(&self) {
        tokio::time::sleep(self.left()).await;
    }
}

/// The messages to wait for.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(deny_unknown_fields))]
struct AwaitRequest {
    #[serde(flatten)]
    wanted: Wanted,
    /// The message's priority.
    priority: Option<i32>,
    /// The message's lite topic inside `topic`.
    lite_topic: Option<String>,
    /// The consumer group that `state` refers to. Default: any group.
    group: Option<String>,
    /// The state to wait for. `consumed` without `group` also requires that no group has the message retrying or dead.
    #[serde(default)]
    state: Goal,
    /// How many messages to wait for. Default: 1.
    #[cfg_attr(test, schemars(range(min = 1, max = 1_000)))]
    count: Option<usize>,
    /// The `cursor` of an earlier response; older messages are ignored.
    since: Option<String>,
    /// In real time, such as `500ms` or `10s`; at most `10m`. Default: `5s`.
    timeout: Option<String>,
    #[serde(flatten)]
    #[cfg_attr(test, schemars(skip))]
    unknown: Unknown,
}

/// Fields that a request should not have: a misspelt filter would let everything pass.
type Unknown = BTreeMap<String, Option<IgnoredAny>>;

fn refuse_unknown(fields: &Unknown) -> Result<(), Problem> {
    let Some(name) = fields.keys().next() else { return Ok(()) };
    Err(Problem::bad_request(coded!(
        "unknown-condition-field",
        "unknown field `{name}`; see /api/v1/openapi.json for the valid fields",
        name
    )))
}

async fn until(
    State(state): Shared,
    caller: Caller,
    JsonBody(request): JsonBody<AwaitRequest>,
) -> Result<Response, Problem> {
    refuse_unknown(&request.unknown)?;
    let count = request.count.unwrap_or(1);
    if !(1..=MESSAGES_MAX).contains(&count) {
        return Err(Problem::bad_request(coded!(
            "await-count-out-of-range",
            "count must be between 1 and {max}, not {count}",
            count,
            max = MESSAGES_MAX
        )));
    }
    if let Some(Err(cause)) = request.group.as_deref().map(name::check_group) {
        return Err(Problem::bad_request(cause));
    }
    let since = cursor("since", request.since.as_deref())?;
    let timeout = span("timeout", request.timeout.as_deref(), Duration::from_secs(5))?;
    let wanted = request.wanted.of_type(request.priority, request.lite_topic);
    let (mut broker, deadline) = (running_broker(&state)?, Deadline::after(&state.clock, timeout));
    let (wait, is_reached) = loop {
        let watch =
            Watch::begin(broker.clone(), wanted.clone(), MessageState::Stored, request.group.clone(), since)?;
        let mut wait = Wait::new(watch.broker, Matches::new(watch.search, request.state, count));
        let (is_reached, next) = tokio::select! {
            is_reached = wait.until(&deadline, GRACE, |matches| matches.count() >= count) => (is_reached?, None),
            leader = leader::next_leader(&state, &broker) => (false, Some(leader)),
        };
        let next = if is_reached || next.is_some() {
            next
        } else {
            leader::after_stop(&state, &broker, &deadline).await
        };
        let Some(next) = next else { break (wait, is_reached) };
        broker = next;
    };
    if is_reached {
        return wait.success(since, count).await;
    }
    require_running(&wait.broker)?;
    Err(read_limited(&EXPLAINERS, move || wait.timed_out(&caller, count, timeout)).await?)
}

/// Fails if the broker's stop has ended a wait, which then has neither failed nor timed out.
pub(super) fn require_running(broker: &Broker) -> Result<(), Problem> {
    if !broker.is_stopping() {
        return Ok(());
    }
    Err(unavailable(coded!("expectation-interrupted", "the broker stopped before the check was finished")))
}

/// Returns the place in the log that an earlier answer gave; `name` is the field in which it comes back.
pub(super) fn cursor(name: &str, text: Option<&str>) -> Result<i64, Problem> {
    text.map_or(Ok(0), str::parse).map_err(|_| invalid_cursor(name))
}

/// Begins a search; refuses conditions that no message can meet.
pub(super) fn search_for(
    broker: &Broker,
    wanted: Wanted,
    state: MessageState,
    group: Option<String>,
    since: i64,
) -> Result<Search, Problem> {
    if let Some(key) = wanted.key.as_ref().filter(|key| key.contains(' ')) {
        let text = coded!(
            "key-with-space",
            "key \"{key}\" cannot match any message: RocketMQ separates keys with spaces",
            key
        );
        return Err(Problem::bad_request(text));
    }
    let sql = wanted.sql.as_ref().map(|sql| broker.compile_sql(sql)).transpose();
    let sql = sql.map_err(invalid_sql)?;
    let mut search = Search::new(wanted, state, group, since);
    if let Some(sql) = sql {
        search.filter_by(sql);
    }
    Ok(search)
}

/// A search of one topic, whose conditions are valid.
pub(super) struct Watch {
    pub(super) broker: Arc<Broker>,
    pub(super) search: Search,
}

impl Watch {
    pub(super) fn begin(
        broker: Arc<Broker>,
        wanted: Wanted,
        state: MessageState,
        group: Option<String>,
        since: i64,
    ) -> Result<Self, Problem> {
        name::check_topic(&wanted.topic).map_err(Problem::bad_request)?;
        Ok(Self { search: search_for(&broker, wanted, state, group, since)?, broker })
    }
}

/// Advances the matches of a search whenever something may have changed.
pub(super) struct Wait {
    broker: Arc<Broker>,
    pub(super) matches: Matches,
    checks: Checks,
    events: Subscription,
    /// Sets this request apart from others that wait for the same topic.
    waiter: String,
}

impl Wait {
    pub(super) fn new(broker: Arc<Broker>, matches: Matches) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let waiter = format!("await {}", NEXT.fetch_add(1, Ordering::Relaxed));
        Self { events: broker.subscribe(), broker, matches, checks: Checks::default(), waiter }
    }

    /// Does one slice of the search.
    pub(super) async fn advance(&mut self) -> Result<(), Problem> {
        let unpacks = self.matches.search.needs_body() || self.checks.needs_body();
        let broker = self.broker.clone();
        let (mut matches, mut checks) = (std::mem::take(&mut self.matches), std::mem::take(&mut self.checks));
        let slice = move || {
            if matches.restart_if_cleared(&broker) {
                checks.restart();
            }
            let mut unpacker = Unpacker::default();
            matches.advance(&broker, &mut |record| checks.add(&broker, record, &mut unpacker));
            (matches, checks)
        };
        (self.matches, self.checks) =
            if unpacks { read_limited(&UNPACKERS, slice).await? } else { read(slice).await? };
        Ok(())
    }

    /// Waits until `holds`, at most until `deadline`, and says whether it does. A search that is behind at the deadline may
    /// go on for `grace`.
    pub(super) async fn until(
        &mut self,
        deadline: &Deadline,
        grace: Duration,
        holds: impl Fn(&Matches) -> bool,
    ) -> Result<bool, Problem> {
        let mut prompts = CommitPrompts::new(&deadline.clock);
        let last_slice = Deadline::after(&deadline.clock, deadline.left() + grace);
        let (topic, is_followed) = (self.matches.search.topic().to_owned(), self.matches.is_followed());
        let group = self.matches.search.group().map(str::to_owned);
        let is_relevant = |names: &Names| concerns(names, group.as_deref(), &|other| other == topic);
        loop {
            let mut arrival = self.broker.next_arrival(&topic, &self.waiter);
            // What came before the wait began has woken nobody.
            let is_last = deadline.left().is_zero();
            self.advance().await?;
            if holds(&self.matches) {
                return Ok(true);
            }
            let is_behind = self.matches.is_behind();
            if self.broker.is_stopping() || if is_behind { last_slice.left().is_zero() } else { is_last } {
                return Ok(false);
            }
            if is_followed && prompts.next.left().is_zero() {
                prompts.prompt(&self.broker, [&*topic]);
            }
            if is_behind {
                continue;
            }
            tokio::select! {
                () = arrival.woken() => {}
                () = next_relevant(&mut self.events, &is_relevant), if is_followed => {}
                () = prompts.next.come(), if is_followed => {
                    drop(arrival);
                    prompts.prompt(&self.broker, [&*topic]);
                }
                () = deadline.come() => {}
            }
        }
    }

    /// Responds with the matches that have reached the goal, of which `requested` were asked for.
    async fn success(self, since: i64, requested: usize) -> Result<Response, Problem> {
        let (broker, matched, offsets) = (self.broker, self.matches.count(), self.matches.reached());
        let (first_open, group) =
            (self.matches.first_unfinished(), self.matches.search.group().map(str::to_owned));
        drop((self.matches, self.checks));
        respond(move |output| {
            output.write_messages(&broker, (&offsets, Keep::Oldest), group.as_deref(), |fitted| {
                // Not past a message that is still on its way.
                let cursor = fitted.last().map_or(since, |last| last + 1).min(first_open.unwrap_or(i64::MAX));
                MatchSummary {
                    matched,
                    cursor: cursor.to_string(),
                    truncated: fitted.len() < matched.min(requested),
                }
            })
        })
        .await
    }

    /// Lists the reasons why the search may have missed a match.
    fn gaps(&self) -> Vec<String> {
        let (mut gaps, topic) = (Vec::new(), self.matches.search.topic());
        if self.matches.is_full() {
            gaps.push(format!("only the first {FOLLOWED_MAX} matches are tracked; add a filter or `since`"));
        } else if !self.matches.has_read_all() {
            gaps.push(format!(
                "not all messages of topic \"{topic}\" were checked in time; raise `timeout` or set `since`"
            ));
        }
        let unchecked = self.matches.search.unchecked();
        if unchecked > 0 {
            gaps.push(format!(
                "{} could not be checked: a record is damaged, or a compressed body is not zlib or \
                 expands to more than {} MiB",
                messages(unchecked as i64),
                BODY_BYTES_MAX >> 20
            ));
        }
        gaps
    }

    /// Describes the state of the match at a physical offset; also returns its timeline, a line for each step.
    fn describe(&self, offset: i64) -> Option<(Vec<String>, Vec<String>)> {
        let bytes = self.broker.record_at(offset)?;
        let record = MessageRecord::decode(&bytes).ok()?;
        let states = StateReader::new(&self.broker, self.matches.search.group()).states(&record);
        let id = record.message_id();
        let mut parts =
            vec![format!("message {} is currently {}", shorten(&id), states.state.message_name())];
        parts.extend(
            states
                .groups
                .iter()
                .flatten()
                .filter_map(|group| group.explanation(&self.broker, &record))
                .take(SHOWN_MAX),
        );
        if states.state == ConsumptionState::Retrying && self.broker.faults().chaos().is_some() {
            parts.push(
                "`--chaos` redelivers some acknowledged messages, which looks like such a failure".to_owned(),
            );
        }
        let report = self.broker.report_of(&record.offset_message_id());
        if report.as_ref().is_some_and(|report| report.history == History::Evicted) {
            parts.push("older events of its timeline were evicted".to_owned());
        }
        let steps = report.iter().flat_map(|report| &report.timeline.steps);
        Some((parts, steps.map(ToString::to_string).collect()))
    }

    /// Creates the problem for an `/await` that timed out. Reads the store, and may block.
    fn timed_out(&self, caller: &Caller, wanted: usize, timeout: Duration) -> Problem {
        let (broker, search) = (&*self.broker, &self.matches.search);
        let (topic, group, (others, count)) = (search.topic(), search.group(), search.others());
        let open = self.matches.open(SHOWN_MAX);
        let (state, timeline) = open.first().and_then(|first| self.describe(*first)).unwrap_or_default();
        let mut parts = Vec::new();
        let among = if search.reads_half_messages() { " in transactions" } else { "" };
        if !broker.has_topic(topic) {
            parts.push(format!("topic \"{topic}\" does not exist"));
        } else if !state.is_empty() {
            parts.extend(state);
        } else if let Some(first) = others.first() {
            let (others, verb) = (messages(count as i64), if count == 1 { "does" } else { "do" });
            parts.push(format!(
                "topic \"{topic}\" received {others}{among} that {verb} not match; latest mismatch: {}",
                first.why
            ));
        } else if self.matches.count() == 0 && self.matches.has_read_all() {
            parts.push(format!("topic \"{topic}\" received no messages{among}"));
        }
        parts.extend(self.gaps());
        if let Some(group) = group.filter(|group| !broker.has_consumers(group)) {
            parts.push(format!("group \"{group}\" has no consumers online"));
        }
        let (half, delayed) = (broker.undecided_for(topic), broker.delayed_for(Some(topic)));
        for (count, why) in [(half, UNDECIDED), (delayed, DELAYED)] {
            if count > 0 {
                parts.push(format!("topic \"{topic}\" has {} {why}", messages(count as i64)));
            }
        }
        let on_their_way = evidence(broker, &open, group);
        let failing: Vec<&str> = on_their_way.iter().flat_map(|it| it.states.failing_groups()).collect();
        let diagnosis = visible::diagnosis(broker.diagnose_failures(Some(topic), group, &failing), caller);
        let diagnosis = if open.is_empty() { diagnosis.without_notes() } else { diagnosis };
        let text = coded!(
            "await-timed-out",
            "timed out after {timeout} with {matched} of {count} matching messages{reasons}{diagnosis}",
            matched = self.matches.count(),
            count = wanted,
            timeout = format!("{timeout:?}"),
            reasons = parts.iter().flat_map(|part| ["; ", part]).collect::<String>(),
            diagnosis = explain(&diagnosis)
        );
        let evidence = AwaitEvidence { findings: diagnosis.findings, others, on_their_way, timeline };
        with_evidence(Problem::new(StatusCode::REQUEST_TIMEOUT, text), &evidence)
    }

    /// Creates the problem for a failed `/expect`. Reads the store, and may block.
    fn violated(&self, caller: &Caller, violations: Vec<String>) -> Problem {
        let (broker, search) = (&*self.broker, &self.matches.search);
        let diagnosis =
            visible::diagnosis(broker.diagnose(Some(search.topic()), None).without_notes(), caller);
        let text = coded!(
            "expectation-failed",
            "{reasons}{diagnosis}",
            reasons = violations.join("; "),
            diagnosis = explain(&diagnosis)
        );
        let messages = evidence(broker, &self.matches.reached(), None);
        let evidence =
            ExpectEvidence { findings: diagnosis.findings, violations, messages, others: search.others().0 };
        with_evidence(Problem::new(StatusCode::CONFLICT, text), &evidence)
    }
}

/// Returns a diagnosis as the end of a problem's `detail`, which is the only part that every client shows.
pub(super) fn explain(diagnosis: &Diagnosis) -> String {
    let mut text = String::new();
    if let Some(topic) = &diagnosis.similar_topic {
        let _ = write!(text, "; did you mean topic \"{topic}\", which has messages?");
    }
    for CodedFinding { finding: Finding { id, detail, remedy, .. }, .. } in &diagnosis.findings {
        let _ = write!(text, "; doctor ({id}): {detail}; {remedy}");
    }
    text
}

/// Prompts 4.x push consumers to commit their offsets, at growing intervals.
pub(super) struct CommitPrompts {
    pub(super) next: Deadline,
    pause: Duration,
}

impl CommitPrompts {
    pub(super) fn new(clock: &Clock) -> Self {
        Self { next: Deadline::after(clock, PAUSES.0), pause: PAUSES.0 }
    }

    pub(super) fn prompt<'a>(&mut self, broker: &Broker, topics: impl IntoIterator<Item = &'a str>) {
        for topic in topics {
            broker.prompt_offset_commits(topic);
        }
        self.pause = (self.pause * 2).min(PAUSES.1);
        self.next = Deadline::after(&self.next.clock, self.pause);
    }
}

/// Conditions on the matching messages, both those already stored and those that arrive.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(deny_unknown_fields))]
struct ExpectRequest {
    #[serde(flatten)]
    wanted: Wanted,
    /// The message's priority.
    priority: Option<i32>,
    /// The message's lite topic inside `topic`.
    lite_topic: Option<String>,
    /// The `cursor` of an earlier response; older messages are ignored.
    since: Option<String>,
    /// Exactly this many messages.
    count: Option<usize>,
    /// At least this many.
    min: Option<usize>,
    /// At most this many.
    max: Option<usize>,
    /// `true` expects no message.
    #[serde(default)]
    none: bool,
    order: Option<Order>,
    /// No two messages may have the same first key, or the same body.
    unique: Option<Unique>,
    /// How long to wait without a new message before checking. Default: `200ms`.
    settle: Option<String>,
    /// How long to wait for messages, in real time. The response comes at most `settle` later. Default: `5s`.
    timeout: Option<String>,
    #[serde(flatten)]
    #[cfg_attr(test, schemars(skip))]
    unknown: Unknown,
}

impl ExpectRequest {
    /// Returns how many messages there must be and may be.
    fn bounds(&self) -> Result<(usize, usize), Problem> {
        Ok(match (self.none, self.count, self.min, self.max) {
            (true, None, None, None) => (0, 0),
            (false, Some(count), None, None) => (count, count),
            (false, None, min, max) if min.unwrap_or(0) <= max.unwrap_or(usize::MAX) => {
                (min.unwrap_or(0), max.unwrap_or(usize::MAX))
            }
            _ => {
                let text = coded!(
                    "invalid-expected-count",
                    "specify only one of `none`, `count`, or `min` and `max`; `min` must not exceed `max`"
                );
                return Err(Problem::bad_request(text));
            }
        })
    }
}

async fn expect(
    State(state): Shared,
    caller: Caller,
    JsonBody(request): JsonBody<ExpectRequest>,
) -> Result<Response, Problem> {
    refuse_unknown(&request.unknown)?;
    let (least, most) = request.bounds()?;
    request.order.as_ref().map_or(Ok(()), Order::validate)?;
    let since = cursor("since", request.since.as_deref())?;
    let settle = span("settle", request.settle.as_deref(), Duration::from_millis(200))?;
    let timeout = span("timeout", request.timeout.as_deref(), Duration::from_secs(5))?;
    let json_syntax = request.wanted.check_json();
    let Watch { broker, search } = Watch::begin(
        running_broker(&state)?,
        request.wanted.of_type(request.priority, request.lite_topic),
        MessageState::Stored,
        None,
        since,
    )?;
    let mut wait = Wait::new(broker, Matches::new(search, Goal::Stored, MESSAGES_MAX));
    wait.checks = Checks::new(request.order, request.unique);
    let has_at_least = |count: usize| {
        move |matches: &Matches| matches.count() > most || matches.count() >= count && matches.has_read_all()
    };
    let deadline = Deadline::after(&state.clock, timeout);
    let mut violations = Vec::new();
    let mut came = wait.until(&deadline, GRACE, has_at_least(least)).await?;
    // Each further message restarts the quiet time, until the timeout. So does a reset, after which the count starts again.
    while came && wait.matches.count() <= most {
        let (count, restarts) = (wait.matches.count(), wait.matches.restarts());
        let has_changed =
            |matches: &Matches| matches.restarts() > restarts || has_at_least(count + 1)(matches);
        wait.until(&Deadline::after(&state.clock, settle), GRACE, has_changed).await?;
        came = if wait.matches.restarts() > restarts {
            wait.until(&deadline, GRACE, has_at_least(least)).await?
        } else {
            wait.matches.count() > count && wait.matches.has_read_all()
        };
        if came && deadline.left().is_zero() && (1..=most).contains(&wait.matches.count()) {
            violations
                .push(format!("messages kept arriving: there was no pause of {settle:?} within {timeout:?}"));
            break;
        }
    }
    require_running(&wait.broker)?;
    let count = wait.matches.count();
    if count == 0 {
        json_syntax?;
    }
    if !(least..=most).contains(&count) {
        let wanted = match (least, most) {
            (least, most) if least == most => least.to_string(),
            (least, usize::MAX) => format!("at least {least}"),
            (least, most) => format!("{least} to {most}"),
        };
        let at_least = if wait.matches.has_read_all() { "" } else { "at least " };
        violations.push(format!("expected {wanted}, but found {at_least}{}", messages(count as i64)));
    }
    violations.extend(wait.checks.violations());
    if count <= most {
        violations.extend(wait.gaps());
    }
    if violations.is_empty() {
        return wait.success(since, count).await;
    }
    Err(read_limited(&EXPLAINERS, move || wait.violated(&caller, violations)).await?)
}
