//! Lesson `pop`: consumers that are lent messages instead of queues.

use super::{Snippet, Stage};
use crate::clients::pop::Popped;
use crate::clients::{Consumer, Context, Producer};

const TOPIC: &str = "calls";
const GROUP: &str = "agents";

pub(super) async fn teach(stage: &mut Stage, context: &Context) -> anyhow::Result<()> {
    let queue = context.topic(TOPIC, 1).await?.remove(0);
    let desk = Producer::join(context, "desk", "desks").await?;
    let first = Consumer::join(context, "agent-1", GROUP, TOPIC).await?;
    let second = Consumer::join(context, "agent-2", GROUP, TOPIC).await?;
    let third = Consumer::join(context, "agent-3", GROUP, TOPIC).await?;
    // No message may come again while the reader thinks.
    context.control_clock("freeze", true).await?;

    stage
        .claim(
            ["One queue, three consumers", "一个队列，三个消费者"],
            [
                "With POP, several consumers can read the same queue at the same time.",
                "用 POP 消费时，多个消费者可以同时从同一个队列取消息。",
            ],
        )
        .await?;
    stage
        .act([
            "A topic has one queue. Three calls arrive, and three agents pop one each. None is acknowledged yet.",
            "Topic 只有一个队列。来了三个电话，三个客服各取一个，谁都还没处理完。",
        ])
        .await;
    for name in ["Ann", "Bob", "Cem"] {
        desk.send(&queue, name, "rings").await?;
    }
    let ann = first.pop(TOPIC).await?;
    let bob = second.pop(TOPIC).await?;
    let cem = third.pop(TOPIC).await?;
    for (agent, call) in [("agent-1", &ann), ("agent-2", &bob), ("agent-3", &cem)] {
        stage.lane(agent, [name(call)]);
    }
    stage
        .verify(
            [&ann, &bob, &cem].map(name) == ["Ann", "Bob", "Cem"]
                && [&ann, &bob, &cem].iter().all(|call| call.message.queue == queue),
            [
                "Each agent received a different call, all from queue 0.",
                "每个客服拿到的电话都不同，而且都来自队列 0。",
            ],
        )
        .await?;
    stage
        .because([
            "The broker assigns messages, not queues, so there is no rebalance and no idle consumer. The 5.x gRPC \
             clients use POP. Java's remoting client does with setClientRebalance(false), if the group's mode is POP.",
            "Broker 分配的是消息，不是队列，所以没有重平衡，也没有空闲的消费者。5.x 的 gRPC 客户端使用 POP；\
             Java 的 remoting 客户端在 setClientRebalance(false) 且该组设为 POP 模式后也是如此。",
        ])
        .await;
    stage.by_hand(Snippet::Pop, &format!("consumerConnection -g {GROUP}")).await;

    stage
        .claim(
            ["A slow message", "处理得慢的消息"],
            [
                "A slow message does not block the ones behind it, and is invisible to other consumers in the meantime.",
                "处理得慢的消息不会堵住后面的，其间别人也收不到它。",
            ],
        )
        .await?;
    stage
        .act([
            "Ann's call takes a long time. Agents 2 and 3 acknowledge their calls, pop and acknowledge two new ones, \
             then pop again.",
            "Ann 说个不停。客服 2 和 3 处理完各自的电话并确认。又来两个电话，他们取走、处理完，再来取。",
        ])
        .await;
    second.acknowledge(&bob).await?;
    third.acknowledge(&cem).await?;
    for name in ["Dora", "Eve"] {
        desk.send(&queue, name, "rings").await?;
    }
    let dora = second.pop(TOPIC).await?;
    let eve = third.pop(TOPIC).await?;
    second.acknowledge(&dora).await?;
    third.acknowledge(&eve).await?;
    let more = [second.pop_now(TOPIC).await?, third.pop_now(TOPIC).await?];
    stage.lane("agent-1", [name(&ann)]);
    stage.lane("agent-2", [name(&bob), name(&dora)]);
    stage.lane("agent-3", [name(&cem), name(&eve)]);
    stage
        .verify(
            [&dora, &eve].map(name) == ["Dora", "Eve"] && more.iter().all(Option::is_none),
            [
                "Agents 2 and 3 received every call after Ann's, then nothing: her call is invisible to them.",
                "客服 2 和 3 接完了 Ann 后面的所有电话，之后再也取不到：Ann 的电话对他们不可见。",
            ],
        )
        .await?;
    stage
        .because([
            "POP acknowledges each message separately. Pull consumers commit one offset per queue, which cannot move \
             past an unfinished message.",
            "每条消息单独确认。而按队列消费时只有一个已提交的位点，它越不过还在处理的消息。",
        ])
        .await;
    stage.by_hand(Snippet::Pop, &format!("consumerProgress -g {GROUP}")).await;
    stage.see(&format!("offset show {GROUP}")).await;

    stage
        .claim(
            ["No acknowledgement", "没有确认"],
            [
                "A message that is not acknowledged in time is redelivered to the next consumer that pops.",
                "没有按时确认的消息会重来，谁先来取就给谁。",
            ],
        )
        .await?;
    stage
        .act([
            "Agent 1 crashes (†) during Ann's call, whose invisible time is 60 s. The other agents pop after 59.999 s, \
             and agent 3 again 1 ms later.",
            "客服 1 在 Ann 的电话中途宕机（†），这条消息的不可见时间是 60 秒。另外两个在 59.999 秒时来取，\
             再过 1 毫秒，客服 3 又来取。",
        ])
        .await;
    drop(first);
    context.control_clock("advance", "59s 999ms").await?;
    let early = [second.pop_now(TOPIC).await?, third.pop_now(TOPIC).await?];
    context.control_clock("advance", "1ms").await?;
    let again = third.pop(TOPIC).await?;
    third.acknowledge(&again).await?;
    stage.lane("agent-1", [name(&ann), "†"]);
    stage.lane("agent-3", [name(&again)]);
    stage
        .verify(
            early.iter().all(Option::is_none)
                && name(&again) == name(&ann)
                && again.message.reconsume_times == 1,
            [
                "Nothing was available at 59.999 s. At 60 s agent 3 received the call.",
                "59.999 秒时什么也没有，到 60 秒时客服 3 接到了 Ann 的电话。",
            ],
        )
        .await?;
    stage
        .because([
            "No crash detection is needed: the invisible time simply expires. Apache's broker can take a few seconds \
             longer. After 16 retries the message moves to the dead-letter queue.",
            "不需要检测客服 1 是否宕机：不可见时间到期即可。Apache 的 Broker 会再晚一到几秒。重试 16 次后，\
             消息进入死信队列。",
        ])
        .await;
    stage.by_hand(Snippet::Pop, &format!("printMsg -t %RETRY%{GROUP}_{TOPIC}")).await;
    stage.see("clock advance 1m").await;

    stage
        .claim(
            ["Extending the invisible time", "延长不可见时间"],
            [
                "A consumer that needs more time can extend a message's invisible time.",
                "消费者需要更久时可以延长时间，消息继续不可见。",
            ],
        )
        .await?;
    stage
        .act([
            "Agent 2 pops Finn's call and after 50 s extends it by 120 s. Agent 3 pops at 60 s and at 169.999 s. Then \
             agent 2 acknowledges, and the clock advances by an hour.",
            "客服 2 接了 Finn 的电话，50 秒后要求再延长 120 秒。客服 3 在取走后第 60 秒和第 169.999 秒各来取一次。\
             然后客服 2 确认，再把时钟快进一小时。",
        ])
        .await;
    desk.send(&queue, "Finn", "rings").await?;
    let mut finn = second.pop(TOPIC).await?;
    context.control_clock("advance", "50s").await?;
    second.change_invisible_time(&mut finn, 120_000).await?;
    context.control_clock("advance", "10s").await?;
    let after_60_s = third.pop_now(TOPIC).await?;
    context.control_clock("advance", "109s 999ms").await?;
    let after_169_s = third.pop_now(TOPIC).await?;
    second.acknowledge(&finn).await?;
    context.control_clock("advance", "1h").await?;
    let after_an_hour = third.pop_now(TOPIC).await?;
    stage.lane("agent-2", [name(&finn)]);
    stage.lane("agent-3", []);
    stage
        .verify(
            name(&finn) == "Finn" && [after_60_s, after_169_s, after_an_hour].iter().all(Option::is_none),
            ["Agent 3 received nothing, before or after the acknowledgement.", "客服 3 始终什么也没收到。"],
        )
        .await?;
    stage
        .because([
            "Call changeInvisibleDuration to do this. 5.x push consumers do not need to: the server renews their \
             messages while they are connected.",
            "这就是 changeInvisibleDuration。5.x 的推模式消费者不用自己要求：只要它还在，服务端就会自动续期。",
        ])
        .await;
    stage.by_hand(Snippet::Extend, &format!("queryMsgByKey -t {TOPIC} -k Finn")).await;
    stage.see(&format!("message list --topic {TOPIC}")).await;

    stage
        .claim(
            ["A late acknowledgement", "确认得太晚"],
            ["An acknowledgement after the invisible time has no effect.", "不可见时间过后的确认无效。"],
        )
        .await?;
    stage
        .act([
            "Agent 2 pops Gus's call and takes too long. After 60 s agent 3 also receives it. Agent 2 now acknowledges, \
             but agent 3 does not. The clock advances by another 60 s.",
            "客服 2 接了 Gus 的电话，忘了时间。60 秒后客服 3 也接到这个电话。这时客服 2 确认，客服 3 没有确认。再把时钟快进 60 秒。",
        ])
        .await;
    desk.send(&queue, "Gus", "rings").await?;
    let forgotten = second.pop(TOPIC).await?;
    context.control_clock("advance", "60s").await?;
    let repeated = third.pop(TOPIC).await?;
    second.acknowledge(&forgotten).await?;
    context.control_clock("advance", "60s").await?;
    let last = second.pop(TOPIC).await?;
    second.acknowledge(&last).await?;
    context.control_clock("advance", "1h").await?;
    let more = third.pop_now(TOPIC).await?;
    stage.lane("agent-2", [name(&forgotten), name(&last)]);
    stage.lane("agent-3", [name(&repeated)]);
    let calls = [&forgotten, &repeated, &last];
    stage
        .verify(
            calls.map(name) == ["Gus"; 3]
                && calls.map(|call| call.message.reconsume_times) == [0, 1, 2]
                && more.is_none(),
            [
                "The call was delivered three times. Only the last acknowledgement was in time, and it stopped the \
                 redeliveries.",
                "这个电话来了三次。只有最后一次及时的确认才让它不再重来。",
            ],
        )
        .await?;
    stage
        .because([
            "A receipt handle is valid for one delivery only. Set the invisible time above the processing time, and \
             make consumers idempotent.",
            "确认只针对某一次投递，由 receipt handle 标明。所以不可见时间要长于处理时间，并且消费要幂等。",
        ])
        .await;
    stage.by_hand(Snippet::Pop, &format!("topicStatus -t %RETRY%{GROUP}_{TOPIC}")).await;
    stage.see(&format!("group show {GROUP}")).await;
    Ok(())
}

/// Returns who calls.
fn name(call: &Popped) -> &str {
    &call.message.key
}
