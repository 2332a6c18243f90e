//! The reader's own consumer: its task, and the mistakes that its requests and events can show.

use std::collections::BTreeSet;

use rmq_lite_protocol::name::{RETRY_PREFIX, TOOLS_CONSUMER_GROUP};
use rmq_lite_protocol::wire::body::group::SubscriptionGroupConfig;
use rmq_lite_protocol::wire::body::heartbeat::{HeartbeatData, MessageModel};
use rmq_lite_protocol::wire::fastjson;

use super::{DONE, KEYS, Observer, Task, YOURS, require};
use crate::clients::trace::Move;
use crate::clients::{Consumer, Context, Message, Producer};
use crate::host::{ClientRequest, Event, EventKind};
use crate::language::Text;
use crate::lesson::Lesson;
use crate::lesson::explain::readable;
use crate::lesson::snippets::Snippet;
use crate::lesson::stage::Stage;

mod steps;

/// The built-in member of the group. Its name sorts behind all that libraries make, so it has the last queue.
const OTHER: &str = "~other";
/// The key of the message that [`OTHER`] pops and never finishes.
const LENT: &str = "Z";

/// How a consumer is to consume.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Consuming {
    All,
    Orderly,
    Failing,
    Broadcast,
    Pop,
}

impl Consuming {
    /// Returns the claim, the instruction that follows topic and group, and example code.
    fn describe(self) -> (Text<'static>, Text<'static>, Snippet) {
        match self {
            Self::All => (
                ["Your consumer processes every message.", "你的消费者处理完每一条消息。"],
                ["Return success for each.", "每条都返回成功。"],
                Snippet::Consume,
            ),
            Self::Orderly => (
                ["Your consumer processes messages in order.", "你的消费者按顺序消费。"],
                [
                    "Use an orderly consumer. A later message has the body \"bad\" and must fail.",
                    "请用顺序消费，逐条处理。稍后消息体为“bad”的那条要失败。",
                ],
                Snippet::Orderly,
            ),
            Self::Failing => (
                [
                    "Your consumer reports a failure for messages it cannot process.",
                    "你的消费者会退回处理不了的消息。",
                ],
                [
                    "The one with the body \"bad\" must fail; the others must succeed.",
                    "消息体为“bad”的要失败，其余的要成功。",
                ],
                Snippet::Consume,
            ),
            Self::Broadcast => (
                [
                    "Your consumer receives every message, regardless of other consumers.",
                    "无论还有谁在消费，你的消费者都收到每条消息。",
                ],
                [
                    "Use broadcasting mode. With gRPC, add your own suffix to the group name instead.",
                    "请用广播模式；gRPC 客户端请在组名后加上自己的后缀。",
                ],
                Snippet::Broadcast,
            ),
            Self::Pop => (
                [
                    "Your consumer pops messages and acknowledges each.",
                    "你的消费者用 POP 取消息，并逐条确认。",
                ],
                ["Use POP, as the gRPC clients do.", "请像 gRPC 客户端那样用 POP 消费。"],
                Snippet::Pop,
            ),
        }
    }
}

/// What a consumer's requests have shown so far.
#[derive(Default)]
struct ObservedBehaviour {
    /// Whether queue 1 is still that of [`OTHER`].
    has_to_share: bool,
    pops: bool,
    locks: bool,
    broadcasts: bool,
    /// Whether it has requested the first message of the topic.
    has_pulled_from_start: bool,
    sent_back: bool,
    /// Whether it has changed a message's invisible time, which is how a pop consumer reports a failure.
    changed_invisible_time: bool,
}

impl ObservedBehaviour {
    fn judge(
        &mut self,
        Task { topic, group, consuming, .. }: Task,
        request: &ClientRequest,
    ) -> anyhow::Result<()> {
        let field = |name| request.fields.get(name).map(|value: &String| readable(value.as_bytes()));
        let pulls = match &*request.name {
            "PULL_MESSAGE" | "LITE_PULL_MESSAGE" => true,
            "POP_MESSAGE" | "ReceiveMessage" => false,
            other => {
                self.locks |= other == "LOCK_BATCH_MQ";
                self.broadcasts |= other == "HEART_BEAT" && is_of_broadcast(request).unwrap_or(false);
                self.sent_back |= other == "CONSUMER_SEND_MSG_BACK";
                self.changed_invisible_time |=
                    ["CHANGE_MESSAGE_INVISIBLETIME", "ChangeInvisibleDuration"].contains(&other);
                return Ok(());
            }
        };
        let (read, by) = (
            field("topic").unwrap_or_default(),
            field("consumerGroup").or(field("group")).unwrap_or_default(),
        );
        if read.starts_with(RETRY_PREFIX) || by == TOOLS_CONSUMER_GROUP {
            return Ok(());
        }
        require!(
            read == topic,
            "Your consumer reads topic \"{read}\"; expected \"{topic}\".",
            "它读的是 Topic “{read}”，而不是“{topic}”。"
        );
        if consuming == Consuming::Broadcast {
            require!(
                self.broadcasts || by != group,
                "Your consumer shares the messages with the rest of group \"{group}\". That is clustering, not \
                 broadcasting.",
                "它与消费者组“{group}”的其他成员分摊消息：这是集群模式，不是广播模式。",
            );
        } else {
            require!(
                by == group,
                "Your consumer is in group \"{by}\"; expected \"{group}\".",
                "它在消费者组“{by}”里，而不是“{group}”。"
            );
            require!(
                !self.broadcasts,
                "Your consumer uses broadcasting mode, so the broker cannot track its offsets. Use clustering mode.",
                "它用了广播模式，Broker 无从知道它的进度。"
            );
        }
        require!(
            consuming != Consuming::Orderly || !pulls || self.locks,
            "Your consumer pulls without locking the queue, so another consumer could overtake it. Use an orderly \
             listener.",
            "它没有锁定队列就拉取消息，别的消费者可能抢在它前面。请使用顺序消费的监听器。",
        );
        require!(
            consuming != Consuming::Pop || !pulls,
            "Your consumer pulls, which occupies a whole queue. Use the SimpleConsumer of a gRPC client.",
            "它用的是 Pull，会独占整个队列。请使用 gRPC 客户端的 SimpleConsumer。",
        );
        require!(
            !pulls || !self.has_to_share || field("queueId").is_none_or(|id| id != "1"),
            "Your consumer reads queue 1, which is assigned to another member of group \"{group}\". Subscribe, and let \
             the client library rebalance.",
            "它读了队列 1，而这个队列属于消费者组“{group}”的另一个成员。请用订阅的方式，让客户端库分配队列。",
        );
        self.pops = !pulls;
        // The server first corrects a consumer that remembers an offset of an earlier lesson.
        self.has_pulled_from_start |= field("queueOffset").is_none_or(|offset| offset == "0");
        Ok(())
    }
}

fn is_of_broadcast(heartbeat: &ClientRequest) -> Option<bool> {
    let heartbeat: HeartbeatData = fastjson::from_slice(&heartbeat.body).ok()?;
    Some(heartbeat.consumer_data_set.iter().any(|it| it.message_model == MessageModel::Broadcasting))
}

/// Takes the consumer through its steps; the error may be a [`super::Mistake`].
pub(super) async fn teach(task: Task, stage: &mut Stage, context: &Context) -> anyhow::Result<()> {
    let Task { lesson, topic, group, consuming, .. } = task;
    // gRPC clients learn from this configuration whether to consume in order.
    let consume_message_orderly = consuming == Consuming::Orderly;
    let config = SubscriptionGroupConfig { consume_message_orderly, ..SubscriptionGroupConfig::new(group) };
    let prepare = async |master: &Context| {
        for queue in master.topic(topic, if task.is_shared() { 2 } else { 1 }).await? {
            master.cluster.put_group(&queue.address, &config).await?;
            master.cluster.commit(&queue, group, 0).await?;
        }
        Ok(())
    };
    context.at_master(prepare).await?;
    let start = async |stage: &mut Stage| UserConsumer::start(task, stage, context).await;
    let other = async || Consumer::join(context, OTHER, group, topic).await;
    match lesson {
        Lesson::Ordered => {
            let other = other().await?;
            let mut user = start(stage).await?;
            user.takes_over(stage, other).await?;
            user.suspends(stage).await
        }
        Lesson::Rebalance | Lesson::Backlog | Lesson::ZeroLoss => {
            let other = other().await?;
            start(stage).await?.takes_over(stage, other).await
        }
        Lesson::Transaction => start(stage).await?.gets_what_is_committed(stage).await,
        Lesson::Retry => start(stage).await?.fails_to_the_end(stage).await,
        Lesson::Delay => start(stage).await?.gets_what_is_due(stage).await,
        Lesson::Broadcast => start(stage).await?.reads_beside_another(stage).await,
        Lesson::Pop => {
            let other = other().await?;
            other.set_pop_mode(topic).await?;
            send(task, context, 0, &[LENT]).await?;
            let mut lent = other.pop(topic).await?;
            // However long the reader takes.
            other.change_invisible_time(&mut lent, 12 * 3_600_000).await?;
            start(stage).await?.gets_what_was_lent(stage, other, lent).await
        }
        Lesson::Priority | Lesson::Lite => unreachable!("these have no task"),
        Lesson::Ha => {
            context.reconnect_slave().await?;
            start(stage).await?.reads_from_the_slave(stage).await
        }
        Lesson::Failover => start(stage).await?.follows_the_leader(stage).await,
    }
}

/// Sends a message for each key to a queue.
async fn send(task: Task, context: &Context, queue_id: i32, keys: &[&str]) -> anyhow::Result<Vec<Message>> {
    let send = async |master: &Context| {
        let (producer, mut sent) = (Producer::join(master, "producer", "producers").await?, Vec::new());
        for key in keys {
            let is_bad =
                matches!((task.consuming, *key), (Consuming::Failing, "B") | (Consuming::Orderly, "H"));
            let body = if is_bad { "bad" } else { "good" };
            sent.push(producer.send(&master.queue(task.topic, queue_id), key, body).await?);
        }
        Ok(sent)
    };
    context.at_master(send).await
}

/// The reader's consumer, as far as the brokers know it.
struct UserConsumer<'a> {
    task: Task,
    context: &'a Context,
    observer: Observer<'a>,
    behaviour: ObservedBehaviour,
    /// The messages that are meant for it, with their retries.
    messages: Vec<Message>,
    /// Keys of the delivered and of the finished messages. A bad one is finished when it has come again.
    delivered: BTreeSet<String>,
    finished: BTreeSet<String>,
    /// Whether it commits or acknowledges; otherwise a delivered message counts as finished.
    commits: bool,
    has_left: bool,
}

impl<'a> UserConsumer<'a> {
    /// The first step: waits for the consumer, and until it has finished three messages.
    async fn start(task: Task, stage: &mut Stage, context: &'a Context) -> anyhow::Result<Self> {
        let Task { topic, group, consuming, .. } = task;
        let commits = consuming != Consuming::Broadcast;
        // A broadcast member begins at the end, so its messages are sent when it is there.
        let messages = send(task, context, 0, if commits { &KEYS } else { &[] }).await?;
        let (claim, [english, chinese], snippet) = consuming.describe();
        stage.claim(["Your consumer", "你的消费者"], claim).await?;
        stage
            .act([
                &format!("Consume topic \"{topic}\" as group \"{group}\". It gets three messages. {english}"),
                &format!("以消费者组“{group}”消费 Topic “{topic}”，先来三条消息。{chinese}"),
            ])
            .await;
        let mut user = Self {
            task,
            context,
            observer: Observer::invite(stage, context, &[snippet]).await,
            behaviour: ObservedBehaviour { has_to_share: task.is_shared(), ..ObservedBehaviour::default() },
            messages,
            delivered: BTreeSet::new(),
            finished: BTreeSet::new(),
            commits,
            has_left: false,
        };
        let mut is_hurried = false;
        while user.is_working_on(&KEYS, !user.has_left)? {
            user.poll(stage).await?;
            if user.behaviour.has_pulled_from_start && user.messages.is_empty() {
                user.send(0, &KEYS).await?;
            }
            let has_failed = consuming == Consuming::Failing
                && (user.behaviour.sent_back || user.behaviour.changed_invisible_time);
            // So that nobody has to wait for the retry.
            if has_failed && !is_hurried && user.finished.iter().eq(["A", "C"]) {
                is_hurried = true;
                context.control_clock("scale", 5).await?;
            }
        }
        if is_hurried {
            context.control_clock("scale", 1).await?;
        }
        stage.verify(true, DONE).await?;
        Ok(user)
    }

    /// Sends messages that are meant for it.
    async fn send(&mut self, queue_id: i32, keys: &[&str]) -> anyhow::Result<()> {
        self.messages.extend(send(self.task, self.context, queue_id, keys).await?);
        Ok(())
    }

    /// Waits until it has finished these messages.
    async fn finish(&mut self, stage: &Stage, keys: &[&str]) -> anyhow::Result<()> {
        while self.is_working_on(keys, true)? {
            self.poll(stage).await?;
        }
        Ok(())
    }

    /// Says whether some of these messages are unfinished, which is a mistake unless it `may_go_on` and has time left.
    fn is_working_on(&self, keys: &[&str], may_go_on: bool) -> anyhow::Result<bool> {
        let rest: Vec<_> = keys.iter().copied().filter(|key| !self.finished.contains(*key)).collect();
        let rest = rest.join(", ");
        require!(
            rest.is_empty() || (may_go_on && self.observer.has_time_left()),
            "Your consumer has not finished {rest}. Acknowledge each message, and keep it running until it commits its \
             offsets.",
            "它没有处理完 {rest}。请确认每条消息，并让消费者运行到提交位点为止。",
        );
        Ok(!rest.is_empty())
    }

    /// Judges its requests and events of the next poll interval.
    async fn poll(&mut self, stage: &Stage) -> anyhow::Result<()> {
        let (requests, events) = self.observer.poll().await;
        requests.iter().try_for_each(|request| self.behaviour.judge(self.task, request))?;
        if self.behaviour.has_pulled_from_start {
            self.observer.mark_started();
        }
        for event in events.iter().filter(|event| event.group != TOOLS_CONSUMER_GROUP) {
            self.has_left |= self.behaviour.has_pulled_from_start && event.kind == EventKind::ConsumerLeft;
            if matches!(event.kind, EventKind::Delivered { .. }) && event.topic.starts_with(RETRY_PREFIX) {
                let queue = self.context.queue(&event.topic, event.queue_id);
                self.messages.retain(|message| message.queue != queue);
                self.messages.extend(self.context.messages(&queue).await?);
            }
            self.judge(stage.say(YOURS), event)?;
        }
        Ok(())
    }

    fn judge(&mut self, lane: &str, event: &Event) -> anyhow::Result<()> {
        let offsets = match event.kind {
            EventKind::Delivered { end, .. } => event.offset..end,
            EventKind::Committed => 0..event.offset,
            _ => event.offset..event.offset + 1,
        };
        let is_concerned = |it: &&Message| {
            it.queue.topic == event.topic
                && it.queue.queue_id == event.queue_id
                && offsets.contains(&it.offset)
        };
        for message in self.messages.iter().filter(is_concerned) {
            let (key, is_bad, is_retry) = (&message.key, message.body == "bad", message.reconsume_times > 0);
            let is_finished = match event.kind {
                EventKind::Delivered { .. } => {
                    require!(
                        !is_retry || is_bad || key == LENT,
                        "{key} was redelivered, but should have succeeded.",
                        "{key} 没有问题，却又来了一次。"
                    );
                    if is_retry && is_bad {
                        self.context.trace.moved(Move::Failed(lane.to_owned(), message.clone()));
                    }
                    self.context.trace.moved(Move::Delivered(lane.to_owned(), message.clone()));
                    self.delivered.insert(key.clone());
                    !self.commits || (is_retry && is_bad)
                }
                EventKind::Failed => {
                    require!(
                        is_bad,
                        "Your consumer failed {key}, which should succeed.",
                        "{key} 没有问题，它却退回了。"
                    );
                    false
                }
                _ => {
                    require!(
                        self.delivered.contains(key),
                        "Your consumer skipped {key}. Subscribe to all tags with *.",
                        "它跳过了 {key}。请用 * 订阅所有 Tag。"
                    );
                    // A retry is acknowledged when it becomes a dead letter.
                    require!(
                        !is_bad || is_retry || self.behaviour.sent_back,
                        "Your consumer returned success for {key}, so it is never retried. Return a failure instead.",
                        "它对 {key} 返回了成功，{key} 再也不会重来。请返回消费失败。",
                    );
                    !is_bad
                }
            };
            self.finished.extend(is_finished.then(|| key.clone()));
        }
        Ok(())
    }
}
