//! A summary of one group member's subscriptions, kept so that members can be compared.
//!
//! The group itself has only one set of subscriptions, that of the latest heartbeat. Members that agree share one
//! [`SubscriptionSummary`], so a large group keeps few. Apache has no counterpart, and never notices that members differ.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use crate::broker::filter::is_tag;
use crate::broker::name::RETRY_PREFIX;
use crate::collect::CollectTree as _;
use crate::wire::body::heartbeat::{ConsumerData, MessageModel, SubscriptionData};
use crate::wire::fields::shorten;

/// Length from which on no further subscription is added to the text, in bytes.
const TEXT_BYTES: usize = 160;

/// The message model and the subscriptions in a member's heartbeat.
#[derive(Debug, PartialEq, Eq)]
pub struct SubscriptionSummary {
    /// Whether the messages are shared among the members or sent to all.
    pub message_model: MessageModel,
    /// Differs when any subscription does, including one that the text omits.
    pub hash: u64,
    /// Topics with their expressions, such as `orders (paid), refunds`; the first of them if they are many.
    pub subscriptions: String,
}

impl SubscriptionSummary {
    /// Reads it from a heartbeat; `None` for a member without subscriptions, which chooses its queues itself.
    pub(super) fn of(data: &ConsumerData) -> Option<Self> {
        // Whether a member reads the group's retries depends on the kind of the client.
        let own = data.subscription_data_set.iter().filter(|it| !it.topic.starts_with(RETRY_PREFIX));
        let own: BTreeSet<(&str, String)> = own.map(|it| (&*it.topic, expression(it))).collect_tree();
        if own.is_empty() {
            return None;
        }
        let mut hasher = DefaultHasher::new();
        own.hash(&mut hasher);
        let mut subscriptions = String::new();
        for (topic, expression) in &own {
            if subscriptions.len() >= TEXT_BYTES {
                subscriptions.push_str(", …");
                break;
            }
            let separator = if subscriptions.is_empty() { "" } else { ", " };
            let filter =
                if expression == "*" { String::new() } else { format!(" ({})", shorten(expression)) };
            subscriptions.extend([separator, shorten(topic), &filter]);
        }
        Some(Self { message_model: data.message_model, hash: hasher.finish(), subscriptions })
    }
}

/// Returns an expression in one spelling: tags in order, each once, and `*` for all messages.
fn expression(data: &SubscriptionData) -> String {
    let text = data.sub_string.trim();
    if !is_tag(&data.expression_type) {
        return text.to_owned();
    }
    let tags: BTreeSet<&str> = text.split("||").map(str::trim).filter(|tag| !tag.is_empty()).collect_tree();
    if tags.is_empty() { "*".to_owned() } else { tags.into_iter().collect::<Vec<_>>().join(" || ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary(subscriptions: &[(&str, &str)]) -> Option<SubscriptionSummary> {
        let of = |(topic, text): &(&str, &str)| SubscriptionData {
            topic: (*topic).to_owned(),
            sub_string: (*text).to_owned(),
            ..SubscriptionData::default()
        };
        SubscriptionSummary::of(&ConsumerData {
            subscription_data_set: subscriptions.iter().map(of).collect(),
            ..ConsumerData::default()
        })
    }

    /// The order and the spelling of subscriptions do not count, their content does, also where the text ends before it.
    #[test]
    fn only_the_content_of_subscriptions_counts() {
        let one = summary(&[("orders", "paid||shipped"), ("%RETRY%g", "*"), ("refunds", "*")]).unwrap();
        assert_eq!(one.subscriptions, "orders (paid || shipped), refunds");
        assert_eq!(one, summary(&[("refunds", ""), ("orders", " shipped || paid ")]).unwrap());
        assert_ne!(one, summary(&[("refunds", ""), ("orders", "paid")]).unwrap());
        assert_eq!(summary(&[("%RETRY%g", "*")]), None);
        let many = |last: &str| {
            let topics: Vec<String> = (0..100).map(|at| format!("a-long-name-of-a-topic-{at:03}")).collect();
            let all: Vec<(&str, &str)> =
                topics.iter().map(|topic| (&**topic, "*")).chain([(last, "*")]).collect();
            summary(&all).unwrap()
        };
        let (one, other) = (many("x"), many("y"));
        assert!(one.subscriptions == other.subscriptions && one.subscriptions.len() < 2 * TEXT_BYTES);
        assert_ne!(one, other);
    }
}
