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
                "Three brokers elect one leader, and only that one takes messages.",
                "三个 Broker 选出一个 Leader，只有它接收消息。",
            ],
        )
        .await?;
    stage
        .act([
            "The brokers n0, n1 and n2 are a Raft group. A bidder offers the bid b1 to each of them.",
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
    let ((leader, term), answers) = context.until("a leader takes the bid", offer_to_all).await?;
    for (number, answer) in answers.iter().enumerate() {
        stage.lane(&name(number, Some(leader)), [*answer]);
    }
    stage
        .verify(
            answers.iter().enumerate().all(|(number, answer)| (*answer == "SEND_OK") == (number == leader)),
            [
                &format!("n{leader} leads in term {term} and took the bid. The other two refused it."),
                &format!("n{leader} 是第 {term} 任期的 Leader，接收了出价；另外两个拒绝了。"),
            ],
        )
        .await?;
    stage
        .because([
            "Each broker votes once in a term, and a leader needs two of the three votes. It registers with broker id 0, \
             so clients take it for the master.",
            "每个 Broker 在一个任期里只投一票，当选需要三票中的两票。Leader 以 brokerId 0 注册，\
             所以客户端把它当作 Master。",
        ])
        .await;
    stage.by_hand(Snippet::Send, "clusterList").await;

    stage
        .claim(
            ["Three copies", "三份副本"],
            [
                "Every member gets the messages of the leader, in the same order.",
                "每个成员都得到 Leader 的消息，顺序相同。",
            ],
        )
        .await?;
    stage
        .act([
            "The bidder sends b2 and b3. We read the queue at each broker.",
            "竞拍者发送 b2 和 b3，然后分别在每个 Broker 上读这个队列。",
        ])
        .await;
    group.send(BIDS[1]).await?;
    group.send(BIDS[2]).await?;
    let all_have = group.show(stage, &BIDS[..3]).await?;
    stage.verify(all_have, ["All three have b1, b2 and b3.", "三个 Broker 都有 b1、b2、b3。"]).await?;
    stage
        .because([
            "The leader passes its log on, and answers SEND_OK once two of the three have the message. No consumer sees \
             it before.",
            "Leader 把日志复制出去，三个中有两个存下后才返回 SEND_OK，在此之前消费者也看不到它。",
        ])
        .await;
    stage.by_hand(Snippet::Send, &format!("topicStatus -t {TOPIC}")).await;

    stage
        .claim(
            ["The leader dies", "Leader 宕机"],
            [
                "When the leader is gone the others elect a new one, which has every acknowledged message.",
                "Leader 宕机后，其余成员选出新的 Leader，已确认的消息一条不少。",
            ],
        )
        .await?;
    stage
        .act([
            "We kill the leader, and ask the NameServer until it names another master.",
            "杀掉 Leader，然后不断查询 NameServer，直到它给出另一个 Master。",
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
                &format!("n{leader} leads in term {term}, and has all three bids."),
                &format!("n{leader} 成为第 {term} 任期的 Leader，三个出价都在。"),
            ],
        )
        .await?;
    stage
        .because([
            "The others miss its heartbeats and hold an election, which takes less than a second. A leader that is stopped \
             in order calls the election itself. Nobody changes a configuration.",
            "其他成员发现心跳中断后发起选举，用时不到一秒；正常停止的 Leader 则会主动发起选举。全程不用修改配置。",
        ])
        .await;
    stage.by_hand(Snippet::SendAgain, &format!("topicRoute -t {TOPIC}")).await;

    stage
        .claim(
            ["Clients go on", "客户端继续工作"],
            [
                "With two of the three brokers, sending and consuming go on.",
                "三个 Broker 剩下两个，发送和消费照常进行。",
            ],
        )
        .await?;
    stage
        .act([
            "The bidder asks for the route again and sends b4. A consumer reads the queue at the new leader.",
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
                "b4 was answered SEND_OK, and the consumer got all four bids.",
                "b4 得到了 SEND_OK，消费者收到全部四个出价。",
            ],
        )
        .await?;
    stage
        .because([
            "Two are still a majority. Libraries find the new leader when they next ask for the route: Java's within 30 s \
             (pollNameServerInterval). Until then their sends fail.",
            "两个仍是多数。客户端下次更新路由时才会找到新 Leader，Java 客户端最多 30 秒（pollNameServerInterval），\
             在此之前发送会失败。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("consumerProgress -g {GROUP}")).await;

    stage
        .claim(
            ["No majority", "失去多数"],
            [
                "One broker of three takes no messages, even if it was the leader.",
                "三个 Broker 只剩一个时，即使它原是 Leader，也不再接收消息。",
            ],
        )
        .await?;
    stage
        .act([
            "We kill the follower, too. Once the NameServer names no master, the bidder tries b5 at the broker that is \
             left.",
            "再杀掉那个 Follower。等 NameServer 不再给出 Master，竞拍者把 b5 发给仅剩的 Broker。",
        ])
        .await;
    let (last, _) = group.leader().await?;
    group.kill((0..3).find(|number| ![former, last].contains(number)).context("there is no follower")?).await;
    context.without_master().await?;
    let answer = offer(&group.members[last], BIDS[4]).await?;
    let all_have = group.show(stage, &BIDS[..4]).await?;
    stage
        .verify(
            answer != "SEND_OK" && all_have,
            [
                &format!("n{last} has stepped down and answers {answer}. What it has can still be read."),
                &format!("n{last} 已退位，应答是 {answer}。已有的消息仍然可读。"),
            ],
        )
        .await?;
    stage
        .because([
            "For all it knows, the other two are alive and have a leader of their own. Three brokers outlive one failure, \
             five outlive two.",
            "在它看来，另外两个也许还活着，并且选出了自己的 Leader。三个 Broker 能容忍一个故障，五个能容忍两个。",
        ])
        .await;
    stage.by_hand(Snippet::Send, "clusterList").await;

    stage
        .claim(
            ["The first leader is back", "原 Leader 归来"],
            [
                "A broker that comes back makes a majority again, and gets what it has missed.",
                "Broker 恢复后重新构成多数，并补上错过的消息。",
            ],
        )
        .await?;
    stage
        .act([
            &format!(
                "We start n{former}, which has never seen b4. After the election the bidder sends b5 again."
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
                &format!("n{leader} leads in term {term}. Both have all five bids."),
                &format!("n{leader} 是第 {term} 任期的 Leader，两个 Broker 都有全部五个出价。"),
            ],
        )
        .await?;
    stage
        .because([
            "Nobody votes for a candidate whose log is older than its own. Any two brokers include one that has b4, so no \
             leader can lack it.",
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
