//! Resends dead letters from this process's store: all open ones, those that match a filter, or those that are named.

use std::sync::Arc;

use axum::http::StatusCode;
use rmq_lite_acl::permissions::sending_to;
use rmq_lite_admin::Problem;
use rmq_lite_admin::access::Principal;
use rmq_lite_admin::backend::ResendProgress;
use rmq_lite_admin::errors::{dead_letters_not_found, message_not_found};
use rmq_lite_admin::model::{DeadLetterFilter, ResendRequest};
use rmq_lite_text::coded;

use super::conditions::{Watch, cursor};
use crate::broker::message::search::{FoundMessage, MessageState, Wanted};
use crate::broker::{Broker, name};
use crate::store::PhysicalOffset;
use crate::web::read;
use crate::wire::message::{MessageRecord, property_name};

pub(super) async fn resend(
    broker: Arc<Broker>,
    principal: &Principal,
    group: &str,
    request: ResendRequest,
) -> Result<ResendProgress, Problem> {
    let ResendRequest { max, only_to_group, like, offset_ids } = request;
    let repeats = offset_ids.is_some();
    // The dead letters are listed first, so that none is resent that arrives after the check.
    let checked = (principal.is_restricted() && !only_to_group).then(|| principal.clone());
    let like = like.or_else(|| checked.as_ref().map(|_| DeadLetterFilter::default()));
    let (matches, next) = match (offset_ids, like) {
        (Some(ids), _) => Some((find_named(broker.clone(), group, ids).await?, None)),
        (None, Some(filter)) => Some(find_open(broker.clone(), group, filter, max).await?),
        (None, None) => None,
    }
    .unzip();
    if let Some((principal, letters)) = checked.zip(matches.clone()) {
        let broker = broker.clone();
        read(move || letters.iter().try_for_each(|letter| require_origin(&broker, &principal, *letter)))
            .await??;
    }
    let (name, max) = (group.to_owned(), max.unwrap_or(usize::MAX));
    let resent = read(move || match matches {
        Some(matches) => {
            broker.resend_single_letters(&name, &matches[..matches.len().min(max)], only_to_group, repeats)
        }
        None => broker.resend_dead_letters(&name, max, only_to_group),
    });
    let resent = resent.await?.map_err(|refusal| Problem::new(StatusCode::CONFLICT, refusal.remark))?;
    let resent = resent.ok_or_else(|| dead_letters_not_found(group))?;
    let problem = resent.stopped.map(|refusal| refusal.remark);
    Ok(ResendProgress { resent: resent.count, open: resent.open, next: next.flatten(), problem })
}

/// Requires the permission to send to a dead letter's original topic, which its sender may have chosen.
fn require_origin(broker: &Broker, principal: &Principal, letter: PhysicalOffset) -> Result<(), Problem> {
    let bytes = broker.record_at(letter.0);
    let record = bytes.as_ref().and_then(|bytes| MessageRecord::decode(bytes).ok());
    let origin = record.and_then(|record| record.property(property_name::RETRY_TOPIC));
    origin.map_or(Ok(()), |origin| principal.require(&sending_to(origin)))
}

/// Finds the dead letters with these offset message IDs, each once; fails if one is missing.
async fn find_named(
    broker: Arc<Broker>,
    group: &str,
    ids: Vec<String>,
) -> Result<Vec<PhysicalOffset>, Problem> {
    let group = group.to_owned();
    let found = read(move || {
        let mut letters = Vec::new();
        for id in &ids {
            let letter = broker.dead_letter_named(&group, id).ok_or_else(|| message_not_found(id))?;
            if !letters.contains(&letter) {
                letters.push(letter);
            }
        }
        Ok::<_, Problem>(letters)
    });
    found.await?
}

/// Finds the open dead letters that match, the oldest first; with `max` also the cursor of further ones.
async fn find_open(
    broker: Arc<Broker>,
    group: &str,
    filter: DeadLetterFilter,
    max: Option<usize>,
) -> Result<(Vec<PhysicalOffset>, Option<String>), Problem> {
    let DeadLetterFilter { search: text, tag, key, body_contains, json, sql, after } = filter;
    let topic = name::dlq_topic(group);
    // The cursor keeps the end of the first request, so that a message which fails again meanwhile is not resent twice.
    let (since, end) = if let Some(after) = after {
        let (since, end) = after.split_once('-').unwrap_or_default();
        (cursor("after", Some(since))?, cursor("after", Some(end))?)
    } else {
        let (broker, topic) = (broker.clone(), topic.clone());
        read(move || (broker.first_open_letter(&topic).0, broker.store().dispatched_end().0)).await?
    };
    let wanted = Wanted { topic, tag, key, body_contains, json, sql, ..Wanted::default() };
    let mut search = Watch::begin(broker.clone(), wanted, MessageState::Stored, None, since)?.search;
    search.filter_by_text(text.as_deref());
    search.limit(max.unwrap_or(usize::MAX), None);
    let (matches, newer) = read(move || {
        search.look(&broker);
        let is_open = |message: &&FoundMessage| {
            let first_open = broker.dead_letter_marks(search.topic(), message.queue_id).first_open;
            message.physical_offset < end && message.queue_offset >= first_open.0
        };
        let matches = search.there().filter(is_open).map(|message| PhysicalOffset(message.physical_offset));
        (matches.collect(), search.newer().filter(|newer| *newer < end))
    })
    .await?;
    if newer.is_some() && max.is_none() {
        let text = coded!(
            "too-many-dead-letters-match",
            "too many dead letters match; add conditions, or set `max` to resend them in batches"
        );
        return Err(Problem::bad_request(text));
    }
    Ok((matches, newer.map(|newer| format!("{newer}-{end}"))))
}
