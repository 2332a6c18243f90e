//! Lesson `priority`: a priority is a queue, and POP reads the queues from the top.

use rmq_lite_client::Queue;
use rmq_lite_protocol::wire::message::property_name;

use super::{Snippet, Stage};
use crate::clients::{Consumer, Context, Message, Producer};

const TOPIC: &str = "alerts";
const GROUP: &str = "on-call";

pub(super) async fn teach(stage: &mut Stage, context: &Context) -> anyhow::Result<()> {
    let queues = context.typed_topic(TOPIC, 3, Some("+message.type=PRIORITY")).await?;
    let monitor = Monitor {
        context,
        producer: Producer::join(context, "monitor", "monitors").await?,
        queue: &queues[0],
    };
    let pager = Consumer::join(context, "pager", GROUP, TOPIC).await?;
    // No message may come again while the reader thinks.
    context.control_clock("freeze", true).await?;

    stage
        .claim(
            ["The highest priority first", "优先级高的先到"],
            [
                "Waiting messages are delivered by priority, and in the order of arrival within one priority.",
                "等待中的消息按优先级投递，同一优先级内按到达顺序。",
            ],
        )
        .await?;
    stage
        .act([
            "A topic of type PRIORITY has three queues. Five alerts arrive, each written with its priority. Then a \
             consumer pops them one by one.",
            "一个 PRIORITY 类型的 Topic 有三个队列。来了五条告警，图中标出了各自的优先级。随后消费者逐条取走。",
        ])
        .await;
    let sent = monitor.send(&["A·0", "B·2", "C·1", "D·2", "E·0"]).await?;
    let received = consume(&pager, 5).await?;
    stage.lane(stage.say(["sent", "发送"]), keys(&sent));
    stage.lane("pager", keys(&received));
    stage
        .verify(
            keys(&received) == ["B·2", "D·2", "C·1", "A·0", "E·0"],
            [
                "Priority 2 came first and priority 0 last. B stayed before D, and A before E.",
                "优先级 2 最先到，优先级 0 最后到。B 仍在 D 之前，A 仍在 E 之前。",
            ],
        )
        .await?;
    stage
        .because([
            "The broker stores a message in the queue with the number of its priority, and POP reads the queues from \
             the highest down. Priorities need RocketMQ 5.4 or later.",
            "Broker 把消息存入编号等于其优先级的队列，POP 从编号最大的队列往下读。优先级需要 RocketMQ 5.4 及以上版本。",
        ])
        .await;
    stage.by_hand(Snippet::SendPriority, &format!("topicStatus -t {TOPIC}")).await;

    stage
        .claim(
            ["As many levels as queues", "有几个队列就有几级"],
            [
                "A priority above the topic's highest queue counts as that queue's.",
                "超过最大队列编号的优先级，按最大的那一级处理。",
            ],
        )
        .await?;
    stage
        .act([
            "An alert with priority 2 arrives, and then one with priority 9. The consumer pops both.",
            "先来一条优先级为 2 的告警，再来一条优先级为 9 的。消费者把两条都取走。",
        ])
        .await;
    let sent = monitor.send(&["F·2", "G·9"]).await?;
    let received = consume(&pager, 2).await?;
    stage
        .verify(
            sent.iter().all(|it| it.queue == queues[2]) && keys(&received) == ["F·2", "G·9"],
            [
                "Both were stored in queue 2, so G did not overtake F.",
                "两条都存入了队列 2，所以 G 没有超过 F。",
            ],
        )
        .await?;
    stage
        .because([
            "The queue is the smaller of the priority and the last queue's number. Give the topic one queue for each \
             level that you use.",
            "队列编号取优先级和最大队列编号中较小的一个。用到几级，就给 Topic 几个队列。",
        ])
        .await;
    stage.by_hand(Snippet::SendPriority, &format!("topicStatus -t {TOPIC}")).await;
    stage.see(&format!("message list {TOPIC} --priority 9")).await;

    stage
        .claim(
            ["Starvation", "饥饿"],
            [
                "A low priority is not delivered as long as higher ones keep arriving.",
                "只要高优先级的消息不断到来，低优先级的就得不到投递。",
            ],
        )
        .await?;
    stage
        .act([
            "H arrives with priority 0. Before each of the next four pops, an alert with priority 2 arrives. Then they stop.",
            "先来了优先级为 0 的 H。之后四次取消息之前，都各来一条优先级为 2 的告警。然后不再有新的。",
        ])
        .await;
    let (mut sent, mut received) = (monitor.send(&["H·0"]).await?, Vec::new());
    for key in ["I·2", "J·2", "K·2", "L·2"] {
        sent.extend(monitor.send(&[key]).await?);
        received.extend(consume(&pager, 1).await?);
    }
    received.extend(consume(&pager, 1).await?);
    stage.lane(stage.say(["sent", "发送"]), keys(&sent));
    stage.lane("pager", keys(&received));
    stage
        .verify(
            keys(&received) == ["I·2", "J·2", "K·2", "L·2", "H·0"],
            ["H was sent first and delivered last.", "H 最先发送，却最后才被投递。"],
        )
        .await?;
    stage
        .because([
            "Waiting does not raise a priority. The group attribute priority.factor, 100 by default, is the percentage \
             of pops that start at the top; the others start at a random queue.",
            "等待不会提高优先级。消费者组属性 priority.factor（默认 100）是从最高级开始读的 POP 所占的百分比，其余的从随机队列开始。",
        ])
        .await;
    stage.by_hand(Snippet::Pop, &format!("consumerProgress -g {GROUP}")).await;

    stage
        .claim(
            ["Retries come last", "重试排在最后"],
            [
                "A retry is delivered after all new messages, whatever its priority.",
                "无论优先级多高，重试的消息都排在所有新消息之后。",
            ],
        )
        .await?;
    stage
        .act([
            "The consumer pops M and does not acknowledge it (✗). After its invisible time, N arrives with priority 0.",
            "消费者取走 M 但没有确认（✗）。不可见时间过后，来了优先级为 0 的 N。",
        ])
        .await;
    monitor.send(&["M·2"]).await?;
    let failed = pager.pop(TOPIC).await?;
    context.control_clock("advance", "61s").await?;
    context.first(&context.queue(&format!("%RETRY%{GROUP}_{TOPIC}"), 0)).await?;
    monitor.send(&["N·0"]).await?;
    let received = consume(&pager, 2).await?;
    stage.lane("pager", ["M·2·✗"].into_iter().chain(keys(&received)));
    stage
        .verify(
            failed.message.key == "M·2"
                && keys(&received) == ["N·0", "M·2"]
                && received[1].reconsume_times == 1,
            ["N, with priority 0, overtook the retry of M.", "优先级为 0 的 N 超过了 M 的重试。"],
        )
        .await?;
    stage
        .because([
            "Retries wait in the group's retry topic, which POP reads after the topic's own queues.",
            "重试的消息在该组的重试 Topic 里，POP 读完 Topic 自己的队列之后才读它。",
        ])
        .await;
    stage.by_hand(Snippet::Pop, &format!("topicStatus -t %RETRY%{GROUP}_{TOPIC}")).await;
    stage.see(&format!("group show {GROUP}")).await;

    stage
        .claim(
            ["Pull consumers", "Pull 消费者"],
            [
                "A consumer that pulls receives low priorities while high ones are still waiting.",
                "用 Pull 消费时，高优先级的消息还在等待，低优先级的也会被收到。",
            ],
        )
        .await?;
    stage
        .act([
            "A new group reads the topic from the start, as a 4.x push consumer does: it pulls from each queue in turn.",
            "一个新的组从头读这个 Topic，方式与 4.x 的推模式消费者相同：轮流从每个队列拉取。",
        ])
        .await;
    let archive = Consumer::join(context, "archive", "archives", TOPIC).await?;
    let mut received = Vec::new();
    for queue in queues.iter().cycle().take(5) {
        if let Some(message) = archive.poll(queue).await? {
            archive.done(&message).await?;
            received.push(message);
        }
    }
    stage.lane("archive", keys(&received));
    stage
        .verify(
            keys(&received) == ["A·0", "C·1", "B·2", "E·0"],
            [
                "A and E, with priority 0, came before most alerts with priority 2.",
                "优先级为 0 的 A 和 E，比大多数优先级为 2 的告警先到。",
            ],
        )
        .await?;
    stage
        .because([
            "A pull names one queue, so the broker cannot choose. Only POP has priority order: use a 5.x gRPC consumer \
             in a group that is not orderly.",
            "Pull 请求指定了队列，Broker 无从选择。只有 POP 才按优先级投递：请使用 5.x 的 gRPC 消费者，且该组不能是顺序消费。",
        ])
        .await;
    stage.by_hand(Snippet::Pop, "consumerProgress -g archives").await;
    stage.see("doctor").await;
    Ok(())
}

/// The producer. It always names queue 0.
struct Monitor<'a> {
    context: &'a Context,
    producer: Producer,
    queue: &'a Queue,
}

impl Monitor<'_> {
    /// Sends messages with keys such as `A·2`, which end in their priority, and waits until they can be read.
    async fn send(&self, keys: &[&str]) -> anyhow::Result<Vec<Message>> {
        let mut sent = Vec::new();
        for key in keys {
            let properties = [(property_name::PRIORITY, key.rsplit('·').next().unwrap_or(key))];
            sent.push(self.producer.send_with(self.queue, key, "alert", &properties).await?);
        }
        self.context.readable(&sent).await?;
        Ok(sent)
    }
}

/// Pops and acknowledges so many messages, one at a time.
async fn consume(consumer: &Consumer<'_>, count: usize) -> anyhow::Result<Vec<Message>> {
    let mut received = Vec::new();
    for _ in 0..count {
        let popped = consumer.pop(TOPIC).await?;
        consumer.acknowledge(&popped).await?;
        received.push(popped.message);
    }
    Ok(received)
}

fn keys(messages: &[Message]) -> Vec<&str> {
    messages.iter().map(|message| &*message.key).collect()
}
