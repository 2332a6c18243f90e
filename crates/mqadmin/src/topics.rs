//! The commands of `mqadmin` about topics.

use std::collections::{BTreeMap, BTreeSet};

use super::Command;
use super::flags::Kind::{Bool, Int, Switch, Text};
use super::flags::{FILE, ON_BROKER, ON_CLUSTER, ROUTE_OF, TOPIC, flag};
use super::java::{self, Layout};
use super::name_servers::{ORDER_NAMESPACE, order_conf, put_kv};
use super::tool::{Tool, addresses, lag, unless_refused};
use rmq_lite_client::requests::create_topic;
use rmq_lite_protocol::name::is_group_topic;
use rmq_lite_protocol::wire::body::route::{BrokerData, QueueData};
use rmq_lite_protocol::wire::body::stats::{BrokerStatsData, TopicStatsTable};
use rmq_lite_protocol::wire::body::topic::perm;
use rmq_lite_protocol::wire::body::topic::{
    CreateTopicListRequestBody, TopicConfig, TopicConfigSerializeWrapper,
};
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::fastjson;
use rmq_lite_protocol::wire::fields::NoHeader;
use rmq_lite_protocol::wire::header::admin::ViewBrokerStatsDataRequestHeader;
use rmq_lite_protocol::wire::header::topic::GetTopicStatsInfoRequestHeader;
use rmq_lite_terminal::print_line;

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "updateTopic",
        about: "Create or update a topic",
        example: "-c DefaultCluster -t invoices -r 4 -w 4",
        flags: &[
            ON_BROKER,
            ON_CLUSTER,
            TOPIC,
            flag('r', "readQueueNums", Int, "Number of read queues").or("8"),
            flag('w', "writeQueueNums", Int, "Number of write queues").or("8"),
            flag('p', "perm", Int, "2 write, 4 read, 6 both").or("6"),
            flag(
                'a',
                "attributes",
                Text,
                "Attribute changes, such as +message.type=FIFO, PRIORITY or LITE, or +cleanup.policy=COMPACTION",
            ),
            flag('o', "order", Bool, "Register the topic's queues with the NameServer, for strict ordering"),
            flag('u', "unit", Bool, "Mark the topic as a unit topic"),
            flag('s', "hasUnitSub", Bool, "Mark the topic as having a unit subscription"),
        ],
        run: |tool| Box::pin(update(tool)),
    },
    Command {
        name: "updateTopicList",
        about: "Create or update topics from a file",
        example: "-c DefaultCluster -f topics.json",
        flags: &[ON_BROKER, ON_CLUSTER, FILE],
        run: |tool| Box::pin(update_list(tool)),
    },
    Command {
        name: "updateTopicPerm",
        about: "Set a topic's read and write permission",
        example: "-c DefaultCluster -t invoices -p 4",
        flags: &[ON_BROKER, ON_CLUSTER, TOPIC, flag('p', "perm", Int, "2 write, 4 read, 6 both").required()],
        run: |tool| Box::pin(update_perm(tool)),
    },
    Command {
        name: "deleteTopic",
        about: "Delete a topic and its messages",
        example: "-c DefaultCluster -t invoices",
        flags: &[ON_CLUSTER.required(), TOPIC],
        run: |tool| Box::pin(delete(tool)),
    },
    Command {
        name: "topicList",
        about: "List all topics",
        example: "-c",
        flags: &[flag('c', "clusterModel", Switch, "Include clusters and consumer groups")],
        run: |tool| Box::pin(list(tool)),
    },
    Command {
        name: "topicRoute",
        about: "Show the brokers and queues of a topic",
        example: "-t orders -l",
        flags: &[TOPIC, flag('l', "list", Switch, "Print a table instead of JSON")],
        run: |tool| Box::pin(route(tool)),
    },
    Command {
        name: "topicStatus",
        about: "Show the min and max offset of each queue of a topic",
        example: "-t orders",
        flags: &[TOPIC, ROUTE_OF],
        run: |tool| Box::pin(status(tool)),
    },
    Command {
        name: "topicClusterList",
        about: "List the clusters that have a topic",
        example: "-t orders",
        flags: &[TOPIC],
        run: |tool| Box::pin(clusters(tool)),
    },
    Command {
        name: "statsAll",
        about: "Show rates and lag by topic and group",
        example: "-t orders",
        flags: &[
            flag('t', "topic", Text, "Only this topic"),
            flag('a', "activeTopic", Switch, "Only topics with messages in the last 24 hours"),
        ],
        run: |tool| Box::pin(stats(tool)),
    },
];

fn described(config: &TopicConfig) -> String {
    let TopicConfig { topic_name, read_queue_nums, write_queue_nums, topic_sys_flag, order, .. } = config;
    let letter = |(bit, letter): (i32, char)| if config.perm & bit == 0 { '-' } else { letter };
    format!(
        "TopicConfig [topicName={topic_name}, readQueueNums={read_queue_nums}, writeQueueNums={write_queue_nums}, perm={}, \
         topicFilterType={}, topicSysFlag={topic_sys_flag}, order={order}, attributes={}]",
        String::from_iter([(perm::READ, 'R'), (perm::WRITE, 'W'), (perm::INHERIT, 'X')].map(letter)),
        config.topic_filter_type.name(),
        java::map(&config.attributes),
    )
}

async fn update(tool: &Tool) -> anyhow::Result<()> {
    let config = TopicConfig {
        write_queue_nums: tool.get('w'),
        order: tool.get('o'),
        topic_sys_flag: i32::from(tool.get::<bool>('u')) | i32::from(tool.get::<bool>('s')) << 1,
        attributes: java::attributes(tool.text('a')),
        ..TopicConfig::new(tool.text('t'), tool.get('r'), tool.get('p'))
    };
    tool.change(create_topic(&config, tool.given_text('a')), |address| {
        format!("create topic to {address} success.")
    })
    .await?;
    if config.order {
        fix_queues(tool, &config).await?;
    }
    print_line(described(&config))
}

/// Tells the NameServers how many queues an ordered topic has on each broker, as `broker-a:8;broker-b:8`.
async fn fix_queues(tool: &Tool, config: &TopicConfig) -> anyhow::Result<()> {
    let (topic, only) = (&config.topic_name, tool.given_text('b'));
    let mut brokers = tool.brokers(tool.given_text('c')).await?;
    brokers
        .retain(|broker| only.is_none_or(|only| broker.broker_addrs.values().any(|address| address == only)));
    anyhow::ensure!(
        !brokers.is_empty(),
        "no broker is registered at {}; run clusterList to list brokers",
        tool.text('b')
    );
    let mut entries: Vec<_> =
        brokers.iter().map(|broker| format!("{}:{}", broker.broker_name, config.write_queue_nums)).collect();
    let scope = if only.is_some() { "broker" } else { "cluster" };
    let done = format!("set {scope} orderConf. isOrder=true, orderConf=[{}]", entries.join(";"));
    if only.is_some() {
        let (before, own) =
            (order_conf(tool, topic).await?.unwrap_or_default(), format!("{}:", brokers[0].broker_name));
        entries
            .extend(before.split_terminator(';').filter(|entry| !entry.starts_with(&own)).map(str::to_owned));
        entries.sort();
    }
    put_kv(tool, ORDER_NAMESPACE, topic, &entries.join(";")).await?;
    print_line(done)
}

async fn update_list(tool: &Tool) -> anyhow::Result<()> {
    let body = fastjson::to_string(&CreateTopicListRequestBody { topic_config_list: tool.list_in_file()? });
    let asked = Request::new(request::UPDATE_AND_CREATE_TOPIC_LIST, &NoHeader).with_body(body);
    tool.change(asked, |address| {
        format!("submit batch of topic config to {address} success, please check the result later.")
    })
    .await
}

async fn update_perm(tool: &Tool) -> anyhow::Result<()> {
    let (topic, perm, is_one) = (tool.text('t'), tool.get('p'), tool.given_text('b').is_some());
    tool.cluster.topics_with(&[topic]).await?;
    for address in tool.masters().await? {
        let mut all: TopicConfigSerializeWrapper =
            tool.cluster.read(&address, request::GET_ALL_TOPIC_CONFIG, &NoHeader).await?;
        let Some(known) = all.topic_config_table.remove(topic) else {
            anyhow::ensure!(
                !is_one,
                "the broker at {address} does not have topic \"{topic}\"; run topicRoute to list its brokers"
            );
            continue;
        };
        let before = known.perm;
        if is_one && before == perm {
            return print_line("new perm equals to the old one!");
        }
        let config = TopicConfig { perm, attributes: BTreeMap::new(), ..known };
        tool.cluster.ask(&address, create_topic(&config, None)).await?;
        print_line(format_args!("update topic perm from {before} to {perm} in {address} success."))?;
        if is_one {
            print_line(described(&config) + ".")?;
        }
    }
    Ok(())
}

async fn delete(tool: &Tool) -> anyhow::Result<()> {
    let (topic, cluster) = (tool.text('t'), tool.text('c'));
    tool.cluster.delete_topic(topic, &tool.masters().await?, Some(cluster)).await?;
    print_line(format_args!("delete topic [{topic}] from cluster [{cluster}] success."))?;
    print_line(format_args!("delete topic [{topic}] from NameServer success."))
}

/// Returns all topics but those of retries and dead letters.
async fn plain_topics(tool: &Tool) -> anyhow::Result<Vec<String>> {
    let mut topics = tool.cluster.topics().await?;
    topics.retain(|topic| !is_group_topic(topic));
    Ok(topics)
}

async fn list(tool: &Tool) -> anyhow::Result<()> {
    if !tool.get::<bool>('c') {
        return tool.cluster.topics().await?.iter().try_for_each(print_line);
    }
    let topics = plain_topics(tool).await?;
    Layout("%-20s  %-48s  %-48s").head("Cluster Name,Topic,Consumer Group")?;
    for topic in topics {
        let brokers = tool.listed_route(&topic).await?.broker_datas;
        let cluster = brokers.first().map_or("", |broker| &broker.cluster);
        let mut groups = tool.readers(&brokers, &topic).await?;
        if groups.is_empty() {
            groups.insert(String::new());
        }
        for group in groups {
            Layout("%-20s  %-64s  %-64s").row(&[&cluster, &topic, &group])?;
        }
    }
    Ok(())
}

async fn route(tool: &Tool) -> anyhow::Result<()> {
    let mut route = tool.route(tool.text('t')).await?;
    if !tool.get::<bool>('l') {
        return print_line(fastjson::to_string_pretty(&route));
    }
    route.broker_datas.sort_by_key(|broker| broker.broker_name.clone());
    let table = Layout("%-45s %-32s %-50s %-10s %-11s %-5s")
        .head("ClusterName,BrokerName,BrokerAddrs,ReadQueue,WriteQueue,Perm")?;
    let (mut read, mut written) = (0, 0);
    for BrokerData { cluster, broker_name, broker_addrs, .. } in &route.broker_datas {
        let own = route.queue_datas.iter().filter(|queues| queues.broker_name == *broker_name);
        for QueueData { read_queue_nums, write_queue_nums, perm, .. } in own {
            table.row(&[
                cluster,
                broker_name,
                &java::map(broker_addrs),
                read_queue_nums,
                write_queue_nums,
                perm,
            ])?;
            read += read_queue_nums;
            written += write_queue_nums;
        }
    }
    print_line("-".repeat(158))?;
    table.row(&[&"Total:", &route.queue_datas.len(), &"", &read, &written, &""])
}

async fn status(tool: &Tool) -> anyhow::Result<()> {
    let header = GetTopicStatsInfoRequestHeader { topic: tool.text('t').into() };
    let parts: Vec<TopicStatsTable> =
        tool.read_each(&tool.brokers_of_topic().await?, request::GET_TOPIC_STATS_INFO, &header).await?;
    let table = Layout("%-32s  %-4s  %-20s  %-20s    %s")
        .head("Broker Name,QID,Min Offset,Max Offset,Last Updated")?;
    for (queue, bounds) in parts.iter().flat_map(|part| &part.offset_table).collect::<BTreeMap<_, _>>() {
        let at_ms = bounds.last_update_timestamp;
        let updated = if at_ms > 0 { java::millisecond(at_ms) } else { String::new() };
        table.row(&[
            &queue.broker_name,
            &queue.queue_id,
            &bounds.min_offset,
            &bounds.max_offset,
            &updated,
        ])?;
    }
    print_line(format_args!(
        "\nTopic Put TPS: {:?}",
        parts.iter().map(|part| part.topic_put_tps).sum::<f64>()
    ))
}

async fn clusters(tool: &Tool) -> anyhow::Result<()> {
    let brokers = tool.route(tool.text('t')).await?.broker_datas;
    brokers.iter().map(|broker| &broker.cluster).collect::<BTreeSet<_>>().iter().try_for_each(print_line)
}

async fn stats(tool: &Tool) -> anyhow::Result<()> {
    let mut topics = plain_topics(tool).await?;
    topics.retain(|topic| tool.given_text('t').is_none_or(|only| topic == only));
    let with_idle = !tool.get::<bool>('a');
    let table = Layout("%-64s  %-64s %12s %11s %11s %14s %14s")
        .head("Topic,Consumer Group,Accumulation,InTPS,OutTPS,InMsg24Hour,OutMsg24Hour")?;
    for topic in topics {
        let brokers = tool.listed_route(&topic).await?.broker_datas;
        let (rate_in, count_in) = traffic(tool, &brokers, "TOPIC_PUT_NUMS", &topic).await?;
        let rate_in = format!("{rate_in:.2}");
        let groups = tool.readers(&brokers, &topic).await?;
        if groups.is_empty() && (with_idle || count_in > 0) {
            table.row(&[&topic, &"", &0, &rate_in, &"", &count_in, &"NO_CONSUMER"])?;
        }
        for group in groups {
            let (rate_out, count_out) =
                traffic(tool, &brokers, "GROUP_GET_NUMS", &format!("{topic}@{group}")).await?;
            let lag = lag(&tool.progress(&brokers, &group, Some(&topic)).await?).max(0);
            if with_idle || count_in + count_out > 0 {
                table.row(&[
                    &topic,
                    &group,
                    &lag,
                    &rate_in,
                    &format!("{rate_out:.2}"),
                    &count_in,
                    &count_out,
                ])?;
            }
        }
    }
    Ok(())
}

/// Returns a counter's rate in the last minute, and its sum over the longest span that has been sampled.
pub(super) async fn traffic(
    tool: &Tool,
    brokers: &[BrokerData],
    counter: &str,
    key: &str,
) -> anyhow::Result<(f64, i64)> {
    let header = ViewBrokerStatsDataRequestHeader { stats_name: counter.into(), stats_key: key.into() };
    let (mut rate, mut count) = (0.0, 0);
    for address in addresses(brokers) {
        let told = tool.cluster.read(address, request::VIEW_BROKER_STATS_DATA, &header).await;
        let BrokerStatsData { stats_day, stats_hour, stats_minute } =
            unless_refused(told)?.unwrap_or_default();
        rate += stats_minute.tps;
        count +=
            [stats_day.sum, stats_hour.sum, stats_minute.sum].into_iter().find(|sum| *sum != 0).unwrap_or(0);
    }
    Ok((rate, count))
}
