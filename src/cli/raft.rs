//! `raft`: shows a Raft group, adds and removes members, and moves the lead. Its brokers are found by the NameServers.

use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use serde_json::json;

use super::admin::AdminArgs;
use super::instance;
use super::table::{Cell, Column, table};
use crate::broker::dledger::requests::{STEER_GROUP, SteerGroupRequestHeader};
use crate::config::dledger::PeerAddress;
use crate::raft::{GroupStatus, MemberStatus, Role, Status};
use crate::wire::command::Request;
use rmq_lite_client::Cluster;

/// Flags of `raft`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples, with a server that runs as start --raft 3:
  rmq-lite raft status                   who leads, who votes, who lags
  rmq-lite raft add n3-127.0.0.1:40914   it votes once it runs and has caught up
  rmq-lite raft remove n3
  rmq-lite raft transfer                 another member leads; or name one")]
pub struct RaftArgs {
    /// Which cluster.
    #[command(flatten)]
    pub admin: AdminArgs,
    /// The brokerName of the group, if the cluster has several
    #[arg(long, value_name = "NAME", global = true)]
    pub broker: Option<String>,
    /// What to do; without it the group is shown.
    #[command(subcommand)]
    pub wish: Option<RaftCommand>,
}

/// What can be done with a group.
#[derive(Clone, Debug, Subcommand)]
pub enum RaftCommand {
    /// Show term, leader, and how far each member is
    Status,
    /// Add a member; start it with an empty directory and a dLegerPeers that names all
    Add {
        /// As in dLegerPeers: n3-HOST:PORT
        peer: PeerAddress,
    },
    /// Remove a member that does not lead; stop it afterwards
    Remove {
        /// Its dLegerSelfId
        member: String,
    },
    /// Let another member lead
    Transfer {
        /// Its dLegerSelfId [default: a preferred one, else the one that is furthest]
        member: Option<String>,
    },
}

/// `rmq-lite raft [status|add PEER|remove MEMBER|transfer [MEMBER]]`.
pub(super) async fn raft(args: RaftArgs) -> anyhow::Result<ExitCode> {
    let cluster = Cluster::behind(&instance::name_servers(args.admin.namesrv.clone(), &args.admin.server)?);
    let show = SteerGroupRequestHeader { add: None, remove: None, transfer: None };
    let ask = async |address: &str, header: &SteerGroupRequestHeader| -> anyhow::Result<Status> {
        Ok(serde_json::from_slice(&cluster.ask(address, Request::new(STEER_GROUP, header)).await?.body)?)
    };
    let views = async |addresses: &[String]| {
        let view = async |address: &String| Some((address.clone(), ask(address, &show).await.ok()?));
        futures_util::future::join_all(addresses.iter().map(view)).await.into_iter().flatten().unzip()
    };
    let mut groups = Vec::new();
    for (name, brokers) in cluster.brokers().await?.broker_addr_table {
        if args.broker.as_ref().is_none_or(|wanted| *wanted == name) {
            let addresses: Vec<String> = brokers.broker_addrs.into_values().collect();
            let (addresses, members): (Vec<String>, Vec<Status>) = views(&addresses).await;
            groups.extend((!members.is_empty()).then_some((name, addresses, members)));
        }
    }
    if groups.len() > 1 {
        let names: Vec<&str> = groups.iter().map(|(name, ..)| &**name).collect();
        bail!("there are several groups; name one with --broker: {}", names.join(", "));
    }
    let none =
        "no member of such a Raft group of rmq-lite is registered; `rmq-lite start --raft 3` starts one";
    let (_, addresses, mut members) = groups.pop().context(none)?;
    let mut change = show.clone();
    match args.wish.unwrap_or(RaftCommand::Status) {
        RaftCommand::Status => {}
        RaftCommand::Add { peer } => change.add = Some(format!("{}-{}", peer.name, peer.address).into()),
        RaftCommand::Remove { member } => change.remove = Some(member.into()),
        RaftCommand::Transfer { member } => change.transfer = Some(member.as_deref().unwrap_or("*").into()),
    }
    if change != show {
        let best = Status::best(&members).filter(|best| best.role == Role::Leader);
        let leader = members.iter().position(|member| Some(member) == best);
        ask(
            &addresses[leader.context("the group has no leader; a majority of its members must run")?],
            &change,
        )
        .await?;
        (_, members) = views(&addresses).await;
    }
    let group = Status::of_group(&members).context("no member answers any more")?;
    if args.admin.json {
        println!("{}", json!(group));
    } else {
        print!("{}", text(&group));
    }
    Ok(ExitCode::SUCCESS)
}

/// Formats a group as a line and a table of its members.
pub(super) fn text(group: &GroupStatus) -> String {
    let columns: &[Column<MemberStatus>] = &[
        ("MEMBER", |row| row.peer.id.as_str().into()),
        ("ADDRESS", |row| row.peer.address.as_str().into()),
        ("ROLE", |row| Cell::name_of(row.role)),
        ("VOTES", |row| row.peer.votes.into()),
        ("COMMITTED", |row| row.committed_index.into()),
        ("APPLIED", |row| row.applied_index.into()),
        ("ENTRIES BEHIND", |row| row.peer.lag_entries.into()),
        ("BYTES BEHIND", |row| row.peer.lag_bytes.into()),
        ("TROUBLE", |row| row.trouble.as_ref().into()),
    ];
    format!(
        "{}: {} leads in term {}; elections so far: {}\n{}",
        group.group,
        group.leader.as_deref().unwrap_or("nobody"),
        group.term,
        group.elections,
        table(&group.members, columns, "no members")
    )
}
