//! A member that entries cannot help: it is empty, too far behind, or has a log that is not the group's.
//!
//! The leader sends it a snapshot, which says where the committed log ends. The member fetches the commit log up to there: from
//! its own committed end if the leader has the same bytes before that, otherwise from the leader's first file. Then it takes the
//! tables. Meanwhile it has less than it may have acknowledged, so it notes a floor below which it does not vote.

use ::raft::eraftpb::Message;
use prost::Message as _;

use super::{Node, Output, blocking};
use crate::raft::Error;
use crate::raft::files::Vote;
use crate::raft::frame::{Chunk, Fetch, Frame};
use crate::raft::log::checksum_before;
use crate::raft::state::State;

/// Chunks that answer one fetch, and the bytes of each, unless a single record has more.
const CHUNKS: usize = 16;
const CHUNK_BYTES: usize = 256 << 10;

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
        let mut outputs = Vec::new();
        self.advance(&mut |ready| outputs.extend(ready))?;
        self.outputs = outputs;
        let log = self.raw.mut_store();
        log.save_vote(log.vote().with_floor((state.term, state.index)))?;
        // What was fetched for a former snapshot is committed, and stays.
        if self.catching_up.take().is_none() || self.context.store.max_physical_offset().0 > state.log_end {
            log.truncate(log.state().index)?;
            blocking(|| self.reopen())?;
        }
        self.fetch(message, state, false);
        Ok(())
    }

    /// Waits for what follows the log here, and asks for it unless it `is_coming`.
    fn fetch(&mut self, message: Message, state: State, is_coming: bool) {
        let asked = self.fetch_from(self.context.store.max_physical_offset().0, state.log_end);
        if !is_coming {
            self.outputs.push(Output::Send(message.from, Frame::Fetch(asked)));
        }
        self.catching_up = Some(CatchUp { message, state, asked });
    }

    fn fetch_from(&self, from: i64, until: i64) -> Fetch {
        Fetch { from, until, checksum: checksum_before(&self.context.store, from) }
    }

    /// Answers with the next records of the committed log, in several chunks: the member stores one while the next travels.
    pub(super) fn serve_fetch(&mut self, to: u64, mut asked: Fetch) {
        for left in (0..CHUNKS).rev() {
            let Some(chunk) = self.chunk(asked, left > 0) else {
                // What was deleted meanwhile takes a newer snapshot.
                return self.outputs.push(Output::Disconnect(to));
            };
            asked = self.fetch_from(chunk.at + chunk.records.len() as i64, asked.until);
            self.outputs.push(Output::Send(to, Frame::Chunk(chunk)));
            if asked.from >= asked.until {
                return;
            }
        }
    }

    fn chunk(&self, asked: Fetch, is_followed: bool) -> Option<Chunk> {
        let (store, Fetch { from, until, checksum }) = (&self.context.store, asked);
        let log_min = store.min_physical_offset().0;
        if !(log_min..=self.log().state().log_end).contains(&until) {
            return None;
        }
        let goes_on = (log_min..=until).contains(&from) && checksum_before(store, from) == checksum;
        let from = if goes_on { from } else { log_min };
        let (at, records) = match store.next_records(from, until, CHUNK_BYTES) {
            Some((at, bytes)) => (at, store.log_slice(at, bytes)?),
            None if from < store.min_physical_offset().0 => return None,
            None => (until, bytes::Bytes::new()),
        };
        Some(Chunk { asked, begins_anew: !goes_on, at, records, is_followed })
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
            self.fetch(message, state, chunk.is_followed);
            return Ok(());
        }
        tracing::info!(
            member = self.context.options.group.own.name,
            log_ends = state.log_end,
            "copied the commit log and metadata from the Raft group"
        );
        blocking(|| self.log().install(state).and_then(|()| self.reopen()))?;
        Ok(self.raw.step(message)?)
    }
}
