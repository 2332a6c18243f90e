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
                "Consumers that pop get messages of the same queue at the same time.",
                "用 Pop 消费时，多个消费者可以同时从同一个队列取消息。",
            ],
        )
        .await?;
    stage
        .act([
            "A topic has a single queue. Three calls come, and each of three agents pops one. Nobody has finished yet.",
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
                "Each agent has another call, all of them from queue 0.",
                "每个客服拿到的电话都不同，而且都来自队列 0。",
            ],
        )
        .await?;
    stage
        .because([
            "The server lends out messages, not queues. So there is nothing to share among the members, and nobody is idle for \
             want of a queue. The gRPC clients of 5.x work like this, and Java's remoting client with setClientRebalance(false) once \
             the group's mode is POP.",
            "服务器借出的是消息，不是队列。所以成员之间不用分配队列，也没有谁因为分不到队列而闲着。\
             5.x 的 gRPC 客户端就是这样工作的；Java 的 remoting 客户端在 setClientRebalance(false) 且该组设为 POP 模式后也是如此。",
        ])
        .await;
    stage.by_hand(Snippet::Pop, &format!("consumerConnection -g {GROUP}")).await;
    stage
        .see(&format!(
            "NAMESRV_ADDR={} mqadmin setConsumeMode -c DefaultCluster -t {TOPIC} -g own -m POP",
            context.namesrv
        ))
        .await;

    stage
        .claim(
            ["A long call", "一个很长的电话"],
            [
                "A message that takes long does not hold up those behind it, and nobody else gets it meanwhile.",
                "处理得慢的消息不会堵住后面的，其间别人也收不到它。",
            ],
        )
        .await?;
    stage
        .act([
            "Ann has much to say. Agents 2 and 3 finish their calls and acknowledge them. Two more calls come; they take them, \
             finish them, and ask for more.",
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
                "Agents 2 and 3 took all the calls behind Ann's, and then there was nothing: hers is invisible.",
                "客服 2 和 3 接完了 Ann 后面的所有电话，之后再也取不到：Ann 的电话对他们不可见。",
            ],
        )
        .await?;
    stage
        .because([
            "Each message is acknowledged by itself. With queues there is one committed offset, which cannot pass a message that \
             is still being handled.",
            "每条消息单独确认。而按队列消费时只有一个已提交的位点，它越不过还在处理的消息。",
        ])
        .await;
    stage.by_hand(Snippet::Pop, &format!("consumerProgress -g {GROUP}")).await;
    stage.see(&format!("rmq-lite offset show {GROUP} --name demo")).await;

    stage
        .claim(
            ["Nobody answers", "没有确认"],
            [
                "A message that is not acknowledged in time comes again, to whoever asks first.",
                "没有按时确认的消息会重来，谁先来取就给谁。",
            ],
        )
        .await?;
    stage
        .act([
            "Agent 1 dies in the middle of Ann's call. It was lent for 60 s. The other two ask after 59.999 s, and agent 3 once \
             more after another millisecond.",
            "客服 1 在 Ann 的电话中途宕机。这个电话借出 60 秒。另外两个在 59.999 秒时来取，再过 1 毫秒，客服 3 又来取。",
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
                "After 59.999 s there was nothing, after 60 s agent 3 got Ann's call.",
                "59.999 秒时什么也没有，到 60 秒时客服 3 接到了 Ann 的电话。",
            ],
        )
        .await?;
    stage
        .because([
            "Nobody needs to notice that agent 1 is gone: the time is simply over. Apache's broker takes up to a few seconds \
             longer. After 16 retries the message is a dead letter.",
            "不需要谁发现客服 1 已经不在：借出的时间到了而已。Apache 的 Broker 会再晚一到几秒。重试 16 次后，消息进入死信队列。",
        ])
        .await;
    stage.by_hand(Snippet::Pop, &format!("printMsg -t %RETRY%{GROUP}_{TOPIC}")).await;
    stage.see("rmq-lite clock advance 1m --name demo").await;

    stage
        .claim(
            ["More time", "再借一会儿"],
            [
                "A consumer that needs longer asks for more time, and the message stays invisible.",
                "消费者需要更久时可以延长时间，消息继续不可见。",
            ],
        )
        .await?;
    stage
        .act([
            "Agent 2 pops Finn's call, and after 50 s asks for another 120 s. Agent 3 asks for calls 60 s after the pop, and \
             again after 169.999 s. Then agent 2 acknowledges, and an hour passes.",
            "客服 2 接了 Finn 的电话，50 秒后要求再延长 120 秒。客服 3 在取走后第 60 秒和第 169.999 秒各来取一次。\
             然后客服 2 确认，再过去一小时。",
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
            ["Agent 3 got nothing, neither before nor after.", "客服 3 始终什么也没收到。"],
        )
        .await?;
    stage
        .because([
            "That is changeInvisibleDuration. Push consumers of 5.x need not ask: the server renews for as long as they are \
             there.",
            "这就是 changeInvisibleDuration。5.x 的推模式消费者不用自己要求：只要它还在，服务器就会自动续期。",
        ])
        .await;
    stage.by_hand(Snippet::Extend, &format!("queryMsgByKey -t {TOPIC} -k Finn")).await;
    stage.see(&format!("rmq-lite message list --topic {TOPIC} --name demo")).await;

    stage
        .claim(
            ["Too late", "确认得太晚"],
            ["An acknowledgement that comes too late counts for nothing.", "太晚的确认不算数。"],
        )
        .await?;
    stage
        .act([
            "Agent 2 pops Gus's call and forgets the time. After 60 s agent 3 gets the call, too. Now agent 2 acknowledges, and \
             agent 3 does not. Another 60 s pass.",
            "客服 2 接了 Gus 的电话，忘了时间。60 秒后客服 3 也接到这个电话。这时客服 2 确认，客服 3 没有确认。再过去 60 秒。",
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
                "The call came three times. Only the last acknowledgement, which was in time, ended that.",
                "这个电话来了三次。只有最后一次及时的确认才让它不再重来。",
            ],
        )
        .await?;
    stage
        .because([
            "An acknowledgement is for one delivery, which its receipt names. So lend for longer than the work takes, and see to \
             it that handling a message twice does no harm.",
            "确认只针对某一次投递，由凭证（receipt）标明。所以不可见时间要长于处理时间，并且消费要幂等。",
        ])
        .await;
    stage.by_hand(Snippet::Pop, &format!("topicStatus -t %RETRY%{GROUP}_{TOPIC}")).await;
    stage.see(&format!("rmq-lite group show {GROUP} --name demo")).await;
    Ok(())
}

/// Returns who calls.
fn name(call: &Popped) -> &str {
    &call.message.key
}
