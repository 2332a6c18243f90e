//! Decides which followers of a busy leader get their entries in batches.
//!
//! A commit needs only the fastest majority. Waking the other followers for each entry takes CPU time from that majority, because
//! the members usually share a machine. If one of the fast followers stalls, the next batch makes the commit instead, and the two
//! swap places. Nothing here affects what counts as committed.

use std::time::Duration;

use ::raft::ProgressState;
use ::raft::eraftpb::{Message, MessageType};

use super::Node;

/// How long a batch waits for further entries. Tokio's timers add up to a millisecond.
pub(in crate::raft) const BATCH_DELAY: Duration = Duration::from_millis(1);
/// After this long without a commit, batches would be too small to pay for their timer.
const BUSY_NS: u64 = 250_000;

/// The last commit that a follower's response caused.
#[derive(Default)]
pub(super) struct LastCommit {
    at_ns: u64,
    /// The followers that had not confirmed the entry by then.
    slower: Vec<u64>,
}

impl Node {
    /// Notes that a response has just advanced the commit index.
    pub(super) fn note_commit(&mut self, now_ns: u64) {
        let raft = &self.raw.raft;
        let slower = raft.prs().iter().filter(|(_, progress)| progress.matched < raft.raft_log.committed);
        self.last_commit.at_ns = now_ns;
        self.last_commit.slower.clear();
        self.last_commit.slower.extend(slower.map(|(id, _)| *id));
    }

    /// Says whether a message may wait for [`BATCH_DELAY`].
    pub(super) fn may_batch(&self, message: &Message) -> bool {
        message.msg_type == MessageType::MsgAppend
            && self.last_commit.slower.contains(&message.to)
            && self.now_ns() < self.last_commit.at_ns + BUSY_NS
            && self.may_serve().is_some()
            && self.raw.raft.prs().get(message.to).is_some_and(|it| it.state == ProgressState::Replicate)
            // The fastest disk differs from flush to flush.
            && !self.log().must_sync()
    }
}
