//! `raft`: shows a Raft group, adds and removes members, and moves the lead. Its brokers are found by the NameServers.

#[cfg(test)]
mod tests;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use clap::{Args, Subcommand};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use rmq_lite_client::denial::unless_failed;
use rmq_lite_client::{Cluster, Refused, http};
use rmq_lite_commands::admin::AdminArgs;
use rmq_lite_commands::table::{Cell, Column, table};
use rmq_lite_text::CodedText;
use serde_json::json;
use tokio::time::Instant;

use super::target::Target;
use crate::broker::dledger::requests::{STEER_GROUP, SteerGroupRequestHeader};
use crate::config::dledger::PeerAddress;
use crate::raft::{ChangeError, ELECTION_LIMIT, GroupStatus, MemberStatus, Role, Status};
use crate::web::api::replication::Replication;
use crate::wire::body::route::BrokerData;
use crate::wire::command::Request;

/// The request that changes nothing.
const SHOW: SteerGroupRequestHeader = SteerGroupRequestHeader { add: None, remove: None, transfer: None };
/// Time between two looks at a group that is electing a leader.
const ELECTION_PAUSE: Duration = Duration::from_millis(50);
/// Time that a new leader gets to register as the master, and the time between two checks.
const REGISTRATION_LIMIT: Duration = Duration::from_secs(5);
const REGISTRATION_PAUSE: Duration = Duration::from_millis(5);
/// Time that the remaining members get to respond, once the responses so far describe the group.
const SLOW_MEMBER_LIMIT: Duration = Duration::from_secs(2);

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
    let name_servers = target.name_servers().await?;
    let (cluster, web) = (Cluster::behind(&name_servers), target.web_beside(&name_servers));
    let selector = GroupSelector { cluster, broker: args.broker, web };
    let mut members = selector.find().await?;
    let mut change = SHOW;
    match args.wish.unwrap_or(RaftCommand::Status) {
        RaftCommand::Status => {}
        RaftCommand::Add { peer } => change.add = Some(format!("{}-{}", peer.name, peer.address).into()),
        RaftCommand::Remove { member } => change.remove = Some(member.into()),
        RaftCommand::Transfer { member } => change.transfer = Some(member.as_deref().unwrap_or("*").into()),
    }
    if change != SHOW {
        members = selector.change(members, &change).await?;
    }
    let group = Status::of_group(&members.views).context("no member of the Raft group responds")?;
    if args.admin.json {
        println!("{}", json!(group));
    } else {
        print!("{}", text(&group));
    }
    Ok(ExitCode::SUCCESS)
}

/// Says which group a command is for.
struct GroupSelector {
    cluster: Cluster,
    /// The group's broker name; `None` selects the only group.
    broker: Option<String>,
    /// The HTTP API of the NameServer's process, which also knows its stopped members.
    web: Option<String>,
}

impl GroupSelector {
    async fn find(&self) -> anyhow::Result<Members> {
        let mut groups = Vec::new();
        for (name, brokers) in self.cluster.brokers().await?.broker_addr_table {
            if self.broker.as_ref().is_none_or(|wanted| *wanted == name) {
                let members =
                    Members::at(&self.cluster, brokers.broker_addrs.into_values().collect()).await?;
                groups.extend((!members.views.is_empty()).then_some((name, members)));
            }
        }
        if groups.len() > 1 {
            let names: Vec<&str> = groups.iter().map(|(name, _)| &**name).collect();
            bail!("the cluster has several Raft groups; select one with --broker: {}", names.join(", "));
        }
        match groups.pop() {
            Some((_, members)) => Ok(members),
            None => {
                bail!("no matching rmq-lite Raft group responds; {}", self.advice(self.own_group().await))
            }
        }
    }

    /// Returns the group of the NameServer's process. A NameServer does not list stopped members.
    async fn own_group(&self) -> Option<GroupStatus> {
        http::get::<Replication>(self.web.as_ref()?, "/api/v1/replication").await.ok()?.raft
    }

    /// Returns the next step when no group is found.
    fn advice(&self, own_group: Option<GroupStatus>) -> String {
        let members = own_group.as_ref().map_or(&[][..], |group| &group.members);
        match members.first() {
            Some(first) if members.iter().all(|member| member.role == Role::Away) => format!(
                "the server's members are stopped, so start a majority of them, as in `rmq-lite replication start {}`",
                first.peer.id
            ),
            _ if self.broker.is_some() => "check --broker, or start the members of that group".to_owned(),
            Some(_) => "run `rmq-lite replication status` to see the server's members".to_owned(),
            None => "start the members of an existing group, or create one with `rmq-lite start --raft 3`"
                .to_owned(),
        }
    }

    /// Makes a change, after an election if necessary, and returns the members as they are afterwards.
    async fn change(
        &self,
        mut members: Members,
        change: &SteerGroupRequestHeader,
    ) -> anyhow::Result<Members> {
        let deadline = Instant::now() + ELECTION_LIMIT;
        let elected = change.transfer.as_ref().map(|member| ChangeError::AlreadyLeader(member.to_string()));
        let mut has_waited = members.were_asked_again;
        loop {
            match members.change(&self.cluster, change).await {
                Ok(true) => break,
                Ok(false) => {}
                // The member that was to become the leader has won the election.
                Err(cause)
                    if has_waited && elected.as_ref().is_some_and(|error| is_response(&cause, error)) =>
                {
                    break;
                }
                Err(cause) => return Err(cause),
            }
            members.check_majority()?;
            ensure!(
                Instant::now() < deadline,
                "the Raft group has no leader after {} s; run `rmq-lite raft status` for details",
                ELECTION_LIMIT.as_secs()
            );
            tokio::time::sleep(ELECTION_PAUSE).await;
            members = self.find().await?;
            has_waited = true;
        }
        if change.transfer.is_some() {
            return self.await_master(members).await;
        }
        Members::at(&self.cluster, members.addresses).await
    }

    /// Waits until the NameServer lists the leader as the master, so that the next command finds it; returns the members then.
    async fn await_master(&self, mut members: Members) -> anyhow::Result<Members> {
        let deadline = Instant::now() + REGISTRATION_LIMIT;
        loop {
            let groups = self.cluster.brokers().await?.broker_addr_table;
            members = Members::at(&self.cluster, members.addresses).await?;
            if groups.values().any(|group| members.have_master_in(group)) {
                return Ok(members);
            }
            if Instant::now() >= deadline {
                eprintln!(
                    "rmq-lite: the NameServer does not list the new leader as the master yet, so sends may fail"
                );
                return Ok(members);
            }
            tokio::time::sleep(REGISTRATION_PAUSE).await;
        }
    }
}

async fn ask(cluster: &Cluster, address: &str, header: &SteerGroupRequestHeader) -> anyhow::Result<Status> {
    Ok(serde_json::from_slice(&cluster.ask(address, Request::new(STEER_GROUP, header)).await?.body)?)
}

/// Says whether a member responded with this error. All of them have the same response code, so this compares the remark.
fn is_response(cause: &anyhow::Error, error: &ChangeError) -> bool {
    cause.downcast_ref::<Refused>().is_some_and(|refused| *refused.refusal.remark == error.to_string())
}

/// The members of a group that respond: their broker addresses and, in the same order, their views.
#[derive(Default)]
struct Members {
    addresses: Vec<String>,
    views: Vec<Status>,
    /// Whether a hung member outdated their first responses.
    were_asked_again: bool,
}

impl Members {
    async fn at(cluster: &Cluster, addresses: Vec<String>) -> anyhow::Result<Self> {
        let view = async |address: String| {
            anyhow::Ok(unless_failed(ask(cluster, &address, &SHOW).await)?.map(|status| (address, status)))
        };
        Self::current(addresses, view).await
    }

    /// Asks each member for its view. After waiting for a hung one, asks the others again: they may have elected a leader.
    async fn current<F>(addresses: Vec<String>, view: impl Fn(String) -> F) -> anyhow::Result<Self>
    where
        F: Future<Output = anyhow::Result<Option<(String, Status)>>>,
    {
        let (began, asked) = (Instant::now(), addresses.len());
        let first = Self::collect(addresses.into_iter().map(&view).collect()).await?;
        if first.addresses.len() == asked || began.elapsed() < SLOW_MEMBER_LIMIT {
            return Ok(first);
        }
        let second = Self::collect(first.addresses.into_iter().map(&view).collect()).await?;
        Ok(Self { were_asked_again: true, ..second })
    }

    /// Awaits the responses. A hung member costs the whole limit of a call only if the group cannot be described without it.
    async fn collect(
        mut responses: FuturesUnordered<impl Future<Output = anyhow::Result<Option<(String, Status)>>>>,
    ) -> anyhow::Result<Self> {
        let (mut members, mut denial) = (Self::default(), None);
        loop {
            let next = if members.describe_the_group() {
                tokio::time::timeout(SLOW_MEMBER_LIMIT, responses.next()).await.unwrap_or(None)
            } else {
                responses.next().await
            };
            match next {
                // One member with another secret does not hide the group; the leader reports it.
                None => return denial.filter(|_| !members.describe_the_group()).map_or(Ok(members), Err),
                Some(Err(cause)) => denial = Some(cause),
                Some(Ok(None)) => {}
                Some(Ok(Some((address, view)))) => {
                    members.addresses.push(address);
                    members.views.push(view);
                }
            }
        }
    }

    /// Says whether these members are a majority that includes the leader, if they know of one.
    fn describe_the_group(&self) -> bool {
        let leader = Status::best(&self.views).and_then(|best| best.leader.as_ref());
        self.are_a_majority(|view| view.role != Role::Failed && !view.awaits_first_leader())
            && leader.is_none_or(|leader| self.views.iter().any(|view| view.id == *leader))
    }

    /// Has the leader make a change. Returns `false`, with nothing changed, if no member leads at the moment.
    async fn change(&self, cluster: &Cluster, change: &SteerGroupRequestHeader) -> anyhow::Result<bool> {
        let best = Status::best(&self.views).filter(|best| best.role == Role::Leader);
        let Some(leader) = self.views.iter().position(|view| Some(view) == best) else { return Ok(false) };
        let Err(cause) = ask(cluster, &self.addresses[leader], change).await else { return Ok(true) };
        let is = |error: &ChangeError| is_response(&cause, error);
        let code = cause.downcast_ref().map(CodedText::code);
        if is(&ChangeError::NotLeader(self.views[leader].id.clone()))
            || code == Some("cluster-connect-failed")
        {
            return Ok(false);
        }
        // The leader accepted these requests, so they are not reported as rejected.
        if let Some(error) = [ChangeError::NotConfirmed, ChangeError::NotTakenOver].into_iter().find(is) {
            bail!(error);
        }
        // A request that got no response may have been served, and is not repeated.
        if code == Some("cluster-no-response") {
            bail!("{cause}; the change may still take effect, so check `rmq-lite raft status`");
        }
        Err(cause)
    }

    /// Says whether a NameServer's entry is that of these members, and has their leader as the master.
    fn have_master_in(&self, group: &BrokerData) -> bool {
        let role_at = |address: &String| {
            self.addresses.iter().position(|known| known == address).map(|index| self.views[index].role)
        };
        let listed = &group.broker_addrs;
        // A leader that has only just started may be missing from these members.
        listed.values().any(|address| role_at(address).is_some())
            && listed.get(&0).is_some_and(|master| role_at(master).is_none_or(|role| role == Role::Leader))
    }

    /// Fails unless enough voters are up to elect a leader.
    fn check_majority(&self) -> anyhow::Result<()> {
        let is_up = |view: &Status| view.role != Role::Failed;
        ensure!(self.are_a_majority(is_up), "the Raft group has no leader; start a majority of its members");
        ensure!(
            self.views.iter().all(|view| view.elections == 0)
                || self.views.iter().any(|view| view.role == Role::Leader)
                || self.are_a_majority(|view| is_up(view) && !view.awaits_first_leader()),
            "the Raft group has no leader, and a member that started with an empty directory cannot vote yet; start the \
             members that have their data, or, if they are not a majority, stop all members and turn the one with the \
             longest log into a master by deleting its `raft/` directory, which loses the messages that it lacks"
        );
        Ok(())
    }

    /// Says whether the members whose views pass the filter are a majority of the voters.
    fn are_a_majority(&self, filter: impl Fn(&Status) -> bool) -> bool {
        let all = Status::best(&self.views).map_or(&[][..], |best| &best.members);
        let voters = all.iter().filter(|peer| peer.votes);
        let counts = |id: &str| self.views.iter().any(|view| view.id == id && filter(view));
        2 * voters.clone().filter(|peer| counts(&peer.id)).count() > voters.count()
    }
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
