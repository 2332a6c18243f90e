//! Lesson `ordered`: what has to be done so that the steps of an order are consumed in order, and what that costs.

use super::{Snippet, Stage};
use crate::clients::{Consumer, Context, Message, Producer};
use crate::language::Text;
use rmq_lite_client::Queue;
use rmq_lite_protocol::wire::message::java_string_hash;

/// What happens to an order, in this order.
const STEPS: [Text<'_>; 4] = [["create", "创建"], ["pay", "付款"], ["ship", "发货"], ["finish", "完成"]];
/// The group whose consumers work in order.
const GROUP: &str = "delivery";

pub(super) async fn teach(stage: &mut Stage, context: &Context) -> anyhow::Result<()> {
    stage.caption = text;
    let orders = ["A", "B", "C"];
    let shop = Producer::join(context, "shop", "shops").await?;
    // Nobody renews locks here, and none may expire while the reader thinks.
    context.control_clock("freeze", true).await?;

    stage
        .claim(
            ["Round robin", "轮询发送"],
            [
                "A queue preserves message order; a topic with several queues does not.",
                "单个队列内的消息有序；有多个队列的 Topic 整体无序。",
            ],
        )
        .await?;
    stage
        .act([
            "Orders A, B and C each have four events. The producer sends them round robin (the default) to two queues. \
             A consumer reads each queue.",
            "订单 A、B、C 各有四个事件。生产者把它们轮询发往两个队列（默认行为），消费者先读完一个队列，再读另一个。",
        ])
        .await;
    let queues = context.topic("orders-round-robin", 2).await?;
    let mut sent = Vec::new();
    for (turn, (order, step)) in events(&orders).enumerate() {
        sent.push(shop.send(&queues[turn % 2], order, stage.say(step)).await?);
    }
    let reader = Consumer::join(context, "reader", "readers", "orders-round-robin").await?;
    let mut received = Vec::new();
    for queue in &queues {
        for _ in within(queue, &sent) {
            received.push(consume(&reader, queue).await?);
        }
    }
    show_queues(stage, &queues, &received);
    stage.gap();
    for order in orders {
        stage.lane(
            &format!("{} {order}", stage.say(["order", "订单"])),
            about(order, &received).map(|it| &*it.body),
        );
    }
    let as_sent = |queue| texts(within(queue, &received)) == texts(within(queue, &sent));
    let mixed: Vec<_> = orders.into_iter().filter(|order| !is_in_order(stage, order, &received)).collect();
    let mixed = mixed.join(", ");
    stage
        .verify(
            queues.iter().all(as_sent) && !mixed.is_empty(),
            [
                &format!("Each queue kept its order, but the events of orders {mixed} arrived out of order."),
                &format!("每个队列都按发送顺序给出消息，但订单 {mixed} 的步骤乱了。"),
            ],
        )
        .await?;
    stage
        .because([
            "Queues are consumed independently, so there is no order across them.",
            "各个队列独立消费，队列之间没有顺序。",
        ])
        .await;
    stage.by_hand(Snippet::Send, "topicStatus -t orders-round-robin").await;

    stage
        .claim(
            ["One queue per order", "同一订单，同一队列"],
            [
                "If the order ID selects the queue, all events of an order stay in one queue, in sequence.",
                "用订单号选择队列，则同一订单的所有步骤都在同一队列里，而且有序。",
            ],
        )
        .await?;
    stage
        .act([
            "The same 12 messages are sent with SelectMessageQueueByHash: the hash of the order ID, modulo the number \
             of queues.",
            "同样的 12 条消息，这次用队列选择器：订单号的哈希值对队列数取模，与 SelectMessageQueueByHash 相同。",
        ])
        .await;
    let queues = context.topic("orders", 2).await?;
    let sent = send_by_order(stage, &shop, &queues, &orders).await?;
    show_queues(stage, &queues, &sent);
    let has_own_queue = |order: &&str| {
        let mut steps = about(order, &sent);
        let first = steps.next().map(|first| (first.queue.queue_id, first.offset));
        let follows = |(queue_id, offset): (i32, i64), next: &Message| {
            (next.queue.queue_id == queue_id && next.offset > offset).then_some((queue_id, next.offset))
        };
        first.and_then(|first| steps.try_fold(first, follows)).is_some()
    };
    stage
        .verify(
            orders.iter().all(has_own_queue),
            [
                "The send results show one queue per order, with increasing offsets. Different orders can share a \
                 queue.",
                "从发送结果看，每个订单只在一个队列里，位点逐步递增。不同订单可以共用一个队列。",
            ],
        )
        .await?;
    stage
        .because([
            "Sequence matters only within an order, and one queue is enough for that. The other queues are consumed in \
             parallel.",
            "业务只要求同一订单的步骤有序，一个队列就够了；其他队列可以并行。",
        ])
        .await;
    stage.by_hand(Snippet::SendByKey, "queryMsgByKey -t orders -k A").await;
    stage.see("send own pay --key A --order-key A").await;

    stage
        .claim(
            ["One consumer per queue", "一个队列，一个消费者"],
            [
                "While an orderly consumer holds a queue's lock, no other consumer in its group can lock that queue.",
                "顺序消费者锁住的队列，同组的其他消费者拿不到。",
            ],
        )
        .await?;
    stage
        .act([
            "Two consumers join a group. The first requests the lock of queue 1; the second requests the locks of both \
             queues.",
            "两个消费者加入同一个组。第一个向 Broker 申请队列 1 的锁，第二个申请两个队列的锁。",
        ])
        .await;
    let first = Consumer::join(context, "consumer-1", GROUP, "orders").await?;
    let mut second = Consumer::join(context, "consumer-2", GROUP, "orders").await?;
    let locked = (first.lock(&queues[1..]).await?, second.lock(&queues).await?);
    for (name, locked) in [("consumer-1", &locked.0), ("consumer-2", &locked.1)] {
        let locked: Vec<_> = locked.iter().map(|id| queue_name(stage, *id)).collect();
        stage.lane(name, locked.iter().map(|name| &**name));
    }
    stage
        .verify(
            locked == (vec![1], vec![0]),
            [
                "consumer-1 locked queue 1. consumer-2 could lock only queue 0.",
                "第一个得到队列 1；第二个两个都要，只得到队列 0。",
            ],
        )
        .await?;
    stage
        .because([
            "During a rebalance, two consumers can both assume that a queue is theirs. The broker's lock decides.",
            "重平衡期间，两个消费者可能都以为某个队列归自己，由 Broker 上的锁来裁决。",
        ])
        .await;
    stage.by_hand(Snippet::Orderly, &format!("consumerConnection -g {GROUP}")).await;
    stage.see_resource("locks").await;

    stage
        .claim(
            ["A consumer crashes", "消费者宕机"],
            [
                "When a consumer crashes, another one takes over its queue lock, and order is preserved.",
                "消费者宕机后，队列的锁转给另一个消费者，顺序不变。",
            ],
        )
        .await?;
    stage
        .act([
            "consumer-1 processes three messages of queue 1 and crashes (†) during the fourth. consumer-2 is notified, \
             locks the queue and continues.",
            "第一个消费者处理完队列 1 的三条消息，拿着第四条时宕机。第二个从 Broker 得到通知，重新申请锁，接着消费。",
        ])
        .await;
    let mut by_first = Vec::new();
    for _ in 0..3 {
        by_first.push(consume(&first, &queues[1]).await?);
    }
    let unfinished = first.next(&queues[1]).await?;
    by_first.push(unfinished.clone());
    drop(first);
    let mut locked = Vec::new();
    while locked.len() < queues.len() {
        // It is also notified when it joins itself.
        second.members_changed().await?;
        locked = second.lock(&queues).await?;
    }
    let mut by_second = Vec::new();
    for queue in &queues {
        while by_second
            .last()
            .is_none_or(|last: &Message| last.offset + 1 < count(queue, &sent) || last.queue != *queue)
        {
            by_second.push(consume(&second, queue).await?);
        }
    }
    stage.lane("consumer-1", texts(&by_first).iter().map(|text| &**text).chain(["†"]));
    stage.lane("consumer-2", texts(&by_second).iter().map(|text| &**text));
    let is_repeated =
        by_second.iter().any(|it| (&it.queue, it.offset) == (&unfinished.queue, unfinished.offset));
    let all = [by_first, by_second].concat();
    let unfinished = text(&unfinished);
    stage
        .verify(
            locked == [0, 1] && is_repeated && orders.iter().all(|order| is_in_order(stage, order, &all)),
            [
                &format!(
                    "consumer-2 holds both locks. {unfinished} was redelivered, and no event arrived early."
                ),
                &format!("第二个消费者得到两把锁。{unfinished} 又来了一次，没有任何步骤提前。"),
            ],
        )
        .await?;
    stage
        .because([
            "Delivery is at least once: uncommitted messages are redelivered, so consumers must be idempotent. rmq-lite \
             releases a lock when its connection closes; Apache's broker keeps it for up to a minute.",
            "没有提交位点的消息会重来，即“至少一次”，所以消费要幂等。这里的锁随连接断开而释放；\
             Apache 的 Broker 最多保留一分钟。",
        ])
        .await;
    stage.by_hand(Snippet::Orderly, &format!("consumerProgress -g {GROUP}")).await;

    stage
        .claim(
            ["A message fails", "消费失败"],
            [
                "A failing message blocks its own queue, but no other.",
                "消费失败的消息只堵住自己的队列，不影响别的队列。",
            ],
        )
        .await?;
    stage
        .act([
            "Orders D, E and F are sent. Each time the consumer receives D·pay, it returns \
             SUSPEND_CURRENT_QUEUE_A_MOMENT.",
            "来了订单 D、E、F。每次处理 D 的付款，消费者都返回 SUSPEND_CURRENT_QUEUE_A_MOMENT。",
        ])
        .await;
    let orders = ["D", "E", "F"];
    let sent = send_by_order(stage, &shop, &queues, &orders).await?;
    let mut handled = Vec::new();
    let mut failed = Vec::new();
    while failed.len() < 2 {
        let message = second.next(&queues[0]).await?;
        if text(&message) == format!("D·{}", stage.say(STEPS[1])) {
            failed.push(message);
        } else {
            second.done(&message).await?;
            handled.push(message);
        }
    }
    for _ in within(&queues[1], &sent) {
        handled.push(consume(&second, &queues[1]).await?);
    }
    for queue in &queues {
        let marked = |message: &Message| {
            let is_among = |others: &[Message]| within(queue, others).any(|it| it.offset == message.offset);
            let mark = match (is_among(&handled), is_among(&failed)) {
                (true, _) => '✓',
                (false, true) => '✗',
                (false, false) => '…',
            };
            format!("{}·{mark}", text(message))
        };
        let items: Vec<_> = within(queue, &sent).map(marked).collect();
        stage.lane(&queue_name(stage, queue.queue_id), items.iter().map(|item| &**item));
    }
    let committed = [
        context.cluster.committed(&queues[0], GROUP).await?,
        context.cluster.committed(&queues[1], GROUP).await?,
    ];
    let end = within(&queues[1], &sent).last().map(|last| last.offset + 1);
    let waiting = within(&queues[0], &sent).filter(|it| Some(it.offset) > committed[0]).count();
    stage
        .verify(
            failed[0].offset == failed[1].offset && committed == [Some(failed[0].offset), end] && waiting > 0,
            [
                &format!(
                    "{} failed twice (✗) and blocks the {waiting} messages behind it (…), including those of order F. \
                     Queue 1 is fully consumed (✓).",
                    text(&failed[0])
                ),
                &format!("{} 消费失败 2 次（✗），阻塞了后面的 {waiting} 条消息（…），订单 F 也要等待。\
                 队列 1 已消费完（✓）。", text(&failed[0])),
            ],
        )
        .await?;
    stage
        .because([
            "Skipping the message would break the order, so the consumer retries it, every second by default.",
            "跳过它就会破坏顺序，所以消费者反复重试同一条，默认间隔一秒。",
        ])
        .await;
    stage.by_hand(Snippet::Orderly, &format!("consumerProgress -g {GROUP}")).await;

    stage
        .claim(
            ["The queue resumes", "队列恢复"],
            [
                "Once the message succeeds, its queue resumes in order.",
                "该消息一旦成功，队列从原处继续，仍然有序。",
            ],
        )
        .await?;
    stage.act(["The third attempt at D·pay succeeds.", "第三次处理 D 的付款，成功。"]).await;
    while within(&queues[0], &handled).count() < within(&queues[0], &sent).count() {
        handled.push(consume(&second, &queues[0]).await?);
    }
    show_queues(stage, &queues, &handled);
    let is_complete = |order: &&str| about(order, &handled).count() == STEPS.len();
    stage
        .verify(
            orders.iter().all(|order| is_complete(order) && is_in_order(stage, order, &handled)),
            [
                "All 12 events were consumed, in sequence for each order.",
                "12 个步骤全部完成，每个订单都有序。",
            ],
        )
        .await?;
    stage
        .because([
            "By default an orderly consumer retries forever, so a message that can never succeed blocks its queue \
             forever. Set maxReconsumeTimes to move it to the dead-letter queue.",
            "顺序消费默认无限重试，永远不会成功的消息会永远堵住队列：请设置 maxReconsumeTimes，让它进入死信队列。",
        ])
        .await;
    stage.by_hand(Snippet::Orderly, &format!("consumerProgress -g {GROUP}")).await;
    stage.see("doctor").await;

    stage
        .claim(
            ["Global order", "全局有序"],
            [
                "With a single queue all messages are in order, but only one consumer is active.",
                "只有一个队列时，所有消息都有序，但只有一个消费者在工作。",
            ],
        )
        .await?;
    stage
        .act([
            "The 12 messages of A, B and C are sent to a topic with one queue. Two consumers request its lock.",
            "把 A、B、C 的 12 条消息发往只有一个队列的 Topic，两个消费者都申请它的锁。",
        ])
        .await;
    let queues = context.topic("orders-global", 1).await?;
    let sent = send_by_order(stage, &shop, &queues, &["A", "B", "C"]).await?;
    context.readable(&sent).await?;
    let (mut auditors, mut got) = (Vec::new(), Vec::new());
    for name in ["auditor-1", "auditor-2"] {
        let auditor = Consumer::join(context, name, "auditors", "orders-global").await?;
        let has_lock = auditor.lock(&queues).await? == [0];
        let taken = if has_lock { Some(texts(&auditor.take_all(&queues[0]).await?)) } else { None };
        stage.lane(name, taken.iter().flatten().map(|text| &**text));
        got.push(taken);
        auditors.push(auditor);
    }
    stage
        .verify(
            got == [Some(texts(&sent)), None],
            [
                "auditor-1 received all 12 in the order they were sent. auditor-2 did not get the lock.",
                "第一个完全按发送顺序收到 12 条消息；第二个拿不到锁。",
            ],
        )
        .await?;
    stage
        .because([
            "One queue means one broker and one consumer, and one failing message blocks everything. Order only the \
             messages that need it.",
            "一个队列只在一个 Broker 上，只有一个消费者，一条消息失败就全部停下。所以只对确有需要的消息要求顺序。",
        ])
        .await;
    stage.by_hand(Snippet::Orderly, "topicStatus -t orders-global").await;
    Ok(())
}

/// Returns the steps of all orders as they happen: every order is created, then every one is paid, and so on.
fn events<'a>(orders: &'a [&'a str]) -> impl Iterator<Item = (&'a str, Text<'static>)> {
    STEPS.into_iter().flat_map(|step| orders.iter().map(move |order| (*order, step)))
}

/// Sends every step of these orders to the queue that the order's number picks.
async fn send_by_order(
    stage: &Stage,
    shop: &Producer,
    queues: &[Queue],
    orders: &[&str],
) -> anyhow::Result<Vec<Message>> {
    let mut sent = Vec::new();
    for (order, step) in events(orders) {
        let picked = java_string_hash(order).unsigned_abs() as usize % queues.len();
        sent.push(shop.send(&queues[picked], order, stage.say(step)).await?);
    }
    Ok(sent)
}

/// Takes the next message of a queue and is done with it.
async fn consume(consumer: &Consumer<'_>, queue: &Queue) -> anyhow::Result<Message> {
    let message = consumer.next(queue).await?;
    consumer.done(&message).await?;
    Ok(message)
}

fn within<'a>(queue: &'a Queue, messages: &'a [Message]) -> impl Iterator<Item = &'a Message> {
    messages.iter().filter(|message| message.queue == *queue)
}

fn about<'a>(order: &'a str, messages: &'a [Message]) -> impl Iterator<Item = &'a Message> {
    messages.iter().filter(move |message| message.key == order)
}

fn count(queue: &Queue, messages: &[Message]) -> i64 {
    within(queue, messages).count() as i64
}

/// Says whether no step of an order came before one that belongs in front of it. Steps may come twice.
fn is_in_order(stage: &Stage, order: &str, messages: &[Message]) -> bool {
    let step_index = |message: &Message| STEPS.iter().position(|step| stage.say(*step) == message.body);
    about(order, messages).map(step_index).is_sorted()
}

fn text(message: &Message) -> String {
    format!("{}·{}", message.key, message.body)
}

fn texts<'a>(messages: impl IntoIterator<Item = &'a Message>) -> Vec<String> {
    messages.into_iter().map(text).collect()
}

fn queue_name(stage: &Stage, queue_id: i32) -> String {
    format!("{} {queue_id}", stage.say(["queue", "队列"]))
}

fn show_queues(stage: &Stage, queues: &[Queue], messages: &[Message]) {
    for queue in queues {
        let texts = texts(within(queue, messages));
        stage.lane(&queue_name(stage, queue.queue_id), texts.iter().map(|text| &**text));
    }
}
