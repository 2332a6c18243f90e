//! Lesson `broadcast`: what it means that every member of a group gets every message.

use super::{Snippet, Stage};
use crate::clients::{Consumer, Context, Message, Producer, are_same};
use rmq_lite_client::Queue;
use rmq_lite_protocol::name::retry_topic;

const TOPIC: &str = "prices";
/// The group of which every member gets every message.
const CACHES: &str = "caches";
/// The group whose members share the messages.
const PRINTERS: &str = "printers";

/// A member of the broadcast group.
struct Cache<'a> {
    name: &'static str,
    consumer: Consumer<'a>,
    /// Offset of the next message in each queue. Libraries keep these in a file.
    offsets: Vec<i64>,
    /// What it got since somebody looked.
    got: Vec<Message>,
}

impl<'a> Cache<'a> {
    async fn start(context: &'a Context, name: &'static str, offsets: Vec<i64>) -> anyhow::Result<Self> {
        let consumer = Consumer::join_broadcast(context, name, CACHES, TOPIC).await?;
        Ok(Self { name, consumer, offsets, got: Vec::new() })
    }

    /// Reads what there is in these queues, which are the first ones of the topic.
    async fn read(&mut self, queues: &[Queue]) -> anyhow::Result<()> {
        for (queue, offset) in queues.iter().zip(&mut self.offsets) {
            while let Some(message) = self.consumer.poll_from(queue, *offset).await? {
                *offset = message.offset + 1;
                self.got.push(message);
            }
        }
        Ok(())
    }
}

pub(super) async fn teach(stage: &mut Stage, context: &Context) -> anyhow::Result<()> {
    stage.caption = text;
    let queues = context.topic(TOPIC, 2).await?;
    let shop = Producer::join(context, "shop", "shops").await?;
    let mut caches = Vec::new();
    for name in ["cache-1", "cache-2", "cache-3"] {
        caches.push(Cache::start(context, name, vec![0; queues.len()]).await?);
    }
    let mut printers = Vec::new();
    for name in ["printer-1", "printer-2"] {
        printers.push((name, Consumer::join(context, name, PRINTERS, TOPIC).await?));
    }

    stage
        .claim(
            ["Broadcasting and clustering", "广播与集群"],
            [
                "In broadcasting mode every consumer in a group receives every message. In clustering mode the \
                 consumers share the messages.",
                "广播模式下，组里每个成员都收到每条消息；集群模式下，成员分摊消息。",
            ],
        )
        .await?;
    stage
        .act([
            "A shop sends four prices to two queues. Three caches need every price, so their group uses \
             MessageModel.BROADCASTING. Two printers share the work of printing labels, so their group uses clustering.",
            "商店把四个价格发往两个队列。三个缓存都要知道所有价格，组成 MessageModel.BROADCASTING 的组；\
             两台打印机为每个价格只打一张标签，组成普通的组。",
        ])
        .await;
    let sent = send(context, &shop, &queues, &[("tea", 3), ("rice", 5), ("salt", 1), ("milk", 2)]).await?;
    let mut labels = Vec::new();
    for (_, printer) in &mut printers {
        let mut printed = Vec::new();
        for queue in printer.share(2, &queues).await? {
            printed.extend(printer.take_all(&queue).await?);
        }
        labels.push(printed);
    }
    for cache in &mut caches {
        cache.read(&queues).await?;
    }
    show(stage, &caches);
    stage.gap();
    for ((name, _), printed) in printers.iter().zip(&labels) {
        stage.lane(name, texts(printed).iter().map(|text| &**text));
    }
    stage
        .verify(
            caches.iter().all(|cache| are_same(&cache.got, &sent))
                && labels.iter().all(|printed| printed.len() == 2)
                && are_same(&labels.concat(), &sent),
            [
                "Each cache received all four prices. Each printer received two, with no duplicates.",
                "每个缓存都收到全部四个价格；两台打印机各收到两个，没有重复。",
            ],
        )
        .await?;
    stage
        .because([
            "A broadcasting consumer reads all queues. Adding consumers adds copies; it does not reduce the load on \
             each.",
            "广播组的成员各自读取所有队列，与其他成员无关。成员越多，副本越多，每个成员的工作并不减少。",
        ])
        .await;
    stage.by_hand(Snippet::Broadcast, &format!("consumerConnection -g {CACHES}")).await;

    stage
        .claim(
            ["Local offsets", "本地位点"],
            [
                "A broadcasting consumer stores its own offsets; the broker has none.",
                "广播组的成员自己记录消费到哪里，Broker 不知道。",
            ],
        )
        .await?;
    stage
        .act([
            "Each queue gets one more price. cache-1 reads both queues, cache-2 only the first, cache-3 neither. The \
             lesson queries both groups' offsets on the broker, then all caches catch up.",
            "又来两个价格，每个队列一个。缓存 1 读两个队列，缓存 2 只读第一个，缓存 3 都没读。\
             向 Broker 查询两个组的位点，然后三个缓存继续读。",
        ])
        .await;
    forget(&mut caches);
    let sent = send(context, &shop, &queues, &[("soap", 4), ("figs", 6)]).await?;
    caches[0].read(&queues).await?;
    caches[1].read(&queues[..1]).await?;
    let so_far: Vec<_> = caches.iter().map(|cache| cache.got.len()).collect();
    let (mut of_caches, mut of_printers) = (Vec::new(), Vec::new());
    for queue in &queues {
        of_caches.extend(context.cluster.committed(queue, CACHES).await?);
        of_printers.extend(context.cluster.committed(queue, PRINTERS).await?);
    }
    for cache in &mut caches {
        cache.read(&queues).await?;
    }
    show(stage, &caches);
    stage
        .verify(
            so_far == [2, 1, 0]
                && of_caches.is_empty()
                && of_printers == [2, 2]
                && caches.iter().all(|cache| are_same(&cache.got, &sent)),
            [
                "The broker has offsets for the printers but not for the caches. Still, each cache resumed correctly: \
                 no gaps, no duplicates.",
                "Broker 有打印机组的位点，没有缓存组的。但每个缓存都从自己的位置继续，不缺也不重。",
            ],
        )
        .await?;
    stage
        .because([
            "One offset per group and queue cannot track three consumers. Clients keep these offsets on local disk \
             (Java: ~/.rocketmq_offsets), so consumerProgress cannot show their lag.",
            "每个组在每个队列上只有一个位点，表示不了三个成员的进度。所以客户端把位点存在本机磁盘上\
             （Java 在 ~/.rocketmq_offsets），用 consumerProgress 看不出谁落后。",
        ])
        .await;
    stage.by_hand(Snippet::Broadcast, &format!("consumerProgress -g {PRINTERS}")).await;
    stage.see(&format!("offset show {PRINTERS}")).await;

    stage
        .claim(
            ["A message fails", "消费失败"],
            [
                "A failed message is retried in clustering mode, but not in broadcasting mode.",
                "消费失败的消息，集群模式下会重来，广播模式下不会。",
            ],
        )
        .await?;
    stage
        .act([
            "The price of tea changes. printer-1 and cache-2 both fail (✗) and return RECONSUME_LATER. Then the clock \
             advances by an hour.",
            "茶的价格变了。打印机 1 缺纸，缓存 2 内存不足，都返回 RECONSUME_LATER。然后把时钟快进一小时。",
        ])
        .await;
    forget(&mut caches);
    let printer = &printers[0].1;
    for queue in &queues {
        printer.take_all(queue).await?;
    }
    let tea = send(context, &shop, &queues, &[("tea", 4)]).await?;
    let failed = printer.next(&queues[0]).await?;
    printer.send_back(&failed).await?;
    printer.done(&failed).await?;
    // The library only notes the failure in its log, and goes on behind the message.
    for cache in &mut caches {
        cache.read(&queues).await?;
    }
    let dropped = std::mem::take(&mut caches[1].got);
    context.control_clock("advance", "1h").await?;
    let again = printer.next(&context.queue(&retry_topic(PRINTERS), 0)).await?;
    printer.done(&again).await?;
    caches[1].read(&queues).await?;
    for (name, got) in [("printer-1", vec![&failed, &again]), ("cache-2", dropped.iter().collect())] {
        let tries = got.into_iter().map(text).zip(["·✗", ""]);
        let tries: Vec<_> = tries.map(|(text, mark)| text + mark).collect();
        stage.lane(name, tries.iter().map(|text| &**text));
    }
    stage
        .verify(
            are_same(&dropped, &tea)
                && text(&failed) == text(&again)
                && again.reconsume_times == 1
                && caches[1].got.is_empty(),
            [
                "The printer received the price again. The cache did not, and still has the old price.",
                "打印机又收到一次这个价格；缓存没有再收到，里面还是旧价格。",
            ],
        )
        .await?;
    stage
        .because([
            "A retry goes through the group's retry topic to any one consumer, often not the one that failed. So \
             broadcasting clients do not send messages back. Retry in your listener before you return.",
            "重试是把副本放进该组的重试 Topic，由任意一个成员取走。对广播组来说，取走的多半不是失败的那个，\
             所以客户端不会退回消息：请在返回之前自己重试。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("topicStatus -t %RETRY%{PRINTERS}")).await;

    stage
        .claim(
            ["A consumer restarts", "消费者重启"],
            [
                "After a restart, a broadcasting consumer receives the messages it missed only if it still has its \
                 offsets.",
                "广播组的成员回来后，只有位点还在，才能补上错过的消息。",
            ],
        )
        .await?;
    stage
        .act([
            "cache-2 and cache-3 stop, and two prices change. cache-2 restarts with its offset file, cache-3 in a new \
             container without it. Then one more price changes.",
            "缓存 2 和 3 停止，其间两个价格变了。然后两者重启：缓存 2 的位点文件还在；缓存 3 换了新容器，文件没了。\
             之后又有一个价格变了。",
        ])
        .await;
    forget(&mut caches);
    let saved_offsets = caches[1].offsets.clone();
    caches.truncate(1);
    let missed = send(context, &shop, &queues, &[("rice", 6), ("salt", 2)]).await?;
    let mut ends = Vec::new();
    for queue in &queues {
        ends.push(context.cluster.bounds(queue).await?.1);
    }
    caches.push(Cache::start(context, "cache-2", saved_offsets).await?);
    // By default (CONSUME_FROM_LAST_OFFSET) the library begins at the end.
    caches.push(Cache::start(context, "cache-3", ends).await?);
    let later = send(context, &shop, &queues, &[("milk", 3)]).await?;
    for cache in &mut caches {
        cache.read(&queues).await?;
    }
    show(stage, &caches);
    let all = [missed, later.clone()].concat();
    stage
        .verify(
            caches[..2].iter().all(|cache| are_same(&cache.got, &all)) && are_same(&caches[2].got, &later),
            [
                "cache-2 received all three prices, like cache-1, which kept running. cache-3 received only the last \
                 one.",
                "缓存 2 收到全部三个价格，与一直在线的缓存 1 相同；缓存 3 只收到最后一个。",
            ],
        )
        .await?;
    stage
        .because([
            "No other consumer takes over, and the broker does not track the progress. Load the full state at startup, \
             for example from a database, and use messages only for changes.",
            "没有谁替广播组的成员消费，也没有谁替它记录。所以不要只靠消息：启动时先全量加载（例如从数据库），\
             之后再用消息获知变化。",
        ])
        .await;
    stage.by_hand(Snippet::Broadcast, &format!("consumerConnection -g {CACHES}")).await;
    stage.see("client list").await;

    stage
        .claim(
            ["One group per consumer", "每个消费者一个组"],
            [
                "A consumer with its own group receives every message, and the broker tracks its progress.",
                "自成一组的成员能收到每条消息，而且 Broker 会记住它的进度。",
            ],
        )
        .await?;
    stage
        .act([
            "Two tills each have their own clustering group and have read all prices. Both stop, two prices change, and \
             both restart with no local files.",
            "两台收银机各自是一个普通的组，已读完此前所有价格。两者停止，其间两个价格变了，然后不带任何文件重启。",
        ])
        .await;
    let run = async |name| {
        let till = Consumer::join(context, name, name, TOPIC).await?;
        anyhow::Ok([till.take_all(&queues[0]).await?, till.take_all(&queues[1]).await?].concat())
    };
    let before = [run("till-1").await?, run("till-2").await?];
    // The drawing begins here.
    context.trace.take_moves();
    let missed = send(context, &shop, &queues, &[("figs", 7), ("soap", 5)]).await?;
    let after = [run("till-1").await?, run("till-2").await?];
    stage
        .verify(
            are_same(&before[0], &before[1]) && after.iter().all(|got| are_same(got, &missed)),
            [
                "Each till received exactly the two prices that it had missed.",
                "每台收银机恰好收到自己错过的两个价格。",
            ],
        )
        .await?;
    stage
        .because([
            "Every group receives every message and has its own offsets and retries on the broker. gRPC clients can \
             broadcast only this way. Each consumer needs a stable group name.",
            "每个组都收到每条消息，位点和重试都在 Broker 上。gRPC 客户端只能这样实现广播。\
             每个成员需要一个固定不变的名字。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, "consumerProgress -g till-1").await;
    Ok(())
}

/// Sends prices to the queues in turn.
async fn send(
    context: &Context,
    shop: &Producer,
    queues: &[Queue],
    prices: &[(&str, i32)],
) -> anyhow::Result<Vec<Message>> {
    let mut sent = Vec::new();
    for ((thing, price), queue) in prices.iter().zip(queues.iter().cycle()) {
        sent.push(shop.send(queue, thing, &price.to_string()).await?);
    }
    context.readable(&sent).await?;
    Ok(sent)
}

fn forget(caches: &mut [Cache<'_>]) {
    for cache in caches {
        cache.got.clear();
    }
}

fn show(stage: &Stage, caches: &[Cache<'_>]) {
    for cache in caches {
        stage.lane(cache.name, texts(&cache.got).iter().map(|text| &**text));
    }
}

fn text(message: &Message) -> String {
    format!("{}·{}", message.key, message.body)
}

fn texts(messages: &[Message]) -> Vec<String> {
    messages.iter().map(text).collect()
}
