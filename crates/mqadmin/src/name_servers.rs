//! The commands of `mqadmin` about NameServers: their configuration, their key-value table, and who may be written to.

use anyhow::{Context as _, ensure};

use super::flags::Kind::{OneOf, Text};
use super::flags::{Flag, KEY, TOPIC, VALUE, flag};
use super::tool::Tool;
use super::{Command, java};
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::fields::NoHeader;
use rmq_lite_protocol::wire::header::route::{
    DeleteKVConfigRequestHeader, GetKVConfigRequestHeader, PutKVConfigRequestHeader,
    WipeWritePermOfBrokerRequestHeader,
};
use rmq_lite_terminal::print_line;

/// Where the table has the fixed queues of ordered topics.
pub(super) const ORDER_NAMESPACE: &str = "ORDER_TOPIC_CONFIG";
const NAMESPACE: Flag = flag('s', "namespace", Text, "The namespace").required();
const BROKER: Flag = flag('b', "brokerName", Text, "The broker's name").required();

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "getNamesrvConfig",
        about: "Show the configuration of the NameServers",
        example: "-n 127.0.0.1:9876",
        flags: &[],
        run: |tool| Box::pin(config(tool)),
    },
    Command {
        name: "updateNamesrvConfig",
        about: "Update a NameServer configuration key",
        example: "-k orderMessageEnable -v true",
        flags: &[KEY, VALUE],
        run: |tool| Box::pin(update_config(tool)),
    },
    Command {
        name: "updateKvConfig",
        about: "Set an entry in the NameServers' key-value table",
        example: "-s shop -k owner -v anna",
        flags: &[NAMESPACE, KEY, VALUE],
        run: |tool| Box::pin(update_entry(tool)),
    },
    Command {
        name: "deleteKvConfig",
        about: "Delete an entry from the NameServers' key-value table",
        example: "-s shop -k owner",
        flags: &[NAMESPACE, KEY],
        run: |tool| Box::pin(delete_entry(tool)),
    },
    Command {
        name: "updateOrderConf",
        about: "Show, set or delete the order configuration of a topic",
        example: "-t orders -m put -v broker-a:4",
        flags: &[
            TOPIC,
            flag('m', "method", OneOf(&["get", "put", "delete"]), "The operation").required(),
            flag('v', "orderConf", Text, "Number of queues per broker, such as broker-a:4;broker-b:4"),
        ],
        run: |tool| Box::pin(update_order(tool)),
    },
    Command {
        name: "wipeWritePerm",
        about: "Remove a broker's write permission, so that producers stop sending to it",
        example: "-b broker-a",
        flags: &[BROKER],
        run: |tool| Box::pin(write_perm(tool, request::WIPE_WRITE_PERM_OF_BROKER, "wipe")),
    },
    Command {
        name: "addWritePerm",
        about: "Restore a broker's write permission",
        example: "-b broker-a",
        flags: &[BROKER],
        run: |tool| Box::pin(write_perm(tool, request::ADD_WRITE_PERM_OF_BROKER, "add")),
    },
];

/// Sets an entry at all NameServers.
pub(super) async fn put_kv(tool: &Tool, namespace: &str, key: &str, value: &str) -> anyhow::Result<()> {
    let header =
        PutKVConfigRequestHeader { namespace: namespace.into(), key: key.into(), value: value.into() };
    tool.cluster.tell_name_servers(request::PUT_KV_CONFIG, &header).await
}

/// Returns the fixed queues of a topic, if it has any.
pub(super) async fn order_conf(tool: &Tool, topic: &str) -> anyhow::Result<Option<String>> {
    let header = GetKVConfigRequestHeader { namespace: ORDER_NAMESPACE.into(), key: topic.into() };
    let answer = tool.cluster.ask_name_server(request::GET_KV_CONFIG, &header).await?;
    Ok(answer.fields.get("value").map(str::to_owned))
}

async fn delete_kv(tool: &Tool, namespace: &str, key: &str) -> anyhow::Result<()> {
    let header = DeleteKVConfigRequestHeader { namespace: namespace.into(), key: key.into() };
    tool.cluster.tell_name_servers(request::DELETE_KV_CONFIG, &header).await
}

async fn config(tool: &Tool) -> anyhow::Result<()> {
    for address in &tool.cluster.name_servers {
        let answer = tool.cluster.ask(address, Request::new(request::GET_NAMESRV_CONFIG, &NoHeader)).await?;
        java::print_config(address, &answer.body)?;
    }
    Ok(())
}

async fn update_config(tool: &Tool) -> anyhow::Result<()> {
    for address in &tool.cluster.name_servers {
        tool.cluster.ask(address, tool.config_change(request::UPDATE_NAMESRV_CONFIG)).await?;
    }
    print_line(format_args!("update name server config success![{}]", tool.cluster.name_servers.join(", ")))?;
    print_line(format_args!("{} : {}", tool.text('k'), tool.text('v')))
}

async fn update_entry(tool: &Tool) -> anyhow::Result<()> {
    put_kv(tool, tool.text('s'), tool.text('k'), tool.text('v')).await?;
    print_line("create or update kv config to namespace success.")
}

async fn delete_entry(tool: &Tool) -> anyhow::Result<()> {
    delete_kv(tool, tool.text('s'), tool.text('k')).await?;
    print_line("delete kv config from namespace success.")
}

async fn update_order(tool: &Tool) -> anyhow::Result<()> {
    let (topic, queues) = (tool.text('t'), tool.text('v'));
    match tool.text('m') {
        "get" => {
            let queues = order_conf(tool, topic)
                .await?
                .with_context(|| format!("topic \"{topic}\" has no order configuration"))?;
            print_line(format_args!("get orderConf success. topic=[{topic}], orderConf=[{queues}] "))
        }
        "put" => {
            ensure!(!queues.is_empty(), "-m put needs the queues, such as -v broker-a:4");
            put_kv(tool, ORDER_NAMESPACE, topic, queues).await?;
            print_line(format_args!("update orderConf success. topic=[{topic}], orderConf=[{queues}]"))
        }
        _ => {
            delete_kv(tool, ORDER_NAMESPACE, topic).await?;
            print_line(format_args!("delete orderConf success. topic=[{topic}]"))
        }
    }
}

async fn write_perm(tool: &Tool, code: i32, verb: &str) -> anyhow::Result<()> {
    let broker = tool.text('b');
    // Both requests have the same field.
    let header = WipeWritePermOfBrokerRequestHeader { broker_name: broker.into() };
    for address in &tool.cluster.name_servers {
        let answer = tool.cluster.ask(address, Request::new(code, &header)).await?;
        let topics = answer.fields.get(&format!("{verb}TopicCount")).unwrap_or("0");
        print_line(format_args!(
            "{verb} write perm of broker[{broker}] in name server[{address}] OK, {topics}"
        ))?;
    }
    Ok(())
}
