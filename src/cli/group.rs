//! `group`: lists, shows, makes, changes and deletes consumer groups, of this server or of any cluster. How far they are in each
//! queue is told by `offset`.

use std::process::ExitCode;

use anyhow::bail;
use axum::http::Method;
use clap::{Args, Subcommand};
use serde_json::Value;

use super::admin::{Admin, AdminArgs, confirm, facts, in_url, rows, table};
use crate::broker::outstanding::messages;
use crate::wire::body::group::SubscriptionGroupConfig;
use rmq_lite_client::Cluster;

/// Stands for a figure that the cluster cannot report.
const UNKNOWN: &str = "unknown";

/// Flags of `group`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite group list
  rmq-lite group show billing
  rmq-lite group create archive --retries 3          then a message is a dead letter
  rmq-lite group set archive --enabled false         its consumers get nothing
  rmq-lite group delete archive --yes")]
pub struct GroupArgs {
    /// Whose.
    #[command(flatten)]
    pub admin: AdminArgs,
    /// What to do.
    #[command(subcommand)]
    pub wish: GroupCommand,
}

/// What can be done with consumer groups.
#[derive(Clone, Debug, Subcommand)]
pub enum GroupCommand {
    /// List groups with what they have not consumed yet
    List {
        /// Those of the broker, too
        #[arg(long)]
        all: bool,
    },
    /// Show a group with its topics and consumers
    Show {
        /// The group
        group: String,
    },
    /// Make a group, on every master
    Create {
        /// Its name
        group: String,
        /// How it is to be.
        #[command(flatten)]
        wish: GroupWish,
    },
    /// Change a group; what is not given stays
    Set {
        /// The group
        group: String,
        /// How it is to be.
        #[command(flatten)]
        wish: GroupWish,
    },
    /// Delete a group with its offsets
    Delete {
        /// The group
        group: String,
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
}

/// How a group is to be.
#[derive(Clone, Debug, Args)]
pub struct GroupWish {
    /// Retries before a message is a dead letter [default of a new one: 16]
    #[arg(long, value_name = "NUMBER")]
    pub retries: Option<i32>,
    /// Whether its consumers get messages
    #[arg(long, value_name = "true|false")]
    pub enabled: Option<bool>,
    /// Whether 5.x consumers get the messages of each message group in order
    #[arg(long, value_name = "true|false")]
    pub ordered: Option<bool>,
}

/// `rmq-lite group …`
pub(super) async fn group(args: GroupArgs) -> anyhow::Result<ExitCode> {
    let admin = args.admin.open()?;
    match args.wish {
        GroupCommand::List { all } => {
            let mut groups = admin.get("/groups").await?;
            if let Some(groups) = groups.as_array_mut().filter(|_| !all) {
                groups.retain(|group| group["system"] == false);
            }
            let mut columns = vec![
                ("group", "name"),
                ("members", "members"),
                ("lag", "lag"),
                ("retrying", "retrying"),
                ("dead letters", "dead_letters"),
            ];
            // Retries that wait for their time are not part of the lag.
            if rows(&groups).iter().any(|group| group["outstanding"] != group["lag"]) {
                columns.push(("pending", "outstanding"));
            }
            let none = "there is no group; it comes with its first consumer, or by rmq-lite group create";
            admin
                .tell(&groups, |groups| {
                    table(&rows(groups).iter().map(with_unknowns).collect::<Vec<_>>(), &columns, none)
                })
                .await
        }
        GroupCommand::Show { group } => show(&admin, &group).await,
        GroupCommand::Create { group, wish } => {
            let cluster = admin.resources.cluster();
            if !configs(cluster, &group).await?.is_empty() {
                bail!("there is a group {group} already; rmq-lite group set changes it");
            }
            for master in cluster.running_masters().await? {
                cluster.put_group(&master, &wish.applied_to(SubscriptionGroupConfig::new(&group))).await?;
            }
            show(&admin, &group).await
        }
        GroupCommand::Set { group, wish } => {
            // Tells when there is none.
            admin.get(&path(&group)).await?;
            let cluster = admin.resources.cluster();
            let configs = configs(cluster, &group).await?;
            cluster
                .ensure_masters(&configs.iter().map(|(address, _)| address.clone()).collect::<Vec<_>>())
                .await?;
            for (master, known) in configs {
                cluster.put_group(&master, &wish.applied_to(known)).await?;
            }
            show(&admin, &group).await
        }
        GroupCommand::Delete { group, yes } => {
            let known = admin.get(&path(&group)).await?;
            confirm(
                yes,
                &format!("group \"{group}\" will be deleted with its offsets; {}", unfinished(&known)),
            )?;
            let deleted = admin.resources.ask(Method::DELETE, &path(&group), &Value::Null).await?;
            admin.tell(&deleted, |_| format!("{group} is deleted")).await
        }
    }
}

/// Says how many messages a group has not finished, or that this is not known.
fn unfinished(group: &Value) -> String {
    let figure = |key: &str| group[key].as_i64();
    let Some(pending) = figure("outstanding") else {
        let lag = figure("lag").map_or_else(|| UNKNOWN.to_owned(), |lag| lag.to_string());
        return format!(
            "its lag is {lag}, and the number of messages in flight or waiting for a retry is {UNKNOWN}"
        );
    };
    let parts = [("in_flight", "in flight"), ("delayed", "waiting for a retry")].into_iter();
    let parts = parts.filter_map(|(key, what)| {
        figure(key).filter(|count| *count > 0).map(|count| format!(", {count} {what}"))
    });
    format!("it has not consumed {}{}", messages(pending), parts.collect::<String>())
}

/// Returns a group with a word in place of each figure that the cluster cannot report.
fn with_unknowns(group: &Value) -> Value {
    let mut group = group.clone();
    for key in ["lag", "outstanding", "in_flight", "retrying", "delayed", "dead_letters"] {
        if group[key].is_null() {
            group[key] = UNKNOWN.into();
        }
    }
    group
}

fn path(group: &str) -> String {
    format!("/groups/{}", in_url(group))
}

impl GroupWish {
    fn applied_to(&self, known: SubscriptionGroupConfig) -> SubscriptionGroupConfig {
        SubscriptionGroupConfig {
            retry_max_times: self.retries.unwrap_or(known.retry_max_times),
            consume_enable: self.enabled.unwrap_or(known.consume_enable),
            consume_message_orderly: self.ordered.unwrap_or(known.consume_message_orderly),
            ..known
        }
    }
}

/// Returns how a group is configured, by the address of each master that has it, or of a slave in its place.
async fn configs(cluster: &Cluster, group: &str) -> anyhow::Result<Vec<(String, SubscriptionGroupConfig)>> {
    let mut configs = Vec::new();
    for (master, mut known) in cluster.groups().await? {
        configs.extend(known.subscription_group_table.remove(group).map(|config| (master, config)));
    }
    Ok(configs)
}

async fn show(admin: &Admin, group: &str) -> anyhow::Result<ExitCode> {
    let mut told = admin.get(&path(group)).await?;
    if let Some((_, config)) = configs(admin.resources.cluster(), group).await?.first() {
        told["retries"] = config.retry_max_times.into();
        told["enabled"] = config.consume_enable.into();
        told["ordered"] = config.consume_message_orderly.into();
    }
    admin.tell(&told, text).await
}

fn text(group: &Value) -> String {
    let members = [
        ("group", "name"),
        ("enabled", "enabled"),
        ("ordered", "ordered"),
        ("retries", "retries"),
        ("pending", "outstanding"),
        ("lag", "lag"),
        ("in flight", "in_flight"),
        ("retrying", "retrying"),
        ("retry later", "delayed"),
        ("dead letters", "dead_letters"),
    ];
    let topics = [("topic", "topic"), ("subscription", "subscription"), ("lag", "lag")];
    let clients =
        [("client", "client_id"), ("address", "address"), ("language", "language"), ("version", "version")];
    let topics = table(rows(&group["topics"]), &topics, "it has read no topic");
    let clients = table(rows(&group["clients"]), &clients, "no consumer is connected");
    format!("{}\n{topics}\n{clients}", facts(&with_unknowns(group), &members))
}
