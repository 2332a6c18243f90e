//! `raft`: shows a Raft group, adds and removes members, and moves the lead. Its brokers are found by the NameServers.

use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use rmq_lite_client::Cluster;
use rmq_lite_client::denial::unless_failed;
use rmq_lite_commands::admin::AdminArgs;
use rmq_lite_commands::table::{Cell, Column, table};
use serde_json::json;

use super::target::Target;
use crate::broker::dledger::requests::{STEER_GROUP, SteerGroupRequestHeader};
use crate::config::dledger::PeerAddress;
use crate::raft::{GroupStatus, MemberStatus, Role, Status};
use crate::wire::command::Request;

/// Flags of `raft`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples (after `rmq-lite start --raft 3`):
  rmq-lite raft status
  rmq-lite raft add n3-127.0.0.1:40914  # becomes a voter once it has caught up
  rmq-lite raft remove n3
  rmq-lite raft transfer                # hand leadership to another member")]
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
    /// Show the term, the leader, and each member's role and lag
    Status,
    /// Add a member; start it with an empty directory and a dLegerPeers that lists all members
    Add {
        /// The new member as ID-HOST:PORT, as in dLegerPeers
        peer: PeerAddress,
    },
    /// Remove a member other than the leader; stop it afterwards
    Remove {
        /// Member ID (dLegerSelfId), such as n1
        member: String,
    },
    /// Transfer leadership to another member
    Transfer {
        /// ID of the new leader, such as n1 [default: a preferred leader, or else the member with the least lag]
        member: Option<String>,
    },
}

/// `rmq-lite raft [status|add PEER|remove MEMBER|transfer [MEMBER]]`.
pub(super) async fn raft(args: RaftArgs, target: &Target) -> anyhow::Result<ExitCode> {
    let cluster = Cluster::behind(&target.name_servers().await?);
    let show = SteerGroupRequestHeader { add: None, remove: None, transfer: None };
    let ask = async |address: &str, header: &SteerGroupRequestHeader| -> anyhow::Result<Status> {
        Ok(serde_json::from_slice(&cluster.ask(address, Request::new(STEER_GROUP, header)).await?.body)?)
    };
    let views = async |addresses: &[String]| {
        let view = async |address: &String| {
            anyhow::Ok(unless_failed(ask(address, &show).await)?.map(|status| (address.clone(), status)))
        };
        let views = futures_util::future::try_join_all(addresses.iter().map(view)).await?;
        anyhow::Ok(views.into_iter().flatten().unzip())
    };
    let mut groups = Vec::new();
    for (name, brokers) in cluster.brokers().await?.broker_addr_table {
        if args.broker.as_ref().is_none_or(|wanted| *wanted == name) {
            let addresses: Vec<String> = brokers.broker_addrs.into_values().collect();
            let (addresses, members): (Vec<String>, Vec<Status>) = views(&addresses).await?;
            groups.extend((!members.is_empty()).then_some((name, addresses, members)));
        }
    }
    if groups.len() > 1 {
        let names: Vec<&str> = groups.iter().map(|(name, ..)| &**name).collect();
        bail!("the cluster has several Raft groups; select one with --broker: {}", names.join(", "));
    }
    let none = "no matching rmq-lite Raft group is registered with the NameServer; start one with `rmq-lite start --raft 3`";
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
            &addresses[leader.context("the Raft group has no leader; start a majority of its members")?],
            &change,
        )
        .await?;
        (_, members) = views(&addresses).await?;
    }
    let group = Status::of_group(&members).context("no member of the Raft group responds")?;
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
        ("member", |row| row.peer.id.as_str().into()),
        ("peer address", |row| row.peer.address.as_str().into()),
        ("role", |row| if row.role == Role::Away { "down".into() } else { Cell::name_of(row.role) }),
        ("voter", |row| row.peer.votes.into()),
        ("committed", |row| row.committed_index.into()),
        ("applied", |row| row.applied_index.into()),
        ("lag", |row| row.peer.lag_entries.into()),
        ("lag bytes", |row| row.peer.lag_bytes.into()),
        ("problem", |row| row.trouble.as_ref().into()),
    ];
    format!(
        "Raft group {}: {}, term {}, elections {}\n{}",
        group.group,
        group.leader.as_ref().map_or_else(|| "no leader".to_owned(), |leader| format!("leader {leader}")),
        group.term,
        group.elections,
        table(&group.members, columns, "no members")
    )
}
