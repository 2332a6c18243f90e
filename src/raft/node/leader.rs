//! What a leader does: makes entries of what its broker has stored, acknowledges what is committed, changes the members, and
//! hands over.
//!
//! A leader serves once all entries of former terms are applied. It acknowledges only within its lease: a majority has answered a
//! heartbeat, and none of these votes again until [`LEASE_TICKS`] after it was sent. A hand-over lets them vote at once, so it
//! ends the lease first, and the term in any case.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;

use ::raft::eraftpb::ConfChange;
use ::raft::{SnapshotStatus, StateRole};
use prost::Message as _;
use tokio::sync::oneshot;

use super::{ELECTION_TICKS, LEASE_TICKS, Node};
use crate::config::dledger::PeerAddress;
use crate::raft::change_error::ChangeError;
use crate::raft::state::{MemberChange, Payload, Peer, RowChange, row_of};
use crate::raft::{Error, MEMBERS_MAX, Tables};

/// Batches that wait for a majority at one time; what is put meanwhile goes together in the next one.
const BATCHES_MAX: usize = 2;
/// Bytes of records in one entry: so many that a batch is nearly always one, and is committed whole or not at all.
const ENTRY_BYTES_MAX: usize = 8 << 20;
/// How long sends wait for a majority that answers heartbeats (DLedger's `maxWaitAckTimeMs`).
const WAIT_NS_MAX: u64 = 2_500_000_000;
/// Bytes that a member may lack to count as caught up.
const NEAR_BYTES: i64 = 16 << 20;
/// Ticks between looks for a preferred leader.
const PREFERRED_TICKS: u64 = 20;

/// A term as leader.
pub(super) struct Leading {
    term: u64,
    phase: Phase,
    ticks: u64,
    lease_ns: u64,
    /// The broker's tables, once it serves.
    tables: Option<Box<dyn Tables>>,
    /// Where the commit log ended at the last batch.
    seen: i64,
    /// Where the commit log began when obsolete deletions were last removed.
    pruned_at: i64,
    /// Whether the tables are to be looked at although nothing was put.
    is_due: bool,
    /// Who waits for the next batch.
    waiting: Vec<oneshot::Sender<()>>,
    batches: VecDeque<Batch>,
    /// Since when the first batch is waited for.
    waits_since_ns: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Not everything is applied yet.
    Elected,
    Serving,
    /// It takes nothing new, and waits until the last batch is acknowledged, at most until that tick.
    Draining {
        to: u64,
        until: u64,
    },
    /// The other member is told to take over.
    Leaving {
        until: u64,
    },
}

/// What was stored between two looks. It may be several entries, and is acknowledged with the last, which has the rows.
struct Batch {
    index: u64,
    log_end: i64,
    waiting: Vec<oneshot::Sender<()>>,
}

impl Node {
    /// Begins or ends a term as leader, as the library says.
    pub(super) fn follow_role(&mut self) -> Result<(), Error> {
        let term = (self.raw.raft.state == StateRole::Leader).then_some(self.raw.raft.term);
        if self.leading.take_if(|leading| Some(leading.term) != term).is_some() {
            self.context.end_term();
            self.publish();
            self.log().cut_commit_log()?;
        }
        if let (Some(term), None) = (term, &self.leading) {
            self.leading = Some(Leading {
                term,
                phase: Phase::Elected,
                ticks: 0,
                lease_ns: 0,
                tables: None,
                seen: self.log().log_end(),
                pruned_at: 0,
                is_due: true,
                waiting: Vec::new(),
                batches: VecDeque::new(),
                waits_since_ns: 0,
            });
        }
        Ok(())
    }

    pub(super) fn step_down(&mut self) {
        let term = self.raw.raft.term;
        self.raw.raft.become_follower(term, 0);
    }

    /// Returns the term in which the broker may serve, while it may.
    pub(super) fn may_serve(&self) -> Option<u64> {
        self.leading.as_ref().filter(|leading| leading.phase == Phase::Serving).map(|leading| leading.term)
    }

    /// Lets the store take puts, and replicates `tables` from now on; false if the term is over.
    pub(in crate::raft) fn serve(&mut self, term: u64, tables: Box<dyn Tables>) -> bool {
        let is_current = self.may_serve() == Some(term);
        if let Some(leading) = self.leading.as_mut().filter(|_| is_current) {
            (leading.tables, leading.is_due) = (Some(tables), true);
            self.context.store.begin_term();
        }
        is_current
    }

    /// Tells `waiting` when all that was put or changed so far is committed; drops it if that fails.
    pub(in crate::raft) fn tell_when_committed(&mut self, waiting: oneshot::Sender<()>) {
        if let Some(leading @ Leading { tables: Some(_), .. }) = &mut self.leading {
            leading.waiting.push(waiting);
            leading.is_due = true;
        }
    }

    /// Returns behind which byte of the commit log a put is a reason to call [`Node::advance`].
    pub(in crate::raft) fn awaits_puts_past(&self) -> Option<i64> {
        let leading = self.leading.as_ref()?;
        (leading.tables.is_some() && leading.batches.len() < BATCHES_MAX).then_some(leading.seen)
    }

    /// Sends a heartbeat that carries the time; the library reports it when a majority has answered.
    fn ask_for_lease(&mut self) {
        self.raw.read_index(self.now_ns().to_be_bytes().to_vec());
    }

    pub(super) fn renew_lease(&mut self, sent_ns: &[u8]) {
        // One tick less than followers promise, for clocks that do not run at the same rate.
        let lease_ns = self.ticks_ns(LEASE_TICKS - 1);
        if let (Some(leading), Ok(sent_ns)) = (&mut self.leading, sent_ns.try_into())
            && !matches!(leading.phase, Phase::Leaving { .. })
        {
            leading.lease_ns = u64::from_be_bytes(sent_ns) + lease_ns;
            self.context.lease_ns.store(leading.lease_ns, Ordering::SeqCst);
        }
    }

    /// Does what is possible now. Every entry so far is in the log.
    pub(super) fn lead(&mut self) -> Result<(), Error> {
        self.follow_role()?;
        let (now_ns, state) = (self.now_ns(), self.raw.store().state());
        let Some(leading) = &mut self.leading else { return Ok(()) };
        let has_lease = now_ns < leading.lease_ns;
        while let Some(batch) = leading.batches.pop_front_if(|batch| has_lease && batch.index <= state.index)
        {
            self.context.store.acknowledge(batch.log_end);
            batch.waiting.into_iter().for_each(|waiting| _ = waiting.send(()));
            leading.waits_since_ns = now_ns;
        }
        let has_news = leading.is_due || self.context.store.max_physical_offset().0 > leading.seen;
        match leading.phase {
            Phase::Elected if state.index < self.raw.store().last().1 => {}
            Phase::Elected if state.identity == 0 => {
                let identity = self.random.u64(1..);
                self.propose(&Payload { identity, ..Payload::default() })?;
            }
            Phase::Elected if has_lease && self.context.store.has_dispatched() => {
                leading.phase = Phase::Serving;
                self.publish();
            }
            Phase::Elected if std::mem::take(&mut leading.is_due) => self.ask_for_lease(),
            _ if has_news && leading.tables.is_some() && leading.batches.len() < BATCHES_MAX => {
                self.propose_batch()?;
                if !self.raw.has_ready() {
                    // It has no entry, and may be acknowledged at once.
                    return self.lead();
                }
            }
            Phase::Draining { to, until } if leading.batches.is_empty() => {
                (leading.phase, leading.tables, leading.lease_ns) = (Phase::Leaving { until }, None, 0);
                self.context.end_term();
                self.raw.transfer_leader(to);
            }
            _ => {}
        }
        Ok(())
    }

    fn propose_batch(&mut self) -> Result<(), Error> {
        let (store, now_ns) = (self.context.store.clone(), self.now_ns());
        let is_all_applied = self.log().state().index == self.log().last().1;
        let Some(Leading { tables: Some(tables), pruned_at, .. }) = &mut self.leading else { return Ok(()) };
        // Taken first, so that the batch has all messages that they delete.
        let deletions = store.take_deletions();
        let (log_end, mut rows) = tables.changes();
        if !deletions.is_empty() {
            let log_min = store.min_physical_offset().0;
            // A row of an entry that is not applied yet may have replaced an obsolete one.
            if is_all_applied && std::mem::replace(pruned_at, log_min) != log_min {
                let mut obsolete = self.log().state().deletions();
                obsolete.retain(|deletion| deletion.before <= log_min);
                rows.extend(
                    obsolete.iter().map(|deletion| RowChange { key: row_of(deletion).0, value: None }),
                );
            }
            rows.extend(
                deletions.iter().map(row_of).map(|(key, value)| RowChange { key, value: Some(value) }),
            );
        }
        let (mut from, mut payload) = (self.log().log_end(), Payload::default());
        while let Some((at, bytes)) = store.next_records(from, log_end, ENTRY_BYTES_MAX) {
            if payload.bytes > 0 {
                self.propose(&payload)?;
            }
            (payload.at, payload.bytes, from) = (at, bytes as u32, at + bytes as i64);
        }
        let has_entry = payload.bytes > 0 || !rows.is_empty();
        if has_entry {
            self.propose(&Payload { rows, ..payload })?;
        }
        let index = self.raw.raft.raft_log.last_index();
        let Some(leading) = &mut self.leading else { return Ok(()) };
        (leading.seen, leading.is_due) = (log_end, false);
        if leading.batches.is_empty() {
            leading.waits_since_ns = now_ns;
        }
        if has_entry || !leading.waiting.is_empty() {
            // Not `log_end`, which may lie behind the BLANK of a put that is under way.
            leading.batches.push_back(Batch {
                index,
                log_end: from,
                waiting: std::mem::take(&mut leading.waiting),
            });
        }
        Ok(())
    }

    fn propose(&mut self, payload: &Payload) -> Result<(), ::raft::Error> {
        if payload.member.is_some() {
            // The library must know that it is a change of members; which one, it is told when that is applied.
            return self.raw.propose_conf_change(payload.encode_to_vec(), ConfChange::default());
        }
        self.raw.propose(payload.encode_to_vec(), Vec::new())
    }

    pub(super) fn tick_as_leader(&mut self) -> Result<(), Error> {
        self.ask_for_lease();
        let now_ns = self.now_ns();
        let Some(leading) = &mut self.leading else { return Ok(()) };
        leading.ticks += 1;
        if !leading.batches.is_empty() && now_ns - leading.waits_since_ns > WAIT_NS_MAX {
            leading.waits_since_ns = now_ns;
            leading.waiting.clear();
            leading.batches.iter_mut().for_each(|batch| batch.waiting.clear());
            self.context.store.fail_waiting_puts();
        }
        let ticks = leading.ticks;
        match leading.phase {
            Phase::Serving => leading.is_due = true,
            Phase::Elected => return self.check_disk(),
            Phase::Draining { until, .. } | Phase::Leaving { until } => {
                if ticks >= until {
                    self.step_down();
                }
                self.repeat_transfer();
                return Ok(());
            }
        }
        if let Err(trouble) = self.check_disk() {
            return self.hand_over(None).map_err(|_| trouble);
        }
        let members = &self.log().state().members;
        if let Some((&id, peer)) = members.iter().find(|(id, peer)| !peer.is_voter && self.is_near(**id)) {
            // Tried again with the next tick, if another change is under way.
            let _ = self.change_member(id, Some(Peer { is_voter: true, ..peer.clone() }));
        } else if ticks.is_multiple_of(PREFERRED_TICKS)
            && !self.is_preferred(self.raw.raft.id)
            && self.successor().is_some_and(|id| self.is_preferred(id))
        {
            let _ = self.hand_over(None);
        }
        Ok(())
    }

    /// Tells the successor again to start its election. The library does so once, and a member that has not yet applied its
    /// own promotion to voter ignores that.
    fn repeat_transfer(&mut self) {
        let last = self.raw.raft.raft_log.last_index();
        if let Some(to) = self.raw.raft.lead_transferee.filter(|to| self.matched(*to) == last) {
            self.raw.raft.send_timeout_now(to);
        }
    }

    /// Says whether a member has answered lately.
    pub(super) fn hears(&self, id: u64) -> bool {
        self.heard_ns.get(&id).is_some_and(|heard_ns| self.now_ns() - heard_ns < self.ticks_ns(LEASE_TICKS))
    }

    /// Notes that the connection for requests to a member has ended.
    pub(in crate::raft) fn disconnected(&mut self, id: u64) {
        self.heard_ns.remove(&id);
        self.raw.report_unreachable(id);
        // The library sends nothing to a member until it knows what became of its snapshot. It learns of a success from the
        // member's response.
        self.raw.report_snapshot(id, SnapshotStatus::Failure);
    }

    fn matched(&self, id: u64) -> u64 {
        self.raw.raft.prs().get(id).map_or(0, |progress| progress.matched)
    }

    fn is_near(&self, id: u64) -> bool {
        let has = self.log().log_end_at(self.matched(id));
        self.hears(id) && has.is_some_and(|has| self.log().log_end() - has < NEAR_BYTES)
    }

    fn is_preferred(&self, id: u64) -> bool {
        self.log()
            .state()
            .members
            .get(&id)
            .is_some_and(|peer| self.context.options.group.preferred.contains(&peer.name))
    }

    fn can_take_over(&self, id: u64) -> bool {
        self.log().state().members[&id].is_voter && self.is_near(id)
    }

    fn successor(&self) -> Option<u64> {
        let able = self.others().map(|(id, _)| id).filter(|id| self.can_take_over(*id));
        able.max_by_key(|id| (self.is_preferred(*id), self.matched(*id), std::cmp::Reverse(*id)))
    }

    fn id_of(&self, name: &str) -> Result<u64, ChangeError> {
        let members = &self.log().state().members;
        members.iter().find(|(_, peer)| peer.name == name).map(|(id, _)| *id).ok_or_else(|| {
            let members = members.values().map(|peer| peer.name.clone()).collect();
            ChangeError::UnknownMember { name: name.to_owned(), members }
        })
    }

    fn check_leading(&self) -> Result<(), ChangeError> {
        let leads = self.may_serve() == Some(self.raw.raft.term) && self.raw.raft.state == StateRole::Leader;
        if leads { Ok(()) } else { Err(ChangeError::NotLeader(self.context.options.group.own.name.clone())) }
    }

    /// Begins to hand the lead to this member, or to the one that is furthest.
    pub(in crate::raft) fn hand_over(&mut self, to: Option<&str>) -> Result<(), ChangeError> {
        self.check_leading()?;
        let to = match to {
            None => self.successor().ok_or(ChangeError::NoSuccessor)?,
            Some(name) => match self.id_of(name)? {
                id if id == self.raw.raft.id => return Err(ChangeError::AlreadyLeader(name.to_owned())),
                id if self.can_take_over(id) => id,
                _ => return Err(ChangeError::Lagging(name.to_owned())),
            },
        };
        if let Some(leading) = &mut self.leading {
            leading.phase = Phase::Draining { to, until: leading.ticks + 2 * ELECTION_TICKS.0 as u64 };
            leading.is_due = true;
        }
        self.context.store.close_term();
        self.publish();
        Ok(())
    }

    /// Proposes a new member, which votes once it has caught up.
    pub(in crate::raft) fn add(
        &mut self,
        PeerAddress { id, name, address }: PeerAddress,
    ) -> Result<(), ChangeError> {
        let members = &self.log().state().members;
        if let Some(known) = members.get(&id) {
            return Err(ChangeError::AlreadyMember {
                name: known.name.clone(),
                address: known.address.clone(),
            });
        }
        if members.len() >= MEMBERS_MAX {
            return Err(ChangeError::TooManyMembers);
        }
        self.change_member(id, Some(Peer { name, address, is_voter: false }))
    }

    /// Proposes that a member goes, unless the rest would have no majority.
    pub(in crate::raft) fn remove(&mut self, name: &str) -> Result<(), ChangeError> {
        self.check_leading()?;
        let (gone, own) = (self.id_of(name)?, self.raw.raft.id);
        if gone == own {
            return Err(ChangeError::RemovesLeader(name.to_owned()));
        }
        let rest = self.log().state().members.iter().filter(|(id, peer)| peer.is_voter && **id != gone);
        if 2 * rest.clone().filter(|(id, _)| **id == own || self.hears(**id)).count() <= rest.count() {
            return Err(ChangeError::LosesMajority(name.to_owned()));
        }
        self.change_member(gone, None)
    }

    fn change_member(&mut self, id: u64, peer: Option<Peer>) -> Result<(), ChangeError> {
        self.check_leading()?;
        if self.leading.as_ref().is_none_or(|leading| leading.tables.is_none()) {
            // Until its broker serves, `tell_when_committed` could not confirm the change.
            return Err(ChangeError::NotLeader(self.context.options.group.own.name.clone()));
        }
        if self.raw.raft.has_pending_conf() {
            return Err(ChangeError::InProgress);
        }
        let payload = Payload { member: Some(MemberChange { id, peer }), ..Payload::default() };
        self.propose(&payload).map_err(|cause| ChangeError::NotProposed(cause.to_string()))
    }
}
