//! The protocol between `rmq-lite run` and the test libraries in its command.
//!
//! [`VARIABLE`] holds `HOST:PORT/TOKEN`. A library opens a TCP connection, sends one line of JSON such as
//! `{"token":"…","request":"join"}`, and reads one line back. If the response has a `server`, the library has leased that
//! server until it closes its side of the connection, which the system does for a process that dies. `run` closes its own
//! side once the server is free or stopped.

use std::io;
use std::path::PathBuf;

use anyhow::{Context as _, bail};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use crate::server::Endpoints;
use crate::web::api::FaultRequest;

/// Only `run` sets this environment variable, so an address from `rmq-lite env` never leads to a reset.
pub(crate) const VARIABLE: &str = "RMQ_LITE_RUN";

#[derive(Serialize, Deserialize)]
pub(crate) struct Envelope {
    pub(crate) token: String,
    #[serde(flatten)]
    pub(crate) request: Request,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "request", rename_all = "snake_case")]
pub(crate) enum Request {
    /// Leases `run`'s own server, or a copy if another worker has that one.
    Join,
    /// Leases a copy, if `run` has a seed, faults, chaos, access control, a recording or a directory for evidence.
    Separate,
    /// Reports a failed test on the server with this HTTP API. The response comes once the evidence is written.
    Failed { test: String, web: String },
    /// Asks for the seed, the faults and the users, for a server in the test's own process.
    StartState,
    /// Reports a failed test on such a server, and asks for a directory for its evidence.
    FailedInProcess {
        test: String,
        /// The latest events of `--chaos` on that server.
        #[serde(default)]
        injected: Vec<String>,
    },
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Response {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
    /// The leased server. Without one, the library starts a server itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) server: Option<Endpoints>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) seed: Option<PathBuf>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) faults: Vec<FaultRequest>,
    /// The seed of `--chaos`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) chaos: Option<u64>,
    /// The variables of `--user` and `--acl`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) variables: Vec<(String, String)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) directory: Option<PathBuf>,
}

/// Sends a request that needs no lease to the `run` around this process. Without one, the response is empty.
pub(super) async fn ask_run(request: Request) -> anyhow::Result<Response> {
    let variable = std::env::var(VARIABLE).unwrap_or_default();
    let Some((address, token)) = variable.split_once('/') else { return Ok(Response::default()) };
    let mut stream = TcpStream::connect(address).await.with_context(|| {
        format!("cannot reach `rmq-lite run` at {address}; unset {VARIABLE} if it has exited")
    })?;
    write_line(&mut stream, &Envelope { token: token.to_owned(), request }).await?;
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).await?;
    let response: Response = serde_json::from_str(&line).context("`rmq-lite run` sent no response")?;
    if let Some(error) = &response.error {
        bail!("rmq-lite run: {error}");
    }
    Ok(response)
}

/// Writes a request or a response.
pub(crate) async fn write_line(stream: &mut TcpStream, message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    stream.write_all(&line).await
}
