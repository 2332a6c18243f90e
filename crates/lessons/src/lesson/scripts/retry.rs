//! Lesson `retry`: what becomes of a message that no consumer can handle, and how it gets another chance.

use super::{Snippet, Stage};
use crate::clients::{Consumer, Context, Message, Producer};
use rmq_lite_protocol::name::{dlq_topic, retry_topic};
use rmq_lite_protocol::wire::message::property_name;

const TOPIC: &str = "invoices";
const GROUP: &str = "printers";
/// Seconds between the tries: delay levels 3 to 18.
const WAITS_S: [i64; 16] =
    [10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1_200, 1_800, 3_600, 7_200];

pub(super) async fn teach(stage: &mut Stage, context: &Context) -> anyhow::Result<()> {
    let queue = context.topic(TOPIC, 1).await?.remove(0);
    let retries = context.queue(&retry_topic(GROUP), 0);
    let dead = context.queue(&dlq_topic(GROUP), 0);
    let office = Producer::join(context, "office", "offices").await?;
    let printer = Consumer::join(context, "printer", GROUP, TOPIC).await?;
    // Otherwise the time that this program needs would count as well.
    context.control_clock("freeze", true).await?;

    stage
        .claim(
            ["A message fails", "消费失败"],
            [
                "A failed message is retried after 10 s and does not block the others.",
                "消费失败的消息 10 秒后重来，不会堵住其他消息。",
            ],
        )
        .await?;
    stage
        .act([
            "Two invoices are sent. The first is malformed, and the consumer returns RECONSUME_LATER. The lesson \
             freezes the clock, then advances it by 9.999 s and by 1 ms.",
            "要打印两张发票。第一张有坏页，消费者返回 RECONSUME_LATER。冻结时钟，然后先快进 9.999 秒，再快进 1 毫秒。",
        ])
        .await;
    office.send(&queue, "bad", "page 0 of 1").await?;
    office.send(&queue, "good", "page 1 of 1").await?;
    let mut failed = fail(&printer, printer.next(&queue).await?).await?;
    let good = printer.next(&queue).await?;
    printer.done(&good).await?;
    context.control_clock("advance", "9s 999ms").await?;
    let early = printer.poll(&retries).await?;
    context.control_clock("advance", "1ms").await?;
    let mut again = printer.next(&retries).await?;
    stage
        .verify(
            good.key == "good" && early.is_none() && again.key == "bad" && again.reconsume_times == 1,
            [
                "The good invoice was printed at once. The bad one was redelivered after exactly 10 s.",
                "好的那张马上打印了。9.999 秒时什么也没有，到 10 秒时坏的那张又来了。",
            ],
        )
        .await?;
    stage
        .because([
            "The consumer sends the message back, and the broker stores a delayed copy in the group's retry topic. \
             Other groups are not affected.",
            "消费者把消息退回，Broker 延时后把副本放进该组自己的重试 Topic，其他组不受影响。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("topicStatus -t %RETRY%{GROUP}")).await;

    stage
        .claim(
            ["Retry intervals", "重试间隔"],
            [
                "A message is retried 16 times, at intervals from 10 s to 2 h.",
                "共重试 16 次，间隔从 10 秒增加到 2 小时。",
            ],
        )
        .await?;
    stage
        .act([
            "The bad invoice fails every time. After each failure the clock advances to the next retry.",
            "坏发票每次都失败。每失败一次，就把时钟快进到下一次重试。",
        ])
        .await;
    let mut waits_s = vec![(again.stored_ms - failed) / 1_000];
    while waits_s.len() < WAITS_S.len() {
        failed = fail(&printer, again).await?;
        context.control_clock("advance_to_next", "retry").await?;
        again = printer.next(&retries).await?;
        waits_s.push((again.stored_ms - failed) / 1_000);
    }
    let shown: Vec<_> = waits_s.iter().map(|wait_s| span(*wait_s)).collect();
    stage.lane(stage.say(["intervals", "间隔"]), shown.iter().map(|span| &**span));
    let hours = waits_s.iter().sum::<i64>() / 3_600;
    stage
        .verify(
            waits_s == WAITS_S && again.reconsume_times == 16,
            [
                &format!("All 16 retries arrived on schedule, over more than {hours} hours of server time."),
                &format!("服务端时间 {hours} 个多小时内重试 16 次，每次都准时。"),
            ],
        )
        .await?;
    stage
        .because([
            "A failure can be temporary, such as a database outage. The longer it lasts, the less a quick retry helps.",
            "现在失败，等数据库恢复后也许就会成功；失败得越久，频繁重试越没有意义。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("printMsg -t %RETRY%{GROUP}")).await;
    stage.see("clock advance 2h").await;

    stage
        .claim(
            ["The dead-letter queue", "死信队列"],
            [
                "When the last retry fails, the message moves to the dead-letter queue (DLQ) and is no longer \
                 delivered.",
                "最后一次重试失败后，消息进入死信队列，消费者不会再收到它。",
            ],
        )
        .await?;
    stage
        .act([
            "The message fails once more. Then the clock advances by a day.",
            "再失败一次，然后把时钟快进一天。",
        ])
        .await;
    fail(&printer, again).await?;
    context.control_clock("advance", "24h").await?;
    let more = printer.poll(&retries).await?;
    let open = context.open_dead_letters(GROUP).await?;
    stage
        .verify(
            more.is_none() && open == 1,
            [
                "There was no further retry, and the group has one dead letter.",
                "没有再重试，该组有一条死信。",
            ],
        )
        .await?;
    stage
        .because([
            "A poison message must not occupy consumers forever, but it must not be lost either.",
            "总是失败的消息不能一直占用消费者，但也不能丢。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("topicStatus -t %DLQ%{GROUP}")).await;
    stage.see("dlq list").await;

    stage
        .claim(
            ["Inside a dead letter", "死信里有什么"],
            [
                "A dead letter is the complete message, plus its original topic.",
                "死信就是完整的消息，并且记录了原 Topic。",
            ],
        )
        .await?;
    stage.act(["The lesson reads the group's DLQ topic directly.", "直接读取该组的死信 Topic。"]).await;
    let dead_letter = context.first(&dead).await?;
    let origin = dead_letter.property(property_name::RETRY_TOPIC);
    stage.lane(&dead_letter.key, [&*dead_letter.body]);
    stage
        .verify(
            dead_letter.key == "bad"
                && dead_letter.body == "page 0 of 1"
                && origin == TOPIC
                && dead_letter.reconsume_times == 17,
            [
                &format!(
                    "The key and body are unchanged. The message came from topic \"{origin}\" and failed {} times.",
                    dead_letter.reconsume_times
                ),
                &format!(
                    "Key 和消息体与发送时相同；来自 Topic “{origin}”，消费失败 {} 次。",
                    dead_letter.reconsume_times
                ),
            ],
        )
        .await?;
    stage
        .because([
            "The DLQ is an ordinary topic named %DLQ% plus the group name. Its messages stay until they expire, after \
             three days by default.",
            "死信 Topic 的名字是 %DLQ% 加组名。它是普通的 Topic，消息保留到过期为止，默认三天。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("printMsg -t %DLQ%{GROUP}")).await;
    stage.see(&format!("dlq show {GROUP}")).await;

    stage
        .claim(
            ["Resending", "重新发送"],
            [
                "A resent dead letter is consumed like any other message.",
                "重新发送的死信会像普通消息一样被消费。",
            ],
        )
        .await?;
    stage
        .act([
            "The consumer is fixed, and the group's dead letters are resent.",
            "打印机修好了，把该组的死信重新发送。",
        ])
        .await;
    context.post(&format!("/api/v1/dead-letters/{GROUP}/resend"), &serde_json::json!({})).await?;
    let last = printer.next(&queue).await?;
    printer.done(&last).await?;
    let open = context.open_dead_letters(GROUP).await?;
    stage
        .verify(
            last.key == "bad" && last.body == "page 0 of 1" && last.reconsume_times == 0 && open == 0,
            [
                "The invoice returned to its original topic with its retry count reset, and was printed.",
                "发票回到原来的 Topic，重试次数从零开始，这次打印成功。",
            ],
        )
        .await?;
    stage
        .because([
            "Fix the cause before you resend, or the message fails 17 more times.",
            "先查明原因再重发，否则同样的 17 次失败会重来一遍。",
        ])
        .await;
    stage.by_hand(Snippet::Send, &format!("queryMsgByKey -t {TOPIC} -k bad")).await;
    stage.see(&format!("message list --topic {TOPIC}")).await;
    Ok(())
}

/// Fails to consume a message: sends it back, and goes on behind it. Returns when, by the server's clock.
async fn fail(printer: &Consumer<'_>, message: Message) -> anyhow::Result<i64> {
    printer.send_back(&message).await?;
    printer.done(&message).await?;
    printer.context.now_ms().await
}

fn span(seconds: i64) -> String {
    match seconds {
        ..60 => format!("{seconds}s"),
        60..3_600 => format!("{}m", seconds / 60),
        _ => format!("{}h", seconds / 3_600),
    }
}
