//! The commands of `mqadmin` about connected producers and consumers.

use std::collections::BTreeMap;

use anyhow::ensure;
use serde_json::json;

use super::Command;
use super::flags::Kind::{Switch, Text};
use super::flags::{Flag, GROUP, TOPIC, flag};
use super::java::{self, Layout};
use super::tool::Tool;
use rmq_lite_protocol::wire::body::connection::{
    Connection, ProducerConnection, ProducerInfo, ProducerTableInfo,
};
use rmq_lite_protocol::wire::body::message_queue::{MessageQueue, average_share};
use rmq_lite_protocol::wire::body::route::BrokerData;
use rmq_lite_protocol::wire::body::topic::perm;
use rmq_lite_protocol::wire::code::{request, version_name};
use rmq_lite_protocol::wire::fields::NoHeader;
use rmq_lite_protocol::wire::header::client::GetProducerConnectionListRequestHeader;
use rmq_lite_terminal::print_line;
use rmq_lite_text::escape;

mod status;

const ASKED_BROKER: Flag = flag('b', "brokerAddr", Text, "Query this broker, host:port");

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "consumerConnection",
        about: "Show a consumer group's connections and subscriptions",
        example: "-g billing",
        flags: &[GROUP.called("consumerGroup"), ASKED_BROKER],
        run: |tool| Box::pin(consumers(tool)),
    },
    Command {
        name: "consumerStatus",
        about: "Save the runtime state of each consumer in a group to a new directory, and check it",
        example: "-g billing",
        flags: &[
            GROUP.called("consumerGroup"),
            flag('i', "clientId", Text, "Print only this consumer's state instead"),
            ASKED_BROKER,
            flag('s', "jstack", Switch, "Include thread stacks"),
        ],
        run: |tool| Box::pin(status::show(tool)),
    },
    Command {
        name: "allocateMQ",
        about: "Show how a topic's queues would be allocated to consumers",
        example: "-t orders -i 10.0.0.1,10.0.0.2",
        flags: &[TOPIC, flag('i', "ipList", Text, "The consumers, separated by commas").required()],
        run: |tool| Box::pin(allocate(tool)),
    },
    Command {
        name: "producerConnection",
        about: "Show a producer group's connections",
        example: "-g shop -t orders",
        flags: &[flag('g', "producerGroup", Text, "The producer group").required(), TOPIC],
        run: |tool| Box::pin(producers(tool)),
    },
    Command {
        name: "producer",
        about: "List all producers that are connected to a broker",
        example: "-b 127.0.0.1:10911",
        flags: &[flag('b', "broker", Text, "The broker, host:port").required()],
        run: |tool| Box::pin(all_producers(tool)),
    },
];

/// Returns the broker of `-b`, else all.
async fn brokers(tool: &Tool) -> anyhow::Result<Vec<BrokerData>> {
    let Some(address) = tool.given_text('b') else { return tool.brokers(None).await };
    Ok(vec![BrokerData { broker_addrs: [(0, address.to_owned())].into(), ..BrokerData::default() }])
}

async fn allocate(tool: &Tool) -> anyhow::Result<()> {
    let (topic, members) = (tool.text('t'), tool.text('i').split_terminator(',').collect::<Vec<_>>());
    let mut queues = Vec::new();
    for data in tool.route(topic).await?.queue_datas.iter().filter(|data| data.perm & perm::READ != 0) {
        queues.extend((0..data.read_queue_nums).map(|id| MessageQueue::new(topic, &data.broker_name, id)));
    }
    queues.sort_unstable();
    let share = |(at, member)| (member, &queues[average_share(at, members.len(), queues.len())]);
    let shares: BTreeMap<_, _> = members.iter().enumerate().map(share).collect();
    ensure!(!shares.is_empty() && shares.len() == members.len(), "-i must list each consumer only once");
    print_line(json!({"result": shares}))
}

async fn consumers(tool: &Tool) -> anyhow::Result<()> {
    let group = tool.members(&brokers(tool).await?, tool.text('g')).await?;
    let table = Layout("%-36s %-22s %-10s %s").head("ClientId,ClientAddr,Language,Version")?;
    for Connection { client_id, client_addr, language, version } in &group.connection_set {
        table.row(&[client_id, client_addr, language, &version_name(*version)])?;
    }
    print_line("\nBelow is subscription:")?;
    let table = Layout("%-20s %s").head("Topic,SubExpression")?;
    for (topic, subscription) in &group.subscription_table {
        table.row(&[topic, &subscription.sub_string])?;
    }
    print_line(format_args!("\nConsumeType: {}", java::constant(group.consume_type)))?;
    print_line(format_args!("MessageModel: {}", java::constant(group.message_model)))?;
    print_line(format_args!("ConsumeFromWhere: {}", java::constant(group.consume_from_where)))
}

async fn producers(tool: &Tool) -> anyhow::Result<()> {
    let brokers = tool.route(tool.text('t')).await?.broker_datas;
    let header = GetProducerConnectionListRequestHeader { producer_group: tool.text('g').into() };
    let group: ProducerConnection =
        tool.read_any(&brokers, request::GET_PRODUCER_CONNECTION_LIST, &header).await?;
    for (Connection { client_id, client_addr, language, version }, number) in
        group.connection_set.iter().zip(1..)
    {
        let version = version_name(*version);
        let client_id = escape::line(client_id);
        print_line(format_args!("{number:04}  {client_id:<32} {client_addr:<22} {language:<8} {version}"))?;
    }
    Ok(())
}

async fn all_producers(tool: &Tool) -> anyhow::Result<()> {
    let all: ProducerTableInfo =
        tool.cluster.read(tool.text('b'), request::GET_ALL_PRODUCER_INFO, &NoHeader).await?;
    for (group, members) in all.data {
        for ProducerInfo { client_id, remote_ip, language, version, last_update_timestamp } in members {
            let (group, client_id) = (escape::line(&group), escape::line(&client_id));
            print_line(format_args!(
                "producer group ({group}) instance : clientId={client_id},remoteIP={remote_ip}, language={language}, \
                 version={version}, lastUpdateTimestamp={last_update_timestamp}"
            ))?;
        }
    }
    Ok(())
}
