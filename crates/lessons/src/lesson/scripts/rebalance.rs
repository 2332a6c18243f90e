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
            ["Alone", "独自一人"],
            [
                "A consumer that is alone in its group gets the messages of all queues.",
                "组里只有一个消费者时，它收到所有队列的消息。",
            ],
        )
        .await?;
    stage
        .act([
            "A topic has four queues, and each gets two parcels. 3·1 is the parcel with offset 1 in queue 3. There is one \
             driver.",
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
            ["Driver 1 got all eight parcels.", "司机 1 收到全部八个包裹。"],
        )
        .await?;
    stage
        .because([
            "Queues are what a group shares, not messages. With one member there is nothing to share.",
            "组内分配的是队列，而不是单条消息。只有一个成员时，不用分。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("consumerProgress -g {GROUP}")).await;

    stage
        .claim(
            ["A second one comes", "来了第二个"],
            [
                "A new member takes over a part of the queues, and each message still goes to one member.",
                "新成员接管一部分队列，每条消息仍然只给一个成员。",
            ],
        )
        .await?;
    stage
        .act([
            "Driver 2 joins the group. Then each queue gets two more parcels.",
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
                "Each driver got four parcels, those of two queues. None came twice.",
                "两个司机各收到两个队列的四个包裹，没有重复。",
            ],
        )
        .await?;
    stage
        .because([
            "The server tells all members that somebody has come. Each asks for the list of members, sorts it, and works out \
             which queues are its own. As all do the same with the same list, they agree.",
            "服务器通知所有成员：有人加入。每个成员取得成员列表，排序，自己算出哪些队列归自己。\
             大家用同样的列表、同样的算法，结果自然一致。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("consumerConnection -g {GROUP}")).await;
    stage.see(&format!("rmq-lite group show {GROUP} --name demo")).await;

    stage
        .claim(
            ["More members than queues", "成员多于队列"],
            [
                "With more members than queues, some members get nothing.",
                "成员比队列多时，多出来的成员收不到消息。",
            ],
        )
        .await?;
    stage
        .act([
            "Three more drivers join, so that there are five for four queues.",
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
                "Four drivers got the parcels of one queue each. Driver 5 has nothing to do.",
                "四个司机各收到一个队列的包裹，司机 5 没事可做。",
            ],
        )
        .await?;
    stage
        .because([
            "A queue has one consumer of a group at a time. So a topic needs at least as many queues as you will ever want \
             consumers. Who waits is ready to step in, though.",
            "一个队列同一时刻只归组内一个消费者。所以队列数至少要等于将来可能需要的消费者数。不过空闲的成员可以随时顶上。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("allocateMQ -t {TOPIC} -i 1,2,3,4,5")).await;
    stage.see("rmq-lite topic create own --queues 8 --name demo").await;

    stage
        .claim(
            ["A member dies", "成员宕机"],
            [
                "When a member dies, the others take over its queues, and what it had not finished comes again.",
                "成员宕机后，其他成员接管它的队列，它没处理完的消息会重来。",
            ],
        )
        .await?;
    stage
        .act([
            "Each queue gets two parcels. Driver 1 delivers one and dies with the second in its hands. Then the others share \
             the queues anew.",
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
                    "{unfinished} came again, and all eight parcels are delivered. Driver 5 has work now. {moved} drivers \
                     have other queues than before."
                ),
                &format!("{unfinished} 又来了一次，八个包裹全部送到。司机 5 现在有活了。{moved} 个司机换了队列。"),
            ],
        )
        .await?;
    stage
        .because([
            "The list of members is one shorter, and everybody cuts it anew. By default that moves more queues than it must; \
             AllocateMessageQueueConsistentHash moves fewer.",
            "成员列表短了一个，大家重新切分。默认算法移动的队列比必要的多，\
             AllocateMessageQueueConsistentHash 移动得少一些。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("consumerConnection -g {GROUP}")).await;

    stage
        .claim(
            ["A queue moves at a bad moment", "队列在不巧的时候转移"],
            [
                "If a queue moves while one of its messages is being handled, two members get that message.",
                "消息正在处理时队列转移，这条消息会被两个成员收到。",
            ],
        )
        .await?;
    stage
        .act([
            "Nobody dies this time. Driver 2 is on its way with the first of two parcels when driver 1 comes back and gets \
             the queue.",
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
                &format!("Drivers 1 and 2 both got {twice}. All others came once."),
                &format!("司机 1 和司机 2 都收到 {twice}，其他包裹只来一次。"),
            ],
        )
        .await?;
    stage
        .because([
            "The new owner begins at the committed offset, and whoever has lost a queue commits no more for it. So repeats \
             come with every deployment, not only with crashes: handling a message twice must do no harm.",
            "新主人从已提交的位点开始，而失去队列的成员不再为它提交位点。所以不只是宕机，每次发布都可能带来重复：消费必须幂等。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("consumerProgress -g {GROUP}")).await;
    stage.see("rmq-lite demo ordered").await;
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
