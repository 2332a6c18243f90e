//! Lesson `zero-loss`: a payment on its way from a shop's database to a ledger, lost at each link of the chain and then not.
//!
//! No program can cut the power, so [`power_cut`] does to the files the worst that a cut may do: it wipes what the store had
//! not flushed. The start that follows is the real recovery.

use anyhow::Context as _;

use super::ha::{LONG_TIMEOUTS, show};
use super::{Snippet, Stage};
use crate::clients::{Consumer, Context, Decision, Producer};
use rmq_lite_client::Queue;
use rmq_lite_system::faults::{Fault, FaultPoint};
use rmq_lite_system::lifecycle::spawn_blocking;

const TOPIC: &str = "payments";
const GROUP: &str = "ledger";
const SHOPS: &str = "shops";

pub(super) async fn teach(stage: &mut Stage, context: &Context) -> anyhow::Result<()> {
    let slave = &context.at(context.host.addresses().slave.as_deref().context("the server has no slave")?);
    let (queue, copy) = (context.topic(TOPIC, 1).await?.remove(0), slave.queue(TOPIC, 0));
    let shop = async || Producer::join(context, "shop", SHOPS).await;
    context.control_replication("stop", "slave").await?;
    context.configure(LONG_TIMEOUTS).await?;

    stage
        .claim(
            ["The power fails", "断电"],
            [
                "With ASYNC_FLUSH a power cut loses messages that were answered SEND_OK.",
                "异步刷盘时，断电会丢失已经返回 SEND_OK 的消息。",
            ],
        )
        .await?;
    stage
        .act([
            "A shop sends the payment p1, which reaches the disk, and then p2. We play a power cut: the broker stops, all \
             that it had not flushed is wiped, and it starts again.",
            "商店发送付款 p1，它已落盘；接着发送 p2。然后模拟断电：Broker 停止，抹掉尚未刷盘的内容，再启动。",
        ])
        .await;
    let producer = shop().await?;
    producer.send(&queue, "p1", "p1").await?;
    let master = context.host.master()?;
    spawn_blocking(move || master.flush()).await??;
    // The cut is to come before the next flush, however busy the machine is.
    context.host.faults().order(Fault::at(FaultPoint::Flush));
    let status = producer.status(&queue, "p2").await?;
    let (before, after) = power_cut(stage, context, &queue, 2).await?;
    stage
        .verify(
            status == "SEND_OK" && before == ["p1", "p2"] && after == ["p1"],
            ["The shop was told SEND_OK for p2, and p2 is gone.", "商店得到了 p2 的 SEND_OK，p2 却没了。"],
        )
        .await?;
    stage
        .because([
            "By default the broker answers when the message is in the page cache. That outlives the process, but not the \
             machine.",
            "默认情况下，消息写入页缓存后 Broker 就应答。页缓存不怕进程崩溃，但怕机器断电。",
        ])
        .await;
    stage.by_hand(Snippet::Send, &format!("topicStatus -t {TOPIC}")).await;

    stage
        .claim(
            ["SYNC_FLUSH", "同步刷盘"],
            [
                "With SYNC_FLUSH a message that was answered SEND_OK outlives a power cut.",
                "同步刷盘时，已返回 SEND_OK 的消息不怕断电。",
            ],
        )
        .await?;
    stage
        .act([
            "We set flushDiskType=SYNC_FLUSH. The shop sends p3, and the power fails in the same way.",
            "设置 flushDiskType=SYNC_FLUSH。商店发送 p3，再同样断电一次。",
        ])
        .await;
    context.configure("flushDiskType=SYNC_FLUSH").await?;
    let status = shop().await?.status(&queue, "p3").await?;
    let (before, after) = power_cut(stage, context, &queue, 2).await?;
    stage
        .verify(
            status == "SEND_OK" && before == ["p1", "p3"] && after == before,
            ["p3 is still there.", "p3 还在。"],
        )
        .await?;
    stage
        .because([
            "The answer waits for the disk. Sends that wait together share one flush.",
            "应答要等到刷盘完成。同时等待的多条消息共用一次刷盘。",
        ])
        .await;
    stage.by_hand(Snippet::Send, "getBrokerConfig -c DefaultCluster").await;

    stage
        .claim(
            ["The producer dies", "生产者宕机"],
            [
                "A producer that dies after its database commit loses a plain message, but not a half message.",
                "生产者在数据库提交后宕机，普通消息会丢，半消息不会。",
            ],
        )
        .await?;
    stage
        .act([
            "One shop books p4 and dies before it can send. Another sends p5 as a half message, books it, and dies at the \
             same point. A third answers the server from the books.",
            "一家商店记下 p4，还没发送就宕机。另一家先把 p5 作为半消息发出，记账后在同一时刻宕机。\
             第三家根据账本应答回查。",
        ])
        .await;
    let mut books = vec!["p4"];
    pay_and_die(context, &queue, "p5", &mut books).await?;
    let stored = context.keys(&queue, 3).await?;
    stage.lane(stage.say(["booked", "已记账"]), books.iter().copied());
    stage.lane("master", stored.iter().map(|key| &**key));
    stage
        .verify(
            stored == ["p1", "p3", "p5"] && context.half_message_keys().await?.is_empty(),
            [
                "The server asked about p5, which has arrived. It will never ask about p4.",
                "服务器回查了 p5，p5 已送达；而 p4 永远不会有人问起。",
            ],
        )
        .await?;
    stage
        .because([
            "No setting of the broker saves a message that it has never seen. A half message tells it beforehand.",
            "Broker 没见过的消息，任何配置都救不了。半消息的作用就是事先告诉它。",
        ])
        .await;
    stage.by_hand(Snippet::Transaction, &format!("printMsg -t {TOPIC}")).await;

    stage
        .claim(
            ["The consumer dies", "消费者宕机"],
            [
                "A consumer that answers before its work is done loses the message when it dies.",
                "消费者先返回成功再处理，宕机时消息就丢了。",
            ],
        )
        .await?;
    stage
        .act([
            "One consumer hands p1 to another thread, answers that it has succeeded, and dies. The next dies over p3 \
             without having answered. A third takes what is left.",
            "第一个消费者把 p1 交给别的线程，返回成功后宕机。第二个处理 p3 时宕机，尚未返回。第三个取走剩下的。",
        ])
        .await;
    for (name, answers_first) in [("ledger-1", true), ("ledger-2", false)] {
        let ledger = Consumer::join(context, name, GROUP, TOPIC).await?;
        let payment = ledger.next(&queue).await?;
        if answers_first {
            ledger.done(&payment).await?;
        }
        stage.lane(name, [&*payment.key, "†"]);
    }
    let left = Consumer::join(context, "ledger-3", GROUP, TOPIC).await?.take_all(&queue).await?;
    stage.lane("ledger-3", left.iter().map(|it| &*it.key));
    stage
        .verify(
            left.iter().map(|it| &it.key).eq(["p3", "p5"]),
            [
                "p3 came again. p1 did not, although nobody has entered it.",
                "p3 又来了一次；p1 没人入账，却不会再来。",
            ],
        )
        .await?;
    stage
        .because([
            "The server knows only the committed offset. Do the work in the listener, and answer afterwards.",
            "服务器只认已提交的位点。请在监听器里处理完，再返回成功。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("consumerProgress -g {GROUP}")).await;

    stage
        .claim(
            ["The disk dies", "磁盘损坏"],
            [
                "With an ASYNC_MASTER a message is lost with its disk, in spite of a transaction and SYNC_FLUSH.",
                "异步复制时，即使用了事务消息和同步刷盘，消息也会随磁盘一起丢失。",
            ],
        )
        .await?;
    stage
        .act([
            "A slave joins, and we hold replication back, as a slow network does. The shop commits p6, and the master is \
             gone.",
            "加入一个 Slave，然后暂停复制，模拟缓慢的网络。商店提交 p6，随后 Master 宕机。",
        ])
        .await;
    context.reconnect_slave().await?;
    // By then the slave knows the topic, too.
    context.keys(&copy, 3).await?;
    context.control_replication("paused", true).await?;
    let producer = shop().await?;
    producer.decide(&producer.send_half(&queue, "p6", "p6").await?, Decision::Commit).await?;
    let here = context.keys(&queue, 4).await?;
    // For its next start.
    context.configure("brokerRole=SYNC_MASTER").await?;
    context.kill_master().await?;
    let there = context.keys(&copy, 3).await?;
    show(stage, &here, false, &there);
    stage
        .verify(
            here[3] == "p6" && there == here[..3],
            ["The only copy of p6 is on the master's disk.", "p6 唯一的一份在 Master 的磁盘上。"],
        )
        .await?;
    stage
        .because([
            "SYNC_FLUSH makes one copy safe from a power cut. It makes no second one.",
            "同步刷盘只保证这一份不怕断电，并不会多出第二份。",
        ])
        .await;
    stage.by_hand(Snippet::Transaction, "clusterList").await;

    stage
        .claim(
            ["The whole chain", "完整的链条"],
            [
                "With a transaction, SYNC_FLUSH, SYNC_MASTER and a late answer, a payment outlives all four failures.",
                "事务消息、同步刷盘、同步复制、处理完再返回，四者齐备，消息就经得起这四种故障。",
            ],
        )
        .await?;
    stage
        .act([
            "The master's disk could be saved, and it is back as a SYNC_MASTER. The shop dies after booking p7. Then the \
             power fails, the master is gone for good, and the first consumer dies over p7.",
            "Master 的磁盘救了回来，它以 SYNC_MASTER 重启。商店记下 p7 后宕机；接着断电；Master 彻底损坏；\
             第一个消费者处理 p7 时宕机。",
        ])
        .await;
    context.control_replication("start", "master").await?;
    context.reconnect_slave().await?;
    pay_and_die(context, &queue, "p7", &mut books).await?;
    // A commit does not wait for the slave, which until then has only the half message.
    context.in_sync().await?;
    let (_, here) = power_cut(stage, context, &queue, 5).await?;
    context.kill_master().await?;
    let there = context.keys(&copy, 5).await?;
    stage.gap();
    show(stage, &here, false, &there);
    // The group is done with all before p7.
    slave.cluster.commit(&copy, GROUP, 4).await?;
    let unfinished = Consumer::join(slave, "ledger-1", GROUP, TOPIC).await?.next(&copy).await?;
    let again = Consumer::join(slave, "ledger-2", GROUP, TOPIC).await?.next(&copy).await?;
    stage.lane("ledger-1", [&*unfinished.key, "†"]);
    stage.lane("ledger-2", [&*again.key]);
    stage
        .verify(
            here == there && unfinished.key == "p7" && again.key == "p7",
            ["p7 has reached the ledger, by way of the slave.", "p7 经由 Slave 到达了账本。"],
        )
        .await?;
    stage
        .because([
            "Each link covers one failure and none of the others. The price: every send waits for a disk and a slave, and \
             a message may come twice.",
            "每个环节只防一种故障，不能互相替代。代价是每次发送都要等磁盘和 Slave，而且消息可能重复。",
        ])
        .await;
    stage.by_hand(Snippet::Check, &format!("topicRoute -t {TOPIC}")).await;
    Ok(())
}

/// Has a shop send a half message, book the payment and die; another one answers the transaction check from the books.
async fn pay_and_die(
    context: &Context,
    queue: &Queue,
    key: &'static str,
    books: &mut Vec<&str>,
) -> anyhow::Result<()> {
    // No transaction check may go to the shop that is about to die.
    context.control_clock("freeze", true).await?;
    Producer::join(context, "shop-1", SHOPS).await?.send_half(queue, key, key).await?;
    books.push(key);
    let mut other = Producer::join(context, "shop-2", SHOPS).await?;
    context.wait_for_single_producer(SHOPS).await?;
    let answering = async {
        let half = other.next_check().await?;
        other
            .decide(&half, if books.contains(&&*half.key) { Decision::Commit } else { Decision::Rollback })
            .await
    };
    tokio::try_join!(answering, context.control_clock("advance_to_next", "check"))?;
    context.control_clock("freeze", false).await
}

/// Starts the master again with no more than it has flushed when a queue has so many messages. Draws and returns the keys in
/// that queue before and after.
async fn power_cut(
    stage: &Stage,
    context: &Context,
    queue: &Queue,
    messages: usize,
) -> anyhow::Result<(Vec<String>, Vec<String>)> {
    let before = context.keys(queue, messages).await?;
    let wipe_unflushed = context.host.master()?.prepare_power_cut();
    context.host.faults().clear();
    context.control_replication("stop", "master").await?;
    wipe_unflushed()?;
    context.control_replication("start", "master").await?;
    let after = context.keys(queue, 0).await?;
    for (name, keys) in [(["before cut", "断电前"], &before), (["after cut", "断电后"], &after)] {
        stage.lane(stage.say(name), keys.iter().map(|key| &**key));
    }
    Ok((before, after))
}
