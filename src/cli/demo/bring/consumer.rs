//! The reader's own consumer: how it is asked to consume, and what can be wrong with its requests and answers.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::super::clients::trace::Move;
use super::super::clients::{Message, Producer, World};
use super::super::explain::readable;
use super::super::snippets::Snippet;
use super::super::{Stage, Text};
use super::{KEYS, Observer, Task, YOURS, require};
use crate::broker::event::What;
use crate::broker::name::{RETRY_PREFIX, TOOLS_CONSUMER_GROUP};
use crate::broker::requests::RecordedRequest;
use crate::server::Server;
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::body::heartbeat::{HeartbeatData, MessageModel};
use crate::wire::fastjson;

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
                ["Take one after the other, as an orderly consumer.", "请用顺序消费，逐条处理。"],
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
        // One that remembers an offset of an earlier lesson is corrected by the server first.
        self.listens |= field("queueOffset").is_none_or(|offset| offset == "0");
        Ok(())
    }
}

fn is_of_broadcast(heartbeat: &RecordedRequest) -> Option<bool> {
    let heartbeat: HeartbeatData = fastjson::from_slice(&STANDARD.decode(&heartbeat.body).ok()?).ok()?;
    Some(heartbeat.consumer_data_set.iter().any(|it| it.message_model == MessageModel::Broadcasting))
}

/// Sends messages and waits until the consumer is done with them; the error may be a [`super::Mistake`].
pub(super) async fn watch(
    task: Task,
    stage: &mut Stage,
    world: &World,
    server: &Server,
) -> anyhow::Result<()> {
    let Task { topic, group, consuming, .. } = task;
    let queue = world.topic(topic, 1).await?.remove(0);
    // Clients by gRPC are told by the server whether to keep the order.
    let consume_message_orderly = consuming == Consuming::Orderly;
    let config = SubscriptionGroupConfig { consume_message_orderly, ..SubscriptionGroupConfig::new(group) };
    world.cluster.put_group(&queue.address, &config).await?;
    let producer = Producer::join(world, "producer", "producers").await?;
    let send = async || {
        let mut sent = Vec::new();
        for key in KEYS {
            let is_bad = consuming == Consuming::Failing && key == "B";
            sent.push(producer.send(&queue, key, if is_bad { "bad" } else { "good" }).await?);
        }
        anyhow::Ok(sent)
    };
    // A broadcast member begins at the end, so its messages are sent when it is there.
    let mut sent = if consuming == Consuming::Broadcast { Vec::new() } else { send().await? };
    world.cluster.commit(&queue, group, 0).await?;

    let (claim, [english, chinese], snippet) = consuming.describe();
    stage.claim(["Your consumer", "你的消费者"], claim).await?;
    stage
        .act([
            &format!("Consume the topic {topic} in the group {group}. Three messages come. {english}"),
            &format!("以组 {group} 消费 Topic {topic}，共三条消息。{chinese}"),
        ])
        .await;
    let mut observer = Observer::invite(stage, world, server, &[snippet]).await?;
    let yours = || stage.say(YOURS).to_owned();
    let (mut conduct, mut given, mut open) = (Conduct::default(), BTreeSet::new(), KEYS.to_vec());
    let (mut has_left, mut is_hurried) = (false, false);
    while !open.is_empty() {
        let rest = open.join(", ");
        require!(
            observer.is_patient() && !has_left,
            "It has not finished {rest}. Acknowledge each message, and let the consumer run until it has committed.",
            "它没有处理完 {rest}。请确认每条消息，并让消费者运行到提交位点为止。",
        );
        let (requests, events) = observer.look().await;
        requests.iter().try_for_each(|request| conduct.judge(task, request))?;
        if conduct.listens {
            observer.has_begun();
            if sent.is_empty() {
                sent = send().await?;
            }
        }
        for (event, names) in events.iter().filter(|(_, names)| *names.group != *TOOLS_CONSUMER_GROUP) {
            has_left |= conduct.listens && event.what == What::Member { joined: false, producer: false };
            if event.what == What::Delivered && names.topic.starts_with(RETRY_PREFIX) {
                let again = world.first(&world.queue(&names.topic, event.queue_id)).await?;
                let key = again.key.clone();
                require!(
                    again.body == "bad",
                    "{key} came again, although it is good.",
                    "{key} 没有问题，却又来了一次。"
                );
                open.retain(|other| *other != key);
                world.trace.moved(Move::Failed(yours(), again.clone()));
                world.trace.moved(Move::Given(yours(), again));
            }
            let offsets = match event.what {
                What::Delivered => event.from..event.to,
                What::Committed => 0..event.from,
                _ => event.from..event.from + 1,
            };
            for message in sent.iter().filter(|it| *names.topic == *topic && offsets.contains(&it.offset)) {
                let Message { key, body, .. } = message;
                let is_done = match event.what {
                    What::Delivered => {
                        given.insert(key.clone());
                        world.trace.moved(Move::Given(yours(), message.clone()));
                        consuming == Consuming::Broadcast
                    }
                    What::Failed { .. } => {
                        require!(
                            body == "bad",
                            "It gave {key} back, which is good.",
                            "{key} 没有问题，它却退回了。"
                        );
                        false
                    }
                    _ => {
                        require!(
                            given.contains(key),
                            "It skipped {key}. Subscribe to all tags, with *.",
                            "它跳过了 {key}。请用 * 订阅所有 Tag。"
                        );
                        require!(
                            body != "bad" || conduct.gave_back,
                            "It answered that {key} has succeeded, so {key} never comes again. Answer that it has failed.",
                            "它对 {key} 返回了成功，{key} 再也不会重来。请返回消费失败。",
                        );
                        body != "bad"
                    }
                };
                open.retain(|other| !is_done || other != key);
            }
        }
        // So that nobody has to wait for the retry.
        if open == ["B"]
            && (conduct.gave_back || conduct.postponed)
            && consuming == Consuming::Failing
            && !is_hurried
        {
            is_hurried = true;
            world.travel("scale", 5).await?;
        }
    }
    world.travel("scale", 1).await?;
    Ok(())
}
