//! The steps in which the reader's producer keeps running while another producer or a broker dies.

use super::super::{DONE, Observer, Task, require};
use super::judge_topic;
use crate::clients::trace::Move;
use crate::clients::{Message, Producer};
use crate::host::EventKind;
use crate::lesson::Lesson;
use crate::lesson::explain::readable;
use crate::lesson::stage::Stage;
use rmq_lite_client::Queue;
use rmq_lite_protocol::name::is_system_topic;
use rmq_lite_protocol::wire::message::MessageRecord;

/// Has a built-in member of the producer's `group` leave a half message behind.
pub(super) async fn answers_for_another(
    queue: &Queue,
    group: &str,
    stage: &mut Stage,
    mut observer: Observer<'_>,
) -> anyhow::Result<()> {
    let texts = [
        ["Another producer dies", "另一个生产者宕机"],
        [
            "Your producer answers for a member of its group that has died.",
            "你的生产者替同组已宕机的成员应答回查。",
        ],
        [
            "Another producer of its group sends the half message D, and dies before its local transaction.",
            "同组的另一个生产者发出半消息 D，还没执行本地事务就宕机了。",
        ],
    ];
    observer.step(stage, texts).await?;
    Producer::join(observer.context, "other", group).await?.send_half(queue, "D", "1").await?;
    loop {
        require!(
            observer.has_time_left(),
            "Nothing was decided about D. Keep running, and roll back what the books do not have.",
            "D 始终未决。请保持运行，账上没有的就回滚。"
        );
        for event in observer.poll().await.1 {
            if let EventKind::Decided { commit, checked } = event.kind {
                require!(
                    !commit,
                    "It committed D, which nobody has booked. Answer a check from the books.",
                    "它提交了没有人记过账的 D。回查时请根据账本作答。"
                );
                let text =
                    ["The server asked yours, which rolled D back.", "服务器回查了你的生产者，它回滚了 D。"];
                return stage.verify(checked, text).await;
            }
        }
    }
}

/// Ends the first step of a producer that sends numbers, and then stops the slave or kills the leader.
pub(super) async fn outlives_a_broker(
    task: Task,
    stage: &mut Stage,
    observer: Observer<'_>,
) -> anyhow::Result<()> {
    let context = observer.context;
    let mut numbers = Numbers { topic: task.topic, observer, stored: Vec::new() };
    numbers.reach(3).await?;
    stage.verify(true, DONE).await?;
    if task.lesson == Lesson::Ha {
        let texts = [
            ["The slave is away", "Slave 不在"],
            [
                "Your producer repeats what was not answered SEND_OK.",
                "没有得到 SEND_OK 的消息，你的生产者会重发。",
            ],
            [
                "The master is a SYNC_MASTER. We stop its slave for five sends, which are answered SLAVE_NOT_AVAILABLE.",
                "Master 是 SYNC_MASTER。让 Slave 停止五次发送的时间，这五次的应答都是 SLAVE_NOT_AVAILABLE。",
            ],
        ];
        numbers.observer.step(stage, texts).await?;
        context.stop_slave().await?;
        let at = numbers.catch_up().await?;
        // More than the three attempts that libraries make by themselves.
        while numbers.stored.len() < at + 5 {
            numbers.read().await?;
        }
        let (refused, next) = (numbers.stored[at], numbers.last());
        require!(
            next == refused,
            "{refused} was answered SLAVE_NOT_AVAILABLE, and it went on with {next}. Look at the status: nothing is thrown.",
            "{refused} 的应答是 SLAVE_NOT_AVAILABLE，它却接着发了 {next}。请检查返回的状态，这时不会抛异常。"
        );
        context.reconnect_slave().await?;
    } else {
        let texts = [
            ["The leader dies", "Leader 宕机"],
            [
                "Your producer goes on at the new leader, and loses nothing.",
                "你的生产者在新 Leader 上继续发送，一条不丢。",
            ],
            [
                "We kill the leader. Libraries need up to 30 s to find the next one, and until then their sends fail.",
                "杀掉 Leader。客户端最多需要 30 秒才能找到新的 Leader，在此之前发送都会失败。",
            ],
        ];
        numbers.observer.step(stage, texts).await?;
        context.host.kill_master().await;
        numbers.catch_up().await?;
    }
    numbers.reach(numbers.last() + 2).await?;
    let (last, twice) = (numbers.last(), numbers.stored.len() - numbers.last());
    let text = [
        &*format!("No number up to {last} is missing. Duplicates: {twice}."),
        &format!("到 {last} 为止一个不缺，重复 {twice} 条。"),
    ];
    stage.verify(true, text).await
}

/// Follows the one queue to which the producer sends its numbers.
struct Numbers<'a> {
    topic: &'static str,
    observer: Observer<'a>,
    /// By queue offset.
    stored: Vec<usize>,
}

impl Numbers<'_> {
    fn last(&self) -> usize {
        self.stored.last().copied().unwrap_or(0)
    }

    async fn reach(&mut self, number: usize) -> anyhow::Result<()> {
        while self.last() < number {
            self.read().await?;
        }
        Ok(())
    }

    /// Reads what was sent while the reader was thinking, without drawing it; returns the queue offset behind that.
    async fn catch_up(&mut self) -> anyhow::Result<usize> {
        let context = self.observer.context;
        let is_dispatched = || context.host.brokers().iter().any(|it| it.is_dispatched_master());
        context.until("all is in its queue", async || Ok(is_dispatched().then_some(()))).await?;
        let (_, end) = context
            .at_master(async |master| master.cluster.bounds(&master.queue(self.topic, 0)).await)
            .await?;
        while self.stored.len() < end as usize {
            self.read().await?;
        }
        context.trace.take_moves();
        Ok(end as usize)
    }

    /// Judges the numbers of the next poll interval.
    async fn read(&mut self) -> anyhow::Result<()> {
        let (context, last) = (self.observer.context, self.last());
        require!(
            self.observer.has_time_left(),
            "No number came after {last}. Keep sending, also after an error.",
            "{last} 之后再没有编号了。请持续发送，出错后也不要停。"
        );
        for request in self.observer.poll().await.0 {
            // SEND_MESSAGE_V2 has one-letter field names.
            let topic = request.fields.get("topic").or(request.fields.get("b"));
            if let Some(topic) = topic.filter(|topic| !is_system_topic(topic))
                && request.name.to_ascii_uppercase().starts_with("SEND")
            {
                judge_topic(self.topic, topic)?;
            }
        }
        let Some(master) = context.cluster.all_masters().await?.pop() else { return Ok(()) };
        let queue = Queue { address: master, ..context.queue(self.topic, 0) };
        // A leader may step down at any time.
        let Ok(pulled) = context.cluster.pull(&queue, self.stored.len() as i64).await else { return Ok(()) };
        for record in MessageRecord::decode_all(&pulled.records) {
            let message = Message::of(queue.clone(), &record?);
            let (body, due) = (readable(message.body.as_bytes()), self.last() + 1);
            let number = body.parse().unwrap_or(0);
            context.trace.moved(Move::Sent(message));
            self.observer.mark_started();
            require!(
                number > 0 && [due - 1, due].contains(&number),
                "{due} was due, and \"{body}\" came. Repeat each number until it is answered SEND_OK.",
                "应当是 {due}，来的却是“{body}”。每个编号都要重发到返回 SEND_OK 为止。"
            );
            self.stored.push(number);
        }
        Ok(())
    }
}
