//! A member of a group of brokers that holds one commit log and elects its master: Apache's DLedger mode, on TiKV's Raft library.
//!
//! Flows in: what the leader's broker has put into its store, and the changes of its [`Tables`]. Flows out, on every member: the
//! committed end of the log, up to which the store dispatches, the tables, and who may be master. The commit log is the only copy
//! of the messages; `raft/` beside it says which entry has which bytes. See `docs/adr/0006-automatic-failover.md`.
//!
//! From outside to inside: `driver` is the task, with a `link` to each other member over which `frame`s go after a `handshake`; `node` runs the
//! library; `log` is its storage, in `files`; `state` is what the entries mean.

mod change_error;
mod driver;
mod files;
mod frame;
mod handshake;
mod link;
mod log;
mod node;
mod state;
mod status;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot, watch};

pub(crate) use handshake::Security;
pub(crate) use state::RowsUpdate;
pub use state::{RowChange, Rows};
pub use status::{GroupStatus, MemberStatus, PeerStatus, Role, Status};

use crate::clock::Clock;
use crate::collect::CollectTree as _;
use crate::config::dledger::{GroupKeys, MEMBERS_MAX, PeerAddress};
use crate::faults::Faults;
use crate::lifecycle::Lifecycle;
use crate::store::{self, FileSystem, MessageStore, RecoveryListener, ReplicaError, StoreOptions};
pub(crate) use change_error::ChangeError;
use node::Node;
use rmq_lite_text::{CodedText, coded};

/// Name of the directory with Raft's own files, in the store's.
pub const DIRECTORY: &str = "raft";
/// The usual [`RaftOptions::journal_bytes`]: some 30,000 entries.
pub const JOURNAL_BYTES: i64 = 1 << 20;
/// Time that a group has to elect a leader, also with Apache's timings.
pub(crate) const ELECTION_LIMIT: Duration = Duration::from_secs(30);
/// Commands that may wait for the member's task; as many as requests may wait at a broker.
const COMMANDS_MAX: usize = 32_768;

/// Why a member does not start, or takes no part for a while; one line for a person.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file cannot be read or written.
    #[error(transparent)]
    Store(#[from] store::Error),
    /// The leader's records cannot be appended.
    #[error(transparent)]
    Append(#[from] ReplicaError),
    /// The store takes no messages.
    #[error("{0}")]
    Disk(String),
    /// A file in `raft/` is not as it was written.
    #[error("{}", self.text())]
    Damaged(PathBuf),
    /// The directory is somebody else's.
    #[error("{} belongs to {owner}; {remedy}", path.display())]
    Foreign {
        /// The directory.
        path: PathBuf,
        /// Whose it is.
        owner: String,
        /// What to do.
        remedy: &'static str,
    },
    /// The group has lost what is committed here.
    #[error("{}", self.text())]
    Diverged,
    /// An entry cannot be read.
    #[error("{}", self.text())]
    Entry(#[from] prost::DecodeError),
    /// The library refuses something.
    #[error(transparent)]
    Library(#[from] ::raft::Error),
    /// The member's task has panicked.
    #[error("{}", self.text())]
    Panicked,
}

impl Error {
    /// Returns its text, with a code of its own if a running member can have it.
    fn text(&self) -> CodedText {
        match self {
            Self::Damaged(path) => coded!(
                "raft-file-damaged",
                "{path} is damaged or missing; move this member's data directory away, and the member \
                 will resync from its group",
                path = path.display().to_string()
            ),
            Self::Diverged => coded!(
                "raft-log-diverged",
                "the group's log conflicts with entries that this member has committed"
            ),
            Self::Entry(cause) => coded!(
                "raft-entry-unreadable",
                "cannot read a Raft log entry: {cause}",
                cause = cause.to_string()
            ),
            Self::Panicked => coded!("raft-panicked", "a Raft invariant was violated; see the server log"),
            _ => CodedText::of_error(self),
        }
    }
}

/// Who a member is.
#[derive(Clone, Debug)]
pub struct RaftOptions {
    /// Its group, and its place in it.
    pub group: GroupKeys,
    /// Time between heartbeats; after 10 to 15 without one the members elect.
    pub tick: Duration,
    /// Bytes of the journal between two snapshots, and whose entries are kept for members that are behind.
    pub journal_bytes: i64,
    /// Of the member's random numbers.
    pub seed: u64,
}

/// The tables of a leader's broker.
pub trait Tables: Send {
    /// Returns where the commit log ends, and the rows that have changed since the last call; both are committed together.
    /// Called for every batch of puts, so it must be cheap when no row has changed.
    fn changes(&mut self) -> (i64, Vec<RowChange>);
}

/// What a member's task and its broker share.
struct Context {
    options: Arc<RaftOptions>,
    store: Arc<MessageStore>,
    clock: Clock,
    status: watch::Sender<Status>,
    /// Until when nobody else can be elected, by [`Clock::elapsed_ns`], which no jump of a clock moves.
    lease_ns: AtomicU64,
    /// The latest [`Status::trouble`], with its code.
    trouble: Mutex<CodedText>,
}

type Command = Box<dyn FnOnce(&mut Node) + Send>;

/// A member of a group.
pub struct Member {
    context: Arc<Context>,
    commands: mpsc::Sender<Command>,
    /// Taken by the task.
    inbox: Mutex<Option<mpsc::Receiver<Command>>>,
    security: OnceLock<Arc<Security>>,
    adopts_tables: AtomicBool,
}

/// Fails if a store's directory is not for a plain broker, or with `member`, not for that member.
pub fn check_directory(options: &StoreOptions, member: Option<&RaftOptions>) -> Result<(), Error> {
    let foreign = |owner: String, remedy| Err(Error::Foreign { path: options.root.clone(), owner, remedy });
    if member.is_some_and(|member| options.root.join(format!("dledger-{}", member.group.own.name)).exists()) {
        let remedy = "rmq-lite cannot read this format, so use another directory and copy the messages with a consumer";
        return foreign("Apache's DLedger".to_owned(), remedy);
    }
    let Some(files::Found { snapshot, .. }) = files::Found::read(&options.root.join(DIRECTORY))? else {
        if member.is_some() && options.restore_journal().exists() {
            let owner = "a standalone master that stopped during a reset or restore".to_owned();
            return foreign(owner, "start it once as a standalone master, which completes that");
        }
        return Ok(());
    };
    match member {
        None => foreign(
            snapshot.owner,
            "start it as that member, or delete its raft/ directory to use it as a standalone master",
        ),
        Some(member) if member.owner() != snapshot.owner => {
            foreign(snapshot.owner, "check dLegerGroup, dLegerSelfId and storePathRootDir")
        }
        Some(_) => Ok(()),
    }
}

/// Fails if one of these members' directories was a standalone master's while another still belongs to a group. The others could
/// elect a leader that lacks the master's messages.
pub(crate) fn check_one_history(members: &[StoreOptions]) -> Result<(), Error> {
    let is_member = |options: &&StoreOptions| options.root.join(DIRECTORY).is_dir();
    // The first member gets its `raft/` before the others, so without messages it may still have a master's topics and groups.
    let has_tables = |options: &StoreOptions| options.root.join("config").join("topics.json").exists();
    let master = members.first().filter(|first| !is_member(first) && has_tables(first));
    let master = master.or_else(|| members.iter().find(|it| !is_member(it) && store::has_records(it)));
    let Some((master, member)) = master.zip(members.iter().find(is_member)) else { return Ok(()) };
    Err(Error::Foreign {
        path: master.root.clone(),
        owner: format!("a standalone master, but {} to a Raft group", member.root.display()),
        remedy: "to keep the master's data, move the directories of all other members away; to keep the group's, move the \
                 master's directory away",
    })
}

impl Member {
    /// Opens and recovers the store of a member. Blocks.
    pub fn open(
        options: RaftOptions,
        disk: Arc<dyn FileSystem>,
        store_options: StoreOptions,
        clock: Clock,
        faults: Faults,
        listener: RecoveryListener<'_>,
    ) -> Result<Self, Error> {
        check_directory(&store_options, Some(&options))?;
        let found = files::Found::read(&store_options.root.join(DIRECTORY))?;
        let bounds = |written| log::bounds(found.as_ref(), written);
        let store =
            MessageStore::open_for_member(disk, store_options, clock.clone(), faults, listener, &bounds)?;
        let status = watch::Sender::new(Status::of(&options));
        let context = Context {
            options: Arc::new(options),
            store,
            clock,
            status,
            lease_ns: AtomicU64::new(0),
            trouble: Mutex::default(),
        };
        let (commands, inbox) = mpsc::channel(COMMANDS_MAX);
        Ok(Self {
            context: Arc::new(context),
            commands,
            inbox: Mutex::new(Some(inbox)),
            security: OnceLock::new(),
            adopts_tables: AtomicBool::new(false),
        })
    }

    /// Protects the links to other members. Call before [`Member::start`].
    pub(crate) fn secure(&self, security: Security) {
        let _ = self.security.set(Arc::new(security));
    }

    /// Makes a plain master's tables those of a new group even if its log is empty. Call before [`Member::start`].
    pub(crate) fn adopt_tables(&self) {
        self.adopts_tables.store(true, Ordering::Relaxed);
    }

    /// Takes part in the group until `life` is cancelled; the store must be started. `rows` is called if the directory was a
    /// plain master's, for its tables.
    pub fn start(
        &self,
        listener: TcpListener,
        rows: impl FnOnce() -> Rows,
        life: &Lifecycle,
    ) -> Result<(), Error> {
        self.start_on(Arc::new(listener), rows, life)
    }

    fn start_on(
        &self,
        host: impl driver::Host + Send + Sync + 'static,
        rows: impl FnOnce() -> Rows,
        life: &Lifecycle,
    ) -> Result<(), Error> {
        if let Some(inbox) = self.inbox.lock().take() {
            let (adopts, security) =
                (self.adopts_tables.load(Ordering::Relaxed), self.security.get().cloned());
            log::Log::create(&self.context.store, &self.context.options, adopts, rows)?;
            life.spawn("raft", driver::run(self.context.clone(), host, security, inbox, life.token()));
        }
        Ok(())
    }

    /// Returns its store.
    pub fn store(&self) -> &Arc<MessageStore> {
        &self.context.store
    }

    /// Returns the `brokerId` that it has while it does not lead.
    pub fn follower_id(&self) -> i64 {
        self.context.options.group.own.id as i64
    }

    /// Returns [`Status::trouble`] with its code.
    pub(crate) fn trouble(&self) -> Option<CodedText> {
        let text = self.context.status.borrow().trouble.clone()?;
        let latest = self.context.trouble.lock().clone();
        Some(if latest.as_str() == text { latest } else { CodedText::of_error(text) })
    }

    /// Returns how things stand: the role as it is, figures as of the last tick.
    pub fn status(&self) -> Status {
        self.context.status.borrow().clone()
    }

    /// Returns a receiver of every new status.
    pub fn watch(&self) -> watch::Receiver<Status> {
        self.context.status.subscribe()
    }

    /// Says whether it leads, and nobody else can have been elected.
    pub fn has_lease(&self) -> bool {
        self.context.clock.elapsed_ns() < self.context.lease_ns.load(Ordering::SeqCst)
    }

    /// Returns the committed tables; `None` while the member has failed.
    pub async fn rows(&self) -> Option<Rows> {
        self.ask(|node| Ok(node.log().state().rows.clone())).await.ok()
    }

    /// As [`Member::rows`], but returns only the changes since the last call where possible. There can be one such reader.
    pub(crate) async fn take_rows(&self, needs_all: bool) -> Option<RowsUpdate> {
        self.ask(move |node| Ok(node.log_mut().take_rows(needs_all))).await.ok()
    }

    /// Lets the store take puts, and replicates `tables` with them; false unless [`Status::may_serve`] is still `term`.
    pub async fn serve(&self, term: u64, tables: Box<dyn Tables>) -> bool {
        self.ask(move |node| Ok(node.serve(term, tables))).await == Ok(true)
    }

    /// Resolves once a majority has all that was put or changed before this call. Errors here and below are for a person.
    pub fn committed(&self) -> impl Future<Output = Result<(), String>> + Send + use<> {
        let (done, over) = oneshot::channel();
        let _ = self.commands.try_send(Box::new(|node| node.tell_when_committed(done)));
        async { over.await.map_err(|_| "a majority of the Raft group did not confirm the change".to_owned()) }
    }

    /// Adds a member, which votes once it has caught up.
    pub async fn add(&self, peer: PeerAddress) -> Result<(), String> {
        self.ask(|node| node.add(peer)).await?;
        self.committed().await.map_err(|_| ChangeError::NotConfirmed.to_string())
    }

    /// Removes a member other than the leader.
    pub async fn remove(&self, name: String) -> Result<(), String> {
        self.ask(move |node| node.remove(&name)).await?;
        self.committed().await.map_err(|_| ChangeError::NotConfirmed.to_string())
    }

    /// Hands the lead to this member, or to the best one; resolves when that leads.
    pub async fn transfer(&self, to: Option<String>) -> Result<(), String> {
        let (mut status, wanted) = (self.watch(), to.clone());
        self.ask(move |node| node.hand_over(to.as_deref())).await?;
        let is_over = |now: &Status| now.leader.as_ref().is_some_and(|leader| *leader != now.id);
        let limit = self.context.options.tick * 4 * node::ELECTION_TICKS.0 as u32;
        match tokio::time::timeout(limit, status.wait_for(is_over)).await {
            Ok(Ok(now)) if wanted.is_none() || now.leader == wanted => Ok(()),
            _ => Err(ChangeError::NotTakenOver.to_string()),
        }
    }

    /// Prepares a stop: stands for no election any more, and hands over if it leads and another member can.
    pub async fn retire(&self) {
        let _ = self.commands.send(Box::new(Node::retire)).await;
        let _ = self.transfer(None).await;
    }

    async fn ask<T: Send + 'static>(
        &self,
        command: impl FnOnce(&mut Node) -> Result<T, ChangeError> + Send + 'static,
    ) -> Result<T, String> {
        let (done, over) = oneshot::channel();
        let _ = self
            .commands
            .send(Box::new(|node| _ = done.send(command(node).map_err(|cause| cause.to_string()))))
            .await;
        over.await.unwrap_or_else(|_| Err(self.status().to_string()))
    }
}

impl Context {
    fn tell(&self, status: impl FnOnce(&Status) -> Status) {
        self.status.send_if_modified(|known| {
            let now = status(known);
            std::mem::replace(known, now) != *known
        });
    }

    /// Remembers the code of a trouble, and returns its text for the status.
    fn note_trouble(&self, trouble: CodedText) -> String {
        self.trouble.lock().clone_from(&trouble);
        trouble.into()
    }

    fn end_term(&self) {
        self.lease_ns.store(0, Ordering::SeqCst);
        self.store.end_term();
    }
}

impl RaftOptions {
    fn owner(&self) -> String {
        format!("member {} of the Raft group {}", self.group.own.name, self.group.name)
    }

    fn address_of(&self, id: u64) -> Option<&str> {
        self.group.peers.iter().find(|peer| peer.id == id).map(|peer| &*peer.address)
    }

    fn first_members(&self) -> BTreeMap<u64, state::Peer> {
        let voter = |PeerAddress { id, name, address }| (id, state::Peer { name, address, is_voter: true });
        self.group.peers.iter().cloned().map(voter).collect_tree()
    }
}
