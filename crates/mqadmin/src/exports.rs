//! The `export…` commands of `mqadmin`: topics, groups, configuration and load of a cluster as JSON files, and pop records.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use serde::Serialize;
use serde_json::{Value, json};

use super::Command;
use super::brokers::Figures;
use super::flags::Kind::{Bool, Switch, Text};
use super::flags::{Flag, ON_BROKER, ON_CLUSTER, flag};
use super::tool::{Tool, save, unless_refused};
use super::topics::traffic;
use rmq_lite_protocol::name::{
    SCHEDULE_TOPIC, TRANS_HALF_TOPIC, is_group_topic, is_system_group, is_system_topic,
};
use rmq_lite_protocol::properties::{self, Properties};
use rmq_lite_protocol::wire::body::group::{SubscriptionGroupConfig, SubscriptionGroupWrapper};
use rmq_lite_protocol::wire::body::route::BrokerData;
use rmq_lite_protocol::wire::body::topic::{TopicConfig, TopicConfigSerializeWrapper, TopicList};
use rmq_lite_protocol::wire::code::{VERSION_NAME, request, version_name};
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::fastjson;
use rmq_lite_protocol::wire::fields::NoHeader;
use rmq_lite_system::clock::Clock;
use rmq_lite_terminal::print_line;

const FOLDER: Flag =
    flag('f', "filePath", Text, "The output directory [default: rocketmq/export in $TMPDIR or /tmp]");
/// The keys that `exportConfigs` writes.
const KEYS: [&str; 16] = [
    "autoCreateSubscriptionGroup",
    "autoCreateTopicEnable",
    "brokerClusterName",
    "brokerId",
    "brokerName",
    "brokerRole",
    "fileReservedTime",
    "filterServerNums",
    "flushDiskType",
    "maxMessageSize",
    "messageDelayLevel",
    "msgTraceTopicName",
    "slaveReadEnable",
    "traceOn",
    "traceTopicEnable",
    "useTLS",
];
/// Groups that Apache's clients and tools make for themselves (`MixAll.isPredefinedGroup`), beside those of every broker.
const CLIENTS_OWN_GROUPS: [&str; 6] = [
    "CLIENT_INNER_PRODUCER",
    "DEFAULT_CONSUMER",
    "DEFAULT_PRODUCER",
    "SCHEDULE_CONSUMER",
    "SELF_TEST_P_GROUP",
    "__MONITOR_CONSUMER",
];
/// What `exportMetrics` calls the rate, the sum of the rates, and a day's messages of each kind of traffic.
const TRAFFIC: [[&str; 3]; 4] = [
    ["normalInTps", "totalNormalInTps", "normalOneDayInNum"],
    ["normalOutTps", "totalNormalOutTps", "normalOneDayOutNum"],
    ["transInTps", "totalTransInTps", "transOneDayInNum"],
    ["scheduleInTps", "totalScheduleInTps", "scheduleOneDayInNum"],
];

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "exportMetadata",
        about: "Export topics and consumer groups to metadata.json",
        example: "-c DefaultCluster -f export",
        flags: &[
            ON_BROKER,
            ON_CLUSTER,
            FOLDER,
            flag('t', "topic", Switch, "Export only topics, to topic.json"),
            flag('g', "subscriptionGroup", Switch, "Export only groups, to subscriptionGroup.json"),
            flag('s', "specialTopic", Switch, "Include retry and dead-letter topics"),
        ],
        run: |tool| Box::pin(metadata(tool)),
    },
    Command {
        name: "exportConfigs",
        about: "Export a cluster's size and its masters' main configuration to configs.json",
        example: "-c DefaultCluster -f export",
        flags: &[ON_CLUSTER.required(), FOLDER],
        run: |tool| Box::pin(configs(tool)),
    },
    Command {
        name: "exportMetrics",
        about: "Export a cluster's load and its consumers' versions to metrics.json",
        example: "-c DefaultCluster -f export",
        flags: &[ON_CLUSTER.required(), FOLDER],
        run: |tool| Box::pin(metrics(tool)),
    },
    Command {
        name: "exportPopRecord",
        about: "Move POP records from RocksDB to the revive log (rmq-lite always keeps them there)",
        example: "-c DefaultCluster",
        flags: &[ON_BROKER, ON_CLUSTER, flag('d', "dryRun", Bool, "Only list the brokers")],
        run: |tool| Box::pin(pop_records(tool)),
    },
];

async fn metadata(tool: &Tool) -> anyhow::Result<()> {
    if let Some(address) = tool.given_text('b') {
        if tool.get('t') {
            return export(tool, "topic", &user_topics(tool, address, tool.get('s')).await?);
        }
        ensure!(tool.get::<bool>('g'), "-b needs -t for topics or -g for groups; -c exports both");
        let all = user_groups(tool, address).await?;
        let content =
            json!({"dataVersion": all.data_version, "subscriptionGroupTable": all.subscription_group_table});
        return export(tool, "subscriptionGroup", &content);
    }
    let mut topics = BTreeMap::<_, TopicConfig>::new();
    let mut groups = BTreeMap::<_, SubscriptionGroupConfig>::new();
    // The queues of all masters are added up.
    for address in tool.masters().await? {
        for (name, topic) in user_topics(tool, &address, tool.get('s')).await?.topic_config_table {
            let known = topics.entry(name).and_modify(|sum| {
                sum.read_queue_nums = sum.read_queue_nums.saturating_add(topic.read_queue_nums);
                sum.write_queue_nums = sum.write_queue_nums.saturating_add(topic.write_queue_nums);
            });
            known.or_insert(topic);
        }
        for (name, group) in user_groups(tool, &address).await?.subscription_group_table {
            let known = groups.entry(name).and_modify(|sum| {
                sum.retry_queue_nums = sum.retry_queue_nums.saturating_add(group.retry_queue_nums);
            });
            known.or_insert(group);
        }
    }
    let (name, mut content) = match (tool.get('t'), tool.get('g')) {
        (true, _) => ("topic", json!({"topicConfigTable": topics})),
        (_, true) => ("subscriptionGroup", json!({"subscriptionGroupTable": groups})),
        _ => ("metadata", json!({"topicConfigTable": topics, "subscriptionGroupTable": groups})),
    };
    content["exportTime"] = Clock::new().now_ms().into();
    export(tool, name, &content)
}

async fn configs(tool: &Tool) -> anyhow::Result<()> {
    let (mut configs, mut slaves) = (BTreeMap::new(), 0);
    for broker in tool.brokers(tool.given_text('c')).await? {
        let config = config(tool, master(&broker)?).await?;
        let chosen: Value = KEYS.into_iter().filter_map(|key| Some((key, config.get(key)?))).collect();
        configs.insert(broker.broker_name, chosen);
        slaves += broker.broker_addrs.len() - 1;
    }
    let name_servers = tool.cluster.name_servers.len();
    let scale =
        json!({"namesrvSize": name_servers, "masterBrokerSize": configs.len(), "slaveBrokerSize": slaves});
    export(tool, "configs", &json!({"clusterScale": scale, "brokerConfigs": configs}))
}

async fn metrics(tool: &Tool) -> anyhow::Result<()> {
    let mut reports = BTreeMap::new();
    for broker in tool.brokers(tool.given_text('c')).await? {
        reports.insert(broker.broker_name.clone(), report(tool, &broker).await?);
    }
    let mut totals = json!({});
    for [rate, rates, count] in TRAFFIC {
        let each = |table, name| reports.values().map(move |report| &report["runtimeQuota"][table][name]);
        totals["totalTps"][rates] = each("tps", rate).filter_map(Value::as_f64).sum::<f64>().into();
        totals["totalOneDayNum"][count] =
            each("oneDayNum", count).filter_map(Value::as_i64).sum::<i64>().into();
    }
    export(tool, "metrics", &json!({"evaluateReport": reports, "totalData": totals}))
}

/// Returns what `exportMetrics` says of one broker.
async fn report(tool: &Tool, broker: &BrokerData) -> anyhow::Result<Value> {
    let (address, alone) = (master(broker)?, std::slice::from_ref(broker));
    let figures = Figures::of(tool, address).await?;
    let figure = |key| figures.0.table.get(key);
    let (groups, mut clients) = (user_groups(tool, address).await?.subscription_group_table, BTreeSet::new());
    for group in groups.keys() {
        let members = unless_refused(tool.members(alone, group).await)?.unwrap_or_default().connection_set;
        clients.extend(members.iter().map(|one| format!("{}%{}", one.language, version_name(one.version))));
    }
    let mut quota = json!({
        "diskRatio": {
            "commitLogDiskRatio": figure("commitLogDiskRatio"),
            "consumeQueueDiskRatio": figure("consumeQueueDiskRatio"),
        },
        "messageAverageSize": figure("putMessageAverageSize"),
        "topicSize": user_topics(tool, address, false).await?.topic_config_table.len(),
        "groupSize": groups.len(),
    });
    let [put, delivered] = figures.between("YesterdayMorning", "TodayMorning");
    let measured = [
        (figures.number("putTps"), put),
        (figures.rate_out(), delivered),
        traffic(tool, alone, "TOPIC_PUT_NUMS", TRANS_HALF_TOPIC).await?,
        traffic(tool, alone, "TOPIC_PUT_NUMS", SCHEDULE_TOPIC).await?,
    ];
    for ([rate_name, _, count_name], (rate, count)) in TRAFFIC.into_iter().zip(measured) {
        quota["tps"][rate_name] = rate.into();
        quota["oneDayNum"][count_name] = count.into();
    }
    Ok(json!({
        "runtimeEnv": {
            // By default Apache has one such thread for each processor.
            "cpuNum": config(tool, address).await?.get("clientCallbackExecutorThreads"),
            "totalMemKBytes": figure("totalMemKBytes"),
        },
        "runtimeQuota": quota,
        "runtimeVersion": {"rocketmqVersion": VERSION_NAME, "clientInfo": clients},
    }))
}

async fn pop_records(tool: &Tool) -> anyhow::Result<()> {
    let is_dry: bool = tool.get('d');
    for address in tool.masters_and_slaves().await? {
        let config = config(tool, &address).await?;
        let name = config.get("brokerName").unwrap_or_default();
        if !is_dry {
            tool.cluster.ask(&address, Request::new(request::POP_ROLLBACK, &NoHeader)).await?;
        }
        print_line(format_args!(
            "Export broker records, brokerName={name}, brokerAddr={address}, dryRun={is_dry}"
        ))?;
    }
    Ok(())
}

/// Writes `NAME.json` into the directory of `-f`.
fn export(tool: &Tool, name: &str, content: &impl Serialize) -> anyhow::Result<()> {
    let folder =
        tool.given_text('f').map_or_else(|| std::env::temp_dir().join("rocketmq/export"), PathBuf::from);
    let path = folder.join(format!("{name}.json"));
    save(&path, fastjson::to_string_pretty(content).as_bytes())?;
    print_line(format_args!("export {} success", path.display()))
}

/// Returns a broker's topics without the system's; those of retries and dead letters only `with_special`.
async fn user_topics(
    tool: &Tool,
    address: &str,
    with_special: bool,
) -> anyhow::Result<TopicConfigSerializeWrapper> {
    let mut all: TopicConfigSerializeWrapper =
        tool.cluster.read(address, request::GET_ALL_TOPIC_CONFIG, &NoHeader).await?;
    let own: TopicList =
        tool.cluster.read(address, request::GET_SYSTEM_TOPIC_LIST_FROM_BROKER, &NoHeader).await?;
    all.topic_config_table.retain(|topic, _| {
        !own.topic_list.contains(topic) && !is_system_topic(topic) && (with_special || !is_group_topic(topic))
    });
    Ok(all)
}

/// Returns a broker's consumer groups without the system's.
async fn user_groups(tool: &Tool, address: &str) -> anyhow::Result<SubscriptionGroupWrapper> {
    let mut all: SubscriptionGroupWrapper =
        tool.cluster.read(address, request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, &NoHeader).await?;
    all.subscription_group_table
        .retain(|group, _| !is_system_group(group) && !CLIENTS_OWN_GROUPS.contains(&&**group));
    Ok(all)
}

async fn config(tool: &Tool, address: &str) -> anyhow::Result<Properties> {
    let answer = tool.cluster.ask(address, Request::new(request::GET_BROKER_CONFIG, &NoHeader)).await?;
    Ok(properties::parse(&answer.body)?)
}

fn master(broker: &BrokerData) -> anyhow::Result<&String> {
    let name = &broker.broker_name;
    broker
        .broker_addrs
        .get(&0)
        .with_context(|| format!("the master of broker \"{name}\" is not running; start it first"))
}
