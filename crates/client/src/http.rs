//! A small client of the HTTP API, for the command line, the lessons and tests: one connection per request, JSON both ways.
//!
//! `web` is a server's URL, such as `http://127.0.0.1:8082`. The token is read from `RMQ_LITE_WEB_TOKEN`.

use std::io;
use std::ops::ControlFlow;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use rmq_lite_system::lifecycle::Lifecycle;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;

/// Limit of one request. A long clock advance responds only after everything due has happened.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Largest response that is read at once.
const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The server rejected the request with a problem; `code` is empty if the problem has none.
    #[error("{detail}")]
    Rejected { status: StatusCode, code: String, detail: String },
    #[error("cannot connect to the console at {web}")]
    Connect { web: String, source: io::Error },
    #[error("{web} did not respond within {} s", TIMEOUT.as_secs())]
    Timeout { web: String },
    /// The response is not JSON, or not of the expected type.
    #[error("{web} sent an unexpected response")]
    Decode { web: String, source: serde_json::Error },
    /// The connection ended in the middle of a stream.
    #[error("the server has stopped or closed the connection")]
    Closed,
    #[error(transparent)]
    Transport(Box<dyn std::error::Error + Send + Sync>),
}

/// Sends a GET request and decodes the response.
pub async fn get<T: DeserializeOwned>(web: &str, path: &str) -> Result<T, Error> {
    exchange(web, Method::GET, path, Vec::new()).await
}

/// Sends `body` as JSON in a POST request and decodes the response.
pub async fn post<T: DeserializeOwned>(web: &str, path: &str, body: &impl Serialize) -> Result<T, Error> {
    exchange(web, Method::POST, path, serde_json::to_vec(body).map_err(transport)?).await
}

/// Reads a streaming response until it ends or `each` breaks. Skips empty lines.
pub async fn lines<E: From<Error>>(
    web: &str,
    path: &str,
    mut each: impl FnMut(&str) -> Result<ControlFlow<()>, E>,
) -> Result<(), E> {
    let (_connection, mut body) = send(web, Method::GET, path, Vec::new()).await?;
    let mut line = Vec::new();
    while let Some(frame) = body.frame().await {
        let data = frame.map_err(|_| Error::Closed)?.into_data().unwrap_or_default();
        for piece in data.split_inclusive(|byte| *byte == b'\n') {
            line.extend_from_slice(piece);
            if !piece.ends_with(b"\n") {
                continue;
            }
            let text = std::str::from_utf8(&line).map_err(transport)?.trim_end();
            if !text.is_empty() && each(text)?.is_break() {
                return Ok(());
            }
            line.clear();
        }
    }
    Ok(())
}

async fn exchange<T: DeserializeOwned>(
    web: &str,
    method: Method,
    path: &str,
    body: Vec<u8>,
) -> Result<T, Error> {
    let exchange = async {
        let (_connection, body) = send(web, method, path, body).await?;
        decode(web, body).await
    };
    tokio::time::timeout(TIMEOUT, exchange).await.map_err(|_| Error::Timeout { web: web.to_owned() })?
}

/// Returns the body of a successful response. Dropping the lifecycle closes the connection.
async fn send(web: &str, method: Method, path: &str, body: Vec<u8>) -> Result<(Lifecycle, Incoming), Error> {
    let address = web.strip_prefix("http://").unwrap_or(web).trim_end_matches('/');
    let stream =
        TcpStream::connect(address).await.map_err(|source| Error::Connect { web: web.to_owned(), source })?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(transport)?;
    let life = Lifecycle::new();
    life.spawn_until_cancelled("http", async move {
        // The request fails with the same error.
        let _ = connection.await;
    });
    let request = Request::builder().method(method).uri(path).header(HOST, address);
    let mut request = request.header(CONTENT_TYPE, "application/json");
    if let Ok(token) = std::env::var("RMQ_LITE_WEB_TOKEN") {
        request = request.header(AUTHORIZATION, format!("Bearer {token}"));
    }
    let request = request.body(Full::new(Bytes::from(body))).map_err(transport)?;
    let response = sender.send_request(request).await.map_err(transport)?;
    if !response.status().is_success() {
        return Err(rejection(web, response).await);
    }
    Ok((life, response.into_body()))
}

async fn rejection(web: &str, response: Response<Incoming>) -> Error {
    #[derive(Deserialize)]
    struct Problem {
        #[serde(default)]
        code: String,
        detail: String,
    }
    let status = response.status();
    let Problem { code, detail } = decode(web, response.into_body()).await.unwrap_or_else(|_| Problem {
        code: String::new(),
        detail: format!(
            "{web} responded with {status} and no JSON body; check that it is the URL of the console"
        ),
    });
    Error::Rejected { status, code, detail }
}

async fn decode<T: DeserializeOwned>(web: &str, body: Incoming) -> Result<T, Error> {
    let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await.map_err(Error::Transport)?;
    serde_json::from_slice(&body.to_bytes()).map_err(|source| Error::Decode { web: web.to_owned(), source })
}

fn transport(cause: impl std::error::Error + Send + Sync + 'static) -> Error {
    Error::Transport(Box::new(cause))
}
