//! Lesson `rebalance`: how the members of a group share the queues of a topic, and what happens when one comes or goes.

use super::{Snippet, Stage};
use crate::clients::{Consumer, Context, Message, Producer, are_same};
use rmq_lite_client::Queue;

const TOPIC: &str = "parcels";
const GROUP: &str = "drivers";

/// A member of the group.
struct Driver<'a> {
    name: &'static str,
    consumer: Consumer<'a>,
    /// The queues that are this one's.
    queues: Vec<Queue>,
    /// What it got in the present step.
    got: Vec<Message>,
}

impl<'a> Driver<'a> {
    async fn join(context: &'a Context, name: &'static str) -> anyhow::Result<Self> {
        let consumer = Consumer::join(context, name, GROUP, TOPIC).await?;
        Ok(Self { name, consumer, queues: Vec::new(), got: Vec::new() })
    }
}

pub(super) async fn teach(stage: &mut Stage, context: &Context) -> anyhow::Result<()> {
    stage.caption = text;
    let queues = context.topic(TOPIC, 4).await?;
    let depot = Producer::join(context, "depot", "depots").await?;
    let mut drivers = vec![Driver::join(context, "driver-1").await?];

    stage
        .claim(
            ["One consumer", "一个消费者"],
            [
                "The only consumer in a group receives the messages of all queues.",
                "组里只有一个消费者时，它收到所有队列的消息。",
            ],
        )
        .await?;
    stage
        .act([
            "Each of a topic's four queues gets two parcels; 3·1 is the parcel at offset 1 of queue 3. The group has \
             one consumer, driver-1.",
            "Topic 有四个队列，每个队列放两个包裹。3·1 表示队列 3 中位点为 1 的包裹。只有一个司机。",
        ])
        .await;
    let sent = send(context, &depot, &queues, &mut drivers).await?;
    share(&mut drivers, &queues).await?;
    work(&mut drivers).await?;
    show(stage, &drivers);
    stage
        .verify(
            are_same(&drivers[0].got, &sent),
            ["driver-1 received all eight parcels.", "司机 1 收到全部八个包裹。"],
        )
        .await?;
    stage
        .because([
            "A group divides queues, not messages, among its consumers. A single consumer is assigned all of them.",
            "组内分配的是队列，而不是单条消息。只有一个成员时，不用分。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("consumerProgress -g {GROUP}")).await;

    stage
        .claim(
            ["A second consumer joins", "第二个消费者加入"],
            [
                "A new consumer takes over some of the queues, and each message still goes to one consumer.",
                "新成员接管一部分队列，每条消息仍然只给一个成员。",
            ],
        )
        .await?;
    stage
        .act([
            "driver-2 joins the group. Then each queue gets two more parcels.",
            "司机 2 加入该组，然后每个队列再放两个包裹。",
        ])
        .await;
    drivers.push(Driver::join(context, "driver-2").await?);
    share(&mut drivers, &queues).await?;
    let sent = send(context, &depot, &queues, &mut drivers).await?;
    work(&mut drivers).await?;
    show(stage, &drivers);
    stage
        .verify(
            drivers.iter().all(|driver| driver.got.len() == 4) && are_same(&all(&drivers), &sent),
            [
                "Each driver received four parcels from two queues, with no duplicates.",
                "两个司机各收到两个队列的四个包裹，没有重复。",
            ],
        )
        .await?;
    stage
        .because([
            "The broker notifies the group of the change. Each consumer fetches the consumer list, sorts it and \
             computes its own queues. All use the same list and algorithm, so the results agree.",
            "Broker 通知所有成员：有人加入。每个成员取得成员列表，排序，自己算出哪些队列归自己。\
             大家用同样的列表、同样的算法，结果自然一致。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("consumerConnection -g {GROUP}")).await;
    stage.see(&format!("group show {GROUP}")).await;

    stage
        .claim(
            ["More consumers than queues", "消费者多于队列"],
            [
                "With more consumers than queues, some consumers are idle.",
                "成员比队列多时，多出来的成员收不到消息。",
            ],
        )
        .await?;
    stage
        .act([
            "Three more drivers join, making five drivers for four queues.",
            "又加入三个司机：四个队列，五个司机。",
        ])
        .await;
    for name in ["driver-3", "driver-4", "driver-5"] {
        drivers.push(Driver::join(context, name).await?);
    }
    share(&mut drivers, &queues).await?;
    let sent = send(context, &depot, &queues, &mut drivers).await?;
    work(&mut drivers).await?;
    show(stage, &drivers);
    let loads: Vec<_> = drivers.iter().map(|driver| driver.got.len()).collect();
    stage
        .verify(
            loads == [2, 2, 2, 2, 0] && are_same(&all(&drivers), &sent),
            [
                "Four drivers were assigned one queue each. driver-5 is idle.",
                "四个司机各收到一个队列的包裹，司机 5 没事可做。",
            ],
        )
        .await?;
    stage
        .because([
            "Within a group, a queue has one consumer at a time. Create at least as many queues as you will need \
             consumers. Idle ones act as standbys.",
            "一个队列同一时刻只归组内一个消费者。所以队列数至少要等于将来可能需要的消费者数。不过空闲的成员可以随时顶上。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("allocateMQ -t {TOPIC} -i 1,2,3,4,5")).await;
    stage.see("topic create own --queues 8").await;

    stage
        .claim(
            ["A consumer crashes", "消费者宕机"],
            [
                "When a consumer crashes, the others take over its queues, and its unfinished messages are redelivered.",
                "成员宕机后，其他成员接管它的队列，它没处理完的消息会重来。",
            ],
        )
        .await?;
    stage
        .act([
            "Each queue gets two parcels. driver-1 finishes one and crashes (†) during the second. The other drivers \
             rebalance.",
            "每个队列放两个包裹。司机 1 送完一个，拿着第二个时宕机。其他司机重新分配队列。",
        ])
        .await;
    let sent = send(context, &depot, &queues, &mut drivers).await?;
    let dead = drivers.remove(0);
    let delivered = dead.consumer.next(&queues[0]).await?;
    dead.consumer.done(&delivered).await?;
    let unfinished = dead.consumer.next(&queues[0]).await?;
    let last_words = [text(&delivered), text(&unfinished), "†".to_owned()];
    drop(dead);
    let before: Vec<_> = drivers.iter().map(|driver| driver.queues.clone()).collect();
    share(&mut drivers, &queues).await?;
    let moved = drivers.iter().zip(&before).filter(|(driver, before)| driver.queues != **before).count();
    work(&mut drivers).await?;
    stage.lane("driver-1", last_words.iter().map(|text| &**text));
    show(stage, &drivers);
    let is_repeated = drivers.iter().any(|driver| texts(&driver.got).contains(&text(&unfinished)));
    let is_busy = |driver: &Driver<'_>| !driver.got.is_empty();
    let delivered = [vec![delivered], all(&drivers)].concat();
    let unfinished = text(&unfinished);
    stage
        .verify(
            is_repeated && drivers.iter().all(is_busy) && are_same(&delivered, &sent),
            [
                &format!(
                    "{unfinished} was redelivered, and all eight parcels were consumed. driver-5 is now active, and \
                     {moved} drivers changed queues."
                ),
                &format!("{unfinished} 又来了一次，八个包裹全部送到。司机 5 现在有活了。{moved} 个司机换了队列。"),
            ],
        )
        .await?;
    stage
        .because([
            "Every consumer recomputes its queues. The default strategy moves more queues than necessary; \
             AllocateMessageQueueConsistentHash moves fewer.",
            "成员列表短了一个，大家重新切分。默认算法移动的队列比必要的多，\
             AllocateMessageQueueConsistentHash 移动得少一些。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("consumerConnection -g {GROUP}")).await;

    stage
        .claim(
            ["Duplicates during a rebalance", "重平衡导致重复消费"],
            [
                "If a queue is reassigned while one of its messages is being processed, two consumers receive that \
                 message.",
                "消息正在处理时队列转移，这条消息会被两个成员收到。",
            ],
        )
        .await?;
    stage
        .act([
            "driver-2 is processing the first parcel of queue 0 when driver-1 rejoins and is assigned that queue.",
            "这次没有谁宕机。司机 2 正在送两个包裹中的第一个，司机 1 回来了，并分到这个队列。",
        ])
        .await;
    let sent = send(context, &depot, &queues, &mut drivers).await?;
    let on_the_way = drivers[0].consumer.next(&queues[0]).await?;
    drivers.insert(0, Driver::join(context, "driver-1").await?);
    share(&mut drivers, &queues).await?;
    // Driver 2 delivers it, but a library does not commit for a queue that it has lost.
    drivers[1].got.push(on_the_way.clone());
    work(&mut drivers).await?;
    show(stage, &drivers);
    let twice = text(&on_the_way);
    let by: Vec<_> = drivers.iter().filter(|it| texts(&it.got).contains(&twice)).map(|it| it.name).collect();
    stage
        .verify(
            by == ["driver-1", "driver-2"] && are_same(&all(&drivers), &[sent, vec![on_the_way]].concat()),
            [
                &format!("Both drivers received {twice}. Every other parcel arrived once."),
                &format!("司机 1 和司机 2 都收到 {twice}，其他包裹只来一次。"),
            ],
        )
        .await?;
    stage
        .because([
            "The new owner starts at the committed offset, and the old owner stops committing. So any deployment can \
             cause duplicates, not only a crash: consumers must be idempotent.",
            "新的消费者从已提交的位点开始，原来的消费者不再提交位点。所以不只是宕机，每次发布都可能带来重复：消费必须幂等。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("consumerProgress -g {GROUP}")).await;
    Ok(())
}

/// Begins a round: puts two parcels into each queue.
async fn send(
    context: &Context,
    depot: &Producer,
    queues: &[Queue],
    drivers: &mut [Driver<'_>],
) -> anyhow::Result<Vec<Message>> {
    for driver in drivers {
        driver.got.clear();
    }
    let mut sent = Vec::new();
    for queue in queues {
        for _ in 0..2 {
            sent.push(depot.send(queue, "parcel", "parcel").await?);
        }
    }
    context.readable(&sent).await?;
    Ok(sent)
}

/// Has each driver find out which queues are its own.
async fn share(drivers: &mut [Driver<'_>], queues: &[Queue]) -> anyhow::Result<()> {
    let members = drivers.len();
    for driver in drivers {
        driver.queues = driver.consumer.share(members, queues).await?;
    }
    Ok(())
}

/// Has each driver take what is in its queues.
async fn work(drivers: &mut [Driver<'_>]) -> anyhow::Result<()> {
    for driver in drivers {
        for queue in &driver.queues {
            driver.got.extend(driver.consumer.take_all(queue).await?);
        }
    }
    Ok(())
}

fn show(stage: &Stage, drivers: &[Driver<'_>]) {
    for driver in drivers {
        stage.lane(driver.name, texts(&driver.got).iter().map(|text| &**text));
    }
}

fn all(drivers: &[Driver<'_>]) -> Vec<Message> {
    drivers.iter().flat_map(|driver| driver.got.iter().cloned()).collect()
}

fn text(message: &Message) -> String {
    format!("{}·{}", message.queue.queue_id, message.offset)
}

fn texts(messages: &[Message]) -> Vec<String> {
    messages.iter().map(text).collect()
}
