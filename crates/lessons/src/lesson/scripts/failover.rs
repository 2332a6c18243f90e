//! Lesson `failover`: three brokers elect a leader, and another one when that is gone.
//!
//! On a busy machine there may be an election at any time. So no step counts on who leads: like a library, each asks the
//! NameServer and tries again, and a message that came twice that way counts once.

use anyhow::Context as _;

use super::{Snippet, Stage};
use crate::clients::responses::RaftReplication;
use crate::clients::{Consumer, Context, Producer};

const TOPIC: &str = "bids";
const GROUP: &str = "auction";
const BIDS: [&str; 5] = ["b1", "b2", "b3", "b4", "b5"];

pub(super) async fn teach(stage: &mut Stage, context: &Context) -> anyhow::Result<()> {
    let members = context.host.addresses().members.iter().map(|address| context.at(address)).collect();
    let mut group = Group { context, members, dead: Vec::new() };
    context.at_master(async |leader| leader.topic(TOPIC, 1).await).await?;

    stage
        .claim(
            ["One leader", "一个 Leader"],
            [
                "Three brokers elect one leader, and only the leader accepts messages.",
                "三个 Broker 选出一个 Leader，只有它接收消息。",
            ],
        )
        .await?;
    stage
        .act([
            "Brokers n0, n1 and n2 form a Raft group. A bidder sends bid b1 to each of them.",
            "Broker n0、n1、n2 组成一个 Raft 组。竞拍者把出价 b1 分别发给它们。",
        ])
        .await;
    let offer_to_all = async || {
        let (before, mut answers) = (group.leader().await?, Vec::new());
        for member in &group.members {
            answers.push(offer(member, BIDS[0]).await?);
        }
        Ok((answers.contains(&"SEND_OK") && group.leader().await? == before).then_some((before, answers)))
    };
    let ((leader, term), answers) = context.until("a leader accepts the bid", offer_to_all).await?;
    for (number, answer) in answers.iter().enumerate() {
        stage.lane(&name(number, Some(leader)), [*answer]);
    }
    stage
        .verify(
            answers.iter().enumerate().all(|(number, answer)| (*answer == "SEND_OK") == (number == leader)),
            [
                &format!("n{leader} is the leader in term {term} and accepted the bid. The two followers rejected it."),
                &format!("n{leader} 是第 {term} 任期的 Leader，接收了出价；另外两个拒绝了。"),
            ],
        )
        .await?;
    stage
        .because([
            "Each broker votes once per term, and a leader needs two of the three votes. It registers with broker ID 0, \
             so clients treat it as the master.",
            "每个 Broker 在一个任期里只投一票，当选需要三票中的两票。Leader 以 brokerId 0 注册，\
             所以客户端把它当作 Master。",
        ])
        .await;
    stage.by_hand(Snippet::Send, "clusterList").await;

    stage
        .claim(
            ["Three copies", "三份副本"],
            [
                "Every follower replicates the leader's messages, in the same order.",
                "每个成员都得到 Leader 的消息，顺序相同。",
            ],
        )
        .await?;
    stage
        .act([
            "The bidder sends b2 and b3. The lesson reads the queue on each broker.",
            "竞拍者发送 b2 和 b3，然后分别在每个 Broker 上读这个队列。",
        ])
        .await;
    group.send(BIDS[1]).await?;
    group.send(BIDS[2]).await?;
    let all_have = group.show(stage, &BIDS[..3]).await?;
    stage.verify(all_have, ["All three have b1, b2 and b3.", "三个 Broker 都有 b1、b2、b3。"]).await?;
    stage
        .because([
            "The leader replicates its log and returns SEND_OK once two of the three brokers have the message. \
             Consumers cannot see it before then.",
            "Leader 把日志复制出去，三个中有两个存下后才返回 SEND_OK，在此之前消费者也看不到它。",
        ])
        .await;
    stage.by_hand(Snippet::Send, &format!("topicStatus -t {TOPIC}")).await;

    stage
        .claim(
            ["The leader crashes", "Leader 宕机"],
            [
                "When the leader crashes, the others elect a new one that has every acknowledged message.",
                "Leader 宕机后，其余成员选出新的 Leader，已确认的消息一条不少。",
            ],
        )
        .await?;
    stage
        .act([
            "The lesson kills the leader (†) and polls the NameServer until it reports a new master.",
            "终止 Leader，然后不断查询 NameServer，直到它给出另一个 Master。",
        ])
        .await;
    let (former, former_term) = group.leader().await?;
    group.kill(former).await;
    let (leader, term) = group.leader().await?;
    let all_have = group.show(stage, &BIDS[..3]).await?;
    stage
        .verify(
            leader != former && term > former_term && all_have,
            [
                &format!("n{leader} is the leader in term {term} and has all three bids."),
                &format!("n{leader} 成为第 {term} 任期的 Leader，三个出价都在。"),
            ],
        )
        .await?;
    stage
        .because([
            "When heartbeats stop, the followers hold an election, which takes under a second. A leader that shuts down \
             cleanly triggers the election itself. No configuration change is needed.",
            "其他成员发现心跳中断后发起选举，用时不到一秒；正常停止的 Leader 则会主动发起选举。全程不用修改配置。",
        ])
        .await;
    stage.by_hand(Snippet::SendAgain, &format!("topicRoute -t {TOPIC}")).await;

    stage
        .claim(
            ["Clients continue", "客户端继续工作"],
            [
                "With two of three brokers running, sending and consuming continue.",
                "三个 Broker 剩下两个，发送和消费照常进行。",
            ],
        )
        .await?;
    stage
        .act([
            "The bidder refreshes its route and sends b4. A consumer reads the queue on the new leader.",
            "竞拍者重新查询路由，发送 b4。消费者在新 Leader 上读这个队列。",
        ])
        .await;
    group.send(BIDS[3]).await?;
    let all_have = group.show(stage, &BIDS[..4]).await?;
    let consume = async |leader: &Context| {
        let queue = leader.queue(TOPIC, 0);
        let consumer = Consumer::join(leader, "consumer", GROUP, TOPIC).await?;
        leader.cluster.commit(&queue, GROUP, 0).await?;
        consumer.take_all(&queue).await
    };
    let mut got: Vec<_> = context.at_master(consume).await?.into_iter().map(|bid| bid.key).collect();
    got.dedup();
    stage.lane("consumer", got.iter().map(|key| &**key));
    stage
        .verify(
            all_have && got == BIDS[..4],
            [
                "b4 got SEND_OK, and the consumer received all four bids.",
                "b4 得到了 SEND_OK，消费者收到全部四个出价。",
            ],
        )
        .await?;
    stage
        .because([
            "Two brokers are still a majority. Clients find the new leader at their next route update, in Java within \
             30 s (pollNameServerInterval). Until then their sends fail.",
            "两个仍是多数。客户端下次更新路由时才会找到新 Leader，Java 客户端最多 30 秒（pollNameServerInterval），\
             在此之前发送会失败。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("consumerProgress -g {GROUP}")).await;

    stage
        .claim(
            ["No majority", "失去多数"],
            [
                "One broker out of three rejects sends, even if it was the leader.",
                "三个 Broker 只剩一个时，即使它原是 Leader，也不再接收消息。",
            ],
        )
        .await?;
    stage
        .act([
            "The lesson also kills the follower. Once the NameServer reports no master, the bidder sends b5 to the \
             remaining broker.",
            "再终止那个 Follower。等 NameServer 不再给出 Master，竞拍者把 b5 发给仅剩的 Broker。",
        ])
        .await;
    let (last, _) = group.leader().await?;
    group
        .kill((0..3).find(|number| ![former, last].contains(number)).context("no follower is running")?)
        .await;
    context.without_master().await?;
    let answer = offer(&group.members[last], BIDS[4]).await?;
    let all_have = group.show(stage, &BIDS[..4]).await?;
    stage
        .verify(
            answer != "SEND_OK" && all_have,
            [
                &format!("n{last} stepped down and responds {answer}. Its messages can still be read."),
                &format!("n{last} 已退位，响应是 {answer}。已有的消息仍然可读。"),
            ],
        )
        .await?;
    stage
        .because([
            "It cannot tell whether the other two are down or have elected their own leader. Three brokers tolerate one \
             failure; five tolerate two.",
            "在它看来，另外两个也许还活着，并且选出了自己的 Leader。三个 Broker 能容忍一个故障，五个能容忍两个。",
        ])
        .await;
    stage.by_hand(Snippet::Send, "clusterList").await;

    stage
        .claim(
            ["The old leader returns", "原 Leader 恢复"],
            [
                "A restarted broker restores the majority and catches up.",
                "Broker 恢复后重新构成多数，并补上错过的消息。",
            ],
        )
        .await?;
    stage
        .act([
            &format!(
                "The lesson restarts n{former}, which does not have b4. After the election the bidder resends b5."
            ),
            &format!("启动从未见过 b4 的 n{former}。选举之后，竞拍者重发 b5。"),
        ])
        .await;
    context.control_replication("start", format!("n{former}")).await?;
    group.dead.retain(|number| *number != former);
    let (leader, term) = group.leader().await?;
    group.send(BIDS[4]).await?;
    let all_have = group.show(stage, &BIDS).await?;
    stage
        .verify(
            all_have,
            [
                &format!("n{leader} is the leader in term {term}. Both brokers have all five bids."),
                &format!("n{leader} 是第 {term} 任期的 Leader，两个 Broker 都有全部五个出价。"),
            ],
        )
        .await?;
    stage
        .because([
            "A broker never votes for a candidate whose log is behind its own. Any two brokers include one that has b4, \
             so every leader has it.",
            "没有谁会投票给日志比自己旧的候选者。任意两个 Broker 中总有一个存着 b4，所以 Leader 不可能缺少它。",
        ])
        .await;
    stage.by_hand(Snippet::Send, &format!("printMsg -t {TOPIC}")).await;
    Ok(())
}

/// The brokers, by their number.
struct Group<'a> {
    context: &'a Context,
    members: Vec<Context>,
    dead: Vec<usize>,
}

impl Group<'_> {
    /// Returns the number and the term of the leader, if there is one that the NameServer names as the master.
    async fn leader_now(&self) -> anyhow::Result<Option<(usize, i64)>> {
        let masters = self.context.cluster.all_masters().await?;
        let RaftReplication { raft: Some(raft) } = self.context.get("/api/v1/replication").await? else {
            return Ok(None);
        };
        let named =
            self.context.host.addresses().members.iter().position(|address| masters.contains(address));
        Ok(named.filter(|number| raft.leader == Some(format!("n{number}"))).map(|number| (number, raft.term)))
    }

    async fn leader(&self) -> anyhow::Result<(usize, i64)> {
        self.context.until("a leader is elected", async || self.leader_now().await).await
    }

    async fn send(&self, bid: &str) -> anyhow::Result<()> {
        let send = async |leader: &Context| {
            let answer = offer(leader, bid).await?;
            (answer == "SEND_OK").then_some(()).context(answer)
        };
        self.context.at_master(send).await
    }

    async fn kill(&mut self, number: usize) {
        self.dead.push(number);
        self.context.host.kill_member(number).await;
    }

    /// Draws what each broker has once it has so many bids; says whether all that run have exactly these.
    async fn show(&self, stage: &mut Stage, bids: &[&str]) -> anyhow::Result<bool> {
        let (leader, mut all_have) = (self.leader_now().await?.map(|(number, _)| number), true);
        for (number, member) in self.members.iter().enumerate() {
            if self.dead.contains(&number) {
                stage.lane(&name(number, None), ["†"]);
                continue;
            }
            let poll = async || {
                let mut keys = member.keys(&member.queue(TOPIC, 0), 0).await?;
                keys.dedup();
                Ok((keys.len() >= bids.len()).then_some(keys))
            };
            let keys = self.context.until(&format!("n{number} has caught up"), poll).await?;
            stage.lane(&name(number, leader), keys.iter().map(|key| &**key));
            all_have &= keys == bids;
        }
        if let Ok(leader) = self.context.host.master() {
            stage.disk.root = leader.store_root();
        }
        Ok(all_have)
    }
}

/// Sends a bid to one broker, and returns the name of its answer.
async fn offer(broker: &Context, bid: &str) -> anyhow::Result<&'static str> {
    Producer::join(broker, "bidder", "bidders").await?.status(&broker.queue(TOPIC, 0), bid).await
}

fn name(number: usize, leader: Option<usize>) -> String {
    format!("n{number}{}", if leader == Some(number) { " leader" } else { "" })
}
