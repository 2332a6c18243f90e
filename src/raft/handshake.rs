//! What comes before a link's first frame when access control or TLS is on: the TLS handshake, in which both certificates are
//! verified, and then a challenge and response by which both members prove that they know a shared secret.
//!
//! | from | content |
//! |---|---|
//! | both | [`AUTHENTICATING`], and a [`Challenge`] |
//! | the dialing member | its proof: an HMAC of both challenges, its role, and the TLS session |
//! | the other member | its own proof if that one is right, or else an empty one |
//!
//! Each message after the first eight bytes is a length (four bytes, big-endian) and its content. The secret is never sent, and an
//! unauthenticated peer gets nothing derived from it. Without TLS, the frames that follow are neither encrypted nor signed.

use std::io;
use std::sync::Arc;

use prost::Message as _;
use rmq_lite_acl::{Acl, Secret};
use rmq_lite_protocol::signature::Key;
use rmq_lite_text::{CodedText, coded};
use rmq_lite_tls::ServerTls;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};

use super::frame::{AUTHENTICATING, HELLO_BYTES_MAX, Hello, PREFACE, TLS_HANDSHAKE};
use super::link::{self, Connection, Stream};

/// How a member protects its links.
pub(crate) struct Security {
    pub(crate) acl: Arc<Acl>,
    /// Returns the secret shared with the member that has this ID, if access control is switched on and there is one.
    pub(crate) secret_for: Box<dyn Fn(u64) -> Option<Secret> + Send + Sync>,
    pub(crate) tls: Option<Arc<ServerTls>>,
}

/// Who a member is, and its random number for one connection.
#[derive(Clone, PartialEq, prost::Message)]
struct Challenge {
    #[prost(message, required, tag = "1")]
    hello: Hello,
    /// `dLegerSelfId`.
    #[prost(string, tag = "2")]
    name: String,
    #[prost(string, tag = "3")]
    nonce: String,
}

/// Why a connection is not used.
pub(super) enum Failure {
    /// It ended, which is not worth a report.
    Closed,
    Rejected(CodedText),
}

impl From<CodedText> for Failure {
    fn from(why: CodedText) -> Self {
        Self::Rejected(why)
    }
}

impl From<io::Error> for Failure {
    fn from(cause: io::Error) -> Self {
        rmq_lite_tls::explain(&cause).map_or(Self::Closed, |cause| tls_failed(&cause).into())
    }
}

impl Security {
    /// Fails if the member with this ID may not take part without a proof.
    pub(super) fn check_unproved(&self, id: u64) -> Result<(), CodedText> {
        match (self.secret_for)(id) {
            Some(_) => Err(not_authenticating()),
            None if self.acl.is_enforcing() => Err(no_secret()),
            None => Ok(()),
        }
    }

    /// Secures a connection that this member has `dialed`, or accepted.
    pub(super) async fn open(
        &self,
        stream: Box<dyn Stream>,
        (hello, name): (Hello, String),
        dialed: Option<u64>,
    ) -> Result<Connection, Failure> {
        let (mut stream, session) = match &self.tls {
            Some(tls) => encrypt(tls, stream, dialed.is_some()).await?,
            None => (stream, [0; 32]),
        };
        if !self.acl.settings().authenticates || dialed.is_some_and(|id| (self.secret_for)(id).is_none()) {
            return Ok(Connection::plain(stream));
        }
        if dialed.is_none() && !is_authenticating(&mut stream).await? {
            return Ok(Connection { has_preface: true, ..Connection::plain(stream) });
        }
        let challenge = Challenge { hello, name, nonce: rmq_lite_tls::random_token() };
        let own = framed(&challenge.encode_to_vec());
        send(&mut stream, &[&AUTHENTICATING[..], &own].concat()).await?;
        if dialed.is_some() && !is_authenticating(&mut stream).await? {
            return Err(not_authenticating().into());
        }
        let received = receive(&mut stream).await?;
        let other = Challenge::decode(&*received).map_err(|_| malformed())?.hello;
        link::check(&challenge.hello, &other, dialed)?;

        let secret = (self.secret_for)(other.id).ok_or_else(no_secret)?;
        // A key of its own, so that a proof is never a valid signature of a request.
        let key = Key::new(&Secret::new(format!("rmq-lite raft link\0{}", secret.expose())));
        let challenges = if dialed.is_some() { [own, framed(&received)] } else { [framed(&received), own] };
        let signed = [&challenges.concat()[..], &session].concat();
        let proof = |role| Secret::new(key.sign(std::iter::once(("role", role)), &signed));
        let (dialing, accepting) = (proof("dialing"), proof("accepting"));
        if dialed.is_some() {
            send(&mut stream, &framed(dialing.expose().as_bytes())).await?;
        }
        let expected = if dialed.is_some() { &accepting } else { &dialing };
        let is_proved = expected.matches(&String::from_utf8_lossy(&receive(&mut stream).await?));
        if dialed.is_none() {
            send(&mut stream, &framed(if is_proved { accepting.expose().as_bytes() } else { &[] })).await?;
        }
        if !is_proved {
            return Err(wrong_secret().into());
        }
        Ok(Connection { proved: Some(other.id), ..Connection::plain(stream) })
    }
}

/// Returns the encrypted stream, and a value that only its two ends know.
async fn encrypt(
    tls: &ServerTls,
    stream: Box<dyn Stream>,
    is_dialed: bool,
) -> Result<(Box<dyn Stream>, [u8; 32]), Failure> {
    let mut stream = BufReader::with_capacity(1, stream);
    if !is_dialed && *stream.fill_buf().await?.first().ok_or(Failure::Closed)? != TLS_HANDSHAKE {
        return Err(Failure::Rejected(coded!(
            "raft-peer-without-tls",
            "it does not use TLS, but this member does; give all members the same `--tls` mode and certificates"
        )));
    }
    let stream =
        if is_dialed { tls.connect_peer(stream, true).await } else { tls.accept_peer(stream, true).await };
    let stream = stream.map_err(|cause| {
        use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, TimedOut, UnexpectedEof};
        match cause.kind() {
            BrokenPipe | ConnectionAborted | ConnectionReset | TimedOut | UnexpectedEof => Failure::Closed,
            _ => tls_failed(&cause.to_string()).into(),
        }
    })?;
    let session = rmq_lite_tls::channel_binding(&stream)?;
    Ok((Box::new(stream), session))
}

/// Reads the first eight bytes, and says whether a challenge follows them rather than frames.
async fn is_authenticating(stream: &mut Box<dyn Stream>) -> Result<bool, Failure> {
    let mut first = [0; 8];
    stream.read_exact(&mut first).await?;
    match &first {
        AUTHENTICATING => Ok(true),
        PREFACE => Ok(false),
        _ => Err(link::stranger(first).into()),
    }
}

fn framed(content: &[u8]) -> Vec<u8> {
    [&(content.len() as u32).to_be_bytes()[..], content].concat()
}

async fn send(stream: &mut Box<dyn Stream>, bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}

async fn receive(stream: &mut Box<dyn Stream>) -> Result<Vec<u8>, Failure> {
    let length = stream.read_u32().await? as usize;
    if length > HELLO_BYTES_MAX {
        return Err(malformed().into());
    }
    let mut content = vec![0; length];
    stream.read_exact(&mut content).await?;
    Ok(content)
}

fn malformed() -> CodedText {
    coded!("raft-frame-unreadable", "it sent a malformed frame")
}

fn tls_failed(cause: &str) -> CodedText {
    coded!("raft-peer-tls-failed", "the TLS handshake failed: {cause}", cause)
}

fn not_authenticating() -> CodedText {
    coded!(
        "raft-peer-unauthenticated",
        "it does not authenticate, but this member has access control; turn that on for all members, with the same \
         innerClientAuthenticationCredentials or `--user`"
    )
}

fn no_secret() -> CodedText {
    coded!(
        "raft-secret-missing",
        "this member has access control, but no Super user in its configuration whose secret could authenticate peers; \
         give all members the same innerClientAuthenticationCredentials or `--user`"
    )
}

fn wrong_secret() -> CodedText {
    coded!(
        "raft-peer-secret-differs",
        "its secret differs from this member's; give all members the same innerClientAuthenticationCredentials, or else \
         the same first Super user"
    )
}
