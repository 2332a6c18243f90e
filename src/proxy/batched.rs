//! Collects what an HTTP/2 connection writes during one poll, and writes it with one system call.
//!
//! hyper flushes after every call that it accepts and after every larger frame. So concurrent calls would each get a write of
//! their own, and a received message and its trailers two. In return, a response waits for the other calls of its
//! poll, even for one that has to create a file.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BytesMut};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::coop;

use crate::clock::Clock;
use crate::remoting::delivery::{DeliveryOrder, yield_to_consumer};

/// Most bytes that wait for the socket. An idle connection keeps no buffer.
const BATCH_BYTES_MAX: usize = 64 << 10;
/// Room for the trailers behind a message.
const SPARE_BYTES: usize = 64;

struct Socket<S> {
    stream: S,
    batch: BytesMut,
}

impl<S: AsyncWrite + Unpin> Socket<S> {
    fn poll_write_batch(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.batch.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, &self.batch))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                all if all == self.batch.len() => self.batch = BytesMut::new(),
                some => self.batch.advance(some),
            }
        }
        Pin::new(&mut self.stream).poll_flush(context)
    }
}

/// The stream that the connection gets. Only [`Batched`] flushes it; both belong to one task.
pub(super) struct BatchedStream<S>(Arc<Mutex<Socket<S>>>);

/// A connection whose writes reach the socket after each poll.
pub(super) struct Batched<S, F> {
    pub(super) inner: F,
    order: DeliveryOrder,
    /// Whether the last poll left its responses unwritten, so that a consumer could go first.
    has_yielded: bool,
    socket: Arc<Mutex<Socket<S>>>,
}

impl<S, F> Batched<S, F> {
    pub(super) fn new(stream: S, clock: Clock, connect: impl FnOnce(BatchedStream<S>) -> F) -> Self {
        let socket = Arc::new(Mutex::new(Socket { stream, batch: BytesMut::new() }));
        let inner = connect(BatchedStream(socket.clone()));
        Self { inner, order: DeliveryOrder::new(clock), has_yielded: false, socket }
    }
}

impl<S: AsyncWrite + Unpin, F> Batched<S, F> {
    /// Writes what the socket takes now, even if the calls have used up the task's budget: the connection may be closed before
    /// the next poll.
    fn poll_write(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let write = poll_fn(|context| self.socket.lock().poll_write_batch(context));
        pin!(coop::unconstrained(write)).poll(context)
    }

    /// Returns how the connection has ended, or `None` as soon as `closed` is complete.
    pub(super) async fn serve_until(&mut self, closed: impl Future<Output = ()>) -> Option<io::Result<()>>
    where
        Self: Future<Output = io::Result<()>> + Unpin,
    {
        tokio::select! {
            biased;
            () = closed => {}
            ended = &mut *self => return Some(ended),
        }
        // The last poll may have left its responses unwritten for a consumer's sake.
        let _ = poll_fn(|context| Poll::Ready(self.poll_write(context))).await;
        None
    }
}

impl<S, F, E> Future for Batched<S, F>
where
    S: AsyncWrite + Unpin,
    F: Future<Output = Result<(), E>> + Unpin,
    E: std::error::Error + Send + Sync + 'static,
{
    type Output = io::Result<()>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if std::mem::take(&mut this.has_yielded)
            && let Poll::Ready(Err(error)) = this.poll_write(context)
        {
            return Poll::Ready(Err(error));
        }
        let (ended, consumer_goes_first) = this.order.watch(|| Pin::new(&mut this.inner).poll(context));
        if consumer_goes_first && ended.is_pending() && pin!(yield_to_consumer()).poll(context).is_pending() {
            this.has_yielded = true;
            return Poll::Pending;
        }
        // A connection that ends in order has shut its stream down, which writes everything.
        if let Poll::Ready(Err(error)) = this.poll_write(context)
            && ended.is_pending()
        {
            return Poll::Ready(Err(error));
        }
        ended.map_err(io::Error::other)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for BatchedStream<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().stream).poll_read(context, into)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for BatchedStream<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut socket = self.0.lock();
        let offered: usize = pieces.iter().map(|piece| piece.len()).sum();
        if socket.batch.len() + offered > BATCH_BYTES_MAX {
            ready!(socket.poll_write_batch(context))?;
        }
        if offered > BATCH_BYTES_MAX {
            return Pin::new(&mut socket.stream).poll_write_vectored(context, pieces);
        }
        if socket.batch.is_empty() {
            socket.batch = BytesMut::with_capacity(offered + SPARE_BYTES);
        }
        for piece in pieces {
            socket.batch.extend_from_slice(piece);
        }
        Poll::Ready(Ok(offered))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut socket = self.0.lock();
        ready!(socket.poll_write_batch(context))?;
        Pin::new(&mut socket.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures_util::FutureExt as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;
    use crate::remoting::delivery::note_woken_consumer;

    #[tokio::test]
    async fn flushed_pieces_leave_together_after_the_poll() {
        let (server, client) = duplex(1_024);
        let client = Mutex::new(client);
        let arrived = &|| {
            let mut bytes = Vec::new();
            let _ = client.lock().read_buf(&mut bytes).now_or_never();
            bytes
        };
        let mut connection = Batched::new(server, Clock::new(), |mut stream| {
            Box::pin(async move {
                for piece in ["message", " and ", "trailers"] {
                    stream.write_all(piece.as_bytes()).await?;
                    stream.flush().await?;
                    assert_eq!(arrived(), b"");
                }
                pending::<io::Result<()>>().await
            })
        });
        assert!((&mut connection).now_or_never().is_none());
        assert_eq!(arrived(), b"message and trailers");
        assert_eq!(connection.socket.lock().batch.capacity(), 0);
    }

    /// The last batch is written whether the connection shuts down or stays idle. The paused clock ends a stall at once.
    #[tokio::test(start_paused = true)]
    async fn a_slow_client_gets_every_byte_in_order() {
        let sizes = [1, 40_000, 40_000, BATCH_BYTES_MAX, 9, 3 * BATCH_BYTES_MAX, 30_000];
        for shuts_down in [false, true] {
            let pieces: Vec<_> = (0_u8..).zip(sizes).map(|(byte, size)| vec![byte; size]).collect();
            let (expected, (server, mut client)) = (pieces.concat(), duplex(1_000));
            tokio::spawn(Batched::new(server, Clock::new(), |mut stream| {
                Box::pin(async move {
                    for piece in pieces {
                        stream.write_all(&piece).await?;
                        assert!(stream.0.lock().batch.len() <= BATCH_BYTES_MAX);
                    }
                    if shuts_down { stream.shutdown().await } else { pending().await }
                })
            }));
            let mut read = vec![0; expected.len()];
            let limit = std::time::Duration::from_secs(1);
            tokio::time::timeout(limit, client.read_exact(&mut read)).await.unwrap().unwrap();
            assert!(read == expected);
        }
    }

    #[tokio::test]
    async fn responses_leave_although_their_poll_has_used_up_the_budget() {
        let (server, mut client) = duplex(1_024);
        let connection = Batched::new(server, Clock::new(), |mut stream| {
            Box::pin(async move {
                stream.write_all(b"response").await?;
                while coop::has_budget_remaining() {
                    coop::consume_budget().await;
                }
                pending::<io::Result<()>>().await
            })
        });
        assert!(connection.now_or_never().is_none());
        let mut read = String::new();
        client.read_to_string(&mut read).await.unwrap();
        assert_eq!(read, "response");
    }

    /// The connection wakes a consumer in every poll, and after a pause each time.
    #[tokio::test(start_paused = true)]
    async fn a_response_waits_for_a_consumer_only_until_the_next_poll() {
        let (server, mut client) = duplex(1_024);
        let mut responses = ["first", "second", "third"].into_iter();
        let mut connection = Batched::new(server, Clock::new(), |mut stream| {
            poll_fn(move |context| {
                note_woken_consumer();
                let response = responses.next().unwrap().as_bytes();
                assert!(Pin::new(&mut stream).poll_write(context, response).is_ready());
                Poll::<io::Result<()>>::Pending
            })
        });
        for expected in ["", "first", "second"] {
            assert!((&mut connection).now_or_never().is_none());
            let mut arrived = Vec::new();
            let _ = client.read_buf(&mut arrived).now_or_never();
            assert_eq!(arrived, expected.as_bytes());
            tokio::time::advance(std::time::Duration::from_millis(1)).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_closing_connection_writes_the_response_that_waited_for_a_consumer() {
        let (server, mut client) = duplex(1_024);
        let mut connection = Batched::new(server, Clock::new(), |mut stream| {
            Box::pin(async move {
                note_woken_consumer();
                stream.write_all(b"response").await?;
                pending::<io::Result<()>>().await
            })
        });
        assert!((&mut connection).now_or_never().is_none());
        assert!(client.read_u8().now_or_never().is_none());
        assert!(connection.serve_until(async {}).await.is_none());
        drop(connection);
        let mut read = String::new();
        client.read_to_string(&mut read).await.unwrap();
        assert_eq!(read, "response");
    }

    #[tokio::test]
    async fn a_failed_write_ends_the_connection() {
        let (server, _) = duplex(1);
        let connection = Batched::new(server, Clock::new(), |mut stream| {
            Box::pin(async move {
                stream.write_all(b"response").await?;
                pending::<io::Result<()>>().await
            })
        });
        assert_eq!(connection.now_or_never().unwrap().unwrap_err().kind(), io::ErrorKind::BrokenPipe);
    }
}
