//! The rules for listing, resending and purging dead letters.

use rmq_lite_protocol::name::{dlq_topic, is_system_group};
use rmq_lite_text::coded;

use super::Admin;
use crate::backend::{Access, OriginCounts, ResendProgress, View};
use crate::errors::{check_count, dead_letters_not_found};
use crate::list::{List, ListQuery};
use crate::missing_brokers::confirm_absent;
use crate::model::{DeadLetterFilter, DeadLetterOrigins, DeadLetters, Origin, Purged, ResendRequest, Resent};
use crate::problem::Problem;
use crate::report;

/// The most offset message IDs of one request.
const OFFSET_IDS_MAX: usize = 1_000;

impl Admin {
    /// Lists dead-letter queues.
    pub async fn dead_letters(&self, query: ListQuery) -> Result<List<DeadLetters>, Problem> {
        let (rates, principal) = (self.dead_letter_rates.clone(), self.principal.clone());
        let list = move |view: &dyn View| {
            query.select(&report::dead_letters(view, query.only_name()), &rates, &principal)
        };
        self.read(Access::Cached, list).await
    }

    /// Returns the original topics of a group's open dead letters, and the groups that read those.
    pub async fn dead_letter_origins(&self, group: &str) -> Result<DeadLetterOrigins, Problem> {
        self.require_dead_letters(Access::Fresh, group).await?;
        let OriginCounts { counts, is_partial } = self.backend.count_origins(group).await?;
        let group = group.to_owned();
        let origins = self.read(Access::Cached, move |view| {
            let open = report::open_dead_letters(view, &dlq_topic(&group));
            let unread = open.map(|open| open - counts.values().sum::<usize>() as i64);
            let origins = counts.into_iter().map(|(topic, letters)| {
                let mut groups = topic.as_deref().map_or_default(|topic| view.readers(topic));
                groups.retain(|group| !is_system_group(group));
                Origin { topic, letters, groups }
            });
            let unread = unread.filter(|unread| is_partial && *unread > 0);
            Ok(DeadLetterOrigins { group, open, origins: origins.collect(), unread })
        });
        origins.await
    }

    /// Resends a group's open dead letters.
    pub async fn resend(&self, group: &str, request: ResendRequest) -> Result<Resent, Problem> {
        if let Some(DeadLetterFilter {
            search: None,
            tag: None,
            key: None,
            body_contains: None,
            json: None,
            sql: None,
            ..
        }) = request.like
        {
            let text = coded!(
                "dead-letter-filter-empty",
                "`like` has no condition; omit it to resend all open dead letters"
            );
            return Err(Problem::bad_request(text));
        }
        if let Some(ids) = &request.offset_ids {
            if request.like.is_some() || request.max.is_some() {
                return Err(Problem::bad_request(coded!(
                    "dead-letter-ids-with-filter",
                    "`offset_ids` cannot be combined with `like` or `max`"
                )));
            }
            check_count("offset_ids", ids.len() as i128, OFFSET_IDS_MAX)?;
        }
        self.require_dead_letters(Access::Fresh, group).await?;
        let ResendProgress { resent, open, next, problem } = self.backend.resend(group, request).await?;
        Ok(Resent {
            group: group.to_owned(),
            resent,
            open,
            next,
            problem: problem.clone().map(Into::into),
            problem_text: problem,
        })
    }

    /// Closes a group's open dead letters without resending them.
    pub async fn purge(&self, group: &str) -> Result<Purged, Problem> {
        self.require_dead_letters(Access::Change, group).await?;
        Ok(Purged { group: group.to_owned(), purged: self.backend.purge(group).await? })
    }

    async fn require_dead_letters(&self, access: Access, group: &str) -> Result<(), Problem> {
        let topic = dlq_topic(group);
        self.backend.watch(&topic);
        let view = self.backend.view(access).await?;
        if view.topic(&topic).is_some() {
            return Ok(());
        }
        confirm_absent(&*view, Some(&topic), &topic)?;
        Err(dead_letters_not_found(group))
    }
}
