//! The starting state of each exercise, as lines of a seed file.

use rmq_lite_protocol::wire::body::group::SubscriptionGroupConfig;
use rmq_lite_protocol::wire::body::topic::TopicConfig;
use rmq_lite_protocol::wire::body::topic::perm;
use rmq_lite_protocol::wire::message::property_name::{KEYS, PGROUP, RETRY_TOPIC, SHARDING_KEY, TAGS};
use serde::Serialize;

/// Where a learner's consumer reports its work. It has one queue, so that reports keep their order.
pub(super) const DONE: &str = "done";
pub(super) const ORDERS: [&str; 3] = ["A", "B", "C"];
pub(super) const STEPS: [&str; 4] = ["create", "pay", "ship", "finish"];
pub(super) const PAYMENTS: [&str; 7] = ["p1", "p2", "p2", "p3", "p4", "p5", "p4"];
pub(super) const PAID_ORDER: &str = "order-2";
/// Each key with its tag.
pub(super) const TAGGED_ORDERS: [(&str, &str); 3] =
    [("order-1", "CREATED"), (PAID_ORDER, "PAID"), ("order-3", "CANCELLED")];
pub(super) const INVOICE: &str = "invoice-7";
/// Each with whether it is in the books.
pub(super) const TRANSFERS: [(&str, bool); 4] = [("t1", true), ("t2", false), ("t3", true), ("t4", false)];
pub(super) const SALES: [&str; 4] = ["s1", "s2", "s3", "s4"];

/// A line of a seed file, with the members that exercises use.
#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(super) enum SeedLine {
    Topic { config: TopicConfig },
    Group { config: SubscriptionGroupConfig },
    Offset { topic: String, group: String, queue_id: i32, offset: i64 },
    Message(SeedMessage),
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SeedMessage {
    topic: String,
    queue_id: i32,
    reconsume_times: i32,
    half: bool,
    properties: Vec<(String, String)>,
    text: String,
}

fn topic(name: &str, queues: i32) -> SeedLine {
    SeedLine::Topic { config: TopicConfig::new(name, queues, perm::READ | perm::WRITE) }
}

fn message(topic: &str, queue_id: i32, body: &str, properties: &[(&str, &str)]) -> SeedMessage {
    let properties = properties.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
    SeedMessage {
        topic: topic.to_owned(),
        queue_id,
        text: body.to_owned(),
        properties,
        ..SeedMessage::default()
    }
}

/// Creates a topic and groups that start at its first offset, whatever their clients would choose, and adds the messages.
fn for_consumers(
    name: &str,
    queues: i32,
    groups: &[&str],
    messages: impl IntoIterator<Item = SeedMessage>,
) -> Vec<SeedLine> {
    let mut lines = vec![topic(name, queues), topic(DONE, 1)];
    for &group in groups {
        lines.push(SeedLine::Group { config: SubscriptionGroupConfig::new(group) });
        let start = |queue_id| SeedLine::Offset {
            topic: name.to_owned(),
            group: group.to_owned(),
            queue_id,
            offset: 0,
        };
        lines.extend((0..queues).map(start));
    }
    lines.extend(messages.into_iter().map(SeedLine::Message));
    lines
}

pub(super) fn no_orders() -> Vec<SeedLine> {
    vec![topic("orders", 4)]
}

pub(super) fn orders() -> Vec<SeedLine> {
    let steps = |(order, queue_id)| {
        STEPS.map(|step| message("orders", queue_id, step, &[(KEYS, order), (SHARDING_KEY, order)]))
    };
    for_consumers("orders", 3, &["warehouse"], ORDERS.into_iter().zip(0..).flat_map(steps))
}

pub(super) fn payments() -> Vec<SeedLine> {
    for_consumers(
        "payments",
        1,
        &["billing"],
        PAYMENTS.map(|key| message("payments", 0, "30", &[(KEYS, key)])),
    )
}

pub(super) fn tagged_orders() -> Vec<SeedLine> {
    let orders =
        TAGGED_ORDERS.map(|(key, tag)| message("orders", 0, "two books", &[(KEYS, key), (TAGS, tag)]));
    for_consumers("orders", 1, &["shipping"], orders)
}

pub(super) fn dead_letter() -> Vec<SeedLine> {
    let invoice = message("%DLQ%printers", 0, "12,50", &[(KEYS, INVOICE), (RETRY_TOPIC, "invoices")]);
    let mut lines = vec![topic(&invoice.topic, 1)];
    lines.extend(for_consumers(
        "invoices",
        1,
        &["printers"],
        [SeedMessage { reconsume_times: 17, ..invoice }],
    ));
    lines
}

pub(super) fn no_reminders() -> Vec<SeedLine> {
    vec![topic("reminders", 1)]
}

/// The group has the name of the topic, because that is the group of every producer that comes by gRPC.
pub(super) fn half_messages() -> Vec<SeedLine> {
    let half = |(key, _)| SeedMessage {
        half: true,
        ..message("transfers", 0, "30", &[(KEYS, key), (PGROUP, "transfers")])
    };
    std::iter::once(topic("transfers", 1)).chain(TRANSFERS.map(half).map(SeedLine::Message)).collect()
}

pub(super) fn sales() -> Vec<SeedLine> {
    let sales = SALES
        .into_iter()
        .zip(0..)
        .map(|(key, queue_id)| message("sales", queue_id, "two books", &[(KEYS, key)]));
    for_consumers("sales", 4, &["shop", "stock", "mail"], sales)
}
