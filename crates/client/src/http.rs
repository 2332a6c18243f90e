//! A small client of the HTTP API, for the command line, the lessons and tests: one connection per request, JSON both ways.
//!
//! `web` is a server's URL, such as `http://127.0.0.1:8082`. Credentials and TLS settings are those of its [`Access`];
//! the token is read from `RMQ_LITE_WEB_TOKEN`.

use std::io;
use std::ops::ControlFlow;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use rmq_lite_protocol::signature::Credentials;
use rmq_lite_system::lifecycle::Lifecycle;
use rmq_lite_tls::{ClientSettings, ClientTls, Protocol};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use crate::access::{self, Access, Origin};

/// Limit of one request. A long clock advance responds only after everything due has happened.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Largest response that is read at once.
const RESPONSE_BYTES_MAX: usize = 16 << 20;
/// The code of the problem with which a server asks for credentials.
const SIGN_IN_REQUIRED: &str = "sign-in-required";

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

enum Call {
    Get,
    Probe,
    Post(Vec<u8>),
    PostWith(Vec<u8>, Box<Access>),
}

/// A connection with or without TLS.
trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// Sends a GET request and decodes the response.
pub async fn get<T: DeserializeOwned>(web: &str, path: &str) -> Result<T, Error> {
    exchange(web, path, Call::Get).await
}

/// Like [`get`], without credentials or token, for an address that may not be a console's.
pub async fn probe<T: DeserializeOwned>(web: &str, path: &str) -> Result<T, Error> {
    exchange(web, path, Call::Probe).await
}

/// Sends `body` as JSON in a POST request and decodes the response.
pub async fn post<T: DeserializeOwned>(web: &str, path: &str, body: &impl Serialize) -> Result<T, Error> {
    exchange(web, path, Call::Post(serde_json::to_vec(body).map_err(transport)?)).await
}

/// Like [`post`], with other credentials and TLS settings than those of this process.
pub async fn post_with<T: DeserializeOwned>(
    access: Access,
    web: &str,
    path: &str,
    body: &impl Serialize,
) -> Result<T, Error> {
    exchange(web, path, Call::PostWith(serde_json::to_vec(body).map_err(transport)?, Box::new(access))).await
}

/// Reads a streaming response until it ends or `each` breaks. Skips empty lines.
pub async fn lines<E: From<Error>>(
    web: &str,
    path: &str,
    mut each: impl FnMut(&str) -> Result<ControlFlow<()>, E>,
) -> Result<(), E> {
    let (_connection, mut body) = send(web, path, Call::Get).await?;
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

async fn exchange<T: DeserializeOwned>(web: &str, path: &str, call: Call) -> Result<T, Error> {
    let exchange = async {
        let (_connection, body) = send(web, path, call).await?;
        decode(web, body).await
    };
    tokio::time::timeout(TIMEOUT, exchange).await.map_err(|_| Error::Timeout { web: web.to_owned() })?
}

/// Returns the body of a successful response. Dropping the lifecycle closes the connection.
async fn send(web: &str, path: &str, call: Call) -> Result<(Lifecycle, Incoming), Error> {
    let (scheme, address) =
        web.trim_end_matches('/').split_once("://").unwrap_or(("http", web.trim_end_matches('/')));
    let mut access = match &call {
        Call::PostWith(_, access) => Access::clone(access),
        _ => Access::to(address).map_err(|cause| Error::Transport(cause.into()))?,
    };
    if access.tls.is_none() && scheme == "https" {
        access.tls = Some(ClientTls::new(&ClientSettings::default()).map_err(transport)?);
    }
    let token = std::env::var("RMQ_LITE_WEB_TOKEN").ok().map(|token| format!("Bearer {token}"));
    let (first, on_demand) = match &access.credentials {
        _ if matches!(call, Call::Probe) => (None, None),
        None => (token, None),
        // These may be an application's keys for another cluster, so the token wins, and only a server that asks gets them.
        Some((_, Origin::Environment)) if token.is_some() => (token, None),
        Some((user, Origin::Environment)) => (None, Some(basic(user))),
        Some((user, _)) => (Some(basic(user)), None),
    };
    let (method, body) = match call {
        Call::Get | Call::Probe => (Method::GET, Bytes::new()),
        Call::Post(body) | Call::PostWith(body, _) => (Method::POST, body.into()),
    };
    let request = |authorization: Option<String>| {
        let request = Request::builder().method(&method).uri(path).header(HOST, address);
        let mut request = request.header(CONTENT_TYPE, "application/json");
        if let Some(authorization) = authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        request.body(Full::new(body.clone())).map_err(transport)
    };
    match send_once(web, &access, request(first)?).await {
        Err(Error::Rejected { code, .. }) if code == SIGN_IN_REQUIRED && on_demand.is_some() => {}
        result => return result,
    }
    send_once(web, &access, request(on_demand)?).await
}

async fn send_once(
    web: &str,
    access: &Access,
    request: Request<Full<Bytes>>,
) -> Result<(Lifecycle, Incoming), Error> {
    let stream = connect(web, access).await?;
    if request.headers().contains_key(AUTHORIZATION) && access.tls.as_ref().is_some_and(ClientTls::lacks_ca) {
        access::report_unverified(web);
    }
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(transport)?;
    let life = Lifecycle::new();
    life.spawn_until_cancelled("http", async move {
        // The request fails with the same error.
        let _ = connection.await;
    });
    let response = sender.send_request(request).await.map_err(|cause| {
        let io = std::error::Error::source(&cause).and_then(|source| source.downcast_ref());
        io.and_then(rmq_lite_tls::explain)
            .map_or_else(|| transport(cause), |text| Error::Transport(text.into()))
    })?;
    if !response.status().is_success() {
        return Err(rejection(web, response).await);
    }
    Ok((life, response.into_body()))
}

async fn connect(web: &str, access: &Access) -> Result<Box<dyn Stream>, Error> {
    let stream = TcpStream::connect(&access.address).await;
    let stream = stream.map_err(|source| Error::Connect { web: web.to_owned(), source })?;
    let Some(tls) = &access.tls else { return Ok(Box::new(stream)) };
    match tls.connect(&access.address, stream, Protocol::Http1).await {
        Ok(stream) => Ok(Box::new(stream)),
        Err(cause) => {
            Err(Error::Transport(format!("cannot connect to the console at {web}: {cause}").into()))
        }
    }
}

fn basic(user: &Credentials) -> String {
    format!("Basic {}", STANDARD.encode(format!("{}:{}", user.access_key, user.secret_key.expose())))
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
