//! `/idle`: waits until consumer groups have finished their work. [`super::conditions`] explains how it waits.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::{Method, StatusCode};
use rmq_lite_admin::Problem;
use rmq_lite_text::coded;
use serde::{Deserialize, Serialize};

use super::conditions::leader::{after_stop, successor};
use super::conditions::relevant::{concerns, next_relevant};
use super::conditions::{CommitPrompts, DELAYED, Deadline, UNDECIDED, explain, require_running, span};
use super::extract::JsonBody;
use super::{Caller, JsonResult, Resource, Shared, running_broker, visible, with_evidence};
use crate::broker::Broker;
use crate::broker::diagnosis::Diagnosis;
use crate::broker::doctor::CodedFinding;
use crate::broker::event::Names;
use crate::broker::idle::{IdleScope, UnfinishedWork};
use crate::broker::outstanding::{Outstanding, messages};
use crate::web::{read, unavailable};

/// How long after its timeout a request still waits for stored messages to reach their queues.
const DISPATCH_LIMIT: Duration = Duration::from_secs(1);

pub(super) fn resource() -> Resource {
    Resource::new()
        .on(
            Method::POST,
            "/idle",
            "Waits until consumer groups have finished all their messages, retries included, and every transaction is \
             committed or rolled back. Responds with 404 if the group does not exist, or if the topic does not exist and one \
             with a similar name has pending messages",
            idle,
        )
        .rejects::<IdleEvidence>(StatusCode::REQUEST_TIMEOUT, "Timed out; `detail` lists the remaining work")
}

/// The work to wait for.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct IdleRequest {
    /// Only this group. Default: all groups.
    group: Option<String>,
    /// Only groups that read this topic.
    topic: Option<String>,
    /// Whether to wait for retries. Default: `wait`.
    #[serde(default = "wait")]
    retries: WaitPolicy,
    /// Whether to wait for delayed messages. Default: `ignore`.
    #[serde(default)]
    delayed: WaitPolicy,
    /// In real time, such as `500ms` or `10s`; at most `10m`. Default: `5s`.
    timeout: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "lowercase")]
enum WaitPolicy {
    Wait,
    #[default]
    Ignore,
}

fn wait() -> WaitPolicy {
    WaitPolicy::Wait
}

/// All work is finished.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Idle {
    /// The groups that were checked.
    groups: Vec<String>,
}

/// The details of an `/idle` that timed out.
#[derive(Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct IdleEvidence {
    /// The doctor's findings, which `detail` repeats.
    findings: Vec<CodedFinding>,
    /// The groups with pending messages.
    groups: Vec<BusyGroup>,
}

/// A consumer group with pending messages.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct BusyGroup {
    group: String,
    /// All pending messages.
    messages: i64,
    /// Messages that consumers have received but not finished.
    in_flight: i64,
    /// Failed messages that can be consumed again now.
    retrying: i64,
    /// Failed messages that wait for their next retry.
    delayed: i64,
}

async fn idle(
    State(state): Shared,
    caller: Caller,
    JsonBody(request): JsonBody<IdleRequest>,
) -> JsonResult<Idle> {
    let timeout = span("timeout", request.timeout.as_deref(), Duration::from_secs(5))?;
    let scope = Arc::new(IdleScope {
        group: request.group,
        topic: request.topic,
        includes_retries: request.retries == WaitPolicy::Wait,
        includes_delayed: request.delayed == WaitPolicy::Wait,
    });
    let mut broker = running_broker(&state)?;
    if let Some(group) = &scope.group
        && !broker.knows_group(group)
    {
        return Err(Problem::not_found(coded!(
            "idle-group-not-found",
            "consumer group \"{group}\" does not exist",
            group
        )));
    }
    let (mut events, deadline) = (broker.subscribe(), Deadline::after(&state.clock, timeout));
    let mut prompts = CommitPrompts::new(&state.clock);
    loop {
        if let Some(leader) = successor(&state, &broker) {
            (events, broker) = (leader.subscribe(), leader);
        }
        let term = broker.leading_term();
        let work = tokio::select! {
            work = unfinished_work(&broker, &scope) => work?,
            () = unreadable(&broker, &deadline) => return Err(unconfirmed(timeout)),
        };
        if work.is_empty() && knows_all_work(&broker, term) {
            if let Some(topic) = scope.topic.clone().filter(|topic| !broker.has_topic(topic)) {
                read(move || reject_misspelt(&broker, &topic)).await??;
            }
            return Ok(Json(Idle { groups: work.idle_groups }));
        }
        if after_stop(&state, &broker, &deadline).await.is_some() {
            continue;
        }
        require_running(&broker)?;
        if deadline.left().is_zero() {
            if work.is_empty() {
                return Err(unavailable(coded!(
                    "idle-needs-leader",
                    "only the leader of a Raft group can count pending messages, and this server has none"
                )));
            }
            let (diagnosis, work) = read(move || (broker.diagnose_work(&scope, &work), work)).await?;
            return Err(timed_out(work, timeout, visible::diagnosis(diagnosis, &caller)));
        }
        let busy = scope.of_busy_group(&work).map(Arc::new);
        let is_read = |topic: &str| scope.topic.is_none() || work.topics.iter().any(|read| read == topic);
        let is_relevant =
            |names: &Names| concerns(names, busy.as_ref().unwrap_or(&scope).group.as_deref(), &is_read);
        loop {
            tokio::select! {
                () = next_relevant(&mut events, &is_relevant) => {}
                () = prompts.next.come() => prompts.prompt(&broker, work.topics.iter().map(String::as_str)),
                () = deadline.come() => break,
            }
            let Some(busy) = &busy else { break };
            if !is_still_busy(&broker, busy, term).await? {
                break;
            }
        }
    }
}

/// Says whether a broker is outside any Raft group, or has led its group since `term`.
fn knows_all_work(broker: &Broker, term: Option<u64>) -> bool {
    broker.member().is_none() || term.is_some() && broker.leading_term() == term
}

/// Says whether a group still keeps a broker from being idle, and nothing else about that broker calls for a full check.
async fn is_still_busy(
    broker: &Arc<Broker>,
    scope: &Arc<IdleScope>,
    term: Option<u64>,
) -> Result<bool, Problem> {
    // A deleted group can leave offsets behind, which a full check ignores.
    let is_deleted = scope.group.as_ref().is_some_and(|group| !broker.knows_group(group));
    if !knows_all_work(broker, term) || broker.is_stopping() || is_deleted {
        return Ok(false);
    }
    let (counted, in_scope) = (broker.clone(), scope.clone());
    read(move || counted.with_work_of_groups(UnfinishedWork::default(), &in_scope).has_busy_group()).await
}

async fn unfinished_work(broker: &Arc<Broker>, scope: &Arc<IdleScope>) -> Result<UnfinishedWork, Problem> {
    // Half and delayed messages are counted first, so that one that is committed or delivered meanwhile is in either count.
    broker.all_dispatched().await;
    let (counted, in_scope) = (broker.clone(), scope.clone());
    let work = read(move || counted.undelivered_work(&in_scope)).await?;
    broker.all_dispatched().await;
    let (counted, in_scope) = (broker.clone(), scope.clone());
    read(move || counted.with_work_of_groups(work, &in_scope)).await
}

/// Resolves if stored messages are still not in their queues after the deadline, as in a Raft group without a majority.
async fn unreadable(broker: &Broker, deadline: &Deadline) {
    deadline.come().await;
    while tokio::time::timeout(DISPATCH_LIMIT, broker.all_dispatched()).await.is_ok() {
        tokio::time::sleep(DISPATCH_LIMIT).await;
    }
}

fn unconfirmed(timeout: Duration) -> Problem {
    let text = coded!(
        "idle-messages-unconfirmed",
        "timed out after {timeout}: stored messages are still unconfirmed and cannot be counted",
        timeout = format!("{timeout:?}")
    );
    with_evidence(Problem::new(StatusCode::REQUEST_TIMEOUT, text), &IdleEvidence::default())
}

fn reject_misspelt(broker: &Broker, topic: &str) -> Result<(), Problem> {
    let Some(similar) = broker.similar_topic_with_lag(topic) else { return Ok(()) };
    Err(Problem::not_found(coded!(
        "idle-topic-misspelt",
        "topic \"{topic}\" does not exist; did you mean \"{similar}\"?",
        topic,
        similar
    )))
}

fn timed_out(work: UnfinishedWork, timeout: Duration, diagnosis: Diagnosis) -> Problem {
    let mut parts = Vec::new();
    parts.extend(
        work.groups.iter().map(|(group, pending)| format!("group \"{group}\" has not finished {pending}")),
    );
    parts.extend(
        work.unstarted
            .iter()
            .map(|(group, topic)| format!("group \"{group}\" has not started consuming topic \"{topic}\"")),
    );
    for (count, what) in [(work.half_messages, UNDECIDED), (work.delayed, DELAYED)] {
        if count > 0 {
            parts.push(format!("{} {what}", messages(count as i64)));
        }
    }
    let text = coded!(
        "idle-timed-out",
        "timed out after {timeout}: {reasons}{diagnosis}",
        timeout = format!("{timeout:?}"),
        reasons = parts.join("; "),
        diagnosis = explain(&diagnosis)
    );
    let busy = |(group, Outstanding { messages, in_flight, retrying, delayed })| BusyGroup {
        group,
        messages,
        in_flight,
        retrying,
        delayed,
    };
    let evidence =
        IdleEvidence { findings: diagnosis.findings, groups: work.groups.into_iter().map(busy).collect() };
    with_evidence(Problem::new(StatusCode::REQUEST_TIMEOUT, text), &evidence)
}
