//! Lesson `lite`: one small ordered queue per conversation, inside one parent topic.

use rmq_lite_client::Queue;
use rmq_lite_protocol::group_attributes::{LITE_BIND_TOPIC, LITE_SUB_MODEL};
use rmq_lite_protocol::wire::body::group::SubscriptionGroupConfig;
use rmq_lite_protocol::wire::message::property_name;

use super::{Snippet, Stage};
use crate::clients::lite::LiteConsumer;
use crate::clients::{Context, Producer};

const TOPIC: &str = "chats";
const GROUP: &str = "agents";

pub(super) async fn teach(stage: &mut Stage, context: &Context) -> anyhow::Result<()> {
    // No message may come again, and no lite topic expire, while the reader thinks.
    context.control_clock("freeze", true).await?;
    let queue =
        context.typed_topic(TOPIC, 1, Some("+message.type=LITE,+lite.topic.expiration=30")).await?.remove(0);
    let mut group =
        SubscriptionGroupConfig { consume_message_orderly: true, ..SubscriptionGroupConfig::new(GROUP) };
    for (key, value) in [(LITE_BIND_TOPIC, TOPIC), (LITE_SUB_MODEL, "Exclusive")] {
        group.attributes.insert(format!("+{key}"), value.to_owned());
    }
    context.cluster.put_group(&queue.address, &group).await?;
    let app = App { context, producer: Producer::join(context, "app", "apps").await?, queue };
    let first = LiteConsumer::join(context, "agent-1", GROUP, TOPIC).await?;
    let second = LiteConsumer::join(context, "agent-2", GROUP, TOPIC).await?;

    stage
        .claim(
            ["One queue per conversation", "每个会话一个队列"],
            [
                "Consumers of one group each choose their own lite topics, and receive only those.",
                "同一个组的消费者各自选择 Lite Topic，只收到自己订阅的那些。",
            ],
        )
        .await?;
    stage
        .act([
            "Ann, Bob and Cem write, each to a lite topic of their own inside the topic \"chats\". Agent 1 subscribes \
             to ann, and agent 2 to bob.",
            "Ann、Bob 和 Cem 发来消息，各用 Topic“chats”里自己的 Lite Topic。客服 1 订阅 ann，客服 2 订阅 bob。",
        ])
        .await;
    first.subscribe("ann").await?;
    second.subscribe("bob").await?;
    app.send(&["ann-1", "bob-1", "cem-1", "ann-2"]).await?;
    let received = [first.consume(2).await?, second.consume(1).await?];
    draw(stage, &received);
    stage
        .verify(
            received[0] == ["ann-1", "ann-2"] && received[1] == ["bob-1"],
            [
                "Each agent received its own conversation, in order. Nobody received Cem's.",
                "每个客服按顺序收到了自己的会话。Cem 的消息没有人收到。",
            ],
        )
        .await?;
    stage
        .because([
            "A lite topic appears with its first message and is only an index into the parent's log, so a broker can \
             have very many. In an ordinary group, all consumers must subscribe to the same topics.",
            "Lite Topic 随第一条消息出现，只是指向父 Topic 日志的索引，所以数量可以非常多。而普通的组要求所有消费者的订阅一致。",
        ])
        .await;
    stage.by_hand(Snippet::SendLite, &format!("topicStatus -t {TOPIC}")).await;

    stage
        .claim(
            ["Subscribing later", "稍后订阅"],
            [
                "Messages wait in a lite topic until a consumer subscribes to it.",
                "消息会留在 Lite Topic 里，等到有消费者订阅。",
            ],
        )
        .await?;
    stage
        .act([
            "Cem writes again. Then agent 2, which is running, also subscribes to cem.",
            "Cem 又发来一条。随后，正在运行的客服 2 再订阅 cem。",
        ])
        .await;
    first.renew(&["ann"]).await?;
    second.renew(&["bob"]).await?;
    app.send(&["cem-2"]).await?;
    second.subscribe("cem").await?;
    let received = [first.consume(0).await?, second.consume(2).await?];
    draw(stage, &received);
    stage
        .verify(
            received[0].is_empty() && received[1] == ["cem-1", "cem-2"],
            ["Agent 2 received both of Cem's messages.", "客服 2 收到了 Cem 的两条消息。"],
        )
        .await?;
    stage
        .because([
            "Subscriptions belong to a client and change at run time, without a rebalance. Offsets belong to the group: \
             it has one in each lite topic, and none in the parent.",
            "订阅属于客户端，可以在运行时修改，不触发重平衡。位点属于消费者组：每个 Lite Topic 一个，父 Topic 里没有。",
        ])
        .await;
    stage.by_hand(Snippet::SubscribeLite, &format!("queryMsgByKey -t {TOPIC} -k cem-1")).await;
    stage.see(&format!("topic lite {TOPIC}")).await;

    stage
        .claim(
            ["A slow message", "处理得慢的消息"],
            [
                "An unacknowledged message blocks its own lite topic, and no other.",
                "未确认的消息只会堵住它自己的 Lite Topic，不影响其他的。",
            ],
        )
        .await?;
    stage
        .act([
            "Agent 2 receives bob-2 and is busy with it (…) while bob-3 and cem-3 arrive. It keeps receiving, and \
             later acknowledges bob-2.",
            "客服 2 收到 bob-2，还在处理（…）时来了 bob-3 和 cem-3。它继续接收，稍后才确认 bob-2。",
        ])
        .await;
    second.renew(&["bob", "cem"]).await?;
    app.send(&["bob-2"]).await?;
    let slow = second.receive().await?;
    app.send(&["bob-3", "cem-3"]).await?;
    let before = second.consume(1).await?;
    second.acknowledge(&slow).await?;
    let after = second.consume(1).await?;
    stage.lane(
        stage.say(["before", "确认之前"]),
        ["bob-2·…"].into_iter().chain(before.iter().map(String::as_str)),
    );
    stage.lane(stage.say(["after", "确认之后"]), after.iter().map(String::as_str));
    stage
        .verify(
            slow.message.key == "bob-2" && before == ["cem-3"] && after == ["bob-3"],
            [
                "Cem's message came at once. bob-3 came only after the acknowledgement.",
                "Cem 的消息立刻就到了。bob-3 在确认之后才到。",
            ],
        )
        .await?;
    stage
        .because([
            "Each lite topic is consumed in order. There is no retry topic: when the invisible time ends, delivery \
             starts again at the group's offset.",
            "每个 Lite Topic 都按顺序消费。没有重试 Topic：不可见时间到期后，从该组的位点重新投递。",
        ])
        .await;
    stage.by_hand(Snippet::SubscribeLite, &format!("queryMsgByKey -t {TOPIC} -k bob-3")).await;
    stage.see(&format!("message list {TOPIC} --lite-topic bob")).await;

    stage
        .claim(
            ["Taking over", "接管"],
            [
                "In an exclusive group, the latest subscriber takes a lite topic over and continues at the group's offset.",
                "在独占模式的组里，最后订阅的消费者接管 Lite Topic，并从该组的位点继续。",
            ],
        )
        .await?;
    stage
        .act([
            "Ann reconnects and reaches agent 2, which subscribes to ann. She writes again. Agent 1 tries to receive first.",
            "Ann 重新连接后到了客服 2，它于是订阅 ann。Ann 又发来一条。客服 1 先来接收。",
        ])
        .await;
    first.renew(&["ann"]).await?;
    second.renew(&["bob", "cem"]).await?;
    second.subscribe("ann").await?;
    app.send(&["ann-3"]).await?;
    let received = [first.consume(0).await?, second.consume(1).await?];
    draw(stage, &received);
    stage
        .verify(
            received[0].is_empty() && received[1] == ["ann-3"],
            [
                "Agent 1 received nothing. Agent 2 received only the new message.",
                "客服 1 什么也没收到。客服 2 只收到了新的那条。",
            ],
        )
        .await?;
    stage
        .because([
            "The group has lite.sub.model=Exclusive, so the broker unsubscribed agent 1. By default a lite topic is \
             shared, and each batch goes to one of its subscribers.",
            "该组设置了 lite.sub.model=Exclusive，所以 Broker 取消了客服 1 的订阅。默认是共享模式，每批消息发给其中一个订阅者。",
        ])
        .await;
    stage.by_hand(Snippet::SubscribeLite, &format!("consumerConnection -g {GROUP}")).await;
    stage.see(&format!("group show {GROUP}")).await;

    stage
        .claim(
            ["Expiry", "过期"],
            [
                "A lite topic expires some time after its last message, and the others are not affected.",
                "Lite Topic 在最后一条消息之后一段时间过期，其他的不受影响。",
            ],
        )
        .await?;
    stage
        .act([
            "The parent's expiration is 30 minutes. Dora writes, and nobody subscribes. Ann writes 25 minutes later. \
             Another 10 minutes pass.",
            "父 Topic 的过期时间是 30 分钟。Dora 发来消息，没有人订阅。25 分钟后 Ann 发来消息。再过 10 分钟。",
        ])
        .await;
    app.send(&["dora-1"]).await?;
    context.control_clock("advance", "25m").await?;
    app.send(&["ann-4"]).await?;
    let names = async || {
        let page = context.lite_topics(TOPIC).await?;
        anyhow::Ok(page.lite_topics.into_iter().map(|it| it.name).collect::<Vec<_>>())
    };
    let before = names().await?;
    context.control_clock("advance", "10m").await?;
    let fewer = async || Ok(Some(names().await?).filter(|after| after.len() <= 2));
    let after = context.until("the unused lite topics expire", fewer).await?;
    stage.lane("25 min", before.iter().map(String::as_str));
    stage.lane("35 min", after.iter().map(String::as_str));
    stage
        .verify(
            before == ["ann", "bob", "cem", "dora"] && after == ["ann", "dora"],
            [
                "bob and cem have expired. ann is recent, and dora has a message that the group has not read.",
                "bob 和 cem 已过期。ann 刚有过消息，dora 里还有该组未读的消息。",
            ],
        )
        .await?;
    stage
        .because([
            "Expiry deletes a lite topic's index and offsets; its messages stay in the parent. Apache would \
             also delete dora, unread. Without lite.topic.expiration, lite topics never expire.",
            "过期会删除 Lite Topic 的索引和位点，消息仍留在父 Topic 里。Apache 会把未读的 dora 也删掉。不设置 lite.topic.expiration 则永不过期。",
        ])
        .await;
    stage.by_hand(Snippet::SendLite, &format!("queryMsgByKey -t {TOPIC} -k dora-1")).await;
    stage.see(&format!("topic lite {TOPIC}")).await;
    Ok(())
}

/// The chat application.
struct App<'a> {
    context: &'a Context,
    producer: Producer,
    queue: Queue,
}

impl App<'_> {
    /// Sends messages with keys such as `ann-1`, each to the lite topic before the dash, and waits until they can be read.
    async fn send(&self, keys: &[&str]) -> anyhow::Result<()> {
        for key in keys {
            let properties = [(property_name::LITE_TOPIC, key.split('-').next().unwrap_or(key))];
            let sent = self.producer.send_with(&self.queue, key, "hello", &properties).await?;
            self.context.readable(&[sent]).await?;
        }
        Ok(())
    }
}

fn draw(stage: &Stage, received: &[Vec<String>; 2]) {
    for (agent, keys) in ["agent-1", "agent-2"].into_iter().zip(received) {
        stage.lane(agent, keys.iter().map(String::as_str));
    }
}
