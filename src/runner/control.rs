//! The loopback port on which `run` answers test libraries; [`crate::testing::protocol`] describes the requests.
//!
//! The port is separate from the HTTP API and needs a random token that only the command's environment has. So no other
//! user or web page can make `run` start a server or write a file.

use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

use super::failures::Failures;
use super::pool::{Lease, Pool};
use crate::testing::protocol::{Envelope, Request, Response, write_line};

/// Longest request, with its line feed.
const REQUEST_BYTES_MAX: u64 = 64 << 10;
/// Time in which a new connection must send its request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause after a failed `accept`, which mostly means that the process is out of descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

pub(crate) struct Control<'a> {
    listener: TcpListener,
    address: SocketAddr,
    token: String,
    pool: &'a Pool<'a>,
    failures: &'a Failures<'a>,
}

impl<'a> Control<'a> {
    pub(crate) async fn bind(pool: &'a Pool<'a>, failures: &'a Failures<'a>) -> anyhow::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
        let listener = listener.context("cannot listen on 127.0.0.1 for test libraries")?;
        Ok(Self { address: listener.local_addr()?, listener, token: random_token()?, pool, failures })
    }

    /// Returns the value of [`crate::testing::protocol::VARIABLE`].
    pub(crate) fn address(&self) -> String {
        format!("{}/{}", self.address, self.token)
    }

    /// Answers requests until `over` is cancelled, and then ends every lease.
    pub(crate) async fn serve(&self, over: &CancellationToken) {
        let mut connections = FuturesUnordered::new();
        loop {
            tokio::select! {
                // A worker that has exited frees its server before the next worker asks for one.
                biased;
                Some(()) = connections.next() => {}
                () = over.cancelled() => break,
                accepted = self.listener.accept() => match accepted {
                    Ok((stream, _)) => connections.push(self.converse(stream, over)),
                    Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
                },
            }
        }
        while connections.next().await.is_some() {}
    }

    /// Answers the one request of a connection. A lease lasts until the worker closes its side.
    async fn converse(&self, mut stream: TcpStream, over: &CancellationToken) {
        let Some(request) = over.run_until_cancelled(self.read_request(&mut stream)).await else { return };
        let answered = match request {
            Ok(request) => Box::pin(self.answer(request)).await,
            Err(cause) => Err(cause),
        };
        let (response, lease) = answered.unwrap_or_else(|cause| {
            (Response { error: Some(format!("{cause:#}")), ..Response::default() }, None)
        });
        let written = over.run_until_cancelled(write_line(&mut stream, &response)).await;
        let Some(lease) = lease else { return };
        if matches!(written, Some(Ok(()))) {
            over.run_until_cancelled(tokio::io::copy(&mut stream, &mut tokio::io::sink())).await;
        }
        // The connection closes after this, which tells the worker that its server is free or stopped.
        self.pool.release(lease).await;
    }

    async fn read_request(&self, stream: &mut TcpStream) -> anyhow::Result<Request> {
        let (mut reader, mut line) = (BufReader::new(stream.take(REQUEST_BYTES_MAX)), Vec::new());
        let read = tokio::time::timeout(REQUEST_TIMEOUT, reader.read_until(b'\n', &mut line)).await;
        read.with_context(|| format!("no request was received within {} s", REQUEST_TIMEOUT.as_secs()))??;
        ensure!(line.ends_with(b"\n"), "a request must be one line of at most {REQUEST_BYTES_MAX} bytes");
        let envelope: Envelope = serde_json::from_slice(&line).map_err(|_| {
            anyhow!("cannot parse the request; use a test library from the same rmq-lite release")
        })?;
        ensure!(envelope.token == self.token, "the token belongs to another run");
        Ok(envelope.request)
    }

    async fn answer(&self, request: Request) -> anyhow::Result<(Response, Option<Lease<'a>>)> {
        let mut response = Response::default();
        let mut lease = None;
        match request {
            Request::Join => lease = self.pool.join().await?,
            Request::Separate => lease = self.pool.separate().await?,
            Request::Failed { test, web } => {
                if let Some(broker) = self.pool.broker_at(&web) {
                    self.failures.record(&test, broker).await;
                }
            }
            Request::StartState => response = self.pool.start_state(),
            Request::FailedInProcess { test, injected } => {
                response.directory = self.failures.reserve(&test, injected);
            }
        }
        response.server = lease.as_ref().map(|lease| self.pool.endpoints(lease));
        Ok((response, lease))
    }
}

fn random_token() -> anyhow::Result<String> {
    let mut bytes = [0; 16];
    let filled = rmq_lite_tls::provider().secure_random.fill(&mut bytes);
    filled.map_err(|_| anyhow!("cannot get random numbers from the operating system"))?;
    Ok(bytes.iter().fold(String::new(), |mut token, byte| {
        let _ = write!(token, "{byte:02x}");
        token
    }))
}
