//! One member's part in Raft, without sockets or timers: frames, ticks and finished disk work go in, [`Output`]s come out.
//!
//! The library decides who leads and what is committed. This file stores and sends what it asks for, in the order that it asks
//! for, and keeps from it what it cannot know: that a member may have lost entries, and that it promised a lease before a restart.
//! What a leader does besides is in [`leader`], how a member gets a snapshot in [`catch_up`].

pub(super) mod batching;
mod catch_up;
mod leader;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ::raft::eraftpb::{ConfChange, ConfChangeType, Message, MessageType};
use ::raft::{CAMPAIGN_TRANSFER, Config, Progress, ProgressState, RawNode, StateRole};

use super::files::Vote;
use super::frame::{Frame, Hello, RaftMessage};
use super::log::{DiskWork, Log};
use super::state::{ADOPTED_INDEX, FIRST_TERM, MemberChange};
use super::status::{PeerStatus, Role, Status};
use super::{Context, Error};
use crate::lifecycle::blocking;
use crate::store;
use rmq_lite_text::{CodedText, coded};

/// Ticks without a leader after which a member stands for election, at least and less than.
pub(super) const ELECTION_TICKS: (usize, usize) = (10, 16);
/// Ticks for which a majority's answer to a heartbeat keeps others from being elected.
const LEASE_TICKS: usize = 9;
/// Ticks for which a member that is about to stop still follows.
const RETIRED_TICKS: u64 = 5;
/// Ticks between syncs of the journal under ASYNC_FLUSH.
const SYNC_TICKS: u64 = 20;
/// Bytes of records in one message, unless a single entry or record has more.
const MESSAGE_BYTES_MAX: usize = 1 << 20;
/// Messages with entries that are on their way to one follower.
const IN_FLIGHT_MAX: usize = 16;
/// Rounds of the library that may wait for one sync, before the disk counts as failed.
const UNSYNCED_MAX: usize = 10_000;

/// What a node wants done.
pub(super) enum Output {
    /// Its records must be copied before the node is called again, which may cut them.
    Send(u64, Frame),
    /// As [`Output::Send`], but the frame may wait a moment for further ones, because no majority depends on it.
    SendBatched(u64, Frame),
    /// Close the connections with this member. A leader that connects again asks anew what the other one has.
    Disconnect(u64),
    /// Do it, and then call [`Node::worked`].
    Work(Job, DiskWork),
}

/// Carries out outputs while the node goes on working.
pub(super) type OutputSink<'a> = &'a mut dyn FnMut(std::vec::Drain<'_, Output>);

/// Tells which work has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Job(u64);

/// A member that takes part.
pub(super) struct Node {
    raw: RawNode<Log>,
    context: Arc<Context>,
    outputs: Vec<Output>,
    random: fastrand::Rng,
    ticks: u64,
    /// Ticks after which it stands for election the next time.
    patience: usize,
    /// Until when a leader may count on it not to vote, by [`Node::now_ns`].
    promised_ns: u64,
    /// When it last heard each member.
    heard_ns: BTreeMap<u64, u64>,
    /// Rounds of the library whose entries are not on the disk, each with the messages that would say so.
    unsynced: VecDeque<(u64, Vec<Message>)>,
    /// The sync under way, with the last round that it covers.
    syncing: Option<(Job, u64)>,
    synced_position: i64,
    compacting: Option<Job>,
    jobs: u64,
    leading: Option<leader::Leading>,
    last_commit: batching::LastCommit,
    catching_up: Option<catch_up::CatchUp>,
    /// The tick since which it is about to stop, and so stands for no election.
    retired: Option<u64>,
}

impl Node {
    /// Opens the log and begins as a follower. Blocks.
    pub(super) fn open(context: Arc<Context>) -> Result<Self, Error> {
        let mut node = Self {
            raw: raw_node(&context)?,
            outputs: Vec::new(),
            random: fastrand::Rng::with_seed(context.options.seed),
            ticks: 0,
            patience: ELECTION_TICKS.0,
            promised_ns: 0,
            heard_ns: BTreeMap::new(),
            unsynced: VecDeque::new(),
            syncing: None,
            synced_position: 0,
            compacting: None,
            jobs: 0,
            leading: None,
            last_commit: batching::LastCommit::default(),
            catching_up: None,
            retired: None,
            context,
        };
        node.check_disk()?;
        if node.log().vote().has_joined {
            node.promised_ns = node.now_ns() + node.ticks_ns(LEASE_TICKS);
        }
        if node.is_alone() && node.may_stand() {
            node.raw.campaign()?;
        }
        Ok(node)
    }

    /// Begins again with what the disk has, after the log was changed behind the library's back. Blocks.
    fn reopen(&mut self) -> Result<(), Error> {
        self.log().close();
        self.raw = raw_node(&self.context)?;
        self.unsynced.clear();
        (self.syncing, self.compacting) = (None, None);
        Ok(())
    }

    pub(super) fn log_mut(&mut self) -> &mut Log {
        self.raw.mut_store()
    }

    pub(super) fn log(&self) -> &Log {
        self.raw.store()
    }

    fn now_ns(&self) -> u64 {
        self.context.clock.elapsed_ns()
    }

    fn ticks_ns(&self, ticks: usize) -> u64 {
        self.context.options.tick.as_nanos() as u64 * ticks as u64
    }

    /// Says whether this member is the only one that votes.
    fn is_alone(&self) -> bool {
        self.log().state().members.iter().all(|(id, peer)| peer.is_voter == (*id == self.raw.raft.id))
    }

    fn may_stand(&self) -> bool {
        self.log().last() >= self.log().vote().floor() && self.retired.is_none()
    }

    /// Fails while the disk is of no use, unless there is no other member to do the work.
    fn check_disk(&self) -> Result<(), Error> {
        self.context
            .store
            .disk_trouble()
            .filter(|_| !self.is_alone())
            .map_or(Ok(()), |why| Err(Error::Disk(why)))
    }

    /// Returns the other members with their addresses; one in `dLegerPeers` counts before the one that the group remembers.
    pub(super) fn others(&self) -> impl Iterator<Item = (u64, &str)> {
        let others = self.log().state().members.iter().filter(|(id, _)| **id != self.raw.raft.id);
        others.map(|(id, peer)| (*id, self.context.options.address_of(*id).unwrap_or(&peer.address)))
    }

    /// Returns what this member says first on a connection.
    pub(super) fn hello(&self) -> Hello {
        let state = self.log().state();
        Hello {
            group: self.context.options.group.name.clone(),
            id: self.raw.raft.id,
            identity: state.identity,
            members: state.members.keys().copied().collect(),
            file_bytes: self.context.store.options().commit_log_file_bytes,
        }
    }

    /// Takes note of a new connection with a member of this group; `is_dialed` if it is the one for this member's requests.
    pub(super) fn connected(&mut self, other: &Hello, is_dialed: bool) -> Result<(), Error> {
        if other.identity != 0 && self.log().state().identity == 0 {
            // The group has a history, so members without one must not begin another.
            let vote = self.log().vote().with_floor((FIRST_TERM, ADOPTED_INDEX));
            self.raw.mut_store().save_vote(vote)?;
        }
        if !is_dialed {
            return Ok(());
        }
        self.heard_ns.insert(other.id, self.now_ns());
        let next = self.raw.raft.raft_log.last_index() + 1;
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(other.id) {
            // It may have come back with less than it had.
            *progress =
                Progress { recent_active: progress.recent_active, ..Progress::new(next, IN_FLIGHT_MAX) };
        }
        // A new group whose members are all there has no leader to wait for.
        let is_first = self.others().all(|(id, _)| id > self.raw.raft.id && self.heard_ns.contains_key(&id));
        if is_first && self.raw.raft.term == FIRST_TERM && self.may_stand() {
            self.raw.campaign()?;
        }
        Ok(())
    }

    /// Takes a frame of the member `from`.
    pub(super) fn receive(&mut self, from: u64, frame: Frame) -> Result<(), Error> {
        match frame {
            Frame::Raft(message) => match message.checked(from, self.raw.raft.id) {
                Some(message) => self.step(message)?,
                None => self.outputs.push(Output::Disconnect(from)),
            },
            Frame::Fetch(fetch) => self.serve_fetch(from, fetch),
            Frame::Chunk(chunk) => self.take_chunk(from, &chunk)?,
            Frame::Hello(_) | Frame::Ping(()) => {}
        }
        Ok(())
    }

    fn step(&mut self, mut message: Message) -> Result<(), Error> {
        use MessageType::{
            MsgAppend, MsgAppendResponse, MsgHeartbeat, MsgRequestPreVote, MsgRequestVote, MsgSnapshot,
            MsgTimeoutNow,
        };
        let (now_ns, last) = (self.now_ns(), self.raw.raft.raft_log.last_index());
        match message.msg_type {
            MsgRequestVote | MsgRequestPreVote if !self.may_vote_for(&message) => return Ok(()),
            // A leader that went on hearing it might hand over to it.
            MsgAppend | MsgHeartbeat
                if self.retired.is_some_and(|since| self.ticks > since + RETIRED_TICKS)
                    && self.raw.raft.leader_id == message.from =>
            {
                return Ok(());
            }
            MsgTimeoutNow if !self.may_stand() => return Ok(()),
            MsgAppendResponse if message.index > last && message.term == self.raw.raft.term => return Ok(()),
            MsgAppend | MsgHeartbeat | MsgSnapshot if message.term >= self.raw.raft.term => {
                self.promised_ns = now_ns + self.ticks_ns(LEASE_TICKS);
                match message.msg_type {
                    MsgAppend => self.before_append(&message)?,
                    // A member that catches up has dropped entries of which the leader knows.
                    MsgHeartbeat => message.commit = message.commit.min(last),
                    _ => return self.take_snapshot(message),
                }
            }
            _ => {}
        }
        self.heard_ns.entry(message.from).and_modify(|heard_ns| *heard_ns = now_ns);
        let committed = self.raw.raft.raft_log.committed;
        // It refuses only answers of those that are no members any more.
        let _ = self.raw.step(message);
        if self.raw.raft.state == StateRole::Leader && self.raw.raft.raft_log.committed > committed {
            self.note_commit(now_ns);
        }
        Ok(())
    }

    fn may_vote_for(&self, candidate: &Message) -> bool {
        let vote = self.log().vote();
        (vote.has_joined || candidate.log_term == FIRST_TERM)
            && (candidate.log_term, candidate.index) >= vote.floor()
            && (self.now_ns() >= self.promised_ns || candidate.context == CAMPAIGN_TRANSFER)
    }

    /// Lets one tick pass.
    pub(super) fn tick(&mut self) -> Result<(), Error> {
        self.ticks += 1;
        if self.raw.raft.election_elapsed == 0 {
            self.patience = self.random.usize(ELECTION_TICKS.0..ELECTION_TICKS.1);
        }
        // Instead of the library's own random number, so that a seed says it all.
        self.raw.raft.set_randomized_election_timeout(self.patience);
        if self.raw.raft.state == StateRole::Leader || self.may_stand() && self.unsynced.is_empty() {
            self.raw.tick();
        } else if self.now_ns() >= self.promised_ns {
            // Without ticks it would keep to its leader for ever, and vote for nobody.
            self.raw.raft.leader_id = 0;
        }
        self.follow_role()?;
        if self.leading.is_some() { self.tick_as_leader() } else { self.check_disk() }?;
        self.raw.mut_store().note_applied()?;
        if self.ticks.is_multiple_of(SYNC_TICKS) && self.synced_position < self.log().position() {
            self.sync();
        }
        if self.compacting.is_none()
            && let Some(work) = self.raw.mut_store().compact()?
        {
            self.compacting = Some(self.work(work));
        }
        self.publish();
        Ok(())
    }

    fn work(&mut self, work: DiskWork) -> Job {
        self.jobs += 1;
        self.outputs.push(Output::Work(Job(self.jobs), work));
        Job(self.jobs)
    }

    fn sync(&mut self) {
        if self.syncing.is_none() {
            self.synced_position = self.log().position();
            let round = self.unsynced.back().map_or(0, |(round, _)| *round);
            self.syncing = Some((self.work(self.log().sync()), round));
        }
    }

    /// Takes the result of an [`Output::Work`].
    pub(super) fn worked(&mut self, job: Job, result: Result<(), store::Error>) -> Result<(), Error> {
        result?;
        if self.compacting.take_if(|known| *known == job).is_some() {
            self.raw.mut_store().compacted();
        }
        if let Some((_, synced)) = self.syncing.take_if(|(known, _)| *known == job) {
            while let Some((round, messages)) = self.unsynced.pop_front_if(|(round, _)| *round <= synced) {
                self.stored(round, messages);
            }
        }
        Ok(())
    }

    /// Does all that follows from what has come in, and passes each output to `sink` as early as is safe.
    pub(super) fn advance(&mut self, sink: OutputSink<'_>) -> Result<(), Error> {
        loop {
            self.follow_role()?;
            while self.raw.has_ready() {
                self.handle_ready(sink)?;
            }
            self.lead()?;
            if !self.raw.has_ready() {
                break;
            }
        }
        if self.unsynced.len() > UNSYNCED_MAX {
            return Err(Error::Disk(flush_stalled().into()));
        }
        if !self.unsynced.is_empty() {
            self.sync();
        }
        self.emit(sink);
        Ok(())
    }

    fn emit(&mut self, sink: OutputSink<'_>) {
        if !self.outputs.is_empty() {
            sink(self.outputs.drain(..));
        }
    }

    /// Does one round of the library: vote, entries, messages, and what is committed.
    fn handle_ready(&mut self, sink: OutputSink<'_>) -> Result<(), Error> {
        let mut ready = self.raw.ready();
        assert!(ready.snapshot().is_empty(), "a snapshot is installed before the library sees it");
        let (round, hard_state) = (ready.number(), self.raw.raft.hard_state());
        let log = self.raw.mut_store();
        let has_joined = log.vote().has_joined || hard_state.vote != 0;
        log.save_vote(Vote { term: hard_state.term, voted_for: hard_state.vote, has_joined, ..log.vote() })?;
        for entry in ready.entries() {
            log.append(entry, hard_state.commit)?;
        }
        let waits = !self.unsynced.is_empty() || !ready.entries().is_empty() && log.must_sync();
        if ready.ss().is_some() {
            // Before the messages leave, so that no follower names a leader that still shows itself as a candidate.
            self.publish();
        }
        // The answer to a heartbeat says nothing of entries, and a slow disk must not cost the leader its lease.
        let is_heartbeat = |message: &Message| message.msg_type == MessageType::MsgHeartbeatResponse;
        let (now, later) = ready.take_persisted_messages().into_iter().partition(is_heartbeat);
        self.send(ready.take_messages());
        self.send(now);
        // Followers may store a leader's entries before it does.
        self.emit(sink);
        self.log_mut().write_journal()?;
        for confirmed in ready.take_read_states() {
            self.renew_lease(&confirmed.request_ctx);
        }
        let committed = ready.committed_entries().len();
        self.raw.advance_append_async(ready);
        if waits {
            self.unsynced.push_back((round, later));
        } else {
            self.stored(round, later);
        }
        // A leader need not wait while its follower dispatches earlier entries.
        self.emit(sink);
        for _ in 0..committed {
            if let Some(change) = self.raw.mut_store().apply_next()? {
                self.apply_member_change(&change)?;
            }
        }
        self.raw.advance_apply();
        Ok(())
    }

    fn stored(&mut self, round: u64, messages: Vec<Message>) {
        self.raw.on_persist_ready(round);
        self.send(messages);
    }

    fn send(&mut self, messages: Vec<Message>) {
        for message in messages {
            // Entries of a term that is over may have been replaced by others.
            let is_current = self.raw.raft.state == StateRole::Leader && message.term == self.raw.raft.term;
            let records = |index| is_current.then(|| self.log().records(index))?;
            if let Some(frame) = RaftMessage::of(&message, records) {
                let output = if self.may_batch(&message) { Output::SendBatched } else { Output::Send };
                self.outputs.push(output(message.to, Frame::Raft(frame)));
            }
        }
    }

    fn apply_member_change(&mut self, MemberChange { id, peer }: &MemberChange) -> Result<(), Error> {
        let change_type = match peer {
            Some(peer) if peer.is_voter => ConfChangeType::AddNode,
            Some(_) => ConfChangeType::AddLearnerNode,
            None => ConfChangeType::RemoveNode,
        };
        self.raw.apply_conf_change(&ConfChange { change_type, node_id: *id, ..ConfChange::default() })?;
        if peer.is_none() && *id == self.raw.raft.id {
            // It may have been elected before it knew.
            self.step_down();
        }
        self.publish();
        Ok(())
    }

    /// Stands for no election any more.
    pub(super) fn retire(&mut self) {
        self.retired = Some(self.ticks);
    }

    /// Ends in order: the commit log ends with the last entry, and the journal is on the disk. Blocks.
    pub(super) fn stop(&mut self) -> Result<(), Error> {
        self.step_down();
        self.follow_role()?;
        self.raw.mut_store().note_applied()?;
        Ok(self.log().sync()()?)
    }

    /// Tells the others of this process how things stand.
    pub(super) fn publish(&self) {
        let (raft, log, state) = (&self.raw.raft, self.log(), self.log().state());
        let members = state.members.iter().map(|(id, peer)| {
            let progress = raft.prs().get(*id).filter(|_| self.leading.is_some());
            let reachable = progress.map(|_| *id == raft.id || self.hears(*id));
            // A new leader starts at 0 for every member, which is only known to be true of one that needs a snapshot.
            let is_known = |it: &&Progress| it.matched > 0 || it.state == ProgressState::Snapshot;
            let matched = progress.filter(is_known).map(|progress| progress.matched);
            PeerStatus {
                id: peer.name.clone(),
                address: self.context.options.address_of(*id).unwrap_or(&peer.address).to_owned(),
                votes: peer.is_voter,
                reachable,
                lag_entries: matched.map(|matched| log.last().1.saturating_sub(matched)),
                lag_bytes: matched.map(|matched| log.log_end() - log.log_end_at(matched).unwrap_or(0)),
            }
        });
        let role = match (raft.state, state.members.get(&raft.id)) {
            (_, None) => Role::Removed,
            (StateRole::Leader, _) => Role::Leader,
            (StateRole::Follower, Some(own)) if own.is_voter && log.last() >= log.vote().floor() => {
                Role::Follower
            }
            (StateRole::Follower, _) => Role::Learner,
            _ => Role::Candidate,
        };
        self.context.tell(|former| Status {
            role,
            term: raft.term,
            leader: state.members.get(&raft.leader_id).map(|peer| peer.name.clone()),
            last_index: log.last().1,
            committed_index: raft.raft_log.committed,
            applied_index: state.index,
            log_ends: state.log_end,
            elections: state.elections,
            members: members.collect(),
            trouble: former.trouble.clone().filter(|_| raft.leader_id == 0),
            may_serve: self.may_serve(),
            rows_index: state.rows_index,
            ..Status::of(&self.context.options)
        });
    }
}

pub(super) fn flush_stalled() -> CodedText {
    coded!("raft-flush-stalled", "a flush is stalled")
}

impl Drop for Node {
    fn drop(&mut self) {
        self.context.end_term();
        blocking(|| self.log().close());
    }
}

fn raw_node(context: &Context) -> Result<RawNode<Log>, Error> {
    let log = Log::open(context.store.clone(), context.options.clone())?;
    let config = Config {
        id: context.options.group.own.id,
        applied: log.state().index,
        election_tick: ELECTION_TICKS.0,
        max_election_tick: ELECTION_TICKS.1,
        // Once its first entry is committed, a leader also sends one with every tick, for its lease.
        heartbeat_tick: 3,
        max_size_per_msg: MESSAGE_BYTES_MAX as u64,
        max_inflight_msgs: IN_FLIGHT_MAX,
        check_quorum: true,
        pre_vote: true,
        // Followers learn what is committed with the next entry or heartbeat, which halves the messages.
        skip_bcast_commit: true,
        ..Config::default()
    };
    Ok(RawNode::new(&config, log, &slog::Logger::root(slog::Discard, slog::o!()))?)
}
