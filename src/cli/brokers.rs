//! `cluster` and `broker`: which brokers a NameServer knows, what they tell of themselves, and how they are configured.

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use futures_util::future::join_all;
use serde_json::{Value, json};

use super::admin::{Admin, AdminArgs, rows, table};
use super::args::{BrokerArgs, key_value};
use crate::config::properties;
use crate::wire::body::kv::KVTable;
use crate::wire::code::request;
use crate::wire::command::Request;
use crate::wire::fields::NoHeader;
use rmq_lite_text::suggest::did_you_mean;

/// Flags of `cluster`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite cluster list
  rmq-lite cluster show DefaultCluster")]
pub struct ClusterArgs {
    /// Whose.
    #[command(flatten)]
    pub admin: AdminArgs,
    /// What to do.
    #[command(subcommand)]
    pub wish: ClusterCommand,
}

/// What can be asked about clusters.
#[derive(Clone, Debug, Subcommand)]
pub enum ClusterCommand {
    /// List the clusters that the NameServer knows
    List,
    /// Show the brokers of a cluster
    Show {
        /// The cluster
        cluster: String,
    },
}

/// Flags of `broker`: those with which one is started, or a question about those that run.
#[derive(Clone, Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  rmq-lite broker -c conf/2m-2s-sync/broker-a.properties
  rmq-lite broker -n 'ns1:9876;ns2:9876' --set brokerName=broker-c --set brokerIP1=192.168.0.7
  rmq-lite broker list                               of those that run
  rmq-lite broker show broker-a
  rmq-lite broker show broker-a --config
  rmq-lite broker set broker-a deleteWhen=05"
)]
pub struct BrokerWords {
    /// The broker to start.
    #[command(flatten)]
    pub start: BrokerArgs,
    /// What to do instead.
    #[command(subcommand)]
    pub wish: Option<BrokerCommand>,
}

/// What can be done with brokers that run.
#[derive(Clone, Debug, Subcommand)]
pub enum BrokerCommand {
    /// List the brokers that the NameServer knows
    List {
        /// Whose.
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Show what a broker tells of itself
    Show {
        /// Its name, which means the master, or its address
        broker: String,
        /// Its configuration instead
        #[arg(long)]
        config: bool,
        /// Whose.
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Change keys of a running broker's configuration
    Set {
        /// Its name, which means the master, or its address
        broker: String,
        /// The keys
        #[arg(required = true, value_name = "KEY=VALUE", value_parser = key_value)]
        keys: Vec<(String, String)>,
        /// Whose.
        #[command(flatten)]
        admin: AdminArgs,
    },
}

/// What is known of a broker, by the names in its row.
const COLUMNS: [(&str, &str); 8] = [
    ("cluster", "cluster"),
    ("broker", "name"),
    ("id", "id"),
    ("address", "address"),
    ("version", "version"),
    ("messages in today", "in_today"),
    ("out today", "out_today"),
    ("problem", "problem"),
];

/// `rmq-lite cluster …`
pub(super) async fn cluster(args: ClusterArgs) -> anyhow::Result<ExitCode> {
    let admin = args.admin.open()?;
    let mut brokers = all(&admin).await?;
    match args.wish {
        ClusterCommand::List => {
            let mut clusters: BTreeMap<&str, (i64, i64)> = BTreeMap::new();
            for broker in &brokers {
                let (masters, slaves) =
                    clusters.entry(broker["cluster"].as_str().unwrap_or_default()).or_default();
                *if broker["id"] == 0 { masters } else { slaves } += 1;
            }
            let row = |(cluster, (masters, slaves))| json!({"cluster": cluster, "masters": masters, "slaves": slaves});
            let clusters: Value = clusters.into_iter().map(row).collect();
            let columns = [("cluster", "cluster"), ("masters", "masters"), ("slaves", "slaves")];
            admin.tell(&clusters, |clusters| table(rows(clusters), &columns, "no broker is registered")).await
        }
        ClusterCommand::Show { cluster } => {
            let near = did_you_mean(&cluster, brokers.iter().filter_map(|broker| broker["cluster"].as_str()));
            brokers.retain(|broker| broker["cluster"] == *cluster);
            if brokers.is_empty() {
                bail!("there is no cluster {cluster}{near}");
            }
            list(&admin, brokers).await
        }
    }
}

/// `rmq-lite broker list|show|set`
pub(super) async fn broker(wish: BrokerCommand) -> anyhow::Result<ExitCode> {
    match wish {
        BrokerCommand::List { admin } => {
            let admin = admin.open()?;
            let brokers = all(&admin).await?;
            list(&admin, brokers).await
        }
        BrokerCommand::Show { broker, config, admin } => {
            let admin = admin.open()?;
            let (address, cluster) = (find(&admin, &broker).await?, admin.resources.cluster());
            let told = if config {
                let answer =
                    cluster.ask(&address, Request::new(request::GET_BROKER_CONFIG, &NoHeader)).await?;
                let keys = properties::parse(&answer.body)?;
                keys.effective().map(|one| (one.key.clone(), one.value.clone())).collect()
            } else {
                cluster.read::<KVTable>(&address, request::GET_BROKER_RUNTIME_INFO, &NoHeader).await?.table
            };
            tell_keys(&admin, &told).await
        }
        BrokerCommand::Set { broker, keys, admin } => {
            let admin = admin.open()?;
            let address = find(&admin, &broker).await?;
            let text = properties::write(keys.iter().map(|(key, value)| (&**key, &**value)));
            let asked = Request::new(request::UPDATE_BROKER_CONFIG, &NoHeader).with_body(text);
            let answer = admin.resources.cluster().ask(&address, asked).await?;
            // Such as that a key counts only after a restart.
            if let Some(remark) = answer.remark.as_deref().filter(|remark| !remark.is_empty()) {
                eprintln!("rmq-lite: {remark}");
            }
            tell_keys(&admin, &keys.into_iter().collect()).await
        }
    }
}

async fn tell_keys(admin: &Admin, keys: &BTreeMap<String, String>) -> anyhow::Result<ExitCode> {
    let text = |_: &Value| {
        let rows: Vec<Value> = keys.iter().map(|(key, value)| json!({"key": key, "value": value})).collect();
        table(&rows, &[("key", "key"), ("value", "value")], "it tells nothing")
    };
    admin.tell(&json!(keys), text).await
}

/// Returns every broker as the NameServer knows it.
async fn all(admin: &Admin) -> anyhow::Result<Vec<Value>> {
    let known = admin.resources.cluster().brokers().await?;
    let row = |(id, address): (&i64, &String), cluster: &str, name: &str| json!({"cluster": cluster, "name": name, "id": id, "address": address});
    let brokers = known.broker_addr_table.values();
    let rows = brokers.flat_map(|broker| {
        broker.broker_addrs.iter().map(move |one| row(one, &broker.cluster, &broker.broker_name))
    });
    Ok(rows.collect())
}

/// Lists brokers with what each tells of itself.
async fn list(admin: &Admin, brokers: Vec<Value>) -> anyhow::Result<ExitCode> {
    let cluster = admin.resources.cluster();
    let asked = brokers.into_iter().map(async |mut broker| {
        let address = broker["address"].as_str().unwrap_or_default().to_owned();
        match cluster.read::<KVTable>(&address, request::GET_BROKER_RUNTIME_INFO, &NoHeader).await {
            Ok(KVTable { table }) => {
                let figure = |key: &str| table.get(key).and_then(|value| value.parse::<i64>().ok());
                let today = |now: &str, morning: &str| Some(figure(now)? - figure(morning)?);
                broker["version"] = table.get("brokerVersionDesc").map(String::as_str).into();
                broker["in_today"] = today("msgPutTotalTodayNow", "msgPutTotalTodayMorning").into();
                broker["out_today"] = today("msgGetTotalTodayNow", "msgGetTotalTodayMorning").into();
            }
            Err(cause) => broker["problem"] = format!("{cause:#}").into(),
        }
        broker
    });
    let brokers: Value = join_all(asked).await.into();
    admin.tell(&brokers, |brokers| table(rows(brokers), &COLUMNS, "no broker is registered")).await
}

/// Returns the address of a broker.
async fn find(admin: &Admin, name: &str) -> anyhow::Result<String> {
    let brokers = all(admin).await?;
    let is_meant = |broker: &&Value| broker["name"] == *name || broker["address"] == *name;
    // The master has the lowest id.
    let found = brokers.iter().filter(is_meant).min_by_key(|broker| broker["id"].as_i64());
    let near = || did_you_mean(name, brokers.iter().filter_map(|broker| broker["name"].as_str()));
    let address = found.and_then(|broker| broker["address"].as_str()).map(str::to_owned);
    address.with_context(|| format!("there is no broker {name}{}", near()))
}
