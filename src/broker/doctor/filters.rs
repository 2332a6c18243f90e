//! Filters that let no message pass, with what the messages have instead.

use std::collections::BTreeSet;

use serde_json::json;

use super::limits::{Skipped, WorkBudget, short_name};
use super::{Look, OF_A_KIND_MAX, Symptom, listed_names, meant, subject};
use crate::broker::client::Subscription;
use crate::broker::filter::Filter;
use crate::broker::filter::tag::TagFilter;
use crate::broker::outstanding::messages;
use crate::collect::CollectTree as _;
use crate::store::QueueEntry;
use crate::wire::body::topic::TopicConfig;
use crate::wire::fields::shorten;
use crate::wire::message::{MessageRecord, PROPERTIES_BYTES_MAX, for_each_property, property_name};
use rmq_lite_text::{CodedText, coded};

/// Latest messages of a topic that are compared by their tag.
const TAGS_MAX: usize = 1_000;
/// The same for SQL92, which needs the whole message.
const RECORDS_MAX: usize = 100;
/// Most names of properties with which those in an expression are compared.
const PROPERTY_NAMES_MAX: usize = 200;
/// Work of reading and testing one entry of a consume queue.
const ENTRY_WORK: usize = 16;

/// Properties that clients and the broker give to every message.
const OF_EVERY_MESSAGE: [&str; 6] = ["CLUSTER", "INSTANCE_ID", "MSG_REGION", "TRACE_ON", "UNIQ_KEY", "WAIT"];

/// A subscription that none of the latest messages passes.
pub(super) struct Unmatched {
    group: String,
    topic: String,
    expression: String,
    /// How many messages were looked at, and whether these are all.
    looked_at: usize,
    is_all: bool,
    /// Whether it filters by tag or by properties, and those that the messages have.
    by_tag: bool,
    there: Vec<String>,
    /// A tag or property that the expression names, and the one that was probably meant.
    misspelt: Option<(String, String)>,
}

impl Look<'_> {
    fn unmatched(&self) -> &[Unmatched] {
        self.unmatched.get_or_init(|| {
            let (mut all, budget) = (Vec::new(), WorkBudget::new());
            // How many were found without and with a misspelling.
            let mut counts = [0; 2];
            for name in &self.groups {
                let Some(group) = self.group(name) else { continue };
                let mut own: Vec<_> =
                    group.subscriptions.iter().filter(|(topic, _)| self.is_own(topic)).collect();
                own.sort_unstable_by_key(|(topic, _)| *topic);
                for (topic, subscription) in own {
                    let Some(config) = self.broker.topics.get(topic) else { continue };
                    let unmatched = self.compare(name, &config, subscription, &budget);
                    if budget.is_spent() {
                        self.skip(Skipped::Subscriptions);
                        return all;
                    }
                    all.extend(unmatched.filter(|unmatched| {
                        let count = &mut counts[usize::from(unmatched.misspelt.is_some())];
                        *count += 1;
                        *count <= OF_A_KIND_MAX
                    }));
                }
            }
            all
        })
    }

    /// Returns what is known of a subscription that no message passes; `None` if one does, or if there is no message.
    /// The result means nothing if the budget is spent afterwards.
    fn compare(
        &self,
        group: &str,
        config: &TopicConfig,
        subscription: &Subscription,
        budget: &WorkBudget,
    ) -> Option<Unmatched> {
        let filter = subscription.filter.as_ref().ok()?;
        if matches!(**filter, Filter::Tag(TagFilter::All)) {
            return None;
        }
        let expression = &subscription.data.sub_string;
        let entries = self.latest(config, if filter.needs_record() { RECORDS_MAX } else { TAGS_MAX });
        budget
            .spend(expression.len() + (entries.len() + config.read_queue_nums.max(0) as usize) * ENTRY_WORK);
        // Each part of an SQL92 expression may read all properties of a message.
        let can_evaluate =
            |entry: &QueueEntry| budget.spend(properties_bytes(entry) * (1 + expression.len() / 64));
        let passes = |entry: &QueueEntry| {
            filter.matches_code(entry.tags_code)
                && (!filter.needs_record()
                    || can_evaluate(entry)
                        && self.record(entry).is_some_and(|bytes| filter.matches_record(&bytes)))
        };
        if entries.is_empty() || entries.iter().any(passes) || budget.is_spent() {
            return None;
        }
        let (by_tag, named, there) = match &**filter {
            Filter::Tag(_) => {
                let mut tags = BTreeSet::new();
                for tag in expression.split("||").map(str::trim).filter(|tag| !tag.is_empty()) {
                    tags.insert(tag.to_owned());
                }
                (true, tags, self.tags(&entries, budget))
            }
            Filter::Sql(expression) => (false, expression.properties(), self.properties(&entries)),
        };
        let misspelt = named.iter().filter(|name| !there.contains(*name)).find_map(|name| {
            let others = there.iter().filter(|there| !named.contains(*there)).map(String::as_str);
            let near = meant(name, others.take_while(|other| budget.compare(name, other)))?;
            Some((short_name(name), short_name(near)))
        });
        Some(Unmatched {
            group: group.to_owned(),
            topic: config.topic_name.clone(),
            expression: expression.clone(),
            looked_at: entries.len(),
            is_all: entries.len() as i64 >= self.broker.message_count(config),
            by_tag,
            there: there.iter().map(|name| short_name(name)).collect(),
            misspelt,
        })
    }

    /// Returns the tags of these messages. Each is read from one message.
    fn tags(&self, entries: &[QueueEntry], budget: &WorkBudget) -> BTreeSet<String> {
        let mut codes = BTreeSet::new();
        let of_code = |entry: &QueueEntry| {
            let bytes = (codes.insert(entry.tags_code) && budget.spend(properties_bytes(entry)))
                .then(|| self.record(entry))??;
            MessageRecord::decode(&bytes).ok()?.property(property_name::TAGS).map(str::to_owned)
        };
        entries.iter().filter_map(of_code).collect_tree()
    }

    /// Returns the names of the properties of these messages.
    fn properties(&self, entries: &[QueueEntry]) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for bytes in entries.iter().filter_map(|entry| self.record(entry)) {
            let Ok(record) = MessageRecord::decode(&bytes) else { continue };
            for_each_property(record.properties, |name, _| {
                if names.len() < PROPERTY_NAMES_MAX {
                    names.insert(String::from_utf8_lossy(name).into_owned());
                }
            });
        }
        names.retain(|name| !OF_EVERY_MESSAGE.contains(&&**name));
        names
    }
}

/// Returns how many bytes the properties of a message can have.
fn properties_bytes(entry: &QueueEntry) -> usize {
    (entry.size as usize).min(PROPERTIES_BYTES_MAX)
}

impl Unmatched {
    /// Says which messages were looked at.
    fn of_which(&self) -> CodedText {
        let (count, topic) = (messages(self.looked_at as i64), &self.topic);
        if self.is_all {
            coded!("all-messages-of-topic", "the {messages} in topic \"{topic}\"", messages = count, topic)
        } else {
            coded!(
                "latest-messages-of-topic",
                "the latest {messages} in topic \"{topic}\"",
                messages = count,
                topic
            )
        }
    }

    fn found(&self, detail: CodedText, remedy: CodedText) -> Symptom {
        let Self { group, topic, expression, looked_at, there, misspelt, .. } = self;
        Symptom {
            subject: subject::group_and_topic(group, topic),
            detail,
            remedy,
            evidence: json!({
                "group": group,
                "topic": topic,
                "expression": expression,
                "messages": looked_at,
                "there": there,
                "near": misspelt.as_ref().map(|(_, near)| near),
            }),
        }
    }
}

/// Filters that name a tag or a property which no message has, and nearly the name of one that they have.
pub(super) fn misspelt_filter(look: &Look<'_>) -> Vec<Symptom> {
    let found = |it: &Unmatched| {
        let (name, near) = it.misspelt.as_ref()?;
        let detail = coded!(
            "misspelt-filter",
            "group \"{group}\" filters on \"{name}\", but the producer sets \"{similar}\", so the filter \
             does not match {messages}",
            group = it.group,
            messages = it.of_which(),
            name,
            similar = near
        );
        Some(it.found(
            detail,
            coded!(
                "remedy-match-spelling",
                "use the same spelling in the producer and the subscription; tags and properties are \
                 case-sensitive"
            ),
        ))
    };
    look.unmatched().iter().filter_map(found).collect()
}

/// Other filters that let nothing pass.
pub(super) fn filter_without_match(look: &Look<'_>) -> Vec<Symptom> {
    let found = |it: &Unmatched| {
        let there = match (it.by_tag, listed_names(&it.there)) {
            (true, _) if it.there.is_empty() => coded!("messages-without-tags", "no tags are set"),
            (false, _) if it.there.is_empty() => {
                coded!("messages-without-properties", "no properties are set")
            }
            (true, tags) => coded!("messages-with-tags", "tags found: {tags}", tags),
            (false, names) => coded!("messages-with-properties", "properties found: {names}", names),
        };
        let detail = coded!(
            "filter-without-match",
            "the filter \"{expression}\" of group \"{group}\" does not match {messages}; {found}",
            messages = it.of_which(),
            group = it.group,
            expression = shorten(&it.expression),
            found = there
        );
        it.found(
            detail,
            coded!(
                "remedy-compare-filter",
                "compare the filter with the tags and properties that the producer sets"
            ),
        )
    };
    look.unmatched().iter().filter(|it| it.misspelt.is_none()).map(found).collect()
}
