//! Lesson `ha`: what a slave is good for when its master is gone, and what `SEND_OK` promises with either kind of master.

use anyhow::Context as _;

use super::{Snippet, Stage};
use crate::clients::{Consumer, Context, Producer};

const TOPIC: &str = "tickets";
const GROUP: &str = "gates";

pub(super) async fn teach(stage: &mut Stage, context: &Context) -> anyhow::Result<()> {
    let slave = &context.at(context.host.addresses().slave.as_deref().context("the server has no slave")?);
    let (queue, copy) = (context.topic(TOPIC, 1).await?.remove(0), slave.queue(TOPIC, 0));
    let office = async |broker| Producer::join(broker, "office", "offices").await;
    context.reconnect_slave().await?;

    stage
        .claim(
            ["A replica", "一份副本"],
            ["A slave has its master's messages, in the same order.", "Slave 拥有 Master 的消息，顺序相同。"],
        )
        .await?;
    stage
        .act([
            "A ticket office sends three tickets to the master. The lesson reads the queue on both brokers.",
            "售票处向 Master 发送三张票，然后分别在两个 Broker 上读这个队列。",
        ])
        .await;
    let producer = office(context).await?;
    for key in ["t1", "t2", "t3"] {
        producer.send(&queue, key, key).await?;
    }
    let (here, there) = (context.keys(&queue, 3).await?, context.keys(&copy, 3).await?);
    show(stage, &here, true, &there);
    stage
        .verify(
            here == ["t1", "t2", "t3"] && there == here,
            ["Both have t1, t2 and t3.", "两边都有 t1、t2、t3。"],
        )
        .await?;
    stage
        .because([
            "The slave reports its max commit log offset, and the master streams the bytes from there. The slave builds \
             its consume queues from them.",
            "Slave 报告自己的 CommitLog 写到了哪里，Master 从那里起发送字节，Slave 再据此建立自己的队列。",
        ])
        .await;
    stage.by_hand(Snippet::Send, "clusterList").await;

    stage
        .claim(
            ["The master crashes", "Master 宕机"],
            [
                "While the master is down, consumers continue from the slave.",
                "Master 宕机后，消费者从 Slave 继续读。",
            ],
        )
        .await?;
    stage
        .act([
            "A gate reads t1 from the master. The master is then killed (†), and the gate pulls the next offset from \
             the slave.",
            "闸机从 Master 读到 t1。随后 Master 宕机，闸机向 Slave 要下一个位点的消息。",
        ])
        .await;
    let first = Consumer::join(context, "gate", GROUP, TOPIC).await?.next(&queue).await?;
    context.kill_master().await?;
    let is_gone = context.cluster.bounds(&queue).await.is_err();
    let gate = Consumer::join(slave, "gate", GROUP, TOPIC).await?;
    gate.done(&first).await?;
    let read: Vec<_> = [first].into_iter().chain(gate.take_all(&copy).await?).map(|it| it.key).collect();
    show(stage, &here, false, &there);
    stage.lane("gate", read.iter().map(|key| &**key));
    stage
        .verify(
            is_gone && read == here,
            [
                "The master is unreachable. The gate received t2 and t3 from the slave.",
                "Master 没有响应，闸机从 Slave 读到了 t2 和 t3。",
            ],
        )
        .await?;
    stage
        .because([
            "The route lists both brokers, and offsets are identical on both. Clients switch automatically at their \
             next route update, within 30 s.",
            "路由里列有两个 Broker，同一位点在两边含义相同。客户端下次更新路由时（30 秒内）会自动切换。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("topicRoute -t {TOPIC}")).await;

    stage
        .claim(
            ["No automatic failover", "不会自动切换"],
            ["A slave rejects sends and does not become master.", "Slave 不接收消息，也不会变成 Master。"],
        )
        .await?;
    stage
        .act([
            "The office looks up the master at the NameServer, then tries to send to the slave.",
            "售票处向 NameServer 查询 Master，再试着发给 Slave。",
        ])
        .await;
    let masters = context.cluster.all_masters().await?;
    let status = office(slave).await?.status(&copy, "t4").await?;
    let there = context.keys(&copy, 3).await?;
    show(stage, &here, false, &there);
    stage
        .verify(
            masters.is_empty() && status != "SEND_OK" && there == here,
            [
                &format!("No master is registered, and the slave responds {status}."),
                &format!("没有 Master，Slave 的响应是 {status}。"),
            ],
        )
        .await?;
    stage
        .because([
            "A slave cannot tell a dead master from an unreachable one, and two masters would write conflicting logs. \
             To keep sending you need a second master-slave pair, or leader election.",
            "Slave 分不清 Master 是宕机还是暂时连不上，而两个 Master 会写出两份不同的日志。要想继续发送，\
             需要另一组主从，或者选举。",
        ])
        .await;
    stage.by_hand(Snippet::Send, "clusterList").await;

    stage
        .claim(
            ["ASYNC_MASTER", "异步复制"],
            [
                "An ASYNC_MASTER returns SEND_OK before its slave has the message.",
                "ASYNC_MASTER 返回 SEND_OK 时，Slave 未必有这条消息。",
            ],
        )
        .await?;
    stage
        .act([
            "The master restarts, and the lesson pauses replication to simulate a slow network. The office sends t4, \
             and the master crashes again.",
            "Master 恢复。暂停复制，模拟缓慢的网络。售票处发送 t4，Master 再次宕机。",
        ])
        .await;
    context.control_replication("start", "master").await?;
    context.reconnect_slave().await?;
    context.control_replication("paused", true).await?;
    let status = office(context).await?.status(&queue, "t4").await?;
    let here = context.keys(&queue, 4).await?;
    // For its next start.
    context.configure("brokerRole=SYNC_MASTER").await?;
    context.kill_master().await?;
    let there = context.keys(&copy, 3).await?;
    show(stage, &here, false, &there);
    stage
        .verify(
            status == "SEND_OK" && there == here[..3],
            [
                "The office received SEND_OK, but no consumer can read t4.",
                "售票处得到了 SEND_OK，却没有人读得到 t4。",
            ],
        )
        .await?;
    stage
        .because([
            "The master responds first and replicates later. The message is available again when the master returns, or \
             lost if its disk is.",
            "Master 先响应，后复制。这条消息要等 Master 恢复才回来；如果磁盘坏了，就永远丢了。",
        ])
        .await;
    stage.by_hand(Snippet::Send, &format!("topicRoute -t {TOPIC}")).await;

    stage
        .claim(
            ["SYNC_MASTER", "同步复制"],
            [
                "A SYNC_MASTER does not return SEND_OK while its slave is slow or down.",
                "Slave 缓慢或不在时，SYNC_MASTER 不会返回 SEND_OK。",
            ],
        )
        .await?;
    stage
        .act([
            "The master restarts with brokerRole=SYNC_MASTER. The office sends t5 while replication is paused, and t6 \
             after the slave has stopped.",
            "Master 以 brokerRole=SYNC_MASTER 重启。售票处在复制暂停时发送 t5，在 Slave 停止后发送 t6。",
        ])
        .await;
    context.control_replication("start", "master").await?;
    context.reconnect_slave().await?;
    context.configure("slaveTimeout=200").await?;
    context.control_replication("paused", true).await?;
    let producer = office(context).await?;
    let slow = producer.status(&queue, "t5").await?;
    let there = context.keys(&copy, 4).await?;
    context.stop_slave().await?;
    let away = producer.status(&queue, "t6").await?;
    let here = context.keys(&queue, 6).await?;
    show(stage, &here, true, &[&there[..], &["†".to_owned()]].concat());
    stage
        .verify(
            [slow, away] == ["FLUSH_SLAVE_TIMEOUT", "SLAVE_NOT_AVAILABLE"] && there == here[..4],
            [
                &format!("The statuses were {slow} and {away}. Only the master has t5 and t6."),
                &format!("响应分别是 {slow} 和 {away}。只有 Master 上有 t5 和 t6。"),
            ],
        )
        .await?;
    stage
        .because([
            "Java's send() does not throw in these cases, so check the status. The message is stored anyway, and \
             resending it creates a duplicate.",
            "这时 Java 的 send() 不抛异常，必须检查返回的状态。消息其实已经存下，所以重发会产生重复。",
        ])
        .await;
    stage.by_hand(Snippet::SendAgain, "getBrokerConfig -c DefaultCluster").await;

    stage
        .claim(
            ["SEND_OK means two copies", "SEND_OK 意味着两份副本"],
            [
                "A message that got SEND_OK from a SYNC_MASTER survives its crash.",
                "SYNC_MASTER 返回过 SEND_OK 的消息，在它宕机后依然存在。",
            ],
        )
        .await?;
    stage
        .act([
            "The slave restarts with 200 ms of replication lag. The office sends t7. Right after the response, \
             replication stops and the master crashes.",
            "Slave 恢复，但复制延迟 200 毫秒。售票处发送 t7，刚得到响应，复制就中断，Master 宕机。",
        ])
        .await;
    context.control_replication("paused", false).await?;
    context.reconnect_slave().await?;
    context.configure(LONG_TIMEOUTS).await?;
    context.control_replication("lag_ms", 200).await?;
    let status = producer.status(&queue, "t7").await?;
    context.control_replication("paused", true).await?;
    let here = context.keys(&queue, 7).await?;
    context.kill_master().await?;
    let there = context.keys(&copy, 7).await?;
    show(stage, &here, false, &there);
    stage
        .verify(
            status == "SEND_OK" && there == here,
            [
                "The status was SEND_OK, and the slave has all seven tickets.",
                "响应是 SEND_OK，Slave 上七张票都在。",
            ],
        )
        .await?;
    stage
        .because([
            "The master responds only after the slave has acknowledged the message. The cost is a round trip to the \
             slave for each send.",
            "Master 要等 Slave 报告已收到这条消息才响应，代价是每次发送多一次到 Slave 的往返。",
        ])
        .await;
    stage.by_hand(Snippet::Send, "clusterList").await;
    Ok(())
}

/// Settings with which no send times out because the machine is busy.
pub(super) const LONG_TIMEOUTS: &str = "slaveTimeout=15000\nsyncFlushTimeout=15000";

/// Draws what the master has, or had when it died, and what the slave has.
pub(super) fn show(stage: &Stage, master: &[String], is_alive: bool, slave: &[String]) {
    stage.lane("master", master.iter().map(|key| &**key).chain((!is_alive).then_some("†")));
    stage.lane("slave", slave.iter().map(|key| &**key));
}
