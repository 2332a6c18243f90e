//! TLS on a connection, driven by the connection's own reads and writes.
//!
//! An accepted connection whose first byte is a TLS handshake record speaks TLS from there on; all others stay plain, on the
//! same port, unless the listener's `ServerTls` enforces TLS. A listener without one has a self-signed certificate, as Apache's
//! test mode has, which is generated for the first such connection. Mirrors `TlsHelper`.

use std::io::{self, BufRead, Read, Write};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use memchr::memmem;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ClientConnection, Connection, ServerConfig, ServerConnection};
use tokio::net::TcpStream;

pub use super::foreign::go_away;

/// First byte of a TLS handshake record; as the first byte of a frame it would mean 350 MiB.
pub const HANDSHAKE: u8 = 0x16;
/// The remark with which a server that enforces TLS rejects a plaintext request.
pub const TLS_REQUIRED: &str = "this server accepts only TLS connections; turn on TLS in the client";
/// Bytes that may wait to be encrypted or sent; beyond that a write has to wait.
const BUFFER_BYTES_MAX: usize = 256 << 10;

/// The protocols that a gRPC client offers in the first bytes of its handshake (ALPN): a list of three bytes with `h2` alone.
/// Browsers and `curl` offer HTTP/1.1, too; clients of the remoting protocol offer nothing.
const ONLY_HTTP2: &[u8] = b"\x00\x03\x02h2";

/// Says whether the peer that begins a TLS handshake so speaks nothing but HTTP/2, as gRPC clients do. Without an answer to that
/// they give up before they have sent anything else.
pub fn wants_only_http2(hello: &[u8]) -> bool {
    memmem::find(hello, ONLY_HTTP2).is_some()
}

/// One end of a TLS session.
pub(super) struct Tls {
    session: Connection,
}

impl Tls {
    /// Begins a server's session with the bytes that have been read already.
    pub(super) fn accept(
        config: Arc<ServerConfig>,
        mut hello: &[u8],
        stream: &TcpStream,
    ) -> io::Result<Box<Self>> {
        let mut tls = Self::new(ServerConnection::new(config).map_err(io::Error::other)?.into());
        while !hello.is_empty() {
            // A closed session takes no more bytes.
            if tls.session.read_tls(&mut hello)? == 0 {
                break;
            }
            tls.process(stream)?;
        }
        Ok(tls)
    }

    /// Continues a client's session whose handshake is done.
    pub(super) fn connected(session: ClientConnection) -> Box<Self> {
        Self::new(session.into())
    }

    fn new(mut session: Connection) -> Box<Self> {
        session.set_buffer_limit(Some(BUFFER_BYTES_MAX));
        Box::new(Self { session })
    }

    /// Handles what has been read, and sends the response: the next step of the handshake, or the alert that ends it.
    fn process(&mut self, stream: &TcpStream) -> io::Result<()> {
        let processed = self.session.process_new_packets();
        let flushed = self.flush(stream);
        processed.map_err(|cause| io::Error::new(io::ErrorKind::InvalidData, cause))?;
        flushed
    }

    /// Appends what the peer has sent to `read`; returns 0 when the peer has closed.
    pub(super) fn poll_read(
        &mut self,
        stream: &TcpStream,
        context: &mut Context<'_>,
        read: &mut BytesMut,
    ) -> Poll<io::Result<usize>> {
        loop {
            let mut reader = self.session.reader();
            match reader.fill_buf() {
                Ok(plain) => {
                    let count = plain.len();
                    read.extend_from_slice(plain);
                    reader.consume(count);
                    return Poll::Ready(Ok(count));
                }
                Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => {}
                // The peer closed without a close_notify.
                Err(cause) if cause.kind() == io::ErrorKind::UnexpectedEof => return Poll::Ready(Ok(0)),
                Err(cause) => return Poll::Ready(Err(cause)),
            }
            ready!(stream.poll_read_ready(context))?;
            match self.session.read_tls(&mut Socket(stream)) {
                Ok(_) => {}
                Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => continue,
                Err(cause) => return Poll::Ready(Err(cause)),
            }
            self.process(stream)?;
        }
    }

    /// Takes some bytes to be sent; fails with "would block" when too many wait already.
    pub(super) fn try_write(&mut self, stream: &TcpStream, bytes: &[u8]) -> io::Result<usize> {
        self.flush(stream)?;
        let taken = self.session.writer().write(bytes)?;
        self.flush(stream)?;
        if taken == 0 { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(taken) }
    }

    /// Says whether something waits for the socket.
    pub(super) fn wants_write(&self) -> bool {
        self.session.wants_write()
    }

    /// Sends what waits, as far as the socket takes it.
    pub(super) fn flush(&mut self, stream: &TcpStream) -> io::Result<()> {
        while self.session.wants_write() {
            match self.session.write_tls(&mut Socket(stream)) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(_) => {}
                Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => return Ok(()),
                Err(cause) => return Err(cause),
            }
        }
        Ok(())
    }

    /// Sends a close_notify, so that the peer knows that nothing was cut off.
    pub(super) fn close(&mut self, stream: &TcpStream) -> io::Result<()> {
        self.session.send_close_notify();
        self.flush(stream)
    }
}

/// The socket as rustls wants it: it fails with "would block" instead of waiting.
struct Socket<'a>(&'a TcpStream);

impl Read for Socket<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(buffer)
    }
}

impl Write for Socket<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the configuration of listeners without a `ServerTls`.
pub fn config() -> io::Result<Arc<ServerConfig>> {
    static CONFIG: OnceLock<Arc<ServerConfig>> = OnceLock::new();
    if let Some(config) = CONFIG.get() {
        return Ok(config.clone());
    }
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).map_err(io::Error::other)?;
    let key = PrivatePkcs8KeyDer::from(own.signing_key.serialize_der());
    let config = ServerConfig::builder_with_provider(Arc::new(rmq_lite_tls::provider()))
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .with_no_client_auth()
        .with_single_cert(vec![own.cert.der().clone()], key.into())
        .map_err(io::Error::other)?;
    tracing::info!(target: "rmq_lite::remoting::tls", "a client requested TLS; generated a self-signed certificate");
    Ok(CONFIG.get_or_init(|| Arc::new(config)).clone())
}
