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
            ["A power failure", "断电"],
            [
                "With ASYNC_FLUSH, a power failure can lose messages after SEND_OK.",
                "异步刷盘时，断电会丢失已经返回 SEND_OK 的消息。",
            ],
        )
        .await?;
    stage
        .act([
            "A shop sends payment p1, which is flushed, and then p2. The lesson simulates a power failure: it stops the \
             broker, erases all unflushed data and restarts the broker.",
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
            ["The shop received SEND_OK for p2, but p2 is lost.", "商店得到了 p2 的 SEND_OK，p2 却没了。"],
        )
        .await?;
    stage
        .because([
            "By default the broker responds once the message is in the page cache, which survives a process crash but \
             not a power failure.",
            "默认情况下，消息写入页缓存后 Broker 就响应。页缓存不怕进程崩溃，但怕机器断电。",
        ])
        .await;
    stage.by_hand(Snippet::Send, &format!("topicStatus -t {TOPIC}")).await;

    stage
        .claim(
            ["SYNC_FLUSH", "同步刷盘"],
            [
                "With SYNC_FLUSH, a message that got SEND_OK survives a power failure.",
                "同步刷盘时，已返回 SEND_OK 的消息不怕断电。",
            ],
        )
        .await?;
    stage
        .act([
            "The lesson sets flushDiskType=SYNC_FLUSH. The shop sends p3, and the power fails again.",
            "设置 flushDiskType=SYNC_FLUSH。商店发送 p3，再同样断电一次。",
        ])
        .await;
    context.configure("flushDiskType=SYNC_FLUSH").await?;
    let status = shop().await?.status(&queue, "p3").await?;
    let (before, after) = power_cut(stage, context, &queue, 2).await?;
    stage
        .verify(
            status == "SEND_OK" && before == ["p1", "p3"] && after == before,
            ["p3 survived.", "p3 还在。"],
        )
        .await?;
    stage
        .because([
            "The broker responds only after the fsync. Concurrent sends share one fsync.",
            "响应要等到刷盘完成。同时等待的多条消息共用一次刷盘。",
        ])
        .await;
    stage.by_hand(Snippet::Send, "getBrokerConfig -c DefaultCluster").await;

    stage
        .claim(
            ["The producer crashes", "生产者宕机"],
            [
                "If a producer crashes after its database commit, a normal message is lost, but a transactional message \
                 is not.",
                "生产者在数据库提交后宕机，普通消息会丢，半消息不会。",
            ],
        )
        .await?;
    stage
        .act([
            "One producer records p4 in its database and crashes before sending. Another sends p5 as a half message, \
             records it and crashes too. A third answers the transaction check from the database.",
            "一家商店记下 p4，还没发送就宕机。另一家先把 p5 作为半消息发出，记账后在同一时刻宕机。\
             第三家根据账本响应回查。",
        ])
        .await;
    let mut books = vec!["p4"];
    pay_and_die(context, &queue, "p5", &mut books).await?;
    let stored = context.keys(&queue, 3).await?;
    stage.lane(stage.say(["database", "数据库"]), books.iter().copied());
    stage.lane("master", stored.iter().map(|key| &**key));
    stage
        .verify(
            stored == ["p1", "p3", "p5"] && context.half_message_keys().await?.is_empty(),
            [
                "The broker checked p5 and delivered it. It never learned of p4.",
                "Broker 回查并投递了 p5，但它始终不知道 p4 的存在。",
            ],
        )
        .await?;
    stage
        .because([
            "No broker setting can save a message that the broker never received. A half message registers it in \
             advance.",
            "Broker 没见过的消息，任何配置都救不了。半消息的作用就是事先告诉它。",
        ])
        .await;
    stage.by_hand(Snippet::Transaction, &format!("printMsg -t {TOPIC}")).await;

    stage
        .claim(
            ["The consumer crashes", "消费者宕机"],
            [
                "A consumer that returns success before finishing its work loses the message if it crashes.",
                "消费者先返回成功再处理，宕机时消息就丢了。",
            ],
        )
        .await?;
    stage
        .act([
            "ledger-1 passes p1 to another thread, returns success and crashes (†). ledger-2 crashes while processing \
             p3. ledger-3 consumes the rest.",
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
                "p3 was redelivered. p1 was not, although it was never processed.",
                "p3 又来了一次；p1 没人入账，却不会再来。",
            ],
        )
        .await?;
    stage
        .because([
            "The broker knows only the committed offset. Finish the work in the listener, then return success.",
            "Broker 只认已提交的位点。请在监听器里处理完，再返回成功。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("consumerProgress -g {GROUP}")).await;

    stage
        .claim(
            ["A disk failure", "磁盘损坏"],
            [
                "With ASYNC_MASTER, a disk failure loses messages, even with a transaction and SYNC_FLUSH.",
                "异步复制时，即使用了事务消息和同步刷盘，消息也会随磁盘一起丢失。",
            ],
        )
        .await?;
    stage
        .act([
            "A slave connects, and the lesson pauses replication to simulate a slow network. The shop commits p6, and \
             the master crashes (†).",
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
            "SYNC_FLUSH protects one copy from a power failure. It does not create a second copy.",
            "同步刷盘只保证这一份不怕断电，并不会多出第二份。",
        ])
        .await;
    stage.by_hand(Snippet::Transaction, "clusterList").await;

    stage
        .claim(
            ["All four protections", "四项措施齐备"],
            [
                "With a transaction, SYNC_FLUSH, SYNC_MASTER and success returned only after processing, a payment \
                 survives all four failures.",
                "事务消息、同步刷盘、同步复制、处理完再返回，四者齐备，消息就经得起这四种故障。",
            ],
        )
        .await?;
    stage
        .act([
            "The master restarts as SYNC_MASTER. The shop records p7 and crashes. Then the power fails, the master is \
             lost, and ledger-1 crashes on p7.",
            "Master 以 SYNC_MASTER 重启。商店记下 p7 后宕机；接着断电；Master 彻底损坏；\
             ledger-1 处理 p7 时宕机。",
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
            ["p7 reached the ledger through the slave.", "p7 经由 Slave 到达了账本。"],
        )
        .await?;
    stage
        .because([
            "Each protection covers only one failure. The cost: every send waits for the disk and a slave, and \
             duplicates are possible.",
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
    for (name, keys) in [(["before", "断电前"], &before), (["after", "断电后"], &after)] {
        stage.lane(stage.say(name), keys.iter().map(|key| &**key));
    }
    Ok((before, after))
}
