//! Lesson `transaction`: money goes from one account to another by messages, and none is lost, whoever dies on the way.

use std::collections::BTreeSet;

use super::{Snippet, Stage};
use crate::clients::{Consumer, Context, Decision, Message, Producer};
use crate::language::Text;
use rmq_lite_admin::lesson::Row;
use rmq_lite_client::Queue;
use rmq_lite_protocol::name::{TRANS_HALF_TOPIC, TRANS_OP_HALF_TOPIC};
use rmq_lite_protocol::wire::message::property_name::REAL_TOPIC;

/// What Anna and Ben have together.
const SUM: i64 = 200;
const TOPIC: &str = "transfers";
/// The group of the tellers: any of them can say what became of a transfer.
const TELLERS: &str = "tellers";

/// Indexes of the actors in the drawings. Ben's bank is always the last one.
const TELLER: usize = 0;
const SERVER: usize = 1;
const OTHER: usize = 2;

/// What the two banks have written down. All tellers use the same books.
struct Accounts {
    anna: i64,
    ben: i64,
    /// Transfers for which Anna has paid.
    paid: BTreeSet<String>,
}

impl Accounts {
    /// Takes money from Anna and notes for what, both or nothing: the local transaction.
    fn pay(&mut self, transfer: &str, amount: i64) -> Decision {
        if self.anna >= amount {
            self.anna -= amount;
            self.paid.insert(transfer.to_owned());
        }
        self.decision(transfer)
    }

    /// Returns what is true of a transfer, for whoever asks later.
    fn decision(&self, transfer: &str) -> Decision {
        if self.paid.contains(transfer) { Decision::Commit } else { Decision::Rollback }
    }

    fn sum(&self) -> i64 {
        self.anna + self.ben
    }
}

/// The banks, and what has happened in the present step.
struct Scenario<'a> {
    context: &'a Context,
    queue: Queue,
    ben: Consumer<'a>,
    accounts: Accounts,
    rows: Vec<Row>,
}

impl Scenario<'_> {
    fn add(&mut self, stage: &Stage, from: usize, to: usize, text: Text<'_>) {
        self.rows.push((from, to, stage.say(text).to_owned()));
    }

    /// Sends a half message; it says how much money Ben is to get.
    async fn send_half(
        &mut self,
        stage: &Stage,
        teller: &Producer,
        transfer: &str,
        amount: &str,
    ) -> anyhow::Result<Message> {
        let half = teller.send_half(&self.queue, transfer, amount).await?;
        let text = [&*format!("half {transfer}: {amount}"), &*format!("半消息 {transfer}: {amount}")];
        self.add(stage, TELLER, SERVER, text);
        self.note_half_topics(stage).await?;
        Ok(half)
    }

    /// Notes what the half topic and the op topic hold at this moment, and returns the transfers without a decision.
    async fn note_half_topics(&mut self, stage: &Stage) -> anyhow::Result<Vec<String>> {
        let undecided = self.context.half_message_keys().await?;
        let read = async |topic| self.context.messages(&self.context.queue(topic, 0)).await;
        // A record is in its queue a moment after it is stored.
        let both = async || {
            let (mut halves, ops) = (read(TRANS_HALF_TOPIC).await?, read(TRANS_OP_HALF_TOPIC).await?);
            // The reader may have sent some, too.
            halves.retain(|half| half.property(REAL_TOPIC) == TOPIC);
            // A record of the op topic lists offsets in the half topic.
            let is_named = |half: &&Message| {
                ops.iter().flat_map(|op| op.body.split(',')).any(|it| it.parse() == Ok(half.offset))
            };
            let decided: BTreeSet<_> = halves.iter().filter(is_named).map(|half| half.key.clone()).collect();
            let all: BTreeSet<_> = halves.into_iter().map(|half| half.key).collect();
            Ok(all.difference(&decided).eq(&undecided).then_some([all, decided]))
        };
        let topics = self.context.until("the op topic lists the resolved half messages", both).await?;
        let [half, op] =
            topics.map(|keys| if keys.is_empty() { "-".to_owned() } else { Vec::from_iter(keys).join(" ") });
        self.add(stage, SERVER, SERVER, [&format!("half: {half}; op: {op}"); 2]);
        Ok(undecided)
    }

    fn pay(&mut self, stage: &Stage, transfer: &str, amount: i64) -> Decision {
        let decision = self.accounts.pay(transfer, amount);
        self.add(stage, TELLER, TELLER, [&format!("Anna: {}", self.accounts.anna); 2]);
        decision
    }

    async fn decide(
        &mut self,
        stage: &Stage,
        (actor, teller): (usize, &Producer),
        half: &Message,
        decision: Decision,
    ) -> anyhow::Result<Vec<String>> {
        teller.decide(half, decision).await?;
        self.add(stage, actor, SERVER, decision.name());
        self.note_half_topics(stage).await
    }

    /// Advances the clock to the next transaction check, which a teller answers from the books. Returns the transfer and the
    /// teller's decision.
    async fn answer(
        &mut self,
        stage: &Stage,
        actor: usize,
        teller: &mut Producer,
    ) -> anyhow::Result<(String, Decision)> {
        let accounts = &self.accounts;
        let answering = async {
            let check = teller.next_check().await?;
            let decision = accounts.decision(&check.key);
            teller.decide(&check, decision).await?;
            anyhow::Ok((check.key, decision))
        };
        let (check, ()) =
            tokio::try_join!(answering, self.context.control_clock("advance_to_next", "check"))?;
        self.add(stage, SERVER, actor, [&format!("check {}", check.0), &format!("回查 {}", check.0)]);
        self.add(stage, actor, SERVER, check.1.name());
        self.note_half_topics(stage).await?;
        Ok(check)
    }

    /// Gives Ben the money of the next message.
    async fn credit(&mut self, stage: &Stage, consumer: usize) -> anyhow::Result<()> {
        let message = self.ben.next(&self.queue).await?;
        self.ben.done(&message).await?;
        self.accounts.ben += message.body.parse::<i64>()?;
        let text = format!("{}: {}", message.key, message.body);
        self.add(stage, SERVER, consumer, [&text; 2]);
        self.add(stage, consumer, consumer, [&format!("Ben: {}", self.accounts.ben); 2]);
        Ok(())
    }

    /// Says whether Ben's bank can get nothing now.
    async fn is_quiet(&self) -> anyhow::Result<bool> {
        Ok(self.ben.poll(&self.queue).await?.is_none())
    }

    /// Draws what has happened, and forgets it.
    fn draw(&mut self, stage: &Stage, actors: &[Text<'_>]) {
        stage.sequence(actors, std::mem::take(&mut self.rows));
    }
}

pub(super) async fn teach(stage: &mut Stage, context: &Context) -> anyhow::Result<()> {
    let queue = context.topic(TOPIC, 1).await?.remove(0);
    let ben = Consumer::join(context, "bens-bank", "bens-bank", TOPIC).await?;
    let accounts = Accounts { anna: SUM / 2, ben: SUM / 2, paid: BTreeSet::new() };
    let mut scenario = Scenario { context, queue, ben, accounts, rows: Vec::new() };
    let mut first = Producer::join(context, "teller-1", TELLERS).await?;
    // Otherwise the server might ask on its own while this program still works.
    context.control_clock("freeze", true).await?;
    let three = [["teller 1", "柜员 1"], ["broker", "Broker"], ["Ben's bank", "Ben 的银行"]];
    let four = [three[0], three[1], ["teller 2", "柜员 2"], three[2]];

    stage
        .claim(
            ["Commit", "提交"],
            [
                "Consumers cannot see a half message until its producer commits it.",
                "生产者提交之前，谁也收不到半消息。",
            ],
        )
        .await?;
    stage
        .act([
            "Anna and Ben have 100 each. Anna transfers 30: the teller sends a half message, debits her account, then \
             commits.",
            "Anna 和 Ben 各有 100。Anna 给 Ben 转 30：先发半消息，再从她的账户扣款，最后提交。",
        ])
        .await;
    let half = scenario.send_half(stage, &first, "t1", "30").await?;
    let is_hidden = scenario.is_quiet().await?;
    let decision = scenario.pay(stage, "t1", 30);
    let left = scenario.decide(stage, (TELLER, &first), &half, decision).await?;
    scenario.credit(stage, OTHER).await?;
    scenario.draw(stage, &three);
    stage
        .verify(
            is_hidden && left.is_empty() && scenario.accounts.ben == 130 && scenario.accounts.sum() == SUM,
            [
                "Ben's bank received the message only after the commit. The total is still 200.",
                "提交前 Ben 的银行什么也收不到，提交后才收到。两人合计仍是 200。",
            ],
        )
        .await?;
    stage
        .because([
            "A half message is stored in RMQ_SYS_TRANS_HALF_TOPIC (\"half\"). The commit copies it to the real topic \
             and marks it as resolved in RMQ_SYS_TRANS_OP_HALF_TOPIC (\"op\").",
            "半消息存放在 RMQ_SYS_TRANS_HALF_TOPIC（half）中，提交时才复制到目标 Topic，\
             并在 RMQ_SYS_TRANS_OP_HALF_TOPIC（op）中标记为已处理。",
        ])
        .await;
    stage.by_hand(Snippet::Transaction, &format!("printMsg -t {TOPIC}")).await;
    stage.see("send own 30 --transaction commit").await;

    stage
        .claim(
            ["Rollback", "回滚"],
            [
                "A half message that is rolled back never reaches a consumer.",
                "回滚的半消息永远不会到达消费者。",
            ],
        )
        .await?;
    stage
        .act([
            "Anna tries to transfer 500, which she does not have. The teller rolls the transaction back.",
            "Anna 想转 500，但余额不足，柜员回滚。",
        ])
        .await;
    let half = scenario.send_half(stage, &first, "t2", "500").await?;
    let decision = scenario.pay(stage, "t2", 500);
    let left = scenario.decide(stage, (TELLER, &first), &half, decision).await?;
    let is_hidden = scenario.is_quiet().await?;
    scenario.draw(stage, &three);
    stage
        .verify(
            decision == Decision::Rollback && is_hidden && left.is_empty() && scenario.accounts.sum() == SUM,
            [
                "No half message is pending, Ben's bank received nothing, and the total is still 200.",
                "没有未决的半消息，Ben 的银行什么也没收到，两人合计仍是 200。",
            ],
        )
        .await?;
    stage
        .because([
            "The commit log is append-only, so the broker does not delete the half message. It only marks it as \
             resolved.",
            "Broker 只记下这条半消息已处理；日志只追加，不修改。",
        ])
        .await;
    stage.by_hand(Snippet::Transaction, &format!("topicStatus -t {TRANS_HALF_TOPIC}")).await;
    stage.see("send own 500 --transaction rollback").await;

    stage
        .claim(
            ["Transaction check", "事务回查"],
            [
                "If the producer neither commits nor rolls back, the broker checks.",
                "生产者迟迟不决定，Broker 会来回查。",
            ],
        )
        .await?;
    stage
        .act([
            "Anna transfers 20. The teller debits her account but returns \"unknown\". The clock advances to the \
             transaction check.",
            "Anna 转 20。款已扣，但柜员返回“未知”。快进时钟到事务回查，柜员查账后响应。",
        ])
        .await;
    let half = scenario.send_half(stage, &first, "t3", "20").await?;
    scenario.pay(stage, "t3", 20);
    let undecided = scenario.decide(stage, (TELLER, &first), &half, Decision::Unknown).await?;
    let on_the_way = SUM - scenario.accounts.sum();
    let check = scenario.answer(stage, TELLER, &mut first).await?;
    scenario.credit(stage, OTHER).await?;
    scenario.draw(stage, &three);
    stage
        .verify(
            undecided == ["t3"]
                && check == ("t3".to_owned(), Decision::Commit)
                && on_the_way == 20
                && scenario.accounts.sum() == SUM,
            [
                "The broker checked t3, the teller found the debit in its database and committed. The total is 200 \
                 again.",
                "t3 未决时有 20 在途；Broker 回查 t3，柜员提交，两人合计又是 200。",
            ],
        )
        .await?;
    stage
        .because([
            "The broker cannot see the producer's database, so it sends checks, up to 15 by default.",
            "Broker 无从知道生产者的数据库里发生了什么，只能回查，默认最多 15 次。",
        ])
        .await;
    stage.by_hand(Snippet::Check, &format!("printMsg -t {TRANS_OP_HALF_TOPIC}")).await;
    stage.see_resource("transactions").await;

    stage
        .claim(
            ["The producer crashes", "生产者宕机"],
            [
                "The broker sends the check to any live producer in the same group.",
                "生产者在提交前宕机，Broker 会回查同组的另一个生产者。",
            ],
        )
        .await?;
    stage
        .act([
            "Anna transfers 40. Teller 1 debits her account and crashes before the commit. Teller 2 uses the same \
             database.",
            "Anna 转 40。柜员 1 扣款后、提交前宕机。柜员 2 使用同一个数据库。",
        ])
        .await;
    let mut second = Producer::join(context, "teller-2", TELLERS).await?;
    scenario.send_half(stage, &first, "t4", "40").await?;
    scenario.pay(stage, "t4", 40);
    drop(first);
    context.wait_for_single_producer(TELLERS).await?;
    scenario.add(stage, TELLER, TELLER, ["† crash", "† 宕机"]);
    let undecided = context.half_message_keys().await?;
    let on_the_way = SUM - scenario.accounts.sum();
    let check = scenario.answer(stage, OTHER, &mut second).await?;
    scenario.credit(stage, OTHER + 1).await?;
    scenario.draw(stage, &four);
    stage
        .verify(
            undecided == ["t4"]
                && check == ("t4".to_owned(), Decision::Commit)
                && on_the_way == 40
                && scenario.accounts.sum() == SUM,
            [
                "Teller 2 found the debit for t4 and committed. The total is 200.",
                "柜员 2 查到 t4 已扣款，于是提交。两人合计 200。",
            ],
        )
        .await?;
    stage
        .because([
            "A check can reach any member of the producer group, so answer it from shared storage, never from one \
             process's memory.",
            "回查的对象是生产者组，而不是发送者本身。所以答案必须来自全组共享的数据，不能只在某个进程的内存里。",
        ])
        .await;
    stage.by_hand(Snippet::Check, &format!("producerConnection -g {TELLERS} -t {TOPIC}")).await;

    stage
        .claim(
            ["A crash before the debit", "扣款之前宕机"],
            [
                "If the producer crashes before its local transaction, the message is rolled back.",
                "生产者在本地事务之前宕机，消息会被回滚。",
            ],
        )
        .await?;
    stage
        .act([
            "Anna transfers 50. Teller 2 crashes right after sending the half message, and teller 3 receives the check.",
            "Anna 转 50。柜员 2 刚发完半消息就宕机，柜员 3 收到回查。",
        ])
        .await;
    let mut third = Producer::join(context, "teller-3", TELLERS).await?;
    scenario.send_half(stage, &second, "t5", "50").await?;
    drop(second);
    context.wait_for_single_producer(TELLERS).await?;
    scenario.add(stage, TELLER, TELLER, ["† crash", "† 宕机"]);
    let check = scenario.answer(stage, OTHER, &mut third).await?;
    let left = context.half_message_keys().await?;
    let is_hidden = scenario.is_quiet().await?;
    scenario.draw(stage, &[["teller 2", "柜员 2"], three[1], ["teller 3", "柜员 3"], three[2]]);
    stage
        .verify(
            check == ("t5".to_owned(), Decision::Rollback)
                && left.is_empty()
                && is_hidden
                && scenario.accounts.sum() == SUM,
            [
                "Teller 3 found no debit for t5 and rolled back. The total is 200.",
                "柜员 3 查不到 t5 的扣款，于是回滚。两人合计 200。",
            ],
        )
        .await?;
    stage
        .because([
            "The half message is sent first so that the broker can check the outcome, whatever happens afterwards.",
            "先发半消息，之后无论发生什么，Broker 都能回查事务的结果。",
        ])
        .await;
    stage.by_hand(Snippet::Check, &format!("printMsg -t {TOPIC}")).await;
    stage.see_resource("transactions").await;
    Ok(())
}
