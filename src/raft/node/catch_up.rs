//! A member that entries cannot help: it is empty, too far behind, or has a log that is not the group's.
//!
//! The leader sends it a snapshot, which says where the committed log ends. The member fetches the commit log up to there: from
//! its own committed end if the leader has the same bytes before that, otherwise from the leader's first file. Then it takes the
//! tables. Meanwhile it has less than it may have acknowledged, so it notes a floor below which it does not vote.

use ::raft::eraftpb::Message;
use prost::Message as _;

use super::{MESSAGE_BYTES_MAX, Node, Output, blocking};
use crate::raft::Error;
use crate::raft::files::Vote;
use crate::raft::frame::{Chunk, Fetch, Frame};
use crate::raft::log::checksum_before;
use crate::raft::state::State;

/// A snapshot whose records are being fetched.
pub(super) struct CatchUp {
    /// In which it came; the library answers it at the end.
    message: Message,
    state: State,
    asked: Fetch,
}

impl Node {
    /// Prepares for entries of the leader; fails if they contradict what is committed here.
    pub(super) fn before_append(&mut self, message: &Message) -> Result<(), Error> {
        let last =
            message.entries.last().map_or((message.log_term, message.index), |last| (last.term, last.index));
        self.join(last)?;
        self.check_history(message.log_term, message.index)?;
        message.entries.iter().try_for_each(|entry| self.check_history(entry.term, entry.index))?;
        if self.catching_up.is_some() && self.raw.raft.raft_log.match_term(message.index, message.log_term) {
            // Another leader still has the entries.
            self.catching_up = None;
            self.log().cut_commit_log()?;
        }
        Ok(())
    }

    /// A leader first names its last entry: no former directory of this member has acknowledged more.
    fn join(&mut self, floor: (u64, u64)) -> Result<(), Error> {
        let vote = self.log().vote();
        if vote.has_joined {
            Ok(())
        } else {
            self.raw.mut_store().save_vote(Vote { has_joined: true, ..vote }.with_floor(floor))
        }
    }

    /// Begins again if the leader has this entry where another one is committed here. That takes a majority which lost
    /// acknowledged entries, as after a power cut under ASYNC_FLUSH.
    fn check_history(&mut self, term: u64, index: u64) -> Result<(), Error> {
        let log = &self.raw.raft.raft_log;
        let is_other = || match log.term(index) {
            Ok(0) | Err(_) => term > log.commit_info().1,
            Ok(known) => term != known,
        };
        // Term 0: the leader has forgotten it.
        if term != 0 && index <= log.committed && is_other() {
            self.context.end_term();
            blocking(|| self.raw.mut_store().begin_again())?;
            return Err(Error::Diverged);
        }
        Ok(())
    }

    /// Takes the snapshot of a leader, and asks for its first records unless the log here has its last entry.
    pub(super) fn take_snapshot(&mut self, message: Message) -> Result<(), Error> {
        let state = State::decode(&*message.get_snapshot().data)?;
        self.check_history(state.term, state.index)?;
        let log = &self.raw.raft.raft_log;
        if state.index <= log.committed || log.match_term(state.index, state.term) {
            return Ok(self.raw.step(message)?);
        }
        self.raw.raft.become_follower(message.term, message.from);
        self.outputs = self.advance()?;
        let log = self.raw.mut_store();
        log.save_vote(log.vote().with_floor((state.term, state.index)))?;
        // What was fetched for a former snapshot is committed, and stays.
        if self.catching_up.take().is_none() || self.context.store.max_physical_offset().0 > state.log_end {
            log.truncate(log.state().index)?;
            blocking(|| self.reopen())?;
        }
        self.fetch(message, state);
        Ok(())
    }

    fn fetch(&mut self, message: Message, state: State) {
        let store = &self.context.store;
        let from = store.max_physical_offset().0;
        let asked = Fetch { from, until: state.log_end, checksum: checksum_before(store, from) };
        self.outputs.push(Output::Send(message.from, Frame::Fetch(asked)));
        self.catching_up = Some(CatchUp { message, state, asked });
    }

    /// Answers with the next records of the committed log.
    pub(super) fn serve_fetch(&mut self, to: u64, asked: Fetch) {
        let (store, Fetch { from, until, checksum }) = (&self.context.store, asked);
        let log_min = store.min_physical_offset().0;
        let goes_on = (log_min..=until).contains(&from) && checksum_before(store, from) == checksum;
        let chunk = || {
            if !(log_min..=self.log().state().log_end).contains(&until) {
                return None;
            }
            let from = if goes_on { from } else { log_min };
            let (at, records) = match store.next_records(from, until, MESSAGE_BYTES_MAX) {
                Some((at, bytes)) => (at, store.log_slice(at, bytes)?),
                None if from < store.min_physical_offset().0 => return None,
                None => (until, bytes::Bytes::new()),
            };
            Some(Frame::Chunk(Chunk { asked, begins_anew: !goes_on, at, records }))
        };
        // What was deleted meanwhile takes a newer snapshot.
        self.outputs.push(chunk().map_or(Output::Disconnect(to), |chunk| Output::Send(to, chunk)));
    }

    /// Appends fetched records, and installs the snapshot behind the last ones.
    pub(super) fn take_chunk(&mut self, from: u64, chunk: &Chunk) -> Result<(), Error> {
        let is_awaited = |known: &mut CatchUp| known.message.from == from && known.asked == chunk.asked;
        let Some(CatchUp { message, state, .. }) = self.catching_up.take_if(is_awaited) else {
            return Ok(());
        };
        if chunk.begins_anew {
            blocking(|| self.raw.mut_store().begin_again().and_then(|()| self.reopen()))?;
        }
        self.context.store.append_committable(chunk.at, &chunk.records)?;
        if self.context.store.max_physical_offset().0 < state.log_end {
            self.fetch(message, state);
            return Ok(());
        }
        tracing::info!(
            member = self.context.options.group.own.name,
            log_ends = state.log_end,
            "copied the group's log and tables"
        );
        blocking(|| self.log().install(state).and_then(|()| self.reopen()))?;
        Ok(self.raw.step(message)?)
    }
}
