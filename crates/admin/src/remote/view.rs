//! `/overview`, `/cluster`, `/topics`, `/groups`, `/dead-letters` and `/events`: the cluster with all that is in it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, RawQuery, State};
use axum::response::Response;
use axum::routing::{MethodRouter, get};
use axum::{Extension, Json, Router};
use futures_util::stream;
use serde::Serialize;
use serde_json::{Value, json};

use super::picture::{Master, Picture, QueueState};
use super::{Remote, Shared};
use crate::broker::name;
use crate::broker::topic::perm;
use crate::clock::{Clock, parse_span};
use crate::web::api::changes::{Changed, fingerprint};
use crate::web::api::lists::{PartQuery, Rates, Row, Totals};
use crate::web::api::{DeadLetters, Found, Group, GroupTopic, OverviewQuery, Topic, TopicKind, in_query};
use crate::wire::body::topic::TopicConfig;
use rmq_lite_admin::Problem;
use rmq_lite_protocol::extension::progress::GroupProgress;

/// How old a picture may be for somebody who asks just now.
const FRESH: Duration = Duration::from_secs(1);
/// How often a page that is open gets a new one.
const PERIOD: Duration = Duration::from_secs(3);

pub(super) fn routes() -> Router<Arc<Remote>> {
    Router::new()
        .route("/overview", get(overview))
        .route("/cluster", get(cluster))
        .route("/topics", list(topics))
        .route("/groups", list(groups))
        .route("/dead-letters", list(dead_letters))
        .route("/events", get(events))
}

/// Makes the route of a list, whose rows `all` reads.
fn list<R: Row + Serialize + Send>(all: fn(&Picture) -> Vec<R>) -> MethodRouter<Arc<Remote>> {
    Rates::around(get(move |State(remote): Shared, rates: Extension<Arc<Rates>>, query| async move {
        let query: PartQuery = in_query(query)?;
        query.part(all(&*remote.picture().await?), &rates).map(Json)
    }))
}

/// GET /events?changes=true: brokers do not tell that something has happened, so pictures are compared.
async fn events(State(remote): Shared, RawQuery(query): RawQuery) -> Result<Response, Problem> {
    if query.as_deref() != Some("changes=true") {
        return Err(Problem::not_found("a console of a cluster has only /events?changes=true"));
    }
    Ok(Changed::answer(stream::unfold((remote, None), async |(remote, before)| {
        loop {
            if before.is_some() {
                tokio::time::sleep(PERIOD).await;
            }
            let picture = remote.pictures.get(&remote.cluster, PERIOD).await;
            let now = Some(picture.map_or(0, |picture| figures(&picture)));
            if now != before {
                return Some((Changed::figures(PERIOD), (remote, now)));
            }
        }
    })))
}

/// Returns a fingerprint of what pages show.
fn figures(picture: &Picture) -> u64 {
    let mut broker = broker(picture);
    // Other programs write to the disk, too.
    broker["store"]["disk_free_bytes"] = Value::Null;
    let shown = (broker, &picture.registered, topics(picture), groups(picture), dead_letters(picture));
    fingerprint((serde_json::to_vec(&shown).ok(), consumers(picture)))
}

impl Remote {
    /// Returns what is known of the cluster now.
    pub(super) async fn picture(&self) -> anyhow::Result<Arc<Picture>> {
        self.pictures.get(&self.cluster, FRESH).await
    }

    /// Does the same after asking the brokers, for a change.
    pub(super) async fn latest(&self) -> anyhow::Result<Arc<Picture>> {
        self.pictures.get(&self.cluster, Duration::ZERO).await
    }

    /// Returns what is known of the cluster, asking the brokers once more if something is not there: it may be quite new.
    pub(super) async fn picture_with(
        &self,
        is_there: impl Fn(&Picture) -> bool,
    ) -> anyhow::Result<Arc<Picture>> {
        let picture = self.picture().await?;
        if is_there(&picture) { Ok(picture) } else { self.latest().await }
    }
}

/// GET /overview: whoever knows one waits for the next, since brokers do not tell that something has happened.
async fn overview(
    State(remote): Shared,
    query: Result<Query<OverviewQuery>, QueryRejection>,
) -> Found<Value> {
    let query = in_query(query)?;
    let wait = query.wait.as_deref().map(parse_span).transpose();
    let wait = wait.map_err(|cause| Problem::bad_request(format!("wait: {cause}")))?.unwrap_or_default();
    if let Some(since) = query.since {
        let since =
            since.parse().map_err(|_| Problem::bad_request("since is not the position of an answer"))?;
        remote.pictures.outlast(since, PERIOD.min(wait)).await;
    }
    let picture = remote.picture().await?;
    let mut answer = about(&remote, &picture);
    answer["position"] = picture.number.to_string().into();
    let (topics, groups) = (topics(&picture), groups(&picture));
    answer["totals"] = json!(Totals::of(&topics, &groups));
    if query.lists.unwrap_or(true) {
        answer["topics"] = json!(topics);
        answer["groups"] = json!(groups);
        answer["dead_letters"] = json!(dead_letters(&picture));
    }
    Ok(Json(answer))
}

/// GET /cluster
async fn cluster(State(remote): Shared) -> Found<Value> {
    let picture = remote.picture().await?;
    Ok(Json(about(&remote, &picture)))
}

fn about(remote: &Remote, picture: &Picture) -> Value {
    let report = picture.masters.first().and_then(|master| master.report.as_ref());
    let (skew_ms, scale) = report.map_or((0, 1.0), |report| (report.skew_ms, report.scale));
    json!({
        "server": {
            "version": env!("CARGO_PKG_VERSION"),
            "now_ms": Clock::new().now_ms().saturating_add(skew_ms),
            "skew_ms": skew_ms,
            "scale": scale,
            "namesrv": remote.name_servers,
            "cluster": remote.name_servers,
        },
        "broker": broker(picture),
        "brokers": picture.registered,
    })
}

/// Returns the masters as if they were one broker: what they count is added up.
fn broker(picture: &Picture) -> Value {
    let Some(first) = picture.masters.first() else { return Value::Null };
    let all = || picture.masters.iter();
    let sum = |key: &str| all().filter_map(|master| master.figure(key)).sum::<i64>();
    let disk =
        |word: &str| all().map(|master| capacity(master.told("commitLogDirCapacity"), word)).sum::<u64>();
    let producers: BTreeSet<&String> = all().flat_map(|master| &master.producers).collect();
    json!({
        "cluster": first.cluster,
        "name": first.name,
        "id": 0,
        "address": first.address,
        // A broker that was started again counts from 0.
        "started_ms": all().filter_map(|master| master.figure("bootTimestamp")).max(),
        "accepts_messages": picture.silent.is_empty(),
        "refusal": (!picture.silent.is_empty()).then(|| picture.silent.join("; ")),
        "producers": producers.len(),
        "consumers": consumers(picture).len(),
        "held_pulls": null,
        "messages_in": sum("msgPutTotalTodayNow"),
        "messages_out": sum("msgGetTotalTodayNow"),
        "bytes_in": null,
        "bytes_out": null,
        "store": {
            "path": "",
            "log_bytes": sum("commitLogMaxOffset") - sum("commitLogMinOffset"),
            "flush_behind_bytes": null,
            "dispatch_behind_bytes": sum("dispatchBehindBytes"),
            "disk_total_bytes": disk("Total"),
            "disk_free_bytes": disk("Free"),
            "oldest_message_ms": all().filter_map(|master| master.figure("earliestMessageTimeStamp")).min(),
        },
    })
}

/// Returns the ids of the clients that consume.
fn consumers(picture: &Picture) -> BTreeSet<String> {
    let members = picture.groups().into_iter().filter_map(|group| picture.members(group));
    members.flat_map(|members| members.connection_set).map(|member| member.client_id).collect()
}

/// Reads a number of bytes out of `Total : 97.9 GiB, Free : 48.9 GiB.`; 0 if it is not there.
fn capacity(text: &str, word: &str) -> u64 {
    let mut parts = text.split(word).nth(1).unwrap_or_default().trim_matches([' ', ':']).split([' ', ',']);
    let number: f64 = parts.next().and_then(|number| number.parse().ok()).unwrap_or(0.0);
    let unit = parts.next().and_then(|unit| "BKMGTPE".find(unit.get(..1)?)).unwrap_or(0);
    (number * 1024f64.powi(unit as i32)) as u64
}

fn topics(picture: &Picture) -> Vec<Topic> {
    picture.topics().values().map(|configs| topic(picture, configs)).collect()
}

/// Returns a topic. Its messages on all masters count together; of its queues each master has so many, and so it is configured.
pub(super) fn topic(picture: &Picture, configs: &[&TopicConfig]) -> Topic {
    let name = &configs[0].topic_name;
    let queues = picture.queues(name);
    let allows = |bit: i32| configs.iter().any(|config| config.perm & bit != 0);
    let message_type = configs[0].attributes.get("message.type");
    let stored = |master: &Master| Some(master.report.as_ref()?.messages_in.get(name).copied().unwrap_or(0));
    let reported_in: Option<u64> = picture.masters_of(name).map(stored).sum();
    Topic {
        name: name.to_owned(),
        kind: kind(picture.masters_of(name).next(), name),
        message_type: message_type.map_or("NORMAL", String::as_str).to_owned(),
        order: configs.iter().any(|config| config.order),
        readable: allows(perm::READ),
        writable: allows(perm::WRITE),
        read_queues: configs.iter().map(|config| config.read_queue_nums).max().unwrap_or(0),
        write_queues: configs.iter().map(|config| config.write_queue_nums).max().unwrap_or(0),
        messages: queues.iter().map(QueueState::messages).sum(),
        // Without a report all that ever were; the page needs only the difference.
        messages_in: reported_in
            .or_else(|| queues.iter().map(|queue| Some(queue.bounds?.max_offset as u64)).sum()),
    }
}

pub(super) fn kind(master: Option<&Master>, topic: &str) -> TopicKind {
    let is_own =
        |master: &Master| name::own_topics(&master.cluster, &master.name).iter().any(|own| own == topic);
    if topic.starts_with(name::RETRY_PREFIX) {
        TopicKind::Retry
    } else if topic.starts_with(name::DLQ_PREFIX) {
        TopicKind::DeadLetter
    } else if name::is_system_topic(topic) || master.is_some_and(is_own) {
        TopicKind::System
    } else {
        TopicKind::Normal
    }
}

fn groups(picture: &Picture) -> Vec<Group> {
    picture.groups().into_iter().map(|name| group(picture, name)).collect()
}

/// Returns a group. Its messages in flight and its waiting retries are known only from the reports of rmq-lite brokers.
pub(super) fn group(picture: &Picture, name: &str) -> Group {
    let members = picture.members(name);
    let members = members.as_ref();
    let shared = Picture::keeps_offsets(members);
    let read = picture.topics_read_by(name, members);
    let lag = |topic: &str| if shared { picture.lag(name, topic) } else { None };
    let topics = read
        .iter()
        .map(|(topic, subscription)| {
            let kind = kind(picture.masters_of(topic).next(), topic);
            GroupTopic { topic: topic.clone(), kind, subscription: subscription.clone(), lag: lag(topic) }
        })
        .collect();
    let sum: Option<i64> = read.keys().map(|topic| lag(topic)).sum();
    let progress = picture.progress(name);
    let reported = |figure: fn(&GroupProgress) -> i64| {
        if shared { Some(progress.as_ref()?.iter().copied().map(figure).sum::<i64>()) } else { Some(0) }
    };
    let delayed = reported(|progress| progress.delayed);
    // Only the lag has the queues that the group has never read.
    let outstanding = reported(|progress| progress.messages).zip(sum).zip(delayed);
    let (_, open, _) = letters(picture, &name::dlq_topic(name));
    Group {
        name: name.to_owned(),
        system: name::is_system_group(name),
        online: members.is_some(),
        members: members.map_or(0, |members| members.connection_set.len()),
        consume_type: members.map(|members| members.consume_type),
        message_model: members.map(|members| members.message_model),
        lag: sum.filter(|_| shared),
        outstanding: outstanding
            .filter(|_| shared)
            .map(|((messages, lag), delayed)| messages.max(lag + delayed)),
        in_flight: reported(|progress| progress.in_flight),
        retrying: reported(|progress| progress.retrying).or_else(|| retrying(picture, name, read.keys())),
        delayed,
        dead_letters: open,
        messages_out: progress.map(|progress| progress.iter().map(|progress| progress.messages_out).sum()),
        topics,
    }
}

/// Counts the retries that a group has not consumed; all of them are for it, also before its first commit.
fn retrying<'a>(picture: &Picture, group: &str, topics: impl Iterator<Item = &'a String>) -> Option<i64> {
    let of_pops = topics.flat_map(|topic| name::retry_topics(topic, group));
    of_pops.chain([name::retry_topic(group)]).map(|topic| picture.lag(group, &topic)).sum()
}

fn dead_letters(picture: &Picture) -> Vec<DeadLetters> {
    let topics = picture.topics();
    let found = topics.keys().filter_map(|topic| {
        let group = topic.strip_prefix(name::DLQ_PREFIX)?.to_owned();
        let (messages, open, last_stored_ms) = letters(picture, topic);
        Some(DeadLetters { topic: (*topic).to_owned(), group, messages, open, last_stored_ms })
    });
    found.collect()
}

/// Returns how many dead letters there are, how many of them are open, and when the last one came; `None` while the bounds of
/// a queue are not known.
fn letters(picture: &Picture, topic: &str) -> (Option<i64>, Option<i64>, Option<i64>) {
    let (mut messages, mut open, mut last) = (0, 0, None);
    for queue in picture.queues(topic) {
        let Some(bounds) = queue.bounds else { return (None, None, None) };
        let mark = queue.committed(name::TOOLS_CONSUMER_GROUP, topic).unwrap_or(bounds.min_offset);
        messages += bounds.max_offset - bounds.min_offset;
        open += bounds.max_offset - mark.max(bounds.min_offset).min(bounds.max_offset);
        last = last.max(Some(bounds.last_update_timestamp).filter(|last| *last > 0));
    }
    (Some(messages), Some(open), last)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Disk space is told for people, with one digit after the point.
    #[test]
    fn disk_space() {
        let text = "Total : 97.5 GiB, Free : 512.0 MiB.";
        assert_eq!((capacity(text, "Total"), capacity(text, "Free")), (104_689_827_840, 536_870_912));
        assert_eq!(capacity("Total : 5 B, Free : 0 B.", "Total"), 5);
        assert_eq!(capacity("", "Total"), 0);
    }
}
