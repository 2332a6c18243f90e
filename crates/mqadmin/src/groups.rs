//! The commands of `mqadmin` about the configuration of consumer groups.

use anyhow::{Context as _, ensure};

use super::Command;
use super::flags::Kind::{Bool, Int, Long, OneOf, Text};
use super::flags::{FILE, GROUP, NO_LETTER, ON_BROKER, ON_CLUSTER, TOPIC, flag};
use super::java::{self, Layout};
use super::tool::Tool;
use rmq_lite_protocol::name::{DLQ_PREFIX, RETRY_PREFIX};
use rmq_lite_protocol::wire::body::group::{
    GroupRetryPolicy, SubscriptionGroupConfig, SubscriptionGroupList, SubscriptionGroupWrapper,
};
use rmq_lite_protocol::wire::body::pop::{MessageRequestMode, SetMessageRequestModeRequestBody};
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::fastjson;
use rmq_lite_protocol::wire::fields::NoHeader;
use rmq_lite_protocol::wire::header::group::DeleteSubscriptionGroupRequestHeader;
use rmq_lite_terminal::print_line;
use rmq_lite_text::suggest::did_you_mean;

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "updateSubGroup",
        about: "Create a consumer group, or replace its configuration",
        example: "-c DefaultCluster -g archive -r 3",
        flags: &[
            ON_BROKER,
            ON_CLUSTER,
            GROUP,
            flag('s', "consumeEnable", Bool, "Whether the group may consume").or("true"),
            flag('m', "consumeFromMinEnable", Bool, "Whether the group may consume from the min offset")
                .or("false"),
            flag('d', "consumeBroadcastEnable", Bool, "Whether the group may use broadcasting").or("false"),
            flag('o', "consumeMessageOrderly", Bool, "Whether 5.x clients consume in order").or("false"),
            flag('q', "retryQueueNums", Int, "Number of queues in the retry topic").or("1"),
            flag('r', "retryMaxTimes", Int, "Maximum retries before a message goes to the dead-letter queue")
                .or("16"),
            flag('p', "groupRetryPolicy", Text, "The retry policy, as JSON").or("{}"),
            flag('i', "brokerId", Long, "ID of the broker to consume from").or("0"),
            flag(
                'w',
                "whichBrokerWhenConsumeSlowly",
                Long,
                "ID of the broker to consume from when the lag is high",
            )
            .or("1"),
            flag('a', "notifyConsumerIdsChanged", Bool, "Whether to notify consumers when the group changes")
                .or("true"),
            flag(NO_LETTER, "attributes", Text, "Attribute changes, such as +a=1,-b"),
        ],
        run: |tool| Box::pin(update(tool)),
    },
    Command {
        name: "updateSubGroupList",
        about: "Create or replace consumer groups from a file",
        example: "-c DefaultCluster -f groups.json",
        flags: &[ON_BROKER, ON_CLUSTER, FILE],
        run: |tool| Box::pin(update_list(tool)),
    },
    Command {
        name: "getConsumerConfig",
        about: "Show the configuration of a consumer group",
        example: "-g billing",
        flags: &[GROUP],
        run: |tool| Box::pin(show(tool)),
    },
    Command {
        name: "setConsumeMode",
        about: "Set a group's consumption mode for a topic",
        example: "-c DefaultCluster -t orders -g archive -m POP",
        flags: &[
            ON_BROKER,
            ON_CLUSTER,
            TOPIC.called("topicName"),
            GROUP,
            flag('m', "mode", OneOf(&["PULL", "POP"]), "The consumption mode").required(),
            flag(
                'q',
                "popShareQueueNum",
                Int,
                "Number of other consumers whose queues each POP consumer shares; 0 means all",
            )
            .or("0"),
        ],
        run: |tool| Box::pin(set_mode(tool)),
    },
    Command {
        name: "deleteSubGroup",
        about: "Delete a consumer group; with -c, also its retry and dead-letter topics",
        example: "-c DefaultCluster -g archive",
        flags: &[
            ON_BROKER,
            ON_CLUSTER,
            GROUP,
            flag('r', "removeOffset", Bool, "Delete the group's offsets too"),
        ],
        run: |tool| Box::pin(delete(tool)),
    },
];

/// Returns the fields in the order of the Java class.
fn fields(config: &SubscriptionGroupConfig) -> [(&'static str, String); 15] {
    [
        ("groupName", config.group_name.clone()),
        ("consumeEnable", config.consume_enable.to_string()),
        ("consumeFromMinEnable", config.consume_from_min_enable.to_string()),
        ("consumeBroadcastEnable", config.consume_broadcast_enable.to_string()),
        ("consumeMessageOrderly", config.consume_message_orderly.to_string()),
        ("retryQueueNums", config.retry_queue_nums.to_string()),
        ("retryMaxTimes", config.retry_max_times.to_string()),
        ("groupRetryPolicy", described(&config.group_retry_policy)),
        ("brokerId", config.broker_id.to_string()),
        ("whichBrokerWhenConsumeSlowly", config.which_broker_when_consume_slowly.to_string()),
        ("notifyConsumerIdsChangedEnable", config.notify_consumer_ids_changed_enable.to_string()),
        ("groupSysFlag", config.group_sys_flag.to_string()),
        ("consumeTimeoutMinute", config.consume_timeout_minute.to_string()),
        (
            "subscriptionDataSet",
            java::nullable(config.subscription_data_set.as_ref().map(fastjson::to_string)),
        ),
        ("attributes", java::map(&config.attributes)),
    ]
}

fn described(policy: &GroupRetryPolicy) -> String {
    let exponential = policy.exponential_retry_policy.as_ref().map(|waits| {
        let fields = [("initial", waits.initial), ("max", waits.max), ("multiplier", waits.multiplier)];
        format!("ExponentialRetryPolicy{}", java::map(fields))
    });
    let customized = policy
        .customized_retry_policy
        .as_ref()
        .map(|waits| format!("CustomizedRetryPolicy{{next={:?}}}", waits.next));
    let fields = [
        ("type", java::constant(policy.r#type)),
        ("exponentialRetryPolicy", java::nullable(exponential)),
        ("customizedRetryPolicy", java::nullable(customized)),
    ];
    format!("GroupRetryPolicy{}", java::map(fields))
}

async fn update(tool: &Tool) -> anyhow::Result<()> {
    let config = SubscriptionGroupConfig {
        consume_enable: tool.get('s'),
        consume_from_min_enable: tool.get('m'),
        consume_broadcast_enable: tool.get('d'),
        consume_message_orderly: tool.get('o'),
        retry_queue_nums: tool.get('q'),
        retry_max_times: tool.get('r'),
        group_retry_policy: fastjson::from_slice(tool.text('p').as_bytes())
            .context("-p is not a valid JSON retry policy")?,
        broker_id: tool.get('i'),
        which_broker_when_consume_slowly: tool.get('w'),
        notify_consumer_ids_changed_enable: tool.get('a'),
        attributes: java::attributes(tool.text(NO_LETTER)),
        ..SubscriptionGroupConfig::new(tool.text('g'))
    };
    for address in tool.masters().await? {
        tool.cluster.put_group(&address, &config).await?;
        print_line(format_args!("create subscription group to {address} success."))?;
    }
    print_line(format_args!("SubscriptionGroupConfig{}", java::map(fields(&config))))
}

async fn update_list(tool: &Tool) -> anyhow::Result<()> {
    let body = fastjson::to_string(&SubscriptionGroupList { group_config_list: tool.list_in_file()? });
    let asked = Request::new(request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST, &NoHeader).with_body(body);
    let noun = if tool.given_text('b').is_some() { "group" } else { "subscription group" };
    tool.change(asked, |address| {
        format!("submit batch of {noun} config to {address} success, please check the result later.")
    })
    .await
}

async fn show(tool: &Tool) -> anyhow::Result<()> {
    let (group, brokers) = (tool.text('g'), tool.brokers(None).await?);
    // A broker that is asked for one group would make it.
    let tables: Vec<SubscriptionGroupWrapper> =
        tool.read_each(&brokers, request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, &NoHeader).await?;
    let known = || tables.iter().flat_map(|table| table.subscription_group_table.keys()).map(String::as_str);
    ensure!(
        known().any(|name| name == group),
        "consumer group \"{group}\" does not exist{}",
        did_you_mean(group, known())
    );
    for (broker, table) in brokers.iter().zip(&tables) {
        let Some(config) = table.subscription_group_table.get(group) else { continue };
        print_line(format_args!("{0}{1}:{2}{0}", "=".repeat(29), broker.cluster, broker.broker_name))?;
        for (name, value) in fields(config) {
            Layout("%-40s=  %s").row(&[&name, &if value == "null" { "" } else { &value }])?;
        }
    }
    Ok(())
}

async fn set_mode(tool: &Tool) -> anyhow::Result<()> {
    let (topic, group, mode, shared) = (tool.text('t'), tool.text('g'), tool.text('m'), tool.get('q'));
    let body = SetMessageRequestModeRequestBody {
        consumer_group: group.to_owned(),
        mode: if mode == "POP" { MessageRequestMode::Pop } else { MessageRequestMode::Pull },
        pop_share_queue_num: shared,
        topic: topic.to_owned(),
    };
    let asked =
        Request::new(request::SET_MESSAGE_REQUEST_MODE, &NoHeader).with_body(fastjson::to_string(&body));
    tool.change(asked, |address| format!("set consume mode to {address} success.")).await?;
    print_line(format_args!("topic[{topic}] group[{group}] consume mode[{mode}] popShareQueueNum[{shared}]"))
}

async fn delete(tool: &Tool) -> anyhow::Result<()> {
    let (group, cluster) = (tool.text('g'), tool.given_text('c'));
    let header =
        DeleteSubscriptionGroupRequestHeader { group_name: group.into(), clean_offset: tool.get('r') };
    let within = cluster.map_or_default(|cluster| format!(" in cluster [{cluster}]"));
    let done = |address: &str| {
        format!("delete subscription group [{group}] from broker [{address}]{within} success.")
    };
    tool.change(Request::new(request::DELETE_SUBSCRIPTIONGROUP, &header), done).await?;
    if cluster.is_some() {
        for prefix in [RETRY_PREFIX, DLQ_PREFIX] {
            tool.cluster.delete_topic(&format!("{prefix}{group}"), &tool.masters().await?, cluster).await?;
        }
    }
    Ok(())
}
