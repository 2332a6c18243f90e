//! The commands of `mqadmin` that send: one message, or many to measure how long a send takes.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use serde_json::{Value, json};

use super::Command;
use super::flags::Kind::{Bool, Text, Unsupported, UpTo};
use super::flags::{Flag, TOPIC, flag};
use super::java::Layout;
use super::messages::{QUEUE, described, select};
use super::tool::Tool;
use rmq_lite_client::denial::unless_failed;
use rmq_lite_client::message::NewMessage;
use rmq_lite_client::{Queue, send_status};
use rmq_lite_protocol::name::AUTO_CREATE_TOPIC;
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::message::{property, property_name};
use rmq_lite_system::clock::Clock;
use rmq_lite_terminal::print_line;

/// The largest body that Java's producer sends.
const BODY_BYTES_MAX: u32 = 4 << 20;
const AMOUNT: Flag = flag('a', "amount", UpTo(u32::MAX), "Number of messages").or("100");
const SIZE: Flag = flag('s', "size", UpTo(BODY_BYTES_MAX), "Body size in bytes").or("128");
const RESULTS: Layout<'_> = Layout("%-32s  %-4s  %-20s    %s");

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "sendMessage",
        about: "Send a message",
        example: "-t orders -p 'two books' -k order-1 -c new",
        flags: &[
            TOPIC,
            flag('p', "body", Text, "The body").required(),
            flag('k', "key", Text, "Keys, separated by spaces"),
            flag('c', "tags", Text, "The tag"),
            flag('b', "broker", Text, "Send to the broker with this name"),
            QUEUE.called("qid").needs("broker"),
            flag(
                'm',
                "msgTraceEnable",
                Unsupported,
                "Not supported: `rmq-lite message show` works without traces",
            ),
        ],
        run: |tool| Box::pin(send(tool)),
    },
    Command {
        name: "checkMsgSendRT",
        about: "Send to a topic's queues round robin, and show each send's latency",
        example: "-t orders -a 8",
        flags: &[TOPIC, AMOUNT, SIZE],
        run: |tool| Box::pin(measure_topic(tool)),
    },
    Command {
        name: "sendMsgStatus",
        about: "Send to the topic named after a broker, and show each result",
        example: "-b broker-a -c 3",
        flags: &[
            flag('b', "brokerName", Text, "The broker's name").required(),
            SIZE.called("messageSize"),
            flag('c', "count", UpTo(u32::MAX), "Number of messages").or("50"),
        ],
        run: |tool| Box::pin(measure_broker(tool)),
    },
    Command {
        name: "clusterRT",
        about: "Show the average send latency of each broker, until Ctrl-C",
        example: "-c DefaultCluster -a 10",
        flags: &[
            AMOUNT,
            SIZE,
            flag('c', "cluster", Text, "Only this cluster"),
            flag('p', "printLog", Bool, "Print log lines with UTC+8 timestamps instead of a table"),
            flag('m', "machineRoom", Text, "The machine room name in those log lines").or("noname"),
            flag('i', "interval", UpTo(u32::MAX), "Seconds between rounds").or("10"),
        ],
        run: |tool| Box::pin(measure_clusters(tool)),
    },
];

/// What a broker says of a message that it has stored.
struct Sent {
    status: &'static str,
    id: String,
    offset_id: String,
    queue_offset: String,
}

/// Returns the queues that a producer would choose from; at least one.
async fn queues(tool: &Tool, topic: &str) -> anyhow::Result<Vec<Queue>> {
    if tool.cluster.route(topic).await?.is_some() {
        return select(tool.cluster.queues_to_write(topic).await?, None, None);
    }
    // Brokers that have this topic make others at their first message; any topic has a queue 0.
    let firsts = select(tool.cluster.queues_to_write(AUTO_CREATE_TOPIC).await?, None, Some(0))?;
    Ok(firsts.into_iter().map(|queue| Queue { topic: topic.to_owned(), ..queue }).collect())
}

/// Sends a message, which is described as for the HTTP interface.
async fn send_to(tool: &Tool, queue: &Queue, message: Value) -> anyhow::Result<Sent> {
    let asked = NewMessage::from_json(&message)?.request(1, Clock::new().now_ms());
    let (mut header, body) = asked.map_err(anyhow::Error::msg)?;
    header.queue_id = queue.queue_id;
    let asked = Request::new(request::SEND_MESSAGE_V2, &header).with_body(body);
    let answer = tool.cluster.call(&queue.address, asked).await?;
    let Some(status) = send_status(answer.code) else {
        bail!("{} returned code {}: {}", queue.address, answer.code, answer.remark.unwrap_or_default());
    };
    let id = property(header.properties.as_deref().unwrap_or_default(), property_name::UNIQ_KEY);
    let [id, offset_id, queue_offset] = [id, answer.fields.get("msgId"), answer.fields.get("queueOffset")]
        .map(|text| text.unwrap_or_default().to_owned());
    Ok(Sent { status, id, offset_id, queue_offset })
}

async fn send(tool: &Tool) -> anyhow::Result<()> {
    let topic = tool.text('t');
    let queues = select(queues(tool, topic).await?, tool.given_text('b'), tool.given('i'))?;
    let queue = &queues[fastrand::usize(..queues.len())];
    let keys: Vec<_> = tool.text('k').split(' ').filter(|key| !key.is_empty()).collect();
    let message = json!({"topic": topic, "body": tool.text('p'), "tag": tool.given_text('c'), "keys": keys});
    let Sent { status, id, .. } = send_to(tool, queue, message).await?;
    RESULTS.head("Broker Name,QID,Send Result,MsgId")?.row(&[
        &queue.broker_name,
        &queue.queue_id,
        &status,
        &id,
    ])
}

/// The times of a series of sends.
#[derive(Default)]
struct Series {
    sends: u32,
    last_ms: f64,
    /// Of all but the first, which includes connecting.
    total_ms: f64,
}

impl Series {
    /// Sends a body of the size of `-s`.
    async fn send(&mut self, tool: &Tool, queue: &Queue) -> anyhow::Result<Sent> {
        let message = json!({"topic": queue.topic, "body": "a".repeat(tool.get::<u32>('s') as usize)});
        let clock = Clock::new();
        let sent = send_to(tool, queue, message).await;
        self.add(clock.elapsed_ns() as f64 / 1e6);
        sent
    }

    fn add(&mut self, ms: f64) {
        if self.sends > 0 {
            self.total_ms += ms;
        }
        self.sends = self.sends.saturating_add(1);
        self.last_ms = ms;
    }

    fn average_ms(&self) -> f64 {
        if self.sends > 1 { self.total_ms / f64::from(self.sends - 1) } else { self.last_ms }
    }
}

fn in_turn(queues: &[Queue], count: u32) -> impl Iterator<Item = &Queue> {
    queues.iter().cycle().take(count as usize)
}

async fn measure_topic(tool: &Tool) -> anyhow::Result<()> {
    let queues = queues(tool, tool.text('t')).await?;
    let (mut series, mut outcome) = (Series::default(), Ok(()));
    RESULTS.head("Broker Name,QID,Send Result,RT")?;
    for queue in in_turn(&queues, tool.get('a')) {
        let sent = series.send(tool, queue).await;
        RESULTS.row(&[&queue.broker_name, &queue.queue_id, &sent.is_ok(), &series.last_ms.round()])?;
        outcome = outcome.and(sent.map(drop));
    }
    print_line(format_args!("Avg RT: {:.2}", series.average_ms()))?;
    outcome
}

async fn measure_broker(tool: &Tool) -> anyhow::Result<()> {
    let name = tool.text('b');
    // A misspelt name must not become a topic.
    tool.cluster.topics_with(&[name]).await.context("cannot find the topic named after the broker")?;
    let (queues, mut series) = (queues(tool, name).await?, Series::default());
    // Not shown: it includes connecting.
    series.send(tool, &queues[0]).await?;
    for queue in in_turn(&queues, tool.get('c')) {
        let Sent { status, id, offset_id, queue_offset } = series.send(tool, queue).await?;
        let (ms, queue) = (series.last_ms, described(queue));
        print_line(format_args!(
            "rt={ms:.0}ms, SendResult=SendResult [sendStatus={status}, msgId={id}, offsetMsgId={offset_id}, \
             messageQueue={queue}, queueOffset={queue_offset}, recallHandle=null]"
        ))?;
    }
    Ok(())
}

async fn measure_clusters(tool: &Tool) -> anyhow::Result<()> {
    let brokers = tool.brokers(tool.given_text('c')).await?;
    ensure!(!brokers.is_empty(), "no broker is registered");
    let (clock, amount, as_log) = (Clock::new(), tool.get('a'), tool.get::<bool>('p'));
    if !as_log {
        Layout("%-24s  %-24s  %-4s  %-8s  %-8s")
            .head("Cluster Name,Broker Name,RT,successCount,failCount")?;
    }
    loop {
        for (cluster, name) in brokers.iter().map(|broker| (&broker.cluster, &broker.broker_name)) {
            // While a broker is away all its sends count as failed, and the watch goes on.
            let mut queues = tool.cluster.queues_to_write(name).await.unwrap_or_default();
            queues.retain(|queue| queue.broker_name == *name);
            let (mut series, mut stored) = (Series::default(), 0);
            for queue in in_turn(&queues, amount) {
                stored += u32::from(unless_failed(series.send(tool, queue).await)?.is_some());
            }
            let ms = series.average_ms();
            if as_log {
                let now = jiff::tz::offset(8).to_datetime(jiff::Timestamp::from_millisecond(clock.now_ms())?);
                print_line(format_args!(
                    "{}|{}|{cluster}|{name}|{ms:.0}",
                    now.strftime("%F %T"),
                    tool.text('m')
                ))?;
            } else {
                let (ms, failed) = (format!("{ms:.2}"), amount - stored);
                Layout("%-24s  %-24s  %-8s  %-16s  %-16s").row(&[cluster, name, &ms, &stored, &failed])?;
            }
        }
        clock.sleep(Duration::from_secs(tool.get::<u32>('i').into())).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first send counts only if it is the only one.
    #[test]
    fn average() {
        let mut series = Series::default();
        let averages = [90.0, 1.0, 2.0].map(|ms| {
            series.add(ms);
            series.average_ms().to_string()
        });
        assert_eq!(averages, ["90", "1", "1.5"]);
    }
}
