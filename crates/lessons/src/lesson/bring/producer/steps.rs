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
        ["Another producer crashes", "另一个生产者宕机"],
        [
            "Your producer answers the transaction check for a crashed member of its group.",
            "你的生产者替同组已宕机的成员响应回查。",
        ],
        [
            "Another producer in the group sends half message D and crashes before its local transaction.",
            "同组的另一个生产者发出半消息 D，还没执行本地事务就宕机了。",
        ],
    ];
    observer.step(stage, texts).await?;
    Producer::join(observer.context, "other", group).await?.send_half(queue, "D", "1").await?;
    loop {
        require!(
            observer.has_time_left(),
            "D was neither committed nor rolled back. Keep the producer running, and roll back transactions that are \
             not in your database.",
            "D 始终未决。请保持运行，账上没有的就回滚。"
        );
        for event in observer.poll().await.1 {
            if let EventKind::Decided { commit, checked } = event.kind {
                require!(
                    !commit,
                    "Your producer committed D, whose local transaction never ran. Answer transaction checks from your \
                     database.",
                    "它提交了没有人记过账的 D。回查时请根据账本作答。"
                );
                let text = [
                    "Your producer received the transaction check and rolled back D.",
                    "Broker 回查了你的生产者，它回滚了 D。",
                ];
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
            ["The slave is down", "Slave 宕机"],
            [
                "Your producer resends messages that did not get SEND_OK.",
                "没有得到 SEND_OK 的消息，你的生产者会重发。",
            ],
            [
                "The master is a SYNC_MASTER. The lesson stops its slave for five sends, which get SLAVE_NOT_AVAILABLE.",
                "Master 是 SYNC_MASTER。让 Slave 停止五次发送的时间，这五次的响应都是 SLAVE_NOT_AVAILABLE。",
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
            "{refused} got SLAVE_NOT_AVAILABLE, but your producer continued with {next}. Check the send status: no \
             exception is thrown.",
            "{refused} 的响应是 SLAVE_NOT_AVAILABLE，它却接着发了 {next}。请检查返回的状态，这时不会抛异常。"
        );
        context.reconnect_slave().await?;
    } else {
        let texts = [
            ["The leader crashes", "Leader 宕机"],
            [
                "Your producer continues on the new leader and loses nothing.",
                "你的生产者在新 Leader 上继续发送，一条不丢。",
            ],
            [
                "The lesson kills the leader. Clients need up to 30 s to find the new one, and their sends fail until \
                 then.",
                "终止 Leader。客户端最多需要 30 秒才能找到新的 Leader，在此之前发送都会失败。",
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
        context.until("all messages are dispatched", async || Ok(is_dispatched().then_some(()))).await?;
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
            "No number arrived after {last}. Keep sending, even after an error.",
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
                "Expected {due}, but received \"{body}\". Resend each number until it gets SEND_OK.",
                "应当是 {due}，来的却是“{body}”。每个编号都要重发到返回 SEND_OK 为止。"
            );
            self.stored.push(number);
        }
        Ok(())
    }
}
