//! `cluster` and `broker`: the brokers that a NameServer knows, their runtime info and their configuration.

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::bail;
use clap::{Args, Subcommand};
use rmq_lite_admin::model::RegisteredBroker;
use rmq_lite_admin::remote::brokers;
use rmq_lite_text::suggest::did_you_mean;
use serde::Serialize;

use super::Target;
use super::admin::{AdminArgs, Session, or_list_command, warn};
use super::key_value;
use super::table::table;

/// Flags of `cluster`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite cluster list
  rmq-lite cluster show DefaultCluster")]
pub struct ClusterArgs {
    /// Which cluster.
    #[command(flatten)]
    pub admin: AdminArgs,
    /// What to do.
    #[command(subcommand)]
    pub command: ClusterCommand,
}

/// What can be asked about clusters.
#[derive(Clone, Debug, Subcommand)]
pub enum ClusterCommand {
    /// List the clusters that are registered with the NameServer
    List,
    /// Show the brokers of a cluster
    Show {
        /// Cluster name
        cluster: String,
    },
}

/// What can be done with brokers that run.
#[derive(Clone, Debug, Subcommand)]
pub enum BrokerCommand {
    /// List the brokers that are registered with the NameServer
    List {
        /// Which cluster.
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Show a broker's runtime statistics or configuration
    Show {
        /// Broker address, or broker name to select its master
        broker: String,
        /// Show the configuration instead of the statistics
        #[arg(long)]
        config: bool,
        /// Which cluster.
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Update a running broker's configuration
    Set {
        /// Broker address, or broker name to select its master
        broker: String,
        /// Configuration keys to set
        #[arg(required = true, value_name = "KEY=VALUE", value_parser = key_value)]
        keys: Vec<(String, String)>,
        /// Which cluster.
        #[command(flatten)]
        admin: AdminArgs,
    },
}

/// A row of `cluster list`.
#[derive(Serialize)]
struct ClusterSize<'a> {
    cluster: &'a str,
    masters: usize,
    slaves: usize,
}

/// `rmq-lite cluster …`
pub(super) async fn cluster(args: ClusterArgs, target: &dyn Target) -> anyhow::Result<ExitCode> {
    args.admin.run(target, async |session| run_cluster(session, args.command).await).await
}

async fn run_cluster(session: &Session, command: ClusterCommand) -> anyhow::Result<()> {
    let mut registered = brokers::registered(session.remote.cluster()).await?;
    if let ClusterCommand::Show { cluster } = command {
        let suggestion = did_you_mean(&cluster, registered.iter().map(|broker| &*broker.cluster));
        registered.retain(|broker| broker.cluster == cluster);
        if registered.is_empty() {
            bail!("cluster \"{cluster}\" does not exist{}", or_list_command(&suggestion, "cluster"));
        }
        return list(session, registered).await;
    }
    let mut sizes = BTreeMap::new();
    for RegisteredBroker { cluster, id, .. } in &registered {
        let size = sizes.entry(cluster).or_insert(ClusterSize { cluster, masters: 0, slaves: 0 });
        *if *id == Some(0) { &mut size.masters } else { &mut size.slaves } += 1;
    }
    session.print(&sizes.into_values().collect::<Vec<_>>(), |sizes| {
        table(
            sizes,
            &[
                ("cluster", |row| row.cluster.into()),
                ("masters", |row| row.masters.into()),
                ("slaves", |row| row.slaves.into()),
            ],
            "no broker is registered",
        )
    })
}

/// `rmq-lite broker list|show|set`
pub(super) async fn broker(command: BrokerCommand, target: &dyn Target) -> anyhow::Result<ExitCode> {
    let (BrokerCommand::List { admin }
    | BrokerCommand::Show { admin, .. }
    | BrokerCommand::Set { admin, .. }) = &command;
    admin.run(target, async |session| run_broker(session, &command).await).await
}

async fn run_broker(session: &Session, command: &BrokerCommand) -> anyhow::Result<()> {
    let cluster = session.remote.cluster();
    let keys = match command {
        BrokerCommand::List { .. } => return list(session, brokers::registered(cluster).await?).await,
        BrokerCommand::Show { broker, config, .. } => {
            let address = brokers::address_of(cluster, broker).await?;
            if *config {
                brokers::config(cluster, &address).await?
            } else {
                brokers::runtime_info(cluster, &address).await?
            }
        }
        BrokerCommand::Set { broker, keys, .. } => {
            let address = brokers::address_of(cluster, broker).await?;
            if let Some(remark) = brokers::update_config(cluster, &address, keys).await? {
                warn(&remark);
            }
            keys.iter().cloned().collect()
        }
    };
    session.print(&keys, |keys| {
        table(
            &keys.iter().collect::<Vec<_>>(),
            &[("key", |row| row.0.into()), ("value", |row| row.1.into())],
            "the broker returned no values",
        )
    })
}

async fn list(session: &Session, registered: Vec<RegisteredBroker>) -> anyhow::Result<()> {
    session.print(&brokers::traffic(session.remote.cluster(), registered).await?, |all| {
        table(
            all,
            &[
                ("cluster", |row| row.cluster.as_str().into()),
                ("broker", |row| row.name.as_str().into()),
                ("id", |row| row.id.into()),
                ("member", |row| row.member.as_ref().into()),
                ("address", |row| row.address.as_str().into()),
                ("version", |row| row.version.as_ref().into()),
                ("messages in today", |row| row.in_today.into()),
                ("out today", |row| row.out_today.into()),
                ("problem", |row| row.problem.as_ref().into()),
            ],
            "no broker is registered",
        )
    })
}
