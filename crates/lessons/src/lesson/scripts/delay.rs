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
            ["Delay levels", "延时等级"],
            [
                "A message with delay level 5 is delivered after one minute, not sooner.",
                "延时等级为 5 的消息一分钟后到达，不会提前。",
            ],
        )
        .await?;
    stage
        .act([
            "A message is sent with setDelayTimeLevel(5). The lesson freezes the clock, then advances it by 59.999 s \
             and by 1 ms.",
            "用 setDelayTimeLevel(5) 发送一条消息。冻结时钟，然后先快进 59.999 秒，再快进 1 毫秒。",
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
                &format!("Nothing had arrived at 59.999 s. The message arrived after {waited_ms} ms."),
                &format!("59.999 秒时什么也没有，消息在 {waited_ms} 毫秒后到达。"),
            ],
        )
        .await?;
    stage
        .because([
            "There are 18 levels, from 1 s to 2 h. Each level has its own queue in SCHEDULE_TOPIC_XXXX, so the head of \
             a queue is always due first.",
            "共 18 个等级，从 1 秒到 2 小时。每个等级在 SCHEDULE_TOPIC_XXXX 里有自己的队列，排在最前的总是最先到期。",
        ])
        .await;
    stage.by_hand(Snippet::DelayLevel, &format!("queryMsgByKey -t {TOPIC} -k tea")).await;
    stage.see("clock advance 1m").await;

    stage
        .claim(
            ["Where messages wait", "在哪里等待"],
            [
                "Until it is due, a delayed message is stored in a system topic, not in its own topic.",
                "到期之前，延时消息不在目标 Topic 里，而在 Broker 内部的 Topic 里。",
            ],
        )
        .await?;
    stage
        .act([
            "A message is sent with level 18 (2 h). The lesson inspects both topics, then advances the clock by two \
             hours.",
            "用等级 18（2 小时）发送一条消息。先查看两个 Topic，再把时钟快进两小时。",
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
                &format!("The message waited in queue 17 of {SCHEDULE_TOPIC}, and moved to topic \"{TOPIC}\" after two hours."),
                &format!("它先在 {SCHEDULE_TOPIC} 的队列 17 里，两小时后才出现在 {TOPIC} 里。"),
            ],
        )
        .await?;
    stage
        .because([
            "Consumers read a queue in sequence. A message that is not yet due would block the ones behind it.",
            "消费者从前往后读 Topic，未到期的消息放在里面会挡路。",
        ])
        .await;
    stage.by_hand(Snippet::DelayLevel, &format!("topicStatus -t {SCHEDULE_TOPIC}")).await;
    stage.see_resource("delayed").await;

    stage
        .claim(
            ["Delivery order", "按时间先后"],
            [
                "Delayed messages arrive in order of due time, not of send time.",
                "消息按到期的先后到达，而不是按发送的先后。",
            ],
        )
        .await?;
    stage
        .act([
            "Three messages are sent together with levels 14 (10 min), 3 (10 s) and 5 (1 min). Then the clock advances \
             by an hour.",
            "同时发送三条消息，等级分别为 14（10 分钟）、3（10 秒）、5（1 分钟）。然后把时钟快进一小时。",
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
    stage.lane(stage.say(["delivered", "到达"]), shown.iter().map(|text| &**text));
    stage
        .verify(
            come == [("10s".to_owned(), 10), ("1m".to_owned(), 60), ("10m".to_owned(), 600)],
            [
                "Each message arrived on time. The one sent first arrived last.",
                "各自准时到达，最先发送的最后到达。",
            ],
        )
        .await?;
    stage
        .because([
            "A delayed message enters its topic only when it is due, so a message cannot be both delayed and ordered.",
            "延时消息到期时才进入目标 Topic，所以延时消息和顺序消息不能兼得。",
        ])
        .await;
    stage.by_hand(Snippet::DelayLevel, &format!("printMsg -t {TOPIC}")).await;
    stage.see(&format!("tail {TOPIC}")).await;

    stage
        .claim(
            ["An exact delivery time", "定时消息"],
            [
                "A message can specify its delivery time to the millisecond.",
                "消息可以指定到毫秒的投递时刻，并且准时到达。",
            ],
        )
        .await?;
    stage
        .act([
            "setDeliverTimeMs schedules a message 25 h 234 ms ahead. The clock advances to 1 ms before that time, then \
             by 1 ms.",
            "用 setDeliverTimeMs 指定一天一小时零 234 毫秒之后。先把时钟快进到前 1 毫秒，再快进 1 毫秒。",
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
                &format!("Nothing had arrived 1 ms earlier. The message was {late_ms} ms late."),
                &format!("前 1 毫秒什么也没有；消息到达时迟了 {late_ms} 毫秒。"),
            ],
        )
        .await?;
    stage
        .because([
            "These messages wait in a timer, not in the queues of the delay levels. Apache's broker supports them since \
             5.0 and rounds to whole seconds.",
            "这类消息由定时器管理，不在延时等级的队列里。Apache 的 Broker 从 5.0 开始支持，精度为一秒。",
        ])
        .await;
    stage.by_hand(Snippet::DeliverAt, &format!("queryMsgByKey -t {TOPIC} -k call")).await;
    stage.see("send own call --delay 25h").await;

    stage
        .claim(
            ["The maximum delay", "最长延时"],
            ["A delivery time more than three days ahead is rejected.", "超过三天的投递时刻会被拒绝。"],
        )
        .await?;
    stage
        .act([
            "One message is scheduled three days ahead, another 1 s later.",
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
    // Only Apache's part of the remark.
    let error = answers[1].as_ref().err().map_or("", |error| error.split(';').next().unwrap_or_default());
    let refusal = &error[error.find("timer message").unwrap_or(0)..];
    stage
        .verify(
            answers[0].is_ok() && refusal.contains("max delay 259200000ms"),
            [
                &format!("The first was accepted. The second was rejected: {refusal}"),
                &format!("第一条被接受。第二条被拒绝：{refusal}"),
            ],
        )
        .await?;
    stage
        .because([
            "The broker keeps messages for three days by default; timerMaxDelaySec sets the limit. Store longer \
             schedules in a database.",
            "Broker 默认只保留三天的消息，上限由 timerMaxDelaySec 设定。更远的计划请放在数据库里。",
        ])
        .await;
    stage.by_hand(Snippet::DeliverAt, "getBrokerConfig -c DefaultCluster").await;
    stage.see_resource("delayed").await;
    Ok(())
}
