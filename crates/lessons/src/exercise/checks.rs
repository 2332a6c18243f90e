//! Whether an exercise is solved, judged by what the broker holds and what it saw clients do.
//!
//! A broker cannot see into a consumer, so consumers report their work to a topic. A report counts only if the broker did deliver
//! that message to the group.

use std::collections::BTreeSet;

use bytes::Bytes;
use rmq_lite_protocol::filter::is_tag;
use rmq_lite_protocol::filter::tag::asks_for;
use rmq_lite_protocol::name::is_system_group;
use rmq_lite_protocol::wire::message::{MessageRecord, property_name};

use super::seeds::{DONE, INVOICE, ORDERS, PAID_ORDER, PAYMENTS, SALES, STEPS, TAGGED_ORDERS, TRANSFERS};
use crate::host::{Event, EventKind, HostedBroker, Step};

/// Solved, or what is wrong, in English and in Chinese.
pub(super) type Verdict = Result<(), [String; 2]>;

/// Ends a check with these texts unless the condition holds.
macro_rules! require {
    ($condition:expr, $english:literal, $chinese:literal) => {
        if !$condition {
            return Err([format!($english), format!($chinese)]);
        }
    };
}

/// What the learner has done so far.
pub(super) struct Attempt<'a> {
    broker: &'a dyn HostedBroker,
    records: Vec<Bytes>,
    /// Whether a client has consumed in a way that guarantees order.
    is_orderly: bool,
}

impl<'a> Attempt<'a> {
    pub(super) fn of(broker: &'a dyn HostedBroker, is_orderly: bool) -> Self {
        Self { broker, records: broker.snapshot_records(), is_orderly }
    }

    fn all(&self, topic: &str) -> impl Iterator<Item = MessageRecord<'_>> {
        let records = self.records.iter().filter_map(|bytes| MessageRecord::decode(bytes).ok());
        records.filter(move |record| record.topic == topic)
    }

    fn messages(&self, topic: &str, key: &str) -> impl Iterator<Item = MessageRecord<'_>> {
        self.all(topic).filter(move |record| record.property(property_name::KEYS).map(str::trim) == Some(key))
    }

    /// Returns the bodies of the messages with a key, fit to be printed.
    fn bodies(&self, topic: &str, key: &str) -> Vec<String> {
        self.messages(topic, key)
            .map(|record| String::from_utf8_lossy(record.body).escape_debug().to_string())
            .collect()
    }

    /// Returns the steps of these kinds in the timelines of the messages with a key.
    fn steps(&self, topic: &str, key: &str, kinds: &[&str]) -> Vec<Step> {
        let steps = self.broker.timelines(topic, key).into_iter().flatten();
        steps.filter(|step| kinds.contains(&step.kind)).collect()
    }

    /// Requires that a group was given a message, and has reported it.
    fn handled(&self, group: &str, topic: &str, key: &str) -> Verdict {
        let deliveries = self.steps(topic, key, &["delivered"]);
        let has_come = deliveries.iter().any(|step| step.group.as_deref() == Some(group));
        require!(
            has_come,
            "No consumer in group \"{group}\" has received {key}.",
            "消费者组 {group} 还没有消费者收到 {key}。"
        );
        let is_reported = self.messages(DONE, key).next().is_some();
        require!(
            is_reported,
            "Topic \"{DONE}\" has no report with the key {key}.",
            "Topic {DONE} 中没有 key 为 {key} 的报告。"
        );
        Ok(())
    }

    /// Says whether a group has committed or acknowledged all messages with a key. Its offset does not tell: a pop moves that.
    fn is_through(&self, group: &str, topic: &str, key: &str) -> bool {
        let is_end = |step: &Step| {
            ["offset passed", "consumed"].contains(&step.kind) && step.group.as_deref() == Some(group)
        };
        self.broker.timelines(topic, key).iter().all(|steps| steps.iter().any(is_end))
    }

    /// Requires that a topic has the steps of an order once, and in order.
    fn in_order(&self, topic: &str, order: &str) -> Verdict {
        let (found, wanted) = (self.bodies(topic, order).join(", "), STEPS.join(", "));
        require!(
            found == wanted,
            "For key {order}, topic \"{topic}\" has [{found}] instead of [{wanted}].",
            "{topic} 中 key 为 {order} 的消息是 [{found}]，应为 [{wanted}]。"
        );
        Ok(())
    }
}

pub(super) fn sent_in_order(attempt: &Attempt<'_>) -> Verdict {
    for order in ORDERS {
        let queues =
            attempt.messages("orders", order).map(|record| record.queue_id).collect::<BTreeSet<_>>().len();
        require!(
            queues <= 1,
            "The events of order {order} are in {queues} queues, so they can arrive out of order.",
            "订单 {order} 的步骤分散在 {queues} 个队列中，可能乱序。"
        );
        attempt.in_order("orders", order)?;
    }
    Ok(())
}

pub(super) fn consumed_in_order(attempt: &Attempt<'_>) -> Verdict {
    for order in ORDERS {
        attempt.handled("warehouse", "orders", order)?;
        attempt.in_order(DONE, order)?;
    }
    require!(
        attempt.is_orderly,
        "The order is correct only by chance: the consumer has not locked its queues.",
        "顺序正确只是碰巧：消费者没有锁定队列。"
    );
    Ok(())
}

pub(super) fn booked_once(attempt: &Attempt<'_>) -> Verdict {
    for key in PAYMENTS {
        attempt.handled("billing", "payments", key)?;
        let times = attempt.messages(DONE, key).count();
        require!(times == 1, "Payment {key} was booked {times} times.", "付款 {key} 被记账 {times} 次。");
    }
    // Until then a second booking may still come.
    require!(
        PAYMENTS.iter().all(|key| attempt.is_through("billing", "payments", key)),
        "Correct so far, but some offsets are not committed yet. Clients take up to ten seconds; check again.",
        "目前正确，但消费位点尚未全部提交。客户端最多需要十秒，请再次检查。"
    );
    Ok(())
}

pub(super) fn paid_order_shipped(attempt: &Attempt<'_>) -> Verdict {
    // While the consumer runs its tags count: a pull that overtakes its heartbeat gets everything, and the client filters.
    let subscription = attempt.broker.subscription("shipping", "orders");
    let tags = subscription.filter(|data| is_tag(&data.expression_type)).map(|data| data.sub_string);
    require!(
        tags.as_ref().is_none_or(|tags| asks_for(tags, Some("PAID"))),
        "No consumer in group \"shipping\" has received {PAID_ORDER}.",
        "消费者组 shipping 还没有消费者收到 {PAID_ORDER}。"
    );
    attempt.handled("shipping", "orders", PAID_ORDER)?;
    let gets_unpaid =
        TAGGED_ORDERS.iter().filter(|(key, _)| *key != PAID_ORDER).any(|(key, tag)| match &tags {
            Some(tags) => asks_for(tags, Some(tag)),
            None => attempt
                .steps("orders", key, &["delivered"])
                .iter()
                .any(|step| step.group.as_deref() == Some("shipping")),
        });
    let is_batch = |event: &Event| {
        event.group == "shipping" && matches!(event.kind, EventKind::Delivered { messages: 2.., .. })
    };
    let got_several = tags.is_none() && attempt.broker.past_events().iter().any(is_batch);
    let reports_others = attempt.all(DONE).count() > attempt.messages(DONE, PAID_ORDER).count();
    require!(
        !(gets_unpaid || got_several || reports_others),
        "The consumer also receives unpaid orders.",
        "消费者还收到了未付款的订单。"
    );
    Ok(())
}

pub(super) fn invoice_printed(attempt: &Attempt<'_>) -> Verdict {
    // A resent dead letter keeps its ID; a new message with a fixed body does not count.
    let dead_letter = attempt.all("%DLQ%printers").next().map(|dead_letter| dead_letter.message_id());
    let is_back = attempt.all("invoices").any(|invoice| Some(invoice.message_id()) == dead_letter);
    require!(
        is_back,
        "{INVOICE} has not been resent to topic \"invoices\".",
        "{INVOICE} 还没有回到 Topic invoices。"
    );
    let verdict = attempt.handled("printers", "invoices", INVOICE);
    let is_hopeful = verdict.is_ok() || attempt.steps("invoices", INVOICE, &["failed", "retry"]).is_empty();
    require!(
        is_hopeful,
        "{INVOICE} was redelivered and failed again.",
        "{INVOICE} 已重新投递，但再次消费失败。"
    );
    verdict
}

pub(super) fn reminder_waits(attempt: &Attempt<'_>) -> Verdict {
    let sent = attempt.steps("reminders", "order-1", &["sent"]).len();
    require!(
        sent == 1,
        "Topic \"reminders\" has {sent} messages with the key order-1; expected 1.",
        "发往 reminders 且 key 为 order-1 的消息有 {sent} 条，应为 1 条。"
    );
    let delay_ms = attempt.steps("reminders", "order-1", &["delayed"]).iter().find_map(|step| step.delay_ms);
    let minutes = (delay_ms.unwrap_or(0) + 30_000) / 60_000;
    require!(
        minutes == 30,
        "The reminder is delivered after {minutes} minutes instead of 30.",
        "提醒在 {minutes} 分钟后投递，应为 30 分钟。"
    );
    Ok(())
}

pub(super) fn transfers_decided(attempt: &Attempt<'_>) -> Verdict {
    for (key, is_booked) in TRANSFERS {
        let decision =
            attempt.steps("transfers", key, &["committed", "rolled back"]).pop().map(|step| step.kind);
        require!(
            decision.is_some(),
            "No producer in group \"transfers\" has committed or rolled back {key}.",
            "生产者组 transfers 还没有对 {key} 作出决定。"
        );
        let is_committed = decision == Some("committed");
        require!(
            is_booked || !is_committed,
            "{key} was committed, but it was never paid.",
            "{key} 已提交，但并没有扣款。"
        );
        require!(
            is_committed || !is_booked,
            "{key} was rolled back, but the money has left the account.",
            "{key} 已回滚，但钱已经扣除。"
        );
    }
    let events = attempt.broker.past_events();
    let answers =
        events.iter().filter(|event| matches!(event.kind, EventKind::Decided { checked: true, .. })).count();
    require!(
        answers >= TRANSFERS.len(),
        "The transactions were resolved manually. A producer must answer the transaction checks.",
        "这是手动作出的决定；应由生产者响应 Broker 的回查。"
    );
    Ok(())
}

pub(super) fn both_services_served(attempt: &Attempt<'_>) -> Verdict {
    for key in SALES {
        let reports = attempt.bodies(DONE, key);
        for service in ["stock", "mail"] {
            require!(
                reports.iter().any(|body| body == service),
                "Service {service} has not reported sale {key}.",
                "服务 {service} 没有报告销售 {key}。"
            );
        }
        let groups = attempt.steps("sales", key, &["delivered"]).into_iter().filter_map(|step| step.group);
        let groups = groups.filter(|group| !is_system_group(group)).collect::<BTreeSet<_>>().len();
        require!(
            groups >= 2,
            "The services have not received {key} independently. The broker must track separate offsets for each.",
            "两个服务没有各自独立地收到 {key}：Broker 必须分别保存它们的消费进度。"
        );
    }
    Ok(())
}
