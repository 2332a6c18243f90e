//! Counts what connections have to send that their clients do not take, in the budget of unfinished requests.
//!
//! A client that reads nothing, or a byte at a time, can have thousands of calls, and one answer may have several MiB. If all
//! connections keep too much together, the one ends that has taken nothing for longest.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use bytes::{Buf, Bytes};
use hyper::body::{Body, Frame, SizeHint};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::remoting::budget::{FrameBudget, Holder, Share};

/// What one connection has to send.
pub(super) struct Unsent {
    kept: Mutex<(usize, Share)>,
    connection: Arc<Connection>,
}

struct Connection {
    closing: CancellationToken,
    is_too_slow: AtomicBool,
}

impl Holder for Connection {
    fn close(&self) {
        self.is_too_slow.store(true, Ordering::Release);
        self.closing.cancel();
    }
}

impl Unsent {
    /// Cancels `closing` when the connection must end, because its client reads too slowly.
    pub(super) fn new(budget: Arc<FrameBudget>, closing: CancellationToken) -> Arc<Self> {
        let connection = Arc::new(Connection { closing, is_too_slow: AtomicBool::new(false) });
        Arc::new(Self { kept: Mutex::new((0, Share::of(budget))), connection })
    }

    /// Says whether the connection was closed because its client reads too slowly.
    pub(super) fn is_too_slow(&self) -> bool {
        self.connection.is_too_slow.load(Ordering::Acquire)
    }

    /// Counts a piece that is to be sent, or with `is_sent` one that is sent.
    fn count(&self, bytes: usize, is_sent: bool) {
        let mut kept = self.kept.lock();
        let (all, share) = &mut *kept;
        if is_sent {
            *all -= bytes;
            share.frame_done();
        } else {
            *all += bytes;
        }
        if share.keep(*all, &self.connection).is_err() {
            self.connection.close();
        }
    }
}

/// A piece of an answer. The connection drops it when it is written, or its call given up.
pub(super) struct Piece {
    bytes: Bytes,
    length: usize,
    unsent: Arc<Unsent>,
}

impl Buf for Piece {
    fn remaining(&self) -> usize {
        self.bytes.remaining()
    }

    fn chunk(&self) -> &[u8] {
        self.bytes.chunk()
    }

    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
    }
}

impl Drop for Piece {
    fn drop(&mut self) {
        self.unsent.count(self.length, true);
    }
}

/// The body of an answer.
pub(super) struct Answer<B> {
    body: B,
    unsent: Arc<Unsent>,
}

impl<B> Answer<B> {
    pub(super) fn new(body: B, unsent: Arc<Unsent>) -> Self {
        Self { body, unsent }
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for Answer<B> {
    type Data = Piece;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Piece>, B::Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        let counted = |bytes: Bytes| {
            let (length, unsent) = (bytes.len(), self.unsent.clone());
            unsent.count(length, false);
            Piece { bytes, length, unsent }
        };
        frame.map_ok(|frame| frame.map_data(counted))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::future::poll_fn;

    use super::*;

    /// A body of endless pieces of this length.
    struct Pieces(usize);

    impl Body for Pieces {
        type Data = Bytes;
        type Error = Infallible;

        fn poll_frame(
            self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
            Poll::Ready(Some(Ok(Frame::data(vec![0; self.0].into()))))
        }
    }

    /// Answers that nobody takes share a budget: beyond it the connection ends that has taken nothing for longest, and not one
    /// that reads.
    #[tokio::test]
    async fn the_slowest_reader_is_left() {
        let budget = FrameBudget::new(1 << 20);
        let closing = [CancellationToken::new(), CancellationToken::new()];
        let [slow, good] = closing.clone().map(|closing| Unsent::new(budget.clone(), closing));
        let piece = async |of: &Arc<Unsent>| {
            let mut answer = Answer::new(Pieces(300 << 10), of.clone());
            poll_fn(|context| Pin::new(&mut answer).poll_frame(context)).await.unwrap().unwrap()
        };
        let mut read = piece(&good).await;
        let unread = [piece(&slow).await, piece(&slow).await];
        assert_eq!(budget.kept(), 900 << 10);
        for _ in 0..10 {
            drop(read);
            read = piece(&good).await;
        }
        assert!(!slow.is_too_slow(), "there is room for all");
        let another = piece(&good).await;
        assert!(slow.is_too_slow() && !good.is_too_slow());
        assert_eq!(closing.map(|closing| closing.is_cancelled()), [true, false]);
        drop((unread, read, another));
        assert_eq!(budget.kept(), 0);
    }
}
