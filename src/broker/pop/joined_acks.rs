//! Joins the acknowledgements of one pop that a connection reads together, so that they share one record of the revive log.
//!
//! A connection runs the handlers of all frames that it has read before it polls their futures. Each handler adds its offset to
//! a [`Batch`], and the first future stores it. So no response is delayed, and none is sent before its record is in the log.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use smallvec::SmallVec;

use super::ack::ack_for_client;
use super::order::GroupQueue;
use super::receipt::ReceiptHandle;
use crate::broker::Broker;
use crate::remoting::{Call, Outcome, Peer, Refusal};
use crate::wire::command::Reply;
use crate::wire::header::pop::AckMessageRequestHeader;

/// Batches that can still be joined, of all connections together.
const OPEN_MAX: usize = 16;
/// Offsets of one batch; no pop has more.
const OFFSETS_MAX: usize = 64;

/// The latest batches, the newest last. Its lock comes before that of a batch.
#[derive(Default)]
pub(super) struct JoinedAcks(Mutex<VecDeque<(u64, Weak<Batch>)>>);

/// Acknowledgements of one connection with one receipt. Only that connection's task locks `state`.
struct Batch {
    first: AckMessageRequestHeader,
    receipt: ReceiptHandle,
    peer: Arc<Peer>,
    state: Mutex<State>,
}

enum State {
    Open(SmallVec<[i64; 8]>),
    Stored(Result<(), Refusal>),
}

impl Batch {
    /// Adds an acknowledgement if it belongs to this batch and there is room.
    fn add(&self, header: &AckMessageRequestHeader, receipt: &ReceiptHandle) -> bool {
        let first = &self.first;
        if (self.receipt, first.queue_id, &first.topic, &first.consumer_group)
            != (*receipt, header.queue_id, &header.topic, &header.consumer_group)
        {
            return false;
        }
        let State::Open(offsets) = &mut *self.state.lock() else { return false };
        let is_added = offsets.len() < OFFSETS_MAX && !offsets.contains(&header.offset);
        offsets.extend(is_added.then_some(header.offset));
        is_added
    }

    /// Stores the batch, unless that was done.
    fn store(&self, broker: &Broker) -> Result<(), Refusal> {
        let mut state = self.state.lock();
        let offsets = match &*state {
            State::Open(offsets) => offsets,
            State::Stored(result) => return result.clone(),
        };
        let first = &self.first;
        let queue =
            GroupQueue { topic: &first.topic, group: &first.consumer_group, queue_id: first.queue_id };
        let result = ack_for_client(broker, queue, &self.receipt, offsets, self.peer.address());
        *state = State::Stored(result.clone());
        result
    }
}

impl JoinedAcks {
    /// Acknowledges a message whose position was checked.
    pub(super) fn ack(
        &self,
        broker: &Arc<Broker>,
        call: Call<AckMessageRequestHeader>,
        receipt: ReceiptHandle,
    ) -> Outcome {
        let (mut open, id) = (self.0.lock(), call.peer.id());
        let mut own =
            open.iter().rev().filter(|(peer, _)| *peer == id).filter_map(|(_, batch)| batch.upgrade());
        let batch = own.find(|batch| batch.add(&call.header, &receipt)).unwrap_or_else(|| {
            let state = Mutex::new(State::Open(SmallVec::from_slice(&[call.header.offset])));
            let batch = Arc::new(Batch { first: call.header, receipt, peer: call.peer, state });
            if open.len() == OPEN_MAX {
                open.pop_front();
            }
            open.push_back((id, Arc::downgrade(&batch)));
            batch
        });
        let broker = broker.clone();
        Outcome::later(async move { batch.store(&broker).map(|()| Reply::success()) })
    }

    /// Stores a connection's open batches, before a request that depends on them.
    pub(super) fn store_open(&self, broker: &Broker, peer: &Peer) {
        let open = self.0.lock();
        let own: Vec<_> =
            open.iter().filter(|(id, _)| *id == peer.id()).filter_map(|(_, it)| it.upgrade()).collect();
        drop(open);
        for batch in own {
            // Its own requests report a failure.
            let _ = batch.store(broker);
        }
    }
}
