//! Counts what calls keep that have not arrived whole, in the budget that connections of the remoting protocol have, too.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use futures_util::task::AtomicWaker;
use hyper::body::{Body, Frame, SizeHint};
use tonic::Status;

use crate::remoting::budget::{FrameBudget, Holder, Share};

/// Bytes before each message: whether it is compressed, and its length.
pub(super) const PREFIX_BYTES: usize = 5;

/// The body of a call, which ends with an error if the budget is used up and its message has been incomplete longest.
pub(super) struct Counted<B> {
    body: B,
    remote: SocketAddr,
    message: Message,
    /// All bytes so far, if whole messages count, too.
    total: Option<usize>,
    share: Share,
    task: Arc<Task>,
}

/// The task that reads a body.
#[derive(Default)]
struct Task(AtomicWaker);

impl Holder for Task {
    fn close(&self) {
        // It finds its share gone.
        self.0.wake();
    }
}

/// The message that arrives.
#[derive(Default)]
struct Message {
    prefix: [u8; PREFIX_BYTES],
    /// Bytes of it that are there, its prefix included.
    arrived: usize,
}

impl Message {
    /// Takes more bytes of the body; says whether a message has become whole with them.
    fn take(&mut self, mut bytes: &[u8]) -> bool {
        let mut has_ended = false;
        while !bytes.is_empty() {
            let missing = if self.arrived < PREFIX_BYTES {
                PREFIX_BYTES - self.arrived
            } else {
                PREFIX_BYTES + (&self.prefix[1..]).get_u32() as usize - self.arrived
            };
            let (new, rest) = bytes.split_at(missing.min(bytes.len()));
            if let Some(prefix) = self.prefix.get_mut(self.arrived..self.arrived + new.len()) {
                prefix.copy_from_slice(new);
            }
            self.arrived += new.len();
            bytes = rest;
            if self.arrived >= PREFIX_BYTES
                && self.arrived == PREFIX_BYTES + (&self.prefix[1..]).get_u32() as usize
            {
                (self.arrived, has_ended) = (0, true);
            }
        }
        has_ended
    }
}

impl<B> Counted<B> {
    pub(super) fn new(body: B, remote: SocketAddr, budget: Arc<FrameBudget>) -> Self {
        let (message, task) = (Message::default(), Arc::default());
        Self { body, remote, message, total: None, share: Share::of(budget), task }
    }

    /// Counts a whole message, too, for a call that keeps it until the body ends.
    pub(super) fn count_until_dropped(&mut self) {
        self.total = Some(0);
    }
}

impl<B> Body for Counted<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Into<tonic::codegen::StdError>,
{
    type Data = Bytes;
    type Error = tonic::codegen::StdError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let this = self.get_mut();
        this.task.0.register(context.waker());
        let polled = Pin::new(&mut this.body).poll_frame(context);
        if let Poll::Ready(Some(Ok(frame))) = &polled
            && let Some(bytes) = frame.data_ref()
        {
            if let Some(total) = &mut this.total {
                *total += bytes.len();
            } else if this.message.take(bytes) {
                this.share.frame_done();
            }
        }
        if let Err(too_slow) = this.share.keep(this.total.unwrap_or(this.message.arrived), &this.task) {
            tracing::warn!(peer = %this.remote, "cancelled a gRPC call: {too_slow}");
            return Poll::Ready(Some(Err(Status::resource_exhausted(too_slow.to_string()).into())));
        }
        Poll::Ready(ready!(polled).map(|frame| frame.map_err(Into::into)))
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
    use std::future::poll_fn;

    use tokio::sync::mpsc;

    use super::*;

    /// A body whose pieces the test sends.
    struct Pieces(mpsc::UnboundedReceiver<Bytes>);

    impl Body for Pieces {
        type Data = Bytes;
        type Error = std::convert::Infallible;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            context: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
            self.0.poll_recv(context).map(|piece| piece.map(|piece| Ok(Frame::data(piece))))
        }
    }

    fn start(budget: &Arc<FrameBudget>) -> (mpsc::UnboundedSender<Bytes>, Counted<Pieces>) {
        let (sender, pieces) = mpsc::unbounded_channel();
        let remote = SocketAddr::from(([127, 0, 0, 1], 5));
        (sender, Counted::new(Pieces(pieces), remote, budget.clone()))
    }

    async fn next(body: &mut Counted<Pieces>) -> Result<Option<usize>, String> {
        let frame = poll_fn(|context| Pin::new(&mut *body).poll_frame(context)).await;
        let frame = frame.transpose().map_err(|problem| problem.to_string())?;
        Ok(frame.map(|frame| frame.into_data().unwrap().len()))
    }

    fn message(bytes: usize) -> Bytes {
        let mut message = vec![0; PREFIX_BYTES + bytes];
        message[1..PREFIX_BYTES].copy_from_slice(&(bytes as u32).to_be_bytes());
        message.into()
    }

    /// Ends of messages are found however their bytes come.
    #[test]
    fn messages_in_pieces() {
        let sizes = [0, 1, 300, 0, 70_000];
        let stream: Vec<u8> = sizes.iter().flat_map(|bytes| message(*bytes)).collect();
        for piece in [1, 4, 5, 6, 7, 1_000, stream.len()] {
            let (mut reader, mut unfinished) = (Message::default(), 0);
            for piece in stream.chunks(piece) {
                reader.take(piece);
                unfinished = unfinished.max(reader.arrived);
            }
            assert_eq!(reader.arrived, 0);
            assert!(unfinished < 70_005);
        }
    }

    /// Messages that do not end share a budget: beyond it the call that has taken longest fails, also while it waits.
    #[tokio::test]
    async fn the_slowest_is_given_up() {
        let budget = FrameBudget::new(1 << 20);
        let ((first, mut slow), (second, mut other)) = (start(&budget), start(&budget));
        let whole = message(600 << 10);
        let most = whole.len() - 1;
        first.send(whole.slice(..most)).unwrap();
        assert_eq!(next(&mut slow).await, Ok(Some(most)));
        assert_eq!(budget.kept(), most);
        let waiting = tokio::spawn(async move { next(&mut slow).await });
        second.send(whole.slice(..most)).unwrap();
        assert_eq!(next(&mut other).await, Ok(Some(most)));
        assert!(waiting.await.unwrap().unwrap_err().contains("this connection was the slowest"));
        second.send(whole.slice(most..)).unwrap();
        assert_eq!(next(&mut other).await, Ok(Some(1)));
        assert_eq!(budget.kept(), 0, "a whole message takes no room");
        drop(second);
        assert_eq!(next(&mut other).await, Ok(None));
    }
}
