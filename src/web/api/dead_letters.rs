//! `/dead-letters`: messages that groups gave up on, and how they are sent again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::Extension;
use axum::Json;
use axum::extract::State;
use axum::http::Method;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};

use super::conditions::{Watch, cursor};
use super::extract::{InPath, InQuery, JsonBody};
use super::lists::{PartQuery, Rates};
use super::topics::last_stored_ms;
use super::{Found, Resource, Shared, broker_to_change, list, named, of_broker, running_broker};
use crate::broker::message::search::{FoundMessage, MessageState, Wanted};
use crate::broker::topic::queue_ids;
use crate::broker::{Broker, OFFSETS_FILE, name};
use crate::store::PhysicalOffset;
use crate::web::read;
use rmq_lite_admin::Problem;

pub(super) fn resource() -> Resource {
    Resource::new().on(Method::GET, "/dead-letters", "Topics of dead letters, sorted by the group's name unless told", async |State(shown): Shared, Extension(rates): Extension<Arc<Rates>>, InQuery(query): InQuery<PartQuery>| list(shown, rates, query, dead_letters).await).wrap(Rates::around).on(Method::GET, "/dead-letters/{group}", "Where the open dead letters of a group came from, and who gets them when they are sent there again", one).on(Method::POST, "/dead-letters/{group}/resend", "Sends the open dead letters of a group again, whether a consumer is online or not: to the topics they came from, where every group gets them once more, or to their own group only; they stay among the dead letters, but are not open any more", resend).on(Method::POST, "/dead-letters/{group}/purge", "Sets the open dead letters of a group aside, as `rmq-lite dlq purge` does: they stay until they expire, but are not open any more", purge)
}

async fn one(State(shown): Shared, InPath(group): InPath<String>) -> Found<Letters> {
    named(shown, "group with dead letters", group, letters).await
}

/// Sends the open dead letters of a group again, and answers once it is on the disk that they are no longer open.
async fn resend(
    State(shown): Shared,
    InPath(group): InPath<String>,
    JsonBody(request): JsonBody<ResendRequest>,
) -> Found<ResendOutcome> {
    let (max, alone) = (request.max.unwrap_or(usize::MAX), request.only_to_group);
    let (chosen, next) = match request.like {
        Some(like) => {
            let (letters, next) = like.find(running_broker(&shown)?, &group, request.max).await?;
            (Some(letters), next)
        }
        None => (None, None),
    };
    let name = group.clone();
    let Json((resent, saved)) = of_broker(shown, move |broker| {
        let resent = match chosen {
            Some(letters) => broker.resend_single_letters(&name, letters.into_iter().take(max), alone),
            None => broker.resend_dead_letters(&name, max, alone),
        };
        (resent, broker.saving.now(&[OFFSETS_FILE]))
    })
    .await?;
    let resent = resent.map_err(|refusal| Problem::new(StatusCode::CONFLICT, refusal.remark))?;
    let resent =
        resent.ok_or_else(|| Problem::not_found(format!("the group {group} has no dead letters")))?;
    let unsaved =
        saved.await.err().map(|why| format!("the letters may count as open after a restart: {why}"));
    let problem = resent.stopped.map(|refusal| refusal.remark.into()).or(unsaved);
    Ok(Json(ResendOutcome { group, resent: resent.count, open: resent.open, next, problem }))
}

/// The result of setting dead letters aside.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Purged {
    group: String,
    purged: i64,
}

/// Sets the open dead letters of a group aside, and answers when that is on the disk.
async fn purge(State(shown): Shared, InPath(group): InPath<String>) -> Found<Purged> {
    let name = group.clone();
    broker_to_change(&shown)?;
    let Json((purged, saved)) = of_broker(shown, move |broker| {
        (broker.set_dead_letters_aside(&name), broker.saving.now(&[OFFSETS_FILE]))
    })
    .await?;
    let missing = || Problem::not_found(format!("the group {group} has no dead letters"));
    let purged = purged.ok_or_else(missing)?;
    saved.await.map_err(|why| {
        let text = format!("the letters may count as open after a restart: {why}");
        Problem::new(StatusCode::INTERNAL_SERVER_ERROR, text)
    })?;
    Ok(Json(Purged { group, purged }))
}

/// Messages that a group gave up on.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct DeadLetters {
    pub(crate) topic: String,
    pub(crate) group: String,
    /// `None` while a broker elsewhere has not reported it.
    pub(crate) messages: Option<i64>,
    /// Those that were neither sent again nor set aside.
    pub(crate) open: Option<i64>,
    pub(crate) last_stored_ms: Option<i64>,
}

/// Which dead letters are sent again.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct ResendRequest {
    /// Most letters to send; all open ones by default.
    max: Option<usize>,
    /// Send them only to their own group, by its retry topic, instead of to the topics they came from.
    #[serde(default)]
    only_to_group: bool,
    /// Only letters like this. They stay open, because all that is kept is where the open ones begin.
    like: Option<Like>,
}

/// What dead letters have in common; all holds that is given.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct Like {
    tag: Option<String>,
    key: Option<String>,
    body_contains: Option<String>,
    json: Option<String>,
    sql: Option<String>,
    /// The `next` of an earlier answer.
    after: Option<String>,
}

impl Like {
    /// Finds the open dead letters of a group that are like this, the oldest first, and with `max` where the next ones are.
    async fn find(
        self,
        broker: Arc<Broker>,
        group: &str,
        max: Option<usize>,
    ) -> Result<(Vec<PhysicalOffset>, Option<String>), Problem> {
        let Self { tag, key, body_contains, json, sql, after } = self;
        if [&tag, &key, &body_contains, &json, &sql].iter().all(|wish| wish.is_none()) {
            return Err(Problem::bad_request("like says nothing; without it all open letters are sent"));
        }
        let topic = name::dlq_topic(group);
        let (asked, place) = (broker.clone(), topic.clone());
        // The end stays that of the first part: a letter that fails again meanwhile is not sent twice.
        let (since, end) = match after.as_deref().map(|after| after.split_once('-').unwrap_or_default()) {
            Some((since, end)) => (cursor("after", Some(since))?, cursor("after", Some(end))?),
            None => read(move || (asked.first_open_letter(&place).0, asked.store.dispatched_end().0)).await?,
        };
        let wanted = Wanted { topic, tag, key, property: BTreeMap::new(), body_contains, json, sql };
        let mut search = Watch::begin(broker.clone(), wanted, MessageState::Stored, None, since)?.search;
        search.limit(max.unwrap_or(usize::MAX), None);
        let (letters, newer) = read(move || {
            search.look(&broker);
            let is_open = |letter: &&FoundMessage| {
                letter.physical_offset < end
                    && letter.queue_offset >= broker.dead_letter_marks(search.topic(), letter.queue_id).1
            };
            let letters = search.there().filter(is_open);
            let letters: Vec<_> = letters.map(|letter| PhysicalOffset(letter.physical_offset)).collect();
            (letters, search.newer().filter(|newer| *newer < end))
        })
        .await?;
        if newer.is_some() && max.is_none() {
            return Err(Problem::bad_request(
                "too many letters are like this; say more of them, or `max` at a time",
            ));
        }
        Ok((letters, newer.map(|newer| format!("{newer}-{end}"))))
    }
}

/// The open dead letters of a group, and who gets them when they are sent again.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Letters {
    group: String,
    open: i64,
    origins: Vec<Origin>,
}

/// A topic that dead letters came from.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Origin {
    /// `None` for letters that do not say; they can be sent to their own group only.
    topic: Option<String>,
    letters: usize,
    /// All groups that read the topic.
    groups: BTreeSet<String>,
}

fn letters(broker: &Broker, group: &str) -> Option<Letters> {
    broker.topics.get(&name::dlq_topic(group))?;
    let readers = |topic: &str| {
        let online = broker.consumers.groups_of_topic(topic).into_iter();
        let all = online.chain(broker.offsets.groups_of_topic(topic));
        all.filter(|group| !name::is_system_group(group)).collect()
    };
    let origins = broker.origins_of_dead_letters(group).into_iter();
    let origins = origins.map(|(topic, letters)| Origin {
        groups: topic.as_deref().map(readers).unwrap_or_default(),
        topic,
        letters,
    });
    Some(Letters {
        group: group.to_owned(),
        open: broker.open_dead_letters(group),
        origins: origins.collect(),
    })
}

/// The result of sending dead letters again.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ResendOutcome {
    group: String,
    /// Letters that were sent again.
    resent: usize,
    /// Letters that are still open.
    open: i64,
    /// Where further letters may be that are like those.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
    /// Why fewer letters were sent than wanted, or why the result could not be saved.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<String>,
}

/// Reads every topic of dead letters, sorted by group.
pub(super) fn dead_letters(broker: &Broker) -> Vec<DeadLetters> {
    let mut queues: Vec<DeadLetters> = Vec::new();
    for config in broker.topics.all() {
        let Some(group) = config.topic_name.strip_prefix(name::DLQ_PREFIX) else { continue };
        let topic = &config.topic_name;
        let marks: BTreeMap<i32, (i64, i64, i64)> =
            queue_ids(&config).map(|id| (id, broker.dead_letter_marks(topic, id))).collect();
        queues.push(DeadLetters {
            group: group.to_owned(),
            messages: Some(marks.values().map(|(begin, _, end)| end - begin).sum()),
            open: Some(marks.values().map(|(_, open, end)| end - open).sum()),
            last_stored_ms: marks
                .iter()
                .filter_map(|(id, (_, _, end))| last_stored_ms(broker, topic, *id, *end))
                .max(),
            topic: topic.clone(),
        });
    }
    queues.sort_unstable_by(|one, other| one.group.cmp(&other.group));
    queues
}
