//! The commands of `mqadmin` about brokers: their figures, configuration, replication and clean-up.

use super::Command;
use super::flags::Kind::{Bool, OneOf, Switch, Text};
use super::flags::{Flag, INTERVAL, KEY, ON_BROKER, ON_CLUSTER, VALUE, flag};
use super::java::{self, Layout};
use super::tool::Tool;
use rmq_lite_protocol::wire::body::admin::HARuntimeInfo;
use rmq_lite_protocol::wire::body::kv::KVTable;
use rmq_lite_protocol::wire::body::route::BrokerData;
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::fields::{FieldText, NoHeader};
use rmq_lite_system::clock::Clock;
use rmq_lite_terminal::print_line;

const SOME_OR_ALL: [Flag; 2] = [
    flag('b', "brokerAddr", Text, "Only on this broker, host:port"),
    flag('c', "cluster", Text, "Only in this cluster"),
];

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "clusterList",
        about: "List all brokers and their load",
        example: "-c DefaultCluster",
        flags: &[
            flag('c', "clusterName", Text, "Only this cluster"),
            flag('m', "moreStats", Switch, "Show today's and yesterday's message counts instead"),
            INTERVAL,
        ],
        run: |tool| Box::pin(list(tool)),
    },
    Command {
        name: "brokerStatus",
        about: "Show a broker's runtime statistics",
        example: "-b 127.0.0.1:10911",
        flags: &[ON_BROKER, ON_CLUSTER],
        run: |tool| Box::pin(status(tool)),
    },
    Command {
        name: "getBrokerConfig",
        about: "Show the configuration of a broker",
        example: "-c DefaultCluster",
        flags: &[ON_BROKER, ON_CLUSTER],
        run: |tool| Box::pin(config(tool)),
    },
    Command {
        name: "updateBrokerConfig",
        about: "Update a broker configuration key",
        example: "-c DefaultCluster -k deleteWhen -v 05",
        flags: &[ON_BROKER, ON_CLUSTER, KEY, VALUE, flag('a', "updateAllBroker", Bool, "Update slaves too")],
        run: |tool| Box::pin(update_config(tool)),
    },
    Command {
        name: "switchTimerEngine",
        about: "Select the engine for scheduled messages; rmq-lite has only F",
        example: "-c DefaultCluster -e F",
        flags: &[
            ON_BROKER,
            ON_CLUSTER,
            flag('e', "engineType", OneOf(&["F", "R"]), "F for files, R for RocksDB").required(),
        ],
        run: |tool| Box::pin(switch_timer_engine(tool)),
    },
    Command {
        name: "haStatus",
        about: "Show the replication status of a master's slaves",
        example: "-c DefaultCluster",
        flags: &[ON_BROKER, ON_CLUSTER, INTERVAL],
        run: |tool| Box::pin(replication(tool)),
    },
    Command {
        name: "cleanExpiredCQ",
        about: "Delete queues whose messages have all expired",
        example: "-c DefaultCluster",
        flags: &SOME_OR_ALL,
        run: |tool| Box::pin(clean(tool, request::CLEAN_EXPIRED_CONSUMEQUEUE)),
    },
    Command {
        name: "cleanUnusedTopic",
        about: "Delete the queues of topics that no longer exist",
        example: "-c DefaultCluster",
        flags: &SOME_OR_ALL,
        run: |tool| Box::pin(clean(tool, request::CLEAN_UNUSED_TOPIC)),
    },
    Command {
        name: "deleteExpiredCommitLog",
        about: "Delete expired commit log files now",
        example: "-c DefaultCluster",
        flags: &SOME_OR_ALL,
        run: |tool| Box::pin(clean(tool, request::DELETE_EXPIRED_COMMITLOG)),
    },
];

/// What a broker tells of itself.
pub(super) struct Figures(pub(super) KVTable);

impl Figures {
    pub(super) async fn of(tool: &Tool, address: &str) -> anyhow::Result<Self> {
        tool.cluster.read(address, request::GET_BROKER_RUNTIME_INFO, &NoHeader).await.map(Self)
    }

    fn text(&self, key: &str) -> &str {
        self.0.table.get(key).map_or("N", String::as_str)
    }

    /// Returns a number; of a rate, which is told for several spans, the first.
    pub(super) fn number(&self, key: &str) -> f64 {
        self.text(key).split(' ').next().and_then(|first| first.parse().ok()).unwrap_or(0.0)
    }

    /// Returns how many messages it delivers in a second.
    pub(super) fn rate_out(&self) -> f64 {
        // 4.x spells it with one r.
        self.number("getTransferredTps").max(self.number("getTransferedTps"))
    }

    /// Returns how many messages came in and went out between two moments, such as `TodayMorning` and `TodayNow`.
    pub(super) fn between(&self, from: &str, to: &str) -> [i64; 2] {
        let total = |way, at| self.number(&format!("msg{way}Total{at}"));
        ["Put", "Get"].map(|way| (total(way, to) - total(way, from)) as i64)
    }

    /// Returns how many requests wait for a thread pool, and for how long.
    fn load(&self, pool: &str) -> String {
        let figure = |name| self.text(&format!("{pool}ThreadPoolQueue{name}"));
        format!("{},{}ms", figure("Size"), figure("HeadWaitTimeMills"))
    }
}

async fn list(tool: &Tool) -> anyhow::Result<()> {
    let (brokers, totals) =
        (tool.brokers(tool.given_text('c')).await?, Layout("%-16s  %-32s %14s %14s %14s %14s"));
    if tool.get('m') {
        totals.head("Cluster Name,Broker Name,InTotalYest,OutTotalYest,InTotalToday,OutTotalToday")?;
    } else {
        Layout("%-22s  %-22s  %-4s  %-22s %-16s  %16s  %30s  %-22s  %-11s  %-12s  %-8s  %-10s").head(
            "Cluster Name,Broker Name,BID,Addr,Version,InTPS(LOAD),OutTPS(LOAD),Timer(Progress),PCWait(ms),Hour,SPACE,ACTIVATED",
        )?;
    }
    let mut outcome = Ok(());
    for broker in &brokers {
        for (id, address) in &broker.broker_addrs {
            match Figures::of(tool, address).await {
                Ok(figures) if tool.get('m') => {
                    let before = figures.between("YesterdayMorning", "TodayMorning");
                    let today = figures.between("TodayMorning", "TodayNow");
                    totals.row(&[
                        &broker.cluster,
                        &broker.broker_name,
                        &before[0],
                        &before[1],
                        &today[0],
                        &today[1],
                    ])?;
                }
                Ok(figures) => print_load(broker, *id, &figures)?,
                // The others are still listed.
                Err(cause) => outcome = Err(cause),
            }
        }
    }
    outcome
}

fn print_load(broker: &BrokerData, id: i64, figures: &Figures) -> anyhow::Result<()> {
    let [behind, offsets, waiting, put, delivered] =
        ["ReadBehind", "OffsetBehind", "CongestNum", "EnqueueTps", "DequeueTps"]
            .map(|name| figures.number(&format!("timer{name}")));
    let rate_out = figures.rate_out();
    let hours = (Clock::new().now_ms() as f64 - figures.number("earliestMessageTimeStamp")) / 3_600_000.0;
    Layout("%-22s  %-22s  %-4s  %-22s %-16s  %16s  %30s  %-22s  %11s  %-12s  %-8s  %10s").row(&[
        &broker.cluster,
        &broker.broker_name,
        &id,
        &broker.broker_addrs[&id],
        &figures.text("brokerVersionDesc"),
        &format!("{:9.2}({})", figures.number("putTps"), figures.load("send")),
        &format!("{rate_out:9.2}({}|{})", figures.load("pull"), figures.load("ack")),
        &format!("{behind}-{offsets}({:.1}w, {put:.1}, {delivered:.1})", waiting / 10_000.0),
        &figures.text("pageCacheLockTimeMills"),
        &format!("{hours:.2}"),
        &format!("{:.4}", figures.number("commitLogDiskRatio")),
        &(figures.text("brokerActive") == "true"),
    ])
}

async fn status(tool: &Tool) -> anyhow::Result<()> {
    for address in tool.masters_and_slaves().await? {
        let whose = tool.given_text('c').map_or_default(|_| format!("{address:<24} "));
        for (key, value) in Figures::of(tool, &address).await?.0.table {
            print_line(format_args!("{whose}{key:<32}: {value}"))?;
        }
    }
    Ok(())
}

async fn config(tool: &Tool) -> anyhow::Result<()> {
    let print = async |title: &str, address: &str| {
        let answer = tool.cluster.ask(address, Request::new(request::GET_BROKER_CONFIG, &NoHeader)).await?;
        java::print_config(title, &answer.body).and_then(|()| print_line(""))
    };
    if let Some(address) = tool.given_text('b') {
        return print(address, address).await;
    }
    for broker in tool.brokers(tool.given_text('c')).await? {
        let master = broker.broker_addrs.get(&0).map_or("NO_MASTER", String::as_str);
        for (id, address) in &broker.broker_addrs {
            let role = if *id == 0 { "Master".to_owned() } else { format!("My Master: {master}=====Slave") };
            print(&format!("{role}: {address}"), address).await?;
        }
    }
    Ok(())
}

async fn update_config(tool: &Tool) -> anyhow::Result<()> {
    for address in if tool.get('a') { tool.masters_and_slaves().await? } else { tool.masters().await? } {
        tool.cluster.ask(&address, tool.config_change(request::UPDATE_BROKER_CONFIG)).await?;
        print_line(format_args!("update broker config success, {address}"))?;
    }
    Ok(())
}

async fn switch_timer_engine(tool: &Tool) -> anyhow::Result<()> {
    let mut switch = Request::new(request::SWITCH_TIMER_ENGINE, &NoHeader);
    switch.fields.push("E_T", FieldText::Shared(tool.text('e').into()));
    let engine = if tool.text('e') == "R" { "ROCKSDB_TIMELINE" } else { "FILE_TIME_WHEEL" };
    tool.change(switch, |address| format!("switchTimerEngine to {engine} success, {address}")).await
}

async fn replication(tool: &Tool) -> anyhow::Result<()> {
    let speed = |bytes: i64| format!("{:.2}", bytes as f64 / 1_024.0);
    let fact = |name: &str, value: &dyn std::fmt::Display| print_line(format_args!("#{name}\t{value}"));
    for address in tool.masters().await? {
        let told: HARuntimeInfo =
            tool.cluster.read(&address, request::GET_BROKER_HA_STATUS, &NoHeader).await?;
        print_line("")?;
        if !told.master {
            let own = told.ha_client_runtime_info;
            fact("MasterAddr", &java::nullable(own.master_addr))?;
            fact("CommitLogMaxOffset", &own.max_offset)?;
            fact("TransferSpeed(KB/s)", &speed(own.transferred_byte_in_second))?;
            fact("LastReadTime", &java::millisecond(own.last_read_timestamp))?;
            fact("LastWriteTime", &java::millisecond(own.last_write_timestamp))?;
            fact("MasterFlushOffset", &own.master_flush_offset)?;
            continue;
        }
        fact("MasterAddr", &address)?;
        fact("MasterCommitLogMaxOffset", &told.master_commit_log_max_offset)?;
        fact("SlaveNum", &told.ha_connection_info.len())?;
        fact("InSyncSlaveNum", &told.in_sync_slave_nums)?;
        let table = Layout("%-32s  %-16s %16s %16s %16s %16s")
            .head("SlaveAddr,SlaveAckOffset,Diff,TransferSpeed(KB/s),Status,TransferFromWhere")?;
        for slave in told.ha_connection_info {
            let (speed, state) =
                (speed(slave.transferred_byte_in_second), if slave.in_sync { "OK" } else { "Fall Behind" });
            table.row(&[
                &slave.addr,
                &slave.slave_ack_offset,
                &slave.diff,
                &speed,
                &state,
                &slave.transfer_from_where,
            ])?;
        }
    }
    Ok(())
}

async fn clean(tool: &Tool, code: i32) -> anyhow::Result<()> {
    for address in tool.masters_and_slaves().await? {
        tool.cluster.ask(&address, Request::new(code, &NoHeader)).await?;
    }
    print_line("success")
}
