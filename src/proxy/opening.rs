//! The first bytes of a connection to a gRPC port: a load balancer's header, then the bytes that show what the client speaks.

use std::io::{self, IoSlice};
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use crate::remoting::forwarded::{self, Beginning};

/// Time in which a connection must say what it speaks, and finish its TLS handshake.
pub(crate) const OPENING_LIMIT: Duration = Duration::from_secs(10);
/// Room for the first bytes of a connection.
const FIRST_BYTES: usize = 4 << 10;

/// Reads the first bytes behind a load balancer's header, whose address of the client replaces `remote`; none when the
/// client has gone. A further header may be the client's own, so it counts only if the previous one names a proxy.
pub(crate) async fn first_bytes(
    stream: &mut TcpStream,
    remote: &mut SocketAddr,
    is_proxy: &(dyn Fn(IpAddr) -> bool + Sync),
) -> io::Result<BytesMut> {
    let (mut bytes, mut is_first) = (BytesMut::with_capacity(FIRST_BYTES), true);
    loop {
        match forwarded::beginning(&bytes) {
            Beginning::Header(length, source) => {
                bytes.advance(length);
                if std::mem::take(&mut is_first) || is_proxy(remote.ip()) {
                    *remote = source.unwrap_or(*remote);
                }
                // The client's own first bytes may have come with it.
                continue;
            }
            Beginning::Broken => return Err(io::Error::other("malformed PROXY protocol header")),
            Beginning::Plain if !bytes.is_empty() => return Ok(bytes),
            Beginning::Incomplete | Beginning::Plain => {}
        }
        if stream.read_buf(&mut bytes).await? == 0 {
            return Ok(BytesMut::new());
        }
    }
}

/// A connection whose first bytes were read to see what it speaks.
pub(crate) struct Begun {
    pub(crate) first: BytesMut,
    pub(crate) stream: TcpStream,
}

impl AsyncRead for Begun {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.first.is_empty() {
            return Pin::new(&mut self.stream).poll_read(context, into);
        }
        let length = self.first.len().min(into.remaining());
        into.put_slice(&self.first.split_to(length));
        if self.first.is_empty() {
            // Gives the memory back.
            self.first = BytesMut::new();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Begun {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
