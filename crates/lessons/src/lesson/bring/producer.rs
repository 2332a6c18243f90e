//! The reader's own producer: its task, and the mistakes that its records can show.

use std::collections::BTreeMap;

use rmq_lite_client::Queue;
use rmq_lite_protocol::name::{
    SCHEDULE_TOPIC, TIMER_TOPIC, TRACE_TOPIC, TRANS_HALF_TOPIC, TRANS_OP_HALF_TOPIC,
};
use rmq_lite_protocol::wire::message::MessageRecord;
use rmq_lite_protocol::wire::message::property_name::{KEYS as KEYS_PROPERTY, PGROUP, REAL_TOPIC};

use super::{DONE, KEYS, Observer, Task, require};
use crate::clients::trace::Move;
use crate::clients::{Consumer, Context, Message};
use crate::host::EventKind;
use crate::language::Text;
use crate::lesson::Lesson;
use crate::lesson::explain::readable;
use crate::lesson::snippets::Snippet;
use crate::lesson::stage::Stage;

mod steps;

/// How a producer is to send.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sending {
    Spread,
    ByKey,
    Transactions,
    Delayed,
    Numbered,
}

impl Sending {
    /// Returns the claim, the instruction that follows topic and keys, and example code.
    fn describe(self) -> (Text<'static>, Text<'static>, &'static [Snippet]) {
        match self {
            Self::Spread => (
                ["Your producer spreads its messages over the queues.", "你的生产者把消息分散到各个队列。"],
                ["one message for each key.", "每个 Key 一条。"],
                &[Snippet::Send],
            ),
            Self::ByKey => (
                [
                    "Your producer keeps the events of each order in sequence.",
                    "你的生产者让每个订单的步骤保持有序。",
                ],
                [
                    "four messages for each key, with the bodies 1, 2, 3 and 4.",
                    "每个 Key 四条，消息体依次为 1、2、3、4。",
                ],
                &[Snippet::SendByKey],
            ),
            Self::Transactions => (
                [
                    "Your producer commits, rolls back and answers a transaction check.",
                    "你的生产者会提交、回滚，并响应回查。",
                ],
                [
                    "each in a transaction. Commit A, roll back B, and commit C only when the broker checks it. Roll \
                     back any other key.",
                    "各用一个事务：提交 A，回滚 B；C 先不决定，等 Broker 回查时再提交。其他 Key 一律回滚。",
                ],
                &[Snippet::Transaction, Snippet::Check],
            ),
            Self::Delayed => (
                ["Your producer sends delayed messages.", "你的生产者发送的消息会延时到达。"],
                ["one message for each key, delayed by a minute.", "每个 Key 一条，一分钟后投递。"],
                &[Snippet::DelayLevel],
            ),
            Self::Numbered => (
                ["Your producer sends consecutive numbers.", "你的生产者逐个发送编号。"],
                [
                    "round robin and continuously, a few per second, with the bodies 1, 2, 3 and so on. Resend each \
                     until it gets SEND_OK.",
                    "轮询发送，不要停，每秒几条，消息体依次为 1、2、3……每条都要重发到返回 SEND_OK 为止。",
                ],
                &[Snippet::SendAgain],
            ),
        }
    }
}

/// Takes the producer through its steps; the error may be a [`super::Mistake`].
pub(super) async fn teach(task: Task, stage: &mut Stage, context: &Context) -> anyhow::Result<()> {
    let Task { lesson, topic, sending, .. } = task;
    let queues = if sending == Sending::Numbered { 1 } else { 4 };
    let queues = context.at_master(async |master| master.topic(topic, queues).await).await?;
    if lesson == Lesson::Ha {
        context.configure("brokerRole=SYNC_MASTER").await?;
        context.control_replication("stop", "master").await?;
        context.control_replication("start", "master").await?;
        context.reconnect_slave().await?;
    }
    let (claim, [english, chinese], snippets) = sending.describe();
    stage.claim(["Your producer", "你的生产者"], claim).await?;
    stage
        .act([
            &format!("Send to topic \"{topic}\" with the keys A, B and C: {english}"),
            &format!("向 Topic “{topic}”发送 Key 为 A、B、C 的消息，{chinese}"),
        ])
        .await;
    let mut observer = Observer::invite(stage, context, snippets).await;
    if sending == Sending::Numbered {
        return steps::outlives_a_broker(task, stage, observer).await;
    }
    let sent = receive(task, &queues, &mut observer).await?;
    stage.verify(true, DONE).await?;
    if sending == Sending::Transactions {
        steps::answers_for_another(&queues[0], sent[0].property(PGROUP), stage, observer).await?;
    }
    Ok(())
}

/// Waits for the producer's messages, consumes them, and returns them as they were sent.
async fn receive(task: Task, queues: &[Queue], observer: &mut Observer<'_>) -> anyhow::Result<Vec<Message>> {
    let (Task { topic, group, sending, .. }, context) = (task, observer.context);
    let master = context.host.master()?;
    let wanted = KEYS.len() * if sending == Sending::ByKey { 4 } else { 1 };
    // By id, because the broker stores a message again when it is due, checked or committed.
    let mut sent = BTreeMap::new();
    let (mut at, mut undecided) =
        (0, if sending == Sending::Transactions { KEYS.to_vec() } else { Vec::new() });
    while sent.len() < wanted || !undecided.is_empty() {
        let (count, open) = (sent.len(), undecided.join(", "));
        require!(
            observer.has_time_left() || count == wanted,
            "Only {count} of {wanted} messages arrived.",
            "应有 {wanted} 条消息，只来了 {count} 条。"
        );
        require!(
            observer.has_time_left(),
            "Neither committed nor rolled back: {open}. Keep the producer running until the transaction check.",
            "{open} 始终未决。生产者必须保持运行，直到 Broker 回查。",
        );
        let (_, events) = observer.poll().await;
        while let Some(bytes) = master.record_from(at) {
            let record = MessageRecord::decode(&bytes)?;
            at = record.physical_offset + i64::from(record.total_size);
            if [TRACE_TOPIC, TRANS_OP_HALF_TOPIC].contains(&record.topic)
                || sent.contains_key(&record.message_id())
            {
                continue;
            }
            observer.mark_started();
            let message = Message::of(context.queue(topic, record.queue_id), &record);
            context.trace.moved(Move::Sent(message.clone()));
            judge(
                task,
                &record,
                &sent.values().filter(|it: &&Message| it.key == message.key).collect::<Vec<_>>(),
            )?;
            sent.insert(record.message_id(), message);
        }
        for event in events {
            if let EventKind::Decided { commit, checked } = event.kind
                && let Some(bytes) = master.record_from(event.offset)
            {
                let key =
                    MessageRecord::decode(&bytes)?.property(KEYS_PROPERTY).unwrap_or_default().trim_end();
                require!(
                    commit || key == "B",
                    "{key} was rolled back, but should be committed.",
                    "{key} 应当提交，却被回滚了。"
                );
                require!(
                    !commit || key != "B",
                    "B was committed, but should be rolled back.",
                    "B 应当回滚，却被提交了。"
                );
                require!(
                    checked || key != "C",
                    "C was committed before the transaction check.",
                    "Broker 还没回查，C 就被提交了。"
                );
                undecided.retain(|other| *other != key);
            }
        }
    }
    require!(
        sending != Sending::Spread || queues.iter().all(|queue| sent.values().any(|it| it.queue != *queue)),
        "All messages went to one queue, so only one consumer can be active. Let the producer select the queues.",
        "所有消息都进了同一个队列，只有一个消费者能工作。请让生产者自己选择队列。",
    );

    let consumer = Consumer::join(context, "consumer", group, topic).await?;
    if sending == Sending::Delayed {
        context.control_clock("advance", "61s").await?;
    }
    context
        .until("all messages are dispatched", async || Ok(master.is_dispatched_master().then_some(())))
        .await?;
    let mut come = 0;
    for queue in queues {
        come += consumer.take_all(queue).await?.len();
    }
    let due = wanted - usize::from(sending == Sending::Transactions);
    require!(
        come == due,
        "The consumer received {come} messages in time; expected {due}.",
        "消费者按时收到 {come} 条消息，而不是 {due} 条。"
    );
    Ok(sent.into_values().collect())
}

/// Judges one record by those with the same key that came `before`.
fn judge(
    Task { topic, sending, .. }: Task,
    record: &MessageRecord<'_>,
    before: &[&Message],
) -> anyhow::Result<()> {
    judge_topic(topic, record.property(REAL_TOPIC).unwrap_or(record.topic))?;
    let key = readable(record.property(KEYS_PROPERTY).unwrap_or_default().as_bytes());
    require!(
        KEYS.contains(&&*key),
        "A message has the key \"{key}\"; expected A, B or C.",
        "消息的 Key 是“{key}”，而不是 A、B 或 C。"
    );
    require!(
        before.len() < if sending == Sending::ByKey { 4 } else { 1 },
        "Too many messages have the key \"{key}\".",
        "Key 为“{key}”的消息太多了。",
    );
    match sending {
        Sending::Spread | Sending::Numbered => {}
        Sending::ByKey => {
            let (here, body, step) = (record.queue_id, readable(record.body), before.len() + 1);
            let there = before.first().map_or(here, |first| first.queue.queue_id);
            require!(
                here == there,
                "Order {key} is in queues {there} and {here}, so its events are not ordered. Select the queue by key.",
                "订单 {key} 分散在队列 {there} 和 {here}，步骤没有顺序。请用 Key 选择队列。",
            );
            require!(
                body == step.to_string(),
                "Expected event {step} of order {key}, but received \"{body}\". Wait for each send result before the \
                 next send.",
                "订单 {key} 应当是第 {step} 步，来的却是“{body}”。请等到响应后再发下一条。",
            );
        }
        Sending::Transactions => require!(
            record.topic == TRANS_HALF_TOPIC,
            "{key} is not a half message, so consumers receive it even if the local transaction fails.",
            "{key} 不是半消息：无论本地事务结果如何，消费者都会收到它。",
        ),
        Sending::Delayed => require!(
            [SCHEDULE_TOPIC, TIMER_TOPIC].contains(&record.topic),
            "{key} was delivered immediately. Set a delay level or a future delivery time.",
            "{key} 立刻就到了。请设置延时等级，或指定一个将来的时刻。",
        ),
    }
    Ok(())
}

fn judge_topic(topic: &str, meant: &str) -> anyhow::Result<()> {
    let meant = readable(meant.as_bytes());
    require!(
        meant == topic,
        "A message was sent to topic \"{meant}\"; expected \"{topic}\".",
        "消息发到了 Topic “{meant}”，而不是“{topic}”。"
    );
    Ok(())
}
