//! The commands of `mqadmin` that show and move the offsets of consumer groups.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::time::Duration;

use anyhow::{Context as _, ensure};

use super::Command;
use super::flags::Kind::{Bool, Int, Long, Text, Time};
use super::flags::{Flag, GROUP, ROUTE_OF, TOPIC, flag};
use super::java::{self, Layout};
use super::tool::{Tool, lag, unless_refused};
use rmq_lite_client::denial::unless_failed;
use rmq_lite_client::{Queue, Refused};
use rmq_lite_protocol::name::RETRY_PREFIX;
use rmq_lite_protocol::wire::body::heartbeat::ConsumeType;
use rmq_lite_protocol::wire::body::message_queue::MessageQueue;
use rmq_lite_protocol::wire::body::offset::ResetOffsetBody;
use rmq_lite_protocol::wire::body::route::BrokerData;
use rmq_lite_protocol::wire::body::running::ConsumerRunningInfo;
use rmq_lite_protocol::wire::body::stats::{ConsumeStatsList, OffsetWrapper};
use rmq_lite_protocol::wire::code::{request, response, version_name};
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::header::admin::GetConsumeStatsInBrokerHeader;
use rmq_lite_protocol::wire::header::client::GetConsumerRunningInfoRequestHeader;
use rmq_lite_protocol::wire::header::offset::ResetOffsetRequestHeader;
use rmq_lite_terminal::print_line;

/// The time that stands for the end of a queue.
const END: i64 = -1;
const FORCE: Flag = flag('f', "force", Bool, "Allow moving offsets forward, which skips messages").or("true");

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "consumerProgress",
        about: "Show the lag of all groups, or of one group by queue",
        example: "-g billing",
        flags: &[
            flag('g', "groupName", Text, "The consumer group"),
            flag('t', "topicName", Text, "Only this topic"),
            flag('s', "showClientIP", Bool, "Show the consumer that each queue is assigned to"),
            ROUTE_OF,
        ],
        run: |tool| Box::pin(progress(tool)),
    },
    Command {
        name: "brokerConsumeStats",
        about: "Show the lag of all groups on one broker, by queue",
        example: "-b 127.0.0.1:10911",
        flags: &[
            flag('b', "brokerAddr", Text, "The broker, host:port").required(),
            flag('t', "timeoutMillis", Long, "Timeout in milliseconds, at most 10000").or("10000"),
            flag('l', "level", Long, "Only queues with at least this lag"),
            flag('o', "order", Bool, "Only ordered topics"),
        ],
        run: |tool| Box::pin(of_broker(tool)),
    },
    Command {
        name: "resetOffsetByTime",
        about: "Reset a group's offsets to a timestamp",
        example: "-g billing -t orders -s 2025-01-31#08:00:00:000",
        flags: &[
            GROUP.called("group"),
            TOPIC,
            flag('s', "timestamp", Time, "`now`, milliseconds since 1970, or a local time").required(),
            FORCE,
            flag('b', "broker", Text, "Reset only one queue on this broker, host:port").needs("queue"),
            flag('q', "queue", Int, "The ID of that queue").needs("broker"),
            flag('o', "offset", Long, "Reset that queue to this offset instead of the timestamp")
                .needs("queue"),
            ROUTE_OF,
        ],
        run: |tool| Box::pin(reset_by_time(tool)),
    },
    Command {
        name: "skipAccumulatedMessage",
        about: "Skip all messages that a group has not consumed",
        example: "-g billing -t orders",
        flags: &[GROUP.called("group"), TOPIC, FORCE, ROUTE_OF],
        run: |tool| Box::pin(skip(tool)),
    },
    Command {
        name: "cloneGroupOffset",
        about: "Copy one group's offsets for a topic to another group",
        example: "-s billing -d audit -t orders",
        flags: &[
            flag('s', "srcGroup", Text, "The source group").required(),
            flag('d', "destGroup", Text, "The destination group").required(),
            TOPIC,
            flag('o', "offline", Bool, "Has no effect, as in Apache's tool"),
        ],
        run: |tool| Box::pin(copy(tool)),
    },
];

async fn progress(tool: &Tool) -> anyhow::Result<()> {
    let brokers = tool.brokers(tool.given_text('c')).await?;
    let Some(group) = tool.given_text('g') else { return overview(tool, &brokers).await };
    let progress = tool.progress(&brokers, group, tool.given_text('t')).await?;
    ensure!(
        !progress.offset_table.is_empty(),
        "no broker has offsets for group \"{group}\"; omit -g to list all groups"
    );
    let owners = if tool.get('s') { Some(owners(tool, &brokers, group).await?) } else { None };
    let (column, heading) = if owners.is_some() { ("%-20s ", "Client IP,") } else { ("", "") };
    let columns = format!("%-64s  %-32s  %-4s  %-20s  %-20s  {column}%-20s %-20s");
    Layout(&format!("{columns}%s")).head(&format!(
        "Topic,Broker Name,QID,Broker Offset,Consumer Offset,{heading}Diff,Inflight,LastTime"
    ))?;
    let mut all_in_flight = 0;
    for (queue, OffsetWrapper { broker_offset, consumer_offset, pull_offset, last_timestamp }) in
        &progress.offset_table
    {
        let (lag, in_flight) = (broker_offset - consumer_offset, pull_offset - consumer_offset);
        let last = if *last_timestamp == 0 { "N/A".to_owned() } else { java::second(*last_timestamp) };
        let owner = owners.as_ref().map(|owners| owners.get(queue).map_or("N/A", String::as_str));
        let mut cells: Vec<&dyn Display> =
            vec![&queue.topic, &queue.broker_name, &queue.queue_id, broker_offset, consumer_offset];
        if let Some(owner) = &owner {
            cells.push(owner);
        }
        cells.extend_from_slice(&[&lag, &in_flight, &last]);
        Layout(&format!("{columns} %s")).row(&cells)?;
        all_in_flight += in_flight;
    }
    print_line(format_args!("\nConsume TPS: {:.2}", progress.consume_tps))?;
    print_line(format_args!(
        "Consume Diff Total: {}\nConsume Inflight Total: {all_in_flight}",
        lag(&progress)
    ))
}

/// Returns the host of the member that has each queue, as far as the members answer.
async fn owners(
    tool: &Tool,
    brokers: &[BrokerData],
    group: &str,
) -> anyhow::Result<BTreeMap<MessageQueue, String>> {
    let mut owners = BTreeMap::new();
    for member in unless_refused(tool.members(brokers, group).await)?.unwrap_or_default().connection_set {
        let header = GetConsumerRunningInfoRequestHeader {
            consumer_group: group.into(),
            client_id: member.client_id.as_str().into(),
            jstack_enable: false,
        };
        let told: ConsumerRunningInfo =
            unless_failed(tool.read_any(brokers, request::GET_CONSUMER_RUNNING_INFO, &header).await)?
                .unwrap_or_default();
        let host = member.client_id.split('@').next().unwrap_or_default();
        owners.extend(told.mq_table.into_keys().map(|queue| (queue, host.to_owned())));
    }
    Ok(owners)
}

async fn overview(tool: &Tool, brokers: &[BrokerData]) -> anyhow::Result<()> {
    let topics = tool.cluster.topics().await?;
    // The retries of popped messages can be in `%RETRY%group+topic`.
    let groups: BTreeSet<_> =
        topics.iter().filter_map(|topic| topic.strip_prefix(RETRY_PREFIX)?.split('+').next()).collect();
    let table = Layout("%-64s  %-6s  %-24s %-5s  %-14s  %-7s  %s")
        .head("Group,Count,Version,Type,Model,TPS,Diff Total")?;
    for group in groups {
        let progress = tool.progress(brokers, group, None).await?;
        let members = unless_refused(tool.members(brokers, group).await)?.unwrap_or_default();
        let oldest = members.connection_set.iter().map(|member| member.version).min();
        let (kind, model) = match members.consume_type {
            _ if oldest.is_none() => ("", String::new()),
            ConsumeType::ConsumeActively => ("PULL", String::new()),
            ConsumeType::ConsumePop => ("PUSH", String::new()),
            ConsumeType::ConsumePassively => ("PUSH", java::constant(members.message_model)),
        };
        let version = oldest.map_or_else(|| "OFFLINE".to_owned(), version_name);
        let (count, rate) = (members.connection_set.len(), progress.consume_tps as i64);
        table.row(&[&group, &count, &version, &kind, &model, &rate, &lag(&progress)])?;
    }
    Ok(())
}

async fn of_broker(tool: &Tool) -> anyhow::Result<()> {
    let header = GetConsumeStatsInBrokerHeader { is_order: tool.get('o') };
    let asked = tool.cluster.read(tool.text('b'), request::GET_BROKER_CONSUME_STATS, &header);
    let limit = Duration::from_millis(tool.get::<i64>('t').max(0) as u64);
    let told: ConsumeStatsList =
        tokio::time::timeout(limit, asked).await.context("the broker did not respond in time")??;
    let table = Layout("%-64s  %-64s  %-32s  %-4s  %-20s  %-20s  %-20s  %s")
        .head("Topic,Group,Broker Name,QID,Broker Offset,Consumer Offset,Diff,LastTime")?;
    for (group, topics) in told.consume_stats_list.iter().flatten() {
        for (queue, offsets) in topics.iter().flat_map(|topic| &topic.offset_table) {
            let OffsetWrapper { broker_offset: end, consumer_offset: next, last_timestamp, .. } = offsets;
            let (lag, last) = (end - next, java::second(*last_timestamp));
            if lag >= tool.get('l') && *last_timestamp > 0 {
                table.row(&[
                    &queue.topic,
                    group,
                    &queue.broker_name,
                    &queue.queue_id,
                    end,
                    next,
                    &lag,
                    &last,
                ])?;
            }
        }
    }
    print_line(format_args!("\nDiff Total: {}", told.total_diff))
}

fn reset_header(tool: &Tool, timestamp: i64) -> ResetOffsetRequestHeader {
    let (group, topic) = (tool.text('g').into(), tool.text('t').into());
    ResetOffsetRequestHeader { group, topic, queue_id: -1, offset: None, timestamp, is_force: tool.get('f') }
}

async fn reset_by_time(tool: &Tool) -> anyhow::Result<()> {
    let (group, topic, at_ms) = (tool.text('g'), tool.text('t'), tool.get('s'));
    let time = format!("timestamp(string)[{}], timestamp(long)[{at_ms}]", tool.text('s'));
    let start = format!("start reset consumer offset by specified, group[{group}], topic[{topic}]");
    let Some(queue_id) = tool.given('q') else {
        let wish = format!("force[{}], {time}", tool.get::<bool>('f'));
        if let Some(moved) = reset(tool, at_ms).await? {
            print_line(format_args!("{start}, {wish}"))?;
            return print_moved(&moved);
        }
        print_line(format_args!(
            "reset consumer offset by specified consumerGroup[{group}], topic[{topic}], {wish}"
        ))?;
        return reset_offline(tool, at_ms, "resetOffset").await;
    };
    let address = tool.text('b');
    let queue =
        Queue { topic: topic.to_owned(), broker_name: String::new(), address: address.to_owned(), queue_id };
    let offset = match tool.given('o') {
        Some(offset) => offset,
        None => tool.cluster.offset_at(&queue, at_ms).await?,
    };
    let header = ResetOffsetRequestHeader { queue_id, offset: Some(offset), ..reset_header(tool, at_ms) };
    tool.cluster.ask(address, Request::new(request::INVOKE_BROKER_TO_RESET_OFFSET, &header)).await?;
    print_line(format_args!("{start}, queueId[{queue_id}], broker[{address}], {time}"))?;
    print_line(format_args!("reset consumer offset to {offset}"))
}

async fn skip(tool: &Tool) -> anyhow::Result<()> {
    match reset(tool, END).await? {
        Some(moved) => print_moved(&moved),
        None => reset_offline(tool, END, "rollbackOffset").await,
    }
}

/// Has the brokers move a group. `None` if they leave that to its members, as 4.x does, and it has none.
async fn reset(tool: &Tool, at_ms: i64) -> anyhow::Result<Option<Vec<ResetOffsetBody>>> {
    let is_offline = |refused: &Refused| refused.refusal.code == response::CONSUMER_NOT_ONLINE;
    let brokers = tool.brokers_of_topic().await?;
    match tool.read_each(&brokers, request::INVOKE_BROKER_TO_RESET_OFFSET, &reset_header(tool, at_ms)).await {
        Err(cause) if cause.downcast_ref().is_some_and(is_offline) => Ok(None),
        moved => moved.map(Some),
    }
}

fn print_moved(moved: &[ResetOffsetBody]) -> anyhow::Result<()> {
    let table = Layout("%-40s  %-40s  %-40s").head("brokerName,queueId,offset")?;
    let mut queues = moved.iter().flat_map(|broker| &broker.offset_table);
    queues.try_for_each(|(queue, offset)| table.row(&[&queue.broker_name, &queue.queue_id, offset]))
}

/// Moves a group by committing for it.
async fn reset_offline(tool: &Tool, at_ms: i64, last_heading: &str) -> anyhow::Result<()> {
    let table = Layout("%-20s  %-20s  %-20s  %-20s  %-20s  %-20s");
    table.head(&format!("brokerName,queueId,brokerOffset,consumerOffset,timestampOffset,{last_heading}"))?;
    for queue in tool.cluster.queues(tool.text('t')).await? {
        let (first, end) = tool.cluster.bounds(&queue).await?;
        let before = tool.cluster.committed(&queue, tool.text('g')).await?.unwrap_or(first);
        let wanted = if at_ms == END { end } else { tool.cluster.offset_at(&queue, at_ms).await? };
        let after = if tool.get('f') { wanted } else { wanted.min(before) };
        tool.cluster.commit(&queue, tool.text('g'), after).await?;
        table.row(&[&queue.broker_name, &queue.queue_id, &end, &before, &wanted, &after])?;
    }
    Ok(())
}

async fn copy(tool: &Tool) -> anyhow::Result<()> {
    let (from, to, topic) = (tool.text('s'), tool.text('d'), tool.text('t'));
    tool.cluster.topics_with(&[topic]).await?;
    let mut has_any = false;
    for queue in tool.cluster.queues(topic).await? {
        if let Some(offset) = tool.cluster.committed(&queue, from).await? {
            tool.cluster.commit(&queue, to, offset).await?;
            has_any = true;
        }
    }
    ensure!(
        has_any,
        "group \"{from}\" has no offsets for topic \"{topic}\"; run consumerProgress to list groups"
    );
    print_line(format_args!("clone group offset success. srcGroup[{from}], destGroup=[{to}], topic[{topic}]"))
}
