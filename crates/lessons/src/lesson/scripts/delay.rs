//! Lesson `delay`: messages that come later, to the millisecond when they should.

use super::{Snippet, Stage};
use crate::clients::responses::WaitingMessages;
use crate::clients::{Consumer, Context, Producer};
use rmq_lite_protocol::name::SCHEDULE_TOPIC;
use rmq_lite_protocol::wire::message::property_name;

const TOPIC: &str = "reminders";
/// Milliseconds of a day.
const DAY_MS: i64 = 24 * 3_600_000;

pub(super) async fn teach(stage: &mut Stage, context: &Context) -> anyhow::Result<()> {
    let queue = context.topic(TOPIC, 1).await?.remove(0);
    let sender = Producer::join(context, "calendar", "calendars").await?;
    let reader = Consumer::join(context, "phone", "phones", TOPIC).await?;
    // Otherwise the time that this program needs would count as well.
    context.control_clock("freeze", true).await?;

    stage
        .claim(
            ["A delay level", "延时等级"],
            [
                "A message with delay level 5 comes after one minute, and not earlier.",
                "延时等级为 5 的消息一分钟后到达，不会提前。",
            ],
        )
        .await?;
    stage
        .act([
            "A message is sent with setDelayTimeLevel(5). The server's clock stands still and moves only when the lesson \
             says so: by 59.999 s, then by 1 ms.",
            "用 setDelayTimeLevel(5) 发送一条消息。服务器的时钟停住，只由本课拨动：先拨 59.999 秒，再拨 1 毫秒。",
        ])
        .await;
    let sent_ms = context.now_ms().await?;
    sender.send_with(&queue, "tea", "1m", &[(property_name::DELAY, "5")]).await?;
    context.control_clock("advance", "59s 999ms").await?;
    let early = reader.poll(&queue).await?;
    context.control_clock("advance", "1ms").await?;
    let tea = reader.next(&queue).await?;
    reader.done(&tea).await?;
    let waited_ms = tea.stored_ms - sent_ms;
    stage
        .verify(
            early.is_none() && waited_ms == 60_000,
            [
                &format!("After 59.999 s there was nothing. The message came after {waited_ms} ms."),
                &format!("59.999 秒时什么也没有，消息在 {waited_ms} 毫秒后到达。"),
            ],
        )
        .await?;
    stage
        .because([
            "There are 18 levels, from 1 s to 2 h. Each has a queue of its own in SCHEDULE_TOPIC_XXXX, where the first \
             message is always the next one due.",
            "共 18 个等级，从 1 秒到 2 小时。每个等级在 SCHEDULE_TOPIC_XXXX 里有自己的队列，排在最前的总是最先到期。",
        ])
        .await;
    stage.by_hand(Snippet::DelayLevel, &format!("queryMsgByKey -t {TOPIC} -k tea")).await;
    stage.see("rmq-lite clock advance 1m --name demo").await;

    stage
        .claim(
            ["Where it waits", "在哪里等待"],
            [
                "Until it is due, a delayed message is not in its topic but in one of the server's own.",
                "到期之前，延时消息不在目标 Topic 里，而在服务器内部的 Topic 里。",
            ],
        )
        .await?;
    stage
        .act([
            "A message is sent with level 18 (2 h). We count what both topics have, and let two hours pass.",
            "用等级 18（2 小时）发送一条消息。先数一数两个 Topic 里各有多少条，再让两小时过去。",
        ])
        .await;
    let hidden = context.queue(SCHEDULE_TOPIC, 17);
    let before = context.cluster.bounds(&queue).await?.1;
    sender.send_with(&queue, "bus", "2h", &[(property_name::DELAY, "18")]).await?;
    let meanwhile = (context.cluster.bounds(&queue).await?.1, context.first(&hidden).await?.key);
    context.control_clock("advance", "2h").await?;
    let bus = reader.next(&queue).await?;
    reader.done(&bus).await?;
    stage
        .verify(
            meanwhile == (before, "bus".to_owned()) && bus.offset == before,
            [
                &format!("It was in queue 17 of {SCHEDULE_TOPIC}, and after two hours in {TOPIC}."),
                &format!("它先在 {SCHEDULE_TOPIC} 的队列 17 里，两小时后才出现在 {TOPIC} 里。"),
            ],
        )
        .await?;
    stage
        .because([
            "Consumers read a topic from front to back. A message that is not due would stand in their way.",
            "消费者从前往后读 Topic，未到期的消息放在里面会挡路。",
        ])
        .await;
    stage.by_hand(Snippet::DelayLevel, &format!("topicStatus -t {SCHEDULE_TOPIC}")).await;
    stage.see(&format!("curl {}/api/v1/delayed", context.web)).await;

    stage
        .claim(
            ["In order of time", "按时间先后"],
            [
                "Messages come in the order in which they are due, not in the order in which they were sent.",
                "消息按到期的先后到达，而不是按发送的先后。",
            ],
        )
        .await?;
    stage
        .act([
            "Three messages are sent at the same time with levels 14 (10 m), 3 (10 s) and 5 (1 m). Then an hour passes.",
            "同时发送三条消息，等级分别为 14（10 分钟）、3（10 秒）、5（1 分钟）。然后过去一小时。",
        ])
        .await;
    let sent_ms = context.now_ms().await?;
    for (key, level) in [("10m", "14"), ("10s", "3"), ("1m", "5")] {
        sender.send_with(&queue, key, key, &[(property_name::DELAY, level)]).await?;
    }
    context.control_clock("advance", "1h").await?;
    let mut come = Vec::new();
    for _ in 0..3 {
        let message = reader.next(&queue).await?;
        reader.done(&message).await?;
        come.push((message.key, (message.stored_ms - sent_ms) / 1_000));
    }
    let shown: Vec<_> = come.iter().map(|(key, after_s)| format!("{key}·{after_s}s")).collect();
    stage.lane(stage.say(["came", "到达"]), shown.iter().map(|text| &**text));
    stage
        .verify(
            come == [("10s".to_owned(), 10), ("1m".to_owned(), 60), ("10m".to_owned(), 600)],
            [
                "Each came at its own time, the last one sent in the middle.",
                "各自准时到达，最后发送的排在中间。",
            ],
        )
        .await?;
    stage
        .because([
            "A delayed message enters its topic only when it is due. So delays and a fixed order do not go together.",
            "延时消息到期时才进入目标 Topic，所以延时消息和顺序消息不能兼得。",
        ])
        .await;
    stage.by_hand(Snippet::DelayLevel, &format!("printMsg -t {TOPIC}")).await;
    stage.see(&format!("rmq-lite tail {TOPIC} --name demo")).await;

    stage
        .claim(
            ["An exact time", "指定时刻"],
            [
                "A message can name its time to the millisecond, and comes exactly then.",
                "消息可以指定到毫秒的投递时刻，并且准时到达。",
            ],
        )
        .await?;
    stage
        .act([
            "A message is to come in a day, an hour and 234 ms, as with setDeliverTimeMs. The clock moves to 1 ms before \
             that, then by 1 ms.",
            "用 setDeliverTimeMs 指定一天一小时零 234 毫秒之后。先把时钟拨到前 1 毫秒，再拨 1 毫秒。",
        ])
        .await;
    let due_ms = context.now_ms().await? + DAY_MS + 3_600_234;
    sender
        .send_with(&queue, "call", "call", &[(property_name::TIMER_DELIVER_MS, &due_ms.to_string())])
        .await?;
    let listed = async || {
        Ok(context.get::<WaitingMessages>("/api/v1/delayed").await?.messages.first().map(|it| it.due_ms))
    };
    let listed_ms = context.until("the timer has the message", listed).await?;
    context.control_clock("advance", "25h 233ms").await?;
    let early = reader.poll(&queue).await?;
    context.control_clock("advance", "1ms").await?;
    let call = reader.next(&queue).await?;
    reader.done(&call).await?;
    let late_ms = call.stored_ms - due_ms;
    stage
        .verify(
            listed_ms == due_ms && early.is_none() && late_ms == 0,
            [
                &format!("1 ms before there was nothing. The message came {late_ms} ms late."),
                &format!("前 1 毫秒什么也没有；消息到达时迟了 {late_ms} 毫秒。"),
            ],
        )
        .await?;
    stage
        .because([
            "Such messages wait in a timer, not in the queues of the levels. Apache's broker has it since 5.0 and rounds \
             to whole seconds.",
            "这类消息由定时器管理，不在延时等级的队列里。Apache 的 Broker 从 5.0 开始支持，精度为一秒。",
        ])
        .await;
    stage.by_hand(Snippet::DeliverAt, &format!("queryMsgByKey -t {TOPIC} -k call")).await;
    stage.see("rmq-lite send own call --delay 25h --name demo").await;

    stage
        .claim(
            ["Too far away", "太远的时刻"],
            ["A time more than three days away is refused.", "超过三天的投递时刻会被拒绝。"],
        )
        .await?;
    stage
        .act([
            "One message is to come in three days, the other 1 s later.",
            "一条消息三天后投递，另一条再晚 1 秒。",
        ])
        .await;
    let mut answers = Vec::new();
    for more_ms in [0, 1_000] {
        let due_ms = (context.now_ms().await? + 3 * DAY_MS + more_ms).to_string();
        let sent =
            sender.send_with(&queue, "far", "far", &[(property_name::TIMER_DELIVER_MS, &due_ms)]).await;
        answers.push(sent.map(drop).map_err(|cause| cause.to_string()));
    }
    let refusal =
        answers[1].as_ref().err().map_or("", |refusal| refusal.split(';').next().unwrap_or_default());
    stage
        .verify(
            answers[0].is_ok() && refusal.contains("max delay 259200000ms"),
            [
                &format!("The first is taken. The second: {refusal}"),
                &format!("第一条被接受。第二条：{refusal}"),
            ],
        )
        .await?;
    stage
        .because([
            "The server keeps messages for three days by default; timerMaxDelaySec sets the limit. For what comes later, \
             keep it in a database.",
            "服务器默认只保留三天的消息，上限由 timerMaxDelaySec 设定。更远的计划请放在数据库里。",
        ])
        .await;
    stage.by_hand(Snippet::DeliverAt, "getBrokerConfig -c DefaultCluster").await;
    stage.see(&format!("curl {}/api/v1/delayed", context.web)).await;
    Ok(())
}
