//! `/idle`: answers when consumer groups have finished their work. How it waits is in [`super::conditions`].

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::Method;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::conditions::{Asking, DELAYED, Deadline, Diagnosis, PAUSES, UNDECIDED, diagnose, span};
use super::extract::JsonBody;
use super::{Found, Resource, Shared, running_broker};
use crate::broker::outstanding::{Outstanding, messages};
use crate::broker::{Broker, name};
use crate::web::read;
use rmq_lite_admin::Problem;
use rmq_lite_text::suggest::edit_distance_within;

pub(super) fn resource() -> Resource {
    Resource::new().on(Method::POST, "/idle", "Answers when consumer groups have finished all their messages, retries included, and every transaction is decided", idle)
}

/// How long after its timeout a request still waits for stored messages to reach their queues.
const DISPATCH_LIMIT: Duration = Duration::from_secs(1);

/// Whose work must be done.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct IdleRequest {
    /// One group; without it all.
    group: Option<String>,
    /// Only groups that read this topic.
    topic: Option<String>,
    #[serde(default = "wait")]
    retries: Waits,
    #[serde(default)]
    delayed: Waits,
    timeout: Option<String>,
}

/// Whether messages that come later are waited for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
enum Waits {
    Wait,
    #[default]
    Ignore,
}

fn wait() -> Waits {
    Waits::Wait
}

/// Everything is done.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Idle {
    /// The groups that have nothing left to do.
    groups: Vec<String>,
}

/// What is left to do.
#[derive(Default)]
struct Left {
    groups: Vec<(String, Outstanding)>,
    /// Groups with topics from which they have not read yet.
    beginning: Vec<(String, String)>,
    half_messages: usize,
    delayed: usize,
    /// Topics whose consumers are asked.
    topics: Vec<String>,
    done: Vec<String>,
}

/// POST /idle
async fn idle(State(shown): Shared, JsonBody(request): JsonBody<IdleRequest>) -> Found<Idle> {
    let request = Arc::new(request);
    let timeout = span("timeout", request.timeout.as_deref(), Duration::from_secs(5))?;
    let broker = running_broker(&shown)?;
    if let Some(group) = &request.group
        && !broker.group_names().contains(group)
    {
        return Err(Problem::not_found(format!("there is no consumer group {group}")));
    }
    let (mut events, deadline) = (broker.subscribe(), Deadline::after(&shown.clock, timeout));
    let mut asking = Asking::new(&shown.clock);
    loop {
        let left = tokio::select! {
            left = left(&broker, &request) => left?,
            () = unreadable(&broker, &deadline) => {
                let text = format!("after {timeout:?} stored messages are not confirmed, and cannot be counted");
                return Err(Problem::new(StatusCode::REQUEST_TIMEOUT, text));
            }
        };
        if left.is_nothing() {
            if let Some(topic) = request.topic.clone().filter(|topic| broker.topics.get(topic).is_none()) {
                read(move || refuse_misspelt(&broker, &topic)).await??;
            }
            return Ok(Json(Idle { groups: left.done }));
        }
        if deadline.left().is_zero() || broker.is_stopping() {
            let diagnosis =
                read(move || diagnose(&broker, request.topic.as_deref(), request.group.as_deref())).await?;
            return Err(left.in_vain(timeout, diagnosis));
        }
        tokio::select! {
            _ = events.next() => tokio::time::sleep(PAUSES.0).await,
            () = asking.next.come() => asking.ask(&broker, left.topics.iter().map(String::as_str)),
            () = deadline.come() => {}
        }
    }
}

/// Fails if a group has pending messages in a topic whose name is nearly that of a missing one. Names that differ only in
/// digits are taken for those of different tests. Reads the store, and may wait for it.
fn refuse_misspelt(broker: &Broker, missing: &str) -> Result<(), Problem> {
    let without_digits = |name: &str| name.replace(|letter: char| letter.is_ascii_digit(), "");
    let (lags, stem, lower) = (broker.lags(), without_digits(missing), missing.to_lowercase());
    let is_typo = |topic: &&str| {
        topic.len().abs_diff(lower.len()) <= 1
            && without_digits(topic) != stem
            && edit_distance_within(&topic.to_lowercase(), &lower, 1).is_some()
    };
    let busy = lags.iter().filter(|lag| lag.messages > 0 && !name::is_system_group(&lag.group));
    let Some(similar) = busy.map(|lag| &*lag.topic).find(is_typo) else { return Ok(()) };
    Err(Problem::not_found(format!("there is no topic {missing}; did you mean {similar}?")))
}

/// Resolves when the time is over while stored messages stay out of their queues, as in a Raft group without a majority.
async fn unreadable(broker: &Broker, deadline: &Deadline) {
    deadline.come().await;
    while tokio::time::timeout(DISPATCH_LIMIT, broker.all_dispatched()).await.is_ok() {
        tokio::time::sleep(DISPATCH_LIMIT).await;
    }
}

async fn left(broker: &Arc<Broker>, request: &Arc<IdleRequest>) -> Result<Left, Problem> {
    // Before the groups' messages: one that is committed or delivered meanwhile must be in one of the two.
    broker.all_dispatched().await;
    let (counted, asked) = (broker.clone(), request.clone());
    let waiting = read(move || waiting(&counted, &asked)).await?;
    broker.all_dispatched().await;
    let (counted, asked) = (broker.clone(), request.clone());
    read(move || with_groups(waiting, &counted, &asked)).await
}

/// Counts the half messages and delayed messages that the request waits for.
fn waiting(broker: &Broker, request: &IdleRequest) -> Left {
    let is_meant = |topic: &str| request.topic.as_ref().is_none_or(|wanted| wanted == topic);
    Left {
        half_messages: match request.topic {
            Some(_) => broker.undecided_for(&is_meant),
            None => broker.half_messages(0).total,
        },
        delayed: if request.delayed == Waits::Wait { broker.delayed_for(&is_meant) } else { 0 },
        ..Left::default()
    }
}

/// Adds the pending messages of the groups.
fn with_groups(mut left: Left, broker: &Broker, request: &IdleRequest) -> Left {
    // After a kill, its check points may be all that is left of a new group.
    let popped = broker.popped();
    let mut names = if let Some(group) = &request.group {
        vec![group.clone()]
    } else {
        let mut all = broker.group_names();
        let lost = popped.groups().filter(|group| broker.offsets.topics_of_group(group).is_empty());
        all.extend(lost.map(str::to_owned));
        all.into_iter().filter(|group| !name::is_system_group(group)).collect()
    };
    names.retain(|group| {
        let topics = broker.topics_read_by(group);
        let is_meant = request.topic.as_ref().is_none_or(|topic| {
            topics.iter().any(|read| read.config.topic_name == *topic)
                || popped.topics_of(group).any(|out| out == topic)
        });
        if is_meant && broker.keeps_offsets_of(group) {
            for read in topics {
                let topic = &read.config.topic_name;
                if read.subscription.is_some() && !broker.has_begun(group, &read.config) {
                    left.beginning.push((group.clone(), topic.clone()));
                }
                left.topics.push(topic.clone());
            }
            return true;
        }
        false
    });
    let outstanding = broker.outstanding(&names.iter().map(String::as_str).collect::<Vec<_>>());
    for (group, mut open) in names.into_iter().zip(outstanding) {
        if request.retries == Waits::Ignore {
            open.messages -= open.retrying + open.delayed;
        }
        if open.messages > 0 { left.groups.push((group, open)) } else { left.done.push(group) }
    }
    left
}

impl Left {
    fn is_nothing(&self) -> bool {
        self.groups.is_empty() && self.beginning.is_empty() && self.half_messages + self.delayed == 0
    }

    /// Says what is not done.
    fn in_vain(self, timeout: Duration, diagnosis: Diagnosis) -> Problem {
        let mut parts = Vec::new();
        parts.extend(self.groups.iter().map(|(group, open)| format!("{group} has not finished {open}")));
        let beginning = self.beginning.iter();
        parts.extend(beginning.map(|(group, topic)| format!("{group} has not begun to read {topic}")));
        for (count, what) in [(self.half_messages, UNDECIDED), (self.delayed, DELAYED)] {
            if count > 0 {
                parts.push(format!("{} {what}", messages(count as i64)));
            }
        }
        let groups: Vec<_> = self
            .groups
            .iter()
            .map(|(group, open)| {
                json!({
                    "group": group,
                    "messages": open.messages,
                    "in_flight": open.in_flight,
                    "retrying": open.retrying,
                    "delayed": open.delayed,
                })
            })
            .collect();
        diagnosis
            .problem(StatusCode::REQUEST_TIMEOUT, format!("after {timeout:?} {}", parts.join("; ")))
            .with("groups", json!(groups))
    }
}
