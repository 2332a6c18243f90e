//! The commands of `mqadmin` about lite topics, with the output of RocketMQ 5.5.

use anyhow::Context as _;

use super::Command;
use super::flags::Kind::{Switch, Text, UpTo};
use super::flags::{Flag, GROUP, ON_BROKER, ON_CLUSTER, flag};
use super::java::{self, Layout};
use super::tool::{Tool, foreign_line, print_foreign};
use rmq_lite_protocol::lite::lmq_name;
use rmq_lite_protocol::wire::body::lite::{
    GetBrokerLiteInfoResponseBody, GetLiteClientInfoResponseBody, GetLiteGroupInfoResponseBody,
    GetLiteTopicInfoResponseBody, GetParentTopicInfoResponseBody, LiteLagInfo,
};
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::fastjson;
use rmq_lite_protocol::wire::fields::NoHeader;
use rmq_lite_protocol::wire::header::lite::{
    GetLiteClientInfoRequestHeader, GetLiteGroupInfoRequestHeader, GetLiteTopicInfoRequestHeader,
    GetParentTopicInfoRequestHeader, TriggerLiteDispatchRequestHeader,
};
use rmq_lite_system::clock::Clock;
use rmq_lite_terminal::print_line;

const PARENT: Flag = flag('p', "parentTopic", Text, "The parent topic").required();
const LITE_GROUP: Flag = GROUP.called("group");
const LITE_TOPIC: Flag = flag('l', "liteTopic", Text, "The lite topic");
const CLIENT: Flag = flag('c', "clientId", Text, "The client ID");

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "getBrokerLiteInfo",
        about: "Show a broker's number of lite topics and subscriptions",
        example: "-c DefaultCluster -d",
        flags: &[
            ON_BROKER,
            ON_CLUSTER.called("cluster"),
            flag('d', "showDetail", Switch, "Also show the parent topics and their groups"),
        ],
        run: |tool| Box::pin(broker_info(tool)),
    },
    Command {
        name: "getParentTopicInfo",
        about: "Show a parent topic's expiration, number of lite topics and bound groups",
        example: "-p sessions",
        flags: &[PARENT],
        run: |tool| Box::pin(parent_info(tool)),
    },
    Command {
        name: "getLiteTopicInfo",
        about: "Show the offsets and subscribers of a lite topic",
        example: "-p sessions -l user-1 -s",
        flags: &[PARENT, LITE_TOPIC.required(), flag('s', "showClientId", Switch, "List the subscribers")],
        run: |tool| Box::pin(topic_info(tool)),
    },
    Command {
        name: "getLiteClientInfo",
        about: "Show the lite topics that a client subscribes to",
        example: "-p sessions -g gateway -c host@1 -s",
        flags: &[
            PARENT,
            LITE_GROUP,
            CLIENT.required(),
            flag('s', "showDetail", Switch, "List the first 1,000 lite topics"),
        ],
        run: |tool| Box::pin(client_info(tool)),
    },
    Command {
        name: "getLiteGroupInfo",
        about: "Show the lag of a lite group",
        example: "-p sessions -g gateway",
        flags: &[
            PARENT,
            LITE_GROUP,
            LITE_TOPIC,
            flag('k', "topK", UpTo(10_000), "Number of lite topics to list for each broker").or("20"),
        ],
        run: |tool| Box::pin(group_info(tool)),
    },
    Command {
        name: "triggerLiteDispatch",
        about: "Offer a lite group's backlog to its consumers again",
        example: "-p sessions -g gateway",
        flags: &[
            PARENT,
            LITE_GROUP,
            CLIENT,
            flag('b', "brokerName", Text, "Only on the broker of this name"),
        ],
        run: |tool| Box::pin(dispatch(tool)),
    },
];

async fn broker_info(tool: &Tool) -> anyhow::Result<()> {
    let masters = tool.masters().await?;
    let layout = Layout("%-30s %-17s %-10s %-14s %-20s %-17s %-15s %-18s %-15s").head(
        "Broker,Store Type,Max LMQ,Current LMQ,SubscriptionCount,OrderInfoCount,CQTableSize,OffsetTableSize,eventMapSize",
    )?;
    for address in masters {
        let info: GetBrokerLiteInfoResponseBody =
            tool.cluster.read(&address, request::GET_BROKER_LITE_INFO, &NoHeader).await?;
        layout.row(&[
            &address,
            &info.store_type,
            &info.max_lmq_num,
            &info.current_lmq_num,
            &info.lite_subscription_count,
            &info.order_info_count,
            &info.cq_table_size,
            &info.offset_table_size,
            &info.event_map_size,
        ])?;
        if tool.get('d') {
            print_line(format_args!("Topic Meta: {}", fastjson::to_string(&info.topic_meta)))?;
            print_line(format_args!("Group Meta: {}\n", fastjson::to_string(&info.group_meta)))?;
        }
    }
    Ok(())
}

async fn parent_info(tool: &Tool) -> anyhow::Result<()> {
    let header = GetParentTopicInfoRequestHeader { topic: tool.text('p').into() };
    let brokers = brokers(tool).await?;
    print_line(format_args!("Parent Topic Info: [{}]", header.topic))?;
    let layout =
        Layout("%-50s %-8s %-14s %-14s %-100s ").head("Broker Name,TTL,Lite Count,LMQ NUM,GROUPS")?;
    for (name, address) in brokers {
        let info: GetParentTopicInfoResponseBody =
            tool.cluster.read(&address, request::GET_PARENT_TOPIC_INFO, &header).await?;
        let groups = java::nullable(info.groups.as_deref().map(list));
        layout.row(&[&name, &info.ttl, &info.lite_topic_count, &info.lmq_num, &groups])?;
    }
    Ok(())
}

async fn topic_info(tool: &Tool) -> anyhow::Result<()> {
    let (parent, lite_topic) = (tool.text('p'), tool.text('l'));
    let header = GetLiteTopicInfoRequestHeader { parent_topic: parent.into(), lite_topic: lite_topic.into() };
    let brokers = brokers(tool).await?;
    print_line(format_args!(
        "Lite Topic Info: [{parent}] [{lite_topic}] [{}]",
        lmq_name(parent, lite_topic)
    ))?;
    let layout = Layout("%-50s %-14s %-14s %-30s %-12s %-18s ")
        .head("Broker Name,MinOffset,MaxOffset,LastUpdate,Sharding,SubClientCount")?;
    for (name, address) in brokers {
        let info: GetLiteTopicInfoResponseBody =
            tool.cluster.read(&address, request::GET_LITE_TOPIC_INFO, &header).await?;
        let offsets = &info.topic_offset;
        layout.row(&[
            &name,
            &offsets.min_offset,
            &offsets.max_offset,
            &time(offsets.last_update_timestamp, "-"),
            &info.sharding_to_broker,
            &info.subscriber.len(),
        ])?;
        if tool.get('s') {
            let clients: Vec<_> =
                info.subscriber.iter().map(|it| format!("{}@{}", it.client_id, it.group)).collect();
            print_foreign(&foreign_line(&list(&clients)))?;
        }
    }
    Ok(())
}

async fn client_info(tool: &Tool) -> anyhow::Result<()> {
    let (parent, group, client_id) = (tool.text('p'), tool.text('g'), tool.text('c'));
    let header = GetLiteClientInfoRequestHeader {
        parent_topic: parent.into(),
        group: group.into(),
        client_id: client_id.into(),
        max_count: 1_000,
    };
    let brokers = brokers(tool).await?;
    print_line(format_args!("Lite Client Info: [{parent}] [{group}] [{client_id}]"))?;
    let layout =
        Layout("%-30s %-20s %-30s %-30s ").head("Broker,LiteTopicCount,LastAccessTime,LastConsumeTime")?;
    for (name, address) in brokers {
        let info: GetLiteClientInfoResponseBody =
            tool.cluster.read(&address, request::GET_LITE_CLIENT_INFO, &header).await?;
        let count =
            if info.lite_topic_count > 0 { info.lite_topic_count.to_string() } else { "N/A".to_owned() };
        layout.row(&[
            &name,
            &count,
            &time(info.last_access_time, "N/A"),
            &time(info.last_consume_time, "N/A"),
        ])?;
        if let Some(names) = info.lite_topic_set.filter(|_| tool.get('s')) {
            print_foreign(&format!("Lite Topics: {}\n", foreign_line(&list(&names))))?;
        }
    }
    Ok(())
}

async fn group_info(tool: &Tool) -> anyhow::Result<()> {
    let lite_topic = tool.given_text('l').filter(|name| !name.is_empty());
    let header = GetLiteGroupInfoRequestHeader {
        group: tool.text('g').into(),
        lite_topic: lite_topic.map(Into::into),
        top_k: tool.get::<u32>('k').try_into()?,
    };
    let brokers = brokers(tool).await?;
    print_line(format_args!("Lite Group Info: [{}] [{}]", header.group, tool.text('p')))?;
    let layout = Layout("%-50s %-16s %-16s %-16s %-30s");
    if lite_topic.is_some() {
        layout.head("Broker Name,BrokerOffset,ConsumeOffset,LagCount,LastUpdate")?;
    }
    let now_ms = Clock::new().now_ms();
    let (mut total, mut earliest_ms, mut by_count, mut by_time) = (0, now_ms, Vec::new(), Vec::new());
    for (name, address) in brokers {
        let info: GetLiteGroupInfoResponseBody =
            tool.cluster.read(&address, request::GET_LITE_GROUP_INFO, &header).await?;
        total += info.total_lag_count.max(0);
        if info.earliest_unconsumed_timestamp > 0 {
            earliest_ms = earliest_ms.min(info.earliest_unconsumed_timestamp);
        }
        if let Some(at) = info.lite_topic_offset_wrapper {
            let lag = at.broker_offset - at.consumer_offset;
            layout.row(&[
                &name,
                &at.broker_offset,
                &at.consumer_offset,
                &lag,
                &time(at.last_timestamp, "-"),
            ])?;
        } else if lite_topic.is_some() {
            layout.row(&[&name, &"-", &"-", &"-", &"-"])?;
        }
        by_count.extend(info.lag_count_top_k.unwrap_or_default());
        by_time.extend(info.lag_timestamp_top_k.unwrap_or_default());
    }
    print_line(format_args!("Total Lag Count: {total}"))?;
    let seconds = (now_ms - earliest_ms) / 1_000;
    print_line(format_args!("Min Unconsumed Timestamp: {earliest_ms} ({seconds} s ago)\n"))?;
    if lite_topic.is_none() {
        print_lags("------TopK by lag count-----", by_count, |lag| -lag.lag_count)?;
        print_lags("\n------TopK by lag time------", by_time, |lag| lag.earliest_unconsumed_timestamp)?;
    }
    Ok(())
}

fn print_lags(title: &str, mut lags: Vec<LiteLagInfo>, key: fn(&LiteLagInfo) -> i64) -> anyhow::Result<()> {
    lags.sort_by_key(key);
    print_line(title)?;
    let layout = Layout("%-6s %-40s %-12s %-30s");
    layout.row(&[&"NO", &"Lite Topic", &"Lag Count", &"UnconsumedTimestamp"])?;
    (1..).zip(lags).try_for_each(|(rank, lag)| {
        layout.row(&[&rank, &lag.lite_topic, &lag.lag_count, &time(lag.earliest_unconsumed_timestamp, "-")])
    })
}

async fn dispatch(tool: &Tool) -> anyhow::Result<()> {
    let header = TriggerLiteDispatchRequestHeader {
        group: tool.text('g').into(),
        client_id: tool.given_text('c').map(Into::into),
    };
    let mut brokers = brokers(tool).await?;
    if let Some(wanted) = tool.given_text('b') {
        let found = brokers.into_iter().find(|(name, _)| name == wanted);
        brokers = vec![found.with_context(|| format!("no broker \"{wanted}\" has this topic"))?];
    }
    print_line(format_args!("Group And Topic Info: [{}] [{}]\n", header.group, tool.text('p')))?;
    for (name, address) in brokers {
        tool.cluster.ask(&address, Request::new(request::TRIGGER_LITE_DISPATCH, &header)).await?;
        Layout("%-30s %-12s").row(&[&name, &"dispatched"])?;
    }
    Ok(())
}

/// Returns the name and one address of each broker that has the parent topic.
async fn brokers(tool: &Tool) -> anyhow::Result<Vec<(String, String)>> {
    let brokers = tool.route(tool.text('p')).await?.broker_datas.into_iter();
    Ok(brokers.filter_map(|it| Some((it.broker_name, it.broker_addrs.into_values().next()?))).collect())
}

fn list(items: &[String]) -> String {
    format!("[{}]", items.join(", "))
}

fn time(at_ms: i64, never: &str) -> String {
    if at_ms > 0 { java::millisecond(at_ms) } else { never.to_owned() }
}
