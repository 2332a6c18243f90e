//! `client`: who is connected to the brokers of this server or of any cluster, as a producer or as a consumer.

use std::process::ExitCode;

use anyhow::bail;
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::admin::{Admin, AdminArgs, in_url, rows, table};
use crate::broker::name::INNER_PRODUCERS;
use crate::wire::body::connection::ProducerTableInfo;
use crate::wire::code::{request, version_name};
use crate::wire::fields::NoHeader;
use rmq_lite_text::suggest::did_you_mean;

/// Flags of `client`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite client list
  rmq-lite client list --group billing
  rmq-lite client show 192.168.0.7@4711")]
pub struct ClientArgs {
    /// Whose.
    #[command(flatten)]
    pub admin: AdminArgs,
    /// What to do.
    #[command(subcommand)]
    pub wish: ClientCommand,
}

/// What can be asked about clients.
#[derive(Clone, Debug, Subcommand)]
pub enum ClientCommand {
    /// List producers and consumers
    List {
        /// Only those of this group
        #[arg(long)]
        group: Option<String>,
    },
    /// Show a client, and the queues that it consumes if it says so
    Show {
        /// Its id, as the list has it
        client: String,
    },
}

/// `rmq-lite client …`
pub(super) async fn client(args: ClientArgs) -> anyhow::Result<ExitCode> {
    let admin = args.admin.open()?;
    let mut clients = all(&admin).await?;
    let columns = [
        ("client", "client_id"),
        ("role", "role"),
        ("group", "group"),
        ("address", "address"),
        ("language", "language"),
        ("version", "version"),
    ];
    match args.wish {
        ClientCommand::List { group } => {
            clients.retain(|client| group.as_ref().is_none_or(|group| client["group"] == **group));
            admin
                .tell(&clients.into(), |clients| table(rows(clients), &columns, "no client is connected"))
                .await
        }
        ClientCommand::Show { client } => {
            let near = did_you_mean(&client, clients.iter().filter_map(|known| known["client_id"].as_str()));
            clients.retain(|known| known["client_id"] == *client);
            if clients.is_empty() {
                bail!("no client {client} is connected{near}");
            }
            for known in clients.iter_mut().filter(|known| known["role"] == "consumer") {
                let group = in_url(known["group"].as_str().unwrap_or_default());
                // The client itself is asked, and not every one answers.
                if let Ok(told) = admin.get(&format!("/groups/{group}/clients/{}", in_url(&client))).await {
                    known["queues"] = told["queues"].clone();
                    known["properties"] = told["properties"].clone();
                }
            }
            let queues = [
                ("topic", "topic"),
                ("queue", "queue_id"),
                ("messages it has", "messages"),
                ("in order", "locked"),
            ];
            let text = |clients: &Value| {
                let all = rows(clients).iter().flat_map(|client| rows(&client["queues"]).to_vec());
                let all: Vec<Value> = all.collect();
                let queues = table(&all, &queues, "it does not tell of any queue");
                format!("{}\n{queues}", table(rows(clients), &columns, ""))
            };
            admin.tell(&clients.into(), text).await
        }
    }
}

/// Returns every client, once for each group that it is in.
async fn all(admin: &Admin) -> anyhow::Result<Vec<Value>> {
    let mut clients = Vec::new();
    for group in rows(&admin.get("/groups").await?).iter().filter(|group| group["online"] == true) {
        let name = group["name"].as_str().unwrap_or_default();
        let mut known = admin.get(&format!("/groups/{}", in_url(name))).await?;
        for client in known["clients"].as_array_mut().into_iter().flatten() {
            client["group"] = name.into();
            client["role"] = "consumer".into();
            clients.push(client.take());
        }
    }
    let cluster = admin.resources.cluster();
    for master in cluster.all_masters().await? {
        // Brokers of 4.x do not tell it.
        let told =
            cluster.read::<ProducerTableInfo>(&master, request::GET_ALL_PRODUCER_INFO, &NoHeader).await;
        let groups = told.unwrap_or_default().data.into_iter().filter(|(group, _)| group != INNER_PRODUCERS);
        for (group, producer) in
            groups.flat_map(|(group, all)| all.into_iter().map(move |one| (group.clone(), one)))
        {
            let producer = json!({
                "client_id": producer.client_id,
                "address": producer.remote_ip.trim_start_matches('/'),
                "language": producer.language,
                "version": version_name(producer.version),
                "group": group,
                "role": "producer",
            });
            // A producer is connected to every master to which it sends.
            let is_same = |known: &Value| {
                ["client_id", "group", "role"].iter().all(|member| known[*member] == producer[*member])
            };
            if !clients.iter().any(is_same) {
                clients.push(producer);
            }
        }
    }
    Ok(clients)
}
