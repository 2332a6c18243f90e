//! The reader's own consumer: how it is asked to consume, and what can be wrong with its requests and answers.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::super::clients::trace::Move;
use super::super::clients::{Consumer, Message, Producer, World};
use super::super::explain::readable;
use super::super::snippets::Snippet;
use super::super::{Lesson, Stage, Text, ha};
use super::{DONE, KEYS, Observer, Task, YOURS, require};
use crate::broker::event::{Event, Names, What};
use crate::broker::name::{RETRY_PREFIX, TOOLS_CONSUMER_GROUP};
use crate::broker::requests::RecordedRequest;
use crate::server::Server;
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::body::heartbeat::{HeartbeatData, MessageModel};
use crate::wire::fastjson;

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
    /// Returns what is claimed, what the reader is told beside topic and group, and code that helps.
    fn describe(self) -> (Text<'static>, Text<'static>, Snippet) {
        match self {
            Self::All => (
                ["Your consumer finishes every message.", "你的消费者处理完每一条消息。"],
                ["Answer that each has succeeded.", "每条都返回成功。"],
                Snippet::Consume,
            ),
            Self::Orderly => (
                ["Your consumer works in order.", "你的消费者按顺序消费。"],
                [
                    "Take one after the other, as an orderly consumer. One with the body \"bad\" comes later, and must fail.",
                    "请用顺序消费，逐条处理。稍后消息体为“bad”的那条要失败。",
                ],
                Snippet::Orderly,
            ),
            Self::Failing => (
                ["Your consumer gives back what it cannot handle.", "你的消费者会退回处理不了的消息。"],
                [
                    "The one with the body \"bad\" must fail, the others succeed.",
                    "消息体为“bad”的要失败，其余的要成功。",
                ],
                Snippet::Consume,
            ),
            Self::Broadcast => (
                [
                    "Your consumer gets every message, whoever else does.",
                    "无论还有谁在消费，你的消费者都收到每条消息。",
                ],
                [
                    "Use broadcasting; by gRPC, add something of your own to the name of the group.",
                    "请用广播模式；gRPC 客户端请在组名后加上自己的后缀。",
                ],
                Snippet::Broadcast,
            ),
            Self::Pop => (
                [
                    "Your consumer pops messages and acknowledges each.",
                    "你的消费者用 Pop 取消息，并逐条确认。",
                ],
                ["Pop them, as the clients by gRPC do.", "请像 gRPC 客户端那样用 Pop 消费。"],
                Snippet::Pop,
            ),
        }
    }
}

/// What a consumer's requests have shown so far.
#[derive(Default)]
struct Conduct {
    /// Whether queue 1 is still that of [`OTHER`].
    has_to_share: bool,
    pops: bool,
    locks: bool,
    broadcasts: bool,
    /// Whether it has asked for the first message of the topic.
    listens: bool,
    gave_back: bool,
    /// Whether it has changed for how long a message is invisible, which is how one that pops gives it back.
    postponed: bool,
}

impl Conduct {
    fn judge(
        &mut self,
        Task { topic, group, consuming, .. }: Task,
        request: &RecordedRequest,
    ) -> anyhow::Result<()> {
        let field = |name| request.fields.get(name).map(|value: &String| readable(value.as_bytes()));
        let pulls = match &*request.request {
            "PULL_MESSAGE" | "LITE_PULL_MESSAGE" => true,
            "POP_MESSAGE" | "ReceiveMessage" => false,
            other => {
                self.locks |= other == "LOCK_BATCH_MQ";
                self.broadcasts |= other == "HEART_BEAT" && is_of_broadcast(request).unwrap_or(false);
                self.gave_back |= other == "CONSUMER_SEND_MSG_BACK";
                self.postponed |=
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
            "It reads the topic {read}, not {topic}.",
            "它读的是 Topic {read}，而不是 {topic}。"
        );
        if consuming == Consuming::Broadcast {
            require!(
                self.broadcasts || by != group,
                "It shares the messages with the other members of {group}: that is clustering, not broadcasting.",
                "它与 {group} 的其他成员分摊消息：这是集群模式，不是广播模式。",
            );
        } else {
            require!(
                by == group,
                "It is in the group {by}, not in {group}.",
                "它在组 {by} 里，而不是 {group}。"
            );
            require!(
                !self.broadcasts,
                "It broadcasts, so the server never learns how far it is.",
                "它用了广播模式，服务器无从知道它的进度。"
            );
        }
        require!(
            consuming != Consuming::Orderly || !pulls || self.locks,
            "It pulls without locking the queue, so another consumer could overtake it. Use an orderly listener.",
            "它没有锁定队列就拉取消息，别的消费者可能抢在它前面。请使用顺序消费的监听器。",
        );
        require!(
            consuming != Consuming::Pop || !pulls,
            "It pulls, which takes a whole queue. Use a SimpleConsumer of a client by gRPC.",
            "它用的是 Pull，会独占整个队列。请使用 gRPC 客户端的 SimpleConsumer。",
        );
        require!(
            !pulls || !self.has_to_share || field("queueId").is_none_or(|id| id != "1"),
            "It reads queue 1, which belongs to another member of {group}. Subscribe, and let the library share the queues.",
            "它读了队列 1，而这个队列属于 {group} 的另一个成员。请用订阅的方式，让客户端库分配队列。",
        );
        self.pops = !pulls;
        // One that remembers an offset of an earlier lesson is corrected by the server first.
        self.listens |= field("queueOffset").is_none_or(|offset| offset == "0");
        Ok(())
    }
}

fn is_of_broadcast(heartbeat: &RecordedRequest) -> Option<bool> {
    let heartbeat: HeartbeatData = fastjson::from_slice(&STANDARD.decode(&heartbeat.body).ok()?).ok()?;
    Some(heartbeat.consumer_data_set.iter().any(|it| it.message_model == MessageModel::Broadcasting))
}

/// Takes the consumer through its steps; the error may be a [`super::Mistake`].
pub(super) async fn teach(
    task: Task,
    stage: &mut Stage,
    world: &World,
    server: &Server,
) -> anyhow::Result<()> {
    let Task { lesson, topic, group, consuming, .. } = task;
    // Clients by gRPC are told by the server whether to keep the order.
    let consume_message_orderly = consuming == Consuming::Orderly;
    let config = SubscriptionGroupConfig { consume_message_orderly, ..SubscriptionGroupConfig::new(group) };
    let prepare = async |master: &World| {
        for queue in master.topic(topic, if task.is_shared() { 2 } else { 1 }).await? {
            master.cluster.put_group(&queue.address, &config).await?;
            master.cluster.commit(&queue, group, 0).await?;
        }
        Ok(())
    };
    world.at_master(prepare).await?;
    let start = async |stage: &mut Stage| Brought::start(task, stage, world, server).await;
    let other = async || Consumer::join(world, OTHER, group, topic).await;
    match lesson {
        Lesson::Ordered => {
            let other = other().await?;
            let mut yours = start(stage).await?;
            yours.takes_over(stage, other).await?;
            yours.suspends(stage).await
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
            other.set_to_pop(topic).await?;
            send(task, world, 0, &[LENT]).await?;
            let mut lent = other.pop(topic).await?;
            // However long the reader takes.
            other.keep(&mut lent, 12 * 3_600_000).await?;
            start(stage).await?.gets_what_was_lent(stage, other, lent).await
        }
        Lesson::Ha => {
            ha::reconnect_slave(world).await?;
            start(stage).await?.reads_from_the_slave(stage, server).await
        }
        Lesson::Failover => start(stage).await?.follows_the_leader(stage, server).await,
    }
}

/// Sends a message for each key to a queue.
async fn send(task: Task, world: &World, queue_id: i32, keys: &[&str]) -> anyhow::Result<Vec<Message>> {
    let send = async |master: &World| {
        let (producer, mut sent) = (Producer::join(master, "producer", "producers").await?, Vec::new());
        for key in keys {
            let is_bad =
                matches!((task.consuming, *key), (Consuming::Failing, "B") | (Consuming::Orderly, "H"));
            let body = if is_bad { "bad" } else { "good" };
            sent.push(producer.send(&master.queue(task.topic, queue_id), key, body).await?);
        }
        Ok(sent)
    };
    world.at_master(send).await
}

/// The reader's consumer, as far as the brokers know it.
struct Brought<'a> {
    task: Task,
    world: &'a World,
    observer: Observer<'a>,
    conduct: Conduct,
    /// The messages that are meant for it, with their retries.
    messages: Vec<Message>,
    /// Keys of those that it was given, and of those that it has finished. A bad one is finished when it has come again.
    given: BTreeSet<String>,
    finished: BTreeSet<String>,
    /// Whether it tells a broker what it has finished; otherwise what it was given counts as that.
    commits: bool,
    has_left: bool,
}

impl<'a> Brought<'a> {
    /// The first step: waits for the consumer, and until it has finished three messages.
    async fn start(task: Task, stage: &mut Stage, world: &'a World, server: &Server) -> anyhow::Result<Self> {
        let Task { topic, group, consuming, .. } = task;
        let commits = consuming != Consuming::Broadcast;
        // A broadcast member begins at the end, so its messages are sent when it is there.
        let messages = send(task, world, 0, if commits { &KEYS } else { &[] }).await?;
        let (claim, [english, chinese], snippet) = consuming.describe();
        stage.claim(["Your consumer", "你的消费者"], claim).await?;
        stage
            .act([
                &format!("Consume the topic {topic} in the group {group}. Three messages come. {english}"),
                &format!("以组 {group} 消费 Topic {topic}，先来三条消息。{chinese}"),
            ])
            .await;
        let mut yours = Self {
            task,
            world,
            observer: Observer::invite(stage, world, server, &[snippet]).await,
            conduct: Conduct { has_to_share: task.is_shared(), ..Conduct::default() },
            messages,
            given: BTreeSet::new(),
            finished: BTreeSet::new(),
            commits,
            has_left: false,
        };
        let mut is_hurried = false;
        while yours.is_working_on(&KEYS, !yours.has_left)? {
            yours.look(stage).await?;
            if yours.conduct.listens && yours.messages.is_empty() {
                yours.send(0, &KEYS).await?;
            }
            let has_failed =
                consuming == Consuming::Failing && (yours.conduct.gave_back || yours.conduct.postponed);
            // So that nobody has to wait for the retry.
            if has_failed && !is_hurried && yours.finished.iter().eq(["A", "C"]) {
                is_hurried = true;
                world.travel("scale", 5).await?;
            }
        }
        if is_hurried {
            world.travel("scale", 1).await?;
        }
        stage.found(true, DONE).await?;
        Ok(yours)
    }

    /// Sends messages that are meant for it.
    async fn send(&mut self, queue_id: i32, keys: &[&str]) -> anyhow::Result<()> {
        self.messages.extend(send(self.task, self.world, queue_id, keys).await?);
        Ok(())
    }

    /// Waits until it has finished these messages.
    async fn finish(&mut self, stage: &Stage, keys: &[&str]) -> anyhow::Result<()> {
        while self.is_working_on(keys, true)? {
            self.look(stage).await?;
        }
        Ok(())
    }

    /// Says whether some of these messages are unfinished, which is a mistake unless it `may_go_on` and has time left.
    fn is_working_on(&self, keys: &[&str], may_go_on: bool) -> anyhow::Result<bool> {
        let rest: Vec<_> = keys.iter().copied().filter(|key| !self.finished.contains(*key)).collect();
        let rest = rest.join(", ");
        require!(
            rest.is_empty() || (may_go_on && self.observer.is_patient()),
            "It has not finished {rest}. Acknowledge each message, and let the consumer run until it has committed.",
            "它没有处理完 {rest}。请确认每条消息，并让消费者运行到提交位点为止。",
        );
        Ok(!rest.is_empty())
    }

    /// Judges what it does in the next moment.
    async fn look(&mut self, stage: &Stage) -> anyhow::Result<()> {
        let (requests, events) = self.observer.look().await;
        requests.iter().try_for_each(|request| self.conduct.judge(self.task, request))?;
        if self.conduct.listens {
            self.observer.has_begun();
        }
        for (event, names) in events.iter().filter(|(_, names)| *names.group != *TOOLS_CONSUMER_GROUP) {
            self.has_left |=
                self.conduct.listens && event.what == What::Member { joined: false, producer: false };
            if event.what == What::Delivered && names.topic.starts_with(RETRY_PREFIX) {
                let queue = self.world.queue(&names.topic, event.queue_id);
                self.messages.retain(|message| message.queue != queue);
                self.messages.extend(self.world.messages(&queue).await?);
            }
            self.judge(stage.say(YOURS), event, names)?;
        }
        Ok(())
    }

    fn judge(&mut self, lane: &str, event: &Event, names: &Names) -> anyhow::Result<()> {
        let offsets = match event.what {
            What::Delivered => event.from..event.to,
            What::Committed => 0..event.from,
            _ => event.from..event.from + 1,
        };
        let is_concerned = |it: &&Message| {
            it.queue.topic == *names.topic
                && it.queue.queue_id == event.queue_id
                && offsets.contains(&it.offset)
        };
        for message in self.messages.iter().filter(is_concerned) {
            let (key, is_bad, is_retry) = (&message.key, message.body == "bad", message.tries > 0);
            let is_finished = match event.what {
                What::Delivered => {
                    require!(
                        !is_retry || is_bad || key == LENT,
                        "{key} came again, although it is good.",
                        "{key} 没有问题，却又来了一次。"
                    );
                    if is_retry && is_bad {
                        self.world.trace.moved(Move::Failed(lane.to_owned(), message.clone()));
                    }
                    self.world.trace.moved(Move::Given(lane.to_owned(), message.clone()));
                    self.given.insert(key.clone());
                    !self.commits || (is_retry && is_bad)
                }
                What::Failed { .. } => {
                    require!(is_bad, "It gave {key} back, which is good.", "{key} 没有问题，它却退回了。");
                    false
                }
                _ => {
                    require!(
                        self.given.contains(key),
                        "It skipped {key}. Subscribe to all tags, with *.",
                        "它跳过了 {key}。请用 * 订阅所有 Tag。"
                    );
                    // A retry is acknowledged when it becomes a dead letter.
                    require!(
                        !is_bad || is_retry || self.conduct.gave_back,
                        "It answered that {key} has succeeded, so {key} never comes again. Answer that it has failed.",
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
